"""A machine whose link is full is not mistaken for one that has failed."""
import os
import re
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from http11 import Raw

from command_runner import run_command
from faulty_machines import FaultyMachinesTest, volumes_of
from waiting import wait_for

UPLOADS, SIZE = 40, 80 * 1024
# The queue holds more than a second of traffic, which is the timeout for health checks and for connecting.
QUEUE = "tbf rate 2mbit burst 16k latency 1500ms"


class FullLinks(FaultyMachinesTest):
    def start_upload(self, s3, path, body):
        connection = self.enterContext(Raw(s3.port, 300, s3.host.rpartition(":")[0], tls=True))
        return connection.send(s3.request_head("PUT", path, body) + body)

    def test_uploads_fill_the_link_of_a_machine(self):
        # A volume server has only a second to respond. The long lease keeps the leader in place.
        for machine in self.machines:
            machine.more["master"] = ["--voltimeout=1s", "--session-ttl=60s"]
        self.start_first()
        self.start_others()
        self.await_recovery()
        leader = self.choose(True)  # This returns the machine that leads.
        busy, s3 = self.others(leader)[0], leader.s3()
        leader.until("the bucket exists", lambda: s3.put("/full").status == 200)
        run_command("tc", "qdisc", "add", "dev", busy.link, "root", *QUEUE.split())

        start = len(leader.output())
        bodies = {f"/full/{i}": os.urandom(SIZE) for i in range(UPLOADS)}
        # They begin in turn, because a burst of TLS handshakes would overload the processor before the link.
        uploads = [self.start_upload(s3, path, body) for path, body in bodies.items()]
        self.assertEqual([upload.answer("PUT").status for upload in uploads], [200] * UPLOADS)
        host = re.escape(busy.host)
        # The leader must not declare the volume down, fail to write a replica to it, or stop leading.
        blame = rf".*(?:volume={host}.* to=down|replicate .*place={host}|event=term-over).*"
        self.assertEqual(re.findall(blame, leader.output()[start:]), [])

        # The congestion does not hide a real failure.
        self.disconnect(busy)
        wait_for("the volume is down", lambda: any(
            volume["state"] == "down" and busy.host in volume["address"] for volume in volumes_of(leader)))
        self.reconnect(busy)
        for path, body in bodies.items():
            leader.until(f"{path} is intact", lambda p=path, b=body: s3.get(p).body == b)


if __name__ == "__main__":
    unittest.main()
