"""`larder server --sole-master` continues a store that has lost its quorum for good.

That is called a takeover. The status calls the machine's index "restored" until `larder verify --repair` has
reconciled it with the disks. await_sole() waits until its first argument has the only master.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. Machine N is
storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. `self.stored` has the objects
that the store must have. assert_serves() writes one more object through a machine, and reads them all back.
"""
import shutil
import signal

from command_runner import ANY
from failover import FailoverTest, roster, status
from supervised import objects
from timing import racing, real_timeouts
from waiting import wait_for


class SoleMaster(FailoverTest):
    def test_is_refused_while_the_store_works(self):
        first, second, third = self.start_cluster()

        third.stop()
        self.assertIn("responds, and has an index",
                      third.run("a", "--sole-master", "--replicas", "1", status=1))

        # The option is not accepted in a file, where it would apply at every start.
        (third / "server.conf").write_text("sole-master\n")
        self.assert_refused(third, ["a", "--config", "server.conf"], "on the command line, once", status=2)

        third.start("a")
        self.await_cluster(first, second, third)
        # The refused --replicas 1 has had no effect.
        self.assertEqual(status(third)["replicas"], 3)

    @real_timeouts
    def test_two_machines_are_lost(self):
        """The survivor's master has missed writes that reached its disk."""
        first, second, third = self.start_cluster()

        # The third machine's index is copied before the later writes.
        third.catch_up()
        third.stop()
        for name in ("index", "etcd"):
            shutil.copytree(third / "a" / name, third / name)
        third.start("a")
        self.await_cluster(first, second, third)
        self.stored |= self.fill(first, objects(5, "/later/"))
        self.await_replicas(third, "a", self.stored)

        # All machines die, and the third is left with that older index.
        for machine in (first, second, third):
            machine.stop(signal.SIGKILL)
        for name in ("index", "etcd"):
            shutil.rmtree(third / "a" / name)
            (third / name).rename(third / "a" / name)

        # It takes over, but is not ready until its index is reconciled with its disk.
        self.assertIn("may lack the latest writes",
                      third.run("a", "--sole-master", "--replicas", "1", "--setup-only"))
        with racing():  # The index must be distrusted from the first moment.
            third.start("a")
        self.assertFalse(status(third)["ready"])
        self.expect(third.request("GET", "/later/0"), 200, 503)

        lost = ("10.9.0.1:3001", "10.9.0.2:3001")
        third.run_larder("verify", "--repair", "--without", ",".join(lost), exit_status=ANY)
        for volume in lost:
            third.run_larder("remove-volume", "--lost", "--yes", volume)
        self.await_sole(third)
        self.assert_serves(third)

        # A machine that turns up again learns that it has been replaced.
        first.start("a")
        self.await_sole(third, first)
        self.assert_serves(third)

    def test_every_index_is_lost(self):
        first, second, third = machines = self.start_cluster()
        for machine in machines:
            machine.stop()
        for machine in machines:
            shutil.rmtree(machine / "a/index")
            (machine / "a/security/credentials").unlink()

        # Two machines start as usual, and the one with --sole-master rebuilds the index.
        first.launch("a")
        third.launch("a")
        for machine in (first, third):
            wait_for("the master runs", lambda machine=machine: "master" in machine.parts(), ignoring=OSError)
        self.assertIn("Rebuilding the index", second.start("a", "--sole-master"))

        # The cluster forms again, with all objects.
        for machine in (first, third):
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(first)

    @real_timeouts
    def test_all_addresses_change(self):
        first, second, third = machines = self.start_cluster()
        # The roster is the store's list of its machines. Its number `log` rises when a takeover begins a new
        # history.
        old_log = roster(first)["log"]
        for number, machine in enumerate(machines):
            machine.stop()
            self.move(machine, f"10.9.0.{11 + number}")

        # One machine takes over, and the others join with its new token.
        third.launch("a", "--sole-master")
        wait_for("the token is new", lambda: roster(third)["log"] > old_log and "master" in third.parts(),
                 ignoring=OSError)
        for machine in (first, second):
            self.copy_token(third, machine)
            machine.launch("--token", "token", "a")
        for machine in machines:
            machine.await_banner()

        def reconcile():
            third.run_larder("verify", "--repair", exit_status=ANY)
            return not status(third)["restored"]

        wait_for("the index is reconciled", reconcile, every=0.1, ignoring=OSError)
        self.await_cluster(*machines)
        self.assert_serves(first)
