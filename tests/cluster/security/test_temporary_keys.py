"""Temporary access keys: what STS refuses, what a session may do, and how it follows its parent.

The Security Token Service (STS) issues a session: a temporary access key, its secret key and a token. The
"parent" is the permanent access key that has asked for it. Session.of(parent) returns an S3 client for a new
session, and but() returns a copy with one part changed. In a request, `expires=` makes a presigned URL, and
other keywords go into the query.

A session is not stored. Its token is the base64 of "1 EXPIRES PARENT", a newline and its policy. Its secret
key is derived from the token and the parent's secret key, which forge() does without a master.
"""
import base64
import hmac
import json
import os
import pathlib
import shutil
import time

import access_logs
from access import Secret, basic, file_with
from clocks import Clock
from command_runner import run_larder
from harness import curl, free_port
from masters import MastersTest
from s3 import S3, S3Test, b64, delete_document, endpoint_of, files_of, sha256, text, texts, with_endpoint
from s3_stores import ANN, READER, ROOT, Guarded, S3Masters
from sessions import FORM, Session, assume_role, for_sts, forge, policy, put_in_signed_chunks, statement
from shards import ShardsTest
from waiting import wait_for, wait_for_log

ARN = "arn:aws:s3:::"
# An account, such as ROOT, is a pair of an access key and its secret key.
CREDENTIALS = f"""\
{" ".join(ROOT)} keys,metrics
{" ".join(ANN)} read,write /home/ann/
{" ".join(READER)} read
anonymous - read /public/
"""
ROOT_ACCESS_KEY, ROOT_SECRET_KEY = ROOT
SECONDS_MIN = 900  # These two are the limits of DurationSeconds.
SECONDS_MAX = 604800
POLICY_BYTES_MAX = 2048
BODY_BYTES_MAX = 16384

ALLOW_ALL = statement("s3:*", "*")
LONGEST_POLICY = policy(ALLOW_ALL).ljust(POLICY_BYTES_MAX)
DENY_ANN_READING = policy(
    statement("s3:GetObject", ARN + "home/*", "Deny", Principal={"AWS": "ann"})).encode()
OPEN_TAG = {"x-amz-tagging": "open=yes"}
READ_IF_TAGGED_OPEN = statement("s3:GetObject", "*",
                                Condition={"StringEquals": {"s3:ExistingObjectTag/open": "yes"}})


def store_options(secret):
    """Returns the options of a store with an S3 endpoint, CREDENTIALS and this cluster secret."""
    return with_endpoint("--credentials", file_with(CREDENTIALS), *secret.options, volumes=1,
                         volume_options=secret.options)


def post_form(session, bucket, name):
    """Uploads `name` with an HTML form that the session has signed."""
    conditions = [{"bucket": bucket.removeprefix("/")}, {"key": name},
                  {"x-amz-security-token": session.token}]
    form_policy = b64(json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": conditions}).encode())
    signature = b64(hmac.digest(session.secret.encode(), form_policy.encode(), "sha1"))
    return curl("--form-string", f"key={name}",
                "--form-string", f"AWSAccessKeyId={session.key}",
                "--form-string", f"x-amz-security-token={session.token}",
                "--form-string", f"policy={form_policy}",
                "--form-string", f"signature={signature}",
                "-F", "file=@-", f"http://{session.host}{bucket}", data=b"value")


class OneMaster(S3Test):
    def start_store(self):
        """Starts a store with CREDENTIALS. `self.s3` becomes root's client, and `self.bucket` the path of an
        empty bucket, with a leading slash."""
        cluster = self.new_cluster(**store_options(Secret()))
        self.use_new_bucket(cluster.master, account=ROOT)
        return cluster

    def assert_sts_error(self, response, status, code, message=""):
        self.expect(response, status)
        self.assertEqual(text(response, "Error/Code"), code, response)
        self.assertIn(message, text(response, "Error/Message"))
        self.assertEqual(text(response, "RequestId"), response.headers["x-amz-request-id"])

    def assert_denied_by_session_policy(self, response):
        self.assert_s3_error(response, 403, "AccessDenied")
        self.assertIn("policy of this temporary access key", text(response, "Message"))

    def test_valid_parameters_give_a_working_session(self):
        self.start_store()
        cases = {
            "the shortest duration": {"DurationSeconds": SECONDS_MIN},
            "the longest duration": {"DurationSeconds": SECONDS_MAX},
            "GetSessionToken": {"Action": "GetSessionToken"},
            "the longest policy": {"Policy": LONGEST_POLICY},
            "other parameters of AWS": {
                "Version": "2011-06-15", "RoleArn": "r", "RoleSessionName": "n", "ExternalId": "e",
                "SourceIdentity": "s", "Tags.member.1.Key": "k", "TransitiveTagKeys.member.1": "k"},
        }
        for case, parameters in cases.items():
            with self.subTest(case):
                session = Session.of(self.s3, **parameters)
                self.ok(session.get(self.bucket))
                self.ok(session.get(self.bucket, expires=60))

    def test_the_action_may_be_in_the_query(self):
        self.start_store()
        self.ok(for_sts(self.s3).post("/", Action="GetSessionToken"))

    def test_an_invalid_duration_is_refused(self):
        self.start_store()
        wraps_to_an_hour = 2 ** 64 + 3600
        for seconds in (SECONDS_MIN - 1, SECONDS_MAX + 1, "", "-1", "1h", wraps_to_an_hour):
            response = assume_role(self.s3, DurationSeconds=seconds)
            self.assert_sts_error(response, 400, "InvalidArgument", "DurationSeconds")

    def test_an_unsupported_or_misspelled_parameter_is_named(self):
        self.start_store()
        for name in ("PolicyArns.member.1.arn", "SerialNumber", "TokenCode", "policy", "Policy.1"):
            response = assume_role(self.s3, **{name: "x"})
            self.assert_sts_error(response, 400, "InvalidArgument", f"'{name}'")

    def test_a_malformed_parameter_is_named(self):
        self.start_store()
        cases = {
            "repeated with another value": (b"Policy=a&Policy=b", "'Policy'"),
            "repeated with the same value": (b"RoleArn=a&RoleArn=a", "'RoleArn'"),
            "an invalid escape": (b"Policy=%zz", "'Policy'"),
            "a null byte": (b"Policy=a%00", "'Policy'"),
            "a name that needs escaping in XML": (b"<a>\1\xff=1", "'<a>'"),
        }
        for case, (parameters, message) in cases.items():
            with self.subTest(case):
                response = for_sts(self.s3).post("/", b"Action=AssumeRole&" + parameters, FORM)
                self.assert_sts_error(response, 400, "InvalidArgument", message)

    def test_an_invalid_policy_is_refused(self):
        self.start_store()
        cases = {
            "empty": "",
            "not JSON": "{",
            "no statement": policy(),
            "one byte too long": LONGEST_POLICY + " ",
            "a Principal": policy({**ALLOW_ALL, "Principal": "*"}),
            "a Deny with a misspelled action": policy(statement("s3:GetObjekt", "*", "Deny")),
            "a Deny whose resource is no ARN": policy(statement("s3:*", "bucket/*", "Deny")),
            "a misspelled NotAction":
                policy({"Effect": "Allow", "NotAction": "s3:PutObjekt", "Resource": "*"}),
            "a NotResource that is no ARN":
                policy({"Effect": "Allow", "Action": "s3:*", "NotResource": "bucket/*"}),
            "no resource": policy({"Effect": "Allow", "Action": "kms:Decrypt"}),
            "an unknown condition key": policy({**ALLOW_ALL, "Condition": {"Bool": {"aws:Unknown": "true"}}}),
        }
        for case, document in cases.items():
            with self.subTest(case):
                self.assert_sts_error(assume_role(self.s3, Policy=document), 400, "MalformedPolicyDocument")

    def test_an_oversized_request_is_refused(self):
        self.start_store()
        response = assume_role(self.s3, RoleArn="x" * BODY_BYTES_MAX)
        self.assert_sts_error(response, 400, "MaxMessageLengthExceeded")

    def test_get_federation_token_is_not_implemented(self):
        self.start_store()
        self.assert_sts_error(assume_role(self.s3, Action="GetFederationToken"), 501, "NotImplemented")

    def test_the_signature_must_cover_the_body(self):
        self.start_store()
        for claimed_hash in ("UNSIGNED-PAYLOAD", sha256(b"other")):
            headers = {**FORM, "x-amz-content-sha256": claimed_hash}
            response = for_sts(self.s3).post("/", b"Action=AssumeRole", headers)
            self.assert_sts_error(response, 400, "XAmzContentSHA256Mismatch")

    def test_a_permanent_access_key_must_sign_in_the_header(self):
        cluster = self.start_store()
        anonymous = endpoint_of(cluster.master)
        body = b"Action=AssumeRole"

        with self.subTest("no signature"):
            self.assert_sts_error(assume_role(anonymous), 403, "AccessDenied")
        with self.subTest("a session's signature"):
            self.assert_sts_error(assume_role(Session.of(self.s3)), 403, "AccessDenied")
        with self.subTest("a presigned URL"):
            self.assert_sts_error(for_sts(self.s3).post("/", body, FORM, expires=60), 403, "AccessDenied")
        with self.subTest("a wrong secret key"):
            impostor = S3(self.s3.port, (ROOT_ACCESS_KEY, "wrong"))
            self.assert_sts_error(assume_role(impostor), 403, "SignatureDoesNotMatch")
        with self.subTest("basic authentication"):
            self.expect(anonymous.post("/", body, {**FORM, **basic(":".join(ROOT))}), 403)
        with self.subTest("a signature for the service S3"):
            self.assert_sts_error(self.s3.post("/", body, FORM), 403, "AccessDenied", "'sts'")

    def test_only_the_arn_of_a_permanent_access_key_can_be_a_principal(self):
        master = self.start_store().master
        reader = endpoint_of(master, account=READER)
        ann = endpoint_of(master, account=ANN)
        self.ok(self.s3.put("/named"))

        def put_policy_that_lets_write(client):
            identity = assume_role(client, Action="GetCallerIdentity")
            arn = text(identity, "GetCallerIdentityResult/Arn")
            rule = statement("s3:PutObject", "arn:aws:s3:::named/*", Principal={"AWS": arn})
            return self.s3.put("/named", policy(rule).encode(), policy="")

        refusal = put_policy_that_lets_write(Session.of(reader))
        self.expect(refusal, 400)
        self.assertIn("temporary access key", text(refusal, "Message"))
        self.expect(reader.put("/named/a", b"v"), 403)

        self.expect(put_policy_that_lets_write(reader), 204)
        self.ok(reader.put("/named/a", b"v"))
        self.expect(ann.put("/named/a", b"v"), 403)

    def test_get_caller_identity_needs_a_valid_signature_but_no_permission(self):
        master = self.start_store().master
        action = "GetCallerIdentity"
        reader = endpoint_of(master, account=READER)
        session = Session.of(reader, Policy=policy(statement("s3:*", "*", "Deny")))

        for client, arn in ((reader, "arn:aws:iam::000000000000:user/reader"),
                            (session, "arn:aws:sts::000000000000:assumed-role/larder/" + session.key)):
            response = self.ok(assume_role(client, Action=action))
            self.assertEqual(text(response, "GetCallerIdentityResult/Arn"), arn)
            self.assertEqual(text(response, "GetCallerIdentityResult/Account"), "000000000000")

        anonymous = endpoint_of(master)
        self.assert_sts_error(assume_role(anonymous, Action=action), 403, "AccessDenied")
        impostor = session.but(secret="wrong")
        self.assert_sts_error(assume_role(impostor, Action=action), 403, "SignatureDoesNotMatch")

    def test_a_policy_may_begin_with_a_byte_order_mark(self):
        self.start_store()
        session = Session.of(self.s3, Policy="\ufeff" + policy(statement("s3:ListBucket", "*")))

        self.ok(session.get(self.bucket))
        self.assert_s3_error(session.put(self.bucket + "/a", b"x"), 403, "AccessDenied")

    def test_a_session_can_share_only_an_object_that_it_may_read(self):
        cluster = self.start_store()
        anonymous = endpoint_of(cluster.master)
        tagged = self.bucket + "/a"
        untagged = self.bucket + "/closed"
        self.ok(self.s3.put(tagged, b"value", OPEN_TAG))
        self.ok(self.s3.put(untagged, b"value"))
        acls_on = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
                   b"</OwnershipControls>")
        self.ok(self.s3.put(self.bucket, acls_on, ownershipControls=""))
        writing = statement("s3:Put*", "*")
        reads_tagged = Session.of(self.s3, Policy=policy(writing, READ_IF_TAGGED_OPEN))
        reads_nothing = Session.of(self.s3, Policy=policy(writing))

        def set_acl(session, path, acl):
            return session.put(path, None, {"x-amz-acl": acl}, acl="")

        self.assert_denied_by_session_policy(set_acl(reads_nothing, tagged, "public-read"))
        self.assert_denied_by_session_policy(set_acl(reads_tagged, untagged, "public-read"))

        # Making an object private shares nothing, so it needs no permission to read.
        self.ok(set_acl(reads_nothing, tagged, "private"))
        self.expect(anonymous.get(tagged), 403)

        self.ok(set_acl(reads_tagged, tagged, "public-read"))
        self.ok(anonymous.get(tagged))

    def test_a_request_that_implies_a_second_action_needs_that_action(self):
        self.start_store()
        creator = Session.of(self.s3, Policy=policy(statement(["s3:PutObject", "s3:CreateBucket"], "*")))
        tags = (b"<CreateBucketConfiguration><Tags><Tag><Key>k</Key><Value>v</Value></Tag></Tags>"
                b"</CreateBucketConfiguration>")

        with self.subTest("an object with an ACL"):
            response = creator.put(self.bucket + "/b", b"x", {"x-amz-grant-read": 'id="ann"'})
            self.assert_denied_by_session_policy(response)
        with self.subTest("a bucket with tags"):
            self.assert_denied_by_session_policy(creator.put("/new", tags))
        with self.subTest("a bucket with Object Lock"):
            response = creator.put("/new", None, {"x-amz-bucket-object-lock-enabled": "true"})
            self.assert_denied_by_session_policy(response)

    def test_unreadable_tags_give_503_only_if_the_policy_depends_on_them(self):
        secret = Secret()
        cluster = self.new_cluster(**store_options(secret))
        self.use_new_bucket(cluster.master, account=ROOT)
        path = self.bucket + "/a"
        self.ok(self.s3.put(path, b"value", OPEN_TAG))
        writing = statement("s3:PutObject", "*")
        reads_tagged = Session.of(self.s3, Policy=policy(writing, READ_IF_TAGGED_OPEN))
        self.ok(reads_tagged.get(path))

        # The index must lack the object's tags, so that the master has to ask the volume server for them.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        [replica] = files_of(cluster, path)
        os.truncate(replica, 0)  # The rebuild then records no metadata for it.
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), *secret.options, exit_status=1)
        cluster.start_master()
        self.ok(self.s3.put(self.bucket + "/other", b"x"))
        cluster.volumes[0].stop()

        self.expect(reads_tagged.get(path), 503)
        self.expect(reads_tagged.copy(path, self.bucket + "/copy"), 503)

        reads_nothing = Session.of(self.s3, Policy=policy(writing))
        self.expect(reads_nothing.get(path), 403)
        self.expect(reads_nothing.copy(path, self.bucket + "/copy"), 403)

    def test_a_session_inherits_what_a_bucket_policy_gives_its_parent(self):
        self.start_store()
        bucket = ARN + self.bucket.removeprefix("/")
        document = policy(statement("s3:*", [bucket, bucket + "/*"], Principal={"AWS": "ann"})).encode()
        self.expect(self.s3.put(self.bucket, document, policy=""), 204)
        ann = S3(self.s3.port, ANN)

        # Ann's session may set the bucket's policy, which her own permissions do not allow.
        self.expect(Session.of(ann).put(self.bucket, document, policy=""), 204)

        # A session with a narrower policy may not.
        narrow = Session.of(ann, Policy=policy(statement("s3:PutObject", "*")))
        self.expect(narrow.put(self.bucket, document, policy=""), 403)

        # Nor can it create a bucket, although an unrestricted session of root can.
        self.expect(narrow.put("/new"), 403)
        self.ok(Session.of(self.s3).put("/new"))

    def test_a_request_without_its_token_is_told_the_variable(self):
        self.start_store()
        session = Session.of(self.s3)

        response = S3(session.port, session.account).get(self.bucket)

        self.assert_s3_error(response, 403, "InvalidAccessKeyId")
        self.assertIn("AWS_SESSION_TOKEN", text(response, "Message"))

    def test_the_error_for_a_wrong_token_does_not_reveal_whether_the_parent_exists(self):
        self.start_store()
        session = Session.of(self.s3)
        wrong_tokens = {
            "truncated": session.token[:7],
            "of another session": Session.of(self.s3, DurationSeconds=SECONDS_MIN).token,
            "of a parent that exists": b64(b"1 4000000000 ann\n"),
            "of an unknown parent": b64(b"1 4000000000 bob\n"),
        }

        messages = set()
        for case, token in wrong_tokens.items():
            client = session.but(token=token)
            signed = client.get(self.bucket)
            presigned = client.get(self.bucket, expires=60)
            form = post_form(client, self.bucket, "form")
            for response in (signed, presigned, form):
                self.assert_s3_error(response, 403, "SignatureDoesNotMatch")
                self.assertIn("AWS_SESSION_TOKEN", text(response, "Message"), case)
                messages.add(text(response, "Message"))

        self.assertEqual(len(messages), 2, "one for forms and one for other requests, whoever the parent is")

    def test_a_store_without_credentials_issues_no_session(self):
        self.start_s3_store(volumes=1)
        self.assert_sts_error(assume_role(self.s3), 501, "NotImplemented", "--credentials")
        self.ok(assume_role(self.s3, Action="GetCallerIdentity"))

    def test_a_policy_confines_a_session_to_the_folder_of_one_table(self):
        self.start_store()
        bucket = self.bucket
        name = bucket.removeprefix("/")
        self.ok(self.s3.put("/other"))
        for key in ("/t/a", "/t/secret", "/u/a"):
            self.ok(self.s3.put(bucket + key, b"value"))
        self.ok(self.s3.put(bucket + "/tagged", b"value", OPEN_TAG))

        # The unknown action and the parts for KMS must not make the policy invalid.
        table = policy(
            statement(["s3:GetObject*", "s3:PutObject", "s3:DeleteObject*", "s3:Unknown"],
                      [ARN + name + "/t/*", "arn:aws:kms:::key"]),
            statement("s3:ListBucket", ARN + name, Condition={"StringLike": {"s3:prefix": "t/*"}}),
            statement("s3:GetBucketLocation", ARN + name),
            statement("kms:Decrypt", "*", Condition={"StringLike": {"kms:ViaService": "s3.*"}}),
            READ_IF_TAGGED_OPEN,
            statement(["s3:GetObject", "s3:DeleteObject"], ARN + name + "/t/secret", "Deny"))
        session = Session.of(self.s3, Policy=table)

        # The bucket's policy opens u/ to everyone, which must not add to the session's policy.
        open_to_everyone = policy(statement("s3:*", ARN + name + "/u/*", Principal="*"))
        self.expect(self.s3.put(bucket, open_to_everyone.encode(), policy=""), 204)

        # The session can use the folder t/, and can read the tagged object.
        self.assertEqual(self.ok(session.get(bucket + "/t/a")).body, b"value")
        self.ok(session.get(bucket + "/tagged"))
        self.assert_s3_error(session.get(bucket + "/t/missing"), 404, "NoSuchKey")
        self.assertEqual(texts(session.get(bucket, prefix="t/"), "Contents/Key"), ["t/a", "t/secret"])
        self.assertEqual(texts(session.get("/"), "Buckets/Bucket/Name"), [name])
        self.ok(session.copy(bucket + "/t/a", bucket + "/t/copy"))
        upload = text(self.ok(session.post(bucket + "/t/parts", uploads="")), "UploadId")
        self.ok(session.put(bucket + "/t/parts", b"part", uploadId=upload, partNumber=1))

        # It cannot read or delete t/secret, even by its version.
        assert_denied = self.assert_denied_by_session_policy
        assert_denied(session.get(bucket + "/t/secret"))
        assert_denied(session.get(bucket + "/t/secret", versionId="null"))
        assert_denied(session.delete(bucket + "/t/secret", versionId="null"))

        # It cannot read, list or write outside t/.
        assert_denied(session.get(bucket + "/u/a"))
        assert_denied(session.get(bucket + "/u/missing"))
        assert_denied(session.get(bucket))
        assert_denied(session.get(bucket, prefix="u/"))
        assert_denied(session.put(bucket + "/u/b", b"x"))

        # It cannot copy from or to u/.
        assert_denied(session.copy(bucket + "/u/a", bucket + "/t/b"))
        assert_denied(session.copy(bucket + "/t/a", bucket + "/u/b"))
        assert_denied(session.copy(bucket + "/u/a", bucket + "/t/parts", uploadId=upload, partNumber=2))

        # It cannot begin a multipart upload in u/, or continue one that root has begun.
        roots_upload = self.begin_multipart(bucket + "/u/parts", [b"part"])
        assert_denied(session.post(bucket + "/u/parts", uploads=""))
        assert_denied(session.put(bucket + "/u/parts", b"x", uploadId=roots_upload, partNumber=1))
        assert_denied(session.complete(bucket + "/u/parts", roots_upload, [b"part"]))

        # A new session can finish the first session's upload.
        renewed = Session.of(self.s3, Policy=table)
        self.ok(renewed.complete(bucket + "/t/parts", upload, [b"part"]))
        self.assert_object(bucket + "/t/parts", b"part")

        # A batch deletes only what the policy allows.
        response = self.ok(session.post(bucket, delete_document(["t/a", "t/secret", "u/a"]), delete=""))
        self.assertEqual(texts(response, "Deleted/Key"), ["t/a"])
        self.assertEqual(texts(response, "Error/Key"), ["t/secret", "u/a"])
        self.assertEqual(texts(self.s3.get(bucket), "Contents/Key"),
                         ["t/copy", "t/parts", "t/secret", "tagged", "u/a"])

    def start_store_with_session_of_ann(self):
        """Returns the store, and a session of Ann whose own policy allows everything. Ann herself may use
        only /home/ann/, in which the session stores the object "a"."""
        cluster = self.start_store()
        self.ok(self.s3.put("/home"))
        session = Session.of(S3(self.s3.port, ANN), Policy=policy(ALLOW_ALL))
        self.ok(session.put("/home/ann/a", b"x"))
        return cluster, session

    def test_a_session_has_no_more_permissions_than_its_parent(self):
        _, ann = self.start_store_with_session_of_ann()
        reader = Session.of(S3(self.s3.port, READER))

        self.assert_s3_error(ann.put("/home/bob/a", b"x"), 403, "AccessDenied")
        self.assert_s3_error(reader.put("/home/a", b"x"), 403, "AccessDenied")

        self.expect(self.s3.put("/home", DENY_ANN_READING, policy=""), 204)
        self.assert_s3_error(ann.get("/home/ann/a"), 403, "AccessDenied")

    def test_a_session_of_root_administers_nothing_and_works_only_on_the_s3_port(self):
        cluster, _ = self.start_store_with_session_of_ann()
        self.expect(self.s3.put("/home", DENY_ANN_READING, policy=""), 204)
        native_port = cluster.master.port

        for session in (Session.of(self.s3), Session.of(self.s3, Policy=policy(ALLOW_ALL))):
            put_policy = session.put("/home", DENY_ANN_READING, policy="")
            delete_policy = session.delete("/home", policy="")
            for response in (put_policy, delete_policy):
                self.assert_s3_error(response, 403, "AccessDenied")
                self.assertIn("never has the admin permission", text(response, "Message"))

            for path in ("/home/ann/a", "/admin/metrics", "/admin/accounts", "/admin/buckets/"):
                response = self.expect(session.but(port=native_port).get(path), 403)
                self.assertIn(b"only on the S3 port", response.body)
                self.expect(S3(native_port, ROOT).get(path), 200, 302)  # The parent itself is accepted.

    def test_a_permanent_access_key_ignores_a_token(self):
        _, ann = self.start_store_with_session_of_ann()
        self.expect(self.s3.put("/home", DENY_ANN_READING, policy=""), 204)

        for token in ("a stray token", ann.token):
            root = Session(self.s3.port, ROOT_ACCESS_KEY, ROOT_SECRET_KEY, token)
            self.ok(root.get("/home", policy=""))

    def test_chunks_must_be_signed_with_the_secret_key_of_the_session(self):
        _, ann = self.start_store_with_session_of_ann()
        _, parents_secret_key = ANN

        self.ok(put_in_signed_chunks(ann, "/home/ann/chunks", b"value"))
        self.assert_object("/home/ann/chunks", b"value")
        self.expect(put_in_signed_chunks(ann, "/home/ann/chunks", b"other", secret=parents_secret_key), 403)

    def test_a_changed_token_is_refused(self):
        self.start_store()
        port = self.s3.port
        session = Session.of(self.s3, Policy=policy(statement("s3:ListBucket", "*")))
        without_policy, _, _ = base64.b64decode(session.token).decode().partition("{")
        cases = {
            "the policy is removed": session.but(token=b64(without_policy.encode())),
            "garbage": session.but(token="A" * 4000),
            "a valid secret key for an invalid policy":
                forge(port, ROOT_SECRET_KEY, without_policy + "not a policy"),
        }
        for case, client in cases.items():
            with self.subTest(case):
                self.expect(client.get(self.bucket), 403)
                # A bad token does not fall back to anonymous access.
                self.expect(client.get("/public"), 403)

        # With the parent's secret key, a well-formed token works, unless it expired in 1970.
        self.ok(forge(port, ROOT_SECRET_KEY, without_policy).get(self.bucket))
        expired = forge(port, ROOT_SECRET_KEY, "1 1000 root\n")
        self.assert_s3_error(expired.get(self.bucket), 400, "ExpiredToken")

    def test_a_session_is_logged_without_its_secrets_until_it_expires(self):
        cluster = self.new_cluster(**store_options(Secret()), start=False)
        clock = Clock(cluster.path("clock"))
        directory = cluster.path("access-log")
        cluster.master.argv += ["--access-log", "all", "--access-log-dir", directory]
        clock.apply_to(cluster.master)
        cluster.volumes[0].start()
        cluster.start_master()
        self.use_new_bucket(cluster.master, account=ROOT)

        # The logs name the session, but contain neither its token nor its secret key.
        short = Session.of(self.s3, DurationSeconds=SECONDS_MIN)
        long = Session.of(self.s3)  # The default is one hour.
        self.ok(short.put(self.bucket + "/a", b"x", expires=60))
        self.assert_s3_error(short.put("/missing/a", b"x"), 404, "NoSuchBucket")
        for name, operation in (("other", "AssumeRole"), ("changes", "PutObject")):
            access_logs.await_line(directory, name, operation=operation, access_key="root", session=short.key)
        log = pathlib.Path(cluster.path("master.log"))
        wait_for_log(cluster.master, f"account=root session={short.key}")
        for path in (log, *pathlib.Path(directory).iterdir()):
            self.assertNotIn(short.token.rstrip("="), path.read_text())
            self.assertNotIn(short.secret, path.read_text())

        # Only the short session expires. The clients sign with the shifted time too.
        elapsed = SECONDS_MIN + 10
        clock.shift(elapsed)
        short.skew = elapsed
        long.skew = elapsed
        wait_for("the session expires", lambda: short.get(self.bucket).status != 200)
        self.assert_s3_error(short.get(self.bucket), 400, "ExpiredToken")
        self.assert_s3_error(short.get(self.bucket, expires=60), 400, "ExpiredToken")
        self.assert_s3_error(post_form(short, self.bucket, "form"), 400, "ExpiredToken")
        self.ok(long.get(self.bucket))
        access_logs.await_line(directory, "other", status=400, access_key="root", session=short.key)


class ParentTest(S3Test):
    def run_key(self, master, *args, **options):
        """Runs `larder key` at the master, as root."""
        as_root = {"LARDER_ACCESS_KEY": ROOT_ACCESS_KEY, "LARDER_SECRET_KEY": ROOT_SECRET_KEY}
        return run_larder("key", *args, "-m", master.url, variables=as_root, **options)

    def add_app(self, master, *options):
        """Adds or rotates the access key "app", and returns its client."""
        secret = self.run_key(master, "add", "app", "--json", *options).json()["secret_key"]
        return endpoint_of(master, account=("app", secret))

    def assert_sessions_follow_their_parent(self, masters, keys):
        """Changes the parent "app" through the first of two masters, and checks the effect on both."""
        first, second = masters

        def status(client, method, key):
            """A follower that learns of a change during the request asks the client to try again."""
            def attempt():
                response = client.request(method, key, b"x" if method == "PUT" else None)
                return response.status != 503 and response.status
            return wait_for("the master decides", attempt)

        def statuses(session, method):
            """Requests each key from each master, and returns the set of statuses."""
            found = set()
            for master in masters:
                client = session.but(port=endpoint_of(master).port)
                for key in keys:
                    found.add(status(client, method, key))
            return found

        # Each master accepts the other's session, and applies that session's policy.
        only_these_keys = policy(statement("s3:*", [ARN + key.removeprefix("/") for key in keys]))
        app = self.add_app(first)
        session = Session.of(endpoint_of(second, account=app.account), Policy=only_these_keys)
        self.assertEqual(statuses(session, "PUT"), {200})
        self.assertEqual(statuses(session, "GET"), {200})
        read_only = Session.of(app, Policy=policy(statement("s3:Get*", "*")))
        self.assertEqual(statuses(read_only, "PUT"), {403})

        # The session loses a permission with its parent.
        self.run_key(first, "add", "app", "--update", "--permissions", "read")
        self.assertEqual(statuses(session, "PUT"), {403})
        self.assertEqual(statuses(session, "GET"), {200})

        # It ends when the parent gets a new secret key.
        app = self.add_app(first, "--rotate")
        self.assertEqual(statuses(session, "GET"), {403})

        # A new session would last an hour, but is cut to the 600 seconds that its parent has left.
        session = Session.of(app)
        self.run_key(first, "add", "app", "--update", "--expires", "10m")
        expiration = text(self.ok(assume_role(app)), "*/Credentials/Expiration")
        after_the_parents_expiry = time.gmtime(time.time() + 600 + 100)  # This includes a margin.
        self.assertLess(expiration, time.strftime("%Y-%m-%dT%H:%M:%S", after_the_parents_expiry))

        # An existing session expires with its parent, but works again if that expiry is lifted.
        self.run_key(first, "add", "app", "--update", "--expires", "2s")
        wait_for("the parent expires", lambda: statuses(session, "GET") == {400}, every=0.5)
        self.run_key(first, "add", "app", "--update", "--expires", "never")
        wait_for("the parent works again", lambda: statuses(session, "GET") == {200})

        self.run_key(first, "remove", "app")
        self.assertEqual(statuses(session, "GET"), {403})


class SeveralMasters(ParentTest, MastersTest):
    cluster_class = S3Masters

    def test_a_session_follows_its_parent_and_survives_a_failover(self):
        secret = Secret().options
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, volume_options=secret,
                                   master_options=["--credentials", file_with(CREDENTIALS), *secret])
        leader, follower = cluster.leader_and_follower(ROOT)
        self.use_new_bucket(leader, account=ROOT)
        self.assert_sessions_follow_their_parent([leader, follower], [self.bucket + "/a"])

        # The follower accepts forms, signed chunks and presigned URLs from a session of the leader.
        may_write = statement("s3:PutObject", ARN + self.bucket.removeprefix("/") + "/*")
        except_one_key = statement("s3:PutObject", ARN + "*/denied", "Deny")
        session = Session.of(self.s3, Policy=policy(may_write, except_one_key))
        session = session.but(port=endpoint_of(follower).port)
        self.expect(post_form(session, self.bucket, "form"), 204)
        self.assert_s3_error(post_form(session, self.bucket, "denied"), 403, "AccessDenied")
        self.ok(put_in_signed_chunks(session, self.bucket + "/chunks", b"value"))
        self.ok(session.put(self.bucket + "/url", b"value", expires=60))

        leader.stop()
        wait_for("the new leader accepts it", lambda: session.put(self.bucket + "/b", b"x").status == 200)


class SeveralShards(ParentTest, ShardsTest):
    def test_a_session_follows_its_parent(self):
        secret = Secret().options
        options = ["--credentials", file_with(CREDENTIALS), *secret]
        store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        store.join([*options, "--s3", str(free_port())])
        self.use_new_bucket(store.master, account=ROOT)
        # This picks one key from each shard.
        keys = {store.owner(key): key for key in (f"{self.bucket}/{number}" for number in range(30))}
        self.assertEqual(len(keys), 2)
        self.assert_sessions_follow_their_parent(store.shards, list(keys.values()))
