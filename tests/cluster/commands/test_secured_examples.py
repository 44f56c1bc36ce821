"""The examples in every command's --help work on three machines with TLS and access keys.

They run as root on a follower, and as an ordinary user elsewhere, also while the first machine is down. Each
machine is a network namespace, and the Nth machine has the address 10.9.0.N. `machine / NAME` is a path in
its working directory, and "a" is its first disk. The tables below select examples by regular expressions.
"""
import contextlib
import os
import re
import signal
import subprocess

from failover import FailoverTest, status
from harness import BIN, COMPLAINTS, SLOW, patience
from offsite_drill import needs_rclone
from test_help_examples import commands, example_lines
from timing import no_stalls
from waiting import wait_for

# Each of these commands uses what the earlier commands have stored.
EVERYDAY = "put sync get ls du share cp mv unlink find watch rm undo bench".split()
# These need a fourth machine.
DEPARTURES = "add-volume drain retire remove-volume".split()

# An example must work unless it is listed here, so a new command is tested without further ado.
LEFT_OUT = {
    "creates a store": r"larder server",
    "controls the service, which the release tier does under systemd":
        r"larder (disk|token|join|init|take-over|secrets|config set)",
    "needs a volume server that was started by hand": r"add-volume --zone",
    "needs a store with shards": r"shard|--join",
    "needs MinIO": r"minio:",
    "needs a lost disk, index or object": r"larder (recover|rebuild|restore /)|--replace|--acknowledge",
    "needs an encrypted file, and contacts no store": r"larder decrypt",
}

# These examples need the permission `keys`, which root has, and an ordinary user lacks.
FOR_ADMINISTRATORS = r"larder share .*--(name|revoke)"

# What an example assumes that its user has done.
PREPARATIONS = {
    "larder stat ": "larder put docs/report.pdf report.pdf",
    "larder find .* rm ": "larder put docs/photos/5%25.tmp report.pdf",
    "larder ls .* rm ": "larder put docs/tmp-5%25 report.pdf",
    "larder undo docs": "larder put docs/report.pdf report.pdf; larder rm docs/report.pdf",
    "larder undo -r": "larder rm docs/photos/cat.jpg",
    "larder follow -m": "larder put photos/cat.jpg report.pdf; "
                        "rclone config create vault alias remote=$PWD/vault",
    "larder offsite setup /": "larder put photos/2030/cat.jpg report.pdf",
    "larder offsite token": "mkdir site; rclone config create vault alias remote=$PWD/far",
    "larder offsite restore": "larder rm photos/2030/cat.jpg",
    "larder remove-volume vol4": "larder drain --wait vol4:3001",
}

# These examples keep running. Each has a script that succeeds once the example has done its job.
ENDLESS = {
    "larder watch": "larder put docs/news report.pdf; grep -q docs/news output",
    "larder follow -m": "cmp report.pdf vault/photos/cat.jpg",
    "larder console": "curl -fskL -c cookies "
                      "$(grep -Eom1 '^https?' output)://127.0.0.1:3080/$(grep -om1 '?token=.*' output)",
}

# This runs the larder commands of `ssh HOST COMMAND` locally, and skips others, such as poweroff.
PRELUDE = 'umask 077; ssh() { shift; [ "$1" != larder ] || "$@"; }\n'


def examples_of(command):
    """Returns the examples in a command's help. An example is a run of indented lines without a comment."""
    text = "\n".join(example_lines(["larder", command]))
    return re.findall(r"(?m)(?:^  [^#].*\n?)+", text)


def look_up(table, example):
    """Returns the script of the first pattern that matches the example, or None."""
    for pattern, script in table.items():
        if re.search(pattern, example):
            return script
    return None


class Shell:
    """Runs scripts on a machine, in a directory with the files that the examples mention.

    `replacements` maps regular expressions, such as the manual's hosts and paths, to the text for this test.
    """

    def __init__(self, machine, replacements, **variables):
        self.machine = machine
        self.replacements = replacements
        self.env = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "HOME": str(machine.top),
                    "RCLONE_CONFIG": str(machine / "rclone.conf"), "DISPLAY": "", "WAYLAND_DISPLAY": "",
                    **variables}
        self.check("mkdir photos usb; echo cat | tee report.pdf >photos/cat.jpg")

    @contextlib.contextmanager
    def start(self, script, log):
        for pattern, replacement in self.replacements.items():
            script = re.sub(pattern, replacement, script)
        argv = [*self.machine.prefix, "bash", "-eo", "pipefail", "-c", PRELUDE + script]
        with open(self.machine / log, "w") as output:
            process = subprocess.Popen(argv, cwd=self.machine.top, env=self.env, stdin=subprocess.DEVNULL,
                                       stdout=output, stderr=output, start_new_session=True)
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        assert not COMPLAINTS.search(self.read(log)), self.read(log)

    def read(self, log):
        return (self.machine / log).read_text(errors="replace")

    def exit_status_of(self, script):
        with self.start(script, "log") as process:
            return process.wait(120 * SLOW * patience())

    def check(self, script):
        assert self.exit_status_of(script) == 0, f"{script}\n{self.read('log')}"

    def check_endless(self, script, probe):
        """Starts an example that keeps running, and waits until the script `probe` succeeds."""
        with self.start(script, "output") as process:
            def has_worked():
                assert not process.poll(), "the example has failed"
                return self.exit_status_of(probe) == 0
            wait_for(script, has_worked, every=0.3, explain=lambda: self.read("output"))


@needs_rclone
@no_stalls  # A pause would make `larder status` fail.
class Examples(FailoverTest):
    def setUp(self):
        super().setUp()
        self.machines = self.start_cluster()
        self.follower = next(machine for machine in reversed(self.machines[1:])
                             if status(machine)["cluster"]["role"] == "follower")

    def run_example(self, shell, example):
        if preparation := look_up(PREPARATIONS, example):
            shell.check(preparation)
        if probe := look_up(ENDLESS, example):
            shell.check_endless(example, probe)
        else:
            shell.check(example)

    def run_examples(self, shell, command_names, situation, left_out=()):
        for command in command_names:
            for example in examples_of(command):
                if any(re.search(pattern, example) for pattern in [*LEFT_OUT.values(), *left_out]):
                    continue
                with self.subTest(situation, example=example):
                    self.run_example(shell, example)

    def root_shell(self, machine, replacements=None):
        """Returns a shell that finds the store through server.conf, as with the package."""
        replacements = {
            **(replacements or {}),
            r"(?:store|vol)(\d):(?=\d)": r"10.9.0.\1:",  # For example, vol2:3001 becomes 10.9.0.2:3001.
            "/etc/larder/|/mnt/": f"{machine.top}/",
            r"reload \d+": f"reload {machine.server.pid}",
        }
        (machine / "server.conf").write_text(f"dir = {machine.home}\n")
        return Shell(machine, replacements, LARDER_CONFIG_DIR=str(machine.top))

    def user_shell(self):
        """Returns a shell on a new machine, with the variables of larder(1)."""
        user = self.follower.run_larder("key", "add", "user", "--json", "--bucket=docs,archive,bench").json()
        reader = self.follower.run_larder("key", "add", "reader", "--json", "--permissions=read").json()

        # The user's access key is limited to some buckets, but these examples read all buckets.
        as_reader = {r"(?=larder (du$|find -))": "LARDER_ACCESS_KEY=reader LARDER_SECRET_KEY=$READER "}
        return Shell(self.host("laptop"), as_reader, LARDER_CONFIG_DIR="", READER=reader["secret_key"],
                     LARDER_MASTER=",".join(machine.url for machine in self.machines),
                     LARDER_TLS_CA=self.follower.settings["tls-ca"],
                     LARDER_ACCESS_KEY="user", LARDER_SECRET_KEY=user["secret_key"])

    def test_the_examples_work_as_root_on_a_follower(self):
        root = self.root_shell(self.follower, {
            # An offsite example that belongs on a second site gets its own configuration directory.
            r"(?=larder offsite setup vault)": "LARDER_CONFIG_DIR=$PWD/site ",
            r"--at \S+": "--at now",
        })

        # The examples mention these files, and an rclone remote named "store".
        access_key, secret_key = self.follower.account()
        root.check("ln -s a data")
        root.check("cp a/security/ca.pem .")
        root.check(f"echo {access_key} {secret_key} >reader")
        root.check(f"rclone config create store s3 provider=Other endpoint={self.follower.settings['s3']} "
                   f"access_key_id={access_key} secret_access_key={secret_key}")

        # The everyday commands run first, because they store what the other examples use.
        names = ["bucket", *EVERYDAY]
        for _program, *subcommands in commands():
            if subcommands and subcommands[0] not in (*names, *DEPARTURES, "console"):
                names.append(subcommands[0])
        for name in names:
            self.run_examples(root, [name], "as root")
            self.follower.catch_up()

        # The examples of `larder console` are for other machines.
        self.assertEqual(root.exit_status_of("larder console"), 1)
        self.assertIn("serves the console on that port already", root.read("log"))

    def test_the_everyday_examples_work_for_a_user_and_with_a_machine_down(self):
        root = self.root_shell(self.follower)
        root.check("for name in docs archive bench; do larder bucket $name --create --versioning on; done")
        user = self.user_shell()
        user.check("openssl req -x509 -newkey ed25519 -nodes -subj /CN=console -keyout - >console.pem")
        self.run_examples(user, [*EVERYDAY, "console"], "as a user", [FOR_ADMINISTRATORS])

        # The user's commands turn to the other masters in LARDER_MASTER.
        self.machines[0].stop(signal.SIGKILL)
        for machine in self.machines[1:]:
            self.assert_serves(machine)
        self.run_examples(user, [*EVERYDAY, "console"], "as a user, with the first machine down",
                          [FOR_ADMINISTRATORS])

        # Root's commands also reach the store from the machine whose server is down.
        stopped = self.root_shell(self.machines[0])
        self.run_examples(stopped, [*EVERYDAY, "key", "backup", "uploads"], "as root on that machine")
        # confirm-clock is about this machine's master, so it must not turn to another master.
        self.assertEqual(stopped.exit_status_of("larder confirm-clock"), 1)

    def test_the_examples_that_add_and_remove_volumes_work(self):
        """The fourth machine has three disks, and stands in for each machine that loses a disk."""
        fourth = self.host("store4")
        self.join(fourth, self.machines[0], "b", "c")
        self.await_cluster(*self.machines, fourth)
        root = self.root_shell(self.machines[1], {"store2:/mnt/disk1/larder": f"store4:{fourth / 'c'}",
                                                  "vol4:3001": "vol4:3002"})
        self.run_examples(root, ["add-volume", "drain"], "with four machines")

        # The second example removes a volume that is lost, so it runs after the third machine is killed.
        drained, lost = examples_of("remove-volume")
        self.run_example(root, drained)
        self.run_examples(root, ["retire"], "with four machines")

        self.machines[2].stop(signal.SIGKILL)
        self.assert_serves(self.machines[1])
        self.machines[1].catch_up()
        self.run_example(root, lost)
