"""A new user's first mistakes get a message that names the next step, and that step works.

`self.store` is a machine that runs `larder server`, and `self.store / NAME` is a path in its working
directory. start() takes the data directory, and returns the banner that the server prints. The store restarts
when it gets its first access key, and await_banner(2) waits for that. Exit status 2 means a usage error.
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


def streams(finished):
    return finished.stdout, finished.stderr


class UnknownCommands(unittest.TestCase):
    def refusal(self, line):
        """Returns the message for a wrong command line, which must be one line on standard error."""
        finished = run_larder(*line.split(), exit_status=2)
        self.assertEqual((finished.stdout, finished.stderr.count("\n")), ("", 1))
        return finished.stderr

    def test_the_help_has_groups(self):
        sections = re.findall(r"(?m)^(\S.*):\n((?:  [a-z].*\n)+)", run_larder("help").stdout)
        groups = {heading: re.findall(r"(?m)^  (\S+)", rows) for heading, rows in sections}

        self.assertEqual(groups["Run a store"], ["init", "server", "config", "status", "console", "top"])
        self.assertIn("put", groups["Store and fetch objects"])
        self.assertGreater(len(groups), 5)
        self.assertEqual(streams(run_larder("help", "help")), streams(run_larder("help")))

    def test_the_words_of_other_programs(self):
        for line, advice in {
                "mb docs": "bucket NAME --create", "s3 rb docs": "bucket NAME --remove", "cat k": "get KEY",
                "user add me": "key add NAME", "admin user add me": "key add NAME", "admin info": "status",
                "version": "--version", "mirror a b": "sync DIR PREFIX/", "admin heal": "scrub --wait",
                "s3api list-buckets": "bucket", "stats": "status", "s3 ls": "ls s3://BUCKET/",
                "admin": "status", "help admin policy": "key policy list"}.items():
            self.assertIn(f"'larder {advice}'", self.refusal(line))

    def test_tasks_that_have_no_command(self):
        self.assertIn("'larder disk replace DIR'", self.refusal("replace /mnt/disk2"))
        self.assertRegex(self.refusal("erasure"), r"'larder server' .*--erasure .*larder-erasure\(7\)")

    def test_a_verb_before_its_noun(self):
        for line, advice in {"add disk /mnt/disk2": "disk add DIR", "add-disk": "disk add DIR",
                             "remove disk": "disk remove DIR", "add machine": "join",
                             "add volume": "add-volume HOST:PORT", "add user me": "key add NAME",
                             "delete bucket docs": "bucket NAME --remove", "remove a/b": "rm KEY"}.items():
            self.assertIn(f"'larder {advice}'", self.refusal(line))

    def test_rebuild_mentions_the_way_of_larder_server(self):
        for line, advice in {"rebuild": "If you start 'larder server' yourself, add --store DIR",
                             "rebuild data": "To name a store, use --store DIR",
                             "rebuild --db data/index": "For 'larder server', leave out --db"}.items():
            self.assertIn(advice, self.refusal(line))

    def test_the_verbs_of_key(self):
        for line, advice in {"create me": "add NAME", "ls": "list", "rm me": "remove NAME",
                             "policy attach readonly me": "add NAME --update --policy LIST",
                             "add me hush-hush": "add NAME --import-secret FILE"}.items():
            self.assertIn(f"'larder key {advice}'", self.refusal("key " + line))
        # The message must not repeat what may be a secret key.
        for line in ("key add me hush-hush", "key create me hush-hush"):
            self.assertNotIn("hush", self.refusal(line))
        self.assertTrue(self.refusal("key xyzzy").endswith("discard; see 'larder key --help'\n"))

    def test_ls_is_always_recursive(self):
        for option in ("--recursive", "-R"):
            refusal = run_larder("ls", "docs/", option, exit_status=2)
            self.assertIn(f"subfolders, so leave out {option}\n", refusal.stderr)
        self.assertNotIn("subfolders", run_larder("ls", "--xyzzy", exit_status=2).stderr)

    def test_typing_errors(self):
        for word, names in {"stauts": ["status"], "STATUS": ["status"], "bukcet": ["bucket"], "gte": ["get"],
                            "rebal": ["rebalance"], "sta": ["status", "stat"], "hlep": ["help"]}.items():
            self.assertEqual(re.findall(r"'larder (\S+)'", self.refusal(word).partition("mean")[2]), names)
        for word in ("xyzzy", "x" * 5000, "größe"):
            self.assertTrue(self.refusal(word).endswith(f"'{word}'; see 'larder help'\n"))


class SeparateMaster(ClusterTest):
    def test_rebuild_accepts_the_volumes_as_the_master_does(self):
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        self.expect(store.put("/key", "content"), 201)
        store.master.stop()
        # The volumes are separate arguments here. -v accepts that, but --without does not.
        command = ["rebuild", "-v", *store.names(), "--db", store.path("index"), "-r", 2, "-s", 1]

        self.assertIn("with commas", run_larder(*command, "--without", *store.names(), exit_status=2).stderr)
        self.assertRegex(run_larder(*command).stdout, r"files +2\b")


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

    def test_bucket_subcommands(self):
        self.follow_advice("bucket", "create", "docs", exit_status=2)
        self.assertRegex(self.run_in_top("bucket", "list").stdout, r"^BUCKET .*\ndocs ")
        self.assertIn("'larder bucket' lists", self.run_in_top("bucket", "dosc", exit_status=1).stderr)

        # "list" is a subcommand only as long as no bucket has that name.
        self.run_in_top("bucket", "list", "--remove", exit_status=1)
        self.run_in_top("bucket", "list", "--create")
        self.assertIn("Public: ", self.run_in_top("bucket", "list").stdout)

        self.follow_advice("bucket", "delete", "docs", exit_status=2)
        self.assertNotIn("docs", self.run_in_top("bucket").stdout)

    def test_put_in_the_order_of_cp(self):
        (self.store / "tree").mkdir()
        (self.store / "tree/leaf").write_text("leaf")

        refusals = [self.run_in_top("put", source, "docs/key", exit_status=1)
                    for source in ("note.txt", "tree")]
        self.assertEqual(self.run_in_top("ls").stdout, "")
        for refusal in refusals:
            self.run_in_top(*advised(refusal))
        self.assertEqual(self.run_in_top("ls").stdout, "/docs/key\n/docs/key/leaf\n")

        # Other mistakes get other advice.
        self.assertNotIn("run 'larder", self.run_in_top("put", "docs/key", "absent", exit_status=1).stderr)
        self.assertIn("'larder put KEY FILE'", self.run_in_top("put", "note.txt", exit_status=1).stderr)
        self.assertIn("needs -r", self.run_in_top("get", "docs", exit_status=1).stderr)
        self.assertNotIn("needs -r", self.run_in_top("get", "absent", exit_status=1).stderr)

    def test_put_into_a_bucket_without_a_slash(self):
        self.follow_advice("put", "note.txt", "photos", exit_status=1)
        self.assertEqual(self.run_in_top("ls").stdout, "/photos/note.txt\n")

    def test_get_with_the_file_first(self):
        self.run_in_top("put", "note.txt", "docs/")
        refusal = self.run_in_top("get", "copy.txt", "docs/note.txt", exit_status=1)
        self.assertRegex(refusal.stderr,
                         r"temporary file.*\n.*no local directory docs/\. .*'larder get KEY FILE'")
        for file in ("copy.txt", "data/copy.txt", "-"):
            self.assertNotIn("KEY FILE", self.run_in_top("get", "docs/absent", file, exit_status=1).stderr)

    def test_replace_with_a_mount_point(self):
        self.store.stop()
        (self.store / "mount/larder").mkdir(parents=True)
        self.assert_refused(self.store, ["data", "mount/larder", "--replace", "mount"],
                            "Give --replace the same path")
        self.assert_refused(self.store, ["data", "mount/larder", "mount"], "Give separate directories")

    def test_only_a_terminal_gets_headings(self):
        self.run_in_top("put", "note.txt", "docs/")
        for options, names in (("-l", "STATE GENERATION MD5 COPIES SIZE DATE TIME KEY"),
                               ("-s", "SIZE DATE TIME KEY"),
                               ("--versions -l", "ID STATE MD5 SIZE DATE TIME KEY")):
            headings, row = self.screen("ls", *options.split())
            self.assertEqual(headings.split(), names.split())
            self.assertEqual(len(row.split()), len(names.split()))
            self.assertEqual(headings.index("KEY"), row.index("/docs/note.txt"))
        self.assertEqual(self.screen("ls"), ["/docs/note.txt"])
        finished = self.run_in_top("ls", "-l")
        self.assertRegex(finished.stdout, r"^live {5}[ \d]{13} \w{32}  1  /docs/note.txt\n\Z")

    def test_sizes_with_units(self):
        self.run_in_top("put", "note.txt", "docs/")
        for options in (["-lh"], ["-h", "docs/"], ["--versions", "-h"]):
            self.assertRegex(self.run_in_top("ls", *options).stdout, r"^.* 1\.5K .* /docs/note.txt\n\Z")
        self.assertRegex(self.run_in_top("ls", "-h", "--json").stdout, r'"size": ?1536')

        # By itself, -h asks for help.
        for option in ("-h", "--h"):
            self.assertEqual(streams(self.run_in_top("ls", option)), streams(self.run_in_top("ls", "--help")))
        self.assertEqual(streams(self.run_in_top("du", "-h")), streams(self.run_in_top("du", "--help")))

    def test_an_empty_listing_is_explained_on_a_terminal(self):
        self.run_in_top("bucket", "docs", "--create")
        self.assertEqual(self.screen("ls", "docs/"), ["No key begins with /docs/."])
        for prefix in ("dosc", "dosc/2030/", "s3://dosc"):
            self.assertIn("there is no bucket 'dosc'", self.screen("ls", "-l", prefix)[0])
        for prefix in ("dosc", "docs/"):
            self.assertEqual(self.run_in_top("ls", prefix).output, "")

    def test_rebuild_refuses_a_running_store(self):
        self.assertIn("Stop it, and run this command again", self.run_in_top("rebuild", exit_status=1).stderr)

    def test_a_url_without_a_key(self):
        self.assertIn(b"GET /?list", self.expect(self.store.request("GET", "/"), 400).body)
        self.assertIn(b"invalid key", self.expect(self.store.request("GET", "/%00"), 400).body)

    def test_only_the_local_store_is_called_open(self):
        """The local store has no access keys, but LARDER_MASTER names another address, where nothing runs."""
        other = self.local_machine()
        variables = {"LARDER_STORE": str(self.store.home), "LARDER_MASTER": f"{other.host}:{other.port}"}
        refusal = run_larder("key", "list", variables=variables, exit_status=2)
        self.assertIn("Set LARDER_ACCESS_KEY", refusal.stderr)

    def test_policies_need_a_first_access_key(self):
        self.follow_advice("key", "policy", "list", exit_status=2)
        self.store.await_banner(2)
        self.store.catch_up()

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

    def test_key_finds_the_store_that_put_uses(self):
        self.store.launch("data")
        self.store.await_banner()

        # The command finds no store on another machine, or if it is directed elsewhere.
        self.run_on_machine("key", "add", "me", prefix=self.host("other").prefix, exit_status=2)
        for variables in ({"LARDER_CONFIG_DIR": ""}, {"LARDER_MASTER": "127.0.0.1:4000"},
                          {"LARDER_PROXY": "127.0.0.1:4000"}):
            self.run_on_machine("key", "add", "me", variables=variables, exit_status=2)
        self.assertIsNone(self.store.account())

        added = self.run_on_machine("key", "add", "me")
        self.assertIn(f"Secret key:   {self.store.account()[1]}\n", added.stdout)
        self.assertIn(f"the option --store {self.store.home}.", added.stderr)

        # Other commands now need credentials, and are told about --store if that would help.
        self.store.await_banner(2)
        self.assertIn("\nme ", self.run_on_machine("key", "list").stdout)
        refusal = self.run_on_machine("ls", exit_status=1)
        self.assertRegex(refusal.stderr, f"401.*add --store {self.store.home},")
        self.assertNotIn("--store", self.run_on_machine("ls", "-m", "127.0.0.1:3000", exit_status=1).stderr)
        # An access key would take precedence over the secret that --store provides.
        mistyped = {"LARDER_ACCESS_KEY": "me", "LARDER_SECRET_KEY": "mistyped"}
        self.assertNotIn("--store", self.run_on_machine("ls", variables=mistyped, exit_status=1).stderr)

    def test_key_ignores_the_files_of_another_user(self):
        self.store.launch("data")
        self.store.await_banner()
        for path in (self.store.home, self.store.home / "client.conf"):
            os.chown(path, 1, -1)  # Any other user ID would do.
            self.assertIn("--store DIR", self.run_on_machine("key", "add", "me", exit_status=2).stderr)
            os.chown(path, os.getuid(), -1)
        self.run_on_machine("key", "add", "me")

    def test_key_ignores_a_store_on_another_port(self):
        self.store.launch("data", "--port", 4000)
        self.store.await_banner()
        self.assertIn("--store DIR", self.run_on_machine("key", "add", "me", exit_status=2).stderr)

    def test_the_banner_says_how_to_sign_in(self):
        banner = self.store.start("data", "--listen", "0.0.0.0")
        command = re.search(r"To sign in .*\n.*first two words.*\n  (grep .*)\n", banner)[1]
        name, secret = run_command("sh", "-c", command).stdout.split()[:2]
        self.assertNotIn(secret, banner)
        self.run_on_machine("ls", "-m", self.store.url, "--tls-ca", self.store.settings["tls-ca"],
                            variables={"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret})

    def test_the_store_option_with_a_master(self):
        self.store.start("data", "--listen", "0.0.0.0")
        store, url = ("--store", self.store.home), self.store.url
        self.run_on_machine(*store, "put", "-m", url, "key", __file__)
        self.run_on_machine(*store, "-m", url, "confirm-clock")
        self.assertIn("\nadmin ", self.run_on_machine(*store, "key", "list", "-m", url).stdout)

        # An access key takes precedence over the store's secret.
        reader = self.store.run_larder("key", "add", "reader", "--permissions", "read")
        secret = re.search(r"Secret key: +(\S+)", reader.stdout)[1]
        variables = {"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": secret}
        for command in (["rm", "key"], ["key", "list"]):
            refusal = self.run_on_machine(*store, *command, "-m", url, variables=variables, exit_status=1)
            self.assertIn("403", refusal.stderr)

        # Any address that the store does not list may belong to another store.
        other = ("ls", "-m", "https://localhost:3000")
        self.assertIn(f"apply only to {url}", self.run_on_machine(*store, *other, exit_status=1).stderr)
        refusal = self.run_on_machine(*store, *other, "--tls-ca", self.store.settings["tls-ca"],
                                      exit_status=1)
        self.assertIn("401", refusal.stderr)

    def test_the_secret_is_only_for_the_stores_own_address(self):
        self.store.start("data", "--listen", "0.0.0.0")
        variables = {"LARDER_STORE": str(self.store.home), "LARDER_TLS_CA": self.store.settings["tls-ca"]}
        # Without credentials, `key` refuses to send any request.
        with_proxy = variables | {"LARDER_PROXY": "127.0.0.1:4000"}
        refusal = self.run_on_machine("key", "list", "-m", self.store.url, variables=with_proxy,
                                      exit_status=2)
        self.assertIn("Set LARDER_ACCESS_KEY", refusal.stderr)

        # The advice for another address must not lead to the local store.
        variables.update(LARDER_MASTER="https://localhost:3000",
                         LARDER_SECRET_FILE=self.store.settings["secret"])
        notes = self.run_on_machine("key", "add", "me", "--bucket", "absent", variables=variables).stderr
        self.assertIn("'larder bucket NAME --create'", notes)

    def test_the_consoles_port_is_recognized(self):
        self.store.start("data", "--listen", "0.0.0.0")
        ca = ("--tls-ca", self.store.settings["tls-ca"])
        for command in (["ls"], ["status"], ["get", "key"], ["put", "key", __file__]):
            error = self.run_on_machine(*command, *ca, "-m", self.store.url.replace(":3000", ":3080"),
                                        exit_status=1).stderr
            self.assertIn("that is the console's port", error, command)
        refusal = self.run_on_machine("ls", *ca, "-m", self.store.url, exit_status=1)
        self.assertNotIn("console", refusal.stderr)

    def test_the_ca_of_an_earlier_store(self):
        self.store.start("earlier", "--listen", "0.0.0.0")
        variables = {"LARDER_TLS_CA": self.store.settings["tls-ca"]}
        self.store.stop()
        self.store.start("data", "--listen", "0.0.0.0")
        refusal = self.run_on_machine("ls", "-m", self.store.url, variables=variables, exit_status=1)
        self.assertRegex(refusal.stderr,
                         r"another store responds.*--token and --replace.*set LARDER_TLS_CA or --tls-ca")

    def test_an_error_of_get_has_no_signature(self):
        self.store.start("data", "--listen", "0.0.0.0")
        self.store.run_larder("put", "key", data=b"content")
        redirect = fetch("GET", self.store.url + "/key", None, basic(":".join(self.store.account())), False)
        # The redirect to the volume server has a signature in its query. Without the file, that URL fails.
        self.assertIn("?", self.expect(redirect, 302).headers["location"])
        os.remove(f"{self.store.home}/volume{file_path('/key')}")

        refusal = self.store.run_larder("get", "key", exit_status=1)
        self.assertIn(file_path("/key"), refusal.stderr)
        self.assertNotIn("?", refusal.output)


if __name__ == "__main__":
    unittest.main()
