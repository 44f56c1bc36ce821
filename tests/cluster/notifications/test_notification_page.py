"""The procedure in larder-notifications(7), run as written in a network of its own."""
import json
import os
import pathlib
import re

import procedures
from command_runner import run_command
from harness import BIN, ROOT
from namespaces import NetworkTest
from receivers import Receiver

PAGE = "tools/manual/larder-notifications.7.md"


def run_script(directory, *lines):
    """Runs the lines, with the directory in place of /etc/larder and the test's user as the service's."""
    script = "\n".join(lines).replace("/etc/larder", str(directory))
    script = script.replace("chown larder", f"chown {os.getuid()}")
    variables = {"LARDER_MASTER": "", "PATH": BIN + os.pathsep + os.environ["PATH"]}
    return run_command("bash", "-eo", "pipefail", "-c", script, variables=variables).stdout


class Page(NetworkTest):
    def test_set_up_a_webhook(self):
        # The port, and the target's name, path and token below, are those in the page's commands.
        receiver, machine = Receiver(self, port=8080), self.machine()
        (*configure, restart), subscribe = procedures.steps(PAGE, "Set up a webhook")
        self.assertEqual(restart, "systemctl restart larder-server")
        run_script(machine.top, *configure)
        machine.start("--config", "server.conf", "data")
        run_script(machine.top, *subscribe, "echo meow | larder put photos/cat.jpg")

        status = run_script(machine.top, "larder status | grep -A 1 WEBHOOK")
        self.assertRegex(status, r"^WEBHOOK +BACKLOG +OLDEST +DELIVERED +DROPPED\nthumbs ")

        (event,) = receiver.wait(1)
        self.assertEqual((event.name, event.key, event.object["size"]),
                         ("ObjectCreated:Put", "/photos/cat.jpg", len("meow\n")))
        self.assertEqual((event.path, event.headers["authorization"]), ("/hooks/s3", "Bearer s3cr3t"))

        # The event matches the page's sample.
        sample = re.search(r"```json\n(.*?)```", pathlib.Path(ROOT, PAGE).read_text(), re.S)[1]
        shown = json.loads(sample)["Records"][0]["s3"]["object"]
        self.assertEqual(event.object, {**shown, "sequencer": event.object["sequencer"]})
