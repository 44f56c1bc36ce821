"""Tests put, get -r, sync, rm -r, cp, mv and du with many files and keys.

self.key("/") returns an unused prefix. `larder unlink` hides an object without deleting it. A store refuses
to replace an object unless its master has --overwrite. Exit status 2 means a usage error.
"""
import ctypes
import http.server
import os
import signal
import socket
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

from access import Secret, file_with
from command_runner import ANY, run_command
from harness import BIN, SLOW, UNSHARE, ClusterTest, fetch, free_port
from masters import MastersTest, have_etcd

FILES = {"a.JPG": b"picture", "empty": b"", "d/e/f.html": b"<p>", "d/large": os.urandom(3 << 20),
         "d/ 100% +&?#\\": b"signs", "line\nend": b"1", "-r": b"2", ".hidden": b"3",
         os.fsdecode(b"\xff\xc3\xa4"): b"4", "n" * 255: b"5"}
STORE = {"volumes": 1, "subvolumes": 1}
ERRORS_IN_A_ROW_MAX = 10  # A command gives up after this many errors; see tools/larder/api/batch.c.
PR_CAPBSET_DROP = 24
CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH = 1, 2


def content(top):
    """Returns the content of every file below a directory, by its relative name."""
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


def obey_modes():
    """Drops the capabilities that let root ignore file modes."""
    for capability in CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH:
        ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, capability)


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
        self.assertEqual(self.run_with_options("put", "-r", self.folder(files), prefix).output, "")
        return prefix

    def download_files(self, prefix):
        """Downloads everything below a prefix, and returns the content by name."""
        top = self.folder() / "new" / "place"
        self.assertEqual(self.run_with_options("get", "-r", prefix, top).output, "")
        return content(top)

    def round_trip(self):
        top = self.folder(FILES)
        self.run_with_options("put", "-r", top, "app/1")
        self.assertEqual(self.run_with_options("sync", top, "app/1/").output, "")
        self.run_with_options("mv", "-r", "app/1", "app/2")
        self.run_with_options("cp", "-r", "app/2/", "app/3/")
        self.assertEqual(self.download_files("app/3"), FILES)
        self.assertIn(f" {2 * len(FILES)} keys /app/\n", self.run_with_options("du", "app").stdout)
        self.run_with_options("rm", "-r", "app/2", "app/3/")

        # Nobody has created the bucket, so it ends with its last object.
        usage = self.run_with_options("du", "app")
        self.assertEqual(usage.stdout.split(), ["0B", "0", "keys", "/app/"])
        self.assertRegex(usage.stderr, r"\A.*no such bucket.*\n\Z")

    def proxy(self, meddle):
        """Returns the URL of a proxy for the master. If meddle(method, path) returns a status, the proxy
        responds with that status instead of forwarding the request."""
        url = self.cluster.url

        class Handler(http.server.BaseHTTPRequestHandler):
            def pass_on(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, fields, text = meddle(self.command, self.path), {}, b""
                if not status:
                    sent = {name: value for name, value in self.headers.items() if name == "If-Match"}
                    response = fetch(self.command, url + self.path, body or None, sent, follow=False)
                    status, fields, text = response.status, response.headers, response.body
                self.send_response_only(status)
                for name in {"etag", "location", "content-md5"} & set(fields):
                    self.send_header(name, fields[name])
                self.send_header("Content-Length", len(text))
                self.end_headers()
                self.wfile.write(text)
            do_GET = do_HEAD = do_PUT = do_DELETE = pass_on
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"


class FoldersTest(FolderHelpers, ClusterTest):
    OPTIONS = STORE

    def test_round_trip(self):
        self.round_trip()

    def test_files_into_a_folder(self):
        top = self.folder({**FILES, "d/empty": b""})
        prefix = self.key("/")

        # Files get their base names in the folder. Ambiguous or impossible uploads store nothing.
        self.run_with_options("put", top / "a.JPG", top / "empty", prefix)
        self.run_with_options("put", top / "d/e/f.html", prefix)
        refusal = self.run_with_options("put", top / "empty", top / "d/empty", prefix, exit_status=2)
        self.assertIn("same key", refusal.stderr)
        refusal = self.run_with_options("put", top / "empty", top / "-r", "x", exit_status=2)
        self.assertIn("PREFIX/", refusal.stderr)
        self.assertIn("put -r", self.run_with_options("put", top / "d", prefix, exit_status=1).stderr)
        self.assertIn("reserved", self.run_with_options("put", top / "-r", "admin/", exit_status=1).stderr)
        self.assertEqual(self.download_files(prefix), {"a.JPG": b"picture", "empty": b"", "f.html": b"<p>"})

        # With --raw, the folder's own name is a key. The second put fails because that key exists.
        self.run_with_options("put", "--raw", prefix, top / "a.JPG")
        self.run_with_options("put", "--raw", prefix, top / "a.JPG", exit_status=1)

        # An empty file is refused.
        self.run_with_options("put", prefix + "none", top / "empty", exit_status=1)

        # The type comes from -t or from the file's name, and a copy keeps it.
        self.run_with_options("put", "-t", "a/b", prefix + "b.png", top / "a.JPG")
        self.run_with_options("cp", prefix + "f.html", prefix + "g")
        for name, kind in {"": "image/jpeg", "g": "text/html", "b.png": "a/b"}.items():
            self.assertEqual(self.cluster.get(prefix + name).headers["content-type"], kind)

    def test_an_empty_object_needs_the_header_larder_empty(self):
        cluster = self.cluster
        for how in ([], ["-H", "Transfer-Encoding: chunked"]):
            key = self.key()
            put = ["-X", "PUT", "-d", "", *how]
            self.expect(cluster.curl(key, *put), 411)
            self.soon(lambda key=key, put=put: cluster.curl(key, *put, "-H", "Larder-Empty: 1"), 201)
            self.assertEqual(self.run_with_options("get", key).output, "")
        # The MD5 is checked even for an empty object.
        self.expect(cluster.put(self.key(), b"", Larder_Empty="1", Content_MD5="0" * 32), 422)

    def test_put_r_skips_links_pipes_and_sockets(self):
        top = self.folder({"file": b"1"})
        prefix = self.key("/")
        (top / "loop").symlink_to(".")
        (top / "link").symlink_to("file")
        os.mkfifo(top / "pipe")
        with socket.socket(socket.AF_UNIX) as unix_socket:
            unix_socket.bind(str(top / "s"))

        self.assertEqual(self.run_with_options("put", "-r", top, prefix).output.count("skipped"), 4)
        self.run_with_options("put", top / "link", prefix)  # A link that is named explicitly is followed.
        self.assertEqual(self.download_files(prefix), {"file": b"1", "link": b"1"})
        refusal = self.run_with_options("sync", top / "missing", prefix, exit_status=1)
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
        refusal = self.run_with_options("get", "-r", prefix, top / "in", exit_status=1)
        self.assertIn("1 already present", refusal.stderr)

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
        with_small_disk = [*UNSHARE, "-m", "sh", "-c", 'mount -t tmpfs -o size=4k none "$0" && "$@"', top]
        if run_command(*with_small_disk, "true", exit_status=ANY).exit_status:
            self.skipTest("cannot mount a small disk")

        failure = self.run_with_options("get", "-r", "--jobs", "1", prefix, top, prefix=with_small_disk,
                                        exit_status=1)
        self.assertEqual(failure.stderr.count("No space"), ERRORS_IN_A_ROW_MAX)

    def test_mv_keeps_the_source_if_an_equal_destination_is_unreadable(self):
        prefix = self.upload_files({"a": b"same", "b": b"same"})
        url = self.proxy(lambda *request: 500 if request == ("GET", prefix + "b?relay") else None)
        refusal = self.run_with_options("mv", "-m", url, prefix + "a", prefix + "b", exit_status=1)
        self.assertIn("existing destination", refusal.stderr)
        self.expect(self.cluster.get(prefix + "a"), 200)

    def test_slips(self):
        """A destination that looks like a local path or a URL needs --raw, and a folder needs -r."""
        prefix = self.upload_files({"a": b"1"})
        top = self.folder({"a": b"1"})
        for args in (["mv", prefix + "a", "."], ["cp", "-r", prefix, "../here"], ["sync", top, "http://b/"],
                     ["put", top / "a", "./x/"]):
            self.assertIn("--raw", self.run_with_options(*args, exit_status=2).stderr)
        self.run_with_options("cp", "--raw", prefix + "a", prefix + "./a")
        self.run_with_options("get", "-r", prefix, "-", cwd=top, exit_status=2)
        for command in ("get", "rm"):
            self.assertIn("needs -r", self.run_with_options(command, prefix, exit_status=1).stderr)
        self.assertIn("needs -r", self.run_with_options("rm", prefix.rstrip("/"), exit_status=1).stderr)
        self.assertNotIn("needs -r", self.run_with_options("rm", prefix + "missing", exit_status=1).output)

    def test_rm_and_du(self):
        prefix = self.upload_files({"photos/a": b"1", "photos/b/c": b"22", "photos2/a": b"333", "z": b"4444"})

        finished = self.run_with_options("rm", "-r", "-n", prefix + "photos")
        self.assertEqual((finished.stdout, finished.stderr), (f"{prefix}photos/a\n{prefix}photos/b/c\n", ""))
        self.run_with_options("rm", "-n", prefix + "z", exit_status=2)
        for everything in ("", "/", "%2f"):
            refusal = self.run_with_options("rm", "-r", prefix, everything, exit_status=2)
            self.assertIn("--all", refusal.stderr)

        # Each row has the bytes, the number of keys and the folder. The last row is the total.
        self.assertEqual(self.run_with_options("du", "-b", prefix).output.split(),
                         f"3 2 keys {prefix}photos/ 3 1 key {prefix}photos2/ 10 4 keys {prefix}".split())

        self.run_with_options("rm", "-r", prefix + "photos")
        self.assertEqual(set(self.download_files(prefix)), {"photos2/a", "z"})
        self.run_with_options("unlink", "-r", prefix + "photos2")
        self.assertEqual(self.cluster.list(prefix, "unlinked")["keys"], [prefix + "photos2/a"])

    def test_no_object_is_replaced(self):
        old = {str(number): b"old" for number in range(15)} | {"large": FILES["d/large"]}
        prefix = self.upload_files(old)
        top = self.folder({name: value[::-1] for name, value in old.items()} | {"new": b"1"})

        # The dry run names the 16 changed files and the new file. Uploading equal files again is no error.
        self.assertEqual(len(self.run_with_options("sync", "-n", top, prefix).output.split()), 17)
        self.run_with_options("put", "-r", self.folder(old), prefix)
        self.assertEqual(self.download_files(prefix), old)

        messages = self.run_with_options("sync", top, prefix, exit_status=1).output
        self.assertEqual((messages.count("different content"), messages.count("--overwrite")), (16, 1))
        self.run_with_options("mv", prefix + "new", prefix + "1", exit_status=1)
        self.assertEqual(self.download_files(prefix), old | {"new": b"1"})

        # The target is equal, as after an interrupted mv.
        self.run_with_options("mv", prefix + "0", prefix + "1")
        self.expect(self.cluster.get(prefix + "0"), 404)

    def test_an_interrupted_sync_resumes(self):
        files = {str(number): b"%d" % number for number in range(100)}
        top = self.folder(files)
        prefix = self.key("/")
        puts = []

        def interrupt_after_ten(method, path):
            if method == "PUT":
                puts.append(path)
                if len(puts) == 11:
                    sync.send_signal(signal.SIGINT)
            return 503 if len(puts) > 10 else None

        argv = [BIN + "/larder", "sync", "--jobs", "1", "-m", self.proxy(interrupt_after_ten), top, prefix]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sync:
            stored_keys, errors = sync.communicate(timeout=60 * SLOW)
        self.assertEqual((sync.returncode, len(stored_keys.split())), (1, 10))
        self.assertIn(b"again to resume", errors)

        self.assertEqual(len(self.run_with_options("sync", top, prefix).output.split()), 90)
        self.assertEqual(self.download_files(prefix), files)

    def test_a_busy_master_is_asked_again(self):
        refusals = {}

        def refuse_twice(*request):
            return next(refusals.setdefault(request, iter([503, 409])), None)
        self.options = ["-m", self.proxy(refuse_twice)]

        source = self.upload_files({"a": b"1"})
        target = self.key("/")
        self.run_with_options("mv", "-r", source, target)
        self.assertEqual(self.download_files(target), {"a": b"1"})
        self.run_with_options("rm", "-r", target)

    def test_no_master(self):
        messages = self.run_with_options("sync", self.folder(FILES), "x/", "-m", f"127.0.0.1:{free_port()}",
                                         exit_status=1).output
        self.assertEqual(messages.count("no master responds"), 1)


class OverwriteTest(FolderHelpers, ClusterTest):
    OPTIONS = {**STORE, "master_options": ["--overwrite", "--relay"]}

    def test_sync_stores_what_differs(self):
        prefix = self.upload_files({"same": b"1", "changed": b"2", "longer": b"3", "newer": b"4"})
        files = {"same": b"1", "changed": b"x", "longer": b"33", "new": b"4"}
        self.assertEqual(sorted(self.run_with_options("sync", self.folder(files), prefix).output.split()),
                         [prefix + "changed", prefix + "longer", prefix + "new"])
        self.assertEqual(self.download_files(prefix), files | {"newer": b"4"})

    def test_mv_loses_nothing(self):
        files = {"b/x": b"1", "b/b/x": b"2"}
        prefix = self.upload_files(files)

        # %78 is "x". The first two rows move a key onto itself, and the third moves a folder without -r. The
        # fourth gives two keys the same destination, and the fifth moves two keys to one that is no folder.
        for status, *args in [(1, "b/x", "b/%78"), (1, "b/x", "b/"), (1, "b", "c"),
                              (2, "b/x", "b/b/%78", "c/"), (2, "b/x", "b/b/x", "c")]:
            self.run_with_options("mv", *[prefix + arg for arg in args], exit_status=status)
        for into in ("b/", "b/c"):
            refusal = self.run_with_options("mv", "-r", prefix + "b", prefix + into, exit_status=2)
            self.assertIn("itself", refusal.stderr)
        self.assertEqual(self.download_files(prefix), files)

        # b/x moves to x. b/b/x stays, because its destination b/x lies within the source.
        self.run_with_options("mv", "-r", prefix + "b", prefix, exit_status=1)
        self.assertEqual(self.download_files(prefix), {"x": b"1", "b/b/x": b"2"})

    def test_mv_keeps_what_was_replaced(self):
        """Another client replaces the source after the copy, just before mv deletes it."""
        def meddle(method, path):
            if method == "DELETE":
                self.soon(lambda: self.cluster.put(path, b"new"), 201)
        prefix = self.upload_files({"a": b"old"})
        refusal = self.run_with_options("mv", "-m", self.proxy(meddle), prefix + "a", prefix + "b",
                                        exit_status=1)
        self.assertIn("replaced", refusal.stderr)
        self.assertEqual(self.download_files(prefix), {"a": b"new", "b": b"old"})

    def test_mv_keeps_a_source_that_had_other_content_during_the_copy(self):
        """Another client replaces the source before the copy, and restores its content before the delete."""
        def meddle(method, _):
            if value := {"PUT": b"other", "DELETE": b"old"}.get(method):
                self.soon(lambda: self.cluster.put(prefix + "a", value), 201)
        prefix = self.upload_files({"a": b"old"})
        refusal = self.run_with_options("mv", "-m", self.proxy(meddle), prefix + "a", prefix + "b",
                                        exit_status=1)
        self.assertIn("replaced", refusal.stderr)
        self.expect(self.cluster.get(prefix + "a"), 200)

    def test_more_than_a_page(self):
        # A page of a listing has 1,000 keys.
        self.upload_files({str(number): b"x" for number in range(1010)})
        self.run_with_options("rm", "-r", "--all", "/")
        self.assertEqual(self.run_with_options("ls").output, "")


class OtherStoresTest(FolderHelpers, MastersTest):

    def guarded(self):
        """Returns the options of a store with access keys, and gives the commands one for /app/."""
        secret = Secret().options
        accounts = file_with("app pw read,write /app/\nanonymous - admin\n")
        self.options = ["--credentials", file_with("app pw\n")]
        return {**STORE, "volume_options": secret,
                "master_options": [*secret, "--credentials", accounts]}

    def test_with_a_key_for_one_prefix(self):
        self.cluster = self.new_cluster(**self.guarded())
        self.round_trip()

        top = self.folder({str(number): b"x" for number in range(200)})
        messages = self.run_with_options("put", "-r", top, "x", exit_status=1).stderr
        self.assertIn("gave up", messages)
        # Up to 32 uploads are in progress when the command gives up, and these fail too.
        self.assertIn(messages.count("may not write"), range(ERRORS_IN_A_ROW_MAX, 50))

    def test_without_md5s(self):
        self.cluster = self.new_cluster(**STORE, master_options=["--no-md5sum"])
        self.round_trip()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_through_a_follower(self):
        self.cluster = self.new_masters(masters=2, **self.guarded())
        self.options += ["-m", self.cluster.followers()[0].url]
        self.round_trip()
