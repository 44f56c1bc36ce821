"""`larder server` refuses disks that are not declared as encrypted, if the store or a variable needs that.

larder does not encrypt disks itself. With --encrypted-disks, the operator declares that they are encrypted.
Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path.
record() reads members.json, in which a machine remembers its store, disks and volumes.
"""
from command_runner import ANY
from namespaces import NetworkTest
from s3_stores import DEFAULT_ENCRYPTION
from supervised import ServerTest, objects, wipe
from waiting import wait_for

AUTO_ENCRYPTION = "MINIO_KMS_AUTO_ENCRYPTION=on"  # With this variable, MinIO encrypts every object.
DECLARED = "LARDER_ENCRYPTED_DISKS=on"  # With this one, the operator says that the disks are encrypted.
REFUSAL = "because a bucket has default encryption"


def encrypt_bucket(machine):
    """Gives the bucket "photos" default encryption, and waits until the machine has recorded that."""
    wait_for("the bucket has default encryption",
             lambda: machine.s3().put("/photos", DEFAULT_ENCRYPTION, encryption="").status == 200,
             every=0.1, ignoring=OSError)
    wait_for("the machine's record says that it needs encryption",
             lambda: machine.record().get("needs_encryption"), ignoring=OSError)


def await_warning(machine, text):
    wait_for("the status warns", lambda: text in machine.run_larder("status", exit_status=ANY).stdout,
             every=0.1)


class OneMachine(ServerTest):
    def test_minios_variable_stops_only_a_new_store(self):
        store = self.local_machine()
        store.env = [AUTO_ENCRYPTION]
        self.assert_refused(store, ["a"], "or remove MINIO_KMS_AUTO_ENCRYPTION", status=2)
        self.assertIn(DECLARED, store.output())

        # With the declaration, the store is created without a warning.
        self.assertNotIn("MINIO_KMS", store.start("a", env=[DECLARED]))
        self.assertRegex(store.run_larder("config").stdout, "encrypted-disks.* on .*LARDER_ENCRYPTED_DISKS")
        status = store.run_larder("status")
        self.assertIn("\nencryption           every volume has declared --encrypted-disks\n", status.stdout)
        self.assertNotIn("MINIO_KMS", status.output)

        # Without it, the existing store starts, but warns, and does not claim to encrypt.
        self.assertIn("warning: MINIO_KMS_AUTO_ENCRYPTION", store.restart("a", "--buckets", "photos"))
        await_warning(store, "does NOT encrypt")
        header = "x-amz-server-side-encryption"
        self.expect(store.s3().put("/photos/a", b"v", {header: "AES256"}), 501)

        # One variable accepts such an upload, which is still not confirmed.
        store.stop()
        store.start("a", env=["LARDER_ALLOW_UNENCRYPTED=on"])
        response = self.expect(store.s3().put("/photos/a", b"v", {header: "AES256"}), 200)
        self.assertIsNone(response.headers.get(header))

    def test_new_disks_need_the_declaration(self):
        store = self.local_machine()
        store.start("a", "b", "--encrypted-disks", "--buckets", "photos")
        encrypt_bucket(store)
        stored = self.fill(store, objects(3))
        store.stop()

        # Neither an added disk nor a replacement is accepted without the declaration.
        self.assert_refused(store, ["a", "b", "c"], REFUSAL, status=2)
        wipe(store / "a")
        self.assert_refused(store, ["b", "--replace", "a"], REFUSAL, status=2)
        store.start("b", "--replace", "a", "--encrypted-disks")
        self.await_replicas(store, "a", stored)

        # The known disks only get a warning.
        store.restart("a", "b")
        await_warning(store, "default encryption of the bucket photos")

        # Without default encryption, a disk may be added again.
        self.expect(store.s3().delete("/photos", encryption=""), 204)
        wait_for("the record follows", lambda: not store.record().get("needs_encryption"), ignoring=OSError)
        self.assertIn("with 3 disks", store.restart("a", "b", "c"))


class Joining(NetworkTest):
    def test_only_default_encryption_stops_a_new_machine(self):
        first = self.host()
        second = self.host()
        first.start("a", "--listen", "0.0.0.0", "--encrypted-disks", "--buckets", "photos")
        encrypt_bucket(first)
        self.copy_token(first, second)
        self.assert_refused(second, ["--token", "token", "a"], REFUSAL, status=2)

        # Without default encryption, the machine joins with a warning, despite MinIO's variable.
        self.expect(first.s3().delete("/photos", encryption=""), 204)
        banner = second.start("--token", "token", "a", env=[AUTO_ENCRYPTION])
        self.assertIn("has joined the store", banner)
        await_warning(first, "does NOT encrypt the objects on the volume " + second.host)
