"""Shared by the tests of `larder import --users`."""
import io
import json
import subprocess
import zipfile

from access import Secret, file_with
from command_runner import run_larder
from harness import BIN, fetch
from s3_stores import ROOT, basic

SECRET = "a-secret-key"
PARTS = ("policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings", "stsuser_mappings")
USER = {"secretKey": SECRET, "status": "enabled"}


def export(**parts):
    """Returns the path of an archive. A part that is None is left out."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, part in {**{name: {} for name in PARTS}, **parts}.items():
            if part is not None:
                archive.writestr(f"iam-assets/{name}.json", json.dumps(part))
    return file_with(content.getvalue())


def users(**policies):
    """Returns the parts of an export for these users. Each value names the policies of its user."""
    return {"users": dict.fromkeys(policies, USER),
            "user_mappings": {name: {"policy": names} for name, names in policies.items()}}


def group(*members, status="enabled"):
    return {"version": 1, "status": status, "members": list(members)}


def statement(effect, actions, resource="*", **more):
    return {"Effect": effect, "Action": ["s3:" + action for action in actions.split()],
            "Resource": ["arn:aws:s3:::" + resource], **more}


def policy(*statements):
    return {"Version": "2012-10-17", "Statement": list(statements)}


UNENFORCEABLE = policy(statement("Allow", "*"), statement("Deny", "*", "files/${ldap:username}/*"))


class ImportsUsers:
    """The test sets `master`, and `source` to an S3 client of the source."""

    def options(self, *master_options):
        secret, credentials = Secret().options, file_with("%s %s keys\n" % ROOT)
        return {"volumes": 1, "volume_options": secret,
                "master_options": ["--credentials", credentials, *secret, *master_options]}

    def run_import(self, path, *options, status=0, programs=None):
        """Returns both streams in the order of writing. A `status` of None accepts 0 and 1."""
        names = ("LARDER_ACCESS_KEY", "LARDER_SECRET_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
        output = run_larder("import", "http://" + self.source.host, "--users", path, "-m", self.master.url,
                            *options, variables=dict(zip(names, ROOT + self.source.account)),
                            programs=programs or BIN, stderr=subprocess.STDOUT,
                            exit_status=(0, 1) if status is None else status).stdout
        self.assertNotIn(SECRET, output)
        return output

    def accounts(self, **request):
        """Lists the access keys, or sends `request` to change them. Returns the JSON of the response."""
        body = json.dumps(request).encode() if request else None
        response = fetch("POST" if request else "GET", self.master.url + "/admin/accounts", body, basic(ROOT))
        return json.loads(self.expect(response, 200).body)
