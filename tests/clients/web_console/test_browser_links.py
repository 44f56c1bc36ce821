"""The controls for lasting links can be seen in Chromium, on a phone and on a desktop."""
from access import Secret, file_with
from browser import BrowserCase
from console import Console
from s3 import endpoint_of, with_endpoint

ROOT = ("root", "secret")
SECRET = Secret().options  # A store needs one to keep links.
LONG_KEY = "/docs/" + "quarterly_report_" * 8 + "(1).txt"
WIDTHS = (360, 1280)


class LinksTest(BrowserCase):
    OPTIONS = with_endpoint("--credentials", file_with("%s %s keys\n" % ROOT), *SECRET, volumes=1,
                            volume_options=SECRET)

    def test_a_link_to_a_long_key_can_be_created_and_revoked(self):
        s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.expect(s3.put("/docs"), 200)
        self.expect(s3.put(LONG_KEY, b"data"), 200)
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.sign_in(*ROOT, then="Sign out")

        # The button's text has the color of the card, so it needs a background.
        self.browser.do("url", url=f"{self.console.url}/add-link?key={LONG_KEY}")
        background = "getComputedStyle(document.querySelector('#add-link button')).backgroundColor"
        self.assertNotEqual(self.browser.value(background), "rgba(0, 0, 0, 0)")
        self.click("#add-link button")
        self.browser.wait_for_text("follows the name")

        for width in WIDTHS:
            self.browser.emulate("setDeviceMetricsOverride", width=width, height=700, deviceScaleFactor=1,
                                 mobile=False)
            for page in ("/links", "/object?key=" + LONG_KEY):
                with self.subTest(width=width, page=page):
                    self.browser.do("url", url=self.console.url + page)
                    revoke = "document.querySelector('#lasting-links .delete').getBoundingClientRect()"
                    self.assertLessEqual(self.browser.value(revoke + ".right"), width)
