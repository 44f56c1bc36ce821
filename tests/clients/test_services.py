"""Follows larder-services(7) on three simulated machines."""
import re

import procedures
from machines import COMPARE_FILES, HOSTS, STORE_FILES, MachinesTest, access_runbooks, on, runbook, section

SERVICES = "tools/manual/larder-services.7.md"
DIR = "/var/lib/larder/volume"
INDEX = "/var/lib/larder/index"
OPTIONS = "--replicas 3 --subvolumes 2 --secret /etc/larder/secret --tls-ca /etc/larder/ca.pem"
VOLUMES = "store1:3001,store2:3001,store3:3001"
OFFSITE, BACKUP = "tools/manual/larder-offsite.7.md", "Back up the index"
RECOVER = "Restore or rebuild the index of a separate master"
SWAP = "Swap the disk of a subvolume"


class ServicesTest(MachinesTest):
    def install(self, host):
        return self.boot([host], [DIR + "/sv00", DIR + "/sv01"]) + on(host, "apt install ~/larder_*.deb")

    def test_separate_services(self):
        setup = re.sub(r"(?m)^   ", "", section(SERVICES, "Servers on several machines"))
        setup = setup.partition("```text")[0]
        backup = "\n".join(line for step in procedures.steps(OFFSITE, BACKUP) for line in step)
        said = self.apart(
            "".join(map(self.install, HOSTS))
            + self.blocks(setup, HOSTS)
            + on("store1", "echo hello | larder put photos/a; larder stat photos/a; larder verify --deep")
            + on("store2", backup) + on("store1", "scp store2:/var/backups/larder/index index.backup")
            + on("store1", STORE_FILES)
            + runbook("store2", SWAP, [1], DIR=DIR, DISK="sv01") + self.mount_disk("store2", DIR + "/sv01")
            + runbook("store2", SWAP, [2, 3, 4], DIR=DIR, DISK="sv01")
            + runbook("store1", RECOVER, [1, 2, 4, 5, 6], INDEX=INDEX)
            + self.unplug("store3", "larder-volume") + self.install("store3")
            + on("store3", "cp -a $TOP/saved-store3/. /etc/larder")
            + self.blocks(setup[setup.index("Start the volume servers"):], ["store3"])
            + runbook("store3", "Refill an empty volume", VOLUME="store3:3001")
            + runbook("store1", RECOVER, [1, 3, 4, 6], INDEX=INDEX, OPTIONS=OPTIONS, VOLUMES=VOLUMES)
            + self.unplug("store1", "larder-master larder-volume") + self.install("store1")
            + on("store1", "cp -a $TOP/saved-store1/. /etc/larder")
            + runbook("store1", "Replace the master's machine", OPTIONS=OPTIONS, VOLUMES=VOLUMES,
                      VOLUME="store1:3001")
            + on("store1", COMPARE_FILES) + access_runbooks("/etc/larder"))
        self.assertIn("\nready\n", said)
        self.assertRegex(said, r"\n/var/backups/larder/index: \d+ keys?, [\d,]+ bytes, as of ")
        procedures.assert_shown(SERVICES, "Replace the master's machine", said)
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
