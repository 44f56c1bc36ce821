"""A long search in the console says what it covers, misses no name, and leaves threads for other pages."""
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from console import Console
from console_user import text_of
from harness import ClusterTest
from listing_master import ListingMaster

SEARCH = "/keys?prefix=/b/&subfolders=1&sort=-size"
SCAN_SECONDS, SCANS_MAX = 5, 4


class LongSearchTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def setUp(self):
        self.master = ListingMaster(self, 1300)
        self.console = self.enterContext(Console(self.cluster, "-m", self.master.url))

    def test_the_pages_of_a_slow_search_have_every_name_once(self):
        delays = iter([SCAN_SECONDS + 0.1])
        self.master.before_page = lambda start: time.sleep(next(delays, 0))
        pages = [self.console.get(SEARCH)]
        while link := re.search(r"rel=next href='([^']*)'", pages[-1].body.decode()):
            self.assertIn("subfolders=1", link[1])
            pages.append(self.console.get(link[1].replace("&amp;", "&")))

        names = [int(name) for page in pages for name in re.findall(rb"<tr id='key:/b/(\d+)", page.body)]
        self.assertEqual(names, [*range(999, -1, -1), *range(1299, 999, -1)])
        self.assertIn("covers only 1,000 names before 1000.", text_of(pages[0]))
        self.assertIn("covers only 300 names from 1000 on.", text_of(pages[-1]))
        self.assertIn(b"data-refresh=0", pages[0].body)

    def test_a_failed_search_shows_no_rows_and_is_not_repeated(self):
        self.master.before_page = lambda start: 500 if start else 200
        for _ in range(SCANS_MAX + 1):
            page = self.expect(self.console.get(SEARCH), 502)
            self.assertNotIn(b"<tr", page.body)
            self.assertIn(b"data-refresh=0", page.body)

    def test_concurrent_searches_are_limited(self):
        arrived, released = threading.Semaphore(0), threading.Event()

        def hold_second_page(start):
            if start:
                arrived.release()
                released.wait(60)
        self.master.before_page = hold_second_page
        with ThreadPoolExecutor(SCANS_MAX) as pool:
            for _ in range(SCANS_MAX):
                pool.submit(self.console.get, SEARCH)
                self.assertTrue(arrived.acquire(timeout=60))
            extra = self.console.text(SEARCH)
            released.set()
        self.assertIn("busy with other searches, so this order covers only 1,000 names", extra)
        self.assertNotIn("other searches", self.console.text(SEARCH))
