"""A rebuild or a restore leaves out volumes that have fragments, and that return later."""

from coded_recovery import CODED, Recovery
from coding import files_of, wait_labels
from healing import wait_state


class Rebuild(Recovery):
    def test_a_skipped_volume_has_a_fragment_of_a_deleted_key(self):
        c = self.begin(volumes=4)
        self.write("/kept")
        self.write("/deleted")
        backup = self.earlier_index()
        self.encode("/kept", "/deleted")

        # The volume misses the delete, and the recovery leaves it out.
        skipped = files_of(c, "/deleted")[0].volume
        skipped.stop()
        wait_state(c, skipped, "down")
        self.expect(c.delete("/deleted"), 204)
        self.recover(backup, skipped)

        # When it returns, only the deleted key's fragment is removed.
        self.start_volumes(c, [skipped])
        c.wait_idle()
        self.assertEqual(files_of(c, "/deleted"), [])
        self.reads(c, "/kept", self.values["/kept"])

    def test_skipped_volumes_bring_the_lacking_fragments_back(self):
        c = self.begin()
        self.write("/key")
        backup = self.earlier_index()
        self.encode("/key")
        for volume in c.volumes[1:]:
            volume.stop()
        self.assertRegex(self.recover(backup, *c.volumes[1:], status=1), "lost objects +1 ")
        self.start_volumes(c, c.volumes[1:])
        c.larder("scrub", "--wait", "--patience", "1s")
        wait_labels(c, "/key", CODED)
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True
