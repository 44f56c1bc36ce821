"""What release 1.8.0 was the first to store still opens.

test_import_removals.py covers its records of an import, test_remembered_md5s.py its cache of MD5s,
tool_conf_edit.c its unfinished jobs, and test_alerts.py the state of its alerts.
"""
import json
import pathlib

from harness import BIN, build_release, fetch, file_path
from kinds import succeeded
from offsite_drill import Host, needs_rclone, new_directory
from supervised import Endpoint, ServerTest
from waiting import wait_for

RELEASE_1_8 = "3ec691d9"
PASSWORD = "the-long-root-password"


class OldHost(Host):
    """A host whose store and command are those of release 1.8.0, until upgrade() is called."""

    def __init__(self, test):
        super().__init__(test)
        self.server = test.local_machine()
        self.server.program = build_release(RELEASE_1_8) + "/larder"
        self.server.more = {"master": ["--sync=none"], "volume": ["--sync=none"]}
        self.server.options += ["--root-user", "owner", "--root-password-file", self.file("root", PASSWORD),
                                "--secrets-dir", self.home / "secrets"]
        self.server.start("disk")
        self.env["LARDER_STORE"] = str(self.server.home)
        self.s3 = Endpoint(self.server.settings["s3"], ("owner", PASSWORD))
        succeeded(self.s3.put("/docs"))
        succeeded(self.s3.put("/docs/a", b"first"))

    def file(self, name, text):
        (self.home / name).write_text(text)
        return self.home / name

    def upgrade(self):
        self.test.upgrade_together([self.server], "disk")

    def command(self, program, has_input):
        return [self.server.program if program == "larder" else program]


def setting(host, name):
    rows = json.loads(host.larder("config", "--json"))
    return next(row["value"] for row in rows if row["name"] == name)


class BackupRelease(ServerTest):
    def test_its_link_settings_request_and_copy_of_the_secrets_survive(self):
        host = OldHost(self)
        link = host.server.run_larder("share", "/docs/a", "--name", "audit", "--expires", "90d").stdout
        host.larder("config", "set", "max-value", "1G", "--yes")
        host.server.stop()
        self.assertIn("Saved", host.larder("config", "set", "protect", "on", "--yes"))
        copy = (host.server.home / "secrets.enc").read_bytes()

        host.upgrade()

        self.assertEqual(self.expect(fetch("GET", link.strip()), 200).body, b"first")
        wait_for("the request is complete", lambda: "pending" not in host.larder("config"), every=0.1)
        self.assertEqual([setting(host, name) for name in ("max-value", "protect")], ["1G", "on"])

        # A server replaces a copy that it cannot decrypt, at the latest when it stops.
        host.server.stop()
        self.assertEqual((host.server.home / "secrets.enc").read_bytes(), copy)

    def check_offsite_copy(self, *options):
        host, target = OldHost(self), new_directory(self)
        app = host.add_key("app")
        host.larder("offsite", "setup", target, "--nightly", *options)
        host.upgrade()

        # A new store gets the object and the access keys from the earlier release's night.
        new = Host(self).start_store()
        new.larder("offsite", "restore", "--from", target, "--yes", *options,
                   "--root-password-file", host.home / "root")
        self.assertEqual(self.patiently(lambda: new.s3_as(app).get("/docs/a"), 200).body, b"first")

        # The job continues the copy, and sends only what is new.
        succeeded(host.s3.put("/docs/b", b"second"))
        self.assertIn("1 object copied", host.larder("offsite", "run", "--once"))
        host.larder("offsite", "check")
        directory = new_directory(self)
        host.larder("offsite", "restore", "docs/", "--to", directory)
        self.assertEqual({file.name: file.read_bytes() for file in (directory / "docs").iterdir()},
                         {"a": b"first", "b": b"second"})

    def test_its_offsite_copy_restores_and_continues(self):
        self.check_offsite_copy()

    @needs_rclone
    def test_its_encrypted_offsite_copy_restores_and_continues(self):
        passphrase = new_directory(self) / "passphrase"
        passphrase.write_text("correct horse battery staple\n")
        self.check_offsite_copy(f"--passphrase-file={passphrase}")

    def test_a_file_that_it_has_set_aside_is_recovered(self):
        store = self.new_cluster(volumes=1, subvolumes=1, release=build_release(RELEASE_1_8))
        [volume] = store.volumes
        self.expect(store.put("/abandoned", b"content"), 201)

        # The test sends the request with which a master undoes an upload after a takeover.
        store.master.stop()
        url = volume.url + file_path("/abandoned")
        wait_for("the disk has no owner",
                 lambda: fetch("DELETE", url, None, {"Larder-Set-Aside": "1"}).status == 204, every=0.1)
        store.restart_as(BIN)
        store.run_larder("recover", pathlib.Path(volume.dir, ".larder/set-aside"))

        self.assertEqual(self.expect(store.get("/abandoned"), 200).body, b"content")
