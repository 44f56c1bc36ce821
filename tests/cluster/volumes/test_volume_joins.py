"""A volume server copies objects and joins parts by their block checksums, and adds an MD5 later.

A volume keeps a checksum for each block of a file, and the "digest" is a hash of those checksums. A join
concatenates the parts of a multipart upload. It may leave the MD5 "pending", and the digest then identifies
the content.

The tests send their requests straight to the volume server with request_as_master(). put() stores a file with the header
x-amz-meta-from. copy() takes the source, its MD5 or "-" for an unknown one, and the target. It sends
x-amz-meta-to and the type text/plain, and each keyword becomes a header Larder-Copy-NAME. put_with_pending_md5() joins
PARTS into DATA, and returns the path and the digest. compute_md5() asks for a pending MD5. recomputations()
counts how often the server has had to compute a file's checksums again.

The status 422 means that the content is corrupt, or does not have the given MD5 or digest.
"""
import json
import os
from concurrent.futures import ThreadPoolExecutor

from corruption import flip_in_file
from harness import md5
from volume_requests import DATA, MIB, PARTS, VolumeTest
from waiting import wait_for

BLOCK = 32 * 1024


class SharedVolumeTest(VolumeTest):
    OPTIONS = {"volumes": 1}

    def setUp(self):
        # The tests share a second volume, which the first test starts.
        if len(self.cluster.volumes) == 1:
            self.start_volume(self.cluster)
        self.volume = self.cluster.volumes[1]


class CopyTest(SharedVolumeTest):
    def test_a_copy_has_the_headers_of_the_request(self):
        before = self.recomputations()
        for size in (0, 1000, MIB, len(DATA)):
            data = DATA[:size]
            source = self.put("source%d" % size, data)
            for disk, checksum in (("", md5(data)), ("/sv01", "-")):
                target = disk + self.path("copy%d" % size)
                response = self.expect(self.copy(source, checksum, target), 201)
                self.assertEqual(response.headers["content-md5"], md5(data))
                headers = self.expect_content(target, data).headers
                self.assertEqual([headers.get(name) for name in ("content-type", "x-amz-meta-to",
                                                                 "x-amz-meta-from", "content-md5")],
                                 ["text/plain", "copy", None, md5(data)])
                self.assertEqual(os.stat(self.volume.dir + target).st_nlink, 1)

        # None of the copies made the server compute checksums again.
        self.assertEqual(self.recomputations(), before)

    def test_ranges_from_this_and_another_server(self):
        for data in (DATA, DATA[:BLOCK + 9]):
            path = self.put("source%d" % len(data), data)
            target = self.path("copy")
            last = len(data) - 1
            # Given a URL, the server fetches the source as it would from another server.
            for source in (path, self.volume.url + path):
                for first, end in ((0, 0), (0, last), (1, last), (BLOCK, last - 1), (last, last)):
                    response = self.copy(source, md5(data), target, Range="%d-%d" % (first, end),
                                         Headers="request")
                    self.expect(response, 201, 204)
                    self.assertEqual(response.headers["content-md5"], md5(data[first:end + 1]))
                    self.expect_content(target, data[first:end + 1])

                # Invalid ranges and a wrong MD5 are refused.
                for text, status in (("0-%d" % len(data), 416), ("9999999-9999999", 416), ("2-1", 400),
                                     ("5", 400), ("-5", 400), ("1-2-3", 400)):
                    self.expect(self.copy(source, md5(data), target, Range=text, Headers="request"), status)
                self.expect(self.copy(source, md5(b"other"), target, Range="1-2", Headers="request"), 422)

    def test_another_key_on_another_server(self):
        url, target = self.volume.url + self.put("source", DATA), self.path("copy")
        # A URL may name another key only with "Larder-Copy-Headers: request".
        self.expect(self.copy(url, md5(DATA), target), 400)
        self.expect(self.copy(url, md5(b"other"), target, Headers="request"), 422)
        self.expect(self.copy(url, md5(DATA), target, Headers="request"), 201)
        headers = self.expect_content(target, DATA).headers
        self.assertEqual((headers["x-amz-meta-to"], headers.get("x-amz-meta-from")), ("copy", None))

    def test_a_missing_or_different_source(self):
        target = self.path("copy")
        self.expect(self.copy(self.path("none"), md5(DATA), target), 404)
        self.expect(self.copy(self.put("source", b"text"), md5(DATA), target), 422)
        self.expect(self.copy("/.larder/id", "-", target), 400)  # The volume's own files are no objects.
        self.expect(self.request_as_master("HEAD", target), 404)

    def test_a_source_without_checksums(self):
        source = self.put("source", DATA)
        for headers, data in (({}, DATA), ({"Range": "7-%d" % (2 * MIB)}, DATA[7:2 * MIB + 1])):
            self.forget_checksums()
            self.expect(self.copy(source, md5(DATA), self.path("copy"), **headers), 201, 204)
            self.expect_content(self.path("copy"), data)

    def test_corruption_never_looks_intact(self):
        for name, data in (("small", DATA[:999]), ("large", DATA), ("old", DATA)):
            source, target = self.put(name, data), self.path(name + "-copy")
            if name == "old":
                self.forget_checksums()
            flip_in_file(self.volume.dir + source, 500)
            # A file system that shares blocks makes the copy without reading the source.
            if self.expect(self.copy(source, md5(data), target), 422, 201).status == 422:
                self.expect_quarantine(source)
            self.expect(self.request_as_master("GET", target), 404)


class LateMd5Test(SharedVolumeTest):
    def test_a_pending_object_is_read_listed_and_completed(self):
        before = self.recomputations()
        path, digest = self.put_with_pending_md5()

        # GET and the listing report the MD5 as pending, and do not compute it.
        headers = self.expect_content(path, DATA).headers
        self.assertEqual([headers.get(name) for name in ("larder-md5", "larder-digest", "larder-verified",
                                                         "content-md5")], ["pending", digest, "blocks", None])
        listing = json.loads(self.expect(self.request_as_master("GET", os.path.dirname(path) + "/?meta"), 200).body)
        entry, = [entry for entry in listing if entry["name"] == os.path.basename(path)]
        self.assertEqual((entry["pending"], entry["digest"], entry.get("md5")), (True, digest, None))
        self.assertEqual(self.recomputations(), before)

        # Concurrent requests for the MD5 all get it.
        with ThreadPoolExecutor(4) as pool:
            for response in pool.map(self.compute_md5, [path] * 4):
                self.expect(response, 200)
                self.assertEqual(response.headers["content-md5"], md5(DATA))
                self.assertEqual(response.headers["larder-digest"], digest)

        # The MD5 is now stored, and is not computed again.
        before = self.recomputations()
        self.assertEqual(self.expect(self.compute_md5(path), 200).headers["content-md5"], md5(DATA))
        headers = self.expect_content(path, DATA).headers
        self.assertEqual((headers["content-md5"], headers.get("larder-md5")), (md5(DATA), None))
        self.assertEqual(self.recomputations(), before)

        # The parts are unchanged.
        for number, data in enumerate(PARTS):
            self.expect_content(self.path("part%d" % number), data)

    def test_the_md5_of_another_replica_is_stored_without_hashing(self):
        path, digest = self.put_with_pending_md5()
        before = self.recomputations()
        # The rows have no digest, an invalid MD5, a wrong digest, the right pair, the same pair again in
        # upper case, and an MD5 that contradicts the stored one.
        for headers, status in (({"Larder-MD5": md5(DATA)}, 400),
                                ({"Larder-MD5": "soon", "Larder-Digest": digest}, 400),
                                ({"Larder-MD5": md5(DATA), "Larder-Digest": md5(DATA)}, 422),
                                ({"Larder-MD5": md5(DATA), "Larder-Digest": digest}, 200),
                                ({"Larder-MD5": md5(DATA).upper(), "Larder-Digest": digest}, 200),
                                ({"Larder-MD5": md5(b"other"), "Larder-Digest": digest}, 422)):
            self.expect(self.request_as_master("POST", path, headers), status)
        self.assertEqual(self.expect_content(path, DATA).headers["content-md5"], md5(DATA))
        self.assertEqual(self.recomputations(), before)
        self.expect(self.compute_md5(self.path("none")), 404)

    def test_joins_that_have_an_md5_at_once(self):
        parts, target = self.put_parts(), self.path("joined")
        digest = self.expect(self.join(parts, target), 201).headers["larder-digest"]
        # The MD5 is not postponed for a single part, for an object of up to 1 MiB, or unless the request
        # allows that.
        for chosen, later, data in ((parts[:1], True, PARTS[0]), (parts[2:] * 2, True, PARTS[2] * 2),
                                    (parts, False, DATA)):
            headers = self.expect(self.join(chosen, target, later), 204).headers
            self.assertEqual(headers["content-md5"], md5(data))
            self.expect_content(target, data)
        self.assertEqual(headers["larder-digest"], digest)

    def test_a_copy_of_a_pending_object_has_an_md5(self):
        path, _ = self.put_with_pending_md5()
        for checksum in ("-", md5(DATA)):
            response = self.expect(self.copy(path, checksum, self.path("copy")), 201, 204)
            self.assertEqual(response.headers["content-md5"], md5(DATA))

    def test_a_range_is_not_fetched_from_a_source_that_may_be_another_object(self):
        """The source has no MD5 to compare with. 502 means that the source cannot supply the object."""
        url = self.volume.url + self.put_with_pending_md5()[0]
        self.expect(self.copy(url, md5(b"other"), self.path("copy"), Range="1-2", Headers="request"), 502)

    def test_a_corrupt_part_is_refused(self):
        parts = self.put_parts()
        flip_in_file(self.volume.dir + parts[1][1], len(PARTS[1]) - 1)
        self.expect(self.join(parts, self.path("joined")), 422)
        self.expect_quarantine(parts[1][1])

    def test_a_corrupt_object_gets_no_md5(self):
        path, _ = self.put_with_pending_md5()
        flip_in_file(self.volume.dir + path, 4 * MIB)
        self.expect(self.compute_md5(path), 422)
        self.expect_quarantine(path)

    def test_lost_checksums_are_recomputed(self):
        path, _ = self.put_with_pending_md5()
        self.forget_checksums()
        self.expect_content(path, DATA)
        # Without block checksums, even a read of the first bytes checks the whole file.
        self.forget_checksums()
        flip_in_file(self.volume.dir + path, 4 * MIB)
        self.expect(self.request_as_master("GET", path, {"Range": "bytes=0-9"}), 404)
        self.expect_quarantine(path)

    def test_an_object_without_attributes_is_still_verified(self):
        path, _ = self.put_with_pending_md5()
        for name in os.listxattr(self.volume.dir + path):
            os.removexattr(self.volume.dir + path, name)
        self.expect_content(path, DATA)
        self.expect(self.compute_md5(path), 409)  # The file has neither an MD5 nor a digest.
        flip_in_file(self.volume.dir + path, 5)
        self.expect(self.request_as_master("GET", path), 404)

    def test_the_scrub_completes_the_md5(self):
        path, _ = self.put_with_pending_md5()
        self.expect(self.request_as_master("POST", "/admin/scrub"), 200, 202)
        wait_for("the object has its MD5",
                 lambda: self.request_as_master("HEAD", path).headers.get("content-md5") == md5(DATA))
        self.expect_content(path, DATA)
