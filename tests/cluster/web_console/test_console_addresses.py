"""aws:SourceIp is the browser's address for a user of the console, and nobody else can choose it.

The console passes the browser's address to the master in the header Larder-Browser. If it has the cluster
secret, it proves that address in Larder-Browser-Proof. A download that the master denies gets 403 from the
master, and from the console.
"""
import http.client
import json

from access import Secret, basic, file_with
from console import Console
from console_user import User
from harness import Cluster
from s3 import S3Test, with_endpoint

ROOT = ("root", "root-secret")
HERE = "127.0.0.1"  # This is also the console's own address.
OFFICE = "127.0.0.2"
ALLOWED = 200
DENIED = 403


def status_from(address, port, path, headers):
    connection = http.client.HTTPConnection(HERE, port, timeout=60, source_address=(address, 0))
    try:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status
    finally:
        connection.close()


class AddressTest(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.secret = Secret()
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with("%s %s admin\n" % ROOT),
                                              *cls.secret.options, volumes=1,
                                              volume_options=cls.secret.options))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)
        self.key = self.bucket + "/k"
        self.ok(self.s3.put(self.key, b"v"))

    def deny_downloads(self, condition):
        """Denies downloads from OFFICE with "IpAddress", or from everywhere else with "NotIpAddress"."""
        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": "arn:aws:s3:::" + self.key.removeprefix("/"),
                     "Condition": {condition: {"aws:SourceIp": OFFICE}}}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": [statement]}).encode(), policy=""), 204)

    def download(self, console, source, claiming):
        """Returns the status of a download by a browser at `source`, whose headers claim another address."""
        cookie = User(console, *ROOT).cookie
        headers = {**cookie, "Larder-Browser": claiming + ":1", "X-Forwarded-For": claiming}
        return status_from(source, console.port, "/download?key=" + self.key, headers)

    def test_a_console_with_the_secret_passes_on_the_browsers_address(self):
        with Console(self.cluster, "--login", *self.secret.options) as console:
            self.deny_downloads("IpAddress")
            self.assertEqual(self.download(console, source=HERE, claiming=OFFICE), ALLOWED)
            self.assertEqual(self.download(console, source=OFFICE, claiming=HERE), DENIED)

            self.deny_downloads("NotIpAddress")
            self.assertEqual(self.download(console, source=HERE, claiming=OFFICE), DENIED)
            self.assertEqual(self.download(console, source=OFFICE, claiming=HERE), ALLOWED)

    def test_a_console_without_the_secret_can_only_restrict(self):
        """Without a proof, the policy must allow both the browser's address and the console's."""
        with Console(self.cluster, "--login") as console:
            self.deny_downloads("IpAddress")
            self.assertEqual(self.download(console, source=HERE, claiming=OFFICE), ALLOWED)
            self.assertEqual(self.download(console, source=OFFICE, claiming=HERE), DENIED)

            self.deny_downloads("NotIpAddress")
            self.assertEqual(self.download(console, source=HERE, claiming=OFFICE), DENIED)
            self.assertEqual(self.download(console, source=OFFICE, claiming=HERE), DENIED)

    def test_a_client_cannot_choose_its_address(self):
        self.deny_downloads("NotIpAddress")
        claimed = OFFICE + ":1"
        target = self.key + "?relay"  # The master then sends the object itself instead of a redirect.

        def status_at_master(proof):
            headers = {**basic(":".join(ROOT)), "Larder-Browser": claimed, "Larder-Client": claimed,
                       "X-Forwarded-For": OFFICE}
            if proof:
                headers["Larder-Browser-Proof"] = proof
            return status_from(HERE, self.cluster.master.port, target, headers)

        # Only a current proof from the cluster secret, for this address and request, is believed.
        kind = "browser " + claimed
        self.assertEqual(status_at_master(self.secret.proof(kind, "GET", target)), 200)
        invalid_proofs = {"none": None,
                          "malformed": "x",
                          "another secret": Secret().proof(kind, "GET", target),
                          "another request": self.secret.proof(kind, "GET", self.key),
                          "expired": self.secret.proof(kind, "GET", target, life=-60),
                          "another kind of proof": self.secret.proof("master", "GET", target),
                          "another address": self.secret.proof(f"browser {HERE}:1", "GET", target)}
        for case, proof in invalid_proofs.items():
            with self.subTest(case):
                self.assertEqual(status_at_master(proof), 403)

        # The S3 endpoint does not believe the header either.
        self.expect(self.s3.get(self.key, {"Larder-Browser": claimed}), 403)
