"""An empty, outdated or restored index never says that a key does not exist, and loses no key."""
import json
import os
import pathlib
import shutil
import time
import unittest

from harness import SLOW, fetch, free_port
from shards import Shards, ShardsTest
from timing import no_stalls, racing
from tool_cases import BackupTest
from waiting import wait_for

REGISTRATION_WAIT = 1.5  # The seconds for which a master without volumes waits for them to register.
READ_WAIT = 1.9  # A read waits at least this many seconds for the volumes to confirm the index.


class WrongIndexTest(BackupTest):
    def assert_reads_refused(self, c, s3):
        for url in c.url + "/b/k", c.url + "/?list", c.url + "/b/k?relay", s3 + "/b/k", s3 + "/b", s3 + "/":
            self.expect(fetch("GET", url), 503)
        self.expect(fetch("HEAD", c.url + "/b/k"), 503)
        self.expect(fetch("DELETE", c.url + "/b/k"), 503)
        self.assertNotEqual(c.larder("ls").returncode, 0)

        # While the master checks a volume that has just registered, reads wait, and the status says to wait.
        def says_so():
            status = c.larder("status").stdout
            self.assertRegex(status, b"^writes (and reads )?are refused")
            return status.startswith(b"writes and reads")
        wait_for("the status says that reads are refused", says_so)

    def start_empty(self, c, volumes):
        """Starts a master with an empty index, and checks its first response. Returns False if the volumes
        registered so late that the master was right to assume a new store."""
        self.lose_index(c)
        c.master = c.new_master(volumes=volumes)
        began = time.monotonic()
        c.start_master(ready=False)
        response = fetch("GET", c.url + "/b/k")

        if response.status == 404 and not volumes and time.monotonic() - began > REGISTRATION_WAIT:
            wait_for("the volumes have registered",
                     lambda: len(c.admin("/admin/volumes")["volumes"]) == len(c.volumes), within=10 * SLOW)
            c.catch_up()
            return False
        self.expect(response, 503)
        return True

    @no_stalls  # A stall lasts longer than REGISTRATION_WAIT.
    def test_empty_index(self):
        """From the first moment on, whether the volumes are on the command line or register themselves."""
        port = free_port()
        c = self.new_cluster(volumes=2, master_options=["--s3", str(port)])
        self.expect(c.put("/b/k", "x"), 201)
        for volume in c.volumes:
            volume.stop()
            volume.argv += ["--master", c.master.address]
            volume.start()
            wait_for("the volume has registered",
                     lambda v=volume: "result=registered"
                             in pathlib.Path(c.path(v.name + ".log")).read_text(),
                     within=10 * SLOW)
        for volumes in [], c.names():
            wait_for("the volumes register in time", lambda v=volumes: self.start_empty(c, v))
            self.assert_reads_refused(c, "http://127.0.0.1:%d" % port)

    def test_empty_index_with_a_blank_volume(self):
        port = free_port()
        c = self.new_cluster(volumes=1, replicas=1, master_options=["--s3", str(port)])
        self.expect(c.put("/b/k", "x"), 201)
        self.lose_index(c)
        used, blank = c.volumes[0], c.new_volume()
        c.master = c.new_master(volumes=[used.address, blank.address])
        c.start_master(ready=False)
        wait_for("the blank volume is claimed",
                 lambda: sorted(v["state"]
                         for v in c.admin("/admin/volumes")["volumes"]) == ["foreign", "up"],
                 within=10 * SLOW)

        # Owning the blank volume does not make the master trust its empty index.
        self.assert_reads_refused(c, "http://127.0.0.1:%d" % port)
        self.expect(fetch("PUT", c.url + "/b/new", b"x"), 503)
        self.assertRegex(fetch("GET", c.url + "/b/k").body, b"is --db right.*remove-volume --lost")

        # Giving up the other volume lets the store start, and leaves that volume's files untouched.
        owner = fetch("GET", used.url + "/admin/owner").body
        self.run_tool(c, 0, "remove-volume", "--lost", used.address)
        c.wait_master_ready()
        self.expect(c.put("/b/new", "x"), 201)
        self.assertEqual(fetch("GET", used.url + "/admin/owner").body, owner)
        self.assertEqual(len(c.places_with("/b/k")), 1)

    def test_a_volume_stays_foreign_when_its_master_stops(self):
        """The other master then tries to claim it, which succeeds only if it is empty."""
        owner, other = (self.new_cluster(volumes=1, replicas=1) for _ in range(2))
        self.expect(owner.put("/k", "x"), 201)
        used = owner.volumes[0].address
        self.lose_index(other)
        other.master = other.new_master(volumes=[used])
        other.start_master(ready=False)
        log = pathlib.Path(other.master.log)
        wait_for("the volume is foreign", lambda: "to=foreign" in log.read_text(), within=10 * SLOW)

        # The volume stays foreign throughout, even after its own master has stopped.
        owner.client.close()
        owner.master.stop()
        wait_for("the claim is refused",
                 lambda: "volume=%s disk= event=not-claimed" % used in log.read_text())
        self.assertNotIn("from=foreign", log.read_text())

    def test_a_new_store_has_no_keys(self):
        c = self.new_cluster(volumes=1, start=False)
        c.volumes[0].start()
        c.start_master(ready=False)

        def read():
            """Returns None if the read was refused only after the master's longest wait."""
            began = time.monotonic()
            response = c.get("/k")
            return None if response.status == 503 and time.monotonic() - began > READ_WAIT else response
        self.expect(wait_for("the volume confirms the index", read), 404)

    def test_an_older_index_claims_no_minority(self):
        c = self.new_cluster(volumes=3, replicas=2)
        self.expect(c.put("/before", "x"), 201)
        c.catch_up()
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("older"))

        # One volume misses the newer index's start.
        behind, *others = c.volumes
        behind.stop()
        c.client.close()
        c.start_master()
        self.expect(c.put("/after", "x"), 201)

        # The older index starts with only that volume. It refuses to change anything, and does not claim the
        # volume.
        for server in c.master, *others:
            server.stop()
        behind.start()
        owner = fetch("GET", behind.url + "/admin/owner").body
        os.rename(c.path("index"), c.path("newer"))
        os.rename(c.path("older"), c.path("index"))
        c.start_master(ready=False)
        wait_for("the master waits for the others",
                 lambda: "only 1 of 3" in json.dumps(c.admin("/admin/volumes")), within=10 * SLOW)
        for method, key, body in ("GET", "/after", None), ("PUT", "/new", b"x"), ("DELETE", "/before", None):
            self.assertRegex(self.expect(fetch(method, c.url + key, body), 503).body,
                             b"fewer than half of the volumes.*Start the other.*remove-volume --lost")
        self.assertEqual(json.loads(fetch("GET", c.url + "/?list").body)["keys"], ["/before"])
        c.master.stop()
        self.assertEqual(fetch("GET", behind.url + "/admin/owner").body, owner)

        # The newer index therefore still works.
        shutil.rmtree(c.path("index"))
        os.rename(c.path("newer"), c.path("index"))
        for volume in others:
            volume.start()
        c.client.close()
        c.start_master()
        self.expect(c.put("/later", "x"), 201)


class LeftoverShardTest(ShardsTest):
    def test_after_a_rebuild_of_the_whole_store(self):
        store = self.new_store(Shards, shards=2, volumes=1, subvolumes=1)
        leftover = store.shards[1]
        key = store.key_of(leftover)
        self.expect(store.at(leftover, "PUT", key, b"x"), 201)

        # The whole store is rebuilt into the first shard's index, and the key is then deleted.
        for server in store.shards:
            server.stop()
        done = store.larder("rebuild", "--db", store.path("index"), "-v", store.names()[0], "-r1", "-s1")
        self.assertEqual(done.returncode, 0, done.stderr)
        store.client.close()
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
        c = self.new_cluster(volumes=1, replicas=1)
        self.keys = ["/k%02d" % i for i in range(20)]
        for key in self.keys:
            self.expect(c.put(key, key), 201)
        self.backup(c)
        self.run_tool(c, 0, "add-volume", c.new_volume().address)
        self.run_tool(c, 0, "rebalance")
        self.expect(c.put("/new", "x"), 201)
        c.wait_idle()
        self.lose_index(c)
        return c

    def test_a_volume_that_came_after_the_backup(self):
        c = self.grown_store()
        self.start_restored(c, c.path("backup"))

        # The restored index does not claim that the newer key is absent.
        self.expect(c.get("/new"), 503)
        self.assertIn(b"restored", self.run_tool(c, 1, "stat", "/new").stderr)

        # The repair fails while the new volume is offline, and names it.
        c.volumes[1].stop()
        self.assertIn(c.volumes[1].address.encode(), self.run_tool(c, 2, "verify", "--repair").stderr)
        c.volumes[1].start()

        # Once that volume is back, the repair finds every key.
        self.repair(c)
        wait_for("both volumes are up",
                 lambda: [v["state"] for v in c.admin("/admin/volumes")["volumes"]] == ["up", "up"])
        for key in self.keys:
            self.assertEqual(self.expect(c.get(key), 200).body, key.encode())
        self.expect(c.get("/new"), 200)
        self.expect(c.get("/never"), 404)

    def test_a_volume_that_left_after_the_backup(self):
        c = self.new_cluster(volumes=2, replicas=1)
        stays, leaves = c.volumes
        self.expect(c.put("/k", "x"), 201)
        path, _ = self.backup(c)

        self.run_tool(c, 0, "drain", "--wait", leaves.address)
        wait_for("it is removed", lambda: c.larder("remove-volume", leaves.address).returncode == 0)
        wait_for("the member list omits it", lambda: (
            lambda body: stays.address in body and leaves.address not in body)(
                fetch("GET", stays.url + "/admin/members").body.decode()), within=10 * SLOW)

        # The repair learns that the volume was removed, and keeps a volume that was added after the restore.
        self.lose_index(c)
        self.start_restored(c, path)
        leaves.stop()
        added = c.new_volume()
        self.run_tool(c, 0, "add-volume", added.address)
        said = self.run_tool(c, 0, "verify", "--repair").stderr.decode()
        self.assertIn("the volume %s was removed" % leaves.address, said)
        self.assertEqual({v["name"] for v in c.admin("/admin/volumes")["volumes"]},
                         {stays.address, added.address})
        self.expect(c.get("/k"), 200)
        c.wait_idle()
        self.assertTrue(self.verify(c)["ok"])

    def test_rebuild_with_a_forgotten_volume(self):
        c = self.grown_store()
        known, added = c.names()
        rebuild = ["rebuild", "--db", c.path("index"), "--volumes", known]
        self.assertIn(added.encode(), self.run_tool(c, 2, *rebuild).stderr)
        self.run_tool(c, 0, *rebuild, "--without", added)

    def test_the_same_bytes_with_other_metadata(self):
        port = free_port()
        c = self.new_cluster(volumes=1, master_options=["--s3", str(port), "--grace", "0s"])
        url = "http://127.0.0.1:%d/bucket" % port
        self.expect(fetch("PUT", url), 200)
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/old", "x-amz-meta-v": "1"}), 200)
        path, _ = self.backup(c)

        # After the backup, the object is written again with the same content and other headers.
        self.expect(fetch("DELETE", url + "/k"), 204)
        c.wait_idle()
        self.expect(fetch("PUT", url + "/k", b"same", {"Content-Type": "a/new", "x-amz-meta-v": "2"}), 200)

        # The repair keeps the newer headers.
        self.lose_index(c)
        self.start_restored(c, path)
        self.repair(c)
        answer = self.expect(fetch("HEAD", url + "/k"), 200)
        self.assertEqual((answer.headers["content-type"], answer.headers["x-amz-meta-v"]), ("a/new", "2"))


class MessagesTest(BackupTest):
    def test_lost_and_found_is_not_reported(self):
        c = self.new_cluster(volumes=1)
        os.mkdir(os.path.join(c.volumes[0].dir, "lost+found"))
        self.assertEqual(self.verify(c)["strays"], 0)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    @no_stalls  # A volume counts its master as inactive after one second.
    def test_rebuild_while_the_master_uses_nginx(self):
        c = self.new_cluster(volumes=1, nginx=True)
        done = self.run_tool(c, 1, "rebuild", "--db", c.path("other"), "--volumes", c.names()[0])
        self.assertIn(b"is in use by the master", done.stderr)
        self.assertEqual(len(done.stderr.splitlines()), 1, done.stderr)


if __name__ == "__main__":
    unittest.main()
