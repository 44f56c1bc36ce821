"""Drives a headless Chromium through WebDriver."""
import contextlib
import json
import os
import pathlib
import shutil
import tempfile

from command_runner import LIMIT
from harness import ClusterTest, Server, fetch, free_port
from waiting import wait_for

TAB, ENTER = "\ue004", "\ue007"
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--window-size=1000,700",
         "--remote-debugging-pipe"]  # The browser then ends when its driver does.
if os.geteuid() == 0:
    FLAGS.append("--no-sandbox")


class Browser(contextlib.ExitStack):
    """The browser writes only below `home`. `flags` override those in FLAGS."""

    def __init__(self, home, *flags):
        super().__init__()
        if not (shutil.which("chromium") and shutil.which("chromedriver")):
            raise RuntimeError("chromium or chromedriver is missing: run tools/deps.sh test")
        port = free_port()
        argv = ["env", "-i", "PATH=" + os.environ["PATH"], "HOME=" + home, "TMPDIR=" + tempfile.gettempdir(),
                "LC_ALL=C.UTF-8", "chromedriver", f"--port={port}"]
        driver = Server("chromedriver", argv, port, "/status", home + "/driver.log").start()
        self.callback(driver.kill)
        self.downloads = pathlib.Path(home, "downloads")
        self.url = driver.url
        options = {"binary": shutil.which("chromium"),
                   "args": [*FLAGS, *flags, f"--user-data-dir={home}/profile"],
                   "prefs": {"download.default_directory": str(self.downloads)}}
        session = self.do("session", capabilities={"alwaysMatch": {"goog:chromeOptions": options}})
        self.url += "/session/" + session["sessionId"]
        self.callback(fetch, "DELETE", self.url)

    def do(self, command, **arguments):
        body = json.dumps(arguments).encode()
        # A click returns only when the next page has loaded, which can take as long as a command.
        answer = fetch("POST", f"{self.url}/{command}", body, timeout=LIMIT)
        if answer.status != 200:
            raise AssertionError("%s: %r" % (command, answer))
        return json.loads(answer.body)["value"]

    def value(self, expression):
        return self.do("execute/sync", script="return " + expression, args=[])

    def emulate(self, what, **how):
        self.do("goog/cdp/execute", cmd="Emulation." + what, params=how)

    def until(self, what, condition):
        """Waits across page loads, during which ChromeDriver fails a command."""
        return wait_for(what, condition, every=0.1, ignoring=AssertionError)

    def wait_for_text(self, words):
        self.until("the page says " + words, lambda: words in self.value("document.body?.innerText ?? ''"))

    def press(self, keys):
        strokes = [{"type": move, "value": key} for key in keys for move in ("keyDown", "keyUp")]
        self.do("actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def focused(self):
        label = self.value("document.activeElement.ariaLabel ?? document.activeElement.innerText")
        return label.split("\n")[0]

    def tab_to(self, label):
        for _ in range(60):
            self.press(TAB)
            if self.focused() == label:
                return
        raise AssertionError("the keyboard does not reach " + label)

    def choose(self, label):
        self.tab_to(label)
        self.press(ENTER)


class BrowserCase(ClusterTest):
    """The tests of a class share a store and a browser. Each needs a `console`."""

    BROWSER_FLAGS = ()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.home = cls.enterClassContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        cls.browser = cls.enterClassContext(Browser(cls.home, *cls.BROWSER_FLAGS))

    def element(self, selector):
        found, = self.browser.until(
            selector + " appears",
            lambda: self.browser.do("element", using="css selector", value=selector)).values()
        return "element/" + found

    def click(self, selector):
        self.browser.do(self.element(selector) + "/click")

    def type(self, selector, text):
        self.browser.do(self.element(selector) + "/value", text=text)

    def drop(self, *paths):
        self.element("body.uploads")
        for step in ("dragEnter", "dragOver", "drop"):
            data = {"items": [], "files": paths, "dragOperationsMask": 1}
            self.browser.do("goog/cdp/execute", cmd="Input.dispatchDragEvent",
                            params={"type": step, "x": 300, "y": 200, "data": data})

    def sign_in(self, name, secret, then):
        self.browser.do("url", url=self.console.url)
        self.type("[name=access-key]", name)
        self.type("[name=secret-key]", secret + ENTER)
        self.browser.wait_for_text(then)
