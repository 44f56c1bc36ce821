"""Encrypted objects of awkward sizes survive a repair, erasure coding, a restore and a rebuild.

Objects are encrypted in frames of FRAME_TEXT bytes. The label is a stored header that lists the parts and
their sizes, as in "3x5242880". If the sizes do not fit into it, only the index keeps them, as
Larder-Segments, and a rebuild loses them. A multipart object is given as pairs of a part number and bytes.
"""
import os
import random

import decrypter
from ciphertexts import CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_TEXT, KEY, sse_c_headers
from coding import PAUSED, convert, files_of, labels_of, wait_labels
from command_runner import ANY
from corruption import flip_in_file
from harness import seed
from s3 import MIB, PART, texts

ERASURE_ABOVE = 64  # Only larger objects are converted to fragments.


def frame_edges(parts):
    """Returns the offsets of each part's first, second and last frame, and of the part's end."""
    edges = set()
    start = 0
    for part in parts:
        last_frame = len(part) // FRAME_TEXT * FRAME_TEXT
        edges |= {start, start + FRAME_TEXT, start + last_frame, start + len(part)}
        start += len(part)
    return edges


class Recovery(CiphertextTest):
    def setUp(self):
        self.random = random.Random(seed(1))
        # add_object() fills both dictionaries, whose keys are the objects' names.
        self.plaintexts = {}
        self.offsets_near_edges = {}
        self.cluster = self.start_sse_c_store(volumes=3, replicas=2)

    def part(self, extra):
        """Returns a part that is `extra` bytes larger than the minimum of 5 MiB."""
        return self.random.randbytes(extra) + PART

    def add_object(self, suffix, value):
        """Stores an encrypted object in the bucket, and remembers it for the checks below."""
        name = self.bucket + suffix
        plaintext = self.put_encrypted(name, value)
        self.plaintexts[name] = plaintext

        parts = [value] if isinstance(value, bytes) else [part for _, part in sorted(dict(value).items())]
        offsets = {edge + step for edge in frame_edges(parts) for step in (-1, 0, 1)}
        self.offsets_near_edges[name] = sorted(offset for offset in offsets if 0 <= offset < len(plaintext))

    def check_reads(self, ranges):
        """Lists and reads every object, and reads up to `ranges` ranges near the edges of its frames."""
        listed_sizes = texts(self.s3.get(self.bucket), "Contents/Size")
        self.assertEqual(listed_sizes, [str(len(self.plaintexts[name])) for name in sorted(self.plaintexts)])

        for name, plaintext in self.plaintexts.items():
            self.assert_same_bytes(self.ok(self.s3.get(name, sse_c_headers())).body, plaintext, name)
            self.expect(self.s3.get(name), 400)  # The encryption key is missing.

            offsets = self.offsets_near_edges[name]
            for index in self.random.sample(range(len(offsets)), min(ranges, len(offsets))):
                first = offsets[index]
                last = self.random.choice(offsets[index:index + 5])
                response = self.expect(self.get_range(name, first, last), 206)
                self.assert_same_bytes(response.body, plaintext[first:last + 1], (name, first, last))

    def check_files(self):
        """Decrypts every object's files with the independent decrypter and with `larder decrypt`."""
        for name, plaintext in self.plaintexts.items():
            files = files_of(self.cluster, name)
            paths = [file.path for file in files]
            if files[0].label == "replica":  # Each of the two tools gets another replica.
                stored = self.read(paths[0])
                command_inputs = paths[1:]
            else:  # The first two fragments have the data. The command must sort the fragments itself.
                stored = self.read(paths[0]) + self.read(paths[1])
                command_inputs = reversed(paths)

            [label] = {label_of(path) for path in paths}  # All files have the same label.
            self.assert_same_bytes(decrypter.decrypt(KEY, name, stored, label), plaintext, name)

            finished = larder_decrypt(*command_inputs)
            self.assertEqual(finished.stderr, "")
            self.assert_same_bytes(finished.stdout_bytes, plaintext, name)

    def lose_and_repair_a_file_of_each_object(self):
        self.cluster.settle()
        before = {name: files_of(self.cluster, name) for name in self.plaintexts}
        for files in before.values():
            os.remove(files[0].path)
        self.repair(self.cluster, "--settle", "1ms")
        for name, files in before.items():
            wait_labels(self.cluster, name, [file.label for file in files])

    def check_every_recovery(self, ranges):
        """Reads the objects after each kind of recovery. Returns the bytes of the backup, which is taken
        after the repairs and the conversion."""
        cluster = self.cluster
        self.check_reads(ranges)

        # A lost replica is repaired.
        self.lose_and_repair_a_file_of_each_object()
        self.check_reads(ranges)
        self.check_files()

        # The objects are converted to fragments, and a lost fragment is repaired.
        cluster.client.close()
        cluster.master.stop()
        cluster.master.argv += ["--erasure=2+1", f"--erasure-above={ERASURE_ABOVE}", *PAUSED]
        cluster.start_master()
        for name, plaintext in self.plaintexts.items():
            if len(plaintext) > ERASURE_ABOVE:
                convert(cluster, name, "2+1")
                wait_labels(cluster, name, labels_of("2+1"))
        self.lose_and_repair_a_file_of_each_object()
        self.check_reads(ranges)
        self.check_files()

        # The index is restored from a backup, and then rebuilt from the disks.
        backup, _ = self.backup(cluster)
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.repair(cluster)
        self.check_reads(ranges)
        self.rebuild_index(cluster)
        self.check_reads(ranges)
        return self.read(backup)

    def test_sizes_around_frames_and_parts_survive_every_recovery(self):
        for size in (0, 1, FRAME_TEXT - 1, FRAME_TEXT, FRAME_TEXT + 1, 2 * FRAME_TEXT,
                     self.random.randrange(16 * FRAME_TEXT, 20 * FRAME_TEXT)):
            self.add_object(f"/single-{size}", self.random.randbytes(size))
        self.add_object("/gaps", [(7, b"replaced"), (10000, b"end"), (2, self.part(extra=1)),
                                  (7, self.part(extra=FRAME_TEXT - 1))])
        self.add_object("/empty last part", [(1, PART), (2, b"")])
        self.add_object("/only an empty part", [(3, b"")])
        self.check_every_recovery(ranges=30)

    def test_sizes_that_do_not_fit_into_the_label_survive_every_recovery(self):
        # Unequal sizes and long part numbers with gaps overflow the label with only 22 parts.
        name = self.bucket + "/unequal"
        self.add_object("/unequal", [(1000 + 2 * number, self.part(extra=number)) for number in range(22)])
        label = label_of(files_of(self.cluster, name)[0].path)
        self.assertNotIn("x", label)  # An "x" would precede each size.

        backup = self.check_every_recovery(ranges=5)
        self.assertIn(b"Larder-Segments: ", backup)

        # The master has learned the sizes again, so a range no longer needs the start of the object.
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, at=100)
        response = self.expect(self.get_last_bytes(name, 9), 206)
        self.assert_same_bytes(response.body, PART[-9:])

    def test_ranges_salvage_a_corrupt_object(self):
        name = self.bucket + "/corrupt"
        value = self.put_encrypted(name, self.part(extra=1))
        self.cluster.settle()
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, at=2 * MIB)
        self.cluster.run_larder("scrub", "--wait", exit_status=ANY)

        # The command cannot decrypt, and advises ranges. Those before and after the flipped bit work.
        done = self.cluster.run_larder("get", "--salvage", name, self.cluster.path("out"), exit_status=1)
        self.assertIn("--range", done.stderr)
        self.assert_same_bytes(self.get_range(name, 0, 999999).body, value[:1000000])
        self.assert_same_bytes(self.get_range(name, 3 * MIB).body, value[3 * MIB:])
