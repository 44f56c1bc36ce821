"""A conditional PUT, DELETE or UNLINK checks its condition atomically, and changes nothing after a 412.

UNLINK hides an object without deleting its files. The keyword arguments of put() are headers, with "_" for
"-". self.key() returns an unused key. soon() repeats a request while it gets 409, because the key is busy. A
record's generation is the number of the object's version.
"""
import functools
import os
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import Client, ClusterTest, Raw, fetch, file_path, quote
from masters import MastersTest
from waiting import wait_for

LONG_AGO = "Sat, 01 Jan 2000 00:00:00 GMT"
LATER = "Fri, 01 Jan 2100 00:00:00 GMT"


class ConditionsTest(ClusterTest):
    OPTIONS = {"volumes": 3, "master_options": ["--overwrite"]}

    def headers_of(self, key):
        return self.expect(self.cluster.request("HEAD", key), 200).headers

    def put_new(self, content):
        """Stores an object under an unused key, and returns the key."""
        key = self.key()
        self.expect(self.cluster.put(key, content), 201)
        return key

    def assert_changes_refused(self, key, conditions):
        """Checks that every change with these headers gets 412, and leaves the object and its record."""
        content = self.cluster.get(key).body
        generation = self.cluster.record(key)["generation"]

        for method, body in (("PUT", b"refused"), ("DELETE", None), ("UNLINK", None)):
            response = self.soon(functools.partial(self.cluster.request, method, key, body, conditions), 412)
            self.assertIn(b"condition", response.body)

        self.assertEqual(self.cluster.get(key).body, content)
        self.assertEqual(self.cluster.record(key)["generation"], generation)

    def test_if_none_match_star_requires_that_there_is_no_object(self):
        cluster = self.cluster
        key = self.key()

        # A new key meets the condition once.
        self.expect(cluster.put(key, "1", If_None_Match="*"), 201)
        self.assert_changes_refused(key, {"If-None-Match": "*"})

        # The key meets it again after an UNLINK.
        self.expect(cluster.request("UNLINK", key, headers={"If-Match": "*"}), 204)
        self.expect(cluster.put(key, "2", If_None_Match="*"), 201)

        # It also meets it after a DELETE.
        self.soon(lambda: cluster.delete(key), 204)
        self.soon(lambda: cluster.put(key, "3", If_None_Match="*"), 201)
        self.assertEqual(cluster.get(key).body, b"3")

    def test_if_match_fails_without_an_object(self):
        key = self.key()

        self.expect(self.cluster.put(key, "1", If_Match="*"), 412)
        self.expect(self.cluster.put(key, "1", If_Match='"x"'), 412)

        self.expect(self.cluster.get(key), 404)
        self.assertIsNone(self.cluster.record(key))
        self.expect(self.cluster.request("DELETE", key, headers={"If-Match": "*"}), 404)

        # The refusals do not block the key.
        self.expect(self.cluster.put(key, "1"), 201)

    def test_if_match_star_accepts_any_object(self):
        key = self.put_new("1")

        self.expect(self.cluster.put(key, "2", If_Match="*"), 201)
        self.soon(lambda: self.cluster.request("DELETE", key, headers={"If-Match": "*"}), 204)

    def check_etag_conditions(self, key):
        """Overwrites and then deletes an object, with conditions on the ETags that reads return."""
        cluster = self.cluster
        first_etag = self.headers_of(key)["etag"]

        # If-Match needs the exact ETag, whereas If-None-Match also matches its weak form, W/.
        self.assert_changes_refused(key, {"If-Match": '"x"'})
        self.assert_changes_refused(key, {"If-Match": "W/" + first_etag})
        self.assert_changes_refused(key, {"If-None-Match": first_etag})
        self.assert_changes_refused(key, {"If-None-Match": '"x", W/' + first_etag})
        self.assert_changes_refused(key, {"If-Match": first_etag, "If-None-Match": first_etag})

        # One match in a list suffices. The overwrite makes the first ETag stale.
        self.expect(cluster.put(key, "second", If_Match=f'"x", {first_etag}'), 201)
        self.assert_changes_refused(key, {"If-Match": first_etag})
        second_etag = self.headers_of(key)["etag"]

        # A stale ETag satisfies If-None-Match.
        self.expect(cluster.put(key, "third one", If_None_Match=first_etag), 201)
        self.assertEqual(cluster.get(key).body, b"third one")
        self.assert_changes_refused(key, {"If-Match": second_etag})
        third_etag = self.headers_of(key)["etag"]

        # Both headers can be combined.
        self.expect(cluster.put(key, "4", If_Match=third_etag, If_None_Match=second_etag), 201)
        fourth_etag = self.headers_of(key)["etag"]

        # A DELETE accepts the current ETag.
        self.soon(lambda: cluster.request("DELETE", key, headers={"If-Match": fourth_etag}), 204)
        self.expect(cluster.get(key), 404)

    def test_changes_honour_etags(self):
        key = self.put_new("first")

        self.check_etag_conditions(key)

    def test_the_etag_and_the_md5_that_a_write_returns_work_as_conditions(self):
        key = self.key()
        put = self.expect(self.cluster.put(key, "first"), 201)
        self.assert_changes_refused(key, {"If-None-Match": put.headers["content-md5"]})

        self.expect(self.cluster.put(key, "second", If_Match=put.headers["content-md5"]), 201)
        self.assert_changes_refused(key, {"If-Match": put.headers["content-md5"]})

        copy_key = self.key()
        copy = self.expect(self.cluster.request("PUT", copy_key, b"", query="from=" + key), 201)
        self.expect(self.cluster.put(copy_key, "third", If_Match=copy.headers["etag"]), 201)

    def test_changes_honour_the_etags_of_objects_without_md5(self):
        # The index must lack the MD5 too, or the volume servers would get it from there.
        cluster = self.new_cluster(volumes=3, master_options=["--overwrite", "--no-md5sum"])
        self.cluster = cluster  # The helpers use this store instead of the shared one.
        self.addCleanup(delattr, self, "cluster")
        key = self.put_new("first")

        # The files lose the attribute with their MD5. The ETag is then no MD5, which its "-" shows.
        for volume in cluster.volumes:
            for name in cluster.files(volume):
                if ("/" + name).endswith(file_path(key)):
                    os.removexattr(os.path.join(volume.dir, name), "user.larder.info")
        self.assertIn("-", self.headers_of(key)["etag"])

        self.check_etag_conditions(key)

    def test_if_unmodified_since_refuses_only_a_newer_object(self):
        key = self.key()
        self.expect(self.cluster.put(key, "1", If_Unmodified_Since=LONG_AGO), 201)  # There is no object yet.
        modified = self.headers_of(key)["last-modified"]

        self.assert_changes_refused(key, {"If-Unmodified-Since": LONG_AGO})
        self.expect(self.cluster.put(key, "2", If_Unmodified_Since=modified), 201)
        self.expect(self.cluster.put(key, "3", If_Unmodified_Since=LATER), 201)

    def test_if_match_overrides_if_unmodified_since(self):
        """RFC 9110 requires this in section 13.1.4."""
        key = self.put_new("1")

        self.expect(self.cluster.put(key, "2", If_Unmodified_Since=LONG_AGO, If_Match="*"), 201)

    def test_a_put_ignores_if_modified_since(self):
        """RFC 9110 requires this in section 13.1.3."""
        key = self.put_new("1")

        self.expect(self.cluster.put(key, "2", If_Modified_Since=LATER), 201)
        self.assertEqual(self.cluster.get(key).body, b"2")

    def test_an_invalid_time_is_ignored(self):
        key = self.put_new("1")

        self.expect(self.cluster.put(key, "2", If_Unmodified_Since="yesterday"), 201)

    def test_the_refusal_comes_before_the_body(self):
        key = self.put_new("1")

        for condition in ("If-None-Match: *", 'If-Match: "x"'):
            head = (f"PUT {quote(key)} HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n"
                    f"Expect: 100-continue\r\n{condition}\r\n\r\n")
            with Raw(self.cluster.port) as connection:
                connection.send(head.encode())
                self.expect(connection.answer("PUT"), 412)

    def test_only_one_of_many_clients_creates_the_object(self):
        clients = 8

        def create(url, content):
            status = 409  # A PUT gets 409 while another client writes the key.
            while status == 409:
                status = fetch("PUT", url, content, {"If-None-Match": "*"}).status
            return status

        for _ in range(5):
            url = self.cluster.key_url(self.key())
            with ThreadPoolExecutor(clients) as pool:
                attempts = [pool.submit(create, url, b"%d" % number) for number in range(clients)]

            statuses = sorted(attempt.result() for attempt in attempts)
            self.assertEqual(statuses, [201] + [412] * (clients - 1))

    def test_no_change_gets_lost(self):
        """Each client reads a counter, and increments it only if it has not changed since."""
        clients = 4
        increments_per_client = 5
        key = self.put_new("0")
        url = self.cluster.key_url(key)

        def increment_repeatedly():
            client = Client()
            done = 0
            while done < increments_per_client:
                counter = client.request("GET", url)
                if counter.status != 200:
                    continue  # The redirect led to a replica that has been overwritten.
                incremented = b"%d" % (int(counter.body) + 1)
                response = client.request("PUT", url, incremented, {"If-Match": counter.headers["etag"]})
                if response.status == 201:
                    done += 1
            client.close()

        with ThreadPoolExecutor(clients) as pool:
            runs = [pool.submit(increment_repeatedly) for _ in range(clients)]
        for run in runs:
            run.result()  # This raises the thread's exception, if any.

        self.assertEqual(self.cluster.get(key).body, b"%d" % (clients * increments_per_client))


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class NginxConditionsTest(ConditionsTest):
    """Repeats the tests above on nginx, where each replica has its own ETag and time."""

    OPTIONS = {"volumes": 3, "nginx": True, "master_options": ["--overwrite"]}

    test_an_invalid_time_is_ignored = None  # nginx treats an invalid time as a very old one.
    test_changes_honour_the_etags_of_objects_without_md5 = None  # Its store does not use nginx.
    test_no_change_gets_lost = None  # nginx gives one ETag to objects of the same second and size.


class OwnStoreConditionsTest(ClusterTest):
    def test_without_overwrite_a_condition_that_holds_does_not_allow_a_replacement(self):
        cluster = self.new_cluster(volumes=1)
        key = self.key()
        self.expect(cluster.put(key, "1", If_None_Match="*"), 201)

        self.expect(cluster.put(key, "2", If_None_Match="*"), 412)
        self.expect(cluster.put(key, "2"), 403)
        self.expect(cluster.put(key, "2", If_Match="*"), 403)

        self.assertEqual(cluster.get(key).body, b"1")

    def test_an_etag_cannot_be_checked_while_the_volume_is_down(self):
        cluster = self.new_cluster(volumes=1, master_options=["--overwrite"])
        self.expect(cluster.put("/k", "1"), 201)
        etag = cluster.request("HEAD", "/k").headers["etag"]

        cluster.volumes[0].kill()
        self.expect(cluster.put("/k", "2", If_Match=etag), 503)
        self.expect(cluster.put("/k", "2", If_None_Match="*"), 412)  # The index alone can decide this.

        cluster.volumes[0].start()
        wait_for("the overwrite succeeds", lambda: cluster.put("/k", "2", If_Match=etag).status == 201)


class MastersConditionsTest(MastersTest):
    def test_every_master_honours_conditions(self):
        cluster = self.new_masters()
        for number, master in enumerate(cluster.masters):
            url = cluster.url_at(master, f"/c/{number}")

            self.expect(fetch("PUT", url, b"1", {"If-None-Match": "*"}), 201)
            self.expect(fetch("PUT", url, b"2", {"If-None-Match": "*"}), 412)

            etag = fetch("HEAD", url).headers["etag"]
            self.expect(fetch("DELETE", url, headers={"If-Match": '"x"'}), 412)
            self.expect(fetch("DELETE", url, headers={"If-Match": etag}), 204)


if __name__ == "__main__":
    unittest.main()
