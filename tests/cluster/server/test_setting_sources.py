"""`larder config` shows the values that the servers have, whichever of its sources a setting comes from.

CLUSTER_ROUNDS sets the number of combinations that are drawn.

The sources are the arguments of `larder server`, its own file ("config"), the files for the master and for
the volume servers, and environment variables. A store that is created with ROOT counts as one with MinIO's
variables.
"""
import os
import pathlib
import random
import re
from typing import NamedTuple

from harness import seed
from supervised import ServerTest

class Option(NamedTuple):
    servers: list  # The servers that have the option.
    values: list  # The values to draw from.


ROOT = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=the-root-password"]
FLAG = ["true", "false"]
OPTIONS = {
    "access-log": Option(servers=["master"], values=["off", "all"]),
    "access-log-dir": Option(servers=["master"], values=["log1", "log2"]),
    "client-keys": Option(servers=["master"], values=FLAG),
    "encrypted-disks": Option(servers=["volume"], values=FLAG),
    "erasure": Option(servers=["master"], values=["2+1", "off"]),
    "log-level": Option(servers=["master", "volume"], values=["warn", "error"]),
    "overwrite": Option(servers=["master"], values=FLAG),
    "relay": Option(servers=["master"], values=FLAG),
    "replicas": Option(servers=["master"], values=["1"]),
    "s3-url": Option(servers=["master"], values=["https://one.example", "https://two.example"]),
    "trusted-proxy": Option(servers=["master"], values=["192.0.2.1", "192.0.2.2,192.0.2.3", ""]),
    "wake-hours": Option(servers=["master", "volume"], values=["1-2", "3-4", ""]),
    "zone": Option(servers=["volume"], values=["rack1", "rack2"]),
}
# `larder server` accepts these options only in files.
OPTIONS_OF_FILES = {
    "cache": Option(servers=["master"], values=["8M", "9M"]),
    "cors": Option(servers=["master"],
                   values=["https://a.example", "https://b.example,https://c.example", ""]),
    "down-after": Option(servers=["master"], values=["10m", "20m"]),
    "max-value": Option(servers=["master", "volume"], values=["1G", "2G"]),
    "md5sum": Option(servers=["master"], values=FLAG),
    "protect": Option(servers=["master"], values=FLAG),
    "reserve": Option(servers=["master", "volume"], values=["1M", "2M"]),
    "s3-domain": Option(servers=["master"], values=["one.example", "two.example"]),
    "threads": Option(servers=["master", "volume"], values=["1", "2"]),
}
ALL_OPTIONS = OPTIONS | OPTIONS_OF_FILES
VARIABLES = {
    "LARDER_CLIENT_KEYS": ["on", "off"],
    "LARDER_ENCRYPTED_DISKS": ["on", "off"],
    "MINIO_API_CORS_ALLOW_ORIGIN": ["https://d.example"],
    "MINIO_DOMAIN": ["three.example"],
    "MINIO_SERVER_URL": ["https://three.example"],
}


def draw_sources(rng):
    """Returns a list of NAME=VALUE for each source."""
    sources = {name: [] for name in ("arguments", "config", "master", "volume")}
    for name, option in ALL_OPTIONS.items():
        possible_sources = ["config", *option.servers]
        if name in OPTIONS:
            possible_sources.append("arguments")
        for source in possible_sources:
            if rng.random() < 0.25:
                sources[source].append(f"{name}={rng.choice(option.values)}")

    sources["variables"] = [f"{name}={rng.choice(values)}"
                            for name, values in VARIABLES.items() if rng.random() < 0.4]
    return sources


def restart_with(machine, arguments=(), config=(), master=(), volume=(), variables=()):
    """Starts a store on the disk "a" with a list of NAME=VALUE for each source, and returns its output."""
    if machine.running():
        machine.stop()
    (machine / "server.conf").write_text("".join(line + "\n" for line in config))
    machine.more = {"master": ["--" + line for line in master], "volume": ["--" + line for line in volume]}

    # Machine.start() would also wait for the store to settle, which would only add time.
    machine.launch("a", "--config=server.conf", *("--" + word for word in arguments), env=variables)
    return machine.await_banner()


def values_of(machine, server):
    """Returns the options of a running server. Its arguments override the lines of its file."""
    pid = machine.parts()["master" if server == "master" else "a"]
    words = pathlib.Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    arguments = parse_settings(word.removeprefix("--") for word in words if word.startswith("--"))
    lines = pathlib.Path(arguments["config"]).read_text().splitlines()
    return parse_settings(lines) | arguments


def parse_settings(lines):
    settings = {}
    for line in lines:
        name, _, value = line.partition("=")
        settings[name] = value
    return settings


def report(machine):
    """Returns the rows of `larder config`, by their names."""
    return {row["name"]: row for row in machine.run_larder("config", "--json").json()}


def value_and_origin(machine, name):
    row = report(machine)[name]
    return row["value"], row["origin"]


def ignored(output):
    """Returns the settings that the warnings call ineffective."""
    return re.findall(r"warning: .*?'([\w-]+)' (?:on the command line )?has no effect", output)


class SourcesTest(ServerTest):
    def assert_shown(self, rows, server, name, value):
        """Checks that the report has the server's `value`, or the default if it is empty or None. The row's
        name may begin with the server's, as in master-reserve."""
        row = rows.get(f"{server}-{name}")
        # The row "max-value" applies only to the master, so the volume server must have no limit.
        if not row and (server, name) == ("volume", "max-value"):
            self.assertIsNone(value)
            return

        row = row or rows[name]
        expected = {"true": "on", "false": "off"}.get(value, value) or row["default"]
        self.assertEqual(row["value"].removesuffix(" (auto)"), expected, (server, row))

    def test_the_report_has_the_values_of_the_servers(self):
        rng = random.Random(seed(101))
        store = self.local_machine()
        store.env = ROOT  # MinIO's other variables apply only in a store that was created with these.
        for _ in range(int(os.environ.get("CLUSTER_ROUNDS") or 15)):
            sources = draw_sources(rng)
            restart_with(store, **sources)
            rows = report(store)
            values = {server: values_of(store, server) for server in ("master", "volume")}

            with self.subTest(sources=sources):
                for name, option in ALL_OPTIONS.items():
                    for server in option.servers:
                        self.assert_shown(rows, server, name, values[server].get(name))

    def test_minio_openid_is_on_by_its_variable(self):
        store = self.local_machine()
        restart_with(store)
        self.assertEqual(value_and_origin(store, "minio-openid"), ("off", "default"))

        restart_with(store, variables=["LARDER_MINIO_OPENID=on"])
        self.assertEqual(value_and_origin(store, "minio-openid"), ("on", "variable"))

    def test_minio_openid_is_on_in_a_store_with_minios_variables(self):
        store = self.local_machine()

        output = restart_with(store, arguments=["no-minio-openid"], variables=ROOT)

        self.assertEqual(value_and_origin(store, "minio-openid"), ("on", "default"))
        self.assertEqual(ignored(output), ["minio-openid"])

    def test_encrypted_disks_is_on_by_a_line_for_the_volume_servers(self):
        store = self.local_machine()

        output = restart_with(store, config=["encrypted-disks=false"], volume=["encrypted-disks=true"])

        self.assertEqual(values_of(store, "volume")["encrypted-disks"], "true")
        self.assertEqual(value_and_origin(store, "encrypted-disks"), ("on", "file"))
        self.assertIn("server.conf:1: 'encrypted-disks' has no effect", output)

    def test_a_line_that_the_supervisor_overrides_gets_a_warning(self):
        store = self.local_machine()
        # The supervisor sets overwrite, zone and weight itself. The other two lines take effect.
        output = restart_with(store, master=["overwrite=false", "log-level=warn", "cache=8M"],
                              volume=["zone=rack", "weight=1G"])
        self.assertEqual(sorted(ignored(output)), ["overwrite", "weight", "zone"])
        self.assertRegex(output, r"master-defaults.conf:\d+: 'overwrite' has no effect.* Move the line")
        self.assertEqual(value_and_origin(store, "overwrite"), ("on", "default"))
        self.assertEqual(values_of(store, "master")["overwrite"], "true")
        self.assertNotEqual(values_of(store, "volume")["zone"], "rack")

    def test_an_invalid_line_is_not_remembered(self):
        store = self.local_machine()
        store.more["master"] = ["--client-keys=ture"]
        self.assert_refused(store, ["a"], "client-keys: 'ture' is not true or false", status=2)
