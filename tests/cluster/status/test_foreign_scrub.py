"""`larder status` shows the scrubs of the store's own volumes only.

A volume is foreign if it does not have the disk that the store expects. Here, it belongs to another store.
"""
import re

from command_runner import ANY
from tool_cases import OperatorTest
from waiting import wait_for


def status_of_volume(cluster, address):
    """Returns the volume's row in `larder status`, with the indented lines below it."""
    status = cluster.run_larder("status", exit_status=ANY).stdout
    table = status.split("\nVOLUME ")[1]
    return re.search(rf"(?m)^{re.escape(address)} .*(\n .*)*", table)[0]


class ForeignScrubTest(OperatorTest):
    def test_a_foreign_volume_has_no_scrub_line(self):
        other = self.new_cluster(volumes=1)
        cluster = self.new_cluster(volumes=1)
        self.expect(other.put("/k", "x"), 201)
        self.expect(cluster.put("/k", "x"), 201)
        address = other.volumes[0].address

        # The store that owns the volume does show a scrub line for it. The command omits that line if the
        # volume server is slow to respond, so the test may have to ask again.
        wait_for("the owner shows the scrub", lambda: "scrub:" in status_of_volume(other, address))

        cluster.run_larder("add-volume", address)
        wait_for("the volume is foreign", lambda: self.volume(cluster, address)["state"] == "foreign")

        # There are several attempts, because one slow response would also hide the line.
        for _ in range(3):
            row, _, details = status_of_volume(cluster, address).partition("\n")
            self.assertIn("foreign", row)
            self.assertNotIn("scrub:", details)
