"""A rebuild or restore gives back the times, headers and locks that were acknowledged, or says so.

A replica's headers, tags and lock are in its file's extended attributes, which `cp -r` does not copy. If an
object's tags are lost, a Deny that depends on tags must apply to it until they are set again.

`self.bucket` has object lock. put() stores a version of `self.object_key` in it and returns the version's ID,
and is_locked() asserts that a version is intact and cannot be deleted.
"""
import itertools
import os
import pathlib
import re
import shutil
import unittest

from access import file_with
from clocks import YEAR, Clock
from command_runner import run_command, run_larder
from harness import fetch, file_path, start_together
from layout import placement
from locks import LATE, MODE, UNTIL, LockTest
from no_attributes import deny_attributes
from s3 import endpoint_of, files_of, texts, with_endpoint
from sessions import policy, statement
from tool_cases import BackupTest
from waiting import wait_for

LOCKED = {MODE: "COMPLIANCE", UNTIL: LATE, "Content-Type": "text/odd", "x-amz-meta-m": "kept"}
COMPARED_HEADERS = (*LOCKED, "Last-Modified")
FIELDS = "user.larder.fields"  # This attribute has the stored headers, including the lock.


def copy_without_attributes(volume):
    volume.stop()
    os.rename(volume.dir, volume.dir + ".old")
    run_command("cp", "-r", volume.dir + ".old", volume.dir)
    volume.start()


class MetadataTest(LockTest, BackupTest):
    def rebuild(self, store, *arguments, **options):
        """Loses the index, rebuilds it, and starts the master. Returns the finished command."""
        self.lose_index(store)
        finished = store.run_larder("rebuild", "--db", store.path("index"),
                                    "--replicas", str(store.replicas), "--subvolumes", str(store.subvolumes),
                                    "--volumes", ",".join(store.names()), *arguments, **options)
        store.start_master()
        return finished

    def files_with_attribute(self, store, volume, attribute=FIELDS):
        paths = (os.path.join(volume.dir, name) for name in store.files(volume))
        return [path for path in paths if attribute in os.listxattr(path)]

    def headers_of(self, version, names=COMPARED_HEADERS):
        found = self.patiently(lambda: self.s3.head(self.object_key, versionId=version), 200).headers
        return {name: found.get(name.lower()) for name in names}

    def listed_times(self, store):
        """Returns the times that `larder ls` and a listing of the bucket's versions show."""
        page = self.patiently(lambda: self.s3.get(self.bucket, versions=""), 200)
        listing = store.run_larder("ls", "--sizes", "--json").stdout
        milliseconds = re.findall(r'"time":(\d+)', listing)
        self.assertTrue(milliseconds)
        return {
            "current objects": milliseconds,
            "versions": texts(page, "Version/LastModified"),
            "delete markers": texts(page, "DeleteMarker/LastModified"),
        }


class LostAttributes(MetadataTest):
    def put_locked_versions(self, compared=COMPARED_HEADERS):
        """Stores twelve locked versions, and returns the headers in `compared` by each version's ID."""
        versions = [self.put(LOCKED) for _ in range(12)]
        return {version: self.headers_of(version, compared) for version in versions}

    def assert_a_rebuild_keeps(self, store, headers_by_version):
        report = self.rebuild(store).stdout

        self.assertNotIn("metadata lost", report)
        for version, headers in headers_by_version.items():
            self.assertEqual(self.headers_of(version, names=headers.keys()), headers)
            self.is_locked(version)

    def test_one_disk_with_attributes_is_enough_for_a_rebuild(self):
        store = self.start_s3_store(volumes=3)
        versions = self.put_locked_versions()

        copy_without_attributes(store.volumes[0])
        copy_without_attributes(store.volumes[1])

        self.assert_a_rebuild_keeps(store, versions)

    def test_a_rebuild_ignores_a_corrupt_attribute_on_one_replica(self):
        store = self.start_s3_store(volumes=3)
        versions = self.put_locked_versions()

        # The attribute has the line `Larder-Retention: COMPLIANCE 5...`, with a time in milliseconds.
        corruptions = {
            "nonsense": lambda fields: b"\xff\x01rot",
            "truncation": lambda fields: fields[:20],
            "a date in the past": lambda fields: fields.replace(b"CE 5", b"CE 1"),
            "an unknown mode": lambda fields: fields.replace(b"COMPL", b"COMPM"),
        }
        paths = self.files_with_attribute(store, store.volumes[0])
        for path, corrupt in zip(paths, itertools.cycle(corruptions.values())):
            fields = os.getxattr(path, FIELDS)
            os.setxattr(path, FIELDS, corrupt(fields))

        self.assert_a_rebuild_keeps(store, versions)

    def test_an_unlinked_key_stays_unlinked(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        copy, other = store.volumes
        self.expect(store.put("/k", b"value"), 201)
        self.expect(store.request("UNLINK", "/k"), 204)
        copy_without_attributes(copy)
        self.rebuild(store)
        self.patiently(lambda: store.get("/k"), 404)

        # The scrub restores the copy's attributes, which then suffice for a rebuild.
        store.run_larder("scrub", "--wait")
        self.assertIn(files_of(store, "/k")[0], self.files_with_attribute(store, copy, "user.larder.md5"))
        store.master.stop()
        for name in store.files(other):
            os.remove(os.path.join(other.dir, name))
        self.rebuild(store)
        self.patiently(lambda: store.get("/k"), 404)
        self.assertIn(b'"/k"', self.ok(fetch("GET", store.url + "/?unlinked")).body)

    def rebuild_with_a_deny(self, store, *arguments, **options):
        """Rebuilds the index, and starts the master with accounts. The arguments are those of rebuild().

        Returns the S3 clients of an admin, and of a user who may not read objects with the tag t=secret."""
        secret = {"StringEquals": {"s3:ExistingObjectTag/t": "secret"}}
        rules = policy(statement("s3:*", "*"),
                       statement("s3:GetObject", "*", Effect="Deny", Condition=secret))
        # The lines define an admin, the user ann with the policy "p", and that policy.
        accounts = file_with("root pw admin\nann pw download #+iam policies=p\n"
                             f"policy#p unused download #+iam document={rules.replace(' ', '')}\n")
        store.master.argv += ["--credentials", accounts]
        self.rebuild(store, *arguments, **options)
        root = endpoint_of(store.master, account=("root", "pw"))
        ann = endpoint_of(store.master, account=("ann", "pw"))
        return root, ann

    def assert_denied_for_lost_tags(self, user, key):
        refusal = self.expect(user.get(key), 403)
        self.assertIn(b"tags were lost", refusal.body)

    def store_with_a_secret_object(self):
        """Returns a store in which /plain/k has the tag t=secret."""
        store = self.new_cluster(**with_endpoint(volumes=1))
        # A bucket that the native API creates has no internal object.
        self.expect(store.put("/plain/other", b"value"), 201)
        s3 = endpoint_of(store.master)
        self.ok(s3.put("/plain/k", b"value", {"x-amz-tagging": "t=secret"}))
        return store

    def assert_denied_after_rebuild_until_untagged(self, store, key, **options):
        root, ann = self.rebuild_with_a_deny(store, "--allow-loss", **options)
        self.patiently(lambda: root.get(key), 200)
        self.assert_denied_for_lost_tags(ann, key)
        self.patiently(lambda: root.delete(key, tagging=""), 204)
        self.ok(ann.get(key))

    def test_lost_tags_do_not_lift_a_deny(self):
        store = self.start_s3_store(volumes=1)
        self.put({"x-amz-tagging": "t=secret"})
        copy_without_attributes(store.volumes[0])
        self.assert_denied_after_rebuild_until_untagged(store, self.object_key, exit_status=1)

    def test_a_first_upload_does_not_pass_for_untagged(self):
        store = self.store_with_a_secret_object()
        copy_without_attributes(store.volumes[0])
        self.assert_denied_after_rebuild_until_untagged(store, "/plain/k")

    def test_a_file_that_the_rebuild_could_not_read_does_not_pass_for_untagged(self):
        store = self.store_with_a_secret_object()
        copy_without_attributes(store.volumes[0])
        [path] = pathlib.Path(store.volumes[0].dir).glob("sv*" + file_path("/plain/k"))

        # The file is empty during the rebuild. Unlike a change of its mode, this also has an effect on root.
        path.write_bytes(b"")
        root, ann = self.rebuild_with_a_deny(store, "--allow-loss", exit_status=1)

        path.write_bytes(b"value")
        self.patiently(lambda: root.get("/plain/k"), 200)
        self.assert_denied_for_lost_tags(ann, "/plain/k")

    def test_a_copy_to_a_disk_without_attributes_does_not_lift_a_deny(self):
        store = self.store_with_a_secret_object()
        deny_attributes(store.volumes[0])  # The volume server can then store no attributes.
        copy_without_attributes(store.volumes[0])
        root, ann = self.rebuild_with_a_deny(store, "--allow-loss")

        self.patiently(lambda: root.copy("/plain/k", "/plain/copy"), 200)
        for key in "/plain/k", "/plain/copy":
            self.assert_denied_for_lost_tags(ann, key)

    def store_of_bare_files(self, *keys):
        """Returns a store whose disks no master has used. Each file is where minikeyvalue would put it."""
        store = self.new_cluster(**with_endpoint(volumes=1), start=False)
        for key in keys:
            [location] = placement(key, store.names(), store.subvolumes)
            path = pathlib.Path(store.volumes[0].dir, os.path.basename(location) + file_path(key))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"" if key.startswith("/admin/") else b"value")
        os.makedirs(store.path("index"), exist_ok=True)
        store.volumes[0].start()
        return store

    def test_a_copy_without_the_hidden_directory_is_not_minikeyvalues(self):
        """The disk lacks .larder, but the bucket's marker shows that larder wrote it, so tags may be lost."""
        store = self.store_of_bare_files("/plain/k", "/admin/s3/b/plain")
        self.assert_denied_after_rebuild_until_untagged(store, "/plain/k")

    def test_minikeyvalues_objects_are_untagged(self):
        """minikeyvalue, whose disks larder can take over, has no tags, so none can have been lost."""
        store = self.store_of_bare_files("/plain/k")

        _, ann = self.rebuild_with_a_deny(store)

        self.patiently(lambda: ann.get("/plain/k"), 200)

    def test_a_version_whose_lock_is_lost_gets_a_hold(self):
        store = self.start_s3_store(volumes=1)
        version = self.put(LOCKED)
        before = self.headers_of(version)["Last-Modified"]
        copy_without_attributes(store.volumes[0])

        report = self.rebuild(store, "--allow-loss", exit_status=1).stdout
        self.assertIn(
            f"{self.object_key}, version {version}: no replica has intact attributes; it has a legal hold",
            report)
        self.is_locked(version)
        self.assertEqual(self.headers_of(version)["Last-Modified"], before)

        # The new replica has attributes, so a later rebuild believes it.
        new_volume = store.new_volume()
        store.run_larder("add-volume", new_volume.address)
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)
        self.is_locked(version)
        self.ok(self.put_legal_hold("OFF", versionId=version))
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)


class Times(MetadataTest):
    def test_no_copy_or_rebuild_changes_a_time(self):
        store = self.new_cluster(**with_endpoint(volumes=1), start=False)

        # The first volume's clock is ten minutes behind, and the second's is ten minutes ahead.
        behind = Clock(store.path("behind"))
        behind.shift(seconds=-600)
        ahead = Clock(store.path("ahead"))
        ahead.shift(seconds=600)
        behind.apply_to(store.volumes[0])
        store.volumes[0].start()
        store.start_master()
        self.use_new_bucket(store.master)

        # Objects are written in every way.
        self.put()
        self.expect(self.s3.delete(self.object_key), 204)
        self.ok(self.s3.put(self.bucket + "/large", b"x" * 1100000))
        self.ok(self.s3.copy(self.bucket + "/large", self.bucket + "/copy"))
        self.put_in_parts(self.bucket + "/parts", [b"part"])
        self.expect(store.put("/native", b"value"), 201)
        expected = self.listed_times(store)

        # They move to the second volume, and the index is rebuilt.
        target = store.new_volume(start=False)
        ahead.apply_to(target)
        target.start()
        store.run_larder("add-volume", store.names()[1])
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)
        self.assertEqual(self.listed_times(store), expected)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "nginx is not installed")
    def test_nginx_keeps_the_masters_time(self):
        store = self.new_cluster(volumes=1, nginx=True, start=False)
        clock = Clock(store.path("clock"))
        clock.shift(seconds=-600)
        clock.apply_to(store.master)
        start_together(store.volumes)
        store.start_master()
        self.expect(store.put("/k", b"value"), 201)
        expected = self.expect(store.request("GET", "/k", query="relay", follow=False), 200).headers

        self.rebuild(store)

        found = self.expect(store.request("GET", "/k", query="relay", follow=False), 200).headers
        self.assertEqual(found["last-modified"], expected["last-modified"])

    def test_a_clock_that_is_far_ahead_during_a_rebuild_is_not_trusted(self):
        store = self.start_s3_store(volumes=1)
        self.put()
        self.lose_index(store)
        clock = Clock(store.path("clock"))
        clock.shift(5 * YEAR)
        clock.apply_to(*store.servers())
        store.volumes[0].stop()
        store.volumes[0].start()

        run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "2",
                   "--volumes", store.names()[0], variables=clock.environment())
        store.start_master()

        wait_for("the status warns of the clock",
                 lambda: "confirm-clock" in str(store.admin("/admin/status")["problems"]))


class CompleteEntries(MetadataTest):
    """The new index has each object's metadata itself, so listings work while the volume is stopped."""

    def test_a_rebuilt_index_lists_without_the_volumes(self):
        store = self.start_s3_store(volumes=1)
        self.put(LOCKED)
        self.put()
        expected = self.listed_times(store)
        self.rebuild(store)
        store.volumes[0].stop()
        self.assertEqual(self.listed_times(store), expected)
        self.assertNotIn("event=settings-read", store.master.log_text())

    def test_a_restore_writes_complete_entries_and_reports_a_lost_lock(self):
        store = self.start_s3_store(volumes=1)
        backup, _ = self.backup(store)
        version = self.put(LOCKED)
        expected = self.listed_times(store)
        self.lose_index(store)
        copy_without_attributes(store.volumes[0])
        self.start_restored(store, backup)

        report = self.repair(store, status=1)

        self.assertIn("it has a legal hold", report)
        self.is_locked(version)
        store.volumes[0].stop()
        self.assertEqual(self.listed_times(store), expected)
