"""The image in LARDER_IMAGE, or else in build/release-tier/image.tar, used as the manual says.

`docker` is podman here, and shell() fails if any command of its script fails. larder runs as user 900.
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import tempfile
import unittest

import procedures
from command_runner import ANY, FAILURE, run_command
from containers import ContainerTest
from harness import ROOT
from waiting import wait_for

IMAGE = os.path.abspath(os.environ.get("LARDER_IMAGE") or os.path.join(ROOT, "build/release-tier/image.tar"))
VERSION = run_command(os.path.join(ROOT, "tools/package/version.sh")).stdout.strip()
PAGE = "tools/manual/larder-containers.7.md"
SIGNED = "--aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"


def load(archive, name):
    """Moves this process into a private network and podman storage, in which the manual's names and ports
    are free, and loads the image there under `name`."""
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET)
    storage = tempfile.mkdtemp()
    unittest.addModuleCleanup(shutil.rmtree, storage)
    run_command("sh", "-ec", """
        mount --make-rprivate /
        ip link set lo up
        mkdir -p /var/lib/containers /var/lib/cni
        mount --bind "$0" /var/lib/containers
        for directory in /run /dev/shm /var/lib/cni; do mount -t tmpfs none $directory; done
        podman load --quiet --input "$1" >/dev/null
        podman tag "$(podman images --quiet)" "$2"
        """, storage, archive, name)
    unittest.addModuleCleanup(run_command, "umount", "--lazy", "/var/lib/containers", exit_status=ANY)


def setUpModule():
    load(IMAGE, "larder")


class StoreTest(ContainerTest):
    """Its tests name their container `larder`."""

    def setUp(self):
        super().setUp()
        self.addCleanup(self.shell, "podman rm --all --force --time 0; podman volume rm --all")
        self.addCleanup(self.show, "podman logs larder")

    def await_store(self):
        def is_running():
            is_alive = self.shell("docker inspect -f '{{.State.Running}}' larder") == "true\n"
            log = self.shell("docker logs larder 2>&1")
            self.assertTrue(is_alive, log)
            return "Try it" in log  # The banner of a started store has these words.
        wait_for("the store runs", is_running, every=0.2)

    def stop(self):
        self.shell("docker stop larder")
        self.assertEqual(self.shell("docker inspect -f '{{.State.ExitCode}}' larder"), "0\n")
        self.shell("docker rm larder")

    def s3(self, user, *args):
        """Sends a signed request with curl. `user` is an access key and its secret key, with a colon."""
        return self.shell(f"curl -fsS {SIGNED} " + shlex.join(["-u", user, *args]))

    def check_the_compose_service(self, image=None):
        """Runs the manual's Compose service with `docker run`. A second container, with another host name,
        must find the first one's object."""
        page = pathlib.Path(ROOT, PAGE).read_text()
        text = re.search(r"(?s)## Replace MinIO in a Compose file.*?```yaml\n(.*?)```", page)[1]
        service = dict(re.findall(r"(?m)^ *(\w+): (.*?)(?: +#.*)?$", text))
        # The settings with names in capitals are the service's environment variables.
        options = [*(f"--env={name}={value}" for name, value in service.items() if name.isupper()),
                   *(f"--publish=127.0.0.1:{ports}" for ports in json.loads(service["ports"])),
                   *(f"--volume={volume}" for volume in json.loads(service["volumes"]))]
        check = "docker exec larder " + shlex.join(json.loads(service["test"])[1:])
        user = "{MINIO_ROOT_USER}:{MINIO_ROOT_PASSWORD}".format(**service)
        url = "http://127.0.0.1:9000/photos"

        for host in "first", "second":
            self.shell(f"docker run -d --name larder --hostname {host} {shlex.join(options)} "
                       f"{image or service['image']} {service['command']}")
            wait_for("the health check passes", lambda: self.succeeds(check))
            self.await_store()

            # Each container stores an object, and a page of any origin can read the first one's.
            if host == "first":
                self.s3(user, "-X", "PUT", url)
            self.s3(user, "-X", "PUT", "-d", host, f"{url}/{host}")
            self.assertRegex(self.s3(user, "-i", "-H", "Origin: https://app.example", url + "/first"),
                             r"(?s)Access-Control-Allow-Origin: https://app.example\r\n.*\nfirst$")

            # Anonymous reads are refused, the console accepts any host name, and nothing is amiss.
            self.assertFalse(self.succeeds(f"curl -f {url}/first"))
            self.assertIn("<html", self.shell("curl -fsSL -H 'Host: nas:9001' http://127.0.0.1:9001/"))
            self.assertRegex(self.shell("docker exec larder larder status"), "^ready\n")
            self.assertNotRegex(self.shell("docker logs larder 2>&1"), "ignored|warning")
            self.stop()


class BackupTest(StoreTest):
    """The container has a read-only root, and a volume for the backup."""

    def start(self):
        self.shell("""docker run -d --name larder --hostname larder --read-only --tmpfs /tmp --cap-drop ALL \
            -v larder:/var/lib/larder -v backup:/backup \
            -e LARDER_ROOT_USER=app -e LARDER_ROOT_PASSWORD=long-enough-to-encrypt-keys larder""")
        self.await_store()

    def larder(self, words, **options):
        return self.run_script(f"docker exec larder larder {words} </dev/null", **options).output

    def run_from_manual(self, line, more=""):
        return self.larder(re.sub(r"^docker compose exec larder +larder ", "", line) + more)

    def test_the_procedure_in_the_manual(self):
        (set_up,), (restore, take_over) = procedures.steps(PAGE, "Back up and restore")
        self.start()
        self.larder("put photos/version /etc/debian_version")
        content = self.larder("get photos/version")
        self.larder("key add reader --bucket photos")

        for lost in "/export/copy", "/tmp/copy":
            self.assertIn("not on a volume", self.larder(f"offsite setup {lost}", exit_status=FAILURE))
        self.assertIn("1 object copied", self.run_from_manual(set_up))

        # The job of a new container makes the night that a repeated setup asks for.
        self.stop()
        self.start()
        self.assertRegex(self.larder("offsite status"), r"(?s)Log: .*\[offsite\].*Result: +complete")
        self.run_from_manual(set_up)
        self.assertEqual(self.shell("docker logs larder 2>&1").count("The copy is complete"), 1)

        # The store's volume is lost.
        self.stop()
        self.shell("docker volume rm larder")
        self.start()
        self.run_from_manual(restore, " --yes")
        self.assertEqual(self.larder("get photos/version"), content)
        self.assertIn("reader", self.larder("key list"))
        self.run_from_manual(take_over)
        self.assertNotRegex(self.larder("offsite status"), "systemctl|journalctl")

    def test_rclone_encrypts_and_restores_a_copy(self):
        self.start()
        self.larder("put photos/version /etc/debian_version")
        self.shell("docker exec larder sh -c 'umask 077; openssl rand -hex 20 >/tmp/passphrase'")
        self.larder("offsite setup /backup --nightly --passphrase-file /tmp/passphrase")

        self.larder("offsite restore --to /tmp/restored")
        self.shell("docker exec larder cmp /tmp/restored/photos/version /etc/debian_version")


class SecretsTest(StoreTest):
    """The containers have a read-only root, and only one volume."""

    def check_restarts(self, prefix, command, url):
        def run(password, *options):
            return (f"docker run --name larder --hostname larder --read-only --cap-drop ALL "
                    f"-v larder:/var/lib/larder -e {prefix}_ROOT_USER=app "
                    f"-e {prefix}_ROOT_PASSWORD={password} {shlex.join(options)} larder {command}")

        def start(password, *options):
            self.shell(run(password, "-d", *options))
            self.await_store()

        def request(password, words):
            return self.shell(f"docker exec larder curl -fsSk {SIGNED} -u app:{password} {words}")

        def check_and_stop(password):
            self.assertRegex(request(password, f"-i {url}/safe/note"), r"(?s)encryption: AES256.*hush-hush$")
            self.stop()

        first, changed = "the-first-root-password", "the-changed-root-password"
        start(first)
        request(first, f"-X PUT {url}/safe")
        request(first, f"-X PUT -H 'x-amz-server-side-encryption: AES256' -d hush-hush {url}/safe/note")
        check_and_stop(first)

        search = f"grep -rlE 'hush-hush|{first}|PRIVATE KEY' /var/lib/larder"
        self.run_script(f"docker run --rm --network none -v larder:/var/lib/larder larder {search}",
                        exit_status=1)

        # A changed variable needs the former password once.
        refusal = self.run_script(run(changed, "--rm"), exit_status=2)
        self.assertIn("start once with the former one in LARDER_FORMER_ROOT_PASSWORD", refusal.output)
        start(changed, "-e", "LARDER_FORMER_ROOT_PASSWORD=" + first)

        # After a rotation, both the outdated variable and the new password start the store.
        rotation = "docker exec larder larder key add app --rotate --json"
        rotated = json.loads(self.shell(rotation))["secret_key"]
        self.stop()
        for password in changed, rotated:
            start(password)
            check_and_stop(rotated)

    def test_the_default_command_encrypts_and_never_locks_itself_out(self):
        self.check_restarts("LARDER", "", "https://localhost:9000")

    def test_minios_command_does_so_too(self):
        self.check_restarts("MINIO", "server /var/lib/larder/store", "http://localhost:9000")


class ImageTest(StoreTest):
    def test_kubernetes_can_tell_that_it_does_not_run_as_root(self):
        self.assertEqual(self.shell("docker image inspect -f '{{.Config.User}}' larder"), "900:900\n")

    def test_the_versions_agree(self):
        labels = json.loads(self.shell("docker image inspect -f '{{json .Labels}}' larder"))
        label = labels["org.opencontainers.image.version"]
        said = self.shell("""docker run --rm --network none larder sh -ec '
            dpkg-query -W larder
            larder --version
            larder-master --version
            larder-volume --version
            etcd --version
            test -s /etc/ssl/certs/ca-certificates.crt'""")

        # Each of the first four lines has a name and a version.
        package, tool, master, volume = [line.split()[1] for line in said.splitlines()[:4]]
        self.assertEqual(package, label)
        self.assertEqual(tool, VERSION)
        self.assertEqual(master, VERSION)
        self.assertEqual(volume, VERSION)

        # The package's version has a suffix if it was built from a Git checkout.
        suffix = r"\+\d+\.\d+" if os.path.exists(os.path.join(ROOT, ".git")) else ""
        self.assertRegex(label, f"^{re.escape(VERSION)}{suffix}$")

    def test_mc_is_minios_and_keeps_its_licence(self):
        labels = json.loads(self.shell("docker image inspect -f '{{json .Labels}}' larder"))
        self.assertIn("AGPL-3.0", labels["org.opencontainers.image.licenses"])
        said = self.shell("""docker run --rm --network none --read-only larder sh -ec '
            mc --version
            mc alias list
            cat /usr/share/doc/minio-client/copyright'""")
        self.assertRegex(said, "(?s)License GNU AGPLv3.*GNU AFFERO GENERAL PUBLIC LICENSE")
        self.assertEqual(re.findall(r"URL +: (.*)", said), ["http://localhost:9000"])

    def test_it_has_the_library_that_the_master_loads_for_single_sign_on(self):
        self.shell("docker run --rm --network none larder sh -ec 'ldd /usr/lib/*/libjose.so.0'")

    def test_the_pages_that_messages_cite_can_be_read(self):
        self.assertIn("Replace a disk", self.shell("docker run --rm --network none larder man larder-disks"))

    def test_the_procedure_in_the_manual(self):
        (build, choose_secret, run), *steps = procedures.steps(PAGE, "Run the image")
        # build-image.sh has run this command, with another tag and base image.
        self.assertEqual(" ".join(build.split()), "docker build -t larder -f tools/package/Containerfile "
                         "--build-arg VERSION=$(tools/package/version.sh --package) .")

        # The later steps store README.md, read it back, and show the status.
        readme = pathlib.Path(shutil.copy(os.path.join(ROOT, "README.md"), self.dir)).read_text()
        secret = self.shell(choose_secret + "; echo $secret").strip()
        self.shell(f"secret={secret}; {run}")
        self.await_store()
        said = self.shell("\n".join([f"secret={secret}", *(line for step in steps for line in step)]))
        self.assertIn(readme + "ready\n", said)

        state = self.shell("docker exec larder cat /proc/1/status /proc/1/mounts")
        # The store runs as user and group 900, without capabilities, and with a read-only root directory.
        for line in r"Uid:(\t900){4}$", r"Gid:(\t900){4}$", r"CapBnd:\t0+$", r"\S+ / \S+ ro,":
            self.assertRegex(state, "(?m)^" + line)

        # S3 and the console work through TLS, and anonymous reads are refused.
        client = f"app:{secret}", "--cacert", "ca.pem"
        self.s3(*client, "-X", "PUT", "https://localhost:9000/photos")
        self.s3(*client, "-T", "README.md", "https://localhost:9000/photos/readme")
        self.assertEqual(self.shell("curl -s --cacert ca.pem -o /dev/null -w '%{http_code}' "
                                    "https://localhost:9000/photos/readme"), "403")
        self.assertIn("<html", self.shell("curl -fsSL --cacert ca.pem https://localhost:3080/"))
        self.shell("docker exec larder larder verify --deep")
        self.assertIn(" readme\n", self.shell(f"""
            docker exec larder mc alias set store https://localhost:9000 app {secret}
            docker exec larder mc ls store/photos"""))

        # A new container finds the objects and the CA in the volume.
        self.stop()
        self.shell(f"secret={secret}; {run}")
        self.await_store()
        self.assertEqual(self.s3(*client, "https://localhost:9000/photos/readme"), readme)
        self.assertNotIn(secret, self.shell("docker logs larder 2>&1"))
        self.stop()

    def test_plain_http_with_the_secrets_of_a_minio_container(self):
        command = json.loads(self.shell("docker inspect -f '{{json .Config.Cmd}}' larder"))
        self.shell(f"""
            mkdir -m 755 secrets
            echo app >secrets/user
            echo change-me >secrets/password
            chmod 644 secrets/*
            docker run -d --name larder --read-only --cap-drop ALL --security-opt no-new-privileges \\
                -v "$PWD/secrets:/run/secrets:ro" -p 127.0.0.1:9000:9000 -e LARDER_BUCKETS=uploads \\
                -e MINIO_ROOT_USER_FILE=user -e MINIO_ROOT_PASSWORD_FILE=/run/secrets/password \\
                larder {shlex.join(command)} --no-tls""")
        self.await_store()
        self.assertFalse(self.succeeds("docker exec larder touch /tmp/file"))
        self.s3("app:change-me", "-X", "PUT", "-d", "hello", "http://127.0.0.1:9000/uploads/greeting")
        self.assertEqual(self.s3("app:change-me", "http://127.0.0.1:9000/uploads/greeting"), "hello")
        self.stop()

    def test_the_compose_service_that_replaces_minio(self):
        self.check_the_compose_service("larder")

    def test_minio_in_a_shell_with_four_volumes(self):
        # Unlike podman, Docker gives a new volume to root unless the image has its mount point.
        self.assertEqual(self.shell("docker run --rm --network none --image-volume ignore larder "
                                    "stat -c %u /data /data{1..4} /export"), "900\n" * 6)
        self.shell("""mkdir certs
            docker run -d --name larder --read-only --cap-drop ALL --entrypoint sh -p 127.0.0.1:9000:3001 \\
                -v d1:/data1 -v d2:/data2 -v d3:/data3 -v d4:/data4 -v "$PWD/certs:/root/.minio/certs" \\
                -e MINIO_ACCESS_KEY=app -e MINIO_SECRET_KEY=change-me \\
                larder -c 'exec minio server --address=:3001 /data{1...4}'""")
        self.await_store()
        self.assertRegex(self.shell("docker logs larder 2>&1"), "(?s)certs are ignored.*with 4 disks")
        self.s3("app:change-me", "-X", "PUT", "http://127.0.0.1:9000/photos")
        self.stop()

    def assert_start_refused(self, options, message):
        # As in MinIO's image, the relative path starts at the root.
        done = self.run_script(f"docker run --rm --network none {options} larder server data",
                               exit_status=FAILURE)
        self.assertRegex(done.stderr, message)

    def test_minios_command_says_why_it_cannot_start(self):
        self.shell("umask 022; mkdir -p old/.minio.sys empty")
        key = "-e MINIO_ROOT_USER=app -e MINIO_ROOT_PASSWORD=change-me"

        with self.subTest("no access key"):
            self.assert_start_refused(options="", message="no default password")
        with self.subTest("MinIO's data"):
            self.assert_start_refused(options=key + " -v ./old:/data", message="'larder import'")
        with self.subTest("MinIO's data, read-only"):
            self.assert_start_refused(options=key + " -v ./old:/data:ro", message="'larder import'")
        with self.subTest("a directory that belongs to root"):
            self.assert_start_refused(options=key + " -v ./empty:/data", message="chown.*900")

        # The refused starts have created nothing.
        self.assertEqual(self.shell("find old empty").split(), ["old", "old/.minio.sys", "empty"])
