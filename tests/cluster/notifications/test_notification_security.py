"""Webhooks verify certificates, carry nothing of the cluster's, and keep their URLs and tokens secret.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. wait_queue() waits until a target's queue has the given figures in the status.
"""
import os

from access import Secret, basic, file_with
from certificates import Authority
from command_runner import ANY
from harness import ClusterTest, curl, fetch, free_port, start_together
from receivers import Receiver, document, rule, targets_file, wait_queue, write_targets
from waiting import wait_for_log

ROOT = "root:the-secret-of-root"
PATH = "/private-path?private-query"
TOKEN = "private-token"


class Security(ClusterTest):
    """A store with TLS, credentials and a cluster secret has sent one event to each of six targets.

    `self.s3_responses` has the responses to the requests that have set this up."""

    def setUp(self):
        self.store_ca = Authority()
        system_ca = Authority()
        unknown_ca = Authority()
        self.receivers = {
            "own": Receiver(self, certificate=self.store_ca.issue()),
            "system": Receiver(self, certificate=system_ca.issue()),
            "plain": Receiver(self),
            "unknown": Receiver(self, certificate=unknown_ca.issue()),
            "misnamed": Receiver(self, certificate=system_ca.issue("DNS:other.example")),
            "failing": Receiver(self, status=401),
        }
        self.target_lines = {name: f"{receiver.url}{PATH} {TOKEN}"
                             for name, receiver in self.receivers.items()}
        # This target names its own authorization scheme.
        self.target_lines["plain"] = f"{self.receivers['plain'].url}{PATH} Basic {TOKEN}"
        self.targets = targets_file(**self.target_lines)
        self.s3_port = free_port()

        security_options = self.store_ca.options() + Secret().options
        credentials = file_with(ROOT.replace(":", " ") + " admin\n")
        master_options = [*security_options, "--webhooks", self.targets, "--s3", str(self.s3_port),
                          "--credentials", credentials]
        self.store = self.new_cluster(volumes=1, subvolumes=1, start=False,
                                      master_options=master_options, volume_options=security_options)
        self.store.master.environment = dict(os.environ, SSL_CERT_FILE=system_ca.cert)
        start_together(self.store.volumes)
        self.store.start_master()

        rules = [rule(target) for target in self.receivers]
        self.s3_responses = [
            self.s3_put("/photos", b""),
            self.s3_put("/photos?notification=", document(*rules)),
            self.s3_put("/photos/a", b"value"),
        ]

    def s3_request(self, path, *curl_options, body=None):
        return curl("--cacert", self.store_ca.cert, "--aws-sigv4", "aws:amz:any:s3", "-u", ROOT,
                    "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *curl_options,
                    f"https://127.0.0.1:{self.s3_port}{path}", data=body)

    def s3_put(self, path, body, expected_status=200):
        response = self.s3_request(path, "-X", "PUT", "--data-binary", "@-", body=body)
        return self.expect(response, expected_status)

    def wait_until_three_queues_report_their_errors(self):
        errors = {
            "unknown": "its certificate is from an unknown CA; add the CA to the system's certificates",
            "misnamed": "its certificate has expired or is for another host name",
            "failing": "it responded with HTTP 401",
        }
        for target, error in errors.items():
            wait_queue(self.store.master, target, headers=basic(ROOT), backlog=1, error=error)

    def test_a_trusted_receiver_gets_its_token_and_no_header_of_the_cluster(self):
        authorizations = {"own": "Bearer " + TOKEN, "system": "Bearer " + TOKEN, "plain": "Basic " + TOKEN}

        for target, authorization in authorizations.items():
            with self.subTest(target):
                (event,) = self.receivers[target].wait(count=1)

                self.assertEqual(event.path, "/hook" + PATH)
                self.assertEqual(event.headers["authorization"], authorization)
                self.assertEqual(set(event.headers),
                                 {"host", "user-agent", "content-type", "content-length", "authorization"})

    def test_a_receiver_with_a_bad_certificate_gets_nothing(self):
        self.wait_until_three_queues_report_their_errors()

        self.assertEqual(self.receivers["unknown"].posts, [])
        self.assertEqual(self.receivers["misnamed"].posts, [])

    def test_no_response_or_log_reveals_the_address_path_or_token_of_a_target(self):
        # Let the master report on deliveries, on failures, and on a line that has its token before its URL.
        for target in "own", "system", "plain":
            self.receivers[target].wait(count=1)
        self.wait_until_three_queues_report_their_errors()
        write_targets(self.targets, **self.target_lines, swapped=f"{TOKEN} {self.target_lines['own']}")
        wait_for_log(self.store.master, "event=bad-webhooks")

        # The refusal of a rule for the undefined target "other" lists the targets that exist.
        refusal = self.s3_put("/photos?notification=", document(rule("other")), expected_status=400)
        stored_rules = self.expect(self.s3_request("/photos?notification="), 200)
        responses = [*self.s3_responses, refusal, stored_rules]
        for page in ("/admin/status", "/admin/metrics", "/admin/ready"):
            response = fetch("GET", self.store.url + page, headers=basic(ROOT))
            responses.append(self.expect(response, 200))
        status = self.store.run_larder("status", "--tls-ca", self.store_ca.cert,
                                       "--credentials", file_with(ROOT.replace(":", " ")), exit_status=ANY)
        self.assertIn("--webhooks", status.stdout)

        outputs = [str(response.headers) + response.body.decode() for response in responses]
        outputs += [status.output, self.store.master.log_text()]
        for output in outputs:
            self.assertNotIn("private-", output)  # The path, the query and the token begin with this.
            for receiver in self.receivers.values():
                self.assertNotIn(f"127.0.0.1:{receiver.port}", output)
