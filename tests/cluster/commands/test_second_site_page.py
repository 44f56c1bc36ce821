"""The second site that serves reads, set up as larder-offsite(7) says."""
import os
import pathlib
import re
import shutil
import textwrap

from command_runner import run_command
from harness import BIN, ROOT, fetch
from supervised import ServerTest

PAGE = pathlib.Path(ROOT, "tools/manual/larder-offsite.7.md")


def run_on(machine, script):
    variables = {"LARDER_STORE": str(machine.home), "LARDER_MASTER": "",
                 "PATH": BIN + os.pathsep + os.environ["PATH"]}
    return run_command("bash", "-eo", "pipefail", "-c", script, variables=variables).stdout


class Page(ServerTest):
    def start_store(self):
        store = self.local_machine()
        store.env = ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=" + os.urandom(16).hex()]
        store.start("data")
        return store

    def test_the_second_site_follows_objects_and_policies(self):
        main, second = self.start_store(), self.start_store()
        section = PAGE.read_text().partition("## Serve reads at a second site")[2].partition("\n## ")[0]
        create_key, create_job = map(textwrap.dedent, re.findall(r"(?ms)^ *```sh\n(.*?)^ *```", section))

        def visit(key):
            """Reads at the second site without an access key. Returns the object, or the error's status."""
            response = fetch("GET", second.settings["s3"] + key)
            return response.body if response.status == 200 else response.status

        run_on(main, """
            larder bucket www --create --public on
            larder bucket docs --create --public on --versioning on
            for key in www/changed www/deleted docs/changed docs/deleted; do
                printf old | larder put $key
            done""")

        # The page's steps make the first copy. The machine's own folder stands for the system's folders.
        secret_key = re.search(r"Secret key: +(\S+)", run_on(main, create_key))[1]
        shutil.copy(main.settings["tls-ca"], second / "main-ca.pem")
        create_job = re.sub(r"/etc/cron\.hourly|/etc/larder|/run(?=/)", str(second.top), create_job)
        create_job = create_job.replace("=SECRET_KEY", "=" + secret_key)
        run_on(second, create_job.replace("https://store1:9000", main.settings["s3"]))
        self.assertEqual([visit("/www/deleted"), visit("/docs/deleted")], [b"old", b"old"])

        # The next run brings new, changed and deleted objects, with and without versioning.
        run_on(main, """
            for key in www/changed www/added docs/changed docs/added; do
                printf new | larder put $key
            done
            larder rm www/deleted docs/deleted""")
        run_on(second, str(second / "larder-import"))
        for bucket in "/www/", "/docs/":
            # A visitor may not list the bucket, and therefore gets 403 for a missing object.
            found = [visit(bucket + name) for name in ("changed", "added", "deleted")]
            self.assertEqual(found, [b"new", b"new", 403], bucket)

        # A bucket that was made private becomes private at the second site too.
        run_on(main, "larder bucket www --public off")
        run_on(second, str(second / "larder-import"))
        self.assertEqual(visit("/www/changed"), 403)

        # The second site's access key cannot change the main store.
        url = main.settings["s3"] + "/www/changed"
        deletion = run_command("curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", "DELETE", url,
                               "--cacert", main.settings["tls-ca"], "-u", "second-site:" + secret_key)
        self.assertEqual(deletion.stdout, "403")
