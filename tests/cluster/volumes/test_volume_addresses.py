"""The server at a volume's address may be mistaken for a master, have a name that resolves slowly, or send
a very long health report."""
import os
import shutil
import unittest

from command_runner import run_larder
from compiler import compile_c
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
    def assert_volume_is_not_taken_for_a_master(self, store, message):
        volume = store.volumes[0]

        # A command that is pointed at a volume says so, and stores nothing there.
        put = store.run_larder("put", "-m", volume.url, "/k", "-", data=b"value", exit_status=2)
        remove = store.run_larder("rm", "-m", volume.url, "/k", exit_status=2)
        status = store.run_larder("status", "-m", volume.url, exit_status=2)
        for refusal in put, remove, status:
            self.assertIn(volume.url, refusal.stderr)
            self.assertIn(message, refusal.stderr)
        self.assertEqual(store.files(volume), [])

        # A volume in a list of masters is skipped.
        upload = store.run_larder("put", "-m", volume.url + "," + store.url, "/k", "-", data=b"value")
        self.assertEqual(upload.stderr, "")
        self.assertEqual(store.get("/k").body, b"value")

    def test_a_volume_server_is_not_taken_for_a_master(self):
        store = self.new_cluster(volumes=1)

        self.assert_volume_is_not_taken_for_a_master(store, message="that is a volume")

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "needs nginx")
    def test_an_nginx_volume_is_not_taken_for_a_master(self):
        store = self.new_cluster(volumes=1, nginx=True)

        self.assert_volume_is_not_taken_for_a_master(store, message="not a larder master")

    def test_a_volume_whose_health_report_exceeds_64_kib_is_used(self):
        store = self.new_cluster(volumes=1, subvolumes=1500, start=False)
        # The report has an entry for each of these subvolume directories.
        for number in range(store.subvolumes):
            os.makedirs(store.path("volume1", "sv%02X" % number))

        store.volumes[0].start(wait=False)
        store.volumes[0].wait_ready(seconds=120)
        store.start_master()
        wait_for("the volume is up",
                 lambda: [volume["state"] for volume in store.admin("/admin/volumes")["volumes"]] == ["up"])
        self.expect(store.put("/k", "value"), 201)
        self.assertEqual(store.get("/k").body, b"value")


@unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would conflict with LD_PRELOAD")
class NameTest(ClusterTest):
    def slow_resolver_prefix(self, store):
        """Builds the slow resolver, and returns the prefix for a command that uses it."""
        source = store.path("late.c")
        library = store.path("late.so")
        with open(source, "w") as file:
            file.write(SLOW_RESOLVER)
        compile_c("-shared", "-fPIC", "-o", library, source, "-ldl")
        return ["env", "LD_PRELOAD=" + library]

    @real_timeouts
    def test_a_volume_whose_name_resolves_slowly_is_reached(self):
        """The lookup takes longer than --voltimeout, which is one second."""
        store = self.new_cluster(volumes=2, start=False, replicas=2)
        names = [f"late-{number}.test:{volume.port}" for number, volume in enumerate(store.volumes)]
        store.master = store.new_master(volumes=names)
        store.master.argv = self.slow_resolver_prefix(store) + store.master.argv
        for volume in store.volumes:
            volume.start()

        for key in ("/0", "/1"):  # At the second start, the index already has the volumes.
            store.start_master()
            self.expect(fetch("PUT", store.key_url(key), b"value"), 201)
            store.master.stop()

        for volume in store.volumes:
            self.assertEqual(len(store.files(volume)), 2)

    def test_the_command_reports_an_unknown_name(self):
        store = self.new_cluster(volumes=1)
        prefix = self.slow_resolver_prefix(store)

        unknown = run_larder("status", "-m", "none.test:3000", prefix=prefix, exit_status=1)

        self.assertIn("http://none.test:3000: no connection (Name or service not known)", unknown.stderr)

    def test_the_command_waits_for_a_name_that_resolves_slowly(self):
        store = self.new_cluster(volumes=1)
        prefix = self.slow_resolver_prefix(store)

        late = run_larder("status", "-m", f"late-1.test:{store.port}", prefix=prefix)

        self.assertEqual(late.stderr, "")


if __name__ == "__main__":
    unittest.main()
