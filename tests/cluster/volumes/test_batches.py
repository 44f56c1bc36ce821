"""Tests batches of small requests: what a volume server does with one, and when a master sends one.

A batch is a POST to /admin/batch whose body has one frame for each HTTP request. It may have 64 frames of at
most 32 KiB each, and 256 KiB in total. request() builds a request, frames() builds the body, and
batches.send() returns the responses in order. together() runs an operation with many clients at once. Objects
puts, gets and deletes small objects through a master, and its cycle() does all three with many clients.
"""
import collections
import os
import pathlib
import shutil
import unittest

import batches
from access import Secret
from batches import Objects, batched_requests, frames, request, together
from block_devices import Disk, need_disks
from harness import ClusterTest, Raw, fetch, free_port, md5, nginx_server
from waiting import wait_for

MAX_FRAMES = 64
MAX_FRAME_SIZE = 32 * 1024
MAX_BATCH_SIZE = 256 * 1024
NO_RESPONSE = None  # This is the status of a request for which the batch has no response.
LARGE = os.urandom(16384)  # This is too large for the path that copies a file into the response.

Case = collections.namedtuple("Case", "sent status")
Read = collections.namedtuple("Read", "path headers status")


def statuses(responses):
    return [response.status if response else NO_RESPONSE for response in responses]


def post_batch(volume, body):
    return fetch("POST", volume.url + "/admin/batch", body)


class VolumeTest(ClusterTest):
    def lone_volume(self, *options, start=True):
        """Returns a cluster without a running master, and its only volume server."""
        store = self.new_cluster(volumes=0, replicas=1, start=False)
        return store, store.new_volume(options=options, start=start)

    def assert_reads_equal_single_requests(self, volume, reads):
        batched = batches.send(volume, [request("GET", read.path, headers=read.headers)
                                        for read in reads.values()])

        for (name, read), response in zip(reads.items(), batched, strict=True):
            self.assertEqual(response.status, read.status, name)
            # Only servers send batches, so the single request is a server's too.
            alone = fetch("GET", volume.url + read.path, headers={**read.headers, "Larder-Internal": "1"})
            for omitted_in_batches in ("server", "date", "larder-request-id"):
                del alone.headers[omitted_in_batches]
            self.assertEqual(response.headers, alone.headers, name)
            self.assertEqual(response.body, alone.body, name)

    def test_requests_behave_as_they_do_alone(self):
        store, volume = self.lone_volume()

        # Each upload gets its own MD5 back.
        headers = {"Content-Type": "text/odd", "Cache-Control": "max-age=7", "Content-MD5": md5(b"one")}
        stored = batches.send(volume, [request("PUT", "/a/1", b"one", headers),
                                       request("PUT", "/a/2", LARGE),
                                       request("PUT", "/a/3", b"")])
        self.assertEqual(statuses(stored), [201, 201, 201])
        self.assertEqual([response.headers["content-md5"] for response in stored],
                         [md5(b"one"), md5(LARGE), md5(b"")])

        reads = {
            "a small file": Read("/a/1", headers={}, status=200),
            "a large file": Read("/a/2", headers={}, status=200),
            "an empty file": Read("/a/3", headers={}, status=200),
            "a range": Read("/a/2", headers={"Range": "bytes=5-9999"}, status=206),
            "an unmodified file": Read("/a/1", headers={"If-None-Match": f'"{md5(b"one")}"'}, status=304),
            "a missing file": Read("/a/4", headers={}, status=404),
        }
        self.assert_reads_equal_single_requests(volume, reads)

        # After a restart, the server must verify the files first.
        volume.stop()
        volume.start()
        self.assert_reads_equal_single_requests(volume, reads)

        # Deletes in a batch remove only their own files, also as the first requests after a start.
        volume.stop()
        volume.start()
        deleted = batches.send(volume, [request("DELETE", path) for path in ("/a/1", "/a/2", "/a/4")])
        self.assertEqual(statuses(deleted), [204, 204, 404])
        self.assertEqual(store.files(volume), ["a/3"])

    def test_a_head_has_a_length_but_no_body(self):
        _, volume = self.lone_volume()
        content = bytes(40000)  # A frame could not hold this.
        self.expect(fetch("PUT", volume.url + "/a", content), 201)

        found, absent = batches.send(volume, [request("HEAD", "/a"), request("HEAD", "/b")])

        self.expect(found, 200)
        self.assertEqual(found.headers["content-length"], str(len(content)))
        self.assertEqual(found.headers["content-md5"], md5(content))
        self.assertEqual(found.body, b"")
        self.expect(absent, 404)
        self.assertEqual(absent.body, b"")

    def test_a_bad_request_fails_alone(self):
        store, volume = self.lone_volume("--max-value", "2M")
        self.expect(fetch("PUT", volume.url + "/medium", bytes(40000)), 201)
        self.expect(fetch("PUT", volume.url + "/large", bytes(2000000)), 201)
        volume.stop()  # After a restart, the server must verify these files before it serves them.
        volume.start()

        bad_put = request("PUT", "/bad", b"x")
        copy_header = {"Larder-Copy-From": f"{md5(b'')} {volume.url}/a"}
        cases = {
            "a wrong MD5": Case(request("PUT", "/bad", b"x", {"Content-MD5": md5(b"y")}), 422),
            "a path outside the volume": Case(request("PUT", "/../bad", b"x"), 400),
            "a body without its last byte": Case(request("PUT", "/bad", b"cut off")[:-1], 400),
            "above --max-value": Case(request("PUT", "/bad", headers={"Content-Length": 3000000}), 413),
            "for another volume": Case(request("PUT", "/bad", b"x", {"Larder-Identity": "0" * 32}), 503),
            # A batch may only read, upload or delete single objects.
            "a copy": Case(request("PUT", "/bad", headers=copy_header), 400),
            "a nested batch": Case(request("POST", "/admin/batch", frames([bad_put])), 400),
            "an admin page": Case(request("GET", "/admin/health"), 400),
            "a listing": Case(request("GET", "/"), 400),
            "another method": Case(request("UNLINK", "/medium"), 400),
            "a response slightly larger than a frame": Case(request("GET", "/medium"), NO_RESPONSE),
            "a response much larger than a frame": Case(request("GET", "/large"), NO_RESPONSE),
            "only a frame's first request counts": Case(request("GET", "/absent") + bad_put, 404),
            "not HTTP": Case(b"not HTTP\r\n\r\n", 400),
            "an unfinished request line": Case(b"GET /unfinished", NO_RESPONSE),
            "an empty frame": Case(b"", NO_RESPONSE),
        }

        # Each bad request is followed by a good one.
        requests = {}
        expected = {}
        good_files = []
        for number, (name, case) in enumerate(cases.items()):
            requests[name] = case.sent
            expected[name] = case.status
            requests["the PUT after " + name] = request("PUT", f"/good{number}", b"good")
            expected["the PUT after " + name] = 201
            good_files.append(f"good{number}")

        responses = batches.send(volume, list(requests.values()))

        self.assertEqual(dict(zip(requests, statuses(responses), strict=True)), expected)
        self.assertCountEqual(store.files(volume), ["medium", "large", *good_files])

    def test_a_malformed_batch_changes_nothing(self):
        store, volume = self.lone_volume()
        put = request("PUT", "/a", b"x")
        full_frames = [bytes(MAX_FRAME_SIZE)] * (MAX_BATCH_SIZE // MAX_FRAME_SIZE)
        cases = {
            "an empty body": Case(b"", 400),
            "a truncated frame": Case(frames([put])[:-1], 400),
            "junk after a frame": Case(frames([put]) + b"junk", 400),
            "too many requests": Case(frames([put] * (MAX_FRAMES + 1)), 400),
            "a request that is too large": Case(frames([put, bytes(MAX_FRAME_SIZE + 1)]), 400),
            "a batch that is too large": Case(frames([put, *full_frames]), 413),
        }

        for name, case in cases.items():
            with self.subTest(name):
                self.expect(post_batch(volume, case.sent), case.status)

        self.assertEqual(store.files(volume), [])

    def test_a_batch_must_be_a_post_with_a_length(self):
        store, volume = self.lone_volume()

        with Raw(volume.port) as connection:
            connection.send(request("POST", "/admin/batch", headers={"Transfer-Encoding": "chunked"}))
            self.expect(connection.answer(), 411)

        refusal = self.expect(fetch("GET", volume.url + "/admin/batch"), 405)
        self.assertEqual(refusal.headers["allow"], "POST")
        self.assertEqual(store.files(volume), [])

    def test_the_batch_and_every_request_need_their_own_signatures(self):
        """A captured batch must not let anybody write to another path."""
        secret = Secret()
        store, volume = self.lone_volume(*secret.options)
        signed = request("PUT", "/a", b"x", secret.sign("PUT", "volume", "/a", {}))
        signed_for_another_path = signed.replace(b"/a", b"/b", 1)
        unsigned = request("PUT", "/c", b"x")

        # An unsigned batch is refused, although its request is signed.
        self.expect(post_batch(volume, frames([signed])), 403)
        self.assertEqual(store.files(volume), [])

        # In a signed batch, only the correctly signed request succeeds.
        batch_signature = secret.sign("POST", volume.address, "/admin/batch", {})
        responses = batches.send(volume, [signed, signed_for_another_path, unsigned], batch_signature)
        self.assertEqual(statuses(responses), [201, 403, 403])
        self.assertEqual(store.files(volume), ["a"])

    def test_a_former_leader_is_fenced_off(self):
        """An epoch is one run of a master, or one term of a leader. A volume accepts changes only from the
        current epoch, which the header Larder-Turn names."""
        store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(store.put("/key", "data"), 201)
        volume = store.volumes[0]
        [file] = store.files(volume)
        old_epoch = {"Larder-Turn": "1" * 32 + " 1"}
        cases = {
            "a delete from an old epoch": Case(request("DELETE", "/" + file, headers=old_epoch), 503),
            "an upload from an old epoch": Case(request("PUT", "/new", b"x", old_epoch), 503),
            "a delete without an epoch": Case(request("DELETE", "/" + file), 403),
            # A read needs no epoch, and so finds that the file is absent.
            "a read without an epoch": Case(request("GET", "/absent", headers={"Larder-Internal": 1}), 404),
        }

        responses = batches.send(volume, [case.sent for case in cases.values()])

        for (name, case), status in zip(cases.items(), statuses(responses), strict=True):
            self.assertEqual(status, case.status, name)
        self.assertEqual(store.files(volume), [file])

    def test_batches_count_against_the_memory_budget(self):
        _, volume = self.lone_volume()
        reads = frames([request("GET", "/a")] * MAX_FRAMES)
        self.expect(fetch("PUT", volume.url + "/a", b"x"), 201)

        # Each of these batches takes 4 MiB of the 64 MiB, and so must return it.
        for _ in range(100):
            self.expect(post_batch(volume, reads), 200)

        # Batches whose bodies never arrive use up the budget, until the server stops sending "100 Continue".
        announcement = request("POST", "/admin/batch",
                               headers={"Content-Length": MAX_BATCH_SIZE, "Expect": "100-continue"})
        unfinished = []
        while True:
            self.assertLess(len(unfinished), 130, "the budget never runs out")
            connection = self.enterContext(Raw(volume.port))
            unfinished.append(connection)
            connection.send(announcement)
            if connection.answer().status != 100:
                break

        # Further batches are refused, but single requests still work.
        self.expect(post_batch(volume, reads), 503)
        self.expect(fetch("GET", volume.url + "/a"), 200)

        # Closing the connections returns the memory.
        for connection in unfinished:
            connection.close()
        wait_for("the memory is returned", lambda: post_batch(volume, reads).status == 200)

    def test_a_disk_that_hangs_delays_only_its_own_requests(self):
        need_disks()
        store, volume = self.lone_volume(start=False)

        # sv00 is an ordinary directory, and sv01 is a disk that the test can freeze.
        disk = Disk(store.path("slow"))
        self.addCleanup(disk.close)
        self.addCleanup(volume.stop)
        self.addCleanup(disk.go_on)
        os.makedirs(volume.dir + "/sv00")
        os.symlink(disk.path, volume.dir + "/sv01")
        volume.argv += ["--reserve", "0"]
        volume.start()
        for path in "/sv00/read", "/sv00/old", "/sv01/old":
            self.expect(fetch("PUT", volume.url + path, b"x"), 201)

        disk.hang()
        read = request("GET", "/sv00/read")

        # Each client leaves after its reads, while its PUT is still stuck. If these batches kept their
        # memory, they would exhaust the budget. A stream's wait_for() returns the statuses by position.
        reads = [read] * (MAX_FRAMES - 1)
        for number in range(20):
            stuck = request("PUT", f"/sv01/{number}", b"x")
            with batches.Stream(volume, [stuck, *reads]) as abandoned:
                self.assertEqual(abandoned.wait_for(len(reads)), dict.fromkeys(range(1, MAX_FRAMES), 200))

        # The requests for sv00 get their responses while sv01 hangs. The others follow when it recovers.
        for_sv01 = [request("PUT", "/sv01/new", b"x"), request("DELETE", "/sv01/old")]
        for_sv00 = [request("PUT", "/sv00/new", b"x"), request("DELETE", "/sv00/old"), read]
        sv01_statuses = {0: 201, 1: 204}
        sv00_statuses = {2: 201, 3: 204, 4: 200}
        with batches.Stream(volume, for_sv01 + for_sv00) as stream:
            self.assertEqual(stream.wait_for(len(for_sv00)), sv00_statuses)
            disk.go_on()
            self.assertEqual(stream.wait_for(len(for_sv01 + for_sv00)), sv01_statuses | sv00_statuses)


class MasterTest(ClusterTest):
    def assert_batched(self, store, operation, prepare=None):
        """Requests share a batch only if they happen to be ready together, so this tries again."""
        objects = Objects(self, store)

        def some_are_batched():
            keys = objects.new_keys()
            if prepare:
                together(prepare, keys)
            before = batched_requests(store.volumes)
            together(operation, keys)
            return batched_requests(store.volumes) > before

        wait_for("a batch is sent", some_are_batched)

    def test_puts_gets_and_deletes_travel_in_batches(self):
        secret = Secret()
        store = self.new_cluster(master_options=secret.options, volume_options=secret.options)
        objects = Objects(self, store)
        self.assert_batched(store, objects.put)
        self.assert_batched(store, objects.get, prepare=objects.put)
        self.assert_batched(store, objects.delete, prepare=objects.put)
        objects.cycle()

        for key in store.list()["keys"]:
            response = self.expect(store.get(key), 200)  # This comes from the volume server itself.
            self.assertEqual(response.body, objects.content(key))
            # objects.put() has sent these two headers.
            self.assertEqual(response.headers["content-type"], "text/odd")
            self.assertEqual(response.headers["content-disposition"], key)

    def test_a_drain_checks_and_reads_replicas_in_batches(self):
        store = self.new_cluster(volumes=2, replicas=1, subvolumes=1,
                                 master_options=["--threads", "1", "--grace", "1h"])
        objects = Objects(self, store)
        source = store.volumes[0]
        keys = objects.new_keys() + objects.new_keys()
        together(objects.put, keys)

        # A master that has just been busy with clients moves only four keys at a time, and then sends
        # many requests singly. A restart makes it forget the clients.
        store.master.stop()
        store.start_master()

        moved = len(store.files(source))
        before = batched_requests([source])
        self.expect(fetch("POST", store.url + "/admin/drain", source.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not store.admin("/admin/volume-keys?volume=" + source.address)["keys"])

        # The source has received one HEAD and one GET per key. The DELETEs wait for --grace.
        self.assertGreater(batched_requests([source]) - before, moved)
        together(objects.get, keys)

    def test_one_client_causes_no_batches(self):
        store = self.new_cluster()
        objects = Objects(self, store)
        for key in objects.new_keys()[:10]:
            objects.put(key)
            objects.get(key)
        self.assertEqual(batched_requests(store.volumes), 0)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
    def test_an_nginx_volume_gets_no_batches_although_its_neighbour_does(self):
        store = self.new_cluster(volumes=0, replicas=2, start=False)
        larder_volume = store.new_volume()
        nginx = store.new_volume(nginx=True)
        store.master = store.new_master()
        store.start_master()
        store.run_larder("bench", "--op", "cycle", "--count", "600", "--clients", "32")
        self.assertGreater(batched_requests([larder_volume]), 0)
        self.assertNotIn("/admin/batch", nginx.log_text())

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
    def test_a_reverse_proxy_that_rewrites_paths_gets_no_batches(self):
        """The proxy could not rewrite the paths inside a batch, so files would be misplaced."""
        store = self.new_cluster(volumes=1, start=False)
        volume = store.volumes[0].start()

        # nginx forwards /v/PATH to /PATH on the volume server.
        proxy = nginx_server("proxy", store.dir, store.path("unused"), free_port())
        config = pathlib.Path(proxy.option("-c"))
        forwarding = f"location /v/ {{ proxy_pass {volume.url}/; }}\n"
        config.write_text(config.read_text().replace("location / {", forwarding + "location / {"))
        proxy.start()
        self.addCleanup(proxy.kill)

        # The store works through the proxy, and sends it no batch.
        store.master = store.new_master(volumes=[proxy.address + "/v"])
        store.start_master()
        Objects(self, store).cycle()
        self.assertEqual(batched_requests([volume]), 0)
        store.master.stop()


if __name__ == "__main__":
    unittest.main()
