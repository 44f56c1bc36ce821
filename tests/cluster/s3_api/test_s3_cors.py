"""The CORS rules of a bucket: what they allow, and how they replace the store's --cors."""
from access import basic, file_with
from harness import Cluster
from s3 import S3, S3Test, endpoint_of, texts, with_endpoint
from shards import ShardsTest, owner

ROOT = ("root", "the-secret-of-root")
APP, STOREWIDE = "https://app.test", "https://storewide.test"


def rule(origin, *methods, **more):
    items = [("AllowedOrigin", origin), *(("AllowedMethod", method) for method in methods), *more.items()]
    return "<CORSRule>%s</CORSRule>" % "".join("<%s>%s</%s>" % (name, value, name) for name, value in items)


def granted(response):
    """Returns the Access-Control headers, without that prefix."""
    return {name.removeprefix("access-control-"): value for name, value in response.headers.items()
            if name.startswith("access-control-")}


class CorsTest(S3Test):
    def configure(self, *rules, encoding="utf-8"):
        document = "<CORSConfiguration>%s</CORSConfiguration>" % "".join(rules)
        return self.s3.put(self.bucket, document.encode(encoding), cors="")

    def preflight(self, origin, method, headers=None, **query):
        fields = {"Origin": origin, "Access-Control-Request-Method": method,
                  "Access-Control-Request-Headers": headers}
        present = {name: value for name, value in fields.items() if value}
        return S3(self.s3.port).request("OPTIONS", self.bucket + "/k", None, present, **query)


class Rules(CorsTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with("%s %s admin\n" % ROOT), "--cors",
                                              STOREWIDE, "--s3-domain", "s3.example", volumes=1))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)

    def test_rules_replace_the_option_until_they_are_deleted(self):
        self.ok(self.s3.put(self.bucket + "/k", b"v", {"x-amz-meta-a": "1"}))
        self.assert_s3_error(self.s3.get(self.bucket, cors=""), 404, "NoSuchCORSConfiguration")

        self.ok(self.configure(rule(APP, "GET", "PUT", ID="first"), encoding="utf-16"))
        self.assertEqual(texts(self.s3.get(self.bucket, cors=""), "CORSRule/AllowedMethod"), ["GET", "PUT"])
        self.assert_s3_error(self.preflight(STOREWIDE, "GET"), 403, "AccessForbidden")
        self.assertEqual(granted(self.ok(self.s3.get(self.bucket + "/k", {"Origin": STOREWIDE}))), {})

        self.expect(self.s3.delete(self.bucket, cors=""), 204)
        self.ok(self.preflight(STOREWIDE, "GET"))
        self.expect(self.preflight(APP, "GET"), 403)

    def test_preflight_requests(self):
        self.ok(self.configure(rule("https://*.test", "PUT", AllowedHeader="x-amz-*", MaxAgeSeconds=30),
                               rule("*", "GET", "HEAD")))

        # A preflight request gets what the matching rule allows.
        self.assertEqual(granted(self.ok(self.preflight(APP, "PUT", "X-Amz-Date, x-amz-acl", Signature="x"))),
                         {"allow-origin": APP, "allow-methods": "PUT", "allow-credentials": "true",
                          "allow-headers": "X-Amz-Date, x-amz-acl", "max-age": "30"})
        self.assertEqual(granted(self.ok(self.preflight("null", "GET"))),
                         {"allow-origin": "*", "allow-methods": "GET, HEAD"})

        # An origin, method or header that no rule allows is refused.
        for request in ((APP + ".other", "PUT"), (APP, "DELETE"), (APP, "PUT", "x-amz-date,range"),
                        (APP, "GET", "range")):
            response = self.preflight(*request)
            self.assert_s3_error(response, 403, "AccessForbidden")
            self.assertEqual(granted(response), {})

        # A request without an origin or a method is malformed.
        for request in ((None, "GET"), (APP, None)):
            self.assert_s3_error(self.preflight(*request), 400, "BadRequest")

    def test_responses_and_errors(self):
        self.ok(self.configure(rule(APP, "GET", ExposeHeader="ETag")))
        key, origin = self.bucket + "/k", {"Origin": APP}
        # The rule does not allow PUT, so that response has no Access-Control headers.
        self.assertEqual(granted(self.ok(self.s3.put(key, b"v", origin))), {})
        self.assertIn("Origin", self.ok(self.s3.get(key)).headers["vary"])

        # Every response to an allowed request has the headers, even an error.
        hosted = endpoint_of(self.cluster.master, account=ROOT, host=self.bucket[1:] + ".s3.example")
        for response, status in ((self.s3.get(key, origin, expires=60), 200),
                                 (hosted.get("/k", origin), 200), (self.s3.get(self.bucket, origin), 200),
                                 (self.s3.get(key + "2", origin), 404),
                                 (self.s3.get(key + "\0", origin), 400),
                                 (endpoint_of(self.cluster.master).get(key, origin), 403)):
            self.assertEqual(granted(self.expect(response, status)),
                             {"allow-origin": APP, "allow-methods": "GET", "allow-credentials": "true",
                              "expose-headers": "ETag"})

    def test_rules_do_not_lend_a_password(self):
        """Only an origin of --cors may use the password that a browser has remembered."""
        self.ok(self.configure(rule(APP, "PUT"), rule(STOREWIDE, "PUT"), rule("null", "PUT")))
        self.assertNotIn("allow-credentials", granted(self.ok(self.preflight("null", "PUT"))))
        browser, password = endpoint_of(self.cluster.master), basic(":".join(ROOT))
        for origin, status in ((APP, 403), ("null", 403), (STOREWIDE, 200)):
            self.expect(browser.put(self.bucket + "/k", b"v", {"Origin": origin, **password}), status)

    def test_invalid_rules(self):
        # These have no rule, broken XML, no method, more than 100 rules, an unknown element, and a bad
        # number.
        for rules in ("", "<", rule(APP), rule(APP, "GET") * 101, rule(APP, "GET", Other="x"),
                      rule(APP, "GET", MaxAgeSeconds="soon")):
            self.assert_s3_error(self.configure(rules), 400, "MalformedXML")
        # These have an unsupported method, two wildcards, a list as the origin, and invalid headers to
        # expose.
        for rules in (rule(APP, "PATCH"), rule("*.*", "GET"), rule(APP + ", " + APP, "GET"),
                      rule(APP, "GET", ExposeHeader="a\nb: c"), rule(APP, "GET", ExposeHeader="*")):
            self.assert_s3_error(self.configure(rules), 400, "InvalidRequest")
        self.expect(self.configure(rule("x" * 70000, "GET")), 400)  # The document may have 64 KiB.
        self.assert_s3_error(self.s3.get(self.bucket, cors=""), 404, "NoSuchCORSConfiguration")


class Sharded(CorsTest, ShardsTest):
    def test_forwarded_requests(self):
        store = self.new_store(**with_endpoint(volumes=1))
        store.join([])  # This adds shard 2. All requests go to shard 1.
        self.use_new_bucket(store.master)
        self.assert_s3_error(self.preflight(APP, "PUT"), 403, "AccessForbidden")
        self.ok(self.configure(rule(APP, "PUT")))
        self.ok(self.preflight(APP, "PUT"))

        for shard in (1, 2):
            candidates = (f"{self.bucket}/{number}" for number in range(99))
            key = next(key for key in candidates if owner(key, [1, 2]) == shard)
            self.assertEqual(granted(self.ok(self.s3.put(key, b"v", {"Origin": APP})))["allow-origin"], APP)
