"""Temporary access keys: what STS refuses, what a session may do, and how it follows its parent.

assume_role() sends AssumeRole to the Security Token Service (STS). Session.of(parent) returns an S3 client with the
resulting temporary access key, and but() returns a copy with one part changed. `self.s3` is root's client,
and `expires=` makes a request presigned.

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
CREDENTIALS = ("%s %s keys,metrics\n%s %s read,write /home/ann/\n%s %s read\nanonymous - read /public/\n"
               % (*ROOT, *ANN, *READER))
SECONDS_MIN, SECONDS_MAX = 900, 604800  # These are the limits of DurationSeconds.
POLICY_BYTES_MAX, BODY_BYTES_MAX = 2048, 16384


def post_form(session, bucket, name):
    """Uploads `name` with an HTML form that the session has signed."""
    rules = b64(json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": [
        {"bucket": bucket[1:]}, {"key": name}, {"x-amz-security-token": session.token}]}).encode())
    fields = {"key": name, "AWSAccessKeyId": session.key, "x-amz-security-token": session.token,
              "policy": rules, "signature": b64(hmac.digest(session.secret.encode(), rules.encode(), "sha1"))}
    words = [word for field in fields.items() for word in ("--form-string", "=".join(field))]
    return curl(*words, "-F", "file=@-", f"http://{session.host}{bucket}", data=b"value")


class SessionTest(S3Test):
    def options(self, *more):
        secret = self.secret = Secret().options
        return with_endpoint("--credentials", file_with(CREDENTIALS), *secret, *more, volumes=1,
                             volume_options=secret)

    def sts_refused(self, answer, status, code, message=""):
        self.assertEqual(text(self.expect(answer, status), "Error/Code"), code, answer)
        self.assertIn(message, text(answer, "Error/Message"))
        self.assertEqual(text(answer, "RequestId"), answer.headers["x-amz-request-id"])


class OneMaster(SessionTest):
    def start_store(self, *more):
        cluster = self.new_cluster(**self.options(*more))
        self.use_new_bucket(cluster.master, account=ROOT)
        return cluster

    def test_what_sts_refuses(self):
        cluster = self.start_store()
        s3, everything = for_sts(self.s3), statement("s3:*", "*")
        longest = policy(everything).ljust(POLICY_BYTES_MAX)

        # These requests are valid.
        for good in ({"DurationSeconds": SECONDS_MIN}, {"DurationSeconds": SECONDS_MAX},
                     {"Action": "GetSessionToken"}, {"Policy": longest},
                     {"Version": "2011-06-15", "RoleArn": "r", "RoleSessionName": "n", "ExternalId": "e",
                      "SourceIdentity": "s", "Tags.member.1.Key": "k", "TransitiveTagKeys.member.1": "k"}):
            session = Session.of(s3, **good)
            self.ok(session.get(self.bucket))
            self.ok(session.get(self.bucket, expires=60))
        self.ok(s3.post("/", Action="GetSessionToken"))

        # Invalid parameters, policies and actions are refused.
        for seconds in (899, 604801, "", "-1", "1h", 2 ** 64 + 3600):
            self.sts_refused(assume_role(s3, DurationSeconds=seconds), 400, "InvalidArgument", "DurationSeconds")
        # These parameters are unsupported or misspelled.
        for name in ("PolicyArns.member.1.arn", "SerialNumber", "TokenCode", "policy", "Policy.1"):
            self.sts_refused(assume_role(s3, **{name: "x"}), 400, "InvalidArgument", f"'{name}'")
        # These are repeated, badly encoded, or have a name that needs escaping in the XML of the error.
        for more, name in ((b"Policy=a&Policy=b", "Policy"), (b"RoleArn=a&RoleArn=a", "RoleArn"),
                           (b"Policy=%zz", "Policy"), (b"Policy=a%00", "Policy"), (b"<a>\1\xff=1", "<a>")):
            self.sts_refused(s3.post("/", b"Action=AssumeRole&" + more, FORM), 400, "InvalidArgument",
                             f"'{name}'")
        # After the empty, malformed and oversized policies come a Principal, misspelled actions and resources
        # without an ARN, a statement without a resource, and an unknown condition key.
        for bad in ("", "{", policy(), longest + " ", policy({**everything, "Principal": "*"}),
                    policy(statement("s3:GetObjekt", "*", "Deny")),
                    policy(statement("s3:*", "bucket/*", "Deny")),
                    policy({"Effect": "Allow", "NotAction": "s3:PutObjekt", "Resource": "*"}),
                    policy({"Effect": "Allow", "Action": "s3:*", "NotResource": "bucket/*"}),
                    policy({"Effect": "Allow", "Action": "kms:Decrypt"}),
                    policy({**everything, "Condition": {"Bool": {"aws:Unknown": "true"}}})):
            self.sts_refused(assume_role(s3, Policy=bad), 400, "MalformedPolicyDocument")
        self.sts_refused(assume_role(s3, RoleArn="x" * BODY_BYTES_MAX), 400, "MaxMessageLengthExceeded")
        self.sts_refused(assume_role(s3, Action="GetFederationToken"), 501, "NotImplemented")

        # The request must have a permanent access key's signature in its header, which must cover the body.
        body = b"Action=AssumeRole"
        for claimed in ("UNSIGNED-PAYLOAD", sha256(b"other")):
            answer = s3.post("/", body, {**FORM, "x-amz-content-sha256": claimed})
            self.sts_refused(answer, 400, "XAmzContentSHA256Mismatch")
        anonymous = endpoint_of(cluster.master)
        self.sts_refused(assume_role(anonymous), 403, "AccessDenied")
        self.sts_refused(assume_role(Session.of(s3)), 403, "AccessDenied")
        self.sts_refused(s3.post("/", body, FORM, expires=60), 403, "AccessDenied")
        self.sts_refused(assume_role(S3(s3.port, (ROOT[0], "wrong"))), 403, "SignatureDoesNotMatch")
        self.expect(anonymous.post("/", body, {**FORM, **basic(":".join(ROOT))}), 403)

    def test_the_callers_identity_is_a_principal(self):
        master = self.start_store().master
        root, reader = endpoint_of(master, account=ROOT), endpoint_of(master, account=READER)
        self.ok(root.put("/named"))

        def allow(client):
            """Sets a bucket policy that lets the client's ARN write, and returns the response."""
            arn = text(assume_role(client, Action="GetCallerIdentity"), "GetCallerIdentityResult/Arn")
            rule = statement("s3:PutObject", "arn:aws:s3:::named/*", Principal={"AWS": arn})
            return root.put("/named", policy(rule).encode(), policy="")

        # A bucket's policy cannot name a session, but it can name a permanent access key.
        self.assertIn("temporary access key", text(self.expect(allow(Session.of(reader)), 400), "Message"))
        self.expect(reader.put("/named/a", b"v"), 403)

        self.expect(allow(reader), 204)
        self.ok(reader.put("/named/a", b"v"))
        self.expect(endpoint_of(master, account=ANN).put("/named/a", b"v"), 403)

    def test_the_callers_identity(self):
        master, action = self.start_store().master, "GetCallerIdentity"
        reader = endpoint_of(master, account=READER)
        session = Session.of(reader, Policy=policy(statement("s3:*", "*", "Deny")))
        for client, arn in ((reader, "arn:aws:iam::000000000000:user/reader"),
                            (session, "arn:aws:sts::000000000000:assumed-role/larder/" + session.key)):
            response = self.ok(assume_role(client, Action=action))
            self.assertEqual(text(response, action + "Result/Arn"), arn)
            self.assertEqual(text(response, action + "Result/Account"), "000000000000")

        self.sts_refused(assume_role(endpoint_of(master), Action=action), 403, "AccessDenied")
        self.sts_refused(assume_role(session.but(secret="wrong"), Action=action), 403, "SignatureDoesNotMatch")

    def test_sts_needs_its_own_signature_and_accepts_a_byte_order_mark(self):
        self.start_store()
        with self.subTest("a signature for S3"):
            self.sts_refused(self.s3.post("/", b"Action=AssumeRole", FORM), 403, "AccessDenied", "'sts'")
        session = Session.of(self.s3, Policy="\ufeff" + policy(statement("s3:ListBucket", "*")))
        self.ok(session.get(self.bucket))
        self.assert_s3_error(session.put(self.bucket + "/a", b"x"), 403, "AccessDenied")

    def test_sharing_and_extra_actions(self):
        cluster = self.start_store()
        path, public = self.bucket + "/a", {"x-amz-acl": "public-read"}
        self.ok(self.s3.put(path, b"value", {"x-amz-tagging": "open=yes"}))
        self.ok(self.s3.put(self.bucket + "/closed", b"value"))
        writing = statement("s3:Put*", "*")
        tagged = Session.of(self.s3, Policy=policy(writing, statement(
            "s3:GetObject", "*", Condition={"StringEquals": {"s3:ExistingObjectTag/open": "yes"}})))
        writer = Session.of(self.s3, Policy=policy(writing))
        creator = Session.of(self.s3, Policy=policy(statement(["s3:PutObject", "s3:CreateBucket"], "*")))
        tags = (b"<CreateBucketConfiguration><Tags><Tag><Key>k</Key><Value>v</Value></Tag></Tags>"
                b"</CreateBucketConfiguration>")

        # A session cannot share an object that it may not read, or use a header that needs another action.
        for case, answer in enumerate((
                writer.put(path, None, public, acl=""),
                tagged.put(self.bucket + "/closed", None, public, acl=""),
                creator.put(self.bucket + "/b", b"x", {"x-amz-grant-read": 'id="ann"'}),
                creator.put("/new", tags),
                creator.put("/new", None, {"x-amz-bucket-object-lock-enabled": "true"}))):
            with self.subTest(case):
                self.assert_s3_error(answer, 403, "AccessDenied")
                self.assertIn("policy of this temporary access key", text(answer, "Message"))

        # It can make an object private, and can share an object that it may read.
        self.ok(writer.put(path, None, {"x-amz-acl": "private"}, acl=""))
        self.expect(endpoint_of(cluster.master).get(path), 403)
        self.ok(tagged.put(path, None, public, acl=""))
        self.ok(endpoint_of(cluster.master).get(path))

    def test_tags_that_cannot_be_looked_up(self):
        cluster = self.start_store()
        path, writing = self.bucket + "/a", statement("s3:PutObject", "*")
        self.ok(self.s3.put(path, b"value", {"x-amz-tagging": "open=yes"}))
        tagged = Session.of(self.s3, Policy=policy(writing, statement(
            "s3:GetObject", "*", Condition={"StringEquals": {"s3:ExistingObjectTag/open": "yes"}})))
        self.ok(tagged.get(path))

        # The index must lack the object's tags, so that the master has to ask the volume server for them.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        os.truncate(*files_of(cluster, path), 0)  # The rebuild then records no metadata for it.
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), *self.secret, exit_status=1)
        cluster.start_master()
        self.ok(self.s3.put(self.bucket + "/other", b"x"))

        # A policy that depends on tags gets 503 while the tags cannot be read.
        cluster.volumes[0].stop()
        for case, answer in enumerate((tagged.get(path), tagged.copy(path, self.bucket + "/copy"))):
            with self.subTest(case):
                self.expect(answer, 503)

        # A policy that does not depend on them is still decided.
        writer = Session.of(self.s3, Policy=policy(writing))
        self.expect(writer.get(path), 403)
        self.expect(writer.copy(path, self.bucket + "/copy"), 403)

    def test_a_bucket_policy_gives_more_than_the_permissions(self):
        self.start_store()
        bucket = ARN + self.bucket[1:]
        document = policy(statement("s3:*", [bucket, bucket + "/*"], Principal={"AWS": "ann"})).encode()
        self.expect(self.s3.put(self.bucket, document, policy=""), 204)
        ann = S3(self.s3.port, ANN)
        # Ann's session gets what the bucket's policy gives her, unless its own policy is narrower.
        self.expect(Session.of(ann).put(self.bucket, document, policy=""), 204)
        narrow = Session.of(ann, Policy=policy(statement("s3:PutObject", "*")))
        self.expect(narrow.put(self.bucket, document, policy=""), 403)
        self.expect(narrow.put("/new"), 403)
        self.ok(Session.of(self.s3).put("/new"))

    def test_errors_name_the_token(self):
        self.start_store()
        session, other = Session.of(self.s3), Session.of(self.s3, DurationSeconds=900)

        # A request without its token is told which variable is missing.
        missing = S3(session.port, session.account).get(self.bucket)
        self.assert_s3_error(missing, 403, "InvalidAccessKeyId")
        self.assertIn("AWS_SESSION_TOKEN", text(missing, "Message"))

        # A wrong token gets the same advice, and the message does not reveal whether the parent exists.
        messages = set()
        # The last two tokens name the parent "ann", who exists, and "bob", who does not.
        for token in (session.token[:7], other.token, b64(b"1 4000000000 ann\n"), b64(b"1 4000000000 bob\n")):
            bad = session.but(token=token)
            for answer in (bad.get(self.bucket), bad.get(self.bucket, expires=60),
                           post_form(bad, self.bucket, "form")):
                self.assert_s3_error(answer, 403, "SignatureDoesNotMatch")
                self.assertIn("AWS_SESSION_TOKEN", text(answer, "Message"))
                messages.add(text(answer, "Message"))
        self.assertEqual(len(messages), 2, "one for forms and one for other requests, whoever the parent is")

    def test_a_store_without_credentials(self):
        self.start_s3_store(volumes=1)
        self.sts_refused(assume_role(self.s3), 501, "NotImplemented", "--credentials")
        self.ok(assume_role(self.s3, Action="GetCallerIdentity"))

    def test_a_policy_for_one_table(self):
        self.start_store()
        bucket, name = self.bucket, self.bucket[1:]
        self.ok(self.s3.put("/other"))
        for key in ("/t/a", "/t/secret", "/u/a"):
            self.ok(self.s3.put(bucket + key, b"value"))
        self.ok(self.s3.put(bucket + "/tagged", b"value", {"x-amz-tagging": "open=yes"}))
        # The unknown action and the parts for KMS must not make the policy invalid.
        table = policy(
            statement(["s3:GetObject*", "s3:PutObject", "s3:DeleteObject*", "s3:Unknown"],
                      [ARN + name + "/t/*", "arn:aws:kms:::key"]),
            statement("s3:ListBucket", ARN + name, Condition={"StringLike": {"s3:prefix": "t/*"}}),
            statement("s3:GetBucketLocation", ARN + name),
            statement("kms:Decrypt", "*", Condition={"StringLike": {"kms:ViaService": "s3.*"}}),
            statement("s3:GetObject", "*", Condition={"StringEquals": {"s3:ExistingObjectTag/open": "yes"}}),
            statement(["s3:GetObject", "s3:DeleteObject"], ARN + name + "/t/secret", "Deny"))
        session = Session.of(self.s3, Policy=table)
        # A bucket's policy cannot add to the session's.
        self.expect(self.s3.put(bucket,
                                policy(statement("s3:*", ARN + name + "/u/*", Principal="*")).encode(),
                                policy=""), 204)

        # The session can use the folder t/, and can read the tagged object.
        self.assertEqual(self.ok(session.get(bucket + "/t/a")).body, b"value")
        self.ok(session.get(bucket + "/tagged"))
        self.assert_s3_error(session.get(bucket + "/t/missing"), 404, "NoSuchKey")
        self.assertEqual(texts(session.get(bucket, prefix="t/"), "Contents/Key"), ["t/a", "t/secret"])
        self.assertEqual(texts(session.get("/"), "Buckets/Bucket/Name"), [name])
        self.ok(session.copy(bucket + "/t/a", bucket + "/t/copy"))
        upload = text(self.ok(session.post(bucket + "/t/parts", uploads="")), "UploadId")
        self.ok(session.put(bucket + "/t/parts", b"part", uploadId=upload, partNumber=1))

        # Everything else is refused.
        foreign = self.begin_multipart(bucket + "/u/parts", [b"part"])
        for answer in (session.get(bucket + "/u/a"), session.get(bucket + "/u/missing"),
                       session.get(bucket + "/t/secret"),
                       session.get(bucket + "/t/secret", versionId="null"),
                       session.delete(bucket + "/t/secret", versionId="null"),
                       session.get(bucket), session.get(bucket, prefix="u/"),
                       session.put(bucket + "/u/b", b"x"),
                       session.copy(bucket + "/u/a", bucket + "/t/b"),
                       session.copy(bucket + "/t/a", bucket + "/u/b"),
                       session.copy(bucket + "/u/a", bucket + "/t/parts", uploadId=upload, partNumber=2),
                       session.post(bucket + "/u/parts", uploads=""),
                       session.put(bucket + "/u/parts", b"x", uploadId=foreign, partNumber=1),
                       session.complete(bucket + "/u/parts", foreign, [b"part"])):
            self.assert_s3_error(answer, 403, "AccessDenied")
            self.assertIn("policy of this temporary access key", text(answer, "Message"))

        # A new session can finish the upload, and a batch deletes only what the policy allows.
        self.ok(Session.of(self.s3, Policy=table).complete(bucket + "/t/parts", upload, [b"part"]))
        self.assert_object(bucket + "/t/parts", b"part")
        answer = self.ok(session.post(bucket, delete_document(["t/a", "t/secret", "u/a"]), delete=""))
        self.assertEqual((texts(answer, "Deleted/Key"), texts(answer, "Error/Key")),
                         (["t/a"], ["t/secret", "u/a"]))
        self.assertEqual(texts(self.s3.get(bucket), "Contents/Key"),
                         ["t/copy", "t/parts", "t/secret", "tagged", "u/a"])

    def test_a_session_has_less_than_its_parent(self):
        cluster = self.start_store()
        everything = policy(statement("s3:*", "*"))
        self.ok(self.s3.put("/home"))
        ann = Session.of(S3(self.s3.port, ANN), Policy=everything)
        self.ok(ann.put("/home/ann/a", b"x"))
        self.assert_s3_error(ann.put("/home/bob/a", b"x"), 403, "AccessDenied")
        self.assert_s3_error(Session.of(S3(self.s3.port, READER)).put("/home/a", b"x"), 403, "AccessDenied")
        denial = policy(statement("s3:GetObject", ARN + "home/*", "Deny", Principal={"AWS": "ann"})).encode()
        self.expect(self.s3.put("/home", denial, policy=""), 204)
        self.assert_s3_error(ann.get("/home/ann/a"), 403, "AccessDenied")

        # Even a session of root administers nothing, and works only on the S3 port.
        for root in (Session.of(self.s3), Session.of(self.s3, Policy=everything)):
            for answer in (root.put("/home", denial, policy=""), root.delete("/home", policy="")):
                self.assert_s3_error(answer, 403, "AccessDenied")
                self.assertIn("never has the admin permission", text(answer, "Message"))
            for path in ("/home/ann/a", "/admin/metrics", "/admin/accounts", "/admin/buckets/"):
                answer = self.expect(root.but(port=cluster.master.port).get(path), 403)
                self.assertIn(b"only on the S3 port", answer.body)
                self.expect(S3(cluster.master.port, ROOT).get(path), 200, 302)

        # A permanent access key ignores a token.
        for stray in ("a stray token", ann.token):
            self.ok(Session(self.s3.port, *ROOT, stray).get("/home", policy=""))

        # Chunks must be signed with the session's secret key.
        self.ok(put_in_signed_chunks(ann, "/home/ann/chunks", b"value"))
        self.assert_object("/home/ann/chunks", b"value")
        self.expect(put_in_signed_chunks(ann, "/home/ann/chunks", b"other", ANN[1]), 403)

    def test_a_changed_token_is_refused(self):
        self.start_store()
        port, session = self.s3.port, Session.of(self.s3, Policy=policy(statement("s3:ListBucket", "*")))
        # This is the token's content without its policy.
        unrestricted = base64.b64decode(session.token).decode().partition("{")[0]
        for bad in (session.but(token=b64(unrestricted.encode())), session.but(token="A" * 4000),
                    forge(port, ROOT[1], unrestricted + "not a policy")):
            self.expect(bad.get(self.bucket), 403)
            # A bad token does not fall back to anonymous access.
            self.expect(bad.get("/public"), 403)

        # With the parent's secret key, a well-formed token works, unless it expired in 1970.
        self.ok(forge(port, ROOT[1], unrestricted).get(self.bucket))
        self.assert_s3_error(forge(port, ROOT[1], "1 1000 root\n").get(self.bucket), 400, "ExpiredToken")

    def test_expiry_and_logs(self):
        cluster = self.new_cluster(**self.options(), start=False)
        clock, directory = Clock(cluster.path("clock")), cluster.path("access-log")
        cluster.master.argv += ["--access-log", "all", "--access-log-dir", directory]
        clock.apply_to(cluster.master)
        cluster.volumes[0].start()
        cluster.start_master()
        self.use_new_bucket(cluster.master, account=ROOT)

        # The logs name the session, but contain neither its token nor its secret key.
        short, long = Session.of(self.s3, DurationSeconds=900), Session.of(self.s3)
        self.ok(short.put(self.bucket + "/a", b"x", expires=60))
        self.assert_s3_error(short.put("/missing/a", b"x"), 404, "NoSuchBucket")
        for name, operation in (("other", "AssumeRole"), ("changes", "PutObject")):
            access_logs.await_line(directory, name, operation=operation, access_key="root", session=short.key)
        log = pathlib.Path(cluster.path("master.log"))
        wait_for_log(cluster.master, f"account=root session={short.key}")
        for path in (log, *pathlib.Path(directory).iterdir()):
            self.assertNotIn(short.token.rstrip("="), path.read_text())
            self.assertNotIn(short.secret, path.read_text())

        # Only the session of 900 seconds expires.
        clock.shift(910)
        short.skew = long.skew = 910  # The clients sign with the shifted time too.
        wait_for("the session expires", lambda: short.get(self.bucket).status != 200)
        self.assert_s3_error(short.get(self.bucket), 400, "ExpiredToken")
        self.assert_s3_error(short.get(self.bucket, expires=60), 400, "ExpiredToken")
        self.assert_s3_error(post_form(short, self.bucket, "form"), 400, "ExpiredToken")
        self.ok(long.get(self.bucket))
        access_logs.await_line(directory, "other", status=400, access_key="root", session=short.key)


class ParentTest(SessionTest):
    def run_key(self, master, *args, **options):
        """Runs `larder key` at the master, as root."""
        as_root = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        return run_larder("key", *args, "-m", master.url, variables=as_root, **options)

    def add_app(self, master, *options):
        secret = self.run_key(master, "add", "app", "--json", *options).json()["secret_key"]
        return endpoint_of(master, account=("app", secret))

    def follow_parent(self, masters, keys):
        """Changes the parent through the first master. Each master gets a request for each key."""
        first = masters[0]

        def status(s3, method, key):
            """A follower that learns of a change during the request asks the client to try again."""
            def attempt():
                answer = s3.request(method, key, b"x" if method == "PUT" else None)
                return answer.status != 503 and answer.status
            return wait_for("the master decides", attempt)

        def statuses(session, method):
            return {status(session.but(port=endpoint_of(master).port), method, key)
                    for master in masters for key in keys}

        own = policy(statement("s3:*", [ARN + key[1:] for key in keys]))
        app = self.add_app(first)
        session = Session.of(endpoint_of(masters[1], account=app.account), Policy=own)
        self.assertEqual((statuses(session, "PUT"), statuses(session, "GET")), ({200}, {200}))
        self.assertEqual(statuses(Session.of(app, Policy=policy(statement("s3:Get*", "*"))), "PUT"), {403})

        # The session loses a permission with its parent, and ends with a rotation.
        self.run_key(first, "add", "app", "--update", "--permissions", "read")
        self.assertEqual((statuses(session, "PUT"), statuses(session, "GET")), ({403}, {200}))

        app = self.add_app(first, "--rotate")
        self.assertEqual(statuses(session, "GET"), {403})

        # It cannot outlast its parent, but works again if the parent's expiry is lifted.
        session = Session.of(app)
        self.run_key(first, "add", "app", "--update", "--expires", "10m")
        capped = text(self.ok(assume_role(app)), "*/Credentials/Expiration")
        # A new session would last an hour, but is cut to the parent's 600 seconds.
        self.assertLess(capped, time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() + 700)))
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
        self.follow_parent([leader, follower], [self.bucket + "/a"])

        session = Session.of(self.s3, Policy=policy(statement("s3:PutObject", ARN + self.bucket[1:] + "/*"),
                                                    statement("s3:PutObject", ARN + "*/denied", "Deny")))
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
        self.follow_parent(store.shards, list(keys.values()))
