"""The coded stores of bcd1197c, the first release with erasure coding, open intact.

The earlier release writes each store, and restart_as(BIN) upgrades it. Objects have the code 2+1: two data
fragments and one parity fragment. A draft is a fragment whose conversion has not finished. The quarantine is
where a volume server moves corrupt files.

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
from harness import BIN, build_release, fetch, start_together
from histories import versioning
from masters import Masters, have_etcd
from s3 import with_endpoint
from waiting import wait_for

EARLIER = "bcd1197c"
OPTIONS = ("--erasure", "2+1", "--erasure-above", "64", "--grace", "0", "--overwrite", *PAUSED)
LONG_KEY = "/" + "long" * 180  # The names of its fragments are split into directories.


class CodedStore(Recovery):
    def restart_as(self, programs):
        self.cluster.restart_as(programs)
        self.cluster.settle()

    def fill_with_earlier_release(self, cluster):
        """Starts a stopped cluster with the earlier release, and makes it `self.cluster`. It gets the coded
        objects /short and LONG_KEY, and the object /replicas, which keeps its replicas."""
        self.cluster = cluster
        self.code = "2+1"
        self.values = {}
        self.earlier = build_release(EARLIER)

        self.restart_as(self.earlier)
        self.write_coded("/short", LONG_KEY)
        self.write("/replicas")

    def start_earlier_store(self):
        cluster = self.new_cluster(**with_endpoint(*OPTIONS, volumes=3, subvolumes=1, start=False))
        self.fill_with_earlier_release(cluster)
        return cluster

    def earlier_backup(self, version):
        """Has the earlier release write a backup, which must have this version of the format."""
        path = self.cluster.path("backup")
        self.cluster.run_larder("backup", path)

        # A backup begins with a magic word and the version.
        header = b"LARDERCP" + version.to_bytes(4, "big")
        self.assertEqual(self.read(path)[:len(header)], header)
        return path

    def test_its_parity_replaces_a_lost_fragment(self):
        cluster = self.start_earlier_store()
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
        cluster = self.start_earlier_store()
        fragments = self.write_coded("/deleted")
        self.delete_and_wait("/deleted")
        put_back(fragments, sealed=False)  # The deleted object's fragments return as drafts.

        self.restart_as(BIN)
        self.recover(backup=None)

        self.expect(cluster.get("/deleted"), 404)
        self.is_intact()

    def test_files_that_it_has_quarantined_restore_their_objects(self):
        cluster = self.start_earlier_store()
        files = files_of(cluster, "/short")[:2] + files_of(cluster, "/replicas")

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

        # This release restores them from the quarantined files.
        self.restart_as(BIN)
        wait_for("the files are back", lambda: all(os.path.exists(file.path) for file in files))
        self.is_intact()

    def test_an_index_that_it_has_rebuilt_opens(self):
        cluster = self.start_earlier_store()
        self.lose_index(cluster)
        run_larder(*self.rebuild_options(), programs=self.earlier)
        self.restart_as(BIN)
        self.is_intact()

    def test_its_backup_of_format_3_is_restored(self):
        self.start_earlier_store()
        backup = self.earlier_backup(version=3)
        self.restart_as(BIN)
        self.recover(backup)
        self.is_intact()

    def test_its_backup_of_format_4_is_restored(self):
        """A versioned bucket raises the version of the backup's format."""
        cluster = self.start_earlier_store()
        self.use_new_bucket(cluster.master)
        self.ok(versioning(self.s3, self.bucket))
        key = self.bucket + "/key"
        versions = {}
        for body in content("old", SIZE), content("new", SIZE):
            response = self.ok(self.s3.put(key, body))
            versions[response.headers["x-amz-version-id"]] = body
        backup = self.earlier_backup(version=4)

        self.restart_as(BIN)
        self.recover(backup)

        self.is_intact()
        for version, body in versions.items():
            self.assertEqual(self.read_back(key, versionId=version).body, body)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_an_upgraded_master_applies_its_log_of_format_4_and_takes_over(self):
        cluster = Masters(masters=2, etcds=1, volumes=3, subvolumes=1, master_options=OPTIONS, start=False)
        self.addCleanup(self._close, cluster)
        self.fill_with_earlier_release(cluster)

        # The earlier leader converts another object while its follower is stopped.
        [follower] = cluster.followers()
        follower.stop()
        self.write_coded("/later")
        cluster.settle()

        cluster.upgrade_to_sole_leader(follower)
        cluster.settle()
        self.is_intact()

    def test_a_disk_that_it_has_given_up_stays_out(self):
        cluster = self.new_cluster(volumes=4, subvolumes=2, master_options=OPTIONS, start=False)
        self.fill_with_earlier_release(cluster)
        disk = cluster.record("/short")["volumes"][0]  # It has the form HOST:PORT/NAME.
        volume = cluster.volume_of(disk)
        _, name = disk.split("/")

        def is_down():
            return any(entry["name"] == volume.address and entry["subvolumes"][name]["state"] == "down"
                       for entry in cluster.admin("/admin/volumes")["volumes"])

        # The disk disappears, and the earlier release gives it up.
        os.rename(f"{volume.dir}/{name}", cluster.path("old"))
        wait_for("the disk is down", is_down)
        cluster.run_larder("remove-volume", "--lost", disk)
        cluster.settle()

        # It returns after the upgrade, and a rebuild refuses it.
        self.lose_index(cluster)
        cluster.switch_to(BIN)
        os.rename(cluster.path("old"), f"{volume.dir}/{name}")
        start_together(cluster.volumes)
        refusal = cluster.run_larder(*self.rebuild_options(), exit_status=1)
        self.assertIn("has given up the disk", refusal.stderr)
