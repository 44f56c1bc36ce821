"""`larder console` in Chromium, driven by WebDriver."""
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
        b, volumes = self.browser, self.store.volumes
        b.do("url", url=self.console.url)
        b.shows("The store is ready")

        # The Drain button keeps the focus while the page updates, so Enter starts the drain.
        b.choose(volumes[0].dir)
        b.tab_to("Drain")
        self.put("/first")
        b.shows("a failed disk can lose data")
        b.press(ENTER)
        b.shows("No objects are left")
        b.choose("Stop draining")
        self.console.shows(volumes[0].address + " up")

        # The page reports a failed volume, without an error in the browser's log.
        volumes[1].kill()
        b.shows("has been down since")
        self.assertEqual(b.do("se/log", type="browser"), [])

        # It also reports a stopped master, the master's return, and a stopped console.
        self.store.master.stop()
        b.shows("The master does not respond")
        self.store.start_master()
        b.shows("needs attention")
        self.console.stop()
        b.shows("larder console does not respond")

    def test_updates_keep_focus_scroll_and_typed_text(self):
        b = self.browser
        for i in range(40):
            self.put(f"/k{i:02}")
        b.do("url", url=self.console.url + "/keys")
        b.value("void (performance.now = () => 0)")  # With the clock stopped, only events cause updates.

        b.tab_to("Names that begin with")
        b.press("typed")
        b.press(TAB * 80)
        b.tab_to("k25")
        top = "document.activeElement.getBoundingClientRect().top"
        before = b.value(top)

        # Keys above the focused row change. The focus, its position and the typed text stay as they were.
        self.expect(self.store.delete("/k01"), 204)
        for key in ("/above", "/folder/a"):
            self.put(key)
        b.shows("folder/")
        self.assertNotIn("k01", b.value("document.body.innerText"))
        self.assertEqual((b.focused(), b.value("document.querySelector('input').value")), ("k25", "typed"))
        self.assertAlmostEqual(b.value(top), before, delta=2)

    def test_names_and_values_are_never_markup(self):
        b, name, value = self.browser, "'\"><img src=x onerror=alert(1)>&amp;", "<script>alert(1)</script>"
        self.put(f"/{name}/{name}")
        b.do("url", url=self.console.url + "/keys")
        b.choose(name + "/")
        self.put(f"/{name}/page.html", value, Content_Type="text/html")
        b.shows("page.html")
        self.assertEqual(b.value("document.querySelector('input').value"), f"/{name}/")
        self.assertEqual(b.value("document.querySelector('td').innerText"), name)
        self.assertIsNone(b.value("document.querySelector('main img')"))
        b.choose(f"Download /{name}/page.html")
        saved = b.downloads / "page.html"
        wait_for("it is saved", lambda: saved.exists() and saved.read_text() == value)
        self.assertEqual(urllib.parse.urlsplit(b.value("location.href")).path, "/keys")

    def test_on_a_phone_without_script(self):
        b = self.browser
        self.put("/" + "long" * 50)
        self.addCleanup(b.emulate, "setScriptExecutionDisabled", value=False)
        self.addCleanup(b.emulate, "clearDeviceMetricsOverride")
        b.emulate("setScriptExecutionDisabled", value=True)
        b.emulate("setDeviceMetricsOverride", width=340, height=700, deviceScaleFactor=1, mobile=True)
        b.do("url", url=self.console.url)
        for label, words in (("Repair now", "The repair has started"), ("Scrub now", "The scrub has started"),
                             ("Objects", "longlong")):
            b.choose(label)
            b.shows(words)
            self.assertEqual(b.value("document.documentElement.scrollWidth"), 340)
            self.assertEqual(b.value("document.getElementById('live').innerText"), "")
