"""Encrypted objects of awkward sizes survive a repair, erasure coding, a restore and a rebuild."""
import itertools
import os
import random

import decrypter
from ciphertexts import CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_TEXT, KEY, keyed
from coding import PAUSED, convert, files_of, labels_of, wait_labels
from corruption import flip_in_file
from harness import seed
from s3 import PART, texts


class Recovery(CiphertextTest):
    def setUp(self):
        self.random, self.objects = random.Random(seed(1)), {}
        self.cluster = self.keyed_store(volumes=3, replicas=2)

    def part(self, extra):
        return self.random.randbytes(extra) + PART

    def add(self, name, value):
        """Remembers the text, and the offsets of each part's first, second and last frame."""
        parts = [value] if isinstance(value, bytes) else [part for _, part in sorted(dict(value).items())]
        edges = {start + at for start, part in zip(itertools.accumulate(map(len, parts), initial=0), parts)
                 for at in (0, FRAME_TEXT, len(part) // FRAME_TEXT * FRAME_TEXT, len(part))}
        self.objects[self.bucket + name] = self.put_keyed(self.bucket + name, value), sorted(edges)

    def check_reads(self, ranges):
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Size"),
                         [str(len(self.objects[name][0])) for name in sorted(self.objects)])
        for name, (value, edges) in self.objects.items():
            self.same(self.ok(self.s3.get(name, keyed())).body, value, name)
            self.expect(self.s3.get(name), 400)
            near = sorted({at + by for at in edges for by in (-1, 0, 1) if 0 <= at + by < len(value)})
            for index in self.random.sample(range(len(near)), min(ranges, len(near))):
                first, last = near[index], self.random.choice(near[index:index + 5])
                self.same(self.expect(self.get_range(name, first, last), 206).body, value[first:last + 1],
                          (name, first, last))

    def check_files(self):
        for name, (value, _) in self.objects.items():
            files = files_of(self.cluster, name)
            paths, is_coded = [file.path for file in files], files[0].label != "replica"
            stored = b"".join(map(self.read, paths[:2 if is_coded else 1]))
            (label,) = set(map(label_of, paths))
            self.same(decrypter.decrypt(KEY, name, stored, label), value, name)
            done = larder_decrypt(*(reversed(paths) if is_coded else paths[1:]))
            self.assertEqual((done.returncode, done.stderr), (0, b""))
            self.same(done.stdout, value, name)

    def lose_and_repair(self):
        self.cluster.settle()
        before = {name: files_of(self.cluster, name) for name in self.objects}
        for files in before.values():
            os.remove(files[0].path)
        self.repair(self.cluster, "--settle", "1ms")
        for name, files in before.items():
            wait_labels(self.cluster, name, [file.label for file in files])

    def go_through_life(self, ranges):
        """Returns the backup, which is taken after the repairs and the conversion."""
        c = self.cluster
        self.check_reads(ranges)
        self.lose_and_repair()
        self.check_reads(ranges)
        self.check_files()
        c.client.close()
        c.master.stop()
        c.master.argv += ["--erasure=2+1", "--erasure-above=64", *PAUSED]
        c.start_master()
        for name, (value, _) in self.objects.items():
            if len(value) > 64:
                convert(c, name, "2+1")
                wait_labels(c, name, labels_of("2+1"))
        self.lose_and_repair()
        self.check_reads(ranges)
        self.check_files()
        backup = self.backup(c)[0]
        self.lose_index(c)
        self.start_restored(c, backup)
        self.repair(c)
        self.check_reads(ranges)
        self.rebuild(c)
        self.check_reads(ranges)
        return self.read(backup)

    def test_sizes_around_frames_and_parts(self):
        for size in (0, 1, FRAME_TEXT - 1, FRAME_TEXT, FRAME_TEXT + 1, 2 * FRAME_TEXT,
                     self.random.randrange(16 * FRAME_TEXT, 20 * FRAME_TEXT)):
            self.add(f"/single-{size}", self.random.randbytes(size))
        self.add("/gaps", [(7, b"replaced"), (10000, b"end"), (2, self.part(1)),
                           (7, self.part(FRAME_TEXT - 1))])
        self.add("/empty last part", [(1, PART), (2, b"")])
        self.add("/only an empty part", [(3, b"")])
        self.go_through_life(ranges=30)

    def test_sizes_that_do_not_fit_into_the_label(self):
        """Long part numbers with gaps fill the label with the fewest bytes."""
        self.add("/unequal", [(1000 + 2 * n, self.part(n)) for n in range(22)])
        self.assertNotIn("x", label_of(files_of(self.cluster, self.bucket + "/unequal")[0].path))
        self.assertIn(b"Larder-Segments: ", self.go_through_life(ranges=5))

        # The master has learned the sizes, so a range no longer needs the start of the object.
        name = self.bucket + "/unequal"
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, 100)
        self.same(self.expect(self.get_range(name, "", 9), 206).body, PART[-9:])

    def test_ranges_salvage_a_corrupt_object(self):
        name = self.bucket + "/corrupt"
        value = self.put_keyed(name, self.part(1))
        self.cluster.settle()
        for file in files_of(self.cluster, name):
            flip_in_file(file.path, 2 << 20)
        self.cluster.larder("scrub", "--wait")

        done = self.run_tool(self.cluster, 1, "get", "--salvage", name, self.cluster.path("out"))
        self.assertIn(b"--range", done.stderr)
        self.same(self.get_range(name, 0, 999999).body, value[:1000000])
        self.same(self.get_range(name, 3 << 20, "").body, value[3 << 20:])
