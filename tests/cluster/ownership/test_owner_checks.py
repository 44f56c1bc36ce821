"""A volume server must not mistake an error or its own stall for the absence of an owner.

A disk's owner is the master that may change it. While the disk is owned, the volume server refuses other
clients' changes to the store's files with 403. The owner counts as active for a second after each of its
requests, which the health report shows as "heard".
"""
import json
import os
import socket
import time
import unittest

from harness import ClusterTest, fetch, file_path
from timing import no_stalls
from waiting import wait_for


class OwnerChecks(ClusterTest):
    def test_a_file_whose_attributes_cannot_be_read_is_protected(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(store.put("/k", "v"), 201)
        url = store.volumes[0].url + file_path("/k")
        path = store.volumes[0].dir + file_path("/k")
        self.expect(fetch("DELETE", url), 403)

        for name in os.listxattr(path):
            os.setxattr(path, name, b"1" * 1000)  # Too long to read: getxattr() fails with ERANGE.
        self.expect(fetch("DELETE", url), 500)
        self.expect(fetch("PUT", url, b"w"), 500)
        with open(path) as file:
            self.assertEqual(file.read(), "v")

    @no_stalls
    def test_a_stall_does_not_make_the_owner_inactive(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        volume = store.volumes[0]
        store.master.kill()  # The test sends its heartbeat, so that no other one arrives.

        def disk_health(**headers):
            response = fetch("GET", volume.url + "/admin/health?owners", None, headers)
            return json.loads(response.body)["subvolumes"][""]

        # The owner line's second and third fields are the epoch, which identifies one run of a master, and
        # the index's sequence number. A request with these in Larder-Turn counts as the owner's.
        epoch = " ".join(disk_health()["owner"].split()[1:3])

        def pause_after_heartbeat():
            volume.resume()
            began = time.monotonic()
            disk_health(**{"Larder-Turn": epoch})
            volume.pause()
            return time.monotonic() - began < 0.3

        wait_for("the volume pauses soon after a heartbeat", pause_after_heartbeat)

        # The volume stalls for longer than the second after which an owner counts as inactive.
        time.sleep(1.1)
        # The request is already waiting when the volume resumes, so it sees the state just after the stall.
        with socket.create_connection(("127.0.0.1", volume.port)) as connection:
            connection.sendall(b"GET /admin/health?owners HTTP/1.0\r\n\r\n")
            volume.resume()
            self.assertIn(b'"heard":true', connection.makefile("rb").read())

        wait_for("the silent owner becomes inactive", lambda: not disk_health()["heard"])


if __name__ == "__main__":
    unittest.main()
