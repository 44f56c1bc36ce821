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

ROOT = ("root", "root-secret")
OWNER = ("owner", "owner-secret")  # It is an administrator only of the tests' buckets.
APP = ("app", "app-secret")
MAX_BUCKETS_IN_METRICS = 1000
TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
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
        if response.status == 503:
            return None
        return json.loads(response.body)["quotas"].get(self.bucket[1:])

    def wait_for_usage(self, master, expected):
        wait_for("a usage of %s" % expected, lambda: self.usage(master) == expected)

    def set_quota(self, master, *, size, used=0):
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

    def assert_has_no_quota(self):
        self.assert_s3_error(self.s3.get(self.bucket, quota=""), 404, "NoSuchQuotaConfiguration")

    def stored_quota(self):
        response = self.ok(self.s3.get(self.bucket, quota=""))
        return int(text(response, "Bytes"))

    def test_a_quota_can_be_set_read_and_deleted(self):
        self.assert_has_no_quota()

        # White space around the number is accepted, and so is UTF-16.
        document = quota("\n 1000 \n").decode().encode("utf-16")
        self.ok(self.s3.put(self.bucket, document, quota=""))
        self.assertEqual(self.stored_quota(), 1000)

        self.expect(self.s3.delete(self.bucket, quota=""), 204)
        self.assert_has_no_quota()

    def test_an_invalid_document_leaves_the_quota_unchanged(self):
        self.ok(self.s3.put(self.bucket, quota(1000), quota=""))

        # The size must be a plain positive integer below 2**63.
        for size in ("0", "-1", "10G", "1.5", "1 0", "", 2 ** 63, "9" * 30):
            self.assert_s3_error(self.s3.put(self.bucket, quota(size), quota=""), 400, "InvalidArgument")
        two_sizes = quota("1</Bytes><Bytes>2")
        for body in (b"", b"<BucketQuota/>", b"<Other/>", two_sizes):
            self.assert_s3_error(self.s3.put(self.bucket, body, quota=""), 400, "MalformedXML")

        self.assertEqual(self.stored_quota(), 1000)

    def test_the_native_port_heeds_headers_in_the_query(self):
        # /admin/buckets offers S3's bucket requests on the native port.
        wrong_checksum = "x-amz-checksum-crc32=AAAAAQ%3D%3D"
        url = f"{self.master.url}/admin/buckets{self.bucket}?quota&{wrong_checksum}"

        refusal = self.expect(fetch("PUT", url, quota(5)), 400)

        self.assertIn(b"BadDigest", refusal.body)
        self.assert_has_no_quota()

    def leave_40_of_100_bytes(self):
        self.ok(self.s3.put(self.object_key, b"x" * 60))
        self.set_quota(self.master, size=100, used=60)

    def test_every_way_of_adding_bytes_is_refused(self):
        self.leave_40_of_100_bytes()
        too_large = b"x" * 41
        new = self.bucket + "/new"
        upload = self.begin_multipart(new)

        # These requests use S3.
        self.assert_over_quota(self.s3.put(new, too_large))
        self.assert_over_quota(self.s3.copy(self.object_key, new))
        self.assert_over_quota(self.s3.put(new, too_large, uploadId=upload, partNumber=1))
        self.assert_over_quota(self.s3.copy(self.object_key, new, uploadId=upload, partNumber=1))
        form_type = {"Content-Type": "multipart/form-data; boundary=B"}
        self.assert_over_quota(self.s3.post(self.bucket, FORM % too_large, form_type))

        # These requests use the native API.
        refusals = {
            "an upload": self.cluster.put(new, too_large),
            "a copy": self.cluster.request("PUT", new, b"", query="from=" + self.object_key),
            "a chunked upload": self.cluster.curl(new, "-T", "-", data=too_large),
        }
        message = f"quota of the bucket '{self.bucket[1:]}', which is 100 bytes.*holds 60 bytes.*Delete"
        for case, refusal in refusals.items():
            with self.subTest(case):
                self.expect(refusal, 403)
                self.assertRegex(refusal.body.decode(), message)

        # The refusal comes before the body is sent.
        with self.s3.begin("PUT", new, too_large, {"Expect": "100-continue"}) as connection:
            self.assert_over_quota(connection.answer())

        # Nothing was stored or reserved, so an object that fits exactly is accepted.
        self.assertEqual(self.cluster.list(self.bucket + "/")["keys"], [self.object_key])
        self.expect(self.cluster.curl(new, "-T", "-", data=b"x" * 40), 201)
        self.assertEqual(self.usage(self.master), 100)

    def test_the_refusal_says_if_an_object_is_larger_than_the_entire_quota(self):
        self.leave_40_of_100_bytes()

        refusal = self.s3.put(self.bucket + "/new", b"x" * 101)

        self.assertIn("alone is larger", text(refusal, "Message"))

    def test_a_quota_does_not_affect_other_buckets(self):
        self.leave_40_of_100_bytes()

        self.ok(self.s3.put(self.bucket + "-other"))
        self.ok(self.s3.copy(self.object_key, self.bucket + "-other/k"))

    def exceed_the_quota(self):
        """Stores "a", "b" and "c" with 50 bytes each, and then sets a quota of 100 bytes."""
        for name in ("a", "b", "c"):
            self.ok(self.s3.put(f"{self.bucket}/{name}", b"x" * 50))
        self.set_quota(self.master, size=100, used=150)

    def test_growth_is_refused_above_the_quota(self):
        self.exceed_the_quota()

        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        self.assert_over_quota(self.s3.put(self.bucket + "/a", b"x" * 51))

    def test_changes_that_add_no_bytes_are_accepted_above_the_quota(self):
        self.exceed_the_quota()

        for _ in range(5):
            self.ok(self.s3.put(self.bucket + "/a", b"y" * 50))
        self.ok(self.s3.put(self.bucket + "/empty", b""))
        self.ok(self.s3.put(self.bucket + "/a", TAGS, tagging=""))
        self.expect(self.s3.put(self.bucket, TAGS, tagging=""), 204)

        self.assertEqual(self.usage(self.master), 150)

    def test_deletes_make_space_up_to_the_quota(self):
        self.exceed_the_quota()
        self.ok(self.s3.put(self.bucket + "/empty", b""))

        # Neither refused writes nor overwrites may keep any space reserved.
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        self.assert_over_quota(self.s3.put(self.bucket + "/a", b"x" * 51))
        for _ in range(5):
            self.ok(self.s3.put(self.bucket + "/a", b"y" * 50))

        # UNLINK only hides an object, so it still counts.
        self.expect(self.cluster.request("UNLINK", self.bucket + "/c"), 204)
        self.assertEqual(self.usage(self.master), 150)

        self.soon(lambda: self.cluster.delete(self.bucket + "/c"), 204)
        self.ok(self.s3.post(self.bucket, delete_document(["a", "empty"]), delete=""))

        # Only the 50 bytes of "b" are left.
        self.ok(self.s3.put(self.object_key, b"x" * 50))
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x"))

    def test_removing_the_quota_lifts_the_limit(self):
        self.exceed_the_quota()
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x"))

        self.expect(self.s3.delete(self.bucket, quota=""), 204)

        self.ok(self.s3.put(self.bucket + "/more", b"x"))

    def test_concurrent_uploads_share_the_quota(self):
        quota_size = 1 << 20
        file_size = 400000
        self.set_quota(self.master, size=quota_size)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for number in range(30):
            pathlib.Path(folder, str(number)).write_bytes(b"x" * file_size)

        upload = self.cluster.run_larder("put", "-r", folder, self.bucket + "/", exit_status=1)

        # Two of the files fit, and the refused ones have left no reservation.
        self.assertIn("would exceed the quota", upload.stderr)
        self.assertEqual(self.usage(self.master), 2 * file_size)
        self.ok(self.s3.put(self.object_key, b"x" * (quota_size - 2 * file_size)))

    def test_failed_and_stalled_uploads_release_their_space(self):
        # Each upload needs the entire quota, so space that stayed reserved would block the next upload.
        body = b"x" * 100
        self.set_quota(self.master, size=len(body))
        wait_for_continue = {"Expect": "100-continue"}

        wrong_md5 = {"Content-MD5": "A" * 22 + "=="}
        self.expect(self.s3.put(self.object_key, body, wrong_md5), 400)
        self.expect(self.s3.put(self.object_key, body, {"If-Match": '"other"'}), 404, 412)

        with self.s3.begin("PUT", self.object_key, body, wait_for_continue) as abandoned:
            self.expect(abandoned.answer(), 100)

        # Another upload overtakes one that has not sent its body yet. Both succeed.
        with self.s3.begin("PUT", self.object_key, body, wait_for_continue) as stalled:
            self.expect(stalled.answer(), 100)
            self.ok(self.s3.put(self.object_key, body))
            stalled.send(body)
            self.ok(stalled.answer())

        self.expect(self.s3.delete(self.object_key), 204)
        self.ok(self.s3.put(self.bucket + "/other", body))

    def test_old_versions_count(self):
        self.ok(self.s3.put(self.object_key, b"x" * 10))
        self.ok(self.s3.put(self.bucket, VERSIONING % b"Enabled", versioning=""))
        self.ok(self.s3.put(self.object_key, b"x" * 30))
        self.set_quota(self.master, size=100, used=40)

        # Neither a new version nor a delete marker frees any space, and the message says what does.
        version = self.ok(self.s3.put(self.object_key, b"x" * 60)).headers["x-amz-version-id"]
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        marker = self.expect(self.s3.delete(self.object_key), 204).headers["x-amz-version-id"]
        self.assert_over_quota(self.s3.put(self.object_key, b"x"))
        self.assertRegex(text(self.s3.put(self.object_key, b"x"), "Message"),
                         "'larder rm -r --old-versions %s/', or ask .* SIZE'" % self.bucket[1:])

        # Deleting a version frees its bytes.
        # The null version has the 10 bytes that were written before versioning was enabled.
        self.expect(self.s3.delete(self.object_key, versionId=marker), 204)
        self.assertEqual(self.usage(self.master), 10 + 30 + 60)
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        self.assertEqual(self.usage(self.master), 10 + 30)
        self.expect(self.s3.delete(self.object_key, versionId="null"), 204)
        self.assertEqual(self.usage(self.master), 30)

        # While versioning is suspended, a write replaces the null version, which therefore counts only once.
        self.ok(self.s3.put(self.bucket, VERSIONING % b"Suspended", versioning=""))
        self.assert_over_quota(self.s3.put(self.object_key, b"x" * 71))
        for _ in range(2):
            self.ok(self.s3.put(self.object_key, b"x" * 70))
        self.assertEqual(self.usage(self.master), 100)

    def test_parts_count_until_their_upload_ends(self):
        abandoned_part = b"x" * 7
        abandoned = self.begin_multipart(self.bucket + "/abandoned", [abandoned_part])
        object_size = len(PART + b"end")
        self.set_quota(self.master, size=object_size + len(abandoned_part), used=len(abandoned_part))

        # The parts fill the quota exactly. A part can be replaced, but nothing can be added.
        upload = self.begin_multipart(self.object_key, [PART, b"end"])
        self.ok(self.s3.put(self.object_key, b"END", uploadId=upload, partNumber=2))
        self.assert_over_quota(self.s3.put(self.bucket + "/more", b"x"))

        # Completing the upload needs no space, and aborting the other one frees its bytes.
        self.ok(self.s3.complete(self.object_key, upload, [PART, b"END"]))
        self.expect(self.s3.delete(self.bucket + "/abandoned", uploadId=abandoned), 204)
        self.wait_for_usage(self.master, object_size)
        self.ok(self.s3.put(self.bucket + "/more", abandoned_part))

    def test_metrics_show_the_usage_the_quota_and_the_refusals(self):
        self.leave_40_of_100_bytes()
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

    def test_metrics_with_too_many_buckets_prefer_quotas_and_then_size(self):
        self.set_quota(self.master, size=100)  # The test's own bucket is empty, but has a quota.
        self.expect(self.cluster.put("/zzz-large/k", b"x" * 1000), 201)
        for number in range(MAX_BUCKETS_IN_METRICS + 1):
            self.expect(self.cluster.put(f"/many-{number:04}/k", b"x"), 201)

        def buckets_once_counted():
            names = re.findall(r'^larder_bucket_bytes\{bucket="(.*)"', self.metrics(), re.M)
            if len(names) >= MAX_BUCKETS_IN_METRICS and "zzz-large" in names:
                return names
            return None

        names = wait_for("the metrics have the new buckets", buckets_once_counted, every=0.1)
        self.assertEqual(len(names), MAX_BUCKETS_IN_METRICS)
        self.assertEqual(len(set(names)), len(names))
        self.assertIn(self.bucket[1:], names)

    def metrics(self):
        return self.expect(fetch("GET", self.master.url + "/admin/metrics"), 200).body.decode()


class Permissions(QuotaTest):
    """Each test's bucket has a quota of 100 bytes, and a policy that allows everyone everything. `self.s3`
    is the client of ROOT."""

    def setUp(self):
        cluster = self.start_s3_store("--credentials", file_with(ACCOUNTS), account=ROOT, volumes=1)
        self.master = cluster.master
        self.set_quota(self.master, size=100)
        self.put_policy(self.s3, effect="Allow", action="s3:*")

    def put_policy(self, s3, effect, action):
        arn = "arn:aws:s3:::" + self.bucket[1:]
        statement = {"Effect": effect, "Principal": "*", "Action": action, "Resource": [arn, arn + "/*"]}
        policy = {"Version": "2012-10-17", "Statement": [statement]}
        self.expect(s3.put(self.bucket, json.dumps(policy).encode(), policy=""), 204)

    def assert_needs_store_admin(self, response):
        self.assert_s3_error(response, 403, "AccessDenied")
        self.assertIn("admin permission for the whole store", text(response, "Message"))

    def test_other_clients_may_read_the_quota_but_not_change_it_or_delete_the_bucket(self):
        upload = self.begin_multipart(self.bucket + "/k")

        for case, account in {"the owner": OWNER, "an application": APP, "anonymous": None}.items():
            with self.subTest(case):
                s3 = endpoint_of(self.master, account=account)
                stored = self.ok(s3.get(self.bucket, quota=""))
                self.assertEqual(text(stored, "Bytes"), "100")

                self.assert_needs_store_admin(s3.put(self.bucket, quota(200), quota=""))
                self.assert_needs_store_admin(s3.delete(self.bucket, quota=""))
                self.assert_needs_store_admin(s3.delete(self.bucket))
                self.assert_over_quota(s3.put(self.bucket + "/k", b"x" * 101))

        # The refused deletions have not aborted the open upload.
        self.ok(self.s3.get(self.bucket + "/k", uploadId=upload))

    def test_the_owner_cannot_remove_the_quota_through_the_shards_internal_route(self):
        url = self.master.url + "/admin/settings" + self.bucket

        self.expect(fetch("PUT", url, b'{"quota":""}', basic("owner:owner-secret")), 403)

    def test_the_owner_cannot_lock_the_administrator_out_with_a_policy(self):
        self.put_policy(endpoint_of(self.master, account=OWNER), effect="Deny", action="s3:Get*")

        self.ok(self.s3.put(self.bucket, quota(50), quota=""))
        self.expect(self.s3.delete(self.bucket), 204)

    def test_the_quota_ends_with_the_bucket(self):
        self.begin_multipart(self.bucket + "/k")  # An open upload does not prevent the deletion.

        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket))

        self.ok(self.s3.put(self.bucket + "/k", b"x" * 101))


class Sharded(QuotaTest, ShardedS3Test):
    def test_the_shards_share_one_quota(self):
        store = self.sharded(shards=1)
        key_of_first = next(self.keys_at(name=1, names=[1, 2]))
        key_of_second = next(self.keys_at(name=2, names=[1, 2]))
        self.set_quota(store.master, size=100)
        self.ok(self.s3.put(key_of_first, b"x" * 50))
        self.ok(self.s3.put(key_of_second, b"x" * 50))

        # Once shard 2 has joined, each shard has one of the keys, and half of the bucket's bytes.
        second = store.join(options=[])
        self.wait_for_usage(store.master, 50)
        self.wait_for_usage(second, 50)

        def second_accepts_another_byte():
            """Undoes an accepted write, so that the usage stays the same."""
            response = self.expect(self.s3.put(key_of_second, b"x" * 51), 200, 403)
            if response.status == 403:
                return False
            self.ok(self.s3.put(key_of_second, b"x" * 50))
            return True

        # The second shard learns the first shard's usage with a delay.
        wait_for("the second shard refuses", lambda: not second_accepts_another_byte(), every=0.1)
        self.expect(self.s3.delete(key_of_first), 204)
        wait_for("the second shard accepts", second_accepts_another_byte, every=0.1)


class Followers(QuotaTest, MastersTest):
    def test_a_new_leader_knows_the_usage(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, start=False)
        for master in cluster.masters:
            master.argv += ["--s3", str(free_port())]
        cluster.volumes[0].start()
        cluster.start_master()
        leader = cluster.writer()
        follower = cluster.followers()[0]
        self.use_new_bucket(leader)

        # The follower learns the usage.
        self.set_quota(follower, size=100)
        for size in (70, 90):
            self.ok(self.s3.put(self.bucket + "/k", b"x" * size))
        self.wait_for_usage(follower, 90)

        # It enforces the quota when it becomes the leader.
        leader.stop()
        self.assertIs(cluster.writer(), follower)
        refusal = self.patiently(lambda: endpoint_of(follower).put(self.bucket + "/more", b"x" * 11), 403)
        self.assert_over_quota(refusal)

        # The former leader knows the usage too when it returns.
        leader.start()
        self.wait_for_usage(leader, 90)
