"""The console's versions, deleted objects and bucket settings in Chromium.

browser.choose() activates the control with this label through the keyboard.
"""
import tempfile

from browser import Browser
from console import Console
from s3 import S3Test

NAME = "<b>naïve 100%41.txt"


class BrowserVersionTest(S3Test):
    SHARED = True  # S3Test provides a store, the client `self.s3`, and a new `self.bucket`.

    def setUp(self):
        """Turns versioning on, and starts a console and a browser."""
        super().setUp()
        self.ok(self.s3.put(self.bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                         b"</VersioningConfiguration>", versioning=""))
        self.console = self.enterContext(Console(self.cluster))
        home = self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        self.browser = self.enterContext(Browser(home))

    def open_bucket(self):
        self.browser.do("url", url=f"{self.console.url}/keys?prefix={self.bucket}/")

    def test_a_deleted_and_overwritten_object_comes_back(self):
        browser = self.browser
        key = f"{self.bucket}/{NAME}"
        first_version = self.ok(self.s3.put(key, b"first")).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, b"second"))
        self.expect(self.s3.delete(key), 204)

        # Restoring the deleted object brings back its newest version.
        self.open_bucket()
        browser.choose("Deleted objects")
        browser.wait_for_text(NAME)
        browser.choose("Restore " + key)
        browser.wait_for_text("current")
        self.assertEqual(self.ok(self.s3.get(key)).body, b"second")

        # Restoring the first version adds a copy of it as a third version.
        browser.choose("Restore " + first_version)
        browser.until("the page lists the new version",
                      lambda: browser.value("document.querySelectorAll('tbody tr').length") == 3)
        self.assertEqual(self.ok(self.s3.get(key)).body, b"first")

    def test_the_settings_of_the_bucket_show_that_versioning_is_on(self):
        self.open_bucket()

        self.browser.choose("Bucket settings")
        self.browser.wait_for_text("Browse objects")
        self.browser.choose("Versioning")

        self.browser.wait_for_text("Status: Enabled")
