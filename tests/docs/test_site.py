#!/usr/bin/env python3
"""scripts/manual builds a site that works from files in a browser, and refuses a manual with a broken link.
HOLDFAST_PICTURES=DIR keeps screenshots."""

import html
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse

from support.browser import Browser
from support.cluster import TOP, main, wait_for

PHONE, DESKTOP = (360, 740), (1400, 900)
API_PAGE = "man/holdfast-api.7"

# Puts the article of another page in place of the current one, which is much faster than opening that page.  Returns
# the elements
# that reach beyond the screen, unless they are in a box that scrolls.  The theme's script would put each table in such
# a box.
TOO_WIDE = """const article = document.querySelector("article");
article.innerHTML = arguments[0];
const beyond = e => e.getBoundingClientRect().right > document.documentElement.clientWidth;
const margin = article.getBoundingClientRect().left; // the background of inline code may reach into the margin
const overflows = e => e.scrollWidth > e.clientWidth + margin && getComputedStyle(e).overflowX == "visible";
return [...article.querySelectorAll(":not(pre *, table:not([class]), table:not([class]) *)")]
    .filter(e => beyond(e) || overflows(e)).map(e => e.outerHTML.slice(0, 200))"""
TABLES_SCROLL = """const boxes = [...document.querySelectorAll("article table")]
    .map(e => e.closest(".md-typeset__scrollwrap"));
return boxes.length > 0 && boxes.every(box => box?.getBoundingClientRect().right <= innerWidth)"""
CRAMPED_CELLS = """return [...document.querySelectorAll("article td")]
    .filter(cell => cell.textContent.length > 40 && cell.offsetWidth < 0.45 * innerWidth)
    .map(cell => cell.textContent)"""


def setUpModule():
    if shutil.which("mkdocs") is None or shutil.which("mandoc") is None:
        raise unittest.SkipTest("mkdocs or mandoc is not installed; scripts/manual installs both")


def build(top, site):
    return subprocess.run(
        [f"{top}/scripts/manual", "--no-install", f"--output={site}"],
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )


class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.site = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="holdfast-test-"))).resolve()
        built = build(TOP, cls.site)
        if built.returncode != 0:
            raise AssertionError(f"scripts/manual has failed:\n{built.stdout}")
        cls.pages = {
            str(path.relative_to(cls.site)): path.read_text("utf-8")
            for path in cls.site.rglob("*.html")
            if path.name != "404.html"
        }  # only a web server shows 404.html

    def article(self, name):
        return re.search(r"(?s)<article[^>]*>(.*)</article>", self.pages[name])[1]

    def test_every_link_leads_to_a_file_and_an_anchor_in_the_site(self):
        anchors = {name: set(re.findall(r' id="([^"]*)"', text)) for name, text in self.pages.items()}
        files = {str(path.relative_to(self.site)) for path in self.site.rglob("*")}
        for name, text in self.pages.items():
            for tag, link in set(re.findall(r'<(\w+) [^>]*?\b(?:href|src)="([^"]*)"', text)):
                url = urllib.parse.urlsplit(html.unescape(link))
                if url.scheme or url.netloc:
                    self.assertEqual(tag, "a", f"{name} loads {link} from the network")
                    continue
                target = (
                    os.path.normpath(os.path.join(os.path.dirname(name), urllib.parse.unquote(url.path)))
                    if url.path
                    else name
                )
                self.assertTrue(target in files, f"{name} links to {link}")
                self.assertTrue(not url.fragment or url.fragment in anchors[target], f"{name} links to {link}")

    def test_the_navigation_has_every_page(self):
        navigation = re.search(r'(?s)data-md-type="navigation".*?data-md-type="toc"', self.pages["index.html"])[0]
        listed = set(re.findall(r'href="([^"#]*)"', navigation))
        self.assertEqual({name for name in self.pages if not name.startswith("source/")} - listed, set())

    def test_the_reference_has_headings_and_links(self):
        api, server = self.article("reference/holdfast-api.7.html"), self.article("reference/holdfast-server.8.html")
        self.assertIn('<h3 id="post-txn">POST /txn', api)
        self.assertIn('<h4 id="--join"><code>--join=', server)
        for link in (
            "#expiring-keys",
            "holdfast-server.8.html#damaged-data",
            "holdfast-server.8.html#--quota",
            "holdfast.1.html#the-revision-after-a-restore",
        ):
            self.assertIn(f'href="{link}"', api)
        self.assertIn('href="holdfast-api.7.html#post-txn"', self.article("reference/openapi.html"))

    def test_the_reference_has_every_word_of_the_manual_pages(self):
        def words(markup):
            return set(re.findall(r"\w+", html.unescape(re.sub(r"<[^>]*>", "", markup)).lower()))

        for path in pathlib.Path(TOP, "man").iterdir():
            original = subprocess.check_output(["mandoc", "-Thtml", path], text=True)
            after_name = "".join(original.split('<section class="Sh">')[2:]).partition('<table class="foot">')[0]
            self.assertEqual(words(after_name) - words(self.article(f"reference/{path.name}.html")), set(), path.name)

    def test_in_a_browser_the_search_works_offline_and_each_page_fits_a_phone(self):
        with Browser() as browser:
            browser.devtools("Network.enable")
            browser.devtools(
                "Network.emulateNetworkConditions", offline=True, latency=0, downloadThroughput=-1, uploadThroughput=-1
            )
            browser.set_screen(*DESKTOP)
            browser.open((self.site / "about/why.html").as_uri())
            for query, place in (
                ("--max-request-size", "reference/holdfast-server.8.html#--max-request-size"),
                ("holdfast_is_witness", "reference/holdfast-metrics.7.html#holdfast_is_witness"),
                ("What is not promised", "about/guarantees.html#what-is-not-promised"),
            ):
                browser.fill(".md-search__input", query)
                browser.devtools(
                    "Input.dispatchKeyEvent", type="keyUp", key="End"
                )  # the theme searches when a key is released
                wait_for(
                    f"a search for {query} finds {place}",
                    lambda: browser.run(
                        "return [...document.querySelectorAll('.md-search-result__link')].some(a => a.href =="
                        " arguments[0])",
                        f"{self.site.as_uri()}/{place}",
                    ),
                    every=0.2,
                )
            self.keep_picture(browser, "site-search.png")
            self.assertEqual(browser.console_messages(), [])

            browser.set_screen(*PHONE)
            browser.open((self.site / "about/why.html").as_uri())
            wait_for("each table is in a box that scrolls", lambda: browser.run(TABLES_SCROLL))
            self.keep_picture(browser, "site-phone.png")
            self.assertEqual(browser.run(CRAMPED_CELLS), [], "a wide table scrolls, rather than squeezing its columns")
            self.assertNotEqual(
                browser.run(TOO_WIDE, f"<p><nobr>{'wide ' * 20}</nobr></p>"), [], "the check notices a long line"
            )
            for name in self.pages:
                if not name.startswith("source/tests/"):  # these are each a single block of code, like the examples
                    self.assertEqual(browser.run(TOO_WIDE, self.article(name)), [], f"{name} is too wide for a phone")

    @staticmethod
    def keep_picture(browser, name):
        if "HOLDFAST_PICTURES" in os.environ:
            browser.save_picture(os.path.join(os.environ["HOLDFAST_PICTURES"], name))


class Mistakes(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")))

    def write(self, name, text):
        (self.top / name).parent.mkdir(parents=True, exist_ok=True)
        (self.top / name).write_text(text, "utf-8")

    def test_each_mistake_is_named_and_fails_the_build(self):
        shutil.copytree(f"{TOP}/scripts", self.top / "scripts", copy_function=shutil.copy)
        for name in "src/api/openapi.json", "src/api/console/icon.svg":
            self.write(name, pathlib.Path(TOP, name).read_text("utf-8"))
        settings = pathlib.Path(TOP, "mkdocs.yml").read_text("utf-8")
        self.write(
            "mkdocs.yml",
            re.sub(r"(?ms)^nav:.*?\n\n|^watch:.*", "", settings) + "nav: [index.md, about/*, reference/*]\n",
        )
        self.write(
            API_PAGE,
            ".Dd May 1, 2026\n.Dt HOLDFAST-API 7\n.Os\n.Sh NAME\n.Nm a\n.Nd b\n.Sh KEYS\n.Ss POST /batch\nText.\n",
        )
        self.write(
            "docs/index.md",
            f"# A\n[a](gone.md) [b](#gone) [c](../{API_PAGE}#lost) [d](../{API_PAGE}#keys) [e](../OUTSIDE.md)\n",
        )
        self.write("OUTSIDE.md", "# B\n[a](src/gone.c)\n")
        self.write("docs/about/new.md", "# New\n")
        self.write("docs/elsewhere/new.md", "# New\n")

        built = build(self.top, self.top / "site")
        self.assertNotEqual(built.returncode, 0)
        for complaint in (
            "the repository has no docs/gone.md",
            "docs/index.md has no heading for #gone",
            f"{API_PAGE} has no heading for #lost",
            "the repository has no src/gone.c",
            "docs/elsewhere/new.md is not in the navigation",
            "has no heading for POST /txn",
        ):
            self.assertIn(complaint, built.stdout)
        for correct in "#keys", "about/new.md", "POST /batch":
            self.assertNotIn(correct, built.stdout)

    def test_a_folder_with_other_files_is_not_emptied(self):
        self.write("notes.txt", "mine")
        self.assertIn("has other files than a manual", build(TOP, self.top).stdout)
        self.assertTrue((self.top / "notes.txt").exists())


if __name__ == "__main__":
    main()
