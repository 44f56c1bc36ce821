"""Base classes for tests that run the larder command."""
import json
import shutil
import subprocess

from harness import BIN, SLOW, ClusterTest, file_path
from waiting import wait_for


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
        return json.loads(self.run_tool(c, status, "verify", "--deep", "--json").stdout)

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
        return path, self.run_tool(c, status, "backup", path, **options)

    def read(self, path):
        with open(path, "rb") as f:
            return f.read()

    def restore(self, c, path, directory="index", status=0, **options):
        return self.run_tool(c, status, "restore", path, "--db", c.path(directory), **options)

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
        done = self.run_tool(c, status, "verify", "--repair", *args)
        return done.stdout.decode()


class BenchTest(ClusterTest):
    def bench(self, *args, url=None, status=0):
        """Runs `larder bench`. Returns its JSON, or its errors if it printed no JSON."""
        argv = [BIN + "/larder", "bench", url or self.cluster.url, "--json", *map(str, args)]
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, timeout=120 * SLOW)
        if done.returncode != status:
            raise AssertionError("%s: exit status %d, not %d\n%s%s" % (
                argv, done.returncode, status, done.stdout.decode(), done.stderr.decode()))
        return json.loads(done.stdout) if done.stdout else done.stderr.decode()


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
