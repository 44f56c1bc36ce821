"""Disks lose their attributes, and the index is rebuilt. No client may then get ciphertext as the object.

The label is the header Larder-Encrypted, which marks a file as ciphertext. It is kept in the file's extended
attributes and in the index. remove_attributes() removes those attributes, save() and put_back() preserve files with them,
and rebuild() replaces the index with what the disks show. status=1 expects a command to report a problem.
wait_labels() is unrelated: it waits for an object's replicas or fragments.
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
        self.cluster = self.keyed_store("--credentials", file_with(ACCOUNTS), volumes=2, replicas=2)
        self.name = self.bucket + "/secret"
        self.value = self.put_keyed(self.name, content(1, FRAME_TEXT + 1))

    def paths(self, name):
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

    def findings(self):
        return sorted((found["problem"], found["key"]) for found in self.verify(self.cluster, 1)["findings"])

    def test_the_objects_are_refused_until_they_are_stored_again(self):
        others = {self.bucket + "/empty": b"", self.bucket + "/joined": [(3, b"part")]}
        values = {name: self.put_keyed(name, value) for name, value in others.items()}
        values[self.name] = self.value
        plain = self.bucket + "/text"
        self.ok(self.s3.put(plain, self.value))
        for name in *values, plain:
            remove_attributes(*self.paths(name))

        self.assertEqual(self.rebuild(self.cluster, status=1).count(LOST_LABEL), len(values))
        self.assertEqual(self.findings(), [("label", name) for name in values])
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Size"),
                         [str(len(value)) for value in (*values.values(), self.value)])
        self.assert_object(plain, self.value)

        # Each object is refused, until it is decrypted from its file and uploaded again.
        for name, value in values.items():
            self.assert_refused(name)
            self.put_keyed(name, larder_decrypt(self.paths(name)[0]).stdout)
            self.assert_same_bytes(self.ok(self.s3.get(name, sse_c_headers())).body, value)
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_a_label_stays_lost_until_the_original_attributes_return(self):
        kept, repaired = self.paths(self.name)
        original = {name: os.getxattr(kept, name) for name in os.listxattr(kept)}
        remove_attributes(kept, repaired)
        self.rebuild(self.cluster, status=1)

        # The repaired replica is marked as having lost its label.
        os.remove(repaired)
        self.repair(self.cluster, "--settle", "1ms", status=1)
        wait_labels(self.cluster, self.name, ["replica"] * 2)
        self.assertEqual(label_of(repaired), "lost")
        self.assert_same_bytes(larder_decrypt(repaired).stdout, self.value)

        self.rebuild(self.cluster, status=1)
        self.assert_refused(self.name)
        self.assertEqual(self.findings(), [("label", self.name)])

        # The original attributes on one replica make the object readable again.
        remove_attributes(kept)
        for name, value in original.items():
            os.setxattr(kept, name, value)
        self.rebuild(self.cluster)
        self.assert_same_bytes(self.ok(self.s3.get(self.name, sse_c_headers())).body, self.value)
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_verify_reports_a_label_that_only_the_index_has_lost(self):
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        latest = self.put_keyed(self.name, b"latest")
        paths = self.paths(self.name)
        original = save(files_of(self.cluster, self.name))
        remove_attributes(*paths)
        self.rebuild(self.cluster, status=1)

        put_back(original)
        self.assertEqual(self.findings(), [("label", self.name)] * 2)  # There is one for each version.
        self.assertIn("rebuild the index", self.verify(self.cluster, 1)["findings"][0]["detail"])

        self.rebuild(self.cluster)
        self.assert_same_bytes(self.ok(self.s3.get(self.name, sse_c_headers())).body, latest)
        self.assert_same_bytes(self.ok(self.s3.get(self.name, sse_c_headers(), versionId="null")).body, self.value)
        self.assertTrue(self.verify(self.cluster)["ok"])

    def test_a_master_that_asks_the_volumes_for_the_metadata(self):
        paths = self.paths(self.name)
        stored = self.read(paths[0])
        remove_attributes(*paths)
        for path in paths:
            os.truncate(path, 0)  # The rebuild then records no metadata.
        self.assertNotIn(LOST_LABEL, self.rebuild(self.cluster, status=1))

        # The ciphertext returns, and the master must now learn from the volumes that it has no label.
        for path in paths:
            pathlib.Path(path).write_bytes(stored)
        self.assert_refused(self.name)

    def test_an_index_that_takes_the_ciphertext_for_a_plain_object(self):
        """Release 1.5.0 rebuilt such indexes. This rebuild does so because it sees other bytes."""
        kept, repaired = paths = self.paths(self.name)
        stored = self.read(kept)
        remove_attributes(*paths)
        for path in paths:
            pathlib.Path(path).write_bytes(bytes(len(stored)))
        self.rebuild(self.cluster)
        for path in paths:
            pathlib.Path(path).write_bytes(stored)
        self.expect(self.s3.get(self.name), 503)
        self.expect(self.s3.get(self.name, {"Range": "bytes=100-"}), 503)

        os.remove(repaired)
        self.repair(self.cluster, "--settle", "1ms", status=1)
        wait_labels(self.cluster, self.name, ["replica"] * 2)
        self.assertEqual(label_of(repaired), "lost")
        os.remove(kept)
        self.assertGreaterEqual(self.s3.get(self.name).status, 400)

    def test_a_repair_copies_a_label_that_only_the_index_has_lost(self):
        kept, repaired = self.paths(self.name)
        original = save(files_of(self.cluster, self.name)[:1])
        remove_attributes(kept, repaired)
        self.rebuild(self.cluster, status=1)

        put_back(original)
        os.remove(repaired)
        self.repair(self.cluster, "--settle", "1ms", status=1)
        wait_labels(self.cluster, self.name, ["replica"] * 2)
        self.assertEqual(label_of(repaired), label_of(kept))

    def test_fragments_that_return_bring_their_label(self):
        cluster = self.cluster = self.keyed_store("--erasure=2+1", "--erasure-above=64", "--grace=0", *PAUSED,
                                                  volumes=3)
        name = self.bucket + "/coded"
        self.put_keyed(name, self.value)
        convert(cluster, name, "2+1")
        wait_labels(cluster, name, labels_of("2+1"))
        original = save(files_of(cluster, name))
        remove_attributes(*self.paths(name))
        self.rebuild(cluster, status=1)

        # The attributes also had the manifest, which describes the fragments, so the new index lacks it.
        self.assertIn(b"fragments", self.expect(self.s3.get(name, sse_c_headers()), 503).body)

        put_back(original)
        wait_for("the master has the manifest", lambda: cluster.request("REBALANCE", name).status == 204,
                 every=0.2)
        self.expect(self.s3.get(name), 400)
        self.assert_same_bytes(self.ok(self.s3.get(name, sse_c_headers())).body, self.value)

    def test_the_label_in_the_index_is_enough_without_a_rebuild(self):
        remove_attributes(*self.paths(self.name))
        self.cluster.run_larder("verify")
        self.assert_same_bytes(self.ok(self.s3.get(self.name, sse_c_headers())).body, self.value)

    def test_a_plain_object_that_looks_like_ciphertext(self):
        # A plain object has the bytes of ciphertext. One replica keeps its attributes, which show that.
        stored = self.read(self.paths(self.name)[0])
        self.ok(self.s3.put(self.bucket + "/copy", stored))
        remove_attributes(self.paths(self.bucket + "/copy")[0])
        self.rebuild(self.cluster)
        self.assert_object(self.bucket + "/copy", stored)

        # A store whose disks have never had an encrypted object needs no attributes for that.
        self.cluster = self.keyed_store()
        self.ok(self.s3.put(self.bucket + "/copy", stored))
        remove_attributes(*self.paths(self.bucket + "/copy"))
        self.rebuild(self.cluster)
        self.assert_object(self.bucket + "/copy", stored)
