"""The checksum and the type in a packed attribute survive every operation that writes a replica.

If an object's only stored header is an S3 checksum, a volume packs it with the content type and the MD5 into
the single extended attribute INFO, which saves a block on ext4.
"""
import os
import zlib

from healing import wait_state
from rebuilds import RebuildTest
from s3 import b64, files_of
from waiting import wait_for

INFO = "user.larder.info"


class PackedAttribute(RebuildTest):
    def test_copies_moves_and_restored_attributes(self):
        store = self.start_s3_store(volumes=1)
        objects = {}
        for size in (5, 100000):  # The target fetches a large object directly from the source.
            value = b"x" * size
            headers = {"content-type": "text/odd",
                       "x-amz-checksum-crc32": b64(zlib.crc32(value).to_bytes(4, "big"))}
            kept, lost, copy = ("%s/%s-%d" % (self.bucket, name, size) for name in ("kept", "lost", "copy"))
            self.ok(self.s3.put(kept, value, headers))
            self.ok(self.s3.put(lost, value, headers))
            os.removexattr(*files_of(store, lost), INFO)
            self.ok(self.s3.copy(kept, copy))
            objects.update(dict.fromkeys((kept, lost, copy), (value, headers)))

        # The scrub restores the lost attributes, a drain moves the files, and the index is rebuilt from them.
        store.run_larder("scrub", "--wait")
        volume = store.new_volume()
        store.run_larder("add-volume", store.names()[-1])
        wait_state(store, volume, "up")
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)

        for key, (value, headers) in objects.items():
            with self.subTest(key):
                self.assertEqual(os.listxattr(*files_of(store, key)), [INFO])
                response = self.ok(self.s3.get(key, {"x-amz-checksum-mode": "ENABLED"}))
                self.assertEqual(response.body, value)
                self.assertLessEqual(headers.items(), response.headers.items())
