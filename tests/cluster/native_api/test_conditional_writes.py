"""A conditional PUT, DELETE or UNLINK checks its condition atomically, and changes nothing after a 412.

UNLINK hides an object without deleting its files. The keyword arguments of put() are headers, with "-" for
"_". soon() repeats a request while it gets 409, because the key is busy. A record's generation is the number
of the object's version.
"""
import functools
import os
import shutil
import threading
import unittest

from harness import Client, ClusterTest, Raw, fetch, file_path, quote
from masters import MastersTest
from waiting import wait_for

LONG_AGO = "Sat, 01 Jan 2000 00:00:00 GMT"
LATER = "Fri, 01 Jan 2100 00:00:00 GMT"


class ConditionsTest(ClusterTest):
    OPTIONS = {"volumes": 3, "master_options": ["--overwrite"]}

    def headers_of(self, key):
        return self.expect(self.cluster.request("HEAD", key), 200).headers

    def assert_changes_refused(self, key, **fields):
        """Checks that every change with these conditions is refused, and leaves the object and its record."""
        cluster = self.cluster
        value, generation = cluster.get(key).body, cluster.record(key)["generation"]
        fields = {name.replace("_", "-"): text for name, text in fields.items()}
        for method, body in (("PUT", b"refused"), ("DELETE", None), ("UNLINK", None)):
            answer = self.soon(functools.partial(cluster.request, method, key, body, fields), 412)
            self.assertIn(b"condition", answer.body)
        self.assertEqual(cluster.get(key).body, value)
        self.assertEqual(cluster.record(key)["generation"], generation)

    def test_if_none_match_star_requires_that_there_is_no_object(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1", If_None_Match="*"), 201)
        self.assert_changes_refused(key, If_None_Match="*")
        # After an UNLINK, the key has no object.
        self.expect(cluster.request("UNLINK", key, headers={"If-Match": "*"}), 204)
        self.expect(cluster.put(key, "2", If_None_Match="*"), 201)
        self.soon(lambda: cluster.delete(key), 204)
        self.soon(lambda: cluster.put(key, "3", If_None_Match="*"), 201)
        self.assertEqual(cluster.get(key).body, b"3")

    def test_if_match_star_requires_an_object(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1", If_Match="*"), 412)
        self.expect(cluster.put(key, "1", If_Match='"x"'), 412)
        self.expect(cluster.get(key), 404)
        self.assertIsNone(cluster.record(key))
        self.expect(cluster.request("DELETE", key, headers={"If-Match": "*"}), 404)

        self.expect(cluster.put(key, "1"), 201)
        self.expect(cluster.put(key, "2", If_Match="*"), 201)
        self.soon(lambda: cluster.request("DELETE", key, headers={"If-Match": "*"}), 204)

    def check_etag_conditions(self, key):
        """Tests conditions with the ETags that a read of the key returns."""
        cluster = self.cluster
        first = self.headers_of(key)["etag"]
        # If-Match needs the exact ETag, whereas If-None-Match also matches its weak form, W/.
        for fields in ({"If_Match": '"x"'}, {"If_Match": "W/" + first}, {"If_None_Match": first},
                       {"If_None_Match": '"x", W/' + first},
                       {"If_Match": first, "If_None_Match": first}):
            self.assert_changes_refused(key, **fields)

        # One match in a list suffices. The overwrite makes the first ETag stale.
        self.expect(cluster.put(key, "second", If_Match='"x", %s' % first), 201)
        self.assert_changes_refused(key, If_Match=first)
        second = self.headers_of(key)["etag"]
        self.expect(cluster.put(key, "third one", If_None_Match=first), 201)
        self.assertEqual(cluster.get(key).body, b"third one")
        self.assert_changes_refused(key, If_Match=second)

        # Both headers can be combined, and a DELETE accepts the current ETag.
        third = self.headers_of(key)["etag"]
        self.expect(cluster.put(key, "4", If_Match=third, If_None_Match=second), 201)
        fourth = self.headers_of(key)["etag"]
        self.soon(lambda: cluster.request("DELETE", key, headers={"If-Match": fourth}), 204)
        self.expect(cluster.get(key), 404)

    def test_etags(self):
        key = self.key()
        self.expect(self.cluster.put(key, "first"), 201)
        self.check_etag_conditions(key)

    def test_etags_of_objects_without_md5(self):
        # The index must lack the MD5 too, or the volume servers would get it from there.
        self.cluster = self.new_cluster(volumes=3, master_options=["--overwrite", "--no-md5sum"])
        self.addCleanup(delattr, self, "cluster")
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "first"), 201)

        # The files lose the attribute with their MD5. The ETag is then no MD5, which its "-" shows.
        for volume in cluster.volumes:
            for name in cluster.files(volume):
                if ("/" + name).endswith(file_path(key)):
                    os.removexattr(os.path.join(volume.dir, name), "user.larder.info")

        self.assertIn("-", self.headers_of(key)["etag"])
        self.check_etag_conditions(key)

    def test_times(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1", If_Unmodified_Since=LONG_AGO), 201)  # The key had no object.
        self.assert_changes_refused(key, If_Unmodified_Since=LONG_AGO)
        modified = self.headers_of(key)["last-modified"]
        self.expect(cluster.put(key, "2", If_Unmodified_Since=modified), 201)
        self.expect(cluster.put(key, "3", If_Unmodified_Since=LATER), 201)

        # If-Match overrides If-Unmodified-Since (RFC 9110, 13.1.4). A PUT ignores If-Modified-Since (13.1.3).
        self.expect(cluster.put(key, "4", If_Unmodified_Since=LONG_AGO, If_Match="*"), 201)
        self.expect(cluster.put(key, "5", If_Modified_Since=LATER), 201)
        self.assertEqual(cluster.get(key).body, b"5")

    def test_an_invalid_time_is_ignored(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1"), 201)
        self.expect(cluster.put(key, "2", If_Unmodified_Since="yesterday"), 201)

    def test_the_refusal_comes_before_the_body(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1"), 201)
        for condition in ("If-None-Match: *", 'If-Match: "x"'):
            with Raw(cluster.port) as connection:
                connection.send(("PUT %s HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n"
                                 "Expect: 100-continue\r\n%s\r\n\r\n"
                                 % (quote(key), condition)).encode())
                self.expect(connection.answer("PUT"), 412)

    def run_in_threads(self, work, count=8):
        threads = [threading.Thread(target=work, args=(number,)) for number in range(count)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def test_only_one_of_many_clients_creates_the_object(self):
        cluster = self.cluster
        for _ in range(5):
            key, statuses = self.key(), []

            def create(number, key=key, statuses=statuses):
                status = 409  # A PUT gets 409 while another client writes the key.
                while status == 409:
                    status = fetch("PUT", cluster.key_url(key), b"%d" % number,
                                   {"If-None-Match": "*"}).status
                statuses.append(status)
            self.run_in_threads(create)
            self.assertEqual(sorted(statuses), [201] + 7 * [412])

    def test_no_change_gets_lost(self):
        """Each client reads a counter, and increments it only if it has not changed since."""
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "0"), 201)

        def increment_five_times(_):
            client, done = Client(), 0
            while done < 5:
                seen = client.request("GET", cluster.key_url(key))
                if seen.status != 200:
                    continue  # The redirect led to a replica that has been overwritten.
                answer = client.request("PUT", cluster.key_url(key), b"%d" % (int(seen.body) + 1),
                                        {"If-Match": seen.headers["etag"]})
                done += answer.status == 201
            client.close()
        self.run_in_threads(increment_five_times, count=4)
        self.assertEqual(cluster.get(key).body, b"20")  # Four clients have each added five.


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class NginxConditionsTest(ConditionsTest):
    """On nginx, each replica has its own ETag and time."""
    OPTIONS = {"volumes": 3, "nginx": True, "master_options": ["--overwrite"]}

    # nginx treats an invalid time as a very old one, and gives two objects of the same second one ETag.
    test_an_invalid_time_is_ignored = test_etags_of_objects_without_md5 = test_no_change_gets_lost = None


class KeepingConditionsTest(ClusterTest):
    """Without --overwrite, even a condition that holds does not allow an object to be replaced."""
    OPTIONS = {"volumes": 1}

    def test_a_key_that_exists(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.put(key, "1", If_None_Match="*"), 201)
        self.expect(cluster.put(key, "2", If_None_Match="*"), 412)
        self.expect(cluster.put(key, "2"), 403)
        self.expect(cluster.put(key, "2", If_Match="*"), 403)
        self.assertEqual(cluster.get(key).body, b"1")

    def test_an_etag_cannot_be_checked_while_the_volume_is_down(self):
        cluster = self.new_cluster(volumes=1, master_options=["--overwrite"])
        self.expect(cluster.put("/k", "1"), 201)
        tag = cluster.request("HEAD", "/k").headers["etag"]

        cluster.volumes[0].kill()
        self.expect(cluster.put("/k", "2", If_Match=tag), 503)
        self.expect(cluster.put("/k", "2", If_None_Match="*"), 412)  # The index alone can decide this.

        cluster.volumes[0].start()
        wait_for("it is written", lambda: cluster.put("/k", "2", If_Match=tag).status == 201)


class MastersConditionsTest(MastersTest):
    def test_at_any_master(self):
        cluster = self.new_masters()
        for number, master in enumerate(cluster.masters):
            url = cluster.url_at(master, "/c/%d" % number)
            self.expect(fetch("PUT", url, b"1", {"If-None-Match": "*"}), 201)
            self.expect(fetch("PUT", url, b"2", {"If-None-Match": "*"}), 412)
            tag = fetch("HEAD", url).headers["etag"]
            self.expect(fetch("DELETE", url, headers={"If-Match": '"x"'}), 412)
            self.expect(fetch("DELETE", url, headers={"If-Match": tag}), 204)


if __name__ == "__main__":
    unittest.main()
