"""A web page of another site cannot change a store that has no access keys."""
from harness import Cluster, fetch
from s3 import S3Test, endpoint_of, with_endpoint

FOREIGN, ALLOWED = "https://other.test", "https://app.test"
FORM = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nk\r\n'
        b'--B\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\ncontent\r\n--B--\r\n')


class OpenStore(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--cors", ALLOWED, volumes=1))

    def submit(self, origin, headers=None, **query):
        headers = {"Content-Type": "multipart/form-data; boundary=B", "Origin": origin, **(headers or {})}
        return endpoint_of(self.cluster.master).request("POST", self.b, FORM, headers, **query)

    def test_forms(self):
        self.enter(self.cluster.master)
        for origin in FOREIGN, "null":
            self.assertIn(b"--cors", self.expect(self.submit(origin), 403).body)
        self.expect(self.submit(FOREIGN, AWSAccessKeyId="a", Signature="b", Expires="9999999999"), 403)
        self.expect(self.s3.get(self.b + "/k"), 404)

        for origin in ALLOWED, "http://localhost:5173":
            self.expect(self.submit(origin), 204)
        self.expect(self.submit(FOREIGN, {"Sec-Fetch-Site": "same-origin"}), 204)

        self.assertEqual(self.cluster.larder("bucket", self.b[1:], "--cors", FOREIGN).returncode, 0)
        self.expect(self.submit(FOREIGN), 204)

    def test_the_native_api_and_the_volumes(self):
        for url in self.cluster.url + "/admin/repair", self.cluster.volumes[0].url + "/admin/batch":
            self.expect(fetch("POST", url, b"", {"Origin": FOREIGN}), 403)

        self.expect(fetch("PUT", self.cluster.url + "/k", b"a", {"Origin": ALLOWED}), 201)
        self.expect(fetch("GET", self.cluster.url + "/k?relay", None, {"Origin": FOREIGN}), 200)
