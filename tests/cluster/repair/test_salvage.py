"""The intact blocks of corrupt files are used until the files have been replaced.

A large file has a checksum for each BLOCK. A volume server that finds a bad block moves the file to its
quarantine folder, from where it can still serve ("salvage") the other blocks. A code "K+M" stores an object
as K data fragments and M parity fragments, of which any K suffice. files_of() returns the files outside the
quarantine, with the fragments in order. Their labels are "replica", or "2of2+1" for the second fragment of
2+1.
"""
import contextlib
import glob
import os
import pathlib
import random
import shutil

from coding import CodedTest, content, files_of, labels_of, wait_labels
from command_runner import ANY, FAILURE
from corruption import flip_in_file, start, url_of
from harness import fetch, md5, seed
from s3 import MIB, with_endpoint
from waiting import wait_for, wait_for_log

BLOCK = 32 * 1024
WIDTH = MIB + 9 * BLOCK + 5  # The size of a fragment, which is large enough to have block checksums.


class SalvageTest(CodedTest):
    def start_store(self, *options, volumes):
        self.cluster = start(self.new_cluster(**with_endpoint("--grace", "0", *options, volumes=volumes,
                                                              subvolumes=1, start=False)))
        self.use_new_bucket(self.cluster.master)
        self.key = self.bucket + "/key"
        return self.cluster

    def store_coded(self, code, width=WIDTH):
        """Starts a store with one coded object, whose fragments have `width` bytes."""
        self.code = code
        data_fragments = int(code[0])
        store = self.start_store("--erasure", code, "--erasure-pause", "1d", volumes=len(labels_of(code)))
        self.value = self.put_coded(store, self.key, data_fragments * width - 1, Content_Type="text/odd")
        self.location = self.expect(store.request("GET", self.key, follow=False), 302).headers["location"]
        return store

    def store_replicas(self, size=WIDTH, volumes=3):
        store = self.start_store(volumes=volumes)
        self.value = content("replicas", size)
        self.expect(store.put(self.key, self.value, Content_Type="text/odd"), 201)
        wait_labels(store, self.key, ["replica"] * 3)
        return store

    def quarantined(self):
        return [path for volume in self.cluster.volumes
                for path in glob.glob(volume.dir + "/.larder/quarantine/*%*")]

    def corrupt_and_stop_master(self, offsets):
        """Flips bits in the object's files, and has all of them quarantined before a repair can begin.

        `offsets` maps the position of a file in files_of() to the offsets of the bytes to corrupt."""
        files = files_of(self.cluster, self.key)
        self.intact = [pathlib.Path(file.path).read_bytes() for file in files]
        self.cluster.client.close()
        self.cluster.master.stop()

        for position, places in offsets.items():
            for offset in places:
                flip_in_file(files[position].path, offset)
            # Reading a corrupt byte makes the volume server quarantine the file.
            fetch("GET", url_of(self.cluster, files[position].path), None,
                  {"Larder-Internal": "1", "Range": f"bytes={places[0]}-{places[0]}"})
        wait_for("the files are in the quarantine", lambda: len(self.quarantined()) == len(offsets))
        self.urls = [url_of(self.cluster, file.path) for file in files]

    def file_md5s(self):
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
        self.cluster.run_larder("verify", exit_status=1)
        self.assert_salvaged((begin, end))

    def assert_salvaged(self, *ranges):
        """Checks that `get --salvage` reports exactly these (begin, end) ranges, and fills them with
        zeros."""
        path = self.cluster.path("salvaged")
        expected = bytearray(self.value)
        salvage = self.cluster.run_larder("get", "--salvage", self.key, path, exit_status=1 if ranges else 0)
        report = "".join(f"unreadable: bytes {begin}-{end - 1}\n" for begin, end in ranges)
        self.assertEqual(salvage.stdout, report)
        for begin, end in ranges:
            expected[begin:end] = bytes(end - begin)
        self.assertEqual(md5(pathlib.Path(path).read_bytes()), md5(bytes(expected)))

        # The command does not overwrite a file.
        finished = self.cluster.run_larder("get", "--salvage", self.key, path, exit_status=FAILURE)
        self.assertIn("it exists", finished.stderr)
        os.unlink(path)

    def await_repair(self, labels):
        """Waits until the files equal `self.intact` and have these labels, and then verifies the store."""
        intact = list(map(md5, self.intact))
        wait_for("the files are intact again", lambda: self.file_md5s() == intact, every=0.2)
        wait_labels(self.cluster, self.key, labels)
        self.cluster.settle()
        self.assert_reads(self.cluster, self.key, self.value)
        self.cluster.run_larder("verify", "--deep")


class Fragments(SalvageTest):
    def test_more_corrupt_fragments_than_parity(self):
        store = self.store_coded("4+2")
        # Each of these blocks is corrupt in two fragments, and its neighbours in two others.
        self.corrupt_and_stop_master({0: [0, 3 * BLOCK], 1: [BLOCK, 3 * BLOCK + 7],
                                      2: [1, WIDTH - 2], 3: [BLOCK + 9, WIDTH - 2], 4: [2 * BLOCK],
                                      5: [2 * BLOCK + 1, 20 * BLOCK]})
        response = self.expect(fetch("GET", self.location), 200)
        self.assertEqual(md5(response.body), md5(self.value))
        self.assertEqual(response.headers["content-type"], "text/odd")
        store.start_master()
        self.await_repair(labels_of("4+2"))

    def test_a_read_finds_the_corruption(self):
        store = self.store_coded("2+1")
        files = files_of(store, self.key)
        self.intact = [pathlib.Path(file.path).read_bytes() for file in files]
        for number, file in enumerate(files):
            flip_in_file(file.path, (12 + number) * BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))
        store.run_larder("scrub", "--wait")
        self.await_repair(labels_of("2+1"))

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        store = self.store_coded("2+1")
        lost = files_of(store, self.key)[2]
        self.corrupt_and_stop_master({0: [5 * BLOCK + 1]})
        os.unlink(lost.path)
        store.start_master()
        self.assert_only_a_block_is_lost(5)
        # The first fragment stays in the quarantine and the third was removed, so only the second is left.
        self.assertEqual([file.label for file in files_of(store, self.key)], ["2of2+1"])

    def test_the_command_finds_ranges_at_the_ends_of_fragments(self):
        store = self.store_coded("2+1")
        self.assert_salvaged()

        lost = files_of(store, self.key)[2]
        self.corrupt_and_stop_master({0: [0, BLOCK, WIDTH - 1], 1: [3 * BLOCK, WIDTH - 2]})
        os.unlink(lost.path)
        store.start_master()
        # The parity is gone, so every corrupt block is lost. The second fragment begins at WIDTH. A
        # fragment's last block has 5 bytes, and the object is one byte shorter than both fragments.
        self.assert_salvaged((0, 2 * BLOCK), (WIDTH - 5, WIDTH), (WIDTH + 3 * BLOCK, WIDTH + 4 * BLOCK),
                             (2 * WIDTH - 5, 2 * WIDTH - 1))

        # The command needs an output file, and a key that exists.
        store.run_larder("get", "--salvage", self.key, exit_status=2)
        finished = store.run_larder("get", "--salvage", "/absent", store.path("file"), exit_status=FAILURE)
        self.assertIn("does not exist", finished.stderr)

    def test_a_rebuild_remembers_quarantined_fragments(self):
        store = self.store_coded("2+1")
        self.corrupt_and_stop_master({0: [0], 2: [BLOCK]})
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--subvolumes", "1",
                         "--volumes", ",".join(store.names()), exit_status=1)
        store.start_master()
        self.await_repair(labels_of("2+1"))

    def test_quarantined_fragments_revive_no_key(self):
        store = self.store_coded("2+1")
        self.corrupt_and_stop_master({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
        store.start_master()
        self.soon(lambda: store.delete(self.key), 204)
        store.settle()
        self.expect(store.get(self.key), 404)
        self.assertEqual(files_of(store, self.key), [])

        # The name is used again, and the new object loses too many fragments after REBALANCE has converted
        # it. The old object's quarantined fragments must not be used instead.
        self.expect(store.put(self.key, content("other", len(self.value))), 201)
        store.request("REBALANCE", self.key)
        wait_labels(store, self.key, labels_of("2+1"))
        store.master.stop()
        for file in files_of(store, self.key)[:2]:
            os.unlink(file.path)
        store.start_master()
        self.expect(self.read_range(4 * BLOCK, 4 * BLOCK), 503)


class Replicas(SalvageTest):
    def test_all_replicas_are_corrupt_in_different_blocks(self):
        store = self.store_replicas()
        self.corrupt_and_stop_master({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, WIDTH - 1]})
        store.start_master()
        self.await_repair(["replica"] * 3)
        self.assertEqual(store.get(self.key).headers["content-type"], "text/odd")

        # Each volume still counts its quarantined file after a restart.
        for volume in store.volumes:
            volume.stop()
            volume.start()
            self.assertEqual(store.admin("/admin/health", volume)["subvolumes"][""]["quarantined"], 1)

    def test_a_read_finds_the_corruption(self):
        store = self.store_replicas()
        files = files_of(store, self.key)
        self.intact = [self.value] * 3
        for number, file in enumerate(files):
            flip_in_file(file.path, (12 + number) * BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))
        self.await_repair(["replica"] * 3)

    def test_a_repair_finds_that_its_sources_are_corrupt(self):
        store = self.store_replicas()
        others = files_of(store, self.key)[1:]
        self.corrupt_and_stop_master({0: [0]})
        for number, file in enumerate(others, 1):
            flip_in_file(file.path, number * BLOCK)
        store.start_master()
        self.await_repair(["replica"] * 3)

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        store = self.store_replicas()
        self.corrupt_and_stop_master(dict.fromkeys(range(3), [5 * BLOCK]))
        store.start_master()
        self.assert_only_a_block_is_lost(5)
        self.assertEqual(files_of(store, self.key), [])

    def test_a_quarantined_replica_stays_listed_until_it_is_replaced(self):
        store = self.store_replicas()
        first, *others = files_of(store, self.key)
        self.corrupt_and_stop_master({0: [0]})
        first.volume.stop()
        first.volume.argv += ["--reserve", "1000T"]  # It cannot store a replacement.
        first.volume.start()
        store.start_master()
        store.request("REBALANCE", self.key)

        # The other replicas go bad too, so the read needs a block of the quarantined one.
        for file in others:
            flip_in_file(file.path, BLOCK)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))

    def test_a_quarantined_replica_on_a_full_disk_is_replaced_elsewhere(self):
        store = self.store_replicas(volumes=4)
        full = files_of(store, self.key)[0].volume

        self.corrupt_and_stop_master({0: [0]})
        full.stop()
        full.argv += ["--reserve", "1000T"]  # No disk has this much free space, so the volume is full.
        full.start()
        store.start_master(ready=False)

        wait_for("the repair is complete", lambda: len(files_of(store, self.key)) == 3
                 and full.address not in store.record(self.key)["volumes"])
        self.assertEqual(self.file_md5s(), [md5(self.value)] * 3)

    def test_a_volume_with_needed_blocks_is_not_given_up(self):
        store = self.store_replicas()
        self.corrupt_and_stop_master({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, 2 * BLOCK]})
        for volume in store.volumes:  # No volume can store the repaired object.
            volume.stop()
            volume.argv += ["--reserve", "1000T"]
            volume.start()
        store.start_master(ready=False)
        wait_for("the master knows that the replicas are corrupt",
                 lambda: store.admin("/admin/status")["repair"]["unrepairable"])

        # The first volume has the only intact copy of a block.
        refusal = self.expect(
            fetch("POST", store.url + "/admin/remove-volume?lost", store.names()[0].encode()), 409)
        self.assertIn(b"last available replica of 1 key.", refusal.body)
        self.assertEqual(md5(self.ok(self.s3.get(self.key)).body), md5(self.value))

    def test_a_volume_server_sends_only_intact_blocks(self):
        self.store_replicas()
        self.corrupt_and_stop_master({0: [2 * BLOCK + 1]})

        def salvage(first, size=WIDTH, digest=md5(self.value)):
            return fetch("GET", f"{self.urls[0]}?salvage={size}&md5={digest}", None,
                         {"Range": f"bytes={first}-"})

        # The response ends before the corrupt block.
        self.assertEqual(self.expect(salvage(7), 206).body, self.value[7:2 * BLOCK])
        self.assertEqual(self.expect(salvage(WIDTH - 9), 206).body, self.value[-9:])

        # The server has nothing for a corrupt block, or for another size or MD5.
        for response in salvage(2 * BLOCK), salvage(0, size=WIDTH + 1), salvage(0, digest=md5(b"other")):
            self.expect(response, 404)

        # It refuses a range beyond the end, and malformed parameters.
        for response in salvage(WIDTH), salvage(0, size="x"), salvage(0, digest="short"):
            self.expect(response, 400)

        # An ordinary read does not get the quarantined file.
        self.expect(fetch("GET", self.urls[0], None, {"Larder-Internal": "1"}), 404)


class Votes(SalvageTest):
    """Files without block checksums are compared with each other. Only a file above 1 MiB has checksums.

    For each byte, every replica or group of K fragments casts a "ballot", and two equal ballots win.
    Otherwise the repair tries the candidates in turn, until the MD5 is right."""

    def restart_volumes(self, change):
        """Calls change() with the .larder directory of each stopped volume, and starts all servers."""
        for volume in self.cluster.volumes:
            volume.stop()
            change(pathlib.Path(volume.dir, ".larder"))
            volume.start()
        self.cluster.start_master()

    def forget_checksums(self):
        """Leaves in the quarantine what release 1.3.0 kept there."""
        def remove_checksums(folder):
            for path in folder.glob("quarantine/.*"):
                path.unlink()
        self.restart_volumes(remove_checksums)

    def test_three_fragments_that_an_earlier_release_has_quarantined(self):
        self.store_coded("4+2")
        # There are too many corrupt blocks for trial and error.
        self.corrupt_and_stop_master({n: [(3 * step + n) * BLOCK + 5 for step in range(12)]
                                      for n in (0, 1, 5)})
        self.forget_checksums()
        self.await_repair(labels_of("4+2"))

    def test_trials_decide_between_two_ballots(self):
        self.store_coded("2+1")
        self.corrupt_and_stop_master({0: [0, 9], 1: [BLOCK, WIDTH - 2], 2: [20 * BLOCK]})
        self.forget_checksums()
        self.await_repair(labels_of("2+1"))

    def test_small_fragments(self):
        self.store_coded("2+1", width=20 * BLOCK)
        self.corrupt_and_stop_master({0: [7], 1: [BLOCK]})
        self.cluster.start_master()
        self.await_repair(labels_of("2+1"))

    def test_small_replicas(self):
        self.store_replicas(size=100)
        self.corrupt_and_stop_master({0: [0], 1: [1], 2: [99]})
        self.cluster.start_master()
        self.await_repair(["replica"] * 3)

    def test_two_replicas_are_left(self):
        store = self.store_replicas()
        lost = files_of(store, self.key)[2]
        self.corrupt_and_stop_master({0: [0], 1: [BLOCK]})
        os.unlink(lost.path)
        self.forget_checksums()
        self.await_repair(["replica"] * 3)

    def test_a_truncated_replica_votes_up_to_its_end(self):
        self.store_replicas()
        self.corrupt_and_stop_master({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
        os.truncate(self.quarantined()[0], 30 * BLOCK)
        self.forget_checksums()
        self.await_repair(["replica"] * 3)

    def test_a_wrong_majority_reaches_nobody(self):
        store = self.store_replicas(size=100)
        # All replicas agree on the same wrong byte, so only the MD5 can reject the result.
        self.corrupt_and_stop_master(dict.fromkeys(range(3), [5]))
        store.start_master()

        wait_for_log(store.master, "expected MD5")
        self.expect(self.s3.get(self.key), 500, 503)
        self.assertEqual(files_of(store, self.key), [])
        # The volume server sends unverified bytes only to other servers, which add Larder-Internal.
        self.expect(fetch("GET", f"{self.urls[0]}?salvage=100&md5={md5(self.value)}&unverified", None,
                          {"Range": "bytes=0-"}), 404)

    def test_checksums_follow_their_file_after_a_crash(self):
        def undo_their_move(folder):
            """Moves quarantine/.HASH.checksums back to checksums/H/HASH, as if a crash had prevented the
            move."""
            for path in folder.glob("quarantine/.*.checksums"):
                original = folder / "checksums" / path.name[1] / path.stem[1:]
                path.rename(original)
                os.utime(original, (0, 0))

        store = self.store_replicas()
        self.corrupt_and_stop_master(dict.fromkeys(range(3), [5 * BLOCK]))
        self.restart_volumes(undo_their_move)
        # The scrub removes checksums that have no file.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        self.assert_only_a_block_is_lost(5)


class RandomFlips(SalvageTest):
    """Which bytes must be readable follows from the flipped bits alone."""

    def check_random_flips(self, data_files):
        """Corrupts five random blocks in random files. `data_files` is the code's K, or 1 for replicas."""
        chance = random.Random(seed(69))
        files = files_of(self.cluster, self.key)
        blocks = sorted(chance.sample(range(WIDTH // BLOCK), 5))
        corrupt = {block: chance.sample(range(len(files)), chance.randint(1, len(files))) for block in blocks}
        for block, positions in corrupt.items():
            offset = block * BLOCK + chance.randrange(BLOCK)  # A vote could repair different bytes.
            for position in positions:
                flip_in_file(files[position].path, offset)

        # A byte is lost if its own fragment is corrupt there, and fewer than K files are intact.
        starts = sorted(number * WIDTH + block * BLOCK for block, positions in corrupt.items() if len(
            files) - len(positions) < data_files for number in positions if number < data_files)
        ranges = []
        for begin in starts:
            continues_last_range = ranges and ranges[-1][1] == begin
            first = ranges.pop()[0] if continues_last_range else begin
            ranges.append((first, begin + BLOCK))

        # The same bytes are readable before and after a scrub.
        self.assert_salvaged(*ranges)
        self.cluster.run_larder("scrub", "--wait", "--patience", "1s", exit_status=ANY)
        self.assert_salvaged(*ranges)

    def test_replicas(self):
        self.store_replicas()
        self.check_random_flips(data_files=1)

    def test_fragments(self):
        self.store_coded("3+2")
        self.check_random_flips(data_files=3)
