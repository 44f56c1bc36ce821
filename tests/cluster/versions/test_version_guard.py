"""Versioning can be enabled only while every volume supports it."""
import shutil
import unittest

from harness import fetch
from histories import HistoryTest, versioning
from s3 import text
from waiting import wait_for


class GuardTest(HistoryTest):
    @unittest.skipUnless(shutil.which("nginx"), "no nginx")
    def test_an_nginx_volume_prevents_versioning(self):
        store = self.start_s3_store(volumes=1)
        nginx = store.new_volume(nginx=True)
        self.expect(fetch("POST", store.url + "/admin/add-volume", nginx.url.encode()), 200)

        def is_refused():
            response = self.expect(versioning(self.s3, self.bucket), 400, 409, 503)
            message = text(response, "Message")
            return response.status == 409 and nginx.address in message and "WebDAV" in message

        wait_for("the refusal names the volume and the cause", is_refused, every=0.1)
        self.assertIsNone(text(self.ok(self.s3.get(self.bucket, versioning="")), "Status"))
