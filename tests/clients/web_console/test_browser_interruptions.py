"""After a restart or a double click, the console's scripts say what is true, and lose no work."""
import pathlib

from access import file_with
from browser import ENTER, BrowserCase
from console import Console
from s3 import endpoint_of, texts, with_endpoint

ROOT = ("root", "root-secret")


class InterruptionTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret admin\n"), volumes=1,
                            subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.addCleanup(self.browser.do, "url", url="about:blank")
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.expect(self.s3.put("/docs"), 200)
        self.sign_in(*ROOT, then="Maintenance")

    def open(self, path):
        self.browser.do("url", url=self.console.url + path)
        self.element("body.uploads")

    def intercept(self, code):
        """Replaces fetch() for uploads. In `code`, send() sends the request."""
        self.browser.do("execute/sync", args=[], script=f"""const real = fetch;
            window.fetch = async (url, options) => {{
              const send = () => real(url, options);
              if (!url.startsWith("/upload")) return send();
              {code}
            }}""")

    def pick(self, name):
        path = pathlib.Path(self.home, name)
        path.write_text("text")
        self.type("#picker", str(path))

    def await_pause(self):
        self.browser.until("the script waits", lambda: self.browser.value("Boolean(window.release)"))

    def test_a_stored_file_is_not_called_unchanged_after_a_restart(self):
        self.open("/keys?prefix=/docs/")
        self.intercept("""const response = await send();
            if (response.status !== 201) return response;
            await new Promise(go => window.release = go);
            throw new TypeError();""")
        self.pick("stored")
        self.await_pause()

        self.console.stop()
        self.console.start()
        self.browser.value("release()")

        self.browser.wait_for_text("1 failed")
        self.assertRegex(self.browser.value("uploads.querySelector('li').innerText"),
                         r"^stored\s+The file may have been stored")
        self.expect(self.s3.get("/docs/stored"), 200)

    def test_a_double_click_on_retry_cancels_nothing(self):
        self.open("/keys?prefix=/docs/")
        self.intercept("""if (!window.isBack) return new Response("", {status: 400});
            if (!window.release) await new Promise(go => window.release = go);
            return send();""")
        self.pick("retried")
        self.browser.wait_for_text("1 failed")
        self.browser.value("window.isBack = true")

        click = [{"type": "pointerDown", "button": 0}, {"type": "pointerUp", "button": 0}]
        move = {"type": "pointerMove", "origin": self.browser.value("retry"), "x": 0, "y": 0}
        mouse = {"type": "pointer", "id": "mouse", "actions": [move, *click, *click]}
        self.browser.do("actions", actions=[mouse])
        self.await_pause()
        self.browser.value("release()")

        self.browser.wait_for_text("1 uploaded")

    def test_a_rename_explains_a_restart_and_continues_after_the_sign_in(self):
        names = [f"{number:02}" for number in range(3)]
        for name in names:
            self.expect(self.s3.put("/docs/old/" + name, b"text"), 200)
        self.open("/rename?prefix=/docs/old/")
        script = self.browser.do("goog/cdp/execute", cmd="Page.addScriptToEvaluateOnNewDocument", params={
            "source": """{ const real = fetch, pause = new Promise(go => window.release = go);
                           const headers = {"Larder-Console": "true"};
                           const overloads = [new Response("Too many requests", {status: 503, headers})];
                           window.fetch = async (...request) =>
                             overloads.pop() ?? pause.then(() => real(...request)); }"""})
        self.type("[name=name]", "new" + ENTER)
        self.browser.wait_for_text("0 objects renamed so far")
        self.assertEqual(texts(self.s3.get("/docs", prefix="new/"), "Contents/Key"), [])
        self.browser.do("goog/cdp/execute", cmd="Page.removeScriptToEvaluateOnNewDocument", params=script)

        halves = "some objects are in /docs/new/, and the others are still in /docs/old/"
        self.console.stop()
        self.browser.value("release()")
        self.browser.wait_for_text(halves)

        self.console.start()
        self.type("[name=access-key]", ROOT[0])
        self.browser.wait_for_text(halves)
        self.type("[name=secret-key]", ROOT[1] + ENTER)
        self.browser.wait_for_text("It could not continue")
        self.click("#again button")

        self.browser.wait_for_text("Renamed.")
        self.assertEqual(texts(self.s3.get("/docs", prefix="new/"), "Contents/Key"),
                         ["new/" + name for name in names])
        self.assertEqual(texts(self.s3.get("/docs", prefix="old/"), "Contents/Key"), [])
