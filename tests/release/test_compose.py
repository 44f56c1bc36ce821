"""The image `minio` in LARDER_MINIO_IMAGE, or else in build/release-tier, in place of MinIO's image.

`docker` is podman here. The last lines of this file add a test for each entry of SERVICES, which are the
shapes that MinIO's service has in applications' Compose files. KEY sets the access key "app" with the
secret key "change-me", and SERVER is MinIO's usual command. larder runs as user 900.
"""
import os
import pathlib
import re
import shlex

import test_image
from command_runner import FAILURE
from compose_services import KEY, SERVER, SERVICES
from harness import ROOT
from waiting import wait_for

IMAGE = os.path.abspath(os.environ.get("LARDER_MINIO_IMAGE")
                        or os.path.join(ROOT, "build/release-tier/image-minio.tar"))
SIGNED_CURL = f"curl -fsS {test_image.SIGNED} -u app:change-me"
RUN = "docker run -d --name larder --network none"


def setUpModule():
    test_image.load(IMAGE, "larder:minio")


class ComposeTest(test_image.StoreTest):
    def in_container(self, script):
        """Returns the command that would run a script in the store's container."""
        return "docker exec larder sh -ec " + shlex.quote(script)

    def await_health(self, check):
        def is_healthy():
            if self.succeeds(self.in_container(check)):
                return True
            self.assertEqual(self.shell("docker inspect -f '{{.State.Running}}' larder"), "true\n")
        wait_for("the health check passes", is_healthy, every=0.5)

    def assert_unprivileged(self):
        """Checks every process of larder's programs, as the kernel of the host sees it."""
        listed = self.shell("docker top larder hpid comm").splitlines()[1:]
        pids = [line.split()[0] for line in listed if line.split()[1].startswith("larder")]
        self.assertGreaterEqual(len(pids), 3, listed)
        for pid in pids:
            status = pathlib.Path(f"/proc/{pid}/status").read_text()
            # None of the four user IDs and the four group IDs is 0, and no capability is permitted.
            self.assertRegex(status, r"\nUid:(\t[1-9]\d*){4}\n")
            self.assertRegex(status, r"\nGid:(\t[1-9]\d*){4}\n")
            self.assertRegex(status, r"\nCapPrm:\t0+\n")

    def run_scripts(self, service, must_fail):
        """Runs the service's setup commands, in its container (`inside`) and in a second container (`init`).
        With `must_fail`, they must fail because their bucket already exists."""
        commands = []
        if service.inside:
            commands.append(self.in_container(service.inside))
        if service.init:
            commands.append("docker run --rm --network container:larder --entrypoint sh larder:minio -ec "
                            + shlex.quote(service.init))

        for command in commands:
            done = self.run_script(command, exit_status=FAILURE if must_fail else 0)
            self.assertEqual("already own" in done.stderr, must_fail, done)

    def await_start(self, service, count):
        """Waits for the line that test suites wait for, and for any script that starts the server."""
        def has_started():
            self.assertEqual(self.shell("docker inspect -f '{{.State.Running}}' larder"), "true\n")
            log = self.shell("docker logs larder")
            return len(re.findall(r"(?m)^API: http://localhost:\d+$", log)) == count
        wait_for("the log has the line 'API:'", has_started, every=0.2)
        self.shell(self.in_container(f"curl -fsS http://localhost:{service.port}/minio/health/ready"))
        if "mc " in service.script:
            self.await_health("test -e /tmp/done; rm /tmp/done")
        self.await_health(service.check)

    def start_service(self, service):
        entry_point = ""
        command = service.command
        if service.script:
            # A script that ends with `wait` leaves a file, which tells await_start() that its setup is done.
            script = re.sub("; wait$", "; touch /tmp/done; wait", service.script)
            entry_point = "--entrypoint /bin/sh"
            command = shlex.join(["-c", script])

        self.shell(f"""
            umask 022
            mkdir data
            {service.host}
            {RUN} {service.options} {entry_point} larder:minio {command}""")

    def assert_has_its_buckets(self, service):
        names = f"$({SIGNED_CURL} {service.url}/ | grep -oP '(?<=<Name>)[^<]*' | xargs)"
        self.shell(self.in_container(f'test "{names}" = "{service.buckets}"'))

    def anyone_can_read_the_public_key(self, service):
        return self.succeeds(self.in_container(f"curl -fsS {service.url}/{service.public}"))

    def remove_the_public_policy(self, service):
        bucket = service.public.split("/")[0]
        self.shell(self.in_container(f"{SIGNED_CURL} -X DELETE {service.url}/{bucket}?policy="))

    def try_service(self, service):
        """Starts and restarts the service. Each time, it must become healthy, and have the expected
        buckets."""
        self.start_service(service)
        self.await_start(service, count=1)
        self.run_scripts(service, must_fail=False)
        self.assert_has_its_buckets(service)
        self.assert_unprivileged()

        # Anyone can read the public object, until the owner removes the bucket's policy.
        if service.public:
            self.shell(self.in_container(f"{SIGNED_CURL} -X PUT -d hello {service.url}/{service.public}"))
            self.assertTrue(self.anyone_can_read_the_public_key(service))
            self.remove_the_public_policy(service)

        self.shell("docker restart --time 2 larder")
        self.await_start(service, count=2)
        self.run_scripts(service, must_fail=service.once)
        self.assert_has_its_buckets(service)
        self.assert_unprivileged()

        # The second start opens the bucket again, unless the service has `stays_closed`.
        if service.public:
            self.assertEqual(self.anyone_can_read_the_public_key(service), not service.stays_closed)
            self.remove_the_public_policy(service)

    def test_the_service_in_the_manual(self):
        self.check_the_compose_service()

    def test_docker_exec_drops_the_privileges(self):
        self.shell(f"""
            mkdir -m 700 data
            mkdir -m 1777 out
            {RUN} {KEY} -v ./data:/data -v ./out:/out larder:minio {SERVER}""")
        self.await_health("mc ready local")

        # An S3 port near 3000 moves the other ports of the second store out of the way.
        self.shell("""echo hello | docker exec -i larder larder put greeting
            docker exec larder /usr/bin/larder get greeting /out/file
            docker exec larder mc -C /out/mc alias set s3 http://localhost:9000 app change-me
            docker exec -d larder minio server /out/second --address :3050 --console-address :9002""")
        self.await_health("curl -f localhost:3050/minio/health/ready")

        # None of larder's processes runs as root, and every file belongs to user 900.
        self.assert_unprivileged()
        self.await_store()
        self.assertIn("| larder --store /data put", self.shell("docker logs larder 2>&1"))
        owners = self.shell("find data out/* -printf '%U:%G\\n'").split()
        self.assertEqual(set(owners), {"900:900"})

        # Every program of larder is a link to the wrapper that drops the privileges.
        programs = self.shell(self.in_container("realpath /usr/bin/larder*")).split()
        self.assertEqual(set(programs), {"/usr/lib/larder/unprivileged"})

        self.stop()

    def assert_start_refused(self, options, directory, message):
        done = self.run_script(f"docker run --rm --network none {KEY} {options} "
                               f"larder:minio server {directory}", exit_status=FAILURE)
        self.assertRegex(done.stderr, message)

    def test_data_and_links_keep_their_owner(self):
        self.shell("""
            umask 022
            mkdir -p old/.minio.sys/tmp old/photos linked target
            ln -s /target linked/data""")

        with self.subTest("MinIO's data"):
            self.assert_start_refused("-v ./old:/data", directory="/data", message="'larder import'")
        with self.subTest("a link to a directory of root"):
            self.assert_start_refused("-v ./linked:/data -v ./target:/target", directory="/data/data",
                                      message="chown.*900")
        with self.subTest("no capabilities"):
            self.assert_start_refused("-v ./target:/data --cap-drop ALL", directory="/data",
                                      message="never runs as root")

        # Every file still belongs to root.
        self.assertEqual(self.shell("find old linked target ! -user 0"), "")


for name, shape in SERVICES.items():
    setattr(ComposeTest, "test_service_" + name, lambda self, shape=shape: self.try_service(shape))
