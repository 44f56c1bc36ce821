"""The drill of cluster/support/offsite_drill.py, in which each machine is a container with systemd.

In the drill, which the base class supplies, a store is copied with `larder offsite`, destroyed and restored.
`self.safe` is a directory that all containers share, and copy_again() starts a copy's unit at once.
"""
from booted import BootedTest, Container
from harness import free_port
from offsite_drill import Drill
from supervised import Endpoint
from waiting import wait_for


class LoopbackContainer(Container):
    """The containers share this machine's network, in which each store has its own loopback address."""

    def start_store(self):
        port = free_port()
        address = "127.1.%d.%d" % divmod(port, 256)
        self.shell(f"""
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'client-keys = true' 'listen = {address}' 'port = {port}' 's3 = {port + 10}' \\
                'console = {port + 11}' 'tls = true' >>/etc/larder/server.conf
            systemctl enable --now larder-server""")

        self.publish_ca("/var/lib/larder/store")
        self.s3 = Endpoint(f"https://{address}:{port + 10}", ("owner", "for-this-test"))
        return self


class OffsiteDrillTest(Drill, BootedTest):
    def new_host(self):
        return LoopbackContainer(self, "--network host").install()

    def test_a_nightly_copy_catches_up_after_an_outage_and_a_reboot(self):
        store = self.new_host().start_store()
        nightly = "larder-offsite-nightly"

        # Setup refuses a target whose disk is not mounted.
        self.assertIn("not mounted", store.larder("offsite", "setup", "/mnt/absent/copy", exit_status=1))

        store.larder("offsite", "setup", self.safe / "copy", "--nightly")
        store.larder("put", "photos/late", "-", data="late")

        # The nightly copy fails, because the store is down.
        store.run("systemctl", "stop", "larder-server")
        self.copy_again(store, nightly + ".timer")
        state = "systemctl", "show", "--property=SubState", nightly
        wait_for("the copy waits for its retry", lambda: "auto-restart" in store.run(*state), every=1)

        # Like a reboot, this cancels the retry.
        store.run("systemctl", "stop", nightly + ".timer", nightly)
        store.run("systemctl", "start", "larder-server")
        store.run("systemctl", "start", nightly + ".timer")
        wait_for("the timer catches up", lambda: "photos/late" in store.run("find", self.safe), every=1)

    def test_the_first_copy_survives_a_hangup(self):
        store = self.new_host().start_store()
        target = self.safe / "copy"
        store.larder("put", "photos/first", "-", data="first")
        # This wrapper holds the copy until /run/go exists, so that the hangup comes in the middle of it.
        store.run("rclone", "config", "create", "disk", "alias", f"remote={target}")
        store.run("install", "/dev/stdin", "/usr/local/bin/rclone", data="""#!/bin/sh
            if [ -n "$INVOCATION_ID" ]; then  # Only the unit has this variable.
                touch /run/copying
                until [ -e /run/go ]; do sleep 0.1; done
            fi
            exec /usr/bin/rclone "$@" """)

        store.shell("""
            larder offsite setup disk: --local &
            until [ -e /run/copying ]; do kill -0 $!; sleep 0.1; done
            kill -HUP $!
            wait $! || touch /run/go""")
        store.larder("put", "photos/late", "-", data="late")
        wait_for("the copy continues", lambda: "copy/photos/late" in store.run("find", target), every=1)

        # Setup shows the unit's result, without its log.
        said = store.larder("offsite", "setup", "disk:", "--nightly")
        self.assertIn("The copy is complete", said)
        self.assertNotIn("event=", said)

        # Setup also shows why the unit's copy has failed.
        store.run("install", "/dev/stdin", "/usr/local/bin/rclone", data="""#!/bin/sh
            [ -z "$INVOCATION_ID" ] && exec /usr/bin/rclone "$@" """)
        self.assertIn("cannot run rclone", store.larder("offsite", "setup", "disk:", exit_status=1))
