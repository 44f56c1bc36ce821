"""Tests restic. It sends bodies in signed chunks over HTTP and unsigned over TLS, and it reads ranges."""

from client_store import CA, MIB, ClientTest, sample_files


class Plain(ClientTest):
    def restic(self, *args):
        return self.run_client("restic", "--repo", f"s3:{self.cluster.s3_url}/{self.bucket}",
                               "--cacert", CA.cert, "--no-cache", *args,
                               variables={"RESTIC_PASSWORD": "password"})

    def test_a_backup_is_restored_intact_after_pruning(self):
        files = sample_files(largest=20 * MIB)
        large_name = f"sizes/{20 * MIB}"
        self.write_files("up", files)
        self.restic("init")
        self.restic("backup", "up")

        # The second backup needs only a part of the large file, so pruning repacks it.
        files[large_name] = files[large_name][:9 * MIB]
        self.write_files("up", files)
        self.restic("backup", "up")
        self.restic("forget", "--keep-last=1", "--prune")

        self.restic("check", "--read-data")
        self.restic("restore", "latest", "--target", "down")
        self.expect_files("down/up", files)


class Tls(Plain):
    TLS = True
