"""What the image `minio` adds, without an image: bucket folders, the small mc, and the work of root."""
import concurrent.futures
import http.server
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import threading
import unittest

from harness import ROOT, fetch, patience
from supervised import Endpoint, ServerTest

PACKAGE = pathlib.Path(ROOT, "tools/package")
PASSWORD = 'hidden"\\$x:@password'
KEY = ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=" + PASSWORD]


def run(argv, **how):
    return subprocess.run(list(map(str, argv)), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=120 * patience(), **how)


def make_folders(top, *names):
    for name in names:
        (top / name).mkdir(parents=True)


def buckets(store):
    return re.findall("<Name>(.*?)<", store.s3().request("GET", "/").body.decode())


class BucketFolderTest(ServerTest):
    def test_the_empty_folders_of_a_new_store_become_buckets(self):
        store = self.local_machine()
        store.env = [*KEY, "LARDER_BUCKETS=listed,photos"]
        own_names = ["index", "pending", "security", "volume"]
        make_folders(store / "a", "lost+found", "photos", *own_names)
        make_folders(store / "b", "photos", "second")
        store.start("a", "b")
        expected = sorted(["listed", "photos", "second", *own_names])
        self.assertEqual(buckets(store), expected)
        self.assertTrue((store / "a/lost+found").exists())
        stored = self.fill(store, {"/photos/a": b"kept"})

        # A service runs its mkdir at every start, which must not bring back a bucket that was removed.
        store.larder("bucket", "second", "--remove")
        store.stop()
        make_folders(store / "a", "photos", "pending", "second")
        make_folders(store / "c", "third")
        self.assert_refused(store, ["a", "b", "c"], "c is not empty")
        store.start("a", "b")
        self.assertEqual(buckets(store), [name for name in expected if name != "second"])
        self.assert_readable(store, stored)

        # Some health checks ask the console's port.
        self.expect(fetch("GET", f"http://{store.host}:{store.port + 11}/minio/health/live"), 200)

    def test_anything_else_is_refused_and_left_untouched(self):
        store = self.local_machine()
        make_folders(store.top, "nested/photos/2020", "file/photos", "hidden/.cache", "link", "name/Photos",
                     "empty", "fine/photos")
        (store / "file/photos/a").write_text("not an object")
        (store / "link/photos").symlink_to(store / "empty")
        for name in "nested", "file", "hidden", "link":
            self.assert_refused(store, ["fine", name], name + " is not empty")
        self.assert_refused(store, ["fine", "name"], "'Photos' cannot become a bucket", status=2)


class McTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.start("a", env=KEY)
        self.url = self.store.settings["s3"]
        self.mc(shlex.join(["alias", "set", "store", self.url + "/", "app", PASSWORD]))

    def mc(self, command, status=0, env=()):
        done = run(["env", f"MC_CONFIG_DIR={self.store.root}/mc", *env, PACKAGE / "mc.sh",
                    *shlex.split(command)])
        self.assertEqual(done.returncode, status, done)
        self.assertNotIn("hidden", done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_health_checks_and_buckets(self):
        self.assertEqual((self.store.root / "mc/store.alias").stat().st_mode & 0o777, 0o600)
        self.assertIn("is ready", self.mc("ready other", env=["MC_HOST_other=" + self.url]))
        self.mc("ping store --count 1")
        self.mc("ping -x store")
        self.mc("mb --region=eu-west-1 store/one store/two/")
        self.assertIn("already own", self.mc("mb store/one store/three", status=1))
        self.mc("--quiet mb -p --with-versioning store/one")
        self.mc("mb --with-lock store/locked")
        self.mc("mb -p --with-lock store/locked")
        self.mc("version enable store/two")
        for path in "/one?versioning", "/two?versioning", "/locked?object-lock":
            self.assertIn(b">Enabled<", self.store.s3().request("GET", path.split("?")[0],
                                                                **{path.split("?")[1]: ""}).body)
        signed = "MC_HOST_other=" + self.url.replace("//", f"//app:{PASSWORD}@")
        self.assertEqual(re.findall(r"(\w+)/\n", self.mc("ls other", env=[signed])), buckets(self.store))
        self.assertEqual(buckets(self.store), ["locked", "one", "three", "two"])
        self.assertIn("HTTP/1.1 200", self.mc("ls store --debug"))

        for command, message in (
                (f"alias set bad {self.url} app hidden-but-wrong", "cannot use"), ("ls bad", "no alias"),
                ("mb store/admin", "cannot create"), ("mb store/a?b", "cannot be a bucket"),
                ("mb store", "names no bucket"), ("mb ../x/one", "not an alias"),
                ("anonymous set download store/absent", "cannot read the policy"),
                ("mb store/four --region", "needs a value"), ("mb -p=false store/four", "only a small mc"),
                ("admin user rm store hidden-key", "only a small mc"), ("", "only a small mc"),
                ("rb store/one", "only a small mc"), ("ls store/one", "only a small mc"),
                ("ls --recursive store", "only a small mc"), ("ls -p store", "only a small mc"),
                ("mb store/four/folder", "only a small mc"), ("ping store", "only a small mc"),
                ("mb -p --with-lock store/three", "cannot be used with --with-lock"),
                ("mb -v store/four", "only a small mc"), ("-v mirror a store/one", "only a small mc"),
                ("anonymous set custom store/one", "only a small mc")):
            self.assertIn(message, self.mc(command, status=1))
        self.assertIn("cannot create", self.mc("mb other/four", status=1, env=["MC_HOST_other=" + self.url]))
        self.assertEqual(len(buckets(self.store)), 4)
        self.store.stop()
        self.assertIn("offline", self.mc("ping store -c 1", status=1))

    def test_anonymous_set_opens_only_what_it_names(self):
        def rights():
            """Returns what a stranger can read (r) and write (w) in each folder."""
            return ["r" * (fetch("GET", f"{self.url}/site/{folder}/x").status == 200)
                    + "w" * (fetch("PUT", f"{self.url}/site/{folder}/y", b"y").status == 200)
                    for folder in "abc"]
        self.mc("mb store/site")
        self.fill(self.store, {f"/site/{folder}/x": b"x" for folder in "abc"})
        for command, expected in (("download store/site/a/", ["r", "", ""]),
                                  ("upload store/site/b", ["r", "w", ""]),
                                  ("public store/site/a/", ["rw", "w", ""]),
                                  ("none store/site/b", ["rw", "", ""]),
                                  ("private store/site/a/", ["", "", ""]),
                                  ("public store/site", ["rw"] * 3), ("download store/site/", ["r"] * 3)):
            self.mc("anonymous set " + command)
            self.assertEqual(rights(), expected, command)
        self.mc("""anonymous set public 'store/site/"]'""", status=1)

        for narrower in "none", "upload":
            self.assertIn("cannot restrict", self.mc(f"anonymous set {narrower} store/site/a/", status=1))
        self.mc("anonymous set public store/site/b/")
        self.assertIn("site/b/ keeps its own permission", self.mc("anonymous set none store/site"))
        self.assertEqual(rights(), ["", "rw", ""])

        self.mc("anonymous set none store/site/b/")
        self.store.larder("bucket", "site", "--public", "on")
        self.assertIn("another client", self.mc("anonymous set none store/site", status=1))
        self.assertEqual(rights(), ["r"] * 3)

    def test_admin_commands_have_only_the_rights_of_the_alias(self):
        policy = self.store.root / "policy"
        policy.write_text('{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", '
                          '"Resource": "arn:aws:s3:::*"}]}')
        # This curl records its arguments, which every user of a machine can see.
        make_folders(self.store.root, "bin")
        spy, seen = self.store.root / "bin/curl", self.store.root / "arguments"
        spy.write_text(f'#!/bin/sh\necho "$@" >>{seen}\nexec {shutil.which("curl")} "$@"\n')
        spy.chmod(0o755)
        env = [f"PATH={spy.parent}:{os.environ['PATH']}", f"LARDER_STORE={self.store / 'a'}",
               "MC_HOST_user=" + self.url.replace("//", f"//user:{PASSWORD}@"), "MC_HOST_nobody=" + self.url]
        self.mc(shlex.join(["admin", "user", "add", "store", "user", PASSWORD]), env=env)
        self.mc("admin policy attach store readwrite -u user")
        self.mc("mb user/one", env=env)
        before = self.store.larder("key", "list", "--json")
        commands = ["info ALIAS", "user add ALIAS other hidden-key", f"policy create ALIAS all {policy}",
                    "policy attach ALIAS all --user user", "policy set ALIAS readonly user=user",
                    "user svcacct add ALIAS app --access-key service --secret-key hidden-key"]
        for command, alias in itertools.product(commands, ("user", "nobody")):
            self.assertIn("cannot", self.mc("admin " + command.replace("ALIAS", alias), status=1, env=env))
        for command in ("policy attach store readonly --group staff", "policy set store readonly group=staff",
                        "policy attach store readonly", "user svcacct add store user", "user add store other",
                        "user add store a+b hidden-key",
                        "user svcacct add store app --access-key one --secret-key hidden-key --expiry 2040"):
            self.assertIn("only a small mc", self.mc("admin " + command, status=1))
        self.mc("admin user add store app hidden-key", status=1)
        self.mc("admin user svcacct add store app --access-key one --secret-key hidden-key "
                "--policy /dev/null", status=1)
        self.assertEqual(self.store.larder("key", "list", "--json"), before)
        for command in commands:
            self.mc("admin " + command.replace("ALIAS", "store"), env=env)
        self.assertIn("/admin/accounts", seen.read_text())
        self.assertNotIn("hidden", seen.read_text())

    def test_secret_keys_with_spaces_or_a_dash(self):
        for number, secret in enumerate(("hidden  with %20 spaces", "-hidden-dash", "-hidden=dash")):
            user = f"user{number}"
            for command in ["admin", "user", "add", "store"], ["alias", "set", "own", self.url]:
                if secret.startswith("-"):
                    self.assertIn("write '--'", self.mc(shlex.join([*command, user, secret]), status=1))
                self.mc(shlex.join([*command, user, "--", secret]))
            self.mc(f"admin policy attach store readwrite --user {user}")
            self.mc(f"mb own/{user}")
            self.expect(Endpoint(self.url, (user, secret)).request("GET", "/" + user), 200)

    def mock(self, respond):
        """Serves the alias `mock`. Returns its environment, and the list of the requests that arrive."""
        requests = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                requests.append((self.command, self.rfile.read(int(self.headers["Content-Length"] or 0))))
                self.wfile.write(respond(len(requests)))
            do_PUT = do_POST = do_GET
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        return [f"MC_HOST_mock=http://127.0.0.1:{server.server_port}"], requests

    def test_a_response_that_is_cut_off_does_not_shorten_a_policy(self):
        body = b'{"Version":"2012-10-17", "Statement":[\n{"Sid":"kept"}\n]}'
        head = b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body)
        env, requests = self.mock(lambda count: head + (body if count > 1 else body[:5]))
        self.mc("anonymous set none mock/site", env=env)
        self.assertEqual(requests, [("GET", b""), ("GET", b""), ("PUT", body)])

    def test_a_master_without_conditions_keeps_its_policy(self):
        missing = b"HTTP/1.0 404 Not Found\r\n\r\n<Code>NoSuchBucketPolicy</Code>"
        refusal = (b"HTTP/1.0 501 Not Implemented\r\n\r\n<Code>NotImplemented</Code>"
                   b"<Message>The header 'If-None-Match' asks for something else</Message>")
        env, requests = self.mock(lambda count: refusal if count > 1 else missing)
        self.assertIn("after 1.3.0", self.mc("anonymous set download mock/site", status=1, env=env))
        self.assertEqual([method for method, _ in requests], ["GET", "PUT"])

    def test_a_master_that_cannot_attach_is_not_asked_to_replace_the_policies(self):
        body = b"""{"Message":"larder does not have this part of MinIO's admin API."}"""
        env, requests = self.mock(lambda _: b"HTTP/1.0 501 Not Implemented\r\n\r\n" + body)
        self.assertIn("after 1.3.0", self.mc("admin policy attach mock second -u user", status=1, env=env))
        self.assertEqual(requests, [("POST", b"")])

    def simultaneously(self, commands):
        """Runs the commands with a slow curl, so that all would read before the first of them writes."""
        make_folders(self.store.root, "bin")
        slow = self.store.root / "bin/curl"
        slow.write_text(f'#!/bin/sh\n{shutil.which("curl")} "$@" && sleep 0.3\n')
        slow.chmod(0o755)
        env = [f"PATH={slow.parent}:{os.environ['PATH']}"]
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            list(pool.map(lambda command: self.mc(command, env=env), commands))

    def test_simultaneous_commands_attach_all_their_policies(self):
        denial = self.store.root / "denial"
        denial.write_text('{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", '
                          '"Action": "s3:GetObject", "Resource": "arn:aws:s3:::site/secret"}]}')
        for command in ("mb store/site", f"admin policy create store denial {denial}",
                        "admin user add store user hidden-key", "admin policy set store readonly user=user"):
            self.mc(command)
        self.fill(self.store, {"/site/secret": b"x", "/site/open": b"x"})
        self.simultaneously([f"admin policy attach store {names} --user user"
                             for names in ("denial", "readwrite", "writeonly readonly", "readwrite")])
        self.mc("admin policy attach store consoleAdmin absent --user user", status=1)
        self.mc("admin policy attach store readonly --user app", status=1)
        info = self.store.s3().request("GET", "/minio/admin/v3/user-info", accessKey="user")
        self.assertCountEqual(json.loads(info.body)["policyName"].split(","),
                              ["denial", "readonly", "readwrite", "writeonly"])
        user = Endpoint(self.url, ("user", "hidden-key"))
        self.expect(user.request("GET", "/site/open"), 200)
        self.expect(user.request("GET", "/site/secret"), 403)

    def test_simultaneous_commands_do_not_reopen_a_prefix(self):
        self.mc("mb store/site")
        self.fill(self.store, {f"/site/{folder}/x": b"x" for folder in "abc"})
        for folder in "ab":
            self.mc(f"anonymous set download store/site/{folder}/")
        self.simultaneously(["anonymous set none store/site/a/", "anonymous set none store/site/b/",
                             "anonymous set download store/site/c/"])
        self.assertEqual([fetch("GET", f"{self.url}/site/{folder}/x").status for folder in "abc"],
                         [403, 403, 200])

    def test_a_bucket_that_a_client_creates_between_two_attempts_stays_private(self):
        def folders():
            return set((self.store / "a/volume").glob("[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]"))

        def pause():
            """During an attempt, the supervisor has a second connection to its master."""
            self.store.server.pause()
            sockets = run(["ss", "-Htnp", "dst", f"{self.store.host}:{self.store.port}"], check=True).stdout
            return sockets.count(f"pid={self.store.server.pid},") == 1 or self.store.server.resume()
        before = folders()
        self.mc("mb store/photos")
        (obstacle,) = folders() - before
        self.store.larder("bucket", "photos", "--remove")
        self.store.stop()
        # A file in place of the folder of the bucket's marker makes each attempt fail.
        shutil.rmtree(obstacle, ignore_errors=True)
        obstacle.touch()
        self.store.launch("a", env=[*KEY, "LARDER_BUCKETS=photos:public"])
        self.store.await_output("cannot create the bucket photos")
        self.store.until("the supervisor stands between two attempts", pause)
        obstacle.unlink()
        self.mc("mb -p store/photos")
        self.store.server.resume()
        self.store.await_banner()
        self.store.until("the start is complete", lambda: not (self.store / "a/pending").exists())
        self.expect(fetch("GET", self.url + "/photos"), 403)
        self.assertIn("its permission is not applied", self.store.output())

    def test_only_a_new_bucket_gets_its_permission(self):
        names = ["old", "download", "upload", "public", "none", "private", "plain"]

        def start():
            self.store.start("a", env=[*KEY, "LARDER_BUCKETS=old:public,native:public, plain;"
                                       + ",".join(f"{name}:{name}" for name in names[1:-1])])

        def rights():
            """Returns where a stranger can list (l), read (r) and write (w)."""
            return ["l" * (fetch("GET", f"{self.url}/{name}").status == 200)
                    + "r" * (fetch("GET", f"{self.url}/{name}/x").status == 200)
                    + "w" * (fetch("PUT", f"{self.url}/{name}/y", b"y").status == 200) for name in names]

        def grants(name):
            policy = json.loads(self.store.s3().request("GET", "/" + name, policy="").body)
            return {(action, *statement["Resource"]) for statement in policy["Statement"]
                    for action in statement["Action"]}
        self.mc("mb store/old")
        self.fill(self.store, {"/native/x": b"x"})
        self.store.stop()
        start()
        self.expect(fetch("GET", self.url + "/native/x"), 403)
        self.fill(self.store, {f"/{name}/x": b"x" for name in names})
        self.assertEqual(rights(), ["", "lr", "w", "lrw", "", "", ""])
        self.assertIn("cannot restrict", self.mc("anonymous set download store/public/a/", status=1))
        self.assertIn("cannot restrict", self.mc("anonymous set none store/download/a/", status=1))
        for name in names[1:4]:
            initial = grants(name)
            self.mc(f"anonymous set {name} store/{name}")
            self.assertEqual(grants(name), initial)
        self.mc("anonymous set none store/download")
        self.mc("anonymous set download store/public")
        self.store.stop()
        start()
        self.assertEqual(rights(), ["", "", "w", "lr", "", "", ""])
        self.store.stop()
        shutil.rmtree(self.store / "a/index")
        self.store.run("a", "--setup-only", "--replace", "a")
        start()
        self.assertEqual(rights(), ["", "", "w", "lr", "", "", ""])


@unittest.skipUnless(os.geteuid() == 0, "needs root to change a file's owner")
class RootTest(unittest.TestCase):
    """The scripts are laid out as in the image, but the programs only print who runs them, and with what."""

    def setUp(self):
        # User 900 cannot enter the runner's temporary directory.
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))).resolve()
        self.addCleanup(os.umask, os.umask(0o022))
        self.dir.chmod(0o755)
        make_folders(self.dir, "bin", "lib/programs", "top")
        self.top, lib = self.dir / "top", self.dir / "lib"
        shutil.copy(PACKAGE / "entrypoint.sh", lib / "entrypoint")
        shutil.copy(PACKAGE / "minio/unprivileged.sh", lib / "unprivileged")
        shutil.copy(PACKAGE / "certificates.sh", lib)
        shutil.copy(PACKAGE / "minio/preparation.sh", lib)
        (self.dir / "bin/minio").symlink_to(lib / "entrypoint")
        for name in "larder", "mc":
            (lib / "programs" / name).write_text('#!/bin/sh\ncat /proc/$$/status; env; echo "$@"\n')
            (self.dir / "bin" / name).symlink_to(lib / "unprivileged")
        for path in lib.rglob("*"):
            path.chmod(0o755)

    def enter(self, command, env=KEY, status=0):
        done = run(["env", "-i", f"PATH={self.dir}/bin:/usr/bin:/bin", f"HOME={self.dir}", *env,
                    "sh", "-c", command], cwd=self.top)
        self.assertEqual(done.returncode, status, done)
        return done.stdout + done.stderr

    def given_away(self):
        return sorted(str(path.relative_to(self.top)) for path in self.top.rglob("*") if path.lstat().st_uid)

    def test_no_route_keeps_the_privileges(self):
        for command in ("../lib/entrypoint server data", "../lib/entrypoint larder server data",
                        "minio server data", "minio --version", "larder status", "mc ready local"):
            said = self.enter("setpriv --groups 0,44 " + command)
            for line in (r"Uid:(\t900){4}", r"Gid:(\t900){4}", r"Groups:\t44 900 ?", r"CapPrm:\t0+",
                         r"NoNewPrivs:\t1"):
                self.assertRegex(said, f"(?m)^{line}$", command)
        self.assertIn("Uid:\t1000\t", self.enter("setpriv --reuid 1000 minio server other"))
        for command in "minio server other", "larder status":
            said = self.enter("setpriv --bounding-set -setuid " + command, status=2)
            self.assertIn("never runs as root", said)
            self.assertNotIn("Uid:", said)
        self.assertEqual(os.listdir(self.top), ["data"])

    def test_a_program_does_not_learn_the_path_that_keeps_the_privileges(self):
        shutil.copy(shutil.which("bash"), self.dir / "lib/programs/larder")
        for user in 0, 1000:
            self.assertEqual(self.enter(f"setpriv --reuid {user} larder -c 'echo $0'"), "larder\n")

    def test_default_buckets_may_have_permissions(self):
        shutil.copy(PACKAGE / "minio/default-command.sh", self.dir / "bin")
        said = self.enter("default-command.sh", [*KEY, "MINIO_DATA_DIR=data",
                                                 "MINIO_DEFAULT_BUCKETS=one:download, two;three:none"])
        self.assertIn("\nLARDER_BUCKETS=one:download, two;three:none\n", said)

    def test_the_default_command_uses_the_certificate_in_certs(self):
        certs, script = self.top / "certs", self.dir / "bin/default-command.sh"
        script.write_text((PACKAGE / "minio/default-command.sh").read_text().replace("=/certs", f"={certs}"))
        script.chmod(0o755)

        def start(scheme, status=0):
            return self.enter(script.name, [*KEY, "MINIO_DATA_DIR=data", "MINIO_SCHEME=" + scheme], status)
        self.assertIn("must be http or https", start("tls", 2))
        self.assertIn("public.crt is missing", start("https", 2))
        certs.mkdir()
        self.assertIn("public.crt is missing", start("HTTPS", 2))
        self.assertIn(" --no-tls ", start("http"))
        self.enter("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=test "
                   "-addext subjectAltName=IP:127.0.0.1 -out certs/public.crt -keyout certs/private.key")
        (certs / "private.key").chmod(0o644)
        for scheme in "https", "":
            said = start(scheme)
            self.assertIn(f" --tls --tls-cert={certs}/public.crt ", said)
            self.assertNotIn("MINIO_SCHEME", said)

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
        for name in "owned", "writable", "volume/inner/variables", "shortcut/variables":
            said = self.enter("minio server", [KEY[0], f"MINIO_CONFIG_ENV_FILE={self.top}/{name}"])
            self.assertNotIn("hidden", said, name)
            self.assertIn("user 900 can change", said)
        self.assertEqual(self.given_away(), ["owned", "volume"])
        self.assertNotIn("hidden", self.enter("minio server volume", [
            KEY[0], f"MINIO_ROOT_PASSWORD_FILE={self.top}/volume/secret"]))

    def test_only_directories_without_data_change_their_owner(self):
        make_folders(self.top, "empty", "folders/one", "folders/lost+found", "file/one", "deep/one/two",
                     "deep-file/one", "has-link", "target/inner", "refused")
        (self.top / "file/.letter").touch()
        (self.top / "deep-file/one/letter").touch()
        (self.top / "has-link/one").symlink_to("../target/inner")
        (self.top / "link").symlink_to("target")
        (self.top / "dangling").symlink_to("target/absent")
        self.enter("minio server refused", env=[], status=2)
        self.enter(f"minio server ./empty/ {self.top}//folders new/-disk{{1...2}} file deep deep-file "
                   "has-link link link/ link/. link/inner link/absent link/../target "
                   "dangling dangling/x file/.letter")
        self.assertEqual(self.given_away(), ["empty", "folders", "folders/one", "new/-disk1", "new/-disk2"])
        self.assertEqual(os.listdir(self.top / "target"), ["inner"])

    def test_root_reads_a_private_secret_but_not_through_a_link(self):
        (self.top / "secret").write_text("hidden-password\n")
        (self.top / "variables").write_text(
            "# MINIO_DOMAIN=comment\nexport MINIO_ROOT_USER='app'\r\nMINIO_ROOT_PASSWORD=\"hidden$(>ran)\"\n"
            "PATH=/absent\nMINIO_VOLUMES=one two\n")
        for name in "secret", "variables":
            (self.top / name).chmod(0o600)
            (self.top / f"link-{name}").symlink_to(name)
        (self.top / "here").symlink_to(".")

        said = self.enter("minio server data", [KEY[0], f"MINIO_ROOT_PASSWORD_FILE={self.top}/secret"])
        self.assertIn("\nMINIO_ROOT_PASSWORD=hidden-password\n", said)
        said = self.enter("minio server", ["MINIO_CONFIG_ENV_FILE=variables"])
        self.assertCountEqual(re.findall(r"(?m)^MINIO_(?:ROOT|DOMAIN|CONFIG).*", said),
                              ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=hidden$(>ran)"])
        self.assertIn("-- one two\n", said)
        for way in "link-", "here/":
            self.assertNotIn("hidden", self.enter("minio server data",
                                                  [KEY[0], f"MINIO_ROOT_PASSWORD_FILE={way}secret"]))
            self.assertIn("cannot read",
                          self.enter("minio server", [f"MINIO_CONFIG_ENV_FILE={way}variables"], status=2))
