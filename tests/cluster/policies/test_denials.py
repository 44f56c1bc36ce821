"""A Deny stops every request that has its effect, on both APIs and however it is spelled.

The two APIs are S3 and larder's native HTTP API. WAYS maps each policy action to all the requests that have
its effect. The tests deny one action to ann, and send each of these requests as ann and as bob, who has the
same permissions otherwise.

The native API can also unlink an object, which hides it without deleting its files. With ?relay, the master
sends the content itself instead of redirecting, and ?record returns the index's record of the key.
"""
import hmac
import json
from typing import NamedTuple

from access import Secret, basic, file_with
from harness import Cluster, fetch
from locks import HOLD, LATE, MODE, UNTIL
from s3 import S3, S3Test, b64, delete_document, endpoint_of, text, texts, with_endpoint

ROOT, ANN, BOB = ((name, name + "-secret") for name in ("root", "ann", "bob"))
ACCOUNTS = "root root-secret admin\nann ann-secret read,write\nbob bob-secret read,write\n"
EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"
TAGS = "<Tagging><TagSet><Tag><Key>public</Key><Value>yes</Value></Tag></TagSet></Tagging>"
RETENTION = "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>" % LATE
LEGAL_HOLD = b"<LegalHold><Status>ON</Status></LegalHold>"
OWNERSHIP = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
             b"</OwnershipControls>")


def acl(grants=""):
    return ("<AccessControlPolicy><AccessControlList>%s</AccessControlList></AccessControlPolicy>"
            % grants).encode()


PUBLIC_ACL = acl("<Grant><Grantee><URI>%s</URI></Grantee><Permission>READ</Permission></Grant>" % EVERYONE)


class Sender:
    """Sends one account's requests for `key`. If `version` is set, they name that version."""

    def __init__(self, test, account, key, version=None):
        self.test, self.account, self.key = test, account, key
        self.s3 = endpoint_of(test.cluster.master, account=account)
        self.bucket, self.name = key[1:].split("/")
        self.version = {"versionId": version} if version else {}
        self.source = key + ("?versionId=" + version if version else "")
        self.elsewhere = test.other_bucket + "/" + self.name

    def send(self, method, body=None, fields=None, **query):
        return self.s3.request(method, self.key, body, fields, **self.version, **query)

    def native(self, method, *query, path=None, body=None):
        """Sends a request to the native API."""
        query += tuple("%s=%s" % pair for pair in self.version.items())
        url = "%s%s?%s" % (self.test.cluster.url, path or self.key, "&".join(query))
        return fetch(method, url, body, basic(":".join(self.account)))

    def copy_out(self, fields=None, **query):
        """Copies the object to the other bucket."""
        fields = {"x-amz-copy-source": self.source, **(fields or {})}
        return self.s3.put(self.elsewhere, None, fields, **query)

    def native_copy_out(self):
        return self.native("PUT", "from=" + self.key, path=self.elsewhere)

    def copy_in(self, source, fields=None, **query):
        """Copies `source` from the other bucket over the object."""
        return self.s3.copy(self.test.other_bucket + source, self.key, fields, **query)

    def native_copy_in(self, source):
        return self.native("PUT", "from=" + self.test.other_bucket + source)

    def part_of(self, key, parts=()):
        """Begins a multipart upload as root, and returns the query for its first part."""
        return {"uploadId": self.test.upload(key, parts), "partNumber": 1}

    def delete_objects(self):
        """Sends DeleteObjects, and gives the response the status of its only entry."""
        version = "".join("<VersionId>%s</VersionId>" % each for each in self.version.values())
        document = delete_document([self.name]).replace(b"</Key>", b"</Key>" + version.encode())
        response = self.test.ok(self.s3.post("/" + self.bucket, document, delete=""))
        response.status = {None: 200, "AccessDenied": 403}[text(response, "Error/Code")]
        return response

    def form(self, fields):
        """Uploads the object as a browser does, with a POST of an HTML form."""
        part = '--B\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n'
        body = "".join(part % field for field in {"key": self.name, **fields, "file": "new"}.items())
        headers = {"Content-Type": "multipart/form-data; boundary=B"}
        return S3(self.s3.port).post("/" + self.bucket, (body + "--B--\r\n").encode(), headers)

    def signed_form(self, fields):
        from_fields = [{name: value} for name, value in fields.items()]
        return self.form({**fields, **sign_form(self.account, self.bucket, self.name, from_fields)})


def sign_form(account, bucket, name, conditions):
    policy = {"expiration": LATE, "conditions": [{"bucket": bucket}, {"key": name}, *conditions]}
    encoded = b64(json.dumps(policy).encode())
    return {"AWSAccessKeyId": account[0], "policy": encoded,
            "signature": b64(hmac.digest(account[1].encode(), encoded.encode(), "sha1"))}


def uploads_with(fields):
    """Returns every way to create an object with these headers."""
    replace = {"x-amz-tagging-directive": "REPLACE", **fields}
    return {
        "PutObject": lambda sender: sender.send("PUT", b"new", fields),
        "presigned PUT": lambda sender: sender.send("PUT", b"new", expires=600, **fields),
        "CopyObject": lambda sender: sender.copy_in("/plain", replace),
        "CreateMultipartUpload": lambda sender: sender.send("POST", None, fields, uploads=""),
        "form": lambda sender: sender.signed_form(fields)}


# A "way" is a function that makes a Sender send one kind of request. The tables name each way.
INHERITING = {
    "CopyObject of a tagged object": lambda sender: sender.copy_in("/tagged"),
    "CopyObject with new metadata": lambda sender: sender.copy_in("/tagged",
                                                                  {"x-amz-metadata-directive": "REPLACE"}),
    "native copy of a tagged object": lambda sender: sender.native_copy_in("/tagged")}
TAGGING = {**uploads_with({"x-amz-tagging": "public=yes"}), **INHERITING,
           "form with a document": lambda sender: sender.signed_form({"tagging": TAGS})}
CANNED = {**uploads_with({"x-amz-acl": "public-read"}),
          "another letter case": lambda sender: sender.send("PUT", b"new", {"x-amz-acl": "Public-Read"}),
          "form with acl": lambda sender: sender.signed_form({"acl": "public-read"})}
GRANT = {"x-amz-grant-read": 'uri="%s"' % EVERYONE}


class Ways(NamedTuple):
    """The requests that have the effect of one action."""
    on_version: dict = {}  # These can name a version.
    others: dict = {}


WAYS = {
    "GetObject": Ways(on_version={
        "GetObject": lambda sender: sender.send("GET"),
        "HeadObject": lambda sender: sender.send("HEAD"),
        "range": lambda sender: sender.send("GET", None, {"Range": "bytes=0-1"}),
        "part": lambda sender: sender.send("GET", partNumber=1),
        "presigned GET": lambda sender: sender.send("GET", expires=600),
        "attributes": lambda sender: sender.send("GET", None, {"x-amz-object-attributes": "ETag"},
                                                 attributes=""),
        "CopyObject": lambda sender: sender.copy_out({"x-amz-tagging-directive": "REPLACE"}),
        "UploadPartCopy": lambda sender: sender.copy_out(**sender.part_of(sender.elsewhere)),
        "native GET": lambda sender: sender.native("GET"),
        "native HEAD": lambda sender: sender.native("HEAD"),
        "relayed GET": lambda sender: sender.native("GET", "relay"),
        "native copy": Sender.native_copy_out}),
    "PutObject": Ways(others={
        **uploads_with({}),
        "PUT of the null version": lambda sender: sender.send("PUT", b"new", versionId="null"),
        "UploadPart": lambda sender: sender.send("PUT", b"new", **sender.part_of(sender.key)),
        "UploadPartCopy": lambda sender: sender.copy_in("/plain", **sender.part_of(sender.key)),
        "CompleteMultipartUpload":
            lambda sender: sender.s3.complete(sender.key, sender.test.upload(sender.key, [b"new"]), [b"new"]),
        "native PUT": lambda sender: sender.native("PUT", body=b"new"),
        "native PUT of the null version": lambda sender: sender.native("PUT", "versionId=null", body=b"new"),
        "native copy": lambda sender: sender.native_copy_in("/plain")}),
    "DeleteObject": Ways(
        on_version={"DeleteObject": lambda sender: sender.send("DELETE"),
                    "DeleteObjects": Sender.delete_objects,
                    "native DELETE": lambda sender: sender.native("DELETE")},
        others={"UNLINK": lambda sender: sender.native("UNLINK"),
                "?unlink": lambda sender: sender.native("DELETE", "unlink")}),
    "GetObjectTagging": Ways(on_version={
        "GetObjectTagging": lambda sender: sender.send("GET", tagging=""),
        "the console's route": lambda sender: sender.native("GET", "tagging",
                                                            path="/admin/buckets" + sender.key),
        "CopyObject": Sender.copy_out,
        "native copy": Sender.native_copy_out}),
    "PutObjectTagging": Ways(
        on_version={"PutObjectTagging": lambda sender: sender.send("PUT", TAGS.encode(), tagging="")},
        others=TAGGING),
    "DeleteObjectTagging": Ways(on_version={
        "DeleteObjectTagging": lambda sender: sender.send("DELETE", tagging="")}),
    "GetObjectAcl": Ways(on_version={"GetObjectAcl": lambda sender: sender.send("GET", acl="")}),
    "PutObjectAcl": Ways(
        on_version={"canned ACL": lambda sender: sender.send("PUT", None, {"x-amz-acl": "public-read"},
                                                             acl=""),
                    "grant": lambda sender: sender.send("PUT", None, GRANT, acl=""),
                    "document": lambda sender: sender.send("PUT", PUBLIC_ACL, acl="")},
        others={**CANNED, **{name + " with a grant": way for name, way in uploads_with(GRANT).items()}})}
LOCKING_WAYS = {
    "PutObjectRetention": Ways(
        on_version={"PutObjectRetention": lambda sender: sender.send("PUT", RETENTION.encode(),
                                                                     retention="")},
        others=uploads_with({MODE: "GOVERNANCE", UNTIL: LATE})),
    "PutObjectLegalHold": Ways(
        on_version={"PutObjectLegalHold": lambda sender: sender.send("PUT", LEGAL_HOLD, legal_hold="")},
        others=uploads_with({HOLD: "ON"}))}


class DenialTest(S3Test):
    @classmethod
    def setUpClass(cls):
        secret = Secret()
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), "--overwrite",
                                              *secret.options, volumes=1, volume_options=secret.options))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)
        self.other_bucket, self.count = self.bucket + "-other", 0
        self.ok(self.s3.put(self.other_bucket))
        self.ok(self.s3.put(self.other_bucket + "/plain", b"new"))
        self.ok(self.s3.put(self.other_bucket + "/tagged", b"new", {"x-amz-tagging": "public=yes"}))
        self.ok(self.s3.put(self.bucket, OWNERSHIP, ownershipControls=""))  # This enables ACLs.

    def deny(self, *actions, **more):
        statement = {"Effect": "Deny", "Principal": {"AWS": "ann"},
                     "Resource": "arn:aws:s3:::%s/*" % self.bucket[1:],
                     "Action": ["s3:" + action for action in actions], **more}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": [statement]}).encode(), policy=""), 204)

    def state(self, key):
        headers = self.ok(self.s3.head(key)).headers
        return ([headers.get(name) for name in ("etag", "x-amz-version-id", MODE, HOLD)],
                [self.ok(self.s3.get(key, **{name: ""})).body for name in ("tagging", "acl")])

    def assert_only_ann_is_denied(self, title, ways, names_version=False):
        """Each way is refused for ann and changes nothing, although it works for bob."""
        for name, way in ways.items():
            with self.subTest(title, way=name, names_version=names_version):
                self.count += 1
                key = "%s/k%d" % (self.bucket, self.count)
                stored = self.ok(self.s3.put(key, b"old", {"x-amz-tagging": "old=1"}))
                version = stored.headers.get("x-amz-version-id", "null") if names_version else None
                before = self.state(key)
                self.expect(way(Sender(self, ANN, key, version)), 403)
                self.assertEqual(self.state(key), before)
                self.expect(way(Sender(self, BOB, key, version)), 200, 201, 204, 206)

    def test_without_versioning(self):
        for action, (on_version, others) in WAYS.items():
            self.deny(action)
            self.assert_only_ann_is_denied(action, {**on_version, **others})
            self.assert_only_ann_is_denied(action, on_version, names_version=True)
        self.deny("DeleteObject")
        self.assert_only_ann_is_denied("DeleteObject", {"UNLINK": WAYS["DeleteObject"].others["UNLINK"]},
                                       names_version=True)

    def test_with_versioning_and_locks(self):
        self.bucket += "-locked"
        locking = {"x-amz-bucket-object-lock-enabled": "true", "x-amz-object-ownership": "ObjectWriter"}
        self.patiently(lambda: self.s3.put(self.bucket, None, locking), 200)

        for action, (on_version, others) in {**WAYS, **LOCKING_WAYS}.items():
            if action in LOCKING_WAYS or action in ("PutObject", "DeleteObject"):
                self.deny(action)
                self.assert_only_ann_is_denied(action, {**on_version, **others})
            if on_version:
                # A request for a version needs an action such as GetObjectVersion, except for locks.
                self.deny(action if action in LOCKING_WAYS else action.replace("Object", "ObjectVersion"))
                self.assert_only_ann_is_denied(action, on_version, names_version=True)

    def test_with_conditions(self):
        self.deny("GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/old": "1"}})
        self.assert_only_ann_is_denied("existing tag", WAYS["GetObject"].on_version, names_version=True)

        self.deny("PutObject", Condition={"StringEquals": {"s3:RequestObjectTag/public": "yes"}})
        self.assert_only_ann_is_denied("requested tag", TAGGING)

        self.deny("PutObject", Condition={"StringEquals": {"s3:x-amz-acl": "public-read"}})
        self.assert_only_ann_is_denied("canned ACL", CANNED)

    def test_a_missing_object_has_no_tags(self):
        """The tags of another version, or of an unlinked object, do not decide about the request."""
        self.deny("GetObject", "GetObjectVersion",
                  Condition={"StringEquals": {"s3:ExistingObjectTag/old": "1"}})
        ann = Sender(self, ANN, self.bucket + "/k")
        self.ok(self.s3.put(ann.key, b"v", {"x-amz-tagging": "old=1"}))
        self.expect(ann.copy_out(), 403)
        # "1v" is a well-formed ID of a version that does not exist.
        self.assert_s3_error(Sender(self, ANN, ann.key, "1v").copy_out(), 404, "NoSuchVersion")
        self.expect(Sender(self, BOB, ann.key).native("UNLINK"), 204)
        self.assert_s3_error(ann.copy_out(), 404, "NoSuchKey")

    def test_requests_without_the_effect_still_work(self):
        self.deny("PutObjectTagging", "DeleteObject")
        ann = Sender(self, ANN, self.bucket + "/k")
        self.ok(ann.copy_in("/plain"))
        self.expect(ann.native_copy_in("/plain"), 201)
        self.ok(ann.copy_in("/tagged", {"x-amz-tagging-directive": "REPLACE"}))
        self.assertEqual(texts(self.s3.get(ann.key, tagging=""), "TagSet/Tag/Key"), [])
        self.ok(ann.send("GET", versionId="null"))
        self.expect(ann.native("POST"), 405)  # `larder put` finds a key's shard in this way.

    def test_a_read_does_not_reveal_tags(self):
        self.deny("GetObjectTagging")
        ann = Sender(self, ANN, self.bucket + "/k")
        self.ok(self.s3.put(ann.key, b"v", {"x-amz-tagging": "hidden=1"}))
        for response in (ann.send("GET"), ann.native("GET"), ann.native("GET", "relay"),
                         ann.native("GET", "record")):
            self.assertNotRegex(repr((self.ok(response).headers, response.body)), "hidden|tagging")

    def test_an_acl_in_both_a_document_and_a_header_is_refused(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))
        for path in (self.bucket, key):
            for fields in ({"x-amz-acl": "public-read"}, GRANT):
                self.assert_s3_error(self.s3.put(path, acl(), fields, acl=""), 400, "InvalidRequest")
            self.expect(S3(self.s3.port).get(path), 403)

            # An empty chunked body is no document, so the header applies.
            chunked = {"x-amz-acl": "public-read", "Transfer-Encoding": "chunked",
                       "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
            self.ok(self.s3.put(path, b"0\r\n\r\n", chunked, acl=""))
            self.ok(S3(self.s3.port).get(path))
