"""Tests restic. It sends bodies in signed chunks over HTTP and unsigned over TLS, and it reads ranges."""
import os

from client_store import CA, MIB, ClientTest, random_bytes, sample_files


class Plain(ClientTest):
    def restic(self, *args, **options):
        return self.run_client("restic", "--repo", "s3:%s/%s" % (self.cluster.s3_url, self.bucket),
                               "--cacert", CA.cert, "--no-cache", *args, **options)

    def test_backup_prune_and_restore(self):
        os.environ["RESTIC_PASSWORD"] = "password"
        files = sample_files(20 * MIB)
        self.write_files("up", files)
        self.restic("init")
        self.restic("backup", "up")

        # The second backup needs only a part of the large file, so pruning repacks it.
        files["sizes/%d" % (20 * MIB)] = random_bytes(20 * MIB)[:9 * MIB]
        self.write_files("up", files)
        self.restic("backup", "up")
        self.restic("forget", "--keep-last=1", "--prune")

        self.restic("check", "--read-data")
        self.restic("restore", "latest", "--target", "down")
        self.expect_files("down/up", files)


class Tls(Plain):
    TLS = True
