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
THREE_REPLICAS = ["replica"] * 3  # These are the labels of an object that is not coded.


class SalvageTest(CodedTest):
    """store_coded() and store_replicas() each start a store with one object, and set these attributes:

    cluster, s3  the store and its S3 client
    key, value   the object's key and its bytes
    files        its files, as files_of() returned them before any corruption
    intact_md5s  the MD5s of those files
    """

    def start_store(self, *options, volumes):
        cluster_options = with_endpoint("--grace", "0", *options, volumes=volumes, subvolumes=1, start=False)
        self.cluster = start(self.new_cluster(**cluster_options))
        self.use_new_bucket(self.cluster.master)
        self.key = self.bucket + "/key"
        return self.cluster

    def remember_intact_files(self):
        self.files = files_of(self.cluster, self.key)
        self.intact_md5s = [md5(pathlib.Path(file.path).read_bytes()) for file in self.files]

    def store_coded(self, code, width=WIDTH):
        """Starts a store with one coded object, whose fragments have `width` bytes."""
        self.code = code
        data_fragments = int(code[0])
        store = self.start_store("--erasure", code, "--erasure-pause", "1d", volumes=len(labels_of(code)))
        self.value = self.put_coded(store, self.key, data_fragments * width - 1, Content_Type="text/odd")
        self.remember_intact_files()
        return store

    def store_replicas(self, size=WIDTH, volumes=3):
        store = self.start_store(volumes=volumes)
        self.value = content("replicas", size)
        self.expect(store.put(self.key, self.value, Content_Type="text/odd"), 201)
        wait_labels(store, self.key, THREE_REPLICAS)
        self.remember_intact_files()
        self.assertEqual(self.intact_md5s, [md5(self.value)] * 3)
        return store

    def quarantined(self):
        return [path for volume in self.cluster.volumes
                for path in glob.glob(volume.dir + "/.larder/quarantine/*%*")]

    def stop_master_and_quarantine(self, offsets_by_file):
        """Flips bits in the object's files, and has those files quarantined before a repair can begin.

        `offsets_by_file` maps a position in `self.files` to the offsets of the bytes to corrupt."""
        self.cluster.client.close()
        self.cluster.master.stop()

        for position, offsets in offsets_by_file.items():
            path = self.files[position].path
            for offset in offsets:
                flip_in_file(path, offset)
            # Reading a corrupt byte makes the volume server quarantine the file.
            headers = {"Larder-Internal": "1", "Range": f"bytes={offsets[0]}-{offsets[0]}"}
            fetch("GET", url_of(self.cluster, path), headers=headers)
        wait_for("the files are in the quarantine", lambda: len(self.quarantined()) == len(offsets_by_file))

    def restart_as_full(self, volume):
        volume.stop()
        volume.argv += ["--reserve", "1000T"]  # No disk has this much free space.
        volume.start()

    def assert_s3_serves_the_object(self):
        response = self.ok(self.s3.get(self.key))
        self.assertEqual(md5(response.body), md5(self.value))

    def file_md5s(self):
        with contextlib.suppress(FileNotFoundError):  # A file may be moved to the quarantine meanwhile.
            return [md5(pathlib.Path(file.path).read_bytes()) for file in files_of(self.cluster, self.key)]

    def read_range(self, first, last):
        return self.s3.get(self.key, {"Range": f"bytes={first}-{last}"})

    def assert_range_is_readable(self, first, last):
        response = self.expect(self.read_range(first, last), 206)
        self.assertEqual(md5(response.body), md5(self.value[first:last + 1]))

    def assert_only_a_block_is_lost(self, block):
        begin = block * BLOCK
        end = begin + BLOCK
        self.assert_range_is_readable(0, begin - 1)
        self.assert_range_is_readable(end, len(self.value) - 1)
        self.assert_range_is_readable(end + 3, end + 4)
        self.expect(self.read_range(begin, begin), 500, 503)
        self.cluster.run_larder("verify", exit_status=1)
        self.assert_salvage_misses([(begin, end)])

    def assert_salvage_misses(self, ranges):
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
        """Waits until the files are intact and have these labels, and then verifies the store."""
        wait_for("the files are intact again", lambda: self.file_md5s() == self.intact_md5s, every=0.2)
        wait_labels(self.cluster, self.key, labels)
        self.cluster.settle()
        self.assert_reads(self.cluster, self.key, self.value)
        self.cluster.run_larder("verify", "--deep")


class Fragments(SalvageTest):
    def test_an_object_survives_corruption_in_more_fragments_than_it_has_parity(self):
        store = self.store_coded("4+2")
        redirect = self.expect(store.request("GET", self.key, follow=False), 302)

        # All six fragments are corrupt, but no block is corrupt in more than two of them.
        self.stop_master_and_quarantine({
            0: [0, 3 * BLOCK],
            1: [BLOCK, 3 * BLOCK + 7],
            2: [1, WIDTH - 2],
            3: [BLOCK + 9, WIDTH - 2],
            4: [2 * BLOCK],
            5: [2 * BLOCK + 1, 20 * BLOCK],
        })

        # The volume servers assemble the object without the master.
        response = self.expect(fetch("GET", redirect.headers["location"]), 200)
        self.assertEqual(md5(response.body), md5(self.value))
        self.assertEqual(response.headers["content-type"], "text/odd")

        store.start_master()
        self.await_repair(labels_of("4+2"))

    def test_a_read_that_finds_every_fragment_corrupt_still_succeeds(self):
        store = self.store_coded("2+1")
        flip_in_file(self.files[0].path, at=12 * BLOCK)
        flip_in_file(self.files[1].path, at=13 * BLOCK)
        flip_in_file(self.files[2].path, at=14 * BLOCK)

        self.assert_s3_serves_the_object()

        store.run_larder("scrub", "--wait")
        self.await_repair(labels_of("2+1"))

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        store = self.store_coded("2+1")
        lost = self.files[2]
        self.stop_master_and_quarantine({0: [5 * BLOCK + 1]})
        os.unlink(lost.path)
        store.start_master()
        self.assert_only_a_block_is_lost(block=5)
        # The first fragment stays in the quarantine and the third was removed, so only the second is left.
        self.assertEqual([file.label for file in files_of(store, self.key)], ["2of2+1"])

    def test_the_command_saves_all_of_an_intact_object(self):
        self.store_coded("2+1")

        self.assert_salvage_misses([])

    def test_the_command_finds_ranges_at_the_ends_of_fragments(self):
        store = self.store_coded("2+1")
        parity = self.files[2]
        self.stop_master_and_quarantine({0: [0, BLOCK, WIDTH - 1], 1: [3 * BLOCK, WIDTH - 2]})
        os.unlink(parity.path)
        store.start_master()

        # The parity is gone, so every corrupt block is lost. The second fragment begins at WIDTH.
        last_block_size = WIDTH % BLOCK
        self.assert_salvage_misses([
            (0, 2 * BLOCK),
            (WIDTH - last_block_size, WIDTH),
            (WIDTH + 3 * BLOCK, WIDTH + 4 * BLOCK),
            (2 * WIDTH - last_block_size, len(self.value)),
        ])

    def test_the_command_needs_an_output_file_and_a_key_that_exists(self):
        store = self.store_coded("2+1")

        store.run_larder("get", "--salvage", self.key, exit_status=2)

        finished = store.run_larder("get", "--salvage", "/absent", store.path("file"), exit_status=FAILURE)
        self.assertIn("does not exist", finished.stderr)

    def test_a_rebuild_remembers_quarantined_fragments(self):
        store = self.store_coded("2+1")
        self.stop_master_and_quarantine({0: [0], 2: [BLOCK]})
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--subvolumes", "1",
                         "--volumes", ",".join(store.names()), exit_status=1)
        store.start_master()
        self.await_repair(labels_of("2+1"))

    def test_quarantined_fragments_revive_no_key(self):
        store = self.store_coded("2+1")
        self.stop_master_and_quarantine({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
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
        self.stop_master_and_quarantine({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, WIDTH - 1]})
        store.start_master()
        self.await_repair(THREE_REPLICAS)
        self.assertEqual(store.get(self.key).headers["content-type"], "text/odd")

        # Each volume still counts its quarantined file after a restart.
        for volume in store.volumes:
            volume.stop()
            volume.start()
            self.assertEqual(store.admin("/admin/health", volume)["subvolumes"][""]["quarantined"], 1)

    def test_a_read_that_finds_every_replica_corrupt_still_succeeds(self):
        self.store_replicas()
        flip_in_file(self.files[0].path, at=12 * BLOCK)
        flip_in_file(self.files[1].path, at=13 * BLOCK)
        flip_in_file(self.files[2].path, at=14 * BLOCK)

        self.assert_s3_serves_the_object()

        self.await_repair(THREE_REPLICAS)

    def test_verify_repairs_every_replica_if_all_are_corrupt(self):
        store = self.store_replicas()
        flip_in_file(self.files[0].path, at=12 * BLOCK)
        flip_in_file(self.files[1].path, at=13 * BLOCK)
        flip_in_file(self.files[2].path, at=14 * BLOCK)

        store.run_larder("verify", "--deep", "--repair", "--settle=1ms")

        self.assertEqual(self.file_md5s(), self.intact_md5s)

    def test_verify_repairs_every_replica_if_a_program_has_modified_all(self):
        """Such a file has a new time, so a salvaged replica cannot replace it until it is quarantined."""
        store = self.store_replicas()
        for file, block in zip(self.files, [12, 13, 14]):
            flip_in_file(file.path, at=block * BLOCK)
            pathlib.Path(file.path).touch()

        store.run_larder("verify", "--deep", "--repair")

        self.assertEqual(self.file_md5s(), self.intact_md5s)

    def test_a_repair_succeeds_although_its_sources_turn_out_to_be_corrupt(self):
        store = self.store_replicas()
        self.stop_master_and_quarantine({0: [0]})
        flip_in_file(self.files[1].path, at=BLOCK)
        flip_in_file(self.files[2].path, at=2 * BLOCK)

        store.start_master()

        self.await_repair(THREE_REPLICAS)

    def test_a_block_that_is_beyond_repair_costs_only_its_own_bytes(self):
        store = self.store_replicas()
        self.stop_master_and_quarantine({0: [5 * BLOCK], 1: [5 * BLOCK], 2: [5 * BLOCK]})
        store.start_master()
        self.assert_only_a_block_is_lost(block=5)
        self.assertEqual(files_of(store, self.key), [])

    def test_a_quarantined_replica_stays_listed_until_it_is_replaced(self):
        store = self.store_replicas()
        first, *others = files_of(store, self.key)
        self.stop_master_and_quarantine({0: [0]})
        self.restart_as_full(first.volume)
        store.start_master()
        store.request("REBALANCE", self.key)  # This asks for a repair, whose result cannot be stored.

        # The other replicas go bad too, so the read needs a block of the quarantined one.
        for file in others:
            flip_in_file(file.path, BLOCK)
        self.assert_s3_serves_the_object()

    def test_a_quarantined_replica_on_a_full_disk_is_replaced_elsewhere(self):
        store = self.store_replicas(volumes=4)
        full = files_of(store, self.key)[0].volume

        self.stop_master_and_quarantine({0: [0]})
        self.restart_as_full(full)
        store.start_master(ready=False)

        wait_for("the repair is complete", lambda: len(files_of(store, self.key)) == 3
                 and full.address not in store.record(self.key)["volumes"])
        self.assertEqual(self.file_md5s(), [md5(self.value)] * 3)

    def test_a_volume_with_needed_blocks_is_not_given_up(self):
        store = self.store_replicas()
        self.stop_master_and_quarantine({0: [0, BLOCK], 1: [BLOCK, 2 * BLOCK], 2: [0, 2 * BLOCK]})
        for volume in store.volumes:  # No volume can store the repaired object.
            self.restart_as_full(volume)
        store.start_master(ready=False)
        wait_for("the master knows that the replicas are corrupt",
                 lambda: store.admin("/admin/status")["repair"]["unrepairable"])

        # The first volume has the only intact copy of a block.
        refusal = self.expect(
            fetch("POST", store.url + "/admin/remove-volume?lost", store.names()[0].encode()), 409)
        self.assertIn(b"last available replica of 1 key.", refusal.body)
        self.assert_s3_serves_the_object()

    def test_a_volume_server_sends_only_intact_blocks(self):
        store = self.store_replicas()
        self.stop_master_and_quarantine({0: [2 * BLOCK + 1]})
        url = url_of(store, self.files[0].path)

        def salvage(offset, size=WIDTH, digest=md5(self.value)):
            return fetch("GET", f"{url}?salvage={size}&md5={digest}", headers={"Range": f"bytes={offset}-"})

        # The response ends before the corrupt block, or at the end of the file.
        response = self.expect(salvage(offset=7), 206)
        self.assertEqual(response.body, self.value[7:2 * BLOCK])
        response = self.expect(salvage(offset=WIDTH - 9), 206)
        self.assertEqual(response.body, self.value[-9:])

        # The server has nothing for a corrupt block, or for another size or MD5.
        self.expect(salvage(offset=2 * BLOCK), 404)
        self.expect(salvage(offset=0, size=WIDTH + 1), 404)
        self.expect(salvage(offset=0, digest=md5(b"other")), 404)

        # It refuses a range beyond the end, and malformed parameters.
        self.expect(salvage(offset=WIDTH), 400)
        self.expect(salvage(offset=0, size="x"), 400)
        self.expect(salvage(offset=0, digest="short"), 400)

        # An ordinary read does not get the quarantined file.
        self.expect(fetch("GET", url, headers={"Larder-Internal": "1"}), 404)


class Votes(SalvageTest):
    """Files without block checksums are compared with each other. Only a file above 1 MiB has checksums.

    For each byte, every replica or group of K fragments casts a "ballot", and two equal ballots win.
    Otherwise the repair tries the candidates in turn, until the MD5 is right."""

    def restart_store_after(self, change):
        """Calls change() with the .larder directory of each stopped volume, and starts all servers."""
        for volume in self.cluster.volumes:
            volume.stop()
            change(pathlib.Path(volume.dir, ".larder"))
            volume.start()
        self.cluster.start_master()

    def restart_without_quarantined_checksums(self):
        """Leaves in the quarantine what release 1.3.0 kept there."""
        def remove_checksums(folder):
            for path in folder.glob("quarantine/.*"):
                path.unlink()
        self.restart_store_after(remove_checksums)

    def test_three_fragments_that_an_earlier_release_has_quarantined(self):
        self.store_coded("4+2")

        def every_third_block(first):
            """Returns an offset in each of twelve blocks, which are too many for trial and error."""
            return [(first + 3 * step) * BLOCK + 5 for step in range(12)]

        self.stop_master_and_quarantine({
            0: every_third_block(first=0),
            1: every_third_block(first=1),
            5: every_third_block(first=5),
        })
        self.restart_without_quarantined_checksums()
        self.await_repair(labels_of("4+2"))

    def test_trials_decide_between_two_ballots(self):
        self.store_coded("2+1")
        self.stop_master_and_quarantine({0: [0, 9], 1: [BLOCK, WIDTH - 2], 2: [20 * BLOCK]})
        self.restart_without_quarantined_checksums()
        self.await_repair(labels_of("2+1"))

    def test_a_vote_repairs_small_fragments(self):
        self.store_coded("2+1", width=20 * BLOCK)
        self.stop_master_and_quarantine({0: [7], 1: [BLOCK]})
        self.cluster.start_master()
        self.await_repair(labels_of("2+1"))

    def test_a_vote_repairs_small_replicas(self):
        self.store_replicas(size=100)
        self.stop_master_and_quarantine({0: [0], 1: [1], 2: [99]})
        self.cluster.start_master()
        self.await_repair(THREE_REPLICAS)

    def test_two_corrupt_replicas_are_enough_for_a_repair(self):
        self.store_replicas()
        lost = self.files[2]
        self.stop_master_and_quarantine({0: [0], 1: [BLOCK]})
        os.unlink(lost.path)
        self.restart_without_quarantined_checksums()
        self.await_repair(THREE_REPLICAS)

    def test_a_truncated_replica_votes_up_to_its_end(self):
        self.store_replicas()
        self.stop_master_and_quarantine({0: [0], 1: [BLOCK], 2: [2 * BLOCK]})
        os.truncate(self.quarantined()[0], 30 * BLOCK)
        self.restart_without_quarantined_checksums()
        self.await_repair(THREE_REPLICAS)

    def test_a_wrong_majority_reaches_nobody(self):
        store = self.store_replicas(size=100)
        # All replicas agree on the same wrong byte, so only the MD5 can reject the result.
        self.stop_master_and_quarantine({0: [5], 1: [5], 2: [5]})
        store.start_master()

        wait_for_log(store.master, "expected MD5")
        self.expect(self.s3.get(self.key), 500, 503)
        self.assertEqual(files_of(store, self.key), [])
        # The volume server sends unverified bytes only to other servers, which add Larder-Internal.
        url = url_of(store, self.files[0].path) + f"?salvage=100&md5={md5(self.value)}&unverified"
        self.expect(fetch("GET", url, headers={"Range": "bytes=0-"}), 404)

    def test_checksums_follow_their_file_after_a_crash(self):
        def undo_their_move(folder):
            """Moves quarantine/.HASH.checksums back to checksums/H/HASH, as if a crash had prevented the
            move."""
            for path in folder.glob("quarantine/.*.checksums"):
                original = folder / "checksums" / path.name[1] / path.stem[1:]
                path.rename(original)
                os.utime(original, (0, 0))

        store = self.store_replicas()
        self.stop_master_and_quarantine({0: [5 * BLOCK], 1: [5 * BLOCK], 2: [5 * BLOCK]})
        self.restart_store_after(undo_their_move)
        # The scrub removes checksums that have no file.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        self.assert_only_a_block_is_lost(block=5)


class RandomFlips(SalvageTest):
    """Which bytes must be readable follows from the flipped bits alone."""

    def check_random_flips(self, data_files):
        """Corrupts five random blocks in random files. `data_files` is the code's K, or 1 for replicas."""
        chance = random.Random(seed(69))
        files = files_of(self.cluster, self.key)
        blocks = sorted(chance.sample(range(WIDTH // BLOCK), 5))
        corrupt_files_by_block = {}
        for block in blocks:
            count = chance.randint(1, len(files))
            corrupt_files_by_block[block] = chance.sample(range(len(files)), count)

        for block, positions in corrupt_files_by_block.items():
            offset = block * BLOCK + chance.randrange(BLOCK)  # A vote could repair different bytes.
            for position in positions:
                flip_in_file(files[position].path, offset)

        # A byte is lost if its own fragment is corrupt there, and fewer than K files are intact.
        lost_offsets = []
        for block, positions in corrupt_files_by_block.items():
            intact_files = len(files) - len(positions)
            for position in positions:
                if position < data_files and intact_files < data_files:
                    lost_offsets.append(position * WIDTH + block * BLOCK)

        # The command reports adjacent blocks as one range.
        ranges = []
        for begin in sorted(lost_offsets):
            end = begin + BLOCK
            if ranges and ranges[-1][1] == begin:
                begin, _ = ranges.pop()
            ranges.append((begin, end))

        # The same bytes are readable before and after a scrub.
        self.assert_salvage_misses(ranges)
        self.cluster.run_larder("scrub", "--wait", "--patience", "1s", exit_status=ANY)
        self.assert_salvage_misses(ranges)

    def test_only_blocks_that_are_corrupt_in_every_replica_are_lost(self):
        self.store_replicas()
        self.check_random_flips(data_files=1)

    def test_only_blocks_with_too_few_intact_fragments_are_lost(self):
        self.store_coded("3+2")
        self.check_random_flips(data_files=3)
