"""Tests put, get -r, sync, rm -r, cp, mv and du with many files and keys."""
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
from harness import BIN, SLOW, UNSHARE, ClusterTest, fetch, free_port
from masters import MastersTest, have_etcd

FILES = {"a.JPG": b"picture", "empty": b"", "d/e/f.html": b"<p>", "d/large": os.urandom(3 << 20),
         "d/ 100% +&?#\\": b"signs", "line\nend": b"1", "-r": b"2", ".hidden": b"3",
         os.fsdecode(b"\xff\xc3\xa4"): b"4", "n" * 255: b"5"}
STORE = {"volumes": 1, "subvolumes": 1}


def content(top):
    return {str(p.relative_to(top)): p.read_bytes() for p in top.rglob("*") if p.is_file()}


def obey_modes():
    """Drops CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH, so that file modes apply to root too."""
    for capability in (1, 2):
        ctypes.CDLL(None).prctl(24, capability)


class Tool:
    options = ()

    def folder(self, files=None):
        top = Path(tempfile.mkdtemp(dir=self.cluster.dir))
        for name, value in (files or {}).items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_bytes(value)
        return top

    def command(self, *args):
        return [BIN + "/larder", "-m", self.cluster.url, *self.options, *args]

    def tool(self, *args, status=0, **how):
        """Runs the larder command, and returns all its output."""
        done = subprocess.run(self.command(*args), stdin=subprocess.DEVNULL, capture_output=True,
                              timeout=120 * SLOW, check=False, **how)
        said = (done.stdout + done.stderr).decode(errors="replace")
        self.assertEqual(done.returncode, status, said)
        self.assertNotRegex(said, "Sanitizer|runtime error")
        return said

    def stored(self, files):
        prefix = self.key("/")
        self.assertEqual(self.tool("put", "-r", self.folder(files), prefix), "")
        return prefix

    def values(self, prefix):
        top = self.folder() / "new" / "place"
        self.assertEqual(self.tool("get", "-r", prefix, top), "")
        return content(top)

    def round_trip(self):
        top = self.folder(FILES)
        self.tool("put", "-r", top, "app/1")
        self.assertEqual(self.tool("sync", top, "app/1/"), "")
        self.tool("mv", "-r", "app/1", "app/2")
        self.tool("cp", "-r", "app/2/", "app/3/")
        self.assertEqual(self.values("app/3"), FILES)
        self.assertIn(f" {2 * len(FILES)} keys /app/\n", self.tool("du", "app"))
        self.tool("rm", "-r", "app/2", "app/3/")

        # Nobody has created the bucket, so it ends with its last object.
        total, note = self.tool("du", "app").splitlines()
        self.assertEqual(total.split(), ["0B", "0", "keys", "/app/"])
        self.assertIn("no such bucket", note)

    def proxy(self, meddle):
        """Returns the URL of a proxy for the master. If meddle(method, path) returns a status, the proxy
        responds with that status instead of forwarding the request."""
        url = self.cluster.url

        class Handler(http.server.BaseHTTPRequestHandler):
            def pass_on(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, fields, text = meddle(self.command, self.path), {}, b""
                if not status:
                    sent = {n: v for n, v in self.headers.items() if n == "If-Match"}
                    answer = fetch(self.command, url + self.path, body or None, sent, False)
                    status, fields, text = answer.status, answer.headers, answer.body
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


class FoldersTest(Tool, ClusterTest):
    OPTIONS = STORE

    def test_round_trip(self):
        self.round_trip()

    def test_files_into_a_folder(self):
        top, p = self.folder({**FILES, "d/empty": b""}), self.key("/")

        # Files get their base names in the folder. Ambiguous or impossible uploads store nothing.
        self.tool("put", top / "a.JPG", top / "empty", p)
        self.tool("put", top / "d/e/f.html", p)
        self.assertIn("same key", self.tool("put", top / "empty", top / "d/empty", p, status=2))
        self.assertIn("PREFIX/", self.tool("put", top / "empty", top / "-r", "x", status=2))
        self.assertIn("put -r", self.tool("put", top / "d", p, status=1))
        self.assertIn("reserved", self.tool("put", top / "-r", "admin/", status=1))
        self.assertEqual(self.values(p), {"a.JPG": b"picture", "empty": b"", "f.html": b"<p>"})

        # With --raw, the folder's own name is a key.
        self.tool("put", "--raw", p, top / "a.JPG")
        self.tool("put", "--raw", p, top / "a.JPG", status=1)

        # An empty file is refused.
        self.tool("put", p + "none", top / "empty", status=1)

        # The type comes from -t or from the file's name, and a copy keeps it.
        self.tool("put", "-t", "a/b", p + "b.png", top / "a.JPG")
        self.tool("cp", p + "f.html", p + "g")
        for name, kind in {"": "image/jpeg", "g": "text/html", "b.png": "a/b"}.items():
            self.assertEqual(self.cluster.get(p + name).headers["content-type"], kind)

    def test_an_empty_value_must_be_meant(self):
        c = self.cluster
        for how in ([], ["-H", "Transfer-Encoding: chunked"]):
            key, put = self.key(), ["-X", "PUT", "-d", "", *how]
            self.expect(c.curl(key, *put), 411)
            self.soon(lambda k=key, p=put: c.curl(k, *p, "-H", "Larder-Empty: 1"), 201)
            self.assertEqual(self.tool("get", key), "")
        self.expect(c.put(self.key(), b"", Larder_Empty="1", Content_MD5="0" * 32), 422)

    def test_what_is_no_file(self):
        top, p = self.folder({"file": b"1"}), self.key("/")
        (top / "loop").symlink_to(".")
        (top / "link").symlink_to("file")
        os.mkfifo(top / "pipe")
        with socket.socket(socket.AF_UNIX) as s:
            s.bind(str(top / "s"))
        self.assertEqual(self.tool("put", "-r", top, p).count("skipped"), 4)
        self.tool("put", top / "link", p)
        self.assertEqual(self.values(p), {"file": b"1", "link": b"1"})
        self.assertIn("No such file", self.tool("sync", top / "missing", p, status=1))

    def test_what_cannot_be_stored(self):
        top = self.folder({"good": b"1", "closed": b"2", "/".join(["n" * 250] * 5): b"3"})
        (top / "closed").chmod(0)
        (top / "shut").mkdir(0)
        self.addCleanup((top / "shut").rmdir)
        if not subprocess.call(["test", "-r", top / "closed"], preexec_fn=obey_modes):
            self.skipTest("all files can be read")
        said = self.tool("put", "-r", top, self.key("/"), status=1, preexec_fn=obey_modes)
        self.assertEqual(said.count("Permission denied"), 2)
        self.assertIn("1 stored (1B), 3 failed", said)

    def test_get_stays_in_its_directory(self):
        p, top = self.key("/"), self.folder({"out/kept": b"kept", "in/good": b"older"})
        (top / "in/dir").symlink_to("../out")
        (top / "in/link").symlink_to("../out/kept")
        bad = ["../x", "a/../../x", f"{top}/x", "a//b", "./c", "..", "d/", "dir/x", "link", "n" * 256]
        for name in ["good", *bad]:
            self.expect(self.cluster.put(p + name, b"value"), 201)
        self.expect(self.cluster.put(p + "folder/", b"", Larder_Empty="1"), 201)
        self.assertIn(f"{len(bad)} failed", self.tool("get", "-r", p, top / "in", status=1))
        self.assertEqual(content(top), {"out/kept": b"kept", "in/link": b"kept", "in/good": b"value"})
        self.assertTrue((top / "in/folder").is_dir())
        self.assertIn("1 already present", self.tool("get", "-r", p, top / "in", status=1))
        self.tool("rm", "-r", p)
        self.assertIn("no key begins", self.tool("get", "-r", p, top / "in", status=1))

    def test_a_replaced_file_keeps_its_permissions(self):
        modes = {"private": 0o600, "script": 0o775}
        p, top = self.stored(dict.fromkeys(modes, b"new")), self.folder(dict.fromkeys(modes, b"old"))
        for name, mode in modes.items():
            (top / name).chmod(mode)
        self.tool("get", "-r", p, top)
        self.tool("get", p + "private", top / "private")
        self.assertEqual({f.name: f.stat().st_mode & 0o777 for f in top.iterdir()}, modes)

    def test_get_gives_up_on_a_full_disk(self):
        p, top = self.stored({str(i): bytes(100000) for i in range(15)}), self.folder()
        small = [*UNSHARE, "-m", "sh", "-c", 'mount -t tmpfs -o size=4k none "$0" && "$@"', top]
        if subprocess.call([*small, "true"], stderr=subprocess.DEVNULL):
            self.skipTest("cannot mount a small disk")
        done = subprocess.run(small + self.command("get", "-r", "--jobs", "1", p, top),
                              capture_output=True, timeout=60 * SLOW, check=False)
        self.assertEqual((done.returncode, done.stderr.count(b"No space")), (1, 10))

    def test_mv_keeps_the_only_readable_value(self):
        p = self.stored({"a": b"same", "b": b"same"})
        url = self.proxy(lambda *request: 500 if request == ("GET", p + "b?relay") else None)
        self.assertIn("existing destination", self.tool("mv", "-m", url, p + "a", p + "b", status=1))
        self.expect(self.cluster.get(p + "a"), 200)

    def test_slips(self):
        p, top = self.stored({"a": b"1"}), self.folder({"a": b"1"})
        for args in (["mv", p + "a", "."], ["cp", "-r", p, "../here"], ["sync", top, "http://b/"],
                     ["put", top / "a", "./x/"]):
            self.assertIn("--raw", self.tool(*args, status=2))
        self.tool("cp", "--raw", p + "a", p + "./a")
        self.tool("get", "-r", p, "-", status=2, cwd=top)
        for command in ("get", "rm"):
            self.assertIn("needs -r", self.tool(command, p, status=1))
        self.assertIn("needs -r", self.tool("rm", p.rstrip("/"), status=1))
        self.assertNotIn("needs -r", self.tool("rm", p + "missing", status=1))

    def test_rm_and_du(self):
        p = self.stored({"photos/a": b"1", "photos/b/c": b"22", "photos2/a": b"333", "z": b"4444"})
        self.assertEqual(self.tool("rm", "-r", "-n", p + "photos"), f"{p}photos/a\n{p}photos/b/c\n")
        self.tool("rm", "-n", p + "z", status=2)
        for everything in ("", "/", "%2f"):
            self.assertIn("--all", self.tool("rm", "-r", p, everything, status=2))
        self.assertEqual(self.tool("du", "-b", p).split(),
                         f"3 2 keys {p}photos/ 3 1 key {p}photos2/ 10 4 keys {p}".split())
        self.tool("rm", "-r", p + "photos")
        self.assertEqual(set(self.values(p)), {"photos2/a", "z"})
        self.tool("unlink", "-r", p + "photos2")
        self.assertEqual(self.cluster.list(p, "unlinked")["keys"], [p + "photos2/a"])

    def test_no_value_is_replaced(self):
        old = {str(i): b"old" for i in range(15)} | {"large": FILES["d/large"]}
        p, top = self.stored(old), self.folder({n: v[::-1] for n, v in old.items()} | {"new": b"1"})
        self.assertEqual(len(self.tool("sync", "-n", top, p).split()), 17)
        self.tool("put", "-r", self.folder(old), p)
        self.assertEqual(self.values(p), old)
        said = self.tool("sync", top, p, status=1)
        self.assertEqual((said.count("different content"), said.count("--overwrite")), (16, 1))
        self.tool("mv", p + "new", p + "1", status=1)
        self.assertEqual(self.values(p), old | {"new": b"1"})
        self.tool("mv", p + "0", p + "1")  # The target is equal, as after an interrupted mv.
        self.expect(self.cluster.get(p + "0"), 404)

    def test_an_interrupted_sync_goes_on(self):
        files, p, puts = {str(i): b"%d" % i for i in range(100)}, self.key("/"), []

        def meddle(method, path):
            puts.extend([path] * (method == "PUT"))
            if method == "PUT" and len(puts) == 11:
                sync.send_signal(signal.SIGINT)
            return 503 if len(puts) > 10 else None
        top = self.folder(files)
        with subprocess.Popen(self.command("sync", "--jobs", "1", "-m", self.proxy(meddle), top, p),
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sync:
            out, said = sync.communicate(timeout=60 * SLOW)
        self.assertEqual((sync.returncode, len(out.split())), (1, 10))
        self.assertIn(b"again to resume", said)
        self.assertEqual(len(self.tool("sync", top, p).split()), 90)
        self.assertEqual(self.values(p), files)

    def test_a_busy_master_is_asked_again(self):
        answers = {}
        self.options = ["-m", self.proxy(
            lambda *request: next(answers.setdefault(request, iter([503, 409])), None))]
        p, q = self.stored({"a": b"1"}), self.key("/")
        self.tool("mv", "-r", p, q)
        self.assertEqual(self.values(q), {"a": b"1"})
        self.tool("rm", "-r", q)

    def test_no_master(self):
        said = self.tool("sync", self.folder(FILES), "x/", "-m", f"127.0.0.1:{free_port()}", status=1)
        self.assertEqual(said.count("no master responds"), 1)


class OverwriteTest(Tool, ClusterTest):
    OPTIONS = {**STORE, "master_options": ["--overwrite", "--relay"]}

    def test_sync_stores_what_differs(self):
        p = self.stored({"same": b"1", "changed": b"2", "longer": b"3", "newer": b"4"})
        files = {"same": b"1", "changed": b"x", "longer": b"33", "new": b"4"}
        self.assertEqual(sorted(self.tool("sync", self.folder(files), p).split()),
                         [p + "changed", p + "longer", p + "new"])
        self.assertEqual(self.values(p), files | {"newer": b"4"})

    def test_mv_loses_nothing(self):
        files = {"b/x": b"1", "b/b/x": b"2"}
        p = self.stored(files)
        for status, *args in [(1, "b/x", "b/%78"), (1, "b/x", "b/"), (1, "b", "c"),
                              (2, "b/x", "b/b/%78", "c/"), (2, "b/x", "b/b/x", "c")]:
            self.tool("mv", *[p + arg for arg in args], status=status)
        for into in ("b/", "b/c"):
            self.assertIn("itself", self.tool("mv", "-r", p + "b", p + into, status=2))
        self.assertEqual(self.values(p), files)
        self.tool("mv", "-r", p + "b", p, status=1)
        self.assertEqual(self.values(p), {"x": b"1", "b/b/x": b"2"})

    def test_mv_keeps_what_was_replaced(self):
        def meddle(method, path):
            if method == "DELETE":
                self.soon(lambda: self.cluster.put(path, b"new"), 201)
        p = self.stored({"a": b"old"})
        self.assertIn("replaced", self.tool("mv", "-m", self.proxy(meddle), p + "a", p + "b", status=1))
        self.assertEqual(self.values(p), {"a": b"new", "b": b"old"})

    def test_mv_keeps_what_was_away_while_it_copied(self):
        def meddle(method, _):
            if value := {"PUT": b"other", "DELETE": b"old"}.get(method):
                self.soon(lambda: self.cluster.put(p + "a", value), 201)
        p = self.stored({"a": b"old"})
        self.assertIn("replaced", self.tool("mv", "-m", self.proxy(meddle), p + "a", p + "b", status=1))
        self.expect(self.cluster.get(p + "a"), 200)

    def test_more_than_a_page(self):
        self.stored({str(i): b"x" for i in range(1010)})
        self.tool("rm", "-r", "--all", "/")
        self.assertEqual(self.tool("ls"), "")


class OtherStoresTest(Tool, MastersTest):

    def guarded(self):
        secret = Secret().options
        accounts = file_with("app pw read,write /app/\nanonymous - admin\n")
        self.options = ["--credentials", file_with("app pw\n")]
        return {**STORE, "volume_options": secret,
                "master_options": [*secret, "--credentials", accounts]}

    def test_with_a_key_for_one_prefix(self):
        self.cluster = self.new_cluster(**self.guarded())
        self.round_trip()
        said = self.tool("put", "-r", self.folder({str(i): b"x" for i in range(200)}), "x", status=1)
        self.assertIn("gave up", said)
        self.assertIn(said.count("may not write"), range(10, 50))

    def test_without_md5s(self):
        self.cluster = self.new_cluster(**STORE, master_options=["--no-md5sum"])
        self.round_trip()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_through_a_follower(self):
        self.cluster = self.new_masters(masters=2, **self.guarded())
        self.options += ["-m", self.cluster.followers()[0].url]
        self.round_trip()
