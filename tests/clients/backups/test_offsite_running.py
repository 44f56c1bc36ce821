"""A copy keeps running through routine administration and an upgrade, and a failure shows at once.

`larder offsite setup` configures a continuous copy to the directory `self.target`, or with --nightly a daily
one. A *night* is one run of a nightly copy, and also the state of that run, which the target can keep. The
copy's *history*, in ~/.local/state/larder, proves that the store is still the one that was copied. Without
that proof, the copy withholds deletions.
"""
import base64
import json
import os
import re

from block_devices import works
from command_runner import run_command
from following import Follower
from harness import build_release, free_port
from offsite_drill import Host, needs_rclone, new_directory
from supervised import LARDER, Endpoint, ServerTest, objects
from tcp_relay import TcpRelay

EARLIER = "dd3da6e7"  # This is a commit of release 1.6.0.
ROOT_KEY = ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"]
NIGHT = r"(?m)^  (\d{4}-\S+Z)$"  # This is how `larder offsite status` lists a night that it has kept.


class MisleadingRelay(TcpRelay):
    """Stands in front of a master, and replaces the direct S3 address in its responses with `wrong_url`."""

    def __init__(self, store, wrong_url):
        self.wrong_url, self.has_misled = wrong_url, False
        super().__init__(store.port, store.host)

    def on_response(self, connection, data):
        return re.sub(rb'"s3_direct":"[^"]*"', self.mislead, data)

    def mislead(self, match):
        self.has_misled = True
        return f'"s3_direct":"{self.wrong_url}"'.encode().ljust(len(match[0]))  # The length must not change.


@needs_rclone
class CopyTest(ServerTest):
    """`host` is the store's machine. As in the service, only setup and restore are told the store."""

    def start_store(self, *options, tls=True, program=LARDER):
        self.store = self.local_machine(tls=tls)
        self.store.program = program
        self.store.start("a", *options, env=ROOT_KEY if tls else [])
        self.stored = self.fill(self.store, objects(3))
        self.host, self.target = Host(self), new_directory(self) / "copy"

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
        service.wait_for_stamp(1)
        return service

    def copied(self):
        return {f"/photos/{path.name}": path.read_bytes() for path in self.target.glob("photos/*")}

    def change_store(self):
        """Deletes one object, and adds another."""
        oldest, new = next(iter(self.stored)), "/photos/" + os.urandom(4).hex()
        self.store.run_larder("rm", oldest)
        self.store.run_larder("put", new, "-", data=b"new")
        del self.stored[oldest]
        self.stored[new] = b"new"

    def assert_night_follows(self):
        """Checks that the next nightly run copies a new change."""
        self.change_store()
        self.run_night()
        self.assertEqual(self.copied(), self.stored)

    def saved_key(self):
        """Returns the access key and the secret key that the copy's configuration has."""
        text = json.loads((self.host.home / "offsite.json").read_text())["token"]
        token = json.loads(base64.b64decode(text.partition(":")[2]))
        return token["access_key"], token["secret_key"]

    def access_of(self, account):
        """Returns the statuses that the account gets for a GET, a PUT and a DELETE."""
        s3, key = Endpoint(self.store.settings["s3"], account), next(iter(self.stored))
        return [s3.request(method, key).status for method in ("GET", "PUT", "DELETE")]

    def rotate_all(self):
        """Replaces the secret keys of the store's access keys, and returns the output."""
        return self.host.larder("key", "rotate-all", self.host.home / "keys", "--store", self.store.home)


class Credentials(CopyTest):
    def test_a_rotation_locks_out_only_the_copy_at_another_site(self):
        self.start_store()
        self.set_up_copy("--nightly", "--name", "usb")
        leaked, site = self.saved_key(), Host(self)
        site.larder("offsite", "setup", site.home / "copy", "--nightly", "--name", "far",
                    data=self.store.run_larder("offsite", "token").stdout)

        # The copy on the store's own machine gets a new secret key for the same read-only access key.
        self.assertRegex(self.rotate_all(), r"copies are locked out.*: far\.")
        self.assert_night_follows()
        self.assertEqual(self.saved_key()[0], leaked[0])
        self.assertEqual(self.access_of(self.saved_key()), [200, 403, 403])
        self.assertEqual(self.access_of(leaked), [403, 403, 403])

        # The other site's own store must not take the place of the store that it copies.
        site.start_store()
        self.assertIn("get a new token", site.larder("offsite", "run", "--once", exit_status=1))
        self.assertNotIn("offsite-", site.larder("key", "list"))

    def test_an_access_key_that_is_disabled_or_can_write_is_not_renewed(self):
        self.start_store()
        self.set_up_copy("--nightly")
        saved = self.saved_key()

        for change in ["--status", "disabled"], ["--status", "enabled", "--permissions", "read,write"]:
            self.store.run_larder("key", "add", saved[0], "--update", *change)
            self.rotate_all()
            self.run_night(exit_status=1)
            self.assertEqual(self.saved_key(), saved)

    def test_a_removed_access_key_stays_removed_and_the_store_warns(self):
        self.start_store()
        self.set_up_copy("--nightly")
        self.store.run_larder("key", "remove", self.saved_key()[0])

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
        self.change_store()
        service.wait("the copy continues", lambda: service.log().count("The copy is complete") == 2)
        names = sorted(map(os.path.basename, self.stored))
        service.wait("the copy has the change", lambda: sorted(os.listdir(self.target / "photos")) == names)
        service.stop()

        self.assertEqual(self.access_of(self.saved_key()), [200, 403, 403])
        self.assertTrue(json.loads((self.target / "@larder/copy.json").read_text())["needs_keys"])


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
        # A test machine's S3 endpoint is ten ports above its master.
        proxy = self.enterContext(TcpRelay(self.store.port + 10, self.store.host))
        self.store.restart("a", "--s3-url", proxy.url)

        other = Host(self).start_open_store().server
        self.fill(other, {key: b"of the other store" for key in self.stored})
        other_s3 = self.enterContext(TcpRelay(other.port + 10, other.host))

        master = self.enterContext(MisleadingRelay(self.store, wrong_url=other_s3.url))
        self.host.larder("offsite", "setup", self.target, "--nightly", "--master", master.url)
        self.assertTrue(master.has_misled)
        self.assertEqual(self.copied(), self.stored)


class Status(CopyTest):
    def test_a_failed_night_shows_until_the_next_success(self):
        self.start_store()
        self.assertNotIn("event=", self.set_up_copy("--nightly", "--name", "usb"))

        # A missing directory looks like a disk that is not mounted.
        self.target.rename(self.target.with_name("away"))
        self.run_night(exit_status=1)
        self.target.with_name("away").rename(self.target)
        self.assertRegex(self.copy_status(exit_status=1), "(?s)Result: +FAILED.*not mounted")
        self.assertRegex(self.store_status(), "warning: the offsite copy usb .*last attempt failed")
        self.assertIn(b'larder_offsite_failing{copy="usb"} 1',
                      self.store.request("GET", "/admin/metrics").body)

        self.run_night()
        self.assertRegex(self.copy_status(), "Result: +complete")
        self.assertNotIn("attempt failed", self.store_status())

        # A failure also shows if the index has forgotten the copy.
        self.store.stop()
        self.store.run_larder("rebuild", "--yes")
        self.store.start("a", env=ROOT_KEY)
        self.assertRegex(self.copy_status(exit_status=1), "(?s)no record of this copy.*offsite run --once")

        self.target.rename(self.target.with_name("away"))
        self.run_night(exit_status=1)
        self.assertRegex(self.store_status(), "warning: the offsite copy usb .*last attempt failed")

    def test_a_continuous_copy_shows_what_it_withholds(self):
        self.start_store()
        self.set_up_copy()

        # Without its history, the copy does not dare to delete an object that the store lacks.
        for history in (self.host.home / ".local/state/larder").glob("follow-*"):
            history.unlink()
        self.store.run_larder("rm", "photos/2")

        service = Follower(self, [LARDER, "offsite", "run"], self.host.env, self.host.home / "stamp")
        service.wait("the store warns", lambda: "attempt failed" in self.store_status())
        self.assertRegex(self.copy_status(exit_status=1), "deletions_withheld.*--allow-deletions 1")

        # The errors of an outage disappear when it ends, and the advice stays.
        outage, outcome = "check the history of SOURCE", next(self.host.home.rglob("offsite.outcome"))
        self.store.stop()
        service.wait("the outage is recorded", lambda: outage in outcome.read_text())
        self.store.start("a", env=ROOT_KEY)
        service.wait("the outage is forgotten", lambda: outage not in outcome.read_text())
        service.wait("the advice is back", lambda: "--allow-deletions 1" in outcome.read_text())

        self.fill(self.store, {"/photos/2": self.stored["/photos/2"]})
        service.wait("the warning ends", lambda: "attempt failed" not in self.store_status())
        service.stop()

    def test_a_rebuilt_store_learns_of_its_continuous_copy(self):
        self.start_store()
        self.set_up_copy("--name", "usb")
        service = self.start_service()

        self.store.stop()
        self.store.run_larder("rebuild", "--yes")
        self.store.start("a", env=ROOT_KEY)
        service.wait("the copy reports", lambda: "last succeeded" in self.store_status())
        service.stop()

    def test_only_keep_changes_the_period(self):
        self.start_store()
        # A number without a unit does not mean days.
        self.assertIn("less than a day", self.set_up_copy("--keep", "30", exit_status=2))
        self.assertIn("each night for 90 days", self.set_up_copy("--nightly", "--keep", "90d"))
        # A later setup without --keep leaves the period unchanged.
        self.assertIn("each night for 90 days", self.set_up_copy("--nightly"))

    def test_a_mistake_in_the_configuration_is_located(self):
        self.host = Host(self)
        (self.host.home / "offsite.json").write_text('{"name": "usb",\n"nightly": true,}')
        self.assertRegex(self.copy_status(exit_status=1), "not valid JSON.*line 2")

    def test_a_name_that_is_not_utf8_is_reported_and_the_rest_is_copied(self):
        self.start_store()
        files = new_directory(self)
        (files / os.fsdecode(b"M\xfcller")).write_text("Latin-1")
        finished = self.store.run_larder("sync", files, "archive/")
        self.assertIn("/archive/M%FCller is not UTF-8", finished.stderr)
        self.assertIn("M%FCller", self.store.run_larder("ls", "s3://archive/").stdout)

        self.assertRegex(self.set_up_copy("--nightly", exit_status=1), "/archive/M%FCller.*larder mv")
        self.assertEqual(self.copied(), self.stored)


class Export(CopyTest):
    def test_the_access_keys_go_to_a_pipe_but_not_to_a_redirection(self):
        self.start_store()
        self.store.run_larder("key", "add", "app")
        self.host.env["LARDER_STORE"] = str(self.store.home)

        for line in "key export - | cat", "key export >(cat)":
            export = self.host.run("bash", "-c", f"{LARDER} {line}")
            self.assertIn("1 already present", self.host.larder("key", "import", "-", data=export))
        self.assertIn("not a pipe",
                      self.host.run("bash", "-c", f"{LARDER} key export - >~/keys", exit_status=1))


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

    def reboot(self):
        """Restarts the store, and makes the saved boot IDs those of an earlier boot.

        A disk's seal repeats the history, and proves that the disk is unchanged since its last night.
        """
        with open("/proc/sys/kernel/random/boot_id") as file:
            boot, earlier = file.read().strip(), os.urandom(8).hex()
        histories = (self.host.home / ".local/state/larder").glob("follow-*")
        for file in *histories, *(disk / "copy/@larder/seal" for disk in self.disks):
            file.write_text(file.read_text().replace(boot, earlier))

        self.store.stop()
        self.store.start("a", env=ROOT_KEY)

    def set_up_disks(self, *options):
        self.disks = self.new_disk(), self.new_disk()
        self.start_store()
        self.addCleanup(self.unplug)
        for disk in self.disks:
            self.plug(disk)
            self.set_up_copy(*options)

    def test_they_take_turns_across_reboots(self):
        self.set_up_disks("--nightly")
        for disk in *self.disks, self.disks[0]:
            self.reboot()
            self.plug(disk)
            self.assert_night_follows()

        self.unplug()
        self.assertIn("not mounted", self.set_up_copy("--nightly", exit_status=1))

    def test_a_continuous_copy_notices_the_exchange(self):
        self.set_up_disks()
        self.change_store()
        service = self.start_service()

        self.plug(self.disks[0])
        self.change_store()
        service.wait("the other disk is complete", lambda: service.log().count("The copy is complete") == 2)
        service.stop()
        self.assertEqual(self.copied(), self.stored)


class Upgrade(CopyTest):
    def test_a_copy_of_the_earlier_release_continues_and_restores(self):
        earlier = build_release(EARLIER) + "/larder"
        self.start_store(program=earlier)
        (self.host.home / "server.conf").write_text(f"dir = {self.store.home}\n")
        self.host.run(earlier, "offsite", "setup", self.target, "--nightly")
        self.store.stop()
        self.store.program = LARDER
        self.store.start("a", env=ROOT_KEY)

        with self.subTest("it restores before its first night"):
            self.store.run_larder("rm", "photos/0")
            self.restore()
            self.assert_readable(self.store, self.stored)

        with self.subTest("it keeps its history, and survives a rotation"):
            self.rotate_all()
            self.assert_night_follows()

        with self.subTest("it keeps nights only when asked"):
            self.set_up_copy("--nightly")
            self.assertEqual(list(self.target.glob("@larder/nights/*")), [])
            advice = re.search("run: larder (.*)", self.copy_status())[1]
            self.host.larder(*advice.replace("TARGET", str(self.target)).split())

            before, night = dict(self.stored), re.findall(NIGHT, self.copy_status())[-1]
            self.assert_night_follows()
            self.restore("--at", night)
            for key, content in before.items():
                self.assertEqual(self.store.run_larder("get", key).stdout_bytes, content)
