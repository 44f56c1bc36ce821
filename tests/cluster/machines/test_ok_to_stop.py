"""`larder ok-to-stop` says whether a machine may go, and a grown store calls its machines by one name."""
import os
import pty
import re
import signal
import subprocess

from coded_pods import files_on
from coding import content
from corruption import flip_in_file
from failover import FailoverTest, status
from harness import SLOW, fetch, patience
from shards import ShardsTest
from supervised import LARDER, is_alive
from waiting import wait_for


def status_on_terminal(machine):
    ours, its = pty.openpty()
    with open(ours, "rb", 0) as screen, open(its, "wb", 0) as terminal:
        subprocess.run([*machine.prefix, LARDER, "--store", machine.home, "status"], stdout=terminal,
                       timeout=60 * SLOW * patience())
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return shown.decode()


class OkToStop(FailoverTest):
    def test_one_of_three_machines_may_stop(self):
        first, second, third = self.start_cluster()
        self.assertIn(f"  store3  {third.host}\n", second.larder("ok-to-stop", "store9", status=2))
        self.assertIn("without a port", second.larder("ok-to-stop", "store3:3001", status=2))
        second.until("the third machine may stop", lambda: second.larder(
            "ok-to-stop", "Store3", status=None).startswith("Store3 may be stopped or replaced now"))

        third.stop(signal.SIGKILL)
        self.assertIn("the store would stop", first.larder("ok-to-stop", "store2", status=1))
        self.assertIn("may be stopped", first.larder("ok-to-stop", third.host))
        table = first.larder("status", status=None).partition("ETCD\n")[2]
        for machine, code in ((second, 1), (third, 0)):
            first.larder("ok-to-stop", re.search(re.escape(machine.host) + r":\d+", table)[0], status=code)
        self.assert_serves(second)

    def test_a_member_of_etcd_has_just_stopped(self):
        first, _, third = self.start_cluster()
        first.until("the second machine may stop",
                    lambda: "may be stopped" in first.larder("ok-to-stop", "store2", status=None))

        third.server.pause()  # Otherwise the supervisor would start etcd again.
        self.addCleanup(third.server.process.send_signal, signal.SIGCONT)
        etcd = third.parts()["etcd"]
        os.kill(etcd, signal.SIGKILL)
        wait_for("etcd has died", lambda: not is_alive(etcd))
        self.assertIn("Do not stop", first.larder("ok-to-stop", "store2", status=1))

    def test_a_corrupt_fragment_is_repaired_first(self):
        first, second, third = self.new_hosts(3)
        first.more["master"] = ["--grace=0", "--erasure-pause=0"]
        self.found(first, "--no-failover", "--erasure", "2+1")
        self.join(second, first)
        self.join(third, first)
        stored = self.fill(first, {"/large/0": content(0)})
        first.until("the object is coded", lambda: status(first)["erasure"]["coded_keys"] == 1)
        first.settle()
        (_, _, path), = files_on(second)
        flip_in_file(path, 7)

        self.assertIn("only if a scrub", first.larder("ok-to-stop", "--no-scrub", "store3"))
        self.assertRegex(first.larder("ok-to-stop", "store3"), "(?s)1 corrupt.*may be stopped or replaced")
        third.stop(signal.SIGKILL)
        first.catch_up()
        self.assert_readable(first, stored)

    def test_the_first_machine_of_a_grown_store(self):
        first, second = self.new_hosts(2)
        first.start("a")
        refusal = first.larder("ok-to-stop", "store1", status=1)
        self.assertIn("it has all of the store's disks", refusal)
        self.assertNotIn("again", refusal)

        first.restart("a", "--listen", "0.0.0.0")
        self.join(second, first)
        first.until("both machines are listed", lambda: "store2 (10.9.0.2:3000)" in status_on_terminal(first))

        screen = status_on_terminal(first)
        self.assertIn("store1 (10.9.0.1:3000)", screen)
        self.assertNotIn("127.0.0.1", screen)
        self.assertRegex(first.larder("drain", "--stop", "store1"), "^10.9.0.1:3001: ")
        self.assertIn("Do not stop", first.larder("ok-to-stop", "store1", status=1))


class WithShards(ShardsTest):
    def test_all_shards_are_asked(self):
        store = self.new_store(volumes=2, subvolumes=1)
        second = store.join()
        third_volume = f"localhost:{store.new_volume().port}"
        self.assertEqual(store.larder("add-volume", third_volume).returncode, 0)
        for number in range(20):
            self.expect(store.put(f"/{number}", "content"), 201)

        wait_for("the machine may stop",
                 lambda: b"may be stopped" in store.larder("ok-to-stop", "localhost").stdout)
        second.kill()
        self.assertIn(b"the store cannot tell", store.larder("ok-to-stop", "localhost").stdout)


class UntestableDisk(ShardsTest):
    def test_a_subvolume_that_was_never_found_delays_no_verdict(self):
        store = self.new_store(volumes=2, subvolumes=1)
        volume = store.volumes[0]
        os.makedirs(volume.dir + "/sv01/.larder/id")  # Reading a directory counts as an I/O error.
        wait_for("the subvolume has failed",
                 lambda: b"read-only" in fetch("GET", volume.url + "/admin/health").body)

        host = volume.address.rpartition(":")[0]
        self.assertIn(b"Do not stop", store.larder("ok-to-stop", host).stdout)
