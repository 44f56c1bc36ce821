"""The intact blocks of corrupt files are used until the files have been replaced."""
import contextlib
import glob
import os
import pathlib
import random
import shutil

from coding import CodedTest, content, files_of, labels_of, wait_labels
from corruption import flip_in_file, start, url_of
from harness import fetch, md5, seed
from s3 import MIB, with_endpoint
from waiting import wait_for

BLOCK = 32 * 1024
WIDTH = MIB + 9 * BLOCK + 5  # The size of a fragment, which is large enough to have block checksums.


class SalvageTest(CodedTest):
    def begin(self, *options, volumes):
        self.cluster = start(self.new_cluster(**with_endpoint("--grace", "0", *options, volumes=volumes,
                                                              subvolumes=1, start=False)))
        self.enter(self.cluster.master)
        self.key = self.bucket + "/key"
        return self.cluster

    def store_coded(self, code, width=WIDTH):
        self.code, data = code, int(code[0])
        c = self.begin("--erasure", code, "--erasure-pause", "1d", volumes=len(labels_of(code)))
        self.value = self.put_coded(c, self.key, data * width - 1, Content_Type="text/odd")
        self.location = self.expect(c.request("GET", self.key, follow=False), 302).headers["location"]
        return c

    def store_replicas(self, size=WIDTH, volumes=3):
        c, self.value = self.begin(volumes=volumes), content("replicas", size)
        self.expect(c.put(self.key, self.value, Content_Type="text/odd"), 201)
        wait_labels(c, self.key, ["replica"] * 3)
        return c

    def quarantined(self):
        return [path for volume in self.cluster.volumes
                for path in glob.glob(volume.dir + "/.larder/quarantine/*%*")]

    def corrupt(self, offsets):
        """Flips bits in the object's files, and has all of them quarantined before a repair can begin."""
        files = files_of(self.cluster, self.key)
        self.intact = [pathlib.Path(file.path).read_bytes() for file in files]
        self.cluster.client.close()
        self.cluster.master.stop()
        for position, places in offsets.items():
            for offset in places:
                flip_in_file(files[position].path, offset)
            fetch("GET", url_of(self.cluster, files[position].path), None,
                  {"Larder-Internal": "1", "Range": f"bytes={places[0]}-{places[0]}"})
        wait_for("the files are in the quarantine", lambda: len(self.quarantined()) == len(offsets))
        self.urls = [url_of(self.cluster, file.path) for file in files]

    def contents(self):
        with contextlib.suppress(FileNotFoundError):  # A file may be moved to the quarantine meanwhile.
            return [md5(pathlib.Path(file.path).read_bytes()) for file in files_of(self.cluster, self.key)]

    def read_range(self, first, last):
        return self.s3.get(self.key, {"Range": f"bytes={first}-{last}"})

    def assert_only_a_block_is_lost(self, block):
        begin, end = block * BLOCK, (block + 1) * BLOCK
        for first, last in (0, begin - 1), (end, len(self.value) - 1), (end + 3, end + 4):
            self.assertEqual(md5(self.expect(self.read_range(first, last), 206).body),
                             md5(self.value[first:last + 1]))
        self.expect(self.read_range(begin, begin), 500, 503)
        self.assertEqual(self.cluster.larder("verify").returncode, 1)
        self.assert_salvaged((begin, end))

    def assert_salvaged(self, *ranges):
        path, expected = self.cluster.path("salvaged"), bytearray(self.value)
        done = self.cluster.larder("get", "--salvage", self.key, path)
        self.assertEqual((done.returncode, done.stdout.decode()),
                         (bool(ranges), "".join(f"unreadable: bytes {a}-{b - 1}\n" for a, b in ranges)), done)
        for begin, end in ranges:
            expected[begin:end] = bytes(end - begin)
        self.assertEqual(md5(pathlib.Path(path).read_bytes()), md5(bytes(expected)))
        self.assertIn(b"it exists", self.cluster.larder("get", "--salvage", self.key, path).stderr)
        os.unlink(path)

    def await_repair(self, labels):
        intact = list(map(md5, self.intact))
        wait_for("the files are intact again", lambda: self.contents() == intact, every=0.2)
        wait_labels(self.cluster, self.key, labels)
        self.cluster.settle()
        self.reads(self.cluster, self.key, self.value)
        done = self.cluster.larder("verify", "--deep")
        self.assertEqual(done.returncode, 0, done)


class Fragments(SalvageTest):
    def test_more_corrupt_fragments_than_parity(self):
        c = self.store_coded("4+2")
        # Each of these blocks is corrupt in two fragments, and its neighbours in two others.
        self.corrupt({0: [0, 3 * BLOCK], 1: [BLOCK, 3 * BLOCK + 7], 2: [1, WIDTH - 2],
                      3: [BLOCK + 9, WIDTH - 2], 4: [2 * BLOCK], 5: [2 * BLOCK + 1, 20 * BLOCK]})
        response = self.expect(fetch("GET", self.location), 200)
        self.assertEqual(md5(response.body), md5(self.value))
        self.assertEqual(response.headers["content-type"], "text/odd")
        c.start_master()
        self.await_repair(labels_of("4+2"))

    def test_a_read_finds_the_corruption(self):
        c = self.store_coded("2+1")
        files = files_of(c, self.key)
        self.intact = [pathlib.Path(file.path).read_bytes() for file in files]
        for number, file in enumerate(files):
            flip_in_file(file.path, (12 + number) * BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))
        c.larder("scrub", "--wait")
        self.await_repair(labels_of("2+1"))

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        c = self.store_coded("2+1")
        lost = files_of(c, self.key)[2]
        self.corrupt({0: [5 * BLOCK + 1]})
        os.unlink(lost.path)
        c.start_master()
        self.assert_only_a_block_is_lost(5)
        self.assertEqual([file.label for file in files_of(c, self.key)], ["2of2+1"])

    def test_the_command_finds_ranges_at_the_ends_of_fragments(self):
        c = self.store_coded("2+1")
        self.assert_salvaged()
        lost = files_of(c, self.key)[2]
        self.corrupt({0: [0, BLOCK, WIDTH - 1], 1: [3 * BLOCK, WIDTH - 2]})
        os.unlink(lost.path)
        c.start_master()
        self.assert_salvaged((0, 2 * BLOCK), (WIDTH - 5, WIDTH), (WIDTH + 3 * BLOCK, WIDTH + 4 * BLOCK),
                             (2 * WIDTH - 5, 2 * WIDTH - 1))
        self.assertEqual(c.larder("get", "--salvage", self.key).returncode, 2)
        self.assertIn(b"does not exist", c.larder("get", "--salvage", "/absent", c.path("file")).stderr)

    def test_a_rebuild_remembers_quarantined_fragments(self):
        c = self.store_coded("2+1")
        self.corrupt({0: [0], 2: [BLOCK]})
        shutil.rmtree(c.path("index"))
        c.larder("rebuild", "--db", c.path("index"), "--subvolumes", "1", "--volumes", ",".join(c.names()))
        c.start_master()
        self.await_repair(labels_of("2+1"))

    def test_quarantined_fragments_revive_no_key(self):
        c = self.store_coded("2+1")
        self.corrupt({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
        c.start_master()
        self.soon(lambda: c.delete(self.key), 204)
        c.settle()
        self.expect(c.get(self.key), 404)
        self.assertEqual(files_of(c, self.key), [])

        # The name is used again, and the new object loses too many fragments.
        self.expect(c.put(self.key, content("other", len(self.value))), 201)
        c.request("REBALANCE", self.key)
        wait_labels(c, self.key, labels_of("2+1"))
        c.master.stop()
        for file in files_of(c, self.key)[:2]:
            os.unlink(file.path)
        c.start_master()
        self.expect(self.read_range(4 * BLOCK, 4 * BLOCK), 503)


class Replicas(SalvageTest):
    def test_all_replicas_are_corrupt_in_different_blocks(self):
        c = self.store_replicas()
        self.corrupt({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, WIDTH - 1]})
        c.start_master()
        self.await_repair(["replica"] * 3)
        self.assertEqual(c.get(self.key).headers["content-type"], "text/odd")
        for volume in c.volumes:
            volume.stop()
            volume.start()
            self.assertEqual(c.admin("/admin/health", volume)["subvolumes"][""]["quarantined"], 1)

    def test_a_read_finds_the_corruption(self):
        c = self.store_replicas()
        files = files_of(c, self.key)
        self.intact = [self.value] * 3
        for number, file in enumerate(files):
            flip_in_file(file.path, (12 + number) * BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))
        self.await_repair(["replica"] * 3)

    def test_a_repair_finds_that_its_sources_are_corrupt(self):
        c = self.store_replicas()
        others = files_of(c, self.key)[1:]
        self.corrupt({0: [0]})
        for number, file in enumerate(others, 1):
            flip_in_file(file.path, number * BLOCK)
        c.start_master()
        self.await_repair(["replica"] * 3)

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        c = self.store_replicas()
        self.corrupt(dict.fromkeys(range(3), [5 * BLOCK]))
        c.start_master()
        self.assert_only_a_block_is_lost(5)
        self.assertEqual(files_of(c, self.key), [])

    def test_a_quarantined_replica_stays_listed_until_it_is_replaced(self):
        c = self.store_replicas()
        first, *others = files_of(c, self.key)
        self.corrupt({0: [0]})
        first.volume.stop()
        first.volume.argv += ["--reserve", "1000T"]  # It cannot store a replacement.
        first.volume.start()
        c.start_master()
        c.request("REBALANCE", self.key)
        for file in others:
            flip_in_file(file.path, BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))

    def test_a_quarantined_replica_on_a_full_disk_is_replaced_elsewhere(self):
        c = self.store_replicas(volumes=4)
        full = files_of(c, self.key)[0].volume
        self.corrupt({0: [0]})
        full.stop()
        full.argv += ["--reserve", "1000T"]
        full.start()
        c.start_master(ready=False)
        wait_for("the repair is complete",
                 lambda: len(files_of(c, self.key)) == 3
                         and full.address not in c.record(self.key)["volumes"])
        self.assertEqual(self.contents(), [md5(self.value)] * 3)

    def test_a_volume_with_needed_blocks_is_not_given_up(self):
        c = self.store_replicas()
        self.corrupt({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, 2 * BLOCK]})
        for volume in c.volumes:  # No volume can store the repaired object.
            volume.stop()
            volume.argv += ["--reserve", "1000T"]
            volume.start()
        c.start_master(ready=False)
        wait_for("the master knows that the replicas are corrupt",
                 lambda: c.admin("/admin/status")["repair"]["unrepairable"])
        refusal = self.expect(fetch("POST", c.url + "/admin/remove-volume?lost", c.names()[0].encode()), 409)
        self.assertIn(b"last available replica of 1 key.", refusal.body)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))

    def test_a_volume_server_sends_only_intact_blocks(self):
        self.store_replicas()
        self.corrupt({0: [2 * BLOCK + 1]})

        def salvage(first, size=WIDTH, digest=md5(self.value)):
            return fetch("GET", f"{self.urls[0]}?salvage={size}&md5={digest}", None,
                         {"Range": f"bytes={first}-"})
        self.assertEqual(self.expect(salvage(7), 206).body, self.value[7:2 * BLOCK])
        self.assertEqual(self.expect(salvage(WIDTH - 9), 206).body, self.value[-9:])
        for response in salvage(2 * BLOCK), salvage(0, size=WIDTH + 1), salvage(0, digest=md5(b"other")):
            self.expect(response, 404)
        for response in salvage(WIDTH), salvage(0, size="x"), salvage(0, digest="short"):
            self.expect(response, 400)
        self.expect(fetch("GET", self.urls[0], None, {"Larder-Internal": "1"}), 404)


class Votes(SalvageTest):
    """Files without block checksums are compared with each other."""

    def restart_volumes(self, change):
        for volume in self.cluster.volumes:
            volume.stop()
            change(pathlib.Path(volume.dir, ".larder"))
            volume.start()
        self.cluster.start_master()

    def forget_checksums(self):
        """Leaves in the quarantine what release 1.3.0 kept there."""
        self.restart_volumes(lambda folder: [path.unlink() for path in folder.glob("quarantine/.*")])

    def test_three_fragments_that_an_earlier_release_has_quarantined(self):
        self.store_coded("4+2")
        # There are too many corrupt blocks for trial and error.
        self.corrupt({n: [(3 * step + n) * BLOCK + 5 for step in range(12)] for n in (0, 1, 5)})
        self.forget_checksums()
        self.await_repair(labels_of("4+2"))

    def test_trials_decide_between_two_ballots(self):
        self.store_coded("2+1")
        self.corrupt({0: [0, 9], 1: [BLOCK, WIDTH - 2], 2: [20 * BLOCK]})
        self.forget_checksums()
        self.await_repair(labels_of("2+1"))

    def test_small_fragments(self):
        self.store_coded("2+1", width=20 * BLOCK)
        self.corrupt({0: [7], 1: [BLOCK]})
        self.cluster.start_master()
        self.await_repair(labels_of("2+1"))

    def test_small_replicas(self):
        self.store_replicas(size=100)
        self.corrupt({0: [0], 1: [1], 2: [99]})
        self.cluster.start_master()
        self.await_repair(["replica"] * 3)

    def test_two_replicas_are_left(self):
        c = self.store_replicas()
        lost = files_of(c, self.key)[2]
        self.corrupt({0: [0], 1: [BLOCK]})
        os.unlink(lost.path)
        self.forget_checksums()
        self.await_repair(["replica"] * 3)

    def test_a_truncated_replica_votes_up_to_its_end(self):
        self.store_replicas()
        self.corrupt({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
        os.truncate(self.quarantined()[0], 30 * BLOCK)
        self.forget_checksums()
        self.await_repair(["replica"] * 3)

    def test_a_wrong_majority_reaches_nobody(self):
        c = self.store_replicas(size=100)
        self.corrupt(dict.fromkeys(range(3), [5]))
        c.start_master()
        wait_for("a vote has failed", lambda: "expected MD5" in c.master.log_text())
        self.expect(self.s3.get(self.key), 500, 503)
        self.assertEqual(files_of(c, self.key), [])
        self.expect(fetch("GET", f"{self.urls[0]}?salvage=100&md5={md5(self.value)}&unverified", None,
                          {"Range": "bytes=0-"}), 404)

    def test_checksums_follow_their_file_after_a_crash(self):
        def undo_their_move(folder):
            for path in folder.glob("quarantine/.*.checksums"):
                path.rename(folder / "checksums" / path.name[1] / path.stem[1:])
                os.utime(folder / "checksums" / path.name[1] / path.stem[1:], (0, 0))
        c = self.store_replicas()
        self.corrupt(dict.fromkeys(range(3), [5 * BLOCK]))
        self.restart_volumes(undo_their_move)
        c.larder("scrub", "--wait", "--patience", "1s")  # This removes checksums that have no file.
        self.assert_only_a_block_is_lost(5)


class RandomFlips(SalvageTest):
    """Which bytes must be readable follows from the flipped bits alone."""

    def flip_and_check(self, data):
        chance, files = random.Random(seed(69)), files_of(self.cluster, self.key)
        blocks = sorted(chance.sample(range(WIDTH // BLOCK), 5))
        corrupt = {block: chance.sample(range(len(files)), chance.randint(1, len(files))) for block in blocks}
        for block, positions in corrupt.items():
            offset = block * BLOCK + chance.randrange(BLOCK)  # A vote could repair different bytes.
            for position in positions:
                flip_in_file(files[position].path, offset)
        # A byte is lost if its own fragment is corrupt there, and fewer than K files are intact.
        starts = sorted(number * WIDTH + block * BLOCK for block, positions in corrupt.items()
                        if len(files) - len(positions) < data for number in positions if number < data)
        ranges = []
        for begin in starts:
            ranges.append((ranges.pop()[0] if ranges and ranges[-1][1] == begin else begin, begin + BLOCK))
        self.assert_salvaged(*ranges)
        self.cluster.larder("scrub", "--wait", "--patience", "1s")
        self.assert_salvaged(*ranges)

    def test_replicas(self):
        self.store_replicas()
        self.flip_and_check(1)

    def test_fragments(self):
        self.store_coded("3+2")
        self.flip_and_check(3)
