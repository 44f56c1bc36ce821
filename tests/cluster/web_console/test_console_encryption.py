"""A bucket's settings in the console turn its default encryption on and off."""
from console import Console
from console_forms import form_in
from console_user import User, text_of
from harness import ClusterTest
from s3 import endpoint_of, with_endpoint

PAGE = "/bucket?prefix=/payroll/"
WARNING = ("Encrypts new objects with the store's key, unless larder relies on encrypted disks. Objects "
           "with that key are lost if you lose both the root password and the system disks.")


class EncryptionTest(ClusterTest):
    def start_store(self, *volume_options):
        cluster = self.new_cluster(**with_endpoint(volumes=1, subvolumes=1, volume_options=volume_options))
        self.user = User(self.enterContext(Console(cluster)))
        self.s3 = endpoint_of(cluster.master)
        self.expect(self.s3.put("/payroll"), 200)

    def open_settings(self):
        return form_in(self.user, self.user.get(PAGE), "/bucket")

    def test_default_encryption_is_turned_on_and_off(self):
        self.start_store("--encrypted-disks")
        self.assertIn(WARNING, text_of(self.user.get(PAGE)))
        self.assertEqual(self.open_settings()["encrypt"], "off")

        self.expect(self.open_settings().send(encrypt="on"), 303)
        self.assertIn(b"<SSEAlgorithm>AES256<", self.s3.get("/payroll", encryption="").body)
        self.assertEqual(self.open_settings()["encrypt"], "on")

        self.expect(self.open_settings().send(encrypt="off"), 303)
        self.assertEqual(self.open_settings()["encrypt"], "off")

    def test_a_store_that_cannot_encrypt_says_why(self):
        self.start_store()

        refusal = self.expect(self.open_settings().send(encrypt="on", quota="5G"), 409)

        self.assertRegex(text_of(refusal), "Could not save.*--encrypted-disks.*Failed: encryption")
        self.assertEqual(form_in(self.user, refusal, "/bucket")["encrypt"], "on")
        self.assertEqual(self.open_settings()["encrypt"], "off")
