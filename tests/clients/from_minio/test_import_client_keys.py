"""`larder import` recognizes the objects that a real MinIO has encrypted with a client's key.

`self.source` is MinIO, and `self.s3` is larder. run_import() checks the exit status, and its other keywords
are counts that the import's summary must show.
"""
import os
import pathlib
from unittest import mock

from certificates import Authority
from client_keys import KEY
from importing import ImportTest
from real_minio import Minio


class ClientKeys(ImportTest):
    def test_the_import_copies_the_plain_object_and_names_the_encrypted_ones(self):
        minio = Minio(self)
        self.source = minio.s3
        self.master_url = self.start_s3_store(volumes=1).url
        self.put_at_source("/data")
        self.put_at_source("/data/plain", b"plain")

        # MinIO accepts an encryption key only over TLS.
        authority = Authority()
        minio.restart_with_tls(authority)
        sizes = {"empty": 0, "small": 100, "large": 20 << 20}
        for name, size in sizes.items():
            pathlib.Path(minio.dir, name).write_bytes(bytes(size))
        minio.mc("--insecure", "cp", "--enc-c", "store/data/=" + KEY.hex(), *sizes.keys(), "store/data/")

        with mock.patch.dict(os.environ, AWS_CA_BUNDLE=authority.cert):
            output = self.run_import("--delete", url=minio.url, status=1, copied=1)

        for name in sizes:
            self.assertRegex(output, f"data/{name}.*encrypted with a client's key")
