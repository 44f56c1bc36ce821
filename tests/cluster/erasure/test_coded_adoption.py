"""`larder verify` runs while conversions are in progress."""
from converting import ConversionTest


class AdoptionTest(ConversionTest):
    def test_a_reconciliation_interrupts_conversions(self):
        c = self.relayed_store()
        self.stop_after_each_step(c)
        self.run_tool(c, 0, "verify", "--repair", "--settle", "1ms")
        self.run_tool(c, 0, "verify", "--repair", "--adopt")
        self.release_all()
        self.assert_nothing_lost(c)
