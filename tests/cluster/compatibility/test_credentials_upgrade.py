"""An upgrade deletes and revives no access key whose line was written by hand, and names doubtful lines.

The mirror is the file security/credentials, to which `larder server` writes the stored access keys. The store
imports edits of that file, and then writes it again with a new "#revision=" line. VARIABLES sets the root
access key to ROOT, which is a pair of a name and a secret key.
"""

from access import basic
from command_runner import run_larder
from fixtures import Fixture
from harness import fetch
from store_secrets import ROOT, VARIABLES
from supervised import ServerTest
from waiting import wait_for

# A mark is a comment with a meaning, such as "#root-user". The first of these releases ignored the comments
# of LINES, and the second guessed that they were marks.
BEFORE_MARKS = "4fd1e56f"
WITH_GUESSES = "dd3da6e7"
ROOT_NAME, ROOT_PASSWORD = ROOT
# Ann's comment only resembles a mark. Ben's counts as a mistyped mark, which disables the access key. Cat has
# both a prefix and a policy, which `larder status` warns about. Dan's line is ordinary.
LINES = """ann secret read /photos/ # root-user
ben secret read /photos/ # team groups=ops
cat secret read /photos/ #+iam policies=readonly
dan secret read /photos/
"""


class HandWrittenLines(ServerTest):
    def upgrade_from(self, release, *commands, name="hand-written-keys"):
        """Starts a store in which the release has stored LINES, and run `larder key` with each command."""
        fixture = Fixture(self, release, name)
        self.store = self.local_machine()
        store = self.store
        self.mirror = store / "a/security/credentials"
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", env=VARIABLES)
            self.fill(store, {"/photos/a": b"a", "/payroll/a": b"a"})
            store.stop()

            self.edit_mirror("#revision=", LINES + "#revision=")
            before = self.mirror_revision()
            store.start("a")
            wait_for("the lines are stored", lambda: self.mirror_revision() != before, every=0.1,
                     ignoring=OSError)
            for command in commands:
                run_larder("key", *command.split(), "--store", store / "a", programs=fixture.programs)
        fixture.load(store)

        store.start("a", env=VARIABLES)
        store.run_larder("confirm-clock")  # The status would warn that the store has been off for long.

    def mirror_revision(self):
        return self.mirror.read_text().partition("#revision=")[2]

    def edit_mirror(self, old, new):
        text = self.mirror.read_text()
        self.assertIn(old, text)

        draft = self.mirror.with_name("draft")
        draft.touch(0o600)
        draft.write_text(text.replace(old, new))
        draft.rename(self.mirror)

    def read_status(self, name, key="/photos/a", secret="secret"):
        """Returns the HTTP status of a read with this access key."""
        return fetch("GET", self.store.url + key + "?relay", headers=basic(f"{name}:{secret}")).status

    def assert_only_ben_is_disabled_and_doubts_are_reported(self):
        self.assertEqual(self.read_status("ann"), 200)
        self.assertEqual(self.read_status("ben"), 403)
        self.assertEqual(self.read_status("cat"), 200)

        status = " ".join(self.store.run_larder("status").stdout.split())  # This joins wrapped lines.
        self.assertIn("reword the comment, in the line of 'ben'", status)
        self.assertIn("policies=LIST' in the line of 'cat'", status)

    def test_doubtful_lines_from_a_release_without_marks_are_reported_and_can_be_edited(self):
        self.upgrade_from(BEFORE_MARKS)
        self.assert_only_ben_is_disabled_and_doubts_are_reported()

        self.store.stop()

        # An edit rewords Ben's comment, and gives Dan a policy that would cover all buckets. Afterwards, Ben
        # can read, and Dan is still limited to his prefix.
        self.edit_mirror("# team groups=ops", "# of the operations team")
        self.edit_mirror("dan secret read /photos/", "dan secret read /photos/ #+iam policies=readonly")
        self.store.start("a", env=VARIABLES)

        self.store.await_output("differed from the store's access keys in 'dan'")
        for name in "ann", "ben", "dan":
            self.assertEqual(self.read_status(name), 200, name)
        self.assertEqual(self.read_status("dan", "/payroll/a"), 403)
        self.assertNotIn("'ben'", self.store.run_larder("status").output)
        self.assertNotIn("has not changed 'dan'", self.store.logs())

    def test_doubtful_lines_from_a_release_that_guessed_marks_are_reported(self):
        self.upgrade_from(WITH_GUESSES)
        self.assert_only_ben_is_disabled_and_doubts_are_reported()

    def test_a_guessed_mark_that_was_written_to_the_mirror_deletes_nothing(self):
        # The update makes the earlier release rewrite Ann's comment as the mark of the root access key.
        self.upgrade_from(WITH_GUESSES, "add ann --update --expires 2999-01-01", name="guessed-mark")

        self.assertRegex(self.mirror.read_text(), "(?m)^ann .* #root-user$")
        self.assertEqual(self.read_status("ann"), 200)
        self.assertIn("reword the comment", self.store.logs())

    def test_a_revoked_root_password_stays_revoked(self):
        self.upgrade_from(BEFORE_MARKS)
        self.store.run_larder("key", "add", ROOT_NAME, "--rotate")
        wait_for("the mirror has the new secret key", lambda: self.store.account() != ROOT, ignoring=OSError)
        _, rotated = self.store.account()
        self.store.stop()

        # The revoked password returns to the mirror, with another spelling of the mark.
        self.edit_mirror(rotated + " admin #+keys #root-user", ROOT_PASSWORD + " admin #+keys # Root-User")
        self.store.start("a", env=VARIABLES)

        self.assertEqual(self.read_status(ROOT_NAME, secret=ROOT_PASSWORD), 403)
        self.assertEqual(self.read_status(ROOT_NAME, secret=rotated), 200)

    def test_a_start_says_that_it_lifts_the_limits_of_the_root_key(self):
        self.upgrade_from(WITH_GUESSES)
        self.store.run_larder("key", "add", ROOT_NAME, "--update", "--expires", "1d")
        self.store.stop()

        output = self.store.start("a", env=VARIABLES)

        self.assertIn("the root access key had limits", output)
