"""The console sends folders and selections as ZIP files, with the visitor's own permissions.

`self.user` is signed in as "reader", who may read only the bucket "team".
"""
import http.client
import io
import os
import pathlib
import tempfile
import time
import zipfile

from access import Secret, basic, file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch, file_path
from http11 import quote
from s3 import endpoint_of, with_endpoint
from sessions import policy, statement

ACCOUNTS = "root root-secret keys\nreader reader-secret read /team/\n"
SECRET = Secret().options
ROOT = basic("root:root-secret")
LARGE = os.urandom(1 << 20) * 24  # This is more than the sockets to the browser can hold.


def entries(body):
    """Returns the content of each file in a ZIP archive, by name."""
    with zipfile.ZipFile(io.BytesIO(body)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


class ZipTest(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        cls.s3.put("/team")

    def setUp(self):
        self.user = User(self.console, "reader", "reader-secret")

    def store_in_team(self, objects):
        for name, body in objects.items():
            self.expect(self.s3.put("/team/" + name, body), 200)

    def begin_download(self, prefix):
        """Requests a folder as a ZIP file, and returns the response, whose body is still unread."""
        connection = http.client.HTTPConnection("127.0.0.1", self.console.port, timeout=180)
        connection.request("GET", "/zip?prefix=" + quote(prefix), headers=self.user.cookie)
        response = self.enterContext(connection.getresponse())
        self.assertEqual(response.status, 200)
        return response

    def expect_aborted(self, response, reason):
        """The download must break off without being a valid ZIP file, and the log must match `reason`."""
        with self.assertRaises(http.client.IncompleteRead) as caught:
            response.read()
        self.assertRaises(zipfile.BadZipFile, entries, caught.exception.partial)
        self.assertRegex(self.console.log_text(), reason)

    def test_a_folder_and_a_selection(self):
        objects = {"é/a b+%41?": b"a", "é/empty": b"", "é/new/": b"", "é/sub/large": LARGE[:700000]}
        self.store_in_team({**objects, "é2": b"outside"})

        # A folder's archive has its objects, with their times.
        response = self.expect(self.user.get("/zip?prefix=/team/%C3%A9/"), 200)
        self.assertEqual(entries(response.body), objects)
        self.assertEqual(response.headers["content-disposition"], "attachment; filename*=UTF-8''%C3%A9.zip")
        stored = zipfile.ZipFile(io.BytesIO(response.body)).getinfo("é/empty").date_time
        self.assertAlmostEqual(time.mktime((*stored, 0, 0, -1)), time.time(), delta=4000)

        head = fetch("HEAD", self.user.url + "/zip?prefix=/team/%C3%A9/", headers=self.user.cookie)
        self.expect(head, 200)

        # A selection's archive has only what is selected.
        response = self.expect(self.user.post("/zip", prefix="/team/é/", object="empty", folder="sub/"), 200)
        self.assertEqual(list(entries(response.body)), ["é/empty", "é/sub/large"])

        # Missing and invalid sources are refused.
        self.expect(self.user.post("/zip", prefix="/team/é/", object="missing", folder="sub/"), 404)
        self.expect(self.user.get("/zip?prefix=/team/none/"), 404)
        self.expect(self.user.get("/zip?prefix=/team/x"), 400)  # A folder's name ends with a slash.
        self.expect(self.user.get("/zip?prefix=/admin/"), 400)

    def test_a_folder_of_several_pages_is_complete(self):
        # The master's listing of this folder takes more than one page.
        objects = {f"many/{number}": b"" for number in range(1005)}
        self.store_in_team(objects)
        self.assertEqual(entries(self.begin_download("/team/many/").read()), objects)

    def test_no_name_leaves_the_folder(self):
        """Every object is in the archive, under a name that has no "..", backslash or empty component."""
        objects = {"odd/" + name: name.encode() for name in ("../../a", "__/__/a", "/a", "..\\a", "full/")}
        self.store_in_team(objects)
        found = entries(self.begin_download("/team/odd/").read())
        self.assertCountEqual(found.values(), objects.values())
        for name in [*found, *entries(self.begin_download("/team/odd/../").read())]:
            self.assertRegex(name, r"^\w[\w~.]*(/\w[\w~.]*)+$")

    def extract(self, response, folder):
        """Extracts an archive on the disk, and returns the text of each file below one of its folders."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        zipfile.ZipFile(io.BytesIO(response.body)).extractall(directory)
        top = pathlib.Path(directory, folder)
        return {str(path.relative_to(top)): path.read_text() for path in top.rglob("*") if path.is_file()}

    def test_an_object_with_the_name_of_a_folder_gets_a_hash_before_its_name(self):
        names = "a", "a.txt", "a/b", "a/b/c", "d", "d.txt"
        self.store_in_team({"twins/" + name: name.encode() for name in names})
        # Each object has its own name as its content. "a" and "a/b" are also the names of folders.
        object_and_folder_a = {"e8b7be43~a": "a", "a/71beeff9~b": "a/b", "a/b/c": "a/b/c"}
        others = {"a.txt": "a.txt", "d": "d", "d.txt": "d.txt"}

        everything = self.user.get("/zip?prefix=/team/twins/")
        self.assertEqual(self.extract(everything, "twins"), object_and_folder_a | others)

        both_selected = self.user.post("/zip", prefix="/team/twins/", object="a", folder="a/")
        self.assertEqual(self.extract(both_selected, "twins"), object_and_folder_a)

        # The object keeps its name if the archive does not have the folder.
        object_selected = self.user.post("/zip", prefix="/team/twins/", object="a")
        self.assertEqual(self.extract(object_selected, "twins"), {"a": "a"})

    def test_a_lost_object_is_not_left_out(self):
        self.store_in_team({"lossy/a": b"a", "lossy/b": b"b"})
        # This removes the object's only replica, but the index still lists the object.
        os.unlink(self.cluster.volumes[0].dir + file_path("/team/lossy/b"))
        response = self.expect(self.user.get("/zip?prefix=/team/lossy/"), 502)
        self.assertIn("read /team/lossy/b", text_of(response))

    def test_a_forbidden_folder_or_selection_is_refused(self):
        self.expect(self.cluster.put("/private/a", "secret", **ROOT), 201)
        responses = {
            "a forbidden folder": self.user.get("/zip?prefix=/private/"),
            "the whole store": self.user.get("/zip?prefix=/"),
            "a forbidden selection": self.user.post("/zip", prefix="/private/", object="a"),
        }

        for name, response in responses.items():
            with self.subTest(name):
                self.expect(response, 403)
                self.assertIn("denied access", text_of(response))
                self.assertNotIn("content-disposition", response.headers)

    def test_a_download_needs_a_sign_in(self):
        self.expect(self.console.get("/zip?prefix=/team/"), 401)

    def test_a_forbidden_object_aborts_the_download(self):
        # An aborted download must not pass for a ZIP file, even if it contains complete inner archives.
        inner = io.BytesIO()
        with zipfile.ZipFile(inner, "w") as archive:
            archive.writestr("inner", LARGE[:20000])
        self.store_in_team({f"mixed/{number}.zip": inner.getvalue() for number in range(20)})
        self.store_in_team({"mixed/secret": b"secret"})
        deny = statement("s3:GetObject", "arn:aws:s3:::team/*/secret", "Deny", Principal={"AWS": "reader"})
        self.expect(self.s3.put("/team", policy(deny).encode(), policy=""), 204)

        response = self.begin_download("/team/mixed/")

        self.expect_aborted(response, "could not read /team/mixed/secret.*403")

    def test_a_download_skips_a_deleted_object_and_has_a_replaced_one(self):
        """The download stalls in the large first object, so the changes precede the console's other reads."""
        self.store_in_team({"busy/a": LARGE, "busy/deleted": b"old", "busy/replaced": b"old"})
        response = self.begin_download("/team/busy/")
        self.expect(self.s3.delete("/team/busy/deleted"), 204)
        self.store_in_team({"busy/replaced": b"longer"})
        self.assertTrue(entries(response.read()) == {"busy/a": LARGE, "busy/replaced": b"longer"})

    def test_a_download_that_the_browser_closes_does_no_harm(self):
        self.store_in_team({"closed/a": LARGE})

        self.begin_download("/team/closed/").close()

        response = self.begin_download("/team/closed/")
        self.assertTrue(entries(response.read()) == {"closed/a": LARGE})

    def test_signing_out_aborts_a_download(self):
        self.store_in_team({"leaving/a": LARGE, "leaving/b": b"longer"})
        response = self.begin_download("/team/leaving/")

        self.expect(self.user.post("/sign-out"), 303)
        self.expect_aborted(response, "the sign-in has ended")

    def test_a_master_that_dies_within_an_object_aborts_the_download(self):
        self.store_in_team({"cut/a": LARGE * 3})
        response = self.begin_download("/team/cut/")
        self.cluster.master.kill()
        self.addCleanup(self.cluster.start_master)
        self.expect_aborted(response, "could not read /team/cut/a")
