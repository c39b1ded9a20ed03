"""Turns references in plain text into links, such as "holdfast(1)", "SIGNALS in holdfast-server(8)" or a flag in a
manual page."""

import html
import os
import re

from page import anchor_for

# Text in these elements never becomes a link.
UNLINKED = r"<(?P<tag>a|pre|code|h[1-6])\b.*?</(?P=tag)>"
# A section is named in capitals, by mdoc's macro Sx (which man_pages.py turns into <cite>), or as code if its heading
# is a request.
SECTION = r"<cite>[^<]*</cite>|<code[^>]*>[A-Z]+ /[^<]*</code>|\b[A-Z]{3,}(?: [A-Z]+\b)*"
COMMAND_LINE_PAGE, SERVER_PAGE = "man/holdfast.1", "man/holdfast-server.8"


class References:
    def __init__(self, top, man_pages):
        self.top = top
        self.by_title = {page.title: page for page in man_pages}
        self.anchors = {page.origin: {heading.anchor for heading in page.headings} for page in man_pages}
        titles = "|".join(map(re.escape, self.by_title))
        self.to_other_page = rf"(?:(?P<section>{SECTION})\s+in\s+)?(?<![\w-])(?P<title>{titles})"

    def add_links(self, page):
        """Changes the page's body.  Only manual pages get links to their own sections, to flags and to files."""
        own = (
            rf'|(?P<own>{SECTION})|<code class="Fl">(?P<flag>--[\w-]+)</code>|<code'
            r' class="Pa">(?P<file>[\w/.-]+)</code>'
        )
        pattern = self.to_other_page + (own if page.origin in self.anchors else "") + f"|{UNLINKED}"
        page.body = re.sub(pattern, lambda match: self._link(page, match), page.body, flags=re.S)

    def _link(self, page, match):
        target = self._target(page, match.groupdict())
        if target is None:
            return match[0]
        return f'<a href="{os.path.relpath(target, os.path.dirname(page.origin) or ".")}">{match[0]}</a>'

    def _target(self, page, parts):
        if parts["title"]:
            origin = self.by_title[parts["title"]].origin
            return self._section(origin, parts["section"] or "") or origin
        if parts.get("own"):
            return self._section(page.origin, parts["own"])
        if parts.get("flag"):
            # The command line and the server have flags of the same name.  All pages but that of the command line mean
            # the server's.
            has_own_flags = page.origin == COMMAND_LINE_PAGE
            return self._section(page.origin if has_own_flags else SERVER_PAGE, parts["flag"])
        path = parts.get("file") or ""
        if path.startswith(("deploy/", "docs/", "examples/")) and os.path.exists(os.path.join(self.top, path)):
            return path
        return None

    def _section(self, origin, name):
        anchor = anchor_for(html.unescape(re.sub(r"<[^>]*>", "", name)))
        return f"{origin}#{anchor}" if anchor in self.anchors[origin] else None
