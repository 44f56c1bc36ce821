"""The `larder` command configures webhooks, shows their state, and waits for a leaving shard's events.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. A target's backlog is its queue of undelivered events. A shard is a master that has a part of the keys,
and its own queues.
"""
import pathlib
import re
import signal
import subprocess
import unittest
from functools import partial

from access import Secret, file_with
from command_runner import ANY
from harness import BIN, SLOW, ClusterTest, fetch, patience
from masters import MastersTest, have_etcd
from receivers import Receiver, document, rule, targets_file, write_targets
from shards import ShardsTest
from supervised import ServerTest
from terminals import on_terminal
from timing import racing
from waiting import wait_for

MINIO = "MINIO_NOTIFY_WEBHOOK_"


class BucketAndStatus(ClusterTest):
    """Each test has a store whose target "first" accepts every event, and whose "second" refuses every
    event. A backlog holds at most two events."""

    def setUp(self):
        self.first = Receiver(self)
        targets = targets_file(first=self.first, second=Receiver(self, status=500))
        self.cluster = self.new_cluster(volumes=1,
                                        master_options=["--webhooks", targets, "--webhook-backlog", "2"])

    def run_bucket(self, *args, **options):
        """Runs `larder bucket photos`."""
        return self.cluster.run_larder("bucket", "photos", *args, **options)

    def rules(self):
        """Returns the bucket's notification rules as XML, or None."""
        return self.run_bucket("--json").json()["settings"]["notification"]

    def status_text(self):
        return self.cluster.run_larder("status", exit_status=ANY).stdout

    def test_notify_refuses_an_invalid_list_of_targets(self):
        cases = {
            "empty": "",
            "only a comma": ",",
            "off beside a name": "first,off",
            "a URL": self.first.url,
            "more than 16 names": ",".join(f"t{number}" for number in range(17)),
        }
        for case, targets in cases.items():
            with self.subTest(case):
                refusal = self.run_bucket("--create", "--notify", targets, exit_status=2)
                self.assertIn("--notify: ", refusal.stderr)

        # None of those commands has created the bucket.
        self.assertIn("bucket does not exist", self.run_bucket(exit_status=1).stderr)

    def test_notify_ignores_case_spaces_and_repetitions(self):
        created = self.run_bucket("--create", "--notify", "First, second,first")

        self.assertIn("notifications: first,second.", created.stdout)
        settings = self.run_bucket().stdout
        self.assertIn("Notifications:\n  QueueConfiguration\n    Id: larder-notify-first\n", settings)

    def test_writes_and_deletes_are_reported_and_the_status_counts_them(self):
        self.run_bucket("--create", "--notify", "First, second,first")

        self.expect(self.cluster.put("/photos/a", b"a"), 201)
        self.cluster.run_larder("rm", "/photos/a")
        events = self.first.wait(count=2)
        self.assertEqual([event.name for event in events], ["ObjectCreated:Put", "ObjectRemoved:Delete"])

        # A third event overflows the backlog of "second".
        self.expect(self.cluster.put("/photos/b", b"b"), 201)
        table = (r"\nWEBHOOK +BACKLOG +OLDEST +DELIVERED +DROPPED\s+"
                 r"first +0 +- +3 +0\s+"
                 r"second +2 +\d+:\d\d +0 +1\s+"
                 r"Last error: [^\n]*500")
        wait_for("the status has the figures", lambda: re.search(table, self.status_text()), every=0.3)

        _, screen = on_terminal(self.cluster, "status")
        self.assertRegex(screen, table)
        self.assertNotIn("\nwebhooks", self.status_text())

    def test_an_unknown_target_is_refused_with_the_known_ones(self):
        self.run_bucket("--create", "--notify", "first,second")

        refusal = self.run_bucket("--notify", "third", "--expire", "1", exit_status=1)

        self.assertIn("The targets are: first, second", refusal.stderr)
        self.assertIn("Not attempted: expiry", refusal.stderr)

    def test_an_unknown_target_for_a_new_bucket_is_refused_with_advice(self):
        refusal = self.run_bucket("--create", "--notify", "third", exit_status=1)

        self.assertIn("try again without --create", refusal.stderr)

    def test_notify_off_removes_the_rules(self):
        self.run_bucket("--create", "--notify", "first,second")

        turned_off = self.run_bucket("--notify", "off")

        self.assertIn("notifications: off\n", turned_off.stdout)
        self.assertIsNone(self.rules())
        self.assertIn("Notifications: not configured\n", self.run_bucket().stdout)

    def test_the_rules_of_another_tool_are_named_and_left_alone(self):
        self.run_bucket("--create")
        other_rules = document(rule("first", name="mine", suffix="<.jpg"), rule("second", prefix="in/"))
        self.expect(fetch("PUT", self.cluster.url + "/admin/buckets/photos?notification", other_rules), 200)
        rules_before = self.rules()
        names_the_rule = r'rule "mine" reports s3:\S+.* to \S+:first:webhook\. The notification'

        # Each --notify replaces only the command's own rule, whose ID is larder-notify-TARGET.
        for target in ("first", "second"):
            message = self.run_bucket("--notify", target).stdout
            self.assertIn("other notification rules still apply", message)
            self.assertRegex(message, names_the_rule)
            self.assertEqual(re.findall(r"larder-notify-(\w+)", self.rules()), [target])

        # "off" removes that rule, but fails, because the other rules still send events.
        refusal = self.run_bucket("--notify", "off", exit_status=1)
        self.assertIn("cannot take effect", refusal.stderr)
        self.assertRegex(refusal.stderr, names_the_rule)
        self.assertNotIn("larder-notify-", self.rules())
        self.assertEqual(self.rules(), rules_before)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class Follower(MastersTest):
    def test_every_master_shows_the_figures_of_the_leader(self):
        secret = Secret().options
        targets = targets_file(hook=Receiver(self, status=500))
        accounts = file_with("root secret admin\nanonymous - read,write /photos/\n")
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, volume_options=secret,
                                   master_options=["--webhooks", targets, *secret, "--credentials", accounts])
        run_as_root = partial(cluster.run_larder,
                              variables={"LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "secret"})
        wait_for("the bucket exists",
                 lambda: run_as_root("bucket", "photos", "--create", exit_status=ANY).exit_status == 0)
        run_as_root("bucket", "photos", "--notify", "hook")

        self.expect(cluster.put("/photos/a", b"a"), 201)

        def shows_one_waiting_event(master):
            status = run_as_root("-m", master.url, "status", exit_status=ANY).stdout
            # The columns are WEBHOOK, BACKLOG, OLDEST, DELIVERED and DROPPED.
            return re.search(r"\nhook +1 +\d+:\d\d +0 +0\n  Last error: .*500", status)

        for master in cluster.masters:
            wait_for(f"{master.name} has the figures", partial(shows_one_waiting_event, master), every=0.3)


class Server(ServerTest):
    """`larder server` gets its targets from a file, or from MinIO's variables.

    The word "hidden" marks every URL and token that must not leak. `machine.env` is the environment of each
    start. assert_refused() checks that a start fails with a message, and changes no file.
    """

    def setUp(self):
        self.receiver = Receiver(self)
        self.url = self.receiver.url + "/hidden"

    def test_an_invalid_file_prevents_the_start(self):
        machine = self.local_machine()
        path = str(machine.root / "targets")

        # The file does not exist yet.
        self.assert_refused(machine, ["--webhooks", path, "disk"], path, status=2)

        # The option has a URL instead of a file.
        self.assert_refused(machine, ["--webhooks", self.url, "disk"], "not a URL", status=2)

        write_targets(path, thumbs="ftp://127.0.0.1/hidden")
        self.assert_refused(machine, ["--webhooks", path, "disk"], "line 1: the URL must begin", status=2)

        self.assertNotIn("hidden", machine.logs())

    def test_an_invalid_variable_prevents_the_start(self):
        machine = self.local_machine()

        for invalid in ("ENDPOINT_A=hidden", "ENABLE_A=maybe", "AUTH_TOKEN_A=hidden #1"):
            machine.env = [f"{MINIO}ENDPOINT_A={self.url}", MINIO + invalid]
            self.assert_refused(machine, ["disk"], MINIO + "ENDPOINT_A: ", status=2)

        self.assertNotIn("hidden", machine.logs())

    def test_minios_variables_configure_targets_until_a_file_overrides_them(self):
        machine = self.local_machine()
        url = self.url
        machine.env = [
            f"{MINIO}ENDPOINT={url}",  # Without a suffix, the target's name is "_".
            f"{MINIO}ENDPOINT_MY_APP= {url}/2 ",
            f"{MINIO}ENABLE_MY_APP=on",
            f'{MINIO}AUTH_TOKEN_MY_APP=#"hidden"',
            f"{MINIO}ENDPOINT_OLD={url}",
            f"{MINIO}ENABLE_OLD=Off",
        ]
        ignored = [MINIO + "CLIENT_CERT", MINIO + "QUEUE_DIR_MY_APP", MINIO + "AUTH_TOKEN_NONE",
                   "MINIO_NOTIFY_KAFKA_BROKERS"]

        # The start names the variables that have no effect.
        banner = machine.start("disk", env=[name + "=hidden" for name in ignored])
        self.assertCountEqual(re.findall(r"(\w+) is ignored", banner), ignored)

        # The secrets go into a private file, and reach no child's command line or environment.
        generated_file = machine.home / "minio-webhooks"
        self.assertEqual(generated_file.stat().st_mode & 0o777, 0o600)
        for pid in machine.parts().values():
            self.assertNotIn(b"hidden", pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
            self.assertNotIn(b"hidden", pathlib.Path(f"/proc/{pid}/environ").read_bytes())

        # Only the enabled targets exist.
        machine.run_larder("bucket", "photos", "--create", "--notify", "_,MY_APP")
        refusal = machine.run_larder("bucket", "photos", "--notify", "old", exit_status=1)
        self.assertIn("The targets are: _, my_app", refusal.stderr)

        # Each target gets its own URL and token.
        def paths_and_tokens():
            events = list(self.receiver.accepted)
            return {(event.path, event.headers.get("authorization")) for event in events}

        self.fill(machine, {"/photos/a": b"a"})
        expected = {("/hook/hidden", None), ("/hook/hidden/2", 'Bearer #"hidden"')}
        wait_for("both targets have the event", lambda: paths_and_tokens() == expected)

        # A file overrides the variables. The server's working directory is one level below that file.
        path = str(machine.root / "targets")
        write_targets(path, thumbs=url)
        banner = machine.restart("--webhooks", "../targets", "disk")
        self.assertIn("ENDPOINT is ignored, because --webhooks", banner)

        # A reload reads the file again.
        write_targets(path, thumbs=url, more=url)
        machine.run_larder("reload", machine.server.pid)
        machine.run_larder("bucket", "photos", "--notify", "thumbs,more")

        # A reload refuses an invalid file.
        write_targets(path, thumbs="hidden")
        refusal = machine.run_larder("reload", machine.server.pid, exit_status=1)
        self.assertIn("The old targets stay in use", refusal.stderr)

        self.assertFalse(generated_file.exists())
        self.assertNotIn("hidden", machine.logs())


class LeavingShard(ShardsTest):
    def join_and_write(self, store, prefix):
        """Returns a new shard, and the keys that were written to it."""
        shard = store.join()
        keys = {store.key_of(shard, f"{prefix}{number}-") for number in range(5)}
        for key in keys:
            self.soon(partial(store.put, key, b"v"), 201)
        return shard, keys

    def start_blocked_removal(self, store, name):
        """Starts `remove-shard`, and returns its process and log once it has named the stuck target."""
        log = pathlib.Path(store.path("command.log"))
        with log.open("w") as file:
            command = subprocess.Popen([BIN + "/larder", "-m", store.url, "remove-shard", name],
                                       stdout=file, stderr=file)
        self.addCleanup(command.wait)
        self.addCleanup(command.kill)
        reason = r"waiting: the webhook target 'hook' .* shard 2: .*503.*remove-shard --force"
        wait_for("the command waits or ends",
                 lambda: re.search(reason, log.read_text()) or command.poll() is not None)
        self.assertIsNone(command.poll(), log.read_text())
        return command, log

    def test_its_events_are_delivered_or_dropped_on_request(self):
        receiver = Receiver(self, status=503)
        healthy_receiver = Receiver(self)
        targets = targets_file(hook=receiver, other=healthy_receiver)
        store = self.new_store(volumes=1, master_options=["--webhooks", targets])
        store.run_larder("bucket", "photos", "--create", "--notify", "hook,other")

        # The command waits while a target refuses the shard's events, and can be interrupted.
        shard, keys = self.join_and_write(store, "/photos/kept")
        command, log = self.start_blocked_removal(store, shard.url)
        command.send_signal(signal.SIGINT)
        self.assertEqual(command.wait(60 * SLOW * patience()), 1)
        self.assertIn("still sending its events", log.read_text())

        # A second run finishes once the target accepts them. It names the shard by its number.
        command, log = self.start_blocked_removal(store, "2")
        receiver.status = 200
        self.assertEqual(command.wait(120 * SLOW * patience()), 0, log.read_text())
        shard.kill()
        self.assertEqual(receiver.keys(), keys)

        # With --force, the shard drops the events for the stuck target, and logs their number.
        receiver.status = 503
        shard, dropped_keys = self.join_and_write(store, "/photos/dropped")
        key_of_first_shard = store.key_of(store.master, "/photos/own")
        self.soon(lambda: store.put(key_of_first_shard, b"v"), 201)
        with racing():  # The shard is killed as soon as the command returns.
            removal = store.run_larder("remove-shard", "--force", "3")
        shard.kill()
        self.assertIn("the shard drops them", removal.stderr)
        drops = re.findall(r"target=(\w+) event=dropped count=(\d+)", shard.log_text())
        self.assertEqual({target for target, _ in drops}, {"hook"})
        self.assertEqual(sum(int(count) for _, count in drops), len(dropped_keys))

        # No other event is lost, and the healthy target gets the dropped ones too.
        receiver.status = 200
        kept_keys = keys | {key_of_first_shard}
        receiver.wait(count=len(kept_keys))
        self.assertEqual(receiver.keys(), kept_keys)
        healthy_receiver.wait(count=len(kept_keys | dropped_keys))
