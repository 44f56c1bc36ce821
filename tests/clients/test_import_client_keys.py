"""`larder import` recognizes the objects that a real MinIO has encrypted with a client's key."""
import os
import pathlib
import shutil
from unittest import mock

from certificates import Authority
from client_keys import KEY
from importing import ImportTest
from real_minio import Minio


class ClientKeys(ImportTest):
    def test_encrypted_objects_are_named(self):
        minio, authority = Minio(self), Authority()
        self.source, self.master_url = minio.s3, self.store(volumes=1).url
        self.give("/data")
        self.give("/data/plain", b"plain")
        minio.kill()  # MinIO accepts a key only over TLS.
        for path, name in zip(authority.issue(), ("public.crt", "private.key")):
            shutil.copy(path, f"{minio.dir}/.minio/certs/{name}")
        minio.url = "https://" + minio.address
        minio.start(wait=False)
        minio.mc("--insecure", "ready", "store")
        sizes = {"empty": 0, "small": 100, "large": 20 << 20}
        for name, size in sizes.items():
            pathlib.Path(minio.dir, name).write_bytes(bytes(size))
        minio.mc("--insecure", "cp", "--enc-c", "store/data/=" + KEY.hex(), *sizes, "store/data/")
        with mock.patch.dict(os.environ, AWS_CA_BUNDLE=authority.cert):
            output = self.run_import("--delete", url=minio.url, status=1, copied=1)
        for name in sizes:
            self.assertRegex(output, f"data/{name}.*encrypted with a client's key")
