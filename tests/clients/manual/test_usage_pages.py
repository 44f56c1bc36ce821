"""Runs the examples of the pages on everyday use, and compares what they print with what the pages show.

follow() runs the commands below the given headings of a page, so the manual supplies the names of the users,
buckets and objects. In an expected output, # stands for a part that varies, such as a time or an ID.
"""
import os
import pathlib
import re
import shutil

from client_store import VENV, random_bytes
from command_runner import ANY, FAILURE, run_command
from harness import BIN, ROOT
from namespaces import NetworkTest
from transcript import SECRET_KEY, on_terminal
from waiting import wait_for

MC = os.path.join(os.path.dirname(VENV), "mc/bin")
FILES = {"cat.jpg": random_bytes(48213), "monday.tar": random_bytes(10240), "documents/a.txt": b"hello\n",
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

    def run_at_home(self, *argv, **options):
        """Runs a command on store1, in the home directory, with larder and the S3 clients in its PATH."""
        environment = {"PATH": f"{BIN}:{VENV}/bin:{MC}:{os.environ['PATH']}", "HOME": str(self.home),
                       "LC_ALL": "C.UTF-8", "LARDER_STORE": str(self.store.home), "LARDER_CONFIG_DIR": "",
                       "AWS_EC2_METADATA_DISABLED": "true", "MC_UPDATE": "off"}
        return run_command(*self.store.prefix, "env", "-C", self.home, *argv, env=environment, **options)

    def run_bash(self, script, **options):
        return self.run_at_home("bash", "-eo", "pipefail", "-c", script, **options)

    def follow(self, *headings, page=None):
        """Runs the sections, and returns their output. SECRET_KEY stands for the last printed secret key."""
        output = ""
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
                said = self.run_at_home(*command).stdout
                if secret_keys := re.findall(r"Secret key: +(\S+)", said):
                    self.secret_key = secret_keys[-1]
                output += said
        return output

    def assert_prints(self, script, expected):
        self.assert_shows(self.run_bash(script).stdout, expected)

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

    def empty_the_bucket(self):
        self.run_at_home("larder", "rm", "-r", "photos/")

    def test_aws_boto3_rclone_and_restic(self):
        self.assert_shows(self.follow("aws"), "upload: ./cat.jpg to s3://photos/cat.jpg")
        self.assert_prints("aws --profile larder --endpoint-url https://store1:9000 s3 ls s3://photos/",
                           "#      48213 cat.jpg")
        self.empty_the_bucket()

        [(_, program)] = blocks(self.PAGE, "boto3")
        program += 'print(s3.head_object(Bucket="photos", Key="cat.jpg")["ContentLength"])'
        done = self.run_at_home("python3", "-c", program.replace("SECRET_KEY", self.secret_key))
        self.assertEqual(done.stdout, "48213\n")
        self.empty_the_bucket()

        self.follow("rclone")
        self.assert_prints("rclone --ca-cert ca.pem ls store:photos", "    48213 cat.jpg")
        self.empty_the_bucket()

        self.assert_shows(self.follow("restic"), "processed 1 files, 6 B in #\nsnapshot # saved")
        self.empty_the_bucket()

    def test_rclone_mount(self):
        can_open_fuse = self.run_at_home("sh", "-c", ": </dev/fuse", exit_status=ANY).exit_status == 0
        if not (shutil.which("fusermount3") and can_open_fuse):
            self.skipTest("needs fuse3 and /dev/fuse")
        self.follow("rclone")
        self.addCleanup(self.run_at_home, "fusermount3", "-uz", "photos", exit_status=ANY)
        self.follow("Mount a bucket", page="larder-overview.7.md")

        self.assertEqual(self.run_at_home("cat", "photos/cat.jpg").stdout_bytes, FILES["cat.jpg"])
        # The manual's mount cannot append to an object.
        self.run_at_home("sh", "-c", "echo more >>photos/cat.jpg", exit_status=FAILURE)
        wait_for("the mount is idle",
                 lambda: self.run_at_home("fusermount3", "-u", "photos", exit_status=ANY).exit_status == 0)
        for name in "cat.jpg", "monday.tar":
            self.assertEqual(self.run_at_home("larder", "get", "photos/" + name).stdout_bytes, FILES[name])

    def test_mc(self):
        if not os.path.exists(MC + "/mc"):
            self.skipTest("needs mc, which tools/deps.sh installs if it finds micromamba")
        self.follow("mc")
        self.assert_prints("mc ls store/photos", "[# UTC]  47KiB STANDARD cat.jpg")


class Security(PageTest):
    PAGE = "larder-security.7.md"

    def statuses(self, user, *requests):
        """Sends requests such as "GET /inbox/a" with the last secret key, and returns their statuses."""
        statuses = []
        for method, path in map(str.split, requests):
            body = ["--data-binary", "x"] if method == "PUT" else []
            curl = self.run_at_home("curl", "-s", "--cacert", "ca.pem", "-u", f"{user}:{self.secret_key}",
                                    "-o", "/dev/null", "-w", "%{http_code}", "-X", method, *body,
                                    "https://store1:9000" + path)
            statuses.append(int(curl.stdout))
        return statuses

    def assert_listed(self, *rows):
        """Compares all rows of `larder key list`, with one space between the columns and # for a time."""
        lines = stable(self.run_bash(on_terminal("larder key list")).stdout.rstrip())
        self.assertEqual([" ".join(line.split()) for line in lines[1:]], list(rows))

    def test_users_and_policies(self):
        self.follow("Create a user for one bucket")
        self.assertEqual(self.statuses("gallery", "GET /photos", "GET /invoices"), [200, 403])
        self.assertEqual(self.run_bash(f"""
            secret=$(larder key add shop --bucket invoices | {SECRET_KEY})
            curl -s -w '%{{http_code}}' --cacert ca.pem -u shop:$secret -X PUT https://store1:9000/invoices
            """).stdout, "200")

        # The auditor may only read below /photos/2030/, and that access key has an expiry.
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
        listed = self.run_at_home("larder", "ls", "--versions", "vault/").stdout
        # The DELETE has kept an old version. The client can destroy neither that version nor the bucket and
        # its settings.
        version = re.search(r"\d+v", listed)[0]
        self.assertEqual(self.statuses("laptop", "DELETE /vault/a?versionId=" + version, "DELETE /vault",
                                       "PUT /vault?versioning", "DELETE /vault?lifecycle"), [403] * 4)

        self.assert_listed("admin admin,keys never (all objects)", "gallery read,write never /photos/",
                           "shop read,write never /invoices/", "auditor read #Z /photos/2030/",
                           "camera policy never (policies: upload-only)",
                           "ann policy never (policies: own-folder)",
                           "laptop policy never (policies: keep-history)")

        self.follow("Make a bucket public")
        self.run_bash("echo hello | larder put public/a")
        download = self.run_bash("curl -fs --cacert ca.pem https://store1:9000/public/a")
        self.assertEqual(download.stdout, "hello\n")

        [(_, change)] = blocks(self.PAGE, "Change or remove an access key")
        self.assert_shows(self.run_bash(change).stdout,
                          "Changed 'auditor' in the store.\n  Permissions:  read\n"
                          "  Prefixes:     /photos/ /videos/\nRemoved 'auditor' from the store.")
        self.follow("Rotate an access key")
        # No access key has an expiry any more, so the table lacks that column.
        self.assert_listed("admin admin,keys (all objects)", "shop read,write /invoices/",
                           "camera policy (policies: upload-only)", "ann policy (policies: own-folder)",
                           "laptop policy (policies: keep-history)", "gallery2 read,write /photos/")

        self.follow("Groups")
        self.assert_shows(self.run_bash("larder key group show staff").stdout, "Group 'staff':\n"
                          "  Status:    enabled\n  Policies:  own-folder\n  Members:   ann,ben")
        self.assertEqual(self.statuses("ben", "PUT /home/ben/a", "PUT /home/ann/a"), [200, 403])


class AnotherMachine(PageTest):
    def test_the_variables_reach_the_access_keys(self):
        [(_, exports)] = blocks("larder.1.md", "Choosing a master")
        # The example must use the administrator's access key, and this store has no store2.
        exports = exports.replace("=gallery", "=admin").replace("=SECRET_KEY", "=" + self.store.account()[1])
        exports = exports.replace(",https://store2:3000", "")
        done = self.run_at_home("bash", "-ec", exports + "unset LARDER_STORE; larder key list")
        self.assertRegex(done.stdout, r"\nadmin +admin,keys ")


class Buckets(PageTest):
    PAGE = "larder-buckets.7.md"

    def test_the_guide(self):
        self.assert_shows(self.follow("Turn on versioning"), """\
created the bucket photos
versioning: on. Overwritten and deleted objects are kept as old versions.""")

        self.run_at_home("sh", "-ec", "larder put photos/cat.jpg cat.jpg; larder rm photos/cat.jpg")
        self.assert_shows(self.follow("Restore a deleted or overwritten object"), """\
# deleted             0 # /photos/cat.jpg
#v old             48213 # /photos/cat.jpg
/photos/cat.jpg: version #v is current""")

        self.follow("Lock objects against deletion")
        self.assert_prints("larder put monday.tar backups/; larder stat backups/monday.tar | grep retention",
                           "retention:  GOVERNANCE until #Z")

        self.assert_shows(self.follow("Delete old objects automatically", "Limit a bucket's size",
                                      "Allow requests from web pages (CORS)"), """\
created the bucket logs
expiry: 30 days. Objects of this age, including existing ones, are destroyed for good.
expiry of old versions: 7 days. Versions are destroyed for good this long after they were replaced or deleted.
quota: 10 GiB. Uploads are refused once objects, old versions and open uploads exceed it.
CORS origin: https://app.example. Pages from there may send S3 requests, which still need permission.""")

    def test_the_command(self):
        self.assert_shows(self.follow("Create a bucket and see its settings", "Remove a bucket"), """\
Versioning:
  Status: Enabled
Object lock: not configured
Lifecycle rules: not configured
Policy: not configured
ACL:
  private
Ownership controls: not configured
Public access block: not configured
CORS rules: not configured
Notifications: not configured
Tags: not configured
Quota: not configured
Encryption: not configured
Public: no
removed the bucket docs""")


class Objects(PageTest):
    PAGE = "larder.1.md"
    # This store listens only on loopback.
    LISTEN = []

    def test_the_page(self):
        self.assert_shows(self.follow("Work with objects"), """\
        48213 # /docs/cat.jpg
            6 # /docs/greeting
  57K          2 keys /archive/
  47K          2 keys /docs/
  17B          2 keys /www/
 104K          6 keys /
...""")
        self.assertEqual(self.run_at_home("larder", "ls").stdout.split(),
                         ["/docs/kitten.jpg", "/docs/welcome", "/www/css/main.css", "/www/index.html"])
        self.assert_prints("cmp cat.jpg copy.jpg; diff -r site restored; larder get docs/welcome", "hello")

        # The section searches by name, by a pattern, and for the largest objects.
        self.assertRegex(self.follow("Find objects"), r"^(/docs/kitten.jpg\n){2} +47K .* /docs/kitten.jpg\n")

        (self.home / "site/index.html").write_text("<h1>Hello</h1>\n")
        self.assertEqual(self.follow("Upload what has changed"), "/www/index.html\n")
        download = self.run_at_home("larder", "get", "www/index.html")
        self.assertEqual(download.stdout_bytes, b"<h1>Hello</h1>\n")
