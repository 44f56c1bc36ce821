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


def only_block(page, heading):
    """Returns the text of the block in a section that has exactly one."""
    [(_kind, text)] = blocks(page, heading)
    return text


def stable_lines(text):
    """Returns the lines as a terminal would leave them, without the parts that vary."""
    return [VARYING.sub("#", line.rpartition("\r")[2]).rstrip() for line in text.split("\n")]


class PageTest(NetworkTest):
    """Has a store on the machine store1, and a home directory with the files that the examples use."""

    PAGE = None
    # A store that listens on the network gets TLS, and the access key admin.
    LISTEN = ["--listen", "0.0.0.0", "--advertise", "store1"]

    def setUp(self):
        super().setUp()
        self.store = self.host("store1")
        self.home = self.store.root / "home"
        self.last_secret_key = ""  # follow() keeps this up to date.
        for name, data in FILES.items():
            (self.home / name).parent.mkdir(parents=True, exist_ok=True)
            (self.home / name).write_bytes(data)

        # The examples reach the store under the name store1, and expect its CA in ca.pem.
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

    def run_block(self, kind, block):
        """Runs a block of a page, and returns its output.

        A reader would copy a new secret key from the output into later commands. So this method remembers the
        last secret key that was printed, and puts it in the place of SECRET_KEY.
        """
        block = re.sub(r"\bSECRET_KEY\b", self.last_secret_key, block)
        interpreters = {"sh": ["bash", "-eo", "pipefail", "-c"], "python": ["python3", "-c"]}
        printed = self.run_at_home(*interpreters[kind], block).stdout

        secret_keys = re.findall(r"Secret key: +(\S+)", printed)
        if secret_keys:
            self.last_secret_key = secret_keys[-1]
        return printed

    def follow(self, *headings, page=None):
        """Runs the blocks of these sections, checks the output that they show, and returns all output."""
        output = ""
        for heading in headings:
            section = blocks(page or self.PAGE, heading)
            self.assertTrue(section, heading)

            printed = ""
            for kind, block in section:
                if kind == "text":  # Such a block shows the output of the previous block.
                    self.assert_shows(printed, block)
                else:
                    printed = self.run_block(kind, block)
                    output += printed
        return output

    def assert_prints(self, script, expected):
        self.assert_shows(self.run_bash(script).stdout, expected)

    def assert_shows(self, printed, shown):
        """The output must end with the lines shown. A line `...` stands for any lines."""
        pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(line) + "\n"
                          for line in stable_lines(shown.rstrip("\n")))
        actual = "\n".join(stable_lines(printed.rstrip("\n"))) + "\n"
        self.assertRegex(actual, r"(?m)^%s\Z" % pattern)


class Applications(PageTest):
    """Each test begins with the empty bucket photos, and with the access key gallery for that bucket."""

    PAGE = "larder-applications.7.md"

    def setUp(self):
        super().setUp()
        self.follow("Create a user for one bucket", page=Security.PAGE)

    def assert_larder_removes_the_objects(self):
        self.run_at_home("larder", "rm", "-r", "photos/")
        self.assertEqual(self.run_at_home("larder", "ls", "photos/").stdout, "")

    def test_aws_uploads_a_file(self):
        output = self.follow("aws")

        self.assert_shows(output, "upload: ./cat.jpg to s3://photos/cat.jpg")
        self.assert_prints("aws --profile larder --endpoint-url https://store1:9000 s3 ls s3://photos/",
                           "#      48213 cat.jpg")
        self.assert_larder_removes_the_objects()

    def test_boto3_uploads_a_file(self):
        program = only_block(self.PAGE, "boto3")
        program += 'print(s3.head_object(Bucket="photos", Key="cat.jpg")["ContentLength"])'

        output = self.run_block("python", program)

        self.assertEqual(output, f"{len(FILES['cat.jpg'])}\n")
        self.assert_larder_removes_the_objects()

    def test_rclone_uploads_a_file(self):
        self.follow("rclone")

        self.assert_prints("rclone --ca-cert ca.pem ls store:photos", "    48213 cat.jpg")
        self.assert_larder_removes_the_objects()

    def test_restic_backs_up_a_folder(self):
        output = self.follow("restic")

        # The folder has only documents/a.txt.
        self.assert_shows(output, "processed 1 files, 6 B in #\nsnapshot # saved")
        self.assert_larder_removes_the_objects()

    def test_a_mount_with_rclone_reads_and_creates_objects_but_cannot_append(self):
        can_open_fuse = self.run_at_home("sh", "-c", ": </dev/fuse", exit_status=ANY).exit_status == 0
        if not (shutil.which("fusermount3") and can_open_fuse):
            self.skipTest("needs fuse3 and /dev/fuse")

        # The section on rclone configures it, and uploads cat.jpg.
        self.follow("rclone")
        self.addCleanup(self.run_at_home, "fusermount3", "-uz", "photos", exit_status=ANY)
        self.follow("Mount a bucket", page="larder-overview.7.md")

        self.assertEqual(self.run_at_home("cat", "photos/cat.jpg").stdout_bytes, FILES["cat.jpg"])
        # The manual's mount cannot append to an object.
        self.run_at_home("sh", "-c", "echo more >>photos/cat.jpg", exit_status=FAILURE)

        # After the unmount, cat.jpg is unchanged, and the file that the manual has copied is stored.
        wait_for("the mount is idle",
                 lambda: self.run_at_home("fusermount3", "-u", "photos", exit_status=ANY).exit_status == 0)
        for name in "cat.jpg", "monday.tar":
            self.assertEqual(self.run_at_home("larder", "get", "photos/" + name).stdout_bytes, FILES[name])

    def test_mc_uploads_a_file(self):
        if not os.path.exists(MC + "/mc"):
            self.skipTest("needs mc, which tools/deps.sh installs if it finds micromamba")

        self.follow("mc")

        self.assert_prints("mc ls store/photos", "[# UTC]  47KiB STANDARD cat.jpg")


class Security(PageTest):
    PAGE = "larder-security.7.md"

    def assert_status(self, user, method, path, expected):
        """Sends an S3 request as the user, who must be the last one that the page has created."""
        body = ["--data-binary", "x"] if method == "PUT" else []
        curl = self.run_at_home("curl", "-s", "--cacert", "ca.pem", "-u", f"{user}:{self.last_secret_key}",
                                "-o", "/dev/null", "-w", "%{http_code}", "-X", method, *body,
                                "https://store1:9000" + path)
        self.assertEqual(int(curl.stdout), expected, f"{method} {path} as {user}")

    def assert_access_keys(self, *rows):
        """Compares all rows of `larder key list`, with one space between the columns and # for a time."""
        table = self.run_bash(on_terminal("larder key list")).stdout
        _heading, *lines = stable_lines(table.rstrip())
        self.assertEqual([" ".join(line.split()) for line in lines], list(rows))

    def test_each_user_of_the_page_has_only_the_described_permissions(self):
        """The later sections of the page change the users of the earlier sections, so this is one test."""
        # gallery can reach only the bucket photos.
        self.follow("Create a user for one bucket")
        self.assert_status("gallery", "GET", "/photos", 200)
        self.assert_status("gallery", "GET", "/invoices", 403)

        # A user for a bucket that does not exist yet can create it.
        creation = self.run_bash(f"""
            secret=$(larder key add shop --bucket invoices | {SECRET_KEY})
            curl -s -w '%{{http_code}}' --cacert ca.pem -u shop:$secret -X PUT https://store1:9000/invoices
            """)
        self.assertEqual(creation.stdout, "200")

        # auditor may only read below /photos/2030/.
        self.follow("Permissions")
        self.assert_status("auditor", "GET", "/photos?prefix=2030/", 200)
        self.assert_status("auditor", "GET", "/photos", 403)
        self.assert_status("auditor", "PUT", "/photos/2030/a", 403)

        # camera may upload and overwrite, and nothing else.
        self.follow("Upload only")
        self.assert_status("camera", "PUT", "/inbox/a", 200)
        self.assert_status("camera", "PUT", "/inbox/a", 200)
        self.assert_status("camera", "GET", "/inbox/a", 403)
        self.assert_status("camera", "GET", "/inbox", 403)
        self.assert_status("camera", "DELETE", "/inbox/a", 403)

        # ann may use only the folder with her name.
        self.follow("A folder for each user")
        self.assert_status("ann", "PUT", "/home/ann/a", 200)
        self.assert_status("ann", "GET", "/home/ann/a", 200)
        self.assert_status("ann", "GET", "/home?prefix=ann/", 200)
        self.assert_status("ann", "DELETE", "/home/ann/a", 204)
        self.assert_status("ann", "PUT", "/home/bob/a", 403)
        self.assert_status("ann", "GET", "/home", 403)

        # laptop may write, read, list and delete.
        self.follow("Backups that the client cannot destroy")
        self.assert_status("laptop", "PUT", "/vault/a", 200)
        self.assert_status("laptop", "GET", "/vault/a", 200)
        self.assert_status("laptop", "GET", "/vault", 200)
        self.assert_status("laptop", "DELETE", "/vault/a", 204)

        # The DELETE has kept an old version. laptop can destroy neither that version nor the bucket and its
        # settings.
        versions = self.run_at_home("larder", "ls", "--versions", "vault/").stdout
        version_id = re.search(r"\d+v", versions)[0]
        self.assert_status("laptop", "DELETE", "/vault/a?versionId=" + version_id, 403)
        self.assert_status("laptop", "DELETE", "/vault", 403)
        self.assert_status("laptop", "PUT", "/vault?versioning", 403)
        self.assert_status("laptop", "DELETE", "/vault?lifecycle", 403)

        # The columns are the access key, its permissions, its expiry, and what it can reach.
        self.assert_access_keys("admin admin,keys never (all objects)",
                                "gallery read,write never /photos/",
                                "shop read,write never /invoices/",
                                "auditor read #Z /photos/2030/",
                                "camera policy never (policies: upload-only)",
                                "ann policy never (policies: own-folder)",
                                "laptop policy never (policies: keep-history)")

        # A public bucket needs no credentials.
        self.follow("Make a bucket public")
        self.run_bash("echo hello | larder put public/a")
        download = self.run_bash("curl -fs --cacert ca.pem https://store1:9000/public/a")
        self.assertEqual(download.stdout, "hello\n")

        # auditor is changed and then removed.
        change = self.run_bash(only_block(self.PAGE, "Change or remove an access key"))
        self.assert_shows(change.stdout, "Changed 'auditor' in the store.\n"
                                         "  Permissions:  read\n"
                                         "  Prefixes:     /photos/ /videos/\n"
                                         "Removed 'auditor' from the store.")

        # gallery2 replaces gallery. No access key has an expiry any more, so the table lacks that column.
        self.follow("Rotate an access key")
        self.assert_access_keys("admin admin,keys (all objects)",
                                "shop read,write /invoices/",
                                "camera policy (policies: upload-only)",
                                "ann policy (policies: own-folder)",
                                "laptop policy (policies: keep-history)",
                                "gallery2 read,write /photos/")

        # ben gets the policy own-folder through a group.
        self.follow("Groups")
        self.assert_prints("larder key group show staff", "Group 'staff':\n"
                                                          "  Status:    enabled\n"
                                                          "  Policies:  own-folder\n"
                                                          "  Members:   ann,ben")
        self.assert_status("ben", "PUT", "/home/ben/a", 200)
        self.assert_status("ben", "PUT", "/home/ann/a", 403)


class AnotherMachine(PageTest):
    def test_the_variables_of_the_example_suffice_to_list_the_access_keys(self):
        exports = only_block("larder.1.md", "Choosing a master")
        # The example must use the administrator's access key, and this store has no store2.
        admin_secret_key = self.store.account()[1]
        exports = exports.replace("=gallery", "=admin")
        exports = exports.replace("=SECRET_KEY", "=" + admin_secret_key)
        exports = exports.replace(",https://store2:3000", "")

        # Without LARDER_STORE, the command knows as little as it would on another machine.
        listing = self.run_at_home("bash", "-ec", exports + "unset LARDER_STORE; larder key list")

        self.assertRegex(listing.stdout, r"\nadmin +admin,keys ")


class Buckets(PageTest):
    PAGE = "larder-buckets.7.md"

    def test_versioning_locks_expiry_quota_and_cors_work_as_described(self):
        self.assert_shows(self.follow("Turn on versioning"), """\
created the bucket photos
versioning: on. Overwritten and deleted objects are kept as old versions.""")

        # The next section lists the versions of a deleted object, and restores it.
        self.run_at_home("sh", "-ec", "larder put photos/cat.jpg cat.jpg; larder rm photos/cat.jpg")
        self.assert_shows(self.follow("Restore a deleted or overwritten object"), """\
# deleted             0 # /photos/cat.jpg
#v old             48213 # /photos/cat.jpg
/photos/cat.jpg: version #v is current""")

        # A new object in the locked bucket gets the default retention.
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

    def test_a_bucket_is_created_shown_and_removed(self):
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

    def test_objects_are_stored_found_and_synchronized(self):
        # The first section uploads FILES, and prints a listing and the space that each folder takes.
        self.assert_shows(self.follow("Work with objects"), """\
        48213 # /docs/cat.jpg
            6 # /docs/greeting
  57K          2 keys /archive/
  47K          2 keys /docs/
  17B          2 keys /www/
 104K          6 keys /
...""")

        # It has also downloaded, renamed and deleted objects.
        self.assertEqual(self.run_at_home("larder", "ls").stdout.split(),
                         ["/docs/kitten.jpg", "/docs/welcome", "/www/css/main.css", "/www/index.html"])
        self.run_at_home("cmp", "cat.jpg", "copy.jpg")
        self.run_at_home("diff", "-r", "site", "restored")
        self.assert_prints("larder get docs/welcome", "hello")

        # The section searches by name, by a pattern, and for the largest objects.
        self.assertRegex(self.follow("Find objects"), r"^(/docs/kitten.jpg\n){2} +47K .* /docs/kitten.jpg\n")

        # A sync uploads only the file that has changed.
        (self.home / "site/index.html").write_text("<h1>Hello</h1>\n")
        self.assertEqual(self.follow("Upload what has changed"), "/www/index.html\n")
        download = self.run_at_home("larder", "get", "www/index.html")
        self.assertEqual(download.stdout_bytes, b"<h1>Hello</h1>\n")
