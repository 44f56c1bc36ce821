"""`larder offsite` sets up, runs and removes a copy, and no mistake makes it delete anything.

The copy is the directory `self.target`. Its *marker*, @larder/copy.json, names the store that was copied. A
*token* has the store's addresses, its CA and an access key, for a copy at another site.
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
from copy_reader import contents_of_files, current_objects, lists_of, read_list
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
        return current_objects(self.target)

    def install_rclone_script(self, script):
        """With PATH=$HOME:$PATH, this script runs instead of rclone. It can call the real one as $rclone."""
        wrapper = self.home / "rclone"
        wrapper.write_text(f"#!/bin/sh\nrclone={shutil.which('rclone')}\n{script}\n")
        wrapper.chmod(0o755)

    def settings_that_arrived_with(self, key):
        """Returns the buckets' settings as of the first list that has the key."""
        settings = None
        for head, lines in map(read_list, lists_of(self.target)):
            settings = head.get("buckets", settings)
            if any(line.get("key") == key for line in lines):
                return settings
        self.fail(f"no list has {key}")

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
        outside_buckets = self.fill(self.source, {"/greeting": b"hello"})

        # The setup explains what it has done.
        setup = self.run_at_site("larder offsite setup ./copy --nightly --name usb")
        for part in "night for 30 days", "access keys", "4 objects copied, 0 deleted", "offsite run":
            self.assertIn(part, setup.stdout)
        self.assertEqual((self.home / "etc/offsite.json").stat().st_mode & 0o777, 0o600)
        status = self.run_at_site("larder offsite status")
        self.assertIn("usb (nightly) last succeeded", status.stdout)

        # A second setup continues the copy, and replaces the access key.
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
        self.assertEqual(self.copied(), objects(2) | outside_buckets)

    def test_a_restart_of_the_store_holds_no_night(self):
        self.run_at_site("larder offsite setup ./copy --nightly")
        self.source.run_larder("rm", "photos/2")

        # While the store is down, a run must exit with 1. The unit would not retry after exit status 2.
        self.source.stop()
        self.run_at_site("larder offsite run --once", exit_status=1)
        self.source.start("a", env=ROOT_KEY)

        night = self.run_at_site("larder offsite run --once")
        self.assertIn("1 deleted", night.stdout)
        self.assertEqual(list(self.target.glob("@larder/lists/*-held")), [])

    def test_the_first_list_with_an_object_has_the_deny_that_protects_it(self):
        self.run_at_site("larder offsite setup ./copy --nightly")
        policy = self.set_bucket_policy({"Effect": "Deny", "Principal": {"AWS": "app"},
                                         "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"})
        self.fill(self.source, {"/photos/secret": b"private"})

        self.run_at_site("larder offsite run --once")

        self.assertEqual(self.settings_that_arrived_with("/photos/secret"),
                         [{"bucket": "photos", "policy": policy}])

    def test_a_bucket_is_closed_in_the_copy_before_its_next_object_arrives(self):
        self.source.run_larder("bucket", "photos", "--public", "on")
        self.run_at_site("larder offsite setup ./copy")
        self.assertIn("Allow", str(self.settings_that_arrived_with("/photos/0")))
        service = self.start_service()

        self.source.run_larder("bucket", "photos", "--public", "off")
        self.fill(self.source, {"/photos/secret": b"private"})
        service.wait("the object is copied", lambda: "/photos/secret" in self.copied())
        self.assertNotIn("Allow", str(self.settings_that_arrived_with("/photos/secret")))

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

    def test_objects_whose_names_no_file_can_have_are_copied(self):
        below_a_file = "/photos/0/child"
        with_empty_component = "/photos/a//b"
        too_long = "/photos/" + "y" * 300
        odd = self.fill(self.source, dict.fromkeys([below_a_file, with_empty_component, too_long], b"x"))

        self.run_at_site("larder offsite setup ./copy")

        self.assertEqual(self.copied(), objects(3) | odd)

    def test_no_client_can_plant_a_setuid_file(self):
        """rclone can apply the metadata `mode` to a file. In Go, 0o60000000 means setuid and setgid."""
        for content in b"new", b"replaced":
            self.expect(self.source.s3().put("/photos/sh", content, {"x-amz-meta-mode": "60000755"}), 200)
            self.run_at_site("larder offsite setup ./copy --nightly")
            self.assertEqual(self.copied()["/photos/sh"], content)

        modes = [file.stat().st_mode for file in self.target.glob("photos/sh~*")]
        self.assertEqual([mode & (stat.S_ISUID | stat.S_ISGID) for mode in modes], [0, 0])

    def test_a_killed_setup_can_be_run_again(self):
        # The command dies just after rclone has written the marker.
        self.install_rclone_script("""
            $rclone "$@" || exit
            [ ! -e copy/@larder/copy.json ] || kill -KILL $PPID""")
        self.run_at_site(f"rclone config create disk alias remote={self.home}")
        # With "|| exit", the shell survives the command, and reports its signal as a status.
        self.run_at_site("PATH=$HOME:$PATH larder offsite setup disk:copy || exit",
                         exit_status=128 + signal.SIGKILL)
        self.assertTrue((self.target / "@larder/copy.json").exists())

        self.run_at_site("larder offsite setup disk:copy")
        self.assertEqual(self.copied(), objects(3))
        self.assertTrue((self.target / "README.txt").exists())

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

        # Even a user who insists, and keeps no past, loses nothing without a further option.
        takeover = self.run_at_site("larder offsite setup ./copy --take-over --keep 0", store=other)
        self.run_at_site("larder offsite run --once; larder offsite run --once", store=other)
        self.assertEqual(self.copied(), stored)
        self.assertLess(set(objects(3).values()), contents_of_files(self.target))

        # The command that the takeover advises does give the first store's objects up.
        advice = re.search("larder offsite run --allow-deletions 3", takeover.stdout)[0]
        self.run_at_site(advice, store=other)
        self.assertEqual(contents_of_files(self.target), set(stored.values()))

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

    def prepare_second_site(self):
        """Starts a second store, and runs the manual's steps that define the remote offsite: for it."""
        second = self.start_store({})
        create_bucket, create_remote, _ = scripts_of("Copy to a second site")
        created = self.run_at_site(create_bucket, store=second)
        secret_key = re.search(r"Secret key: +(\S+)", created.stdout)[1]
        create_remote = create_remote.replace("OFFSITE_URL", second.settings["s3"])
        self.run_at_site(create_remote.replace("WRITER_SECRET", secret_key))
        return second

    def replace_source(self):
        self.source.stop()
        self.source = self.start_store({})

    def test_the_manual_copies_to_a_second_site_and_replaces_the_store(self):
        second = self.prepare_second_site()
        *_, set_up = scripts_of("Copy to a second site")

        # The setup works despite AWS_CA_BUNDLE, which breaks rclone 1.60.
        setup = self.run_at_site("export AWS_CA_BUNDLE=/dev/null\n" + set_up, store=second)
        self.assertIn("each night for 30 days", setup.stdout)

        # The service has no LARDER_STORE, and must still find the CA.
        self.run_at_site("env -u LARDER_STORE larder offsite run --once")

        # A machine of a new, empty store restores it, and the site then takes the copy over.
        self.replace_source()
        _, restore, _, take_over = scripts_of("Replace a lost store")
        new_machine = f"export LARDER_CONFIG_DIR=$HOME/new SSL_CERT_FILE={second.settings['tls-ca']}\n"
        self.run_at_site(new_machine + restore)
        self.assert_readable(self.source, objects(3))
        setup = self.run_at_site(take_over, store=second)
        self.assertIn("0 objects copied, 0 deleted", setup.stdout)
        self.assertNotIn("is held", setup.stdout)

    def test_the_commands_of_release_1_7_use_a_crypt_remote_and_tokens(self):
        second = self.prepare_second_site()
        self.run_at_site("rclone config create vault crypt remote=offsite:copy password=PHRASE --obscure")
        set_up = "ssh store1 larder offsite token | larder offsite setup vault:"
        self.run_at_site(set_up, store=second)

        # A setup with a wrong passphrase writes nothing to the second site.
        before = second.run_larder("ls", "--versions", "copy/").stdout
        wrong = "export RCLONE_CONFIG_VAULT_PASSWORD=$(rclone obscure wrong) LARDER_CONFIG_DIR=$HOME/new\n"
        refusal = self.run_at_site(wrong + set_up, exit_status=1, store=second)
        self.assertIn("passphrase is wrong", refusal.stderr)
        self.assertEqual(second.run_larder("ls", "--versions", "copy/").stdout, before)

        # A new, empty store is restored from the site, and then takes the copy over.
        self.replace_source()
        self.run_at_site("ssh store1 larder offsite token --restore | larder offsite restore --from vault:",
                         store=second)
        self.assert_readable(self.source, objects(3))
        setup = self.run_at_site(set_up + " --take-over", store=second)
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
        service.wait("the copy continues", lambda: self.copied() == self.stored)
        service.stop()
        self.run_at_site("larder offsite run --once")
        self.assertEqual(self.copied(), self.stored)
