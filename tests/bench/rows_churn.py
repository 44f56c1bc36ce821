"""What grows with a store's age instead of its contents. One store lives through a year of creations and
deletions, and is then compared with a new store that has the same contents."""
import base64
import json
import os
import shutil
import tempfile
import time
from pathlib import Path

import means
import rows_cpu
from clocks import DAY, Clock
from means import MIB, Failed, fetch, load
from rows import Row
from rows_s3 import ask, enable_s3
from waiting import wait_for

MONTHS, LIVE = 12, 2000
KEYS, VERSIONS, BUCKETS, ACCESS_KEYS = 14000, 4000, 100, 50  # Each month creates and deletes so many.
ADMIN = ("keeper", "a-secret-of-the-keeper")
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class AgingStore(means.Store):
    def __init__(self, folder):
        super().__init__(folder, subvolumes=1)
        enable_s3(self)
        with open(folder + "/credentials", "a") as file:
            file.write(" ".join(ADMIN) + " keys\n")
        # Small caches are soon full, so they cannot hide a leak.
        self.master.argv += ["--cache", "4M", "--watch-log", "1M"]
        secret = Path(folder, "secret")
        secret.write_text(os.urandom(32).hex())
        secret.chmod(0o600)
        self.clock = Clock(folder + "/clock")
        self.clock.apply_to(self.master, *self.volumes)
        for server in (self.master, *self.volumes):
            server.argv += ["--secret", str(secret)]

    def larder(self, *words):
        return means.run([means.BIN + "/larder", "-m", self.url, *words], 600,
                         {**os.environ, **self.clock.environment()})

    def change_access_key(self, action, name):
        response = fetch("POST", self.url + "/admin/accounts",
                         json.dumps({"action": action, "access_key": name}).encode(),
                         {"Authorization": "Basic " + base64.b64encode(":".join(ADMIN).encode()).decode()})
        if response.status >= 300:
            raise Failed(f"cannot {action} the access key {name}: {response!r}")

    def write_live_set(self):
        for bucket in ("plain", "versions"):
            ask("PUT", f"{self.s3}/{bucket}")
        ask("PUT", self.s3 + "/versions?versioning", VERSIONING)
        for bucket in ("plain", "versions"):
            load(self.s3, "put", 16, keys=LIVE // 2, size=100, prefix=f"/{bucket}/live/")

    def live_a_month(self, month):
        for op in ("put", "delete"):
            load(self.s3, op, 32, keys=KEYS, size=100, prefix=f"/plain/{month}/")
        load(self.s3, "put", 32, keys=LIVE // 2, count=VERSIONS // 2, size=100, prefix="/versions/live/")
        for op in ("put", "delete"):
            load(self.s3, op, 32, keys=VERSIONS // 4, size=100, prefix=f"/versions/{month}/")
        self.larder("rm", "-r", "--old-versions", "--yes", "versions/")
        for number in range(BUCKETS):
            bucket = f"{self.s3}/bucket-{month}-{number}"
            ask("PUT", bucket)
            for method in ("PUT", "DELETE"):
                ask(method, bucket + "/object", b"")
            ask("PUT", bucket + "?versioning", VERSIONING)
            ask("DELETE", bucket)
        for number in range(ACCESS_KEYS):
            for action in ("add", "remove"):
                self.change_access_key(action, f"user-{month}-{number}")
        self.clock.shift((month + 1) * 30 * DAY)
        wait_for("the master has noticed the jump",
                 lambda: b"confirm-clock" in fetch("GET", self.url + "/admin/status").body, every=0.2)
        self.larder("confirm-clock")

    def wait_until_idle(self):
        def cpu_seconds():
            return sum(rows_cpu.process_cpu_seconds(s.pid) for s in (self.master, *self.volumes))

        def is_idle():
            before = cpu_seconds()
            time.sleep(10)
            return cpu_seconds() - before < 0.2
        wait_for("the servers are idle", is_idle, within=600)

    def index_mib(self):
        return sum(path.stat().st_size for path in Path(self.db).rglob("*")) / MIB

    def count_on_disk(self):
        """Returns the numbers of files and of directories on the first volume."""
        found = [(len(files), len(directories)) for _, directories, files in os.walk(self.volumes[0].dir)]
        return [sum(column) for column in zip(*found)]

    def listing_ms(self, path):
        def once():
            began = time.monotonic()
            ask("GET", self.s3 + path)
            return 1000 * (time.monotonic() - began)
        return min(once() for _ in range(20))


def private_mib(server):
    status = Path(f"/proc/{server.pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) / 1024


# Two rows have no target. The master's memory includes caches that a new store has not filled, and empty
# directories stay until inodes run short. Among the files, a deleted bucket that had a setting keeps one.
FIGURES = (
    ("index", "the size of the index", 2, "MiB", AgingStore.index_mib),
    ("master", "the master's private memory", None, "MiB", lambda s: private_mib(s.master)),
    ("volume", "a volume server's private memory", 2, "MiB", lambda s: private_mib(s.volumes[0])),
    ("files", "the files on a disk", 2, "files", lambda s: s.count_on_disk()[0]),
    ("directories", "the directories on a disk", None, "directories", lambda s: s.count_on_disk()[1]),
    ("list", "ListObjectsV2 of 1,000 keys", 2, "ms", lambda s: s.listing_ms("/plain?list-type=2")),
    ("versions", "ListObjectVersions of 1,000 keys", 2, "ms", lambda s: s.listing_ms("/versions?versions")),
    ("buckets", "ListBuckets", 2, "ms", lambda s: s.listing_ms("/")))


def all_rows(b):
    if not b.wants(*("churn-" + name for name, *_ in FIGURES)):
        return
    folder = tempfile.mkdtemp(prefix="larder-churn.", dir=rows_cpu.parent_directory(b, rows_cpu.WORKLOADS[0]))
    old, new = AgingStore(folder + "/old"), AgingStore(folder + "/new")
    try:
        old.start().write_live_set()
        for month in range(MONTHS):
            old.live_a_month(month)
        new.start().write_live_set()
        for store in (old, new):
            store.wait_until_idle()
        b.start_clock()
        for name, what, target, unit, measure in FIGURES:
            b.row(Row("churn-" + name, what + ", after a year of churn", "a new store", target, unit,
                      "ratio most"),
                  lambda m=measure: m(old), lambda m=measure: m(new), after=lambda: None)
    finally:
        for store in (old, new):
            store.stop(remove=False)
        shutil.rmtree(folder, ignore_errors=True)
