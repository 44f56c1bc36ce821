"""Ranges, renames and times in the console, and the page that follows a sign-in.

A rename copies each object, and then deletes the original. The console responds with 303 when it has
finished, with 200 and a form if another round must follow, and with 409 if the new name is taken.
"""
import html
import os
import re
import time
from unittest import mock

from access import file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch
from http11 import quote
from http_relay import HttpRelay
from s3 import endpoint_of, texts, with_endpoint

ACCOUNTS = "root root-secret admin\nteam team-secret read,write /team/\nreader reader-secret read /team/\n"


def action_of(page):
    """Returns the path to which a page's form is sent, to confirm or continue a rename."""
    return html.unescape(re.search(r"action='(/rename[^']*)'", page.body.decode())[1])


class TeamCase(ClusterTest):
    """`user` has signed in to the console, and may write to the test's own `folder`."""

    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.user = User(self.console, "team", "team-secret")
        self.s3 = endpoint_of(self.cluster.master, account=("root", "root-secret"))
        self.s3.put("/team")
        self.folder = f"/team/{self._testMethodName}/"

    def put(self, objects, headers=None):
        for name, body in objects.items():
            self.expect(self.s3.put(self.folder + name, body, headers), 200)

    def contents(self):
        prefix = self.folder.removeprefix("/team/")
        keys = texts(self.s3.get("/team", prefix=prefix), "Contents/Key")
        return {key.removeprefix(prefix): self.s3.get("/team/" + key).body for key in keys}


class PageTest(TeamCase):
    def download(self, headers):
        return fetch("GET", f"{self.console.url}/download?key={self.folder}a", None,
                     self.user.cookie | headers)

    def test_one_range_is_served_and_anything_else_gets_the_whole_object(self):
        self.put({"a": b"012345"})

        def assert_range(wanted, status, content_range, body):
            response = self.expect(self.download({"Range": "bytes=" + wanted}), status)
            self.assertEqual(response.headers.get("content-range"), content_range)
            self.assertEqual(response.body, body)

        assert_range("2-", status=206, content_range="bytes 2-5/6", body=b"2345")
        assert_range("0-", status=206, content_range="bytes 0-5/6", body=b"012345")
        assert_range("-1", status=206, content_range="bytes 5-5/6", body=b"5")
        assert_range("6-", status=416, content_range="bytes */6", body=b"")
        assert_range("0-1,3-4", status=200, content_range=None, body=b"012345")
        assert_range("x", status=200, content_range=None, body=b"012345")

    def test_a_range_never_continues_another_version(self):
        self.put({"a": b"old"}, headers={"Content-Type": "video/mp4"})
        etag = self.download({}).headers["etag"]
        page = self.user.get(f"/object?key={self.folder}a").body.decode()
        video_url = html.unescape(re.search(r"<video[^>]* src='([^']*)'", page)[1])
        self.assertEqual(self.download({"Range": "bytes=1-", "If-Range": etag}).body, b"ld")
        self.assertEqual(self.user.get(video_url).body, b"old")

        self.put({"a": b"new"}, headers={"Content-Type": "video/mp4"})

        # A resumed download starts again or fails, and the video on the old page fails.
        self.assertEqual(self.download({"Range": "bytes=1-", "If-Range": etag}).body, b"new")
        self.expect(self.download({"Range": "bytes=1-", "If-Match": etag}), 412)
        self.expect(self.user.get(video_url), 412)

    def test_a_missing_object_leads_to_its_folder(self):
        page = self.expect(self.user.get(f"/object?key={self.folder}absent"), 404)

        self.assertIn("There is no object with this name", text_of(page))
        self.assertIn(f"/keys?prefix={self.folder}'", page.body.decode())

    def test_times_have_their_zone(self):
        self.put({"a": b"x"})
        # In the variable TZ, an offset has the opposite sign.
        for zone, shown in ("UTC0", "UTC"), ("IST-5:30", "+05:30"), ("NST3:30", "-03:30"):
            with mock.patch.dict(os.environ, TZ=zone), Console(self.cluster, "--login") as console:
                page = User(console, "team", "team-secret").get("/keys?prefix=" + self.folder)
            self.assertIn(f" {shown}</time>", page.body.decode())

    def sign_in(self, secret, page):
        return User(self.console).post("/sign-in", next=page, **{"access-key": "team", "secret-key": secret})

    def test_a_sign_in_returns_to_the_requested_page(self):
        def next_page_of(form):
            return html.unescape(re.search(r"name=next value='([^']*)'", form.body.decode())[1])

        search = "/keys?prefix=/team/%C3%A9'/&filter=a"
        shown_by_requested = {search: search, "/download?key=/team/a": "/object?key=/team/a"}
        for requested, shown in shown_by_requested.items():
            first_form = self.console.get(requested)
            # The page is remembered even after a failed attempt.
            second_form = self.sign_in("wrong", page=next_page_of(first_form))
            success = self.sign_in("team-secret", page=next_page_of(second_form))
            self.assertEqual(success.headers["location"], shown)

    def test_a_sign_in_never_leads_to_another_site(self):
        for page in ("//other.test", "/\\other.test", "https://other.test", "/\t/other.test",
                     "/a/..//other.test", "/keys?\r\nA: b", "/oauth_callback?begin", "/keys?" + "x" * 5000):
            self.assertEqual(self.sign_in("team-secret", page).headers["location"], "/keys")


class RenameTest(TeamCase):
    def rename(self, old, new, user=None):
        """Renames an object of the test's folder, or a subfolder if `old` ends with a slash."""
        kind = "prefix" if old.endswith("/") else "key"
        user = user or self.user
        return user.post(f"/rename?{kind}={quote(self.folder + old)}", name=new)

    def finish(self, response):
        """Continues a rename until its last round, and returns the last response."""
        while response.status == 200:
            response = self.user.post(action_of(response))
        return response

    def user_with_interruption(self, before_first, action):
        """Returns a user of another console. That console's first request with the method `before_first`
        reaches the master only after action() has run."""
        pending = [action]

        def act_once(request):
            if request.method == before_first and pending:
                pending.clear()
                action()

        relay = self.enterContext(HttpRelay(self.cluster.master.address, before=act_once))
        console = self.enterContext(Console(self.cluster, "--login", "-m", relay.address))
        return User(console, "team", "team-secret")

    def test_headers_and_tags_move(self):
        self.put({"a +%41": b"x"},
                 {"Content-Type": "text/csv", "x-amz-meta-by": "ann", "x-amz-tagging": "k=v"})
        self.expect(self.rename("a +%41", " é?&%42 "), 303)

        self.assertEqual(self.contents(), {"é?&%42": b"x"})
        headers = self.s3.get(self.folder + "é?&%42").headers
        self.assertEqual(headers["content-type"], "text/csv")
        self.assertEqual(headers["x-amz-meta-by"], "ann")
        self.assertEqual(headers["x-amz-tagging-count"], "1")

    def test_a_multipart_object_keeps_its_content(self):
        key = self.folder + "a"
        upload, = texts(self.s3.post(key, b"", uploads=""), "UploadId")
        parts = [bytes(5 << 20), b"end"]
        for number, part in enumerate(parts, 1):
            self.expect(self.s3.put(key, part, uploadId=upload, partNumber=number), 200)
        self.expect(self.s3.complete(key, upload, parts), 200)

        self.expect(self.rename("a", "b"), 303)
        self.assertTrue(self.contents() == {"b": b"".join(parts)})

    def test_refusals_change_nothing(self):
        self.put({"a": b"x", "d/a": b"x"})

        invalid_renames = {"an empty name": ("a", ""),
                           "only dots": ("a", ".."),
                           "the same name": ("a", "a"),
                           "a last slash": ("a", "b/"),
                           "too long": ("a", "n" * 1023),
                           "a folder onto itself": ("d/", "d/"),
                           "a folder into itself": ("d/", "d/e")}
        for case, (old, new) in invalid_renames.items():
            with self.subTest(case):
                self.expect(self.rename(old, new), 400)
        self.assertIn("A folder has this name", text_of(self.rename("a", "d")))

        # Neither the whole store, nor a bucket, nor something that does not exist can be renamed.
        for prefix in "/", "/team/":
            self.expect(self.user.post("/rename", prefix=prefix, name="b"), 400)
        for old in "absent", "absent/":
            self.expect(self.rename(old, "b"), 404)

        reader = User(self.console, "reader", "reader-secret")
        self.assertIn("denied access", text_of(self.rename("a", "b", user=reader)))

        self.assertEqual(self.contents(), {"a": b"x", "d/a": b"x"})

    def test_consent_covers_only_the_object_in_question(self):
        self.put({"a": b"a", "b": b"b"})
        question = self.expect(self.rename("a", "b"), 409)

        # The user agrees to replace "b", but "b" has changed meanwhile, so the console asks again.
        self.put({"b": b"newer"})
        question = self.expect(self.user.post(action_of(question)), 409)
        self.assertEqual(self.contents(), {"a": b"a", "b": b"newer"})

        self.expect(self.user.post(action_of(question)), 303)
        self.assertEqual(self.contents(), {"b": b"a"})

    def test_a_destination_that_appears_during_the_rename_is_kept(self):
        self.put({"a": b"a"})
        user = self.user_with_interruption(before_first="PUT", action=lambda: self.put({"b": b"theirs"}))

        self.expect(self.rename("a", "b", user=user), 409)
        self.assertEqual(self.contents(), {"a": b"a", "b": b"theirs"})

    def test_a_source_that_is_replaced_during_the_rename_is_kept(self):
        self.put({"a": b"a"})
        user = self.user_with_interruption(before_first="DELETE", action=lambda: self.put({"a": b"theirs"}))

        self.assertIn("another client has changed it", text_of(self.rename("a", "b", user=user)))
        self.assertEqual(self.contents(), {"a": b"theirs", "b": b"a"})

    def test_a_folder_takes_several_rounds(self):
        self.put({"d/": b"", "d/%41 +é": b"1", "d/sub/../b": b"2", "d2": b"3"})
        # A round ends after three seconds.
        self.user = self.user_with_interruption(before_first="PUT", action=lambda: time.sleep(3.1))

        progress = self.expect(self.rename("d/", "e"), 200)
        self.expect(self.finish(progress), 303)
        self.assertEqual(self.contents(), {"e/": b"", "e/%41 +é": b"1", "e/sub/../b": b"2", "d2": b"3"})

    def test_a_merge_replaces_nothing(self):
        objects = {"d/": b"", "d/a": b"1", "d/b": b"2", "e/": b"", "e/a": b"3"}
        self.put(objects)
        question = self.expect(self.rename("d/", "e"), 409)
        self.assertEqual(self.contents(), objects)

        # The user agrees to the merge. "d/a" stays, because "e/a" exists.
        first_round = self.user.post(action_of(question))
        result = text_of(self.finish(first_round))
        self.assertIn("1 stayed", result)
        self.assertIn("new name is taken", result)
        self.assertEqual(self.contents(), {"d/a": b"1", "e/": b"", "e/a": b"3", "e/b": b"2"})
