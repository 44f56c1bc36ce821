"""Tests batches of small requests: what a volume server does with one, and when a master sends one.

A batch is a POST to /admin/batch whose body has one frame for each HTTP request. It may have 64 frames of at
most 32 KiB each, and 256 KiB in total. request() builds a request, frames() builds the body, and
batches.send() returns the responses in order. together() runs an operation with many clients at once.
"""
import os
import shutil
import unittest

import batches
from access import Secret
from batches import Objects, batched_requests, frames, request, together
from block_devices import Disk, need_disks
from harness import ClusterTest, Raw, fetch, free_port, md5, nginx_server
from waiting import wait_for


def statuses(responses):
    return [response and response.status for response in responses]


class VolumeTest(ClusterTest):
    def new_volume(self, *options, start=True):
        self.store = self.new_cluster(volumes=0, replicas=1, start=False)
        return self.store.new_volume(options=options, start=start)

    def test_requests_behave_as_they_do_alone(self):
        volume = self.new_volume()
        large = os.urandom(16384)  # This is too large for the path that copies a file into the response.
        headers = {"Content-Type": "text/odd", "Cache-Control": "max-age=7", "Content-MD5": md5(b"one")}
        stored = batches.send(volume, [request("PUT", "/a/1", b"one", headers),
                                       request("PUT", "/a/2", large), request("PUT", "/a/3", b"")])
        self.assertEqual([(response.status, response.headers["content-md5"]) for response in stored],
                         [(201, md5(b"one")), (201, md5(large)), (201, md5(b""))])

        # Reads in a batch get the same headers and bodies as single requests.
        reads = [("/a/1", {}), ("/a/2", {}), ("/a/3", {}), ("/a/2", {"Range": "bytes=5-9999"}),
                 ("/a/1", {"If-None-Match": f'"{md5(b"one")}"'}), ("/a/4", {})]
        for _ in range(2):  # The second time, the server has restarted and must verify the files.
            batched = batches.send(volume, [request("GET", path, None, extra) for path, extra in reads])
            self.assertEqual(statuses(batched), [200, 200, 200, 206, 304, 404])
            for response, (path, extra) in zip(batched, reads):
                alone = fetch("GET", volume.url + path, None, extra)
                del alone.headers["server"], alone.headers["date"], alone.headers["larder-request-id"]
                self.assertEqual((response.headers, response.body), (alone.headers, alone.body))
            volume.stop()
            volume.start()

        # Deletes in a batch remove only their own files.
        deleted = batches.send(volume, [request("DELETE", f"/a/{number}") for number in (1, 2, 4)])
        self.assertEqual(statuses(deleted), [204, 204, 404])
        self.assertEqual(self.store.files(volume), ["a/3"])

    def test_a_head_has_a_length_but_no_body(self):
        volume = self.new_volume()
        self.expect(fetch("PUT", volume.url + "/a", bytes(40000)), 201)
        found, absent = batches.send(volume, [request("HEAD", "/a"), request("HEAD", "/b")])
        self.assertEqual((found.status, found.headers["content-length"], found.headers["content-md5"]),
                         (200, "40000", md5(bytes(40000))))
        self.assertEqual((found.body, absent.status, absent.body), (b"", 404, b""))

    def test_a_bad_request_fails_alone(self):
        volume = self.new_volume("--max-value", "2M")
        for name, size in ("medium", 40000), ("large", 2000000):
            self.expect(fetch("PUT", f"{volume.url}/{name}", bytes(size)), 201)
        volume.stop()
        volume.start()

        # A status of None means that the batch has no response for the request.
        cases = [(request("PUT", "/bad", b"x", {"Content-MD5": md5(b"y")}), 422),  # a wrong MD5
                 (request("PUT", "/../bad", b"x"), 400),  # a path outside the volume
                 (request("PUT", "/bad", b"cut off")[:-1], 400),
                 (request("PUT", "/bad", None, {"Content-Length": 3000000}), 413),  # above --max-value
                 (request("PUT", "/bad", b"x", {"Larder-Identity": "0" * 32}), 503),  # for another volume
                 # A batch may only read, upload or delete single objects.
                 (request("PUT", "/bad", None, {"Larder-Copy-From": f"{md5(b'')} {volume.url}/a"}), 400),
                 (request("POST", "/admin/batch", frames([request("PUT", "/bad", b"x")])), 400),
                 (request("GET", "/admin/health"), 400),
                 (request("GET", "/"), 400),
                 (request("UNLINK", "/medium"), 400),
                 # These two responses do not fit in a frame.
                 (request("GET", "/medium"), None),
                 (request("GET", "/large"), None),
                 # Only the first request in a frame counts.
                 (request("GET", "/absent") + request("PUT", "/bad", b"x"), 404),
                 (b"not HTTP\r\n\r\n", 400),
                 (b"GET /unfinished", None),
                 (b"", None)]

        # Each bad request is followed by a good one, and only the good ones store a file.
        requests = []
        for number, (bad, _) in enumerate(cases):
            requests += [bad, request("PUT", f"/good{number}", b"good")]
        found = statuses(batches.send(volume, requests))
        self.assertEqual(found[::2], [status for _, status in cases])
        self.assertEqual(found[1::2], [201] * len(cases))
        self.assertEqual(set(self.store.files(volume)),
                         {"medium", "large", *(f"good{number}" for number in range(len(cases)))})

    def test_a_malformed_batch_changes_nothing(self):
        volume = self.new_volume()
        put = request("PUT", "/a", b"x")
        malformed = [(b"", 400),
                     (frames([put])[:-1], 400),  # a truncated frame
                     (frames([put]) + b"junk", 400),
                     (frames([put] * 65), 400),  # too many requests
                     (frames([put, bytes(32769)]), 400),  # a request that is too large
                     (frames([put] + [bytes(32768)] * 8), 413)]  # a batch that is too large
        for body, status in malformed:
            self.expect(fetch("POST", volume.url + "/admin/batch", body), status)

        with Raw(volume.port) as connection:
            connection.send(request("POST", "/admin/batch", None, {"Transfer-Encoding": "chunked"}))
            self.expect(connection.answer(), 411)

        self.assertEqual(self.expect(fetch("GET", volume.url + "/admin/batch"), 405).headers["allow"], "POST")
        self.assertEqual(self.store.files(volume), [])

    def test_every_request_needs_its_own_signature(self):
        """A captured batch must not let anybody write to another path."""
        secret = Secret()
        volume = self.new_volume(*secret.options)
        signed = request("PUT", "/a", b"x", secret.sign("PUT", "volume", "/a", {}))
        self.expect(fetch("POST", volume.url + "/admin/batch", frames([signed])), 403)
        self.assertEqual(self.store.files(volume), [])

        # In a signed batch, a request fails if its signature is for another path, or is missing.
        found = batches.send(volume, [signed, signed.replace(b"/a", b"/b", 1), request("PUT", "/c", b"x")],
                             secret.sign("POST", volume.address, "/admin/batch", {}))
        self.assertEqual(statuses(found), [201, 403, 403])
        self.assertEqual(self.store.files(volume), ["a"])

    def test_a_former_leader_is_fenced_off(self):
        """An epoch is one run of a master, or one term of a leader. A volume accepts changes only from the
        current epoch, which the header Larder-Turn names. Larder-Term is an older fence, for which a volume
        remembers the highest number that it has seen."""
        store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(store.put("/key", "data"), 201)
        volume = store.volumes[0]
        files = store.files(volume)

        # Writes with an old epoch, without an epoch, or with a lower term than the last one are refused.
        # The two requests for /absent pass, and so get 404. The second raises the term to 5.
        stale = {"Larder-Turn": "1" * 32 + " 1"}
        found = batches.send(volume, [request("DELETE", "/" + files[0], None, stale),
                                      request("PUT", "/new", b"x", stale),
                                      request("DELETE", "/" + files[0]),
                                      request("GET", "/absent", None, {"Larder-Internal": 1}),
                                      request("DELETE", "/absent", None, {"Larder-Term": 5}),
                                      request("PUT", "/new", b"x", {"Larder-Term": 4})])
        self.assertEqual(statuses(found), [503, 503, 403, 404, 404, 503])
        self.assertEqual(store.files(volume), files)

    def test_batches_count_against_the_memory_budget(self):
        volume = self.new_volume()
        reads = frames([request("GET", "/a")] * 64)
        self.expect(fetch("PUT", volume.url + "/a", b"x"), 201)
        for _ in range(100):  # Each takes 4 MiB of the 64 MiB and must return it.
            self.expect(fetch("POST", volume.url + "/admin/batch", reads), 200)

        # Unfinished batches use up the budget. Further batches then get 503, but single requests still work.
        unfinished = []
        while not unfinished or unfinished[-1].answer().status == 100:
            # This bound only ends the loop if the budget never runs out.
            self.assertLess(len(unfinished), 130)
            unfinished.append(Raw(volume.port).send(request(
                "POST", "/admin/batch", None, {"Content-Length": 262144, "Expect": "100-continue"})))
            self.addCleanup(unfinished[-1].close)
        self.expect(fetch("POST", volume.url + "/admin/batch", reads), 503)
        self.expect(fetch("GET", volume.url + "/a"), 200)

        # Closing their connections returns the memory.
        for connection in unfinished:
            connection.close()
        wait_for("the memory is returned",
                 lambda: fetch("POST", volume.url + "/admin/batch", reads).status == 200)

    def test_a_disk_that_hangs_delays_only_its_own_requests(self):
        need_disks()
        volume = self.new_volume(start=False)
        disk = Disk(self.store.path("slow"))
        self.addCleanup(disk.close)
        self.addCleanup(volume.stop)
        self.addCleanup(disk.go_on)
        os.makedirs(volume.dir + "/sv00")
        os.symlink(disk.path, volume.dir + "/sv01")
        volume.argv += ["--reserve", "0"]
        volume.start()
        for path in "/sv00/read", "/sv00/old", "/sv01/old":
            self.expect(fetch("PUT", volume.url + path, b"x"), 201)

        # The requests for sv00 get their responses while sv01 hangs. The others follow when it recovers.
        disk.hang()
        requests = [request("PUT", "/sv01/new", b"x"), request("DELETE", "/sv01/old"),
                    request("PUT", "/sv00/new", b"x"), request("DELETE", "/sv00/old"),
                    request("GET", "/sv00/read")]
        for number in range(20):  # If they kept their reservations, these would exhaust the budget.
            stuck = request("PUT", f"/sv01/{number}", b"x")
            # The client leaves after the 63 reads, while the PUT is still stuck.
            with batches.Stream(volume, [stuck] + requests[-1:] * 63) as abandoned:
                self.assertEqual(abandoned.wait_for(63), dict.fromkeys(range(1, 64), 200))
        with batches.Stream(volume, requests) as stream:
            self.assertEqual(stream.wait_for(3), {2: 201, 3: 204, 4: 200})  # The statuses by position.
            disk.go_on()
            self.assertEqual(stream.wait_for(5), {0: 201, 1: 204, 2: 201, 3: 204, 4: 200})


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
            self.assertEqual((response.body, response.headers["content-type"],
                              response.headers["content-disposition"]),
                             (objects.content(key), "text/odd", key))

    def test_a_drain_checks_and_reads_replicas_in_batches(self):
        store = self.new_cluster(volumes=2, replicas=1, subvolumes=1,
                                 master_options=["--threads", "1", "--grace", "1h"])
        objects, source = Objects(self, store), store.volumes[0]
        keys = objects.new_keys() + objects.new_keys()
        together(objects.put, keys)

        # A master that has just been busy with clients moves only four keys at a time, and then sends
        # many requests singly. A restart makes it forget the clients.
        store.master.stop()
        store.start_master()

        moved, before = len(store.files(source)), batched_requests([source])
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
    def test_nginx_volumes_beside_larder_volumes(self):
        store = self.new_cluster(volumes=0, replicas=2, start=False)
        store.new_volume()
        store.new_volume(nginx=True)
        store.master = store.new_master()
        store.start_master()
        store.run_larder("bench", "--op", "cycle", "--count", "600", "--clients", "32")
        self.assertGreater(batched_requests(store.volumes[:1]), 0)
        self.assertNotIn("/admin/batch", store.volumes[1].log_text())

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
    def test_a_reverse_proxy_that_rewrites_paths_gets_no_batches(self):
        """The proxy could not rewrite the paths inside a batch, so files would be misplaced."""
        store = self.new_cluster(volumes=1, start=False)
        volume = store.volumes[0].start()
        proxy = nginx_server("proxy", store.dir, store.path("unused"), free_port())
        with open(proxy.argv[-1]) as file:
            conf = file.read()
        with open(proxy.argv[-1], "w") as file:
            file.write(conf.replace("location / {", f"location /v/ {{ proxy_pass {volume.url}/; }}\n"
                                                    "location / {"))
        self.addCleanup(proxy.start().kill)

        # The store works through the proxy, and sends it no batch.
        store.master = store.new_master(volumes=[proxy.address + "/v"])
        store.start_master()
        Objects(self, store).cycle()
        self.assertEqual(batched_requests([volume]), 0)
        store.master.stop()


if __name__ == "__main__":
    unittest.main()
