"""A master and volume servers that are run by hand have suitable defaults, and give correct advice."""
import os
import re
import shutil

from command_runner import FAILURE, run_command
from harness import BIN, ClusterTest, free_port
from timing import racing
from waiting import wait_for


class Advice(ClusterTest):
    def test_every_start_without_the_index_advises_a_rebuild(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/a", "a"), 201)
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))

        # A volume that registers itself changes the new index, unlike one in --volumes.
        cluster.volumes[0].stop()
        cluster.volumes[0].argv += ["--master", cluster.master.address]
        cluster.volumes[0].start()
        cluster.master = cluster.new_master(volumes=[])

        def reasons_for_refused_volumes():
            return "".join(volume.get("why", "") for volume in cluster.admin("/admin/volumes")["volumes"])

        for _ in range(2):  # At the second start, the new index exists already.
            with racing():
                cluster.master.start()
            why = wait_for("the volume is refused", reasons_for_refused_volumes)
            self.assertIn("'larder rebuild'", why)
            self.assertIn(b"'larder rebuild'", cluster.get("/a").body)
            cluster.master.stop()
        self.assertNotIn("drain it", cluster.master.log_text())

    def test_commands_name_a_mistyped_volume_and_its_removal(self):
        cluster = self.new_cluster(volumes=1)
        for number in range(30):
            self.expect(cluster.put(f"/{number}", "a"), 201)
        wrong = f"127.0.0.1:{free_port()}"
        removal = "remove-volume", "--lost", wrong
        rebuild = ("rebuild", "--db", cluster.path("rebuilt"), "--replicas", "1",
                   "--volumes", cluster.volumes[0].address)

        # Nothing listens at the added address. Each command must advise how to remove it.
        results = [cluster.run_larder("add-volume", wrong), cluster.run_larder("rebalance", exit_status=1),
                   cluster.run_larder("verify", exit_status=2), cluster.run_larder("status", exit_status=1)]
        cluster.master.stop()
        results.append(cluster.run_larder(*rebuild, master=False, exit_status=2))
        for finished in results:
            self.assertIn(f"'larder {' '.join(removal)}'", finished.output)

        # The advised command ends the trouble.
        cluster.start_master()
        for command in removal, ["rebalance"], ["verify"]:
            cluster.run_larder(*command)

    def test_the_advised_subvolumes_include_the_right_number(self):
        """The index was made with --subvolumes 4, so the master refuses 1, and says which numbers would
        fit."""
        cluster = self.new_cluster(volumes=1, subvolumes=4)
        self.expect(cluster.put("/a", "a"), 201)
        cluster.master.stop()

        refusal = run_command(*cluster.master.argv, "--subvolumes", "1", exit_status=FAILURE)

        advised = re.search(r"(?:these values:|made with --subvolumes) ([\d, ]+)", refusal.stderr)[1]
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
            text = run_command(f"{BIN}/{program}", *command, "--help").stdout
            # Blank lines divide the options into groups. The first group must be short, and no group long.
            sections = text.partition("\nOptions:\n")[2].split("\n\n")[:-1]
            groups = [re.findall(r"(?m)^  (?:-., |    )--(\S+)", section) for section in sections]

            self.assertIn("listen", groups[0])
            self.assertLessEqual(len(groups[0]), 12)
            self.assertTrue(all(1 <= len(group) <= 20 for group in groups), groups)
