"""Bucket settings are the same on every master and shard, and survive the loss of the index.

Tags stand in for all settings, because they share the mechanism. A bucket's settings are stored as a hidden
object on the volumes. If the keys are divided among shards, one shard owns that object, and every shard's
index has a copy.

enter(MASTER) makes `self.s3` a client of that master, and creates a new `self.bucket`. spoil(PATH, HIDDEN)
moves a file to HIDDEN, and leaves nonsense in its place. Within racing(), the harness does not wait for the
store to settle.
"""
import hashlib
import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from corruption import replace_with_garbage
from harness import fetch, free_port
from masters import MastersTest
from s3 import S3Test, b64, endpoint_of, files_of, texts, with_endpoint
from shards import ShardsTest, owner
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for, wait_for_log

# This prefix and "/BUCKET" form the key of the object that has the bucket's settings.
SETTINGS_PREFIX = "/admin/s3/c"


def tag_elements(tags):
    return "".join("<Tag><Key>%s</Key><Value>%s</Value></Tag>" % pair for pair in tags.items())


def tagging(tags):
    return ("<Tagging><TagSet>%s</TagSet></Tagging>" % tag_elements(tags)).encode()


class SettingsTest(S3Test):
    def set_tags(self, tags, s3=None, bucket=None):
        self.expect((s3 or self.s3).put(bucket or self.bucket, tagging(tags), tagging=""), 204)

    def tags(self, s3=None, bucket=None):
        """Returns the bucket's tags, or the status of a failed request."""
        response = (s3 or self.s3).get(bucket or self.bucket, tagging="")
        if response.status != 200:
            return response.status
        return dict(zip(texts(response, "TagSet/Tag/Key"), texts(response, "TagSet/Tag/Value")))

    def wait_for_tags(self, expected, s3=None, bucket=None):
        """Until the settings are known, the master must refuse the request and not show others."""
        def known():
            tags = self.tags(s3, bucket)
            return tags != 503 and [tags]  # The list makes empty tags count as a result.

        self.assertEqual(wait_for("the settings are known", known), [expected])


class OneMaster(SettingsTest):
    SHARED = True

    def test_documents(self):
        self.assertEqual(self.tags(), 404)

        # A document may be encoded in UTF-16.
        body = '<?xml version="1.0" encoding="UTF-16"?>\r\n' + tagging({"größe": "1"}).decode()
        self.expect(self.s3.put(self.bucket, body.encode("utf-16"), tagging=""), 204)

        # An invalid document is refused and changes nothing.
        wrong_md5 = {"Content-MD5": b64(hashlib.md5(b"other").digest())}
        invalid = [(b"", None, "MalformedXML"),
                   (b"<Tagging>", None, "MalformedXML"),
                   (b"<Other/>", None, "MalformedXML"),
                   (b"<Tagging/>", None, "MalformedXML"),
                   # A tag's key has 1 to 128 characters and must be unique, and a set has at most 50 tags.
                   (tagging({"": "v"}), None, "InvalidTag"),
                   (tagging({"k" * 129: ""}), None, "InvalidTag"),
                   (tagging(dict.fromkeys(range(51), "v")), None, "InvalidTag"),
                   (tagging({"a": "1", "b": "2"}).replace(b">b<", b">a<"), None, "InvalidTag"),
                   # The document may have at most 128 KiB.
                   (tagging({"a": "1"}) + b" " * 131072, None, "MaxMessageLengthExceeded"),
                   (tagging({"a": "1"}), wrong_md5, "BadDigest"),
                   (tagging({"a": "1"}), {"Content-MD5": "zz"}, "InvalidDigest"),
                   (tagging({"a": "1"}), {"x-amz-checksum-crc32": "AAAAAA=="}, "BadDigest")]
        for body, headers, code in invalid:
            self.assert_s3_error(self.s3.put(self.bucket, body, headers, tagging=""), 400, code)
        self.assertEqual(self.tags(), {"größe": "1"})

        self.assert_s3_error(self.s3.put(self.bucket + "x", tagging({}), tagging=""), 404, "NoSuchBucket")

    def test_largest_tag_set(self):
        tags = {"%02d" % number + "字" * 126: "字" * 256 for number in range(50)}
        self.set_tags(tags)
        self.assertEqual(self.tags(), tags)

    def test_settings_begin_and_end_with_the_bucket(self):
        # Creating a bucket again keeps its settings, and cannot replace them.
        self.set_tags({"a": "1"})
        self.ok(self.s3.put(self.bucket, b""))
        self.assertEqual(self.tags(), {"a": "1"})
        body = b"<CreateBucketConfiguration><Tags>%s</Tags></CreateBucketConfiguration>"
        initial = body % tag_elements({"b": "2"}).encode()
        self.assert_s3_error(self.s3.put(self.bucket, initial), 409, "BucketAlreadyOwnedByYou")

        # A new bucket does not inherit the settings of a deleted bucket.
        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket, b""))
        self.assertEqual(self.tags(), 404)

        # Invalid initial tags create no bucket, and a request with valid ones can be repeated.
        self.expect(self.s3.delete(self.bucket), 204)
        self.assert_s3_error(self.s3.put(self.bucket, body % tag_elements({"": "2"}).encode()), 400, "InvalidTag")
        self.expect(self.s3.head(self.bucket), 404)
        for _ in range(2):
            self.ok(self.s3.put(self.bucket, initial))
        self.assertEqual(self.tags(), {"b": "2"})

    def test_concurrent_changes_keep_other_settings(self):
        enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        # Shards send changes to this internal route, as JSON with the new document of each setting.
        url = self.cluster.master.url + "/admin/settings" + self.bucket
        with ThreadPoolExecutor(8) as pool:
            changes = [pool.submit(self.set_tags, {"n": str(number)}) for number in range(16)]
            self.expect(fetch("PUT", url, json.dumps({"versioning": enabled}).encode()), 204)
            for change in changes:
                change.result()
        self.assertEqual(texts(self.s3.get(self.bucket, versioning=""), "Status"), ["Enabled"])
        self.assertEqual(list(self.tags()), ["n"])

        # The route refuses invalid JSON, an unknown setting, and the removal of versioning.
        for body in (b"{", b'{"unknown":"x"}', b'{"versioning":""}'):
            self.expect(fetch("PUT", url, body), 400)


class Recovery(SettingsTest, BackupTest):
    def test_rebuild(self):
        cluster = self.start_s3_store(volumes=2)
        self.set_tags({"a": "old"})
        self.set_tags({"a": "new"})
        lost = self.bucket + "-lost"
        self.ok(self.s3.put(lost, b""))
        self.set_tags({"b": "1"}, bucket=lost)
        cluster.settle()

        # The rebuild reports the settings that it cannot read.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        stored = {}
        # This prefix matches the settings of both buckets.
        for path in files_of(cluster, SETTINGS_PREFIX + self.bucket):
            stored[path] = replace_with_garbage(path, cluster.path("hidden%d" % len(stored)))
        self.assertTrue(stored)
        rebuild = cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "2",
                                     "--subvolumes", "2", "--volumes", ",".join(cluster.names()),
                                     exit_status=1)
        self.assertIn(f"/admin/s3/c{lost}: the bucket's settings cannot be read", rebuild.stdout)

        # A bucket whose settings are unreadable responds with 503, but other buckets work.
        for path in stored:
            os.remove(path)
        with racing():  # Requests must be refused from the first moment.
            cluster.start_master()
        self.assertEqual(self.tags(), 503)
        self.assert_s3_error(self.s3.put(self.bucket + "/k", b"v"), 503, "ServiceUnavailable")
        self.ok(self.s3.put(self.bucket + "-other", b""))
        self.assertEqual(self.tags(bucket=lost), 503)

        # An administrator can give up the lost settings.
        self.expect(fetch("DELETE", cluster.master.url + "/admin/stored/admin/s3/c" + lost), 200)
        self.assertEqual(self.tags(bucket=lost), 404)

        # When the files return, the newest settings apply and can be changed.
        for path, hidden in stored.items():
            shutil.move(hidden, path)
        self.wait_for_tags({"a": "new"})
        self.set_tags({"a": "newer"})

    def test_restore(self):
        cluster = self.start_s3_store(volumes=2)
        later = self.bucket + "-later"
        self.set_tags({"a": "old"})
        backup, _ = self.backup(cluster)
        self.set_tags({"a": "new"})
        self.ok(self.s3.put(later, b""))
        self.set_tags({"b": "1"}, bucket=later)

        # The restored index refuses changes until the repair has found the newer settings.
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.assert_s3_error(self.s3.put(self.bucket, tagging({"a": "x"}), tagging=""), 503, "ServiceUnavailable")
        self.repair(cluster)
        self.wait_for_tags({"a": "new"})
        self.wait_for_tags({"b": "1"}, bucket=later)


class Sharded(SettingsTest, ShardsTest):
    def join(self, store):
        return store.join(["--s3", str(free_port())])

    def lose_and_rebuild(self, store, shard, other, **options):
        """Kills `shard`, deletes its index, and rebuilds that with the help of the running shard `other`."""
        store.lose_index(shard)
        return store.run_larder("rebuild", "--db", shard.option("--db"), "--join", other.url, master=False,
                                **options)

    def assert_keeps_refusing(self, request):
        """Repeats the request for as long as several heartbeats take."""
        end = time.monotonic() + 2
        while time.monotonic() < end:
            self.expect(request(), 503)
            time.sleep(0.05)

    def bucket_at(self, shard, shards):
        """Creates a bucket whose settings the given shard stores. Shard 1 is the store's first master."""
        name = next(name for name in map((self.bucket + "-{}").format, range(999))
                    if owner(SETTINGS_PREFIX + name, shards) == shard)
        self.ok(self.s3.put(name, b""))
        return name

    def test_a_rebuilt_shard_waits_for_the_settings(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = self.join(store)
        self.use_new_bucket(store.master)
        bucket = self.bucket_at(1, [1, 2])
        self.set_tags({"a": "1"}, bucket=bucket)
        key = store.key_of(second, bucket + "/k")
        self.ok(self.s3.put(key, b"v"))

        # The rebuilt shard responds with 503 while the shard that stores the settings is down.
        self.lose_and_rebuild(store, second, store.master)
        store.master.stop()
        with racing():  # Requests must be refused from the first moment.
            second.start()
        self.expect(endpoint_of(second).get(key), 503)

        # It serves the bucket once it has the settings.
        store.master.start()
        self.assertEqual(self.patiently(lambda: endpoint_of(second).get(key), 200).body, b"v")
        self.assertEqual(self.tags(endpoint_of(second), bucket), {"a": "1"})

    def test_a_rebuilt_shard_waits_while_another_reads_the_settings(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = self.join(store)
        self.use_new_bucket(store.master)
        bucket = self.bucket_at(1, [1, 2])
        self.set_tags({"a": "1"}, bucket=bucket)
        wait_for("the bucket's first, empty settings to be removed",
                 lambda: len(files_of(store, SETTINGS_PREFIX + bucket)) == 1)

        self.lose_and_rebuild(store, second, store.master)
        store.master.stop()
        second.start()

        # The first shard cannot read the settings after its rebuild, so the second shard keeps refusing.
        [path] = files_of(store, SETTINGS_PREFIX + bucket)
        replace_with_garbage(path, store.path("hidden"))
        self.lose_and_rebuild(store, store.master, second, exit_status=1)
        os.remove(path)
        with racing():  # Requests must also be refused while the shards reconnect.
            store.master.start()
        self.assert_keeps_refusing(lambda: endpoint_of(second).get(bucket, tagging=""))

        # The second shard gets the settings when their file returns.
        shutil.move(store.path("hidden"), path)
        self.wait_for_tags({"a": "1"}, endpoint_of(second), bucket)

    def test_changes_reach_all_shards(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        self.set_tags({"before": "join"})
        with racing():  # The shard must have the settings as soon as it has joined.
            second = self.join(store)
        endpoints = [self.s3, endpoint_of(second)]
        self.assertEqual(self.tags(endpoints[1]), {"before": "join"})

        # A change through either shard applies to both at once, whichever shard stores the settings.
        buckets = [self.bucket_at(shard, [1, 2]) for shard in (1, 2)]
        for bucket in buckets:
            for number, s3 in enumerate(endpoints):
                self.set_tags({"via": str(number)}, s3, bucket)
                self.assertEqual([self.tags(each, bucket) for each in endpoints], [{"via": str(number)}] * 2)
                self.assert_s3_error(s3.put(bucket, tagging({"": ""}), tagging=""), 400, "InvalidTag")

        # A copy that has reached only one shard, as after a crash, spreads with the heartbeats.
        value = json.dumps({"number": 1, "tagging": tagging({"late": "1"}).decode()})
        lonely = self.bucket + "-lonely"
        self.ok(self.s3.put(lonely, b""))
        # Each line has a bucket, the generation of its settings, and the settings. The second line is older
        # than what its bucket has, so the shards must ignore it.
        copies = f"{lonely[1:]} 0 {value}\n{self.bucket[1:]} 0 {value}\n"
        self.expect(fetch("PUT", second.url + "/admin/settings-copies", copies.encode()), 204)
        wait_for("the copy has spread", lambda: self.tags(bucket=lonely) == {"late": "1"})
        self.assertEqual([self.tags(each) for each in endpoints], [{"before": "join"}] * 2)

        # While a shard is down, the settings can be read but not changed.
        self.ok(self.s3.put(store.key_of(store.master, buckets[0] + "/k"), b"v"))
        second.stop()
        wait_for_log(store.master, "event=down")
        self.assert_s3_error(self.s3.put(buckets[0], tagging({"a": "1"}), tagging=""), 503, "ServiceUnavailable")
        self.assertEqual(self.tags(bucket=buckets[0]), {"via": "1"})


class Followers(SettingsTest, MastersTest):
    def test_followers_have_each_change(self):
        cluster = self.new_masters(masters=2, volumes=1)
        for master in cluster.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        cluster.start_master()
        leader, follower = cluster.writer(), cluster.followers()[0]
        self.use_new_bucket(leader)

        # Both masters have a change at once, whichever master received it.
        for number, master in enumerate((leader, follower)):
            self.set_tags({"n": str(number)}, endpoint_of(master))
            self.assertEqual([self.tags(endpoint_of(each)) for each in cluster.masters],
                             [{"n": str(number)}] * 2)

        # A follower catches up on a change that it missed.
        follower.stop()
        self.set_tags({"n": "2"})
        follower.start()
        self.wait_for_tags({"n": "2"}, endpoint_of(follower))
