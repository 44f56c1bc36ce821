"""The removal of an access key takes effect everywhere and stays in force, or the command fails.

The mirror is security/credentials, the file to which `larder server` copies the stored access keys. An edit
of that file is a request to change them. Its last line, "#revision=...", says from which state of the store
it was written. A new store with a cluster secret creates the access key "admin", unless it is given a root
user.
"""
import os
from unittest.mock import patch

from access import basic
from command_runner import ANY
from failover import FailoverTest
from harness import build_release, fetch
from supervised import ServerTest
from timing import racing, real_timeouts
from waiting import wait_for

MANY = "".join(f"user{number} {'s' * 40} read\n" for number in range(8000))  # The store cannot hold them.
EARLIER_COMMIT = "86706ca"


def mirror(machine):
    return machine.home / "security/credentials"


def replace(path, text):
    """Replaces the file atomically, so that the server never reads a part of it."""
    path.with_name("edited").write_text(text)
    path.with_name("edited").rename(path)


def without(text, name):
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith(name + " "))


def add_key(machine, name, *options):
    """Returns the new access key and its secret key, as NAME:SECRET."""
    return name + ":" + machine.run_larder("key", "add", name, "--json", *options).json()["secret_key"]


def statuses(machine, *users):
    """Returns 200 for each NAME:SECRET that the machine accepts, and 403 for the others."""
    return [fetch("GET", machine.url + "/admin/account", None, basic(user)).status for user in users]


def await_statuses(machine, expected):
    wait_for(f"{machine.host} responds with {expected}",
             lambda: statuses(machine, *expected) == list(expected.values()), ignoring=OSError)


def await_mirror(machine, *names):
    """Waits until the mirror has exactly these access keys, and its revision line."""
    def has_names():
        lines = mirror(machine).read_text().splitlines()
        return {line.split()[0].partition("=")[0] for line in lines} == {"#revision", *names}
    wait_for(f"the mirror of {machine.host} has {names}", has_names, ignoring=OSError)


class OneOrTwoMachines(ServerTest):
    def start_secured(self, store, *args, **how):
        (store / "secret").write_text("a cluster secret that is long enough\n")
        return store.start(*args, "--secret", "secret", **how)

    def join_second_machine(self, first):
        host = self.local_machine().host
        second = self.machine(["--listen", host, "--port", first.port])
        second.host, second.program = host, first.program
        second.start("a", "--token", first / "a/security/token")
        wait_for("the master keeps two replicas",
                 lambda: first.admin("status")["replicas"] == 2 and first.admin("status")["ready"],
                 ignoring=OSError)
        return second

    def test_a_mirror_that_is_too_large(self):
        def status():
            return store.run_larder("status", exit_status=ANY)

        store = self.local_machine()
        self.start_secured(store, "a")
        leaked, by_hand = add_key(store, "leaked"), add_key(store, "by-hand")
        await_mirror(store, "admin", "leaked", "by-hand")

        # Removals take effect, by hand and by command, although the file cannot be stored.
        small = mirror(store).read_text()
        replace(mirror(store), without(small, "by-hand") + MANY)
        # This is one of MANY. An edit is in force on its own machine even while it cannot be stored.
        pending = f"user7:{'s' * 40}"
        await_statuses(store, {pending: 200})
        for name in ("leaked", "user7"):
            self.assertIn("from the store", store.run_larder("key", "remove", name).stdout)
        self.assertEqual(statuses(store, leaked, by_hand, pending), [403, 403, 403])
        wait_for("the status warns", lambda: "more access keys than the store can hold" in status().stdout)

        # The earlier, small file brings none of them back.
        replace(mirror(store), small)
        await_mirror(store, "admin")
        self.assertEqual(statuses(store, leaked, by_hand), [403, 403])
        wait_for("the warning is gone", lambda: "credentials file" not in status().output)

    def test_a_group_change_keeps_the_edits_of_a_mirror_that_is_too_large(self):
        store = self.local_machine()
        self.start_secured(store, "a")
        add_key(store, "ann", "--policy", "readonly")
        await_mirror(store, "admin", "ann")
        edited = mirror(store).read_text().replace("policies=readonly", "policies=readonly status=disabled")
        replace(mirror(store), edited + MANY)
        await_statuses(store, {f"user7:{'s' * 40}": 200})
        store.run_larder("key", "group", "add", "staff", "ann", "ann")
        self.assertRegex(store.run_larder("key", "list").stdout, "ann .* disabled .*groups: staff")

    def test_old_files_and_an_old_root_password(self):
        def start(password):
            store.stop()
            return store.start("a", "b", env=["LARDER_ROOT_USER=root", f"LARDER_ROOT_PASSWORD={password}"])

        store = self.local_machine()
        self.assertNotIn("warning: the root", self.start_secured(
            store, "a", "b", env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=first-password"]))
        old, gone = add_key(store, "app"), add_key(store, "gone")
        await_mirror(store, "root", "app", "gone")

        # An old copy of the mirror undoes neither a rotation nor a removal.
        snapshot = mirror(store).read_text()
        new = add_key(store, "app", "--rotate")
        store.run_larder("key", "remove", "gone")
        replace(mirror(store), snapshot.partition("#revision=")[0])
        await_mirror(store, "root", "app")
        self.assertEqual(statuses(store, old, gone, new), [403, 403, 200])

        # A return to an earlier root password gets a warning.
        self.assertNotIn("warning: the root", start("first-password"))
        start("second-password")
        self.assertIn("warning: the root access key had another secret key", start("first-password"))
        start("second-password")

        # The mirror is lost, and its copy comes from a snapshot, in which the old password is current.
        store.stop()
        mirror(store).unlink()
        (store / "b/security-copy/credentials").write_text(snapshot)
        with racing():  # The revoked access keys must not work even for a moment.
            printed = store.start("a", "b",
                                  env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=first-password"])
        self.assertIn("warning: the root access key had another secret key", printed)
        self.assertEqual(statuses(store, old, gone, new, "root:first-password"), [403, 403, 200, 200])
        self.assertNotIn("-password", store.logs())

    def test_an_upgrade_of_one_machine_at_a_time(self):
        def revision(machine):
            return mirror(machine).read_text().partition("#revision=")[2].split()[0]

        def exchange_edits():
            """Each machine adds an access key by hand, and removes the other's."""
            for number, (editor, other) in enumerate(((first, second), (second, first))):
                name = f"hand{number}"
                replace(mirror(editor), mirror(editor).read_text() + f"{name} by-hand read\n")
                await_mirror(other, "admin", "kept", name)
                await_statuses(first, {f"{name}:by-hand": 200})
                replace(mirror(other), without(mirror(other).read_text(), name))
                await_mirror(editor, "admin", "kept")
                await_statuses(first, {f"{name}:by-hand": 403, kept: 200})
                wait_for("the mirrors agree", lambda: revision(first) == revision(second), ignoring=OSError)

        earlier = build_release(EARLIER_COMMIT) + "/larder"
        first = self.local_machine()
        with patch.object(first, "program", earlier):
            self.start_secured(first, "a")
            second = self.join_second_machine(first)
            kept = add_key(first, "kept")
            for machine in (first, second):
                await_mirror(machine, "admin", "kept")
        first.restart("a")
        exchange_edits()

        # The earlier release reads the revoked secret keys that this one has stored.
        first.program = earlier
        first.restart("a")
        await_statuses(first, {kept: 200, "hand1:by-hand": 403})
        self.assertIn("from the store", first.run_larder("key", "remove", "kept").stdout)


class ThreeMachines(FailoverTest):
    @real_timeouts
    def test_a_partition_and_a_takeover(self):
        """In a takeover, a machine that is cut off makes itself the sole master. Here the third machine is
        that survivor, and the first two are the far side, which in fact continues to run."""
        first, second, third = machines = self.start_cluster()
        leaked, revoked = add_key(first, "leaked"), add_key(first, "revoked")
        for machine in machines:
            await_mirror(machine, "admin", "leaked", "revoked")

        # Without a quorum, the command fails, but its request outlasts a change on the other side.
        self.disconnect(third)
        self.assert_serves(first)
        first.run_larder("key", "add", "leaked", "--update", "--expires", "90d")
        self.assertIn("other machines still accept 'leaked'",
                      third.run_larder("key", "remove", "leaked", exit_status=1).stderr)
        if os.environ.get("SOAK"):  # The warning takes ten seconds.
            wait_for("the status warns",
                     lambda: "have not been stored" in third.run_larder("status", exit_status=ANY).stdout)
        self.reconnect(third)
        for machine in machines:
            await_statuses(machine, {leaked: 403})
            await_mirror(machine, "admin", "revoked")
        self.await_cluster(*machines)

        # The survivor of a takeover changes the access keys, and the far side does so later.
        self.disconnect(third)
        third.stop()
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")  # These are the volumes of the far side.
        third.run_larder("verify", "--repair", "--without", ",".join(lost), exit_status=ANY)
        for volume in lost:
            third.run_larder("remove-volume", "--lost", volume)
        self.assertIn("from the store", third.run_larder("key", "remove", "revoked").stdout)
        new = add_key(third, "new")
        self.assert_serves(first)
        far = add_key(first, "far")
        for machine in (first, second):
            await_mirror(machine, "admin", "revoked", "far")
        before = mirror(first).read_text()

        # The survivor's access keys prevail. The far side keeps a private copy of its refused file.
        self.reconnect(third)
        for machine in machines:
            await_mirror(machine, "admin", "new")
        self.assertEqual(statuses(third, revoked, new, far), [403, 200, 403])
        first.await_output("'far'")
        [copy] = mirror(first).parent.glob("credentials.refused-*")
        self.assertEqual((copy.read_text(), copy.stat().st_mode & 0o77), (before, 0))
