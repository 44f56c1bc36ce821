"""Backup, restore, verify and rebuild of a store with shards.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. A restored index is outdated until `larder verify --repair` has
reconciled it with the volumes.

report() returns what a master tells the other shards. It has "writes" on a leader, and "astray" if the index
is outdated. map() returns its shard map, in which "self" is the shard's own name, "number" the version, and
"given" the key up to which a move has got. racing() keeps the harness from waiting for the store to settle.
"""
import itertools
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
LONG_KEYS = ["/%d%s" % (number, "x" * 900) for number in range(200)]
PLACED = 3  # The "standing" of a restored index that has learnt its place in the current shard map.


def index_of(server):
    return server.argv[server.argv.index("--db") + 1]


class Recovery(ShardsTest):
    def filled_store(self, shards, **options):
        """Sets and returns `store`, with 30 objects. `values` tracks the expected content of each key."""
        self.store = self.new_store(shards=shards, **{
            "volumes": 1, "subvolumes": 1, "master_options": ["--overwrite"], **options})
        self.values = {}
        self.write(KEYS[:30], "old")
        return self.store

    def write(self, keys, text):
        for key in keys:
            self.values[key] = (text + key).encode()
            self.soon(lambda key=key: self.store.at(self.running_master(), "PUT", key, self.values[key]), 201)

    def soon(self, request, *statuses):
        """Also retries while the shards and the volumes are still finding each other."""
        def final_response():
            response = request()
            return response.status not in (409, 503) and response

        return self.expect(wait_for("the request is served", final_response), *statuses)

    def running_master(self):
        return self.store.running_masters()[0]

    def change_keys(self):
        """Adds, changes and deletes keys."""
        self.write(KEYS[1::3], "new")
        for key in KEYS[:30:6]:
            self.soon(lambda key=key: self.store.at(self.running_master(), "DELETE", key), 204)
            del self.values[key]

    def backup(self, **options):
        return self.store.run_larder("backup", "-m", self.running_master().url, self.store.path("backup"),
                                     **options)

    def restore(self, server, name):
        """Gives a master the index of the shard `name` from the backup, and starts it."""
        if server.running():
            self.store.lose_index(server)
        self.store.run_larder("restore", self.store.path("backup"), "--db", index_of(server), "--shard", name)
        with racing():  # The status stays partial until the index is repaired.
            return server.start()

    def rebuild(self, server, *args, **options):
        return self.store.run_larder("rebuild", "--db", index_of(server), "--join", self.running_master().url,
                                     *args, **options)

    def repair(self, *args, via=None, **options):
        master = via or self.running_master()
        return self.store.run_larder("verify", "--repair", "--settle", "10ms", "-m", master.url, *args,
                                     **options)

    def hold_move(self, sender, before, after, begin):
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
        store = self.filled_store(1)
        with racing():  # The test acts during the move.
            return store, self.hold_move(store.master, [1], [1, 2], store.new_shard().start)

    def hold_leave(self):
        """Returns a store of three shards in which shard 1 is leaving, and the upload that holds up the
        move."""
        store = self.filled_store(3)
        return store, self.hold_move(store.master, [1, 2, 3], [2, 3],
                                     lambda: store.remove(store.master, wait=False))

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
            answer = self.soon(lambda key=key: store.at(self.running_master(), "GET", key), 200, 404)
            self.assertEqual(answer.body if answer.status == 200 else None, self.values.get(key), key)

        self.write(KEYS[30:], "last")
        verification = store.run_larder("verify", "--settle", "200ms", "-m", self.running_master().url)
        self.assertIn("%d keys" % len(self.values), verification.stdout)


class Backups(Recovery):
    def test_it_is_of_all_shards_or_fails(self):
        store = self.filled_store(3)
        self.write(LONG_KEYS, "more than a pipe holds")
        self.assertRegex(self.backup().stdout, "230 keys.* 3 shards")

        # A restore needs the number of a shard in the backup, and refuses a truncated backup.
        data = store.run_larder("backup", "-").stdout_bytes
        restore = ["restore", "-", "--db", store.path("new")]
        for wrong in [], ["--shard", "4"]:
            self.assertIn("shards 1 2 3", store.run_larder(*restore, *wrong, data=data, exit_status=1).stderr)
        for cut in 3, 10, 15, 200, len(data) // 2, len(data) - 1:
            store.run_larder(*restore, "--shard", "3", data=data[:cut], exit_status=1)
        self.assertIn("has %d keys" % len(store.own_keys(store.shards[2])),
                      store.run_larder(*restore, "--shard", "3", data=data).stdout)

        # No backup is made of only part of the store.
        # A checkpoint is the snapshot of a single index, which a shard sends only with ?own.
        self.expect(fetch("GET", store.url + "/admin/checkpoint"), 409)
        os.remove(store.path("backup"))
        store.shards[2].kill()
        self.assertIn("shard 3", self.backup(exit_status=1).stderr)
        self.assertFalse(os.path.exists(store.path("backup")))

    def test_a_shard_is_restored_after_a_shard_and_a_volume_were_added(self):
        store = self.filled_store(2)
        self.backup()
        store.run_larder("add-volume", store.new_volume().address)
        store.join()
        self.change_keys()

        for name, server in (1, store.master), (2, store.shards[1]):
            self.restore(server, name)
            self.assertIn("Shard %d has" % name, self.repair(via=store.shards[2]).stdout)
            self.assert_intact()

        # Shard 2 is restored from the same backup again, this time at a new address.
        store.lose_index(store.shards[1])
        self.restore(store.new_shard(), 2)
        self.repair(via=store.master)
        self.assert_intact()

    def test_the_whole_store_at_new_addresses(self):
        store = self.filled_store(3)
        self.backup()
        self.change_keys()

        for server in store.shards:
            store.lose_index(server)

        # The first shard starts without --join, and the others join it.
        first = store.new_shard(["--replicas", "1", "--subvolumes", "1", "--overwrite"])
        first.argv.remove("--join")
        first.argv.remove(store.master.url)
        self.restore(first, 1)
        for name in 2, 3:
            self.restore(store.new_shard(via=first), name)
        self.repair()
        self.assert_intact()

    def test_from_before_the_first_join(self):
        store = self.filled_store(1)
        self.write(LONG_KEYS, "several batches")
        self.backup()
        second = store.join()
        self.change_keys()
        store.lose_index(store.master)
        self.restore(store.new_shard([], via=second), 1)
        self.repair()
        self.assert_intact()

    def test_old_lists_do_not_take_the_keys_of_a_later_shard(self):
        """All indexes are lost, and the backup does not know shard 3. The shard list on the volume does, so
        the repair refuses to share out that shard's keys."""
        store = self.filled_store(2)
        self.backup()
        store.join()
        wait_for("the volume knows",
                 lambda: " 3=" in store.admin("/admin/health?owners", store.volumes[0])["list"])

        for server in store.shards:
            store.lose_index(server)
        for name in 1, 2:
            self.restore(store.shards[name - 1], name)
        self.assertIn("shards have joined or left", self.repair(exit_status=2).stderr)

    def test_made_and_restored_during_a_join(self):
        for names in [1], [2], [1, 2]:
            with self.subTest(names):
                store, upload = self.hold_join()
                self.backup()
                self.change_keys()
                for name in names:
                    store.lose_index(store.shards[name - 1])
                for name in names:
                    self.restore(store.shards[name - 1], name)
                upload.close()
                self.repair()
                self.assert_intact()

    def test_made_while_a_shard_leaves_and_restored_after(self):
        store, upload = self.hold_leave()
        self.backup()
        upload.close()
        store.wait_settled()
        self.change_keys()
        self.restore(store.shards[1], 2)
        self.repair(via=store.master)
        self.assert_intact()

    def test_the_master_takes_and_keeps_only_its_own_keys(self):
        store = self.filled_store(1, replicas=1, volumes=2)
        self.backup()
        second = store.join()
        foreign = store.own_keys(second)[0]

        # The first shard is restored from before the join, and cannot reach the second.
        self.restore(store.master, 1)
        wait_for("it is a shard", lambda: store.map(store.master)["number"])
        second.stop()
        files = store.all_files()

        def post(query, *keys):
            """Sends a step of the reconciliation, as `larder verify --repair` does."""
            body = json.dumps({"records": [{"key": key} for key in keys]}).encode() if keys else None
            return fetch("POST", store.url + "/admin/reconcile" + query, body)

        # Until it knows which keys are its own, it accepts no record and cannot finish the reconciliation.
        self.expect(post("?begin"), 204)
        self.expect(post("", store.key_of(store.master)), 409)
        self.expect(post("?end"), 409)

        # Afterwards, it refuses the other shard's key, and drops that key's record but not its files.
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        wait_for("it is placed", lambda: store.map(store.master)["standing"] == PLACED)
        self.expect(post("", foreign), 409)
        self.expect(post("?end"), 204)
        self.assertNotIn(foreign.encode(), fetch("GET", store.url + "/admin/checkpoint?own").body)
        self.assertEqual(store.all_files(), files)
        self.assert_intact()


class Verify(Recovery):
    def test_a_repair_at_one_master_covers_all_shards(self):
        store = self.filled_store(2, volumes=2)
        for path in store.files(store.volumes[0])[:10]:
            os.remove(os.path.join(store.volumes[0].dir, path))

        self.assertIn("10 missing", store.run_larder("verify", "--settle", "10ms", exit_status=1).stdout)
        self.assertIn("all is well", self.repair().stdout)
        self.assertRegex(self.repair("--adopt").stdout, "Shard 1 .*\nShard 2 ")
        self.assert_intact()


class Rebuild(Recovery):
    def test_each_shard_also_the_first(self):
        store = self.filled_store(2, volumes=3, replicas=2, subvolumes=3)
        self.change_keys()
        store.run_larder("drain", store.volumes[2].address)
        settings = store.report(store.master)["settings"]

        # A rebuilt shard gets the store's settings, and knows about the drain.
        for old, args in (store.shards[1], []), (store.master, ["--shard", store.url]):
            old.kill()
            new = store.new_shard([], via=self.running_master())
            self.assertNotIn("under-replicated", self.rebuild(new, *args).output)
            with racing():  # It must have the settings from the first moment on.
                self.assertEqual(store.report(new.start())["settings"], settings)
            self.assert_intact()
            self.assertIn(b"draining", fetch("GET", new.url + "/admin/checkpoint?own").body)

        # A replaced index notices that it is outdated.
        with racing():  # This index can never catch up.
            old.start()
            wait_for("the old index finds out", lambda: store.report(old)["astray"])

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_a_rebuild_is_refused_with_advice(self):
        store = self.filled_store(2)
        new = store.new_shard()
        # The shard to rebuild is not named, is unknown, or is still running.
        self.assertIn("--shard", self.rebuild(new, exit_status=2).stderr)
        self.assertIn("--shard", self.rebuild(new, "--shard", "7", exit_status=2).stderr)
        self.assertIn("stop it first", self.rebuild(new, "--shard", "2", exit_status=1).stderr)

        # While another shard runs, a rebuild needs --join.
        store.master.stop()
        refusal = store.run_larder("rebuild", "--db", index_of(new), "-v", store.names()[0], exit_status=1)
        self.assertIn("--join", refusal.stderr)
        self.rebuild(new, "--without", store.master.address, exit_status=2)
        self.assertFalse(os.path.exists(index_of(new)))

        store.master.start()
        self.assert_intact()

    def test_senders_and_receivers(self):
        """During a join or a removal, the shard that sends keys (0) or one that receives them (1) loses its
        index."""
        for hold, lost in itertools.product([self.hold_join, self.hold_leave], [0, 1]):
            with self.subTest(move=hold.__name__, lost=lost):
                store, upload = hold()
                self.change_keys()
                store.lose_index(store.shards[lost])
                upload.close()
                self.rebuild(store.shards[lost])
                store.shards[lost].start()
                self.assert_intact()

    def test_two_at_once(self):
        """Two of three shards lose their indexes during a move, and both are rebuilt."""
        store, _ = self.hold_leave()
        self.change_keys()
        for server in store.shards[:2]:
            store.lose_index(server)
        for server in store.shards[:2]:
            self.assertIn("verify --repair", self.rebuild(server, "--shard", server.address).stdout)
            with racing():  # The status stays partial until the index is repaired.
                server.start()
        self.repair()
        self.assert_intact()

    def rebuild_as_one_index(self, store):
        for server in store.shards:
            server.kill()
        rebuild = store.run_larder("rebuild", "--db", index_of(store.master), "-v", store.names()[0],
                                   "-r", "1", "-s", "1")
        self.assertIn("had 2 shards", rebuild.stdout)
        store.start_master()
        self.assert_intact()

    def test_all_shards_are_rebuilt_into_one_index(self):
        store = self.filled_store(2)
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

        former_shard.stop()
        store.start_master()
        store.join()
        self.assert_intact()

    def test_with_tls_and_credentials(self):
        authority, secret = Authority(), Secret().options
        both = [*authority.options(), *secret]
        store = self.store = self.new_store(
            volumes=1, subvolumes=1, volume_options=both,
            master_options=[*both, "--credentials", file_with("root pw admin\n")])
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="pw",
                             LARDER_TLS_CA=authority.cert):
            for key in KEYS[:6]:
                store.run_larder("put", key, data=b"x")
            second = store.new_shard().start()
            wait_for_log(second, "number=2")  # Version 2 of the shard list completes the join.

            # Backup, rebuild, restore and repair all work with TLS and credentials.
            self.backup()
            store.lose_index(second)
            self.rebuild(second, *secret)
            second.start()
            self.restore(store.master, 1)
            self.repair(*secret)
            self.assertIn("6 keys", store.run_larder("verify", *secret).stdout)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    def test_rebuilds_from_nginx_volumes(self):
        store = self.filled_store(2, nginx=True)
        store.lose_index(store.shards[1])
        self.rebuild(store.shards[1])
        store.shards[1].start()
        self.assert_intact()

        store.master.stop()
        refusal = store.run_larder("rebuild", "--db", index_of(store.master), "-v", store.names()[0],
                                   exit_status=1)
        self.assertIn("--join", refusal.stderr)
        self.rebuild_as_one_index(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    @real_timeouts
    def test_a_new_cluster_of_masters_replaces_a_lost_one(self):
        store = self.filled_store(2, kind=Groups, masters=1, etcds=1)
        self.backup()
        self.change_keys()
        group = store.joined[:]

        # A shard's master cluster is lost, and a new one is founded from a rebuilt or restored index.
        for way in "rebuilt", "restored":
            for server in group:
                store.lose_index(server)
            options = ["--cluster", store.etcds[0].url, "--cluster-prefix", "/" + way]
            group = [store.new_shard(options, via=self.running_master()) for _ in range(2)]
            if way == "rebuilt":
                self.rebuild(group[0])
                group[0].start()
            else:
                self.restore(group[0], 2)
            wait_for("it writes", lambda seed=group[0]: store.report(seed)["writes"])

            group[1].start()
            store.wait_settled()
            if way == "restored":
                self.repair(via=group[1])
            self.assert_intact()
