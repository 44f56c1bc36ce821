"""Masters redirect the larder command to each other, and none of them is the leader."""
import http.server
import unittest

from command_runner import run_larder
from harness import SLOW, patience
from tcp_relay import LoopbackServer


class RedirectingMaster(LoopbackServer):
    """A fake master that seems healthy, but redirects every DELETE to `other_url`."""

    def __init__(self):
        self.other_url = None
        self.delete_count = 0
        super().__init__(RedirectingHandler)


class RedirectingHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, status, body=b"", **headers):
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(200, b"{}")

    def do_DELETE(self):
        self.server.delete_count += 1
        self.respond(307, Location=self.server.other_url + self.path)


class RedirectsTest(unittest.TestCase):
    def test_the_command_gives_up_on_two_masters_that_redirect_to_each_other(self):
        """A duplicate --advertise can cause this. The command must pause between attempts, and give up."""
        first = self.enterContext(RedirectingMaster())
        second = self.enterContext(RedirectingMaster())
        first.other_url = second.url
        second.other_url = first.url

        # The deadline shows that the command gives up.
        refusal = run_larder("rm", "-m", first.url, "/a/key", exit_status=1, timeout=60 * SLOW * patience())

        self.assertIn("/a/key", refusal.stderr)
        # The command has tried again, but far less often than it would without pauses.
        attempts = first.delete_count + second.delete_count
        self.assertGreaterEqual(attempts, 3)
        self.assertLess(attempts, 300)


if __name__ == "__main__":
    unittest.main()
