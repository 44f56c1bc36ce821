"""The README's ```sh blocks, typed in order, and tools/demo.sh. Blocks marked ```bash are not run."""
import re

from clone import CloneTest
from store import VENV

DEMO = """
tools/demo.sh >demo.log 2>&1 & demo=$!
until grep -qs Ctrl-C demo.log; do kill -0 $demo; sleep 0.1; done
cat demo.log
eval "$(sed -n '/^Try/,$s/^  //p' demo.log)"
"""


def blocks(text):
    """`set -e` would overlook a failure before &&."""
    return "".join(re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S)).replace(" && ", "; ")


class ReadmeTest(CloneTest):
    def setUp(self):
        super().setUp()
        self.readme = (self.clone / "README.md").read_text()
        self.env.update(PREFIX=str(self.home / "prefix"), AWS_EC2_METADATA_DISABLED="true",
                        PATH="%s/prefix/bin:%s/bin:%s" % (self.home, VENV, self.env["PATH"]))

    def test_all_blocks(self):
        said = self.apart(blocks(self.readme) + "larder stat greeting >copies")
        self.assertIn("ready\nhello\n", said)
        self.assertIn(self.readme, said)
        self.assertEqual((self.clone / "copy.md").read_text(), self.readme)
        for port in 3001, 3002, 3003:
            self.assertIn(":%d/" % port, (self.clone / "copies").read_text())

    def test_demo_has_the_ports_of_the_readme(self):
        use = blocks(self.readme.split("\n## Use it\n")[1].split("\n## ")[0])
        said = self.apart(DEMO + use + "curl -fs 127.0.0.1:3080; kill $demo; wait $demo; ! ss -Hltn | grep .")
        self.assertIn("127.0.0.1:3001,127.0.0.1:3002,127.0.0.1:3003", said)
        self.assertNotIn("is taken:", said)
        self.assertEqual(list((self.home / "tmp").iterdir()), [])

    def test_demo_gives_way_where_ports_are_taken(self):
        said = self.apart(DEMO + "tools/demo.sh --once")
        self.assertEqual(sorted(re.findall(r"Port (\d+) is taken: \w+ is on \d+", said)),
                         ["3000", "3001", "3002", "3003", "3080", "9000"])
