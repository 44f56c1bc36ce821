"""Containers that boot systemd, and in which apt can install the package without a network."""
import itertools
import os
import pathlib
import platform

import http11
from containers import ContainerTest
from offsite_drill import Host
from waiting import wait_for

# The packages work only on the Debian release that built them, which is this machine's.
DEBIAN = platform.freedesktop_os_release()
IMAGE = "localhost/larder-booted"
CONTAINERFILE = """
ARG BASE
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends systemd curl && rm /usr/sbin/policy-rc.d
RUN apt-get update && apt-get install -y --no-install-recommends rclone
RUN rm -f /etc/apt/apt.conf.d/docker-clean
COPY new /root
RUN apt-get update && apt-get install -y --download-only /root/larder_*.deb etcd-server openssl
CMD ["/lib/systemd/systemd"]
"""
NUMBERS = itertools.count()


class Container(Host):
    """A machine that has the package in /root. `flags` are further options of `podman run`."""

    def __init__(self, test, flags):
        self.test = test
        self.env = None
        self.exec_flags = []
        self.name = f"larder-booted-{os.getpid()}-{next(NUMBERS)}"
        test.addCleanup(self.destroy)
        test.addCleanup(test.show, f"podman exec {self.name} journalctl -n 60 -u 'larder-*'")

        test.shell(f"""podman run "${{podman_flags[@]}}" -d --name {self.name} {flags} \\
                           --http-proxy=false --systemd always -v "$PWD/safe:{test.safe}" {IMAGE}""")
        has_booted = f"podman exec {self.name} systemctl is-active multi-user.target"
        wait_for("systemd has booted", lambda: test.succeeds(has_booted), every=0.2)

    def destroy(self):
        self.test.shell(f"podman rm --force --ignore --time 0 {self.name}")

    def command(self, program, has_input):
        redirection = "" if has_input else " </dev/null"
        return ["podman", "exec", "-i", "-w", "/root", *self.exec_flags, self.name,
                "sh", "-c", 'exec "$0" "$@"' + redirection, program]

    def shell(self, script):
        return self.run("bash", "-eo", "pipefail", "-c", script)

    def install(self):
        self.shell("apt install -y ~/larder_*.deb")
        return self

    def publish_ca(self, directory):
        """Makes the test trust the CA of the store in this directory, and keeps it for other machines."""
        self.ca_text = self.run("cat", directory + "/security/ca.pem")
        http11.TLS.load_verify_locations(cadata=self.ca_text)

    def trust(self, site):
        self.run("tee", "/etc/site-ca.pem", data=site.ca_text)
        self.exec_flags = ["--env", "SSL_CERT_FILE=/etc/site-ca.pem"]


class BootedTest(ContainerTest):
    """Builds the image. All containers of a test share the directory `safe`."""

    def setUp(self):
        super().setUp()
        self.safe = pathlib.PurePath("/mnt/usb")
        (self.dir / "safe").mkdir()

        (self.dir / "Containerfile").write_text(CONTAINERFILE)
        self.shell(f"""
            build_package "$PWD/new"
            base=$(base_image {DEBIAN['VERSION_CODENAME']} {DEBIAN['VERSION_ID']}-slim)
            podman build "${{podman_flags[@]}}" --network host --layers --force-rm --build-arg "BASE=$base" \\
                -t {IMAGE} .""")

    def copy_again(self, host, unit):
        """Checks that a copy's unit is enabled and active, and starts its service without waiting."""
        host.run("systemctl", "is-enabled", unit)
        host.run("systemctl", "is-active", unit)
        host.run("systemctl", "start", "--no-block", unit.replace(".timer", ".service"))
