"""The image's entry point with MinIO's command, and `larder server` with MinIO's variables."""
import itertools
import json
import math
import os
import pathlib
import random
import re
import shlex
import tempfile
import unittest

from command_runner import run_command
from harness import ROOT, fetch
from supervised import LARDER, ServerTest
from waiting import wait_for

ENTRY_POINT = ROOT + "/tools/package/entrypoint.sh"
# No output may contain "hidden", which marks the secrets in these tests.
ROOT_USER = ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=hidden-password"]
APP, OTHER = "https://app.example", "https://other.example"
# These variables of MinIO stand for options of larder.
MAPPED = [f"MINIO_API_CORS_ALLOW_ORIGIN={APP}", "MINIO_DOMAIN=s3.example",
          "MINIO_SERVER_URL=https://s3.example/"]


def install_larder(directory, script):
    """Returns a setting of PATH with which `larder` is this shell script."""
    (directory / "larder").write_text(f"#!/bin/sh\n{script}\n")
    (directory / "larder").chmod(0o755)
    return f"PATH={directory}:{os.environ['PATH']}"


def names(variables):
    return [variable.partition("=")[0] for variable in variables]


def ignored(output):
    """Returns the names of the variables and options that the output calls ignored."""
    return re.findall(r"(\w+) is ignored", output)


def expand(pattern):
    """Returns the directories that the pattern stands for, or [] if the entry point must refuse it."""
    pieces = re.split(r"\{(\d{1,6})\.\.\.(\d{1,6})\}", pattern)
    texts, ends = pieces[::3], list(zip(pieces[1::3], pieces[2::3]))
    ranges = [range(int(first), int(last) + 1) for first, last in ends]
    if len(pattern) > 1023 or re.search("[{}]", "".join(texts)) or not 0 < math.prod(map(len, ranges)) <= 64:
        return []
    widths = [len(pair[1]) if any(re.match("0.", end) for end in pair) else 1 for pair in ends]
    return ["{}".join(texts).format(*(str(number).zfill(width) for number, width in zip(numbers, widths)))
            for numbers in itertools.product(*ranges)]


class TranslationTest(unittest.TestCase):
    """Here, `larder` only prints its arguments and its MINIO_ variables."""

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.path = install_larder(self.dir,
                                   r"printf '%s\n' " + '"$@"; echo; env | grep "^MINIO_.*=." || true')

    def translate(self, command, env=ROOT_USER, program=ENTRY_POINT, **options):
        """Runs the entry point, and returns the arguments that `larder` gets. Its MINIO_ variables are
        left in `variables`, and the entry point's messages in `messages`."""
        finished = run_command("env", "-i", self.path, *env, program, *shlex.split(command), cwd=self.dir,
                               **options)
        self.assertNotIn("hidden", finished.stderr)

        arguments, _, variables = finished.stdout.partition("\n\n")
        self.variables, self.messages = variables.splitlines(), finished.stderr
        return arguments.splitlines()

    def test_other_commands_run_unchanged(self):
        self.assertEqual(self.translate("larder server 'a b' '*'", env=[]), ["server", "a b", "*"])
        self.assertEqual((self.variables, self.messages), ([], ""))
        self.translate("sh -c 'exit 7'", exit_status=7)

    def test_spellings_of_one_command(self):
        expected = ["server", "--no-tls", "--relay", "--zone=larder", "--listen=0.0.0.0",
                    "--advertise=localhost", "--s3=9000", "--console=9001", "--", "/data"]
        for command in ("server /data --console-address :9001", "minio server --console-address=:9001 /data",
                        """server --address "':9000'" '--console-address=":9001"' /data""",
                        "--quiet server -address=0.0.0.0:9000 --json -console-address 0.0.0.0:9001 -- /data"):
            self.assertEqual(self.translate(command), expected)
        self.assertEqual(ignored(self.messages), ["quiet", "json"])

        # The same command can come from variables, including the outdated ones.
        (self.dir / "minio").symlink_to(ENTRY_POINT)
        env = ["MINIO_VOLUMES=/data", "MINIO_CONSOLE_ADDRESS=:9001", "MINIO_BROWSER=on",
               "MINIO_ACCESS_KEY=app", "MINIO_SECRET_KEY_FILE=file"]
        self.assertEqual(self.translate("server", env, program="./minio"), expected)
        self.assertCountEqual(self.variables, ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD_FILE=file",
                                               "MINIO_API_CORS_ALLOW_ORIGIN=*"])

        # Variables that are overridden stay, so that `larder server` warns about them.
        env = [*ROOT_USER, *MAPPED, "MINIO_VOLUMES=/other", "MINIO_CONSOLE_ADDRESS=:1",
               "MINIO_ACCESS_KEY=old"]
        self.assertEqual(self.translate("server /data --console-address :9001", env), expected)
        self.assertCountEqual(self.variables, env)

    def test_addresses(self):
        # In the last row, the master's port moves in steps of 100 until the ports of the master and of up to
        # 64 disks avoid both requested ports.
        for options, env, expected in (
                ("", ["MINIO_ADDRESS=:80"], "--s3=80 --console=3080"),
                ("--console-address :9001", ["MINIO_BROWSER=Off"], "--console=off"),
                ("--address [::1]:9000", [], "--listen=[::1] --advertise=[::1]"),
                ("--address :3001 --console-address :3100", [], "--port=3200")):
            arguments = self.translate("server /data " + options, ROOT_USER + env)
            self.assertLess(set(expected.split()), set(arguments))

    def test_ranges(self):
        """Random patterns with up to three ranges, such as /d{007...009}/x{1...2}, are expanded."""
        rng = random.Random(1)
        for _ in range(40):
            pattern, expected = "/d", ["/d"]
            for _ in range(rng.randrange(4)):
                first, width = rng.randrange(12), rng.choice([1, 3])
                numbers = [f"{first + step:0{width}}" for step in range(rng.randint(1, 3))]
                tail = rng.choice(["", "/x", " *", "%s", "$HOME", ",", "=", "..."])
                pattern += f"{{{numbers[0]}...{numbers[-1]}}}{tail}"
                expected = [path + number + tail for path in expected for number in numbers]
            arguments = self.translate(shlex.join(["server", pattern, "last"]))
            self.assertEqual(arguments[arguments.index("--") + 1:], [*expected, "last"])

    def test_mutated_ranges_and_the_limits(self):
        rng = random.Random(1)
        # The limits are 64 directories and 1,023 bytes. The first four patterns are at and just over them.
        patterns = ["/{1...8}{1...8}", "/{0...64}", "/" + "{1...1}" * 146, "/d" + "{1...1}" * 146,
                    "/" + "{0...999999}" * 80]

        # A valid pattern gets one or two random insertions or replacements.
        for _ in range(50):
            pieces = list("d{1...2}/{08...09}")
            for _ in range(rng.randint(1, 2)):
                at = rng.randrange(len(pieces))
                pieces[at:at + rng.randrange(2)] = rng.choice([*"{}.09-*\\ ", "", "9" * 20, "$(>ran)"])
            patterns.append("/" + "".join(pieces))

        # Each pattern is expanded correctly or refused, and nothing in it runs as a command.
        for pattern in patterns:
            expected = expand(pattern)
            arguments = self.translate(shlex.join(["server", pattern]), exit_status=0 if expected else 2)
            self.assertEqual([word for word in arguments if word.startswith("/")], expected, pattern)
        self.assertFalse((self.dir / "ran").exists())

    def test_directories_without_a_volume(self):
        """A directory on the root file system gets a warning. /dev/shm stands for a mounted volume."""
        (self.dir / "link").symlink_to("/dev/shm")
        self.translate("server /absent{1...2}/disk /dev/shm /dev/shm/absent/disk link/absent /")
        self.assertEqual(re.findall(r"warning: (\S+) is not on a volume", self.messages),
                         ["/absent1/disk", "/absent2/disk", "/"])

    def test_refusals(self):
        for command, message in (
                ("server", "at least one directory"), ("minio", "accepts only"),
                ("gateway s3", "accepts only"),
                ("server http://node{1...4}/data", "--machines"), ("server /d{1...999999}", "too many"),
                ("server /d{4...1}", "invalid range"), ("server /d{1..4}", "invalid range"),
                ("server " + "{1...1}" * 200, "too long"), ("server /d -S", "needs a value"),
                ("server /d --sftp=hidden", "--sftp is not supported"),
                ("server /d --address", "needs a value"),
                ("server /d --address 9000", "not valid"), ("server /d --address :65536", "not valid"),
                ("server /d --console-address 127.0.0.1:9001", "the same host")):
            self.assertEqual(self.translate(command, exit_status=2), [])
            self.assertIn(message, self.messages)

        # There are no default credentials.
        for env in [], ["MINIO_ROOT_USER= ", "MINIO_ROOT_PASSWORD="]:
            self.translate("server /data", env, exit_status=2)
            self.assertIn("no default password", self.messages)


class StoreTest(ServerTest):
    def machine_with_entry_point(self):
        """Returns a machine that starts through the entry point, and still gets the harness's options."""
        store = self.local_machine(tls=False)  # Like MinIO, the image serves plain HTTP.
        own = [LARDER, "server", "--port", store.port, *store.defaults("master"), *store.defaults("volume")]
        # The script replaces the entry point's "server" with `own`, and keeps its other arguments.
        store.env = [install_larder(store.root, f'shift; exec {shlex.join(map(str, own))} "$@"'), *ROOT_USER]
        store.program, store.defaults = ENTRY_POINT, lambda part: []
        store.options = [f"--address={store.host}:{store.port + 10}", f"--console-address=:{store.port + 11}"]
        return store

    def allowed_origins(self, store):
        url, asked = store.settings["s3"] + "/photos/a", {"Access-Control-Request-Method": "PUT"}
        return [origin for origin in (APP, OTHER)
                if fetch("OPTIONS", url, None, {"Origin": origin, **asked}).status == 200]

    def test_minios_command(self):
        store = self.machine_with_entry_point()

        # The store has MinIO's disks, health check, root user and CORS origins, and is private.
        output = store.start("disk{1...2}")
        self.assertIn("2 disks and 2 replicas", output)
        self.assertEqual(ignored(output), [])
        store.await_output(f"\nAPI: http://{store.host}:{store.port + 10}\n")
        self.expect(fetch("GET", f"http://{store.host}:{store.port + 10}/minio/health/live"), 200)
        self.assertEqual(store.account(), ("app", "hidden-password"))
        self.assertEqual(self.allowed_origins(store), [APP, OTHER])
        stored = self.fill(store, {"/photos/a": b"kept"})
        self.expect(fetch("GET", store.settings["s3"] + "/photos/a"), 403)

        # A restart with other variables changes the origins, and keeps the objects.
        store.env += MAPPED
        store.restart("disk1", "disk2")
        self.assertEqual(self.allowed_origins(store), [APP])
        self.assert_readable(store, stored)

    def test_minios_data_is_left_untouched(self):
        store = self.machine_with_entry_point()
        (store / "disk2/.minio.sys").mkdir(parents=True)
        # Even a temporary file in the directory would change this time.
        os.utime(store / "disk2", (1, 1))
        self.assert_refused(store, ["disk{1...2}"], "'larder import'")
        self.assertEqual((store / "disk2").stat().st_mtime, 1)

    def test_variables_apply_unless_an_option_is_given(self):
        store = self.local_machine()
        store.env = ROOT_USER
        store.run("a", "--setup-only")

        # Values that larder cannot use are named, and the others apply.
        output = store.start("a", env=[*MAPPED, f'MINIO_API_CORS_ALLOW_ORIGIN="https://*.example, {APP}/"',
                                       "MINIO_DOMAIN=s3.example,second.example"])
        self.assertEqual(re.findall(r"'(\S+)' is ignored", output), ["https://*.example", "second.example"])
        self.assertEqual(self.allowed_origins(store), [APP])
        self.fill(store, {"/photos/a": b"hosted"})
        self.assertEqual(store.s3().request("GET", "/a", None, {"Host": "photos.s3.example"}).body, b"hosted")
        self.assertIn("https://s3.example/photos/a?", store.run_larder("share", "/photos/a").stdout)

        # They also apply on a machine that joins.
        joined = self.local_machine()
        joined.env = ROOT_USER + MAPPED
        self.assertEqual(ignored(joined.run("a", "--token", store / "a/security/token", "--setup-only")), [])
        # The roster is the store's list of machines and shared options. This flag says that the variables
        # apply.
        self.assertTrue(store.record()["roster"]["minio_options"])

        # Options override them.
        store.env, store.more["master"] = ROOT_USER + MAPPED, [f"--cors={OTHER}", '--s3-domain=""']
        self.assertEqual(ignored(store.restart("a", "--s3-url", OTHER)), names(MAPPED))
        self.assertEqual(self.allowed_origins(store), [OTHER])
        self.assertIn(OTHER + "/photos/a?", store.run_larder("share", "/photos/a").stdout)

        # Once several machines have run a master, the options stay in force without being repeated.
        wait_for("the roster has the options", lambda: store.record()["roster"]["options"]["cors"] == OTHER,
                 ignoring=OSError)
        store.stop()
        # The edit simulates that state. Each of the three variables in MAPPED then gets a warning.
        record, store.more["master"] = store.record(), []
        record["roster"]["remembers_options"] = True
        (store / "a/members.json").write_text(json.dumps(record))
        self.assertEqual(store.run("a", "--setup-only").count("already share a different value"), 3)

    def test_the_master_starts_despite_garbage_in_the_variables(self):
        store, rng = self.local_machine(), random.Random(1)
        pieces = [",", ",http://", ",app://", "a.example", "[::1]", ":80", *"*/.:@#%\\é"]
        values = [name + "=" + "".join(rng.choices(pieces, k=800)) + "," + "x" * 400
                  for name in names(MAPPED)]
        self.assertIn("it is too long", store.start("a", env=ROOT_USER + values))

    def test_a_store_of_an_earlier_release_does_not_change(self):
        store = self.local_machine()
        store.env = ROOT_USER + MAPPED
        store.run("a", "--setup-only")

        # An earlier release did not write this field.
        for path in store / "a/members.json", store / "a/security/token":
            record = json.loads(path.read_text())
            del record["minio_options"]
            path.write_text(json.dumps(record))
        self.assertEqual(ignored(store.start("a")), names(MAPPED))
        self.assertEqual(self.allowed_origins(store), [])

    def test_every_unused_variable_is_named(self):
        store = self.local_machine()
        unused = MAPPED + [f"MINIO_{name}=hidden" for name in (
            "ACCESS_KEY_FILE", "SECRET_KEY", "KMS_AUTO_ENCRYPTION", "NOTIFY_REDIS_KEY", "ROOT_USERS", "a.b")]
        output = store.start("a", env=[*unused, "MINIO_EMPTY=", "MINION=1"])
        self.assertCountEqual(re.findall(r"(\S+) is ignored", output), names(unused))
        self.assertIn("does NOT encrypt", output)
        self.assertNotIn("hidden", output)
        self.assertEqual(self.allowed_origins(store), [])
        for child in store.children():
            self.assertNotIn(b"=hidden", pathlib.Path(f"/proc/{child}/environ").read_bytes())
