"""The procedure for a CI job in larder-sso(7), run as written with `aws` and a mock issuer.

A block of the manual is a pair of its kind and its text. follow() runs the `sh` blocks, and compares each
`text` block with the last output. shell() runs a script that may fail.
"""
import shutil

from client_store import VENV
from issuer import Issuer
from sso_page import SsoPageTest, blocks, end_sessions, workload

SUBJECT = "repo:acme/site:ref:refs/heads/"
REFUSAL = """
upload failed: ./cat.jpg to s3://photos/cat.jpg An error occurred
(AccessDenied) when calling the AssumeRoleWithWebIdentity operation: The
sign-in failed: there is no claim 'groups' (--oidc-claim), and the subject
has no valid policy. An admin can grant access with --oidc-policies or
--oidc-subject. Claims in the token: iss, aud, sub, iat, exp;
sub='repo:acme/site:ref:refs/heads/draft'; aud='larder';
iss='https://token.actions.githubusercontent.com'
"""


class Job(SsoPageTest):
    def run_on(self, branch):
        """Gives the job the environment of a GitHub runner, whose tokens are for this branch."""
        token = self.issuer.token(sub=SUBJECT + branch, aud="larder")
        self.issuer.responses["/job"] = 200, {}, {"value": token}
        self.env.update(ACTIONS_ID_TOKEN_REQUEST_URL=self.issuer.url + "/job?api-version=2.0",
                        ACTIONS_ID_TOKEN_REQUEST_TOKEN="any", CURL_CA_BUNDLE=self.issuer.ca,
                        RUNNER_TEMP=str(self.store.top), AWS_EC2_METADATA_DISABLED="true")

    def test_give_a_ci_job_access(self):
        self.env["PATH"] = f"{VENV}/bin:{self.env['PATH']}"
        shutil.copy(self.store.home / "security/ca.pem", self.store.top)
        (self.store / "cat.jpg").write_text("meow")
        # `job` fetches a token and uploads cat.jpg, and `shown` is its expected output.
        *setup, job, shown = workload("Jobs on GitHub")
        self.follow(setup)

        # Only the branch main gets access.
        self.run_on("draft")
        refused = self.shell(job[1])
        self.assertNotEqual(refused.returncode, 0)
        self.assertEqual(refused.stdout.split(), self.localize(REFUSAL).split())

        self.run_on("main")
        self.follow([job, shown])
        self.assertEqual(self.store.run_larder("get", "photos/cat.jpg").stdout, "meow")

        # After all sessions have ended, the job works again once it drops its cached access key.
        self.follow(end_sessions())
        self.assertNotEqual(self.shell(job[1]).returncode, 0)
        shutil.rmtree(self.store / ".aws/cli/cache")
        self.follow([job, shown])

        # The job also works if its issuer is the second of two.
        people = Issuer(tls=False)
        self.addCleanup(people.close)
        self.config.write_text(self.config.read_text().replace(self.issuer.url, people.url))
        (kind, script), = blocks("Several issuers")
        self.follow([(kind, script.replace("audience=", f"ca={self.issuer.ca} audience="))])
        shutil.rmtree(self.store / ".aws/cli/cache")
        self.follow([job, shown])
