"""Chromium saves a native download under the object's name, although it is redirected to a replica."""
from browser import BrowserCase

NAMES = ["report.xlsx", "no extension", "Größe 日本語 🐈.tar.gz", "100% a%20b+c;d=e,f&g#h'(i).bin",
         "n" * 200 + ".bin"]
# Chromium replaces the characters that some file system forbids.
REPLACED = {'a"b\\c?d\ne.bin': "a_b_c_d_e.bin"}


class Downloads(BrowserCase):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def test_names(self):
        for name, saved in ({name: name for name in NAMES} | REPLACED).items():
            with self.subTest(name):
                self.expect(self.cluster.put("/docs/" + name, b"\0content"), 201)
                self.browser.do("url", url=self.cluster.key_url("/docs/" + name))
                file = self.browser.downloads / saved
                self.browser.until(f"{saved} is saved",
                                   lambda file=file: file.exists() and file.read_bytes() == b"\0content")

    def test_a_page_is_still_shown(self):
        self.expect(self.cluster.put("/docs/page.html", "<p>Hello", Content_Type="text/html"), 201)
        self.browser.do("url", url=self.cluster.key_url("/docs/page.html"))
        self.browser.wait_for_text("Hello")
