"""Lifecycle rules, and ways to watch them work."""
import re

from s3 import S3Test, texts
from waiting import wait_for

SHORT_DAY = ("--lifecycle-day", "100ms")
PAST = "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
MARKERS = "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
TAG = "<Tag><Key>temp</Key><Value>a b</Value></Tag>"
TAGGED = {"x-amz-tagging": "temp=a%20b&other=1"}


def days(count):
    """Returns the action that expires objects after that many days."""
    return "<Expiration><Days>%d</Days></Expiration>" % count


def noncurrent(**numbers):
    return "<NoncurrentVersionExpiration>%s</NoncurrentVersionExpiration>" % "".join(
        "<{0}>{1}</{0}>".format(*pair) for pair in numbers.items())


def abort(count):
    """Returns the action that aborts multipart uploads after that many days."""
    return ("<AbortIncompleteMultipartUpload><DaysAfterInitiation>%d</DaysAfterInitiation>"
            "</AbortIncompleteMultipartUpload>" % count)


def rule(action, prefix="", terms="", status="Enabled"):
    return "<Rule><Status>%s</Status><Filter><And><Prefix>%s</Prefix>%s</And></Filter>%s</Rule>" % (
        status, prefix, terms, action)


class LifecycleTest(S3Test):
    def set_rules(self, *rules):
        body = "<LifecycleConfiguration>%s</LifecycleConfiguration>" % "".join(rules)
        self.ok(self.s3.put(self.bucket, body.encode(), lifecycle=""))

    def versioning(self, status="Enabled"):
        body = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>" % status
        self.ok(self.s3.put(self.bucket, body.encode(), versioning=""))

    def put(self, name, body=b"v", headers=None):
        return self.ok(self.s3.put(self.bucket + "/" + name, body, headers)).headers.get("x-amz-version-id")

    def listed(self, path="Version/Key"):
        """Returns the texts at a path in the listing of the bucket's versions."""
        return texts(self.ok(self.s3.get(self.bucket, versions="")), path)

    def wait_listed(self, expected, path="Version/Key"):
        wait_for("%s to be %s" % (path, expected), lambda: self.listed(path) == expected)

    def wait_log(self, master, pattern):
        wait_for("a log line with " + pattern, lambda: re.search(pattern, master.log_text()))
