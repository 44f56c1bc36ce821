"""`larder server` creates no disks from a list that was typed with spaces instead of commas."""
from supervised import ServerTest


class StrayWords(ServerTest):
    def test_a_word_after_a_list_is_refused(self):
        machine = self.local_machine()
        for line, stray_word in [("--machines store1 store2 store3 --secret secret data", "store2"),
                                 ("data --machines a, b, c", "b,"),
                                 ("--buckets uploads reports data", "reports"),
                                 ("--dir data -buck=uploads reports", "reports"),  # an abbreviation
                                 ("--name a.example b.example ./data", "b.example"),
                                 ("data --trusted-proxy 127.0.0.1 127.8.0.0/16", "127.8.0.0/16")]:
            with self.subTest(line):
                self.assert_refused(machine, [*line.split(), "--setup-only"],
                                    f"'{stray_word}' would become a new disk", status=2)

    def test_a_directory_after_a_list_is_accepted(self):
        machine = self.local_machine()
        # The word after the list is the only directory, exists already, is a path, or follows "--".
        for disks in "data", "data more", "./third data more", "-- fourth third data more":
            machine.run("--setup-only", "--buckets", "uploads", *disks.split())
        self.assertEqual(len(list(machine.top.glob("*/members.json"))), 4)  # Each disk has this file.
