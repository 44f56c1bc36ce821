"""Recovery meets conversions that have not finished.

A conversion cuts the data fragments from a replica, encodes the parity, proves that the fragments yield the
object, and seals each fragment with their MD5s. Only sealed fragments show that an object was committed. A
reconciliation, `larder verify --repair`, corrects the index from the disks.

stop_after_each_step() stores locked versions, and holds one conversion at each step until release_all().
assert_nothing_lost() finishes the conversions, destroys a disk, and checks every version and its lock.
"""
from coded_recovery import put_back, save
from coding import content, files_of
from converting import PROVE, ConversionTest
from waiting import wait_for


class AdoptionTest(ConversionTest):
    def test_a_reconciliation_interrupts_conversions(self):
        store = self.relayed_store()
        self.stop_after_each_step(store)
        store.run_larder("verify", "--repair", "--settle", "1ms")
        store.run_larder("verify", "--repair", "--adopt")
        self.release_all()
        self.assert_nothing_lost(store)

    def test_late_fragments_do_not_revive_a_deleted_key(self):
        store = self.relayed_store()
        self.expect(store.put("/deleted", content(1)), 201)

        # The conversion is held after it has written its fragments, which are saved.
        self.stop_at(store, PROVE, "/deleted")
        late = save(file for file in files_of(store, "/deleted") if file.label != "replica")
        self.assertEqual(len(late), 3)

        self.expect(store.delete("/deleted"), 204)
        self.release_all()
        wait_for("the deletion has left no trace", lambda: not store.record("/deleted"))

        # The fragments appear after the delete, and a rebuild finds them. The key stays deleted.
        self.lose_index(store)
        put_back(late)
        store.run_larder("rebuild", "--db", store.path("index"), "--subvolumes", "1",
                         "--volumes", ",".join(store.names()))
        store.start_master()
        self.expect(store.get("/deleted"), 404)
        wait_for("the fragments are removed", lambda: not files_of(store, "/deleted"))
