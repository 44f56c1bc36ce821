"""Access keys that separately started masters store, through /admin/accounts and `larder key --master`.

The master's credentials file defines OWNER, whose permission "keys" manages access keys, and MONITOR, which
has only "admin". All other access keys are stored in the object /admin/s3/c/admin, encrypted with the cluster
secret. Credentials are written as NAME:SECRET.
"""
import base64
import http.client
import json
import os
import pathlib
import shutil
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from access import Secret, basic, file_with
from clocks import YEAR, Clock
from command_runner import run_larder
from harness import SLOW, curl, fetch, free_port
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for, wait_for_log

OWNER, MONITOR = ":".join(ROOT), "monitor:the-secret-of-monitor"


class KeysTest:
    def options(self):
        """Returns the options of a store whose file has an account with the keys permission."""
        self.secret = Secret().options
        self.file = file_with("%s %s keys\n%s admin\n" % (*ROOT, MONITOR.replace(":", " ")))
        return {"volumes": 1, "master_options": ["--credentials", self.file, *self.secret],
                "volume_options": self.secret}

    def run_key(self, master, *args, user=OWNER, **options):
        """Runs `larder key` at the master, as that user."""
        name, secret = user.split(":")
        variables = {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret}
        return run_larder("key", *args, "-m", master.url, variables=variables, **options)

    def add_key(self, master, name, *options):
        return name + ":" + self.run_key(master, "add", name, "--json", *options).json()["secret_key"]

    def status(self, master, user):
        """Returns 200 if the user is accepted, 403 if refused, and 503 if the master cannot tell."""
        return fetch("GET", master.url + "/admin/account", None, basic(user)).status

    def await_status(self, master, user, status):
        wait_for(f"{master.name} returns {status}", lambda: self.status(master, user) == status)

    def post_accounts(self, master, **request):
        return fetch("POST", master.url + "/admin/accounts", json.dumps(request).encode(), basic(OWNER))

    def assert_hidden(self, store, *users):
        """Checks that the users' secret keys are in no volume, index, backup, log or file of etcd."""
        secrets = [user.split(":")[1].encode() for user in users]
        # The base64 of a text depends on its offset modulo 3, so there are three forms to search for.
        forms = secrets + [base64.b64encode(secret[offset:offset + 15]) for secret in secrets
                           for offset in range(3)]
        for path in pathlib.Path(store.dir).rglob("*"):
            try:
                content = path.read_bytes()
            except (IsADirectoryError, FileNotFoundError):
                continue
            self.assertEqual([form for form in forms if form in content], [], path)


class OneMaster(KeysTest, BackupTest):
    def start_store(self):
        options = self.options()
        return self.new_cluster(**with_endpoint(*options.pop("master_options"), **options))

    def restart(self, cluster, *options):
        cluster.master.stop()
        cluster.master = cluster.new_master(options)
        cluster.start_master(ready=False)

    def test_managing_keys(self):
        cluster = self.start_store()
        master = cluster.master

        # A new access key works within its bucket, and is listed without its secret key.
        shop = self.add_key(master, "shop", "--bucket", "invoices", "--expires", "2999-01-31")
        s3 = endpoint_of(master, account=tuple(shop.split(":")))
        self.expect(s3.put("/invoices"), 200)
        self.expect(s3.put("/other"), 403)
        listed = self.run_key(master, "list", "--json").stdout
        self.assertIn({"access_key": "shop", "permissions": ["read", "write"], "prefixes": ["/invoices/"],
                       "expires": "2999-01-31T00:00:00Z"}, json.loads(listed))
        response = self.expect(curl("-u", OWNER, master.url + "/admin/accounts"), 200)
        self.assertNotIn(shop.split(":")[1].encode(), response.body)

        # An addition cannot be repeated without `force`, and the file's own accounts cannot be removed.
        self.assertIn("already has the access key", self.run_key(master, "add", "shop", exit_status=1).stderr)
        for status in (0, 1):
            self.run_key(master, "add", "anonymous", "--bucket", "public", exit_status=status)
        self.run_key(master, "remove", "anonymous")
        repeated = {"action": "add", "access_key": "twice", "secret_key": "the-same"}
        self.assertEqual([self.post_accounts(master, **repeated, force=force).status
                          for force in (True, True, False)],
                         [200, 200, 412])
        self.assertIn("credentials file defines",
                      self.run_key(master, "remove", "monitor", exit_status=1).stderr)
        self.assertIn("in the past",
                      self.run_key(master, "add", "late", "--expires", "2001-01-01", exit_status=2).stderr)

        # An expiry, a rotation and a removal take effect at once.
        changed = self.expect(self.post_accounts(master, action="update", access_key="shop",
                                                 expires="2001-01-01"), 200)
        self.assertNotIn("secret_key", json.loads(changed.body))
        self.assertIn(b"has expired", self.expect(s3.get("/invoices"), 403).body)
        self.assertRegex(self.run_key(master, "list").stdout, "shop +read,write +expired +/invoices/")
        rotated = self.add_key(master, "shop", "--rotate", "--expires", "never")
        self.assertEqual((self.status(master, shop), self.status(master, rotated)), (403, 200))
        self.run_key(master, "remove", "shop")
        self.assertEqual(self.status(master, rotated), 403)

        # Invalid requests are refused.
        # These have an unknown member, a string for a list, a tab in the secret key, a number for a date, a
        # space in the name, an unknown permission, and an unknown action.
        for mistake in ({"prefix": "/a/"}, {"prefixes": "/a/"}, {"secret_key": "a\tadmin"}, {"expires": 1},
                        {"access_key": "a b"}, {"permissions": ["all"]}, {"action": "grant"}):
            self.expect(self.post_accounts(master, **{"action": "add", "access_key": "new", **mistake}), 400)

        # Concurrent additions are all kept.
        with ThreadPoolExecutor(6) as pool:
            added = list(pool.map(lambda number: self.post_accounts(master, action="add",
                                                                    access_key=f"user{number}"), range(6)))
        for account in (json.loads(self.expect(response, 200).body) for response in added):
            self.assertEqual(self.status(master, "{access_key}:{secret_key}".format(**account)), 200)

        # The admin permission opens no way to the accounts, either by an escaped path (%61 is "a"), or
        # by the routes that write bucket settings and records.
        self.assertIn("keys permission", self.run_key(master, "list", user=MONITOR, exit_status=1).stderr)
        for method, path in (("POST", "/admin/accounts?discard"), ("PUT", "/%61dmin/accounts"),
                             ("PUT", "/admin/settings/admin?clear"), ("PUT", "/admin/settings-copies"),
                             ("PUT", "/admin/take"), ("DELETE", "/admin/stored/admin/s3/c/admin")):
            self.expect(fetch(method, master.url + path, b"{}", basic(MONITOR)), 403)

        # Even OWNER cannot merge a file without encrypting it, or discard access keys that are readable.
        self.expect(fetch("POST", master.url + "/admin/accounts?merge=mirror", b"#", basic(OWNER)), 400)
        self.assertIn("are readable", self.run_key(master, "discard", "--force", exit_status=1).stderr)

    def test_only_the_cluster_secret_writes_records(self):
        cluster = self.start_store()
        # These internal routes change the index. "%72" is an escaped "r".
        for path in "reconcile?begin", "reconcile", "%72econcile", "take", "findings?revival&key=/locked":
            response = fetch("POST", cluster.url + "/admin/" + path, b"{}", basic(OWNER))
            self.assertIn(b"needs the cluster secret", self.expect(response, 403).body)

    def test_restore_and_rebuild(self):
        cluster = self.start_store()
        gone = self.add_key(cluster.master, "gone")
        cluster.run_larder("backup", cluster.path("backup"), *self.secret)
        newer = self.add_key(cluster.master, "newer")
        self.run_key(cluster.master, "remove", "gone")
        self.assert_hidden(cluster, gone, newer, OWNER)

        # A restored index accepts no stored access key until it has been reconciled.
        self.lose_index(cluster)
        self.restore(cluster, cluster.path("backup"))
        cluster.start_master(ready=False)
        self.assertEqual([self.status(cluster.master, user) for user in (gone, newer, OWNER)],
                         [503, 503, 200])
        wait_for("the volume is up",
                 lambda: b'"state":"up"' in curl("-u", OWNER, cluster.url + "/admin/volumes").body)
        self.repair(cluster, *self.secret)
        self.await_status(cluster.master, newer, 200)
        self.assertEqual(self.status(cluster.master, gone), 403)

        # A rebuilt index also has the newer access key, and lacks the removed one.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), *self.secret)
        cluster.volumes[0].stop()  # The index has a copy, so the keys work without their object.
        cluster.start_master(ready=False)
        self.assertEqual([self.status(cluster.master, user) for user in (gone, newer)], [403, 200])

    def test_a_master_without_any_account_is_not_open(self):
        cluster = self.start_store()
        os.truncate(self.file, 0)
        # A mirror is only a copy of the stored access keys, so an empty or missing one must not open the
        # store.
        for path in (self.file, cluster.path("missing")):
            self.restart(cluster, *cluster.master_options, "--credentials", path, "--credentials-role",
                         "mirror")
            for account in (None, ROOT):
                self.expect(endpoint_of(cluster.master, account=account).get("/bucket"), 503)
            self.assertIn(b"not received", self.expect(curl(cluster.url + "/key"), 503).body)

    def test_a_store_with_only_keys_follows_its_clock(self):
        """A master distrusts a clock that has jumped, unless its store is empty. The object with the access
        keys does not count."""
        cluster = self.start_store()
        app = self.add_key(cluster.master, "app")
        cluster.master.stop()
        clock = Clock(cluster.path("clock"))
        clock.apply_to(cluster.master)
        clock.shift(-YEAR)
        cluster.start_master(ready=False)
        wait_for_log(cluster.master, "event=clock-trusted")
        self.assertEqual(self.status(cluster.master, app), 200)

    def test_missing_and_changed_secrets(self):
        cluster = self.start_store()
        app, file = self.add_key(cluster.master, "app"), ["--credentials", self.file]

        # Without the cluster secret the master serves nobody. Without the file, it still is not open.
        self.restart(cluster)
        self.assertIn(b"without the cluster secret", self.expect(curl(cluster.url + "/key"), 503).body)
        self.restart(cluster, *self.secret)
        self.expect(curl(cluster.url + "/key"), 401)
        self.assertEqual(self.status(cluster.master, app), 200)

        def change_secret():
            """Restarts both servers with a new cluster secret, and returns its options."""
            cluster.volumes[0].stop()
            secret = Secret().options
            cluster.volumes[0].argv[cluster.volumes[0].argv.index("--secret") + 1] = secret[1]
            cluster.volumes[0].start()
            self.restart(cluster, *file, *secret)
            return secret

        # After a change of the cluster secret, --previous-secret is needed once.
        second = change_secret()
        self.assertIn(b"--previous-secret", self.expect(curl("-u", app, cluster.url + "/key"), 503).body)
        self.assertEqual(self.status(cluster.master, OWNER), 200)
        self.restart(cluster, *file, *second, "--previous-secret", self.secret[1])
        self.assertEqual(self.status(cluster.master, app), 200)
        # This event says that the access keys are now encrypted with the new secret.
        wait_for_log(cluster.master, "accounts-resealed")
        self.restart(cluster, *file, *second)
        self.assertEqual(self.status(cluster.master, app), 200)

        # If the previous secret is lost, the stored access keys can only be discarded.
        change_secret()
        cluster.wait_master_ready()
        self.run_key(cluster.master, "discard", "--force")
        self.assertEqual(self.status(cluster.master, app), 403)
        self.assertEqual(self.status(cluster.master, self.add_key(cluster.master, "app")), 200)


class SeveralMasters(KeysTest, MastersTest):
    cluster_class = S3Masters

    def test_every_master_has_the_keys(self):
        cluster, leader, follower = self.two_masters()
        app = self.add_key(follower, "app")
        self.await_status(follower, app, 200)
        s3 = endpoint_of(follower, account=tuple(app.split(":")))
        self.expect(s3.put("/bucket"), 200)

        # A follower that has missed the removal does not serve the key while it catches up.
        follower.pause()
        self.run_key(leader, "remove", "app")
        waiting = s3.begin("GET", "/bucket")
        follower.resume()
        self.expect(waiting.answer(), 403, 503)
        waiting.close()
        self.await_status(follower, app, 403)

        # An access key outlives the leader that stored it.
        kept = self.add_key(leader, "kept")
        leader.stop()
        self.await_status(follower, kept, 200)
        self.assert_hidden(cluster, app, kept)

    def two_masters(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        return cluster, *cluster.leader_and_follower(OWNER.split(":"))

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
        s3_url = "http://127.0.0.1:" + follower.option("--s3")
        urls = [follower.url + path for path in ("/admin/account", "/admin/buckets/", "/missing")]
        urls.append(s3_url + "/")
        for options in ((), ("--rotate",)):
            statuses = self.while_lagging(follower,
                                          lambda options=options: self.add_key(leader, "app", *options),
                                          [("GET", url) for url in urls])
            self.assertEqual(statuses, [200, 200, 404, 200])
        self.assertEqual(self.status(follower, "app:wrong"), 403)

        def publish():
            self.run_key(leader, "add", "anonymous", "--prefix", "/", "--permissions", "read")

        self.assertEqual(self.while_lagging(follower, publish, [("GET", follower.url + "/missing")]), [404])

    def test_a_follower_gives_no_ticket_to_a_removed_key(self):
        """A ticket is the signature in the URL of a redirect, with which the leader would accept the
        request."""
        _, leader, follower = self.two_masters()
        former = self.add_key(leader, "former", "--permissions", "keys")
        self.assertEqual(self.status(follower, former), 200)
        # An escaped path (%61 is "a") does not lead to an admin page, even with ?stale, which lets a follower
        # respond without catching up.
        self.expect(curl("-u", former, follower.url + "/%61dmin/keys?stale&avoid=x"), 404)

        def remove():
            self.run_key(leader, "remove", "former")
            return former

        requests = [("POST", follower.url + path) for path in (
            "/admin/accounts", "/admin/repair", "/%61dmin/accounts", "/admin/confirm-cloc%6b")]
        requests += [("GET", follower.url + path) for path in ("/admin/accounts", "/admin/keys")]
        self.assertLessEqual(set(self.while_lagging(follower, remove, requests)), {403, 503})


class SeveralShards(KeysTest, ShardsTest):
    def test_every_shard_has_the_keys(self):
        store = self.new_store(Guarded, **self.options())
        users = [self.add_key(store.master, "early")]
        with racing():  # The shard must have the access keys as soon as it has joined.
            second = store.join([*store.master_options, "--s3", str(free_port())])
        users += [self.add_key(master, master.name) for master in store.shards]
        for master in store.shards:
            self.assertEqual([self.status(master, user) for user in users], [200] * 3)
        self.run_key(second, "remove", "early")
        self.assertEqual([self.status(master, users[0]) for master in store.shards], [403] * 2)
