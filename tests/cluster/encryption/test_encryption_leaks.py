"""No file, attribute, log, backup, index or etcd has an encrypted object's text, digests or key.

The test uploads plain and encrypted objects in the same ways, and then searches everything that the store has
written. The plain objects are the control, which shows that the search can find a leak. The requests
go to a follower, which "deposits" a large body: it sends the body straight to the volume servers.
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
from depositing import BODY, SECRET, DepositTest, SecretMasters
from s3 import b64
from store_keys import AES256, STORE_KEY_OPTIONS, key_of


def digests(value):
    return {"md5": hashlib.md5(value).digest(), "sha256": hashlib.sha256(value).digest(),
            "crc32": zlib.crc32(value).to_bytes(4, "big")}


def spellings(secret):
    """Returns the forms to search for."""
    forms = [secret.hex().encode(), secret.hex().upper().encode(), base64.b64encode(secret).rstrip(b"=")]
    if len(secret) > 4:  # Four raw bytes would occur by chance.
        forms.append(secret)
    return forms


def secrets_of(value, algorithm):
    """Returns what could reveal an object, as pairs of a kind of secret and its bytes."""
    sums = digests(value)
    # The composite checksum of a multipart object is the checksum of its parts' checksums.
    composite = digests(sums[algorithm])[algorithm]
    return [("text", value[:30]), ("text", value[-30:]), *sums.items(), ("composite", composite)]


def digest_headers(value, algorithm):
    sums = digests(value)
    return {"Content-MD5": b64(sums["md5"]), "x-amz-content-sha256": sums["sha256"].hex(),
            "x-amz-checksum-" + algorithm: b64(sums[algorithm])}


def key_in(encryption):
    """Returns the headers that each later request for the object needs."""
    return {} if encryption == AES256 else encryption


def kinds_found(secrets, data):
    return {kind for kind, secret in secrets if any(spelling in data for spelling in spellings(secret))}


class Leaks(CiphertextTest, DepositTest):
    # In these methods, `encryption` has the headers that ask for it, and is empty for a plain object.

    def send_wrong_body(self, path, value, encryption, **query):
        """Sends other bytes with the MD5 of `value`, because a refused request must leave no trace either."""
        headers = {**encryption, "Content-MD5": b64(digests(value)["md5"])}
        self.assert_s3_error(self.s3.put(path, value[::-1], headers, **query), 400, "BadDigest")

    def read_and_copy(self, path, value, algorithm, encryption):
        response = self.ok(self.s3.get(path, {**key_in(encryption), "x-amz-checksum-mode": "ENABLED"}))
        self.assert_same_bytes(response.body, value)
        if encryption == AES256:
            headers = {**AES256, "x-amz-checksum-algorithm": algorithm.upper()}
            self.ok(self.s3.copy(path, path + "-copy", headers))
        elif encryption:
            self.expect(self.s3.get(path, sse_c_headers(OTHER_KEY)), 403)
            headers = {**sse_c_headers(source=True), **sse_c_headers(OTHER_KEY),
                       "x-amz-checksum-algorithm": algorithm.upper()}
            self.ok(self.s3.copy(path, path + "-copy", headers))

    def upload_small(self, prefix, algorithm, encryption):
        path = f"{prefix}-small-{algorithm}"
        value = content(path, size=100)
        self.ok(self.s3.put(path, value, {**encryption, **digest_headers(value, algorithm)}))
        self.send_wrong_body(path, value, encryption)
        self.read_and_copy(path, value, algorithm, encryption)
        return secrets_of(value, algorithm)

    def upload_as_deposit(self, prefix, algorithm, encryption):
        path = f"{prefix}-deposit-{algorithm}"
        value = content(path, size=len(BODY))
        with self.expecting_deposits(adopted=1):
            self.ok(self.s3.put(path, value, {**encryption, **digest_headers(value, algorithm)}))
        self.send_wrong_body(path, value, encryption)
        self.read_and_copy(path, value, algorithm, encryption)
        return secrets_of(value, algorithm)

    def upload_multipart(self, prefix, algorithm, encryption, *, completes):
        path = f"{prefix}-{'joined' if completes else 'open'}-{algorithm}"
        value = content(path, size=len(BODY))
        headers = {**encryption, "x-amz-checksum-algorithm": algorithm.upper()}
        upload = self.begin_multipart(path, fields=headers)

        headers = {**key_in(encryption), **digest_headers(value, algorithm)}
        part = self.ok(self.s3.put(path, value, headers, uploadId=upload, partNumber=1))
        self.send_wrong_body(path, value, key_in(encryption), uploadId=upload, partNumber=1)

        if completes:
            element = "Checksum" + algorithm.upper()
            checksum = f"<{element}>{b64(digests(value)[algorithm])}</{element}>"
            parts = {1: f"<ETag>{part.headers['etag']}</ETag>{checksum}"}
            self.complete_multipart(path, upload, parts, key_in(encryption))
            self.read_and_copy(path, value, algorithm, encryption)
        return secrets_of(value, algorithm)

    def upload_in_every_way(self, prefix, encryption):
        """Returns the secrets of all uploads."""
        secrets = self.upload_small(prefix, "sha256", encryption)
        secrets += self.upload_small(prefix, "crc32", encryption)
        secrets += self.upload_as_deposit(prefix, "sha256", encryption)
        secrets += self.upload_multipart(prefix, "sha256", encryption, completes=False)
        secrets += self.upload_multipart(prefix, "sha256", encryption, completes=True)
        secrets += self.upload_multipart(prefix, "crc32", encryption, completes=True)
        return secrets

    def contents(self, folder):
        """Returns the bytes and attributes of all files. etcd pads its log with megabytes of zeros."""
        paths = [pathlib.Path(folder), *pathlib.Path(folder).rglob("*")]
        return b"".join(path.read_bytes().rstrip(b"\0") +
                        b"".join(os.getxattr(path, name) for name in os.listxattr(path))
                        for path in paths if path.is_file())

    def test_nothing_is_found_except_of_a_plain_control(self):
        logs = self.enterContext(tempfile.TemporaryDirectory())
        cluster = SecretMasters(master_options=["--client-keys", "--log-level=debug", "--access-log=all",
                                                *STORE_KEY_OPTIONS],
                                volume_options=["--log-level=debug"], volumes=1, subvolumes=1, start=False)
        self.addCleanup(cluster.close)
        for master in cluster.masters:
            master.argv += ["--access-log-dir", f"{logs}/{master.name}"]
        cluster.volumes[0].start()
        cluster.start_master()
        self.use(cluster)
        self.await_deposits()

        control = self.upload_in_every_way(self.bucket + "/plain", encryption={})
        secrets = self.upload_in_every_way(self.bucket + "/secret", encryption=sse_c_headers())
        secrets += self.upload_in_every_way(self.bucket + "/stores", encryption=AES256)
        for key in KEY, OTHER_KEY, key_of(SECRET):
            secrets += [("key", key), ("key", digests(key)["md5"])]
        cluster.settle()
        self.backup(cluster)

        # LevelDB's log has every change uncompressed, until a master stops.
        places = {master.name: self.contents(master.dir) for master in cluster.masters}
        for server in cluster.servers():
            server.stop()
        for name in os.listdir(cluster.dir):
            places[name] = self.contents(cluster.path(name))
        places["access"] = self.contents(logs)

        for place, data in places.items():
            self.assertEqual(kinds_found(secrets, data), set(), place)

        # The same search finds the traces of the plain objects.
        for place in ("master1", "master2", "etcd1", "backup", "volume1"):
            found = kinds_found(control, places[place])
            self.assertLessEqual({"md5", "sha256", "crc32", "composite"}, found, place)
        self.assertIn("text", kinds_found(control, places["volume1"]))
        self.assertIn(b"secret-deposit", places["access"])  # The access log does cover the encrypted uploads.
