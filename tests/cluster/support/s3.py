"""A small S3 client that signs its requests, and what the tests of the S3 endpoint share."""
import base64
import hashlib
import hmac
import itertools
import os
import random
import time
from urllib.parse import quote
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from harness import Cluster, ClusterTest, Raw, convert_now, free_port, key_of_path, md5
from waiting import wait_for

MIB = 1024 * 1024
PART = random.Random(1).randbytes(5 * MIB)  # This is the smallest size of a part.
V4 = "AWS4-HMAC-SHA256"


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def b64(data):
    return base64.b64encode(data).decode()


def etag(value):
    return '"%s"' % md5(value)


def joined_etag(parts):
    """Returns the ETag of a multipart object."""
    return '"%s-%d"' % (md5(b"".join(hashlib.md5(p).digest() for p in parts)), len(parts))


def texts(answer, path):
    """Returns the texts of all elements at a path below the root."""
    steps = "/".join("{*}" + step for step in path.split("/"))
    return [e.text or "" for e in ElementTree.fromstring(answer.body).findall(steps)]


def text(answer, path):
    """Returns the text of the first element at a path below the root, or None."""
    return next(iter(texts(answer, path)), None)


def parts_document(parts):
    """Returns the body of CompleteMultipartUpload for pairs of a part number and its bytes."""
    return ("<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(
        "<Part><ETag>%s</ETag><PartNumber>%d</PartNumber></Part>" % (etag(value), number)
        for number, value in parts)).encode()


def delete_document(names, more=""):
    return ("<Delete>%s%s</Delete>" % (more, "".join(
        "<Object><Key>%s</Key></Object>" % escape(name) for name in names))).encode()


class S3:
    """Each request has its own connection. Keyword arguments form the query, with '_' in place of '-'."""

    service, region = "s3", "anywhere"

    def __init__(self, port, account=None, host=None, skew=0, tls=False):
        self.port, self.account, self.skew, self.tls = port, account, skew, tls
        self.host = host or "127.0.0.1:%d" % port

    def request_head(self, method, path, body=None, fields=None, expires=None, **query):
        """With `expires`, the signature is in the query."""
        fields = {"host": self.host, **{n.lower(): v for n, v in (fields or {}).items()}}
        query = {n.replace("_", "-"): str(v) if isinstance(v, int) else v for n, v in query.items()}
        if self.account:
            self._sign(method, path, body, fields, query, expires)
        if body is not None and "transfer-encoding" not in fields:
            fields["content-length"] = len(body)
        return ("%s %s%s HTTP/1.1\r\n%s\r\n" % (
            method, quote(path), "?" + self._query(query) if query else "",
            "".join("%s: %s\r\n" % field for field in fields.items()))).encode()

    @staticmethod
    def _query(query):
        return "&".join("%s=%s" % (n, quote(v, safe="")) for n, v in sorted(query.items()))

    def _sign(self, method, path, body, fields, query, expires):
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + self.skew))
        scope = date[:8] + "/%s/%s/aws4_request" % (self.region, self.service)
        credential, key = self.account[0] + "/" + scope, b"AWS4" + self.account[1].encode()
        if not expires:
            fields["x-amz-date"] = date
            fields.setdefault("x-amz-content-sha256", sha256(body or b""))
        names = ";".join(sorted(fields))
        if expires:
            query.update({"X-Amz-Algorithm": V4, "X-Amz-Credential": credential, "X-Amz-Date": date,
                          "X-Amz-Expires": str(expires), "X-Amz-SignedHeaders": names})
        request = "\n".join([method, quote(path), self._query(query),
                             *("%s:%s" % field for field in sorted(fields.items())), "", names,
                             fields.get("x-amz-content-sha256", "UNSIGNED-PAYLOAD")])
        for step in (*scope.split("/"), "\n".join([V4, date, scope, sha256(request.encode())])):
            key = hmac.digest(key, step.encode(), "sha256")
        if expires:
            query["X-Amz-Signature"] = key.hex()
        else:
            fields["authorization"] = "%s Credential=%s,SignedHeaders=%s,Signature=%s" % (
                V4, credential, names, key.hex())

    def begin(self, *request, **query):
        """Sends the head of a request but not its body, and returns the connection."""
        return Raw(self.port, 60, tls=self.tls).send(self.request_head(*request, **query))

    def request(self, method, path, body=None, fields=None, **query):
        with self.begin(method, path, body, fields, **query) as connection:
            answer = connection.send(body or b"").answer(method)
        if os.environ.get("TEST_CODED") and method in ("PUT", "POST") and answer and answer.status == 200:
            convert_now(self.port, path)
        return answer

    def get(self, path, fields=None, **query):
        return self.request("GET", path, None, fields, **query)

    def head(self, path, fields=None, **query):
        return self.request("HEAD", path, None, fields, **query)

    def delete(self, path, fields=None, **query):
        return self.request("DELETE", path, None, fields, **query)

    def put(self, *request, **query):
        return self.request("PUT", *request, **query)

    def post(self, *request, **query):
        return self.request("POST", *request, **query)

    def copy(self, source, path, fields=None, **query):
        return self.put(path, None, {"x-amz-copy-source": quote(source), **(fields or {})}, **query)

    def complete(self, path, upload, parts, fields=None):
        return self.post(path, parts_document(enumerate(parts, 1)), fields, uploadId=upload)


def with_endpoint(*master_options, **options):
    """Returns the options of a Cluster that has an S3 endpoint."""
    return {"subvolumes": 2, **options,
            "master_options": ["--s3", str(free_port()), "--grace", "100ms", *master_options]}


def endpoint_of(master, **options):
    """Returns a client of a master's S3 endpoint."""
    return S3(int(master.argv[master.argv.index("--s3") + 1]), **options)


def files_of(cluster, prefix):
    """Returns the files of the keys with this prefix, in the order of the volumes."""
    return [os.path.join(volume.dir, name) for volume in cluster.volumes for name in cluster.files(volume)
            if key_of_path(name.partition("/")[2].partition(".")[0])[0].startswith(prefix.encode())]


def corrupt_start(path):
    """Overwrites the first bytes of a file."""
    with open(path, "r+b") as file:
        file.write(b"rot")


class S3Test(ClusterTest):
    """Each test has the client `s3` and a `bucket`, from its class's store or from start_s3_store()."""

    SHARED = False
    _buckets = itertools.count()

    @classmethod
    def setUpClass(cls):
        if cls.SHARED:
            cls.cluster = Cluster(**with_endpoint("--s3-domain", "s3.example"))
        else:
            super().setUpClass()

    def setUp(self):
        if self.SHARED:
            self.use_new_bucket(self.cluster.master)

    def start_s3_store(self, *master_options, account=None, **options):
        """Starts a store with an S3 endpoint, enters it, and returns its Cluster."""
        cluster = self.new_cluster(**with_endpoint(*master_options, **options))
        self.use_new_bucket(cluster.master, account=account)
        return cluster

    def use_new_bucket(self, master, **options):
        """Makes `s3` a client of this master, and creates a new `bucket`."""
        self.s3, self.bucket = endpoint_of(master, **options), "/bucket-%03d" % next(self._buckets)
        self.ok(self.s3.put(self.bucket))

    def ok(self, answer):
        return self.expect(answer, 200)

    def assert_s3_error(self, answer, status, code):
        """Checks that a response is the S3 error with this HTTP status and code."""
        self.assertEqual(text(self.expect(answer, status), "Code"), code, answer)
        self.assertEqual(text(answer, "RequestId"), answer.headers["x-amz-request-id"])

    def assert_object(self, key, value, fields=None):
        """Checks that a GET of the key returns `value`, and the headers in `fields`."""
        answer = self.ok(self.s3.get(key))
        self.assertEqual((len(answer.body), md5(answer.body)), (len(value), md5(value)), key)
        self.assertEqual({name: answer.headers.get(name) for name in fields or {}}, fields or {})

    def begin_multipart(self, key, parts=(), fields=None):
        """Begins a multipart upload with these parts, and returns its ID."""
        upload = text(self.ok(self.s3.post(key, None, fields, uploads="")), "UploadId")
        for number, part in reversed(list(enumerate(parts, 1))):
            answer = self.ok(self.s3.put(key, part, uploadId=upload, partNumber=number))
            self.assertEqual(answer.headers["etag"], etag(part))
        return upload

    def put_in_parts(self, key, parts, fields=None):
        return self.ok(self.s3.complete(key, self.begin_multipart(key, parts, fields), parts))

    def put_all_but_last_byte(self, key, value, fields=None, **query):
        """Sends a PUT without its last byte, and returns the connection."""
        fields = {"Expect": "100-continue", **(fields or {})}
        connection = self.s3.begin("PUT", key, value, fields, **query)
        self.addCleanup(connection.close)
        self.expect(connection.answer(), 100)
        return connection.send(value[:-1])

    def wait_no_uploads(self, cluster):
        prefixes = ["/admin/s3/p" + self.bucket, "/admin/s3/u" + self.bucket]  # The parts, and the uploads.
        wait_for("the files of uploads are gone",
                 lambda: not any(files_of(cluster, prefix) for prefix in prefixes), every=0.1)
