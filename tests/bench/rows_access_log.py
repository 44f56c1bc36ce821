"""What the access log adds to the master's CPU time per PUT."""
import os

from master_cost import MasterOnly, compare
from means import Failed, fetch

NAME, LIMIT = "access-log-put", 1.05


class LoggingStore(MasterOnly):
    def __init__(self, folder, count, turns, logs):
        super().__init__(folder, count, turns)
        what = "changes" if logs else "off"
        self.store.master.argv += ["--access-log", what, "--access-log-dir", os.path.join(folder, "log")]

    def measure(self):
        used = super().measure()
        metrics = fetch("GET", self.store.url + "/admin/metrics").body
        if b"\nlarder_access_log_changes_dropped_total 0\n" not in metrics:
            raise Failed("the access log has dropped lines")
        return used


def all_rows(b):
    compare(b, NAME, "PUT of 1 KiB, with the access log", "without it", LIMIT, LoggingStore)
