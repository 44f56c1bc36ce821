"""`larder status`, /admin/ready and refused writes agree on the store's true state, and say what to do."""
import contextlib
import http.client
import json
import os
import resource
import shutil
import subprocess
import unittest

from harness import SLOW, ClusterTest, fetch
from healing import wait_state
from masters import Masters, have_etcd
from minikeyvalue import MKVDB, write_index
from timing import real_timeouts
from waiting import wait_for


class VerdictTest(ClusterTest):
    def verdict(self, c, status):
        """Returns the first line of `larder status`, which must equal /admin/ready, and the remaining
        text."""
        done = c.larder("status")
        text = done.stdout.decode()
        first, _, rest = text.partition("\n")
        ready = fetch("GET", c.url + "/admin/ready")
        self.assertEqual(ready.body.decode().strip(), first)
        self.assertEqual(ready.status, 200 if first.startswith("ready") else 503)
        self.assertEqual(done.returncode, status, text + done.stderr.decode())
        self.assertRegex(rest, r"(?s)\nVOLUME .*\nkeys .*\nroom .*\nversion .*\nrequests\n")
        page = json.loads(c.larder("status", "--json").stdout)["status"]
        self.assertEqual(page["verdict"], first)
        self.assertEqual(page["ready"], ready.status == 200)
        metrics = fetch("GET", c.url + "/admin/metrics").body.decode()
        self.assertIn("\nlarder_ready %d\n" % page["ready"], metrics)
        return first, rest

    def wait_said(self, c, *words):
        """Waits for all the words, because several checks find the effects of one event at different
        times."""
        def is_said():
            said = fetch("GET", c.url + "/admin/ready").body.decode()
            return all(word in said for word in words)
        wait_for("/admin/ready says %r" % (words,), is_said)

    def wait_refused(self, c, *statuses):
        """Waits until a PUT is refused, and /admin/ready reports that."""
        wait_for("a write is refused", lambda: c.put(self.key(), "x").status in statuses)
        wait_for("the master knows", lambda: fetch("GET", c.url + "/admin/ready").status == 503)

    def test_volumes_that_are_down(self):
        c = self.new_cluster()
        self.assertEqual(self.verdict(c, 0)[0], "ready")

        # With one volume down, the status warns, but writes work.
        c.volumes[0].kill()
        wait_state(c, c.volumes[0], "down")
        first, rest = self.verdict(c, 1)
        self.assertRegex(first, r"^ready, but 1 volume is down \(%s\)" % c.names()[0])
        self.assertIn("Start the volume server", rest)
        self.expect(c.put("/k", "x"), 201)

        # With two down, the status and a refused write give the same reason.
        c.volumes[1].kill()
        wait_state(c, c.volumes[1], "down")
        self.wait_refused(c, 503)
        first, rest = self.verdict(c, 1)
        self.assertRegex(first, "^writes are refused: 2 volumes are down .*needs 2 available volumes$")
        self.assertIn(first, c.put("/other", "x").body.decode())
        self.assertIn("remove-volume", rest)

        # With all three down, reads are refused too.
        c.volumes[2].kill()
        wait_state(c, c.volumes[2], "down")
        self.assertRegex(self.verdict(c, 1)[0], "^writes and reads are refused: ")

    def test_damaged_values(self):
        c = self.new_cluster()
        self.expect(c.put("/k", b"x" * 5000), 201)
        with open(c.volumes[0].dir + "/" + c.files(c.volumes[0])[0], "r+b") as value:
            value.write(b"y")
        self.assertEqual(c.larder("scrub", "--wait").returncode, 0)
        wait_for("the master knows", lambda: fetch("GET", c.url + "/admin/ready").body != b"ready\n")
        # The corrupt replica counts as missing until it has been repaired.
        wait_for("the replica is back", lambda: c.files(c.volumes[0]))
        self.assertEqual(c.larder("repair", "--wait").returncode, 0)
        first, _ = self.verdict(c, 0)
        self.assertEqual(first, "ready, but 1 corrupt replica was quarantined (%s)" % c.names()[0])

    @unittest.skipUnless(os.path.exists(MKVDB), "needs mkvdb")
    def test_damaged_record(self):
        """The master finds the corrupt record without any request for its key."""
        c = self.new_cluster()
        self.expect(c.put("/good", "x"), 201)
        c.master.stop()
        write_index(c.path("index"), {b"/bad": "L1 what is this"})
        c.start_master()
        wait_for("it was met", lambda: c.admin("/admin/status")["damaged_records"] == 1)
        first, rest = self.verdict(c, 1)
        self.assertEqual(first, "ready, but some objects cannot be read: the index has corrupt "
                                "records (1)")
        self.assertIn("log lists them", rest)
        wait_for("the log lists the record", lambda: "/bad" in c.master.log_text())

    def test_restored_index(self):
        c = self.new_cluster()
        self.expect(fetch("POST", c.url + "/admin/reconcile?begin", b""), 204)
        self.wait_refused(c, 503)
        first, rest = self.verdict(c, 1)
        self.assertIn("restored", first)
        self.assertIn("larder verify --repair", rest)

    def test_disk_of_the_index_is_full(self):
        c = self.new_cluster(start=False)
        for volume in c.volumes:
            volume.start()
        c.master = c.new_master(options=["--reserve", "4000T"])
        c.start_master(ready=False)
        self.wait_refused(c, 507)
        wait_for("all volumes were asked",
                 lambda: "--reserve" in fetch("GET", c.url + "/admin/ready").body.decode())
        first, rest = self.verdict(c, 1)
        self.assertIn(c.path("index"), first)
        self.assertIn("Free up space", rest)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_all_disks_are_full(self):
        base = "/tmp/larder-status.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, True)
        with contextlib.ExitStack() as mounts:
            c = self.new_cluster(volumes=0, replicas=2, start=False)
            for i in range(2):
                path = "%s/%d" % (base, i)
                os.makedirs(path)
                done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "larder-test", path],
                                      stderr=subprocess.PIPE)
                if done.returncode:
                    self.skipTest("no mount here: %s" % done.stderr.decode())
                mounts.callback(subprocess.run, ["umount", "-l", path], check=True)
                c.new_volume(directory=path, options=["--reserve", "1M"])
            c.master = c.new_master()
            c.start_master()
            self.assertEqual(self.verdict(c, 0)[0], "ready")

            # Other files fill both disks. Writes get 507, and the status says what to do.
            for i, volume in enumerate(c.volumes):
                with open(volume.dir + "/other", "wb") as other:  # This file does not belong to the store.
                    other.write(b"x" * (3 << 20))
            self.wait_refused(c, 507)
            self.wait_said(c, "writes are refused: ", " 2 volumes are full ")
            _, rest = self.verdict(c, 1)
            self.assertRegex(rest, "'Add a disk' in larder-disks.*'larder uploads'")

            # Writes work again when those files are removed.
            for volume in c.volumes:
                os.unlink(volume.dir + "/other")
            c.wait_master_ready()
            # Each subvolume measures its own free space, and the store is ready before all of them have.
            wait_for("no disk is full", lambda: b" full" not in fetch("GET", c.url + "/admin/ready").body)
            self.expect(c.put("/again", "x"), 201)
            c.close()

    @unittest.skipUnless(have_etcd(), "needs etcd")
    @real_timeouts
    def test_etcd_is_away(self):
        c = Masters(masters=1, etcds=1)
        self.addCleanup(self._close, c)
        self.expect(c.put("/k", "x"), 201)
        c.etcds[0].kill()
        self.wait_refused(c, 503)
        self.wait_said(c, "writes and reads are refused: ",  # The status must not call this a pause.
                       "no connection to etcd at " + c.etcds[0].url)
        self.assertIn("majority", self.verdict(c, 1)[1])
        # If the master cannot even create a socket, etcd is not to blame.
        connection = http.client.HTTPConnection(c.master.address, timeout=60 * SLOW)
        self.addCleanup(connection.close)

        def ask():
            connection.request("GET", "/admin/ready")
            return connection.getresponse().read().decode()
        ask()
        limits = resource.prlimit(c.master.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(c.master.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        try:
            wait_for("the cause is named", lambda: "this master is out of file descriptors" in ask())
        finally:
            resource.prlimit(c.master.process.pid, resource.RLIMIT_NOFILE, limits)


class CensusTest(ClusterTest):
    def wait_copies(self, c, *copies):
        """Waits for a complete count with these numbers of keys that have 0, 1, 2 … reachable replicas."""
        def counted():
            census = c.admin("/admin/status")["census"]
            return census["whole"] and census["copies"] == list(copies) and census
        return wait_for("keys by copies are %s" % (copies,), counted)

    def test_keys_by_copies(self):
        c = self.new_cluster()
        self.expect(c.put("/k/0", b"x" * 5000), 201)
        self.expect(c.request("UNLINK", "/k/0"), 204)
        for i in range(1, 20):
            self.expect(c.put("/k/%d" % i, b"x" * 5000), 201)

        # The census and the estimate of the used space leave out the unlinked key.
        census = self.wait_copies(c, 0, 0, 0, 19)
        room = c.admin("/admin/status")["room"]
        self.assertEqual((room["values_estimate"], room["at_most"]), (19 * 5000, False))
        self.assertGreater(room["total"], room["free"])
        self.assertEqual((census["keys"], census["unlinked"], census["below"]), (19, 1, 0))
        self.assertEqual(c.larder("status").returncode, 0)

        # Each failed volume lowers every key's count by one.
        for i, left in enumerate(((0, 0, 19, 0), (0, 19, 0, 0), (19, 0, 0, 0))):
            c.volumes[i].kill()
            wait_state(c, c.volumes[i], "down")
            self.assertEqual(self.wait_copies(c, *left)["below"], 19)
            text = c.larder("status").stdout.decode()
            self.assertRegex(text, r"\n  %d replicas? +19 keys +<- TOO FEW\n" % (2 - i))
        self.assertIn("also: 19 of 19 objects have no available replica", text)
        self.assertIn("\nlarder_keys_unreadable 19\n",
                      fetch("GET", c.url + "/admin/metrics").body.decode())

        # The counts recover with the volumes.
        for volume in c.volumes:
            volume.start()
        self.wait_copies(c, 0, 0, 0, 19)


if __name__ == "__main__":
    unittest.main()
