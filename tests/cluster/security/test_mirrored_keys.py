"""`larder server` stores the access keys, and keeps each machine's credentials file as their mirror."""
import json
import os
import re
import shutil
import subprocess
from unittest.mock import patch

from access import basic
from harness import BIN, build_release, fetch
from supervised import ServerTest, wipe
from timing import racing

SECRET = "a cluster secret that is long enough\n"


class MirrorTest(ServerTest):
    def secured(self, *args):
        store = self.local_machine()
        (store / "secret").write_text(SECRET)
        store.start(*args, "--secret", "secret")
        return store

    def await_stored(self, store):
        """Waits until the mirror has been written from the store, and returns its path."""
        path = store.home / "security/credentials"
        store.until("the mirror has a revision", lambda: "#revision=" in path.read_text())
        return path

    def add(self, store, name, *options):
        """Standard error may add a note after the JSON."""
        output = store.larder("key", "add", name, "--json", *options)
        [line] = [line for line in output.splitlines() if line.startswith("{")]
        return f"{name}:{json.loads(line)['secret_key']}"

    def names(self, store):
        return [account["access_key"] for account in json.loads(store.larder("key", "list", "--json"))]

    def status(self, store, user):
        return fetch("GET", store.url + "/admin/account", None, basic(user)).status

    def replace(self, path, text):
        path.with_name("edited").write_text(text)
        path.with_name("edited").rename(path)

    def await_line(self, store, path, start, present=True):
        store.until(f"'{start}' {'is' if present else 'is not'} in {path}",
                    lambda: any(line.startswith(start) for line in path.read_text().splitlines()) == present)


class TwoMachines(MirrorTest):
    def test_every_machine_manages_the_same_keys(self):
        first = self.secured("a")
        second = self.machine(["--listen", self.local_machine().host, "--port", first.port])
        second.start("a", "--token", first / "a/security/token")
        first.until("the master keeps two replicas", lambda: first.admin("status")["replicas"] == 2
                    and first.admin("status")["ready"])
        ours, theirs = self.await_stored(first), self.await_stored(second)
        self.assertEqual(second.account(), first.account())

        gone = self.add(second, "gone")
        self.assertEqual(self.status(first, gone), 200)
        self.await_line(first, ours, "gone ")
        old = ours.read_text()
        self.assertIn("from the store", first.larder("key", "remove", "gone"))
        self.assertEqual(self.status(first, gone), 403)
        self.await_line(second, theirs, "gone ", False)

        self.replace(theirs, "# the shop\n" + theirs.read_text() + "shop   by-hand read\n")
        self.await_line(first, ours, "shop by-hand read")
        first.until("the edit is in force", lambda: self.status(first, "shop:by-hand") == 200)
        self.assertIn("# the shop\n", theirs.read_text())

        # An old file, with or without its revision, revives and removes nothing. Nor does an empty one.
        for text in (old, old.partition("#revision=")[0], ""):
            self.replace(ours, text)
            first.larder("reload", str(first.server.pid))
            self.assertEqual((self.status(first, gone), self.status(first, "shop:by-hand")), (403, 200))
            self.await_line(first, ours, "shop ")
            self.assertEqual(self.names(second), ["admin", "shop"])
        self.assertIn("has not changed 'gone', 'shop'", first.output())

        self.replace(ours, ours.read_text().replace("shop by-hand read\n", ""))
        first.larder("reload", str(first.server.pid))
        self.assertEqual(self.status(first, "shop:by-hand"), 403)
        self.await_line(second, theirs, "shop ", False)

        # The keys outlive the first machine, and no second `admin` is created.
        kept, admin = self.add(first, "kept"), first.account()
        self.await_line(second, theirs, "kept ")
        first.stop()
        wipe(first / "a")
        with racing():  # The access keys must work as soon as the banner appears.
            first.start("--token", second / "a/security/token", "--replace", "a")
        self.assertEqual([self.status(first, user) for user in (kept, ":".join(admin))], [200, 200])
        first.until("the removed key is refused", lambda: self.status(first, gone) == 403)
        self.await_stored(first)
        self.assertEqual(first.account(), admin)


class OneMachine(MirrorTest):
    def test_a_stopped_store_and_a_restored_index(self):
        store = self.secured("a")
        self.await_stored(store)
        gone = self.add(store, "gone")
        store.larder("backup", store / "backup")
        newer = self.add(store, "newer")
        store.larder("key", "remove", "gone")
        store.stop()
        offline = self.add(store, "offline")
        self.assertEqual(self.names(store), ["admin", "newer", "offline"])

        shutil.rmtree(store / "a/index")
        store.larder("restore", store / "backup", "--db", store / "a/index")
        with racing():  # The removed access key must not work even for a moment.
            store.start("a")
        self.assertEqual([self.status(store, user) for user in (newer, offline, gone)], [200, 200, 503])
        # A key can be revoked although no object can be written.
        self.assertIn("edits the credentials file", store.larder("key", "remove", "newer"))
        store.until("the key is refused", lambda: self.status(store, newer) != 200)
        store.larder("verify", "--repair")
        store.until("the stored keys apply", lambda: self.status(store, gone) == 403)
        self.assertEqual([self.status(store, user) for user in (newer, offline)], [403, 200])

    def test_larder_master_names_one_of_several_masters(self):
        store = self.secured("a")
        self.await_stored(store)
        store.stop()
        conf = store / "a/client.conf"
        other = self.local_machine().host + ":3000"
        [local] = re.findall("^master = (.*)", conf.read_text(), re.MULTILINE)
        conf.write_text(conf.read_text().replace(local, f"{local},{other}"))
        for masters, status in ((local, 0), (f"{other},{local}", 0), (local[:-1], 2),
                                (f"{local},{other}1", 2)):
            done = subprocess.run([BIN + "/larder", "key", "list"], capture_output=True, timeout=120,
                                  env={**os.environ, "LARDER_STORE": store / "a", "LARDER_MASTER": masters})
            self.assertEqual(done.returncode, status, done)

    def test_an_own_file_and_a_new_secret(self):
        store = self.local_machine()
        own, text = store / "accounts", "owner owner-secret admin\napp app-secret read\n"
        own.write_text(text)
        (store / "secret").write_text(SECRET)
        store.start("a", "--credentials", "accounts", "--secret", "secret")
        stored = self.add(store, "stored")
        self.assertIn("still has the old line", store.larder("key", "remove", "app"))
        self.assertEqual(own.read_text(), text)
        self.replace(own, text + "late late-secret read\n")
        store.larder("reload", str(store.server.pid))
        users = (stored, "app:app-secret", "late:late-secret")
        self.assertEqual([self.status(store, user) for user in users], [200, 403, 200])

        for number in range(2):
            store.stop()
            (store / "secret").write_text(f"{number} {SECRET}")
            with racing():  # The access keys must work before they are encrypted again.
                store.start("a")
            self.assertEqual([self.status(store, user) for user in users], [200, 403, 200])
            previous = store / "a/security/previous-secret"
            store.until("the old secret is gone",
                        lambda previous=previous: previous.read_text() == (store / "secret").read_text())
        self.replace(own, text)
        store.until("the key is removed", lambda: self.status(store, "late:late-secret") == 403)

    def test_an_upgrade_and_the_way_back(self):
        def start_earlier(*args):
            with patch.object(store, "program", build_release("d51e1cb") + "/larder"):
                store.start("a", *args)

        store = self.local_machine()
        (store / "secret").write_text(SECRET)
        start_earlier("--secret", "secret")
        store.stop()
        monitor, gone = self.add(store, "monitor", "--permissions", "admin"), self.add(store, "gone")
        before = (store / "a/security/credentials").read_text()
        with racing():  # The access keys must work before they are stored.
            store.start("a")
        self.assertEqual([self.status(store, user) for user in (monitor, gone)], [200, 200])
        path = self.await_stored(store)

        def remotely(user, *args):
            name, secret = user.split(":")
            return subprocess.run([BIN + "/larder", "key", *args, "--master", store.url], capture_output=True,
                                  env={**os.environ, "LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
                                       "LARDER_TLS_CA": store.settings["tls-ca"]},
                                  timeout=120).returncode

        self.assertEqual(remotely(monitor, "remove", "gone"), 1)
        self.assertEqual(remotely(":".join(store.account()), "remove", "gone"), 0)
        newer = self.add(store, "newer")
        self.replace(path, before)
        self.await_line(store, path, "newer ")
        self.assertEqual([self.status(store, user) for user in (newer, gone)], [200, 403])

        store.stop()
        start_earlier()
        self.assertEqual([self.status(store, user) for user in (newer, gone)], [200, 403])
        self.expect(store.request("PUT", "/key", b"x"), 201)
