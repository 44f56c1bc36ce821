"""The console's versions, deleted objects and bucket settings in Chromium."""
import tempfile

from browser import Browser
from console import Console
from s3 import S3Test

NAME = "<b>naïve 100%41.txt"


class BrowserVersionTest(S3Test):
    SHARED = True

    def test_a_deleted_and_overwritten_object_comes_back(self):
        key = f"{self.bucket}/{NAME}"
        self.ok(self.s3.put(self.bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                         b"</VersioningConfiguration>", versioning=""))
        first = self.ok(self.s3.put(key, b"first")).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, b"second"))
        self.expect(self.s3.delete(key), 204)
        console = self.enterContext(Console(self.cluster))
        home = self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        browser = self.enterContext(Browser(home))

        browser.do("url", url=f"{console.url}/keys?prefix={self.bucket}/")
        browser.choose("Deleted objects")
        browser.wait_for_text(NAME)
        browser.choose("Restore " + key)
        browser.wait_for_text("current")
        self.assertEqual(self.ok(self.s3.get(key)).body, b"second")

        # Restoring the first version adds a copy of it as a third version.
        browser.choose("Restore " + first)
        browser.until("the page lists the new version",
                      lambda: browser.value("document.querySelectorAll('tbody tr').length") == 3)
        self.assertEqual(self.ok(self.s3.get(key)).body, b"first")

        # The bucket's settings show that versioning is on.
        browser.do("url", url=f"{console.url}/keys?prefix={self.bucket}/")
        browser.choose("Bucket settings")
        browser.wait_for_text("Browse objects")
        browser.choose("Versioning")
        browser.wait_for_text("Status: Enabled")
