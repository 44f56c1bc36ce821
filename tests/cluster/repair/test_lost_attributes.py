"""Files without extended attributes are verified against the MD5 in the index.

A replica keeps its MD5, size and headers in extended attributes, which remove_attributes() removes as `cp -r` would.
url_of() returns the URL of a file on its volume server. LARGE has 3 MiB, so it also has a file of block
checksums, whereas SMALL has 20,000 bytes and no such file.
"""
import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import minikeyvalue
from access import Secret
from command_runner import ANY, run_command
from corruption import LARGE, SMALL, attributes, flip_in_file, forget_checksums, start, remove_attributes, url_of
from harness import Cluster, fetch, md5, mkv_path, placement
from s3 import MIB, S3Test, files_of, with_endpoint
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

    def test_a_read_restores_the_attributes(self):
        for name, data, method in (("small", SMALL, "GET"), ("large", LARGE, "GET"),
                                   ("empty", b"", "HEAD"), ("head", SMALL, "HEAD")):
            _, (path, *_) = self.put_without_attributes(self.cluster, name, data)
            forget_checksums(self.cluster)  # This removes the files of block checksums.

            modified = os.stat(path).st_mtime_ns
            response = self.ok(fetch(method, url_of(self.cluster, path), follow=False))

            # The response is complete, and the file has its attributes back without a change of its time.
            self.assertTrue(response.body == (data if method == "GET" else b""))
            self.assertEqual({name: response.headers.get(name) for name in HEADERS}, HEADERS)
            self.assertEqual(attributes(path), {"md5": md5(data), "size": str(len(data)),
                                                "type": "text/x-kept", "fields": "x-amz-meta-colour: red\n"})
            self.assertEqual(os.stat(path).st_mtime_ns, modified)

    def test_a_verified_range_does_not_restore_the_attributes(self):
        _, (path, *_) = self.put_without_attributes(self.cluster, "partly", LARGE)
        flip_in_file(path, 2 * MIB)
        url = url_of(self.cluster, path)
        self.expect(fetch("GET", url, None, {"Range": "bytes=0-99"}, follow=False), 206)
        self.assertEqual(attributes(path), {})
        flip_in_file(path, 2 * MIB)  # This undoes the corruption, because other tests share the store.

    def test_a_reader_of_a_bad_replica_gets_another(self):
        store = self.cluster
        spoilers = {"flip": lambda path: flip_in_file(path, 5000), "cut": lambda path: os.truncate(path, 500),
                    "cut-late": lambda path: os.truncate(path, os.path.getsize(path) - 1)}

        # Whichever way a replica is corrupt, a reader gets the right bytes.
        objects = []
        for data in (SMALL, LARGE):
            for how, spoil in spoilers.items():
                for fields, wanted in (({}, data), ({"Range": "bytes=4000-5999"}, data[4000:6000])):
                    key, (path, *_) = self.put_without_attributes(store, "%02d-%s" % (len(objects), how),
                                                                  data)
                    spoil(path)
                    response = fetch("GET", url_of(store, path), None, fields, follow=True)
                    self.expect(response, 200, 206)
                    self.assertTrue(response.body == wanted, key)
                    objects.append((key, data))

        # Every corrupt replica is then repaired.
        for key, data in objects:
            self.wait_repaired(store, key, data)

    def test_head_does_not_report_a_truncated_size(self):
        for name, data in (("small", SMALL), ("large", LARGE)):
            _, (path, *_) = self.put_without_attributes(self.cluster, name, data)
            os.truncate(path, len(data) - 1)
            response = self.ok(fetch("HEAD", url_of(self.cluster, path), follow=True))
            self.assertEqual(response.headers["content-length"], str(len(data)))

    def test_the_scrub_repairs_files_and_restores_attributes(self):
        store = self.cluster
        key, paths = self.put_without_attributes(store, "scrubbed", LARGE)
        flip_in_file(paths[0], 5000)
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

        cases = [
            # The change to the question, and the master's response.
            ({}, 200),
            ({"place": "/sv09"}, 204),  # The record has no replica on this disk.
            ({"path": name + ".7"}, 204),  # The suffix names another generation (version) of the object.
            ({"id": "0" * 32}, 503),  # No volume server has this identity.
            ({"id": ""}, 400),
            ({"path": "x"}, 400),  # This is not the name of an object's file.
        ]
        for change, status in cases:
            body = json.dumps(question | change).encode()
            self.expect(fetch("PUT", store.url + "/admin/replica-info", body), status)


class SingleReplicaTest(AttributesTest):
    def test_reads_and_copies_fail_in_a_store_with_a_secret(self):
        secret = Secret()
        store = self.start_s3_store(*secret.options, volumes=1, volume_options=secret.options)
        target = self.bucket + "/target"
        part = {"uploadId": self.begin_multipart(target), "partNumber": 1}
        requests = [
            self.s3.get,
            lambda key: self.s3.get(key, {"Range": "bytes=4000-5999"}),
            lambda key: self.s3.copy(key, target),
            lambda key: self.s3.copy(key, target, **part),
            lambda key: self.s3.copy(key, target, {"x-amz-copy-source-range": "bytes=0-9999"}, **part),
        ]

        # Every way of reading the only replica fails if it is corrupt, and no copy is created.
        for i, request in enumerate(requests):
            key, (path,) = self.put_without_attributes(store, "source%d" % i, LARGE)
            flip_in_file(path, 5000)
            response = request(key)
            self.assertTrue(response.status >= 500 or b"<Error>" in response.body[:200], (i, response.status))
        self.expect(self.s3.get(target), 404)

        # An intact replica without attributes is still served.
        self.assert_object(self.put_without_attributes(store, "intact", LARGE)[0], LARGE, HEADERS)

    def test_a_file_that_cannot_be_changed_is_verified(self):
        store = self.start_s3_store(volumes=1)
        for name, data in (("small", SMALL), ("large", LARGE)):
            _, (good,) = self.put_without_attributes(store, "good-" + name, data)
            _, (bad,) = self.put_without_attributes(store, "bad-" + name, data)
            flip_in_file(bad, 5000)
            if run_command("chattr", "+i", good, bad, exit_status=ANY).exit_status:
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
        flip_in_file(path, 5000)  # It stands for a newer object under the same name.
        self.ok(fetch("GET", url_of(store, path), follow=False))
        self.assertEqual(attributes(path), {})

    def test_a_frozen_master_delays_only_the_first_reads(self):
        store = self.start_s3_store(volumes=1)
        _, (path,) = self.put_without_attributes(store, "object", SMALL)
        url = url_of(store, path)

        store.master.pause()
        try:
            began = time.monotonic()
            with ThreadPoolExecutor(4) as pool:
                bodies = list(pool.map(lambda _: self.ok(fetch("GET", url)).body, range(200)))
            self.assertLess(time.monotonic() - began, 60)  # Waiting for the master each time takes 125 s.
        finally:
            store.master.resume()
        self.assertTrue(bodies == [SMALL] * 200)


class OtherStoresTest(AttributesTest):
    def test_files_from_minikeyvalue_are_verified(self):
        store = S3Test.new_cluster(self, volumes=2, start=False)

        # Write the files and the index as minikeyvalue does. The last object has no MD5.
        records, paths = {}, {}
        for key, known in ((b"/corrupt", SMALL), (b"/truncated", SMALL), (b"/a???", SMALL),
                           (b"/no-md5", None)):
            places = placement(key, store.names(), store.subvolumes)[:2]
            records[key] = minikeyvalue.record(places, known)
            paths[key] = [store.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(key)
                          for place in places]
            for path in paths[key]:
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "wb") as file:
                    file.write(SMALL)
        minikeyvalue.write_index(store.path("index"), records)

        flip_in_file(paths[b"/corrupt"][0], 5000)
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

    def test_shards(self):
        store = Shards(shards=2, volumes=1, subvolumes=2)
        self.addCleanup(self._close, store)
        store.wait_settled()
        for i, shard in enumerate(store.shards):
            key = store.key_of(shard, "/key%d-" % i)
            self.patiently(lambda: store.put(key, SMALL), 201)
            path, = files_of(store, key)
            remove_attributes(path)
            wait_for("the attributes are back",
                     lambda: self.ok(fetch("GET", url_of(store, path))) and "md5" in attributes(path))
