"""larder and MinIO on simulated machines, with TLS. Each machine has its own disks.

A machine is a network namespace, and a disk is a new file system on a loop device with direct I/O. All
machines and the load generator share the cores and one real disk, and the links have no limit or delay.
Requests and parts go to the machines in turn, even with one client, so two thirds of them reach one of
larder's followers. A row's CPU time is that of all processes on all machines, including etcd.

larder runs with its defaults: three replicas, the console, the access log, and on three machines failover
with etcd. MinIO runs without its console. With its default parity, it writes each byte twice.

The disks of a slow layout are simulated in memory below XFS, and need /dev/fuse. They delay only flushes, so
they model no seeks. Both stores get the same disks, and nearly every PUT waits for the slower ones."""
import base64
import contextlib
import http.client
import json
import os
import secrets
import shutil
import ssl
import subprocess
import sys
import time
from pathlib import Path

from measure import loop_disk
from servers import ACCESS_KEY, CLUSTER_SECRET, KIB, SECRET_KEY, Failure, Store, family, retry, run
from stores import MINIO_SETTINGS
from workload import exactly

sys.path.append(str(Path(__file__).resolve().parents[2] / "faults/support"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "cluster/support"))
import slow_disk  # noqa: E402
from alert_targets import WebTarget  # noqa: E402
from namespaces import SWITCH_HOST  # noqa: E402

S3_PORT, NATIVE_PORT = 9000, 3000
CODE, FRAGMENTS = "4+2", 6  # larder-erasure(7) recommends this for three machines with two disks each.
# A small SSD for the index, and large hard disks. larder fills disks in proportion to their sizes.
FIRST_SLOW_MEGABYTES, OTHER_SLOW_MEGABYTES = 2 << 10, 64 << 10


def device_counters(disk):
    device = disk.stat().st_dev
    return Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()


class Cluster(Store):
    """A subclass starts the servers in launch(), and sets `ca` to the certificate that clients trust."""

    # Heartbeats alone can take a fifth of a core, in bursts.
    idle_share, idle_window = 0.3, 0.3

    def __init__(self, programs, directory, switch, layout):
        super().__init__(programs, directory, True)
        self.layout = layout
        self.machines = [switch.host(f"store{n + 1}") for n in range(layout.machines)]
        self.hosts, self.port = [machine.host for machine in self.machines], S3_PORT
        self.disks = {host: [directory / f"store{n + 1}-disk{disk + 1}" for disk in range(layout.disks)]
                      for n, host in enumerate(self.hosts)}
        self.slow_disks = {}  # These are indexed by their mount points.
        self.mounts = contextlib.ExitStack()
        self.env["PATH"] = os.environ["PATH"]  # `larder server` looks for etcd there.

    def all_disks(self):
        return [disk for disks in self.disks.values() for disk in disks]

    def mount_image(self, disk):
        self.mounts.enter_context(loop_disk(disk, self.layout.file_system))
        # Otherwise, the image's page cache would serve the reads that should reach the disk.
        run("losetup", "--direct-io=on", run("findmnt", "-no", "SOURCE", disk).strip())
        return disk

    def mount_slow_disk(self, name, megabytes):
        disk = slow_disk.SlowDisk(self.directory, name, megabytes=megabytes)
        self.mounts.callback(disk.close)
        self.slow_disks[Path(disk.path)] = disk
        return Path(disk.path)

    def start(self):
        for disks in self.disks.values():
            for n, disk in enumerate(disks):
                megabytes = OTHER_SLOW_MEGABYTES if n else FIRST_SLOW_MEGABYTES
                disks[n] = (self.mount_slow_disk(disk.name, megabytes) if self.layout.slow
                            else self.mount_image(disk))
                run("mount", "-o", "remount,noatime", disks[n])
        self.launch()

    def delay_flushes(self, first_ms, other_ms):
        for disks in self.disks.values():
            for n, disk in enumerate(disks):
                self.slow_disks[disk].flush_ms = other_ms if n else first_ms

    @staticmethod
    def accesses(disk):
        """Returns how many reads, writes, discards and flushes have reached a disk's device."""
        fields = device_counters(disk)
        return sum(int(fields[n]) for n in (0, 4, 11, 15) if n < len(fields))

    def disk_bytes(self):
        """Returns how many bytes the devices of all disks have read, and how many they have written."""
        devices = [device_counters(disk) for disk in self.all_disks()]
        return [512 * sum(int(fields[n]) for fields in devices) for n in (2, 6)]

    def require_md5s(self):
        """Fails while the MD5 of an object is still to be computed. Only larder postpones that."""

    def finish_writeback(self):
        """Freezes each disk for a moment. Even after a sync, XFS would write for another 90 seconds."""
        for disk in self.all_disks():
            try:
                run("fsfreeze", "--freeze", disk)
            finally:
                run("fsfreeze", "--unfreeze", disk)

    def fetch(self, host, port, path, **headers):
        context = ssl.create_default_context(cafile=self.ca)
        with contextlib.closing(http.client.HTTPSConnection(host, port, timeout=10, context=context)) as peer:
            peer.request("GET", path, headers=headers)
            response = peer.getresponse()
            body = response.read().decode(errors="replace")
        if response.status != 200:
            raise Failure(f"{host} responded to {path} with {response.status}: {body[:200]}")
        return body

    def machine_pids(self):
        return [list(family(process.pid)) for process in self.processes]

    def encode(self, count, size):
        """Makes sure that the store's large objects, `count` of `size` bytes, are erasure-coded.
        Only a store that writes replicas needs this."""

    def sync(self):
        run("sync", "-f", self.directory, *filter(os.path.ismount, self.all_disks()), timeout=300)

    def stop(self):
        super().stop()
        self.mounts.close()


class LarderCluster(Cluster):
    """The setup of larder-production(7), or that of larder-one-machine(7)."""

    def start_machine(self, machine, log, *options):
        network = ["--machines", ",".join(self.hosts)] if len(self.hosts) > 1 else ["--listen", "0.0.0.0"]
        self.spawn(log, "larder", "server", *network, "--secret", "secret",
                   "--root-user", ACCESS_KEY, "--root-password-file", "password", *options,
                   *(disk / "larder" for disk in self.disks[machine.host]), prefix=machine.prefix)

    def launch(self):
        self.write("secret", CLUSTER_SECRET)
        self.write("password", SECRET_KEY)
        for machine in self.machines:
            self.start_machine(machine, machine.host)
        self.ca = self.all_disks()[0] / "larder/security/ca.pem"
        retry("the cluster", 180, lambda: self.has_exited() or self.require_failover(), pause=0.2)
        self.pids()
        self.leader = retry("a leader", 30, self.find_leader) if len(self.hosts) > 1 else None

    def encode(self, count, size):
        """Restarts a follower with the code. If the store had it from the start, it would convert objects
        during the other rows."""
        self.check()
        n = next(n for n, host in enumerate(self.hosts) if host != self.leader)
        self.processes[n].terminate()
        try:
            self.processes[n].wait(60)
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.hosts[n]} did not stop") from None
        self.start_machine(self.machines[n], self.hosts[n] + "-coded", "--erasure", CODE)
        self.processes[n] = self.processes.pop()
        retry("the restart", 180, self.require_failover, pause=0.2)
        self.leader = None  # Every master restarts with the code, so any of them may lead afterwards.
        retry("the conversion", 120, lambda: self.convert(count, size), pause=0.5)

    def convert(self, count, size):
        run(self.programs / "larder", "rebalance", "--master", f"https://{self.find_leader()}:{NATIVE_PORT}",
            "--tls-ca", self.ca, "--secret", "secret", cwd=self.directory, env=self.env, timeout=300)
        files = [file for disk in self.all_disks() for file in disk.glob("larder/**/??/??/*")]
        fragments = sum(file.name.endswith("of" + CODE) for file in files)
        replicas = sum(file.stat().st_size == size for file in files)
        if replicas or fragments != count * FRAGMENTS:
            raise Failure(f"{count} objects have {fragments} fragments and {replicas} replicas")

    def admin(self, host, page):
        account = base64.b64encode(f"{ACCESS_KEY}:{SECRET_KEY}".encode()).decode()
        return self.fetch(host, NATIVE_PORT, "/admin/" + page, Authorization="Basic " + account)

    def require_md5s(self):
        if '"md5_pending"' in self.admin(self.leader or self.hosts[0], "keys?work&limit=1000"):
            raise Failure("some are still pending")

    def require_failover(self):
        self.pids()
        for host in self.hosts:
            self.admin(host, "ready?serving")
            availability = json.loads(self.admin(host, "status")).get("availability", {})
            volumes = [volume["state"] for volume in json.loads(self.admin(host, "volumes"))["volumes"]]
            lacks_failover = len(self.hosts) > 1 and not availability.get("ready")
            if lacks_failover or volumes != ["up"] * len(self.all_disks()):
                raise Failure(f"{host} lacks failover or a disk")

    def find_leader(self):
        address = json.loads(self.admin(self.hosts[0], "status"))["cluster"].get("writer") or ""
        for host in self.hosts:
            if address.removeprefix("https://") == f"{host}:{NATIVE_PORT}":
                return host
        raise Failure(f"the leader '{address}' is none of the machines")

    def check(self):
        self.require_failover()
        if self.leader and self.find_leader() != self.leader:
            raise Failure("the leader has changed")
        if any("few-copies" in log.read_text(errors="replace") for log in self.directory.glob("*.log")):
            raise Failure("some objects were stored with too few copies")


class SleepingCluster(LarderCluster):
    """Lets its disks sleep. The hours for the scrub and the audit are far from the present."""

    def start_machine(self, machine, log, *options):
        hours = "2-6" if time.localtime().tm_hour >= 12 else "14-18"
        super().start_machine(machine, log, "--wake-hours", hours, *options)


class AlertingCluster(SleepingCluster):
    """Also has URLs for its alerts and its heartbeat, which lead to a server on the switch."""

    def __init__(self, programs, directory, switch, layout):
        super().__init__(programs, directory, switch, layout)
        self.target = WebTarget(switch, SWITCH_HOST)

    def launch(self):
        super().launch()

        run(*self.machines[0].prefix, self.programs / "larder", "config", "set", "alert", self.target.url,
            "heartbeat", self.target.url, "--store", self.all_disks()[0] / "larder",
            cwd=self.directory, env=self.env)

        # The command's own test has caused the first heartbeat.
        retry("the store's heartbeat", 180, lambda: self.require_heartbeats(2), pause=0.5)

    def require_heartbeats(self, count):
        if self.target.heartbeats < count:
            raise Failure(f"only {self.target.heartbeats} heartbeats have arrived")


class TwoReplicaCluster(LarderCluster):
    """Writes as many bytes as MinIO, and also survives the loss of one machine."""

    def start_machine(self, machine, log, *options):
        super().start_machine(machine, log, "--replicas", 2, *options)


class MinioCluster(Cluster):
    """One erasure set with the default parity: of four or six drives, half hold parity."""

    def launch(self):
        certs = self.directory / "certs"
        (certs / "CAs").mkdir(parents=True)
        # larder's own certificates have the same type of key.
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/CN=bench", "-addext", "subjectAltName=IP:" + ",IP:".join(self.hosts),
            "-keyout", certs / "private.key", "-out", certs / "public.crt")
        self.ca = Path(shutil.copy(certs / "public.crt", certs / "CAs"))
        drives = [f"https://{host}:{self.port}{disk}" for host in self.hosts for disk in self.disks[host]]
        if len(self.hosts) == 1:
            drives = self.all_disks()
        for machine in self.machines:
            self.spawn(machine.host, "minio", "server", "--quiet", "--address", f"{machine.host}:{self.port}",
                       "--certs-dir", certs, *drives, prefix=machine.prefix, **MINIO_SETTINGS)
        retry("MinIO", 120, self.check, pause=0.5)

    def require_all_disks(self, load):
        """A node serves requests before it has connected to all drives, and would have to heal them later."""
        name, count = "probe" + secrets.token_hex(4), len(self.hosts)
        load.run(self, {"Op": "put", "Name": name, "Size": KIB, "Keys": count} | exactly(count))
        if any(len(list(disk.glob(f"bench/{name}/*/*/xl.meta"))) < count for disk in self.all_disks()):
            raise Failure("a node does not write to all drives")

    def check(self):
        self.pids()
        for host in self.hosts:
            self.fetch(host, self.port, "/minio/health/cluster")
        if any((disk / ".minio.sys/buckets/.healing.bin").exists() for disk in self.all_disks()):
            raise Failure("a drive is being healed")


CLUSTERS = {"larder": LarderCluster, "base": LarderCluster, "minio": MinioCluster,
            "larder-sleep": SleepingCluster, "larder-alerts": AlertingCluster,
            "larder-two": TwoReplicaCluster}
