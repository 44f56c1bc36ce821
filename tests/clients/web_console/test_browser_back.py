"""After Back, no tick or choice in the console lands on something that the user has not chosen.

Chromium restores a form's state by the position of its controls, so each test changes a list while the
browser is on another page. The back/forward cache is off, so that the browser loads the page again, as it
does whenever that cache has dropped the page.
"""
from access import Secret, file_with
from browser import BrowserCase
from console import Console
from console_user import User
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options
ROOT = ("root", "root-secret")
ACCESS_KEY = ["--credentials", file_with("root root-secret keys\n")]
NAMES = ["f1", "f2", "f3", "f4", "f5", "f6"]
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
POLICY = '{"Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::a/*"}]}'


class BackTest(BrowserCase):
    OPTIONS = with_endpoint(*ACCESS_KEY, *SECRET, volume_options=SECRET, volumes=1, subvolumes=1)
    BROWSER_FLAGS = ("--disable-features=BackForwardCache",)
    HAS_SCRIPTS = True

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, *ACCESS_KEY))
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.browser.emulate("setScriptExecutionDisabled", value=not self.HAS_SCRIPTS)
        self.browser.do("url", url=self.console.printed_url)

    def open(self, path):
        self.browser.do("url", url=self.console.url + path)
        self.assertEqual(self.browser.value("document.body.classList.contains('scripted')"), self.HAS_SCRIPTS)

    def go_back_to_a_page_with(self, words):
        self.browser.do("back")
        self.browser.wait_for_text(words)

    def ticked(self):
        return self.browser.value("[...document.querySelectorAll('input:checked')].map(box => box.value)")

    def create_and_delete(self, key):
        self.expect(self.s3.put(key, b"text"), 200)
        self.expect(self.s3.delete(key), 204)

    def test_only_the_chosen_objects_are_deleted(self):
        self.expect(self.s3.put("/photos"), 200)
        for name in NAMES:
            self.expect(self.s3.put("/photos/" + name, b"text"), 200)
        self.open("/keys?prefix=/photos/")
        self.click("[value=f2]")
        self.click("[value=f4]")

        self.open("/buckets")
        self.expect(self.s3.put("/photos/a.txt", b"text"), 200)
        self.go_back_to_a_page_with("a.txt")
        self.assertEqual(self.ticked(), [])

        self.click("[value=f2]")
        self.click("[value=f4]")
        self.click("#selection [formaction^='/delete-selected']")
        self.click("form.buttons button")
        self.browser.wait_for_text("Deleted.")
        deleted = [name for name in NAMES if self.s3.get("/photos/" + name).status == 404]
        self.assertEqual(deleted, ["f2", "f4"])

    def test_no_other_deleted_object_is_ticked(self):
        self.expect(self.s3.put("/archive"), 200)
        self.expect(self.s3.put("/archive", VERSIONING, versioning=""), 200)
        for name in NAMES:
            self.create_and_delete("/archive/" + name)
        self.open("/deleted?prefix=/archive/")
        self.click("[value^='f2?']")
        if self.HAS_SCRIPTS:
            self.click("#select-all")

        self.open("/buckets")
        self.create_and_delete("/archive/a.txt")
        self.go_back_to_a_page_with("a.txt")

        self.assertEqual(self.ticked(), [])

    def test_no_other_policy_is_ticked(self):
        self.open("/access-keys")
        self.click("[name=policies][value=readonly]")

        self.open("/buckets")
        self.expect(User(self.console).post("/policy", name="audit", document=POLICY), 303)
        self.go_back_to_a_page_with("audit")

        self.assertEqual(self.ticked(), [])

    def test_no_choice_is_restored(self):
        choice = "document.querySelector('#add [name=permissions]').value"
        self.open("/access-keys")
        default = self.browser.value(choice)
        self.click("#add [name=permissions] option:last-child")
        self.assertNotEqual(self.browser.value(choice), default)

        self.open("/buckets")
        self.go_back_to_a_page_with("New access key")

        self.assertEqual(self.browser.value(choice), default)


class BackWithoutScriptsTest(BackTest):
    HAS_SCRIPTS = False
