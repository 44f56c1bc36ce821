"""Tests that a master of `larder server` does not use another store's etcd at one of its endpoints.

The masters of a cluster append every change of the index to a shared log in etcd. A master that followed the
other store's log would get that store's keys. --cluster-maintain tells a master that `larder server` manages
its etcd, and --cluster lists the endpoints of etcd. The key PREFIX/store in etcd has the ID of the store.
"""
import json

from harness import fetch
from http_relay import HttpRelay
from masters import MastersTest, base64_of
from waiting import wait_for

KEYS_OF_OTHER_STORE = [f"/other/{number}" for number in range(30)]
LAST_KEY_OF_OTHER_STORE = KEYS_OF_OTHER_STORE[-1]


def is_about(etcd_key, request):
    return base64_of(etcd_key).encode() in request.body


class FailingEtcd(HttpRelay):
    """Forwards the master's first request, for the store's ID, and closes the connections of all others."""

    def respond(self, request):
        if not is_about(b"/larder/store", request):
            raise ConnectionAbortedError
        return self.forward(request)


def set_etcd_endpoints(master, *endpoints):
    master.argv[master.argv.index("--cluster") + 1] = ",".join(endpoint.url for endpoint in endpoints)


class OtherEtcd(MastersTest):
    def two_stores(self, *our_options):
        """Returns our store, with the key /ours and its master stopped, and another store whose log is
        longer."""
        layout = {"masters": 1, "volumes": 1, "replicas": 1}
        ours = self.new_masters(master_options=["--cluster-maintain", *our_options], **layout)
        other = self.new_masters(**layout)
        self.expect(ours.put("/ours", "x"), 201)
        for key in KEYS_OF_OTHER_STORE:
            self.expect(other.put(key, "x"), 201)

        ours.master.stop()
        return ours, other

    def test_the_log_of_the_other_store_is_not_followed(self):
        ours, other = self.two_stores()
        set_etcd_endpoints(ours.master, ours.etcds[0], other.etcds[0])
        ours.start_master()

        def count_keys():
            return json.loads(fetch("GET", ours.url + "/admin/digest").body)["keys"]

        keys_before = count_keys()

        # Only the other store's etcd still responds.
        ours.etcds[0].kill()
        log_length = len(ours.master.log_text())

        def has_given_up_or_followed():
            new_lines = ours.master.log_text()[log_length:]
            return "etcd-does-not-answer" in new_lines or count_keys() != keys_before
        wait_for("the master has tried both endpoints", has_given_up_or_followed)

        # The master refuses reads, and has added no key.
        self.expect(ours.get_at(ours.master, LAST_KEY_OF_OTHER_STORE, follow=False), 503)
        self.assertEqual(count_keys(), keys_before)

        ours.start_etcds()
        wait_for("the store is back", lambda: ours.get_at(ours.master, "/ours").status == 200)

    def test_a_master_waits_for_its_own_etcd(self):
        ours, other = self.two_stores()
        set_etcd_endpoints(ours.master, ours.etcds[0], other.etcds[0])
        ours.etcds[0].kill()

        ours.master.start()
        ours.start_etcds()

        wait_for("the store is back", lambda: ours.get_at(ours.master, "/ours").status == 200)

    def test_the_other_etcd_is_skipped_if_ours_fails_while_the_index_is_compared_with_the_log(self):
        ours, other = self.two_stores()
        failing = self.enterContext(FailingEtcd(ours.etcds[0].address))
        set_etcd_endpoints(ours.master, failing, other.etcds[0], ours.etcds[0])

        ours.start_master()

        self.expect(ours.get_at(ours.master, "/ours"), 200)
        self.expect(ours.get_at(ours.master, LAST_KEY_OF_OTHER_STORE, follow=False), 404)

    def test_no_log_is_begun_in_the_other_etcd(self):
        """The other etcd has nothing under our prefix, so it seems to be the etcd of a new store."""
        ours, other = self.two_stores("--cluster-prefix", "/ours")
        searches_for_our_log = []

        def note_search(request):
            if request.path.endswith("/kv/range") and is_about(b"/ours/store", request):
                searches_for_our_log.append(request)

        relay_to_other = self.enterContext(HttpRelay(other.etcds[0].address, before=note_search))
        set_etcd_endpoints(ours.master, ours.etcds[0], relay_to_other)
        ours.etcds[0].kill()

        ours.master.start()

        # A second search proves that the master has acted on the result of the first.
        wait_for("the master has searched the other etcd twice", lambda: len(searches_for_our_log) >= 2)
        status, response = other.etcd("kv/range", key=base64_of(b"/ours/store"))
        self.assertEqual(status, 200)
        self.assertNotIn("kvs", response)  # etcd omits "kvs" if it finds no key.
