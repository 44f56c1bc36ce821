"""Pods whose large objects are erasure-coded."""
from coding import content, parse_path
from failover import status
from orchestrated import OrchestratedTest, probe


def files_on(machine):
    """Returns the key, the label and the path of each file of a large object."""
    return [(key.decode(), label, path)
            for volume in machine.top.glob("*/volume") for path in volume.glob("??/??/*")
            for key, label in [parse_path(str(path.relative_to(volume)))] if key.startswith(b"/large/")]


class CodedPodsTest(OrchestratedTest):
    def install_coded(self, code, count, *master_options, pods=3):
        machines = self.new_pods(pods)
        for machine in machines:
            machine.options = ["--erasure", code]
            machine.more["master"] = ["--grace=0", "--erasure-pause=0", *master_options]
        self.install(machines)
        self.stored = self.fill(machines[0], {f"/large/{n}": content(n) for n in range(count)})
        for machine in machines:
            machine.until("only fragments are left", lambda m=machine: self.has_share(m, self.stored))
        machines[0].until("a machine may fail",
                          lambda: status(machines[0]).get("availability", {}).get("ready"))
        return machines

    def has_share(self, machine, keys):
        labels = [label for key, label, _ in files_on(machine) if key in keys]
        return "replica" not in labels and len(labels) == len(keys) * len(self.DISKS)

    def assert_held_up(self, machine):
        def is_held_up():
            code, text = probe(machine)
            self.assertNotEqual(code, 200)
            return "would be lost with one more machine" in text
        machine.until(f"{machine.host} says why it is not ready", is_held_up)
