"""Secret keys with spaces that arrive through mc or an import work as they do in a real MinIO."""
from harness import ClusterTest, free_port
from imported_users import ImportsUsers
from real_minio import Minio
from s3 import S3, endpoint_of
from s3_stores import ROOT

FIRST, SECOND = "open  sesame #1 100%20", "two more words"


class Spaces(ImportsUsers, ClusterTest):
    def add_accounts(self, alias, user, service):
        self.minio.mc("admin", "user", "add", alias, user, FIRST)
        self.minio.mc("admin", "policy", "attach", alias, "readwrite", "--user", user)
        self.minio.mc("admin", "user", "svcacct", "add", alias, user, "--access-key", service,
                      "--secret-key", FIRST)

    def assert_secret(self, port, names, valid):
        """Checks that only `valid` works, and neither a truncated nor a URL-encoded form of FIRST."""
        for name in names:
            for secret in FIRST, SECOND, "open", FIRST.replace(" ", "%20"):
                self.expect(S3(port, (name, secret)).get("/"), 200 if secret == valid else 403)

    def test_mc_and_the_import(self):
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master = self.new_cluster(**self.options("--s3", str(free_port()))).master
        ours = endpoint_of(self.master, account=ROOT).port
        self.minio.mc("alias", "set", "larder", f"http://127.0.0.1:{ours}", *ROOT)

        self.add_accounts("store", "ann", "of-ann")
        self.minio.mc("admin", "cluster", "iam", "export", "store")
        # The import itself signs with a secret key that has spaces, and can be repeated.
        self.minio.mc("admin", "user", "add", "store", "importer", FIRST)
        self.minio.mc("admin", "policy", "attach", "store", "consoleAdmin", "--user", "importer")
        self.source = S3(self.source.port, ("importer", FIRST))
        for _ in range(2):
            self.run_import(self.minio.dir + "/store-iam-info.zip")

        # On both stores, imported and new accounts accept exactly their own secret key.
        for alias, port in ("store", self.source.port), ("larder", ours):
            self.add_accounts(alias, "bob", "of-bob")
            self.assert_secret(port, ("ann", "of-ann", "bob", "of-bob"), FIRST)
            self.minio.mc("admin", "user", "add", alias, "bob", SECOND)
            self.minio.mc("admin", "user", "svcacct", "edit", alias, "of-bob", "--secret-key", SECOND)
            self.assert_secret(port, ("bob", "of-bob"), SECOND)
