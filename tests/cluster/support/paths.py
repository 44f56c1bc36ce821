"""A store with every kind of object, and the paths that move its objects; see test_kinds_and_paths.py.

A path is a function that takes the store. It leaves three working volumes for the next path.
"""
import io
import json
import os
import shutil
import tempfile
import zipfile
from unittest import mock

import coding
import kinds
from access import file_with
from client_keys import sse_c_headers
from command_runner import run_command
from console import Console
from console_user import User, text_of
from corruption import flip_in_file
from depositing import SECRET
from harness import BIN, free_port, start_together
from histories import versioning
from http11 import fetch
from kinds import BUCKETS, UNVERSIONED, succeeded
from s3 import b64, endpoint_of, text, texts, with_endpoint
from s3_stores import DEFAULT_ENCRYPTION
from store_keys import STORE_KEY_OPTIONS
from waiting import wait_for

EMPTY_BUCKET = "/empty"
CODE = "--erasure=2+1"
LIMIT = f"--max-value={kinds.MAX_VALUE}"
OPTIONS = ["--client-keys", "--overwrite", LIMIT, "--sync=none", "--grace=0s", *coding.PAUSED]


class Store:
    """Three volumes with two replicas.

    samples       the objects, a plain and an encrypted one of each kind (see kinds.py)
    output        what the commands have told the operator
    suffix        what a path has appended to the buckets' names for its copies, or ""
    early_backup  a backup with only an outdated version of the first sample
    backup        a backup with all samples
    """

    options = OPTIONS
    volume_options = ["--sync=none"]

    def __init__(self, test, samples, release=None, is_filled=True):
        self.test = test
        self.samples = samples
        self.output = ""
        self.start_empty(release)
        if is_filled:
            self.fill()

    def fill(self):
        self.create_buckets()
        succeeded(self.s3.put(self.samples[0].key, b"will be replaced", {"x-amz-meta-colour": "outdated"}))
        self.early_backup = self.back_up("early")

        succeeded(self.s3.put(EMPTY_BUCKET))
        for sample in self.samples:
            sample.store(self.s3)
            if sample.kind.is_coded:
                coding.convert(self.cluster, sample.key, "2+1")
        self.cluster.settle()
        self.backup = self.back_up("full")

    def create_buckets(self, suffix=""):
        kinds.create_buckets(self.s3, suffix)

    def start_empty(self, release=None):
        """Continues with a new cluster. Any earlier cluster keeps running."""
        options = with_endpoint(*self.options, CODE, replicas=2, subvolumes=1,
                                volume_options=self.volume_options)
        self.cluster = self.test.new_store(**options, start=False)
        self.s3 = endpoint_of(self.cluster.master)
        self.suffix = ""

        if release:
            # Release 1.5.0 counts the overhead of encryption towards the limit.
            self.cluster.master.argv.remove(LIMIT)
            self.cluster.switch_to(release)
        self.start()

    def start(self):
        start_together(self.cluster.volumes)
        self.cluster.start_master()

    def stop(self):
        self.cluster.client.close()
        for server in self.cluster.servers():
            server.stop()

    def restart_master(self, *options):
        """The options replace the erasure code, and those of an earlier restart."""
        cluster = self.cluster
        cluster.client.close()
        cluster.master.stop()
        cluster.master = cluster.new_master(["--s3", str(self.s3.port), *self.options, *options])
        cluster.start_master()

    def larder(self, *args, exit_status=0):
        """Runs a command, adds both of its streams to `output`, and returns them."""
        output = self.cluster.run_larder(*args, exit_status=exit_status).output
        self.output += output
        return output

    def observe(self):
        """Reads each sample, or its copy, in every way. Returns the facts of each label."""
        return kinds.observe(self.s3, self.samples, self.suffix)

    def current_samples(self):
        """Returns the samples that are neither older versions nor unfinished uploads."""
        return [sample for sample in self.samples if sample.kind.is_finished and not sample.query]

    def files(self, volume):
        return [os.path.join(volume.dir, name) for name in self.cluster.files(volume)]

    def coded_kinds(self):
        """Returns the names of the kinds that have fragments on the volumes."""
        coded_keys = set()
        for names in self.cluster.all_files().values():
            for name in names:
                key, file_type = coding.parse_path(name)
                if file_type != "replica":
                    coded_keys.add(key.decode())
        return {sample.kind.name for sample in self.samples if sample.key in coded_keys}

    def back_up(self, name):
        path = self.cluster.path(name + ".backup")
        self.larder("backup", path)
        return path

    def lose_index(self):
        self.cluster.client.close()
        self.cluster.lose_index(self.cluster.master)
        self.cluster.master = self.cluster.new_master()

    def add_volume(self):
        volume = self.cluster.new_volume(directory=tempfile.mkdtemp(prefix="volume.", dir=self.cluster.dir))
        self.larder("add-volume", volume.address)

    def create_other_buckets(self, suffix):
        """Creates buckets for copies, in which observe() then reads."""
        self.create_buckets(suffix)
        self.suffix = suffix


class EncryptingStore(Store):
    """The buckets have default encryption, so the store's key encrypts the samples that are labelled
    "plain". Each path must treat those as if they were plain."""

    options = [*OPTIONS, *SECRET.options, *STORE_KEY_OPTIONS]
    volume_options = [*Store.volume_options, *SECRET.options]

    def start_empty(self, release=None):
        self.test.enterContext(mock.patch.dict(os.environ, LARDER_SECRET_FILE=SECRET.path))
        super().start_empty(release)

    def create_buckets(self, suffix=""):
        super().create_buckets(suffix)
        for bucket in BUCKETS:
            succeeded(self.s3.put(bucket + suffix, DEFAULT_ENCRYPTION, encryption=""))


class PendingStore(Store):
    """A store in which an open upload keeps the MD5s pending, until repair_reported() ends it."""

    def __init__(self, test, samples):
        self.test = test
        self.samples = samples
        self.output = ""
        self.start_empty()
        self.restart_master()  # With a code, the MD5s would not wait.
        kinds.create_buckets(self.s3)

        self.open_upload = self.s3.begin("PUT", UNVERSIONED + "/open", bytes(kinds.MIB))
        test.addCleanup(self.open_upload.close)
        self.open_upload.send(bytes(kinds.MIB - 1))
        wait_for("the upload has begun",
                 lambda: any(record["key"].endswith("/open") for record in self.cluster.work_left()))

        for sample in samples:
            sample.store(self.s3)


# --- Between volumes and shards ---

def corrupt_all_replicas(store):
    """Each replica of a PendingStore goes bad in another block."""
    for number, volume in enumerate(store.cluster.volumes):
        for path in store.files(volume):
            key, _ = coding.parse_path(os.path.relpath(path, volume.dir))
            if not key.startswith(b"/admin/") and os.path.getsize(path) > kinds.PART:
                store.test.assertNotIn("user.larder.md5", os.listxattr(path))
                flip_in_file(path, 2 * number * kinds.MIB)


def repair_reported(store):
    """Ends the open upload of a PendingStore, and repairs what corrupt_all_replicas() has done."""
    store.open_upload.close()
    store.larder("verify", "--deep", "--repair", "--settle=1ms")
    store.cluster.settle()


def repair(store):
    """Each volume in turn loses half of its files, and has the others corrupted."""
    for volume in store.cluster.volumes:
        for number, path in enumerate(store.files(volume)):
            # An empty file has no byte to corrupt, so it is always removed.
            if number % 2 == 1 and os.path.getsize(path) > 0:
                flip_in_file(path, 0)  # the first byte
            else:
                os.remove(path)
        store.larder("verify", "--deep", "--repair", "--settle=1ms")
        store.cluster.settle()


def give_up(store, volume):
    volume.stop()
    store.larder("remove-volume", "--lost", "--allow-loss", volume.address)
    store.cluster.volumes.remove(volume)


def lost_volume(store):
    """A new volume replaces the first, and gets its replicas from the others."""
    store.add_volume()
    give_up(store, store.cluster.volumes[0])
    store.larder("repair", "--wait")


def rebalance_and_drain(store):
    store.restart_master()  # With a code, the rebalance would convert the large replicas instead.
    store.add_volume()
    store.larder("rebalance")
    oldest, *_, newest = store.cluster.volumes
    store.test.assertTrue(store.files(newest))

    store.larder("drain", "--wait", oldest.address)
    store.larder("remove-volume", oldest.address)
    store.test.assertEqual(store.files(oldest), [])
    oldest.stop()
    store.cluster.volumes.remove(oldest)


def encode(store):
    """Converts the replicas to fragments, as far as that is possible."""
    store.restart_master(CODE, "--erasure-above=64")
    store.larder("rebalance")
    store.cluster.settle()
    replicated = {sample.kind.name for sample in store.samples} - store.coded_kinds()
    never_coded = {"empty", "folder", "folder with versioning", "large metadata", "unfinished upload",
                   "unfinished large upload"}
    store.test.assertEqual(replicated, never_coded)


def decode(store):
    """Converts all fragments to replicas."""
    store.restart_master("--erasure=off")
    store.larder("rebalance")
    store.cluster.settle()
    store.test.assertEqual(store.coded_kinds(), set())


def shard_joins(store):
    """The client stays with the first shard, which forwards its requests."""
    shard = store.cluster.join(["--s3", str(free_port()), *store.options, CODE])
    store.test.assertTrue(store.cluster.own_keys(shard))


def first_shard_leaves(store):
    """This follows shard_joins(), and moves the remaining objects."""
    cluster = store.cluster
    cluster.remove(cluster.master)
    cluster.master.stop()
    cluster.master = cluster.joined.pop()
    cluster.url = cluster.master.url
    store.s3 = endpoint_of(cluster.master)


def upgrade(store):
    store.cluster.restart_as(BIN)


# --- Through a disaster ---

def rebuild(store, *options, exit_status=0):
    cluster = store.cluster
    store.lose_index()
    store.larder("rebuild", "--db", cluster.path("index"), "--replicas=2", "--subvolumes=1",
                 "--volumes", ",".join(cluster.names()), *options, exit_status=exit_status)
    cluster.start_master()


def move_and_rebuild(store):
    """Takes three paths for the price of one comparison."""
    lost_volume(store)
    rebalance_and_drain(store)
    rebuild(store)


def copy_without_attributes(volume):
    volume.stop()
    os.rename(volume.dir, volume.dir + ".old")
    run_command("cp", "-r", volume.dir + ".old", volume.dir)
    shutil.rmtree(volume.dir + ".old")
    volume.start()


def rebuild_with_one_bare_disk(store):
    store.cluster.master.stop()
    copy_without_attributes(store.cluster.volumes[0])
    rebuild(store)


def rebuild_without_attributes(store):
    store.cluster.master.stop()
    for volume in store.cluster.volumes:
        copy_without_attributes(volume)
    rebuild(store, "--allow-loss", exit_status=1)


def start_restored(store, backup):
    """Replaces the index with the backup, and checks that the master refuses writes until a repair."""
    store.lose_index()
    store.larder("restore", backup, "--db", store.cluster.path("index"))
    store.cluster.start_master(ready=False)
    store.cluster.catch_up()
    refusal = store.test.expect(store.s3.put(UNVERSIONED + "/too early", b""), 503)
    store.test.assertEqual(text(refusal, "Code"), "ServiceUnavailable")


def restore(store):
    """The backup has all objects, as they were stored before the first path."""
    start_restored(store, store.backup)
    store.larder("verify", "--repair")


def restore_early_backup(store):
    """The backup has only one object, which was replaced afterwards."""
    start_restored(store, store.early_backup)
    store.test.expect(store.s3.head(store.samples[0].key), 503)
    store.larder("verify", "--repair")


def replace_all_volumes(store):
    """Returns the directories of the old volumes."""
    old = list(store.cluster.volumes)
    for volume in old:
        volume.stop()
    for volume in old:
        store.add_volume()
        give_up(store, volume)
    return [volume.dir for volume in old]


def recover_and_erase(store, directories, *options):
    output = store.larder("recover", *options, *directories)
    store.test.assertIn("You may erase", output)
    for directory in directories:
        shutil.rmtree(directory)


def recover(store):
    """All volumes are given up, and `larder recover` brings the objects back from their disks."""
    directories = replace_all_volumes(store)
    recover_and_erase(store, directories)


def recover_unknown(store):
    """A rebuild makes the index forget the objects first."""
    directories = replace_all_volumes(store)
    rebuild(store)
    store.create_buckets()
    store.test.assertEqual(store.cluster.list()["keys"], [])
    recover_and_erase(store, directories, "--all-unknown")


# --- To another store ---

def run_with_rclone(store, *argv):
    """Runs a command for which the remote `store` has the permission `ciphertext`."""
    store.restart_master("--credentials", file_with("anonymous - read\nbackup pw admin,ciphertext\n"))
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": "http://" + store.s3.host,
              "ACCESS_KEY_ID": "backup", "SECRET_ACCESS_KEY": "pw"}
    environment = {"HOME": store.cluster.dir, "PATH": os.environ["PATH"], "LARDER_CONFIG_DIR": "",
                   **{"RCLONE_CONFIG_STORE_" + name: value for name, value in remote.items()}}
    run_command(*argv, env=environment)
    store.restart_master(CODE)


def mirror_and_back(store):
    """`larder follow` copies the objects to a directory, and rclone copies them into a new store."""
    site = store.cluster.path("second site")
    run_with_rclone(store, BIN + "/larder", "follow", "--once", "--master", store.cluster.url, "store:", site)

    store.start_empty()
    kinds.create_buckets(store.s3)
    run_with_rclone(store, "rclone", "copy", "--metadata", "--no-unicode-normalization", site, "store:")


def run_offsite(store, action, *args):
    """Runs `larder offsite` with a token, while the store has the access keys that tokens have."""
    response = succeeded(fetch("GET", store.cluster.url + "/?list&limit=1&lineage"))
    lineage = json.loads(response.body)["lineage"]
    token = {"store": lineage[0]["store"], "masters": store.cluster.url, "access_key": action,
             "secret_key": "pw", "restores": action == "restore"}
    accounts = ("anonymous - read\nsetup pw read,ciphertext / /admin/offsite\n"
                "restore pw read,write,ciphertext / /admin/offsite-restore\n")

    store.restart_master("--credentials", file_with(accounts))
    run_command(BIN + "/larder", "offsite", action, *args,
                data="larder-offsite-1:" + b64(json.dumps(token).encode()),
                env={"HOME": store.cluster.dir, "LARDER_CONFIG_DIR": store.cluster.dir})
    store.restart_master(CODE)


def backup_and_restore(store):
    """`larder offsite` copies the store to a directory, and restores it into a new store."""
    target = store.cluster.path("copy")
    run_offsite(store, "setup", target)

    store.start_empty()
    run_offsite(store, "restore", "--from", target, "--yes")


def larder_import(store):
    """A new store imports the objects. The command fails, because it refuses the encrypted ones."""
    source = "http://" + store.s3.host
    store.start_empty()
    with mock.patch.dict(os.environ, AWS_ACCESS_KEY_ID="any", AWS_SECRET_ACCESS_KEY="any"):
        store.larder("import", source, exit_status=1)


# --- To another name ---

def client_keys_for_copy(sample):
    """Returns the SSE-C headers for the source and the destination, if the sample is encrypted."""
    if not sample.client_key:
        return {}
    return sse_c_headers() | sse_c_headers(source=True)


def copy_object(store):
    store.create_other_buckets("-copied")
    for sample in store.current_samples():
        succeeded(store.s3.copy(sample.key, sample.key_in(store.suffix), client_keys_for_copy(sample)))


def upload_part_copy(store):
    """Each copy has the same parts as its source."""
    store.create_other_buckets("-parts")
    for sample in store.current_samples():
        key = sample.key_in(store.suffix)
        creation = succeeded(store.s3.post(key, fields=sample.client_key, uploads=""))
        upload = text(creation, "UploadId")
        headers = client_keys_for_copy(sample)

        listed = ""
        start = 0
        for number, size in enumerate(sample.kind.sizes, 1):
            if len(sample.kind.sizes) > 1:
                headers["x-amz-copy-source-range"] = f"bytes={start}-{start + size - 1}"
            response = succeeded(store.s3.copy(sample.key, key, headers, uploadId=upload, partNumber=number))
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{text(response, 'ETag')}</ETag></Part>"
            start += size

        completion = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        succeeded(store.s3.post(key, completion, sample.client_key, uploadId=upload))


def cp(store):
    """The command fails, because it refuses the encrypted objects."""
    store.create_other_buckets("-cp")
    for bucket in BUCKETS:
        store.larder("cp", "-r", bucket + "/", bucket + "-cp/", exit_status=1)


def mv_and_back(store):
    """The command refuses the encrypted objects, which must stay where they are."""
    for bucket in BUCKETS:
        store.larder("mv", "-r", bucket + "/", bucket + "-mv/", exit_status=1)
        store.larder("mv", "-r", bucket + "-mv/", bucket + "/")


def rename_and_back(store):
    """The console refuses the encrypted objects, and skips them in a folder."""
    with Console(store.cluster) as console:
        user = User(console)
        for sample in store.current_samples():
            parent, _, name = sample.key.removesuffix("/").rpartition("/")
            if sample.key.endswith("/"):
                field = "prefix"
                temporary_key = f"{parent}/away/"
            else:
                field = "key"
                temporary_key = f"{parent}/away"

            response = user.post("/rename", name="away", **{field: sample.key})
            if sample.client_key:
                store.test.assertIn("encrypted with a client's key", text_of(response))
                continue

            store.test.expect(response, 303)
            response = user.post("/rename", name=name, **{field: temporary_key})
            store.test.expect(response, 303)

    # Remove the history of the temporary names.
    for bucket in BUCKETS:
        listing = succeeded(store.s3.get(bucket, versions="", prefix="away"))
        for name, version in zip(texts(listing, "*/Key"), texts(listing, "*/VersionId"), strict=True):
            succeeded(store.s3.delete(f"{bucket}/{name}", versionId=version))


def zip_and_upload(store):
    """The console refuses encrypted objects other than folder markers, so this path then deletes them."""
    store.create_other_buckets("-zip")
    with Console(store.cluster) as console:
        for bucket in BUCKETS:
            refusal = store.test.expect(console.get(f"/zip?prefix={bucket}/"), 400)
            store.test.assertIn("encrypted with a client's key", text_of(refusal))
        for sample in store.current_samples():
            if sample.client_key and not sample.name.endswith("/"):
                succeeded(store.s3.delete(sample.key))

        for bucket in BUCKETS:
            download = succeeded(console.get(f"/zip?prefix={bucket}/"))
            archive = zipfile.ZipFile(io.BytesIO(download.body))
            for name in archive.namelist():
                client_key = sse_c_headers() if "/encrypted folder" in name else {}
                bucket_name, _, object_name = name.partition("/")
                key = f"/{bucket_name}{store.suffix}/{object_name}"
                succeeded(store.s3.put(key, archive.read(name), client_key))


# --- Away and back with `larder undo` ---

def undo_unlink(store):
    for sample in store.current_samples():
        if sample.kind.bucket == UNVERSIONED:
            succeeded(store.cluster.request("UNLINK", sample.key))
    store.larder("undo", "-r", UNVERSIONED + "/")


def undo_delete(store):
    succeeded(versioning(store.s3, UNVERSIONED))
    for sample in store.current_samples():
        succeeded(kinds.delete(store.s3, sample.key))
        store.larder("undo", "--raw", sample.key)


def undo_overwrite(store):
    """The command refuses an encrypted object, whose owner then deletes the newer version instead."""
    succeeded(versioning(store.s3, UNVERSIONED))
    for sample in store.current_samples():
        newer = succeeded(kinds.overwrite(store.s3, sample.key)).headers["x-amz-version-id"]
        if sample.client_key:
            store.larder("undo", "--raw", sample.key, exit_status=1)
            succeeded(store.s3.delete(sample.key, versionId=newer))
        else:
            store.larder("undo", "--raw", sample.key)
