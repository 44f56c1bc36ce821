"""The README's ```sh blocks, tools/start.sh and tools/demo.sh. Blocks marked ```bash are not run."""
import os
import re
import subprocess

from clone import CloneTest
from store import VENV

# `start COMMAND...` stands for a second terminal, in which a store runs until `stop`.
TERMINAL = """
start() {
    : >store.log
    "$@" >store.log 2>&1 & store=$!
    until grep -q ' status$' store.log; do kill -0 $store; sleep 0.05; done
    cat store.log
}
stop() { kill $store; wait $store; }
"""
DEMO = TERMINAL + """
start tools/demo.sh
eval "$(sed -n '/^Try/,$s/^  //p' store.log)"
"""
# A person types the next command only after the volume servers have had time to start.
AWAIT_VOLUMES = """
for n in 1 2 3 4; do until curl -fso /dev/null localhost:300$n/admin/health; do sleep 0.05; done; done
"""


def blocks(text):
    script = "".join(re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S))
    return re.sub(r"^(?=tools/start\.sh|larder server)", "start ", script, flags=re.M)


class ReadmeTest(CloneTest):
    def setUp(self):
        super().setUp()
        self.readme = (self.clone / "README.md").read_text()
        self.first_screen, *sections = self.readme.split("\n## ")
        self.scripts = {section.split("\n")[0]: blocks(section) for section in sections if blocks(section)}
        self.env.update(PREFIX=str(self.home / "prefix"), AWS_EC2_METADATA_DISABLED="true",
                        PATH="%s/prefix/bin:%s/bin:%s" % (self.home, VENV, self.env["PATH"]))

    def test_first_screen(self):
        self.assertLessEqual(sum(len(line) // 100 + 1 for line in self.first_screen.splitlines()), 25)
        self.assertIn("`tools/test.sh`", self.first_screen)
        # These curl commands exit with 0 after any response, so the test looks at the statuses.
        said = self.apart(TERMINAL + "curl() { command curl -sS -w '[%{http_code}]' \"$@\"; }\n"
                          + blocks(self.first_screen) + "curl -L localhost:3000/greeting; stop")
        self.assertRegex(said, r"(?s)\[201\]hello\[200\]\[204\].*\[404\]$")

    def test_all_sections(self):
        disks, use, separate = self.scripts.values()
        separate = separate.replace("& done\n", "& done" + AWAIT_VOLUMES)
        said = self.apart(TERMINAL + "make install; mount -t tmpfs none /mnt; mkdir /mnt/disk{1,2,3}\n"
                          + disks + "larder --store /mnt/disk1/larder key list; stop\n"
                          + "start tools/start.sh\n"
                          + use + "stop\n"
                          + separate + "larder verify; larder status")
        self.assertIn("3 disks and 3 replicas", said)
        self.assertIn("/mnt/disk1/larder/security/token", said)
        self.assertRegex(said, r"shop .*/invoices/\nanonymous +download +/public/\n")
        self.assertEqual((self.clone / "copy.md").read_text(), self.readme)
        self.assertRegex(said, r" LICENSE\n.* readme\n")
        self.assertRegex(said, r"(?s)ready\nhello\n.*all is well.*localhost:3004 +up")

    def test_start_keeps_its_store_in_the_clone(self):
        said = self.apart(TERMINAL + """
            start=$PWD/tools/start.sh; cd ~/tmp
            start "$start" --s3 off -p 4000 --console=off
            curl -fsL -X PUT -d kept localhost:4000/key
            stop; cd -
            start tools/start.sh
            curl -fsL localhost:3000/key
            stop""")
        self.assertTrue(said.endswith("kept"), said)
        self.assertNotIn("Building", said)
        self.assertEqual(os.listdir(self.home / "tmp"), ["store.log"])

    def test_start_uses_only_the_directories_that_it_is_given(self):
        self.apart("""
            start=$PWD/tools/start.sh; cd ~/tmp
            "$start" --setup-only 'a b'
            "$start" --zone here --setup-only -- -c
            "$start" --setup-only --dir=d
            echo 'dir = e' >conf; "$start" --setup-only --config conf""")
        self.assertEqual(sorted(path.parent.name for path in self.home.rglob("members.json")),
                         ["-c", "a b", "d", "e"])

    def test_start_reports_a_failed_build(self):
        (self.clone / "Makefile").write_text("all:\n\t@echo the reason; false\n")
        done = subprocess.run(["tools/start.sh", "--setup-only"], cwd=self.clone, env=self.env,
                              capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"(?s)the reason\n.*the build failed")
        self.assertFalse((self.clone / "data").exists())

    def test_demo_has_the_ports_of_the_readme(self):
        use = self.scripts["Use it"]
        said = self.apart(DEMO + use + "curl -fs 127.0.0.1:3080; stop; ! ss -Hltn | grep .")
        self.assertIn("127.0.0.1:3001,127.0.0.1:3002,127.0.0.1:3003", said)
        self.assertNotIn("is taken:", said)
        self.assertEqual(list((self.home / "tmp").iterdir()), [])

    def test_demo_gives_way_where_ports_are_taken(self):
        said = self.apart(DEMO + "tools/demo.sh --once")
        self.assertEqual(sorted(re.findall(r"Port (\d+) is taken: \w+ is on \d+", said)),
                         ["3000", "3001", "3002", "3003", "3080", "9000"])
