"""Rows for several machines of `larder server`: the bytes on their links, their rates on limited links, and
their CPU time compared with an earlier build's. The machines and the load generator are those of peers/.

The `links-` rows use four S3 clients per machine, and objects of 1 MiB. Their bytes include TLS and etcd. For
the rates, each link is limited in both directions. The `cpu-machines-` rows count all processes of three
machines, and `cpu-machines-put` stops counting at the last response."""
import contextlib
import math
import os
import shutil
import sys
from functools import partial
from pathlib import Path

import means
from means import MIB, Failed
from rows import Row
from rows_cpu import TOLERANCE, CpuRow, limit_for

sys.path.append(os.path.join(means.HERE, "peers"))
import idle  # noqa: E402
import load as s3load  # noqa: E402
import measure  # noqa: E402
import switch  # noqa: E402
from clusters import LarderCluster  # noqa: E402
from servers import Failure  # noqa: E402
from workload import IDLE_BASE, IDLE_TARGETS, Layout, exactly  # noqa: E402

OBJECTS_PER_MACHINE, CLIENTS_PER_MACHINE = 60, 4
LINK_MBIT = 50  # At this rate, the links are the limit even if two cores run all machines.
# These apply to one turn with BENCH_SECONDS=1.
RATE_SECONDS, FOLLOWER_PUTS = 4, 48
IDLE_TURNS = 3  # Each takes half a minute, so this row makes no more than these.


@contextlib.contextmanager
def running(b, size, builds):
    """Yields the load generator and a cluster for each build."""
    binary, clusters = Path(b.folder("s3load")), []
    s3load.build(binary)
    with switch.Switch() as network, s3load.Load(binary, MIB) as load, contextlib.ExitStack() as stack:
        for n, programs in enumerate(builds):
            cluster = LarderCluster(Path(programs), Path(b.folder(f"machines{size}-{n}")), network,
                                    Layout(size))
            stack.callback(cluster.stop)
            measure.start(cluster, load)
            clusters.append(cluster)
        yield load, *clusters


def with_clusters(b, size, builds, rows, measure_rows):
    """Calls measure_rows(b, rows, load, cluster...), or reports why the rows cannot be measured."""
    if not b.wants(*(row.name for row in rows)):
        return
    need = switch.missing() or b.space(math.ceil(4 * max(1, b.seconds) * max(1, b.turns / 9)))
    if not shutil.which("go"):
        need = "the load generator needs Go 1.27"
    try:
        if not need:
            with running(b, size, builds) as started:
                b.start_clock()
                measure_rows(b, rows, *started)
    except (Failure, Failed, OSError) as failure:
        need = str(failure)
        for row in rows:
            row.notes.append(f"the setup failed: {failure}")
    for row in rows:
        if row not in b.rows:
            b.row(row, need=need)


@contextlib.contextmanager
def turn_on(*clusters):
    """Fails the turn if a request fails, or if a cluster is not intact afterwards."""
    try:
        yield
        for cluster in clusters:
            cluster.check()
    except Failure as failure:
        raise Failed(str(failure)) from None


def new_objects(b):
    return {"Op": "put", "Name": b.prefix().strip("/"), "Size": MIB}


# --- Links ---

def measure_links(b, rows, load, cluster):
    put_bytes, get_bytes, put_rate, get_rate = rows
    machines = cluster.machines
    count, clients = OBJECTS_PER_MACHINE * len(machines), {"Clients": CLIENTS_PER_MACHINE * len(machines)}
    fill = new_objects(b) | {"Keys": count}
    read = fill | {"Op": "get"}

    def traffic(job):
        """Returns what each machine has sent and received, per byte of the job's objects."""
        with turn_on(cluster):
            before = [machine.traffic() for machine in machines]
            payload = load.run(cluster, job | clients)["ops"] * MIB
            cluster.settle()
            return [[(new - old) / payload for new, old in zip(machine.traffic(), counts)]
                    for machine, counts in zip(machines, before)]

    def rate(job):
        with turn_on(cluster):
            result = load.run(cluster, job | clients | {"Seconds": RATE_SECONDS * b.seconds})
            return result["ops"] * MIB * 8 / result["seconds"] / (LINK_MBIT * 1e6)

    uploads = traffic(fill | exactly(count))
    b.row(put_bytes, lambda: max(map(max, uploads)), turns=1)
    b.row(get_bytes, lambda: sum(sent for sent, _ in traffic(read | exactly(2 * count))), turns=1)
    for machine in machines:
        machine.limit(LINK_MBIT)
    b.row(put_rate, lambda: rate(new_objects(b)))
    b.row(get_rate, lambda: rate(read))


def link_rows(b):
    for size, put_target, get_target in (3, 1.2, 1.2), (6, 0.85, None):
        name, where = f"links-{size}-", f"{size} machines: "
        limited = f" of 1 MiB on links of {LINK_MBIT} Mbit/s"
        with_clusters(b, size, [means.BIN], [
            Row(name + "bytes-put", where + "bytes on the busiest link per uploaded byte", "", put_target,
                "bytes", "most"),
            Row(name + "bytes-get", where + "bytes that all send per downloaded byte", "", get_target,
                "bytes", "most"),
            Row(name + "rate-put", where + "S3 PUT" + limited, "", None, "links", "least"),
            Row(name + "rate-get", where + "S3 GET" + limited, "", None, "links", "least"),
        ], measure_links)


# --- CPU time ---

def measure_cpu(b, rows, load, *clusters):
    idle_row, put_row = rows

    def cpu_per_put(cluster):
        count = math.ceil(FOLLOWER_PUTS * b.seconds)
        followers = [host for host in cluster.hosts if host != cluster.leader]
        with turn_on(cluster):
            before = cluster.cpu_seconds()
            load.run(cluster, new_objects(b) | {"Hosts": followers, "Clients": 4} | exactly(count))
            used = cluster.cpu_seconds() - before  # Waiting first would reward the build that idles better.
            cluster.settle()
            return 1e6 * used / count

    if b.wants(idle_row.name):
        with turn_on(*clusters):
            idle.settle(clusters)
            spans = [idle.watch(clusters) for _ in range(min(b.turns, IDLE_TURNS))]
        this, base = (map(idle.cpu_ms, results) for results in zip(*spans))
        # Passing `after` disables the warm-up of Bench.row(), which would use up a span.
        b.row(idle_row, partial(next, this), partial(next, base), turns=len(spans), after=lambda: None)
    b.row(put_row, *(partial(cpu_per_put, cluster) for cluster in clusters))


def cpu_rows(b):
    with_clusters(b, 3, [means.BIN, b.base], [
        CpuRow("cpu-machines-idle", "CPU time per machine and minute of three idle machines",
               limit_for(b, {"48906a1": 0.5, IDLE_BASE: IDLE_TARGETS["idle-cpu-three"]}), "ms"),
        CpuRow("cpu-machines-put", "CPU time of three machines per S3 PUT of 1 MiB through a follower",
               TOLERANCE),
    ], measure_cpu)
