"""The server at a volume's address may be mistaken for a master, have a name that resolves slowly, or send
a very long health report."""
import os
import shutil
import subprocess
import unittest

from harness import SANITIZED, SLOW, ClusterTest, fetch
from timing import real_timeouts
from waiting import wait_for

# "late-N.test" resolves to this machine, but only after a delay.
LATE = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **list)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) =
        (int (*)(const char *, const char *, const struct addrinfo *, struct addrinfo **))dlsym(
            RTLD_NEXT, "getaddrinfo");
    if (name && strstr(name, ".test")) {
        if (strncmp(name, "late-", 5) != 0)
            return EAI_NONAME;
        usleep(2500 * 1000);
        name = "127.0.0.1";
    }
    return real(name, service, hints, list);
}
"""


class VolumeTest(ClusterTest):
    def test_a_volume_is_no_master(self):
        for nginx in (False, True):
            if nginx and not (shutil.which("nginx") or os.path.exists("/usr/sbin/nginx")):
                continue
            c = self.new_cluster(volumes=1, nginx=nginx)
            volume = c.volumes[0]

            # A command that is pointed at a volume says so, and stores nothing there.
            for command in (["put", "/k", "-"], ["rm", "/k"], ["status"]):
                done = c.larder(command[0], "-m", volume.url, *command[1:],
                                data=b"value" if command[0] == "put" else None)
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertIn(volume.url.encode(), done.stderr)
                self.assertIn(b"not a larder master" if nginx else b"that is a volume", done.stderr)
            self.assertEqual(c.files(volume), [])

            # A volume in a list of masters is skipped.
            done = c.larder("put", "-m", volume.url + "," + c.url, "/k", "-", data=b"value")
            self.assertEqual((done.returncode, done.stderr), (0, b""))
            self.assertEqual(c.get("/k").body, b"value")

    def test_many_subvolumes(self):
        """The volume's health report is longer than 64 KiB."""
        c = self.new_cluster(volumes=1, subvolumes=1500, start=False)
        for i in range(1500):
            os.makedirs(c.path("volume1", "sv%02X" % i))
        c.volumes[0].start(wait=False)
        c.volumes[0].wait_ready(120)
        c.start_master()
        wait_for("the volume is up",
                 lambda: [v["state"] for v in c.admin("/admin/volumes")["volumes"]] == ["up"])
        self.expect(c.put("/k", "value"), 201)
        self.assertEqual(c.get("/k").body, b"value")


@unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would conflict with LD_PRELOAD")
class NameTest(ClusterTest):
    def preload(self, c):
        source, library = c.path("late.c"), c.path("late.so")
        with open(source, "w") as f:
            f.write(LATE)
        subprocess.run([*os.environ.get("CC", "cc").split(), "-shared", "-fPIC", "-o", library, source,
                        "-ldl"],
                       check=True)
        return ["env", "LD_PRELOAD=" + library]

    @real_timeouts
    def test_names_that_are_resolved_late(self):
        """The lookup takes longer than --voltimeout, which is one second, but the volume is still reached."""
        c = self.new_cluster(volumes=2, start=False, replicas=2)
        names = ["late-%d.test:%d" % (i, v.port) for i, v in enumerate(c.volumes)]
        c.master = c.new_master(volumes=names)
        c.master.argv = self.preload(c) + c.master.argv
        for volume in c.volumes:
            volume.start()
        for i in range(2):  # The second time, the index already has the volumes.
            c.start_master()
            self.expect(fetch("PUT", c.key_url("/%d" % i), b"value"), 201)
            c.master.stop()
        self.assertEqual([len(c.files(v)) for v in c.volumes], [2, 2])

    def test_the_tool_says_what_is_wrong_with_a_name(self):
        c = self.new_cluster(volumes=1)
        tool = self.preload(c) + [os.path.join(os.path.dirname(c.master.argv[0]), "larder")]
        done = subprocess.run(tool + ["status", "-m", "none.test:3000"], stderr=subprocess.PIPE,
                              timeout=60 * SLOW)
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"http://none.test:3000: no connection (Name or service not known)", done.stderr)
        late = "late-1.test:%d" % c.port
        done = subprocess.run(tool + ["status", "-m", late], stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, timeout=60 * SLOW)
        self.assertEqual((done.returncode, done.stderr), (0, b""))


if __name__ == "__main__":
    unittest.main()
