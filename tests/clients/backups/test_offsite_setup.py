"""`larder offsite` sets up, runs and removes a copy, and no mistake makes it delete anything.

The copy is the directory `self.target`. Its *marker*, @larder/copy.json, names the store that was copied. The
copy's *history*, in ~/.local/state/larder, proves that the store is still that one. Without that proof, the
copy withholds deletions. A *token* has the store's addresses, its CA and an access key, for a copy at another
site.
"""
import base64
import json
import os
import re
import shutil
import signal
import stat
import unittest

import procedures
from command_runner import run_command
from failover import FailoverTest
from following import Follower
from harness import BIN, COMPLAINTS
from prerequisites import version_of
from supervised import LARDER, Endpoint, ServerTest, objects, snapshot

PAGE = "tools/manual/larder-offsite.7.md"
ROOT_KEY = ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"]


def scripts_of(procedure):
    """Returns a script for each step of a procedure in the manual."""
    return ["\n".join(commands) for commands in procedures.steps(PAGE, procedure)]


@unittest.skipIf(version_of("rclone") < (1, 60), "needs rclone 1.60 or later")
class Site:
    """The machine that makes the copy. In its shell, `ssh store1` reaches the store `self.source`."""

    def start_store(self, stored):
        """Starts a store with these objects, and returns its machine."""
        machine = self.local_machine()
        machine.start("a", env=ROOT_KEY)
        self.fill(machine, stored)
        return machine

    def create_site(self, source):
        self.source = source
        self.home = source.root / "site"
        self.target = self.home / "copy"
        self.home.mkdir()
        self.env = {"HOME": str(self.home), "PATH": BIN + ":" + os.environ["PATH"],
                    "LARDER_CONFIG_DIR": str(self.home / "etc"), "RCLONE_CONFIG": str(self.home / "remotes"),
                    **{name: os.environ[name] for name in os.environ if name.endswith("SAN_OPTIONS")}}

    def run_at_site(self, script, store=None, **options):
        """Runs a script at the site. There, `larder` uses `store`, by default the source."""
        ssh = f'ssh() {{ shift; LARDER_STORE={self.source.home} "$@"; }}\n'
        variables = {"LARDER_STORE": str((store or self.source).home)}
        finished = run_command("bash", "-ec", ssh + script, cwd=self.home, env=self.env, variables=variables,
                               **options)
        self.assertNotRegex(finished.output, COMPLAINTS)
        return finished

    def assert_refused_at_site(self, script, message, **options):
        """Checks that the script fails with the message, and leaves the copy unchanged."""
        before = snapshot(self.target)
        refusal = self.run_at_site(script, exit_status=1, **options)
        self.assertIn(message, refusal.stderr)
        self.assertEqual(snapshot(self.target), before)

    def copied(self):
        return {f"/photos/{path.name}": path.read_bytes() for path in self.target.glob("photos/*")}

    def install_rclone_script(self, script):
        """With PATH=$HOME:$PATH, this script runs instead of rclone. It can call the real one as $rclone."""
        wrapper = self.home / "rclone"
        wrapper.write_text(f"#!/bin/sh\nrclone={shutil.which('rclone')}\n{script}\n")
        wrapper.chmod(0o755)

    def run_night_that_is_killed_before_any_object(self):
        self.install_rclone_script("""
            case " $* " in *" copy "*)
                kill -KILL $PPID
                exit
            esac
            exec $rclone "$@"
            """)
        self.run_at_site("PATH=$HOME:$PATH larder offsite run --once", exit_status=1)

    def set_bucket_policy(self, statement):
        """Gives the source's bucket photos a policy with one statement, and returns the policy's text."""
        policy = json.dumps({"Statement": [statement]})
        self.expect(self.source.s3().put("/photos", policy.encode(), policy=""), 200, 204)
        return policy

    def start_service(self):
        stamp = self.home / "stamp"
        service = Follower(self, [LARDER, "offsite", "run", "--stamp", stamp], self.env, stamp)
        service.wait_for_stamp()
        return service


class Setup(Site, ServerTest):
    """The source starts with objects(3), which are /photos/0 to /photos/2."""

    def setUp(self):
        super().setUp()
        self.create_site(self.start_store(objects(3)))

    def test_a_nightly_copy_from_setup_to_removal(self):
        # This key is in no bucket, so the copy cannot include it.
        self.fill(self.source, {"/greeting": b"hello"})

        # The setup works despite AWS_CA_BUNDLE, which breaks rclone 1.60, and explains what it has done.
        setup = self.run_at_site("AWS_CA_BUNDLE=/dev/null larder offsite setup ./copy --nightly --name usb")
        self.assertIn("lacks 1 object outside any bucket", setup.stdout)
        for part in "night for 30 days", "larder key export", "3 objects copied, 0 deleted", "offsite run":
            self.assertIn(part, setup.stdout)
        self.assertEqual((self.home / "etc/offsite.json").stat().st_mode & 0o777, 0o600)
        status = self.run_at_site("larder offsite status")
        self.assertIn("usb (nightly) last succeeded", status.stdout)

        # A second setup keeps the history, and replaces the access key.
        self.source.run_larder("rm", "photos/2")
        setup = self.run_at_site("larder offsite setup ./copy/ --nightly")
        self.assertIn("0 objects copied, 1 deleted", setup.stdout)
        self.assertEqual(self.source.run_larder("key", "list").stdout.count("offsite-"), 1)

        # The removal advises a command that removes the access key, and leaves the copied objects.
        removal = self.run_at_site("larder offsite remove")
        advised_command = re.search("'(larder key remove .*?)'", removal.stdout)[1]
        self.run_at_site(advised_command)
        self.assertNotIn("offsite-", self.source.run_larder("key", "list").output)
        status = self.run_at_site("larder offsite status", exit_status=1)
        self.assertIn("knows of no copy", status.stdout)
        self.assertEqual(self.copied(), objects(2))

    def reboot(self, history):
        """Restarts the store, and makes the saved boot IDs those of an earlier boot.

        The target's seal repeats the history. If the two match, no snapshot has hidden a later copy.
        """
        self.source.stop()
        # While the store is down, a run must exit with 1. The unit would not retry after exit status 2.
        self.run_at_site("larder offsite run --once", exit_status=1)
        boot = json.loads(history.read_text())["boot"]
        for file in history, self.target / "@larder/seal":
            file.write_text(file.read_text().replace(boot, "earlier"))
        self.source.start("a", env=ROOT_KEY)

    def test_a_reboot_withholds_deletions_only_if_a_snapshot_may_have_returned(self):
        self.run_at_site("larder offsite setup ./copy --nightly")
        (history,) = (self.home / ".local/state/larder").iterdir()

        # After an ordinary reboot, the deletion is copied.
        self.source.run_larder("rm", "photos/2")
        self.reboot(history)
        night = self.run_at_site("larder offsite run --once")
        self.assertIn("1 deleted", night.stdout)

        # The history returns from a snapshot that precedes a copy, which was killed while it wrote.
        snapshot_of_history = history.read_text()
        self.run_night_that_is_killed_before_any_object()
        history.write_text(snapshot_of_history)
        self.source.run_larder("rm", "photos/1")
        self.reboot(history)
        night = self.run_at_site("larder offsite run --once", exit_status=1)
        self.assertIn("deletions_withheld", night.stderr)
        self.assertEqual(self.copied(), objects(2))

    def test_an_incomplete_copy_has_the_deny_that_protects_its_objects(self):
        self.run_at_site("larder offsite setup ./copy --nightly")
        policy = self.set_bucket_policy({"Effect": "Deny", "Principal": {"AWS": "app"},
                                         "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"})

        self.run_night_that_is_killed_before_any_object()

        saved_settings = json.loads((self.target / "@larder/settings.json").read_text())
        self.assertEqual(saved_settings, [{"bucket": "photos", "policy": policy}])

    def test_a_bucket_is_closed_in_the_copy_before_its_next_object_arrives(self):
        self.source.run_larder("bucket", "photos", "--public", "on")
        self.run_at_site("larder offsite setup ./copy")
        settings = self.target / "@larder/settings.json"
        self.assertIn("Allow", settings.read_text())
        service = self.start_service()

        self.source.run_larder("bucket", "photos", "--public", "off")
        self.fill(self.source, {"/photos/secret": b"private"})
        service.wait("the object is copied", (self.target / "photos/secret").exists)
        self.assertNotIn("Allow", settings.read_text())

    def test_a_deny_for_everyone_must_exempt_the_token(self):
        def allow_only(*names):
            self.set_bucket_policy({"Effect": "Deny", "NotPrincipal": {"AWS": names}, "Action": "s3:*",
                                    "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]})

        allow_only("owner")
        self.assert_refused_at_site("larder offsite setup ./copy", "exempt the new access key")

        self.run_at_site("larder offsite token >token")
        access_key = re.search(r"offsite-\w+", self.source.run_larder("key", "list").stdout)[0]
        allow_only("owner", access_key)
        self.run_at_site("larder offsite setup ./copy <token")
        self.assertEqual(self.copied(), objects(3))

    def test_objects_that_a_directory_cannot_hold_are_named_last(self):
        below_a_file = "/photos/0/child"
        with_empty_component = "/photos/a//b"
        too_long = "/photos/" + "y" * 300
        self.fill(self.source, dict.fromkeys([below_a_file, with_empty_component, too_long], b"x"))

        setup = self.run_at_site("larder offsite setup ./copy", exit_status=1)

        self.assertRegex(setup.stderr, "(?s)logged as 'skipped'.*TARGET cannot hold.*not copied: /photos/y")
        self.assertRegex(setup.stderr, "not copied: /photos/0")
        self.assertNotIn("doesn't belong", setup.output)

        status = self.run_at_site("larder offsite status", exit_status=1)
        self.assertRegex(status.stderr, "(?s)TARGET cannot hold.*copied: /photos/y")

    def test_no_client_can_plant_a_setuid_file(self):
        """rclone would apply the metadata `mode` to the file. In Go, 0o60000000 means setuid and setgid."""
        for content in b"new", b"replaced":
            self.expect(self.source.s3().put("/photos/sh", content, {"x-amz-meta-mode": "60000755"}), 200)
            self.run_at_site("larder offsite setup ./copy --nightly")
            self.assertEqual(self.copied()["/photos/sh"], content)
            self.assertFalse((self.target / "photos/sh").stat().st_mode & (stat.S_ISUID | stat.S_ISGID))

    def test_a_killed_setup_can_be_run_again(self):
        # The command dies just after rclone has written the marker.
        self.install_rclone_script("""
            $rclone "$@" || exit
            case "$*" in *copyto*)
                kill -KILL $PPID
            esac""")
        # With "|| exit", the shell survives the command, and reports its signal as a status.
        self.run_at_site("PATH=$HOME:$PATH larder offsite setup ./copy || exit",
                         exit_status=128 + signal.SIGKILL)
        self.assertTrue((self.target / "@larder/copy.json").exists())

        self.run_at_site("larder offsite setup ./copy")
        self.assertEqual(self.copied(), objects(3))

    def test_a_token_can_only_read(self):
        text = self.run_at_site("larder offsite token").stdout
        token = json.loads(base64.b64decode(text.partition(":")[2]))
        self.assertEqual(set(token), {"store", "masters", "ca", "access_key", "secret_key", "restores"})
        s3 = Endpoint(self.source.settings["s3"], (token["access_key"], token["secret_key"]))
        self.expect(s3.request("GET", "/photos/0"), 200)
        self.expect(s3.request("PUT", "/photos/0"), 403)
        self.expect(s3.request("DELETE", "/photos/0"), 403)

        # The setup accepts no token with more permissions, and does not continue without a token.
        self.assert_refused_at_site("larder offsite token --restore | larder offsite setup ./copy",
                                    "meant for a restore")
        self.assert_refused_at_site("false | larder offsite setup ./copy", "standard input has no token")

    def assert_target_is_refused(self, arguments, message):
        """Also checks that the setup leaves the store's objects alone, and leaves no access key behind."""
        self.assert_refused_at_site("larder offsite setup " + arguments, message)
        self.assertEqual(self.source.run_larder("ls", "photos/").stdout.split(), list(objects(3)))
        self.assertNotIn("offsite-", self.source.run_larder("key", "list").output)

    def test_a_directory_with_other_files_is_refused_even_with_take_over(self):
        self.run_at_site("mkdir -p copy/taxes; echo mine >copy/taxes/2030")
        self.assert_target_is_refused("./copy --take-over", "other files than the store's buckets")

    def test_a_directory_inside_the_store_is_refused(self):
        self.assert_target_is_refused(f"{self.source.home}/copy", "inside the store")

    def test_a_directory_inside_a_volume_is_refused(self):
        # The folder .larder marks a directory as a volume of a store.
        self.run_at_site(f"mkdir volume; cp -r {self.source.home}/volume/.larder volume")
        self.assert_target_is_refused("./volume/copy", "inside the store")

    def test_a_file_system_that_ignores_case_is_refused(self):
        # The link imitates such a file system.
        self.run_at_site("mkdir -p exfat/@larder; ln -s @larder exfat/@LARDER")
        self.assert_target_is_refused("./exfat", "upper from lower case")

    def test_a_remote_that_is_the_source_itself_is_refused(self):
        self.run_at_site(f"rclone config create same s3 provider=Other endpoint={self.source.settings['s3']} "
                         "access_key_id=owner secret_access_key=for-this-test")
        self.assert_target_is_refused("same:photos/copy", "inside the store")

    def test_mistakes_leave_the_copy_alone(self):
        self.run_at_site("larder offsite setup ./copy --nightly")
        self.assert_refused_at_site("larder offsite setup ./other", "already copies to another TARGET")

        # A missing directory looks like a disk that is not mounted.
        self.target.rename(self.home / "unmounted")
        for action in "run --once", "setup ./copy", "status":
            self.assert_refused_at_site("larder offsite " + action, "not mounted")
        (self.home / "unmounted").rename(self.target)

        # Another store may not use the copy, whether that store is empty or has objects.
        other = self.start_store({})
        self.assert_refused_at_site("larder offsite setup ./copy --take-over", "run 'larder offsite restore",
                                    store=other)
        stored = self.fill(other, {"/photos/0": b"of the other store"})
        self.assert_refused_at_site("larder offsite setup ./copy", "copy of another store", store=other)

        # Even a user who insists loses nothing without a further option.
        refusal = self.run_at_site("larder offsite setup ./copy --take-over", exit_status=1, store=other)
        self.assertEqual(self.copied(), objects(3))

        # The command that the refusal advises does replace the copy.
        advice = re.search(r"run '([^']*)' once with (--allow-deletions \d+)", refusal.stderr)
        command, option = advice.groups()
        self.run_at_site(f"{command} {option}")
        self.assertEqual(self.copied(), stored)

    def test_a_continuous_copy_waits_for_its_disk(self):
        self.run_at_site("larder offsite setup ./copy")
        service = self.start_service()
        self.assert_refused_at_site("larder offsite run --once", "already running")

        self.target.rename(self.home / "unmounted")
        self.fill(self.source, {"/photos/3": objects(4)["/photos/3"]})
        service.wait_for_log("not mounted")
        self.assertFalse(self.target.exists())

        (self.home / "unmounted").rename(self.target)
        service.wait("the copy continues", lambda: service.log().count("The copy is complete") == 2)
        service.stop()
        self.assertEqual(self.copied(), objects(4))

    def test_the_manual_copies_to_a_second_site_and_replaces_the_store(self):
        second = self.start_store({})
        create_bucket, create_remotes, set_up = scripts_of("Copy to a second site")

        # The manual's steps copy the source to a bucket with versions in the second store.
        created = self.run_at_site(create_bucket, store=second)
        secret_key = re.search(r"Secret key: +(\S+)", created.stdout)[1]
        create_remotes = create_remotes.replace("OFFSITE_URL", second.settings["s3"])
        create_remotes = create_remotes.replace("WRITER_SECRET", secret_key)
        self.run_at_site(create_remotes)
        setup = self.run_at_site(set_up, store=second)
        self.assertIn("TARGET keeps old versions", setup.stdout)

        # The service has no LARDER_STORE, and must still find the CA.
        self.run_at_site("env -u LARDER_STORE larder offsite run --once")

        # A setup with a wrong passphrase writes nothing to the second site.
        before = second.run_larder("ls", "--versions", "copy/").stdout
        wrong = "export RCLONE_CONFIG_VAULT_PASSWORD=$(rclone obscure wrong) LARDER_CONFIG_DIR=$HOME/new\n"
        refusal = self.run_at_site(wrong + set_up, exit_status=1, store=second)
        self.assertIn("passphrase is wrong", refusal.stderr)
        self.assertEqual(second.run_larder("ls", "--versions", "copy/").stdout, before)

        # A new, empty store is restored from the copy, and then takes the copy over.
        self.source.stop()
        self.source = self.start_store({})
        _, restore, _, take_over = scripts_of("Replace a lost store")
        self.run_at_site(restore, store=second)
        self.assert_readable(self.source, objects(3))
        setup = self.run_at_site(take_over, store=second)
        self.assertIn("0 objects copied, 0 deleted", setup.stdout)


class ThreeMachines(Site, FailoverTest):
    def test_the_copy_uses_a_machine_that_is_up(self):
        """The store has TLS, and only the token supplies its CA."""
        # start_cluster() and assert_serves() write objects, and record them in `self.stored`.
        first, second, _ = self.start_cluster()
        self.create_site(first)
        self.run_at_site("ssh store1 larder offsite token | larder offsite setup ./copy")
        service = self.start_service()

        first.stop()
        self.assert_serves(second)
        service.wait("the copy continues", lambda: service.log().count("The copy is complete") == 2)
        service.stop()
        self.run_at_site("larder offsite run --once")
        self.assertEqual(self.copied(), self.stored)
