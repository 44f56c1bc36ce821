"""The console sends folders and selections as ZIP files, with the visitor's own permissions."""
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

    def store(self, objects):
        for name, body in objects.items():
            self.expect(self.s3.put("/team/" + name, body), 200)

    def begin(self, prefix):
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
        self.store({**objects, "é2": b"outside"})

        # A folder's archive has its objects, with their times.
        response = self.expect(self.user.get("/zip?prefix=/team/%C3%A9/"), 200)
        self.assertEqual(entries(response.body), objects)
        self.assertEqual(response.headers["content-disposition"], "attachment; filename*=UTF-8''%C3%A9.zip")
        stored = zipfile.ZipFile(io.BytesIO(response.body)).getinfo("é/empty").date_time
        self.assertAlmostEqual(time.mktime((*stored, 0, 0, -1)), time.time(), delta=4000)
        self.expect(fetch("HEAD", self.user.url + "/zip?prefix=/team/%C3%A9/", headers=self.user.cookie), 200)

        # A selection's archive has only what is selected.
        response = self.expect(self.user.post("/zip", prefix="/team/é/", object="empty", folder="sub/"), 200)
        self.assertEqual(list(entries(response.body)), ["é/empty", "é/sub/large"])

        # Missing and invalid sources are refused.
        self.expect(self.user.post("/zip", prefix="/team/é/", object="missing", folder="sub/"), 404)
        for prefix, status in ("/team/none/", 404), ("/team/x", 400), ("/admin/", 400):
            self.expect(self.user.get("/zip?prefix=" + prefix), status)

    def test_a_folder_of_several_pages(self):
        # The master's listing of this folder takes more than one page.
        objects = {f"many/{number}": b"" for number in range(1005)}
        self.store(objects)
        self.assertEqual(entries(self.begin("/team/many/").read()), objects)

    def test_no_name_leaves_the_folder(self):
        """Every object is in the archive, under a name that has no "..", backslash or empty component."""
        objects = {"odd/" + name: name.encode() for name in ("../../a", "__/__/a", "/a", "..\\a", "full/")}
        self.store(objects)
        found = entries(self.begin("/team/odd/").read())
        self.assertCountEqual(found.values(), objects.values())
        for name in [*found, *entries(self.begin("/team/odd/../").read())]:
            self.assertRegex(name, r"^\w[\w~.]*(/\w[\w~.]*)+$")

    def test_an_object_beside_a_folder_of_the_same_name(self):
        names = "a", "a.txt", "a/b", "a/b/c", "d", "d.txt"
        self.store({"twins/" + name: name.encode() for name in names})

        # An object that has a folder's name gets a hash before its name, if the archive has both.
        both = {"e8b7be43~a": "a", "a/71beeff9~b": "a/b", "a/b/c": "a/b/c"}
        others = {name: name for name in ("a.txt", "d", "d.txt")}
        for response, expected in (
                (self.user.get("/zip?prefix=/team/twins/"), both | others),
                (self.user.post("/zip", prefix="/team/twins/", object="a", folder="a/"), both),
                (self.user.post("/zip", prefix="/team/twins/", object="a"), {"a": "a"})):
            top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "twins")
            zipfile.ZipFile(io.BytesIO(response.body)).extractall(top.parent)
            self.assertEqual({str(path.relative_to(top)): path.read_text()
                              for path in top.rglob("*") if path.is_file()}, expected)

    def test_a_lost_object_is_not_left_out(self):
        self.store({"lossy/a": b"a", "lossy/b": b"b"})
        # This removes the object's only replica, but the index still lists the object.
        os.unlink(self.cluster.volumes[0].dir + file_path("/team/lossy/b"))
        response = self.expect(self.user.get("/zip?prefix=/team/lossy/"), 502)
        self.assertIn("read /team/lossy/b", text_of(response))

    def test_the_visitors_permissions_apply_to_every_object(self):
        self.expect(self.cluster.put("/private/a", "secret", **ROOT), 201)
        for response in (self.user.get("/zip?prefix=/private/"), self.user.get("/zip?prefix=/"),
                         self.user.post("/zip", prefix="/private/", object="a")):
            self.assertIn("denied access", text_of(self.expect(response, 502)))
            self.assertNotIn("content-disposition", response.headers)
        self.expect(self.console.get("/zip?prefix=/team/"), 401)

        # An aborted download must not pass for a ZIP file, even if it contains complete inner archives.
        inner = io.BytesIO()
        with zipfile.ZipFile(inner, "w") as archive:
            archive.writestr("inner", LARGE[:20000])
        self.store({f"mixed/{number}.zip": inner.getvalue() for number in range(20)})
        self.store({"mixed/secret": b"secret"})
        deny = statement("s3:GetObject", "arn:aws:s3:::team/*/secret", "Deny", Principal={"AWS": "reader"})
        self.expect(self.s3.put("/team", policy(deny).encode(), policy=""), 204)
        self.expect_aborted(self.begin("/team/mixed/"), "could not read /team/mixed/secret.*403")

    def test_changes_during_a_download(self):
        """The download stalls in the large first object, so the changes precede the console's other reads."""
        self.store({"busy/a": LARGE, "busy/deleted": b"old", "busy/replaced": b"old"})
        response = self.begin("/team/busy/")
        self.expect(self.s3.delete("/team/busy/deleted"), 204)
        self.store({"busy/replaced": b"longer"})
        self.assertTrue(entries(response.read()) == {"busy/a": LARGE, "busy/replaced": b"longer"})

        # A download that the browser closes does no harm, and signing out aborts one.
        self.begin("/team/busy/").close()
        response = self.begin("/team/busy/")
        self.expect(self.user.post("/sign-out"), 303)
        self.expect_aborted(response, "the sign-in has ended")

    def test_the_master_fails_within_an_object(self):
        self.store({"cut/a": LARGE * 3})
        response = self.begin("/team/cut/")
        self.cluster.master.kill()
        self.addCleanup(self.cluster.start_master)
        self.expect_aborted(response, "could not read /team/cut/a")
