"""Gives each file of the repository its place in the site, and makes the links between the pages lead to those places.

Authors write links that work in the repository.  The site includes every file to which a page links, also from outside
docs/:

    docs/about/why.md       about/why.html
    man/holdfast.1          reference/holdfast.1.html
    examples/python/a.py    source/examples/python/a.py.html

A link to a missing file or heading is logged as a warning, which fails the build."""

import html
import logging
import os
import re
import urllib.parse

import file_pages
import openapi_page

LINK = re.compile(r'(<(?:a|img)\b[^>]*?\b(?:href|src)=")([^"]*)')
PICTURES = ".png", ".svg", ".jpg", ".gif"

log = logging.getLogger("mkdocs.holdfast")


def site_path(origin):
    """The path by which MkDocs knows the file.  MkDocs takes a file for a page only if that path ends in .md."""
    folder, _, rest = origin.partition("/")
    if origin == openapi_page.ORIGIN:
        return "reference/openapi.md"
    path = {"docs": rest, "man": f"reference/{rest}"}.get(folder) if rest else None
    path = path or f"source/{origin}"
    return path if path.endswith((".md", *PICTURES)) else f"{path}.md"


def parse(page, link):
    """The file in the repository that a link names, and the anchor.  The file is None for a link to another site."""
    url = urllib.parse.urlsplit(html.unescape(link))
    if url.scheme or url.netloc:
        return None, ""
    if not url.path:
        return page.origin, url.fragment
    return os.path.normpath(os.path.join(os.path.dirname(page.origin), urllib.parse.unquote(url.path))), url.fragment


def follow_links(top, pages):
    """Adds each file and folder that the pages lead to, directly or not, to `pages`.  Returns the paths of the linked
    pictures."""
    pictures, unread = set(), list(pages.values())
    while unread:
        page = unread.pop()
        for _, link in LINK.findall(page.body):
            target, _ = parse(page, link)
            if target is None or target in pages:
                continue
            if target.startswith(("..", "/")) or not os.path.exists(os.path.join(top, target)):
                log.warning("%s links to %s, but the repository has no %s", page.origin, link, target)
            elif target.endswith(PICTURES):
                pictures.add(target)
            else:
                pages[target] = file_pages.read_page(top, target)
                unread.append(pages[target])
    return pictures


def body_for_site(page, pages, files):
    """The page's body with links that work in the site.  `files` is MkDocs' collection of the site's files."""
    here = files.get_file_from_path(site_path(page.origin))

    def replace(match):
        target, anchor = parse(page, match[2])
        file = target and files.get_file_from_path(site_path(target))
        if not file:
            return match[0]  # another site, or a missing file that follow_links has reported
        if anchor and target in pages and not any(heading.anchor == anchor for heading in pages[target].headings):
            log.warning("%s links to %s, but %s has no heading for #%s", page.origin, match[2], target, anchor)
        path = "" if file is here and anchor else file.url_relative_to(here)
        return match[1] + path + (f"#{anchor}" if anchor else "")

    return LINK.sub(replace, page.body)
