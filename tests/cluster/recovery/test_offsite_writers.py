"""Two machines set up a copy job with the same TARGET, and only the later job may write to it."""
import json
import shlex

from harness import BIN
from offsite_copies import OpenCopyTest, continuous_job, lists_in
from offsite_drill import Host, needs_rclone, new_directory
from waiting import wait_for

REFUSAL = "another job was set up"
REPLACEMENT = "replaces an earlier job"


def drop_job_id(path):
    """Makes a marker or a configuration look like one from before jobs had IDs."""
    members = json.loads(path.read_text())
    del members["job"]
    path.write_text(json.dumps(members))


class Writers(OpenCopyTest):
    def setUp(self):
        super().setUp()
        self.other = Host(self)

    def set_up_other_job(self):
        return self.other.larder("offsite", "setup", self.target, "--nightly", data=self.host.token())

    def exchange_disk(self, disk):
        """Exchanges the contents of TARGET and of another directory."""
        aside = self.target.rename(new_directory(self) / "aside")
        disk.rename(self.target)
        aside.rename(disk)

    def test_a_running_job_stops_and_its_failure_can_be_cleared(self):
        """The first job would give its next list the number of the other job's night."""
        self.offsite("setup", self.target)
        with continuous_job(self.host):
            output = self.set_up_other_job()
            lists = lists_in(self.target)

            stored = self.put({"late": b"late"})
            log = self.host.home / "job.log"
            wait_for("the first job reacts",
                     lambda: REFUSAL in log.read_text() or lists_in(self.target) != lists)
            self.assertEqual(lists_in(self.target), lists)

        self.assertIn(REPLACEMENT, output)
        self.assertIn(REFUSAL, self.run_night(exit_status=1))
        self.assertIn(REFUSAL, self.offsite("status", exit_status=1))

        self.offsite("remove")
        self.other.larder("offsite", "run", "--once")
        self.offsite("status")
        self.assertEqual(self.objects_in_copy("--from", self.target), stored)

    @needs_rclone
    def test_a_night_in_progress_adds_no_list(self):
        self.host.run("rclone", "config", "create", "nas", "alias", f"remote={self.target}")
        self.offsite("setup", "nas:", "--nightly")
        stored = self.put({"late": b"late"})

        # The other job is set up while the first job uploads the new file.
        token, log = self.other.home / "token", self.other.home / "log"
        token.write_text(self.host.token())
        setup = shlex.join(["env", "-i", *(f"{name}={value}" for name, value in self.other.env.items()),
                            f"{BIN}/larder", "offsite", "setup", str(self.target), "--nightly"])
        self.host.before_rclone(" copy ", f"""
            if [ ! -e {log} ] && [ -n "$(find "${{@: -2:1}}" -name 'late~*' 2>/dev/null)" ]; then
                {setup} <{token} >{log} 2>&1
            fi""")

        self.assertIn(REFUSAL, self.run_night(exit_status=1))
        self.assertIn(REPLACEMENT, log.read_text())
        self.assertEqual(len(self.nights()), 2)
        self.assertEqual(self.objects_in_copy(), stored)

    def test_a_repeated_setup_takes_one_disk_back_and_keeps_the_other(self):
        self.set_up_nightly_copy("early")
        second_disk = new_directory(self)
        self.exchange_disk(second_disk)
        self.set_up_other_job()

        self.assertIn(REPLACEMENT, self.offsite("setup", self.target))
        self.assertIn(REFUSAL, self.other.larder("offsite", "run", "--once", exit_status=1))
        self.assertNotIn(REPLACEMENT, self.offsite("setup", self.target, "--name", "renamed"))

        self.exchange_disk(second_disk)
        self.run_night()

    def test_of_two_jobs_without_ids_the_first_to_run_continues(self):
        self.set_up_nightly_copy("early")
        self.set_up_other_job()
        for path in (self.host.home / "offsite.json", self.other.home / "offsite.json",
                     self.target / "@larder/copy.json"):
            drop_job_id(path)

        self.run_night()

        self.assertIn(REFUSAL, self.other.larder("offsite", "run", "--once", exit_status=1))
        self.assertNotIn(REPLACEMENT, self.offsite("setup", self.target))
