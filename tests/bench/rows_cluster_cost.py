"""What three masters and three members of etcd cost, compared with one master. Most requests are
signed S3 requests for 4 KiB objects with three replicas. CPU time is that of all servers, including etcd.

All servers run on this machine, without TLS. The `cluster-forward-` rows instead compare a native PUT at a
follower with one at the leader."""
import os
import time

import means
from masters import have_etcd
from means import fetch, load
from rows import Row
from rows_cpu import process_cpu_seconds
from rows_masters import Several, set_aside
from rows_s3 import SIGNED, ask, enable_s3

CLIENTS = 32
OBJECTS = {"prefix": "/bench/read/", "size": "4K", "keys": 100}
IDLE_SECONDS = 10
ETCD_OPTIONS = ["--heartbeat-interval", "200", "--backend-batch-interval", "1s"]  # See larder-services(7).
NAMES = ["cluster-" + name for name in ("idle-cpu", "idle-syncs", "get-leader", "get-follower", "put",
                                        "lone-get-leader", "lone-get-follower", "lone-put",
                                        "forward-small", "forward-large")]


def start_cluster(several, credentials):
    """Gives each master an S3 endpoint, whose URL is then in its attribute `s3`."""
    secret = several.path("secret")
    with open(os.open(secret, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
        f.write(os.urandom(32).hex())
    for master in several.masters:
        port = means.free_port()
        master.argv += ["--s3", str(port), "--credentials", credentials, "--secret", secret,
                        "--session-ttl", "3s"]
        master.s3 = f"http://127.0.0.1:{port}"
    for server in several.volumes + several.masters:
        server.start()
    several.wait_master_ready()


def cpu_seconds(servers):
    return sum(process_cpu_seconds(server.pid) for server in servers)


def gets(b, url, clients):
    return load(url, "get", clients, b.seconds, env=SIGNED, check="none", **OBJECTS)


def puts(b, url, clients):
    return load(url, "put", clients, b.seconds, env=SIGNED, prefix="/bench" + b.prefix(), size="4K")


def cpu_per_get(b, url, servers):
    before = cpu_seconds(servers)
    operations = gets(b, url, CLIENTS)["operations"]
    return (cpu_seconds(servers) - before) / operations * 1e6


def syncs(several):
    """Counts the syncs of etcd's write-ahead logs, and two for each commit of a database."""
    weights = {"etcd_disk_wal_fsync_duration_seconds_count": 1,
               "etcd_disk_backend_commit_duration_seconds_count": 2}
    lines = [line.split(" ") for etcd in several.etcds
             for line in fetch("GET", etcd.url + "/metrics").body.decode().splitlines()]
    return sum(weights[line[0]] * float(line[1]) for line in lines if line[0] in weights)


def per_second(counter):
    before = counter()
    time.sleep(IDLE_SECONDS)
    return (counter() - before) / IDLE_SECONDS


def idle_rows(b, several):
    if b.wants(*NAMES[:2]):
        time.sleep(IDLE_SECONDS)  # The masters sync and trim the log for a while after the last write.
    b.row(Row("cluster-idle-cpu", "idle: three masters, etcd members and volumes", "", 10.0,
              "% of a core", "most"),
          lambda: 100 * per_second(lambda: cpu_seconds(several.servers())), turns=1)
    b.row(Row("cluster-idle-syncs", "idle: syncs of three etcd members", "", 2.0, "/s", "most"),
          lambda: per_second(lambda: syncs(several)), turns=1)


def request_rows(b, one, several):
    def milliseconds(result):
        return 1000 / result["per_second"]

    places = (("leader", 1.5, lambda: several.writer().s3),
              ("follower", 2.5, lambda: several.followers()[0].s3))
    for role, limit, url in places:
        b.row(Row("cluster-get-" + role, f"CPU time of an S3 GET at the {role}, {CLIENTS} connections",
                  "one master", limit, "µs", "ratio most"),
              lambda url=url: cpu_per_get(b, url(), several.servers()),
              lambda: cpu_per_get(b, one.s3, [one.master, *one.volumes]))
    b.row(Row("cluster-put", f"S3 PUT at the leader, {CLIENTS} connections, synced", "one master", 0.7, "/s"),
          lambda: puts(b, several.writer().s3, CLIENTS), lambda: puts(b, one.s3, CLIENTS))
    for role, _, url in places:
        b.row(Row("cluster-lone-get-" + role, f"latency of a lone S3 GET at the {role}", "one master", None,
                  "ms", "ratio most"),
              lambda url=url: milliseconds(gets(b, url(), 1)), lambda: milliseconds(gets(b, one.s3, 1)))
    b.row(Row("cluster-lone-put", "latency of a lone S3 PUT at the leader, synced", "one master", None, "ms",
              "ratio most"),
          lambda: milliseconds(puts(b, several.writer().s3, 1)), lambda: milliseconds(puts(b, one.s3, 1)))


def forward_rows(b, several):
    def milliseconds(master, size):
        result = load(master.url, "put", 1, b.seconds, env=SIGNED, prefix="/bench" + b.prefix(), size=size)
        return 1000 / result["per_second"]

    for name, size in (("small", "4K"), ("large", "32M")):
        b.row(Row("cluster-forward-" + name, f"latency of a lone native PUT of {size} at a follower, synced",
                  "the leader", None, "ms", "ratio most"),
              lambda size=size: milliseconds(several.followers()[0], size),
              lambda size=size: milliseconds(several.writer(), size))


def all_rows(b):
    if not b.wants(*NAMES):
        return
    if not have_etcd():
        b.row(Row("cluster-idle-cpu", "three masters", "", None, ""),
              need="etcd is missing (tools/deps.sh bench)")
        return
    one = enable_s3(means.Store(b.folder("cluster-one"), sync="full"))
    several = None
    try:
        several = Several(start=False, etcd_options=ETCD_OPTIONS)
        start_cluster(several, os.path.join(one.dir, "credentials"))
        idle_rows(b, several)
        one.start()
        for url in (one.s3, several.writer().s3):
            ask("PUT", url + "/bench")
            load(url, "put", 4, env=SIGNED, **OBJECTS)
        request_rows(b, one, several)
        forward_rows(b, several)
    finally:
        if several:
            set_aside(b, several, "cluster-three")
        one.stop(remove=False)
