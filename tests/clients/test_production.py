"""Follows larder-production(7) and larder-runbooks(7) on three simulated machines; see machines.sh.

The first line of each block on the production page names its machines, and its file if it is one.
Blocks marked ```bash are not run.
"""
import os
import pathlib
import re
import shlex
import subprocess

import procedures
from clone import CloneTest
from harness import ROOT

PRODUCTION, RUNBOOKS = "tools/package/larder-production.7.md", "tools/package/larder-runbooks.7.md"


def on(host, commands):
    return "ssh %s %s\n" % (host, shlex.quote(commands))


class ProductionTest(CloneTest):
    def setUp(self):
        if os.getuid() or not os.path.exists("/dev/loop-control"):
            self.skipTest("needs root and loop devices")
        super().setUp()
        self.home.chmod(0o755)
        self.shell("make install DESTDIR=~/package PREFIX=/usr")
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

    def production(self, steps=range(1, 11), machines=(1, 2, 3)):
        """Returns a script that boots empty machines and follows steps of the production page on them."""
        script = "".join("boot %d\n" % number for number in machines)
        sections = re.split(r"^### Step \d+", pathlib.Path(ROOT, PRODUCTION).read_text(), flags=re.M)
        self.assertEqual(len(sections), 11)
        for step in steps:
            for kind, block in re.findall(r"^```(\w+)\n(.*?)^```", sections[step], re.M | re.S):
                if kind == "bash":
                    continue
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

    def runbook(self, host, heading, **fill):
        text = "\n".join(line for step in procedures.steps(RUNBOOKS, heading) for line in step)
        for word, value in fill.items():
            text = text.replace(word, value)
        return on(host, ". /etc/larder/env\n" + text)

    def test_the_production_page(self):
        said = self.apart(self.production())
        self.assertIn("\nready\n", said)
        self.assertIn("\n403\n", said)
        self.assertIn("\nhello\nhello\n", said)
        self.assertCountEqual(re.findall(r"(store\d):3001/sv0[01] +there", said),
                              ["store1", "store2", "store3"])
        self.assertTrue(said.endswith("all is well\n"), said)

    def test_the_runbooks(self):
        def replace(number, units):
            host = "store%d" % number
            return (on(host, "systemctl stop %s; cp -a /etc/larder $TOP/saved%d" % (units, number))
                    + "ip link delete port$(cat $TOP/%s.pid)\n" % host + self.production((1, 2), [number])
                    + on(host, "cp -a $TOP/saved%d/. /etc/larder" % number))

        said = self.apart(
            self.production()
            + on("store1", ". /etc/larder/env; larder put -r $TOP/clone/tools/package files/")
            + self.runbook("store2", "Replace a failed disk", DIR="/var/lib/larder/volume", DISK="sv01",
                           DEVICE=self.new_disk(None))
            + self.runbook("store1", "Restore the index")
            + replace(3, "larder-volume") + on("store3", "systemctl start larder-volume")
            + self.runbook("store3", "Replace a dead machine", VOLUME="store3:3001")
            + self.runbook("store1", "Rebuild the index")
            + replace(1, "larder-master larder-volume")
            + self.runbook("store1", "Replace the master's machine")
            + on("store1", ". /etc/larder/env; larder get -r files/ f; diff -r f $TOP/clone/tools/package")
            + self.runbook("store1", "Give an application its own access key")
            + self.runbook("store1", "Make a bucket public")
            + self.runbook("store1", "Rotate an access key"))
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
