"""Deposits work across releases. Older servers never take a receipt or an adoption for an empty object."""
from depositing import BODY, DepositTest, count
from harness import build_release, from_release, start_together
from timing import no_stalls
from waiting import wait_for


@no_stalls
class MixedReleases(DepositTest):
    def prepare(self, release="48906a19"):
        earlier, c = build_release(release), self.new_masters(volumes=2, start=False)
        self.new = {server: server.argv for server in c.masters + c.volumes}
        self.old = {server: from_release(earlier, argv) for server, argv in self.new.items()}
        return c

    def start(self, c):
        start_together(c.volumes)
        c.start_master()
        self.use(c)

    def switch(self, server, release):
        server.stop()
        server.argv = release[server]
        server.start()

    def test_a_rolling_upgrade(self):
        c, keys = self.prepare(), []
        for server, argv in self.old.items():
            server.argv = argv
        self.start(c)
        first, second = c.volumes

        # First only the leader is old, and then only one volume server.
        for steps in ([(first, self.new), (second, self.new), (self.follower, self.new)],
                      [(second, self.old), (self.leader, self.new)]):
            for server, release in steps:
                self.switch(server, release)
                c.settle()
                self.use(c)
                self.ok(self.s3.put(self.object_key, BODY))
                keys.append(self.object_key)
                self.assertEqual([count([first], end) for end in (None, "adopted", "discarded")], [0, 0, 0])

        # Deposits begin once every server is upgraded, and the earlier objects are intact.
        self.switch(second, self.new)
        self.await_deposits()
        for key in keys:
            self.has(key, BODY)
        self.verify()

    def test_an_earlier_release_with_deposits(self):
        c = self.prepare("bcd1197c")
        for server in c.master, c.volumes[0]:
            server.argv = self.old[server]
        self.start(c)
        for _ in c.masters:  # Each release leads once.
            self.await_deposits()
            self.has(self.bucket + "/probe", BODY)
            self.leader.stop()
            self.assertIs(c.writer(), self.follower)
            self.leader.start()
            c.settle()
            self.use(c)
        self.verify()

    def begin(self):
        self.start(self.prepare())
        self.await_deposits()
        self.ok(self.s3.put(self.object_key, b"old"))

    def fails_cleanly(self, response):
        self.expect(response, 503)
        self.cluster.settle()
        self.has(self.object_key, b"old")
        self.await_no_temporary_files()
        self.ok(self.s3.put(self.object_key, BODY))
        self.has(self.object_key, BODY)

    def test_the_leader_is_downgraded_during_an_upload(self):
        self.begin()
        connection = self.held(self.object_key, BODY)
        self.follower.pause()  # It would otherwise become the leader.
        self.switch(self.leader, self.old)
        wait_for("the old release leads", lambda: self.cluster.state(self.leader)["role"] == "writer")
        self.follower.resume()
        self.cluster.settle()
        self.fails_cleanly(self.finish(connection))

    def test_the_volume_servers_are_downgraded_before_the_adoption(self):
        self.begin()
        connection = self.deposit_only(self.object_key)
        for volume in self.cluster.volumes:
            self.switch(volume, self.old)
        self.leader.resume()
        self.fails_cleanly(connection.answer())
