"""The README's commands, tools/start.sh, tools/demo.sh and tools/internal/check-links.py.

The scripts run in a copy of the source, with a private network, and fail at the first command that fails.
TERMINAL defines two shell functions: `start COMMAND` runs a store in the background with its output in
store.log, and `stop` ends it. assert_shown() checks that the output which the README shows was printed.
"""
import os
import pathlib
import re
import shlex
import shutil
import tempfile
import unittest

from client_store import VENV
from clone import CloneTest
from command_runner import run_command
from harness import ROOT
from transcript import SECRET_KEY, TERMINAL, assert_shown, commands

# Starts the demo, and runs the commands that it suggests after "Try".
DEMO = TERMINAL + """
start tools/demo.sh
eval "$(sed -n '/^Try/,$s/^  //p' store.log)"
"""
GROW = "Add volumes, rebalance and rebuild"


class ReadmeTest(CloneTest):
    def setUp(self):
        super().setUp()
        self.readme = (self.clone / "README.md").read_text()
        self.first_screen, *sections = self.readme.split("\n## ")
        self.sections = {text.split("\n")[0]: text for text in sections}
        self.scripts = {title: commands(text) for title, text in self.sections.items() if commands(text)}
        self.env.update(PREFIX=str(self.home / "prefix"), AWS_EC2_METADATA_DISABLED="true",
                        PATH="%s/prefix/bin:%s/bin:%s" % (self.home, VENV, self.env["PATH"]))

    def test_first_screen(self):
        # The text before the first section fits a screen of 25 lines and 100 columns.
        self.assertLessEqual(sum(len(line) // 100 + 1 for line in self.first_screen.splitlines()), 25)
        self.assertIn("`make check`", self.first_screen)
        self.assertIn("`tools/test.sh`", self.first_screen)
        # These curl commands exit with 0 after any response, so the test checks the statuses.
        said = self.run_isolated(
            TERMINAL,
            "curl() { command curl -sS -w '[%{http_code}]' \"$@\"; }\n",
            commands(self.first_screen),
            "curl -L localhost:3000/greeting; stop").stdout
        self.assertRegex(said, r"(?s)\[201\]hello\[200\]\[204\].*\[404\]$")
        assert_shown(said, self.first_screen)

    def test_add_volume(self):
        [request] = re.findall(r"`(curl .*/add-volume)`", self.sections[GROW])
        said = self.run_isolated(
            TERMINAL,
            """
                echo 'voltimeout = 60s' >~/master.conf  # The response differs if a health check times out.
                start tools/start.sh --master-config ~/master.conf
                bin/larder-volume --dir ~/disk2 --port 3010 2>/dev/null & volume=$!
                until curl -s -o /dev/null localhost:3010; do kill -0 $volume; sleep 0.05; done
                """,
            request.replace("HOST:PORT", "localhost:3010"),
            "; stop; kill $volume").stdout
        self.assertTrue(said.endswith("the volume is added\n"), said)

    def test_sections_for_one_machine(self):
        # Only the sections "Use it" and GROW have commands.
        use, grow = self.scripts.values()
        # The reader presses Ctrl-C before each block.
        grow = re.sub(r"^(?=start .*disk4\n.*rebalance|rm )", "stop\n", grow, flags=re.M)
        said = self.run_isolated(
            TERMINAL,
            "make install; start tools/start.sh\n",
            use,
            """
                larder put docs/readme README.md
                larder rm docs/readme
                larder undo docs/readme
                larder get s3://docs/readme copy.md
                aws --endpoint-url http://localhost:9000 s3 ls s3://docs/\n""",
            grow,
            """
                larder ls docs/
                larder get docs/readme | cmp README.md
                larder stat docs/readme
                larder status""").stdout
        self.assertEqual((self.clone / "copy.md").read_text(), self.readme)
        self.assertRegex(said, r"\n/docs/LICENSE\n(?s:.*) LICENSE\n.* readme\n")
        assert_shown(said, self.sections[GROW])
        self.assertIn("/docs/LICENSE\n/docs/readme\n", said.partition("Rebuilding the index")[2])
        # After the rebuild, the object has three replicas, and the volume of the fourth disk is up.
        self.assertRegex(said, r"(?s)( there, .*){3}\nready\n.*:3004 +up")

    def test_a_container_needs_no_root_access_key(self):
        said = self.run_isolated(
            ". ",
            shlex.quote(os.path.join(ROOT, "tests/clients/support/container.sh")),
            f"""
                docker build -t larder -f tools/package/Containerfile .
                docker run -d --name larder --hostname larder -v larder:/var/lib/larder \\
                    -p 127.0.0.1:9000:9000 -p 127.0.0.1:3080:3080 larder
                secret=$(docker exec larder larder key add app | {SECRET_KEY})
                docker cp larder:/var/lib/larder/store/security/ca.pem .
                curl -fs --retry 5 --retry-all-errors --cacert ca.pem -u "app:$secret" https://localhost:9000/
                docker stop larder""").stdout
        self.assertIn("ListAllMyBuckets", said)

    def test_start_keeps_its_store_in_the_clone(self):
        said = self.run_isolated(
            TERMINAL,
            """
                start=$PWD/tools/start.sh
                cd ~/tmp
                start "$start" --s3 off -p 4000 --console=off
                curl -fsL -X PUT -d kept localhost:4000/key
                stop
                cd -
                start tools/start.sh
                curl -fsL localhost:3000/key
                stop""").stdout

        # A start from another directory used the same store, built nothing, and left only the test's own log
        # there.
        self.assertTrue(said.endswith("kept"), said)
        self.assertNotIn("Building", said)
        self.assertEqual(os.listdir(self.home / "tmp"), ["store.log"])

    def test_start_uses_only_the_directories_that_it_is_given(self):
        self.run_isolated(
            """
                start=$PWD/tools/start.sh
                cd ~/tmp
                "$start" --setup-only 'a b'
                "$start" --zone here --setup-only -- -c
                "$start" --setup-only --dir=d
                echo 'dir = e' >conf
                "$start" --setup-only --config conf""")
        # Each directory of a store gets a members.json.
        self.assertEqual(sorted(path.parent.name for path in self.home.rglob("members.json")),
                         ["-c", "a b", "d", "e"])

    def test_start_reports_a_failed_build(self):
        (self.clone / "Makefile").write_text("all:\n\t@echo the reason; false\n")
        done = run_command("tools/start.sh", "--setup-only", cwd=self.clone, env=self.env, exit_status=1)
        self.assertRegex(done.stderr, r"(?s)the reason\n.*the build failed")
        self.assertFalse((self.clone / "data").exists())

    def test_demo_has_the_ports_of_the_readme(self):
        use = self.scripts["Use it"]
        # The console responds on port 3080, and nothing listens any more after the demo has stopped.
        said = self.run_isolated(DEMO + use + "curl -fs 127.0.0.1:3080; stop; ! ss -Hltn | grep .").stdout
        self.assertIn("127.0.0.1:3001,127.0.0.1:3002,127.0.0.1:3003", said)
        self.assertNotIn("is taken:", said)
        self.assertEqual(list((self.home / "tmp").iterdir()), [])

    def test_a_second_demo_moves_to_free_ports(self):
        said = self.run_isolated(DEMO + "tools/demo.sh --once").stdout
        self.assertEqual(sorted(re.findall(r"Port (\d+) is taken: \w+ is on \d+", said)),
                         ["3000", "3001", "3002", "3003", "3080", "9000"])


class LinkCheckerTest(unittest.TestCase):
    """In these examples, @ stands for "larder-", so that the checker does not report this file."""

    def problems(self, name, text):
        """Returns what the checker prints for a small tree with this file added or replaced."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "tools/manual").mkdir(parents=True)
        (root / "tools/internal").mkdir()
        files = {"manual/README.md": "[@a(7)](@a.7.md)\n",
                 "manual/@a.7.md": "## The master's disk\n## Use `ls`\n```\n# Comment\n```\n", name: text}
        for path, content in files.items():
            (root / "tools" / path.replace("@", "larder-")).write_text(content.replace("@", "larder-"))
        script = shutil.copy(os.path.join(ROOT, "tools/internal/check-links.py"), root / "tools/internal")

        # The checker always fails, because its own help text refers to pages that this tree lacks.
        done = run_command("python3", script, exit_status=1)
        self.assertEqual(done.stderr, "")
        lines = done.stdout.replace("larder-", "@").splitlines()
        return [line for line in lines if "check-links" not in line]

    def test_every_spelling_of_a_reference_to_a_section(self):
        # Each text refers to one heading. WORD becomes "disk", which is right, and then "disc".
        for name, text in [("a.c", "/* See @a(7),\n * 'The master's\n * WORD'. */"),
                           ("a.c", 'f("see @"\n  "a(7), \'The mas" \\\n  "ter\'s WORD\'");'),
                           ("a.c", 'f("see \'The master\'s\\n"\n  "WORD\' in @a(7)");'),
                           ("a.js", 'f("see @a(7), " +\n  "\'The master\'s WORD\'");'),
                           ("a.conf", "# See @a(7), 'Use ls' and\n# 'The master's WORD'."),
                           ("a.md", "See [@a(7)](manual/@a.7.md), 'The master's WORD'."),
                           ("a.md", "# The master's disk\nSee 'The master's WORD', not `echo 'A'`.")]:
            with self.subTest(text):
                self.assertEqual(self.problems(name, text.replace("WORD", "disk")), [])
                self.assertRegex("\n".join(self.problems(name, text.replace("WORD", "disc"))),
                                 r"^tools/a\.\w+:\d: .* has no heading 'The master's disc'$")

    def test_missing_pages_files_and_anchors(self):
        for name, text, problem in [
                ("a.c", "\n\n// @b(7)", "a.c:3: there is no page @b(7)"),
                ("a.c", "// @a(7), 'Comment'", "a.c:1: @a(7) has no heading 'Comment'"),
                ("a.md", "[web](https://example.org) [b](b.md)", "a.md:1: there is no file b.md"),
                ("a.md", "[a](manual/@a.7.md#use-ls) [b](#b)", "a.md:1: a.md has no anchor #b"),
                ("a.md", "[@a(7)](a.md)", "a.md:1: the link @a(7) leads to a.md"),
                ("manual/@b.7.md", "", "manual/README.md:1: the index has no link to @b.7.md"),
                ("manual/moved.txt", "@b.7 @c.7", "manual/moved.txt:1: there is no page @c.7"),
                ("manual/moved.txt", "@a.7 @a.7", "manual/moved.txt:1: the page @a.7 still exists")]:
            with self.subTest(text):
                self.assertEqual(self.problems(name, text), ["tools/" + problem])
