"""The README's commands, tools/start.sh, tools/demo.sh, and the checks of links and layers.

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
START_DEMO = TERMINAL + """
start tools/demo.sh
eval "$(sed -n '/^Try/,$s/^  //p' store.log)"
"""
GROW = "Add volumes, rebalance and rebuild"


class ReadmeTest(CloneTest):
    """`first_screen` is the README's text before its first section. `sections` has each section's text by its
    heading, and `scripts` has the commands of those sections that have any."""

    def setUp(self):
        super().setUp()
        self.readme = (self.clone / "README.md").read_text()
        self.first_screen, *sections = self.readme.split("\n## ")
        self.sections = {text.split("\n")[0]: text for text in sections}
        self.scripts = {title: commands(text) for title, text in self.sections.items() if commands(text)}

        # `make install` installs into ~/prefix. The scripts find those programs, and the aws command.
        self.env.update(PREFIX=str(self.home / "prefix"), AWS_EC2_METADATA_DISABLED="true",
                        PATH="%s/prefix/bin:%s/bin:%s" % (self.home, VENV, self.env["PATH"]))

    def test_first_screen(self):
        # The text before the first section fits a screen of 25 lines and 100 columns.
        screen_lines = sum(len(line) // 100 + 1 for line in self.first_screen.splitlines())
        self.assertLessEqual(screen_lines, 25)
        self.assertIn("`make check`", self.first_screen)
        self.assertIn("`tools/test.sh`", self.first_screen)

        # These curl commands exit with 0 after any response, so the test checks the statuses.
        output = self.run_isolated(
            TERMINAL,
            "curl() { command curl -sS -w '[%{http_code}]' \"$@\"; }\n",
            commands(self.first_screen),
            "curl -L localhost:3000/greeting; stop").stdout

        # The README stores, reads and deletes an object, which the test's own request then does not find.
        self.assertRegex(output, r"(?s)\[201\]hello\[200\]\[204\].*\[404\]$")
        assert_shown(output, self.first_screen)

    def test_add_volume(self):
        # The README quotes this request within a sentence.
        [request] = re.findall(r"`(curl .*/add-volume)`", self.sections[GROW])
        add_volume = request.replace("HOST:PORT", "localhost:3010")

        output = self.run_isolated(TERMINAL, f"""
            # The response would differ if a health check timed out.
            echo 'voltimeout = 60s' >~/master.conf
            start tools/start.sh --master-config ~/master.conf

            # Start another volume, and wait until it responds.
            bin/larder-volume --dir ~/disk2 --port 3010 2>/dev/null &
            volume=$!
            until curl -s -o /dev/null localhost:3010; do kill -0 $volume; sleep 0.05; done

            {add_volume}
            stop
            kill $volume""").stdout

        self.assertTrue(output.endswith("the volume is added\n"), output)

    def test_the_sections_use_grow_and_rebuild_a_store(self):
        self.assertEqual(list(self.scripts), ["Use it", GROW])
        use = self.scripts["Use it"]
        # The reader presses Ctrl-C before the block that adds a fourth disk, and before the block that
        # removes the index.
        grow = re.sub(r"^(?=start .*disk4\n.*rebalance|rm )", "stop\n", self.scripts[GROW], flags=re.M)

        output = self.run_isolated(
            TERMINAL,
            "make install; start tools/start.sh\n",
            use,
            """
                # Besides the README's own objects, this one is deleted and restored.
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

        # The restored object is intact. `larder ls` has listed the README's object, and aws has listed both.
        self.assertEqual((self.clone / "copy.md").read_text(), self.readme)
        self.assertRegex(output, r"\n/docs/LICENSE\n(?s:.*) LICENSE\n.* readme\n")
        assert_shown(output, self.sections[GROW])

        # The rebuilt index has both objects.
        after_rebuild = output.partition("Rebuilding the index")[2]
        self.assertIn("/docs/LICENSE\n/docs/readme\n", after_rebuild)

        # After the rebuild, the object has three replicas, and the volume of the fourth disk is up.
        self.assertRegex(output, r"(?s)( there, .*){3}\nready\n.*:3004 +up")

    def test_a_container_needs_no_root_access_key(self):
        simulated_docker = shlex.quote(os.path.join(ROOT, "tests/clients/support/container.sh"))

        output = self.run_isolated(f"""
            . {simulated_docker}
            docker build -t larder -f tools/package/Containerfile .
            docker run -d --name larder --hostname larder -v larder:/var/lib/larder \\
                -p 127.0.0.1:9000:9000 -p 127.0.0.1:3080:3080 larder

            # Create an access key in the container, and list the buckets with it from outside.
            secret=$(docker exec larder larder key add app | {SECRET_KEY})
            docker cp larder:/var/lib/larder/store/security/ca.pem .
            curl -fs --retry 5 --retry-all-errors --cacert ca.pem -u "app:$secret" https://localhost:9000/
            docker stop larder""").stdout

        self.assertIn("ListAllMyBuckets", output)

    def test_start_keeps_its_store_in_the_clone(self):
        output = self.run_isolated(
            TERMINAL,
            """
                # Start the store from another directory, and store an object.
                script=$PWD/tools/start.sh
                cd ~/tmp
                start "$script" --s3 off -p 4000 --console=off
                curl -fsL -X PUT -d kept localhost:4000/key
                stop

                # Start it from the clone, and read that object.
                cd -
                start tools/start.sh
                curl -fsL localhost:3000/key
                stop""").stdout

        # A start from another directory used the same store, built nothing, and left only the test's own log
        # there.
        self.assertTrue(output.endswith("kept"), output)
        self.assertNotIn("Building", output)
        self.assertEqual(os.listdir(self.home / "tmp"), ["store.log"])

    def test_start_uses_only_the_directories_that_it_is_given(self):
        self.run_isolated(
            """
                script=$PWD/tools/start.sh
                cd ~/tmp

                # The directory is an argument, which may have a space or look like an option.
                "$script" --setup-only 'a b'
                "$script" --zone here --setup-only -- -c

                # The directory is in an option, or in a configuration file.
                "$script" --setup-only --dir=d
                echo 'dir = e' >conf
                "$script" --setup-only --config conf""")

        # Each directory of a store gets a members.json.
        self.assertEqual(sorted(path.parent.name for path in self.home.rglob("members.json")),
                         ["-c", "a b", "d", "e"])

    def test_start_reports_a_failed_build(self):
        (self.clone / "Makefile").write_text("all:\n\t@echo the reason; false\n")

        done = run_command("tools/start.sh", "--setup-only", cwd=self.clone, env=self.env, exit_status=1)

        self.assertRegex(done.stderr, r"(?s)the reason\n.*the build failed")
        self.assertFalse((self.clone / "data").exists())

    def test_demo_has_the_ports_of_the_readme(self):
        output = self.run_isolated(START_DEMO, self.scripts["Use it"], """
            # The console responds.
            curl -fs 127.0.0.1:3080

            # After the demo has stopped, nothing listens any more.
            stop
            ! ss -Hltn | grep .""").stdout

        self.assertIn("127.0.0.1:3001,127.0.0.1:3002,127.0.0.1:3003", output)
        self.assertNotIn("is taken:", output)
        # The demo has removed its temporary store.
        self.assertEqual(list((self.home / "tmp").iterdir()), [])

    def test_a_second_demo_moves_to_free_ports(self):
        output = self.run_isolated(START_DEMO, "tools/demo.sh --once").stdout

        taken_ports = re.findall(r"Port (\d+) is taken: \w+ is on \d+", output)
        self.assertCountEqual(taken_ports, ["3000", "3001", "3002", "3003", "3080", "9000"])


class LinkCheckerTest(unittest.TestCase):
    """In these examples, @ stands for "larder-", so that the checker does not report this file."""

    # The tree's manual has an index, and one page with two headings and a code block.
    TREE = {"manual/README.md": "[@a(7)](@a.7.md)\n",
            "manual/@a.7.md": "## The master's disk\n## Use `ls`\n```\n# Comment\n```\n"}

    def problems(self, name, text):
        """Returns the lines that the checker prints for TREE, with this file added below tools/."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "tools/manual").mkdir(parents=True)
        (root / "tools/internal").mkdir()
        files = {**self.TREE, name: text}
        for path, content in files.items():
            (root / "tools" / path.replace("@", "larder-")).write_text(content.replace("@", "larder-"))
        script = shutil.copy(os.path.join(ROOT, "tools/internal/check-links.py"), root / "tools/internal")

        # The checker always fails, because its own help text refers to pages that this tree lacks.
        done = run_command("python3", script, exit_status=1)
        self.assertEqual(done.stderr, "")
        lines = done.stdout.replace("larder-", "@").splitlines()
        return [line for line in lines if "check-links" not in line]

    def test_every_spelling_of_a_reference_to_a_section_is_checked(self):
        # Each case has a file's name and its text, which refers to the heading "The master's WORD".
        cases = {
            "a C comment of several lines": ("a.c", "/* See @a(7),\n * 'The master's\n * WORD'. */"),
            "C strings that split words": ("a.c", 'f("see @"\n  "a(7), \'The mas" \\\n  "ter\'s WORD\'");'),
            "the heading before the page": ("a.c", 'f("see \'The master\'s\\n"\n  "WORD\' in @a(7)");'),
            "JavaScript strings with a plus": ("a.js", 'f("see @a(7), " +\n  "\'The master\'s WORD\'");'),
            "the second of two headings": ("a.conf", "# See @a(7), 'Use ls' and\n# 'The master's WORD'."),
            "a heading after a link": ("a.md", "See [@a(7)](manual/@a.7.md), 'The master's WORD'."),
            "a heading of the same file":
                ("a.md", "# The master's disk\nSee 'The master's WORD', not `echo 'A'`."),
        }
        for case, (name, text) in cases.items():
            with self.subTest(case):
                with_right_word = self.problems(name, text.replace("WORD", "disk"))
                self.assertEqual(with_right_word, [])

                with_wrong_word = self.problems(name, text.replace("WORD", "disc"))
                self.assertRegex("\n".join(with_wrong_word),
                                 r"^tools/a\.\w+:\d: .* has no heading 'The master's disc'$")

    def test_a_reference_to_a_missing_page_is_reported_with_its_line(self):
        self.assertEqual(self.problems("a.c", "\n\n// @b(7)"), ["tools/a.c:3: there is no page @b(7)"])

    def test_a_comment_in_a_code_block_is_not_a_heading(self):
        self.assertEqual(self.problems("a.c", "// @a(7), 'Comment'"),
                         ["tools/a.c:1: @a(7) has no heading 'Comment'"])

    def test_a_link_to_a_missing_file_is_reported_but_a_url_is_not(self):
        self.assertEqual(self.problems("a.md", "[web](https://example.org) [b](b.md)"),
                         ["tools/a.md:1: there is no file b.md"])

    def test_a_link_to_a_missing_anchor_is_reported(self):
        self.assertEqual(self.problems("a.md", "[a](manual/@a.7.md#use-ls) [b](#b)"),
                         ["tools/a.md:1: a.md has no anchor #b"])

    def test_a_link_that_names_a_function_must_lead_to_its_definition(self):
        self.TREE = {**self.TREE, "a.c": "static int defined(void)\n{\n    return called();\n}\n"}

        self.assertEqual(self.problems("a.md", "[`defined()`](a.c) [`called()`](a.c)"),
                         ["tools/a.md:1: a.c does not define called()"])

    def test_a_link_that_names_a_page_must_lead_to_that_page(self):
        self.assertEqual(self.problems("a.md", "[@a(7)](a.md)"),
                         ["tools/a.md:1: the link @a(7) leads to a.md"])

    def test_the_index_must_link_to_every_page(self):
        self.assertEqual(self.problems("manual/@b.7.md", ""),
                         ["tools/manual/README.md:1: the index has no link to @b.7.md"])


class LayerCheckerTest(unittest.TestCase):
    """Runs tools/internal/check-includes.sh in a tree whose master has four folders in three layers."""

    TABLE = "| 1 | `objects/` | |\n| 2 | `health/` | |\n| 2 | `accounts/` | |\n| 10 | `index/` | |\n"

    def problems(self, files):
        """Returns the lines that the checker prints after these files are added to the tree."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        tree = {"master/README.md": self.TABLE, "tools/README.md": "| `larder/` | |\n"}
        for folder in "objects", "health", "accounts", "index":
            tree[f"master/{folder}/a.h"] = ""
        for part in "common", "volume", "tools/larder":
            tree.update({f"{part}/README.md": "| 1 | `base/` | |\n", f"{part}/base/a.h": ""})

        for name, text in {**tree, **files}.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)

        script = os.path.join(ROOT, "tools/internal/check-includes.sh")
        done = run_command(script, cwd=root, exit_status=(0, 1))
        self.assertEqual((done.exit_status, done.stderr), (1 if done.stdout else 0, ""))
        return done.stdout.splitlines()

    def test_an_include_must_point_to_a_lower_layer_of_the_readme(self):
        # Each case has a file, the folder from which it includes a header, and whether that is allowed.
        cases = [("health/b.c", "index", True), ("health/group/b.c", "health", True),
                 ("main.c", "objects", True), ("index/b.c", "health", False),
                 ("health/b.c", "accounts", False), ("health/group/b.c", "objects", False),
                 ("config.c", "index", False)]
        for file, folder, is_allowed in cases:
            with self.subTest(file=file, folder=folder):
                problems = self.problems({f"master/{file}": f'#include "master/{folder}/a.h"\n'})

                refusal = (f"master/{file} includes a file of master/{folder}, "
                           "which is not below it in master/README.md")
                self.assertEqual(problems, [] if is_allowed else [refusal])

    def test_a_readme_must_list_exactly_its_folders_in_order(self):
        cases = {
            "master/README.md has no row for new/": {"master/new/a.h": ""},
            "tools/README.md has no row for new/": {"tools/new/a.sh": ""},
            "master/README.md lists gone/, which does not exist":
                {"master/README.md": self.TABLE + "| 11 | `gone/` | |\n"},
            "master/README.md lists new/ after a lower layer":
                {"master/README.md": self.TABLE + "| 3 | `new/` | |\n", "master/new/a.h": ""},
        }
        for problem, files in cases.items():
            with self.subTest(problem):
                self.assertEqual(self.problems(files), [problem])
