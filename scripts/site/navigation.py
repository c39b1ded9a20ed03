"""Expands the patterns in the `nav` of mkdocs.yml, so that a new page appears in the navigation by itself.

A pattern such as `recipes/*` stands for the pages in that folder that no other entry names.  The folder's index comes
first.  The other pages follow in the order in which that index, or else docs/index.md, links to them, and then by
name."""

import fnmatch
import logging
import os

import links

INDEX_NAMES = "index.md", "README.md"

log = logging.getLogger("mkdocs.holdfast")


def named_paths(entries):
    for entry in entries:
        value = next(iter(entry.values())) if isinstance(entry, dict) else entry
        yield from named_paths(value) if isinstance(value, list) else [value]


def in_reading_order(paths, folder, pages):
    """Sorts paths in the site.  `pages` has the site's pages by those paths."""
    indexes = [path for path in (*(f"{folder}/{name}" for name in INDEX_NAMES), "index.md") if path in pages]
    targets = (
        links.parse(pages[index], link)[0] for index in indexes for _, link in links.LINK.findall(pages[index].body)
    )
    order = indexes + [links.site_path(target) for target in targets if target]
    return sorted(paths, key=lambda path: (order.index(path) if path in order else len(order), path))


def expand_entries(entries, unlisted, pages):
    """Moves the pages that match a pattern from the set `unlisted` to the result.  Leaves out sections without
    pages."""
    expanded = []
    for entry in entries:
        if isinstance(entry, str) and "*" in entry:
            matching = fnmatch.filter(unlisted, entry)
            unlisted.difference_update(matching)
            expanded += in_reading_order(matching, os.path.dirname(entry), pages)
        elif isinstance(entry, dict) and isinstance(next(iter(entry.values())), list):
            ((title, children),) = entry.items()
            children = expand_entries(children, unlisted, pages)
            expanded += [{title: children}] if children else []
        else:
            expanded.append(entry)
    return expanded


def expand(nav, pages):
    """Returns the navigation without patterns.  A page of docs/ or man/ that it lacks is logged as a warning, which
    fails the build."""
    by_path = {links.site_path(origin): page for origin, page in pages.items()}
    unlisted = {path for path in by_path if path not in named_paths(nav) and not path.startswith("source/")}
    expanded = expand_entries(nav, unlisted, by_path)
    for path in sorted(unlisted):
        log.warning("%s is not in the navigation: add %s to `nav` in mkdocs.yml", by_path[path].origin, path)
    return expanded
