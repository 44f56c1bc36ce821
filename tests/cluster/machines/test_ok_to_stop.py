"""`larder ok-to-stop` says whether a machine may go, and a grown store calls its machines by one name.

Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. found_store() creates a
store on a machine's disk "a", and join() adds a machine. The command exits with 0 if the machine may stop,
with 1 if it may not, and with 2 for a wrong argument.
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
from supervised import is_alive
from waiting import wait_for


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
        # An unknown name gets the list of machines, and a name with a port is refused.
        self.assertIn(f"  store3  {third.host}\n",
                      second.run_larder("ok-to-stop", "store9", exit_status=2).stderr)
        self.assertIn("without a port", second.run_larder("ok-to-stop", "store3:3001", exit_status=2).stderr)

        def third_may_stop():
            verdict = second.run_larder("ok-to-stop", "Store3", exit_status=ANY).stdout
            return verdict.startswith("Store3 may be stopped or replaced now")

        wait_for("the third machine may stop", third_may_stop, every=0.1)

        # While one machine is down, only that machine may go.
        third.stop(signal.SIGKILL)
        self.assertIn("the store would stop", first.run_larder("ok-to-stop", "store2", exit_status=1).stdout)
        self.assertIn("may be stopped", first.run_larder("ok-to-stop", third.host).stdout)

        # The addresses in the status table name the machines too.
        table = first.run_larder("status", exit_status=ANY).stdout.partition("ETCD\n")[2]
        for machine, exit_status in ((second, 1), (third, 0)):
            address = re.search(re.escape(machine.host) + r":\d+", table)[0]
            first.run_larder("ok-to-stop", address, exit_status=exit_status)
        self.assert_serves(second)

    def test_a_member_of_etcd_has_just_stopped(self):
        first, _, third = self.start_cluster()
        wait_for("the second machine may stop",
                 lambda: "may be stopped" in first.run_larder("ok-to-stop", "store2", exit_status=ANY).stdout,
                 every=0.1)

        third.server.pause()  # Otherwise the supervisor would start etcd again.
        self.addCleanup(third.server.process.send_signal, signal.SIGCONT)
        etcd = third.parts()["etcd"]
        os.kill(etcd, signal.SIGKILL)
        wait_for("etcd has died", lambda: not is_alive(etcd))
        self.assertIn("Do not stop", first.run_larder("ok-to-stop", "store2", exit_status=1).stdout)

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
        [(_, _, fragment)] = files_on(second)
        flip_in_file(fragment, 7)  # This flips a bit in the byte at offset 7.

        # Only the command's scrub finds the corruption. After the repair, the third machine is not needed.
        self.assertIn("only if a scrub", first.run_larder("ok-to-stop", "--no-scrub", "store3").stdout)
        self.assertRegex(first.run_larder("ok-to-stop", "store3").stdout,
                         "(?s)1 corrupt.*may be stopped or replaced")
        third.stop(signal.SIGKILL)
        first.catch_up()
        self.assert_readable(first, stored)

    def test_the_first_machine_of_a_grown_store(self):
        first, second = self.new_hosts(2)
        first.start("a")
        refusal = first.run_larder("ok-to-stop", "store1", exit_status=1)
        self.assertIn("it has all of the store's disks", refusal.stdout)
        # Waiting would not help, so the command must not suggest another attempt.
        self.assertNotIn("again", refusal.output)

        first.restart("a", "--listen", "0.0.0.0")
        self.join(second, first)
        wait_for("both machines are listed", lambda: "store2 (10.9.0.2:3000)" in status_on_terminal(first),
                 every=0.1, ignoring=OSError)

        # The first machine began on 127.0.0.1, but the commands now use its name and its network address.
        screen = status_on_terminal(first)
        self.assertIn("store1 (10.9.0.1:3000)", screen)
        self.assertNotIn("127.0.0.1", screen)
        self.assertRegex(first.run_larder("drain", "--stop", "store1").stdout, "^10.9.0.1:3001: ")
        self.assertIn("Do not stop", first.run_larder("ok-to-stop", "store1", exit_status=1).stdout)


class WithShards(ShardsTest):
    def test_all_shards_are_asked(self):
        store = self.new_store(volumes=2, subvolumes=1)
        second_shard = store.join()
        third_volume = f"localhost:{store.new_volume().port}"
        store.run_larder("add-volume", third_volume)
        for number in range(20):
            self.expect(store.put(f"/{number}", "content"), 201)

        wait_for("the machine may stop",
                 lambda: "may be stopped" in store.run_larder("ok-to-stop", "localhost",
                                                              exit_status=ANY).stdout)

        second_shard.kill()
        self.assertIn("the store cannot tell",
                      store.run_larder("ok-to-stop", "localhost", exit_status=1).stdout)


class UntestableDisk(ShardsTest):
    def test_a_subvolume_that_was_never_found_delays_no_verdict(self):
        store = self.new_store(volumes=2, subvolumes=1)
        volume = store.volumes[0]
        os.makedirs(volume.dir + "/sv01/.larder/id")  # Reading a directory counts as an I/O error.
        wait_for("the subvolume has failed",
                 lambda: b"read-only" in fetch("GET", volume.url + "/admin/health").body)

        host = volume.address.rpartition(":")[0]
        self.assertIn("Do not stop", store.run_larder("ok-to-stop", host, exit_status=1).stdout)
