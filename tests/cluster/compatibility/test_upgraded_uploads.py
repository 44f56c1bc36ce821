"""A multipart upload that an earlier release began can be completed during and after an upgrade.

On ext4, a volume server writes parts in place: into one shared file that becomes the object. The part's own
file is then only a stub without the content. uploads_on() lists the uploads that have such parts.
"""
from harness import build_release, from_release, start_together
from placed_parts import MIB, ON_ANY_EXT4, content, is_on_ext4, uploads_on
from s3 import S3Test, text, with_endpoint

WITHOUT_STUBS = "4fd1e56f"  # release 1.5.0
WITH_STUBS = "dd3da6e7"  # release 1.6.0
PARTS = [content(variant=1), content(variant=2), content(variant=3, size=MIB + 1)]


class UpgradedUploads(S3Test):
    def finish(self, key, upload):
        """Completes an upload that has only its first part, and checks the object."""
        for number, part in enumerate(PARTS[1:], start=2):
            self.ok(self.s3.put(key, part, uploadId=upload, partNumber=number))
        self.ok(self.s3.complete(key, upload, PARTS))
        self.assert_object(key, b"".join(PARTS))

    def test_a_downgrade_never_joins_stubs(self):
        """The earlier release serves a finished object, but refuses to complete an upload from stubs."""
        cluster = self.start_s3_store(volumes=1, replicas=1, volume_options=ON_ANY_EXT4)
        [volume] = cluster.volumes
        self.put_in_parts(self.bucket + "/finished", PARTS)
        upload = self.begin_multipart(self.bucket + "/open", PARTS)
        has_stubs = bool(uploads_on(volume))

        volume.stop()
        volume.argv = from_release(build_release(WITHOUT_STUBS), volume.argv)
        volume.start()
        cluster.settle()

        self.assert_object(self.bucket + "/finished", b"".join(PARTS))
        response = self.s3.complete(self.bucket + "/open", upload, PARTS)
        if has_stubs:
            self.assertEqual(text(response, "Code"), "InvalidPart")
        else:  # On other file systems, the parts are ordinary files, which the earlier release can join.
            self.assertIsNone(text(response, "Code"))

    def test_an_upload_with_parts_in_separate_files_survives_the_upgrade(self):
        self.finish_after_each_server(build_release(WITHOUT_STUBS), places_parts=False)

    def test_an_upload_with_parts_in_place_survives_the_upgrade(self):
        self.finish_after_each_server(build_release(WITH_STUBS), places_parts=True)

    def finish_after_each_server(self, release, places_parts):
        """The release begins an upload for each server. One is finished after each server's upgrade."""
        options = with_endpoint(volumes=2, replicas=2, volume_options=ON_ANY_EXT4, start=False)
        cluster = self.new_cluster(**options)
        servers = cluster.volumes[0], cluster.master, cluster.volumes[1]
        new_commands = [server.argv for server in servers]
        for server in servers:
            server.argv = from_release(release, server.argv)

        start_together(cluster.volumes)
        cluster.start_master()
        self.use_new_bucket(cluster.master)
        uploads = [self.begin_multipart(f"{self.bucket}/{server.name}", PARTS[:1]) for server in servers]
        for volume in cluster.volumes:
            self.assertEqual(bool(uploads_on(volume)), places_parts and is_on_ext4(volume))

        # The master is upgraded between the volume servers, so that it meets both releases.
        for server, command, upload in zip(servers, new_commands, uploads):
            cluster.client.close()
            server.stop()
            server.argv = command
            server.start()
            cluster.settle()
            self.finish(f"{self.bucket}/{server.name}", upload)

        self.wait_no_uploads(cluster)
        cluster.run_larder("verify", "--deep")
