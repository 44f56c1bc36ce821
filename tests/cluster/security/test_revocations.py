"""The removal of an access key takes effect everywhere and stays in force, or the command fails.

The mirror is security/credentials, the file to which `larder server` copies the stored access keys. An edit
of that file is a request to change them. Its last line, "#revision=...", says from which state of the store
it was written. A new store with a cluster secret creates the access key "admin", unless it is given a root
user.
"""
import os

from access import basic
from command_runner import ANY
from failover import FailoverTest
from fixtures import Fixture
from harness import fetch
from supervised import ServerTest
from timing import racing, real_timeouts
from waiting import wait_for

# The store cannot hold this many access keys. ONE_OF_MANY is one of them, as NAME:SECRET.
MANY = "".join(f"user{number} {'s' * 40} read\n" for number in range(8000))
ONE_OF_MANY = f"user7:{'s' * 40}"
EARLIER_COMMIT = "86706ca"  # This commit already stores the access keys.


def mirror(machine):
    return machine.home / "security/credentials"


def replace_file(path, text):
    """Replaces the file atomically, so that the server never reads a part of it."""
    path.with_name("edited").write_text(text)
    path.with_name("edited").rename(path)


def without_access_key(text, name):
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith(name + " "))


def add_key(machine, name, *options):
    """Returns the new access key and its secret key, as NAME:SECRET."""
    return name + ":" + machine.run_larder("key", "add", name, "--json", *options).json()["secret_key"]


def statuses(machine, *users):
    """Returns 200 for each NAME:SECRET that the machine accepts, and 403 for the others."""
    return [fetch("GET", machine.url + "/admin/account", None, basic(user)).status for user in users]


def root_variables(password):
    return ["LARDER_ROOT_USER=root", f"LARDER_ROOT_PASSWORD={password}"]


def assert_statuses(machine, expected):
    found = dict(zip(expected, statuses(machine, *expected)))
    assert found == expected, f"expected {expected}, but got {found}"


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
    def start_with_cluster_secret(self, store, *args, **how):
        (store / "secret").write_text("a cluster secret that is long enough\n")
        return store.start(*args, "--secret", "secret", **how)

    def new_second_machine(self, first):
        host = self.local_machine().host
        second = self.machine(["--listen", host, "--port", first.port])
        second.host = host
        return second

    def join(self, second, first):
        second.start("a", "--token", first / "a/security/token")
        wait_for("the master keeps two replicas",
                 lambda: first.admin("status")["replicas"] == 2 and first.admin("status")["ready"],
                 ignoring=OSError)

    def join_second_machine(self, first):
        second = self.new_second_machine(first)
        self.join(second, first)
        return second

    def test_removals_take_effect_although_the_mirror_is_too_large_to_be_stored(self):
        def status():
            return store.run_larder("status", exit_status=ANY)

        store = self.local_machine()
        self.start_with_cluster_secret(store, "a")
        leaked = add_key(store, "leaked")
        by_hand = add_key(store, "by-hand")
        await_mirror(store, "admin", "leaked", "by-hand")

        # Removals take effect, by hand and by command, although the file cannot be stored.
        small = mirror(store).read_text()
        replace_file(mirror(store), without_access_key(small, "by-hand") + MANY)
        # An edit is in force on its own machine even while it cannot be stored.
        await_statuses(store, {ONE_OF_MANY: 200})
        for name in ("leaked", "user7"):
            self.assertIn("from the store", store.run_larder("key", "remove", name).stdout)
        assert_statuses(store, {leaked: 403, by_hand: 403, ONE_OF_MANY: 403})
        wait_for("the status warns", lambda: "more access keys than the store can hold" in status().stdout)

        # The earlier, small file brings none of them back.
        replace_file(mirror(store), small)
        await_mirror(store, "admin")
        assert_statuses(store, {leaked: 403, by_hand: 403})
        wait_for("the warning is gone", lambda: "credentials file" not in status().output)

    def test_a_group_change_keeps_the_edits_of_a_mirror_that_is_too_large(self):
        store = self.local_machine()
        self.start_with_cluster_secret(store, "a")
        add_key(store, "ann", "--policy", "readonly")
        await_mirror(store, "admin", "ann")
        edited = mirror(store).read_text().replace("policies=readonly", "policies=readonly status=disabled")
        replace_file(mirror(store), edited + MANY)
        await_statuses(store, {ONE_OF_MANY: 200})

        store.run_larder("key", "group", "add", "staff", "ann", "ann")

        self.assertRegex(store.run_larder("key", "list").stdout, "ann .* disabled .*groups: staff")

    def test_old_mirrors_revive_nothing_and_an_old_root_password_gets_a_warning(self):
        def restart_with(password):
            store.stop()
            return store.start("a", "b", env=root_variables(password))

        store = self.local_machine()
        printed = self.start_with_cluster_secret(store, "a", "b", env=root_variables("first-password"))
        self.assertNotIn("warning: the root", printed)
        old = add_key(store, "app")
        gone = add_key(store, "gone")
        await_mirror(store, "root", "app", "gone")

        # An old copy of the mirror undoes neither a rotation nor a removal.
        snapshot = mirror(store).read_text()
        new = add_key(store, "app", "--rotate")
        store.run_larder("key", "remove", "gone")
        replace_file(mirror(store), snapshot.partition("#revision=")[0])
        await_mirror(store, "root", "app")
        assert_statuses(store, {old: 403, gone: 403, new: 200})

        # A return to an earlier root password gets a warning.
        self.assertNotIn("warning: the root", restart_with("first-password"))
        restart_with("second-password")
        self.assertIn("warning: the root access key had another secret key", restart_with("first-password"))
        restart_with("second-password")

        # The mirror is lost, and its copy comes from a snapshot, in which the old password is current.
        store.stop()
        mirror(store).unlink()
        (store / "b/security-copy/credentials").write_text(snapshot)
        with racing():  # The revoked access keys must not work even for a moment.
            printed = store.start("a", "b", env=root_variables("first-password"))
        self.assertIn("warning: the root access key had another secret key", printed)
        assert_statuses(store, {old: 403, gone: 403, new: 200, "root:first-password": 200})
        self.assertNotIn("-password", store.logs())

    def test_edits_by_hand_pass_between_upgraded_machines(self):
        def revision(machine):
            return mirror(machine).read_text().partition("#revision=")[2].split()[0]

        def add_and_remove_by_hand(name, *, added_on, removed_on):
            replace_file(mirror(added_on), mirror(added_on).read_text() + f"{name} by-hand read\n")
            await_mirror(removed_on, "admin", "kept", name)
            await_statuses(first, {f"{name}:by-hand": 200})

            replace_file(mirror(removed_on), without_access_key(mirror(removed_on).read_text(), name))
            await_mirror(added_on, "admin", "kept")
            await_statuses(first, {f"{name}:by-hand": 403, self.kept: 200})
            wait_for("the mirrors agree", lambda: revision(first) == revision(second), ignoring=OSError)

        # Both machines begin with the earlier release.
        fixture = Fixture(self, EARLIER_COMMIT, "two-machines")
        first = self.local_machine()
        second = self.new_second_machine(first)
        if fixture.is_new:
            first.program = second.program = fixture.programs + "/larder"
            self.start_with_cluster_secret(first, "a")
            self.join(second, first)
            self.kept = add_key(first, "kept")
            for machine in (first, second):
                await_mirror(machine, "admin", "kept")
        fixture.load(first, second, remember=["kept"])

        self.upgrade_together([first, second], "a")
        add_and_remove_by_hand("hand0", added_on=first, removed_on=second)
        add_and_remove_by_hand("hand1", added_on=second, removed_on=first)


class ThreeMachines(FailoverTest):
    @real_timeouts
    def test_a_removal_outlasts_a_partition_and_a_takeover(self):
        """In a takeover, a machine that is cut off makes itself the sole master. Here the third machine is
        that survivor, and the first two are the far side, which in fact continues to run."""
        machines = self.start_cluster()
        first, second, third = machines
        leaked = add_key(first, "leaked")
        revoked = add_key(first, "revoked")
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
        assert_statuses(third, {revoked: 403, new: 200, far: 403})
        first.await_output("'far'")
        [copy] = mirror(first).parent.glob("credentials.refused-*")
        self.assertEqual(copy.read_text(), before)
        self.assertEqual(copy.stat().st_mode & 0o077, 0)
