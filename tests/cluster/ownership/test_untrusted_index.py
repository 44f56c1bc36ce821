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
from waiting import LIMIT, patience, wait_for, wait_for_log

REGISTRATION_WAIT = 1.5  # The seconds for which a master without volumes waits for them to register.
READ_WAIT = 1.9  # A read waits at least this many seconds for the volumes to confirm the index.


def drop_connections(store):
    """Closes the connections that store.put() and store.get() reuse, because they are useless once the
    master has stopped."""
    store.client.close()


class WrongIndexTest(BackupTest):
    def assert_reads_refused(self, store, s3):
        native = [store.url + path for path in ("/b/k", "/?list", "/b/k?relay")]
        for url in *native, s3 + "/b/k", s3 + "/b", s3 + "/":
            self.expect(fetch("GET", url), 503)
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

    @no_stalls  # A stall lasts longer than REGISTRATION_WAIT.
    def test_an_empty_index_refuses_reads(self):
        """From the first moment on, whether the volumes are on the command line or register themselves."""
        port = free_port()
        store = self.new_cluster(volumes=2, master_options=["--s3", str(port)])
        self.expect(store.put("/b/k", "x"), 201)
        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--master", store.master.address]
            volume.start()
            wait_for_log(volume, "result=registered")

        # The volumes register themselves. If they are too slow for that, the master is right to assume a new
        # store, and the attempt is repeated.
        deadline = time.monotonic() + LIMIT * patience()
        while True:
            response, seconds = self.first_read_with_empty_index(store, volumes=[])
            volumes_were_late = response.status == 404 and seconds > REGISTRATION_WAIT
            if not volumes_were_late:
                break
            self.assertLess(time.monotonic(), deadline, "the volumes never register in time")
            wait_for("the volumes have registered",
                     lambda: len(store.admin("/admin/volumes")["volumes"]) == len(store.volumes))
            store.catch_up()
        self.expect(response, 503)
        self.assert_reads_refused(store, "http://127.0.0.1:%d" % port)

        # The volumes are on the command line.
        response, _ = self.first_read_with_empty_index(store, volumes=store.names())
        self.expect(response, 503)
        self.assert_reads_refused(store, "http://127.0.0.1:%d" % port)

    def test_empty_index_with_a_blank_volume(self):
        port = free_port()
        store = self.new_cluster(volumes=1, replicas=1, master_options=["--s3", str(port)])
        self.expect(store.put("/b/k", "x"), 201)
        self.lose_index(store)
        used, blank = store.volumes[0], store.new_volume()
        store.master = store.new_master(volumes=[used.address, blank.address])
        store.start_master(ready=False)

        def states():
            return sorted(volume["state"] for volume in store.admin("/admin/volumes")["volumes"])

        wait_for("the blank volume is claimed", lambda: states() == ["foreign", "up"])

        # Owning the blank volume does not make the master trust its empty index.
        self.assert_reads_refused(store, "http://127.0.0.1:%d" % port)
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
        owner, other = (self.new_cluster(volumes=1, replicas=1) for _ in range(2))
        self.expect(owner.put("/k", "x"), 201)
        used = owner.volumes[0].address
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
        requests = [("GET", "/after", None), ("PUT", "/new", b"x"), ("DELETE", "/before", None)]
        for method, key, body in requests:
            refusal = self.expect(fetch(method, store.url + key, body), 503)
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
    def test_after_a_rebuild_of_the_whole_store(self):
        store = self.new_store(Shards, shards=2, volumes=1, subvolumes=1)
        leftover = store.shards[1]
        key = store.key_of(leftover)
        self.expect(store.at(leftover, "PUT", key, b"x"), 201)

        # The whole store is rebuilt into the first shard's index, and the key is then deleted.
        for server in store.shards:
            server.stop()
        # The short options name the volume, one replica and one subvolume.
        store.run_larder("rebuild", "--db", store.path("index"), "-v", store.names()[0], "-r1", "-s1")
        drop_connections(store)
        store.start_master()
        self.expect(store.delete(key), 204)

        # The leftover shard does not serve its outdated records.
        with racing():  # It must refuse requests from the first moment on.
            leftover.start()
        for method, path in ("GET", key), ("GET", "/?list&own"), ("DELETE", key):
            self.expect(fetch(method, leftover.url + path), 503)


class RestoredIndexTest(BackupTest):
    def grown_store(self):
        """Returns a store that got a volume after its backup and then lost its index."""
        store = self.new_cluster(volumes=1, replicas=1)
        self.keys = ["/k%02d" % number for number in range(20)]
        for key in self.keys:
            self.expect(store.put(key, key), 201)
        self.backup(store)
        store.run_larder("add-volume", store.new_volume().address)
        store.run_larder("rebalance")
        self.expect(store.put("/new", "x"), 201)
        store.wait_idle()
        self.lose_index(store)
        return store

    def test_a_volume_that_came_after_the_backup(self):
        store = self.grown_store()
        self.start_restored(store, store.path("backup"))

        # The restored index does not claim that the newer key is absent.
        self.expect(store.get("/new"), 503)
        self.assertIn("restored", store.run_larder("stat", "/new", exit_status=1).stderr)

        # The repair fails while the new volume is offline, and names it.
        store.volumes[1].stop()
        self.assertIn(store.volumes[1].address, store.run_larder("verify", "--repair", exit_status=2).stderr)
        store.volumes[1].start()

        # Once that volume is back, the repair finds every key.
        self.repair(store)
        wait_for("both volumes are up", lambda: list(volume_states(store).values()) == ["up", "up"])
        for key in self.keys:
            self.assertEqual(self.expect(store.get(key), 200).body, key.encode())
        self.expect(store.get("/new"), 200)
        self.expect(store.get("/never"), 404)

    def test_a_volume_that_left_after_the_backup(self):
        store = self.new_cluster(volumes=2, replicas=1)
        stays, leaving = store.volumes
        self.expect(store.put("/k", "x"), 201)
        path, _ = self.backup(store)

        store.run_larder("drain", "--wait", leaving.address)
        wait_for("it is removed",
                 lambda: store.run_larder("remove-volume", leaving.address, exit_status=ANY).exit_status == 0)

        def is_off_the_member_list():
            members = fetch("GET", stays.url + "/admin/members").body.decode()
            return stays.address in members and leaving.address not in members

        wait_for("the member list omits the removed volume", is_off_the_member_list)

        # The repair learns that the volume was removed, and keeps a volume that was added after the restore.
        self.lose_index(store)
        self.start_restored(store, path)
        leaving.stop()
        added = store.new_volume()
        store.run_larder("add-volume", added.address)
        log = store.run_larder("verify", "--repair").stderr
        self.assertIn("the volume %s was removed" % leaving.address, log)
        self.assertEqual({volume["name"] for volume in store.admin("/admin/volumes")["volumes"]},
                         {stays.address, added.address})
        self.expect(store.get("/k"), 200)
        store.wait_idle()
        self.assertTrue(self.verify(store)["ok"])

    def test_a_rebuild_names_a_volume_that_was_left_out(self):
        store = self.grown_store()
        known, added = store.names()
        rebuild = ["rebuild", "--db", store.path("index"), "--volumes", known]
        # Each volume has a list of the store's volumes, from which the rebuild learns of the other one.
        self.assertIn(added, store.run_larder(*rebuild, exit_status=2).stderr)
        store.run_larder(*rebuild, "--without", added)

    def test_the_same_bytes_with_other_metadata(self):
        port = free_port()
        store = self.new_cluster(volumes=1, master_options=["--s3", str(port), "--grace", "0s"])
        url = "http://127.0.0.1:%d/bucket" % port
        self.expect(fetch("PUT", url), 200)
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/old", "x-amz-meta-v": "1"}), 200)
        path, _ = self.backup(store)

        # After the backup, the object is written again with the same content and other headers.
        self.expect(fetch("DELETE", url + "/k"), 204)
        store.wait_idle()
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/new", "x-amz-meta-v": "2"}), 200)

        # The repair keeps the newer headers.
        self.lose_index(store)
        self.start_restored(store, path)
        self.repair(store)
        answer = self.expect(fetch("HEAD", url + "/k"), 200)
        self.assertEqual((answer.headers["content-type"], answer.headers["x-amz-meta-v"]), ("a/new", "2"))


if __name__ == "__main__":
    unittest.main()
