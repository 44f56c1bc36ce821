"""Encryption with the client's key (SSE-C) needs --client-keys, which an upgraded store of 1.4.0 lacks."""
from client_keys import sse_c_headers
from fixtures import Fixture
from s3 import S3Test
from supervised import ServerTest

TEXT = b"confidential"
NOT_IMPLEMENTED = 501
RELEASE_1_4 = "7081097b"


def put_encrypted(machine):
    """Returns the status of an upload with SSE-C."""
    return machine.s3().put("/photos/k", TEXT, sse_c_headers()).status


class OneMachine(ServerTest):
    def test_an_upgraded_store_remembers_the_option(self):
        fixture = Fixture(self, RELEASE_1_4, "machine")
        store = self.local_machine()
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", "--buckets", "photos")  # "a" is the store's directory.
        fixture.load(store)
        self.assertNotIn("client-keys", store.start("a"))
        self.assertEqual(put_encrypted(store), NOT_IMPLEMENTED)

        # The option is off after the upgrade, until the variable has turned it on once.
        store.stop()
        store.start("a", env=["LARDER_CLIENT_KEYS=on"])
        self.assertRegex(store.run_larder("config").stdout, "client-keys +on .*LARDER_CLIENT_KEYS")
        store.restart("a")
        self.assertEqual(put_encrypted(store), 200)


class OneMaster(S3Test):
    def test_without_the_option_encrypted_objects_are_read_but_not_stored(self):
        cluster = self.start_s3_store("--client-keys", volumes=1)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, TEXT, sse_c_headers()))

        cluster.master.stop()
        cluster.master.argv.remove("--client-keys")
        cluster.start_master()

        self.assertEqual(self.ok(self.s3.get(key, sse_c_headers())).body, TEXT)
        refusal = self.expect(self.s3.put(key, TEXT, sse_c_headers()), NOT_IMPLEMENTED)
        self.assertIn(b"--client-keys", refusal.body)
