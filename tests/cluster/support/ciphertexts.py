"""Stores objects with the client's key, and reads their files."""
import os
import pathlib
import re
import subprocess
import tempfile

from client_keys import KEY, keyed
from harness import BIN, SLOW, patience
from s3 import S3Test, text
from tool_cases import BackupTest

FIELDS = "user.larder.fields"


def label_of(path):
    return re.search("Larder-Encrypted: (.*)", os.getxattr(path, FIELDS).decode())[1]


def larder_decrypt(*args, key=KEY, **options):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "key").write_bytes(key)
        return subprocess.run([BIN + "/larder", "decrypt", folder + "/key", *args], stderr=subprocess.PIPE,
                              timeout=120 * SLOW * patience(), **{"stdout": subprocess.PIPE, **options})


class CiphertextTest(S3Test, BackupTest):
    def keyed_store(self, *master_options, volumes=1, **options):
        return self.store("--client-keys", "--sync=none", *master_options, volumes=volumes, subvolumes=1,
                          volume_options=["--sync=none"], **options)

    def put_keyed(self, name, value):
        """Stores bytes, or pairs of a part number and bytes. Returns the object's text."""
        if isinstance(value, bytes):
            self.ok(self.s3.put(name, value, keyed()))
            return value
        upload = self.upload(name, fields=keyed())
        tags = {number: self.ok(self.s3.put(name, part, keyed(), uploadId=upload, partNumber=number))
                .headers["etag"] for number, part in value}
        self.join(name, upload, {number: f"<ETag>{tag}</ETag>" for number, tag in tags.items()})
        return b"".join(part for _, part in sorted(dict(value).items()))

    def join(self, name, upload, parts, fields=None):
        listed = "".join(f"<Part><PartNumber>{n}</PartNumber>{parts[n]}</Part>" for n in sorted(parts))
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        answer = self.ok(self.s3.post(name, document, fields, uploadId=upload))
        self.assertTrue(text(answer, "ETag"), answer)

    def get_range(self, name, first, last):
        return self.s3.get(name, {**keyed(), "Range": f"bytes={first}-{last}"})

    def same(self, found, expected, what=""):
        self.assertTrue(found == expected, f"{what}: {len(found)} bytes differ from {len(expected)} expected")

    def rebuild(self, c, status=0):
        self.lose_index(c)
        done = self.run_tool(c, status, "rebuild", "--db", c.path("index"), "--replicas", str(c.replicas),
                             "--subvolumes", str(c.subvolumes), "--volumes", ",".join(c.names()))
        c.start_master()
        return done.stdout
