"""The larder command and the admin pages, at any master of a store with shards."""
import contextlib
import json
import os
import pathlib
import select
import shutil
import socket
import socketserver
import subprocess
import unittest
from unittest import mock

from access import Secret, file_with
from console import Console
from harness import BIN, SLOW, fetch, free_port
from lossy_relay import Loopback
from masters import have_etcd
from shards import Groups, ShardsTest, owner
from timing import racing
from waiting import wait_for

SMALL = dict(volumes=1, subvolumes=1)
KEYS = ["/k%02d" % n for n in range(30)]


class Operated(ShardsTest):
    def tool(self, store, master, *args, status=0, **how):
        """Runs the larder command, and returns all its output."""
        done = store.larder("-m", master.url, *args, **how)
        said = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, status, said)
        return said

    def begin(self, store, master, *args):
        """Starts a command in the background. Returns it, and a function that waits for words in its
        output."""
        log = pathlib.Path(store.path("said%d" % free_port()))
        with log.open("w") as out:
            process = subprocess.Popen([BIN + "/larder", "-m", master.url, *args], stdout=out, stderr=out)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process, lambda words: wait_for(words, lambda: words in log.read_text())

    def filled(self, *kind, **options):
        store = self.new_store(*kind, **options)
        for key in KEYS:
            self.expect(store.put(key, "12345"), 201)
        return store

    def status(self, store, master, wanted):
        def look():
            status = store.admin("/admin/status", master)
            return wanted(status) and status
        return wait_for("the status is as wanted", look)

    def counted(self, store, master):
        return self.status(store, master, lambda s: s["census"]["whole"] and s["census"]["keys"] == len(KEYS))

    def assert_ready(self, master, status, words):
        wait_for(words, lambda: words.encode() in fetch("GET", master.url + "/admin/ready").body)
        self.expect(fetch("GET", master.url + "/admin/ready"), status)

    @contextlib.contextmanager
    def holding_up(self, store, master):
        """Keeps this shard from leaving, with an unfinished upload whose key sorts after all KEYS."""
        with socket.create_connection(("127.0.0.1", master.port), 30) as upload:
            key = store.key_of(master).encode()
            upload.sendall(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nx" % key)
            self.status(store, master, lambda s: s["queues"]["locked_keys"])
            yield


class Keys(Operated):
    def test_commands_find_the_shard_and_stay_with_their_master(self):
        store = self.new_store(shards=3, **SMALL)
        first, second, third = store.shards
        piped, filed, value = store.key_of(second), store.key_of(third), "v" * 3_000_000
        pathlib.Path(store.path("file")).write_text(value)
        self.tool(store, first, "put", piped, data=value.encode())
        self.tool(store, first, "put", filed, store.path("file"))
        for key in piped, filed:
            self.assertTrue(self.tool(store, first, "get", key) == value)
            self.assertIn("there", self.tool(store, first, "stat", key))
        second.kill()
        self.assertIn("shard 2 (%s)" % second.address, self.tool(store, first, "rm", piped, filed, status=1))
        self.expect(store.get(filed), 404)

    def test_folders(self):
        store = self.new_store(shards=2, **SMALL)
        second, there, back = store.shards[1], pathlib.Path(store.path("in")), pathlib.Path(store.path("out"))
        there.mkdir()
        for key in KEYS:
            (there / key[1:]).write_text(key)

        # Every command is sent to the second shard, and acts on the keys of both.
        new = store.new_volume()
        for command in (("put", "-r", there, "a/"), ("sync", there, "a/"), ("cp", "-r", "a/", "b/"),
                        ("mv", "-r", "b/", "c/"), ("rm", "-r", "a/"), ("add-volume", new.url)):
            self.tool(store, second, *command)
        wait_for("the second shard has claimed the new volume", lambda: all(
            volume["state"] == "up" for volume in store.admin("/admin/volumes?own", second)["volumes"]))

        self.tool(store, second, "rebalance")
        self.tool(store, second, "get", "-r", "c/", back)
        self.assertEqual(sorted(file.read_text() for file in back.iterdir()), KEYS)
        self.assertEqual(self.tool(store, second, "ls").split(), ["/c" + key for key in KEYS])
        self.assertIn("Checked 30 keys; 0 selected for moving", self.tool(store, second, "rebalance"))
        self.assertTrue(store.files(new))

    def test_who_may_only_write_finds_it_too(self):
        secret = Secret().options
        accounts = file_with("root pw admin\nwriter pw write /in/\n")
        store = self.new_store(master_options=[*secret, "--credentials", accounts],
                               volume_options=secret, **SMALL)
        second = store.new_shard().start()
        wait_for("it has joined", lambda: "number=2" in second.log_text())
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="writer", LARDER_SECRET_KEY="pw"):
            for n in range(6):
                self.tool(store, second, "put", "/in/%d" % n, data=b"x")
            self.assertIn("may not write", self.tool(store, second, "put", "/out", data=b"x", status=1))
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="pw"):
            self.assertIn("6 keys", self.tool(store, second, "repair", "--wait"))
            self.tool(store, second, "remove-shard", "2")


class StatusCorrupter(socketserver.BaseRequestHandler):
    """Forwards a connection to a shard. While the relay's `corrupts` is set, the shard's status keeps
    its headers and its length, but is not valid JSON."""

    def handle(self):
        relay, corrupts = self.server, False
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", relay.port)) as shard:
            while True:
                ready = select.select([self.request, shard], [], [])[0][0]
                data = ready.recv(1 << 16)
                if not data:
                    return
                if ready is self.request:
                    corrupts = relay.corrupts and data.startswith(b"GET /admin/status?own&part ")
                    shard.sendall(data)
                else:
                    self.request.sendall(data.replace(b"{", b"(") if corrupts else data)


class Status(Operated):
    def test_it_is_of_the_whole_store(self):
        store = self.filled(volumes=3, subvolumes=1)
        alone = self.counted(store, store.master)
        second = store.join()

        # The second shard reports the whole store, with the same fields as a single master.
        status = self.status(store, second, lambda s: s["census"]["whole"])
        self.assertEqual(status["census"]["copies"], [0, 0, 0, 30])
        self.assertEqual(status["room"]["values_estimate"], 150)
        self.assertEqual(set(status) - set(alone), {"shard", "shards", "partial"})
        for group in "repair", "sweep", "audit":
            self.assertEqual(*[{name: type(v) for name, v in s[group].items()} for s in (alone, status)])

        # Its own keys are shown separately, and the console reaches them.
        own = sum(owner(key, [1, 2]) == 2 for key in KEYS)
        self.assertEqual(store.admin("/admin/status?own", second)["census"]["keys"], own)
        self.assertRegex(self.tool(store, second, "status"), r"\n2 +up +%d +%s\n" % (own, second.address))
        with Console(store) as console:
            self.assertIn(second.address.encode(), console.get().body)
            self.assertEqual(console.get("/download?key=" + store.own_keys(second)[0]).body, b"12345")

        # A failed volume is reported once for the store, and not once per shard.
        store.volumes[0].kill()
        self.status(store, second,
                    lambda s: len(s["problems"]) == 2 and "30 of 30 objects" in str(s["problems"]))

    def test_a_frozen_shard_is_told(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards
        first.pause()
        status = json.loads(self.tool(store, second, "status", "--json"))["status"]
        self.assertEqual((status["partial"], status["census"]["whole"], status["shards"][0]["state"]),
                         (True, False, "down"))
        self.assert_ready(second, 200, "shard 1 (%s) does not respond" % first.address)
        self.assertIn("counts are partial", self.tool(store, second, "status", status=1))
        self.assertIn("shard 1", self.tool(store, second, "repair", status=1))
        first.kill()

    def test_invalid_json_from_a_shard_makes_it_partial(self):
        store = self.new_store(**SMALL)
        relay = Loopback(self, StatusCorrupter)
        second = store.new_shard(["--advertise", relay.address])
        relay.port, relay.corrupts = second.port, False
        with racing():
            second.start()
        store.wait_settled()
        self.status(store, store.master, lambda s: s["census"]["whole"] and not s["partial"])
        relay.corrupts = True
        status = store.admin("/admin/status")
        self.assertEqual([shard["state"] for shard in status["shards"]], ["up", "down"])
        self.assertEqual((status["partial"], status["census"]["whole"]), (True, False))

    def test_a_master_that_is_not_as_it_should_be(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards
        with racing():  # It can never join.
            outsider = store.new_shard(["--advertise", "127.0.0.1:%d" % free_port()]).start()
        self.assert_ready(outsider, 503, "has not joined")
        for command in "status", "repair":
            self.assertIn("has not joined", self.tool(store, outsider, command, status=1))
        outsider.stop()

        first.stop()
        first.argv.append("--protect")
        first.start()
        self.status(store, first, lambda s: "--protect" in s["verdict"] and "Restart" in str(s["problems"]))
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()
        self.status(store, first, lambda s: s["verdict"] == "ready")

        store.join()
        store.lose_index(second)
        shutil.move(store.path("copy"), second.dir)
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        self.assert_ready(second, 503, "writes and reads are refused")
        status = self.status(store, first, lambda s: s["shards"][1]["state"] == "restored")
        self.assertTrue(status["partial"] and status["ready"] and not status["restored"])
        self.assertIn("verify --repair", str(status["problems"]))
        self.expect(fetch("GET", first.url + "/admin/volume-keys?volume=" + store.names()[0]), 503)


class Removal(Operated):
    def test_by_any_name_at_any_master(self):
        store = self.filled(shards=3, **SMALL)
        first, second, third = store.shards

        # A name that is not a shard is refused, and so is the removal of a store's only shard.
        stranger = self.new_store(**SMALL).master
        for name in "0", "4", "", stranger.url, store.volumes[0].url, "127.0.0.1:%d" % free_port():
            self.assertRegex(self.tool(store, first, "remove-shard", name, status=1), "no shard|not a shard")
        self.assertIn("only shard", self.tool(store, stranger, "remove-shard", stranger.url, status=1))

        # A shard can be named by URL, address or number, and the command can be repeated.
        for name in "HTTP://LocalHost:%d/" % first.port, first.address, "1":
            self.assertIn("You can stop its master", self.tool(store, first, "remove-shard", name))
        self.assert_ready(first, 200, "was removed")
        self.counted(store, first)
        self.tool(store, first, "status")

        # The last shard ends up with all keys.
        first.kill()
        with racing():  # The shard may be killed as soon as the command returns.
            self.tool(store, second, "remove-shard", third.url)
        third.kill()
        self.assertEqual(store.own_keys(second), KEYS)

    def test_it_waits_and_can_be_given_again(self):
        store = self.filled(shards=3, **SMALL)
        first, second, third = store.shards
        own = self.counted(store, first)["shards"][1]["keys"]

        # The removal waits until all shards are up.
        third.kill()
        self.assert_ready(first, 200, "shard 3")
        with self.holding_up(store, second):
            removal, says = self.begin(store, second, "remove-shard", "2")
            says("all shards must be up")
            with racing():  # The test acts during the move.
                third.start()

            # During the move, the status shows the progress, a volume cannot be removed, and a scrub waits.
            self.status(store, first, lambda s: s.get("move", {}).get("moved") == own)
            self.assertRegex(self.tool(store, third, "status"),
                             rf"shard 2 is leaving: {own} of about \d+ keys moved")
            self.assertEqual(store.admin("/admin/volume-keys?volume=" + store.names()[0]), {"keys": 30})
            self.assertIn("keys are moving",
                          self.tool(store, third, "remove-volume", store.names()[0], status=1))
            _, scrub_says = self.begin(store, first, "scrub", "--master-only", "--wait")
            scrub_says("keys are moving")

            # The command names a shard that fails, and says what to do if it is interrupted.
            third.kill()
            says("waiting: shard 3")
            self.status(store, first, lambda s: "waiting for shard 3" in str(s["problems"]))
            removal.terminate()
            self.assertEqual(removal.wait(30 * SLOW), 1)
            says("keep its master running")
            with racing():  # The test acts during the move.
                third.start()

        # Running it again finishes the removal, and the scrub then covers all keys.
        self.tool(store, first, "remove-shard", second.url)
        scrub_says("30 keys compared, 0 with a missing or wrong replica; 30 files")


class Volumes(Operated):
    def test_one_takes_the_place_of_another(self):
        store = self.filled(shards=3, **SMALL)
        _, second, third = store.shards
        old, new = store.volumes[0], store.new_volume()

        # A volume that is added at one shard is known to the others.
        with racing():  # The command itself must wait for all shards.
            self.tool(store, second, "add-volume", new.url)
        self.assertIn(new.address, str(store.admin("/admin/volumes", third)))

        # A drain moves the replicas of all shards.
        self.assertIn("30 keys still", self.tool(store, second, "remove-volume", old.url, status=1))
        self.assertIn("no key has a replica", self.tool(store, third, "drain", "--wait", old.url))
        self.assertEqual((len(store.files(old)), len(store.files(new))), (0, 30))

        # The volume can be removed only while all shards are up.
        third.kill()
        self.assertIn(b"shard 3", self.expect(
            fetch("POST", store.url + "/admin/remove-volume?own", old.url.encode()), 503).body)
        third.start()
        self.status(store, store.master, lambda s: not s["partial"])
        wait_for("it is removed",
                 lambda: not store.larder("-m", third.url, "remove-volume", old.url).returncode)
        self.assertEqual(store.admin("/admin/status", second)["volumes"], 1)

    def test_a_scrub_ends_when_every_shard_has_repaired(self):
        store = self.filled(shards=2, volumes=2, subvolumes=1)
        volume = store.volumes[0]
        store.wait_idle()
        for file in store.files(volume):
            os.remove(os.path.join(volume.dir, file))
        said = self.tool(store, store.shards[1], "scrub", "--master-only", "--wait")
        self.assertIn("30 keys compared, 30 with a missing", said)
        self.assertEqual(len(store.files(volume)), 30)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class SeveralMasters(Operated):
    def test_at_a_master_that_does_not_write(self):
        store = self.filled(Groups, masters=2, etcds=1, **SMALL)
        group = store.join_group()
        follower, writer = sorted(group, key=lambda master: store.report(master)["writes"])
        wait_for("the follower has reported its address",
                 lambda: follower.address in str(store.map(follower)["shards"]))
        self.assertEqual(self.counted(store, follower)["shards"][1]["masters"],
                         [writer.address, follower.address])
        for key in store.key_of(writer), store.key_of(store.masters[0]):
            self.tool(store, follower, "put", key, data=b"x")
            self.tool(store, follower, "rm", key)
        self.assertIn("30 keys still",
                      self.tool(store, follower, "remove-volume", store.names()[0], status=1))
        self.tool(store, follower, "remove-shard", follower.url)
