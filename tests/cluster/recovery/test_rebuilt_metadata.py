"""A rebuild or restore gives back the times, headers and locks that were acknowledged, or says so."""
import os
import pathlib
import re
import shutil
import subprocess
import unittest

from access import file_with
from clocks import YEAR, Clock
from harness import BIN, build_release, fetch, file_path, from_release, start_together
from layout import placement
from locks import LATE, MODE, UNTIL, LockTest
from no_attributes import deny_attributes
from s3 import endpoint_of, files_of, texts, with_endpoint
from sessions import policy, statement
from tool_cases import BackupTest
from waiting import wait_for

LOCKED = {MODE: "COMPLIANCE", UNTIL: LATE, "Content-Type": "text/odd", "x-amz-meta-m": "kept"}
NAMES = (*LOCKED, "Last-Modified")
FIELDS = "user.larder.fields"


def copy_without_attributes(volume):
    volume.stop()
    os.rename(volume.dir, volume.dir + ".old")
    subprocess.check_call(["cp", "-r", volume.dir + ".old", volume.dir])
    volume.start()


class MetadataTest(LockTest, BackupTest):
    def rebuild(self, c, status=0):
        self.lose_index(c)
        done = self.run_tool(c, status, "rebuild", "--db", c.path("index"), "--replicas", str(c.replicas),
                             "--subvolumes", str(c.subvolumes), "--volumes", ",".join(c.names()))
        c.start_master()
        return done.stdout.decode()

    def files(self, c, volume, attribute=FIELDS):
        paths = (os.path.join(volume.dir, name) for name in c.files(volume))
        return [path for path in paths if attribute in os.listxattr(path)]

    def headers(self, version, names=NAMES):
        found = self.patiently(lambda: self.s3.head(self.object_key, versionId=version), 200).headers
        return {name: found.get(name.lower()) for name in names}

    def times(self, c):
        """Returns the times of current objects in milliseconds, and those of all versions."""
        page = self.patiently(lambda: self.s3.get(self.bucket, versions=""), 200)
        listed = re.findall(rb'"time":(\d+)', self.run_tool(c, 0, "ls", "--sizes", "--json").stdout)
        self.assertTrue(listed)
        return (listed, texts(page, "Version/LastModified"), texts(page, "DeleteMarker/LastModified"))


class LostAttributes(MetadataTest):
    def check(self, c, spoil, names=NAMES):
        versions = [self.put(LOCKED) for _ in range(12)]
        expected = {version: self.headers(version, names) for version in versions}
        spoil()
        self.assertNotIn("metadata lost", self.rebuild(c))
        for version, headers in expected.items():
            self.assertEqual(self.headers(version, names), headers)
            self.is_locked(version)

    def test_two_of_three_disks_were_copied_without_them(self):
        c = self.store(volumes=3)
        self.check(c, lambda: [copy_without_attributes(volume) for volume in c.volumes[:2]])

    def test_the_master_compares_the_replicas_of_older_volume_servers(self):
        earlier = build_release("d51e1cb")
        c = self.new_cluster(**with_endpoint(volumes=3), start=False)
        for volume in c.volumes:
            volume.argv = from_release(earlier, volume.argv)
        start_together(c.volumes)
        c.start_master()
        self.enter(c.master)
        self.check(c, lambda: copy_without_attributes(c.volumes[0]), LOCKED)

    def test_one_replica_has_a_corrupt_attribute(self):
        def spoil():
            for number, path in enumerate(self.files(c, c.volumes[0])):
                fields = os.getxattr(path, FIELDS)
                os.setxattr(path, FIELDS, [b"\xff\x01rot", fields[:20], fields.replace(b"CE 5", b"CE 1"),
                                           fields.replace(b"COMPL", b"COMPM")][number % 4])
        c = self.store(volumes=3)
        self.check(c, spoil)

    def test_an_unlinked_key_stays_unlinked(self):
        c = self.store(volumes=2, replicas=2)
        copy, other = c.volumes
        self.expect(c.put("/k", b"value"), 201)
        self.expect(c.request("UNLINK", "/k"), 204)
        copy_without_attributes(copy)
        self.rebuild(c)
        self.patiently(lambda: c.get("/k"), 404)

        c.larder("scrub", "--wait")
        self.assertIn(files_of(c, "/k")[0], self.files(c, copy, "user.larder.md5"))
        c.master.stop()
        for name in c.files(other):
            os.remove(os.path.join(other.dir, name))
        self.rebuild(c)
        self.patiently(lambda: c.get("/k"), 404)
        self.assertIn(b'"/k"', self.ok(fetch("GET", c.url + "/?unlinked")).body)

    def rebuild_with_a_deny(self, c, status=0):
        """Returns an admin, and a user who may not read objects with the tag t=secret."""
        secret = {"StringEquals": {"s3:ExistingObjectTag/t": "secret"}}
        rules = policy(statement("s3:*", "*"),
                       statement("s3:GetObject", "*", Effect="Deny", Condition=secret))
        c.master.argv += ["--credentials", file_with(
            "root pw admin\nann pw download #+iam policies=p\n"
            f"policy#p unused download #+iam document={rules.replace(' ', '')}\n")]
        self.rebuild(c, status)
        return (endpoint_of(c.master, account=(name, "pw")) for name in ("root", "ann"))

    def assert_denied_until_untagged(self, c, key, status=0):
        root, ann = self.rebuild_with_a_deny(c, status)
        self.patiently(lambda: root.get(key), 200)
        self.assertIn(b"tags were lost", self.expect(ann.get(key), 403).body)
        self.patiently(lambda: root.delete(key, tagging=""), 204)
        self.ok(ann.get(key))

    def test_lost_tags_do_not_lift_a_deny(self):
        c = self.store(volumes=1)
        self.put({"x-amz-tagging": "t=secret"})
        copy_without_attributes(c.volumes[0])
        self.assert_denied_until_untagged(c, self.object_key, status=1)

    def test_a_first_upload_does_not_pass_for_untagged(self):
        c = self.new_cluster(**with_endpoint(volumes=1))
        self.expect(c.put("/plain/other", b"value"), 201)  # Such a bucket has no internal object.
        self.ok(endpoint_of(c.master).put("/plain/k", b"value", {"x-amz-tagging": "t=secret"}))
        copy_without_attributes(c.volumes[0])
        self.assert_denied_until_untagged(c, "/plain/k")

    def test_a_file_that_the_rebuild_could_not_read_does_not_pass_for_untagged(self):
        c = self.new_cluster(**with_endpoint(volumes=1))
        self.expect(c.put("/plain/other", b"value"), 201)
        self.ok(endpoint_of(c.master).put("/plain/k", b"value", {"x-amz-tagging": "t=secret"}))
        copy_without_attributes(c.volumes[0])
        [path] = pathlib.Path(c.volumes[0].dir).glob("sv*" + file_path("/plain/k"))
        path.write_bytes(b"")  # Unlike a file's mode, this also has an effect on root.
        root, ann = self.rebuild_with_a_deny(c, status=1)

        path.write_bytes(b"value")
        self.patiently(lambda: root.get("/plain/k"), 200)
        self.assertIn(b"tags were lost", self.expect(ann.get("/plain/k"), 403).body)

    def test_a_copy_to_a_disk_without_attributes_does_not_lift_a_deny(self):
        c = self.new_cluster(**with_endpoint(volumes=1))
        self.expect(c.put("/plain/other", b"value"), 201)
        self.ok(endpoint_of(c.master).put("/plain/k", b"value", {"x-amz-tagging": "t=secret"}))
        deny_attributes(c.volumes[0])
        copy_without_attributes(c.volumes[0])
        root, ann = self.rebuild_with_a_deny(c)

        self.patiently(lambda: root.copy("/plain/k", "/plain/copy"), 200)
        for key in "/plain/k", "/plain/copy":
            self.assertIn(b"tags were lost", self.expect(ann.get(key), 403).body)

    def store_of_bare_files(self, *keys):
        """Returns a store whose disks no master has used. Each file is where minikeyvalue would put it."""
        c = self.new_cluster(**with_endpoint(volumes=1), start=False)
        for key in keys:
            [location] = placement(key, c.names(), c.subvolumes)
            path = pathlib.Path(c.volumes[0].dir, os.path.basename(location) + file_path(key))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"" if key.startswith("/admin/") else b"value")
        os.makedirs(c.path("index"), exist_ok=True)
        c.volumes[0].start()
        return c

    def test_a_copy_without_the_hidden_directory_is_not_minikeyvalues(self):
        c = self.store_of_bare_files("/plain/k", "/admin/s3/b/plain")
        self.assert_denied_until_untagged(c, "/plain/k")

    def test_minikeyvalues_objects_are_untagged(self):
        _, ann = self.rebuild_with_a_deny(self.store_of_bare_files("/plain/k"))
        self.patiently(lambda: ann.get("/plain/k"), 200)

    def test_a_version_whose_lock_is_lost_gets_a_hold(self):
        c = self.store(volumes=1)
        version = self.put(LOCKED)
        before = self.headers(version)["Last-Modified"]
        copy_without_attributes(c.volumes[0])
        self.assertIn(
            f"{self.object_key}, version {version}: no replica has intact attributes; it has a legal hold",
                      self.rebuild(c, status=1))
        self.is_locked(version)
        self.assertEqual(self.headers(version)["Last-Modified"], before)

        # The new replica has attributes, so a later rebuild believes it.
        self.run_tool(c, 0, "add-volume", "127.0.0.1:%d" % c.new_volume().port)
        self.run_tool(c, 0, "drain", c.names()[0])
        wait_for("the old replicas are gone", lambda: not c.files(c.volumes[0]))
        self.rebuild(c)
        self.is_locked(version)
        self.ok(self.hold("OFF", versionId=version))
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)


class Times(MetadataTest):
    def test_no_copy_or_rebuild_changes_a_time(self):
        c = self.new_cluster(**with_endpoint(volumes=1), start=False)
        behind, ahead = Clock(c.path("behind")), Clock(c.path("ahead"))
        behind.shift(-600)
        ahead.shift(600)
        behind.govern(c.volumes[0])
        c.volumes[0].start()
        c.start_master()
        self.enter(c.master)
        self.put()
        self.expect(self.s3.delete(self.object_key), 204)
        self.ok(self.s3.put(self.bucket + "/large", b"x" * 1100000))
        self.ok(self.s3.copy(self.bucket + "/large", self.bucket + "/copy"))
        self.put_in_parts(self.bucket + "/parts", [b"part"])
        self.expect(c.put("/native", b"value"), 201)
        expected = self.times(c)

        target = c.new_volume(start=False)
        ahead.govern(target)
        target.start()
        self.run_tool(c, 0, "add-volume", c.names()[1])
        self.run_tool(c, 0, "drain", c.names()[0])
        wait_for("the old replicas are gone", lambda: not c.files(c.volumes[0]))
        self.rebuild(c)
        self.assertEqual(self.times(c), expected)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "nginx is not installed")
    def test_nginx_keeps_the_masters_time(self):
        c = self.new_cluster(volumes=1, nginx=True, start=False)
        clock = Clock(c.path("clock"))
        clock.shift(-600)
        clock.govern(c.master)
        start_together(c.volumes)
        c.start_master()
        self.expect(c.put("/k", b"value"), 201)
        expected = self.expect(c.request("GET", "/k", query="relay", follow=False), 200).headers
        self.rebuild(c)
        found = self.expect(c.request("GET", "/k", query="relay", follow=False), 200).headers
        self.assertEqual(found["last-modified"], expected["last-modified"])

    def test_a_clock_that_is_far_ahead_during_a_rebuild_is_not_trusted(self):
        c = self.store(volumes=1)
        self.put()
        self.lose_index(c)
        clock = Clock(c.path("clock"))
        clock.shift(5 * YEAR)
        clock.govern(*c.servers())
        c.volumes[0].stop()
        c.volumes[0].start()
        subprocess.run([BIN + "/larder", "rebuild", "--db", c.path("index"), "--replicas", "1",
                        "--subvolumes", "2", "--volumes", c.names()[0]],
                       env={**os.environ, **clock.environment()}, capture_output=True, check=True)
        c.start_master()
        wait_for("a warning", lambda: "confirm-clock" in str(c.admin("/admin/status")["problems"]))


class CompleteEntries(MetadataTest):
    def test_a_rebuilt_index_lists_without_the_volumes(self):
        c = self.store(volumes=1)
        self.put(LOCKED)
        self.put()
        expected = self.times(c)
        self.rebuild(c)
        c.volumes[0].stop()
        self.assertEqual(self.times(c), expected)
        self.assertNotIn("event=settings-read", c.master.log_text())

    def test_a_restore_writes_complete_entries_and_reports_a_lost_lock(self):
        c = self.store(volumes=1)
        backup, _ = self.backup(c)
        version = self.put(LOCKED)
        expected = self.times(c)
        self.lose_index(c)
        copy_without_attributes(c.volumes[0])
        self.start_restored(c, backup)
        self.assertIn("it has a legal hold", self.repair(c, status=1))
        self.is_locked(version)
        c.volumes[0].stop()
        self.assertEqual(self.times(c), expected)
