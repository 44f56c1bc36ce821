"""Follows larder-production(7) and its runbooks on three simulated machines.

A test joins shell scripts into one, which fails at the first command that fails. on(HOST, COMMANDS) is a
script for one machine, and $TOP is a directory that all machines share. runbook() and blocks() take their
commands from the manual, and the module by_hand does the jobs of larder-by-hand(7). `boot N NAME` starts a
machine without disks, and unplug() stops a machine and cuts its network.

The shell function set_up_copy sets up a nightly offsite copy. run_night stores one object, deletes another,
runs the copy, and checks that the copy has these changes.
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
CONF = "/etc/larder/server.conf"

# These are pieces of scripts.
USE_ONLY_THE_FIRST_DISK = f"sed -i 's|,/mnt/disk2.*||' {CONF}"
STORE_HELLO = "larder bucket photos --create; echo hello | larder put photos/hello.txt"
PRINT_STATUS_FROM_NGINX = ("curl -s -o $TOP/page -w 'nginx: %{http_code}\\n' --retry 5 "
                           "--cacert /mnt/disk1/larder/security/ca.pem https://store1/")
ADD_READER = f"larder key add reader --permissions read | {SECRET_KEY} >$TOP/password"
SHARE_HELLO = ("LARDER_ACCESS_KEY=reader LARDER_SECRET_KEY=$(cat $TOP/password) "
               "larder share photos/hello.txt >$TOP/link")
# The retries give HAProxy time to notice that a machine is down.
CURL_THROUGH_PROXY = "curl -fsS --retry 30 --retry-delay 1 --retry-all-errors --cacert /etc/haproxy/ca.pem"
READ_THROUGH_PROXY = (f'{CURL_THROUGH_PROXY} -u "reader:$(cat $TOP/password)" '
                      "https://s3.example/photos/hello.txt | sed 's/$/ through the proxy/'")
READ_SHARED_LINK = f'{CURL_THROUGH_PROXY} "$(cat $TOP/link)" >/dev/null'
READ_METRICS = ('curl -fsS --cacert /etc/prometheus/larder-ca.pem https://store1:3000/admin/metrics '
                '-u "prometheus:$(cat /etc/prometheus/larder-password)" >/dev/null')
USE_THE_ROOT_KEY = """
# Store cat.jpg through store2, copy it to dog.jpg, and delete it through store3.
export AWS_ACCESS_KEY_ID={user} AWS_SECRET_ACCESS_KEY=$(cat $TOP/password) AWS_CA_BUNDLE={ca}
larder bucket photos --create --public on
echo hello | aws --endpoint-url https://store2:9000 s3 cp - s3://photos/cat.jpg
larder cp photos/cat.jpg photos/dog.jpg
curl -fsS --cacert {ca} -u "{user}:$AWS_SECRET_ACCESS_KEY" -X DELETE https://store3:9000/photos/cat.jpg

# Sign in to the console, and print its list of buckets.
browse() {{ curl -fsS --cacert {ca} -b cookies -c cookies "$@"; }}
browse -d access-key={user} --data-urlencode secret-key="$AWS_SECRET_ACCESS_KEY" {console}/sign-in
browse {console}/buckets
"""


def await_status(host, phrase):
    """Returns a script that prints the status once the store is ready, and the status has the phrase."""
    return on(host, f"until output=$(larder status) && [[ $output == ready$'\\n'*'{phrase}'* ]]; "
                    'do sleep 0.2; done; echo "$output"')


def await_failover(host):
    return await_status(host, "if any one machine fails")


def join_again(host, *, other):
    """Returns a script in which a new machine takes the place of the lost machine with its name."""
    return on(host, f"ssh {other} larder token | larder join --yes /mnt/disk{{1,2}}/larder")


def from_last_status(output):
    """Returns what was printed after the line "ready" of the last `larder status`."""
    return output.rpartition("\nready\n")[2]


def switch_failover(state):
    """Restarts store2, because store1 is sure to keep the sole master only if it stays up."""
    return on("store2", f"larder config set --yes failover {state}")


class ProductionTest(SimulatedMachinesTest):
    def follow_steps(self, steps, hosts):
        """Follows these steps of the page. Step 2 installs the packages, and step 3 starts the store."""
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
        return self.install(host) + on(host, f"sed -i '/^dir/!d' {CONF}")

    def test_a_store_grows_and_replaces_a_machine_with_tokens(self):
        output = self.run_isolated(
            *(self.install_unlisted(host) for host in HOSTS),
            on("store1", f"echo 'listen = 0.0.0.0' >>{CONF}"),
            on("store1", START),

            # The other two machines join when their services start with a token.
            by_hand.copy_token("store2", other="store1"),
            on("store2", START),
            by_hand.copy_token("store3", other="store1"),
            on("store3", START),
            on("store3", "stat -c '%U %a' /etc/larder/token"),
            await_failover("store3"),
            on("store3", STORE_FILES),

            # A new machine replaces store1.
            self.unplug("store1"),
            self.install_unlisted("store1"),
            by_hand.replace_with_token("store1", other="store3"),
            await_failover("store1"),
            on("store1", COMPARE_FILES)).stdout

        # The token file that only root can read was enough for store3 to join.
        self.assertIn("root 600\nready\n", output)
        self.assertIn("\nsurvives: any two machines\n", output)

    def test_a_fourth_machine_joins_and_replaces_its_only_disk(self):
        add_store5_to_machines = f"sed -i '/^machines/s/$/,store5/' {CONF}"

        output = self.run_isolated(
            *(self.install(host) for host in HOSTS),
            *(on(host, USE_ONLY_THE_FIRST_DISK) for host in HOSTS),
            by_hand.found_cluster(),
            await_failover("store1"),
            on("store1", STORE_FILES),

            self.install("store5"),
            on("store5", USE_ONLY_THE_FIRST_DISK),
            *(on(host, add_store5_to_machines) for host in [*HOSTS, "store5"]),
            by_hand.join("store5", other="store1"),

            by_hand.replace_only_disk(self, "store5"),
            await_failover("store5"),
            on("store5", COMPARE_FILES)).stdout

        self.assertRegex(from_last_status(output), r"store5:3001\S* +up")

    def test_a_new_cluster_secret_keeps_the_access_keys_and_the_offsite_copy(self):
        output = self.run_isolated(
            *(self.install(host) for host in HOSTS),
            by_hand.found_cluster(),
            await_failover("store1"),
            on("store1", ADD_READER),
            on("store1", "set_up_copy"),

            # The second found_cluster() creates a new cluster secret, and starts the existing store with it.
            *(on(host, "systemctl stop larder-server") for host in HOSTS),
            by_hand.found_cluster(),
            await_failover("store2"),

            on("store2", "larder key list"),
            on("store1", "run_night")).stdout

        self.assertRegex(output, r"\nreader +read")

    def test_a_new_store_serves_clients_survives_a_disk_swap_and_logs_a_deletion(self):
        # The manual's text says how to sign in.
        ca, console, user, password_file = re.search(
            r"(?s)certificate, `(\S+)`.* open `(\S+)`. Sign in as `(\w+)`, with the password in `(\S+)`",
            section(ONE_MACHINE, "Connect a client")).groups()

        # The first step of this procedure searches one machine's access log, and may find nothing there.
        first_step, _ = procedures.steps("tools/manual/larder-access-log.7.md", "Who deleted this object?")
        search_access_log = "\n".join(first_step).replace("DIR", "/mnt/disk1/larder") + " || true"

        output = self.run_isolated(
            AWS,
            self.boot(HOSTS),
            self.follow_steps([2, 3], HOSTS),
            on("store1", f"cp {password_file} $TOP/password"),
            on("store1", USE_THE_ROOT_KEY.format(ca=ca, console=console, user=user)),

            by_hand.replace_disk(self, "store2", "/mnt/disk2"),
            on("store1", f"curl -fsS --cacert {ca} https://store3:9000/photos/dog.jpg"),
            *(on(host, search_access_log) for host in HOSTS)).stdout

        # The console has listed the bucket. After the replacement, the store is ready, and serves dog.jpg.
        self.assertRegex(output, r"(?s)>photos<.*\nready\n.*\nhello\n")
        # The access log names who deleted cat.jpg.
        self.assertRegex(output, rf'"access_key":"{user}".*"operation":"DeleteObject".*"status":204')

    def test_the_setup_and_the_runbooks_work_in_sequence(self):
        one_address = section(PRODUCTION, "Give the store one address") + section(PRODUCTION, "HAProxy")

        output = self.run_isolated(
            # Set up the store. The machine lb will run HAProxy.
            "boot 4 lb\n",
            self.boot(HOSTS),
            self.follow_steps([2, 3], HOSTS),
            on("store1", as_typed("larder status")),
            on("store1", STORE_HELLO),
            on("store2", "larder get photos/hello.txt"),
            on("store2", "larder verify --deep"),

            # Set up a backup of the index, monitoring and an offsite copy.
            runbook("store2", "Back up the index", page=OFFSITE),
            self.set_up_prometheus("store3"),
            on("store2", "set_up_copy"),

            # Set up HAProxy, an application's access key, and nginx.
            self.blocks(one_address, [*HOSTS, "lb"]),
            await_failover("store1"),
            on("store1", "larder key add app --bucket photos"),
            self.blocks(section(PRODUCTION, "A reverse proxy"), HOSTS),
            on("store1", PRINT_STATUS_FROM_NGINX),
            await_failover("store1"),
            on("store3", READ_METRICS),
            on("store3", "larder stat photos/hello.txt"),

            # These files, this access key and this link are newer than the backup.
            on("store1", STORE_FILES),
            on("store3", ADD_READER),
            on("store1", SHARE_HELLO),

            # Restore the index, and then rebuild it. Failover is off meanwhile, because a store with failover
            # would fetch the index from another machine instead.
            switch_failover("off"),
            await_status("store1", "Failover is turned off"),
            restore_index("store1", source="store2"),
            on("store1", COMPARE_FILES),
            on("store1", "larder rebuild --yes"),
            on("store1", "larder verify"),
            on("store2", "run_night"),
            switch_failover("on"),
            await_failover("store1"),

            # Replace two disks, and store3.
            by_hand.replace_disk(self, "store2", "/mnt/disk2"),
            by_hand.replace_disk(self, "store1", "/mnt/disk1"),
            await_failover("store1"),
            self.replace_machine("store3"),
            join_again("store3", other="store1"),
            await_failover("store3"),

            # Replace store1. The proxy serves while store1 is offline.
            self.replace_machine("store1"),
            on("lb", READ_THROUGH_PROXY),
            on("lb", READ_SHARED_LINK),
            join_again("store1", other="store3"),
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

        # The first status shows three machines, each with two volumes and a master, as the page does.
        assert_shown(output, section(PRODUCTION, "Step 3"))
        first_status = output.partition("\nhello\n")[0]
        self.assertIn("with 3 replicas of each object", first_status)
        hosts_of_volumes = re.findall(r"/volume +(store\d):300[12] +up", first_status)
        self.assertCountEqual(hosts_of_volumes, HOSTS * 2)
        hosts_of_masters = re.findall(r"(store\d):3000 +(?:leader|follower) +up", first_status)
        self.assertCountEqual(hosts_of_masters, HOSTS)

        # The download, the verification, the backup and promtool have succeeded, in this order.
        self.assertRegex(output, r"(?s)\nhello\n.*every replica was read; all is well\n"
                                 r".*/var/backups/larder/index: \d+ keys.*SUCCESS: 1 rule files found")

        # The request through nginx had no credentials, so the store refused it.
        self.assertIn("\nnginx: 403\n", output)

        # `larder stat` has found one replica on each machine.
        hosts_of_replicas = re.findall(r"(store\d):300[12]\S* +there", output)
        self.assertCountEqual(hosts_of_replicas, HOSTS)

        # HAProxy has served the object without store1, and the access keys have survived all jobs.
        self.assertIn("\nhello through the proxy\n", output)
        self.assertRegex(output, r"\nowner +admin,keys")
        self.assertRegex(output, r"\napp +read,write +/photos/\n")

        # access_runbooks() prints 200 for a new access key, hello from a public bucket, and finally 403 for
        # the removed access key and 200 for its successor.
        self.assertRegex(output, r"(?s)\n200\n.*hello\n.*403\n200\n")

        # The removed machine is gone from the status.
        self.assertNotIn("store3", from_last_status(output))
