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
PATH, TOKEN = "/private-path?private-query", "private-token"


class Security(ClusterTest):
    def test_a_secure_store(self):
        # These are the store's CA, a CA among the system's certificates, and one that the master does not
        # know.
        own, system, unknown = Authority(), Authority(), Authority()
        trusted = {"own": Receiver(self, 200, own.issue()), "system": Receiver(self, 200, system.issue()),
                   "plain": Receiver(self)}
        untrusted = {"unknown": Receiver(self, 200, unknown.issue()),
                     "misnamed": Receiver(self, 200, system.issue("DNS:other.example"))}
        receivers = {**trusted, **untrusted, "failing": Receiver(self, 401)}
        lines = {name: "%s%s %s" % (receiver.url, PATH, TOKEN) for name, receiver in receivers.items()}
        lines["plain"] = "%s%s Basic %s" % (trusted["plain"].url, PATH, TOKEN)
        targets, s3_port, secure = targets_file(**lines), free_port(), own.options() + Secret().options
        cluster = self.new_cluster(volumes=1, subvolumes=1, start=False, volume_options=secure,
                                   master_options=[
            *secure, "--webhooks", targets, "--s3", str(s3_port),
            "--credentials", file_with(ROOT.replace(":", " ") + " admin\n")])
        cluster.master.environment = dict(os.environ, SSL_CERT_FILE=system.cert)
        start_together(cluster.volumes)
        cluster.start_master()
        shown = []

        def s3(status, target, body=None):
            """Sends a signed request, and adds the response to what must not contain a secret."""
            upload = [] if body is None else ["-X", "PUT", "--data-binary", "@-"]
            response = curl("--cacert", own.cert, "--aws-sigv4", "aws:amz:any:s3", "-u", ROOT, *upload,
                            "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                            "https://127.0.0.1:%d%s" % (s3_port, target), data=body)
            shown.append(str(self.expect(response, status).headers) + response.body.decode())

        # A rule for the unknown target "other" is refused. The bucket then gets a rule for each target.
        s3(200, "/photos", b"")
        s3(400, "/photos?notification=", document(rule("other")))
        s3(200, "/photos?notification=", document(*map(rule, receivers)))
        s3(200, "/photos?notification=")
        s3(200, "/photos/a", b"value")

        # The trusted receivers get their token, and no header of the cluster.
        for name, receiver in trusted.items():
            (event,) = receiver.wait(1)
            self.assertEqual(event.path, "/hook" + PATH)
            scheme = "Basic " if name == "plain" else "Bearer "
            self.assertEqual(event.headers["authorization"], scheme + TOKEN)
            self.assertEqual(set(event.headers),
                             {"host", "user-agent", "content-type", "content-length", "authorization"})

        # The other queues report why they are stuck, and nothing is sent to an untrusted receiver.
        for name, error in (
                ("unknown", "its certificate is from an unknown CA; add the CA to the system's certificates"),
                ("misnamed", "its certificate has expired or is for another host name"),
                ("failing", "it responded with HTTP 401")):
            wait_queue(cluster.master, name, basic(ROOT), backlog=1, error=error)
        self.assertEqual([receiver.posts for receiver in untrusted.values()], [[], []])

        # The message about an invalid line must not quote it.
        write_targets(targets, **lines, swapped="%s %s" % (TOKEN, lines["own"]))
        wait_for_log(cluster.master, "event=bad-webhooks")

        # No response, page or log reveals a target's address, path or token.
        for page in ("/admin/status", "/admin/metrics", "/admin/ready"):
            shown.append(self.expect(fetch("GET", cluster.url + page, None, basic(ROOT)), 200).body.decode())
        status = cluster.run_larder("status", "--tls-ca", own.cert,
                                    "--credentials", file_with(ROOT.replace(":", " ")), exit_status=ANY)
        self.assertIn("--webhooks", status.stdout)
        for output in (*shown, status.output, cluster.master.log_text()):
            for secret in ("private-", *("127.0.0.1:%d" % receiver.port for receiver in receivers.values())):
                self.assertNotIn(secret, output)
