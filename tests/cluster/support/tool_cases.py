"""Base classes for tests that run the larder command."""
import shutil
import subprocess

from command_runner import run_larder
from harness import ClusterTest, file_path
from waiting import wait_for


def as_completed_process(finished):
    """Converts the result of run_command() for the callers that expect `returncode`, and streams of bytes."""
    return subprocess.CompletedProcess(finished.argv, finished.exit_status, finished.stdout_bytes,
                                       finished.stderr_bytes)


def rebuild_arguments(cluster):
    """Returns the arguments with which `larder` rebuilds a cluster's index in its usual place."""
    return ["rebuild", "--db", cluster.path("index"), "--replicas", str(cluster.replicas),
            "--subvolumes", str(cluster.subvolumes), "--volumes", ",".join(cluster.names())]


class ToolTest(ClusterTest):
    def run_tool(self, c, status, *args, **options):
        done = c.larder(*args, **options)
        if done.returncode != status:
            raise AssertionError("larder %s: exit status %d, not %d\n%s%s" % (
                " ".join(args), done.returncode, status, done.stdout.decode(),
                done.stderr.decode()))
        return done

    def verify(self, c, status=0):
        c.wait_idle()
        return c.run_larder("verify", "--deep", "--json", exit_status=status).json()

    def records(self, c):
        """{key: (state, generation, naming, md5, volumes)} of all keys, and the tombstones."""
        found, start = {}, ""
        while True:
            page = c.admin("/admin/keys?limit=50&start=" + start)
            for r in page["records"]:
                found[r["key"]] = (r["state"], r.get("generation"), r.get("naming"),
                                   r.get("md5"), sorted(r["volumes"]), r.get("tombstone"))
            start = page["next"]
            if not start:
                return found

    def path_at(self, c, place, key, generation=0):
        parts = place.split("/")[1:]
        return "/".join([c.volume_of(place).dir, *parts]) + file_path(key, generation)


class BackupTest(ToolTest):
    def backup(self, c, name="backup", status=0, **options):
        path = c.path(name)
        return path, as_completed_process(c.run_larder("backup", path, exit_status=status, **options))

    def read(self, path):
        with open(path, "rb") as f:
            return f.read()

    def restore(self, c, path, directory="index", status=0, **options):
        finished = c.run_larder("restore", path, "--db", c.path(directory), exit_status=status, **options)
        return as_completed_process(finished)

    def lose_index(self, c):
        c.client.close()
        c.master.kill()
        shutil.rmtree(c.path("index"))

    def start_restored(self, c, path):
        self.restore(c, path)
        c.start_master(ready=False)
        self.assertTrue(c.admin("/admin/status")["restored"])
        wait_for("all volumes are up",
                 lambda: all(v["state"] == "up" for v in c.admin("/admin/volumes")["volumes"]))

    def repair(self, c, *args, status=0):
        return c.run_larder("verify", "--repair", *args, exit_status=status).stdout


class BenchTest(ClusterTest):
    def bench(self, *args, url=None, status=0):
        """Runs `larder bench`. Returns its JSON, or its errors if it printed no JSON."""
        finished = run_larder("bench", url or self.cluster.url, "--json", *args, exit_status=status)
        return finished.json() if finished.stdout else finished.stderr


class OperatorTest(ClusterTest):
    def tool(self, c, code, *args):
        done = c.larder(*args)
        text = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, code, text)
        return text

    def volume(self, c, name):
        """Returns the master's description of a volume, or None if it has no volume of that name."""
        return next((v for v in c.admin("/admin/volumes")["volumes"] if v["name"] == name), None)


def run(test, c, code, *args):
    done = c.larder(*args, timeout=60)
    said = (done.stdout + done.stderr).decode()
    test.assertEqual(done.returncode, code, said)
    return said
