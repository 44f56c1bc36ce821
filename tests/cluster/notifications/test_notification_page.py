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
    def test_the_webhook_gets_the_event_that_the_page_shows(self):
        # The port, and the target's name, path and token below, are those in the page's commands.
        receiver = Receiver(self, port=8080)
        machine = self.machine()
        server_commands, bucket_commands = procedures.steps(PAGE, "Set up a webhook")

        # The first step ends with a setting for the package's service. The test gives it as an option.
        self.assertEqual(server_commands[-1], "larder config set webhooks /etc/larder/webhooks")
        run_script(machine.top, *server_commands[:-1])
        machine.start("--webhooks", "webhooks", "data")

        # The second step makes the bucket send its events to the webhook.
        run_script(machine.top, *bucket_commands)
        run_script(machine.top, "echo meow | larder put photos/cat.jpg")

        status = run_script(machine.top, "larder status | grep -A 1 WEBHOOK")
        self.assertRegex(status, r"^WEBHOOK +BACKLOG +OLDEST +DELIVERED +DROPPED\nthumbs ")

        (event,) = receiver.wait(count=1)
        self.assertEqual(event.name, "ObjectCreated:Put")
        self.assertEqual(event.key, "/photos/cat.jpg")
        self.assertEqual(event.object["size"], len("meow\n"))
        self.assertEqual(event.path, "/hooks/s3")
        self.assertEqual(event.headers["authorization"], "Bearer s3cr3t")

        # The object matches the page's sample, except for the sequencer, which depends on the index.
        page = pathlib.Path(ROOT, PAGE).read_text()
        sample = json.loads(re.search(r"```json\n(.*?)```", page, re.DOTALL)[1])
        sample_object = sample["Records"][0]["s3"]["object"]
        self.assertEqual(event.object, {**sample_object, "sequencer": event.object["sequencer"]})
