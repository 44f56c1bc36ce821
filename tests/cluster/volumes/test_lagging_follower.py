"""The commands that change volumes choose them from the leader's list, because a follower's list may lag.

Every volume of these stores is on the machine 127.0.0.1, so that name stands for all volumes.
"""
import re

from harness import fetch
from http_relay import HttpRelay, Response
from masters import MastersTest
from waiting import wait_for

MACHINE = "127.0.0.1"


class LaggingFollower(HttpRelay):
    """Stands in front of a follower, and keeps responding with the list of volumes that it had at first."""

    def __init__(self, follower):
        self.old_list = fetch("GET", follower.url + "/admin/volumes").body
        super().__init__(follower.address)

    def respond(self, request):
        if request.path.startswith("/admin/volumes"):
            return Response(200, self.old_list)
        return self.forward(request)


def volumes_named_in(output):
    return re.findall(r"(?m)^(\S+): ", output)


class LaggingFollowerTest(MastersTest):
    def setUp(self):
        self.cluster = self.new_masters(masters=2, volumes=3, replicas=1)
        self.first, self.second, self.third = self.cluster.volumes
        [self.follower] = self.cluster.followers()

    def start_lagging(self):
        """Returns the URL of a follower that will not learn of later changes to the volumes."""
        return self.enterContext(LaggingFollower(self.follower)).url

    def follower_lists(self, volume):
        return volume.address.encode() in fetch("GET", self.follower.url + "/admin/volumes").body

    def remove(self, volume):
        self.cluster.run_larder("drain", "--wait", volume.address)
        self.cluster.run_larder("remove-volume", volume.address)

    def test_a_volume_that_was_just_removed_is_left_out(self):
        follower_url = self.start_lagging()
        self.remove(self.third)

        output = self.cluster.run_larder("drain", "--stop", MACHINE, master=follower_url).stdout

        self.assertCountEqual(volumes_named_in(output), [self.first.address, self.second.address])

    def test_a_volume_that_was_just_added_is_included(self):
        self.remove(self.third)
        wait_for("the follower knows of the removal", lambda: not self.follower_lists(self.third))
        follower_url = self.start_lagging()
        self.cluster.run_larder("add-volume", self.third.address)

        output = self.cluster.run_larder("drain", "--stop", MACHINE, master=follower_url).stdout

        self.assertCountEqual(volumes_named_in(output), [volume.address for volume in self.cluster.volumes])
