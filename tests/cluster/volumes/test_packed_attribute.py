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
    def test_the_attribute_survives_a_copy_a_scrub_a_drain_and_a_rebuild(self):
        store = self.start_s3_store(volumes=1)
        objects = {}
        for size in (5, 100000):  # The target fetches a large object directly from the source.
            body = b"x" * size
            checksum = b64(zlib.crc32(body).to_bytes(4, "big"))
            headers = {"content-type": "text/odd", "x-amz-checksum-crc32": checksum}

            ordinary = f"{self.bucket}/kept-{size}"
            self.ok(self.s3.put(ordinary, body, headers))

            without_attribute = f"{self.bucket}/lost-{size}"
            self.ok(self.s3.put(without_attribute, body, headers))
            (file,) = files_of(store, without_attribute)
            os.removexattr(file, INFO)

            copy = f"{self.bucket}/copy-{size}"
            self.ok(self.s3.copy(ordinary, copy))

            for key in ordinary, without_attribute, copy:
                objects[key] = (body, headers)

        # The scrub restores the lost attributes.
        store.run_larder("scrub", "--wait")

        # A drain moves the files to a new volume, and the index is rebuilt from them.
        old_volume = store.volumes[0]
        new_volume = store.new_volume()
        store.run_larder("add-volume", new_volume.address)
        wait_state(store, new_volume, "up")
        store.run_larder("drain", old_volume.address)
        wait_for("the old replicas are gone", lambda: not store.files(old_volume))
        self.rebuild(store)

        for key, (body, headers) in objects.items():
            with self.subTest(key):
                (file,) = files_of(store, key)
                self.assertEqual(os.listxattr(file), [INFO])

                response = self.ok(self.s3.get(key, {"x-amz-checksum-mode": "ENABLED"}))
                self.assertEqual(response.body, body)
                for name, value in headers.items():
                    self.assertEqual(response.headers[name], value)
