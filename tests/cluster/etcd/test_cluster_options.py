"""What a master cluster needs from `larder server`: certificates, a safe join, and honest status."""
import os
import time
import unittest

from certificates import Authority
from harness import SLOW, fetch, poll, start_together
from masters import Masters, MastersTest, base64_of
from waiting import wait_for


class WithCertificates(Masters):
    """An etcd that requires client certificates. Only the masters can talk to it."""

    def new_etcds(self):
        super().new_etcds()
        self.authority = Authority()
        cert, key = self.authority.issue()
        self.both = self.path("client.pem")
        with open(self.both, "wb") as both, open(cert, "rb") as first, open(key, "rb") as second:
            both.write(first.read() + second.read())
        (etcd,) = self.etcds
        secure = etcd.url.replace("http:", "https:")
        etcd.argv = [secure if word == etcd.url else word for word in etcd.argv]
        etcd.argv += ["--cert-file", cert, "--key-file", key, "--client-cert-auth",
                      "--trusted-ca-file", self.authority.cert]
        etcd.url = secure

    def start_etcds(self):
        self.etcds[0].start(wait=False)


class CertificateTest(MastersTest):
    cluster_class = WithCertificates

    def test_client_certificate(self):
        c = self.new_masters(masters=1, start=False)
        (master,) = c.masters
        plain = master.argv
        for option in ("--cluster-cert", "--cluster-ca"):
            master.argv = plain + [option, c.path("absent")]
            self.refuse(master, "%s %s: cannot use the file" % (option, c.path("absent")))
        master.argv = plain + ["--cluster-cert", c.authority.cert]
        self.refuse(master, "found no private key")
        master.argv = plain + ["--cluster-cert", c.both, "--cluster-ca", c.authority.cert]
        start_together(c.volumes)
        master.start()
        c.put_soon(master, "/key", "value", seconds=60)
        wait_for("etcd is healthy", lambda: c.state(master)["etcd"][0]["healthy"])


class ClusterOptionsTest(MastersTest):
    def test_a_joining_master_creates_no_log_and_differences_are_reported(self):
        c = self.new_masters(masters=2, start=False)
        founder, joiner = c.masters
        joiner.argv += ["--cluster-join", "--s3-domain", "example.com", "--protect"]
        start_together(c.volumes)

        # On its own, the joining master waits and refuses requests.
        joiner.start()
        wait_for("it waits", lambda: "waiting-for-log" in joiner.log_text())
        for query in ("", "stale"):
            self.assertIn(b"--cluster-join", self.expect(c.get_at(joiner, "/key", query), 503).body)
        self.assertNotIn("store-published", joiner.log_text())

        # It joins as soon as the founder has started.
        founder.start()
        c.put_soon(founder, "/key", "value", seconds=60)
        wait_for("it has joined", lambda: c.get_at(joiner, "/key").body == b"value")

        # The founder reports only the options that differ, and only while the other master runs.
        said = wait_for("the difference is reported",
                        lambda: c.state(founder).get("options_differ"), every=0.5)
        for option in ("--protect", "--s3-domain=example.com"):
            self.assertIn("%s runs with %s, but %s without it" % (joiner.address, option, founder.address),
                          said)
        self.assertNotIn("--replicas", said)
        joiner.stop()
        wait_for("it is over", lambda: "options_differ" not in c.state(founder))

    def test_waiting_for_a_master_with_the_index_is_not_an_error(self):
        c = self.new_masters(masters=1)
        c.put_soon(c.master, "/key", "value", seconds=60)
        c.master.stop()
        for name in (b"/larder/log", b"/larder/members"):
            c.etcd("kv/deleterange", key=base64_of(name + b"/"), range_end=base64_of(name + b"0"))
        joiner = c.add_master()
        joiner.start()
        wait_for("it waits", lambda: "waiting-for-checkpoint" in joiner.log_text())
        self.assertNotIn("not enough volumes", joiner.log_text())
        c.master.start()
        wait_for("it has joined", lambda: c.get_at(joiner, "/key").body == b"value")

    def test_advice_with_a_managed_etcd(self):
        c = self.new_masters(masters=1, master_options=["--cluster-maintain"])
        c.put_soon(c.master, "/key", "value", seconds=60)
        head = base64_of(b"/larder/head")

        def advice(event):
            lines = wait_for(event,
                             lambda: [line for line in c.master.log_text().splitlines() if event in line])
            self.assertNotIn("--cluster-prefix", lines[0])
            return lines[0]
        c.etcd("kv/deleterange", key=head)
        self.assertIn("larder-failover(7)", advice("event=log-gone"))
        c.etcd("kv/put", key=head, value=base64_of(b"0"))
        self.assertIn("larder-failover(7)", advice("ahead of the log"))
        c.master.stop()
        c.etcd("kv/put", key=base64_of(b"/larder/store"), value=base64_of(b'{"id":"other"}'))
        self.refuse(c.master, "another store")
        self.assertIn("move the directory away", advice("another store"))

    def test_health_of_each_member(self):
        c = self.new_masters(masters=1, etcds=3)

        def wait_for_health(*healthy):
            poll("the members are %s" % (healthy,), 60 * SLOW, every=0.2,
                 condition=lambda: tuple(m["healthy"] for m in c.state(c.master)["etcd"]) == healthy)
        wait_for_health(True, True, True)
        for member, etcd in zip(c.state(c.master)["etcd"], c.etcds):
            self.assertEqual(member["url"], etcd.url)
            self.assertRegex(member["version"], r"^3\.\d+\.\d+")
        c.etcds[0].pause()
        wait_for_health(False, True, True)
        c.put_soon(c.master, "/key", "value", seconds=60)
        c.etcds[1].kill()
        wait_for_health(False, False, False)  # The last one responds, but has no quorum.
        c.etcds[0].resume()
        wait_for_health(True, False, True)

    def test_a_high_term_of_an_earlier_log_pauses_no_writes(self):
        c = self.new_masters(masters=1)
        until = time.monotonic() + 30 * SLOW
        while time.monotonic() < until:
            for volume in c.volumes:  # A volume server would forget the term after a minute.
                self.expect(fetch("GET", volume.url + "/admin/health", headers={"Larder-Term": "99999"}), 200)
            if c.put_at(c.master, "/" + os.urandom(4).hex(), "value").status == 201:
                return
            time.sleep(0.2)
        self.fail("the volume servers refuse the new leader")


if __name__ == "__main__":
    unittest.main()
