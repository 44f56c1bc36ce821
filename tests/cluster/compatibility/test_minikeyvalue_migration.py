"""Stores that minikeyvalue has created, with various options, and stores that return to minikeyvalue."""
import os
import pathlib
import signal

import minikeyvalue
from command_runner import FAILURE, run_command
from harness import BIN, ClusterTest, placement
from waiting import wait_for


class SubvolumesTest(ClusterTest):
    """--subvolumes must be the number that the store was created with, which only its records show."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=2, replicas=2)
        self.cluster.master.stop()
        self.keys = [b"/key/%d" % number for number in range(50)]

    def write_index(self, *numbers):
        """Writes an index whose keys are placed with each of these numbers of subvolumes in turn."""
        names = self.cluster.names()
        minikeyvalue.write_index(self.cluster.path("index"), {
            key: minikeyvalue.record(placement(key, names, numbers[position % len(numbers)])[:2], b"x")
            for position, key in enumerate(self.keys)})

    def start_with(self, number):
        """Starts a master with this --subvolumes. Returns its log if it refuses to start, and otherwise
        None."""
        pathlib.Path(self.cluster.path("master.log")).write_text("")
        self.cluster.subvolumes = number
        self.cluster.master = self.cluster.new_master()
        self.cluster.master.start(wait=False)
        try:
            self.cluster.master.wait_ready()
        except AssertionError:
            self.cluster.master.process.wait(30)
            log = self.cluster.master.log_text()
            self.cluster.master = None
            return log
        self.cluster.master.stop()
        return None

    def test_another_number_is_refused(self):
        for made_with, given in ((10, 4), (10, 20), (10, 1), (1, 10), (24, 10)):
            with self.subTest(made_with=made_with, given=given):
                self.write_index(made_with)
                self.assertIn("made with --subvolumes %d:" % made_with, self.start_with(given) or "")
                self.assertIsNone(self.start_with(made_with))

    def test_a_store_that_has_used_two_numbers_starts_with_either(self):
        self.write_index(10, 4)
        self.assertIsNone(self.start_with(10))
        self.assertIsNone(self.start_with(4))


class CommandLineTest(ClusterTest):
    """The master accepts the command line that minikeyvalue's scripts use."""

    def run_master(self, *args, **options):
        return run_command(BIN + "/larder-master", "-port", "0", "-voltimeout", "60s", *args, **options)

    def test_rebalance_to_fewer_volumes(self):
        cluster = self.new_cluster(volumes=3, replicas=1)
        for number in range(10):
            self.expect(cluster.put("/%d" % number, "value"), 201)
        cluster.master.stop()
        common = ["-db", cluster.path("index"), "-replicas", "1", "-volumes"]

        # minikeyvalue emptied a volume that was left out. larder refuses, and names the command for that.
        refused = self.run_master(*common, ",".join(cluster.names()[:2]), "rebalance", exit_status=FAILURE)
        self.assertIn("larder drain " + cluster.names()[2], refused.stderr)
        self.run_master(*common, ",".join(cluster.names()), "rebalance")

    def test_verbose(self):
        cluster = self.new_cluster(volumes=1, replicas=1)
        cluster.master.stop()

        # minikeyvalue's -v, for verbose, is accepted anywhere.
        argv = cluster.master.argv
        cluster.master.argv = argv[:1] + ["-v"] + argv[1:] + ["-v", "server"]
        cluster.start_master()
        self.expect(cluster.put("/a", "value"), 201)
        cluster.master.stop()

        # Before a list of volumes, -v stands for --volumes.
        at = argv.index("--volumes")
        cluster.master.argv = argv[:at] + ["-v"] + argv[at + 1:]
        cluster.start_master()
        self.expect(cluster.get("/a"), 200)

    def test_hangup(self):
        """logrotate renames the log, and then sends SIGHUP."""
        cluster = self.new_cluster(volumes=1, replicas=1)
        self.assertIn("event=listening", cluster.master.log_text())

        os.rename(cluster.master.log, cluster.path("master.log.1"))
        cluster.master.process.send_signal(signal.SIGHUP)
        wait_for("the log has its name again", lambda: os.path.exists(cluster.master.log))
        self.expect(cluster.put("/a", "value"), 201)


class BackTest(ClusterTest):
    """A model of minikeyvalue's master reads what larder has written."""

    def test_reused_keys_and_keys_with_a_question_mark_are_found(self):
        cluster = self.new_cluster(volumes=3, replicas=2)
        keys = ["/again", "/page?id=7", "/page?id=8", "/a/b?c=d"]

        # Each key is stored, unlinked and stored again.
        for key in keys:
            self.expect(cluster.put(key, "old"), 201)
            self.expect(cluster.request("UNLINK", key), 204)
            self.soon(lambda key=key: cluster.put(key, "value of " + key), 201)
            self.assertEqual(self.expect(cluster.get(key), 200).body.decode(), "value of " + key)

        # minikeyvalue finds the newest objects with larder's index.
        cluster.wait_idle()
        cluster.master.stop()
        theirs = minikeyvalue.Master(cluster.names(), replicas=2,
                                     index=minikeyvalue.read_index(cluster.path("index")))
        for key in keys:
            response = theirs.get(key.encode())
            self.assertEqual(getattr(response, "status", response), 200, key)
            self.assertEqual(response.body.decode(), "value of " + key)

        cluster.start_master()
