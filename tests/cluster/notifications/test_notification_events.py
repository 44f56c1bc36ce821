"""Which changes cause which events, and what an event contains.

notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive. It finds that out with writes to
the bucket /probes. An event's sequencer is a number that rises with each change of its key. UNLINK hides an
object without deleting its files.
"""
import os
import time

from command_runner import ANY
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
        self.expected, self.default_version = [], None

    def new_bucket(self, store, *versioning):
        self.use_new_bucket(store.master)
        self.notify(rule("app"))
        for status in versioning:
            self.versioning(status)
        self.default_version = "null" if "Suspended" in versioning else None

    def expect_event(self, event, name, response, version=None):
        """Adds an event to those expected. By default, it must have the version that the response names."""
        self.expect(response, 200, 201, 204)
        headers = response.headers
        version_in_response = headers.get("x-amz-version-id") or headers.get("larder-version")
        version = version or version_in_response or self.default_version
        self.expected.append((event, self.bucket + "/" + name, version))
        return version

    def assert_expected_events(self, store):
        store.wait_idle()
        events = self.all_events(store.master)
        self.assertEqual([(event.name, event.key, event.version) for event in events], self.expected)
        self.expected = []

    def test_every_kind_of_write(self):
        cluster = self.notifying_store("--overwrite")
        for versioning in ((), ("Enabled",), ("Enabled", "Suspended")):
            self.new_bucket(cluster, *versioning)
            with self.subTest(versioning=versioning):
                self.expected = []
                self.write_in_every_way(cluster, MARKER if versioning else DELETE)
                self.assert_expected_events(cluster)

    def write_in_every_way(self, cluster, removal):
        s3, bucket = self.s3, self.bucket
        self.expect_event(PUT, "s3", s3.put(bucket + "/s3", b"first"))
        self.expect_event(PUT, "s3", s3.put(bucket + "/s3", b""))
        self.expect_event(POST, "form",
                          s3.post(bucket, FORM, {"Content-Type": "multipart/form-data; boundary=B"}))
        self.expect_event(COPY, "copy", s3.copy(bucket + "/s3", bucket + "/copy"))
        self.expect_event(COPY, "copy", s3.copy(bucket + "/copy", bucket + "/copy",
                                                {"x-amz-metadata-directive": "REPLACE"}))
        self.expect_event(JOIN, "parts", self.put_in_parts(bucket + "/parts", [b"part"]))
        self.expect_event(removal, "s3", s3.delete(bucket + "/s3"))
        for name in ("form", "copy"):
            response = s3.post(bucket, delete_document([name]), delete="")
            self.expect_event(removal, name, response, text(response, "Deleted/DeleteMarkerVersionId"))

        # The native API causes the same events.
        self.expect_event(PUT, "native", cluster.put(bucket + "/native", "first"))
        self.expect_event(PUT, "native", self.soon(lambda: cluster.put(bucket + "/native", "second"), 201))
        self.expect_event(COPY, "hidden",
                          cluster.request("PUT", bucket + "/hidden", b"", query="from=" + bucket + "/native"))
        self.expect_event(removal, "native", self.soon(lambda: cluster.delete(bucket + "/native"), 204))
        self.expect_event(removal, "hidden",
                          self.soon(lambda: cluster.request("UNLINK", bucket + "/hidden"), 204))

        # Requests that change nothing cause none.
        self.expect(s3.put(bucket + "/parts", b"v", {"If-None-Match": "*"}), 412)
        self.expect(s3.put(bucket + "/parts", b"v", {"Content-MD5": "A" * 22 + "=="}), 400)  # a wrong MD5
        self.expect(s3.copy(bucket + "/missing", bucket + "/parts"), 404)
        if removal == DELETE:
            self.expect(s3.delete(bucket + "/missing"), 204)
            self.expect(cluster.delete(bucket + "/missing"), 404)
            self.soon(lambda: cluster.request("UNLINK", bucket + "/hidden"), 404)
            # Copying the unlinked object onto its own key restores it, which is a change.
            undo = "from=%s/hidden&unlinked" % bucket
            response = self.soon(lambda: cluster.request("PUT", bucket + "/hidden", b"", query=undo), 201)
            self.expect_event(COPY, "hidden", response)

    def test_versions_and_lifecycle(self):
        # For lifecycle rules, a day then lasts 100 ms. PAST expires objects at a date that has passed.
        cluster = self.notifying_store(*SHORT_DAY)

        # Without versioning, an expiry deletes the object.
        self.expect_event(PUT, "old", self.s3.put(self.bucket + "/old", b"v"))
        self.set_rules(lifecycle_rule(PAST))
        self.wait_listed([])
        self.expected.append((EXPIRED, self.bucket + "/old", None))
        self.assert_expected_events(cluster)

        # With versioning, each event names its version.
        self.new_bucket(cluster, "Enabled")
        key = self.bucket + "/k"
        first, second, third, fourth = (self.expect_event(PUT, "k", self.s3.put(key, b"v")) for _ in range(4))
        marker = self.expect_event(MARKER, "k", self.s3.delete(key))
        # The last two deletions make an older version current, which is no creation.
        for version in (first, marker, fourth):
            self.expect_event(DELETE, "k", self.s3.delete(key, versionId=version), version)
        # That version is already gone, so this causes no event.
        self.expect(self.s3.delete(key, versionId=first), 204)
        self.assert_expected_events(cluster)

        # Lifecycle rules remove the old version, hide the current one, and then remove it and its marker.
        seen = len(self.receiver.events(key))
        self.set_rules(lifecycle_rule(noncurrent(NoncurrentDays=1)))
        self.wait_listed([third], "Version/VersionId")
        self.set_rules(lifecycle_rule(PAST))
        (marker,) = wait_for("the object expires", lambda: self.listed("DeleteMarker/VersionId"))
        self.set_rules(lifecycle_rule(MARKERS + noncurrent(NoncurrentDays=1)))
        self.wait_listed([], "DeleteMarker/Key")
        self.assertEqual([(event.name, event.version) for event in self.all_events(cluster.master)[seen:]],
                         [(EXPIRED, second), (EXPIRY_MARKER, marker), (EXPIRED, third), (EXPIRED, marker)])

    def test_maintenance_causes_none(self):
        cluster = self.notifying_store(volumes=3, replicas=2)
        self.versioning()
        key = self.bucket + "/0"
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        for name in "00123456":  # The object "0" gets two versions.
            self.expect_event(PUT, name, self.s3.put(self.bucket + "/" + name, b"v"))
        self.expect_event(JOIN, "parts", self.put_in_parts(self.bucket + "/parts", [PART, b"end"]))

        # Changes of tags and an aborted upload cause no event.
        for version in texts(self.s3.get(self.bucket, versions="", prefix="0"), "Version/VersionId"):
            self.ok(self.s3.put(key, tags, tagging="", versionId=version))
        self.expect(self.s3.delete(key, tagging=""), 204)
        self.expect(self.s3.delete(key, uploadId=self.begin_multipart(key, [b"part"])), 204)
        cluster.wait_idle()

        # Neither do a repair and a drain.
        os.unlink(files_of(cluster, self.bucket + "/1")[0])
        cluster.run_larder("verify", "--repair", exit_status=ANY)
        wait_for("the replica is back", lambda: len(files_of(cluster, self.bucket + "/1")) == 2)
        draining = max(cluster.volumes, key=lambda volume: len(cluster.files(volume)))
        self.expect(fetch("POST", cluster.url + "/admin/drain", draining.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not cluster.admin("/admin/volume-keys?volume=" + draining.address)["keys"])
        self.assert_expected_events(cluster)
        self.assertEqual(self.receiver.keys(),
                         self.receiver.keys(self.bucket) | self.receiver.keys("/probes/"))

    def test_contents(self):
        cluster = self.notifying_store()
        self.notify(rule("app", name='a "rule" <1>'))
        began, bucket, note = time.time(), self.bucket[1:], 'say "\\n", <b>'
        self.put("a b/c+d", b"value", {"Content-Type": "image/png", "x-amz-meta-my-note": note,
                                       "Cache-Control": "no-store"})
        self.put_in_parts(self.bucket + "/parts", [b"part"])
        self.expect(self.s3.delete(self.bucket + "/parts"), 204)
        put, joined, deleted = self.all_events(cluster.master)

        # The event of a PUT describes the object. That of a delete has only its key.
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

        # Each event has its own request ID, and placeholders for what larder does not record.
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

        # Awkward keys survive both the URL encoding and JSON.
        self.new_bucket(cluster)
        names = ['","Key":"other', "back\\slash\\", "two\nlines\r\t\x01", "%2F%20 +", "grüße/日本語/🥫\u2028",
                 "<a>&amp;'", "folder/", "N1 a b", "/".join(["long" * 50] * 4)]
        for name in names:
            self.put(name)
        self.expect(cluster.put(self.bucket.encode() + b"/not\xffutf-8", "v"), 201)
        *events, binary = self.all_events(cluster.master)
        self.assertEqual([(event.key, "/" + event.json["Key"]) for event in events],
                         [(self.bucket + "/" + name,) * 2 for name in names])
        self.assertEqual(binary.object["key"], "not%FFutf-8")
