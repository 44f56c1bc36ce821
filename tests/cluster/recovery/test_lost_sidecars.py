"""A lock or a bucket's settings do not vanish with the last replica of the object that stores them."""
import glob
import os

from access import file_with
from harness import key_of_path, start_together
from locks import versioning
from rebuilds import RebuildTest, tagging
from s3 import damage, endpoint_of, files_of, text
from s3_stores import ROOT, credentials
from sessions import policy, statement
from waiting import wait_for

SETTINGS, SIDECARS = "/admin/s3/c/", "/admin/s3/h"


class LostSidecars(RebuildTest):
    def setUp(self):
        self.cluster = self.store(volumes=1)
        self.version = self.put()
        self.ok(self.hold("ON"))
        self.other = self.plain_bucket("/other")
        self.ok(self.s3.put(self.other, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.other + "/k", b"value"))
        self.cluster.settle()
        self.files = files_of(self.cluster, SIDECARS) + files_of(self.cluster, SETTINGS + "other")
        self.assertEqual(len(self.files), 2)

    def quarantine(self, paths):
        """The volume server finds the corruption when it reads a file."""
        volume = self.cluster.volumes[0]
        for path in paths:
            damage(path)
            self.cluster.client.request("GET", volume.url + path[len(volume.dir):], follow=False)

    def wait_gone(self, paths):
        wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))

    def test_the_scrub_rewrites_them_from_the_index(self):
        contents = list(map(self.read, self.files))
        for path in self.files:
            damage(path)
        self.cluster.larder("scrub", "--wait")
        wait_for("the files are intact",
                 lambda: all(map(os.path.exists, self.files))
                         and list(map(self.read, self.files)) == contents)
        self.verify(self.cluster)
        self.rebuild(self.cluster)
        self.assertEqual(text(self.read_back(self.other, versioning=""), "Status"), "Enabled")
        self.read_back(self.object_key)
        self.is_locked(self.version)

    def check_protected_until_set_again(self):
        c = self.cluster
        self.assertEqual(self.read_back(self.object_key).body, b"value")
        self.ok(self.s3.put(self.object_key, tagging("t"), tagging=""))
        self.assertIn(b"lock was lost",
                      self.expect(self.s3.delete(self.object_key, versionId=self.version), 503).body)
        self.expect(self.s3.put(self.other + "/k", b"overwritten"), 503)
        self.expect(c.delete(self.other + "/k"), 503)
        self.run_tool(c, 1, "verify")

        self.ok(self.hold("ON"))
        self.is_locked(self.version)
        self.ok(self.s3.put(self.other, versioning("Enabled"), versioning=""))
        self.has(self.other + "/k", b"value")
        self.verify(c)

    def test_a_rebuild_finds_them_only_in_the_quarantine(self):
        self.cluster.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.assertIn("in quarantine", self.rebuild(self.cluster, 1))
        self.check_protected_until_set_again()
        self.rebuild(self.cluster)
        self.assertEqual(text(self.read_back(self.other, versioning=""), "Status"), "Enabled")

    def test_deleting_a_setting_replaces_lost_settings_with_credentials_too(self):
        c = self.cluster
        c.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.rebuild(c, 1)
        c.master.stop()
        c.master.argv += credentials(self)
        c.start_master()
        admin = endpoint_of(c.master, account=ROOT)
        self.patiently(lambda: admin.delete(self.other, lifecycle=""), 204)
        self.ok(admin.get(self.other, versioning=""))

    def test_lost_tags_do_not_lift_a_users_deny(self):
        c = self.cluster
        c.master.stop()
        self.quarantine(self.files)
        self.wait_gone(self.files)
        self.rebuild(c, 1)

        secret = {"StringEquals": {"s3:ExistingObjectTag/t": "secret"}}
        rules = policy(statement("s3:*", "*"),
                       statement("s3:GetObject", "*", Effect="Deny", Condition=secret))
        c.master.stop()
        c.master.argv += ["--credentials", file_with(
            "root pw admin\nann pw download #+iam policies=p\n"
            f"policy#p unused download #+iam document={rules.replace(' ', '')}\n")]
        c.start_master()
        self.s3, ann = (endpoint_of(c.master, account=(name, "pw")) for name in ("root", "ann"))

        self.assertEqual(self.read_back(self.object_key).body, b"value")
        self.assertIn(b"tags were lost", self.expect(ann.get(self.object_key), 403).body)
        self.ok(self.hold("OFF"))
        self.ok(self.s3.put(self.object_key + "-copy", None, {"x-amz-copy-source": self.object_key}))
        self.assertEqual([ann.get(key).status for key in (self.object_key, self.object_key + "-copy")],
                         [403, 403])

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
        c, plain = self.cluster, self.plain_bucket("/plain")
        again, lost = plain + "/again", plain + "/lost"

        def tag(key):
            self.ok(self.s3.put(key, b"value", {"x-amz-tagging": "t=first"}))
            self.ok(self.s3.put(key, tagging("changed"), tagging=""))
            paths = files_of(c, SIDECARS + key)
            self.assertEqual(len(paths), 1)
            return paths

        paths = tag(again) + tag(lost)
        self.quarantine(paths)
        wait_for("the sidecars are rewritten",
                 lambda: c.master.log_text().count("rewrite-from-index") >= 2
                         and all(map(os.path.exists, paths)))
        c.wait_idle()
        for key in (again, lost):
            self.expect(self.s3.delete(key), 204)
        c.wait_idle()
        self.ok(self.s3.put(again, b"value", {"x-amz-tagging": "t=second"}))
        paths = tag(lost)
        c.master.stop()
        self.quarantine(paths)
        self.wait_gone(paths)
        self.rebuild(c, 1)
        self.assertEqual(self.tags(again), ["second"])
        self.assertEqual(self.tags(lost), [])


class DeletedSidecars(RebuildTest):
    def restore_with_a_leftover(self):
        """The delete is acknowledged before the janitor removes the sidecar or stores its tombstone."""
        c = self.store(volumes=2, replicas=2)
        version = self.put()
        self.ok(self.s3.put(self.object_key, tagging("changed"), tagging=""))
        c.settle()
        c.volumes[0].stop()
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        backup, _ = self.backup(c)
        self.lose_index(c)
        c.volumes[1].stop()
        for path in glob.glob(c.volumes[1].dir + "/*/.larder/tombstones/*/*/*"):
            if key_of_path("/".join(path.split("/")[-3:]))[0].endswith(b"s"):
                os.remove(path)
        start_together(c.volumes)
        self.assertTrue(files_of(c, SIDECARS + self.object_key))
        self.start_restored(c, backup)
        return c

    def test_a_restore_removes_one_that_the_janitor_had_not_reached(self):
        c = self.restore_with_a_leftover()
        self.assertNotIn("uncertain", self.repair(c))
        c.settle()
        self.assertEqual(files_of(c, SIDECARS + self.object_key), [])
        self.verify(c)
