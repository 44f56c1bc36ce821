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

OWNER = ":".join(ROOT)
MONITOR = "monitor:the-secret-of-monitor"


class KeysTest:
    def options(self):
        """Returns the options of a store. Keeps its cluster secret, and the path of its credentials file."""
        self.first_secret = Secret()
        self.secret_options = self.first_secret.options
        self.file = file_with("%s %s keys\n%s admin\n" % (*ROOT, MONITOR.replace(":", " ")))
        return {"volumes": 1, "master_options": ["--credentials", self.file, *self.secret_options],
                "volume_options": self.secret_options}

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

    def assert_secret_keys_are_in_no_file(self, store, *users):
        """Checks that the users' secret keys are in no volume, index, backup, log or file of etcd."""
        secrets = [user.split(":")[1].encode() for user in users]
        # The base64 of a text depends on its offset modulo 3, so there are three forms to search for.
        forms = list(secrets)
        for secret in secrets:
            for offset in range(3):
                forms.append(base64.b64encode(secret[offset:offset + 15]))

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
        """Starts the master again with only these options, and does not wait until it is ready."""
        cluster.master.stop()
        cluster.master = cluster.new_master(options)
        cluster.start_master(ready=False)

    def test_a_new_access_key_works_within_its_bucket(self):
        master = self.start_store().master

        shop = self.add_key(master, "shop", "--bucket", "invoices", "--expires", "2999-01-31")

        s3 = endpoint_of(master, account=tuple(shop.split(":")))
        self.expect(s3.put("/invoices"), 200)
        self.expect(s3.put("/other"), 403)

    def test_an_access_key_is_listed_without_its_secret_key(self):
        master = self.start_store().master
        shop = self.add_key(master, "shop", "--bucket", "invoices", "--expires", "2999-01-31")
        _, secret_key = shop.split(":")

        listed = self.run_key(master, "list", "--json").json()
        self.assertIn({"access_key": "shop", "permissions": ["read", "write"], "prefixes": ["/invoices/"],
                       "expires": "2999-01-31T00:00:00Z"}, listed)

        response = self.expect(curl("-u", OWNER, master.url + "/admin/accounts"), 200)
        self.assertNotIn(secret_key.encode(), response.body)

    def test_an_addition_can_be_repeated_only_with_force(self):
        master = self.start_store().master

        self.add_key(master, "shop")
        self.assertIn("already has the access key", self.run_key(master, "add", "shop", exit_status=1).stderr)

        self.run_key(master, "add", "anonymous", "--bucket", "public")
        self.run_key(master, "add", "anonymous", "--bucket", "public", exit_status=1)
        self.run_key(master, "remove", "anonymous")

        addition = {"action": "add", "access_key": "twice", "secret_key": "the-same"}
        self.expect(self.post_accounts(master, **addition, force=True), 200)
        self.expect(self.post_accounts(master, **addition, force=True), 200)
        self.expect(self.post_accounts(master, **addition, force=False), 412)

    def test_an_access_key_of_the_credentials_file_cannot_be_removed(self):
        master = self.start_store().master

        refusal = self.run_key(master, "remove", "monitor", exit_status=1)

        self.assertIn("credentials file defines", refusal.stderr)
        self.assertEqual(self.status(master, MONITOR), 200)

    def test_an_expiry_a_rotation_and_a_removal_take_effect_at_once(self):
        master = self.start_store().master
        shop = self.add_key(master, "shop", "--bucket", "invoices", "--expires", "2999-01-31")
        s3 = endpoint_of(master, account=tuple(shop.split(":")))
        self.expect(s3.put("/invoices"), 200)

        update = self.post_accounts(master, action="update", access_key="shop", expires="2001-01-01")
        self.expect(update, 200)
        self.assertNotIn("secret_key", json.loads(update.body))
        self.assertIn(b"has expired", self.expect(s3.get("/invoices"), 403).body)
        self.assertRegex(self.run_key(master, "list").stdout, "shop +read,write +expired +/invoices/")

        rotated = self.add_key(master, "shop", "--rotate", "--expires", "never")
        self.assertEqual(self.status(master, shop), 403)
        self.assertEqual(self.status(master, rotated), 200)

        self.run_key(master, "remove", "shop")
        self.assertEqual(self.status(master, rotated), 403)

    def test_an_invalid_addition_is_refused(self):
        master = self.start_store().master
        valid = {"action": "add", "access_key": "new"}
        mistakes = {
            "an unknown member": {"prefix": "/a/"},
            "a string for a list": {"prefixes": "/a/"},
            "a tab in the secret key": {"secret_key": "a\tadmin"},
            "a number for a date": {"expires": 1},
            "a space in the name": {"access_key": "a b"},
            "an unknown permission": {"permissions": ["all"]},
            "an unknown action": {"action": "grant"},
        }

        for case, mistake in mistakes.items():
            with self.subTest(case):
                self.expect(self.post_accounts(master, **(valid | mistake)), 400)

        refusal = self.run_key(master, "add", "late", "--expires", "2001-01-01", exit_status=2)
        self.assertIn("in the past", refusal.stderr)

    def test_concurrent_additions_are_all_kept(self):
        master = self.start_store().master
        names = [f"user{number}" for number in range(6)]

        with ThreadPoolExecutor(len(names)) as pool:
            additions = [pool.submit(self.post_accounts, master, action="add", access_key=name)
                         for name in names]

        for addition in additions:
            response = self.expect(addition.result(), 200)
            user = "{access_key}:{secret_key}".format(**json.loads(response.body))
            self.assertEqual(self.status(master, user), 200)

    def test_the_admin_permission_opens_no_way_to_the_access_keys(self):
        master = self.start_store().master
        self.add_key(master, "shop")

        self.assertIn("keys permission", self.run_key(master, "list", user=MONITOR, exit_status=1).stderr)
        # %61 is an escaped "a". The last four routes write bucket settings and records of the index.
        for method, path in (("POST", "/admin/accounts?discard"), ("PUT", "/%61dmin/accounts"),
                             ("PUT", "/admin/settings/admin?clear"), ("PUT", "/admin/settings-copies"),
                             ("PUT", "/admin/take"), ("DELETE", "/admin/stored/admin/s3/c/admin")):
            self.expect(fetch(method, master.url + path, b"{}", basic(MONITOR)), 403)

    def test_even_the_owner_cannot_merge_an_unencrypted_file_or_discard_readable_access_keys(self):
        master = self.start_store().master
        self.add_key(master, "shop")

        self.expect(fetch("POST", master.url + "/admin/accounts?merge=mirror", b"#", basic(OWNER)), 400)
        self.assertIn("are readable", self.run_key(master, "discard", "--force", exit_status=1).stderr)

    def test_only_the_cluster_secret_writes_records(self):
        cluster = self.start_store()
        # These internal routes change the index. "%72" is an escaped "r".
        for path in "reconcile?begin", "reconcile", "%72econcile", "take", "findings?revival&key=/locked":
            response = fetch("POST", cluster.url + "/admin/" + path, b"{}", basic(OWNER))
            self.assertIn(b"needs the cluster secret", self.expect(response, 403).body)

    def test_changes_after_a_backup_survive_a_restore_and_a_rebuild(self):
        cluster = self.start_store()
        gone = self.add_key(cluster.master, "gone")
        cluster.run_larder("backup", cluster.path("backup"), *self.secret_options)
        newer = self.add_key(cluster.master, "newer")
        self.run_key(cluster.master, "remove", "gone")
        self.assert_secret_keys_are_in_no_file(cluster, gone, newer, OWNER)

        # A restored index accepts no stored access key until it has been reconciled.
        self.lose_index(cluster)
        self.restore(cluster, cluster.path("backup"))
        cluster.start_master(ready=False)
        self.assertEqual(self.status(cluster.master, gone), 503)
        self.assertEqual(self.status(cluster.master, newer), 503)
        self.assertEqual(self.status(cluster.master, OWNER), 200)
        wait_for("the volume is up",
                 lambda: b'"state":"up"' in curl("-u", OWNER, cluster.url + "/admin/volumes").body)
        self.repair(cluster, *self.secret_options)
        self.await_status(cluster.master, newer, 200)
        self.assertEqual(self.status(cluster.master, gone), 403)

        # A rebuilt index also has the newer access key, and lacks the removed one.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), *self.secret_options)
        cluster.volumes[0].stop()  # The index has a copy, so the keys work without their object.
        cluster.start_master(ready=False)
        self.assertEqual(self.status(cluster.master, gone), 403)
        self.assertEqual(self.status(cluster.master, newer), 200)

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

    def test_a_master_without_its_cluster_secret_or_file_is_not_open(self):
        cluster = self.start_store()
        app = self.add_key(cluster.master, "app")

        # Without the cluster secret the master serves nobody. Without the file, it still is not open.
        self.restart(cluster)
        self.assertIn(b"without the cluster secret", self.expect(curl(cluster.url + "/key"), 503).body)
        self.restart(cluster, *self.secret_options)
        self.expect(curl(cluster.url + "/key"), 401)
        self.assertEqual(self.status(cluster.master, app), 200)

    def test_a_changed_cluster_secret_needs_the_previous_one_to_keep_the_access_keys(self):
        cluster = self.start_store()
        app = self.add_key(cluster.master, "app")
        file = ["--credentials", self.file]

        def change_secret():
            """Restarts both servers with a new cluster secret, and returns its options."""
            secret = Secret()
            [volume] = cluster.volumes
            volume.stop()
            volume.argv[volume.argv.index("--secret") + 1] = secret.path
            volume.start()
            self.restart(cluster, *file, *secret.options)
            return secret.options

        # After a change of the cluster secret, --previous-secret is needed once.
        second_secret = change_secret()
        self.assertIn(b"--previous-secret", self.expect(curl("-u", app, cluster.url + "/key"), 503).body)
        self.assertEqual(self.status(cluster.master, OWNER), 200)
        self.restart(cluster, *file, *second_secret, "--previous-secret", self.first_secret.path)
        self.assertEqual(self.status(cluster.master, app), 200)
        # This event says that the access keys are now encrypted with the new secret.
        wait_for_log(cluster.master, "accounts-resealed")
        self.restart(cluster, *file, *second_secret)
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
        self.assert_secret_keys_are_in_no_file(cluster, app, kept)

    def two_masters(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        return cluster, *cluster.leader_and_follower(OWNER.split(":"))

    def send_while_paused(self, method, url, user=None):
        """Sends a request to a paused master. Returns the connection, on which it responds later."""
        parts = urlsplit(url)
        connection = http.client.HTTPConnection(parts.netloc, timeout=60 * SLOW)
        self.addCleanup(connection.close)
        connection.request(method, parts.path, headers=basic(user) if user else {})
        return connection

    def test_a_follower_accepts_a_new_key_at_once(self):
        """The follower is paused, so the requests reach it before it has applied the change."""
        _, leader, follower = self.two_masters()
        expected_statuses = {
            follower.url + "/admin/account": 200,
            follower.url + "/admin/buckets/": 200,
            follower.url + "/missing": 404,
            "http://127.0.0.1:" + follower.option("--s3") + "/": 200,
        }

        for options in ([], ["--rotate"]):
            follower.pause()
            app = self.add_key(leader, "app", *options)
            waiting = {url: self.send_while_paused("GET", url, app) for url in expected_statuses}
            follower.resume()

            for url, status in expected_statuses.items():
                self.assertEqual(waiting[url].getresponse().status, status, url)
        self.assertEqual(self.status(follower, "app:wrong"), 403)

        # The same holds for public access, without which the status would be 401.
        follower.pause()
        self.run_key(leader, "add", "anonymous", "--prefix", "/", "--permissions", "read")
        anonymous = self.send_while_paused("GET", follower.url + "/missing")
        follower.resume()
        self.assertEqual(anonymous.getresponse().status, 404)

    def test_a_follower_gives_no_ticket_to_a_removed_key(self):
        """A ticket is the signature in the URL of a redirect, with which the leader would accept the
        request."""
        _, leader, follower = self.two_masters()
        former = self.add_key(leader, "former", "--permissions", "keys")
        self.assertEqual(self.status(follower, former), 200)
        # An escaped path (%61 is "a") does not lead to an admin page, even with ?stale, which lets a follower
        # respond without catching up.
        self.expect(curl("-u", former, follower.url + "/%61dmin/keys?stale&avoid=x"), 404)

        # These requests reach the follower before it has applied the removal.
        requests = [("POST", "/admin/accounts"), ("POST", "/admin/repair"), ("POST", "/%61dmin/accounts"),
                    ("POST", "/admin/confirm-cloc%6b"), ("GET", "/admin/accounts"), ("GET", "/admin/keys")]
        follower.pause()
        self.run_key(leader, "remove", "former")
        waiting = [self.send_while_paused(method, follower.url + path, former) for method, path in requests]
        follower.resume()

        for connection in waiting:
            self.assertIn(connection.getresponse().status, (403, 503))


class SeveralShards(KeysTest, ShardsTest):
    def test_every_shard_has_the_keys(self):
        store = self.new_store(Guarded, **self.options())
        early = self.add_key(store.master, "early")
        with racing():  # The shard must have the access keys as soon as it has joined.
            second = store.join([*store.master_options, "--s3", str(free_port())])
        added_at_each_shard = [self.add_key(master, master.name) for master in store.shards]
        self.assertEqual(len(added_at_each_shard), 2)
        for master in store.shards:
            for user in (early, *added_at_each_shard):
                self.assertEqual(self.status(master, user), 200)

        self.run_key(second, "remove", "early")
        for master in store.shards:
            self.assertEqual(self.status(master, early), 403)
