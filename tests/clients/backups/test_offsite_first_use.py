"""`larder offsite` keeps a new user out of traps, and its advice works."""
import re

from client_keys import KEY, sse_c_headers
from copy_target import TargetTest, commands_of
from offsite_drill import Host, needs_rclone, new_directory
from supervised import LARDER, ServerTest


class OpenStore(TargetTest):
    def set_up_other_machine(self, directory, *options):
        """Returns the name of the new copy. All of the test's machines have the same host name."""
        output = self.offsite("setup", self.disk / directory, *options, host=self.other_machine())
        return re.search("The copy '(.*)' is set up", output)[1]

    def test_machines_with_one_host_name_get_their_own_entries(self):
        name = self.set_up_other_machine("first")

        self.assertEqual(self.set_up_other_machine("second"), name + "-2")
        self.assertIn(f"The copy '{name}-3'", self.offsite("setup", self.target))
        self.assertIn(f"The copy '{name}-3'", self.offsite("setup", self.target))

        self.assertEqual(self.set_up_other_machine("first", "--take-over"), name)
        self.assertEqual(self.set_up_other_machine("first", "--name", name), name)
        self.assertEqual(self.offsite("status", "--local").count("last succeeded"), 3)

    def test_a_missing_parent_is_refused_and_a_shared_disk_is_named(self):
        target = self.disk / "mnt/usb/copy"
        self.assert_refused_unchanged("mnt/usb does not exist", "setup", target)
        self.assertFalse((self.disk / "mnt").exists())

        target = self.store.top / "copy"
        self.assertIn("same file system as the store's disk", self.offsite("setup", target))


class SecuredStore(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = Host(self).start_store()
        self.target = new_directory(self)
        self.assertEqual(self.store.s3.put("/photos").status, 200)

    def access_keys_of_tokens(self):
        return re.findall(r"offsite-\w+", self.store.larder("key", "list"))

    def test_a_failed_setup_names_its_access_key_and_the_status_names_that_in_use(self):
        site, token = Host(self), self.store.token()
        site.larder("offsite", "setup", self.target, "--nightly", data=token)
        (in_use,) = self.access_keys_of_tokens()
        self.assertIn("access key " + in_use, site.larder("offsite", "status"))

        refusal = site.larder("offsite", "setup", site.home / "other", data=self.store.token(), exit_status=1)
        self.store.larder(*re.search("'larder (key remove .*?)'", refusal)[1].split())
        self.assertEqual(self.access_keys_of_tokens(), [in_use])

        # The job still needs its own token.
        refusal = site.larder("offsite", "setup", site.home / "other", data=token, exit_status=1)
        self.assertNotIn("key remove", refusal)

    def test_the_readme_and_the_manual_decrypt_what_a_client_has_encrypted(self):
        home = self.store.home
        (home / "key").write_bytes(KEY)
        self.assertEqual(self.store.s3.put("/photos/cat.jpg", b"secret", sse_c_headers()).status, 200)
        self.store.larder("offsite", "setup", self.target, "--nightly")

        line_of, file_of, *_, decrypt = commands_of(self.target / "README.txt")
        decrypt = decrypt.replace("larder", str(LARDER)).replace("KEYFILE", "~/key")
        self.store.run("sh", "-ec", f"cd {self.target}\n{line_of}{file_of}{decrypt}")
        self.assertEqual((home / "cat.jpg").read_bytes(), b"secret")

        self.store.larder("offsite", "restore", "--to", home / "restored")
        self.store.larder("decrypt", home / "key", home / "restored/photos/cat.jpg", "-o", home / "plain")
        self.assertEqual((home / "plain").read_bytes(), b"secret")

    @needs_rclone
    def test_a_private_ca_is_remembered_although_a_shell_names_other_cas(self):
        site = Host(self).start_store()
        self.store.define_remote("far", site.s3)
        self.store.env["RCLONE_LOW_LEVEL_RETRIES"] = "1"
        set_up = "offsite", "setup", "far:copy", "--nightly"
        self.assertIn("ca.pem in the variable SSL_CERT_FILE", self.store.larder(*set_up, exit_status=1))
        self.store.trust(site)
        self.store.larder(*set_up)

        self.store.env["SSL_CERT_FILE"] = self.store.ca
        self.store.larder("offsite", "status")
        self.store.larder(*set_up)

        # The service has no such variable, and still knows the CA after that second setup.
        del self.store.env["SSL_CERT_FILE"]
        self.store.larder("offsite", "run", "--once")
