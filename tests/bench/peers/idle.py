"""Measures the CPU time and the disk accesses of idle clusters. All of them are watched at the same time.

The stores are nearly empty. The `idle-disks-` rows count the accesses to the busiest disk that is not a
machine's first, because the first has the index and never sleeps. The figures are means, because some of
MinIO's work recurs only once a minute. BENCH_SECONDS does not change the times."""
import time

from servers import cpu_seconds_of, retry

# larder slows its timers down after 20 idle seconds, and each timer first finishes its current period.
SETTLE_SECONDS = 35
SPAN_SECONDS = 30  # This is a multiple of those periods.


def read_counters(cluster):
    cpu = retry("the CPU time of the machines", 1, pause=0.001,
                attempt=lambda: [sum(map(cpu_seconds_of, pids)) for pids in cluster.machine_pids()])
    return {"machine_cpu": cpu,
            "first_disks": [cluster.accesses(disks[0]) for disks in cluster.disks.values()],
            "other_disks": [cluster.accesses(disk) for disks in cluster.disks.values() for disk in disks[1:]]}


def settle(clusters, seconds=SETTLE_SECONDS):
    """From here on, the clusters must get no request, not even from check(), until the last watch() ends."""
    time.sleep(seconds)
    for cluster in clusters:
        cluster.finish_writeback()


def watch(clusters, seconds=SPAN_SECONDS):
    """Returns for each cluster how far its counters have advanced during the span."""
    before = [read_counters(cluster) for cluster in clusters]
    time.sleep(seconds)
    return [{name: [new - old for new, old in zip(values, counters[name])]
             for name, values in read_counters(cluster).items()} | {"seconds": seconds}
            for cluster, counters in zip(clusters, before)]


def cpu_ms(result):
    """Returns the CPU time per machine and minute, from a result of watch()."""
    return 60_000 * sum(result["machine_cpu"]) / len(result["machine_cpu"]) / result["seconds"]


def accesses(result, disks="other_disks"):
    """Returns the accesses per minute of the busiest disk, from a result of watch()."""
    return 60 * max(result[disks]) / result["seconds"]
