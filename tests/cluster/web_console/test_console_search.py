"""The console's search leads to its results and back.

A long search says what it covers, misses no name, and leaves threads for other pages. A page with
"data-refresh=0" does not reload automatically.
"""
import html
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from console import Console
from console_user import User, text_of
from harness import ClusterTest
from listing_master import ListingMaster
from s3 import endpoint_of, with_endpoint

SEARCH = "/keys?prefix=/b/&subfolders=1&sort=-size"
SCAN_SECONDS = 5  # The console ends a page of results after this time.
SCANS_MAX = 4  # It runs only so many long searches at once.


def url_in(page, pattern):
    """Returns the URL in the attribute whose name `pattern` ends with."""
    return html.unescape(re.search(pattern + "='([^']*)'", page.body.decode())[1])


class ResultsTest(ClusterTest):
    OPTIONS = with_endpoint(volumes=1, subvolumes=1)

    def setUp(self):
        self.user = User(self.enterContext(Console(self.cluster)))

    def test_deleting_a_row_returns_to_the_search(self):
        self.expect(self.cluster.put("/rows/2026/a&b.pdf", "text"), 201)
        search = "/keys?prefix=/rows/&filter=a%26b&subfolders=1&sort=-size"
        results = self.user.get(search)

        # The row's link leads to a question. Both canceling and confirming return to the search.
        question = self.user.get(url_in(results, "class=delete href"))
        cancel_url = url_in(question, "class=buttons .*<a href")
        self.assertEqual(cancel_url, search)

        confirm_url = url_in(question, "class=buttons method=post action")
        deletion = self.user.post(confirm_url)
        self.assertEqual(deletion.headers["location"], search + "&done=delete")

    def test_an_invalid_way_back_is_ignored(self):
        """The field "back" names the search to return to, and "deleted=0" confirms the deletion."""
        for back in "elsewhere", "?prefix=a\r\nb":
            response = self.user.post("/delete-selected", prefix="/rows/", object="gone", deleted=0,
                                      back=back)
            self.assertEqual(response.headers["location"], "/keys?prefix=/rows/&done=delete")

    def test_a_search_without_a_match_suggests_a_wider_one(self):
        self.assertIn("tick Include subfolders", text_of(self.user.get("/keys?prefix=/b/&filter=q1")))
        self.assertIn("try *q1*", text_of(self.user.get("/keys?prefix=/b/&filter=q1*&subfolders=1")))
        self.assertNotIn("try *", text_of(self.user.get("/keys?prefix=/b/&filter=*q1&subfolders=1")))

    def test_the_buckets_of_the_results_decide_whether_a_deletion_is_final(self):
        for bucket in "/kept", "/plain":
            self.expect(endpoint_of(self.cluster.master).put(bucket), 200)
        self.cluster.run_larder("bucket", "kept", "--versioning", "on")

        def question_for(first, second):
            """One key is in the query and one in the body, because post() cannot send a field twice."""
            return text_of(self.user.post("/delete-selected?prefix=/&object=" + first, object=second))

        self.assertIn("You can undo this", question_for("kept/a", "kept/b"))
        self.assertIn("cannot be undone.", question_for("plain/a", "plain/b"))
        self.assertIn("unless the bucket keeps versions", question_for("plain/a", "kept/b"))


class LongSearchTest(ClusterTest):
    """A mock master lists /b/0000 to /b/1299, in order of growing size, and the console asks for 1,000 at a
    time. The mock calls `before_page` with each page's start, which is empty for the first page. That
    function may delay the page, or return its HTTP status."""

    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def setUp(self):
        self.master = ListingMaster(self, 1300)
        self.console = self.enterContext(Console(self.cluster, "-m", self.master.url))

    def test_the_pages_of_a_slow_search_have_every_name_once(self):
        remaining_delays = [SCAN_SECONDS + 0.1]

        def delay_only_the_first_request(start):
            if remaining_delays:
                time.sleep(remaining_delays.pop())

        self.master.before_page = delay_only_the_first_request

        pages = [self.console.get(SEARCH)]
        while link := re.search(r"rel=next href='([^']*)'", pages[-1].body.decode()):
            self.assertIn("subfolders=1", link[1])
            pages.append(self.console.get(link[1].replace("&amp;", "&")))

        # The first page of results ends after the master's first 1,000 names. Each page is sorted by itself.
        names = []
        for page in pages:
            names += map(int, re.findall(rb"<tr id='key:/b/(\d+)", page.body))
        self.assertEqual(names, [*reversed(range(1000)), *reversed(range(1000, 1300))])
        self.assertIn("covers only 1,000 names before 1000.", text_of(pages[0]))
        self.assertIn("covers only 300 names from 1000 on.", text_of(pages[-1]))
        self.assertIn(b"data-refresh=0", pages[0].body)

    def test_a_failed_search_shows_no_rows_and_is_not_repeated(self):
        def fail_second_page(start):
            return 500 if start else 200

        self.master.before_page = fail_second_page

        # The last round shows that failed searches do not count towards the limit.
        for _ in range(SCANS_MAX + 1):
            page = self.expect(self.console.get(SEARCH), 502)
            self.assertNotIn(b"<tr", page.body)
            self.assertIn(b"data-refresh=0", page.body)

    def test_concurrent_searches_are_limited(self):
        arrived = threading.Semaphore(0)
        released = threading.Event()

        def hold_second_page(start):
            if start:
                arrived.release()
                released.wait(timeout=60)

        self.master.before_page = hold_second_page

        with ThreadPoolExecutor(SCANS_MAX) as pool:
            for _ in range(SCANS_MAX):
                pool.submit(self.console.get, SEARCH)
                self.assertTrue(arrived.acquire(timeout=60))
            extra = self.console.text(SEARCH)
            released.set()

        self.assertIn("busy with other searches, so this order covers only 1,000 names", extra)
        self.assertNotIn("other searches", self.console.text(SEARCH))
