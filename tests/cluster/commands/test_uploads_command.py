"""`larder uploads` lists and aborts multipart uploads, and a full store advises it."""
import re

from command_runner import ANY, run_larder
from harness import quote
from namespaces import NetworkTest
from s3 import text, texts
from store_secrets import VARIABLES
from supervised import ServerTest
from waiting import wait_for


def begin(s3, key, *parts):
    """Begins a multipart upload with these parts, and returns its ID."""
    upload = text(s3.post(key, uploads=""), "UploadId")
    for number, part in enumerate(parts, 1):
        assert s3.put(key, part, uploadId=upload, partNumber=number).status == 200
    return upload


def rows(output):
    """Returns the number of parts, the size and the key in each row."""
    return re.findall(r"(?m)^[\d-]+ [\d:]+ +(\d+) +(\S+)  (.*)$", output)


class Uploads(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine(tls=True)
        self.store.start("a", env=VARIABLES)
        self.s3 = self.store.s3()
        for bucket in "/docs", "/photos":
            self.expect(self.s3.put(bucket), 200)

    def open_keys(self, bucket):
        return texts(self.s3.get(bucket, uploads=""), "Upload/Key")

    def test_list_and_abort(self):
        odd = "/docs/a+b &/ü%41"
        self.expect(self.s3.put(odd, b"finished"), 200)
        begin(self.s3, odd, b"123", b"45")
        begin(self.s3, "/docs/other")
        begin(self.s3, "/photos/cat", b"1")

        self.assertEqual(rows(self.store.run_larder("uploads", "--raw").output),
                         [("2", "5B", odd), ("0", "0B", "/docs/other"), ("1", "1B", "/photos/cat")])
        # "doc" names a bucket that does not exist, and is no prefix of "docs".
        self.assertIn("bucket doc:", self.store.run_larder("uploads", "doc", exit_status=1).stderr)

        # Active uploads are aborted only on purpose.
        self.assertIn("needs --older", self.store.run_larder("uploads", "--abort", exit_status=2).stderr)
        finished = self.store.run_larder("uploads", "--abort", "--older", "1d")
        self.assertEqual((finished.stdout, finished.stderr), ("Aborted 0 uploads.\n", ""))

        output = self.store.run_larder("uploads", "--abort", "--older", "0s", "s3://docs/a+b &").output
        self.assertEqual(rows(output), [("2", "5B", quote(odd))])
        self.assertEqual(self.open_keys("/docs"), ["other"])
        self.assertEqual(self.open_keys("/photos"), ["cat"])
        self.assertEqual(self.s3.get(odd).body, b"finished")

    def test_a_name_means_a_key_or_a_folder(self):
        for key in "/docs/tmp", "/docs/tmp/a", "/docs/tmp2/b":
            begin(self.s3, key)

        self.store.run_larder("uploads", "--abort", "--older", "now", "docs/tmp")

        self.assertEqual(self.open_keys("/docs"), ["tmp2/b"])

    def test_an_access_key_reaches_only_its_bucket(self):
        begin(self.s3, "/docs/a")
        begin(self.s3, "/photos/cat")
        added = self.store.run_larder("key", "add", "ann", "--bucket", "docs").output
        secret_key = re.search(r"Secret key: +(\S+)", added)[1]
        env = {"LARDER_MASTER": self.store.url, "LARDER_TLS_CA": self.store.settings["tls-ca"],
               "LARDER_ACCESS_KEY": "ann", "LARDER_SECRET_KEY": secret_key, "LARDER_CONFIG_DIR": ""}

        # Naming the other bucket fails. Without a name, the command covers only the permitted bucket.
        for buckets, exit_status in (["photos"], 1), ([], 0):
            run_larder("uploads", "--abort", "--older", "0s", *buckets, env=env, exit_status=exit_status)

        self.assertEqual((self.open_keys("/docs"), self.open_keys("/photos")), ([], ["cat"]))

    def test_more_than_one_page(self):
        # A page has 1,000 uploads or parts, so both kinds of listing need a second page.
        for _ in range(1001):
            begin(self.s3, "/docs/a b")
        begin(self.s3, "/docs/c", *[b"1"] * 1001)

        listed = rows(self.store.run_larder("uploads", "docs").output)

        self.assertEqual([parts for parts, _, _ in listed], ["0"] * 1001 + ["1001"])


class FullDisk(NetworkTest):
    def test_the_advice_frees_the_space(self):
        store = self.host()
        (store / "disk").mkdir()
        self.inside(store, "mount", "-t", "tmpfs", "-o", "size=64m", "none", store / "disk")
        store.start("disk", "--listen", "0.0.0.0")
        s3, part = store.s3(), bytes(1 << 20)
        self.expect(s3.put("/docs"), 200)

        upload = begin(s3, "/docs/large")
        # Parts of 1 MiB fill the disk of 64 MiB, until one is refused with 507 Insufficient Storage.
        responses = (s3.put("/docs/large", part, uploadId=upload, partNumber=number)
                     for number in range(1, 65))
        refusal = self.expect(next(response for response in responses if response.status != 200), 507)
        self.assertIn("'larder uploads'", text(refusal, "Message"))
        self.assertNotIn("add-volume", text(refusal, "Message"))
        wait_for("the status names the uploads",
                 lambda: "unfinished uploads" in store.run_larder("status", exit_status=ANY).stdout,
                 every=0.1)

        store.run_larder("uploads", "--abort", "--older", "0s")
        wait_for("uploads work again", lambda: s3.put("/docs/new", part).status == 200, every=0.1,
                 ignoring=OSError)
