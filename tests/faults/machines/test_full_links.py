"""A machine whose link is full is not mistaken for one that has failed."""
import os
import re
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from http11 import Raw

from command_runner import run_command
from faulty_machines import FaultyMachinesTest, is_volume_down
from waiting import wait_for

UPLOADS = 40
SIZE = 80 * 1024
# The queue holds more than a second of traffic, which is the timeout for health checks and for connecting.
QUEUE = "tbf rate 2mbit burst 16k latency 1500ms"


class FullLinks(FaultyMachinesTest):
    def start_upload(self, s3, path, body):
        """Sends a complete PUT, and returns its connection without waiting for the response."""
        host, _, _ = s3.host.rpartition(":")
        timeout = 300
        connection = self.enterContext(Raw(s3.port, timeout, host, tls=True))
        return connection.send(s3.request_head("PUT", path, body) + body)

    def test_a_machine_stays_up_while_uploads_fill_its_link(self):
        # A volume server has only a second to respond. The long lease keeps the leader in place.
        for machine in self.machines:
            machine.more["master"] = ["--voltimeout=1s", "--session-ttl=60s"]
        self.start_first()
        self.start_others()
        self.await_recovery()

        leader = self.choose_leader()
        busy = self.others(leader)[0]
        s3 = leader.s3()
        leader.until("the bucket exists", lambda: s3.put("/full").status == 200)
        run_command("tc", "qdisc", "add", "dev", busy.link, "root", *QUEUE.split())

        log_start = len(leader.output())
        bodies = {f"/full/{i}": os.urandom(SIZE) for i in range(UPLOADS)}
        # They begin in turn, because a burst of TLS handshakes would overload the processor before the link.
        uploads = [self.start_upload(s3, path, body) for path, body in bodies.items()]
        for upload in uploads:
            self.expect(upload.answer("PUT"), 200)

        host = re.escape(busy.host)
        # The leader must not declare the volume down, fail to write a replica to it, or stop leading.
        blame = rf".*(?:volume={host}.* to=down|replicate .*place={host}|event=term-over).*"
        self.assertEqual(re.findall(blame, leader.output()[log_start:]), [])

        # The congestion does not hide a real failure.
        self.disconnect(busy)
        wait_for("the volume is down", lambda: is_volume_down(busy, witness=leader))

        self.reconnect(busy)
        for path, body in bodies.items():
            leader.until(f"{path} is intact", lambda p=path, b=body: s3.get(p).body == b)


if __name__ == "__main__":
    unittest.main()
