"""The images' small mc has the same effects as MinIO's own mc has on a real MinIO."""
import json
import os
import pathlib
import subprocess
import unittest

from harness import ROOT, patience
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, mc_environment
from supervised import Endpoint, ServerTest

SMALL_MC = os.path.join(ROOT, "tools/package/mc.sh")


def grants(policy):
    """Returns what a policy says, however its statements are grouped."""
    return {(statement["Effect"], json.dumps(statement["Principal"]), action, resource,
             json.dumps(statement.get("Condition")))
            for statement in policy.get("Statement", [])
            for action in statement["Action"] for resource in statement["Resource"]}


class SmallMcTest(unittest.TestCase):
    def test_exit_statuses_and_policies(self):
        minio = Minio(self)
        env = dict(mc_environment(self, minio.dir, minio.url), TMPDIR=minio.dir)

        def outcome(program, bucket, command):
            done = subprocess.run([program, *command.replace("BUCKET", "store/" + bucket).split()], env=env,
                                  capture_output=True, timeout=120 * patience())
            response = minio.s3.request("GET", "/" + bucket, policy="")
            policy = json.loads(response.body) if response.status == 200 else {}
            return done.returncode, response.status, json.dumps(sorted(grants(policy))).replace(bucket, "")

        commands = ["anonymous set download BUCKET", "mb BUCKET", "mb BUCKET", "mb -p BUCKET", "ready store",
                    *(f"anonymous set {permission} BUCKET{prefix}" for permission, prefix in (
                        ("download", ""), ("upload", ""), ("public", ""),
                        ("download", "/a/"), ("public", "/a")))]
        for command in commands:
            self.assertEqual(outcome(SMALL_MC, "small", command),
                             outcome("mc", "large", command), command)
            for bucket in "small", "large":
                minio.s3.request("DELETE", "/" + bucket, policy="")


class AdminTest(ServerTest):
    def test_a_script_gives_the_same_rights_each_time_it_runs(self):
        minio, store = Minio(self), self.local_machine()
        store.start("a", env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        url = store.settings["s3"]
        policy = json.dumps({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::one/*"]}]}, indent="\t")
        pathlib.Path(minio.dir, "policy.json").write_text(policy)
        keys = [("a&b@c", 'first"\\&secret'), ("a&b@c", "second-secret"), ("service", "service-secret"),
                ("limited", "limited-secret")]

        def run(program, url, command):
            env = dict(mc_environment(self, minio.dir, url), TMPDIR=minio.dir)
            return subprocess.run([program, *command.split()], env=env, cwd=minio.dir, input=policy,
                                  text=True, capture_output=True, timeout=120 * patience())

        def outcome(program, url, command):
            return run(program, url, command).returncode, [
                (s3.request("PUT", f"/{bucket}/x", b"x").status, s3.request("GET", f"/{bucket}/x").status)
                for s3 in (Endpoint(url, key) for key in keys) for bucket in ("one", "two")]

        script = ["mb -p store/one store/two", "admin info store", "admin user add store a&b@c " + keys[0][1],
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
            self.assertEqual(outcome(SMALL_MC, url, command), outcome("mc", minio.url, command), command)

        def policies(url):
            return [json.loads(run("mc", url, "--json admin " + command).stdout)
                    for command in ("user info store a&b@c", "policy info store old")]

        # The present mc no longer has these two commands.
        for command in "admin policy add store old policy.json", "admin policy set store old user=a&b@c":
            self.assertEqual(run(SMALL_MC, url, command).returncode, 0, command)
        user, old = policies(url)
        self.assertEqual((user["policyName"], old["policyInfo"]["Policy"]), ("old", json.loads(policy)))
        stored = {entry["policy"]: entry for entry in store.admin("accounts")["policies"]}
        self.assertEqual(stored["own"]["dialect"], "minio")

        # The secret key must not go to the local store if the alias stands for another one.
        done = run(SMALL_MC, minio.url, "admin user add store elsewhere its-secret")
        self.assertEqual(done.returncode, 1)
        self.assertIn("only for the store in this container", done.stderr)
