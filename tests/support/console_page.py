"""What the tests of the web console share.  HOLDFAST_PICTURES=DIR keeps screenshots."""

import os
import unittest

from support import ram_disk
from support.browser import Browser
from support.cluster import wait_for

DESKTOP, PHONE = (1200, 880), (375, 760)


class ConsolePage(unittest.TestCase):
    browser: Browser

    @staticmethod
    def start_browser():
        """For setUpModule."""
        ram_disk.use_in_module()
        ConsolePage.browser = browser = unittest.enterModuleContext(Browser())
        browser.devtools("Emulation.setScrollbarsHidden", hidden=bool(os.environ.get("HOLDFAST_PICTURES")))
        return browser

    def setUp(self):
        self.browser.set_screen(*DESKTOP)
        self.browser.set_scheme("light")

    def tearDown(self):
        self.browser.open("about:blank")
        # A failed request is no fault of the page; an exception or a breach of its policy is.
        self.assertEqual(
            [
                line
                for line in self.browser.console_messages()
                if "Failed to load resource" not in line and "net::ERR" not in line
            ],
            [],
        )

    def until(self, what, read, is_right, **waiting):
        last = [None]

        def check():
            last[0] = read()
            return is_right(last[0])

        try:
            wait_for(what, check, every=0.1, **waiting)
        except AssertionError as error:
            raise AssertionError(f"{error}; it is {last[0]!r:.2000}") from None
        return last[0]

    def see(self, selector, *texts):
        self.until(
            f"{selector} shows {texts}",
            lambda: self.browser.text(selector),
            lambda shown: shown is not None and all(text in shown for text in texts),
        )

    def gone(self, selector):
        self.until(f"{selector} is gone", lambda: self.browser.text(selector), lambda shown: shown is None)

    def see_all(self, selector, texts, **waiting):
        script = (
            "return [...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility())"
            ".map(e => e.textContent)"
        )
        self.until(
            f"{selector} shows {texts}",
            lambda: self.browser.run(script, selector),
            lambda shown: shown == texts,
            **waiting,
        )

    def listed(self, *names):
        self.see_all("#list .entry .mono", list(names))

    def confirm(self, *texts):
        self.see("#question", *texts)
        self.browser.press("#question-yes")

    def review(self, name):
        """The view fits a phone, and axe-core finds nothing, such as a missing name or low contrast."""
        folder = os.environ.get("HOLDFAST_PICTURES")
        for screen, suffix in (PHONE, "-phone"), (DESKTOP, ""):
            self.browser.set_screen(*screen)
            self.assertEqual(
                self.browser.run("const e = document.documentElement; return e.scrollWidth - e.clientWidth"),
                0,
                f"{name}{suffix} is wider than the screen",
            )
            for scheme, ending in (("dark", "-dark.png"), ("light", ".png")) if folder else ():
                self.browser.set_scheme(scheme)
                self.browser.save_picture(os.path.join(folder, name + suffix + ending))
        with self.subTest(f"axe-core: {name}"):
            self.assertEqual(self.browser.accessibility_violations(), [])
