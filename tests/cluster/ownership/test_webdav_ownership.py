"""The ownership of a volume on a plain WebDAV server, which the master records in a file there."""
import json
import os
import shutil
import time
import unittest

from harness import SLOW, ClusterTest, Server, fetch, free_port, server_command
from timing import racing
from waiting import wait_for

FAST = ("--orphan-after", "1ms", "--grace", "100ms")


def owner_file(volume):
    return os.path.join(volume.dir, ".larder", "owner")


def owner(volume):
    """Returns the words of the owner line (store, epoch, number, location, master), or [] if there is
    none."""
    try:
        with open(owner_file(volume)) as f:
            return f.read().split()
    except FileNotFoundError:
        return []


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class PlainOwnersTest(ClusterTest):
    def nginx_cluster(self, volumes=2, **options):
        return self.new_cluster(volumes=volumes, nginx=True, master_options=FAST, **options)

    def master_beside(self, cluster, index):
        """Starts another master on the same volumes."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", index, "--replicas",
                              str(cluster.replicas), "--volumes", ",".join(cluster.names()), *FAST)
        server = Server("second", argv, port, "/admin/health", cluster.path("second.log"))
        self.addCleanup(server.kill)
        server.start()
        return server

    def volumes(self, server):
        return json.loads(fetch("GET", server.url + "/admin/volumes").body)["volumes"]

    def says(self, server, *texts):
        """Waits until the master reports all its volumes as foreign, with the texts in each reason."""
        return wait_for("it says %r" % (texts,), lambda: all(
            v["state"] == "foreign" and all(t in v["why"] for t in texts)
            for v in self.volumes(server)))

    def start_again(self, cluster):
        cluster.client.close()  # Its connections were to the previous master.
        cluster.start_master()

    def fill(self, cluster, name, count=10):
        values = {"/%s/%d" % (name, i): os.urandom(100) for i in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201)
        return values

    def check(self, cluster, values):
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, value)
            self.assertEqual(len(cluster.places_with(key)), cluster.replicas, key)

    def test_second_store(self):
        """A second master claims nothing, whether or not the first is running, and names the volumes'
        store."""
        c = self.nginx_cluster()
        values = self.fill(c, "v")
        store = owner(c.volumes[0])[0]

        # The second master says whether the first is running, and refuses writes in both cases.
        second = self.master_beside(c, c.path("other"))
        self.says(second, "belongs to store %s (master 127.0.0.1:%d)" % (store, c.port))
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)
        c.master.stop()
        self.says(second, "belongs to store %s (master stopped)" % store, "remove .larder/owner there")
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        # The volumes still belong to the first store.
        second.stop()
        self.assertEqual(owner(c.volumes[0])[0], store)
        self.start_again(c)
        self.check(c, values)

    def test_older_copy(self):
        """An older copy of the index starts while the newer one is running, stopped or killed."""
        c = self.nginx_cluster()
        values = self.fill(c, "before")
        c.catch_up()
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("copy"))
        self.start_again(c)
        values.update(self.fill(c, "after"))

        # In each case, the older copy reports that it is outdated and refuses a delete.
        for end in (lambda: None, c.master.stop, c.master.kill):
            end()
            shutil.rmtree(c.path("old"), ignore_errors=True)
            shutil.copytree(c.path("copy"), c.path("old"))
            old = self.master_beside(c, c.path("old"))
            wait_for("it says so",
                     lambda m=old: all("this index is older than" in v["why"] for v in self.volumes(m)))
            self.expect(fetch("DELETE", old.url + "/before/1"), 503)
            old.stop()
            if not c.master.running():
                self.start_again(c)
            self.check(c, values)

    def test_two_at_once(self):
        """If two masters find a volume free at the same time, only one of them gets it."""
        c = self.nginx_cluster(volumes=1, start=False)
        c.volumes[0].start()
        with racing():  # Both masters must find the volume free.
            c.master.start()
        second = self.master_beside(c, c.path("other"))

        def ready():
            return [fetch("GET", m.url + "/admin/ready").status == 200 for m in (c.master, second)]
        wait_for("one has it", lambda: any(ready()))
        wait_for("the other has not", lambda: sorted(
            v["state"] for m in (c.master, second) for v in self.volumes(m)) == ["foreign", "up"])

    def test_restart(self):
        """The master reclaims its volumes at once after a stop, and after a period of inactivity after a
        kill."""
        c = self.nginx_cluster()
        values, turns = self.fill(c, "v"), {owner(c.volumes[0])[1]}
        for end in (c.master.stop, c.master.kill):
            end()
            self.assertEqual(owner(c.volumes[0])[4] == "-", end == c.master.stop)
            with racing():  # It must serve as soon as it reports that it is ready.
                self.start_again(c)
            values.update(self.fill(c, str(len(turns))))
            turns.add(owner(c.volumes[0])[1])
        self.assertEqual(len(turns), 3)
        self.check(c, values)

    def test_who_stood_still(self):
        """A master that was paused finds that another master has claimed the volume, and leaves it alone."""
        c = self.nginx_cluster(volumes=1)
        self.fill(c, "v")

        def is_just_renewed():
            return time.time() - os.path.getmtime(owner_file(c.volumes[0])) < 0.5

        # A renewal in progress would overwrite the other master's claim. Renewals are a second apart.
        def pause_between_renewals():
            c.master.resume()
            wait_for("the master renews its claim", is_just_renewed)
            c.master.pause()
            return is_just_renewed()
        try:
            wait_for("the master pauses between two renewals", pause_between_renewals)
            os.remove(owner_file(c.volumes[0]))
            second = self.master_beside(c, c.path("other"))
            wait_for("the other has it", lambda: fetch("GET", second.url + "/admin/ready").status == 200)
        finally:
            c.master.resume()
        self.says(c.master, "belongs to store " + owner(c.volumes[0])[0])
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 201)

    def test_refused(self):
        """nginx denies access to dot files. The master still uses the volume, and logs the problem once."""
        c = self.nginx_cluster(volumes=1, start=False)
        conf = c.path("volume1.nginx", "nginx.conf")
        with open(conf) as f:
            text = f.read()
        with open(conf, "w") as f:
            f.write(text.replace("location / {", "location ~ /\\. { deny all; }\n    location / {"))

        c.volumes[0].start()
        c.start_master()
        self.check(c, self.fill(c, "v"))

        wait_for("it is said", lambda: "event=no-owner" in c.master.log_text(), within=10 * SLOW)
        time.sleep(1)
        self.assertEqual(c.master.log_text().count("event=no-owner"), 1)
        self.assertEqual(self.volumes(c.master)[0]["state"], "up")
        self.assertEqual(owner(c.volumes[0]), [])

    def test_server_is_replaced(self):
        """A larder-volume replaces nginx on the same directory and port, and then nginx replaces it again."""
        c = self.nginx_cluster(volumes=1)
        values = self.fill(c, "nginx")
        nginx = c.volumes[0]
        argv = server_command("larder-volume", "--port", str(nginx.port), "--dir", nginx.dir)
        larder = Server("larder", argv, nginx.port, "/admin/health", c.path("larder.log"))
        self.addCleanup(larder.kill)

        # The master recognizes each kind of server, and keeps its objects.
        for old, new, kind in ((nginx, larder, "larder"), (larder, nginx, "plain")):
            old.stop()
            new.start()
            wait_for("it is used", lambda k=kind: [
                (v["state"], v["kind"], v["why"]) for v in self.volumes(c.master)] == [
                    ("up", k, "")])
            c.wait_master_ready()
            values.update(self.fill(c, kind))
            self.check(c, values)

        # The volume never counted as foreign.
        self.assertNotIn("foreign", c.master.log_text())
        self.assertNotIn("ERROR", larder.log_text())

    def test_removed_volume_is_free(self):
        c = self.nginx_cluster(volumes=2, replicas=1)
        leaves = c.volumes[0]
        self.assertEqual(c.larder("drain", "--wait", leaves.address).returncode, 0)
        wait_for("it can be removed", lambda: c.larder("remove-volume", leaves.address).returncode == 0)
        wait_for("it has no owner", lambda: not owner(leaves))

    def test_garbage_stays_for_a_while(self):
        """The janitor waits for ten seconds after a claim, but a client's DELETE removes files at once."""
        c = self.nginx_cluster(volumes=2)
        self.fill(c, "v", 2)

        # A delete while one volume is down leaves garbage on it.
        c.volumes[0].kill()
        self.expect(c.delete("/v/0"), 204)
        with racing():  # The janitor must not get to the garbage before the stop.
            c.volumes[0].start()
        c.master.stop()

        # After the restart, a new delete takes effect at once, but the garbage stays for ten seconds.
        began = time.monotonic()
        with racing():  # The delete must come just after the claim.
            self.start_again(c)
        self.expect(c.delete("/v/1"), 204)
        self.assertEqual(c.places_with("/v/1"), [])
        wait_for("the janitor has removed it", lambda: not c.places_with("/v/0"))
        self.assertGreater(time.monotonic() - began, 10)

    def test_few_requests(self):
        """An idle master sends two requests per second, including health checks."""
        c = self.nginx_cluster(volumes=1, start=False)
        conf, log = c.path("volume1.nginx", "nginx.conf"), c.path("access.log")
        with open(conf) as f:
            text = f.read()
        with open(conf, "w") as f:
            f.write(text.replace("access_log off;", "access_log %s;" % log))
        c.volumes[0].start()
        c.start_master()

        def count():
            with open(log) as f:
                return sum(1 for _ in f)
        before, began = count(), time.monotonic()
        time.sleep(4)
        self.assertLessEqual(count() - before, 2 * (time.monotonic() - began) + 1)
        self.assertGreater(count() - before, 0)


if __name__ == "__main__":
    unittest.main()
