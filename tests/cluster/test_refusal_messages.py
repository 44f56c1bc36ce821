"""A refusal names the policy or the reserve that caused it."""
import json
import re

from harness import SLOW, poll
from locks import HOLD, LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3_stores import ROOT, credentials


class RefusalMessages(RebuildTest):
    def test_a_denied_tag_or_lock_names_the_policy(self):
        self.store(*credentials(self), account=ROOT, volumes=1)
        extras = {"s3:PutObjectTagging": {"x-amz-tagging": "a=b"}, "s3:PutObjectLegalHold": {HOLD: "ON"},
                  "s3:PutObjectRetention": {MODE: "GOVERNANCE", UNTIL: LATE}}
        statement = {"Effect": "Deny", "Principal": "*", "Action": list(extras),
                     "Resource": "arn:aws:s3:::%s/*" % self.b[1:]}
        self.expect(self.s3.put(self.b, json.dumps({"Statement": statement}).encode(), policy=""), 204)
        for fields in extras.values():
            response = self.s3.put(self.k, b"v", fields)
            self.denied(response)
            self.assertIn(b"policy denies", response.body)

    def test_a_full_volume_is_shown_as_full(self):
        c = self.store(volumes=1)
        volume, = c.volumes
        volume.stop()
        volume.argv += ["--reserve", "1000T"]
        volume.start()
        poll("the upload is refused", 20 * SLOW, lambda: self.s3.put(self.k, b"v").status == 507)
        poll("the master knows", 20 * SLOW, lambda: '"full"' in json.dumps(c.admin("/admin/volumes")))
        self.assertIn(b"--reserve", self.s3.put(self.k, b"v").body)
        self.assertRegex(self.run_tool(c, 1, "status").stdout.decode(), re.escape(volume.address) + " +full ")
