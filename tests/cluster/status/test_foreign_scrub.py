"""`larder status` shows the scrubs of the store's own volumes only.

A volume is foreign if it does not have the disk that the store expects. Here, it belongs to another store.
"""

from command_runner import ANY
from tool_cases import OperatorTest
from waiting import wait_for


class ForeignScrubTest(OperatorTest):
    def test_a_foreign_volume_has_no_scrub_line(self):
        other = self.new_cluster(volumes=1)
        cluster = self.new_cluster(volumes=1)
        for store in other, cluster:
            self.expect(store.put("/k", "x"), 201)
        address = other.names()[0]
        cluster.run_larder("add-volume", address)
        wait_for("the volume is foreign", lambda: self.volume(cluster, address)["state"] == "foreign")

        # The indented lines below the foreign volume's row say nothing about a scrub.
        for _ in range(3):
            text = cluster.run_larder("status", exit_status=ANY).stdout
            table = text.split("\nVOLUME ")[1].split("\n\n")[0]
            rows = table.split("\n" + address + " ")[1].split("\n")
            self.assertIn("foreign", rows[0])
            for row in rows[1:]:
                if not row.startswith(" "):
                    break
                self.assertNotIn("scrub:", row)
