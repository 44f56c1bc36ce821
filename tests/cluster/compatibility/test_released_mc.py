"""The mc in the images of release 1.4.0, a script with requests of its own, works with this release."""
import concurrent.futures
import json
import os
import pathlib
import shlex
import shutil

from command_runner import run_command
from harness import build_release, fetch
from supervised import Endpoint, ServerTest

RELEASE_1_4 = "7081097b"


class ReleasedMcTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.script = pathlib.Path(build_release(RELEASE_1_4)).parent / "tools/package/mc.sh"
        self.store = self.local_machine(tls=False)  # Like MinIO, the image serves plain HTTP.

        # LARDER_BUCKETS creates the bucket "open", from which anyone may download.
        self.store.start("a", env=["MINIO_ROOT_USER=app", "MINIO_ROOT_PASSWORD=hidden-password",
                                   "LARDER_BUCKETS=open:download"])
        self.url = self.store.settings["s3"]
        self.mc(f"alias set store {self.url} app hidden-password")

    def mc(self, command, variables=None, **options):
        """Runs the release's mc with the test's own aliases."""
        variables = {"MC_CONFIG_DIR": f"{self.store.root}/mc", **(variables or {})}
        return run_command(self.script, *shlex.split(command), variables=variables, **options)

    def test_it_closes_a_bucket_that_the_store_has_opened(self):
        self.expect(fetch("GET", self.url + "/open"), 200)
        self.mc("anonymous set none store/open")
        self.expect(fetch("GET", self.url + "/open"), 403)

    def simultaneously(self, commands):
        """Runs the commands with a slow curl, so that all would read before the first of them writes."""
        (self.store.root / "bin").mkdir()
        slow = self.store.root / "bin/curl"
        slow.write_text(f'#!/bin/sh\n{shutil.which("curl")} "$@" && sleep 0.3\n')
        slow.chmod(0o755)
        variables = {"PATH": f"{slow.parent}:{os.environ['PATH']}"}
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            list(pool.map(lambda command: self.mc(command, variables), commands))

    def test_simultaneous_commands_attach_all_their_policies(self):
        denial = self.store.root / "denial"
        denial.write_text('{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", '
                          '"Action": "s3:GetObject", "Resource": "arn:aws:s3:::site/secret"}]}')
        self.mc("mb store/site")
        self.mc(f"admin policy create store denial {denial}")
        self.mc("admin user add store user hidden-key")
        self.mc("admin policy set store readonly user=user")
        self.fill(self.store, {"/site/secret": b"x", "/site/open": b"x"})

        self.simultaneously(["admin policy attach store denial --user user",
                             "admin policy attach store readwrite --user user",
                             "admin policy attach store writeonly readonly --user user",
                             "admin policy attach store readwrite --user user"])

        # Two further commands fail. The policy "absent" does not exist.
        self.mc("admin policy attach store consoleAdmin absent --user user", exit_status=1)
        self.mc("admin policy attach store readonly --user app", exit_status=1)  # This is the root user.

        # The concurrent commands have lost no policy, and the failed command has not attached consoleAdmin.
        info = self.store.s3().request("GET", "/minio/admin/v3/user-info", accessKey="user")
        self.assertCountEqual(json.loads(info.body)["policyName"].split(","),
                              ["denial", "readonly", "readwrite", "writeonly"])

        # The Deny is among the policies in force.
        user = Endpoint(self.url, ("user", "hidden-key"))
        self.expect(user.request("GET", "/site/open"), 200)
        self.expect(user.request("GET", "/site/secret"), 403)

    def test_simultaneous_commands_do_not_reopen_a_prefix(self):
        self.mc("mb store/site")
        self.fill(self.store, {f"/site/{folder}/x": b"x" for folder in "abc"})
        for folder in "ab":
            self.mc(f"anonymous set download store/site/{folder}/")

        self.simultaneously(["anonymous set none store/site/a/",
                             "anonymous set none store/site/b/",
                             "anonymous set download store/site/c/"])

        self.expect(fetch("GET", self.url + "/site/a/x"), 403)
        self.expect(fetch("GET", self.url + "/site/b/x"), 403)
        self.expect(fetch("GET", self.url + "/site/c/x"), 200)
