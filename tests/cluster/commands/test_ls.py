"""Sizes and times in `larder ls`, and the larder command with a master that relays reads."""
import time

from harness import ClusterTest, fetch, free_port


class SizesTest(ClusterTest):

    def test_sizes_and_times(self):
        port = free_port()
        cluster = self.new_cluster(volumes=1, master_options=["--s3", str(port), "--relay"])
        self.expect(fetch("PUT", f"http://127.0.0.1:{port}/bucket"), 200)
        self.expect(fetch("PUT", f"http://127.0.0.1:{port}/bucket/empty", b""), 200)
        # There are more keys than the 1,000 that fit on one page.
        sizes = {f"/k/{number:04}": 1 + number % 50 for number in range(1010)}
        for key, size in sizes.items():
            self.expect(cluster.put(key, b"x" * size), 201)
        sizes["/bucket/empty"] = 0

        def rows(*options):
            return [line.split() for line in cluster.run_larder("ls", *options).stdout.splitlines()]

        # Each format has every key, and --sizes adds the size, the date and the time before the key.
        self.assertEqual(rows(), [[key] for key in sorted(sizes)])
        self.assertEqual({key: int(size) for size, _, _, key in rows("--sizes")}, sizes)
        # -l prints the state, the generation, the MD5, the number of replicas and the key.
        self.assertEqual({len(row) for row in rows("-l")}, {5})
        self.assertEqual({key: int(size) for *_, size, _, _, key in rows("-l", "--sizes")}, sizes)
        self.assertEqual({len(row) for row in rows("-l", "--sizes")}, {8})

        keys = cluster.run_larder("ls", "--json").json()["keys"]
        self.assertEqual({entry["key"]: entry["size"] for entry in keys}, sizes)
        self.assertAlmostEqual(keys[-1]["time"] / 1000, time.time(), delta=600)

        # With --relay, the master sends the content itself, instead of redirecting to a volume server.
        for key in ("/k/0002", "/bucket/empty"):
            self.assertEqual(cluster.run_larder("get", key).stdout_bytes, b"x" * sizes[key])
