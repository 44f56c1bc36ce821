"""Stores that minikeyvalue has created, with various options, and stores that return to minikeyvalue."""
import signal
import subprocess

import minikeyvalue
from harness import BIN, ClusterTest, placement
from waiting import wait_for


class SubvolumesTest(ClusterTest):
    """--subvolumes must be the number that the store was created with, which only its records show."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=2, replicas=2)
        self.cluster.master.stop()
        self.keys = [b"/key/%d" % i for i in range(50)]

    def write_index(self, *numbers):
        """Writes an index whose keys are placed with each of these numbers of subvolumes in turn."""
        names = self.cluster.names()
        minikeyvalue.write_index(self.cluster.path("index"), {
            key: minikeyvalue.record(placement(key, names, numbers[i % len(numbers)])[:2], b"x")
            for i, key in enumerate(self.keys)})

    def start_with(self, number):
        """Starts a master with this --subvolumes. Returns its log if it refuses to start, and otherwise
        None."""
        with open(self.cluster.path("master.log"), "w", encoding="utf-8"):
            self.cluster.subvolumes = number
        self.cluster.master = self.cluster.new_master()
        self.cluster.master.start(wait=False)
        try:
            self.cluster.master.wait_ready()
        except AssertionError:
            self.cluster.master.process.wait(30)
            said = self.cluster.master.log_text()
            self.cluster.master = None
            return said
        self.cluster.master.stop()
        return None

    def test_another_number_is_refused(self):
        for made_with, given in ((10, 4), (10, 20), (10, 1), (1, 10), (24, 10)):
            with self.subTest(made_with=made_with, given=given):
                self.write_index(made_with)
                self.assertIn("made with --subvolumes %d:" % made_with, self.start_with(given) or "")
                self.assertIsNone(self.start_with(made_with))

    def test_one_that_was_changed_before_goes_on(self):
        self.write_index(10, 4)
        self.assertIsNone(self.start_with(10))
        self.assertIsNone(self.start_with(4))


class CommandLineTest(ClusterTest):
    """The master accepts the command line that minikeyvalue's scripts use."""

    def run_master(self, *args):
        return subprocess.run([BIN + "/larder-master", "-port", "0", "-voltimeout", "60s", *args],
                              timeout=120, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

    def test_rebalance_to_fewer_volumes(self):
        c = self.new_cluster(volumes=3, replicas=1)
        for i in range(10):
            self.expect(c.put("/%d" % i, "value"), 201)
        c.master.stop()
        common = ["-db", c.path("index"), "-replicas", "1", "-volumes"]
        refused = self.run_master(*common, ",".join(c.names()[:2]), "rebalance")
        self.assertNotEqual(refused.returncode, 0, refused)
        self.assertIn(("larder drain " + c.names()[2]).encode(), refused.stdout)
        moved = self.run_master(*common, ",".join(c.names()), "rebalance")
        self.assertEqual(moved.returncode, 0, moved)

    def test_verbose(self):
        c = self.new_cluster(volumes=1, replicas=1)
        c.master.stop()
        argv = c.master.argv
        c.master.argv = argv[:1] + ["-v"] + argv[1:] + ["-v", "server"]
        c.start_master()
        self.expect(c.put("/a", "value"), 201)
        c.master.stop()
        at = argv.index("--volumes")
        c.master.argv = argv[:at] + ["-v"] + argv[at + 1:]
        c.start_master()
        self.expect(c.get("/a"), 200)

    def test_hangup(self):
        """logrotate renames the log, and then sends SIGHUP."""
        c = self.new_cluster(volumes=1, replicas=1)
        old = c.path("master.log.1")
        with open(c.master.log, "rb") as log:
            self.assertIn(b"event=listening", log.read())
        subprocess.run(["mv", c.master.log, old], check=True)
        c.master.process.send_signal(signal.SIGHUP)

        def is_reopened():
            try:
                return open(c.master.log, "rb").close() is None
            except FileNotFoundError:
                return False
        wait_for("the log has its name again", is_reopened, within=20)
        self.expect(c.put("/a", "value"), 201)


class BackTest(ClusterTest):
    """minikeyvalue's master reads what larder has written."""

    def test_values_are_found(self):
        c = self.new_cluster(volumes=3, replicas=2)
        keys = ["/again", "/page?id=7", "/page?id=8", "/a/b?c=d"]
        for key in keys:
            self.expect(c.put(key, "old"), 201)
            self.expect(c.request("UNLINK", key), 204)
            self.soon(lambda key=key: c.put(key, "value of " + key), 201)
            self.assertEqual(self.expect(c.get(key), 200).body.decode(), "value of " + key)

        # minikeyvalue finds the newest objects with larder's index.
        c.wait_idle()
        c.master.stop()
        theirs = minikeyvalue.Master(c.names(), replicas=2,
                                     index=minikeyvalue.read_index(c.path("index")))
        for key in keys:
            answer = theirs.get(key.encode())
            self.assertEqual(getattr(answer, "status", answer), 200, key)
            self.assertEqual(answer.body.decode(), "value of " + key)

        c.start_master()
