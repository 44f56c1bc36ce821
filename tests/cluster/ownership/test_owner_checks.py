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

ACTIVE_SECONDS = 1  # An owner counts as active for this long after each of its requests.


class OwnerChecks(ClusterTest):
    def test_a_file_whose_attributes_cannot_be_read_is_protected(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(store.put("/k", "v"), 201)
        url = store.volumes[0].url + file_path("/k")
        path = store.volumes[0].dir + file_path("/k")
        self.expect(fetch("DELETE", url), 403)

        # The volume server needs the attributes to tell whether the file is the store's.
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

        def disk_health(headers=None):
            response = fetch("GET", volume.url + "/admin/health?owners", headers=headers)
            return json.loads(response.body)["subvolumes"][""]  # The volume's only disk has no name.

        # The epoch identifies one run of a master. A request with this header counts as the owner's.
        _store_id, epoch, sequence_number, *_ = disk_health()["owner"].split()
        as_owner = {"Larder-Turn": f"{epoch} {sequence_number}"}

        def pause_soon_after_heartbeat():
            """Returns false if a busy machine has delayed the pause, so that another attempt is needed."""
            volume.resume()
            began = time.monotonic()
            disk_health(headers=as_owner)
            volume.pause()
            return time.monotonic() - began < 0.3 * ACTIVE_SECONDS

        wait_for("the volume pauses soon after a heartbeat", pause_soon_after_heartbeat)
        time.sleep(1.1 * ACTIVE_SECONDS)

        # The request is already waiting when the volume resumes, so it sees the state just after the stall.
        with socket.create_connection(("127.0.0.1", volume.port)) as connection:
            connection.sendall(b"GET /admin/health?owners HTTP/1.0\r\n\r\n")
            volume.resume()
            response = connection.makefile("rb").read()
        self.assertIn(b'"heard":true', response)

        wait_for("the owner becomes inactive without further heartbeats", lambda: not disk_health()["heard"])


if __name__ == "__main__":
    unittest.main()
