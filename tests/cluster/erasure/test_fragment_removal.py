"""No file is removed unless a complete form remains, and no file remains that nothing needs."""
import os
import pathlib
import shutil

from coding import CodedTest, content, convert, files_of, labels_in_record, labels_of, wait_labels
from harness import start_together
from healing import wait_state
from layout import md5
from tool_cases import ToolTest
from waiting import wait_for

FRAGMENTS = labels_of("2+1")


def copy_to(file, directory):
    """Copies a file and its attributes to the same path below another directory."""
    path = os.path.join(directory, os.path.relpath(file.path, file.volume.dir))
    os.makedirs(os.path.dirname(path), exist_ok=True)
    return shutil.copy2(file.path, path)


class FragmentRemoval(CodedTest, ToolTest):
    def save_index(self, c):
        c.master.pause()
        shutil.copytree(c.path("index"), c.path("older"))
        self.owners = {path: path.read_bytes() for path in pathlib.Path(c.dir).glob("volume*/.larder/owner")}
        c.master.resume()

    def put_index_back(self, c):
        """The owner files go back too, so that the master does not notice."""
        c.master.kill()
        c.client.close()
        shutil.rmtree(c.path("index"))
        os.rename(c.path("older"), c.path("index"))
        for volume in c.volumes:
            volume.stop()
        for path, text in self.owners.items():
            path.write_bytes(text)
        start_together(c.volumes)
        c.start_master()

    def scrub(self, c):
        c.catch_up()
        c.larder("scrub", "--wait")

    def test_an_index_from_before_the_conversion_gets_the_fragments_back(self):
        c = self.coded_store("2+1", "--orphan-after", "1ms")
        values = {key: content(key) for key in ("/plain", "/???/a name that minikeyvalue splits")}
        for key, value in values.items():
            self.expect(c.put(key, value), 201)
        self.save_index(c)
        for key in values:
            convert(c, key, "2+1")
            wait_labels(c, key, FRAGMENTS)

        # The older index lists replicas that no longer exist.
        self.put_index_back(c)
        self.assertEqual(labels_in_record(c, "/plain"), ["replica"] * 3)

        # The scrub adopts the fragments instead of removing them as orphans.
        self.scrub(c)
        for key, value in values.items():
            wait_labels(c, key, FRAGMENTS)
            self.reads(c, key, value)
        self.verify(c)

    def test_an_index_without_the_md5_gets_that_back_too(self):
        c = self.coded_store("2+1", "--orphan-after", "1ms")
        key, value = self.bucket + "/late", content(1, 9 << 20)
        self.expect(c.put(key, value, Content_Type="image/png"), 201)
        self.save_index(c)  # The MD5 is computed a second later.
        convert(c, key, "2+1")
        wait_labels(c, key, FRAGMENTS)
        self.put_index_back(c)
        self.scrub(c)
        wait_labels(c, key, FRAGMENTS)
        self.reads(c, key, value)
        headers = self.ok(self.s3.get(key)).headers
        self.assertEqual((headers["etag"], headers["content-type"]), ('"%s"' % md5(value), "image/png"))
        self.verify(c)

    def test_fragments_that_were_copied_by_hand_into_one_volume(self):
        c = self.coded_store("4+2")
        value = self.put_coded(c, "/lost")
        for key in "/deleted", "/replaced":
            self.put_coded(c, key)
        lost = files_of(c, "/lost")
        for file in lost[2:5] + files_of(c, "/deleted") + files_of(c, "/replaced"):
            copy_to(file, c.path("saved"))
        for key in "/deleted", "/replaced":
            self.soon(lambda key=key: c.delete(key), 204)
        c.wait_idle()
        self.expect(c.put("/replaced", content("new")), 201)
        for file in lost[:5] + files_of(c, "/replaced"):
            os.remove(file.path)
        self.scrub(c)
        self.expect(c.get("/lost"), 503)
        self.assertEqual(labels_in_record(c, "/lost"), labels_of("4+2"))

        shutil.copytree(c.path("saved"), lost[5].volume.dir, dirs_exist_ok=True)
        self.scrub(c)
        self.reads(c, "/lost", value)
        wait_for("each fragment is back on its volume", lambda: files_of(c, "/lost") == lost)
        self.expect(c.get("/deleted"), 404)
        self.expect(c.get("/replaced"), 503)

    def test_a_record_with_two_forms_keeps_the_better_one(self):
        c = self.coded_store("2+2", "--orphan-after", "1ms")
        cases = {"/fragments": (1, labels_of("2+2")), "/replicas": (3, ["replica"] * 3)}
        for key, (losses, _) in cases.items():
            self.expect(c.put(key, content(key)), 201)
            replica = files_of(c, key)[0]
            saved = copy_to(replica, c.path("saved"))
            convert(c, key, "2+2")
            wait_labels(c, key, labels_of("2+2"))
            for file in files_of(c, key)[:losses]:
                os.remove(file.path)
            shutil.copy2(saved, replica.path)

        # The fragments win if enough of them are left. Otherwise, the replica that returned wins.
        self.scrub(c)
        for key, (_, labels) in cases.items():
            wait_labels(c, key, labels)
            self.reads(c, key, content(key))
        self.verify(c)

    def test_deleted_and_replaced_objects_leave_no_file(self):
        c = self.coded_store("2+1", "--overwrite")
        before = c.all_files()
        for key in "/deleted", "/replaced":
            self.put_coded(c, key)
        c.volumes[0].kill()
        wait_state(c, c.volumes[0], "down")
        self.soon(lambda: c.delete("/deleted"), 204)
        self.soon(lambda: c.put("/replaced", "small"), 201, 204)
        c.volumes[0].start()
        wait_labels(c, "/replaced", ["replica"] * 3)
        self.soon(lambda: c.delete("/replaced"), 204)
        c.wait_idle()
        self.assertEqual(c.all_files(), before)
