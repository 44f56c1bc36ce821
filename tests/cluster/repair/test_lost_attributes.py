"""Files without extended attributes are verified against the MD5 in the index.

A replica keeps its MD5, size and headers in extended attributes, which `cp -r` does not copy. url_of()
returns the URL of a file on its volume server. LARGE has 3 MiB, so it also has a file of block checksums,
whereas SMALL has 20,000 bytes and no such file.
"""
import json
import os
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import minikeyvalue
from access import Secret
from command_runner import ANY, run_command
from corruption import (LARGE, SMALL, attributes, flip_in_file, forget_checksums, remove_attributes, start,
                        url_of)
from harness import Cluster, fetch, md5, mkv_path, placement
from s3 import MIB, S3Test, files_of, with_endpoint
from s3_stores import credentials
from shards import Shards
from waiting import wait_for

HEADERS = {"content-type": "text/x-kept", "x-amz-meta-colour": "red"}


def file_holds(path, data):
    try:
        with open(path, "rb") as file:
            return file.read() == data
    except FileNotFoundError:
        return False


class AttributesTest(S3Test):
    def new_cluster(self, **options):
        """Starts a store whose volume servers have --master, so that they can ask it for MD5s."""
        return start(super().new_cluster(start=False, **options))

    def put_without_attributes(self, store, name, data):
        """Stores an object, removes the attributes of all replicas, and returns its key and files."""
        key = self.bucket + "/" + name
        self.ok(self.s3.put(key, data, HEADERS))
        paths = files_of(store, key)
        remove_attributes(*paths)
        return key, paths

    def wait_repaired(self, store, key, data):
        def repaired():
            paths = files_of(store, key)
            return len(paths) == store.replicas and all(file_holds(path, data) for path in paths)
        wait_for("%s is repaired" % key, repaired)


class ReplicasTest(AttributesTest):
    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = start(Cluster(start=False, **with_endpoint()))

    def check_that_a_read_restores_the_attributes(self, method, data, expected_body):
        _, paths = self.put_without_attributes(self.cluster, "object", data)
        path = paths[0]
        forget_checksums(self.cluster)  # This removes the files of block checksums.
        modified = os.stat(path).st_mtime_ns

        response = self.ok(fetch(method, url_of(self.cluster, path), follow=False))

        self.assertTrue(response.body == expected_body)
        self.assertEqual({name: response.headers.get(name) for name in HEADERS}, HEADERS)
        self.assertEqual(attributes(path), {
            "md5": md5(data),
            "size": str(len(data)),
            "type": "text/x-kept",
            "fields": "x-amz-meta-colour: red\n",
        })
        self.assertEqual(os.stat(path).st_mtime_ns, modified)

    def test_a_get_restores_the_attributes_of_a_small_file(self):
        self.check_that_a_read_restores_the_attributes("GET", SMALL, expected_body=SMALL)

    def test_a_get_restores_the_attributes_of_a_large_file(self):
        self.check_that_a_read_restores_the_attributes("GET", LARGE, expected_body=LARGE)

    def test_a_head_restores_the_attributes_of_an_empty_file(self):
        self.check_that_a_read_restores_the_attributes("HEAD", b"", expected_body=b"")

    def test_a_head_restores_the_attributes_of_a_small_file(self):
        self.check_that_a_read_restores_the_attributes("HEAD", SMALL, expected_body=b"")

    def test_a_verified_range_does_not_restore_the_attributes(self):
        _, (path, *_) = self.put_without_attributes(self.cluster, "partly", LARGE)
        flip_in_file(path, 2 * MIB)
        url = url_of(self.cluster, path)
        self.expect(fetch("GET", url, None, {"Range": "bytes=0-99"}, follow=False), 206)
        self.assertEqual(attributes(path), {})
        flip_in_file(path, 2 * MIB)  # This undoes the corruption, because other tests share the store.

    def check_that_readers_get_another_replica(self, corrupt):
        """Calls corrupt() on one replica of several objects, and reads from that replica's volume."""
        store = self.cluster
        data_by_key = {}

        def read_corrupt_replica(name, data, headers):
            key, paths = self.put_without_attributes(store, name, data)
            data_by_key[key] = data
            corrupt(paths[0])
            response = fetch("GET", url_of(store, paths[0]), headers=headers, follow=True)
            return self.expect(response, 200, 206).body

        for name, data in ("small", SMALL), ("large", LARGE):
            body = read_corrupt_replica(name + "-complete", data, headers={})
            self.assertTrue(body == data, name)
            body = read_corrupt_replica(name + "-range", data, headers={"Range": "bytes=4000-5999"})
            self.assertTrue(body == data[4000:6000], name)

        # Every corrupt replica is then repaired.
        for key, data in data_by_key.items():
            self.wait_repaired(store, key, data)

    def test_a_reader_of_a_replica_with_a_flipped_bit_gets_another(self):
        self.check_that_readers_get_another_replica(lambda path: flip_in_file(path, at=5000))

    def test_a_reader_of_a_truncated_replica_gets_another(self):
        self.check_that_readers_get_another_replica(lambda path: os.truncate(path, 500))

    def test_a_reader_of_a_replica_without_its_last_byte_gets_another(self):
        self.check_that_readers_get_another_replica(lambda path: os.truncate(path, os.path.getsize(path) - 1))

    def test_head_does_not_report_a_truncated_size(self):
        for name, data in (("small", SMALL), ("large", LARGE)):
            _, (path, *_) = self.put_without_attributes(self.cluster, name, data)
            os.truncate(path, len(data) - 1)
            response = self.ok(fetch("HEAD", url_of(self.cluster, path), follow=True))
            self.assertEqual(response.headers["content-length"], str(len(data)))

    def test_the_scrub_repairs_files_and_restores_attributes(self):
        store = self.cluster
        key, paths = self.put_without_attributes(store, "scrubbed", LARGE)
        flip_in_file(paths[0], at=5000)
        os.truncate(paths[1], 500)

        store.run_larder("scrub", "--wait")
        self.wait_repaired(store, key, LARGE)
        self.assertEqual([attributes(path).get("md5") for path in files_of(store, key)], [md5(LARGE)] * 3)
        self.assert_object(key, LARGE, HEADERS)

    def test_the_master_describes_only_the_replicas_in_its_record(self):
        store = self.cluster
        _, (path, *_) = self.put_without_attributes(store, "asked", SMALL)
        disk, _, name = path[len(store.volumes[0].dir) + 1:].partition("/")
        # With this question, a volume server asks for the MD5 of a file that has no attributes.
        question = {"id": store.admin("/admin/health", store.volumes[0])["id"], "place": "/" + disk,
                    "path": name}

        def ask(**changes):
            body = json.dumps(question | changes).encode()
            return fetch("PUT", store.url + "/admin/replica-info", body)

        self.expect(ask(), 200)

        # The record has no replica on this disk, and none of generation (version) 7.
        self.expect(ask(place="/sv09"), 204)
        self.expect(ask(path=name + ".7"), 204)

        # No volume server has this identity.
        self.expect(ask(id="0" * 32), 503)

        # The question needs an identity, and the name of an object's file.
        self.expect(ask(id=""), 400)
        self.expect(ask(path="x"), 400)


class SingleReplicaTest(AttributesTest):
    def test_reads_and_copies_fail_in_a_store_with_a_secret(self):
        secret = Secret()
        store = self.start_s3_store(*secret.options, volumes=1, volume_options=secret.options)
        target = self.bucket + "/target"
        part = {"uploadId": self.begin_multipart(target), "partNumber": 1}
        source_range = {"x-amz-copy-source-range": "bytes=0-9999"}
        requests = {
            "get": self.s3.get,
            "get-range": lambda key: self.s3.get(key, {"Range": "bytes=4000-5999"}),
            "copy": lambda key: self.s3.copy(key, target),
            "copy-to-part": lambda key: self.s3.copy(key, target, **part),
            "copy-range-to-part": lambda key: self.s3.copy(key, target, source_range, **part),
        }

        # Every way of reading the only replica fails if it is corrupt, and no copy is created.
        for name, request in requests.items():
            with self.subTest(name):
                key, [path] = self.put_without_attributes(store, "source-" + name, LARGE)
                flip_in_file(path, at=5000)
                response = request(key)
                # S3 may report the failure of a copy in the body of a 200.
                has_failed = response.status >= 500 or b"<Error>" in response.body[:200]
                self.assertTrue(has_failed, response.status)
        self.expect(self.s3.get(target), 404)

        # An intact replica without attributes is still served.
        intact_key, _ = self.put_without_attributes(store, "intact", LARGE)
        self.assert_object(intact_key, LARGE, HEADERS)

    def test_a_file_that_cannot_be_changed_is_verified(self):
        store = self.start_s3_store(volumes=1)
        for name, data in (("small", SMALL), ("large", LARGE)):
            _, (good,) = self.put_without_attributes(store, "good-" + name, data)
            _, (bad,) = self.put_without_attributes(store, "bad-" + name, data)
            flip_in_file(bad, at=5000)
            chattr = run_command("chattr", "+i", good, bad, exit_status=ANY)  # It makes the files immutable.
            if chattr.exit_status != 0:
                self.skipTest("chattr +i is not available")
            self.addCleanup(run_command, "chattr", "-i", good, bad)

            # The volume cannot restore the attributes, so it must verify the files at each read.
            for _ in range(2):
                response = self.ok(fetch("GET", url_of(store, good)))
                self.assertTrue(response.body == data)
                self.assertEqual({name: response.headers.get(name) for name in HEADERS}, HEADERS)
                # The volume sends the reader back to the master, or responds that it has no such file.
                self.expect(fetch("GET", url_of(store, bad), follow=False), 302, 404)

    def test_a_restored_index_is_not_used(self):
        store = self.start_s3_store(volumes=1)
        _, (path,) = self.put_without_attributes(store, "object", SMALL)
        store.run_larder("backup", store.path("backup"))
        store.master.stop()
        shutil.rmtree(store.path("index"))
        store.run_larder("restore", store.path("backup"), "--db", store.path("index"), master=False)
        store.start_master(ready=False)

        # The volume does not judge the file by the restored index, which may be outdated.
        flip_in_file(path, at=5000)  # It stands for a newer object under the same name.
        self.expect(fetch("GET", url_of(store, path), follow=True), 503)
        self.assertEqual(attributes(path), {})
        self.assertTrue(os.path.exists(path))

        # The file is served again once the index has been repaired.
        flip_in_file(path, at=5000)
        store.run_larder("verify", "--repair")
        store.wait_master_ready()
        self.assertTrue(self.ok(fetch("GET", url_of(store, path))).body == SMALL)

    def test_no_byte_is_served_while_the_master_is_down(self):
        store = self.start_s3_store(volumes=1)
        _, (path,) = self.put_without_attributes(store, "object", SMALL)
        flip_in_file(path, at=5000)
        url = url_of(store, path)
        as_server = {"Larder-Internal": "1"}
        store.master.stop()

        # A client is sent back to the master, and another server is told why it gets nothing.
        self.expect(fetch("GET", url, follow=False), 302)
        self.expect(fetch("HEAD", url, follow=False), 302)
        self.assertIn(b"cannot be verified", self.expect(fetch("GET", url, headers=as_server), 503).body)
        self.expect(fetch("GET", url, headers=as_server | {"Range": "bytes=4000-5999"}), 503)

        # A server can still find the file, and read it in order to verify it itself.
        self.assertEqual(self.ok(fetch("HEAD", url, headers=as_server)).headers["larder-unverified"], "size")
        self.ok(fetch("GET", url, headers=as_server | {"Larder-Check": "none"}))

    def test_no_byte_is_served_if_the_master_refuses_the_volume_server(self):
        store = self.start_s3_store(volumes=1)
        _, (path,) = self.put_without_attributes(store, "object", SMALL)
        store.master.stop()
        store.master.argv += [*Secret().options, *credentials(self)]
        store.master.start()

        self.expect(fetch("GET", url_of(store, path), headers={"Larder-Internal": "1"}), 503)
        self.assertRegex(store.volumes[0].log_text(), "status=40[13] .* the same --secret")

    def test_a_frozen_master_delays_only_the_first_reads(self):
        store = self.start_s3_store(volumes=1)
        key, (path,) = self.put_without_attributes(store, "object", SMALL)
        flip_in_file(path, at=5000)
        url = url_of(store, path)

        store.master.pause()
        try:
            began = time.monotonic()
            with ThreadPoolExecutor(4) as pool:
                statuses = set(pool.map(lambda _: fetch("GET", url, follow=False).status, range(200)))
            self.assertLess(time.monotonic() - began, 60)  # Waiting for the master each time takes 125 s.
        finally:
            store.master.resume()
        self.assertEqual(statuses, {302})  # Each reader was sent back to the master.

        # The volume server avoids the master for a while, and does not serve the file meanwhile either.
        self.expect(fetch("GET", url, follow=True), 503)
        self.expect(self.s3.get(key), 503)


class OtherStoresTest(AttributesTest):
    def test_files_from_minikeyvalue_are_verified(self):
        store = S3Test.new_cluster(self, volumes=2, start=False)

        # Write the files and the index as minikeyvalue does. The last object has no MD5.
        md5_source_by_key = {b"/corrupt": SMALL, b"/truncated": SMALL, b"/a???": SMALL, b"/no-md5": None}
        records = {}
        paths = {}
        for key, md5_source in md5_source_by_key.items():
            places = placement(key, store.names(), store.subvolumes)[:2]
            records[key] = minikeyvalue.record(places, md5_source)
            paths[key] = [store.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(key)
                          for place in places]
            for path in paths[key]:
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "wb") as file:
                    file.write(SMALL)
        minikeyvalue.write_index(store.path("index"), records)

        flip_in_file(paths[b"/corrupt"][0], at=5000)
        os.truncate(paths[b"/truncated"][0], 500)
        start(store)
        # A master responds with 503 for a missing key while it doubts its index.
        wait_for("the master trusts its index", lambda: store.get("/absent").status == 404)

        # Readers get the right bytes, and the corrupt replicas are repaired.
        for key, (path, _) in paths.items():
            url = url_of(store, path).replace("+", "%2B")
            self.assertTrue(self.ok(fetch("GET", url, follow=True)).body == SMALL, key)
            wait_for("the replica is intact", lambda path=path: file_holds(path, SMALL))

        # A file gets attributes only if the index knows its MD5.
        self.assertEqual(attributes(paths[b"/a???"][0]), {"md5": md5(SMALL), "size": str(len(SMALL))})
        self.assertEqual(attributes(paths[b"/no-md5"][0]), {})

        # The records remain as minikeyvalue wrote them.
        store.wait_idle()
        store.master.stop()
        self.assertEqual(minikeyvalue.read_index(store.path("index")), records)

    def test_files_are_served_after_a_switch_back_to_minikeyvalue(self):
        class Minikeyvalue(BaseHTTPRequestHandler):
            def do_PUT(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_error(403)  # This is its response for a key that exists.

        store = self.start_s3_store(volumes=1)
        _, (path,) = self.put_without_attributes(store, "object", SMALL)
        store.master.stop()
        old_master = self.enterContext(ThreadingHTTPServer(("127.0.0.1", store.master.port), Minikeyvalue))
        threading.Thread(target=old_master.serve_forever).start()
        self.addCleanup(old_master.shutdown)

        self.assertTrue(self.ok(fetch("GET", url_of(store, path), follow=False)).body == SMALL)

    def test_a_read_restores_the_attributes_whichever_shard_has_the_key(self):
        store = Shards(shards=2, volumes=1, subvolumes=2)
        self.addCleanup(self._close, store)
        store.wait_settled()

        def read_and_find_md5_attribute(path):
            self.ok(fetch("GET", url_of(store, path)))
            return "md5" in attributes(path)

        for number, shard in enumerate(store.shards):
            key = store.key_of(shard, prefix=f"/key{number}-")
            self.patiently(lambda: store.put(key, SMALL), 201)
            path, = files_of(store, key)
            remove_attributes(path)
            wait_for("the attributes are back", lambda: read_and_find_md5_attribute(path))
