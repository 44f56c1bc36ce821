"""The examples in larder-api(7), larder-sizing(7) and larder-minikeyvalue(7) print what the pages show."""
import os
import pathlib
import re
import subprocess

import minikeyvalue
from harness import BIN, ROOT, SLOW, ClusterTest, Server, patience, poll, server_command


def examples(page):
    """Returns the commands up to each text block, as one script, together with that block."""
    text = pathlib.Path(ROOT, "tools/manual", page).read_text()
    found, script = [], ""
    for indent, kind, block in re.findall(r"^( *)```(\w*)\n(.*?)^ *```\n", text, flags=re.M | re.S):
        if kind == "sh":
            script += block
        elif kind == "text":
            found.append((script, re.sub("(?m)^" + indent, "", block)))
            script = ""
    assert found and not script, page + " must show the output of its last commands"
    return found


class ExamplesTest(ClusterTest):
    def check(self, cluster, example, varying):
        """Runs the commands, and compares the end of their output, except for the matches of `varying`."""
        script, shown = example
        env = dict(os.environ, LARDER_MASTER=cluster.url, PATH=BIN + os.pathsep + os.environ["PATH"])
        done = subprocess.run(["bash", "-ec", script.replace("localhost:3000", cluster.url)], env=env,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=120 * SLOW * patience())
        self.assertEqual(done.returncode, 0, script + done.stdout + done.stderr)
        printed = done.stdout.splitlines()[-len(shown.splitlines()):]
        self.assertEqual([re.sub(varying, "?", line) for line in printed],
                         [re.sub(varying, "?", line) for line in shown.splitlines()], script + done.stdout)

    def test_native_api(self):
        c = self.new_cluster(master_options=["--overwrite"])
        spare = f"127.0.0.1:{c.new_volume().port}"
        for script, shown in examples("larder-api.7.md"):
            self.check(c, (script.replace("localhost:3010", spare), shown), varying=r"\b\d{13}")
            c.wait_idle()

    def test_bench(self):
        c = self.new_cluster(volumes=1)
        [example] = examples("larder-sizing.7.md")
        self.check(c, example, varying=r"\d+\.\d+|:\d+")
        self.assertEqual(c.list("/")["keys"], [])

    def test_move_from_minikeyvalue_and_replace_nginx(self):
        c = self.new_cluster(replicas=2, nginx=True, start=False)
        for volume in c.volumes:
            volume.start()
        theirs = minikeyvalue.Master(c.names(), replicas=2)
        for key, value in (b"/greeting", b"hello"), (b"/wehave", b"bigswag"):
            self.assertEqual(theirs.put(key, value), 201)
        minikeyvalue.write_index(c.path("index"), theirs.index)
        c.start_master()
        listing, scrub = examples("larder-minikeyvalue.7.md")
        self.check(c, listing, varying=r"\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?")

        for number, nginx in enumerate(c.volumes):
            nginx.stop()
            argv = server_command("larder-volume", "--dir", nginx.dir, "--port", str(nginx.port))
            c.volumes[number] = Server(nginx.name, argv, nginx.port, "/admin/health", nginx.log)
            c.volumes[number].dir = nginx.dir
            c.volumes[number].start()
            c.settle()
        poll("the master has noticed that nginx is gone", 60 * SLOW,
             lambda: all(volume["kind"] == "larder" for volume in c.admin("/admin/volumes")["volumes"]))
        self.check(c, scrub, varying="(?!)")
        for volume in c.volumes:
            for file in pathlib.Path(volume.dir).glob("sv*/??/??/*"):
                self.assertTrue(os.listxattr(file), file)
