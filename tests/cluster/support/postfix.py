"""A real Postfix on a loopback port, from the package that tools/internal/unpack-server.sh has fetched.

It demands a qualified name in EHLO, and adds no missing header. It delivers mail for RECIPIENT into a file,
and has no transport that could relay.
"""
import email
import email.policy
import os
import pathlib
import shutil
import tempfile

from harness import Server, free_port
from waiting import wait_for

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "larder-tests")
PACKAGE = CACHE / "postfix"
RECIPIENT = "ops@example.test"
NOBODY = 65534

SETTINGS = """\
compatibility_level = 3.6
myhostname = mail.example.test
mail_owner = daemon
setgid_group = mail
daemon_directory = {package}/usr/lib/postfix/sbin
shlib_directory = no
meta_directory = {top}
queue_directory = {top}/queue
data_directory = {top}/data
maillog_file = /dev/stdout
import_environment = MAIL_CONFIG LD_LIBRARY_PATH
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mydestination =
alias_maps =
local_recipient_maps =
local_header_rewrite_clients =
default_transport = error
relay_transport = error
smtpd_peername_lookup = no
smtpd_helo_required = yes
smtpd_helo_restrictions = reject_invalid_helo_hostname, reject_non_fqdn_helo_hostname
smtpd_relay_restrictions = reject_unauth_destination
virtual_mailbox_domains = example.test
virtual_mailbox_base = {top}/mail
virtual_mailbox_maps = inline:{{{recipient}=inbox/}}
virtual_uid_maps = static:{nobody}
virtual_gid_maps = static:{nobody}
"""

SERVICES = """\
{address} inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
error unix - - n - - error
virtual unix - n n - - virtual
postlog unix-dgram n - n - 1 postlogd
"""


class Postfix:
    """It runs until the test ends."""

    def __init__(self, test):
        if not PACKAGE.exists():
            test.skipTest("needs Postfix, which 'tools/deps.sh ci' unpacks")
        if os.getuid() != 0 or pathlib.Path("/proc/self/uid_map").read_text().split()[2] == "1":
            test.skipTest("needs root, because Postfix changes its user")

        # Postfix's users could not enter the test's own TMPDIR.
        self.top = pathlib.Path(tempfile.mkdtemp(prefix="larder-postfix.", dir="/tmp"))
        test.addCleanup(shutil.rmtree, self.top)
        port = free_port()
        self.address = f"127.0.0.1:{port}"
        self._configure()

        libraries = [PACKAGE / "usr/lib/postfix", *PACKAGE.glob("**/*-linux-gnu*")]
        argv = [str(PACKAGE / "usr/lib/postfix/sbin/master"), "-d", "-s", "-c", str(self.top)]
        self.server = Server("postfix", argv, port, None, self.top / "log")
        self.server.environment = {"LD_LIBRARY_PATH": ":".join(map(str, libraries))}
        self.server.start(wait=False)
        test.addCleanup(self.server.process.wait)
        test.addCleanup(self.server.process.terminate)
        wait_for("Postfix has started", lambda: "daemon started" in self.log(), explain=self.log)

    def _configure(self):
        queues = "pid", "public", "private", "incoming", "active", "deferred", "bounce", "defer", "hold"
        for name in ("data", *(f"queue/{queue}" for queue in queues)):
            (self.top / name).mkdir(parents=True)
            shutil.chown(self.top / name, "daemon")
        (self.top / "mail").mkdir()
        os.chown(self.top / "mail", NOBODY, NOBODY)
        for folder in (self.top, self.top / "queue"):
            folder.chmod(0o755)

        (self.top / "main.cf").write_text(
            SETTINGS.format(package=PACKAGE, top=self.top, recipient=RECIPIENT, nobody=NOBODY))
        (self.top / "master.cf").write_text(SERVICES.format(address=self.address))
        os.utime(self.top / "main.cf", (0, 0))  # Each program would wait until the file is a second old.

    def log(self):
        return self.server.log_text()

    @property
    def mails(self):
        """The mails that have been delivered, in that order."""
        paths = sorted(self.top.glob("mail/inbox/new/*"))
        return [email.message_from_bytes(path.read_bytes(), policy=email.policy.default) for path in paths]

    @property
    def messages(self):
        return [mail.get_body().get_content() for mail in self.mails]
