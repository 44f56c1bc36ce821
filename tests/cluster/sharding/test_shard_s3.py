"""Clients that follow no redirects, in a store with shards: S3, relayed reads, copies.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. The store's own keys are spread over the shards too:
/admin/s3/b/BUCKET marks a bucket, and /admin/s3/u/... records a multipart upload.

sharded() starts shards of which only the first has an S3 endpoint, and sets the client `s3` and its `bucket`.
use_all() sends the common S3 requests for a key of each of the named shards, and deletes the bucket.
"""
import itertools
import os
import shutil
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from access import Secret, file_with
from harness import fetch, free_port
from masters import have_etcd
from s3 import PART, endpoint_of, etag, files_of, parts_document, text, texts, with_endpoint
from s3_stores import FIELDS, READER, ROOT, Guarded, ShardedS3Test, basic
from shards import Groups, owner
from waiting import wait_for

PART_COUNT = 20


class ShardS3Test(ShardedS3Test):
    def key_owned_by(self, shard, *, among):
        """Returns a key in the bucket that this shard owns if the store has the shards `among`."""
        return next(self.keys_at(shard, among))


class AtRest(ShardS3Test):
    def upload_recorded_by(self, shard, key, *, among):
        """Returns the ID of a multipart upload with PART_COUNT parts, whose record this shard has."""
        upload = self.begin_multipart(key)
        while owner(f"/admin/s3/u{key}\1{upload}", among) != shard:
            upload = self.begin_multipart(key)

        for number in range(1, PART_COUNT + 1):
            self.ok(self.s3.put(key, b"part", uploadId=upload, partNumber=number))
        return upload

    def test_one_endpoint_serves_the_keys_of_all_shards(self):
        store = self.sharded(shards=3)

        self.use_all([1, 2, 3])

        self.wait_no_uploads(store)

    def guarded_store(self):
        """Returns a store of two shards with the access keys ROOT and READER. `s3` signs as ROOT."""
        secret = Secret().options
        accounts = file_with("%s %s admin\n%s %s read\n" % (*ROOT, *READER))
        options = [*secret, "--credentials", accounts]
        store = self.new_store(Guarded, **with_endpoint(*options, "--s3-domain", "s3.example",
                                                        volumes=1, volume_options=secret))
        store.join(options)
        self.use_new_bucket(store.master, account=ROOT)
        return store

    def test_signed_requests_reach_all_shards(self):
        self.guarded_store()

        self.use_all([1, 2])

        # The deleted bucket can be created again, and the other shard accepts objects for it.
        self.ok(self.s3.put(self.bucket))
        key = self.key_owned_by(2, among=[1, 2])
        self.ok(self.s3.put(key, b"v"))
        self.assert_object(key, b"v")

    def test_a_presigned_request_with_the_bucket_in_its_host_name_is_forwarded(self):
        store = self.guarded_store()
        key = self.key_owned_by(2, among=[1, 2])
        hosted = endpoint_of(store.master, account=ROOT, host=self.bucket.removeprefix("/") + ".s3.example")

        self.ok(hosted.put(key.removeprefix(self.bucket), b"v", expires=600))

        self.assert_object(key, b"v")

    def test_forwarding_does_not_let_a_client_exceed_its_permissions(self):
        store = self.guarded_store()
        second = store.shards[1]
        key = self.key_owned_by(2, among=[1, 2])
        self.ok(self.s3.put(key, b"v"))
        self.s3 = endpoint_of(store.master, account=READER)

        # A reader can delete neither through the S3 endpoint nor through a route that shards use.
        self.assert_s3_error(self.s3.delete(key), 403, "AccessDenied")
        self.expect(store.at(second, "DELETE", "/admin/stored" + key, headers=basic(READER)), 403)

        # This forged forward carries the root key only in the prefixed header.
        forged = {"Larder-Hops": "1", "Larder-Bucket": "/", "S3-Authorization": basic(ROOT)["Authorization"]}
        self.expect(store.at(second, "DELETE", "/admin/forwarded" + key, headers=forged), 401)

        # A relayed read needs credentials too.
        self.expect(fetch("GET", store.url + key + "?relay"), 401)
        self.assert_object(key, b"v")

    def test_a_shard_that_is_down_affects_only_its_own_keys_and_uploads(self):
        store = self.sharded(shards=3)
        third = store.shards[2]
        names = [1, 2, 3]
        # The third shard must have the bucket's marker. Each call of use_new_bucket() creates another bucket.
        while owner("/admin/s3/b" + self.bucket, names) != 3:
            self.use_new_bucket(store.master)
        key_of_first, key_of_second, key_of_third = (self.key_owned_by(name, among=names) for name in names)
        for key in key_of_first, key_of_second, key_of_third:
            self.ok(self.s3.put(key, b"v"))
        upload = self.upload_recorded_by(3, key_of_first, among=names)

        def list_parts():
            return self.s3.get(key_of_first, uploadId=upload)

        # While it is down, only its own keys and that upload are unavailable.
        third.kill()
        store.master.stop()
        store.start_master()  # At its start, it searches for parts without an upload.
        for method in "GET", "PUT", "DELETE":
            self.assert_s3_error(self.s3.request(method, key_of_third, b""), 503, "ServiceUnavailable")
        self.assert_s3_error(list_parts(), 503, "ServiceUnavailable")
        for key in key_of_first, key_of_second:
            self.ok(self.s3.put(key, b"new"))
            self.assert_object(key, b"new")

        # No part was removed meanwhile.
        wait_for("the first shard has run for a second", lambda: store.admin("/admin/status")["uptime"] >= 1)
        third.start()
        wait_for("the third shard is back", lambda: list_parts().status == 200)
        self.assertEqual(len(texts(list_parts(), "Part")), PART_COUNT)

    def test_an_old_copy_of_an_index_ends_no_upload(self):
        store = self.sharded(shards=2)
        second = store.shards[1]
        key = self.bucket + "/large"
        key_of_second = self.key_owned_by(2, among=[1, 2])
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()
        wait_for("the second shard accepts writes", lambda: self.s3.put(key_of_second, b"v").status == 200)

        # The second shard records an upload after its index has been copied.
        upload = self.upload_recorded_by(2, key, among=[1, 2])

        # It then starts with the copy, while no volume can reveal that the copy is outdated.
        for server in second, store.volumes[0]:
            server.stop()
        second.argv[second.argv.index("--db") + 1] = store.path("copy")
        second.start()
        wait_for("the second shard responds", lambda: self.s3.get(self.bucket, uploads="").status == 200)

        # A 404 would tell the client that its upload had expired.
        self.assert_s3_error(self.s3.get(key, uploadId=upload), 503, "ServiceUnavailable")

    def test_a_bucket_is_found_without_its_volumes(self):
        """The bucket has no marker, and a rebuilt index has no metadata."""
        store = self.sharded(shards=1)
        self.expect(store.put("/plain/key", "v"), 201)
        store.lose_index(store.master)
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", store.volumes[0].address,
                         "--replicas", "1", "--subvolumes", "2", master=False)
        store.start_master()
        store.join(options=[])

        store.volumes[0].stop()

        self.ok(self.s3.head("/plain"))

    def test_abandoned_uploads_expire(self):
        store = self.sharded(3, "--abandon-after", "2s")
        uploads = {}
        part_files = set()
        for number in range(9):
            key = f"{self.bucket}/{number}"
            uploads[key] = self.begin_multipart(key)
            # On a busy machine, an upload can expire before its part arrives.
            self.expect(self.s3.put(key, b"part", uploadId=uploads[key], partNumber=1), 200, 404)
            part_files.update(files_of(store, "/admin/s3/p" + self.bucket))
        self.assertTrue(part_files, "no part was ever stored")

        self.wait_no_uploads(store)

        for key, upload in uploads.items():
            self.assert_s3_error(self.s3.get(key, uploadId=upload), 404, "NoSuchUpload")

    def test_a_read_makes_the_keys_shard_repair_a_missing_replica(self):
        store = self.sharded(shards=2, volumes=2)
        key = self.key_owned_by(2, among=[1, 2])
        self.ok(self.s3.put(key, b"v"))
        os.remove(files_of(store, key)[0])

        def read_and_count_replicas():
            self.assert_object(key, b"v")
            return len(files_of(store, key))

        wait_for("the replica is back", lambda: read_and_count_replicas() == 2)

    def test_a_native_copy_works_across_shards(self):
        store = self.sharded(shards=3)
        missing, source, target = map(store.key_of, store.shards)  # Each key belongs to another shard.
        self.expect(store.put(source, "v", Content_Type="text/odd"), 201)

        self.expect(store.at(store.master, "PUT", target, b"", query="from=" + missing), 404)
        self.expect(store.at(store.master, "PUT", target, b"", query="from=" + source), 201)

        copy = self.expect(store.at(store.master, "GET", target, query="relay"), 200)
        self.assertEqual(copy.body, b"v")
        self.assertEqual(copy.headers["content-type"], "text/odd")

    def test_a_master_relays_another_shards_object_on_request_and_to_a_browser(self):
        origin = "https://app.example"
        store = self.sharded(3, "--cors", origin)
        # The object is the third shard's copy of an object of the second.
        source = store.key_of(store.shards[1])
        key = store.key_of(store.shards[2])
        self.expect(store.put(source, "v", Content_Type="text/odd"), 201)
        self.expect(store.at(store.master, "PUT", key, b"", query="from=" + source), 201)

        on_request = store.at(store.master, "GET", key, query="relay", follow=False)
        to_browser = store.at(store.master, "GET", key, headers={"Origin": origin}, follow=False)

        for response in on_request, to_browser:
            self.assertEqual(self.expect(response, 200).body, b"v")
            self.assertEqual(response.headers["content-type"], "text/odd")
        self.assertEqual(to_browser.headers["access-control-allow-origin"], origin)

    def test_the_commands_move_copy_and_remove_objects_across_shards(self):
        store = self.sharded(shards=3)
        key_of_first, key_of_second, key_of_third = map(store.key_of, store.shards)
        self.expect(store.put(key_of_second, "v", Content_Type="text/odd"), 201)
        self.expect(store.at(store.master, "PUT", key_of_third, b"", query="from=" + key_of_second), 201)

        store.run_larder("mv", key_of_third, key_of_first)
        store.run_larder("cp", key_of_first, key_of_third)
        store.run_larder("rm", key_of_second)
        store.run_larder("mv", key_of_third, key_of_second)

        self.expect(store.get(key_of_first), 200)
        self.expect(store.get(key_of_second), 200)
        self.expect(store.get(key_of_third), 404)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_the_endpoint_of_a_follower_serves_all_shards(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        group = store.join_group()
        # Only a leader reports "writes".
        follower = next(master for master in group if not store.report(master)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("it serves", lambda: endpoint_of(follower).put("/ready").status == 200)
        self.use_new_bucket(follower)
        self.use_all([1, 2])


class Moving(ShardS3Test):
    def test_an_upload_spans_a_join_and_a_removal(self):
        store = self.sharded(shards=1)
        key = self.bucket + "/large"
        parts = [PART, PART[::-1], PART + b"3", b"end"]
        upload = self.begin_multipart(key, parts[:1], FIELDS)

        # The shards change before each further part.
        store.join(options=[])
        self.ok(self.s3.put(key, parts[1], uploadId=upload, partNumber=2))
        store.join(options=[])
        self.ok(self.s3.put(key, parts[2], uploadId=upload, partNumber=3))
        store.remove(store.master)
        self.ok(self.s3.put(key, parts[3], uploadId=upload, partNumber=4))

        self.assertEqual(texts(self.s3.get(key, uploadId=upload), "Part/ETag"), list(map(etag, parts)))
        self.assertEqual(text(self.s3.get(self.bucket, uploads=""), "Upload/UploadId"), upload)
        for _ in range(2):  # A repeated completion succeeds too.
            self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, b"".join(parts), FIELDS)
        self.wait_no_uploads(store)

    def test_a_completion_succeeds_if_its_key_moves_before_the_body_arrives(self):
        store = self.sharded(shards=1)
        key = self.key_owned_by(2, among=[1, 2])
        body = parts_document([(1, b"v")])
        upload = self.begin_multipart(key, [b"v"])

        with self.s3.begin("POST", key, body, {"Expect": "100-continue"}, uploadId=upload) as connection:
            self.expect(connection.answer(), 100)
            store.join(options=[])
            connection.send(body)
            self.ok(connection.answer())

        self.assert_object(key, b"v")

    def test_an_upload_that_hangs_gives_way(self):
        """An S3 upload holds up the move of its key, until it has sent nothing for 5 seconds. It then gets
        503 if it continues."""
        store = self.sharded(shards=1)
        key = self.key_owned_by(2, among=[1, 2])
        body = bytearray(100000)  # This is what the upload has yet to send.

        def move_waits():
            """Sends one more byte to keep the upload alive, and returns whether the move has begun. In the
            shard map, "given" is the move's position, and "number" becomes 2 when the join is complete."""
            connection.send(bytes([body.pop()]))
            state = store.map(store.master)
            # If this process was paused, the upload has given way already, and the move may be over.
            return state["given"] or state["number"] == 2

        with self.s3.begin("PUT", key, bytes(body), {"Expect": "100-continue"}) as connection:
            self.expect(connection.answer(), 100)
            second = store.new_shard(options=[]).start(wait=False)
            wait_for("the move has come to the key", move_waits)

            # The upload now sends nothing, so the move finishes, and another client can write the key.
            second.wait_ready()
            store.wait_settled(seconds=20)
            self.ok(self.s3.put(key, b"again"))

            connection.send(bytes(body))
            self.assert_s3_error(connection.answer(), 503, "ServiceUnavailable")
        self.assert_object(key, b"again")

    def test_clients_see_no_errors_while_shards_come_and_go(self):
        store = self.sharded(shards=1)
        over = threading.Event()

        def put_at_once(key, content):
            self.ok(self.s3.put(key, content))

        def put_as_multipart(key, content):
            self.put_in_parts(key, [content])

        def work(client, put):
            """Writes, copies, reads and deletes, in turn on 20 keys that only this client uses."""
            for number in itertools.count():
                if over.is_set():
                    return
                key = f"{self.bucket}/{number % 20}-{client}"
                content = b"%d" % number
                put(key, content)
                self.ok(self.s3.copy(key, key + "c"))
                self.assert_object(key + "c", content)
                self.expect(self.s3.delete(key + "c"), 204)

        put_by_client = {0: put_at_once, 1: put_as_multipart, 2: put_at_once, 3: put_as_multipart}
        with ThreadPoolExecutor(len(put_by_client)) as pool:
            clients = [pool.submit(work, client, put) for client, put in put_by_client.items()]
            try:
                second = store.join(options=[])
                store.join(options=[])
                store.remove(store.master)
                store.remove(second)
            finally:
                over.set()
            for client in clients:
                client.result()  # This raises the client's failure, if any.
        self.wait_no_uploads(store)
