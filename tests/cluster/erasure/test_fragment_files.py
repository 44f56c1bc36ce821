"""Tests that a volume server pulls, seals, lists and removes fragments, and keeps earlier releases away.

A pull is a PUT without a body, for which the volume server downloads the file itself. Its source is a range
of a replica, another fragment, or a plan: a URL that gathers data from several fragments. A fragment is
sealed once an extended attribute has the manifest, which lists the MD5s of the object and of all its
fragments. "/sv00" is a disk of the volume.
"""
import json
import os
import shutil
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from block_devices import works
from coding import MANIFEST, content
from command_runner import run_command
from corruption import flip_in_file, start
from depositing import temporary_files
from harness import Cluster, free_port, md5
from http11 import Raw
from stalling_relay import StallingRelay
from volume_requests import MIB, VolumeTest
from waiting import wait_for

# The object has the code 2+1: fragments 1 and 2 are its halves, and fragment 3 is their XOR.
WIDTH = MIB + 5000  # the size of a fragment, except that fragment 2 is one byte shorter
OBJECT = content("fragments", 2 * WIDTH - 1)
PARITY = int.from_bytes(OBJECT[:WIDTH], "little") ^ int.from_bytes(OBJECT[WIDTH:], "little")
FRAGMENTS = {1: OBJECT[:WIDTH], 2: OBJECT[WIDTH:], 3: PARITY.to_bytes(WIDTH, "little")}

# A manifest has the code, the size, and the MD5s of the object and its fragments.
VALID_MANIFEST = ":".join(["2+1", str(len(OBJECT)), md5(OBJECT), *map(md5, FRAGMENTS.values())])
WRONG_MD5 = md5(b"")
NO_MD5 = "-"
MODIFIED_MS = 1500000000123  # the object's time of modification

# These headers give the purpose of a pull. A conversion seals its fragments later, and a repair at once.
CONVERTING = {"Larder-Converting": "1"}
REPAIRING = {"Larder-Manifest": VALID_MANIFEST}


class FragmentTest(VolumeTest):
    """The test acts as the master. Each test begins with a replica of OBJECT on `self.volume`, at the path
    `self.object_path` and the URL `self.replica_url`."""

    def store_replica_in(self, cluster):
        self.cluster = cluster
        self.volume = cluster.volumes[0]
        self.object_path = self.put("object", OBJECT)
        self.replica_url = self.volume.url + self.object_path

    def fragment(self, number):
        """Returns a fragment's path in URLs."""
        return f"/sv00{self.object_path}.{number}of2+1"

    def on_disk(self, number):
        return Path(self.volume.dir + self.fragment(number))

    def pull_headers(self, source, source_md5, headers):
        return {
            "Larder-Copy-From": f"{source_md5} {source}",
            "Larder-Copy-Timeout": "600000",
            "Larder-Time": str(MODIFIED_MS),
            "Larder-Copy-Headers": "request",  # The file gets its metadata from this request.
            "x-amz-meta-from": "index",
            **headers,
        }

    def pull(self, path, source, source_md5, headers):
        """Tells the volume server to download the URL `source` to `path`."""
        return self.request_as_master("PUT", path, self.pull_headers(source, source_md5, headers))

    def cut_fragment(self, number, headers=CONVERTING):
        """Creates data fragment 1 or 2 from a range of the replica."""
        first = (number - 1) * WIDTH
        last = first + len(FRAGMENTS[number]) - 1
        return self.pull(self.fragment(number), self.replica_url, md5(OBJECT),
                         {"Larder-Copy-Range": f"{first}-{last}", **headers})

    def plan(self, sources):
        """Returns the URL that gathers the object from the fragments with these numbers."""
        url = f"{self.volume.url}{self.object_path}?gather=2-1-{len(OBJECT)}&md5={md5(OBJECT)}"
        for number in sources:
            url += f"&from={number}-{md5(FRAGMENTS[number])}-{self.volume.address}/sv00"
        return url

    def compute_fragment(self, number, plan, headers):
        """Creates a fragment from the other fragments that the plan names."""
        return self.pull(self.fragment(number), f"{plan}&fragment={number}", NO_MD5, headers)

    def create_unsealed_fragments(self):
        # A gather needs the volume's list of members, which comes from the master.
        self.soon(lambda: self.request_as_master("GET", "/admin/members"), 200)

        responses = {}
        responses[1] = self.cut_fragment(1)
        responses[2] = self.cut_fragment(2)
        responses[3] = self.compute_fragment(3, self.plan(sources=[1, 2]), CONVERTING)
        for number, response in responses.items():
            self.expect(response, 201)
            self.assertEqual(response.headers["content-md5"], md5(FRAGMENTS[number]))

    def seal(self, number, manifest=VALID_MANIFEST, headers=None):
        headers = {"Larder-Manifest": manifest, **(headers or {})}
        return self.request_as_master("POST", self.fragment(number), headers)

    def listing_entry(self, path):
        """Returns a file's entry in the listing of its directory."""
        folder, name = os.path.split(path)
        listing = self.expect(self.request_as_master("GET", folder + "/?meta&fragments"), 200)
        return next(entry for entry in json.loads(listing.body) if entry["name"] == name)

    def assert_manifest(self, number, manifest):
        """Checks the manifest that the server reports for a fragment. The second HEAD shows that reading
        the file has not changed it."""
        for method in ("HEAD", "GET", "HEAD"):
            response = self.expect(self.request_as_master(method, self.fragment(number)), 200)
            self.assertEqual(response.headers.get("larder-manifest"), manifest)
            self.assertEqual(response.headers["content-md5"], md5(FRAGMENTS[number]))
        self.assertEqual(self.listing_entry(self.fragment(number)).get("manifest"), manifest)

    def assert_sealed(self, number):
        self.assert_manifest(number, VALID_MANIFEST)

    def assert_unsealed(self, number):
        self.assert_manifest(number, None)


class Files(FragmentTest):
    """The tests share one volume server, but each has its own object."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = start(Cluster(volumes=1, subvolumes=1, start=False))

    def setUp(self):
        self.store_replica_in(self.cluster)

    def test_a_conversion_creates_fragments_with_the_metadata_of_its_pulls_and_seals_them(self):
        self.create_unsealed_fragments()

        for number, data in FRAGMENTS.items():
            self.assert_unsealed(number)

            self.expect(self.seal(number), 204)
            self.expect(self.seal(number), 204)  # Sealing can be repeated.

            self.assert_sealed(number)
            self.assertEqual(os.getxattr(self.on_disk(number), MANIFEST), VALID_MANIFEST.encode())
            self.assertEqual(self.on_disk(number).stat().st_mtime_ns, MODIFIED_MS * 1_000_000)
            response = self.expect_content(self.fragment(number), data)
            self.assertEqual(response.headers["x-amz-meta-from"], "index")

    def test_a_missing_fragment_cannot_be_sealed(self):
        self.expect(self.cut_fragment(1), 201)

        self.expect(self.seal(2), 404)

    def test_a_malformed_manifest_is_refused(self):
        self.expect(self.cut_fragment(1), 201)

        self.expect(self.seal(1, manifest=VALID_MANIFEST[:-1]), 400)

    def test_a_replica_cannot_be_sealed(self):
        response = self.request_as_master("POST", self.object_path, {"Larder-Manifest": VALID_MANIFEST})

        self.expect(response, 400)

    def test_a_manifest_that_does_not_match_the_fragment_is_refused_and_ignored(self):
        self.expect(self.cut_fragment(1), 201)
        manifests = {
            "wrong MD5": VALID_MANIFEST.replace(md5(FRAGMENTS[1]), WRONG_MD5),
            "wrong size": VALID_MANIFEST.replace(str(len(OBJECT)), "99"),
            "wrong code": VALID_MANIFEST.replace("2+1", "2+2") + ":" + WRONG_MD5,
        }

        for case, manifest in manifests.items():
            with self.subTest(case):
                self.expect(self.seal(1, manifest), 422)

                # The manifest reaches the disk in another way.
                os.setxattr(self.on_disk(1), MANIFEST, manifest.encode())
                self.assert_unsealed(1)

        # The ignored attribute does not prevent a valid seal.
        self.expect(self.seal(1), 204)
        self.assert_sealed(1)

    def test_a_valid_seal_cannot_be_replaced(self):
        self.expect(self.cut_fragment(1), 201)
        self.expect(self.seal(1), 204)
        of_another_object = VALID_MANIFEST.replace(md5(OBJECT), WRONG_MD5)

        self.expect(self.seal(1, of_another_object), 409)

        self.assert_sealed(1)

    def test_a_retry_keeps_the_same_fragment_and_replaces_no_other(self):
        self.expect(self.cut_fragment(1), 201)
        self.expect(self.seal(1), 204)

        # The same pull succeeds again.
        retry = self.expect(self.cut_fragment(1), 204)
        self.assertEqual(retry.headers["content-md5"], md5(FRAGMENTS[1]))

        # A pull that differs is no retry.
        differences = {
            "range": {"Larder-Copy-Range": f"1-{WIDTH}"},
            "time": {"Larder-Time": str(MODIFIED_MS + 1)},
            "user metadata": {"x-amz-meta-from": "other"},
            "content type": {"Content-Type": "text/plain"},
        }
        for case, header in differences.items():
            with self.subTest(case):
                self.expect(self.cut_fragment(1, {**CONVERTING, **header}), 409)

        # Neither is the same pull, once the fragment has been marked as unlinked.
        self.expect(self.request_as_master("UNLINK", self.fragment(1)), 204)
        self.expect(self.cut_fragment(1), 409)

        self.assert_sealed(1)
        self.assertEqual(temporary_files([self.volume]), [])

    def test_a_repair_whose_result_differs_from_the_manifest_replaces_nothing(self):
        self.create_unsealed_fragments()
        self.expect(self.request_as_master("PUT", self.fragment(2), body=b"bad"), 204)
        wrong_manifest = VALID_MANIFEST.replace(md5(FRAGMENTS[2]), WRONG_MD5)

        response = self.compute_fragment(2, self.plan(sources=[1, 3]), {"Larder-Manifest": wrong_manifest})

        self.expect(response, 422)
        self.expect_content(self.fragment(2), b"bad")

        # The refusal does not prevent a correct repair.
        self.expect(self.compute_fragment(2, self.plan(sources=[1, 3]), REPAIRING), 204)
        self.assert_sealed(2)

    def test_a_repair_seals_the_fragment_and_can_mark_it_as_unlinked(self):
        self.create_unsealed_fragments()
        self.expect(self.request_as_master("PUT", self.fragment(2), body=b"bad"), 204)

        response = self.compute_fragment(2, self.plan(sources=[1, 3]), {**REPAIRING, "Larder-Unlinked": "1"})

        self.expect(response, 204)
        self.assert_sealed(2)
        self.assertTrue(self.listing_entry(self.fragment(2))["unlinked"])

    def test_a_copy_is_sealed_and_reveals_a_corrupt_source(self):
        self.expect(self.cut_fragment(1, REPAIRING), 201)
        source = self.volume.url + self.fragment(1)
        copy = self.fragment(1).replace("/sv00", "/sv01")
        self.expect(self.pull(copy, source, md5(FRAGMENTS[1]), REPAIRING), 201)

        flip_in_file(self.on_disk(1), at=7)
        self.expect(self.pull(copy, source, md5(FRAGMENTS[1]), REPAIRING), 502)

        # The server sets the corrupt source aside, and the first copy is unharmed.
        self.expect_quarantine(self.fragment(1))
        response = self.expect_content(copy, FRAGMENTS[1])
        self.assertEqual(response.headers["larder-manifest"], VALID_MANIFEST)

    def test_a_decoding_that_yields_another_md5_is_refused(self):
        self.create_unsealed_fragments()
        replica = "/sv00" + self.object_path
        plan = self.plan(sources=[2, 3])

        self.expect(self.pull(replica, plan, WRONG_MD5, CONVERTING), 422)
        self.expect(self.request_as_master("GET", replica, {}), 404)

        # The refusal does not prevent a correct decoding.
        self.expect(self.pull(replica, plan, md5(OBJECT), CONVERTING), 201)

    def test_decoding_replaces_a_corrupt_leftover_replica(self):
        self.create_unsealed_fragments()
        replica = "/sv00" + self.object_path
        plan = self.plan(sources=[2, 3])
        self.expect(self.pull(replica, plan, md5(OBJECT), CONVERTING), 201)
        flip_in_file(self.volume.dir + replica, at=7)

        self.expect(self.pull(replica, plan, md5(OBJECT), CONVERTING), 204)

        response = self.expect_content(replica, OBJECT)
        self.assertNotIn("larder-manifest", response.headers)

    def stalling_relay(self):
        """Returns a relay in front of the volume, through which a download stalls until release()."""
        return self.enterContext(StallingRelay(self.volume.port, limit=1000))

    def is_pulling(self):
        return bool(temporary_files([self.volume]))

    def test_a_late_pull_leaves_a_newer_object_alone(self):
        relay = self.stalling_relay()
        path = "/sv00" + self.object_path

        with ThreadPoolExecutor() as pool:
            late_pull = pool.submit(self.pull, path, relay.url + self.object_path, md5(OBJECT), CONVERTING)
            wait_for("the pull has begun", self.is_pulling)
            self.expect(self.request_as_master("PUT", path, body=b"newer"), 201)
            relay.release()
            self.expect(late_pull.result(), 409)

        self.expect_content(path, b"newer")

    def test_a_pull_ends_when_the_master_closes_its_connection(self):
        relay = self.stalling_relay()
        request = f"PUT {self.fragment(1)} HTTP/1.1\r\nHost: {self.volume.address}\r\n"
        for name, value in self.pull_headers(relay.url + self.object_path, md5(OBJECT), CONVERTING).items():
            request += f"{name}: {value}\r\n"
        request += "\r\n"

        with Raw(self.volume.port) as master:
            master.send(request.encode())
            wait_for("the pull has begun", self.is_pulling)

        wait_for("the pull has ended", lambda: not self.is_pulling())
        self.assertFalse(self.on_disk(1).exists())

    def test_a_missing_source_is_not_reported_as_unreachable(self):
        self.expect(self.request_as_master("DELETE", self.object_path), 204)

        response = self.expect(self.cut_fragment(1), 502)

        self.assertNotIn("larder-unreachable", response.headers)

    def test_an_unreachable_source_is_named(self):
        closed_address = f"127.0.0.1:{free_port()}"
        self.replica_url = "http://" + closed_address + self.object_path  # cut_fragment() reads from it.

        response = self.expect(self.cut_fragment(1), 502)

        self.assertEqual(response.headers["larder-unreachable"], closed_address)

    def test_a_temporary_failure_of_a_gather_differs_from_corruption(self):
        """The server does not connect to a source that its member list lacks so far. A retry may then
        succeed, so it responds with 504. If the sources are only missing or corrupt, it responds with 502."""
        self.create_unsealed_fragments()
        self.expect(self.request_as_master("DELETE", self.fragment(2)), 204)
        non_member = f"&from=2-{md5(FRAGMENTS[2])}-127.0.0.1:{free_port()}/sv00"

        # These gathers fail at once.
        self.expect(self.compute_fragment(2, self.plan(sources=[1]) + non_member, REPAIRING), 504)
        self.expect(self.compute_fragment(2, self.plan(sources=[1, 2]), REPAIRING), 502)

        # These fail after their responses have begun.
        flip_in_file(self.on_disk(1), at=MIB)
        self.expect(self.compute_fragment(2, self.plan(sources=[1, 3]) + non_member, REPAIRING), 504)
        self.expect(self.compute_fragment(2, self.plan(sources=[1, 3]), REPAIRING), 502)

    def test_only_a_plan_may_be_a_query_or_lack_an_md5(self):
        plan = self.plan(sources=[1, 2])

        def assert_refused(source, source_md5):
            self.expect(self.pull(self.fragment(3), source, source_md5, CONVERTING), 400)

        assert_refused(self.replica_url, NO_MD5)
        assert_refused(self.replica_url + "?meta", md5(OBJECT))

        # A URL is no plan unless its path names an object.
        assert_refused(plan.replace(self.object_path, "/admin/health"), NO_MD5)
        assert_refused(plan.replace(self.object_path, ""), NO_MD5)

    def test_a_tombstone_belongs_to_the_key(self):
        """A tombstone records the deletion of a generation. It has the replica's path, without a label."""
        self.create_unsealed_fragments()

        self.expect(self.request_as_master("DELETE", self.fragment(1), {"Larder-Tombstone": "7"}), 204)

        self.assertFalse(self.on_disk(1).exists())
        self.assertTrue(self.on_disk(2).exists())
        self.assertTrue(self.on_disk(3).exists())
        tombstones = self.cluster.admin("/admin/tombstones?place=/sv00", self.volume)["tombstones"]
        self.assertEqual(tombstones, [{"path": self.object_path.removeprefix("/"), "generation": 7}])

    def test_an_old_epoch_stores_and_seals_nothing(self):
        """An epoch is one run of a master, and a request names its epoch in Larder-Turn."""
        owner = self.cluster.admin("/admin/health?owners", self.volume)["subvolumes"][""]["owner"]
        _store, turn, number, *_ = owner.split()
        old_epoch = {"Larder-Turn": f"{turn} {number}"}
        self.expect(self.cut_fragment(1, {**CONVERTING, **old_epoch}), 201)

        # A restart of the master begins a new epoch.
        self.cluster.master.stop()
        self.cluster.start_master()

        self.expect(self.seal(1, headers=old_epoch), 503)
        self.expect(self.seal(1), 403)  # A file that was written in an epoch needs an epoch for a change.
        self.assert_unsealed(1)

        self.expect(self.cut_fragment(2, {**CONVERTING, **old_epoch}), 503)
        self.assertFalse(self.on_disk(2).exists())


class Disks(FragmentTest):
    """The first fragment leaves a mark on the disks, which keeps earlier releases away."""

    def setUp(self):
        self.store_replica_in(start(self.new_cluster(volumes=1, subvolumes=1, start=False)))

    def assert_marks(self, expected):
        """Checks the words that follow the ID in the files of the volume's directory and of its disk."""
        for id_file in ".larder/id", "sv00/.larder/id":
            _id, *marks = Path(self.volume.dir, id_file).read_text().split()
            self.assertEqual(marks, expected, id_file)

    def test_the_mark_is_permanent(self):
        # Replicas leave no mark.
        self.expect(self.request_as_master("PUT", "/sv00" + self.object_path, body=b"replica"), 201)
        self.expect(self.request_as_master("GET", "/"), 200)
        self.assert_marks([])

        # The mark outlasts the last fragment and a restart.
        self.expect(self.cut_fragment(1), 201)
        self.expect(self.request_as_master("DELETE", self.fragment(1)), 204)
        self.volume.stop()
        self.volume.start()
        self.assert_marks(["fragments"])

    def test_a_listing_that_finds_a_fragment_that_was_copied_in_marks_the_volume(self):
        self.on_disk(1).parent.mkdir(parents=True)
        self.on_disk(1).write_bytes(FRAGMENTS[1])
        top_directory = self.object_path[:len("/ab/")]

        self.expect(self.request_as_master("GET", f"/sv00{top_directory}?meta&below"), 200)

        self.assert_marks(["fragments"])

    def test_no_fragment_is_stored_without_the_mark(self):
        # The server writes the mark to id.new first, so a directory of that name makes it fail.
        obstacle = Path(self.volume.dir, ".larder/id.new")
        obstacle.mkdir()

        self.expect(self.cut_fragment(1), 500)
        self.assertFalse(self.on_disk(1).exists())
        self.assertEqual(temporary_files([self.volume]), [])

        obstacle.rmdir()
        self.expect(self.cut_fragment(1), 201)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_only_a_conversion_uses_half_of_the_reserve(self):
        folder = tempfile.mkdtemp(prefix="larder-reserve.")
        self.addCleanup(os.rmdir, folder)
        if not works("mount", "-t", "tmpfs", "-o", "size=10m", "larder-test", folder):
            self.skipTest("mounts are not allowed here")
        self.addCleanup(run_command, "umount", "-l", folder)
        self.volume = self.cluster.new_volume(directory=folder,
                                              options=["--master", self.cluster.url, "--reserve=16M"])

        # All of the free space is within the reserve, so a repair and an ordinary copy are refused.
        self.expect(self.cut_fragment(1, REPAIRING), 507)
        ordinary_copy = self.pull(self.object_path, self.replica_url, md5(OBJECT),
                                  {**CONVERTING, "Larder-Copy-Range": "0-9"})
        self.expect(ordinary_copy, 507)

        # A conversion is accepted.
        self.expect(self.cut_fragment(1), 201)
        self.expect(self.seal(1), 204)

        # It leaves half of the reserve free. Another 1 MiB would leave less than 8 of the 10 MiB.
        self.soon(lambda: self.cut_fragment(1), 507)
        self.assertGreaterEqual(shutil.disk_usage(folder).free, 8 * MIB)


if __name__ == "__main__":
    unittest.main()
