"""`larder import` from a real MinIO, and the procedure in larder-migration(7).

start() creates MinIO with the bucket /photos, and larder. `self.source` is a client of MinIO, and `self.s3`
of larder. run_import() checks the exit status, and its other keywords are counts that the import's summary
must show. assert_arrived() compares objects in both stores.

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
        self.put_at_source("/photos")

    def assert_import_fails(self, *options, message, **counts):
        """Checks that the import fails with the message, deletes nothing, and claims no success."""
        output = self.run_import(*options, "--delete", status=1, deleted=0, **counts)
        self.assertIn(message, output)
        self.assertNotIn("has arrived", output)

    def test_a_search_finds_hidden_objects(self):
        self.start()
        self.put_at_source("/empty")  # The search of an empty bucket must succeed too.
        self.check_that_hidden_objects_are_imported()

    def test_minio_data_finds_hidden_objects(self):
        self.start()
        self.check_that_hidden_objects_are_imported(*self.minio.import_options)

    def test_a_search_that_silently_misses_an_object_fails_the_import(self):
        """The hidden name has a backslash, which the search's pattern for objects misses."""
        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        for key in "/vault/a/b\\", "/vault/a":
            self.put_at_source(key, b"x")
        self.expect(self.source.delete("/vault/a"), 204)

        self.assert_import_fails(message="--minio-data DIR", copied=0)

        # The advised option finds the object.
        output = self.run_import(*self.minio.import_options, status=1, copied=1)
        self.assertIn("may be locked", output)

    def test_a_corrupt_response_to_a_search_fails_the_import(self):
        self.start()
        self.put_at_source("/photos/a/b", PART[:50000])
        self.put_at_source("/photos/a", b"x")
        # The encrypted response has a header of 33 bytes, and fragments of 16 KiB with a tag of 16 bytes.
        one_fragment = 33 + 16 * 1024 + 16
        corruptions = {
            "it ends after a complete fragment": lambda body: body[:one_fragment],
            "it lacks the last byte": lambda body: body[:-1],
            "it is reversed": lambda body: body[::-1],
        }

        for case, corrupt in corruptions.items():
            def corrupt_searches(request_line, body, corrupt=corrupt):
                return corrupt(body) if "xl.meta" in request_line else body

            with self.subTest(case):
                self.assert_import_fails(message="incomplete or invalid", url=self.relay(corrupt_searches))

    def test_a_large_bucket_is_not_searched(self):
        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        request_lines = []

        def make_listings_endless(request_line, body):
            """Sets IsTruncated in each list of versions. The space keeps the length unchanged."""
            request_lines.append(request_line)
            return body.replace(b">false<", b">true <") if "versions=" in request_line else body

        self.assert_import_fails("--current-only", message="too large", url=self.relay(make_listings_endless))

        # inspect-data calls the bucket `volume`, so no search was sent for it.
        self.assertNotIn("volume=vault", "".join(request_lines))

    def test_an_access_key_that_may_not_search_deletes_no_hidden_object(self):
        self.start()
        for key in "/photos/a/b", "/photos/a":
            self.put_at_source(key, b"x")
        self.run_import(copied=2)
        self.minio.mc("admin", "user", "add", "store", "plain", "secret-of-plain")
        self.minio.mc("admin", "policy", "attach", "store", "readwrite", "--user", "plain")
        self.source.account = "plain", "secret-of-plain"

        self.assert_import_fails(message="admin:InspectData")
        self.assert_import_fails(message="MinIO does not list")

        self.assert_arrived("/photos/a/b")

    def test_a_search_covers_two_erasure_sets_with_an_offline_drive(self):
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

    def check_that_hidden_objects_are_imported(self, *options):
        """Hides keys below the objects named `a`, and checks that imports copy, update and delete them."""
        # These names have characters that are special in the search's patterns.
        patterns = "x[", "x[1]", "**", "x?", "x\\y", "x\\y/z\\z/z"
        keys = ["/photos/a/" + name for name in (*ODD_KEYS, *patterns, "b/c/d", "b", "c/xl.meta")]
        for key in keys:
            self.put_at_source(key, b"" if key.endswith("/") else key.encode(), HEADERS)
        self.give_parts("/photos/a/parts", [PART, PART], HEADERS)
        self.put_at_source("/photos/a", b"x")

        # In /vault, a delete marker hides a locked object and another delete marker.
        self.put_at_source("/vault", b"", WITH_LOCK)
        for key in "/vault/a/locked", "/vault/a/deleted", "/vault/a":
            self.put_at_source(key, b"x", LOCK)
        for key in "/vault/a/deleted", "/vault/a":
            self.expect(self.source.delete(key), 204)
        keys += ["/photos/a/parts", "/vault/a/locked", "/photos/a"]

        # The import fails because it would leave locked versions behind.
        output = self.run_import(*options, "--dry-run", status=1, old_versions=1, delete_markers=1)
        self.assertIn("vault: any older versions of 2 hidden keys", output)

        # With permission to do so, it copies every current object.
        options = [*options, "--leave-locked-versions"]
        self.run_import(*options, "--dry-run", to_copy=len(keys))
        output = self.run_import(*options, copied=len(keys))
        self.assertNotIn("skipped", output)
        self.assert_arrived(*keys)

        # A later run copies an overwrite and a deletion of hidden objects.
        deleted_key, *remaining_keys = keys
        self.put_at_source("/photos/a/b/c/d", b"new")
        self.expect(self.source.delete(deleted_key), 204)
        self.run_import(*options, "--delete", copied=1, deleted=1)
        self.assert_arrived(*remaining_keys)

    def test_hidden_objects_are_found_on_drives_that_disagree(self):
        self.start(drives=4, MINIO_CI_CD="on")  # The variable allows drives on the root file system.
        keys = ["/photos/a/b", "/photos/a/c", "/photos/a"]
        for key in keys:
            self.put_at_source(key, b"x")
        # The first drive lacks one hidden object, and has the remains of an object that does not exist.
        first, second, *_ = self.minio.drives
        shutil.rmtree(first + "/photos/a/b")
        shutil.copytree(first + "/photos/a/c", first + "/photos/a/leftover")

        with_search = self.run_import(copied=len(keys), unchanged=0)
        self.assertIn("skipped /photos/a/leftover", with_search)
        self.assert_arrived(*keys)

        with_minio_data = self.run_import(*self.minio.import_options, unchanged=len(keys))
        self.assertIn("skipped /photos/a/leftover", with_minio_data)

        # These are four directories, but only two of the four drives.
        options = ["--minio-data=" + drive for drive in (first, second, first, second)]
        self.assert_import_fails(*options, message="all of its drives")

    def test_minio_data_refuses_a_directory_that_is_not_the_sources_drive(self):
        """The directory resembles the real drive more with each step."""
        self.start()
        self.put_at_source("/photos/a", b"x")
        valid_format = pathlib.Path(self.minio.drives[0], ".minio.sys/format.json").read_text()
        directory = pathlib.Path(self.minio.dir, "other")
        format_file = directory / ".minio.sys/format.json"
        option = f"--minio-data={directory}"

        format_file.parent.mkdir(parents=True)
        self.assert_import_fails(option, message="directories of 'minio server'")

        format_file.write_text(valid_format[:-1])  # The file is cut short.
        self.assert_import_fails(option, message="format is unknown")

        format_file.write_text(" " * 2**20 + valid_format)  # The file is too large.
        self.assert_import_fails(option, message="format is unknown")

        format_file.write_text(valid_format)
        self.assert_import_fails(option, message="lacks the bucket photos")

        (directory / "photos").mkdir()
        self.assert_import_fails(option, message="the source has /photos/a, but")

    def test_objects_and_settings_arrive_and_a_second_run_copies_only_changes(self):
        receiver = Receiver(self)
        old_receiver = Receiver(self)
        self.start(
            "--allow-unencrypted",
            "--webhooks",
            targets_file(app=receiver),
            MINIO_SITE_REGION="anywhere",
            MINIO_NOTIFY_WEBHOOK_ENABLE_app="on",
            MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=",
            MINIO_NOTIFY_WEBHOOK_ENDPOINT_app="http://127.0.0.1:%d" % old_receiver.port,
        )

        # /photos has odd names, a multipart object and two encrypted objects.
        keys = ["/photos/" + name for name in (*ODD_KEYS, "cat", "cat/", "dog/small")]
        for key in keys:
            self.put_at_source(key, b"" if key.endswith("/") else key.encode(), HEADERS)
        self.give_parts("/photos/parts", [PART + b"x", PART, b"end"], HEADERS)
        for kind in ("AES256", "aws:kms"):
            self.put_at_source("/photos/" + kind, b"secret", {"x-amz-server-side-encryption": kind})

        # /vault has object lock, and is public except for uploads to keys that begin with "l".
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault/free", b"x")
        self.put_at_source("/vault/locked", b"x", LOCK)
        self.put_at_source("/vault", DEFAULT_RETENTION, object_lock="")
        policy = policy_text(for_everyone("Allow", "s3:*", "vault/*"),
                             for_everyone("Deny", "s3:PutObject", "vault/l*"))
        self.put_at_source("/vault", policy.encode(), policy="")
        keys += ["/photos/parts", "/photos/AES256", "/photos/aws:kms", "/vault/free", "/vault/locked"]

        # mc gives /photos its settings.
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
            "vault: anonymous downloads of missing objects: they get 403 instead of 404, unless you allow "
            "s3:ListBucket, which reveals all keys",
            "vault: anonymous copies of tagged objects: allow s3:GetObjectTagging for the original, and "
            "s3:PutObjectTagging for the copy",
            "vault: anonymous requests that set a lock: allow s3:PutObjectRetention and "
            "s3:PutObjectLegalHold, or use an access key",
            "vault: the version IDs: programs that have noted them, such as DVC and Quilt, need the table "
            "from --version-ids",
        ]
        self.assertEqual(re.findall(r"(?:photos|vault): .*", output), omitted)

        # Both stores treat anonymous clients alike, and the other settings have arrived.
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
        only_in_larder = b"MinIO cannot have this key"
        self.ok(self.s3.put("/photos//cat", only_in_larder))
        output = self.run_import("--delete", copied=1, updated=1, unchanged=len(keys) - 1, deleted=0)
        self.assertEqual(re.findall(r"(?:photos|vault): .*", output), omitted)
        self.assert_arrived("/photos/dog", "/photos/dog/small", "/vault/free")

        # The imported webhook reports only the two writes of this test, and none of the import's.
        self.ok(self.s3.put("/photos/dog", b"ours"))
        events = receiver.wait(2)
        self.assertEqual(
            sorted((event.key, event.object["size"]) for event in events),
            [("/photos//cat", len(only_in_larder)), ("/photos/dog", len(b"ours"))],
        )

    def start_with_a_minio_user_that_cannot_read_locks(self):
        """The user has the same access key and secret key as larder's root, so both stores accept it."""
        self.start()
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.put_at_source("/vault/locked", b"x", LOCK)
        user, secret_key = ROOT
        self.minio.mc("admin", "user", "add", "store", user, secret_key)
        policy = policy_text({"Effect": "Allow", "Resource": "arn:aws:s3:::*",
                              "Action": ["s3:List*", "s3:GetBucket*", "s3:GetObject"]})
        self.minio.mc("admin", "policy", "create", "store", "partial", access.file_with(policy))
        self.minio.mc("admin", "policy", "attach", "store", "partial", "--user", user)

    def test_the_source_cannot_be_the_target_under_another_name(self):
        self.start_with_a_minio_user_that_cannot_read_locks()

        output = self.run_import("--endpoint", f"http://localhost:{self.source.port}", status=1)

        self.assertIn("is the source", output)

    def test_an_access_key_that_cannot_read_locks_copies_no_locked_object(self):
        self.start_with_a_minio_user_that_cannot_read_locks()
        self.source = S3(self.source.port, ROOT)

        output = self.run_import("vault", status=1, copied=0)

        self.assertIn("needs s3:GetObjectRetention", output)

    def test_an_import_completes_after_each_side_has_been_killed_halfway(self):
        self.start()
        objects = {}
        for number in range(60):
            key = f"/photos/{number:03}"
            objects[key] = key.encode()
        objects["/photos/005"] = PART  # This one is large.
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(self.put_at_source, objects.keys(), objects.values()))
        policy = policy_text(for_everyone("Deny", "s3:PutObject", "photos/*"))
        self.put_at_source("/photos", policy.encode(), policy="")

        def count_arrived():
            return len(texts(self.s3.get("/photos"), "Contents/Key"))

        def start_import_and_wait_for_five_objects():
            enough = min(count_arrived() + 5, len(objects))
            process = self.start_import("--jobs", "1", "--copy-deleted")
            wait_for("more objects arrive", lambda: count_arrived() >= enough, every=0.001)
            return process

        def assert_no_false_success(process):
            if process.returncode == 0:
                self.assertEqual(count_arrived(), len(objects))

        # The import itself is killed.
        process = start_import_and_wait_for_five_objects()
        process.kill()
        self.finish(process)
        assert_no_false_success(process)

        # Each server is killed. The signal then ends the import.
        for server in self.minio, self.larder.master:
            process = start_import_and_wait_for_five_objects()
            server.kill()
            process.send_signal(signal.SIGINT)
            self.finish(process)
            server.start()
            self.larder.wait_master_ready()
            assert_no_false_success(process)

        # One more run completes the import. It needs the option for what the killed one has announced.
        self.run_import("--copy-deleted", kept=0)
        self.ok(self.s3.get("/photos", policy=""))
        self.assert_arrived(*objects)
        self.run_import(copied=0, unchanged=len(objects))

    def test_the_commands_of_the_manual_move_objects_and_users(self):
        secret = access.file_with("a-cluster-secret-only-for-this-test")
        self.start("--secret", secret)
        self.put_at_source("/photos/cat/hidden", b"purr")
        self.put_at_source("/photos/cat", b"meow")
        # Each user is named after its policy.
        users = {
            "readonly": {"GET": 200, "PUT": 403},
            "writeonly": {"GET": 403, "PUT": 200},
            "readwrite": {"GET": 200, "PUT": 200},
        }
        for name in users:
            self.minio.mc("admin", "user", "add", "store", name, "secret-of-" + name)
            self.minio.mc("admin", "policy", "attach", "store", name, "--user", name)

        # Run the commands of the page.
        section = PAGE.read_text().split("## Move from")[1].split("\n## ")[0]
        script = "".join(re.findall(r"(?s)```sh\n(.*?)```", section))
        script = script.replace("OLD_URL", self.minio.url)
        script = script.replace("OLD_ACCESS_KEY", ROOT_USER)
        script = script.replace("OLD_SECRET_KEY", ROOT_PASSWORD)
        env = {**self.environment(), **mc_environment(self, self.minio.dir, self.minio.url)}
        env.update(
            MC_HOST_old=env["MC_HOST_store"],
            PATH=BIN + ":" + env["PATH"],
            AWS_SECRET_ACCESS_KEY="",
            LARDER_SECRET_FILE=secret,
        )
        done = run_command("sh", "-ec", script, env=env, cwd=self.minio.dir)

        # The page imports twice, and removes MinIO's export, which has the secret keys.
        self.assertEqual(done.stdout.count("every object has arrived"), 2, done)
        self.assertEqual(list(pathlib.Path(self.minio.dir).glob("*iam-info*")), [])
        self.assert_arrived("/photos/cat/hidden")
        for name, statuses in users.items():
            user = S3(self.s3.port, (name, "secret-of-" + name))
            self.expect(user.get("/photos/cat"), statuses["GET"])
            self.expect(user.put("/photos/dog", b"x"), statuses["PUT"])
