"""Tests restic. It sends bodies in signed chunks over HTTP and unsigned over TLS, and it reads ranges."""
import os

from client_store import CA, MIB, ClientTest, sample, value


class Plain(ClientTest):
    def restic(self, *args):
        return self.program("restic", "--repo", "s3:%s/%s" % (self.cluster.s3_url, self.bucket),
                            "--cacert", CA.cert, "--no-cache", *args)

    def test_backup_prune_and_restore(self):
        os.environ["RESTIC_PASSWORD"] = "password"
        files = sample(20 * MIB)
        self.write("up", files)
        self.restic("init")
        self.restic("backup", "up")
        files["sizes/%d" % (20 * MIB)] = value(20 * MIB)[:9 * MIB]
        self.write("up", files)
        self.restic("backup", "up")
        self.restic("forget", "--keep-last=1", "--prune")
        self.restic("check", "--read-data")
        self.restic("restore", "latest", "--target", "down")
        self.expect_files("down/up", files)


class Tls(Plain):
    TLS = True
