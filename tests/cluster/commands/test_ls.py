"""Sizes and times in `larder ls`, and the larder command with a master that relays reads."""
import time

from harness import ClusterTest, fetch, free_port

KEY_COUNT = 1010  # This is more than the 1,000 keys that fit on one page of a listing.
EMPTY_KEY = "/bucket/empty"


class SizesTest(ClusterTest):
    def printed_rows(self, cluster, *options):
        """Returns the words of each line that `larder ls` prints."""
        listing = cluster.run_larder("ls", *options)
        return [line.split() for line in listing.stdout.splitlines()]

    def test_every_format_lists_all_keys_with_their_sizes(self):
        s3_port = free_port()
        cluster = self.new_cluster(volumes=1, master_options=["--s3", str(s3_port), "--relay"])
        s3_url = f"http://127.0.0.1:{s3_port}"
        self.expect(fetch("PUT", s3_url + "/bucket"), 200)
        self.expect(fetch("PUT", s3_url + EMPTY_KEY, b""), 200)

        sizes = {EMPTY_KEY: 0}
        for number in range(KEY_COUNT):
            key = f"/k/{number:04}"
            sizes[key] = 1 + number % 50
            self.expect(cluster.put(key, b"x" * sizes[key]), 201)

        # Without options, each line has only the key.
        self.assertEqual(self.printed_rows(cluster), [[key] for key in sorted(sizes)])

        # --sizes adds the size, the date and the time before the key.
        rows = self.printed_rows(cluster, "--sizes")
        self.assertEqual({key: int(size) for size, _date, _time, key in rows}, sizes)

        # -l prints the state, the generation, the MD5, the number of replicas and the key.
        rows = self.printed_rows(cluster, "-l")
        self.assertEqual([key for _state, _generation, _md5, _replicas, key in rows], sorted(sizes))

        # Both options together print the columns of both.
        rows = self.printed_rows(cluster, "-l", "--sizes")
        listed = {key: int(size) for _state, _generation, _md5, _replicas, size, _date, _time, key in rows}
        self.assertEqual(listed, sizes)

        # --json has the sizes, and the times in milliseconds.
        entries = cluster.run_larder("ls", "--json").json()["keys"]
        self.assertEqual({entry["key"]: entry["size"] for entry in entries}, sizes)
        self.assertAlmostEqual(entries[-1]["time"] / 1000, time.time(), delta=600)

        # With --relay, the master sends the content itself, instead of redirecting to a volume server.
        for key in ("/k/0002", EMPTY_KEY):
            download = cluster.run_larder("get", key)
            self.assertEqual(download.stdout_bytes, b"x" * sizes[key])
