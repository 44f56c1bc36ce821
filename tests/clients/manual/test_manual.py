"""The manual in its three forms: the generated reference, the pages for man, and the website.

In the examples and the expected texts, @ stands for "larder-". Otherwise check-links.py would take them for
real references, and report this file.
"""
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
# This page has every kind of link, list and table.
EXAMPLE = """# @example - a page for the tests

Read [Disks](internals/@services.7.md#disks), [this](internals/@services.7.md#disks),
[that](@api.7.md) and `[code](a.md)`.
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


def expanded(text):
    return text.replace("@", "larder-")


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
        (self.manual / expanded(name)).write_text(expanded(text))

    def replace(self, name, old, new):
        text = (self.manual / name).read_text()
        self.assertIn(old, text)
        (self.manual / name).write_text(text.replace(old, new))


class CommandsTest(TreeTest):
    """command-pages.py generates the pages in commands/ from the programs' --help."""

    def command_pages(self):
        return {page.name: page.read_text() for page in self.manual.glob("commands/*")}

    def test_outdated_pages_are_reported_and_written_again(self):
        self.run_internal("command-pages.py", BIN)
        current_pages = self.command_pages()
        self.replace("commands/put.md", "--jobs", "--tasks")
        (self.manual / "commands/get.md").rename(self.manual / "commands/fetch.md")

        # The check names the superfluous page, the missing page and the changed page.
        check = self.run_internal("command-pages.py", "--check", BIN, exit_status=1)
        reported = re.findall(r"commands/(\w+)\.md .* Run 'make commands'", check.stdout)
        self.assertEqual(reported, ["fetch", "get", "put"])

        # Another run restores the pages, and the check is then silent.
        self.run_internal("command-pages.py", BIN)
        self.assertEqual(self.command_pages(), current_pages)
        check = self.run_internal("command-pages.py", "--check", BIN)
        self.assertEqual(check.output, "")


class CitationsTest(TreeTest):
    def test_a_section_that_a_program_cites_must_stay(self):
        self.replace("larder-recovery.7.md", "### Extra files\n", "### Leftovers\n")

        check = self.run_internal("check-links.py", "tools/larder/recovery", exit_status=1)

        self.assertRegex(abbreviated(check.stdout), r"\.c:\d+: @recovery\(7\) has no heading 'Extra files'")

    def test_a_reference_in_the_manual_must_be_a_link_unless_it_is_code(self):
        self.write("a.md", "[@api(7)](@api.7.md) `@api(7)`\n"
                           "```\n"
                           "@api(7)\n"
                           "```\n"
                           "See @put(1).\n")

        check = self.run_internal("check-links.py", "--links-only", "tools/manual/a.md", exit_status=1)

        self.assertEqual(abbreviated(check.stdout), "tools/manual/a.md:5: make @put(1) a link\n")
        self.assertEqual(check.stderr, "")


@unittest.skipUnless(shutil.which("groff"), "needs groff (tools/deps.sh test installs it)")
class ManTest(TreeTest):
    def build_man_pages(self):
        """Writes the pages for man into the folder man/ of the copy."""
        self.run_internal("man.sh", "man")

    def page(self, name):
        """Returns the formatted text of a page such as @put.1, on one line and with single spaces."""
        section = name.rpartition(".")[2]
        path = self.top / "man" / f"man{section}" / expanded(name)
        # These options produce plain text with very long lines, so that no word is hyphenated.
        groff = ["groff", "-Kutf8", "-t", "-man", "-Tascii", "-rLL=999n", "-P-cbou"]
        text = run_command(*groff, path).stdout
        return " ".join(abbreviated(text).split())

    def test_links_become_citations(self):
        self.write("@example.7.md", EXAMPLE)

        self.build_man_pages()

        self.assertIn("DESCRIPTION Read 'Disks' in @services(7), this (see @services(7), 'Disks'), "
                      "that (see @api(7)) and [code](a.md). "
                      "Then read 'Steps', these options (see @put(1)) and those (see @server(8)). "
                      "Also read the tests (tests/README.md in the source tree). "
                      "Steps 1. Type this: first second 2. Choose: o one o two A B on|off text",
                      self.page("@example.7"))

    def test_each_command_has_a_page_with_its_options(self):
        self.run_internal("command-pages.py", BIN)
        self.build_man_pages()
        table_of_main_page = self.page("larder.1").rpartition(" Option Meaning ")[2]
        commands = {"@put.1": ["larder", "put"],
                    "@key.1": ["larder", "key"],
                    "@status.1": ["larder", "status"],
                    "@server.8": ["larder", "server"],
                    "@master.8": ["larder-master"]}

        for page, (program, *arguments) in commands.items():
            with self.subTest(page):
                help_text = run_command(os.path.join(BIN, program), *arguments, "--help").stdout
                help_options = set(re.findall(r"(?m)^ +(?:-., )?(--[a-z0-9-]+)", help_text))
                self.assertIn("--version", help_options)

                # A page has a table of the command's own options, and then names the common options.
                options_section = self.page(page).rpartition(" Options Option Meaning ")[2]
                own_table, _, common_text = options_section.partition(" common options ")
                common_options = set(re.findall(r"--[a-z0-9-]+", common_text))
                self.assertIn("--version", common_options)

                # Every option of the help is on the page, and larder(1) explains the common options.
                self.assertEqual(help_options - set(own_table.split()) - common_options, set())
                self.assertEqual(common_options - set(table_of_main_page.split()), set())

    def test_removing_the_pages_leaves_no_file(self):
        self.run_internal("command-pages.py", BIN)
        self.build_man_pages()
        self.assertNotEqual(list(self.top.glob("man/*/*")), [])

        self.run_internal("man.sh", "--remove", "man")

        self.assertEqual(list(self.top.glob("man/*/*")), [])

    def test_the_page_of_a_command_leads_to_its_tasks(self):
        self.build_man_pages()

        self.assertIn("@security(7)", self.page("@key.1"))
        self.assertIn("@buckets(7)", self.page("@bucket.1"))
        self.assertIn("@migration(7)", self.page("@import.1"))
        self.assertIn("@sizing(7)", self.page("@bench.1"))

    def test_the_man_of_the_image_finds_every_page(self):
        """The container image has a script in place of man, which prints a page's Markdown."""
        self.build_man_pages()
        script = (self.top / "tools/package/image-man.sh").read_text()
        script = script.replace("/usr/share/doc/larder", str(self.top))

        for page in self.top.glob("man/*/*"):
            if page.read_text().startswith(".so "):  # Such a page only refers to another page.
                continue

            with self.subTest(page.name):
                markdown = run_command("sh", "-c", script, "man", page.name).stdout
                self.assertTrue(markdown.startswith(f"# {page.stem} - "))

                # The script prints the pages of all sections together, as for "offsite". It must print as
                # many tables of options as the pages for man have, whose cells are between T{ and T}.
                roff = "".join(path.read_text() for path in self.top.glob(f"man/*/{page.stem}.?"))
                self.assertEqual(markdown.count("\n| Option | Meaning |"),
                                 roff.count("T{\nOption\nT}|T{\nMeaning\n"))


class Page(html.parser.HTMLParser):
    """Collects a page's anchors, its links, and the URLs that a browser loads with it."""

    def __init__(self, path):
        super().__init__()
        self.ids = set()
        self.links = []
        self.loads = []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        self.ids.add(attributes.get("id"))

        url = attributes.get("href") or attributes.get("src")
        if url and tag == "a":
            self.links.append(urlsplit(url))
        elif url:
            self.loads.append(urlsplit(url))


@unittest.skipUnless(shutil.which("mkdocs"), "needs MkDocs (tools/deps.sh site installs it)")
class SiteTest(TreeTest):
    def assert_target_exists(self, path, url, pages):
        """Checks the file and the anchor of a relative URL in the page at `path`."""
        relative_path = unquote(url.path or path.name)  # A URL without a path refers to the page itself.
        target = pathlib.Path(os.path.normpath(path.parent / relative_path))
        if target.is_dir():
            target = target / "index.html"

        self.assertTrue(target.is_file(), (path, url))
        self.assertFalse(target.is_symlink(), (path, url))
        if url.fragment:
            self.assertIn(url.fragment, pages[target].ids, (path, url))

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
                    self.assert_target_exists(path, url, pages)

        # The search index has the sections of the pages.
        entries = json.loads((site / "search/search_index.json").read_text())["docs"]
        self.assertIn("larder-disks.7.html#replace-a-disk", [entry["location"] for entry in entries])

        # The navigation, which every page shows, has all pages. Each page keeps its structure.
        navigation = [url.path for url in pages[site / "larder-api.7.html"].links]
        for source in MANUAL.rglob("*.[1-8].md"):
            built = source.relative_to(MANUAL).with_suffix(".html")
            self.assertIn(str(built), navigation)
            self.assert_same_structure(source.read_text(), site / built)

        # The example keeps its structure too, and its escaped bar loses the backslash.
        example = site / "larder-example.7.html"
        self.assert_same_structure(EXAMPLE, example)
        self.assertIn("<code>on|off</code>", example.read_text())

    def assert_same_structure(self, markdown, html_path):
        """Compares the numbers of code blocks, tables, numbered lists and list items.

        MkDocs reads another dialect of Markdown, in which a list can fall apart without a warning.
        """
        prose, code_blocks = re.subn(r"(?ms)^ *```.*?^ *```", "", markdown)
        expected = {"<pre": code_blocks,
                    "<table": len(re.findall(r"(?m)^ *\| ?:?--", prose)),
                    "<ol": len(re.findall(r"(?m)^ *1\. ", prose)),
                    "<li": len(re.findall(r"(?m)^ *(?:\d+\.|-) ", prose))}

        article = html_path.read_text().partition("<article")[2].partition("</article>")[0]
        self.assertEqual({tag: article.count(tag) for tag in expected}, expected, html_path.name)

    def test_the_search_finds_a_section(self):
        self.run_internal("site/build.py", "site")
        port = free_port()
        argv = ["python3", "-m", "http.server", "-b", "127.0.0.1", "-d", str(self.top / "site"), str(port)]
        server = Server("site", argv, port, ready="/", log=str(self.top / "server.log")).start()
        self.addCleanup(server.kill)

        # The word exFAT occurs in the section on file systems.
        with Browser(str(self.top)) as browser:
            browser.do("url", url=server.url + "/?q=exFAT")
            results = "[...document.querySelectorAll('.md-search-result a')].map(a => a.href).join()"
            browser.until("the search finds the section",
                          lambda: re.search(r"services\.7\.html[^,]*#file-systems", browser.value(results)))

    def test_a_directory_with_other_files_is_not_emptied(self):
        build = self.run_internal("site/build.py", "common", exit_status=1)

        self.assertIn("it has other files", build.stderr)
        self.assertTrue((self.top / "common/base/version.h").exists())

    def test_a_broken_link_fails_the_build(self):
        self.write("@example.7.md", "# @example - a page\n\n[Gone](gone.md)\n")

        build = self.run_internal("site/build.py", "site", exit_status=1)

        self.assertIn("links to gone.md", build.stderr)
