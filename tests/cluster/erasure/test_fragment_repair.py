"""Fragments are restored after a loss, and move when volumes come and go.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. coded_store() starts K+M volumes, with the code 2+1 by default. An unlinked object is hidden, but
keeps its files.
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


def describe(file):
    """Returns all that a repair must preserve. The last item says whether the file is marked as unlinked."""
    attributes = corruption.attributes(file.path)
    return (file.label, md5(pathlib.Path(file.path).read_bytes()), int(os.stat(file.path).st_mtime),
            [attributes.get(name) for name in ("md5", "manifest", "type")], "unlinked" in attributes)


class FragmentRepair(CodedTest, ToolTest):
    def fill(self, store):
        """Stores coded objects and an unlinked one, and remembers their fragments."""
        self.values = {key: content(key) for key in ("/coded/0", "/coded/1", "/coded/2", "/unlinked")}
        for key, value in self.values.items():
            self.expect(store.put(key, value, Content_Type="image/png"), 201)
            convert(store, key, self.code)
        for key in self.values:
            wait_labels(store, key, labels_of(self.code))
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)
        self.before = {key: list(map(describe, files_of(store, key))) for key in self.values}
        del self.values["/unlinked"]
        self.assertTrue(all(marked for *_, marked in self.before["/unlinked"]))

    def assert_readable(self, store):
        for key, value in self.values.items():
            self.assert_reads(store, key, value)

    def assert_heals(self, store):
        """Waits until every fragment is as fill() has stored it, each on a volume of its own."""
        for key, before in self.before.items():
            wait_labels(store, key, labels_of(self.code))
            files = files_of(store, key)
            self.assertEqual(list(map(describe, files)), before)
            self.assertEqual(len({file.volume for file in files}), len(files))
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
        self.fill(store)
        self.destroy(store, *(files_of(store, "/coded/0")[n].volume for n in (3, 5)))
        self.assert_heals(store)

    def test_three_volumes_are_replaced_in_turn(self):
        store = self.coded_store()
        self.fill(store)
        for volume in store.volumes:
            self.destroy(store, volume)
            volume.argv += ["--master", store.url, "--base", volume.url]
            volume.start()
            wait_state(store, volume, "foreign")  # The server lacks the disk that the store expects.
            store.run_larder("add-volume", "--replace", volume.address)
            self.assert_heals(store)
            store.settle()
        self.verify(store)

    def test_without_a_spare_volume_nothing_heals_until_one_is_added(self):
        store = self.coded_store("2+1", "--down-after", "1s")
        self.fill(store)
        self.destroy(store, store.volumes[0])
        wait_for("the keys are flagged", lambda: {r["key"] for r in store.work_left()} >= set(self.before))
        store.catch_up()
        self.assertEqual({len(files_of(store, key)) for key in self.before}, {2})
        self.assert_readable(store)
        self.add_volume(store)
        self.assert_heals(store)

    def test_the_scrub_finds_every_kind_of_damage(self):
        store = self.coded_store("2+2")
        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--master", store.url, "--base", volume.url]  # It can now report to the master.
            volume.start()
        self.fill(store)

        # Fragments are corrupted, truncated, replaced by another object's, stripped of their manifests and
        # removed.
        for file in files_of(store, "/coded/0")[1:3]:
            corruption.flip_in_file(file.path, 70000)
        os.truncate(files_of(store, "/coded/1")[0].path, 1000)
        shutil.copy2(files_of(store, "/coded/2")[3].path, files_of(store, "/coded/1")[3].path)
        for file in files_of(store, "/coded/2"):
            os.removexattr(file.path, MANIFEST)
        os.remove(files_of(store, "/unlinked")[0].path)

        store.run_larder("scrub", "--wait")
        store.settle()
        self.assert_heals(store)
        self.verify(store)

    def test_a_drain_waits_for_a_volume_and_computes_a_corrupt_fragment(self):
        store = self.coded_store(subvolumes=3)
        self.fill(store)
        corrupt = files_of(store, "/coded/0")[2]
        corruption.flip_in_file(corrupt.path, 5)

        # No fragment moves while there is no volume to take it.
        store.run_larder("drain", "--no-wait", corrupt.volume.address)
        wait_state(store, corrupt.volume, "draining")
        store.catch_up()
        for key in self.before:
            self.assertCountEqual([file.volume for file in files_of(store, key)], store.volumes)

        # With a new volume, the drain finishes despite the corrupt fragment.
        self.add_volume(store)
        store.run_larder("drain", corrupt.volume.address)
        self.assert_heals(store)
        self.verify(store)
        self.assertEqual(store.files(corrupt.volume), [])

    def test_a_new_volume_takes_at_most_one_fragment_of_an_object(self):
        store = self.coded_store()
        self.fill(store)
        old = {file for key in self.before for file in files_of(store, key)}
        new = self.add_volume(store, "--weight", "1000")  # With this weight, it would attract every file.
        store.run_larder("rebalance")
        self.assert_heals(store)
        moved = {file for key in self.before for file in files_of(store, key)} - old
        self.assertEqual({file.volume for file in moved}, {new})
        for record in map(store.record, self.before):
            self.assertCountEqual(record["volumes"], record["wanted"])

    def test_fragments_spread_over_new_zones(self):
        store = self.coded_store(volume_options=["--zone", "a"])
        self.fill(store)
        store.volume_options = []
        added = {self.add_volume(store, "--zone", zone) for zone in "bc"}
        wait_for("each zone has a fragment",
                 lambda: all(added < {file.volume for file in files_of(store, key)} for key in self.before))
        self.assert_heals(store)

        # The store now survives the loss of its first zone.
        self.destroy(store, *store.volumes[:3])
        self.assert_readable(store)
