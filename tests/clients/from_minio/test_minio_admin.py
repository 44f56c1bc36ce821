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


def parse(report):
    return essentials(json.loads(report))


class AdminClients(ServerTest):
    maxDiff = None

    def mc_admin(self, url, line, **options):
        with tempfile.TemporaryDirectory() as home:
            return run_command("mc", "admin", *line.split(), env=mc_environment(self, home, url), **options)

    def start_larder(self):
        """Returns the URL of its S3 endpoint, which serves plain HTTP, as MinIO does by default."""
        machine = self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        return machine.settings["s3"]

    def create_accounts(self, url):
        """Creates users, service accounts, groups and a policy in a store, and returns its admin client."""
        admin = MinioAdmin(endpoint=url.removeprefix("http://"), secure=False,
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
        return admin

    def create_accounts_and_observe(self, url):
        """Returns what the store reports to both clients, by the name of the report."""
        admin = self.create_accounts(url)
        seen = {
            "users": parse(admin.user_list()),
            "entities": parse(admin.get_policy_entities(["app"], ["empty"], ["read"])),
            "group staff": parse(admin.group_info("staff")),
            "group empty": parse(admin.group_info("empty")),
            "user idle": parse(admin.user_info("idle")),
        }
        # The order of a user's policies does not matter.
        app = seen["users"]["app"]
        app["policyName"] = sorted(app["policyName"].split(","))

        admin.group_remove("empty")
        seen["groups after a removal"] = parse(admin.group_list())

        for command in LISTINGS:
            lines = self.mc_admin(url, command + " --json").stdout.splitlines()
            seen[command] = [parse(line) for line in sorted(lines)]

        self.assertEqual(json.loads(admin.info())["mode"], "online")
        self.assertIn("Uptime", self.mc_admin(url, "info store").stdout)

        # Terraform's provider recognizes a missing service account by this whole message.
        with self.assertRaises(MinioAdminException) as missing:
            admin.get_service_account("missing")
        seen["missing service account"] = re.search(r'Message(?:":"|>)([^"<]+)', str(missing.exception))[1]
        return seen

    def test_both_clients_get_the_same_reports_as_from_minio(self):
        on_minio = self.create_accounts_and_observe(Minio(self).url)
        on_larder = self.create_accounts_and_observe(self.start_larder())

        self.assertEqual(on_larder, on_minio)

    def test_accesskey_info_names_the_parent_user(self):
        """This MinIO is too old for the command, so there is nothing to compare."""
        url = self.start_larder()
        self.create_accounts(url)

        info = self.mc_admin(url, "accesskey info store thumbs --json").json()

        self.assertEqual(info["parentUser"], "app")

    def test_a_bucket_named_minio_does_not_hide_the_admin_api(self):
        """The paths of the admin API begin with /minio/. MinIO itself allows no such bucket."""
        url = self.start_larder()
        admin = self.create_accounts(url)
        root = Endpoint(url, (ROOT_USER, ROOT_PASSWORD))
        self.expect(root.put("/minio"), 200)

        admin.user_remove("idle")

        users = json.loads(admin.user_list())
        self.assertEqual(list(users), ["app"])
