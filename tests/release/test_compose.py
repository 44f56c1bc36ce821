"""The image `minio` in LARDER_MINIO_IMAGE, or else in build/release-tier, in place of MinIO's image.

`docker` is podman here. The last lines of this file add a test for each entry of SERVICES, which are the
shapes that MinIO's service has in applications' Compose files. KEY sets the access key "app" with the secret
key "change-me", and SERVER is MinIO's usual command. larder runs as user 900.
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
RUN = "docker run -d --name larder --network none"


def setUpModule():
    test_image.load(IMAGE, "larder:minio")


class ComposeTest(test_image.StoreTest):
    def inside(self, script):
        return "docker exec larder sh -ec " + shlex.quote(script)

    def await_health(self, check):
        def is_healthy():
            if self.succeeds(self.inside(check)):
                return True
            self.assertEqual(self.shell("docker inspect -f '{{.State.Running}}' larder"), "true\n")
        wait_for("the health check passes", is_healthy, every=0.5)

    def assert_unprivileged(self):
        """Checks every process of larder's programs, as the kernel of the host sees it."""
        listed = self.shell("docker top larder hpid comm").splitlines()[1:]
        pids = [line.split()[0] for line in listed if line.split()[1].startswith("larder")]
        self.assertGreaterEqual(len(pids), 3, listed)
        for pid in pids:
            self.assertRegex(pathlib.Path(f"/proc/{pid}/status").read_text(),
                             r"(?s)\nUid:(\t[1-9]\d*){4}\nGid:(\t[1-9]\d*){4}\n.*\nCapPrm:\t0+\n")

    def run_scripts(self, service, must_fail):
        """Runs the service's setup commands, in its container (`inside`) and in a second container (`init`).
        With `must_fail`, they must fail because their bucket already exists."""
        init = "docker run --rm --network container:larder --entrypoint sh larder:minio -ec "
        for command in filter(None, (service.inside and self.inside(service.inside),
                                     service.init and init + shlex.quote(service.init))):
            done = self.run_script(command, exit_status=FAILURE if must_fail else 0)
            self.assertEqual("already own" in done.stderr, must_fail, done)

    def await_start(self, service, count):
        """Waits for the line that test suites wait for, and for any script that starts the server."""
        def has_started():
            self.assertEqual(self.shell("docker inspect -f '{{.State.Running}}' larder"), "true\n")
            log = self.shell("docker logs larder")
            return len(re.findall(r"(?m)^API: http://localhost:\d+$", log)) == count
        wait_for("the log has the line 'API:'", has_started, every=0.2)
        self.shell(self.inside(f"curl -fsS http://localhost:{service.port}/minio/health/ready"))
        if "mc " in service.script:
            self.await_health("test -e /tmp/done; rm /tmp/done")
        self.await_health(service.check)

    def try_service(self, service):
        """Starts and restarts the service. Each time, it must become healthy, and have the expected
        buckets."""
        script = re.sub("; wait$", "; touch /tmp/done; wait", service.script)
        command = shlex.join(["-c", script]) if script else service.command
        entry_point = "--entrypoint /bin/sh" if script else ""
        url = f"http://localhost:{service.port}"
        signed = f"curl -fsS {test_image.SIGNED} -u app:change-me"
        names = f"$({signed} {url}/ | grep -oP '(?<=<Name>)[^<]*' | xargs)"
        self.shell(f"""umask 022; mkdir data; {service.host}
            {RUN} {service.options} {entry_point} larder:minio {command}""")
        for start in 1, 2:
            if start == 2:
                self.shell("docker restart --time 2 larder")
            self.await_start(service, start)
            self.run_scripts(service, service.once and start == 2)
            self.shell(self.inside(f'test "{names}" = "{service.buckets}"'))
            self.assert_unprivileged()
            if not service.public:
                continue

            # Anyone can read the public object. The owner then removes the bucket's policy, and the second
            # start opens the bucket again, unless the service has `stays_closed`.
            if start == 1:
                self.shell(self.inside(f"{signed} -X PUT -d hello {url}/{service.public}"))
            is_open = self.succeeds(self.inside(f"curl -fsS {url}/{service.public}"))
            self.assertEqual(is_open, start == 1 or not service.stays_closed)
            self.shell(self.inside(f"{signed} -X DELETE {url}/{service.public.split('/')[0]}?policy="))

    def test_the_service_in_the_manual(self):
        self.check_the_compose_service()

    def test_docker_exec_drops_the_privileges(self):
        self.shell(f"mkdir -m 700 data; mkdir -m 1777 out; {RUN} {KEY} -v ./data:/data -v ./out:/out "
                   f"larder:minio {SERVER}")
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
        self.assertEqual(set(self.shell("find data out/* -printf '%U:%G\\n'").split()), {"900:900"})
        self.assertEqual(set(self.shell(self.inside(
            "realpath /usr/bin/larder*")).split()), {"/usr/lib/larder/unprivileged"})

        self.stop()

    def test_data_and_links_keep_their_owner(self):
        self.shell("umask 022; mkdir -p old/.minio.sys/tmp old/photos linked target\n"
                   "ln -s /target linked/data")
        # The start is refused for MinIO's data, for a link to root's directory, and without capabilities.
        for options, directory, message in (
                ("-v ./old:/data", "/data", "'larder import'"),
                ("-v ./linked:/data -v ./target:/target", "/data/data", "chown.*900"),
                ("-v ./target:/data --cap-drop ALL", "/data", "never runs as root")):
            done = self.run_script(f"docker run --rm --network none {KEY} {options} "
                                   f"larder:minio server {directory}", exit_status=FAILURE)
            self.assertRegex(done.stderr, message)
        self.assertEqual(self.shell("find old linked target ! -user 0"), "")


for name, shape in SERVICES.items():
    setattr(ComposeTest, "test_service_" + name, lambda self, shape=shape: self.try_service(shape))
