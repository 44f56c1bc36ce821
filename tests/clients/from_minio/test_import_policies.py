"""`larder import --bucket-policies-only` corrects what 1.3.0 copied from a real MinIO, and nothing else.

Release 1.3.0 copied bucket policies verbatim, although some mean something else in larder. The import now
translates them. It replaces a policy that is still the verbatim copy, and keeps any other unless it gets
--overwrite-settings.

`self.source` is MinIO, and `self.s3` is larder's root user. run_import() checks the exit status, and its
other keywords are counts that the import's summary must show.
"""

import json

from command_runner import run_command
from fixtures import Fixture
from harness import BIN
from imported_users import policy, statement
from importing import WITH_LOCK, ImportTest, tagging
from real_minio import Minio, mc_environment
from s3 import S3, texts
from s3_stores import ANN, ROOT, credentials

RELEASE_1_3 = "bcd1197c"  # This is a commit.
POLICIES_ONLY = "--bucket-policies-only"
REPLACE = "--replace-settings"
OVERWRITE = "--overwrite-settings"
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

    def start_larder(self, release=None):
        store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1, release=release)
        self.master_url = store.url
        self.anonymous = S3(self.s3.port)
        return store

    def create_in_minio(self, name, *statements):
        """Creates a bucket with the object `key`, and with a policy if there are statements."""
        self.put_at_source("/" + name)
        self.put_at_source(f"/{name}/key", b"v")
        if statements:
            self.put_at_source("/" + name, document(*statements), policy="")

    def import_with_1_3(self, name):
        """Starts a store into which release 1.3.0 has imported the buckets. `name` selects the fixture."""
        fixture = Fixture(self, RELEASE_1_3, "minio-" + name)
        store = self.start_larder(release=fixture.programs)
        if fixture.is_new:
            self.run_import(*self.minio.import_options, programs=fixture.programs)
        fixture.load(store)
        store.restart_as(BIN)

    def block_public_access(self, bucket, setting):
        body = f"<PublicAccessBlockConfiguration><{setting}>true</{setting}></PublicAccessBlockConfiguration>"
        self.ok(self.s3.put(bucket, body.encode(), publicAccessBlock=""))

    def policy_of(self, bucket):
        """Returns the text of the bucket's policy in larder, or None if it has none."""
        response = self.s3.get(bucket, policy="")
        return response.body if response.status == 200 else None

    def test_the_summary_names_refused_locks(self):
        self.start_larder()
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault", document(for_all("Allow", "PutObject", "vault/*")), policy="")
        self.run_import()

        output = self.run_import(POLICIES_ONLY, unchanged=1)

        self.assertIn("vault: anonymous requests that set a lock", output)

    def test_mc_closes_a_translated_policy(self):
        self.start_larder()
        self.create_in_minio("site", for_all("Allow", "GetObject", "site/*"),
                             for_all("Deny", "GetObject", "site/private"))
        self.put_at_source("/site/private", b"secret")
        self.run_import()

        # These are an anonymous client of each store, and a user of larder without access to the bucket.
        strangers = S3(self.source.port), self.anonymous, S3(self.s3.port, ANN)
        for stranger in strangers:
            self.ok(stranger.get("/site/key"))
            self.expect(stranger.get("/site/private"), 403)

        # The same command closes the bucket in both stores.
        close = "anonymous", "set", "none", "store/site"
        self.minio.mc(*close)
        environment = mc_environment(self, self.minio.dir, f"http://127.0.0.1:{self.s3.port}", *ROOT)
        run_command("mc", *close, env=environment)
        for stranger in strangers:
            self.expect(stranger.get("/site/key"), 403)

    def test_a_store_in_use_gets_only_its_verbatim_policies_replaced(self):
        self.create_in_minio("site", for_all("Allow", "GetObject GetObjectVersion", "site/*"),
                             for_all("Deny", "GetObject", "site/private"))
        self.put_at_source("/site", VERSIONING, versioning="")
        self.put_at_source("/site/private", b"secret")
        self.create_in_minio("locked", for_all("Deny", "*", "locked/*"))
        self.create_in_minio("named", statement("Allow", "GetObject", "named/*", Principal={"AWS": ["ann"]}))
        for name in "closed", "edited", "gone":
            self.create_in_minio(name, for_all("Allow", "GetObject", name + "/*"))
        for name in "own", "plain":
            self.create_in_minio(name)
        self.import_with_1_3("buckets")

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
        changed_in_larder = "/closed", "/edited", "/own"
        verbatim = "/site", "/locked", "/named"
        before = {name: self.policy_of(name) for name in changed_in_larder + verbatim}
        versions = self.versions("/site")

        # A dry run changes nothing. The unchanged bucket is /plain, which has no policy in either store.
        output = self.run_import(POLICIES_ONLY, "--dry-run", status=1, to_replace=len(verbatim),
                                 kept=len(changed_in_larder), unchanged=1)
        self.assertIn("would replace the policy of /site/\n  old: " + before["/site"].decode(), output)
        output = self.run_import(POLICIES_ONLY, OVERWRITE, "--dry-run", to_replace=len(before))
        self.assertRegex(output, "would replace the policy of /closed/\n  old: none\n  new: .*Allow")
        self.assertEqual({name: self.policy_of(name) for name in before}, before)

        # A run replaces only the policies that nobody has changed in larder.
        output = self.run_import(POLICIES_ONLY, status=1, replaced=len(verbatim),
                                 kept=len(changed_in_larder), errors=0)
        self.assertIn("skipped /gone/", output)
        self.run_import(POLICIES_ONLY, "site", "locked", "named", replaced=0, unchanged=len(verbatim))
        self.expect(self.anonymous.get("/site/private", versionId=version), 403)
        self.ok(self.anonymous.get("/site/key"))
        self.ok(self.s3.get("/locked/key"))
        # The translation has dropped the only statement, which names a user.
        self.assertIsNone(self.policy_of("/named"))
        for name in changed_in_larder:
            self.assertEqual(self.policy_of(name), before[name])

        # Only with --overwrite-settings does it replace the others too. It still touches nothing else.
        self.run_import(POLICIES_ONLY, REPLACE, status=1, replaced=0, kept=len(changed_in_larder))
        self.run_import(POLICIES_ONLY, OVERWRITE, replaced=len(changed_in_larder))
        self.ok(self.anonymous.get("/closed/key"))
        self.assertEqual(self.versions("/site"), versions)
        self.expect(self.s3.head("/gone"), 404)
        self.expect(self.s3.head("/plain/key"), 404)
        self.expect(self.s3.get("/plain", lifecycle=""), 404)
        self.ok(self.s3.get("/own", tagging=""))

    def test_the_advised_command_adds_an_allow_for_addresses(self):
        """The import leaves out an Allow that depends on aws:SourceIp, and prints a command that adds it."""
        local = {"IpAddress": {"aws:SourceIp": ["127.0.0.0/8"]}}
        self.create_in_minio("lan", for_all("Allow", "GetObject", "lan/*", Condition=local))
        self.import_with_1_3("lan")
        self.run_import(POLICIES_ONLY, status=1, replaced=1, errors=1)
        self.expect(self.anonymous.get("/lan/key"), 403)

        # A second run still prints the advice.
        output = self.run_import(POLICIES_ONLY, status=1, errors=1)
        _, _, advice = output.partition("run 'larder import ")
        arguments, _, _ = advice.partition("'")
        *options, url, bucket = arguments.split()
        self.assertIn(POLICIES_ONLY, options)

        self.run_import(*options, bucket, url=url, replaced=1)
        self.ok(self.anonymous.get("/lan/key"))

    def test_a_public_access_block_still_closes_the_bucket(self):
        self.create_in_minio("shut", for_all("Allow", "GetObject", "shut/*"),
                             for_all("Deny", "GetObject", "shut/private"))
        self.import_with_1_3("shut")
        self.block_public_access("/shut", "RestrictPublicBuckets")

        self.run_import(POLICIES_ONLY, replaced=1)

        self.expect(self.anonymous.get("/shut/key"), 403)

    def test_a_policy_whose_bucket_has_left_the_source_is_reported_and_kept(self):
        self.create_in_minio("left", for_all("Allow", "*", "left/*"))
        self.import_with_1_3("left")
        self.minio.mc("rb", "--force", "store/left")
        self.ok(self.s3.put("/ours"))  # MinIO lacks this bucket too, but it has no policy to check.
        before = self.policy_of("/left")

        for options in (), (REPLACE,):
            output = self.run_import(POLICIES_ONLY, *options, status=1, not_checked=1, replaced=0, errors=0)
            self.assertIn("could not check the policy of /left/", output)
        self.assertEqual(self.policy_of("/left"), before)

        # Removing the policy ends the report.
        self.expect(self.s3.delete("/left", policy=""), 204)
        self.run_import(POLICIES_ONLY, not_checked=0)

    def test_it_names_the_same_differences_as_a_full_import(self):
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault", document(for_all("Allow", "PutObject", "vault/*")), policy="")
        self.import_with_1_3("vault")

        def differences(output):
            return {line for line in output.splitlines() if " vault: anonymous" in line}

        full_import = self.run_import("--dry-run", *self.minio.import_options)
        policies_only = self.run_import(POLICIES_ONLY)

        self.assertIn("requests that set a lock", "".join(differences(full_import)))
        self.assertEqual(differences(policies_only), differences(full_import))

    def assert_import_fails_and_keeps_the_policy(self, bucket):
        before = self.policy_of("/" + bucket)
        self.assertIsNotNone(before)

        self.run_import(POLICIES_ONLY, REPLACE, bucket, status=1, replaced=0, errors=1)

        self.assertEqual(self.policy_of("/" + bucket), before)

    def test_the_old_policy_stays_if_larder_refuses_the_new_policy(self):
        self.create_in_minio("blocked", for_all("Allow", "GetObject", "blocked/*"),
                             for_all("Deny", "GetObject", "blocked/private"))
        self.import_with_1_3("blocked")
        self.block_public_access("/blocked", "BlockPublicPolicy")

        self.assert_import_fails_and_keeps_the_policy("blocked")

    def test_the_policy_stays_if_the_source_lacks_the_named_bucket(self):
        self.start_larder()
        self.ok(self.s3.put("/ours"))
        self.expect(self.s3.put("/ours", document(for_all("Deny", "DeleteObject", "ours/*")), policy=""), 204)

        self.assert_import_fails_and_keeps_the_policy("ours")

    def test_options_for_objects_and_users_are_refused(self):
        self.start_larder()
        for option in "--delete", "--overwrite", "--users=/dev/null", "--minio-data=/dev/null":
            output = self.run_import(POLICIES_ONLY, option, status=2)
            self.assertIn("cannot be combined", output)
