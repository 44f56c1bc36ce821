"""The maintenance commands draw no false conclusions from a master's errors and unusual responses."""
import itertools
import json
import unittest

from command_runner import run_larder
from http_relay import HttpRelay, Response

# A proxy in front of the master might send this instead of the master's JSON.
SIGN_IN_PAGE = Response(200, b"<html>Please sign in</html>")
ACCEPTED = Response(202)
NOT_FOUND = Response(404, b"not found")


def json_response(document):
    return Response(200, json.dumps(document).encode())


def close_connection():
    raise ConnectionAbortedError


class FakeMaster(HttpRelay):
    """Forwards nothing. `routes` maps each path to a Response, or to a function that returns one. `seen`
    records the requested paths."""

    def __init__(self, routes):
        self.routes = {"/admin/health": Response(200, b"ok\n"), **routes}
        self.seen = []
        super().__init__(target=None)

    def respond(self, request):
        path = request.path.partition("?")[0]
        self.seen.append(path)
        route = self.routes.get(path, NOT_FOUND)
        return route() if callable(route) else route


class BadResponses(unittest.TestCase):
    def start_master(self, routes):
        return self.enterContext(FakeMaster(routes))

    def test_scrub_needs_the_list_of_volumes(self):
        for case, response in {"a sign-in page": SIGN_IN_PAGE, "no list": json_response({})}.items():
            with self.subTest(case):
                master = self.start_master({"/admin/volumes": response, "/admin/scrub": ACCEPTED})

                refusal = run_larder("scrub", "--master-only", "--no-wait", "-m", master.address,
                                     exit_status=2)

                self.assertIn("could not parse the master's list of volumes", refusal.stderr)
                self.assertNotIn("/admin/scrub", master.seen)

    def test_a_page_is_not_the_status_of_a_single_master(self):
        master = self.start_master({"/admin/status": SIGN_IN_PAGE})

        result = run_larder("verify", "--masters", "-m", master.address, exit_status=2)

        self.assertIn("could not list the masters", result.stderr)
        self.assertNotIn("only one master", result.output)

    def start_master_with_one_key(self, digest, record):
        return self.start_master({
            "/admin/digest": json_response({"sequence": 1, "keys": 1, "digest": digest}),
            "/admin/keys": json_response({"records": [{"key": "/a"}], "next": ""}),
            "/a": Response(200, record),
        })

    def start_differing_masters(self):
        """Returns two masters with different digests of their indexes, and different records for /a."""
        first = self.start_master_with_one_key(digest="1" * 32, record=b"1")
        second = self.start_master_with_one_key(digest="2" * 32, record=b"2")
        members = [{"address": first.address}, {"address": second.address}]
        status = json_response({"cluster": {"role": "writer", "members": members}})
        first.routes["/admin/status"] = status
        second.routes["/admin/status"] = status
        return first, second

    def test_a_key_that_differs_between_masters_is_named(self):
        first, second = self.start_differing_masters()

        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)

        self.assertIn(f"differs /a {first.address} {second.address}", result.stdout)
        self.assertNotIn("could not", result.output)

    def test_the_digests_show_a_difference_even_if_a_listing_fails(self):
        first, second = self.start_differing_masters()
        second.routes["/admin/keys"] = Response(500, b"the index cannot be read")

        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)

        self.assertIn(f"could not list the keys of a master: http://{second.address}", result.stderr)
        self.assertIn("NOT the same", result.stdout)

    def test_a_key_whose_record_cannot_be_read_is_not_reported_as_different(self):
        first, second = self.start_differing_masters()
        second.routes["/admin/keys"] = json_response({"records": []})
        second.routes["/a"] = close_connection

        result = run_larder("verify", "--masters", "-m", first.address, exit_status=1)

        self.assertIn("could not compare the keys of the masters", result.stderr)
        self.assertNotIn("differs /a", result.output)

    def start_restored_master(self, shards_response):
        """After a restore, `verify --repair` reads the store's ID from /admin/shards, in order to update the
        member lists. Its next step is to ask for /admin/volumes, which this master lacks."""
        return self.start_master({
            "/admin/status": json_response({"restored": True}),
            "/admin/shards": shards_response,
        })

    def test_the_repair_after_a_restore_stops_without_the_stores_id(self):
        responses = {
            "a server error": Response(500, b"out of memory"),
            "a refusal": Response(403, b"denied"),
            "a sign-in page": SIGN_IN_PAGE,
        }
        for case, response in responses.items():
            with self.subTest(case):
                master = self.start_restored_master(shards_response=response)

                result = run_larder("verify", "--repair", "-m", master.address, exit_status=2)

                self.assertIn("could not get the ID of the store", result.stderr)
                self.assertNotIn("/admin/volumes", master.seen)

    def wait_for_stuck_repair(self, volume_states):
        """Returns the message of `repair --wait` for a store that needs 3 replicas. The master's repair makes
        rounds, but its queue never shrinks."""
        rounds = itertools.count(1)

        def status():
            repair = {"queue": 1, "rounds": next(rounds)}
            return json_response({"replicas": 3, "sweep": {"keys": 1}, "repair": repair})

        volumes = [{"name": f"volume{number}.invalid:1", "state": state}
                   for number, state in enumerate(volume_states)]
        master = self.start_master({
            "/admin/repair": ACCEPTED,
            "/admin/status": status,
            "/admin/volumes": json_response({"volumes": volumes}),
        })
        return run_larder("repair", "--wait", "--patience", "1ms", "-m", master.address, exit_status=1).stderr

    def test_slow_and_unchecked_volumes_are_not_blamed_for_a_stuck_repair(self):
        message = self.wait_for_stuck_repair(volume_states=["up", "slow", "unknown"])

        self.assertIn("no progress for", message)

    def test_a_full_volume_is_blamed_for_a_stuck_repair(self):
        message = self.wait_for_stuck_repair(volume_states=["up", "slow", "full"])

        self.assertIn("only 2 volumes are writable", message)

    def test_watch_refuses_an_event_that_keeps_growing(self):
        data_line = b"data: " + b"x" * 1000 + b"\n"
        master = self.start_master({"/": Response(200, data_line * 20)})

        result = run_larder("watch", "-m", master.address, exit_status=1)

        self.assertIn("not an event stream", result.stderr)
