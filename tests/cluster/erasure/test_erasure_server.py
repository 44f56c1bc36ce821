"""`larder server` remembers --erasure, shares it between machines, and says what it means for the store.

The letters "a", "b" and so on are a machine's disks, and start() and restart() return the banner that it
prints. record() is the machine's own members.json. The roster is the store's list of machines and of their
shared options. A takeover, --sole-master, makes one machine the only master.
"""
import shutil

from failover import FailoverTest, roster, status
from harness import build_release
from supervised import LARDER, ServerTest, wipe
from timing import races
from waiting import wait_for


def code_of(machine):
    return status(machine).get("erasure", {}).get("code")


class OneMachine(ServerTest):
    def test_the_code_is_remembered(self):
        store = self.local_machine()

        # A store without a code mentions neither "Erasure" nor "erasure".
        self.assertNotIn("rasure", store.start(*"abc"))
        self.assertNotIn("erasure", (store / "a/members.json").read_text())
        store.stop()

        # The code of one run applies to the next.
        store.run(*"abc", "--erasure", "2 + 1", "--setup-only")
        banner = store.start(*"abc")
        self.assertIn("are converted to the erasure code 2+1", banner)
        self.assertRegex(banner, r"WARNING: .*2\+1.*surviv")

        # A new code survives the loss of the index.
        self.assertIn("No object is converted to the erasure code 4+2",
                      store.restart(*"abc", "--erasure", "4+2"))
        store.stop()
        shutil.rmtree(store / "a/index")
        store.start(*"abc", "--replace", "a")
        self.assertEqual(code_of(store), "4+2")

        # The master's own option also counts.
        store.more["master"] = ["--erasure=OFF"]
        self.assertIn("turned back into replicas", store.restart(*"abc"))
        self.assertEqual(store.record()["erasure"], "off")

    def test_a_code_that_is_as_safe_as_the_replicas_gets_no_warning(self):
        self.assertNotIn("WARNING", self.local_machine().start(*"abcd", "--erasure", "2+2"))

    def test_a_malformed_code_is_refused(self):
        store = self.local_machine()
        for code in "", "4", "2+3", "EC:2":  # A code may not have more parity than data fragments.
            self.assert_refused(store, ["a", "--erasure", code], "such as 4+2", status=2)


class ThreeMachines(FailoverTest):
    def await_code(self, code, *machines):
        def uses_code(machine):
            return code_of(machine) == code and roster(machine)["options"].get("erasure") == code

        for machine in machines:
            wait_for(f"{machine.host} uses {code}",
                     lambda machine=machine: uses_code(machine), every=0.1, ignoring=OSError)

    def test_an_outdated_command_does_not_undo_a_change(self):
        first, second, third = machines = self.start_cluster()
        second.restart("a", "--erasure", "off")
        self.await_code("off", *machines)
        third.restart("a", "--erasure", "2+1")
        self.await_code("2+1", *machines)

        # The second machine repeats its old option, after a restart and after the loss of its disk.
        ignored = "--erasure off is ignored, because another machine has chosen 2+1"
        self.assertIn(ignored, second.restart("a", "--erasure", "off"))
        second.stop()
        wipe(second / "a")
        self.assertIn(ignored, self.join(second, first, "--replace", "a", "--erasure", "off"))
        self.await_cluster(*machines)
        self.await_code("2+1", *machines)

        # A takeover cannot change the code, and it warns against erasing the other machines' disks.
        third.stop()
        third.run("a", "--sole-master", "--erasure", "off", status=1)
        self.assertEqual(third.record()["erasure"], "2+1")
        first.stop()
        second.stop()
        self.assertIn("Do not erase", third.run("a", "--sole-master", "--setup-only"))

    @races  # Otherwise the harness would wait for equal copies of the roster after each start.
    def test_an_earlier_release_does_not_lose_the_code(self):
        first, second = self.new_hosts(2)
        second.program = build_release("48906a19") + "/larder"
        self.found_store(first, "--erasure", "2+1")
        self.join(second, first)  # It enters itself into the roster, and drops the unknown option.
        wait_for("the roster has both machines",
                 lambda: len(roster(first)["machines"]) == 2, every=0.1, ignoring=OSError)
        self.await_code("2+1", first)

        second.program = LARDER
        second.restart("a")
        wait_for("it knows the code",
                 lambda: second.record().get("erasure") == "2+1", every=0.1, ignoring=OSError)
