"""Tests that fragments are restored after a loss, and that they move when volumes come and go.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. coded_store() starts K+M volumes, with the code 2+1 by default. An unlinked object is hidden, but
keeps its files. --down-after is how long a volume may be offline before the master restores its files.
"""
import os
import pathlib
import shutil

import corruption
from coding import MANIFEST, CodedTest, content, convert, files_of, labels_of, wait_labels
from healing import wait_state
from layout import md5
from tool_cases import ToolTest
from waiting import wait_for

LIVE_KEYS = ["/coded/0", "/coded/1", "/coded/2"]
ALL_KEYS = [*LIVE_KEYS, "/unlinked"]


def describe_fragments(store, key):
    """Returns all that a repair must preserve of each fragment of the key."""
    descriptions = []
    for file in files_of(store, key):
        attributes = corruption.attributes(file.path)
        descriptions.append({
            "label": file.label,
            "MD5 of the bytes": md5(pathlib.Path(file.path).read_bytes()),
            "modified": int(os.stat(file.path).st_mtime),
            "attributes": {name: attributes.get(name) for name in ("md5", "manifest", "type")},
            "is unlinked": "unlinked" in attributes,
        })
    return descriptions


def volumes_of(store, key):
    """Returns the volume of each fragment of the key."""
    return [file.volume for file in files_of(store, key)]


def all_fragments(store):
    return {file for key in ALL_KEYS for file in files_of(store, key)}


class FragmentRepair(CodedTest, ToolTest):
    def put_coded_objects(self, store):
        """Stores and converts ALL_KEYS, unlinks /unlinked, and returns a description of their fragments."""
        for key in ALL_KEYS:
            self.expect(store.put(key, content(key), Content_Type="image/png"), 201)
            convert(store, key, self.code)
        for key in ALL_KEYS:
            wait_labels(store, key, labels_of(self.code))
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)

        original = {key: describe_fragments(store, key) for key in ALL_KEYS}
        for fragment in original["/unlinked"]:
            self.assertTrue(fragment["is unlinked"])
        return original

    def assert_readable(self, store):
        for key in LIVE_KEYS:
            self.assert_reads(store, key, content(key))

    def assert_heals(self, store, original):
        """Waits until every fragment is as in `original`, each on a different volume."""
        for key in ALL_KEYS:
            wait_labels(store, key, labels_of(self.code))
            self.assertEqual(describe_fragments(store, key), original[key])
            volumes = volumes_of(store, key)
            self.assertEqual(len(set(volumes)), len(volumes))
        self.assert_readable(store)

    def destroy(self, store, *volumes):
        for volume in volumes:
            volume.kill()
            shutil.rmtree(volume.dir)
        for volume in volumes:
            wait_state(store, volume, "down")

    def add_volume(self, store, *options):
        volume = store.new_volume(options=options)
        store.run_larder("add-volume", volume.address)
        return volume

    def test_the_other_volumes_make_up_for_two_lost_ones(self):
        store = self.coded_store("4+2", "--down-after", "1s", volumes=8)
        original = self.put_coded_objects(store)
        volume_with = {file.label: file.volume for file in files_of(store, "/coded/0")}

        # That object loses a data fragment and a parity fragment.
        self.destroy(store, volume_with["4of4+2"], volume_with["6of4+2"])

        self.assert_heals(store, original)

    def test_nothing_is_lost_if_all_three_volumes_are_replaced_in_turn(self):
        store = self.coded_store()
        original = self.put_coded_objects(store)

        for volume in store.volumes:
            self.destroy(store, volume)
            volume.argv += ["--master", store.url, "--base", volume.url]
            volume.start()
            wait_state(store, volume, "foreign")  # The server lacks the disk that the store expects.

            store.run_larder("add-volume", "--replace", volume.address)
            self.assert_heals(store, original)
            store.settle()

        self.verify(store)

    def test_without_a_spare_volume_nothing_heals_until_one_is_added(self):
        store = self.coded_store("2+1", "--down-after", "1s")
        original = self.put_coded_objects(store)

        def all_keys_await_repair():
            waiting_keys = {record["key"] for record in store.work_left()}
            return waiting_keys.issuperset(ALL_KEYS)

        self.destroy(store, store.volumes[0])
        wait_for("all keys await their repair", all_keys_await_repair)
        store.catch_up()

        # Neither of the two remaining volumes gets a second fragment of an object.
        for key in ALL_KEYS:
            self.assertEqual(len(files_of(store, key)), 2, key)
        self.assert_readable(store)

        self.add_volume(store)
        self.assert_heals(store, original)

    def test_the_scrub_finds_every_kind_of_corruption(self):
        store = self.coded_store("2+2")
        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--master", store.url, "--base", volume.url]  # It can now report to the master.
            volume.start()
        original = self.put_coded_objects(store)

        # Fragments 2 and 3 of one object get a flipped bit.
        for file in files_of(store, "/coded/0")[1:3]:
            corruption.flip_in_file(file.path, at=70000)

        # The next object's first fragment is truncated, and its last is replaced by another object's.
        os.truncate(files_of(store, "/coded/1")[0].path, length=1000)
        shutil.copy2(files_of(store, "/coded/2")[-1].path, files_of(store, "/coded/1")[-1].path)

        # The fragments of the third lose the attribute with the MD5s of the object and its fragments.
        for file in files_of(store, "/coded/2"):
            os.removexattr(file.path, MANIFEST)

        # The unlinked object loses a fragment.
        os.remove(files_of(store, "/unlinked")[0].path)

        store.run_larder("scrub", "--wait")
        store.settle()

        self.assert_heals(store, original)
        self.verify(store)

    def test_a_drain_waits_for_a_volume_and_computes_a_corrupt_fragment(self):
        store = self.coded_store(subvolumes=3)
        original = self.put_coded_objects(store)
        _, _, parity = files_of(store, "/coded/0")
        corruption.flip_in_file(parity.path, at=5)
        drained = parity.volume

        # No fragment moves while there is no volume to take it.
        store.run_larder("drain", "--no-wait", drained.address)
        wait_state(store, drained, "draining")
        store.catch_up()
        for key in ALL_KEYS:
            self.assertCountEqual(volumes_of(store, key), store.volumes)

        # With a new volume, the drain finishes despite the corrupt fragment.
        self.add_volume(store)
        store.run_larder("drain", drained.address)
        self.assert_heals(store, original)
        self.verify(store)
        self.assertEqual(store.files(drained), [])

    def test_a_new_volume_takes_at_most_one_fragment_of_an_object(self):
        store = self.coded_store()
        original = self.put_coded_objects(store)
        fragments_before = all_fragments(store)

        heavy = self.add_volume(store, "--weight", "1000")  # With this weight, it would attract every file.
        store.run_larder("rebalance")

        self.assert_heals(store, original)

        # Fragments have moved only to the new volume, and the master wants to move no others.
        moved = all_fragments(store) - fragments_before
        self.assertEqual({file.volume for file in moved}, {heavy})
        for key in ALL_KEYS:
            record = store.record(key)
            self.assertCountEqual(record["volumes"], record["wanted"])

    def test_fragments_spread_over_new_zones(self):
        store = self.coded_store(volume_options=["--zone", "a"])
        original = self.put_coded_objects(store)
        in_zone_a = list(store.volumes)

        store.volume_options = []  # New volumes would otherwise get --zone a too.
        in_zone_b = self.add_volume(store, "--zone", "b")
        in_zone_c = self.add_volume(store, "--zone", "c")

        def each_zone_has_a_fragment_of_each_key():
            return all({in_zone_b, in_zone_c} < set(volumes_of(store, key)) for key in ALL_KEYS)
        wait_for("each zone has a fragment", each_zone_has_a_fragment_of_each_key)
        self.assert_heals(store, original)

        # The store now survives the loss of its first zone.
        self.destroy(store, *in_zone_a)
        self.assert_readable(store)
