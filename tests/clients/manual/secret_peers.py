"""Runs an OpenID Connect issuer and a webhook target on a machine of test_secrets_page.py.

It writes the issuer's CA, a token for a CI job, and each event's Authorization header to files in $TOP.
"""
import http.server
import os
import pathlib
import shutil

from issuer import Issuer, ec_key

HOST, ISSUER_PORT, WEBHOOK_PORT = "192.0.2.5", 8443, 8080


class Target(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        with open("events", "a") as events:
            print(self.headers["Authorization"], file=events)
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    os.chdir(os.environ["TOP"])
    target = http.server.HTTPServer((HOST, WEBHOOK_PORT), Target)
    issuer = Issuer([ec_key()], host=HOST, port=ISSUER_PORT)
    issuer.person["policy"] = "readwrite"
    shutil.copyfile(issuer.ca, "issuer.pem")
    pathlib.Path("job-token").write_text(issuer.token(**issuer.person))
    target.serve_forever()
