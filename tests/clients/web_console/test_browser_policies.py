"""The console's policy editors in Chromium: templates, ticked policies, and a bucket's policy.

The buckets docs and site each have the object open/a, and each test begins signed in as root. element(),
click() and type() wait for the element with a CSS selector. browser.choose() activates a control with the
keyboard, and browser.value() evaluates JavaScript, in which an element's ID is also a variable.
"""
from access import Secret, file_with
from browser import ENTER, BrowserCase
from console import Console
from harness import fetch
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options
PHONE_WIDTH = 340
MARKUP = "</textarea></pre><script>document.title = 'ran'</script> & 100%41 + 日本"


class PolicyTest(BrowserCase):
    OPTIONS = with_endpoint("--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login"))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        for bucket in ("/docs", "/site"):
            cls.s3.put(bucket)
            cls.s3.put(bucket + "/open/a", b"text")

    def setUp(self):
        self.browser.do("goog/cdp/execute", cmd="Network.clearBrowserCookies", params={})
        self.sign_in("root", "root-secret", then="Sign out")

    def open(self, path):
        self.browser.do("url", url=self.console.url + path)

    def document(self):
        self.element("textarea")
        return self.browser.value("document.querySelector('textarea').value")

    def save(self, document, then):
        """Pastes the document, because typing it takes ChromeDriver many seconds."""
        self.click("textarea")
        self.browser.value("document.activeElement.select()")
        self.browser.do("goog/cdp/execute", cmd="Input.insertText", params={"text": document})
        self.click("#policy .primary")
        self.browser.wait_for_text(then)

    def test_a_user_gets_a_policy_from_a_template_and_a_chosen_secret_key(self):
        browser = self.browser
        ann = endpoint_of(self.cluster.master, account=("ann", "her+own/secret"))

        # A policy from the template "Upload only" can be saved once its placeholder is replaced.
        self.open("/access-keys")
        self.click("#policies .button")
        browser.wait_for_text("can list and download the objects")
        browser.choose("Upload only")
        browser.wait_for_text("cannot list, download or delete")
        self.type("[name=name]", "<i>inbox" + ENTER)
        browser.wait_for_text("still has the placeholder REPLACE_WITH_BUCKET")
        self.save(self.document().replace("REPLACE_WITH_BUCKET", "docs"), then="The settings were saved")

        # Add a user with that policy and readonly. A mistake in the form loses no input.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "ann")
        self.type("[name=secret]", "her+own/secret")
        self.click("[name=policies][value='<i>inbox']")
        self.click("[name=policies][value=readonly]")
        self.type("[name=expires]", "soon" + ENTER)
        self.element("#problem")
        browser.do(self.element("[name=expires]") + "/clear")
        self.click("#add button")
        browser.wait_for_text("Save the secret key now")
        self.expect(ann.put("/docs/new", b"x"), 200)
        self.expect(ann.get("/docs/open/a"), 200)

        # Take readonly away again.
        self.open("/access-keys?edit=ann")
        ticked = browser.value("[...edit.querySelectorAll('input:checked')]"
                               ".map(box => box.labels[0].innerText)")
        self.assertEqual(ticked, ["<i>inbox", "readonly"])
        self.click("[name=policies][value=readonly]")
        self.click("#edit button")
        browser.wait_for_text("The settings were saved")
        self.expect(ann.put("/docs/newer", b"x"), 200)
        self.expect(ann.get("/docs/open/a"), 403)

    def test_a_buckets_policy_is_checked_saved_edited_and_removed(self):
        browser = self.browser
        url = f"http://{self.s3.host}/site/open/a"  # The test requests this without credentials.

        # The editor refuses a placeholder and invalid text, and keeps what was typed.
        self.open("/bucket?prefix=/site/")
        self.click("#bucket-policy .button")
        self.click("[formaction$='use=public']")
        browser.wait_for_text("Anyone, even without an access key")
        template = self.document()
        self.click("#policy .primary")
        browser.wait_for_text("still has the placeholder REPLACE_WITH_FOLDER")
        self.save("\n" + MARKUP, then="Could not save the policy")
        self.assertEqual(self.document(), "\n" + MARKUP)
        self.expect(fetch("GET", url), 403)

        # The completed template makes the folder public.
        document = template.replace("REPLACE_WITH_FOLDER", "open")
        self.save(document, then="The policy was saved")
        self.assertEqual(self.s3.get("/site", policy="").body.decode(), document)
        self.expect(fetch("GET", url), 200)

        # Markup in a policy is shown as text.
        browser.choose("Edit policy")
        self.assertEqual(self.document(), document)
        self.save(document.replace("open", MARKUP), then="The policy was saved")
        browser.wait_for_text(MARKUP)
        self.assertNotEqual(browser.value("document.title"), "ran")
        self.expect(fetch("GET", url), 403)

        self.click("#bucket-policy .button")
        self.click("#policy .delete")
        browser.wait_for_text("Remove the policy of the bucket site?")
        self.click("#confirm button")
        browser.wait_for_text("The policy was removed")
        self.expect(self.s3.get("/site", policy=""), 404)

    def test_the_editors_fit_a_phone_and_label_their_controls(self):
        browser = self.browser
        self.addCleanup(browser.emulate, "clearDeviceMetricsOverride")
        browser.emulate("setDeviceMetricsOverride", width=PHONE_WIDTH, height=700, deviceScaleFactor=1,
                        mobile=True)
        count_unlabeled = ("[...document.querySelectorAll('main input:not([type=hidden]), textarea')]"
                           ".filter(field => !field.labels.length).length")

        for path in ("/policy", "/bucket-policy?prefix=/docs/"):
            with self.subTest(path):
                self.open(path)

                self.assertTrue(browser.value("Boolean(window.policy)"), "the editor's form is missing")
                self.assertEqual(browser.value("document.documentElement.scrollWidth"), PHONE_WIDTH)
                self.assertEqual(browser.value(count_unlabeled), 0)
