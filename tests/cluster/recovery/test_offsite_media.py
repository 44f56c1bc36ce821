"""One table of awkward objects comes back the same from every kind of disk and server.

Each test copies a store with TLS to one TARGET, restores that copy into an empty store, and compares what
clients see of the two stores. The table is KINDS and ODD_KEYS.
"""
import contextlib
import shutil
import subprocess
import unittest
from xml.etree import ElementTree

import kinds
from block_devices import can_mount
from command_runner import run_command
from file_servers import (can_connect, needs_newest_rclone, needs_openssh, needs_samba, serve_with_openssh,
                          serve_with_samba, use_newest_rclone)
from harness import BIN, free_port
from kinds import succeeded
from loop_disk import LoopDisk, needs_fuse
from offsite_drill import Host, needs_rclone, new_directory
from s3 import texts
from supervised import Endpoint, ServerTest
from waiting import wait_for

# "unequal parts" is too large to share a run of rclone with other files.
KINDS = [kind for kind in kinds.KINDS
         if kind.is_finished and (kind in kinds.SMALL_KINDS or kind.name == "unequal parts")]

ODD_NAMES = [
    # Windows refuses these.
    'a:b<c>d|e"f?g*h\\i', "CON", "nul.txt", "com1/x", "dot.", "space /x ", " leading",
    # rclone escapes these, or could take them for patterns and comments.
    "line\nbreak", "tab\t\x7f", "\u201b\u240a\uff0f\uff1a", "[1]{a,b}", "#comment", ";comment", "-option",
    # A tree of files cannot hold these.
    "a", "a/b", "a//b", "a/./b", "a/../b", "/slash", "folder/", "folder//",
    # Some file systems cannot tell these apart.
    "Dir/x", "dir/x", "dir/X", "e\u0301/x", "\u00e9/x", "\U0001f600",
    # These are too long for a file.
    "n" * 1000, "\u20ac" * 300, "d/" * 400 + "x",
    # This one looks like a file of the copy.
    "cat~hfyr6z2ipczfflb6.jpg"]
ODD_KEYS = [
    *(b"/odd/" + name.encode() for name in ODD_NAMES),
    b"/odd/latin-\xe9/\xff\xfe",
    # These are outside buckets, and most have a name that TARGET uses for something else.
    b"/greeting", b"/README.txt", b"/@larder/copy.json", b"/lost+found/x", b"/#recycle/x", b"/.snapshot/x",
    b"/$RECYCLE.BIN/x", b"/System Volume Information/x", b"/Odd/a"]

# See larder-offsite(7) for what a restore changes.
NEW_VERSION_ID = ("x-amz-version-id", "VersionId")
MARKER_TIME = ("versions: LastModified", "current: last-modified")


def may_change(sample, fact):
    if fact.endswith(NEW_VERSION_ID):
        return True
    if sample.kind.then is kinds.delete and fact in MARKER_TIME:
        return True

    has_composite_checksum = isinstance(sample.kind.size, list) and sample.checksum_of(b"")
    return bool(has_composite_checksum) and ("checksum" in fact.lower() or "ObjectParts" in fact)


class Session(Endpoint):
    """A client that keeps its connection, because a thousand TLS handshakes would take most of the time."""

    def __init__(self, url, account):
        super().__init__(url, account)
        self.connection = None

    def request(self, method, path, body=None, fields=None, **query):
        if self.connection:
            self.connection.send(self.request_head(method, path, body, fields, **query))
        else:
            self.connection = self.begin(method, path, body, fields, **query)

        response = self.connection.send(body or b"").answer(method)
        if response.headers.get("connection") == "close":
            self.close()
        return response

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None


def connect(host, url):
    return contextlib.closing(Session(url, host.s3.account))


def find_oldest_version(s3, sample):
    page = ElementTree.fromstring(succeeded(s3.get(sample.kind.bucket, versions="", prefix=sample.name)).body)
    return page.findall("{*}Version")[-1].findtext("{*}VersionId")


def observe(host, samples):
    """Returns the facts about each object, like kinds.observe()."""
    with connect(host, host.s3.url) as s3:
        for sample in samples:
            sample.upload = None  # A restored object has no upload that could be completed again.
            if sample.version:
                sample.version = find_oldest_version(s3, sample)
        seen = kinds.observe(s3, samples)

    with connect(host, host.server.url) as native:
        for key in ODD_KEYS:
            seen[repr(key)] = kinds.facts_of("get", succeeded(native.get(key, relay="")))
            seen[repr(key)].pop("get: larder-modified", None)  # It marks Last-Modified as a kept time.
    return seen


class Media(ServerTest):
    """Each test has a `store` with the awkward objects."""

    def setUp(self):
        super().setUp()
        self.store = Host(self).start_store()
        self.samples = kinds.samples_of(KINDS)

        with connect(self.store, self.store.s3.url) as s3:
            kinds.create_buckets(s3)
            for sample in self.samples:
                sample.store(s3)

        with connect(self.store, self.store.server.url) as native:
            for key in ODD_KEYS:
                self.assertEqual(native.put(key, key, {"content-type": "text/plain"}).status, 201, key)

    def copy_to(self, target):
        self.store.larder("offsite", "setup", target, "--nightly")

    def check_restore(self, target):
        """Checks the copy, and restores it into a new store, with the same remotes of rclone."""
        self.store.larder("offsite", "check")
        new = Host(self).start_store()
        new.env |= {name: value for name, value in self.store.env.items()
                    if name in ("SSL_CERT_FILE", "PATH")}
        new.env["RCLONE_CONFIG"] = str(self.store.home / ".config/rclone/rclone.conf")
        new.larder("offsite", "restore", "--from", target, "--yes")

        before, after = observe(self.store, self.samples), observe(new, self.samples)
        samples = {sample.label: sample for sample in self.samples}
        changes = {(label, fact): text for (label, fact), text in kinds.changes(before, after).items()
                   if label not in samples or not may_change(samples[label], fact)}
        self.assertFalse(len(changes), kinds.summary(changes))

        # The comparison would also pass if both stores lacked an object.
        broken = kinds.broken_promises(self.samples, {label: after[label] for label in samples})
        self.assertFalse(len(broken), kinds.summary(broken))

    def check_disk(self, make, mount):
        """The second night must recognise each file under the name that the disk reports."""
        disk = LoopDisk(self, make, mount)
        self.copy_to(disk.path)
        files = self.object_files(disk.path)

        disk.mount_again()
        self.store.larder("offsite", "run", "--once")
        self.assertEqual(self.object_files(disk.path), files)
        self.check_restore(disk.path)

    def object_files(self, target):
        return sorted(path.name for path in target.rglob("*~*") if path.is_file())

    @unittest.skipUnless(can_mount(), "needs root and loop devices")
    def test_ext4(self):
        self.check_disk(["mkfs.ext4", "-q"], ["mount"])

    @needs_fuse("mkfs.exfat", "mount.exfat-fuse")
    def test_exfat(self):
        self.check_disk(["mkfs.exfat"], ["mount.exfat-fuse"])

    @needs_fuse("mkntfs", "ntfs-3g")
    def test_ntfs_with_windows_names(self):
        self.check_disk(["mkntfs", "--quick", "--quiet"], ["ntfs-3g", "-o", "windows_names"])

    def test_a_copy_that_cp_has_moved(self):
        folder = new_directory(self)
        (folder / "first").mkdir()
        self.copy_to(folder / "first")

        run_command("cp", "-r", folder / "first", folder / "moved")
        self.check_restore(folder / "moved")

    @needs_rclone
    def test_sftp(self):
        port = free_port()
        server = subprocess.Popen(
            ["rclone", "serve", "sftp", f"--addr=127.0.0.1:{port}", "--user=nas", "--pass=secret",
             new_directory(self)], env=self.store.env, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        wait_for("the SFTP server listens", lambda: can_connect(port))
        self.store.run("rclone", "config", "create", "nas", "sftp", "host=127.0.0.1", f"port={port}",
                       "user=nas", "pass=secret", "--obscure")

        self.copy_to("nas:copy")
        self.check_restore("nas:copy")

    def check_file_server(self, serve):
        serve(self.store, new_directory(self))
        self.copy_to("nas:copy")
        self.check_restore("nas:copy")

    @needs_openssh
    def test_openssh(self):
        self.check_file_server(serve_with_openssh)

    @needs_openssh
    @needs_newest_rclone
    def test_openssh_with_the_newest_rclone(self):
        use_newest_rclone(self.store)
        self.check_file_server(serve_with_openssh)

    @needs_samba
    def test_samba(self):
        self.check_file_server(serve_with_samba)

    @needs_samba
    @needs_newest_rclone
    def test_samba_with_the_newest_rclone(self):
        use_newest_rclone(self.store)
        self.check_file_server(serve_with_samba)

    @needs_rclone
    def test_s3_with_an_access_key_that_cannot_create_buckets(self):
        site = Host(self).start_store()
        succeeded(site.s3.put("/copy"))
        writer = site.s3_as(site.add_key("writer", "--bucket", "copy"))
        self.assertEqual(writer.put("/other").status, 403)
        self.store.trust(site)
        self.store.define_remote("far", writer)

        self.copy_to("far:copy")

        # The next night replaces a large file that the bucket has lost.
        large, = texts(succeeded(writer.get("/copy", prefix="unversioned/plain unequal")), "Contents/Key")
        succeeded(writer.delete("/copy/" + large))
        self.assertIn("missing", self.store.larder("offsite", "check", exit_status=1))
        self.store.larder("offsite", "run", "--once")

        self.check_restore("far:copy")

    @needs_rclone
    def test_crypt(self):
        self.store.run("rclone", "config", "create", "vault", "crypt", f"remote={new_directory(self)}",
                       "password=phrase", "--obscure")

        self.copy_to("vault:")
        self.check_restore("vault:")


@unittest.skipUnless(shutil.which("strace"), "needs strace")
class FailedSync(ServerTest):
    def test_the_night_fails_and_the_next_one_fetches_the_files_again(self):
        """After a failed sync, the page cache has the right bytes, although the disk may not."""
        store, target = Host(self).start_store(), new_directory(self)
        store.larder("put", "photos/old", "-", data="old")
        store.larder("offsite", "setup", target, "--nightly")
        store.larder("put", "photos/new", "-", data="new")
        lists = set(target.glob("@larder/lists/*"))

        # LeakSanitizer cannot work under strace.
        failing_sync = ["ASAN_OPTIONS=detect_leaks=0", "strace", "-f", "-o", store.home / "trace",
                        "-e", "trace=syncfs", "-e", "inject=syncfs:error=EIO:when=1"]
        output = store.run("env", *failing_sync, f"{BIN}/larder", "offsite", "run", "--once", exit_status=1)

        self.assertIn("Input/output error", output)
        self.assertEqual([path.read_text() for path in target.glob("photos/*")], ["old"])
        self.assertEqual(set(target.glob("@larder/lists/*")), lists)

        store.larder("offsite", "run", "--once")
        self.assertEqual(sorted(path.read_text() for path in target.glob("photos/*")), ["new", "old"])
        store.larder("offsite", "check")
