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

    def test_goleveldb_cannot_open_the_index_while_the_master_runs(self):
        cluster = self.new_cluster(volumes=1, replicas=1)

        run_command(self.program, "dump", cluster.path("index"), exit_status=1)

    def test_neither_the_master_nor_a_rebuild_opens_the_index_while_goleveldb_has_it(self):
        cluster = self.new_cluster(volumes=1, replicas=1)
        index = cluster.path("index")
        cluster.master.stop()
        holder = self.hold(index)

        master = run_command(*cluster.master.argv, exit_status=FAILURE)
        self.assertIn("stop it first", master.stderr)
        rebuild = run_larder("rebuild", "--db", index, "--volumes", cluster.names()[0], exit_status=FAILURE)
        self.assertIn("is in use", rebuild.stderr)

        # The master starts once goleveldb has closed the index.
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

        value = minikeyvalue.record([cluster.names()[0] + "/sv00"], b"value")

        def write_all(page):
            reconcile("", [{"key": key.decode(), "value": value, "work": None} for key in page])

        def delete_first_half(page):
            reconcile("", [{"key": key.decode(), "value": None, "work": None} for key in page[:50]])

        pages = [keys[start:start + 100] for start in range(0, len(keys), 100)]

        # All keys are written, and half of each page is deleted again.
        reconcile("?begin")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(write_all, pages))  # list() waits for the results, and raises their errors.
            list(pool.map(delete_first_half, pages))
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
