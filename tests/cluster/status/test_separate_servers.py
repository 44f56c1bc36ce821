"""A master and volume servers that are run by hand have suitable defaults, and give correct advice."""
import os
import re
import shutil
import subprocess

from harness import BIN, SLOW, ClusterTest, free_port
from timing import racing
from waiting import wait_for


class Advice(ClusterTest):
    def test_every_start_without_the_index_advises_a_rebuild(self):
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/a", "a"), 201)
        c.master.stop()
        shutil.rmtree(c.path("index"))

        # A volume that registers itself changes the new index, unlike one in --volumes.
        c.volumes[0].stop()
        c.volumes[0].argv += ["--master", c.master.address]
        c.volumes[0].start()
        c.master = c.new_master(volumes=[])

        for _ in range(2):
            with racing():
                c.master.start()
            why = wait_for("the volume is refused", lambda: "".join(
                volume.get("why", "") for volume in c.admin("/admin/volumes")["volumes"]))
            self.assertIn("'larder rebuild'", why)
            self.assertIn(b"'larder rebuild'", c.get("/a").body)
            c.master.stop()
        self.assertNotIn("drain it", c.master.log_text())

    def test_commands_name_a_mistyped_volume_and_its_removal(self):
        c = self.new_cluster(volumes=1)
        for number in range(30):
            self.expect(c.put(f"/{number}", "a"), 201)
        wrong = f"127.0.0.1:{free_port()}"
        removal = "remove-volume", "--lost", wrong
        rebuild = "rebuild", "--db", c.path("rebuilt"), "--replicas", "1", "--volumes", c.volumes[0].address

        results = [c.larder("add-volume", wrong), c.larder("rebalance"), c.larder("verify"),
                   c.larder("status")]
        c.master.stop()
        results.append(c.larder(*rebuild, master=False))
        for done in results:
            self.assertIn(f"'larder {' '.join(removal)}'", (done.stdout + done.stderr).decode())

        c.start_master()
        for command in removal, ["rebalance"], ["verify"]:
            done = c.larder(*command)
            self.assertEqual(done.returncode, 0, done)

    def test_the_advised_subvolumes_include_the_right_number(self):
        c = self.new_cluster(volumes=1, subvolumes=4)
        self.expect(c.put("/a", "a"), 201)
        c.master.stop()

        done = subprocess.run([*c.master.argv, "--subvolumes", "1"], capture_output=True, text=True,
                              timeout=60 * SLOW, check=False)

        advised = re.search(r"(?:these values:|made with --subvolumes) ([\d, ]+)", done.stderr)[1]
        self.assertIn("4", re.findall(r"\d+", advised))


class Defaults(ClusterTest):
    def test_a_pinned_server_runs_one_event_loop(self):
        volume = self.new_cluster(volumes=1, start=False).volumes[0]
        volume.argv = ["taskset", "-c", str(min(os.sched_getaffinity(0))), *volume.argv]

        volume.start()
        volume.stop()

        self.assertIn(" threads=1\n", volume.log_text())

    def test_the_help_begins_with_the_everyday_options(self):
        for program, *command in ["larder-master"], ["larder-volume"], ["larder", "server"]:
            text = subprocess.check_output([f"{BIN}/{program}", *command, "--help"], text=True)
            sections = text.partition("\nOptions:\n")[2].split("\n\n")[:-1]
            groups = [re.findall(r"(?m)^  (?:-., |    )--(\S+)", section) for section in sections]

            self.assertIn("listen", groups[0])
            self.assertLessEqual(len(groups[0]), 12)
            self.assertTrue(all(1 <= len(group) <= 20 for group in groups), groups)
