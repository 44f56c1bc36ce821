"""Tests that the procedures of larder-erasure(7) work as written.

procedures.run() runs the commands of a section of that page. `fill` has the values of its placeholders, and
`instead` replaces commands. In a takeover, one machine becomes the sole master. If the other machines return,
they set their volumes aside as volume.old-*.
"""
import os
import pathlib
import shutil
import types

import procedures
from coding import CodedTest, content, labels_of, wait_labels
from command_runner import ANY
from failover import status
from namespaces import ip
from snapshots import SnapshotTest
from timing import real_timeouts
from waiting import wait_for

PAGE = "tools/manual/larder-erasure.7.md"
CAT = "Recover an object with cat"


class Page(CodedTest):
    def test_turn_it_on_and_recover_an_object_with_cat(self):
        if not shutil.which("getfattr"):
            self.skipTest("getfattr is not installed")
        store = self.coded_store("4+2", "--overwrite")
        key = "/photos/??? a.jpg"
        self.expect(store.put(key, b"replaced"), 201, 204)  # The procedure must cope with an overwritten key.
        self.expect(store.put(key, content(key)), 201, 204)

        # The first procedure converts the object. The store has the code already, so that step is skipped.
        already_set = {"larder config set erasure 4+2": lambda: None}
        output = procedures.run(store, PAGE, "Turn it on", instead=already_set)
        self.assertIn("4+2", output)
        wait_labels(store, key, labels_of("4+2"))

        # The second procedure joins the fragments without larder, in an empty directory.
        store.master.stop()
        (first_fragment,) = pathlib.Path(store.dir).glob("*/??/??/*.1of4+2")
        shell = types.SimpleNamespace(dir=store.path("empty"), url=store.url)  # It stands for a cluster.
        os.mkdir(shell.dir)
        fill = {"DIRS": [volume.dir for volume in store.volumes], "KEY": key, "NAME": first_fragment.stem}
        output = procedures.run(shell, PAGE, CAT, fill)
        procedures.assert_shown(PAGE, CAT, output)
        self.assertTrue(pathlib.Path(shell.dir, "object").read_bytes() == content(key))

        # That procedure notices a corrupt fragment.
        first_fragment.write_bytes(b"corrupt")
        with self.assertRaisesRegex(AssertionError, "object: FAILED"):
            procedures.run(shell, PAGE, CAT, fill)


@real_timeouts
class Takeover(SnapshotTest):
    def test_fragments_come_back_from_the_volumes_that_were_set_aside(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        first.options += ["--erasure", "2+1"]
        for machine in machines:
            machine.more["master"] = ["--grace=0", "--erasure-pause=1s"]
        self.start_cluster(*machines)
        coded = self.fill(first, {"/large": content(1)})

        # holds() returns the keys of which the machine's disk "a" has a replica.
        def has_only_fragments():
            is_coded = status(third)["erasure"]["coded_keys"]
            return is_coded and not any(machine.holds("a", coded) for machine in machines)
        wait_for("only fragments are left", has_only_fragments, every=0.1, ignoring=OSError)

        # The third machine is cut off, and takes over with its single fragment.
        lost = first.host, second.host
        ip([f"route add blackhole {host}" for host in lost], third.prefix)
        third.stop()
        third.launch("a", "--sole-master")

        # The status has "restored" until `verify --repair` has checked the index against the disks.
        wait_for("the survivor's master runs",
                 lambda: status(third).get("restored"), every=0.1, ignoring=OSError)

        def reconcile():
            without = ",".join(host + ":3001" for host in lost)
            third.run_larder("verify", "--repair", "--without", without, exit_status=ANY)
            return not status(third)["restored"]
        wait_for("the index is reconciled", reconcile, every=0.1, ignoring=OSError)

        # The other machines return and set their volumes aside, so the object stays unreadable.
        self.write_apart(first)  # The two other machines accept writes meanwhile.
        ip([f"route del blackhole {host}" for host in lost], third.prefix)
        self.await_returned(first, second)
        self.await_cluster(*machines)
        set_aside = [*first.top.glob("a/volume.old-*"), *second.top.glob("a/volume.old-*")]
        self.assertEqual(len(set_aside), 2)
        self.expect(third.request("GET", "/large"), 503)

        # The machines advise keeping those directories until these commands succeed.
        third.run_larder("repair", "--wait", "--patience", "2s", exit_status=1)
        third.run_larder("verify", "--settle", "1ms", exit_status=1)

        # One of those directories has the second fragment that the object needs.
        recovery = third.run_larder("recover", f"{set_aside[0]}/", exit_status=ANY)
        self.assertIn("Recovered", recovery.stdout)
        self.assert_readable(third, coded)
        wait_for("the store is intact",
                 lambda: "all is well" in third.run_larder("verify", "--deep", exit_status=ANY).stdout,
                 every=0.1, ignoring=OSError)
