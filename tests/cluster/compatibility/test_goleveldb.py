"""minikeyvalue's database, goleveldb, can share the index with larder.

Only one of them can have the index open, and a store can return to minikeyvalue. `self.program` is a small Go
program that opens an index as minikeyvalue does.
"""
import concurrent.futures
import json
import shutil
import subprocess

import minikeyvalue
from command_runner import FAILURE, run_command, run_larder
from harness import ClusterTest, fetch


class GoleveldbTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.program = minikeyvalue.goleveldb()

    def dump(self, folder):
        """Returns the records of the keys. Other entries, such as a key's work, can have several lines."""
        lines = run_command(self.program, "dump", folder).stdout_bytes.split(b"\n")
        return dict(line.split(b"\t", 1) for line in lines if line.startswith(b"/"))

    def hold(self, folder):
        """Returns a process that keeps the database open until its input ends."""
        process = subprocess.Popen([self.program, "hold", folder], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
        self.assertEqual(process.stdout.readline(), b"open\n")
        return process

    def test_one_at_a_time(self):
        cluster = self.new_cluster(volumes=1, replicas=1)
        index = cluster.path("index")

        # goleveldb cannot open the index while the master runs.
        run_command(self.program, "dump", index, exit_status=1)

        # Neither the master nor a rebuild can open it while goleveldb has it.
        cluster.master.stop()
        holder = self.hold(index)
        self.assertIn("stop it first", run_command(*cluster.master.argv, exit_status=FAILURE).stderr)
        rebuild = run_larder("rebuild", "--db", index, "--volumes", cluster.names()[0], exit_status=FAILURE)
        self.assertIn("is in use", rebuild.stderr)

        holder.communicate()
        cluster.start_master()

    def test_goleveldb_reads_every_change_after_a_clean_stop(self):
        """Writes while LevelDB creates tables, so that its log has entries older than the newest table."""
        cluster = self.new_cluster(volumes=1, replicas=1)
        keys = [b"/%d/%s" % (number, b"k" * 100) for number in range(40000)]

        def reconcile(query, records=None):
            """Uses the API of `larder verify --repair`, which writes records without storing objects."""
            body = None if records is None else json.dumps({"records": records}).encode()
            response = fetch("POST", cluster.url + "/admin/reconcile" + query, body,
                             {"Larder-Repair": "test"}, timeout=60)
            self.expect(response, 204)

        def write(page, value):
            reconcile("", [{"key": key.decode(), "value": value, "work": None} for key in page])

        value = minikeyvalue.record([cluster.names()[0] + "/sv00"], b"value")
        pages = [keys[start:start + 100] for start in range(0, len(keys), 100)]

        # All keys are written, and half of each page is deleted again.
        reconcile("?begin")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda page: write(page, value), pages))
            list(pool.map(lambda page: write(page[:50], None), pages))
        reconcile("?end")

        # goleveldb finds exactly the other half.
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        left = {key: value.encode() for page in pages for key in page[50:]}
        found = self.dump(cluster.path("copy"))
        self.assertEqual(len(set(found) - set(left)), 0, "deleted keys came back")
        self.assertEqual(len(set(left) - set(found)), 0, "keys are missing")
        self.assertEqual(found, left)
        cluster.start_master()
