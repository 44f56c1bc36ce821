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
    """The tests share one volume. Each has an unused path `self.file`, and a new name for its deposit."""

    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def setUp(self):
        (self.volume,) = self.cluster.volumes
        self.file = self.path("k")
        self.name = os.urandom(16).hex()

    def epoch(self):
        owner = self.cluster.admin("/admin/health?owners", self.volume)["subvolumes"][""]["owner"]
        _store, turn, number, *_ = owner.split()
        return f"{turn} {number}"

    def deposit(self, body=None, name=None):
        """By default, this deposits BODY with a correct trailer under `self.name`."""
        headers = {"Larder-Deposit": name or self.name, "Larder-Trailer": "md5"}
        return self.request_as_master("POST", self.file, headers, body or BODY + trailer(BODY))

    def adopt(self, headers=None, disk=""):
        """By default, this adopts the deposit `self.name` in the current epoch."""
        headers = {"Larder-Adopt": self.name, "Larder-Turn": self.epoch(), **(headers or {})}
        return self.request_as_master("POST", disk + self.file, headers, b"")

    def discard(self):
        return self.request_as_master("POST", self.file, {"Larder-Discard": self.name})

    def assert_nothing_is_left(self):
        self.expect(self.adopt(), 404)
        self.expect(self.request_as_master("GET", self.file), 404)
        wait_for("no temporary file is left", lambda: not temporary_files([self.volume]))
        self.assertEqual(count([self.volume]), 0)  # The metrics count no waiting deposit.

    def test_a_deposit_becomes_an_object_only_by_its_adoption(self):
        response = self.expect(self.deposit(), 200)
        self.assertEqual(response.headers["content-md5"], md5(BODY))
        self.expect(self.request_as_master("GET", self.file), 404)

        # An adoption needs the right name and the right disk.
        self.expect(self.adopt({"Larder-Adopt": "0" * 32}), 404)
        self.expect(self.adopt(disk="/sv01"), 404)

        # It happens only once, and a later discard does not undo it.
        seconds = 1500000000
        object_headers = {"content-type": "text/odd", "x-amz-meta-a": "b"}
        self.expect(self.adopt({**object_headers, "Larder-Time": str(seconds * 1000)}), 201)
        self.expect(self.adopt(), 404)
        self.expect(self.discard(), 202)

        # The object has the headers and the time of the adoption.
        headers = self.expect_content(self.file, BODY).headers
        self.assertEqual(headers["content-type"], "text/odd")
        self.assertEqual(headers["x-amz-meta-a"], "b")
        self.assertEqual(headers["content-md5"], md5(BODY))
        self.assertEqual(os.stat(self.volume.dir + self.file).st_mtime, seconds)

    def test_only_the_current_epoch_can_adopt(self):
        old_epoch = self.epoch()
        self.expect(self.deposit(), 200)
        self.cluster.master.stop()
        self.cluster.start_master()  # This begins a new epoch.

        self.expect(self.adopt({"Larder-Turn": old_epoch}), 503)
        self.expect(self.request_as_master("GET", self.file), 404)

        self.expect(self.adopt(), 201)
        self.expect_content(self.file, BODY)

    def test_a_body_that_differs_from_its_trailer_is_refused_at_the_adoption(self):
        corrupt_body = b"rot" + BODY[3:]
        self.expect(self.deposit(corrupt_body + trailer(BODY)), 200)

        self.expect(self.adopt(), 422)
        self.assert_nothing_is_left()

    def test_an_invalid_trailer_is_refused(self):
        self.expect(self.deposit(BODY + b"0" * 72), 422)
        self.assert_nothing_is_left()

    def test_a_deposit_without_a_trailer_is_refused(self):
        self.expect(self.request_as_master("POST", self.file, {"Larder-Deposit": self.name}, BODY), 400)
        self.assert_nothing_is_left()

    def test_a_name_must_have_32_hexadecimal_digits(self):
        names = {"too short": self.name[1:], "too long": self.name + "0", "not hexadecimal": "G" * 32}
        for case, name in names.items():
            with self.subTest(case):
                self.expect(self.deposit(name=name), 400)
        self.assert_nothing_is_left()

    def test_a_discarded_deposit_leaves_nothing(self):
        self.expect(self.deposit(), 200)

        self.expect(self.discard(), 202)

        self.assert_nothing_is_left()

    def test_a_deposit_survives_neither_a_stop_nor_a_crash(self):
        for end_server in self.volume.stop, self.volume.kill:
            self.expect(self.deposit(), 200)
            self.assertTrue(temporary_files([self.volume]))

            end_server()
            self.volume.start()

            self.assert_nothing_is_left()
