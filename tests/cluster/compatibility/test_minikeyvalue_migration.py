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

    def write_index(self, subvolumes_of_keys):
        """Writes an index as minikeyvalue would. The argument maps each key to the number of subvolumes
        with which it was placed."""
        records = {}
        for key, subvolumes in subvolumes_of_keys.items():
            places = placement(key, self.cluster.names(), subvolumes)[:self.cluster.replicas]
            records[key] = minikeyvalue.record(places, b"x")
        minikeyvalue.write_index(self.cluster.path("index"), records)

    def launch_master(self, subvolumes):
        """Launches a master with an empty log, and does not wait for it."""
        pathlib.Path(self.cluster.path("master.log")).write_text("")
        self.cluster.subvolumes = subvolumes
        return self.cluster.new_master().start(wait=False)

    def assert_master_starts(self, subvolumes):
        self.cluster.master = self.launch_master(subvolumes)
        self.cluster.master.wait_ready()
        self.cluster.master.stop()

    def log_of_refused_start(self, subvolumes):
        master = self.launch_master(subvolumes)
        self.addCleanup(master.kill)
        wait_for("the master refuses to start", lambda: not master.running(), explain=master.log_text)
        return master.log_text()

    def test_another_number_is_refused(self):
        for made_with, given in ((10, 4), (10, 20), (10, 1), (1, 10), (24, 10)):
            with self.subTest(made_with=made_with, given=given):
                self.write_index(dict.fromkeys(self.keys, made_with))

                log = self.log_of_refused_start(subvolumes=given)

                self.assertIn(f"made with --subvolumes {made_with}:", log)
                self.assert_master_starts(subvolumes=made_with)

    def test_a_store_that_has_used_two_numbers_starts_with_either(self):
        even_keys = self.keys[0::2]
        odd_keys = self.keys[1::2]
        self.write_index(dict.fromkeys(even_keys, 10) | dict.fromkeys(odd_keys, 4))

        self.assert_master_starts(subvolumes=10)
        self.assert_master_starts(subvolumes=4)


class CommandLineTest(ClusterTest):
    """The master accepts the command line that minikeyvalue's scripts use."""

    def run_master(self, *args, **options):
        return run_command(BIN + "/larder-master", "-port", "0", "-voltimeout", "60s", *args, **options)

    def test_a_rebalance_that_leaves_out_a_volume_is_refused(self):
        cluster = self.new_cluster(volumes=3, replicas=1)
        for number in range(10):
            self.expect(cluster.put("/%d" % number, "value"), 201)
        cluster.master.stop()
        first, second, third = cluster.names()
        options = ["-db", cluster.path("index"), "-replicas", "1"]

        # minikeyvalue emptied a volume that was left out. larder refuses, and names the command for that.
        refusal = self.run_master(*options, "-volumes", f"{first},{second}", "rebalance", exit_status=FAILURE)
        self.assertIn("larder drain " + third, refusal.stderr)

        self.run_master(*options, "-volumes", f"{first},{second},{third}", "rebalance")

    def test_v_for_verbose_is_accepted_anywhere(self):
        cluster = self.new_cluster(volumes=1, replicas=1)
        cluster.master.stop()

        program, *options = cluster.master.argv
        cluster.master.argv = [program, "-v", *options, "-v", "server"]
        cluster.start_master()

        self.expect(cluster.put("/a", "value"), 201)

    def test_v_before_a_list_of_volumes_means_volumes(self):
        cluster = self.new_cluster(volumes=1, replicas=1)
        self.expect(cluster.put("/a", "value"), 201)
        cluster.master.stop()

        position = cluster.master.argv.index("--volumes")
        cluster.master.argv[position] = "-v"
        cluster.start_master()

        self.expect(cluster.get("/a"), 200)

    def test_sighup_reopens_the_log(self):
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
        index = minikeyvalue.read_index(cluster.path("index"))
        model = minikeyvalue.Master(cluster.names(), replicas=2, index=index)
        for key in keys:
            response = model.get(key.encode())  # It returns a bare status if it does not redirect.
            self.assertEqual(getattr(response, "status", response), 200, key)
            self.assertEqual(response.body.decode(), "value of " + key)

        cluster.start_master()
