"""`larder server --sole-master` continues a store that has lost its quorum for good.

That is called a takeover. The status calls the machine's index "restored" until `larder verify --repair` has
reconciled it with the disks. run() runs `larder server` until it exits, and returns its output. await_sole()
waits until its first argument has the only master.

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
    def test_a_takeover_is_refused_while_the_store_works(self):
        first, second, third = self.start_cluster()
        third.stop()

        refusal = third.run("a", "--sole-master", "--replicas", "1", status=1)
        self.assertIn("responds, and has an index", refusal)

        # The option is not accepted in a file, where it would apply at every start.
        (third / "server.conf").write_text("sole-master\n")
        self.assert_refused(third, ["a", "--config", "server.conf"], "once with '--setup-only --sole-master'",
                            status=2)

        # The machine rejoins, and the refused --replicas 1 has had no effect.
        third.start("a")
        self.await_cluster(first, second, third)
        self.assertEqual(status(third)["replicas"], 3)

    @real_timeouts
    def test_two_machines_are_lost(self):
        """The survivor's master has missed writes that reached its disk."""
        first, second, third = self.start_cluster()

        # The third machine's index is copied before the later writes.
        third.catch_up()  # Its index now has every change so far.
        third.stop()
        for name in ("index", "etcd"):
            shutil.copytree(third / "a" / name, third / name)
        third.start("a")
        self.await_cluster(first, second, third)
        self.stored |= self.fill(first, objects(5, "/later/"))
        self.await_replicas(third, disks=["a"], keys=self.stored)

        # All machines die, and the third is left with that older index.
        for machine in (first, second, third):
            machine.stop(signal.SIGKILL)
        for name in ("index", "etcd"):
            shutil.rmtree(third / "a" / name)
            (third / name).rename(third / "a" / name)

        # It takes over, but is not ready until its index is reconciled with its disk.
        warning = third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        self.assertIn("may lack the latest writes", warning)
        with racing():  # The index must be distrusted from the first moment.
            third.start("a")
        self.assertFalse(status(third)["ready"])
        self.expect(third.request("GET", "/later/0"), 200, 503)  # The index lacks the key, but 404 is wrong.

        # The repair finds the later objects on the disk, and the other machines are given up.
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")
        third.run_larder("verify", "--repair", "--without", ",".join(lost), exit_status=ANY)
        for volume in lost:
            third.run_larder("remove-volume", "--lost", "--allow-loss", volume)
        self.await_sole(third)
        self.assert_serves(third)

        # A machine that turns up again learns that it has been replaced.
        first.start("a")
        self.await_sole(third, first)
        self.assert_serves(third)

    def test_a_takeover_rebuilds_the_index_if_every_index_is_lost(self):
        machines = self.start_cluster()
        first, second, third = machines
        for machine in machines:
            machine.stop()
        for machine in machines:
            shutil.rmtree(machine / "a/index")
            (machine / "a/security/credentials").unlink()

        # Two machines start as usual, and the one with --sole-master rebuilds the index.
        first.launch("a")
        third.launch("a")
        wait_for("the first master runs", lambda: "master" in first.parts(), ignoring=OSError)
        wait_for("the third master runs", lambda: "master" in third.parts(), ignoring=OSError)
        banner = second.start("a", "--sole-master")
        self.assertIn("Rebuilding the index", banner)

        # The cluster forms again, with all objects.
        for machine in (first, third):
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(first)

    @real_timeouts
    def test_a_takeover_restores_the_cluster_after_all_addresses_have_changed(self):
        machines = self.start_cluster()
        first, second, third = machines
        # The roster is the store's list of its machines. Its number `log` rises when a takeover begins a new
        # history.
        old_log = roster(first)["log"]
        for machine, new_address in ((first, "10.9.0.11"), (second, "10.9.0.12"), (third, "10.9.0.13")):
            machine.stop()
            self.move(machine, new_address)

        # One machine takes over, and the others join with its new token.
        third.launch("a", "--sole-master")
        wait_for("the token is new", lambda: roster(third)["log"] > old_log and "master" in third.parts(),
                 ignoring=OSError)
        for machine in (first, second):
            self.copy_token(third, machine)
            machine.launch("--token", "token", "a")
        for machine in machines:
            machine.await_banner()

        def try_to_reconcile():
            third.run_larder("verify", "--repair", exit_status=ANY)
            return not status(third)["restored"]

        wait_for("the index is reconciled", try_to_reconcile, every=0.1, ignoring=OSError)
        self.await_cluster(*machines)
        self.assert_serves(first)
