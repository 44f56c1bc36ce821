"""A new user's first mistakes get a message that names the next step, and that step works.

`self.store` is a machine that runs `larder server`, and `self.store / NAME` is a path in its working
directory. start() takes the data directory, and returns the banner that the server prints. The store restarts
when it gets its first access key, and then prints a second banner. Exit status 2 means a usage error.
"""
import os
import re
import shlex
import unittest

from access import basic
from command_runner import run_command, run_larder
from harness import ClusterTest, fetch, file_path
from namespaces import NetworkTest
from supervised import ServerTest
from terminals import on_terminal


def advised(refusal):
    """Returns the arguments of the first command that a refusal tells the user to run."""
    return shlex.split(re.search(r"[Rr]un 'larder ([^']*)'", refusal.stderr)[1])


def assert_same_output(test, first, second):
    test.assertEqual(first.stdout, second.stdout)
    test.assertEqual(first.stderr, second.stderr)


class UnknownCommands(unittest.TestCase):
    """Each table maps what the user has typed to the advice."""

    def refusal(self, line):
        """Returns the message for a wrong command line, which must be one line on standard error."""
        finished = run_larder(*line.split(), exit_status=2)
        self.assertEqual(finished.stdout, "")
        self.assertEqual(finished.stderr.count("\n"), 1, finished.stderr)
        return finished.stderr

    def assert_advised_commands(self, advice_by_line):
        for line, advice in advice_by_line.items():
            with self.subTest(line):
                self.assertIn(f"'larder {advice}'", self.refusal(line))

    def test_the_help_has_groups(self):
        # A section is a heading that ends with a colon, and an indented row for each command.
        sections = re.findall(r"(?m)^(\S.*):\n((?:  [a-z].*\n)+)", run_larder("help").stdout)
        groups = {heading: re.findall(r"(?m)^  (\S+)", rows) for heading, rows in sections}

        self.assertEqual(groups["Run a store"], ["init", "server", "config", "status", "console", "top"])
        self.assertIn("put", groups["Store and fetch objects"])
        self.assertGreater(len(groups), 5)

    def test_the_help_for_help_is_the_general_help(self):
        assert_same_output(self, run_larder("help", "help"), run_larder("help"))

    def test_the_words_of_other_programs_are_translated(self):
        self.assert_advised_commands({
            "mb docs": "bucket NAME --create",
            "s3 rb docs": "bucket NAME --remove",
            "s3 ls": "ls s3://BUCKET/",
            "s3api list-buckets": "bucket",
            "cat k": "get KEY",
            "mirror a b": "sync DIR PREFIX/",
            "user add me": "key add NAME",
            "admin user add me": "key add NAME",
            "admin": "status",
            "admin info": "status",
            "admin heal": "scrub --wait",
            "help admin policy": "key policy list",
            "stats": "status",
            "version": "--version",
        })

    def test_a_task_without_a_command_of_its_own_is_explained(self):
        self.assertIn("'larder disk replace DIR'", self.refusal("replace /mnt/disk2"))
        self.assertRegex(self.refusal("erasure"), r"'larder server' .*--erasure .*larder-erasure\(7\)")

    def test_a_verb_before_its_noun_is_translated(self):
        self.assert_advised_commands({
            "add disk /mnt/disk2": "disk add DIR",
            "add-disk": "disk add DIR",
            "remove disk": "disk remove DIR",
            "add machine": "join",
            "add volume": "add-volume HOST:PORT",
            "add user me": "key add NAME",
            "delete bucket docs": "bucket NAME --remove",
            "remove a/b": "rm KEY",
        })

    def test_rebuild_mentions_the_way_of_larder_server(self):
        self.assertIn("If you start 'larder server' yourself, add --store DIR", self.refusal("rebuild"))
        self.assertIn("To name a store, use --store DIR", self.refusal("rebuild data"))
        self.assertIn("For 'larder server', leave out --db", self.refusal("rebuild --db data/index"))

    def test_other_verbs_for_key_are_translated(self):
        self.assert_advised_commands({
            "key create me": "key add NAME",
            "key ls": "key list",
            "key rm me": "key remove NAME",
            "key policy attach readonly me": "key add NAME --update --policy LIST",
            "key add me hush-hush": "key add NAME --import-secret FILE",
        })

    def test_key_does_not_repeat_what_may_be_a_secret_key(self):
        self.assertNotIn("hush", self.refusal("key add me hush-hush"))
        self.assertNotIn("hush", self.refusal("key create me hush-hush"))

    def test_an_unknown_verb_for_key_gets_no_guess(self):
        # "discard" ends the list of the valid verbs.
        self.assertTrue(self.refusal("key xyzzy").endswith("discard; see 'larder key --help'\n"))

    def test_ls_says_that_it_is_always_recursive(self):
        for option in ("--recursive", "-R"):
            refusal = run_larder("ls", "docs/", option, exit_status=2)
            self.assertIn(f"subfolders, so leave out {option}\n", refusal.stderr)

        refusal = run_larder("ls", "--xyzzy", exit_status=2)
        self.assertNotIn("subfolders", refusal.stderr)

    def test_a_typing_error_gets_the_similar_commands(self):
        suggestions_by_word = {
            "stauts": ["status"],
            "STATUS": ["status"],
            "bukcet": ["bucket"],
            "gte": ["get"],
            "rebal": ["rebalance"],
            "sta": ["status", "stat"],
            "hlep": ["help"],
        }
        for word, expected in suggestions_by_word.items():
            with self.subTest(word):
                _, _, after_did_you_mean = self.refusal(word).partition("mean")
                self.assertEqual(re.findall(r"'larder (\S+)'", after_did_you_mean), expected)

    def test_a_word_that_resembles_no_command_gets_no_guess(self):
        for word in ("xyzzy", "x" * 5000, "größe"):
            self.assertTrue(self.refusal(word).endswith(f"'{word}'; see 'larder help'\n"))


class SeparateMaster(ClusterTest):
    def test_rebuild_accepts_the_volumes_as_the_master_does(self):
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        self.expect(store.put("/key", "content"), 201)
        store.master.stop()
        # The volumes are separate arguments here. -v accepts that, but --without does not.
        command = ["rebuild", "-v", *store.names(), "--db", store.path("index"), "-r", 2, "-s", 1]

        refusal = run_larder(*command, "--without", *store.names(), exit_status=2)
        self.assertIn("with commas", refusal.stderr)

        finished = run_larder(*command)
        self.assertRegex(finished.stdout, r"files +2\b")  # It has found the replicas on both volumes.


class OpenStore(ServerTest):
    def setUp(self):
        self.store = self.local_machine(tls=False)  # This is the README's store.
        self.store.start("data")
        (self.store / "note.txt").write_text("x" * 1536)  # This is 1.5K.

    def run_in_top(self, *args, **options):
        """Runs `larder --store data` in the directory that holds the store and note.txt."""
        return run_larder("--store", "data", *args, cwd=self.store.top, **options)

    def follow_advice(self, *args, exit_status):
        """Runs a command that must fail, and then the command that its message advises."""
        refusal = self.run_in_top(*args, exit_status=exit_status)
        self.run_in_top(*advised(refusal))

    def screen(self, *args):
        """Returns the lines on a terminal, after the echo of the empty line that was typed."""
        status, shown = on_terminal(self.store, *args)
        self.assertEqual(status, 0, shown)
        return shown.splitlines()[1:]

    def test_the_advice_for_create_and_delete_as_subcommands_of_bucket_works(self):
        self.follow_advice("bucket", "create", "docs", exit_status=2)
        self.assertRegex(self.run_in_top("bucket", "list").stdout, r"^BUCKET .*\ndocs ")

        self.follow_advice("bucket", "delete", "docs", exit_status=2)
        self.assertNotIn("docs", self.run_in_top("bucket").stdout)

    def test_a_mistyped_bucket_leads_to_the_list_of_buckets(self):
        self.run_in_top("bucket", "docs", "--create")

        refusal = self.run_in_top("bucket", "dosc", exit_status=1)

        self.assertIn("'larder bucket' lists", refusal.stderr)

    def test_list_is_a_subcommand_only_while_no_bucket_has_that_name(self):
        self.run_in_top("bucket", "list", "--remove", exit_status=1)

        self.run_in_top("bucket", "list", "--create")

        settings = self.run_in_top("bucket", "list")
        self.assertIn("Public: ", settings.stdout)

    def test_put_in_the_order_of_cp_stores_nothing_and_gives_advice_that_works(self):
        (self.store / "tree").mkdir()
        (self.store / "tree/leaf").write_text("leaf")

        file_refusal = self.run_in_top("put", "note.txt", "docs/key", exit_status=1)
        directory_refusal = self.run_in_top("put", "tree", "docs/key", exit_status=1)
        self.assertEqual(self.run_in_top("ls").stdout, "")

        self.run_in_top(*advised(file_refusal))
        self.run_in_top(*advised(directory_refusal))
        self.assertEqual(self.run_in_top("ls").stdout, "/docs/key\n/docs/key/leaf\n")

    def test_put_of_a_missing_file_advises_no_other_order(self):
        refusal = self.run_in_top("put", "docs/key", "absent", exit_status=1)

        self.assertNotIn("run 'larder", refusal.stderr)

    def test_put_with_only_a_file_shows_the_usage(self):
        refusal = self.run_in_top("put", "note.txt", exit_status=1)

        self.assertIn("'larder put KEY FILE'", refusal.stderr)

    def test_get_advises_r_only_for_a_folder(self):
        self.run_in_top("put", "docs/key", "note.txt")

        self.assertIn("needs -r", self.run_in_top("get", "docs", exit_status=1).stderr)
        self.assertNotIn("needs -r", self.run_in_top("get", "absent", exit_status=1).stderr)

    def test_the_advice_for_put_into_a_bucket_without_a_slash_works(self):
        self.follow_advice("put", "note.txt", "photos", exit_status=1)
        self.assertEqual(self.run_in_top("ls").stdout, "/photos/note.txt\n")

    def test_get_with_the_file_first_shows_the_right_order(self):
        self.run_in_top("put", "note.txt", "docs/")

        refusal = self.run_in_top("get", "copy.txt", "docs/note.txt", exit_status=1)

        self.assertRegex(refusal.stderr,
                         r"temporary file.*\n.*no local directory docs/\. .*'larder get KEY FILE'")

    def test_get_of_a_missing_key_does_not_blame_the_order(self):
        self.run_in_top("put", "note.txt", "docs/")

        for file in ("copy.txt", "data/copy.txt", "-"):
            refusal = self.run_in_top("get", "docs/absent", file, exit_status=1)
            self.assertNotIn("KEY FILE", refusal.stderr)

    def test_the_server_refuses_a_mount_point_above_one_of_its_directories(self):
        self.store.stop()
        (self.store / "mount/larder").mkdir(parents=True)

        # assert_refused() starts `larder server` with the arguments, and expects the message.
        self.assert_refused(self.store, ["data", "mount/larder", "--replace", "mount"],
                            "Give --replace the same path")
        self.assert_refused(self.store, ["data", "mount/larder", "mount"], "Give separate directories")

    def test_a_terminal_gets_headings_if_there_are_several_columns(self):
        self.run_in_top("put", "note.txt", "docs/")
        headings_by_options = {
            "-l": "STATE GENERATION MD5 COPIES SIZE DATE TIME KEY",
            "-s": "SIZE DATE TIME KEY",
            "--versions -l": "ID STATE MD5 SIZE DATE TIME KEY",
        }

        for options, expected in headings_by_options.items():
            with self.subTest(options):
                headings, row = self.screen("ls", *options.split())
                self.assertEqual(headings.split(), expected.split())
                self.assertEqual(len(row.split()), len(expected.split()))
                self.assertEqual(headings.index("KEY"), row.index("/docs/note.txt"))
        self.assertEqual(self.screen("ls"), ["/docs/note.txt"])

    def test_a_script_gets_no_headings(self):
        self.run_in_top("put", "note.txt", "docs/")

        finished = self.run_in_top("ls", "-l")

        # The only line has the state, the generation, the MD5, the number of replicas and the key.
        self.assertRegex(finished.stdout, r"^live {5}[ \d]{13} \w{32}  1  /docs/note.txt\n\Z")

    def test_h_gives_sizes_a_unit_except_in_json(self):
        self.run_in_top("put", "note.txt", "docs/")

        for options in (["-lh"], ["-h", "docs/"], ["--versions", "-h"]):
            self.assertRegex(self.run_in_top("ls", *options).stdout, r"^.* 1\.5K .* /docs/note.txt\n\Z")
        self.assertRegex(self.run_in_top("ls", "-h", "--json").stdout, r'"size": ?1536')

    def test_h_alone_asks_for_help(self):
        for command, option in ("ls", "-h"), ("du", "-h"):
            assert_same_output(self, self.run_in_top(command, option), self.run_in_top(command, "--help"))

    def test_an_empty_listing_is_explained_on_a_terminal(self):
        self.run_in_top("bucket", "docs", "--create")

        self.assertEqual(self.screen("ls", "docs/"), ["No key begins with /docs/."])
        for mistyped in ("dosc", "dosc/2030/", "s3://dosc"):
            first_line = self.screen("ls", "-l", mistyped)[0]
            self.assertIn("there is no bucket 'dosc'", first_line)

    def test_an_empty_listing_is_not_explained_to_a_script(self):
        self.run_in_top("bucket", "docs", "--create")

        self.assertEqual(self.run_in_top("ls", "dosc").output, "")
        self.assertEqual(self.run_in_top("ls", "docs/").output, "")

    def test_rebuild_refuses_a_running_store(self):
        refusal = self.run_in_top("rebuild", exit_status=1)

        self.assertIn("Stop it, and run this command again", refusal.stderr)

    def test_only_a_url_without_a_key_is_told_how_to_list(self):
        without_key = self.expect(self.store.request("GET", "/"), 400)
        self.assertIn(b"GET /?list", without_key.body)

        with_invalid_key = self.expect(self.store.request("GET", "/%00"), 400)
        self.assertIn(b"invalid key", with_invalid_key.body)

    def test_only_the_local_store_is_called_open(self):
        """The local store has no access keys, but LARDER_MASTER names another address, where nothing runs."""
        other = self.local_machine()
        variables = {"LARDER_STORE": str(self.store.home), "LARDER_MASTER": f"{other.host}:{other.port}"}
        refusal = run_larder("key", "list", variables=variables, exit_status=2)
        self.assertIn("Set LARDER_ACCESS_KEY", refusal.stderr)

    def test_policies_need_a_first_access_key(self):
        self.follow_advice("key", "policy", "list", exit_status=2)
        self.store.await_banner(count=2)
        self.store.catch_up()

        # The command now gets as far as reading the policy.
        refusal = self.run_in_top("key", "policy", "set", "mine", "note.txt", exit_status=1)
        self.assertEqual(refusal.stderr.split(": ")[:3], ["larder", "key", "the policy is not valid JSON"])


class DefaultPorts(NetworkTest):
    """Each machine has its own network namespace, so the master can use port 3000, and the console port 3080.
    With --listen 0.0.0.0, a new store gets TLS and an access key."""

    def setUp(self):
        super().setUp()
        self.store = self.host()

    def run_on_machine(self, *args, prefix=None, variables=None, **options):
        """Runs a command without --store on the store's machine, which has no configuration files."""
        variables = {"LARDER_CONFIG_DIR": str(self.store / "etc"), **(variables or {})}
        return run_larder(*args, prefix=prefix or self.store.prefix, variables=variables, **options)

    def start_open_store(self, *options):
        """Starts a store that has no access keys, and listens only on its own machine."""
        self.store.launch("data", *options)
        self.store.await_banner()

    def start_secured_store(self, directory="data"):
        """Starts a store with TLS and an access key, and returns its banner."""
        return self.store.start(directory, "--listen", "0.0.0.0")

    def test_key_finds_no_store_on_another_machine_or_if_it_is_directed_elsewhere(self):
        self.start_open_store()
        add_key = ("key", "add", "me")

        self.run_on_machine(*add_key, prefix=self.host("other").prefix, exit_status=2)
        self.run_on_machine(*add_key, variables={"LARDER_CONFIG_DIR": ""}, exit_status=2)
        self.run_on_machine(*add_key, variables={"LARDER_MASTER": "127.0.0.1:4000"}, exit_status=2)
        self.run_on_machine(*add_key, variables={"LARDER_PROXY": "127.0.0.1:4000"}, exit_status=2)

        self.assertIsNone(self.store.account())

    def test_key_finds_the_store_on_the_default_port(self):
        self.start_open_store()

        added = self.run_on_machine("key", "add", "me")

        _name, secret_key = self.store.account()
        self.assertIn(f"Secret key:   {secret_key}\n", added.stdout)
        self.assertIn(f"the option --store {self.store.home}.", added.stderr)

        # It still finds the store once that requires credentials.
        self.store.await_banner(count=2)
        self.assertIn("\nme ", self.run_on_machine("key", "list").stdout)

    def test_a_command_without_credentials_is_told_about_the_store_option_if_that_would_help(self):
        self.start_open_store()
        self.run_on_machine("key", "add", "me")
        self.store.await_banner(count=2)

        refusal = self.run_on_machine("ls", exit_status=1)
        self.assertRegex(refusal.stderr, f"401.*add --store {self.store.home},")

        refusal = self.run_on_machine("ls", "-m", "127.0.0.1:3000", exit_status=1)
        self.assertNotIn("--store", refusal.stderr)

        # An access key would take precedence over the secret that --store provides.
        mistyped = {"LARDER_ACCESS_KEY": "me", "LARDER_SECRET_KEY": "mistyped"}
        refusal = self.run_on_machine("ls", variables=mistyped, exit_status=1)
        self.assertNotIn("--store", refusal.stderr)

    def test_key_ignores_the_files_of_another_user(self):
        self.start_open_store()
        another_user = 1

        for path in (self.store.home, self.store.home / "client.conf"):
            os.chown(path, uid=another_user, gid=-1)
            refusal = self.run_on_machine("key", "add", "me", exit_status=2)
            self.assertIn("--store DIR", refusal.stderr)
            os.chown(path, uid=os.getuid(), gid=-1)

        self.run_on_machine("key", "add", "me")

    def test_key_ignores_a_store_on_another_port(self):
        self.start_open_store("--port", 4000)

        refusal = self.run_on_machine("key", "add", "me", exit_status=2)

        self.assertIn("--store DIR", refusal.stderr)

    def test_the_banner_says_how_to_sign_in(self):
        banner = self.start_secured_store()
        command = re.search(r"To sign in .*\n.*first two words.*\n  (grep .*)\n", banner)[1]
        name, secret = run_command("sh", "-c", command).stdout.split()[:2]

        # The banner does not reveal the secret key, but its command prints one that works.
        self.assertNotIn(secret, banner)
        self.run_on_machine("ls", "-m", self.store.url, "--tls-ca", self.store.settings["tls-ca"],
                            variables={"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret})

    def run_with_store_option(self, *args, **options):
        return self.run_on_machine("--store", self.store.home, *args, **options)

    def test_the_store_option_provides_the_secret_for_the_stores_own_address(self):
        self.start_secured_store()

        self.run_with_store_option("put", "-m", self.store.url, "key", __file__)
        self.run_with_store_option("-m", self.store.url, "confirm-clock")
        access_keys = self.run_with_store_option("key", "list", "-m", self.store.url)

        self.assertIn("\nadmin ", access_keys.stdout)

    def test_an_access_key_takes_precedence_over_the_stores_secret(self):
        self.start_secured_store()
        self.store.run_larder("put", "key", __file__)
        added = self.store.run_larder("key", "add", "reader", "--permissions", "read")
        secret_key = re.search(r"Secret key: +(\S+)", added.stdout)[1]
        as_reader = {"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": secret_key}

        for command in (["rm", "key"], ["key", "list"]):
            refusal = self.run_with_store_option(*command, "-m", self.store.url, variables=as_reader,
                                                 exit_status=1)
            self.assertIn("403", refusal.stderr)

    def test_the_store_option_provides_nothing_for_another_address(self):
        """Any address that the store does not list may belong to another store."""
        self.start_secured_store()
        unlisted = "https://localhost:3000"

        refusal = self.run_with_store_option("ls", "-m", unlisted, exit_status=1)
        self.assertIn(f"apply only to {self.store.url}", refusal.stderr)

        refusal = self.run_with_store_option("ls", "-m", unlisted, "--tls-ca", self.store.settings["tls-ca"],
                                             exit_status=1)
        self.assertIn("401", refusal.stderr)

    def test_the_stores_secret_is_not_sent_through_a_proxy(self):
        self.start_secured_store()
        variables = {
            "LARDER_STORE": str(self.store.home),
            "LARDER_TLS_CA": self.store.settings["tls-ca"],
            "LARDER_PROXY": "127.0.0.1:4000",
        }

        refusal = self.run_on_machine("key", "list", "-m", self.store.url, variables=variables, exit_status=2)

        # Without credentials, `key` refuses to send any request.
        self.assertIn("Set LARDER_ACCESS_KEY", refusal.stderr)

    def test_the_advice_for_another_address_does_not_lead_to_the_local_store(self):
        self.start_secured_store()
        variables = {
            "LARDER_STORE": str(self.store.home),
            "LARDER_TLS_CA": self.store.settings["tls-ca"],
            "LARDER_MASTER": "https://localhost:3000",
            "LARDER_SECRET_FILE": self.store.settings["secret"],
        }

        added = self.run_on_machine("key", "add", "me", "--bucket", "absent", variables=variables)

        self.assertIn("'larder bucket NAME --create'", added.stderr)  # The advised command has no --store.

    def test_the_consoles_port_is_recognized(self):
        self.start_secured_store()
        ca = ("--tls-ca", self.store.settings["tls-ca"])
        console_url = self.store.url.replace(":3000", ":3080")

        for command in (["ls"], ["status"], ["get", "key"], ["put", "key", __file__]):
            refusal = self.run_on_machine(*command, *ca, "-m", console_url, exit_status=1)
            self.assertIn("that is the console's port", refusal.stderr, command)

        # The master's refusal of a command without credentials is not mistaken for the console.
        refusal = self.run_on_machine("ls", *ca, "-m", self.store.url, exit_status=1)
        self.assertNotIn("console", refusal.stderr)

    def test_the_ca_of_an_earlier_store_is_recognized(self):
        self.start_secured_store(directory="earlier")
        earlier_ca = {"LARDER_TLS_CA": self.store.settings["tls-ca"]}
        self.store.stop()
        self.start_secured_store(directory="data")

        refusal = self.run_on_machine("ls", "-m", self.store.url, variables=earlier_ca, exit_status=1)

        self.assertRegex(refusal.stderr,
                         r"another store responds.*--token and --replace.*set LARDER_TLS_CA or --tls-ca")

    def test_an_error_of_get_has_no_signature(self):
        self.start_secured_store()
        self.store.run_larder("put", "key", data=b"content")
        login = basic(":".join(self.store.account()))
        redirect = fetch("GET", self.store.url + "/key", headers=login, follow=False)
        # The redirect to the volume server has a signature in its query. Without the file, that URL fails.
        self.assertIn("?", self.expect(redirect, 302).headers["location"])
        os.remove(f"{self.store.home}/volume{file_path('/key')}")

        refusal = self.store.run_larder("get", "key", exit_status=1)
        self.assertIn(file_path("/key"), refusal.stderr)
        self.assertNotIn("?", refusal.output)


if __name__ == "__main__":
    unittest.main()
