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
KEYS = ["/k%02d" % number for number in range(30)]
CONTENT = b"12345"


def larder_at(store, master, *args, **options):
    """Runs `larder` with the address of this master."""
    return store.run_larder("-m", master.url, *args, **options)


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
        """Returns a store in which each of KEYS has CONTENT."""
        store = self.new_store(*kind, **options)
        for key in KEYS:
            self.expect(store.put(key, CONTENT), 201)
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
    def test_put_get_and_stat_find_the_shard_of_a_key(self):
        store = self.new_store(shards=3, **SMALL)
        first, second, third = store.shards
        key_from_pipe = store.key_of(second)
        key_from_file = store.key_of(third)
        content = b"v" * 3_000_000
        pathlib.Path(store.path("file")).write_bytes(content)

        # Every command is sent to the first shard, which owns neither key.
        larder_at(store, first, "put", key_from_pipe, data=content)
        larder_at(store, first, "put", key_from_file, store.path("file"))

        for key in key_from_pipe, key_from_file:
            self.assertTrue(larder_at(store, first, "get", key).stdout_bytes == content)
            # `stat` prints "there" for a replica that it has found.
            self.assertIn("there", larder_at(store, first, "stat", key).stdout)

    def test_rm_continues_after_a_key_whose_shard_is_down(self):
        store = self.new_store(shards=3, **SMALL)
        first, second, third = store.shards
        key_of_second = store.key_of(second)
        key_of_third = store.key_of(third)
        self.expect(store.put(key_of_second, CONTENT), 201)
        self.expect(store.put(key_of_third, CONTENT), 201)
        second.kill()

        failed = larder_at(store, first, "rm", key_of_second, key_of_third, exit_status=1)

        self.assertIn(f"shard 2 ({second.address})", failed.stderr)
        self.expect(store.get(key_of_third), 404)

    def test_commands_for_many_keys_cover_both_shards(self):
        store = self.new_store(shards=2, **SMALL)
        second = store.shards[1]
        uploads = pathlib.Path(store.path("in"))
        downloads = pathlib.Path(store.path("out"))
        uploads.mkdir()
        for key in KEYS:
            (uploads / key.removeprefix("/")).write_text(key)

        # Every command is sent to the second shard. In the end, only the folder c/ is left.
        larder_at(store, second, "put", "-r", uploads, "a/")
        larder_at(store, second, "sync", uploads, "a/")
        larder_at(store, second, "cp", "-r", "a/", "b/")
        larder_at(store, second, "mv", "-r", "b/", "c/")
        larder_at(store, second, "rm", "-r", "a/")

        # A rebalance moves replicas to a new volume, and leaves nothing to move on either shard.
        new = store.new_volume()
        larder_at(store, second, "add-volume", new.url)
        wait_for("the second shard has claimed the new volume", lambda: all(
            volume["state"] == "up" for volume in store.admin("/admin/volumes?own", second)["volumes"]))
        larder_at(store, second, "rebalance")
        self.assertTrue(store.files(new))
        again = larder_at(store, second, "rebalance")
        self.assertIn("Checked 30 keys; 0 selected for moving", again.stdout)

        # A download and a listing have the objects of both shards.
        larder_at(store, second, "get", "-r", "c/", downloads)
        self.assertEqual(sorted(file.read_text() for file in downloads.iterdir()), KEYS)
        listing = larder_at(store, second, "ls")
        self.assertEqual(listing.stdout.split(), ["/c" + key for key in KEYS])

    def test_an_access_key_that_may_only_write_finds_the_shard_too(self):
        secret = Secret().options
        accounts = file_with("root pw admin\nwriter pw write /in/\n")
        as_writer = {"LARDER_ACCESS_KEY": "writer", "LARDER_SECRET_KEY": "pw"}
        as_root = {"LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "pw"}
        store = self.new_store(master_options=[*secret, "--credentials", accounts],
                               volume_options=secret, **SMALL)
        second = store.new_shard().start()
        wait_for_log(second, "number=2")  # Version 2 of the shard list completes the join.

        # The writer may write below its prefix, and nowhere else.
        for number in range(6):
            larder_at(store, second, "put", f"/in/{number}", data=b"x", variables=as_writer)
        failed = larder_at(store, second, "put", "/out", data=b"x", variables=as_writer, exit_status=1)
        self.assertIn("may not write", failed.stderr)

        # An administrator's commands work with credentials too.
        repair = larder_at(store, second, "repair", "--wait", variables=as_root)
        self.assertIn("6 keys", repair.stdout)
        larder_at(store, second, "remove-shard", "2", variables=as_root)


class StatusCorrupter(TcpRelay):
    """Stands in front of a shard. While `corrupts` is set, the shard's status keeps its headers and its
    length, but is not valid JSON."""

    corrupts = False

    def on_request(self, connection, data):
        # The note tells on_response() whether this is another shard's request for the status.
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
        self.assertEqual(status["census"]["copies"], [0, 0, 0, len(KEYS)])  # Keys with 0 to 3 replicas.
        self.assertEqual(status["room"]["values_estimate"], len(KEYS) * len(CONTENT))
        self.assertEqual(set(status) - set(alone), {"shard", "shards", "partial"})
        for group in "repair", "sweep", "audit":
            self.assertEqual(field_types(alone[group]), field_types(status[group]))

        # Its own keys are shown separately, and the console reaches them.
        own = sum(owner(key, [1, 2]) == 2 for key in KEYS)
        self.assertEqual(store.admin("/admin/status?own", second)["census"]["keys"], own)
        finished = larder_at(store, second, "status")
        self.assertRegex(finished.stdout, rf"\n2 +up +{own} +{second.address}\n")
        with Console(store) as console:
            self.assertIn(second.address.encode(), console.get().body)
            self.assertEqual(console.get("/download?key=" + store.own_keys(second)[0]).body, CONTENT)

        # A failed volume is reported once for the store, and not once per shard.
        store.volumes[0].kill()
        self.await_status(store, second, lambda status: len(status["problems"]) == 2
                          and "30 of 30 objects" in str(status["problems"]))

    def test_a_frozen_shard_is_reported(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards
        first.pause()

        status = larder_at(store, second, "status", "--json").json()["status"]
        self.assertTrue(status["partial"])
        self.assertFalse(status["census"]["whole"])
        self.assertEqual(status["shards"][0]["state"], "down")

        # The other shard stays ready, but its commands fail and say why.
        self.await_readiness(second, 200, f"shard 1 ({first.address}) does not respond")
        self.assertIn("counts are partial", larder_at(store, second, "status", exit_status=1).stdout)
        self.assertIn("shard 1", larder_at(store, second, "repair", exit_status=1).stderr)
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
        self.assertTrue(status["partial"])
        self.assertFalse(status["census"]["whole"])

    def test_a_master_that_cannot_join_says_so(self):
        store = self.new_store(shards=2, **SMALL)

        # The other shards cannot reach this master at the address that it advertises.
        with racing():  # It can never join.
            outsider = store.new_shard(["--advertise", f"127.0.0.1:{free_port()}"]).start()

        self.await_readiness(outsider, 503, "has not joined")
        self.assertIn("has not joined", larder_at(store, outsider, "status", exit_status=1).stdout)
        self.assertIn("has not joined", larder_at(store, outsider, "repair", exit_status=1).stderr)

    def test_different_options_are_reported_until_the_other_shard_restarts(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards

        first.stop()
        first.argv.append("--protect")
        first.start()
        self.await_status(store, first, lambda status: "--protect" in status["verdict"]
                          and "Restart" in str(status["problems"]))

        store.catch_up()
        second.stop()
        second.start()
        self.await_status(store, first, lambda status: status["verdict"] == "ready")

    def test_a_shard_with_an_index_from_before_a_join_is_reported(self):
        store = self.new_store(shards=2, **SMALL)
        first, second = store.shards
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()
        self.await_status(store, first, lambda status: status["verdict"] == "ready")

        # A third shard joins, and the second shard then returns with the copy of its index.
        store.join()
        store.lose_index(second)
        shutil.move(store.path("copy"), second.dir)
        with racing():  # The status stays partial until the index is repaired.
            second.start()

        self.await_readiness(second, 503, "writes and reads are refused")

        # The first shard stays ready, and advises a repair. It cannot count a volume's keys meanwhile.
        status = self.await_status(store, first, lambda status: status["shards"][1]["state"] == "restored")
        self.assertTrue(status["partial"])
        self.assertTrue(status["ready"])
        self.assertFalse(status["restored"])
        self.assertIn("verify --repair", str(status["problems"]))
        self.expect(fetch("GET", first.url + "/admin/volume-keys?volume=" + store.volumes[0].address), 503)


class Removal(ShardAdminTest):
    def test_a_name_that_is_no_shard_of_the_store_is_refused(self):
        store = self.new_filled_store(shards=3, **SMALL)
        names = {
            "below the first number": "0",
            "above the last number": "4",
            "empty": "",
            "another store's master": self.new_store(**SMALL).master.url,
            "a volume": store.volumes[0].url,
            "an unused address": f"127.0.0.1:{free_port()}",
        }
        for case, name in names.items():
            with self.subTest(case):
                failed = larder_at(store, store.master, "remove-shard", name, exit_status=1)
                self.assertRegex(failed.stderr, "no shard|not a shard")

        self.assertEqual(len(store.map(store.master)["shards"]), 3)

    def test_the_only_shard_cannot_be_removed(self):
        store = self.new_store(**SMALL)

        failed = larder_at(store, store.master, "remove-shard", store.master.url, exit_status=1)

        self.assertIn("only shard", failed.stderr)

    def test_a_shard_is_removed_by_any_name_at_any_master(self):
        store = self.new_filled_store(shards=3, **SMALL)
        first, second, third = store.shards

        # A shard can be named by URL, address or number, and the command can be repeated.
        for name in f"HTTP://LocalHost:{first.port}/", first.address, "1":
            finished = larder_at(store, first, "remove-shard", name)
            self.assertIn("You can stop its master", finished.stdout)

        # The removed shard's master still reports on the whole store.
        self.await_readiness(first, 200, "was removed")
        self.await_census(store, first)
        larder_at(store, first, "status")

        # The last shard ends up with all keys.
        first.kill()
        with racing():  # The shard may be killed as soon as the command returns.
            larder_at(store, second, "remove-shard", third.url)
        third.kill()
        self.assertEqual(store.own_keys(second), KEYS)

    def test_a_removal_waits_and_can_be_repeated(self):
        store = self.new_filled_store(shards=3, **SMALL)
        first, second, third = store.shards
        volume = store.volumes[0].address
        own = self.await_census(store, first)["shards"][1]["keys"]  # The second shard has this many keys.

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
            self.assertRegex(larder_at(store, third, "status").stdout,
                             rf"shard 2 is leaving: {own} of about \d+ keys moved")
            self.assertEqual(store.admin("/admin/volume-keys?volume=" + volume), {"keys": len(KEYS)})
            failed = larder_at(store, third, "remove-volume", volume, exit_status=1)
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
        larder_at(store, first, "remove-shard", second.url)
        wait_for_log(scrub, "30 keys compared, 0 with a missing or wrong replica; 30 files")


class Volumes(ShardAdminTest):
    def test_one_volume_replaces_another(self):
        store = self.new_filled_store(shards=3, **SMALL)
        _, second, third = store.shards
        old = store.volumes[0]
        new = store.new_volume()

        # A volume that is added at one shard is known to the others.
        with racing():  # The command itself must wait for all shards.
            larder_at(store, second, "add-volume", new.url)
        self.assertIn(new.address, str(store.admin("/admin/volumes", third)))

        # A drain moves the replicas of all shards.
        failed = larder_at(store, second, "remove-volume", old.url, exit_status=1)
        self.assertIn("30 keys still", failed.stderr)
        finished = larder_at(store, third, "drain", "--wait", old.url)
        self.assertIn("no key has a replica", finished.stdout)
        self.assertEqual(store.files(old), [])
        self.assertEqual(len(store.files(new)), len(KEYS))

        # The volume can be removed only while all shards are up.
        third.kill()
        refusal = self.expect(fetch("POST", store.url + "/admin/remove-volume?own", old.url.encode()), 503)
        self.assertIn(b"shard 3", refusal.body)
        third.start()
        self.await_status(store, store.master, lambda status: not status["partial"])
        wait_for("the volume is removed",
                 lambda: larder_at(store, third, "remove-volume", old.url, exit_status=ANY).exit_status == 0)
        self.assertEqual(store.admin("/admin/status", second)["volumes"], 1)

    def test_a_scrub_ends_when_every_shard_has_repaired(self):
        store = self.new_filled_store(shards=2, volumes=2, subvolumes=1)
        volume = store.volumes[0]
        store.wait_idle()
        for file in store.files(volume):
            os.remove(os.path.join(volume.dir, file))

        scrub = larder_at(store, store.shards[1], "scrub", "--master-only", "--wait")

        self.assertIn("30 keys compared, 30 with a missing", scrub.stdout)
        self.assertEqual(len(store.files(volume)), len(KEYS))


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class SeveralMasters(ShardAdminTest):
    def test_the_commands_work_at_a_follower_of_the_second_shard(self):
        store = self.new_filled_store(Groups, masters=2, etcds=1, **SMALL)
        group = store.join_group()
        # Only the leader reports "writes", so it sorts last.
        follower, leader = sorted(group, key=lambda master: store.report(master)["writes"])

        # The status lists both masters of the shard, with the leader first.
        wait_for("the follower has reported its address",
                 lambda: follower.address in str(store.map(follower)["shards"]))
        status = self.await_census(store, follower)
        self.assertEqual(status["shards"][1]["masters"], [leader.address, follower.address])

        # Writes reach the keys of both shards.
        for key in store.key_of(leader), store.key_of(store.masters[0]):
            larder_at(store, follower, "put", key, data=b"x")
            larder_at(store, follower, "rm", key)

        # The administrator's commands cover the whole store.
        failed = larder_at(store, follower, "remove-volume", store.volumes[0].address, exit_status=1)
        self.assertIn("30 keys still", failed.stderr)
        larder_at(store, follower, "remove-shard", follower.url)
