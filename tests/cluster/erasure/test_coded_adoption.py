"""Recovery meets conversions that have not finished."""
from coded_recovery import put_back, save
from coding import content, files_of
from converting import PROVE, ConversionTest
from waiting import wait_for


class AdoptionTest(ConversionTest):
    def test_a_reconciliation_interrupts_conversions(self):
        c = self.relayed_store()
        self.stop_after_each_step(c)
        self.run_tool(c, 0, "verify", "--repair", "--settle", "1ms")
        self.run_tool(c, 0, "verify", "--repair", "--adopt")
        self.release_all()
        self.assert_nothing_lost(c)

    def test_late_fragments_do_not_revive_a_deleted_key(self):
        c = self.relayed_store()
        self.expect(c.put("/deleted", content(1)), 201)
        self.stop_at(c, PROVE, "/deleted")
        late = save(file for file in files_of(c, "/deleted") if file.label != "replica")
        self.assertEqual(len(late), 3)

        self.expect(c.delete("/deleted"), 204)
        self.release_all()
        wait_for("the deletion has left no trace", lambda: not c.record("/deleted"))

        # The fragments appear after the delete, and a rebuild finds them. The key stays deleted.
        self.lose_index(c)
        put_back(late)
        self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--subvolumes", "1",
                      "--volumes", ",".join(c.names()))
        c.start_master()
        self.expect(c.get("/deleted"), 404)
        wait_for("the fragments are removed", lambda: not files_of(c, "/deleted"))
