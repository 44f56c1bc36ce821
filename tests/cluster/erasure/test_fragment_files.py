"""A volume server pulls, seals, lists and removes fragments, and keeps earlier releases away from them.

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
from command_runner import FAILURE, run_command, run_larder
from corruption import flip_in_file, start
from depositing import temporary_files
from harness import Cluster, build_release, free_port, from_release, md5
from http11 import Raw
from stalling_relay import StallingRelay
from volume_requests import MIB, VolumeTest
from waiting import wait_for

EARLIER = "48906a19"  # This commit predates erasure coding.

# The object has the code 2+1: fragments 1 and 2 are its halves, and fragment 3 is their XOR.
WIDTH = MIB + 5000
OBJECT = content("fragments", 2 * WIDTH - 1)
PARITY = int.from_bytes(OBJECT[:WIDTH], "little") ^ int.from_bytes(OBJECT[WIDTH:], "little")
PIECES = {1: OBJECT[:WIDTH], 2: OBJECT[WIDTH:], 3: PARITY.to_bytes(WIDTH, "little")}
# The manifest that seals each fragment has the code, the size, and the MD5s of the object and its fragments.
SEAL = ":".join(["2+1", str(len(OBJECT)), md5(OBJECT), *map(md5, PIECES.values())])

# These headers give the purpose of a pull. A conversion seals its fragments later, and a repair at once.
CONVERTING = {"Larder-Converting": "1"}
RESTORING = {"Larder-Manifest": SEAL}


class FragmentTest(VolumeTest):
    """The test acts as the master. `name` is the path of the object's replica, and `replica` is its URL."""

    def use(self, cluster):
        self.cluster, self.volume, self.name = cluster, cluster.volumes[0], self.path("object")
        self.replica = self.volume.url + self.put("object", OBJECT)

    def fragment(self, number):
        """Returns a fragment's path in URLs."""
        return "/sv00%s.%dof2+1" % (self.name, number)

    def on_disk(self, number):
        return Path(self.volume.dir + self.fragment(number))

    def pull_headers(self, source, headers):
        return {"Larder-Copy-From": source, "Larder-Copy-Timeout": "600000", "Larder-Time": "1500000000123",
                "Larder-Copy-Headers": "request", "x-amz-meta-from": "index", **headers}

    def pull(self, path, source, headers):
        """Tells the volume server to download `source`, which is an MD5 or "-" and a URL, to `path`."""
        return self.request_as_master("PUT", path, self.pull_headers(source, headers))

    def cut(self, number, headers=CONVERTING):
        """Creates data fragment 1 or 2 from a range of the replica."""
        first = (number - 1) * WIDTH
        return self.pull(self.fragment(number), "%s %s" % (md5(OBJECT), self.replica),
                         {"Larder-Copy-Range": "%d-%d" % (first, first + len(PIECES[number]) - 1), **headers})

    def plan(self, *sources):
        """Returns the URL that gathers the object from the fragments with these numbers."""
        url = f"{self.volume.url}{self.name}?gather=2-1-{len(OBJECT)}&md5={md5(OBJECT)}"
        for number in sources:
            url += f"&from={number}-{md5(PIECES[number])}-{self.volume.address}/sv00"
        return url

    def compute_from(self, sources, number, headers):
        """Creates a fragment from other fragments."""
        return self.pull(self.fragment(number), "- %s&fragment=%d" % (self.plan(*sources), number), headers)

    def store_all(self):
        """Creates all three fragments, without seals."""
        self.soon(lambda: self.request_as_master("GET", "/admin/members"), 200)
        responses = self.cut(1), self.cut(2), self.compute_from((1, 2), 3, CONVERTING)
        self.assertEqual([self.expect(response, 201).headers["content-md5"] for response in responses],
                         [md5(piece) for piece in PIECES.values()])

    def seal(self, number, manifest=SEAL, headers=None):
        return self.request_as_master("POST", self.fragment(number), {"Larder-Manifest": manifest, **(headers or {})})

    def listing_entry(self, path):
        """Returns a file's entry in the listing of its directory."""
        folder, name = os.path.split(path)
        listing = json.loads(self.expect(self.request_as_master("GET", folder + "/?meta&fragments"), 200).body)
        return next(entry for entry in listing if entry["name"] == name)

    def assert_seal(self, number, manifest):
        for method in ("HEAD", "GET", "HEAD"):
            headers = self.expect(self.request_as_master(method, self.fragment(number)), 200).headers
            self.assertEqual((headers.get("larder-manifest"), headers["content-md5"]),
                             (manifest, md5(PIECES[number])))
        self.assertEqual(self.listing_entry(self.fragment(number)).get("manifest"), manifest)


class Files(FragmentTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = start(Cluster(volumes=1, subvolumes=1, start=False))

    def setUp(self):
        self.use(self.cluster)

    def test_the_steps_of_a_conversion(self):
        self.store_all()
        for number, piece in PIECES.items():
            self.assert_seal(number, None)
            for _ in range(2):  # Sealing can be repeated.
                self.expect(self.seal(number), 204)
            self.assert_seal(number, SEAL)
            self.assertEqual(os.getxattr(self.on_disk(number), MANIFEST), SEAL.encode())

            # This is the Larder-Time of the pull.
            self.assertEqual(self.on_disk(number).stat().st_mtime_ns, 1500000000123000000)
            response = self.expect_content(self.fragment(number), piece)
            self.assertEqual(response.headers["x-amz-meta-from"], "index")

    def test_a_seal_must_match_its_file(self):
        self.expect(self.cut(1), 201)

        # A missing fragment, a malformed manifest and a replica are refused.
        self.expect(self.seal(2), 404)
        self.expect(self.seal(1, SEAL[:-1]), 400)
        self.expect(self.request_as_master("POST", self.name, RESTORING), 400)

        # A wrong MD5, size or code is refused, and is ignored if it reaches the disk in another way.
        for wrong in (SEAL.replace(md5(PIECES[1]), md5(b"")), SEAL.replace(str(len(OBJECT)), "99"),
                      SEAL.replace("2+1", "2+2") + ":" + md5(b"")):
            self.expect(self.seal(1, wrong), 422)
            os.setxattr(self.on_disk(1), MANIFEST, wrong.encode())
            self.assert_seal(1, None)

        # A valid seal cannot be replaced.
        self.expect(self.seal(1), 204)
        self.expect(self.seal(1, SEAL.replace(md5(OBJECT), md5(b""))), 409)
        self.assert_seal(1, SEAL)

    def test_a_retry_keeps_the_same_fragment_and_replaces_no_other(self):
        self.expect(self.cut(1), 201)
        self.expect(self.seal(1), 204)
        self.assertEqual(self.expect(self.cut(1), 204).headers["content-md5"], md5(PIECES[1]))

        # A pull whose range, time or headers differ is no retry.
        for other in ({"Larder-Copy-Range": "1-%d" % WIDTH}, {"Larder-Time": "1500000000124"},
                      {"x-amz-meta-from": "other"}, {"Content-Type": "text/plain"}):
            self.expect(self.cut(1, {**CONVERTING, **other}), 409)

        # Neither is the same pull, once the fragment has been unlinked.
        self.expect(self.request_as_master("UNLINK", self.fragment(1)), 204)
        self.expect(self.cut(1), 409)
        self.assert_seal(1, SEAL)
        self.assertEqual(temporary_files([self.volume]), [])

    def test_a_repair_is_checked_sealed_and_marked(self):
        self.store_all()
        self.expect(self.request_as_master("PUT", self.fragment(2), body=b"bad"), 204)

        # A repair whose result differs from the manifest is refused with 422, and replaces nothing.
        wrong = {"Larder-Manifest": SEAL.replace(md5(PIECES[2]), md5(b""))}
        self.expect(self.compute_from((1, 3), 2, wrong), 422)
        self.expect_content(self.fragment(2), b"bad")

        self.expect(self.compute_from((1, 3), 2, {**RESTORING, "Larder-Unlinked": "1"}), 204)
        self.assert_seal(2, SEAL)
        self.assertTrue(self.listing_entry(self.fragment(2))["unlinked"])

    def test_a_copy_is_sealed_and_reveals_a_corrupt_source(self):
        self.expect(self.cut(1, RESTORING), 201)
        source = "%s %s" % (md5(PIECES[1]), self.volume.url + self.fragment(1))
        copy = self.fragment(1).replace("/sv00", "/sv01")
        self.expect(self.pull(copy, source, RESTORING), 201)

        flip_in_file(self.on_disk(1), 7)
        self.expect(self.pull(copy, source, RESTORING), 502)
        self.expect_quarantine(self.fragment(1))
        self.assertEqual(self.expect_content(copy, PIECES[1]).headers["larder-manifest"], SEAL)

    def test_decoding_renews_a_leftover_replica(self):
        self.store_all()
        path, plan = "/sv00" + self.name, " " + self.plan(2, 3)
        self.expect(self.pull(path, md5(b"") + plan, CONVERTING), 422)  # The expected MD5 is wrong.
        self.expect(self.pull(path, md5(OBJECT) + plan, CONVERTING), 201)

        flip_in_file(self.volume.dir + path, 7)
        self.expect(self.pull(path, md5(OBJECT) + plan, CONVERTING), 204)
        self.assertIsNone(self.expect_content(path, OBJECT).headers.get("larder-manifest"))

    def stalled_source(self):
        """Returns a relay, and a source for a pull that stalls until the relay is released."""
        relay = self.enterContext(StallingRelay(self.volume.port, limit=1000))
        return relay, "%s %s" % (md5(OBJECT), relay.url + self.name)

    def wait_pulling(self, wanted):
        wait_for("a pull is running: %s" % wanted, lambda: bool(temporary_files([self.volume])) == wanted)

    def test_a_late_pull_leaves_a_newer_object_alone(self):
        relay, source = self.stalled_source()
        path = "/sv00" + self.name

        with ThreadPoolExecutor() as pool:
            late = pool.submit(self.pull, path, source, CONVERTING)
            self.wait_pulling(True)
            self.expect(self.request_as_master("PUT", path, body=b"newer"), 201)
            relay.release()
            self.expect(late.result(), 409)
        self.expect_content(path, b"newer")

    def test_an_abandoned_pull_ends(self):
        _, source = self.stalled_source()
        headers = {"Host": self.volume.address, **self.pull_headers(source, CONVERTING)}

        with Raw(self.volume.port) as master:
            lines = "".join("%s: %s\r\n" % header for header in headers.items())
            master.send(("PUT %s HTTP/1.1\r\n%s\r\n" % (self.fragment(1), lines)).encode())
            self.wait_pulling(True)
        self.wait_pulling(False)
        self.assertFalse(self.on_disk(1).exists())

    def test_an_unreachable_source_differs_from_a_missing_one(self):
        self.expect(self.request_as_master("DELETE", self.name), 204)
        self.assertIsNone(self.expect(self.cut(1), 502).headers.get("larder-unreachable"))

        closed = "127.0.0.1:%d" % free_port()
        self.replica = "http://" + closed + self.name
        self.assertEqual(self.expect(self.cut(1), 502).headers["larder-unreachable"], closed)

    def test_a_temporary_failure_of_a_gather_differs_from_corruption(self):
        def compute(plan):
            return self.pull(self.fragment(2), f"- {plan}&fragment=2", RESTORING)

        self.store_all()
        self.expect(self.request_as_master("DELETE", self.fragment(2)), 204)

        # The server does not connect to a source that its member list lacks so far, and responds with 504.
        # A missing or corrupt source results in 502.
        newcomer = f"&from=2-{md5(PIECES[2])}-127.0.0.1:{free_port()}/sv00"
        self.expect(compute(self.plan(1) + newcomer), 504)
        self.expect(compute(self.plan(1, 2)), 502)

        flip_in_file(self.on_disk(1), MIB)  # The gather now fails after its response has begun.
        self.expect(compute(self.plan(1, 3) + newcomer), 504)
        self.expect(compute(self.plan(1, 3)), 502)

    def test_only_a_plan_may_be_a_query_or_lack_an_md5(self):
        # The sources are a replica without an MD5, a replica with a query, and two plans whose paths name no
        # object.
        for source in ("- " + self.replica, "%s %s?meta" % (md5(OBJECT), self.replica),
                       "- " + self.plan(1, 2).replace(self.name, "/admin/health"),
                       "- " + self.plan(1, 2).replace(self.name, "")):
            self.expect(self.pull(self.fragment(3), source, CONVERTING), 400)

    def test_a_tombstone_belongs_to_the_key(self):
        """A tombstone records the deletion of a generation. It has the replica's path, without a label."""
        self.store_all()
        self.expect(self.request_as_master("DELETE", self.fragment(1), {"Larder-Tombstone": "7"}), 204)
        self.assertEqual([self.on_disk(number).exists() for number in PIECES], [False, True, True])
        self.assertEqual(self.cluster.admin("/admin/tombstones?place=/sv00", self.volume)["tombstones"],
                         [{"path": self.name[1:], "generation": 7}])

    def test_an_old_epoch_stores_and_seals_nothing(self):
        # An epoch is one run of a master. The disk's owner is "STORE TURN NUMBER ...", and a request names
        # its epoch with the second and third word.
        owner = self.cluster.admin("/admin/health?owners", self.volume)["subvolumes"][""]["owner"]
        old = {"Larder-Turn": " ".join(owner.split()[1:3])}
        self.expect(self.cut(1, {**CONVERTING, **old}), 201)

        # A restart of the master begins a new epoch.
        self.cluster.master.stop()
        self.cluster.start_master()
        self.expect(self.seal(1, headers=old), 503)
        self.expect(self.seal(1), 403)  # A file that was written in an epoch needs an epoch for a change.
        self.expect(self.cut(2, {**CONVERTING, **old}), 503)
        self.assert_seal(1, None)
        self.assertFalse(self.on_disk(2).exists())


class Disks(FragmentTest):
    """The first fragment leaves a mark on the disks, which keeps earlier releases away."""

    def setUp(self):
        self.use(start(self.new_cluster(volumes=1, subvolumes=1, start=False)))

    def marks(self):
        """Returns the words that follow the ID of the volume's directory, and that of its subvolume."""
        return [Path(self.volume.dir, disk, ".larder/id").read_text().split()[1:] for disk in ("", "sv00")]

    def test_the_mark_is_permanent(self):
        self.expect(self.request_as_master("PUT", "/sv00" + self.name, body=b"replica"), 201)
        self.expect(self.request_as_master("GET", "/"), 200)
        self.assertEqual(self.marks(), [[], []])

        # The mark outlasts the last fragment and a restart.
        self.expect(self.cut(1), 201)
        self.expect(self.request_as_master("DELETE", self.fragment(1)), 204)
        self.volume.stop()
        self.volume.start()
        self.assertEqual(self.marks(), [["fragments"]] * 2)

        # Only a client that knows about fragments may list the files now.
        for listing in ("/?", "/sv00/?meta&"):
            self.assertIn(b"1.3.0", self.expect(self.request_as_master("GET", listing), 412).body)
            self.expect(self.request_as_master("GET", listing + "fragments"), 200)

    def test_a_fragment_that_was_copied_in_marks_the_volume(self):
        self.on_disk(1).parent.mkdir(parents=True)
        self.on_disk(1).write_bytes(PIECES[1])
        self.expect(self.request_as_master("GET", "/sv00%s?meta&below" % self.name[:4]), 412)
        self.assertEqual(self.marks(), [["fragments"]] * 2)

    def test_no_fragment_is_stored_without_the_mark(self):
        # The server writes the mark to id.new first, so a directory of that name makes it fail.
        obstacle = Path(self.volume.dir, ".larder/id.new")
        obstacle.mkdir()
        self.expect(self.cut(1), 500)
        self.assertEqual((self.on_disk(1).exists(), temporary_files([self.volume])), (False, []))
        obstacle.rmdir()
        self.expect(self.cut(1), 201)

    def test_an_earlier_release_refuses_and_changes_nothing(self):
        earlier, index = build_release(EARLIER), self.cluster.path("rebuilt")
        self.expect(self.cut(1, RESTORING), 201)
        self.cluster.master.stop()

        # The earlier release cannot rebuild an index from this volume.
        rebuild = run_larder("rebuild", "--db", index, "--replicas", "1", "--subvolumes", "1",
                             "--volumes", self.volume.address, programs=earlier, exit_status=FAILURE)
        self.assertIn("412", rebuild.stderr)
        self.assertFalse(os.path.exists(index + "/CURRENT"))

        # Its volume server refuses to start on the directory.
        self.volume.stop()
        server = run_command(*from_release(earlier, self.volume.argv), exit_status=1)
        self.assertIn(".larder/id", server.stderr)

        # The fragment is unharmed.
        self.volume.start()
        self.assert_seal(1, SEAL)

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
        self.expect(self.cut(1, RESTORING), 507)
        self.expect(self.pull(self.name, "%s %s" % (md5(OBJECT), self.replica),
                              {**CONVERTING, "Larder-Copy-Range": "0-9"}), 507)

        # A conversion is accepted, but it leaves half of the reserve free.
        self.expect(self.cut(1), 201)
        self.expect(self.seal(1), 204)
        self.soon(lambda: self.cut(1), 507)  # Another 1 MiB would leave less than 8 of the 10 MiB free.
        self.assertGreaterEqual(shutil.disk_usage(folder).free, 8 * MIB)


if __name__ == "__main__":
    unittest.main()
