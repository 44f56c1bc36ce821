"""Stores with credentials, several masters or shards behind their S3 endpoints."""
import json
import tempfile

import access
from harness import free_port
from masters import Masters
from s3 import PART, S3Test, delete_document, texts, with_endpoint
from shards import Shards, ShardsTest, owner

DEFAULT_ENCRYPTION = (b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
                      b"<SSEAlgorithm>AES256</SSEAlgorithm>"
                      b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>")
ROOT, ANN, READER = (("root", "the-secret-of-root"), ("ann", "the-secret-of-ann"),
                     ("reader", "the-secret-of-reader"))
FIELDS = {"content-type": "text/odd", "x-amz-meta-colour": "blue", "cache-control": "no-store"}


def credentials(test):
    """Returns the options of a master that has the access keys ROOT, ANN and READER."""
    file = tempfile.NamedTemporaryFile("w")
    test.addCleanup(file.close)
    file.write("%s %s admin\n%s %s read,write /home/ann/\n%s %s read\n" % (*ROOT, *ANN, *READER))
    file.flush()
    return ["--credentials", file.name]


class S3Masters(Masters):
    def plain_master(self, options, volumes):
        master = super().plain_master(options, volumes)
        master.argv += ["--s3", str(free_port())]
        if "--credentials" in master.argv and "--secret" not in master.argv:
            self.etcds[0].keep_log_for(master)  # It cannot fetch a checkpoint without a cluster secret.
        return master

    def only_follower(self):
        """Returns the one master that redirects a write. The store must have the access key ROOT."""
        return self.leader_and_follower(ROOT)[1]


def basic(account):
    return access.basic(":".join(account))


class Guarded(Shards):
    """A store with shards that needs credentials. It reads the admin pages as ROOT."""

    def admin(self, path, server=None):
        return json.loads(self.client.request("GET", (server or self).url + path, None, basic(ROOT)).body)


class ShardedS3Test(S3Test, ShardsTest):
    def sharded(self, shards, *options, volumes=1, **more):
        """Only the first shard has an S3 endpoint."""
        store = self.new_store(**with_endpoint(*options, volumes=volumes, **more))
        for _ in range(shards - 1):
            store.join([])
        self.use_new_bucket(store.master)
        return store

    def keys_at(self, name, names):
        """Yields keys in the bucket that belong to the shard `name`, if the store has the shards `names`."""
        return (key for key in map((self.bucket + "/k{:03}").format, range(999)) if owner(key, names) == name)

    def use_all(self, names):
        """Sends the common S3 requests for a key of each of these shards, and then deletes the bucket."""
        keys = [next(self.keys_at(name, names)) for name in names]
        for key in keys:
            self.assert_s3_error(self.s3.get(key), 404, "NoSuchKey")
            self.assert_s3_error(self.s3.get(key, acl=""), 404, "NoSuchKey")
            self.ok(self.s3.put(key, key.encode(), FIELDS))
            self.assert_s3_error(self.s3.put(key, b"x", {"If-None-Match": "*"}), 412, "PreconditionFailed")
            self.ok(self.s3.get(key, acl=""))
            self.assert_object(key, key.encode(), FIELDS)
        for source, key in zip(keys, keys[1:]):
            self.ok(self.s3.copy(source, key))
            self.assert_object(key, keys[0].encode(), FIELDS)
        for key in keys:
            self.put_in_parts(key, [PART, b"end"], FIELDS)
            self.assert_object(key, PART + b"end", FIELDS)
        short = sorted(key[len(self.bucket) + 1:] for key in keys)
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Key"), short)
        self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
        answer = self.ok(self.s3.post(self.bucket, delete_document(short), delete=""))
        self.assertEqual(sorted(texts(answer, "Deleted/Key")), short)
        self.expect(self.s3.delete(self.bucket), 204)
        for key in keys:
            self.assert_s3_error(self.s3.put(key, b"x"), 404, "NoSuchBucket")
