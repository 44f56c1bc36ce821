"""Shards join and leave, and keys move between them.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. owner() computes a key's shard among the given names, and
key_of() returns a key that a master's shard owns.

report() returns what a master tells the other shards. It has "writes" on a leader, and "astray" if the index
is outdated. map() returns its shard map, in which "self" is the shard's own name, "last" the highest name so
far, "number" the version, and "given" the key up to which a move has got. racing() keeps the harness from
waiting for the store to settle.
"""
import itertools
import json
import shutil
import socket
import unittest

from harness import SLOW, Cluster, curl, fetch, free_port
from masters import have_etcd
from shards import Groups, ShardsTest, owner
from timing import racing, real_timeouts
from waiting import wait_for, wait_for_log

ONE_DISK = dict(volumes=1, subvolumes=1)
ODD_KEYS = ["/ü /%41?", "/" + "ä" * 500, "/a\x01", "/a"]
KEYS = ["/k%03d" % number for number in range(60)] + ODD_KEYS


class MoveTest(ShardsTest):
    def fill(self, store, keys):
        """Stores objects whose content is their key."""
        for key in keys:
            self.expect(store.put(key, key), 201)

    def assert_served(self, store, keys, masters):
        """Reads each key once, at the masters in turn."""
        for key, master in zip(keys, itertools.cycle(masters)):
            response = self.expect(store.at(master, "GET", key), 200)
            self.assertEqual(response.body, key.encode())

    def assert_spread(self, store, keys, masters):
        """Checks that each shard has exactly its keys. `masters` maps each shard's name to its master."""
        for name, master in masters.items():
            self.assertEqual(set(store.own_keys(master)),
                             {key for key in keys if owner(key, masters) == name})
        self.assert_served(store, keys, list(masters.values()))


class Moves(MoveTest):
    def test_records_move_and_files_stay(self):
        store = self.new_store(volumes=2, subvolumes=2)
        self.fill(store, KEYS)
        files = store.all_files()

        second = store.join()
        third = store.join(via=second)
        self.assert_spread(store, KEYS, {1: store.master, 2: second, 3: third})

        # The first shard leaves. Its master has no keys, but still sends clients to them.
        store.remove(store.master)
        self.assertEqual(store.own_keys(store.master), [])
        self.assert_served(store, KEYS, [store.master])

        # Another shard can join without it. No file has moved throughout.
        store.master.stop()
        fourth = store.join(via=third)
        self.assert_spread(store, KEYS, {2: second, 3: third, 4: fourth})
        self.assertEqual(store.all_files(), files)

    def test_a_wrong_master_costs_one_redirect(self):
        store = self.new_store(shards=3, **ONE_DISK)
        _, second, third = store.shards
        key = store.key_of(third)
        self.expect(curl("-L", "-X", "PUT", "-d", "value", store.url + key), 201)

        # A wrong master redirects to the owner with 307, and the owner to the volume with 302.
        response = self.expect(store.at(second, "GET", key, follow=False), 307)
        self.assertEqual(response.headers.get("location"), third.url + key)
        self.expect(store.at(third, "GET", key, follow=False), 302)

        # A delete at the first shard is redirected too.
        self.expect(store.delete(key), 204)
        self.expect(store.get(key), 404)

    def test_several_that_join_at_once_take_turns(self):
        store = self.new_store(**ONE_DISK)
        self.fill(store, KEYS)
        newcomers = [store.new_shard() for _ in range(3)]

        with racing():  # The joins must overlap.
            for server in newcomers:
                server.start()
        store.wait_settled()

        masters_by_name = {store.map(master)["self"]: master for master in store.shards}
        self.assert_spread(store, KEYS, masters_by_name)

    def test_a_pending_repair_and_the_metadata_move_with_the_key(self):
        store = self.new_store(volumes=3, subvolumes=1)
        store.volumes[2].kill()
        key = next(key for key in KEYS if owner(key, [1, 2]) == 2)  # It will move to the second shard.
        self.expect(store.put(key, "x", Content_Type="text/odd"), 201)

        # The key moves while it lacks a replica, and its new shard repairs it.
        second = store.join()
        store.volumes[2].start()
        wait_for("the receiver makes the third copy", lambda: len(store.places_with(key)) == 3)

        # The new shard has the content type without asking a volume.
        for volume in store.volumes:
            volume.kill()
        response = store.at(second, "HEAD", key, query="relay")
        self.assertEqual(response.headers.get("content-type"), "text/odd")

    def test_a_long_upload_holds_up_the_move_and_nobody_else(self):
        store = self.new_store(**ONE_DISK)
        candidates = [f"/k{number:02}" for number in range(99)]
        moving = [key for key in candidates if owner(key, [1, 2]) == 2]
        before, slow, after = moving[:3]
        with socket.create_connection(("127.0.0.1", store.port), 30) as upload:
            # The upload sends only half of its content, which is the key, and so keeps the key locked.
            upload.sendall(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n/k" % slow.encode())
            wait_for("the key is locked", lambda: store.admin("/admin/status")["queues"]["locked_keys"])

            # The move stops at the key that is being uploaded, but other keys can be written.
            with racing():  # The test acts during the move.
                second = store.new_shard().start()
            wait_for("the move has reached the key", lambda: store.map(store.master)["given"] == slow)
            self.fill(store, [before, after])
            self.assertEqual(store.own_keys(second), [before])

            # It finishes after the upload.
            upload.sendall(slow.removeprefix("/k").encode())
            self.assertIn(b" 201 ", upload.recv(4096))
        store.wait_settled()
        self.assert_spread(store, [before, slow, after], {1: store.master, 2: second})


class Absences(MoveTest):
    def test_a_shard_that_is_down_affects_only_its_own_keys(self):
        store = self.new_store(shards=3, **ONE_DISK)
        first, second, third = store.shards
        key_of_first = store.key_of(first)
        key_of_third = store.key_of(third)
        self.fill(store, [key_of_first, key_of_third])

        # The other shards name the one that is down, and still serve their own keys.
        first.kill()
        wait_for("the other shard notices",
                 lambda: store.at(second, "GET", key_of_first, follow=False).status == 503)
        self.assertIn(first.address.encode(), store.at(second, "GET", key_of_first).body)
        self.assertIn("some reads and writes", store.admin("/admin/status", second)["verdict"])
        self.expect(store.at(second, "DELETE", key_of_third), 204)

        # No shard can leave meanwhile.
        self.expect(fetch("POST", second.url + "/admin/shards?remove", b"3"), 503)

        first.start()
        wait_for("it is back", lambda: store.at(second, "GET", key_of_first).status == 200)

    def test_a_shard_comes_back_at_another_address(self):
        store = self.new_store(shards=2, **ONE_DISK)
        old = store.shards[1]
        key = store.key_of(old)
        self.fill(store, [key])

        new = store.new_shard()
        old.stop()
        shutil.move(old.dir, new.dir)
        new.start()

        def redirect_target():
            return store.at(store.master, "GET", key, follow=False).headers.get("location")

        wait_for("the first shard redirects to the new address", lambda: redirect_target() == new.url + key)
        store.wait_ready(new)
        self.assert_served(store, [key], [store.master])

    def test_an_index_from_before_a_move_serves_nothing(self):
        store = self.new_store(shards=2, **ONE_DISK)
        self.fill(store, KEYS)
        second = store.shards[1]
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()

        # A third shard joins, and the second then returns with its index from before the move.
        store.join()
        store.lose_index(second)
        store.volumes[0].kill()  # The volume would also reveal that the index is outdated.
        shutil.move(store.path("copy"), second.dir)
        with racing():  # This index can never catch up.
            second.start()

        # It refuses every key, and says how to recover.
        wait_for("it finds out", lambda: store.report(second)["astray"])
        for key in KEYS:
            refusal = self.expect(store.at(second, "GET", key), 503)
            self.assertIn(b"verify --repair", refusal.body)


class Joining(MoveTest):
    def assert_start_fails(self, server, *words):
        server.start(wait=False)
        self.assertEqual(server.process.wait(30 * SLOW), 1)
        server.process = None  # The harness would otherwise report the exit as a crash.
        for word in words:
            self.assertIn(word, server.log_text())

    def test_settings_are_learnt_and_kept(self):
        store = self.new_store(volumes=2, subvolumes=3, master_options=["--overwrite", "--protect"])
        second = store.join(options=[])
        key = store.key_of(second)
        settings = store.report(store.master)["settings"]

        # The second shard restarts on its own, without options.
        store.master.stop()
        second.stop()
        del second.argv[-2:]  # --join URL
        with racing():  # It must have the settings from the first moment on.
            second.start()
        self.assertEqual(store.report(second)["settings"], settings)

        # The first shard's --overwrite, --protect and replica count apply to it.
        store.wait_ready(second)
        for value in b"1", b"2":
            self.expect(store.at(second, "PUT", key, value), 201)
        self.expect(store.at(second, "DELETE", key), 403)  # --protect demands an UNLINK first.
        record = json.loads(store.at(second, "GET", key, query="record").body)
        self.assertEqual(len(record["volumes"]), 2)

    def test_a_changed_setting_takes_one_restart(self):
        store = self.new_store(shards=2, **ONE_DISK)
        for server in store.shards:
            server.stop()

        store.master.argv.append("--protect")  # Only the first shard gets the option.

        for server in store.shards:
            with racing():  # They must have the setting from the first moment on.
                server.start()
            self.assertIn("--protect", store.report(server)["settings"])

    def test_a_join_can_be_cancelled_before_a_key_has_moved(self):
        store = self.new_store(shards=2, **ONE_DISK)
        self.fill(store, KEYS)

        # A third shard is admitted, but dies before it receives a key.
        store.volumes[0].stop()  # This keeps the new shard from becoming ready.
        third = store.new_shard().start()
        wait_for("it is let in", lambda: store.map(third)["self"])
        third.kill()
        store.volumes[0].start()

        # It can be removed, and does not disturb a later join when it returns.
        store.run_larder("remove-shard", third.url)
        third.start()
        fourth = store.join()
        self.assertFalse(store.report(third)["astray"])
        self.assert_spread(store, KEYS, {1: store.master, 2: store.shards[1], 4: fourth})

    def assert_no_third_shard_was_named(self, store):
        self.assertEqual(store.map(store.master)["last"], 2)

    def test_a_master_with_another_replica_count_cannot_join(self):
        store = self.new_store(shards=2, **ONE_DISK)

        self.assert_start_fails(store.new_shard(["--replicas", "3"]), "--replicas=1", "--replicas=3")
        self.assert_no_third_shard_was_named(store)

    def test_a_master_cannot_join_at_the_address_of_a_volume(self):
        store = self.new_store(shards=2, **ONE_DISK)

        self.assert_start_fails(store.new_shard(via=store.volumes[0]), "check the port")
        self.assert_no_third_shard_was_named(store)

    def test_a_master_with_the_index_of_another_store_cannot_join(self):
        store = self.new_store(shards=2, **ONE_DISK)
        other = self.new_store(Cluster, **ONE_DISK)
        self.fill(other, ["/own"])
        other.master.stop()

        self.assert_start_fails(store.new_shard(["--db", other.path("index")]), "a different store")
        self.assert_no_third_shard_was_named(store)

    def test_a_shard_that_has_lost_its_index_does_not_join_as_a_new_one(self):
        store = self.new_store(shards=2, **ONE_DISK)
        second = store.shards[1]
        store.lose_index(second)

        self.assert_start_fails(second, "larder rebuild")
        self.assert_no_third_shard_was_named(store)

    def test_an_unreachable_master_cannot_join(self):
        store = self.new_store(**ONE_DISK)
        with racing():  # It can never join.
            second = store.new_shard(["--advertise", "127.0.0.1:%d" % free_port()]).start()
        wait_for_log(second, "--advertise")
        self.assertEqual(store.map(store.master)["number"], 0)  # There has never been a second shard.

    def test_invalid_requests_are_refused(self):
        store = self.new_store(**ONE_DISK)

        def post(page, body):
            return fetch("POST", store.url + "/admin/" + page, body.encode())

        self.expect(post("shards?remove", store.url), 409)  # This is the only shard.
        self.expect(post("shards?remove", "7"), 404)  # This shard is unknown.
        self.expect(post("shards?join", store.url), 400)  # The body must be a master's report.
        self.expect(post("shards", "{}"), 400)  # The report is empty.
        self.expect(post("take", "x"), 400)  # The body must be a batch of moving keys.


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class SeveralMasters(MoveTest):
    @real_timeouts
    def test_a_shard_outlives_its_leader(self):
        store = self.new_store(Groups, masters=2, etcds=1, **ONE_DISK)
        self.fill(store, KEYS)
        group = store.join_group()
        self.assert_served(store, KEYS, store.masters + group)

        # Both shards lose their leaders. Shards can still join and leave.
        leaders = [master for master in store.masters + group if store.report(master)["writes"]]
        for leader in leaders:
            leader.kill()
        second, first = store.running_masters()  # Shards that have joined are listed first.
        third = store.join(via=second)
        self.assert_spread(store, KEYS, {1: first, 2: second, 3: third})
        store.remove(first)
        self.assert_spread(store, KEYS, {2: second, 3: third})
