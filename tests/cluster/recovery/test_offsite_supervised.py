"""Without the package's units, as in a container, `larder server` runs the job of `larder offsite`."""
import json
import shutil

from command_runner import ANY
from offsite_copies import nights_in, tree_below
from offsite_drill import Host, needs_rclone, new_directory
from supervised import ServerTest, objects
from waiting import wait_for

DAY_MS = 24 * 3600 * 1000


class SupervisedJob(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine(tls=False)  # TLS would only make each command slower.
        self.store.start("a", "b")
        self.stored = self.fill(self.store, objects(2))
        self.target = new_directory(self) / "copy"
        self.host = Host(self)
        self.host.env |= {"LARDER_CONFIG_DIR": "", "LARDER_STORE": str(self.store / "b")}

    def offsite(self, *args, **options):
        return self.host.larder("offsite", *args, **options)

    def await_job(self):
        wait_for("the server runs the job", self.has_job)

    def has_job(self):
        return any(name.startswith("--store") for name in self.store.parts())

    def restart_after_a_missed_night(self):
        self.store.stop()
        path = self.store / "a/offsite/offsite.outcome"
        outcome = json.loads(path.read_text())
        path.write_text(json.dumps(outcome | {"time_ms": outcome["time_ms"] - 2 * DAY_MS}))
        self.store.start("a", "b")

    def copies(self):
        """Returns the store's records of its offsite copies."""
        return self.store.admin("offsite").get("offsite", [])

    def configurations(self):
        """Returns the names of the directories that have the job's configuration."""
        return {path.parent.parent.name for path in self.store.top.glob("*/offsite/offsite.json")}

    def test_the_job_survives_restarts_and_reports_a_failed_night(self):
        self.assertIn("2 objects copied", self.offsite("setup", self.target, "--nightly"))
        self.assertIn("add --once", self.offsite("run", exit_status=2))
        self.assertIn("[offsite]", self.offsite("status", "--store", self.store / "a"))

        # A restart adds no night, and a repeated setup wakes the job up.
        self.store.restart("a", "b")
        self.await_job()
        self.offsite("setup", self.target)
        self.assertEqual(len(nights_in(self.target)), 2)

        # A missed night is made after the next start.
        self.stored |= self.fill(self.store, {"/photos/late": b"late"})
        self.restart_after_a_missed_night()
        self.store.await_output("The copy is complete")
        restored = new_directory(self)
        self.offsite("restore", "--to", restored)
        self.assertEqual(tree_below(restored), self.stored)

        # A night fails without its disk. The store reports that, and keeps serving.
        wait_for("the night has ended", lambda: "not copying now" in self.offsite("status"))
        shutil.rmtree(self.target)
        self.restart_after_a_missed_night()
        wait_for("the store knows of the failure",
                 lambda: self.copies()[0].get("failing"))
        self.assertIn("Run 'larder offsite status'", self.store.run_larder("status", exit_status=ANY).output)
        self.assert_readable(self.store, self.stored)

        self.offsite("remove")
        wait_for("the job and its spare are gone", lambda: not self.has_job() and not self.configurations())

    def test_a_start_notices_that_the_target_is_missing_and_that_it_is_back(self):
        self.offsite("setup", self.target, "--nightly")
        unmounted = self.target.rename(self.target.with_name("unmounted"))

        self.store.restart("a", "b")
        wait_for("the store knows of the failure", lambda: self.copies()[0].get("failing"))
        self.assertFalse(self.target.exists())
        wait_for("the status says how to retry",
                 lambda: "offsite run --once" in self.offsite("status", exit_status=1), every=0.2)

        self.store.stop()
        unmounted.rename(self.target)
        self.store.start("a", "b")
        wait_for("the copy has succeeded", lambda: not self.copies()[0].get("failing"))

    def test_the_job_survives_its_disk_and_follows_the_secrets(self):
        self.offsite("setup", self.target, "--nightly")
        wait_for("the other disk has a spare", lambda: self.configurations() == {"a", "b"})

        self.store.stop()
        shutil.rmtree(self.store / "a")
        self.store.start("a", "b", "--replace", "a")
        self.await_job()
        self.assertEqual(self.configurations(), {"a", "b"})
        wait_for("the rebuilt index has a record of the copy", self.copies)

        self.store.restart("a", "b", "--secrets-dir", self.store / "secrets")
        self.await_job()
        self.assertEqual(self.configurations(), {"secrets"})
        self.assertIn("The copy is complete", self.offsite("setup", self.target))

    def test_a_setup_that_moves_the_secrets_moves_the_job_too(self):
        self.offsite("setup", self.target, "--nightly")
        self.store.stop()

        # The job leaves the data disks, and then the first secrets directory.
        for name in ("secrets", "other-secrets"):
            self.store.run("a", "b", "--setup-only", "--secrets-dir", self.store / name)
            self.assertEqual(self.configurations(), {name})

        self.store.start("a", "b")
        self.await_job()

    def test_an_earlier_removal_in_a_secrets_directory_deletes_no_later_job(self):
        self.store.restart("a", "b", "--secrets-dir", self.store / "secrets")
        self.offsite("setup", self.target, "--nightly")
        self.offsite("remove")
        self.store.stop()
        self.store.run("a", "b", "--setup-only", "--secrets-dir", self.store / "other-secrets")
        self.store.start("a", "b")
        self.offsite("setup", self.target, "--nightly")

        self.store.restart("a", "b", "--secrets-dir", self.store / "secrets")

        self.assertEqual(self.configurations(), {"secrets"})

    @needs_rclone
    def test_a_repeated_setup_gives_the_job_its_variables(self):
        self.target.mkdir()
        first, second = self.host.home / "first.conf", self.host.home / "second.conf"
        first.write_text(f"[vault]\ntype = alias\nremote = {self.target}\n")
        self.host.env["RCLONE_CONFIG"] = str(first)
        self.offsite("setup", "vault:copy", "--nightly")

        first.rename(second)
        self.host.env["RCLONE_CONFIG"] = str(second)
        self.assertIn("The copy is complete", self.offsite("setup", "vault:copy"))

    def test_a_copy_in_the_users_folder_stays_there(self):
        self.host.env["LARDER_CONFIG_DIR"] = str(self.host.home / ".config/larder")
        self.offsite("setup", self.target, "--nightly")

        self.host.env["LARDER_CONFIG_DIR"] = ""
        self.assertIn("Keep this command running", self.offsite("setup", self.target))
        self.assertEqual(self.configurations(), set())
