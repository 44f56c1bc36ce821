"""A client that follows a redirect late never reads a file that the master has not published.

The master redirects a GET to a file on a volume server. After a DELETE, the key's next object gets the same
file name, so the redirect also names the object's MD5. A volume server treats a file with another MD5 as
missing. It then redirects the client back to the master, or responds with 404 if it knows no master.
"""
from harness import ClusterTest, Raw, fetch
from waiting import wait_for


class LateRedirects(ClusterTest):
    def redirect_then_delete(self, cluster):
        """Returns the URL to which the master redirected a GET of /k, before /k was deleted."""
        self.expect(cluster.put("/k", "older"), 201)
        location = self.expect(cluster.request("GET", "/k", follow=False), 302).headers["location"]
        self.expect(cluster.delete("/k"), 204)
        cluster.wait_idle()
        return location

    def test_the_file_of_a_put_that_has_not_succeeded_is_not_served(self):
        cluster = self.new_cluster(volumes=2, master_options=["--min-replicas", "2"])
        location = self.redirect_then_delete(cluster)
        volume = cluster.volume_of(location)
        (other,) = set(cluster.volumes) - {volume}

        # The PUT needs both volumes, so it cannot succeed while one of them is paused.
        other.pause()
        with Raw(cluster.port).send(b"PUT /k HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nfailed"):
            wait_for("one volume has the file", lambda: cluster.files(volume))
            cluster.master.kill()
        other.kill()

        # The file has the name in the old redirect, but not its MD5.
        self.expect(fetch("GET", location, follow=False), 302, 404)

    def test_a_newer_object_is_found_through_the_master(self):
        cluster = self.new_cluster(volumes=1)
        location = self.redirect_then_delete(cluster)
        self.expect(cluster.put("/k", "newer"), 201)

        # The volume does not serve the newer file itself, but the client reaches it by following redirects.
        response = fetch("GET", location, follow=False)
        self.assertNotEqual(response.status, 200)
        wait_for("the volume refers to its master", lambda: fetch("GET", location).body == b"newer")
