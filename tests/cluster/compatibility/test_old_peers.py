"""A master refuses peers that are older than the previous release, and the step that it names works.

The old release is the first one that has failover. Each store has the objects in OBJECTS. A test of a refusal
upgrades only some servers, checks that they have written nothing, and then follows the step.
"""
import base64
import subprocess

from failover import FailoverTest
from harness import BIN, build_release, from_release, start_together
from histories import versioning
from masters import MastersTest, base64_of
from minikeyvalue import MKVDB
from s3 import endpoint_of, text
from s3_stores import S3Masters
from shards import ShardsTest
from supervised import LARDER, ServerTest, objects, snapshot
from timing import racing
from waiting import wait_for, wait_for_log

OLD_RELEASE = "86706ca"  # release 0.1.0
UPGRADE_STEP = "stop all machines, upgrade them, and start them again; see larder-install(7), 'Upgrade'"
OBJECTS = objects(12)
# A master of any release writes these rows whenever it starts: the time, its epochs, and the disks' stamps.
ROWS_OF_A_START = (b"!mclock", b"!mturn", b"!t", b"!mdisks")


def index_rows(directory):
    """Returns the rows of an index that is not in use. Its files would change whenever it is opened."""
    dump = subprocess.run([MKVDB, "dump", directory], stdout=subprocess.PIPE, check=True).stdout
    return [row for row in dump.split(b"\n") if not row.startswith(ROWS_OF_A_START)]


def files_on_disks(store):
    """Returns the content of every file, including the volume servers' own."""
    return [snapshot(volume.dir) for volume in store.volumes]


def etcd_revisions(store):
    """Returns the revision at which each key in etcd was last written. It leaves out the leader's own keys,
    which the leader keeps writing."""
    everything = base64_of(b"\0")
    _, response = store.etcd("kv/range", key=everything, range_end=everything)
    revisions = {base64.b64decode(entry["key"]).decode(): entry["mod_revision"] for entry in response["kvs"]}
    leader = store.writer().address
    return {key: revision for key, revision in revisions.items() if not key.endswith("/" + leader)}


def upgrade(server):
    server.stop()
    server.argv = from_release(BIN, server.argv)


class Versioning:
    def assert_versioning_can_be_turned_on(self, s3):
        """The first response after the bucket's creation counts, because the store accepts writes by then."""
        wait_for("the store accepts writes", lambda: s3.put("/history").status in (200, 409), every=0.1)
        self.expect(versioning(s3, "/history"), 200)

        for content in b"old", b"new":
            self.expect(s3.put("/history/key", content), 200)
        first_version = text(s3.get("/history", versions=""), "Version[2]/VersionId")
        self.assertEqual(self.expect(s3.get("/history/key", versionId=first_version), 200).body, b"old")


class SeparateServers(Versioning, MastersTest, ShardsTest):
    cluster_class = S3Masters

    def fill(self, store):
        for key, content in OBJECTS.items():
            self.expect(store.put(key, content), 201)
        store.settle()
        return store

    def old_cluster(self):
        """Returns a store with a leader and a follower."""
        return self.fill(self.new_masters(masters=2, volumes=3, release=build_release(OLD_RELEASE)))

    def old_store(self, shards):
        return self.fill(self.new_store(shards=shards, subvolumes=1, release=build_release(OLD_RELEASE)))

    def assert_has_all_objects(self, store):
        for key, content in OBJECTS.items():
            self.assertEqual(self.expect(store.get(key), 200).body, content)
        self.assertCountEqual(store.list("/photos/")["keys"], OBJECTS)

    def follow_the_step(self, store):
        store.restart_as(BIN)
        store.settle()
        self.assert_has_all_objects(store)
        store.run_larder("verify", "--deep")

    def test_a_master_refuses_an_old_master(self):
        store = self.old_cluster()
        [follower] = store.followers()
        wait_for("the leader has trimmed its log",
                 lambda: not any(key.startswith("/larder/log/") for key in etcd_revisions(store)), every=0.2)
        upgrade(follower)

        # Of the disks, only the objects' files are compared, because the leader keeps saving its position.
        revisions_before = etcd_revisions(store)
        before = index_rows(follower.dir), store.all_files()

        with racing():  # The harness must not wait for a master that will never be ready.
            follower.start()
        wait_for_log(follower, "event=waiting-for-upgrade")
        for response in store.get_at(follower, "/photos/0"), store.put_at(follower, "/photos/new", "value"):
            self.assertIn(UPGRADE_STEP, self.expect(response, 503).body.decode())
        follower.stop()

        self.assertCountEqual(etcd_revisions(store).items(), revisions_before.items())
        self.assertEqual((index_rows(follower.dir), store.all_files()), before)
        self.follow_the_step(store)

    def test_a_master_refuses_old_volume_servers(self):
        store = self.old_store(shards=1)
        store.client.close()
        upgrade(store.master)

        # After a restart, the volume servers have nothing left that they would save later.
        for volume in store.volumes:
            volume.stop()
            volume.start()
        before = index_rows(store.path("index")), files_on_disks(store)

        with racing():
            store.master.start()
        wait_for_log(store.master, UPGRADE_STEP, count=len(store.volumes))
        self.expect(store.put("/photos/refused", "value"), 503)
        self.expect(store.delete("/photos/0"), 503)
        status = store.run_larder("status", programs=BIN, exit_status=1).stdout
        self.assertIn(UPGRADE_STEP, " ".join(status.split()))  # This joins wrapped lines.
        store.master.stop()

        self.assertEqual((index_rows(store.path("index")), files_on_disks(store)), before)
        self.follow_the_step(store)

    def test_a_master_refuses_an_old_shard(self):
        store = self.old_store(shards=2)
        [old_shard] = store.joined
        new_key = store.key_of(old_shard, "/photos/refused")

        # Everything except the second shard is upgraded.
        store.client.close()
        for server in old_shard, store.master, *store.volumes:
            server.stop()
        for server in store.master, *store.volumes:
            upgrade(server)
        before = index_rows(old_shard.dir), store.all_files()

        with racing():
            start_together([*store.volumes, old_shard])
            store.master.start()
        wait_for_log(store.master, UPGRADE_STEP)
        self.assertIn(UPGRADE_STEP, self.expect(store.put(new_key, "value"), 503).body.decode())

        # Once the shard has stopped, it is merely unavailable.
        old_shard.stop()
        wait_for("the shard is no longer called old",
                 lambda: UPGRADE_STEP not in store.put(new_key, "value").body.decode())
        store.master.stop()

        self.assertEqual((index_rows(old_shard.dir), store.all_files()), before)
        self.follow_the_step(store)

    def test_an_old_master_and_an_old_volume_server_may_stay_offline(self):
        store = self.old_cluster()
        leader = store.writer()

        store.switch_to(BIN)
        start_together(store.volumes[1:])
        leader.start()
        store.wait_master_ready()

        self.assert_has_all_objects(store)
        self.assert_versioning_can_be_turned_on(endpoint_of(leader))


class OneMachine(Versioning, ServerTest):
    def test_versioning_can_be_turned_on_after_a_restart_without_one_of_four_disks(self):
        store = self.local_machine()
        store.program = build_release(OLD_RELEASE) + "/larder"
        store.start("a", "b", "c", "d")
        self.fill(store, OBJECTS)
        self.upgrade_together([store], "a", "b", "c", "d")
        store.stop()

        (store / "d").rename(store / "away")
        self.assertIn("starting without the disk", store.start("a", "b", "c", "d"))

        self.assert_readable(store, OBJECTS)
        self.assert_versioning_can_be_turned_on(store.s3())


class ThreeMachines(Versioning, FailoverTest):
    def test_a_machine_refuses_the_old_ones_and_the_upgraded_store_does_without_an_offline_one(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        for machine in machines:
            machine.program = build_release(OLD_RELEASE) + "/larder"
        self.start_cluster(*machines)

        # One machine is upgraded alone. It names the step, and changes none of its files, not even etcd's.
        second.stop()
        second.program = LARDER
        self.assert_refused(second, ["a"], UPGRADE_STEP)
        self.assert_serves(first)

        # All machines stop, and the third stays offline while the others are upgraded.
        third.stop()
        self.upgrade_together([first, second], "a")
        self.assert_serves(first)
        self.assert_serves(second)
        self.assert_versioning_can_be_turned_on(second.s3())

        # It returns after its own upgrade.
        third.program = LARDER
        third.start("a")
        self.await_cluster(*machines)
        self.assert_serves(third)
