"""`larder config`, the warning about deleted lines, and the other programs' options in server.conf."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

from access import basic
from certificates import openssl
from failover import FailoverTest, roster
from harness import BIN, fetch
from supervised import LARDER, ServerTest, objects

CONFIG = ("--config", "server.conf")


def start(machine, lines, *args, **how):
    if machine.running():
        machine.stop()
    (machine / "server.conf").write_text(lines)
    return machine.start(*CONFIG, *args, **how)


def settings(machine):
    """Returns the value and the origin of each setting, with paths relative to the machine's directory."""
    lines = machine.larder("config").replace(f"{machine.top}/", "").splitlines()[1:]
    rows = (re.fullmatch(r"(\S+) +(.*?)  +(.*)", line) for line in lines if not line.startswith("larder:"))
    return {row[1]: (row[2], row[3]) for row in rows}


def unset(machine, name):
    said = machine.larder("config", "unset", name, "--yes")
    machine.read_settings()
    machine.catch_up()
    return said


def arguments(machine, part):
    return pathlib.Path(f"/proc/{machine.parts().get(part)}/cmdline").read_text().split("\0")


def run(*argv, lines=""):
    return subprocess.run(argv, input=lines, text=True, capture_output=True)


class ConfigTest(ServerTest):
    def test_origins_and_secrets(self):
        store = self.local_machine()
        store.more = {"master": ["--cache=9M", "--threads=1", "--fallback=http://u:hush@127.0.0.1:1/?hush"],
                      "volume": ["--reserve=2M"]}
        lines = ("\ufeffdir = a\r\ndir = b\r\n# Comment\r\nCORS = https://a.example\r\n"
                 "cors = https://b.example\r\ncache = 8M # small\r\nscrub_days = 0\r\nmaster-reserve = 1M\r\n"
                 "no-md5sum\r\nupload-pause = 9m\r\nzone = one\r\nrepair-share = 30%\r\n")
        start(store, lines, "--zone", "two",
              env=["MINIO_ROOT_USER=hush-name", "MINIO_ROOT_PASSWORD=hush-password",
                   "MINIO_DOMAIN=s3.example", "MINIO_NOTIFY_WEBHOOK_ENDPOINT=http://127.0.0.1:1/hush"])
        found = settings(store)
        expected = {"dir": ("a,b", "server.conf:1,2"), "cache": ("8M", "server.conf:6"),
                    "cors": ("https://a.example,https://b.example", "server.conf:4,5"),
                    "md5sum": ("off", "server.conf:9"), "zone": ("two", "command line"),
                    "s3-domain": ("s3.example", "variable MINIO_DOMAIN"), "replicas": ("2 (auto)", "default"),
                    "root-user": ("(hidden)", "variable MINIO_ROOT_USER"), "failover": ("on", "default")}
        self.assertEqual({name: found[name] for name in expected}, expected)
        self.assertIn("master-defaults.conf:", found["master-threads"][1])
        self.assertIn("volume-defaults.conf:", found["reserve"][1])
        self.assertNotIn("hush", store.larder("config") + (store / "b/settings.json").read_text())
        self.assertEqual(json.loads(store.larder("config", "--json", "Scrub_Days"))["value"], "0")
        self.assertIn("no setting 'colour'", store.larder("config", "colour", status=2))

        self.assertLess({"--cache=8M", "--reserve=1M", "--upload-pause=9m"}, set(arguments(store, "master")))
        self.assertLess({"--scrub-days=0", "--upload-pause=9m"}, set(arguments(store, "b")))
        response = fetch("GET", store.url + "/key", None, {"Origin": "https://a.example"}, follow=False)
        self.assertIn("access-control-allow-origin", response.headers)

        self.assertNotIn("warning", store.larder("config"))
        text = (store / "server.conf").read_text()
        (store / "server.conf").write_text(text + "\n  # A comment\nForget=c\n")
        self.assertNotIn("warning", store.larder("config"))
        (store / "server.conf").write_text(text + "scrub-days = 7\n")
        self.assertIn("has changed since the start", store.larder("config"))
        for line in "scrub-dyas = 7", "scrub-days = often":
            (store / "server.conf").write_text(f"dir = a,b\n{line}\n")
            said = store.larder("config")
            self.assertRegex(said, f"server.conf:2: {line.split()[0]}: .*\n.*before you restart")
            self.assertNotIn("Restart the server", said)
        store.stop()
        self.assertIn("settings of its last run", store.larder("config"))
        self.assertIn("is not running", store.larder("config", "unset", "zone", status=1))
        self.assert_refused(store, CONFIG, "server.conf:2: scrub-days: 'often'", status=2)
        (store / "server.conf").write_text("fallback = http://u:hush@127.0.0.1:1\n")
        self.assert_refused(store, [*CONFIG, "a", "b"], "may contain a secret", status=2)

    def test_the_file_accepts_the_options_of_the_programs(self):
        """Each option has the same default and the same limits as in its own program."""
        store = self.local_machine()
        store.start("a")
        defaults = {row["name"]: row["default"] for row in json.loads(store.larder("config", "--json"))}
        own = re.findall(r"(?m)^  (?:-., |    )--([\w-]+)", run(LARDER, "server", "--help").stdout)
        managed = (r"db|volumes|subvolumes|socket-dir|cluster.*|join|credentials-role|unready-file|founding"
                   r"|master|base|weight|minio-auto-encryption")

        for part in ("master", "volume"):
            program = f"{BIN}/larder-{part}"
            for entry in re.split(r"(?m)^  (?:-., |    )--", run(program, "--help").stdout)[1:]:
                option = entry.split()[0]
                if option in own or re.fullmatch(managed, option):
                    continue
                has_prefix = part == "master" and option in ("reserve", "pool-threads")
                name = f"master-{option}" if has_prefix else option
                if defaults[name] != "none":
                    self.assertIn("(default: " + defaults[name], " ".join(entry.split()))
                if (part, option) != ("master", "threads"):  # The volume servers have the lower limit.
                    ours, theirs = (
                        run(*argv, "--config=/dev/stdin", "--version", lines=f"{word}=99999999999\n").stderr
                        for argv, word in (([LARDER, "server"], name), ([program], option)))
                    self.assertEqual(ours.partition("'")[2], theirs.partition("'")[2], name)

    def test_a_deleted_line_is_reported_until_it_is_unset(self):
        store = self.local_machine()
        start(store, "zone = rack\nreplicas = 4\nerasure = 2+1\nname = s3.example\nno-failover\nrelay\n",
              *"abcd")
        stored = self.fill(store, objects(2))
        self.assertIn("server.conf:1", store.larder("config", "unset", "zone", status=1))

        # Each start, and the status, name the settings that are still in force without their lines.
        names = ["replicas", "erasure", "zone", "failover", "name"]
        for _ in range(2):
            for said in start(store, "", *"abcd"), store.larder("status", status=None):
                self.assertEqual(re.findall(r"'larder config unset (\S+)'", said), names)

        # Unsetting needs a confirmation, and a dry run shows the consequences.
        self.assertIn("already has its default", unset(store, "relay"))
        self.assertIn("fail together", store.larder("config", "unset", "zone", "--dry-run"))
        self.assertIn("add --yes", store.larder("config", "unset", "zone", status=1))
        self.assertEqual(settings(store)["zone"], ("rack", "disk"))

        # Unsetting ends the warnings. The replica count stays at 4, and the objects are intact.
        for name in names:
            self.assertRegex(unset(store, name), rf"\n{name} .* default\n")
        self.assertNotIn("config unset", store.larder("status", status=None) + start(store, "", *"abcd"))
        self.assertEqual(store.admin("status")["replicas"], 4)
        self.assertIn("--erasure=off", arguments(store, "master"))
        self.assertNotIn("rack", {volume["zone"] for volume in store.volumes()})
        self.assert_readable(store, stored)

    def test_a_request_survives_a_crash(self):
        store = self.local_machine()
        store.start("a", "--zone", "rack")
        self.assertNotIn("config unset", store.restart("a"))
        store.server.pause()
        with subprocess.Popen([LARDER, "config", "--store", store.home, "unset", "zone", "-y"],
                              stdout=subprocess.DEVNULL) as command:
            store.until("the request exists", (store / "a/unset.request").is_symlink)
            command.kill()
        store.stop(signal.SIGKILL)
        store.start("a")
        self.assertEqual(settings(store)["zone"][1], "default")
        self.assertNotIn("will change", unset(store, "zone"))


class SafetyTest(ServerTest):
    def test_unset_never_opens_or_stops_the_store(self):
        store = self.local_machine(tls=False)  # The certificate turns TLS on, and `unset` turns it off.
        files = {"secret": "s" * 40, "keys": "app the-secret-of-app admin", "password": "p" * 20}
        for name, text in files.items():
            (store / name).write_text(text + "\n")
            (store / name).chmod(0o600)
        openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=own",
                "-keyout", store / "key.pem", "-out", store / "cert.pem",
                "-addext", f"subjectAltName=IP:{store.host}")
        start(store, "root-user = former\nroot-password-file = password\n", "a")
        stored = self.fill(store, objects(1))
        said = start(store, "credentials = keys\nsecret = secret\ntls-cert = cert.pem\ntls-key = key.pem\n",
                     "a")
        self.assertIn("does not revoke its access key", said)
        store.larder("key", "remove", "former", "--force")  # The unused security/credentials still has it.
        start(store, "tls-key = key.pem\n", "a")
        self.assertIn("has not dropped", store.larder("config", "unset", "tls-cert", "-y", status=1))
        store.await_banner(2)
        self.assertEqual(settings(store)["tls-cert"], ("cert.pem", "disk"))

        def access():
            return [fetch("GET", store.url + "/photos/0", None, headers).status
                    for headers in (None, basic("app:the-secret-of-app"), basic("former:" + "p" * 20))]
        start(store, "", "a")
        self.assertEqual(access(), [401, 200, 403])
        for name in ("credentials", "secret", "tls-cert", "tls"):
            self.assertIn("add --yes", store.larder("config", "unset", name, status=1))
            self.assertIn("Done", unset(store, name))
            self.assertEqual(access(), [401, 200, 403], name)
        self.assertEqual(set(store.record()["settings"]), {"listen"})
        self.assert_readable(store, stored)

    def test_unset_does_not_bring_back_a_replaced_secret(self):
        store = self.local_machine()
        for name in "secret", "password":
            (store / name).write_text(name * 8 + "\n")
            (store / name).chmod(0o600)
        start(store, "root-user = root\nroot-password-file = password\n", "a", "b")
        shutil.copy(store / "a/security/secret", store / "leaked")
        start(store, "secret = secret\n", "a", "b")
        start(store, "", "a", "b")

        # Unsetting keeps the present secret, even if its file has moved.
        present = (store / "secret").rename(store / "moved")
        self.assertIn("Done", unset(store, "secret"))
        self.assertIn("secret", store.larder("ls", "--secret", store / "leaked", status=1))
        store.larder("ls", "--secret", present)
        self.assertEqual((store / "b/security-copy/secret").read_text(), present.read_text())

        # So does an empty value in the file.
        start(store, "secret = password\n", "a", "b")
        start(store, "secret =\n", "a", "b")
        self.assertIn("secret", store.larder("ls", "--secret", present, status=1))
        store.larder("ls", "--secret", store / "password")

    def test_root_follows_no_link_of_another_user(self):
        if os.geteuid():
            self.skipTest("only root can change a file's owner")
        store = self.local_machine()
        store.start("a")

        # Root follows its own links to the store, but not a link of another user.
        (store / "inner").symlink_to(store / "a")
        (store / "outer").symlink_to("inner")
        store.home = f"{store / 'outer'}/"
        self.assertEqual(settings(store)["dir"], ("a", "command line"))
        os.lchown(store / "inner", 12345, 12345)
        self.assertIn("symbolic link", store.larder("config", "unset", "zone", status=1))

        # The settings file itself may not be a link.
        store.home = store / "a"
        (store / "a/settings.json").rename(store / "moved")
        (store / "a/settings.json").symlink_to(store / "moved")
        self.assertIn("symbolic link", store.larder("config", status=1))


class SharedTest(FailoverTest):
    def test_unset_reaches_every_master(self):
        first, second, _ = machines = self.start_cluster()

        def await_option(option, is_set):
            for machine in machines:
                machine.until(f"{option} is {is_set}",
                              lambda m=machine: (option in arguments(m, "master")) == is_set)
            self.await_cluster(*machines)

        start(first, "trusted-proxy = 192.0.2.4\ns3-domain = one.example\nlisten = 0.0.0.0\n", "a")
        await_option("--s3-domain=one.example", True)
        said = start(first, "s3-domain = one.example\n", "a")
        self.assertIn("'larder config unset trusted-proxy'", said)
        self.assertIn("other machines need it", first.larder("config", "unset", "listen", "-y", status=1))
        self.await_cluster(*machines)
        self.assertNotIn("config unset", start(second, "s3-domain = two.example\n", "a"))
        await_option("--s3-domain=two.example", True)
        self.assertEqual(settings(first)["s3-domain"],
                         ("two.example", "store, which overrides server.conf:1"))
        self.assertIn("may also replace the store's 's3-domain",
                      first.larder("config", "unset", "trusted-proxy", "-n"))

        self.assertEqual(settings(second)["trusted-proxy"], ("192.0.2.4", "store"))
        self.assertIn("X-Forwarded-For", unset(second, "trusted-proxy"))
        self.assertNotIn("trusted-proxy", roster(second)["options"])
        await_option("--trusted-proxy=192.0.2.4", False)
        self.assertNotIn("trusted-proxy", first.larder("status", status=None))
