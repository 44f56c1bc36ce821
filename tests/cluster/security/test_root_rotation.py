"""A revoked root password stays revoked when a machine starts with it again.

The variables LARDER_ROOT_USER and LARDER_ROOT_PASSWORD define the root access key at each start. Credentials
are written as NAME:SECRET.
"""

from access import basic
from harness import fetch
from supervised import ServerTest

IGNORED = "LARDER_ROOT_PASSWORD is ignored, because the store has revoked"


def variables(user):
    name, password = user.split(":")
    return [f"LARDER_ROOT_USER={name}", f"LARDER_ROOT_PASSWORD={password}"]


def rotate(machine):
    """Gives root a new secret key, and returns the new credentials."""
    return "root:" + machine.run_larder("key", "add", "root", "--rotate", "--json").json()["secret_key"]


class RootRotation(ServerTest):
    def assert_access(self, machine, *, accepted, refused):
        url = machine.url + "/admin/account"
        self.expect(fetch("GET", url, headers=basic(accepted)), 200)
        for user in refused:
            self.expect(fetch("GET", url, headers=basic(user)), 403)

    def test_a_restart_undoes_no_rotation(self):
        store = self.local_machine()
        store.env = variables("root:leaked")
        store.home = store / "a"  # run_larder() needs this, and only a real start would set it.
        store.run("a", "--setup-only")
        # The store has never run, so its first start would undo a rotation. The command therefore refuses.
        self.assertIn("LARDER_ROOT_PASSWORD",
                      store.run_larder("key", "add", "root", "--rotate", exit_status=1).stderr)

        # After a rotation in the running store, a restart ignores the old password in the variable.
        store.start("a")
        second = rotate(store)
        self.assertIn(IGNORED, store.restart("a"))
        self.assert_access(store, accepted=second, refused=["root:leaked"])

        # The same holds for a rotation while the store is stopped.
        store.stop()
        third = rotate(store)
        self.assertIn(IGNORED, store.start("a"))
        self.assert_access(store, accepted=third, refused=[second, "root:leaked"])

        # It also holds for a removal.
        store.env = variables(third)
        self.assertNotIn(IGNORED, store.restart("a"))
        # Without --force, root can be removed only if another access key can manage the store.
        store.run_larder("key", "add", "other", "--permissions", "keys", "--import-secret", "-",
                         data=b"password")
        store.run_larder("key", "remove", "root")
        self.assertIn(IGNORED, store.restart("a"))
        self.assert_access(store, accepted="other:password", refused=[third])
        self.assertNotIn("leaked", store.logs())

    def test_a_machine_with_the_old_variables_does_not_revive_the_password(self):
        first = self.local_machine()
        first.env = variables("root:leaked")
        forgotten = self.local_machine()
        forgotten.env = variables("root:leaked")
        first.start("a")
        forgotten.start("a", "--token", first / "a/security/token")

        # Only the first machine gets a new password, and then also a new name for the root user.
        for current in "root:changed", "renamed:another":
            first.env = variables(current)
            first.restart("a")
            forgotten.restart("a")
            self.assert_access(first, accepted=current, refused=["root:leaked"])
            forgotten.await_output(IGNORED)
