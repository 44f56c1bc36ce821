"""A lock or a bucket's settings do not vanish with the last replica of the object that stores them.

A sidecar is an internal object that holds later changes to a version's tags, lock and ACL. A bucket's
settings are an internal object too. A volume server moves a file to its quarantine folder when it finds the
file corrupt.

rebuild() deletes the index, builds a new one from the volumes' files, and starts the master. Its `status` is
the expected exit status of `larder rebuild`. `self.bucket` has object lock. put() stores a version of
`self.object_key` in it and returns the version's ID, and is_locked() asserts that a version is intact and
cannot be deleted.
"""
import glob
import os

from access import file_with
from backup_requests import states
from harness import key_of_path, start_together
from locks import versioning
from rebuilds import RebuildTest, tagging
from s3 import S3, corrupt_start, endpoint_of, files_of, text
from sessions import policy, statement
from waiting import wait_for, wait_for_log

# The keys of these internal objects begin with these prefixes.
SETTINGS = "/admin/s3/c/"
SIDECARS = "/admin/s3/h"


class LostSidecars(RebuildTest):
    def setUp(self):
        """Stores a version with a legal hold, and the bucket `self.other`, which has versioning.

        `self.files` has the paths of the version's sidecar and of the bucket's settings.
        """
        self.cluster = self.start_s3_store(volumes=1)
        self.version = self.put()
        self.ok(self.put_legal_hold("ON"))
        self.other = self.plain_bucket("/other")
        self.ok(self.s3.put(self.other, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.other + "/k", b"value"))
        self.cluster.settle()
        self.files = files_of(self.cluster, SIDECARS) + files_of(self.cluster, SETTINGS + "other")
        self.assertEqual(len(self.files), 2)

    def corrupt_and_read(self, paths):
        """Corrupts the files, and reads each from the volume server, which then finds the corruption."""
        volume = self.cluster.volumes[0]
        for path in paths:
            corrupt_start(path)
            self.cluster.client.request("GET", volume.url + path[len(volume.dir):], follow=False)

    def quarantine_and_rebuild(self, paths):
        """Rebuilds the index while these files are in quarantine, and returns the report of their loss."""
        self.cluster.master.stop()  # A running master would write the files again.
        self.corrupt_and_read(paths)
        wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))
        return self.rebuild(self.cluster, status=1)

    def test_the_scrub_rewrites_corrupt_sidecars_and_settings_from_the_index(self):
        contents = list(map(self.read, self.files))
        for path in self.files:
            corrupt_start(path)
        self.cluster.run_larder("scrub", "--wait")

        def are_intact():
            return all(map(os.path.exists, self.files)) and list(map(self.read, self.files)) == contents
        wait_for("the files are intact", are_intact)

        # A rebuild finds the setting and the hold in the new files.
        self.verify(self.cluster)
        self.rebuild(self.cluster)
        self.assertEqual(text(self.read_back(self.other, versioning=""), "Status"), "Enabled")
        self.read_back(self.object_key)  # This waits until the master serves the bucket.
        self.is_locked(self.version)

    def check_protected_until_set_again(self):
        store = self.cluster

        # The object can be read, but nothing that the lost files may have forbidden is allowed.
        self.assertEqual(self.read_back(self.object_key).body, b"value")
        self.ok(self.s3.put(self.object_key, tagging("t"), tagging=""))
        refusal = self.expect(self.s3.delete(self.object_key, versionId=self.version), 503)
        self.assertIn(b"lock was lost", refusal.body)
        self.expect(self.s3.put(self.other + "/k", b"overwritten"), 503)
        self.expect(store.delete(self.other + "/k"), 503)
        store.run_larder("verify", exit_status=1)

        # A change of one setting would drop the bucket's other settings, so it is refused too.
        self.expect(self.s3.put(self.other, versioning("Enabled"), versioning=""), 503)
        self.expect(self.s3.delete(self.other, lifecycle=""), 503)

        # Giving up the settings, and setting the hold and the versioning again, makes the store healthy.
        store.run_larder("bucket", self.other, "--allow-loss")
        self.ok(self.put_legal_hold("ON"))
        self.is_locked(self.version)
        self.ok(self.s3.put(self.other, versioning("Enabled"), versioning=""))
        self.assert_object(self.other + "/k", b"value")
        self.verify(store)

    def test_objects_stay_protected_if_a_rebuild_finds_the_files_only_in_quarantine(self):
        report = self.quarantine_and_rebuild(self.files)

        self.assertIn("in quarantine", report)
        self.check_protected_until_set_again()

        # The new settings survive the next rebuild.
        self.rebuild(self.cluster)
        self.assertEqual(text(self.read_back(self.other, versioning=""), "Status"), "Enabled")

    def test_a_backup_learns_that_the_lock_was_lost(self):
        self.quarantine_and_rebuild(self.files)
        self.read_back(self.object_key)

        listed = states(S3(self.cluster.master.port), self.bucket + "/")
        self.assertEqual(listed, {self.object_key: "lost"})

    def test_only_an_admin_gives_up_settings_and_only_if_they_are_lost(self):
        store = self.cluster
        self.quarantine_and_rebuild(self.files)

        store.master.stop()
        store.master.argv += ["--credentials", file_with("root pw admin\napp pw read,write\n")]
        store.start_master()
        admin, app = (endpoint_of(store.master, account=(name, "pw")) for name in ("root", "app"))

        self.expect(app.put(self.other, give_up_lost_settings=""), 503)
        self.patiently(lambda: admin.put(self.other, give_up_lost_settings=""), 200)
        self.ok(admin.get(self.other, versioning=""))

        # The other bucket's settings are intact, and stay.
        self.patiently(lambda: admin.put(self.bucket, give_up_lost_settings=""), 409)
        self.ok(admin.get(self.bucket, object_lock=""))

    def test_lost_tags_do_not_lift_a_users_deny(self):
        store = self.cluster
        self.quarantine_and_rebuild(self.files)

        # Ann may not read objects with the tag t=secret.
        secret = {"StringEquals": {"s3:ExistingObjectTag/t": "secret"}}
        rules = policy(statement("s3:*", "*"),
                       statement("s3:GetObject", "*", Effect="Deny", Condition=secret))
        store.master.stop()
        # The lines define an admin, the user ann with the policy "p", and that policy.
        accounts = file_with("root pw admin\nann pw download #+iam policies=p\n"
                             f"policy#p unused download #+iam document={rules.replace(' ', '')}\n")
        store.master.argv += ["--credentials", accounts]
        store.start_master()
        self.s3 = endpoint_of(store.master, account=("root", "pw"))
        ann = endpoint_of(store.master, account=("ann", "pw"))

        # She can read neither the object whose tags are lost, nor its copy.
        self.assertEqual(self.read_back(self.object_key).body, b"value")
        refusal = self.expect(ann.get(self.object_key), 403)
        self.assertIn(b"tags were lost", refusal.body)
        self.ok(self.put_legal_hold("OFF"))
        self.ok(self.s3.put(self.object_key + "-copy", None, {"x-amz-copy-source": self.object_key}))
        self.expect(ann.get(self.object_key), 403)
        self.expect(ann.get(self.object_key + "-copy"), 403)

        # She can read the object once it has new tags.
        self.ok(self.s3.put(self.object_key, tagging("open"), tagging=""))
        self.assertEqual(self.ok(ann.get(self.object_key)).body, b"value")

    def test_objects_stay_protected_if_a_restore_finds_that_the_files_have_vanished(self):
        backup, _ = self.backup(self.cluster)
        self.lose_index(self.cluster)
        for path in self.files:
            os.remove(path)
        self.start_restored(self.cluster, backup)

        report = self.repair(self.cluster, status=1)

        self.assertRegex(report, r"lost +2 ")
        self.check_protected_until_set_again()

    def test_a_quarantined_sidecar_of_a_deleted_object_does_not_affect_its_successor(self):
        store = self.cluster
        self.plain_bucket("/plain")

        def put_with_sidecar(key):
            """Stores an object and changes its tags, and returns the path of its sidecar."""
            self.ok(self.s3.put(key, b"value", {"x-amz-tagging": "t=first"}))
            self.ok(self.s3.put(key, tagging("changed"), tagging=""))
            [sidecar] = files_of(store, SIDECARS + key)
            return sidecar

        # Both keys leave a sidecar in the quarantine, and are then deleted.
        sidecars = [put_with_sidecar("/plain/again"), put_with_sidecar("/plain/lost")]
        self.corrupt_and_read(sidecars)
        wait_for_log(store.master, "rewrite-from-index", count=2)
        wait_for("the sidecars are rewritten", lambda: all(map(os.path.exists, sidecars)))
        store.wait_idle()
        self.expect(self.s3.delete("/plain/again"), 204)
        self.expect(self.s3.delete("/plain/lost"), 204)
        store.wait_idle()

        # Both keys are used again. Only /plain/lost gets a new sidecar, which is quarantined too.
        self.ok(self.s3.put("/plain/again", b"value", {"x-amz-tagging": "t=second"}))
        new_sidecar = put_with_sidecar("/plain/lost")
        self.quarantine_and_rebuild([new_sidecar])

        self.assertEqual(self.tags("/plain/again"), ["second"])
        self.assertEqual(self.tags("/plain/lost"), [])


class DeletedSidecars(RebuildTest):
    def test_a_restore_removes_the_sidecar_of_a_deleted_version(self):
        """The delete is acknowledged before the janitor removes the sidecar or stores its tombstone."""
        store = self.start_s3_store(volumes=2, replicas=2)
        version = self.put()
        self.ok(self.s3.put(self.object_key, tagging("changed"), tagging=""))
        store.settle()

        # The first volume misses the delete.
        store.volumes[0].stop()
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        backup, _ = self.backup(store)
        self.lose_index(store)

        # The second volume loses the sidecar's tombstone, which is the file that records its deletion.
        store.volumes[1].stop()
        for path in glob.glob(store.volumes[1].dir + "/*/.larder/tombstones/*/*/*"):
            name = "/".join(path.split("/")[-3:])
            key = key_of_path(name)[0]
            if key.endswith(b"s"):  # A sidecar's key ends in "s".
                os.remove(path)
        start_together(store.volumes)
        self.assertTrue(files_of(store, SIDECARS + self.object_key))

        self.start_restored(store, backup)
        report = self.repair(store)

        self.assertNotIn("uncertain", report)
        store.settle()
        self.assertEqual(files_of(store, SIDECARS + self.object_key), [])
        self.verify(store)
