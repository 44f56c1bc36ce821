"""Several issuers in one store: no token, grant or name of one issuer counts for another.

start_sso_store() starts a store that trusts the main issuer, `self.issuer`. token() and session() use that issuer. A
grant such as "same=home" gives the policy "home" to the subject "same".
"""
from command_runner import ANY
from issuer import assume, ec_key
from s3_stores import ROOT
from sessions import policy, statement
from waiting import wait_for
from web_identity import WebIdentityTest


class ExtraIssuers(WebIdentityTest):
    def test_a_subject_stays_with_its_issuer(self):
        jobs = self.new_issuer(keys=[ec_key("jobs")], tls=False)
        people = ["--oidc-subject", "same=home", "--oidc-policies", "readwrite"]
        self.start_sso_store(*people, "--oidc-extra-issuer", f"{jobs.url} audience=jobs subject=same=home")
        homes = [statement("s3:PutObject", f"arn:aws:s3:::*/{name}/*")
                 for name in ("${aws:username}", "${jwt:sub}")]
        self.key("policy", "set", "home", "-", data=policy(*homes))

        # Both issuers have the subject "same", but each session reaches only its own folders.
        person = self.session(sub="same", groups=[])
        # The job's group "readwrite" must grant nothing, because an extra issuer's claims select no policy.
        job = assume(self.s3.port, jobs.token(sub="same", aud="jobs", groups=["readwrite"]))
        # This is the job's ${aws:username}, which includes the percent-encoded URL of its issuer.
        of_job = f"oidc@http%3A%2F%2F127.0.0.1%3A{jobs.port}:same"
        for folder, owner in ("oidc:same", person), ("same", person), (of_job, job):
            for session in person, job:
                self.expect(session.put(f"{self.bucket}/{folder}/a", b""), 200 if session is owner else 403)

        # Neither issuer can sign a token in the name of the other.
        self.assert_invalid_token(jobs.token(sub="same", iss=self.issuer.url), "signature")
        self.assert_invalid_token(self.token(sub="same", aud="jobs", iss=jobs.url), "signature")

        # Removing the extra issuer ends only its own sessions.
        self.restart(*self.issuer.options(*people))
        self.ok(person.put(f"{self.bucket}/same/a", b""))
        self.expect(job.put(f"{self.bucket}/{of_job}/a", b""), 400, 403)

    def test_the_status_warns_of_an_extra_issuer_that_is_down_or_insecure(self):
        jobs = self.new_issuer(tls=False)
        jobs.down = True
        url = f"http://jobs.localhost:{jobs.port}"  # Only libcurl knows that this name is on loopback.
        self.start_sso_store("--oidc-policies", "readwrite",
                             "--oidc-extra-issuer", f"{url} audience=jobs subject=a=readonly insecure-http")
        self.assertEqual(self.abilities(self.session()), "rw")  # The main issuer still works.

        def status():
            as_root = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
            return self.cluster.run_larder("status", variables=as_root, exit_status=ANY).stdout
        wait_for("the status names the outage", lambda: "--oidc-extra-issuer" in status())
        # This is the warning about insecure-http.
        self.assertIn("can sign in as anyone", " ".join(status().split()))
