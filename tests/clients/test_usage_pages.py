"""Runs the examples of the pages on everyday use, and compares what they print with what the pages show."""
import os
import pathlib
import re
import subprocess

from harness import BIN, ROOT, SLOW, patience
from namespaces import NetworkTest
from store import VENV, value
from transcript import SECRET_KEY, on_terminal

MC = os.path.join(os.path.dirname(VENV), "mc/bin")
FILES = {"cat.jpg": value(48213), "monday.tar": value(10240), "documents/a.txt": b"hello\n",
         "site/index.html": b"<h1>Hi</h1>\n", "site/css/main.css": b"h1{}\n"}
# Times, secret keys and the IDs of versions and snapshots.
VARYING = re.compile(r"\d{4}-\d\d-\d\d[ T][\d:.]+|\b[0-9a-f]{8,}|(?<= in )\d+:\d\d$")


def blocks(page, heading):
    """Returns the kind and the text of each fenced block between a heading and the next one."""
    text = pathlib.Path(ROOT, "tools/manual", page).read_text()
    section = re.search(r"^##+ %s\n(.*?)(?=^##|\Z)" % re.escape(heading), text, re.M | re.S)[1]
    return [(kind, re.sub("(?m)^" + indent, "", block))
            for indent, kind, block in re.findall(r"^( *)```(\w+)\n(.*?)^ *```", section, re.M | re.S)]


def stable(text):
    """Returns the lines as a terminal would leave them, without the parts that vary."""
    return [VARYING.sub("#", line.rpartition("\r")[2]).rstrip() for line in text.split("\n")]


class PageTest(NetworkTest):
    """Has a store on the machine store1, and a home directory with the files that the examples use."""

    PAGE = None
    LISTEN = ["--listen", "0.0.0.0", "--advertise", "store1"]

    def setUp(self):
        super().setUp()
        self.store = self.host("store1")
        self.home, self.secret_key = self.store.root / "home", ""
        for name, data in FILES.items():
            (self.home / name).parent.mkdir(parents=True, exist_ok=True)
            (self.home / name).write_bytes(data)
        (self.home / "hosts").write_text(f"127.0.0.1 localhost\n{self.store.host} store1\n")
        self.inside(self.store, "mount", "--bind", self.home / "hosts", "/etc/hosts")
        self.store.launch(*self.LISTEN, "data")
        self.store.await_banner()
        if "tls-ca" in self.store.settings:
            (self.home / "ca.pem").write_bytes((self.store.home / "security/ca.pem").read_bytes())

    def run_here(self, *argv):
        environment = {"PATH": f"{BIN}:{VENV}/bin:{MC}:{os.environ['PATH']}", "HOME": str(self.home),
                       "LC_ALL": "C.UTF-8", "LARDER_STORE": str(self.store.home), "LARDER_CONFIG_DIR": "",
                       "AWS_EC2_METADATA_DISABLED": "true", "MC_UPDATE": "off"}
        return subprocess.run([*self.store.prefix, "env", "-C", self.home, *argv], env=environment,
                              input=b"", capture_output=True, timeout=180 * SLOW * patience())

    def follow(self, *headings, page=None):
        """Runs the sections. SECRET_KEY stands for the last secret key that a command has printed."""
        for heading in headings:
            said = ""
            found = blocks(page or self.PAGE, heading)
            self.assertTrue(found, heading)
            for kind, block in found:
                if kind == "text":
                    self.assert_shows(said, block)
                    continue
                block = re.sub(r"\bSECRET_KEY\b", self.secret_key, block)
                command = {"sh": ["bash", "-eo", "pipefail", "-c", block],
                           "python": ["python3", "-c", block]}[kind]
                done = self.run_here(*command)
                self.assertEqual(done.returncode, 0, done)
                said = done.stdout.decode()
                self.secret_key = [self.secret_key, *re.findall(r"Secret key: +(\S+)", said)][-1]

    def assert_shows(self, said, shown):
        """The output must end with the lines shown. A line `...` stands for any lines."""
        pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(line) + "\n"
                          for line in stable(shown.rstrip("\n")))
        self.assertRegex("\n".join(stable(said.rstrip("\n"))) + "\n", r"(?m)^%s\Z" % pattern)


class Applications(PageTest):
    PAGE = "larder-applications.7.md"

    def setUp(self):
        super().setUp()
        self.follow("Create a user for one bucket", page=Security.PAGE)

    def test_aws_boto3_rclone_and_restic(self):
        for client in "aws", "boto3", "rclone", "restic":
            self.follow(client)
            self.assertEqual(self.run_here("larder", "rm", "-r", "photos/").returncode, 0)

    def test_mc(self):
        if not os.path.exists(MC + "/mc"):
            self.skipTest("needs mc, which tools/deps.sh installs if it finds micromamba")
        self.follow("mc")


class Security(PageTest):
    PAGE = "larder-security.7.md"

    def statuses(self, user, *requests):
        """Sends requests such as "GET /inbox/a" with the last secret key, and returns their statuses."""
        return [int(self.run_here("curl", "-s", "--cacert", "ca.pem", "-u", f"{user}:{self.secret_key}",
                                  "-o", "/dev/null", "-w", "%{http_code}", "-X", method,
                                  *(["--data-binary", "x"] if method == "PUT" else []),
                                  "https://store1:9000" + path).stdout)
                for method, path in map(str.split, requests)]

    def output_of(self, script):
        done = self.run_here("bash", "-eo", "pipefail", "-c", script)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout.decode()

    def assert_listed(self, *rows):
        """Compares all rows of `larder key list`, with one space between the columns and # for a time."""
        lines = stable(self.output_of(on_terminal("larder key list")).rstrip())
        self.assertEqual([" ".join(line.split()) for line in lines[1:]], list(rows))

    def test_users_and_policies(self):
        self.follow("Create a user for one bucket")
        self.assertEqual(self.statuses("gallery", "GET /photos", "GET /invoices"), [200, 403])
        self.assertEqual(self.output_of(f"""
            secret=$(larder key add shop --bucket invoices | {SECRET_KEY})
            curl -s -w '%{{http_code}}' --cacert ca.pem -u shop:$secret -X PUT https://store1:9000/invoices
            """), "200")
        self.follow("Permissions")
        self.assertEqual(self.statuses("auditor", "GET /photos?prefix=2030/", "GET /photos",
                                       "PUT /photos/2030/a"), [200, 403, 403])
        self.follow("Upload only")
        self.assertEqual(self.statuses("camera", "PUT /inbox/a", "PUT /inbox/a", "GET /inbox/a", "GET /inbox",
                                       "DELETE /inbox/a"), [200, 200, 403, 403, 403])
        self.follow("A folder for each user")
        self.assertEqual(self.statuses("ann", "PUT /home/ann/a", "GET /home/ann/a", "GET /home?prefix=ann/",
                                       "DELETE /home/ann/a"), [200, 200, 200, 204])
        self.assertEqual(self.statuses("ann", "PUT /home/bob/a", "GET /home"), [403, 403])
        self.follow("Backups that the client cannot destroy")
        self.assertEqual(self.statuses("laptop", "PUT /vault/a", "GET /vault/a", "GET /vault",
                                       "DELETE /vault/a"), [200, 200, 200, 204])
        listed = self.run_here("larder", "ls", "--versions", "vault/").stdout.decode()
        version = re.search(r"\d+v", listed)[0]
        self.assertEqual(self.statuses("laptop", "DELETE /vault/a?versionId=" + version, "DELETE /vault",
                                       "PUT /vault?versioning", "DELETE /vault?lifecycle"), [403] * 4)
        self.assert_listed("admin admin,keys never (all objects)", "gallery read,write never /photos/",
                           "shop read,write never /invoices/", "auditor read #Z /photos/2030/",
                           "camera policy never (policies: upload-only)",
                           "ann policy never (policies: own-folder)",
                           "laptop policy never (policies: keep-history)")

        self.follow("Make a bucket public")
        self.output_of("echo hello | larder put public/a")
        self.assertEqual(self.output_of("curl -fs --cacert ca.pem https://store1:9000/public/a"), "hello\n")

        [(_, change)] = blocks(self.PAGE, "Change or remove an access key")
        self.assert_shows(self.output_of(change), "Changed 'auditor' in the store.\n  Permissions:  read\n"
                          "  Prefixes:     /photos/ /videos/\nRemoved 'auditor' from the store.")
        self.follow("Rotate an access key")
        self.assert_listed("admin admin,keys (all objects)", "shop read,write /invoices/",
                           "camera policy (policies: upload-only)", "ann policy (policies: own-folder)",
                           "laptop policy (policies: keep-history)", "gallery2 read,write /photos/")

        self.follow("Groups")
        self.assert_shows(self.output_of("larder key group show staff"), "Group 'staff':\n"
                          "  Status:    enabled\n  Policies:  own-folder\n  Members:   ann,ben")
        self.assertEqual(self.statuses("ben", "PUT /home/ben/a", "PUT /home/ann/a"), [200, 403])


class AnotherMachine(PageTest):
    def test_the_variables_reach_the_access_keys(self):
        [(_, exports)] = blocks("larder.1.md", "Choosing a master")
        exports = exports.replace("=gallery", "=admin").replace("=SECRET_KEY", "=" + self.store.account()[1])
        exports = exports.replace(",https://store2:3000", "")
        done = self.run_here("bash", "-ec", exports + "unset LARDER_STORE; larder key list")
        self.assertRegex(done.stdout.decode(), r"\nadmin +admin,keys ", done)


class Buckets(PageTest):
    PAGE = "larder-buckets.7.md"

    def test_the_guide(self):
        self.follow("Turn on versioning", "Restore a deleted or overwritten object",
                    "Lock objects against deletion", "Delete old objects automatically",
                    "Limit a bucket's size", "Allow requests from web pages (CORS)")

    def test_the_command(self):
        self.follow("Create a bucket and see its settings", "Remove a bucket")


class Objects(PageTest):
    PAGE = "larder.1.md"
    LISTEN = []

    def test_the_page(self):
        self.follow("Store objects", "List objects", "Download objects", "Copy, move and delete objects",
                    "Upload what has changed")
        self.assertEqual(self.run_here("larder", "get", "www/index.html").stdout, b"<h1>Hello</h1>\n")
