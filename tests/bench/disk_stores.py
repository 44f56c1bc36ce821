"""larder and MinIO on one simulated machine with slow disks (hard_disks.py), and a client that downloads
from them. The client uses TLS, over a link with an MTU of 1,500. The stores are those of peers/."""
import contextlib
import os
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

import hard_disks
import means
from means import MIB, Failed
from s3 import S3

sys.path.append(os.path.join(means.HERE, "peers"))
import measure  # noqa: E402
from clusters import NATIVE_PORT, LarderCluster, MinioCluster  # noqa: E402
from servers import ACCESS_KEY, SECRET_KEY, run  # noqa: E402
from workload import Layout  # noqa: E402

DISK_SIZE = "4G"
BURST_SECONDS = 0.02  # A paced client catches up on at most this much time, as a link's buffers allow.


class OnSlowDisks:
    """Gives a Cluster disks of the kind that `disk_options` describes."""

    disk_options = {}

    def mount_image(self, disk):
        device = hard_disks.HardDisk(f"{self.directory}-{disk.name}", DISK_SIZE, **self.disk_options)
        self.mounts.callback(device.unmount)
        device.format()
        device.mount(slow=True)
        return Path(device.path)

    def evict(self):
        self.sync()
        for disk in self.all_disks():
            hard_disks.drop_cache(disk)

    def stop(self):
        """Stops the servers gently, because the children of a killed server would keep its disks busy."""
        for process in self.processes:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(30)
        super().stop()


class Larder(OnSlowDisks, LarderCluster):
    options = ()

    def start_machine(self, machine, log, *options):
        super().start_machine(machine, log, *self.options, *options)

    def command(self, *words):
        return run(self.programs / "larder", *words, "--master", f"https://{self.hosts[0]}:{NATIVE_PORT}",
                   "--tls-ca", self.ca, "--secret", "secret", cwd=self.directory, env=self.env, timeout=300)


class Minio(OnSlowDisks, MinioCluster):
    pass


@contextlib.contextmanager
def running(kind, programs, folder, network, load, disks, **attributes):
    store = kind(Path(programs), Path(folder), network, Layout(machines=1, disks=disks))
    vars(store).update(attributes)
    try:
        measure.start(store, load)
        yield store
    finally:
        store.stop()


def object_path(name, number):
    """Returns the path that s3load gives to an object."""
    return f"/bench/{name}/{number % 100:02}/{number:07}"


class Download:
    """A GET on a new connection. Use it in a `with` statement, which closes the connection."""

    def __init__(self, store, path, byte_range=None):
        host = store.hosts[0]
        signer = S3(store.port, (ACCESS_KEY, SECRET_KEY), f"{host}:{store.port}")
        signer.region = "us-east-1"
        context = ssl.create_default_context(cafile=store.ca)
        connection = socket.create_connection((host, store.port), 60)
        self.socket = context.wrap_socket(connection, server_hostname=host)
        self.reader, self.buffer = self.socket.makefile("rb"), memoryview(bytearray(MIB))

        fields = {"Range": f"bytes={byte_range}"} if byte_range else {}
        self.socket.sendall(signer.request_head("GET", path, None, fields))
        status = self.reader.readline()
        if status.split()[1:2] != [b"206" if byte_range else b"200"]:
            raise Failed(f"unexpected response to GET {path}: {status}")
        while self.reader.readline().strip():
            pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.reader.close()
        self.socket.close()

    def read(self, mebibytes, limit=float("inf")):
        """Reads at most `limit` MiB per second, and returns the rate."""
        began = due = time.monotonic()
        for _ in range(mebibytes):
            if self.reader.readinto(self.buffer) != MIB:
                raise Failed("the response ended early")
            due = max(due + 1 / limit, time.monotonic() - BURST_SECONDS)
            time.sleep(max(0, due - time.monotonic()))
        return mebibytes / (time.monotonic() - began)
