"""Backup, restore, verify and rebuild of a store with shards."""
import itertools
import json
import os
import shutil
import socket
import unittest
from unittest import mock

from access import Secret, file_with
from certificates import Authority
from harness import SLOW, fetch
from masters import have_etcd
from shards import Groups, ShardsTest, owner
from timing import no_stalls, racing, real_timeouts
from waiting import wait_for

KEYS = ["/k%02d" % n for n in range(40)]
LONG = ["/%d%s" % (n, "x" * 900) for n in range(200)]
PLACED = 3


def db(server):
    return server.argv[server.argv.index("--db") + 1]


class Recovery(ShardsTest):
    def begin(self, shards, **options):
        self.store = self.new_store(shards=shards, **{
            "volumes": 1, "subvolumes": 1, "master_options": ["--overwrite"], **options})
        self.values = {}
        self.write(KEYS[:30], "old")
        return self.store

    def write(self, keys, text):
        for key in keys:
            self.values[key] = (text + key).encode()
            self.soon(lambda key=key: self.store.at(self.any(), "PUT", key, self.values[key]), 201)

    def soon(self, request, *statuses):
        """Also retries while the shards and the volumes are still finding each other."""
        answer, = wait_for("it is served", lambda: [a for a in [request()] if a.status not in (409, 503)])
        return self.expect(answer, *statuses)

    def any(self):
        return self.store.running_masters()[0]

    def go_on(self):
        """Adds, changes and deletes keys."""
        self.write(KEYS[1::3], "new")
        for key in KEYS[:30:6]:
            self.soon(lambda key=key: self.store.at(self.any(), "DELETE", key), 204)
            del self.values[key]

    def tool(self, *args, status=0, data=None):
        done = self.store.larder(*args, data=data)
        text = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, status, text)
        return text

    def backup(self, status=0):
        return self.tool("backup", "-m", self.any().url, self.store.path("backup"), status=status)

    def restore(self, server, name):
        if server.running():
            self.store.lose_index(server)
        self.tool("restore", self.store.path("backup"), "--db", db(server), "--shard", str(name))
        with racing():  # The status stays partial until the index is repaired.
            return server.start()

    def rebuild(self, server, *args, status=0):
        return self.tool("rebuild", "--db", db(server), "--join", self.any().url, *args, status=status)

    def repair(self, *args, via=None, status=0):
        return self.tool("verify", "--repair", "--settle", "10ms", "-m", (via or self.any()).url, *args,
                         status=status)

    def hold_move(self, sender, before, after, begin):
        """Begins a move, which an upload holds half-way until the socket is closed."""
        name = self.store.map(sender)["self"]
        slow = next(key for key in map("/k15-{}".format, range(999))
                    if owner(key, before) == name != owner(key, after))
        upload = socket.create_connection(("127.0.0.1", sender.port), 30)
        self.addCleanup(upload.close)
        upload.sendall(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nab" % slow.encode())
        wait_for("the key is locked",
                 lambda: self.store.admin("/admin/status?own", sender)["queues"]["locked_keys"],
                 within=10 * SLOW)
        begin()
        wait_for("the move has come to it", lambda: self.store.map(sender)["given"] == slow)
        return upload

    def hold_join(self):
        store = self.begin(1)
        with racing():  # The test acts during the move.
            return store, self.hold_move(store.master, [1], [1, 2], store.new_shard().start)

    def hold_leave(self):
        store = self.begin(3)
        return store, self.hold_move(store.master, [1, 2, 3], [2, 3],
                                     lambda: store.remove(store.master, wait=False))

    def assert_well(self):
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
            answer = self.soon(lambda key=key: store.at(self.any(), "GET", key), 200, 404)
            self.assertEqual(answer.body if answer.status == 200 else None, self.values.get(key), key)
        self.write(KEYS[30:], "last")
        self.assertIn("%d keys" % len(self.values),
                      self.tool("verify", "--settle", "200ms", "-m", self.any().url))


class Backups(Recovery):
    def test_it_is_of_all_shards_or_fails(self):
        store = self.begin(3)
        self.write(LONG, "more than a pipe holds")
        self.assertRegex(self.backup(), "230 keys.* 3 shards")

        # A restore needs the number of a shard in the backup, and refuses a truncated backup.
        data = store.larder("backup", "-").stdout
        restore = ["restore", "-", "--db", store.path("new")]
        for wrong in [], ["--shard", "4"]:
            self.assertIn("shards 1 2 3", self.tool(*restore, *wrong, data=data, status=1))
        for cut in 3, 10, 15, 200, len(data) // 2, len(data) - 1:
            self.tool(*restore, "--shard", "3", data=data[:cut], status=1)
        self.assertIn("has %d keys" % len(store.own_keys(store.shards[2])),
                      self.tool(*restore, "--shard", "3", data=data))

        # No backup is made of only part of the store.
        self.expect(fetch("GET", store.url + "/admin/checkpoint"), 409)
        os.remove(store.path("backup"))
        store.shards[2].kill()
        self.assertIn("shard 3", self.backup(status=1))
        self.assertFalse(os.path.exists(store.path("backup")))

    def test_one_shard_after_others_and_volumes_have_come(self):
        store = self.begin(2)
        self.backup()
        self.tool("add-volume", store.new_volume().address)
        store.join()
        self.go_on()
        for name, server in (1, store.master), (2, store.shards[1]):
            self.restore(server, name)
            self.assertIn("Shard %d has" % name, self.repair(via=store.shards[2]))
            self.assert_well()
        store.lose_index(store.shards[1])
        self.restore(store.new_shard(), 2)  # It has a new address, and its backup is two incarnations old.
        self.repair(via=store.master)
        self.assert_well()

    def test_the_whole_store_at_new_addresses(self):
        store = self.begin(3)
        self.backup()
        self.go_on()
        for server in store.shards:
            store.lose_index(server)
        first = store.new_shard(["--replicas", "1", "--subvolumes", "1", "--overwrite"])
        first.argv.remove("--join")
        first.argv.remove(store.master.url)
        self.restore(first, 1)
        for name in 2, 3:
            self.restore(store.new_shard(via=first), name)
        self.repair()
        self.assert_well()

    def test_from_before_the_first_join(self):
        store = self.begin(1)
        self.write(LONG, "several batches")
        self.backup()
        second = store.join()
        self.go_on()
        store.lose_index(store.master)
        self.restore(store.new_shard([], via=second), 1)
        self.repair()
        self.assert_well()

    def test_old_lists_do_not_take_the_keys_of_a_later_shard(self):
        store = self.begin(2)
        self.backup()
        store.join()
        wait_for("the volume knows",
                 lambda: " 3=" in store.admin("/admin/health?owners", store.volumes[0])["list"])
        for server in store.shards:
            store.lose_index(server)
        for name in 1, 2:
            self.restore(store.shards[name - 1], name)
        self.assertIn("shards have joined or left", self.repair(status=2))

    def test_made_and_restored_during_a_join(self):
        for names in [1], [2], [1, 2]:
            with self.subTest(names):
                store, upload = self.hold_join()
                self.backup()
                self.go_on()
                for name in names:
                    store.lose_index(store.shards[name - 1])
                for name in names:
                    self.restore(store.shards[name - 1], name)
                upload.close()
                self.repair()
                self.assert_well()

    def test_made_while_a_shard_leaves_and_restored_after(self):
        store, upload = self.hold_leave()
        self.backup()
        upload.close()
        store.wait_settled()
        self.go_on()
        self.restore(store.shards[1], 2)
        self.repair(via=store.master)
        self.assert_well()

    def test_the_master_takes_and_keeps_only_its_own_keys(self):
        store = self.begin(1, replicas=1, volumes=2)
        self.backup()
        second = store.join()
        foreign = store.own_keys(second)[0]
        self.restore(store.master, 1)
        wait_for("it is a shard", lambda: store.map(store.master)["number"])
        second.stop()
        files = store.all_files()

        def post(query, *keys):
            body = json.dumps({"records": [{"key": key} for key in keys]}).encode() if keys else None
            return fetch("POST", store.url + "/admin/reconcile" + query, body)

        self.expect(post("?begin"), 204)
        self.expect(post("", store.key_of(store.master)), 409)
        self.expect(post("?end"), 409)
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        wait_for("it is placed", lambda: store.map(store.master)["standing"] == PLACED)
        self.expect(post("", foreign), 409)
        self.expect(post("?end"), 204)
        self.assertNotIn(foreign.encode(), fetch("GET", store.url + "/admin/checkpoint?own").body)
        self.assertEqual(store.all_files(), files)
        self.assert_well()


class Verify(Recovery):
    def test_any_master_has_any_key_repaired(self):
        store = self.begin(2, volumes=2)
        for path in store.files(store.volumes[0])[:10]:
            os.remove(os.path.join(store.volumes[0].dir, path))
        self.assertIn("10 missing", self.tool("verify", "--settle", "10ms", status=1))
        self.assertIn("all is well", self.repair())
        self.assertRegex(self.repair("--adopt"), "Shard 1 .*\nShard 2 ")
        self.assert_well()


class Rebuild(Recovery):
    def test_each_shard_also_the_first(self):
        store = self.begin(2, volumes=3, replicas=2, subvolumes=3)
        self.go_on()
        self.tool("drain", store.volumes[2].address)
        settings = store.report(store.master)["settings"]

        # A rebuilt shard gets the store's settings, and knows about the drain.
        for old, args in (store.shards[1], []), (store.master, ["--shard", store.url]):
            old.kill()
            new = store.new_shard([], via=self.any())
            self.assertNotIn("under-replicated", self.rebuild(new, *args))
            with racing():  # It must have the settings from the first moment on.
                self.assertEqual(store.report(new.start())["settings"], settings)
            self.assert_well()
            self.assertIn(b"draining", fetch("GET", new.url + "/admin/checkpoint?own").body)

        # A replaced index notices that it is outdated.
        with racing():  # This index can never catch up.
            wait_for("the old index finds out", lambda old=old.start(): store.report(old)["astray"])

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_what_is_refused(self):
        store = self.begin(2)
        new = store.new_shard()
        self.assertIn("--shard", self.rebuild(new, status=2))
        self.assertIn("--shard", self.rebuild(new, "--shard", "7", status=2))
        self.assertIn("stop it first", self.rebuild(new, "--shard", "2", status=1))
        store.master.stop()
        self.assertIn("--join", self.tool("rebuild", "--db", db(new), "-v", store.names()[0], status=1))
        self.rebuild(new, "--without", store.master.address, status=2)
        self.assertFalse(os.path.exists(db(new)))
        store.master.start()
        self.assert_well()

    def test_senders_and_receivers(self):
        for hold, lost in itertools.product([self.hold_join, self.hold_leave], [0, 1]):
            with self.subTest(move=hold.__name__, lost=lost):
                store, upload = hold()
                self.go_on()
                store.lose_index(store.shards[lost])
                upload.close()
                self.rebuild(store.shards[lost])
                store.shards[lost].start()
                self.assert_well()

    def test_two_at_once(self):
        store, _ = self.hold_leave()
        self.go_on()
        for server in store.shards[:2]:
            store.lose_index(server)
        for server in store.shards[:2]:
            self.assertIn("verify --repair", self.rebuild(server, "--shard", server.address))
            with racing():  # The status stays partial until the index is repaired.
                server.start()
        self.repair()
        self.assert_well()

    def make_one_of_all(self, store):
        for server in store.shards:
            server.kill()
        self.assertIn("had 2 shards", self.tool(
            "rebuild", "--db", db(store.master), "-v", store.names()[0], "-r", "1", "-s", "1"))
        store.start_master()
        self.assert_well()

    def test_one_index_of_all(self):
        store = self.begin(2)
        self.go_on()
        self.make_one_of_all(store)
        with racing():  # This index can never catch up.
            bygone = store.shards[1].start()
        fetch("POST", store.url + "/admin/shards", json.dumps(store.report(bygone)).encode())
        self.assertFalse(store.report(store.master)["astray"])
        store.master.stop()
        self.assertIn("shards have joined or left", self.rebuild(store.master, status=1))
        bygone.stop()
        store.start_master()
        store.join()
        self.assert_well()

    def test_with_tls_and_credentials(self):
        authority, secret = Authority(), Secret().options
        both = [*authority.options(), *secret]
        store = self.store = self.new_store(
            volumes=1, subvolumes=1, volume_options=both,
            master_options=[*both, "--credentials", file_with("root pw admin\n")])
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="root", LARDER_SECRET_KEY="pw",
                             LARDER_TLS_CA=authority.cert):
            for key in KEYS[:6]:
                self.tool("put", key, data=b"x")
            second = store.new_shard().start()
            wait_for("it has joined", lambda: "number=2" in second.log_text())

            # Backup, rebuild, restore and repair all work with TLS and credentials.
            self.backup()
            store.lose_index(second)
            self.rebuild(second, *secret)
            second.start()
            self.restore(store.master, 1)
            self.repair(*secret)
            self.assertIn("6 keys", self.tool("verify", *secret))

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    def test_plain_servers(self):
        store = self.begin(2, nginx=True)
        store.lose_index(store.shards[1])
        self.rebuild(store.shards[1])
        store.shards[1].start()
        self.assert_well()
        store.master.stop()
        self.assertIn("--join",
                      self.tool("rebuild", "--db", db(store.master), "-v", store.names()[0], status=1))
        self.make_one_of_all(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    @real_timeouts
    def test_the_seed_of_a_group(self):
        store = self.begin(2, kind=Groups, masters=1, etcds=1)
        self.backup()
        self.go_on()
        group = store.joined[:]

        # A shard's master cluster is lost, and a new one is founded from a rebuilt or restored index.
        for way in "rebuilt", "restored":
            for server in group:
                store.lose_index(server)
            options = ["--cluster", store.etcds[0].url, "--cluster-prefix", "/" + way]
            group = [store.new_shard(options, via=self.any()) for _ in range(2)]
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
            self.assert_well()
