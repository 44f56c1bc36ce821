"""A multipart upload that an earlier release began can be completed during and after an upgrade.

On ext4, a volume server writes parts in place: into one shared file that becomes the object. The part's own
file is then only a stub without the content. uploads_on() lists the uploads that have such parts. Commit
4fd1e56f (release 1.5.0) knows no stubs, and dd3da6e7 (1.6.0) writes them.
"""
from harness import build_release, from_release, start_together
from placed_parts import MIB, ON_ANY_EXT4, content, is_on_ext4, uploads_on
from s3 import S3Test, text, with_endpoint

PARTS = [content(1), content(2), content(3, MIB + 1)]


class UpgradedUploads(S3Test):
    def finish(self, key, upload):
        for number, part in enumerate(PARTS[1:], 2):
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
        volume.argv = from_release(build_release("4fd1e56f"), volume.argv)
        volume.start()
        cluster.settle()

        self.assert_object(self.bucket + "/finished", b"".join(PARTS))
        response = self.s3.complete(self.bucket + "/open", upload, PARTS)
        self.assertEqual(text(response, "Code"), "InvalidPart" if has_stubs else None)

    def test_parts_in_files_of_their_own(self):
        self.finish_after_each_server(build_release("4fd1e56f"), places_parts=False)

    def test_parts_in_place(self):
        self.finish_after_each_server(build_release("dd3da6e7"), places_parts=True)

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

        for server, command, upload in zip(servers, new_commands, uploads):
            cluster.client.close()
            server.stop()
            server.argv = command
            server.start()
            cluster.settle()
            self.finish(f"{self.bucket}/{server.name}", upload)

        self.wait_no_uploads(cluster)
        cluster.run_larder("verify", "--deep")
