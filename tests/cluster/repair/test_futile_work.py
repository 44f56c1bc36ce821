"""Work that cannot succeed sends no requests until something changes, and then begins at once."""
import contextlib
import os
import pathlib
import re
import time
import unittest

from coding import CodedTest, content, files_of
from corruption import flip_in_file, start, url_of
from harness import fetch
from healing import wait_state
from s3 import MIB
from waiting import wait_for

KEYS = [f"/key{number}" for number in range(40)]


def total(c, metric):
    """Returns the sum of a metric's series over the running volume servers."""
    pages = (fetch("GET", volume.url + "/admin/metrics").body for volume in c.volumes if volume.running())
    return sum(map(int, re.findall(rb"^larder_volume_%s\S* (\d+)$" % metric, b"".join(pages), re.M)))


class FutileTest(CodedTest):
    def begin(self, *options, **more):
        c = start(self.new_cluster(master_options=["--grace", "0", "--overwrite", *options], subvolumes=1,
                                   start=False, **more))
        self.expect(c.put("/bell", "value"), 201)
        return c

    def run_rounds(self, c):
        """A refused acknowledgement wakes the janitor, which then offers every key again."""
        for _ in range(3):
            before = c.admin("/admin/status")["repair"]["rounds"]
            self.expect(fetch("POST", c.url + "/admin/acknowledge-loss?key=/bell"), 409)
            wait_for("a round has ended",
                     lambda before=before: c.admin("/admin/status")["repair"]["rounds"] > before)

    def assert_comes_to_rest(self, c, metric=b"operations_total", limit=25):
        def is_at_rest():
            before = total(c, metric)
            self.run_rounds(c)
            return total(c, metric) - before < limit
        wait_for("the janitor is at rest", is_at_rest)

    def await_queue(self, c, length):
        wait_for(f"the queue has {length} keys",
                 lambda: c.admin("/admin/status")["repair"]["queue"] == length)


class OfflineVolume(FutileTest):
    def filled(self, *options):
        c = self.begin(*options)
        for key in KEYS:
            self.expect(c.put(key, "value"), 201)
        return c

    def test_a_lost_volume(self):
        c = self.filled("--down-after", "1s")
        c.volumes[2].kill()
        self.await_queue(c, len(KEYS) + 1)
        self.assert_comes_to_rest(c)
        for key in KEYS[:20]:
            self.expect(c.delete(key), 204)
        for key in KEYS[20:30]:
            self.expect(c.put(key, "other"), 201, 204)
        self.assert_comes_to_rest(c)
        self.assertEqual(c.larder("add-volume", c.new_volume().address).returncode, 0)
        self.await_queue(c, 0)

    def test_suspect_keys(self):
        """The keys stay suspect, because one of their replicas cannot be checked."""
        c = self.filled()
        c.volumes[2].kill()
        wait_state(c, c.volumes[2], "down")
        paths = [next(file.path for file in files_of(c, key) if file.volume is c.volumes[0]) for key in KEYS]
        for path in paths:
            os.unlink(path)
        c.larder("scrub", "--master-only")
        wait_for("the replicas are back", lambda: all(map(os.path.exists, paths)))
        self.assert_comes_to_rest(c)

        flip_in_file(paths[-1], 0)
        fetch("GET", url_of(c, paths[-1]), None, {"Larder-Internal": "1"})

        def is_repaired():
            with contextlib.suppress(FileNotFoundError):
                return pathlib.Path(paths[-1]).read_bytes() == b"value"
        wait_for("the report leads to a repair", is_repaired)
        c.volumes[2].start()
        self.await_queue(c, 0)


class CorruptObjects(FutileTest):
    def corrupt(self, c, key, offsets, size=2 * MIB):
        """A read finds the first corrupt replica. The others are left for the repair to find."""
        value = content(key, size)
        self.expect(c.put(key, value), 201)
        files = files_of(c, key)
        for file, offset in zip(files, offsets):
            flip_in_file(file.path, offset)
        fetch("GET", url_of(c, files[0].path), None,
              {"Larder-Internal": "1", "Range": f"bytes={offsets[0]}-{offsets[0]}"})

        # The repair of an earlier key causes reports too, and the master's log does not name the key.
        report = f'{os.path.basename(files[0].path)}" master={c.master.address} status=204'
        wait_for("the volume server has reported the file", lambda: report in files[0].volume.log_text())
        return value, files

    def test_the_first_repair_combines_the_replicas(self):
        for replicas in 2, 3:
            c = self.begin(volumes=replicas)
            values = {key: self.corrupt(c, key, [size - 1, size // 2, 7], size)[0]
                      for key, size in zip(KEYS, [2 * MIB, 8 * MIB] * 3)}
            done = c.larder("repair", "--wait")
            self.assertEqual(done.returncode, 0, done)
            for key, value in values.items():
                self.reads(c, key, value)

    def test_replicas_that_verify_has_found_corrupt(self):
        """These files are not in quarantine, so no location is free for the result."""
        c, value = self.begin(volumes=2), content("/key", 2 * MIB)
        self.expect(c.put("/key", value), 201)
        for file, offset in zip(files_of(c, "/key"), (7, MIB), strict=True):
            flip_in_file(file.path, offset)
        self.assertIn(b"no intact replica", c.larder("verify", "--deep", "--settle", "1ms").stdout)
        done = c.larder("repair", "--wait")
        self.assertEqual(done.returncode, 0, done)
        for file in files_of(c, "/key"):
            self.assertTrue(pathlib.Path(file.path).read_bytes() == value)

    def test_fragments_that_verify_has_found_corrupt(self):
        c = self.coded_store("2+1", volumes=3)
        value = self.put_coded(c, "/key", 4 * MIB)
        for file, offset in zip(files_of(c, "/key"), (7, MIB // 2, MIB), strict=True):
            flip_in_file(file.path, offset)
        self.assertEqual(c.larder("verify", "--deep", "--settle", "1ms").returncode, 1)
        done = c.larder("repair", "--wait")
        self.assertEqual(done.returncode, 0, done)
        self.reads(c, "/key", value)

    def test_a_lost_object_is_left_alone_until_a_file_returns(self):
        c = self.begin("--erasure", "2+1", "--erasure-pause", "1d", volumes=3)
        value, files = self.corrupt(c, "/lost", [MIB] * 3)
        self.assertEqual(c.larder("repair", "--wait").returncode, 1)
        c.request("REBALANCE", "/lost")
        self.assertEqual(c.larder("lost", "--acknowledge", "/lost").returncode, 0)
        self.assert_comes_to_rest(c, b"sent_bytes_total", MIB // 2)
        wait_for("no conversion waits", lambda: not c.admin("/admin/status")["erasure"].get("waiting"))

        pathlib.Path(files[1].path).write_bytes(value)
        done = c.larder("repair", "--wait")
        self.assertEqual(done.returncode, 0, done)
        wait_for("the object is repaired", lambda: len(files_of(c, "/lost")) >= 3)
        self.reads(c, "/lost", value)

    def test_skipping_lost_blocks_does_not_flood_the_log(self):
        def failures():
            return sum(len(re.findall(" warn (?:read|gather) ", server.log_text())) for server in c.servers())
        c = self.begin(volumes=2)
        self.expect(c.put("/lost", content("lost", 2 * MIB)), 201)
        for file in files_of(c, "/lost"):
            for offset in range(0, MIB, 32 * 1024):
                flip_in_file(file.path, offset)
        began = time.monotonic()
        done = c.larder("get", "--salvage", "/lost", c.path("rest"))
        self.assertEqual(done.stdout.decode(), f"unreadable: bytes 0-{MIB - 1}\n")
        # Each thread may repeat a line after ten seconds.
        self.assertLess(failures(), 40 * (1 + (time.monotonic() - began) // 10))


if __name__ == "__main__":
    unittest.main()
