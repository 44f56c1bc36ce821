"""An object that goes bad before its MD5 is known can be read, salvaged and repaired like any other.

CompleteMultipartUpload leaves an object's MD5 "pending". The master does not compute it in the background
while the upload `self.unfinished` is open. The object consists of PARTS, of 5 MiB and about 3 MiB. Its bytes
are WHOLE, and its MD5 is MD5. A volume server moves a corrupt file to its quarantine folder, where the intact
blocks remain usable.
"""
import glob
import pathlib
import shutil

from command_runner import ANY
from corruption import flip_in_file, start, url_of
from fixtures import Fixture
from harness import BIN, fetch, md5
from late_md5 import MD5, PARTS, WHOLE, LateTest
from placed_parts import ON_ANY_EXT4, is_on_ext4, uploads_on
from s3 import MIB, files_of, with_endpoint
from waiting import wait_for

BLOCK = 32 * 1024  # Each block of this size has its own checksum.
RELEASE_1_6_0 = "dd3da6e7"  # A commit of that release.


class PendingSalvage(LateTest):
    def start_store(self, replicas, release=None):
        """Starts `self.cluster`, and opens the upload `self.unfinished`, which keeps MD5s pending."""
        options = with_endpoint("--grace=0s", volumes=replicas, replicas=replicas, volume_options=ON_ANY_EXT4,
                                start=False)
        self.cluster = self.new_cluster(**options)
        if release:
            self.cluster.switch_to(release)

        start(self.cluster)
        self.use_new_bucket(self.cluster.master)
        self.unfinished = self.postpone_md5s(self.cluster)

    def store_pending_object(self, replicas, release=None):
        """Starts a store, stores the object as `self.key`, and returns its files."""
        self.start_store(replicas, release)
        self.key = self.put_with_pending_md5(self.cluster)
        return files_of(self.cluster, self.key)

    def quarantine(self, path, offset):
        """Corrupts a file at this offset, and has its volume server find that."""
        flip_in_file(path, offset)
        fetch("GET", url_of(self.cluster, path), None, {"Larder-Internal": "1", "Range": f"bytes={offset}-"})
        wait_for("the file is in the quarantine", lambda: not pathlib.Path(path).exists())

    def kill_master(self):
        """Kills the master, because the end of the open upload would let it compute the MD5."""
        self.cluster.client.close()
        self.cluster.master.kill()

    def close_upload_and_assert_repaired(self):
        """Lets the master compute the MD5, and checks that both replicas end up intact."""
        self.unfinished.close()
        self.assert_finished(self.cluster, self.key)
        self.cluster.run_larder("verify", "--deep")

    def test_only_the_bad_block_of_the_only_replica_is_lost(self):
        [path] = self.store_pending_object(replicas=1)
        flip_in_file(path, 6 * MIB)

        saved = pathlib.Path(self.cluster.path("saved"))
        done = self.cluster.run_larder("get", "--salvage", self.key, str(saved), exit_status=1)
        self.assertEqual(done.stdout, f"unreadable: bytes {6 * MIB}-{6 * MIB + BLOCK - 1}\n")
        expected = WHOLE[:6 * MIB] + bytes(BLOCK) + WHOLE[6 * MIB + BLOCK:]
        self.assertEqual(md5(saved.read_bytes()), md5(expected))

    def test_a_read_continues_on_another_replica(self):
        first, second = self.store_pending_object(replicas=2)
        flip_in_file(first, at=3 * MIB)
        flip_in_file(second, at=4 * MIB)
        flip_in_file(first, at=6 * MIB)
        flip_in_file(second, at=7 * MIB)

        response = self.ok(self.s3.get(self.key))
        self.assertEqual(md5(response.body), MD5)
        self.close_upload_and_assert_repaired()

    def test_verify_repairs_both_replicas_if_both_are_corrupt(self):
        first, second = self.store_pending_object(replicas=2)
        flip_in_file(first, at=3 * MIB)
        flip_in_file(second, at=4 * MIB)

        self.cluster.run_larder("verify", "--deep", "--repair", "--settle=1ms")

        md5s = [md5(pathlib.Path(path).read_bytes()) for path in files_of(self.cluster, self.key)]
        self.assertEqual(md5s, [MD5, MD5])

    def test_different_parts_that_go_bad_before_the_completion_are_repaired(self):
        self.start_store(replicas=2)
        if not is_on_ext4(self.cluster.volumes[0]):
            self.skipTest("needs a temporary directory on ext4")
        self.key = self.bucket + "/k"
        upload = self.begin_multipart(self.key, PARTS[:1])
        self.ok(self.s3.put(self.key, PARTS[1], uploadId=upload, partNumber=2))

        # On ext4, a volume writes all parts of an upload into one file, "data". A different part is corrupted
        # on each volume.
        for volume, offset in zip(self.cluster.volumes, (MIB, 6 * MIB)):
            [shared] = uploads_on(volume)
            flip_in_file(shared + "/data", offset)

        self.ok(self.s3.complete(self.key, upload, PARTS))

        response = self.ok(self.s3.get(self.key))
        self.assertEqual(md5(response.body), MD5)
        self.close_upload_and_assert_repaired()

    def test_a_vote_repairs_a_block_that_is_bad_everywhere(self):
        """A vote compares the corrupt files byte by byte. Here they are corrupt at opposite ends of a
        block."""
        paths = self.store_pending_object(replicas=2)
        self.kill_master()
        self.quarantine(paths[0], MIB)
        self.quarantine(paths[1], MIB + BLOCK - 1)

        self.cluster.start_master()
        self.close_upload_and_assert_repaired()

    def test_replicas_are_combined_if_only_one_of_them_has_the_md5(self):
        paths = self.store_pending_object(replicas=2)
        self.kill_master()
        # Only the first volume server is told to compute the MD5.
        self.ok(fetch("POST", url_of(self.cluster, paths[0]), b"", {"Larder-MD5": "compute"}))

        # The replicas are corrupt in different blocks, which are too many for a vote.
        for mebibytes in range(1, 8):
            flip_in_file(paths[0], at=mebibytes * MIB)
            flip_in_file(paths[1], at=mebibytes * MIB + MIB // 2)
        self.quarantine(paths[0], offset=0)
        self.quarantine(paths[1], offset=BLOCK)

        self.cluster.start_master()
        self.close_upload_and_assert_repaired()

    def test_an_upgrade_repairs_what_1_6_0_has_given_up(self):
        fixture = Fixture(self, RELEASE_1_6_0, "lost-with-pending-md5")
        paths = self.store_pending_object(replicas=2, release=fixture.programs)
        if fixture.is_new:
            self.quarantine(paths[0], offset=MIB)
            self.quarantine(paths[1], offset=6 * MIB)
            self.unfinished.close()
            wait_for("the object is lost",
                     lambda: self.key in self.cluster.run_larder("lost", exit_status=ANY).stdout)
        self.unfinished.close()
        fixture.load(self.cluster, remember=["key"])

        self.cluster.restart_as(BIN)
        self.cluster.run_larder("repair")

        self.use_new_bucket(self.cluster.master)
        self.close_upload_and_assert_repaired()

    def test_quarantined_replicas_are_combined_after_a_rebuild(self):
        paths = self.store_pending_object(replicas=2)
        store = self.cluster
        self.kill_master()
        self.quarantine(paths[0], MIB)
        self.quarantine(paths[1], 6 * MIB)

        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas=2", "--subvolumes=2",
                         "--volumes", ",".join(store.names()), exit_status=1)
        store.start_master()
        self.close_upload_and_assert_repaired()

    def test_an_earlier_object_in_the_quarantine_does_not_return(self):
        [path] = self.store_pending_object(replicas=1)
        self.quarantine(path, 6 * MIB)
        self.expect(self.s3.delete(self.key), 204)
        wait_for("the key is forgotten", lambda: not self.work(self.cluster, self.key))

        # A new object of the same name and size loses its file. The quarantined file is no substitute.
        self.put_with_pending_md5(self.cluster, parts=[bytes(len(part)) for part in PARTS])
        pathlib.Path(path).unlink()
        self.assertTrue(glob.glob(self.cluster.volumes[0].dir + "/*/.larder/quarantine/*%*"))
        self.expect(self.s3.get(self.key, {"Range": "bytes=0-9"}), 500, 503)
