"""Sizes and times in `larder ls`, and the larder command with a master that relays reads."""
import json
import time

from harness import ClusterTest, fetch, free_port


class SizesTest(ClusterTest):

    def test_sizes_and_times(self):
        port = free_port()
        c = self.new_cluster(volumes=1, master_options=["--s3", str(port), "--relay"])
        self.expect(fetch("PUT", f"http://127.0.0.1:{port}/bucket"), 200)
        self.expect(fetch("PUT", f"http://127.0.0.1:{port}/bucket/empty", b""), 200)
        sizes = {f"/k/{i:04}": 1 + i % 50 for i in range(1010)}
        for key, size in sizes.items():
            self.expect(c.put(key, b"x" * size), 201)
        sizes["/bucket/empty"] = 0

        def rows(*options):
            done = c.larder("ls", *options)
            self.assertEqual(done.returncode, 0, done.stderr)
            return [line.split() for line in done.stdout.decode().splitlines()]
        self.assertEqual(rows(), [[key] for key in sorted(sizes)])
        self.assertEqual({row[3]: int(row[0]) for row in rows("--sizes")}, sizes)
        self.assertEqual({len(row) for row in rows("-l")}, {5})
        self.assertEqual({row[7]: int(row[4]) for row in rows("-l", "--sizes")}, sizes)
        keys = json.loads(c.larder("ls", "--json").stdout)["keys"]
        self.assertEqual({k["key"]: k["size"] for k in keys}, sizes)
        self.assertAlmostEqual(keys[-1]["time"] / 1000, time.time(), delta=600)
        for key in ("/k/0002", "/bucket/empty"):
            done = c.larder("get", key)
            self.assertEqual((done.returncode, done.stdout), (0, b"x" * sizes[key]), done.stderr)
