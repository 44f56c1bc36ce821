"""A volume server copies objects and joins parts by their block checksums, and adds an MD5 later.

A volume keeps a checksum for each block of a file, and the "digest" is a hash of those checksums. A join
concatenates the parts of a multipart upload. It may leave the MD5 "pending", and the digest then identifies
the content.

The tests send their requests straight to the volume server, with the helpers of VolumeTest:

    put(name, data)            stores a file with the header x-amz-meta-from, and returns its path
    copy(source, md5, target)  sends x-amz-meta-to and the type text/plain; a keyword NAME becomes the
                               header Larder-Copy-NAME
    put_with_pending_md5()     joins PARTS into DATA, and returns the path and the digest
    recomputations()           counts how often the server has had to compute a file's checksums again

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
UNKNOWN_MD5 = "-"


class SharedVolumeTest(VolumeTest):
    OPTIONS = {"volumes": 1}

    def setUp(self):
        # The tests share a second volume, which the first test starts.
        if len(self.cluster.volumes) == 1:
            self.start_volume(self.cluster)
        self.volume = self.cluster.volumes[1]


class CopyTest(SharedVolumeTest):
    def assert_has_the_headers_of_the_request(self, headers):
        self.assertEqual(headers.get("x-amz-meta-to"), "copy")
        self.assertNotIn("x-amz-meta-from", headers)

    def test_a_copy_has_the_headers_of_the_request(self):
        before = self.recomputations()

        for size in (0, 1000, MIB, len(DATA)):
            data = DATA[:size]
            source = self.put(f"source{size}", data)
            copies = {"same disk, known MD5": (self.path(f"copy{size}"), md5(data)),
                      "other disk, unknown MD5": ("/sv01" + self.path(f"copy{size}"), UNKNOWN_MD5)}
            for case, (target, source_md5) in copies.items():
                with self.subTest(case, size=size):
                    response = self.expect(self.copy(source, source_md5, target), 201)

                    self.assertEqual(response.headers["content-md5"], md5(data))
                    headers = self.expect_content(target, data).headers
                    self.assert_has_the_headers_of_the_request(headers)
                    self.assertEqual(headers.get("content-type"), "text/plain")
                    self.assertEqual(headers.get("content-md5"), md5(data))
                    self.assertEqual(os.stat(self.volume.dir + target).st_nlink, 1)  # It is no hard link.

        # None of the copies made the server compute checksums again.
        self.assertEqual(self.recomputations(), before)

    def put_sources(self):
        """Stores a large and a small file, and returns their content by path and by URL. Given a URL, the
        server fetches the source as it would from another server."""
        sources = {}
        for data in (DATA, DATA[:BLOCK + 9]):
            path = self.put(f"source{len(data)}", data)
            sources[path] = data
            sources[self.volume.url + path] = data
        return sources

    def test_a_range_is_copied_from_this_and_another_server(self):
        target = self.path("copy")
        for source, data in self.put_sources().items():
            last = len(data) - 1
            ranges = {"the first byte": (0, 0),
                      "everything": (0, last),
                      "all but the first byte": (1, last),
                      "from the second block to the last byte but one": (BLOCK, last - 1),
                      "the last byte": (last, last)}
            for case, (first, end) in ranges.items():
                with self.subTest(case, source=source):
                    response = self.copy(source, md5(data), target, Range=f"{first}-{end}", Headers="request")

                    self.expect(response, 201, 204)
                    self.assertEqual(response.headers["content-md5"], md5(data[first:end + 1]))
                    self.expect_content(target, data[first:end + 1])

    def test_an_invalid_range_is_refused(self):
        target = self.path("copy")
        for source, data in self.put_sources().items():
            ranges = {"ends one byte too late": (f"0-{len(data)}", 416),
                      "begins after the end": ("9999999-9999999", 416),
                      "reversed": ("2-1", 400),
                      "no end": ("5", 400),
                      "no beginning": ("-5", 400),
                      "three numbers": ("1-2-3", 400)}
            for case, (text, status) in ranges.items():
                with self.subTest(case, source=source):
                    self.expect(self.copy(source, md5(data), target, Range=text, Headers="request"), status)

    def test_a_range_of_a_source_with_another_md5_is_refused(self):
        for source in self.put_sources():
            response = self.copy(source, md5(b"other"), self.path("copy"), Range="1-2", Headers="request")
            self.expect(response, 422)

    def test_another_key_on_another_server(self):
        url = self.volume.url + self.put("source", DATA)
        target = self.path("copy")

        # A URL may name another key only with "Larder-Copy-Headers: request".
        self.expect(self.copy(url, md5(DATA), target), 400)
        self.expect(self.copy(url, md5(b"other"), target, Headers="request"), 422)
        self.expect(self.copy(url, md5(DATA), target, Headers="request"), 201)

        headers = self.expect_content(target, DATA).headers
        self.assert_has_the_headers_of_the_request(headers)

    def test_a_missing_or_different_source(self):
        target = self.path("copy")
        missing = self.path("none")
        different = self.put("source", b"text")

        self.expect(self.copy(missing, md5(DATA), target), 404)
        self.expect(self.copy(different, md5(DATA), target), 422)
        # The volume's own files are no objects.
        self.expect(self.copy("/.larder/id", UNKNOWN_MD5, target), 400)

        self.expect(self.request_as_master("HEAD", target), 404)

    def test_a_source_without_checksums(self):
        source = self.put("source", DATA)
        target = self.path("copy")

        # The complete file can be copied.
        self.forget_checksums()
        self.expect(self.copy(source, md5(DATA), target), 201, 204)
        self.expect_content(target, DATA)

        # So can a range.
        self.forget_checksums()
        self.expect(self.copy(source, md5(DATA), target, Range=f"7-{2 * MIB}"), 201, 204)
        self.expect_content(target, DATA[7:2 * MIB + 1])

    def corrupt_and_assert_no_copy_is_served(self, source, data):
        flip_in_file(self.volume.dir + source, 500)
        target = self.path("copy")

        # A file system that shares blocks makes the copy without reading the source, and responds with 201.
        response = self.expect(self.copy(source, md5(data), target), 422, 201)

        if response.status == 422:
            self.expect_quarantine(source)
        self.expect(self.request_as_master("GET", target), 404)

    def test_no_copy_of_a_small_corrupt_file_is_served(self):
        data = DATA[:999]
        source = self.put("small", data)
        self.corrupt_and_assert_no_copy_is_served(source, data)

    def test_no_copy_of_a_large_corrupt_file_is_served(self):
        source = self.put("large", DATA)
        self.corrupt_and_assert_no_copy_is_served(source, DATA)

    def test_no_copy_of_a_corrupt_file_without_checksums_is_served(self):
        source = self.put("old", DATA)
        self.forget_checksums()
        self.corrupt_and_assert_no_copy_is_served(source, DATA)


class LateMd5Test(SharedVolumeTest):
    def test_a_pending_object_is_read_listed_and_completed(self):
        before = self.recomputations()
        path, digest = self.put_with_pending_md5()

        # A GET reports the MD5 as pending.
        headers = self.expect_content(path, DATA).headers
        self.assertEqual(headers.get("larder-md5"), "pending")
        self.assertEqual(headers.get("larder-digest"), digest)
        self.assertEqual(headers.get("larder-verified"), "blocks")
        self.assertNotIn("content-md5", headers)

        # So does the listing, and neither of them computes it.
        listing = self.expect(self.request_as_master("GET", os.path.dirname(path) + "/?meta"), 200)
        (entry,) = [entry for entry in json.loads(listing.body) if entry["name"] == os.path.basename(path)]
        self.assertIs(entry["pending"], True)
        self.assertEqual(entry["digest"], digest)
        self.assertIsNone(entry.get("md5"))
        self.assertEqual(self.recomputations(), before)

        # Concurrent requests for the MD5 all get it.
        with ThreadPoolExecutor(max_workers=4) as pool:
            for response in pool.map(self.compute_md5, [path] * 4):
                self.expect(response, 200)
                self.assertEqual(response.headers["content-md5"], md5(DATA))
                self.assertEqual(response.headers["larder-digest"], digest)

        # The MD5 is now stored, and is not computed again.
        before = self.recomputations()
        response = self.expect(self.compute_md5(path), 200)
        self.assertEqual(response.headers["content-md5"], md5(DATA))
        headers = self.expect_content(path, DATA).headers
        self.assertEqual(headers["content-md5"], md5(DATA))
        self.assertNotIn("larder-md5", headers)
        self.assertEqual(self.recomputations(), before)

        # The parts are unchanged.
        for number, data in enumerate(PARTS):
            self.expect_content(self.path("part%d" % number), data)

    def test_the_md5_of_another_replica_is_stored_without_hashing(self):
        path, digest = self.put_with_pending_md5()
        before = self.recomputations()

        def offer_md5(value, for_digest):
            return self.request_as_master("POST", path, {"Larder-MD5": value, "Larder-Digest": for_digest})

        # An MD5 must be valid, and must come with the file's digest.
        self.expect(self.request_as_master("POST", path, {"Larder-MD5": md5(DATA)}), 400)
        self.expect(offer_md5("soon", for_digest=digest), 400)
        self.expect(offer_md5(md5(DATA), for_digest=md5(DATA)), 422)
        self.expect(offer_md5(md5(DATA), for_digest=digest), 200)

        # The stored MD5 may be repeated, even in upper case, but not contradicted.
        self.expect(offer_md5(md5(DATA).upper(), for_digest=digest), 200)
        self.expect(offer_md5(md5(b"other"), for_digest=digest), 422)

        self.assertEqual(self.expect_content(path, DATA).headers["content-md5"], md5(DATA))
        self.assertEqual(self.recomputations(), before)

    def test_a_missing_file_has_no_md5(self):
        self.expect(self.compute_md5(self.path("none")), 404)

    def test_some_joins_have_an_md5_at_once(self):
        parts = self.put_parts()
        large_part, _, small_part = parts
        target = self.path("joined")
        digest = self.expect(self.join(parts, target, later=True), 201).headers["larder-digest"]

        def assert_replaced_with_md5(response, data):
            self.expect(response, 204)
            self.assertEqual(response.headers["content-md5"], md5(data))
            self.expect_content(target, data)

        # The MD5 is not postponed for a single part.
        response = self.join([large_part], target, later=True)
        assert_replaced_with_md5(response, PARTS[0])

        # It is not postponed for an object of up to 1 MiB.
        response = self.join([small_part, small_part], target, later=True)
        assert_replaced_with_md5(response, PARTS[2] * 2)

        # It is not postponed unless the request allows that. The digest is the same either way.
        response = self.join(parts, target, later=False)
        assert_replaced_with_md5(response, DATA)
        self.assertEqual(response.headers["larder-digest"], digest)

    def test_a_copy_of_a_pending_object_has_an_md5(self):
        path, _ = self.put_with_pending_md5()

        for source_md5 in (UNKNOWN_MD5, md5(DATA)):
            response = self.expect(self.copy(path, source_md5, self.path("copy")), 201, 204)
            self.assertEqual(response.headers["content-md5"], md5(DATA))

    def test_a_range_is_not_fetched_from_a_source_that_may_be_another_object(self):
        """The source has no MD5 to compare with. 502 means that the source cannot supply the object."""
        path, _ = self.put_with_pending_md5()
        url = self.volume.url + path

        self.expect(self.copy(url, md5(b"other"), self.path("copy"), Range="1-2", Headers="request"), 502)

    def test_a_corrupt_part_is_refused(self):
        parts = self.put_parts()
        _, second_path = parts[1]
        last_byte = len(PARTS[1]) - 1
        flip_in_file(self.volume.dir + second_path, last_byte)

        self.expect(self.join(parts, self.path("joined")), 422)
        self.expect_quarantine(second_path)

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
