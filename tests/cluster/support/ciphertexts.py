"""Stores objects that are encrypted with the client's key (SSE-C), and reads their files."""
import os
import pathlib
import re
import tempfile

from client_keys import KEY, sse_c_headers
from command_runner import run_larder
from s3 import S3Test, text
from tool_cases import BackupTest, rebuild_arguments

HEADERS_ATTRIBUTE = "user.larder.fields"  # This extended attribute has a file's stored headers.


def label_of(path):
    """Returns the Larder-Encrypted header that is stored with a file."""
    return re.search("Larder-Encrypted: (.*)", os.getxattr(path, HEADERS_ATTRIBUTE).decode())[1]


def larder_decrypt(*args, key=KEY, **options):
    """Runs `larder decrypt` with an SSE-C key. `options` are those of run_larder()."""
    with tempfile.TemporaryDirectory() as folder:
        key_file = pathlib.Path(folder, "key")
        key_file.write_bytes(key)
        return run_larder("decrypt", key_file, *args, **options)


class CiphertextTest(S3Test, BackupTest):
    def start_sse_c_store(self, *master_options, volumes=1, **options):
        """Starts a store that accepts objects with the client's key."""
        return self.start_s3_store("--client-keys", "--sync=none", *master_options, volumes=volumes,
                                   subvolumes=1, volume_options=["--sync=none"], **options)

    def put_encrypted(self, name, value):
        """Stores an object with SSE-C, and returns its plaintext.

        `value` is bytes, or for a multipart upload a list of pairs of a part number and bytes.
        """
        if isinstance(value, bytes):
            self.ok(self.s3.put(name, value, sse_c_headers()))
            return value

        upload = self.begin_multipart(name, fields=sse_c_headers())
        elements = {}
        for number, part in value:
            response = self.ok(self.s3.put(name, part, sse_c_headers(), uploadId=upload, partNumber=number))
            elements[number] = f"<ETag>{response.headers['etag']}</ETag>"
        self.complete_multipart(name, upload, elements)

        parts = dict(value)  # If a number is repeated, the later part replaces the earlier part.
        return b"".join(parts[number] for number in sorted(parts))

    def complete_multipart(self, name, upload, parts, fields=None):
        """Completes a multipart upload. `parts` maps each number to the other elements of its <Part>."""
        listed = "".join(f"<Part><PartNumber>{n}</PartNumber>{parts[n]}</Part>" for n in sorted(parts))
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        answer = self.ok(self.s3.post(name, document, fields, uploadId=upload))
        self.assertTrue(text(answer, "ETag"), answer)

    def get_range(self, name, first, last=""):
        """Returns the response to a GET of a range, which by default extends to the object's end."""
        return self.s3.get(name, {**sse_c_headers(), "Range": f"bytes={first}-{last}"})

    def get_last_bytes(self, name, count):
        return self.s3.get(name, {**sse_c_headers(), "Range": f"bytes=-{count}"})

    def assert_same_bytes(self, found, expected, what=""):
        """Compares bytes without printing them."""
        self.assertTrue(found == expected, f"{what}: {len(found)} bytes differ from {len(expected)} expected")

    def rebuild_index(self, cluster, *options, exit_status=0):
        """Loses the index, rebuilds it, and returns the rebuild's output as bytes."""
        self.lose_index(cluster)
        finished = cluster.run_larder(*rebuild_arguments(cluster), *options, exit_status=exit_status)
        cluster.start_master()
        return finished.stdout_bytes
