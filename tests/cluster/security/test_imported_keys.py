"""Several machines of one store each import a credentials file of the operator's own.

Each machine writes the stored access keys to its mirror, security/credentials. The test reads them from the
mirror of the third machine, which imports nothing.
"""
import time

from failover import FailoverTest
from waiting import wait_for

OWNER = "owner owner-secret admin\n"


class DifferentFiles(FailoverTest):
    def test_an_unchanged_file_does_not_undo_a_later_import(self):
        first, second, third = self.new_hosts(3)

        # The first machine imports a file with the access key "gone".
        (first / "accounts").write_text(OWNER + "gone gone-secret read\n")
        self.found_store(first, "--credentials", "accounts")
        for machine in (second, third):
            self.join(machine, first)
        # seen() returns the path under which the test reaches a file on the machine's own mounts.
        mirror = third.seen(third.home / "security/credentials")
        wait_for("the first file is imported", lambda: "gone " in mirror.read_text(), ignoring=OSError)
        wait_for("the second machine has a mirror", second.account, ignoring=OSError)
        self.await_cluster(first, second, third)

        # The second machine imports a file without "gone". The first machine's file must not bring it back.
        (second / "accounts").write_text(OWNER)
        second.stop()
        second.start("a", "--credentials", "accounts")
        wait_for("the second file is imported", lambda: "gone " not in mirror.read_text(), ignoring=OSError)
        imported = mirror.read_text()

        # Each machine compares its file with the store about once a second, so this covers several rounds.
        time.sleep(4)
        self.assertEqual(mirror.read_text(), imported)
