"""`larder config`, the warning about deleted lines, and the other programs' options in server.conf.

`larder server` is a supervisor that runs a master, and a volume server for each disk. It remembers many
settings on its disks, so deleting a line does not reset them. `larder config unset` resets such a setting,
and restarts the store. "a", "b" and so on are disks, and `store / "a"` is such a path. start() returns the
output of the start, and fill() stores objects and returns them.
"""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import unittest
from typing import NamedTuple

from access import basic
from certificates import openssl
from command_runner import ANY, run_command, run_larder
from failover import FailoverTest, roster
from harness import BIN, fetch
from store_secrets import ON_DISKS
from supervised import LARDER, ServerTest, objects
from waiting import wait_for

CONFIG = ("--config", "server.conf")


class Setting(NamedTuple):
    value: str
    origin: str


def write_private_file(path, line):
    path.write_text(line + "\n")
    path.chmod(0o600)


def restart_with_config(machine, lines, *args, **how):
    """Starts the machine with these lines as its server.conf, and returns the output of the start."""
    if machine.running():
        machine.stop()
    (machine / "server.conf").write_text(lines)
    return machine.start(*CONFIG, *args, **how)


def settings(machine):
    """Returns the value and the origin of each setting, with paths relative to the machine's directory."""
    table = machine.run_larder("config").stdout.replace(f"{machine.top}/", "")
    found = {}
    for line in table.splitlines()[1:]:  # The first line has the headings.
        name, value, origin = re.fullmatch(r"(\S+) +(.*?)  +(.*)", line).groups()
        found[name] = Setting(value, origin)
    return found


def unset(machine, name):
    """Runs `larder config unset --yes`, and waits until the store has settled after its restart."""
    finished = machine.run_larder("config", "unset", name, "--yes")
    machine.read_settings()
    machine.catch_up()
    return finished


def arguments_of(machine, part):
    """Returns the command line of the machine's "master", or of the volume server of a disk."""
    return pathlib.Path(f"/proc/{machine.parts().get(part)}/cmdline").read_text().split("\0")


def options_in_help(text):
    """Returns the description of each long option in a program's help, joined into one line."""
    entries = re.split(r"(?m)^  (?:-., |    )--", text)[1:]  # An entry begins with "  -x, --" or "      --".
    return {re.match(r"[\w-]+", entry)[0]: " ".join(entry.split()) for entry in entries}


def complaint_about_huge_value(command, option):
    """Returns the program's error about a huge value in its config file, from the quoted value on."""
    finished = run_command(*command, "--config=/dev/stdin", "--version", data=f"{option}=99999999999\n",
                           exit_status=(0, 2))
    return finished.stderr.partition("'")[2]


class ConfigTest(ServerTest):
    def test_origins_and_secrets(self):
        store = self.local_machine()
        # The harness writes these options to master-defaults.conf and volume-defaults.conf.
        store.more = {"master": ["--cache=9M", "--threads=1", "--fallback=http://u:hush@127.0.0.1:1/?hush"],
                      "volume": ["--reserve=2M"]}
        # The file has a byte order mark, Windows line endings, and loose spellings of the names.
        lines = ("\ufeffdir = a\r\n"  # line 1
                 "dir = b\r\n"
                 "# Comment\r\n"
                 "CORS = https://a.example\r\n"  # line 4
                 "cors = https://b.example\r\n"
                 "cache = 8M # small\r\n"  # line 6
                 "scrub_days = 0\r\n"
                 "master-reserve = 1M\r\n"
                 "no-md5sum\r\n"  # line 9
                 "upload-pause = 9m\r\n"
                 "zone = one\r\n"
                 "repair-share = 30%\r\n")
        restart_with_config(store, lines, "--zone", "two",
                            env=["MINIO_ROOT_USER=hush-name", "MINIO_ROOT_PASSWORD=hush-password",
                                 "MINIO_DOMAIN=s3.example",
                                 "MINIO_NOTIFY_WEBHOOK_ENDPOINT=http://127.0.0.1:1/hush"])

        # The report has each setting's value and origin.
        found = settings(store)
        self.assertEqual(found["dir"], Setting("a,b", "server.conf:1,2"))
        self.assertEqual(found["cors"], Setting("https://a.example,https://b.example", "server.conf:4,5"))
        self.assertEqual(found["cache"], Setting("8M", "server.conf:6"))
        self.assertEqual(found["md5sum"], Setting("off", "server.conf:9"))
        self.assertEqual(found["zone"], Setting("two", "command line"))
        self.assertEqual(found["s3-domain"], Setting("s3.example", "variable MINIO_DOMAIN"))
        self.assertEqual(found["root-user"], Setting("(hidden)", "variable MINIO_ROOT_USER"))
        self.assertEqual(found["replicas"], Setting("2 (auto)", "default"))
        self.assertEqual(found["failover"], Setting("on", "default"))
        self.assertIn("master-defaults.conf:", found["master-threads"].origin)
        self.assertIn("volume-defaults.conf:", found["reserve"].origin)

        # Neither the report nor its copy on a disk has a secret. All secrets here contain "hush".
        self.assertNotIn("hush", store.run_larder("config").output)
        self.assertNotIn("hush", (store / "b/settings.json").read_text())

        # One setting can be asked for, even with a loose spelling.
        self.assertEqual(store.run_larder("config", "--json", "Scrub_Days").json()["value"], "0")
        self.assertIn("no setting 'colour'", store.run_larder("config", "colour", exit_status=2).stderr)

        # The programs have got the options from the file.
        for option in ("--cache=8M", "--reserve=1M", "--upload-pause=9m"):
            self.assertIn(option, arguments_of(store, "master"))
        for option in ("--scrub-days=0", "--upload-pause=9m"):
            self.assertIn(option, arguments_of(store, "b"))
        response = fetch("GET", store.url + "/key", None, {"Origin": "https://a.example"}, follow=False)
        self.assertIn("access-control-allow-origin", response.headers)

        # Only an edit that would change a setting gets a warning.
        self.assertNotIn("warning", store.run_larder("config").output)
        text = (store / "server.conf").read_text()
        # --forget is an action and not a setting.
        (store / "server.conf").write_text(text + "\n  # A comment\nForget=c\n")
        self.assertNotIn("warning", store.run_larder("config").output)
        (store / "server.conf").write_text(text + "scrub-days = 7\n")
        self.assertIn("has changed since the start", store.run_larder("config").stderr)

        # An invalid line is reported before a restart would fail.
        for name, value in (("scrub-dyas", "7"), ("scrub-days", "often")):
            (store / "server.conf").write_text(f"dir = a,b\n{name} = {value}\n")
            report = store.run_larder("config")
            self.assertRegex(report.stderr, f"server.conf:2: {name}: .*\n.*before you restart")
            self.assertNotIn("Restart the server", report.output)

        # A stopped store still has a report, and refuses to start with an invalid line or a secret.
        store.stop()
        self.assertIn("settings of its last run", store.run_larder("config").stderr)
        self.assertIn("is not running", store.run_larder("config", "unset", "zone", exit_status=1).stderr)
        self.assert_refused(store, CONFIG, "server.conf:2: scrub-days: 'often'", status=2)
        (store / "server.conf").write_text("fallback = http://u:hush@127.0.0.1:1\n")
        self.assert_refused(store, [*CONFIG, "a", "b"], "may contain a secret", status=2)

    def test_the_file_accepts_the_options_of_the_programs(self):
        """Each option has the same default and the same limits as in its own program."""
        store = self.local_machine()
        store.start("a")
        defaults = {row["name"]: row["default"] for row in store.run_larder("config", "--json").json()}
        server_options = options_in_help(run_larder("server", "--help").stdout)

        # `larder server` sets these options itself.
        managed = (r"db|volumes|subvolumes|socket-dir|cluster.*|join|credentials-role|unready-file|founding"
                   r"|master|base|weight|minio-auto-encryption|protected-volumes")

        for part in ("master", "volume"):
            program = f"{BIN}/larder-{part}"
            for option, description in options_in_help(run_command(program, "--help").stdout).items():
                if option in server_options or re.fullmatch(managed, option):
                    continue
                # Both programs have these two options, so the master's gets a prefix in the file.
                has_prefix = part == "master" and option in ("reserve", "pool-threads")
                name = f"master-{option}" if has_prefix else option
                if defaults[name] != "none":
                    self.assertIn("(default: " + defaults[name], description)
                if (part, option) != ("master", "threads"):  # The volume servers have the lower limit.
                    self.assertEqual(complaint_about_huge_value([LARDER, "server"], name),
                                     complaint_about_huge_value([program], option), name)

    def test_a_deleted_line_is_reported_until_it_is_unset(self):
        store = self.local_machine()
        lines = "zone = rack\nreplicas = 4\nerasure = 2+1\nname = s3.example\nno-failover\nrelay\n"
        restart_with_config(store, lines, "a", "b", "c", "d")
        stored = self.fill(store, objects(2))
        # The machine's own setting cannot be unset while a line sets it that the command cannot delete.
        self.assertIn("server.conf:1", store.run_larder("config", "unset", "zone", exit_status=1).stderr)

        # Each start, and the status, name the settings that are still in force without their lines.
        # "relay" is missing here, because it is not remembered.
        names = ["replicas", "erasure", "zone", "failover", "name"]
        advice = re.compile(r"'larder config unset (\S+)'")
        for _ in range(2):
            banner = restart_with_config(store, "", "a", "b", "c", "d")
            self.assertEqual(advice.findall(banner), names)
            status = store.run_larder("status", exit_status=ANY)
            self.assertEqual(advice.findall(status.stderr), names)

        # Unsetting needs a confirmation, and a dry run shows the consequences.
        self.assertIn("already has its default", unset(store, "relay").stdout)
        self.assertIn("fail together", store.run_larder("config", "unset", "zone", "--dry-run").stdout)
        self.assertIn("add --yes", store.run_larder("config", "unset", "zone", exit_status=1).stderr)
        self.assertEqual(settings(store)["zone"], ("rack", "disk"))

        # Unsetting ends the warnings. The replica count stays at 4, and the objects are intact.
        for name in names:
            self.assertIn("Done", unset(store, name).stdout)
            self.assertEqual(settings(store)[name].origin, "default")
        self.assertNotIn("config unset", store.run_larder("status", exit_status=ANY).output)
        self.assertNotIn("config unset", restart_with_config(store, "", "a", "b", "c", "d"))
        self.assertEqual(store.admin("status")["replicas"], 4)
        self.assertIn("--erasure=off", arguments_of(store, "master"))
        self.assertNotIn("rack", {volume["zone"] for volume in store.volumes()})
        self.assert_readable(store, stored)

    def test_a_request_survives_a_crash(self):
        store = self.local_machine()
        store.start("a", "--zone", "rack")
        self.assertNotIn("config unset", store.restart("a"))

        # The command leaves its request for the supervisor, and then both are killed.
        store.server.pause()
        with subprocess.Popen([LARDER, "config", "--store", store.home, "unset", "zone", "-y"],
                              stdout=subprocess.DEVNULL) as command:
            wait_for("the request exists", (store / "a/unset.request").exists,
                     every=0.1, ignoring=OSError)
            command.kill()
        store.stop(signal.SIGKILL)

        # The next start carries out the request.
        store.start("a")
        self.assertEqual(settings(store)["zone"].origin, "default")
        self.assertNotIn("will change", unset(store, "zone").output)


class SafetyTest(ServerTest):
    def test_unset_never_opens_or_stops_the_store(self):
        store = self.local_machine(tls=False)  # The certificate turns TLS on, and `unset` turns it off.
        write_private_file(store / "secret", "s" * 40)
        write_private_file(store / "keys", "app the-secret-of-app admin")
        password = "p" * 20
        write_private_file(store / "password", password)
        openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=own",
                "-keyout", store / "key.pem", "-out", store / "cert.pem",
                "-addext", f"subjectAltName=IP:{store.host}")

        # The store begins with the root user "former", and then switches to the operator's own files.
        restart_with_config(store, "root-user = former\nroot-password-file = password\n", "a", ON_DISKS)
        stored = self.fill(store, objects(1))
        lines = "credentials = keys\nsecret = secret\ntls-cert = cert.pem\ntls-key = key.pem\n"
        output = restart_with_config(store, lines, "a")
        self.assertIn("does not revoke its access key", output)
        # The store's own security/credentials, which is now unused, still has the access key "former".
        store.run_larder("key", "remove", "former", "--force")

        # The certificate cannot be unset while a line still names its key.
        restart_with_config(store, "tls-key = key.pem\n", "a")
        self.assertIn("has not dropped",
                      store.run_larder("config", "unset", "tls-cert", "-y", exit_status=1).stderr)
        store.await_banner(2)
        self.assertEqual(settings(store)["tls-cert"], ("cert.pem", "disk"))

        def assert_only_the_current_access_key_works():
            url = store.url + "/photos/0"
            self.expect(fetch("GET", url), 401)
            self.expect(fetch("GET", url, None, basic("app:the-secret-of-app")), 200)
            self.expect(fetch("GET", url, None, basic("former:" + password)), 403)

        # No `unset` changes who has access.
        restart_with_config(store, "", "a")
        assert_only_the_current_access_key_works()
        for name in ("credentials", "secret", "tls-cert", "tls"):
            self.assertIn("add --yes", store.run_larder("config", "unset", name, exit_status=1).stderr)
            self.assertIn("Done", unset(store, name).stdout)
            assert_only_the_current_access_key_works()
        # Only the harness's --listen is still remembered.
        self.assertEqual(set(store.record()["settings"]), {"listen"})
        self.assert_readable(store, stored)

    def test_unset_does_not_bring_back_a_replaced_secret(self):
        store = self.local_machine()
        write_private_file(store / "secret", "secret" * 8)
        write_private_file(store / "password", "password" * 8)

        # The store generates a cluster secret, which leaks. The operator replaces it, and deletes that line.
        restart_with_config(store, "root-user = root\nroot-password-file = password\n", "a", "b", ON_DISKS)
        shutil.copy(store / "a/security/secret", store / "leaked")
        restart_with_config(store, "secret = secret\n", "a", "b")
        restart_with_config(store, "", "a", "b")

        # Unsetting keeps the present secret, even if its file has moved.
        present = (store / "secret").rename(store / "moved")
        self.assertIn("Done", unset(store, "secret").stdout)
        self.assertIn("secret", store.run_larder("ls", "--secret", store / "leaked", exit_status=1).stderr)
        store.run_larder("ls", "--secret", present)
        self.assertEqual((store / "b/security-copy/secret").read_text(), present.read_text())

        # So does an empty value in the file. The file "password" serves as a third cluster secret here.
        restart_with_config(store, "secret = password\n", "a", "b")
        restart_with_config(store, "secret =\n", "a", "b")
        self.assertIn("secret", store.run_larder("ls", "--secret", present, exit_status=1).stderr)
        store.run_larder("ls", "--secret", store / "password")

    @unittest.skipIf(os.geteuid(), "only root can change a file's owner")
    def test_root_follows_no_link_of_another_user(self):
        store = self.local_machine()
        store.start("a")

        # Root follows its own links to the store, but not a link of another user.
        (store / "inner").symlink_to(store / "a")
        (store / "outer").symlink_to("inner")
        store.home = f"{store / 'outer'}/"  # run_larder() passes this path as --store.
        self.assertEqual(settings(store)["dir"], ("a", "command line"))
        os.lchown(store / "inner", uid=12345, gid=12345)
        self.assertIn("symbolic link", store.run_larder("config", "unset", "zone", exit_status=1).stderr)

        # The settings file itself may not be a link.
        store.home = store / "a"
        (store / "a/settings.json").rename(store / "moved")
        (store / "a/settings.json").symlink_to(store / "moved")
        self.assertIn("symbolic link", store.run_larder("config", exit_status=1).stderr)


class SharedTest(FailoverTest):
    def test_unset_reaches_every_master(self):
        machines = self.start_cluster()  # Each of these three machines runs a master.
        first, second, _ = machines

        def await_option(option, is_set):
            for machine in machines:
                wait_for(f"{option} is {is_set}",
                         lambda machine=machine: (option in arguments_of(machine, "master")) == is_set,
                         ignoring=OSError)
            self.await_cluster(*machines)

        # A setting that other machines need cannot be unset.
        restart_with_config(first, "trusted-proxy = 192.0.2.4\ns3-domain = one.example\nlisten = 0.0.0.0\n",
                            "a")
        await_option("--s3-domain=one.example", is_set=True)
        restart_with_config(first, "trusted-proxy = 192.0.2.4\ns3-domain = one.example\n", "a")
        self.assertIn("other machines need it",
                      first.run_larder("config", "unset", "listen", "-y", exit_status=1).stderr)
        self.await_cluster(*machines)

        # Another machine's later value overrides the first machine's line.
        self.assertNotIn("config unset", restart_with_config(second, "s3-domain = two.example\n", "a"))
        await_option("--s3-domain=two.example", is_set=True)
        self.assertRegex(settings(first)["s3-domain"].origin,
                         r"^store, from the configuration on 10.9.0.2 at .* overrides server.conf:2$")
        self.assertIn("'s3-domain' (", first.run_larder("status", exit_status=ANY).stderr)

        # Any machine can unset a shared setting, although another has a line for it.
        self.assertEqual(settings(second)["trusted-proxy"].value, "192.0.2.4")
        self.assertIn("X-Forwarded-For", unset(second, "trusted-proxy").stdout)
        # The roster is the list of machines and shared options, of which each machine has a copy.
        self.assertNotIn("trusted-proxy", roster(second)["options"])
        await_option("--trusted-proxy=192.0.2.4", is_set=False)
        self.assertEqual(settings(first)["trusted-proxy"].value, "none")
