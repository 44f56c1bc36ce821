"""The image's entry point with MinIO's command, and `larder server` with MinIO's variables.

The entry point is a shell script that translates `minio server ...` into `larder server ...`. In the tests
with a store, "a" is the directory of a disk, `store / "a"` is its path, and start() returns the output.
"""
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
from typing import NamedTuple

from command_runner import run_command
from harness import ROOT, fetch
from supervised import LARDER, ServerTest

ENTRY_POINT = ROOT + "/tools/package/entrypoint.sh"
# No output may contain "hidden", which marks the secrets in these tests.
ROOT_USER = ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=hidden-password"]
APP = "https://app.example"
OTHER = "https://other.example"
# These variables of MinIO stand for options of larder.
MAPPED = [f"MINIO_API_CORS_ALLOW_ORIGIN={APP}", "MINIO_DOMAIN=s3.example",
          "MINIO_SERVER_URL=https://s3.example/"]
S3_OFFSET = 10  # These two ports are this far above the master's.
CONSOLE_OFFSET = 11
# This is the translation of `server /data --console-address :9001`.
USUAL_ARGUMENTS = ["server", "--no-tls", "--relay", "--zone=larder", "--listen=0.0.0.0",
                   "--advertise=localhost", "--s3=9000", "--console=9001", "--", "/data"]
DIRECTORIES_MAX = 64  # These two are the limits of a pattern such as /disk{1...4}.
PATTERN_BYTES_MAX = 1023


class Translation(NamedTuple):
    arguments: list  # `larder` has got these arguments,
    variables: list  # and these MINIO_ variables.
    messages: str  # This is the standard error of the entry point.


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
    range_syntax = r"\{(\d{1,6})\.\.\.(\d{1,6})\}"
    ranges = re.findall(range_syntax, pattern)
    template = re.sub(range_syntax, "{}", pattern)
    has_stray_brace = re.search("[{}]", re.sub(range_syntax, "", pattern))
    count = math.prod(len(range(int(first), int(last) + 1)) for first, last in ranges)
    if len(pattern) > PATTERN_BYTES_MAX or has_stray_brace or not 0 < count <= DIRECTORIES_MAX:
        return []

    numbers_per_range = []
    for first, last in ranges:
        is_padded = re.match("0.", first) or re.match("0.", last)
        width = len(last) if is_padded else 1
        numbers_per_range.append([str(number).zfill(width) for number in range(int(first), int(last) + 1)])
    return [template.format(*numbers) for numbers in itertools.product(*numbers_per_range)]


class TranslationTest(unittest.TestCase):
    """Here, `larder` only prints its arguments and its MINIO_ variables."""

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        script = r"""printf '%s\n' "$@"; echo; env | grep "^MINIO_.*=." || true"""
        self.path_variable = install_larder(self.dir, script)

    def translate(self, command, env=ROOT_USER, program=ENTRY_POINT, **options):
        """Runs the entry point with only the variables in `env`."""
        finished = run_command("env", "-i", self.path_variable, *env, program, *shlex.split(command),
                               cwd=self.dir, **options)
        self.assertNotIn("hidden", finished.stderr)

        arguments, _, variables = finished.stdout.partition("\n\n")
        return Translation(arguments.splitlines(), variables.splitlines(), finished.stderr)

    def test_other_commands_run_unchanged(self):
        result = self.translate("larder server 'a b' '*'", env=[])
        self.assertEqual(result, Translation(arguments=["server", "a b", "*"], variables=[], messages=""))

        self.translate("sh -c 'exit 7'", exit_status=7)

    def test_all_spellings_of_a_command_give_the_same_arguments(self):
        for command in ("server /data --console-address :9001",
                        "minio server --console-address=:9001 /data",
                        """server --address "':9000'" '--console-address=":9001"' /data"""):
            self.assertEqual(self.translate(command).arguments, USUAL_ARGUMENTS, command)

    def test_a_service_with_a_kms_accepts_unencrypted_uploads_unless_its_owner_has_chosen(self):
        self.path_variable = install_larder(self.dir, 'echo "${LARDER_ALLOW_UNENCRYPTED-unset}"')
        kms = "MINIO_KMS_SECRET_KEY=name:hidden"
        cases = {
            "no KMS": ([], "unset"),
            "a KMS": ([kms], "on"),
            "a choice": ([kms, "LARDER_ALLOW_UNENCRYPTED=off"], "off"),
            "encrypted disks": ([kms, "LARDER_ENCRYPTED_DISKS=on"], "unset"),
        }

        for case, (variables, setting) in cases.items():
            with self.subTest(case):
                result = self.translate("server /data", env=ROOT_USER + variables)
                self.assertEqual(result.arguments, [setting])
                self.assertEqual("plain text" in result.messages, setting == "on")

    def test_options_without_a_counterpart_are_named(self):
        result = self.translate(
            "--quiet server -address=0.0.0.0:9000 --json -console-address 0.0.0.0:9001 -- /data")

        self.assertEqual(result.arguments, USUAL_ARGUMENTS)
        self.assertEqual(ignored(result.messages), ["quiet", "json"])

    def test_the_command_can_come_from_variables_including_outdated_ones(self):
        (self.dir / "minio").symlink_to(ENTRY_POINT)
        env = ["MINIO_VOLUMES=/data", "MINIO_CONSOLE_ADDRESS=:9001", "MINIO_BROWSER=on",
               "MINIO_ACCESS_KEY=app", "MINIO_SECRET_KEY_FILE=file"]

        result = self.translate("server", env, program="./minio")

        self.assertEqual(result.arguments, USUAL_ARGUMENTS)
        self.assertCountEqual(result.variables, ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD_FILE=file",
                                                 "MINIO_API_CORS_ALLOW_ORIGIN=*"])

    def test_overridden_variables_stay_so_that_larder_can_warn_about_them(self):
        env = [*ROOT_USER, *MAPPED, "MINIO_VOLUMES=/other", "MINIO_CONSOLE_ADDRESS=:1",
               "MINIO_ACCESS_KEY=old"]

        result = self.translate("server /data --console-address :9001", env)

        self.assertEqual(result.arguments, USUAL_ARGUMENTS)
        self.assertCountEqual(result.variables, env)

    def test_the_address_may_come_from_a_variable(self):
        result = self.translate("server /data", [*ROOT_USER, "MINIO_ADDRESS=:80"])
        self.assertIn("--s3=80", result.arguments)
        self.assertIn("--console=3080", result.arguments)

    def test_minio_browser_turns_the_console_off_despite_its_address(self):
        result = self.translate("server /data --console-address :9001", [*ROOT_USER, "MINIO_BROWSER=Off"])
        self.assertIn("--console=off", result.arguments)

    def test_the_address_may_be_ipv6(self):
        result = self.translate("server /data --address [::1]:9000")
        self.assertIn("--listen=[::1]", result.arguments)
        self.assertIn("--advertise=[::1]", result.arguments)

    def test_the_master_avoids_the_requested_ports(self):
        """Its port moves from 3000 in steps of 100, until it and the ports of up to 64 disks are free."""
        result = self.translate("server /data --address :3001 --console-address :3100")
        self.assertIn("--port=3200", result.arguments)

    def test_ranges_are_expanded(self):
        """Random patterns with up to three ranges, such as /d{007...009}/x{1...2}, are expanded."""
        rng = random.Random(1)
        for _ in range(40):
            pattern = "/d"
            expected = ["/d"]
            for _ in range(rng.randrange(4)):
                first = rng.randrange(12)
                width = rng.choice([1, 3])
                numbers = [f"{first + step:0{width}}" for step in range(rng.randint(1, 3))]
                tail = rng.choice(["", "/x", " *", "%s", "$HOME", ",", "=", "..."])
                pattern += f"{{{numbers[0]}...{numbers[-1]}}}{tail}"
                expected = [path + number + tail for path in expected for number in numbers]

            arguments = self.translate(shlex.join(["server", pattern, "last"])).arguments
            self.assertEqual(arguments[arguments.index("--") + 1:], [*expected, "last"])

    def test_an_unusual_pattern_is_expanded_or_refused_but_never_run(self):
        rng = random.Random(1)
        patterns = [
            "/{1...8}{1...8}",  # 64 directories, which is the limit
            "/{0...64}",  # 65 directories
            "/" + "{1...1}" * 146,  # 1,023 bytes, which is the limit
            "/d" + "{1...1}" * 146,  # 1,024 bytes
            "/" + "{0...999999}" * 80,  # The number of directories overflows 64 bits.
        ]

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
            result = self.translate(shlex.join(["server", pattern]), exit_status=0 if expected else 2)
            directories = [word for word in result.arguments if word.startswith("/")]
            self.assertEqual(directories, expected, pattern)
        self.assertFalse((self.dir / "ran").exists())

    def test_a_directory_that_is_not_on_a_volume_gets_a_warning(self):
        """/dev/shm stands for a mounted volume."""
        (self.dir / "link").symlink_to("/dev/shm")
        result = self.translate("server /absent{1...2}/disk /dev/shm /dev/shm/absent/disk link/absent /")
        self.assertEqual(re.findall(r"warning: (\S+) is not on a volume", result.messages),
                         ["/absent1/disk", "/absent2/disk", "/"])

    def test_an_invalid_command_is_refused_before_larder_runs(self):
        message_by_command = {
            "server": "at least one directory",
            "minio": "accepts only",
            "gateway s3": "accepts only",
            "server http://node{1...4}/data": "--machines",
            "server /d{1...999999}": "too many",
            "server /d{4...1}": "invalid range",
            "server /d{1..4}": "invalid range",
            "server " + "{1...1}" * 200: "too long",
            "server /d -S": "needs a value",
            "server /d --sftp=hidden": "--sftp is not supported",
            "server /d --address": "needs a value",
            "server /d --address 9000": "not valid",
            "server /d --address :65536": "not valid",
            "server /d --console-address 127.0.0.1:9001": "the same host",
        }
        for command, message in message_by_command.items():
            with self.subTest(command):
                result = self.translate(command, exit_status=2)
                self.assertEqual(result.arguments, [])
                self.assertIn(message, result.messages)

    def test_there_are_no_default_credentials(self):
        for env in [], ["MINIO_ROOT_USER= ", "MINIO_ROOT_PASSWORD="]:
            result = self.translate("server /data", env, exit_status=2)
            self.assertIn("no default password", result.messages)


class StoreTest(ServerTest):
    def machine_with_entry_point(self):
        """Returns a machine that starts through the entry point, and still gets the harness's options."""
        store = self.local_machine(tls=False)  # Like MinIO, the image serves plain HTTP.
        own = [LARDER, "server", "--port", store.port, *store.defaults("master"), *store.defaults("volume")]
        # The script replaces the entry point's "server" with `own`, and keeps its other arguments.
        store.env = [install_larder(store.root, f'shift; exec {shlex.join(map(str, own))} "$@"'), *ROOT_USER]
        store.program = ENTRY_POINT
        store.defaults = lambda part: []  # The entry point would refuse them, and `own` already has them.
        store.options = [f"--address={store.host}:{store.port + S3_OFFSET}",
                         f"--console-address=:{store.port + CONSOLE_OFFSET}"]
        return store

    def allowed_origins(self, store):
        """Returns those of APP and OTHER whose CORS preflight request succeeds."""
        allowed = []
        for origin in (APP, OTHER):
            headers = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
            if fetch("OPTIONS", store.settings["s3"] + "/photos/a", None, headers).status == 200:
                allowed.append(origin)
        return allowed

    def test_minios_command(self):
        store = self.machine_with_entry_point()

        # The store has MinIO's disks, health check, root user and CORS origins, and is private.
        output = store.start("disk{1...2}")
        self.assertIn("2 disks and 2 replicas", output)
        self.assertEqual(ignored(output), [])
        s3_url = f"http://{store.host}:{store.port + S3_OFFSET}"
        store.await_output(f"\nAPI: {s3_url}\n")
        self.expect(fetch("GET", s3_url + "/minio/health/live"), 200)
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
        response = store.s3().request("GET", "/a", None, {"Host": "photos.s3.example"})
        self.assertEqual(response.body, b"hosted")
        self.assertIn("https://s3.example/photos/a?", store.run_larder("share", "/photos/a").stdout)

        # They also apply on a machine that joins.
        joined = self.local_machine()
        joined.env = ROOT_USER + MAPPED
        output = joined.run("a", "--token", store / "a/security/token", "--setup-only")
        self.assertEqual(ignored(output), [])
        # The roster is the store's list of machines and shared options. This flag says that the variables
        # apply.
        self.assertTrue(store.record()["roster"]["minio_options"])

        # Options override them.
        store.env = ROOT_USER + MAPPED
        store.more["master"] = [f"--cors={OTHER}", '--s3-domain=""']  # These are further options.
        output = store.restart("a", "--s3-url", OTHER)
        self.assertEqual(ignored(output), names(MAPPED))
        self.assertEqual(self.allowed_origins(store), [OTHER])
        self.assertIn(OTHER + "/photos/a?", store.run_larder("share", "/photos/a").stdout)

        # Without the options, the variables apply again.
        store.more["master"] = []
        self.assertEqual(ignored(store.restart("a")), [])
        self.assertNotIn(OTHER, self.allowed_origins(store))

        # A variable that has not changed does not replace a later value of the store, and gets a warning.
        store.run_larder("config", "--yes", "set", "cors", OTHER)
        self.assertRegex(store.restart("a"), r"MINIO_API_CORS_ALLOW_ORIGIN\) is ignored")
        self.assertEqual(self.allowed_origins(store), [OTHER])

    def test_the_master_starts_despite_garbage_in_the_variables(self):
        store = self.local_machine()
        rng = random.Random(1)
        pieces = [",", ",http://", ",app://", "a.example", "[::1]", ":80", *"*/.:@#%\\é"]
        overlong_item = "x" * 400
        variables = []
        for name in names(MAPPED):
            garbage = "".join(rng.choices(pieces, k=800))
            variables.append(f"{name}={garbage},{overlong_item}")

        output = store.start("a", env=ROOT_USER + variables)

        self.assertIn("it is too long", output)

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

        # An empty variable, and one that only begins like MinIO's, must not be named.
        output = store.start("a", env=[*unused, "MINIO_EMPTY=", "MINION=1"])
        self.assertCountEqual(re.findall(r"(\S+) is ignored", output), names(unused))
        self.assertIn("does NOT encrypt", output)
        self.assertNotIn("hidden", output)
        self.assertEqual(self.allowed_origins(store), [])

        # The programs do not inherit the secrets.
        for child in store.children():
            self.assertNotIn(b"=hidden", pathlib.Path(f"/proc/{child}/environ").read_bytes())
