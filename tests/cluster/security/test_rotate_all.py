"""`larder key rotate-all` replaces all secret keys, survives interruptions, and the old ones stay revoked."""
import json
import os
import pathlib
import shutil
import subprocess
import urllib.request

from access import Secret, basic, file_with
from harness import BIN, SLOW, build_release, fetch, from_release
from lossy_relay import LossyRelay
from masters import MastersTest
from s3 import endpoint_of
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from store_secrets import write_secret
from supervised import LARDER, ServerTest
from timing import racing
from waiting import wait_for

ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=the-old-password"]
OLD_ROOT, ROTATE = "root:the-old-password", "POST /admin/accounts?rotate"


def saved(path):
    return [line.replace(" ", ":") for line in path.read_text().splitlines()[1:]]


def statuses(server, users):
    return [fetch("GET", server.url + "/admin/account", None, basic(user)).status for user in users]


def user_of(output):
    return "{access_key}:{secret_key}".format(**json.loads(output))


def add(store, name, *options):
    return user_of(store.larder("key", "add", name, "--json", *options))


class OneMachine(ServerTest):
    def test_the_old_secret_keys_stay_revoked(self):
        def start(*options):
            with racing():  # The old secret keys must not work even for a moment.
                store.start("a", *options, env=ROOT_KEY)
            self.assertNotIn(200, statuses(store, old))

        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        file, mirror = store / "keys", store / "a/security/credentials"
        old = [OLD_ROOT, add(store, "app", "--policy", "readonly"), add(store, "job", "--parent", "app")]
        store.larder("key", "add", "anonymous", "--bucket", "public")
        listed, old_mirror = store.larder("key", "list"), mirror.read_text()
        store.larder("backup", store / "backup")

        (store / "link").symlink_to(store / "a/security")
        (store / "notes").write_text("precious")
        for name, cause in (("a/keys", "data directory"), ("link/keys", "data directory"),
                            ("notes", "has not written"), ("link", "not a regular"), ("no/keys", "No such")):
            self.assertIn(cause, store.larder("key", "rotate-all", store / name, status=1))
        self.assertEqual(statuses(store, old), [200] * 3)

        file.touch(0o644)
        said = store.larder("key", "rotate-all", file)
        for part in ("Rotated 3 access keys", "LARDER_ROOT_PASSWORD", "bucket policies", listed):
            self.assertIn(part, said)
        new = saved(file)
        self.assertEqual((file.stat().st_mode & 0o777, store.larder("key", "list")), (0o600, listed))
        self.assertEqual(statuses(store, old + new), [403] * 3 + [200] * 3)

        store.stop()
        store.larder("key", "rotate-all", file, status=1)
        self.assertEqual(saved(file), new)
        mirror.write_text(old_mirror)
        start()
        store.until("the mirror is current", lambda: "the-old-password" not in mirror.read_text())
        for restores in (True, False):
            store.stop()
            shutil.rmtree(store / "a/index")
            if restores:
                store.larder("restore", store / "backup", "--db", store / "a/index")
                start()
            else:
                start("--replace", "a")
            store.larder("verify", "--repair")
            store.until("only the new secret keys work",
                        lambda: statuses(store, old + new) == [403] * 3 + [200] * 3)

    def test_a_disk_with_the_old_mirror_returns(self):
        store = self.local_machine()
        store.start("a", "b", "c", "--replicas", "2", env=ROOT_KEY)
        old = [OLD_ROOT, add(store, "app")]
        store.stop()
        store.start("a", "b", "c", "--without", "b", env=ROOT_KEY)
        store.larder("key", "rotate-all", store / "keys")
        store.stop()
        self.assertIn("the-old-password", (store / "b/security-copy/credentials").read_text())
        (store / "a/security/credentials").unlink()
        with racing():
            store.start("a", "b", "c", env=ROOT_KEY)
        self.assertEqual(statuses(store, old + saved(store / "keys")), [403, 403, 200, 200])

    def test_the_operators_own_files(self):
        store = self.local_machine()
        (store / "own").write_text("owner old-secret keys\n")
        (store / "hooks").write_text(f"audit http://{store.host}:{store.port}/ a-token\n")
        store.start("a", "--credentials", "own", "--webhooks", "hooks")
        report = json.loads(store.larder("key", "rotate-all", store / "keys", "--json"))
        self.assertEqual(report, {
            "file": str(store / "keys"), "rotated": 1,
            "unchanged": [{"secret": "credentials_file", "name": str(store / "own")},
                          {"secret": "webhook_tokens", "name": "audit"}, {"secret": "offsite_credentials"}],
            "access_keys": json.loads(store.larder("key", "list", "--json"))})
        with racing():
            store.restart("a")
        self.assertEqual(statuses(store, ["owner:old-secret", *saved(store / "keys")]), [403, 200])

    def test_the_cluster_secret_and_the_mirror_are_lost(self):
        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        self.expect(store.request("PUT", "/photos/a", b"kept"), 201)
        store.stop()
        shutil.rmtree(store / "a/security")
        with racing():
            store.start("a")
            store.larder("key", "discard", "--force")
        owner = add(store, "owner", "--permissions", "keys")
        self.assertEqual(statuses(store, [OLD_ROOT, owner]), [403, 200])
        self.assertEqual(store.larder("get", "/photos/a", "-"), "kept")


class SeparateMasters:
    def options(self):
        secret = Secret().options
        return {"volumes": 1, "volume_options": secret,
                "master_options": ["--credentials", file_with("%s %s keys\n" % ROOT), *secret]}

    def launch(self, url, user, *args, options=("--json",), wrapper=()):
        name, secret = user.split(":")
        self.command = subprocess.Popen(
            [*wrapper, BIN + "/larder", "key", *args, *options, "-m", url], text=True,
            stdout=subprocess.PIPE, stderr=None if options else subprocess.STDOUT,
            env={**os.environ, "LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret})
        return self.command

    def key(self, *args, status=0, **how):
        command = self.launch(*args, **how)
        output, _ = command.communicate(timeout=120 * SLOW)
        self.assertEqual(command.returncode, status)
        return output

    def watch(self, server, user):
        request = urllib.request.Request(server.url + "/?watch", headers=basic(user))
        stream = urllib.request.urlopen(request, timeout=60 * SLOW)
        self.addCleanup(stream.close)
        return stream

    def assert_ends_without_event(self, stream):
        with self.assertRaises(ConnectionResetError):
            while piece := stream.read1():
                self.assertNotIn(b"event:", piece)


class TwoMasters(SeparateMasters, MastersTest):
    cluster_class = S3Masters

    def test_tickets_sessions_watches_and_delayed_requests_end(self):
        def redirect(user, method, path, body):
            response = self.expect(fetch(method, follower.url + path, body, basic(user), follow=False), 307)
            return method, response.headers["location"], body

        c = self.new_masters(masters=2, etcds=1, **self.options())
        leader, follower = c.leader_and_follower(ROOT)
        old = user_of(self.key(leader.url, ":".join(ROOT), "add", "app", "--permissions", "keys"))
        s3 = endpoint_of(leader, account=tuple(old.split(":")))
        self.expect(s3.put("/bucket"), 200)
        session = Session.of(s3)
        self.expect(session.get("/bucket"), 200)
        requests = [("POST", "/admin/accounts", b'{"action":"add","access_key":"extra"}'),
                    ("PUT", "/bucket/a", b"a")]
        tickets = [redirect(old, *request) for request in requests]
        public = policy(statement("s3:GetObject", "arn:aws:s3:::bucket/*", Principal="*")).encode()
        delayed = []
        for method, query, body in (("PUT", "policy", public),
                                    ("POST", "delete", b"<Delete><Object><Key>a</Key></Object></Delete>")):
            connection = s3.begin(method, "/bucket", body, {"Expect": "100-continue"}, **{query: ""})
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            delayed.append((connection, body))

        watches = [self.watch(master, old) for master in c.masters]
        file = pathlib.Path(c.path("keys"))
        self.key(follower.url, old, "rotate-all", file)
        responses = [connection.send(body).answer() for connection, body in delayed]
        for response in responses + [fetch(*ticket) for ticket in tickets]:
            self.assertIn(b"have been rotated", self.expect(response, 503).body)
        self.expect(session.get("/bucket"), 403)
        for request in requests:
            self.expect(fetch(*redirect(*saved(file), *request)), 200, 201)
        for watch in watches:
            self.assert_ends_without_event(watch)


class TwoShards(SeparateMasters, ShardsTest):
    def test_interruptions_of_a_caller_who_is_rotated_too(self):
        def add_key(name):
            return user_of(self.key(store.master.url, ":".join(ROOT), "add", name, "--permissions", "keys"))

        store = self.new_store(Guarded, **self.options())
        caller, file = add_key("caller"), pathlib.Path(store.path("keys"))
        relay = LossyRelay(self, store.master.port)
        rotate = (relay.address, caller, "rotate-all", file)

        relay.lose(ROTATE, lambda: self.command.kill())
        self.key(*rotate, status=-9)
        first = saved(file)
        self.assertEqual(statuses(store.master, [caller, *first]), [403, 200])

        # A run that is killed after its rename leaves only the renamed file.
        relay.cut(ROTATE)
        file.rename(file.with_name("keys.old-1"))
        self.key(*rotate)

        old = [caller, *first, *saved(file)]
        relay.lose(ROTATE, lambda: old.append(add_key("late")))
        report = json.loads(self.key(*rotate))
        self.assertEqual(report["unchanged"],
                         [{"secret": "secret_key", "name": ROOT[0]}, {"secret": "offsite_credentials"}])
        self.assertEqual(statuses(store.master, old + saved(file)), [403] * 4 + [200] * 2)
        self.assertEqual([saved(file.with_name(f"keys.old-{n}"))[0] for n in (1, 2)], old[1:3])

        store.join(store.master_options)
        for through in store.shards:
            old = saved(file)
            watches = [self.watch(shard, old[0]) for shard in store.shards]
            said = self.key(through.url, caller, "rotate-all", file, options=())
            self.assertIn("Rotated 2 access keys, but NOT the 1 in", said)
            self.expect(fetch("PUT", f"{through.url}/{through.name}", b"a", basic(saved(file)[0]),
                              follow=True), 201)
            for watch in watches:
                self.assert_ends_without_event(watch)
            for shard in store.shards:
                self.assertEqual(statuses(shard, old + saved(file)), [403, 403, 200, 200])

        # A full disk leaves the secret keys in force only in a renamed file.
        in_force, full_disk = saved(file), ["sh", "-c", 'trap "" XFSZ; ulimit -f 0; exec "$@"', "sh"]
        self.assertIn(f"{file}.old-*", self.key(*rotate, status=1, options=(), wrapper=full_disk))
        self.assertIn(in_force, map(saved, file.parent.glob("keys.old-*")))


class Release16(ServerTest):
    def test_a_downgrade_keeps_the_demand_for_a_rotation(self):
        def run(program):
            store.stop()
            store.program = program
            store.start("a", "--secret", "secret", env=ROOT_KEY)

        def warns():
            health = fetch("GET", store.url + "/admin/status", None, basic(root))
            self.assertEqual(health.status, 200)
            return b"the old secret keys still work" in health.body

        earlier, root = build_release("dd3da6e7") + "/larder", OLD_ROOT
        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        write_secret(store)
        run(LARDER)
        old = [OLD_ROOT, add(store, "app")]
        store.until("the status warns", warns)

        # The earlier release opens the access keys, and stores them again with the demand.
        run(earlier)
        old.append(add(store, "later"))
        self.assertEqual(statuses(store, old), [200] * 3)
        run(LARDER)
        store.until("the status still warns", warns)

        # Its rotation meets the demand.
        run(earlier)
        store.larder("key", "rotate-all", store / "keys")
        new = saved(store / "keys")
        root = next(user for user in new if user.startswith("root:"))
        run(LARDER)
        self.assertEqual(statuses(store, old + new), [403] * 3 + [200] * 3)
        self.assertFalse(warns())


class Release14(SeparateMasters, MastersTest, ShardsTest):
    cluster_class = S3Masters

    def run_release(self, server):
        server.stop()
        server.argv = from_release(build_release("7081097b"), server.argv)
        with racing():
            server.start()

    def rotate(self, server, file):
        self.key(server.url, ":".join(ROOT), "rotate-all", file)
        return saved(pathlib.Path(file))[0]

    def add(self, server, name):
        return user_of(self.key(server.url, ":".join(ROOT), "add", name, "--permissions", "keys"))

    def check_redirect(self, server, key, old, new):
        def is_stored():
            response = fetch("PUT", server.url + key, b"a", basic(new), follow=False)
            return response.status == 307 and fetch("PUT", response.headers["location"], b"a").status == 201
        wait_for("the other release accepts the ticket", is_stored)
        self.assertEqual(statuses(server, [old, new]), [403, 200])

    def test_as_follower_and_as_leader(self):
        c = self.new_masters(masters=2, etcds=1, **self.options())
        current, released = c.leader_and_follower(ROOT)
        self.run_release(released)
        old = self.add(current, "app")

        # As a follower, the earlier release obeys a rotation.
        new = self.rotate(current, c.path("keys"))
        self.check_redirect(released, "/a", old, new)

        # As the leader, it makes a rotation fail and leaves the secret keys as they were.
        current.stop()
        wait_for("the earlier release leads",
                 lambda: fetch("DELETE", released.url + "/k", None, basic(new), follow=False).status == 404)
        self.add(released, "other")
        current.start()
        self.assertIn("upgrade all masters",
                      self.key(current.url, new, "rotate-all", c.path("keys"), status=1, options=()))
        self.check_redirect(current, "/b", old, new)

    def test_as_shard(self):
        store = self.new_store(Guarded, **self.options())
        current, released = store.master, store.join(store.master_options)
        self.run_release(released)
        store.wait_connected()
        old = self.add(current, "app")
        new = self.rotate(current, store.path("keys"))
        self.add(released, "other")
        self.check_redirect(released, store.key_of(current), old, new)
        self.check_redirect(current, store.key_of(released), old, new)
