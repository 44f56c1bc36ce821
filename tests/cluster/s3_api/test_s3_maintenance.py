"""S3 reads survive bad replicas, and the native API has copies, relayed reads, sizes and CORS as S3 does."""
import os

from coding import needs_replicas
from harness import md5
from s3 import PART, S3Test, corrupt_start, files_of


class UpkeepTest(S3Test):
    def read_with_one_intact_replica(self, spoil):
        """Calls spoil() with two of the three files of a small object, and of a large one with the bytes
        PART. Checks four downloads of the small object, and returns the bodies of four of the large one."""
        cluster = self.start_s3_store()
        small = self.bucket + "/small"
        large = self.bucket + "/large"
        self.ok(self.s3.put(small, b"the value"))
        self.ok(self.s3.put(large, PART))
        for key in small, large:
            for path in files_of(cluster, key)[1:]:
                spoil(path)

        bodies = []
        for _ in range(4):
            self.assert_object(small, b"the value")
            response = self.ok(self.s3.get(large))
            bodies.append(response.body)
        return bodies

    @needs_replicas("spoils two of three files")
    def test_a_read_skips_missing_replicas(self):
        for body in self.read_with_one_intact_replica(spoil=os.remove):
            self.assertTrue(body == PART)

    @needs_replicas("spoils two of three files")
    def test_a_read_skips_truncated_replicas(self):
        for body in self.read_with_one_intact_replica(spoil=lambda path: os.truncate(path, 0)):
            self.assertTrue(body == PART)

    @needs_replicas("spoils two of three files")
    def test_a_read_never_returns_all_of_a_corrupt_replica(self):
        for body in self.read_with_one_intact_replica(spoil=corrupt_start):
            if body != PART:  # A large corrupt replica is noticed late, and breaks the response off.
                self.assertLess(len(body), len(PART))


class PlainTest(S3Test):
    def start_store_with_a_copy(self):
        """Returns a store in which the native API has stored /p/a, and copied it to /p/d/b."""
        cluster = self.start_s3_store(volumes=1)
        self.expect(cluster.put("/p/a", "value", Content_Type="a/b", Cache_Control="no-cache"), 201)
        self.expect(cluster.request("PUT", "/p/d/b", query="from=/p/a"), 201)
        return cluster

    def test_a_native_copy_does_not_overwrite_and_needs_an_ordinary_source(self):
        cluster = self.start_store_with_a_copy()
        internal_record = "/admin/s3/b" + self.bucket

        self.expect(cluster.request("PUT", "/p/d/b", query="from=/p/a"), 403)
        self.expect(cluster.request("PUT", "/p/c", query="from=/p/none"), 404)
        self.expect(cluster.request("PUT", "/p/c", query="from="), 400)
        self.expect(cluster.request("PUT", "/p/c", query="from=" + internal_record), 400)

        # The refused copies have stored nothing.
        self.assertEqual(cluster.list("/p/")["keys"], ["/p/a", "/p/d/b"])

    def test_a_relayed_get_has_the_headers_and_supports_conditions_and_ranges(self):
        cluster = self.start_store_with_a_copy()
        self.expect(cluster.request("GET", "/p/d/b", follow=False), 302)

        response = self.ok(cluster.request("GET", "/p/d/b", query="relay", follow=False))
        self.assertEqual(response.headers["content-type"], "a/b")
        self.assertEqual(response.headers["cache-control"], "no-cache")

        if_changed = {"If-None-Match": response.headers["etag"]}
        self.expect(cluster.request("GET", "/p/a", headers=if_changed, query="relay"), 304)

        last_bytes = cluster.request("GET", "/p/a", headers={"Range": "bytes=-2"}, query="relay")
        self.assertEqual(last_bytes.body, b"ue")

    def test_a_listing_with_sizes_has_pages_and_folders_but_no_refused_object(self):
        cluster = self.start_store_with_a_copy()
        self.expect(cluster.put("/p/empty", ""), 411)  # An empty object needs the header Larder-Empty.

        first_page = cluster.list("/p/", "list&sizes", delimiter="/", limit=1)
        [entry] = first_page["values"]
        self.assertEqual(entry["key"], "/p/a")
        self.assertEqual(entry["size"], len(b"value"))
        self.assertEqual(entry["md5"], md5(b"value"))

        second_page = cluster.list("/p/", "list&sizes", delimiter="/", start=first_page["next"])
        self.assertEqual(second_page, {"next": "", "values": [], "folders": ["/p/d/"]})

    def start_store_with_options(self):
        """Returns a store with --relay, --cors and --no-md5sum, and the key of its object b"value"."""
        cluster = self.start_s3_store("--relay", "--cors", "https://app.example/", "--no-md5sum", volumes=1)
        key = self.bucket + "/k"
        self.expect(cluster.put(key, "value"), 201)
        return cluster, key

    def test_with_relay_a_client_gets_a_redirect_only_on_request(self):
        cluster, key = self.start_store_with_options()

        self.assertEqual(cluster.request("GET", key, follow=False).body, b"value")
        self.expect(cluster.request("GET", key, query="redirect", follow=False), 302)

    def test_with_no_md5sum_a_hyphen_keeps_clients_from_taking_the_etag_for_an_md5(self):
        _, key = self.start_store_with_options()

        self.assertIn("-", self.s3.head(key).headers["etag"])

    def test_both_apis_allow_only_the_exact_origin_of_cors(self):
        cluster, key = self.start_store_with_options()

        for api in (cluster, self.s3):
            for method in ("OPTIONS", "GET"):
                response = self.ok(api.request(method, key, None, {"Origin": "https://app.example"}))
                self.assertEqual(response.headers.get("access-control-allow-origin"), "https://app.example")

            # A GET from another origin succeeds, but a browser withholds the response from the page.
            for method, status in (("OPTIONS", 403), ("GET", 200)):
                response = self.expect(api.request(method, key, None, {"Origin": "https://app.exam"}), status)
                self.assertNotIn("access-control-allow-origin", response.headers)
