"""Stores every kind of object, and reads each in every way that S3 offers; see test_kinds_and_paths.py."""
import dataclasses
import hashlib
import itertools
import zlib
from collections.abc import Callable
from urllib.parse import parse_qsl
from xml.etree import ElementTree

from client_keys import FRAME_TEXT, OTHER_KEY, sse_c_headers
from contents import compressible
from locks import BYPASS, EARLY, HOLD, LATE, MODE, UNTIL
from s3 import MIB, b64, joined_etag, text

UNVERSIONED, VERSIONED = BUCKETS = "/unversioned", "/versioned"
PART = 5 * MIB
MAX_VALUE = 2 * PART + 4
NOISE = compressible(1, MAX_VALUE + MIB)

HEADERS = {"content-type": "text/odd; charset=x", "cache-control": "no-store", "content-language": "de, en",
           "content-encoding": "br", "content-disposition": 'attachment; filename="a b"',
           "expires": "Thu, 01 Jan 2099 00:00:00 GMT", "x-amz-meta-colour": "dark blue",
           "x-amz-meta-empty": ""}
TAGS = {"x-amz-tagging": "sum=1%2B1&team=a%20b"}
TOO_MUCH_FOR_ATTRIBUTES = {"x-amz-tagging": "&".join(f"{n:0128}={n:0256}" for n in range(10)),
                           "x-amz-meta-m": "m" * 2047}
LARGEST_TAGS = {str(n) + "€" * 127: "€" * 256 for n in range(10)}
CHECKSUM = {"x-amz-checksum-algorithm": "SHA256"}
LONG = " é+%20?&<" + ("/" + "n" * 250) * 5
GOVERNED = {MODE: "GOVERNANCE", UNTIL: EARLY}
OLD_MS, OLD_ISO, OLD_DATE = 1577934245678, "2020-01-02T03:04:05.678Z", "Thu, 02 Jan 2020 03:04:05 GMT"


def succeeded(response):
    assert response.status in (200, 204, 206) and b"<Error>" not in response.body[:100], response
    return response


def import_claim(modified_ms, parts=()):
    """Returns the header with which `larder import` asks for a time, and for the ETag of these parts."""
    words = ["0" * 32, str(modified_ms)]
    if parts:
        words += [joined_etag(parts).strip('"'), *(f"1x{len(part)}" for part in parts)]
    return {"x-amz-larder-import": " ".join(words)}


def set_tags(s3, key, tags):
    listed = "".join(f"<Tag><Key>{name}</Key><Value>{value}</Value></Tag>" for name, value in tags.items())
    return s3.put(key, f"<Tagging><TagSet>{listed}</TagSet></Tagging>".encode(), tagging="")


def tighten_lock(s3, key):
    retention = f"<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>{LATE}</RetainUntilDate></Retention>"
    return s3.put(key, retention.encode(), BYPASS, retention="")


def overwrite(s3, key):
    return s3.put(key, b"a newer version")


def delete(s3, key):
    return s3.delete(key)


@dataclasses.dataclass
class Kind:
    name: str
    size: int | list = 100  # A list has the sizes of a multipart upload's parts.
    headers: dict = dataclasses.field(default_factory=dict)
    bucket: str = UNVERSIONED
    suffix: str = ""  # The object's name continues with this, up to the limit of 1,024 bytes.
    later_tags: dict | None = None
    then: Callable | None = None  # This request follows the upload.
    is_coded: bool = False
    is_finished: bool = True
    is_imported: bool = False  # One PUT claims an old time and a multipart ETag, as `larder import` does.

    @property
    def sizes(self):
        return self.size if isinstance(self.size, list) else [self.size]


KINDS = [
    Kind("empty", 0, HEADERS),
    Kind("maximum size", MAX_VALUE),
    Kind("folder", 0, suffix="/"),
    Kind("folder with versioning", 0, bucket=VERSIONED, suffix="/"),
    Kind("long name", headers=HEADERS, suffix=LONG),
    Kind("headers and tags", FRAME_TEXT + 9, HEADERS | TAGS | CHECKSUM),
    Kind("large metadata", headers=TOO_MUCH_FOR_ATTRIBUTES),
    Kind("changed tags", headers=TAGS, later_tags=LARGEST_TAGS),
    Kind("removed tags", headers=TAGS, later_tags={}),
    Kind("public", headers={"x-amz-acl": "public-read"}),
    Kind("one part", [100], HEADERS | CHECKSUM),
    Kind("equal parts", [PART, PART], CHECKSUM),
    Kind("unequal parts", [PART + 1, PART, 3], HEADERS | TAGS),
    Kind("unfinished upload", [100], HEADERS, suffix=LONG, is_finished=False),
    Kind("unfinished large upload", [PART, MIB + 1], is_finished=False),  # On ext4, it has stubs.
    Kind("old version", 100, HEADERS | TAGS, VERSIONED, later_tags={"a": "1"}, then=overwrite),
    Kind("deleted version", headers=GOVERNED | {MODE: "COMPLIANCE"}, bucket=VERSIONED, then=delete),
    Kind("locked", headers=GOVERNED | {HOLD: "ON"}, bucket=VERSIONED),
    Kind("changed lock", headers=GOVERNED, bucket=VERSIONED, then=tighten_lock),
    Kind("coded", MIB + 1, HEADERS | TAGS, is_coded=True),
    Kind("imported part", [100], HEADERS | TAGS, later_tags={"a": "1"}, is_imported=True),
    Kind("imported parts", [PART + 1, PART, 3], bucket=VERSIONED, is_imported=True),
]
SMALL_KINDS = [kind for kind in KINDS if sum(kind.sizes) < PART]
# These get their MD5s after the upload.
JOINED_KINDS = [*(kind for kind in KINDS
                  if len(kind.sizes) > 1 and kind.is_finished and not kind.is_imported),
                Kind("locked parts", [PART, PART], GOVERNED | {HOLD: "ON"}, VERSIONED)]


class Sample:
    """One object of a kind. Its label, such as "encrypted folder", is also the beginning of its name."""

    def __init__(self, kind, is_encrypted):
        self.kind = kind
        self.label = ("encrypted " if is_encrypted else "plain ") + kind.name
        self.name = (self.label + kind.suffix).encode()[:1024].decode()
        self.key = kind.bucket + "/" + self.name
        self.client_key = sse_c_headers() if is_encrypted else {}
        self.version = self.upload = self.completion = None

    @property
    def content(self):
        start = zlib.crc32(self.label.encode()) % MIB
        return memoryview(NOISE)[start:start + sum(self.kind.sizes)]

    @property
    def parts(self):
        edges = itertools.accumulate(self.kind.sizes, initial=0)
        return [self.content[start:end] for start, end in itertools.pairwise(edges)]

    @property
    def span(self):
        """A few bytes around the end of the first part, or otherwise of the first encrypted frame."""
        edge = self.kind.sizes[0] if len(self.kind.sizes) > 1 else min(FRAME_TEXT, len(self.content))
        return slice(max(edge - 3, 0), edge + 3)

    @property
    def query(self):
        """Selects the sample's version, unless that is the current one."""
        return {"versionId": self.version} if self.kind.then in (overwrite, delete) else {}

    def key_in(self, bucket_suffix):
        return f"{self.kind.bucket}{bucket_suffix}/{self.name}"

    def checksum_of(self, data):
        is_wanted = CHECKSUM.keys() <= self.kind.headers.keys()
        return {"x-amz-checksum-sha256": b64(hashlib.sha256(data).digest())} if is_wanted else {}

    def store(self, s3):
        headers = self.kind.headers | self.client_key
        if self.kind.is_imported:
            response = succeeded(s3.put(self.key, self.content, headers | import_claim(OLD_MS, self.parts)))
        elif isinstance(self.kind.size, int):
            response = succeeded(s3.put(self.key, self.content, headers | self.checksum_of(self.content)))
        else:
            self.upload_parts(s3, headers)
            if not self.kind.is_finished:
                return
            response = succeeded(self.complete(s3))

        self.version = response.headers.get("x-amz-version-id")
        if self.kind.later_tags is not None:
            succeeded(set_tags(s3, self.key, self.kind.later_tags))
        if self.kind.then:
            succeeded(self.kind.then(s3, self.key))

    def upload_parts(self, s3, headers):
        self.upload = text(succeeded(s3.post(self.key, None, headers, uploads="")), "UploadId")
        listed = ""
        for number, part in enumerate(self.parts, 1):
            checksum = self.checksum_of(part)
            response = s3.put(self.key, part, self.client_key | checksum, uploadId=self.upload,
                              partNumber=number)
            etag = succeeded(response).headers["etag"]
            sums = "".join(f"<ChecksumSHA256>{value}</ChecksumSHA256>" for value in checksum.values())
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{sums}</Part>"
        self.completion = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()

    def complete(self, s3):
        return s3.post(self.key, self.completion, self.client_key, uploadId=self.upload)

    def read(self, s3, bucket_suffix):
        """Yields the name of each way to read the object, and its response."""
        key, query, client_key = self.key_in(bucket_suffix), self.query, self.client_key
        if not self.kind.is_finished:
            yield "get", s3.get(key, client_key, uploadId=self.upload)
            return

        # These two must change nothing. They come first, because a read may fill gaps in a new index.
        if MODE in self.kind.headers:
            yield "destroy", s3.delete(key, BYPASS, versionId=self.version)
        if self.upload:
            yield "complete again", s3.post(key, self.completion, client_key, uploadId=self.upload)

        head = s3.head(key, client_key | {"x-amz-checksum-mode": "ENABLED"}, **query)
        etag = head.headers.get("etag", "*")
        span = {"range": f"bytes={self.span.start}-{self.span.stop - 1}", "if-match": etag}
        attributes = {"x-amz-object-attributes": "ETag,Checksum,ObjectParts,StorageClass,ObjectSize"}

        yield "head", head
        yield "range", s3.get(key, client_key | span, **query)
        yield "suffix", s3.get(key, client_key | {"range": "bytes=-5"}, **query)
        yield "get", s3.get(key, client_key, **query)
        yield "unmodified", s3.get(key, client_key | {"if-none-match": etag}, **query)
        yield "last part", s3.get(key, client_key, partNumber=len(self.kind.sizes), **query)
        yield "attributes", s3.get(key, client_key | attributes, attributes="", **query)
        yield "tags", s3.get(key, tagging="", **query)
        yield "acl", s3.get(key, acl="", **query)
        yield "wrong key", s3.get(key, sse_c_headers(OTHER_KEY), **query)
        if client_key:
            yield "no key", s3.get(key, **query)
        if self.kind.bucket == VERSIONED:
            yield "retention", s3.get(key, retention="", **query)
            yield "legal hold", s3.get(key, legal_hold="", **query)
        if query:
            yield "current", s3.get(key)

    def promised_facts(self):
        """Returns the facts that follow from the upload alone, in the form of observe()."""
        kind = self.kind
        if not kind.is_finished:
            return {"get: Part/Size": list(map(str, kind.sizes))}

        tags = kind.later_tags
        if tags is None:
            tags = dict(parse_qsl(kind.headers.get("x-amz-tagging", "")))
        facts = {"get: body": fingerprint(self.content), "last part: body": fingerprint(self.parts[-1]),
                 "range: body": fingerprint(self.content[self.span]) if self.content else None,
                 "unmodified: status": 304, "wrong key: status": 403 if self.client_key else 400,
                 "head: x-amz-tagging-count": str(len(tags)) if tags else None,
                 "tags: TagSet/Tag/Key": list(tags) or None,
                 "tags: TagSet/Tag/Value": list(tags.values()) or None}
        facts |= {"get: " + name: value for name, value in kind.headers.items()
                  if name in HEADERS or "-meta-" in name or name == HOLD}
        if not self.query:
            facts["list: Size"] = [str(len(self.content))]
        if MODE in kind.headers:
            facts["destroy: status"] = 403
        if "x-amz-acl" in kind.headers:
            facts["acl: AccessControlList/Grant/Permission"] = ["READ", "FULL_CONTROL"]
        if self.upload:
            facts["complete again: status"] = 200
        if kind.is_imported:
            facts |= {"get: last-modified": OLD_DATE, "list: LastModified": [OLD_ISO]}
        if kind.is_imported or (self.upload and not self.client_key):
            facts["list: ETag"] = [joined_etag(self.parts)]
        return facts


def create_buckets(s3, suffix=""):
    succeeded(s3.put(UNVERSIONED + suffix, None, {"x-amz-object-ownership": "ObjectWriter"}))
    succeeded(s3.put(VERSIONED + suffix, None, {"x-amz-bucket-object-lock-enabled": "true"}))


def samples_of(kinds):
    return [Sample(kind, is_encrypted) for kind in kinds for is_encrypted in (False, True)]


# --- What a client sees ---

LISTINGS = {"list": {}, "list v2": {"list_type": 2}, "versions": {"versions": ""}, "uploads": {"uploads": ""}}
VOLATILE = {"date", "x-amz-request-id", "x-amz-id-2", "connection", "server", "larder-request-id", "Location"}


def fingerprint(data):
    return f"{len(data)} bytes with the CRC {zlib.crc32(data):08x}"


def add_elements(facts, prefix, parent):
    """Adds the text of each XML element. Repeated elements make a longer list."""
    for element in parent:
        tag = element.tag.rpartition("}")[2]
        name = prefix + tag
        if len(element):
            add_elements(facts, name + "/", element)
        elif element.text and tag not in VOLATILE:
            facts.setdefault(name, []).append(element.text)


def facts_of(way, response):
    facts = {f"{way}: status": response.status}
    if response.status >= 400:
        facts[f"{way}: error"] = response.body and text(response, "Code")
        return facts

    facts |= {f"{way}: {name}": value for name, value in response.headers.items() if name not in VOLATILE}
    facts.setdefault(f"{way}: x-amz-version-id", "null")  # Only a bucket with versioning says that.
    if response.body.startswith(b"<?xml"):
        facts.pop(f"{way}: content-length", None)
        add_elements(facts, f"{way}: ", ElementTree.fromstring(response.body))
    else:
        facts[f"{way}: body"] = fingerprint(response.body)
    return facts


def observe(s3, samples, suffix=""):
    """Returns the facts about each sample by its label, as in {"plain empty": {"get: status": 200}}.

    `suffix` is appended to the buckets' names. Any other object in these buckets appears under its name.
    """
    seen = {sample.label: {} for sample in samples}
    for sample in samples:
        for way, response in sample.read(s3, suffix):
            seen[sample.label] |= facts_of(way, response)

    labels = {sample.name: sample.label for sample in samples}
    for bucket in BUCKETS:
        for way, query in LISTINGS.items():
            page = succeeded(s3.get(bucket + suffix, **query))
            for entry in ElementTree.fromstring(page.body):
                if name := entry.findtext("{*}Key"):
                    add_elements(seen.setdefault(labels.get(name, name), {}), f"{way}: ", entry)
    return seen


def broken_promises(samples, seen):
    promised = {sample.label: seen[sample.label] | sample.promised_facts() for sample in samples}
    return changes(promised, seen)


def changes(before, after):
    """Returns a description of each fact that differs, by the sample's label and the fact's name."""
    found = {}
    for label in sorted(before | after):
        old, new = before.get(label, {}), after.get(label, {})
        for fact in sorted(old | new):
            if old.get(fact) != new.get(fact):
                found[label, fact] = f"{label}, {fact} was {old.get(fact)!r:.70}, is {new.get(fact)!r:.70}"
    return found


def summary(changes):
    labels = sorted({label for label, _ in changes})
    return "\n".join([f"{len(changes)} facts differ in {labels}:", *list(changes.values())[:40]])
