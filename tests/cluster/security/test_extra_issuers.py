"""Several issuers in one store: no token, grant or name of one issuer counts for another.

start_sso_store() starts a store that trusts the main issuer, `self.issuer`, which token() and session() use.
assume() exchanges any token for a session. A grant such as "same=home" gives the policy "home" to the
subject "same".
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
        main_grants = ["--oidc-subject", "same=home", "--oidc-policies", "readwrite"]
        self.start_sso_store(*main_grants,
                             "--oidc-extra-issuer", f"{jobs.url} audience=jobs subject=same=home")
        homes = [statement("s3:PutObject", "arn:aws:s3:::*/${aws:username}/*"),
                 statement("s3:PutObject", "arn:aws:s3:::*/${jwt:sub}/*")]
        self.key("policy", "set", "home", "-", data=policy(*homes))

        # Both issuers have the subject "same", but each session reaches only its own folders.
        person = self.session(sub="same", groups=[])
        # The job's group "readwrite" must grant nothing, because an extra issuer's claims select no policy.
        job = assume(self.s3.port, jobs.token(sub="same", aud="jobs", groups=["readwrite"]))
        # This is the job's ${aws:username}, which includes the percent-encoded URL of its issuer.
        job_user_name = f"oidc@http%3A%2F%2F127.0.0.1%3A{jobs.port}:same"

        def check_folder(folder, *, owner, stranger):
            self.expect(owner.put(f"{self.bucket}/{folder}/a", b""), 200)
            self.expect(stranger.put(f"{self.bucket}/{folder}/a", b""), 403)

        check_folder("oidc:same", owner=person, stranger=job)  # This is the person's ${aws:username}.
        check_folder("same", owner=person, stranger=job)  # This is the person's ${jwt:sub}.
        check_folder(job_user_name, owner=job, stranger=person)

        # Neither issuer can sign a token in the name of the other.
        self.assert_invalid_token(jobs.token(sub="same", iss=self.issuer.url), "signature")
        self.assert_invalid_token(self.token(sub="same", aud="jobs", iss=jobs.url), "signature")

        # Removing the extra issuer ends only its own sessions.
        self.restart(*self.issuer.options(*main_grants))
        self.ok(person.put(f"{self.bucket}/same/a", b""))
        self.expect(job.put(f"{self.bucket}/{job_user_name}/a", b""), 400, 403)

    def test_the_status_warns_of_an_extra_issuer_that_is_down_or_insecure(self):
        jobs = self.new_issuer(tls=False)
        jobs.down = True
        url = f"http://jobs.localhost:{jobs.port}"  # Only libcurl knows that this name is on loopback.
        self.start_sso_store("--oidc-policies", "readwrite",
                             "--oidc-extra-issuer", f"{url} audience=jobs subject=a=readonly insecure-http")
        self.assertEqual(self.abilities(self.session()), "rw")  # The main issuer still works.

        def status():
            access_key, secret_key = ROOT
            as_root = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}
            return self.cluster.run_larder("status", variables=as_root, exit_status=ANY).stdout
        wait_for("the status names the outage", lambda: "--oidc-extra-issuer" in status())

        # This is the warning about insecure-http. The status may wrap it over several lines.
        status_on_one_line = " ".join(status().split())
        self.assertIn("can sign in as anyone", status_on_one_line)
