"""Erasure coding with 4+2 on six volumes: space, conversion, reads, repair and memory. Writes are synced."""
import contextlib
import os
import shutil
import sys
import tempfile
import time
import unittest
from pathlib import Path

import means
from access import Secret
from means import MIB, Failed, fetch, free_port, load
from rows import Row

sys.path.append(os.path.join(os.path.dirname(means.HERE), "clients", "support"))
from real_minio import Minio  # noqa: E402
from waiting import wait_for  # noqa: E402

KEYS, SIZE = 12, 32  # The number of objects, and the MiB of each.
LARGE = {"prefix": "/large/", "size": f"{SIZE}M", "keys": KEYS}
BY_HAND = ("--erasure", "4+2", "--erasure-pause", "1d")


class Store(means.Store):
    def __init__(self, folder, options):
        super().__init__(folder, "full", volumes=6, subvolumes=1)
        self.tool_options = []
        self.s3_url = f"http://127.0.0.1:{free_port()}"
        self.master.argv += ["--s3", self.s3_url.rpartition(":")[2], "--grace", "0s", *options]
        for volume in self.volumes:
            volume.argv += ["--master", self.master.address]

    def use_sockets(self, directory):
        secret = Secret()
        self.tool_options = secret.options
        for server in (self.master, *self.volumes):
            server.argv += [*secret.options, "--socket-dir", directory]
            means.http11.SIGNERS[server.port] = secret.sign

    def lose_a_volume(self):
        self.volumes[0].kill()
        wait_for("the volume is down",
                 lambda: b'"state":"down"' in fetch("GET", self.url + "/admin/volumes").body)

    def files(self, pattern="*"):
        return [file for volume in self.volumes for file in Path(volume.dir).glob("??/??/" + pattern)]

    def fragments(self):
        return len(self.files("*of4+2"))

    def convert(self):
        """Returns the seconds that it took, but also waits until the replicas are gone."""
        began = time.monotonic()
        means.run([means.BIN + "/larder", "-m", self.url, "rebalance", *self.tool_options], 600)
        seconds = time.monotonic() - began
        wait_for("only fragments are left", lambda: len(self.files()) == self.fragments())
        return seconds

    def restart_master(self, *options):
        self.master.stop()
        self.master.argv += options
        self.master.start()
        wait_for("the master can write", lambda: fetch("GET", self.url + "/admin/ready").status == 200)

    def repair(self):
        """Removes the files of the fullest volume, and returns the MiB per second that return to it."""
        files = max((list(Path(volume.dir).glob("??/??/*")) for volume in self.volumes), key=len)
        size = sum(file.stat().st_size for file in files)
        for file in files:
            file.unlink()
        began = time.monotonic()
        means.run([means.BIN + "/larder", "-m", self.url, "rebalance", "--all"], 600)
        if not all(file.exists() for file in files):
            raise Failed("the repair left files out")
        return size / MIB / (time.monotonic() - began)


@contextlib.contextmanager
def filled(b, name, *options, sockets=None, **objects):
    store = Store(b.folder("erasure-" + name), options)
    if sockets:
        store.use_sockets(sockets)
    try:
        store.puts = load(store.start().url, "put", 4, **{**LARGE, **objects})["per_second"]
        yield store
    finally:
        store.stop()


def reads(b, url):
    return load(url, "get-follow", 4, max(2, b.seconds), check="none", **LARGE)["per_second"] * SIZE


def conversion_row(b):
    put_rates = []

    def convert():
        with filled(b, "convert", *BY_HAND) as store:
            put_rates.append(store.puts * SIZE)
            return KEYS * SIZE / store.convert()

    b.row(Row("erasure-convert", "conversion to 4+2 by a rebalance", "PUT of 3 replicas", None, "MiB/s"),
          convert, put_rates.pop, after=lambda: None)


def clients_row(b):
    """A measurement spans the period of the pauses in master/repair/repair_pace.c."""
    row = Row("erasure-clients", "16 clients cycling 64 KiB objects during conversion", "no conversion", 0.7,
              "/s")
    keys, quiet = 128, []

    def cycles(store):
        return load(store.url, "cycle", 16, 12, size="64K", prefix=b.prefix())

    def during():
        with filled(b, "clients", keys=keys) as store:
            cycles(store)
            quiet.append(cycles(store))
            store.restart_master("--erasure", "4+2")
            wait_for("the conversion has begun", store.fragments, every=0.2)
            result, converted = cycles(store), store.fragments() // 6
            if converted >= keys:
                raise Failed("the conversion ran out of objects")
            row.notes.append(f"{converted * SIZE} MiB converted")
            return result

    b.row(row, during, quiet.pop, after=lambda: None, need=b.space(16))


def minio_rows(b, coded, owner):
    """Returns a function that measures the row for a lost disk."""
    rows = [Row("erasure-minio" + name, "S3 GET of 32 MiB with 4+2" + what, "MinIO with 4+2", target, "MiB/s")
            for name, what, target in (("", "", 0.65), ("-lost", ", one disk lost", 0.8))]
    need = "it was not asked for"
    if b.wants("erasure-minio-native", *(row.name for row in rows)):
        try:
            minio, need = Minio(owner, 6, MINIO_STORAGE_CLASS_STANDARD="EC:2", MINIO_CI_CD="1"), None
            minio.mc("mb", "store/large")
            minio.mc("anonymous", "set", "download", "store/large")
            for key in ("/large/%010d" % number for number in range(KEYS)):
                minio.s3.put(key, fetch("GET", coded.url + key).body)
        except unittest.SkipTest as reason:
            need = str(reason)

    def measure(row):
        b.row(row, lambda: reads(b, coded.s3_url), lambda: reads(b, minio.url), need=need)

    def without_a_disk():
        if not need:
            shutil.rmtree(minio.drives[0])
            Path(minio.drives[0]).touch()  # MinIO would refill a directory.
        measure(rows[1])

    measure(rows[0])
    b.row(Row("erasure-minio-native", "GET of 32 MiB with 4+2 by redirect", "MinIO's S3", 0.8, "MiB/s"),
          lambda: reads(b, coded.url), lambda: reads(b, minio.url), need=need)
    return without_a_disk


def stored_rows(b):
    names = ("space", "get-s3", "get-lost", "repair", "minio-lost", "minio-native")
    if not b.wants(*("erasure-" + name for name in names)):
        return
    owner = unittest.TestCase()
    try:
        coded = owner.enterContext(filled(b, "coded", *BY_HAND))
        plain = owner.enterContext(filled(b, "plain"))
        coded.convert()

        def compare(name, what, target, measure):
            b.row(Row("erasure-" + name, what, "replicas", target, "MiB/s"),
                  lambda: measure(coded), lambda: measure(plain))

        b.row(Row("erasure-space", "blocks that fragments of 4+2 occupy", "the objects' size", 1.55, "MiB",
                  "ratio most"),
              lambda: sum(file.stat().st_blocks for file in coded.files()) * 512 / MIB, lambda: KEYS * SIZE,
              turns=1)
        compare("get", "GET of 32 MiB with 4+2, 4 clients", 0.5, lambda store: reads(b, store.url))
        compare("get-s3", "the same through S3", 0.5, lambda store: reads(b, store.s3_url))
        compare("repair", "bytes restored to an emptied disk with 4+2", None, Store.repair)
        minio_without_a_disk = minio_rows(b, coded, owner)
        for store in (coded, plain):
            store.lose_a_volume()
        compare("get-lost", "GET of 32 MiB with 4+2, one disk lost", None, lambda store: reads(b, store.url))
        minio_without_a_disk()
    finally:
        owner.doCleanups()


def local_row(b):
    """The servers use Unix sockets, as with `larder server`, so the master decodes."""
    row = Row("erasure-local-lost", "S3 GET of 32 MiB with 4+2 and Unix sockets, one disk lost", "all disks",
              None, "MiB/s")
    if not b.wants(row.name):
        return

    with (tempfile.TemporaryDirectory(prefix="larder-bench.", dir="/dev/shm") as sockets,
          filled(b, "intact", *BY_HAND, sockets=sockets) as intact,
          filled(b, "degraded", *BY_HAND, sockets=sockets) as degraded):
        intact.convert()
        degraded.convert()
        degraded.lose_a_volume()
        b.row(row, lambda: reads(b, degraded.s3_url), lambda: reads(b, intact.s3_url))


def peak_memory(b, size):
    """Returns the MiB of the largest server, after it has converted, read and repaired one object."""
    objects = {**LARGE, "keys": 1, "size": size}
    with filled(b, "memory", *BY_HAND, **objects) as store:
        store.convert()
        load(store.s3_url, "get-follow", 1, count=1, check="all", **objects)
        store.repair()
        return max(server.peak_memory() for server in (store.master, *store.volumes)) / MIB


def all_rows(b):
    conversion_row(b)
    stored_rows(b)
    local_row(b)
    clients_row(b)
    b.row(Row("erasure-memory", "peak memory of a server with a coded object of 1 GiB", "one of 128 MiB", 1.2,
              "MiB", "ratio most"),
          lambda: peak_memory(b, "1G"), lambda: peak_memory(b, "128M"), turns=1, after=lambda: None,
          need=b.space(6))
