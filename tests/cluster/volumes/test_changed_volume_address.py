"""A volume gets a new address without moving.

This is needed if a store that began on one machine is to be used from other machines. A volume keeps its
first address as its name, which the index records. Only the address to which the master connects and
redirects changes. --base is the address that a volume server announces.
"""
import shutil
import unittest

from harness import ClusterTest
from timing import racing
from waiting import wait_for


def second_address(server):
    """Returns another name for the server's socket."""
    return "localhost:%d" % server.port


class SecondAddressTest(ClusterTest):
    def fill(self, store, count=12):
        values = {"/a/%d" % number: b"value %d" % number for number in range(count)}
        for key, value in values.items():
            self.expect(store.put(key, value), 201)
        return values

    def addresses(self, store):
        return {volume["name"]: volume["address"] for volume in store.admin("/admin/volumes")["volumes"]}

    def wait_up(self, store):
        wait_for("all are up",
                 lambda: all(volume["state"] == "up" for volume in store.admin("/admin/volumes")["volumes"]))

    def assert_readdressed(self, store, values):
        """Checks that every reader is sent to the new addresses, and that nothing else has changed."""
        names = store.names()  # These are the first addresses.
        expected = {volume.address: second_address(volume) for volume in store.volumes}
        self.assertEqual(self.addresses(store), expected)
        self.wait_up(store)

        for key, value in values.items():
            found = store.request("GET", key, follow=False)
            self.assertEqual(found.status, 302)
            self.assertIn("//localhost:", found.headers["location"])
            for place in store.record(key)["volumes"]:  # The index has places such as NAME/sv03.
                self.assertIn(place.partition("/")[0], names)
            self.assertEqual(self.expect(store.get(key), 200).body, value)

        self.expect(store.put("/new", "x"), 201)
        self.assertEqual(len(store.record("/new")["volumes"]), store.replicas)
        self.expect(store.delete("/new"), 204)

    def test_a_restart_with_another_base_changes_the_address(self):
        store = self.new_cluster(volumes=3)
        values = self.fill(store)

        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--base", second_address(volume), "--master", store.master.address]
            volume.start()
        wait_for("the store has the new addresses",
                 lambda: all(address.startswith("localhost") for address in self.addresses(store).values()))
        self.assert_readdressed(store, values)

        # The change survives a restart.
        store.master.stop()
        store.start_master()
        store.client.close()  # This drops the connection to the master's previous run.
        self.assert_readdressed(store, values)

    def test_add_volume_changes_the_address(self):
        """add-volume works even if --volumes has already added the new addresses as separate volumes."""
        store = self.new_cluster(volumes=2)
        values = self.fill(store)
        first, second = store.volumes

        store.master.stop()
        store.master = store.new_master(volumes=[second_address(volume) for volume in store.volumes])
        store.start_master()
        store.client.close()  # This drops the connection to the master's previous run.

        # The status recognizes the new addresses as second names, and gives the command to run.
        def second_name_reasons():
            return [volume["why"]
                    for volume in store.admin("/admin/volumes")["volumes"] if "second name" in volume["why"]]

        reasons = wait_for("the master recognizes a second name", second_name_reasons)
        self.assertIn("larder add-volume localhost:", reasons[0])

        # The command moves a volume to its new address, with or without --replace.
        store.run_larder("add-volume", second_address(first))
        finished = store.run_larder("add-volume", "--replace", second_address(second))
        self.assertIn("is now at " + second_address(second), finished.stdout)
        self.assert_readdressed(store, values)

        # The change survives a restart.
        store.master.stop()
        store.start_master()
        store.client.close()  # This drops the connection to the master's previous run.
        self.assert_readdressed(store, values)

    def test_a_copy_of_its_directory_is_refused(self):
        store = self.new_cluster(volumes=2)
        self.fill(store)
        names = store.names()

        copy = store.path("copy")
        store.volumes[0].pause()  # Its temporary files could otherwise disappear during the copy.
        shutil.copytree(store.volumes[0].dir, copy)
        store.volumes[0].resume()
        with racing():  # The harness must not wait between the start and the first attempt.
            second = store.new_volume(directory=copy)

        attempts = {"right after its start": [], "later": [], "with --replace": ["--replace"]}
        for name, options in attempts.items():
            refusal = store.run_larder("add-volume", *options, second.address, exit_status=1)
            self.assertIn("a copy of a volume's directory cannot be added", refusal.stderr, name)

        self.assertEqual(self.addresses(store), {name: name for name in names})


if __name__ == "__main__":
    unittest.main()
