"""A web page of another site cannot change a store that has no access keys.

A browser names the page's site in the header Origin. In DNS rebinding, a site points its own host name at the
store, so that Origin and Host agree. use_new_bucket() creates `self.bucket`, and the S3 client `self.s3`.
"""
from harness import Cluster, fetch, raw
from s3 import S3Test, endpoint_of, with_endpoint
from supervised import ServerTest

FOREIGN = "https://other.test"
ALLOWED = "https://app.example"  # The store names this origin in --cors.
# A browser sends these headers after DNS rebinding has pointed a page's host name at the store.
REBOUND = {"Host": "other.example", "Connection": "keep-alive", "Accept-Language": "en"}
FORM = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nk\r\n'
        b'--B\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\ncontent\r\n--B--\r\n')


def send_exact_headers(server, method, target, headers):
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return raw(server.port, f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode())


class OpenStore(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--cors", ALLOWED, volumes=1))

    def submit(self, origin, headers=None, **query):
        """Uploads FORM, which stores the key "k", as a page from that origin would."""
        headers = {"Content-Type": "multipart/form-data; boundary=B", "Origin": origin, **(headers or {})}
        return endpoint_of(self.cluster.master).request("POST", self.bucket, FORM, headers, **query)

    def test_a_form_from_a_foreign_page_stores_nothing(self):
        self.use_new_bucket(self.cluster.master)

        # Any page can make its origin "null".
        for origin in FOREIGN, "null":
            refusal = self.expect(self.submit(origin), 403)
            self.assertIn(b"--cors", refusal.body)
        # A signature in the URL does not help, because a store without access keys cannot check it.
        self.expect(self.submit(FOREIGN, AWSAccessKeyId="a", Signature="b", Expires="9999999999"), 403)

        self.expect(self.s3.get(self.bucket + "/k"), 404)

    def test_a_form_from_an_allowed_a_local_or_the_stores_own_page_is_accepted(self):
        self.use_new_bucket(self.cluster.master)

        self.expect(self.submit(ALLOWED), 204)
        self.expect(self.submit("http://localhost:5173"), 204)
        self.expect(self.submit(FOREIGN, {"Sec-Fetch-Site": "same-origin"}), 204)

    def test_a_buckets_cors_setting_can_allow_a_foreign_form(self):
        self.use_new_bucket(self.cluster.master)

        self.cluster.run_larder("bucket", self.bucket.removeprefix("/"), "--cors", FOREIGN)

        self.expect(self.submit(FOREIGN), 204)

    def test_the_native_api_and_the_volumes_refuse_changes_from_a_foreign_page(self):
        for url in self.cluster.url + "/admin/repair", self.cluster.volumes[0].url + "/admin/batch":
            self.expect(fetch("POST", url, b"", {"Origin": FOREIGN}), 403)

        # An allowed page may write, and a read is not refused. With ?relay, the master does not redirect.
        self.expect(fetch("PUT", self.cluster.url + "/k", b"a", {"Origin": ALLOWED}), 201)
        self.expect(fetch("GET", self.cluster.url + "/k?relay", None, {"Origin": FOREIGN}), 200)

    def test_a_page_that_points_its_own_name_at_the_store_is_refused(self):
        self.use_new_bucket(self.cluster.master)
        key = self.bucket + "/k"
        self.expect(self.s3.put(key, b"private"), 200)

        # An Authorization header would pass the check of the origin, so only the host name is left to refuse.
        change = {**REBOUND, "Origin": "http://other.example", "Authorization": "AWS a:b"}
        for method, headers in ("GET", REBOUND), ("DELETE", change):
            refusal = self.expect(self.s3.request(method, key, fields=headers), 403)
            self.assertIn(b"host name", refusal.body)
            for server in self.cluster.master, self.cluster.volumes[0]:
                self.expect(send_exact_headers(server, method, key, headers), 403)
        self.assertEqual(self.s3.get(key).body, b"private")

    def test_other_clients_may_use_a_public_name(self):
        # The store suspects only a direct request from a browser without TLS. Such a request has "Connection:
        # keep-alive" and a header such as Accept-Language, but no Sec-Fetch-Mode.
        clients = {"a program": {"Host": "other.example", "Connection": "keep-alive"},
                   "a proxy": {**REBOUND, "Connection": "close"},
                   "a tunnel with TLS": {**REBOUND, "Sec-Fetch-Mode": "cors"},
                   "a name in --cors": {**REBOUND, "Host": "app.example:3000"}}
        for client, headers in clients.items():
            with self.subTest(client):
                self.expect(send_exact_headers(self.cluster.master, "GET", "/?list", headers), 200)


class NamedStore(ServerTest):
    def test_a_browser_may_use_the_names_of_the_store(self):
        store = self.local_machine(tls=False)  # Only an open store without TLS checks the name.
        store.start("data", "--name", "files.example,photos.example")
        self.expect(store.s3().put("/docs"), 200)

        def put_from_page_at(name):
            return store.s3().put("/docs/a", b"", {**REBOUND, "Host": name, "Origin": "http://" + name})

        self.expect(put_from_page_at("photos.example"), 200)
        self.expect(put_from_page_at("other.example"), 403)
