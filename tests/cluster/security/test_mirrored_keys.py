"""`larder server` stores the access keys, and keeps each machine's credentials file as their mirror.

The mirror is security/credentials. Its last line, "#revision=...", says from which state of the store it was
written, and whatever differs from that state is an edit. `larder reload` applies an edit at once. A new store
with a cluster secret creates the access key "admin". Within racing(), a start does not wait for the store to
catch up.
"""
import re
import shutil

from access import basic
from command_runner import run_larder
from fixtures import Fixture
from harness import fetch
from supervised import ServerTest, wipe
from timing import racing
from waiting import wait_for

SECRET = "a cluster secret that is long enough\n"
BEFORE_STORED_KEYS = "d51e1cb"  # This commit keeps the access keys only in the credentials file.


def has_line(path, start):
    return any(line.startswith(start) for line in path.read_text().splitlines())


class MirrorTest(ServerTest):
    def start_with_cluster_secret(self, *args):
        store = self.local_machine()
        (store / "secret").write_text(SECRET)
        store.start(*args, "--secret", "secret")
        return store

    def await_mirror(self, store):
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

    def replace_file(self, path, text):
        """Replaces the file atomically, so that the server never reads a part of it."""
        path.with_name("edited").write_text(text)
        path.with_name("edited").rename(path)

    def assert_statuses(self, store, expected):
        """`expected` has the result of status() for each NAME:SECRET."""
        self.assertEqual({user: self.status(store, user) for user in expected}, expected)

    def await_line(self, path, start):
        wait_for(f"a line of {path} begins with '{start}'", lambda: has_line(path, start), ignoring=OSError)

    def await_no_line(self, path, start):
        wait_for(f"no line of {path} begins with '{start}'", lambda: not has_line(path, start),
                 ignoring=OSError)


class TwoMachines(MirrorTest):
    def test_every_machine_manages_the_same_keys(self):
        first = self.start_with_cluster_secret("a")
        second = self.machine(["--listen", self.local_machine().host, "--port", first.port])
        second.start("a", "--token", first / "a/security/token")
        wait_for("the master keeps two replicas",
                 lambda: first.admin("status")["replicas"] == 2 and first.admin("status")["ready"],
                 ignoring=OSError)
        first_mirror = self.await_mirror(first)
        second_mirror = self.await_mirror(second)
        self.assertEqual(second.account(), first.account())

        # A command on one machine changes the mirror on the other.
        gone = self.add_key(second, "gone")
        self.assertEqual(self.status(first, gone), 200)
        self.await_line(first_mirror, "gone ")
        old = first_mirror.read_text()
        self.assertIn("from the store", first.run_larder("key", "remove", "gone").stdout)
        self.assertEqual(self.status(first, gone), 403)
        self.await_no_line(second_mirror, "gone ")

        # So does a line that is added by hand.
        self.replace_file(second_mirror, "# the shop\n" + second_mirror.read_text() + "shop   by-hand read\n")
        self.await_line(first_mirror, "shop by-hand read")
        wait_for("the edit is in force", lambda: self.status(first, "shop:by-hand") == 200, ignoring=OSError)
        self.assertIn("# the shop\n", second_mirror.read_text())

        # An old file, with or without its revision, revives and removes nothing. Nor does an empty one.
        for text in (old, old.partition("#revision=")[0], ""):
            self.replace_file(first_mirror, text)
            first.run_larder("reload", str(first.server.pid))
            self.assert_statuses(first, {gone: 403, "shop:by-hand": 200})
            self.await_line(first_mirror, "shop ")
            self.assertEqual(self.names(second), ["admin", "shop"])
        self.assertIn("has not changed 'gone', 'shop'", first.output())

        # Removing a line from the current file removes the access key.
        self.replace_file(first_mirror, first_mirror.read_text().replace("shop by-hand read\n", ""))
        first.run_larder("reload", str(first.server.pid))
        self.assertEqual(self.status(first, "shop:by-hand"), 403)
        self.await_no_line(second_mirror, "shop ")

        # The keys outlive the first machine, and no second `admin` is created.
        kept = self.add_key(first, "kept")
        admin = first.account()
        self.await_line(second_mirror, "kept ")
        first.stop()
        wipe(first / "a")
        with racing():  # The access keys must work as soon as the banner appears.
            first.start("--token", second / "a/security/token", "--replace", "a")
        self.assert_statuses(first, {kept: 200, ":".join(admin): 200})
        wait_for("the removed key is refused", lambda: self.status(first, gone) == 403, ignoring=OSError)
        self.await_mirror(first)
        self.assertEqual(first.account(), admin)


class OneMachine(MirrorTest):
    def test_the_mirror_keeps_the_access_keys_current_while_a_restored_index_is_not(self):
        store = self.start_with_cluster_secret("a")
        self.await_mirror(store)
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
        self.assert_statuses(store, {newer: 200, offline: 200, gone: 503})

        # A key can be revoked although no object can be written.
        self.assertIn("edits the credentials file", store.run_larder("key", "remove", "newer").stderr)
        wait_for("the key is refused", lambda: self.status(store, newer) != 200, ignoring=OSError)
        store.run_larder("verify", "--repair")
        wait_for("the stored keys apply", lambda: self.status(store, gone) == 403, ignoring=OSError)
        self.assert_statuses(store, {newer: 403, offline: 200})

    def test_a_stopped_stores_file_is_used_only_if_larder_master_names_its_masters(self):
        store = self.start_with_cluster_secret("a")
        self.await_mirror(store)
        store.stop()
        conf = store / "a/client.conf"
        other = self.local_machine().host + ":3000"
        [local] = re.findall("^master = (.*)", conf.read_text(), re.MULTILINE)
        conf.write_text(conf.read_text().replace(local, f"{local},{other}"))

        def list_keys(*, larder_master, exit_status):
            variables = {"LARDER_STORE": store / "a", "LARDER_MASTER": larder_master}
            run_larder("key", "list", variables=variables, exit_status=exit_status)

        list_keys(larder_master=local, exit_status=0)
        list_keys(larder_master=f"{other},{local}", exit_status=0)

        # With a digit less or more in its port, a similar address is the master of another store.
        list_keys(larder_master=local[:-1], exit_status=2)
        list_keys(larder_master=f"{local},{other}1", exit_status=2)

    def test_access_keys_from_the_operators_file_survive_new_cluster_secrets(self):
        store = self.local_machine()
        own = store / "accounts"
        text = "owner owner-secret admin\napp app-secret read\n"
        own.write_text(text)
        (store / "secret").write_text(SECRET)
        store.start("a", "--credentials", "accounts", "--secret", "secret")

        # The operator's own file is imported, but never written.
        stored = self.add_key(store, "stored")
        self.assertIn("still has the old line", store.run_larder("key", "remove", "app").stderr)
        self.assertEqual(own.read_text(), text)
        self.replace_file(own, text + "late late-secret read\n")
        store.run_larder("reload", str(store.server.pid))
        expected = {stored: 200, "app:app-secret": 403, "late:late-secret": 200}
        self.assert_statuses(store, expected)

        # The access keys survive two changes of the cluster secret.
        for number in range(2):
            store.stop()
            (store / "secret").write_text(f"{number} {SECRET}")
            with racing():  # The access keys must work before they are encrypted again.
                store.start("a")
            self.assert_statuses(store, expected)
            # This file keeps the old secret until the access keys are encrypted with the new one.
            previous = store / "a/security/previous-secret"
            wait_for("the old secret is gone",
                     lambda previous=previous: previous.read_text() == (store / "secret").read_text(),
                     ignoring=OSError)

        self.replace_file(own, text)
        wait_for("the key is removed", lambda: self.status(store, "late:late-secret") == 403,
                 ignoring=OSError)

    def test_access_keys_survive_an_upgrade(self):
        fixture = Fixture(self, BEFORE_STORED_KEYS, "credentials-file")
        store = self.local_machine()
        if fixture.is_new:
            (store / "secret").write_text(SECRET)
            store.program = fixture.programs + "/larder"
            store.start("a", "--secret", "secret")
            store.stop()
            self.users = self.add_key(store, "monitor", "--permissions", "admin"), self.add_key(store, "gone")
        fixture.load(store, remember=["users"])
        monitor, gone = self.users
        before = (store / "a/security/credentials").read_text()

        with racing():  # The access keys must work before they are stored.
            store.start("a")
        self.assert_statuses(store, {monitor: 200, gone: 200})
        path = self.await_mirror(store)

        def remove_gone_as(user, **options):
            name, secret = user.split(":")
            variables = {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
                         "LARDER_TLS_CA": store.settings["tls-ca"]}
            run_larder("key", "remove", "gone", "--master", store.url, variables=variables, **options)

        # After the upgrade, only the first administrator may manage access keys.
        remove_gone_as(monitor, exit_status=1)
        remove_gone_as(":".join(store.account()))

        # The file from before the upgrade undoes nothing.
        newer = self.add_key(store, "newer")
        self.replace_file(path, before)
        self.await_line(path, "newer ")
        self.assert_statuses(store, {newer: 200, gone: 403})
