"""Snapshots of the machines of `larder server`, and what a store must still have after one returns."""
import shutil
from functools import partial

from access import basic
from command_runner import run_command
from failover import FailoverTest
from harness import fetch, file_path
from supervised import objects
from waiting import wait_for

GAVE_WAY = "the store has continued without this machine"


class SnapshotTest(FailoverTest):
    def snapshot(self, machine, name):
        """Copies the directory of a machine, and leaves the machine stopped."""
        if machine.running():
            machine.catch_up()
            machine.stop()
        run_command("cp", "-a", machine / "a", machine.root / name)

    def restore(self, machine, name):
        if machine.running():
            machine.stop()
        shutil.rmtree(machine / "a")
        run_command("cp", "-a", machine.root / name, machine / "a")

    def add_key(self, machine):
        """Creates the access key "leaked", and keeps its credentials for assert_revoked()."""
        machine.run_larder("key", "add", "leaked")
        lines = machine.seen(machine.settings["accounts"]).read_text().splitlines()
        self.leaked = next(":".join(line.split()[:2]) for line in lines if line.startswith("leaked "))

    def change_store(self, machine):
        """Adds, replaces and deletes objects that `stored` has from the start."""
        self.stored |= self.fill(machine, objects(3, "/later/"))
        self.soon(lambda: machine.request("PUT", "/photos/1", b"replaced"), 201)
        self.stored["/photos/1"] = b"replaced"
        self.soon(lambda: machine.request("DELETE", "/photos/0"), 204)
        del self.stored["/photos/0"]

    def assert_unchanged(self, machine):
        """Checks that the machine has the effects of change_store(), and no write of another side."""
        self.assert_serves(machine)
        for key in ("/photos/0", "/apart"):
            self.soon(lambda key=key: machine.request("GET", key), 404)

    def assert_revoked(self, machine):
        def is_refused():
            return fetch("GET", machine.url + "/photos/2", None, basic(self.leaked)).status in (401, 403)

        wait_for("the removed access key is refused", is_refused, ignoring=OSError, every=0.1)

    def write_apart(self, machine):
        """Contradicts change_store() on a machine that is cut off."""
        wait_for("the other side accepts a write",
                 lambda: machine.request("PUT", "/apart", b"apart").status in (201, 204),
                 ignoring=OSError, every=0.1)
        self.soon(lambda: machine.request("PUT", "/photos/1", b"apart"), 201)
        self.soon(lambda: machine.request("DELETE", "/photos/2"), 204)

    def await_returned(self, *machines):
        def is_judged(machine):
            return GAVE_WAY in machine.output() and not (machine / "a/rejoining").exists()

        for machine in machines:
            wait_for(f"the store has judged the volume of {machine.host}", partial(is_judged, machine),
                     every=0.1)

    def assert_set_aside(self, machine):
        """Checks that the machine has kept what write_apart() stored, in a renamed volume."""
        machine.await_output("was used apart from the store")
        [kept] = (machine / "a").glob("volume.old-*")
        self.assertIn(f"was renamed to {kept.name}", machine.output())

        # If write_apart() had to repeat its PUT, the file's name ends with a generation.
        files = kept.glob(file_path("/apart")[1:] + "*")
        self.assertIn(b"apart", [file.read_bytes() for file in files])
