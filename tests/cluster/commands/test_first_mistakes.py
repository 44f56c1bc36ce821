"""A new user's first mistakes get a message that names the next step, and that step works."""
import os
import re
import shlex
import subprocess
import unittest

from access import basic
from harness import BIN, SLOW, ClusterTest, fetch, file_path, patience
from namespaces import NetworkTest
from supervised import ServerTest
from terminals import on_terminal


def larder(*args, status=0, prefix=(), **how):
    """Returns standard output and standard error."""
    done = subprocess.run([*prefix, BIN + "/larder", *map(str, args)], stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, timeout=120 * SLOW * patience(), **how)
    assert done.returncode == status, done
    return done.stdout, done.stderr


def advised(message):
    """Returns the arguments of the first command that a message tells the user to run."""
    return shlex.split(re.search(r"[Rr]un 'larder ([^']*)'", message)[1])


class UnknownCommands(unittest.TestCase):
    def refusal(self, line):
        out, error = larder(*line.split(), status=2)
        self.assertEqual((out, error.count("\n")), ("", 1))
        return error

    def test_the_help_has_groups(self):
        groups = {heading: re.findall(r"(?m)^  (\S+)", rows) for heading, rows
                  in re.findall(r"(?m)^(\S.*):\n((?:  [a-z].*\n)+)", larder("help")[0])}
        self.assertEqual(groups["Run a store"], ["init", "server", "config", "status", "console", "top"])
        self.assertIn("put", groups["Store and fetch objects"])
        self.assertGreater(len(groups), 5)
        self.assertEqual(larder("help", "help"), larder("help"))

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
        for line in ("key add me hush-hush", "key create me hush-hush"):
            self.assertNotIn("hush", self.refusal(line))
        self.assertTrue(self.refusal("key xyzzy").endswith("discard; see 'larder key --help'\n"))

    def test_ls_is_always_recursive(self):
        for option in ("--recursive", "-R"):
            self.assertIn(f"subfolders, so leave out {option}\n", larder("ls", "docs/", option, status=2)[1])
        self.assertNotIn("subfolders", larder("ls", "--xyzzy", status=2)[1])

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
        command = ["rebuild", "-v", *store.names(), "--db", store.path("index"), "-r", 2, "-s", 1]

        self.assertIn("with commas", larder(*command, "--without", *store.names(), status=2)[1])
        self.assertRegex(larder(*command)[0], r"files +2\b")


class OpenStore(ServerTest):
    def setUp(self):
        self.store = self.local_machine(tls=False)  # This is the README's store.
        self.store.start("data")
        (self.store / "note.txt").write_text("x" * 1536)

    def larder(self, *args, **how):
        return larder("--store", "data", *args, cwd=self.store.top, **how)

    def screen(self, *args):
        """Returns the lines on a terminal, after the echo of the empty line that was typed."""
        status, shown = on_terminal(self.store, *args)
        self.assertEqual(status, 0, shown)
        return shown.splitlines()[1:]

    def test_bucket_subcommands(self):
        self.larder(*advised(self.larder("bucket", "create", "docs", status=2)[1]))
        self.assertRegex(self.larder("bucket", "list")[0], r"^BUCKET .*\ndocs ")
        self.assertIn("'larder bucket' lists", self.larder("bucket", "dosc", status=1)[1])
        self.larder("bucket", "list", "--remove", status=1)
        self.larder("bucket", "list", "--create")
        self.assertIn("Public: ", self.larder("bucket", "list")[0])
        self.larder(*advised(self.larder("bucket", "delete", "docs", status=2)[1]))
        self.assertNotIn("docs", self.larder("bucket")[0])

    def test_put_in_the_order_of_cp(self):
        (self.store / "tree").mkdir()
        (self.store / "tree/leaf").write_text("leaf")
        errors = [self.larder("put", source, "docs/key", status=1)[1] for source in ("note.txt", "tree")]
        self.assertEqual(self.larder("ls")[0], "")
        for error in errors:
            self.larder(*advised(error))
        self.assertEqual(self.larder("ls")[0], "/docs/key\n/docs/key/leaf\n")
        self.assertNotIn("run 'larder", self.larder("put", "docs/key", "absent", status=1)[1])
        self.assertIn("'larder put KEY FILE'", self.larder("put", "note.txt", status=1)[1])
        self.assertIn("needs -r", self.larder("get", "docs", status=1)[1])
        self.assertNotIn("needs -r", self.larder("get", "absent", status=1)[1])

    def test_put_into_a_bucket_without_a_slash(self):
        self.larder(*advised(self.larder("put", "note.txt", "photos", status=1)[1]))
        self.assertEqual(self.larder("ls")[0], "/photos/note.txt\n")

    def test_get_with_the_file_first(self):
        self.larder("put", "note.txt", "docs/")
        self.assertRegex(self.larder("get", "copy.txt", "docs/note.txt", status=1)[1],
                         r"temporary file.*\n.*no local directory docs/\. .*'larder get KEY FILE'")
        for file in ("copy.txt", "data/copy.txt", "-"):
            self.assertNotIn("KEY FILE", self.larder("get", "docs/absent", file, status=1)[1])

    def test_replace_with_a_mount_point(self):
        self.store.stop()
        (self.store / "mount/larder").mkdir(parents=True)
        self.assert_refused(self.store, ["data", "mount/larder", "--replace", "mount"],
                            "Give --replace the same path")
        self.assert_refused(self.store, ["data", "mount/larder", "mount"], "Give separate directories")

    def test_only_a_terminal_gets_headings(self):
        self.larder("put", "note.txt", "docs/")
        for options, names in (("-l", "STATE GENERATION MD5 COPIES SIZE DATE TIME KEY"),
                               ("-s", "SIZE DATE TIME KEY"),
                               ("--versions -l", "ID STATE MD5 SIZE DATE TIME KEY")):
            headings, row = self.screen("ls", *options.split())
            self.assertEqual(headings.split(), names.split())
            self.assertEqual(len(row.split()), len(names.split()))
            self.assertEqual(headings.index("KEY"), row.index("/docs/note.txt"))
        self.assertEqual(self.screen("ls"), ["/docs/note.txt"])
        self.assertRegex(self.larder("ls", "-l")[0], r"^live {5}[ \d]{13} \w{32}  1  /docs/note.txt\n\Z")

    def test_sizes_with_units(self):
        self.larder("put", "note.txt", "docs/")
        for options in (["-lh"], ["-h", "docs/"], ["--versions", "-h"]):
            self.assertRegex(self.larder("ls", *options)[0], r"^.* 1\.5K .* /docs/note.txt\n\Z")
        self.assertRegex(self.larder("ls", "-h", "--json")[0], r'"size": ?1536')
        for option in ("-h", "--h"):
            self.assertEqual(self.larder("ls", option), self.larder("ls", "--help"))
        self.assertEqual(self.larder("du", "-h"), self.larder("du", "--help"))

    def test_an_empty_listing_is_explained_on_a_terminal(self):
        self.larder("bucket", "docs", "--create")
        self.assertEqual(self.screen("ls", "docs/"), ["No key begins with /docs/."])
        for prefix in ("dosc", "dosc/2030/", "s3://dosc"):
            self.assertIn("there is no bucket 'dosc'", self.screen("ls", "-l", prefix)[0])
        for prefix in ("dosc", "docs/"):
            self.assertEqual(self.larder("ls", prefix), ("", ""))

    def test_rebuild_refuses_a_running_store(self):
        self.assertIn("Stop it, and run this command again", self.larder("rebuild", status=1)[1])

    def test_a_url_without_a_key(self):
        self.assertIn(b"GET /?list", self.expect(self.store.request("GET", "/"), 400).body)
        self.assertIn(b"invalid key", self.expect(self.store.request("GET", "/%00"), 400).body)

    def test_only_the_local_store_is_called_open(self):
        other = self.local_machine()
        env = dict(os.environ, LARDER_STORE=str(self.store.home), LARDER_MASTER=f"{other.host}:{other.port}")
        self.assertIn("Set LARDER_ACCESS_KEY", larder("key", "list", status=2, env=env)[1])

    def test_policies_need_a_first_access_key(self):
        self.larder(*advised(self.larder("key", "policy", "list", status=2)[1]))
        self.store.await_banner(2)
        self.store.catch_up()
        self.assertEqual(self.larder("key", "policy", "set", "mine", "note.txt", status=1)[1].split(": ")[:3],
                         ["larder", "key", "the policy is not valid JSON"])


class DefaultPorts(NetworkTest):
    def setUp(self):
        super().setUp()
        self.store = self.host()

    def larder(self, *args, prefix=None, env=(), **how):
        """Runs a command on the store's machine, which has no configuration files."""
        env = {**os.environ, "LARDER_CONFIG_DIR": str(self.store / "etc"), **dict(env)}
        return larder(*args, prefix=prefix or self.store.prefix, env=env, **how)

    def test_key_finds_the_store_that_put_uses(self):
        self.store.launch("data")
        self.store.await_banner()
        for how in ({"prefix": self.host("other").prefix}, {"env": {"LARDER_CONFIG_DIR": ""}},
                    {"env": {"LARDER_MASTER": "127.0.0.1:4000"}},
                    {"env": {"LARDER_PROXY": "127.0.0.1:4000"}}):
            self.larder("key", "add", "me", status=2, **how)
        self.assertIsNone(self.store.account())

        out, notes = self.larder("key", "add", "me")
        self.assertIn(f"Secret key:   {self.store.account()[1]}\n", out)
        self.assertIn(f"the option --store {self.store.home}.", notes)
        self.store.await_banner(2)
        self.assertIn("\nme ", self.larder("key", "list")[0])
        self.assertRegex(self.larder("ls", status=1)[1], f"401.*add --store {self.store.home},")
        self.assertNotIn("--store", self.larder("ls", "-m", "127.0.0.1:3000", status=1)[1])
        # An access key would take precedence over the secret that --store provides.
        self.assertNotIn("--store", self.larder("ls", status=1, env={
            "LARDER_ACCESS_KEY": "me", "LARDER_SECRET_KEY": "mistyped"})[1])

    def test_key_ignores_the_files_of_another_user(self):
        self.store.launch("data")
        self.store.await_banner()
        for path in (self.store.home, self.store.home / "client.conf"):
            os.chown(path, 1, -1)
            self.assertIn("--store DIR", self.larder("key", "add", "me", status=2)[1])
            os.chown(path, os.getuid(), -1)
        self.larder("key", "add", "me")

    def test_key_ignores_a_store_on_another_port(self):
        self.store.launch("data", "--port", 4000)
        self.store.await_banner()
        self.assertIn("--store DIR", self.larder("key", "add", "me", status=2)[1])

    def test_the_banner_says_how_to_sign_in(self):
        banner = self.store.start("data", "--listen", "0.0.0.0")
        command = re.search(r"To sign in .*\n.*first two words.*\n  (grep .*)\n", banner)[1]
        name, secret = subprocess.check_output(command, shell=True, text=True).split()[:2]
        self.assertNotIn(secret, banner)
        self.larder("ls", "-m", self.store.url, "--tls-ca", self.store.settings["tls-ca"],
                    env={"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret})

    def test_the_store_option_with_a_master(self):
        self.store.start("data", "--listen", "0.0.0.0")
        store, url = ("--store", self.store.home), self.store.url
        self.larder(*store, "put", "-m", url, "key", __file__)
        self.larder(*store, "-m", url, "confirm-clock")
        self.assertIn("\nadmin ", self.larder(*store, "key", "list", "-m", url)[0])

        # An access key takes precedence over the store's secret.
        secret = re.search(r"Secret key: +(\S+)", self.store.larder("key", "add", "reader", "--permissions",
                                                                    "read"))[1]
        for command in (["rm", "key"], ["key", "list"]):
            self.assertIn("403", self.larder(*store, *command, "-m", url, status=1, env={
                "LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": secret})[1])

        # Any address that the store does not list may belong to another store.
        other = ("ls", "-m", "https://localhost:3000")
        self.assertIn(f"apply only to {url}", self.larder(*store, *other, status=1)[1])
        self.assertIn("401", self.larder(*store, *other, "--tls-ca", self.store.settings["tls-ca"],
                                         status=1)[1])

    def test_the_secret_is_only_for_the_stores_own_address(self):
        self.store.start("data", "--listen", "0.0.0.0")
        env = {"LARDER_STORE": str(self.store.home), "LARDER_TLS_CA": self.store.settings["tls-ca"]}
        # Without credentials, `key` refuses to send any request.
        self.assertIn("Set LARDER_ACCESS_KEY", self.larder(
            "key", "list", "-m", self.store.url, status=2, env=env | {"LARDER_PROXY": "127.0.0.1:4000"})[1])

        # The advice for another address must not lead to the local store.
        env.update(LARDER_MASTER="https://localhost:3000", LARDER_SECRET_FILE=self.store.settings["secret"])
        notes = self.larder("key", "add", "me", "--bucket", "absent", env=env)[1]
        self.assertIn("'larder bucket NAME --create'", notes)

    def test_the_consoles_port(self):
        self.store.start("data", "--listen", "0.0.0.0")
        ca = ("--tls-ca", self.store.settings["tls-ca"])
        for command in (["ls"], ["status"], ["get", "key"], ["put", "key", __file__]):
            error = self.larder(*command, *ca, "-m", self.store.url.replace(":3000", ":3080"), status=1)[1]
            self.assertIn("that is the console's port", error, command)
        self.assertNotIn("console", self.larder("ls", *ca, "-m", self.store.url, status=1)[1])

    def test_the_ca_of_an_earlier_store(self):
        self.store.start("earlier", "--listen", "0.0.0.0")
        env = {"LARDER_TLS_CA": self.store.settings["tls-ca"]}
        self.store.stop()
        self.store.start("data", "--listen", "0.0.0.0")
        self.assertRegex(self.larder("ls", "-m", self.store.url, env=env, status=1)[1],
                         r"another store responds.*--token and --replace.*set LARDER_TLS_CA or --tls-ca")

    def test_an_error_of_get_has_no_signature(self):
        self.store.start("data", "--listen", "0.0.0.0")
        self.store.larder("put", "key", data=b"content")
        redirect = fetch("GET", self.store.url + "/key", None, basic(":".join(self.store.account())), False)
        self.assertIn("?", self.expect(redirect, 302).headers["location"])
        os.remove(f"{self.store.home}/volume{file_path('/key')}")
        error = self.store.larder("get", "key", status=1)
        self.assertIn(file_path("/key"), error)
        self.assertNotIn("?", error)


if __name__ == "__main__":
    unittest.main()
