"""`larder offsite restore` brings back objects and settings, loses nothing newer, and exposes nothing.

Most tests here write a *mirror*, the copy of earlier releases, because that is cheaper than making a copy. It
is a directory with a folder for each bucket, and the buckets' settings in @larder/settings.json. A bucket
that the restore creates stays closed to S3 clients until its settings are applied. A token contains the
access key for a restore. test_offsite_restore_history.py tests what only the lists of a copy can bring back.

A Host is a home directory with an environment for commands, and perhaps a store. The policy
PUBLIC_BUT_PRIVATE lets everyone read the bucket `site`, but denies site/private/ to the access key `app`.
SETTINGS["site"] has that policy, CORS rules, a quota, and a lifecycle rule that expires tmp/ after 7 days.
DEMANDS_SSE_C refuses uploads to `sealed` without a client's encryption key, which sse_c_headers() supplies.
"""
import base64
import datetime
import fcntl
import gzip
import json
import os
import re
import time

import kinds
from access import Secret, file_with
from client_keys import sse_c_headers
from harness import file_path, free_port
from kinds import succeeded
from masters import MastersTest
from offsite_drill import (DEMANDS_SSE_C, ODD_NAMES, PUBLIC_BUT_PRIVATE, SETTINGS, VERSIONING, Drill, Host,
                           configure, needs_rclone, new_directory, policy, statement, xml)
from s3 import b64, endpoint_of, text, texts, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest
from supervised import ServerTest

OLD_SECONDS = kinds.OLD_MS // 1000
UNLESS_SECRET = {"StringNotEquals": {"s3:ExistingObjectTag/class": "secret"}}


def write_copy(target, *names, **settings):
    """Writes a mirror in which each object contains "saved". Each keyword gives a bucket's settings."""
    files = dict.fromkeys(names, "saved")
    if settings:
        files["@larder/settings.json"] = json.dumps(
            [{"bucket": bucket, **documents} for bucket, documents in settings.items()])
    for name, content in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).write_text(content)
        os.utime(target / name, (OLD_SECONDS, OLD_SECONDS))  # rclone sets the time of a finished file.


@needs_rclone
class Disaster(Drill, ServerTest):
    """Runs the tests of Drill in offsite_drill.py, which copy a store, destroy it, and restore it."""

    KINDS = [*kinds.SMALL_KINDS, *(kind for kind in kinds.KINDS if kind.name == "unequal parts")]

    def setUp(self):
        super().setUp()
        self.safe = new_directory(self)

    def new_host(self):
        return Host(self)

    def copy_again(self, host, unit):
        host.larder("offsite", "run", "--once")


@needs_rclone
class Restore(ServerTest):
    """Each test has a `host` with a store, its client `s3`, and an empty directory `target`.

    Most tests write the copy themselves, which is cheaper than making one. configure() creates a bucket with
    the given settings."""

    def setUp(self):
        super().setUp()
        self.host = Host(self).start_store()
        self.s3 = self.host.s3
        self.target = new_directory(self)

    def restore(self, *args, **options):
        return self.host.larder("offsite", "restore", "--from", self.target, *args, **options)

    def contents(self, bucket):
        return {name: self.s3.get(f"/{bucket}/{name}").body
                for name in texts(succeeded(self.s3.get("/" + bucket)), "Contents/Key")}

    def test_a_new_bucket_needs_consent_and_gets_its_settings(self):
        app = self.host.s3_as(self.host.add_key("app"))
        write_copy(self.target, "site/private/x", "site/y", site=SETTINGS["site"])

        # Neither a restore without --yes nor a dry run creates the bucket.
        output = self.restore(exit_status=1)
        self.assertRegex(output, '(?s)Days: 7.*"Allow".*--yes')

        output = self.restore("--dry-run", "--yes")
        self.assertIn("add 2 objects", output)
        self.expect(self.s3.get("/site"), 404)

        self.restore("--yes")
        self.expect(app.get("/site/private/x"), 403)
        anonymous = self.host.s3_as(account=None)
        self.expect(anonymous.get("/site/y"), 200)
        self.expect(self.s3.get("/site", lifecycle=""), 200)

    def test_a_bucket_can_be_opened_without_an_object_that_fails(self):
        write_copy(self.target, "site/private/x", "site/y", site={"policy": PUBLIC_BUT_PRIVATE})
        # This attribute is an invalid encryption label, which the store refuses.
        os.setxattr(self.target / "site/y", "user.larder-encrypted", b"corrupt")
        output = self.restore("--yes", exit_status=1)
        self.assertRegex(output, "(?s)not restored: /site/y.*site with --settings-only")
        self.expect(self.s3.get("/site"), 403)

        self.restore("site", "--settings-only", "--yes")
        self.assertEqual(self.contents("site"), {"private/x": b"saved"})
        self.assertEqual(self.s3.get("/site", policy="").body.decode(), PUBLIC_BUT_PRIVATE)

    def test_only_overwrite_replaces_an_object(self):
        write_copy(self.target, "docs/absent", "docs/newer", "docs/same", "docs/lost")
        configure(self.s3, "docs", {})
        tag = {"x-amz-tagging": "a=b"}
        succeeded(self.s3.put("/docs/newer", b"newer", tag))
        succeeded(self.s3.put("/docs/same", b"saved", tag))
        succeeded(self.s3.put("/docs/lost", b"later", tag))
        # The store loses the only replica of this object.
        os.unlink(f"{self.host.server / 'disk'}/volume{file_path('/docs/lost')}")

        output = self.restore("docs", exit_status=1)
        self.assertIn("differs: /docs/newer", output)
        self.assertIn("unreadable: /docs/lost", output)
        self.assertEqual(self.s3.get("/docs/newer").body, b"newer")
        self.assertEqual(self.s3.get("/docs/absent").body, b"saved")

        # --overwrite replaces the differing object and the unreadable one.
        output = self.restore("docs", "--overwrite", "--yes")
        self.assertIn("Restored 2 objects", output)
        self.assertEqual(list(self.contents("docs").values()), [b"saved"] * 4)
        # The identical object still has its tag, so it was not written again.
        self.assertEqual(self.s3.get("/docs/same").headers["x-amz-tagging-count"], "1")

    def test_a_key_with_control_characters_is_printed_in_a_form_that_restores_it(self):
        shown = "/docs/a%0A%1B%5B31m"
        self.host.larder("put", shown, "-", data="saved")
        self.host.larder("offsite", "setup", self.target, "--nightly")

        self.host.larder("put", shown, "-", data="other")
        self.host.larder("put", shown + "2", "-", data="later")
        self.assertRegex(self.restore("--dry-run"), f"(?s): {shown}\n.*: {shown}2\n")
        self.assertIn(f"it differs: {shown}\n", self.restore())
        self.restore(shown, "--overwrite", "--yes")
        self.assertEqual(self.host.larder("get", shown), "saved")

        (file,) = self.target.glob("docs/a*")
        file.unlink()
        output = self.host.larder("offsite", "check", exit_status=1)
        self.assertIn(f"missing in the copy: {shown}\n", output)

    def test_a_half_written_file_replaces_nothing(self):
        write_copy(self.target, "docs/half", docs={})
        # rclone sets a file's time after it has written the file, so a file whose last change was a write is
        # unfinished. The old time of the settings shows that this mirror has kept its times.
        (self.target / "docs/half").write_text("saved")
        (self.target / "@larder/copy.json").write_text(json.dumps({"store": "0" * 16}))
        configure(self.s3, "docs", {})
        succeeded(self.s3.put("/docs/half", b"saved, and the rest"))

        output = self.restore("--overwrite", "--yes", exit_status=1)
        self.assertIn("corrupt in the copy: /docs/half", output)
        self.assertEqual(self.contents("docs"), {"half": b"saved, and the rest"})

        # After `cp -r`, no file has the time that rclone gave it.
        succeeded(self.s3.put("/docs/half", b"new"))
        settings = self.target / "@larder/settings.json"
        settings.write_text(settings.read_text())
        output = self.restore("--overwrite", "--yes")
        self.assertRegex(output, "(?s)'cp -a'.*Restored 1 object")

    def test_a_file_that_a_power_cut_has_truncated_replaces_nothing(self):
        # rclone has given the file the time in the object's metadata.
        write_copy(self.target, "docs/x", docs={})
        configure(self.s3, "docs", {})
        succeeded(self.s3.put("/docs/x", b"saved, and the rest", {"x-amz-meta-mtime": f"{OLD_SECONDS}.5"}))

        self.assertIn("incomplete in the copy: /docs/x", self.restore("--overwrite", "--yes", exit_status=1))
        self.assertEqual(self.contents("docs"), {"x": b"saved, and the rest"})

    def test_overwrite_also_replaces_objects_in_a_bucket_with_versioning(self):
        write_copy(self.target, "docs/absent", "docs/newer")
        configure(self.s3, "docs", {"versioning": VERSIONING})
        succeeded(self.s3.put("/docs/newer", b"newer"))

        output = self.restore("--overwrite", "--yes")
        self.assertIn("Unless the copy was set up by hand", output)
        self.assertNotIn("rclone", output)
        self.assertEqual(self.contents("docs"), {"absent": b"saved", "newer": b"saved"})

    def set_up_copy_of_a_confidential_object(self):
        configure(self.s3, "docs", {})
        succeeded(self.s3.put("/docs/x", b"confidential"))
        self.host.larder("offsite", "setup", self.target, "--nightly")

    def test_a_store_without_access_keys_gets_no_objects(self):
        self.set_up_copy_of_a_confidential_object()
        handmade_copy = new_directory(self)
        write_copy(handmade_copy, "site/private/x", site={"policy": PUBLIC_BUT_PRIVATE})
        open_host = Host(self).start_open_store()

        for copy in self.target, handmade_copy:
            output = open_host.larder("offsite", "restore", "--from", copy, "--yes", exit_status=1)
            self.assertIn("has no access keys", output)

        self.assertNotIn("/x", open_host.larder("ls", "/"))

    def test_an_unrelated_store_needs_yes_and_can_revoke_the_token(self):
        self.set_up_copy_of_a_confidential_object()
        other = Host(self).start_store()
        other.larder("put", "unrelated/y", "-", data="y")
        token = other.token("--restore")

        # Without --yes, nothing is restored.
        output = self.restore(data=token, exit_status=1)
        self.assertIn("this store is not empty", output)
        self.expect(other.s3.get("/docs"), 404)

        # With --yes, the restore succeeds, and names a command that revokes its token.
        output = self.restore("--yes", data=token)
        revocation = re.search("'larder (key remove .*?)'", output)[1]
        other.larder(*revocation.split())
        output = self.restore("--yes", data=token, exit_status=1)
        self.assertIn("get a new token", output)

    def test_a_path_selects_a_folder_or_an_object(self):
        odd = f"{ODD_NAMES[0]}/{ODD_NAMES[0]}"
        write_copy(self.target, "docs/a/1", "docs/ab", "docs/b/a/2", "docs/" + odd, "docs2/x")

        # The folder docs/a does not include the object docs/ab, and that object is no folder.
        self.restore("s3://docs/a", "--yes")
        self.restore("/docs/" + odd)
        output = self.restore("docs/ab/", exit_status=1)
        self.assertIn("nothing at /docs/ab/", output)
        self.assertEqual(set(self.contents("docs")), {"a/1", odd})
        self.expect(self.s3.get("/docs2"), 404)

        # A directory inside the copy needs --copy-of, which says where its files belong.
        self.target /= "docs2"
        output = self.restore("--yes", exit_status=1)
        self.assertIn("--copy-of", output)
        self.restore("--copy-of", "docs/c/")
        self.assertEqual(set(self.contents("docs")), {"a/1", odd, "c/x"})

    def test_an_existing_bucket_needs_its_protection_and_keeps_its_settings(self):
        write_copy(self.target, "site/private/x",
                   site={"policy": PUBLIC_BUT_PRIVATE, "versioning": VERSIONING})
        configure(self.s3, "site", {})
        succeeded(self.s3.put("/site/new", b"new"))
        output = self.restore("--yes", exit_status=1)
        self.assertEqual(self.contents("site"), {"new": b"new"})

        # The refusal shows the Deny that the bucket needs.
        shown_statement = re.search(r'{.*"Deny".*}', output)[0]
        deny = policy(json.loads(shown_statement))
        configure(self.s3, "site", {"policy": deny})
        output = self.restore()
        self.assertIn("differ from the copy: versioning, policy", output)
        self.assertEqual(self.contents("site"), {"new": b"new", "private/x": b"saved"})
        self.assertEqual(self.s3.get("/site", policy="").body.decode(), deny)
        self.assertIsNone(text(self.s3.get("/site", versioning=""), "Status"))

    def test_an_empty_bucket_gets_its_settings_or_stops_the_restore(self):
        write_copy(self.target, "docs/x", docs={"versioning": VERSIONING})

        # The saved settings must not lift the bucket's own Deny.
        configure(self.s3, "docs", {"policy": policy(statement("Deny", "GetObject", "docs/private/*"))})
        output = self.restore("--yes", exit_status=1)
        self.assertIn("a Deny or public access block that the copy lacks", output)

        # A token cannot close the bucket.
        configure(self.s3, "docs", {"policy": policy(statement("Allow", "GetObject", "docs/*"))})
        output = self.restore("--yes", data=self.host.token("--restore"), exit_status=1)
        self.assertRegex(output, "empty bucket /docs/.*on the store's machine")

        # An administrator can, and must confirm that the bucket loses its policy.
        self.assertRegex(self.restore(exit_status=1), "(?s)instead of its present policy.*--yes")
        self.assertEqual(self.contents("docs"), {})
        self.restore("--yes")
        self.assertEqual(self.contents("docs"), {"x": b"saved"})
        self.assertEqual(text(self.s3.get("/docs", versioning=""), "Status"), "Enabled")
        self.expect(self.s3.get("/docs", policy=""), 404)

        # A token suffices for an empty bucket that has nothing to gain.
        succeeded(self.s3.delete("/docs/x", versionId=self.s3.head("/docs/x").headers["x-amz-version-id"]))
        self.restore(data=self.host.token("--restore"))
        self.assertEqual(self.contents("docs"), {"x": b"saved"})

    def test_an_object_of_a_mirror_gets_the_default_retention(self):
        write_copy(self.target, "sealed/x", sealed=SETTINGS["sealed"])
        self.restore("--yes")
        self.assertEqual(self.s3.head("/sealed/x").headers[kinds.MODE], "GOVERNANCE")

    def test_a_mirror_that_is_kept_by_hand_must_be_stopped(self):
        write_copy(self.target, "docs/x", docs={})
        (self.host.home / "offsite.env").write_text(f"SOURCE=store:\nTARGET={self.target}\n")

        with open(self.host.home / "offsite.lock", "w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)  # The running job has this lock.
            output = self.host.larder("offsite", "restore", exit_status=1)
        self.assertRegex(output, "would delete the objects.*systemctl disable --now")
        self.expect(self.s3.get("/docs"), 404)

        self.host.larder("offsite", "restore")
        self.assertEqual(self.contents("docs"), {"x": b"saved"})

    def test_a_policy_that_depends_on_tags_stops_the_restore(self):
        grant = statement("Allow", "GetObject", "docs/*", Condition=UNLESS_SECRET)
        write_copy(self.target, "docs/x", docs={"policy": policy(grant)})
        output = self.restore("--yes", exit_status=1)
        self.assertIn("depend on objects' tags", output)
        self.expect(self.s3.get("/docs"), 404)

        # A user's policy on tags stops the restore too.
        del grant["Principal"]
        (self.host.home / "policy").write_text(policy(grant))
        self.host.larder("key", "policy", "set", "untagged", self.host.home / "policy")
        output = self.restore("--yes", exit_status=1)
        self.assertIn("depend on tags: untagged", output)

        # --without-tags restores the objects, but not the grant.
        output = self.restore("--yes", "--without-tags", exit_status=1)
        self.assertIn("stricter policy", output)
        self.assertEqual(self.contents("docs"), {"x": b"saved"})
        anonymous = self.host.s3_as(account=None)
        self.expect(anonymous.get("/docs/x"), 403)

    def test_refused_settings_are_named(self):
        rule = xml("Queue", "arn:minio:sqs::hook:webhook") + xml("Event", "s3:ObjectCreated:*")
        write_copy(self.target, "site/private/x", site={
            "policy": PUBLIC_BUT_PRIVATE,
            "publicAccessBlock": xml("PublicAccessBlockConfiguration/BlockPublicPolicy", "true"),
            "notification": xml("NotificationConfiguration/QueueConfiguration", rule)})

        output = self.restore("--yes", exit_status=1)
        self.assertRegex(output, "(?s)no webhook target.*only its Deny")
        self.assertEqual(self.contents("site"), {"private/x": b"saved"})

        # The bucket blocks public policies, but the policy's Deny applies.
        app = self.host.s3_as(self.host.add_key("app"))
        self.expect(app.get("/site/private/x"), 403)

    def test_the_token_deletes_nothing_and_configures_no_existing_bucket(self):
        configure(self.s3, "site", {})
        _, _, encoded = self.host.token("--restore").partition(":")
        token = json.loads(base64.b64decode(encoded))
        restorer = self.host.s3_as((token["access_key"], token["secret_key"]))

        # The token's access key can upload, and is listed with its date of expiry.
        succeeded(restorer.put("/site/x", b"x"))
        self.assertRegex(self.host.larder("key", "list"), token["access_key"] + r" .* \d{4}-\d\d-\d\d")

        # It can neither delete nor publish an object, nor change a setting.
        self.expect(restorer.delete("/site/x"), 403)
        self.expect(restorer.put("/site/x", None, {"x-amz-acl": "public-read"}, acl=""), 403)
        self.expect(restorer.put("/site", PUBLIC_BUT_PRIVATE.encode(), create_with_policy=""), 409)
        for name, document in SETTINGS["site"].items():
            self.expect(restorer.put("/site", document.encode(), **{name: ""}), 403)

        # A bucket's Deny applies to it too.
        configure(self.s3, "sealed", {"policy": DEMANDS_SSE_C})
        self.expect(restorer.put("/sealed/plain", b"x"), 403)

    def test_ciphertext_returns_into_a_bucket_that_demands_encryption(self):
        configure(self.s3, "sealed", {"policy": DEMANDS_SSE_C})
        for name in "x", "y":
            succeeded(self.s3.put("/sealed/" + name, b"secret", sse_c_headers()))
        self.host.larder("offsite", "setup", self.target, "--nightly")
        succeeded(self.s3.delete("/sealed/x"))
        output = self.restore("--at", "1d", exit_status=1)
        self.assertIn("no state that old", output)

        self.host.larder("offsite", "restore")
        self.assertEqual(self.s3.get("/sealed/x", sse_c_headers()).body, b"secret")

    def test_the_second_site_trusts_its_own_store_when_it_extracts_files(self):
        site = Host(self).start_store()
        configure(site.s3, "copy", {})
        succeeded(site.s3.put("/copy/docs/x", b"saved"))
        site.define_remote("own", site.s3)

        site.larder("offsite", "restore", "--from", "own:copy", "--to", self.target)
        self.assertEqual((self.target / "docs/x").read_bytes(), b"saved")

    def test_an_earlier_state_is_restored_from_an_encrypted_copy_with_versioning(self):
        site = Host(self).start_store()
        packed = gzip.compress(b"first")
        configure(site.s3, "copy", {"versioning": VERSIONING})
        self.host.define_vault(site)
        configure(self.s3, "docs", {})
        configure(self.s3, "gone", {"versioning": VERSIONING})
        for name in "a/deleted", "a/changed", "b":
            succeeded(self.s3.put("/docs/" + name, b"first", {"x-amz-meta-draft": "1"}))
        succeeded(self.s3.put("/gone/x", packed, {"content-encoding": "gzip"}))
        self.host.larder("offsite", "setup", "vault:", "--nightly")

        # After this moment, objects are changed and deleted, and so is a bucket.
        then = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
        time.sleep(1)  # A listing's times have whole seconds.
        succeeded(self.s3.put("/docs/a/changed", b"second"))
        for key in "/docs/a/deleted", "/docs/b":
            succeeded(self.s3.delete(key))
        only_version = self.s3.head("/gone/x").headers["x-amz-version-id"]
        succeeded(self.s3.delete("/gone/x", versionId=only_version))
        succeeded(self.s3.delete("/gone"))
        self.host.larder("offsite", "run", "--once")

        # A restore with --at brings back the earlier state.
        self.host.larder("offsite", "restore", "docs/a/", "--at", then, "--overwrite", "--yes")
        self.assertEqual(self.contents("docs"), {"a/deleted": b"first", "a/changed": b"first"})
        self.assertEqual(self.s3.head("/docs/a/changed").headers["x-amz-meta-draft"], "1")

        # The deleted bucket returns with its settings, and its object is still compressed.
        self.host.larder("offsite", "restore", "gone", "--at", then)
        self.assertEqual(self.contents("gone"), {"x": packed})
        self.assertEqual(text(self.s3.get("/gone", versioning=""), "Status"), "Enabled")

        # If the remote has a wrong password, the message names that cause.
        self.host.run("rclone", "config", "password", "vault", "password=wrong")
        output = self.host.larder("offsite", "restore", exit_status=1)
        self.assertIn("passphrase", output)


@needs_rclone
class SeveralMasters(ShardsTest, MastersTest):
    cluster_class = S3Masters

    def setUp(self):
        super().setUp()
        self.secret = Secret()
        self.access = [*self.secret.options, "--credentials", file_with("owner pw keys\nanonymous - admin\n")]

    def restore_through(self, master, other):
        """Restores with a token that names only `master`, and checks the result on both masters."""
        host = Host(self)
        target = new_directory(self)
        names = [f"site/{number}" for number in range(20)]
        write_copy(target, *names, site=SETTINGS["site"])

        host.env |= {"LARDER_MASTER": master.url, "LARDER_SECRET_FILE": self.secret.path}
        prefix, _, encoded = host.token("--restore").partition(":")
        token = json.loads(base64.b64decode(encoded)) | {"masters": master.url}
        host.larder("offsite", "restore", "--from", target, "--yes",
                    data=f"{prefix}:{b64(json.dumps(token).encode())}")

        for server in master, other:
            s3 = endpoint_of(server, account=("owner", "pw"))
            self.assertEqual({s3.get("/" + name).body for name in names}, {b"saved"})
            self.assertEqual(s3.get("/site", policy="").body.decode(), PUBLIC_BUT_PRIVATE)

    def test_a_restore_works_through_a_second_shard(self):
        cluster = self.new_store(**with_endpoint(*self.access, volume_options=self.secret.options))
        second_shard = cluster.join(["--s3", str(free_port()), *self.access])

        self.restore_through(second_shard, other=cluster.master)

    def test_a_restore_works_through_a_follower(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=self.access,
                                   volume_options=self.secret.options)
        leader, follower = cluster.leader_and_follower(("owner", "pw"))
        self.restore_through(follower, leader)
