"""How soon the status of a large store is complete and right, and what `larder du` and `larder bucket` cost.

The store has ten million keys in 1,000 buckets, on 120 volumes with ten disks each, so that nearly
every key has its own set of replica locations. Its index is in the page cache. Every figure that a
row waits for is compared with what was written into the index."""
import json
import time

import means
from means import Failed, fetch
from rows import Row
from waiting import wait_for

KEYS, BUCKETS, VOLUMES, DISKS = 10_000_000, 1000, 120, 10
NAMES = ["status-" + name for name in ("start", "failure", "return", "du", "buckets")]


class LargeStore(means.Store):
    def __init__(self, folder):
        super().__init__(folder, volumes=VOLUMES, subvolumes=DISKS)
        self.master.argv += ["--audit-days", "0"]  # An audit would find that the objects are missing.
        self.bytes = self.on_first = self.writes = 0

    def prepare(self):
        self.bytes, self.on_first = map(int, means.run(
            [means.TOOLS + "/tool_buckets", self.db, str(KEYS), str(BUCKETS), str(DISKS),
             *[volume.address for volume in self.volumes]], 900).split())
        for volume in self.volumes:
            volume.start()

    def wait_for_text(self, below):
        """Returns true if the status is complete, and has this many under-replicated keys."""
        status = json.loads(fetch("GET", self.url + "/admin/status").body)
        census, buckets = status["census"], status["buckets"]
        return (status["survives"]["known"] and census["whole"] and buckets["whole"]
                and census["below"] == below and census["copies"][3] >= KEYS - below
                and buckets["total"]["bytes"] == self.bytes
                and buckets["folders"][0]["objects"] == KEYS // BUCKETS)

    def seconds_until(self, action, below):
        began = time.monotonic()
        action()
        wait_for("the status is right", lambda: self.wait_for_text(below), within=600, every=0.1)
        return time.monotonic() - began

    def time_start(self):
        if self.master.running():
            self.master.stop()
        return self.seconds_until(self.master.start, 0)

    def ensure(self, first_runs):
        """Brings the first volume into the given state, and changes the index, as clients would."""
        first = self.volumes[0]
        for server, runs in ((first, first_runs), (self.master, True)):
            if server.running() != runs:
                (server.start if runs else server.kill)()
        self.seconds_until(lambda: None, 0 if first_runs else self.on_first)
        self.writes += 1
        for method, body in (("PUT", b"x"), ("DELETE", None)):
            response = fetch(method, f"{self.url}/scratch-{self.writes}", body)
            if response.status >= 300:
                raise Failed(f"a {method} was refused: {response}")

    def time_failure(self):
        self.ensure(first_runs=True)
        return self.seconds_until(self.volumes[0].kill, self.on_first)

    def time_return(self):
        self.ensure(first_runs=False)
        return self.seconds_until(self.volumes[0].start, 0)

    def time_du(self, keys, *arguments):
        began = time.monotonic()
        lines = means.run([means.BIN + "/larder", "-m", self.url, "du", *arguments], 600).splitlines()
        if int(lines[-1].split()[1]) != keys:
            raise Failed(f"larder du printed {lines[-1]}")
        return (time.monotonic() - began) * 1000

    def time_buckets(self):
        began = time.monotonic()
        listed = json.loads(means.run([means.BIN + "/larder", "-m", self.url, "bucket", "--json"], 60))
        if sum(bucket["objects"] or 0 for bucket in listed["buckets"]) != KEYS:
            raise Failed("larder bucket did not count every object")
        return (time.monotonic() - began) * 1000


def all_rows(b):
    if not b.wants(*NAMES):
        return
    store = LargeStore(b.folder("status"))
    need = b.space(3)
    size = f"{KEYS:,} keys on {VOLUMES} volumes"
    try:
        if not need:
            store.prepare()
        row = b.row(Row("status-start", f"complete status after a start, {size}", "", 60.0, "s", "most"),
                    store.time_start, turns=b.turns if b.full else 1, need=need)
        if row.a:
            row.notes.append("the master's peak memory: %.0f MiB" % store.memory()[0])
        if not need and b.wants("status-du", "status-buckets") and not store.master.running():
            store.time_start()
        b.row(Row("status-du", f"larder du of the store, {BUCKETS:,} buckets", "listing one of them", None,
                  "ms", "ratio most"),
              lambda: store.time_du(KEYS),  # With --versions, the command lists the keys.
              lambda: store.time_du(KEYS // BUCKETS, "--versions", "bucket-00000"), need=need)
        b.row(Row("status-buckets", f"larder bucket, {KEYS:,} objects in {BUCKETS:,} buckets", "", 1000.0,
                  "ms", "most"), store.time_buckets, need=need)
        b.row(Row("status-failure", f"right status after a volume is killed, {size}", "", 5.0, "s", "most"),
              store.time_failure, need=need)
        b.row(Row("status-return", f"right status after a volume is started, {size}", "", 5.0, "s", "most"),
              store.time_return, need=need)
    finally:
        store.stop()
