"""After a move from a real MinIO, programs that compare times and ETags do what they did before.

old_objects.fill() stores the backdated OBJECTS in MinIO, and old_objects.differences() lists the times, ETags
and other facts that differ between two stores.
"""
import os
import re
import shutil
from unittest import mock

from client_store import KEY, SECRET, ClientTest
from harness import BIN
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio

import old_objects  # It needs boto3, which `client_store` puts on the path.
from old_objects import BUCKET, OBJECTS

JANUARY_2018 = 1514764800
JANUARY_2023 = 1672531200


class Moved(ClientTest):
    def setUp(self):
        super().setUp()
        self.minio = Minio(self)
        self.source = old_objects.client(self.minio.url)
        self.stores = {"minio": (self.minio.url, ROOT_USER, ROOT_PASSWORD),
                       "larder": (self.cluster.s3_url, KEY, SECRET)}

    def import_from_minio(self, *arguments):
        with mock.patch.dict(os.environ, AWS_ACCESS_KEY_ID=ROOT_USER, AWS_SECRET_ACCESS_KEY=ROOT_PASSWORD,
                             LARDER_ACCESS_KEY=KEY, LARDER_SECRET_KEY=SECRET):
            return self.run_client(BIN + "/larder", "-m", self.cluster.url, "import", self.minio.url,
                                   *arguments)

    def keys_synced(self, tool, store, direction, options=()):
        """Runs a program between a store and `files`, a new copy of the folder `start`. `direction` is
        "upload" or "download". Returns the keys that the program names."""
        shutil.rmtree(self.home / "files", ignore_errors=True)
        shutil.copytree(self.home / "start", self.home / "files")

        url, user, secret = self.stores[store]
        if tool == "aws":
            command = ["aws", "--endpoint-url", url, "s3", "sync"]
            bucket = "s3://" + BUCKET
        elif tool == "rclone":
            command = ["rclone", "--config=", "sync", "-v"]
            bucket = f":s3,provider=Minio,env_auth,endpoint='{url}':{BUCKET}"
        else:
            command = [self.mc_path, "--no-color", "mirror", "--overwrite", "--json"]
            bucket = "there/" + BUCKET
        source_and_target = {"upload": ["files", bucket], "download": [bucket, "files"]}[direction]

        with mock.patch.dict(os.environ, AWS_ACCESS_KEY_ID=user, AWS_SECRET_ACCESS_KEY=secret,
                             MC_HOST_there=url.replace("://", f"://{user}:{secret}@")):
            sync = self.run_client(*command, *options, *source_and_target)

        # rclone names the keys on its standard error, and the others on their standard output.
        report = sync.stderr if tool == "rclone" else sync.stdout
        return {key for key in OBJECTS if re.search(rf"[/ ]{key}\b", report)}

    def download_and_change(self, tool):
        """Fills the folder `start` from MinIO, and then changes two files and deletes one."""
        start = self.home / "start"
        shutil.rmtree(start, ignore_errors=True)
        start.mkdir()
        downloaded = self.keys_synced(tool, "minio", "download")
        self.assertEqual(downloaded, set(OBJECTS), tool)
        (self.home / "files").replace(start)

        # The files keep their sizes. One is newer than its object, and one is older.
        for name, time in ("dumps/a", JANUARY_2023), ("dumps/b", JANUARY_2018):
            path = start / name
            path.write_bytes(bytes(path.stat().st_size))
            os.utime(path, (time, time))
        (start / "large").unlink()

    def test_sync_programs_copy_the_same_files(self):
        self.mc_path = self.mc_command()[0]
        old_objects.fill(self.source)
        self.import_from_minio(BUCKET)
        self.assertEqual(old_objects.differences(self.source, self.cluster.boto3()), [])

        # The dry run of mc names no files, so mc really copies, and must come last.
        for tool, options in ("aws", ["--dryrun"]), ("rclone", ["--dry-run"]), ("mc", []):
            self.download_and_change(tool)
            for direction in "download", "upload":
                with self.subTest(tool=tool, direction=direction):
                    with_minio = self.keys_synced(tool, "minio", direction, options)
                    with_larder = self.keys_synced(tool, "larder", direction, options)

                    self.assertEqual(with_larder, with_minio)
                    self.assertTrue(with_minio)

    def test_a_rule_that_only_minio_knows_is_named(self):
        self.minio.mc("mb", "--with-versioning", "store/rules")
        self.minio.mc("ilm", "rule", "add", "--prefix", "30", "--expire-days", "30", "store/rules")
        self.minio.mc("ilm", "rule", "add", "--prefix", "9", "--expire-days", "9",
                      "--expire-all-object-versions", "store/rules")
        # Only MinIO has the second kind of rule, so the import copies only the first.
        plain, special = self.source.get_bucket_lifecycle_configuration(Bucket="rules")["Rules"]

        # A second import names the rule again, and does not mistake the missing rule for a changed setting.
        for _ in range(2):
            output = self.import_from_minio("rules").stdout
            self.assertIn(f"rules: the lifecycle rule '{special['ID']}'", output)
            self.assertNotIn("version IDs", output)  # The bucket has no version.
            self.assertNotIn("setting differs", output)

        imported = self.cluster.boto3().get_bucket_lifecycle_configuration(Bucket="rules")
        self.assertEqual(imported["Rules"], [plain])
