"""The procedures of larder-erasure(7) work as written."""
import os
import pathlib
import shutil
import types

import procedures
from coding import CodedTest, content, labels_of, wait_labels
from failover import status
from namespaces import ip
from snapshots import SnapshotTest
from timing import real_timeouts

PAGE = "tools/manual/larder-erasure.7.md"
CAT = "Recover an object with cat"


class Page(CodedTest):
    def test_turn_it_on_and_recover_an_object_with_cat(self):
        if not shutil.which("getfattr"):
            self.skipTest("getfattr is not installed")
        c, key = self.coded_store("4+2", "--overwrite"), "/photos/??? a.jpg"
        for value in b"replaced", content(key):
            self.expect(c.put(key, value), 201, 204)
        already_set = {"larder config set erasure 4+2": lambda: None}
        self.assertIn("4+2", procedures.run(c, PAGE, "Turn it on", instead=already_set))
        wait_labels(c, key, labels_of("4+2"))
        c.master.stop()
        first, = pathlib.Path(c.dir).glob("*/??/??/*.1of4+2")
        shell = types.SimpleNamespace(dir=c.path("empty"), url=c.url)
        os.mkdir(shell.dir)
        fill = {"DIRS": [volume.dir for volume in c.volumes], "KEY": key, "NAME": first.stem}
        procedures.assert_shown(PAGE, CAT, procedures.run(shell, PAGE, CAT, fill))
        self.assertTrue(pathlib.Path(shell.dir, "object").read_bytes() == content(key))

        first.write_bytes(b"corrupt")
        with self.assertRaisesRegex(AssertionError, "object: FAILED"):
            procedures.run(shell, PAGE, CAT, fill)


@real_timeouts
class Takeover(SnapshotTest):
    def test_fragments_come_back_from_the_volumes_that_were_set_aside(self):
        first, second, third = machines = self.new_hosts(3)
        first.options += ["--erasure", "2+1"]
        for machine in machines:
            machine.more["master"] = ["--grace=0", "--erasure-pause=1s"]
        self.start_cluster(*machines)
        coded = self.fill(first, {"/large": content(1)})
        third.until("only fragments are left", lambda: status(third)["erasure"]["coded_keys"]
                    and not any(machine.holds("a", coded) for machine in machines))

        lost = first.host, second.host
        ip([f"route add blackhole {host}" for host in lost], third.prefix)
        third.stop()
        third.launch("a", "--sole-master")
        third.until("the survivor's master runs", lambda: status(third).get("restored"))
        verify = "verify", "--repair", "--without", ",".join(host + ":3001" for host in lost)
        third.until("the index is reconciled",
                    lambda: third.larder(*verify, status=None) and not status(third)["restored"])
        self.write_apart(first)
        ip([f"route del blackhole {host}" for host in lost], third.prefix)
        self.await_returned(first, second)
        self.await_cluster(*machines)
        old = [f"{path}/" for machine in (first, second) for path in machine.top.glob("a/volume.old-*")]
        self.assertEqual(len(old), 2)
        self.expect(third.request("GET", "/large"), 503)
        # The machines advise keeping those directories until these commands succeed.
        third.larder("repair", "--wait", "--patience", "2s", status=1)
        third.larder("verify", "--settle", "1ms", status=1)

        self.assertIn("Recovered", third.larder("recover", old[0], status=None))
        self.assert_readable(third, coded)
        third.until("the store is intact", lambda: "all is well" in third.larder(
            "verify", "--deep", status=None))
