"""An empty object is copied like any other, even if the index does not know its MD5."""
from tool_cases import ToolTest


class WithoutMd5(ToolTest):
    def test_an_empty_object_can_be_drained(self):
        store = self.new_cluster(volumes=1, master_options=["--no-md5sum", "--grace", "0s"])
        # The native API accepts an empty object only with the header Larder-Empty.
        self.expect(store.put("/empty", b"", Larder_Empty="1"), 201)
        store.new_volume()

        # The object's only volume is drained to a new one.
        store.run_larder("add-volume", store.names()[1])
        store.run_larder("drain", "--wait", store.names()[0])

        self.assertEqual(store.record("/empty")["volumes"][0].partition("/")[0], store.names()[1])
        self.assertEqual(self.expect(store.get("/empty"), 200).body, b"")
