"""`larder status` and the console's overview speak of machines, directories and space.

A volume's free space excludes its --reserve, so a disk of 24 MiB with a reserve of 4 MiB shows 20M.
console.shows() waits until the console's overview has a text.
"""
import contextlib
import json
import os
import pty
import re
import shutil
import socket
import subprocess
import tty

from command_runner import ANY, run_command
from console import Console
from harness import BIN, ClusterTest, fetch
from healing import wait_state
from waiting import wait_for

MIB = 1 << 20
HOST = socket.gethostname()


def status_on_terminal(cluster, *options):
    """Returns what `larder status` shows on a terminal of unknown width, which counts as 80 columns."""
    ours, its = pty.openpty()
    tty.setraw(its)
    shown = b""
    with open(ours, "rb", 0) as screen, subprocess.Popen(
            [BIN + "/larder", "status", "-m", cluster.url, *options], stdout=its, stderr=its):
        os.close(its)
        with contextlib.suppress(OSError):  # Reading fails when the command has ended.
            while more := screen.read(65536):
                shown += more
    return shown.decode()


def words(text):
    return " ".join(text.split())


class LayoutTest(ClusterTest):
    def await_screen(self, cluster, *texts):
        """Waits until the terminal shows all `texts`, however they are spaced, and returns the screen."""
        screen = ""

        def shown():
            nonlocal screen
            screen = status_on_terminal(cluster)
            return all(text in words(screen) for text in texts)
        wait_for(f"the terminal shows {texts}", shown, every=0.1, explain=lambda: screen)
        return screen

    def mount(self, path, mebibytes):
        os.makedirs(path)
        mount = run_command("mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", path, exit_status=ANY)
        if mount.exit_status:
            self.skipTest("needs mounts, which are not allowed here")
        self.addCleanup(run_command, "umount", "-l", path, exit_status=ANY)  # A test may have unmounted it.
        return path

    def start(self, cluster):
        cluster.master = cluster.new_master()
        cluster.start_master()
        cluster.settle()

    def test_disks_that_fill_up_and_fail(self):
        cluster = self.new_cluster(volumes=0, replicas=2, start=False)
        small = cluster.new_volume(directory=self.mount(cluster.path("small"), 24),
                                   options=["--reserve", "4M"])
        large = cluster.new_volume(directory=self.mount(cluster.path("large"), 64),
                                   options=["--reserve", "4M"])
        self.start(cluster)
        console = self.enterContext(Console(cluster))

        # The smaller disk limits what fits. Details appear only with --verbose.
        screen = self.await_screen(cluster, "space: about 20M more data fits, with 2 replicas of each object",
                                   f"FREE {HOST} {small.dir} {small.address} up 0% 20M {large.dir}",
                                   "objects: 0, counted a moment ago")
        self.assertNotRegex(screen, "warning|encryption|sequence|scrub|ERRORS")
        self.assertRegex(status_on_terminal(cluster, "--verbose"),
                         r"(?s)requests? without a response.*\nsequence ")
        # With ?part, the master reports only its own share of the status, which has no forecast.
        self.assertNotIn("fits", json.loads(fetch("GET", cluster.url + "/admin/status?part").body)["room"])
        console.wait_for_text("Directories on " + HOST)
        console.wait_for_text("\xa0MiB more data fits, with 2 replicas")

        # Another file fills the 20 MiB of the small disk. A warning begins at 85%, but the store stays ready.
        with open(small.dir + "/other", "wb", 0) as other:
            other.write(bytes(16 * MIB))
            self.assertNotIn("warning", self.await_screen(cluster, f"{small.address} up 80%"))
            other.write(bytes(MIB))
            warning = f"space is running out on {HOST}:{small.dir} (85% used)"
            self.await_screen(cluster, warning)
            console.wait_for_text(warning)
            cluster.settle()
            piped = cluster.run_larder("status")
            self.assertRegex(piped.stdout, r"(?s)^ready\n.*\nwarning +disk " + re.escape(warning))
            self.assertEqual(fetch("GET", cluster.url + "/admin/ready").body, b"ready\n")
            other.write(bytes(4 * MIB))
        self.await_screen(cluster, f"{small.address} full 100% 0B", "no more data fits")
        console.wait_for_text(small.address + " full")

        # The large disk fails, and then its volume server does too.
        shutil.rmtree(large.dir, ignore_errors=True)
        screen = self.await_screen(cluster, f"{large.dir} {large.address} disk down")
        self.assertLessEqual(max(map(len, screen.splitlines())), 80, screen)
        console.wait_for_text(large.address + " disk down")
        self.assertNotIn(b"state good", console.get().body)  # This CSS class marks a healthy state.
        large.kill()
        self.await_screen(cluster, f"{large.dir} {large.address} down - -")

    def test_one_of_several_disks_fails(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2, start=False)
        volume = cluster.volumes[0]
        disks = [self.mount(f"{volume.dir}/{name}", 8) for name in ("sv00", "sv01")]
        volume.start()
        self.start(cluster)
        for number in range(40):
            self.expect(cluster.put(f"/{number}", "x"), 201)
        objects_on_sv01 = sum(path.startswith("sv01/") for path in cluster.files(volume))

        run_command("umount", "-l", disks[1])
        self.assertNotIn("sv00", self.await_screen(cluster, volume.address + " degraded", "sv01 down"))
        with Console(cluster) as console:
            console.wait_for_text(f"{objects_on_sv01} of 40 objects have no available replica")
            # The console says "objects". It uses the word "key" only for an access key.
            self.assertNotRegex(console.text(), r"(?<![Aa]ccess )\bkeys?\b")

    def test_encryption_is_declared_by_every_volume(self):
        cluster = self.new_cluster(volumes=0, replicas=1, start=False)
        # With this option, the administrator declares that the volume's disks are encrypted.
        first = cluster.new_volume(options=["--encrypted-disks"])
        # The name is not UTF-8, and would change a terminal's title.
        second = cluster.new_volume(directory=cluster.path("<b>ü\033]0;\udcff"))
        self.start(cluster)

        self.await_screen(cluster, f"has not been declared by {HOST}:{cluster.path('<b>ü?]0;?')}")
        with Console(cluster) as console:
            console.wait_for_text(f"{cluster.path('<b>ü?]0;?')} {second.address} up")

        # The second volume declares it too. The master remembers a declaration while its volume is down.
        second.stop()
        second.argv.append("--encrypted-disks")
        second.start()
        self.await_screen(cluster, "every volume has declared --encrypted-disks")
        first.stop()
        wait_state(cluster, first, "down")
        self.await_screen(cluster, "every volume has declared --encrypted-disks")

        # A restarted master knows only what running volumes have declared.
        cluster.master.stop()
        cluster.start_master(ready=False)
        self.await_screen(cluster, f"has not been declared by {first.address}",
                          f"(not reported) {first.address} down")

        def declarations():
            volumes = cluster.run_larder("status", "--json").json()["volumes"]
            return {volume["name"]: volume["encrypted"] for volume in volumes}
        wait_for("only the running volume has declared encryption to the new master",
                 lambda: declarations() == {first.address: False, second.address: True}, every=0.1)

    def test_a_volume_that_was_added_by_mistake(self):
        other = self.new_cluster(volumes=1)
        cluster = self.new_cluster(volumes=1)
        for store in other, cluster:
            self.expect(store.put("/k", "x"), 201)
        address = other.names()[0]
        cluster.run_larder("add-volume", address)

        # The status explains the foreign volume once, and the console does not repeat the explanation in a
        # list.
        screen = self.await_screen(cluster, address + " foreign", "added by mistake")
        self.assertEqual(words(screen).count("belongs to store"), 1, screen)
        with Console(cluster) as console:
            console.wait_for_text(address + " foreign")
            card = re.search(rb"(?s)>foreign<.*?</details>", console.get().body)[0]
            self.assertNotIn(b"<li>", card)

        # The suggested command removes it, and leaves the other store intact.
        command = re.search(r"added by mistake, run\s+'larder (.*)'", screen)[1]
        cluster.run_larder(*command.split())
        self.assertNotIn(address, status_on_terminal(cluster))
        self.assertEqual(self.expect(other.get("/k"), 200).body, b"x")
