"""Commands take a machine's name or a directory, and warn before a change that harms the store."""
import os
import socket
import subprocess

from console import Console
from harness import BIN, SLOW, ClusterTest, free_port
from terminals import on_terminal
from timing import racing
from waiting import wait_for


class NamesTest(ClusterTest):
    def tool(self, status, *args):
        done = self.cluster.larder(*args)
        self.assertEqual(done.returncode, status, done)
        return done.stdout.decode(), done.stderr.decode()

    def volumes(self, member="state"):
        return [volume[member] for volume in self.cluster.admin("/admin/volumes")["volumes"]]

    def start(self, **layout):
        c = self.cluster = self.new_cluster(master_options=["--grace", "0s"], **layout)
        wait_for("the volumes have said where they are", lambda: all(self.volumes("dir")))
        for number in range(5):
            self.expect(c.put(f"/k{number}", "x"), 201)
        return c

    def test_names_and_questions(self):
        c = self.start(volumes=3, replicas=3)
        host, first = socket.gethostname(), c.volumes[0]
        directory = os.path.realpath(first.dir)
        for name in (directory, directory + "/", f"{host.upper()}:{directory}", f"127.0.0.1:{directory}"):
            self.assertEqual(self.tool(0, "drain", "--stop", name)[0],
                             first.address + ": the volume is not draining\n")
        self.assertEqual(self.tool(0, "drain", "--stop", first.address)[0], "the volume is not draining\n")
        self.assertEqual(self.tool(0, "drain", "--stop", host)[0].count("not draining"), 3)
        unknown = "elsewhere", "/", os.path.dirname(directory), directory[:-1], "elsewhere:" + directory
        for name in unknown:
            self.assertIn(f"  {host}:{directory}  {first.address}\n",
                          self.tool(2, "remove-volume", "--lost", name)[1])
        self.assertIn("the port is missing", self.tool(2, "add-volume", host)[1])
        self.tool(0, "add-volume", "--weight", "2", directory)
        self.assertEqual(sorted(self.volumes("weight")), [1, 1, 2])
        self.assertIn(first.address, self.tool(2, "verify", "--without", "elsewhere")[1])
        self.assertIn("not a machine's name", self.tool(2, "retire", directory)[1])
        self.assertIn("cannot be recreated", self.tool(1, "retire", "--yes", host)[1])
        for command in (["drain"], ["remove-volume", "--lost"]):
            status, screen = on_terminal(c, *command, directory)
            self.assertEqual(status, 1)
            self.assertRegex(screen, r"(?s)cannot be recreated.*\[y/N\].*nothing was changed")
        self.assertIn("is running", screen)
        # Without a master, only text that can name no volume is a usage error.
        nobody = [BIN + "/larder", "-m", f"127.0.0.1:{free_port()}"]
        for name in ("store1:99999", "", "./disk1", "http://", "http://store1", "store1"):
            for command in ("drain", "remove-volume", "retire"):
                done = subprocess.run([*nobody, command, name], capture_output=True, timeout=60 * SLOW)
                is_valid = name == "store1" or (name == "http://store1" and command != "retire")
                self.assertEqual(done.returncode, 1 if is_valid else 2, done)
        self.assertIn("full path of a directory", self.tool(2, "drain", "./disk1")[1])
        refusal = self.tool(2, "rebalance", "--volumes", host)[1]
        self.assertIn("Use HOST:PORT", refusal)
        self.assertNotIn("drain", refusal)
        self.assertIn("would have 0 left", on_terminal(c, "remove-volume", "--lost", host, answer="n")[1])
        self.assertEqual(len(self.volumes()), 3)
        self.assertNotIn("draining", self.volumes())

        for options, answer in (([], "y"), (["--yes"], "n")):
            self.assertEqual(on_terminal(c, "drain", "--no-wait", *options, directory, answer=answer)[0], 0)
            wait_for("it drains", lambda: "draining" in self.volumes())
            self.assertEqual(self.tool(0, "drain", "--stop", first.address)[0], "the drain is canceled\n")

        c.wait_idle()  # The canceled drains have flagged keys, which `verify` would report for a while.
        first.kill()
        with Console(c) as console:
            console.shows("5 objects had too few replicas")
            self.assertNotIn("No object is waiting", console.text())
        by_name, by_address = (c.larder("verify", "--without", name) for name in (directory, first.address))
        self.assertEqual(by_name.returncode, by_address.returncode, (by_name, by_address))
        self.assertIn(b"5 keys", by_name.stdout)
        said, warned = self.tool(0, "remove-volume", "--lost", directory)
        self.assertIn("cannot be re-replicated", said)
        self.assertIn("cannot be recreated", warned)
        self.assertNotIn("is running", warned)

        with racing():  # The next command must wait for the repair itself.
            self.tool(0, "add-volume", c.new_volume().address)
        status, screen = on_terminal(c, "repair")
        self.assertEqual(status, 0)
        self.assertNotIn("under-replicated", screen)
        self.assertIn("the repair is finished", screen.splitlines()[-1])

    def test_a_retired_machine_may_be_switched_off(self):
        c = self.start(volumes=2, replicas=2)
        leaving = [c.new_volume(), c.new_volume()]
        for volume in leaving:
            self.tool(0, "add-volume", f"localhost:{volume.port}")
        keys = [f"/spread{number}" for number in range(20)]
        for key in keys:
            self.expect(c.put(key, key), 201)
        self.assertTrue(any(map(c.files, leaving)))

        said = self.tool(0, "retire", "localhost")[0]
        self.assertEqual(said.count("the volume is removed"), 2)
        self.assertIn("localhost is retired, and may be switched off", said.splitlines()[-1])

        for volume in leaving:
            volume.kill()
        self.assertEqual(self.volumes(), ["up", "up"])
        self.assertIn("25 keys", self.tool(0, "verify", "--deep")[0])

    def test_an_offline_volume_is_no_destination(self):
        c = self.start(volumes=3, replicas=2)
        c.volumes[2].kill()
        wait_for("it is down", lambda: "down" in self.volumes())
        status, screen = on_terminal(c, "drain", c.volumes[0].address)
        self.assertEqual(status, 1)
        self.assertIn("Start the volumes that are offline", screen)

    def test_the_only_replica(self):
        c = self.start(volumes=2, replicas=1)
        dead = c.volume_of(c.places_with("/k0")[0])
        with racing():  # The master may still take the volume for a running one.
            dead.kill()
            said, warned = self.tool(0, "remove-volume", "--lost", "--yes", dead.address)
        self.assertIn("cannot be re-replicated", said)
        self.assertIn("will be lost", warned)
