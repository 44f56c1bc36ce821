"""What encryption with the client's key (SSE-C) costs: the CPU time of all servers for a large object.

Each store has one disk, so no further replica dilutes the ratio. MinIO accepts keys only over TLS."""
import contextlib
import json
import os
import shutil
from functools import partial
from pathlib import Path

import means
from certificates import Authority
from client_keys import sse_c_headers
from means import MIB, Failed, Server, free_port
from rows import Row
from waiting import wait_for

SIZE, USER, PASSWORD = 256 * MIB, "bench", "only-for-this-benchmark"
TARGETS, REPEATS = {"put": 1.25, "get": 2.0}, {"put": 1, "get": 4}
SIGNED_PUT = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{USER}:{PASSWORD}", "-X", "PUT",
              "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--data-binary"]
# The transfers are anonymous, because MinIO rejects curl's signature of a key's headers.
PUBLIC = {"Version": "2012-10-17",
          "Statement": [{"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:PutObject"],
                         "Resource": "arn:aws:s3:::bench/*"}]}


def cpu_seconds(pid):
    """Returns the CPU time of a process and its living descendants."""
    ticks = sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
    children = [child for path in Path(f"/proc/{pid}/task").glob("*/children")
                for child in path.read_text().split()]
    return ticks / os.sysconf("SC_CLK_TCK") + sum(map(cpu_seconds, children))


class Store:
    def __init__(self, stack, folder, kind):
        folder.mkdir()
        self.authority, port = Authority(), free_port()
        self.url = f"{'http' if kind == 'http' else 'https'}://127.0.0.1:{port}/bench"
        if kind == "minio":
            for source, name in zip(self.authority.issue(), ("public.crt", "private.key")):
                shutil.copy(source, folder / name)
            argv = ["minio", "server", "--address", f"127.0.0.1:{port}", "--certs-dir", folder]
        else:
            argv = [means.BIN + "/larder", "server", "--port", free_port(), "--volume-port", free_port(),
                    "--s3", port, "--console", "off", *(self.authority.options() if kind == "tls" else [])]
        self.server = Server(kind, [*map(str, argv), str(folder / "data")], port, "/", str(folder / "log"))
        self.server.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "MINIO_UPDATE": "off",
                                   "MINIO_BROWSER": "off", "MINIO_ROOT_USER": USER,
                                   "MINIO_ROOT_PASSWORD": PASSWORD}
        stack.callback(self.server.start(wait=False).stop)
        wait_for("the store creates a bucket", self.creates_bucket)
        self.curl(*SIGNED_PUT, json.dumps(PUBLIC), self.url + "?policy=")

    def curl(self, *words):
        means.run(["curl", "-fsS", "-o", os.devnull, "--http1.1", "--cacert", self.authority.cert, *words],
                  300)

    def creates_bucket(self):
        with contextlib.suppress(Failed):
            self.curl(*SIGNED_PUT, "", self.url)
            return True

    def cost(self, operation, file, encrypts):
        """Returns the seconds of CPU time per GiB."""
        headers = [f"-H{name}: {value}" for name, value in sse_c_headers().items() if encrypts]
        before = cpu_seconds(self.server.pid)
        for _ in range(REPEATS[operation]):
            self.curl(*headers, *(["-T", str(file)] if operation == "put" else []), f"{self.url}/{encrypts}")
        return (cpu_seconds(self.server.pid) - before) * 1024 * MIB / SIZE / REPEATS[operation]


def all_rows(b):
    file = Path(b.folder("sse-c-object"))
    for kind, title in ("tls", "larder with TLS"), ("http", "larder without TLS"), ("minio", "MinIO"):
        rows = {operation: Row(f"sse-c-{kind}-{operation}", f"{title}: CPU time of an encrypted "
                               f"{operation.upper()}", "a plain one", None if kind == "minio" else target,
                               "s/GiB", "ratio most") for operation, target in TARGETS.items()}
        if not b.wants(*(row.name for row in rows.values())):
            continue
        if kind == "minio" and not shutil.which("minio"):
            b.row(rows["put"], need="minio is not in PATH; see tests/bench/README.md")
            continue
        file.write_bytes(os.urandom(MIB) * (SIZE // MIB))
        with contextlib.ExitStack() as stack:
            store = Store(stack, Path(b.folder("sse-c-" + kind)), kind)
            for encrypts in True, False:
                store.cost("put", file, encrypts)
            for operation, row in rows.items():
                b.row(row, *(partial(store.cost, operation, file, encrypts) for encrypts in (True, False)))
