"""Fragments are restored after a loss, and move when volumes come and go."""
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
    attributes = corruption.attributes(file.path)
    return (file.label, md5(pathlib.Path(file.path).read_bytes()), int(os.stat(file.path).st_mtime),
            [attributes.get(name) for name in ("md5", "manifest", "type")], "unlinked" in attributes)


class FragmentRepair(CodedTest, ToolTest):
    def fill(self, c):
        """Stores coded objects and an unlinked one, and remembers their fragments."""
        self.values = {key: content(key) for key in ("/coded/0", "/coded/1", "/coded/2", "/unlinked")}
        for key, value in self.values.items():
            self.expect(c.put(key, value, Content_Type="image/png"), 201)
            convert(c, key, self.code)
        for key in self.values:
            wait_labels(c, key, labels_of(self.code))
        self.soon(lambda: c.request("UNLINK", "/unlinked"), 204)
        self.before = {key: list(map(describe, files_of(c, key))) for key in self.values}
        del self.values["/unlinked"]
        self.assertTrue(all(marked for *_, marked in self.before["/unlinked"]))

    def is_readable(self, c):
        for key, value in self.values.items():
            self.reads(c, key, value)

    def heals(self, c):
        for key, before in self.before.items():
            wait_labels(c, key, labels_of(self.code))
            files = files_of(c, key)
            self.assertEqual(list(map(describe, files)), before)
            self.assertEqual(len({file.volume for file in files}), len(files))
        self.is_readable(c)

    def destroy(self, c, *volumes):
        for volume in volumes:
            volume.kill()
            shutil.rmtree(volume.dir)
        for volume in volumes:
            wait_state(c, volume, "down")

    def add_volume(self, c, *options):
        volume = c.new_volume(options=options)
        self.run_tool(c, 0, "add-volume", volume.address)
        return volume

    def test_the_other_volumes_make_up_for_two_lost_ones(self):
        c = self.coded_store("4+2", "--down-after", "1s", volumes=8)
        self.fill(c)
        self.destroy(c, *(files_of(c, "/coded/0")[n].volume for n in (3, 5)))
        self.heals(c)

    def test_three_volumes_are_replaced_in_turn(self):
        c = self.coded_store()
        self.fill(c)
        for volume in c.volumes:
            self.destroy(c, volume)
            volume.argv += ["--master", c.url, "--base", volume.url]
            volume.start()
            wait_state(c, volume, "foreign")
            self.run_tool(c, 0, "add-volume", "--replace", volume.address)
            self.heals(c)
            c.settle()
        self.verify(c)

    def test_without_a_spare_volume_nothing_heals_until_one_is_added(self):
        c = self.coded_store("2+1", "--down-after", "1s")
        self.fill(c)
        self.destroy(c, c.volumes[0])
        wait_for("the keys are flagged", lambda: {r["key"] for r in c.work_left()} >= set(self.before))
        c.catch_up()
        self.assertEqual({len(files_of(c, key)) for key in self.before}, {2})
        self.is_readable(c)
        self.add_volume(c)
        self.heals(c)

    def test_the_scrub_finds_every_kind_of_damage(self):
        c = self.coded_store("2+2")
        for volume in c.volumes:
            volume.stop()
            volume.argv += ["--master", c.url, "--base", volume.url]
            volume.start()
        self.fill(c)

        # Fragments are corrupted, truncated, replaced by another object's, stripped of their manifests and
        # removed.
        for file in files_of(c, "/coded/0")[1:3]:
            corruption.flip_in_file(file.path, 70000)
        os.truncate(files_of(c, "/coded/1")[0].path, 1000)
        shutil.copy2(files_of(c, "/coded/2")[3].path, files_of(c, "/coded/1")[3].path)
        for file in files_of(c, "/coded/2"):
            os.removexattr(file.path, MANIFEST)
        os.remove(files_of(c, "/unlinked")[0].path)

        c.larder("scrub", "--wait")
        c.settle()
        self.heals(c)
        self.verify(c)

    def test_a_drain_waits_for_a_volume_and_computes_a_corrupt_fragment(self):
        c = self.coded_store(subvolumes=3)
        self.fill(c)
        corrupt = files_of(c, "/coded/0")[2]
        corruption.flip_in_file(corrupt.path, 5)

        # No fragment moves while there is no volume to take it.
        c.larder("drain", "--no-wait", corrupt.volume.address)
        wait_state(c, corrupt.volume, "draining")
        c.catch_up()
        for key in self.before:
            self.assertCountEqual([file.volume for file in files_of(c, key)], c.volumes)

        # With a new volume, the drain finishes despite the corrupt fragment.
        self.add_volume(c)
        self.run_tool(c, 0, "drain", corrupt.volume.address)
        self.heals(c)
        self.verify(c)
        self.assertEqual(c.files(corrupt.volume), [])

    def test_a_new_volume_takes_at_most_one_fragment_of_an_object(self):
        c = self.coded_store()
        self.fill(c)
        old = {file for key in self.before for file in files_of(c, key)}
        new = self.add_volume(c, "--weight", "1000")
        self.run_tool(c, 0, "rebalance")
        self.heals(c)
        moved = {file for key in self.before for file in files_of(c, key)} - old
        self.assertEqual({file.volume for file in moved}, {new})
        for record in map(c.record, self.before):
            self.assertCountEqual(record["volumes"], record["wanted"])

    def test_fragments_spread_over_new_zones(self):
        c = self.coded_store(volume_options=["--zone", "a"])
        self.fill(c)
        c.volume_options = []
        added = {self.add_volume(c, "--zone", zone) for zone in "bc"}
        wait_for("each zone has a fragment",
                 lambda: all(added < {file.volume for file in files_of(c, key)} for key in self.before))
        self.heals(c)
        self.destroy(c, *c.volumes[:3])
        self.is_readable(c)
