"""Disks lose their attributes, and the index is rebuilt. No client may then get ciphertext as the object.

The label is the header Larder-Encrypted, which marks a file as ciphertext. It is kept in the file's extended
attributes and in the index. save() and put_back() preserve files together with their attributes.

Each test starts with two replicas of the encrypted object `self.name`, whose plaintext is `self.value`.
"""
import os
import pathlib

from access import file_with
from ciphertexts import CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_TEXT, sse_c_headers
from coded_recovery import put_back, save
from coding import PAUSED, content, convert, files_of, labels_of, wait_labels
from corruption import remove_attributes
from locks import versioning
from s3 import endpoint_of, texts
from waiting import wait_for

LOST_LABEL = b"has lost its label"
ACCOUNTS = "anonymous - read,write,admin\nbackup pw read,ciphertext\n"


class LostLabels(CiphertextTest):
    def setUp(self):
        self.cluster = self.start_sse_c_store("--credentials", file_with(ACCOUNTS), volumes=2, replicas=2)
        self.name = self.bucket + "/secret"
        self.value = self.put_encrypted(self.name, content(1, FRAME_TEXT + 1))

    def file_paths(self, name):
        self.cluster.settle()
        return [file.path for file in files_of(self.cluster, name)]

    def assert_refused(self, name):
        """Checks that no read succeeds: with or without the key, as ciphertext, by a copy or natively."""
        backup = endpoint_of(self.cluster.master, account=("backup", "pw"))
        self.assertIn(LOST_LABEL, self.expect(self.s3.get(name), 400).body)
        self.assertIn(LOST_LABEL, self.expect(self.s3.get(name, sse_c_headers()), 500).body)
        self.assertIn(LOST_LABEL, self.expect(backup.get(name), 400).body)
        self.assertIn(LOST_LABEL, self.s3.copy(name, name + " copy").body)
        self.assertGreaterEqual(self.cluster.get(name).status, 400)

    def assert_decrypted(self, name, value, **query):
        """Checks that a GET with the encryption key returns `value`."""
        response = self.ok(self.s3.get(name, sse_c_headers(), **query))
        self.assert_same_bytes(response.body, value)

    def findings(self):
        """Returns the problem and the key of each finding of `larder verify`, which must fail."""
        report = self.verify(self.cluster, status=1)
        return sorted((found["problem"], found["key"]) for found in report["findings"])

    def delete_and_repair_replica(self, path):
        """The repair restores the replica, but exits with 1 because the label is still a problem."""
        os.remove(path)
        self.repair(self.cluster, "--settle", "1ms", status=1)
        wait_labels(self.cluster, self.name, ["replica"] * 2)  # These "labels" are the kinds of the files.

    def test_the_objects_are_refused_until_they_are_stored_again(self):
        empty = self.bucket + "/empty"
        multipart = self.bucket + "/joined"
        plain = self.bucket + "/text"
        self.put_encrypted(empty, b"")
        self.put_encrypted(multipart, [(3, b"part")])
        self.ok(self.s3.put(plain, self.value))
        encrypted = {empty: b"", multipart: b"part", self.name: self.value}  # in the order of a listing
        for name in *encrypted, plain:
            remove_attributes(*self.file_paths(name))

        output = self.rebuild_index(self.cluster, "--allow-loss", exit_status=1)

        # The rebuild and `larder verify` report each encrypted object. The plain object is unaffected.
        self.assertEqual(output.count(LOST_LABEL), len(encrypted))
        self.assertEqual(self.findings(), [("label", name) for name in encrypted])
        self.assert_object(plain, self.value)

        # A listing still has the sizes of the plaintexts.
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Size"),
                         [str(len(value)) for value in (*encrypted.values(), self.value)])

        # Each object is refused, until it is decrypted from its file and uploaded again.
        for name, value in encrypted.items():
            self.assert_refused(name)
            decrypted = larder_decrypt(self.file_paths(name)[0]).stdout_bytes
            self.put_encrypted(name, decrypted)
            self.assert_decrypted(name, value)
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_a_label_stays_lost_until_the_original_attributes_return(self):
        kept, repaired = self.file_paths(self.name)
        original = {name: os.getxattr(kept, name) for name in os.listxattr(kept)}
        remove_attributes(kept, repaired)
        self.rebuild_index(self.cluster, "--allow-loss", exit_status=1)

        # The repaired replica is marked as having lost its label.
        self.delete_and_repair_replica(repaired)
        self.assertEqual(label_of(repaired), "lost")
        self.assert_same_bytes(larder_decrypt(repaired).stdout_bytes, self.value)

        self.rebuild_index(self.cluster, "--allow-loss", exit_status=1)
        self.assert_refused(self.name)
        self.assertEqual(self.findings(), [("label", self.name)])

        # The original attributes on one replica make the object readable again.
        remove_attributes(kept)
        for name, value in original.items():
            os.setxattr(kept, name, value)
        self.rebuild_index(self.cluster)
        self.assert_decrypted(self.name, self.value)
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_verify_reports_a_label_that_only_the_index_has_lost(self):
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        latest = self.put_encrypted(self.name, b"latest")
        paths = self.file_paths(self.name)
        original = save(files_of(self.cluster, self.name))
        remove_attributes(*paths)
        self.rebuild_index(self.cluster, "--allow-loss", exit_status=1)

        put_back(original)
        self.assertEqual(self.findings(), [("label", self.name)] * 2)  # There is one for each version.
        self.assertIn("rebuild the index", self.verify(self.cluster, status=1)["findings"][0]["detail"])

        self.rebuild_index(self.cluster)
        self.assert_decrypted(self.name, latest)
        self.assert_decrypted(self.name, self.value, versionId="null")
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_a_master_that_asks_the_volumes_for_the_metadata_refuses_the_object(self):
        paths = self.file_paths(self.name)
        stored = self.read(paths[0])
        remove_attributes(*paths)
        for path in paths:
            os.truncate(path, 0)  # The rebuild then records no metadata.
        self.assertNotIn(LOST_LABEL, self.rebuild_index(self.cluster, exit_status=1))

        # The ciphertext returns, and the master must now learn from the volumes that it has no label.
        for path in paths:
            pathlib.Path(path).write_bytes(stored)
        self.assert_refused(self.name)

    def test_ciphertext_is_not_served_if_the_index_takes_it_for_a_plain_object(self):
        """Release 1.5.0 rebuilt such indexes. This rebuild does so because it sees other bytes."""
        paths = self.file_paths(self.name)
        kept, repaired = paths
        stored = self.read(kept)
        remove_attributes(*paths)
        for path in paths:
            pathlib.Path(path).write_bytes(bytes(len(stored)))
        self.rebuild_index(self.cluster, "--allow-loss")

        # The ciphertext returns, and is not served as the plain object that the index describes.
        for path in paths:
            pathlib.Path(path).write_bytes(stored)
        self.expect(self.s3.get(self.name), 503)
        self.expect(self.s3.get(self.name, {"Range": "bytes=100-"}), 503)

        self.delete_and_repair_replica(repaired)
        self.assertEqual(label_of(repaired), "lost")
        os.remove(kept)
        self.assertGreaterEqual(self.s3.get(self.name).status, 400)

    def test_a_repair_copies_a_label_that_only_the_index_has_lost(self):
        kept, repaired = self.file_paths(self.name)
        original = save(files_of(self.cluster, self.name)[:1])
        remove_attributes(kept, repaired)
        self.rebuild_index(self.cluster, "--allow-loss", exit_status=1)

        put_back(original)
        self.delete_and_repair_replica(repaired)
        self.assertEqual(label_of(repaired), label_of(kept))

    def test_fragments_that_return_bring_their_label(self):
        cluster = self.start_sse_c_store("--erasure=2+1", "--erasure-above=64", "--grace=0", *PAUSED,
                                         volumes=3)
        self.cluster = cluster
        name = self.bucket + "/coded"
        self.put_encrypted(name, self.value)
        convert(cluster, name, "2+1")
        wait_labels(cluster, name, labels_of("2+1"))
        original = save(files_of(cluster, name))
        remove_attributes(*self.file_paths(name))
        self.rebuild_index(cluster, "--allow-loss", exit_status=1)

        # The attributes also had the manifest, which describes the fragments, so the new index lacks it.
        self.assertIn(b"fragments", self.expect(self.s3.get(name, sse_c_headers()), 503).body)

        put_back(original)
        wait_for("the master has the manifest", lambda: cluster.request("REBALANCE", name).status == 204,
                 every=0.2)
        self.expect(self.s3.get(name), 400)
        self.assert_decrypted(name, self.value)

    def test_the_label_in_the_index_is_enough_without_a_rebuild(self):
        remove_attributes(*self.file_paths(self.name))
        self.cluster.run_larder("verify")
        self.assert_decrypted(self.name, self.value)

    def test_a_plain_copy_of_ciphertext_is_served_if_one_replica_keeps_its_attributes(self):
        ciphertext = self.read(self.file_paths(self.name)[0])
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, ciphertext))

        remove_attributes(self.file_paths(copy)[0])
        self.rebuild_index(self.cluster)

        self.assert_object(copy, ciphertext)

    def test_a_plain_copy_of_ciphertext_needs_no_attributes_in_a_store_that_never_encrypted(self):
        ciphertext = self.read(self.file_paths(self.name)[0])
        self.cluster = self.start_sse_c_store()
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, ciphertext))

        remove_attributes(*self.file_paths(copy))
        self.rebuild_index(self.cluster, "--allow-loss")

        self.assert_object(copy, ciphertext)
