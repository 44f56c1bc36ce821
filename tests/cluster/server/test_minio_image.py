"""What the image `minio` adds, without an image: the first buckets, and the work of root.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
image's scripts start as root, prepare the directories and read the secrets, and then run larder as user 900.
"""
import os
import pathlib
import re
import shutil
import tempfile
import unittest

from command_runner import run_command
from harness import ROOT, fetch
from supervised import ServerTest
from waiting import wait_for

CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.
PACKAGE = pathlib.Path(ROOT, "tools/package")
# "hidden" marks the secrets in these tests.
PASSWORD = 'hidden"\\$x:@password'
USER_NAME = "MINIO_ROOT_USER=app"
ROOT_USER = [USER_NAME, "MINIO_ROOT_PASSWORD=" + PASSWORD]


def make_folders(top, *names):
    for name in names:
        (top / name).mkdir(parents=True)


def buckets(store):
    return re.findall("<Name>(.*?)<", store.s3().request("GET", "/").body.decode())


class BucketFolderTest(ServerTest):
    def test_the_empty_folders_of_a_new_store_become_buckets(self):
        store = self.local_machine()
        store.env = [*ROOT_USER, "LARDER_BUCKETS=listed,photos"]
        # larder uses these names for its own files in a disk's directory.
        own_names = ["index", "pending", "security", "volume"]
        make_folders(store / "a", "lost+found", "photos", *own_names)
        make_folders(store / "b", "photos", "second")
        store.start("a", "b")
        expected = sorted(["listed", "photos", "second", *own_names])
        self.assertEqual(buckets(store), expected)
        self.assertTrue((store / "a/lost+found").exists())
        stored = self.fill(store, {"/photos/a": b"kept"})

        # A service runs its mkdir at every start, which must not bring back a bucket that was removed.
        store.run_larder("bucket", "second", "--remove")
        store.stop()
        make_folders(store / "a", "photos", "pending", "second")
        make_folders(store / "c", "third")
        self.assert_refused(store, ["a", "b", "c"], "c is not empty")
        store.start("a", "b")
        self.assertEqual(buckets(store), [name for name in expected if name != "second"])
        self.assert_readable(store, stored)

        # Some health checks ask the console's port.
        console = f"https://{store.host}:{store.port + CONSOLE_OFFSET}"
        self.expect(fetch("GET", console + "/minio/health/live"), 200)

    def test_anything_else_is_refused_and_left_untouched(self):
        store = self.local_machine()
        make_folders(store.top, "nested/photos/2020", "file/photos", "hidden/.cache", "link", "name/Photos",
                     "empty", "fine/photos")
        (store / "file/photos/a").write_text("not an object")
        (store / "link/photos").symlink_to(store / "empty")
        # The disk "fine" would be accepted alone. Each of the others has something that is not an empty,
        # visible folder.
        for name in "nested", "file", "hidden", "link":
            self.assert_refused(store, ["fine", name], name + " is not empty")
        self.assert_refused(store, ["fine", "name"], "'Photos' cannot become a bucket", status=2)


class InitialBucketTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.start("a", env=ROOT_USER)
        self.url = self.store.settings["s3"]

    def s3_succeeds(self, method, path, body=b"", **query):
        return self.expect(self.store.s3().request(method, path, body, **query), 200, 204)

    def test_a_bucket_that_a_client_creates_between_two_attempts_stays_private(self):
        def folders():
            """Returns the hash folders, such as 3f/a0, in which the volume keeps its files."""
            return set((self.store / "a/volume").glob("[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]"))

        def pause_between_attempts():
            """Leaves the supervisor paused if it is between two attempts, and returns whether it is.
            During an attempt, it has a second connection to its master."""
            self.store.server.pause()
            sockets = run_command("ss", "-Htnp", "dst", f"{self.store.host}:{self.store.port}").stdout
            is_between_attempts = sockets.count(f"pid={self.store.server.pid},") == 1
            if not is_between_attempts:
                self.store.server.resume()
            return is_between_attempts

        # Creating the bucket once shows the folder of its marker, the file that stands for the bucket.
        before = folders()
        self.s3_succeeds("PUT", "/photos")
        (obstacle,) = folders() - before
        self.store.run_larder("bucket", "photos", "--remove")
        self.store.stop()

        # A file in place of the folder of the bucket's marker makes each attempt fail.
        shutil.rmtree(obstacle, ignore_errors=True)
        obstacle.touch()
        self.store.launch("a", env=[*ROOT_USER, "LARDER_BUCKETS=photos:public"])
        self.store.await_output("cannot create the bucket photos")

        # A client creates the bucket before the supervisor's next attempt.
        wait_for("the supervisor stands between two attempts", pause_between_attempts,
                 every=0.1, ignoring=OSError)
        obstacle.unlink()
        self.s3_succeeds("PUT", "/photos")
        self.store.server.resume()
        self.store.await_banner()
        # The file "pending" lists the buckets that the supervisor has yet to create.
        wait_for("the start is complete", lambda: not (self.store / "a/pending").exists())
        self.expect(fetch("GET", self.url + "/photos"), 403)
        self.assertIn("its permission is not applied", self.store.output())

    def test_only_a_new_bucket_gets_its_permission(self):
        names = ["old", "download", "upload", "public", "none", "private", "plain"]
        # Each entry is BUCKET or BUCKET:PERMISSION. Commas, semicolons and spaces all separate them.
        listed = ("old:public,native:public, plain;"
                  "download:download,upload:upload,public:public,none:none,private:private")

        def start():
            self.store.start("a", env=[*ROOT_USER, "LARDER_BUCKETS=" + listed])

        def public_access():
            """Returns what a stranger may do in each bucket, and leaves out the private ones."""
            found = {}
            for name in names:
                responses = {"list": fetch("GET", f"{self.url}/{name}"),
                             "read": fetch("GET", f"{self.url}/{name}/x"),
                             "write": fetch("PUT", f"{self.url}/{name}/y", b"y")}
                if allowed := [action for action, response in responses.items() if response.status == 200]:
                    found[name] = allowed
            return found

        # Two of the listed buckets exist already, and stay private.
        self.s3_succeeds("PUT", "/old")
        self.fill(self.store, {"/native/x": b"x"})
        self.store.stop()
        start()
        self.expect(fetch("GET", self.url + "/native/x"), 403)
        self.fill(self.store, {f"/{name}/x": b"x" for name in names})
        self.assertEqual(public_access(), {"download": ["list", "read"], "upload": ["write"],
                                           "public": ["list", "read", "write"]})

        # A restart does not undo later changes of the policies.
        download_policy = self.s3_succeeds("GET", "/download", policy="").body
        self.s3_succeeds("PUT", "/public", download_policy.replace(b":::download", b":::public"), policy="")
        self.s3_succeeds("DELETE", "/download", policy="")
        self.store.stop()
        start()
        self.assertEqual(public_access(), {"upload": ["write"], "public": ["list", "read"]})

        # Nor does a rebuild of the index.
        self.store.stop()
        shutil.rmtree(self.store / "a/index")
        self.store.env = ROOT_USER
        self.store.run("a", "--setup-only", "--replace", "a")
        start()
        self.assertEqual(public_access(), {"upload": ["write"], "public": ["list", "read"]})


@unittest.skipUnless(os.geteuid() == 0, "needs root to change a file's owner")
class RootTest(unittest.TestCase):
    """The scripts are laid out as in the image, but the programs only print who runs them, and with what."""

    def setUp(self):
        # User 900 cannot enter the runner's temporary directory.
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))).resolve()
        previous_umask = os.umask(0o022)
        self.addCleanup(os.umask, previous_umask)
        self.dir.chmod(0o755)
        make_folders(self.dir, "bin", "lib/programs", "top")
        self.top = self.dir / "top"  # The commands run in this directory.
        lib = self.dir / "lib"
        shutil.copy(PACKAGE / "entrypoint.sh", lib / "entrypoint")
        shutil.copy(PACKAGE / "minio/unprivileged.sh", lib / "unprivileged")
        shutil.copy(PACKAGE / "certificates.sh", lib)
        shutil.copy(PACKAGE / "minio/preparation.sh", lib)
        (self.dir / "bin/minio").symlink_to(lib / "entrypoint")
        for name in "larder", "larder-volume":
            (lib / "programs" / name).write_text('#!/bin/sh\ncat /proc/$$/status; env; echo "$@"\n')
            (self.dir / "bin" / name).symlink_to(lib / "unprivileged")
        for path in lib.rglob("*"):
            path.chmod(0o755)

    def in_image(self, command, env=ROOT_USER, **options):
        """Runs a shell command as root, with the image's PATH and only these variables."""
        return run_command("env", "-i", f"PATH={self.dir}/bin:/usr/bin:/bin", f"HOME={self.dir}", *env,
                           "sh", "-c", command, cwd=self.top, **options)

    def given_away(self):
        """Returns the paths that no longer belong to root."""
        return sorted(str(path.relative_to(self.top)) for path in self.top.rglob("*") if path.lstat().st_uid)

    def test_no_route_keeps_the_privileges(self):
        # Each command ends up as user 900, without capabilities. It keeps group 44, but not root's group 0.
        for command in ("../lib/entrypoint server data", "../lib/entrypoint larder server data",
                        "minio server data", "minio --version", "larder status", "larder-volume --help"):
            output = self.in_image("setpriv --groups 0,44 " + command).stdout
            for line in (r"Uid:(\t900){4}", r"Gid:(\t900){4}", r"Groups:\t44 900 ?", r"CapPrm:\t0+",
                         r"NoNewPrivs:\t1"):
                self.assertRegex(output, f"(?m)^{line}$", command)

        # Any other user stays who it is.
        self.assertIn("Uid:\t1000\t", self.in_image("setpriv --reuid 1000 minio server other").stdout)

        # If root cannot switch to user 900, nothing runs.
        for command in "minio server other", "larder status":
            refusal = self.in_image("setpriv --bounding-set -setuid " + command, exit_status=2)
            self.assertIn("never runs as root", refusal.stderr)
            self.assertNotIn("Uid:", refusal.output)
        self.assertEqual(os.listdir(self.top), ["data"])  # "other" was never created.

    def test_a_program_does_not_learn_the_path_that_keeps_the_privileges(self):
        """A program suggests commands under its own name, and its real path would bypass the switch to user
        900. Here, bash stands in for larder, and prints that name."""
        shutil.copy(shutil.which("bash"), self.dir / "lib/programs/larder")
        for user in 0, 1000:
            finished = self.in_image(f"setpriv --reuid {user} larder -c 'echo $0'")
            self.assertEqual(finished.stdout, "larder\n")
            self.assertEqual(finished.stderr, "")

    def test_default_buckets_may_have_permissions(self):
        shutil.copy(PACKAGE / "minio/default-command.sh", self.dir / "bin")
        variables = [*ROOT_USER, "MINIO_DATA_DIR=data", "MINIO_DEFAULT_BUCKETS=one:download, two;three:none"]
        output = self.in_image("default-command.sh", variables).stdout
        self.assertIn("\nLARDER_BUCKETS=one:download, two;three:none\n", output)

    def test_the_default_command_uses_the_certificate_in_certs(self):
        # This copy of the script uses a directory of the test instead of /certs.
        certs = self.top / "certs"
        script = self.dir / "bin/default-command.sh"
        original = (PACKAGE / "minio/default-command.sh").read_text()
        script.write_text(original.replace("=/certs", f"={certs}"))
        script.chmod(0o755)

        def start(scheme, **options):
            return self.in_image(script.name, [*ROOT_USER, "MINIO_DATA_DIR=data", "MINIO_SCHEME=" + scheme],
                                 **options)

        # Without a certificate, only plain HTTP starts.
        self.assertIn("must be http or https", start("tls", exit_status=2).stderr)
        self.assertIn("public.crt is missing", start("https", exit_status=2).stderr)
        certs.mkdir()
        self.assertIn("public.crt is missing", start("HTTPS", exit_status=2).stderr)
        self.assertIn(" --no-tls ", start("http").stdout)

        # With a certificate, TLS is on even if MINIO_SCHEME is empty.
        self.in_image("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=test "
                      "-addext subjectAltName=IP:127.0.0.1 -out certs/public.crt -keyout certs/private.key")
        (certs / "private.key").chmod(0o644)
        for scheme in "https", "":
            finished = start(scheme)
            self.assertIn(f" --tls --tls-cert={certs}/public.crt ", finished.stdout)
            self.assertNotIn("MINIO_SCHEME", finished.output)

    def test_root_does_not_act_on_what_user_900_can_change(self):
        make_folders(self.top, "volume/inner", "system")
        (self.top / "shortcut").symlink_to("volume/inner")
        for name in "secret", "volume/secret":
            (self.top / name).write_text("hidden\n")
            (self.top / name).chmod(0o600)
        for name in "owned", "writable", "volume/inner/variables":
            (self.top / name).write_text(
                f"MINIO_VOLUMES=system\nMINIO_ROOT_PASSWORD_FILE={self.top}/secret\n")
        (self.top / "writable").chmod(0o666)
        (self.top / "owned").chmod(0o444)
        for name in "owned", "volume":
            os.chown(self.top / name, 900, 900)

        # Each file of variables names the directory "system" and root's file "secret". Root must neither give
        # that directory away nor read that file.
        files = {
            "user 900 owns the file": "owned",
            "everyone can write the file": "writable",
            "user 900 owns a directory above it": "volume/inner/variables",
            "a link leads into that directory": "shortcut/variables",
        }
        for case, name in files.items():
            finished = self.in_image("minio server", [USER_NAME, f"MINIO_CONFIG_ENV_FILE={self.top}/{name}"])
            self.assertNotIn("hidden", finished.output, case)
            self.assertIn("user 900 can change", finished.stderr, case)
        self.assertEqual(self.given_away(), ["owned", "volume"])

        # A password file in that user's directory is not read as root either.
        variables = [USER_NAME, f"MINIO_ROOT_PASSWORD_FILE={self.top}/volume/secret"]
        self.assertNotIn("hidden", self.in_image("minio server volume", variables).output)

    def test_only_directories_without_data_change_their_owner(self):
        make_folders(self.top, "empty", "folders/one", "folders/lost+found", "file/one", "deep/one/two",
                     "deep-file/one", "has-link", "target/inner", "refused")
        (self.top / "file/.letter").touch()
        (self.top / "deep-file/one/letter").touch()
        (self.top / "has-link/one").symlink_to("../target/inner")
        (self.top / "link").symlink_to("target")
        (self.top / "dangling").symlink_to("target/absent")

        # A start that fails for lack of a root user gives nothing away.
        self.in_image("minio server refused", env=[], exit_status=2)

        without_data = f"./empty/ {self.top}//folders new/-disk{{1...2}}"
        with_data = "file deep deep-file file/.letter"
        with_links = "has-link link link/ link/. link/inner link/absent link/../target dangling dangling/x"
        self.in_image(f"minio server {without_data} {with_data} {with_links}")

        self.assertEqual(self.given_away(), ["empty", "folders", "folders/one", "new/-disk1", "new/-disk2"])
        self.assertEqual(os.listdir(self.top / "target"), ["inner"])

    def start_with_file_of_variables(self, content, **options):
        (self.top / "variables").write_bytes(content)
        return self.in_image("minio server data", [*ROOT_USER, "MINIO_CONFIG_ENV_FILE=variables"], **options)

    def test_the_file_of_variables_may_have_any_usual_encoding_and_spelling(self):
        line = "MINIO_API_CORS_ALLOW_ORIGIN=https://ä.example"
        contents = {
            "UTF-8 with a byte order mark": line.encode("utf-8-sig"),
            "UTF-16 from Windows": (line + "\r\n").encode("utf-16"),
            "big-endian UTF-16": ("\ufeff" + line).encode("utf-16-be"),
            "only carriage returns": f"# note\r{line}\r".encode(),
            "spaces around the equals sign": line.replace("=", " = ").encode(),
            "lower case": line.lower().encode(),
            "a comment and a section of an INI file": f"; MINIO_DOMAIN=comment\n[section]\n{line}".encode(),
        }
        for case, content in contents.items():
            with self.subTest(case):
                finished = self.start_with_file_of_variables(content)
                self.assertIn(f"\n{line}\n", finished.stdout)
                self.assertNotIn("MINIO_DOMAIN", finished.output)

    def test_the_file_of_variables_may_set_those_of_larder(self):
        finished = self.start_with_file_of_variables(b"LARDER_ENCRYPTED_DISKS=on")
        self.assertIn("\nLARDER_ENCRYPTED_DISKS=on\n", finished.stdout)

    def test_an_unclear_line_stops_the_start_and_is_not_printed(self):
        for line in "MINIO_ROOT_PASSWORD: hidden", "set MINIO_ROOT_PASSWORD=hidden":
            refusal = self.start_with_file_of_variables(f"\r\n{line}\r\n".encode(), exit_status=2)
            self.assertIn("line 2 of variables is not understood", refusal.stderr)
            self.assertNotIn("hidden", refusal.output)

    def write_private_file(self, name, content):
        """Writes a file that only root can read, and returns two relative paths to it through links."""
        (self.top / name).write_text(content)
        (self.top / name).chmod(0o600)
        (self.top / f"link-{name}").symlink_to(name)
        (self.top / "here").symlink_to(".")
        return f"link-{name}", f"here/{name}"

    def test_root_reads_a_private_password_but_not_through_a_link(self):
        paths_through_links = self.write_private_file("secret", "hidden-password\n")

        def start(password_file):
            variables = [USER_NAME, f"MINIO_ROOT_PASSWORD_FILE={password_file}"]
            return self.in_image("minio server data", variables)

        self.assertIn("\nMINIO_ROOT_PASSWORD=hidden-password\n", start(self.top / "secret").stdout)
        for path in paths_through_links:
            self.assertNotIn("hidden", start(path).output)

    def test_root_reads_a_private_file_of_variables_but_not_through_a_link(self):
        paths_through_links = self.write_private_file(
            "variables",
            "# MINIO_DOMAIN=comment\n"
            "export MINIO_ROOT_USER='app'\r\n"
            'MINIO_ROOT_PASSWORD="hidden$(>ran)"\n'
            "PATH=/absent\n"
            "MINIO_VOLUMES=one two\n")

        # No shell runs the file, so $(>ran) stays as it is, and PATH is not applied.
        output = self.in_image("minio server", ["MINIO_CONFIG_ENV_FILE=variables"]).stdout
        self.assertCountEqual(re.findall(r"(?m)^MINIO_(?:ROOT|DOMAIN|CONFIG).*", output),
                              ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=hidden$(>ran)"])
        self.assertIn("-- one two\n", output)

        for path in paths_through_links:
            refusal = self.in_image("minio server", [f"MINIO_CONFIG_ENV_FILE={path}"], exit_status=2)
            self.assertIn("cannot read", refusal.stderr)
