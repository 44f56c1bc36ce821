"""`larder share` prints URLs that curl can download from the S3 endpoint."""
import subprocess

from access import file_with
from harness import Cluster
from s3 import S3Test, with_endpoint
from supervised import ServerTest
from waiting import wait_for


def download(url, *options):
    """Returns the body and the status. Like a browser, curl removes dots from the path."""
    done = subprocess.run(["curl", "-qsS", "--noproxy", "*", "-m", "60", "-w", "%{http_code}", *options, url],
                          stdout=subprocess.PIPE, check=True)
    return done.stdout[:-3], int(done.stdout[-3:])


class SecuredTest(S3Test):
    @classmethod
    def setUpClass(cls):
        accounts = file_with("root secret admin\ncdn secret download\nother secret read /other/\n")
        cls.secret = file_with("a cluster secret that is long enough\n")
        cls.cluster = Cluster(**with_endpoint("--credentials", accounts, "--secret", cls.secret, volumes=1,
                                              volume_options=["--secret", cls.secret]))

    def setUp(self):
        self.enter(self.cluster.master, account=("root", "secret"))
        self.key = self.bucket + "/a"
        self.ok(self.s3.put(self.key, b"data"))

    def share(self, *args, name="cdn", status=0):
        """Returns the URL, or the errors if the command is expected to fail."""
        account = ["--credentials", file_with(name + " secret\n")] if name else []
        done = self.cluster.larder("share", *account, *args)
        self.assertEqual((done.returncode, bool(done.stdout)), (status, not status), done)
        self.warnings = done.stderr.decode()
        return self.warnings if status else done.stdout.decode().rstrip("\n")

    def test_any_name(self):
        for name in ("a b+c", "'\"<&>?#[1]", "100%41", "日本語/ü", "x//y/", "x/../y", "../x", "x/.", ".."):
            self.ok(self.s3.put(f"{self.bucket}/{name}", name.encode()))
            url = self.share(f"s3:/{self.bucket}/{name}")
            self.assertRegex(url, r"^[\w:/.~%?&=-]+$")
            self.assertEqual(download(url), (name.encode(), 200))
        self.assertIn("loopback", self.warnings)

    def test_the_url_allows_only_that_download_until_it_expires(self):
        url = self.share(self.key, "--expires", "7d", name="root")
        self.assertIn("X-Amz-Expires=604800&", url)
        self.assertEqual(download(url), (b"data", 200))
        self.assertEqual(download(url, "-X", "DELETE")[1], 403)
        self.assertEqual(download(url.replace("/a?", "/b?"))[1], 403)
        self.assertIn("Expires=7200&", self.share(self.key, "--expires", "in 2 hours"))
        url = self.share(self.key, "--expires", "1s")
        wait_for("the URL expires", lambda: download(url)[1] == 403, every=0.5)
        for text, cause in (("7d1s", "7 days"), ("9999999d", "7 days"), ("0", "second"), ("soon", "soon")):
            self.assertIn(cause, self.share(self.key, "--expires", text, status=2))

    def test_a_version(self):
        self.ok(self.s3.put(self.bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                    b"</VersioningConfiguration>", versioning=""))
        self.ok(self.s3.put(self.key, b"newer"))
        self.assertEqual(download(self.share(self.key, "--version-id", "null", name="root")), (b"data", 200))

    def test_the_cluster_secret_never_signs(self):
        self.assertIn("never with the cluster secret",
                      self.share(self.key, "--secret", self.secret, name=None, status=1))
        self.assertIn("may not read", self.share(self.key, "--secret", self.secret, name="other", status=1))
        self.assertIn("Credential=cdn/", self.share(self.key, "--secret", self.secret))

    def test_refusals(self):
        self.assertIn("no such object", self.share(self.bucket + "/missing", status=1))
        self.assertIn("403", self.share(self.key, name="unknown", status=1))
        for key in ("top", "x" * 64 + "/a"):
            self.cluster.larder("put", "--secret", self.secret, key, data=b"x").check_returncode()
            self.assertIn("in no bucket", self.share(key, status=1))

    def test_an_endpoint_behind_a_proxy(self):
        url = self.share(self.key, "--endpoint", "HTTP://Files.Example:80/")
        self.assertTrue(url.startswith(f"http://files.example{self.key}?"), url)
        self.assertEqual(self.warnings, "")
        self.assertEqual(download(url, "--connect-to", f"::127.0.0.1:{self.s3.port}"), (b"data", 200))
        for endpoint in ("ftp://files.example", "https://files.example/s3"):
            self.assertIn("endpoint is invalid", self.share(self.key, "--endpoint", endpoint, status=1))


class OpenTest(S3Test):
    def test_no_credentials_and_no_endpoint(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/photos/a b", "data"), 201)
        done = c.larder("share", "photos/a b")
        self.assertEqual((done.returncode, b"--s3 PORT" in done.stderr), (1, True), done)
        done = c.larder("share", "photos/a b", "--endpoint", "files.example:9000")
        self.assertEqual((done.stdout, b"never expires" in done.stderr),
                         (b"http://files.example:9000/photos/a%20b\n", True), done)


class StoreTest(ServerTest):
    def test_the_admin_signs_on_a_machine_of_the_store(self):
        store = self.local_machine()
        (store / "accounts").write_text("app app-secret read\nowner owner-secret admin\n")
        store.start("a", "--credentials", "accounts")
        store.larder("put", "photos/a", data=b"data")
        url = store.larder("share", "photos/a").split()[0]
        self.assertTrue(url.startswith(store.settings["s3"]) and "Credential=owner" in url, url)
        ca = ["--cacert", store.settings["tls-ca"]] if "tls-ca" in store.settings else []
        self.assertEqual(download(url, *ca), (b"data", 200))
