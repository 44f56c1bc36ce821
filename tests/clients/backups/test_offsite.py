"""A copy that was set up by hand, with the commands in the manual of release 1.5.0, restores a damaged store.

The package's units copy the store `source` to the store `offsite`, through the rclone crypt remote vault:.
The bucket there keeps versions, so rclone can read it as it was at TIME. The remote new: is the store that a
restore writes to. Words in capitals in the commands are placeholders, whose values are in `self.values`.
"""
import gzip
import os
import pathlib
import re
import string
import time

from client_store import ODD_NAMES
from command_runner import FAILURE, run_command
from following import Follower
from harness import BIN, ROOT
from s3 import texts
from supervised import ServerTest
from waiting import wait_for

SETTINGS = """\
LARDER_MASTER=MASTER_URLS
LARDER_CREDENTIALS=/etc/larder/reader
LARDER_TLS_CA=/etc/larder/cas.pem
"""
COPY = "rclone copy --metadata --no-unicode-normalization"
CHECK = "rclone check --download --no-unicode-normalization"
CHOOSE_TIME = "export RCLONE_CONFIG_OFFSITE_VERSION_AT=TIME"
HEADERS = {"Content-Type": "application/x-ledger", "Cache-Control": "max-age=60", "x-amz-meta-owner": "Ann"}
GZIPPED = "/files/page.js"
OBJECTS = {
    "/photos/empty": b"",
    "/photos/2030/large": os.urandom(300000),
    "/photos/2030/may/small": b"small",
    "/photos/2030-drafts": b"draft",
    "/files/deleted": b"confidential",
    "/files/overwritten": b"confidential",
    GZIPPED: gzip.compress(b"script"),
    **{"/files/" + name: name.encode() for name in [*ODD_NAMES, "\u00e9"] if len(name) < 100},
}


def command_to_create_remote(name, url, access_key, secret_key):
    return (f"rclone config create {name} s3 provider=Other endpoint={url} "
            f"access_key_id={access_key} secret_access_key={secret_key}")


def headers_of(key):
    return {**HEADERS, "Content-Encoding": "gzip"} if key == GZIPPED else HEADERS


class OffsiteTest(ServerTest):
    def start_store(self):
        machine = self.local_machine()
        machine.start("a", env=["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"])
        return machine

    def localize(self, text):
        """Fills in the placeholders, and moves the paths into the test's directory."""
        text = re.sub(r"(?<==)[A-Z_]+\b(?!=)|READER_SECRET", lambda word: self.values[word[0]], text)
        text = re.sub(r"/etc/larder|/(run|var/lib)/larder-offsite", str(self.home), text)
        return text.replace("/usr/bin/larder", BIN + "/larder")

    def install_units(self):
        """Installs the package's units into the test's directory, with their settings."""
        env = dict(os.environ, BIN=BIN, DESTDIR=str(self.home / "package"), PREFIX="/usr", SYSCONFDIR="/etc")
        run_command("tools/package/install.sh", "install", cwd=ROOT, env=env)
        for unit in self.home.glob("package/usr/lib/systemd/system/larder-offsite*"):
            (self.home / unit.name).write_text(self.localize(unit.read_text()))
        # systemd-analyze names a unit only if it has a complaint.
        verification = self.run_lines("cd", "systemd-analyze --man=no verify ./larder-offsite*")
        self.assertNotIn("offsite", verification.output)
        (self.home / "offsite.env").write_text(self.localize(SETTINGS))

    def start_service(self, name):
        """Runs the unit's ExecStart with the unit's environment, but without systemd."""
        unit_text = (self.home / f"{name}.service").read_text().replace("\\\n", " ")
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", unit_text))
        environment_file = pathlib.Path(unit["EnvironmentFile"].lstrip("-"))

        env = {"HOME": str(self.home), "PATH": "/usr/bin:/bin", "LARDER_CONFIG_DIR": str(self.home)}
        for setting in unit["Environment"].split() + environment_file.read_text().split():
            variable, value = setting.split("=")
            env[variable] = value

        argv = [string.Template(word).substitute(env) for word in unit["ExecStart"].split()]
        return Follower(self, argv, env, self.home / "stamp")

    def run_lines(self, *lines, store=None, **options):
        """Runs lines of shell, in which `larder` uses the given store."""
        script = self.localize("\n".join(lines))
        self.assertNotIn("systemctl", script)
        env = {"HOME": str(self.home), "PATH": BIN + ":/usr/bin:/bin", "LARDER_CONFIG_DIR": "",
               "LARDER_STORE": str(store.home) if store else "",
               "SSL_CERT_FILE": str(self.home / "cas.pem")}
        return run_command("bash", "-ec", script, env=env, **options)

    def add_access_key(self, store, arguments):
        """Returns the new secret key."""
        added = self.run_lines("larder key add " + arguments, store=store)
        return re.search(r"Secret key: +(\S+)", added.stdout)[1]

    def point_new_remote_at(self, store):
        """Defines the remote new:, with an access key that may write."""
        self.values["NEW_URL"] = store.settings["s3"]
        self.values["RESTORER_SECRET"] = self.add_access_key(
            store, "restorer --permissions read,write,ciphertext")
        self.run_lines(command_to_create_remote("new", "NEW_URL", "restorer", "RESTORER_SECRET"),
                       "rclone lsd new:")

    def contents(self, store):
        s3 = store.s3()
        objects = {}
        for bucket in texts(s3.get("/"), "Buckets/Bucket/Name"):
            for name in texts(s3.get("/" + bucket), "Contents/Key"):
                key = f"/{bucket}/{name}"
                objects[key] = self.expect(s3.get(key), 200).body
        return objects

    def wait_for_next_second(self):
        """Returns a time that is after everything so far, and before everything that follows."""
        moment = int(time.time()) + 1
        wait_for("that time has passed", lambda: time.time() > moment + 1)
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))

    def wait_until_copied(self, service, source):
        """Waits until the service has copied all changes so far. It writes /files/last to find out."""
        service.wait_for_change(lambda: self.expect(source.s3().put("/files/last", b"x"), 200))

    def assert_no_differences(self, finished):
        """Checks the report of `rclone check`."""
        self.assertIn(" 0 differences found", finished.stderr)

    def assert_copy_equals_source(self):
        self.assert_no_differences(self.run_lines(f"{CHECK} store: vault:"))

    def test_the_copy_survives_damage_to_the_store(self):
        """The steps share three stores and one copy, and each builds on the previous ones."""
        source = self.start_store()
        offsite = self.start_store()
        new = self.start_store()
        self.home = offsite.root
        self.values = {"PASSPHRASE": "for-this-test", "MASTER_URLS": source.settings["master"]}
        certificates = [(store.home / "security/ca.pem").read_text() for store in (source, offsite, new)]
        (self.home / "cas.pem").write_text("".join(certificates))
        self.install_units()

        s3 = source.s3()
        for bucket in "/photos", "/files":
            self.expect(s3.request("PUT", bucket), 200)
        for key, body in OBJECTS.items():
            self.expect(s3.put(key, body, headers_of(key)), 200)

        # The continuous copy is complete and encrypted.
        self.set_up_by_hand(source, offsite)
        service = self.start_service("larder-offsite")
        service.wait_for_stamp()
        self.assert_copy_equals_source()
        service.wait_for_change(
            lambda: self.expect(s3.put(GZIPPED, OBJECTS[GZIPPED], headers_of(GZIPPED)), 200))
        copy = self.contents(offsite)
        self.assertEqual(len(copy), len(OBJECTS))
        self.assertNotRegex(repr(copy), "confidential|overwritten")

        # An attacker damages the store, and the damage reaches the copy without another full comparison.
        self.values["TIME"] = self.wait_for_next_second()
        self.expect(s3.delete("/files/deleted"), 204)
        self.expect(s3.put("/files/overwritten", b"pay a ransom"), 200)
        self.expect(s3.put("/files/README", b"pay a ransom"), 200)
        self.wait_until_copied(service, source)
        self.assert_copy_equals_source()
        self.assertEqual(service.comparison_count(), 1)

        self.check_that_a_deleted_folder_is_restored(source, service)

        # The nightly unit gets no lock while the continuous unit runs.
        self.start_service("larder-offsite-nightly").assert_exits(1)
        service.stop()
        self.check_that_single_runs_complete_the_copy(source)

        self.check_that_a_new_store_is_restored(new, source)
        self.check_that_missing_and_outdated_objects_are_restored(new)
        self.check_that_offsite_setup_adopts_the_copy(source)

    def set_up_by_hand(self, source, offsite):
        self.values["STORE_URL"] = source.settings["s3"]
        self.values["READER_SECRET"] = self.add_access_key(source, "reader --permissions read,ciphertext")

        self.run_lines("larder bucket copy --create --versioning on --expire-old 30d", store=offsite)
        self.values["OFFSITE_URL"] = offsite.settings["s3"]
        self.values["WRITER_SECRET"] = self.add_access_key(offsite, "writer --bucket copy")

        self.run_lines(command_to_create_remote("store", "STORE_URL", "reader", "READER_SECRET"),
                       command_to_create_remote("offsite", "OFFSITE_URL", "writer", "WRITER_SECRET"),
                       "rclone config create vault crypt remote=offsite:copy password=PASSPHRASE --obscure",
                       "echo reader READER_SECRET read >/etc/larder/reader")

    def check_that_a_deleted_folder_is_restored(self, source, service):
        s3 = source.s3()
        # This neighbour has the folder's name as a prefix, and must stay deleted.
        self.expect(s3.delete("/photos/2030-drafts"), 204)
        before = self.contents(source)
        self.run_lines("larder rm -r photos/2030/", store=source)
        self.wait_until_copied(service, source)
        self.assertNotIn("2030", self.run_lines("rclone lsf -R --files-only vault:").output)

        self.point_new_remote_at(source)
        list_folder = "rclone ls vault:photos/2030/"
        copy_folder = f"{COPY} --ignore-existing vault:photos/2030/ new:photos/2030/"
        check_folder = f"{CHECK} --one-way vault:photos/2030/ new:photos/2030/"
        restore = self.run_lines(CHOOSE_TIME, list_folder, copy_folder, check_folder)

        self.assertIn(f" {len(b'small')} may/small\n", restore.stdout)
        self.assert_no_differences(restore)
        self.assertIn(" 2 matching files", restore.stderr)
        self.assertEqual(self.contents(source), before)
        self.assertEqual(s3.head("/photos/2030/large").headers["x-amz-meta-owner"], "Ann")

        # A second restore keeps an object that has been written since.
        self.expect(s3.put("/photos/2030/large", b"newer"), 200)
        self.run_lines(CHOOSE_TIME, list_folder, copy_folder)
        self.assertEqual(self.contents(source), {**before, "/photos/2030/large": b"newer"})

    def check_that_single_runs_complete_the_copy(self, source):
        self.assertIn("\nRestart=on-failure\n", (self.home / "larder-offsite-nightly.service").read_text())
        self.assertIn("OnCalendar=03:00", (self.home / "larder-offsite-nightly.timer").read_text())

        self.expect(source.s3().put("/files/by-day", b"x"), 200)
        self.start_service("larder-offsite-nightly").assert_exits(0, "event=complete")
        self.assert_copy_equals_source()

        by_hand = self.run_lines(
            "larder follow --once --master=MASTER_URLS --credentials=/etc/larder/reader store: vault:")
        self.assertIn("event=complete", by_hand.stderr)

    def check_that_a_new_store_is_restored(self, new, source):
        self.point_new_remote_at(new)
        restore = f"{COPY} vault: new:", f"{CHECK} --one-way vault: new:"

        # The new store gets the objects and their headers as they were before the damage.
        self.assert_no_differences(self.run_lines(CHOOSE_TIME, *restore))
        self.assertEqual(self.contents(new), OBJECTS)
        for key in OBJECTS:
            found = new.s3().head(key).headers
            for name, value in headers_of(key).items():
                self.assertEqual(found.get(name.lower()), value, f"{name} of {key}")

        # Without a chosen time, the same commands add the current objects, and delete nothing.
        self.run_lines(*restore)
        self.assertEqual(self.contents(new), {**OBJECTS, **self.contents(source)})

    def check_that_missing_and_outdated_objects_are_restored(self, new):
        before = self.contents(new)
        self.expect(new.s3().delete("/photos/2030/large"), 204)
        self.expect(new.s3().put("/files/last", b"outdated"), 200)

        # The check exits with 1 for a difference, and writes the names that differ to the file `list`.
        self.run_lines("cd",
                       f"{COPY} --ignore-existing vault: new:",
                       f"{CHECK} --differ list vault: new: || test $? = 1")
        self.assertEqual((self.home / "list").read_text(), "files/last\n")

        restore = self.run_lines("cd",
                                 f"{COPY} --ignore-times --files-from-raw list vault: new:",
                                 f"{CHECK} --one-way vault: new:")
        self.assert_no_differences(restore)
        self.assertEqual(self.contents(new), before)

    def check_that_offsite_setup_adopts_the_copy(self, source):
        """The setup converts the copy without copying an object again."""
        self.expect(source.s3().delete("/files/by-day"), 204)
        setup = "LARDER_CONFIG_DIR=/etc/larder larder offsite setup vault: --nightly"

        refusal = self.run_lines(setup, store=source, exit_status=FAILURE)
        self.assertIn("add --take-over", refusal.stderr)
        adoption = self.run_lines(setup + " --take-over", store=source)
        self.assertIn("0 objects copied, 1 deleted", adoption.stdout)

        # The unit no longer needs the access key that was made by hand.
        self.run_lines("larder key remove reader", "echo x | larder put files/by-day", store=source)
        self.start_service("larder-offsite-nightly").assert_exits(0)
        self.assertEqual(self.run_lines("rclone cat vault:files --include 'by-day~*'").stdout, "x\n")
