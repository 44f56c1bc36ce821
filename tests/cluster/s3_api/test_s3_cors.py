"""The CORS rules of a bucket: what they allow, and how they replace the store's --cors."""
from access import basic, file_with
from harness import Cluster
from s3 import S3, S3Test, endpoint_of, texts, with_endpoint
from shards import ShardsTest, owner

ROOT = ("root", "the-secret-of-root")
APP = "https://app.test"
STOREWIDE = "https://storewide.test"  # The shared store has this origin in --cors.


def rule(origin, *methods, **other_elements):
    elements = [f"<AllowedOrigin>{origin}</AllowedOrigin>"]
    elements += [f"<AllowedMethod>{method}</AllowedMethod>" for method in methods]
    elements += [f"<{name}>{value}</{name}>" for name, value in other_elements.items()]
    return "<CORSRule>%s</CORSRule>" % "".join(elements)


def granted(response):
    """Returns the Access-Control headers, without that prefix."""
    return {name.removeprefix("access-control-"): value for name, value in response.headers.items()
            if name.startswith("access-control-")}


class CorsTest(S3Test):
    def configure(self, *rules, encoding="utf-8"):
        document = "<CORSConfiguration>%s</CORSConfiguration>" % "".join(rules)
        return self.s3.put(self.bucket, document.encode(encoding), cors="")

    def preflight(self, origin, method, headers=None, **query):
        """Asks, as a browser does, whether a page from `origin` may send a request with these headers."""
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
        configuration = self.s3.get(self.bucket, cors="")
        self.assertEqual(texts(configuration, "CORSRule/AllowedMethod"), ["GET", "PUT"])
        self.assert_s3_error(self.preflight(STOREWIDE, "GET"), 403, "AccessForbidden")
        download = self.ok(self.s3.get(self.bucket + "/k", {"Origin": STOREWIDE}))
        self.assertEqual(granted(download), {})

        self.expect(self.s3.delete(self.bucket, cors=""), 204)
        self.ok(self.preflight(STOREWIDE, "GET"))
        self.expect(self.preflight(APP, "GET"), 403)

    def allow_put_from_test_domains_and_reads_from_anywhere(self):
        self.ok(self.configure(rule("https://*.test", "PUT", AllowedHeader="x-amz-*", MaxAgeSeconds=30),
                               rule("*", "GET", "HEAD")))

    def test_a_preflight_request_gets_what_the_matching_rule_allows(self):
        self.allow_put_from_test_domains_and_reads_from_anywhere()

        # The signature in the query, as in a presigned URL, is not verified.
        for_put = self.ok(self.preflight(APP, "PUT", headers="X-Amz-Date, x-amz-acl", Signature="x"))
        self.assertEqual(granted(for_put),
                         {"allow-origin": APP, "allow-methods": "PUT", "allow-credentials": "true",
                          "allow-headers": "X-Amz-Date, x-amz-acl", "max-age": "30"})

        for_get = self.ok(self.preflight("null", "GET"))
        self.assertEqual(granted(for_get), {"allow-origin": "*", "allow-methods": "GET, HEAD"})

    def test_a_preflight_request_that_no_rule_allows_is_refused(self):
        self.allow_put_from_test_domains_and_reads_from_anywhere()

        responses = {
            "another origin": self.preflight(APP + ".other", "PUT"),
            "another method": self.preflight(APP, "DELETE"),
            "one header that is not allowed": self.preflight(APP, "PUT", headers="x-amz-date,range"),
            "a rule without headers": self.preflight(APP, "GET", headers="range"),
        }

        for case, response in responses.items():
            with self.subTest(case):
                self.assert_s3_error(response, 403, "AccessForbidden")
                self.assertEqual(granted(response), {})

    def test_a_preflight_request_needs_an_origin_and_a_method(self):
        self.allow_put_from_test_domains_and_reads_from_anywhere()

        self.assert_s3_error(self.preflight(origin=None, method="GET"), 400, "BadRequest")
        self.assert_s3_error(self.preflight(origin=APP, method=None), 400, "BadRequest")

    def test_every_response_to_an_allowed_request_has_the_headers_even_an_error(self):
        def assert_granted(response, status):
            self.expect(response, status)
            self.assertEqual(granted(response), {"allow-origin": APP, "allow-methods": "GET",
                                                 "allow-credentials": "true", "expose-headers": "ETag"})

        self.ok(self.configure(rule(APP, "GET", ExposeHeader="ETag")))
        key = self.bucket + "/k"
        origin = {"Origin": APP}
        hosted = endpoint_of(self.cluster.master, account=ROOT, host=self.bucket[1:] + ".s3.example")
        anonymous = endpoint_of(self.cluster.master)

        # The rule does not allow PUT. Responses depend on the origin, so they must say so to caches.
        upload = self.ok(self.s3.put(key, b"v", origin))
        self.assertEqual(granted(upload), {})
        without_origin = self.ok(self.s3.get(key))
        self.assertIn("Origin", without_origin.headers["vary"])

        assert_granted(self.s3.get(key, origin, expires=60), 200)
        assert_granted(hosted.get("/k", origin), 200)
        assert_granted(self.s3.get(self.bucket, origin), 200)
        assert_granted(self.s3.get(key + "2", origin), 404)
        assert_granted(self.s3.get(key + "\0", origin), 400)
        assert_granted(anonymous.get(key, origin), 403)

    def test_only_an_origin_of_the_option_may_use_a_password_that_a_browser_remembers(self):
        self.ok(self.configure(rule(APP, "PUT"), rule(STOREWIDE, "PUT"), rule("null", "PUT")))
        browser = endpoint_of(self.cluster.master)
        password = basic(":".join(ROOT))

        preflight = self.ok(self.preflight("null", "PUT"))
        self.assertNotIn("allow-credentials", granted(preflight))
        for origin, status in ((APP, 403), ("null", 403), (STOREWIDE, 200)):
            self.expect(browser.put(self.bucket + "/k", b"v", {"Origin": origin, **password}), status)

    def test_invalid_rules_are_refused_and_not_stored(self):
        malformed = {
            "no rule": "",
            "broken XML": "<",
            "no method": rule(APP),
            "more than 100 rules": rule(APP, "GET") * 101,
            "an unknown element": rule(APP, "GET", Other="x"),
            "a bad number": rule(APP, "GET", MaxAgeSeconds="soon"),
        }
        invalid = {
            "an unsupported method": rule(APP, "PATCH"),
            "two wildcards": rule("*.*", "GET"),
            "a list as the origin": rule(APP + ", " + APP, "GET"),
            "a line break in an exposed header": rule(APP, "GET", ExposeHeader="a\nb: c"),
            "a wildcard as an exposed header": rule(APP, "GET", ExposeHeader="*"),
        }

        for case, rules in malformed.items():
            with self.subTest(case):
                self.assert_s3_error(self.configure(rules), 400, "MalformedXML")
        for case, rules in invalid.items():
            with self.subTest(case):
                self.assert_s3_error(self.configure(rules), 400, "InvalidRequest")
        self.expect(self.configure(rule("x" * 70000, "GET")), 400)  # The document may have 64 KiB.

        self.assert_s3_error(self.s3.get(self.bucket, cors=""), 404, "NoSuchCORSConfiguration")


class Sharded(CorsTest, ShardsTest):
    def test_the_rules_apply_to_the_keys_of_every_shard(self):
        store = self.new_store(**with_endpoint(volumes=1))
        store.join([])  # This adds shard 2. All requests go to shard 1.
        self.use_new_bucket(store.master)
        self.assert_s3_error(self.preflight(APP, "PUT"), 403, "AccessForbidden")
        self.ok(self.configure(rule(APP, "PUT")))
        self.ok(self.preflight(APP, "PUT"))

        for shard in (1, 2):
            candidates = (f"{self.bucket}/{number}" for number in range(99))
            key = next(key for key in candidates if owner(key, [1, 2]) == shard)
            response = self.ok(self.s3.put(key, b"v", {"Origin": APP}))
            self.assertEqual(granted(response)["allow-origin"], APP)
