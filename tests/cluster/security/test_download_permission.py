"""The download permission, and the public access that every account shares, in a store with two shards.

"download" allows reading objects whose keys are known, whereas "read" also allows listing them. Public access
is what the credentials file grants to "anonymous".
"""
import json

from access import Secret, basic, file_with
from s3 import S3Test, endpoint_of, texts, with_endpoint
from shards import Shards
from waiting import wait_for

ROOT = ("root", "secret-1")
CDN = ("cdn", "secret-2")
APP = ("app", "secret-3")
ANONYMOUS = None
ACCOUNTS = """root secret-1 admin
cdn secret-2 download /media/
app secret-3 read,write /app/
"""


class GuardedShards(Shards):
    """Reads the admin pages as ROOT."""

    def admin(self, path, server=None):
        response = self.client.request("GET", (server or self).url + path, None, basic(":".join(ROOT)))
        return json.loads(response.body)


class DownloadPermissionTest(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.file = file_with(ACCOUNTS)
        secret = Secret()
        options = ["--credentials", cls.file, *secret.options]
        cls.cluster = GuardedShards(**with_endpoint(*options, volumes=1, volume_options=secret.options))
        cls.cluster.join(options)

    def setUp(self):
        self.root = endpoint_of(self.cluster.master, account=ROOT)
        self.cdn = endpoint_of(self.cluster.master, account=CDN)
        self.app = endpoint_of(self.cluster.master, account=APP)

    def store_on_each_shard(self, bucket):
        """Stores one object on each shard, and returns their keys."""
        self.ok(self.root.put(bucket))
        keys = [self.cluster.key_of(shard, bucket + "/k") for shard in self.cluster.running_masters()]
        for key in keys:
            self.ok(self.root.put(key, b"data"))
        return keys

    def native(self, account, method, target):
        return self.cluster.client.request(method, self.cluster.url + target, None,
                                           basic(":".join(account)) if account else {}, follow=True)

    def change_public_access(self, *args):
        self.cluster.run_larder("key", *args, "--file", self.file)

    def wait_until_all_shards_return(self, statuses, target):
        urls = [shard.url + target for shard in self.cluster.running_masters()]

        def status_at(url):
            return self.cluster.client.request("GET", url, follow=False).status
        wait_for("the masters have reloaded", lambda: all(status_at(url) in statuses for url in urls))

    def test_download_allows_every_kind_of_read_but_nothing_else(self):
        keys = self.store_on_each_shard("/media")

        for key in keys:
            self.assertEqual(self.ok(self.native(CDN, "GET", key)).body, b"data")
            self.assertEqual(self.ok(self.native(CDN, "GET", key + "?relay")).body, b"data")
            self.ok(self.native(CDN, "HEAD", key))

            self.assertEqual(self.ok(self.cdn.get(key)).body, b"data")
            self.assertEqual(self.ok(self.cdn.get(key, expires=60)).body, b"data")  # a presigned URL
            self.ok(self.cdn.head(key))
            self.ok(self.cdn.get(key, tagging=""))
            self.ok(self.cdn.get(key, {"x-amz-object-attributes": "ETag"}, attributes=""))

            download = self.cluster.run_larder("get", key, "--credentials", file_with(" ".join(CDN)))
            self.assertEqual(download.stdout_bytes, b"data")
            self.assertEqual(download.stderr, "")

        # The account can check that the bucket exists, but does not find it in the list of buckets.
        self.ok(self.cdn.head("/media"))
        self.ok(self.cdn.get("/media", location=""))
        self.assertNotIn("media", texts(self.cdn.get("/"), "Buckets/Bucket/Name"))

        # It can neither list nor change anything.
        key = keys[0]
        for query in ("list", "list&sizes", "unlinked", "watch", "record"):
            self.assertIn(b"only download", self.expect(self.native(CDN, "GET", key + "?" + query), 403).body)
        self.expect(self.native(CDN, "DELETE", key), 403)
        s3_responses = {
            "ListObjects": self.cdn.get("/media"),
            "ListObjectsV2": self.cdn.get("/media", list_type=2),
            "ListObjectVersions": self.cdn.get("/media", versions=""),
            "ListMultipartUploads": self.cdn.get("/media", uploads=""),
            "a presigned listing": self.cdn.get("/media", expires=60),
            "ListParts": self.cdn.get(key, uploadId="1"),
            "PutObject": self.cdn.put(key, b""),
            "DeleteObject": self.cdn.delete(key),
            "a read in another bucket": self.cdn.get("/app/k"),
        }
        for request, response in s3_responses.items():
            with self.subTest(request):
                self.assert_s3_error(response, 403, "AccessDenied")

    def test_accounts_share_public_reads_but_not_writes(self):
        keys = self.store_on_each_shard("/public")
        self.ok(self.app.put("/app"))
        self.assert_s3_error(self.app.get(keys[0]), 403, "AccessDenied")

        # Public downloads apply to every account, and allow no listing.
        self.change_public_access("add", "anonymous", "--bucket", "public")
        self.wait_until_all_shards_return((200, 302, 307), keys[0])
        for number, key in enumerate(keys):
            self.assertEqual(self.ok(self.app.get(key)).body, b"data")
            self.assertEqual(self.ok(self.native(APP, "GET", key)).body, b"data")
            self.assertEqual(self.ok(self.native(ANONYMOUS, "GET", key)).body, b"data")
            self.ok(self.app.copy(key, "/app/s3-copy"))
            self.expect(self.native(APP, "PUT", "/app/copy%d?from=%s" % (number, key)), 201)
        self.assert_s3_error(self.app.get("/public"), 403, "AccessDenied")
        self.expect(self.native(ANONYMOUS, "GET", "/public/?list"), 401)
        self.assertEqual(texts(self.app.get("/"), "Buckets/Bucket/Name"), ["app"])

        # Public listings apply to every account too, but public writes do not.
        self.change_public_access("add", "anonymous", "--update", "--permissions", "read,write")
        self.wait_until_all_shards_return((200,), "/public/?list")
        self.assertEqual(len(texts(self.ok(self.app.get("/public")), "Contents/Key")), 2)
        self.ok(self.native(CDN, "GET", "/public/?list"))
        self.assertEqual(texts(self.app.get("/"), "Buckets/Bucket/Name"), ["app", "public"])
        self.assert_s3_error(self.app.put(keys[0], b""), 403, "AccessDenied")
        self.expect(self.native(APP, "DELETE", keys[0]), 403)

        # Without public access, the other accounts lose their access too.
        self.change_public_access("remove", "anonymous")
        self.wait_until_all_shards_return((401,), keys[0])
        self.assert_s3_error(self.app.get(keys[0]), 403, "AccessDenied")
