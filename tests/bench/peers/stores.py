"""How each store of the comparison is configured and started.

Each store starts empty and runs alone, on loopback. All its copies share one file system. Its memory is the
sum of its processes' peak resident sizes, so a shared library counts once for each process. Its CPU time
includes the background work after a row that writes, but not kernel threads. SeaweedFS syncs nothing, so
compare it with `larder-nosync`."""
import json
import re
import socket
import time
from pathlib import Path

from servers import ACCESS_KEY, CLUSTER_SECRET, HOST, SECRET_KEY, Failure, Store, retry, run

MINIO_SETTINGS = {"MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY,
                  "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}


class Larder(Store):
    title, redundancy, synced = "larder", "3 copies", "files, directories, index"
    program, version_argument, version_pattern = "larder-master", "--version", r"\d.*"
    sync_mode = "full"

    def start(self):
        common = ["--listen", HOST, "--sync", self.sync_mode,
                  "--secret", self.write("secret", CLUSTER_SECRET + "\n")]
        # `larder server` also uses one subvolume.
        self.spawn("master", "larder-master", *common, "--db", "index", "--port", self.port + 1,
                   "--s3", self.address(0), "--replicas", self.copies, "--subvolumes", 1,
                   "--credentials", self.write("credentials", f"{ACCESS_KEY} {SECRET_KEY} admin\n"))
        retry("the master", 20, lambda: socket.create_connection((HOST, self.port + 1), 2).close())
        for n in range(self.copies):
            self.spawn(f"volume{n}", "larder-volume", *common, "--dir", f"data{n}",
                       "--port", self.port + 2 + n, "--master", self.address(1))
        retry("the volume servers", 30, lambda: self.get(1, "/admin/ready"))
        if self.redundant:
            time.sleep(1)  # The master is ready once it has a majority. check() notices if this is too short.

    def check(self):
        super().check()
        if "few-copies" in (self.directory / "master.log").read_text(errors="replace"):
            raise Failure("some objects were stored with too few copies")


class EarlierLarder(Larder):
    title = "earlier larder"


class UnsyncedLarder(Larder):
    title, synced, sync_mode = "larder --sync none", "nothing", "none"


class SleepingLarder(Larder):
    """Only simulated machines run this store, and only while idle."""

    title = "larder --wake-hours"


class AlertingLarder(SleepingLarder):
    title = "larder --wake-hours, with alerts"


class TwoReplicaLarder(Larder):
    """Only simulated machines run this store, and only for large uploads."""

    title = "larder --replicas 2"


class Minio(Store):
    title, redundancy, synced = "MinIO", "2+2", "files"
    program, version_argument, version_pattern = "minio", "--version", r"RELEASE\S+"

    def start(self):
        self.spawn("minio", "minio", "server", "--quiet", "--address", self.address(0),
                   "--certs-dir", "certs", self.directory / ("data{1...4}" if self.redundant else "data"),
                   **MINIO_SETTINGS,
                   MINIO_ROOTDRIVE_THRESHOLD_SIZE="1MiB")  # This allows drives on the root file system.
        retry("MinIO", 40, lambda: self.get(0, "/minio/health/cluster"))


class Garage(Store):
    title, redundancy, synced = "Garage", "3 nodes", "files, their directory, index"
    program, version_argument, version_pattern = "garage", "--version", r"(?<=garage )\S+"
    creates_bucket = True

    def command(self, node, *words):
        return run(self.programs / "garage", "-c", f"node{node}.toml", *words,
                   cwd=self.directory, env=self.env)

    def configure(self, node):
        """Garage has no update check, and this configuration enables no discovery or tracing."""
        return self.write(f"node{node}.toml", f"""
metadata_dir = {json.dumps(f"{self.directory}/meta{node}", ensure_ascii=False)}
data_dir = {json.dumps(f"{self.directory}/data{node}", ensure_ascii=False)}
db_engine = "lmdb"
metadata_fsync = true
data_fsync = true
replication_factor = {self.copies}
rpc_bind_addr = "{self.address(10 + node)}"
rpc_public_addr = "{self.address(10 + node)}"
rpc_secret = "{CLUSTER_SECRET}"
[s3_api]
s3_region = "us-east-1"
api_bind_addr = "{self.address(node)}"
""")

    def start(self):
        for n in range(self.copies):
            # By default, Garage logs every request, which the other stores do not.
            self.spawn(f"node{n}", "garage", "-c", self.configure(n), "server", RUST_LOG="warn")
        for n in range(self.copies):
            retry("a node", 30, lambda n=n: self.command(n, "status"))
            node = self.command(n, "node", "id", "-q").strip()
            for other in range(n):
                self.command(other, "node", "connect", node)
            retry("the layout", 20, lambda n=n, node=node: self.command(
                0, "layout", "assign", "-z", f"zone{n}", "-c", "100G", node.split("@")[0]))
        self.command(0, "layout", "apply", "--version", "1")
        retry("the access key", 20,
              lambda: self.command(0, "key", "import", "--yes", "-n", "bench", ACCESS_KEY, SECRET_KEY))
        retry("the bucket", 20, lambda: self.command(0, "bucket", "create", "bench"))
        self.command(0, "bucket", "allow", "--read", "--write", "--owner", "bench", "--key", ACCESS_KEY)


class Seaweed(Store):
    # strace shows that version 4.18 does not sync S3 uploads, even with `fs.configure -fsync`.
    title, redundancy, synced = "SeaweedFS", "3 copies", "nothing"
    program, version_argument, version_pattern = "weed", "version", r"\d+\.\d+"

    def start(self):
        loopback = [f"-ip={HOST}", f"-ip.bind={HOST}"]
        identity = {"name": "bench", "actions": ["Admin", "Read", "Write", "List"],
                    "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]}
        port = self.port
        for n in range(self.copies):
            (self.directory / f"data{n}").mkdir()
        # As is usual for a small store, one process is the master, filer, S3 gateway and first volume server.
        self.spawn("server", "weed", "-logtostderr", "server", *loopback, "-dir=data0",
                   "-master.telemetry=false", "-master.peers=none",
                   f"-master.port={port + 1}", f"-master.port.grpc={port + 11}",
                   f"-master.defaultReplication=00{self.copies - 1}", "-volume.max=30",
                   f"-volume.port={port + 3}", f"-volume.port.grpc={port + 13}",
                   "-filer", f"-filer.port={port + 2}", f"-filer.port.grpc={port + 12}",
                   "-filer.localSocket=filer.sock", "-s3", f"-s3.ip.bind={HOST}", f"-s3.port={port}",
                   f"-s3.port.grpc={port + 10}", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
                   "-s3.config=" + self.write("s3.json", json.dumps({"identities": [identity]})))
        retry("the master", 40, lambda: self.get(1, "/dir/status"))
        for n in range(1, self.copies):
            self.spawn(f"volume{n}", "weed", "-logtostderr", "volume", *loopback, f"-dir=data{n}", "-max=30",
                       f"-port={port + 3 + n}", f"-port.grpc={port + 13 + n}",
                       f"-master={self.address(1)}.{port + 11}")
        retry("the volume servers", 40, self.require_volumes)

    def require_volumes(self):
        if self.get(1, "/dir/status").count('"Url"') < self.copies:
            raise Failure("some have not registered")

    def stop(self):
        super().stop()
        for log in self.directory.glob("*.log"):  # SeaweedFS leaves sockets outside its directory.
            text = log.read_text(errors="replace")
            for name in re.findall(r"gRPC also listening on Unix socket (\S+\.sock)", text):
                Path(name).unlink(missing_ok=True)


STORES = {"larder": Larder, "base": EarlierLarder, "minio": Minio, "garage": Garage,
          "larder-nosync": UnsyncedLarder, "larder-sleep": SleepingLarder, "larder-alerts": AlertingLarder,
          "larder-two": TwoReplicaLarder, "weed": Seaweed}


def version(name, programs, home):
    kind = STORES[name]
    output = run(programs / kind.program, kind.version_argument, cwd=home, env={"HOME": str(home)})
    found = re.search(kind.version_pattern, output)
    text = found.group() if found else "(unknown version)"
    # conda-forge's Garage prints only a commit, so add the version of its package.
    for package in programs.parent.glob(f"conda-meta/{kind.program}-[0-9]*.json"):
        text = f"{json.loads(package.read_text())['version']} ({text})"
    return text
