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

REMOTE = "rclone config create %s s3 provider=Other endpoint=%s access_key_id=%s secret_access_key=%s"
REMOTES = [REMOTE % ("store", "STORE_URL", "reader", "READER_SECRET"),
           REMOTE % ("offsite", "OFFSITE_URL", "writer", "WRITER_SECRET"),
           "rclone config create vault crypt remote=offsite:copy password=PASSPHRASE --obscure"]
SETTINGS = "LARDER_MASTER=MASTER_URLS\nLARDER_CREDENTIALS=/etc/larder/reader\n"
SETTINGS += "LARDER_TLS_CA=/etc/larder/cas.pem\n"
COPY = "rclone copy --metadata --no-unicode-normalization"
CHECK = "rclone check --download --no-unicode-normalization"
CHOOSE_TIME = "export RCLONE_CONFIG_OFFSITE_VERSION_AT=TIME"
EQUAL = " 0 differences found"
HEADERS = {"Content-Type": "application/x-ledger", "Cache-Control": "max-age=60", "x-amz-meta-owner": "Ann"}
GZIPPED = "/files/page.js"
OBJECTS = {"/photos/empty": b"", "/photos/2030/large": os.urandom(300000), "/files/deleted": b"confidential",
           "/files/overwritten": b"confidential", GZIPPED: gzip.compress(b"script"),
           "/photos/2030/may/small": b"small", "/photos/2030-drafts": b"draft",
           **{"/files/" + name: name.encode() for name in [*ODD_NAMES, "\u00e9"] if len(name) < 100}}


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
        self.assertNotIn("offsite",
                         self.run_lines(["cd; systemd-analyze --man=no verify ./larder-offsite*"]).output)
        (self.home / "offsite.env").write_text(self.localize(SETTINGS))

    def start_service(self, name):
        """Runs the unit's ExecStart with the unit's environment, but without systemd."""
        unit = (self.home / f"{name}.service").read_text().replace("\\\n", " ")
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", unit))
        file = pathlib.Path(unit["EnvironmentFile"].lstrip("-"))
        settings = unit["Environment"].split() + file.read_text().split()
        env = {"HOME": str(self.home), "PATH": "/usr/bin:/bin", "LARDER_CONFIG_DIR": str(self.home),
               **dict(setting.split("=") for setting in settings)}
        argv = [string.Template(word).substitute(env) for word in unit["ExecStart"].split()]
        return Follower(self, argv, env, self.home / "stamp")

    def run_lines(self, lines, machine=None, **options):
        """Runs lines of shell. `larder` uses the machine's store."""
        script = self.localize("\n".join(lines))
        self.assertNotIn("systemctl", script)
        env = {"HOME": str(self.home), "PATH": BIN + ":/usr/bin:/bin", "LARDER_CONFIG_DIR": "",
               "LARDER_STORE": str(machine.home) if machine else "",
               "SSL_CERT_FILE": str(self.home / "cas.pem")}
        return run_command("bash", "-ec", script, env=env, **options)

    def create_key(self, lines, machine, url, secret):
        """Runs lines that add an access key, and sets the placeholders named by `url` and `secret`."""
        self.values[secret] = re.search(r"Secret key: +(\S+)", self.run_lines(lines, machine).output)[1]
        self.values[url] = machine.settings["s3"]

    def contents(self, machine):
        s3 = machine.s3()
        keys = [f"/{bucket}/{key}" for bucket in texts(s3.request("GET", "/"), "Buckets/Bucket/Name")
                for key in texts(s3.request("GET", "/" + bucket), "Contents/Key")]
        return {key: self.expect(s3.request("GET", key), 200).body for key in keys}

    def next_second(self):
        """Returns a time that is after everything so far, and before everything that follows."""
        moment = int(time.time()) + 1
        wait_for("that time has passed", lambda: time.time() > moment + 1)
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))

    def test_the_copy_survives_damage_to_the_store(self):
        source, offsite, new = self.start_store(), self.start_store(), self.start_store()
        self.home, self.values = offsite.root, {"PASSPHRASE": "for-this-test"}
        self.values["MASTER_URLS"] = source.settings["master"]
        (self.home / "cas.pem").write_text("".join((store.home / "security/ca.pem").read_text()
                                                   for store in (source, offsite, new)))
        self.install_units()
        s3 = source.s3()
        for bucket in "/photos", "/files":
            self.expect(s3.request("PUT", bucket), 200)
        for key, body in OBJECTS.items():
            self.expect(s3.request("PUT", key, body, headers_of(key)), 200)

        # Set up the copy. It is complete and encrypted.
        reader = ["larder key add reader --permissions read,ciphertext"]
        writer = ["larder bucket copy --create --versioning on --expire-old 30d",
                  "larder key add writer --bucket copy"]
        check = [CHECK + " store: vault:"]
        self.create_key(reader, source, "STORE_URL", "READER_SECRET")
        self.create_key(writer, offsite, "OFFSITE_URL", "WRITER_SECRET")
        self.run_lines([*REMOTES, "echo reader READER_SECRET read >/etc/larder/reader"])
        service = self.start_service("larder-offsite")
        service.wait_for_stamp()
        self.assertIn(EQUAL, self.run_lines(check).output)
        service.wait_for_change(
            lambda: self.expect(s3.request("PUT", GZIPPED, OBJECTS[GZIPPED], headers_of(GZIPPED)), 200))
        copy = self.contents(offsite)
        self.assertEqual(len(copy), len(OBJECTS))
        self.assertNotRegex(repr(copy), "confidential|overwritten")

        # An attacker damages the store, and the damage reaches the copy.
        self.values["TIME"] = self.next_second()
        self.expect(s3.request("DELETE", "/files/deleted"), 204)
        self.expect(s3.request("PUT", "/files/overwritten", b"pay a ransom"), 200)
        self.expect(s3.request("PUT", "/files/README", b"pay a ransom"), 200)
        service.wait_for_change(lambda: self.expect(s3.request("PUT", "/files/last", b"x"), 200))
        self.assertIn(EQUAL, self.run_lines(check).output)
        self.assertEqual(service.comparisons(), 1)

        self.restore_folder(source, service)

        # The nightly unit runs only while the continuous one does not.
        restore = [COPY + " vault: new:", CHECK + " --one-way vault: new:"]
        self.assertEqual(self.start_service("larder-offsite-nightly").exit_status(), 1)  # It gets no lock.
        service.stop()
        self.copy_at_night(source, check)
        once = "larder follow --once --master=MASTER_URLS --credentials=/etc/larder/reader store: vault:"
        self.assertIn("event=complete", self.run_lines([once]).output)

        # A new store gets the objects as they were before the damage.
        self.allow_writing(new)
        self.assertIn(EQUAL, self.run_lines([CHOOSE_TIME, *restore]).output)
        self.assertEqual(self.contents(new), OBJECTS)
        for key in OBJECTS:
            found = new.s3().request("HEAD", key).headers
            self.assertEqual({name: found.get(name.lower()) for name in headers_of(key)}, headers_of(key))

        # Without a chosen time, the same commands add the current objects, and delete nothing.
        self.run_lines(restore)
        self.assertEqual(self.contents(new), {**OBJECTS, **self.contents(source)})
        self.bring_back(new)
        self.take_over(source)

    def take_over(self, machine):
        """`larder offsite setup` adopts the copy. It keeps the record that proves that the source is the
        same store, so it may copy a deletion that happened since the last run."""
        self.expect(machine.s3().request("DELETE", "/files/by-day"), 204)
        setup = "LARDER_CONFIG_DIR=/etc/larder larder offsite setup vault: --nightly"
        self.assertIn("add --take-over", self.run_lines([setup], machine, exit_status=FAILURE).output)
        self.assertIn("0 objects copied, 1 deleted", self.run_lines([setup + " --take-over"], machine).output)

        # The unit no longer needs the access key that was made by hand.
        self.run_lines(["larder key remove reader", "echo x | larder put files/by-day"], machine)
        job = self.start_service("larder-offsite-nightly")
        self.assertEqual(job.exit_status(), 0, job.log())
        self.assertEqual(self.run_lines(["rclone cat vault:files/by-day"]).output, "x\n")

    def allow_writing(self, machine):
        """Points the remote new: at the machine, with an access key that may write."""
        add_key = ["larder key add restorer --permissions read,write,ciphertext"]
        self.create_key(add_key, machine, "NEW_URL", "RESTORER_SECRET")
        self.run_lines([REMOTE % ("new", "NEW_URL", "restorer", "RESTORER_SECRET"), "rclone lsd new:"])

    def restore_folder(self, machine, service):
        """Deletes a folder, and restores it from the copy as of TIME. Its neighbour must stay deleted."""
        s3 = machine.s3()
        self.expect(s3.request("DELETE", "/photos/2030-drafts"), 204)
        before = self.contents(machine)
        self.run_lines(["larder rm -r photos/2030/"], machine)
        service.wait_for_change(lambda: self.expect(s3.request("PUT", "/files/last", b"x"), 200))
        self.assertNotIn("2030", self.run_lines(["rclone lsf -R --files-only vault:"]).output)
        self.allow_writing(machine)
        choose_time = [CHOOSE_TIME, "rclone ls vault:photos/2030/"]
        copy = [COPY + " --ignore-existing vault:photos/2030/ new:photos/2030/"]
        check = [CHECK + " --one-way vault:photos/2030/ new:photos/2030/"]
        said = self.run_lines(choose_time + copy + check).output
        self.assertIn(" 5 may/small\n", said)
        self.assertIn(EQUAL, said)
        self.assertIn(" 2 matching files", said)
        self.assertEqual(self.contents(machine), before)
        self.assertEqual(s3.request("HEAD", "/photos/2030/large").headers["x-amz-meta-owner"], "Ann")
        # A second restore keeps an object that has been written since.
        self.expect(s3.request("PUT", "/photos/2030/large", b"newer"), 200)
        self.run_lines(choose_time + copy)
        self.assertEqual(self.contents(machine), {**before, "/photos/2030/large": b"newer"})

    def copy_at_night(self, machine, check):
        self.assertIn("\nRestart=on-failure\n", (self.home / "larder-offsite-nightly.service").read_text())
        self.assertIn("OnCalendar=03:00", (self.home / "larder-offsite-nightly.timer").read_text())
        self.expect(machine.s3().request("PUT", "/files/by-day", b"x"), 200)
        job = self.start_service("larder-offsite-nightly")
        self.assertEqual(job.exit_status(), 0, job.log())
        self.assertIn("event=complete", job.log())
        self.assertIn(EQUAL, self.run_lines(check).output)

    def bring_back(self, machine):
        """Deletes one object and makes another outdated, and then restores both from the copy."""
        before, s3 = self.contents(machine), machine.s3()
        self.expect(s3.request("DELETE", "/photos/2030/large"), 204)
        self.expect(s3.request("PUT", "/files/last", b"outdated"), 200)
        copy_missing, find = [COPY + " --ignore-existing vault: new:"], CHECK + " --differ list vault: new:"
        copy_listed = COPY + " --ignore-times --files-from-raw list vault: new:"
        check = [CHECK + " --one-way vault: new:"]
        self.run_lines(["cd", *copy_missing, find + " || test $? = 1"])  # It exits with 1 for a difference.
        self.assertEqual((self.home / "list").read_text(), "files/last\n")
        self.assertIn(EQUAL, self.run_lines(["cd", copy_listed, *check]).output)
        self.assertEqual(self.contents(machine), before)
