"""Machines that are run as the Helm chart runs its pods: with one command, and judged only by the probe."""
from failover import FailoverTest
from harness import SLOW, fetch
from supervised import wipe
from waiting import wait_for


def probe(machine):
    """Returns the status and the text of the readiness probe."""
    try:
        response = fetch("GET", f"https://{machine.host}:3000/admin/ready?serving", timeout=10 * SLOW)
    except OSError as error:
        return None, str(error)
    return response.status, response.body.decode()


def passes(machine):
    return probe(machine)[0] == 200


class OrchestratedTest(FailoverTest):
    """`pods` has the machines that --machines lists."""

    DISKS = "a"

    def new_pods(self, count):
        machines = self.new_hosts(count)
        for machine in machines:
            (machine / "secret").write_text("0123456789abcdef" * 4)
            machine.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        return machines

    def launch(self, *machines):
        for machine in machines:
            machine.launch("--machines", ",".join(pod.host for pod in self.pods), "--secret", "secret",
                           "--relay", *self.DISKS)

    def await_probe(self, *machines):
        """Waits until the machines pass at the same time."""
        wait_for("the machines pass the probe", lambda: all(map(passes, machines)), every=0.1,
                 explain=lambda: {machine.host: probe(machine) for machine in machines})

    def install(self, machines):
        """Starts the machines as the pods of a new store, and waits until all pass the probe."""
        self.pods = machines
        self.launch(*machines)
        for machine in machines:
            machine.await_banner()
        self.await_probe(*machines)
        return machines

    def restart(self, machine):
        machine.stop()
        self.launch(machine)

    def restart_with_empty_disks(self, machine):
        """Restarts a pod with empty disks."""
        machine.stop()
        for disk in self.DISKS:
            wipe(machine / disk)
        self.launch(machine)
