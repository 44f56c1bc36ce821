"""`larder share` prints URLs that curl can download from the S3 endpoint."""

from access import file_with
from command_runner import run_command
from harness import Cluster
from s3 import S3Test, with_endpoint
from supervised import ServerTest
from waiting import wait_for


def download(url, *options):
    """Returns the body and the status. Like a browser, curl removes dots from the path."""
    printed = run_command("curl", "-qsS", "--noproxy", "*", "-m", "60", "-w", "%{http_code}", *options,
                          url).stdout_bytes
    return printed[:-3], int(printed[-3:])


class SecuredTest(S3Test):
    @classmethod
    def setUpClass(cls):
        accounts = file_with("root secret admin\ncdn secret download\nother secret read /other/\n")
        cls.secret = file_with("a cluster secret that is long enough\n")
        cls.cluster = Cluster(**with_endpoint("--credentials", accounts, "--secret", cls.secret, volumes=1,
                                              volume_options=["--secret", cls.secret]))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=("root", "secret"))
        self.key = self.bucket + "/a"
        self.ok(self.s3.put(self.key, b"data"))

    def share(self, *args, name="cdn", **options):
        """Runs `larder share` with the named access key. It must print a URL exactly if it succeeds."""
        account = ["--credentials", file_with(name + " secret\n")] if name else []
        finished = self.cluster.run_larder("share", *account, *args, **options)
        self.assertEqual(bool(finished.stdout), finished.exit_status == 0, finished)
        return finished

    def shared_url(self, *args, **options):
        return self.share(*args, **options).stdout.rstrip("\n")

    def test_any_name(self):
        for name in ("a b+c", "'\"<&>?#[1]", "100%41", "日本語/ü", "x//y/", "x/../y", "../x", "x/.", ".."):
            self.ok(self.s3.put(f"{self.bucket}/{name}", name.encode()))
            shared = self.share(f"s3:/{self.bucket}/{name}")
            url = shared.stdout.rstrip("\n")
            self.assertRegex(url, r"^[\w:/.~%?&=-]+$")
            self.assertEqual(download(url), (name.encode(), 200))
        # The command warns that the URL works only on this machine.
        self.assertIn("loopback", shared.stderr)

    def test_the_url_allows_only_that_download_until_it_expires(self):
        url = self.shared_url(self.key, "--expires", "7d", name="root")
        self.assertIn("X-Amz-Expires=604800&", url)
        self.assertEqual(download(url), (b"data", 200))
        self.assertEqual(download(url, "-X", "DELETE")[1], 403)
        self.assertEqual(download(url.replace("/a?", "/b?"))[1], 403)

        self.assertIn("Expires=7200&", self.shared_url(self.key, "--expires", "in 2 hours"))
        url = self.shared_url(self.key, "--expires", "1s")
        wait_for("the URL expires", lambda: download(url)[1] == 403, every=0.5)

        for text, cause in (("7d1s", "7 days"), ("9999999d", "7 days"), ("0", "second"), ("soon", "soon")):
            self.assertIn(cause, self.share(self.key, "--expires", text, exit_status=2).stderr)

    def test_a_version(self):
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, versioning, versioning=""))
        self.ok(self.s3.put(self.key, b"newer"))
        self.assertEqual(download(self.shared_url(self.key, "--version-id", "null", name="root")),
                         (b"data", 200))

    def test_the_cluster_secret_never_signs(self):
        refusal = self.share(self.key, "--secret", self.secret, name=None, exit_status=1)
        self.assertIn("never with the cluster secret", refusal.stderr)
        # The secret does not make up for an access key that may read only /other/.
        refusal = self.share(self.key, "--secret", self.secret, name="other", exit_status=1)
        self.assertIn("may not read", refusal.stderr)
        self.assertIn("Credential=cdn/", self.shared_url(self.key, "--secret", self.secret))

    def test_refusals(self):
        self.assertIn("no such object", self.share(self.bucket + "/missing", exit_status=1).stderr)
        self.assertIn("403", self.share(self.key, name="unknown", exit_status=1).stderr)
        # S3 cannot reach these keys. The first has no bucket, and a bucket's name has at most 63 characters.
        for key in ("top", "x" * 64 + "/a"):
            self.cluster.run_larder("put", "--secret", self.secret, key, data=b"x")
            self.assertIn("in no bucket", self.share(key, exit_status=1).stderr)

    def test_an_endpoint_behind_a_proxy(self):
        shared = self.share(self.key, "--endpoint", "HTTP://Files.Example:80/")
        url = shared.stdout.rstrip("\n")
        self.assertTrue(url.startswith(f"http://files.example{self.key}?"), url)
        self.assertEqual(shared.stderr, "")
        self.assertEqual(download(url, "--connect-to", f"::127.0.0.1:{self.s3.port}"), (b"data", 200))
        for endpoint in ("ftp://files.example", "https://files.example/s3"):
            refusal = self.share(self.key, "--endpoint", endpoint, exit_status=1)
            self.assertIn("endpoint is invalid", refusal.stderr)


class OpenTest(S3Test):
    def test_no_credentials_and_no_endpoint(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/photos/a b", "data"), 201)

        self.assertIn("--s3 PORT", cluster.run_larder("share", "photos/a b", exit_status=1).stderr)

        shared = cluster.run_larder("share", "photos/a b", "--endpoint", "files.example:9000")
        self.assertEqual(shared.stdout, "http://files.example:9000/photos/a%20b\n")
        self.assertIn("never expires", shared.stderr)


class StoreTest(ServerTest):
    def test_the_admin_signs_on_a_machine_of_the_store(self):
        store = self.local_machine()
        # The command is given no access key, so it chooses "owner" from the store's file.
        (store / "accounts").write_text("app app-secret read\nowner owner-secret admin\n")
        store.start("a", "--credentials", "accounts")
        store.run_larder("put", "photos/a", data=b"data")
        url = store.run_larder("share", "photos/a").stdout.split()[0]
        self.assertTrue(url.startswith(store.settings["s3"]) and "Credential=owner" in url, url)
        ca = ["--cacert", store.settings["tls-ca"]] if "tls-ca" in store.settings else []
        self.assertEqual(download(url, *ca), (b"data", 200))
