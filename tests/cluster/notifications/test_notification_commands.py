"""The `larder` command configures webhooks, shows their state, and waits for a leaving shard's events.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. A target's backlog is its queue of undelivered events. A shard is a master that has a part of the keys,
and its own queues.
"""
import os
import pathlib
import re
import signal
import subprocess
import unittest
from unittest import mock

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
    def setUp(self):
        """The target "first" accepts every event, and "second" refuses every event."""
        self.first = Receiver(self)
        targets = targets_file(first=self.first, second=Receiver(self, status=500))
        self.cluster = self.new_cluster(volumes=1,
                                        master_options=["--webhooks", targets, "--webhook-backlog", "2"])

    def run_bucket(self, *args, **options):
        return self.cluster.run_larder("bucket", "photos", *args, **options)

    def rules(self):
        return self.run_bucket("--json").json()["settings"]["notification"]

    def test_rules_and_figures(self):
        cluster = self.cluster

        # --notify takes up to 16 target names, or "off" alone. It ignores case, spaces and repetitions.
        too_many = ",".join(f"t{number}" for number in range(17))
        for text in ("", ",", "first,off", self.first.url, too_many):
            self.assertIn("--notify: ", self.run_bucket("--create", "--notify", text, exit_status=2).stderr)
        created = self.run_bucket("--create", "--notify", "First, second,first")
        self.assertIn("notifications: first,second.", created.stdout)
        self.assertIn("Notifications:\n  QueueConfiguration\n    Id: larder-notify-first\n",
                      self.run_bucket().stdout)

        # The rules report writes and deletes.
        self.expect(cluster.put("/photos/a", b"a"), 201)
        cluster.run_larder("rm", "/photos/a")
        self.assertEqual([event.name for event in self.first.wait(2)],
                         ["ObjectCreated:Put", "ObjectRemoved:Delete"])

        # A third event overflows the backlog of "second". The status shows both queues in a table.
        self.expect(cluster.put("/photos/b", b"b"), 201)
        table = (r"\nWEBHOOK +BACKLOG +OLDEST +DELIVERED +DROPPED\s+first +0 +- +3 +0\s+"
                 r"second +2 +\d+:\d\d +0 +1\s+Last error: [^\n]*500")
        wait_for("the status has the figures",
                 lambda: re.search(table, cluster.run_larder("status", exit_status=ANY).stdout), every=0.3)
        self.assertRegex(on_terminal(cluster, "status")[1], table)
        self.assertNotIn("\nwebhooks", cluster.run_larder("status", exit_status=ANY).stdout)

        # An unknown target is refused with advice.
        refusal = self.run_bucket("--notify", "third", "--expire", "1", exit_status=1)
        self.assertIn("The targets are: first, second", refusal.stderr)
        self.assertIn("Not attempted: expiry", refusal.stderr)
        refusal = cluster.run_larder("bucket", "videos", "--create", "--notify", "third", exit_status=1)
        self.assertIn("try again without --create", refusal.stderr)

        # "off" removes the rules.
        self.assertIn("notifications: off\n", self.run_bucket("--notify", "off").stdout)
        self.assertIsNone(self.rules())
        self.assertIn("Notifications: not configured\n", self.run_bucket().stdout)

        # The command names the rules that another tool has made, and leaves them alone.
        foreign = document(rule("first", name="mine", suffix="<.jpg"), rule("second", prefix="in/"))
        self.expect(fetch("PUT", cluster.url + "/admin/buckets/photos?notification", foreign), 200)
        before = self.rules()
        for value, exit_status, warning, own_rules in (
                ("first", 0, "other notification rules still apply", ["first"]),
                ("second", 0, "other notification rules still apply", ["second"]),
                ("off", 1, "cannot take effect", [])):
            finished = self.run_bucket("--notify", value, exit_status=exit_status)
            message = finished.stderr if exit_status else finished.stdout
            self.assertIn(warning, message)
            self.assertRegex(message,
                             r'rule "mine" reports s3:\S+.* to \S+:first:webhook\. The notification')
            self.assertEqual(re.findall(r"larder-notify-(\w+)", self.rules()), own_rules)
        self.assertEqual(self.rules(), before)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class Follower(MastersTest):
    def test_the_figures_come_from_the_leader(self):
        secret = Secret().options
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, volume_options=secret, master_options=[
            "--webhooks", targets_file(hook=Receiver(self, status=500)), *secret, "--credentials",
            file_with("root secret admin\nanonymous - read,write /photos/\n")])
        self.enterContext(mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="secret"))
        wait_for("the bucket exists",
                 lambda: cluster.run_larder("bucket", "photos", "--create", exit_status=ANY).exit_status == 0)
        cluster.run_larder("bucket", "photos", "--notify", "hook")
        self.expect(cluster.put("/photos/a", b"a"), 201)

        for master in cluster.masters:
            def has_figures(master=master):
                status = cluster.run_larder("-m", master.url, "status", exit_status=ANY).stdout
                return re.search(r"\nhook +1 +\d+:\d\d +0 +0\n  Last error: .*500", status)
            wait_for("the status has the figures", has_figures, every=0.3)


class Server(ServerTest):
    def test_a_file_or_minios_variables(self):
        receiver, machine = Receiver(self), self.local_machine()
        path, url = str(machine.root / "targets"), receiver.url + "/hidden"

        # An invalid file or variable prevents the start.
        self.assert_refused(machine, ["--webhooks", path, "disk"], path, status=2)
        self.assert_refused(machine, ["--webhooks", url, "disk"], "not a URL", status=2)
        write_targets(path, thumbs="ftp://127.0.0.1/hidden")
        self.assert_refused(machine, ["--webhooks", path, "disk"], "line 1: the URL must begin", status=2)
        # The word "hidden" marks every URL and token that must not leak.
        for wrong in ("ENDPOINT_A=hidden", "ENABLE_A=maybe", "AUTH_TOKEN_A=hidden #1"):
            machine.env = [f"{MINIO}ENDPOINT_A={url}", MINIO + wrong]
            self.assert_refused(machine, ["disk"], MINIO + "ENDPOINT_A: ", status=2)

        # MinIO's variables configure targets. Their secrets reach no child's command line or environment.
        machine.env = [f"{MINIO}ENDPOINT={url}", f"{MINIO}ENDPOINT_MY_APP= {url}/2 ",
                       f"{MINIO}ENABLE_MY_APP=on",
                       f'{MINIO}AUTH_TOKEN_MY_APP=#"hidden"',
                       f"{MINIO}ENDPOINT_OLD={url}", f"{MINIO}ENABLE_OLD=Off"]
        ignored = [MINIO + "CLIENT_CERT", MINIO + "QUEUE_DIR_MY_APP", MINIO + "AUTH_TOKEN_NONE",
                   "MINIO_NOTIFY_KAFKA_BROKERS"]
        printed = machine.start("disk", env=[name + "=hidden" for name in ignored])
        self.assertCountEqual(re.findall(r"(\w+) is ignored", printed), ignored)
        self.assertEqual((machine.home / "minio-webhooks").stat().st_mode & 0o777, 0o600)
        for child in machine.parts().values():
            for name in ("cmdline", "environ"):
                self.assertNotIn(b"hidden", pathlib.Path(f"/proc/{child}/{name}").read_bytes())

        # Only the enabled targets exist, and each gets its own URL and token. The variable without a
        # suffix defines the target "_".
        machine.run_larder("bucket", "photos", "--create", "--notify", "_,MY_APP")
        refusal = machine.run_larder("bucket", "photos", "--notify", "old", exit_status=1)
        self.assertIn("The targets are: _, my_app", refusal.stderr)
        self.fill(machine, {"/photos/a": b"a"})

        def deliveries():
            return {(event.path, event.headers.get("authorization")) for event in list(receiver.accepted)}
        expected = {("/hook/hidden", None), ("/hook/hidden/2", 'Bearer #"hidden"')}
        wait_for("both targets have the event", lambda: deliveries() == expected)

        # A file overrides the variables. A reload reads it again, unless it is invalid.
        write_targets(path, thumbs=url)
        printed = machine.restart("--webhooks", "../targets", "disk")
        self.assertIn("ENDPOINT is ignored, because --webhooks", printed)
        write_targets(path, thumbs=url, more=url)
        machine.run_larder("reload", machine.server.pid)
        machine.run_larder("bucket", "photos", "--notify", "thumbs,more")
        write_targets(path, thumbs="hidden")
        refusal = machine.run_larder("reload", machine.server.pid, exit_status=1)
        self.assertIn("The old targets stay in use", refusal.stderr)
        self.assertFalse((machine.home / "minio-webhooks").exists())
        self.assertNotIn("hidden", machine.logs())


class LeavingShard(ShardsTest):
    def join_and_write(self, store, prefix):
        """Returns a new shard, and the keys that were written to it."""
        shard = store.join()
        keys = {store.key_of(shard, f"{prefix}{number}-") for number in range(5)}
        for key in keys:
            self.soon(lambda key=key: store.put(key, b"v"), 201)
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
        receiver, healthy = Receiver(self, status=503), Receiver(self)
        store = self.new_store(volumes=1,
                               master_options=["--webhooks", targets_file(hook=receiver, other=healthy)])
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
        shard, dropped = self.join_and_write(store, "/photos/dropped")
        own = store.key_of(store.master, "/photos/own")
        self.soon(lambda: store.put(own, b"v"), 201)
        with racing():  # The shard is killed as soon as the command returns.
            removal = store.run_larder("remove-shard", "--force", "3")
        shard.kill()
        self.assertIn("the shard drops them", removal.stderr)
        counts = re.findall(r"target=(\w+) event=dropped count=(\d+)", shard.log_text())
        self.assertEqual({name for name, _ in counts}, {"hook"})
        self.assertEqual(sum(int(count) for _, count in counts), len(dropped))

        # No other event is lost.
        receiver.status = 200
        receiver.wait(len(keys) + 1)
        self.assertEqual(receiver.keys(), keys | {own})
        healthy.wait(len(keys | dropped) + 1)
