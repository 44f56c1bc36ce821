"""Follows larder-services(7) and larder-recovery(7) on three simulated machines."""
import re

from machines import COMPARE_FILES, HOSTS, STORE_FILES, MachinesTest, access_runbooks, on, runbook, section

SERVICES = "tools/manual/larder-services.7.md"
DIR = "/var/lib/larder/volume"
MASTER = {"SERVICE": "larder-master", "INDEX": "/var/lib/larder/index"}
OPTIONS = "--replicas 3 --subvolumes 2 --secret /etc/larder/secret --tls-ca /etc/larder/ca.pem"
VOLUMES = "store1:3001,store2:3001,store3:3001"
SWAP = "Swap the disk of a subvolume"


class ServicesTest(MachinesTest):
    def install(self, host):
        return self.boot([host], [DIR + "/sv00", DIR + "/sv01"]) + on(host, "apt install ~/larder_*.deb")

    def test_separate_services(self):
        setup = section(SERVICES, "Servers on several machines")
        said = self.apart(
            "".join(map(self.install, HOSTS))
            + self.blocks(setup, HOSTS)
            + on("store1", "echo hello | larder put photos/a; larder stat photos/a; larder verify --deep")
            + self.blocks(section("tools/manual/larder-production.7.md", "Step 5"), HOSTS)
            + on("store1", STORE_FILES)
            + runbook("store2", SWAP, [1], DIR=DIR, DISK="sv01") + self.mount_disk("store2", DIR + "/sv01")
            + runbook("store2", SWAP, [2, 3, 4], DIR=DIR, DISK="sv01")
            + runbook("store1", "Restore the index from a backup", **MASTER)
            + self.unplug("store3", "larder-volume") + self.install("store3")
            + on("store3", "cp -a $TOP/saved-store3/. /etc/larder")
            + self.blocks(setup[setup.index("Start the services"):], ["store3"])
            + runbook("store3", "Refill an empty volume", VOLUME="store3:3001")
            + runbook("store1", "Rebuild the index of a separate master", **MASTER, OPTIONS=OPTIONS,
                      VOLUMES=VOLUMES)
            + self.unplug("store1", "larder-master larder-volume") + self.install("store1")
            + on("store1", "cp -a $TOP/saved-store1/. /etc/larder")
            + runbook("store1", "Replace the master's machine", OPTIONS=OPTIONS, VOLUMES=VOLUMES,
                      VOLUME="store1:3001")
            + runbook("store1", "Refill an empty volume", [2], VOLUME="store1:3001")
            + on("store1", "larder verify")
            + on("store1", COMPARE_FILES) + access_runbooks("/etc/larder"))
        self.assertIn("\nready\n", said)
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
