"""The coded stores of bcd1197c, the first release with erasure coding, open intact.

The earlier release has written each store, and restart_as(BIN) upgrades it. Objects have the code 2+1: two
data fragments and one parity fragment. A draft is a fragment whose conversion has not finished. The
quarantine is where a volume server moves corrupt files.

The base class notes in `self.values` each object that write() stores as replicas, or write_coded() as
fragments. is_intact() asserts that all of them can be read, and that `larder verify` finds nothing.
recover() discards the index, and restores a backup or, without one, rebuilds the index from the disks.
"""
import os
import pathlib
import unittest

from coded_recovery import CODED, SIZE, Recovery, put_back
from coding import PAUSED, content, files_of, wait_labels
from command_runner import run_larder
from corruption import flip_in_file, url_of
from fixtures import Fixture
from harness import BIN, fetch, start_together
from histories import versioning
from masters import Masters, have_etcd
from s3 import endpoint_of, with_endpoint
from waiting import wait_for

EARLIER = "bcd1197c"
OPTIONS = ("--erasure", "2+1", "--erasure-above", "64", "--grace", "0", "--overwrite", *PAUSED)
LONG_KEY = "/" + "long" * 180  # The names of its fragments are split into directories.


class CodedStore(Recovery):
    def restart_as(self, programs):
        self.cluster.restart_as(programs)
        self.cluster.settle()

    def open_fixture(self, name, recipe, new_cluster=None, remember=()):
        """Returns a stopped cluster, which is also `self.cluster`. The earlier release has given it the coded
        objects /short and LONG_KEY, and the object /replicas, which keeps its replicas. It has then run the
        function `recipe`, which sets the attributes in `remember`."""
        fixture = Fixture(self, EARLIER, name)
        self.cluster = (new_cluster or self.new_s3_cluster)()
        self.code = "2+1"
        if fixture.is_new:
            self.values = {}
            self.restart_as(fixture.programs)
            self.write_coded("/short", LONG_KEY)
            self.write("/replicas")
            recipe()
        fixture.load(self.cluster, remember=["values", *remember])
        return self.cluster

    def new_s3_cluster(self):
        return self.new_cluster(**with_endpoint(*OPTIONS, volumes=3, subvolumes=1, start=False))

    def back_up(self):
        self.cluster.run_larder("backup", self.cluster.path("backup"))

    def earlier_backup(self, version):
        """Returns the path of the earlier release's backup, which must have this version of the format."""
        path = self.cluster.path("backup")

        # A backup begins with a magic word and the version.
        header = b"LARDERCP" + version.to_bytes(4, "big")
        self.assertEqual(self.read(path)[:len(header)], header)
        return path

    def test_its_parity_replaces_a_lost_fragment(self):
        cluster = self.open_fixture("coded", self.back_up)
        self.restart_as(BIN)
        self.is_intact()

        for key in "/short", LONG_KEY:
            path = pathlib.Path(files_of(cluster, key)[0].path)
            fragment = path.read_bytes()
            path.unlink()

            # The object is readable without that fragment, and a repair recreates the same bytes.
            self.assert_reads(cluster, key, self.values[key])
            cluster.request("REBALANCE", key)
            wait_labels(cluster, key, CODED)
            self.assertEqual(self.read(files_of(cluster, key)[0].path), fragment)
        self.is_intact()

    def test_a_rebuild_finds_its_fragments_and_ignores_its_drafts(self):
        def leave_drafts():
            fragments = self.write_coded("/deleted")
            self.delete_and_wait("/deleted")
            put_back(fragments, sealed=False)  # The deleted object's fragments return as drafts.

        cluster = self.open_fixture("coded-drafts", leave_drafts)

        self.restart_as(BIN)
        self.recover(backup=None)

        self.expect(cluster.get("/deleted"), 404)
        self.is_intact()

    def have_files_quarantined(self):
        """Notes the former paths of the files in `self.quarantined`."""
        cluster = self.cluster
        files = files_of(cluster, "/short")[:2] + files_of(cluster, "/replicas")
        self.quarantined = [file.path for file in files]

        # Two fragments of one object and all replicas of another are corrupted, each at another offset.
        for file, offset in zip(files, (0, 1000, 2000, 3000, 4000), strict=True):
            flip_in_file(file.path, at=offset)
        cluster.client.close()
        cluster.master.stop()  # It would repair the first file before the others are found.
        for file in files:
            # The read reveals the corruption.
            fetch("GET", url_of(cluster, file.path), headers={"Larder-Internal": "1"})
        wait_for("the files are in the quarantine",
                 lambda: not any(os.path.exists(file.path) for file in files))

        # The earlier release cannot repair the two objects.
        cluster.start_master()
        wait_for("the earlier release gives up",
                 lambda: cluster.admin("/admin/status")["repair"]["unrepairable"] == 2)

    def test_files_that_it_has_quarantined_restore_their_objects(self):
        self.open_fixture("coded-quarantine", self.have_files_quarantined, remember=["quarantined"])
        self.assertFalse(any(map(os.path.exists, self.quarantined)))

        self.restart_as(BIN)
        wait_for("the files are back", lambda: all(map(os.path.exists, self.quarantined)))
        self.is_intact()

    def test_an_index_that_it_has_rebuilt_opens(self):
        def rebuild():
            self.lose_index(self.cluster)
            run_larder(*self.rebuild_options(), programs=self.cluster.programs)

        self.open_fixture("coded-rebuilt", rebuild)
        self.restart_as(BIN)
        self.is_intact()

    def test_its_backup_of_format_3_is_restored(self):
        self.open_fixture("coded", self.back_up)
        backup = self.earlier_backup(version=3)
        self.restart_as(BIN)
        self.recover(backup)
        self.is_intact()

    def test_its_backup_of_format_4_is_restored(self):
        """A versioned bucket raises the version of the backup's format."""
        def write_versions_and_back_up():
            self.use_new_bucket(self.cluster.master)
            self.ok(versioning(self.s3, self.bucket))
            self.versions = {}
            for body in content("old", SIZE), content("new", SIZE):
                response = self.ok(self.s3.put(self.bucket + "/key", body))
                self.versions[response.headers["x-amz-version-id"]] = body
            self.back_up()

        cluster = self.open_fixture("coded-versions", write_versions_and_back_up,
                                    remember=["bucket", "versions"])
        self.s3 = endpoint_of(cluster.master)
        backup = self.earlier_backup(version=4)

        self.restart_as(BIN)
        self.recover(backup)

        self.is_intact()
        for version, body in self.versions.items():
            self.assertEqual(self.read_back(self.bucket + "/key", versionId=version).body, body)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_an_upgraded_master_applies_its_log_of_format_4_and_takes_over(self):
        def new_masters():
            cluster = Masters(masters=2, etcds=1, volumes=3, subvolumes=1, master_options=OPTIONS,
                              start=False)
            self.addCleanup(self._close, cluster)
            return cluster

        def convert_while_the_follower_is_stopped():
            [follower] = self.cluster.followers()
            self.follower_number = self.cluster.masters.index(follower)
            follower.stop()
            self.write_coded("/later")
            self.cluster.settle()

        cluster = self.open_fixture("coded-log", convert_while_the_follower_is_stopped, new_masters,
                                    remember=["follower_number"])

        cluster.upgrade_to_sole_leader(cluster.masters[self.follower_number])
        cluster.settle()
        self.is_intact()

    def give_up_a_disk(self):
        """Moves a disk's directory from `self.disk_path` to "old"."""
        cluster = self.cluster
        disk = cluster.record("/short")["volumes"][0]  # It has the form HOST:PORT/NAME.
        volume = cluster.volume_of(disk)
        _, name = disk.split("/")

        def is_down():
            return any(entry["name"] == volume.address and entry["subvolumes"][name]["state"] == "down"
                       for entry in cluster.admin("/admin/volumes")["volumes"])

        # The disk disappears, and the earlier release gives it up.
        self.disk_path = f"{volume.dir}/{name}"
        os.rename(self.disk_path, cluster.path("old"))
        wait_for("the disk is down", is_down)
        cluster.run_larder("remove-volume", "--lost", disk)
        cluster.settle()

    def test_a_disk_that_it_has_given_up_stays_out(self):
        def new_cluster():
            return self.new_cluster(volumes=4, subvolumes=2, master_options=OPTIONS, start=False)

        cluster = self.open_fixture("coded-given-up-disk", self.give_up_a_disk, new_cluster,
                                    remember=["disk_path"])

        # The disk returns after the upgrade, and a rebuild refuses it.
        self.lose_index(cluster)
        os.rename(cluster.path("old"), self.disk_path)
        start_together(cluster.volumes)
        refusal = cluster.run_larder(*self.rebuild_options(), exit_status=1)
        self.assertIn("has given up the disk", refusal.stderr)
