"""The larder command and the admin pages, at any master of a store with shards.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. With ?own, a page covers only the shard that is asked. key_of()
returns a key that a master's shard owns.

The census in the status is the master's count of the keys, and is "whole" when that count is complete. Groups
is a store whose shards are clusters of masters. racing() keeps the harness from waiting for the store to
settle.
"""
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import unittest
from unittest import mock

from access import Secret, file_with
from command_runner import ANY
from console import Console
from harness import BIN, fetch, free_port
from masters import have_etcd
from shards import Groups, ShardsTest, owner
from tcp_relay import TcpRelay
from timing import racing
from waiting import LIMIT, wait_for, wait_for_log

SMALL = dict(volumes=1, subvolumes=1)
KEYS = ["/k%02d" % n for n in range(30)]


def field_types(fields):
    return {name: type(value) for name, value in fields.items()}


class BackgroundCommand:
    """A run of `larder` whose output a test can await with wait_for_log()."""

    def __init__(self, store, master, args):
        self.log = pathlib.Path(store.path(args[0] + ".log"))
        with self.log.open("w") as log:
            self.process = subprocess.Popen([BIN + "/larder", "-m", master.url, *args],
                                            stdout=log, stderr=log)

    def log_text(self):
        return self.log.read_text()


class ShardAdminTest(ShardsTest):
    def start_command(self, store, master, *args):
        command = BackgroundCommand(store, master, args)
        self.addCleanup(command.process.wait)
        self.addCleanup(command.process.kill)
        return command

    def new_filled_store(self, *kind, **options):
        store = self.new_store(*kind, **options)
        for key in KEYS:
            self.expect(store.put(key, "12345"), 201)
        return store

    def await_status(self, store, master, is_wanted):
        """Waits until is_wanted() accepts the master's status, and returns that status."""
        def status_if_wanted():
            status = store.admin("/admin/status", master)
            return is_wanted(status) and status

        return wait_for("the status is as wanted", status_if_wanted,
                        explain=lambda: store.admin("/admin/status", master))

    def await_census(self, store, master):
        """Waits until the master has counted all KEYS, and returns its status."""
        def has_counted_all(status):
            return status["census"]["whole"] and status["census"]["keys"] == len(KEYS)

        return self.await_status(store, master, has_counted_all)

    def await_readiness(self, master, status, words):
        """Waits until the master's readiness page has the words, and checks its HTTP status."""
        wait_for(words, lambda: words.encode() in fetch("GET", master.url + "/admin/ready").body)
        self.expect(fetch("GET", master.url + "/admin/ready"), status)

    @contextlib.contextmanager
    def blocking_removal(self, store, master):
        """Keeps this shard from leaving, with an unfinished upload whose key sorts after all KEYS."""
        with socket.create_connection(("127.0.0.1", master.port), 30) as upload:
            key = store.key_of(master).encode()
            upload.sendall(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nx" % key)
            self.await_status(store, master, lambda status: status["queues"]["locked_keys"])
            yield


class Keys(ShardAdminTest):
    def test_commands_find_the_shard_and_stay_with_their_master(self):
        store = self.new_store(shards=3, **SMALL)
        first, second, third = store.shards
        piped, filed, value = store.key_of(second), store.key_of(third), b"v" * 3_000_000
        pathlib.Path(store.path("file")).write_bytes(value)

        # Every command is sent to the first shard, which owns neither key.
        store.run_larder("-m", first.url, "put", piped, data=value)
        store.run_larder("-m", first.url, "put", filed, store.path("file"))
        for key in piped, filed:
            self.assertTrue(store.run_larder("-m", first.url, "get", key).stdout_bytes == value)
            # `stat` prints "there" for a replica that it has found.
            self.assertIn("there", store.run_larder("-m", first.url, "stat", key).stdout)

        # A shard that is down does not keep the command from deleting the next key.
        second.kill()
        errors = store.run_larder("-m", first.url, "rm", piped, filed, exit_status=1).stderr
        self.assertIn(f"shard 2 ({second.address})", errors)
        self.expect(store.get(filed), 404)

    def test_folders(self):
        store = self.new_store(shards=2, **SMALL)
        second = store.shards[1]
        uploads, downloads = pathlib.Path(store.path("in")), pathlib.Path(store.path("out"))
        uploads.mkdir()
        for key in KEYS:
            (uploads / key[1:]).write_text(key)

        # Every command is sent to the second shard, and acts on the keys of both.
        new = store.new_volume()
        for command in (("put", "-r", uploads, "a/"), ("sync", uploads, "a/"), ("cp", "-r", "a/", "b/"),
                        ("mv", "-r", "b/", "c/"), ("rm", "-r", "a/"), ("add-volume", new.url)):
            store.run_larder("-m", second.url, *command)
        wait_for("the second shard has claimed the new volume", lambda: all(
            volume["state"] == "up" for volume in store.admin("/admin/volumes?own", second)["volumes"]))

        store.run_larder("-m", second.url, "rebalance")
        store.run_larder("-m", second.url, "get", "-r", "c/", downloads)
        self.assertEqual(sorted(file.read_text() for file in downloads.iterdir()), KEYS)
        finished = store.run_larder("-m", second.url, "ls")
        self.assertEqual(finished.stdout.split(), ["/c" + key for key in KEYS])
        # The first rebalance has left nothing to move on either shard.
        finished = store.run_larder("-m", second.url, "rebalance")
        self.assertIn("Checked 30 keys; 0 selected for moving", finished.stdout)
        self.assertTrue(store.files(new))

    def test_an_access_key_that_may_only_write_finds_the_shard_too(self):
        secret = Secret().options
        accounts = file_with("root pw admin\nwriter pw write /in/\n")
        store = self.new_store(master_options=[*secret, "--credentials", accounts],
                               volume_options=secret, **SMALL)
        second = store.new_shard().start()
        wait_for_log(second, "number=2")  # Version 2 of the shard list completes the join.

        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="writer", LARDER_SECRET_KEY="pw"):
            for n in range(6):
                store.run_larder("-m", second.url, "put", "/in/%d" % n, data=b"x")
            failed = store.run_larder("-m", second.url, "put", "/out", data=b"x", exit_status=1)
            self.assertIn("may not write", failed.stderr)

        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="pw"):
            self.assertIn("6 keys", store.run_larder("-m", second.url, "repair", "--wait").stdout)
            store.run_larder("-m", second.url, "remove-shard", "2")


class StatusCorrupter(TcpRelay):
    """Stands in front of a shard. While `corrupts` is set, the shard's status keeps its headers and its
    length, but is not valid JSON."""

    corrupts = False

    def on_request(self, connection, data):
        connection.note = self.corrupts and data.startswith(b"GET /admin/status?own&part ")
        return data

    def on_response(self, connection, data):
        return data.replace(b"{", b"(") if connection.note else data


class Status(ShardAdminTest):
    def test_the_status_covers_the_whole_store(self):
        store = self.new_filled_store(volumes=3, subvolumes=1)
        alone = self.await_census(store, store.master)
        second = store.join()

        # The second shard reports the whole store, with the same fields as a single master.
        status = self.await_status(store, second, lambda status: status["census"]["whole"])
        self.assertEqual(status["census"]["copies"], [0, 0, 0, 30])  # All keys have three replicas.
        self.assertEqual(status["room"]["values_estimate"], 150)  # 30 objects have 5 bytes each.
        self.assertEqual(set(status) - set(alone), {"shard", "shards", "partial"})
        for group in "repair", "sweep", "audit":
            self.assertEqual(field_types(alone[group]), field_types(status[group]))

        # Its own keys are shown separately, and the console reaches them.
        own = sum(owner(key, [1, 2]) == 2 for key in KEYS)
        self.assertEqual(store.admin("/admin/status?own", second)["census"]["keys"], own)
        finished = store.run_larder("-m", second.url, "status")
        self.assertRegex(finished.stdout, r"\n2 +up +%d +%s\n" % (own, second.address))
        with Console(store) as console:
            self.assertIn(second.address.encode(), console.get().body)
            self.assertEqual(console.get("/download?key=" + store.own_keys(second)[0]).body, b"12345")

        # A failed volume is reported once for the store, and not once per shard.
        store.volumes[0].kill()
        self.await_status(store, second, lambda status: len(status["problems"]) == 2
                          and "30 of 30 objects" in str(status["problems"]))

    def test_a_frozen_shard_is_reported(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards
        first.pause()

        status = store.run_larder("-m", second.url, "status", "--json").json()["status"]
        self.assertEqual((status["partial"], status["census"]["whole"], status["shards"][0]["state"]),
                         (True, False, "down"))
        self.await_readiness(second, 200, "shard 1 (%s) does not respond" % first.address)
        failed = store.run_larder("-m", second.url, "status", exit_status=1)
        self.assertIn("counts are partial", failed.stdout)
        self.assertIn("shard 1", store.run_larder("-m", second.url, "repair", exit_status=1).stderr)
        first.kill()

    def test_invalid_json_from_a_shard_makes_it_partial(self):
        store = self.new_store(**SMALL)
        relay = self.enterContext(StatusCorrupter())
        second = store.new_shard(["--advertise", relay.address])
        relay.target_port = second.port
        with racing():
            second.start()
        store.wait_settled()
        self.await_status(store, store.master,
                          lambda status: status["census"]["whole"] and not status["partial"])

        relay.corrupts = True
        status = store.admin("/admin/status")
        self.assertEqual([shard["state"] for shard in status["shards"]], ["up", "down"])
        self.assertEqual((status["partial"], status["census"]["whole"]), (True, False))

    def test_an_outsider_different_options_and_an_old_index_are_reported(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards

        # The other shards cannot reach this master at the address that it advertises.
        with racing():  # It can never join.
            outsider = store.new_shard(["--advertise", "127.0.0.1:%d" % free_port()]).start()
        self.await_readiness(outsider, 503, "has not joined")
        self.assertIn("has not joined", store.run_larder("-m", outsider.url, "status", exit_status=1).stdout)
        self.assertIn("has not joined", store.run_larder("-m", outsider.url, "repair", exit_status=1).stderr)
        outsider.stop()

        # The first shard gets an option that the second lacks until its restart.
        first.stop()
        first.argv.append("--protect")
        first.start()
        self.await_status(store, first, lambda status: "--protect" in status["verdict"]
                          and "Restart" in str(status["problems"]))
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()
        self.await_status(store, first, lambda status: status["verdict"] == "ready")

        # The second shard returns with the copy of its index, which dates from before a third shard joined.
        store.join()
        store.lose_index(second)
        shutil.move(store.path("copy"), second.dir)
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        self.await_readiness(second, 503, "writes and reads are refused")
        status = self.await_status(store, first, lambda status: status["shards"][1]["state"] == "restored")
        self.assertTrue(status["partial"] and status["ready"] and not status["restored"])
        self.assertIn("verify --repair", str(status["problems"]))
        self.expect(fetch("GET", first.url + "/admin/volume-keys?volume=" + store.names()[0]), 503)


class Removal(ShardAdminTest):
    def test_a_shard_is_removed_by_any_name_at_any_master(self):
        store = self.new_filled_store(shards=3, **SMALL)
        first, second, third = store.shards

        # A name that is not a shard is refused, and so is the removal of a store's only shard.
        stranger = self.new_store(**SMALL).master
        for name in "0", "4", "", stranger.url, store.volumes[0].url, "127.0.0.1:%d" % free_port():
            failed = store.run_larder("-m", first.url, "remove-shard", name, exit_status=1)
            self.assertRegex(failed.stderr, "no shard|not a shard")
        failed = store.run_larder("-m", stranger.url, "remove-shard", stranger.url, exit_status=1)
        self.assertIn("only shard", failed.stderr)

        # A shard can be named by URL, address or number, and the command can be repeated.
        for name in "HTTP://LocalHost:%d/" % first.port, first.address, "1":
            finished = store.run_larder("-m", first.url, "remove-shard", name)
            self.assertIn("You can stop its master", finished.stdout)
        self.await_readiness(first, 200, "was removed")
        self.await_census(store, first)
        store.run_larder("-m", first.url, "status")

        # The last shard ends up with all keys.
        first.kill()
        with racing():  # The shard may be killed as soon as the command returns.
            store.run_larder("-m", second.url, "remove-shard", third.url)
        third.kill()
        self.assertEqual(store.own_keys(second), KEYS)

    def test_a_removal_waits_and_can_be_repeated(self):
        store = self.new_filled_store(shards=3, **SMALL)
        first, second, third = store.shards
        own = self.await_census(store, first)["shards"][1]["keys"]

        # The removal waits until all shards are up.
        third.kill()
        self.await_readiness(first, 200, "shard 3")
        with self.blocking_removal(store, second):
            removal = self.start_command(store, second, "remove-shard", "2")
            wait_for_log(removal, "all shards must be up")
            with racing():  # The test acts during the move.
                third.start()

            # During the move, the status shows the progress, a volume cannot be removed, and a scrub waits.
            self.await_status(store, first, lambda status: status.get("move", {}).get("moved") == own)
            self.assertRegex(store.run_larder("-m", third.url, "status").stdout,
                             rf"shard 2 is leaving: {own} of about \d+ keys moved")
            self.assertEqual(store.admin("/admin/volume-keys?volume=" + store.names()[0]), {"keys": 30})
            failed = store.run_larder("-m", third.url, "remove-volume", store.names()[0], exit_status=1)
            self.assertIn("keys are moving", failed.stderr)
            scrub = self.start_command(store, first, "scrub", "--master-only", "--wait")
            wait_for_log(scrub, "keys are moving")

            # The command names a shard that fails, and says what to do if it is interrupted.
            third.kill()
            wait_for_log(removal, "waiting: shard 3")
            self.await_status(store, first, lambda status: "waiting for shard 3" in str(status["problems"]))
            removal.process.terminate()
            self.assertEqual(removal.process.wait(LIMIT), 1)
            wait_for_log(removal, "keep its master running")
            with racing():  # The test acts during the move.
                third.start()

        # Running it again finishes the removal, and the scrub then covers all keys.
        store.run_larder("-m", first.url, "remove-shard", second.url)
        wait_for_log(scrub, "30 keys compared, 0 with a missing or wrong replica; 30 files")


class Volumes(ShardAdminTest):
    def test_one_volume_replaces_another(self):
        store = self.new_filled_store(shards=3, **SMALL)
        _, second, third = store.shards
        old, new = store.volumes[0], store.new_volume()

        # A volume that is added at one shard is known to the others.
        with racing():  # The command itself must wait for all shards.
            store.run_larder("-m", second.url, "add-volume", new.url)
        self.assertIn(new.address, str(store.admin("/admin/volumes", third)))

        # A drain moves the replicas of all shards.
        failed = store.run_larder("-m", second.url, "remove-volume", old.url, exit_status=1)
        self.assertIn("30 keys still", failed.stderr)
        finished = store.run_larder("-m", third.url, "drain", "--wait", old.url)
        self.assertIn("no key has a replica", finished.stdout)
        self.assertEqual((len(store.files(old)), len(store.files(new))), (0, 30))

        # The volume can be removed only while all shards are up.
        third.kill()
        self.assertIn(b"shard 3", self.expect(
            fetch("POST", store.url + "/admin/remove-volume?own", old.url.encode()), 503).body)
        third.start()
        self.await_status(store, store.master, lambda status: not status["partial"])
        removal = "-m", third.url, "remove-volume", old.url
        wait_for("the volume is removed",
                 lambda: store.run_larder(*removal, exit_status=ANY).exit_status == 0)
        self.assertEqual(store.admin("/admin/status", second)["volumes"], 1)

    def test_a_scrub_ends_when_every_shard_has_repaired(self):
        store = self.new_filled_store(shards=2, volumes=2, subvolumes=1)
        volume = store.volumes[0]
        store.wait_idle()
        for file in store.files(volume):
            os.remove(os.path.join(volume.dir, file))
        said = store.run_larder("-m", store.shards[1].url, "scrub", "--master-only", "--wait").stdout
        self.assertIn("30 keys compared, 30 with a missing", said)
        self.assertEqual(len(store.files(volume)), 30)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class SeveralMasters(ShardAdminTest):
    def test_commands_at_a_follower(self):
        store = self.new_filled_store(Groups, masters=2, etcds=1, **SMALL)
        group = store.join_group()
        # Only the leader reports "writes", so it sorts last.
        follower, leader = sorted(group, key=lambda master: store.report(master)["writes"])
        wait_for("the follower has reported its address",
                 lambda: follower.address in str(store.map(follower)["shards"]))
        self.assertEqual(self.await_census(store, follower)["shards"][1]["masters"],
                         [leader.address, follower.address])
        for key in store.key_of(leader), store.key_of(store.masters[0]):
            store.run_larder("-m", follower.url, "put", key, data=b"x")
            store.run_larder("-m", follower.url, "rm", key)
        failed = store.run_larder("-m", follower.url, "remove-volume", store.names()[0], exit_status=1)
        self.assertIn("30 keys still", failed.stderr)
        store.run_larder("-m", follower.url, "remove-shard", follower.url)
