"""Pods whose large objects are erasure-coded."""
from coding import content, parse_path
from failover import status
from orchestrated import OrchestratedTest, probe
from waiting import wait_for


def files_on(machine):
    """Returns the key, the label and the path of each file of a large object."""
    files = []
    for volume in machine.top.glob("*/volume"):
        for path in volume.glob("??/??/*"):
            key, label = parse_path(str(path.relative_to(volume)))
            if key.startswith(b"/large/"):
                files.append((key.decode(), label, path))
    return files


class CodedPodsTest(OrchestratedTest):
    def install_coded(self, code, count, *master_options, pods=3):
        """Installs pods with an erasure code, and stores `count` objects until only fragments are left."""
        machines = self.new_pods(pods)
        for machine in machines:
            machine.options = ["--erasure", code]
            machine.more["master"] = ["--grace=0", "--erasure-pause=0", *master_options]
        self.install(machines)
        self.stored = self.fill(machines[0], {f"/large/{n}": content(n) for n in range(count)})
        for machine in machines:
            wait_for("only fragments are left", lambda machine=machine: self.has_share(machine, self.stored),
                     ignoring=OSError, every=0.1)
        wait_for("a machine may fail", lambda: status(machines[0]).get("availability", {}).get("ready"),
                 ignoring=OSError, every=0.1)
        return machines

    def has_share(self, machine, keys):
        """Returns whether the machine has no replica of the keys, and one fragment per key and disk."""
        labels = [label for key, label, _ in files_on(machine) if key in keys]
        return "replica" not in labels and len(labels) == len(keys) * len(self.DISKS)

    def assert_held_up(self, machine):
        """Checks that the machine's probe fails because the store could not survive another failure."""
        def is_held_up():
            code, text = probe(machine)
            self.assertNotEqual(code, 200)
            return "would be lost with one more machine" in text

        wait_for(f"{machine.host} says why it is not ready", is_held_up, every=0.1)
