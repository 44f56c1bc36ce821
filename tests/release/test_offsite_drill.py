"""The drill of cluster/support/offsite_drill.py, in which each machine is a container with systemd."""
import itertools
import os
import pathlib
import platform

from containers import ContainerTest
from harness import free_port, poll
from offsite_drill import Drill, Host
from supervised import Endpoint

DEBIAN = platform.freedesktop_os_release()
IMAGE = "localhost/larder-offsite-drill"
CONTAINERFILE = """
ARG BASE
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends systemd curl && rm /usr/sbin/policy-rc.d
RUN apt-get update && apt-get install -y --no-install-recommends rclone
COPY new /new
RUN apt-get update && apt-get install -y /new/larder_*.deb
CMD ["/lib/systemd/systemd"]
"""
NUMBERS = itertools.count()


class Container(Host):
    """The containers share this machine's network, in which each store has its own loopback address."""

    def __init__(self, test):
        self.test, self.env = test, None
        self.name = f"larder-drill-{os.getpid()}-{next(NUMBERS)}"
        test.addCleanup(self.destroy)
        test.addCleanup(test.show, f"podman exec {self.name} journalctl -n 60 -u 'larder-*'")

        test.shell(f"""podman run "${{podman_flags[@]}}" -d --name {self.name} --network host \\
                           --http-proxy=false --systemd always -v "$PWD/safe:{test.safe}" {IMAGE}""")
        has_booted = f"podman exec {self.name} systemctl is-active multi-user.target"
        poll("systemd has booted", 60, lambda: test.succeeds(has_booted), every=0.2)

    def start_store(self):
        port = free_port()
        address = "127.1.%d.%d" % divmod(port, 256)
        self.run("bash", "-ec", f"""
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'client-keys = true' 'listen = {address}' 'port = {port}' 's3 = {port + 10}' \\
                'console = {port + 11}' >>/etc/larder/server.conf
            systemctl enable --now larder-server""")
        self.s3 = Endpoint(f"http://{address}:{port + 10}", ("owner", "for-this-test"))
        return self

    def destroy(self):
        self.test.shell(f"podman rm --force --ignore --time 0 {self.name}")

    def command(self, program, has_input):
        redirection = "" if has_input else " </dev/null"
        return ["podman", "exec", "-i", self.name, "sh", "-c", 'exec "$0" "$@"' + redirection, program]


class OffsiteDrillTest(Drill, ContainerTest):
    def setUp(self):
        super().setUp()
        self.safe = pathlib.PurePath("/mnt/usb")
        (self.dir / "safe").mkdir()

        (self.dir / "Containerfile").write_text(CONTAINERFILE)
        self.shell(f"""
            make -C "$ROOT" -j"$(nproc)" deb DEBDIR="$PWD/new"
            base=$(base_image {DEBIAN['VERSION_CODENAME']} {DEBIAN['VERSION_ID']}-slim)
            podman build "${{podman_flags[@]}}" --network host --layers --force-rm --build-arg "BASE=$base" \\
                -t {IMAGE} .""")

    def new_host(self):
        return Container(self)

    def copy_again(self, host, unit):
        host.run("systemctl", "is-enabled", unit)
        host.run("systemctl", "is-active", unit)
        host.run("systemctl", "start", "--no-block", unit.replace(".timer", ".service"))

    def test_a_night_with_an_outage_and_a_reboot(self):
        store, nightly = self.new_host().start_store(), "larder-offsite-nightly"
        self.assertIn("not mounted", store.larder("offsite", "setup", "/mnt/absent/copy", exit_status=1))
        store.larder("offsite", "setup", self.safe / "copy", "--nightly")
        store.larder("put", "photos/late", "-", data="late")

        store.run("systemctl", "stop", "larder-server")
        self.copy_again(store, nightly + ".timer")
        state = "systemctl", "show", "--property=SubState", nightly
        poll("the copy waits for its retry", 120, lambda: "auto-restart" in store.run(*state), every=1)

        # Like a reboot, this cancels the retry.
        store.run("systemctl", "stop", nightly + ".timer", nightly)
        store.run("systemctl", "start", "larder-server")
        store.run("systemctl", "start", nightly + ".timer")
        poll("the timer catches up", 120, lambda: "photos/late" in store.run("find", self.safe), every=1)
