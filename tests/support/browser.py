"""A real browser: Debian's chromium, driven through chromedriver by the WebDriver protocol."""

import base64
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from support import npm
from support.cluster import HANG_S, Connection, Ports, wait_for

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
FOCUS = """const e = [...document.querySelectorAll(arguments[0])]
    .find(e => e.checkVisibility() && e.textContent.includes(arguments[1]));
e?.focus();
e?.select?.();
return document.activeElement === e"""
AXE = """return axe.run({ preload: false, resultTypes: ["violations"], ...arguments[0] })
    .then(result => result.violations.flatMap(rule => rule.nodes.map(node => `${rule.id}: ${node.html}`)))"""


class Browser:
    def __init__(self, width=1100, height=1000, dark=False):
        if shutil.which("chromedriver") is None or shutil.which("chromium") is None:
            raise unittest.SkipTest("chromium is not installed (Debian: chromium, chromium-driver)")
        self.ports = Ports()
        self.port = self.ports.take()
        self.folder = tempfile.mkdtemp(prefix="holdfast-test-")  # chromium leaves files behind
        self.process = subprocess.Popen(
            ["chromedriver", f"--port={self.port}", "--silent"],
            env={**os.environ, "TMPDIR": self.folder, "XDG_CONFIG_HOME": self.folder},
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.session = ""
        try:
            wait_for("chromedriver answers", self.is_ready)
            flags = [
                "--headless=new",
                "--no-sandbox",
                "--disable-gpu",
                "--disable-dev-shm-usage",
                "--force-prefers-reduced-motion",
                "--disable-features=BackForwardCache",
                "--host-resolver-rules=MAP localhost4 127.0.0.1",  # as in Fedora's /etc/hosts
                f"--window-size={width},{height}",
                *(["--force-dark-mode"] if dark else []),
            ]
            capabilities = {
                "goog:chromeOptions": {"binary": shutil.which("chromium"), "args": flags},
                "goog:loggingPrefs": {"browser": "ALL"},
                "timeouts": {"script": HANG_S * 1000},
            }
            made = self.command("POST", "session", {"capabilities": {"alwaysMatch": capabilities}})
            self.session = f"session/{made['sessionId']}"
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def is_ready(self):
        try:
            return self.command("GET", "status")["ready"]
        except OSError:
            return False

    def command(self, method, path, body=None):
        connection = Connection(self.port)
        try:
            response = connection.request(
                method,
                "/" + "/".join(part for part in (self.session, path) if part),
                None if method == "GET" else json.dumps(body or {}).encode(),
            )
        finally:
            connection.close()
        value = response.json()["value"]
        if response.status != 200:
            raise AssertionError(f"the browser refuses {method} {path}: {value}")
        return value

    def open(self, url):
        self.command("POST", "url", {"url": url})

    def run(self, script, *arguments):
        return self.command("POST", "execute/sync", {"script": script, "args": arguments})

    def text(self, selector):
        """The element's visible text; None if it is absent or hidden."""
        return self.run(
            "const e = document.querySelector(arguments[0]);"
            "return e && e.checkVisibility() ? e.innerText ?? e.textContent : null",
            selector,
        )

    def find(self, selector):
        return self.command("POST", "element", {"using": "css selector", "value": selector})[ELEMENT]

    def focus(self, selector, text=""):
        """Focuses the first visible element that contains `text`, once there is one that takes the
        focus.  Unlike a click, that does not depend on where a live page has moved the element."""
        wait_for(f"{selector} shows {text!r}", lambda: self.run(FOCUS, selector, text), every=0.1)

    def press_enter(self):
        key = {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13}
        self.devtools("Input.dispatchKeyEvent", type="keyDown", text="\r", **key)

    def press(self, selector, text=""):
        self.focus(selector, text)
        self.press_enter()

    def fill(self, selector, text, submit=False):
        self.focus(selector)
        self.devtools("Input.insertText", text=text)
        if submit:
            self.press_enter()

    def type(self, text):
        """Presses each key wherever the focus and the caret are.  `fill` would select the field's text first."""
        keys = [{"\t": "\ue004", "\n": "\ue007"}.get(key, key) for key in text]
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.command("POST", "actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def devtools(self, command, **parameters):
        return self.command("POST", "goog/cdp/execute", {"cmd": command, "params": parameters})

    def set_scheme(self, scheme):
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def set_screen(self, width, height, scale=1):
        self.devtools(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False
        )

    def console_messages(self):
        """The messages in the browser's console."""
        return [row["message"] for row in self.command("POST", "se/log", {"type": "browser"})]

    def accessibility_violations(self):
        """The accessibility violations that axe-core finds, in the light and the dark scheme."""
        if not self.run("return 'axe' in window"):
            with open(npm.package("axe-core", "4.14.2") + "/axe.min.js", encoding="utf-8") as file:
                self.run(file.read())
        found = []
        for scheme, options in ("dark", {"runOnly": ["color-contrast"]}), ("light", {}):
            self.set_scheme(scheme)
            found += self.run(AXE, options)
        return found

    def save_picture(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.command("GET", "screenshot")))

    def close(self):
        try:
            if self.session:
                self.command("DELETE", "")
        finally:
            self.process.terminate()
            self.process.wait()
            self.ports.close()
            shutil.rmtree(self.folder, ignore_errors=True)
