"""The functions that MkDocs calls while it builds the manual; mkdocs.yml names this file.

The modules in this folder make the HTML of every page: from Markdown (file_pages.py), from the manual pages
(man_pages.py) and from openapi.json (openapi_page.py).  MkDocs puts that HTML into the theme, and adds the navigation
and the search index."""

import html
import logging
import os
import sys

from mkdocs.structure.files import File
from mkdocs.structure.toc import get_toc

sys.path.insert(
    0, os.path.dirname(__file__)
)  # MkDocs loads this file by its path, so Python would not find the other modules

import file_pages
import links
import man_pages
import navigation
import openapi_page
import search
from references import References

ICON = "src/api/console/icon.svg"

# MkDocs would list each linked source file as missing from the navigation.  navigation.py reports the pages that really
# are.
logging.getLogger("mkdocs.structure.nav").setLevel(logging.WARNING)

# The pages of the current build, by their paths in the repository and by their paths in the site.
pages, pages_in_site = {}, {}


def read_pages(top, files):
    """Returns all pages by their paths in the repository, and the paths of the pictures that they show."""
    manuals = {
        f"man/{name}": man_pages.read_page(top, f"man/{name}") for name in sorted(os.listdir(os.path.join(top, "man")))
    }
    references = References(top, manuals.values())
    for page in manuals.values():
        references.add_links(page)  # before follow_links, because these links can lead to further files
    guides = [file_pages.read_page(top, f"docs/{file.src_uri}") for file in files.documentation_pages()]
    found = {
        page.origin: page
        for page in (*guides, *manuals.values(), openapi_page.read_page(top, manuals["man/holdfast-api.7"]))
    }
    pictures = links.follow_links(top, found)
    for origin in found.keys() - manuals.keys():
        references.add_links(found[origin])
    return found, pictures


def on_files(files, config):
    global pages, pages_in_site
    top = os.path.dirname(config.config_file_path)
    pages, pictures = read_pages(top, files)
    pages_in_site = {links.site_path(origin): page for origin, page in pages.items()}
    for origin in sorted({*pages, *pictures, ICON}):
        if files.get_file_from_path(links.site_path(origin)) is None:
            file = File(links.site_path(origin), top, config.site_dir, config.use_directory_urls)
            file.abs_src_path = os.path.join(top, origin)
            files.append(file)
    config.nav = navigation.expand(config.nav, pages)
    return files


def on_page_read_source(page, config):
    """Gives MkDocs only the title.  on_page_content supplies the rest."""
    return f"# {html.escape(pages_in_site[page.file.src_uri].title, quote=False)}"


def table_of_contents(headings):
    top = {"level": 0, "children": []}
    open_sections = [top]
    for heading in headings:
        while open_sections[-1]["level"] >= heading.level:
            open_sections.pop()
        section = {"level": heading.level, "id": heading.anchor, "name": html.escape(heading.text), "children": []}
        open_sections[-1]["children"].append(section)
        open_sections.append(section)
    return get_toc(top["children"])


def on_page_content(_html, page, config, files):
    ours = pages_in_site[page.file.src_uri]
    page.toc = table_of_contents(ours.headings)
    return links.body_for_site(ours, pages, files)


def on_post_build(config):
    hidden = [path for path, page in pages_in_site.items() if not page.is_searchable]
    search.write_scripts(config.site_dir, {File(path, "", "", config.use_directory_urls).url for path in hidden})
