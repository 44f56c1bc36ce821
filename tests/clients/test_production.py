"""Follows larder-production(7), larder-services(7) and larder-runbooks(7) on three simulated machines.

machines.sh simulates the machines. In the numbered steps of the first two pages, the first line of each
block names its machines, and its file if it is one.
"""
import os
import pathlib
import re
import shlex
import subprocess

import procedures
from clone import CloneTest
from harness import ROOT

PRODUCTION, SERVICES, RUNBOOKS = ("tools/package/larder-%s.7.md" % name
                                  for name in ("production", "services", "runbooks"))
STORE_FILES = "larder put -r $TOP/clone/tools/package files/"
COMPARE_FILES = "rm -rf f; larder get -r files/ f; diff -r f $TOP/clone/tools/package"


def on(host, commands):
    return "ssh %s %s\n" % (host, shlex.quote(commands))


def runbook(host, heading, **fill):
    text = "\n".join(line for step in procedures.steps(RUNBOOKS, heading) for line in step)
    for word, value in fill.items():
        text = text.replace(word, value)
    return on(host, text)


def access_runbooks(directory):
    """Returns a script with the procedures of 'Access'. The last step waits for the change to apply."""
    steps = [step for heading in ("Give an application its own access key", "Make a bucket public",
                                  "Rotate an access key") for step in procedures.steps(RUNBOOKS, heading)]
    wait = 'while curl -fs -o /dev/null --cacert ca.pem -u "shop:$old" https://store1:9000/invoices; do'
    steps.insert(-1, [wait, "sleep 0.1; done"])
    return on("store1", "\n".join(["cd " + directory, *(line for step in steps for line in step)]))


class ProductionTest(CloneTest):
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
            f.truncate(64 << 20)
        device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
        self.addCleanup(subprocess.run, ["losetup", "--detach", device], check=True)
        return device

    def follow(self, page, steps=range(1, 8), machines=(1, 2, 3)):
        """Returns a script that follows steps of a page. Step 1 starts with empty machines."""
        script = "".join("boot %d\n" % number for number in machines if 1 in steps)
        sections = re.split(r"^### Step \d+", pathlib.Path(ROOT, page).read_text(), flags=re.M)
        self.assertEqual(len(sections), 8)
        for step in steps:
            section = sections[step].partition("\n## ")[0]
            for kind, block in re.findall(r"^```(\w+)\n(.*?)^```", section, re.M | re.S):
                title = block.partition("\n")[0]
                self.assertRegex(title, r"^# (On|/\S+ on) store\d")
                for number in machines:
                    host = "store%d" % number
                    if host not in title:
                        continue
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

    def test_three_commands_per_machine(self):
        synopsis = pathlib.Path(ROOT, PRODUCTION).read_text().split("```")[1].strip()
        first, others = ([line[9:] for line in part.replace("DIR", "/var/lib/larder/store").splitlines()]
                         for part in synopsis.split("\n\n"))
        self.assertEqual((len(first), len(others)), (3, 3))
        said = self.apart(
            "boot 1; boot 2; boot 3\n" + on("store1", "\n".join(first))
            + on("store2", "\n".join(others)) + on("store3", "\n".join(others))
            + on("store3", "stat -c '%U %a' /etc/larder/token; larder status; echo hello | larder put k"))
        self.assertIn("root 600\nready\n", said)
        self.assertIn("\nsurvives: any two machines\n", said)

    def test_larder_server(self):
        said = self.apart(
            self.follow(PRODUCTION)
            + on("store1", STORE_FILES)  # These are newer than the backup.
            + runbook("store1", "Restore the index from a backup") + on("store1", COMPARE_FILES)
            + runbook("store2", "Replace a disk", MOUNT="/mnt/disk2", DEVICE=self.new_disk(None))
            + runbook("store1", "Replace a disk", MOUNT="/mnt/disk1", DEVICE=self.new_disk(None))
            + runbook("store1", "Rebuild the index from the objects")
            + self.swap_machine(PRODUCTION, 3, "larder-server")
            + runbook("store3", "Replace a machine", OTHER="store1")
            + self.swap_machine(PRODUCTION, 1, "larder-server")
            + on("store1", "echo 'listen = 0.0.0.0' >>/etc/larder/server.conf")
            + runbook("store1", "Replace a machine", OTHER="store3")
            + runbook("store1", "Restore the access keys")
            + runbook("store3", "Remove a machine", VOLUMES="192.0.2.3:3001 192.0.2.3:3002")
            + on("store1", COMPARE_FILES) + access_runbooks("/mnt/disk1/larder/security"))
        self.assertIn("hello\nhello\nready\n", said)
        self.assertCountEqual(re.findall(r"192\.0\.2\.(\d):300[12]\S* +there", said), "123")
        self.assertIn("SUCCESS", said)
        self.assertIn("\n403\n", said)
        self.assertRegex(said, r"\napp +read,write +/photos/\n")
        self.assertNotIn("192.0.2.3", said.rpartition("\nready\n")[2])
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")

    def test_separate_services(self):
        said = self.apart(
            self.follow(SERVICES)
            + on("store1", STORE_FILES)
            + runbook("store2", "Replace a failed disk", DIR="/var/lib/larder/volume", DISK="sv01",
                      DEVICE=self.new_disk(None))
            + runbook("store1", "Restore the index")
            + self.swap_machine(SERVICES, 3, "larder-volume")
            + on("store3", "cp -a $TOP/saved3/. /etc/larder; systemctl start larder-volume")
            + runbook("store3", "Replace a dead machine", VOLUME="store3:3001")
            + runbook("store1", "Rebuild the index")
            + self.swap_machine(SERVICES, 1, "larder-master larder-volume")
            + on("store1", "cp -a $TOP/saved1/. /etc/larder")
            + runbook("store1", "Replace the master's machine")
            + on("store1", COMPARE_FILES) + access_runbooks("/etc/larder"))
        self.assertIn("\nready\n", said)
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
