"""minikeyvalue's database, goleveldb, shares the index with larder: only one of them can have it open, and a
store can return to minikeyvalue."""
import concurrent.futures
import json
import shutil
import subprocess

import minikeyvalue
from harness import BIN, ClusterTest, fetch


class GoleveldbTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.program = minikeyvalue.goleveldb()

    def dump(self, folder):
        """Returns the records of the keys. Other entries, such as a key's work, can have several lines."""
        out = subprocess.run([self.program, "dump", folder], stdout=subprocess.PIPE, check=True)
        return dict(line.split(b"\t", 1) for line in out.stdout.split(b"\n") if line.startswith(b"/"))

    def hold(self, folder):
        """Returns a process that keeps the database open until its input ends."""
        process = subprocess.Popen([self.program, "hold", folder], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
        self.assertEqual(process.stdout.readline(), b"open\n")
        return process

    def test_one_at_a_time(self):
        c = self.new_cluster(volumes=1, replicas=1)
        index = c.path("index")

        # goleveldb cannot open the index while the master runs.
        refused = subprocess.run([self.program, "dump", index], stderr=subprocess.PIPE, check=False)
        self.assertEqual(refused.returncode, 1, refused)

        # Neither the master nor a rebuild can open it while goleveldb has it.
        c.master.stop()
        theirs = self.hold(index)
        master = subprocess.run(c.master.argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                timeout=60, check=False)
        self.assertNotEqual(master.returncode, 0)
        self.assertIn(b"stop it first", master.stdout)
        rebuild = subprocess.run([BIN + "/larder", "rebuild", "--db", index, "--volumes",
                                  c.names()[0]], stderr=subprocess.PIPE, timeout=60, check=False)
        self.assertNotEqual(rebuild.returncode, 0)
        self.assertIn(b"is in use", rebuild.stderr)

        theirs.communicate()
        c.start_master()

    def test_all_is_read_after_a_clean_stop(self):
        """Writes while LevelDB creates tables, so that its log has entries older than the newest table."""
        c = self.new_cluster(volumes=1, replicas=1)
        keys = [b"/%d/%s" % (i, b"k" * 100) for i in range(40000)]

        def post(what, records=None):
            body = None if records is None else json.dumps({"records": records}).encode()
            answer = fetch("POST", c.url + "/admin/reconcile" + what, body,
                           {"Larder-Repair": "test"}, timeout=60)
            self.expect(answer, 204)

        def write(some, value):
            post("", [{"key": k.decode(), "value": value, "work": None} for k in some])

        value = minikeyvalue.record([c.names()[0] + "/sv00"], b"value")
        pages = [keys[i:i + 100] for i in range(0, len(keys), 100)]
        post("?begin")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda page: write(page, value), pages))
            list(pool.map(lambda page: write(page[:50], None), pages))
        post("?end")
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("copy"))
        left = {key: value.encode() for page in pages for key in page[50:]}
        found = self.dump(c.path("copy"))
        self.assertEqual(len(set(found) - set(left)), 0, "deleted keys came back")
        self.assertEqual(len(set(left) - set(found)), 0, "keys are missing")
        self.assertEqual(found, left)
        c.start_master()
