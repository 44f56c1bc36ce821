"""How fast a volume is drained, beside what `cp` does with the same files, and what clients notice of
it. Everything is a ratio of two things measured in turns in one run: machines are noisy."""
import itertools
import os
import shutil
import statistics
import subprocess
import tempfile
import time
import unittest

import means
import table
from store import FaultTest, fetch
from timing import has_speed_limit, speed_limit

MIB = 1 << 20
GET_SECONDS = 3
# What is aimed at, and what must be reached on any machine that runs these tests.
GOAL_SPEED, GOAL_SHARE = 0.7, 0.7
LEAST_SPEED, LEAST_SHARE = 0.3, 0.35
SHARES = 3
DRAINS = 5  # an odd number: their median is one of them


def folder_size(path):
    """Files and bytes of the values below a volume's directory."""
    sizes = []
    for folder, dirs, names in os.walk(path):
        dirs[:] = [d for d in dirs if d != ".larder"]
        sizes += [os.path.getsize(os.path.join(folder, n)) for n in names]
    return len(sizes), sum(sizes)


def sync(path):
    means.run("sync", "-f", path)


class SpeedTest(FaultTest):
    def judge(self, name, rounds, figures, notes):
        """`figures`: (what, value, least)."""
        bad = any(value < least for _, value, least in figures)
        table.add_row(name, rounds, 0 if bad else rounds, notes=notes)
        for what, value, least in figures:
            speed_limit("%s: %s" % (name, what), 1 / value, 1 / least)

    def loader(self, *arguments):
        program = os.environ.get("FAULTS_LOADER")
        if not program:
            means.skip("needs FAULTS_LOADER, the program of tests/cluster/loader.c")
        return subprocess.Popen([program] + [str(a) for a in arguments], stdout=subprocess.PIPE,
                                text=True)

    def load(self, *arguments):
        """Runs the loader to its end; how many requests there were. None may fail."""
        return self.loaded(self.loader(*arguments))

    def loaded(self, process):
        done, failed = map(int, process.communicate(timeout=300)[0].split())
        self.assertEqual(failed, 0)
        return done

    def cp_seconds(self, volume):
        """What cp needs to copy a volume's files beside it, durably."""
        to = volume.dir + ".copied"
        sync(volume.dir)
        began = time.monotonic()
        means.run("cp", "-a", volume.dir, to)
        sync(to)
        took = time.monotonic() - began
        shutil.rmtree(to)
        sync(volume.dir)
        return took

    def drain_seconds(self, store, volume):
        """What it takes until no key has a copy there any more."""
        sync(volume.dir)
        keys = self.keys_of(store, volume)
        with open(store.master.log, "rb") as log:
            log.seek(0, os.SEEK_END)
            began = time.monotonic()
            self.assertEqual(fetch("POST", store.url + "/admin/drain", volume.url.encode()).status, 200)
            # A count of the keys reads the whole index, so frequent counts would slow the drain, and rare
            # ones would notice its end late. The log shows at no cost when the end is near.
            copied, counted = 0, began
            while True:
                time.sleep(0.01)
                copied += sum(b"event=copied" in line for line in log)
                # The master drops log lines if it cannot write them fast enough.
                if copied >= keys or time.monotonic() - counted > 1:
                    left = self.keys_of(store, volume)
                    counted = time.monotonic()
                    if not left:
                        return counted - began
                    self.assertLess(counted - began, 300, "%d keys are left" % left)

    def keys_of(self, store, volume):
        return store.admin("/admin/volume-keys?volume=" + volume.address)["keys"]

    def keep(self, store, volume):
        """Ends the draining; the volume is empty, and takes copies again."""
        answer = fetch("POST", store.url + "/admin/drain?stop", volume.url.encode())
        self.assertEqual(answer.status, 200)
        store.wait_idle(120)

    def gets(self, store, count):
        """Of clients that do nothing else, a second."""
        return self.load("get", store.url, count, GET_SECONDS, 8) / GET_SECONDS

    def measure(self, name, count, size):
        folder = tempfile.mkdtemp(prefix="larder-speed.", dir="/var/tmp")  # a disk, where there is one
        self.addCleanup(shutil.rmtree, folder, True)
        store = self.new_store(volumes=4, replicas=2, place=lambda n: os.path.join(folder, n),
                               master_options=["--grace", "0s"])
        self.assertEqual(self.load("put", store.url, count, size, 8), count)
        volumes = itertools.cycle(store.volumes)

        def drain():
            volume = next(volumes)
            _, bytes_there = folder_size(volume.dir)
            copied = (self.cp_seconds(volume) + self.cp_seconds(volume)) / 2
            took = self.drain_seconds(store, volume)
            self.keep(store, volume)
            print("%s: %.1f MiB, cp %.2f s, drain %.2f s: %.2f" % (
                name, bytes_there / MIB, copied, took, copied / took))
            return copied / took
        speeds = [drain() for _ in range(DRAINS)]
        share = statistics.median(self.share_of_clients(store, count) for _ in range(SHARES))
        speed = statistics.median(speeds)
        notes = ("median of %d drains %.2f (%s) of cp -a and sync; GETs meanwhile %.2f of their rate; "
                 "aimed at %.1f and %.1f" % (len(speeds), speed, ", ".join("%.2f" % s for s in speeds),
                                             share, GOAL_SPEED, GOAL_SHARE))
        self.judge(name, len(speeds), [("time relative to cp", speed, LEAST_SPEED),
                                       ("slowdown of GETs", share, LEAST_SHARE)], notes)

    def share_of_clients(self, store, count):
        """The rate of GETs while volumes are drained one after the other, of that without."""
        before = self.gets(store, count)
        process, began = self.loader("get", store.url, count, 2 * GET_SECONDS, 8), time.monotonic()
        drained = []
        for volume in store.volumes[2:]:  # so that one is drained all the time
            if time.monotonic() - began < 2 * GET_SECONDS - 1:
                self.drain_seconds(store, volume)
                self.keep(store, volume)
                drained.append(volume)
        meanwhile = self.loaded(process) / (2 * GET_SECONDS)
        after = self.gets(store, count)
        print("GETs a second: %.0f before, %.0f meanwhile, %.0f after; %d drains" % (
            before, meanwhile, after, len(drained)))
        return meanwhile / ((before + after) / 2)

    @has_speed_limit
    def test_large_values(self):
        self.measure("a volume with values of 8 MiB drained", means.rounds(48, 128), 8 * MIB)

    @has_speed_limit
    def test_small_values(self):
        self.measure("a volume with values of 4 KiB drained", means.rounds(2000, 20000), 4096)


if __name__ == "__main__":
    unittest.main()
