"""The rows of the comparison and their targets."""
from dataclasses import dataclass
from itertools import cycle, islice

import idle
from servers import KIB, MIB

MEMORY_TARGET = 128 * MIB
PUT_CPU_TARGET = 1.5  # times MinIO's, for the redundant put-large
MULTIPART_TARGET = 0.85  # of put-large, on XFS
XFS_TARGET = 0.5  # seconds
# The ratios to MinIO on simulated machines. A rate must be at least this, and a latency at most.
CLUSTER_TARGETS = {"put-large": 0.9, "get-large": 2.0, "multipart": 0.8, "get-coded": 0.65,
                   "get-beside-1": 0.5, "get-beside-8": 0.25, "delete-4K": 0.95,
                   "hard-put-one": 0.8, "hard-put-three": 0.7, "hard-put-eight": 0.75, "put-4K-c32": 2.5,
                   "upload-aws": 1.1, "upload-mc": 1.1, "upload-rclone": 1.0, "upload-files": 1.1,
                   "upload-long": 1.2, "hard-delete-eight": 0.3, "hard-delete-many": 1.2}
WRITER_TARGETS = {"get-beside-8": 0.8}  # These are for the rate of the PUTs beside the GETs.
TWO_REPLICA_TARGETS = {"put-large": 1.1, "multipart": 1.0}  # That store runs only these rows.
WRITTEN_TARGET, READ_TARGET = 1.15, 0.1  # bytes per uploaded byte, on one disk
SYSCALL_TARGET = 350  # per uploaded MiB, on three machines
# The highest ratios to release 1.4.0, which is this commit.
IDLE_BASE, IDLE_TARGETS = "7081097", {"idle-cpu-three": 0.6, "idle-cpu-one": 0.5}
MACHINES = 3
READ_RATE = 100  # GETs per second beside writers
LEAST_WRITE_RATE = 2  # PUTs per second and writer. Below this, the GETs have not really run beside writes.
LATENCY, IDLE_CPU, IDLE_DISKS = "median, ms", "ms per machine and minute", "per minute"  # units


@dataclass(frozen=True)
class Layout:
    """The hardware of a cluster."""

    machines: int = MACHINES
    disks: int = 2  # per machine
    slow: bool = False  # Whether the disks are simulated in memory, so that a row can delay their flushes.
    file_system: str = "xfs"


ONE_DISK = Layout(machines=1, disks=1, file_system="ext4")


@dataclass
class Row:
    name: str
    title: str
    unit: str
    job: dict
    needs: str = ""  # The row that writes the objects that this row uses.
    targets: tuple = (None, None)  # The lowest ratios to MinIO, with one copy and with redundancy.
    cold: bool = False  # Whether to evict the store's files from the page cache first.
    before: dict = None  # A job that runs first and is not measured.
    check: dict = None  # A job that verifies the outcome and is not measured.
    coded: bool = False  # Whether to convert the large objects to fragments first.
    counts_calls: bool = False  # Whether the result is the system calls per MiB, instead of a rate.
    fill: dict = None  # A job that writes the row's objects, even before `before`.
    layout: Layout = Layout()  # Only simulated machines have one.
    flush_ms: tuple = None  # The delays of each machine's first disk and of its others, in a slow layout.
    counts_bytes: bool = False  # Whether to report an upload's disk traffic, and the work that it postpones.

    @property
    def is_idle(self):
        return self.job["Op"] == "idle"

    @property
    def is_timed(self):
        return not self.is_idle and not self.counts_calls

    def per_byte(self, name):
        """Returns a function that divides a result's figure by the uploaded bytes."""
        return lambda result: result[name] / (result["ops"] * self.job["Size"])

    def value(self, result):
        """Returns the row's figure, in its unit."""
        if self.counts_calls:
            return result["calls"] / (result["ops"] * self.job["Size"] / MIB)
        if self.is_idle:
            return idle.cpu_ms(result) if self.unit == IDLE_CPU else idle.accesses(result)
        if self.unit == LATENCY:
            return 1000 * result["p50"]
        amount = {"/s": 1, "MiB/s": self.job["Size"] / MIB, "keys/s": self.job["Keys"]}[self.unit]
        return result["ops"] * amount / result["seconds"]


def exactly(count):
    return {"Min": count, "Max": count}


def small_rows(seconds, keys):
    small = {"Name": "small", "Size": 4 * KIB, "Keys": keys, "Seconds": seconds}
    medium = {"Name": "medium", "Size": MIB, "Keys": 32, "Clients": 8, "Seconds": seconds}
    filled = "put-4K-c32"
    return [
        Row("put-4K-c01", "PUT 4 KiB, 1 client", "/s", small | {"Op": "put", "Name": "single", "Max": 1000},
            targets=(1.0, None)),
        Row(filled, "PUT 4 KiB, 32 clients", "/s",
            small | {"Op": "put", "Clients": 32, "Min": keys, "Max": 5 * keys, "Seconds": 2 * seconds},
            targets=(None, 2.5)),
        Row("get-4K", "GET 4 KiB, 32 clients", "/s", small | {"Op": "get", "Clients": 32}, filled),
        Row("head", "HEAD, 32 clients", "/s", small | {"Op": "head", "Clients": 32}, filled),
        Row("list-keys", f"list of {keys:,} keys", "/s",
            small | {"Op": "list", "Seconds": seconds / 2}, filled),
        Row("list-prefixes", "list of 100 common prefixes", "/s",
            small | {"Op": "prefixes", "Seconds": seconds / 2}, filled),
        Row("put-1M", "PUT 1 MiB, 8 clients", "MiB/s", medium | {"Op": "put", "Min": 32, "Max": 400},
            targets=(1.2, 1.2)),
        Row("get-1M", "GET 1 MiB, 8 clients", "MiB/s", medium | {"Op": "get"}, "put-1M",
            before=medium | {"Op": "get"} | exactly(128)),
        # This row comes before the eviction, which would slow down stores that read a file to delete it.
        Row("delete", f"DeleteObjects of {keys:,} keys", "keys/s", small | {"Op": "delete", "Max": 1}, filled,
            targets=(None, 3), check=small | {"Op": "missing"} | exactly(20)),
    ]


def copy_row(name, size, source, title="CopyObject", **fields):
    large = {"Name": "copy", "From": source, "Size": size, "Keys": 1}
    return Row(name, f"{title} of {size // MIB:,} MiB", "MiB/s", large | {"Op": "copy", "Max": 1},
               check=large | {"Op": "get", "Range": 64 * KIB} | exactly(17), **fields)


def large_rows(seconds, size, count=1):
    large = {"Name": "large", "Size": size, "Keys": count} | exactly(count)
    label = f"{size // MIB} MiB"
    return [
        Row("put-large", f"PUT {label}", "MiB/s", large | {"Op": "put"}, targets=(1.2, 0.9)),
        Row("get-large", f"first GET of {label}", "MiB/s", large | {"Op": "get"}, "put-large",
            targets=(1.0, 1.0), cold=True),
        Row("get-ranges", "GET of 64 KiB ranges, 8 clients", "/s",
            large | {"Op": "get", "Range": 64 * KIB, "Clients": 8, "Max": 10**6, "Seconds": seconds},
            "get-large"),
        copy_row("copy", size, "large", needs="get-large", targets=(2, 1.3)),
        Row("multipart", f"{label} in 8 MiB parts", "MiB/s", large | {"Op": "multipart", "Name": "parts"},
            targets=(0.9, 0.7), check=large | {"Op": "get", "Name": "parts"}),
    ]


def beside_row(writers, title, seconds, **fields):
    """The readers have a fixed rate, so that a store with faster GETs does not get more of them."""
    objects = {"Name": "read", "Size": 4 * KIB, "Keys": 32, "Clients": 8}
    writes = {"Op": "put", "Name": "written", "Size": 4 * KIB, "Clients": writers}
    reads = objects | {"Op": "get", "Rate": READ_RATE, "Beside": writes}
    return Row(f"get-beside-{writers}", "GET 4 KiB beside " + title, LATENCY,
               reads | exactly(round(READ_RATE * max(1, 3 * seconds))),
               fill=objects | {"Op": "put"} | exactly(objects["Keys"]),
               before=reads | {"Beside": writes | {"Name": "before-written"}} | exactly(objects["Keys"]),
               **fields)


def lone_delete_row(seconds):
    count = max(2 * MACHINES, round(200 * seconds))
    objects = {"Name": "deleted", "Size": 4 * KIB, "Keys": count} | exactly(count)
    return Row("delete-4K", "DELETE 4 KiB, 1 client", "/s", objects | {"Op": "delete-one"},
               fill=objects | {"Op": "put", "Clients": 32}, check=objects | {"Op": "missing"} | exactly(20))


def slow_disk_rows(seconds):
    put = {"Op": "put", "Name": "single", "Size": 4 * KIB, "Keys": 1000, "Min": 2 * MACHINES,
           "Seconds": 3 * seconds}
    hard = {"flush_ms": (1, 8), "before": put | {"Name": "before-single"} | exactly(2 * MACHINES)}
    title, three = "PUT 4 KiB, 1 client, hard disks, ", Layout(slow=True)
    one = Layout(1, 4, slow=True)
    eight = put | {"Name": "eight", "Clients": 8, "Min": 16}
    return [Row("hard-put-three", title + "three machines", "/s", put, layout=three, **hard),
            beside_row(8, "8 writers, flushes of 5 ms", seconds, layout=three, flush_ms=(5, 5)),
            Row("hard-put-one", title + "one machine", "/s", put, layout=one, **hard),
            Row("hard-put-eight", "PUT 4 KiB, 8 clients, flushes of 8 ms, one machine", "/s", eight,
                layout=one, flush_ms=(8, 8), before=eight | {"Name": "before-eight"} | exactly(16))]


def client_row(name, title, client, sizes):
    job = {"Op": "upload", "Client": client, "Name": name, "Files": sizes, "Size": sum(sizes),
           "Keys": len(sizes), "Max": 1}
    return Row(name, f"{title}, {sum(sizes) // MIB:,} MiB, one ext4 disk", "MiB/s", job, layout=ONE_DISK,
               counts_bytes=True, check=job | {"Op": "list"})


def upload_rows(size):
    """The usual uploads to the commonest store. The last row lasts long enough for late MD5s to fall due."""
    megabytes = islice(cycle([6, 23, 64, 9, 41, 14, 52, 31]), max(2, size // (16 * MIB)))
    count = 18
    parts = {"Op": "multipart", "Name": "long", "Size": size, "Keys": count, "Timeout": 600} | exactly(count)
    return [client_row("upload-aws", "the AWS CLI", "aws", [2 * size]),
            client_row("upload-mc", "mc", "mc", [2 * size]),
            client_row("upload-rclone", "rclone", "rclone", [2 * size]),
            client_row("upload-files", "mc, files of 6 to 64 MB", "mc", [n * 10**6 for n in megabytes]),
            Row("upload-long", f"{count * size // MIB:,} MiB in parts, one ext4 disk", "MiB/s", parts,
                layout=ONE_DISK, counts_bytes=True, check=parts | {"Op": "get"} | exactly(1))]


def idle_rows():
    return [Row(f"idle-{name}-{count}", f"{title} while idle, {where}", unit, {"Op": "idle"}, layout=layout)
            for name, title, unit in (("cpu", "CPU time", IDLE_CPU), ("disks", "disk accesses", IDLE_DISKS))
            for count, where, layout in (("three", "three machines", Layout()),
                                         ("one", "one machine", Layout(machines=1)))]


def cluster_rows(seconds, keys, size):
    """The rows of simulated machines. Each machine gets one of the large requests."""
    small = select(small_rows(2 * seconds, keys), ["put-4K", "get-4K", "list-keys"])
    for row in small:
        requests = 2 * MACHINES * row.job.get("Clients", 1)
        row.job.setdefault("Min", requests)
        row.before = row.job | exactly(requests)  # The servers connect to each other on demand.
        if row.job["Op"] == "put":
            row.before["Name"] = "before-" + row.name
    put, get, multipart = select(large_rows(seconds, size, MACHINES), ["get-large", "multipart"])
    put.counts_bytes = multipart.counts_bytes = True
    # This upload replaces the multipart objects, and the last row deletes them, so that it converts less.
    spare = {"Name": multipart.job["Name"]}
    calls = Row("syscalls", f"system calls of {put.title}", "per MiB", put.job | spare, counts_calls=True)
    coded = Row("get-coded", f"{get.title}, erasure-coded", get.unit, get.job, put.name, cold=True,
                coded=True, before=put.job | spare | {"Op": "delete"} | exactly(1))
    return [*small, beside_row(1, "1 writer", seconds), lone_delete_row(seconds), put, get, multipart, calls,
            coded, *upload_rows(size), *slow_disk_rows(seconds), *idle_rows()]


def xfs_rows(size):
    return [
        Row("xfs-complete", f"Complete of {size // MIB:,} MiB", "MiB/s",
            {"Op": "multipart", "Name": "parts", "Size": size, "Keys": 1, "Max": 1}),
        copy_row("xfs-copy", size, "parts", needs="xfs-complete"),
        # The first copy has to wait for the MD5 of the new object. This one does not.
        copy_row("xfs-second-copy", size, "parts", title="second CopyObject", needs="xfs-copy"),
    ]


def select(rows, prefixes):
    """Returns the rows whose names start with one of the prefixes, and the rows that those need."""
    wanted = {row.name for row in rows if not prefixes or row.name.startswith(tuple(prefixes))}
    for row in reversed(rows):
        if row.name in wanted:
            wanted.add(row.needs)
    return [row for row in rows if row.name in wanted]
