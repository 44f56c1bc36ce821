"""`larder share` and the console make, list and revoke lasting links.

Each store has the object KEY, whose name would be a pattern in a policy, and the object OTHER, which that
pattern would match. master_links.c has the tables of the rules.
"""
import html
import json
import re
import signal
import tempfile
import time
from pathlib import Path
from urllib.parse import urlsplit

import access_logs
from access import Secret, file_with
from command_runner import ANY, run_command, run_larder
from console import Console
from console_user import User, text_of
from harness import BIN, build_release, free_port, from_release
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from shards import ShardsTest
from supervised import ServerTest
from waiting import wait_for, wait_for_log

PREVIOUS_RELEASE = "92c5e61c"  # release 1.7.0
KEY, OTHER = "/docs/<i> ü*", "/docs/<i> ü2"


def curl(url, *options):
    """Returns the status and the body."""
    printed = run_command("curl", "-qsS", "--noproxy", "*", "--max-time", "60", "--write-out", "%{http_code}",
                          *options, url).stdout_bytes
    return int(printed[-3:]), printed[:-3]


def as_user(access_key, secret_key):
    return {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}


class OneMachine(ServerTest):
    """The store has TLS. "ann" may manage access keys, and "app" may only read the bucket."""

    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start("a", "--access-log", "all")
        for key in (KEY, OTHER):
            self.store.run_larder("put", key, data=key.encode())
        self.key("add ann --permissions keys --import-secret -")
        self.key("add app --permissions read --bucket docs --import-secret -")

    def key(self, command):
        return self.store.run_larder("key", *command.split(), data="the-secret-key").stdout

    def share(self, *args, user=None, **options):
        """Runs `larder share` with that access key, or else with the cluster secret."""
        variables = as_user(user, "the-secret-key") if user else {}
        return self.store.run_larder("share", *args, variables=variables, **options)

    def link(self, *args, **options):
        return self.share(KEY, *args, **options).stdout.strip()

    def get(self, url, *options):
        return curl(url, "--cacert", self.store.settings["tls-ca"], *options)

    def test_a_link_serves_only_its_object_until_it_is_revoked(self):
        url = self.link("--name", "audit&<b>", "--expires", "90d", user="ann")

        self.assertEqual(self.get(url), (200, KEY.encode()))
        self.assertEqual(self.get(url.replace("%2A?", "2?"))[0], 403)
        for method in ("PUT", "DELETE"):
            self.assertEqual(self.get(url, "-X", method, "-d", "")[0], 403)
        access_logs.await_line(self.store / "a/access-log", "", status=200,
                               access_key="shared-link#audit&<b>")
        self.assertRegex(self.share("--list").stdout, r"audit&<b> +\S+Z +ann +/docs/%3Ci%3E%20%C3%BC%2A\n")

        # The link is no access key, and its secret key is in no file.
        self.key("export " + str(self.store / "export"))
        self.assertNotIn("audit", self.key("list"))
        self.assertNotIn("audit", (self.store / "export").read_text())
        self.assertNotIn("audit", self.store.seen(self.store.settings["accounts"]).read_text())

        self.store.settle()
        self.store.stop()
        self.store.run_larder("rebuild", "--yes")
        self.store.start("a")
        self.assertEqual(self.get(url), (200, KEY.encode()))

        kept = self.link("--name", "kept")
        self.store.run_larder("backup", self.store.root / "index.backup")
        self.share("--revoke", "audit&<b>")
        status, refusal = self.get(url)
        self.assertEqual(status, 403)
        self.assertIn(b"this link has ended", refusal)

        # An index from before the revocation does not bring the link back.
        self.store.settle()
        self.store.stop()
        self.store.run_larder("restore", "--yes", self.store.root / "index.backup")
        self.store.start("a")
        self.assertEqual(self.get(url)[0], 503)
        self.store.run_larder("verify", "--repair")
        wait_for("the access keys are in use again", lambda: self.get(kept)[0] == 200, every=0.2)
        self.assertEqual(self.get(url)[0], 403)
        self.assertIn("has no link", self.share("--revoke", "audit&<b>", exit_status=1).stderr)

    def test_a_link_depends_on_its_creator(self):
        of_ann = self.link("--expires", "8d", user="ann")
        of_secret = self.link("--expires", "8d")
        self.assertIn("keys permission", self.share(KEY, "--name", "a", user="app", exit_status=1).stderr)
        self.assertIn("keys permission", self.share("--list", user="app", exit_status=1).stderr)

        self.key("add ann --update --permissions read --bucket elsewhere")
        self.assertEqual(self.get(of_ann)[0], 403)
        self.key("add ann --update --permissions read --bucket docs")
        self.assertEqual(self.get(of_ann)[0], 200)

        self.key("add ann --rotate")
        self.assertEqual(self.get(of_ann)[0], 403)
        self.assertEqual(self.get(of_secret)[0], 200)
        self.assertEqual(re.findall(r"Z +(\S+)", self.share("--list").stdout), ["root"])

        self.key("rotate-all " + str(self.store / "new-keys"))
        self.assertEqual(self.get(of_secret)[0], 403)
        self.assertEqual(self.share("--list").stdout, "")

    def test_a_link_stays_ended_when_its_creator_works_again(self):
        interruptions = {"disabled": ("--status disabled", "--status enabled"),
                         "expired": ("--expires 5s", "--expires never")}

        for name, (interruption, resumption) in interruptions.items():
            with self.subTest(name):
                url = self.link("--name", name, user="ann")
                self.key("add ann --update " + interruption)
                wait_for("the link ends", lambda url=url: self.get(url)[0] == 403, every=0.5)

                self.key("add ann --update " + resumption)

                self.assertEqual(self.get(url)[0], 403)
                self.assertEqual(self.share("--list", user="ann").stdout, "")

    def test_a_link_to_a_version_outlasts_newer_ones(self):
        self.store.run_larder("bucket", "docs", "--versioning", "on")
        self.store.run_larder("put", KEY, data=b"newer")

        url = self.link("--name", "old", "--version-id", "null")

        self.assertEqual(self.get(url), (200, KEY.encode()))
        self.assertEqual(self.get(url.replace("versionId=null&", ""))[0], 403)
        self.assertIn(" version null", self.share("--list").stdout)
        for mistake in ([], [KEY, "--list"], ["--revoke", "old", "--expires", "1d"], [KEY, "--name", ""]):
            self.share(*mistake, exit_status=2)


class SeparateServers(MastersTest, ShardsTest):
    """ROOT and "app" are in the masters' credentials file."""

    cluster_class = S3Masters

    def options(self):
        self.secret = Secret().options
        self.accounts = Path(file_with("%s %s keys\napp secret read\n" % ROOT))
        self.master_options = ["--credentials", str(self.accounts), *self.secret]
        return {"volumes": 1, "volume_options": self.secret}

    def new_store_with_endpoint(self, **layout):
        options = self.options()
        return self.new_store(Guarded, **with_endpoint(*self.master_options, **options), **layout)

    def put(self, master):
        root = endpoint_of(master, account=ROOT)
        self.expect(root.put("/docs"), 200)
        self.expect(root.put(KEY, b"data"), 200)

    def share(self, master, *args, **options):
        return run_larder("share", "-m", master.url, *args, variables=as_user(*ROOT), **options)

    def await_link(self, master):
        """A master refuses links until it has heard every server's release."""
        return wait_for("the link is made",
                        lambda: self.share(master, KEY, "--name", "a", exit_status=ANY).stdout.strip())

    def statuses(self, url, masters):
        """A follower that learns of a change during a request asks the client to repeat that request."""
        hosts = ["127.0.0.1:%d" % endpoint_of(master).port for master in masters]
        urls = [urlsplit(url)._replace(netloc=host).geturl() for host in hosts]
        with tempfile.NamedTemporaryFile() as body:  # Before a retry, curl must truncate its output.
            return [curl(each, "--retry", "2", "--output", body.name)[0] for each in urls]

    def check_a_link_works_and_ends_everywhere(self, asked, masters):
        self.put(asked)
        url = self.await_link(asked)
        self.assertEqual(self.statuses(url, masters), [200] * len(masters))
        self.assertIn(ROOT[0], self.share(asked, "--list").stdout)

        self.share(asked, "--revoke", "a")
        self.assertEqual(self.statuses(url, masters), [403] * len(masters))

    def test_a_link_that_a_policy_would_deny_is_not_made(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        existing = self.await_link(store.master)
        root = endpoint_of(store.master, account=ROOT)
        self.expect(root.put(KEY, b"data", {"x-amz-tagging": "class=public"}), 200)
        version_2 = {"StringNotEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}}
        too_old = {"NumericGreaterThan": {"s3:signatureAge": 600000}}
        is_public = {"s3:ExistingObjectTag/class": "public"}
        cases = {"version-2": ("*", version_2, False),
                 "in-url": ("*", {"StringEquals": {"s3:authType": "REST-QUERY-STRING"}}, False),
                 "too-old": ("*", too_old, False),
                 "admin": ({"AWS": ROOT[0]}, None, False),
                 "tagged": ("*", {"StringEquals": is_public}, False),
                 "untagged": ("*", {"StringNotEquals": is_public}, True),
                 "another-user": ({"AWS": "app"}, None, True),
                 "elsewhere": ("*", {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, True)}

        for name, (principal, condition, works) in cases.items():
            with self.subTest(name):
                deny = {"Effect": "Deny", "Principal": principal, "Action": "s3:GetObject",
                        "Resource": "arn:aws:s3:::docs/*", **({"Condition": condition} if condition else {})}
                self.expect(root.put("/docs", json.dumps({"Statement": [deny]}).encode(), policy=""), 204)

                # The cluster secret may read the object in any case, so only the master can tell.
                shared = run_larder("share", "-m", store.master.url, *self.secret, KEY, "--name", name,
                                    exit_status=0 if works else 1)

                self.assertEqual(curl(existing)[0], 200 if works else 403)
                self.assertEqual(name in self.share(store.master, "--list").stdout.split(), works)
                if works:
                    self.assertEqual(curl(shared.stdout.strip()), (200, b"data"))
                else:
                    self.assertIn("the link would not work", shared.stderr)

    def test_a_link_stays_ended_when_its_creator_returns_to_the_file(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        kept = self.await_link(store.master)
        others = self.accounts.read_text()

        def as_ann(*args, **options):
            return run_larder("share", "-m", store.master.url, *args, variables=as_user("ann", "secret"),
                              **options)

        def write_line(line):
            self.accounts.write_text(others + line)
            store.master.process.send_signal(signal.SIGHUP)

        def bring_ann_back():
            write_line("ann secret keys\n")
            wait_for("ann is accepted", lambda: as_ann("--list", exit_status=ANY).stdout, every=0.2)

        def expire_soon():
            soon = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3))
            write_line(f"ann secret keys,expires={soon}\n")

        def remove_while_stopped():
            store.master.stop()
            self.accounts.write_text(others)
            store.master.start()

        interruptions = {"restarted": remove_while_stopped,
                         "removed": lambda: write_line(""),
                         "rotated": lambda: write_line("ann another keys\n"),
                         "expired": expire_soon}
        bring_ann_back()
        for count, (name, interrupt) in enumerate(interruptions.items(), start=1):
            url = wait_for("the link is made",
                           lambda name=name: as_ann(KEY, "--name", name, exit_status=ANY).stdout.strip())
            self.assertEqual(curl(url)[0], 200, name)

            interrupt()
            wait_for_log(store.master, "event=links-ended", count=count)
            bring_ann_back()

            self.assertEqual(curl(url)[0], 403, name)
        self.assertEqual(curl(kept)[0], 200)

    def test_through_a_follower(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options(), master_options=self.master_options)
        self.check_a_link_works_and_ends_everywhere(cluster.only_follower(), cluster.masters)

    def test_through_another_shard(self):
        store = self.new_store_with_endpoint()
        second = store.join([*self.master_options, "--s3", str(free_port())])
        self.check_a_link_works_and_ends_everywhere(second, [store.master, second])

    def test_no_link_is_made_until_an_upgrade_has_finished(self):
        def restart(server, programs):
            server.stop()
            server.argv = from_release(programs, server.argv)
            server.start()

        store = self.new_store_with_endpoint(release=build_release(PREVIOUS_RELEASE))
        self.put(store.master)
        restart(store.master, BIN)
        wait_for("the master names the old server", lambda: "still runs the previous release" in self.share(
            store.master, KEY, "--name", "a", exit_status=1).stderr)

        restart(store.volumes[0], BIN)
        self.assertEqual(curl(self.await_link(store.master)), (200, b"data"))

    def test_the_console_makes_lists_and_revokes_a_link(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        console = self.enterContext(Console(store, "--login", *self.secret))
        root, app = User(console, *ROOT), User(console, "app", "secret")
        form = {"key": KEY, "name": "<b>", "seconds": 90 * 86400}

        self.expect(app.post("/add-link", **form), 403)
        self.expect(app.get("/links"), 403)
        made = self.expect(root.post("/add-link", **form), 200)
        url = html.unescape(re.search(r"readonly[^>]*value='([^']*)'", made.body.decode())[1])
        self.assertEqual(curl(url), (200, b"data"))
        self.assertIn("already has a link", text_of(self.expect(root.post("/add-link", **form), 409)))

        listing = root.get("/links").body.decode()
        self.assertIn("<td><b><td", html.unescape(listing))
        self.assertNotRegex(listing, "<td><b>|<i>")
        revocation = html.unescape(re.search(r"href='(/revoke-link[^']*)'", listing)[1])
        self.expect(root.get(revocation), 200)
        self.expect(root.post(revocation), 303)
        self.assertEqual(curl(url)[0], 403)

        # A stale page does not revoke a newer link of the same name.
        self.expect(root.post("/add-link", **{**form, "seconds": 86400}), 200)
        self.assertIn("newer link", text_of(self.expect(root.post(revocation), 409)))
