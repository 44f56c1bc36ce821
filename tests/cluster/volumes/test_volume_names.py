"""Commands take a machine's name or a directory, and warn before a change that harms the store.

on_terminal() runs a command on a terminal, types `answer` or an empty line, and returns the exit status and
the screen. Exit status 2 means a usage error. To retire a machine is to drain and remove all its volumes.
"""
import os
import socket

from command_runner import run_larder
from console import Console
from harness import ClusterTest, free_port
from terminals import on_terminal
from timing import racing
from waiting import wait_for


class NamesTest(ClusterTest):
    def volumes(self, member="state"):
        """Returns this member of each volume's entry in /admin/volumes."""
        return [volume[member] for volume in self.cluster.admin("/admin/volumes")["volumes"]]

    def start(self, **layout):
        """Starts self.cluster, and stores five objects."""
        cluster = self.cluster = self.new_cluster(master_options=["--grace", "0s"], **layout)
        wait_for("the volumes have said where they are", lambda: all(self.volumes("dir")))
        for number in range(5):
            self.expect(cluster.put(f"/k{number}", "x"), 201)
        return cluster

    def test_the_names_of_a_volume(self):
        cluster = self.start(volumes=3, replicas=3)
        host, first = socket.gethostname(), cluster.volumes[0]
        directory = os.path.realpath(first.dir)

        # A directory or an address names one volume, and the machine's name stands for all three.
        # `drain --stop` changes nothing here, and only shows which volumes a name selects.
        for name in (directory, directory + "/", f"{host.upper()}:{directory}", f"127.0.0.1:{directory}"):
            self.assertEqual(cluster.run_larder("drain", "--stop", name).stdout,
                             first.address + ": the volume is not draining\n")
        self.assertEqual(cluster.run_larder("drain", "--stop", first.address).stdout,
                         "the volume is not draining\n")
        self.assertEqual(cluster.run_larder("drain", "--stop", host).stdout.count("not draining"), 3)
        cluster.run_larder("add-volume", "--weight", "2", directory)
        self.assertEqual(sorted(self.volumes("weight")), [1, 1, 2])

        # For an unknown name, the command lists the volumes.
        unknown = "elsewhere", "/", os.path.dirname(directory), directory[:-1], "elsewhere:" + directory
        for name in unknown:
            refusal = cluster.run_larder("remove-volume", "--lost", name, exit_status=2).stderr
            self.assertIn(f"  {host}:{directory}  {first.address}\n", refusal)
        self.assertIn(first.address,
                      cluster.run_larder("verify", "--without", "elsewhere", exit_status=2).stderr)

        # A command that needs another kind of name says which.
        self.assertIn("the port is missing", cluster.run_larder("add-volume", host, exit_status=2).stderr)
        self.assertIn("not a machine's name", cluster.run_larder("retire", directory, exit_status=2).stderr)
        self.assertIn("full path of a directory",
                      cluster.run_larder("drain", "./disk1", exit_status=2).stderr)
        refusal = cluster.run_larder("rebalance", "--volumes", host, exit_status=2).stderr
        self.assertIn("Use HOST:PORT", refusal)
        self.assertNotIn("drain", refusal)
        self.assertEqual(len(self.volumes()), 3)
        self.assertNotIn("draining", self.volumes())

    def test_without_a_master_only_an_impossible_name_is_a_usage_error(self):
        no_master = f"127.0.0.1:{free_port()}"
        for name in ("store1:99999", "", "./disk1", "http://", "http://store1", "store1"):
            for command in ("drain", "remove-volume", "retire"):
                # A valid name fails only for lack of a master, with 1. `retire` accepts no URL.
                is_valid = name == "store1" or (name == "http://store1" and command != "retire")
                run_larder("-m", no_master, command, name, exit_status=1 if is_valid else 2)

    def test_a_harmful_change_needs_a_confirmation(self):
        cluster = self.start(volumes=3, replicas=3)
        host, first = socket.gethostname(), cluster.volumes[0]
        directory = os.path.realpath(first.dir)

        # Each of these commands would leave too few volumes, so it warns and changes nothing.
        self.assertIn("cannot be recreated",
                      cluster.run_larder("retire", "--yes", host, exit_status=1).stderr)
        for command in (["drain"], ["remove-volume", "--lost"]):
            status, screen = on_terminal(cluster, *command, directory)
            self.assertEqual(status, 1)
            self.assertRegex(screen, r"(?s)cannot be recreated.*\[y/N\].*nothing was changed")
        self.assertIn("is running", screen)
        _, screen = on_terminal(cluster, "remove-volume", "--lost", host, answer="n")
        self.assertIn("would have 0 left", screen)
        self.assertEqual(len(self.volumes()), 3)
        self.assertNotIn("draining", self.volumes())

        # The drain begins after the answer "y", or with --yes.
        for options, answer in (([], "y"), (["--yes"], "n")):
            status, _ = on_terminal(cluster, "drain", "--no-wait", *options, directory, answer=answer)
            self.assertEqual(status, 0)
            wait_for("the volume drains", lambda: "draining" in self.volumes())
            self.assertEqual(cluster.run_larder("drain", "--stop", first.address).stdout,
                             "the drain is canceled\n")

    def test_a_dead_volume_is_named_by_its_directory(self):
        cluster = self.start(volumes=3, replicas=3)
        dead = cluster.volumes[0]
        directory = os.path.realpath(dead.dir)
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
        cluster = self.start(volumes=2, replicas=2)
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
        self.assertEqual(self.volumes(), ["up", "up"])
        # These are the 5 objects of start(), and the 20 above.
        self.assertIn("25 keys", cluster.run_larder("verify", "--deep").stdout)

    def test_retire_does_not_clear_the_disks_while_another_volume_is_offline(self):
        cluster = self.start(volumes=3, replicas=2)
        leaving, offline = cluster.new_volume(), cluster.volumes[0]
        cluster.run_larder("add-volume", f"localhost:{leaving.port}")
        offline.kill()
        wait_for("it is down", lambda: "down" in self.volumes())

        retired = cluster.run_larder("retire", "localhost")
        self.assertIn(f"because the volume {offline.address} is down", retired.stderr)
        self.assertNotIn("--without", retired.output)
        self.assertIn("Do not erase the disks of localhost yet", retired.stdout)

    def test_an_offline_volume_is_no_destination(self):
        cluster = self.start(volumes=3, replicas=2)
        cluster.volumes[2].kill()
        wait_for("it is down", lambda: "down" in self.volumes())
        status, screen = on_terminal(cluster, "drain", cluster.volumes[0].address)
        self.assertEqual(status, 1)
        self.assertIn("Start the volumes that are offline", screen)

    def test_the_only_replica(self):
        cluster = self.start(volumes=2, replicas=1)
        dead = cluster.volume_of(cluster.places_with("/k0")[0])
        with racing():  # The master may still take the volume for a running one.
            dead.kill()
            removal = cluster.run_larder("remove-volume", "--lost", "--yes", dead.address)
        self.assertIn("cannot be re-replicated", removal.stdout)
        self.assertIn("will be lost", removal.stderr)
