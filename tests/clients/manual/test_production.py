"""Follows larder-production(7) and its runbooks on three simulated machines.

A test joins shell scripts into one, which fails at the first command that fails. on(HOST, COMMANDS) is a
script for one machine, and $TOP is a directory that all machines share. runbook() and blocks() take their
commands from the manual, and the module by_hand does the jobs of larder-by-hand(7). `boot N NAME` starts a
machine without disks, and unplug() stops a machine and cuts its network.

The shell function set_up_copy sets up a nightly offsite copy. run_night stores one object, deletes another
unless it has --no-deletion, runs the copy, and checks that the copy has these changes.
"""
import re

import by_hand
import procedures
from simulated_machines import (AWS, COMPARE_FILES, HOSTS, PRODUCTION, SECRET_KEY, START, STORE_FILES,
                                SimulatedMachinesTest, access_runbooks, on, restore_index, runbook, section)
from transcript import as_typed, assert_shown

ONE_MACHINE = "tools/manual/larder-one-machine.7.md"
METRICS = "tools/manual/larder-metrics.7.md"
OFFSITE = "tools/manual/larder-offsite.7.md"
JOIN_AGAIN = "ssh {other} larder token | larder join --yes /mnt/disk{{1,2}}/larder"
STORE_HELLO = "larder bucket photos --create; echo hello | larder put photos/hello.txt"
ASK_NGINX = ("curl -s -o /dev/null -w 'nginx: %{http_code}\\n' --retry 5 "
             "--cacert /mnt/disk1/larder/security/ca.pem https://store1/")
ADD_READER = f"larder key add reader --permissions read | {SECRET_KEY} >$TOP/password"
READ_THROUGH_PROXY = ('curl -fsS --retry 30 --retry-delay 1 --retry-all-errors --cacert /etc/haproxy/ca.pem '
                      '-u "reader:$(cat $TOP/password)" https://s3.example/photos/hello.txt | '
                      "sed 's/$/ through the proxy/'")
SHARE_HELLO = ("LARDER_ACCESS_KEY=reader LARDER_SECRET_KEY=$(cat $TOP/password) "
               "larder share photos/hello.txt >$TOP/link")
READ_SHARED_LINK = ('curl -fsS --retry 30 --retry-delay 1 --retry-all-errors --cacert /etc/haproxy/ca.pem '
                    '"$(cat $TOP/link)" >/dev/null')
READ_METRICS = ('curl -fsS --cacert /etc/prometheus/larder-ca.pem https://store1:3000/admin/metrics '
                '-u "prometheus:$(cat /etc/prometheus/larder-password)" >/dev/null')
USE_THE_KEY = """
export AWS_ACCESS_KEY_ID={user} AWS_SECRET_ACCESS_KEY=$(cat $TOP/password) AWS_CA_BUNDLE={ca}
larder bucket photos --create --public on
echo hello | aws --endpoint-url https://store2:9000 s3 cp - s3://photos/cat.jpg
larder cp photos/cat.jpg photos/dog.jpg
curl -fsS --cacert {ca} -u "{user}:$AWS_SECRET_ACCESS_KEY" -X DELETE https://store3:9000/photos/cat.jpg
browse() {{ curl -fsS --cacert {ca} -b cookies -c cookies "$@"; }}
browse -d access-key={user} --data-urlencode secret-key="$AWS_SECRET_ACCESS_KEY" {console}/sign-in
browse {console}/buckets
"""


def await_status(host, phrase):
    """Returns a script that prints the status once the store is ready, and the status has the phrase."""
    return on(host, f"until said=$(larder status) && [[ $said == ready$'\\n'*'{phrase}'* ]]; "
                    'do sleep 0.2; done; echo "$said"')


def await_failover(host):
    return await_status(host, "if any one machine fails")


def switch_failover(state):
    """Restarts store2, because store1 is sure to keep the sole master only if it stays up."""
    return on("store2", f"larder config set --yes failover {state}")


class ProductionTest(SimulatedMachinesTest):
    def follow_steps(self, steps, hosts):
        return "".join(self.blocks(section(PRODUCTION, f"Step {step}"), hosts, typed=True) for step in steps)

    def set_up_prometheus(self, host):
        """Follows the section on `host`, with the new secret key and the example configuration for TLS."""
        text = section(METRICS, "Set up Prometheus").replace("# On monitor", f"# On {host}")
        text = text.replace("echo SECRET", f"{SECRET_KEY} $TOP/new-key")
        text = text.replace("promtool", "cp /etc/prometheus/prometheus{-secure,}.yml; promtool")
        return self.blocks(text, HOSTS, typed=True)

    def install(self, host):
        return self.boot([host]) + by_hand.prepare([host])

    def replace_machine(self, host):
        """Unplugs a machine, and installs the packages on a new machine with its name."""
        return self.unplug(host) + self.boot([host]) + self.follow_steps([2], [host])

    def install_unlisted(self, host):
        """Installs a machine whose server.conf names only its disks, and no other machine."""
        listen = "; echo 'listen = 0.0.0.0' >>server.conf" if host == "store1" else ""
        return self.install(host) + on(host, "cd /etc/larder; sed -i '/^dir/!d' server.conf" + listen)

    def test_one_machine_grows_with_tokens(self):
        said = self.run_isolated(
            *map(self.install_unlisted, HOSTS),
            on("store1", "systemctl start larder-server"),
            *(by_hand.copy_token(host, "store1") + on(host, START) for host in HOSTS[1:]),
            on("store3", "stat -c '%U %a' /etc/larder/token"),
            await_failover("store3"),
            on("store3", STORE_FILES),
            self.unplug("store1"),
            self.install_unlisted("store1"),
            by_hand.replace_with_token("store1", "store3"),
            await_failover("store1"),
            on("store1", COMPARE_FILES)).stdout

        # The token file that only root can read was enough for store3 to join.
        self.assertIn("root 600\nready\n", said)
        self.assertIn("\nsurvives: any two machines\n", said)

    def test_add_a_machine_and_replace_its_only_disk(self):
        said = self.run_isolated(
            # Each machine uses only its first disk.
            *(self.install(host) + on(host, "sed -i 's|,/mnt/disk2.*||' /etc/larder/server.conf")
              for host in HOSTS),
            by_hand.found_cluster(),
            await_failover("store1"),
            on("store1", STORE_FILES),
            self.install("store5"),
            *(on(host, "sed -i 's|,/mnt/disk2.*||; /^machines/s/$/,store5/' /etc/larder/server.conf")
              for host in [*HOSTS, "store5"]),
            by_hand.join("store5", "store1"),
            by_hand.replace_only_disk(self, "store5"),
            await_failover("store5"),
            on("store5", COMPARE_FILES)).stdout
        # The last status shows the volume of store5 as up.
        self.assertRegex(said.rpartition("\nready\n")[2], r"store5:3001\S* +up")

    def test_change_the_cluster_secret(self):
        said = self.run_isolated(
            *map(self.install, HOSTS),
            by_hand.found_cluster(),
            await_failover("store1"),
            on("store1", ADD_READER + "; set_up_copy"),
            *(on(host, "systemctl stop larder-server") for host in HOSTS),
            # This creates a new cluster secret, and starts the existing store with it.
            by_hand.found_cluster(),
            await_failover("store2"),
            on("store2", "larder key list"),
            on("store1", "run_night")).stdout
        # The access key from before the change still exists.
        self.assertRegex(said, r"\nreader +read")

    def test_from_the_package_to_a_new_disk_and_the_access_log(self):
        ca, console, user, password = re.search(
            r"(?s)certificate, `(\S+)`.* open `(\S+)`. Sign in as `(\w+)`, with the password in `(\S+)`",
            section(ONE_MACHINE, "Connect a client")).groups()
        lines, _ = procedures.steps("tools/manual/larder-access-log.7.md", "Who deleted this object?")
        search = "\n".join(lines).replace("DIR", "/mnt/disk1/larder") + " || true"  # It may find nothing.

        said = self.run_isolated(
            AWS,
            self.boot(HOSTS),
            self.follow_steps([2, 3], HOSTS),
            on("store1", f"cp {password} $TOP/password"),
            on("store1", USE_THE_KEY.format(ca=ca, console=console, user=user)),
            by_hand.replace_disk(self, "store2", "/mnt/disk2"),
            on("store1", f"curl -fsS --cacert {ca} https://store3:9000/photos/dog.jpg"),
            *(on(host, search) for host in HOSTS)).stdout

        # The object survives the replacement of a disk, and the access log names who deleted an object.
        self.assertRegex(said, r"(?s)>photos<.*\nready\n.*\nhello\n")
        self.assertRegex(said, rf'"access_key":"{user}".*"operation":"DeleteObject".*"status":204')

    def test_the_setup_and_the_runbooks_work_in_sequence(self):
        one_address = section(PRODUCTION, "Give the store one address") + section(PRODUCTION, "HAProxy")
        said = self.run_isolated(
            # Set up the store, a backup, monitoring and the proxies.
            "boot 4 lb\n",
            self.boot(HOSTS),
            self.follow_steps([2, 3], HOSTS),
            on("store1", as_typed("larder status")),
            on("store1", STORE_HELLO),
            on("store2", "larder get photos/hello.txt; larder verify --deep"),
            runbook("store2", "Back up the index", page=OFFSITE),
            self.set_up_prometheus("store3"),
            on("store2", "set_up_copy"),
            self.blocks(one_address, [*HOSTS, "lb"]),
            await_failover("store1"),
            on("store1", "larder key add app --bucket photos"),
            self.blocks(section(PRODUCTION, "A reverse proxy"), HOSTS),
            on("store1", ASK_NGINX),
            await_failover("store1"),
            on("store3", READ_METRICS + "; larder stat photos/hello.txt"),
            # These are newer than the backup.
            on("store1", STORE_FILES),
            on("store3", ADD_READER),
            on("store1", SHARE_HELLO),

            # A store with failover fetches a lost index from another machine instead.
            switch_failover("off"),
            await_status("store1", "Failover is turned off"),
            restore_index("store1", "store2"),
            on("store1", COMPARE_FILES),
            on("store1", "larder rebuild --yes; larder verify"),
            # A rebuild makes the copy withhold deletions.
            on("store2", "run_night --no-deletion"),
            switch_failover("on"),
            await_failover("store1"),

            # Replace two disks and two machines. The proxy serves while store1 is away.
            by_hand.replace_disk(self, "store2", "/mnt/disk2"),
            by_hand.replace_disk(self, "store1", "/mnt/disk1"),
            await_failover("store1"),
            self.replace_machine("store3"),
            on("store3", JOIN_AGAIN.format(other="store1")),
            await_failover("store3"),
            self.replace_machine("store1"),
            on("lb", READ_THROUGH_PROXY),
            on("lb", READ_SHARED_LINK),
            on("store1", JOIN_AGAIN.format(other="store3")),
            await_failover("store1"),
            on("store1", "larder key list"),

            # Manage access keys, and remove a machine.
            access_runbooks("/mnt/disk1/larder/security"),
            runbook("store3", "Remove a machine"),
            await_status("store1", "Failover needs a third machine"),
            on("store1", COMPARE_FILES),
            # This cuts the proxy's network, so the last copy must work without the proxy.
            "ip link delete port$(cat $TOP/lb.pid)\n",
            on("store2", "run_night")).stdout

        # The first status shows three machines with two disks each, as the page does.
        assert_shown(said, section(PRODUCTION, "Step 3"))
        first_status = said.partition("\nhello\n")[0]
        self.assertIn("with 3 replicas of each object", first_status)
        self.assertCountEqual(re.findall(r"/volume +store(\d):300[12] +up", first_status), "112233")
        self.assertCountEqual(re.findall(r"store(\d):3000 +(?:leader|follower) +up", first_status), "123")

        # The other steps of the page and of the runbooks have had their effects.
        self.assertRegex(said, r"(?s)\nhello\n.*every replica was read; all is well\n"
                               r".*/var/backups/larder/index: \d+ keys.*SUCCESS: 1 rule files found")
        self.assertRegex(said, r"\nowner +admin,keys")
        # `larder stat` has found one replica on each machine.
        self.assertCountEqual(re.findall(r"store(\d):300[12]\S* +there", said), "123")
        # The request through nginx had no credentials, so the store refused it.
        self.assertIn("\nnginx: 403\n", said)
        self.assertRegex(said, r"\napp +read,write +/photos/\n")
        self.assertNotIn("store3", said.rpartition("\nready\n")[2])
        # access_runbooks() prints 200 for a new access key, hello from a public bucket, and finally 403 for
        # the removed access key and 200 for its successor.
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n")
        self.assertIn("\nhello through the proxy\n", said)
