"""An empty object is copied like any other, even if the index does not know its MD5."""
from tool_cases import ToolTest


class WithoutMd5(ToolTest):
    def test_an_empty_object_can_be_drained(self):
        c = self.new_cluster(volumes=1, master_options=["--no-md5sum", "--grace", "0s"])
        self.expect(c.put("/empty", b"", Larder_Empty="1"), 201)
        c.new_volume()
        self.run_tool(c, 0, "add-volume", c.names()[1])
        self.run_tool(c, 0, "drain", "--wait", c.names()[0])
        self.assertEqual(c.record("/empty")["volumes"][0].partition("/")[0], c.names()[1])
        self.assertEqual(self.expect(c.get("/empty"), 200).body, b"")
