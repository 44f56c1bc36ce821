"""Tests masters behind one address, as in Kubernetes.

Followers forward writes of the native API to the leader. The probe /admin/ready?serving keeps a
full store in service, and keeps a restarted master out of service until it has rejoined.
"""
import hashlib
import os
from unittest import mock

from access import Secret, basic, file_with
from access_logs import await_line
from harness import fetch
from http11 import SIGNERS, curl
from masters import MastersTest
from waiting import wait_for

SECRET = Secret()
ACCOUNT = "app:the-secret-of-app"  # an access key and its secret key
TRUSTED_PROXY = "127.0.0.3"
READY = "/admin/ready"
SERVING = "/admin/ready?serving"


def await_probe(master, probe, status, text=b""):
    def matches():
        response = fetch("GET", master.url + probe)
        return response.status == status and text in response.body
    wait_for(f"{probe} of {master.name} returns {status} {text}", matches, every=0.1)


class ForwardingTest(MastersTest):
    """Each test has two masters with --relay, `self.leader` and `self.follower`. ACCOUNT may read and write
    below /app/."""

    def setUp(self):
        super().setUp()
        credentials = file_with("app the-secret-of-app read,write /app/\n")
        cluster = self.new_masters(masters=2, volumes=1, start=False, volume_options=SECRET.options,
                                   master_options=["--relay", "--credentials", credentials, *SECRET.options,
                                                   "--trusted-proxy", TRUSTED_PROXY])
        for master in cluster.masters:
            master.argv += ["--access-log", "changes", "--access-log-dir", master.dir + ".log"]
        cluster.volumes[0].start()

        # Only the setup signs its requests with the cluster secret. The tests are ordinary clients.
        with mock.patch.dict(SIGNERS, {master.port: SECRET.sign for master in cluster.masters}):
            cluster.start_master()
            self.leader = cluster.writer()
            (self.follower,) = cluster.followers()

    def send(self, method, target, body=None, headers=None):
        """Sends a request with ACCOUNT to the follower, and follows no redirect."""
        headers = {**basic(ACCOUNT), **(headers or {})}
        return fetch(method, self.follower.url + target, body, headers, follow=False)

    def test_a_forwarded_put_keeps_its_body_and_headers(self):
        value = os.urandom(3 << 20)

        put = self.send("PUT", "/app/a%20b", value, {"Content-Type": "text/odd", "Cache-Control": "no-store"})

        self.expect(put, 201)
        self.assertEqual(put.headers["content-md5"], hashlib.md5(value).hexdigest())
        read = self.send("GET", "/app/a%20b")
        self.assertTrue(read.body == value)
        self.assertEqual(read.headers["content-type"], "text/odd")
        self.assertEqual(read.headers["cache-control"], "no-store")

    def test_a_chunked_upload_is_forwarded_and_logged_with_the_address_of_the_client(self):
        client_address = "127.0.0.2"

        upload = curl("-u", ACCOUNT, "--interface", client_address, "-T", "-",
                      self.follower.url + "/app/chunked", data=b"of unknown length")

        self.assertEqual(upload.status, 201)
        self.assertEqual(self.send("GET", "/app/chunked").body, b"of unknown length")
        line = await_line(self.leader.dir + ".log", "changes", object="chunked", access_key="app")
        self.assertIn(client_address, line["client"])

    def test_a_copy_and_deletions_are_forwarded(self):
        put = self.expect(self.send("PUT", "/app/a%20b", os.urandom(3 << 20)), 201)

        self.expect(self.send("PUT", "/app/copy?from=/app/a%20b", b""), 201)
        self.expect(self.send("UNLINK", "/app/copy"), 204)

        # Larder-Sequence is the position of a change in the masters' log.
        delete = self.expect(self.send("DELETE", "/app/a%20b"), 204)
        self.assertGreater(int(delete.headers["larder-sequence"]), int(put.headers["larder-sequence"]))
        self.expect(self.send("DELETE", "/app/a%20b"), 404)

    def test_refusals_reach_the_client(self):
        value = os.urandom(3 << 20)
        self.expect(self.send("PUT", "/app/a%20b", value), 201)

        # The key exists, so the leader refuses without reading the body.
        refusal = self.expect(self.send("PUT", "/app/a%20b", value), 403)
        self.assertTrue(refusal.headers["larder-error"])
        self.assertTrue(refusal.body)

        # The access key covers only /app/.
        self.expect(self.send("PUT", "/other/a", b"value"), 403)

        # This request has no credentials.
        self.expect(fetch("DELETE", self.follower.url + "/app/a%20b", follow=False), 401)

        # The follower still forwards after those refusals, and the object still exists.
        self.expect(self.send("DELETE", "/app/a%20b"), 204)

    def test_a_request_that_asks_for_a_redirect_is_not_forwarded(self):
        self.expect(self.send("PUT", "/app/b?redirect", b"value"), 307)

    def test_a_request_of_a_trusted_proxy_that_names_no_valid_client_is_not_forwarded(self):
        """The leader would take the follower for the client."""
        self.expect(self.send("PUT", "/app/b", b"value"), 201)

        response = curl("-u", ACCOUNT, "--interface", TRUSTED_PROXY, "-H", "X-Forwarded-For: ?",
                        "--no-location", "-X", "DELETE", self.follower.url + "/app/b")

        self.assertEqual(response.status, 307)

    def test_an_upload_that_cannot_be_forwarded_is_refused(self):
        response = curl("-u", ACCOUNT, "--interface", TRUSTED_PROXY, "-H", "X-Forwarded-For: ?", "-T", "-",
                        self.follower.url + "/app/b", data=b"value")

        self.assertEqual(response.status, 503)
        self.assertIn(b"malformed X-Forwarded-For", response.body)

    def test_a_request_is_not_forwarded_endlessly(self):
        self.expect(self.send("PUT", "/app/b", b"value", {"Larder-Forwarded": "7"}), 201)
        self.expect(self.send("PUT", "/app/c", b"value", {"Larder-Forwarded": "8"}), 503)


class ServingTest(MastersTest):
    def serving_cluster(self):
        cluster = self.new_masters(masters=3, volumes=1)
        for master in cluster.masters:
            await_probe(master, SERVING, 200)
        self.expect(cluster.put("/old", b"value"), 201)
        return cluster

    def test_a_restarted_master_is_not_serving_until_all_others_have_reached_it(self):
        cluster = self.serving_cluster()
        frozen, restarted = cluster.followers()
        frozen.pause()  # It stays on the list of running masters, but checks no other.

        restarted.stop()
        restarted.start()
        await_probe(restarted, SERVING, 503, text=b"not all other masters have reached this one")
        await_probe(restarted, READY, 200)

        frozen.resume()
        await_probe(restarted, SERVING, 200)

        # Like any master, it stops serving when the volume goes offline.
        (volume,) = cluster.volumes
        volume.stop()
        await_probe(restarted, SERVING, 503, text=b"down")

        # It serves again when the volume returns, even if that is full.
        volume.argv += ["--reserve", "1000T"]
        volume.start()
        await_probe(restarted, SERVING, 200, text=b"full")

    def test_an_offline_volume_takes_a_master_out_of_service_but_a_full_volume_does_not(self):
        cluster = self.serving_cluster()
        follower = cluster.followers()[0]
        (volume,) = cluster.volumes

        volume.stop()
        await_probe(follower, SERVING, 503, text=b"down")

        volume.argv += ["--reserve", "1000T"]  # The volume now counts as full.
        volume.start()
        for master in cluster.masters:
            await_probe(master, SERVING, 200, text=b"full")
            self.expect(fetch("GET", master.url + READY), 503)

        # Clients can therefore still free space.
        self.patiently(lambda: cluster.delete("/old"), 204)
