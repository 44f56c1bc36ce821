"""Settings work as people type them, or get a message that names the cause.

"data" is the directory of the store's disk. run() waits for `larder server` to exit, and returns its output.
"""
from supervised import ServerTest


class TypedSettings(ServerTest):
    def setUp(self):
        self.store = self.local_machine()

    def write_config(self, *lines):
        """Returns the options that name the file."""
        (self.store / "typed.conf").write_text("".join(line + "\n" for line in lines))
        return ["--config", "typed.conf"]

    def test_a_percentage_with_a_fraction_and_long_periods_are_accepted(self):
        config = self.write_config("reserve = 0.5%", "scrub-days = 2w", "audit-days = 1y")

        self.store.start("data", *config)

        # The reserve is the free space that objects may not use.
        volume = self.store.volumes()[0]
        reserve = volume["free"] - volume["usable"]
        self.assertAlmostEqual(reserve / volume["total"], 0.005, delta=0.0003)

    def test_commands_accept_a_rate_and_a_period_with_units(self):
        self.store.start("data")

        self.store.run_larder("verify", "--rate", "50MB/s", exit_status=0)
        self.store.run_larder("top", "--minutes", "1h", exit_status=0)

    def test_a_number_that_probably_lacks_its_unit_gets_a_warning(self):
        suspicious = ["abandon-after = 7", "reserve = 5"]
        # The default of grace is in seconds, and 0 needs no unit.
        plausible = ["grace = 7", "erasure-pause = 0", "down-after = 7s"]

        output = self.store.run("data", "--setup-only", *self.write_config(*suspicious, *plausible))

        self.assertRegex(output, "abandon-after: warning: '7' means 7 seconds.* 7d\n")
        self.assertIn("'5' means 5 bytes", output)
        self.assertEqual(output.count("Add a unit"), len(suspicious))

    def test_a_tilde_creates_no_directory(self):
        cases = {"in a file": self.write_config("dir = data, ~/store"),
                 "in an option": ["--dir=~/store"],
                 "as an argument": ["~/store"]}
        for case, args in cases.items():
            with self.subTest(case):
                self.assert_refused(self.store, args, "'~/store' begins with ~", status=2)

    def test_other_words_of_the_shell_create_no_directory(self):
        for path in "~ann/store", "$HOME/store", "${STATE}":
            with self.subTest(path):
                config = self.write_config("dir = " + path)
                self.assert_refused(self.store, config, "only a shell expands", status=2)

    def test_an_existing_store_below_a_tilde_still_opens(self):
        self.store.run("--setup-only", "./~/store")
        self.store.home = self.store / "~/store"  # run_larder() passes this directory as --store.

        self.store.launch(*self.write_config("dir = ~/store"))
        self.store.await_output(f"'{self.store.home}' status\n")  # The banner names this command.
        self.store.run_larder("put", "kept", data=b"content")
