"""Altered frames, parts and labels give no wrong byte and no false success, even if all MD5s match.

An encrypted file consists of frames. Each has a header of 40 bytes, up to FRAME_TEXT bytes of ciphertext, and
a tag of 16 bytes. The label is a stored header that describes the object. For a multipart object, it has the
words VERSION ID KEY-CHECK NAME-DIGEST SEAL SIZE PARTS. The last two are the layout, which the seal
authenticates.
"""
import os
import pathlib
import shutil

from ciphertexts import FIELDS, CiphertextTest, label_of, larder_decrypt
from client_keys import FRAME_TEXT, sse_c_headers
from coding import content, files_of
from corruption import remove_attributes
from decrypter import split
from harness import md5
from s3 import PART, text

SINGLE = content(1, 3 * FRAME_TEXT + 100)
PARTS = [(1, PART), (2, b"the end")]
EQUAL_PARTS = [(1, PART), (2, PART[::-1])]


def flip_bit(frame, offset):
    return frame[:offset] + bytes([frame[offset] ^ 1]) + frame[offset + 1:]


def edit_word(label, word):
    """Changes the first character of the word with this index."""
    words = label.split()
    words[word] = "01"[words[word][0] == "0"] + words[word][1:]
    return " ".join(words)


# Each case has the object's content, and a function that returns its altered frames. The function gets
# the segments of the object (`new`) and of an earlier object with the same name and key (`old`).
# A segment is the list of one part's frames.
FRAME_CASES = {
    # The offsets hit the format, the flag of the last frame, the part number, the length (twice), the ID, the
    # salt, the ciphertext and the tag.
    **{f"flipped {offset}":
       (SINGLE, lambda new, _, offset=offset: [new[0][0], flip_bit(new[0][1], offset), *new[0][2:]])
       for offset in (0, 1, 3, 5, 7, 8, 24, 40, FRAME_TEXT + 55)},
    # A frame has 56 bytes besides its text, so the first frame ends at FRAME_TEXT + 56.
    **{f"cut to {size}": (SINGLE, lambda new, _, size=size: [b"".join(new[0])[:size]])
       for size in (0, 1, 56, 57, FRAME_TEXT + 56, FRAME_TEXT + 112, -1)},
    "flipped empty": (b"", lambda new, _: [flip_bit(new[0][0], 55)]),
    "first frame dropped": (SINGLE, lambda new, _: new[0][1:]),
    "frames swapped": (SINGLE, lambda new, _: [new[0][index] for index in (0, 2, 1, 3)]),
    "frame repeated": (SINGLE, lambda new, _: [new[0][index] for index in (0, 0, 2, 3)]),
    "frame spliced": (SINGLE, lambda new, old: [new[0][0], old[0][1], *new[0][2:]]),
    "all frames spliced": (SINGLE, lambda _, old: old[0]),
    "byte appended": (SINGLE, lambda new, _: [*new[0], b"\0"]),
    "doubled": (SINGLE, lambda new, _: new[0] * 2),
    "parts swapped": (EQUAL_PARTS, lambda new, _: new[1] + new[0]),
    "part repeated": (EQUAL_PARTS, lambda new, _: new[0] * 2),
    "part spliced": (PARTS, lambda new, old: new[0] + old[1]),
    "last part dropped": (PARTS, lambda new, _: new[0]),
    "first part dropped": (PARTS, lambda new, _: new[1]),
}
# Each case has the content, and a function that alters the label. Only the first segment is kept.
LABEL_CASES = {
    **{f"word {index} edited": ([(1, SINGLE)], lambda label, index=index: edit_word(label, index))
       for index in range(7)},
    "layout shortened": (PARTS, lambda label: " ".join(label.split()[:5]) + " 5242880 1x5242880"),
    "layout removed": (PARTS, lambda label: " ".join(label.split()[:5])),
    "seal removed": (PARTS, lambda label: " ".join(label.split()[:4])),
}


def rewrite(path, frames, label):
    """Leaves a file that the volume server takes for intact."""
    stored = b"".join(frames)
    fields = os.getxattr(path, FIELDS).replace(label_of(path).encode(), label.encode())
    remove_attributes(path)
    pathlib.Path(path).write_bytes(stored)
    os.setxattr(path, FIELDS, fields)
    created = os.stat(path).st_mtime_ns // 10 ** 6
    os.setxattr(path, "user.larder.info", f"{md5(stored)} {len(stored)} {created}".encode())


class Altered(CiphertextTest):
    def path_of(self, case):
        (file,) = files_of(self.cluster, f"{self.bucket}/{case}")
        return file.path

    def segments(self, case):
        return split(self.read(self.path_of(case)))

    def succeeds(self, answer, expected):
        """Returns whether the response is a complete success. Fails the test if it has a wrong byte."""
        if not answer or answer.status >= 400:
            return False
        self.assert_same_bytes(answer.body, expected[:len(answer.body)])
        if len(answer.body) < int(answer.headers["content-length"]):
            return False
        self.assert_same_bytes(answer.body, expected)
        return True

    def check_every_read(self, case, value, is_intact):
        """Only an intact object can be read completely, copied or decrypted. No read gives a wrong byte."""
        name, copy = f"{self.bucket}/{case}", f"{self.bucket}/copy of {case}"
        output = self.cluster.path(case)
        self.assertEqual(self.succeeds(self.s3.get(name, sse_c_headers()), value), is_intact)

        # A range must succeed if the object is intact, and may succeed if it avoids the altered frames.
        for first in (0, FRAME_TEXT - 1, FRAME_TEXT, 2 * FRAME_TEXT, len(PART) - 1, len(PART)):
            answer = self.get_range(name, first, first + 1)
            self.assertGreaterEqual(self.succeeds(answer, value[first:first + 2]), is_intact)
        self.assertEqual(self.succeeds(self.get_range(name, 0, ""), value), is_intact)
        self.succeeds(self.get_range(name, "", 3), value[-3:])

        for fields in ({}, sse_c_headers()):
            answer = self.s3.copy(name, copy, {**sse_c_headers(source=True), **fields})
            self.assertEqual(bool(text(answer, "ETag")), is_intact, answer)
            self.expect(self.s3.head(copy, fields), 200 if is_intact else 404)
        answer = self.s3.copy(name, copy, sse_c_headers(source=True), uploadId=self.begin_multipart(copy), partNumber=1)
        self.assertEqual(bool(text(answer, "ETag")), is_intact, answer)

        done = larder_decrypt(self.path_of(case), "-o", output)
        self.assertEqual((done.returncode, os.path.exists(output)), (0 if is_intact else 1, is_intact), done)

    def test_after_a_rebuild(self):
        cluster = self.cluster = self.keyed_store()

        # "control" is rewritten without a change, and "moved" gets the file of "control". A spliced object is
        # first uploaded with other content, which supplies the old frames.
        cases = {**FRAME_CASES, **LABEL_CASES, "moved": (SINGLE[::-1], None), "control": (PARTS, None)}
        earlier, values = {}, {}
        for case, (value, _) in cases.items():
            if "spliced" in case:
                self.put_keyed(f"{self.bucket}/{case}", SINGLE[::-1] if value is SINGLE else
                               [(number, part[::-1]) for number, part in value])
                earlier[case] = self.segments(case)
            values[case] = self.put_keyed(f"{self.bucket}/{case}", value)

        # The files are altered offline, and the checksums and the index are made to match them.
        cluster.settle()
        cluster.wait_idle()
        cluster.master.stop()
        cluster.volumes[0].stop()
        for case in ("moved", "control"):
            rewrite(self.path_of(case), sum(self.segments("control"), []), label_of(self.path_of("control")))
        for case, (_, change) in FRAME_CASES.items():
            path = self.path_of(case)
            rewrite(path, change(self.segments(case), earlier.get(case)), label_of(path))
        for case, (_, change) in LABEL_CASES.items():
            path = self.path_of(case)
            rewrite(path, self.segments(case)[0], change(label_of(path)))
        shutil.rmtree(cluster.volumes[0].dir + "/.larder/checksums")
        cluster.volumes[0].start()
        self.rebuild(cluster)

        self.assertTrue(self.verify(cluster)["ok"])  # Only the encryption can notice the changes.
        for case, value in values.items():
            with self.subTest(case):
                self.assertIsNotNone(cluster.record(f"{self.bucket}/{case}"))
                self.check_every_read(case, value, is_intact=case == "control")
