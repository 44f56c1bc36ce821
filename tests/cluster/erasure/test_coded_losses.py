"""A rebuild or a restore keeps what is left of an object that cannot be read."""

from coded_recovery import CODED, REPLICAS, Recovery, put_back, remove
from coding import files_of, labels_on_disks
from corruption import strip


class Rebuild(Recovery):
    def test_lost_objects_keep_their_records_and_files(self):
        c = self.begin()
        older = self.write("/few")
        self.write("/bare")
        backup = self.earlier_index()
        self.write("/few", "again")
        fragments, bare = self.encode("/few"), self.encode("/bare")
        c.master.stop()
        remove(files_of(c, "/few")[1:])
        put_back(older)
        strip(*[file.path for file in files_of(c, "/bare")])
        said = self.recover(backup, status=1)
        self.assertRegex(said, "lost objects +2 ")
        self.assertIn("/few: cannot be read, because too few", said)
        self.assertIn("/bare: cannot be read, because its fragments lack", said)
        c.larder("scrub", "--wait", "--patience", "1s")
        for key in self.values:
            self.expect(c.get(key), 503)
        self.assertEqual(labels_on_disks(c, "/few"), CODED[:1] + REPLICAS)
        self.assertEqual(labels_on_disks(c, "/bare"), CODED)
        self.assertRegex(self.check(1), "few +/few.*too few intact fragments")
        put_back(fragments[1:] + bare)
        self.recover(backup)
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True
