"""Access keys can be revoked even if the store has no space for more of them.

The stored access keys form one table of limited size. The mirror is security/credentials, the file to which
`larder server` copies the stored access keys. An edit of that file is a request to change them.
"""
import shutil

from access import basic
from harness import fetch
from supervised import ServerTest
from waiting import wait_for

MEMBERS = 2450  # They fit into the table only until a rotation gives them longer secret keys.


def name_of(credentials):
    name, _secret_key = credentials.split(":")
    return name


class FullTable(ServerTest):
    def test_short_passwords_are_rotated_and_survive_a_rebuild(self):
        def statuses(users):
            """Returns 200 for each NAME:SECRET that the store accepts, and 403 for the others."""
            return {user: fetch("GET", store.url + "/admin/account", headers=basic(user)).status
                    for user in users}

        store = self.local_machine()
        store.start("a", env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=password"])
        store.run_larder("key", "group", "add", "staff", "--policy", "readonly")
        with open(store / "a/security/credentials", "a") as mirror:
            # Each line is a member of "staff" that has no policies of its own.
            mirror.writelines(f"user{number:04} the-password download #+iam policies= groups=staff\n"
                              for number in range(MEMBERS))
        leaked = "user0000:the-password"
        wait_for("the members exist", lambda: statuses([leaked]) == {leaked: 200}, ignoring=OSError)

        # The table is then full, but access keys can still be disabled and removed.
        store.run_larder("key", "rotate-all", store / "keys")
        last_lines = (store / "keys").read_text().splitlines()[-3:]  # Each line is "NAME SECRET".
        disabled, removed, kept = [line.replace(" ", ":") for line in last_lines]
        store.run_larder("key", "add", name_of(disabled), "--update", "--status", "disabled")
        store.run_larder("key", "remove", name_of(removed))

        expected = {leaked: 403, disabled: 403, removed: 403, kept: 200}
        self.assertEqual(statuses(expected), expected)
        self.assertIn("no space", store.run_larder("key", "add", "another", exit_status=1).stderr)

        # The revocations survive the loss of the index and the mirror.
        store.stop()
        shutil.rmtree(store / "a/index")
        (store / "a/security/credentials").write_text("")
        store.start("a", "--replace", "a")  # This rebuilds the index.
        wait_for("the stored access keys are back", lambda: statuses(expected) == expected, ignoring=OSError)
