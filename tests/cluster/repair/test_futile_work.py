"""Work that cannot succeed sends no requests until something changes, and then begins at once.

The janitor is the master's background job that works through the queue of keys to repair. A GET with the
header Larder-Internal reads one particular replica. If that is corrupt, its volume server moves it to the
quarantine folder and reports it to the master. files_of() returns a key's files, each with `volume` and
`path`.
"""
import os
import pathlib
import re
import time
import unittest

from coding import CodedTest, content, files_of
from command_runner import ANY
from corruption import flip_in_file, start, url_of
from harness import fetch
from healing import wait_state
from s3 import MIB
from waiting import wait_for, wait_for_log

BLOCK = 32 * 1024  # Each block of this size has its own checksum.
KEYS = [f"/key{number}" for number in range(40)]


def metric_total(store, metric):
    """Returns the sum of a metric's series over the running volume servers."""
    pages = (fetch("GET", volume.url + "/admin/metrics").body for volume in store.volumes if volume.running())
    return sum(map(int, re.findall(rb"^larder_volume_%s\S* (\d+)$" % metric, b"".join(pages), re.M)))


class FutileTest(CodedTest):
    def start_store(self, *options, **more):
        """Starts a store with the intact object /bell, which serves to wake the janitor."""
        master_options = ["--grace", "0", "--overwrite", *options]
        store = start(self.new_cluster(master_options=master_options, subvolumes=1, start=False, **more))
        self.expect(store.put("/bell", "value"), 201)
        return store

    def run_janitor_rounds(self, store):
        """Causes three rounds, in each of which the janitor offers every queued key again.

        Acknowledging the loss of /bell is refused because /bell is intact, but it wakes the janitor."""
        for _ in range(3):
            before = store.admin("/admin/status")["repair"]["rounds"]
            self.expect(fetch("POST", store.url + "/admin/acknowledge-loss?key=/bell"), 409)
            wait_for("a round has ended",
                     lambda before=before: store.admin("/admin/status")["repair"]["rounds"] > before)

    def assert_comes_to_rest(self, store, metric=b"operations_total", limit=25):
        """Waits until the volumes' metric grows by less than `limit` in three rounds of the janitor."""
        def is_at_rest():
            before = metric_total(store, metric)
            self.run_janitor_rounds(store)
            return metric_total(store, metric) - before < limit
        wait_for("the janitor is at rest", is_at_rest)

    def await_queue(self, store, length):
        wait_for(f"the queue has {length} keys",
                 lambda: store.admin("/admin/status")["repair"]["queue"] == length)


class OfflineVolume(FutileTest):
    def filled_store(self, *options):
        store = self.start_store(*options)
        for key in KEYS:
            self.expect(store.put(key, "value"), 201)
        return store

    def test_the_janitor_rests_until_a_lost_volume_is_replaced(self):
        store = self.filled_store("--down-after", "1s")

        # With one of three volumes lost, no key can be repaired.
        store.volumes[2].kill()
        self.await_queue(store, len(KEYS) + 1)  # The additional key is /bell.
        self.assert_comes_to_rest(store)

        # Deletes and overwrites do not keep the janitor busy either.
        for key in KEYS[:20]:
            self.expect(store.delete(key), 204)
        for key in KEYS[20:30]:
            self.expect(store.put(key, "other"), 201, 204)
        self.assert_comes_to_rest(store)

        # A new volume lets the repairs finish.
        store.run_larder("add-volume", store.new_volume().address)
        self.await_queue(store, 0)

    def test_the_janitor_rests_while_suspect_keys_cannot_be_checked(self):
        """A key is suspect if a replica may be missing or corrupt. These keys stay suspect, because their
        replica on the offline volume cannot be checked."""
        store = self.filled_store()
        store.volumes[2].kill()
        wait_state(store, store.volumes[2], "down")

        # The replicas on the first volume vanish. The janitor restores them, and then rests.
        paths = []
        for key in KEYS:
            [path] = [file.path for file in files_of(store, key) if file.volume is store.volumes[0]]
            paths.append(path)
        for path in paths:
            os.unlink(path)
        store.run_larder("scrub", "--master-only", exit_status=ANY)
        wait_for("the replicas are back", lambda: all(map(os.path.exists, paths)))
        self.assert_comes_to_rest(store)

        # A report of corruption still starts a repair.
        corrupt = paths[-1]
        flip_in_file(corrupt, at=0)
        fetch("GET", url_of(store, corrupt), headers={"Larder-Internal": "1"})
        wait_for("the report leads to a repair", lambda: pathlib.Path(corrupt).read_bytes() == b"value",
                 ignoring=FileNotFoundError)

        # The queue drains once the offline volume is back.
        store.volumes[2].start()
        self.await_queue(store, 0)


class CorruptObjects(FutileTest):
    def put_corrupt_object(self, store, key, offsets, size=2 * MIB):
        """Stores an object, corrupts each replica at its entry in `offsets`, and returns the bytes and files.

        A read finds the first corrupt replica. The others are left for the repair to find."""
        value = content(key, size)
        self.expect(store.put(key, value), 201)
        files = files_of(store, key)
        for file, offset in zip(files, offsets):
            flip_in_file(file.path, offset)
        fetch("GET", url_of(store, files[0].path), None,
              {"Larder-Internal": "1", "Range": f"bytes={offsets[0]}-{offsets[0]}"})

        # The repair of an earlier key causes reports too, and the master's log does not name the key.
        report = f'{os.path.basename(files[0].path)}" master={store.master.address} status=204'
        wait_for_log(files[0].volume, report)
        return value, files

    def check_that_one_repair_combines(self, replicas):
        store = self.start_store(volumes=replicas)
        sizes = {
            "/key0": 2 * MIB, "/key1": 8 * MIB,
            "/key2": 2 * MIB, "/key3": 8 * MIB,
            "/key4": 2 * MIB, "/key5": 8 * MIB,
        }
        values = {}
        for key, size in sizes.items():
            # The first replica is corrupt at its end, the second in its middle, and a third near its start.
            offsets = [size - 1, size // 2, 7]
            values[key], _ = self.put_corrupt_object(store, key, offsets, size)

        store.run_larder("repair", "--wait")

        for key, value in values.items():
            self.assert_reads(store, key, value)

    def test_the_first_repair_combines_the_replicas(self):
        self.check_that_one_repair_combines(replicas=2)
        self.check_that_one_repair_combines(replicas=3)

    def test_replicas_that_verify_has_found_corrupt_are_repaired(self):
        """These files are not in quarantine, so no location is free for the result."""
        store = self.start_store(volumes=2)
        value = content("/key", 2 * MIB)
        self.expect(store.put("/key", value), 201)
        first, second = files_of(store, "/key")
        flip_in_file(first.path, at=7)
        flip_in_file(second.path, at=MIB)

        finished = store.run_larder("verify", "--deep", "--settle", "1ms", exit_status=1)
        self.assertIn("no intact replica", finished.stdout)
        store.run_larder("repair", "--wait")
        for file in files_of(store, "/key"):
            self.assertTrue(pathlib.Path(file.path).read_bytes() == value)

    def test_fragments_that_verify_has_found_corrupt_are_repaired(self):
        store = self.coded_store("2+1", volumes=3)
        value = self.put_coded(store, "/key", 4 * MIB)
        first, second, parity = files_of(store, "/key")
        flip_in_file(first.path, at=7)
        flip_in_file(second.path, at=MIB // 2)
        flip_in_file(parity.path, at=MIB)

        store.run_larder("verify", "--deep", "--settle", "1ms", exit_status=1)
        store.run_larder("repair", "--wait")
        self.assert_reads(store, "/key", value)

    def test_a_lost_object_is_left_alone_until_a_file_returns(self):
        store = self.start_store("--erasure", "2+1", "--erasure-pause", "1d", volumes=3)

        # The same block is corrupt in all three replicas, so neither a repair nor a conversion can succeed.
        value, files = self.put_corrupt_object(store, "/lost", offsets=[MIB, MIB, MIB])
        store.run_larder("repair", "--wait", exit_status=1)
        # REBALANCE asks for the conversion to erasure coding, which --erasure-pause has put off.
        store.request("REBALANCE", "/lost")
        store.run_larder("lost", "--acknowledge", "/lost")
        self.assert_comes_to_rest(store, metric=b"sent_bytes_total", limit=MIB // 2)
        wait_for("no conversion waits", lambda: not store.admin("/admin/status")["erasure"].get("waiting"))

        # One intact file returns.
        pathlib.Path(files[1].path).write_bytes(value)
        store.run_larder("repair", "--wait")
        wait_for("the object is repaired", lambda: len(files_of(store, "/lost")) >= 3)
        self.assert_reads(store, "/lost", value)

    def test_skipping_lost_blocks_does_not_flood_the_log(self):
        def logged_failures():
            return sum(len(re.findall(" warn (?:read|gather) ", server.log_text()))
                       for server in store.servers())

        store = self.start_store(volumes=2)
        self.expect(store.put("/lost", content("lost", 2 * MIB)), 201)
        for file in files_of(store, "/lost"):
            for offset in range(0, MIB, BLOCK):
                flip_in_file(file.path, offset)

        # The first MiB is corrupt in both replicas, and the command skips it block by block.
        began = time.monotonic()
        done = store.run_larder("get", "--salvage", "/lost", store.path("rest"), exit_status=1)
        self.assertEqual(done.stdout, f"unreadable: bytes 0-{MIB - 1}\n")

        # Each thread may repeat a line after ten seconds.
        failures = logged_failures()
        lines_per_period = 40
        periods = 1 + (time.monotonic() - began) // 10
        self.assertLess(failures, lines_per_period * periods)


if __name__ == "__main__":
    unittest.main()
