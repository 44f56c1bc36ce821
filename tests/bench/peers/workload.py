"""The rows of the comparison and their targets."""
from dataclasses import dataclass

from servers import KIB, MIB

MEMORY_TARGET = 128 * MIB
PUT_CPU_TARGET = 1.5  # times MinIO's, for the redundant put-large
MULTIPART_TARGET = 0.85  # of put-large, on XFS
XFS_TARGET = 0.5  # seconds
# The lowest ratios to MinIO on three machines.
CLUSTER_TARGETS = {"put-large": 1.0, "get-large": 2.0, "multipart": 1.0, "get-coded": 0.65}
SYSCALL_TARGET = 350  # per uploaded MiB, on three machines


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

    @property
    def is_timed(self):
        return self.job["Op"] != "idle" and not self.counts_calls

    def rate(self, result):
        if self.counts_calls:
            return result["calls"] / (result["ops"] * self.job["Size"] / MIB)
        if self.job["Op"] == "idle":
            return 100 * result["cpu"] / result["seconds"]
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


def cluster_rows(seconds, keys, size, machines):
    """The rows of the project's README. Each machine gets one of the large requests."""
    idle = Row("idle", "CPU time while idle", "% of a core", {"Op": "idle", "Seconds": 5 * seconds})
    small = select(small_rows(2 * seconds, keys), ["put-4K", "get-4K", "list-keys"])
    for row in small:
        requests = 2 * machines * row.job.get("Clients", 1)
        row.job.setdefault("Min", requests)
        row.before = row.job | exactly(requests)  # The servers connect to each other on demand.
        if row.job["Op"] == "put":
            row.before["Name"] = "before-" + row.name
    put, get, multipart = select(large_rows(seconds, size, machines), ["get-large", "multipart"])
    # This upload replaces the multipart objects, and the last row deletes them, so that it converts less.
    spare = {"Name": multipart.job["Name"]}
    calls = Row("syscalls", f"system calls of {put.title}", "per MiB", put.job | spare, counts_calls=True)
    coded = Row("get-coded", f"{get.title}, erasure-coded", get.unit, get.job, put.name, cold=True,
                coded=True, before=put.job | spare | {"Op": "delete"} | exactly(1))
    return [idle, *small, put, get, multipart, calls, coded]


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
