"""Which changes cause which events, and what an event contains."""
import os
import time

from harness import fetch, md5
from lifecycles import MARKERS, PAST, SHORT_DAY, noncurrent, rule as lifecycle_rule
from notifying import NotificationTest
from prerequisites import seconds_of
from receivers import rule
from s3 import PART, delete_document, files_of, joined_etag, text, texts
from waiting import wait_for

PUT, POST, COPY = "ObjectCreated:Put", "ObjectCreated:Post", "ObjectCreated:Copy"
JOIN = "ObjectCreated:CompleteMultipartUpload"
DELETE, MARKER = "ObjectRemoved:Delete", "ObjectRemoved:DeleteMarkerCreated"
EXPIRED, EXPIRY_MARKER = "LifecycleExpiration:Delete", "LifecycleExpiration:DeleteMarkerCreated"
FORM = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nform\r\n'
        b'--B\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\nv\r\n--B--\r\n')


class Events(NotificationTest):
    def setUp(self):
        self.expected, self.unnamed = [], None

    def new_bucket(self, store, *versioning):
        self.enter(store.master)
        self.notify(rule("app"))
        for status in versioning:
            self.versioning(status)
        self.unnamed = "null" if "Suspended" in versioning else None

    def causes(self, event, name, response, version=None):
        """By default, the event must have the version that the response names."""
        self.expect(response, 200, 201, 204)
        headers = response.headers
        version = version or headers.get("x-amz-version-id") or headers.get("larder-version") or self.unnamed
        self.expected.append((event, self.bucket + "/" + name, version))
        return version

    def check(self, store):
        store.wait_idle()
        events = self.all_events(store.master)
        self.assertEqual([(event.name, event.key, event.version) for event in events], self.expected)
        self.expected = []

    def test_every_kind_of_write(self):
        c = self.notifying_store("--overwrite")
        for versioning in ((), ("Enabled",), ("Enabled", "Suspended")):
            self.new_bucket(c, *versioning)
            with self.subTest(versioning=versioning):
                self.expected = []
                self.write_in_every_way(c, MARKER if versioning else DELETE)
                self.check(c)

    def write_in_every_way(self, c, removal):
        s3, b = self.s3, self.bucket
        self.causes(PUT, "s3", s3.put(b + "/s3", b"first"))
        self.causes(PUT, "s3", s3.put(b + "/s3", b""))
        self.causes(POST, "form", s3.post(b, FORM, {"Content-Type": "multipart/form-data; boundary=B"}))
        self.causes(COPY, "copy", s3.copy(b + "/s3", b + "/copy"))
        self.causes(COPY, "copy", s3.copy(b + "/copy", b + "/copy", {"x-amz-metadata-directive": "REPLACE"}))
        self.causes(JOIN, "parts", self.put_in_parts(b + "/parts", [b"part"]))
        self.causes(removal, "s3", s3.delete(b + "/s3"))
        for name in ("form", "copy"):
            response = s3.post(b, delete_document([name]), delete="")
            self.causes(removal, name, response, text(response, "Deleted/DeleteMarkerVersionId"))

        self.causes(PUT, "native", c.put(b + "/native", "first"))
        self.causes(PUT, "native", self.soon(lambda: c.put(b + "/native", "second"), 201))
        self.causes(COPY, "hidden", c.request("PUT", b + "/hidden", b"", query="from=" + b + "/native"))
        self.causes(removal, "native", self.soon(lambda: c.delete(b + "/native"), 204))
        self.causes(removal, "hidden", self.soon(lambda: c.request("UNLINK", b + "/hidden"), 204))

        self.expect(s3.put(b + "/parts", b"v", {"If-None-Match": "*"}), 412)
        self.expect(s3.put(b + "/parts", b"v", {"Content-MD5": "A" * 22 + "=="}), 400)
        self.expect(s3.copy(b + "/missing", b + "/parts"), 404)
        if removal == DELETE:
            self.expect(s3.delete(b + "/missing"), 204)
            self.expect(c.delete(b + "/missing"), 404)
            self.soon(lambda: c.request("UNLINK", b + "/hidden"), 404)
            undo = "from=%s/hidden&unlinked" % b
            response = self.soon(lambda: c.request("PUT", b + "/hidden", b"", query=undo), 201)
            self.causes(COPY, "hidden", response)

    def test_versions_and_lifecycle(self):
        c = self.notifying_store(*SHORT_DAY)
        self.causes(PUT, "old", self.s3.put(self.bucket + "/old", b"v"))
        self.set_rules(lifecycle_rule(PAST))
        self.wait_listed([])
        self.expected.append((EXPIRED, self.bucket + "/old", None))
        self.check(c)

        self.new_bucket(c, "Enabled")
        key = self.bucket + "/k"
        first, second, third, fourth = (self.causes(PUT, "k", self.s3.put(key, b"v")) for _ in range(4))
        marker = self.causes(MARKER, "k", self.s3.delete(key))
        # The last two deletions make an older version current, which is no creation.
        for version in (first, marker, fourth):
            self.causes(DELETE, "k", self.s3.delete(key, versionId=version), version)
        self.expect(self.s3.delete(key, versionId=first), 204)
        self.check(c)

        seen = len(self.receiver.events(key))
        self.set_rules(lifecycle_rule(noncurrent(NoncurrentDays=1)))
        self.wait_listed([third], "Version/VersionId")
        self.set_rules(lifecycle_rule(PAST))
        (marker,) = wait_for("the object expires", lambda: self.listed("DeleteMarker/VersionId"))
        self.set_rules(lifecycle_rule(MARKERS + noncurrent(NoncurrentDays=1)))
        self.wait_listed([], "DeleteMarker/Key")
        self.assertEqual([(event.name, event.version) for event in self.all_events(c.master)[seen:]],
                         [(EXPIRED, second), (EXPIRY_MARKER, marker), (EXPIRED, third), (EXPIRED, marker)])

    def test_maintenance_causes_none(self):
        c = self.notifying_store(volumes=3, replicas=2)
        self.versioning()
        key = self.bucket + "/0"
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        for name in "00123456":
            self.causes(PUT, name, self.s3.put(self.bucket + "/" + name, b"v"))
        self.causes(JOIN, "parts", self.put_in_parts(self.bucket + "/parts", [PART, b"end"]))
        for version in texts(self.s3.get(self.bucket, versions="", prefix="0"), "Version/VersionId"):
            self.ok(self.s3.put(key, tags, tagging="", versionId=version))
        self.expect(self.s3.delete(key, tagging=""), 204)
        self.expect(self.s3.delete(key, uploadId=self.upload(key, [b"part"])), 204)
        c.wait_idle()

        os.unlink(files_of(c, self.bucket + "/1")[0])
        c.larder("verify", "--repair")
        wait_for("the replica is back", lambda: len(files_of(c, self.bucket + "/1")) == 2)
        draining = max(c.volumes, key=lambda volume: len(c.files(volume)))
        self.expect(fetch("POST", c.url + "/admin/drain", draining.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not c.admin("/admin/volume-keys?volume=" + draining.address)["keys"])
        self.check(c)
        self.assertEqual(self.receiver.keys(),
                         self.receiver.keys(self.bucket) | self.receiver.keys("/probes/"))

    def test_contents(self):
        c = self.notifying_store()
        self.notify(rule("app", name='a "rule" <1>'))
        began, bucket, note = time.time(), self.bucket[1:], 'say "\\n", <b>'
        self.put("a b/c+d", b"value", {"Content-Type": "image/png", "x-amz-meta-my-note": note,
                                       "Cache-Control": "no-store"})
        self.put_in_parts(self.bucket + "/parts", [b"part"])
        self.expect(self.s3.delete(self.bucket + "/parts"), 204)
        put, joined, deleted = self.all_events(c.master)
        self.assertEqual((put.path, put.headers["content-type"]), ("/hook", "application/json"))
        self.assertEqual((put.json["EventName"], put.json["Key"]), ("s3:" + PUT, bucket + "/a b/c+d"))
        happened = seconds_of(put.record["eventTime"])
        self.assertTrue(began - 1 < happened < time.time() + 1)
        self.assertEqual(put.record["s3"], {
            "s3SchemaVersion": "1.0", "configurationId": 'a "rule" <1>',
            "bucket": {"name": bucket, "arn": "arn:aws:s3:::" + bucket, "ownerIdentity": {"principalId": ""}},
            "object": {"key": "a+b%2Fc%2Bd", "size": 5, "eTag": md5(b"value"), "contentType": "image/png",
                       "userMetadata": {"content-type": "image/png", "X-Amz-Meta-My-Note": note},
                       "sequencer": "%016X" % put.sequencer}})
        self.assertEqual(('"%s"' % joined.object["eTag"], joined.object["size"]), (joined_etag([b"part"]), 4))
        self.assertEqual(set(deleted.object), {"key", "sequencer"})
        ids = set()
        for record in (put.record, joined.record, deleted.record):
            ids.add(record["responseElements"].pop("x-amz-request-id"))
            self.assertEqual(record, record | {
                "userIdentity": {"principalId": ""},
                "requestParameters": {"principalId": "", "region": "", "sourceIPAddress": "0.0.0.0"},
                "responseElements": {"x-amz-id-2": "", "x-minio-deployment-id": "",
                                     "x-minio-origin-endpoint": ""},
                "source": {"host": "0.0.0.0", "port": "", "userAgent": ""}})
        self.assertEqual(len(ids), 3)

        self.new_bucket(c)
        names = ['","Key":"other', "back\\slash\\", "two\nlines\r\t\x01", "%2F%20 +", "grüße/日本語/🥫\u2028",
                 "<a>&amp;'", "folder/", "N1 a b", "/".join(["long" * 50] * 4)]
        for name in names:
            self.put(name)
        self.expect(c.put(self.bucket.encode() + b"/not\xffutf-8", "v"), 201)
        *events, binary = self.all_events(c.master)
        self.assertEqual([(event.key, "/" + event.json["Key"]) for event in events],
                         [(self.bucket + "/" + name,) * 2 for name in names])
        self.assertEqual(binary.object["key"], "not%FFutf-8")
