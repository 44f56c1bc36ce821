"""Tests put, get -r, sync, rm -r, cp, mv and du with many files and keys.

self.key("/") returns an unused prefix. `larder unlink` hides an object without deleting it. A store refuses
to replace an object unless its master has --overwrite. Exit status 2 means a usage error.
"""
import ctypes
import os
import signal
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from access import Secret, file_with
from command_runner import ANY, run_command
from harness import BIN, SLOW, UNSHARE, ClusterTest, free_port
from http_relay import HttpRelay, Response
from masters import MastersTest, have_etcd

LARGE = os.urandom(3 << 20)
# These files have awkward names and sizes.
FILES = {
    "a.JPG": b"picture",
    "empty": b"",
    "d/e/f.html": b"<p>",
    "d/large": LARGE,
    "d/ 100% +&?#\\": b"signs",
    "line\nend": b"1",
    "-r": b"2",
    ".hidden": b"3",
    os.fsdecode(b"\xff\xc3\xa4"): b"4",  # The name is not valid UTF-8.
    "n" * 255: b"5",  # No file's name can be longer.
}
STORE = {"volumes": 1, "subvolumes": 1}
ERRORS_IN_A_ROW_MAX = 10  # A command gives up after this many errors; see tools/larder/api/batch.c.
PR_CAPBSET_DROP = 24
CAP_DAC_OVERRIDE = 1
CAP_DAC_READ_SEARCH = 2


def content(top):
    """Returns the content of every file below a directory, by its relative name."""
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


def obey_modes():
    """Drops the capabilities that let root ignore file modes."""
    for capability in CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH:
        ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, capability)


class InterceptingRelay(HttpRelay):
    """Calls intercept(request) for each request. If that returns a status, the relay responds with that
    status. Otherwise it forwards the request."""

    def __init__(self, target, intercept):
        self.intercept = intercept
        super().__init__(target)

    def respond(self, request):
        status = self.intercept(request)
        return Response(status) if status else self.forward(request)


class FolderHelpers:
    """Helpers for the tests below. `options` are added to every command."""

    options = ()

    def folder(self, files=None):
        """Returns a new local directory with these files."""
        top = Path(tempfile.mkdtemp(dir=self.cluster.dir))
        for name, value in (files or {}).items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_bytes(value)
        return top

    def run_with_options(self, *args, **options):
        return self.cluster.run_larder(*self.options, *args, **options)

    def upload_files(self, files):
        """Uploads the files below a new prefix, and returns the prefix."""
        prefix = self.key("/")
        upload = self.run_with_options("put", "-r", self.folder(files), prefix)
        self.assertEqual(upload.output, "")
        return prefix

    def download_files(self, prefix):
        """Downloads everything below a prefix, and returns the content by name."""
        top = self.folder() / "new" / "place"
        download = self.run_with_options("get", "-r", prefix, top)
        self.assertEqual(download.output, "")
        return content(top)

    def check_round_trip(self):
        """Uploads, moves, copies, downloads and deletes FILES in the bucket "app"."""
        top = self.folder(FILES)
        self.run_with_options("put", "-r", top, "app/1")
        sync = self.run_with_options("sync", top, "app/1/")
        self.assertEqual(sync.output, "")  # It finds nothing to upload.

        self.run_with_options("mv", "-r", "app/1", "app/2")
        self.run_with_options("cp", "-r", "app/2/", "app/3/")
        self.assertEqual(self.download_files("app/3"), FILES)
        usage = self.run_with_options("du", "app")
        self.assertIn(f" {2 * len(FILES)} keys /app/\n", usage.stdout)

        # Nobody has created the bucket, so it ends with its last object.
        self.run_with_options("rm", "-r", "app/2", "app/3/")
        usage = self.run_with_options("du", "app")
        self.assertEqual(usage.stdout.split(), ["0B", "0", "keys", "/app/"])
        self.assertRegex(usage.stderr, r"\A.*no such bucket.*\n\Z")

    def start_relay(self, intercept):
        """Returns the URL of an InterceptingRelay in front of the master."""
        return self.enterContext(InterceptingRelay(self.cluster.master.address, intercept)).url


class FoldersTest(FolderHelpers, ClusterTest):
    OPTIONS = STORE

    def content_type(self, key):
        return self.cluster.get(key).headers["content-type"]

    def test_awkward_files_survive_a_round_trip(self):
        self.check_round_trip()

    def test_files_get_their_base_names_in_a_folder(self):
        top = self.folder(FILES)
        prefix = self.key("/")

        self.run_with_options("put", top / "a.JPG", top / "empty", prefix)
        self.run_with_options("put", top / "d/e/f.html", prefix)

        self.assertEqual(self.download_files(prefix), {"a.JPG": b"picture", "empty": b"", "f.html": b"<p>"})

    def test_an_ambiguous_or_impossible_upload_stores_nothing(self):
        top = self.folder({**FILES, "d/empty": b""})
        prefix = self.key("/")

        refusal = self.run_with_options("put", top / "empty", top / "d/empty", prefix, exit_status=2)
        self.assertIn("same key", refusal.stderr)

        refusal = self.run_with_options("put", top / "empty", top / "-r", "x", exit_status=2)
        self.assertIn("PREFIX/", refusal.stderr)

        refusal = self.run_with_options("put", top / "d", prefix, exit_status=1)
        self.assertIn("put -r", refusal.stderr)

        refusal = self.run_with_options("put", top / "-r", "admin/", exit_status=1)
        self.assertIn("reserved", refusal.stderr)

        self.assertEqual(self.cluster.list(prefix)["keys"], [])

    def test_with_raw_the_name_of_a_folder_is_a_key(self):
        top = self.folder(FILES)
        prefix = self.key("/")

        self.run_with_options("put", "--raw", prefix, top / "a.JPG")

        self.assertEqual(self.content_type(prefix), "image/jpeg")
        self.run_with_options("put", "--raw", prefix, top / "a.JPG", exit_status=1)  # The key exists now.

    def test_an_empty_file_is_refused_for_a_single_key(self):
        top = self.folder({"empty": b""})

        self.run_with_options("put", self.key("/none"), top / "empty", exit_status=1)

    def test_the_type_option_overrides_the_names_of_the_file_and_the_key(self):
        top = self.folder(FILES)
        key = self.key("/b.png")

        self.run_with_options("put", "-t", "a/b", key, top / "a.JPG")

        self.assertEqual(self.content_type(key), "a/b")

    def test_a_copy_keeps_the_type_that_came_from_the_files_name(self):
        top = self.folder(FILES)
        prefix = self.key("/")
        self.run_with_options("put", top / "d/e/f.html", prefix)

        self.run_with_options("cp", prefix + "f.html", prefix + "g")

        self.assertEqual(self.content_type(prefix + "g"), "text/html")

    def check_empty_put_needs_the_header(self, *curl_options):
        key = self.key()
        empty_put = ["-X", "PUT", "-d", "", *curl_options]

        self.expect(self.cluster.curl(key, *empty_put), 411)
        self.soon(lambda: self.cluster.curl(key, *empty_put, "-H", "Larder-Empty: 1"), 201)

        self.assertEqual(self.run_with_options("get", key).output, "")

    def test_an_empty_object_needs_the_header_larder_empty(self):
        self.check_empty_put_needs_the_header()

    def test_an_empty_chunked_object_needs_the_header_larder_empty(self):
        self.check_empty_put_needs_the_header("-H", "Transfer-Encoding: chunked")

    def test_the_md5_of_an_empty_object_is_checked(self):
        self.expect(self.cluster.put(self.key(), b"", Larder_Empty="1", Content_MD5="0" * 32), 422)

    def test_put_r_skips_links_pipes_and_sockets(self):
        top = self.folder({"file": b"1"})
        prefix = self.key("/")
        (top / "loop").symlink_to(".")
        (top / "link").symlink_to("file")
        os.mkfifo(top / "pipe")
        with socket.socket(socket.AF_UNIX) as unix_socket:
            unix_socket.bind(str(top / "s"))

        upload = self.run_with_options("put", "-r", top, prefix)
        self.assertEqual(upload.stderr.count("skipped"), 4)

        self.run_with_options("put", top / "link", prefix)  # A link that is named explicitly is followed.
        self.assertEqual(self.download_files(prefix), {"file": b"1", "link": b"1"})

    def test_sync_reports_a_missing_directory(self):
        refusal = self.run_with_options("sync", self.folder() / "missing", self.key("/"), exit_status=1)

        self.assertIn("No such file", refusal.stderr)

    def test_unreadable_files_and_long_paths_do_not_stop_the_others(self):
        # Three things fail: the file "closed", the directory "shut", and a path that is too long for a key.
        top = self.folder({"good": b"1", "closed": b"2", "/".join(["n" * 250] * 5): b"3"})
        (top / "closed").chmod(0)
        (top / "shut").mkdir(0)
        self.addCleanup((top / "shut").rmdir)
        probe = run_command("test", "-r", top / "closed", preexec_fn=obey_modes, exit_status=(0, 1))
        if probe.exit_status == 0:
            self.skipTest("all files can be read")

        messages = self.run_with_options("put", "-r", top, self.key("/"), preexec_fn=obey_modes,
                                         exit_status=1).stderr
        self.assertEqual(messages.count("Permission denied"), 2)
        self.assertIn("1 stored (1B), 3 failed", messages)

    def test_get_stays_in_its_directory(self):
        prefix = self.key("/")
        top = self.folder({"out/kept": b"kept", "in/good": b"older"})
        (top / "in/dir").symlink_to("../out")
        (top / "in/link").symlink_to("../out/kept")
        # These names would leave the directory, are not valid file names, or lead through a symbolic link.
        bad = ["../x", "a/../../x", f"{top}/x", "a//b", "./c", "..", "d/", "dir/x", "link", "n" * 256]
        for name in ["good", *bad]:
            self.expect(self.cluster.put(prefix + name, b"value"), 201)
        self.expect(self.cluster.put(prefix + "folder/", b"", Larder_Empty="1"), 201)

        refusal = self.run_with_options("get", "-r", prefix, top / "in", exit_status=1)
        self.assertIn(f"{len(bad)} failed", refusal.stderr)
        self.assertEqual(content(top), {"out/kept": b"kept", "in/link": b"kept", "in/good": b"value"})
        self.assertTrue((top / "in/folder").is_dir())

        # A second run does not download "good" again.
        refusal = self.run_with_options("get", "-r", prefix, top / "in", exit_status=1)
        self.assertIn("1 already present", refusal.stderr)

        # rm -r deletes even the keys with the bad names.
        self.run_with_options("rm", "-r", prefix)
        refusal = self.run_with_options("get", "-r", prefix, top / "in", exit_status=1)
        self.assertIn("no key begins", refusal.stderr)

    def test_a_replaced_file_keeps_its_permissions(self):
        modes = {"private": 0o600, "script": 0o775}
        prefix = self.upload_files(dict.fromkeys(modes, b"new"))
        top = self.folder(dict.fromkeys(modes, b"old"))
        for name, mode in modes.items():
            (top / name).chmod(mode)

        self.run_with_options("get", "-r", prefix, top)
        self.run_with_options("get", prefix + "private", top / "private")
        self.assertEqual({file.name: file.stat().st_mode & 0o777 for file in top.iterdir()}, modes)

    def test_get_gives_up_on_a_full_disk(self):
        prefix = self.upload_files({str(number): bytes(100000) for number in range(15)})
        top = self.folder()
        # This command mounts a disk of 4K on `top`, in a private namespace, and then runs its arguments.
        with_small_disk = [*UNSHARE, "-m", "sh", "-c", 'mount -t tmpfs -o size=4k none "$0" && "$@"', top]
        if run_command(*with_small_disk, "true", exit_status=ANY).exit_status:
            self.skipTest("cannot mount a small disk")

        failure = self.run_with_options("get", "-r", "--jobs", "1", prefix, top, prefix=with_small_disk,
                                        exit_status=1)
        self.assertEqual(failure.stderr.count("No space"), ERRORS_IN_A_ROW_MAX)

    def test_mv_keeps_the_source_if_an_equal_destination_is_unreadable(self):
        prefix = self.upload_files({"a": b"same", "b": b"same"})

        def fail_to_read_destination(request):
            if request.method == "GET" and request.path == prefix + "b?relay":
                return 500
            return None

        url = self.start_relay(fail_to_read_destination)
        refusal = self.run_with_options("mv", "-m", url, prefix + "a", prefix + "b", exit_status=1)

        self.assertIn("existing destination", refusal.stderr)
        self.expect(self.cluster.get(prefix + "a"), 200)

    def test_a_destination_that_looks_like_a_local_path_or_a_url_needs_raw(self):
        prefix = self.upload_files({"a": b"1"})
        top = self.folder({"a": b"1"})
        commands = [
            ["mv", prefix + "a", "."],
            ["cp", "-r", prefix, "../here"],
            ["sync", top, "http://b/"],
            ["put", top / "a", "./x/"],
        ]

        for command in commands:
            refusal = self.run_with_options(*command, exit_status=2)
            self.assertIn("--raw", refusal.stderr)
        self.run_with_options("cp", "--raw", prefix + "a", prefix + "./a")

    def test_a_folder_cannot_be_downloaded_to_the_standard_output(self):
        prefix = self.upload_files({"a": b"1"})

        self.run_with_options("get", "-r", prefix, "-", cwd=self.folder(), exit_status=2)

    def test_r_is_advised_only_for_a_folder(self):
        prefix = self.upload_files({"a": b"1"})

        for command in (["get", prefix], ["rm", prefix], ["rm", prefix.rstrip("/")]):
            refusal = self.run_with_options(*command, exit_status=1)
            self.assertIn("needs -r", refusal.stderr)

        refusal = self.run_with_options("rm", prefix + "missing", exit_status=1)
        self.assertNotIn("needs -r", refusal.output)

    def upload_photos(self):
        """The name of the folder "photos2" begins with that of "photos"."""
        return self.upload_files({"photos/a": b"1", "photos/b/c": b"22", "photos2/a": b"333", "z": b"4444"})

    def test_a_dry_run_of_rm_names_the_keys_and_needs_r(self):
        prefix = self.upload_photos()
        before = self.download_files(prefix)

        dry_run = self.run_with_options("rm", "-r", "-n", prefix + "photos")
        self.run_with_options("rm", "-n", prefix + "z", exit_status=2)

        self.assertEqual(dry_run.stdout, f"{prefix}photos/a\n{prefix}photos/b/c\n")
        self.assertEqual(dry_run.stderr, "")
        self.assertEqual(self.download_files(prefix), before)

    def test_rm_deletes_nothing_if_one_argument_is_the_entire_store(self):
        prefix = self.upload_photos()
        before = self.download_files(prefix)

        for everything in ("", "/", "%2f"):
            refusal = self.run_with_options("rm", "-r", prefix, everything, exit_status=2)
            self.assertIn("--all", refusal.stderr)

        self.assertEqual(self.download_files(prefix), before)

    def test_du_shows_each_folder_and_the_total(self):
        prefix = self.upload_photos()

        usage = self.run_with_options("du", "-b", prefix)

        # Each row has the bytes, the number of keys and the folder.
        self.assertEqual([line.split() for line in usage.stdout.splitlines()], [
            ["3", "2", "keys", prefix + "photos/"],
            ["3", "1", "key", prefix + "photos2/"],
            ["10", "4", "keys", prefix],
        ])
        self.assertEqual(usage.stderr, "")

    def test_rm_r_spares_a_folder_whose_name_begins_alike(self):
        prefix = self.upload_photos()

        self.run_with_options("rm", "-r", prefix + "photos")

        self.assertEqual(set(self.download_files(prefix)), {"photos2/a", "z"})

    def test_unlink_r_hides_a_folder(self):
        prefix = self.upload_photos()

        self.run_with_options("unlink", "-r", prefix + "photos2")

        self.assertEqual(self.cluster.list(prefix, "unlinked")["keys"], [prefix + "photos2/a"])

    def test_sync_replaces_no_object(self):
        # There are more changed files than ERRORS_IN_A_ROW_MAX, and yet the command must not give up.
        old = {str(number): b"old" for number in range(15)} | {"large": LARGE}
        prefix = self.upload_files(old)
        changed = {name: value[::-1] for name, value in old.items()}
        top = self.folder(changed | {"new": b"1"})

        # The dry run names the changed files and the new file. Uploading equal files again is no error.
        dry_run = self.run_with_options("sync", "-n", top, prefix)
        self.assertEqual(len(dry_run.stdout.split()), len(changed) + 1)
        self.assertEqual(dry_run.stderr, "")
        self.run_with_options("put", "-r", self.folder(old), prefix)
        self.assertEqual(self.download_files(prefix), old)

        # The real run reports each changed file, gives its advice once, and stores the new file.
        refusal = self.run_with_options("sync", top, prefix, exit_status=1)
        self.assertEqual(refusal.stderr.count("different content"), len(changed))
        self.assertEqual(refusal.stderr.count("--overwrite"), 1)
        self.assertEqual(self.download_files(prefix), old | {"new": b"1"})

    def test_mv_replaces_no_object(self):
        files = {"source": b"1", "destination": b"old"}
        prefix = self.upload_files(files)

        self.run_with_options("mv", prefix + "source", prefix + "destination", exit_status=1)

        self.assertEqual(self.download_files(prefix), files)

    def test_mv_accepts_an_equal_destination_as_after_an_interruption(self):
        prefix = self.upload_files({"source": b"old", "destination": b"old"})

        self.run_with_options("mv", prefix + "source", prefix + "destination")

        self.expect(self.cluster.get(prefix + "source"), 404)

    def test_an_interrupted_sync_resumes(self):
        files = {str(number): b"%d" % number for number in range(100)}
        top = self.folder(files)
        prefix = self.key("/")
        allowed_puts = 10
        puts = 0

        def interrupt_after_allowed_puts(request):
            nonlocal puts
            if request.method == "PUT":
                puts += 1
                if puts == allowed_puts + 1:
                    sync.send_signal(signal.SIGINT)
            return 503 if puts > allowed_puts else None

        # The command runs in the background, because it must get a signal. It prints each stored key.
        url = self.start_relay(interrupt_after_allowed_puts)
        argv = [BIN + "/larder", "sync", "--jobs", "1", "-m", url, top, prefix]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sync:
            stored_keys, errors = sync.communicate(timeout=60 * SLOW)
        self.assertEqual(sync.returncode, 1)
        self.assertEqual(len(stored_keys.split()), allowed_puts)
        self.assertIn(b"again to resume", errors)

        resumed = self.run_with_options("sync", top, prefix)
        self.assertEqual(len(resumed.stdout.split()), len(files) - allowed_puts)
        self.assertEqual(resumed.stderr, "")
        self.assertEqual(self.download_files(prefix), files)

    def test_a_busy_master_is_asked_again(self):
        pending_refusals = {}

        def refuse_each_request_twice(request):
            statuses = pending_refusals.setdefault((request.method, request.path), [503, 409])
            return statuses.pop(0) if statuses else None

        self.options = ["-m", self.start_relay(refuse_each_request_twice)]

        source = self.upload_files({"a": b"1"})
        target = self.key("/")
        self.run_with_options("mv", "-r", source, target)
        self.assertEqual(self.download_files(target), {"a": b"1"})
        self.run_with_options("rm", "-r", target)

    def test_a_missing_master_is_reported_once_for_all_files(self):
        down = f"127.0.0.1:{free_port()}"

        failure = self.run_with_options("sync", self.folder(FILES), "x/", "-m", down, exit_status=1)

        self.assertEqual(failure.stderr.count("no master responds"), 1)


class OverwriteTest(FolderHelpers, ClusterTest):
    OPTIONS = {**STORE, "master_options": ["--overwrite", "--relay"]}

    def test_sync_names_a_file_that_changes_meanwhile(self):
        prefix = self.upload_files({"log": b"1"})
        top = self.folder({"log": b"2"})
        os.utime(top / "log", (1, 1))

        # The command looks the object up after it has computed the file's MD5.
        def change_file(request):
            if request.path.startswith(prefix + "log?list"):
                (top / "log").write_bytes(b"3")

        relay = self.start_relay(change_file)
        refusal = self.cluster.run_larder("sync", "--master", relay, top, prefix, exit_status=1)

        self.assertIn("log: it changed while being read", refusal.stderr)
        self.assertNotIn("MD5", refusal.stderr)
        self.assertEqual(self.download_files(prefix), {"log": b"1"})

    def test_sync_stores_what_differs(self):
        prefix = self.upload_files({"same": b"1", "changed": b"2", "longer": b"3", "newer": b"4"})
        files = {"same": b"1", "changed": b"x", "longer": b"33", "new": b"4"}

        sync = self.run_with_options("sync", self.folder(files), prefix)

        self.assertCountEqual(sync.stdout.split(), [prefix + "changed", prefix + "longer", prefix + "new"])
        self.assertEqual(sync.stderr, "")
        self.assertEqual(self.download_files(prefix), files | {"newer": b"4"})

    def test_mv_refuses_what_would_lose_an_object(self):
        files = {"b/x": b"1", "b/b/x": b"2"}
        prefix = self.upload_files(files)

        def move(*names, exit_status):
            self.run_with_options("mv", *[prefix + name for name in names], exit_status=exit_status)

        # %78 is another spelling of "x".
        move("b/x", "b/%78", exit_status=1)  # The key would move onto itself.
        move("b/x", "b/", exit_status=1)  # It would move into its own folder, and so onto itself.
        move("b", "c", exit_status=1)  # A folder needs -r.
        move("b/x", "b/b/%78", "c/", exit_status=2)  # Both keys would become c/x.
        move("b/x", "b/b/x", "c", exit_status=2)  # Two keys need a folder as their destination.

        for destination in ("b/", "b/c"):
            refusal = self.run_with_options("mv", "-r", prefix + "b", prefix + destination, exit_status=2)
            self.assertIn("itself", refusal.stderr)
        self.assertEqual(self.download_files(prefix), files)

    def test_mv_leaves_an_object_whose_destination_lies_within_the_source(self):
        prefix = self.upload_files({"b/x": b"1", "b/b/x": b"2"})

        self.run_with_options("mv", "-r", prefix + "b", prefix, exit_status=1)

        # b/x has moved to x. b/b/x would have moved to b/x.
        self.assertEqual(self.download_files(prefix), {"x": b"1", "b/b/x": b"2"})

    def test_mv_keeps_what_was_replaced(self):
        """Another client replaces the source after the copy, just before mv deletes it."""
        prefix = self.upload_files({"a": b"old"})

        def replace_before_delete(request):
            if request.method == "DELETE":
                self.soon(lambda: self.cluster.put(request.path, b"new"), 201)

        url = self.start_relay(replace_before_delete)
        refusal = self.run_with_options("mv", "-m", url, prefix + "a", prefix + "b", exit_status=1)

        self.assertIn("replaced", refusal.stderr)
        self.assertEqual(self.download_files(prefix), {"a": b"new", "b": b"old"})

    def test_mv_keeps_a_source_that_had_other_content_during_the_copy(self):
        """Another client replaces the source before the copy, and restores its content before the delete."""
        prefix = self.upload_files({"a": b"old"})

        def replace_during_copy(request):
            if request.method == "PUT":
                self.soon(lambda: self.cluster.put(prefix + "a", b"other"), 201)
            if request.method == "DELETE":
                self.soon(lambda: self.cluster.put(prefix + "a", b"old"), 201)

        url = self.start_relay(replace_during_copy)
        refusal = self.run_with_options("mv", "-m", url, prefix + "a", prefix + "b", exit_status=1)

        self.assertIn("replaced", refusal.stderr)
        self.expect(self.cluster.get(prefix + "a"), 200)

    def test_rm_deletes_more_than_a_page_of_keys(self):
        # A page of a listing has 1,000 keys.
        self.upload_files({str(number): b"x" for number in range(1010)})

        self.run_with_options("rm", "-r", "--all", "/")

        self.assertEqual(self.run_with_options("ls").output, "")


def store_with_access_keys():
    """Returns the options of a store in which the access key "app" may use only /app/."""
    secret = Secret().options
    accounts = file_with("app pw read,write /app/\nanonymous - admin\n")
    return {**STORE, "volume_options": secret, "master_options": [*secret, "--credentials", accounts]}


def as_app():
    return ["--credentials", file_with("app pw\n")]


class OtherStoresTest(FolderHelpers, MastersTest):
    def test_a_round_trip_works_with_an_access_key_for_one_prefix(self):
        self.cluster = self.new_cluster(**store_with_access_keys())
        self.options = as_app()

        self.check_round_trip()

    def test_put_r_gives_up_outside_the_prefix_of_its_access_key(self):
        self.cluster = self.new_cluster(**store_with_access_keys())
        self.options = as_app()
        top = self.folder({str(number): b"x" for number in range(200)})

        messages = self.run_with_options("put", "-r", top, "x", exit_status=1).stderr

        self.assertIn("gave up", messages)
        # Up to 32 uploads are in progress when the command gives up, and these fail too.
        self.assertIn(messages.count("may not write"), range(ERRORS_IN_A_ROW_MAX, 50))

    def test_a_round_trip_works_without_md5s(self):
        self.cluster = self.new_cluster(**STORE, master_options=["--no-md5sum"])

        self.check_round_trip()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_round_trip_works_through_a_follower(self):
        self.cluster = self.new_masters(masters=2, **store_with_access_keys())
        self.options = [*as_app(), "-m", self.cluster.followers()[0].url]

        self.check_round_trip()
