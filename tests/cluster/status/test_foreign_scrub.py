"""`larder status` shows the scrubs of the store's own volumes only."""
import subprocess

from harness import BIN, ClusterTest
from waiting import wait_for


class ForeignScrubTest(ClusterTest):
    def test_a_foreign_volume_has_no_scrub_line(self):
        other, c = self.new_cluster(volumes=1), self.new_cluster(volumes=1)
        for cluster in other, c:
            self.expect(cluster.put("/k", "x"), 201)
        address = other.names()[0]
        c.larder("add-volume", address)
        wait_for("the volume to be foreign",
                 lambda: any(v["state"] == "foreign" for v in c.admin("/admin/volumes")["volumes"]))

        # The indented lines below the foreign volume's row say nothing about a scrub.
        for _ in range(3):
            text = subprocess.run([BIN + "/larder", "status", "-m", c.url],
                                  capture_output=True, text=True, check=False).stdout
            table = text.split("\nVOLUME ")[1].split("\n\n")[0]
            rows = table.split("\n" + address + " ")[1].split("\n")
            self.assertIn("foreign", rows[0])
            for row in rows[1:]:
                if not row.startswith(" "):
                    break
                self.assertNotIn("scrub:", row)
