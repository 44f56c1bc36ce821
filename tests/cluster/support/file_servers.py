"""Real file servers on loopback, from the packages that tools/internal/unpack-server.sh has fetched.

Each function serves a directory until the test ends, and defines it as the rclone remote nas: of a Host.
"""
import os
import socket
import subprocess
import unittest

from command_runner import run_command
from harness import free_port
from offsite_drill import new_directory
from postfix import CACHE
from waiting import wait_for

OPENSSH, SAMBA, NEWEST_RCLONE = CACHE / "openssh-server", CACHE / "samba", CACHE / "rclone/bin"

needs_openssh = unittest.skipUnless(OPENSSH.exists() and not os.geteuid(), "needs root and sshd")
needs_samba = unittest.skipUnless(SAMBA.exists() and not os.geteuid(), "needs root and Samba")
needs_newest_rclone = unittest.skipUnless(NEWEST_RCLONE.exists(), "needs the newest rclone")

SMB_CONF = """\
[global]
interfaces = 127.0.0.1
bind interfaces only = yes
smb ports = {port}
map to guest = bad user
guest account = root
load printers = no
disable spoolss = yes
{directories}
[share]
path = {directory}
read only = no
guest ok = yes
"""
SAMBA_DIRECTORIES = "private dir", "lock directory", "state directory", "cache directory", "pid directory", \
    "ncalrpc dir"


def can_connect(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def use_newest_rclone(host):
    host.env["PATH"] = f"{NEWEST_RCLONE}:{host.env['PATH']}"


def start_server(test, argv, port, package):
    libraries = [*package.glob("usr/lib/*-linux-gnu"), *package.glob("usr/lib/*-linux-gnu/samba")]
    log = new_directory(test) / "log"
    with open(log, "w") as output:
        server = subprocess.Popen(argv, env=os.environ | {"LD_LIBRARY_PATH": ":".join(map(str, libraries))},
                                  stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                  start_new_session=True)
    test.addCleanup(server.wait)
    test.addCleanup(server.terminate)
    wait_for("the file server listens", lambda: can_connect(port), explain=log.read_text)


def serve_with_openssh(host, directory):
    home, port = new_directory(host.test), free_port()
    for name in "host", "client":
        run_command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home / name)

    settings = {"ListenAddress": f"127.0.0.1:{port}", "HostKey": home / "host", "PidFile": "none",
                "AuthorizedKeysFile": home / "client.pub", "StrictModes": "no", "UsePAM": "yes",
                "PasswordAuthentication": "no", "KbdInteractiveAuthentication": "no",
                "Subsystem": "sftp internal-sftp", "ForceCommand": f"internal-sftp -d {directory}"}
    for helper in OPENSSH.glob("usr/lib/openssh/sshd-*"):  # Newer releases consist of several programs.
        settings[helper.name.title().replace("-", "") + "Path"] = helper
    (home / "config").write_text("".join(f"{name} {value}\n" for name, value in settings.items()))

    # The server gets the user and the directory that its package would create, in its own view of the files.
    with open("/etc/passwd") as users:
        (home / "passwd").write_text(users.read() + "sshd:x:65534:65534::/run/sshd:/usr/sbin/nologin\n")
    script = f"""mount --bind {home}/passwd /etc/passwd && mount -t tmpfs none /run && mkdir /run/sshd &&
                 exec {OPENSSH}/usr/sbin/sshd -D -e -f {home}/config"""
    start_server(host.test, ["unshare", "--mount", "sh", "-c", script], port, OPENSSH)
    host.run("rclone", "config", "create", "nas", "sftp", "host=127.0.0.1", f"port={port}", "user=root",
             f"key_file={home / 'client'}", "shell_type=none")


def serve_with_samba(host, directory):
    home, port = new_directory(host.test), free_port()
    directories = "\n".join(f"{name} = {home}" for name in SAMBA_DIRECTORIES)
    (home / "smb.conf").write_text(SMB_CONF.format(port=port, directories=directories, directory=directory))

    start_server(host.test, [SAMBA / "usr/sbin/smbd", "--foreground", "--no-process-group", "--debug-stdout",
                             f"--configfile={home}/smb.conf", f"--log-basename={home}"], port, SAMBA)
    host.run("rclone", "config", "create", "samba", "smb", "host=127.0.0.1", f"port={port}", "user=visitor")
    host.run("rclone", "config", "create", "nas", "alias", "remote=samba:share")
