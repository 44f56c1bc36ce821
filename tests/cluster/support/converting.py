"""Stops or disturbs conversions at a chosen step, by means of a relay in front of each volume server."""
import base64
import concurrent.futures
import re
import shutil
import threading
from functools import partial

from coding import PAUSED, CodedTest, content, files_of, labels_in_record, labels_of, labels_on_disks
from harness import SLOW, Cluster, fetch, md5
from locks import HOLD, LATE, MODE, UNTIL, LockTest
from s3 import texts, with_endpoint
from tcp_relay import TcpRelay
from tool_cases import BackupTest
from waiting import wait_for

# The request that each step of a 2+1 conversion sends. NAME stands for the object's file name.
CUT = r"PUT \S+NAME\S*\.[12]of2"
ENCODE = r"PUT \S+NAME\S*\.3of2"
PROVE = r"GET \S+NAME\S+&proof"
SEAL = r"POST \S+NAME\S*\.\dof2"
SEAL_FIRST = r"POST \S+NAME\S*\.1of2"
DECODE = r"(?s)PUT \S+NAME .*Larder-Converting"
# The requests between the volume servers for the bytes of a new fragment.
FIRST_DATA = r"(?si)GET \S+NAME[ ?].*Range: bytes=0-"
PARITY_DATA = r"GET \S+NAME\S+&fragment=3"

FLIPPED_BYTE = 10000  # This offset in a response lies beyond its headers.


class Trap:
    """Until it is released, this applies `action` to the matching requests: "hold", "hold response",
    "flip", which changes a byte of the response's body, or the bytes of a response to send instead."""

    def __init__(self, request, key, action):
        name = base64.b64encode(key.encode()).decode().replace("/", "_").rstrip("=")
        self.pattern = re.compile(request.replace("NAME", re.escape(name) + "(?:=|%3D)*").encode())
        self.action = action
        self.sprung, self.released = threading.Event(), threading.Event()

    def hold(self):
        self.sprung.set()
        self.released.wait()

    def wait(self):
        wait_for("a request matches %s" % self.pattern.pattern, self.sprung.is_set)

    def release(self):
        self.released.set()


class TrapRelay(TcpRelay):
    """Stands in front of a volume server, and applies the first of the `traps` that matches a request."""

    def __init__(self, target_port, traps):
        self.traps = traps
        super().__init__(target_port)

    def on_request(self, connection, data):
        matching = (trap for trap in self.traps if not trap.released.is_set() and trap.pattern.match(data))
        trap = connection.note = next(matching, None)
        connection.bytes_to_client = 0

        if trap and isinstance(trap.action, bytes):
            connection.respond_and_close(trap.action)
        if trap and trap.action == "hold":
            trap.hold()
        return data

    def on_response(self, connection, data):
        trap, offset = connection.note, FLIPPED_BYTE - connection.bytes_to_client
        if trap and trap.action == "hold response":
            trap.hold()
        if trap and trap.action == "flip" and 0 <= offset < len(data):
            data = bytearray(data)
            data[offset] ^= 1
            trap.sprung.set()
        return data


class ConversionTest(CodedTest, LockTest, BackupTest):
    def relayed_store(self, *master_options, kind=Cluster, place=None, **options):
        """Starts a 2+1 store whose job is paused. place(name) may give each server's directory."""
        self.code, self.traps, test = "2+1", [], self

        class Relayed(kind):
            def path(self, *parts):
                is_data = place and re.fullmatch(r"index|volume\d", parts[0])
                return place(parts[0]) if is_data else super().path(*parts)

            def new_volume(self, **how):
                volume = super().new_volume(**how)
                volume.address = test.enterContext(TrapRelay(volume.port, test.traps)).address
                return volume

        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(16))
        options = with_endpoint("--erasure", "2+1", *PAUSED, *master_options, subvolumes=1, **options)
        cluster = Relayed(**options)
        self.addCleanup(self._close, cluster)
        self.addCleanup(self.release_all)
        self.use_new_bucket(cluster.master)
        return cluster

    def trap(self, request, key, action="hold"):
        """Sets a Trap for a request of the conversion of `key`, and returns it."""
        self.traps.append(Trap(request, key, action))
        return self.traps[-1]

    def release_all(self):
        for trap in self.traps:
            trap.release()

    def stop_at(self, cluster, request, key, action="hold"):
        """Begins a REBALANCE, and returns its future response once it has reached this request."""
        trap = self.trap(request, key, action)
        response = self.pool.submit(fetch, "REBALANCE", cluster.key_url(key), timeout=300 * SLOW)
        trap.wait()
        return response

    def restart_with(self, cluster, *options, ready=True):
        """Restarts the master with these options instead of its --erasure."""
        cluster.client.close()
        cluster.master.stop()
        argv = cluster.master.argv
        if "--erasure" in argv:
            at = argv.index("--erasure")
            del argv[at:at + 2]
        argv += options
        cluster.start_master(ready)

    # --- One object for each point at which a conversion can be interrupted ---

    STOPS = {"intent": (CUT, "hold"), "cut": (ENCODE, "hold"), "encoded": (PROVE, "hold"),
             "proven": (SEAL, "hold"), "half-sealed": (SEAL_FIRST, "hold"),
             "sealed": (SEAL, "hold response")}

    def stop_after_each_step(self, cluster):
        """Stores two locked versions of each key, and stops the conversion of the newer one."""
        self.versions = {}
        self.keys = ["%s/%s" % (self.bucket, name) for name in [*self.STOPS, "committed"]]
        for key in self.keys:
            for lock in {HOLD: "ON"}, {MODE: "COMPLIANCE", UNTIL: LATE}:
                value = content(len(self.versions))
                version = self.ok(self.s3.put(key, value, {"x-amz-meta-color": "red", **lock}))
                self.versions[key, version.headers["x-amz-version-id"]] = md5(value)
        self.before = self.observe()

        for key, (request, action) in zip(self.keys, self.STOPS.values(), strict=False):
            self.stop_at(cluster, request, key, action)
            self.assertEqual(labels_in_record(cluster, key), ["replica"] * 3)
        self.expect(cluster.request("REBALANCE", self.keys[-1]), 204)
        self.assertEqual(labels_in_record(cluster, self.keys[-1]), labels_of("2+1"))

    def observe(self):
        """Checks the bytes of all versions, and returns what else S3 shows of them."""
        listing = self.patiently(lambda: self.s3.get(self.bucket, versions=""), 200)
        seen = [texts(listing, "Version/" + name) for name in ("VersionId", "ETag", "Size", "LastModified")]
        for (key, version), digest in self.versions.items():
            response = self.patiently(partial(self.s3.get, key, versionId=version), 200)
            self.assertEqual(md5(response.body), digest, key)
            seen.append([response.headers.get(name)
                         for name in ("etag", "last-modified", "x-amz-meta-color", MODE, UNTIL, HOLD)])
        return seen

    def assert_nothing_lost(self, cluster):
        """Audits the store, finishes the conversions, and then does without a disk."""
        cluster.run_larder("scrub", "--wait", "--master-only")
        cluster.wait_idle()
        self.assertEqual(self.observe(), self.before)
        for key, version in self.versions:  # Each has a complete form.
            files = [file for file in files_of(cluster, key) if version in file.path]
            replicas = {file.volume for file in files if file.label == "replica"}
            has_all_fragments = {file.label for file in files} >= set(labels_of("2+1"))
            self.assertTrue(len(replicas) == 3 or has_all_fragments, files)

        cluster.run_larder("rebalance")
        fragments = sorted(labels_of("2+1") * 2)  # Each key has two versions.
        wait_for("only fragments are left",
                 lambda: all(labels_on_disks(cluster, key) == fragments for key in self.keys), every=0.1)
        self.verify(cluster)

        lost = files_of(cluster, self.keys[0])[0].volume
        lost.kill()
        shutil.rmtree(lost.dir)
        self.assertEqual(self.observe(), self.before)
        for key, version in self.versions:
            self.assert_denied(self.s3.delete(key, versionId=version))
