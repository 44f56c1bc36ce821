"""Runs the sections of larder-sso(7) and larder-issuers(7) with a mock issuer, in a network of its own."""
import os
import pathlib
import re
import shlex
import subprocess

from command_runner import ANY, run_command
from harness import BIN, ROOT
from issuer import CLIENT_SECRET, Issuer
from namespaces import SWITCH_HOST, NetworkTest

PAGE = "tools/manual/larder-sso.7.md"
ISSUERS = "tools/manual/internals/larder-issuers.7.md"
TEXT = "".join(pathlib.Path(ROOT, page).read_text() for page in (PAGE, ISSUERS))
HOST = SWITCH_HOST  # The test's own address stands for store1.
RESTART = "systemctl restart larder-server\n"


def blocks(heading):
    """Returns the kind and the text of each fenced block between a heading and the next one."""
    section = re.search(r"^##+ %s\n(.*?)(?=^##|^# larder-|\Z)" % re.escape(heading), TEXT, re.M | re.S)[1]
    return [(kind, re.sub("(?m)^" + indent, "", block))
            for indent, kind, block in re.findall(r"^( *)```(\w+)\n(.*?)^ *```", section, re.M | re.S)]


def workload(heading):
    """Returns the blocks that prepare the store for an issuer's workload, its upload, and its output."""
    policy, (_, upload) = blocks("Give a workload access")
    grant, (_, fetch_token) = blocks(heading)
    return [policy, grant, ("sh", fetch_token + upload),
            ("text", "upload: ./cat.jpg to s3://photos/cat.jpg\n")]


def without_service(script):
    """`larder config set` needs the package's service, so this writes the same lines, and restarts."""
    before, found, arguments = script.partition("larder config set ")
    if not found:
        return script

    words = shlex.split(arguments.replace("\\\n", ""))
    lines = "".join(f"{name} = {value}\n" for name, value in zip(words[::2], words[1::2], strict=True))
    return f"{before}cat >>/etc/larder/server.conf <<END\n{lines}END\n{RESTART}"


def end_sessions():
    return [*blocks("End sessions"), ("text", "Ended all sessions of single sign-on.\n")]


class SsoPageTest(NetworkTest):
    def setUp(self):
        super().setUp()
        self.issuer, self.store = self.new_issuer(), self.machine()
        self.config = self.store / "server.conf"
        self.config.write_text(f"dir = data\nlisten = 0.0.0.0\nadvertise = {HOST}\n")
        self.store.start("--config", self.config)
        self.store.run_larder("bucket", "photos", "--create")
        self.env = {"PATH": f"{BIN}:{os.environ['PATH']}", "HOME": str(self.store.top),
                    "LARDER_STORE": str(self.store.home), "LARDER_CONFIG_DIR": ""}

    def new_issuer(self):
        issuer = Issuer()
        self.addCleanup(issuer.close)
        return issuer

    def localize(self, text):
        """Replaces the page's examples with the test's own values, and jq, which may be missing."""
        for shown, own in {"https://id.example.com/realms/home": self.issuer.url,
                           "https://token.actions.githubusercontent.com": self.issuer.url,
                           "/etc/larder": self.store.top, "/mnt/disk1/larder": self.store.home,
                           "store1": HOST, "-g larder ": "", "CLIENT_SECRET": CLIENT_SECRET,
                           "jq -r .access_token": "cut -d '\"' -f 4",
                           "jq -r .value": "cut -d '\"' -f 4"}.items():
            text = text.replace(shown, str(own))
        return text

    def _run_script(self, script, **options):
        """The result's stdout has both streams in the order of writing, as the page shows them."""
        return run_command("bash", "-eo", "pipefail", "-c", self.localize(script), env=self.env,
                           cwd=self.store.top, stderr=subprocess.STDOUT, **options)

    def shell(self, script):
        """Accepts any exit status, and returns a CompletedProcess with text."""
        finished = self._run_script(script, exit_status=ANY)
        return subprocess.CompletedProcess(finished.argv, finished.exit_status, finished.stdout)

    def follow(self, found):
        """Runs the `sh` blocks, and compares each `text` block with the last output."""
        said = None
        for kind, block in found:
            if kind == "text":
                self.assertEqual(said, block)
                continue
            commands = without_service(block)
            script = commands.removesuffix(RESTART)
            self.assertNotIn("systemctl", script)
            said = self._run_script(script).stdout
            if script != commands:
                self.store.restart("--config", self.config, "--oidc-ca", self.issuer.ca)
