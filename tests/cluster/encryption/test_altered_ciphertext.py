"""Altered frames, parts and labels give no wrong byte and no false success, even if all MD5s match.

An encrypted file consists of frames. Each has a header of 40 bytes, up to FRAME_TEXT bytes of ciphertext, and
a tag of 16 bytes. The label is a stored header that describes the object. For a multipart object, it has the
words VERSION ID KEY-CHECK NAME-DIGEST SEAL SIZE PARTS. The last two are the layout, which the seal
authenticates.
"""
import dataclasses
import os
import pathlib
import shutil
from collections.abc import Callable

from ciphertexts import HEADERS_ATTRIBUTE, CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_OVERHEAD, FRAME_TEXT, sse_c_headers
from coding import content, files_of
from corruption import remove_attributes
from decrypter import split_into_segments
from harness import md5
from s3 import PART, text

FULL_FRAME = FRAME_TEXT + FRAME_OVERHEAD
FOUR_FRAMES = content(seed=1, size=3 * FRAME_TEXT + 100)
# A multipart object is a list of pairs of a part number and bytes.
PARTS = [(1, PART), (2, b"the end")]
EQUAL_PARTS = [(1, PART), (2, PART[::-1])]


@dataclasses.dataclass
class Case:
    """An object, and the change to its file. A segment is the list of one part's frames."""

    value: bytes | list
    # This gets the segments of the object and of its predecessor, and returns the altered frames.
    frames: Callable
    label: Callable = str  # This gets the label, and returns the altered label.
    predecessor: bytes | list | None = None  # It is stored first, with the same name and encryption key.


def flip_bit(frame, offset):
    return frame[:offset] + bytes([frame[offset] ^ 1]) + frame[offset + 1:]


def flipped_in_second_frame(offset):
    def alter(segments, _):
        first, second, *others = segments[0]
        return [first, flip_bit(second, offset), *others]
    return Case(FOUR_FRAMES, frames=alter)


def cut_to(size):
    return Case(FOUR_FRAMES, frames=lambda segments, _: [b"".join(segments[0])[:size]])


def frames_in_order(*positions):
    return Case(FOUR_FRAMES, frames=lambda segments, _: [segments[0][position] for position in positions])


def first_segment(segments, _):
    return segments[0]


def edited_label_word(position):
    def change_first_character(label):
        words = label.split()
        replacement = "1" if words[position].startswith("0") else "0"
        words[position] = replacement + words[position][1:]
        return " ".join(words)
    return Case([(1, FOUR_FRAMES)], frames=first_segment, label=change_first_character)


def last_part_dropped_with_label(kept_words, suffix=""):
    def shorten(label):
        return " ".join(label.split()[:kept_words]) + suffix
    return Case(PARTS, frames=first_segment, label=shorten)


CASES = {
    "flipped format": flipped_in_second_frame(offset=0),
    "flipped flag of the last frame": flipped_in_second_frame(offset=1),
    "flipped part number": flipped_in_second_frame(offset=3),
    "flipped high byte of the length": flipped_in_second_frame(offset=5),
    "flipped low byte of the length": flipped_in_second_frame(offset=7),
    "flipped ID": flipped_in_second_frame(offset=8),
    "flipped salt": flipped_in_second_frame(offset=24),
    "flipped ciphertext": flipped_in_second_frame(offset=40),
    "flipped tag": flipped_in_second_frame(offset=FULL_FRAME - 1),
    "flipped tag of an empty object":
        Case(b"", frames=lambda new, _: [flip_bit(new[0][0], FRAME_OVERHEAD - 1)]),

    "cut to nothing": cut_to(0),
    "cut to one byte": cut_to(1),
    "cut to the size of an empty object": cut_to(FRAME_OVERHEAD),
    "cut to the size of a one-byte object": cut_to(FRAME_OVERHEAD + 1),
    "cut to one frame": cut_to(FULL_FRAME),
    "cut to the size of a full and an empty frame": cut_to(FULL_FRAME + FRAME_OVERHEAD),
    "last byte cut": cut_to(-1),

    "first frame dropped": frames_in_order(1, 2, 3),
    "frames swapped": frames_in_order(0, 2, 1, 3),
    "frame repeated": frames_in_order(0, 0, 2, 3),
    "frame spliced": Case(FOUR_FRAMES, predecessor=FOUR_FRAMES[::-1],
                          frames=lambda new, old: [new[0][0], old[0][1], *new[0][2:]]),
    "all frames spliced": Case(FOUR_FRAMES, predecessor=FOUR_FRAMES[::-1], frames=lambda _, old: old[0]),
    "byte appended": Case(FOUR_FRAMES, frames=lambda new, _: [*new[0], b"\0"]),
    "doubled": Case(FOUR_FRAMES, frames=lambda new, _: new[0] * 2),

    "parts swapped": Case(EQUAL_PARTS, frames=lambda new, _: new[1] + new[0]),
    "part repeated": Case(EQUAL_PARTS, frames=lambda new, _: new[0] * 2),
    "part spliced": Case(PARTS, predecessor=[(number, part[::-1]) for number, part in PARTS],
                         frames=lambda new, old: new[0] + old[1]),
    "last part dropped": Case(PARTS, frames=first_segment),
    "first part dropped": Case(PARTS, frames=lambda new, _: new[1]),

    "VERSION edited": edited_label_word(0),
    "ID edited": edited_label_word(1),
    "KEY-CHECK edited": edited_label_word(2),
    "NAME-DIGEST edited": edited_label_word(3),
    "SEAL edited": edited_label_word(4),
    "SIZE edited": edited_label_word(5),
    "PARTS edited": edited_label_word(6),
    "layout shortened": last_part_dropped_with_label(kept_words=5, suffix=f" {len(PART)} 1x{len(PART)}"),
    "layout removed": last_part_dropped_with_label(kept_words=5),
    "seal removed": last_part_dropped_with_label(kept_words=4),
}


def rewrite(path, frames, label):
    """Leaves a file that the volume server takes for intact."""
    stored = b"".join(frames)
    fields = os.getxattr(path, HEADERS_ATTRIBUTE).replace(label_of(path).encode(), label.encode())
    remove_attributes(path)
    pathlib.Path(path).write_bytes(stored)
    os.setxattr(path, HEADERS_ATTRIBUTE, fields)
    created_ms = os.stat(path).st_mtime_ns // 10 ** 6
    os.setxattr(path, "user.larder.info", f"{md5(stored)} {len(stored)} {created_ms}".encode())


class Altered(CiphertextTest):
    """Each case has an object with the case's name."""

    def path_of(self, name):
        [file] = files_of(self.cluster, f"{self.bucket}/{name}")
        return file.path

    def segments(self, name):
        return split_into_segments(self.read(self.path_of(name)))

    def check_response(self, response, expected):
        """Fails the test if the response has a wrong byte. Returns whether it is a complete success."""
        if not response or response.status >= 400:
            return False
        self.assert_same_bytes(response.body, expected[:len(response.body)])
        if len(response.body) < int(response.headers["content-length"]):
            return False
        self.assert_same_bytes(response.body, expected)
        return True

    def check_every_read(self, name, plaintext, is_intact):
        """Only an intact object can be read completely, copied or decrypted. No read gives a wrong byte."""
        key = f"{self.bucket}/{name}"
        self.assertIsNotNone(self.cluster.record(key))
        self.assertEqual(self.check_response(self.s3.get(key, sse_c_headers()), plaintext), is_intact)

        # A range must succeed if the object is intact, and may succeed if it avoids the altered frames.
        for first in (0, FRAME_TEXT - 1, FRAME_TEXT, 2 * FRAME_TEXT, len(PART) - 1, len(PART)):
            response = self.get_range(key, first, first + 1)
            has_succeeded = self.check_response(response, plaintext[first:first + 2])
            if is_intact:
                self.assertTrue(has_succeeded, first)
        self.assertEqual(self.check_response(self.get_range(key, first=0), plaintext), is_intact)
        self.check_response(self.get_last_bytes(key, 3), plaintext[-3:])

        # The object is copied to a plain object, to an encrypted object, and to a part. Only a successful
        # copy reports an ETag.
        copy = f"{self.bucket}/copy of {name}"
        for encryption in ({}, sse_c_headers()):
            response = self.s3.copy(key, copy, {**sse_c_headers(source=True), **encryption})
            self.assertEqual(bool(text(response, "ETag")), is_intact, response)
            self.expect(self.s3.head(copy, encryption), 200 if is_intact else 404)
        upload = self.begin_multipart(copy)
        response = self.s3.copy(key, copy, sse_c_headers(source=True), uploadId=upload, partNumber=1)
        self.assertEqual(bool(text(response, "ETag")), is_intact, response)

        output = self.cluster.path(name)
        larder_decrypt(self.path_of(name), "-o", output, exit_status=0 if is_intact else 1)
        self.assertEqual(os.path.exists(output), is_intact)

    def test_no_altered_object_can_be_read_after_a_rebuild(self):
        self.cluster = self.start_sse_c_store()
        cluster = self.cluster
        plaintexts = {}
        old_segments = {}
        for name, case in CASES.items():
            if case.predecessor:
                self.put_encrypted(f"{self.bucket}/{name}", case.predecessor)
                old_segments[name] = self.segments(name)
            plaintexts[name] = self.put_encrypted(f"{self.bucket}/{name}", case.value)
        plaintexts["moved"] = self.put_encrypted(f"{self.bucket}/moved", FOUR_FRAMES[::-1])
        control_plaintext = self.put_encrypted(f"{self.bucket}/control", PARTS)

        # The files are altered offline.
        cluster.settle()
        cluster.wait_idle()
        cluster.master.stop()
        cluster.volumes[0].stop()
        for name, case in CASES.items():
            path = self.path_of(name)
            frames = case.frames(self.segments(name), old_segments.get(name))
            rewrite(path, frames, case.label(label_of(path)))

        # "moved" gets the file of "control". That is rewritten too, to show that rewrite() does no harm.
        control_frames = [frame for segment in self.segments("control") for frame in segment]
        control_label = label_of(self.path_of("control"))
        rewrite(self.path_of("moved"), control_frames, control_label)
        rewrite(self.path_of("control"), control_frames, control_label)

        # The checksums and the index are made to match, so only the encryption can notice the changes.
        shutil.rmtree(cluster.volumes[0].dir + "/.larder/checksums")
        cluster.volumes[0].start()
        self.rebuild_index(cluster)
        self.assertTrue(self.verify(cluster)["ok"])

        for name, plaintext in plaintexts.items():
            with self.subTest(name):
                self.check_every_read(name, plaintext, is_intact=False)
        self.check_every_read("control", control_plaintext, is_intact=True)
