"""Masters redirect the larder command to each other, and none of them is the leader."""
import http.server
import threading
import unittest

from command_runner import run_larder
from harness import SLOW, ClusterTest, free_port, patience


class RedirectingMaster(http.server.BaseHTTPRequestHandler):
    """A running master that redirects every DELETE to another master."""
    protocol_version = "HTTP/1.1"

    def respond(self, status, body=b"", **fields):
        self.send_response(status)
        for name, value in fields.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(200, b"{}")

    def do_DELETE(self):
        self.server.asked += 1
        self.respond(307, Location=self.server.other + self.path)

    def log_message(self, *_):
        pass


class RedirectsTest(ClusterTest):
    def test_the_command_gives_up_on_two_masters_that_redirect_to_each_other(self):
        """A duplicate --advertise can cause this. The command must pause between attempts, and give up."""
        servers = []
        for port in (free_port(), free_port()):
            server = http.server.ThreadingHTTPServer(("127.0.0.1", port), RedirectingMaster)
            server.daemon_threads = True
            server.asked, server.url = 0, "http://127.0.0.1:%d" % port
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
            servers.append(server)
        servers[0].other, servers[1].other = servers[1].url, servers[0].url

        # The deadline shows that the command gives up.
        refusal = run_larder("rm", "-m", servers[0].url, "/a/key", exit_status=1,
                             timeout=60 * SLOW * patience())
        self.assertIn("/a/key", refusal.stderr)
        # The command has tried again, but far less often than it would without pauses.
        self.assertIn(servers[0].asked + servers[1].asked, range(3, 300))


if __name__ == "__main__":
    unittest.main()
