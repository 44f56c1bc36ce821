"""A Deny stops every request that has its effect, on both APIs and however it is spelled.

The two APIs are S3 and larder's native HTTP API. A "way" is a function that makes a Sender send one kind of
request. WAYS maps each policy action to all the ways that have its effect. The tests deny one action to ann,
and try each way as ann and as bob, who has the same permissions otherwise.

The native API can also unlink an object, which hides it without deleting its files. With ?relay, the master
sends the content itself instead of redirecting, and ?record returns the index's record of the key.
"""
import hmac
import itertools
import json
from typing import NamedTuple

from access import Secret, basic, file_with
from harness import Cluster, fetch
from locks import HOLD, LATE, MODE, UNTIL
from s3 import S3, S3Test, b64, delete_document, endpoint_of, text, texts, with_endpoint

ROOT = ("root", "root-secret")
ANN = ("ann", "ann-secret")
BOB = ("bob", "bob-secret")
ACCOUNTS = "root root-secret admin\nann ann-secret read,write\nbob bob-secret read,write\n"
EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"
TAGS = "<Tagging><TagSet><Tag><Key>public</Key><Value>yes</Value></Tag></TagSet></Tagging>"
RETENTION = "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>" % LATE
LEGAL_HOLD = b"<LegalHold><Status>ON</Status></LegalHold>"
OWNERSHIP = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
             b"</OwnershipControls>")

# Headers.
PUBLIC_READ = {"x-amz-acl": "public-read"}
GRANT = {"x-amz-grant-read": 'uri="%s"' % EVERYONE}
REPLACE_TAGS = {"x-amz-tagging-directive": "REPLACE"}
REPLACE_METADATA = {"x-amz-metadata-directive": "REPLACE"}

# The condition that matches the objects of assert_only_ann_is_denied().
HAS_OLD_TAG = {"StringEquals": {"s3:ExistingObjectTag/old": "1"}}


def acl(grants=""):
    return ("<AccessControlPolicy><AccessControlList>%s</AccessControlList></AccessControlPolicy>"
            % grants).encode()


PUBLIC_ACL = acl("<Grant><Grantee><URI>%s</URI></Grantee><Permission>READ</Permission></Grant>" % EVERYONE)


class Sender:
    """Sends one account's requests for `key`. If `version` is set, they name that version."""

    def __init__(self, test, account, key, version=None):
        self.test = test
        self.account = account
        self.key = key
        self.version = version
        self.s3 = endpoint_of(test.cluster.master, account=account)
        self.bucket, self.name = key.removeprefix("/").split("/")
        self.key_in_other_bucket = test.other_bucket + "/" + self.name

    def send(self, method, body=None, headers=None, **query):
        """Sends a request to the S3 endpoint."""
        if self.version:
            query["versionId"] = self.version
        return self.s3.request(method, self.key, body, headers, **query)

    def native(self, method, *query, path=None, body=None):
        """Sends a request to the native API."""
        if self.version:
            query = (*query, "versionId=" + self.version)
        url = self.test.cluster.url + (path or self.key) + "?" + "&".join(query)
        return fetch(method, url, body, basic(":".join(self.account)))

    def copy_out(self, headers=None, **query):
        """Copies the object to the other bucket."""
        source = self.key
        if self.version:
            source += "?versionId=" + self.version
        return self.s3.put(self.key_in_other_bucket, fields={"x-amz-copy-source": source, **(headers or {})},
                           **query)

    def native_copy_out(self):
        return self.native("PUT", "from=" + self.key, path=self.key_in_other_bucket)

    def copy_in(self, source, headers=None, **query):
        """Copies `source` from the other bucket over the object."""
        return self.s3.copy(self.test.other_bucket + source, self.key, headers, **query)

    def native_copy_in(self, source):
        return self.native("PUT", "from=" + self.test.other_bucket + source)

    # Root begins each multipart upload, so that only the step in question depends on the sender's permission.

    def upload_part(self):
        upload = self.test.begin_multipart(self.key)
        return self.send("PUT", b"new", uploadId=upload, partNumber=1)

    def copy_part_in(self):
        upload = self.test.begin_multipart(self.key)
        return self.copy_in("/plain", uploadId=upload, partNumber=1)

    def copy_part_out(self):
        upload = self.test.begin_multipart(self.key_in_other_bucket)
        return self.copy_out(uploadId=upload, partNumber=1)

    def complete_upload(self):
        parts = [b"new"]
        upload = self.test.begin_multipart(self.key, parts)
        return self.s3.complete(self.key, upload, parts)

    def delete_objects(self):
        """Sends DeleteObjects, and gives the response the status of its only entry."""
        document = delete_document([self.name])
        if self.version:
            document = document.replace(b"</Key>", f"</Key><VersionId>{self.version}</VersionId>".encode())
        response = self.test.ok(self.s3.post("/" + self.bucket, document, delete=""))

        error = text(response, "Error/Code")
        if error is not None:
            self.test.assertEqual(error, "AccessDenied")
            response.status = 403
        return response

    def signed_form(self, fields):
        """Uploads the object as a browser does, with a POST of an HTML form. The signature is in the form."""
        conditions = [{"bucket": self.bucket}, {"key": self.name}]
        conditions += [{name: value} for name, value in fields.items()]
        form = {"key": self.name, **fields, **signature_fields(self.account, conditions), "file": "new"}

        body = ""
        for name, value in form.items():
            body += f'--B\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        body += "--B--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=B"}
        return S3(self.s3.port).post("/" + self.bucket, body.encode(), headers)


def signature_fields(account, conditions):
    """Returns the fields that authorize a form, with version 2 of the signature."""
    access_key, secret_key = account
    policy = b64(json.dumps({"expiration": LATE, "conditions": conditions}).encode())
    signature = hmac.digest(secret_key.encode(), policy.encode(), "sha1")
    return {"AWSAccessKeyId": access_key, "policy": policy, "signature": b64(signature)}


def uploads_with(headers):
    """Returns every way to create an object with these headers."""
    return {
        "PutObject": lambda sender: sender.send("PUT", b"new", headers),
        "presigned PUT": lambda sender: sender.send("PUT", b"new", expires=600, **headers),
        "CopyObject": lambda sender: sender.copy_in("/plain", {**REPLACE_TAGS, **headers}),
        "CreateMultipartUpload": lambda sender: sender.send("POST", headers=headers, uploads=""),
        "form": lambda sender: sender.signed_form(headers),
    }
UPLOADS_WITH_TAGS = {
    **uploads_with({"x-amz-tagging": "public=yes"}),
    "form with a document": lambda sender: sender.signed_form({"tagging": TAGS}),
    # These copies inherit the tags of their source.
    "CopyObject of a tagged object": lambda sender: sender.copy_in("/tagged"),
    "CopyObject with new metadata": lambda sender: sender.copy_in("/tagged", REPLACE_METADATA),
    "native copy of a tagged object": lambda sender: sender.native_copy_in("/tagged"),
}
UPLOADS_WITH_CANNED_ACL = {
    **uploads_with(PUBLIC_READ),
    "another letter case": lambda sender: sender.send("PUT", b"new", {"x-amz-acl": "Public-Read"}),
    "form with acl": lambda sender: sender.signed_form({"acl": "public-read"}),
}
UPLOADS_WITH_GRANT = {name + " with a grant": way for name, way in uploads_with(GRANT).items()}


class Ways(NamedTuple):
    """The requests that have the effect of one action."""
    on_version: dict = {}  # These can name a version.
    others: dict = {}

    def all(self):
        return self.on_version | self.others


WAYS = {
    "GetObject": Ways(on_version={
        "GetObject": lambda sender: sender.send("GET"),
        "HeadObject": lambda sender: sender.send("HEAD"),
        "range": lambda sender: sender.send("GET", headers={"Range": "bytes=0-1"}),
        "part": lambda sender: sender.send("GET", partNumber=1),
        "presigned GET": lambda sender: sender.send("GET", expires=600),
        "attributes":
            lambda sender: sender.send("GET", headers={"x-amz-object-attributes": "ETag"}, attributes=""),
        "CopyObject": lambda sender: sender.copy_out(REPLACE_TAGS),
        "UploadPartCopy": lambda sender: sender.copy_part_out(),
        "native GET": lambda sender: sender.native("GET"),
        "native HEAD": lambda sender: sender.native("HEAD"),
        "relayed GET": lambda sender: sender.native("GET", "relay"),
        "native copy": lambda sender: sender.native_copy_out(),
    }),
    "PutObject": Ways(others={
        **uploads_with({}),
        "PUT of the null version": lambda sender: sender.send("PUT", b"new", versionId="null"),
        "UploadPart": lambda sender: sender.upload_part(),
        "UploadPartCopy": lambda sender: sender.copy_part_in(),
        "CompleteMultipartUpload": lambda sender: sender.complete_upload(),
        "native PUT": lambda sender: sender.native("PUT", body=b"new"),
        "native PUT of the null version": lambda sender: sender.native("PUT", "versionId=null", body=b"new"),
        "native copy": lambda sender: sender.native_copy_in("/plain"),
    }),
    "DeleteObject": Ways(
        on_version={
            "DeleteObject": lambda sender: sender.send("DELETE"),
            "DeleteObjects": lambda sender: sender.delete_objects(),
            "native DELETE": lambda sender: sender.native("DELETE"),
        },
        others={
            "UNLINK": lambda sender: sender.native("UNLINK"),
            "?unlink": lambda sender: sender.native("DELETE", "unlink"),
        }),
    "GetObjectTagging": Ways(on_version={
        "GetObjectTagging": lambda sender: sender.send("GET", tagging=""),
        "the console's route":
            lambda sender: sender.native("GET", "tagging", path="/admin/buckets" + sender.key),
        # A copy inherits the tags, which the sender could then read in the other bucket.
        "CopyObject": lambda sender: sender.copy_out(),
        "native copy": lambda sender: sender.native_copy_out(),
    }),
    "PutObjectTagging": Ways(
        on_version={"PutObjectTagging": lambda sender: sender.send("PUT", TAGS.encode(), tagging="")},
        others=UPLOADS_WITH_TAGS),
    "DeleteObjectTagging": Ways(on_version={
        "DeleteObjectTagging": lambda sender: sender.send("DELETE", tagging=""),
    }),
    "GetObjectAcl": Ways(on_version={
        "GetObjectAcl": lambda sender: sender.send("GET", acl=""),
    }),
    "PutObjectAcl": Ways(
        on_version={
            "canned ACL": lambda sender: sender.send("PUT", headers=PUBLIC_READ, acl=""),
            "grant": lambda sender: sender.send("PUT", headers=GRANT, acl=""),
            "document": lambda sender: sender.send("PUT", PUBLIC_ACL, acl=""),
        },
        others=UPLOADS_WITH_CANNED_ACL | UPLOADS_WITH_GRANT),
}

# These need a bucket with object lock.
LOCKING_WAYS = {
    "PutObjectRetention": Ways(
        on_version={
            "PutObjectRetention": lambda sender: sender.send("PUT", RETENTION.encode(), retention=""),
        },
        others=uploads_with({MODE: "GOVERNANCE", UNTIL: LATE})),
    "PutObjectLegalHold": Ways(
        on_version={"PutObjectLegalHold": lambda sender: sender.send("PUT", LEGAL_HOLD, legal_hold="")},
        others=uploads_with({HOLD: "ON"})),
}

# With versioning, a request that names a version needs the action on the right instead of that on the left.
VERSION_ACTIONS = {
    "GetObject": "GetObjectVersion",
    "DeleteObject": "DeleteObjectVersion",
    "GetObjectTagging": "GetObjectVersionTagging",
    "PutObjectTagging": "PutObjectVersionTagging",
    "DeleteObjectTagging": "DeleteObjectVersionTagging",
    "GetObjectAcl": "GetObjectVersionAcl",
    "PutObjectAcl": "PutObjectVersionAcl",
}


class DenialTest(S3Test):
    """`self.s3` is root's client. Each test has a new `self.bucket` with ACLs, and a `self.other_bucket`
    without a policy, which has the objects /plain and /tagged."""

    @classmethod
    def setUpClass(cls):
        secret = Secret()
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), "--overwrite",
                                              *secret.options, volumes=1, volume_options=secret.options))

    def setUp(self):
        self.key_numbers = itertools.count(1)
        self.use_new_bucket(self.cluster.master, account=ROOT)
        self.ok(self.s3.put(self.bucket, OWNERSHIP, ownershipControls=""))  # This enables ACLs.

        self.other_bucket = self.bucket + "-other"
        self.ok(self.s3.put(self.other_bucket))
        self.ok(self.s3.put(self.other_bucket + "/plain", b"new"))
        self.ok(self.s3.put(self.other_bucket + "/tagged", b"new", {"x-amz-tagging": "public=yes"}))

    def use_bucket_with_versioning_and_locks(self):
        self.bucket += "-locked"
        headers = {"x-amz-bucket-object-lock-enabled": "true", "x-amz-object-ownership": "ObjectWriter"}
        self.patiently(lambda: self.s3.put(self.bucket, fields=headers), 200)

    def deny_to_ann(self, *actions, **more):
        """Replaces the bucket's policy."""
        statement = {
            "Effect": "Deny",
            "Principal": {"AWS": "ann"},
            "Resource": f"arn:aws:s3:::{self.bucket.removeprefix('/')}/*",
            "Action": ["s3:" + action for action in actions],
            **more,
        }
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": [statement]}).encode(), policy=""), 204)

    def state_of(self, key):
        """Returns everything about an object that a request could change."""
        headers = self.ok(self.s3.head(key)).headers
        state = {name: headers.get(name) for name in ("etag", "x-amz-version-id", MODE, HOLD)}
        state["tags"] = self.ok(self.s3.get(key, tagging="")).body
        state["acl"] = self.ok(self.s3.get(key, acl="")).body
        return state

    def assert_only_ann_is_denied(self, title, ways, names_version=False):
        """Tries each way on a new object with the tag old=1. It must be refused for ann and change nothing,
        although it works for bob."""
        for name, way in ways.items():
            with self.subTest(title, way=name, names_version=names_version):
                key = f"{self.bucket}/k{next(self.key_numbers)}"
                stored = self.ok(self.s3.put(key, b"old", {"x-amz-tagging": "old=1"}))
                version = stored.headers.get("x-amz-version-id", "null") if names_version else None
                state_before = self.state_of(key)

                anns_response = way(Sender(self, ANN, key, version))
                self.expect(anns_response, 403)
                self.assertEqual(self.state_of(key), state_before)

                bobs_response = way(Sender(self, BOB, key, version))
                self.expect(bobs_response, 200, 201, 204, 206)

    def test_a_deny_stops_every_way(self):
        for action, ways in WAYS.items():
            self.deny_to_ann(action)
            self.assert_only_ann_is_denied(action, ways.all())

    def test_without_versioning_naming_the_null_version_does_not_evade_a_deny(self):
        for action, ways in WAYS.items():
            self.deny_to_ann(action)
            self.assert_only_ann_is_denied(action, ways.on_version, names_version=True)

        self.deny_to_ann("DeleteObject")
        unlink = {"UNLINK": lambda sender: sender.native("UNLINK")}
        self.assert_only_ann_is_denied("DeleteObject", unlink, names_version=True)

    def test_with_versioning_a_deny_stops_every_upload_and_delete(self):
        self.use_bucket_with_versioning_and_locks()

        for action in "PutObject", "DeleteObject":
            self.deny_to_ann(action)
            self.assert_only_ann_is_denied(action, WAYS[action].all())

    def test_a_deny_of_an_action_on_versions_stops_every_way_that_names_a_version(self):
        self.use_bucket_with_versioning_and_locks()

        for action, ways in WAYS.items():
            if ways.on_version:
                self.deny_to_ann(VERSION_ACTIONS[action])
                self.assert_only_ann_is_denied(action, ways.on_version, names_version=True)

    def test_a_deny_stops_every_way_to_lock_whether_or_not_it_names_a_version(self):
        self.use_bucket_with_versioning_and_locks()

        for action, ways in LOCKING_WAYS.items():
            self.deny_to_ann(action)
            self.assert_only_ann_is_denied(action, ways.all())
            self.assert_only_ann_is_denied(action, ways.on_version, names_version=True)

    def test_a_condition_on_an_existing_tag_stops_every_read(self):
        self.deny_to_ann("GetObject", Condition=HAS_OLD_TAG)
        self.assert_only_ann_is_denied("existing tag", WAYS["GetObject"].on_version, names_version=True)

    def test_a_condition_on_a_requested_tag_stops_every_upload_with_that_tag(self):
        self.deny_to_ann("PutObject", Condition={"StringEquals": {"s3:RequestObjectTag/public": "yes"}})
        self.assert_only_ann_is_denied("requested tag", UPLOADS_WITH_TAGS)

    def test_a_condition_on_a_canned_acl_stops_every_upload_with_that_acl(self):
        self.deny_to_ann("PutObject", Condition={"StringEquals": {"s3:x-amz-acl": "public-read"}})
        self.assert_only_ann_is_denied("canned ACL", UPLOADS_WITH_CANNED_ACL)

    def test_a_missing_object_has_no_tags(self):
        """The tags of another version, or of an unlinked object, do not decide about the request."""
        self.deny_to_ann("GetObject", "GetObjectVersion", Condition=HAS_OLD_TAG)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v", {"x-amz-tagging": "old=1"}))
        ann = Sender(self, ANN, key)
        self.expect(ann.copy_out(), 403)

        # "1v" is a well-formed ID of a version that does not exist.
        response = Sender(self, ANN, key, version="1v").copy_out()
        self.assert_s3_error(response, 404, "NoSuchVersion")

        bob = Sender(self, BOB, key)
        self.expect(bob.native("UNLINK"), 204)
        self.assert_s3_error(ann.copy_out(), 404, "NoSuchKey")

    def test_requests_without_the_effect_still_work(self):
        self.deny_to_ann("PutObjectTagging", "DeleteObject")
        ann = Sender(self, ANN, self.bucket + "/k")

        # These copies replace the object, but set no tags.
        self.ok(ann.copy_in("/plain"))
        self.expect(ann.native_copy_in("/plain"), 201)
        self.ok(ann.copy_in("/tagged", REPLACE_TAGS))
        self.assertEqual(texts(self.s3.get(ann.key, tagging=""), "TagSet/Tag/Key"), [])

        self.ok(ann.send("GET", versionId="null"))
        self.expect(ann.native("POST"), 405)  # `larder put` finds a key's shard in this way.

    def test_a_read_does_not_reveal_tags(self):
        self.deny_to_ann("GetObjectTagging")
        ann = Sender(self, ANN, self.bucket + "/k")
        self.ok(self.s3.put(ann.key, b"v", {"x-amz-tagging": "hidden=1"}))

        responses = [
            ann.send("GET"),
            ann.native("GET"),
            ann.native("GET", "relay"),
            ann.native("GET", "record"),
        ]

        for response in responses:
            self.ok(response)
            self.assertNotRegex(repr(response.headers), "hidden|tagging")
            self.assertNotRegex(response.body, b"hidden|tagging")

    def test_an_acl_in_both_a_document_and_a_header_is_refused(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))
        anonymous = S3(self.s3.port)

        for path in (self.bucket, key):
            for headers in (PUBLIC_READ, GRANT):
                response = self.s3.put(path, acl(), headers, acl="")
                self.assert_s3_error(response, 400, "InvalidRequest")
            self.expect(anonymous.get(path), 403)

    def test_an_acl_in_a_header_applies_if_the_chunked_body_is_empty(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))
        anonymous = S3(self.s3.port)
        headers = {**PUBLIC_READ, "Transfer-Encoding": "chunked", "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
        last_chunk = b"0\r\n\r\n"

        for path in (self.bucket, key):
            self.expect(anonymous.get(path), 403)
            self.ok(self.s3.put(path, last_chunk, headers, acl=""))
            self.ok(anonymous.get(path))
