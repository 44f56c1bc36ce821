"""The manual in its three forms: the generated reference, the pages for man, and the website."""
import html.parser
import json
import os
import pathlib
import re
import shutil
import tempfile
import unittest
from urllib.parse import unquote, urlsplit

from browser import Browser
from command_runner import run_command
from harness import BIN, ROOT, Server, free_port

MANUAL = pathlib.Path(ROOT, "tools/manual")
# In these examples, @ stands for "larder-", so that the checker of links does not report this file.
EXAMPLE = """# @example - a page for the tests

Read [Disks](@volume.8.md#disks), [this](@volume.8.md#disks), [that](@api.7.md) and `[code](a.md)`.
Then read [Steps](#steps), [these options](commands/put.md) and [those](commands/server.md).
Also read [the tests](../../tests/README.md).

## Steps
1. Type this:
   ```sh
   first

   second
   ```
2. Choose:
   - one
   - two

| A | B |
|---|---|
| `on\\|off` | text |
"""


def abbreviated(text):
    return text.replace("larder-", "@")


class TreeTest(unittest.TestCase):
    """Works in a copy of the source, so that a test can change the manual."""

    def setUp(self):
        # Not below TMPDIR, from which programs may not be allowed to run.
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        for name in "README.md", "LICENSE", "Makefile":
            shutil.copy(os.path.join(ROOT, name), self.top)
        for folder in ".github", "common", "master", "tests", "tools", "volume":
            shutil.copytree(os.path.join(ROOT, folder), self.top / folder)
        self.manual = self.top / "tools/manual"

    def run_internal(self, name, *arguments, **options):
        """Runs a script of tools/internal in the copy."""
        return run_command(self.top / "tools/internal" / name, *arguments, cwd=self.top, **options)

    def write(self, name, text):
        """Writes a file of the manual. In its name and its text, @ stands for "larder-"."""
        (self.manual / name.replace("@", "larder-")).write_text(text.replace("@", "larder-"))

    def replace(self, name, old, new):
        text = (self.manual / name).read_text()
        self.assertIn(old, text)
        (self.manual / name).write_text(text.replace(old, new))


class CommandsTest(TreeTest):
    def test_outdated_pages_are_reported_and_written_again(self):
        self.run_internal("command-pages.py", BIN)
        wanted = {page.name: page.read_text() for page in self.manual.glob("commands/*")}

        # The check names a changed page, a missing page and a superfluous page.
        self.replace("commands/put.md", "--jobs", "--tasks")
        (self.manual / "commands/get.md").rename(self.manual / "commands/fetch.md")
        said = self.run_internal("command-pages.py", "--check", BIN, exit_status=1).output
        self.assertEqual(re.findall(r"commands/(\w+)\.md .* Run 'make commands'", said),
                         ["fetch", "get", "put"])

        self.run_internal("command-pages.py", BIN)
        self.assertEqual({page.name: page.read_text() for page in self.manual.glob("commands/*")}, wanted)
        self.assertEqual(self.run_internal("command-pages.py", "--check", BIN).output, "")


class CitationsTest(TreeTest):
    def test_a_section_that_a_release_cites_must_stay(self):
        self.replace("larder-volume.8.md", "## Disks\n", "## Drives\n")
        said = self.run_internal("check-links.py", "tools/manual/cited.txt", exit_status=1).output
        self.assertRegex(abbreviated(said), r"cited.txt:\d+: @volume\(8\) has no heading 'Disks'")

    def test_only_a_release_may_cite_a_former_page(self):
        # cited.txt lists what released programs cite, and moved.txt knows the page below as a former one.
        for name, status in ("cited.txt", 0), ("other.txt", 1):
            self.write(name, "@runbooks(7)\n")
            self.run_internal("check-links.py", "tools/manual/" + name, exit_status=status)

    def test_a_reference_in_the_manual_must_be_a_link(self):
        self.write("a.md", "[@api(7)](@api.7.md) `@api(7)`\n```\n@api(7)\n```\nSee @put(1).\n")
        check = self.run_internal("check-links.py", "--links-only", "tools/manual/a.md", exit_status=1)
        self.assertEqual(abbreviated(check.output), "tools/manual/a.md:5: make @put(1) a link\n")


@unittest.skipUnless(shutil.which("groff"), "needs groff (tools/deps.sh test installs it)")
class ManTest(TreeTest):
    def page(self, name):
        """Returns the formatted page, with single spaces."""
        path = self.top / "man" / ("man" + name[-1]) / name.replace("@", "larder-")
        groff = ["groff", "-Kutf8", "-t", "-man", "-Tascii", "-rLL=999n", "-P-cbou"]
        text = run_command(*groff, path).stdout
        return " ".join(abbreviated(text).split())

    def test_links_become_citations(self):
        self.write("@example.7.md", EXAMPLE)
        self.run_internal("man.sh", "man")
        self.assertIn("DESCRIPTION Read 'Disks' in @volume(8), this (see @volume(8), 'Disks'), "
                      "that (see @api(7)) and [code](a.md). "
                      "Then read 'Steps', these options (see @put(1)) and those (see @server(8)). "
                      "Also read the tests (tests/README.md in the source tree). "
                      "Steps 1. Type this: first second 2. Choose: o one o two A B on|off text",
                      self.page("@example.7"))

    def test_each_command_has_a_page_with_its_options(self):
        self.run_internal("command-pages.py", BIN)
        self.run_internal("man.sh", "man")

        # Every option of a command's help is on its page, and the common options are also in larder(1).
        for page, command in [("@put.1", ["larder", "put"]), ("@key.1", ["larder", "key"]),
                              ("@status.1", ["larder", "status"]),
                              ("@server.8", ["larder", "server"]), ("@master.8", ["larder-master"])]:
            text = run_command(os.path.join(BIN, command[0]), *command[1:], "--help").stdout
            options = set(re.findall(r"(?m)^ +(?:-., )?(--[a-z0-9-]+)", text))
            self.assertIn("--version", options)
            tables = self.page(page).rpartition(" Options Option Meaning ")[2]
            own, _, common = tables.partition(" common options ")
            common = set(re.findall(r"--[a-z0-9-]+", common))
            self.assertLessEqual(options, {*own.split(), *common})
            self.assertIn("--version", common)
            self.assertLessEqual(common, set(self.page("larder.1").rpartition(" Option Meaning ")[2].split()))

        # Removing the pages leaves no file.
        self.run_internal("man.sh", "--remove", "man")
        self.assertEqual(list(self.top.glob("man/*/*")), [])

    def test_the_page_of_a_command_leads_to_its_tasks(self):
        self.run_internal("man.sh", "man")
        for page, guide in [("@key.1", "@security(7)"), ("@bucket.1", "@buckets(7)"),
                            ("@import.1", "@migration(7)"), ("@bench.1", "@sizing(7)")]:
            self.assertIn(guide, self.page(page))

    def test_the_man_of_the_image_finds_every_page(self):
        self.run_internal("man.sh", "man")
        script = (self.top / "tools/package/image-man.sh").read_text()
        script = script.replace("/usr/share/doc/larder", str(self.top))
        for page in self.top.glob("man/*/*"):
            # A page that begins with .so only refers to another page.
            if not page.read_text().startswith(".so "):
                text = run_command("sh", "-c", script, "man", page.name).stdout
                self.assertTrue(text.startswith("# %s - " % page.stem), page.name)
                # The image prints the pages of all sections together, as for "offsite".
                # It must have as many tables of options as the pages for man, whose cells are in T{ and T}.
                sections = "".join(path.read_text() for path in self.top.glob(f"man/*/{page.stem}.?"))
                self.assertEqual(text.count("\n| Option | Meaning |"),
                                 sections.count("T{\nOption\nT}|T{\nMeaning\n"), page.name)


class Page(html.parser.HTMLParser):
    """Collects a page's anchors, its links, and the URLs that a browser loads with it."""

    def __init__(self, path):
        super().__init__()
        self.ids, self.links, self.loads = set(), [], []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        self.ids.add(attributes.get("id"))
        if url := attributes.get("href") or attributes.get("src"):
            (self.links if tag == "a" else self.loads).append(urlsplit(url))


@unittest.skipUnless(shutil.which("mkdocs"), "needs MkDocs (tools/deps.sh site installs it)")
class SiteTest(TreeTest):
    def test_the_site_is_complete_and_needs_no_other_server(self):
        self.write("@example.7.md", EXAMPLE + "\n[A script](../start.sh), [a folder](../monitoring)\n")
        self.run_internal("site/build.py", "site")
        site = self.top / "site"

        # The page for a missing file has absolute links, because it is shown at any path.
        pages = {path: Page(path) for path in site.rglob("*.html") if path.name != "404.html"}

        # No page loads anything from another server, and every local link has its target.
        for path, page in pages.items():
            self.assertEqual([url for url in page.loads if url.netloc], [], path)
            for url in page.links + page.loads:
                if not url.scheme:
                    target = pathlib.Path(os.path.normpath(path.parent / unquote(url.path or path.name)))
                    target = target / "index.html" if target.is_dir() else target
                    self.assertTrue(target.is_file() and not target.is_symlink(), (path, url))
                    if url.fragment:
                        self.assertIn(url.fragment, pages[target].ids, (path, url))

        # The search and the navigation cover the manual, and each page keeps its structure.
        entries = json.loads((site / "search/search_index.json").read_text())["docs"]
        self.assertIn("larder-disks.7.html#replace-a-disk", [entry["location"] for entry in entries])
        navigation = [url.path for url in pages[site / "larder-api.7.html"].links]
        for source in MANUAL.rglob("*.[1-8].md"):
            self.assertIn(str(source.relative_to(MANUAL).with_suffix(".html")), navigation)
            self.check_structure(source.read_text(), site / source.relative_to(MANUAL).with_suffix(".html"))
        example = site / "larder-example.7.html"
        self.check_structure(EXAMPLE, example)
        self.assertIn("<code>on|off</code>", example.read_text())

    def check_structure(self, source, path):
        """MkDocs reads another dialect of Markdown, in which a list can fall apart without a warning."""
        built = path.read_text().partition("<article")[2].partition("</article>")[0]
        prose, blocks = re.subn(r"(?ms)^ *```.*?^ *```", "", source)
        expected = {"<pre": blocks,
                    "<table": len(re.findall(r"(?m)^ *\| ?:?--", prose)),
                    "<ol": len(re.findall(r"(?m)^ *1\. ", prose)),
                    "<li": len(re.findall(r"(?m)^ *(?:\d+\.|-) ", prose))}
        self.assertEqual({tag: built.count(tag) for tag in expected}, expected, path.name)

    def test_the_search_finds_a_section(self):
        self.run_internal("site/build.py", "site")
        port = free_port()
        argv = ["python3", "-m", "http.server", "-b", "127.0.0.1", "-d", str(self.top / "site"), str(port)]
        server = Server("site", argv, port, "/", str(self.top / "server.log")).start()
        self.addCleanup(server.kill)
        with Browser(str(self.top)) as browser:
            browser.do("url", url=server.url + "/?q=exFAT")
            results = "[...document.querySelectorAll('.md-search-result a')].map(a => a.href).join()"
            browser.until("the search finds the section",
                          lambda: re.search(r"volume\.8\.html[^,]*#file-systems", browser.value(results)))

    def test_a_directory_with_other_files_is_not_emptied(self):
        build = self.run_internal("site/build.py", "common", exit_status=1)
        self.assertIn("it has other files", build.output)
        self.assertTrue((self.top / "common/base/version.h").exists())

    def test_a_broken_link_fails_the_build(self):
        self.write("@example.7.md", "# @example - a page\n\n[Gone](gone.md)\n")
        build = self.run_internal("site/build.py", "site", exit_status=1)
        self.assertIn("links to gone.md", build.output)
