"""The examples in larder-api(7), larder-sizing(7) and larder-minikeyvalue(7) do what the pages say.

minikeyvalue is the store that larder can replace. It keeps its files on nginx servers.
"""
import os
import pathlib
import re

import minikeyvalue
from command_runner import run_command
from harness import BIN, ROOT, ClusterTest, Server, server_command
from waiting import wait_for

BENCH_REPORT = """\
delete at http://127.0.0.1:3000/bench/, 16 clients, 0.20 s
operations   200, 1017.7/s
latency      p50 12.648  p90 26.083  p99 38.273  p99.9 40.986  max 40.986  mean 15.626 ms
errors       0
generator    0.04 cores used by 1 threads
"""
SCRUB_REPORT = """\
volumes: 4 replicas read (24 bytes), 0 corrupt
index: 2 keys compared, 0 with a missing or wrong replica; 4 files checked, \
0 unreferenced and removed or set aside
"""


def examples(page):
    """Returns the text of each block with commands or with their output."""
    text = pathlib.Path(ROOT, "tools/manual", page).read_text()
    return re.findall(r"^ *```(?:sh|text)\n(.*?)^ *```\n", text, flags=re.M | re.S)


class ExamplesTest(ClusterTest):
    def assert_prints(self, cluster, script, shown, varying="(?!)"):
        """Runs the commands, and compares the end of their output with `shown`, except for the matches of
        `varying`. The default pattern matches nothing."""
        variables = {"LARDER_MASTER": cluster.url, "PATH": BIN + os.pathsep + os.environ["PATH"]}
        finished = run_command("bash", "-ec", script.replace("localhost:3000", cluster.url),
                               variables=variables)

        expected = shown.splitlines()
        printed = finished.stdout.splitlines()[-len(expected):]
        self.assertEqual([re.sub(varying, "?", line) for line in printed],
                         [re.sub(varying, "?", line) for line in expected], finished)

    def test_the_examples_of_the_native_api_print_what_the_page_shows(self):
        cluster = self.new_cluster(master_options=["--overwrite"])
        # These are the page's blocks in order. `keys`, `sizes` and `versions` are the output of the block
        # before them.
        (basics, copy, unlink, list_keys, keys, list_sizes, sizes, list_versions, versions,
         add_volume) = examples("larder-api.7.md")
        read_copy = "curl -L localhost:3000/notes/b.txt"
        spare = f"127.0.0.1:{cluster.new_volume().port}"

        def check(script, prints):
            """Runs one example, which builds on the earlier ones. Numbers of 13 digits vary between runs."""
            self.assert_prints(cluster, script, prints, varying=r"\b\d{13}")
            cluster.wait_idle()

        # An object is written, read and deleted. The added option prints the status of the DELETE.
        check(basics.replace("-X DELETE", "-X DELETE -w ' %{http_code}'"), prints="hello 204")
        check(copy + read_copy, prints="hello")

        # These are a conditional PUT, a range, and a read that the master relays.
        check("curl -L -X PUT -d mine -H 'If-None-Match: *' localhost:3000/notes/a.txt",
              prints="a precondition of the request is not met")
        check("curl -L -r 0-3 localhost:3000/notes/a.txt", prints="hell")
        check("curl 'localhost:3000/notes/a.txt?relay'", prints="hello")

        # The copy is readable again after the example that unlinks it.
        check(unlink, prints='{"next":"","keys":["/notes/b.txt"]}')
        check(read_copy, prints="hello")

        # The last two listings need objects that the page does not create.
        check(list_keys, prints=keys)
        check("curl -L -X PUT -d old localhost:3000/notes/2025/c.txt\n" + list_sizes, prints=sizes)
        check("larder bucket photos --create --versioning on\n"
              "curl -L -X PUT -d cat localhost:3000/photos/cat.jpg\n" + list_versions, prints=versions)

        check(add_volume.replace("localhost:3010", spare), prints="the volume is added")

    def test_the_benchmark_prints_its_report_and_leaves_no_objects(self):
        cluster = self.new_cluster(volumes=1)
        [example] = examples("larder-sizing.7.md")
        self.assert_prints(cluster, example, BENCH_REPORT, varying=r"\d+\.\d+|:\d+")
        self.assertEqual(cluster.list("/")["keys"], [])  # The benchmark has deleted its objects.

    def test_larder_takes_over_from_minikeyvalue_and_nginx(self):
        cluster = self.new_cluster(replicas=2, nginx=True, start=False)
        for volume in cluster.volumes:
            volume.start()
        old_master = minikeyvalue.Master(cluster.names(), replicas=2)
        for key, value in (b"/greeting", b"hello"), (b"/wehave", b"bigswag"):
            self.assertEqual(old_master.put(key, value), 201)
        minikeyvalue.write_index(cluster.path("index"), old_master.index)
        cluster.start_master()

        # larder's master serves minikeyvalue's index and nginx volumes.
        listing, scrub = examples("internals/larder-minikeyvalue.7.md")
        # Each line has the size, the time and the key. "?" stands for the time.
        self.assert_prints(cluster, listing, "            5 ? /greeting\n            7 ? /wehave",
                           varying=r"\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?")

        # larder's volume server replaces one nginx at a time.
        for number, nginx in enumerate(cluster.volumes):
            nginx.stop()
            argv = server_command("larder-volume", "--dir", nginx.dir, "--port", str(nginx.port))
            cluster.volumes[number] = Server(nginx.name, argv, nginx.port, "/admin/health", nginx.log)
            cluster.volumes[number].dir = nginx.dir
            cluster.volumes[number].start()
            cluster.settle()
        wait_for(
            "the master has noticed that nginx is gone",
            lambda: all(volume["kind"] == "larder" for volume in cluster.admin("/admin/volumes")["volumes"]))

        # The scrub reads every replica, and stores its checksum in an attribute.
        self.assert_prints(cluster, scrub, SCRUB_REPORT)
        for volume in cluster.volumes:
            for file in pathlib.Path(volume.dir).glob("sv*/??/??/*"):
                self.assertTrue(os.listxattr(file), file)
