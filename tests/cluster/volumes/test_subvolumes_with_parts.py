"""Open multipart uploads do not mislead the master's check of --subvolumes.

At its start, the master infers the store's number of subvolumes from the disks that its keys are on. An
upload and its parts are not on the disks of their own keys, but on that of the object that they will become.
"""
from command_runner import FAILURE, run_command
from s3 import S3Test


class SubvolumesWithParts(S3Test):
    def setUp(self):
        """Leaves a stopped store with four subvolumes, 40 objects, and 40 open uploads of one part each."""
        self.cluster = self.start_s3_store(volumes=1, subvolumes=4)
        for number in range(40):
            self.ok(self.s3.put(f"{self.bucket}/complete-{number}", b"object"))
            self.begin_multipart(f"{self.bucket}/open-{number}", parts=[b"part"])
        self.cluster.master.stop()

    def test_a_wrong_number_is_refused_with_the_right_one(self):
        refusal = run_command(*self.cluster.master.argv, "--subvolumes", "3", exit_status=FAILURE)
        self.assertIn("this store was made with --subvolumes 4:", refusal.stderr)

    def test_the_right_number_is_accepted(self):
        self.cluster.start_master()
        self.ok(self.s3.head(self.bucket))
