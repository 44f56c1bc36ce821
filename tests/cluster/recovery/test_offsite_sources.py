"""A night copies any kind of store, and says so if the store withholds or changes an object.

offsite_copies.py has the helpers: run_night() runs the copy job once, and objects_in_copy() restores into a
directory.
"""
import pathlib

from access import Secret, file_with
from coding import CodedTest
from fixtures import Fixture
from harness import BIN, file_path
from http_relay import HttpRelay
from kinds import succeeded
from masters import MastersTest
from offsite_copies import CopyTest, flip_bit, holds_in, nights_in, tree_below
from offsite_drill import Host, needs_rclone, new_directory, policy, statement
from s3 import endpoint_of, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest
from supervised import objects

RELEASE_1_7 = "92c5e61c"
OWNER = "owner", "pw"


class WithheldObjects(CopyTest):
    def test_a_denied_object_makes_the_night_incomplete(self):
        stored = self.set_up_nightly_copy("secret-old", keep="0")
        stored |= self.put({"public": b"open"})
        self.put({"secret-new": b"unseen"})

        # A check makes the next night read the file of the old object, which is intact again by then.
        flip_bit(self.file_of("secret-old"))
        self.offsite("check", exit_status=1)
        flip_bit(self.file_of("secret-old"))

        denial = policy(statement("Deny", "GetObject", "docs/secret-*"))
        succeeded(self.s3.put("/docs", denial.encode(), policy=""))
        for _ in range(3):
            output = self.run_night(exit_status=1)
            self.assertRegex(output, "/docs/secret-new.*a bucket policy denies it")
            self.assertRegex(output, "/docs/secret-old.*keeps its earlier ones")

        # The last complete night outlives --keep.
        self.assertEqual([night.kind for night in self.nights()], ["night", "incomplete", "incomplete"])
        self.assertIn("incomplete\n", self.offsite("status", exit_status=1))

        directory = new_directory(self)
        output = self.offsite("restore", "--to", directory, exit_status=1)
        self.assertIn("never copied: /docs/secret-new", output)
        self.assertEqual(tree_below(directory), {"/docs/" + name: body for name, body in stored.items()})

        succeeded(self.s3.delete("/docs", policy=""))
        self.assertIn("1 object copied", self.run_night())

    def test_an_unreadable_object_makes_the_night_incomplete(self):
        self.set_up_nightly_copy()
        self.put({"corrupt": b"The store's only replica will be corrupt.", "intact": b"fine"})
        flip_bit(pathlib.Path(f"{self.host.server / 'disk'}/volume{file_path('/docs/corrupt')}"))

        self.assertRegex(self.run_night(exit_status=1), "could not copy.*/docs/corrupt")

        self.assertEqual(self.nights()[-1].kind, "incomplete")
        self.assertEqual(list(self.target.glob("docs/corrupt*")), [])
        self.assertIn("never copied: /docs/corrupt\nFound 1 intact", self.offsite("check", exit_status=1))


class Stores(CodedTest, ShardsTest, MastersTest):
    cluster_class = S3Masters

    def setUp(self):
        super().setUp()
        self.host, self.target = Host(self), new_directory(self)

    def offsite(self, *args, **options):
        return self.host.larder("offsite", *args, **options)

    def set_up_copy(self, *urls):
        self.host.env["LARDER_MASTER"] = ",".join(urls)
        self.offsite("setup", self.target, "--nightly")

    def store_objects(self, s3, stored):
        for key, body in stored.items():
            self.patiently(lambda key=key, body=body: s3.put(key, body), 200)
        return stored

    def assert_copy_has(self, stored):
        directory = new_directory(self)
        self.offsite("restore", "--to", directory)
        self.assertEqual(tree_below(directory), stored)
        self.assertEqual(holds_in(self.target), set())

    def test_an_object_that_changes_during_the_night_is_listed_again(self):
        cluster = self.start_s3_store(volumes=1)
        overwritten, deleted = self.bucket + "/overwritten", self.bucket + "/deleted"
        changes = {overwritten: lambda: succeeded(self.s3.put(overwritten, b"later")),
                   deleted: lambda: succeeded(self.s3.delete(deleted))}

        def change_before_download(request):
            key, _, query = request.path.partition("?")
            if "relay" in query and key in changes:
                changes.pop(key)()

        self.store_objects(self.s3, dict.fromkeys(changes, b"first"))
        relay = self.enterContext(HttpRelay(cluster.master.address, change_before_download))
        self.set_up_copy(relay.url)

        self.assertEqual(changes, {})
        self.assert_copy_has({overwritten: b"later"})

    def test_a_store_with_erasure_coding(self):
        cluster = self.coded_store()
        key = self.bucket + "/coded"
        stored = {key: self.put_coded(cluster, key)}
        cluster.volumes[0].stop()
        cluster.catch_up()

        self.set_up_copy(cluster.url)

        self.assert_copy_has(stored)

    def test_a_store_with_shards(self):
        cluster = self.new_store(**with_endpoint(volumes=1))
        s3 = endpoint_of(cluster.master)
        succeeded(s3.put("/photos"))
        stored = self.store_objects(s3, objects(20))
        self.set_up_copy(cluster.url)

        # A new shard loses nothing, so nothing is held.
        second_shard = cluster.join([])
        stored |= self.store_objects(s3, objects(20, "/photos/later"))
        self.assertEqual(len({cluster.owner(key) for key in stored}), 2)
        self.assertIn("20 objects copied, 0 deleted", self.offsite("run", "--once"))
        self.assert_copy_has(stored)

        # The keys of a shard that is offline do not pass for deleted.
        second_shard.stop()
        self.offsite("run", "--once", exit_status=1)
        self.assert_copy_has(stored)

    def test_a_store_with_several_masters(self):
        secret = Secret()
        access = [*secret.options, "--credentials", file_with("owner pw keys\nanonymous - admin\n")]
        cluster = self.new_masters(masters=2, volumes=1, master_options=access, volume_options=secret.options)
        leader, follower = cluster.leader_and_follower(OWNER)
        s3 = endpoint_of(leader, account=OWNER)
        succeeded(s3.put("/photos"))
        stored = self.store_objects(s3, objects(3))
        self.host.env["LARDER_SECRET_FILE"] = secret.path
        self.set_up_copy(leader.url, follower.url)

        # A failover loses nothing, so the overwritten content is not held.
        leader.stop()
        stored |= self.store_objects(endpoint_of(follower, account=OWNER), {"/photos/0": b"later"})
        self.assertIn("1 object copied", self.offsite("run", "--once"))
        self.assert_copy_has(stored)

    @needs_rclone
    def test_a_mirror_of_separate_servers_of_release_1_7_is_converted(self):
        fixture = Fixture(self, RELEASE_1_7, "mirror-of-separate-servers")
        self.host, self.target = Host(self), new_directory(self)
        cluster = self.start_s3_store(volumes=1, release=fixture.programs)
        self.host.env["LARDER_MASTER"] = cluster.url
        if fixture.is_new:
            self.stored = self.store_objects(self.s3, {self.bucket + "/a": b"content"})
            self.host.run(fixture.programs + "/larder", "offsite", "setup", self.target, "--nightly")
        fixture.load(cluster, remember=["stored"])

        cluster.restart_as(BIN)
        self.assertIn("0 objects copied", self.offsite("run", "--once"))
        self.assertEqual(nights_in(self.target)[-1].kind, "night")
        self.assert_copy_has(self.stored)
