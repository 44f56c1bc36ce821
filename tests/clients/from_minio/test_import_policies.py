"""`larder import --bucket-policies-only` corrects what 1.3.0 copied from a real MinIO, and nothing else.

Release 1.3.0 copied bucket policies verbatim, although some mean something else in larder. The import now
translates them. It replaces a policy that is still the verbatim copy, and keeps any other unless it gets
--replace-settings.

`self.source` is MinIO, and `self.s3` is larder. put_at_source() sends a PUT to MinIO. run_import() checks the exit
status, and its other keywords are counts that the import's summary must show.
"""

import json

from command_runner import run_command
from harness import build_release
from imported_users import policy, statement
from importing import WITH_LOCK, ImportTest, tagging
from real_minio import Minio, mc_environment
from s3 import S3, texts
from s3_stores import ANN, ROOT, credentials

POLICIES_ONLY, REPLACE = "--bucket-policies-only", "--replace-settings"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
EXPIRY = (b"<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>"
          b"<Filter><Prefix></Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule>"
          b"</LifecycleConfiguration>")


def for_all(effect, actions, resource, **more):
    return statement(effect, actions, resource, Principal={"AWS": ["*"]}, **more)


def document(*statements):
    return json.dumps(policy(*statements)).encode()


class Policies(ImportTest):
    def setUp(self):
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master_url = self.start_s3_store(*credentials(self), account=ROOT, volumes=1).url
        self.anonymous = S3(self.s3.port)

    def give_bucket(self, name, *statements):
        self.put_at_source("/" + name)
        self.put_at_source(f"/{name}/key", b"v")
        if statements:
            self.put_at_source("/" + name, document(*statements), policy="")

    def import_earlier(self):
        """Imports everything with release 1.3.0."""
        self.run_import(*self.minio.import_options, programs=build_release("bcd1197c"))

    def policy_of(self, bucket):
        """Returns the text of the bucket's policy in larder, or False if it has none."""
        response = self.s3.get(bucket, policy="")
        return response.status == 200 and response.body

    def test_the_summary_names_refused_locks(self):
        self.expect(self.source.put("/vault", b"", {"x-amz-bucket-object-lock-enabled": "true"}), 200)
        self.put_at_source("/vault", document(for_all("Allow", "PutObject", "vault/*")), policy="")
        self.run_import()
        self.assertIn("vault: anonymous requests that set a lock",
                      self.run_import(POLICIES_ONLY, unchanged=1))

    def test_mc_closes_a_translated_policy(self):
        self.give_bucket("site", for_all("Allow", "GetObject", "site/*"),
                         for_all("Deny", "GetObject", "site/private"))
        self.put_at_source("/site/private", b"secret")
        self.run_import()
        strangers = S3(self.source.port), self.anonymous, S3(self.s3.port, ANN)
        for stranger in strangers:
            self.ok(stranger.get("/site/key"))
            self.expect(stranger.get("/site/private"), 403)
        close = "anonymous", "set", "none", "store/site"
        self.minio.mc(*close)
        environment = mc_environment(self, self.minio.dir, f"http://127.0.0.1:{self.s3.port}", *ROOT)
        run_command("mc", *close, env=environment)
        for stranger in strangers:
            self.expect(stranger.get("/site/key"), 403)

    def test_a_store_that_is_in_use(self):
        self.give_bucket("site", for_all("Allow", "GetObject GetObjectVersion", "site/*"),
                         for_all("Deny", "GetObject", "site/private"))
        self.put_at_source("/site", VERSIONING, versioning="")
        self.put_at_source("/site/private", b"secret")
        self.give_bucket("locked", for_all("Deny", "*", "locked/*"))
        self.give_bucket("named", statement("Allow", "GetObject", "named/*", Principal={"AWS": ["ann"]}))
        for name in "closed", "edited", "gone":
            self.give_bucket(name, for_all("Allow", "GetObject", name + "/*"))
        for name in "own", "plain":
            self.give_bucket(name)
        self.import_earlier()
        # The verbatim policies are wrong in larder: one reveals a private version, and one locks out root.
        version = texts(self.s3.get("/site", versions="", prefix="private"), "Version/VersionId")[0]
        self.ok(self.anonymous.get("/site/private", versionId=version))
        self.expect(self.s3.get("/locked/key"), 403)

        # Both stores change after the earlier import.
        for path in "/plain/key", "/gone/key", "/gone":
            self.expect(self.s3.delete(path), 204)
        self.expect(self.s3.delete("/closed", policy=""), 204)
        for name in "edited", "own":
            self.expect(self.s3.put("/" + name, document(for_all("Allow", "GetObject", name + "/public/*")),
                                    policy=""), 204)
        self.expect(self.s3.put("/own", tagging(b"ours"), tagging=""), 200, 204)
        self.put_at_source("/site/key", b"newer")
        self.put_at_source("/plain", EXPIRY, lifecycle="")
        kept, replaced = ("/closed", "/edited", "/own"), ("/site", "/locked", "/named")
        before, versions = {name: self.policy_of(name) for name in kept + replaced}, self.versions("/site")

        # A dry run changes nothing.
        output = self.run_import(POLICIES_ONLY, "--dry-run", status=1, to_replace=3, kept=3, unchanged=1)
        self.assertIn("would replace the policy of /site/\n  old: " + before["/site"].decode(), output)
        self.assertRegex(self.run_import(POLICIES_ONLY, REPLACE, "--dry-run", to_replace=6),
                         "would replace the policy of /closed/\n  old: none\n  new: .*Allow")
        self.assertEqual({name: self.policy_of(name) for name in before}, before)

        # A run replaces only the policies that nobody has changed in larder.
        self.assertIn("skipped /gone/",
                      self.run_import(POLICIES_ONLY, status=1, replaced=3, kept=3, errors=0))
        self.run_import(POLICIES_ONLY, "site", "locked", "named", replaced=0, unchanged=3)
        self.expect(self.anonymous.get("/site/private", versionId=version), 403)
        self.ok(self.anonymous.get("/site/key"))
        self.ok(self.s3.get("/locked/key"))
        # The translation has dropped the only statement, which names a user.
        self.assertFalse(self.policy_of("/named"))
        for name in kept:
            self.assertEqual(self.policy_of(name), before[name])

        # With --replace-settings it replaces the others too, but still touches nothing else.
        self.run_import(POLICIES_ONLY, REPLACE, replaced=3)
        self.ok(self.anonymous.get("/closed/key"))
        self.assertEqual(self.versions("/site"), versions)
        self.expect(self.s3.head("/gone"), 404)
        self.expect(self.s3.head("/plain/key"), 404)
        self.expect(self.s3.get("/plain", lifecycle=""), 404)
        self.ok(self.s3.get("/own", tagging=""))

    def test_the_advice_about_addresses(self):
        """The import leaves out an Allow that depends on aws:SourceIp, and prints a command that adds it."""
        local = {"IpAddress": {"aws:SourceIp": ["127.0.0.0/8"]}}
        self.give_bucket("lan", for_all("Allow", "GetObject", "lan/*", Condition=local))
        self.import_earlier()
        self.run_import(POLICIES_ONLY, status=1, replaced=1, errors=1)
        self.expect(self.anonymous.get("/lan/key"), 403)
        advice = self.run_import(POLICIES_ONLY, status=1, errors=1).partition("run 'larder import ")[2]
        *options, url, bucket = advice.partition("'")[0].split()
        self.assertIn(POLICIES_ONLY, options)
        self.assertIn("skip it if you have closed the bucket", advice)
        self.run_import(*options, bucket, url=url, replaced=1)
        self.ok(self.anonymous.get("/lan/key"))

    def test_a_public_access_block_still_closes_the_bucket(self):
        self.give_bucket("shut", for_all("Allow", "GetObject", "shut/*"),
                         for_all("Deny", "GetObject", "shut/private"))
        self.import_earlier()
        self.ok(self.s3.put("/shut", b"<PublicAccessBlockConfiguration><RestrictPublicBuckets>true"
                            b"</RestrictPublicBuckets></PublicAccessBlockConfiguration>",
                            publicAccessBlock=""))
        self.run_import(POLICIES_ONLY, replaced=1)
        self.expect(self.anonymous.get("/shut/key"), 403)

    def test_a_policy_whose_bucket_has_left_the_source(self):
        self.give_bucket("left", for_all("Allow", "*", "left/*"))
        self.import_earlier()
        self.minio.mc("rb", "--force", "store/left")
        self.ok(self.s3.put("/ours"))
        before = self.policy_of("/left")
        for options in (), (REPLACE,):
            output = self.run_import(POLICIES_ONLY, *options, status=1, not_checked=1, replaced=0, errors=0)
            self.assertIn("could not check the policy of /left/", output)
        self.assertEqual(self.policy_of("/left"), before)
        self.expect(self.s3.delete("/left", policy=""), 204)
        self.run_import(POLICIES_ONLY, not_checked=0)

    def test_it_names_the_same_differences_as_a_full_import(self):
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault", document(for_all("Allow", "PutObject", "vault/*")), policy="")
        self.import_earlier()
        full, only = ({line for line in self.run_import(*options).splitlines() if " vault: anonymous" in line}
                      for options in (("--dry-run", *self.minio.import_options), (POLICIES_ONLY,)))
        self.assertIn("requests that set a lock", "".join(full))
        self.assertEqual(only, full)

    def test_a_failure_leaves_the_policy(self):
        self.give_bucket("blocked", for_all("Allow", "GetObject", "blocked/*"),
                         for_all("Deny", "GetObject", "blocked/private"))
        self.import_earlier()
        self.ok(self.s3.put("/blocked", b"<PublicAccessBlockConfiguration><BlockPublicPolicy>true"
                            b"</BlockPublicPolicy></PublicAccessBlockConfiguration>", publicAccessBlock=""))
        self.ok(self.s3.put("/ours"))
        self.expect(self.s3.put("/ours", document(for_all("Deny", "DeleteObject", "ours/*")), policy=""), 204)
        # larder refuses the new policy of the first bucket, and the source lacks the second bucket.
        for name in "blocked", "ours":
            before = self.policy_of("/" + name)
            self.run_import(POLICIES_ONLY, REPLACE, name, status=1, replaced=0, errors=1)
            self.assertEqual(self.policy_of("/" + name), before)
        for option in "--delete", "--overwrite", "--users=/dev/null", "--minio-data=/dev/null":
            self.assertIn("cannot be combined", self.run_import(POLICIES_ONLY, option, status=2))
