"""The larder command accepts s3://BUCKET/KEY wherever it takes a key or a prefix.

The URL usually means the key /BUCKET/KEY. But a key may itself begin with /s3://, and the tests call that the
"literal key". The command first checks whether the literal key exists.
"""
import http.server
import os
import pathlib
import tempfile
import threading

from access import basic, file_with
from harness import ClusterTest, quote

# Each line has an access key, its secret key, its permissions, and perhaps the prefix to which they apply.
ACCOUNTS = """root pw admin
limited pw read,write /limited/
writer pw write
old pw write /s3
"""


class S3Urls(ClusterTest):
    """Commands run in the new directory `self.home`, which has the files "file" and "dir/f"."""

    OPTIONS = {"volumes": 1, "subvolumes": 1,
               "master_options": ["--overwrite", "--credentials", file_with(ACCOUNTS)]}

    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.cluster.dir)))
        (self.home / "dir").mkdir()
        (self.home / "dir/f").write_text("inner")
        (self.home / "file").write_text("local")

    def run_as(self, user, *args, **options):
        """Runs a command with the user's access key, in the directory that has the local files."""
        variables = {"LARDER_ACCESS_KEY": user, "LARDER_SECRET_KEY": "pw"}
        return self.cluster.run_larder(*args, variables=variables, cwd=self.home, **options)

    def run_as_root(self, *args, **options):
        return self.run_as("root", *args, **options)

    def store_own_names(self, *keys):
        """Stores objects whose content is their key."""
        for key in keys:
            self.expect(self.cluster.request("PUT", key, key.encode(), basic("root:pw")), 201)

    def keys(self, prefix):
        return self.run_as_root("ls", "--raw", prefix).stdout.splitlines()

    def read(self, key):
        return self.run_as_root("get", "--raw", key).stdout

    def test_get_into_a_directory_uses_the_last_part_of_the_key(self):
        self.store_own_names("/into/deep/name")

        for directory in (".", "dir/"):
            self.run_as_root("get", "s3://into/deep/name", directory)
            self.assertEqual((self.home / directory / "name").read_text(), "/into/deep/name")

    def test_get_into_a_directory_refuses_a_key_that_ends_with_a_slash(self):
        self.store_own_names("/into/folder/")

        refusal = self.run_as_root("get", "/into/folder/", "dir", exit_status=1)

        self.assertIn("directory", refusal.stderr)

    def notes_about_new_buckets(self, *args, user="root", **options):
        """Runs a command, and returns those notes. They belong on standard error."""
        finished = self.run_as(user, *args, **options)
        self.assertNotIn("Created", finished.stdout)
        return [line for line in finished.stderr.splitlines() if "Created" in line]

    def assert_mentions_bucket_once(self, *args, bucket, user="root"):
        """Runs a command twice. Only the first run creates the bucket, and says so."""
        self.assertEqual(self.notes_about_new_buckets(*args, user=user),
                         [f"Created the bucket '{bucket}', which did not exist."])
        self.assertEqual(self.notes_about_new_buckets(*args, user=user), [])

    def test_a_new_bucket_is_mentioned_once(self):
        (self.home / "dir/g").write_text("second")  # A second file must not cause a second note.

        self.assert_mentions_bucket_once("put", "file", "s3://typo1/key", bucket="typo1")
        self.assert_mentions_bucket_once("put", "s3://typo2/key", "file", bucket="typo2")
        self.assert_mentions_bucket_once("put", "-r", "dir", "s3://typo3", bucket="typo3", user="writer")
        self.assert_mentions_bucket_once("sync", "dir", "s3://typo4/p", bucket="typo4")
        self.assert_mentions_bucket_once("cp", "s3://typo1/key", "s3://typo5/key", bucket="typo5")
        self.assert_mentions_bucket_once("cp", "-r", "s3://typo3", "s3://typo6", bucket="typo6")

    def test_no_bucket_is_mentioned_if_nothing_is_stored(self):
        (self.home / "nothing").mkdir()

        self.assertEqual(self.notes_about_new_buckets("put", "-r", "nothing", "s3://unused"), [])
        self.assertEqual(self.notes_about_new_buckets("put", "absent", "s3://unused/key", exit_status=1), [])

        # Neither command has created the bucket, so the first real upload does.
        self.assert_mentions_bucket_once("put", "file", "s3://unused/key", bucket="unused")

    def test_no_bucket_is_mentioned_if_the_key_is_not_written_as_a_url(self):
        self.assertEqual(self.notes_about_new_buckets("put", "/native/key", "file"), [])

    def test_an_empty_bucket_that_was_created_explicitly_is_not_mentioned(self):
        self.expect(self.cluster.request("PUT", "/admin/buckets/made", b"", basic("root:pw")), 200)

        self.assertEqual(self.notes_about_new_buckets("put", "file", "s3://made/key"), [])

    def test_every_command_accepts_urls(self):
        self.store_own_names("/all2/other")

        # The commands that write accept URLs.
        self.run_as_root("put", "s3://all/a", "file")
        self.run_as_root("put", "file", "S3://all/b")
        self.run_as_root("put", "-", "s3://all/c", data="piped")
        self.run_as_root("put", "file", "s3://all")
        self.run_as_root("sync", "dir", "s3://all/p")
        self.run_as_root("cp", "s3://all/a", "s3://all/d")
        self.run_as_root("mv", "s3://all/d", "all/e")
        self.run_as_root("cp", "-r", "s3://all/p", "s3://all/q")
        self.run_as_root("cp", "all/p/f", "s3://all")
        self.run_as_root("cp", "s3://all/a", "all2/a")
        names = ["a", "b", "c", "e", "f", "file", "p/f", "q/f"]
        self.assertEqual(self.run_as_root("ls", "s3://all").stdout.split(),
                         ["/all/" + name for name in names])

        # So do the commands that read.
        self.assertEqual(self.run_as_root("get", "s3://all/c").stdout, "piped")
        self.assertIn("/all/a\n", self.run_as_root("stat", "s3://all/a").stdout)
        self.assertEqual(self.run_as_root("du", "s3://all").stdout, self.run_as_root("du", "all").stdout)
        self.assertIn("put /all/a ", self.run_as_root("watch", "--since", "0", "-n", "1", "s3://all").stdout)
        self.run_as_root("get", "-r", "s3://all/q", "out")
        self.assertEqual((self.home / "out/f").read_text(), "inner")

        # The commands that delete leave the bucket with a similar name alone.
        self.run_as_root("unlink", "s3://all/a")
        self.assertEqual(self.run_as_root("ls", "-u", "s3://all/").stdout, "/all/a\n")
        self.run_as_root("rm", "s3://all/a", "s3://all/b")
        self.run_as_root("rm", "-r", "s3://all")
        self.assertEqual(self.keys("/all"), ["/all2/a", "/all2/other"])

    def test_bench_accepts_a_url_as_its_prefix(self):
        self.run_as_root("bench", "--op", "put", "--keys", "1", "--prefix", "s3://bench")
        self.assertEqual(self.keys("/bench"), ["/bench/0000000000"])

    def test_a_url_without_a_bucket_is_the_whole_store(self):
        self.cluster = self.new_cluster(**self.OPTIONS)
        self.store_own_names("/b/k")
        self.assertEqual(self.run_as_root("ls", "s3://").stdout, "/b/k\n")
        self.assertIn("--all", self.run_as_root("rm", "-r", "s3://", exit_status=2).stderr)
        self.assertIn("bucket is missing", self.run_as_root("rm", "s3:///b/k", exit_status=1).stderr)

    def test_names_are_not_decoded(self):
        for name in "100%", "a%20b", "c d+?é":
            self.run_as_root("put", "file", "s3://names/" + name)
            self.assertEqual(self.read("/names/" + name), "local")
            self.assertEqual(self.run_as_root("ls", "-0", "s3://names/" + name).stdout, "/names/%s\0" % name)

    def test_the_literal_key_wins(self):
        self.store_own_names("/s3://lit/k", "/lit/k", "/lit/only", "/s3://lit/5%", "/lit/5%")

        # A key that really begins with "s3://" takes precedence for reads.
        self.assertEqual(self.run_as_root("get", "s3://lit/k").stdout, "/s3://lit/k")
        self.assertEqual(self.run_as_root("get", "s3://lit/5%").stdout, "/s3://lit/5%")
        self.assertEqual(self.run_as_root("get", "s3://lit/only").stdout, "/lit/only")
        self.run_as_root("get", "--raw", "s3://lit/only", exit_status=1)

        # Writes go to the literal keys too.
        self.run_as_root("put", "s3://lit/k", "file")
        self.assertEqual(self.read("/s3://lit/k"), "local")
        self.run_as_root("sync", "dir", "s3://lit")
        self.assertEqual(self.run_as_root("ls", "s3://lit/").stdout,
                         self.run_as_root("ls", "/s3://lit/").stdout)
        self.assertEqual(self.read("/s3://lit/f"), "inner")

        # So do deletes, and the bucket is untouched.
        self.run_as_root("unlink", "s3://lit/k")
        self.run_as_root("rm", "s3://lit/k")
        self.assertEqual(self.run_as_root("ls", "-u", "/s3://lit/").stdout, "")
        self.run_as_root("rm", "-r", "s3://lit")
        self.assertEqual(self.keys("/s3://lit/"), [])
        self.assertEqual(self.keys("/lit/"), ["/lit/5%", "/lit/k", "/lit/only"])
        self.assertEqual(self.read("/lit/k"), "/lit/k")

    def test_local_paths_never_become_keys(self):
        self.store_own_names("/slip/k")
        keys_before = self.keys("/")

        # Each mix-up of a path and a URL is refused, with the command that was probably meant.
        advice_for = {
            "cp file s3://slip/x": "larder put",
            "mv -r dir s3://slip/": "larder put -r",
            "cp s3://slip/k new": "larder get",
            "cp s3://slip/k .": "larder get",
            "mv s3://slip/k dir/new": "larder get",
            "cp s3://slip/k -": "larder get",
            f"cp s3://slip/k {self.home}/new": "larder get",
            "cp -r s3://slip new/": "larder get -r",
            "sync s3://slip dir": "larder get -r",
            "sync s3://slip s3://slip2": "larder cp -r",
            "put s3://slip/k s3://slip/x": "larder cp",
            "put s3://slip file": "larder put FILE",
            "get -r dir s3://slip/": "larder put",
        }
        for line, advice in advice_for.items():
            with self.subTest(line):
                refusal = self.run_as_root(*line.split(), exit_status=2)
                self.assertIn(advice, refusal.stderr)

        # Neither the store nor the local directory has changed.
        self.assertEqual(self.keys("/"), keys_before)
        self.assertEqual(sorted(os.listdir(self.home)), ["dir", "file"])

    def test_an_access_key_that_is_limited_to_a_bucket_can_use_urls(self):
        self.run_as("limited", "sync", "dir", "s3://limited")
        self.run_as("limited", "mv", "s3://limited/f", "s3://limited/g")

        self.assertEqual(self.run_as("limited", "ls", "s3://limited").stdout, "/limited/g\n")

    def test_an_access_key_that_may_not_read_still_deletes_the_literal_key_first(self):
        self.run_as("writer", "put", "file", "s3://blind/k")
        self.store_own_names("/s3://blind/k")

        self.run_as("writer", "rm", "s3://blind/k")
        self.assertEqual(self.keys("/s3://blind/"), [])
        self.assertEqual(self.keys("/blind/"), ["/blind/k"])

        self.run_as("writer", "rm", "s3://blind/k")
        self.assertEqual(self.keys("/blind/"), [])

    def test_an_access_key_that_may_write_only_below_s3_gets_the_literal_key(self):
        self.run_as("old", "put", "s3://old/k", "file")

        self.assertEqual(self.read("/s3://old/k"), "local")

    def test_a_failed_lookup_changes_nothing(self):
        requests = []

        class Busy(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_error(503)

            def log_request(self, *_):
                requests.append((self.command, self.path))

            def log_message(self, *_):
                pass

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Busy))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        master = "127.0.0.1:%d" % server.server_port

        for line in "rm s3://b/k", "rm -r s3://b", "put file s3://b/k", "mv s3://b/k s3://b/l":
            failure = self.run_as_root(*line.split(), "-m", master, exit_status=1)
            self.assertIn("503", failure.stderr)

        # The commands have sent only the lookups of the literal keys, and have not turned to the bucket.
        self.assertEqual({method for method, _ in requests}, {"GET"})
        for _, path in requests:
            self.assertFalse(path.startswith(quote("/b/")), path)
