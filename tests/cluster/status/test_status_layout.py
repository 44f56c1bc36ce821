"""`larder status` and the console's overview speak of machines, directories and space."""
import contextlib
import json
import os
import pty
import re
import shutil
import socket
import subprocess
import tty

from console import Console
from harness import BIN, SLOW, ClusterTest, fetch
from healing import wait_state
from waiting import wait_for

MIB = 1 << 20
HOST = socket.gethostname()


def on_terminal(cluster, *options):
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
    def shows(self, cluster, *texts):
        """Waits until the terminal shows all `texts`, however they are spaced, and returns the screen."""
        screen = ""

        def shown():
            nonlocal screen
            screen = on_terminal(cluster)
            return all(text in words(screen) for text in texts)
        try:
            wait_for("the terminal shows %r" % (texts,), shown, within=30 * SLOW, every=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}:\n{screen}") from None
        return screen

    def mount(self, path, mebibytes):
        os.makedirs(path)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", path],
                          stderr=subprocess.DEVNULL, check=False).returncode:
            self.skipTest("needs mounts, which are not allowed here")
        self.addCleanup(subprocess.run, ["umount", "-l", path], stderr=subprocess.DEVNULL, check=False)
        return path

    def start(self, cluster):
        cluster.master = cluster.new_master()
        cluster.start_master()
        cluster.settle()

    def test_disks_that_fill_up_and_fail(self):
        c = self.new_cluster(volumes=0, replicas=2, start=False)
        small, large = (c.new_volume(directory=self.mount(c.path(name), size), options=["--reserve", "4M"])
                        for name, size in (("small", 24), ("large", 64)))
        self.start(c)
        console = self.enterContext(Console(c))
        screen = self.shows(c, "space: about 20M more data fits, with 2 replicas of each object",
                            f"FREE {HOST} {small.dir} {small.address} up 0% 20M {large.dir}",
                            "objects: 0, counted a moment ago")
        self.assertNotRegex(screen, "warning|encryption|sequence|scrub|ERRORS")
        self.assertRegex(on_terminal(c, "--verbose"), r"(?s)requests? without a response.*\nsequence ")
        self.assertNotIn("fits", json.loads(fetch("GET", c.url + "/admin/status?part").body)["room"])
        console.shows("Directories on " + HOST)
        console.shows("\xa0MiB more data fits, with 2 replicas")

        with open(small.dir + "/other", "wb", 0) as other:
            other.write(bytes(16 * MIB))
            self.assertNotIn("warning", self.shows(c, f"{small.address} up 80%"))
            other.write(bytes(MIB))
            warning = f"space is running out on {HOST}:{small.dir} (85% used)"
            self.shows(c, warning)
            console.shows(warning)
            c.settle()
            piped = c.larder("status")
            self.assertEqual(piped.returncode, 0)
            self.assertRegex(piped.stdout.decode(), r"(?s)^ready\n.*\nwarning +disk " + re.escape(warning))
            self.assertEqual(fetch("GET", c.url + "/admin/ready").body, b"ready\n")
            other.write(bytes(4 * MIB))
        self.shows(c, f"{small.address} full 100% 0B", "no more data fits")
        console.shows(small.address + " full")

        shutil.rmtree(large.dir, ignore_errors=True)
        screen = self.shows(c, f"{large.dir} {large.address} disk down")
        self.assertLessEqual(max(map(len, screen.splitlines())), 80, screen)
        console.shows(large.address + " disk down")
        self.assertNotIn(b"state good", console.get().body)
        large.kill()
        self.shows(c, f"{large.dir} {large.address} down - -")

    def test_one_of_several_disks_fails(self):
        c = self.new_cluster(volumes=1, subvolumes=2, start=False)
        volume = c.volumes[0]
        disks = [self.mount(f"{volume.dir}/{name}", 8) for name in ("sv00", "sv01")]
        volume.start()
        self.start(c)
        for i in range(40):
            self.expect(c.put(f"/{i}", "x"), 201)
        hidden = sum(path.startswith("sv01/") for path in c.files(volume))
        subprocess.check_call(["umount", "-l", disks[1]])
        self.assertNotIn("sv00", self.shows(c, volume.address + " degraded", "sv01 down"))
        with Console(c) as console:
            console.shows(f"{hidden} of 40 objects have no available replica")
            self.assertNotRegex(console.text(), r"(?<![Aa]ccess )\bkeys?\b")

    def test_encryption_is_declared_by_every_volume(self):
        c = self.new_cluster(volumes=0, replicas=1, start=False)
        first = c.new_volume(options=["--encrypted-disks"])
        # The name is not UTF-8, and would change a terminal's title.
        second = c.new_volume(directory=c.path("<b>ü\033]0;\udcff"))
        self.start(c)
        self.shows(c, f"has not been declared by {HOST}:{c.path('<b>ü?]0;?')}")
        with Console(c) as console:
            console.shows(f"{c.path('<b>ü?]0;?')} {second.address} up")
        second.stop()
        second.argv.append("--encrypted-disks")
        second.start()
        self.shows(c, "every volume has declared --encrypted-disks")
        first.stop()
        wait_state(c, first, "down")
        self.shows(c, "every volume has declared --encrypted-disks")
        c.master.stop()
        c.start_master(ready=False)
        self.shows(c, f"has not been declared by {first.address}", f"(not reported) {first.address} down")

        def declarations():
            volumes = json.loads(c.larder("status", "--json").stdout)["volumes"]
            return {v["name"]: v["encrypted"] for v in volumes}
        wait_for("only the running volume has declared encryption to the new master",
                 lambda: declarations() == {first.address: False, second.address: True}, every=0.1)

    def test_a_volume_that_was_added_by_mistake(self):
        other, c = self.new_cluster(volumes=1), self.new_cluster(volumes=1)
        for cluster in other, c:
            self.expect(cluster.put("/k", "x"), 201)
        address = other.names()[0]
        c.larder("add-volume", address)

        # The status explains the foreign volume once, and the console does not repeat the explanation in a
        # list.
        screen = self.shows(c, address + " foreign", "added by mistake")
        self.assertEqual(words(screen).count("belongs to store"), 1, screen)
        with Console(c) as console:
            console.shows(address + " foreign")
            card = re.search(rb"(?s)>foreign<.*?</details>", console.get().body)[0]
            self.assertNotIn(b"<li>", card)

        # The suggested command removes it, and leaves the other store intact.
        command = re.search(r"added by mistake, run\s+'larder (.*)'", screen)[1]
        self.assertEqual(c.larder(*command.split()).returncode, 0)
        self.assertNotIn(address, on_terminal(c))
        self.assertEqual(self.expect(other.get("/k"), 200).body, b"x")
