"""A deposit becomes an object only if it is intact, and the master that owns the disk adopts it.

A deposit is an upload that a volume server holds in a temporary file. A follower sends it under a random
name, and the leader then adopts it. Its body ends with a trailer of 72 hexadecimal digits, which has its
checksums. These tests play both masters.

An epoch is one run of a master, or one term of a leader. A volume accepts changes only from the current
epoch, which the header Larder-Turn names.
"""
import os

from depositing import count, temporary_files
from harness import md5
from volume_requests import DATA, VolumeTest, trailer
from waiting import wait_for

BODY = DATA[:300000]


class Deposits(VolumeTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def setUp(self):
        (self.volume,) = self.cluster.volumes
        self.file = self.path("k")
        self.name = os.urandom(16).hex()

    def epoch(self):
        owner = self.cluster.admin("/admin/health?owners", self.volume)["subvolumes"][""]["owner"]
        # The line is STORE TURN NUMBER LOCATION MASTER, and Larder-Turn takes TURN NUMBER.
        return " ".join(owner.split()[1:3])

    def deposit(self, body=None, name=None):
        return self.request_as_master("POST", self.file, {"Larder-Deposit": name or self.name, "Larder-Trailer": "md5"},
                                      body or BODY + trailer(BODY))

    def adopt(self, headers=None, disk=""):
        return self.request_as_master("POST", disk + self.file,
                                      {"Larder-Adopt": self.name, "Larder-Turn": self.epoch(), **(headers or {})}, b"")

    def assert_nothing_is_left(self):
        self.expect(self.adopt(), 404)
        self.expect(self.request_as_master("GET", self.file), 404)
        wait_for("no temporary file is left", lambda: not temporary_files([self.volume]))
        self.assertEqual(count([self.volume]), 0)  # The metrics count no waiting deposit.

    def test_adoption(self):
        self.assertEqual(self.expect(self.deposit(), 200).headers["content-md5"], md5(BODY))
        self.expect(self.request_as_master("GET", self.file), 404)

        # An adoption needs the right name and the right disk.
        self.expect(self.adopt({"Larder-Adopt": "0" * 32}), 404)
        self.expect(self.adopt(disk="/sv01"), 404)

        # It happens once, sets the headers and the time, and cannot be discarded afterwards.
        fields = {"content-type": "text/odd", "x-amz-meta-a": "b"}
        self.expect(self.adopt({**fields, "Larder-Time": "1500000000000"}), 201)
        self.expect(self.adopt(), 404)
        self.expect(self.request_as_master("POST", self.file, {"Larder-Discard": self.name}), 202)
        headers = self.expect_content(self.file, BODY).headers
        self.assertEqual(headers, {**headers, **fields, "content-md5": md5(BODY)})
        self.assertEqual(os.stat(self.volume.dir + self.file).st_mtime, 1500000000)

    def test_an_old_epoch(self):
        old = self.epoch()
        self.expect(self.deposit(), 200)
        self.cluster.master.stop()
        self.cluster.start_master()  # This begins a new epoch.

        self.expect(self.adopt({"Larder-Turn": old}), 503)
        self.expect(self.request_as_master("GET", self.file), 404)
        self.expect(self.adopt(), 201)
        self.expect_content(self.file, BODY)

    def test_corruption_on_the_way(self):
        # The body does not match its trailer. The volume reports that only at the adoption.
        self.expect(self.deposit(b"rot" + BODY[3:] + trailer(BODY)), 200)
        self.expect(self.adopt(), 422)
        self.assert_nothing_is_left()

    def test_malformed_deposits(self):
        # The trailer is invalid, then it is missing, and then the name is not 32 hexadecimal digits.
        self.expect(self.deposit(BODY + b"0" * 72), 422)
        self.expect(self.request_as_master("POST", self.file, {"Larder-Deposit": self.name}, BODY), 400)
        for name in self.name[1:], self.name + "0", "G" * 32:
            self.expect(self.deposit(name=name), 400)
        self.assert_nothing_is_left()

    def test_discarding(self):
        self.expect(self.deposit(), 200)
        self.expect(self.request_as_master("POST", self.file, {"Larder-Discard": self.name}), 202)
        self.assert_nothing_is_left()

    def test_restarts(self):
        for end in self.volume.stop, self.volume.kill:
            self.expect(self.deposit(), 200)
            self.assertTrue(temporary_files([self.volume]))
            end()
            self.volume.start()
            self.assert_nothing_is_left()
