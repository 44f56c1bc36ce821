"""aws:SourceIp is the browser's address for a user of the console, and nobody else can choose it.

The console passes the browser's address to the master in the header Larder-Browser. If it has the cluster
secret, it proves that address in Larder-Browser-Proof. A download that the master denies gets 403 from the
master, which the console reports as 502.
"""
import http.client
import json

from access import Secret, basic, file_with
from console import Console
from console_user import User
from harness import Cluster
from s3 import S3Test, with_endpoint

ROOT = ("root", "root-secret")
HERE, OFFICE = "127.0.0.1", "127.0.0.2"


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

    def deny(self, operator):
        """Denies downloads on a condition that compares the client's address with OFFICE."""
        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": "arn:aws:s3:::" + self.key[1:],
                     "Condition": {operator: {"aws:SourceIp": OFFICE}}}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": [statement]}).encode(), policy=""), 204)

    def downloads(self, console):
        """Returns the statuses of downloads from HERE and from OFFICE. Each claims the other address."""
        cookie = User(console, *ROOT).cookie
        return [status_from(address, console.port, "/download?key=" + self.key,
                            {**cookie, "Larder-Browser": other + ":1", "X-Forwarded-For": other})
                for address, other in ((HERE, OFFICE), (OFFICE, HERE))]

    def test_a_console_with_the_secret_passes_on_the_browsers_address(self):
        with Console(self.cluster, "--login", *self.secret.options) as console:
            self.deny("IpAddress")
            self.assertEqual(self.downloads(console), [200, 502])
            self.deny("NotIpAddress")
            self.assertEqual(self.downloads(console), [502, 200])

    def test_a_console_without_the_secret_can_only_restrict(self):
        """Without a proof, the policy must allow both the browser's address and the console's, which is
        HERE."""
        with Console(self.cluster, "--login") as console:
            self.deny("IpAddress")
            self.assertEqual(self.downloads(console), [200, 502])
            self.deny("NotIpAddress")
            self.assertEqual(self.downloads(console), [502, 502])

    def test_a_client_cannot_choose_its_address(self):
        self.deny("NotIpAddress")
        # With ?relay, the master sends the object itself instead of a redirect.
        address, target = OFFICE + ":1", self.key + "?relay"

        def status(proof):
            headers = {**basic(":".join(ROOT)), "Larder-Browser": address, "Larder-Client": address,
                       "X-Forwarded-For": OFFICE}
            if proof:
                headers["Larder-Browser-Proof"] = proof
            return status_from(HERE, self.cluster.master.port, target, headers)

        # Only a current proof from the cluster secret, for this address and request, is believed.
        kind = "browser " + address
        self.assertEqual(status(self.secret.proof(kind, "GET", target)), 200)
        for proof in (None, "x",
                      Secret().proof(kind, "GET", target),  # Another secret.
                      self.secret.proof(kind, "GET", self.key),  # Another request.
                      self.secret.proof(kind, "GET", target, life=-60),  # Expired.
                      self.secret.proof("master", "GET", target),  # Another kind of proof.
                      self.secret.proof("browser %s:1" % HERE, "GET", target)):  # Another address.
            self.assertEqual(status(proof), 403, proof)
        self.expect(self.s3.get(self.key, {"Larder-Browser": address}), 403)
