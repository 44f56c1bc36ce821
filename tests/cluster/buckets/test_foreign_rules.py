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
from s3 import S3Test, endpoint_of, with_endpoint

ALL_USERS = "uri=http://acs.amazonaws.com/groups/global/AllUsers"
ABORT_UPLOADS = ("<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>"
                 "</AbortIncompleteMultipartUpload>")
ALL_METHODS = "".join(f"<AllowedMethod>{method}</AllowedMethod>"
                      for method in ("GET", "HEAD", "PUT", "POST", "DELETE"))
ALL_METHODS_AND_HEADERS = ALL_METHODS + "<AllowedHeader>*</AllowedHeader>"
PUBLIC_READ = {"x-amz-acl": "public-read"}
PUBLIC_READ_WRITE = {"x-amz-acl": "public-read-write"}
OBJECT_WRITER = ("<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
                 "</OwnershipControls>")


def content_md5(body):
    return {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()}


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
        self.name = self.bucket[1:]
        self.nobody = endpoint_of(self.cluster.master)
        console = self.enterContext(Console(self.cluster, "--login", *self.secret))
        self.user = User(console, "root", "secret")
        for key in "/a", "/pub/a":
            self.ok(self.s3.put(self.bucket + key, b"a"))

    def run_bucket(self, *args, **options):
        """Runs `larder bucket` on the test's bucket, as root."""
        return self.cluster.run_larder(*self.login, "bucket", self.name, *args, **options)

    def put_setting(self, setting, document):
        body = document.encode()
        self.expect(self.s3.put(self.bucket, body, content_md5(body), **{setting: ""}), 200, 204)

    def put_acl(self, path, headers):
        self.ok(self.s3.put(path, None, headers, acl=""))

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
        return text_of(self.expect(self.user.post("/bucket?confirmed", prefix=self.bucket + "/", **form),
                                   status))

    def put_lifecycle(self, *rules):
        self.put_setting("lifecycle", f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>")

    def expiring_rule(self, key):
        """Returns the ID of the lifecycle rule that will expire an object, or None."""
        header = self.ok(self.s3.head(self.bucket + key)).headers.get("x-amz-expiration")
        return header and re.search('rule-id="(.*)"', header)[1]

    def test_a_change_takes_only_its_own_action_out_of_a_foreign_rule(self):
        folder_rule = rule("folder", expire_current(3), prefix="pub/")
        self.put_lifecycle(
            rule("mc", expire_current(30), expire_old(7), ABORT_UPLOADS),
            rule("later", expire_current(90)),
            folder_rule,
        )
        self.assertEqual(self.console_value("expire"), "30 days")
        self.assertEqual(self.console_value("expire-old"), "7 days")

        # The command replaces the period for current objects with a rule of its own.
        report = self.run_bucket("--expire", "365d").stdout
        self.assertEqual(self.expiring_rule("/a"), "larder-expire")
        self.assertEqual(self.expiring_rule("/pub/a"), "folder")
        self.assertRegex(report, 'replaces the period of the rule "mc".*"folder" deletes objects with the')
        self.assertIn(rule("mc", expire_old(7), ABORT_UPLOADS) + folder_rule, self.stored("lifecycle"))

        # The console removes the period for old versions.
        self.save_in_console("expire-old", "")
        self.assertIn(rule("mc", ABORT_UPLOADS) + folder_rule, self.stored("lifecycle"))

    def test_a_rule_that_loses_its_last_action_is_removed(self):
        self.put_lifecycle(rule("mc", expire_current(30)))

        self.run_bucket("--expire", "off")

        self.assertIsNone(self.expiring_rule("/a"))
        self.assertIsNone(self.stored("lifecycle"))

    def test_a_lifecycle_rule_in_the_way_is_named(self):
        self.put_lifecycle(
            rule("dated", "<Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
            rule("few", expire_old(7, "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>")),
        )
        before = self.stored("lifecycle")

        for option, rule_in_the_way in {"--expire": "dated", "--expire-old": "few"}.items():
            with self.subTest(option):
                refusal = self.run_bucket(option, "30", "--versioning", exit_status=1)
                self.assertRegex(refusal.stderr, f'"{rule_in_the_way}" deletes all.*No setting was changed')

                refusal = self.run_bucket(option, "off", exit_status=1)
                self.assertIn(f'"{rule_in_the_way}" deletes all', refusal.stderr)
        page = self.save_in_console("expire", "30", status=409)
        self.assertIn('"dated" deletes all', page)

        self.assertEqual(self.stored("lifecycle"), before)
        self.assertIsNone(self.stored("versioning"))

        # A period below the 7 days of the rule "few" is accepted.
        self.run_bucket("--expire-old", "5")

    def statement(self, actions, resource="", **more):
        """Returns a policy statement, which by default allows everyone the actions."""
        return {"Effect": "Allow", "Principal": {"AWS": ["*"]},
                "Action": ["s3:" + action for action in actions.split()],
                "Resource": [f"arn:aws:s3:::{self.name}{resource}"], **more}

    def put_policy(self, *statements):
        self.put_setting("policy", json.dumps({"Version": "2012-10-17", "Statement": statements}))

    def stored_statements(self):
        return json.loads(self.stored("policy"))["Statement"]

    def assert_public(self, *, listing=False, a=False, pub_a=False):
        """Checks whether an anonymous client may list the bucket, read /a, and read /pub/a."""
        for path, is_public in {"": listing, "/a": a, "/pub/a": pub_a}.items():
            self.expect(self.nobody.get(self.bucket + path), 200 if is_public else 403)

    def assert_nothing_is_public(self):
        self.assert_public(listing=False, a=False, pub_a=False)

    def opening_the_bucket(self):
        """Returns the statements with which mc allows downloads from the entire bucket."""
        return [self.statement("GetBucketLocation ListBucket"), self.statement("GetObject", "/*")]

    def opening_a_folder(self):
        """Returns the statements with which mc allows downloads of the keys that begin with "pub"."""
        return [
            self.statement("GetBucketLocation"),
            self.statement("GetObject", "/pub*"),
            self.statement("ListBucket", Condition={"StringEquals": {"s3:prefix": ["pub"]}}),
        ]

    def check_closing_keeps_restricted_statements(self, close):
        for_one_user = self.statement("GetObject", "/*", Principal={"AWS": ["reader"]})
        statements_by_state = {"on": self.opening_the_bucket(), "partly": self.opening_a_folder()}

        for state, public_statements in statements_by_state.items():
            with self.subTest(state):
                self.put_policy(for_one_user, *public_statements)
                self.assertEqual(self.console_value("public"), state)

                close()

                self.assert_nothing_is_public()
                self.assertEqual(self.console_value("public"), "off")
                self.assertEqual(self.stored_statements(), [for_one_user])

    def test_the_command_closes_the_downloads_of_mc(self):
        self.check_closing_keeps_restricted_statements(lambda: self.run_bucket("--public", "off"))

    def test_the_console_closes_the_downloads_of_mc(self):
        self.check_closing_keeps_restricted_statements(lambda: self.save_in_console("public", "off"))

    def test_a_statement_for_everyone_in_one_network_stays_and_keeps_the_bucket_public(self):
        for_one_network = self.statement("GetObject", "/*",
                                         Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})
        self.put_policy(*self.opening_the_bucket(), for_one_network)

        refusal = self.run_bucket("--public", "off", exit_status=1)

        self.assertIn("admits everyone from certain addresses", refusal.stderr)
        self.assert_nothing_is_public()
        self.assertEqual(self.stored_statements(), [for_one_network])
        self.assertEqual(self.console_value("public"), "partly")

    def test_making_a_public_bucket_public_leaves_its_policy_unchanged(self):
        self.put_policy(*self.opening_the_bucket())
        before = self.stored("policy")

        finished = self.run_bucket("--public", "on")

        self.assertIn("s3:ListBucket", finished.stdout)
        self.assertEqual(self.stored("policy"), before)

    def test_other_actions_stay_and_are_named(self):
        self.put_policy(self.statement("GetBucketLocation ListBucket"),
                        self.statement("GetObject PutObject", "/*", Sid="drop"))

        refusal = self.run_bucket("--public", "off", exit_status=1)

        self.assertRegex(refusal.stderr, '"drop" allows everyone s3:PutObject on.* in the console')
        self.assert_nothing_is_public()
        self.assertEqual(self.stored_statements(),
                         [self.statement("GetBucketLocation"), self.statement("PutObject", "/*", Sid="drop")])

    def test_a_statement_without_an_id_is_named_by_its_position(self):
        self.put_policy(self.statement("*", "/*"))

        page = self.save_in_console("public", "off", status=409)

        self.assertIn("at position 1 allows everyone s3:*", page)

    def test_a_deny_in_the_way_is_named(self):
        self.put_policy(self.statement("Get*", "/*", Effect="Deny", Sid="never"))

        refusal = self.run_bucket("--public", "on", exit_status=1)

        self.assertRegex(refusal.stderr, '"never" denies.* in the console')
        self.assertEqual(len(self.stored_statements()), 1)

    def block_public_policies(self):
        self.put_setting("publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicPolicy>true"
                         "</BlockPublicPolicy></PublicAccessBlockConfiguration>")

    def test_the_command_cannot_close_a_bucket_whose_acl_lets_everyone_write(self):
        self.block_public_policies()
        self.put_acl(self.bucket, PUBLIC_READ_WRITE)

        refusal = self.run_bucket("--public", "off", exit_status=1)

        self.assertIn("Its ACL", refusal.stderr)
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))

    def test_the_console_closes_read_acls_and_keeps_the_public_access_block(self):
        self.block_public_policies()
        self.put_acl(self.bucket, PUBLIC_READ)
        self.put_acl(self.bucket + "/a", PUBLIC_READ)
        self.assert_public(listing=True, a=True, pub_a=False)
        self.assertEqual(self.console_value("public"), "partly")

        self.save_in_console("public", "off")

        self.assert_nothing_is_public()
        self.assertEqual(self.console_value("public"), "off")
        self.assertIn("<BlockPublicPolicy>true", self.stored("publicAccessBlock"))

    def test_the_acls_of_objects_are_closed(self):
        self.put_setting("ownershipControls", OBJECT_WRITER)
        self.ok(self.s3.put(self.bucket + "/b", b"b", PUBLIC_READ))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.console_value("public"), "partly")

        finished = self.run_bucket("--public", "off")

        self.assertIn("ignores the public ACLs", finished.stdout)
        self.expect(self.nobody.get(self.bucket + "/b"), 403)

    def test_an_acl_that_cannot_be_read_is_not_overridden(self):
        self.put_setting("ownershipControls", OBJECT_WRITER)
        self.put_acl(self.bucket, PUBLIC_READ_WRITE)
        self.put_policy(self.statement("GetBucketAcl", Effect="Deny", Principal={"AWS": ["manager"]}))

        refusal = self.cluster.run_larder("--credentials", file_with("manager secret\n"), "bucket", self.name,
                                          "--public", "off", exit_status=1)

        self.assertRegex(refusal.stderr, "bucket (is still|may still be) public")
        self.ok(self.nobody.put(self.bucket + "/upload", b"a"))

    def test_a_grant_to_an_access_key_turns_acls_on(self):
        self.put_acl(self.bucket, {"x-amz-grant-read": "id=manager"})
        self.ok(self.s3.put(self.bucket + "/b", b"b", PUBLIC_READ))
        self.ok(self.nobody.get(self.bucket + "/b"))
        self.assertEqual(self.console_value("public"), "partly")

        self.run_bucket("--public", "off")

        self.expect(self.nobody.get(self.bucket + "/b"), 403)
        self.assertEqual(self.console_value("public"), "off")
        self.assertNotIn("public ACL of its own", text_of(self.console_page()))

    def test_shared_objects_and_versions_of_a_private_bucket_are_closed(self):
        # A delete marker hides the public version of /a, which can still be read by its ID.
        key = self.bucket + "/a"
        self.put_acl(key, {"x-amz-grant-read": "id=manager, " + ALL_USERS})
        self.run_bucket("--versioning", "on")
        self.expect(self.s3.delete(key), 204)
        self.put_acl(self.bucket + "/pub/a", PUBLIC_READ)
        self.ok(self.nobody.get(key, versionId="null"))

        finished = self.run_bucket("--public", "off")

        self.assertIn("Closed 2 objects", finished.stdout)
        self.assert_nothing_is_public()
        self.expect(self.nobody.get(key, versionId="null"), 403)
        acl = self.ok(self.s3.get(key, acl="", versionId="null"))
        self.assertIn(b"manager", acl.body)

    def test_a_private_open_upload_is_not_mentioned(self):
        self.begin_multipart(self.bucket + "/private")

        finished = self.run_bucket("--public", "off")

        self.assertNotIn("ACL", finished.output)

    def test_an_open_upload_does_not_become_public(self):
        self.begin_multipart(self.bucket + "/private")  # The command must look beyond this first upload.
        key = self.bucket + "/z+ü &.bin"
        upload = self.begin_multipart(key, [b"part"], {"x-amz-grant-read": ALL_USERS})

        finished = self.run_bucket("--public", "off")
        self.ok(self.s3.complete(key, upload, [b"part"]))

        self.assertIn("The open upload of", finished.stdout)
        self.ok(self.s3.get(key))
        self.expect(self.nobody.get(key), 403)

    def test_uploads_that_cannot_be_examined_are_reported(self):
        self.begin_multipart(self.bucket + "/a", fields={"x-amz-grant-read": ALL_USERS})
        self.put_policy(self.statement("ListMultipartUploadParts", "/*", Effect="Deny"))

        refusal = self.run_bucket("--public", "off", exit_status=1)

        self.assertIn("open uploads may become public", refusal.stderr)

    def test_default_acls_are_not_requested(self):
        """The listing says that /a has the default ACL. A request for that ACL would be denied, and fail the
        command."""
        self.put_acl(self.bucket + "/pub/a", PUBLIC_READ)
        self.put_policy(self.statement("GetObject*Acl", Effect="Deny",
                                       Resource=f"arn:aws:s3:::{self.name}/a"))

        finished = self.run_bucket("--public", "off")

        self.assertIn("Closed 1 object ", finished.stdout)
        self.assert_nothing_is_public()

    def test_an_object_that_cannot_be_closed_is_named(self):
        self.put_acl(self.bucket + "/a", PUBLIC_READ)
        self.put_acl(self.bucket + "/pub/a", PUBLIC_READ)
        self.put_policy(self.statement("PutObjectAcl", Effect="Deny", Resource=f"arn:aws:s3:::{self.name}/a"))

        refusal = self.run_bucket("--public", "off", exit_status=1)

        self.assertIn(f"the ACL of {self.bucket}/a could not", refusal.stderr)
        self.assert_public(listing=False, a=True, pub_a=False)

    def test_an_object_can_be_shared_after_its_bucket_was_closed(self):
        finished = self.run_bucket("--public", "off")
        self.assertNotIn("ACL", finished.output)

        self.put_acl(self.bucket + "/a", PUBLIC_READ)

        self.assert_public(listing=False, a=True, pub_a=False)
        self.assertEqual(self.console_value("public"), "partly")
        self.assertIn("ACL of an object", text_of(self.console_page()))
        self.assertIn("ACL of an object", text_of(self.expect(self.user.get("/buckets"), 200)))

        self.save_in_console("public", "off")

        self.assert_nothing_is_public()
        self.assertEqual(self.console_value("public"), "off")

    def test_no_origin_can_contain_a_comma(self):
        """A list of origins is shown with commas, so such an origin would look like two."""
        body = ("<CORSConfiguration><CORSRule><AllowedOrigin>http://a,http://b</AllowedOrigin>"
                f"{ALL_METHODS_AND_HEADERS}</CORSRule></CORSConfiguration>").encode()

        refusal = self.expect(self.s3.put(self.bucket, body, content_md5(body), cors=""), 400)

        self.assertIn(b"must be a single origin", refusal.body)

    def preflight(self, origin, method):
        headers = {"Origin": origin, "Access-Control-Request-Method": method}
        return self.nobody.request("OPTIONS", self.bucket + "/a", None, headers)

    def put_wide_and_narrow_cors_rules(self):
        """Lets http://a and http://b do everything, and http://c only GET."""
        wide = ("<CORSRule><AllowedOrigin>http://a</AllowedOrigin><AllowedOrigin>http://b</AllowedOrigin>"
                f"{ALL_METHODS_AND_HEADERS}<MaxAgeSeconds>9</MaxAgeSeconds></CORSRule>")
        narrow = ("<CORSRule><ID>fonts</ID><AllowedOrigin>http://c</AllowedOrigin>"
                  "<AllowedMethod>GET</AllowedMethod></CORSRule>")
        self.put_setting("cors", f"<CORSConfiguration>{wide}{narrow}</CORSConfiguration>")

    def test_the_console_shows_the_wide_cors_rule_and_mentions_the_narrow_rule(self):
        self.put_wide_and_narrow_cors_rules()

        self.assertEqual(self.console_value("cors"), "http://a,http://b")
        self.assertIn('"fonts" allows GET from http://c', text_of(self.console_page()))

    def test_changing_and_removing_the_origins_keeps_the_other_cors_settings(self):
        self.put_wide_and_narrow_cors_rules()

        # Changing the origins keeps the rest of their rule.
        self.save_in_console("cors", "http://b,http://d")
        self.expect(self.preflight("http://a", "PUT"), 403)
        self.expect(self.preflight("http://b", "PUT"), 200)
        self.expect(self.preflight("http://c", "PUT"), 403)
        self.expect(self.preflight("http://d", "PUT"), 200)
        self.assertIn("<MaxAgeSeconds>9", self.stored("cors"))

        # Turning CORS off keeps the narrow rule and reports it. The other change is still made.
        self.run_bucket("--public", "on")
        refusal = self.run_bucket("--cors", "off", "--public", "off", exit_status=1)
        self.assertIn('"fonts" allows GET', refusal.stderr)
        self.expect(self.preflight("http://c", "GET"), 200)
        for origin in ("http://a", "http://b", "http://d"):
            self.expect(self.preflight(origin, "GET"), 403)
        self.assert_nothing_is_public()
