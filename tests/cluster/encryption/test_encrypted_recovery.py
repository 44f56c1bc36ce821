"""Encrypted objects of awkward sizes survive a repair, erasure coding, a restore and a rebuild.

Objects are encrypted in frames of FRAME_TEXT bytes. The label is a stored header that lists the parts and
their sizes, as in "3x5242880". If the sizes do not fit into it, only the index keeps them, as
Larder-Segments, and a rebuild loses them. A multipart object is given as pairs of a part number and bytes.
"""
import itertools
import os
import random

import decrypter
from ciphertexts import CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_TEXT, KEY, sse_c_headers
from coding import PAUSED, convert, files_of, labels_of, wait_labels
from command_runner import ANY
from corruption import flip_in_file
from harness import seed
from s3 import PART, texts


class Recovery(CiphertextTest):
    def setUp(self):
        self.random, self.objects = random.Random(seed(1)), {}
        self.cluster = self.keyed_store(volumes=3, replicas=2)

    def part(self, extra):
        """Returns a part that is `extra` bytes larger than the minimum of 5 MiB."""
        return self.random.randbytes(extra) + PART

    def add_object(self, name, value):
        """Remembers the text, and the offsets of each part's first, second and last frame."""
        parts = [value] if isinstance(value, bytes) else [part for _, part in sorted(dict(value).items())]
        edges = {start + offset
                 for start, part in zip(itertools.accumulate(map(len, parts), initial=0), parts)
                 for offset in (0, FRAME_TEXT, len(part) // FRAME_TEXT * FRAME_TEXT, len(part))}
        self.objects[self.bucket + name] = self.put_keyed(self.bucket + name, value), sorted(edges)

    def check_reads(self, ranges):
        """Lists and reads every object, and reads up to `ranges` ranges near the edges of its frames."""
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Size"),
                         [str(len(self.objects[name][0])) for name in sorted(self.objects)])
        for name, (value, edges) in self.objects.items():
            self.assert_same_bytes(self.ok(self.s3.get(name, sse_c_headers())).body, value, name)
            self.expect(self.s3.get(name), 400)  # The encryption key is missing.
            near = sorted({offset + step for offset in edges
                           for step in (-1, 0, 1) if 0 <= offset + step < len(value)})
            for index in self.random.sample(range(len(near)), min(ranges, len(near))):
                first, last = near[index], self.random.choice(near[index:index + 5])
                self.assert_same_bytes(self.expect(self.get_range(name, first, last), 206).body, value[first:last + 1],
                                       (name, first, last))

    def check_files(self):
        """Decrypts every object's files with the independent decrypter and with `larder decrypt`."""
        for name, (value, _) in self.objects.items():
            files = files_of(self.cluster, name)
            paths, is_coded = [file.path for file in files], files[0].label != "replica"
            stored = b"".join(map(self.read, paths[:2 if is_coded else 1]))
            (label,) = set(map(label_of, paths))
            self.assert_same_bytes(decrypter.decrypt(KEY, name, stored, label), value, name)
            done = larder_decrypt(*(reversed(paths) if is_coded else paths[1:]))
            self.assertEqual((done.returncode, done.stderr), (0, b""))
            self.assert_same_bytes(done.stdout, value, name)

    def lose_and_repair(self):
        self.cluster.settle()
        before = {name: files_of(self.cluster, name) for name in self.objects}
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
        self.lose_and_repair()
        self.check_reads(ranges)
        self.check_files()

        # The objects are converted to fragments, and a lost fragment is repaired.
        cluster.client.close()
        cluster.master.stop()
        cluster.master.argv += ["--erasure=2+1", "--erasure-above=64", *PAUSED]
        cluster.start_master()
        for name, (value, _) in self.objects.items():
            if len(value) > 64:
                convert(cluster, name, "2+1")
                wait_labels(cluster, name, labels_of("2+1"))
        self.lose_and_repair()
        self.check_reads(ranges)
        self.check_files()

        # The index is restored from a backup, and then rebuilt from the disks.
        backup = self.backup(cluster)[0]
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.repair(cluster)
        self.check_reads(ranges)
        self.rebuild(cluster)
        self.check_reads(ranges)
        return self.read(backup)

    def test_sizes_around_frames_and_parts(self):
        for size in (0, 1, FRAME_TEXT - 1, FRAME_TEXT, FRAME_TEXT + 1, 2 * FRAME_TEXT,
                     self.random.randrange(16 * FRAME_TEXT, 20 * FRAME_TEXT)):
            self.add_object(f"/single-{size}", self.random.randbytes(size))
        self.add_object("/gaps", [(7, b"replaced"), (10000, b"end"), (2, self.part(1)),
                                  (7, self.part(FRAME_TEXT - 1))])
        self.add_object("/empty last part", [(1, PART), (2, b"")])
        self.add_object("/only an empty part", [(3, b"")])
        self.check_every_recovery(ranges=30)

    def test_sizes_that_do_not_fit_into_the_label(self):
        """Long part numbers with gaps fill the label with the fewest bytes."""
        self.add_object("/unequal", [(1000 + 2 * number, self.part(number)) for number in range(22)])

        # The label has no sizes, but the backup of the index does.
        self.assertNotIn("x", label_of(files_of(self.cluster, self.bucket + "/unequal")[0].path))
        self.assertIn(b"Larder-Segments: ", self.check_every_recovery(ranges=5))

        # The master has learned the sizes, so a range no longer needs the start of the object.
        name = self.bucket + "/unequal"
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, 100)
        self.assert_same_bytes(self.expect(self.get_range(name, "", 9), 206).body, PART[-9:])

    def test_ranges_salvage_a_corrupt_object(self):
        name = self.bucket + "/corrupt"
        value = self.put_keyed(name, self.part(1))
        self.cluster.settle()
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, 2 << 20)
        self.cluster.run_larder("scrub", "--wait", exit_status=ANY)

        # The command cannot decrypt, and advises ranges. Those before and after the flipped bit work.
        done = self.cluster.run_larder("get", "--salvage", name, self.cluster.path("out"), exit_status=1)
        self.assertIn("--range", done.stderr)
        self.assert_same_bytes(self.get_range(name, 0, 999999).body, value[:1000000])
        self.assert_same_bytes(self.get_range(name, 3 << 20, "").body, value[3 << 20:])
