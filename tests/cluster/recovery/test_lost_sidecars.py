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
from harness import key_of_path, start_together
from locks import versioning
from rebuilds import RebuildTest, tagging
from s3 import corrupt_start, endpoint_of, files_of, text
from s3_stores import ROOT, credentials
from sessions import policy, statement
from waiting import wait_for, wait_for_log

# The keys of these internal objects begin with these prefixes.
SETTINGS, SIDECARS = "/admin/s3/c/", "/admin/s3/h"


class LostSidecars(RebuildTest):
    def setUp(self):
        """Stores a version with a legal hold, and a bucket with versioning.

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

    def quarantine(self, paths):
        """Corrupts the files, and reads each from the volume server, which then finds the corruption."""
        volume = self.cluster.volumes[0]
        for path in paths:
            corrupt_start(path)
            self.cluster.client.request("GET", volume.url + path[len(volume.dir):], follow=False)

    def wait_gone(self, paths):
        wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))

    def test_the_scrub_rewrites_them_from_the_index(self):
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
        self.read_back(self.object_key)
        self.is_locked(self.version)

    def check_protected_until_set_again(self):
        store = self.cluster

        # The object can be read, but nothing that the lost files may have forbidden is allowed.
        self.assertEqual(self.read_back(self.object_key).body, b"value")
        self.ok(self.s3.put(self.object_key, tagging("t"), tagging=""))
        self.assertIn(b"lock was lost",
                      self.expect(self.s3.delete(self.object_key, versionId=self.version), 503).body)
        self.expect(self.s3.put(self.other + "/k", b"overwritten"), 503)
        self.expect(store.delete(self.other + "/k"), 503)
        store.run_larder("verify", exit_status=1)

        # Setting the hold and the versioning again makes the store healthy.
        self.ok(self.put_legal_hold("ON"))
        self.is_locked(self.version)
        self.ok(self.s3.put(self.other, versioning("Enabled"), versioning=""))
        self.assert_object(self.other + "/k", b"value")
        self.verify(store)

    def test_a_rebuild_finds_them_only_in_the_quarantine(self):
        self.cluster.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.assertIn("in quarantine", self.rebuild(self.cluster, status=1))
        self.check_protected_until_set_again()
        self.rebuild(self.cluster)
        self.assertEqual(text(self.read_back(self.other, versioning=""), "Status"), "Enabled")

    def test_deleting_a_setting_replaces_lost_settings_with_credentials_too(self):
        store = self.cluster
        store.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.rebuild(store, status=1)

        # The store gets credentials, and an admin deletes one setting of the bucket.
        store.master.stop()
        store.master.argv += credentials(self)
        store.start_master()
        admin = endpoint_of(store.master, account=ROOT)
        self.patiently(lambda: admin.delete(self.other, lifecycle=""), 204)
        self.ok(admin.get(self.other, versioning=""))

    def test_lost_tags_do_not_lift_a_users_deny(self):
        store = self.cluster
        store.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.rebuild(store, status=1)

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
        self.s3, ann = (endpoint_of(store.master, account=(name, "pw")) for name in ("root", "ann"))

        # She can read neither the object whose tags are lost, nor its copy.
        self.assertEqual(self.read_back(self.object_key).body, b"value")
        self.assertIn(b"tags were lost", self.expect(ann.get(self.object_key), 403).body)
        self.ok(self.put_legal_hold("OFF"))
        self.ok(self.s3.put(self.object_key + "-copy", None, {"x-amz-copy-source": self.object_key}))
        self.assertEqual([ann.get(key).status for key in (self.object_key, self.object_key + "-copy")],
                         [403, 403])

        # New tags end the doubt.
        self.ok(self.s3.put(self.object_key, tagging("open"), tagging=""))
        self.assertEqual(self.ok(ann.get(self.object_key)).body, b"value")

    def test_a_restore_finds_that_they_have_vanished(self):
        backup, _ = self.backup(self.cluster)
        self.lose_index(self.cluster)
        for path in self.files:
            os.remove(path)
        self.start_restored(self.cluster, backup)
        self.assertRegex(self.repair(self.cluster, status=1), r"lost +2 ")
        self.check_protected_until_set_again()

    def test_the_sidecar_of_an_earlier_object_with_the_same_file_name(self):
        store = self.cluster
        plain = self.plain_bucket("/plain")
        again, lost = plain + "/again", plain + "/lost"

        def tag(key):
            """Stores an object and changes its tags, and returns a list with the path of its sidecar."""
            self.ok(self.s3.put(key, b"value", {"x-amz-tagging": "t=first"}))
            self.ok(self.s3.put(key, tagging("changed"), tagging=""))
            paths = files_of(store, SIDECARS + key)
            self.assertEqual(len(paths), 1)
            return paths

        # Both keys leave a sidecar in the quarantine, and are then deleted.
        paths = tag(again) + tag(lost)
        self.quarantine(paths)
        wait_for_log(store.master, "rewrite-from-index", count=2)
        wait_for("the sidecars are rewritten", lambda: all(map(os.path.exists, paths)))
        store.wait_idle()
        for key in (again, lost):
            self.expect(self.s3.delete(key), 204)
        store.wait_idle()

        # Both keys are used again. Only `lost` gets a new sidecar, which is quarantined too.
        self.ok(self.s3.put(again, b"value", {"x-amz-tagging": "t=second"}))
        paths = tag(lost)
        store.master.stop()
        self.quarantine(paths)
        self.wait_gone(paths)

        # The rebuild does not take the old sidecar for a loss of the new object's tags.
        self.rebuild(store, status=1)
        self.assertEqual(self.tags(again), ["second"])
        self.assertEqual(self.tags(lost), [])


class DeletedSidecars(RebuildTest):
    def restore_with_a_leftover(self):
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

        # The second volume loses the sidecar's tombstone.
        store.volumes[1].stop()
        for path in glob.glob(store.volumes[1].dir + "/*/.larder/tombstones/*/*/*"):
            if key_of_path("/".join(path.split("/")[-3:]))[0].endswith(b"s"):  # A sidecar's key ends in "s".
                os.remove(path)
        start_together(store.volumes)
        self.assertTrue(files_of(store, SIDECARS + self.object_key))
        self.start_restored(store, backup)
        return store

    def test_a_restore_removes_one_that_the_janitor_had_not_reached(self):
        store = self.restore_with_a_leftover()
        self.assertNotIn("uncertain", self.repair(store))
        store.settle()
        self.assertEqual(files_of(store, SIDECARS + self.object_key), [])
        self.verify(store)
