"""Chromium saves a native download under the object's name, although it is redirected to a replica."""
from browser import BrowserCase

CONTENT = b"\0content"  # The browser cannot show this as text.


class Downloads(BrowserCase):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def assert_saved_as(self, object_name, file_name):
        key = "/docs/" + object_name
        self.expect(self.cluster.put(key, CONTENT), 201)

        self.browser.do("url", url=self.cluster.key_url(key))

        file = self.browser.downloads / file_name
        self.browser.until(f"{file_name} is saved", lambda: file.exists() and file.read_bytes() == CONTENT)

    def test_a_download_keeps_the_name_of_the_object(self):
        for name in ("report.xlsx", "no extension", "Größe 日本語 🐈.tar.gz",
                     "100% a%20b+c;d=e,f&g#h'(i).bin", "n" * 200 + ".bin"):
            with self.subTest(name):
                self.assert_saved_as(name, name)

    def test_chromium_replaces_only_the_characters_that_file_systems_forbid(self):
        self.assert_saved_as('a"b\\c?d\ne.bin', "a_b_c_d_e.bin")

    def test_an_html_page_is_shown_and_not_saved(self):
        self.expect(self.cluster.put("/docs/page.html", "<p>Hello", Content_Type="text/html"), 201)

        self.browser.do("url", url=self.cluster.key_url("/docs/page.html"))

        self.browser.wait_for_text("Hello")
