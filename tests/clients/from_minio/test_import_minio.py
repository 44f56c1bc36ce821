"""`larder import` from a real MinIO, and the procedure in larder-migration(7).

`self.source` is MinIO, and `self.s3` is larder. put_at_source() sends a PUT to MinIO. run_import() checks the exit
status, and its other keywords are counts that the import's summary must show. assert_arrived() compares
objects in both stores.

A key is *hidden* if MinIO serves it but does not list it, as happens to a/b if `a` is an object or a delete
marker. The import finds such keys with a *search*, which asks MinIO's admin call inspect-data for the files
xl.meta. With --minio-data, it reads MinIO's drives instead. relay() returns the URL of a proxy that passes
each of MinIO's responses through a function.
"""

import json
import pathlib
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import access
from command_runner import run_command
from harness import BIN
from importing import DEFAULT_RETENTION, HEADERS, LOCK, ODD_KEYS, WITH_LOCK, ImportTest
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, mc_environment
from receivers import Receiver, targets_file
from s3 import PART, S3, text, texts
from s3_stores import ROOT, credentials
from waiting import wait_for

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-migration.7.md"


def for_everyone(effect, action, resource):
    return {"Effect": effect, "Principal": "*", "Action": action, "Resource": "arn:aws:s3:::" + resource}


def policy_text(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


class FromMinio(ImportTest):
    def start(self, *options, **variables):
        self.minio = Minio(self, **variables)
        self.source = self.minio.s3
        self.larder = self.start_s3_store(*credentials(self), *options, account=ROOT, volumes=1)
        self.master_url = self.larder.url
        self.drive_options = []
        self.put_at_source("/photos")

    def start_import(self, *args, **how):
        """Adds `self.drive_options` to every import, including those of run_import()."""
        return super().start_import(*self.drive_options, *args, **how)

    def assert_import_fails(self, drives, message, **counts):
        """Checks that the import fails with the message, deletes nothing, and claims no success."""
        with mock.patch.object(self, "drive_options", ["--minio-data=" + drive for drive in drives]):
            output = self.run_import("--delete", status=1, deleted=0, **counts)
        self.assertIn(message, output)
        self.assertNotIn("has arrived", output)

    def test_hidden_objects(self):
        self.start()
        self.put_at_source("/empty")
        self.check_hidden_objects()

    def test_hidden_objects_with_minio_data(self):
        self.start()
        self.drive_options = self.minio.import_options
        self.check_hidden_objects()

    def test_a_search_that_fails_silently(self):
        """The hidden name has a backslash, which the search's pattern for objects misses."""
        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        for key in "/vault/a/b\\", "/vault/a":
            self.put_at_source(key, b"x")
        self.expect(self.source.delete("/vault/a"), 204)
        self.assert_import_fails([], "--minio-data DIR", copied=0)
        self.assertIn("may be locked", self.run_import(*self.minio.import_options, status=1, copied=1))

    def test_a_damaged_search(self):
        self.start()
        self.put_at_source("/photos/a/b", PART[:50000])
        self.put_at_source("/photos/a", b"x")
        # The encrypted response has a header of 33 bytes, and fragments of 16 KiB with a tag of 16 bytes.
        one_fragment = 33 + 16400
        for damage in lambda body: body[:one_fragment], lambda body: body[:-1], lambda body: body[::-1]:
            url = self.relay(lambda line, body, damage=damage: damage(body) if "xl.meta" in line else body)
            self.assert_import_fails([], "incomplete or invalid", url=url)

    def test_a_large_bucket_is_not_searched(self):
        def never_end(line, body):
            """Sets IsTruncated in each list of versions. The space keeps the length unchanged."""
            lines.append(line)
            return body.replace(b">false<", b">true <") if "versions=" in line else body

        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        lines = []
        self.assert_import_fails([], "too large", url=self.relay(never_end))
        # inspect-data calls the bucket `volume`, so no search was sent for it.
        self.assertNotIn("volume=vault", "".join(lines))

    def test_a_key_that_may_not_search(self):
        self.start()
        for key in "/photos/a/b", "/photos/a":
            self.put_at_source(key, b"x")
        self.run_import(copied=2)
        self.minio.mc("admin", "user", "add", "store", "plain", "secret-of-plain")
        self.minio.mc("admin", "policy", "attach", "store", "readwrite", "--user", "plain")
        self.source.account = "plain", "secret-of-plain"
        for message in "admin:InspectData", "MinIO does not list":
            self.assert_import_fails([], message)
        self.assert_arrived("/photos/a/b")

    def test_two_erasure_sets_and_an_offline_drive(self):
        self.start(drives=8, MINIO_CI_CD="on", MINIO_ERASURE_SET_DRIVE_COUNT="4")
        self.put_at_source("/single")
        keys = [*(f"/photos/a/{number}" for number in range(8)), "/photos/a", "/single/a"]
        for key in keys:
            self.put_at_source(key, b"x")
        drive = pathlib.Path(self.minio.drives[0])
        drive.rename(drive.with_name("removed"))
        # A file in place of its directory keeps the drive offline.
        drive.touch()
        self.run_import(copied=len(keys))
        self.assert_arrived(*keys)

    def check_hidden_objects(self):
        """Hides keys below the objects named `a`, and checks that imports copy, update and delete them."""
        # These names have characters that are special in the search's patterns.
        patterns = "x[", "x[1]", "**", "x?", "x\\y", "x\\y/z\\z/z"
        keys = ["/photos/a/" + name for name in (*ODD_KEYS, *patterns, "b/c/d", "b", "c/xl.meta")]
        for key in keys:
            self.put_at_source(key, b"" if key.endswith("/") else key.encode(), HEADERS)
        self.give_parts("/photos/a/parts", [PART, PART], HEADERS)
        self.put_at_source("/photos/a", b"x")
        self.put_at_source("/vault", b"", WITH_LOCK)
        for key in "/vault/a/locked", "/vault/a/deleted", "/vault/a":
            self.put_at_source(key, b"x", LOCK)
        for key in "/vault/a/deleted", "/vault/a":
            self.expect(self.source.delete(key), 204)
        keys += ["/photos/a/parts", "/vault/a/locked", "/photos/a"]
        output = self.run_import("--dry-run", status=1)
        self.assertRegex(output, r"vault: 1 older version .*, 1 of them still locked, and 1 delete marker\n")
        self.assertIn("vault: any older versions of 2 hidden keys", output)
        self.drive_options = [*self.drive_options, "--leave-locked-versions"]

        self.run_import("--dry-run", to_copy=len(keys))
        self.assertNotIn("skipped", self.run_import(copied=len(keys)))
        self.assert_arrived(*keys)
        self.put_at_source("/photos/a/b/c/d", b"new")
        self.expect(self.source.delete(keys[0]), 204)
        self.run_import("--delete", copied=1, deleted=1)
        self.assert_arrived(*keys[1:])

    def test_hidden_objects_on_several_drives(self):
        self.start(drives=4, MINIO_CI_CD="on")  # The variable allows drives on the root file system.
        drives, keys = self.minio.drives, ["/photos/a/b", "/photos/a/c", "/photos/a"]
        for key in keys:
            self.put_at_source(key, b"x")
        # The first drive lacks one hidden object, and has the remains of an object that does not exist.
        shutil.rmtree(drives[0] + keys[0])
        shutil.copytree(drives[0] + keys[1], drives[0] + "/photos/a/leftover")
        self.assertIn("skipped /photos/a/leftover", self.run_import(copied=3, unchanged=0))
        self.assert_arrived(*keys)
        self.assertIn("skipped /photos/a/leftover", self.run_import(*self.minio.import_options, unchanged=3))
        # These are four directories, but only two of the four drives.
        self.assert_import_fails(drives[:2] * 2, "all of its drives")

    def test_wrong_drives(self):
        self.start()
        self.put_at_source("/photos/a", b"x")
        other = pathlib.Path(self.minio.dir, "other")
        (other / ".minio.sys").mkdir(parents=True)
        self.assert_import_fails([str(other)], "directories of 'minio server'")
        valid = pathlib.Path(self.minio.drives[0], ".minio.sys/format.json").read_text()
        for content, message in (
            (valid[:-1], "format is unknown"),  # The file is cut short.
            (" " * 2**20 + valid, "format is unknown"),  # The file is too large.
            (valid, "lacks the bucket photos"),
        ):
            (other / ".minio.sys/format.json").write_text(content)
            self.assert_import_fails([str(other)], message)
        (other / "photos").mkdir()
        self.assert_import_fails([str(other)], "the source has /photos/a, but")

    def test_objects_and_settings(self):
        receiver, old_receiver = Receiver(self), Receiver(self)
        self.start(
            "--webhooks",
            targets_file(app=receiver),
            MINIO_SITE_REGION="anywhere",
            MINIO_NOTIFY_WEBHOOK_ENABLE_app="on",
            MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=",
            MINIO_NOTIFY_WEBHOOK_ENDPOINT_app="http://127.0.0.1:%d" % old_receiver.port,
        )
        keys = ["/photos/" + name for name in (*ODD_KEYS, "cat", "cat/", "dog/small")]
        for key in keys:
            self.put_at_source(key, b"" if key.endswith("/") else key.encode(), HEADERS)
        self.give_parts("/photos/parts", [PART + b"x", PART, b"end"], HEADERS)
        for kind in ("AES256", "aws:kms"):
            self.put_at_source("/photos/" + kind, b"secret", {"x-amz-server-side-encryption": kind})
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault/free", b"x")
        self.put_at_source("/vault/locked", b"x", LOCK)
        self.put_at_source("/vault", DEFAULT_RETENTION, object_lock="")
        policy = policy_text(for_everyone("Allow", "s3:*", "vault/*"),
                             for_everyone("Deny", "s3:PutObject", "vault/l*"))
        self.put_at_source("/vault", policy.encode(), policy="")
        keys += ["/photos/parts", "/photos/AES256", "/photos/aws:kms", "/vault/free", "/vault/locked"]
        for command in (
            "anonymous set download store/photos",
            "tag set store/photos a=1&b=2&c=3",
            "ilm rule add --expire-days 30 store/photos",
            "quota set --size 1GB store/photos",
            "event add store/photos arn:minio:sqs:anywhere:app:webhook",
        ):
            self.minio.mc(*command.split())

        # Everything arrives, and the summary names what larder does differently.
        output = self.run_import(copied=len(keys), only_in_larder=0)
        self.assert_arrived(*keys)
        for words in ("the encryption of 2 objects", "1 object could not be verified"):
            self.assertIn(words, output)
        omitted = [
            "photos: notifications about reads",
            "photos: anonymous requests for versions: they get 403, unless you allow "
            "s3:GetObjectVersion or a similar action",
            "vault: the version IDs: programs that have noted them, such as DVC and Quilt, will not find "
            "those versions",
            "vault: anonymous downloads of missing objects: they get 403 instead of 404, unless you allow "
            "s3:ListBucket, which reveals all keys",
            "vault: anonymous copies of tagged objects: allow s3:GetObjectTagging for the original, and "
            "s3:PutObjectTagging for the copy",
            "vault: anonymous requests that set a lock: allow s3:PutObjectRetention and "
            "s3:PutObjectLegalHold, or use an access key",
        ]
        self.assertEqual(re.findall(r"(?:photos|vault): .*", output), omitted)
        for anonymous in (S3(self.source.port), S3(self.s3.port)):
            self.ok(anonymous.get("/photos/cat"))
            self.expect(anonymous.get("/vault"), 403)
            self.expect(anonymous.put("/vault/locked", b"y"), 403)
        self.assertEqual(text(self.s3.get("/photos", quota=""), "Bytes"), "1000000000")
        self.assertEqual(text(self.s3.get("/photos", lifecycle=""), "Rule/Expiration/Days"), "30")
        self.assertEqual(sorted(texts(self.s3.get("/photos", tagging=""), "TagSet/Tag/Key")), list("abc"))
        self.assertEqual(text(self.s3.get("/vault", object_lock=""), "Rule/DefaultRetention/Days"), "9")

        # A second run copies the changes, and deletes neither a hidden key nor one that MinIO cannot have.
        self.put_at_source("/photos/dog", b"This hides dog/small from the listing.")
        self.minio.mc("tag", "set", "store/vault/free", "new=tag")
        self.ok(self.s3.put("/photos//cat", b"MinIO cannot have this key"))
        output = self.run_import("--delete", copied=1, updated=1, unchanged=len(keys) - 1, deleted=0)
        self.assertEqual(re.findall(r"(?:photos|vault): .*", output), omitted)
        self.assert_arrived("/photos/dog", "/photos/dog/small", "/vault/free")
        # The imported webhook reports only the two writes of this test, and none of the import's.
        self.ok(self.s3.put("/photos/dog", b"ours"))
        self.assertEqual(
            sorted((event.key, event.object["size"]) for event in receiver.wait(2)),
            [("/photos//cat", 26), ("/photos/dog", 4)],
        )

    def test_refusals(self):
        """The import refuses MinIO itself as its target, and an access key that cannot read the locks."""
        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault/locked", b"x", LOCK)
        self.minio.mc("admin", "user", "add", "store", *ROOT)
        policy = policy_text({"Effect": "Allow", "Resource": "arn:aws:s3:::*",
                              "Action": ["s3:List*", "s3:GetBucket*", "s3:GetObject"]})
        self.minio.mc("admin", "policy", "create", "store", "partial", access.file_with(policy))
        self.minio.mc("admin", "policy", "attach", "store", "partial", "--user", ROOT[0])
        # This is another name for MinIO's own address.
        alias = "http://localhost:%d" % self.source.port
        self.assertIn("is the source", self.run_import("--endpoint", alias, status=1))
        self.source = S3(self.source.port, ROOT)
        self.assertIn("needs s3:GetObjectRetention", self.run_import("vault", status=1, copied=0))

    def test_each_side_is_killed_halfway(self):
        def arrived():
            return len(texts(self.s3.get("/photos"), "Contents/Key"))

        self.start()
        keys = ["/photos/%03d" % number for number in range(60)]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda key: self.put_at_source(key, PART if key.endswith("05") else key.encode()), keys))
        policy = policy_text(for_everyone("Deny", "s3:PutObject", "photos/*"))
        self.put_at_source("/photos", policy.encode(), policy="")

        # The first round kills the import itself.
        for victim in (None, self.minio, self.larder.master):
            enough = min(arrived() + 5, len(keys))
            process = self.start_import("--jobs", "1")
            wait_for("more objects arrive", lambda enough=enough: arrived() >= enough, every=0.001)
            (victim or process).kill()
            # If a server was killed, this ends the import.
            process.send_signal(signal.SIGINT)
            self.finish(process)
            if victim:
                victim.start()
            self.larder.wait_master_ready()
            self.assertTrue(process.returncode or arrived() == len(keys))

        # One more run completes the import.
        self.run_import(kept=0)
        self.ok(self.s3.get("/photos", policy=""))
        self.assert_arrived(*keys)
        self.run_import(copied=0, unchanged=len(keys))

    def test_the_manual(self):
        secret = access.file_with("a-cluster-secret-only-for-this-test")
        self.start("--secret", secret)
        self.put_at_source("/photos/cat/hidden", b"purr")
        self.put_at_source("/photos/cat", b"meow")
        users = {"readonly": (200, 403), "writeonly": (403, 200), "readwrite": (200, 200)}
        for name in users:
            self.minio.mc("admin", "user", "add", "store", name, "secret-of-" + name)
            self.minio.mc("admin", "policy", "attach", "store", name, "--user", name)

        # Run the commands of the page.
        section = PAGE.read_text().split("## Move from")[1].split("\n## ")[0]
        script = "".join(re.findall(r"(?s)```sh\n(.*?)```", section))
        for name, value in (
            ("URL", self.minio.url),
            ("ACCESS_KEY", ROOT_USER),
            ("SECRET_KEY", ROOT_PASSWORD),
        ):
            script = script.replace("OLD_" + name, value)
        env = {**self.environment(), **mc_environment(self, self.minio.dir, self.minio.url)}
        env.update(
            MC_HOST_old=env["MC_HOST_store"],
            PATH=BIN + ":" + env["PATH"],
            AWS_SECRET_ACCESS_KEY="",
            LARDER_SECRET_FILE=secret,
        )
        done = run_command("sh", "-ec", script, env=env, cwd=self.minio.dir)

        self.assertEqual(done.stdout.count("every object has arrived"), 2, done)
        self.assertEqual(list(pathlib.Path(self.minio.dir).glob("*iam-info*")), [])
        self.assert_arrived("/photos/cat/hidden")
        for name, statuses in users.items():
            user = S3(self.s3.port, (name, "secret-of-" + name))
            self.assertEqual((user.get("/photos/cat").status, user.put("/photos/dog", b"x").status), statuses)
