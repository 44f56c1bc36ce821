"""While the master is down, a volume server does not serve an encrypted file that has lost its attributes.

The objects are encrypted with the client's key (SSE-C). An extended attribute marks their files as such.
"""
from client_keys import sse_c_headers
from coded_recovery import Recovery
from corruption import remove_attributes, url_of
from harness import fetch
from s3 import files_of

TEXT = b"confidential"
PLAIN_TEXT = TEXT * 10


class WithoutMaster(Recovery):
    """In this base class, start_s3_store() creates a versioned bucket."""

    def test_a_file_without_attributes_is_not_served_without_a_master(self):
        cluster = self.start_s3_store("--client-keys", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, sse_c_headers()))
        [path] = files_of(cluster, self.bucket + "/k")
        cluster.master.stop()
        remove_attributes(path)

        # The volume server must redirect the read (302 or 307) or refuse it (503).
        self.expect(fetch("GET", url_of(cluster, path), follow=False), 302, 307, 503)

    def test_a_volume_that_knows_no_master_recognizes_ciphertext(self):
        cluster = self.start_s3_store("--client-keys", volumes=1, subvolumes=2)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, sse_c_headers()))
        self.ok(self.s3.put(self.bucket + "/plain", PLAIN_TEXT))
        encrypted = files_of(cluster, self.bucket + "/k")[0]
        plain = files_of(cluster, self.bucket + "/plain")[0]

        cluster.master.stop()
        cluster.volumes[0].stop()
        remove_attributes(encrypted, plain)
        cluster.volumes[0].start()

        # Only their content now tells the two files apart.
        self.expect(fetch("GET", url_of(cluster, encrypted), follow=False), 503)
        self.assertEqual(fetch("GET", url_of(cluster, plain)).body, PLAIN_TEXT)
