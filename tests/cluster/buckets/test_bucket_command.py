"""`larder bucket` lists, creates, changes and removes buckets, through the same settings as S3.

enter(MASTER) makes `self.s3` a client of that master, and creates a new `self.bucket`, which begins with a
slash. The client's keywords become query parameters, so acl="" sends ?acl.
"""
import base64
import hashlib
import json

from access import Secret, basic, file_with
from harness import Cluster, build_release, fetch, from_release
from masters import MastersTest
from s3 import S3Test, endpoint_of, with_endpoint
from shards import Shards, ShardsTest
from waiting import wait_for

# Each line has an access key, its secret key, its permissions, and any prefixes to which it is limited. The
# access key "anonymous" applies to requests without credentials.
ACCOUNTS = ("root secret admin\nreader secret read\nowner secret admin /owned/\n"
            "partial secret read /listed/a/\nanonymous - download,write /by-account/ /by-prefix/in/\n")
PUBLIC_ACCESS_BLOCK = "<PublicAccessBlockConfiguration><{0}>true</{0}></PublicAccessBlockConfiguration>"
# These are the commits of two earlier releases.
TOO_OLD_RELEASE, RELEASE_1_5 = "d51e1cb", "4fd1e56f"


def md5_header(body):
    return {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()}


class BucketCommandTest(S3Test):
    login = ()

    def run_bucket(self, *args, user=None, **options):
        """Runs `larder bucket` with the access key `user`, or else with the test's login."""
        login = ("--credentials", file_with(user + " secret\n")) if user else self.login
        return self.cluster.run_larder(*login, "bucket", *args, **options)

    def listing(self, *args, user=None):
        """Waits until the totals are current, and returns the buckets by name."""
        def current():
            page = self.run_bucket("--json", *args, user=user).json()
            return page["current"] and page
        page = wait_for("the totals are current", current, every=0.3)
        return {bucket["name"]: bucket for bucket in page["buckets"]}

    def settings(self, name):
        return self.run_bucket(name, "--json").json()["settings"]


class SecuredTest(BucketCommandTest):
    @classmethod
    def setUpClass(cls):
        cls.secret = Secret()
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), *cls.secret.options,
                                              volumes=1, volume_options=cls.secret.options))
        cls.login = ("--credentials", file_with("root secret\n"))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=("root", "secret"))
        self.name = self.bucket[1:]

    def put_document(self, path, text, **query):
        self.expect(self.s3.put(path, text.encode(), md5_header(text.encode()), **query), 200, 204)

    def public_state(self, name):
        """Returns the reasons why the bucket is public, and whether everyone may write to it."""
        shown = self.run_bucket(name, "--json").json()
        return shown["public"], shown["public_writes"]

    def test_a_pipe_gets_the_note_about_acls_if_they_apply(self):
        """The note says that the ACLs of the objects were not examined. It goes to stderr."""
        shown = self.run_bucket(self.name)
        self.assertTrue(shown.stdout.endswith("Public: no\n"), shown)
        self.assertIn("were not examined", shown.stderr)

        self.put_document(self.bucket, PUBLIC_ACCESS_BLOCK.format("IgnorePublicAcls"), publicAccessBlock="")
        self.assertEqual(self.run_bucket(self.name).stderr, "")

    def test_a_new_bucket_gets_every_setting_and_loses_it_again(self):
        # The bucket's name is "create". The values have unusual spellings, which the command must accept.
        report = self.run_bucket("create", "--create", "--retention", "Compliance: 2 Years",
                                 "--quota", "10 GB", "--expire", "30", "--expire-old", "1w",
                                 "--cors", "HTTPS://App.example:443/", "--public").stdout
        for sentence in ("created the bucket create\n", "quota: 10 GiB.", "versioning: on.",
                         "not even an admin", "expiry: 30 days.", "remain as old versions"):
            self.assertIn(sentence, report)

        # S3 and the command show the settings, and the CORS rule applies.
        for setting, part in (("quota", f"<Bytes>{10 << 30}<"), ("versioning", "Enabled"),
                              ("object-lock", "<Mode>COMPLIANCE</Mode><Years>2<"),
                              ("lifecycle", "<Days>30<"), ("lifecycle", "<NoncurrentDays>7<")):
            self.assertIn(part, self.ok(self.s3.get("/create", **{setting: ""})).body.decode())
        self.assertRegex(self.run_bucket("create").stdout,
                         r"Quota: 10 GiB \(.*\)\nEncryption: not configured\nPublic: yes \(policy\)\n")
        nobody = endpoint_of(self.cluster.master)
        preflight = {"Origin": "https://app.example", "Access-Control-Request-Method": "PUT"}
        self.ok(nobody.request("OPTIONS", "/create/a", None, preflight))

        # If one change is impossible, no other is made.
        self.assertIn("object lock",
                      self.run_bucket("create", "--quota", "1G", "--versioning", "off", exit_status=1).stderr)
        self.assertIn(str(10 << 30), self.settings("create")["quota"])

        # The expiry and the public access work, and each setting can be turned off again.
        self.run_bucket("create", "--retention", "none")
        self.assertIn("x-amz-expiration", self.ok(self.s3.put("/create/a", b"a")).headers)
        self.assertEqual(self.ok(nobody.get("/create/a")).body, b"a")
        self.expect(nobody.get("/create"), 403)
        names = ("quota", "expire", "expire-old", "cors", "public")
        self.run_bucket("create", *(f"--{name}=OFF" for name in names))
        self.expect(nobody.get("/create/a"), 403)
        settings = self.settings("create")
        self.assertEqual([settings[name] for name in ("quota", "lifecycle", "cors", "policy")], [None] * 4)
        self.assertNotIn("Rule", settings["object-lock"])

    def test_creating_and_removing(self):
        self.ok(self.s3.put(self.bucket + "/a", b"a"))
        self.assertIn("already exists",
                      self.run_bucket(self.name, "--create", "--expire", "1", exit_status=1).stderr)
        self.assertIsNone(self.settings(self.name)["lifecycle"])

        self.assertIn("larder rm -r", self.run_bucket(self.name, "--remove", exit_status=1).stderr)
        self.expect(self.s3.delete(self.bucket + "/a"), 204)
        self.run_bucket(self.name, "--remove")
        self.expect(self.s3.head(self.bucket), 404)

        self.assertIn("does not exist",
                      self.run_bucket(self.name, "--versioning", "on", exit_status=1).stderr)
        self.assertIn("3 to 63 characters", self.run_bucket("My_Photos", "--create", exit_status=1).stderr)

    def test_turning_off_what_was_never_on_configures_nothing(self):
        before = self.settings(self.name)
        names = ("versioning", "retention", "expire", "expire-old", "cors", "public", "quota")
        self.run_bucket(self.name, *(f"--{name}=off" for name in names))
        self.assertEqual(self.settings(self.name), before)

        self.assertIn("destroyed for good", self.run_bucket(self.name, "--expire", "5d").stdout)
        # Versioning that has once been on can only be suspended.
        self.run_bucket(self.name, "--versioning", "ON")
        self.run_bucket(self.name, "--versioning", "off")
        self.assertIn("Suspended", self.settings(self.name)["versioning"])

    def test_other_rules_and_statements_stay(self):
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

        # The command mentions the other rules, and a second run replaces its own rules instead of adding
        # more.
        for days in ("8", "9"):
            report = self.run_bucket(self.name, "--expire", days, "--cors", "http://a, *",
                                     "--public", "yes").stdout
        for others in ("other lifecycle rules", "other CORS rules", "Deny statements"):
            self.assertIn(others, report)
        during = self.settings(self.name)
        self.assertEqual(during["lifecycle"].count("<Rule>"), 2)
        self.assertEqual(during["cors"].count("<AllowedOrigin>"), 3)
        self.assertEqual(len(json.loads(during["policy"])["Statement"]), 2)

        # Turning the settings off restores what was there. The exit status is 1, because a CORS rule still
        # applies.
        self.assertIn("allows GET from http://b",
                      self.run_bucket(self.name, "--expire", "off", "--cors", "off", "--public", "off",
                                      exit_status=1).stderr)
        after = self.settings(self.name)
        self.assertEqual((after["lifecycle"], after["cors"]), (before["lifecycle"], before["cors"]))
        self.assertEqual(json.loads(after["policy"]), {"Id": "mine", "Statement": [statement]})

    def test_every_reason_to_be_public(self):
        # The anonymous access key reaches a whole bucket, or a prefix in it.
        for name, reason in (("by-account", "anonymous"), ("by-prefix", "anonymous-prefix")):
            self.run_bucket(name, "--create")
            self.assertEqual(self.public_state(name), ([reason], True))
            self.assertNotIn("private", self.run_bucket(name).stdout)
            self.assertIn(b">true<", self.ok(self.s3.get("/" + name, policyStatus="")).body)
            refusal = self.run_bucket(name, "--public", "off", exit_status=1)
            self.assertEqual(refusal.stdout, "")
            self.assertIn("larder key remove anonymous", refusal.stderr)
        self.assertRegex(self.run_bucket().stdout, r"by-account .* yes, writable \(anonymous access key\)\n")

        # A public access block overrides that, and makes the command refuse --public.
        self.put_document("/by-prefix", PUBLIC_ACCESS_BLOCK.format("RestrictPublicBuckets"),
                          publicAccessBlock="")
        self.assertEqual(self.public_state("by-prefix"), ([], False))
        self.assertIn("public access block",
                      self.run_bucket("by-prefix", "--versioning", "--public", exit_status=1).stderr)
        self.assertIsNone(self.settings("by-prefix")["versioning"])
        capitalized = PUBLIC_ACCESS_BLOCK.format("RestrictPublicBuckets").replace("true", "True")
        self.put_document("/by-prefix", capitalized, publicAccessBlock="")
        self.assertIn("public access block", self.run_bucket("by-prefix", "--public", exit_status=1).stderr)

        # An ACL and a policy make a bucket public too.
        self.assertEqual(self.public_state(self.name), ([], False))
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read"}, acl=""))
        self.assertEqual(self.public_state(self.name), (["acl"], False))
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject",
                     "Resource": f"arn:aws:s3:::{self.name}/in/*"}
        self.put_document(self.bucket, json.dumps({"Statement": [statement]}), policy="")
        self.assertEqual(self.public_state(self.name), (["policy", "acl"], True))
        self.assertRegex(self.run_bucket(self.name, "--public", "off", exit_status=1).stderr,
                         "another statement.*Its ACL")
        self.put_document(self.bucket, PUBLIC_ACCESS_BLOCK.format("IgnorePublicAcls"), publicAccessBlock="")
        self.assertEqual(self.public_state(self.name), (["policy"], True))

    def test_the_list_shows_what_the_access_key_may_see(self):
        self.run_bucket("listed", "--create", "--versioning", "--quota", "1M")
        self.assertEqual(self.listing()["listed"]["objects"], 0)  # This count will be outdated.
        for body in (b"old", b"newer"):
            self.ok(self.s3.put("/listed/a/x", body))
        self.begin_multipart("/listed/open", [b"part"])  # This multipart upload stays unfinished.

        # The table may show an outdated count only if it marks it, with ~ or ?.
        table = self.run_bucket()
        row = next(line.split() for line in table.stdout.splitlines() if line.startswith("listed "))
        objects = row[1]
        self.assertTrue(objects == "1" or (objects in ("?", "~1") and "counted" in table.stderr), table)

        expected = {"name": "listed", "objects": 1, "bytes": 5, "version_bytes": 3, "upload_bytes": 4,
                    "has_unsized": False, "quota": 1 << 20, "versioning": "on", "public": [],
                    "public_writes": False}
        listed = self.listing()
        self.assertEqual((listed["listed"], listed[self.name]["bytes"]), (expected, 0))
        self.assertRegex(self.run_bucket().stdout, r"\nlisted +~?1 +~?5B +~?3B +~?4B +1.0M +on +no\n")

        # A reader does not see the uploads, and an access key for a prefix sees no totals.
        self.assertEqual(self.listing(user="reader")["listed"], {**expected, "upload_bytes": None})
        hidden = dict.fromkeys(("objects", "bytes", "version_bytes", "upload_bytes"))
        self.assertEqual(self.listing(user="partial"), {"listed": {**expected, **hidden}})
        self.assertIn("may not list all of it", self.run_bucket(user="partial").stderr)
        self.expect(fetch("GET", self.cluster.url + "/admin/buckets/?summary&prefix=a/", None,
                          basic("partial:secret")), 400)

        # The quota's usage, 5 + 3 + 4 bytes, is shown only to those who see all of it.
        self.assertRegex(self.run_bucket("listed").stdout, r"\nQuota: 1 MiB \(~?12B used\)\n")
        self.assertIn("Quota: 1 MiB (usage not known)\n", self.run_bucket("listed", user="reader").stdout)
        self.assertIn("quota: 1 byte.", self.run_bucket("listed", "--quota", "1").stdout)
        self.assertRegex(self.run_bucket("listed").stdout,
                         r"\nQuota: 1 byte \(~?12B used, over the quota\)\n")

    def test_ls_names_the_slash_that_a_limited_access_key_needs(self):
        """"owner" may list /owned/, but not /owned. The hint appears only if the slash would help."""
        login = ("--credentials", file_with("owner secret\n"))
        for name in ("owned", "other"):
            refusal = self.cluster.run_larder(*login, "ls", name, exit_status=1)
            self.assertEqual(f"'larder ls /{name}/'" in refusal.stderr, name == "owned", refusal)

    def test_a_failure_names_what_was_not_applied(self):
        # "owner" administers only this bucket, but a quota needs `admin` for the whole store.
        failure = self.run_bucket("owned", "--create", "--quota", "1G", "--versioning", "on", user="owner",
                                  exit_status=1)
        self.assertEqual(failure.stdout, "created the bucket owned\n")
        self.assertRegex(failure.stderr,
                         "whole store. Failed: quota. Not attempted: versioning. The bucket exists")

        # A reader can change nothing either, so the bucket has no setting except its ACL.
        self.run_bucket("owned", "--public", "on", user="reader", exit_status=1)
        self.run_bucket("owned", "--versioning", "on", user="reader", exit_status=1)
        self.assertEqual([name for name, value in self.settings("owned").items() if value], ["acl"])

    def test_invalid_options_change_nothing(self):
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
            self.assertIn(cause, self.run_bucket("never-made", "--create", *options, exit_status=2).stderr)
        self.assertIn("name is missing", self.run_bucket("--create", exit_status=2).stderr)
        self.expect(self.s3.head("/never-made"), 404)

    def test_the_cluster_secret_signs_the_document(self):
        self.login = self.secret.options
        self.run_bucket(self.name, "--quota", "5k")

        # A signature for one document is not valid for another.
        target = f"/admin/buckets{self.bucket}?quota"
        headers = md5_header(b"<BucketQuota><Bytes>1</Bytes></BucketQuota>")
        headers.update(self.secret.sign("PUT", self.cluster.url.partition("//")[2], target, headers))
        other = b"<BucketQuota><Bytes>2</Bytes></BucketQuota>"
        self.assert_s3_error(fetch("PUT", self.cluster.url + target, other, headers), 400, "BadDigest")
        self.expect(fetch("PUT", self.cluster.url + target, other, {**headers, **md5_header(other)}), 403)
        self.assertIn(">5120<", self.settings(self.name)["quota"])


class ShardTest(BucketCommandTest, ShardsTest):
    def test_pages_of_buckets_and_changes_over_shards(self):
        store = self.cluster = self.new_store(Shards, **with_endpoint(volumes=1))
        store.join([])
        self.use_new_bucket(store.master)
        names = ["many", "many-a", *(f"many{n:03d}" for n in range(999))]
        for name in names:
            self.expect(store.put(f"/{name}/x", "1"), 201)

        # Tags and settings can be changed through either shard.
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        for number, shard in enumerate(store.shards, 1):
            key = store.key_of(shard, self.bucket + "/key")
            self.ok(self.s3.put(key, b"123"))
            self.ok(fetch("PUT", f"{store.url}/admin/buckets{key}?tagging", tags, md5_header(tags)))
            self.assertIn(b"<Value>b<", self.ok(self.s3.get(key, tagging="")).body)
            self.run_bucket(self.bucket, "-m", shard.url, "--expire", str(number))
            self.assertIn(f"<Days>{number}<".encode(), self.ok(self.s3.get(self.bucket, lifecycle="")).body)

        # The listing includes all of the 1,002 buckets. The first has 3 bytes on each shard.
        self.assertEqual([(name, bucket["bytes"]) for name, bucket in self.listing().items()],
                         [(self.bucket[1:], 6), *((name, 1) for name in names)])

        # This store has no access keys, so no bucket can be private.
        self.assertIn("open to everyone",
                      self.run_bucket(self.bucket, "--public", "off", exit_status=1).stderr)


class FollowerTest(BucketCommandTest, MastersTest):
    def test_a_follower_passes_changes_on(self):
        self.cluster = self.new_masters(masters=2, etcds=1, volumes=1)
        self.cluster.writer()  # This waits until there is a leader.
        follower = ("-m", self.cluster.followers()[0].url)
        self.run_bucket("photos", *follower, "--create", "--expire", "3")
        self.assertIn("Days: 3\n", self.run_bucket("photos", *follower).stdout)
        self.assertEqual(list(self.listing(*follower)), ["photos"])

        def run_at_follower(*args):
            return self.cluster.run_larder(*follower, *args, data=b"data")

        # The commands that change objects and versions work through the follower too.
        for command in ("put photos/a", "put photos/b", "unlink photos/a", "bucket photos --versioning on",
                        "put photos/b", "rm photos/b", "undo -r photos", "undo photos/b",
                        "rm -ry --old-versions photos"):
            run_at_follower(*command.split())
        versions = run_at_follower("ls", "--versions", "photos/").stdout.splitlines()
        self.assertEqual([line.split()[1] for line in versions], ["current"] * 2)

        run_at_follower("rm", "-ry", "--versions", "photos")
        self.run_bucket("photos", *follower, "--remove")


class OldMasterTest(BucketCommandTest):
    def test_the_command_says_that_the_master_is_too_old(self):
        earlier = build_release(TOO_OLD_RELEASE)
        self.cluster = self.new_cluster(volumes=1, start=False)
        for server in (*self.cluster.volumes, self.cluster.master):
            server.argv = from_release(earlier, server.argv)
            server.start()
        self.cluster.wait_master_ready()

        # The bucket command gives the reason.
        for args in ((), ("photos", "--create", "--versioning", "on")):
            self.assertIn("master is too old", self.run_bucket(*args, exit_status=1).stderr)

        # So do the other commands that need a newer master, and the key stays unlinked (hidden).
        self.expect(self.cluster.put("/photos/a", "data"), 201)
        self.cluster.run_larder("unlink", "photos/a")
        for command in ("undo photos/a", "undo -r photos", "share photos/a"):
            self.assertIn("master is too old",
                          self.cluster.run_larder(*command.split(), exit_status=1).stderr)
        self.assertEqual(self.cluster.run_larder("ls", "-u").stdout, "/photos/a\n")

    def test_a_bucket_is_not_called_closed_if_its_objects_cannot_be_examined(self):
        earlier = build_release(RELEASE_1_5)
        self.cluster = self.new_cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), volumes=1),
                                        start=False)
        for server in (*self.cluster.volumes, self.cluster.master):
            server.argv = from_release(earlier, server.argv)
        self.cluster.volumes[0].start()
        self.cluster.start_master()
        self.use_new_bucket(self.cluster.master, account=("root", "secret"))
        self.run_bucket(self.bucket, "--public", "off", user="root")

        # That worked for the empty bucket. An object may have a public ACL, which this master cannot report.
        self.ok(self.s3.put(self.bucket + "/a", b"a"))
        self.assertIn("master is too old",
                      self.run_bucket(self.bucket, "--public", "off", exit_status=1, user="root").stderr)
