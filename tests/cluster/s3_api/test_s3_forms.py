"""Uploads from HTML forms (PostObject).

signed() returns the fields of a valid form for the key "k". submit() posts fields and a file, by default
b"content", to `self.bucket` without any other authentication. assert_object() checks an object with a GET.
"""
import hashlib
import hmac
import json
import time
import unittest
from xml.etree import ElementTree

from access import basic, file_with
from harness import Cluster, free_port, md5
from masters import have_etcd
from s3 import MIB, PART, S3, V4, S3Test, b64, endpoint_of, etag, text, with_endpoint
from shards import Groups, ShardsTest, owner
from waiting import wait_for

ROOT = ("root", "the-secret-of-root")
READER = ("reader", "the-secret-of-reader")
FORM = {"Content-Type": "multipart/form-data; boundary=BOUNDARY"}
NEAR_MISSES = b"\r\n--BOUNDAR\r\r\n--\r\n-"  # Content that almost looks like the boundary.


def part(name, value, filename=None):
    disposition = 'form-data; name="%s"' % name + ('; filename="%s"' % filename if filename else "")
    content = value if isinstance(value, bytes) else value.encode()
    return b"--BOUNDARY\r\nContent-Disposition: %s\r\n\r\n%s\r\n" % (disposition.encode(), content)


def body_of(fields, file=b"content", filename="a.txt", after=b""):
    """Returns a form with the fields and the file. `after` has further parts, which follow the file."""
    return (b"".join(part(*field) for field in fields.items()) + part("file", file, filename) + after +
            b"--BOUNDARY--\r\n")


def sign_v2(policy, account=ROOT):
    encoded = b64((policy if isinstance(policy, str) else json.dumps(policy)).encode())
    return {"AWSAccessKeyId": account[0], "policy": encoded,
            "signature": b64(hmac.digest(account[1].encode(), encoded.encode(), "sha1"))}


class FormTest(S3Test):
    def policy(self, *conditions, seconds=600):
        """Returns a form's policy, which allows any key in the test's bucket."""
        return {"expiration": time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time.time() + seconds)),
                "conditions": [{"bucket": self.bucket[1:]}, ["starts-with", "$key", ""], *conditions]}

    def signed(self, *conditions, account=ROOT, **fields):
        """Returns the fields of a form with a version 4 signature. Its policy allows each of `fields`."""
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = date[:8] + "/anywhere/s3/aws4_request"
        fields.update({"x-amz-algorithm": V4, "x-amz-credential": account[0] + "/" + scope,
                       "x-amz-date": date})
        exact_matches = [{name: value} for name, value in fields.items()]
        encoded = b64(json.dumps(self.policy(*conditions, *exact_matches)).encode())

        signature = b"AWS4" + account[1].encode()
        for step in (*scope.split("/"), encoded):
            signature = hmac.digest(signature, step.encode(), "sha256")
        return {"key": "k", **fields, "policy": encoded, "x-amz-signature": signature.hex()}

    def signed_v2(self, account=ROOT):
        """Returns the fields of a form with a version 2 signature."""
        return {"key": "k", **sign_v2(self.policy(), account)}

    def post(self, body, headers=FORM, path=None):
        return S3(self.s3.port).post(path or self.bucket, body, headers)

    def submit(self, fields, file=b"content", **options):
        return self.post(body_of(fields, file, **options))


class Forms(FormTest):
    @classmethod
    def setUpClass(cls):
        credentials = file_with("%s %s admin\n%s %s read\nanonymous - write /dropbox/\n" % (*ROOT, *READER))
        cls.cluster = Cluster(**with_endpoint("--credentials", credentials, "--s3-domain", "s3.example"))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)

    def test_a_form_with_either_version_of_signature_stores_its_file(self):
        for fields in (self.signed(), self.signed_v2()):
            for content in (b"", NEAR_MISSES, PART + NEAR_MISSES * 50000):
                response = self.expect(self.submit(fields, content, after=part("submit", "Upload")), 204)
                self.assertEqual(response.headers["etag"], etag(content))
                self.assertEqual(response.headers["location"], "http://%s%s/k" % (self.s3.host, self.bucket))
                self.assert_object(self.bucket + "/k", content)

    def test_a_form_needs_a_complete_signature_of_an_account_that_may_write(self):
        for sign in (self.signed, self.signed_v2):
            self.assert_s3_error(self.submit(sign(account=("root", "wrong"))), 403, "SignatureDoesNotMatch")
            self.assert_s3_error(self.submit(sign(account=("nobody", "x"))), 403, "InvalidAccessKeyId")
            self.assert_s3_error(self.submit(sign(account=READER)), 403, "AccessDenied")
            fields = sign(account=ROOT)
            for missing in fields:
                rest = {name: value for name, value in fields.items() if name != missing}
                self.assert_s3_error(self.submit(rest), 400, "InvalidArgument")
        self.assert_s3_error(self.s3.get(self.bucket + "/k"), 404, "NoSuchKey")

    def test_an_unsigned_form_is_accepted_only_where_anybody_may_write(self):
        self.assert_s3_error(self.submit({"key": "k"}), 403, "AccessDenied")

        self.ok(self.s3.put("/dropbox"))  # The credentials file lets anybody write here.
        self.expect(self.post(body_of({"key": "k"}), path="/dropbox"), 204)
        self.assert_object("/dropbox/k", b"content")

    def test_a_page_on_another_site_cannot_use_a_password_that_the_browser_remembers(self):
        with_password = {**FORM, **basic(":".join(ROOT)), "Origin": "https://elsewhere.test"}

        self.assert_s3_error(self.post(body_of({"key": "k"}), with_password), 403, "AccessDenied")

    def test_acls_and_bucket_policies_apply_to_forms(self):
        anonymous = endpoint_of(self.cluster.master)
        self.bucket += "-open"  # The forms go to this new bucket.

        # The bucket's ACL decides whether an unsigned form is accepted. The form sets the object's ACL.
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "public-read-write",
                                                "x-amz-object-ownership": "ObjectWriter"}))
        self.expect(self.submit({"key": "k", "acl": "public-read"}), 204)
        self.ok(self.s3.put(self.bucket, None, {"x-amz-acl": "private"}, acl=""))
        self.assert_s3_error(self.submit({"key": "k"}), 403, "AccessDenied")
        self.assertEqual(self.ok(anonymous.get(self.bucket + "/k")).body, b"content")

        # A policy can allow an unsigned form, and deny a signed one.
        statements = [{"Effect": effect, "Principal": "*", "Action": "s3:PutObject",
                       "Resource": "arn:aws:s3:::%s/%s/*" % (self.bucket[1:], effect)}
                      for effect in ("Allow", "Deny")]
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
        self.expect(self.s3.put(self.bucket, policy, policy=""), 204)
        self.expect(self.submit({"key": "Allow/k"}), 204)
        self.assert_s3_error(self.submit(self.signed(key="Deny/k")), 403, "AccessDenied")

    def test_a_form_must_meet_the_conditions_of_its_policy(self):
        fields = self.signed(["StArTs-WiTh", "$CoNtEnT-tYpE", "image/"], ["eq", "$x-amz-meta-a", "1"],
                             ["starts-with", "$key", "up/"])
        fields.update({"key": "up/k", "content-type": "image/png", "X-Amz-Meta-A": "1", "x-ignore-me": "x"})

        # The policy does not allow another key, a field that it does not name, or another bucket. Names
        # ignore case, so "KEY" is a duplicate of "key".
        for change in ({"key": "other"}, {"extra": "x"}, {"bucket": "other"}):
            self.assert_s3_error(self.submit({**fields, **change}), 403, "AccessDenied")
        self.assert_s3_error(self.submit({**fields, "KEY": "other"}), 400, "InvalidArgument")
        self.assert_s3_error(self.post(body_of(fields), path="/dropbox"), 403, "AccessDenied")

        self.expect(self.submit(fields), 204)
        stored_headers = {"content-type": "image/png", "x-amz-meta-a": "1"}
        self.assert_object(self.bucket + "/up/k", b"content", stored_headers)

    def test_a_malformed_policy_is_refused(self):
        self.assert_s3_error(self.submit({"key": "k", **sign_v2("{")}), 400, "InvalidPolicyDocument")

    def test_an_expired_policy_is_refused(self):
        expired = self.policy(seconds=-5)
        self.assert_s3_error(self.submit({"key": "k", **sign_v2(expired)}), 403, "AccessDenied")

    def test_a_file_must_be_within_the_policys_range_of_sizes(self):
        fields = self.signed(["content-length-range", 3, "100000"])  # A limit may be a number or a string.
        for size in (3, 100000):
            self.expect(self.submit(fields, PART[:size]), 204)

        too_small = self.submit(fields, b"12")
        self.assert_s3_error(too_small, 400, "EntityTooSmall")
        self.assertEqual(text(too_small, "MinSizeAllowed"), "3")

        too_large = self.submit(fields, PART[:100001])
        self.assert_s3_error(too_large, 400, "EntityTooLarge")
        self.assertEqual(text(too_large, "MaxSizeAllowed"), "100000")

        # A file that is far too large is refused before all of it has been sent.
        body = body_of(fields, PART)
        with S3(self.s3.port).begin("POST", self.bucket, body, FORM) as connection:
            self.assert_s3_error(connection.send(body[:5000]).answer(), 400, "EntityTooLarge")
        self.assert_object(self.bucket + "/k", PART[:100000])

    def signed_with_filename_variables(self):
        fields = self.signed(["starts-with", "$x-amz-meta-name", ""])
        return {**fields, "key": "up/${filename}", "x-amz-meta-name": "${filename}"}

    def test_the_name_of_the_file_replaces_a_variable_in_the_key_and_the_metadata(self):
        fields = self.signed_with_filename_variables()

        for sent, name in (("C:\\Users\\me\\a.txt", "a.txt"), ("grüße 100%;+?.txt", "grüße 100%;+?.txt")):
            self.expect(self.submit(fields, filename=sent), 204)
            self.assert_object(self.bucket + "/up/" + name, b"content")
        self.assert_object(self.bucket + "/up/a.txt", b"content", {"x-amz-meta-name": "a.txt"})

    def test_a_key_that_is_empty_or_too_long_is_refused(self):
        fields = self.signed_with_filename_variables()

        without_filename = self.submit({**fields, "key": "${filename}"}, filename=None)
        self.assert_s3_error(without_filename, 400, "InvalidArgument")
        self.assert_s3_error(self.submit({**fields, "key": "k" * 1025}), 400, "KeyTooLongError")

    def test_a_policy_must_allow_the_key_after_the_substitution(self):
        response = self.submit(self.signed(key="${filename}"), filename="a.txt")

        self.expect(response, 403)
        self.assertIn("use starts-with", text(response, "Message"))

    def test_the_form_chooses_the_status_but_an_invalid_choice_gives_204(self):
        for asked, status in (("200", 200), ("404", 204)):
            response = self.submit(self.signed(success_action_status=asked))
            self.expect(response, status)
            self.assertEqual(response.body, b"")

    def test_the_status_201_comes_with_a_description_of_the_object(self):
        response = self.submit(self.signed(key="a&b", success_action_status="201"))

        self.expect(response, 201)
        elements = {element.tag: element.text for element in ElementTree.fromstring(response.body)}
        self.assertEqual(elements, {"Location": f"http://{self.s3.host}{self.bucket}/a%26b",
                                    "Bucket": self.bucket[1:], "Key": "a&b", "ETag": etag(b"content")})

    def test_a_redirect_has_the_details_of_the_object_in_its_query(self):
        response = self.submit(self.signed(key="a/b&c", success_action_redirect="https://app.test/?x=1#top"))

        self.expect(response, 303)
        details = f"bucket={self.bucket[1:]}&key=a%2Fb%26c&etag=%22{md5(b'content')}%22"
        self.assertEqual(response.headers["location"], f"https://app.test/?x=1&{details}#top")

    def test_a_redirect_to_an_invalid_url_is_ignored(self):
        self.expect(self.submit(self.signed(redirect="https://app.test/\r\nSet-Cookie: x")), 204)

    def test_headers_are_stored_and_checksums_are_verified(self):
        headers = {"cache-control": "no-store", "content-disposition": "inline", "content-language": "de"}
        checksum = b64(hashlib.sha256(b"content").digest())
        fields = {**self.signed(**headers), "x-amz-checksum-sha256": checksum}

        response = self.expect(self.submit(fields), 204)
        self.assertEqual(response.headers["x-amz-checksum-sha256"], checksum)

        self.assert_s3_error(self.submit(fields, b"other"), 400, "BadDigest")
        with_wrong_md5 = self.signed(**{"Content-MD5": b64(bytes(16))})
        self.assert_s3_error(self.submit(with_wrong_md5), 400, "BadDigest")
        self.assert_object(self.bucket + "/k", b"content", headers)

    def test_invalid_and_unsupported_fields_are_refused(self):
        with_line_break = self.signed(**{"x-amz-meta-a": "1\r\nb: 2"})
        self.assert_s3_error(self.submit(with_line_break), 400, "InvalidArgument")
        self.assert_s3_error(self.submit(self.signed(tagging="a=b")), 400, "MalformedXML")
        for name in ("x-amz-copy-source", "x-amz-server-side-encryption-aws-kms-key-id"):
            fields = self.signed(**{name: self.bucket + "/k"})
            self.assert_s3_error(self.submit(fields), 501, "NotImplemented")

    def test_a_form_can_put_a_legal_hold_on_its_version(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        response = self.expect(self.submit(self.signed(**{"x-amz-object-lock-legal-hold": "ON"})), 204)
        version = response.headers["x-amz-version-id"]
        self.expect(self.submit(self.signed(), b"newer"), 204)
        self.assert_s3_error(self.s3.delete(self.bucket + "/k", versionId=version), 403, "AccessDenied")
        self.assertEqual(self.s3.get(self.bucket + "/k", versionId=version).body, b"content")

    def test_a_malformed_form_stores_nothing(self):
        fields = self.signed()
        body = body_of(fields)
        malformed = {
            "empty": b"",
            "truncated in the last boundary": body[:-6],
            "truncated in the fields": body[:100],
            "no carriage returns": body.replace(b"\r\n", b"\n"),
            "no names of fields": body.replace(b"name", b"x"),
        }
        for case, bad_body in malformed.items():
            with self.subTest(case):
                self.assert_s3_error(self.post(bad_body), 400, "MalformedPOSTRequest")

        no_file = body.replace(b'"file"', b'"x"')
        two_files = body_of(fields, after=part("file", PART[:MIB // 8]))
        for bad_body in (no_file, two_files):
            self.assert_s3_error(self.post(bad_body), 400, "IncorrectNumberOfFilesInPostRequest")

        # The fields before the file may have 20 KiB.
        long_fields = {**fields, "x-ignore-a": "x" * 21000}
        self.assert_s3_error(self.submit(long_fields), 400, "MaxPostPreDataLengthExceededError")

        no_boundary = {"Content-Type": "multipart/form-data"}
        self.assert_s3_error(self.post(body, no_boundary), 400, "MalformedPOSTRequest")
        self.assert_s3_error(self.post(b"key=k", {"Content-Type": "text/plain"}), 412, "PreconditionFailed")

        self.assert_s3_error(self.s3.get(self.bucket + "/k"), 404, "NoSuchKey")

    def test_a_form_that_is_broken_off_at_any_point_stores_nothing(self):
        body = body_of(self.signed())
        file_at = body.index(b"content\r\n")

        for end in (10, file_at - 1, file_at, file_at + 3, len(body) - 5):
            with S3(self.s3.port).begin("POST", self.bucket, body, FORM) as connection:
                connection.send(body[:end])
        self.assert_s3_error(self.s3.get(self.bucket + "/k"), 404, "NoSuchKey")

    def test_a_form_that_arrives_in_chunks_of_one_byte_is_stored(self):
        body = body_of(self.signed())
        chunks = b"".join(b"1\r\n%c\r\n" % byte for byte in body) + b"0\r\n\r\n"
        self.expect(self.post(chunks, {**FORM, "Transfer-Encoding": "chunked"}), 204)
        self.assert_object(self.bucket + "/k", b"content")

    def test_the_bucket_may_be_in_the_host(self):
        hosted = endpoint_of(self.cluster.master, host=self.bucket[1:] + ".s3.example")
        response = self.expect(hosted.post("/", body_of(self.signed()), FORM), 204)
        self.assertEqual(response.headers["location"], "http://%s/k" % hosted.host)
        self.assert_object(self.bucket + "/k", b"content")

    def test_the_bucket_must_exist(self):
        self.bucket = "/missing"
        self.assert_s3_error(self.submit(self.signed()), 404, "NoSuchBucket")


class Forwarded(FormTest, ShardsTest):
    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_through_a_follower_to_each_shard_without_credentials(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        leader = store.writer()
        # A second shard joins with its own masters. Only its follower gets an S3 endpoint.
        follower = next(master for master in store.join_group() if not store.report(master)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("the follower serves", lambda: endpoint_of(follower).put("/ready").status == 200)

        # Until its first heartbeat, it may forward to a follower of shard 1. When it then learns who leads
        # that shard, it fails the requests in progress with 503, as after a change of leader.
        def redirects_to_leader():
            response = store.at(follower, "GET", store.key_of(leader), follow=False)
            return response.headers.get("location", "").startswith(leader.url + "/")

        wait_for("the follower knows the leader of shard 1", redirects_to_leader)

        # The form's redirect, status and size limits apply on both shards.
        self.use_new_bucket(follower)
        for shard in (1, 2):
            candidates = (f"k{number}" for number in range(99))
            key = next(key for key in candidates if owner(f"{self.bucket}/{key}", [1, 2]) == shard)
            self.expect(self.submit({"key": key, "redirect": "https://app.test/"}), 303)
            fields = self.signed(["content-length-range", 1, len(PART)], key=key, success_action_status="201")
            response = self.expect(self.submit(fields, PART), 201)
            self.assertEqual(text(response, "ETag"), etag(PART))
            self.assert_s3_error(self.submit(fields, b""), 400, "EntityTooSmall")
            self.assert_s3_error(self.submit(fields, PART + b"x"), 400, "EntityTooLarge")
            self.assert_object(self.bucket + "/" + key, PART)
