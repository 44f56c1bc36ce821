"""The maintenance commands draw no false conclusions from a master's errors and unusual responses."""
import itertools
import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from command_runner import run_larder

# A proxy in front of the master might send this instead of the master's JSON.
SIGN_IN_PAGE = (200, "<html>Please sign in</html>")


class Scripted(BaseHTTPRequestHandler):
    """A master that responds as its server's `routes` say, and records the paths in `seen`."""

    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = self.path.partition("?")[0]
        self.server.seen.append(path)
        response = self.server.routes.get(path, (404, "not found"))
        status, body = response() if callable(response) else response
        if status is None:
            return
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", len(data))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = respond


class BadResponses(unittest.TestCase):
    def master(self, routes):
        """Starts a server. `routes` maps each path to (status, body), or to a function that returns
        that. A status of None closes the connection."""
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Scripted))
        server.routes = routes
        server.seen = []
        server.address = f"127.0.0.1:{server.server_port}"
        routes["/admin/health"] = (200, "ok\n")
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        return server

    def test_scrub_needs_the_list_of_volumes(self):
        for response in SIGN_IN_PAGE, (200, {}):
            master = self.master({"/admin/volumes": response, "/admin/scrub": (202, "")})
            refusal = run_larder("scrub", "--master-only", "--no-wait", "-m", master.address, exit_status=2)
            self.assertIn("could not parse the master's list of volumes", refusal.stderr)
            self.assertNotIn("/admin/scrub", master.seen)

    def test_a_page_is_not_the_status_of_a_single_master(self):
        master = self.master({"/admin/status": SIGN_IN_PAGE})
        result = run_larder("verify", "--masters", "-m", master.address, exit_status=2)
        self.assertIn("could not list the masters", result.stderr)
        self.assertNotIn("only one master", result.output)

    def test_the_search_for_differing_keys_reports_its_errors(self):
        # Two masters have different digests of their indexes, and different records for /a.
        keys = (200, {"records": [{"key": "/a"}], "next": ""})
        masters = [self.master({"/admin/digest": (200, {"sequence": 1, "keys": 1, "digest": digit * 32}),
                                "/admin/keys": keys, "/a": (200, digit)}) for digit in "12"]
        first, second = masters
        for master in masters:
            master.routes["/admin/status"] = (200, {"cluster": {
                "role": "writer", "members": [{"address": each.address} for each in masters]}})

        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)
        self.assertIn(f"differs /a {first.address} {second.address}", result.stdout)
        self.assertNotIn("could not", result.output)

        # If a listing fails, the digests still show that the masters differ.
        second.routes["/admin/keys"] = (500, "the index cannot be read")
        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)
        self.assertIn(f"could not list the keys of a master: http://{second.address}", result.stderr)
        self.assertIn("NOT the same", result.stdout)

        # If the request for a record fails, the key is not reported as different.
        second.routes.update({"/admin/keys": (200, {"records": []}), "/a": (None, "")})
        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)
        self.assertIn("could not compare the keys of the masters", result.stderr)
        self.assertNotIn("differs /a", result.output)

    def test_only_404_marks_a_master_without_member_lists(self):
        """After a restore, `verify --repair` reads the store's ID from /admin/shards, in order to update the
        member lists. An early release has neither that page nor the lists, so the command continues after a
        404, and asks for the volumes. Any other failure must stop the command."""
        for response in (500, "out of memory"), (403, "denied"), SIGN_IN_PAGE, (404, "not found"):
            with self.subTest(response):
                master = self.master({"/admin/status": (200, {"restored": True}), "/admin/shards": response})
                result = run_larder("verify", "--repair", "-m", master.address, exit_status=2)
                is_old = response[0] == 404
                self.assertEqual("/admin/volumes" in master.seen, is_old, result)
                self.assertEqual("could not get the ID of the store" in result.stderr, not is_old, result)

    def test_slow_and_unchecked_volumes_are_writable(self):
        """The repair makes rounds, but its queue never shrinks. `repair --wait` blames the volumes only if
        fewer than the 3 replicas are writable. An unchecked volume has the state "unknown"."""
        rounds = itertools.count(1)

        def status():
            return 200, {"replicas": 3, "sweep": {"keys": 1}, "repair": {"queue": 1, "rounds": next(rounds)}}
        master = self.master({"/admin/repair": (202, ""), "/admin/status": status})

        for states, expected in ((("up", "slow", "unknown"), "no progress for"),
                                 (("up", "slow", "full"), "only 2 volumes are writable")):
            volumes = [{"name": f"volume{number}.invalid:1", "state": state}
                       for number, state in enumerate(states)]
            master.routes["/admin/volumes"] = (200, {"volumes": volumes})
            result = run_larder("repair", "--wait", "--patience", "1ms", "-m", master.address, exit_status=1)
            self.assertIn(expected, result.stderr)
