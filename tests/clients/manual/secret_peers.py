"""Runs an OpenID Connect issuer and a webhook target on a machine of test_secrets_page.py.

It writes the issuer's CA, a token for a CI job, and each event's Authorization header to files in $TOP.
"""
import http.server
import os
import pathlib
import shutil

from issuer import Issuer, ec_key

HOST = "192.0.2.5"  # This is the simulated machine store5.
ISSUER_PORT = 8443
WEBHOOK_PORT = 8080


class WebhookTarget(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        with open("events", "a") as events:
            print(self.headers["Authorization"], file=events)
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    os.chdir(os.environ["TOP"])
    target = http.server.HTTPServer((HOST, WEBHOOK_PORT), WebhookTarget)

    # Whoever signs in through the issuer gets the policy readwrite.
    issuer = Issuer([ec_key()], host=HOST, port=ISSUER_PORT)
    issuer.person["policy"] = "readwrite"
    shutil.copyfile(issuer.ca, "issuer.pem")

    # The test waits for this file, so it is written last.
    pathlib.Path("job-token").write_text(issuer.token(**issuer.person))
    target.serve_forever()
