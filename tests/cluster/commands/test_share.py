"""`larder share` prints URLs that curl can download from the S3 endpoint."""
from typing import NamedTuple

from access import file_with
from command_runner import run_command
from harness import Cluster
from s3 import S3Test, with_endpoint
from supervised import ServerTest
from waiting import wait_for


class Download(NamedTuple):
    body: bytes
    status: int


def download(url, *options):
    """Fetches a URL with curl, which like a browser removes dots from the path."""
    printed = run_command("curl", "-qsS", "--noproxy", "*", "--max-time", "60", "--write-out", "%{http_code}",
                          *options, url).stdout_bytes
    return Download(body=printed[:-3], status=int(printed[-3:]))  # The status follows the body.


class SecuredTest(S3Test):
    """Each test has a new bucket with the object `self.key`, whose content is "data"."""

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

    def share(self, *args, access_key="cdn", **options):
        """Runs `larder share` with the named access key. It must print a URL exactly if it succeeds."""
        account = ["--credentials", file_with(access_key + " secret\n")] if access_key else []
        finished = self.cluster.run_larder("share", *account, *args, **options)
        self.assertEqual(bool(finished.stdout), finished.exit_status == 0, finished)
        return finished

    def shared_url(self, *args, **options):
        return self.share(*args, **options).stdout.rstrip("\n")

    def test_an_object_with_any_name_can_be_shared(self):
        for name in ("a b+c", "'\"<&>?#[1]", "100%41", "日本語/ü", "x//y/", "x/../y", "../x", "x/.", ".."):
            self.ok(self.s3.put(f"{self.bucket}/{name}", name.encode()))
            shared = self.share(f"s3:/{self.bucket}/{name}")
            url = shared.stdout.rstrip("\n")
            self.assertRegex(url, r"^[\w:/.~%?&=-]+$")
            self.assertEqual(download(url), (name.encode(), 200))

    def test_the_command_warns_that_a_loopback_url_works_only_on_this_machine(self):
        self.assertIn("loopback", self.share(self.key).stderr)

    def test_the_url_allows_only_that_download(self):
        url = self.shared_url(self.key, "--expires", "7d", access_key="root")

        self.assertIn(f"X-Amz-Expires={7 * 24 * 3600}&", url)
        self.assertEqual(download(url), (b"data", 200))
        self.assertEqual(download(url, "-X", "DELETE").status, 403)
        self.assertEqual(download(url.replace("/a?", "/b?")).status, 403)

    def test_the_expiry_may_be_given_in_words(self):
        url = self.shared_url(self.key, "--expires", "in 2 hours")

        self.assertIn(f"Expires={2 * 3600}&", url)

    def test_a_number_from_60_on_means_seconds(self):
        self.assertIn("Expires=60&", self.shared_url(self.key, "--expires", "60"))

    def test_the_url_expires(self):
        url = self.shared_url(self.key, "--expires", "1s")

        wait_for("the URL expires", lambda: download(url).status == 403, every=0.5)

    def test_an_expiry_must_be_between_a_second_and_ten_years(self):
        reasons = {"3654d": "10 years", "9999999d": "10 years", "0s": "second", "7": "no unit",
                   "59": "no unit", "1y6m": "months", "soon": "soon"}
        for expiry, reason in reasons.items():
            with self.subTest(expiry):
                refusal = self.share(self.key, "--expires", expiry, exit_status=2)
                self.assertIn(reason, refusal.stderr)

    def test_an_old_version_can_be_shared(self):
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, versioning, versioning=""))
        self.ok(self.s3.put(self.key, b"newer"))

        # The version "null" was written before versioning was enabled.
        url = self.shared_url(self.key, "--version-id", "null", access_key="root")

        self.assertEqual(download(url), (b"data", 200))

    def test_the_cluster_secret_never_signs(self):
        refusal = self.share(self.key, "--secret", self.secret, access_key=None, exit_status=1)
        self.assertIn("never with the cluster secret", refusal.stderr)
        # The secret does not make up for an access key that may read only /other/.
        refusal = self.share(self.key, "--secret", self.secret, access_key="other", exit_status=1)
        self.assertIn("may not read", refusal.stderr)
        self.assertIn("Credential=cdn/", self.shared_url(self.key, "--secret", self.secret))

    def test_a_missing_object_is_refused(self):
        refusal = self.share(self.bucket + "/missing", exit_status=1)

        self.assertIn("no such object", refusal.stderr)

    def test_an_unknown_access_key_is_refused(self):
        refusal = self.share(self.key, access_key="unknown", exit_status=1)

        self.assertIn("403", refusal.stderr)

    def test_a_key_that_s3_cannot_reach_is_refused(self):
        # The first key has no bucket, and a bucket's name has at most 63 characters.
        for key in ("top", "x" * 64 + "/a"):
            self.cluster.run_larder("put", "--secret", self.secret, key, data=b"x")
            refusal = self.share(key, exit_status=1)
            self.assertIn("in no bucket", refusal.stderr)

    def test_the_url_can_name_the_endpoint_of_a_proxy(self):
        shared = self.share(self.key, "--endpoint", "HTTP://Files.Example:80/")
        url = shared.stdout.rstrip("\n")
        self.assertTrue(url.startswith(f"http://files.example{self.key}?"), url)
        self.assertEqual(shared.stderr, "")
        self.assertEqual(download(url, "--connect-to", f"::127.0.0.1:{self.s3.port}"), (b"data", 200))

    def test_an_endpoint_with_another_scheme_or_a_path_is_refused(self):
        for endpoint in ("ftp://files.example", "https://files.example/s3"):
            refusal = self.share(self.key, "--endpoint", endpoint, exit_status=1)
            self.assertIn("endpoint is invalid", refusal.stderr)


class OpenTest(S3Test):
    """The store has neither access keys nor an S3 endpoint."""

    def setUp(self):
        self.store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(self.store.put("/photos/a b", "data"), 201)

    def test_the_command_advises_to_enable_s3(self):
        refusal = self.store.run_larder("share", "photos/a b", exit_status=1)

        self.assertIn("--s3 PORT", refusal.stderr)

    def test_with_a_given_endpoint_the_url_is_unsigned_and_never_expires(self):
        shared = self.store.run_larder("share", "photos/a b", "--endpoint", "files.example:9000")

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

        self.assertTrue(url.startswith(store.settings["s3"]), url)
        self.assertIn("Credential=owner", url)
        ca = ["--cacert", store.settings["tls-ca"]] if "tls-ca" in store.settings else []
        self.assertEqual(download(url, *ca), (b"data", 200))
