"""`larder key rotate-all` replaces all secret keys, survives interruptions, and the old ones stay revoked.

The command saves the new secret keys in a file. If an earlier run has written that file, it is first renamed
to FILE.old-N. The mirror is security/credentials, to which `larder server` copies the stored access keys. A
ticket is the signature in the URL of a master's redirect. Within racing(), a start does not wait for the
store to catch up.
"""
import os
import pathlib
import queue
import shutil
import signal
import subprocess
import urllib.request

from access import Secret, basic, file_with
from command_runner import run_larder
from fixtures import Fixture
from harness import SLOW, fetch
from lossy_relay import LossyRelay
from masters import MastersTest
from s3 import endpoint_of
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from store_secrets import ON_DISKS, write_secret
from supervised import LARDER, ServerTest
from timing import racing
from waiting import wait_for

ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=the-old-password"]
OLD_ROOT = "root:the-old-password"
ROTATE = "POST /admin/accounts?rotate"
RELEASE_1_7 = "92c5e61c"


def credentials_in(path):
    """Returns the credentials in a file that `rotate-all` has written, each as ACCESS_KEY:SECRET_KEY."""
    _heading, *lines = path.read_text().splitlines()
    return [line.replace(" ", ":") for line in lines]


def statuses(server, users):
    """Returns 200 for each of the credentials that the server accepts, and 403 for the others."""
    return [fetch("GET", server.url + "/admin/account", None, basic(user)).status for user in users]


def assert_replaced(server, *, old, new, count):
    """Checks that the server refuses all of `old`, and accepts the `count` credentials in `new`."""
    assert statuses(server, old) == [403] * len(old), f"not all of {old} are refused"
    assert statuses(server, new) == [200] * count, f"{new} are not {count} accepted credentials"


def user_of(added):
    """Returns the credentials that `larder key add --json` has printed."""
    return "{access_key}:{secret_key}".format(**added.json())


def variables_of(user):
    access_key, secret_key = user.split(":")
    return {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}


def add_key(store, name, *options):
    return user_of(store.run_larder("key", "add", name, "--json", *options))


class OneMachine(ServerTest):
    def test_the_old_secret_keys_stay_revoked(self):
        def start_and_check_old_keys(*options):
            with racing():  # The old secret keys must not work even for a moment.
                store.start("a", *options, env=ROOT_KEY)
            self.assertNotIn(200, statuses(store, old))

        def repair_and_wait_for_new_keys():
            store.run_larder("verify", "--repair")
            wait_for("only the new secret keys work",
                     lambda: statuses(store, old) == [403] * 3 and statuses(store, new) == [200] * 3,
                     ignoring=OSError, every=0.1)

        store = self.local_machine()
        store.start("a", ON_DISKS, env=ROOT_KEY)
        file = store / "keys"
        mirror = store / "a/security/credentials"
        app = add_key(store, "app", "--policy", "readonly")
        job = add_key(store, "job", "--parent", "app")
        old = [OLD_ROOT, app, job]
        store.run_larder("key", "add", "anonymous", "--bucket", "public")
        listed = store.run_larder("key", "list").stdout
        old_mirror = mirror.read_text()
        store.run_larder("backup", store / "backup")

        # An unsuitable place for the new secret keys is refused, and nothing is rotated.
        (store / "link").symlink_to(store / "a/security")
        (store / "notes").write_text("precious")
        cause_for_place = {
            "a/keys": "data directory",
            "link/keys": "data directory",
            "notes": "has not written",
            "link": "not a regular",
            "no/keys": "No such",
        }
        for name, cause in cause_for_place.items():
            self.assertIn(cause, store.run_larder("key", "rotate-all", store / name, exit_status=1).stderr)
        self.assertEqual(statuses(store, old), [200] * 3)

        # A rotation replaces only the secret keys, and makes their file private.
        file.touch(0o644)
        printed = store.run_larder("key", "rotate-all", file).stdout
        for part in ("Rotated 3 access keys", "LARDER_ROOT_PASSWORD", "bucket policies", listed):
            self.assertIn(part, printed)
        new = credentials_in(file)
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        self.assertEqual(store.run_larder("key", "list").stdout, listed)
        assert_replaced(store, old=old, new=new, count=3)

        # A failed rotation leaves the file alone.
        store.stop()
        store.run_larder("key", "rotate-all", file, exit_status=1)
        self.assertEqual(credentials_in(file), new)

        # An old mirror of the access keys does not bring the old secret keys back.
        mirror.write_text(old_mirror)
        start_and_check_old_keys()
        wait_for("the mirror is current", lambda: "the-old-password" not in mirror.read_text(),
                 ignoring=OSError)

        # Neither does an index that is restored from an old backup.
        store.stop()
        shutil.rmtree(store / "a/index")
        store.run_larder("restore", store / "backup", "--db", store / "a/index")
        start_and_check_old_keys()
        repair_and_wait_for_new_keys()

        # Neither does an index that --replace rebuilds.
        store.stop()
        shutil.rmtree(store / "a/index")
        start_and_check_old_keys("--replace", "a")
        repair_and_wait_for_new_keys()

    def test_a_returning_disk_with_the_old_mirror_revives_no_secret_key(self):
        store = self.local_machine()
        store.start("a", "b", "c", ON_DISKS, "--replicas", "2", env=ROOT_KEY)
        old = [OLD_ROOT, add_key(store, "app")]
        store.stop()

        # Disk b misses the rotation.
        store.start("a", "b", "c", "--without", "b", env=ROOT_KEY)
        store.run_larder("key", "rotate-all", store / "keys")
        store.stop()
        self.assertIn("the-old-password", (store / "b/security-copy/credentials").read_text())

        # It returns just when the current mirror is lost.
        (store / "a/security/credentials").unlink()
        with racing():
            store.start("a", "b", "c", env=ROOT_KEY)
        assert_replaced(store, old=old, new=credentials_in(store / "keys"), count=2)

    def test_the_operators_own_files_are_reported_and_revive_no_secret_key(self):
        store = self.local_machine()
        (store / "own").write_text("owner old-secret keys\n")
        (store / "hooks").write_text(f"audit http://{store.host}:{store.port}/ a-token\n")
        store.start("a", "--credentials", "own", "--webhooks", "hooks")

        # The report names the secrets that the operator must replace by hand.
        report = store.run_larder("key", "rotate-all", store / "keys", "--json").json()
        self.assertEqual(report, {
            "file": str(store / "keys"), "rotated": 1,
            "unchanged": [{"secret": "credentials_file", "name": str(store / "own")},
                          {"secret": "webhook_tokens", "name": "audit"}, {"secret": "offsite_credentials"}],
            "access_keys": store.run_larder("key", "list", "--json").json()})

        # The operator's unchanged file does not bring its old secret key back.
        with racing():
            store.restart("a")
        assert_replaced(store, old=["owner:old-secret"], new=credentials_in(store / "keys"), count=1)

    def test_objects_survive_the_loss_of_the_cluster_secret_and_the_mirror(self):
        store = self.local_machine()
        store.start("a", ON_DISKS, env=ROOT_KEY)
        self.expect(store.request("PUT", "/photos/a", b"kept"), 201)
        store.stop()
        shutil.rmtree(store / "a/security")

        # Nothing can decrypt the stored access keys now, so they are discarded. The objects stay.
        with racing():
            store.start("a")
            store.run_larder("key", "discard", "--force")
        owner = add_key(store, "owner", "--permissions", "keys")
        assert_replaced(store, old=[OLD_ROOT], new=[owner], count=1)
        self.assertEqual(store.run_larder("get", "/photos/a", "-").stdout_bytes, b"kept")


class SeparateMasters:
    """Shared by the tests whose masters run without `larder server`."""

    def options(self):
        secret = Secret().options
        return {"volumes": 1, "volume_options": secret,
                "master_options": ["--credentials", file_with("%s %s keys\n" % ROOT), *secret]}

    def key_command(self, url, user, *args, **options):
        """Runs `larder key` with the credentials `user`."""
        return run_larder("key", *args, "-m", url, variables=variables_of(user), **options)

    def add_key(self, server, name):
        """Returns the credentials of a new access key that may manage access keys."""
        return user_of(self.key_command(server.url, ":".join(ROOT), "add", name, "--permissions", "keys",
                                        "--json"))

    def watch(self, server, user):
        """Opens a stream of the store's change events, as that user."""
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
            """Returns the arguments of fetch() that follow the follower's redirect, with its ticket."""
            response = self.expect(fetch(method, follower.url + path, body, basic(user), follow=False), 307)
            return method, response.headers["location"], body

        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        leader, follower = cluster.leader_and_follower(ROOT)
        old = self.add_key(leader, "app")
        s3 = endpoint_of(leader, account=tuple(old.split(":")))
        self.expect(s3.put("/bucket"), 200)

        # The old secret key obtains a session, tickets, requests whose bodies are delayed, and watches.
        session = Session.of(s3)
        self.expect(session.get("/bucket"), 200)

        requests = [("POST", "/admin/accounts", b'{"action":"add","access_key":"extra"}'),
                    ("PUT", "/bucket/a?redirect", b"a")]
        tickets = [redirect(old, *request) for request in requests]

        public = policy(statement("s3:GetObject", "arn:aws:s3:::bucket/*", Principal="*")).encode()
        delayed_bodies = {}

        def begin_delayed(method, body, **query):
            connection = s3.begin(method, "/bucket", body, {"Expect": "100-continue"}, **query)
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            delayed_bodies[connection] = body

        begin_delayed("PUT", public, policy="")
        begin_delayed("POST", b"<Delete><Object><Key>a</Key></Object></Delete>", delete="")

        watches = [self.watch(master, old) for master in cluster.masters]

        # The rotation ends all of them, while the new secret key gets tickets that work.
        file = pathlib.Path(cluster.path("keys"))
        self.key_command(follower.url, old, "rotate-all", file, "--json")
        for connection, body in delayed_bodies.items():
            connection.send(body)
            refusal = self.expect(connection.answer(), 503)
            self.assertIn(b"have been rotated", refusal.body)
        for ticket in tickets:
            refusal = self.expect(fetch(*ticket), 503)
            self.assertIn(b"have been rotated", refusal.body)
        self.expect(session.get("/bucket"), 403)
        [new] = credentials_in(file)
        for request in requests:
            self.expect(fetch(*redirect(new, *request)), 200, 201)
        for watch in watches:
            self.assert_ends_without_event(watch)


class TwoShards(SeparateMasters, ShardsTest):
    def test_interruptions_of_a_caller_who_is_rotated_too(self):
        store = self.new_store(Guarded, **self.options())
        caller = self.add_key(store.master, "caller")
        file = pathlib.Path(store.path("keys"))
        relay = self.enterContext(LossyRelay(store.master.port))

        def rotate(*args, **options):
            return self.key_command(relay.address, caller, "rotate-all", file, *args, **options)

        # A run that is killed before it gets the response has already saved the new secret keys.
        started = queue.SimpleQueue()  # It passes the process to the relay's thread.
        relay.lose_response(ROTATE, meanwhile=lambda: started.get().kill())
        process = subprocess.Popen([LARDER, "key", "rotate-all", file, "--json", "-m", relay.address],
                                   env=os.environ | variables_of(caller), stdout=subprocess.DEVNULL)
        self.addCleanup(process.kill)
        started.put(process)
        wait_for("the command has ended", lambda: process.poll() is not None)
        self.assertEqual(process.returncode, -signal.SIGKILL)
        first = credentials_in(file)
        assert_replaced(store.master, old=[caller], new=first, count=1)

        # A run that is killed after its rename leaves only the renamed file. The next run finds the
        # caller's current secret key there, and succeeds although its first request is lost.
        relay.lose_request(ROTATE)
        file.rename(file.with_name("keys.old-1"))
        rotate("--json")

        # If a response is lost, the run also rotates an access key that was added meanwhile.
        [second] = credentials_in(file)
        late = []

        def add_late_key():
            late.append(self.add_key(store.master, "late"))

        relay.lose_response(ROTATE, meanwhile=add_late_key)
        report = rotate("--json").json()
        self.assertEqual(report["unchanged"],
                         [{"secret": "secret_key", "name": ROOT[0]}, {"secret": "offsite_credentials"}])
        # The caller's three former secret keys are revoked, and so is the first one of "late".
        self.assertEqual(len(late), 1)
        assert_replaced(store.master, old=[caller, *first, second, *late], new=credentials_in(file), count=2)
        self.assertEqual(credentials_in(file.with_name("keys.old-1"))[0], first[0])
        self.assertEqual(credentials_in(file.with_name("keys.old-2"))[0], second)

        # A rotation through either shard takes effect on both.
        store.join(store.master_options)
        for through in store.shards:
            old = credentials_in(file)
            watches = [self.watch(shard, old[0]) for shard in store.shards]
            printed = self.key_command(through.url, caller, "rotate-all", file).stdout
            # Root is not rotated, because the master's own credentials file defines it.
            self.assertIn("Rotated 2 access keys, but NOT the 1 in", printed)
            new_user = credentials_in(file)[0]
            self.expect(fetch("PUT", f"{through.url}/{through.name}", b"a", basic(new_user)), 201)
            for watch in watches:
                self.assert_ends_without_event(watch)
            for shard in store.shards:
                assert_replaced(shard, old=old, new=credentials_in(file), count=2)

        # A full disk leaves the secret keys in force only in a renamed file.
        in_force = credentials_in(file)
        # A file size limit of 0 makes every write to a file fail.
        full_disk = ["sh", "-c", 'trap "" XFSZ; ulimit -f 0; exec "$@"', "sh"]
        self.assertIn(f"{file}.old-*", rotate(prefix=full_disk, exit_status=1).stderr)
        self.assertIn(in_force, [credentials_in(path) for path in file.parent.glob("keys.old-*")])


class EarlierRelease(ServerTest):
    def test_an_upgrade_keeps_the_demand_for_a_rotation(self):
        def restart():
            if store.running():
                store.stop()
            store.start("a", "--secret", "secret", env=ROOT_KEY)

        def status_demands_rotation(root=OLD_ROOT):
            health = fetch("GET", store.url + "/admin/status", None, basic(root))
            self.assertEqual(health.status, 200)
            return b"the old secret keys still work" in health.body

        fixture = Fixture(self, RELEASE_1_7, "rotation-demanded")
        store = self.local_machine()
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", env=ROOT_KEY)

            # A new cluster secret makes the store demand a rotation.
            # Its prefix, "larder-new-ca:", says that the old secrets have leaked.
            write_secret(store)
            restart()
            self.app = add_key(store, "app")
            wait_for("the status warns", status_demands_rotation, ignoring=OSError, every=0.1)
        fixture.load(store, remember=["app"])

        # This release opens the access keys, and stores them again with the demand.
        restart()
        old = [OLD_ROOT, self.app, add_key(store, "later")]
        self.assertEqual(statuses(store, old), [200] * 3)
        restart()
        wait_for("the status still warns", status_demands_rotation, ignoring=OSError, every=0.1)

        # A rotation meets the demand.
        store.run_larder("key", "rotate-all", store / "keys")
        new = credentials_in(store / "keys")
        new_root = next(user for user in new if user.startswith("root:"))
        restart()
        assert_replaced(store, old=old, new=new, count=3)
        self.assertFalse(status_demands_rotation(new_root))
