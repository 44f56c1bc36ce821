"""Access keys can be revoked even if the store has no space for more of them."""
import shutil

from access import basic
from harness import fetch
from supervised import ServerTest

MEMBERS = 2450


class FullTable(ServerTest):
    def test_short_passwords_are_rotated_and_survive_a_rebuild(self):
        def statuses(*users):
            return [fetch("GET", store.url + "/admin/account", None, basic(user)).status for user in users]

        store = self.local_machine()
        store.start("a", env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=password"])
        store.larder("key", "group", "add", "staff", "--policy", "readonly")
        with open(store / "a/security/credentials", "a") as mirror:
            mirror.writelines(f"user{n:04} the-password download #+iam policies= groups=staff\n"
                              for n in range(MEMBERS))
        leaked = "user0000:the-password"
        store.until("the members exist", lambda: statuses(leaked) == [200])

        store.larder("key", "rotate-all", store / "keys")
        new = [line.replace(" ", ":") for line in (store / "keys").read_text().splitlines()[-3:]]
        store.larder("key", "add", new[0].split(":")[0], "--update", "--status", "disabled")
        store.larder("key", "remove", new[1].split(":")[0])
        self.assertEqual(statuses(leaked, *new), [403, 403, 403, 200])
        self.assertIn("no space", store.larder("key", "add", "another", status=1))

        store.stop()
        shutil.rmtree(store / "a/index")
        (store / "a/security/credentials").write_text("")
        store.start("a", "--replace", "a")
        store.until("the stored access keys are back", lambda: statuses(leaked, *new) == [403, 403, 403, 200])
