"""A copy keeps running through routine administration and an upgrade, and a failure shows at once.

`larder offsite setup` configures a continuous copy to the directory `self.target`, or with --nightly a daily
one. A *night* is one run of a nightly copy, and also the state of that run, which the target keeps. If the
store may have lost objects, the copy *holds* its last night before that.

start_store() creates `self.store` with the objects `self.stored`, which are /photos/0 to /photos/2, and
`self.host`, which runs commands on the store's machine and returns their output.
"""
import base64
import json
import os
import re
from pathlib import Path

from access_logs import lines
from block_devices import works
from command_runner import ANY, run_command
from copy_reader import current_objects, nights_of
from fixtures import Fixture
from following import Follower
from harness import free_port
from offsite_drill import Host, needs_rclone, new_directory
from supervised import LARDER, Endpoint, ServerTest, objects
from tcp_relay import TcpRelay

RELEASE_1_6 = "dd3da6e7"  # This is a commit.
ROOT_KEY = ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"]
NIGHT = r"(?m)^  (\d{4}-\S+Z) "  # This is how `larder offsite status` lists a night that it has kept.
S3_PORT_OFFSET = 10  # A test machine's S3 endpoint is this many ports above its master.
READ_ONLY = {"GET": 200, "PUT": 403, "DELETE": 403}
LOCKED_OUT = {"GET": 403, "PUT": 403, "DELETE": 403}


class MisleadingRelay(TcpRelay):
    """Stands in front of a master, and replaces the direct S3 address in its responses with `wrong_url`."""

    def __init__(self, store, wrong_url):
        self.wrong_url = wrong_url
        self.has_misled = False
        super().__init__(store.port, store.host)

    def on_response(self, connection, data):
        return re.sub(rb'"s3_direct":"[^"]*"', self.mislead, data)

    def mislead(self, match):
        self.has_misled = True
        return f'"s3_direct":"{self.wrong_url}"'.encode().ljust(len(match[0]))  # The length must not change.


@needs_rclone
class CopyTest(ServerTest):
    """As in the service, only setup and restore are told where the store is."""

    def start_store(self, *options, tls=True, program=LARDER):
        self.store = self.local_machine(tls=tls)
        self.store.program = program
        self.store.start("a", *options, env=ROOT_KEY if tls else [])
        self.stored = self.fill(self.store, objects(3))
        self.host = Host(self)
        self.target = new_directory(self) / "copy"

    def rebuild_index(self):
        """The new index has no record of the copy."""
        self.store.stop()
        self.store.run_larder("rebuild", "--yes")
        self.store.start("a", env=ROOT_KEY)

    def run_night_without_target(self):
        """Runs a night that fails. A missing directory looks like a disk that is not mounted."""
        elsewhere = self.target.with_name("away")
        self.target.rename(elsewhere)
        self.run_night(exit_status=1)
        elsewhere.rename(self.target)

    def set_up_copy(self, *options, **how):
        return self.host.larder("offsite", "setup", self.target, "--store", self.store.home, *options, **how)

    def restore(self, *options):
        return self.host.larder("offsite", "restore", "--yes", "--store", self.store.home, *options)

    def run_night(self, **how):
        return self.host.larder("offsite", "run", "--once", **how)

    def copy_status(self, **how):
        return self.host.larder("offsite", "status", **how)

    def store_status(self):
        """Returns both streams, because tests also check that a warning is in neither."""
        return self.store.run_larder("status").output

    def start_service(self):
        stamp = self.host.home / "stamp"
        service = Follower(self, [LARDER, "offsite", "run", "--stamp", stamp], self.host.env, stamp)
        service.wait_for_stamp()
        return service

    def copied(self):
        return current_objects(self.target)

    def delete_one_object_and_add_another(self):
        oldest = next(iter(self.stored))
        new = "/photos/" + os.urandom(4).hex()
        self.store.run_larder("rm", oldest)
        self.store.run_larder("put", new, "-", data=b"new")
        del self.stored[oldest]
        self.stored[new] = b"new"

    def assert_next_night_copies_a_change(self):
        self.delete_one_object_and_add_another()
        self.run_night()
        self.assertEqual(self.copied(), self.stored)

    def saved_key(self):
        """Returns the access key and the secret key that the copy's configuration has."""
        text = json.loads((self.host.home / "offsite.json").read_text())["token"]
        token = json.loads(base64.b64decode(text.partition(":")[2]))
        return token["access_key"], token["secret_key"]

    def statuses_for(self, account):
        """Returns the status that the account gets for each method on an object."""
        s3 = Endpoint(self.store.settings["s3"], account)
        key = next(iter(self.stored))
        return {method: s3.request(method, key).status for method in ("GET", "PUT", "DELETE")}

    def rotate_all(self):
        """Replaces the secret keys of the store's access keys, and returns the output."""
        return self.host.larder("key", "rotate-all", self.host.home / "keys", "--store", self.store.home)


class Credentials(CopyTest):
    def test_a_rotation_locks_out_only_the_copy_at_another_site(self):
        self.start_store()
        self.set_up_copy("--nightly", "--name", "usb")
        access_key, leaked_secret_key = self.saved_key()
        site = Host(self)
        token = self.store.run_larder("offsite", "token").stdout
        site.larder("offsite", "setup", site.home / "copy", "--nightly", "--name", "far", data=token)

        output = self.rotate_all()
        self.assertRegex(output, r"copies are locked out.*: far\.")

        # The copy on the store's own machine gets a new secret key for the same read-only access key.
        self.assert_next_night_copies_a_change()
        renewed_access_key, new_secret_key = self.saved_key()
        self.assertEqual(renewed_access_key, access_key)
        self.assertEqual(self.statuses_for((access_key, new_secret_key)), READ_ONLY)
        self.assertEqual(self.statuses_for((access_key, leaked_secret_key)), LOCKED_OUT)

        # The other site's own store must not take the place of the store that it copies.
        site.start_store()
        self.assertIn("get a new token", site.larder("offsite", "run", "--once", exit_status=1))
        self.assertNotIn("offsite-", site.larder("key", "list"))

    def test_the_status_changes_no_secret_key(self):
        self.start_store()
        self.set_up_copy("--nightly")
        access_key, _ = self.saved_key()
        self.rotate_all()
        configuration = (self.host.home / "offsite.json").read_text()
        rotated_secret_key = re.search(rf"(?m)^{access_key} +(\S+)", (self.host.home / "keys").read_text())[1]

        output = self.copy_status(exit_status=1)

        self.assertIn("next attempt renews", output)
        self.assertEqual((self.host.home / "offsite.json").read_text(), configuration)
        self.assertEqual(self.statuses_for((access_key, rotated_secret_key)), READ_ONLY)

        # The access key was due for a renewal, which the job makes.
        self.assertIn("larder has renewed it", self.run_night())
        self.assertEqual(self.statuses_for((access_key, rotated_secret_key)), LOCKED_OUT)
        self.copy_status()

    def test_one_job_talks_to_two_stores_with_different_cas(self):
        """When a copy fails, its job asks the store on its own machine whether that is the copied store."""
        self.start_store()
        site = Host(self).start_store()
        site.server.stop()
        site.server.start("disk", "--access-log", "all", env=ROOT_KEY)
        token = self.store.run_larder("offsite", "token").stdout
        site.larder("offsite", "setup", self.target, "--name", "far", data=token)
        configuration = (site.home / "offsite.json").read_text()
        access_key = re.search(r"offsite-\w+", self.store.run_larder("key", "list").stdout)[0]
        self.assertNotEqual(Path(site.ca).read_text(), Path(self.store.settings["tls-ca"]).read_text())

        def site_has_told_its_id():
            """The ID is in the response to a listing of @larder."""
            requests = lines(site.server.home / "access-log")
            return any(request["bucket"] == "@larder" and request["status"] == 200 for request in requests)

        # The token fails, so the job connects with the CA and the cluster secret of the site's store.
        self.assertFalse(site_has_told_its_id())
        self.store.run_larder("key", "add", access_key, "--update", "--status", "disabled")
        service = Follower(self, [LARDER, "offsite", "run"], site.env, site.home / "stamp")
        service.wait("the site's store accepts the job's request", site_has_told_its_id)

        # The same process goes on with the other store's CA and access key.
        self.store.run_larder("put", "/photos/new", "-", data=b"new")
        self.store.run_larder("key", "add", access_key, "--update", "--status", "enabled")
        service.wait("the copy continues", lambda: "The copy is complete" in service.log())
        service.stop()

        self.assertEqual(self.copied(), self.stored | {"/photos/new": b"new"})
        self.assertEqual((site.home / "offsite.json").read_text(), configuration)
        self.assertNotIn("offsite", site.larder("key", "list"))

    def assert_not_renewed_after(self, *changes):
        """Changes the copy's access key with these options of `larder key add`, and then rotates it."""
        access_key, secret_key = self.saved_key()
        self.store.run_larder("key", "add", access_key, "--update", *changes)

        self.rotate_all()

        self.run_night(exit_status=1)
        self.assertEqual(self.saved_key(), (access_key, secret_key))

    def test_an_access_key_that_is_disabled_or_can_write_is_not_renewed(self):
        self.start_store()
        self.set_up_copy("--nightly")

        self.assert_not_renewed_after("--status", "disabled")

        # Enabling the access key again does not help if it can now write.
        self.assert_not_renewed_after("--status", "enabled", "--permissions", "read,write")

    def test_a_removed_access_key_stays_removed_and_the_store_warns(self):
        self.start_store()
        self.set_up_copy("--nightly")
        access_key, _ = self.saved_key()
        self.store.run_larder("key", "remove", access_key)

        self.assertIn("Run 'larder offsite setup'", self.run_night(exit_status=1))
        self.assertNotIn("offsite-", self.store.run_larder("key", "list").output)
        self.assertIn("last attempt failed", self.store_status())

        self.set_up_copy("--nightly")
        self.assertNotIn("last attempt failed", self.store_status())

    def test_a_continuous_copy_follows_its_store_to_tls_and_access_keys(self):
        self.start_store(tls=False)  # The store gets TLS below.
        self.set_up_copy()
        service = self.start_service()

        self.store.stop()
        (self.host.home / "password").write_text("for-this-test")
        self.store.start("a", "--tls", "--root-user", "owner",
                         "--root-password-file", self.host.home / "password")
        self.delete_one_object_and_add_another()
        service.wait("the copy continues", lambda: service.log().count("The copy is complete") == 2)
        service.wait("the copy has the change", lambda: self.copied() == self.stored)
        service.stop()

        self.assertEqual(self.statuses_for(self.saved_key()), READ_ONLY)
        marker = json.loads((self.target / "@larder/copy.json").read_text())
        self.assertTrue(marker["needs_keys"])


class Addresses(CopyTest):
    def test_neither_a_copy_nor_a_restore_needs_the_proxy(self):
        """--s3-url announces the address of a proxy, on which nothing listens."""
        self.start_store("--s3-url", f"https://localhost:{free_port()}")
        self.set_up_copy("--nightly")

        self.store.run_larder("rm", "photos/0")
        self.restore()
        self.assert_readable(self.store, self.stored)

    def test_the_proxy_is_used_if_the_direct_address_leads_to_another_store(self):
        """The stores have no TLS, so that a relay can replace the address."""
        self.start_store(tls=False)
        proxy = self.enterContext(TcpRelay(self.store.port + S3_PORT_OFFSET, self.store.host))
        self.store.restart("a", "--s3-url", proxy.url)

        other = Host(self).start_open_store().server
        self.fill(other, {key: b"of the other store" for key in self.stored})
        other_s3 = self.enterContext(TcpRelay(other.port + S3_PORT_OFFSET, other.host))

        master = self.enterContext(MisleadingRelay(self.store, wrong_url=other_s3.url))
        self.host.larder("offsite", "setup", self.target, "--nightly", "--master", master.url)
        self.assertTrue(master.has_misled)
        self.assertEqual(self.copied(), self.stored)


class Status(CopyTest):
    def test_a_successful_setup_prints_no_log_lines(self):
        self.start_store()

        output = self.set_up_copy("--nightly", "--name", "usb")

        self.assertNotIn("event=", output)

    def test_a_failed_night_shows_until_the_next_success(self):
        self.start_store()
        self.set_up_copy("--nightly", "--name", "usb")

        self.run_night_without_target()
        self.assertRegex(self.copy_status(exit_status=1), "(?s)Result: +FAILED.*not mounted")
        self.assertRegex(self.store_status(), "warning: the offsite copy usb .*last attempt failed")
        metrics = self.store.request("GET", "/admin/metrics").body
        self.assertIn(b'larder_offsite_failing{copy="usb"} 1', metrics)

        self.run_night()
        self.assertRegex(self.copy_status(), "Result: +complete")
        self.assertNotIn("attempt failed", self.store_status())

    def test_a_failed_night_shows_even_if_the_index_has_forgotten_the_copy(self):
        self.start_store()
        self.set_up_copy("--nightly", "--name", "usb")
        self.run_night()
        self.rebuild_index()
        self.assertRegex(self.copy_status(exit_status=1), "(?s)no record of this copy.*offsite run --once")

        self.run_night_without_target()

        self.assertRegex(self.store_status(), "warning: the offsite copy usb .*last attempt failed")

    def test_a_continuous_copy_holds_what_a_rebuilt_store_lacks(self):
        self.start_store()
        self.set_up_copy()

        # After a rebuild, the copy cannot tell a deleted object from a lost one.
        self.store.run_larder("rm", "photos/2")
        self.rebuild_index()
        service = self.start_service()
        self.assertRegex(self.copy_status(), "(?s)is held.*--allow-deletions 1")

        # The errors of an outage disappear when it ends, and the advice stays.
        outcome = next(self.host.home.rglob("offsite.outcome"))  # This file has the last attempt's errors.
        self.store.stop()
        service.wait("the outage is recorded", lambda: json.loads(outcome.read_text())["messages"])
        self.store.start("a", env=ROOT_KEY)
        service.wait("the outage is forgotten", lambda: not json.loads(outcome.read_text())["messages"])
        service.stop()
        self.assertIn("--allow-deletions 1", self.copy_status(exit_status=ANY))

        # When the store has the object again, nothing is left to hold.
        self.fill(self.store, {"/photos/2": self.stored["/photos/2"]})
        self.run_night()
        self.assertNotIn("is held", self.copy_status(exit_status=ANY))

    def test_a_rebuilt_store_learns_of_its_continuous_copy(self):
        self.start_store()
        self.set_up_copy("--name", "usb")
        service = self.start_service()

        self.rebuild_index()

        service.wait("the copy reports", lambda: "last succeeded" in self.store_status())
        service.stop()

    def test_a_period_without_a_unit_does_not_mean_days(self):
        self.start_store()

        output = self.set_up_copy("--keep", "30", exit_status=2)

        self.assertIn("less than a day", output)

    def test_a_later_setup_without_keep_leaves_the_period_unchanged(self):
        self.start_store()

        first_output = self.set_up_copy("--nightly", "--keep", "90d")
        later_output = self.set_up_copy("--nightly")

        self.assertIn("each night for 90 days", first_output)
        self.assertIn("each night for 90 days", later_output)

    def test_a_mistake_in_the_configuration_is_located(self):
        self.host = Host(self)
        (self.host.home / "offsite.json").write_text('{"name": "usb",\n"nightly": true,}')
        self.assertRegex(self.copy_status(exit_status=1), "not valid JSON.*line 2")

    def test_a_name_that_is_not_utf8_is_copied(self):
        self.start_store()
        files = new_directory(self)
        (files / os.fsdecode(b"M\xfcller")).write_text("Latin-1")
        finished = self.store.run_larder("sync", files, "archive/")
        self.assertIn("/archive/M%FCller is not UTF-8", finished.stderr)
        self.assertIn("M%FCller", self.store.run_larder("ls", "s3://archive/").stdout)

        self.set_up_copy("--nightly")

        self.assertEqual(self.copied(), self.stored | {os.fsdecode(b"/archive/M\xfcller"): b"Latin-1"})


class Export(CopyTest):
    def setUp(self):
        super().setUp()
        self.start_store()
        self.store.run_larder("key", "add", "app")
        self.host.env["LARDER_STORE"] = str(self.store.home)

    def test_the_access_keys_can_be_exported_to_a_pipe(self):
        for line in "key export - | cat", "key export >(cat)":
            export = self.host.run("bash", "-c", f"{LARDER} {line}")
            output = self.host.larder("key", "import", "-", data=export)
            self.assertIn("1 already present", output)

    def test_an_export_to_a_redirection_is_refused(self):
        """Others might be able to read a file that the shell has created."""
        output = self.host.run("bash", "-c", f"{LARDER} key export - >~/keys", exit_status=1)
        self.assertIn("not a pipe", output)


class TwoDisks(CopyTest):
    """Two USB disks take turns at the mount point that holds the target."""

    def new_disk(self):
        disk = new_directory(self)
        if not works("mount", "-t", "tmpfs", "usb", disk):
            self.skipTest("needs root and mounts")
        self.addCleanup(run_command, "umount", "--lazy", disk)
        return disk

    def unplug(self):
        if self.target.parent.is_mount():
            run_command("umount", "--lazy", self.target.parent)

    def plug(self, disk):
        self.unplug()
        run_command("mount", "--bind", disk, self.target.parent)

    def set_up_disks(self, *options):
        """Starts the store, and sets up the copy on both of `self.disks`. The second stays plugged in."""
        self.disks = self.new_disk(), self.new_disk()
        self.start_store()
        self.addCleanup(self.unplug)
        for disk in self.disks:
            self.plug(disk)
            self.set_up_copy(*options)

    def test_they_take_turns_across_restarts_of_the_store(self):
        self.set_up_disks("--nightly")
        first, second = self.disks

        for disk in first, second, first:
            self.store.stop()
            self.store.start("a", env=ROOT_KEY)
            self.plug(disk)
            self.assert_next_night_copies_a_change()
            self.assertNotIn("is held", self.copy_status())

    def test_a_setup_without_either_disk_is_refused(self):
        self.set_up_disks("--nightly")
        self.unplug()

        output = self.set_up_copy("--nightly", exit_status=1)

        self.assertIn("not mounted", output)

    def test_a_continuous_copy_notices_the_exchange(self):
        self.set_up_disks()
        self.delete_one_object_and_add_another()
        service = self.start_service()

        self.plug(self.disks[0])
        self.delete_one_object_and_add_another()
        service.wait("the other disk is complete", lambda: service.log().count("The copy is complete") == 2)
        service.stop()
        self.assertEqual(self.copied(), self.stored)


class Upgrade(CopyTest):
    def test_a_copy_of_the_earlier_release_continues_and_restores(self):
        fixture = Fixture(self, RELEASE_1_6, "nightly-copy")
        earlier = fixture.programs + "/larder"
        self.start_store(program=earlier)
        if fixture.is_new:
            (self.host.home / "server.conf").write_text(f"dir = {self.store.home}\n")
            self.host.run(earlier, "offsite", "setup", self.target, "--nightly")
        fixture.load(self.store)
        self.store.start("a", env=ROOT_KEY)

        with self.subTest("it restores before its first night"):
            self.store.run_larder("rm", "photos/0")
            self.restore()
            self.assert_readable(self.store, self.stored)

        with self.subTest("it is converted, and survives a rotation"):
            self.rotate_all()
            self.assert_next_night_copies_a_change()

        with self.subTest("it keeps more than two nights only when asked"):
            self.run_night()
            self.set_up_copy("--nightly")
            self.assertEqual(len(nights_of(self.target)), 2)

            # The status advises a command that keeps more.
            advice = re.search("run: larder (.*)", self.copy_status())[1]
            self.host.larder(*advice.replace("TARGET", str(self.target)).split())

            before = dict(self.stored)
            night = re.findall(NIGHT, self.copy_status())[-1]
            self.assert_next_night_copies_a_change()
            self.restore("--at", night)
            for key, content in before.items():
                self.assertEqual(self.store.run_larder("get", key).stdout_bytes, content)
