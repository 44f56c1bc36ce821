"""A night carries the store's settings and access keys, and a restore brings them into a new store.

The master encrypts both with the root password. `Site` is a machine whose store has TLS and such a password.
"""
import contextlib
import gzip
import json
import os
import pty
import re
import subprocess
import time

from access import Secret, file_with
from alert_targets import WebTarget
from backup_requests import account_of
from harness import BIN, fetch
from kinds import succeeded
from masters import MastersTest
from offsite_drill import VERSIONING, Host, configure, needs_rclone, new_directory, policy, statement, xml
from s3 import with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest
from store_secrets import ON_DISKS
from supervised import Endpoint, ServerTest
from waiting import wait_for

ROUTE = "/admin/store-backup"
OLD_PASSWORD, NEW_PASSWORD = "the-old-root-password", "the-new-root-password"
DENY_PRIVATE = policy(statement("Deny", "GetObject", "docs/private", Principal={"AWS": "app"}))
DEFAULT_ENCRYPTION = xml("ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/"
                         "SSEAlgorithm", "AES256")
READ_OPEN = json.dumps({"Statement": [{
    "Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::docs/*",
    "Condition": {"StringEquals": {"s3:ExistingObjectTag/state": "open"}}}]})


class Site(Host):
    def __init__(self, test, password, *arguments):
        super().__init__(test)
        self.server = test.local_machine()
        self.server.more = {"master": ["--sync=none"], "volume": ["--sync=none"]}
        self.server.start("disk", *arguments, "--root-user", "owner",
                          "--root-password-file", self.file("password", password + "\n"))
        self.env["LARDER_STORE"] = str(self.server.home)
        self.s3 = Endpoint(self.server.settings["s3"], ("owner", password))

    def file(self, name, text):
        (self.home / name).write_text(text)
        return self.home / name

    def native_as(self, account):
        return Endpoint(self.server.url, account)

    def access_keys(self):
        return sorted(line.split()[0] for line in self.larder("key", "list").splitlines()[1:] if line)

    def setting(self, name):
        rows = json.loads((self.server.home / "settings.json").read_text())["settings"]
        return next(row["value"] for row in rows if row["name"] == name)

    def copy_to(self, target):
        target.mkdir()
        return self.larder("offsite", "setup", target, "--nightly")

    def restore(self, target, *options, **how):
        return self.larder("offsite", "restore", "--from", target, *options, **how)

    def converse(self, dialogue, *arguments):
        """Runs larder on a terminal, answers each prompt of `dialogue`, and returns the screen."""
        ours, its = pty.openpty()
        with open(ours, "r+b", 0) as screen, \
                subprocess.Popen(["setsid", "--ctty", "--wait", f"{BIN}/larder", *arguments],
                                 stdin=its, stdout=its, stderr=its, env=self.env) as command:
            os.close(its)
            shown = b""
            for prompt, answer in dialogue:
                shown += screen.read(1)
                while not shown.endswith(prompt.encode()):
                    shown += screen.read(1)
                screen.write(answer.encode() + b"\n")

            with contextlib.suppress(OSError):  # Reading fails once the command has ended.
                while more := screen.read(4096):
                    shown += more
        self.test.assertEqual(command.returncode, 0, shown)
        return shown.decode()


def newest_night(target):
    return max(path for path in (target / "@larder/lists").iterdir() if path.name.endswith("Z.gz"))


def saved_store(target):
    return json.loads(gzip.decompress(newest_night(target).read_bytes()).partition(b"\n")[0])["store"]


def replace_saved_store(target, store):
    """Does what anyone can do who may write to the copy."""
    night = newest_night(target)
    head, _, lines = gzip.decompress(night.read_bytes()).partition(b"\n")
    head = json.dumps(json.loads(head) | {"store": store}).encode()
    night.unlink()
    night.write_bytes(gzip.compress(head + b"\n" + lines))


class Route(ServerTest):
    def test_only_the_job_and_those_who_manage_keys_may_fetch_it_and_it_shows_no_secret(self):
        site = Site(self, OLD_PASSWORD)
        job = account_of(site.token())
        app, admin = site.add_key("app"), site.add_key("operator", "--permissions", "admin")

        for account in app, admin, account_of(site.token("--restore")):
            self.expect(site.native_as(account).get(ROUTE), 403)
        succeeded(site.native_as(site.s3.account).get(ROUTE))
        self.expect(site.native_as(job).get("/admin/accounts"), 403)

        body = succeeded(site.native_as(job).get(ROUTE)).body
        self.assertEqual(json.loads(body)["key_export"], "encrypted")
        for secret in OLD_PASSWORD, app[1], "operator":
            self.assertNotIn(secret.encode(), body)

        # A change is never hidden by the result that the master reuses.
        site.larder("key", "remove", "app")
        self.assertNotEqual(succeeded(site.native_as(job).get(ROUTE)).body, body)


class SeveralMasters(ShardsTest, MastersTest):
    """The access keys come from a credentials file, and from the store."""

    cluster_class = S3Masters

    def options(self, root_line):
        self.secret = Secret()
        accounts = file_with(f"owner pw keys\nanonymous - admin\n{root_line}\n")
        return [*self.secret.options, "--credentials", accounts]

    def fetch_as_job(self, master):
        host = Host(self)
        host.env |= {"LARDER_MASTER": master.url, "LARDER_SECRET_FILE": self.secret.path}
        job = Endpoint(master.url, account_of(host.token()))
        response = job.get(ROUTE)
        if response.status == 307:
            response = fetch("GET", response.headers["location"])
        return json.loads(succeeded(response).body)

    def test_a_follower_encrypts_with_the_root_password_of_its_file(self):
        options = self.options(f"root {OLD_PASSWORD} keys #root-user")
        cluster = self.new_masters(masters=2, volumes=1, master_options=options,
                                   volume_options=self.secret.options)
        _, follower = cluster.leader_and_follower(("owner", "pw"))

        self.assertEqual(self.fetch_as_job(follower)["key_export"], "encrypted")

    def test_a_second_shard_reports_that_there_is_no_root_password(self):
        options = self.options("")
        cluster = self.new_store(**with_endpoint(*options, volume_options=self.secret.options))
        second = cluster.join(options)

        self.assertEqual(self.fetch_as_job(second), {"settings": {}, "key_export": "no-password"})


class Restore(ServerTest):
    def setUp(self):
        super().setUp()
        self.target = new_directory(self) / "copy"

    def old_site(self, password=OLD_PASSWORD, *arguments):
        old = Site(self, password, *arguments)
        configure(old.s3, "docs", {"policy": DENY_PRIVATE})
        succeeded(old.s3.put("/docs/open", b"open", {"x-amz-tagging": "state=open"}))
        succeeded(old.s3.put("/docs/private", b"private"))
        self.app = old.add_key("app", "--bucket", "docs")
        return old

    def assert_reads_only_the_open_object(self, site, account):
        self.assertEqual(succeeded(site.s3_as(account).get("/docs/open")).body, b"open")
        self.expect(site.s3_as(account).get("/docs/private"), 403)

    def test_after_a_total_loss_one_restore_brings_back_the_access_keys_and_settings(self):
        old = self.old_site(OLD_PASSWORD, "second", "--replicas", "2")
        succeeded(old.s3.put("/docs/large", bytes(128 * 1024)))
        old.larder("config", "set", "overwrite=off", "max-value=64KiB", "allow-unencrypted=on",
                   "name=s3.example", "--yes")
        old.larder("key", "policy", "set", "open", "-", data=READ_OPEN)
        old.larder("key", "group", "add", "staff", "--policy", "open")
        ann = old.add_key("ann", "--policy", "none", "--group", "staff")
        cron = old.add_key("cron", "--parent", "ann")
        old.add_key("gone")
        old.larder("key", "remove", "gone")
        old.add_key("taken")
        old.token("--restore")
        old.copy_to(self.target)
        self.assertIn("encrypted with the root password", old.larder("offsite", "status"))
        self.assertNotIn("lacks the access keys", old.larder("status"))

        # The copied store itself gets no access key back.
        old.larder("key", "remove", "cron")
        self.assertNotIn("access keys and settings", old.restore(self.target, "--yes"))
        self.assertNotIn("cron", old.access_keys())
        old.destroy()

        # Nothing returns without a confirmation, although this machine's password fits.
        new = Site(self, OLD_PASSWORD)
        taken = new.add_key("taken")
        plan = new.restore(self.target, exit_status=1)
        for text in "Set overwrite to off", "larder config set replicas '2'", "Later revocations are unknown":
            self.assertIn(text, plan)
        self.assertEqual(new.access_keys(), ["owner", "taken"])

        # The object "large" exceeds max-value, so that setting must follow the objects.
        new.restore(self.target, "--yes")
        succeeded(new.s3.head("/docs/large"))
        self.assertEqual(new.access_keys(), ["ann", "app", "cron", "owner", "taken"])
        for account in self.app, ann, cron:
            self.assert_reads_only_the_open_object(new, account)
        self.assertEqual(succeeded(new.s3_as(taken).get("/docs/private")).body, b"private")
        settings = {"overwrite": "off", "max-value": "64KiB", "allow-unencrypted": "on", "name": "s3.example"}
        self.assertEqual({name: new.setting(name) for name in settings}, settings)

    def test_the_access_keys_can_follow_once_the_password_and_the_permission_are_there(self):
        old = self.old_site()
        old.copy_to(self.target)
        old.destroy()
        new, spare = Site(self, NEW_PASSWORD), Host(self)
        right, wrong = new.file("former", OLD_PASSWORD), new.file("wrong", NEW_PASSWORD)

        output = new.restore(self.target, "--yes", exit_status=1)
        self.assertIn("need the root password that the copied store had", output)
        self.assertIn("--settings-only", output)
        self.assertEqual(succeeded(new.s3.get("/docs/private")).body, b"private")

        again = "--settings-only", "--yes", "--root-password-file"
        output = new.restore(self.target, *again, wrong, exit_status=1)
        self.assertIn("does not have the root password", output)
        new.restore(self.target, "--without-keys", *again, right)

        # On another machine, the password is not enough for a token, nor for a mere administrator.
        token = new.token("--restore")
        piped = "offsite", "restore", "--from", self.target, *again, right
        self.assertIn("a token lacks the permission", spare.larder(*piped, data=token, exit_status=1))
        name, secret = new.add_key("operator", "--permissions", "admin")
        spare.env |= {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret}
        self.assertIn("needs the permission 'keys'", spare.larder(*piped, data=token, exit_status=1))
        self.assertNotIn("app", new.access_keys())

        spare.env |= {"LARDER_ACCESS_KEY": "owner", "LARDER_SECRET_KEY": NEW_PASSWORD}
        spare.larder(*piped, data=token)
        self.assert_reads_only_the_open_object(new, self.app)
        self.expect(new.s3_as(("owner", OLD_PASSWORD)).get("/docs/open"), 403)

    def test_a_terminal_is_asked_for_the_password_until_it_fits(self):
        old = self.old_site()
        old.copy_to(self.target)
        old.destroy()
        new = Site(self, NEW_PASSWORD)
        succeeded(new.s3.put("/docs"))

        dialogue = [("password: ", "mistyped"), ("password: ", OLD_PASSWORD), ("[y/N] ", "y")]
        screen = new.converse(dialogue, "offsite", "restore", "--from", self.target)

        self.assertIn("That password does not open them", screen)
        self.assertNotIn(OLD_PASSWORD, screen)
        self.assert_reads_only_the_open_object(new, self.app)

    def test_an_earlier_state_gets_the_access_keys_of_the_newest_night(self):
        old = self.old_site()
        old.add_key("leaked")
        old.copy_to(self.target)
        first = newest_night(self.target).name.removesuffix(".gz").partition("-")[2]
        wait_for("the next night gets another time",
                 lambda: time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()) > first)
        succeeded(old.s3.put("/docs/late", b"late"))
        old.larder("key", "remove", "leaked")
        old.add_key("late")
        old.larder("offsite", "run", "--once")
        old.destroy()

        new = Site(self, OLD_PASSWORD)
        new.restore(self.target, "--yes", "--at", first)

        self.expect(new.s3.get("/docs/late"), 404)
        self.assertEqual(new.access_keys(), ["app", "late", "owner"])

    @needs_rclone
    def test_a_night_of_a_mirror_gets_the_access_keys_of_the_newest_night(self):
        old = self.old_site()
        old.copy_to(self.target)
        old.destroy()
        night = self.target / "@larder/nights/2020-01-01T00:00:00Z"
        marker = {"store": json.loads((self.target / "@larder/copy.json").read_text())["copy_of"]}
        settings = [{"bucket": "docs", "policy": DENY_PRIVATE}]
        for name, content in {"docs/early": "early", "@larder/copy.json": json.dumps(marker),
                              "@larder/settings.json": json.dumps(settings)}.items():
            (night / name).parent.mkdir(parents=True, exist_ok=True)
            (night / name).write_text(content)
            os.utime(night / name, (1500000000, 1500000000))

        new = Site(self, OLD_PASSWORD)
        new.restore(self.target, "--yes", "--at", night.name)

        self.assertEqual(succeeded(new.s3_as(self.app).get("/docs/early")).body, b"early")

    def test_giving_up_missing_files_brings_back_the_other_versions_and_the_access_keys(self):
        old = self.old_site()
        configure(old.s3, "docs", {"versioning": VERSIONING})
        for name, content in ("open", b"gone"), ("open", b"current"), ("private", b"gone"):
            succeeded(old.s3.put("/docs/" + name, content))
        old.copy_to(self.target)
        old.destroy()
        for path in self.target.glob("docs/*"):
            if path.read_bytes() == b"gone":
                path.unlink()

        new = Site(self, OLD_PASSWORD)
        self.assertIn("stays closed", new.restore(self.target, "--yes", exit_status=1))
        self.assertEqual(new.access_keys(), ["owner"])

        output = new.restore(self.target, "--yes", "--salvage", exit_status=1)
        self.assertEqual(succeeded(new.s3_as(self.app).get("/docs/open")).body, b"current")
        self.assertEqual(succeeded(new.s3.get("/docs", versions="")).body.count(b"<Version>"), 3)

        # Clients do not take an old version for the current one.
        self.assertIn("left deleted: /docs/private", output)
        self.expect(new.s3.get("/docs/private"), 404)

    def test_a_held_state_fails_a_total_restore_but_the_access_keys_return(self):
        old = self.old_site()
        old.copy_to(self.target)
        held = newest_night(self.target)
        succeeded(old.s3.delete("/docs/private"))
        old.larder("offsite", "run", "--once")
        old.destroy()
        held.with_name(held.name[:8] + "-held").touch()

        new = Site(self, OLD_PASSWORD)
        self.assertIn("only a held state has them", new.restore(self.target, "--yes", exit_status=1))
        self.assertEqual(new.access_keys(), ["app", "owner"])

    def take_over_after_one_bucket(self):
        new = Site(self, OLD_PASSWORD)
        new.larder("offsite", "restore", "docs", "--from", self.target, "--yes")
        output = new.larder("offsite", "setup", self.target, "--take-over")
        return new, output

    def test_an_early_takeover_keeps_the_choices_and_the_access_keys_of_the_copy(self):
        old = self.old_site()
        old.larder("put", "other/x", "-", data="x")
        old.copy_to(self.target)
        old.larder("offsite", "setup", self.target, "--keep", "365d")
        old.destroy()

        new, output = self.take_over_after_one_bucket()
        self.assertRegex(output, "(?s)every night.*for 365 days")

        self.assertIn("only a held state has them", new.restore(self.target, "--yes", exit_status=1))
        self.assert_reads_only_the_open_object(new, self.app)

    def test_after_a_takeover_with_all_objects_the_restore_names_the_night_with_the_access_keys(self):
        old = self.old_site()
        old.copy_to(self.target)
        old.destroy()
        new, _ = self.take_over_after_one_bucket()

        # A held state of the new store changes nothing about that.
        succeeded(new.s3.put("/docs/lost", b"lost"))
        new.larder("offsite", "run", "--once")
        held = newest_night(self.target)
        succeeded(new.s3.delete("/docs/lost"))
        new.larder("offsite", "run", "--once")
        held.with_name(held.name[:8] + "-held").touch()

        output = new.restore(self.target, "--yes", exit_status=1)
        night = re.search(r"lacks the access keys.*--at (\S+)\.", output)[1]
        self.assertNotIn("app", new.access_keys())

        new.restore(self.target, "--yes", "--at", night)
        self.assert_reads_only_the_open_object(new, self.app)

    def test_a_bucket_that_needs_encrypted_disks_is_left_out_and_the_rest_returns(self):
        old = self.old_site(OLD_PASSWORD, "--encrypted-disks")
        configure(old.s3, "sealed", {"encryption": DEFAULT_ENCRYPTION})
        succeeded(old.s3.put("/sealed/x", b"x"))
        old.copy_to(self.target)
        old.destroy()

        new = Site(self, OLD_PASSWORD, ON_DISKS)
        self.assertIn("cannot restore /sealed/", new.restore(self.target, "--yes", exit_status=1))
        self.expect(new.s3.get("/sealed"), 404)
        self.assert_reads_only_the_open_object(new, self.app)

        encrypted = Site(self, OLD_PASSWORD, "--encrypted-disks")
        encrypted.restore(self.target, "--yes")
        succeeded(encrypted.s3.get("/sealed/x"))

    def test_the_urls_for_alerts_travel_with_the_access_keys(self):
        old, chat = self.old_site(), WebTarget(self)
        old.larder("config", "set", "alert", chat.url + "/private-path")
        old.copy_to(self.target)
        self.assertNotIn("private-path", json.dumps(saved_store(self.target)))
        old.destroy()
        new = Site(self, OLD_PASSWORD)

        # A URL that fails does not keep the access keys away.
        chat.status = 404
        self.assertIn("could not restore the setting alert", new.restore(self.target, "--yes", exit_status=1))
        self.assert_reads_only_the_open_object(new, self.app)

        chat.status = 200
        self.assertNotIn("private-path", new.restore(self.target, "--yes", "--settings-only"))
        self.assertTrue(chat.requests[-1][0].endswith("/private-path"))
        self.assertNotEqual(new.setting("alert"), "none")

    def test_a_forged_or_swapped_member_gains_nothing(self):
        old = self.old_site()
        old.copy_to(self.target)
        genuine = saved_store(self.target)
        old.destroy()

        # Another store has the same root password.
        other = Site(self, OLD_PASSWORD)
        other.add_key("intruder", "--permissions", "admin")
        swapped = json.loads(succeeded(other.native_as(other.s3.account).get(ROUTE)).body)
        other.destroy()

        new = Site(self, OLD_PASSWORD)
        replace_saved_store(self.target, swapped)
        self.assertIn("those of another store", new.restore(self.target, "--yes", exit_status=1))
        self.assertEqual(new.access_keys(), ["owner"])

        forged = {"settings": {"trusted-proxy": "0.0.0.0/0"}}
        replace_saved_store(self.target, genuine | forged)
        new.restore(self.target, "--yes")
        self.assertEqual(new.access_keys(), ["app", "owner"])
        self.assertEqual(new.setting("trusted-proxy"), "none")

    def test_a_short_password_saves_no_access_keys_and_its_settings_are_only_shown(self):
        password = "fifteen-letters"
        old = self.old_site(password, "--no-overwrite")
        old.copy_to(self.target)
        self.assertIn("fewer than 16 characters", old.larder("offsite", "status"))
        self.assertIn("it lacks the access keys", old.larder("status"))
        self.assertNotIn("encrypted", saved_store(self.target))
        old.destroy()

        new = Site(self, password)
        output = new.restore(self.target, "--yes")

        self.assertIn("The copy has no access keys", output)
        self.assertIn("larder config set overwrite 'off'", output)
        self.assertEqual((new.access_keys(), new.setting("overwrite")), (["owner"], "on"))
