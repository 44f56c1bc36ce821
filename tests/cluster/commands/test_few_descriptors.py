"""A command that runs out of file descriptors says so."""
from supervised import ServerTest, objects


class FewDescriptors(ServerTest):
    def test_the_cause_is_named(self):
        store = self.local_machine()
        store.start("a")
        self.fill(store, objects(1))

        # Each limit lets the command start, but is too low for its work. fill() has stored photos/0.
        for descriptors, command in (8, ["ls"]), (14, ["get", "photos/0"]), (14, ["verify"]):
            with self.subTest(command):
                store.prefix = ["prlimit", f"--nofile={descriptors}"]
                self.assertIn("too many open files", store.run_larder(*command, exit_status=2).stderr)
