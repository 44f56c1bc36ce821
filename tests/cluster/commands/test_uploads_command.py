"""`larder uploads` lists and aborts multipart uploads, and a full store advises it."""
import re
from typing import NamedTuple

from command_runner import ANY, run_larder
from harness import quote
from namespaces import NetworkTest
from s3 import text, texts
from store_secrets import VARIABLES
from supervised import ServerTest
from waiting import wait_for


def begin_upload(s3, key, *parts):
    """Begins a multipart upload with these parts, and returns its ID."""
    upload = text(s3.post(key, uploads=""), "UploadId")
    for number, part in enumerate(parts, 1):
        assert s3.put(key, part, uploadId=upload, partNumber=number).status == 200
    return upload


class Row(NamedTuple):
    parts: int
    size: str
    key: str


def rows(listing):
    """Parses the lines of `larder uploads`, each of which begins with a date and a time."""
    matches = re.findall(r"(?m)^[\d-]+ [\d:]+ +(\d+) +(\S+)  (.*)$", listing)
    return [Row(int(parts), size, key) for parts, size, key in matches]


class Uploads(ServerTest):
    """Each test has a store with the empty buckets "docs" and "photos"."""

    def setUp(self):
        super().setUp()
        self.store = self.local_machine(tls=True)
        self.store.start("a", env=VARIABLES)
        self.s3 = self.store.s3()
        for bucket in "/docs", "/photos":
            self.expect(self.s3.put(bucket), 200)

    def keys_with_uploads(self, bucket):
        return texts(self.s3.get(bucket, uploads=""), "Upload/Key")

    def test_list_and_abort(self):
        odd = "/docs/a+b &/ü%41"
        self.expect(self.s3.put(odd, b"finished"), 200)
        begin_upload(self.s3, odd, b"123", b"45")
        begin_upload(self.s3, "/docs/other")
        begin_upload(self.s3, "/photos/cat", b"1")

        # The listing covers all buckets.
        listing = self.store.run_larder("uploads", "--raw").stdout
        self.assertEqual(rows(listing), [Row(parts=2, size="5B", key=odd),
                                         Row(parts=0, size="0B", key="/docs/other"),
                                         Row(parts=1, size="1B", key="/photos/cat")])

        # "doc" names a bucket that does not exist, and is no prefix of "docs".
        self.assertIn("bucket doc:", self.store.run_larder("uploads", "doc", exit_status=1).stderr)

        # Active uploads are aborted only on purpose.
        self.assertIn("needs --older", self.store.run_larder("uploads", "--abort", exit_status=2).stderr)
        finished = self.store.run_larder("uploads", "--abort", "--older", "1d")
        self.assertEqual(finished.stdout, "Aborted 0 uploads.\n")
        self.assertEqual(finished.stderr, "")

        # Aborting one upload leaves the other uploads, and the finished object that has the same key.
        finished = self.store.run_larder("uploads", "--abort", "--older", "0s", "s3://docs/a+b &")
        self.assertEqual(rows(finished.stdout), [Row(parts=2, size="5B", key=quote(odd))])
        self.assertEqual(self.keys_with_uploads("/docs"), ["other"])
        self.assertEqual(self.keys_with_uploads("/photos"), ["cat"])
        self.assertEqual(self.s3.get(odd).body, b"finished")

    def test_a_name_means_a_key_or_a_folder(self):
        for key in "/docs/tmp", "/docs/tmp/a", "/docs/tmp2/b":
            begin_upload(self.s3, key)

        self.store.run_larder("uploads", "--abort", "--older", "now", "docs/tmp")

        self.assertEqual(self.keys_with_uploads("/docs"), ["tmp2/b"])

    def test_an_access_key_reaches_only_its_bucket(self):
        begin_upload(self.s3, "/docs/a")
        begin_upload(self.s3, "/photos/cat")
        added = self.store.run_larder("key", "add", "ann", "--bucket", "docs", "--json").json()
        secret_key = added["secret_key"]
        env = {"LARDER_MASTER": self.store.url, "LARDER_TLS_CA": self.store.settings["tls-ca"],
               "LARDER_ACCESS_KEY": "ann", "LARDER_SECRET_KEY": secret_key, "LARDER_CONFIG_DIR": ""}

        # Naming the other bucket fails. Without a name, the command covers only the permitted bucket.
        run_larder("uploads", "--abort", "--older", "0s", "photos", env=env, exit_status=1)
        run_larder("uploads", "--abort", "--older", "0s", env=env)

        self.assertEqual(self.keys_with_uploads("/docs"), [])
        self.assertEqual(self.keys_with_uploads("/photos"), ["cat"])

    def test_uploads_and_parts_beyond_the_first_page_are_listed(self):
        # A page has 1,000 uploads or parts, so both kinds of listing need a second page.
        for _ in range(1001):
            begin_upload(self.s3, "/docs/a b")
        begin_upload(self.s3, "/docs/c", *[b"1"] * 1001)

        listed = rows(self.store.run_larder("uploads", "docs").stdout)

        self.assertEqual([row.parts for row in listed], [0] * 1001 + [1001])


class FullDisk(NetworkTest):
    def test_the_advice_frees_the_space(self):
        store = self.host()
        (store / "disk").mkdir()
        self.inside(store, "mount", "-t", "tmpfs", "-o", "size=64m", "none", store / "disk")
        store.start("disk", "--listen", "0.0.0.0")
        s3 = store.s3()
        part = bytes(1 << 20)
        self.expect(s3.put("/docs"), 200)

        upload = begin_upload(s3, "/docs/large")
        # Parts of 1 MiB fill the disk of 64 MiB, until one is refused with 507 Insufficient Storage.
        for number in range(1, 65):
            response = s3.put("/docs/large", part, uploadId=upload, partNumber=number)
            if response.status != 200:
                break
        refusal = self.expect(response, 507)

        # Both the refusal and the status point to the unfinished uploads.
        self.assertIn("'larder uploads'", text(refusal, "Message"))
        self.assertNotIn("add-volume", text(refusal, "Message"))
        wait_for("the status names the uploads",
                 lambda: "unfinished uploads" in store.run_larder("status", exit_status=ANY).stdout,
                 every=0.1)

        store.run_larder("uploads", "--abort", "--older", "0s")
        wait_for("uploads work again", lambda: s3.put("/docs/new", part).status == 200, every=0.1,
                 ignoring=OSError)
