"""Clients that follow no redirects, in a store with shards: S3, relayed reads, copies.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. The store's own keys are spread over the shards too:
/admin/s3/b/BUCKET marks a bucket, and /admin/s3/u/... records a multipart upload.

sharded(N) starts N shards, of which only the first has an S3 endpoint, and sets `s3` and `bucket`. keys_at(2,
[1, 2]) yields keys that shard 2 owns if the shards are 1 and 2. use_all() sends the common S3 requests for a
key of each shard, and deletes the bucket. assert_object() asserts an object's content.
"""
import itertools
import os
import shutil
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import fetch, free_port
from masters import have_etcd
from s3 import PART, endpoint_of, etag, files_of, parts_document, text, texts, with_endpoint
from s3_stores import FIELDS, READER, ROOT, Guarded, ShardedS3Test, basic
from shards import Groups, owner
from waiting import wait_for


class AtRest(ShardedS3Test):
    def upload_recorded_by(self, shard, shards, key):
        """Begins multipart uploads until the given shard has the record of one, and returns its ID."""
        uploads = map(self.begin_multipart, itertools.repeat(key))
        return next(upload for upload in uploads if owner(f"/admin/s3/u{key}\1{upload}", shards) == shard)

    def test_one_endpoint_for_all(self):
        store = self.sharded(3)
        self.use_all([1, 2, 3])
        self.wait_no_uploads(store)

    def test_credentials_and_a_domain(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        options = []
        accounts = "%s %s admin\n%s %s read\n" % (*ROOT, *READER)
        for name, content in ("secret", "s" * 32), ("credentials", accounts):
            options += ["--" + name, os.path.join(folder, name)]
            with open(os.open(options[-1], os.O_CREAT | os.O_WRONLY, 0o600), "w") as file:
                file.write(content)
        store = self.new_store(Guarded, **with_endpoint(
            *options, "--s3-domain", "s3.example", volumes=1, volume_options=options[:2]))  # only --secret
        second = store.join(options)

        self.use_new_bucket(store.master, account=ROOT)
        self.use_all([1, 2])
        self.ok(self.s3.put(self.bucket))

        # A presigned request with the bucket in its host name is forwarded to the other shard.
        key = next(self.keys_at(2, [1, 2]))
        hosted = endpoint_of(store.master, account=ROOT, host=self.bucket[1:] + ".s3.example")
        self.ok(hosted.put(key[len(self.bucket):], b"v", expires=600))

        # Neither forwarding nor the routes that shards use among themselves let a client exceed its
        # permissions. The forged forward carries the root key only in the prefixed header.
        self.s3 = endpoint_of(store.master, account=READER)
        self.assert_s3_error(self.s3.delete(key), 403, "AccessDenied")
        self.expect(store.at(second, "DELETE", "/admin/stored" + key, headers=basic(READER)), 403)
        self.expect(store.at(second, "DELETE", "/admin/forwarded" + key, headers={
            "Larder-Hops": "1", "Larder-Bucket": "/", "S3-Authorization": basic(ROOT)["Authorization"]}), 401)
        self.expect(fetch("GET", store.url + key + "?relay"), 401)
        self.assert_object(key, b"v")

    def test_a_shard_that_is_down(self):
        store, names = self.sharded(3), [1, 2, 3]
        # The third shard must have the bucket's marker. Each call of use_new_bucket() creates another bucket.
        while owner("/admin/s3/b" + self.bucket, names) != 3:
            self.use_new_bucket(store.master)
        keys = [next(self.keys_at(name, names)) for name in names]
        for key in keys:
            self.ok(self.s3.put(key, b"v"))

        # The third shard has the record of the upload.
        upload = self.upload_recorded_by(3, names, keys[0])
        for number in range(1, 21):
            self.ok(self.s3.put(keys[0], b"part", uploadId=upload, partNumber=number))

        # While it is down, only its own keys and that upload are unavailable.
        store.shards[2].kill()
        store.master.stop()
        store.start_master()  # At its start, it searches for parts without an upload.
        for method in "GET", "PUT", "DELETE":
            self.assert_s3_error(self.s3.request(method, keys[2], b""), 503, "ServiceUnavailable")
        self.assert_s3_error(self.s3.get(keys[0], uploadId=upload), 503, "ServiceUnavailable")
        for key in keys[:2]:
            self.ok(self.s3.put(key, b"new"))
            self.assert_object(key, b"new")

        # No part was removed meanwhile.
        wait_for("it has run for a while", lambda: store.admin("/admin/status")["uptime"] >= 1)
        store.shards[2].start()
        wait_for("it is back", lambda: self.s3.get(keys[0], uploadId=upload).status == 200)
        self.assertEqual(len(texts(self.s3.get(keys[0], uploadId=upload), "Part")), 20)

    def test_an_old_copy_of_an_index_ends_no_upload(self):
        store = self.sharded(2)
        second, key = store.shards[1], self.bucket + "/large"
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        second.start()
        wait_for("it writes", lambda: self.s3.put(next(self.keys_at(2, [1, 2])), b"v").status == 200)

        # The second shard records an upload after its index has been copied.
        upload = self.upload_recorded_by(2, [1, 2], key)
        for number in range(1, 21):
            self.ok(self.s3.put(key, b"part", uploadId=upload, partNumber=number))

        # It then starts with the copy, while no volume can reveal that the copy is outdated.
        for server in second, store.volumes[0]:
            server.stop()
        second.argv[second.argv.index("--db") + 1] = store.path("copy")
        second.start()
        wait_for("it answers", lambda: self.s3.get(self.bucket, uploads="").status == 200)
        # A 404 would tell the client that its upload had expired.
        self.assert_s3_error(self.s3.get(key, uploadId=upload), 503, "ServiceUnavailable")

    def test_a_bucket_is_found_without_its_volumes(self):
        """The bucket has no marker, and a rebuilt index has no metadata."""
        store = self.sharded(1)
        self.expect(store.put("/plain/key", "v"), 201)
        store.lose_index(store.master)
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", store.volumes[0].address,
                         "--replicas", "1", "--subvolumes", "2", master=False)
        store.start_master()
        store.join([])
        store.volumes[0].stop()
        self.ok(self.s3.head("/plain"))

    def test_abandoned_uploads_expire(self):
        store = self.sharded(3, "--abandon-after", "2s")
        for number in range(9):
            key = "%s/%d" % (self.bucket, number)
            self.s3.put(key, b"part", uploadId=self.begin_multipart(key), partNumber=1)
        self.wait_no_uploads(store)

    def test_a_read_makes_the_keys_shard_repair_a_missing_replica(self):
        store = self.sharded(2, volumes=2)
        key = next(self.keys_at(2, [1, 2]))
        self.ok(self.s3.put(key, b"v"))
        os.remove(files_of(store, key)[0])

        def read_and_count_replicas():
            self.assert_object(key, b"v")
            return len(files_of(store, key))

        wait_for("the replica is back", lambda: read_and_count_replicas() == 2)

    def test_plain_copies_and_relayed_reads(self):
        store = self.sharded(3, "--cors", "https://app.example")
        first, second, third = map(store.key_of, store.shards)
        self.expect(store.put(second, "v", Content_Type="text/odd"), 201)

        # A copy works across shards.
        self.expect(store.at(store.master, "PUT", third, b"", "from=" + first), 404)
        self.expect(store.at(store.master, "PUT", third, b"", "from=" + second), 201)

        # The master relays another shard's object if the client asks for that, or is a browser.
        for query, headers in ("relay", None), ("", {"Origin": "https://app.example"}):
            answer = self.expect(store.at(store.master, "GET", third, None, query, headers, False), 200)
            self.assertEqual((answer.body, answer.headers["content-type"]), (b"v", "text/odd"))
        self.assertEqual(answer.headers["access-control-allow-origin"], "https://app.example")

        # The commands move, copy and remove objects across shards.
        for command in ("mv", third, first), ("cp", first, third), ("rm", second), ("mv", third, second):
            store.run_larder(*command)
        self.assertEqual([store.get(key).status for key in (first, second, third)], [200, 200, 404])

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_the_endpoint_of_a_follower_serves_all_shards(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        follower = next(master for master in store.join_group() if not store.report(master)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("it serves", lambda: endpoint_of(follower).put("/ready").status == 200)
        self.use_new_bucket(follower)
        self.use_all([1, 2])


class Moving(ShardedS3Test):
    def test_an_upload_spans_a_join_and_a_removal(self):
        store = self.sharded(1)
        key, parts = self.bucket + "/large", [PART, PART[::-1], PART + b"3", b"end"]
        upload = self.begin_multipart(key, parts[:1], FIELDS)

        # The shards change before each further part.
        changes = [lambda: store.join([]), lambda: store.join([]), lambda: store.remove(store.master)]
        for number, change in enumerate(changes, 2):
            change()
            self.ok(self.s3.put(key, parts[number - 1], uploadId=upload, partNumber=number))

        self.assertEqual(texts(self.s3.get(key, uploadId=upload), "Part/ETag"), list(map(etag, parts)))
        self.assertEqual(text(self.s3.get(self.bucket, uploads=""), "Upload/UploadId"), upload)
        for _ in range(2):  # A repeated completion succeeds too.
            self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, b"".join(parts), FIELDS)
        self.wait_no_uploads(store)

    def test_a_completion_succeeds_if_its_key_moves_before_the_body_arrives(self):
        store = self.sharded(1)
        key, body = next(self.keys_at(2, [1, 2])), parts_document([(1, b"v")])
        upload = self.begin_multipart(key, [b"v"])
        with self.s3.begin("POST", key, body, {"Expect": "100-continue"}, uploadId=upload) as connection:
            self.expect(connection.answer(), 100)
            store.join([])
            self.ok(connection.send(body).answer())
        self.assert_object(key, b"v")

    def test_an_upload_that_hangs_gives_way(self):
        """An S3 upload holds up the move of its key, until it has sent nothing for 5 seconds. It then gets
        503 if it continues."""
        store = self.sharded(1)
        key, body = next(self.keys_at(2, [1, 2])), bytearray(100000)

        def move_waits():
            """Sends one more byte to keep the upload alive, and returns whether the move has begun. In the
            shard map, "given" is the move's position, and "number" becomes 2 when the join is complete."""
            connection.send(bytes([body.pop()]))
            state = store.map(store.master)
            # If this process was paused, the upload has given way already, and the move may be over.
            return state["given"] or state["number"] == 2

        with self.s3.begin("PUT", key, bytes(body), {"Expect": "100-continue"}) as connection:
            self.expect(connection.answer(), 100)
            second = store.new_shard([]).start(wait=False)
            wait_for("the move has come to the key", move_waits)
            second.wait_ready()
            store.wait_settled(20)
            self.ok(self.s3.put(key, b"again"))
            self.assert_s3_error(connection.send(bytes(body)).answer(), 503, "ServiceUnavailable")
        self.assert_object(key, b"again")

    def test_clients_see_no_errors(self):
        store = self.sharded(1)
        over = threading.Event()

        def work(client):
            for number in itertools.count():
                if over.is_set():
                    return
                key, value = "%s/%d-%d" % (self.bucket, number % 20, client), b"%d" % number
                if client % 2:
                    self.put_in_parts(key, [value])
                else:
                    self.ok(self.s3.put(key, value))
                self.ok(self.s3.copy(key, key + "c"))
                self.assert_object(key + "c", value)
                self.expect(self.s3.delete(key + "c"), 204)

        with ThreadPoolExecutor(4) as pool:
            clients = pool.map(work, range(4))
            try:
                second = store.join([])
                store.join([])
                store.remove(store.master)
                store.remove(second)
            finally:
                over.set()
            list(clients)
        self.wait_no_uploads(store)
