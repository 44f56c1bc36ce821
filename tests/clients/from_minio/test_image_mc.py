"""The images' mc runs MinIO's client, and keeps the command lines of release 1.4.0 working.

That mc is the wrapper tools/package/mc.sh, which calls the real client as minio-client. The variable
MC_HOST_NAME defines the alias NAME for one command.
"""
import concurrent.futures
import itertools
import json
import os
import pathlib
import re
import shlex

from command_runner import ANY, run_command
from harness import ROOT, fetch
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, program
from supervised import Endpoint, ServerTest
from waiting import wait_for

MC = os.path.join(ROOT, "tools/package/mc.sh")
PASSWORD = 'hidden"\\$x&:@password'
KEY = ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=" + PASSWORD]


def policy(effect, action, resource):
    return json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": effect, "Action": ["s3:" + action], "Resource": ["arn:aws:s3:::" + resource]}]})


class McTest(ServerTest):
    def setUp(self):
        super().setUp()
        # With this variable, the tests run another build of the program, such as Debian's.
        self.real = os.environ.get("TEST_MC") or program(self, "mc")
        self.store = self.local_machine(tls=False)  # Like MinIO, the image serves plain HTTP by default.
        self.home = self.store.root / "home"
        self.home.mkdir()
        (self.home / "minio-client").symlink_to(self.real)

    def start(self, env=KEY):
        """Starts larder, and gives mc the alias `store`. The second variable in `env` has the password."""
        self.store.start("a", env=env)
        self.url = self.store.settings["s3"]
        self.mc(shlex.join(["alias", "set", "store", self.url + "/", "app", env[1].partition("=")[2]]))

    def mc(self, command, extra_env=(), program=MC, **options):
        """Runs a command line of the images' mc, whose environment has only what the container has."""
        argv = ["env", "-i", f"PATH={self.home}:/usr/bin:/bin", f"TMPDIR={self.home}", *extra_env, program]
        return run_command(*argv, *shlex.split(command), cwd=self.home, **options)

    def buckets(self):
        return re.findall("<Name>(.*?)<", self.store.s3().request("GET", "/").body.decode())

    def policies_of(self, user):
        info = self.store.s3().request("GET", "/minio/admin/v3/user-info", accessKey=user)
        return sorted(json.loads(info.body).get("policyName", "").split(","))


class CommandTest(McTest):
    def test_health_checks_and_buckets(self):
        self.start()
        self.assertIn("is ready", self.mc("ready other", extra_env=["MC_HOST_other=" + self.url]).output)
        self.mc("ping store --count 1")
        self.mc("ping -x store")

        # Buckets are made with the options of release 1.4.0.
        self.mc("mb --region eu-west-1 store/one store/two/")
        # One bucket exists, so the command fails, but it still makes the other.
        self.assertIn("already own", self.mc("mb store/one store/three", exit_status=1).output)
        self.mc("--quiet -p mb --with-versioning store/one")
        self.mc("mb --with-lock store/locked")
        self.assertEqual(self.mc("-json mb -p -l store/locked").json()["status"], "success")
        self.mc("version enable store/two")
        for path, setting in ("/one", "versioning"), ("/two", "versioning"), ("/locked", "object-lock"):
            self.assertIn(b">Enabled<", self.store.s3().request("GET", path, **{setting: ""}).body)
        signed = "MC_HOST_other=" + self.url.replace("//", f"//app:{PASSWORD}@")
        self.assertEqual(re.findall(r"(\w+)/\n", self.mc("ls other", extra_env=[signed]).output),
                         self.buckets())
        self.assertIn("HTTP/1.1 200", self.mc("ls store --debug").output)

        # Wrong commands fail, and make no bucket.
        for command in (f"alias set bad {self.url} app wrong-secret",
                        "ls bad", "mb bad/four",  # The alias was not saved.
                        "mb store/admin",  # That name is reserved.
                        "mb store",
                        "anonymous set download store/absent",
                        "mb -p --with-lock store/three",  # The bucket exists without object lock.
                        "mb nobody/four",  # This alias has no access key.
                        "mb store//one", "mb store/one//",  # The bucket exists.
                        "admin info --json nobody",
                        "policy none store/one"):  # This form is obsolete.
            self.mc(command, exit_status=1, extra_env=["MC_HOST_nobody=" + self.url])
        self.assertEqual(self.buckets(), ["locked", "one", "three", "two"])

        self.store.stop()
        self.assertIn("offline", self.mc("ping store -c 1", exit_status=1).output)

    def test_a_start_script_does_not_reopen_a_bucket(self):
        """Each script opens its bucket only if it is new. The test closes it, and runs the script again."""
        self.start()
        scripts = {"one": "mc mb store/one && mc anonymous set download store/one",
                   "two": "mc ls store/two || { mc mb store/two; mc policy set download store/two; }"}
        (self.home / "mc").symlink_to(MC)
        for bucket, script in scripts.items():
            self.mc("-c " + shlex.quote(script), program="sh", exit_status=ANY)
            self.expect(fetch("GET", f"{self.url}/{bucket}"), 200)
            self.mc("policy set none store/" + bucket)
            self.mc("-c " + shlex.quote(script), program="sh", exit_status=ANY)
            self.expect(fetch("GET", f"{self.url}/{bucket}"), 403)

    def test_a_bucket_that_exists_needs_only_the_permission_for_its_location(self):
        self.start()
        self.mc("mb store/site")
        self.mc("admin policy add store locate /dev/stdin", data=policy("Allow", "GetBucketLocation", "site"))
        self.mc("admin user add store user its-secret")
        self.mc("admin policy attach store locate -u user")
        self.mc(f"config host add user {self.url} user its-secret")
        self.mc("mb -p user/site")
        self.assertIn("already own",
                      self.mc("mb user/site", exit_status=1, extra_env=["AWS_REGION=us-east-1"]).output)

    def test_commands_wait_for_a_store_that_is_starting(self):
        self.start()
        self.store.stop()
        commands = [shlex.join(["alias", "set", "again", self.url, "app", PASSWORD]), "admin info store",
                    "mb store/early", "du store"]

        # This curl lets each command find the store stopped once, and then holds it until the store runs.
        (self.home / "curl").write_text("""#!/bin/sh
            [ -e started ] && exec /usr/bin/curl "$@"
            /usr/bin/curl "$@"; touch probed.$$; until [ -e started ]; do sleep 0.1; done\n""")
        (self.home / "curl").chmod(0o755)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = pool.map(self.mc, commands)
            try:
                wait_for("all commands have tried",
                         lambda: len(list(self.home.glob("probed.*"))) == len(commands))
                self.store.start("a", env=KEY)
            finally:
                (self.home / "started").touch()
            list(results)

        self.assertEqual(self.buckets(), ["early"])

    def test_a_key_cannot_lead_a_copy_out_of_its_target(self):
        self.start()
        self.mc("mb store/site store/copy store/victim")
        for key, body in ("good", b"x"), ("a/../../victim/full", b"x"), ("../victim/empty", b""):
            self.expect(self.store.s3().request("PUT", "/site/" + key, body), 200)
        for command in ("mirror --skip-errors store/site out/site", "cp -r store/site/ out/site",
                        "mirror --skip-errors store/site store/copy"):
            self.assertIn("outside its target", self.mc(command, exit_status=1).output)
        self.assertEqual([path.name for path in (self.home / "out").rglob("*") if path.is_file()], ["good"])
        self.assertEqual((self.mc("ls -r store/victim").output, self.mc("cat store/copy/good").output),
                         ("", "x"))

    def test_anonymous_set_changes_the_policies_that_larder_writes(self):
        self.start([*KEY, "LARDER_BUCKETS=download:download,upload:upload,public:public"])

        def grants(name):
            response = self.store.s3().request("GET", "/" + name, policy="")
            return {(action, resource) for statement in json.loads(response.body)["Statement"]
                    for action in statement["Action"] for resource in statement["Resource"]}
        for name in "download", "upload", "public":
            initial = grants(name)
            self.mc(f"anonymous set {name} store/{name}")
            self.assertEqual(grants(name), initial)
            self.mc(f"anonymous set private store/{name}")
            self.expect(self.store.s3().request("GET", "/" + name, policy=""), 404)


class AliasTest(McTest):
    def test_it_knows_no_public_server(self):
        listed = [json.loads(line) for line in self.mc("--json alias list").output.splitlines()]
        self.assertEqual([(alias["alias"], alias["URL"]) for alias in listed],
                         [("local", "http://localhost:9000")])
        # The wrapper itself refuses the commands that would contact MinIO's servers.
        (self.home / "minio-client").unlink()
        for command in "update", "--json license register local", "support diag local":
            self.assertIn("turned off", self.mc(command, exit_status=1).output)

    def test_the_aliases_are_private_and_need_no_home_directory(self):
        self.start()
        folder = self.home / f"mc-{os.geteuid()}"
        for path, mode in (folder, 0o700), (folder / "config.json", 0o600):
            self.assertEqual(path.stat().st_mode & 0o777, mode)
        # The wrapper falls back to that folder only if it cannot use the given directory.
        self.assertIn("the aliases are in", self.mc("-C /proc/absent ls store").output)
        self.mc("--config-dir other ls store", exit_status=1)

    def test_the_aliases_of_release_1_4_and_a_short_password(self):
        self.start(["MINIO_ROOT_USER=app", 'MINIO_ROOT_PASSWORD=a"&\\:'])
        self.mc(f"alias set store {self.url} app wrong", exit_status=1)
        self.mc("mb store/one")
        # Release 1.4.0 kept each alias in a file. The first run converts it, and the second uses the result.
        (self.home / "kept").mkdir()
        (self.home / "kept/my-store.alias").write_text(f'{self.url}\napp:a"&\\:\n')
        for _ in range(2):
            self.assertIn(" one/\n", self.mc("ls my-store", extra_env=["MC_CONFIG_DIR=kept"]).output)

    def test_a_missing_alias_does_not_stand_for_the_stores_directory(self):
        """The real client treats an unknown alias as a local directory, which here is the store's data."""
        self.store.run("a", "--setup-only")
        (self.home / "store").symlink_to(self.store / "a")
        before = set((self.store / "a").rglob("*"))
        for command in "mb store/photos", "rm -r --force store/", "cp /etc/passwd store/x", "ls store":
            self.assertIn("no alias 'store'", self.mc(command, exit_status=1).output)
        self.assertEqual(set((self.store / "a").rglob("*")), before)

    def test_tls(self):
        """A command succeeds only with the store's CA or with --insecure."""
        self.store.start("a", "--tls", env=KEY)
        command = shlex.join(["alias", "set", "store", self.store.settings["s3"], "app", PASSWORD])
        self.mc(command, exit_status=1)
        self.mc(command, extra_env=[f"CURL_CA_BUNDLE={self.store / 'a/security/ca.pem'}"])
        self.mc("mb store/one", exit_status=1)
        self.mc("--insecure mb store/one")
        self.assertIn("already own", self.mc("mb store/one --insecure", exit_status=1).output)
        self.mc("ready --insecure store")
        self.mc("ping -c 1 store", exit_status=1)
        self.mc("ping -c 1 --insecure store")


class AdminTest(McTest):
    def test_a_script_gives_the_same_rights_as_on_minio_each_time_it_runs(self):
        minio = Minio(self)
        self.store.start("a", env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        document = policy("Allow", "*", "one/*")
        pathlib.Path(self.home, "policy.json").write_text(document)
        keys = [("a&b@c", 'first"\\&secret'), ("a&b@c", "second-secret"), ("service", "service-secret"),
                ("limited", "limited-secret")]

        def outcome(mc, url, command):
            """Returns the command's exit status, and the statuses that each of `keys` then gets."""
            signed = url.replace("//", f"//{ROOT_USER}:{ROOT_PASSWORD}@")
            env = [f"HOME={self.home}", "MC_HOST_store=" + signed]
            status = self.mc(command, env, program=mc, data=document, exit_status=ANY).exit_status
            access = [(s3.request("PUT", f"/{bucket}/x", b"x").status,
                       s3.request("GET", f"/{bucket}/x").status)
                      for s3 in (Endpoint(url, key) for key in keys) for bucket in ("one", "two")]
            return status, access

        script = ["mb store/one", "mb -p store/one store/two", "admin info store",
                  "admin user add store a&b@c " + shlex.quote(keys[0][1]),
                  "admin user add store other short", "admin policy create store own policy.json",
                  "admin policy create store piped /dev/stdin", "admin policy create store bad absent.json",
                  "admin policy attach store own --user a&b@c", "admin policy attach store bad --user a&b@c",
                  "admin policy attach store own --user absent",
                  "admin policy attach store piped writeonly --user=a&b@c",
                  "admin user svcacct add --access-key service --secret-key service-secret store a&b@c",
                  "admin user svcacct add store a&b@c --access-key limited --secret-key limited-secret "
                  "--policy policy.json --name uploads",
                  "admin user add store a&b@c second-secret"]
        for command in script * 2:
            self.assertEqual(outcome(MC, self.store.settings["s3"], command),
                             outcome(self.real, minio.url, command), command)

    def test_commands_and_names_that_the_program_refuses(self):
        self.start()
        self.mc("admin user add store user its-secret")
        self.mc("admin policy add store own /dev/stdin", data=policy("Allow", "*", "one/*"))

        # The older `policy set` replaces a user's policies, and fails for an unknown policy or group.
        for names in "own,readonly", "readonly,writeonly", "readonly,writeonly", "", "own":
            self.mc(f"admin policy set store '{names}' user=user", extra_env=["MC_JSON=true"])
            self.assertEqual(self.policies_of("user"), names.split(","))
        self.mc("admin policy set store readonly,absent user=user", exit_status=1)
        self.mc("admin policy set store readonly group=user", exit_status=1)

        # It does the same for a group, without touching a user of the same name.
        self.mc("admin group add store user user")
        for names in "own,readonly", "writeonly", "writeonly":
            self.mc(f"admin policy set store {names} group=user")
            self.assertEqual(self.mc("--json admin group info store user").json()["groupPolicy"], names)
        self.assertEqual(self.policies_of("user"), ["own"])

        # A service account needs a valid policy. It is added only once, and its name is adapted.
        add = "admin user svcacct add store user --access-key job --secret-key -secret- --policy /dev/stdin"
        for text in "no policy", "":
            self.mc(add, exit_status=1, data=text)
        self.mc(add.replace("/dev/stdin", "absent"), exit_status=1)
        for status in 0, 1:
            self.mc(add + " --name '2 a day'", exit_status=status,
                    data=policy("Allow", "GetObjectAcl", "one/*"))
            self.assertRegex(self.mc("--json admin user svcacct info store job").output,
                             "GetObjectAcl.*key-2-a-day")

    def test_commands_have_only_the_rights_of_the_alias(self):
        self.start()
        (self.home / "policy").write_text(policy("Allow", "*", "*"))
        env = ["MC_HOST_user=" + self.url.replace("//", "//user:its-secret@"), "MC_HOST_nobody=" + self.url]
        self.mc("admin user add store user its-secret")
        self.mc("admin policy attach store readwrite -u user")
        self.mc("mb user/one", extra_env=env)

        # Neither an ordinary user nor an anonymous alias can administer, and the root user cannot be
        # replaced.
        before = self.store.run_larder("key", "list", "--json").stdout
        commands = ["info ALIAS", "user add ALIAS other other-key", "policy create ALIAS all policy",
                    "policy attach ALIAS all --user user", "policy set ALIAS readonly user=user",
                    "user svcacct add ALIAS app --access-key service --secret-key other-key"]
        for command, alias in itertools.product(commands, ("user", "nobody")):
            self.mc("admin " + command.replace("ALIAS", alias), exit_status=1, extra_env=env)
        self.mc("admin user add store app other-key", exit_status=1)
        self.assertEqual(self.store.run_larder("key", "list", "--json").stdout, before)

        # The same commands succeed with the root user's alias.
        for command in commands:
            self.mc("admin " + command.replace("ALIAS", "store"))

    def test_secret_keys_with_spaces_or_a_dash(self):
        self.start()
        for number, secret in enumerate(("hidden  with %20 spaces", "-hidden-dash", "-hidden=dash")):
            user = f"user{number}"
            for command in ["admin", "user", "add", "store"], ["alias", "set", "own", self.url]:
                self.mc(shlex.join([*command, user, "--", secret]))
            self.mc(f"admin policy attach store readwrite --user {user}")
            self.mc(f"mb own/{user}")
            self.expect(Endpoint(self.url, (user, secret)).request("GET", "/" + user), 200)

    def test_simultaneous_commands_attach_all_their_policies(self):
        self.start()
        self.mc("admin user add store user its-secret")
        self.mc("admin policy create store denial /dev/stdin", data=policy("Deny", "GetObject", "site/x"))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.mc, [f"admin policy attach store {names} --user user"
                                    for names in ("denial", "readwrite", "writeonly readonly", "readwrite")]))
        self.assertEqual(self.policies_of("user"), ["denial", "readonly", "readwrite", "writeonly"])
