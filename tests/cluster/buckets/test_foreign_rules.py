"""`larder bucket` and the console go by what a bucket's rules do, whichever client wrote them.

A "foreign" rule is a lifecycle, policy or CORS rule that an S3 client such as mc has written. To "close" a
bucket or an object is to remove its public access. The console shows public access as "on", "off" or
"partly".

Each test has a new bucket with the objects /a and /pub/a. `self.s3` is root's S3 client, `self.nobody` is an
anonymous client, and `self.user` is root in the console.
"""
import base64
import hashlib
import json
import re

from access import Secret, file_with
from console import Console
from console_user import User, text_of
from harness import Cluster
from s3 import S3Test, endpoint_of, text, with_endpoint

ALL_USERS = "uri=http://acs.amazonaws.com/groups/global/AllUsers"
ABORT_UPLOADS = ("<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>"
                 "</AbortIncompleteMultipartUpload>")
ALL_METHODS = "".join(f"<AllowedMethod>{method}</AllowedMethod>"
                      for method in ("GET", "HEAD", "PUT", "POST", "DELETE"))
ALL_METHODS_AND_HEADERS = ALL_METHODS + "<AllowedHeader>*</AllowedHeader>"


def rule(name, *actions, prefix=""):
    return (f"<Rule><ID>{name}</ID><Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>"
            f"{''.join(actions)}</Rule>")


def expire_current(days):
    return f"<Expiration><Days>{days}</Days></Expiration>"


def expire_old(days, more=""):
    return (f"<NoncurrentVersionExpiration><NoncurrentDays>{days}</NoncurrentDays>{more}"
            "</NoncurrentVersionExpiration>")


class ForeignRuleTest(S3Test):
    @classmethod
    def setUpClass(cls):
        secret = Secret().options
        keys = file_with("root secret admin\nmanager secret admin\n")
        cls.cluster = Cluster(**with_endpoint("--credentials", keys, *secret,
                                              volumes=1, volume_options=secret))
        cls.login = ("--credentials", file_with("root secret\n"))
        cls.secret = secret

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=("root", "secret"))
        self.name, self.nobody = self.bucket[1:], endpoint_of(self.cluster.master)
        self.user = User(self.enterContext(Console(self.cluster, "--login", *self.secret)), "root", "secret")
        for key in "/a", "/pub/a":
            self.ok(self.s3.put(self.bucket + key, b"a"))

    def run_bucket(self, *args, **options):
        """Runs `larder bucket` on the test's bucket, as root."""
        return self.cluster.run_larder(*self.login, "bucket", self.name, *args, **options)

    def put_setting(self, setting, text):
        md5 = {"Content-MD5": base64.b64encode(hashlib.md5(text.encode()).digest()).decode()}
        self.expect(self.s3.put(self.bucket, text.encode(), md5, **{setting: ""}), 200, 204)

    def stored(self, setting):
        """Returns the stored document of a setting, or None."""
        return self.run_bucket("--json").json()["settings"][setting]

    def console_page(self):
        return self.expect(self.user.get(f"/bucket?prefix={self.bucket}/"), 200)

    def console_value(self, field):
        """Returns the value that the bucket's page shows, from the form's hidden field was-FIELD."""
        return re.search(f"name=was-{field} value='([^']*)'", self.console_page().body.decode())[1]

    def save_in_console(self, field, value, status=303):
        """Submits a new value, and returns the response's text. The console redirects after a success."""
        form = {field: value, "was-" + field: self.console_value(field)}
        return text_of(self.expect(self.user.post("/bucket", prefix=self.bucket + "/", **form), status))

    def put_lifecycle(self, *rules):
        self.put_setting("lifecycle", f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>")

    def expiring_rule(self, key):
        """Returns the ID of the lifecycle rule that will expire an object, or None."""
        header = self.ok(self.s3.head(self.bucket + key)).headers.get("x-amz-expiration")
        return header and re.search('rule-id="(.*)"', header)[1]

    def test_a_plain_expiry_is_shown_and_replaced(self):
        folder = rule("folder", expire_current(3), prefix="pub/")
        self.put_lifecycle(rule("mc", expire_current(30), expire_old(7), ABORT_UPLOADS),
                           rule("later", expire_current(90)), folder)
        self.assertEqual((self.console_value("expire"), self.console_value("expire-old")),
                         ("30 days", "7 days"))

        # A change takes only its own action out of another client's rule.
        report = self.run_bucket("--expire", "365d").stdout
        self.assertEqual((self.expiring_rule("/a"), self.expiring_rule("/pub/a")),
                         ("larder-expire", "folder"))
        self.assertRegex(report, 'replaces the period of the rule "mc".*"folder" deletes objects with the')
        self.assertIn(rule("mc", expire_old(7), ABORT_UPLOADS) + folder, self.stored("lifecycle"))
        self.save_in_console("expire-old", "")
        self.assertIn(rule("mc", ABORT_UPLOADS) + folder, self.stored("lifecycle"))

        # A rule without any action left is removed.
        self.put_lifecycle(rule("mc", expire_current(30)))
        self.run_bucket("--expire", "off")
        self.assertEqual((self.expiring_rule("/a"), self.stored("lifecycle")), (None, None))

    def test_a_lifecycle_rule_in_the_way_is_named(self):
        self.put_lifecycle(rule("dated", "<Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
                           rule("few", expire_old(7, "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>")))
        before = self.stored("lifecycle")
        for option, name in ("--expire", "dated"), ("--expire-old", "few"):
            self.assertRegex(self.run_bucket(option, "30", "--versioning", exit_status=1).stderr,
                             f'"{name}" deletes all.*No setting was changed')
            self.assertIn(f'"{name}" deletes all', self.run_bucket(option, "off", exit_status=1).stderr)
        self.assertIn('"dated" deletes all', self.save_in_console("expire", "30", 409))
        self.assertEqual((self.stored("lifecycle"), self.stored("versioning")), (before, None))
        # A period below the 7 days of the rule "few" is accepted.
        self.run_bucket("--expire-old", "5")

    def statement(self, actions, resource="", **more):
        """Returns a policy statement, which by default allows everyone the actions."""
        return {"Effect": "Allow", "Principal": {"AWS": ["*"]},
                "Action": ["s3:" + action for action in actions.split()],
                "Resource": [f"arn:aws:s3:::{self.name}{resource}"], **more}

    def put_policy(self, *statements):
        self.put_setting("policy", json.dumps({"Version": "2012-10-17", "Statement": statements}))

    def anonymous_statuses(self):
        """Returns the statuses of an anonymous listing, and of anonymous reads of /a and /pub/a."""
        return [self.nobody.get(self.bucket + path).status for path in ("", "/a", "/pub/a")]

    def test_the_downloads_of_mc_are_shown_and_closed(self):
        # `named` and `local` are restricted. `whole` opens the bucket, and `folder` opens only pub*.
        named = self.statement("GetObject", "/*", Principal={"AWS": ["reader"]})
        local = self.statement("GetObject", "/*", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})
        whole = self.statement("GetBucketLocation ListBucket"), self.statement("GetObject", "/*")
        folder = (self.statement("GetBucketLocation"), self.statement("GetObject", "/pub*"),
                  self.statement("ListBucket", Condition={"StringEquals": {"s3:prefix": ["pub"]}}))

        def close_with_command():
            self.run_bucket("--public", "off")

        def close_in_console():
            self.save_in_console("public", "off")

        # The command and the console both remove public access, and keep the restricted statements.
        for statements, state in (whole, "on"), (folder, "partly"):
            for close in close_with_command, close_in_console:
                self.put_policy(named, *statements, local)
                self.assertEqual(self.console_value("public"), state)
                close()
                self.assertEqual((self.anonymous_statuses(), self.console_value("public")),
                                 ([403] * 3, "off"))
                self.assertEqual(json.loads(self.stored("policy"))["Statement"], [named, local])

        # Making a public bucket public leaves its policy unchanged.
        self.put_policy(*whole)
        before = self.stored("policy")
        self.assertIn("s3:ListBucket", self.run_bucket("--public", "on").stdout)
        self.assertEqual(self.stored("policy"), before)

    def test_other_actions_stay_and_are_named(self):
        self.put_policy(self.statement("GetBucketLocation ListBucket"),
                        self.statement("GetObject PutObject", "/*", Sid="drop"))
        self.assertRegex(self.run_bucket("--public", "off", exit_status=1).stderr,
                         '"drop" allows everyone s3:PutObject on.* in the console')
        self.assertEqual(self.anonymous_statuses(), [403] * 3)
        self.assertEqual(json.loads(self.stored("policy"))["Statement"],
                         [self.statement("GetBucketLocation"), self.statement("PutObject", "/*", Sid="drop")])
        self.put_policy(self.statement("*", "/*"))
        self.assertIn("at position 1 allows everyone s3:*", self.save_in_console("public", "off", 409))

    def test_a_deny_in_the_way_is_named(self):
        self.put_policy(self.statement("Get*", "/*", Effect="Deny", Sid="never"))
        self.assertRegex(self.run_bucket("--public", "on", exit_status=1).stderr,
                         '"never" denies.* in the console')
        self.assertEqual(len(json.loads(self.stored("policy"))["Statement"]), 1)

    def test_public_acls_are_closed(self):
        public = {"x-amz-acl": "public-read"}
        self.put_setting("publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicPolicy>true"
                         "</BlockPublicPolicy></PublicAccessBlockConfiguration>")

        # The command cannot close a bucket whose ACL lets everyone write.
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        self.assertIn("Its ACL", self.run_bucket("--public", "off", exit_status=1).stderr)
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))

        # The console closes ACLs that only allow reads, and keeps the public access block.
        self.ok(self.s3.put(self.bucket, None, public, acl=""))
        self.ok(self.s3.put(self.bucket + "/a", None, public, acl=""))
        self.assertEqual((self.anonymous_statuses(), self.console_value("public")),
                         ([200, 200, 403], "partly"))
        self.save_in_console("public", "off")
        self.assertEqual((self.anonymous_statuses(), self.console_value("public")), ([403] * 3, "off"))
        self.assertIn("<BlockPublicPolicy>true", self.stored("publicAccessBlock"))

    def test_the_acls_of_objects_are_closed(self):
        self.put_setting("ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter"
                         "</ObjectOwnership></Rule></OwnershipControls>")
        self.ok(self.s3.put(self.bucket + "/b", b"b", {"x-amz-acl": "public-read"}))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.console_value("public"), "partly")
        self.assertIn("ignores the public ACLs", self.run_bucket("--public", "off").stdout)
        self.expect(self.nobody.get(self.bucket + "/b"), 403)

    def test_an_acl_that_cannot_be_read_is_not_overridden(self):
        self.put_setting("ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter"
                         "</ObjectOwnership></Rule></OwnershipControls>")
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        self.put_policy(self.statement("GetBucketAcl", Effect="Deny", Principal={"AWS": ["manager"]}))

        refusal = self.cluster.run_larder("--credentials", file_with("manager secret\n"), "bucket", self.name,
                                          "--public", "off", exit_status=1)
        self.assertRegex(refusal.stderr, "bucket (is still|may still be) public")
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))

    def test_a_grant_to_an_access_key_turns_acls_on(self):
        self.ok(self.s3.put(self.bucket, None, {"x-amz-grant-read": "id=manager"}, acl=""))
        self.ok(self.s3.put(self.bucket + "/b", b"b", {"x-amz-acl": "public-read"}))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.console_value("public"), "partly")
        self.run_bucket("--public", "off")
        self.assertEqual((self.nobody.get(self.bucket + "/b").status, self.console_value("public")),
                         (403, "off"))
        self.assertNotIn("public ACL of its own", text_of(self.console_page()))

    def test_shared_objects_and_versions_of_a_private_bucket_are_closed(self):
        key = self.bucket + "/a"
        grants = {"x-amz-grant-read": "id=manager, uri=http://acs.amazonaws.com/groups/global/AllUsers"}
        self.ok(self.s3.put(key, None, grants, acl=""))
        self.run_bucket("--versioning", "on")
        self.expect(self.s3.delete(key), 204)
        self.ok(self.s3.put(self.bucket + "/pub/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.ok(self.nobody.get(key, versionId="null"))

        # The two are /pub/a, and the version of /a that the delete marker hides.
        self.assertIn("Closed 2 objects", self.run_bucket("--public", "off").stdout)
        self.assertEqual(self.anonymous_statuses(), [403] * 3)
        self.expect(self.nobody.get(key, versionId="null"), 403)
        self.assertIn(b"manager", self.ok(self.s3.get(key, acl="", versionId="null")).body)

    def begin_upload(self, key, headers=None):
        return text(self.ok(self.s3.request("POST", key, b"", headers, uploads="")), "UploadId")

    def test_an_open_upload_does_not_become_public(self):
        key = self.bucket + "/z+ü &.bin"
        self.begin_upload(self.bucket + "/private")
        # The private upload needs no action, but the next upload has a public ACL.
        self.assertNotIn("ACL", self.run_bucket("--public", "off").output)
        upload = self.begin_upload(key, {"x-amz-grant-read": ALL_USERS})
        etag = self.ok(self.s3.put(key, b"part", uploadId=upload, partNumber="1")).headers["etag"]

        self.assertIn("The open upload of", self.run_bucket("--public", "off").stdout)

        parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
                 f"<ETag>{etag}</ETag></Part></CompleteMultipartUpload>")
        self.ok(self.s3.request("POST", key, parts.encode(), uploadId=upload))
        self.ok(self.s3.get(key))
        self.expect(self.nobody.get(key), 403)

    def test_uploads_that_cannot_be_examined_are_reported(self):
        self.begin_upload(self.bucket + "/a", {"x-amz-grant-read": ALL_USERS})
        self.put_policy(self.statement("ListMultipartUploadParts", "/*", Effect="Deny"))

        self.assertIn("open uploads may become public",
                      self.run_bucket("--public", "off", exit_status=1).stderr)

    def test_default_acls_are_not_requested(self):
        """The listing says that /a has the default ACL. A request for that ACL would be denied, and fail the
        command."""
        self.ok(self.s3.put(self.bucket + "/pub/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.put_policy(self.statement("GetObject*Acl", Effect="Deny",
                                       Resource=f"arn:aws:s3:::{self.name}/a"))

        self.assertIn("Closed 1 object ", self.run_bucket("--public", "off").stdout)
        self.assertEqual(self.anonymous_statuses(), [403] * 3)

    def test_an_object_that_cannot_be_closed_is_named(self):
        for key in "/a", "/pub/a":
            self.ok(self.s3.put(self.bucket + key, None, {"x-amz-acl": "public-read"}, acl=""))
        self.put_policy(self.statement("PutObjectAcl", Effect="Deny", Resource=f"arn:aws:s3:::{self.name}/a"))

        self.assertIn(f"the ACL of {self.bucket}/a could not",
                      self.run_bucket("--public", "off", exit_status=1).stderr)
        self.assertEqual(self.anonymous_statuses(), [403, 200, 403])

    def test_an_object_can_be_shared_after_its_bucket_was_closed(self):
        self.assertNotIn("ACL", self.run_bucket("--public", "off").output)
        self.ok(self.s3.put(self.bucket + "/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.assertEqual((self.anonymous_statuses(), self.console_value("public")), ([403, 200, 403], "off"))
        self.assertIn("public ACL of its own", text_of(self.console_page()))

    def test_no_origin_can_contain_a_comma(self):
        """A list of origins is shown with commas, so such an origin would look like two."""
        text = ("<CORSConfiguration><CORSRule><AllowedOrigin>http://a,http://b</AllowedOrigin>"
                f"{ALL_METHODS_AND_HEADERS}</CORSRule></CORSConfiguration>").encode()
        md5 = {"Content-MD5": base64.b64encode(hashlib.md5(text).digest()).decode()}
        refusal = self.expect(self.s3.put(self.bucket, text, md5, cors=""), 400)
        self.assertIn(b"must be a single origin", refusal.body)

    def preflight(self, origin, method):
        headers = {"Origin": origin, "Access-Control-Request-Method": method}
        return self.nobody.request("OPTIONS", self.bucket + "/a", None, headers).status

    def test_cors_rules(self):
        narrow = ("<CORSRule><ID>fonts</ID><AllowedOrigin>http://c</AllowedOrigin>"
                  "<AllowedMethod>GET</AllowedMethod></CORSRule>")
        self.put_setting("cors", "<CORSConfiguration><CORSRule><AllowedOrigin>http://a</AllowedOrigin>"
                         f"<AllowedOrigin>http://b</AllowedOrigin>{ALL_METHODS_AND_HEADERS}<MaxAgeSeconds>9"
                         f"</MaxAgeSeconds></CORSRule>{narrow}</CORSConfiguration>")

        # The setting shows the origins that may do everything, and the page mentions the narrower rule.
        self.assertEqual(self.console_value("cors"), "http://a,http://b")
        self.assertIn('"fonts" allows GET from http://c', text_of(self.console_page()))

        # Changing the origins keeps the rest of their rule.
        self.save_in_console("cors", "http://b,http://d")
        self.assertEqual([self.preflight("http://" + host, "PUT") for host in "abcd"], [403, 200, 403, 200])
        self.assertIn("<MaxAgeSeconds>9", self.stored("cors"))

        # Turning CORS off keeps the narrower rule and reports it. The other change is still made.
        self.run_bucket("--public", "on")
        self.assertIn('"fonts" allows GET',
                      self.run_bucket("--cors", "off", "--public", "off", exit_status=1).stderr)
        self.assertEqual([self.preflight("http://" + host, "GET") for host in "abcd"], [403, 403, 200, 403])
        self.assertEqual(self.anonymous_statuses(), [403] * 3)
