"""`larder ok-to-stop` says whether a machine may go, and a grown store calls its machines by one name.

Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. found_store()
creates a store on a machine's disk "a", join() adds a machine, and start_cluster() does both for three
machines. A shard is a master that has a part of the keys. A subvolume is one disk of a volume server.
"""
import os
import pty
import re
import signal

from coded_pods import files_on
from coding import content
from command_runner import ANY
from corruption import flip_in_file
from failover import FailoverTest, status
from harness import fetch
from shards import ShardsTest
from survivors import watch_survivors
from waiting import wait_for

# The exit statuses of `larder ok-to-stop`
MAY_STOP = 0
MUST_NOT_STOP = 1
WRONG_ARGUMENT = 2


def await_verdict(asker, name, phrase):
    """Repeats `larder ok-to-stop NAME` until it prints the phrase, and returns its output."""
    def verdict_if_expected():
        verdict = asker.run_larder("ok-to-stop", name, exit_status=ANY).stdout
        return verdict if phrase in verdict else None

    return wait_for(f"ok-to-stop says '{phrase}'", verdict_if_expected, every=0.1)


def status_on_terminal(machine):
    screen_fd, terminal_fd = pty.openpty()
    with open(screen_fd, "rb", 0) as screen, open(terminal_fd, "wb", 0) as terminal:
        machine.run_larder("status", stdout=terminal, exit_status=ANY)
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return shown.decode()


class OkToStop(FailoverTest):
    def test_one_of_three_machines_may_stop(self):
        first, second, third = self.start_cluster()

        # An unknown name gets the list of machines.
        refusal = second.run_larder("ok-to-stop", "store9", exit_status=WRONG_ARGUMENT)
        self.assertIn(f"  store3  {third.host}\n", refusal.stderr)

        # A name with a port is refused.
        refusal = second.run_larder("ok-to-stop", "store3:3001", exit_status=WRONG_ARGUMENT)
        self.assertIn("without a port", refusal.stderr)

        # In a healthy store, a machine may stop. The case of its name does not matter.
        verdict = await_verdict(second, "Store3", "may be stopped or replaced now")
        self.assertRegex(verdict, "^Store3 may be stopped or replaced now")

        # While one machine is down, only that machine may go.
        third.stop(signal.SIGKILL)
        verdict = first.run_larder("ok-to-stop", "store2", exit_status=MUST_NOT_STOP).stdout
        self.assertIn("the store would stop", verdict)
        verdict = first.run_larder("ok-to-stop", third.host, exit_status=MAY_STOP).stdout
        self.assertIn("may be stopped", verdict)

        # The addresses in the status table, whose last heading is ETCD, name the machines too.
        table = first.run_larder("status", exit_status=ANY).stdout.partition("ETCD\n")[2]

        def address_in_table(machine):
            return re.search(re.escape(machine.host) + r":\d+", table)[0]

        first.run_larder("ok-to-stop", address_in_table(second), exit_status=MUST_NOT_STOP)
        first.run_larder("ok-to-stop", address_in_table(third), exit_status=MAY_STOP)
        self.assert_serves(second)

    def test_no_other_machine_may_stop_just_after_a_member_of_etcd_has_died(self):
        first, _, third = self.start_cluster()
        await_verdict(first, "store2", "may be stopped")

        third.server.pause()  # Otherwise the supervisor would start etcd again.
        self.addCleanup(third.server.process.send_signal, signal.SIGCONT)
        etcd = third.parts()["etcd"]
        survivors = watch_survivors([etcd])
        os.kill(etcd, signal.SIGKILL)
        wait_for("etcd has died", lambda: not survivors())

        verdict = first.run_larder("ok-to-stop", "store2", exit_status=MUST_NOT_STOP).stdout
        self.assertIn("Do not stop", verdict)

    def test_a_corrupt_fragment_is_repaired_first(self):
        first, second, third = self.new_hosts(3)
        # The object is converted at once into three fragments, one per machine. Any two can restore it.
        first.more["master"] = ["--grace=0", "--erasure-pause=0"]
        self.found_store(first, "--no-failover", "--erasure", "2+1")
        self.join(second, first)
        self.join(third, first)
        stored = self.fill(first, {"/large/0": content(0)})
        wait_for("the object is coded", lambda: status(first)["erasure"]["coded_keys"] == 1,
                 every=0.1, ignoring=OSError)
        first.settle()

        [(_key, _label, fragment_path)] = files_on(second)
        flip_in_file(fragment_path, at=7)

        # Without a scrub, the command misses the corruption, and says that its verdict is conditional.
        verdict = first.run_larder("ok-to-stop", "--no-scrub", "store3").stdout
        self.assertIn("only if a scrub", verdict)

        # Its scrub finds the corruption. After the repair, the third machine is not needed.
        verdict = first.run_larder("ok-to-stop", "store3").stdout
        self.assertRegex(verdict, "(?s)1 corrupt.*may be stopped or replaced")
        third.stop(signal.SIGKILL)
        first.catch_up()
        self.assert_readable(first, stored)

    def test_the_only_machine_may_not_stop(self):
        [machine] = self.new_hosts(1)
        machine.start("a")

        refusal = machine.run_larder("ok-to-stop", "store1", exit_status=MUST_NOT_STOP)

        self.assertIn("it has all of the store's disks", refusal.stdout)
        # Waiting would not help, so the command must not suggest another attempt.
        self.assertNotIn("again", refusal.output)

    def test_the_first_machine_of_a_grown_store_is_known_by_its_name(self):
        first, second = self.new_hosts(2)
        first.start("a")

        first.restart("a", "--listen", "0.0.0.0")
        self.join(second, first)
        wait_for("both machines are listed", lambda: "store2 (10.9.0.2:3000)" in status_on_terminal(first),
                 every=0.1, ignoring=OSError)

        # The first machine began on 127.0.0.1, but the commands now use its name and its network address.
        screen = status_on_terminal(first)
        self.assertIn("store1 (10.9.0.1:3000)", screen)
        self.assertNotIn("127.0.0.1", screen)
        drain = first.run_larder("drain", "--stop", "store1")
        self.assertRegex(drain.stdout, "^10.9.0.1:3001: ")
        verdict = first.run_larder("ok-to-stop", "store1", exit_status=MUST_NOT_STOP).stdout
        self.assertIn("Do not stop", verdict)


class WithShards(ShardsTest):
    def test_all_shards_are_asked(self):
        store = self.new_store(volumes=2, subvolumes=1)
        second_shard = store.join()

        # The other volumes are on "127.0.0.1", so this volume counts as a machine of its own.
        third_volume = f"localhost:{store.new_volume().port}"
        store.run_larder("add-volume", third_volume)
        for number in range(20):
            self.expect(store.put(f"/{number}", "content"), 201)
        await_verdict(store, "localhost", "may be stopped")

        second_shard.kill()

        verdict = store.run_larder("ok-to-stop", "localhost", exit_status=MUST_NOT_STOP).stdout
        self.assertIn("the store cannot tell", verdict)


class UntestableDisk(ShardsTest):
    def test_a_subvolume_that_was_never_found_delays_no_verdict(self):
        store = self.new_store(volumes=2, subvolumes=1)
        volume = store.volumes[0]
        os.makedirs(volume.dir + "/sv01/.larder/id")  # Reading a directory counts as an I/O error.
        wait_for("the subvolume has failed",
                 lambda: b"read-only" in fetch("GET", volume.url + "/admin/health").body)

        host = volume.address.rpartition(":")[0]
        verdict = store.run_larder("ok-to-stop", host, exit_status=MUST_NOT_STOP).stdout
        self.assertIn("Do not stop", verdict)
