"""Tests the options of a master whose etcd `larder server` manages, and the cluster's status.

The masters of a cluster append every change of the index to a shared log in etcd. A checkpoint is a copy of
the index, which a master fetches if the log cannot bring it up to date. --cluster-join makes a master wait
for another to create the log, and `larder server` passes --cluster-maintain to its masters. cluster.state()
returns the "cluster" section of a master's status, and refuse() checks that a start fails with a message.
"""
import unittest
from pathlib import Path

from certificates import Authority
from harness import start_together
from masters import Masters, MastersTest, base64_of
from waiting import wait_for, wait_for_log


class WithCertificates(Masters):
    """An etcd that requires client certificates. Only the masters can talk to it."""

    def new_etcds(self):
        super().new_etcds()
        self.authority = Authority()
        cert, key = self.authority.issue()
        self.cert_and_key = self.path("client.pem")
        Path(self.cert_and_key).write_bytes(Path(cert).read_bytes() + Path(key).read_bytes())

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

    def test_an_unusable_certificate_file_is_refused_at_the_start(self):
        cluster = self.new_masters(masters=1, start=False)
        master = cluster.master
        usual_argv = master.argv
        absent = cluster.path("absent")

        master.argv = [*usual_argv, "--cluster-cert", absent]
        self.refuse(master, f"--cluster-cert {absent}: cannot use the file")

        master.argv = [*usual_argv, "--cluster-ca", absent]
        self.refuse(master, f"--cluster-ca {absent}: cannot use the file")

        master.argv = [*usual_argv, "--cluster-cert", cluster.authority.cert]
        self.refuse(master, "found no private key")

    def test_a_master_reaches_etcd_with_a_client_certificate(self):
        cluster = self.new_masters(masters=1, start=False)
        master = cluster.master
        master.argv += ["--cluster-cert", cluster.cert_and_key, "--cluster-ca", cluster.authority.cert]

        start_together(cluster.volumes)
        master.start()

        cluster.put_soon(master, "/key", "value", seconds=60)
        wait_for("etcd is healthy", lambda: cluster.state(master)["etcd"][0]["healthy"])


class ClusterOptionsTest(MastersTest):
    def test_a_joining_master_creates_no_log_and_differences_are_reported(self):
        cluster = self.new_masters(masters=2, start=False)
        founder, joiner = cluster.masters
        joiner.argv += ["--cluster-join", "--s3-domain", "example.com", "--protect"]
        start_together(cluster.volumes)

        # On its own, the joining master waits and refuses requests.
        joiner.start()
        wait_for_log(joiner, "waiting-for-log")
        # With ?stale, a read does not wait for the index to be up to date, but it is refused too.
        for query in ("", "stale"):
            refusal = self.expect(cluster.get_at(joiner, "/key", query), 503)
            self.assertIn(b"--cluster-join", refusal.body)
        self.assertNotIn("store-published", joiner.log_text())

        # It joins as soon as the founder has started.
        founder.start()
        cluster.put_soon(founder, "/key", "value", seconds=60)
        wait_for("the new master serves the object", lambda: cluster.get_at(joiner, "/key").body == b"value")

        # The founder reports only the options that differ, and only while the other master runs.
        report = wait_for("the difference is reported", lambda: cluster.state(founder).get("options_differ"),
                          every=0.5)
        for option in ("--protect", "--s3-domain=example.com"):
            self.assertIn(f"{joiner.address} runs with {option}, but {founder.address} without it", report)
        self.assertNotIn("--replicas", report)
        joiner.stop()
        wait_for("the difference is no longer reported",
                 lambda: "options_differ" not in cluster.state(founder))

    def test_waiting_for_a_master_with_the_index_is_not_an_error(self):
        cluster = self.new_masters(masters=1)
        cluster.put_soon(cluster.master, "/key", "value", seconds=60)
        cluster.master.stop()

        # Without the log in etcd, a new master needs a checkpoint from the stopped one. "0"
        # follows "/" in ASCII, so each range has all the keys below the name.
        for name in (b"/larder/log", b"/larder/members"):
            cluster.etcd("kv/deleterange", key=base64_of(name + b"/"), range_end=base64_of(name + b"0"))
        joiner = cluster.add_master()
        joiner.start()
        wait_for_log(joiner, "waiting-for-checkpoint")
        self.assertNotIn("not enough volumes", joiner.log_text())
        cluster.master.start()
        wait_for("the new master serves the object", lambda: cluster.get_at(joiner, "/key").body == b"value")

    def managed_cluster(self):
        cluster = self.new_masters(masters=1, master_options=["--cluster-maintain"])
        cluster.put_soon(cluster.master, "/key", "value", seconds=60)
        return cluster

    def assert_advice(self, master, event, advice):
        """Checks the first log line about the event. A user of `larder server` does not choose
        --cluster-prefix, so the line must not suggest that option."""
        log = wait_for_log(master, event)
        line = next(line for line in log.splitlines() if event in line)
        self.assertIn(advice, line)
        self.assertNotIn("--cluster-prefix", line)

    def test_a_master_points_to_the_manual_if_a_managed_etcd_loses_the_log(self):
        cluster = self.managed_cluster()
        head = base64_of(b"/larder/head")  # This key has the log's last sequence number.

        # The log disappears from etcd.
        cluster.etcd("kv/deleterange", key=head)
        self.assert_advice(cluster.master, event="event=log-gone", advice="larder-failover(7)")

        # It returns at an earlier position.
        cluster.etcd("kv/put", key=head, value=base64_of(b"0"))
        self.assert_advice(cluster.master, event="ahead of the log", advice="larder-failover(7)")

    def test_a_master_refuses_to_start_if_its_managed_etcd_belongs_to_another_store(self):
        cluster = self.managed_cluster()
        cluster.master.stop()

        cluster.etcd("kv/put", key=base64_of(b"/larder/store"), value=base64_of(b'{"id":"other"}'))

        self.refuse(cluster.master, "another store")
        self.assert_advice(cluster.master, event="another store", advice="move the directory away")

    def test_the_status_shows_the_health_of_each_member_of_etcd(self):
        cluster = self.new_masters(masters=1, etcds=3)
        first, second, third = cluster.etcds

        def members():
            return cluster.state(cluster.master)["etcd"]

        def wait_until_healthy_are(*healthy):
            expected = [etcd in healthy for etcd in cluster.etcds]
            wait_for(f"the members' health is {expected}",
                     lambda: [member["healthy"] for member in members()] == expected, every=0.2)

        wait_until_healthy_are(first, second, third)
        for member, etcd in zip(members(), cluster.etcds):
            self.assertEqual(member["url"], etcd.url)
            self.assertRegex(member["version"], r"^3\.\d+\.\d+")

        # Two members are a quorum, so writes still work.
        first.pause()
        wait_until_healthy_are(second, third)
        cluster.put_soon(cluster.master, "/key", "value", seconds=60)

        # No member is healthy now. The third responds, but has no quorum.
        second.kill()
        wait_until_healthy_are()

        first.resume()
        wait_until_healthy_are(first, third)


if __name__ == "__main__":
    unittest.main()
