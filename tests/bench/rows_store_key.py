"""How fast larder and MinIO serve a bucket with default encryption (SSE-S3). Each store has one disk."""
import contextlib
import json
import os
import shutil
import time
from functools import partial
from pathlib import Path

import means
from means import Failed, Server, fetch, free_port, load
from rows import Row
from rows_client_keys import PASSWORD, SIGNED_PUT, USER
from s3_stores import DEFAULT_ENCRYPTION
from waiting import wait_for

SIZES = {"4K": 32, "8M": 4}  # Each size has its number of connections.
LISTED = 1000


class Store:
    """Anyone may use the buckets "plain" and "encrypted"."""

    def __init__(self, stack, folder, kind):
        folder.mkdir()
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        environment = {"PATH": os.environ["PATH"], "HOME": str(folder)}
        if kind == "minio":
            argv = ["minio", "server", "--address", f"127.0.0.1:{port}"]
            environment |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_ROOT_USER": USER,
                            "MINIO_ROOT_PASSWORD": PASSWORD,
                            "MINIO_KMS_SECRET_KEY": "bench:" + "A" * 43 + "="}
        else:
            (folder / "password").write_text(PASSWORD)
            argv = [means.BIN + "/larder", "server", "--port", free_port(), "--volume-port", free_port(),
                    "--s3", port, "--console", "off", "--secrets-dir", folder / "secrets",
                    "--root-user", USER, "--root-password-file", folder / "password"]

        server = Server(kind, [*map(str, argv), str(folder / "data")], port, "/", str(folder / "log"))
        server.environment = environment
        stack.callback(server.start(wait=False).stop)

        for bucket in "plain", "encrypted":
            resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
            statement = {"Effect": "Allow", "Principal": "*", "Resource": resources,
                         "Action": ["s3:GetObject", "s3:PutObject", "s3:ListBucket"]}
            policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
            self.configure(bucket, "")
            self.configure(bucket + "?policy=", policy)
        self.configure("encrypted?encryption=", DEFAULT_ENCRYPTION.decode())

        probe = fetch("PUT", self.url + "/encrypted/probe", b"x")
        if "x-amz-server-side-encryption" not in probe.headers:
            raise Failed(f"{kind} does not encrypt: {probe!r}")

    def configure(self, target, document):
        def succeeds():
            with contextlib.suppress(Failed):
                means.run(["curl", "-fsS", *SIGNED_PUT, document, f"{self.url}/{target}"], 60)
                return True
        wait_for(f"the store accepts {target}", succeeds)

    def transfer(self, b, operation, size):
        """Both operations keep to the same keys, so that the disk does not fill up."""
        return load(self.url, operation, SIZES[size], b.seconds, size=size, keys=16 * SIZES[size],
                    order="random", prefix=f"/encrypted/{size}/", check="none")

    def fill(self, prefix, size, keys):
        load(self.url, "put", 4, size=size, keys=keys, prefix=prefix, check="none")

    def listings_per_second(self, b, bucket):
        began, count = time.monotonic(), 0
        while time.monotonic() - began < b.seconds:
            if fetch("GET", f"{self.url}/{bucket}?list-type=2&prefix=listed/").body.count(b"<Key>") != LISTED:
                raise Failed("the listing is incomplete")
            count += 1
        return count / (time.monotonic() - began)


def all_rows(b):
    transfers = {(operation, size): Row(f"sse-s3-{operation}-{size}",
                                        f"Encrypted {operation.upper()} of {size}iB, {clients} connections",
                                        "MinIO with its key", 1.0, "/s")
                 for operation in ("put", "get") for size, clients in SIZES.items()}
    listing = Row("sse-s3-list", f"List {LISTED} encrypted objects", "plain objects", 0.5, "/s")
    if not b.wants(listing.name, *(row.name for row in transfers.values())):
        return
    if not shutil.which("minio"):
        b.row(listing, need="minio is not in PATH; see tests/bench/README.md")
        return

    with contextlib.ExitStack() as stack:
        stores = [Store(stack, Path(b.folder("sse-s3-" + kind)), kind) for kind in ("larder", "minio")]
        for store in stores:
            for size, clients in SIZES.items():
                store.fill(f"/encrypted/{size}/", size, 16 * clients)
        for (operation, size), row in transfers.items():
            b.row(row, *(partial(store.transfer, b, operation, size) for store in stores))

        buckets = "encrypted", "plain"
        for bucket in buckets:
            stores[0].fill(f"/{bucket}/listed/", "1K", LISTED)
        b.row(listing, *(partial(stores[0].listings_per_second, b, bucket) for bucket in buckets))
