"""`larder share` and the console make, list and revoke lasting links.

Each store has the object KEY, whose name would be a pattern in a policy, and the object OTHER, which that
pattern would match. master_links.c has the tables of the rules.
"""
import html
import json
import re
import shutil
import signal
import tempfile
import time
import unittest
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

import access_logs
from access import Secret, file_with
from command_runner import ANY, run_command, run_larder
from console import Console
from console_user import User, text_of
from harness import BIN, Server, build_release, fetch, free_port, from_release
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from shards import ShardsTest
from supervised import ServerTest
from terminals import on_terminal
from waiting import wait_for, wait_for_log

FIRST_RELEASE_WITH_LINKS = "3ec691d9"  # release 1.8.0
KEY, OTHER = "/docs/<i> ü*", "/docs/<i> ü2"
PROXY_RECIPES = Path(__file__).resolve().parents[3] / "tools/package/proxies"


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
        self.assertEqual(self.get(url, "-H", "Content-Type: application/json"), (200, KEY.encode()))
        path, query = url.split("?")
        self.assertEqual(self.get(f"{path}?{unquote(query)}"), (200, KEY.encode()))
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

    def test_no_link_is_said_to_outlast_its_access_key(self):
        self.link("--expires", "30d", user="ann")
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2 * 86400))
        self.key("add ann --update --expires " + end)

        self.assertIn(end, self.share("--list").stdout)
        self.assertNotIn("works only until", self.share(KEY, "--expires", "1d", user="ann").stderr)

        shared = self.share(KEY, "--expires", "7d", user="ann")
        self.assertIn(f"works only until {end}, when the access key 'ann' expires", shared.stderr)
        self.assertLessEqual(int(re.search(r"X-Amz-Expires=(\d+)", shared.stdout)[1]), 2 * 86400)
        self.assertEqual(self.get(shared.stdout.strip()), (200, KEY.encode()))

    def test_a_link_to_a_version_outlasts_newer_ones(self):
        self.store.run_larder("bucket", "docs", "--versioning", "on")
        self.store.run_larder("put", KEY, data=b"newer")

        url = self.link("--name", "old", "--version-id", "null")

        self.assertEqual(self.get(url), (200, KEY.encode()))
        self.assertEqual(self.get(url.replace("versionId=null&", ""))[0], 403)
        self.assertIn(" version null", self.share("--list").stdout)
        for mistake in ([], [KEY, "--list"], ["--revoke", "old", "--expires", "1d"], [KEY, "--name", ""]):
            self.share(*mistake, exit_status=2)


class MissingDisk(ServerTest):
    def test_a_link_is_made_after_a_restart_without_one_disk(self):
        store = self.local_machine()
        store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        store.start("a", "b", "c", "d")
        store.run_larder("put", KEY, data=b"data")
        store.settle()
        store.stop()
        (store / "d").rename(store / "unplugged")

        store.start("a", "b", "c", "d")
        url = store.run_larder("share", "--expires", "30d", KEY).stdout.strip()

        self.assertCountEqual(store.parts().keys() & set("abcd"), "abc")
        self.assertEqual(curl(url, "--cacert", store.settings["tls-ca"]), (200, b"data"))


@unittest.skipUnless(shutil.which("nginx") and shutil.which("haproxy"), "needs nginx and haproxy")
class Proxies(ServerTest):
    """The package's recipes stand in front of a store with TLS. An object's content is its name."""

    NAMES = ("report (1).pdf", "a+b c", "a&b=c;d,e", "it's $5 @ 9:30!*", "100%", "%41", "A", "a%2Fb", "a/b",
             "why?#1", '"<[{|^`}]>\\', "~x", "日本語/ü", "e\u0301", "tab\tand\nline", " edges ", "dot.",
             "folder/")
    # With a final slash in proxy_pass, nginx turns each of these into "a/b", which is another object.
    NAMES_THAT_NGINX_REWRITES = ("a//b", "a/./b", "a/x/../b")

    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start("a", "--name", "s3.example")
        self.endpoint = self.store.settings["s3"].removeprefix("https://")

    def start_proxy(self, recipe, port, replacements, argv, template="%s"):
        """Runs `argv` with the adapted recipe as its last argument, and returns the proxy's address."""
        text = (PROXY_RECIPES / recipe).read_text()
        for old, new in {**replacements, "store1:9000": self.endpoint}.items():
            self.assertIn(old, text)
            text = text.replace(old, new)
        config = self.store.root / f"{port}.conf"
        config.write_text(template % re.sub(r".*store[23]:9000.*\n", "", text))

        proxy = Server(argv[0], [*argv, str(config)], port, None, self.store.root / f"{port}.log")
        self.addCleanup(proxy.start(wait=False).kill)
        address = f"{self.store.host}:{port}"
        wait_for("the proxy serves", lambda: fetch("GET", f"https://{address}/admin/health").status == 200,
                 ignoring=OSError, explain=proxy.log_tail)
        return address

    def start_nginx(self, proxy_pass):
        port, security = free_port(), f"{self.store.home}/security/"
        replacements = {"listen 443": f"listen {self.store.host}:{port}", "https://larder;": proxy_pass + ";",
                        "/var/lib/larder/secrets/security/": security,
                        "/mnt/disk1/larder/security/": security}
        template = "daemon off; master_process off; pid nginx.pid; events {} http { access_log off;\n%s}"
        return self.start_proxy("nginx.conf", port, replacements,
                                ["nginx", "-p", str(self.store.root), "-e", "stderr", "-c"], template)

    def start_haproxy(self):
        port = free_port()
        replacements = {"user haproxy": "maxconn 100", "bind :443": f"bind {self.store.host}:{port}",
                        "/etc/haproxy/": f"{self.store.home}/security/"}
        return self.start_proxy("haproxy.cfg", port, replacements, ["haproxy", "-f"])

    def test_a_link_to_any_name_serves_its_own_object_or_none(self):
        proxies = {"nginx": self.start_nginx("https://larder"),
                   "nginx with a slash": self.start_nginx("https://larder/"),
                   "HAProxy": self.start_haproxy()}

        for name in self.NAMES + self.NAMES_THAT_NGINX_REWRITES:
            key = "/docs/" + quote(name)
            self.fill(self.store, {key: name.encode()})
            url = self.store.run_larder("share", key, "--expires", "30d").stdout.strip()
            self.assertRegex(urlsplit(url).query, r"^([\w.~-]+=[\w.~-]+(&|$))+$")

            for proxy, address in proxies.items():
                with self.subTest(name=name, proxy=proxy):
                    response = fetch("GET", urlsplit(url)._replace(netloc=address).geturl())
                    if proxy == "nginx with a slash" and name in self.NAMES_THAT_NGINX_REWRITES:
                        self.expect(response, 403)
                    else:
                        self.assertEqual(self.expect(response, 200).body, name.encode())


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

    def link(self, master):
        return self.share(master, KEY, "--name", "a").stdout.strip()

    def statuses(self, url, masters):
        """A follower that learns of a change during a request asks the client to repeat that request."""
        hosts = ["127.0.0.1:%d" % endpoint_of(master).port for master in masters]
        urls = [urlsplit(url)._replace(netloc=host).geturl() for host in hosts]
        with tempfile.NamedTemporaryFile() as body:  # Before a retry, curl must truncate its output.
            return [curl(each, "--retry", "2", "--output", body.name)[0] for each in urls]

    def check_a_link_works_and_ends_everywhere(self, asked, masters):
        self.put(asked)
        url = self.link(asked)
        self.assertEqual(self.statuses(url, masters), [200] * len(masters))
        self.assertIn(ROOT[0], self.share(asked, "--list").stdout)

        self.share(asked, "--revoke", "a")
        self.assertEqual(self.statuses(url, masters), [403] * len(masters))

    def test_a_link_that_a_policy_would_deny_is_not_made(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        existing = self.link(store.master)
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
        kept = self.link(store.master)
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

    def test_a_link_of_the_first_release_with_links_outlasts_an_upgrade(self):
        release = build_release(FIRST_RELEASE_WITH_LINKS)
        store = self.new_store_with_endpoint(release=release)
        self.put(store.master)
        root = endpoint_of(store.master, account=ROOT)
        self.expect(root.put("/docs/a/../b", b"dots"), 200)
        old = wait_for("the old master has heard every server's release", lambda: self.share(
            store.master, KEY, "--name", "a&b", programs=release, exit_status=ANY).stdout.strip())
        old_with_dots = self.share(store.master, "/docs/a/../b", "--name", "b",
                                   programs=release).stdout.strip()
        self.assertIn("=shared-link%23a%26b&", old)

        def restart_master(programs):
            store.master.stop()
            store.master.argv = from_release(programs, store.master.argv)
            store.master.start()

        # Old links work, and now also if a proxy spells their path differently.
        restart_master(BIN)
        self.assertEqual(curl(old), (200, b"data"))
        self.assertEqual(curl(old.replace("%2A?", "*?"), "-H", "Content-Type: text/plain"), (200, b"data"))
        self.assertEqual(curl(old_with_dots), (200, b"dots"))

        # A new link does not wait for the upgrade of the volume server.
        new = self.share(store.master, KEY, "--name", "new").stdout.strip()
        self.assertEqual(curl(new), (200, b"data"))

        # A master that is not upgraded yet refuses the new link, but keeps it.
        restart_master(release)
        self.assertEqual((curl(old)[0], curl(new)[0]), (200, 403))
        restart_master(BIN)
        self.assertEqual(curl(new), (200, b"data"))

    def test_a_new_link_is_said_to_follow_the_name_unless_it_has_a_real_version(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        root = endpoint_of(store.master, account=ROOT)
        run_larder("bucket", "-m", store.master.url, *self.secret, "docs", "--versioning", "on")
        version = self.expect(root.put(KEY, b"newer"), 200).headers["x-amz-version-id"]
        cases = {(): True, ("--name", "a"): True, ("--version-id", "null"): True,
                 ("--version-id", version, "--name", "b"): False}

        for options, follows in cases.items():
            with self.subTest(options):
                status, screen = on_terminal(store.master, "share", "--credentials",
                                             file_with(" ".join(ROOT)), KEY, *options)
                self.assertEqual((status, "follows the name" in screen), (0, follows), screen)

    def test_the_console_names_the_links_of_an_object_also_before_and_after_its_deletion(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        for key in ("/docs/a", "/docs/ab", "/docs/a/b"):
            self.expect(endpoint_of(store.master, account=ROOT).put(key, b"data"), 200)
        console = self.enterContext(Console(store, "--login", *self.secret))
        root, app = User(console, *ROOT), User(console, "app", "secret")
        links = {"to-key": KEY, "to-a": "/docs/a", "to-ab": "/docs/ab", "to-folder": "/docs/a/b"}
        for name, key in links.items():
            made = self.expect(root.post("/add-link", key=key, name=name, seconds=86400), 200)
            self.assertIn("follows the name", text_of(made))

        def named(response):
            self.assertNotIn("Could not check", text_of(response))
            return set(re.findall(r">(to-\w+)<", response.body.decode()))

        self.assertEqual(named(root.get("/object?key=" + quote(KEY))), {"to-key"})
        self.assertEqual(named(root.get("/object?key=/docs/a")), {"to-a"})
        self.assertEqual(named(root.get("/delete?key=/docs/a")), {"to-a"})
        self.assertEqual(named(root.get("/delete?prefix=/docs/a/")), {"to-folder"})
        self.assertEqual(named(root.get("/delete?prefix=/docs/")), set(links))
        self.assertEqual(named(root.post("/delete-selected?prefix=/docs/", object="ab", folder="a/")),
                         {"to-ab", "to-folder"})
        self.assertEqual(named(self.expect(app.get("/object?key=/docs/a"), 200)), set())

        self.expect(root.post("/delete", key="/docs/a"), 303)
        self.assertEqual(named(self.expect(root.get("/object?key=/docs/a"), 404)), {"to-a"})

    def test_the_console_makes_lists_and_revokes_a_link(self):
        store = self.new_store_with_endpoint()
        self.put(store.master)
        console = self.enterContext(Console(store, "--login", *self.secret))
        root, app = User(console, *ROOT), User(console, "app", "secret")
        form = {"key": KEY, "name": "<b>", "seconds": 90 * 86400}

        self.expect(app.post("/add-link", **form), 403)
        self.expect(app.get("/links"), 403)
        made = self.expect(root.post("/add-link", **form), 200)
        url = html.unescape(re.search(r"<textarea readonly[^>]*>([^<]*)<", made.body.decode())[1])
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
