"""`larder decrypt` and the independent decrypter read a fixed vector, which pins the format.

The vector is a multipart object. FIRST and LAST are the encrypted frames of its parts 1 and 7, which have 12
and 9 bytes of text. LABEL is the header that is stored with the file, and its last words list those parts.
The encryption depends on the object's name, which the command derives from the file's path.
"""
import base64
import os
import pathlib
import pty
import tempfile
import unittest

import decrypter
from ciphertexts import FIELDS, CiphertextTest, larder_decrypt
from client_keys import KEY, OTHER_KEY
from coding import files_of
from command_runner import run_larder
from layout import file_path, mkv_path

# Never change this vector, because stored objects have its format.
NAME, TEXT = "/photos/a/cat???.jpg", b"first part, last part"
FIRST = bytes.fromhex(
    "010100010000000c000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
    "de73f1fa552ee71c71bacf604345fe9547476147daad7cb0a661b3a1")
LAST = bytes.fromhex(
    "0101000700000009000102030405060708090a0b0c0d0e0f707172737475767778797a7b7c7d7e7f"
    "30eff9f4dfd9f315086dac23883d9753315ac3a517988db980")
LABEL = (
    "1 000102030405060708090a0b0c0d0e0f b57517f2bbaa182ee0c268a444575b292f088f5cddf03"
    "c34964e0d8d9582737b 56f62f86678460ab 3452e6099d50a941fefc35151816f42515426f799b9"
    "656adb92de2e8e1677b72 21 1x12 7:1x9")
STORED = FIRST + LAST


class Vector(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def write_file(self, name=NAME, stored=STORED):
        path = pathlib.Path(self.folder + name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(stored)
        return path

    def assert_decrypts(self, *args, **options):
        """Checks that the command prints the plaintext, and returns its messages."""
        done = larder_decrypt(*args, **options)
        self.assertEqual((done.returncode, done.stdout), (0, TEXT), (options, done))
        return done.stderr.decode()

    def assert_refuses(self, why, *args, status=1, **options):
        """Checks that the command fails with this reason, and leaves no new file."""
        before = set(os.listdir(self.folder))
        done = larder_decrypt("-o", self.folder + "/out", *args, **options)
        self.assertIn(why, done.stderr.decode())
        self.assertEqual((done.returncode, set(os.listdir(self.folder))), (status, before))

    def test_the_independent_decrypter(self):
        self.assertEqual(decrypter.decrypt(KEY, NAME, STORED, LABEL), TEXT)
        self.assertRaises(AssertionError, decrypter.decrypt, KEY, NAME, STORED[:-1] + b"?", LABEL)

    def test_key_files(self):
        encoded = base64.b64encode(KEY).decode()

        # The key may be raw, base64 with or without padding, or hexadecimal on one or two lines.
        for text in (KEY.decode(), encoded, encoded[:-1], KEY.hex().upper(), KEY.hex("\n", -30)):
            for end, encoding in (("", "ascii"), ("\n", "ascii"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16"),
                                  ("", "utf-16-be")):
                self.assert_decrypts(self.write_file(), key=(text + end).encode(encoding))

        # None of these has 32 bytes in any of those forms.
        for key in (b"", KEY[1:], KEY + b"x", KEY * 2, b"0" * 65, b"A" * 44):
            self.assert_refuses("found no key", self.write_file(), key=key, status=2)

        # The second key is 32 raw bytes, although it looks like UTF-16 with a line break.
        for key in (OTHER_KEY, b"\xff\xfe" + bytes(29) + b"\n"):
            self.assert_refuses("the key or the name is wrong", self.write_file(), key=key)
        self.assert_refuses("another key", self.write_file(), "--label", LABEL, key=OTHER_KEY)

    def test_a_key_in_place_of_its_file_is_not_repeated(self):
        for key in KEY.hex(), KEY.hex()[:-1], KEY.decode(), base64.b64encode(KEY).decode():
            for args in [key], [self.write_file(), key], [key, self.write_file()]:
                done = run_larder("decrypt", *args, exit_status=2)
                self.assertNotIn(key[:16], done.output)
            self.assertIn("not the key itself", done.stderr)

    def test_names(self):
        # The name is found in a plain path, and in the path of a replica as larder or minikeyvalue names it,
        # with a version's suffix, or without its two directories.
        for name in (NAME, file_path(NAME), mkv_path(NAME), file_path(NAME, 17) + "v", file_path(NAME)[6:]):
            path = self.write_file(name)
            self.assert_decrypts(path)
            self.assert_decrypts(path.name, "--label", LABEL, cwd=path.parent)

        self.assert_refuses("--name", self.write_file("/renamed"))
        self.assert_refuses("another name", self.write_file(), "--name", "photos/dog", "--label", LABEL)
        for name in NAME[1:], "s3:/" + NAME:
            self.assert_decrypts("-", "--name", name, input=STORED)

    def test_only_the_label_shows_a_missing_part(self):
        self.assertRegex(self.assert_decrypts(self.write_file()),
                         "completeness is unverified.* 21 bytes, parts 1 7\n")
        self.assertEqual(self.assert_decrypts(self.write_file(), "--label", LABEL + "\r\n"), "")
        self.assert_refuses("--label must be", self.write_file(), "--label", "nonsense")

        # The label can also come from either attribute of the file.
        for attribute, value in ((FIELDS, f"Larder-Encrypted: {LABEL}\n"), ("user.larder-encrypted", LABEL)):
            os.setxattr(self.write_file(), attribute, value.encode())
            self.assertEqual(self.assert_decrypts(self.write_file()), "")
            self.assertIn("unverified", self.assert_decrypts(self.write_file(), "--label", "none"))
            self.assert_refuses("incomplete", self.write_file(stored=FIRST))
            self.assert_refuses("altered", self.write_file(stored=LAST))
            self.write_file().unlink()

    def test_bad_files_without_a_label(self):
        for stored, why in ((b"", "does not begin"), (TEXT * 9, "does not begin"), (FIRST[:56], "incomplete"),
                            (STORED[:-1], "corrupt"), (STORED + b"\0", "continues"),
                            (STORED * 2, "continues"), (LAST + FIRST, "continues")):
            self.assert_refuses(why, self.write_file(stored=stored))
        self.assert_refuses("No such file", self.write_file(), self.folder + "/missing")
        self.assert_refuses("Is a directory", self.folder)

    def test_fragments(self):
        # With the code 2+1, the two data fragments are the halves of the 133 stored bytes.
        one, two, parity = (self.write_file(f"{file_path(NAME)}.{number}of2+1", stored)
                            for number, stored in enumerate((STORED[:67], STORED[67:], b"parity"), 1))
        self.assert_decrypts(parity, two, one)
        self.assert_refuses("fragment 2 is missing", one, parity)
        self.assert_refuses("given twice", one, two, one)

    def test_outputs(self):
        # assert_refuses() also writes to this file. A failure keeps its content, and a success replaces it.
        output = self.write_file("/out", b"old")
        self.assert_refuses("continues", self.write_file(stored=STORED + b"x"))
        self.assertEqual(output.read_bytes(), b"old")
        self.assertEqual(larder_decrypt(self.write_file(), "-o", output).returncode, 0)
        self.assertEqual(output.read_bytes(), TEXT)

        self.assert_refuses("also an input", self.write_file(), "-o", self.write_file())
        self.assert_refuses("No space", self.write_file(), "-o", "/dev/full")
        screen, terminal = pty.openpty()
        with open(screen), open(terminal):
            self.assert_refuses("is a terminal", self.write_file(), "-o", "-", stdout=terminal)


class Replicas(CiphertextTest):
    def test_versions_with_a_long_name(self):
        cluster = self.keyed_store()
        name = self.bucket + "/" + "é?" * 300
        document = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, document, versioning=""))
        values = [self.put_keyed(name, value) for value in (b"old", b"new")]
        self.assertEqual([larder_decrypt(file.path).stdout for file in files_of(cluster, name)], values)
