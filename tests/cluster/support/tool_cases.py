"""Base classes for tests that run the larder command."""
import shutil

from command_runner import run_larder
from harness import ClusterTest, file_path
from waiting import wait_for


def rebuild_arguments(cluster):
    """Returns the arguments with which `larder` rebuilds a cluster's index in its usual place."""
    return ["rebuild", "--db", cluster.path("index"), "--replicas", str(cluster.replicas),
            "--subvolumes", str(cluster.subvolumes), "--volumes", ",".join(cluster.names())]


def volumes_of(cluster):
    return cluster.admin("/admin/volumes")["volumes"]


class ToolTest(ClusterTest):
    def run_tool(self, cluster, status, *args, **options):
        """Only the numbered tests call this. Other tests call cluster.run_larder()."""
        done = cluster.larder(*args, **options)
        if done.returncode != status:
            raise AssertionError("larder %s: exit status %d, not %d\n%s%s" % (
                " ".join(args), done.returncode, status, done.stdout.decode(),
                done.stderr.decode()))
        return done

    def verify(self, cluster, status=0):
        """Waits until the janitor is idle, and returns the JSON of `larder verify --deep`."""
        cluster.wait_idle()
        return cluster.run_larder("verify", "--deep", "--json", exit_status=status).json()

    def records(self, cluster):
        """{key: (state, generation, naming, md5, volumes)} of all keys, and the tombstones."""
        found, start = {}, ""
        while True:
            page = cluster.admin("/admin/keys?limit=50&start=" + start)
            for record in page["records"]:
                found[record["key"]] = (record["state"], record.get("generation"), record.get("naming"),
                                        record.get("md5"), sorted(record["volumes"]), record.get("tombstone"))
            start = page["next"]
            if not start:
                return found

    def path_at(self, cluster, place, key, generation=0):
        """Returns the path of a key's file at a place such as HOST:PORT/sv00."""
        parts = place.split("/")[1:]
        return "/".join([cluster.volume_of(place).dir, *parts]) + file_path(key, generation)


class BackupTest(ToolTest):
    def backup(self, cluster, name="backup", status=0, **options):
        """Returns the path of a new backup, and the finished command."""
        path = cluster.path(name)
        return path, cluster.run_larder("backup", path, exit_status=status, **options)

    def read(self, path):
        with open(path, "rb") as file:
            return file.read()

    def restore(self, cluster, path, directory="index", status=0, **options):
        index = cluster.path(directory)
        return cluster.run_larder("restore", path, "--db", index, exit_status=status, **options)

    def lose_index(self, cluster):
        cluster.client.close()
        cluster.master.kill()
        shutil.rmtree(cluster.path("index"))

    def start_restored(self, cluster, path):
        self.restore(cluster, path)
        cluster.start_master(ready=False)
        self.assertTrue(cluster.admin("/admin/status")["restored"])
        wait_for("all volumes are up", lambda: all(volume["state"] == "up" for volume in volumes_of(cluster)))

    def repair(self, cluster, *args, status=0):
        """Runs `larder verify --repair`, and returns its standard output."""
        return cluster.run_larder("verify", "--repair", *args, exit_status=status).stdout


class BenchTest(ClusterTest):
    def bench(self, *args, url=None, status=0):
        """Runs `larder bench`. Returns its JSON, or its errors if it printed no JSON."""
        finished = run_larder("bench", url or self.cluster.url, "--json", *args, exit_status=status)
        return finished.json() if finished.stdout else finished.stderr


class OperatorTest(ClusterTest):
    def volume(self, cluster, name):
        """Returns the master's description of a volume, or None if it has no volume of that name."""
        return next((volume for volume in volumes_of(cluster) if volume["name"] == name), None)
