"""A base class for tests that compare a store before and after a rebuild of its index."""
from healing import wait_state
from locks import LockTest
from s3 import texts
from tool_cases import BackupTest, rebuild_arguments


def tagging(value):
    return ("<Tagging><TagSet><Tag><Key>t</Key><Value>%s</Value></Tag></TagSet></Tagging>" % value).encode()


class RebuildTest(LockTest, BackupTest):
    def plain_bucket(self, name):
        self.ok(self.s3.put(name))
        return name

    def read_back(self, path, **query):
        return self.patiently(lambda: self.s3.get(path, **query), 200)

    def tags(self, key):
        return texts(self.read_back(key, tagging=""), "TagSet/Tag/Value")

    def start_volumes(self, cluster, volumes):
        for volume in volumes:
            volume.start()
        for volume in volumes:
            wait_state(cluster, volume, "up")

    def rebuild(self, cluster, *options, status=0):
        """Loses the index, starts the volumes that are down, and returns the rebuild's output."""
        self.lose_index(cluster)
        for volume in cluster.volumes:
            if not volume.running():
                volume.start()
        finished = cluster.run_larder(*rebuild_arguments(cluster), *options, exit_status=status)
        cluster.start_master()
        return finished.stdout
