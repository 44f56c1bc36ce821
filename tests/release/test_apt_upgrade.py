"""The package in a container that boots systemd: upgrades of earlier releases, and interrupted jobs.

inside() runs a script in the container, and fails if any command fails. job() adds these shell functions:

    fill, intact               store some objects, and check that they can be read back
    expect STATUS PATTERN CMD  checks a command's exit status and output
    says PATTERN CMD           expects the status 0
    refuses PATTERN CMD        expects the status 1, and that nothing has changed
    await CMD                  waits until a command succeeds
    signalled POINT CMD        sends a hangup and Ctrl-C before or after a verb of systemctl
    unread CMD                 runs a command with its output in a pipe that has no reader
"""
import os
import shlex

import procedures
from booted import DEBIAN, BootedTest, Container
from containers import ContainerTest
from waiting import wait_for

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
# This signs a request with the access key "app", whose secret key is in the file `secret`.
S3 = ("curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
      " -u app:$(cat secret)")
RELEASE_0_1_0 = "86706ca"  # This is a commit of that release.
# dpkg asks about an edited server.conf. The empty line accepts the default, which keeps the file.
RESCUE = "tools/manual/internals/larder-by-hand.7.md", "Rescue a temporary directory"
UPGRADE = "echo | timeout 300 apt install -y /new/larder_*.deb"


def package_script(commit, folder):
    """Returns a script that puts the package of an earlier release into a folder."""
    return f"""
        here=$PWD programs=$("$ROOT/tools/internal/build-commit.sh" {commit} quick)
        cd "$programs/.."
        # A compiler from outside Debian brings a libstdc++ for which dpkg-shlibdeps finds no package.
        export LD_LIBRARY_PATH=/usr/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)
        SOURCE_DATE_EPOCH=0 BIN=bin tools/package/deb.sh "$here/{folder}" """


class AptUpgradeTest(ContainerTest):
    def inside(self, script):
        return self.shell(f"podman exec -w /root {NAME} bash -eo pipefail -c {shlex.quote(script)}")

    def boot(self, flags=""):
        """Boots a container in which an earlier package, of version 0.1.0, is installed. The current package
        is in /new."""
        (self.dir / "Containerfile").write_text(CONTAINERFILE)
        self.shell(package_script(RELEASE_0_1_0, folder="old"))
        self.shell(f"""
            build_package "$PWD/new"
            base=$(base_image {DEBIAN['VERSION_CODENAME']} {DEBIAN['VERSION_ID']}-slim)
            podman build "${{podman_flags[@]}}" --network host --layers --force-rm --build-arg "BASE=$base" \\
                -t localhost/larder-apt-upgrade .""")
        self.addCleanup(self.shell, f"podman rm --force --ignore --time 0 {NAME}")
        self.addCleanup(self.show, f"podman exec {NAME} journalctl -n 60 -u larder-server")
        self.shell(f"""podman run "${{podman_flags[@]}}" -d --name {NAME} --hostname store1 --network none \\
                           --systemd always {flags} localhost/larder-apt-upgrade""")
        wait_for("systemd has booted", every=0.2,
                 condition=lambda: self.succeeds(f"podman exec {NAME} systemctl is-active multi-user.target"))
        self.shell(f'podman exec -i {NAME} tee /opt/jobs.sh <"$ROOT/tests/clients/support/jobs.sh"')

    def job(self, script):
        """Runs a script with the functions of jobs.sh."""
        return self.inside("TOP=/opt; . /opt/jobs.sh\n" + script)

    def served_version(self):
        return self.inside("curl -sI localhost:9000 | sed -n 's|^Server: .*/||p'").strip()

    def test_the_store_runs_the_new_release_and_keeps_everything(self):
        self.boot()
        self.inside("""
            # Start the earlier release.
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'buckets = photos' >>/etc/larder/server.conf
            timeout 300 systemctl enable --now larder-server

            # Store an access key, a large object, and two versions of a small object.
            larder key add app | awk '/Secret key:/ {print $3}' >secret
            larder bucket photos --versioning on
            head -c 5M /dev/urandom >large
            echo first >first
            echo second >second
            larder put photos/large large
            larder put photos/small first
            larder put photos/small second""")
        self.assertEqual(self.served_version(), "0.1.0")
        listing = "larder ls --versions --json photos/"
        before = self.inside(listing)

        self.assertIn("1 upgraded", self.inside(UPGRADE))

        # The new release is installed and running.
        installed = self.inside("dpkg-query -W -f '${Version}\n' larder")
        self.assertEqual(installed, self.shell('"$ROOT/tools/package/version.sh" --package'))
        self.assertEqual(self.served_version(), self.shell('"$ROOT/tools/package/version.sh"').strip())
        self.assertRegex(self.inside("larder status"), "^ready\n")

        self.assertEqual(self.inside(listing), before)
        self.inside(f"""
            # The service and its configuration are unchanged.
            systemctl is-enabled larder-server
            grep -x 'buckets = photos' /etc/larder/server.conf

            # The access key still reads and writes.
            {S3} localhost:9000/photos/large | cmp large
            {S3} localhost:9000/photos/small | cmp second
            {S3} localhost:9000/photos/new -T first
            larder get photos/new | cmp first

            # The earlier version of the small object can be restored.
            larder undo photos/small
            larder get photos/small | cmp first
            larder verify --deep""")
        self.assertIn("AccessDenied", self.inside("curl -s localhost:9000/photos/new"))

        self.check_routine_jobs()
        self.check_secrets()

    def check_secrets(self):
        """The unit's sandbox must allow the secrets to be replaced, and to be moved off the disks."""
        secrets_on_disks = self.inside("""
            echo "larder-new-ca:$(cat /proc/sys/kernel/random/uuid)" |
                install -m 640 -g larder /dev/stdin /etc/larder/secret
            printf '%s\\n' 'secret = /etc/larder/secret' 'secrets-dir = /var/lib/larder/secrets' \\
                >>/etc/larder/server.conf
            systemctl restart larder-server
            larder key rotate-all new-keys >/dev/null
            find /srv/[ab]/security* -type f""")
        self.assertEqual(secrets_on_disks, "")

        # The old secret key is refused, and the new one works.
        self.assertIn("403", self.inside(f"! {S3} localhost:9000/photos/large 2>&1"))
        self.inside(f"""
            sed -n 's/^app //p' new-keys >secret
            {S3} localhost:9000/photos/large | cmp large""")

    def check_routine_jobs(self):
        """The other tests of these commands have only a stand-in for systemd."""
        # The unit's sandbox does not include /data, and the refusal says how to change that.
        refusal = self.inside("! larder disk add /data/larder 2>&1")
        self.assertIn("ReadWritePaths=-/data", refusal)

        # The second disk would get port 3002, so the job must fail and undo its change.
        self.inside("echo 'console = 3002' >>/etc/larder/server.conf")
        refusal = self.inside("! larder disk add --allow-shared /srv/a 2>&1")
        self.assertRegex(refusal, r"(?s)would use port 3002.*was undone")

        output = self.inside("""
            # The service has survived that failure. Free the port again.
            systemctl is-active larder-server
            sed -i /^console/d /etc/larder/server.conf
            systemctl restart larder-server

            # Add two disks.
            larder disk add --allow-shared /srv/a /srv/b
            larder repair --wait

            # Replace one of them, and recover what the old disk has.
            mv /srv/a /srv/old
            larder disk replace --allow-shared /srv/a
            larder recover /srv/old

            # Remove the original disk.
            larder disk remove --replicas 2 /var/lib/larder/store

            # The service must not start without /srv/a, until that disk has been replaced.
            systemctl stop larder-server
            rm -r /srv/a
            systemctl start larder-server && exit 1
            larder disk replace --allow-shared --allow-loss /srv/a

            # The store keeps the number of replicas, and the objects are intact.
            larder config | grep "^replicas *2 .*store, from 'larder config'"
            larder get photos/large | cmp large
            larder verify --deep""")
        self.assertRegex(output, r"(?s)store is removed.*You may erase.*Done: /srv/a is up.*all is well")

    def upgrade_a_store_in_var_tmp(self):
        """The service has a private /var/tmp, which systemd deletes when the service stops. The upgrade must
        therefore not restart this store, but cite the manual's procedure."""
        self.boot("--cap-add SYS_ADMIN")  # Without that capability, systemd ignores PrivateTmp=.
        self.job("""
            sed -i 's|^dir = .*|dir = /var/tmp/old|' /etc/larder/server.conf
            systemctl start larder-server
            test ! -e /var/tmp/old
            LARDER_MASTER=127.0.0.1:3000 fill""")

        self.assertIn("Rescue a temporary directory", self.inside(UPGRADE + " 2>&1"))

    def test_a_store_in_var_tmp_survives_the_removal_of_the_package(self):
        self.upgrade_a_store_in_var_tmp()
        self.inside("apt remove -y larder; " + UPGRADE)

        # The service has stopped, so larder has moved the files aside. Only the manual's second step remains.
        saved = self.inside("journalctl -t larder-server | grep -o '/[a-z/]*/larder-rescued[^,]*'")
        _, move = procedures.steps(*RESCUE)
        self.inside("\n".join([f"saved={saved}", *move]).replace("NAME", "old"))
        self.job("intact")

    def test_a_store_in_var_tmp_is_rescued(self):
        self.upgrade_a_store_in_var_tmp()
        self.job("refuses 'will delete /var/tmp/old' larder disk add --allow-shared /srv/a")
        self.assertEqual(self.served_version(), "0.1.0")

        steps = procedures.steps(*RESCUE)
        self.inside("\n".join(line for step in steps for line in step).replace("NAME", "old"))
        self.job("""
            intact

            # The new release refuses to start with a directory in /var/tmp.
            for option in dir secrets-dir; do
                echo "$option = /var/tmp/$option" >>/etc/larder/server.conf
                expect 1 '' systemctl restart larder-server
                await "journalctl -u larder-server | grep 'cannot use /var/tmp/$option, because systemd'"
                sed -i '$d' /etc/larder/server.conf
            done

            systemctl reset-failed
            systemctl start larder-server
            intact""")

        # The separate units of a master and a volume server refuse such a directory too.
        self.job("""
            systemctl stop larder-server
            for part in master volume; do
                sed -Ei 's,^(db|dir) = .*,\\1 = /var/tmp/new,' /etc/larder/$part.conf
                expect 1 '' systemctl start larder-$part
                await "journalctl -t larder-$part | grep 'cannot use /var/tmp/new, because systemd'"
            done""")

    def interrupt(self, how, command):
        """Checks that the service runs after the interruption, without any further command."""
        self.job(f"{how} {command}")
        wait_for(f"the service runs after: {how} {command}", every=0.5,
                 condition=lambda: self.succeeds(f"podman exec {NAME} systemctl is-active larder-server"))
        self.job("intact")

    def interrupt_and_finish(self, how, command):
        self.interrupt(how, command)
        if how != "unread":  # A closed pipe does not end the job.
            self.job(f"says Done {command}")

    def test_an_interrupted_job_leaves_the_service_running(self):
        def interruptions(*verbs):
            return ["unread"] + [f"signalled '{side} {verb}'" for verb in verbs
                                 for side in ("before", "after")]

        self.boot()
        self.inside(UPGRADE)
        self.job("""
            install -d -o larder /srv/a /srv/b
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'replicas = 2' 'dir = /srv/a' 'dir = /srv/b' >/etc/larder/server.conf
            systemctl start larder-server
            fill""")

        # The new disk's port is taken, so the job must undo its change before it ends.
        self.inside("echo 'console = 3003' >>/etc/larder/server.conf")
        self.interrupt("signalled 'before restart'", "larder disk add --allow-shared /srv/c")
        self.inside("sed -i /^console/d /etc/larder/server.conf; systemctl restart larder-server")

        # Adding and removing a disk restart the service.
        for number, how in enumerate(interruptions("restart")):
            self.interrupt_and_finish(how, f"larder disk add --allow-shared /srv/c{number}")
            self.inside("larder rebalance; larder repair --wait")
            self.interrupt_and_finish(how, f"larder disk remove /srv/c{number}")

        # Replacing a disk stops and starts it.
        for number, how in enumerate(interruptions("stop", "start")):
            self.inside(f"mv /srv/b /srv/b{number}")
            self.interrupt_and_finish(how, "larder disk replace --allow-shared /srv/b")

        # `larder join` stops a running member if it has to correct the list of directories.
        for how in interruptions("stop", "enable", "start"):
            self.inside("sed -i '/srv.b$/d' /etc/larder/server.conf; cp /srv/a/security/token token")
            self.interrupt_and_finish(how, "larder join --token token /srv/a /srv/b")
        self.job("says 'all is well' larder verify --deep")


class CopyJobUpgradeTest(BootedTest):
    """An offsite copy that an earlier release has set up continues after the upgrade. `self.safe` is a
    directory that stands for a USB disk, and copy_again() starts the copy's unit at once."""

    EARLIER = "dd3da6e7"  # This is a commit of release 1.6.0.

    def start_earlier_store(self):
        self.shell(package_script(self.EARLIER, "safe/old"))
        store = Container(self, "--network none")
        store.shell(f"""
            apt install -y {self.safe}/old/larder_*.deb
            echo for-this-test | install -m 640 -g larder /dev/stdin /etc/larder/password
            printf '%s\\n' 'root-user = owner' 'root-password-file = /etc/larder/password' \\
                'buckets = photos' 'tls = true' >>/etc/larder/server.conf
            systemctl enable --now larder-server""")
        return store

    def check_upgrade(self, unit, *options):
        store = self.start_earlier_store()
        target = self.safe / "copy"
        store.larder("put", "photos/early", "-", data="early")
        store.larder("offsite", "setup", target, *options)

        self.assertIn("1 upgraded", store.shell("echo | apt install -y ~/larder_*.deb"))
        served = store.shell("curl -sI --cacert /var/lib/larder/store/security/ca.pem https://localhost:9000")
        version = self.shell('"$ROOT/tools/package/version.sh"').strip()
        self.assertIn(f"Server: larder-master/{version}\r\n", served)

        store.larder("put", "photos/late", "-", data="late")
        self.copy_again(store, unit)
        wait_for("the new object is copied", lambda: "late~" in store.run("ls", target / "photos"), every=1)
        return store

    def test_a_continuous_copy_continues(self):
        self.check_upgrade("larder-offsite.service")

    def test_a_nightly_copy_continues_and_can_be_restored(self):
        store = self.check_upgrade("larder-offsite-nightly.timer", "--nightly")
        show_state = "systemctl", "show", "--property=SubState", "larder-offsite-nightly"
        wait_for("the nightly copy has ended", lambda: "=dead" in store.run(*show_state), every=1)

        store.larder("rm", "photos/early")
        store.larder("offsite", "restore", "photos/", "--yes")

        self.assertEqual(store.larder("get", "photos/early"), "early")


class DefaultsUpgradeTest(BootedTest):
    """The safer defaults of a new store change nothing in a store that an earlier `larder init` has made."""

    EARLIER = "92c5e61c"  # This is a commit of release 1.7.0.

    def test_the_upgrade_moves_no_secrets_and_closes_no_public_object(self):
        self.shell(package_script(self.EARLIER, "safe/old"))
        store = Container(self, "--network none --hostname store1")
        curl = "curl -fsS --cacert /srv/a/security/ca.pem"
        url = "https://localhost:9000/photos/cat"
        list_secrets = "sha256sum /srv/a/security/{secret,ca-key.pem}; ls /srv/a /var/lib/larder"

        # An ordinary access key publishes an object, which the new release would refuse.
        store.shell(f"""
            apt install -y {self.safe}/old/larder_*.deb
            larder init --allow-shared /srv/a
            larder bucket photos --create
            larder key add app --bucket photos | awk '/Secret key:/ {{print $3}}' >secret
            echo cat | larder put photos/cat -
            {curl} -u app:$(cat secret) -X PUT -H 'x-amz-acl: public-read' '{url}?acl'""")
        secrets_before = store.shell(list_secrets)

        self.assertIn("1 upgraded", store.shell("echo | apt install -y ~/larder_*.deb"))

        self.assertEqual(store.shell(list_secrets), secrets_before)
        self.assertEqual(store.shell(f"{curl} {url}"), "cat\n")
        self.assertIn("ACL of an object", store.larder("bucket", "photos"))
