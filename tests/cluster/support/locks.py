"""Requests and checks for buckets with object lock."""
from s3 import S3Test, endpoint_of, texts

BYPASS = {"x-amz-bypass-governance-retention": "true"}
MODE, UNTIL, HOLD = ("x-amz-object-lock-" + name for name in ("mode", "retain-until-date", "legal-hold"))
EARLY, LATE = "2140-01-01T00:00:00.000Z", "2141-01-01T00:00:00.000Z"


def configuration(retention=""):
    rule = "<Rule><DefaultRetention>%s</DefaultRetention></Rule>" % retention if retention else ""
    return ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>%s"
            "</ObjectLockConfiguration>" % rule).encode()


def versioning(status):
    return ("<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>" % status).encode()


class LockTest(S3Test):
    """Each test has a `bucket` with object lock. Most methods act on its `object_key`."""

    def use_new_bucket(self, master, **options):
        self.s3, self.bucket = endpoint_of(master, **options), "/bucket-%03d" % next(self._buckets)
        self.object_key = self.bucket + "/k"
        # A master that has just started refuses this until it knows the releases of the other servers.
        self.patiently(lambda: self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}),
                       200)

    def put(self, fields=None):
        """Stores a version, and returns its ID."""
        return self.ok(self.s3.put(self.object_key, b"value", fields)).headers["x-amz-version-id"]

    def put_retention(self, mode, until, fields=None, **query):
        body = "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate>" % (mode, until) if mode else ""
        return self.s3.put(self.object_key, ("<Retention>%s</Retention>" % body).encode(), fields,
                           retention="", **query)

    def put_legal_hold(self, status, **query):
        return self.s3.put(self.object_key, ("<LegalHold><Status>%s</Status></LegalHold>" % status).encode(),
                           legal_hold="", **query)

    def lock_of(self, key, **query):
        """Returns a version's retention mode, retention date and legal hold."""
        headers = self.ok(self.s3.head(key, **query)).headers
        return tuple(headers.get(name) for name in (MODE, UNTIL, HOLD))

    def batch_errors(self, version, fields=None):
        """Tries to delete a version with DeleteObjects, and returns the error codes."""
        batch = "<Delete><Object><Key>k</Key><VersionId>%s</VersionId></Object></Delete>" % version
        return texts(self.ok(self.s3.post(self.bucket, batch.encode(), fields, delete="")), "Error/Code")

    def assert_denied(self, answer):
        self.assert_s3_error(answer, 403, "AccessDenied")

    def is_locked(self, version, fields=None):
        """Checks that a version cannot be deleted, and is intact."""
        self.assert_denied(self.s3.delete(self.object_key, fields, versionId=version))
        self.assertEqual(self.ok(self.s3.get(self.object_key, versionId=version)).body, b"value")
