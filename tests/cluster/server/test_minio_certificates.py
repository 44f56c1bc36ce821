"""MinIO's command finds its certificates in the image `minio`, or says why it cannot use them.

The image's scripts run the real programs, in namespaces that stand for a container whose service is named
`storage`. The scripts start as root, and `unprivileged` runs a command as the store's user, 900. If only root
can read the TLS key, the scripts copy it to /dev/shm. -S is short for --certs-dir, and -C for --config-dir.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from command_runner import ANY, run_command
from harness import BIN, ROOT, patience
from waiting import wait_for

PACKAGE = pathlib.Path(ROOT, "tools/package")
NEW_KEY = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
CONTAINER = """set -e
# The container's address is 192.0.2.2.
ip link set lo up
ip link add eth0 type veth peer name eth1
ip link set eth0 up
ip link set eth1 up
ip address add 192.0.2.2/24 dev eth0

# There is no DNS. `elsewhere` has an address that is not the container's.
echo '127.0.0.1 localhost' >hosts
echo '192.0.2.2 storage' >>hosts
echo '192.0.2.3 elsewhere' >>hosts
mount --bind hosts /etc/hosts
echo 'hosts: files' >nsswitch
mount --bind nsswitch /etc/nsswitch.conf

# The container has its own /root and /dev/shm.
mount -t tmpfs -o mode=711 none /root
mount -t tmpfs none /dev/shm

# The namespaces last until the standard input is closed.
echo ready
exec cat"""


@unittest.skipUnless(os.geteuid() == 0, "needs root for namespaces, and to switch to user 900")
class CertificateTest(unittest.TestCase):
    def setUp(self):
        # User 900 cannot enter the runner's temporary directory.
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))).resolve()
        previous_umask = os.umask(0o022)
        self.addCleanup(os.umask, previous_umask)
        self.dir.chmod(0o755)

        # The scripts and programs are laid out as in the image.
        lib = self.dir / "lib"
        (lib / "programs").mkdir(parents=True)
        for source, name in (("entrypoint.sh", "minio"), ("certificates.sh", "certificates.sh"),
                             ("minio/unprivileged.sh", "unprivileged"),
                             ("minio/preparation.sh", "preparation.sh")):
            shutil.copy(PACKAGE / source, lib / name)
            (lib / name).chmod(0o755)
        for name in "larder", "larder-master", "larder-volume":
            shutil.copy(f"{BIN}/{name}", lib / "programs")
            (lib / name).symlink_to("unprivileged")

        # This process keeps the container's namespaces alive.
        holder = self.enterContext(subprocess.Popen(
            ["unshare", "--net", "--mount", "sh", "-c", CONTAINER], cwd=self.dir, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE))
        self.assertEqual(holder.stdout.readline(), b"ready\n")
        self.inside = ["nsenter", f"--target={holder.pid}", "--net", "--mount", "--wd", "env", "-i",
                       f"PATH={lib}:/usr/bin:/bin", "HOME=/root", "MINIO_ROOT_USER=app",
                       "MINIO_ROOT_PASSWORD=hidden-password", "LARDER_BUCKETS=photos", "bash", "-ec"]
        self.server = None
        self.addCleanup(self.stop)

    def in_container(self, script, **options):
        """Runs a script as root in the container. No script may print a TLS key."""
        finished = run_command(*self.inside, script, **options)
        self.assertNotIn("PRIVATE KEY", finished.output)
        return finished

    def create_certificate(self, directory, names, options=""):
        """Creates public.crt and private.key, which are self-signed unless `options` name a CA."""
        self.in_container(
            f"mkdir -p {directory}; {NEW_KEY} -subj /O=test -addext subjectAltName={names} {options} "
            f"-out {directory}/public.crt -keyout {directory}/private.key")

    def stop(self):
        if self.server:
            self.server.terminate()
            self.server.wait(120 * patience())

    def restart_and_check(self, options, url, trust=""):
        """Restarts MinIO's command with these options, and checks that S3, the console and the health checks
        work at the URL. `trust` has options for curl."""
        self.stop()
        log = self.dir / "log"
        with log.open("w") as output:
            self.server = subprocess.Popen(
                [*self.inside, f"exec minio server data --console-address :9001 {options}"],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        scheme = url.partition(":")[0]

        def is_ready():
            self.assertIsNone(self.server.poll(), log.read_text())
            checks = f"""curl -fsk {scheme}://localhost:9000/minio/health/cluster -o /dev/null &&
                curl -fsk {scheme}://localhost:9001/minio/health/live -o /dev/null &&
                larder status --store data"""
            return self.in_container(checks, exit_status=ANY).stdout.startswith("ready")

        wait_for("the store is ready", is_ready, every=0.2, explain=log.read_text)

        # The object of the first start is still there, and both ports respond.
        s3 = f"curl -fsS {trust} --aws-sigv4 aws:amz:us-east-1:s3 -u app:hidden-password {url}:9000/photos/a"
        if not (self.dir / "stored").exists():
            self.in_container(f"echo kept >stored; {s3} -T stored -H x-amz-content-sha256:UNSIGNED-PAYLOAD")
        self.assertEqual(self.in_container(s3).stdout, "kept\n")
        self.in_container(f"""curl -fsk {scheme}://localhost:9000/minio/health/live
            curl -fsS {trust} {url}:9001/minio/health/live""")

    def test_one_store_follows_its_certificates(self):
        # Without certificates, the store serves plain HTTP.
        self.in_container("mkdir -m 700 /root/.minio")
        self.restart_and_check("", "http://localhost")

        # This certificate is self-signed, and only root can enter its directory.
        self.create_certificate("/root/.minio/certs", "DNS:elsewhere,DNS:storage")
        self.restart_and_check("", "https://storage", trust="--cacert /root/.minio/certs/public.crt")

        # The store is not given the CA of this one.
        self.in_container(f"{NEW_KEY} -subj /CN=ca -out ca.crt -keyout ca.key")
        self.create_certificate("config", "DNS:storage",
                                options="-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE")
        self.restart_and_check("--config-dir config", "https://storage", trust="--cacert ca.crt")
        # Both starts have copied a key. With -s, grep ignores temporary files that vanish meanwhile.
        copies = self.in_container("grep -rls 'PRIVATE KEY' data log /dev/shm | xargs stat -c '%a %u %m'")
        # Only one copy exists. It is private, belongs to user 900, and is in memory.
        self.assertEqual(copies.stdout, "600 900 /dev/shm\n")

        # --certs-dir overrides -C, and a key that user 900 can read is used in place.
        self.create_certificate("local", "DNS:localhost")
        self.in_container("chown 900 local/private.key")
        self.restart_and_check("-C config --certs-dir=local", "https://localhost",
                               trust="--cacert local/public.crt")
        self.assertIn(f"--tls-key={self.dir}/local/private.key", (self.dir / "log").read_text())

        # A directory without a certificate turns TLS off again, with a warning.
        self.restart_and_check("-S absent", "http://localhost")
        self.assertRegex((self.dir / "log").read_text(), "warning: .*absent/public.crt, so .* plain HTTP")

    def test_only_the_image_minio_looks_for_certificates_unasked(self):
        # larder does nothing here. The entry point prints the command line that it would run.
        (self.dir / "lib/programs/larder").write_text("#!/bin/sh\n")
        self.create_certificate("certs", "DNS:localhost")
        self.in_container("mkdir -p /root/.minio; cp -a certs /root/.minio; chmod 700 /root")
        self.assertIn("server --tls ", self.in_container("minio server data").stderr)
        self.in_container("rm /root/.minio/certs/public.crt")
        self.assertIn("plain HTTP", self.in_container("minio server data").stderr)

        # Without preparation.sh, this is the ordinary image. It needs an option.
        self.in_container("""
            rm lib/preparation.sh
            chown -R 900 certs
            mount --bind certs /root/.minio/certs""")
        for mode in "700", "755":
            self.in_container(f"chmod {mode} /root")
            start = self.in_container("unprivileged minio server data")
            self.assertRegex(start.stderr, "(?s)certs are ignored.*server --no-tls --relay ")
        for option in "--certs-dir", "--config-dir":
            start = self.in_container(f"unprivileged minio server data {option} /root/.minio/certs")
            self.assertIn("server --tls --tls-cert=/root/.minio/certs/public.crt ", start.stderr)
            self.assertNotIn("ignored", start.output)

    def refusal(self, directory, prefix=""):
        """Returns the message with which a start refuses this directory of certificates."""
        return self.in_container(f"{prefix} minio server data -S {directory}", exit_status=2).stderr

    def test_root_does_not_copy_a_key_that_user_900_could_have_replaced(self):
        self.create_certificate("good", "DNS:storage")
        self.in_container("""
            # The key is a link.
            cp -a good linked
            ln -sf ../good/private.key linked

            # User 900 owns the key's directory.
            cp -a good replaceable
            chown 900 replaceable

            # The key's directory is a link that user 900 can change.
            mkdir volume
            ln -s ../good volume/certs
            chown 900 volume""")

        for directory in "linked", "replaceable", "volume/certs":
            self.assertRegex(self.refusal(directory), "cannot read .*/private.key")
        self.assertEqual(self.in_container("ls /dev/shm").stdout, "")

    def test_files_that_user_900_cannot_reach_prevent_the_start(self):
        self.create_certificate("good", "DNS:storage")  # Only root can read its key.
        self.in_container("""
            cp -a good closed
            chmod 700 closed
            mkdir volume
            ln -s ../closed volume/closed
            chown 900 volume""")

        # Root does not follow a link that user 900 can change.
        self.assertIn("cannot look", self.refusal("volume/closed"))

        # If the container starts as user 900, nobody can copy the key.
        self.assertIn("cannot read", self.refusal("good", prefix="unprivileged"))
        self.assertIn("cannot look", self.refusal("closed", prefix="unprivileged"))

    def test_each_fault_of_the_files_has_its_own_message(self):
        self.create_certificate("good", "DNS:storage")
        self.create_certificate("other", "DNS:elsewhere,DNS:*.test.example")
        self.in_container("""
            cp -a good keyless
            rm keyless/private.key

            cp -a good garbled
            echo text >garbled/public.crt

            # Docker creates directories in place of files that are missing on the host.
            mkdir -p unmounted/public.crt unmounted/private.key

            mkdir expired
            cp good/private.key expired
            openssl x509 -in good/public.crt -key good/private.key -days 0 -out expired/public.crt

            mkdir encrypted
            cp good/public.crt encrypted
            openssl pkey -in good/private.key -aes256 -passout pass:word -out encrypted/private.key

            cp -a good mismatched
            cp other/private.key mismatched""")

        self.assertIn("no private.key", self.refusal("keyless"))
        self.assertIn("not a certificate", self.refusal("garbled"))
        self.assertIn("not a regular file", self.refusal("unmounted"))
        self.assertIn("has expired", self.refusal("expired"))
        self.assertIn("is encrypted", self.refusal("encrypted"))
        self.assertIn("does not match", self.refusal("mismatched"))

    def test_one_name_of_the_certificate_must_lead_to_the_container(self):
        self.create_certificate("foreign", "DNS:elsewhere,DNS:*.test.example")
        self.assertIn("extra_hosts", self.refusal("foreign"))

        self.in_container("echo 127.0.0.1 s3.test.example >>hosts")
        self.restart_and_check("-S foreign", "https://s3.test.example", trust="--cacert foreign/public.crt")
