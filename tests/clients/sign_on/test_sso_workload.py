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
    def setUp(self):
        """Prepares the store as the manual says, which gives access to the jobs of the branch main."""
        super().setUp()
        self.env["PATH"] = f"{VENV}/bin:{self.env['PATH']}"
        shutil.copy(self.store.home / "security/ca.pem", self.store.top)
        (self.store / "cat.jpg").write_text("meow")

        # The job fetches a token and uploads cat.jpg.
        *setup, self.job, self.expected_output = workload("Jobs on GitHub")
        self.follow(setup)

    def use_runner_of(self, branch):
        """Gives the job the environment of a GitHub runner, whose tokens are for this branch."""
        token = self.issuer.token(sub=SUBJECT + branch, aud="larder")
        self.issuer.responses["/job"] = 200, {}, {"value": token}
        self.env.update(ACTIONS_ID_TOKEN_REQUEST_URL=self.issuer.url + "/job?api-version=2.0",
                        ACTIONS_ID_TOKEN_REQUEST_TOKEN="any", CURL_CA_BUNDLE=self.issuer.ca,
                        RUNNER_TEMP=str(self.store.top), AWS_EC2_METADATA_DISABLED="true")

    def assert_job_succeeds(self):
        self.follow([self.job, self.expected_output])

    def run_failing_job(self):
        """Returns the job's output on one line."""
        _kind, script = self.job
        finished = self.shell(script)
        self.assertNotEqual(finished.returncode, 0)
        return " ".join(finished.stdout.split())

    def test_only_a_job_of_the_branch_main_gets_access(self):
        self.use_runner_of("draft")
        output = self.run_failing_job()
        self.assertEqual(output.split(), self.localize(REFUSAL).split())

        self.use_runner_of("main")
        self.assert_job_succeeds()
        self.assertEqual(self.store.run_larder("get", "photos/cat.jpg").stdout, "meow")

    def test_after_all_sessions_have_ended_a_job_needs_a_new_access_key(self):
        self.use_runner_of("main")
        self.assert_job_succeeds()

        # The store refuses the upload itself, because aws signs it with its cached access key.
        self.follow(end_sessions())
        output = self.run_failing_job()
        self.assertRegex(output, r"An error occurred \(\w+\) when calling the PutObject operation")

        shutil.rmtree(self.store / ".aws/cli/cache")
        self.assert_job_succeeds()

    def test_a_job_gets_access_if_its_issuer_is_the_second_of_two(self):
        self.use_runner_of("main")
        first_issuer = Issuer(tls=False)
        self.addCleanup(first_issuer.close)
        self.config.write_text(self.config.read_text().replace(self.issuer.url, first_issuer.url))

        # The manual's script adds the job's issuer again. Unlike GitHub, the mock issuer needs its own CA.
        (kind, script), _fetch_token = blocks("Jobs on GitHub")
        script = script.replace("audience=", f"ca={self.issuer.ca} audience=")
        self.follow([(kind, script)])

        self.assert_job_succeeds()
