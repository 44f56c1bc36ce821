"""While the home disk is missing, the commands of `larder offsite` change the spare on another disk."""
import json

from command_runner import ANY
from offsite_drill import Host, new_directory
from supervised import ServerTest
from waiting import wait_for


class StandIn(ServerTest):
    def setUp(self):
        """Leaves a store with a nightly copy, and a host whose commands use the spare."""
        super().setUp()
        self.store = self.local_machine(tls=False)
        self.store.start("a", "b")
        self.configurations = [self.store / disk / "offsite/offsite.json" for disk in "ab"]

        self.host, self.target = Host(self), new_directory(self)
        self.host.env |= {"LARDER_CONFIG_DIR": "", "LARDER_STORE": str(self.store / "b")}
        self.host.larder("offsite", "setup", self.target, "--nightly")
        wait_for("the other disk has a spare", self.configurations[1].exists)
        wait_for("the night has ended",
                 lambda: "not copying now" in self.host.larder("offsite", "status", exit_status=ANY))
        self.host.env["LARDER_CONFIG_DIR"] = str(self.store / "b/offsite")

    def test_a_change_outlasts_the_return_of_the_home_disk(self):
        self.host.larder("offsite", "setup", self.target, "--keep", "1d")

        self.store.restart("a", "b")

        periods = [json.loads(path.read_text())["keep_seconds"] for path in self.configurations]
        self.assertEqual(periods, [24 * 3600] * 2)

    def test_a_removal_outlasts_the_return_of_the_home_disk(self):
        self.host.larder("offsite", "remove")

        self.store.restart("a", "b")

        self.assertEqual([path.exists() for path in self.configurations], [False, False])
