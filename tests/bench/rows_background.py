"""Background work that must keep up with a large store: lifecycle rules, the audit and a rebuild."""
import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

import hard_disks
import means
from means import Failed, fetch, load
from rows import Row
from rows_cpu import process_cpu_seconds
from rows_s3 import ask, enable_s3
from waiting import wait_for

DAY = 24 * 3600
RULE = ("<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter><Expiration>"
        "<Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>").encode()


@contextlib.contextmanager
def stopping(store):
    try:
        yield store
    finally:
        store.stop(remove=False)


def timed(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


# --- Lifecycle rules ---

def new_bucket(b, store, keys):
    """Returns the URL of a bucket that has this many objects."""
    prefix = b.prefix()
    url = store.s3 + prefix.rstrip("/")
    ask("PUT", url)
    load(store.url, "put", 32, count=keys, size="1K", prefix=prefix)
    return url


def first_key(bucket):
    body = ask("GET", bucket + "?max-keys=1").body
    return body.partition(b"<Key>")[2].partition(b"</Key>")[0]


def expire(bucket):
    ask("PUT", bucket + "?lifecycle", RULE)


def wait_empty(bucket):
    wait_for("the objects expire", lambda: not first_key(bucket), within=300, every=0.05)


def delete_requests(bucket):
    """Returns the bodies of the DeleteObjects requests that empty a bucket."""
    bodies, marker = [], ""
    while True:
        parts = ask("GET", f"{bucket}?marker={marker}").body.decode().split("<Key>")[1:]
        keys = [part.partition("</Key>")[0] for part in parts]
        if not keys:
            return bodies
        objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys)
        bodies.append(f"<Delete><Quiet>true</Quiet>{objects}</Delete>".encode())
        marker = keys[-1]


def expiry_rows(b):
    keys = 50000 if b.full else 8000

    def by_rule():
        """The job notices a new rule within half a second, which does not count."""
        bucket = new_bucket(b, store, keys)
        first = first_key(bucket)
        expire(bucket)
        wait_for("expiry begins", lambda: first_key(bucket) != first, every=0.01)
        return keys / timed(lambda: wait_empty(bucket))

    def by_request():
        bucket = new_bucket(b, store, keys)
        bodies = delete_requests(bucket)
        seconds = timed(lambda: [ask("POST", bucket + "?delete", body) for body in bodies])
        if first_key(bucket):
            raise Failed("DeleteObjects left some objects")
        return keys / seconds

    def small_share():
        large, small = new_bucket(b, store, keys), new_bucket(b, store, 100)
        first = first_key(large)
        expire(large)
        wait_for("expiry begins", lambda: first_key(large) != first, every=0.01)
        waited = timed(lambda: (expire(small), wait_empty(small)))
        return waited / (waited + timed(lambda: wait_empty(large)))

    if not b.wants("lifecycle-expiry", "lifecycle-backlog"):
        return
    with stopping(enable_s3(means.Store(b.folder("expiry"), sync="full", subvolumes=1))) as store:
        store.start()
        b.row(Row("lifecycle-expiry", f"expiry of {keys:,} objects by a rule, 3 replicas, synced",
                  "DeleteObjects", 0.5, "/s"), by_rule, by_request, after=lambda: None)
        b.row(Row("lifecycle-backlog", f"expiry of 100 objects while another bucket expires {keys:,}", "",
                  0.25, "of the other's time", "most"), small_share, turns=1)


def idle_row(b):
    def start(buckets):
        store = enable_s3(means.Store(b.folder(f"buckets-{buckets}"), volumes=1, subvolumes=1))
        store.master.argv += ["--audit-days", "0"]
        stack.enter_context(stopping(store)).start()
        urls = [f"{store.s3}/bucket-{i}" for i in range(buckets)]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda url: (ask("PUT", url), expire(url)), urls))
        # The job visits the buckets in turn, so it has seen the others once it has emptied a new one.
        bucket = new_bucket(b, store, 1)
        expire(bucket)
        wait_empty(bucket)
        return store

    def cpu(store):
        before = process_cpu_seconds(store.master.pid)
        seconds = timed(lambda: time.sleep(3 * b.seconds))
        return 1000 * (process_cpu_seconds(store.master.pid) - before) / seconds

    if not b.wants("lifecycle-idle"):
        return
    with contextlib.ExitStack() as stack:
        many, few = start(10000), start(1000)
        b.row(Row("lifecycle-idle", "CPU time of an idle master with 10,000 buckets that have rules",
                  "1,000 buckets", 1.5, "ms/s", "ratio most"), lambda: cpu(many), lambda: cpu(few))


# --- The audit ---

def audit_of(store):
    return json.loads(fetch("GET", store.url + "/admin/status").body)["audit"]


def audit_speed_row(b):
    keys = 100000 if b.full else 10000

    def full_speed():
        rounds = audit_of(store)["rounds"]
        ask("POST", store.url + "/admin/scrub")
        seconds = timed(lambda: wait_for("the audit ends",
                                         lambda: audit_of(store)["rounds"] > rounds, within=600, every=0.1))
        audit = audit_of(store)
        if audit["keys"] < keys or audit["files"] < 3 * keys:
            raise Failed(f"the audit was incomplete: {audit}")
        return keys / seconds

    if not b.wants("audit-speed"):
        return
    with stopping(means.Store(b.folder("audit-speed"), subvolumes=1)) as store:
        store.start()
        load(store.url, "put", 32, count=keys, size="1K", prefix=b.prefix())
        b.row(Row("audit-speed", "keys in an audit at full speed, with the search for orphans, 3 replicas",
                  "10^8 keys in 30 days", 1.0, "/s"), full_speed, lambda: 1e8 / (30 * DAY),
              after=lambda: None)


def audit_pace_row(b, store, keys):
    def pace():
        wait_for("the audit begins", lambda: audit_of(store)["keys"], every=0.5)
        before = audit_of(store)["keys"]
        seconds = timed(lambda: time.sleep(5 * b.seconds))
        audit = audit_of(store)
        if audit["behind"] or not audit["running"]:
            raise Failed(f"the audit is not on schedule: {audit}")
        return (audit["keys"] - before) / seconds

    b.row(Row("audit-pace", f"background audit of {keys:,} keys with `--audit-days 1`",
              "all keys in a day", 1.0, "/s"), pace, lambda: keys / DAY, turns=1, after=lambda: None)


def audit_rows(b):
    """The second store needs the rate of 10^8 keys in 30 days. Only the keys that sort first have
    replicas. Its audit begins after a minute, so the other row runs meanwhile."""
    keys = 10 ** 8 // 30
    with stopping(means.Store(b.folder("audit-pace"), subvolumes=1)) as store:
        if b.wants("audit-pace"):
            store.master.argv += ["--audit-days", "1"]
            store.fill(keys)
            store.start()
            load(store.url, "put", 32, count=5000, size="1K", prefix="/audited/")
        audit_speed_row(b)
        audit_pace_row(b, store, keys)


# --- A rebuild ---

def rebuild_row(b):
    """Every disk has the same keys. Each directory has 16 files, as on a disk with a million objects."""
    count, files = 12, 12000
    row = Row("rebuild-hard-disks", f"rebuild from {count} simulated hard disks, cold: objects for each disk",
              "the earlier build" if b.base else "", 1.0 if b.base else None, "/s",
              "ratio" if b.base else "least")

    def rebuild(programs):
        disks.mount(slow=True)
        store = means.Store(b.folder("rebuild" + b.prefix().rstrip("/")), volumes=count, programs=programs)
        with stopping(store):
            for volume, disk in zip(store.volumes, disks):
                volume.argv[volume.argv.index("--dir") + 1] = disk.path
                volume.start()
            addresses = ",".join(volume.address for volume in store.volumes)
            began = time.monotonic()
            output = means.run([programs + "/larder", "rebuild", "--db", store.db, "--replicas", str(count),
                                "--subvolumes", "1", "--volumes", addresses], 600)
            seconds = time.monotonic() - began
        if f"{count * files:,}".encode() not in output:
            raise Failed(f"the rebuild did not find all objects: {output.decode()}")
        return files / seconds

    if not b.wants(row.name):
        return
    if hard_disks.missing():
        b.row(row, need=hard_disks.missing())
        return
    with hard_disks.HardDisks(b.folder("rebuild-disks"), count) as disks:
        disks.each(lambda disk: means.run([means.TOOLS + "/tool_fill", "volume", disk.path, str(files)], 300))
        b.row(row, lambda: rebuild(means.BIN), (lambda: rebuild(b.base)) if b.base else None,
              turns=None if b.full else 2, after=lambda: None)


def all_rows(b):
    expiry_rows(b)
    idle_row(b)
    audit_rows(b)
    rebuild_row(b)
