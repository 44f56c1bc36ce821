"""A volume whose fsync hangs gets no new objects, but one that is only slow still does.

strace delays the syncs of a running volume server. The master calls a volume "stalled" if its syncs do not
complete, although it still responds.
"""
import concurrent.futures
import os
import shutil
import subprocess
import time
import unittest

from command_runner import ANY
from harness import SLOW, ClusterTest, fetch, placement
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for


def is_traced(pid):
    for thread in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/status" % (pid, thread)) as file:
            if "TracerPid:\t0\n" in file.read():
                return False
    return True


class StalledTest(ClusterTest):
    def delay_syncs(self, volume, seconds):
        """Returns a function that ends the delay."""
        if not shutil.which("strace"):
            self.skipTest("needs strace")
        strace = subprocess.Popen(
            ["strace", "-f", "-qq", "-o", os.devnull, "-p", str(volume.pid), "-e", "trace=fsync,syncfs",
             "-e", "inject=fsync,syncfs:delay_enter=%d" % (seconds * 1e6)], stderr=subprocess.DEVNULL)

        def end():
            strace.kill()
            strace.wait()
        self.addCleanup(end)
        wait_for("strace has attached", lambda: strace.poll() is not None or is_traced(volume.pid))
        if strace.poll() is not None:
            self.skipTest("needs ptrace, which is not allowed here")
        return end

    @has_speed_limit
    @real_timeouts
    def test_new_objects_avoid_a_stalled_volume_but_not_a_slow_one(self):
        store = self.new_cluster(volumes=4, subvolumes=2)
        hung, busy = store.volumes[:2]
        for number in range(20):
            self.expect(store.put("/before/%d" % number, "x"), 201)

        def belongs_on_both(key):
            preferred_volumes = placement(key, store.names(), 1)[:store.replicas]
            return hung.address in preferred_volumes and busy.address in preferred_volumes

        candidates = ("/key/%d" % number for number in range(10000))
        keys_on_both = filter(belongs_on_both, candidates)

        def put(key):
            return fetch("PUT", store.key_url(key), b"x", timeout=30 * SLOW).status

        def states():
            return {volume["name"]: volume["state"] for volume in store.admin("/admin/volumes")["volumes"]}

        def verdict():
            """Returns the summary of the store's health."""
            return store.admin("/admin/status")["verdict"]

        resume = self.delay_syncs(hung, seconds=120)
        self.delay_syncs(busy, seconds=0.8)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            writes = []

            def write_until_named():
                writes.append(pool.submit(put, next(keys_on_both)))
                self.assertNotIn(busy.address, verdict())
                return hung.address in verdict()

            try:
                # The stall must be noticed long before the writes time out, or the delayed sync ends.
                wait_for("status names the volume", write_until_named, within=10 * SLOW, every=0.5)
                self.assertEqual({write.result() for write in writes}, {201})
                self.assertIn("stalled because syncs do not complete (%s)" % hung.address,
                              store.run_larder("status", exit_status=1).stdout)

                # A new object avoids the stalled volume, but not the slow one.
                key = next(keys_on_both)
                began = time.monotonic()
                self.assertEqual(put(key), 201)
                speed_limit("seconds for a PUT beside a stalled disk", time.monotonic() - began, 15)
                self.assertEqual({store.volume_of(place) for place in store.places_with(key)},
                                 set(store.volumes[1:]))
                self.assertEqual(states()[busy.address], "up")
                self.assertNotIn("to=down", store.master.log_text(), "both servers responded throughout")
            finally:
                resume()
        wait_for("the volume is used again", lambda: states()[hung.address] == "up", every=0.1)

    def test_writes_are_refused_and_reads_work_while_the_only_volume_is_stalled(self):
        store = self.new_cluster(volumes=1, replicas=1)
        self.expect(store.put("/before", "x"), 201)
        resume = self.delay_syncs(store.volumes[0], seconds=600)

        def stalled_seconds():
            disks = store.admin("/admin/health", store.volumes[0])["subvolumes"].values()
            return max(disk.get("stalled_ms", 0) for disk in disks) / 1000

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            try:
                pool.submit(fetch, "PUT", store.key_url("/first"), b"x", timeout=120 * SLOW)
                wait_for("the master is not ready",
                         lambda: store.request("GET", "/admin/ready").status == 503, every=0.2)

                # Within 5 s, the volume server syncs the file that names the disk's owner. If a disk check
                # waited for that sync, the disk would count as missing 10 s later. 18 s exceeds their sum.
                wait_for("the stall has lasted long enough", lambda: stalled_seconds() > 18, every=0.2)
                refusal = self.expect(store.put("/second", "x"), 503).body.decode()
                self.assertIn("stalled because syncs do not complete", refusal)
                self.assertEqual(self.expect(store.get("/before"), 200).body, b"x")
            finally:
                resume()
        wait_for("writes are accepted again", lambda: store.put("/after", "x").status == 201, every=0.1)

    def test_a_server_that_dies_during_a_stall_is_only_shown_as_down(self):
        store = self.new_cluster(volumes=1, replicas=1, subvolumes=2)
        self.expect(store.put("/before", "x"), 201)
        resume = self.delay_syncs(store.volumes[0], seconds=600)

        def status():
            return store.run_larder("status", exit_status=ANY).stdout

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            try:
                pool.submit(fetch, "PUT", store.key_url("/first"), b"x", timeout=120 * SLOW)
                wait_for("the disk is stalled", lambda: "stalled" in status(), every=0.5)
                # The server cannot end before strace releases it, so this does not wait for it.
                store.volumes[0].asked = True  # This tells the harness that the exit is intended.
                store.volumes[0].process.kill()
            finally:
                resume()
            store.volumes[0].kill()
        wait_for("the volume is down", lambda: "1 volume is down" in status(), every=0.2)
        self.assertNotRegex(status(), "stalled|slow|read-only")
        self.assertNotIn('"stalled"', fetch("GET", store.url + "/admin/volumes").body.decode())


if __name__ == "__main__":
    unittest.main()
