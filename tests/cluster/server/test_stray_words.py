"""`larder server` creates no disks from a list that was typed with spaces instead of commas."""
from supervised import ServerTest


class StrayWords(ServerTest):
    def test_a_word_after_a_list_is_refused(self):
        machine = self.local_machine()
        cases = {  # Each case has the command line and the word that the message names.
            "list before the directory": ("--machines store1 store2 store3 --secret secret data", "store2"),
            "spaces after the commas": ("data --machines a, b, c", "b,"),
            "buckets": ("--buckets uploads reports data", "reports"),
            "abbreviated option": ("--dir data -buck=uploads reports", "reports"),
            "host names": ("--name a.example b.example ./data", "b.example"),
            "network with a slash": ("data --trusted-proxy 127.0.0.1 127.8.0.0/16", "127.8.0.0/16"),
        }
        for case, (line, stray_word) in cases.items():
            with self.subTest(case):
                self.assert_refused(machine, [*line.split(), "--setup-only"],
                                    f"'{stray_word}' would become a new disk", status=2)

    def test_a_directory_after_a_list_is_accepted(self):
        """Each command adds one disk to the store."""
        machine = self.local_machine()
        up_to_the_list = ["--setup-only", "--buckets", "uploads"]

        machine.run(*up_to_the_list, "data")  # The word after the list is the only directory.
        machine.run(*up_to_the_list, "data", "more")  # It exists already.
        machine.run(*up_to_the_list, "./third", "data", "more")  # It is a path.
        machine.run(*up_to_the_list, "--", "fourth", "third", "data", "more")  # It follows "--".

        disks = [path.parent.name for path in machine.top.glob("*/members.json")]  # Each disk has this file.
        self.assertCountEqual(disks, ["data", "more", "third", "fourth"])
