"""Runs `larder import`, and compares what two S3 stores hold."""

import os
import re
import subprocess
from urllib.parse import unquote_plus
from xml.etree import ElementTree

from command_runner import LIMIT
from harness import BIN, md5
from http_relay import HttpRelay, Response
from notifying import NotificationTest
from s3 import b64, endpoint_of, texts, with_endpoint
from s3_stores import ROOT

ODD_KEYS = [
    "caf\u00e9",
    "cafe\u0301",
    "folder/",
    "folder/file",
    "empty/",
    "a b+c%20&?#=",
    " edges ",
    "tab\there",
    "line\nbreak",
    "<\"'>",
    "back\\slash",
    "\uff0f\u2401\U0001f600",
    "control\x01",
    "~*!()",
]
HEADERS = {
    "content-type": "text/odd; charset=x",
    "cache-control": "no-store",
    "content-encoding": "gzip",
    "content-language": "de",
    "content-disposition": 'attachment; filename="a b"',
    "expires": "Thu, 01 Jan 2099 00:00:00 GMT",
    "x-amz-meta-colour": "dark blue",
    "x-amz-tagging": "team=a%20b&sum=1%2B1",
}
LOCK = {
    "x-amz-object-lock-mode": "GOVERNANCE",
    "x-amz-object-lock-legal-hold": "ON",
    "x-amz-object-lock-retain-until-date": "2099-01-02T03:04:05.000Z",
}
WITH_LOCK = {"x-amz-bucket-object-lock-enabled": "true"}
DEFAULT_RETENTION = (
    b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    b"<DefaultRetention><Mode>GOVERNANCE</Mode><Days>9</Days></DefaultRetention>"
    b"</Rule></ObjectLockConfiguration>"
)


def tagging(value):
    return b"<Tagging><TagSet><Tag><Key>k</Key><Value>%s</Value></Tag></TagSet></Tagging>" % value


def retention(mode, year):
    return (f"<Retention><Mode>{mode}</Mode><RetainUntilDate>{year}-01-02T03:04:05.000Z</RetainUntilDate>"
            "</Retention>").encode()


def hold(status):
    return f"<LegalHold><Status>{status}</Status></LegalHold>".encode()


class SourceRelay(HttpRelay):
    """Forwards only reads to the source. `alter` gets each request, as in "GET /bucket/key", and the body of
    its response, and returns the body that the import receives."""

    def __init__(self, source, alter=lambda request, body: body, certificate=None):
        self.alter = alter
        super().__init__(source, certificate=certificate)

    def respond(self, request):
        if request.method not in ("GET", "HEAD"):
            return Response(501)

        response = self.forward(request)
        response.body = self.alter(f"{request.method} {request.path}", response.body)
        return response


class ImportTest(NotificationTest):
    """A test sets `source` and `s3` to clients of the two stores, and `master_url` to larder's master."""

    def environment(self):
        name, secret = self.source.account or ROOT
        own = dict(zip(("LARDER_ACCESS_KEY", "LARDER_SECRET_KEY"), self.s3.account or ()))
        return {
            **os.environ,
            **own,
            "LARDER_MASTER": self.master_url,
            "AWS_ACCESS_KEY_ID": name,
            "AWS_SECRET_ACCESS_KEY": secret,
        }

    def start_source(self, release=None):
        """Starts a larder store as the source, and returns it. If a fixture has imported objects, it also
        needs their source, because their stamps depend on its URL."""
        store = self.new_cluster(**with_endpoint(volumes=1), release=release)
        self.source = endpoint_of(store.master)
        return store

    def relay(self, alter, certificate=None):
        """Returns the URL of a new SourceRelay."""
        return self.enterContext(SourceRelay(self.source.host, alter, certificate)).url

    def start_import(self, *args, url=None, programs=BIN):
        process = self.enterContext(
            subprocess.Popen(
                [programs + "/larder", "import", url or "http://" + self.source.host, "--jobs", "4", *args],
                text=True,
                env=self.environment(),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
        )
        self.addCleanup(process.kill)
        return process

    def finish(self, process):
        """Waits for a process from start_import(), and returns its output."""
        return process.communicate(timeout=LIMIT)[0]

    def run_import(self, *args, status=0, url=None, programs=BIN, **counts):
        """Returns the output. `counts` are rows of the summary."""
        process = self.start_import(*args, url=url, programs=programs)
        output = self.finish(process)
        self.assertEqual(process.returncode, status, output)
        rows = {
            name.replace(" ", "_"): int(number.replace(",", ""))
            for name, number in re.findall(r"(?m)^ *([a-z ]+?):?  +([\d,]+)", output)
        }
        self.assertEqual({name: rows.get(name, 0) for name in counts}, counts, output)
        return output

    def put_at_source(self, path, body=b"", headers=None, **query):
        """Sends a PUT to the source."""
        headers = {"content-md5": b64(bytes.fromhex(md5(body))), **(headers or {})}
        self.expect(self.source.put(path, body, headers, **query), 200, 204)

    def give_parts(self, key, parts, headers=None):
        """Stores a multipart object in the source."""
        upload = texts(self.ok(self.source.post(key, b"", headers, uploads="")), "UploadId")[0]
        for number, part in enumerate(parts, 1):
            self.put_at_source(key, part, uploadId=upload, partNumber=number)
        self.ok(self.source.complete(key, upload, parts))

    def view(self, s3, key, **query):
        """Returns what an import must preserve: an object's MD5, headers and tags."""
        response, tags = self.ok(s3.get(key, **query)), self.ok(s3.get(key, tagging="", **query))
        headers = {
            name: value
            for name, value in response.headers.items()
            if name in HEADERS or name in LOCK or name.startswith(("x-amz-meta-", "larder-import"))
            if (name, value) != ("x-amz-object-lock-legal-hold", "OFF")  # That equals having no hold.
        }
        return (
            md5(response.body),
            headers,
            sorted(zip(texts(tags, "TagSet/Tag/Key"), texts(tags, "TagSet/Tag/Value"))),
        )

    def versions(self, bucket):
        """Returns the IDs of larder's versions and delete markers."""
        listing = self.ok(self.s3.get(bucket, versions=""))
        return texts(listing, "Version/VersionId") + texts(listing, "DeleteMarker/VersionId")

    def listed_versions(self, s3, bucket):
        """Returns a dictionary for each version and delete marker, in the order of the listing."""
        entries, position = [], {}
        while True:
            page = self.ok(s3.get(bucket, versions="", encoding_type="url", **position))
            root = ElementTree.fromstring(page.body)
            for item in root:
                kind = item.tag.split("}")[-1]
                if kind in ("Version", "DeleteMarker"):
                    entry = {part.tag.split("}")[-1]: part.text for part in item}
                    entries.append(entry | {"kind": kind, "Key": f"{bucket}/{unquote_plus(entry['Key'])}"})
            if root.findtext("{*}IsTruncated") == "false":
                return entries
            position = {"key_marker": unquote_plus(root.findtext("{*}NextKeyMarker")),
                        "version_id_marker": root.findtext("{*}NextVersionIdMarker")}

    def inventory(self, s3, bucket):
        """Returns all that an import must preserve of each key's versions, the newest first."""
        keys = {}
        for entry in self.listed_versions(s3, bucket):
            facts = {name: entry[name] for name in ("kind", "IsLatest", "LastModified")}
            if entry["kind"] == "Version":
                facts |= {"ETag": entry["ETag"], "Size": entry["Size"],
                          "view": self.view(s3, entry["Key"], versionId=entry["VersionId"])}
            keys.setdefault(entry["Key"], []).append(facts)
        return keys

    def assert_same_history(self, *buckets):
        self.maxDiff = None
        for bucket in buckets:
            self.assertEqual(self.inventory(self.s3, bucket), self.inventory(self.source, bucket))

    def set_versioning(self, bucket, status):
        """Changes a bucket of the source."""
        document = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.put_at_source(bucket, document.encode(), versioning="")

    def give_history(self, key, *contents, headers=None):
        """Adds versions to a key of the source, the oldest first. None stands for a delete marker."""
        for content in contents:
            if content is None:
                self.expect(self.source.delete(key), 204)
            else:
                self.put_at_source(key, content, headers)

    def ids_of(self, s3, key):
        """Returns the IDs of a key's versions, the oldest first."""
        entries = self.listed_versions(s3, "/" + key.split("/")[1])
        return [entry["VersionId"] for entry in reversed(entries) if entry["Key"] == key]

    def assert_arrived(self, *keys):
        for key in keys:
            self.assertEqual(self.view(self.s3, key), self.view(self.source, key), key)
