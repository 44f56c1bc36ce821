"""The server at a volume's address may be mistaken for a master, have a name that resolves slowly, or send
a very long health report."""
import os
import shutil
import unittest

from command_runner import run_command, run_larder
from harness import SANITIZED, ClusterTest, fetch
from timing import real_timeouts
from waiting import wait_for

# "late-N.test" resolves to this machine, but only after 2.5 seconds. Other .test names are unknown.
SLOW_RESOLVER = r"""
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
            store = self.new_cluster(volumes=1, nginx=nginx)
            volume = store.volumes[0]

            # A command that is pointed at a volume says so, and stores nothing there.
            for command in (["put", "/k", "-"], ["rm", "/k"], ["status"]):
                refusal = store.run_larder(command[0], "-m", volume.url, *command[1:], exit_status=2,
                                           data=b"value" if command[0] == "put" else None)
                self.assertIn(volume.url, refusal.stderr)
                self.assertIn("not a larder master" if nginx else "that is a volume", refusal.stderr)
            self.assertEqual(store.files(volume), [])

            # A volume in a list of masters is skipped.
            upload = store.run_larder("put", "-m", volume.url + "," + store.url, "/k", "-", data=b"value")
            self.assertEqual(upload.stderr, "")
            self.assertEqual(store.get("/k").body, b"value")

    def test_many_subvolumes(self):
        """The volume's health report is longer than 64 KiB."""
        store = self.new_cluster(volumes=1, subvolumes=1500, start=False)
        # The report has an entry for each of these subvolume directories.
        for number in range(1500):
            os.makedirs(store.path("volume1", "sv%02X" % number))
        store.volumes[0].start(wait=False)
        store.volumes[0].wait_ready(120)
        store.start_master()
        wait_for("the volume is up",
                 lambda: [volume["state"] for volume in store.admin("/admin/volumes")["volumes"]] == ["up"])
        self.expect(store.put("/k", "value"), 201)
        self.assertEqual(store.get("/k").body, b"value")


@unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would conflict with LD_PRELOAD")
class NameTest(ClusterTest):
    def preload(self, store):
        """Builds the slow resolver, and returns the prefix for a command that uses it."""
        source, library = store.path("late.c"), store.path("late.so")
        with open(source, "w") as file:
            file.write(SLOW_RESOLVER)
        run_command(*os.environ.get("CC", "cc").split(), "-shared", "-fPIC", "-o", library, source, "-ldl")
        return ["env", "LD_PRELOAD=" + library]

    @real_timeouts
    def test_names_that_are_resolved_late(self):
        """The lookup takes longer than --voltimeout, which is one second, but the volume is still reached."""
        store = self.new_cluster(volumes=2, start=False, replicas=2)
        names = ["late-%d.test:%d" % (number, v.port) for number, v in enumerate(store.volumes)]
        store.master = store.new_master(volumes=names)
        store.master.argv = self.preload(store) + store.master.argv
        for volume in store.volumes:
            volume.start()
        for number in range(2):  # The second time, the index already has the volumes.
            store.start_master()
            self.expect(fetch("PUT", store.key_url("/%d" % number), b"value"), 201)
            store.master.stop()
        self.assertEqual([len(store.files(volume)) for volume in store.volumes], [2, 2])

    def test_the_tool_says_what_is_wrong_with_a_name(self):
        store = self.new_cluster(volumes=1)
        prefix = self.preload(store)

        unknown = run_larder("status", "-m", "none.test:3000", prefix=prefix, exit_status=1)
        self.assertIn("http://none.test:3000: no connection (Name or service not known)", unknown.stderr)

        late = run_larder("status", "-m", f"late-1.test:{store.port}", prefix=prefix)
        self.assertEqual(late.stderr, "")


if __name__ == "__main__":
    unittest.main()
