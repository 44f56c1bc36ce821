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
from ciphertexts import HEADERS_ATTRIBUTE, CiphertextTest, larder_decrypt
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
        """Checks that the command prints the plaintext, and returns its standard error."""
        finished = larder_decrypt(*args, **options)
        self.assertEqual(finished.stdout_bytes, TEXT, finished)
        return finished.stderr

    def assert_refuses(self, reason, *args, exit_status=1, **options):
        """Runs the command with the output file "out". It must fail, and leave no new file."""
        files_before = set(os.listdir(self.folder))
        finished = larder_decrypt("-o", self.folder + "/out", *args, exit_status=exit_status, **options)
        self.assertIn(reason, finished.stderr)
        self.assertEqual(set(os.listdir(self.folder)), files_before)

    def test_the_independent_decrypter_reads_the_vector(self):
        self.assertEqual(decrypter.decrypt(KEY, NAME, STORED, LABEL), TEXT)

    def test_the_independent_decrypter_refuses_a_wrong_tag(self):
        with self.assertRaises(AssertionError):
            decrypter.decrypt(KEY, NAME, STORED[:-1] + b"?", LABEL)

    def test_a_key_file_may_have_any_common_form_and_encoding(self):
        in_base64 = base64.b64encode(KEY).decode()
        forms = {
            "raw": KEY.decode(),
            "base64": in_base64,
            "base64 without padding": in_base64[:-1],
            "hexadecimal": KEY.hex().upper(),
            "hexadecimal with a line break after 30 bytes": KEY.hex("\n", -30),
        }
        endings_and_encodings = [("", "ascii"), ("\n", "ascii"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16"),
                                 ("", "utf-16-be")]

        for form, text in forms.items():
            for ending, encoding in endings_and_encodings:
                with self.subTest(form, ending=ending, encoding=encoding):
                    self.assert_decrypts(self.write_file(), key=(text + ending).encode(encoding))

    def test_a_key_file_without_32_bytes_is_refused(self):
        keys = {"empty": b"", "31 bytes": KEY[1:], "33 bytes": KEY + b"x", "64 bytes": KEY * 2,
                "65 hexadecimal digits": b"0" * 65, "33 bytes in base64": b"A" * 44}
        for case, key in keys.items():
            with self.subTest(case):
                self.assert_refuses("found no key", self.write_file(), key=key, exit_status=2)

    def test_without_a_label_a_wrong_key_cannot_be_told_from_a_wrong_name(self):
        self.assert_refuses("the key or the name is wrong", self.write_file(), key=OTHER_KEY)

    def test_32_bytes_that_look_like_utf_16_are_taken_for_a_raw_key(self):
        key = b"\xff\xfe" + bytes(29) + b"\n"
        self.assert_refuses("the key or the name is wrong", self.write_file(), key=key)

    def test_the_label_reveals_a_wrong_key(self):
        self.assert_refuses("another key", self.write_file(), "--label", LABEL, key=OTHER_KEY)

    def test_a_key_in_place_of_its_file_is_not_repeated(self):
        path = self.write_file()
        for key in KEY.hex(), KEY.hex()[:-1], KEY.decode(), base64.b64encode(KEY).decode():
            with self.subTest(key):
                alone = run_larder("decrypt", key, exit_status=2)
                after_the_file = run_larder("decrypt", path, key, exit_status=2)
                before_the_file = run_larder("decrypt", key, path, exit_status=2)

                for finished in alone, after_the_file, before_the_file:
                    self.assertNotIn(key[:16], finished.output)
                self.assertIn("not the key itself", before_the_file.stderr)

    def test_the_name_is_derived_from_the_path(self):
        paths = {
            "the name itself": NAME,
            "a replica of larder": file_path(NAME),
            "a replica of minikeyvalue": mkv_path(NAME),
            "a replica of a version": file_path(NAME, generation=17) + "v",
            "a replica without its two directories": file_path(NAME)[len("/xx/yy"):],
        }
        for case, relative_path in paths.items():
            with self.subTest(case):
                path = self.write_file(relative_path)
                self.assert_decrypts(path)
                self.assert_decrypts(path.name, "--label", LABEL, cwd=path.parent)

    def test_a_renamed_file_needs_the_name_option(self):
        self.assert_refuses("--name", self.write_file("/renamed"))

    def test_the_label_reveals_a_wrong_name(self):
        self.assert_refuses("another name", self.write_file(), "--name", "photos/dog", "--label", LABEL)

    def test_standard_input_is_decrypted_with_the_given_name(self):
        self.assert_decrypts("-", "--name", NAME.removeprefix("/"), data=STORED)
        self.assert_decrypts("-", "--name", "s3:/" + NAME, data=STORED)

    def test_without_a_label_the_command_warns_that_parts_may_be_missing(self):
        warning = self.assert_decrypts(self.write_file())
        self.assertRegex(warning, "completeness is unverified.* 21 bytes, parts 1 7\n")

    def test_with_a_label_there_is_no_warning(self):
        warning = self.assert_decrypts(self.write_file(), "--label", LABEL + "\r\n")
        self.assertEqual(warning, "")

    def test_an_invalid_label_is_refused(self):
        self.assert_refuses("--label must be", self.write_file(), "--label", "nonsense")

    def test_a_label_in_either_attribute_reveals_a_missing_part(self):
        attributes = {HEADERS_ATTRIBUTE: f"Larder-Encrypted: {LABEL}\n", "user.larder-encrypted": LABEL}
        for attribute, value in attributes.items():
            path = self.write_file()
            os.setxattr(path, attribute, value.encode())

            # The command uses the label, unless it is told to ignore it.
            self.assertEqual(self.assert_decrypts(path), "")
            self.assertIn("unverified", self.assert_decrypts(path, "--label", "none"))

            # Rewriting the file keeps its attribute.
            path.write_bytes(FIRST)
            self.assert_refuses("incomplete", path)
            path.write_bytes(LAST)
            self.assert_refuses("altered", path)
            path.unlink()

    def test_bad_content_is_refused_even_without_a_label(self):
        contents_and_reasons = {
            "empty": (b"", "does not begin"),
            "not encrypted": (TEXT * 9, "does not begin"),
            "cut within the first frame": (FIRST[:56], "incomplete"),
            "last byte missing": (STORED[:-1], "corrupt"),
            "byte appended": (STORED + b"\0", "continues"),
            "doubled": (STORED * 2, "continues"),
            "parts swapped": (LAST + FIRST, "continues"),
        }
        for case, (stored, reason) in contents_and_reasons.items():
            with self.subTest(case):
                self.assert_refuses(reason, self.write_file(stored=stored))

    def test_an_input_that_cannot_be_read_is_refused(self):
        self.assert_refuses("No such file", self.write_file(), self.folder + "/missing")
        self.assert_refuses("Is a directory", self.folder)

    def test_each_data_fragment_is_needed_once_in_any_order(self):
        # With the code 2+1, the two data fragments are the halves of the 133 stored bytes.
        one = self.write_file(file_path(NAME) + ".1of2+1", STORED[:67])
        two = self.write_file(file_path(NAME) + ".2of2+1", STORED[67:])
        parity = self.write_file(file_path(NAME) + ".3of2+1", b"parity")

        self.assert_decrypts(parity, two, one)
        self.assert_refuses("fragment 2 is missing", one, parity)
        self.assert_refuses("given twice", one, two, one)

    def test_only_a_success_replaces_the_output_file(self):
        output = self.write_file("/out", b"old")  # assert_refuses() names this file as the output too.

        self.assert_refuses("continues", self.write_file(stored=STORED + b"x"))
        self.assertEqual(output.read_bytes(), b"old")

        larder_decrypt(self.write_file(), "-o", output)
        self.assertEqual(output.read_bytes(), TEXT)

    def test_an_input_cannot_be_the_output(self):
        path = self.write_file()
        self.assert_refuses("also an input", path, "-o", path)

    def test_a_full_disk_is_reported(self):
        self.assert_refuses("No space", self.write_file(), "-o", "/dev/full")

    def test_a_terminal_cannot_be_the_output(self):
        screen, terminal = pty.openpty()
        with open(screen), open(terminal):
            self.assert_refuses("is a terminal", self.write_file(), "-o", "-", stdout=terminal)


class Replicas(CiphertextTest):
    def test_the_replicas_of_versions_with_a_long_name_are_decrypted(self):
        cluster = self.start_sse_c_store()
        name = self.bucket + "/" + "é?" * 300
        document = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, document, versioning=""))
        self.put_encrypted(name, b"old")
        self.put_encrypted(name, b"new")

        plaintexts = [larder_decrypt(file.path).stdout_bytes for file in files_of(cluster, name)]

        self.assertEqual(plaintexts, [b"old", b"new"])
