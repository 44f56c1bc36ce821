"""Follows larder-production(7) and its runbooks on three simulated machines."""
import pathlib
import re

from harness import ROOT
from machines import COMPARE_FILES, STORE_FILES, MachinesTest, access_runbooks, on, runbook

PRODUCTION = "tools/manual/larder-production.7.md"
ADD_READER = "larder key add reader --permissions read | awk '/Secret key:/ {print $3}' >$TOP/password"
READ_THROUGH_PROXY = ('curl -fsS --retry 30 --retry-delay 1 --retry-all-errors --cacert /etc/haproxy/ca.pem '
                      '-u "reader:$(cat $TOP/password)" https://s3.example/photos/hello.txt | '
                      "sed 's/$/ through the proxy/'")


def await_status(host, phrase):
    """Returns a script that prints the status once the store is ready, and the status has the phrase."""
    return on(host, f"until said=$(larder status) && [[ $said == ready$'\\n'*'{phrase}'* ]]; "
                    'do sleep 0.2; done; echo "$said"')


def await_failover(host):
    return await_status(host, "if any one machine fails")


def switch_failover(host, option):
    return runbook(host, "Turn failover on or off", **{"--failover": option, "larder status": "true"})


def remove_machine(host):
    """The remaining master has just restarted, so the last step may need a moment."""
    return runbook(host, "Remove a machine",
                   **{"larder status": "until larder status >/dev/null; do sleep 0.2; done"})


class ProductionTest(MachinesTest):
    SCRIPT_SECONDS = 480

    def test_three_commands_per_machine(self):
        synopsis = pathlib.Path(ROOT, PRODUCTION).read_text().split("```")[1].strip()
        first, others = ([line[9:] for line in part.replace("DIR", "/var/lib/larder/store").splitlines()]
                         for part in synopsis.split("\n\n"))
        self.assertEqual((len(first), len(others)), (3, 3))
        said = self.apart(
            "boot 1; boot 2; boot 3\n" + on("store1", "\n".join(first))
            + on("store2", "\n".join(others)) + on("store3", "\n".join(others))
            + on("store3", "stat -c '%U %a' /etc/larder/token")
            + await_failover("store3") + on("store3", "echo hello | larder put k"))
        self.assertIn("root 600\nready\n", said)
        self.assertIn("\nsurvives: any two machines\n", said)

    def test_larder_server(self):
        proxy = pathlib.Path(ROOT, PRODUCTION).read_text().partition("### A reverse proxy")[2]
        said = self.apart(
            "boot 4 lb\n" + self.follow(PRODUCTION) + self.blocks(proxy, ["store1"])
            + await_failover("store1")
            + on("store1", STORE_FILES)  # These are newer than the backup.
            + on("store3", ADD_READER)
            # A store with failover fetches a lost index from another machine instead.
            + switch_failover("store1", "--no-failover")
            + await_status("store1", "Failover is turned off")
            + runbook("store1", "Restore the index from a backup") + on("store1", COMPARE_FILES)
            + runbook("store1", "Rebuild the index from the objects")
            + switch_failover("store1", "--failover") + await_failover("store1")
            + runbook("store2", "Replace a disk", MOUNT="/mnt/disk2", DEVICE=self.new_disk(None))
            + runbook("store1", "Replace a disk", MOUNT="/mnt/disk1", DEVICE=self.new_disk(None))
            + await_failover("store1") + self.swap_machine(PRODUCTION, 3, "larder-server")
            + runbook("store3", "Replace a machine", OTHER="store1")
            + await_failover("store3") + self.swap_machine(PRODUCTION, 1, "larder-server")
            + on("lb", READ_THROUGH_PROXY)
            + on("store1", "echo 'listen = 0.0.0.0' >>/etc/larder/server.conf")
            + runbook("store1", "Replace a machine", OTHER="store3")
            + await_failover("store1") + on("store1", "larder key list")
            + access_runbooks("/mnt/disk1/larder/security")
            + remove_machine("store3")
            + await_status("store1", "Failover needs a third machine") + on("store1", COMPARE_FILES))
        self.assertIn("hello\nhello\nready\n", said)
        self.assertCountEqual(re.findall(r"192\.0\.2\.(\d):300[12]\S* +there", said), "123")
        self.assertIn("SUCCESS", said)
        self.assertIn("\n403\n", said)
        self.assertRegex(said, r"\napp +read,write +/photos/\n")
        self.assertNotIn("192.0.2.3", said.rpartition("\nready\n")[2])
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n")
        self.assertIn("\nhello through the proxy\n", said)
