"""`larder follow` passes the store's CA on to rclone, which keeps the CAs that it trusted before.

`larder follow` copies a bucket to a target with rclone. Each store here has TLS with its own CA. A Host is a
home directory with an environment for commands, and perhaps a store.
"""
from kinds import succeeded
from offsite_drill import Host, needs_rclone
from supervised import ServerTest


@needs_rclone
class FollowWithTls(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = Host(self).start_store()
        self.backup = Host(self)
        self.store.larder("put", "photos/cat", "-", data="cat")

        # The backup machine reads the store with this access key, both in rclone and in `larder`.
        reader = self.store.add_key("reader", "--permissions", "read")
        access_key, secret_key = reader
        self.backup.define_remote("store", self.store.s3_as(reader))
        self.backup.env |= {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}

    def follow(self, target, *options):
        self.backup.larder("follow", "--once", "-m", self.store.server.url, *options, "store:photos", target)

    def test_the_ca_in_the_variable_suffices(self):
        self.backup.env["LARDER_TLS_CA"] = self.store.ca

        self.follow(self.backup.home / "copy")

        self.assertEqual((self.backup.home / "copy/cat").read_text(), "cat")

    def test_a_key_that_only_reads_suffices_to_move_a_file_aside(self):
        copy = self.backup.home / "copy"
        self.follow(copy, "--tls-ca", self.store.ca)
        (copy / "mine").write_text("mine")

        self.follow(copy, "--tls-ca", self.store.ca)

        self.assertEqual([file.read_text() for file in copy.glob("@larder/removed/*/mine")], ["mine"])

    def test_the_target_may_have_another_ca(self):
        site = Host(self).start_store()
        succeeded(site.s3.put("/copy"))
        self.backup.define_remote("site", site.s3)
        environment = self.backup.env

        # Each of these variables can name the target's CA for rclone.
        for variable in "SSL_CERT_FILE", "RCLONE_CA_CERT", "AWS_CA_BUNDLE":
            with self.subTest(variable):
                self.backup.env = environment | {variable: site.ca}
                self.follow(f"site:copy/{variable}", "--tls-ca", self.store.ca)

                copied = site.s3.get(f"/copy/{variable}/cat")
                self.assertEqual(copied.body, b"cat")
