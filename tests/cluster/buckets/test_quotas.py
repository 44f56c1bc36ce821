"""A quota limits the bytes of a bucket, through every API and on every master and shard.

`self.s3` is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001. A keyword
argument of a request is a query parameter. The methods of a Cluster, such as put() and curl(), use the native
API.
"""
import json
import pathlib
import re
import tempfile

from access import basic, file_with
from harness import Cluster, fetch, free_port
from masters import MastersTest
from s3 import PART, S3Test, delete_document, endpoint_of, text, with_endpoint
from s3_stores import ShardedS3Test
from waiting import wait_for

ROOT, OWNER, APP = ((name, name + "-secret") for name in ("root", "owner", "app"))
ACCOUNTS = "root root-secret admin\nowner owner-secret admin /bucket-\napp app-secret read,write\n"
VERSIONING = b"<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
# A browser's form upload of the key "form", with the boundary B. %s stands for the content.
FORM = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nform\r\n'
        b'--B\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\n%s\r\n--B--\r\n')


def quota(size):
    return ("<BucketQuota><Bytes>%s</Bytes></BucketQuota>" % size).encode()


class QuotaTest(S3Test):
    def usage(self, master):
        """Returns the bucket's bytes in this master's index, or None until it has counted them."""
        url = master.url + "/admin/totals?quotas"
        response = self.expect(fetch("GET", url, None, basic("root:root-secret")), 200, 503)
        return json.loads(response.body)["quotas"].get(self.bucket[1:]) if response.status == 200 else None

    def wait_for_usage(self, master, expected):
        wait_for("a usage of %s" % expected, lambda: self.usage(master) == expected)

    def set_quota(self, master, size, used=0):
        """Sets the quota, and waits until the master has counted `used` bytes."""
        self.ok(self.s3.put(self.bucket, quota(size), quota=""))
        self.wait_for_usage(master, used)

    def assert_over_quota(self, response):
        self.assert_s3_error(response, 403, "QuotaExceeded")


class Enforcement(QuotaTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--overwrite", volumes=1))

    def setUp(self):
        self.master = self.cluster.master
        self.use_new_bucket(self.master)
        self.object_key = self.bucket + "/k"

    def test_documents(self):
        self.assert_s3_error(self.s3.get(self.bucket, quota=""), 404, "NoSuchQuotaConfiguration")
        # White space around the number is accepted, and so is UTF-16.
        self.ok(self.s3.put(self.bucket, quota("\n 1000 \n").decode().encode("utf-16"), quota=""))
        # The size must be a plain positive integer below 2**63.
        for size in ("0", "-1", "10G", "1.5", "1 0", "", 2 ** 63, "9" * 30):
            self.assert_s3_error(self.s3.put(self.bucket, quota(size), quota=""), 400, "InvalidArgument")
        for body in (b"", b"<BucketQuota/>", b"<Other/>", quota("1</Bytes><Bytes>2")):
            self.assert_s3_error(self.s3.put(self.bucket, body, quota=""), 400, "MalformedXML")
        self.assertEqual(int(text(self.ok(self.s3.get(self.bucket, quota="")), "Bytes")), 1000)
        self.expect(self.s3.delete(self.bucket, quota=""), 204)
        self.assert_s3_error(self.s3.get(self.bucket, quota=""), 404, "NoSuchQuotaConfiguration")

    def test_the_native_port_heeds_headers_in_the_query(self):
        # /admin/buckets offers S3's bucket requests on the native port. The checksum below is wrong.
        url = self.master.url + "/admin/buckets" + self.bucket + "?quota&x-amz-checksum-crc32="
        self.assertIn(b"BadDigest", self.expect(fetch("PUT", url + "AAAAAQ%3D%3D", quota(5)), 400).body)
        self.assert_s3_error(self.s3.get(self.bucket, quota=""), 404, "NoSuchQuotaConfiguration")

    def test_every_way_of_adding_bytes_is_refused(self):
        cluster = self.cluster
        new = self.bucket + "/new"
        self.ok(self.s3.put(self.object_key, b"x" * 60))
        self.set_quota(self.master, 100, used=60)
        upload = self.begin_multipart(new)

        # Only 40 bytes are left, so both APIs refuse 41.
        for request in (lambda: self.s3.put(new, b"x" * 41), lambda: self.s3.copy(self.object_key, new),
                        lambda: self.s3.put(new, b"x" * 41, uploadId=upload, partNumber=1),
                        lambda: self.s3.copy(self.object_key, new, uploadId=upload, partNumber=1),
                        lambda: self.s3.post(self.bucket, FORM % (b"x" * 41),
                                             {"Content-Type": "multipart/form-data; boundary=B"})):
            self.assert_over_quota(request())
        for response in (cluster.put(new, b"x" * 41),
                         cluster.request("PUT", new, b"", query="from=" + self.object_key),
                         cluster.curl(new, "-T", "-", data=b"x" * 41)):
            self.assertRegex(self.expect(response, 403).body.decode(),
                             "quota of the bucket '%s', which is 100 bytes.*holds 60 bytes.*Delete"
                             % self.bucket[1:])

        # The refusal comes before the body is sent.
        with self.s3.begin("PUT", new, b"x" * 41, {"Expect": "100-continue"}) as connection:
            self.assert_over_quota(connection.answer())
        self.assertIn("alone is larger", text(self.s3.put(new, b"x" * 101), "Message"))

        # Nothing was stored, and an object that fits exactly is accepted.
        self.assertEqual(cluster.list(self.bucket + "/")["keys"], [self.object_key])
        self.expect(cluster.curl(new, "-T", "-", data=b"x" * 40), 201)
        self.assertEqual(self.usage(self.master), 100)

        # The quota does not affect other buckets.
        self.ok(self.s3.put(self.bucket + "-other"))
        self.ok(self.s3.copy(self.object_key, self.bucket + "-other/k"))

    def test_only_growth_is_refused_above_the_quota(self):
        for name in "abc":
            self.ok(self.s3.put(self.bucket + "/" + name, b"x" * 50))
        self.set_quota(self.master, 100, used=150)

        # A new object and a larger replacement are refused.
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        self.assert_over_quota(self.s3.put(self.bucket + "/a", b"x" * 51))

        # Changes that add no bytes are accepted. An object that UNLINK has hidden still counts.
        for _ in range(5):
            self.ok(self.s3.put(self.bucket + "/a", b"y" * 50))
        self.ok(self.s3.put(self.bucket + "/empty", b""))
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        self.ok(self.s3.put(self.bucket + "/a", tags, tagging=""))
        self.expect(self.s3.put(self.bucket, tags, tagging=""), 204)
        self.expect(self.cluster.request("UNLINK", self.bucket + "/c"), 204)
        self.assertEqual(self.usage(self.master), 150)

        # Deletes make space for new objects, up to the quota.
        self.soon(lambda: self.cluster.delete(self.bucket + "/c"), 204)
        self.ok(self.s3.post(self.bucket, delete_document(["a", "empty"]), delete=""))
        self.ok(self.s3.put(self.object_key, b"x" * 50))
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x"))

        # Removing the quota lifts the limit.
        self.expect(self.s3.delete(self.bucket, quota=""), 204)
        self.ok(self.s3.put(self.bucket + "/more", b"x"))

    def test_concurrent_uploads_share_the_quota(self):
        self.set_quota(self.master, 1 << 20)
        with tempfile.TemporaryDirectory() as folder:
            for number in range(30):
                pathlib.Path(folder, str(number)).write_bytes(b"x" * 400000)
            upload = self.cluster.run_larder("put", "-r", folder, self.bucket + "/", exit_status=1)
        self.assertIn("would exceed the quota", upload.stderr)

        # Two of the files fit, and the refused ones have left no reservation.
        self.assertEqual(self.usage(self.master), 800000)
        self.ok(self.s3.put(self.object_key, b"x" * ((1 << 20) - 800000)))

    def test_failed_and_stalled_uploads_release_their_space(self):
        self.set_quota(self.master, 100)
        body, expect = b"x" * 100, {"Expect": "100-continue"}
        # Each upload needs the entire quota, so space that stayed reserved would block the next upload.
        self.expect(self.s3.put(self.object_key, body, {"Content-MD5": "A" * 22 + "=="}), 400)
        self.expect(self.s3.put(self.object_key, body, {"If-Match": '"other"'}), 404, 412)
        with self.s3.begin("PUT", self.object_key, body, expect) as abandoned:
            self.expect(abandoned.answer(), 100)
        with self.s3.begin("PUT", self.object_key, body, expect) as stalled:
            self.expect(stalled.answer(), 100)
            self.ok(self.s3.put(self.object_key, body))
            self.ok(stalled.send(body).answer())
        self.expect(self.s3.delete(self.object_key), 204)
        self.ok(self.s3.put(self.bucket + "/other", body))

    def test_old_versions_count(self):
        self.ok(self.s3.put(self.object_key, b"x" * 10))
        self.ok(self.s3.put(self.bucket, VERSIONING % b"Enabled", versioning=""))
        self.ok(self.s3.put(self.object_key, b"x" * 30))
        self.set_quota(self.master, 100, used=40)

        # Neither a new version nor a delete marker frees any space, and the message says what does.
        version = self.ok(self.s3.put(self.object_key, b"x" * 60)).headers["x-amz-version-id"]
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        marker = self.expect(self.s3.delete(self.object_key), 204).headers["x-amz-version-id"]
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        self.assertRegex(text(self.s3.put(self.object_key, b"x"), "Message"),
                         "'larder rm -r --old-versions %s/', or ask .* SIZE'" % self.bucket[1:])

        # Deleting a version frees its bytes.
        # The null version has the 10 bytes that were written before versioning was enabled.
        for doomed, left in ((marker, 100), (version, 40), ("null", 30)):
            self.expect(self.s3.delete(self.object_key, versionId=doomed), 204)
            self.assertEqual(self.usage(self.master), left)

        # While versioning is suspended, a write replaces the null version, which therefore counts only once.
        self.ok(self.s3.put(self.bucket, VERSIONING % b"Suspended", versioning=""))
        self.assert_over_quota(self.s3.put(self.object_key, b"x" * 71))
        for _ in range(2):
            self.ok(self.s3.put(self.object_key, b"x" * 70))
        self.assertEqual(self.usage(self.master), 100)

    def test_parts_count_until_their_upload_ends(self):
        abandoned = self.begin_multipart(self.bucket + "/abandoned", [b"x" * 7])
        size = len(PART) + 10
        self.set_quota(self.master, size, used=7)

        # The parts fill the quota exactly. A part can be replaced, but nothing can be added.
        upload = self.begin_multipart(self.object_key, [PART, b"end"])
        self.ok(self.s3.put(self.object_key, b"END", uploadId=upload, partNumber=2))
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x"))

        # Completing the upload needs no space, and aborting the other one frees its bytes.
        self.ok(self.s3.complete(self.object_key, upload, [PART, b"END"]))
        self.expect(self.s3.delete(self.bucket + "/abandoned", uploadId=abandoned), 204)
        self.wait_for_usage(self.master, size - 7)
        self.ok(self.s3.put(self.bucket + "/more", b"x" * 7))

    def test_metrics(self):
        self.ok(self.s3.put(self.object_key, b"x" * 60))
        self.set_quota(self.master, 100, used=60)
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x" * 41))
        # This bucket's name must be escaped in the metric's label.
        self.expect(self.cluster.put('/a "b"\\/k', b"abc"), 201)

        name = self.bucket[1:]
        expected = {f'larder_bucket_bytes{{bucket="{name}"}} 60',
                    f'larder_bucket_objects{{bucket="{name}"}} 1',
                    f'larder_bucket_quota_bytes{{bucket="{name}"}} 100',
                    f'larder_bucket_quota_refusals_total{{bucket="{name}"}} 1',
                    'larder_bucket_bytes{bucket="a%20%22b%22%5C"} 3'}
        wait_for("the metrics have these lines",
                 lambda: expected <= set(self.metrics().splitlines()), every=0.1)

    def test_metrics_prefer_quotas_and_then_large_buckets(self):
        """The metrics cover at most 1,000 buckets. The test's own bucket is empty, but has a quota."""
        self.set_quota(self.master, 100)
        self.expect(self.cluster.put("/zzz-large/k", b"x" * 1000), 201)
        for number in range(1001):
            self.expect(self.cluster.put("/many-%04d/k" % number, b"x"), 201)

        def shown():
            names = re.findall(r'^larder_bucket_bytes\{bucket="(.*)"', self.metrics(), re.M)
            return len(names) >= 1000 and "zzz-large" in names and names

        names = wait_for("the metrics", shown, every=0.1)
        self.assertEqual((len(names), len(set(names))), (1000, 1000))
        self.assertIn(self.bucket[1:], names)

    def metrics(self):
        return self.expect(fetch("GET", self.master.url + "/admin/metrics"), 200).body.decode()


class Permissions(QuotaTest):
    def test_only_an_admin_of_the_whole_store_changes_a_quota(self):
        cluster = self.start_s3_store("--credentials", file_with(ACCOUNTS), account=ROOT, volumes=1)
        self.set_quota(cluster.master, 100)
        policy = {"Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Principal": "*", "Action": "s3:*",
            "Resource": ["arn:aws:s3:::" + self.bucket[1:] + tail for tail in ("", "/*")]}]}
        self.expect(self.s3.put(self.bucket, json.dumps(policy).encode(), policy=""), 204)
        upload = self.begin_multipart(self.bucket + "/k")

        # Even a policy that allows everything lets other clients only read the quota, and not delete the
        # bucket.
        for account in (OWNER, APP, None):
            s3 = endpoint_of(cluster.master, account=account)
            self.assertEqual(text(self.ok(s3.get(self.bucket, quota="")), "Bytes"), "100")
            for response in (s3.put(self.bucket, quota(200), quota=""), s3.delete(self.bucket, quota=""),
                             s3.delete(self.bucket)):
                self.assert_s3_error(response, 403, "AccessDenied")
                self.assertIn("admin permission for the whole store", text(response, "Message"))
            self.assert_over_quota(s3.put(self.bucket + "/k", b"x" * 101))
        # The refused deletions have not aborted the open upload.
        self.ok(self.s3.get(self.bucket + "/k", uploadId=upload))
        # The owner cannot remove the quota through the shards' internal route either.
        self.expect(fetch("PUT", cluster.master.url + "/admin/settings" + self.bucket, b'{"quota":""}',
                          basic("owner:owner-secret")), 403)

        # The bucket's owner cannot lock the administrator out with a policy.
        policy["Statement"][0].update(Effect="Deny", Action="s3:Get*")
        owner = endpoint_of(cluster.master, account=OWNER)
        self.expect(owner.put(self.bucket, json.dumps(policy).encode(), policy=""), 204)
        self.ok(self.s3.put(self.bucket, quota(50), quota=""))

        # The quota ends with the bucket.
        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket))
        self.ok(self.s3.put(self.bucket + "/k", b"x" * 101))


class Sharded(QuotaTest, ShardedS3Test):
    def test_the_shards_share_one_quota(self):
        store = self.sharded(1)
        # Once shard 2 has joined, each shard has one of these keys, and half of the bucket's bytes.
        keys = [next(self.keys_at(name, [1, 2])) for name in (1, 2)]
        self.set_quota(store.master, 100)
        for key in keys:
            self.ok(self.s3.put(key, b"x" * 50))
        second = store.join([])
        for master in (store.master, second):
            self.wait_for_usage(master, 50)

        def grows():
            """An overwrite that passes too early is undone, so that the usage stays the same."""
            status = self.expect(self.s3.put(keys[1], b"x" * 51), 200, 403).status
            if status == 200:
                self.ok(self.s3.put(keys[1], b"x" * 50))
            return status == 200

        wait_for("the second shard to refuse", lambda: not grows(), every=0.1)
        self.expect(self.s3.delete(keys[0]), 204)
        wait_for("the second shard to accept", grows, every=0.1)


class Followers(QuotaTest, MastersTest):
    def test_a_new_leader_knows_the_usage(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, start=False)
        for master in cluster.masters:
            master.argv += ["--s3", str(free_port())]
        cluster.volumes[0].start()
        cluster.start_master()
        leader, follower = cluster.writer(), cluster.followers()[0]
        self.use_new_bucket(leader)

        # The follower learns the usage.
        self.set_quota(follower, 100)
        for size in (70, 90):
            self.ok(self.s3.put(self.bucket + "/k", b"x" * size))
        self.wait_for_usage(follower, 90)

        # It enforces the quota when it becomes the leader.
        leader.stop()
        self.assertIs(cluster.writer(), follower)
        refusal = self.patiently(lambda: endpoint_of(follower).put(self.bucket + "/more", b"x" * 11), 403)
        self.assert_over_quota(refusal)
        leader.start()
        self.wait_for_usage(leader, 90)
