"""On ext4, parts are written in their places in the future object, and a join needs no second copy.

A join combines the parts of a multipart upload into the object. The parts are written into one shared file,
each at the offset that it will have in the object, which is its place. The join can then take that file
instead of copying it. A part's own file is only a stub, and a link to the stub, its claim, reserves the
place. A part without a place is an ordinary file. The sweep runs at each start and scrub, and removes the
claims that a crash has left behind. See larder-files(5), 'Parts in place'.

Most tests send the master's requests straight to a volume server. Each attempt at a part has its own
generation, which is part of its path. A deposit is a complete upload that waits to be adopted or discarded.
content(N) returns SIZE, or 5 MiB, of data that differs for each N. uploads_on() returns the directories of
the shared files, and abandoned() those with a claim that has no stub, as while a part is arriving.
"""
import fcntl
import json
import os
import shutil
from typing import NamedTuple

import means  # noqa: F401  The import makes the harness available, so it comes first.
from command_runner import run_command
from corruption import flip_in_file, remove_attributes
from harness import Raw, file_path, md5, start_together
from placed_parts import MIB, SIZE, abandoned, claims_of, content, uploads_on
from power import disks_for
from s3 import S3Test, parts_document, with_endpoint
from volume_requests import VolumeTest, trailer
from waiting import wait_for

PARTS = [content(1), content(2), content(3, MIB + 1)]
OTHER_DATA = content(9)  # This differs from every part of the object.
SENT_AT_FIRST = 3 * MIB  # An unfinished part has sent this many bytes.
DEPOSIT_ID = "a" * 32
SECOND_DEPOSIT_ID = "b" * 32


class Part(NamedTuple):
    """A part as a join names it."""
    md5: str
    path: str


def part_path(number, generation=0):
    """Returns the path of a part on a volume server. Its internal key has an upload ID and a part number."""
    return file_path(f"/admin/s3/p/bucket/name\1{0:032}/{number:05}", generation)


class InPlace(VolumeTest):
    def setUp(self):
        directory = disks_for(self, "ext4").place("volume", "200M")
        self.cluster = self.new_cluster(volumes=1)
        self.volume = self.start_volume(self.cluster, directory)

    def put_part(self, number, data, generation=0):
        self.expect(self.request_as_master("PUT", part_path(number, generation), body=data), 201, 204)
        return Part(md5(data), part_path(number, generation))

    def put_three_parts(self):
        return [self.put_part(number, data) for number, data in enumerate(PARTS, 1)]

    def deposit_part(self, number, data, deposit_id):
        headers = {"Larder-Deposit": deposit_id, "Larder-Trailer": "md5"}
        response = self.request_as_master("POST", part_path(number), headers, data + trailer(data))
        self.expect(response, 200)

    def adopt_deposit(self, deposit_id, path):
        return self.request_as_master("POST", path, {"Larder-Adopt": deposit_id}, body=b"")

    def wait_until_only_part_1_has_a_place(self):
        wait_for("the other places are free",
                 lambda: not abandoned(self.volume) and self.space() < SIZE + MIB)

    def begin_unfinished_part(self, number, size=SIZE):
        """Sends only the beginning of OTHER_DATA as a part, and returns the open connection."""
        connection = Raw(self.volume.port, timeout=60)
        self.addCleanup(connection.close)
        head = f"PUT {part_path(number)} HTTP/1.1\r\nHost: test\r\nContent-Length: {size}\r\n\r\n"
        connection.send(head.encode() + OTHER_DATA[:SENT_AT_FIRST])
        wait_for("the part is being written",
                 lambda: abandoned(self.volume) and claims_of(uploads_on(self.volume)[0]) and self.space())
        return connection

    def shared_file(self):
        [upload] = uploads_on(self.volume)
        return upload + "/data"

    def space(self):
        """Returns the number of bytes that the shared file occupies."""
        return os.stat(self.shared_file()).st_blocks * 512

    def join_and_check(self, parts, data, takes_shared_file, name="joined", postpone_md5=True):
        """Joins the parts, checks that the object consists of the list `data`, and returns its path."""
        path = self.path(name)
        self.expect(self.join(parts, path, later=postpone_md5), 201)

        is_shared_file = os.path.samefile(self.shared_file(), self.volume.dir + path)
        self.assertEqual(is_shared_file, takes_shared_file)
        self.expect_content(path, b"".join(data))
        return path

    def assert_deleting_the_parts_removes_the_shared_file(self):
        for number in range(1, 5):
            self.expect(self.request_as_master("DELETE", part_path(number)), 204, 404)
        self.assertEqual(uploads_on(self.volume), [])

    def bytes_written(self):
        with open(f"/proc/{self.volume.pid}/io") as file:
            return int(dict(line.split() for line in file)["write_bytes:"])

    def test_a_join_takes_the_shared_file_and_copies_nothing(self):
        written_before = self.bytes_written()
        parts = self.put_three_parts()

        self.join_and_check(parts, PARTS, takes_shared_file=True)

        object_size = sum(map(len, PARTS))
        self.assertLess(self.bytes_written() - written_before, 1.15 * object_size)

    def test_late_parts_do_not_change_the_object(self):
        parts = self.put_three_parts()
        path = self.join_and_check(parts, PARTS, takes_shared_file=True)
        # The shared file now belongs to the first object, so a second join must copy it.
        self.join_and_check(parts, PARTS, takes_shared_file=False, name="again")

        self.expect(self.request_as_master("DELETE", part_path(2)), 204)
        self.put_part(1, OTHER_DATA)  # This replaces a part.
        self.put_part(2, OTHER_DATA)  # This repeats the deleted part.
        self.put_part(4, OTHER_DATA)  # This adds a part.
        self.assert_deleting_the_parts_removes_the_shared_file()

        self.expect_content(path, b"".join(PARTS))
        self.assertEqual(os.stat(self.volume.dir + path).st_nlink, 1)

    def test_a_part_in_progress_or_left_out_keeps_its_place(self):
        parts = self.put_three_parts()
        late = self.begin_unfinished_part(4)
        self.join_and_check(parts, PARTS, takes_shared_file=False)

        # Part 4 is now complete, but the join leaves it out.
        late.send(OTHER_DATA[SENT_AT_FIRST:])
        self.expect(late.answer(), 201)
        self.join_and_check(parts, PARTS, takes_shared_file=False, name="again")
        self.expect_content(part_path(4), OTHER_DATA)

    def test_only_a_replaced_part_is_copied(self):
        parts = self.put_three_parts()
        parts[1] = self.put_part(2, OTHER_DATA)
        self.assertLess(self.space(), 7 * MIB)  # Only parts 1 and 3 still have their places.

        data = [PARTS[0], OTHER_DATA, PARTS[2]]
        self.join_and_check(parts, data, takes_shared_file=True, postpone_md5=False)

    def test_a_join_deletes_an_earlier_generation(self):
        parts = self.put_three_parts()
        parts[1] = self.put_part(2, OTHER_DATA, generation=1)

        self.join_and_check(parts, [PARTS[0], OTHER_DATA, PARTS[2]], takes_shared_file=True)
        self.expect(self.request_as_master("GET", part_path(2)), 404)
        self.expect_content(parts[1].path, OTHER_DATA)

    def test_a_join_keeps_a_later_generation(self):
        first = self.put_part(1, PARTS[0])
        # An unfinished attempt occupies the place of part 2, so generation 1 becomes an ordinary file.
        hanging = self.begin_unfinished_part(2)
        second = self.put_part(2, PARTS[1], generation=1)
        # Generation 2 gets the place after that attempt has ended.
        hanging.close()
        wait_for("the place is free", lambda: not abandoned(self.volume))
        later = self.put_part(2, OTHER_DATA, generation=2)

        self.join_and_check([first, second], PARTS[:2], takes_shared_file=False)

        self.expect_content(later.path, OTHER_DATA)

    def test_a_join_cancels_an_attempt_that_hangs(self):
        parts = [self.put_part(1, PARTS[0])]
        hanging = self.begin_unfinished_part(2)
        parts.append(self.put_part(2, PARTS[1], generation=1))
        parts.append(self.put_part(3, PARTS[2], generation=1))

        path = self.join_and_check(parts, PARTS, takes_shared_file=True)

        hanging.send(OTHER_DATA[SENT_AT_FIRST:])
        self.expect(hanging.answer(), 409)
        self.expect(self.request_as_master("GET", part_path(2)), 404)
        self.expect_content(path, b"".join(PARTS))

    def test_a_join_cancels_a_complete_deposit(self):
        first = self.put_part(1, PARTS[0])
        self.deposit_part(2, OTHER_DATA, DEPOSIT_ID)
        second = self.put_part(2, PARTS[1], generation=1)

        path = self.join_and_check([first, second], PARTS[:2], takes_shared_file=True)

        self.expect(self.adopt_deposit(DEPOSIT_ID, part_path(2, generation=2)), 409)
        self.expect_content(path, b"".join(PARTS[:2]))

    def test_later_parts_are_placed_after_a_part_is_repeated(self):
        first, _, _ = self.put_three_parts()
        for number in 2, 3:
            self.expect(self.request_as_master("DELETE", part_path(number)), 204)
        self.volume.stop()
        self.volume.start()

        data = [content(number) for number in range(1, 5)]
        parts = [first]
        for number in 2, 3, 4:
            parts.append(self.put_part(number, data[number - 1]))

        # Parts 2 and 3 are repeated, so they get no places.
        claims = claims_of(uploads_on(self.volume)[0])
        self.assertEqual(sorted(map(os.path.basename, claims)), ["00001", "00004"])
        self.join_and_check(parts, data, takes_shared_file=True)

    def test_a_refused_or_killed_part_frees_its_place(self):
        parts = [self.put_part(1, PARTS[0])]

        # Part 2 is refused for its wrong MD5, and part 3 is cut off by the kill.
        wrong_md5 = {"Content-MD5": md5(b"")}
        self.expect(self.request_as_master("PUT", part_path(2), wrong_md5, OTHER_DATA), 400, 422)
        self.begin_unfinished_part(3)
        self.volume.kill()
        self.volume.start()
        self.wait_until_only_part_1_has_a_place()

        # The next attempts get both places.
        parts.append(self.put_part(2, PARTS[1]))
        parts.append(self.put_part(3, PARTS[2]))
        self.assertGreater(self.space(), 2 * SIZE + MIB)
        self.join_and_check(parts, PARTS, takes_shared_file=True)

    def test_the_sweep_does_not_lock_an_intact_upload(self):
        """Otherwise, new parts would wait for the scrub's slow reads."""
        self.put_three_parts()
        lock = os.open(uploads_on(self.volume)[0], os.O_RDONLY)
        self.addCleanup(os.close, lock)
        fcntl.flock(lock, fcntl.LOCK_EX)

        self.expect(self.request_as_master("POST", "/admin/scrub"), 200, 202)

        def has_scrub_ended():
            scrub = json.loads(self.request_as_master("GET", "/admin/scrub").body)
            return not scrub["running"]
        wait_for("the scrub ends although the test holds the lock", has_scrub_ended)

    def test_the_sweep_removes_a_shared_file_without_claims(self):
        self.put_part(1, PARTS[0])
        self.volume.stop()
        for path in self.volume.dir + part_path(1), *claims_of(uploads_on(self.volume)[0]):
            os.unlink(path)

        self.volume.start()
        wait_for("the shared file is gone", lambda: not uploads_on(self.volume))

    def test_a_deposit_is_placed_until_it_is_discarded(self):
        first = self.put_part(1, PARTS[0])
        self.deposit_part(2, OTHER_DATA, DEPOSIT_ID)

        self.expect(self.request_as_master("POST", part_path(2), {"Larder-Discard": DEPOSIT_ID}), 202)
        self.wait_until_only_part_1_has_a_place()

        # The next deposit gets the place, and keeps it when it is adopted under another generation.
        self.deposit_part(2, PARTS[1], SECOND_DEPOSIT_ID)
        second = Part(md5(PARTS[1]), part_path(2, generation=7))
        self.expect(self.adopt_deposit(SECOND_DEPOSIT_ID, second.path), 201)
        self.assertEqual(len(claims_of(uploads_on(self.volume)[0])), 2)
        self.join_and_check([first, second], PARTS[:2], takes_shared_file=True)

    def test_a_stalled_part_holds_little_space(self):
        connection = self.begin_unfinished_part(1, size=100 * MIB)
        self.assertLess(self.space(), 9 * MIB)
        connection.close()
        wait_for("the shared file is gone", lambda: not uploads_on(self.volume))

    def test_a_copy_without_links_or_attributes_works(self):
        parts = self.put_three_parts()
        self.volume.stop()
        os.rename(self.volume.dir, self.volume.dir + ".old")
        run_command("cp", "-r", "--sparse=never", self.volume.dir + ".old", self.volume.dir)
        self.volume.start()
        self.cluster.settle()

        self.expect_content(part_path(2), PARTS[1])
        self.join_and_check(parts, PARTS, takes_shared_file=False)
        self.assert_deleting_the_parts_removes_the_shared_file()

    def test_a_stub_without_its_bytes_is_missing(self):
        parts = self.put_three_parts()
        remove_attributes(self.volume.dir + part_path(2))  # This removes the stub's extended attributes.
        shutil.rmtree(uploads_on(self.volume)[0])
        self.put_part(4, OTHER_DATA)  # The new shared file has zeros in the old places.

        self.expect(self.join(parts[:1], self.path("joined")), 404)
        for _, path in parts:
            self.expect(self.request_as_master("GET", path, {"Larder-Check": "none"}), 404)
            self.expect_quarantine(path)

    def test_a_part_that_looks_like_a_stub_is_data(self):
        self.put_part(1, PARTS[0])
        with open(self.volume.dir + part_path(1), "rb") as file:
            stub = file.read()
        self.put_part(1, stub)
        self.expect_content(part_path(1), stub)

    def test_a_corrupt_place_is_found_in_the_object(self):
        """The join inherits the checksums of the parts without reading them."""
        parts = self.put_three_parts()
        path = self.path("joined")
        flip_in_file(self.shared_file(), SIZE)  # This is the first byte of part 2.
        self.expect(self.join(parts, path), 201)

        self.expect(self.request_as_master("GET", path, {"Range": f"bytes={SIZE}-"}), 404)
        self.expect_quarantine(path)
        self.assert_deleting_the_parts_removes_the_shared_file()

    def test_a_quarantined_stub_can_be_salvaged(self):
        checksum, path = self.put_three_parts()[1]
        for _ in range(2):  # A second read of an ordinary file would use the verified cache.
            response = self.expect(self.request_as_master("GET", path, {"Range": "bytes=5-9"}), 206)
            self.assertEqual(response.body, PARTS[1][5:10])

        flip_in_file(self.shared_file(), SIZE)  # This is the first byte of part 2.
        self.expect(self.request_as_master("GET", path), 404)
        self.expect_quarantine(path)

        # The killed part 4 shows when the sweep has run. The sweep must spare the place of part 2.
        self.begin_unfinished_part(4)
        self.volume.kill()
        self.volume.start()
        wait_for("the sweep has run", lambda: not abandoned(self.volume))

        # With ?salvage, the volume server serves the intact blocks of a quarantined file.
        salvage_path = f"{path}?salvage={SIZE}&md5={checksum}"
        response = self.request_as_master("GET", salvage_path, {"Range": "bytes=-9"})
        self.assertEqual(self.expect(response, 206).body, PARTS[1][-9:])
        self.assert_deleting_the_parts_removes_the_shared_file()


class WithoutJournal(VolumeTest):
    def test_parts_are_ordinary_files(self):
        """A power cut during one part could tear the extent tree of a shared file, and lose all others."""
        disks = disks_for(self, "ext4", slow=True)
        directory = disks.place("volume", megabytes=64, mkfs_options=["-O", "^has_journal"])
        self.volume = self.start_volume(self.new_cluster(volumes=1), directory)

        self.expect(self.request_as_master("PUT", part_path(1), body=PARTS[0]), 201)
        self.assertEqual(uploads_on(self.volume), [])


class CloseToTheReserve(VolumeTest):
    """If a second copy does not fit, a join moves the ordinary parts into their places, one at a time.

    The disk counts as full if less than 3 MiB are free above its reserve."""
    RESERVE = 100 * MIB
    # A part counts twice if the disk is measured between its allocation and its writes.
    ENOUGH = 3 * SIZE + MIB
    DATA = [content(number) for number in range(1, 6)]

    def setUp(self):
        directory = disks_for(self, "ext4").place("volume", "200M")
        self.volume = self.new_cluster(volumes=1).new_volume(options=[f"--reserve={self.RESERVE}"],
                                                             directory=directory)

    def put_five_parts(self, ordinary):
        """The parts with the numbers in `ordinary` replace a file, and therefore get no place."""
        for number, data in enumerate(self.DATA, 1):
            if number in ordinary:
                self.expect(self.request_as_master("PUT", part_path(number), body=b"first"), 201)
            self.expect(self.request_as_master("PUT", part_path(number), body=data), 201, 204)
        return [(md5(data), part_path(number)) for number, data in enumerate(self.DATA, 1)]

    def leave_above_reserve(self, size):
        """Restarts the volume server, so that it measures its disk."""
        disk = os.path.dirname(self.volume.dir)
        self.volume.stop()
        run_command("truncate", "-s", "0", disk + "/filler")
        run_command("sync", "-f", disk)
        excess = shutil.disk_usage(disk).free - self.RESERVE - size
        run_command("fallocate", "-l", str(excess), disk + "/filler")
        self.volume.start()

    def complete(self, parts):
        self.expect(self.join(parts, self.path("joined")), 201)
        self.expect_content(self.path("joined"), b"".join(self.DATA))

    def test_moved_parts_do_not_count_twice(self):
        parts = self.put_five_parts(ordinary=range(1, 6))
        self.leave_above_reserve(self.ENOUGH)
        self.complete(parts)

    def test_a_join_that_filled_the_disk_needs_no_second_copy_later(self):
        parts = self.put_five_parts(ordinary=[2])
        self.leave_above_reserve(SIZE + MIB)
        self.expect(self.join(parts, self.path("joined")), 507)

        self.leave_above_reserve(self.ENOUGH)
        self.complete(parts)

    def test_a_moved_part_keeps_its_headers_and_time(self):
        parts = self.put_five_parts(ordinary=[2])
        headers = {"Content-Type": "text/plain", "x-amz-meta-kept": "yes", "Larder-Time": "1000000000000"}
        self.expect(self.request_as_master("PUT", part_path(2), headers, self.DATA[1]), 204)
        self.leave_above_reserve(self.ENOUGH)
        self.complete(parts)

        self.assertEqual(len(claims_of(uploads_on(self.volume)[0])), 5)
        response = self.expect_content(part_path(2), self.DATA[1])
        self.assertEqual(response.headers["content-type"], "text/plain")
        self.assertEqual(response.headers["x-amz-meta-kept"], "yes")
        self.assertEqual(os.stat(self.volume.dir + part_path(2)).st_mtime, 1_000_000_000)


class NearlyFull(S3Test):
    """Each upload takes 25 of the 42 MiB that are free, so a second copy of its parts does not fit.

    start_store() sets the upload's `key`, and its six `parts`."""

    def start_store(self, kind, *master_options):
        directory = disks_for(self, kind).place("volume")
        options = with_endpoint(*master_options, volumes=1, replicas=1, volume_options=["--reserve=1M"],
                                start=False)
        cluster = self.new_cluster(**options)
        [volume] = cluster.volumes
        volume.argv[volume.argv.index("--dir") + 1] = directory
        volume.dir = directory

        disk = os.path.dirname(directory)
        run_command("fallocate", "-l", str(shutil.disk_usage(disk).free - 42 * MIB), disk + "/filler")
        start_together(cluster.volumes)
        cluster.start_master()
        self.use_new_bucket(cluster.master)

        self.key = self.bucket + "/large"
        self.parts = [content(number) for number in range(5)] + [b"end"]
        return cluster

    def send_part(self, upload, number):
        self.ok(self.s3.put(self.key, self.parts[number - 1], uploadId=upload, partNumber=number))

    def wait_for_free_space(self, cluster):
        """Waits until replaced parts are gone, and the volume server has measured its disk again."""
        cluster.settle()
        cluster.run_larder("scrub", "--wait")

    def complete(self, upload):
        self.ok(self.s3.complete(self.key, upload, self.parts))

    def check_object(self, cluster):
        self.wait_no_uploads(cluster)
        self.assert_object(self.key, b"".join(self.parts))

    def test_ext4_completes_an_upload_only_if_its_parts_can_stay_in_place(self):
        cluster = self.start_store("ext4")
        upload = self.begin_multipart(self.key, self.parts)

        # Without the first part, all others would have to move.
        response = self.s3.post(self.key, parts_document(enumerate(self.parts[1:], 2)), uploadId=upload)
        self.expect(response, 507)
        self.assertIn(b"needs space for a second copy", response.body)
        self.wait_for_free_space(cluster)

        self.complete(upload)
        self.check_object(cluster)

    def test_xfs_completes_an_upload_without_a_second_copy(self):
        cluster = self.start_store("xfs")
        upload = self.begin_multipart(self.key, self.parts)
        self.wait_for_free_space(cluster)

        self.complete(upload)
        self.check_object(cluster)

    def test_an_upload_completes_right_after_a_part_was_replaced(self):
        """The replaced part is still there, because of the long grace period."""
        self.start_store("ext4", "--grace=1h")
        upload = self.begin_multipart(self.key, self.parts)
        self.parts[2] = OTHER_DATA
        self.send_part(upload, 3)

        self.complete(upload)
        self.assert_object(self.key, b"".join(self.parts))

    def test_an_upload_completes_while_a_first_attempt_still_hangs(self):
        cluster = self.start_store("ext4")
        upload = self.begin_multipart(self.key, self.parts[:1])
        hanging = self.put_all_but_last_byte(self.key, OTHER_DATA, uploadId=upload, partNumber=2)
        wait_for("the attempt has its place", lambda: abandoned(cluster.volumes[0]))
        for number in range(2, 7):
            self.send_part(upload, number)

        self.complete(upload)

        # The upload no longer exists when the first attempt sends its last byte.
        hanging.send(OTHER_DATA[-1:])
        self.expect(hanging.answer(), 404)
        self.check_object(cluster)

    def test_an_upload_completes_after_every_large_part_was_replaced(self):
        cluster = self.start_store("ext4")
        upload = self.begin_multipart(self.key, self.parts)
        for number in range(1, 6):
            self.parts[number - 1] = content(number + 10)
            self.send_part(upload, number)
            self.wait_for_free_space(cluster)

        self.complete(upload)
        self.check_object(cluster)
        self.assertEqual(uploads_on(cluster.volumes[0]), [])
        cluster.run_larder("verify", "--deep")
