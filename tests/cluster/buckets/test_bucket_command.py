"""`larder bucket` lists, creates, changes and removes buckets, through the same settings as S3.

`self.s3` is an S3 client, and `self.bucket` is the path of a new bucket, which begins with a slash. The
client's keywords become query parameters, so acl="" sends ?acl.
"""
import base64
import hashlib
import json
import re
import urllib.parse

from access import Secret, basic, file_with
from harness import Cluster, fetch
from masters import MastersTest
from s3 import S3Test, endpoint_of, with_endpoint
from shards import Shards, ShardsTest
from waiting import wait_for

# Each line has an access key, its secret key, its permissions, and any prefixes to which it is limited. The
# access key "anonymous" applies to requests without credentials.
ACCOUNTS = ("root secret admin\nreader secret read\nowner secret admin /owned/\n"
            "partial secret read /listed/a/\nanonymous - download,write /by-account/ /by-prefix/in/\n")


def md5_header(body):
    return {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()}


def login_as(access_key):
    """Returns the options with which `larder` uses one of the ACCOUNTS."""
    return "--credentials", file_with(access_key + " secret\n")


class BucketCommandTest(S3Test):
    default_login = ()

    def run_bucket(self, *args, user=None, **options):
        """Runs `larder bucket` with the access key `user`, or else with `default_login`."""
        login = login_as(user) if user else self.default_login
        return self.cluster.run_larder(*login, "bucket", *args, **options)

    def listing(self, *args, user=None):
        """Waits until the totals are current, and returns the buckets by name."""
        def page_if_current():
            page = self.run_bucket("--json", *args, user=user).json()
            return page if page["current"] else None

        page = wait_for("the totals are current", page_if_current, every=0.3)
        return {bucket["name"]: bucket for bucket in page["buckets"]}

    def settings(self, name):
        """Returns the S3 document of each setting, or None for a setting that the bucket lacks."""
        return self.run_bucket(name, "--json").json()["settings"]


class SecuredTest(BucketCommandTest):
    """The tests share a store with the ACCOUNTS, and act as root. `self.name` is the new bucket's name."""

    @classmethod
    def setUpClass(cls):
        cls.secret = Secret()
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), *cls.secret.options,
                                              volumes=1, volume_options=cls.secret.options))
        cls.default_login = login_as("root")

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=("root", "secret"))
        self.name = self.bucket.removeprefix("/")

    def put_document(self, path, text, **query):
        self.expect(self.s3.put(path, text.encode(), md5_header(text.encode()), **query), 200, 204)

    def get_document(self, path, **query):
        return self.ok(self.s3.get(path, **query)).body.decode()

    def set_public_access_block(self, path, switch, value="true"):
        document = (f"<PublicAccessBlockConfiguration><{switch}>{value}</{switch}>"
                    "</PublicAccessBlockConfiguration>")
        self.put_document(path, document, publicAccessBlock="")

    def assert_public_state(self, name, *, reasons, is_writable):
        """Checks why the command calls the bucket public, and whether everyone may write to it."""
        shown = self.run_bucket(name, "--json").json()
        self.assertEqual(shown["public"], reasons)
        self.assertEqual(shown["public_writes"], is_writable)

    def test_a_bucket_is_private_only_while_no_object_is_public(self):
        self.ok(self.s3.put(self.bucket + "/private", b"a"))
        self.ok(self.s3.put(self.bucket + "/shared", b"a", {"x-amz-grant-read": "id=reader"}))
        shown = self.run_bucket(self.name)
        self.assertTrue(shown.stdout.endswith("Public: no\n"), shown)
        self.assertEqual(shown.stderr, "")

        self.ok(self.s3.put(self.bucket + "/shared", None, {"x-amz-acl": "public-read"}, acl=""))

        self.assertIn("Public: yes (ACL of an object)\n", self.run_bucket(self.name).stdout)
        self.assertRegex(self.run_bucket().stdout, rf"\n{self.name} .* yes \(ACL of an object\)\n")
        self.assert_public_state(self.name, reasons=["object-acl"], is_writable=False)

    def test_a_bucket_whose_objects_cannot_be_examined_is_private_only_if_it_ignores_their_acls(self):
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucketVersions",
                "Resource": f"arn:aws:s3:::{self.name}"}
        self.put_document(self.bucket, json.dumps({"Statement": [deny]}), policy="")

        shown = self.run_bucket(self.name)
        self.assertTrue(shown.stdout.endswith("Public: not by its settings\n"), shown)
        self.assertIn("not all examined", shown.stderr)
        self.assert_public_state(self.name, reasons=None, is_writable=None)

        self.set_public_access_block(self.bucket, "IgnorePublicAcls")

        shown = self.run_bucket(self.name)
        self.assertTrue(shown.stdout.endswith("Public: no\n"), shown)
        self.assertEqual(shown.stderr, "")

    def test_a_bucket_with_too_many_acls_to_examine_is_not_called_private(self):
        most_acls_examined = 500
        for number in range(most_acls_examined + 1):
            self.ok(self.s3.put(f"{self.bucket}/{number}", b"", {"x-amz-grant-read": "id=reader"}))
        later_bucket = self.name + "-later"
        self.run_bucket(later_bucket, "--create")

        self.assertIn("Public: not by its settings\n", self.run_bucket(self.name).stdout)

        # The large bucket does not keep the list from examining the buckets after it.
        table = self.run_bucket().stdout
        self.assertRegex(table, rf"\n{self.name} .* not by its settings\n{later_bucket} .* no\n")

    def test_a_policy_that_admits_everyone_from_some_addresses_makes_a_bucket_public(self):
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject",
                     "Resource": f"arn:aws:s3:::{self.name}/*",
                     "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}
        self.put_document(self.bucket, json.dumps({"Statement": [statement]}), policy="")

        self.assert_public_state(self.name, reasons=["policy-addresses"], is_writable=True)

    def test_a_new_bucket_gets_every_setting_and_loses_it_again(self):
        name = "create"  # The command must not mistake this name for an action.
        path = "/" + name
        anonymous = endpoint_of(self.cluster.master)
        ten_gib = 10 << 30

        # The values have unusual spellings, which the command must accept.
        report = self.run_bucket(name, "--create", "--retention", "Compliance: 2 Years",
                                 "--quota", "10 GB", "--expire", "30", "--expire-old", "1w",
                                 "--cors", "HTTPS://App.example:443/", "--public").stdout
        for sentence in ("created the bucket create\n", "quota: 10 GiB.", "versioning: on.",
                         "not even an admin", "expiry: 30 days.", "remain as old versions"):
            self.assertIn(sentence, report)

        # S3 and the command show the settings, and the CORS rule applies.
        self.assertIn(f"<Bytes>{ten_gib}<", self.get_document(path, quota=""))
        self.assertIn("Enabled", self.get_document(path, versioning=""))
        self.assertIn("<Mode>COMPLIANCE</Mode><Years>2<", self.get_document(path, object_lock=""))
        self.assertIn("<Days>30<", self.get_document(path, lifecycle=""))
        self.assertIn("<NoncurrentDays>7<", self.get_document(path, lifecycle=""))
        self.assertRegex(self.run_bucket(name).stdout,
                         r"Quota: 10 GiB \(.*\)\nEncryption: not configured\nPublic: yes \(policy\)\n")
        preflight = {"Origin": "https://app.example", "Access-Control-Request-Method": "PUT"}
        self.ok(anonymous.request("OPTIONS", path + "/a", None, preflight))

        # If one change is impossible, no other is made.
        refusal = self.run_bucket(name, "--quota", "1G", "--versioning", "off", exit_status=1)
        self.assertIn("object lock", refusal.stderr)
        self.assertIn(str(ten_gib), self.settings(name)["quota"])

        # A new object expires, and anyone can read it, but not list the bucket.
        self.run_bucket(name, "--retention", "none")
        upload = self.ok(self.s3.put(path + "/a", b"a"))
        self.assertIn("x-amz-expiration", upload.headers)
        self.assertEqual(self.ok(anonymous.get(path + "/a")).body, b"a")
        self.expect(anonymous.get(path), 403)

        # Each setting can be turned off again.
        self.run_bucket(name, "--quota=OFF", "--expire=OFF", "--expire-old=OFF", "--cors=OFF", "--public=OFF")
        self.expect(anonymous.get(path + "/a"), 403)
        settings = self.settings(name)
        for setting in ("quota", "lifecycle", "cors", "policy"):
            self.assertIsNone(settings[setting], setting)
        self.assertNotIn("Rule", settings["object-lock"])

    def test_creating_an_existing_bucket_fails_and_changes_nothing(self):
        self.ok(self.s3.put(self.bucket + "/a", b"a"))

        refusal = self.run_bucket(self.name, "--create", "--expire", "1", exit_status=1)

        self.assertIn("already exists", refusal.stderr)
        self.assertIsNone(self.settings(self.name)["lifecycle"])

    def test_an_invalid_name_is_refused(self):
        refusal = self.run_bucket("My_Photos", "--create", exit_status=1)

        self.assertIn("3 to 63 characters", refusal.stderr)

    def test_only_an_empty_bucket_is_removed(self):
        self.ok(self.s3.put(self.bucket + "/a", b"a"))
        refusal = self.run_bucket(self.name, "--remove", exit_status=1)
        self.assertIn("larder rm -r", refusal.stderr)

        self.expect(self.s3.delete(self.bucket + "/a"), 204)
        self.run_bucket(self.name, "--remove")
        self.expect(self.s3.head(self.bucket), 404)

    def test_a_removed_bucket_cannot_be_changed(self):
        self.run_bucket(self.name, "--remove")

        refusal = self.run_bucket(self.name, "--versioning", "on", exit_status=1)

        self.assertIn("does not exist", refusal.stderr)

    def test_turning_off_what_was_never_on_configures_nothing(self):
        before = self.settings(self.name)

        self.run_bucket(self.name, "--versioning=off", "--retention=off", "--expire=off", "--expire-old=off",
                        "--cors=off", "--public=off", "--quota=off")

        self.assertEqual(self.settings(self.name), before)

    def test_an_expiry_without_versioning_comes_with_a_warning(self):
        report = self.run_bucket(self.name, "--expire", "5d")

        self.assertIn("destroyed for good", report.stdout)

    def test_turning_versioning_off_suspends_it(self):
        self.run_bucket(self.name, "--versioning", "ON")

        self.run_bucket(self.name, "--versioning", "off")

        self.assertIn("Suspended", self.settings(self.name)["versioning"])

    def test_other_rules_and_statements_stay(self):
        # An S3 client has set a lifecycle rule, a CORS rule and a policy. Some of their texts need escaping.
        self.put_document(self.bucket,
                          "<LifecycleConfiguration><Rule><ID>a &amp; é</ID><Prefix>&lt;tmp/</Prefix>"
                          "<Status>Enabled</Status><Expiration><Days>3</Days></Expiration></Rule>"
                          "</LifecycleConfiguration>", lifecycle="")
        self.put_document(self.bucket, "<CORSConfiguration><CORSRule><AllowedOrigin>http://b</AllowedOrigin>"
                          "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>", cors="")
        statement = {"Effect": "Deny", "Principal": {"AWS": ["reader"]}, "Action": "s3:GetObject",
                     "Resource": f'arn:aws:s3:::{self.name}/é"/*',
                     "Condition": {"Bool": {"aws:SecureTransport": False}}}
        self.put_document(self.bucket, json.dumps({"Id": "mine", "Statement": statement}), policy="")
        before = self.settings(self.name)

        # The command mentions the other rules. A second run replaces its own rules instead of adding more.
        self.run_bucket(self.name, "--expire", "8", "--cors", "http://a, *", "--public", "yes")
        report = self.run_bucket(self.name, "--expire", "9", "--cors", "http://a, *", "--public", "yes")
        for others in ("other lifecycle rules", "other CORS rules", "Deny statements"):
            self.assertIn(others, report.stdout)
        during = self.settings(self.name)
        self.assertEqual(during["lifecycle"].count("<Rule>"), 2)
        self.assertEqual(during["cors"].count("<AllowedOrigin>"), len(["http://b", "http://a", "*"]))
        self.assertEqual(len(json.loads(during["policy"])["Statement"]), 2)

        # Turning the settings off restores what was there. The exit status is 1, because a CORS rule still
        # applies.
        report = self.run_bucket(self.name, "--expire", "off", "--cors", "off", "--public", "off",
                                 exit_status=1)
        self.assertIn("allows GET from http://b", report.stderr)
        after = self.settings(self.name)
        self.assertEqual(after["lifecycle"], before["lifecycle"])
        self.assertEqual(after["cors"], before["cors"])
        self.assertEqual(json.loads(after["policy"]), {"Id": "mine", "Statement": [statement]})

    def test_the_anonymous_access_key_makes_a_bucket_public_unless_that_is_blocked(self):
        # The anonymous access key reaches all of the bucket by-account, and a prefix in the bucket by-prefix.
        for name, reason in {"by-account": "anonymous", "by-prefix": "anonymous-prefix"}.items():
            self.run_bucket(name, "--create")
            self.assert_public_state(name, reasons=[reason], is_writable=True)
            self.assertNotIn("private", self.run_bucket(name).stdout)
            self.assertIn(">true<", self.get_document("/" + name, policyStatus=""))

            refusal = self.run_bucket(name, "--public", "off", exit_status=1)
            self.assertEqual(refusal.stdout, "")
            self.assertIn("larder key remove anonymous", refusal.stderr)
        self.assertRegex(self.run_bucket().stdout, r"by-account .* yes, writable \(anonymous access key\)\n")

        self.set_public_access_block("/by-prefix", "RestrictPublicBuckets")
        self.assert_public_state("by-prefix", reasons=[], is_writable=False)

    def test_a_public_access_block_makes_the_command_refuse_public_and_change_nothing(self):
        self.set_public_access_block(self.bucket, "RestrictPublicBuckets")

        refusal = self.run_bucket(self.name, "--versioning", "--public", exit_status=1)

        self.assertIn("public access block", refusal.stderr)
        self.assertIsNone(self.settings(self.name)["versioning"])

    def test_a_public_access_block_with_a_capitalized_value_counts_too(self):
        self.set_public_access_block(self.bucket, "RestrictPublicBuckets", value="True")

        refusal = self.run_bucket(self.name, "--public", exit_status=1)

        self.assertIn("public access block", refusal.stderr)

    def test_an_acl_and_a_policy_each_make_a_bucket_public(self):
        self.assert_public_state(self.name, reasons=[], is_writable=False)

        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read"}, acl=""))
        self.assert_public_state(self.name, reasons=["acl"], is_writable=False)

        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject",
                     "Resource": f"arn:aws:s3:::{self.name}/in/*"}
        self.put_document(self.bucket, json.dumps({"Statement": [statement]}), policy="")
        self.assert_public_state(self.name, reasons=["policy", "acl"], is_writable=True)

        # The command has set neither, so it only names them.
        refusal = self.run_bucket(self.name, "--public", "off", exit_status=1)
        self.assertRegex(refusal.stderr, "another statement.*Its ACL")

        self.set_public_access_block(self.bucket, "IgnorePublicAcls")
        self.assert_public_state(self.name, reasons=["policy"], is_writable=True)

    def test_the_list_shows_what_the_access_key_may_see(self):
        self.run_bucket("listed", "--create", "--versioning", "--quota", "1M")
        self.assertEqual(self.listing()["listed"]["objects"], 0)  # This count will be outdated.
        self.ok(self.s3.put("/listed/a/x", b"old"))
        self.ok(self.s3.put("/listed/a/x", b"newer"))
        self.begin_multipart("/listed/open", [b"part"])  # This multipart upload stays unfinished.

        # The table may show an outdated count only if it marks it, with ~ or ?.
        table = self.run_bucket()
        shown_objects = re.search(r"^listed +(\S+)", table.stdout, re.M)[1]
        self.assertIn(shown_objects, ("1", "?", "~1"), table)
        if shown_objects != "1":
            self.assertIn("counted", table.stderr)

        # An administrator sees all totals.
        expected = {"name": "listed", "objects": 1, "bytes": len(b"newer"), "version_bytes": len(b"old"),
                    "upload_bytes": len(b"part"), "has_unsized": False, "quota": 1 << 20, "versioning": "on",
                    "public": [], "public_writes": False}
        buckets = self.listing()
        self.assertEqual(buckets["listed"], expected)
        self.assertEqual(buckets[self.name]["bytes"], 0)
        self.assertRegex(self.run_bucket().stdout, r"\nlisted +~?1 +~?5B +~?3B +~?4B +1.0M +on +no\n")

        # A reader does not see the uploads.
        self.assertEqual(self.listing(user="reader")["listed"], {**expected, "upload_bytes": None})

        # An access key for a prefix sees only that bucket, and neither totals nor all objects' ACLs.
        no_totals = {"objects": None, "bytes": None, "version_bytes": None, "upload_bytes": None}
        not_examined = {"public": None, "public_writes": None}
        self.assertEqual(self.listing(user="partial"), {"listed": {**expected, **no_totals, **not_examined}})
        self.assertIn("may not list all of it", self.run_bucket(user="partial").stderr)
        summary_of_prefix = self.cluster.url + "/admin/buckets/?summary&prefix=a/"
        self.expect(fetch("GET", summary_of_prefix, None, basic("partial:secret")), 400)

        # The quota's usage, 5 + 3 + 4 bytes, is shown only to those who see all of it.
        self.assertRegex(self.run_bucket("listed").stdout, r"\nQuota: 1 MiB \(~?12B used\)\n")
        self.assertIn("Quota: 1 MiB (usage not known)\n", self.run_bucket("listed", user="reader").stdout)

        # A quota can be set below the usage, and the command then points that out.
        report = self.run_bucket("listed", "--quota", "1")
        self.assertIn("quota: 1 byte.", report.stdout)
        self.assertRegex(self.run_bucket("listed").stdout,
                         r"\nQuota: 1 byte \(~?12B used, over the quota\)\n")

    def test_ls_suggests_a_slash_only_if_that_would_help_a_limited_access_key(self):
        """The access key "owner" may list /owned/, but neither /owned nor /other/."""
        refusal = self.cluster.run_larder(*login_as("owner"), "ls", "owned", exit_status=1)
        self.assertIn("'larder ls /owned/'", refusal.stderr)

        refusal = self.cluster.run_larder(*login_as("owner"), "ls", "other", exit_status=1)
        self.assertNotIn("'larder ls /other/'", refusal.stderr)

    def test_a_failure_names_what_was_not_applied(self):
        # "owner" administers only this bucket, but a quota needs `admin` for the whole store.
        failure = self.run_bucket("owned", "--create", "--quota", "1G", "--versioning", "on", user="owner",
                                  exit_status=1)

        self.assertEqual(failure.stdout, "created the bucket owned\n")
        self.assertRegex(failure.stderr,
                         "whole store. Failed: quota. Not attempted: versioning. The bucket exists")
        self.assert_only_an_acl("owned")

    def test_a_reader_can_change_nothing(self):
        self.run_bucket(self.name, "--public", "on", user="reader", exit_status=1)
        self.run_bucket(self.name, "--versioning", "on", user="reader", exit_status=1)

        self.assert_only_an_acl(self.name)

    def assert_only_an_acl(self, name):
        """Every bucket has an ACL."""
        present = [setting for setting, document in self.settings(name).items() if document]
        self.assertEqual(present, ["acl"])

    def test_invalid_options_change_nothing(self):
        # Each row has the options, and a part of the error message.
        cases = [(["--expire", "0"], "use 'off'"),
                 (["--expire", "12h"], "number of days"),
                 (["--expire-old", "9" * 30], "--expire-old: "),
                 (["--expire", ""], "period"),
                 (["--quota", "lots"], "is not a size"),
                 (["--quota", "10", "GB"], "quotes"),
                 (["--cors", "app.example"], "lacks a scheme"),
                 (["--cors", "https://a/page"], "has a path"),
                 (["--cors", "https://a<b"], "host name"),
                 (["--retention", "compliance"], "such as 30d"),
                 (["--retention", "1", "--versioning", "off"], "needs versioning"),
                 (["--public", "maybe"], "neither"),
                 (["--remove"], "cannot be combined")]
        for options, cause in cases:
            with self.subTest(options):
                refusal = self.run_bucket("never-made", "--create", *options, exit_status=2)
                self.assertIn(cause, refusal.stderr)

        self.expect(self.s3.head("/never-made"), 404)

    def test_create_needs_a_name(self):
        refusal = self.run_bucket("--create", exit_status=2)

        self.assertIn("name is missing", refusal.stderr)

    def test_the_cluster_secret_signs_the_document(self):
        self.default_login = self.secret.options
        self.run_bucket(self.name, "--quota", "5k")

        signed_document = b"<BucketQuota><Bytes>1</Bytes></BucketQuota>"
        other_document = b"<BucketQuota><Bytes>2</Bytes></BucketQuota>"
        target = f"/admin/buckets{self.bucket}?quota"
        url = self.cluster.url + target
        headers = md5_header(signed_document)
        headers.update(self.secret.sign("PUT", urllib.parse.urlsplit(url).netloc, target, headers))

        # Another document does not match the MD5, and another MD5 does not match the signature.
        self.assert_s3_error(fetch("PUT", url, other_document, headers), 400, "BadDigest")
        self.expect(fetch("PUT", url, other_document, headers | md5_header(other_document)), 403)
        self.assertIn(f">{5 * 1024}<", self.settings(self.name)["quota"])


class ShardTest(BucketCommandTest, ShardsTest):
    def test_the_command_works_through_each_shard_and_lists_over_a_thousand_buckets(self):
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        self.cluster = store
        store.join([])  # This adds a second shard, with no further options.
        self.use_new_bucket(store.master)
        # A native PUT creates its bucket.
        names = ["many", "many-a", *(f"many{number:03d}" for number in range(999))]
        for name in names:
            self.expect(store.put(f"/{name}/x", "1"), 201)

        # The first master passes on a change of tags, whichever shard has the object.
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        for shard in store.shards:
            key = store.key_of(shard, self.bucket + "/key")
            self.ok(self.s3.put(key, b"123"))
            self.ok(fetch("PUT", f"{store.url}/admin/buckets{key}?tagging", tags, md5_header(tags)))
            self.assertIn(b"<Value>b<", self.ok(self.s3.get(key, tagging="")).body)

        # A setting can be changed through either shard.
        for shard, days in zip(store.shards, ("1", "2"), strict=True):
            self.run_bucket(self.bucket, "-m", shard.url, "--expire", days)
            lifecycle = self.ok(self.s3.get(self.bucket, lifecycle="")).body.decode()
            self.assertIn(f"<Days>{days}<", lifecycle)

        # The listing has all of the 1,002 buckets in order, and adds up the bytes on both shards.
        sizes = [(name, bucket["bytes"]) for name, bucket in self.listing().items()]
        self.assertEqual(sizes[0], (self.bucket.removeprefix("/"), 2 * len(b"123")))
        self.assertEqual(sizes[1:], [(name, 1) for name in names])

        # This store has no access keys, so no bucket can be private.
        refusal = self.run_bucket(self.bucket, "--public", "off", exit_status=1)
        self.assertIn("has no access keys", refusal.stderr)


class FollowerTest(BucketCommandTest, MastersTest):
    def test_a_follower_passes_changes_on(self):
        self.cluster = self.new_masters(masters=2, etcds=1, volumes=1)
        self.cluster.writer()  # This waits until there is a leader.
        at_follower = ("-m", self.cluster.followers()[0].url)

        def run_at_follower(*args, **options):
            return self.cluster.run_larder(*at_follower, *args, **options)

        self.run_bucket("photos", *at_follower, "--create", "--expire", "3")
        self.assertIn("Days: 3\n", self.run_bucket("photos", *at_follower).stdout)
        self.assertEqual(list(self.listing(*at_follower)), ["photos"])

        # Commands for objects and versions work too. These hide "a", and overwrite and delete "b".
        run_at_follower("put", "photos/a", data=b"data")
        run_at_follower("put", "photos/b", data=b"data")
        run_at_follower("unlink", "photos/a")
        run_at_follower("bucket", "photos", "--versioning", "on")
        run_at_follower("put", "photos/b", data=b"data")
        run_at_follower("rm", "photos/b")

        # These bring both objects back, and leave only their current versions.
        run_at_follower("undo", "-r", "photos")
        run_at_follower("undo", "photos/b")
        run_at_follower("rm", "-ry", "--old-versions", "photos")
        versions = run_at_follower("ls", "--versions", "photos/").stdout.splitlines()
        states = [line.split()[1] for line in versions]
        self.assertEqual(states, ["current", "current"])

        run_at_follower("rm", "-ry", "--versions", "photos")
        self.run_bucket("photos", *at_follower, "--remove")
