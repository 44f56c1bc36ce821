"""Stores with versioning, and their final check. One bucket also has object lock and a lifecycle rule. In
the other, versioning is suspended from time to time."""
import collections
import shutil
import time
from xml.etree import ElementTree

import means  # noqa: F401  The import makes the harness available, so it comes first.
from harness import SLOW, fetch, free_port, start_together
from layout import key_of_path
from minikeyvalue import write_index
from prerequisites import seconds_of
from s3 import text

import copies
import fragments
import ledger
import table
from null_versions import NullVersion, Request
from several import Several
from sharded import META, PADDING_BYTES, Sharded
from store import Store
from values import judge, make_value
from versioned_workload import (BUCKET, EXPIRING, KEYS, NULL_KEYS, SUSPENDING, VERSIONING, VersionWorkload,
                                lock_of, s3_request)
from waiting import wait_for

OPTIONS = ["--lifecycle-day", "200ms"]
AHEAD = 3600  # A test sets the clock at least twice as many seconds ahead, or not at all.
SETTINGS = {
    "versioning": VERSIONING % "Enabled",
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
                   "</ObjectLockConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status>"
                 "<Filter><Prefix>%s</Prefix></Filter><NoncurrentVersionExpiration>"
                 "<NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
                 "</Rule></LifecycleConfiguration>" % EXPIRING[len(BUCKET) + 1:],
}
VOLATILE_HEADERS = {"date", "larder-request-id", "x-amz-request-id", "x-amz-id-2", "larder-sequence",
                    "larder-shards"}


def name_of(path):
    """Returns the key and the version ID of a file on a volume."""
    name, _, suffix = fragments.without_label(path).partition(".")
    return key_of_path(name)[0].decode(), suffix if suffix.endswith(("v", "d")) else "null"


class Versioned:
    """A mixin for a kind of store, which must not have been started yet."""
    surplus = 0  # A version may have this many replicas more than --replicas.
    has_one_master = False

    def begin(self):
        """Starts the store."""
        for master in self.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(self.volumes)
        self.start_master()
        self.settle()
        self.create_buckets()

    def create_buckets(self):
        """Every second key gets a null version before versioning is enabled."""
        self.ledger = []
        self.nulls = {key: NullVersion(key) for key in NULL_KEYS}
        self.ask("PUT", BUCKET)
        self.ask("PUT", SUSPENDING)
        for key in KEYS[::2]:
            version = ledger.Version(key, "null", expires=key.startswith(EXPIRING))
            self.ask("PUT", key, make_value(key, "null", 200))
            version.created("null")
            if key in self.nulls:
                self.nulls[key].writes.append(Request(version.value, version.start, version.end))
            else:
                self.ledger.append(version)
        self.ask("PUT", SUSPENDING, (VERSIONING % "Suspended").encode(), versioning="")
        for name, document in SETTINGS.items():
            self.ask("PUT", BUCKET, document.encode(), **{name: ""})

    def workload(self, seed):
        return VersionWorkload(self, seed)

    def ask(self, *request, statuses=(200,), **query):
        """Sends an S3 request, and repeats it while the store is unavailable."""
        deadline = time.monotonic() + 30 * SLOW
        while (answer := s3_request(self.masters[0], *request, **query)).status == 503:
            if time.monotonic() > deadline:
                break
            time.sleep(0.05)
        if answer.status not in statuses:
            raise AssertionError("%.200r %s got %r" % (request, query, answer))
        return answer

    def entries(self, prefix):
        """Yields the key and the XML element of each version."""
        _, bucket, name = prefix.split("/", 2)
        query = {"prefix": name, "max-keys": 97}
        while True:
            page = self.ask("GET", "/" + bucket, versions="", **query)
            for entry in ElementTree.fromstring(page.body):
                if entry.tag.endswith(("}Version", "}DeleteMarker")):
                    yield "/%s/%s" % (bucket, entry.findtext("{*}Key")), entry
            if text(page, "IsTruncated") != "true":
                return
            query["key-marker"] = text(page, "NextKeyMarker")
            query["version-id-marker"] = text(page, "NextVersionIdMarker")

    def listed(self, prefix):
        """Yields the key and ID of each version, whether it is the latest, and whether it is a marker."""
        for key, entry in self.entries(prefix):
            yield (key, entry.findtext("{*}VersionId"), entry.findtext("{*}IsLatest") == "true",
                   entry.tag.endswith("Marker"))

    def shown(self):
        """Yields everything that a listing or a HEAD shows about each version, including its times."""
        for key, entry in [*self.entries(BUCKET + "/"), *self.entries(SUSPENDING + "/")]:
            version = entry.findtext("{*}VersionId")
            yield from ((key, version, part.tag.partition("}")[2], part.text) for part in entry.iter())
            if entry.tag.endswith("Version"):
                headers = self.ask("HEAD", key, None, {"x-amz-checksum-mode": "ENABLED"},
                                   versionId=version).headers
                yield from ((key, version, *pair) for pair in headers.items()
                            if pair[0] not in VOLATILE_HEADERS)

    def inspect(self, key, version, latest, marker):
        if marker:
            if latest:
                self.ask("GET", key, statuses=(404,))
            return ledger.Found(key, version, latest, value=None, tag=None, hold=False, retention=None)
        answer = self.ask("GET", key, **({} if latest else {"versionId": version}))
        verdict, value = judge(key, answer.body)
        tag = None
        if "x-amz-tagging-count" in answer.headers:
            tag = text(self.ask("GET", key, tagging="", versionId=version), "TagSet/Tag/Value")
        return ledger.Found(key, version, latest, value if verdict == "good" else "%s: %s" % (verdict, value),
                            tag, *lock_of(answer.headers))

    def has_expired_all(self):
        """Returns whether the lifecycle rule has deleted every noncurrent version that has no lock. A
        version stays for now if its successor was written by a clock that was ahead."""
        replaced = 0
        for key, entry in list(self.entries(EXPIRING)):
            if entry.findtext("{*}IsLatest") != "true" and replaced < time.time() + AHEAD:
                answer = self.ask("GET", key, statuses=(200, 404, 405),
                                  versionId=entry.findtext("{*}VersionId"))
                if entry.tag.endswith("Marker") or not any(lock_of(answer.headers)):
                    return False
            replaced = seconds_of(entry.findtext("{*}LastModified"))
        return True

    def contents(self):
        """Waits until the store is idle, and returns its versions and everything else that S3 shows."""
        wait_for("the lifecycle rule has deleted what it may", self.has_expired_all, every=0.1)
        self.settle()
        fragments.await_conversion(self)

        versions = [self.inspect(*row) for bucket in (BUCKET, SUSPENDING)
                    for row in self.listed(bucket + "/")]
        settings = [self.ask("GET", BUCKET, **{name: ""}).body for name in SETTINGS]
        settings.append(self.ask("GET", SUSPENDING, versioning="").body)
        return versions, [*settings, *self.shown()]

    def left_over(self):
        """Returns complaints about temporary files that remain. An interrupted multipart upload leaves the
        file of an early join for three seconds, and the deposits of a failed follower stay until they
        expire."""
        def has_deposits(volume):
            url = self.url.partition("//")[0] + "//" + volume.address + "/admin/metrics"
            return b"\nlarder_volume_deposits 0\n" not in fetch("GET", url).body
        try:
            wait_for("the deposits have expired",
                     lambda: not copies.left_over(self) or not any(map(has_deposits, self.volumes)),
                     within=240, every=0.5)
            wait_for("the early joins have ended", lambda: not copies.left_over(self), every=0.1)
        except AssertionError:
            return copies.left_over(self)
        return []

    def check_files(self, state):
        """Each version must have an intact file on --replicas volumes, and no other version may have one."""
        files = collections.defaultdict(list)
        for volume in self.volumes:
            for path in self.files(volume):
                key, version = name_of(path)
                if key.startswith((BUCKET + "/", SUSPENDING + "/")):
                    data = fragments.object_in(self, volume, path)
                    files[key, version].append(judge(key, data)[1] if data else None)
        wanted = {(found.key, found.id): [found.value] * self.replicas for found in state}
        for values in files.values():
            if len(values) <= self.replicas + self.surplus and len(set(values)) == 1:
                del values[self.replicas:]
        return ["the files of %s hold %s, not %s" % (name, files.get(name), wanted.get(name))
                for name in {*files, *wanted} if files.get(name) != wanted.get(name)] + self.left_over()

    def recoveries(self):
        return {"rebuild": self.replace_index}

    def judge(self):
        """Checks the store against the ledger, recovers its index, and checks that nothing has changed."""
        complaints = []
        self.survivors = []
        try:
            self.settle()
            state, shown = self.contents()
            self.survivors = state
            complaints += ledger.check(self.ledger, self.nulls, state)
            complaints += self.verify() + self.check_files(state)
            for name, recover in self.recoveries().items():
                recover()
                new_state, new_shown = self.contents()
                if (new_state, new_shown) != (state, shown):
                    before = {*state, *shown}
                    after = {*new_state, *new_shown}
                    complaints.append("the %s differs: it lacks %s, and adds %s" % (
                        name, sorted(before - after, key=str)[:20], sorted(after - before, key=str)[:20]))
        except (AssertionError, OSError) as error:
            complaints.append(str(error))
        return complaints + self.crashes() + self.history.wrong[:20] + self.history.failures[:20]

    def row(self, fault, tried, complaints, seed, notes=""):
        history = self.history
        denied = sum(entry[-1] == ledger.DENIED for version in self.ledger for entry in version.log)
        table.add_row("versions and locks: " + fault, tried, survived=0 if complaints else tried,
                      operations=history.operations, acknowledged=history.acknowledged,
                      lost=sum("is lost" in text for text in complaints), wrong=len(history.wrong),
                      keys=len(KEYS), seed=seed,
                      notes="%d versions rebuilt; %d requests denied by locks; %.0f s" % (
                          len(self.survivors), denied, time.monotonic() - self.began))


class VersionedStore(Versioned, Store):
    has_one_master = True

    def __init__(self, **options):
        super().__init__(start=False, master_options=OPTIONS, **options)
        self.masters = [self.master]
        self.backup = None
        self.while_index_is_lost = lambda: None

    def back_up(self):
        """The final check then also restores this backup."""
        self.backup = self.path("backup")
        self.run_larder("backup", self.backup)

    def recoveries(self):
        if self.backup:
            return {"restore": self.restore_index, **super().recoveries()}
        return super().recoveries()

    def lose_index(self):
        self.master.kill()
        shutil.rmtree(self.master.dir)
        self.while_index_is_lost()

    def restore_index(self):
        self.lose_index()
        self.run_larder("restore", self.backup, "--db", self.master.dir, master=False)
        self.master.start()
        self.run_larder("verify", "--repair")
        self.wait_master_ready()

    def replace_index(self):
        self.lose_index()
        self.rebuild()
        self.master.start()
        self.wait_master_ready()


class VersionedCluster(Versioned, Several):
    def __init__(self):
        super().__init__(start=False, etcds=1, master_options=OPTIONS + ["--session-ttl", "2s"])

    def verify(self):
        return super().verify() + [text for text in [self.same()] if text]

    def replace_index(self):
        for master in self.masters:
            master.kill()
            shutil.rmtree(master.dir)
            master.argv += ["--cluster-prefix", "/rebuilt"]
        self.rebuild()
        self.master.start()
        self.writer(60)
        self.start_again()
        self.settle()


class VersionedShards(Versioned, Sharded):
    keys = KEYS

    def __init__(self):
        super().__init__(master_options=OPTIONS)
        self.common_options = self.master_options
        padding = [META + "%s-pad%d" % (key, n) for key in KEYS for n in range(24)]
        write_index(self.master.dir, {key.encode(): "x" * PADDING_BYTES for key in padding})

    def new_shard(self, via, masters=1):
        self.master_options = self.common_options + ["--s3", str(free_port())]
        return super().new_shard(via, masters)

    def replace_index(self):
        for master in self.masters:
            other = next(other for other in self.masters if other is not master)
            master.kill()
            shutil.rmtree(master.dir)
            self.run_larder("rebuild", "--db", master.dir, "--join", other.url, master=False)
            master.start()
            self.settle()
