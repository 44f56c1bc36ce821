"""A live page of the console keeps the user's ticks and failed uploads, and asks about a new bucket."""
import pathlib

from access import file_with
from browser import BrowserCase
from console import Console
from console_user import User
from s3 import endpoint_of, with_endpoint

ROOT = ("root", "root-secret")


class LivePageTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret admin\n"), volumes=1,
                            subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.addCleanup(self.browser.do, "url", url="about:blank")
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.sign_in(*ROOT, then="Maintenance")

    def open(self, query):
        self.browser.do("url", url=f"{self.console.url}/keys?{query}")
        self.element("body.uploads")

    def upload(self):
        path = pathlib.Path(self.home, "a.txt")
        path.write_text("text")
        self.type("#picker", str(path))

    def test_ticks_stay_when_another_row_overtakes_them(self):
        self.expect(self.s3.put("/sorted"), 200)
        for size, name in enumerate("abc", 1):
            self.expect(self.s3.put("/sorted/" + name, b"x" * size), 200)
        self.open("prefix=/sorted/&sort=size")
        self.click("[name=object][value=a]")
        self.click("[name=object][value=b]")

        self.expect(self.s3.put("/sorted/c", b""), 200)
        self.element("tbody tr:first-child [value=c]")

        ticked = self.browser.value("[...document.querySelectorAll('tbody :checked')].map(box => box.value)")
        self.assertEqual(ticked, ["a", "b"])

    def test_an_upload_creates_a_bucket_only_after_a_question(self):
        self.open("prefix=/phtos/")

        self.upload()
        self.browser.wait_for_text("There is no bucket named phtos")
        self.expect(self.s3.get("/phtos"), 404)

        self.click("dialog [value=create]")
        self.browser.wait_for_text("1 uploaded")

    def test_a_folder_at_the_top_level_creates_a_bucket_only_after_a_question(self):
        folder = pathlib.Path(self.home, "holiday")
        folder.mkdir()
        for name in "a.txt", "b.txt":
            (folder / name).write_text("text")
        self.open("prefix=/")

        self.drop(str(folder))
        self.browser.wait_for_text("There is no bucket named holiday")
        self.click("dialog [autofocus]")
        self.browser.wait_for_text("2 canceled")
        self.expect(self.s3.get("/holiday"), 404)

        self.type("#folder-picker", str(folder))
        self.click("dialog [value=create]")
        self.browser.wait_for_text("2 uploaded")

    def test_retry_works_after_a_restart_and_a_new_sign_in(self):
        self.expect(self.s3.put("/restarted"), 200)
        self.open("prefix=/restarted/")
        self.console.stop()
        self.upload()
        self.console.start()
        self.browser.wait_for_text("1 failed")
        self.browser.wait_for_text("sign in again in another tab")

        # A sign-in in another tab replaces the cookie.
        name, value = User(self.console, *ROOT).cookie["Cookie"].split("=")
        self.browser.do("cookie", cookie={"name": name, "value": value, "httpOnly": True})
        self.click("#retry")

        self.browser.wait_for_text("1 uploaded")
        self.expect(self.s3.get("/restarted/a.txt"), 200)
