"""`larder server` stores the access keys, and keeps each machine's credentials file as their mirror.

The mirror is security/credentials. Its last line, "#revision=...", says from which state of the store it was
written, and whatever differs from that state is an edit. `larder reload` applies an edit at once. A new store
with a cluster secret creates the access key "admin". Within racing(), a start does not wait for the store to
catch up.
"""
import re
import shutil
from unittest.mock import patch

from access import basic
from command_runner import run_larder
from harness import build_release, fetch
from supervised import ServerTest, wipe
from timing import racing
from waiting import wait_for

SECRET = "a cluster secret that is long enough\n"
BEFORE_STORED_KEYS = "d51e1cb"  # This commit keeps the access keys only in the credentials file.


class MirrorTest(ServerTest):
    def start_secured(self, *args):
        store = self.local_machine()
        (store / "secret").write_text(SECRET)
        store.start(*args, "--secret", "secret")
        return store

    def await_stored(self, store):
        """Waits until the mirror has been written from the store, and returns its path."""
        path = store.home / "security/credentials"
        wait_for("the mirror has a revision", lambda: "#revision=" in path.read_text(), ignoring=OSError)
        return path

    def add_key(self, store, name, *options):
        """Returns the new access key and its secret key, as NAME:SECRET."""
        return name + ":" + store.run_larder("key", "add", name, "--json", *options).json()["secret_key"]

    def names(self, store):
        return [account["access_key"] for account in store.run_larder("key", "list", "--json").json()]

    def status(self, store, user):
        """Returns 200 if the store accepts NAME:SECRET, 403 if it refuses it, and 503 if it cannot tell
        yet."""
        return fetch("GET", store.url + "/admin/account", None, basic(user)).status

    def replace(self, path, text):
        """Replaces the file atomically, so that the server never reads a part of it."""
        path.with_name("edited").write_text(text)
        path.with_name("edited").rename(path)

    def await_line(self, store, path, start, present=True):
        wait_for(f"'{start}' {'is' if present else 'is not'} in {path}",
                 lambda: any(line.startswith(start) for line in path.read_text().splitlines()) == present,
                 ignoring=OSError)


class TwoMachines(MirrorTest):
    def test_every_machine_manages_the_same_keys(self):
        first = self.start_secured("a")
        second = self.machine(["--listen", self.local_machine().host, "--port", first.port])
        second.start("a", "--token", first / "a/security/token")
        wait_for("the master keeps two replicas",
                 lambda: first.admin("status")["replicas"] == 2 and first.admin("status")["ready"],
                 ignoring=OSError)
        ours, theirs = self.await_stored(first), self.await_stored(second)
        self.assertEqual(second.account(), first.account())

        # A command on one machine changes the mirror on the other.
        gone = self.add_key(second, "gone")
        self.assertEqual(self.status(first, gone), 200)
        self.await_line(first, ours, "gone ")
        old = ours.read_text()
        self.assertIn("from the store", first.run_larder("key", "remove", "gone").stdout)
        self.assertEqual(self.status(first, gone), 403)
        self.await_line(second, theirs, "gone ", False)

        # So does a line that is added by hand.
        self.replace(theirs, "# the shop\n" + theirs.read_text() + "shop   by-hand read\n")
        self.await_line(first, ours, "shop by-hand read")
        wait_for("the edit is in force", lambda: self.status(first, "shop:by-hand") == 200, ignoring=OSError)
        self.assertIn("# the shop\n", theirs.read_text())

        # An old file, with or without its revision, revives and removes nothing. Nor does an empty one.
        for text in (old, old.partition("#revision=")[0], ""):
            self.replace(ours, text)
            first.run_larder("reload", str(first.server.pid))
            self.assertEqual((self.status(first, gone), self.status(first, "shop:by-hand")), (403, 200))
            self.await_line(first, ours, "shop ")
            self.assertEqual(self.names(second), ["admin", "shop"])
        self.assertIn("has not changed 'gone', 'shop'", first.output())

        # Removing a line from the current file removes the access key.
        self.replace(ours, ours.read_text().replace("shop by-hand read\n", ""))
        first.run_larder("reload", str(first.server.pid))
        self.assertEqual(self.status(first, "shop:by-hand"), 403)
        self.await_line(second, theirs, "shop ", False)

        # The keys outlive the first machine, and no second `admin` is created.
        kept, admin = self.add_key(first, "kept"), first.account()
        self.await_line(second, theirs, "kept ")
        first.stop()
        wipe(first / "a")
        with racing():  # The access keys must work as soon as the banner appears.
            first.start("--token", second / "a/security/token", "--replace", "a")
        self.assertEqual([self.status(first, user) for user in (kept, ":".join(admin))], [200, 200])
        wait_for("the removed key is refused", lambda: self.status(first, gone) == 403, ignoring=OSError)
        self.await_stored(first)
        self.assertEqual(first.account(), admin)


class OneMachine(MirrorTest):
    def test_a_stopped_store_and_a_restored_index(self):
        store = self.start_secured("a")
        self.await_stored(store)
        gone = self.add_key(store, "gone")
        store.run_larder("backup", store / "backup")
        newer = self.add_key(store, "newer")
        store.run_larder("key", "remove", "gone")
        store.stop()
        offline = self.add_key(store, "offline")
        self.assertEqual(self.names(store), ["admin", "newer", "offline"])

        # The restored index still has "gone", and lacks the later access keys.
        shutil.rmtree(store / "a/index")
        store.run_larder("restore", store / "backup", "--db", store / "a/index")
        with racing():  # The removed access key must not work even for a moment.
            store.start("a")
        # Until the restored index is repaired, the master accepts only the access keys in the mirror.
        self.assertEqual([self.status(store, user) for user in (newer, offline, gone)], [200, 200, 503])

        # A key can be revoked although no object can be written.
        self.assertIn("edits the credentials file", store.run_larder("key", "remove", "newer").stderr)
        wait_for("the key is refused", lambda: self.status(store, newer) != 200, ignoring=OSError)
        store.run_larder("verify", "--repair")
        wait_for("the stored keys apply", lambda: self.status(store, gone) == 403, ignoring=OSError)
        self.assertEqual([self.status(store, user) for user in (newer, offline)], [403, 200])

    def test_larder_master_names_one_of_several_masters(self):
        store = self.start_secured("a")
        self.await_stored(store)
        store.stop()
        conf = store / "a/client.conf"
        other = self.local_machine().host + ":3000"
        [local] = re.findall("^master = (.*)", conf.read_text(), re.MULTILINE)
        conf.write_text(conf.read_text().replace(local, f"{local},{other}"))

        # The stopped store's file is edited only if LARDER_MASTER names no master of another store.
        # Removing or appending a digit gives such a master, whose address is similar.
        for masters, exit_status in ((local, 0), (f"{other},{local}", 0), (local[:-1], 2),
                                     (f"{local},{other}1", 2)):
            run_larder("key", "list", variables={"LARDER_STORE": store / "a", "LARDER_MASTER": masters},
                       exit_status=exit_status)

    def test_an_own_file_and_a_new_secret(self):
        store = self.local_machine()
        own, text = store / "accounts", "owner owner-secret admin\napp app-secret read\n"
        own.write_text(text)
        (store / "secret").write_text(SECRET)
        store.start("a", "--credentials", "accounts", "--secret", "secret")

        # The operator's own file is imported, but never written.
        stored = self.add_key(store, "stored")
        self.assertIn("still has the old line", store.run_larder("key", "remove", "app").stderr)
        self.assertEqual(own.read_text(), text)
        self.replace(own, text + "late late-secret read\n")
        store.run_larder("reload", str(store.server.pid))
        users = (stored, "app:app-secret", "late:late-secret")
        self.assertEqual([self.status(store, user) for user in users], [200, 403, 200])

        # The access keys survive two changes of the cluster secret.
        for number in range(2):
            store.stop()
            (store / "secret").write_text(f"{number} {SECRET}")
            with racing():  # The access keys must work before they are encrypted again.
                store.start("a")
            self.assertEqual([self.status(store, user) for user in users], [200, 403, 200])
            # This file keeps the old secret until the access keys are encrypted with the new one.
            previous = store / "a/security/previous-secret"
            wait_for("the old secret is gone",
                     lambda previous=previous: previous.read_text() == (store / "secret").read_text(),
                     ignoring=OSError)

        self.replace(own, text)
        wait_for("the key is removed", lambda: self.status(store, "late:late-secret") == 403,
                 ignoring=OSError)

    def test_an_upgrade_and_the_way_back(self):
        def start_earlier(*args):
            with patch.object(store, "program", build_release(BEFORE_STORED_KEYS) + "/larder"):
                store.start("a", *args)

        store = self.local_machine()
        (store / "secret").write_text(SECRET)
        start_earlier("--secret", "secret")
        store.stop()
        monitor, gone = self.add_key(store, "monitor", "--permissions", "admin"), self.add_key(store, "gone")
        before = (store / "a/security/credentials").read_text()
        with racing():  # The access keys must work before they are stored.
            store.start("a")
        self.assertEqual([self.status(store, user) for user in (monitor, gone)], [200, 200])
        path = self.await_stored(store)

        def remove_remotely(user, **options):
            name, secret = user.split(":")
            variables = {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
                         "LARDER_TLS_CA": store.settings["tls-ca"]}
            run_larder("key", "remove", "gone", "--master", store.url, variables=variables, **options)

        # After the upgrade, only the first administrator may manage access keys.
        remove_remotely(monitor, exit_status=1)
        remove_remotely(":".join(store.account()))

        # The file from before the upgrade undoes nothing.
        newer = self.add_key(store, "newer")
        self.replace(path, before)
        self.await_line(store, path, "newer ")
        self.assertEqual([self.status(store, user) for user in (newer, gone)], [200, 403])

        # The earlier release finds the changes in the mirror.
        store.stop()
        start_earlier()
        self.assertEqual([self.status(store, user) for user in (newer, gone)], [200, 403])
        self.expect(store.request("PUT", "/key", b"x"), 201)
