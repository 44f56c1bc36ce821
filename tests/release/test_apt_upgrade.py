"""`apt install` upgrades a store that the package of 86706ca runs, in a container that boots systemd."""
import os
import platform
import shlex

from containers import ContainerTest
from harness import poll

# The packages work only on the Debian release that built them, which is this machine's.
DEBIAN = platform.freedesktop_os_release()
NAME = f"larder-apt-upgrade-{os.getpid()}"
CONTAINERFILE = """
ARG BASE
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends systemd curl && rm /usr/sbin/policy-rc.d
COPY old /old
RUN apt-get update && apt-get install -y /old/larder_*.deb
# The container has no network, so apt's cache gets the packages that the new one asks for.
COPY new /new
RUN rm -f /etc/apt/apt.conf.d/docker-clean
RUN apt-get update && apt-get install -y --download-only /new/larder_*.deb
CMD ["/lib/systemd/systemd"]
"""
S3 = ("curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
      " -u app:$(cat secret)")


class AptUpgradeTest(ContainerTest):
    def inside(self, script):
        return self.shell(f"podman exec -w /root {NAME} bash -eo pipefail -c {shlex.quote(script)}")

    def boot(self):
        (self.dir / "Containerfile").write_text(CONTAINERFILE)
        self.shell(f"""
            here=$PWD programs=$("$ROOT/tools/internal/build-commit.sh" 86706ca quick)
            (cd "$programs/.." && SOURCE_DATE_EPOCH=0 BIN=bin tools/package/deb.sh "$here/old")
            make -C "$ROOT" -j"$(nproc)" deb DEBDIR="$here/new"
            base=$(base_image {DEBIAN['VERSION_CODENAME']} {DEBIAN['VERSION_ID']}-slim)
            podman build "${{podman_flags[@]}}" --network host --layers --force-rm --build-arg "BASE=$base" \\
                -t localhost/larder-apt-upgrade .""")
        self.addCleanup(self.shell, f"podman rm --force --ignore --time 0 {NAME}")
        self.addCleanup(self.show, f"podman exec {NAME} journalctl -n 60 -u larder-server")
        self.shell(f"""podman run "${{podman_flags[@]}}" -d --name {NAME} --hostname store1 --network none \\
                           --systemd always localhost/larder-apt-upgrade""")
        poll("systemd has booted", 60, every=0.2,
             condition=lambda: self.succeeds(f"podman exec {NAME} systemctl is-active multi-user.target"))

    def served_version(self):
        return self.inside("curl -sI localhost:9000 | sed -n 's|^Server: .*/||p'").strip()

    def test_the_store_runs_the_new_release_and_keeps_everything(self):
        self.boot()
        self.inside("""
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'buckets = photos' >>/etc/larder/server.conf
            timeout 300 systemctl enable --now larder-server
            larder key add app | awk '/Secret key:/ {print $3}' >secret
            larder bucket photos --versioning on
            head -c 5M /dev/urandom >large; echo first >first; echo second >second
            larder put photos/large large; larder put photos/small first; larder put photos/small second""")
        self.assertEqual(self.served_version(), "0.1.0")
        listing = "larder ls --versions --json photos/"
        before = self.inside(listing)

        # dpkg asks about the edited server.conf. The empty line accepts the default, which keeps it.
        self.assertIn("1 upgraded", self.inside("echo | timeout 300 apt install -y /new/larder_*.deb"))

        self.assertEqual(self.inside("dpkg-query -W -f '${Version}\n' larder"),
                         self.shell('"$ROOT/tools/package/version.sh" --package'))
        self.assertEqual(self.served_version(), self.shell('"$ROOT/tools/package/version.sh"').strip())
        self.assertRegex(self.inside("larder status"), "^ready\n")
        self.assertEqual(self.inside(listing), before)
        self.inside(f"""
            systemctl is-enabled larder-server; grep -x 'buckets = photos' /etc/larder/server.conf
            {S3} localhost:9000/photos/large | cmp large
            {S3} localhost:9000/photos/small | cmp second
            {S3} localhost:9000/photos/new -T first; larder get photos/new | cmp first
            larder undo photos/small; larder get photos/small | cmp first
            larder verify --deep""")
        self.assertIn("AccessDenied", self.inside("curl -s localhost:9000/photos/new"))
        self.check_routine_jobs()
        self.check_secrets()

    def check_secrets(self):
        """The unit's sandbox must allow the move and the replacement."""
        self.assertEqual(self.inside("""
            echo "larder-new-ca:$(cat /proc/sys/kernel/random/uuid)" |
                install -m 640 -g larder /dev/stdin /etc/larder/secret
            printf '%s\\n' 'secret = /etc/larder/secret' 'secrets-dir = /var/lib/larder/secrets' \\
                >>/etc/larder/server.conf
            systemctl restart larder-server; larder key rotate-all new-keys >/dev/null
            find /srv/[ab]/security* -type f"""), "")
        self.assertIn("403", self.inside(f"! {S3} localhost:9000/photos/large 2>&1"))
        self.inside(f"sed -n 's/^app //p' new-keys >secret; {S3} localhost:9000/photos/large | cmp large")

    def check_routine_jobs(self):
        """The other tests of these commands have only a stand-in for systemd."""
        self.assertIn("ReadWritePaths=-/data", self.inside("! larder disk add /data/larder 2>&1"))
        self.inside("echo 'console = 3002' >>/etc/larder/server.conf")
        self.assertRegex(self.inside("! larder disk add --allow-shared /srv/a 2>&1"),
                         r"(?s)would use port 3002.*was undone")
        self.assertRegex(self.inside("""
            systemctl is-active larder-server; sed -i /^console/d /etc/larder/server.conf
            systemctl restart larder-server
            larder disk add --allow-shared /srv/a /srv/b; larder repair --wait
            mv /srv/a /srv/old; larder disk replace --allow-shared /srv/a; larder recover /srv/old
            larder disk remove --replicas 2 /var/lib/larder/store
            systemctl stop larder-server; rm -r /srv/a; systemctl start larder-server && exit 1
            larder disk replace --allow-shared --allow-loss /srv/a
            larder config | grep '^replicas .*server.conf'
            larder get photos/large | cmp large; larder verify --deep"""),
                         r"(?s)store is removed.*You may erase.*Done: /srv/a is up.*all is well")
