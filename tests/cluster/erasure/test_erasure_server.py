"""Tests that `larder server` remembers --erasure, shares it between machines, and explains its effect.

The letters "a", "b" and so on are a machine's disks, and start() and restart() return the banner that it
prints. record() is the machine's own members.json. The roster is the store's list of machines and of their
shared options. A takeover, --sole-master, makes one machine the only master.
"""
import shutil

from failover import FailoverTest, roster, status
from supervised import ServerTest, wipe
from waiting import wait_for

DISKS = ["a", "b", "c"]


def code_of(machine):
    return status(machine).get("erasure", {}).get("code")


class OneMachine(ServerTest):
    def test_a_store_without_a_code_does_not_mention_erasure_coding(self):
        store = self.local_machine()

        banner = store.start(*DISKS)

        self.assertNotIn("erasure", banner.lower())
        self.assertNotIn("erasure", (store / "a/members.json").read_text())

    def test_the_code_of_one_run_applies_to_the_next(self):
        store = self.local_machine()
        store.start(*DISKS)
        store.stop()
        store.run(*DISKS, "--erasure", "2 + 1", "--setup-only")

        banner = store.start(*DISKS)

        self.assertIn("are converted to the erasure code 2+1", banner)
        self.assertRegex(banner, r"WARNING: .*2\+1.*surviv")

    def test_a_new_code_survives_the_loss_of_the_index(self):
        store = self.local_machine()
        store.start(*DISKS, "--erasure", "2+1")
        banner = store.restart(*DISKS, "--erasure", "4+2")
        self.assertIn("No object is converted to the erasure code 4+2", banner)  # It needs six disks.
        store.stop()

        shutil.rmtree(store / "a/index")
        store.start(*DISKS, "--replace", "a")

        self.assertEqual(code_of(store), "4+2")

    def test_an_option_of_the_master_replaces_the_remembered_code(self):
        store = self.local_machine()
        store.start(*DISKS, "--erasure", "4+2")

        store.more["master"] = ["--erasure=OFF"]
        banner = store.restart(*DISKS)

        self.assertIn("turned back into replicas", banner)
        self.assertEqual(store.record()["erasure"], "off")

    def test_a_code_that_is_as_safe_as_the_replicas_gets_no_warning(self):
        store = self.local_machine()

        banner = store.start("a", "b", "c", "d", "--erasure", "2+2")

        self.assertNotIn("WARNING", banner)

    def test_a_malformed_code_is_refused(self):
        store = self.local_machine()
        codes = {
            "empty": "",
            "no parity": "4",
            "more parity than data fragments": "2+3",
            "MinIO's notation": "EC:2",
        }
        for case, code in codes.items():
            with self.subTest(case):
                self.assert_refused(store, ["a", "--erasure", code], "such as 4+2", status=2)


class ThreeMachines(FailoverTest):
    def await_code(self, code, *machines):
        def uses_code(machine):
            return code_of(machine) == code and roster(machine)["options"].get("erasure") == code

        for machine in machines:
            wait_for(f"{machine.host} uses {code}",
                     lambda machine=machine: uses_code(machine), every=0.1, ignoring=OSError)

    def test_an_outdated_command_does_not_undo_a_change(self):
        machines = self.start_cluster()
        first, second, third = machines

        # The second machine chooses "off", and the third later chooses 2+1.
        second.restart("a", "--erasure", "off")
        self.await_code("off", *machines)
        third.restart("a", "--erasure", "2+1")
        self.await_code("2+1", *machines)

        # The second machine repeats its old option after a restart.
        ignored = "'erasure' (command line) is ignored, because the store has '2+1'"
        banner = second.restart("a", "--erasure", "off")
        self.assertIn(ignored, banner)

        # It repeats the option after the loss of its disk too.
        second.stop()
        wipe(second / "a")
        banner = self.join(second, first, "--replace", "a", "--erasure", "off")
        self.assertIn(ignored, banner)
        self.await_cluster(*machines)
        self.await_code("2+1", *machines)

        # A takeover cannot change the code.
        third.stop()
        third.run("a", "--sole-master", "--erasure", "off", status=1)
        self.assertEqual(third.record()["erasure"], "2+1")

        # A takeover warns against erasing the other machines' disks, which have the other fragments.
        first.stop()
        second.stop()
        output = third.run("a", "--sole-master", "--setup-only")
        self.assertIn("Do not erase", output)
