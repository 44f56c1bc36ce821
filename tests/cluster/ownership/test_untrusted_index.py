"""An empty, outdated or restored index never says that a key does not exist, and loses no key.

Each disk has an owner file, from which a master learns whether the disk belongs to another store, or to a
newer copy of its index. The master shows another store's volume as "foreign". While it cannot trust its
index, it responds with 503 instead of 404.

lose_index() kills the master and deletes its index. start_restored() restores a backup and starts the master.
repair() runs `larder verify --repair`, which reconciles a restored index with the files on the volumes.
"""
import json
import os
import shutil
import time
import unittest

from command_runner import ANY
from harness import fetch, free_port
from healing import volume_states
from shards import Shards, ShardsTest
from timing import no_stalls, racing
from tool_cases import BackupTest
from waiting import wait_for, wait_for_log

REGISTRATION_WAIT = 1.5  # The seconds for which a master without volumes waits for them to register.
READ_WAIT = 1.9  # A read waits at least this many seconds for the volumes to confirm the index.


def drop_connections(store):
    """Closes the connections that store.put() and store.get() reuse, because they are useless once the
    master has stopped."""
    store.client.close()


class WrongIndexTest(BackupTest):
    def assert_reads_refused(self, store):
        for path in "/b/k", "/?list", "/b/k?relay":
            self.expect(fetch("GET", store.url + path), 503)
        s3_url = "http://127.0.0.1:" + store.master.option("--s3")
        for path in "/b/k", "/b", "/":
            self.expect(fetch("GET", s3_url + path), 503)
        self.expect(fetch("HEAD", store.url + "/b/k"), 503)
        self.expect(fetch("DELETE", store.url + "/b/k"), 503)
        store.run_larder("ls", exit_status=1)

        # While the master checks a volume that has just registered, reads wait, and the status says to wait.
        def reads_are_refused():
            status = store.run_larder("status", exit_status=1).stdout
            self.assertRegex(status, "^writes (and reads )?are refused")
            return status.startswith("writes and reads")

        wait_for("the status says that reads are refused", reads_are_refused)

    def first_read_with_empty_index(self, store, volumes):
        """Replaces the master with one that has an empty index, and `volumes` on its command line. Returns
        the response to its first read, and the seconds from its start until that response."""
        self.lose_index(store)
        store.master = store.new_master(volumes=volumes)
        began = time.monotonic()
        store.start_master(ready=False)
        response = fetch("GET", store.url + "/b/k")
        return response, time.monotonic() - began

    def store_whose_volumes_register(self):
        """Returns a store with the object /b/k, whose volume servers announce themselves to the master."""
        store = self.new_cluster(volumes=2, master_options=["--s3", str(free_port())])
        self.expect(store.put("/b/k", "x"), 201)
        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--master", store.master.address]
            volume.start()
            wait_for_log(volume, "result=registered")
        return store

    @no_stalls  # A stall lasts longer than REGISTRATION_WAIT.
    def test_an_empty_index_refuses_even_its_first_read_if_the_volumes_register(self):
        store = self.store_whose_volumes_register()

        def read_is_refused_unless_volumes_are_late():
            """If the volumes register too late, the master is right to assume a new store."""
            response, seconds = self.first_read_with_empty_index(store, volumes=[])
            if response.status == 404 and seconds > REGISTRATION_WAIT:
                wait_for("the volumes have registered",
                         lambda: len(volume_states(store)) == len(store.volumes))
                store.catch_up()
                return False
            self.expect(response, 503)
            return True

        wait_for("the volumes register in time", read_is_refused_unless_volumes_are_late)
        self.assert_reads_refused(store)

    @no_stalls
    def test_an_empty_index_refuses_even_its_first_read_if_the_volumes_are_on_the_command_line(self):
        store = self.store_whose_volumes_register()

        response, _ = self.first_read_with_empty_index(store, volumes=store.names())

        self.expect(response, 503)
        self.assert_reads_refused(store)

    def test_an_empty_index_is_not_trusted_because_of_a_blank_volume(self):
        store = self.new_cluster(volumes=1, replicas=1, master_options=["--s3", str(free_port())])
        self.expect(store.put("/b/k", "x"), 201)
        self.lose_index(store)
        used = store.volumes[0]
        blank = store.new_volume()
        store.master = store.new_master(volumes=[used.address, blank.address])
        store.start_master(ready=False)
        wait_for("the blank volume is claimed",
                 lambda: volume_states(store) == {used.address: "foreign", blank.address: "up"})

        # Owning the blank volume does not make the master trust its empty index.
        self.assert_reads_refused(store)
        self.expect(fetch("PUT", store.url + "/b/new", b"x"), 503)
        self.assertRegex(fetch("GET", store.url + "/b/k").body, b"is --db right.*remove-volume --lost")

        # Giving up the other volume lets the store start, and leaves that volume's files untouched.
        owner = fetch("GET", used.url + "/admin/owner").body
        store.run_larder("remove-volume", "--lost", used.address)
        store.wait_master_ready()
        self.expect(store.put("/b/new", "x"), 201)
        self.assertEqual(fetch("GET", used.url + "/admin/owner").body, owner)
        self.assertEqual(len(store.places_with("/b/k")), 1)

    def test_a_volume_stays_foreign_when_its_master_stops(self):
        """The other master then tries to claim it, which succeeds only if it is empty."""
        owner = self.new_cluster(volumes=1, replicas=1)
        other = self.new_cluster(volumes=1, replicas=1)
        self.expect(owner.put("/k", "x"), 201)
        used = owner.volumes[0].address

        # The other master starts with an empty index on the owner's volume.
        self.lose_index(other)
        other.master = other.new_master(volumes=[used])
        other.start_master(ready=False)
        wait_for_log(other.master, "to=foreign")  # The log has each change of state as "from=OLD to=NEW".

        # The volume stays foreign throughout, even after its own master has stopped.
        drop_connections(owner)
        owner.master.stop()
        # The log reports a failed claim. "disk=" is empty, because the claim is for the volume itself.
        wait_for_log(other.master, f"volume={used} disk= event=not-claimed")
        self.assertNotIn("from=foreign", other.master.log_text())

    def test_a_new_store_has_no_keys(self):
        store = self.new_cluster(volumes=1, start=False)
        store.volumes[0].start()
        store.start_master(ready=False)

        def read_finds_no_key():
            """A slow volume may cause a 503, but only after the read has waited for it."""
            began = time.monotonic()
            response = store.get("/k")
            if response.status == 503 and time.monotonic() - began > READ_WAIT:
                return False
            self.expect(response, 404)
            return True

        wait_for("the volume confirms the index", read_finds_no_key)

    def test_an_older_index_claims_no_minority(self):
        store = self.new_cluster(volumes=3, replicas=2)
        self.expect(store.put("/before", "x"), 201)
        store.catch_up()
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("older"))

        # One volume misses the newer index's start.
        behind, *others = store.volumes
        behind.stop()
        drop_connections(store)
        store.start_master()
        self.expect(store.put("/after", "x"), 201)

        # The older index starts with only that volume. It refuses to change anything, and does not claim the
        # volume.
        for server in store.master, *others:
            server.stop()
        behind.start()
        owner = fetch("GET", behind.url + "/admin/owner").body
        os.rename(store.path("index"), store.path("newer"))
        os.rename(store.path("older"), store.path("index"))
        store.start_master(ready=False)
        wait_for("the master waits for the others",
                 lambda: "only 1 of 3" in json.dumps(store.admin("/admin/volumes")))
        refusals = [
            fetch("GET", store.url + "/after"),
            fetch("PUT", store.url + "/new", b"x"),
            fetch("DELETE", store.url + "/before"),
        ]
        for refusal in refusals:
            self.expect(refusal, 503)
            self.assertRegex(refusal.body,
                             b"fewer than half of the volumes.*Start the other.*remove-volume --lost")

        # A listing still works, and shows what the older index has.
        listing = json.loads(fetch("GET", store.url + "/?list").body)
        self.assertEqual(listing["keys"], ["/before"])

        # The volume's owner file is unchanged.
        store.master.stop()
        self.assertEqual(fetch("GET", behind.url + "/admin/owner").body, owner)

        # The newer index therefore still works.
        shutil.rmtree(store.path("index"))
        os.rename(store.path("newer"), store.path("index"))
        for volume in others:
            volume.start()
        drop_connections(store)
        store.start_master()
        self.expect(store.put("/later", "x"), 201)


class LeftoverShardTest(ShardsTest):
    def test_a_shard_from_before_a_rebuild_of_the_whole_store_serves_nothing(self):
        store = self.new_store(Shards, shards=2, volumes=1, subvolumes=1)
        leftover = store.shards[1]
        key = store.key_of(leftover)
        self.expect(store.at(leftover, "PUT", key, b"x"), 201)

        # The whole store is rebuilt into the first shard's index, and the key is then deleted.
        for server in store.shards:
            server.stop()
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", store.volumes[0].address,
                         "--replicas", "1", "--subvolumes", "1")
        drop_connections(store)
        store.start_master()
        self.expect(store.delete(key), 204)

        # The leftover shard does not serve its outdated records.
        with racing():  # It must refuse requests from the first moment on.
            leftover.start()
        self.expect(fetch("GET", leftover.url + key), 503)
        self.expect(fetch("GET", leftover.url + "/?list&own"), 503)  # This lists only the shard's own keys.
        self.expect(fetch("DELETE", leftover.url + key), 503)


class RestoredIndexTest(BackupTest):
    KEYS_IN_BACKUP = [f"/k{number:02}" for number in range(20)]  # Each object's content is its key.

    def grown_store(self):
        """Returns a store and its backup. After the backup, the store got a second volume and the key /new,
        and then lost its index."""
        store = self.new_cluster(volumes=1, replicas=1)
        for key in self.KEYS_IN_BACKUP:
            self.expect(store.put(key, key), 201)
        backup, _ = self.backup(store)

        store.run_larder("add-volume", store.new_volume().address)
        store.run_larder("rebalance")
        self.expect(store.put("/new", "x"), 201)
        store.wait_idle()
        self.lose_index(store)
        return store, backup

    def test_a_repair_needs_a_volume_that_came_after_the_backup(self):
        store, backup = self.grown_store()
        added = store.volumes[1]
        self.start_restored(store, backup)

        # The restored index does not claim that the newer key is absent.
        self.expect(store.get("/new"), 503)
        refused_stat = store.run_larder("stat", "/new", exit_status=1)
        self.assertIn("restored", refused_stat.stderr)

        # The repair fails while the new volume is offline, and names it.
        added.stop()
        refused_repair = store.run_larder("verify", "--repair", exit_status=2)
        self.assertIn(added.address, refused_repair.stderr)
        added.start()

        # Once that volume is back, the repair finds every key.
        self.repair(store)
        wait_for("both volumes are up", lambda: list(volume_states(store).values()) == ["up", "up"])
        for key in self.KEYS_IN_BACKUP:
            self.assertEqual(self.expect(store.get(key), 200).body, key.encode())
        self.expect(store.get("/new"), 200)
        self.expect(store.get("/never"), 404)

    def test_a_repair_does_not_need_a_volume_that_left_after_the_backup(self):
        store = self.new_cluster(volumes=2, replicas=1)
        stays, leaving = store.volumes
        self.expect(store.put("/k", "x"), 201)
        backup, _ = self.backup(store)

        store.run_larder("drain", "--wait", leaving.address)
        wait_for("it is removed",
                 lambda: store.run_larder("remove-volume", leaving.address, exit_status=ANY).exit_status == 0)

        def is_off_the_member_list():
            members = fetch("GET", stays.url + "/admin/members").body.decode()
            return stays.address in members and leaving.address not in members

        wait_for("the member list omits the removed volume", is_off_the_member_list)

        # The repair learns that the volume was removed, and keeps a volume that was added after the restore.
        self.lose_index(store)
        self.start_restored(store, backup)
        leaving.stop()
        added = store.new_volume()
        store.run_larder("add-volume", added.address)
        log = store.run_larder("verify", "--repair").stderr
        self.assertIn("the volume %s was removed" % leaving.address, log)
        self.assertEqual(set(volume_states(store)), {stays.address, added.address})
        self.expect(store.get("/k"), 200)
        store.wait_idle()
        self.assertTrue(self.verify(store)["ok"])

    def test_a_rebuild_names_a_volume_that_was_left_out(self):
        store, _ = self.grown_store()
        known, added = store.names()
        rebuild = ["rebuild", "--db", store.path("index"), "--volumes", known]

        # Each volume has a list of the store's volumes, from which the rebuild learns of the other one.
        refused_rebuild = store.run_larder(*rebuild, exit_status=2)
        self.assertIn(added, refused_rebuild.stderr)

        store.run_larder(*rebuild, "--without", added)

    def test_a_repair_finds_newer_metadata_although_the_content_is_the_same(self):
        port = free_port()
        store = self.new_cluster(volumes=1, master_options=["--s3", str(port), "--grace", "0s"])
        url = "http://127.0.0.1:%d/bucket" % port
        self.expect(fetch("PUT", url), 200)
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/old", "x-amz-meta-v": "1"}), 200)
        backup, _ = self.backup(store)

        # After the backup, the object is written again with the same content and other headers.
        self.expect(fetch("DELETE", url + "/k"), 204)
        store.wait_idle()
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/new", "x-amz-meta-v": "2"}), 200)

        # The repair keeps the newer headers.
        self.lose_index(store)
        self.start_restored(store, backup)
        self.repair(store)
        response = self.expect(fetch("HEAD", url + "/k"), 200)
        self.assertEqual(response.headers["content-type"], "a/new")
        self.assertEqual(response.headers["x-amz-meta-v"], "2")


if __name__ == "__main__":
    unittest.main()
