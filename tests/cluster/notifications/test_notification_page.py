"""The procedure in larder-notifications(7), run as written in a network of its own."""
import shlex
from types import SimpleNamespace

import procedures
from namespaces import NetworkTest
from receivers import Receiver

SERVER = "larder server --webhooks webhooks data"


class Page(NetworkTest):
    def test_set_up_a_webhook(self):
        receiver, machine = Receiver(self, port=8080), self.machine()
        shell = SimpleNamespace(dir=machine.top, url="")  # The commands use the default address.
        status = procedures.run(shell, "tools/manual/larder-notifications.7.md", "Set up a webhook",
                                instead={SERVER: lambda: machine.start(*shlex.split(SERVER)[2:])})
        self.assertIn("thumbs", status)
        (event,) = receiver.wait(1)
        self.assertEqual((event.name, event.key, event.object["size"]),
                         ("ObjectCreated:Put", "/photos/cat.jpg", len("meow\n")))
        self.assertEqual((event.path, event.headers["authorization"]), ("/hooks/s3", "Bearer s3cr3t"))
