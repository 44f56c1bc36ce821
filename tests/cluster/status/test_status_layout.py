"""`larder status` and the console's overview speak of machines, directories and space.

A volume's free space excludes its --reserve, so a disk of 24 MiB with a reserve of 4 MiB shows 20M.
console.wait_for_text() waits until the console's overview has a text.
"""
import contextlib
import os
import pty
import re
import shutil
import socket
import tty
from concurrent.futures import ThreadPoolExecutor

from command_runner import ANY, run_command, run_larder
from console import Console
from harness import ClusterTest, fetch
from healing import wait_state
from waiting import wait_for

MIB = 1 << 20
HOST = socket.gethostname()


def read_until_closed(screen):
    shown = b""
    with contextlib.suppress(OSError):  # Reading fails once the terminal has been closed.
        while more := screen.read(65536):
            shown += more
    return shown.decode()


def status_on_terminal(cluster, *options):
    """Returns what `larder status` shows on a terminal of unknown width, which counts as 80 columns."""
    screen_fd, terminal_fd = pty.openpty()
    tty.setraw(terminal_fd)

    # A thread reads the screen, because the command would block if the terminal's buffer filled up.
    with open(screen_fd, "rb", buffering=0) as screen, ThreadPoolExecutor(max_workers=1) as pool:
        reading = pool.submit(read_until_closed, screen)
        with open(terminal_fd, "wb", buffering=0) as terminal:
            run_larder("status", "-m", cluster.url, *options, stdout=terminal, stderr=terminal,
                       exit_status=ANY)
        return reading.result()


def single_spaced(text):
    return " ".join(text.split())


class LayoutTest(ClusterTest):
    def await_screen(self, cluster, *texts):
        """Waits until the terminal shows all `texts`, however they are spaced, and returns the screen."""
        screen = ""

        def shown():
            nonlocal screen
            screen = status_on_terminal(cluster)
            return all(text in single_spaced(screen) for text in texts)
        wait_for(f"the terminal shows {texts}", shown, every=0.1, explain=lambda: screen)
        return screen

    def mount_tmpfs(self, path, mebibytes):
        os.makedirs(path)
        mount = run_command("mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", path, exit_status=ANY)
        if mount.exit_status:
            self.skipTest("needs mounts, which are not allowed here")
        self.addCleanup(run_command, "umount", "-l", path, exit_status=ANY)  # A test may have unmounted it.
        return path

    def start_master_and_settle(self, cluster):
        cluster.master = cluster.new_master()
        cluster.start_master()
        cluster.settle()

    def test_both_views_follow_disks_that_fill_up_and_fail(self):
        cluster = self.new_cluster(volumes=0, replicas=2, start=False)
        small_disk = self.mount_tmpfs(cluster.path("small"), mebibytes=24)
        large_disk = self.mount_tmpfs(cluster.path("large"), mebibytes=64)
        small = cluster.new_volume(directory=small_disk, options=["--reserve", "4M"])
        large = cluster.new_volume(directory=large_disk, options=["--reserve", "4M"])
        self.start_master_and_settle(cluster)
        console = self.enterContext(Console(cluster))

        # The smaller disk limits what fits. Details appear only with --verbose.
        screen = self.await_screen(cluster, "space: about 20M more data fits, with 2 replicas of each object",
                                   f"FREE {HOST} {small.dir} {small.address} up 0% 20M {large.dir}",
                                   "objects: 0, counted a moment ago")
        self.assertNotRegex(screen, "warning|encryption|sequence|scrub|ERRORS")
        self.assertRegex(status_on_terminal(cluster, "--verbose"),
                         r"(?s)requests? without a response.*\nsequence ")
        # With ?part, the master reports only its own share of the status, which has no forecast.
        self.assertNotIn("fits", cluster.admin("/admin/status?part")["room"])
        # The console has the same facts. It puts a no-break space between a number and its unit.
        console.wait_for_text("Directories on " + HOST)
        console.wait_for_text("\xa0MiB more data fits, with 2 replicas")

        with open(small.dir + "/other", "wb", buffering=0) as other:
            # Another file takes 16 of the small disk's 20 MiB, which causes no warning yet.
            other.write(bytes(16 * MIB))
            screen = self.await_screen(cluster, f"{small.address} up 80%")
            self.assertNotIn("warning", screen)

            # The warning begins at 17 MiB, or 85%, but the store stays ready.
            other.write(bytes(MIB))
            warning = f"space is running out on {HOST}:{small.dir} (85% used)"
            self.await_screen(cluster, warning)
            console.wait_for_text(warning)
            cluster.settle()
            piped = cluster.run_larder("status")
            self.assertRegex(piped.stdout, r"(?s)^ready\n.*\nwarning +disk " + re.escape(warning))
            self.assertEqual(fetch("GET", cluster.url + "/admin/ready").body, b"ready\n")

            # The file takes all the rest.
            other.write(bytes(4 * MIB))
        self.await_screen(cluster, f"{small.address} full 100% 0B", "no more data fits")
        console.wait_for_text(small.address + " full")

        # The large disk fails, and then its volume server does too.
        shutil.rmtree(large.dir, ignore_errors=True)
        screen = self.await_screen(cluster, f"{large.dir} {large.address} disk down")
        for line in screen.splitlines():
            self.assertLessEqual(len(line), 80, screen)
        console.wait_for_text(large.address + " disk down")
        self.assertNotIn(b"state good", console.get().body)  # This CSS class marks a healthy state.
        large.kill()
        self.await_screen(cluster, f"{large.dir} {large.address} down - -")

    def test_only_the_failed_disk_of_a_volume_is_listed(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2, start=False)
        volume = cluster.volumes[0]
        self.mount_tmpfs(volume.dir + "/sv00", mebibytes=8)
        failing_disk = self.mount_tmpfs(volume.dir + "/sv01", mebibytes=8)
        volume.start()
        self.start_master_and_settle(cluster)
        for number in range(40):
            self.expect(cluster.put(f"/{number}", "x"), 201)
        objects_on_sv01 = sum(path.startswith("sv01/") for path in cluster.files(volume))

        run_command("umount", "-l", failing_disk)

        screen = self.await_screen(cluster, volume.address + " degraded", "sv01 down")
        self.assertNotIn("sv00", screen)
        with Console(cluster) as console:
            console.wait_for_text(f"{objects_on_sv01} of 40 objects have no available replica")
            # The console says "objects". It uses the word "key" only for an access key.
            self.assertNotRegex(console.text(), r"(?<![Aa]ccess )\bkeys?\b")

    def test_the_status_says_which_volumes_have_not_declared_encryption(self):
        cluster = self.new_cluster(volumes=0, replicas=1, start=False)
        # With this option, the administrator declares that the volume's disks are encrypted.
        first = cluster.new_volume(options=["--encrypted-disks"])
        # This name has an HTML tag, an escape sequence that would change a terminal's title, and a byte that
        # is not UTF-8. The escape character and that byte are shown as "?".
        second = cluster.new_volume(directory=cluster.path("<b>ü\033]0;\udcff"))
        shown_directory = cluster.path("<b>ü?]0;?")
        self.start_master_and_settle(cluster)

        self.await_screen(cluster, f"has not been declared by {HOST}:{shown_directory}")
        with Console(cluster) as console:
            console.wait_for_text(f"{shown_directory} {second.address} up")

        # The second volume declares it too. The master remembers a declaration while its volume is down.
        second.stop()
        second.argv.append("--encrypted-disks")
        second.start()
        self.await_screen(cluster, "every volume has declared --encrypted-disks")
        first.stop()
        wait_state(cluster, first, "down")
        self.await_screen(cluster, "every volume has declared --encrypted-disks")

        # A restarted master remembers it too.
        cluster.master.stop()
        cluster.start_master(ready=False)
        self.await_screen(cluster, "every volume has declared --encrypted-disks",
                          f"(not reported) {first.address} down")

        volumes = cluster.run_larder("status", "--json").json()["volumes"]
        self.assertEqual([volume["encrypted"] for volume in volumes], [True, True])

    def test_the_status_says_how_to_remove_a_volume_of_another_store(self):
        other = self.new_cluster(volumes=1)
        cluster = self.new_cluster(volumes=1)
        for store in other, cluster:
            self.expect(store.put("/k", "x"), 201)
        address = other.names()[0]
        cluster.run_larder("add-volume", address)

        # The volume is "foreign", because it belongs to another store. The status explains that once, and the
        # console does not repeat the explanation in a list.
        screen = self.await_screen(cluster, address + " foreign", "added by mistake")
        self.assertEqual(single_spaced(screen).count("belongs to store"), 1, screen)
        with Console(cluster) as console:
            console.wait_for_text(address + " foreign")
            card = re.search(rb"(?s)>foreign<.*?</details>", console.get().body)[0]
            self.assertNotIn(b"<li>", card)

        # The suggested command removes it, and leaves the other store intact.
        command = re.search(r"added by mistake, run\s+'larder (.*)'", screen)[1]
        cluster.run_larder(*command.split())
        self.assertNotIn(address, status_on_terminal(cluster))
        self.assertEqual(self.expect(other.get("/k"), 200).body, b"x")
