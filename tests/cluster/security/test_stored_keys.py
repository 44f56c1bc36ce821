"""Access keys that separately started masters store, through /admin/accounts and `larder key --master`."""
import base64
import http.client
import json
import os
import pathlib
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from access import Secret, basic, file_with
from clocks import YEAR, Clock
from harness import BIN, SLOW, curl, fetch, free_port
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for

OWNER, MONITOR = ":".join(ROOT), "monitor:the-secret-of-monitor"


class KeysTest:
    def options(self):
        """Returns the options of a store whose file has an account with the keys permission."""
        self.secret = Secret().options
        self.file = file_with("%s %s keys\n%s admin\n" % (*ROOT, MONITOR.replace(":", " ")))
        return {"volumes": 1, "master_options": ["--credentials", self.file, *self.secret],
                "volume_options": self.secret}

    def keys(self, master, *args, user=OWNER, status=0):
        name, secret = user.split(":")
        done = subprocess.run([BIN + "/larder", "key", *args, "-m", master.url], capture_output=True,
                              text=True, timeout=120 * SLOW,
                              env={**os.environ, "LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret})
        self.assertEqual(done.returncode, status, done)
        return done.stderr if status else done.stdout

    def add(self, master, name, *options):
        return name + ":" + json.loads(self.keys(master, "add", name, "--json", *options))["secret_key"]

    def status(self, master, user):
        return fetch("GET", master.url + "/admin/account", None, basic(user)).status

    def await_status(self, master, user, status):
        wait_for(f"{master.name} returns {status}", lambda: self.status(master, user) == status)

    def post(self, master, **request):
        return fetch("POST", master.url + "/admin/accounts", json.dumps(request).encode(), basic(OWNER))

    def assert_hidden(self, store, *users):
        """Checks the volumes, indexes, backups, logs and etcd's data."""
        secrets = [user.split(":")[1].encode() for user in users]
        forms = secrets + [base64.b64encode(secret[at:at + 15]) for secret in secrets for at in range(3)]
        for path in pathlib.Path(store.dir).rglob("*"):
            try:
                content = path.read_bytes()
            except (IsADirectoryError, FileNotFoundError):
                continue
            self.assertEqual([form for form in forms if form in content], [], path)


class OneMaster(KeysTest, BackupTest):
    def secured(self):
        options = self.options()
        return self.new_cluster(**with_endpoint(*options.pop("master_options"), **options))

    def restart(self, c, *options):
        c.master.stop()
        c.master = c.new_master(options)
        c.start_master(ready=False)

    def test_managing_keys(self):
        c = self.secured()
        m = c.master
        shop = self.add(m, "shop", "--bucket", "invoices", "--expires", "2999-01-31")
        s3 = endpoint_of(m, account=tuple(shop.split(":")))
        self.expect(s3.put("/invoices"), 200)
        self.expect(s3.put("/other"), 403)
        listed = self.keys(m, "list", "--json")
        self.assertIn({"access_key": "shop", "permissions": ["read", "write"], "prefixes": ["/invoices/"],
                       "expires": "2999-01-31T00:00:00Z"}, json.loads(listed))
        response = self.expect(curl("-u", OWNER, m.url + "/admin/accounts"), 200)
        self.assertNotIn(shop.split(":")[1].encode(), response.body)
        self.assertIn("already has the access key", self.keys(m, "add", "shop", status=1))
        for status in (0, 1):
            self.keys(m, "add", "anonymous", "--bucket", "public", status=status)
        self.keys(m, "remove", "anonymous")
        repeated = {"action": "add", "access_key": "twice", "secret_key": "the-same"}
        self.assertEqual([self.post(m, **repeated, force=force).status for force in (True, True, False)],
                         [200, 200, 412])
        self.assertIn("credentials file defines", self.keys(m, "remove", "monitor", status=1))
        self.assertIn("in the past", self.keys(m, "add", "late", "--expires", "2001-01-01", status=2))

        changed = self.expect(self.post(m, action="update", access_key="shop", expires="2001-01-01"), 200)
        self.assertNotIn("secret_key", json.loads(changed.body))
        self.assertIn(b"has expired", self.expect(s3.get("/invoices"), 403).body)
        self.assertRegex(self.keys(m, "list"), "shop +read,write +expired +/invoices/")
        rotated = self.add(m, "shop", "--rotate", "--expires", "never")
        self.assertEqual((self.status(m, shop), self.status(m, rotated)), (403, 200))
        self.keys(m, "remove", "shop")
        self.assertEqual(self.status(m, rotated), 403)

        for mistake in ({"prefix": "/a/"}, {"prefixes": "/a/"}, {"secret_key": "a\tadmin"}, {"expires": 1},
                        {"access_key": "a b"}, {"permissions": ["all"]}, {"action": "grant"}):
            self.expect(self.post(m, **{"action": "add", "access_key": "new", **mistake}), 400)
        with ThreadPoolExecutor(6) as pool:
            added = list(pool.map(lambda n: self.post(m, action="add", access_key=f"user{n}"), range(6)))
        for account in (json.loads(self.expect(response, 200).body) for response in added):
            self.assertEqual(self.status(m, "{access_key}:{secret_key}".format(**account)), 200)

        # The admin permission opens no way to the accounts.
        self.assertIn("keys permission", self.keys(m, "list", user=MONITOR, status=1))
        for method, path in (("POST", "/admin/accounts?discard"), ("PUT", "/%61dmin/accounts"),
                             ("PUT", "/admin/settings/admin?clear"), ("PUT", "/admin/settings-copies"),
                             ("PUT", "/admin/take"), ("DELETE", "/admin/stored/admin/s3/c/admin")):
            self.expect(fetch(method, m.url + path, b"{}", basic(MONITOR)), 403)
        self.expect(fetch("POST", m.url + "/admin/accounts?merge=mirror", b"#", basic(OWNER)), 400)
        self.assertIn("are readable", self.keys(m, "discard", "--force", status=1))

    def test_only_the_cluster_secret_writes_records(self):
        c = self.secured()
        for path in "reconcile?begin", "reconcile", "%72econcile", "take", "findings?revival&key=/locked":
            response = fetch("POST", c.url + "/admin/" + path, b"{}", basic(OWNER))
            self.assertIn(b"needs the cluster secret", self.expect(response, 403).body)

    def test_restore_and_rebuild(self):
        c = self.secured()
        gone = self.add(c.master, "gone")
        self.run_tool(c, 0, "backup", c.path("backup"), *self.secret)
        newer = self.add(c.master, "newer")
        self.keys(c.master, "remove", "gone")
        self.assert_hidden(c, gone, newer, OWNER)

        self.lose_index(c)
        self.restore(c, c.path("backup"))
        c.start_master(ready=False)
        self.assertEqual([self.status(c.master, user) for user in (gone, newer, OWNER)], [503, 503, 200])
        wait_for("the volume is up",
                 lambda: b'"state":"up"' in curl("-u", OWNER, c.url + "/admin/volumes").body)
        self.repair(c, *self.secret)
        self.await_status(c.master, newer, 200)
        self.assertEqual(self.status(c.master, gone), 403)

        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--replicas", "1", "--subvolumes", "2",
                      "--volumes", ",".join(c.names()), *self.secret)
        c.volumes[0].stop()  # The index has a copy, so the keys work without their object.
        c.start_master(ready=False)
        self.assertEqual([self.status(c.master, user) for user in (gone, newer)], [403, 200])

    def test_a_master_without_any_account_is_not_open(self):
        c = self.secured()
        os.truncate(self.file, 0)
        for path in (self.file, c.path("missing")):
            self.restart(c, *c.master_options, "--credentials", path, "--credentials-role", "mirror")
            for account in (None, ROOT):
                self.expect(endpoint_of(c.master, account=account).get("/bucket"), 503)
            self.assertIn(b"not received", self.expect(curl(c.url + "/key"), 503).body)

    def test_a_store_with_only_keys_follows_its_clock(self):
        c = self.secured()
        app = self.add(c.master, "app")
        c.master.stop()
        clock = Clock(c.path("clock"))
        clock.govern(c.master)
        clock.shift(-YEAR)
        c.start_master(ready=False)
        wait_for("the master accepts its clock", lambda: "event=clock-trusted" in c.master.log_text())
        self.assertEqual(self.status(c.master, app), 200)

    def test_missing_and_changed_secrets(self):
        c = self.secured()
        app, file = self.add(c.master, "app"), ["--credentials", self.file]
        self.restart(c)
        self.assertIn(b"without the cluster secret", self.expect(curl(c.url + "/key"), 503).body)
        self.restart(c, *self.secret)
        self.expect(curl(c.url + "/key"), 401)
        self.assertEqual(self.status(c.master, app), 200)

        def change_secret():
            c.volumes[0].stop()
            secret = Secret().options
            c.volumes[0].argv[c.volumes[0].argv.index("--secret") + 1] = secret[1]
            c.volumes[0].start()
            self.restart(c, *file, *secret)
            return secret

        second = change_secret()
        self.assertIn(b"--previous-secret", self.expect(curl("-u", app, c.url + "/key"), 503).body)
        self.assertEqual(self.status(c.master, OWNER), 200)
        self.restart(c, *file, *second, "--previous-secret", self.secret[1])
        self.assertEqual(self.status(c.master, app), 200)
        wait_for("the keys are encrypted again", lambda: "accounts-resealed" in c.master.log_text())
        self.restart(c, *file, *second)
        self.assertEqual(self.status(c.master, app), 200)

        change_secret()
        c.wait_master_ready()
        self.keys(c.master, "discard", "--force")
        self.assertEqual(self.status(c.master, app), 403)
        self.assertEqual(self.status(c.master, self.add(c.master, "app")), 200)


class SeveralMasters(KeysTest, MastersTest):
    cluster_class = S3Masters

    def test_every_master_has_the_keys(self):
        c, leader, follower = self.two_masters()
        app = self.add(follower, "app")
        self.await_status(follower, app, 200)
        s3 = endpoint_of(follower, account=tuple(app.split(":")))
        self.expect(s3.put("/bucket"), 200)

        # A follower that has missed the removal does not serve the key while it catches up.
        follower.pause()
        self.keys(leader, "remove", "app")
        waiting = s3.begin("GET", "/bucket")
        follower.resume()
        self.expect(waiting.answer(), 403, 503)
        waiting.close()
        self.await_status(follower, app, 403)

        kept = self.add(leader, "kept")
        leader.stop()
        self.await_status(follower, kept, 200)
        self.assert_hidden(c, app, kept)

    def two_masters(self):
        c = self.new_masters(masters=2, etcds=1, **self.options())
        return c, *c.leader_and_follower(OWNER.split(":"))

    def while_lagging(self, follower, change, requests):
        """Returns the statuses of (method, URL) requests that reach the follower before the change does.
        `change` returns the account that signs them, if any."""
        follower.pause()
        user = change()
        connections = [http.client.HTTPConnection(urlsplit(url).netloc, timeout=60 * SLOW)
                       for _, url in requests]
        for connection, (method, url) in zip(connections, requests):
            self.addCleanup(connection.close)
            connection.request(method, urlsplit(url).path, headers=basic(user) if user else {})
        follower.resume()
        return [connection.getresponse().status for connection in connections]

    def test_a_follower_accepts_a_new_key_at_once(self):
        _, leader, follower = self.two_masters()
        s3_url = "http://127.0.0.1:" + follower.argv[follower.argv.index("--s3") + 1]
        urls = [follower.url + path for path in ("/admin/account", "/admin/buckets/", "/missing")]
        urls.append(s3_url + "/")
        for options in ((), ("--rotate",)):
            statuses = self.while_lagging(follower, lambda options=options: self.add(leader, "app", *options),
                                          [("GET", url) for url in urls])
            self.assertEqual(statuses, [200, 200, 404, 200])
        self.assertEqual(self.status(follower, "app:wrong"), 403)

        def publish():
            self.keys(leader, "add", "anonymous", "--prefix", "/", "--permissions", "read")

        self.assertEqual(self.while_lagging(follower, publish, [("GET", follower.url + "/missing")]), [404])

    def test_a_follower_gives_no_ticket_to_a_removed_key(self):
        _, leader, follower = self.two_masters()
        former = self.add(leader, "former", "--permissions", "keys")
        self.assertEqual(self.status(follower, former), 200)
        self.expect(curl("-u", former, follower.url + "/%61dmin/keys?stale&avoid=x"), 404)

        def remove():
            self.keys(leader, "remove", "former")
            return former

        requests = [("POST", follower.url + path) for path in (
            "/admin/accounts", "/admin/repair", "/%61dmin/accounts", "/admin/confirm-cloc%6b")]
        requests += [("GET", follower.url + path) for path in ("/admin/accounts", "/admin/keys")]
        self.assertLessEqual(set(self.while_lagging(follower, remove, requests)), {403, 503})


class SeveralShards(KeysTest, ShardsTest):
    def test_every_shard_has_the_keys(self):
        store = self.new_store(Guarded, **self.options())
        users = [self.add(store.master, "early")]
        with racing():  # The shard must have the access keys as soon as it has joined.
            second = store.join([*store.master_options, "--s3", str(free_port())])
        users += [self.add(master, master.name) for master in store.shards]
        for master in store.shards:
            self.assertEqual([self.status(master, user) for user in users], [200] * 3)
        self.keys(second, "remove", "early")
        self.assertEqual([self.status(master, users[0]) for master in store.shards], [403] * 2)
