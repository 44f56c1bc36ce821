"""An empty object is copied like any other, even if the index does not know its MD5."""
from tool_cases import ToolTest


class WithoutMd5(ToolTest):
    def test_an_empty_object_can_be_drained(self):
        store = self.new_cluster(volumes=1, master_options=["--no-md5sum", "--grace", "0s"])
        # The native API accepts an empty object only with the header Larder-Empty.
        self.expect(store.put("/empty", b"", Larder_Empty="1"), 201)
        old_volume = store.volumes[0]
        new_volume = store.new_volume()

        store.run_larder("add-volume", new_volume.address)
        store.run_larder("drain", "--wait", old_volume.address)

        location = store.record("/empty")["volumes"][0]
        self.assertIs(store.volume_of(location), new_volume)
        self.assertEqual(self.expect(store.get("/empty"), 200).body, b"")
