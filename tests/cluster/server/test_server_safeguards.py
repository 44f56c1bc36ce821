"""`larder server` never exposes a store, loses its access keys or lowers its replicas unasked.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. A
machine's record, members.json, lists the store's volumes. start() waits for the banner that says that the
store is up, whereas run() waits for the program to exit. Both return the output.
"""
import json

from harness import free_port
from supervised import ServerTest, wipe
from waiting import wait_for


class SafeguardsTest(ServerTest):
    def test_a_volume_of_another_process_does_not_expose_the_store(self):
        """The record lists every volume of the master, including those from `larder add-volume`."""
        store = self.machine(["--port", free_port(), "--volume-port", free_port(), "--s3", "off",
                              "--console", "off", "--setup-only"])
        store.run("a")

        path = store / "a/members.json"
        record = json.loads(path.read_text())
        record["volumes"].append({"name": "127.0.0.1:4001", "address": "127.0.0.1:4001"})
        path.write_text(json.dumps(record))

        # The store stays open and on loopback, although it now has a volume that it does not run itself.
        output = store.run("a")
        self.assertIn("accepts only you and root.\n", output)
        self.assertIn("master = http://127.0.0.1:", (store / "a/client.conf").read_text())

    def test_an_unreadable_copy_does_not_lead_to_new_access_keys(self):
        store = self.local_machine()
        store.run("a", "b", "c", "--setup-only")
        accounts = "owner owner-secret admin\n"
        (store / "a/security/credentials").write_text(accounts)
        store.run("a", "b", "c", "--setup-only")  # This copies the file to security-copy on the other disks.

        # Replacing the first disk fails while a copy of the credentials cannot be read.
        wipe(store / "a")
        broken = store / "b/security-copy/credentials"
        broken.unlink()
        broken.mkdir()  # Unlike a file without permissions, this is unreadable even for root.
        refusal = store.run("a", "b", "c", "--replace", "a", "--setup-only", status=1)
        self.assertIn(f"cannot restore a file from {broken}", refusal)

        # Without the unreadable copy, the credentials are restored from the copy on "c".
        broken.rmdir()
        store.run("a", "b", "c", "--setup-only")
        self.assertEqual((store / "a/security/credentials").read_text(), accounts)

    def test_a_replaced_first_machine_keeps_the_latest_replicas(self):
        first = self.local_machine()
        other_address = self.local_machine().host
        second = self.machine(["--listen", other_address, "--port", first.port])
        (first / "secret").write_text("a cluster secret that is long enough\n")
        first.start("a", "--secret", "secret", "--replicas", "1")
        second.start("a", "--token", first / "a/security/token")

        # The token is the file with which a machine joins. The second machine's copy learns the new number.
        first.restart("a", "--replicas", "2")
        token = second / "a/security/token"
        wait_for("the token is current", lambda: json.loads(token.read_text())["replicas"] == 2,
                 ignoring=OSError)

        # That copy brings the number back to the wiped machine.
        first.stop()
        wipe(first / "a")
        banner = first.start("--token", token, "--replace", "a")
        self.assertIn("2 disks and 2 replicas", banner)
