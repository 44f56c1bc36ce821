"""`larder get` verifies a large object with its block digest, and with its MD5 if that fails."""
import random
import re

from corruption import forget_checksums
from harness import ClusterTest, start_together
from s3 import MIB
from tcp_relay import TcpRelay

MARK = b"a text in the middle of the object"
VALUE = random.Random(1).randbytes(2 * MIB) + MARK * 2 + bytes(MIB + 5)
DIGEST = re.compile(rb"(?i)(larder-block-digest: )\w{32}")


class AlteringRelay(TcpRelay):
    """Stands in front of a volume server. It counts the downloads and the digests in their responses."""

    downloads = digests = 0
    alters_content = alters_digests = False

    def on_request(self, connection, data):
        self.downloads += b"larder-block-digest" in data.lower()
        return data

    def on_response(self, connection, data):
        self.digests += bool(DIGEST.search(data))
        if self.alters_digests:
            data = DIGEST.sub(rb"\g<1>" + b"0" * 32, data)
        return data.replace(MARK, MARK.upper()) if self.alters_content else data


class DownloadDigest(ClusterTest):
    def setUp(self):
        self.store = self.new_cluster(volumes=1, start=False)
        self.relay = self.enterContext(AlteringRelay(self.store.volumes[0].port))
        argv = self.store.master.argv
        argv[argv.index("--volumes") + 1] = self.relay.address
        start_together(self.store.volumes)
        self.store.start_master()
        self.expect(self.store.put("/large", VALUE), 201)
        self.file = self.store.path("download")

    def assert_get_succeeds(self):
        self.store.run_larder("get", "/large", self.file)
        with open(self.file, "rb") as file:
            self.assertTrue(file.read() == VALUE)

    def test_an_intact_object_takes_one_download(self):
        self.assert_get_succeeds()
        self.assertEqual((self.relay.downloads, self.relay.digests), (1, 1))

    def test_an_object_without_checksums_gets_no_digest(self):
        forget_checksums(self.store)
        self.assert_get_succeeds()
        self.assertEqual((self.relay.downloads, self.relay.digests), (1, 0))

    def test_bytes_that_change_on_the_way_are_noticed(self):
        self.relay.alters_content = True
        finished = self.store.run_larder("get", "/large", self.file, exit_status=1)
        self.assertIn("is corrupt", finished.stderr)
        self.assertGreater(self.relay.digests, 0)

    def test_a_wrong_digest_does_not_make_an_intact_replica_unreadable(self):
        self.relay.alters_digests = True
        self.assert_get_succeeds()
        self.assertEqual(self.relay.downloads, 2)
