"""`larder console` in Chromium, driven by WebDriver.

Each test has its own store and console. browser.value() evaluates JavaScript. tab_to() presses Tab until the
control with this label has the focus, and choose() then presses Enter.
"""
import tempfile
import urllib.parse

from browser import ENTER, TAB, Browser
from console import Console
from harness import ClusterTest
from waiting import wait_for

PHONE_WIDTH = 340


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

    def open_ready_overview(self):
        self.browser.do("url", url=self.console.url)
        self.browser.wait_for_text("The store is ready")

    def test_the_overview_follows_the_store_and_the_keyboard(self):
        browser = self.browser
        drained_volume, failing_volume, _ = self.store.volumes
        self.open_ready_overview()

        # The Drain button keeps the focus while an upload updates the page, so Enter leads to its question.
        browser.choose(drained_volume.dir)
        browser.tab_to("Drain")
        self.put("/first")
        browser.wait_for_text("a failed disk can lose data")
        browser.press(ENTER)
        browser.wait_for_text("Drain this volume?")
        browser.choose("Drain")
        browser.wait_for_text("No objects are left")

        browser.choose("Stop draining")
        self.console.wait_for_text(drained_volume.address + " up")

        # The page reports a failed volume, without an error in the browser's log.
        failing_volume.kill()
        browser.wait_for_text("has been down since")
        self.assertEqual(browser.do("se/log", type="browser"), [])

        # It reports a stopped master. After the master's return, the failed volume still needs attention.
        self.store.master.stop()
        browser.wait_for_text("The master does not respond")
        self.store.start_master()
        browser.wait_for_text("needs attention")

    def test_the_overview_reports_a_stopped_console(self):
        self.open_ready_overview()

        self.console.stop()

        self.browser.wait_for_text("larder console does not respond")

    def test_updates_keep_focus_scroll_and_typed_text(self):
        browser = self.browser
        for number in range(40):
            self.put(f"/k{number:02}")
        browser.do("url", url=self.console.url + "/keys")
        # With the clock stopped, only events cause updates.
        browser.value("void (performance.now = () => 0)")

        browser.tab_to("Names that begin with")
        browser.press("typed")
        # tab_to() gives up after 60 presses, so skip the first rows.
        browser.press(TAB * 80)
        browser.tab_to("k25")
        position_of_focus = "document.activeElement.getBoundingClientRect().top"
        position_before = browser.value(position_of_focus)

        # Keys above the focused row change.
        self.expect(self.store.delete("/k01"), 204)
        self.put("/above")
        self.put("/folder/a")
        browser.wait_for_text("folder/")
        self.assertNotIn("k01", browser.value("document.body.innerText"))

        self.assertEqual(browser.focused(), "k25")
        self.assertEqual(browser.value("document.querySelector('input').value"), "typed")
        self.assertAlmostEqual(browser.value(position_of_focus), position_before, delta=2)

    def test_names_and_contents_are_never_markup(self):
        browser = self.browser
        name = "'\"><img src=x onerror=alert(1)>&amp;"
        content = "<script>alert(1)</script>"
        self.put(f"/{name}/{name}")

        # The name stays text when the page is loaded, and when a new object updates it.
        browser.do("url", url=self.console.url + "/keys")
        browser.choose(name + "/")
        self.put(f"/{name}/page.html", content, Content_Type="text/html")
        browser.wait_for_text("page.html")
        self.assertEqual(browser.value("document.querySelector('input').value"), f"/{name}/")
        self.assertEqual(browser.value("document.querySelector('td').innerText"), name)
        self.assertIsNone(browser.value("document.querySelector('main img')"))

        # The browser saves an HTML object, and does not open it.
        browser.choose(f"Download /{name}/page.html")
        saved = browser.downloads / "page.html"
        wait_for("the file is saved", lambda: saved.exists() and saved.read_text() == content)
        self.assertEqual(urllib.parse.urlsplit(browser.value("location.href")).path, "/keys")

    def test_the_console_works_on_a_phone_without_javascript(self):
        browser = self.browser
        self.put("/" + "long" * 50)
        self.addCleanup(browser.emulate, "setScriptExecutionDisabled", value=False)
        self.addCleanup(browser.emulate, "clearDeviceMetricsOverride")
        browser.emulate("setScriptExecutionDisabled", value=True)
        browser.emulate("setDeviceMetricsOverride", width=PHONE_WIDTH, height=700, deviceScaleFactor=1,
                        mobile=True)
        browser.do("url", url=self.console.url)

        result_by_control = {"Repair now": "The repair has started",
                             "Scrub now": "The scrub has started",
                             "Objects": "longlong"}
        for control, result in result_by_control.items():
            browser.choose(control)
            browser.wait_for_text(result)

            self.assertEqual(browser.value("document.documentElement.scrollWidth"), PHONE_WIDTH)
            # Only the script fills this indicator, so an empty indicator proves that no script ran.
            self.assertEqual(browser.value("document.getElementById('live').innerText"), "")
