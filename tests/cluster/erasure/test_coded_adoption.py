"""A repair, a reconciliation or a rebuild meets conversions to fragments that have not finished.

A conversion cuts the data fragments from a replica, encodes the parity, proves that the fragments yield the
object, and seals each fragment with their MD5s. Only sealed fragments show that an object was committed.
"Adoption" means that the index accepts what is on the disks. That happens in a rebuild, and in a
reconciliation, which `larder verify --repair --adopt` starts.

These helpers are from support/converting.py:

    relayed_store()         starts a 2+1 store, with a relay before each volume server that can hold requests
    stop_at()               begins a key's conversion, and holds it at one step until release_all()
    stop_after_each_step()  stores locked versions, and holds one conversion at each step
    assert_nothing_lost()   finishes the conversions, destroys a disk, and checks every version and its lock
"""
from coded_recovery import put_back, save
from coding import content, files_of
from converting import PROVE, ConversionTest
from waiting import wait_for

DATA_FRAGMENTS, PARITY_FRAGMENTS = 2, 1  # This is the code of relayed_store().


class AdoptionTest(ConversionTest):
    def test_a_repair_and_a_reconciliation_interrupt_conversions(self):
        store = self.relayed_store()
        self.stop_after_each_step(store)

        # An ordinary repair trusts the index. --settle shortens its pause before it checks a problem again.
        store.run_larder("verify", "--repair", "--settle", "1ms")
        # A reconciliation trusts the disks, as if the index had just been restored.
        store.run_larder("verify", "--repair", "--adopt")

        self.release_all()
        self.assert_nothing_lost(store)

    def test_late_fragments_do_not_revive_a_deleted_key(self):
        store = self.relayed_store()
        self.expect(store.put("/deleted", content(1)), 201)

        # The conversion is held after it has written its fragments. The test keeps a copy of them.
        self.stop_at(store, PROVE, "/deleted")
        fragments = [file for file in files_of(store, "/deleted") if file.label != "replica"]
        self.assertEqual(len(fragments), DATA_FRAGMENTS + PARITY_FRAGMENTS)
        late_fragments = save(fragments)

        self.expect(store.delete("/deleted"), 204)
        self.release_all()
        wait_for("the deletion has left no trace", lambda: not store.record("/deleted"))

        # The fragments appear after the delete, and a rebuild finds them. The key stays deleted.
        self.lose_index(store)
        put_back(late_fragments)
        store.run_larder("rebuild", "--db", store.path("index"), "--subvolumes", "1",
                         "--volumes", ",".join(store.names()))
        store.start_master()
        self.expect(store.get("/deleted"), 404)
        wait_for("the fragments are removed", lambda: not files_of(store, "/deleted"))
