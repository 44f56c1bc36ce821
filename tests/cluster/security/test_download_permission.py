"""The download permission, and the public access that every account shares, in a store with two shards.

"download" allows reading objects whose keys are known, whereas "read" also allows listing them. Public access
is what the credentials file grants to "anonymous".
"""
import json

from access import Secret, basic, file_with
from s3 import S3Test, endpoint_of, texts, with_endpoint
from shards import Shards
from waiting import wait_for

ROOT, CDN, APP = ("root", "secret-1"), ("cdn", "secret-2"), ("app", "secret-3")
ACCOUNTS = "%s %s admin\n%s %s download /media/\n%s %s read,write /app/\n" % (*ROOT, *CDN, *APP)


class GuardedShards(Shards):
    def admin(self, path, server=None):
        answer = self.client.request("GET", (server or self).url + path, None, basic(":".join(ROOT)))
        return json.loads(answer.body)


class DownloadPermissionTest(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.file = file_with(ACCOUNTS)
        secret = Secret()
        options = ["--credentials", cls.file, *secret.options]
        cls.cluster = GuardedShards(**with_endpoint(*options, volumes=1, volume_options=secret.options))
        cls.cluster.join(options)

    def setUp(self):
        self.root, self.cdn, self.app = (endpoint_of(self.cluster.master, account=account)
                                         for account in (ROOT, CDN, APP))

    def fill(self, bucket):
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

    def test_download_allows_no_listing(self):
        keys = self.fill("/media")

        # The account can read objects in every way, and can check that the bucket exists.
        for key in keys:
            for answer in (self.native(CDN, "GET", key), self.native(CDN, "GET", key + "?relay"),
                           self.cdn.get(key), self.cdn.get(key, expires=60)):
                self.assertEqual(self.ok(answer).body, b"data")
            for answer in (self.native(CDN, "HEAD", key), self.cdn.head(key), self.cdn.get(key, tagging=""),
                           self.cdn.get(key, {"x-amz-object-attributes": "ETag"}, attributes="")):
                self.ok(answer)
            done = self.cluster.run_larder("get", key, "--credentials", file_with(" ".join(CDN)))
            self.assertEqual((done.stdout_bytes, done.stderr), (b"data", ""))
        self.ok(self.cdn.head("/media"))
        self.ok(self.cdn.get("/media", location=""))
        self.assertNotIn("media", texts(self.cdn.get("/"), "Buckets/Bucket/Name"))

        # It can neither list nor change anything.
        key = keys[0]
        for query in ("list", "list&sizes", "unlinked", "watch", "record"):
            self.assertIn(b"only download", self.expect(self.native(CDN, "GET", key + "?" + query), 403).body)
        self.expect(self.native(CDN, "DELETE", key), 403)
        for answer in (self.cdn.get("/media"), self.cdn.get("/media", **{"list-type": 2}),
                       self.cdn.get("/media", versions=""), self.cdn.get("/media", uploads=""),
                       self.cdn.get("/media", expires=60), self.cdn.get(key, uploadId="1"),
                       self.cdn.put(key, b""), self.cdn.delete(key), self.cdn.get("/app/k")):
            self.assert_s3_error(answer, 403, "AccessDenied")

    def test_accounts_share_public_reads_but_not_writes(self):
        keys = self.fill("/public")
        self.ok(self.app.put("/app"))
        self.assert_s3_error(self.app.get(keys[0]), 403, "AccessDenied")

        # Public downloads apply to every account, and allow no listing.
        self.change_public_access("add", "anonymous", "--bucket", "public")
        self.wait_until_all_shards_return((200, 302, 307), keys[0])
        for number, key in enumerate(keys):
            for answer in (self.app.get(key), self.native(APP, "GET", key), self.native(None, "GET", key)):
                self.assertEqual(self.ok(answer).body, b"data")
            self.ok(self.app.copy(key, "/app/s3-copy"))
            self.expect(self.native(APP, "PUT", "/app/copy%d?from=%s" % (number, key)), 201)
        self.assert_s3_error(self.app.get("/public"), 403, "AccessDenied")
        self.expect(self.native(None, "GET", "/public/?list"), 401)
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
