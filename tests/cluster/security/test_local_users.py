"""A new store without access keys serves only the user who runs it, the user of sudo, and root.

The tests run as root, and send requests as other users with curl. Arguments such as "a" are directories.
"""
import os
import unittest

from command_runner import run_command
from compiler import compile_c
from harness import SUPPORT, Server, build_release, free_port
from supervised import LARDER, ServerTest
from waiting import wait_for

STRANGER, SUDO_USER = 61001, 61002
RELEASE_1_8 = "3ec691d9"  # This is a commit.
KEY, CONTENT = "/docs/pay.csv", "salaries"


def curl(user, url, *options):
    """Returns the status and the body of the response to a user's request."""
    output = run_command("curl", "-q", "-skL", "-w", "\n%{http_code}", *options, url, user=user).stdout
    body, _, status = output.rpartition("\n")
    return int(status), body


@unittest.skipIf(os.geteuid(), "only root can act as other users")
class LocalUsers(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()

    def start(self, *args, **how):
        banner = self.store.start("a", "--buckets", "docs", *args, **how)
        self.fill(self.store, {KEY: CONTENT.encode()})

        host, port = self.store.host, self.store.port
        self.native, self.volume, self.s3, self.console = (
            f"https://{host}:{port + offset}" for offset in (0, 1, 10, 11))
        wait_for("the console is up", lambda: curl(0, self.console)[0] == 200, ignoring=AssertionError)
        return banner

    def assert_served(self, user):
        self.assertEqual(curl(user, self.native + KEY), (200, CONTENT))
        self.assertEqual(curl(user, self.s3 + KEY), (200, CONTENT))
        self.assertEqual(curl(user, self.console)[0], 200)

    def assert_refused_with_advice(self, user, url, *options):
        status, body = curl(user, url, *options)
        self.assertEqual(status, 403, (url, options, body))
        self.assertIn("larder key add", body)
        self.assertIn("--all-users", body)

    def all_users(self):
        row = self.store.run_larder("config", "--json", "all-users").json()
        return row["value"], row["origin"]

    def test_a_stranger_gets_only_health_and_metrics(self):
        self.assertIn("accepts only you and root", self.start(env=[f"SUDO_UID={SUDO_USER}"]))
        self.assert_served(SUDO_USER)

        file = run_command("curl", "-sk", "-w", "%{redirect_url}", self.native + KEY).stdout
        self.assertTrue(file.startswith(self.volume), file)
        for url in (self.native + KEY, self.s3 + KEY, file):
            self.assert_refused_with_advice(STRANGER, url)
            self.assert_refused_with_advice(STRANGER, url, "-X", "DELETE")
            self.assert_refused_with_advice(STRANGER, url, "-X", "PUT", "-d", "forged")
        for url in (self.native + "/?list", self.native + "/admin/checkpoint", self.s3 + "/",
                    self.volume + "/", self.s3 + "/minio/admin/v3/info", self.console):
            self.assert_refused_with_advice(STRANGER, url)
        self.assert_served(0)

        for url in (self.native + "/admin/health", self.native + "/admin/ready",
                    self.native + "/admin/metrics", self.volume + "/admin/health",
                    self.volume + "/admin/metrics", self.s3 + "/admin/ready", self.s3 + "/minio/health/live"):
            self.assertEqual(curl(STRANGER, url)[0], 200, url)

    def test_a_probe_does_not_return_the_object_of_its_name(self):
        self.start()
        self.store.run_larder("bucket", "minio", "--create")
        self.fill(self.store, {"/minio/health/live": CONTENT.encode()})

        self.assertEqual(curl(0, self.s3 + "/minio/health/live"), (200, CONTENT))
        self.assertNotIn(CONTENT, curl(STRANGER, self.s3 + "/minio/health/live")[1])

    def test_all_users_is_remembered_until_it_is_unset(self):
        self.start()
        self.assertEqual(self.all_users(), ("off", "default"))
        self.store.stop()
        self.store.run("a", "--all-users", "--setup-only")

        self.assertIn("open to every user of this machine", self.start())
        self.assertEqual(self.all_users(), ("on", "disk"))
        self.assert_served(STRANGER)

        self.store.run_larder("config", "unset", "all-users", "--yes")
        self.store.await_banner(2)
        self.assert_refused_with_advice(STRANGER, self.native + KEY)

    def test_an_access_key_lets_a_stranger_in(self):
        self.start("--no-all-users")

        self.store.run_larder("key", "add", "owner", "--permissions", "keys")
        self.store.await_banner(2)

        account = ":".join(self.store.account())
        self.assertEqual(curl(STRANGER, self.native + KEY, "-u", account), (200, CONTENT))
        self.assertEqual(curl(STRANGER, self.native + KEY)[0], 401)
        self.assertIn("the store has access keys", self.store.output())

    def test_a_store_of_an_earlier_release_stays_open(self):
        self.store.program = build_release(RELEASE_1_8) + "/larder"
        self.start()
        self.store.stop()

        self.store.program = LARDER
        self.assertIn("open to every user of this machine", self.start())
        self.assert_served(STRANGER)

    def test_the_start_says_if_the_kernel_cannot_name_the_user(self):
        library = self.store.root / "no_sock_diag.so"
        compile_c("-shared", "-fPIC", "-o", library, SUPPORT + "/no_sock_diag.c")
        sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"

        banner = self.start(env=[f"LD_PRELOAD={library}", f"ASAN_OPTIONS={sanitizer}"])
        self.assertIn("open to every user of this machine", banner)
        self.assertIn("WARNING: This kernel does not tell", banner)
        self.assert_served(STRANGER)

        # The store has not remembered that it was open.
        self.store.stop()
        self.start()
        self.assert_refused_with_advice(STRANGER, self.native + KEY)

    def test_a_separate_console_does_not_lend_its_users_access(self):
        self.start()
        port = free_port()
        argv = [LARDER, "--store", str(self.store.home), "console", "--port", str(port)]
        console = Server("console", argv, 0, None, self.store.root / "console.log")
        console.start(wait=False)
        self.addCleanup(console.kill)

        url = f"http://127.0.0.1:{port}/"
        wait_for("the console is up", lambda: curl(0, url)[0] == 200, ignoring=AssertionError)
        self.assert_refused_with_advice(STRANGER, url)
