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

        for start in ("the start that creates the new index", "the start that finds the new index"):
            with racing():  # The harness must not wait for this store to settle.
                cluster.master.start()
            why = wait_for("the volume is refused", reasons_for_refused_volumes)
            self.assertIn("'larder rebuild'", why, start)
            self.assertIn(b"'larder rebuild'", cluster.get("/a").body, start)
            cluster.master.stop()

        self.assertNotIn("drain it", cluster.master.log_text())

    def test_commands_name_a_mistyped_volume_and_its_removal(self):
        cluster = self.new_cluster(volumes=1)
        for number in range(30):
            self.expect(cluster.put(f"/{number}", "a"), 201)
        mistyped = f"127.0.0.1:{free_port()}"  # Nothing listens at this address.
        advice = f"'larder remove-volume --lost {mistyped}'"

        # Each command advises how to remove the volume.
        self.assertIn(advice, cluster.run_larder("add-volume", mistyped).stdout)
        self.assertIn(advice, cluster.run_larder("rebalance", exit_status=1).stderr)
        self.assertIn(advice, cluster.run_larder("verify", exit_status=2).stderr)
        self.assertIn(advice, cluster.run_larder("status", exit_status=1).stdout)

        # So does a rebuild, which learns of the mistyped volume from the real one.
        cluster.master.stop()
        rebuild = cluster.run_larder("rebuild", "--db", cluster.path("rebuilt"), "--replicas", "1",
                                     "--volumes", cluster.volumes[0].address, master=False, exit_status=2)
        self.assertIn(advice, rebuild.stderr)

        # After the advised command, the others succeed.
        cluster.start_master()
        cluster.run_larder("remove-volume", "--lost", mistyped)
        cluster.run_larder("rebalance")
        cluster.run_larder("verify")

    def test_the_advised_subvolumes_include_the_right_number(self):
        """The index was made with --subvolumes 4, so the master refuses 1, and says which numbers would
        fit."""
        cluster = self.new_cluster(volumes=1, subvolumes=4)
        self.expect(cluster.put("/a", "a"), 201)
        cluster.master.stop()

        refusal = run_command(*cluster.master.argv, "--subvolumes", "1", exit_status=FAILURE)

        advised = re.search(r"(?:these values:|made with --subvolumes) ([\d, ]+)", refusal.stderr)[1]
        self.assertIn("4", re.findall(r"\d+", advised))


def option_groups(help_text):
    """Returns the long names of the options, in the groups into which blank lines divide them."""
    options_text = help_text.partition("\nOptions:\n")[2]
    *sections, _closing_paragraph = options_text.split("\n\n")
    return [re.findall(r"(?m)^  (?:-., |    )--(\S+)", section) for section in sections]


class Defaults(ClusterTest):
    def test_a_pinned_server_runs_one_event_loop(self):
        volume = self.new_cluster(volumes=1, start=False).volumes[0]
        one_processor = min(os.sched_getaffinity(0))
        volume.argv = ["taskset", "-c", str(one_processor), *volume.argv]

        volume.start()
        volume.stop()

        self.assertIn(" threads=1\n", volume.log_text())

    def test_the_help_begins_with_the_everyday_options(self):
        commands = {
            "the master": [BIN + "/larder-master"],
            "the volume server": [BIN + "/larder-volume"],
            "larder server": [BIN + "/larder", "server"],
        }

        for name, command in commands.items():
            with self.subTest(name):
                groups = option_groups(run_command(*command, "--help").stdout)

                # The first group must be short, and no group long.
                self.assertIn("listen", groups[0])
                self.assertLessEqual(len(groups[0]), 12)
                for group in groups:
                    self.assertGreaterEqual(len(group), 1, groups)
                    self.assertLessEqual(len(group), 20, group)
