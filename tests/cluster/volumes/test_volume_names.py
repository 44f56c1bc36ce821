"""Commands take a machine's name or a directory, and warn before a change that harms the store.

on_terminal() runs a command on a terminal, types `answer` or an empty line, and returns the exit status and
the screen. To retire a machine is to drain and remove all its volumes.
"""
import os
import socket

from access import file_with
from command_runner import run_larder
from console import Console
from harness import ClusterTest, free_port
from http_relay import HttpRelay
from terminals import on_terminal
from timing import racing
from waiting import wait_for

HOST = socket.gethostname()  # All volumes are on this machine.
FAILED = 1
USAGE_ERROR = 2


def directory_of(volume):
    return os.path.realpath(volume.dir)


class NamesTest(ClusterTest):
    def volume_entries(self):
        return self.cluster.admin("/admin/volumes")["volumes"]

    def states(self):
        return [entry["state"] for entry in self.volume_entries()]

    def store_with_five_objects(self, **layout):
        """Starts and returns self.cluster, which has the objects /k0 to /k4."""
        self.cluster = self.new_cluster(master_options=["--grace", "0s"], **layout)
        wait_for("the master knows the volumes' directories",
                 lambda: all(entry["dir"] for entry in self.volume_entries()))
        for number in range(5):
            self.expect(self.cluster.put(f"/k{number}", "x"), 201)
        return self.cluster

    def assert_all_three_volumes_stay(self):
        self.assertEqual(len(self.states()), 3)
        self.assertNotIn("draining", self.states())

    def test_a_directory_an_address_or_a_machine_selects_volumes(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)
        first = cluster.volumes[0]
        directory = directory_of(first)

        def stop_drain(name):
            """This changes nothing here, and only shows which volumes a name selects."""
            return cluster.run_larder("drain", "--stop", name).stdout

        # A directory or an address names one volume, and the machine's name stands for all three.
        for name in (directory, directory + "/", f"{HOST.upper()}:{directory}", f"127.0.0.1:{directory}"):
            self.assertEqual(stop_drain(name), first.address + ": the volume is not draining\n")
        self.assertEqual(stop_drain(first.address), "the volume is not draining\n")
        self.assertEqual(stop_drain(HOST).count("not draining"), 3)

        # add-volume accepts the directory of an existing volume too.
        cluster.run_larder("add-volume", "--weight", "2", directory)
        self.assertCountEqual([entry["weight"] for entry in self.volume_entries()], [1, 1, 2])

    def test_an_unknown_name_gets_a_list_of_the_volumes(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)
        first = cluster.volumes[0]
        directory = directory_of(first)
        unknown_names = {"another machine": "elsewhere",
                         "the root directory": "/",
                         "the parent directory": os.path.dirname(directory),
                         "an incomplete directory": directory[:-1],
                         "the directory on another machine": "elsewhere:" + directory}

        for case, name in unknown_names.items():
            with self.subTest(case):
                refusal = cluster.run_larder("remove-volume", "--lost", name, exit_status=USAGE_ERROR)
                self.assertIn(f"  {HOST}:{directory}  {first.address}\n", refusal.stderr)
        refusal = cluster.run_larder("verify", "--without", "elsewhere", exit_status=USAGE_ERROR)
        self.assertIn(first.address, refusal.stderr)

        self.assert_all_three_volumes_stay()

    def test_a_command_that_needs_another_kind_of_name_says_which(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)

        refusal = cluster.run_larder("add-volume", HOST, exit_status=USAGE_ERROR)
        self.assertIn("the port is missing", refusal.stderr)

        refusal = cluster.run_larder("retire", directory_of(cluster.volumes[0]), exit_status=USAGE_ERROR)
        self.assertIn("not a machine's name", refusal.stderr)

        refusal = cluster.run_larder("drain", "./disk1", exit_status=USAGE_ERROR)
        self.assertIn("full path of a directory", refusal.stderr)

        refusal = cluster.run_larder("rebalance", "--volumes", HOST, exit_status=USAGE_ERROR)
        self.assertIn("Use HOST:PORT", refusal.stderr)
        self.assertNotIn("drain", refusal.stderr)

        self.assert_all_three_volumes_stay()

    def test_without_a_master_only_an_impossible_name_is_a_usage_error(self):
        no_master = f"127.0.0.1:{free_port()}"

        for command in ("drain", "remove-volume", "retire"):
            for impossible_name in ("store1:99999", "", "./disk1", "http://"):
                run_larder("-m", no_master, command, impossible_name, exit_status=USAGE_ERROR)
            # A valid name fails only for lack of a master.
            run_larder("-m", no_master, command, "store1", exit_status=FAILED)

        # A URL is a valid name, except for `retire`.
        run_larder("-m", no_master, "drain", "http://store1", exit_status=FAILED)
        run_larder("-m", no_master, "remove-volume", "http://store1", exit_status=FAILED)
        run_larder("-m", no_master, "retire", "http://store1", exit_status=USAGE_ERROR)

    def test_a_change_that_leaves_too_few_volumes_is_not_made_without_a_confirmation(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)
        directory = directory_of(cluster.volumes[0])
        warning_and_question = r"(?s)cannot be recreated.*\[y/N\].*nothing was changed"

        refusal = cluster.run_larder("retire", "--yes", HOST, exit_status=FAILED)
        self.assertIn("cannot be recreated", refusal.stderr)

        status, screen = on_terminal(cluster, "drain", directory)
        self.assertEqual(status, FAILED)
        self.assertRegex(screen, warning_and_question)

        status, screen = on_terminal(cluster, "remove-volume", "--lost", directory)
        self.assertEqual(status, FAILED)
        self.assertRegex(screen, warning_and_question)
        self.assertIn("is running", screen)

        _, screen = on_terminal(cluster, "remove-volume", "--lost", HOST, answer="n")
        self.assertIn("would have 0 left", screen)

        self.assert_all_three_volumes_stay()

    def test_a_harmful_drain_begins_after_a_confirmation(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)
        first = cluster.volumes[0]

        def wait_for_drain_and_cancel_it():
            wait_for("the volume drains", lambda: "draining" in self.states())
            cancellation = cluster.run_larder("drain", "--stop", first.address)
            self.assertEqual(cancellation.stdout, "the drain is canceled\n")

        status, _ = on_terminal(cluster, "drain", "--no-wait", directory_of(first), answer="y")
        self.assertEqual(status, 0)
        wait_for_drain_and_cancel_it()

        # With --yes, the answer does not matter.
        status, _ = on_terminal(cluster, "drain", "--no-wait", "--yes", directory_of(first), answer="n")
        self.assertEqual(status, 0)
        wait_for_drain_and_cancel_it()

    def test_a_dead_volume_is_named_by_its_directory(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=3)
        dead = cluster.volumes[0]
        directory = directory_of(dead)
        cluster.wait_idle()
        dead.kill()
        with Console(cluster) as console:
            console.wait_for_text("5 objects had too few replicas")
            self.assertNotIn("No object is waiting", console.text())

        # The directory has the same effect as the address.
        by_address = cluster.run_larder("verify", "--without", dead.address, exit_status=(0, 1))
        by_name = cluster.run_larder("verify", "--without", directory, exit_status=by_address.exit_status)
        self.assertIn("5 keys", by_name.stdout)

        # Giving the volume up warns that the other two cannot hold three replicas.
        removal = cluster.run_larder("remove-volume", "--lost", directory)
        self.assertIn("cannot be re-replicated", removal.stdout)
        self.assertIn("cannot be recreated", removal.stderr)
        self.assertNotIn("is running", removal.stderr)

        # A new volume lets the repair finish.
        with racing():  # The next command must wait for the repair itself.
            cluster.run_larder("add-volume", cluster.new_volume().address)
        status, screen = on_terminal(cluster, "repair")
        self.assertEqual(status, 0)
        self.assertNotIn("under-replicated", screen)
        self.assertIn("the repair is finished", screen.splitlines()[-1])

    def test_a_retired_machine_may_be_switched_off(self):
        cluster = self.store_with_five_objects(volumes=2, replicas=2)
        leaving = [cluster.new_volume(), cluster.new_volume()]
        # The others are at 127.0.0.1, so "localhost" counts as another machine.
        for volume in leaving:
            cluster.run_larder("add-volume", f"localhost:{volume.port}")
        keys = [f"/spread{number}" for number in range(20)]
        for key in keys:
            self.expect(cluster.put(key, key), 201)
        self.assertTrue(any(map(cluster.files, leaving)))

        report = cluster.run_larder("retire", "localhost").stdout
        self.assertEqual(report.count("the volume is removed"), 2)
        self.assertIn("localhost is retired, and may be switched off", report.splitlines()[-1])

        for volume in leaving:
            volume.kill()
        self.assertEqual(self.states(), ["up", "up"])
        verification = cluster.run_larder("verify", "--deep")
        self.assertIn(f"{5 + len(keys)} keys", verification.stdout)

    def test_a_machine_that_gains_a_volume_during_its_drain_is_retired_by_the_next_run(self):
        cluster = self.store_with_five_objects(volumes=2, replicas=2)
        early, late = cluster.new_volume(), cluster.new_volume()
        cluster.run_larder("add-volume", f"localhost:{early.port}")

        def add_the_late_volume(request):
            if request.path == "/admin/drain":
                cluster.run_larder("add-volume", f"localhost:{late.port}")

        relay = self.enterContext(HttpRelay(cluster.master.address, before=add_the_late_volume))
        first_run = cluster.run_larder("retire", "localhost", master=relay.url, exit_status=FAILED)
        self.assertIn("another volume of localhost has joined the store", first_run.stderr)
        self.assertNotIn("may be switched off", first_run.output)

        second_run = cluster.run_larder("retire", "localhost")
        self.assertEqual(second_run.stdout.count("the volume is removed"), 2)
        self.assertEqual(self.states(), ["up", "up"])

    def test_retire_does_not_clear_the_disks_while_another_volume_is_offline(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=2)
        leaving = cluster.new_volume()
        cluster.run_larder("add-volume", f"localhost:{leaving.port}")
        offline = cluster.volumes[0]
        offline.kill()
        wait_for("the volume is down", lambda: "down" in self.states())

        retired = cluster.run_larder("retire", "localhost")
        self.assertIn(f"because the volume {offline.address} is down", retired.stderr)
        self.assertNotIn("--without", retired.output)
        self.assertIn("Do not erase the disks of localhost yet", retired.stdout)

    def test_retire_says_once_that_its_check_needs_the_cluster_secret(self):
        secret = ["--secret", file_with("a cluster secret that is long enough\n")]
        admin = ["--credentials", file_with("root secret admin\n")]
        cluster = self.new_cluster(volumes=2, replicas=2, master_options=[*secret, *admin],
                                   volume_options=secret)
        leaving = cluster.new_volume()
        cluster.run_larder("add-volume", *secret, f"localhost:{leaving.port}")

        retired = cluster.run_larder("retire", *admin, "localhost")

        self.assertEqual(retired.stderr.count("larder: "), 1, retired)
        self.assertIn("cannot be listed without the cluster secret", retired.stderr)
        self.assertIn("Do not erase the disks of localhost yet", retired.stdout)

    def test_an_offline_volume_is_no_destination(self):
        cluster = self.store_with_five_objects(volumes=3, replicas=2)
        cluster.volumes[2].kill()
        wait_for("the volume is down", lambda: "down" in self.states())

        status, screen = on_terminal(cluster, "drain", cluster.volumes[0].address)

        self.assertEqual(status, FAILED)
        self.assertIn("Start the volumes that are offline", screen)

    def test_giving_up_the_only_replica_warns_of_the_loss(self):
        cluster = self.store_with_five_objects(volumes=2, replicas=1)
        dead = cluster.volume_of(cluster.places_with("/k0")[0])

        with racing():  # The master may still take the volume for a running one.
            dead.kill()
            removal = cluster.run_larder("remove-volume", "--lost", "--allow-loss", dead.address)

        self.assertIn("cannot be re-replicated", removal.stdout)
        self.assertIn("will be lost", removal.stderr)
