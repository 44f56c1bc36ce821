"""No file, attribute, log, backup, index or etcd has an encrypted object's text, digests or key.

The test uploads plain and encrypted objects in the same ways, and then searches everything that the store has
written. The plain objects are the control, which shows that the search can find a leak.
"""
import base64
import hashlib
import os
import pathlib
import tempfile
import zlib

from ciphertexts import CiphertextTest
from client_keys import KEY, OTHER_KEY, sse_c_headers
from coding import content
from depositing import BODY, DepositTest, SecretMasters
from s3 import b64


def digests(value):
    return {"md5": hashlib.md5(value).digest(), "sha256": hashlib.sha256(value).digest(),
            "crc32": zlib.crc32(value).to_bytes(4, "big")}


def spellings(secret):
    """Returns the forms to search for. Four raw bytes are left out, because they would occur by chance."""
    return [secret.hex().encode(), secret.hex().upper().encode(), base64.b64encode(secret).rstrip(b"="),
            *([secret] if len(secret) > 4 else [])]


class Leaks(CiphertextTest, DepositTest):
    def upload_in_every_way(self, name, key):
        """Uploads in every way, and returns pairs of a kind of secret and its bytes."""
        secrets = []

        # A "deposit" is large enough for the follower to send it straight to the volumes. An "open" multipart
        # upload is never completed, and a "joined" one is.
        for way, algorithm in (("small", "sha256"), ("small", "crc32"), ("deposit", "sha256"),
                               ("open", "sha256"), ("joined", "sha256"), ("joined", "crc32")):
            path = f"{self.bucket}/{name}-{way}-{algorithm}"
            value = content(path, 100 if way == "small" else len(BODY))
            sums, query = digests(value), {}

            # The composite checksum of a multipart object is the checksum of its parts' checksums.
            secrets += [("text", value[:30]), ("text", value[-30:]), *sums.items(),
                        ("composite", digests(sums[algorithm])[algorithm])]
            fields = {**key, "Content-MD5": b64(sums["md5"]), "x-amz-content-sha256": sums["sha256"].hex(),
                      "x-amz-checksum-" + algorithm: b64(sums[algorithm])}

            if way in ("open", "joined"):
                upload = self.begin_multipart(path, fields={**key, "x-amz-checksum-algorithm": algorithm.upper()})
                query = {"uploadId": upload, "partNumber": 1}
            if way == "deposit":
                with self.expecting_deposits(adopted=1):
                    self.ok(self.s3.put(path, value, fields))
            else:
                tag = self.ok(self.s3.put(path, value, fields, **query)).headers["etag"]

            # Refused requests, reads and copies must leave no trace either.
            self.assert_s3_error(self.s3.put(path, value[::-1], {**key, "Content-MD5": b64(sums["md5"])}, **query),
                                 400, "BadDigest")
            if way == "joined":
                checksum = "<Checksum{0}>{1}</Checksum{0}>".format(algorithm.upper(), b64(sums[algorithm]))
                self.join(path, upload, {1: f"<ETag>{tag}</ETag>{checksum}"}, key)
            if way != "open":
                self.assert_same_bytes(self.ok(self.s3.get(path, {**key, "x-amz-checksum-mode": "ENABLED"})).body, value)
            if way != "open" and key:
                self.expect(self.s3.get(path, sse_c_headers(OTHER_KEY)), 403)
                self.ok(self.s3.copy(path, path + "-copy", {**sse_c_headers(source=True), **sse_c_headers(OTHER_KEY),
                                                            "x-amz-checksum-algorithm": algorithm.upper()}))
        return secrets

    def contents(self, folder):
        """Returns the bytes and attributes of all files. etcd pads its log with megabytes of zeros."""
        paths = [pathlib.Path(folder), *pathlib.Path(folder).rglob("*")]
        return b"".join(path.read_bytes().rstrip(b"\0") +
                        b"".join(os.getxattr(path, name) for name in os.listxattr(path))
                        for path in paths if path.is_file())

    def test_nothing_is_found_except_of_a_plain_control(self):
        logs = self.enterContext(tempfile.TemporaryDirectory())
        cluster = SecretMasters(["--client-keys", "--log-level=debug", "--access-log=all"],
                                ["--log-level=debug"],
                                volumes=1, subvolumes=1, start=False)
        self.addCleanup(cluster.close)
        for master in cluster.masters:
            master.argv += ["--access-log-dir", f"{logs}/{master.name}"]
        cluster.volumes[0].start()
        cluster.start_master()
        self.use(cluster)
        self.await_deposits()

        control, secrets = self.upload_in_every_way("plain", {}), self.upload_in_every_way("secret", sse_c_headers())
        secrets += [("key", value) for key in (KEY, OTHER_KEY) for value in (key, digests(key)["md5"])]
        cluster.settle()
        self.backup(cluster)

        # LevelDB's log has every change uncompressed, until a master stops.
        places = {master.name: self.contents(master.dir) for master in cluster.masters}
        for server in cluster.servers():
            server.stop()
        places.update({name: self.contents(cluster.path(name)) for name in os.listdir(cluster.dir)},
                      access=self.contents(logs))

        def found(place, wanted):
            return {kind for kind, secret in wanted
                    if any(spelling in places[place] for spelling in spellings(secret))}
        self.assertEqual({place: kinds for place in places if (kinds := found(place, secrets))}, {})

        # The same search finds the traces of the plain objects.
        for place in ("master1", "master2", "etcd1", "backup", "volume1"):
            self.assertLessEqual({"md5", "sha256", "crc32", "composite"}, found(place, control), place)
        self.assertIn("text", found("volume1", control))
        self.assertIn(b"secret-deposit", places["access"])  # The access log does cover the encrypted uploads.
