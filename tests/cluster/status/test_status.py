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


def ready_text(cluster):
    return fetch("GET", cluster.url + "/admin/ready").body.decode()


def kill_and_wait_until_down(cluster, volume):
    volume.kill()
    wait_state(cluster, volume, "down")


class VerdictTest(ClusterTest):
    def checked_status(self, cluster, exit_status=0):
        """Returns the verdict of `larder status`, and the details below it. Checks that /admin/ready, the
        JSON and the metrics agree with the verdict."""
        status = cluster.run_larder("status", exit_status=exit_status)
        verdict, _, details = status.stdout.partition("\n")
        is_ready = verdict.startswith("ready")
        self.assertRegex(details, r"(?s)\nVOLUME .*\nkeys .*\nroom .*\nversion .*\nrequests\n")

        ready = fetch("GET", cluster.url + "/admin/ready")
        self.assertEqual(ready.body.decode().strip(), verdict)
        self.assertEqual(ready.status, 200 if is_ready else 503)

        page = cluster.run_larder("status", "--json").json()["status"]
        self.assertEqual(page["verdict"], verdict)
        self.assertEqual(page["ready"], is_ready)

        metrics = fetch("GET", cluster.url + "/admin/metrics").body.decode()
        self.assertIn(f"\nlarder_ready {int(is_ready)}\n", metrics)
        return verdict, details

    def wait_ready_says(self, cluster, *words):
        """Waits for all the words, because several checks find the effects of one event at different
        times."""
        def is_said():
            said = ready_text(cluster)
            return all(word in said for word in words)
        wait_for("/admin/ready says %r" % (words,), is_said)

    def wait_refused(self, cluster, status):
        """Waits until a PUT is refused with this status, and /admin/ready reports a refusal."""
        wait_for("a write is refused", lambda: cluster.put(self.key(), "x").status == status)
        wait_for("the master knows", lambda: fetch("GET", cluster.url + "/admin/ready").status == 503)

    def test_a_frozen_volume_server_is_not_blamed_on_its_disk(self):
        cluster = self.new_cluster(volumes=1, master_options=["--voltimeout", "1s"])
        frozen, = cluster.volumes
        frozen.pause()
        self.addCleanup(frozen.resume)
        wait_state(cluster, frozen, "down")

        details = cluster.run_larder("status", exit_status=1).stdout

        self.assertRegex(details, "The volume server of .* has not responded .* process is stopped")
        self.assertNotIn("disk replace", details)

    def test_the_verdict_worsens_with_each_volume_that_is_down(self):
        cluster = self.new_cluster(volumes=3, replicas=3)
        first, second, third = cluster.volumes
        verdict, _ = self.checked_status(cluster)
        self.assertEqual(verdict, "ready")

        # With one volume down, the status warns, but writes work.
        kill_and_wait_until_down(cluster, first)
        verdict, details = self.checked_status(cluster, exit_status=1)
        self.assertRegex(verdict, rf"^ready, but 1 volume is down \({first.address}\)")
        self.assertIn("Start the volume server", details)
        self.expect(cluster.put("/k", "x"), 201)

        # With two down, the status and a refused write give the same reason.
        kill_and_wait_until_down(cluster, second)
        self.wait_refused(cluster, 503)
        verdict, details = self.checked_status(cluster, exit_status=1)
        self.assertRegex(verdict, "^writes are refused: 2 volumes are down .*needs 2 available volumes$")
        self.assertIn("remove-volume", details)
        refusal = cluster.put("/other", "x")
        self.assertIn(verdict, refusal.body.decode())

        # With all three down, reads are refused too.
        kill_and_wait_until_down(cluster, third)
        verdict, _ = self.checked_status(cluster, exit_status=1)
        self.assertRegex(verdict, "^writes and reads are refused: ")

    def test_a_quarantined_replica_is_reported(self):
        """A volume quarantines a corrupt replica: it moves the file to where it is no longer served."""
        cluster = self.new_cluster()
        volume = cluster.volumes[0]
        self.expect(cluster.put("/k", b"x" * 5000), 201)
        [name] = cluster.files(volume)
        with open(os.path.join(volume.dir, name), "r+b") as replica:
            replica.write(b"y")

        cluster.run_larder("scrub", "--wait")
        wait_for("the master knows", lambda: ready_text(cluster) != "ready\n")
        # The corrupt replica counts as missing until it has been repaired.
        wait_for("the replica is back", lambda: cluster.files(volume))
        cluster.run_larder("repair", "--wait")

        verdict, _ = self.checked_status(cluster)
        self.assertEqual(verdict, f"ready, but 1 corrupt replica was quarantined ({volume.address})")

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
        verdict, details = self.checked_status(cluster, exit_status=1)
        self.assertEqual(verdict, "ready, but some objects cannot be read: the index has corrupt records (1)")
        self.assertIn("log lists them", details)
        wait_for_log(cluster.master, "/bad")

    def test_a_restored_index_is_reported_with_the_command_that_repairs_it(self):
        cluster = self.new_cluster()
        # This request marks the index as restored from a backup, which stops all writes.
        self.expect(fetch("POST", cluster.url + "/admin/reconcile?begin", b""), 204)
        self.wait_refused(cluster, 503)
        verdict, details = self.checked_status(cluster, exit_status=1)
        self.assertIn("restored", verdict)
        self.assertIn("larder verify --repair", details)

    def test_a_full_index_disk_is_reported(self):
        cluster = self.new_cluster(start=False)
        for volume in cluster.volumes:
            volume.start()
        # No disk has that much free space.
        cluster.master = cluster.new_master(options=["--reserve", "4000T"])
        cluster.start_master(ready=False)
        self.wait_refused(cluster, 507)
        # /admin/ready may give another reason until the master has checked all volumes.
        self.wait_ready_says(cluster, "--reserve")

        verdict, details = self.checked_status(cluster, exit_status=1)
        self.assertIn(cluster.path("index"), verdict)
        self.assertIn("Free up space", details)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_full_disks_are_reported_until_they_have_space_again(self):
        base = "/tmp/larder-status.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, ignore_errors=True)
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
            verdict, _ = self.checked_status(cluster)
            self.assertEqual(verdict, "ready")

            # Other files fill the 3 MiB above each disk's reserve. The status says what to do.
            for volume in cluster.volumes:
                with open(volume.dir + "/other", "wb") as other:  # This file does not belong to the store.
                    other.write(b"x" * (3 << 20))
            self.wait_refused(cluster, 507)
            self.wait_ready_says(cluster, "writes are refused: ", " 2 volumes are full ")
            _, details = self.checked_status(cluster, exit_status=1)
            self.assertRegex(details, "'Add a disk' in larder-disks.*'larder uploads'")

            # Writes work again when those files are removed.
            for volume in cluster.volumes:
                os.unlink(volume.dir + "/other")
            cluster.wait_master_ready()
            # Each subvolume measures its own free space, and the store is ready before all of them have.
            wait_for("no disk is full", lambda: " full" not in ready_text(cluster))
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
        _, details = self.checked_status(cluster, exit_status=1)
        self.assertIn("majority", details)

        # If the master cannot even create a socket, etcd is not to blame.
        connection = http.client.HTTPConnection(cluster.master.address, timeout=60 * SLOW)
        self.addCleanup(connection.close)

        def readiness():
            connection.request("GET", "/admin/ready")
            return connection.getresponse().read().decode()

        readiness()  # This opens the connection while the master can still accept one.

        # The three standard streams use up a limit of 3 descriptors.
        soft_limit, hard_limit = resource.prlimit(cluster.master.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(cluster.master.pid, resource.RLIMIT_NOFILE, (3, hard_limit))
        try:
            wait_for("the cause is named", lambda: "this master is out of file descriptors" in readiness())
        finally:
            resource.prlimit(cluster.master.pid, resource.RLIMIT_NOFILE, (soft_limit, hard_limit))


class CensusTest(ClusterTest):
    def wait_for_census(self, cluster, keys, replicas):
        """Waits for a complete census in which all `keys` keys have `replicas` available replicas."""
        # "copies" lists how many keys have 0, 1, 2 and 3 available replicas.
        expected = [0, 0, 0, 0]
        expected[replicas] = keys

        def census_if_expected():
            census = cluster.admin("/admin/status")["census"]
            return census if census["whole"] and census["copies"] == expected else None
        return wait_for(f"{keys} keys have {replicas} replicas", census_if_expected)

    def test_the_census_follows_the_volumes_that_fail_and_return(self):
        keys = 19
        size = 5000
        cluster = self.new_cluster(volumes=3, replicas=3)
        self.expect(cluster.put("/k/0", b"x" * size), 201)
        self.expect(cluster.request("UNLINK", "/k/0"), 204)
        for number in range(1, keys + 1):
            self.expect(cluster.put(f"/k/{number}", b"x" * size), 201)

        # The census leaves out the unlinked key. "below" counts the under-replicated keys.
        census = self.wait_for_census(cluster, keys, replicas=3)
        self.assertEqual(census["keys"], keys)
        self.assertEqual(census["unlinked"], 1)
        self.assertEqual(census["below"], 0)
        cluster.run_larder("status", exit_status=0)

        # So does the estimate of the used space. "at_most" would mean that it is only an upper bound.
        space = cluster.admin("/admin/status")["room"]
        self.assertEqual(space["values_estimate"], keys * size)
        self.assertIs(space["at_most"], False)
        self.assertGreater(space["total"], space["free"])

        # Each failed volume takes one replica from every key.
        for volume, replicas_left in zip(cluster.volumes, (2, 1, 0), strict=True):
            kill_and_wait_until_down(cluster, volume)
            census = self.wait_for_census(cluster, keys, replicas=replicas_left)
            self.assertEqual(census["below"], keys)
            status = cluster.run_larder("status", exit_status=1).stdout
            self.assertRegex(status, rf"\n  {replicas_left} replicas? +{keys} keys +<- TOO FEW\n")

        # Now no object can be read.
        self.assertIn(f"also: {keys} of {keys} objects have no available replica", status)
        metrics = fetch("GET", cluster.url + "/admin/metrics").body.decode()
        self.assertIn(f"\nlarder_keys_unreadable {keys}\n", metrics)

        # The counts recover with the volumes.
        for volume in cluster.volumes:
            volume.start()
        self.wait_for_census(cluster, keys, replicas=3)


if __name__ == "__main__":
    unittest.main()
