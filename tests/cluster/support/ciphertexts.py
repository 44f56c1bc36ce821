"""Stores objects with the client's key, and reads their files."""
import os
import pathlib
import re
import tempfile

from client_keys import KEY, sse_c_headers
from command_runner import run_larder
from s3 import S3Test, text
from tool_cases import BackupTest, rebuild_arguments

FIELDS = "user.larder.fields"


def label_of(path):
    """Returns the Larder-Encrypted header that is stored with a file."""
    return re.search("Larder-Encrypted: (.*)", os.getxattr(path, FIELDS).decode())[1]


def larder_decrypt(*args, key=KEY, **options):
    """Runs `larder decrypt` with an SSE-C key. `options` are those of run_larder()."""
    with tempfile.TemporaryDirectory() as folder:
        key_file = pathlib.Path(folder, "key")
        key_file.write_bytes(key)
        return run_larder("decrypt", key_file, *args, **options)


class CiphertextTest(S3Test, BackupTest):
    def keyed_store(self, *master_options, volumes=1, **options):
        """Starts a store that accepts objects with the client's key."""
        return self.start_s3_store("--client-keys", "--sync=none", *master_options, volumes=volumes,
                                   subvolumes=1, volume_options=["--sync=none"], **options)

    def put_keyed(self, name, value):
        """Stores bytes, or pairs of a part number and bytes. Returns the object's text."""
        if isinstance(value, bytes):
            self.ok(self.s3.put(name, value, sse_c_headers()))
            return value
        upload = self.begin_multipart(name, fields=sse_c_headers())
        tags = {number: self.ok(self.s3.put(name, part, sse_c_headers(), uploadId=upload, partNumber=number))
                .headers["etag"] for number, part in value}
        self.join(name, upload, {number: f"<ETag>{tag}</ETag>" for number, tag in tags.items()})
        return b"".join(part for _, part in sorted(dict(value).items()))

    def join(self, name, upload, parts, fields=None):
        """Completes a multipart upload. `parts` maps each number to the other elements of its <Part>."""
        listed = "".join(f"<Part><PartNumber>{n}</PartNumber>{parts[n]}</Part>" for n in sorted(parts))
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        answer = self.ok(self.s3.post(name, document, fields, uploadId=upload))
        self.assertTrue(text(answer, "ETag"), answer)

    def get_range(self, name, first, last):
        return self.s3.get(name, {**sse_c_headers(), "Range": f"bytes={first}-{last}"})

    def assert_same_bytes(self, found, expected, what=""):
        """Compares bytes without printing them."""
        self.assertTrue(found == expected, f"{what}: {len(found)} bytes differ from {len(expected)} expected")

    def rebuild(self, cluster, status=0):
        """Loses the index, rebuilds it, and returns the rebuild's output as bytes."""
        self.lose_index(cluster)
        finished = cluster.run_larder(*rebuild_arguments(cluster), exit_status=status)
        cluster.start_master()
        return finished.stdout_bytes
