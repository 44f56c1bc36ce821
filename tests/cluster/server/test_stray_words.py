"""`larder server` does not turn the items of a list into disks."""
from supervised import ServerTest


class StrayWords(ServerTest):
    def test_refused(self):
        machine = self.local_machine()
        for line, word in [("--machines store1 store2 store3 --secret secret data", "store2"),
                           ("data --machines a, b, c", "b,"),
                           ("--buckets uploads reports data", "reports"),
                           ("--dir data -buck=uploads reports", "reports"),
                           ("--name a.example b.example ./data", "b.example"),
                           ("data --trusted-proxy 127.0.0.1 127.8.0.0/16", "127.8.0.0/16")]:
            with self.subTest(line):
                self.assert_refused(machine, [*line.split(), "--setup-only"],
                                    f"'{word}' would become a new disk", 2)

    def test_accepted(self):
        machine = self.local_machine()
        for disks in "data", "data more", "./third data more", "-- fourth third data more":
            machine.run("--setup-only", "--buckets", "uploads", *disks.split())
        self.assertEqual(len(list(machine.top.glob("*/members.json"))), 4)
