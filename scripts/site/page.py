"""A page of the site, and the pieces of HTML that all kinds of pages share."""

import collections
import dataclasses
import html
import re

import pygments
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_by_name
from pygments.util import ClassNotFound

HEADING = re.compile(r'<h([1-6])(?: id="([^"]*)")?>(.*?)</h\1>', re.S)

Heading = collections.namedtuple("Heading", "level anchor text")


@dataclasses.dataclass
class Page:
    """`origin` is the path of the file in the repository from which the page is made.  The links in `body`, which is
    HTML, are relative to that file, as they are in the repository.  links.py turns them into links within the site."""

    origin: str
    title: str
    body: str
    is_searchable: bool = True

    def __post_init__(self):
        self.headings = []
        uses = collections.Counter()

        def with_anchor(match):
            level, text = int(match[1]), plain_text(match[3])
            wanted = match[2] or anchor_for(text)
            anchor = f"{wanted}-{uses[wanted]}" if uses[wanted] else wanted
            uses[wanted] += 1
            self.headings.append(Heading(level, anchor, text))
            permalink = f'<a class="headerlink" href="#{anchor}" title="Link to this section"></a>'
            return f'<h{level} id="{anchor}">{match[3]}{permalink}</h{level}>'

        self.body = HEADING.sub(with_anchor, self.body)


def plain_text(markup):
    return html.unescape(re.sub(r"<[^>]*>", "", markup)).strip()


def anchor_for(heading):
    """The anchor that GitHub gives to this heading, so that one link works in the repository and in the site."""
    return re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")


def code_block(text, language=""):
    """Highlights the text, unless Pygments does not know the language."""
    try:
        lexer = get_lexer_by_name(language)
    except ClassNotFound:
        lexer = TextLexer()
    return pygments.highlight(text, lexer, HtmlFormatter(wrapcode=True))
