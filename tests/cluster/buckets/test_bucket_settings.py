"""Bucket settings are the same on every master and shard, and survive the loss of the index.

Tags stand in for all settings, because they share the mechanism. A bucket's settings are stored as a hidden
object on the volumes. If the keys are divided among shards, one shard owns that object, and every shard's
index has a copy.

start_s3_store() and use_new_bucket() point the S3 client `self.s3` at a master, and create `self.bucket`,
which is a path. The client's keywords become query parameters, so tagging="" sends ?tagging. Within racing(),
the harness does not wait for the store to settle.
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
# The first master of a store is shard 1, and the master that joins it is shard 2.
SHARD_NUMBERS = [1, 2]


def tag_elements(tags):
    return "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags.items())


def tagging(tags):
    """Returns the body of PutBucketTagging."""
    return f"<Tagging><TagSet>{tag_elements(tags)}</TagSet></Tagging>".encode()


def initial_tags(tags):
    """Returns the body of a CreateBucket with these tags."""
    elements = tag_elements(tags)
    return f"<CreateBucketConfiguration><Tags>{elements}</Tags></CreateBucketConfiguration>".encode()


class SettingsTest(S3Test):
    """The helpers use `self.s3` and `self.bucket`, unless they get another client or bucket."""

    def put_tags(self, tags, s3=None, bucket=None):
        return (s3 or self.s3).put(bucket or self.bucket, tagging(tags), tagging="")

    def get_tags(self, s3=None, bucket=None):
        return (s3 or self.s3).get(bucket or self.bucket, tagging="")

    def set_tags(self, tags, s3=None, bucket=None):
        self.expect(self.put_tags(tags, s3, bucket), 204)

    def tags_in(self, response):
        self.ok(response)
        return dict(zip(texts(response, "TagSet/Tag/Key"), texts(response, "TagSet/Tag/Value")))

    def assert_tags(self, expected, s3=None, bucket=None):
        self.assertEqual(self.tags_in(self.get_tags(s3, bucket)), expected)

    def wait_for_tags(self, expected, s3=None, bucket=None):
        """Until the master knows the settings, it must respond with 503, and never with other tags."""
        responses = []

        def is_served():
            responses.append(self.get_tags(s3, bucket))
            return responses[-1].status != 503

        wait_for("the settings are known", is_served)
        self.assertEqual(self.tags_in(responses[-1]), expected)


class OneMaster(SettingsTest):
    SHARED = True  # The tests share a store, and each has a new bucket.

    def settings_url(self):
        """Shards send changes to this internal route, as JSON with the new document of each setting."""
        return self.cluster.master.url + "/admin/settings" + self.bucket

    def enable_versioning_through_the_internal_route(self):
        enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.expect(fetch("PUT", self.settings_url(), json.dumps({"versioning": enabled}).encode()), 204)

    def test_a_new_bucket_has_no_tags(self):
        self.expect(self.get_tags(), 404)

    def test_a_document_may_be_encoded_in_utf_16(self):
        document = '<?xml version="1.0" encoding="UTF-16"?>\r\n' + tagging({"größe": "1"}).decode()

        self.expect(self.s3.put(self.bucket, document.encode("utf-16"), tagging=""), 204)

        self.assert_tags({"größe": "1"})

    def test_an_invalid_document_is_refused_and_changes_nothing(self):
        self.set_tags({"größe": "1"})
        repeated_key = tagging({"a": "1", "b": "2"}).replace(b">b<", b">a<")
        cases = {"an empty body": (b"", "MalformedXML"),
                 "an unclosed element": (b"<Tagging>", "MalformedXML"),
                 "another root element": (b"<Other/>", "MalformedXML"),
                 "no TagSet": (b"<Tagging/>", "MalformedXML"),
                 "an empty key": (tagging({"": "v"}), "InvalidTag"),
                 "a key of over 128 characters": (tagging({"k" * 129: ""}), "InvalidTag"),
                 "over 50 tags": (tagging(dict.fromkeys(range(51), "v")), "InvalidTag"),
                 "a repeated key": (repeated_key, "InvalidTag"),
                 "over 128 KiB": (tagging({"a": "1"}) + b" " * 128 * 1024, "MaxMessageLengthExceeded")}

        for name, (body, code) in cases.items():
            with self.subTest(name):
                self.assert_s3_error(self.s3.put(self.bucket, body, tagging=""), 400, code)

        self.assert_tags({"größe": "1"})

    def test_a_document_with_a_bad_checksum_is_refused_and_changes_nothing(self):
        self.set_tags({"größe": "1"})
        cases = {"a wrong MD5": ({"Content-MD5": b64(hashlib.md5(b"other").digest())}, "BadDigest"),
                 "a malformed MD5": ({"Content-MD5": "zz"}, "InvalidDigest"),
                 "a wrong CRC-32": ({"x-amz-checksum-crc32": "AAAAAA=="}, "BadDigest")}

        for name, (headers, code) in cases.items():
            with self.subTest(name):
                response = self.s3.put(self.bucket, tagging({"a": "1"}), headers, tagging="")
                self.assert_s3_error(response, 400, code)

        self.assert_tags({"größe": "1"})

    def test_a_missing_bucket_gets_no_tags(self):
        self.assert_s3_error(self.put_tags({}, bucket=self.bucket + "x"), 404, "NoSuchBucket")

    def test_the_largest_tag_set_is_stored(self):
        """The limits are 50 tags, with 128 characters in a key and 256 in a value."""
        tags = {f"{number:02}".ljust(128, "字"): "字" * 256 for number in range(50)}

        self.set_tags(tags)

        self.assert_tags(tags)

    def test_creating_a_bucket_again_keeps_its_settings_and_cannot_replace_them(self):
        self.set_tags({"a": "1"})

        self.ok(self.s3.put(self.bucket, b""))
        self.assert_tags({"a": "1"})

        response = self.s3.put(self.bucket, initial_tags({"b": "2"}))
        self.assert_s3_error(response, 409, "BucketAlreadyOwnedByYou")

    def test_a_new_bucket_does_not_inherit_the_settings_of_a_deleted_bucket(self):
        self.set_tags({"a": "1"})

        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket, b""))

        self.expect(self.get_tags(), 404)

    def test_invalid_initial_tags_create_no_bucket(self):
        self.expect(self.s3.delete(self.bucket), 204)

        self.assert_s3_error(self.s3.put(self.bucket, initial_tags({"": "2"})), 400, "InvalidTag")

        self.expect(self.s3.head(self.bucket), 404)

    def test_a_creation_with_initial_tags_can_be_repeated(self):
        self.set_tags({"a": "1"})
        self.expect(self.s3.delete(self.bucket), 204)

        self.ok(self.s3.put(self.bucket, initial_tags({"b": "2"})))
        self.ok(self.s3.put(self.bucket, initial_tags({"b": "2"})))

        self.assert_tags({"b": "2"})

    def test_concurrent_changes_keep_other_settings(self):
        with ThreadPoolExecutor(max_workers=8) as pool:
            changes = [pool.submit(self.set_tags, {"n": str(number)}) for number in range(16)]
            self.enable_versioning_through_the_internal_route()
            for change in changes:
                change.result()

        self.assertEqual(texts(self.s3.get(self.bucket, versioning=""), "Status"), ["Enabled"])
        self.assertEqual(list(self.tags_in(self.get_tags())), ["n"])

    def test_the_internal_route_refuses_invalid_changes(self):
        self.enable_versioning_through_the_internal_route()
        cases = {"invalid JSON": b"{",
                 "an unknown setting": b'{"unknown":"x"}',
                 "the removal of versioning": b'{"versioning":""}'}

        for name, body in cases.items():
            with self.subTest(name):
                self.expect(fetch("PUT", self.settings_url(), body), 400)


class Recovery(SettingsTest, BackupTest):
    def test_after_a_rebuild_a_bucket_is_unavailable_until_its_settings_are_read_or_given_up(self):
        cluster = self.start_s3_store(volumes=2)
        self.set_tags({"a": "old"})
        self.set_tags({"a": "new"})
        lost_bucket = self.bucket + "-lost"
        self.ok(self.s3.put(lost_bucket, b""))
        self.set_tags({"b": "1"}, bucket=lost_bucket)
        cluster.settle()

        # The index is lost, and the settings of both buckets are corrupt. The prefix matches both names.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        originals = {}
        for number, path in enumerate(files_of(cluster, SETTINGS_PREFIX + self.bucket)):
            originals[path] = cluster.path(f"hidden{number}")
            replace_with_garbage(path, hidden=originals[path])
        self.assertTrue(originals)

        # The rebuild reports the settings that it cannot read.
        rebuild = cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "2",
                                     "--subvolumes", "2", "--volumes", ",".join(cluster.names()),
                                     exit_status=1)
        self.assertIn(f"{SETTINGS_PREFIX}{lost_bucket}: the bucket's settings cannot be read", rebuild.stdout)

        # A bucket whose settings are unreadable responds with 503, but other buckets work.
        for path in originals:
            os.remove(path)
        with racing():  # Requests must be refused from the first moment.
            cluster.start_master()
        self.expect(self.get_tags(), 503)
        self.assert_s3_error(self.s3.put(self.bucket + "/k", b"v"), 503, "ServiceUnavailable")
        self.ok(self.s3.put(self.bucket + "-other", b""))
        self.expect(self.get_tags(bucket=lost_bucket), 503)

        # An administrator can give up the lost settings.
        self.expect(fetch("DELETE", f"{cluster.master.url}/admin/stored{SETTINGS_PREFIX}{lost_bucket}"), 200)
        self.expect(self.get_tags(bucket=lost_bucket), 404)

        # When the files return, the newest settings apply and can be changed.
        for path, original in originals.items():
            shutil.move(original, path)
        self.wait_for_tags({"a": "new"})
        self.set_tags({"a": "newer"})

    def test_after_a_restore_the_repair_finds_the_settings_that_are_newer_than_the_backup(self):
        cluster = self.start_s3_store(volumes=2)
        self.set_tags({"a": "old"})
        backup, _ = self.backup(cluster)

        self.set_tags({"a": "new"})
        later_bucket = self.bucket + "-later"
        self.ok(self.s3.put(later_bucket, b""))
        self.set_tags({"b": "1"}, bucket=later_bucket)

        # The restored index refuses changes until the repair has run.
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.assert_s3_error(self.put_tags({"a": "x"}), 503, "ServiceUnavailable")

        self.repair(cluster)
        self.wait_for_tags({"a": "new"})
        self.wait_for_tags({"b": "1"}, bucket=later_bucket)


class Sharded(SettingsTest, ShardsTest):
    def add_shard(self, store):
        return store.join(["--s3", str(free_port())])

    def lose_and_rebuild(self, store, shard, running_shard, **options):
        """Kills `shard`, deletes its index, and rebuilds that with the help of `running_shard`."""
        store.lose_index(shard)
        store.run_larder("rebuild", "--db", shard.option("--db"), "--join", running_shard.url, master=False,
                         **options)

    def assert_keeps_refusing(self, request):
        """Repeats the request for two seconds, in which the shards exchange several heartbeats."""
        end = time.monotonic() + 2

        def is_refused_to_the_end():
            self.expect(request(), 503)
            return time.monotonic() >= end

        wait_for("two seconds have passed", is_refused_to_the_end, every=0.05)

    def create_bucket(self, settings_shard):
        """Creates a bucket whose settings are stored by the shard with this number, and returns its path."""
        candidates = (f"{self.bucket}-{number}" for number in range(999))
        bucket = next(path for path in candidates
                      if owner(SETTINGS_PREFIX + path, SHARD_NUMBERS) == settings_shard)
        self.ok(self.s3.put(bucket, b""))
        return bucket

    def test_a_rebuilt_shard_waits_for_the_settings(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = self.add_shard(store)
        self.use_new_bucket(store.master)
        bucket = self.create_bucket(settings_shard=1)
        self.set_tags({"a": "1"}, bucket=bucket)
        key_on_second = store.key_of(second, bucket + "/k")
        self.ok(self.s3.put(key_on_second, b"v"))

        # The rebuilt shard responds with 503 while the shard that stores the settings is down.
        self.lose_and_rebuild(store, second, running_shard=store.master)
        store.master.stop()
        with racing():  # Requests must be refused from the first moment.
            second.start()
        self.expect(endpoint_of(second).get(key_on_second), 503)

        # It serves the bucket once it has the settings. patiently() repeats a request that gets 503.
        store.master.start()
        response = self.patiently(lambda: endpoint_of(second).get(key_on_second), 200)
        self.assertEqual(response.body, b"v")
        self.assert_tags({"a": "1"}, endpoint_of(second), bucket)

    def test_a_rebuilt_shard_waits_while_another_reads_the_settings(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = self.add_shard(store)
        self.use_new_bucket(store.master)
        bucket = self.create_bucket(settings_shard=1)
        self.set_tags({"a": "1"}, bucket=bucket)
        wait_for("the bucket's first, empty settings to be removed",
                 lambda: len(files_of(store, SETTINGS_PREFIX + bucket)) == 1)

        # The second shard loses its copy of the settings, and starts while the first shard is down.
        self.lose_and_rebuild(store, second, running_shard=store.master)
        store.master.stop()
        second.start()

        # The first shard cannot read the settings after its rebuild, so the second shard keeps refusing.
        [path] = files_of(store, SETTINGS_PREFIX + bucket)
        replace_with_garbage(path, hidden=store.path("hidden"))
        self.lose_and_rebuild(store, store.master, running_shard=second, exit_status=1)
        os.remove(path)
        with racing():  # Requests must also be refused while the shards reconnect.
            store.master.start()
        self.assert_keeps_refusing(lambda: self.get_tags(endpoint_of(second), bucket))

        # The second shard gets the settings when their file returns.
        shutil.move(store.path("hidden"), path)
        self.wait_for_tags({"a": "1"}, endpoint_of(second), bucket)

    def test_changes_reach_all_shards(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        first_s3 = self.s3
        self.set_tags({"before": "join"})

        # A new shard has the settings as soon as it has joined.
        with racing():
            second = self.add_shard(store)
        second_s3 = endpoint_of(second)
        self.assert_tags({"before": "join"}, second_s3)

        # A change through either shard applies to both at once, whichever shard stores the settings.
        bucket_of_first = self.create_bucket(settings_shard=1)
        bucket_of_second = self.create_bucket(settings_shard=2)
        for bucket in (bucket_of_first, bucket_of_second):
            for name, s3 in {"first": first_s3, "second": second_s3}.items():
                self.set_tags({"via": name}, s3, bucket)
                self.assert_tags({"via": name}, first_s3, bucket)
                self.assert_tags({"via": name}, second_s3, bucket)
                self.assert_s3_error(self.put_tags({"": ""}, s3, bucket), 400, "InvalidTag")

        # A copy that has reached only one shard, as after a crash, spreads with the heartbeats.
        late_bucket = self.bucket + "-lonely"
        self.ok(self.s3.put(late_bucket, b""))
        settings = json.dumps({"number": 1, "tagging": tagging({"late": "1"}).decode()})
        # Each line has a bucket, the generation of its settings, and the settings. The second line is older
        # than what its bucket has, so the shards must ignore it.
        copies = (f"{late_bucket.removeprefix('/')} 0 {settings}\n"
                  f"{self.bucket.removeprefix('/')} 0 {settings}\n")
        self.expect(fetch("PUT", second.url + "/admin/settings-copies", copies.encode()), 204)
        wait_for("the copy has spread", lambda: self.get_tags(first_s3, late_bucket).status == 200)
        self.assert_tags({"late": "1"}, first_s3, late_bucket)
        self.assert_tags({"before": "join"}, first_s3)
        self.assert_tags({"before": "join"}, second_s3)

        # While a shard is down, the settings can be read but not changed.
        self.ok(self.s3.put(store.key_of(store.master, bucket_of_first + "/k"), b"v"))
        second.stop()
        wait_for_log(store.master, "event=down")
        self.assert_s3_error(self.put_tags({"a": "1"}, bucket=bucket_of_first), 503, "ServiceUnavailable")
        self.assert_tags({"via": "second"}, bucket=bucket_of_first)


class Followers(SettingsTest, MastersTest):
    def test_followers_have_each_change(self):
        cluster = self.new_masters(masters=2, volumes=1)
        for master in cluster.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        cluster.start_master()
        leader = cluster.writer()
        follower = cluster.followers()[0]
        self.use_new_bucket(leader)

        # Both masters have a change at once, whichever master received it.
        for name, master in {"leader": leader, "follower": follower}.items():
            self.set_tags({"via": name}, endpoint_of(master))
            self.assert_tags({"via": name}, endpoint_of(leader))
            self.assert_tags({"via": name}, endpoint_of(follower))

        # A follower catches up on a change that it missed.
        follower.stop()
        self.set_tags({"missed": "yes"})
        follower.start()
        self.wait_for_tags({"missed": "yes"}, endpoint_of(follower))
