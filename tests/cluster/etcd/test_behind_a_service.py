"""Masters behind one address, as in Kubernetes.

With --relay, followers forward writes of the native API to the leader. The probe /admin/ready?serving keeps a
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
APP = basic("app:the-secret-of-app")


def probe(master, query="?serving"):
    return fetch("GET", master.url + "/admin/ready" + query)


def await_probe(master, status, query="?serving", text=b""):
    def matches():
        response = probe(master, query)
        return response.status == status and text in response.body
    wait_for(f"/admin/ready{query} of {master.name} returns {status} {text}", matches, every=0.1)


class BehindAServiceTest(MastersTest):
    def test_a_follower_forwards_with_relay(self):
        credentials = file_with("app the-secret-of-app read,write /app/\n")
        cluster = self.new_masters(masters=2, volumes=1, start=False, volume_options=SECRET.options,
                                   master_options=["--relay", "--credentials", credentials, *SECRET.options,
                                                   "--trusted-proxy", "127.0.0.3"])
        for master in cluster.masters:
            master.argv += ["--access-log", "changes", "--access-log-dir", master.dir + ".log"]
        cluster.volumes[0].start()
        with mock.patch.dict(SIGNERS, {master.port: SECRET.sign for master in cluster.masters}):
            cluster.start_master()
            leader, follower = cluster.writer(), cluster.followers()[0]

        def send(method, target, body=None, **headers):
            return fetch(method, follower.url + target, body, {**APP, **headers}, follow=False)

        # A write through the follower keeps its body and headers.
        value = os.urandom(3 << 20)
        put = send("PUT", "/app/a%20b", value, **{"Content-Type": "text/odd", "Cache-Control": "no-store"})
        self.expect(put, 201)
        self.assertEqual(put.headers["content-md5"], hashlib.md5(value).hexdigest())
        sequence_of_put = int(put.headers["larder-sequence"])
        read = send("GET", "/app/a%20b")
        self.assertTrue(read.body == value)
        self.assertEqual(read.headers["content-type"], "text/odd")
        self.assertEqual(read.headers["cache-control"], "no-store")
        self.expect(send("PUT", "/app/copy?from=/app/a%20b", b""), 201)

        # So does a chunked upload, and the leader logs the client's address instead of the follower's.
        chunked = curl("-u", "app:the-secret-of-app", "--interface", "127.0.0.2", "-T", "-",
                       follower.url + "/app/chunked", data=b"of unknown length")
        self.assertEqual((chunked.status, send("GET", "/app/chunked").body), (201, b"of unknown length"))
        line = await_line(leader.dir + ".log", "changes", object="chunked", access_key="app")
        self.assertIn("127.0.0.2", line["client"])

        # Refusals reach the client.
        refused = send("PUT", "/app/a%20b", value)  # The key exists, so the leader does not read the body.
        self.expect(refused, 403)
        self.assertTrue(refused.headers["larder-error"] and refused.body)
        self.expect(send("PUT", "/other/a", b"value"), 403)  # The access key covers only /app/.
        self.expect(fetch("DELETE", follower.url + "/app/copy", follow=False), 401)  # It has no credentials.

        # These requests are not forwarded: one that asks for a redirect, one from the trusted proxy that
        # names no valid client, and one that has been forwarded already.
        self.expect(send("PUT", "/app/b?redirect", b"value"), 307)
        hidden = curl("-u", "app:the-secret-of-app", "--interface", "127.0.0.3", "-H", "X-Forwarded-For: ?",
                      "--no-location", "-X", "DELETE", follower.url + "/app/copy")
        self.assertEqual(hidden.status, 307)  # The leader would take the follower for the client.
        self.expect(send("PUT", "/app/b", b"value", **{"Larder-Forwarded": "1"}), 503)

        # Deletions are forwarded too.
        self.expect(send("UNLINK", "/app/copy"), 204)
        deleted = send("DELETE", "/app/a%20b")
        self.expect(deleted, 204)
        self.assertGreater(int(deleted.headers["larder-sequence"]), sequence_of_put)
        self.expect(send("DELETE", "/app/a%20b"), 404)

    def test_serving(self):
        cluster = self.new_masters(masters=3, volumes=1)
        for master in cluster.masters:
            await_probe(master, 200)
        self.expect(cluster.put("/old", b"value"), 201)

        # A restarted master is ready, but not serving until all other masters have reached it.
        frozen, restarted = cluster.followers()
        frozen.pause()  # It stays on the list of running masters, but checks no other.
        restarted.stop()
        restarted.start()
        await_probe(restarted, 503, text=b"not all other masters have reached this one")
        await_probe(restarted, 200, query="")
        frozen.resume()
        await_probe(restarted, 200)

        # A volume that is down takes a master out of service, but a full volume does not.
        volume = cluster.volumes[0]
        volume.stop()
        await_probe(restarted, 503, text=b"down")
        volume.argv += ["--reserve", "1000T"]  # The volume now counts as full.
        volume.start()
        for master in cluster.masters:
            await_probe(master, 200, text=b"full")
            self.expect(probe(master, ""), 503)
        self.patiently(lambda: cluster.delete("/old"), 204)
