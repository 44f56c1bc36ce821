"""A disk's replacement and a takeover in containers of the image, which has no systemd.

The image is that of test_image.py. Named volumes share a file system, so a new disk needs --allow-shared.
"""
import test_image
from containers import ContainerTest
from waiting import wait_for

ROOT_KEY = "-e MINIO_ROOT_USER=owner -e MINIO_ROOT_PASSWORD=the-password-of-the-owner"
HOSTS = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]


def setUpModule():
    test_image.load(test_image.IMAGE, "larder")


class Emergencies(ContainerTest):
    def setUp(self):
        super().setUp()
        self.addCleanup(self.shell, "podman rm --all --force --time 0; podman volume rm --all")
        self.addCleanup(self.show, "for name in $(podman ps --all --quiet); do podman logs $name; done")

    def await_status(self, name, text):
        check = f"docker exec {name} larder status >status; grep '{text}' status"
        wait_for(f"the status in {name} says '{text}'", lambda: self.succeeds(check), every=1)

    def store_object(self, name):
        self.shell(f"docker exec {name} sh -ec 'echo hello | larder put greeting; larder repair --wait'")

    def test_each_disk_of_minios_command_is_replaced(self):
        def options(first, second):
            return f"--network host {ROOT_KEY} -v state:/var/lib/larder -v {first}:/data1 -v {second}:/data2"

        def start(*disks):
            self.shell("docker rm --force --ignore larder")
            self.shell(f"docker run -d --name larder {options(*disks)} larder server '/data{{1...2}}'")
            wait_for("the store runs", lambda: "Try it" in self.shell("docker logs larder 2>&1"), every=0.2)

        start("old1", "old2")
        self.store_object("larder")

        # The server runs without its second disk. A container in another network must not judge the store.
        start("old1", "new2")
        apart = options("old1", "new2").replace("--network host", "--network none")
        refusal = self.run_script(f"docker run --rm {apart} larder larder disk replace /data2", exit_status=1)
        self.assertIn("with 'docker exec'", refusal.stderr)
        self.assertIn("Done", self.shell("docker exec larder larder disk replace --allow-shared /data2"))

        # The server cannot start without its first disk, so a temporary container prepares the new disk.
        self.shell("docker stop larder")
        replace = "larder disk replace --allow-shared /data1"
        advice = self.run_script(f"docker run --rm {options('new1', 'new2')} larder {replace}", exit_status=1)
        self.assertIn("start 'larder server' as usual", advice.stdout)

        start("new1", "new2")
        self.assertIn("Done", self.shell(f"docker exec larder {replace}"))
        self.assertEqual(self.shell("docker exec larder larder get greeting"), "hello\n")
        self.shell("docker exec larder larder verify")

    def test_one_command_takes_over(self):
        self.shell("openssl rand -hex 32 >secret; chown 900 secret")
        for number, host in enumerate(HOSTS):
            self.shell(f"docker run -d --name store{number} --network host --hostname store{number} "
                       f"{ROOT_KEY} -v $PWD/secret:/secret:ro larder larder server --listen {host} "
                       f"--machines {','.join(HOSTS)} --secret /secret /data")
        self.await_status("store2", "^survives: any two machines")
        self.store_object("store2")
        self.shell("docker kill store0 store1")

        verdict = self.run_script("docker exec store2 larder take-over --yes")

        self.assertIn("Done: the store accepts writes", verdict.stdout)
        self.assertNotRegex(verdict.output, "systemctl|journalctl")
        self.assertEqual(self.shell("docker exec store2 larder get greeting"), "hello\n")
        self.shell("docker exec store2 sh -c 'echo again | larder put later'")
