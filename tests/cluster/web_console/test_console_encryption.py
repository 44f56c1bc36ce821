"""A bucket's settings in the console turn its default encryption on and off."""
from access import Secret
from console import Console
from console_forms import form_in
from console_user import User, text_of
from harness import ClusterTest
from s3 import endpoint_of, with_endpoint
from store_keys import AES256, ROOT, STORE_KEY_OPTIONS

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

    def test_the_page_of_an_object_says_that_it_is_encrypted(self):
        secret = Secret().options
        cluster = self.new_cluster(**with_endpoint(*STORE_KEY_OPTIONS, *secret, volume_options=secret,
                                                   volumes=1, subvolumes=1))
        user, s3 = User(self.enterContext(Console(cluster))), endpoint_of(cluster.master, account=ROOT)
        self.expect(s3.put("/payroll"), 200)
        self.expect(s3.put("/payroll/plain", b"text"), 200)
        self.expect(s3.put("/payroll/secret", b"text", AES256), 200)

        self.assertIn("with the store's key", text_of(user.get("/object?key=/payroll/secret")))
        self.assertNotIn("Encrypted", text_of(self.expect(user.get("/object?key=/payroll/plain"), 200)))

    def test_a_store_that_cannot_encrypt_says_why(self):
        self.start_store()

        refusal = self.expect(self.open_settings().send(encrypt="on", quota="5G"), 409)

        self.assertRegex(text_of(refusal), "Could not save.*--encrypted-disks.*Failed: encryption")
        self.assertEqual(form_in(self.user, refusal, "/bucket")["encrypt"], "on")
        self.assertEqual(self.open_settings()["encrypt"], "off")
