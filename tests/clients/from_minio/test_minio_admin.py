"""minio-py's admin client and mc's listings have the same results on larder as on a real MinIO."""
import json
import re
import tempfile

from command_runner import run_command
from mc_admin import policy
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, mc_environment
from supervised import Endpoint, ServerTest

from minio import MinioAdmin  # `real_minio` puts it on the path.
from minio.credentials import StaticProvider
from minio.error import MinioAdminException

SECRET = "the/secret+key"
LISTINGS = ("accesskey ls store", "accesskey ls store app nobody idle --svcacc-only", "policy entities store",
            "policy entities store --user app --user idle --group staff --policy read --policy writeonly")


def essentials(value):
    """Removes times of day, and the members that a Go client cannot tell from missing ones."""
    if isinstance(value, dict):
        return {name: essentials(member) for name, member in value.items()
                if member and name not in ("timestamp", "updatedAt")}
    return list(map(essentials, value)) if isinstance(value, list) else value


class AdminClients(ServerTest):
    maxDiff = None

    def mc_admin(self, url, line, **options):
        with tempfile.TemporaryDirectory() as home:
            return run_command("mc", "admin", *line.split(), env=mc_environment(self, home, url), **options)

    def observe(self, url):
        """Creates users, groups and policies in one store. Returns its admin client, and what it reports."""
        admin = MinioAdmin(endpoint=url.partition("://")[2], secure=False,
                           credentials=StaticProvider(ROOT_USER, ROOT_PASSWORD))
        admin.user_add("app", SECRET)
        admin.user_add("idle", SECRET)
        admin.user_disable("idle")
        admin.policy_add("read", policy=policy(("Allow", "GetObject", "*")))
        admin.attach_policy(["readwrite", "read"], user="app")
        admin.add_service_account(access_key="backup", secret_key=SECRET)
        self.mc_admin(url, "accesskey create store app --access-key thumbs --secret-key " + SECRET)

        admin.group_add("staff", ["app", "idle"])
        admin.policy_set("readonly", group="staff")
        admin.policy_set("writeonly", group="staff")
        admin.attach_policy(["read"], group="staff")
        admin.detach_policy(["writeonly"], group="staff")
        admin.group_remove("staff", ["app"])
        admin.group_add("empty", [])
        admin.group_disable("empty")

        seen = [admin.user_list(), admin.get_policy_entities(["app"], ["empty"], ["read"]),
                admin.group_info("staff"), admin.group_info("empty"), admin.user_info("idle")]
        admin.group_remove("empty")
        seen.append(admin.group_list())
        for line in LISTINGS:
            seen += sorted(self.mc_admin(url, line + " --json").stdout.splitlines())
        seen = [essentials(json.loads(text)) for text in seen]
        # The order of a user's policies does not matter.
        seen[0]["app"]["policyName"] = sorted(seen[0]["app"]["policyName"].split(","))
        self.assertEqual(json.loads(admin.info())["mode"], "online")
        self.assertIn("Uptime", self.mc_admin(url, "info store").stdout)

        # Terraform's provider recognizes a missing service account by this whole message.
        with self.assertRaises(MinioAdminException) as missing:
            admin.get_service_account("missing")
        seen.append(re.search(r'Message(?:":"|>)([^"<]+)', str(missing.exception))[1])
        return admin, seen

    def test_same_results_as_on_minio(self):
        # Both stores serve plain HTTP, as MinIO does by default.
        minio, machine = Minio(self), self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        url = machine.settings["s3"]
        admin, seen = self.observe(url)
        self.assertEqual(seen, self.observe(minio.url)[1])

        # This MinIO is too old for `accesskey info`, and allows no bucket named minio.
        self.assertEqual(self.mc_admin(url, "accesskey info store thumbs --json").json()["parentUser"], "app")
        self.assertEqual(Endpoint(url, (ROOT_USER, ROOT_PASSWORD)).put("/minio").status, 200)
        admin.user_remove("idle")
        self.assertEqual(list(json.loads(admin.user_list())), ["app"])
