"""Follows the manual's pages on the machines that machines.sh simulates.

In the numbered steps of a page, the first line of each block names its machines, and its file if it is one.
"""
import os
import pathlib
import re
import shlex
import subprocess

import procedures
from clone import CloneTest
from harness import ROOT

PAGES = ["tools/manual/larder-%s.7.md" % name for name in ("disks", "failover", "recovery", "services")]
SECURITY = "tools/manual/larder-security.7.md"
SERVER = {"SERVICE": "larder-server", "INDEX": "/mnt/disk1/larder/index"}
STORE_FILES = "larder put -r $TOP/clone/tools/package files/"
COMPARE_FILES = "rm -rf f; larder get -r files/ f; diff -r f $TOP/clone/tools/package"


def on(host, commands):
    return "ssh %s %s\n" % (host, shlex.quote(commands))


def runbook(host, heading, **fill):
    """Returns a script with the procedure below a heading. By default, it is for `larder server`."""
    page, = [page for page in PAGES if heading in procedures.headings(page)]
    text = "\n".join(line for step in procedures.steps(page, heading) for line in step)
    for word, value in {**SERVER, **fill}.items():
        text = text.replace(word, value)
    return on(host, text)


def access_runbooks(directory):
    """Returns a script with the procedures for access keys. The last step waits for the change to apply."""
    steps = [step for heading in ("Give an application its own access key", "Make a bucket public",
                                  "Rotate a secret key", "Rotate an access key")
             for step in procedures.steps(SECURITY, heading)]
    wait = 'while curl -fs -o /dev/null --cacert ca.pem -u "shop:$old" https://store1:9000/invoices; do'
    steps.insert(-1, [wait, "sleep 0.1; done"])
    return on("store1", "\n".join(["cd " + directory, *(line for step in steps for line in step)]))


class MachinesTest(CloneTest):
    def setUp(self):
        if os.getuid() or not os.path.exists("/dev/loop-control"):
            self.skipTest("needs root and loop devices")
        super().setUp()
        self.home.chmod(0o755)
        self.shell("make install DESTDIR=~/package PREFIX=/usr")
        del self.env["LARDER_CONFIG_DIR"]  # Each machine has its own /etc.
        self.env.update(TOP=str(self.home), PATH="%s/package/usr/bin:%s" % (self.home, self.env["PATH"]),
                        BASH_ENV=str(self.home / "machines.sh"))
        (self.home / "machines.sh").write_text(pathlib.Path(__file__).with_name("machines.sh").read_text())

    def new_disk(self, _placeholder):
        image = self.home / ("disk%d" % len(list(self.home.glob("disk*"))))
        with open(image, "wb") as f:
            f.truncate(512 << 20)  # etcd reserves 128 MiB for its log.
        device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
        self.addCleanup(subprocess.run, ["losetup", "--detach", device], check=True)
        return device

    def follow(self, page, steps=range(1, 8), machines=(1, 2, 3)):
        """Returns a script that follows steps of a page. Step 1 starts with empty machines."""
        script = "".join("boot %d\n" % number for number in machines if 1 in steps)
        sections = re.split(r"^### Step \d+", pathlib.Path(ROOT, page).read_text(), flags=re.M)
        self.assertEqual(len(sections), 8)
        hosts = ["store%d" % number for number in machines] + ["lb"]
        return script + "".join(self.blocks(sections[step].partition("\n## ")[0], hosts) for step in steps)

    def blocks(self, section, hosts):
        """Returns a script that runs each block of a section on those of `hosts` that it names."""
        script = ""
        for kind, block in re.findall(r"^```(\w+)\n(.*?)^```", section, re.M | re.S):
            title = block.partition("\n")[0]
            self.assertRegex(title, r"^# (On|/\S+ on) (store\d|lb)")
            for host in [host for host in hosts if host in re.findall(r"\w+", title)]:
                text = re.sub(r"DEVICE\d", self.new_disk, block.replace("HOST", host))
                if kind != "sh":
                    text = "printf %%s %s >%s" % (shlex.quote(text), title.split()[1])
                script += on(host, text)
        return script

    def swap_machine(self, page, number, units):
        """Returns a script that puts a new machine with empty disks in the place of an old one."""
        host = "store%d" % number
        return (on(host, "systemctl stop %s; cp -a /etc/larder $TOP/saved%d" % (units, number))
                + "ip link delete port$(cat $TOP/%s.pid)\n" % host + self.follow(page, (1, 2), [number]))
