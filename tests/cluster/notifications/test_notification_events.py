"""Which changes cause which events, and what an event contains.

notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive. It finds that out with writes to
the bucket /probes. An event's sequencer is a number that rises with each change of its key. UNLINK hides an
object without deleting its files.
"""
import os
import time
from typing import NamedTuple

from command_runner import ANY
from harness import fetch, md5
from lifecycles import MARKERS, PAST, SHORT_DAY, noncurrent, rule as lifecycle_rule
from notifying import NotificationTest
from prerequisites import seconds_of
from receivers import rule
from s3 import PART, delete_document, files_of, joined_etag, text, texts
from waiting import wait_for

PUT = "ObjectCreated:Put"
POST = "ObjectCreated:Post"
COPY = "ObjectCreated:Copy"
COMPLETE = "ObjectCreated:CompleteMultipartUpload"
DELETE = "ObjectRemoved:Delete"
MARKER = "ObjectRemoved:DeleteMarkerCreated"
EXPIRED = "LifecycleExpiration:Delete"
EXPIRY_MARKER = "LifecycleExpiration:DeleteMarkerCreated"
# This is the body of a browser's upload of the key "form".
FORM = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nform\r\n'
        b'--B\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\nv\r\n--B--\r\n')


class Change(NamedTuple):
    event: str
    key: str
    version: str | None


class Causes(NotificationTest):
    """expect_event() adds to the list `self.expected`, and assert_expected_events() compares that list."""

    def setUp(self):
        self.expected = []

    def expect_event(self, event, name, response, version=None):
        """Checks that a request has succeeded, expects an event for it, and returns the event's version.
        By default, that is the version that the response names."""
        self.expect(response, 200, 201, 204)
        version = (version or response.headers.get("x-amz-version-id")
                   or response.headers.get("larder-version"))
        self.expected.append(Change(event, f"{self.bucket}/{name}", version))
        return version

    def assert_expected_events(self, store, default_version=None):
        """An event must have `default_version` if the response to its request has named no version."""
        store.wait_idle()
        received = [Change(event.name, event.key, event.version) for event in self.all_events(store.master)]
        expected = [change._replace(version=change.version or default_version) for change in self.expected]
        self.assertEqual(received, expected)

    def write_in_every_way(self, cluster, *, removal_event):
        """Among other changes, this unlinks the object "hidden"."""
        s3 = self.s3
        bucket = self.bucket

        # The S3 endpoint creates objects.
        self.expect_event(PUT, "s3", s3.put(bucket + "/s3", b"first"))
        self.expect_event(PUT, "s3", s3.put(bucket + "/s3", b""))
        response = s3.post(bucket, FORM, {"Content-Type": "multipart/form-data; boundary=B"})
        self.expect_event(POST, "form", response)
        self.expect_event(COPY, "copy", s3.copy(bucket + "/s3", bucket + "/copy"))
        response = s3.copy(bucket + "/copy", bucket + "/copy", {"x-amz-metadata-directive": "REPLACE"})
        self.expect_event(COPY, "copy", response)
        self.expect_event(COMPLETE, "parts", self.put_in_parts(bucket + "/parts", [b"part"]))

        # It removes them with DeleteObject and DeleteObjects.
        self.expect_event(removal_event, "s3", s3.delete(bucket + "/s3"))
        for name in ("form", "copy"):
            response = s3.post(bucket, delete_document([name]), delete="")
            marker = text(response, "Deleted/DeleteMarkerVersionId")
            self.expect_event(removal_event, name, response, version=marker)

        # The native API causes the same events.
        self.expect_event(PUT, "native", cluster.put(bucket + "/native", "first"))
        response = self.soon(lambda: cluster.put(bucket + "/native", "second"), 201)
        self.expect_event(PUT, "native", response)
        response = cluster.request("PUT", bucket + "/hidden", b"", query=f"from={bucket}/native")
        self.expect_event(COPY, "hidden", response)
        response = self.soon(lambda: cluster.delete(bucket + "/native"), 204)
        self.expect_event(removal_event, "native", response)
        response = self.soon(lambda: cluster.request("UNLINK", bucket + "/hidden"), 204)
        self.expect_event(removal_event, "hidden", response)

        # Refused requests cause none.
        wrong_md5 = "A" * 22 + "=="
        self.expect(s3.put(bucket + "/parts", b"v", {"If-None-Match": "*"}), 412)
        self.expect(s3.put(bucket + "/parts", b"v", {"Content-MD5": wrong_md5}), 400)
        self.expect(s3.copy(bucket + "/missing", bucket + "/parts"), 404)

    def test_every_change_causes_an_event_without_versioning(self):
        cluster = self.notifying_store("--overwrite")
        self.write_in_every_way(cluster, removal_event=DELETE)
        hidden = self.bucket + "/hidden"

        # Removing an absent object is no change.
        self.expect(self.s3.delete(self.bucket + "/missing"), 204)
        self.expect(cluster.delete(self.bucket + "/missing"), 404)
        self.soon(lambda: cluster.request("UNLINK", hidden), 404)

        # Copying the unlinked object onto its own key restores it, which is a change.
        undo = f"from={hidden}&unlinked"
        response = self.soon(lambda: cluster.request("PUT", hidden, b"", query=undo), 201)
        self.expect_event(COPY, "hidden", response)

        self.assert_expected_events(cluster)

    def test_every_change_causes_an_event_with_versioning(self):
        cluster = self.notifying_store("--overwrite")
        self.versioning("Enabled")

        self.write_in_every_way(cluster, removal_event=MARKER)

        self.assert_expected_events(cluster)

    def test_every_change_causes_an_event_with_suspended_versioning(self):
        cluster = self.notifying_store("--overwrite")
        self.versioning("Enabled")
        self.versioning("Suspended")

        self.write_in_every_way(cluster, removal_event=MARKER)

        self.assert_expected_events(cluster, default_version="null")

    def test_an_expiry_without_versioning_is_reported_as_a_deletion(self):
        cluster = self.notifying_store(*SHORT_DAY)  # For lifecycle rules, a day then lasts 100 ms.
        self.expect_event(PUT, "old", self.s3.put(self.bucket + "/old", b"v"))

        self.set_rules(lifecycle_rule(PAST))  # PAST expires objects at a date that has passed.
        self.wait_listed([])

        self.expected.append(Change(EXPIRED, self.bucket + "/old", version=None))
        self.assert_expected_events(cluster)

    def test_deletions_and_expiries_name_their_versions(self):
        cluster = self.notifying_store(*SHORT_DAY)
        self.versioning("Enabled")
        key = self.bucket + "/k"
        first = self.expect_event(PUT, "k", self.s3.put(key, b"v"))
        second = self.expect_event(PUT, "k", self.s3.put(key, b"v"))
        third = self.expect_event(PUT, "k", self.s3.put(key, b"v"))
        fourth = self.expect_event(PUT, "k", self.s3.put(key, b"v"))
        marker = self.expect_event(MARKER, "k", self.s3.delete(key))

        # A client deletes three versions. The last two deletions make an older version current, which does
        # not count as a creation.
        for version in (first, marker, fourth):
            self.expect_event(DELETE, "k", self.s3.delete(key, versionId=version), version=version)
        # This version is already gone, so the request causes no event.
        self.expect(self.s3.delete(key, versionId=first), 204)
        self.assert_expected_events(cluster)

        # A lifecycle rule removes the noncurrent version.
        self.set_rules(lifecycle_rule(noncurrent(NoncurrentDays=1)))
        self.wait_listed([third], "Version/VersionId")
        self.expected.append(Change(EXPIRED, key, second))

        # Another rule hides the current version behind a delete marker.
        self.set_rules(lifecycle_rule(PAST))
        [expiry_marker] = wait_for("the object expires", lambda: self.listed("DeleteMarker/VersionId"))
        self.expected.append(Change(EXPIRY_MARKER, key, expiry_marker))

        # A third rule removes that version, and then the marker.
        self.set_rules(lifecycle_rule(MARKERS + noncurrent(NoncurrentDays=1)))
        self.wait_listed([], "DeleteMarker/Key")
        self.expected.append(Change(EXPIRED, key, third))
        self.expected.append(Change(EXPIRED, key, expiry_marker))
        self.assert_expected_events(cluster)

    def test_maintenance_causes_no_event(self):
        cluster = self.notifying_store(volumes=3, replicas=2)
        self.versioning("Enabled")
        for name in ("0", "0", "1", "2", "3", "4", "5", "6"):  # The object "0" gets two versions.
            self.expect_event(PUT, name, self.s3.put(f"{self.bucket}/{name}", b"v"))
        self.expect_event(COMPLETE, "parts", self.put_in_parts(self.bucket + "/parts", [PART, b"end"]))

        # Tags are added and removed.
        key = self.bucket + "/0"
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        listing = self.s3.get(self.bucket, versions="", prefix="0")
        for version in texts(listing, "Version/VersionId"):
            self.ok(self.s3.put(key, tags, tagging="", versionId=version))
        self.expect(self.s3.delete(key, tagging=""), 204)

        # A multipart upload is aborted.
        upload = self.begin_multipart(key, [b"part"])
        self.expect(self.s3.delete(key, uploadId=upload), 204)
        cluster.wait_idle()

        # A lost replica is repaired.
        os.unlink(files_of(cluster, self.bucket + "/1")[0])
        cluster.run_larder("verify", "--repair", exit_status=ANY)
        wait_for("the replica is back", lambda: len(files_of(cluster, self.bucket + "/1")) == 2)

        # The fullest volume is drained.
        fullest = max(cluster.volumes, key=lambda volume: len(cluster.files(volume)))
        self.expect(fetch("POST", cluster.url + "/admin/drain", fullest.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not cluster.admin("/admin/volume-keys?volume=" + fullest.address)["keys"])

        # Only the uploads have events, and no event names an internal key, such as that of a part.
        self.assert_expected_events(cluster)
        keys_in_buckets = self.receiver.keys(self.bucket) | self.receiver.keys("/probes/")
        self.assertEqual(self.receiver.keys(), keys_in_buckets)


class Contents(NotificationTest):
    def test_the_event_of_a_put_describes_the_object(self):
        cluster = self.notifying_store()
        self.notify(rule("app", name='a "rule" <1>'))
        bucket_name = self.bucket.removeprefix("/")
        note = 'say "\\n", <b>'
        headers = {"Content-Type": "image/png", "x-amz-meta-my-note": note, "Cache-Control": "no-store"}
        began = time.time()

        self.put("a b/c+d", b"value", headers)

        [event] = self.all_events(cluster.master)
        self.assertEqual(event.path, "/hook")
        self.assertEqual(event.headers["content-type"], "application/json")
        self.assertEqual(event.json["EventName"], "s3:" + PUT)
        self.assertEqual(event.json["Key"], bucket_name + "/a b/c+d")
        event_time = seconds_of(event.record["eventTime"])
        self.assertGreater(event_time, began - 1)
        self.assertLess(event_time, time.time() + 1)
        self.assertEqual(event.record["s3"], {
            "s3SchemaVersion": "1.0",
            "configurationId": 'a "rule" <1>',
            "bucket": {
                "name": bucket_name,
                "arn": "arn:aws:s3:::" + bucket_name,
                "ownerIdentity": {"principalId": ""},
            },
            "object": {
                "key": "a+b%2Fc%2Bd",
                "size": len(b"value"),
                "eTag": md5(b"value"),
                "contentType": "image/png",
                "userMetadata": {"content-type": "image/png", "X-Amz-Meta-My-Note": note},
                "sequencer": f"{event.sequencer:016X}",
            },
        })

    def test_the_event_of_a_multipart_upload_has_its_etag_and_size(self):
        cluster = self.notifying_store()

        self.put_in_parts(self.bucket + "/parts", [b"part"])

        [event] = self.all_events(cluster.master)
        self.assertEqual(event.object["eTag"], joined_etag([b"part"]).strip('"'))
        self.assertEqual(event.object["size"], len(b"part"))

    def test_the_event_of_a_delete_has_only_the_key_and_the_sequencer(self):
        cluster = self.notifying_store()
        self.put_in_parts(self.bucket + "/parts", [b"part"])

        self.expect(self.s3.delete(self.bucket + "/parts"), 204)

        _creation, deletion = self.all_events(cluster.master)
        self.assertEqual(set(deletion.object), {"key", "sequencer"})

    def test_each_event_has_its_own_request_id_and_placeholders_for_what_is_not_recorded(self):
        cluster = self.notifying_store()
        self.put("plain")
        self.put_in_parts(self.bucket + "/parts", [b"part"])
        self.expect(self.s3.delete(self.bucket + "/parts"), 204)

        request_ids = set()
        for event in self.all_events(cluster.master):
            record = event.record
            request_id = record["responseElements"]["x-amz-request-id"]
            request_ids.add(request_id)
            self.assertEqual(record["userIdentity"], {"principalId": ""})
            self.assertEqual(record["requestParameters"],
                             {"principalId": "", "region": "", "sourceIPAddress": "0.0.0.0"})
            self.assertEqual(record["responseElements"],
                             {"x-amz-request-id": request_id, "x-amz-id-2": "", "x-minio-deployment-id": "",
                              "x-minio-origin-endpoint": ""})
            self.assertEqual(record["source"], {"host": "0.0.0.0", "port": "", "userAgent": ""})
        self.assertEqual(len(request_ids), 3)

    def test_awkward_keys_survive_both_the_url_encoding_and_json(self):
        cluster = self.notifying_store()
        names = ['","Key":"other', "back\\slash\\", "two\nlines\r\t\x01", "%2F%20 +", "grüße/日本語/🥫\u2028",
                 "<a>&amp;'", "folder/", "N1 a b", "/".join(["long" * 50] * 4)]

        for name in names:
            self.put(name)

        events = self.all_events(cluster.master)
        keys = [f"{self.bucket}/{name}" for name in names]
        self.assertEqual([event.key for event in events], keys)  # The receiver has decoded these.
        self.assertEqual(["/" + event.json["Key"] for event in events], keys)

    def test_a_key_that_is_not_utf_8_is_percent_encoded(self):
        cluster = self.notifying_store()

        self.expect(cluster.put(self.bucket.encode() + b"/not\xffutf-8", "v"), 201)

        [event] = self.all_events(cluster.master)
        self.assertEqual(event.object["key"], "not%FFutf-8")
