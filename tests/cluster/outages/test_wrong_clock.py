"""A wrong clock may delay expiry, but never destroys data, ends a lock, reorders writes or reuses an ID.

A Clock is a fake system clock for the servers under apply_to(). shift() sets how many seconds it is ahead of
the real one. A master that distrusts its clock says so in its status, until the clock is right again or
`larder confirm-clock` confirms it.

In OneMaster, the bucket has object lock. put() stores a version of `self.object_key`, and returns its ID.
is_locked() asserts that a version cannot be deleted, and listed() returns a field of each version, newest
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

# These are default retentions of a bucket.
ONE_YEAR = configuration("<Mode>COMPLIANCE</Mode><Years>1</Years>")
ONE_DAY = configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>")
# Current versions expire after 30 days, and noncurrent versions after one day.
EXPIRY = rule(days(30) + noncurrent(NoncurrentDays=1))
FAR_FUTURE = "2140-01-01T00:00:00Z"


class OneMaster(LockTest, LifecycleTest):
    def start_store(self, clock_shift=0, volume_shares_clock=True):
        """Starts `self.cluster`, whose master uses `self.clock`, and creates the bucket."""
        self.cluster = self.new_cluster(**with_endpoint(volumes=1), start=False)
        self.clock = Clock(self.cluster.path("clock"))
        self.clock.shift(clock_shift)
        self.clock.apply_to(self.cluster.master)
        if volume_shares_clock:
            self.clock.apply_to(*self.cluster.volumes)

        self.cluster.volumes[0].start()
        self.cluster.start_master()
        self.use_new_bucket(self.cluster.master)

    def restart_master(self, clock_shift):
        self.cluster.master.stop()
        self.clock.shift(clock_shift)
        with racing():  # A wrong clock must do no harm from the first moment on.
            self.cluster.start_master()

    def clock_warning(self):
        problems = map(str, self.cluster.admin("/admin/status")["problems"])
        return " ".join(problem for problem in problems if "clock" in problem)

    def wait_warning(self, pattern):
        wait_for("a warning like %r" % pattern, lambda: re.search(pattern, self.clock_warning()))

    def wait_trusted(self):
        wait_for("the warning ends", lambda: not self.clock_warning())

    def run_lifecycle_pass(self):
        """Returns after a lifecycle pass that began later than this call. Each change of the rules starts
        a pass, but the first pass that ends may have been in progress already."""
        master = self.cluster.master
        for _ in range(2):
            passes = master.log_text().count("event=pass ")
            changing_rule = rule(days(1000 + passes), "other")  # No object has the prefix "other".
            self.set_rules(EXPIRY, changing_rule)
            wait_for_log(master, "event=pass ", count=passes + 1)

    def assert_kept(self, version):
        """Checks that the version survives lifecycle rules, a deletion and a weaker retention."""
        self.run_lifecycle_pass()
        self.is_locked(version)
        self.assert_denied(self.put_retention("GOVERNANCE", FAR_FUTURE, versionId=version))
        current = self.ok(self.s3.get(self.object_key))
        self.assertEqual(current.headers["x-amz-version-id"], version)

    def put_locked_version(self, default_retention):
        """Sets the bucket's default retention, which also applies to later uploads, and stores a version."""
        self.ok(self.s3.put(self.bucket, default_retention, object_lock=""))
        return self.put()

    def assert_upload_needs_the_clock(self):
        refusal = self.expect(self.s3.put(self.object_key, b"value"), 503)
        self.assertIn("set the clock", text(refusal, "Message"))

    def lose_index(self):
        self.cluster.master.stop()
        shutil.rmtree(self.cluster.path("index"))

    def run_with_clock(self, *arguments):
        """Runs `larder` with the same wrong clock as the master."""
        return run_larder(*arguments, variables=self.clock.environment())

    def rebuild_index(self, clock_shift):
        self.lose_index()
        self.clock.shift(clock_shift)
        self.run_with_clock("rebuild", "--db", self.cluster.path("index"), "--replicas", "1",
                            "--volumes", self.cluster.names()[0])
        with racing():  # A wrong clock must do no harm from the first moment on.
            self.cluster.start_master()

    def test_a_jump_ahead_destroys_nothing_and_leaves_no_trace(self):
        self.start_store()
        version = self.put_locked_version(ONE_YEAR)

        # The retention would have ended, but the master does not believe the jump, even after a restart.
        self.clock.shift(5 * YEAR)
        self.wait_warning("jumped ahead.*confirm-clock")
        self.assert_kept(version)

        self.restart_master(clock_shift=5 * YEAR)
        self.assert_kept(version)

        # Once the clock is right again, a new version does not get a time in the future.
        self.clock.shift(0)
        self.wait_trusted()
        self.put()
        newest_time = self.listed("Version/LastModified")[0]
        self.assertLess(seconds_of(newest_time), time.time() + 60)

    def test_ordinary_downtime_counts_and_a_long_one_needs_confirming(self):
        self.start_store()
        short = self.put_locked_version(ONE_DAY)
        long = self.put_locked_version(ONE_YEAR)

        # Two days of downtime are plausible, so the one-day retention has ended.
        self.restart_master(clock_shift=2 * DAY)
        self.assertEqual(self.clock_warning(), "")
        self.expect(self.s3.delete(self.object_key, versionId=short), 204)

        # Two years are not, so the other version stays locked.
        self.restart_master(clock_shift=2 * YEAR)
        self.assert_kept(long)

        # The manual's procedure confirms the time, and the confirmation survives a crash.
        procedures.run(self.cluster, "tools/manual/larder-recovery.7.md",
                       "The master does not trust its clock")
        self.cluster.run_larder("status", exit_status=0)
        self.cluster.master.kill()
        self.cluster.start_master()
        self.assertEqual(self.clock_warning(), "")
        self.expect(self.s3.delete(self.object_key, versionId=long), 204)

    def test_a_version_written_under_a_slow_clock_stays_locked_and_newest(self):
        self.start_store()
        first = self.put_locked_version(ONE_YEAR)

        self.restart_master(clock_shift=-400 * DAY)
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

    def test_an_object_written_under_an_unset_clock_does_not_expire(self):
        self.start_store(clock_shift=DAY - time.time())  # The clock shows 2 January 1970.
        self.wait_warning("1970")

        # An upload works unless it needs a default retention, and such a time cannot be confirmed.
        self.put()
        self.ok(self.s3.put(self.bucket, ONE_YEAR, object_lock=""))
        self.assert_upload_needs_the_clock()
        self.cluster.run_larder("confirm-clock", exit_status=1)

        # The object that was written in "1970" does not expire once the clock is set.
        self.clock.shift(0)
        self.wait_trusted()
        self.run_lifecycle_pass()
        self.assert_object(self.object_key, b"value")

        # The default retention now works.
        version = self.put()
        self.is_locked(version)

    def test_an_open_upload_is_not_abandoned(self):
        self.start_store()
        upload = self.begin_multipart(self.object_key, [b"part"])
        self.set_rules(rule("<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>"
                            "</AbortIncompleteMultipartUpload>"))

        self.restart_master(clock_shift=YEAR)
        # Wait for a lifecycle pass that ends after the master has noticed the jump.
        wait_for_log(self.cluster.master, re.compile("clock-distrusted.*event=pass ", re.DOTALL))

        listing = self.ok(self.s3.get(self.bucket, uploads=""))
        self.assertEqual(texts(listing, "Upload/UploadId"), [upload])

    def test_the_volumes_contradict_a_rebuilt_index(self):
        self.start_store(volume_shares_clock=False)
        version = self.put_locked_version(ONE_YEAR)

        self.rebuild_index(clock_shift=5 * YEAR)
        self.assert_kept(version)

        # Even a confirmation does not help while the volume servers' clocks, which are right, disagree.
        self.cluster.run_larder("confirm-clock")
        self.wait_warning("volume servers' clocks")
        self.assert_kept(version)

    def test_a_restore_under_a_fast_clock_ends_no_lock(self):
        self.start_store()
        version = self.put_locked_version(ONE_YEAR)
        self.run_with_clock("backup", "--master", self.cluster.url, self.cluster.path("backup"))

        self.lose_index()
        self.clock.shift(10 * YEAR)
        self.run_with_clock("restore", self.cluster.path("backup"), "--db", self.cluster.path("index"))
        self.cluster.start_master(ready=False)
        self.run_with_clock("verify", "--repair", "--master", self.cluster.url)

        self.assert_kept(version)

    def test_a_rebuild_does_not_believe_objects_from_the_future(self):
        self.start_store()
        version = self.put_locked_version(ONE_YEAR)

        for shift in 5 * YEAR, 10 * YEAR:
            self.clock.shift(shift)
            self.ok(self.s3.put(self.bucket + "/%d" % shift, b"value"))

        self.rebuild_index(clock_shift=10 * YEAR)
        self.assert_kept(version)

    def test_a_rebuild_under_a_slow_clock_keeps_the_versions_in_order(self):
        self.start_store()
        self.put()

        self.rebuild_index(clock_shift=-10 * YEAR)
        self.wait_warning("already reached")
        self.put()
        newer, older = self.listed("Version/LastModified")
        self.assertGreaterEqual(newer, older)

    def test_an_empty_store_follows_its_clock(self):
        self.cluster = self.new_cluster(volumes=1, start=False)
        clock = Clock(self.cluster.path("clock"))
        clock.apply_to(*self.cluster.servers())
        clock.shift(YEAR)
        self.cluster.volumes[0].start()
        self.cluster.start_master()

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
