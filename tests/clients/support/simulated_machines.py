"""Follows the manual's pages on the machines that simulated_machines.sh simulates.

In the numbered steps of a page, the first line of each block names its machines, and its file if it is one.
"""
import os
import pathlib
import re
import shlex

import procedures
from client_store import VENV
from clone import CloneTest
from command_runner import run_command
from harness import ROOT
from transcript import SECRET_KEY, as_typed, fenced

PAGES = ["tools/manual/%s.7.md" % name
         for name in ("larder-disks", "larder-failover", "larder-recovery", "internals/larder-services")]
SECURITY = "tools/manual/larder-security.7.md"
PRODUCTION = "tools/manual/larder-production.7.md"
HOSTS = ["store1", "store2", "store3"]
STOP, START = "systemctl stop larder-server", "systemctl start larder-server"
STORE_FILES = "larder put -r $TOP/clone/tools/package files/"
COMPARE_FILES = "rm -rf f; larder get -r files/ f; diff -r f $TOP/clone/tools/package"
# Gives the machines the AWS CLI. A machine's own /root may hide the S3 clients and their Python.
AWS = f"""
mkdir "$TOP/venv"; mount --bind {shlex.quote(VENV)} "$TOP/venv"
aws() {{ PYTHONPATH=$(echo "$TOP"/venv/lib/python*/site-packages) python3 -m awscli "$@"; }}
export -f aws
export AWS_EC2_METADATA_DISABLED=true
"""
# Lets programs call a function of simulated_machines.sh. KILL_AT, such as "before stop", kills the
# caller there.
# If KILL_AT begins a line of KILL_LOG, the program only waits until `killed` in jobs.sh has ended the caller.
PROGRAM = """#!/bin/bash
if [ -n "${KILL_LOG:-}" ] && grep -qs "^$KILL_AT" "$KILL_LOG"; then exec flock "$KILL_LOG" false; fi
[ "${KILL_AT:-}" != "before $1" ] || { kill -KILL $PPID; exit; }
"${0##*/}" "$@" || exit
[ "${KILL_AT:-}" != "after $1" ] || kill -KILL $PPID
"""


def on(host, commands):
    """Returns a script that runs the commands on a machine, and stops at the first that fails."""
    return "ssh %s %s\n" % (host, shlex.quote(commands))


def runbook(host, heading, steps=None, page=None, **fill):
    """Returns a script with the procedure below a heading, or with the steps that have these numbers."""
    page = page or next(page for page in PAGES if heading in procedures.headings(page, blocks=True))
    text = "\n".join(line for number, step in enumerate(procedures.steps(page, heading), 1)
                     if not steps or number in steps for line in step)
    for word, value in fill.items():
        text = text.replace(word, value)
    return on(host, text)


def restore_index(host, source):
    """Returns a script that restores the backup of the index that the machine `source` has made."""
    return (on(host, f"scp {source}:/var/backups/larder/index index.backup")
            + runbook(host, "Restore the index from a backup", BACKUP="--yes index.backup")
            + on(host, "larder verify"))


def section(page, heading):
    """Returns the text from the heading that starts with these words to the next one."""
    text = pathlib.Path(ROOT, page).read_text()
    return re.search(r"^##+ %s.*?(?=^##)" % re.escape(heading), text, re.M | re.S)[0]


def access_runbooks(directory):
    """Returns a script with the procedures for access keys. It prints 200, hello, 200, 403 and 200."""
    def commands(heading):
        text = section(SECURITY, heading).replace("gallery", "shop").replace("photos", "invoices")
        return re.findall(r"larder (?:key|bucket) [^`\n]*", text)

    add = commands("Create a user for one bucket")[-1]
    publish = commands("Make a bucket public")[0]
    rotate, add_second, remove = commands("Rotate an access key")
    return on("store1", f"""
        cd {directory}
        await() {{
            until curl -s -o /dev/null -w '%{{http_code}}\\n' --cacert ca.pem -u "$2" \\
                https://store1:9000/invoices | grep $1; do sleep 0.1; done
        }}
        request() {{ curl -fs --retry 5 --retry-all-errors --cacert ca.pem "$@"; }}
        secret=$({add} | {SECRET_KEY})
        request -w '%{{http_code}}\\n' -u "shop:$secret" -X PUT https://store1:9000/invoices
        {publish}
        echo hello | larder put public/hello.txt
        request https://store1:9000/public/hello.txt
        old=$({rotate} | {SECRET_KEY})
        await 200 "shop:$old"
        new=$({add_second} | {SECRET_KEY})
        {remove}
        larder key list
        await 403 "shop:$old"; await 200 "shop2:$new"
        """)


class SimulatedMachinesTest(CloneTest):
    def setUp(self):
        if os.getuid() or not os.path.exists("/dev/loop-control"):
            self.skipTest("needs root and loop devices")
        super().setUp()
        self.home.chmod(0o755)
        self.run_in_clone("make install DESTDIR=~/package PREFIX=/usr")
        del self.env["LARDER_CONFIG_DIR"]  # Each machine has its own /etc.
        self.env.update(TOP=str(self.home), PATH="%s/package/usr/bin:%s" % (self.home, self.env["PATH"]),
                        BASH_ENV=str(self.home / "machines.sh"))
        (self.home / "machines.sh").write_text(pathlib.Path(__file__).with_suffix(".sh").read_text())
        for name in "systemctl", "journalctl":
            (self.home / "package/usr/bin" / name).write_text(PROGRAM)
            (self.home / "package/usr/bin" / name).chmod(0o755)

    def new_disk(self):
        image = self.home / ("disk%d" % len(list(self.home.glob("disk*"))))
        with open(image, "wb") as file:
            file.truncate(512 << 20)  # etcd reserves 128 MiB for its log.
        device = run_command("losetup", "--find", "--show", image).stdout.strip()
        self.addCleanup(run_command, "losetup", "--detach", device)
        return device

    def mount_disk(self, host, mount):
        return runbook(host, "Format and mount a disk", MOUNT=mount, DEVICE=self.new_disk())

    def boot(self, hosts, mounts=("/mnt/disk1", "/mnt/disk2")):
        """Returns a script that starts empty machines, and mounts new disks on them."""
        return "".join(f"boot {host[-1]}\n" + "".join(self.mount_disk(host, mount) for mount in mounts)
                       for host in hosts)

    def blocks(self, markdown, hosts, typed=False):
        """Returns a script that runs each block of a section on those of `hosts` that it names.

        With `typed`, the commands print what a reader sees; see transcript.as_typed().
        """
        script = ""
        for kind, block in fenced(markdown):
            if kind in ("text", "console"):
                continue
            title = block.partition("\n")[0]
            self.assertRegex(title, r"^# (On|/\S+ on) (store\d|lb|the client)")
            for host in [host for host in hosts if host in re.findall(r"\w+", title)]:
                text = block.replace("HOST", host)
                if kind == "sh":
                    text = as_typed(text) if typed else text
                else:
                    text = "printf %%s %s >%s" % (shlex.quote(text), title.split()[1])
                script += on(host, text)
        return script

    def unplug(self, host, units="larder-server"):
        """Returns a script that takes a machine away, and keeps its /etc/larder as $TOP/saved-HOST."""
        return (on(host, f"systemctl stop {units}; cp -a /etc/larder $TOP/saved-{host}")
                + f"ip link delete port$(cat $TOP/{host}.pid)\n")
