"""The speed of `larder import` against rclone's, and its time and memory for more objects and versions."""

import contextlib
import functools
import os
import shutil
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import means
from means import MIB, Failed, free_port
from rows import Row
from rows_s3 import ask

sys.path.append(os.path.join(os.path.dirname(means.HERE), "clients", "support"))
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio  # noqa: E402

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "AWS_ACCESS_KEY_ID": ROOT_USER,
    "AWS_SECRET_ACCESS_KEY": ROOT_PASSWORD,
}


@contextlib.contextmanager
def new_store(b, name, programs=means.BIN, sync="none"):
    store, port = means.Store(b.folder(name), sync, volumes=1, subvolumes=1, programs=programs), free_port()
    store.master.argv += ["--s3", str(port), "--overwrite"]
    store.s3_url = "http://127.0.0.1:%d" % port
    try:
        store.start()
        yield store
    finally:
        store.stop()


def import_command(store, url, bucket):
    return [store.programs + "/larder", "-m", store.url, "import", url, bucket]


def rclone_command(store, url, bucket):
    remote = ":s3,provider=%s,access_key_id=%s,secret_access_key=%s,endpoint='%s':%s"
    return [
        "rclone",
        "sync",
        "--config",
        "",
        "--metadata",
        "--transfers",
        "16",
        "--checkers",
        "16",
        remote % ("Minio", ROOT_USER, ROOT_PASSWORD, url, bucket),
        remote % ("Other", "any", "any", store.s3_url, bucket),
    ]


def fill_small(minio):
    with ThreadPoolExecutor(4) as pool:
        return sum(
            pool.map(
                lambda n: minio.s3.put("/small/%d/%d" % (n % 10, n), os.urandom(4096)).status == 200,
                range(1500),
            )
        )


def fill_large(minio):
    with open(minio.dir + "/file", "wb") as file:
        file.write(os.urandom(MIB) * 48)
    for number in range(4):
        minio.mc("cp", "file", "store/large/%d" % number)
    return 4 * 48


def speed_row(b, bucket, what, unit, fill):
    def rate(command):
        with new_store(b, "import-destination") as store:
            began = time.monotonic()
            means.run(command(store, minio.url, bucket), 600, ENVIRONMENT)
            return amount / (time.monotonic() - began)

    row, owner = (
        Row("import-" + bucket, "import from MinIO, " + what, "rclone sync", 1.0, unit),
        unittest.TestCase(),
    )
    if not b.wants(row.name):
        return
    try:
        minio = Minio(owner)
        minio.s3.put("/" + bucket, b"")
        amount = fill(minio)
        b.row(
            row,
            lambda: rate(import_command),
            lambda: rate(rclone_command),
            after=lambda: None,
            need=None if shutil.which("rclone") else "rclone is missing",
        )
    except unittest.SkipTest as reason:
        b.row(row, need=str(reason))
    finally:
        owner.doCleanups()


def measure_import(b, source, bucket):
    """Returns the seconds and the peak MiB of an import into a new store. It reads /proc, because a child's
    ru_maxrss includes the memory of Python."""
    with new_store(b, "import-destination") as store:
        began, peak = time.monotonic(), 0
        with subprocess.Popen(
            import_command(store, source.s3_url, bucket),
            env=ENVIRONMENT,
            text=True,
            stdout=subprocess.DEVNULL,
        ) as process:
            while process.poll() is None:
                with open("/proc/%d/status" % process.pid) as status:
                    peak = max([peak, *(int(line.split()[1]) for line in status if line.startswith("VmHWM"))])
                time.sleep(0.02)
        if process.returncode:
            raise Failed("larder import exited with %d" % process.returncode)
        return time.monotonic() - began, peak / 1024


def import_objects(b, objects: int) -> tuple[float, float]:
    with new_store(b, "import-source") as source:
        means.load(source.url, "put", 32, keys=objects, size=16, prefix="/many/")
        return measure_import(b, source, "many")


def import_versions(b, versions: int) -> tuple[float, float]:
    """One key, in the middle of the listing, has a tenth of the versions. Each other key has nine."""
    with new_store(b, "import-source") as source:
        ask("PUT", source.s3_url + "/many", b"")
        ask("PUT", source.s3_url + "/many?versioning", VERSIONING)
        for prefix in "/many/a", "/many/z":
            for seed in range(9):
                means.load(source.url, "put", 32, keys=versions // 20, size=16, prefix=prefix, seed=seed + 1)
        means.load(source.url, "put", 1, keys=1, count=versions // 10, size=16, prefix="/many/m")
        return measure_import(b, source, "many")


def history_rows(b) -> None:
    """The three rows share their measurements, which take several minutes."""
    if not b.full and not b.wanted:
        return

    few, many = 20000, 200000
    of_versions = functools.cache(functools.partial(import_versions, b))

    def microseconds(versions: int) -> float:
        return of_versions(versions)[0] / versions * 1e6

    for row, first, second in (
        (Row("import-history-version", "time to import a version", "a current object", 1.5, "us",
             "ratio most"),
         lambda: microseconds(few), lambda: import_objects(b, few)[0] / few * 1e6),
        (Row("import-history-growth", "time for each of 200,000 versions", "each of 20,000", 1.3, "us",
             "ratio most"),
         lambda: microseconds(many), lambda: microseconds(few)),
        (Row("import-history-memory", "peak memory for 200,000 versions", "that for 20,000", 1.5, "MiB",
             "ratio most"),
         lambda: of_versions(many)[1], lambda: of_versions(few)[1]),
    ):
        b.row(row, first, second, turns=1, after=lambda: None)


def listing_rate(store, seconds):
    """Returns the pages of 1,000 objects that S3 lists per second."""
    began, pages = time.monotonic(), 0
    while time.monotonic() < began + seconds:
        ask("GET", store.s3_url + "/small?list-type=2")
        pages += 1
    return pages / (time.monotonic() - began)


def base_rows(b, compare):
    """Compares two builds' imports from one MinIO, and their listings of what they have imported."""
    def import_rate(programs, bucket, amount):
        with new_store(b, "import-destination", programs) as store:
            began = time.monotonic()
            means.run(import_command(store, minio.url, bucket), 600, ENVIRONMENT)
            return amount / (time.monotonic() - began)

    if not b.wants("import-small", "import-large", "import-list"):
        return
    builds, owner = (means.BIN, b.base), unittest.TestCase()
    with contextlib.ExitStack() as stack:
        stack.callback(owner.doCleanups)
        try:
            minio = Minio(owner)
        except unittest.SkipTest as reason:
            b.row(Row("import-small", "import from MinIO", "the earlier build", None, "/s"), need=str(reason))
            return

        for bucket, what, fill in (("small", "objects of 4 KiB", fill_small),
                                   ("large", "MiB of multipart objects", fill_large)):
            minio.s3.put("/" + bucket, b"")
            rate = functools.partial(import_rate, bucket=bucket, amount=fill(minio))
            compare(b, "import-" + bucket, "import from MinIO, " + what, rate, builds)

        stores = [stack.enter_context(new_store(b, f"import-list-{number}", programs))
                  for number, programs in enumerate(builds)]
        for store in stores:
            means.run(import_command(store, minio.url, "small"), 600, ENVIRONMENT)
        compare(b, "import-list", "ListObjectsV2 of 1,000 imported objects",
                lambda store: listing_rate(store, b.seconds), stores)


def all_rows(b):
    speed_row(b, "small", "1,500 objects of 4 KiB", "/s", fill_small)
    speed_row(b, "large", "four multipart objects of 48 MiB", "MiB/s", fill_large)
    b.row(
        Row(
            "import-memory",
            "peak memory of an import of 100,000 objects",
            "that of 10,000",
            1.1,
            "MiB",
            "ratio most",
        ),
        lambda: import_objects(b, 100000)[1],
        lambda: import_objects(b, 10000)[1],
        turns=1,
        after=lambda: None,
    )
    history_rows(b)
