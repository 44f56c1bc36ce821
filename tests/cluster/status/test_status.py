"""`larder status`, /admin/ready and refused writes agree on the store's true state, and say what to do.

The verdict is the first line of `larder status`. The census is the master's count of the keys by their number
of available replicas.
"""
import contextlib
import http.client
import os
import resource
import shutil
import unittest

from command_runner import ANY, run_command
from harness import SLOW, ClusterTest, fetch
from healing import wait_state
from masters import Masters, have_etcd
from minikeyvalue import MKVDB, write_index
from timing import real_timeouts
from waiting import wait_for, wait_for_log


class VerdictTest(ClusterTest):
    def verdict(self, cluster, **options):
        """Returns the first line of `larder status`, and the remaining text. Checks that /admin/ready, the
        JSON and the metrics agree with that line."""
        first, _, rest = cluster.run_larder("status", **options).stdout.partition("\n")
        self.assertRegex(rest, r"(?s)\nVOLUME .*\nkeys .*\nroom .*\nversion .*\nrequests\n")

        ready = fetch("GET", cluster.url + "/admin/ready")
        self.assertEqual(ready.body.decode().strip(), first)
        self.assertEqual(ready.status, 200 if first.startswith("ready") else 503)

        page = cluster.run_larder("status", "--json").json()["status"]
        self.assertEqual(page["verdict"], first)
        self.assertEqual(page["ready"], ready.status == 200)

        metrics = fetch("GET", cluster.url + "/admin/metrics").body.decode()
        self.assertIn("\nlarder_ready %d\n" % page["ready"], metrics)
        return first, rest

    def wait_ready_says(self, cluster, *words):
        """Waits for all the words, because several checks find the effects of one event at different
        times."""
        def is_said():
            said = fetch("GET", cluster.url + "/admin/ready").body.decode()
            return all(word in said for word in words)
        wait_for("/admin/ready says %r" % (words,), is_said)

    def wait_refused(self, cluster, *statuses):
        """Waits until a PUT is refused, and /admin/ready reports that."""
        wait_for("a write is refused", lambda: cluster.put(self.key(), "x").status in statuses)
        wait_for("the master knows", lambda: fetch("GET", cluster.url + "/admin/ready").status == 503)

    def test_volumes_that_are_down(self):
        cluster = self.new_cluster()
        self.assertEqual(self.verdict(cluster)[0], "ready")

        # With one volume down, the status warns, but writes work.
        cluster.volumes[0].kill()
        wait_state(cluster, cluster.volumes[0], "down")
        first, rest = self.verdict(cluster, exit_status=1)
        self.assertRegex(first, r"^ready, but 1 volume is down \(%s\)" % cluster.names()[0])
        self.assertIn("Start the volume server", rest)
        self.expect(cluster.put("/k", "x"), 201)

        # With two down, the status and a refused write give the same reason.
        cluster.volumes[1].kill()
        wait_state(cluster, cluster.volumes[1], "down")
        self.wait_refused(cluster, 503)
        first, rest = self.verdict(cluster, exit_status=1)
        self.assertRegex(first, "^writes are refused: 2 volumes are down .*needs 2 available volumes$")
        self.assertIn(first, cluster.put("/other", "x").body.decode())
        self.assertIn("remove-volume", rest)

        # With all three down, reads are refused too.
        cluster.volumes[2].kill()
        wait_state(cluster, cluster.volumes[2], "down")
        self.assertRegex(self.verdict(cluster, exit_status=1)[0], "^writes and reads are refused: ")

    def test_a_quarantined_replica_is_reported(self):
        cluster = self.new_cluster()
        self.expect(cluster.put("/k", b"x" * 5000), 201)
        with open(cluster.volumes[0].dir + "/" + cluster.files(cluster.volumes[0])[0], "r+b") as value:
            value.write(b"y")

        cluster.run_larder("scrub", "--wait")
        wait_for("the master knows", lambda: fetch("GET", cluster.url + "/admin/ready").body != b"ready\n")
        # The corrupt replica counts as missing until it has been repaired.
        wait_for("the replica is back", lambda: cluster.files(cluster.volumes[0]))
        cluster.run_larder("repair", "--wait")

        first, _ = self.verdict(cluster)
        self.assertEqual(first, "ready, but 1 corrupt replica was quarantined (%s)" % cluster.names()[0])

    @unittest.skipUnless(os.path.exists(MKVDB), "needs mkvdb")
    def test_a_corrupt_record_is_reported(self):
        """The master finds the corrupt record without any request for its key."""
        cluster = self.new_cluster()
        self.expect(cluster.put("/good", "x"), 201)
        cluster.master.stop()
        write_index(cluster.path("index"), {b"/bad": "L1 what is this"})
        cluster.start_master()

        wait_for("the master has found the record",
                 lambda: cluster.admin("/admin/status")["damaged_records"] == 1)
        first, rest = self.verdict(cluster, exit_status=1)
        self.assertEqual(first, "ready, but some objects cannot be read: the index has corrupt "
                                "records (1)")
        self.assertIn("log lists them", rest)
        wait_for_log(cluster.master, "/bad")

    def test_restored_index(self):
        cluster = self.new_cluster()
        # This request marks the index as restored from a backup, which stops all writes.
        self.expect(fetch("POST", cluster.url + "/admin/reconcile?begin", b""), 204)
        self.wait_refused(cluster, 503)
        first, rest = self.verdict(cluster, exit_status=1)
        self.assertIn("restored", first)
        self.assertIn("larder verify --repair", rest)

    def test_disk_of_the_index_is_full(self):
        cluster = self.new_cluster(start=False)
        for volume in cluster.volumes:
            volume.start()
        # No disk has that much free space.
        cluster.master = cluster.new_master(options=["--reserve", "4000T"])
        cluster.start_master(ready=False)
        self.wait_refused(cluster, 507)
        # /admin/ready may give another reason until the master has checked all volumes.
        wait_for("all volumes were asked",
                 lambda: "--reserve" in fetch("GET", cluster.url + "/admin/ready").body.decode())
        first, rest = self.verdict(cluster, exit_status=1)
        self.assertIn(cluster.path("index"), first)
        self.assertIn("Free up space", rest)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_all_disks_are_full(self):
        base = "/tmp/larder-status.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, True)
        with contextlib.ExitStack() as mounts:
            cluster = self.new_cluster(volumes=0, replicas=2, start=False)
            for number in range(2):
                path = "%s/%d" % (base, number)
                os.makedirs(path)
                mount = run_command("mount", "-t", "tmpfs", "-o", "size=4m", "larder-test", path,
                                    exit_status=ANY)
                if mount.exit_status:
                    self.skipTest("no mount here: " + mount.stderr)
                mounts.callback(run_command, "umount", "-l", path)
                cluster.new_volume(directory=path, options=["--reserve", "1M"])
            cluster.master = cluster.new_master()
            cluster.start_master()
            self.assertEqual(self.verdict(cluster)[0], "ready")

            # Other files fill both disks. Writes get 507, and the status says what to do.
            for volume in cluster.volumes:
                with open(volume.dir + "/other", "wb") as other:  # This file does not belong to the store.
                    other.write(b"x" * (3 << 20))
            self.wait_refused(cluster, 507)
            self.wait_ready_says(cluster, "writes are refused: ", " 2 volumes are full ")
            _, rest = self.verdict(cluster, exit_status=1)
            self.assertRegex(rest, "'Add a disk' in larder-disks.*'larder uploads'")

            # Writes work again when those files are removed.
            for volume in cluster.volumes:
                os.unlink(volume.dir + "/other")
            cluster.wait_master_ready()
            # Each subvolume measures its own free space, and the store is ready before all of them have.
            wait_for("no disk is full",
                     lambda: b" full" not in fetch("GET", cluster.url + "/admin/ready").body)
            self.expect(cluster.put("/again", "x"), 201)
            cluster.close()

    @unittest.skipUnless(have_etcd(), "needs etcd")
    @real_timeouts
    def test_an_unreachable_etcd_is_reported(self):
        cluster = Masters(masters=1, etcds=1)
        self.addCleanup(self._close, cluster)
        self.expect(cluster.put("/k", "x"), 201)
        cluster.etcds[0].kill()
        self.wait_refused(cluster, 503)
        # The status must not call this a pause.
        self.wait_ready_says(cluster, "writes and reads are refused: ",
                             "no connection to etcd at " + cluster.etcds[0].url)
        self.assertIn("majority", self.verdict(cluster, exit_status=1)[1])

        # If the master cannot even create a socket, etcd is not to blame.
        connection = http.client.HTTPConnection(cluster.master.address, timeout=60 * SLOW)
        self.addCleanup(connection.close)

        def readiness():
            connection.request("GET", "/admin/ready")
            return connection.getresponse().read().decode()

        readiness()  # This opens the connection while the master can still accept one.

        # The three standard streams use up a limit of 3 descriptors.
        limits = resource.prlimit(cluster.master.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(cluster.master.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        try:
            wait_for("the cause is named", lambda: "this master is out of file descriptors" in readiness())
        finally:
            resource.prlimit(cluster.master.process.pid, resource.RLIMIT_NOFILE, limits)


class CensusTest(ClusterTest):
    def wait_copies(self, cluster, *copies):
        """Waits for a complete count with these numbers of keys that have 0, 1, 2 … reachable replicas."""
        def counted():
            census = cluster.admin("/admin/status")["census"]
            return census["whole"] and census["copies"] == list(copies) and census
        return wait_for("keys by copies are %s" % (copies,), counted)

    def test_keys_by_copies(self):
        cluster = self.new_cluster()
        self.expect(cluster.put("/k/0", b"x" * 5000), 201)
        self.expect(cluster.request("UNLINK", "/k/0"), 204)
        for number in range(1, 20):
            self.expect(cluster.put("/k/%d" % number, b"x" * 5000), 201)

        # The census and the estimate of the used space leave out the unlinked key.
        census = self.wait_copies(cluster, 0, 0, 0, 19)
        room = cluster.admin("/admin/status")["room"]
        # "at_most" would mean that the estimate is only an upper bound.
        self.assertEqual((room["values_estimate"], room["at_most"]), (19 * 5000, False))
        self.assertGreater(room["total"], room["free"])
        # "below" counts the under-replicated keys.
        self.assertEqual((census["keys"], census["unlinked"], census["below"]), (19, 1, 0))
        cluster.run_larder("status")

        # Each failed volume lowers every key's count by one.
        for number, left in enumerate(((0, 0, 19, 0), (0, 19, 0, 0), (19, 0, 0, 0))):
            cluster.volumes[number].kill()
            wait_state(cluster, cluster.volumes[number], "down")
            self.assertEqual(self.wait_copies(cluster, *left)["below"], 19)
            text = cluster.run_larder("status", exit_status=1).stdout
            self.assertRegex(text, r"\n  %d replicas? +19 keys +<- TOO FEW\n" % (2 - number))
        self.assertIn("also: 19 of 19 objects have no available replica", text)
        self.assertIn("\nlarder_keys_unreadable 19\n",
                      fetch("GET", cluster.url + "/admin/metrics").body.decode())

        # The counts recover with the volumes.
        for volume in cluster.volumes:
            volume.start()
        self.wait_copies(cluster, 0, 0, 0, 19)


if __name__ == "__main__":
    unittest.main()
