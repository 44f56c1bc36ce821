"""The `larder` command configures webhooks, shows their state, and waits for a leaving shard's events."""
import json
import os
import pathlib
import re
import signal
import subprocess
import unittest
from unittest import mock

from access import Secret, file_with
from harness import BIN, SLOW, ClusterTest, fetch, patience
from masters import MastersTest, have_etcd
from receivers import Receiver, document, rule, targets_file, write_targets
from shards import ShardsTest
from supervised import ServerTest
from terminals import on_terminal
from timing import racing
from waiting import wait_for

MINIO = "MINIO_NOTIFY_WEBHOOK_"


class CommandTest(ClusterTest):
    def command(self, store, *args, status=0):
        done = store.larder(*args)
        self.assertEqual(done.returncode, status, done)
        return (done.stdout + done.stderr).decode()


class BucketAndStatus(CommandTest):
    def test_rules_and_figures(self):
        first, second = Receiver(self), Receiver(self, status=500)
        c = self.new_cluster(volumes=1, master_options=[
            "--webhooks", targets_file(first=first, second=second), "--webhook-backlog", "2"])

        def bucket(*args, status=0):
            return self.command(c, "bucket", "photos", *args, status=status)

        def rules():
            return json.loads(bucket("--json"))["settings"]["notification"]

        for text in ("", ",", "first,off", first.url, ",".join(f"t{n}" for n in range(17))):
            self.assertIn("--notify: ", bucket("--create", "--notify", text, status=2))
        self.assertIn("notifications: first,second.", bucket("--create", "--notify", "First, second,first"))
        self.assertIn("Notifications:\n  QueueConfiguration\n    Id: larder-notify-first\n", bucket())
        self.expect(c.put("/photos/a", b"a"), 201)
        self.command(c, "rm", "/photos/a")
        self.assertEqual([event.name for event in first.wait(2)],
                         ["ObjectCreated:Put", "ObjectRemoved:Delete"])
        self.expect(c.put("/photos/b", b"b"), 201)
        table = (r"\nWEBHOOK +BACKLOG +OLDEST +DELIVERED +DROPPED\s+first +0 +- +3 +0\s+"
                 r"second +2 +\d+:\d\d +0 +1\s+Last error: [^\n]*500")
        wait_for("the status has the figures",
                 lambda: re.search(table, c.larder("status").stdout.decode()), every=0.3)
        self.assertRegex(on_terminal(c, "status")[1], table)
        self.assertNotIn("\nwebhooks", c.larder("status").stdout.decode())

        said = bucket("--notify", "third", "--expire", "1", status=1)
        self.assertIn("The targets are: first, second", said)
        self.assertIn("Not attempted: expiry", said)
        self.assertIn("try again without --create",
                      self.command(c, "bucket", "videos", "--create", "--notify", "third", status=1))
        self.assertIn("notifications: off\n", bucket("--notify", "off"))
        self.assertIsNone(rules())
        self.assertIn("Notifications: not configured\n", bucket())

        foreign = document(rule("first", name="mine", suffix="<.jpg"), rule("second", prefix="in/"))
        self.expect(fetch("PUT", c.url + "/admin/buckets/photos?notification", foreign), 200)
        before = rules()
        for value in ("first", "second", "off"):
            said = bucket("--notify", value, status=int(value == "off"))
            self.assertIn("cannot take effect" if value == "off" else "other notification rules still apply",
                          said)
            self.assertRegex(said, r'rule "mine" reports s3:\S+.* to \S+:first:webhook\. The notification')
            self.assertEqual(re.findall(r"larder-notify-(\w+)", rules()), [value] * (value != "off"))
        self.assertEqual(rules(), before)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class Follower(CommandTest, MastersTest):
    def test_the_figures_come_from_the_leader(self):
        secret = Secret().options
        c = self.new_masters(masters=2, etcds=1, volumes=1, volume_options=secret, master_options=[
            "--webhooks", targets_file(hook=Receiver(self, status=500)), *secret, "--credentials",
            file_with("root secret admin\nanonymous - read,write /photos/\n")])
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="secret"):
            wait_for("the bucket exists", lambda: c.larder("bucket", "photos", "--create").returncode == 0)
            self.command(c, "bucket", "photos", "--notify", "hook")
            self.expect(c.put("/photos/a", b"a"), 201)
            for master in c.masters:
                wait_for("the status has the figures", lambda master=master: re.search(
                    r"\nhook +1 +\d+:\d\d +0 +0\n  Last error: .*500",
                    c.larder("-m", master.url, "status").stdout.decode()), every=0.3)


class Server(ServerTest):
    def test_a_file_or_minios_variables(self):
        receiver, m = Receiver(self), self.local_machine()
        path, url = str(m.root / "targets"), receiver.url + "/hidden"
        self.assert_refused(m, ["--webhooks", path, "disk"], path, status=2)
        self.assert_refused(m, ["--webhooks", url, "disk"], "not a URL", status=2)
        write_targets(path, thumbs="ftp://127.0.0.1/hidden")
        self.assert_refused(m, ["--webhooks", path, "disk"], "line 1: the URL must begin", status=2)
        for wrong in ("ENDPOINT_A=hidden", "ENABLE_A=maybe", "AUTH_TOKEN_A=hidden #1"):
            m.env = [f"{MINIO}ENDPOINT_A={url}", MINIO + wrong]
            self.assert_refused(m, ["disk"], MINIO + "ENDPOINT_A: ", status=2)

        m.env = [f"{MINIO}ENDPOINT={url}", f"{MINIO}ENDPOINT_MY_APP= {url}/2 ", f"{MINIO}ENABLE_MY_APP=on",
                 f'{MINIO}AUTH_TOKEN_MY_APP=#"hidden"',
                 f"{MINIO}ENDPOINT_OLD={url}", f"{MINIO}ENABLE_OLD=Off"]
        ignored = [MINIO + "CLIENT_CERT", MINIO + "QUEUE_DIR_MY_APP", MINIO + "AUTH_TOKEN_NONE",
                   "MINIO_NOTIFY_KAFKA_BROKERS"]
        said = m.start("disk", env=[name + "=hidden" for name in ignored])
        self.assertCountEqual(re.findall(r"(\w+) is ignored", said), ignored)
        self.assertEqual((m.home / "minio-webhooks").stat().st_mode & 0o777, 0o600)
        for child in m.parts().values():
            for name in ("cmdline", "environ"):
                self.assertNotIn(b"hidden", pathlib.Path(f"/proc/{child}/{name}").read_bytes())
        m.larder("bucket", "photos", "--create", "--notify", "_,MY_APP")
        self.assertIn("The targets are: _, my_app", m.larder("bucket", "photos", "--notify", "old", status=1))
        self.fill(m, {"/photos/a": b"a"})
        m.until("both targets have the event", lambda: {
            (event.path, event.headers.get("authorization")) for event in list(receiver.accepted)
        } == {("/hook/hidden", None), ("/hook/hidden/2", 'Bearer #"hidden"')})

        write_targets(path, thumbs=url)
        said = m.restart("--webhooks", "../targets", "disk")
        self.assertIn("ENDPOINT is ignored, because --webhooks", said)
        write_targets(path, thumbs=url, more=url)
        m.larder("reload", str(m.server.pid))
        m.larder("bucket", "photos", "--notify", "thumbs,more")
        write_targets(path, thumbs="hidden")
        self.assertIn("The old targets stay in use", m.larder("reload", str(m.server.pid), status=1))
        self.assertFalse((m.home / "minio-webhooks").exists())
        self.assertNotIn("hidden", m.logs())


class LeavingShard(CommandTest, ShardsTest):
    def join_and_write(self, store, prefix):
        """Returns a new shard, and the keys that were written to it."""
        shard = store.join()
        keys = {store.key_of(shard, f"{prefix}{number}-") for number in range(5)}
        for key in keys:
            self.soon(lambda key=key: store.put(key, b"v"), 201)
        return shard, keys

    def await_reason(self, store, name):
        """Starts the command, and returns it once it has named the stuck target."""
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
        self.command(store, "bucket", "photos", "--create", "--notify", "hook,other")
        shard, keys = self.join_and_write(store, "/photos/kept")
        command, log = self.await_reason(store, shard.url)
        command.send_signal(signal.SIGINT)
        self.assertEqual(command.wait(60 * SLOW * patience()), 1)
        self.assertIn("still sending its events", log.read_text())
        command, log = self.await_reason(store, "2")
        receiver.status = 200
        self.assertEqual(command.wait(120 * SLOW * patience()), 0, log.read_text())
        shard.kill()
        self.assertEqual(receiver.keys(), keys)

        receiver.status = 503
        shard, dropped = self.join_and_write(store, "/photos/dropped")
        own = store.key_of(store.master, "/photos/own")
        self.soon(lambda: store.put(own, b"v"), 201)
        with racing():  # The shard is killed as soon as the command returns.
            self.assertIn("the shard drops them", self.command(store, "remove-shard", "--force", "3"))
        shard.kill()
        counts = re.findall(r"target=(\w+) event=dropped count=(\d+)", shard.log_text())
        self.assertEqual({name for name, _ in counts}, {"hook"})
        self.assertEqual(sum(int(count) for _, count in counts), len(dropped))
        receiver.status = 200
        receiver.wait(len(keys) + 1, seconds=120)
        self.assertEqual(receiver.keys(), keys | {own})
        healthy.wait(len(keys | dropped) + 1)
