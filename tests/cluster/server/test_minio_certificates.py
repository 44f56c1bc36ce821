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
# There is no DNS. `elsewhere` has an address that is not the container's.
CONTAINER = """set -e
ip link set lo up; ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up
ip address add 192.0.2.2/24 dev eth0
printf '127.0.0.1 localhost\n192.0.2.2 storage\n192.0.2.3 elsewhere\n' >hosts; mount --bind hosts /etc/hosts
echo 'hosts: files' >nsswitch; mount --bind nsswitch /etc/nsswitch.conf
mount -t tmpfs -o mode=711 none /root; mount -t tmpfs none /dev/shm
echo ready; exec cat"""


@unittest.skipUnless(os.geteuid() == 0, "needs root for namespaces, and to switch to user 900")
class CertificateTest(unittest.TestCase):
    def setUp(self):
        # User 900 cannot enter the runner's temporary directory.
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))).resolve()
        self.addCleanup(os.umask, os.umask(0o022))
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

    def certify(self, directory, names, options=""):
        """Creates public.crt and private.key in the directory. It is self-signed unless `options` name a
        CA."""
        self.in_container(
            f"mkdir -p {directory}; {NEW_KEY} -subj /O=test -addext subjectAltName={names} {options} "
            f"-out {directory}/public.crt -keyout {directory}/private.key")

    def stop(self):
        if self.server:
            self.server.terminate()
            self.server.wait(120 * patience())

    def serve(self, options, url, trust=""):
        """Restarts the store, and checks all that a service needs. `trust` has options for curl."""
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
        self.serve("", "http://localhost")

        # This certificate is self-signed, and only root can enter its directory.
        self.certify("/root/.minio/certs", "DNS:elsewhere,DNS:storage")
        self.serve("", "https://storage", "--cacert /root/.minio/certs/public.crt")

        # The store is not given the CA of this one.
        self.in_container(f"{NEW_KEY} -subj /CN=ca -out ca.crt -keyout ca.key")
        self.certify("config", "DNS:storage", "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE")
        self.serve("--config-dir config", "https://storage", "--cacert ca.crt")
        # Both starts have copied a key. With -s, grep ignores temporary files that vanish meanwhile.
        copies = self.in_container("grep -rls 'PRIVATE KEY' data log /dev/shm | xargs stat -c '%a %u %m'")
        # Only one copy exists. It is private, belongs to user 900, and is in memory.
        self.assertEqual(copies.stdout, "600 900 /dev/shm\n")

        # --certs-dir overrides -C, and a key that user 900 can read is used in place.
        self.certify("local", "DNS:localhost")
        self.in_container("chown 900 local/private.key")
        self.serve("-C config --certs-dir=local", "https://localhost", "--cacert local/public.crt")
        self.assertIn(f"--tls-key={self.dir}/local/private.key", (self.dir / "log").read_text())

        self.serve("-S absent", "http://localhost")
        self.assertRegex((self.dir / "log").read_text(), "warning: .*absent/public.crt, so .* plain HTTP")

    def test_only_the_image_minio_looks_for_certificates_unasked(self):
        # larder does nothing here. The entry point prints the command line that it would run.
        (self.dir / "lib/programs/larder").write_text("#!/bin/sh\n")
        self.certify("certs", "DNS:localhost")
        self.in_container("mkdir -p /root/.minio; cp -a certs /root/.minio; chmod 700 /root")
        self.assertIn("server --tls ", self.in_container("minio server data").stderr)
        self.assertIn("plain HTTP",
                      self.in_container("rm /root/.minio/certs/public.crt; minio server data").stderr)

        # Without preparation.sh, this is the ordinary image. It needs an option.
        self.in_container("rm lib/preparation.sh; chown -R 900 certs; mount --bind certs /root/.minio/certs")
        for mode in 700, 755:
            self.assertRegex(self.in_container(f"chmod {mode} /root; unprivileged minio server data").stderr,
                             "(?s)certs are ignored.*server --no-tls --relay ")
        for option in "--certs-dir", "--config-dir":
            output = self.in_container(f"unprivileged minio server data {option} /root/.minio/certs").output
            self.assertIn("server --tls --tls-cert=/root/.minio/certs/public.crt ", output)
            self.assertNotIn("ignored", output)

    def test_a_certificate_that_cannot_be_used_prevents_the_start(self):
        self.certify("good", "DNS:storage")
        self.certify("foreign", "DNS:elsewhere,DNS:*.test.example")
        self.in_container("""
            for name in keyless garbled mismatched linked replaceable; do cp -a good $name; done
            mkdir -p unmounted/{public.crt,private.key} encrypted expired
            cp good/public.crt encrypted; cp good/private.key expired
            openssl pkey -in good/private.key -aes256 -passout pass:word -out encrypted/private.key
            openssl x509 -in good/public.crt -key good/private.key -days 0 -out expired/public.crt
            rm keyless/private.key; echo text >garbled/public.crt; cp foreign/private.key mismatched
            ln -sf ../good/private.key linked; chown 900 replaceable
            mkdir volume; ln -s ../good volume/certs; chown 900 volume
            cp -a good closed; chmod 700 closed; ln -s ../closed volume/closed""")

        # Root does not copy a key that user 900 could have replaced.
        for name in "linked", "replaceable", "volume/certs":
            self.assertRegex(self.in_container(f"minio server data -S {name}", exit_status=2).stderr,
                             "cannot read .*/private.key")
        self.assertEqual(self.in_container("ls /dev/shm").stdout, "")

        # Every other fault has its own message.
        for name, message in (("volume/closed", "cannot look"), ("keyless", "no private.key"),
                              ("garbled", "not a certificate"), ("foreign", "extra_hosts"),
                              ("unmounted", "not a regular file"), ("expired", "has expired"),
                              ("encrypted", "is encrypted")):
            self.assertIn(message, self.in_container(f"minio server data -S {name}", exit_status=2).stderr)
        for name, message in ("good", "cannot read"), ("closed", "cannot look"):
            self.assertIn(message, self.in_container(f"unprivileged minio server data -S {name}",
                                                     exit_status=2).stderr)
        self.assertIn("does not match",
                      self.in_container("minio server data -S mismatched", exit_status=2).stderr)

        # The foreign certificate works once one of its names leads to the container.
        self.in_container("echo 127.0.0.1 s3.test.example >>hosts")
        self.serve("-S foreign", "https://s3.test.example", "--cacert foreign/public.crt")
