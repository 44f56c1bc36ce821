"""The native API stores the headers that a PUT names, or refuses it. A 400 names its cause."""
from harness import ClusterTest, Raw, curl


class StoredHeadersTest(ClusterTest):
    OPTIONS = {"volumes": 1, "replicas": 1}

    def put_raw(self, key, lines, body="v"):
        request = "PUT %s HTTP/1.1\r\n%s\r\n%s" % (key, "".join(line + "\r\n" for line in lines), body)
        with Raw(self.cluster.port) as connection:
            return connection.send(request.encode()).answer("PUT")

    def headers_of(self, key):
        headers = self.expect(self.cluster.get(key), 200).headers
        return [headers.get(name) for name in ("content-type", "cache-control", "content-language")]

    def test_a_copy_takes_the_headers_of_the_request(self):
        cluster, source = self.cluster, self.key()
        self.expect(cluster.put(source, "v", Content_Type="text/css", Cache_Control="public",
                                Content_Language="de"), 201)
        query = "from=" + source  # This makes a PUT a copy.

        # The request's headers replace those of the source, and the others are inherited.
        self.expect(cluster.request("PUT", "/new", b"",
                                    {"Content-Type": "image/png", "cache-control": "private"},
                                    query), 201)
        self.assertEqual(self.headers_of("/new"), ["image/png", "private", "de"])

        # The Content-Type that curl adds to an empty form replaces nothing.
        self.expect(curl("-X", "PUT", "-d", "", cluster.key_url("/same", query)), 201)
        self.assertEqual(self.headers_of("/same"), ["text/css", "public", "de"])

        # The limits on the size of headers apply to a copy too. Content-Type may have 255 bytes. The stored
        # headers may have 2,048 together, which the first request exceeds only with the inherited ones.
        self.expect(cluster.request("PUT", "/none", b"", {"Content-Disposition": "x" * 2020}, query), 431)
        self.expect(cluster.request("PUT", "/none", b"", {"Content-Type": "x" * 256}, query), 431)
        self.expect(cluster.get("/none"), 404)

    def test_a_type_that_is_too_long(self):
        cluster, key = self.cluster, self.key()
        # The limit is 255 bytes.
        self.assertIn(b"Content-Type",
                      self.expect(cluster.put(key, "v", Content_Type="a/" + "b" * 254), 431).body)
        self.expect(cluster.put(key, "v", Content_Type="a/" + "b" * 253), 201)
        self.assertEqual(self.headers_of(key)[0], "a/" + "b" * 253)

    def test_repeated_lines_are_all_stored(self):
        self.expect(self.put_raw("/lines", ["Host: a", "Content-Length: 1", "Cache-Control: max-age=60",
                                            "Cache-Control: private"]), 201)
        self.assertEqual(self.headers_of("/lines")[1], "max-age=60, private")

    def test_a_malformed_request_is_told_why(self):
        for lines, cause in (
                (["Host: a", "Content-Length: 1", "Content-Length: 1"], "more than one Content-Length"),
                (["Host: a", "Content-Length: +1"], "Content-Length is not a number"),
                (["Host: a", "Content-Length: 1", "Transfer-Encoding: chunked"], "Transfer-Encoding"),
                (["Host: a", "Host: b"], "one Host"),
                (["Content-Length: 1"], "one Host"),
                (["Host: a", "Bad name: 1"], "header line")):
            self.assertIn(cause, self.expect(self.put_raw("/malformed", lines), 400).body.decode())
        self.assertIn(b"percent-encode", self.expect(self.put_raw("/a b", ["Host: a"]), 400).body)
