"""AWS's SDKs for Java, Go, JavaScript and Python work with their default settings, with and without TLS.

Each program in sdks/ is given only the endpoint, the region and the access key. It finds the files "small"
and "large" in its working directory. It uploads and downloads objects, reads a range, copies, lists in pages,
deletes, and uses presigned URLs and the SDK's transfer manager. It fails if any result is wrong.

With the further arguments KEY and KEY_MD5, a program tests only its transfer managers, with that encryption
key (SSE-C). Each manager uploads, downloads and, if it can, copies "large". It also sends conditions that
hold, and one that fails.

The programs and the store run in a network namespace that has only loopback, so no default can lead an SDK to
another host. cluster/s3_api/test_sdk_requests.py replays their requests in the first tier.
"""
import os
import pathlib
import re
import shutil
import tempfile
from urllib.parse import quote

from client_keys import sse_c_headers
from client_store import MIB, REGION, VENV, random_bytes
from command_runner import run_command
from namespaces import NetworkTest, ip
from s3 import texts
from s3_stores import ROOT, credentials
from store_keys import AES256, bytes_below
from supervised import Endpoint
from waiting import wait_for

PROGRAMS = pathlib.Path(__file__).resolve().with_name("sdks")
INSTALLED = pathlib.Path(VENV).with_name("sdks")  # by tools/internal/sdks.sh
SMALL = random_bytes(300_001)
LARGE = random_bytes(50 * MIB + 1)  # Iceberg uses a multipart upload from 48 MiB on, and the SDKs earlier.
# Every program leaves these objects in the bucket.
STORED = {"small": SMALL, "empty": b"", "odd/a b+c%20&ü": SMALL, "copy": SMALL, "presigned": SMALL,
          "large": LARGE}


class SdkCases:
    """The tests that every SDK must pass. A subclass provides these members:

    LANGUAGE        the name of the SDK's directory
    TOOLCHAIN       what a user must install to get the SDK
    EXTRA_OBJECTS   the objects that only this program stores
    ENCRYPTED       the keys of the objects that the program stores with an encryption key
    build()         returns the program's command line
    trust()         makes the program accept a CA
    """

    EXTRA_OBJECTS = {}
    ENCRYPTED = ["keyed"]

    def setUp(self):
        self.sdk = INSTALLED / self.LANGUAGE
        if not (self.sdk / "installed").exists():
            self.skipTest(f"needs the {self.LANGUAGE} SDK. Install {self.TOOLCHAIN}, "
                          "and run tools/deps.sh test")
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "LC_ALL": "C.UTF-8",
                    "AWS_EC2_METADATA_DISABLED": "true"}
        self.command = self.build()
        super().setUp()
        ip(["link delete switch"])  # NetworkTest has created this bridge. Only loopback remains.

    def run_with_sdk(self, *argv, env=None, **options):
        """Runs a command in the program's directory. A failure names the versions of the SDK."""
        try:
            return run_command(*argv, cwd=self.home, env=env or self.env, **options)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{(self.sdk / 'versions').read_text()}") from None

    def run_program_and_check_objects(self, machine, account=ROOT):
        (self.home / "small").write_bytes(SMALL)
        (self.home / "large").write_bytes(LARGE)

        # ROOT is the administrator's access key and secret key.
        self.run_with_sdk(*self.command, machine.settings["s3"], REGION, *account)

        # The bucket has exactly the expected objects, and the native API returns them intact.
        s3 = machine.s3()
        expected = STORED | self.EXTRA_OBJECTS
        self.assertEqual(texts(s3.get("/bucket"), "Contents/Key"), sorted(expected))
        for key, data in expected.items():
            response = self.expect(machine.request("GET", "/bucket/" + quote(key)), 200)
            self.assertTrue(response.body == data, key + " differs")

        # The program has uploaded "small" with a type and metadata, which its copy keeps. "aws-chunked" only
        # describes the framing of the upload, and must not be stored.
        for key in "small", "copy":
            headers = s3.head("/bucket/" + key).headers
            self.assertEqual(headers["content-type"], "text/x-test")
            self.assertEqual(headers["x-amz-meta-colour"], "blue")
            self.assertNotIn("aws-chunked", headers.get("content-encoding", ""))

        large_keys = [key for key, data in expected.items() if data is LARGE]
        for key in large_keys:
            self.assert_multipart_etag(s3.head("/bucket/" + key), key)

    def assert_multipart_etag(self, response, key):
        """The ETag of a multipart upload ends in a hyphen and the number of parts."""
        self.assertIn("-", response.headers["etag"], key + " was not a multipart upload")

    def test_the_sdk_works_without_tls(self):
        machine = self.machine()
        machine.start("data", *credentials(self))
        self.assertRegex(machine.settings["s3"], "^http://")

        self.run_program_and_check_objects(machine)

    def test_the_sdk_works_with_tls(self):
        machine = self.machine()
        machine.start("data", "--tls", *credentials(self))
        self.assertRegex(machine.settings["s3"], "^https://")
        self.trust(machine.settings["tls-ca"])

        self.run_program_and_check_objects(machine)

    def test_transfer_managers_work_with_an_encryption_key_and_conditions(self):
        machine = self.machine()
        machine.start("data", "--tls", "--client-keys", *credentials(self))
        self.trust(machine.settings["tls-ca"])
        s3 = machine.s3()
        self.expect(s3.put("/bucket"), 200)
        wait_for("the store accepts encryption keys",
                 lambda: s3.put("/bucket/probe", b"", sse_c_headers()).status == 200)

        data = LARGE[:17 * MIB]
        (self.home / "small").write_bytes(SMALL)
        (self.home / "large").write_bytes(data)

        _algorithm, encryption_key, key_md5 = sse_c_headers().values()
        self.run_with_sdk(*self.command, machine.settings["s3"], REGION, *ROOT, encryption_key, key_md5)

        for key in self.ENCRYPTED:
            response = self.expect(s3.get("/bucket/" + key, sse_c_headers()), 200)
            self.assertTrue(response.body == data, key + " differs")
            self.assert_multipart_etag(response, key)


class StoreKeyCases(SdkCases):
    """The further tests of encryption with the store's key (SSE-S3).

    With the further argument AES256, the program only uploads and downloads "small" and "large", and asks the
    store to encrypt them.
    """

    def start_encrypting_store(self):
        """Starts a store as `larder init` would. Returns it, and an access key for only "bucket"."""
        machine = self.machine()
        (machine / "password").write_text("the-password-of-the-owner")
        machine.start("data", "--tls", "--secrets-dir", "system", "--root-user", "owner",
                      "--root-password-file", "password")
        self.trust(machine.settings["tls-ca"])

        machine.run_larder("bucket", "bucket", "--create")
        added = machine.run_larder("key", "add", "app", "--bucket", "bucket").stdout
        return machine, ("app", re.search(r"Secret key: +(\S+)", added)[1])

    def assert_no_plain_text(self, machine):
        stored = bytes_below(machine / "data")
        for data in SMALL, LARGE:
            self.assertFalse(data[:50] in stored, "a disk has plain text")

    def test_the_sdk_works_in_a_bucket_with_default_encryption(self):
        machine, account = self.start_encrypting_store()
        machine.run_larder("bucket", "bucket", "--encrypt")

        self.run_program_and_check_objects(machine, account)

        self.assert_no_plain_text(machine)

    def test_uploads_that_ask_for_encryption_get_the_stores_key(self):
        machine, account = self.start_encrypting_store()
        files = {"small": SMALL, "large": LARGE[:17 * MIB]}
        for name, data in files.items():
            (self.home / name).write_bytes(data)

        self.run_with_sdk(*self.command, machine.settings["s3"], REGION, *account, "AES256")

        s3 = Endpoint(machine.settings["s3"], account)
        for name, data in files.items():
            response = self.expect(s3.get("/bucket/" + name), 200)
            self.assertTrue(response.body == data, name + " differs")
            self.assertLessEqual(AES256.items(), response.headers.items())
        self.assert_multipart_etag(s3.head("/bucket/large"), "large")
        self.assert_no_plain_text(machine)


class Java(StoreKeyCases, NetworkTest):
    LANGUAGE = "java"
    TOOLCHAIN = "a JDK 25 or later and Maven"
    EXTRA_OBJECTS = {"large-copy": LARGE, "async": SMALL, "iceberg/small": SMALL, "iceberg/large": LARGE,
                     "crt": LARGE, "crt-copy": LARGE}
    ENCRYPTED = ["keyed", "keyed-copy", "crt", "crt-copy"]

    def build(self):
        classes = ["-cp", f"{self.home}:{self.sdk}/lib/*"]
        self.run_with_sdk("javac", *classes, "-d", self.home, PROGRAMS / "Sdk.java")
        return ["java", *classes, "Sdk"]

    def trust(self, ca):
        self.run_with_sdk("keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", "trusted.p12",
                          "-storepass", "changeit")
        java, *arguments = self.command
        self.command = [java, "-Djavax.net.ssl.trustStore=trusted.p12",
                        "-Djavax.net.ssl.trustStorePassword=changeit", *arguments]

    def test_the_sdk_works_with_a_store_without_credentials(self):
        """tools/start.sh starts such a store, which accepts any access key."""
        machine = self.machine()
        machine.start("data")

        self.run_program_and_check_objects(machine)


class Go(StoreKeyCases, NetworkTest):
    LANGUAGE = "go"
    TOOLCHAIN = "Go 1.27 or later"

    def build(self):
        for source in self.sdk / "go.mod", self.sdk / "go.sum", PROGRAMS / "sdk.go":
            shutil.copy(source, self.home)
        self.run_with_sdk("go", "build", "-buildvcs=false", "-o", "sdk", env=os.environ | {"GOPROXY": "off"})
        return ["./sdk"]

    def trust(self, ca):
        # SSL_CERT_FILE is for net/http, which requests the presigned URLs.
        self.env |= {"AWS_CA_BUNDLE": ca, "SSL_CERT_FILE": ca}


class JavaScript(StoreKeyCases, NetworkTest):
    LANGUAGE = "javascript"
    TOOLCHAIN = "Node.js 26 or later and npm"

    def build(self):
        self.env["NODE_PATH"] = str(self.sdk / "node_modules")
        return ["node", PROGRAMS / "sdk.js"]

    def trust(self, ca):
        self.env["NODE_EXTRA_CA_CERTS"] = ca


class Python(StoreKeyCases, NetworkTest):
    LANGUAGE = "python"
    TOOLCHAIN = "Python with its module venv"
    EXTRA_OBJECTS = {"large-copy": LARGE}
    ENCRYPTED = ["keyed", "keyed-copy"]

    def build(self):
        return [self.sdk / "bin/python", PROGRAMS / "sdk.py"]

    def trust(self, ca):
        # SSL_CERT_FILE is for http.client, which requests the presigned URLs.
        self.env |= {"AWS_CA_BUNDLE": ca, "SSL_CERT_FILE": ca}
