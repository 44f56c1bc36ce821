"""Backup, restore, verify and rebuild of a store with shards.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. A restored index is outdated until `larder verify --repair` has
reconciled it with the volumes.

report() returns what a master tells the other shards. It has "writes" on a leader, and "astray" if the index
is outdated. map() returns its shard map, in which "self" is the shard's own name, "number" the version, and
"given" the key up to which a move has got. racing() keeps the harness from waiting for the store to settle.
"""
import json
import os
import shutil
import socket
import unittest
from unittest import mock

from access import Secret, file_with
from certificates import Authority
from harness import fetch
from masters import have_etcd
from shards import Groups, ShardsTest, owner
from timing import no_stalls, racing, real_timeouts
from waiting import wait_for, wait_for_log

KEYS = ["/k%02d" % number for number in range(40)]
OLD_KEYS = KEYS[:30]  # Every store begins with these.
LATER_KEYS = KEYS[30:]
LONG_KEYS = ["/%d%s" % (number, "x" * 900) for number in range(200)]
PLACED = 3  # The "standing" of a restored index that has learnt its place in the current shard map.


def index_of(server):
    return server.argv[server.argv.index("--db") + 1]


class Recovery(ShardsTest):
    """The helpers work on `self.store`, and track the expected content of each key in `self.values`."""

    def filled_store(self, shards, **options):
        """Sets and returns `self.store`, with an object for each of OLD_KEYS."""
        defaults = {"volumes": 1, "subvolumes": 1, "master_options": ["--overwrite"]}
        self.store = self.new_store(shards=shards, **(defaults | options))
        self.values = {}
        self.write(OLD_KEYS, "old")
        return self.store

    def write(self, keys, text):
        for key in keys:
            self.values[key] = (text + key).encode()
            self.soon(lambda key=key: self.store.at(self.running_master(), "PUT", key, self.values[key]), 201)

    def soon(self, request, *statuses):
        """Repeats the request while its key is locked (409), or the shards and the volumes are still finding
        each other (503). The response must then have one of the statuses."""
        def final_response():
            response = request()
            return response.status not in (409, 503) and response

        return self.expect(wait_for("the request is served", final_response), *statuses)

    def running_master(self):
        return self.store.running_masters()[0]

    def change_keys(self):
        """Adds or changes every third key, and deletes every sixth of the old ones."""
        self.write(KEYS[1::3], "new")
        for key in OLD_KEYS[::6]:
            self.soon(lambda key=key: self.store.at(self.running_master(), "DELETE", key), 204)
            del self.values[key]

    def backup(self, **options):
        return self.store.run_larder("backup", "-m", self.running_master().url, self.store.path("backup"),
                                     **options)

    def restore_and_start(self, server, *, shard):
        """Gives a master this shard's index from the backup. A running master loses its index first."""
        if server.running():
            self.store.lose_index(server)
        self.store.run_larder("restore", self.store.path("backup"), "--db", index_of(server),
                              "--shard", shard)
        with racing():  # The status stays partial until the index is repaired.
            return server.start()

    def rebuild(self, server, *args, **options):
        return self.store.run_larder("rebuild", "--db", index_of(server), "--join", self.running_master().url,
                                     *args, **options)

    def repair(self, *args, via=None, **options):
        master = via or self.running_master()
        return self.store.run_larder("verify", "--repair", "--settle", "10ms", "-m", master.url, *args,
                                     **options)

    def hold_move(self, sender, *, before, after, begin):
        """Begins a move, which an upload holds half-way until the returned socket is closed.

        `before` and `after` are the names of the shards, and begin() starts the change between them.
        """
        name = self.store.map(sender)["self"]
        # This key leaves the sender, and sorts in the middle of the 30 stored keys.
        slow = next(key for key in map("/k15-{}".format, range(999))
                    if owner(key, before) == name != owner(key, after))
        upload = socket.create_connection(("127.0.0.1", sender.port), 30)
        self.addCleanup(upload.close)
        upload.sendall(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nab" % slow.encode())
        wait_for("the key is locked",
                 lambda: self.store.admin("/admin/status?own", sender)["queues"]["locked_keys"])

        begin()
        wait_for("the move has come to it", lambda: self.store.map(sender)["given"] == slow)
        return upload

    def hold_join(self):
        """Returns a store in which shard 2 is joining, and the upload that holds up the move."""
        store = self.filled_store(shards=1)
        with racing():  # The test acts during the move.
            upload = self.hold_move(store.master, before=[1], after=[1, 2], begin=store.new_shard().start)
        return store, upload

    def hold_leave(self):
        """Returns a store of three shards in which shard 1 is leaving, and the upload that holds up the
        move."""
        store = self.filled_store(shards=3)
        upload = self.hold_move(store.master, before=[1, 2, 3], after=[2, 3],
                                begin=lambda: store.remove(store.master, wait=False))
        return store, upload

    def assert_intact(self):
        """Checks that each shard has exactly its keys, and that reads, writes and `verify` work."""
        store = self.store
        store.wait_settled()
        store.wait_connected()
        for server in store.running_masters():
            state = store.map(server)
            names = [shard["name"] for shard in state["shards"]]
            self.soon(lambda server=server: store.at(server, "GET", "/", query="list&own"), 200)
            self.assertEqual(set(store.own_keys(server)),
                             {key for key in self.values if owner(key, names) == state["self"]})

        for key in KEYS:
            response = self.soon(lambda key=key: store.at(self.running_master(), "GET", key), 200, 404)
            if key in self.values:
                self.assertEqual(self.expect(response, 200).body, self.values[key], key)
            else:
                self.assertEqual(response.status, 404, key)

        self.write(LATER_KEYS, "last")
        verification = store.run_larder("verify", "--settle", "200ms", "-m", self.running_master().url)
        self.assertIn("%d keys" % len(self.values), verification.stdout)


class Backups(Recovery):
    def test_it_is_of_all_shards_or_fails(self):
        store = self.filled_store(shards=3)
        third = store.shards[2]
        self.write(LONG_KEYS, "more than a pipe holds")
        self.assertRegex(self.backup().stdout, f"{len(OLD_KEYS) + len(LONG_KEYS)} keys.* 3 shards")
        backup = store.run_larder("backup", "-").stdout_bytes

        def restore(*args, **options):
            return store.run_larder("restore", "-", "--db", store.path("new"), *args, **options)

        # A restore needs the number of a shard in the backup.
        self.assertIn("shards 1 2 3", restore(data=backup, exit_status=1).stderr)
        self.assertIn("shards 1 2 3", restore("--shard", "4", data=backup, exit_status=1).stderr)

        # It refuses a backup that is truncated anywhere, and accepts the complete one.
        for length in 3, 10, 15, 200, len(backup) // 2, len(backup) - 1:
            restore("--shard", "3", data=backup[:length], exit_status=1)
        restored = restore("--shard", "3", data=backup)
        self.assertIn(f"has {len(store.own_keys(third))} keys", restored.stdout)

        # A checkpoint is the snapshot of a single index, which a shard sends only with ?own.
        self.expect(fetch("GET", store.url + "/admin/checkpoint"), 409)

        # No backup is made while a shard is down.
        os.remove(store.path("backup"))
        third.kill()
        self.assertIn("shard 3", self.backup(exit_status=1).stderr)
        self.assertFalse(os.path.exists(store.path("backup")))

    def test_a_shard_is_restored_after_a_shard_and_a_volume_were_added(self):
        store = self.filled_store(shards=2)
        first, second = store.shards
        self.backup()
        store.run_larder("add-volume", store.new_volume().address)
        third = store.join()
        self.change_keys()

        # Each of the two shards in the backup is restored, and repaired through the new shard.
        for name, server in (1, first), (2, second):
            self.restore_and_start(server, shard=name)
            repair = self.repair(via=third)
            self.assertIn(f"Shard {name} has", repair.stdout)
            self.assert_intact()

        # Shard 2 is restored from the same backup again, this time at a new address.
        store.lose_index(second)
        self.restore_and_start(store.new_shard(), shard=2)
        self.repair(via=first)
        self.assert_intact()

    def test_all_shards_are_restored_at_new_addresses(self):
        store = self.filled_store(shards=3)
        self.backup()
        self.change_keys()
        for server in store.shards:
            store.lose_index(server)

        # The first shard starts without --join, and the others join it.
        first = store.new_shard(["--replicas", "1", "--subvolumes", "1", "--overwrite"])
        first.argv.remove("--join")
        first.argv.remove(store.master.url)
        self.restore_and_start(first, shard=1)
        self.restore_and_start(store.new_shard(via=first), shard=2)
        self.restore_and_start(store.new_shard(via=first), shard=3)
        self.repair()

        self.assert_intact()

    def test_a_backup_from_before_the_first_join_restores_the_first_shard(self):
        store = self.filled_store(shards=1)
        self.write(LONG_KEYS, "several batches")
        self.backup()
        second = store.join()
        self.change_keys()
        store.lose_index(store.master)

        self.restore_and_start(store.new_shard(options=[], via=second), shard=1)
        self.repair()

        self.assert_intact()

    def test_old_lists_do_not_take_the_keys_of_a_later_shard(self):
        """All indexes are lost, and the backup does not know shard 3. The shard list on the volume does, so
        the repair refuses to share out that shard's keys."""
        store = self.filled_store(shards=2)
        first, second = store.shards
        self.backup()
        store.join()
        wait_for("the volume's list has shard 3",
                 lambda: " 3=" in store.admin("/admin/health?owners", store.volumes[0])["list"])
        for server in store.shards:
            store.lose_index(server)

        self.restore_and_start(first, shard=1)
        self.restore_and_start(second, shard=2)
        refusal = self.repair(exit_status=2)

        self.assertIn("shards have joined or left", refusal.stderr)

    def test_made_and_restored_during_a_join(self):
        lost_shards = {"the sender": [1], "the receiver": [2], "both": [1, 2]}
        for case, names in lost_shards.items():
            with self.subTest(case):
                store, upload = self.hold_join()
                masters = {1: store.master, 2: store.shards[1]}
                self.backup()
                self.change_keys()
                for name in names:
                    store.lose_index(masters[name])

                for name in names:
                    self.restore_and_start(masters[name], shard=name)
                upload.close()
                self.repair()

                self.assert_intact()

    def test_a_backup_made_while_a_shard_leaves_can_be_restored_afterwards(self):
        store, upload = self.hold_leave()
        self.backup()
        upload.close()
        store.wait_settled()
        self.change_keys()

        self.restore_and_start(store.shards[1], shard=2)
        self.repair(via=store.master)

        self.assert_intact()

    def test_the_master_takes_and_keeps_only_its_own_keys(self):
        store = self.filled_store(shards=1, replicas=1, volumes=2)
        self.backup()
        second = store.join()
        key_of_second = store.own_keys(second)[0]

        # The first shard is restored from before the join, and cannot reach the second.
        self.restore_and_start(store.master, shard=1)
        wait_for("it is a shard", lambda: store.map(store.master)["number"])
        second.stop()
        files = store.all_files()

        # These are the steps of a reconciliation, as `larder verify --repair` sends them.
        reconcile = store.url + "/admin/reconcile"

        def send_record(key):
            return fetch("POST", reconcile, json.dumps({"records": [{"key": key}]}).encode())

        # Until it knows which keys are its own, it accepts no record and cannot finish the reconciliation.
        self.expect(fetch("POST", reconcile + "?begin"), 204)
        self.expect(send_record(store.key_of(store.master)), 409)
        self.expect(fetch("POST", reconcile + "?end"), 409)

        # Afterwards, it refuses the other shard's key, and drops that key's record but not its files.
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        wait_for("it is placed", lambda: store.map(store.master)["standing"] == PLACED)
        self.expect(send_record(key_of_second), 409)
        self.expect(fetch("POST", reconcile + "?end"), 204)
        index_snapshot = fetch("GET", store.url + "/admin/checkpoint?own").body
        self.assertNotIn(key_of_second.encode(), index_snapshot)
        self.assertEqual(store.all_files(), files)
        self.assert_intact()


class Verify(Recovery):
    def test_a_repair_at_one_master_covers_all_shards(self):
        store = self.filled_store(shards=2, volumes=2)
        for path in store.files(store.volumes[0])[:10]:
            os.remove(os.path.join(store.volumes[0].dir, path))

        verification = store.run_larder("verify", "--settle", "10ms", exit_status=1)
        self.assertIn("10 missing", verification.stdout)

        repair = self.repair()
        self.assertIn("all is well", repair.stdout)

        # With --adopt, the command reports on each shard.
        repair = self.repair("--adopt")
        self.assertRegex(repair.stdout, "Shard 1 .*\nShard 2 ")
        self.assert_intact()


class Rebuild(Recovery):
    def test_each_shard_also_the_first(self):
        store = self.filled_store(shards=2, volumes=3, replicas=2, subvolumes=3)
        first, second = store.shards
        self.change_keys()
        store.run_larder("drain", store.volumes[2].address)
        settings = store.report(first)["settings"]

        def replace_and_check(old, *rebuild_args):
            """A shard that is rebuilt at a new address gets the store's settings, and knows of the drain."""
            old.kill()
            new = store.new_shard(options=[], via=self.running_master())
            rebuild = self.rebuild(new, *rebuild_args)
            self.assertNotIn("under-replicated", rebuild.output)

            with racing():  # It must have the settings from the first moment on.
                new.start()
            self.assertEqual(store.report(new)["settings"], settings)
            self.assert_intact()
            self.assertIn(b"draining", fetch("GET", new.url + "/admin/checkpoint?own").body)

        replace_and_check(second)
        replace_and_check(first, "--shard", first.url)

        # A replaced index notices that it is outdated.
        with racing():  # This index can never catch up.
            first.start()
            wait_for("the old index finds out", lambda: store.report(first)["astray"])

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_a_rebuild_is_refused_with_advice(self):
        store = self.filled_store(shards=2)
        new = store.new_shard()

        # The shard to rebuild is not named, is unknown, or is still running.
        self.assertIn("--shard", self.rebuild(new, exit_status=2).stderr)
        self.assertIn("--shard", self.rebuild(new, "--shard", "7", exit_status=2).stderr)
        self.assertIn("stop it first", self.rebuild(new, "--shard", "2", exit_status=1).stderr)

        # While another shard runs, a rebuild needs --join.
        store.master.stop()
        refusal = store.run_larder("rebuild", "--db", index_of(new), "-v", store.names()[0], exit_status=1)
        self.assertIn("--join", refusal.stderr)

        # --without takes only volumes, and not a master. None of the refusals has created an index.
        self.rebuild(new, "--without", store.master.address, exit_status=2)
        self.assertFalse(os.path.exists(index_of(new)))

        store.master.start()
        self.assert_intact()

    def lose_and_rebuild_during_move(self, store, upload, *, lost):
        self.change_keys()
        store.lose_index(lost)
        upload.close()

        self.rebuild(lost)
        lost.start()

        self.assert_intact()

    def test_senders_and_receivers(self):
        """During a join or a removal, the shard that sends keys or one that receives them loses its index."""
        with self.subTest("the sender of a join"):
            store, upload = self.hold_join()
            self.lose_and_rebuild_during_move(store, upload, lost=store.master)

        with self.subTest("the receiver of a join"):
            store, upload = self.hold_join()
            self.lose_and_rebuild_during_move(store, upload, lost=store.shards[1])

        with self.subTest("the sender of a removal"):
            store, upload = self.hold_leave()
            self.lose_and_rebuild_during_move(store, upload, lost=store.master)

        with self.subTest("a receiver of a removal"):
            store, upload = self.hold_leave()
            self.lose_and_rebuild_during_move(store, upload, lost=store.shards[1])

    def test_two_of_three_shards_are_rebuilt_during_a_move(self):
        store, _ = self.hold_leave()
        self.change_keys()
        first, second, _ = store.shards
        store.lose_index(first)
        store.lose_index(second)

        for server in first, second:
            rebuild = self.rebuild(server, "--shard", server.address)
            self.assertIn("verify --repair", rebuild.stdout)
            with racing():  # The status stays partial until the index is repaired.
                server.start()
        self.repair()
        self.assert_intact()

    def rebuild_as_one_index(self, store):
        for server in store.shards:
            server.kill()
        rebuild = store.run_larder("rebuild", "--db", index_of(store.master), "-v", store.volumes[0].address,
                                   "-r", "1", "-s", "1")  # The store has one replica and one disk.
        self.assertIn("had 2 shards", rebuild.stdout)
        store.start_master()
        self.assert_intact()

    def test_all_shards_are_rebuilt_into_one_index(self):
        store = self.filled_store(shards=2)
        self.change_keys()
        self.rebuild_as_one_index(store)

        # The former shard's map does not mislead the new index.
        with racing():  # This index can never catch up.
            former_shard = store.shards[1].start()
        fetch("POST", store.url + "/admin/shards", json.dumps(store.report(former_shard)).encode())
        self.assertFalse(store.report(store.master)["astray"])

        # Nor can the former shard serve as the source for a rebuild.
        store.master.stop()
        self.assertIn("shards have joined or left", self.rebuild(store.master, exit_status=1).stderr)

        # The store can be sharded again.
        former_shard.stop()
        store.start_master()
        store.join()
        self.assert_intact()

    def test_backup_rebuild_restore_and_repair_work_with_tls_and_credentials(self):
        authority = Authority()
        secret = Secret().options
        tls_and_secret = [*authority.options(), *secret]
        accounts = file_with("root pw admin\n")
        store = self.new_store(volumes=1, subvolumes=1, volume_options=tls_and_secret,
                               master_options=[*tls_and_secret, "--credentials", accounts])
        self.store = store

        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="pw",
                             LARDER_TLS_CA=authority.cert):
            for key in KEYS[:6]:
                store.run_larder("put", key, data=b"x")
            second = store.new_shard().start()
            wait_for_log(second, "number=2")  # Version 2 of the shard list completes the join.

            self.backup()
            store.lose_index(second)
            self.rebuild(second, *secret)
            second.start()
            self.restore_and_start(store.master, shard=1)
            self.repair(*secret)
            self.assertIn("6 keys", store.run_larder("verify", *secret).stdout)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    def test_rebuilds_from_nginx_volumes(self):
        store = self.filled_store(shards=2, nginx=True)
        second = store.shards[1]

        # One shard is rebuilt.
        store.lose_index(second)
        self.rebuild(second)
        second.start()
        self.assert_intact()

        # A rebuild into one index is refused while a shard runs, and works once all have stopped.
        store.master.stop()
        refusal = store.run_larder("rebuild", "--db", index_of(store.master), "-v", store.names()[0],
                                   exit_status=1)
        self.assertIn("--join", refusal.stderr)
        self.rebuild_as_one_index(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    @real_timeouts
    def test_a_new_cluster_of_masters_replaces_a_lost_one(self):
        store = self.filled_store(shards=2, kind=Groups, masters=1, etcds=1)
        self.backup()
        self.change_keys()

        def new_cluster_of_two(prefix):
            options = ["--cluster", store.etcds[0].url, "--cluster-prefix", prefix]
            return [store.new_shard(options, via=self.running_master()) for _ in range(2)]

        def add_follower(leader, follower):
            wait_for("the new cluster has a leader", lambda: store.report(leader)["writes"])
            follower.start()
            store.wait_settled()

        # The second shard is lost, and a new cluster is founded from a rebuilt index.
        store.lose_index(store.shards[1])
        leader, follower = new_cluster_of_two("/rebuilt")
        self.rebuild(leader)
        leader.start()
        add_follower(leader, follower)
        self.assert_intact()

        # That cluster is lost too, and another is founded from a restored index.
        store.lose_index(leader)
        store.lose_index(follower)
        leader, follower = new_cluster_of_two("/restored")
        self.restore_and_start(leader, shard=2)
        add_follower(leader, follower)
        self.repair(via=follower)
        self.assert_intact()
