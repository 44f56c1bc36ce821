"""The stores of larder-one-machine(7) and larder-production(7) serve clients, and survive a total loss.

Each machine is a container with systemd and XFS disks, in a network of the test's own. It runs the blocks
of the page as they are written, beginning with the installation of the package.

`self.safe` is a directory that all containers share, and which outlives them. recover() runs a restore,
imports the access keys, checks the restored store, and writes /unversioned/new.
"""
import pathlib
import re
import textwrap

import http11
import kinds
from booted import BootedTest, Container
from harness import ROOT, Raw
from namespaces import NetworkTest
from offsite_drill import DrillSteps
from supervised import Endpoint

FIRST_DISK = "/mnt/disk1/larder"
# The machines have no ssh, so the test runs such a command, and gives its output to the rest of the line.
SSH = re.compile(r"(?m)^ssh (\w+) (.*?) \| ")


def blocks(page, first_heading, last_heading):
    """Returns the blocks of commands from one heading up to another."""
    text = pathlib.Path(ROOT, f"tools/manual/larder-{page}.7.md").read_text()
    section = text[text.index("# " + first_heading):text.index("# " + last_heading)]
    return [textwrap.dedent(block) for block in re.findall(r"(?ms)^ *```sh\n(.*?)^ *```", section)]


class NamedEndpoint(Endpoint):
    """The S3 endpoint of a machine, whose name only the containers can resolve."""

    def __init__(self, machine, account):
        super().__init__(f"https://{machine.hostname}:9000", account)
        self.machine = machine

    def begin(self, *request, **query):
        connection = Raw(self.port, timeout=60, host=self.machine.address)
        connection.sock = http11.TLS.wrap_socket(connection.sock, server_hostname=self.machine.hostname)
        return connection.send(self.request_head(*request, **query))


class NamedContainer(Container):
    def __init__(self, test, hostname, disks):
        self.hostname = hostname
        self.address = test.network[hostname].host
        flags = [f"--hostname {hostname} --network ns:{test.network[hostname].network_namespace}",
                 *(f"--add-host {name}:{place.host}" for name, place in test.network.items()),
                 *(f"-v {test.new_disk()}:/mnt/disk{number + 1}" for number in range(disks))]
        super().__init__(test, " ".join(flags))

    def s3_as(self, account):
        return NamedEndpoint(self, account)

    def sign_in(self):
        """Trusts the store's CA, makes `s3` a client with the owner's access key, and returns the machine."""
        self.publish_ca(FIRST_DISK)
        self.s3 = self.s3_as(("owner", self.run("cat", "/etc/larder/root-password").strip()))
        return self


class ManualStores(DrillSteps, BootedTest, NetworkTest):
    def setUp(self):
        BootedTest.setUp(self)  # This comes first, because the image's build needs the real network.
        NetworkTest.setUp(self)
        self.network = {name: self.host(name) for name in ("store1", "store2", "store3", "client")}
        self.client = NamedContainer(self, "client", disks=0)

    def new_disk(self):
        mount = self.shell("""
            disk=$(mktemp -d "$PWD/disk.XXXXXX")
            truncate -s 2G "$disk.img"
            mkfs.xfs -q "$disk.img"
            mount -o loop,noatime "$disk.img" "$disk"
            echo "$disk" """).strip()
        self.addCleanup(self.shell, "umount " + mount)
        return mount

    def follow_manual(self, page, start_at, stop_before):
        """Runs each block on the machines that its first line names, and returns the last output."""
        for block in blocks(page, start_at, stop_before):
            title = block.partition("\n")[0]
            for name in re.findall(r"store\d", title):
                piped = None
                if ssh := SSH.search(block):
                    remote_host, remote_command = ssh.groups()
                    piped = self.machines[remote_host].shell(remote_command)

                script = SSH.sub("", block)
                output = self.machines[name].run("bash", "-eo", "pipefail", "-c", script, data=piped)
        return output

    def set_up_one_machine(self):
        store = NamedContainer(self, "store1", disks=3)
        self.machines = {"store1": store}

        verdict = self.follow_manual("one-machine", start_at="Set up the store",
                                     stop_before="Connect a client")
        self.assertIn("the store is ready.\nSurvives: any two disks", verdict)
        return store.sign_in()

    def set_up_three_machines(self):
        self.machines = {name: NamedContainer(self, name, disks=2) for name in ("store1", "store2", "store3")}

        verdict = self.follow_manual("production", start_at="Step 2",
                                     stop_before="Give the store one address")
        self.assertIn("stays available if any one machine fails", verdict)
        return self.machines["store1"].sign_in()

    def lose_everything(self):
        for machine in self.machines.values():
            machine.destroy()

    def curl(self, store, *args):
        """Sends a request from the client, with an ordinary access key."""
        self.client.run("tee", "ca.pem", data=store.ca_text)
        return self.client.run("curl", "-fsS", "-L", "--cacert", "ca.pem", "-u", ":".join(self.app), *args)

    def store_objects(self, store):
        """Stores objects, settings and users through S3, and one object through each machine with curl."""
        self.stock(store, kinds.SMALL_KINDS)
        for name in self.machines:
            key = "/unversioned/through-" + name
            self.curl(store, "-X", "PUT", "-d", key, f"https://{name}:3000{key}")
            self.plain.append(key)  # recover() checks these objects.

    def assert_curl_reads(self, store):
        for name in self.machines:
            key = "/unversioned/through-" + name
            self.assertEqual(self.curl(store, f"https://{name}:3000{key}"), key)

    def restore_with_keys(self, new, host, former_password, target, *variables, token=None):
        """Runs the one restore on `host`, after which the application's access key must work."""
        host.run("tee", "former-password", data=former_password)
        output = host.run("env", *variables, "larder", "offsite", "restore", "--from", target, "--yes",
                          "--root-password-file", "former-password", data=token)
        self.assert_curl_reads(new)
        return output

    def test_one_machine_with_a_usb_disk(self):
        store = self.set_up_one_machine()
        target = self.safe / "copy"
        self.store_objects(store)
        self.assert_curl_reads(store)
        store.larder("offsite", "setup", target, "--nightly")

        self.lose_everything()
        new = self.set_up_one_machine()

        self.recover(new, lambda: self.restore_with_keys(new, new, store.s3.account[1], target))
        new.larder("verify", "--deep")

    def test_three_machines_with_a_second_site(self):
        store = self.set_up_three_machines()
        site = self.client.install()  # The client's machine is also the second site.
        target = self.safe / "copy"
        self.store_objects(store)
        self.assert_curl_reads(store)
        site.larder("offsite", "setup", target, data=store.token())
        self.check_next_copy(store, site, f"{target}/", "larder-offsite.service")

        self.lose_everything()
        new = self.set_up_three_machines()

        # The token cannot add access keys, so the second site also needs the new root access key.
        token = new.token("--restore")
        as_owner = "LARDER_ACCESS_KEY=owner", "LARDER_SECRET_KEY=" + new.s3.account[1]
        self.recover(new, lambda: self.restore_with_keys(new, site, store.s3.account[1], target, *as_owner,
                                                         token=token))
        new.larder("verify", "--deep")

        # The new store continues the copy that the lost store began.
        site.larder("offsite", "setup", target, "--take-over", data=new.token())
        site.larder("offsite", "restore", "unversioned/new", "--to", self.safe / "files")
        self.assertEqual(site.run("cat", self.safe / "files/unversioned/new"), "new")
