"""Masters redirect the larder command to each other, and none of them is the leader."""
import http.server
import threading
import unittest

from harness import SLOW, ClusterTest, free_port


class Sender(http.server.BaseHTTPRequestHandler):
    """A running master that redirects every DELETE to another master."""
    protocol_version = "HTTP/1.1"

    def answer(self, status, body=b"", **fields):
        self.send_response(status)
        for name, value in fields.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.answer(200, b"{}")

    def do_DELETE(self):
        self.server.asked += 1
        self.answer(307, Location=self.server.other + self.path)

    def log_message(self, *_):
        pass


class RedirectsTest(ClusterTest):
    def test_two_that_name_each_other(self):
        """A duplicate --advertise can cause this. The command must pause between attempts, and give up."""
        c = self.new_cluster(volumes=0, start=False)
        servers = []
        for port in (free_port(), free_port()):
            server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Sender)
            server.daemon_threads = True
            server.asked, server.url = 0, "http://127.0.0.1:%d" % port
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
            servers.append(server)
        servers[0].other, servers[1].other = servers[1].url, servers[0].url

        done = c.larder("rm", "-m", servers[0].url, "/a/key", timeout=60 * SLOW)
        self.assertEqual(done.returncode, 1, done)
        self.assertIn(b"/a/key", done.stderr)
        self.assertIn(servers[0].asked + servers[1].asked, range(3, 300))


if __name__ == "__main__":
    unittest.main()
