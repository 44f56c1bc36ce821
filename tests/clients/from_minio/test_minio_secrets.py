"""Secret keys with spaces that arrive through mc or an import work as they do in a real MinIO."""
from harness import ClusterTest, free_port
from imported_users import ImportsUsers
from real_minio import Minio
from s3 import S3, endpoint_of
from s3_stores import ROOT

FIRST_SECRET = "open  sesame #1 100%20"
SECOND_SECRET = "two more words"


class Spaces(ImportsUsers, ClusterTest):
    def setUp(self):
        """mc gets the alias `store` for MinIO, and `larder` for larder."""
        super().setUp()
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master = self.new_cluster(**self.options("--s3", str(free_port()))).master
        larder_port = endpoint_of(self.master, account=ROOT).port
        self.minio.mc("alias", "set", "larder", f"http://127.0.0.1:{larder_port}", *ROOT)
        self.ports = {"store": self.minio.port, "larder": larder_port}

    def add_accounts_with_first_secret(self, alias, user, service_account):
        self.minio.mc("admin", "user", "add", alias, user, FIRST_SECRET)
        self.minio.mc("admin", "policy", "attach", alias, "readwrite", "--user", user)
        self.minio.mc("admin", "user", "svcacct", "add", alias, user, "--access-key", service_account,
                      "--secret-key", FIRST_SECRET)

    def assert_only_secret_works(self, alias, access_keys, valid):
        truncated = "open"
        url_encoded = FIRST_SECRET.replace(" ", "%20")
        for access_key in access_keys:
            for secret in FIRST_SECRET, SECOND_SECRET, truncated, url_encoded:
                response = S3(self.ports[alias], (access_key, secret)).get("/")
                self.expect(response, 200 if secret == valid else 403)

    def test_imported_accounts_accept_exactly_their_secret_key(self):
        self.add_accounts_with_first_secret("store", user="ann", service_account="of-ann")
        self.minio.mc("admin", "cluster", "iam", "export", "store")
        # The import itself signs with a secret key that has spaces.
        self.minio.mc("admin", "user", "add", "store", "importer", FIRST_SECRET)
        self.minio.mc("admin", "policy", "attach", "store", "consoleAdmin", "--user", "importer")
        self.source = S3(self.source.port, ("importer", FIRST_SECRET))

        # The import can be repeated.
        for _ in range(2):
            self.run_import(self.minio.dir + "/store-iam-info.zip")

        for alias in "store", "larder":
            # The imported secret keys must survive a later change to the accounts.
            self.add_accounts_with_first_secret(alias, user="bob", service_account="of-bob")
            self.assert_only_secret_works(alias, ["ann", "of-ann"], valid=FIRST_SECRET)

    def test_accounts_that_mc_adds_or_changes_accept_exactly_their_secret_key(self):
        for alias in "store", "larder":
            with self.subTest(alias):
                self.add_accounts_with_first_secret(alias, user="bob", service_account="of-bob")
                self.assert_only_secret_works(alias, ["bob", "of-bob"], valid=FIRST_SECRET)

                self.minio.mc("admin", "user", "add", alias, "bob", SECOND_SECRET)
                self.minio.mc("admin", "user", "svcacct", "edit", alias, "of-bob",
                              "--secret-key", SECOND_SECRET)
                self.assert_only_secret_works(alias, ["bob", "of-bob"], valid=SECOND_SECRET)
