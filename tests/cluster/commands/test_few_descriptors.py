"""A command that runs out of file descriptors says so."""
from supervised import ServerTest


class FewDescriptors(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.store.start("a")
        self.fill(self.store, {"/photos/0": b"content /photos/0"})

    def assert_names_the_cause(self, *command, descriptors):
        """`descriptors` must let the command start, but be too few for its work."""
        self.store.prefix = ["prlimit", f"--nofile={descriptors}"]  # The command runs under this program.

        refusal = self.store.run_larder(*command, exit_status=2)

        self.assertIn("too many open files", refusal.stderr)

    def test_ls_names_the_cause(self):
        self.assert_names_the_cause("ls", descriptors=8)

    def test_get_names_the_cause(self):
        self.assert_names_the_cause("get", "photos/0", descriptors=14)

    def test_verify_names_the_cause(self):
        self.assert_names_the_cause("verify", descriptors=14)
