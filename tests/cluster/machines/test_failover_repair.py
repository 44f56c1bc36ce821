"""A cluster of `larder server` repairs itself after one machine has failed, moved or been replaced.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. Machine N is
storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. The roster is the store's list
of its machines. A machine has a seat if it runs one of the three members of etcd. A token is the file with
which a machine joins the store.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import shutil
import signal

from failover import FailoverTest, roster, seats, status
from namespaces import ip
from supervised import wipe
from timing import racing, real_timeouts
from waiting import wait_for


class OneMachine(FailoverTest):
    @real_timeouts
    def test_a_replacement_keeps_its_seat_when_the_old_machine_returns(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        self.stored = {}

        # The replacement will get a token from before the cluster, which names only the lost master.
        self.found_store(first)
        self.join(second, first)
        old_token = (second.home / "security/token").read_bytes()
        self.join(third, first)
        self.await_cluster(*machines)
        self.assert_serves(first)
        account = first.account()

        # The first machine dies. Its disk is kept for later, in a machine with the same name.
        first.stop(signal.SIGKILL)
        old_machine = self.host("store1")
        shutil.copytree(first / "a", old_machine / "a")
        wipe(first / "a")
        self.assert_serves(second)
        self.assert_serves(third)

        # The replacement takes its place, and gets the access keys and the objects.
        (first / "token").write_bytes(old_token)
        banner = first.start("--token", "token", "--replace", "a")
        self.assertNotIn("Rebuilding", banner)
        self.await_cluster(*machines)
        self.assertEqual(len(roster(second)["machines"]), 3)
        self.assertEqual(first.account(), account)
        self.await_replicas(first, disks=["a"], keys=self.stored)

        # The old machine is repaired, and starts with another address. It must leave its seat to the
        # replacement, so that the store still survives the loss of another machine.
        replacement_id = first.record()["machine"]
        old_machine.launch("a")
        old_machine.home = old_machine / "a"  # The harness would learn this only from the banner.

        def has_given_up_its_seat():
            return replacement_id in roster(old_machine)["seats"] and not (old_machine / "a/etcd").exists()

        wait_for("the old machine knows of its replacement", has_given_up_its_seat, ignoring=OSError)
        second.stop(signal.SIGKILL)
        self.assert_serves(first)
        self.assertIn(replacement_id, roster(first)["seats"])

    @real_timeouts
    def test_machines_rejoin_after_losing_their_data_or_their_address(self):
        machines = self.start_cluster()
        first, second, third = machines

        # One machine loses its index and its etcd data.
        first.stop()
        shutil.rmtree(first / "a/index")
        shutil.rmtree(first / "a/etcd")
        first.start("a")
        self.await_cluster(*machines)
        self.assert_serves(first)

        # The write-ahead log of another machine's etcd is corrupt.
        second.stop()
        for log in (second / "a/etcd/member/wal").glob("*.wal"):
            record_length = (8).to_bytes(8, "little")
            log.write_bytes(record_length + b"nonsense" * 100)
        second.start("a")
        self.await_cluster(*machines)
        self.assertIn("[etcd] keeps failing", second.output())

        # The third machine gets a new address, and crashes once while it rejoins.
        third.stop()
        self.move(third, "10.9.0.13")
        third.launch("a")
        wait_for("the old member's data is gone",
                 lambda: third.record()["seat"]["address"] != "10.9.0.3:3000", ignoring=OSError)
        third.stop(signal.SIGKILL)
        third.start("a")
        self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.13", "10.9.0.2"])

        # The quorum now needs the two members of etcd that were repaired last.
        first.stop()
        self.assert_serves(third)

    def test_a_machine_runs_without_the_disk_that_had_its_index(self):
        machines = self.start_cluster()
        first = machines[0]
        first.restart("a", "b")
        self.await_cluster(*machines)

        first.stop()
        wipe(first / "a")

        # The disk cannot be given up by accident.
        self.assert_refused(first, ["a", "b", "--setup-only"], "use --without instead")

        first.start("b", "--without", "a")
        self.await_cluster(*machines)
        self.assert_serves(first)

    @real_timeouts
    def test_a_seat_moves_to_a_spare_machine(self):
        machines = self.new_hosts(4)
        first, second, third, spare = self.start_cluster(*machines)
        # The option belongs to the store, so it reaches every master.
        spare.more["master"] = ["--down-after=8s"]
        spare.restart("a")

        # When a machine with a seat stays down for --down-after, the spare takes its seat.
        first.stop(signal.SIGKILL)
        wait_for("the seat has moved", lambda: seats(spare) == [second.host, third.host, spare.host],
                 ignoring=OSError)
        self.await_cluster(second, third, spare)

        # The machine returns without a seat, and the store again survives a failure.
        first.start("a")
        self.await_cluster(*machines)
        wait_for("the old member is gone", lambda: not (first / "a/etcd").exists())
        second.stop(signal.SIGKILL)
        self.assert_serves(first)


class PowerCycle(FailoverTest):
    @real_timeouts
    def test_machines_that_start_in_another_order_form_the_cluster_again(self):
        machines = self.start_cluster()
        first, second, third = machines
        self.assert_serves(second)
        for machine in machines:
            machine.stop(signal.SIGKILL)

        # A machine whose network is not up yet refuses to start.
        ip(["addr flush dev eth0"], second.prefix)
        refusal = second.run("a", status=1)
        self.assertIn("no route", refusal)
        ip(["addr add 10.9.0.2/24 dev eth0"], second.prefix)

        # Two machines start with the wrong port by mistake, which must do no lasting harm.
        for machine in (first, second):
            machine.launch("a", "--port", "4000", "--volume-port", "3001")
        wait_for("the first console runs", lambda: "console" in first.parts(), ignoring=OSError)
        wait_for("the second console runs", lambda: "console" in second.parts(), ignoring=OSError)
        for machine in (first, second):
            machine.stop()

        # One machine alone refuses reads.
        with racing():  # Reads must be refused from the first moment.
            third.start("a")
        self.assertFalse(status(third)["ready"])
        self.expect(third.request("GET", "/photos/0"), 503)

        # Two machines serve.
        second.start("a")
        self.assert_serves(third)

        # The last machine completes the cluster.
        first.start("a")
        self.await_cluster(*machines)
        self.assert_serves(first)
