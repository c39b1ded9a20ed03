"""Makes pages of Markdown files, and of the other files and folders to which the manual links.

Markdown is rendered by cmark-gfm, the library that GitHub uses.  MkDocs' own renderer has other rules for lists and for
what is nested in them, so a page that reads well in the repository could be broken in the site."""

import html
import os
import re

import cmarkgfm
from cmarkgfm.cmark import Options
from page import Page, code_block, plain_text

CODE = re.compile(r'<pre(?: lang="([^"]*)")?><code>(.*?)</code></pre>', re.S)
LANGUAGES = {
    ".c": "c",
    ".h": "c",
    ".go": "go",
    ".java": "java",
    ".js": "js",
    ".mjs": "js",
    ".ts": "ts",
    ".py": "python",
    ".sh": "sh",
    ".yaml": "yaml",
    ".yml": "yaml",
}


def markdown_page(origin, text):
    body = cmarkgfm.github_flavored_markdown_to_html(
        text, options=Options.CMARK_OPT_UNSAFE
    )  # "unsafe" keeps a page's own HTML
    body = CODE.sub(lambda block: code_block(html.unescape(block[2]), block[1] or ""), body)
    title = re.search(r"<h1>(.*?)</h1>", body, re.S)
    return Page(origin, plain_text(title[1]) if title else origin, body)


def source_page(origin, text):
    """Shows a file as a page.  A browser would offer to download most kinds of source files, instead of showing
    them."""
    # The linked tests are many and long, and highlighting them would double the time of the build.
    language = "" if origin.startswith("tests/") else LANGUAGES.get(os.path.splitext(origin)[1], "")
    return Page(origin, origin, f"<h1>{html.escape(origin)}</h1>\n{code_block(text, language)}", is_searchable=False)


def folder_page(origin, names):
    """Lists a folder.  Its links begin with the folder's own name, because a link is relative to the parent of a page's
    origin."""
    folder = os.path.basename(origin)
    items = "".join(
        f'<li><a href="{folder}/{html.escape(name)}">{html.escape(name)}</a></li>\n'
        for name in sorted(names)
        if not name.startswith((".", "__pycache__", "node_modules"))
    )
    return Page(origin, origin, f"<h1>{html.escape(origin)}</h1>\n<ul>\n{items}</ul>", is_searchable=False)


def read_page(top, origin):
    path = os.path.join(top, origin)
    if os.path.isdir(path):
        return folder_page(origin, os.listdir(path))
    with open(path, encoding="utf-8", errors="replace") as file:
        text = file.read()
    return markdown_page(origin, text) if origin.endswith(".md") else source_page(origin, text)
