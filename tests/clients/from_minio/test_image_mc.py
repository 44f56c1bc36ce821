"""The images' mc runs MinIO's client, and keeps the command lines of release 1.4.0 working.

That mc is the wrapper tools/package/mc.sh, which calls the real client as minio-client. The variable
MC_HOST_NAME defines the alias NAME for one command. The tests run mc in the directory `self.home`, and
`self.store` is larder, which each test starts itself.
"""
import concurrent.futures
import itertools
import json
import os
import re
import shlex

from command_runner import ANY, run_command
from harness import ROOT, fetch
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, program
from supervised import Endpoint, ServerTest
from waiting import wait_for

MC = os.path.join(ROOT, "tools/package/mc.sh")
PASSWORD = 'hidden"\\$x&:@password'
SHORT_PASSWORD = 'a"&\\:'
ROOT_KEY = ["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=" + PASSWORD]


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

    def start(self, password=PASSWORD, extra_env=()):
        """Starts larder at `self.url` with the root user `app`, and gives mc the alias `store` for it."""
        self.store.start("a", env=["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=" + password, *extra_env])
        self.url = self.store.settings["s3"]
        self.mc(shlex.join(["alias", "set", "store", self.url + "/", "app", password]))

    def assert_mc_fails(self, command, message="", **options):
        refusal = self.mc(command, exit_status=1, **options)
        self.assertIn(message, refusal.stderr)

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
    def assert_enabled(self, bucket, setting):
        response = self.store.s3().request("GET", "/" + bucket, **{setting: ""})
        self.assertIn(b">Enabled<", response.body)

    def test_health_checks_succeed_while_the_store_runs(self):
        self.start()

        ready = self.mc("ready other", extra_env=["MC_HOST_other=" + self.url])
        self.assertIn("is ready", ready.stdout)
        self.mc("ping store --count 1")
        self.mc("ping -x store")

    def test_a_ping_fails_if_the_store_is_stopped(self):
        self.start()
        self.store.stop()

        self.assert_mc_fails("ping store -c 1", "offline")

    def test_buckets_are_made_with_the_options_of_release_1_4(self):
        self.start()

        self.mc("mb --region eu-west-1 store/one store/two/")
        self.mc("--quiet -p mb --with-versioning store/one")
        self.mc("mb --with-lock store/locked")
        repeated = self.mc("-json mb -p -l store/locked")
        self.mc("version enable store/two")

        self.assertEqual(repeated.json()["status"], "success")
        self.assert_enabled("one", "versioning")
        self.assert_enabled("two", "versioning")
        self.assert_enabled("locked", "object-lock")
        self.assertEqual(self.buckets(), ["locked", "one", "two"])

    def test_a_bucket_that_exists_fails_the_command_but_the_next_bucket_is_made(self):
        self.start()
        self.mc("mb store/one")

        self.assert_mc_fails("mb store/one store/three", "already own")

        self.assertEqual(self.buckets(), ["one", "three"])

    def test_an_alias_from_a_variable_lists_the_buckets(self):
        self.start()
        self.mc("mb store/one store/two")
        alias = "MC_HOST_other=" + self.url.replace("//", f"//app:{PASSWORD}@")

        listing = self.mc("ls other", extra_env=[alias])

        self.assertEqual(re.findall(r"(\w+)/\n", listing.stdout), ["one", "two"])

    def test_debug_shows_the_responses(self):
        self.start()
        self.assertIn("HTTP/1.1 200", self.mc("ls store --debug").stderr)

    def test_an_alias_with_a_wrong_secret_key_is_not_saved(self):
        self.start()

        self.assert_mc_fails(f"alias set bad {self.url} app wrong-secret")

        self.assert_mc_fails("ls bad")
        self.assert_mc_fails("mb bad/four")
        self.assertEqual(self.buckets(), [])

    def test_wrong_commands_fail_and_make_no_bucket(self):
        self.start()
        self.mc("mb store/one store/three")
        commands = {
            "a reserved name": "mb store/admin",
            "no bucket": "mb store",
            "a missing bucket": "anonymous set download store/absent",
            "object lock for a bucket that exists without it": "mb -p --with-lock store/three",
            "a bucket without an access key": "mb nobody/four",
            "an existing bucket after two slashes": "mb store//one",
            "an existing bucket before two slashes": "mb store/one//",
            "administration without an access key": "admin info --json nobody",
            "an obsolete form": "policy none store/one",
        }

        for case, command in commands.items():
            with self.subTest(case):
                self.assert_mc_fails(command, extra_env=["MC_HOST_nobody=" + self.url])

        self.assertEqual(self.buckets(), ["one", "three"])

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
        self.assert_mc_fails("mb user/site", "already own", extra_env=["AWS_REGION=us-east-1"])

    def test_commands_wait_for_a_store_that_is_starting(self):
        self.start()
        self.store.stop()
        commands = [shlex.join(["alias", "set", "again", self.url, "app", PASSWORD]), "admin info store",
                    "mb store/early", "du store"]

        # This curl lets each command find the store stopped once, and then holds it until the store runs.
        (self.home / "curl").write_text("""#!/bin/sh
            [ -e started ] && exec /usr/bin/curl "$@"
            /usr/bin/curl "$@"
            touch probed.$$
            until [ -e started ]; do sleep 0.1; done\n""")
        (self.home / "curl").chmod(0o755)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = pool.map(self.mc, commands)
            try:
                wait_for("all commands have tried",
                         lambda: len(list(self.home.glob("probed.*"))) == len(commands))
                self.store.start("a", env=ROOT_KEY)
            finally:
                (self.home / "started").touch()
            list(results)  # This raises the error of any command that has failed.

        self.assertEqual(self.buckets(), ["early"])

    def test_a_key_cannot_lead_a_copy_out_of_its_target(self):
        self.start()
        self.mc("mb store/site store/copy store/victim")
        for key, body in ("good", b"x"), ("a/../../victim/full", b"x"), ("../victim/empty", b""):
            self.expect(self.store.s3().request("PUT", "/site/" + key, body), 200)

        self.assert_mc_fails("mirror --skip-errors store/site out/site", "outside its target")
        self.assert_mc_fails("cp -r store/site/ out/site", "outside its target")
        self.assert_mc_fails("mirror --skip-errors store/site store/copy", "outside its target")

        # Only the harmless object has been copied.
        files = [path.name for path in (self.home / "out").rglob("*") if path.is_file()]
        self.assertEqual(files, ["good"])
        self.assertEqual(self.mc("ls -r store/victim").output, "")
        self.assertEqual(self.mc("cat store/copy/good").stdout, "x")

    def test_anonymous_set_changes_the_policies_that_larder_writes(self):
        # Each bucket is named after its kind of anonymous access.
        self.start(extra_env=["LARDER_BUCKETS=download:download,upload:upload,public:public"])

        def grants(name):
            response = self.store.s3().request("GET", "/" + name, policy="")
            return {(action, resource) for statement in json.loads(response.body)["Statement"]
                    for action in statement["Action"] for resource in statement["Resource"]}

        for name in "download", "upload", "public":
            # mc's policy for that kind of access grants the same as larder's.
            initial = grants(name)
            self.mc(f"anonymous set {name} store/{name}")
            self.assertEqual(grants(name), initial)

            # mc recognizes every statement, so it removes the whole policy.
            self.mc(f"anonymous set private store/{name}")
            self.expect(self.store.s3().request("GET", "/" + name, policy=""), 404)


class AliasTest(McTest):
    def test_the_only_initial_alias_is_local(self):
        lines = self.mc("--json alias list").stdout.splitlines()

        (alias,) = map(json.loads, lines)
        self.assertEqual(alias["alias"], "local")
        self.assertEqual(alias["URL"], "http://localhost:9000")

    def test_the_wrapper_refuses_the_commands_that_would_contact_minios_servers(self):
        (self.home / "minio-client").unlink()  # Without the real client, only the wrapper can respond.

        for command in "update", "--json license register local", "support diag local":
            self.assert_mc_fails(command, "turned off")

    def test_the_aliases_are_private_and_need_no_home_directory(self):
        self.start()

        folder = self.home / f"mc-{os.geteuid()}"  # `self.home` is mc's TMPDIR.
        self.assertEqual(folder.stat().st_mode & 0o777, 0o700)
        self.assertEqual((folder / "config.json").stat().st_mode & 0o777, 0o600)

    def test_a_given_directory_of_aliases_is_ignored_only_if_it_is_unusable(self):
        self.start()

        listing = self.mc("-C /proc/absent ls store")
        self.assertIn("the aliases are in", listing.stderr)

        # This directory can be created, and lacks the alias.
        self.assert_mc_fails("--config-dir other ls store")

    def test_an_alias_with_a_short_password_is_still_verified(self):
        self.start(password=SHORT_PASSWORD)

        self.assert_mc_fails(f"alias set store {self.url} app wrong")

        self.mc("mb store/one")  # The alias has kept the right password.

    def test_an_alias_of_release_1_4_is_converted(self):
        self.start(password=SHORT_PASSWORD)
        self.mc("mb store/one")
        # Release 1.4.0 kept each alias in a file.
        (self.home / "kept").mkdir()
        (self.home / "kept/my-store.alias").write_text(f"{self.url}\napp:{SHORT_PASSWORD}\n")

        # The first run converts the file, and the second uses the result.
        for _ in range(2):
            listing = self.mc("ls my-store", extra_env=["MC_CONFIG_DIR=kept"])
            self.assertIn(" one/\n", listing.stdout)

    def test_a_missing_alias_does_not_stand_for_the_stores_directory(self):
        """The real client treats an unknown alias as a local directory, which here is the store's data."""
        self.store.run("a", "--setup-only")
        data_directory = self.store / "a"
        (self.home / "store").symlink_to(data_directory)
        before = set(data_directory.rglob("*"))

        for command in "mb store/photos", "rm -r --force store/", "cp /etc/passwd store/x", "ls store":
            self.assert_mc_fails(command, "no alias 'store'")

        self.assertEqual(set(data_directory.rglob("*")), before)

    def test_with_tls_a_command_needs_the_stores_ca_or_insecure(self):
        self.store.start("a", "--tls", env=ROOT_KEY)
        set_alias = shlex.join(["alias", "set", "store", self.store.settings["s3"], "app", PASSWORD])

        self.assert_mc_fails(set_alias)
        self.mc(set_alias, extra_env=[f"CURL_CA_BUNDLE={self.store / 'a/security/ca.pem'}"])

        self.assert_mc_fails("mb store/one")
        self.mc("--insecure mb store/one")
        self.assert_mc_fails("mb store/one --insecure", "already own")

        self.mc("ready --insecure store")
        self.assert_mc_fails("ping -c 1 store")
        self.mc("ping -c 1 --insecure store")


class AdminTest(McTest):
    def test_a_script_gives_the_same_rights_as_on_minio_each_time_it_runs(self):
        minio = Minio(self)
        self.store.start("a", env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        document = policy("Allow", "*", "one/*")
        (self.home / "policy.json").write_text(document)
        first_secret = 'first"\\&secret'
        accounts = [("a&b@c", first_secret), ("a&b@c", "second-secret"), ("service", "service-secret"),
                    ("limited", "limited-secret")]

        def outcome(mc, url, command):
            """Returns the command's exit status, and the statuses that each account then gets."""
            signed = url.replace("//", f"//{ROOT_USER}:{ROOT_PASSWORD}@")
            env = [f"HOME={self.home}", "MC_HOST_store=" + signed]
            finished = self.mc(command, env, program=mc, data=document, exit_status=ANY)

            seen = {"exit status": finished.exit_status}
            for account, key in itertools.product(accounts, ("/one/x", "/two/x")):
                s3 = Endpoint(url, account)
                seen[account, "PUT", key] = s3.request("PUT", key, b"x").status
                seen[account, "GET", key] = s3.request("GET", key).status
            return seen

        # Some commands fail on purpose, and must then fail on both stores.
        script = [
            "mb store/one",
            "mb -p store/one store/two",
            "admin info store",
            "admin user add store a&b@c " + shlex.quote(first_secret),
            "admin user add store other short",
            "admin policy create store own policy.json",
            "admin policy create store piped /dev/stdin",
            "admin policy create store bad absent.json",
            "admin policy attach store own --user a&b@c",
            "admin policy attach store bad --user a&b@c",
            "admin policy attach store own --user absent",
            "admin policy attach store piped writeonly --user=a&b@c",
            "admin user svcacct add --access-key service --secret-key service-secret store a&b@c",
            "admin user svcacct add store a&b@c --access-key limited --secret-key limited-secret "
            "--policy policy.json --name uploads",
            "admin user add store a&b@c second-secret",
        ]
        for command in script * 2:
            on_larder = outcome(MC, self.store.settings["s3"], command)
            on_minio = outcome(self.real, minio.url, command)
            self.assertEqual(on_larder, on_minio, command)

    def start_with_a_user_and_the_policy_own(self):
        self.start()
        self.mc("admin user add store user its-secret")
        self.mc("admin policy add store own /dev/stdin", data=policy("Allow", "*", "one/*"))

    def test_the_older_policy_set_replaces_a_users_policies(self):
        self.start_with_a_user_and_the_policy_own()

        # The repeated value checks that a command without any effect succeeds too.
        for names in "own,readonly", "readonly,writeonly", "readonly,writeonly", "", "own":
            self.mc(f"admin policy set store '{names}' user=user", extra_env=["MC_JSON=true"])
            self.assertEqual(self.policies_of("user"), names.split(","))

    def test_the_older_policy_set_fails_for_an_unknown_policy_or_group(self):
        self.start_with_a_user_and_the_policy_own()
        self.mc("admin policy set store own user=user")

        self.assert_mc_fails("admin policy set store readonly,absent user=user")
        self.assert_mc_fails("admin policy set store readonly group=user")

        self.assertEqual(self.policies_of("user"), ["own"])

    def test_the_older_policy_set_changes_a_group_but_not_the_user_of_the_same_name(self):
        self.start_with_a_user_and_the_policy_own()
        self.mc("admin policy set store own user=user")
        self.mc("admin group add store user user")

        for names in "own,readonly", "writeonly", "writeonly":
            self.mc(f"admin policy set store {names} group=user")
            group = self.mc("--json admin group info store user").json()
            self.assertEqual(group["groupPolicy"], names)

        self.assertEqual(self.policies_of("user"), ["own"])

    def test_a_service_account_is_added_once_and_only_with_a_valid_policy(self):
        self.start_with_a_user_and_the_policy_own()
        self.mc("admin policy set store own user=user")
        add = "admin user svcacct add store user --access-key job --secret-key -secret-"

        self.assert_mc_fails(add + " --policy /dev/stdin", data="no policy")
        self.assert_mc_fails(add + " --policy /dev/stdin", data="")
        self.assert_mc_fails(add + " --policy absent")

        # The real client refuses this name, so the wrapper adapts it.
        valid_command = add + " --policy /dev/stdin --name '2 a day'"
        valid_policy = policy("Allow", "GetObjectAcl", "one/*")
        show = "--json admin user svcacct info store job"
        self.mc(valid_command, data=valid_policy)
        self.assertRegex(self.mc(show).stdout, "GetObjectAcl.*key-2-a-day")

        # A second attempt fails, and leaves the account.
        self.assert_mc_fails(valid_command, data=valid_policy)
        self.assertRegex(self.mc(show).stdout, "GetObjectAcl.*key-2-a-day")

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

    def test_a_secret_key_may_have_spaces_or_begin_with_a_dash(self):
        self.start()
        secrets = {"user0": "hidden  with %20 spaces", "user1": "-hidden-dash", "user2": "-hidden=dash"}

        for user, secret in secrets.items():
            self.mc(shlex.join(["admin", "user", "add", "store", user, "--", secret]))
            self.mc(shlex.join(["alias", "set", "own", self.url, user, "--", secret]))
            self.mc(f"admin policy attach store readwrite --user {user}")
            self.mc(f"mb own/{user}")
            self.expect(Endpoint(self.url, (user, secret)).request("GET", "/" + user), 200)

    def test_simultaneous_commands_attach_all_their_policies(self):
        self.start()
        self.mc("admin user add store user its-secret")
        self.mc("admin policy create store denial /dev/stdin", data=policy("Deny", "GetObject", "site/x"))
        commands = [f"admin policy attach store {names} --user user"
                    for names in ("denial", "readwrite", "writeonly readonly", "readwrite")]

        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.mc, commands))

        self.assertEqual(self.policies_of("user"), ["denial", "readonly", "readwrite", "writeonly"])
