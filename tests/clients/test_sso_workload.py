"""The procedure for a CI job in larder-sso(7), run as written with `aws` and a mock issuer."""
import shutil

from issuer import Issuer
from sso_page import SsoPageTest, blocks
from store import VENV

SUBJECT = "repo:acme/site:ref:refs/heads/"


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
        *setup, job, shown = blocks("Give a CI job access")
        self.follow(setup)

        self.run_on("draft")
        refused = self.shell(job[1])
        (_, refusal), = blocks("A sign-in is refused")
        self.assertNotEqual(refused.returncode, 0)
        self.assertEqual(refused.stdout.split(), self.localize(refusal).split())

        self.run_on("main")
        self.follow([job, shown])
        self.assertEqual(self.store.larder("get", "photos/cat.jpg"), "meow")

        self.follow(blocks("End sessions"))
        self.assertNotEqual(self.shell(job[1]).returncode, 0)
        shutil.rmtree(self.store / ".aws/cli/cache")
        self.follow([job, shown])

        people = Issuer(tls=False)
        self.addCleanup(people.close)
        self.config.write_text(self.config.read_text().replace(self.issuer.url, people.url))
        (kind, script), = blocks("Several issuers")
        self.follow([(kind, script.replace("audience=", f"ca={self.issuer.ca} audience="))])
        shutil.rmtree(self.store / ".aws/cli/cache")
        self.follow([job, shown])
