"""`larder console` in Chromium, driven by WebDriver.

wait_for_text() waits for a text, and value() evaluates JavaScript. tab_to() presses Tab until the control with this
label has the focus, and choose() then presses Enter.
"""
import tempfile
import urllib.parse

from browser import ENTER, TAB, Browser
from console import Console
from harness import ClusterTest
from waiting import wait_for


class BrowserTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        home = cls.enterClassContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        cls.browser = cls.enterClassContext(Browser(home))

    def setUp(self):
        self.store = self.new_cluster(volumes=3, replicas=2, subvolumes=1)
        self.console = self.enterContext(Console(self.store))
        self.browser.do("se/log", type="browser")  # This discards the log of earlier tests.
        self.addCleanup(self.browser.do, "url", url="about:blank")

    def put(self, key, value="x", **headers):
        self.expect(self.store.put(key, value, **headers), 201)

    def test_the_overview_follows_the_store_and_the_keyboard(self):
        browser, volumes = self.browser, self.store.volumes
        browser.do("url", url=self.console.url)
        browser.wait_for_text("The store is ready")

        # The Drain button keeps the focus while the page updates, so Enter starts the drain.
        browser.choose(volumes[0].dir)
        browser.tab_to("Drain")
        self.put("/first")
        browser.wait_for_text("a failed disk can lose data")
        browser.press(ENTER)
        browser.wait_for_text("No objects are left")
        browser.choose("Stop draining")
        self.console.wait_for_text(volumes[0].address + " up")

        # The page reports a failed volume, without an error in the browser's log.
        volumes[1].kill()
        browser.wait_for_text("has been down since")
        self.assertEqual(browser.do("se/log", type="browser"), [])

        # It also reports a stopped master, the master's return, and a stopped console.
        self.store.master.stop()
        browser.wait_for_text("The master does not respond")
        self.store.start_master()
        browser.wait_for_text("needs attention")
        self.console.stop()
        browser.wait_for_text("larder console does not respond")

    def test_updates_keep_focus_scroll_and_typed_text(self):
        browser = self.browser
        for i in range(40):
            self.put(f"/k{i:02}")
        browser.do("url", url=self.console.url + "/keys")
        # With the clock stopped, only events cause updates.
        browser.value("void (performance.now = () => 0)")

        browser.tab_to("Names that begin with")
        browser.press("typed")
        # tab_to() gives up after 60 presses, so skip the first rows.
        browser.press(TAB * 80)
        browser.tab_to("k25")
        top = "document.activeElement.getBoundingClientRect().top"
        before = browser.value(top)

        # Keys above the focused row change. The focus, its position and the typed text stay as they were.
        self.expect(self.store.delete("/k01"), 204)
        for key in ("/above", "/folder/a"):
            self.put(key)
        browser.wait_for_text("folder/")
        self.assertNotIn("k01", browser.value("document.body.innerText"))
        self.assertEqual((browser.focused(), browser.value("document.querySelector('input').value")),
                         ("k25", "typed"))
        self.assertAlmostEqual(browser.value(top), before, delta=2)

    def test_names_and_values_are_never_markup(self):
        browser = self.browser
        name, value = "'\"><img src=x onerror=alert(1)>&amp;", "<script>alert(1)</script>"
        self.put(f"/{name}/{name}")
        browser.do("url", url=self.console.url + "/keys")
        browser.choose(name + "/")
        self.put(f"/{name}/page.html", value, Content_Type="text/html")
        browser.wait_for_text("page.html")
        self.assertEqual(browser.value("document.querySelector('input').value"), f"/{name}/")
        self.assertEqual(browser.value("document.querySelector('td').innerText"), name)
        self.assertIsNone(browser.value("document.querySelector('main img')"))
        browser.choose(f"Download /{name}/page.html")
        saved = browser.downloads / "page.html"
        wait_for("the file is saved", lambda: saved.exists() and saved.read_text() == value)
        self.assertEqual(urllib.parse.urlsplit(browser.value("location.href")).path, "/keys")

    def test_on_a_phone_without_script(self):
        browser = self.browser
        self.put("/" + "long" * 50)
        self.addCleanup(browser.emulate, "setScriptExecutionDisabled", value=False)
        self.addCleanup(browser.emulate, "clearDeviceMetricsOverride")
        browser.emulate("setScriptExecutionDisabled", value=True)
        browser.emulate("setDeviceMetricsOverride", width=340, height=700, deviceScaleFactor=1, mobile=True)
        browser.do("url", url=self.console.url)
        for label, words in (("Repair now", "The repair has started"), ("Scrub now", "The scrub has started"),
                             ("Objects", "longlong")):
            browser.choose(label)
            browser.wait_for_text(words)
            self.assertEqual(browser.value("document.documentElement.scrollWidth"), 340)
            # Only the script fills this indicator, so an empty indicator proves that no script ran.
            self.assertEqual(browser.value("document.getElementById('live').innerText"), "")
