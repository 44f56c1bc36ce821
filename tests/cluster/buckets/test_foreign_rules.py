"""`larder bucket` and the console go by what a bucket's rules do, whichever client wrote them."""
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
UPLOADS = ("<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>"
           "</AbortIncompleteMultipartUpload>")
EVERYTHING = "".join(f"<AllowedMethod>{method}</AllowedMethod>" for method in
                     ("GET", "HEAD", "PUT", "POST", "DELETE")) + "<AllowedHeader>*</AllowedHeader>"


def rule(name, *actions, prefix=""):
    return (f"<Rule><ID>{name}</ID><Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>"
            f"{''.join(actions)}</Rule>")


def current(days):
    return f"<Expiration><Days>{days}</Days></Expiration>"


def old(days, more=""):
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
        self.enter(self.cluster.master, account=("root", "secret"))
        self.name, self.nobody = self.bucket[1:], endpoint_of(self.cluster.master)
        self.user = User(self.enterContext(Console(self.cluster, "--login", *self.secret)), "root", "secret")
        for key in "/a", "/pub/a":
            self.ok(self.s3.put(self.bucket + key, b"a"))

    def run_bucket(self, *args, status=0):
        done = self.cluster.larder(*self.login, "bucket", self.name, *args)
        self.assertEqual(done.returncode, status, done)
        return (done.stderr if status else done.stdout).decode()

    def store(self, setting, text):
        md5 = {"Content-MD5": base64.b64encode(hashlib.md5(text.encode()).digest()).decode()}
        self.expect(self.s3.put(self.bucket, text.encode(), md5, **{setting: ""}), 200, 204)

    def stored(self, setting):
        return json.loads(self.run_bucket("--json"))["settings"][setting]

    def page(self):
        return self.expect(self.user.get(f"/bucket?prefix={self.bucket}/"), 200)

    def shown(self, field):
        return re.search(f"name=was-{field} value='([^']*)'", self.page().body.decode())[1]

    def save(self, field, value, status=303):
        form = {field: value, "was-" + field: self.shown(field)}
        return text_of(self.expect(self.user.post("/bucket", prefix=self.bucket + "/", **form), status))

    def lifecycle(self, *rules):
        self.store("lifecycle", f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>")

    def expiring_rule(self, key):
        header = self.ok(self.s3.head(self.bucket + key)).headers.get("x-amz-expiration")
        return header and re.search('rule-id="(.*)"', header)[1]

    def test_a_plain_expiry_is_shown_and_replaced(self):
        folder = rule("folder", current(3), prefix="pub/")
        self.lifecycle(rule("mc", current(30), old(7), UPLOADS), rule("later", current(90)), folder)
        self.assertEqual((self.shown("expire"), self.shown("expire-old")), ("30 days", "7 days"))
        said = self.run_bucket("--expire", "365d")
        self.assertEqual((self.expiring_rule("/a"), self.expiring_rule("/pub/a")),
                         ("larder-expire", "folder"))
        self.assertRegex(said, 'replaces the period of the rule "mc".*"folder" deletes objects with the')
        self.assertIn(rule("mc", old(7), UPLOADS) + folder, self.stored("lifecycle"))
        self.save("expire-old", "")
        self.assertIn(rule("mc", UPLOADS) + folder, self.stored("lifecycle"))

        self.lifecycle(rule("mc", current(30)))
        self.run_bucket("--expire", "off")
        self.assertEqual((self.expiring_rule("/a"), self.stored("lifecycle")), (None, None))

    def test_a_lifecycle_rule_in_the_way_is_named(self):
        self.lifecycle(rule("dated", "<Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
                       rule("few", old(7, "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>")))
        before = self.stored("lifecycle")
        for option, name in ("--expire", "dated"), ("--expire-old", "few"):
            self.assertRegex(self.run_bucket(option, "30", "--versioning", status=1),
                             f'"{name}" deletes all.*No setting was changed')
            self.assertIn(f'"{name}" deletes all', self.run_bucket(option, "off", status=1))
        self.assertIn('"dated" deletes all', self.save("expire", "30", 409))
        self.assertEqual((self.stored("lifecycle"), self.stored("versioning")), (before, None))
        self.run_bucket("--expire-old", "5")

    def allow(self, actions, resource="", **more):
        return {"Effect": "Allow", "Principal": {"AWS": ["*"]},
                "Action": ["s3:" + action for action in actions.split()],
                "Resource": [f"arn:aws:s3:::{self.name}{resource}"], **more}

    def policy(self, *statements):
        self.store("policy", json.dumps({"Version": "2012-10-17", "Statement": statements}))

    def anonymous(self):
        return [self.nobody.get(self.bucket + path).status for path in ("", "/a", "/pub/a")]

    def test_the_downloads_of_mc_are_shown_and_closed(self):
        named = self.allow("GetObject", "/*", Principal={"AWS": ["reader"]})
        local = self.allow("GetObject", "/*", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})
        whole = self.allow("GetBucketLocation ListBucket"), self.allow("GetObject", "/*")
        folder = (self.allow("GetBucketLocation"), self.allow("GetObject", "/pub*"),
                  self.allow("ListBucket", Condition={"StringEquals": {"s3:prefix": ["pub"]}}))

        # The command and the console both remove public access, and keep the restricted statements.
        for statements, state in (whole, "on"), (folder, "partly"):
            for close in lambda: self.run_bucket("--public", "off"), lambda: self.save("public", "off"):
                self.policy(named, *statements, local)
                self.assertEqual(self.shown("public"), state)
                close()
                self.assertEqual((self.anonymous(), self.shown("public")), ([403] * 3, "off"))
                self.assertEqual(json.loads(self.stored("policy"))["Statement"], [named, local])

        # Making a public bucket public leaves its policy unchanged.
        self.policy(*whole)
        before = self.stored("policy")
        self.assertIn("s3:ListBucket", self.run_bucket("--public", "on"))
        self.assertEqual(self.stored("policy"), before)

    def test_other_actions_stay_and_are_named(self):
        self.policy(self.allow("GetBucketLocation ListBucket"),
                    self.allow("GetObject PutObject", "/*", Sid="drop"))
        self.assertRegex(self.run_bucket("--public", "off", status=1),
                         '"drop" allows everyone s3:PutObject on.* in the console')
        self.assertEqual(self.anonymous(), [403] * 3)
        self.assertEqual(json.loads(self.stored("policy"))["Statement"],
                         [self.allow("GetBucketLocation"), self.allow("PutObject", "/*", Sid="drop")])
        self.policy(self.allow("*", "/*"))
        self.assertIn("at position 1 allows everyone s3:*", self.save("public", "off", 409))

    def test_a_deny_in_the_way_is_named(self):
        self.policy(self.allow("Get*", "/*", Effect="Deny", Sid="never"))
        self.assertRegex(self.run_bucket("--public", "on", status=1), '"never" denies.* in the console')
        self.assertEqual(len(json.loads(self.stored("policy"))["Statement"]), 1)

    def test_public_acls_are_closed(self):
        public = {"x-amz-acl": "public-read"}
        self.store("publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicPolicy>true"
                                        "</BlockPublicPolicy></PublicAccessBlockConfiguration>")
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        self.assertIn("Its ACL", self.run_bucket("--public", "off", status=1))
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))
        self.ok(self.s3.put(self.bucket, None, public, acl=""))
        self.ok(self.s3.put(self.bucket + "/a", None, public, acl=""))
        self.assertEqual((self.anonymous(), self.shown("public")), ([200, 200, 403], "partly"))
        self.save("public", "off")
        self.assertEqual((self.anonymous(), self.shown("public")), ([403] * 3, "off"))
        self.assertIn("<BlockPublicPolicy>true", self.stored("publicAccessBlock"))

    def test_the_acls_of_objects_are_closed(self):
        self.store("ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter"
                                        "</ObjectOwnership></Rule></OwnershipControls>")
        self.ok(self.s3.put(self.bucket + "/b", b"b", {"x-amz-acl": "public-read"}))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.shown("public"), "partly")
        self.assertIn("ignores the public ACLs", self.run_bucket("--public", "off"))
        self.expect(self.nobody.get(self.bucket + "/b"), 403)

    def test_an_acl_that_cannot_be_read_is_not_overridden(self):
        self.store("ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter"
                                        "</ObjectOwnership></Rule></OwnershipControls>")
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write"}, acl=""))
        self.policy(self.allow("GetBucketAcl", Effect="Deny", Principal={"AWS": ["manager"]}))
        done = self.cluster.larder("--credentials", file_with("manager secret\n"), "bucket", self.name,
                                   "--public", "off")
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))
        self.assertEqual(done.returncode, 1, done)
        self.assertRegex(done.stderr.decode(), "bucket (is still|may still be) public")

    def test_a_grant_to_an_access_key_turns_acls_on(self):
        self.ok(self.s3.put(self.bucket, None, {"x-amz-grant-read": "id=manager"}, acl=""))
        self.ok(self.s3.put(self.bucket + "/b", b"b", {"x-amz-acl": "public-read"}))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.shown("public"), "partly")
        self.run_bucket("--public", "off")
        self.assertEqual((self.nobody.get(self.bucket + "/b").status, self.shown("public")), (403, "off"))
        self.assertNotIn("public ACL of its own", text_of(self.page()))

    def test_shared_objects_and_versions_of_a_private_bucket_are_closed(self):
        key = self.bucket + "/a"
        grants = {"x-amz-grant-read": "id=manager, uri=http://acs.amazonaws.com/groups/global/AllUsers"}
        self.ok(self.s3.put(key, None, grants, acl=""))
        self.run_bucket("--versioning", "on")
        self.expect(self.s3.delete(key), 204)
        self.ok(self.s3.put(self.bucket + "/pub/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.ok(self.nobody.get(key, versionId="null"))

        self.assertIn("Closed 2 objects", self.run_bucket("--public", "off"))
        self.assertEqual(self.anonymous(), [403] * 3)
        self.expect(self.nobody.get(key, versionId="null"), 403)
        self.assertIn(b"manager", self.ok(self.s3.get(key, acl="", versionId="null")).body)

    def begin_upload(self, key, headers=None):
        return text(self.ok(self.s3.request("POST", key, b"", headers, uploads="")), "UploadId")

    def test_an_open_upload_does_not_become_public(self):
        key = self.bucket + "/z+ü &.bin"
        self.begin_upload(self.bucket + "/private")
        self.assertNotIn("ACL", self.run_bucket("--public", "off"))
        upload = self.begin_upload(key, {"x-amz-grant-read": ALL_USERS})
        etag = self.ok(self.s3.put(key, b"part", uploadId=upload, partNumber="1")).headers["etag"]

        self.assertIn("The open upload of", self.run_bucket("--public", "off"))

        parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
                 f"<ETag>{etag}</ETag></Part></CompleteMultipartUpload>")
        self.ok(self.s3.request("POST", key, parts.encode(), uploadId=upload))
        self.ok(self.s3.get(key))
        self.expect(self.nobody.get(key), 403)

    def test_uploads_that_cannot_be_examined_are_reported(self):
        self.begin_upload(self.bucket + "/a", {"x-amz-grant-read": ALL_USERS})
        self.policy(self.allow("ListMultipartUploadParts", "/*", Effect="Deny"))

        self.assertIn("open uploads may become public", self.run_bucket("--public", "off", status=1))

    def test_default_acls_are_not_requested(self):
        self.ok(self.s3.put(self.bucket + "/pub/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.policy(self.allow("GetObject*Acl", Effect="Deny", Resource=f"arn:aws:s3:::{self.name}/a"))

        self.assertIn("Closed 1 object ", self.run_bucket("--public", "off"))
        self.assertEqual(self.anonymous(), [403] * 3)

    def test_an_object_that_cannot_be_closed_is_named(self):
        for key in "/a", "/pub/a":
            self.ok(self.s3.put(self.bucket + key, None, {"x-amz-acl": "public-read"}, acl=""))
        self.policy(self.allow("PutObjectAcl", Effect="Deny", Resource=f"arn:aws:s3:::{self.name}/a"))

        self.assertIn(f"the ACL of {self.bucket}/a could not", self.run_bucket("--public", "off", status=1))
        self.assertEqual(self.anonymous(), [403, 200, 403])

    def test_an_object_can_be_shared_after_its_bucket_was_closed(self):
        self.assertNotIn("ACL", self.run_bucket("--public", "off"))
        self.ok(self.s3.put(self.bucket + "/a", None, {"x-amz-acl": "public-read"}, acl=""))
        self.assertEqual((self.anonymous(), self.shown("public")), ([403, 200, 403], "off"))
        self.assertIn("public ACL of its own", text_of(self.page()))

    def test_no_origin_can_contain_a_comma(self):
        """A list of origins is shown with commas, so such an origin would look like two."""
        text = ("<CORSConfiguration><CORSRule><AllowedOrigin>http://a,http://b</AllowedOrigin>"
                f"{EVERYTHING}</CORSRule></CORSConfiguration>").encode()
        md5 = {"Content-MD5": base64.b64encode(hashlib.md5(text).digest()).decode()}
        refusal = self.expect(self.s3.put(self.bucket, text, md5, cors=""), 400)
        self.assertIn(b"must be a single origin", refusal.body)

    def preflight(self, origin, method):
        headers = {"Origin": origin, "Access-Control-Request-Method": method}
        return self.nobody.request("OPTIONS", self.bucket + "/a", None, headers).status

    def test_cors_rules(self):
        narrow = ("<CORSRule><ID>fonts</ID><AllowedOrigin>http://c</AllowedOrigin>"
                  "<AllowedMethod>GET</AllowedMethod></CORSRule>")
        self.store("cors", "<CORSConfiguration><CORSRule><AllowedOrigin>http://a</AllowedOrigin>"
                           f"<AllowedOrigin>http://b</AllowedOrigin>{EVERYTHING}<MaxAgeSeconds>9"
                           f"</MaxAgeSeconds></CORSRule>{narrow}</CORSConfiguration>")

        # The setting shows the origins that may do everything, and the page mentions the narrower rule.
        self.assertEqual(self.shown("cors"), "http://a,http://b")
        self.assertIn('"fonts" allows GET from http://c', text_of(self.page()))

        # Changing the origins keeps the rest of their rule.
        self.save("cors", "http://b,http://d")
        self.assertEqual([self.preflight("http://" + host, "PUT") for host in "abcd"], [403, 200, 403, 200])
        self.assertIn("<MaxAgeSeconds>9", self.stored("cors"))

        # Turning CORS off keeps the narrower rule and reports it. The other change is still made.
        self.run_bucket("--public", "on")
        self.assertIn('"fonts" allows GET', self.run_bucket("--cors", "off", "--public", "off", status=1))
        self.assertEqual([self.preflight("http://" + host, "GET") for host in "abcd"], [403, 403, 200, 403])
        self.assertEqual(self.anonymous(), [403] * 3)
