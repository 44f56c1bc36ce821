"""The coded stores of bcd1197c, the first release with erasure coding, open intact."""
import os
import pathlib
import subprocess
import unittest

from coded_recovery import CODED, SIZE, Recovery, put_back
from coding import PAUSED, content, files_of, wait_labels
from corruption import flip_in_file, url_of
from harness import BIN, SLOW, build_release, fetch, from_release, start_together
from histories import versioning
from masters import Masters, have_etcd
from s3 import with_endpoint
from waiting import wait_for

EARLIER = "bcd1197c"
OPTIONS = ("--erasure", "2+1", "--erasure-above", "64", "--grace", "0", "--overwrite", *PAUSED)
LONG_KEY = "/" + "long" * 180  # The names of its fragments are split into directories.


class CodedStore(Recovery):
    def run_release(self, programs):
        self.cluster.client.close()
        for server in self.cluster.master, *self.cluster.volumes:
            server.stop()
            server.argv = from_release(programs, server.argv)
        start_together(self.cluster.volumes)
        self.cluster.start_master()
        self.cluster.settle()

    def begin_earlier(self, store):
        """Has the earlier release store two coded objects, and one that keeps its replicas."""
        self.cluster, self.code, self.values, self.earlier = store, "2+1", {}, build_release(EARLIER)
        self.run_release(self.earlier)
        self.write_coded("/short", LONG_KEY)
        self.write("/replicas")
        return store

    def earlier_store(self):
        return self.begin_earlier(
            self.new_cluster(**with_endpoint(*OPTIONS, volumes=3, subvolumes=1, start=False)))

    def earlier_command(self, *args):
        subprocess.run([self.earlier + "/larder", *args, "-m", self.cluster.url], check=True,
                       timeout=120 * SLOW)

    def earlier_backup(self, version):
        path = self.cluster.path("backup")
        self.earlier_command("backup", path)
        self.assertEqual(self.read(path)[:12], b"LARDERCP" + version.to_bytes(4, "big"))
        return path

    def test_its_parity_replaces_a_lost_fragment(self):
        c = self.earlier_store()
        self.run_release(BIN)
        self.is_intact()
        for key in "/short", LONG_KEY:
            path = pathlib.Path(files_of(c, key)[0].path)
            fragment = path.read_bytes()
            path.unlink()
            self.reads(c, key, self.values[key])
            c.request("REBALANCE", key)
            wait_labels(c, key, CODED)
            self.assertEqual(self.read(files_of(c, key)[0].path), fragment)
        self.is_intact()

    def test_a_rebuild_finds_its_fragments_and_ignores_its_drafts(self):
        c = self.earlier_store()
        fragments = self.write_coded("/deleted")
        self.forget("/deleted")
        put_back(fragments, sealed=False)
        self.run_release(BIN)
        self.recover(None)
        self.expect(c.get("/deleted"), 404)
        self.is_intact()

    def test_files_that_it_has_quarantined_restore_their_objects(self):
        c = self.earlier_store()
        files = files_of(c, "/short")[:2] + files_of(c, "/replicas")
        for offset, file in enumerate(files):
            flip_in_file(file.path, offset * 1000)
        c.client.close()
        c.master.stop()  # It would repair the first file before the others are found.
        for file in files:
            fetch("GET", url_of(c, file.path), None, {"Larder-Internal": "1"})
        wait_for("the files are in the quarantine",
                 lambda: not any(os.path.exists(file.path) for file in files))

        # The earlier release cannot repair the two objects.
        c.start_master()
        wait_for("the earlier release gives up",
                 lambda: c.admin("/admin/status")["repair"]["unrepairable"] == 2)

        # This release restores them from the quarantined files.
        self.run_release(BIN)
        wait_for("the files are back", lambda: all(os.path.exists(file.path) for file in files))
        self.is_intact()

    def test_its_rebuilt_index(self):
        c = self.earlier_store()
        self.lose_index(c)
        subprocess.run([self.earlier + "/larder", *self.rebuild_options()], check=True, timeout=120 * SLOW)
        self.run_release(BIN)
        self.is_intact()

    def test_backup_3(self):
        self.earlier_store()
        backup = self.earlier_backup(3)
        self.run_release(BIN)
        self.recover(backup)
        self.is_intact()

    def test_backup_4(self):
        c = self.earlier_store()
        self.enter(c.master)
        self.ok(versioning(self.s3, self.bucket))
        key, versions = self.bucket + "/key", {}
        for body in content("old", SIZE), content("new", SIZE):
            versions[self.ok(self.s3.put(key, body)).headers["x-amz-version-id"]] = body
        backup = self.earlier_backup(4)
        self.run_release(BIN)
        self.recover(backup)
        self.is_intact()
        for version, body in versions.items():
            self.assertEqual(self.read_back(key, versionId=version).body, body)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_log_4_in_etcd(self):
        """A new master applies the entries of an earlier leader's conversion, and then takes over."""
        c = Masters(masters=1, etcds=1, volumes=3, subvolumes=1, master_options=OPTIONS, start=False)
        self.addCleanup(self._close, c)
        self.begin_earlier(c)
        new = c.add_master().start()
        c.settle()
        self.write_coded("/later")
        c.settle()
        c.master.stop()
        self.assertIs(c.writer(), new)
        c.url = new.url
        c.settle()
        self.is_intact()

    def test_a_disk_that_it_has_given_up_stays_out(self):
        c = self.begin_earlier(self.new_cluster(volumes=4, subvolumes=2, master_options=OPTIONS, start=False))
        disk = c.record("/short")["volumes"][0]
        volume, name = c.volume_of(disk), disk.partition("/")[2]
        os.rename(f"{volume.dir}/{name}", c.path("old"))
        wait_for("the disk is down", lambda: any(
            entry["name"] == volume.address and entry["subvolumes"][name]["state"] == "down"
            for entry in c.admin("/admin/volumes")["volumes"]))
        self.earlier_command("remove-volume", "--lost", disk)
        c.settle()

        self.lose_index(c)
        for server in c.volumes:
            server.stop()
            server.argv = from_release(BIN, server.argv)
        os.rename(c.path("old"), f"{volume.dir}/{name}")
        start_together(c.volumes)
        self.assertIn(b"has given up the disk", self.run_tool(c, 1, *self.rebuild_options()).stderr)
