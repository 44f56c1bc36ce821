"""`larder server` refuses disks that are not declared as encrypted, if the store or a variable needs that."""
from namespaces import NetworkTest
from s3_stores import DEFAULT_ENCRYPTION
from supervised import ServerTest, objects, wipe

DEMAND, DECLARED = "MINIO_KMS_AUTO_ENCRYPTION=on", "LARDER_ENCRYPTED_DISKS=on"
REFUSAL = "because a bucket has default encryption"


def encrypt_bucket(machine):
    machine.until("the bucket has default encryption",
                  lambda: machine.s3().put("/photos", DEFAULT_ENCRYPTION, encryption="").status == 200)
    machine.until("the record has that", lambda: machine.record().get("needs_encryption"))


def await_warning(machine, text):
    machine.until("the status warns", lambda: text in machine.larder("status", status=None))


class OneMachine(ServerTest):
    def test_minios_variable_stops_only_a_new_store(self):
        store = self.local_machine()
        store.env = [DEMAND]
        self.assert_refused(store, ["a"], "or remove MINIO_KMS_AUTO_ENCRYPTION", status=2)
        self.assertIn(DECLARED, store.output())
        self.assertNotIn("MINIO_KMS", store.start("a", env=[DECLARED]))
        self.assertRegex(store.larder("config"), "encrypted-disks.* on .*LARDER_ENCRYPTED_DISKS")
        status = store.larder("status")
        self.assertIn("\nencryption           every volume has declared --encrypted-disks\n", status)
        self.assertNotIn("MINIO_KMS", status)

        self.assertIn("warning: MINIO_KMS_AUTO_ENCRYPTION", store.restart("a", "--buckets", "photos"))
        await_warning(store, "does NOT encrypt")
        header = "x-amz-server-side-encryption"
        response = self.expect(store.s3().put("/photos/a", b"v", {header: "AES256"}), 200)
        self.assertIsNone(response.headers.get(header))

    def test_new_disks_need_the_declaration(self):
        store = self.local_machine()
        store.start("a", "b", "--encrypted-disks", "--buckets", "photos")
        encrypt_bucket(store)
        stored = self.fill(store, objects(3))
        store.stop()
        self.assert_refused(store, ["a", "b", "c"], REFUSAL, status=2)
        wipe(store / "a")
        self.assert_refused(store, ["b", "--replace", "a"], REFUSAL, status=2)
        store.start("b", "--replace", "a", "--encrypted-disks")
        self.await_replicas(store, "a", stored)

        store.restart("a", "b")
        await_warning(store, "default encryption of the bucket photos")
        self.expect(store.s3().delete("/photos", encryption=""), 204)
        store.until("the record follows", lambda: not store.record().get("needs_encryption"))
        self.assertIn("with 3 disks", store.restart("a", "b", "c"))


class Joining(NetworkTest):
    def test_only_default_encryption_stops_a_new_machine(self):
        first, second = self.host(), self.host()
        first.start("a", "--listen", "0.0.0.0", "--encrypted-disks", "--buckets", "photos")
        encrypt_bucket(first)
        self.copy_token(first, second)
        self.assert_refused(second, ["--token", "token", "a"], REFUSAL, status=2)
        self.expect(first.s3().delete("/photos", encryption=""), 204)
        self.assertIn("has joined the store", second.start("--token", "token", "a", env=[DEMAND]))
        await_warning(first, "does NOT encrypt the objects on the volume " + second.host)
