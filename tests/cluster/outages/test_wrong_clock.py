"""A wrong clock may delay expiry, but never destroys data, ends a lock, reorders writes or reuses an ID.

clock.shift() sets how many seconds the clock of the servers under apply_to() is ahead of the real one. A master
that distrusts its clock says so in its status, until the clock is right again or `larder confirm-clock`
confirms it.

In OneMaster, the bucket has object lock. put() stores a version of `self.object_key`, and returns its ID.
is_locked() checks that a version cannot be deleted, and listed() returns a field of each version, newest
first.
"""
import re
import shutil
import time

import procedures
from clocks import DAY, YEAR, Clock
from command_runner import run_larder
from harness import fetch
from lifecycles import LifecycleTest, days, noncurrent, rule
from locks import MODE, UNTIL, LockTest, configuration
from masters import MastersTest
from prerequisites import seconds_of
from s3 import text, texts, with_endpoint
from timing import racing
from waiting import wait_for, wait_for_log

ONE_YEAR = configuration("<Mode>COMPLIANCE</Mode><Years>1</Years>")
EXPIRY = rule(days(30) + noncurrent(NoncurrentDays=1))
FAR_FUTURE = "2140-01-01T00:00:00Z"


class OneMaster(LockTest, LifecycleTest):
    def start(self, shift=0, volumes_too=True):
        """Starts a store whose clock is `shift` seconds ahead."""
        self.cluster = cluster = self.new_cluster(**with_endpoint(volumes=1), start=False)
        self.clock = Clock(cluster.path("clock"))
        self.clock.apply_to(*(cluster.servers() if volumes_too else [cluster.master]))
        self.clock.shift(shift)
        cluster.volumes[0].start()
        cluster.start_master()
        self.use_new_bucket(cluster.master)

    def restart(self, shift):
        self.cluster.master.stop()
        self.clock.shift(shift)
        with racing():  # A wrong clock must do no harm from the first moment on.
            self.cluster.start_master()

    def clock_warning(self):
        problems = map(str, self.cluster.admin("/admin/status")["problems"])
        return " ".join(problem for problem in problems if "clock" in problem)

    def wait_warning(self, pattern):
        wait_for("a warning like %r" % pattern, lambda: re.search(pattern, self.clock_warning()))

    def wait_trusted(self):
        wait_for("the warning ends", lambda: not self.clock_warning())

    def apply_rules(self):
        """Returns after a lifecycle pass that began later than this call. Each change of the rules starts
        a pass, but the first pass that ends may have been in progress already."""
        master = self.cluster.master
        for _ in range(2):
            passes = master.log_text().count("event=pass ")
            self.set_rules(EXPIRY, rule(days(1000 + passes), "other"))
            wait_for_log(master, "event=pass ", count=passes + 1)

    def assert_kept(self, version):
        """Checks that the version survives lifecycle rules, a deletion and a weaker retention."""
        self.apply_rules()
        self.is_locked(version)
        self.assert_denied(self.put_retention("GOVERNANCE", FAR_FUTURE, versionId=version))
        self.assertEqual(self.ok(self.s3.get(self.object_key)).headers["x-amz-version-id"], version)

    def put_locked_version(self):
        self.ok(self.s3.put(self.bucket, ONE_YEAR, object_lock=""))
        return self.put()

    def assert_upload_needs_the_clock(self):
        refusal = self.expect(self.s3.put(self.object_key, b"value"), 503)
        self.assertIn("set the clock", text(refusal, "Message"))

    def lose_index(self, shift):
        self.cluster.master.stop()
        shutil.rmtree(self.cluster.path("index"))
        self.clock.shift(shift)

    def run_with_clock(self, *arguments):
        """Runs `larder` with the same wrong clock as the master."""
        return run_larder(*arguments, variables=self.clock.environment())

    def rebuild(self, shift):
        self.lose_index(shift)
        self.run_with_clock("rebuild", "--db", self.cluster.path("index"), "--replicas", "1",
                            "--volumes", self.cluster.names()[0])
        with racing():  # A wrong clock must do no harm from the first moment on.
            self.cluster.start_master()

    def test_a_jump_ahead_destroys_nothing_and_leaves_no_trace(self):
        self.start()
        version = self.put_locked_version()

        self.clock.shift(5 * YEAR)
        self.wait_warning("jumped ahead.*confirm-clock")
        self.assert_kept(version)

        self.restart(5 * YEAR)
        self.assert_kept(version)

        self.clock.shift(0)
        self.wait_trusted()
        self.put()
        self.assertLess(seconds_of(self.listed("Version/LastModified")[0]), time.time() + 60)

    def test_ordinary_downtime_counts_and_a_long_one_needs_confirming(self):
        self.start()
        self.ok(self.s3.put(self.bucket, configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>"),
                            object_lock=""))
        short = self.put()
        long = self.put_locked_version()

        # Two days of downtime are plausible, so the one-day retention has ended.
        self.restart(2 * DAY)
        self.assertEqual(self.clock_warning(), "")
        self.expect(self.s3.delete(self.object_key, versionId=short), 204)

        # Two years are not, so the other version stays locked.
        self.restart(2 * YEAR)
        self.assert_kept(long)

        # The manual's procedure confirms the time, and the confirmation survives a crash.
        procedures.run(self.cluster, "tools/manual/larder-recovery.7.md",
                       "The master does not trust its clock")
        self.cluster.run_larder("status")  # It must exit with 0.
        self.cluster.master.kill()
        self.cluster.start_master()
        self.assertEqual(self.clock_warning(), "")
        self.expect(self.s3.delete(self.object_key, versionId=long), 204)

    def test_what_is_written_behind_time_is_not_old(self):
        self.start()
        first = self.put_locked_version()

        self.restart(-400 * DAY)
        self.wait_warning("already reached")

        # The bucket's default retention needs the current time, but an explicit date does not.
        self.assert_upload_needs_the_clock()
        second = self.put({MODE: "COMPLIANCE", UNTIL: FAR_FUTURE})

        # With the right time, the second version is still locked, and still the newer one.
        self.clock.shift(0)
        self.wait_trusted()
        self.assert_kept(second)
        self.assertEqual(self.listed("Version/VersionId"), [second, first])
        newer, older = self.listed("Version/LastModified")
        self.assertGreater(newer, older)

    def test_a_clock_that_was_never_set(self):
        self.start(DAY - time.time())  # The clock shows 2 January 1970.
        self.wait_warning("1970")

        self.put()
        self.ok(self.s3.put(self.bucket, ONE_YEAR, object_lock=""))
        self.assert_upload_needs_the_clock()
        self.cluster.run_larder("confirm-clock", exit_status=1)

        # The object that was written in "1970" does not expire once the clock is set.
        self.clock.shift(0)
        self.wait_trusted()
        self.apply_rules()
        self.assert_object(self.object_key, b"value")
        self.is_locked(self.put())

    def test_an_open_upload_is_not_abandoned(self):
        self.start()
        upload = self.begin_multipart(self.object_key, [b"part"])
        self.set_rules(rule("<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>"
                            "</AbortIncompleteMultipartUpload>"))

        self.restart(YEAR)
        wait_for_log(self.cluster.master, re.compile("(?s)clock-distrusted.*event=pass "))
        self.assertEqual(texts(self.ok(self.s3.get(self.bucket, uploads="")), "Upload/UploadId"), [upload])

    def test_the_volumes_contradict_a_rebuilt_index(self):
        self.start(volumes_too=False)
        version = self.put_locked_version()

        self.rebuild(5 * YEAR)
        self.assert_kept(version)

        # Even a confirmation does not help while the volume servers' clocks, which are right, disagree.
        self.cluster.run_larder("confirm-clock")
        self.wait_warning("volume servers' clocks")
        self.assert_kept(version)

    def test_a_restore_under_a_clock_that_is_ahead(self):
        self.start()
        version = self.put_locked_version()
        self.run_with_clock("backup", "--master", self.cluster.url, self.cluster.path("backup"))

        self.lose_index(10 * YEAR)
        self.run_with_clock("restore", self.cluster.path("backup"), "--db", self.cluster.path("index"))
        self.cluster.start_master(ready=False)
        self.run_with_clock("verify", "--repair", "--master", self.cluster.url)

        self.assert_kept(version)

    def test_a_rebuild_does_not_believe_objects_from_the_future(self):
        self.start()
        version = self.put_locked_version()

        for shift in 5 * YEAR, 10 * YEAR:
            self.clock.shift(shift)
            self.ok(self.s3.put(self.bucket + "/%d" % shift, b"value"))

        self.rebuild(10 * YEAR)
        self.assert_kept(version)

    def test_a_rebuild_under_a_clock_that_is_behind(self):
        self.start()
        self.put()

        self.rebuild(-10 * YEAR)
        self.wait_warning("already reached")
        self.put()
        newer, older = self.listed("Version/LastModified")
        self.assertGreaterEqual(newer, older)

    def test_an_empty_store_follows_its_clock(self):
        cluster = self.cluster = self.new_cluster(volumes=1, start=False)
        clock = Clock(cluster.path("clock"))
        clock.apply_to(*cluster.servers())
        clock.shift(YEAR)
        cluster.volumes[0].start()
        cluster.start_master()

        clock.shift(0)
        self.wait_trusted()


class Followers(MastersTest):
    def test_a_follower_confirms_its_own_clock(self):
        cluster = self.new_masters()
        self.expect(cluster.put("/a", b"a"), 201)

        follower = cluster.followers()[0]
        follower.stop()
        clock = Clock(cluster.path("clock"))
        clock.apply_to(follower)
        clock.shift(-YEAR)
        follower.start()

        def warns():
            return "already reached" in str(cluster.admin("/admin/status", follower)["problems"])
        wait_for("the follower warns", warns)

        self.expect(fetch("POST", follower.url + "/admin/confirm-clock"), 204)
        self.assertFalse(warns())
