"""A volume gets a new address without moving, as when a store that began on one machine is to be used from
other machines."""
import shutil
import unittest

from harness import ClusterTest
from timing import racing
from waiting import wait_for


def elsewhere(server):
    """Returns another name for the server's socket."""
    return "localhost:%d" % server.port


class SecondAddressTest(ClusterTest):
    def fill(self, c, count=12):
        values = {"/a/%d" % i: b"value %d" % i for i in range(count)}
        for key, value in values.items():
            self.expect(c.put(key, value), 201)
        return values

    def tool(self, c, code, *args):
        done = c.larder(*args)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return (done.stdout + done.stderr).decode()

    def addresses(self, c):
        return {v["name"]: v["address"] for v in c.admin("/admin/volumes")["volumes"]}

    def wait_up(self, c):
        wait_for("all are up", lambda: all(v["state"] == "up" for v in c.admin("/admin/volumes")["volumes"]))

    def check(self, c, values, names):
        """Checks that every reader is sent to the new addresses, and that nothing else has changed."""
        self.assertEqual(self.addresses(c), {n: elsewhere(v) for n, v in zip(names, c.volumes)})
        self.wait_up(c)
        for key, value in values.items():
            found = c.request("GET", key, follow=False)
            self.assertEqual(found.status, 302)
            self.assertIn("//localhost:", found.headers["location"])
            self.assertLessEqual({p.split("/")[0] for p in c.record(key)["volumes"]}, set(names))
            self.assertEqual(self.expect(c.get(key), 200).body, value)
        self.expect(c.put("/new", "x"), 201)
        self.assertEqual(len(c.record("/new")["volumes"]), c.replicas)
        self.expect(c.delete("/new"), 204)

    def test_volumes_start_again_with_another_base(self):
        c = self.new_cluster(volumes=3)
        values, names = self.fill(c), c.names()
        for volume in c.volumes:
            volume.stop()
            volume.argv += ["--base", elsewhere(volume), "--master", "127.0.0.1:%d" % c.port]
            volume.start()
        wait_for("the store has the new addresses",
                 lambda: all(address.startswith("localhost") for address in self.addresses(c).values()))
        self.check(c, values, names)
        c.master.stop()
        c.start_master()
        c.client.close()
        self.check(c, values, names)

    def test_an_operator_says_so(self):
        """add-volume works even if --volumes has already added the new addresses as separate volumes."""
        c = self.new_cluster(volumes=2)
        values, names = self.fill(c), c.names()
        c.master.stop()
        c.master = c.new_master(volumes=[elsewhere(v) for v in c.volumes])
        c.start_master()
        c.client.close()

        # The status recognizes the new addresses as second names, and gives the command to run.
        why = wait_for("it says what they are", lambda: [
            v["why"] for v in c.admin("/admin/volumes")["volumes"] if "second name" in v["why"]])
        self.assertIn("larder add-volume localhost:", why[0])

        # The command moves a volume to its new address, with or without --replace.
        self.tool(c, 0, "add-volume", elsewhere(c.volumes[0]))
        self.assertIn("is now at " + elsewhere(c.volumes[1]),
                      self.tool(c, 0, "add-volume", "--replace", elsewhere(c.volumes[1])))
        self.check(c, values, names)

        # The change survives a restart.
        c.master.stop()
        c.start_master()
        c.client.close()
        self.check(c, values, names)

    def test_a_copy_of_its_directory_is_refused(self):
        """The copy is refused both right after its start and later."""
        c = self.new_cluster(volumes=2)
        self.fill(c)
        names = c.names()

        copy = c.path("copy")
        c.volumes[0].pause()  # Its temporary files could otherwise disappear during the copy.
        shutil.copytree(c.volumes[0].dir, copy)
        c.volumes[0].resume()
        with racing():
            second = c.new_volume(directory=copy)

        for options in [], [], ["--replace"]:
            self.assertIn("a copy of a volume's directory cannot be added",
                          self.tool(c, 1, "add-volume", *options, second.address))
        self.assertEqual(self.addresses(c), {n: n for n in names})


if __name__ == "__main__":
    unittest.main()
