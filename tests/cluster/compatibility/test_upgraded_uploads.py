"""A multipart upload that an earlier release began can be completed after an upgrade.

On ext4, a volume server writes parts in place: into one shared file that becomes the object. The part's own
file is then only a stub without the content. uploads_on() lists the uploads that have such parts.
"""
from contents import compressible
from fixtures import Fixture
from harness import BIN
from placed_parts import MIB, ON_ANY_EXT4, SIZE, uploads_on
from s3 import S3Test

WITHOUT_STUBS = "4fd1e56f"  # release 1.5.0
WITH_STUBS = "dd3da6e7"  # release 1.6.0
PARTS = [compressible(1, SIZE), compressible(2, SIZE), compressible(3, MIB + 1)]


class UpgradedUploads(S3Test):
    def test_an_upload_with_parts_in_separate_files_survives_the_upgrade(self):
        self.finish_after_upgrade(WITHOUT_STUBS, places_parts=False)

    def test_an_upload_with_parts_in_place_survives_the_upgrade(self):
        self.finish_after_upgrade(WITH_STUBS, places_parts=True)

    def finish_after_upgrade(self, release, places_parts):
        """The earlier release gets the first part of an upload, and this release gets the others."""
        fixture = Fixture(self, release, "open-upload")
        cluster = self.start_s3_store(volumes=2, replicas=2, volume_options=ON_ANY_EXT4,
                                      release=fixture.programs)
        if fixture.is_new:
            self.upload = self.begin_multipart(self.bucket + "/k", PARTS[:1])
        fixture.load(cluster, remember=["bucket", "upload"])
        fixture.turn_back_clock()
        key, upload = self.bucket + "/k", self.upload
        for volume in cluster.volumes:
            self.assertEqual(bool(uploads_on(volume)), places_parts)

        cluster.restart_as(BIN)
        cluster.settle()
        for number, part in enumerate(PARTS[1:], start=2):
            self.ok(self.s3.put(key, part, uploadId=upload, partNumber=number))
        self.ok(self.s3.complete(key, upload, PARTS))

        self.assert_object(key, b"".join(PARTS))
        self.wait_no_uploads(cluster)
        cluster.run_larder("verify", "--deep")
