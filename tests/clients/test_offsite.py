"""The procedures of larder-offsite(7), as written, between stores of `larder server`."""
import gzip
import os
import pathlib
import re
import string
import subprocess
import time

import procedures
from following import Follower
from harness import BIN, ROOT, SLOW, patience, poll
from s3 import texts
from store import ODD_NAMES
from supervised import ServerTest

PAGE = "tools/manual/larder-offsite.7.md"
SETUP, RESTORE, BRING_BACK = "Set up the copy", "Restore the objects", "Bring the objects back"
NIGHTLY, SINGLE, FOLDER = "Copy once a night instead", "Make a single copy", "Restore one folder"
ALLOW = "Let the second site write to the store"
BACKUP = "Back up the index"  # test_services.py runs this one.
ACCESS_KEYS = "Restore the access keys"  # test_restored_keys.py runs this one.
HEADERS = {"Content-Type": "application/x-ledger", "Cache-Control": "max-age=60", "x-amz-meta-owner": "Ann"}
GZIPPED = "/files/page.js"
OBJECTS = {"/photos/empty": b"", "/photos/2030/large": os.urandom(300000), "/files/deleted": b"confidential",
           "/files/overwritten": b"confidential", GZIPPED: gzip.compress(b"script"),
           "/photos/2030/may/small": b"small", "/photos/2030-drafts": b"draft",
           **{"/files/" + name: name.encode() for name in [*ODD_NAMES, "\u00e9"] if len(name) < 100}}


def headers_of(key):
    return {**HEADERS, "Content-Encoding": "gzip"} if key == GZIPPED else HEADERS


class OffsiteTest(ServerTest):
    def store(self):
        machine = self.local_machine()
        machine.start("a", env=["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"])
        return machine

    def localize(self, text):
        """Fills in the page's placeholders, and moves its paths into the test's directory."""
        text = re.sub(r"(?<==)[A-Z_]+\b(?!=)|READER_SECRET", lambda word: self.values[word[0]], text)
        text = re.sub(r"/etc/larder|/(run|var/lib)/larder-offsite", str(self.home), text)
        return text.replace("/usr/bin/larder", BIN + "/larder")

    def install_units(self):
        """Installs the package's units into the test's directory, with the page's settings."""
        env = dict(os.environ, BIN=BIN, DESTDIR=str(self.home / "package"), PREFIX="/usr", SYSCONFDIR="/etc")
        subprocess.run(["tools/package/install.sh", "install"], cwd=ROOT, env=env, check=True)
        for unit in self.home.glob("package/usr/lib/systemd/system/larder-offsite*"):
            (self.home / unit.name).write_text(self.localize(unit.read_text()))
        self.assertNotIn("offsite", self.follow(["cd; systemd-analyze --man=no verify ./larder-offsite*"]))
        (name, text), = re.findall(r"(?s)```ini\n +# (\S+)\n(.*?)```", pathlib.Path(ROOT, PAGE).read_text())
        pathlib.Path(self.localize(name)).write_text(self.localize(text))

    def start_service(self, name):
        unit = (self.home / f"{name}.service").read_text().replace("\\\n", " ")
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", unit))
        settings = unit["Environment"].split() + pathlib.Path(unit["EnvironmentFile"]).read_text().split()
        env = {"HOME": str(self.home), "PATH": "/usr/bin:/bin", "LARDER_CONFIG_DIR": "",
               **dict(setting.split("=") for setting in settings)}
        argv = [string.Template(word).substitute(env) for word in unit["ExecStart"].split()]
        return Follower(self, argv, env, self.home / "stamp")

    def follow(self, lines, machine=None):
        """Runs lines of the page. `larder` uses the machine's store."""
        script = self.localize("\n".join(lines))
        self.assertNotIn("systemctl", script)
        env = {"HOME": str(self.home), "PATH": BIN + ":/usr/bin:/bin", "LARDER_CONFIG_DIR": "",
               "LARDER_STORE": str(machine.home) if machine else ""}
        done = subprocess.run(["bash", "-ec", script], env=env, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=180 * SLOW * patience())
        self.assertEqual(done.returncode, 0, script + "\n" + done.stdout)
        return done.stdout

    def create_key(self, lines, machine, url, secret):
        self.values[secret] = re.search(r"Secret key: +(\S+)", self.follow(lines, machine))[1]
        self.values[url] = machine.settings["s3"]

    def contents(self, machine):
        s3 = machine.s3()
        keys = [f"/{bucket}/{key}" for bucket in texts(s3.request("GET", "/"), "Buckets/Bucket/Name")
                for key in texts(s3.request("GET", "/" + bucket), "Contents/Key")]
        return {key: self.expect(s3.request("GET", key), 200).body for key in keys}

    def next_second(self):
        """Returns a time that is after everything so far, and before everything that follows."""
        moment = int(time.time()) + 1
        poll("that time has passed", 10, lambda: time.time() > moment + 1)
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))

    def test_the_copy_survives_damage_to_the_store(self):
        self.assertEqual(procedures.headings(PAGE),
                         [BACKUP, SETUP, NIGHTLY, SINGLE, ALLOW, FOLDER, RESTORE, ACCESS_KEYS, BRING_BACK])
        source, offsite, new = self.store(), self.store(), self.store()
        self.home, self.values = offsite.root, {"PASSPHRASE": "for-this-test"}
        self.values["MASTER_URLS"] = source.settings["master"]
        self.install_units()
        s3 = source.s3()
        for bucket in "/photos", "/files":
            self.expect(s3.request("PUT", bucket), 200)
        for key, body in OBJECTS.items():
            self.expect(s3.request("PUT", key, body, headers_of(key)), 200)

        reader, writer, remotes, save_key, _, (enable,), check = procedures.steps(PAGE, SETUP)
        self.create_key(reader, source, "STORE_URL", "READER_SECRET")
        self.create_key(writer, offsite, "OFFSITE_URL", "WRITER_SECRET")
        self.follow(remotes + save_key)
        self.assertEqual(enable, "systemctl enable --now larder-offsite")
        service = self.start_service("larder-offsite")
        service.wait_for_stamp(1)
        procedures.assert_shown(PAGE, SETUP, self.follow(check))
        service.wait_for_change(
            lambda: self.expect(s3.request("PUT", GZIPPED, OBJECTS[GZIPPED], headers_of(GZIPPED)), 200))
        copy = self.contents(offsite)
        self.assertEqual(len(copy), len(OBJECTS))
        self.assertNotRegex(repr(copy), "confidential|overwritten")

        self.values["TIME"] = self.next_second()
        self.expect(s3.request("DELETE", "/files/deleted"), 204)
        self.expect(s3.request("PUT", "/files/overwritten", b"pay a ransom"), 200)
        self.expect(s3.request("PUT", "/files/README", b"pay a ransom"), 200)
        service.wait_for_change(lambda: self.expect(s3.request("PUT", "/files/last", b"x"), 200))
        self.assertIn(" 0 differences found", self.follow(check))
        self.assertEqual(service.comparisons(), 1)

        self.restore_folder(source, service)

        stop, _, choose_time, restore = procedures.steps(PAGE, RESTORE)
        self.assertEqual(stop, ["systemctl disable --now larder-offsite larder-offsite-nightly.timer"])
        self.assertEqual(self.start_service("larder-offsite-nightly").exit_status(), 1)  # It gets no lock.
        service.stop()
        self.copy_at_night(source, check)
        procedures.assert_shown(PAGE, SINGLE, self.follow(procedures.steps(PAGE, SINGLE)[1]))
        self.allow_writing(new)
        procedures.assert_shown(PAGE, RESTORE, self.follow(choose_time + restore))
        self.assertEqual(self.contents(new), OBJECTS)
        for key in OBJECTS:
            found = new.s3().request("HEAD", key).headers
            self.assertEqual({name: found.get(name.lower()) for name in headers_of(key)}, headers_of(key))

        self.follow(restore)
        self.assertEqual(self.contents(new), {**OBJECTS, **self.contents(source)})
        self.bring_back(new)

    def allow_writing(self, machine):
        add_key, remote = procedures.steps(PAGE, ALLOW)
        self.create_key(add_key, machine, "NEW_URL", "RESTORER_SECRET")
        self.follow(remote)

    def restore_folder(self, machine, service):
        """The deletion has reached the copy. The folder's neighbour must stay deleted."""
        s3 = machine.s3()
        self.expect(s3.request("DELETE", "/photos/2030-drafts"), 204)
        before = self.contents(machine)
        self.follow(["larder rm -r photos/2030/"], machine)
        service.wait_for_change(lambda: self.expect(s3.request("PUT", "/files/last", b"x"), 200))
        self.assertNotIn("2030", self.follow(["rclone lsf -R --files-only vault:"]))
        self.allow_writing(machine)
        _, choose_time, copy, check = procedures.steps(PAGE, FOLDER)
        said = self.follow(choose_time + copy + check)
        self.assertIn(" 5 may/small\n", said)
        procedures.assert_shown(PAGE, FOLDER, said)
        self.assertEqual(self.contents(machine), before)
        self.assertEqual(s3.request("HEAD", "/photos/2030/large").headers["x-amz-meta-owner"], "Ann")
        self.expect(s3.request("PUT", "/photos/2030/large", b"newer"), 200)
        self.follow(choose_time + copy)
        self.assertEqual(self.contents(machine), {**before, "/photos/2030/large": b"newer"})

    def copy_at_night(self, machine, check):
        _, (_, enable), (start, _) = procedures.steps(PAGE, NIGHTLY)
        self.assertIn("OnCalendar=03:00", (self.home / enable.split()[-1]).read_text())
        self.expect(machine.s3().request("PUT", "/files/by-day", b"x"), 200)
        job = self.start_service(start.split()[-1])
        self.assertEqual(job.exit_status(), 0, job.log())
        procedures.assert_shown(PAGE, NIGHTLY, job.log())
        self.assertIn(" 0 differences found", self.follow(check))

    def bring_back(self, machine):
        """The store loses one object, and has an outdated form of another."""
        before, s3 = self.contents(machine), machine.s3()
        self.expect(s3.request("DELETE", "/photos/2030/large"), 204)
        self.expect(s3.request("PUT", "/files/last", b"outdated"), 200)
        _, _, copy_missing, (find,), _, (copy_listed, _), check = procedures.steps(PAGE, BRING_BACK)
        self.follow(["cd", *copy_missing, find + " || test $? = 1"])  # It exits with 1 for a difference.
        self.assertEqual((self.home / "list").read_text(), "files/last\n")
        procedures.assert_shown(PAGE, BRING_BACK, self.follow(["cd", copy_listed, *check]))
        self.assertEqual(self.contents(machine), before)
