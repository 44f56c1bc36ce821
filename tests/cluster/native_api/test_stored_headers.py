"""The native API stores the headers that a PUT names, or refuses the PUT and says why.

self.key() returns an unused key. The keyword arguments of put() are headers, with "_" for "-". A PUT with
?from=KEY is a copy.
"""
from harness import ClusterTest, Raw, curl

SOURCE_HEADERS = {"content-type": "text/css", "cache-control": "public", "content-language": "de"}
TYPE_LIMIT = 255  # the most bytes in a Content-Type


class StoredHeadersTest(ClusterTest):
    OPTIONS = {"volumes": 1, "replicas": 1}

    def put_raw(self, target, headers):
        """Sends a PUT of one byte, with exactly these header lines."""
        head = "\r\n".join([f"PUT {target} HTTP/1.1", *headers])
        with Raw(self.cluster.port) as connection:
            connection.send(f"{head}\r\n\r\nv".encode())
            return connection.answer("PUT")

    def put_source(self):
        """Stores an object with SOURCE_HEADERS, and returns its key."""
        key = self.key()
        self.expect(self.cluster.request("PUT", key, b"v", SOURCE_HEADERS), 201)
        return key

    def copy(self, source, target, headers):
        return self.cluster.request("PUT", target, b"", headers, query="from=" + source)

    def assert_has_headers(self, key, expected):
        response = self.expect(self.cluster.get(key), 200)
        for name, value in expected.items():
            self.assertEqual(response.headers.get(name), value, name)

    def test_a_copy_takes_the_headers_of_the_request_and_inherits_the_others(self):
        source = self.put_source()

        response = self.copy(source, "/new", {"Content-Type": "image/png", "cache-control": "private"})

        self.expect(response, 201)
        self.assert_has_headers(
            "/new", {"content-type": "image/png", "cache-control": "private", "content-language": "de"})

    def test_a_copy_ignores_the_type_that_curl_adds_to_an_empty_form(self):
        source = self.put_source()

        self.expect(curl("-X", "PUT", "-d", "", self.cluster.key_url("/same", "from=" + source)), 201)

        self.assert_has_headers("/same", SOURCE_HEADERS)

    def test_the_limits_on_headers_apply_to_a_copy(self):
        source = self.put_source()

        # The stored headers may have 2,048 bytes together. This one exceeds that only with the inherited.
        self.expect(self.copy(source, "/none", {"Content-Disposition": "x" * 2020}), 431)
        self.expect(self.copy(source, "/none", {"Content-Type": "x" * (TYPE_LIMIT + 1)}), 431)

        self.expect(self.cluster.get("/none"), 404)

    def test_a_content_type_may_have_at_most_255_bytes(self):
        key = self.key()
        longest = "a/".ljust(TYPE_LIMIT, "b")

        refusal = self.cluster.put(key, "v", Content_Type=longest + "b")
        self.expect(refusal, 431)
        self.assertIn(b"Content-Type", refusal.body)

        self.expect(self.cluster.put(key, "v", Content_Type=longest), 201)
        self.assert_has_headers(key, {"content-type": longest})

    def test_repeated_lines_are_all_stored(self):
        headers = ["Host: a", "Content-Length: 1", "Cache-Control: max-age=60", "Cache-Control: private"]

        self.expect(self.put_raw("/lines", headers), 201)

        self.assert_has_headers("/lines", {"cache-control": "max-age=60, private"})

    def test_a_request_with_malformed_headers_is_told_why(self):
        cases = (
            # the header lines, and the cause that the response must name
            (["Host: a", "Content-Length: 1", "Content-Length: 1"], "more than one Content-Length"),
            (["Host: a", "Content-Length: +1"], "Content-Length is not a number"),
            (["Host: a", "Content-Length: 1", "Transfer-Encoding: chunked"], "Transfer-Encoding"),
            (["Host: a", "Host: b"], "one Host"),
            (["Content-Length: 1"], "one Host"),
            (["Host: a", "Bad name: 1"], "header line"),
        )
        for headers, cause in cases:
            with self.subTest(headers):
                refusal = self.put_raw("/malformed", headers)

                self.expect(refusal, 400)
                self.assertIn(cause, refusal.body.decode())

    def test_a_path_with_a_space_is_told_to_use_percent_encoding(self):
        refusal = self.put_raw("/a b", ["Host: a"])

        self.expect(refusal, 400)
        self.assertIn(b"percent-encode", refusal.body)
