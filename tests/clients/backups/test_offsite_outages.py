"""Neither an outage at 03:00 nor the loss of a machine costs a backup, or hides a missed one.

`Host` is a machine that makes a copy, and has only a home directory. It reaches a store on another machine
with the output of `larder offsite token`.
"""
import base64
import json
import pathlib
import signal
import time
import types

from access import basic
from availability import await_status
from clocks import DAY, Clock
from command_runner import ANY
from console import Console
from copy_reader import current_objects
from failover import FailoverTest, status
from following import Follower
from harness import fetch
from offsite_drill import Host, needs_rclone, new_directory
from supervised import LARDER, ServerTest, objects
from timing import real_timeouts
from waiting import wait_for

MINUTE = 60
HOUR = 3600
ROOT_KEY = ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=for-this-test"]


def decode_token(token):
    """Returns the JSON text that follows the token's prefix."""
    _, _, encoded = token.partition(":")
    return base64.b64decode(encoded).decode()


def console_of(machine):
    """Returns a console that needs no sign-in."""
    store = types.SimpleNamespace(url=machine.url, path=lambda name: str(machine.root / name))
    return Console(store, "--secret", machine.settings["secret"], "--tls-ca", machine.settings["tls-ca"])


def zone_in_which_it_is(seconds_of_day):
    """Returns a value for TZ with which the real time is now this many seconds after midnight."""
    behind = (int(time.time()) - seconds_of_day) % DAY
    return time.strftime("TEST+%H:%M:%S", time.gmtime(behind))


def awaits_next_attempt(service):
    """Returns whether `larder offsite run` has no child, and has chosen the time of its next attempt."""
    pid = service.process.pid
    task = pathlib.Path(f"/proc/{pid}/task/{pid}")
    if (task / "children").read_text():
        return False
    return "State:\tS" in (task / "status").read_text()  # The process sleeps.


@needs_rclone
class Night(ServerTest):
    def await_attempt(self, service, text, count=1):
        service.wait(f"the log says '{text}'",
                     lambda: service.log().count(text) >= count and awaits_next_attempt(service))

    def test_an_outage_at_three_costs_no_backup(self):
        """The copy's clock stays within the 15 minutes that the store tolerates in a signature."""
        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        early_objects = self.fill(store, objects(2))
        target = new_directory(self)
        host = Host(self)
        host.env["LARDER_STORE"] = str(store.home)
        host.larder("offsite", "setup", target, "--nightly")

        # The time zone makes the real time 03:03, and each shift counts from the real time.
        clock = Clock(str(host.home / "clock"))
        clock.shift(-13 * MINUTE)  # It is 02:50.
        env = host.env | clock.environment() | {"TZ": zone_in_which_it_is(3 * HOUR + 3 * MINUTE)}
        service = Follower(self, [LARDER, "offsite", "run"], env, host.home / "stamp")
        self.await_attempt(service, "The copy is complete")

        # The attempt at 03:00 fails, because the store is down.
        late_objects = self.fill(store, {"/photos/late": b"late"})
        store.stop()
        clock.shift(-3 * MINUTE)  # It is 03:00.
        self.await_attempt(service, "no master responds")

        store.start("a", env=ROOT_KEY)
        self.assertEqual(current_objects(target), early_objects)

        clock.shift(12 * MINUTE)  # It is 03:15, and a failed night is retried after 15 minutes.
        self.await_attempt(service, "The copy is complete", count=2)
        service.stop()
        self.assertEqual(current_objects(target), early_objects | late_objects)


@needs_rclone
@real_timeouts
class LostLeader(FailoverTest):
    def token_from(self, machine):
        host = Host(self)
        host.env["LARDER_STORE"] = str(machine.home)
        return host.token()

    def report_missed_night(self, machine, token):
        """Reports a last success 31 hours ago. A nightly copy is overdue after 30 hours."""
        fields = json.loads(decode_token(token))
        authorization = basic(f"{fields['access_key']}:{fields['secret_key']}")
        url = f"{machine.url}/admin/offsite?name=usb&schedule=nightly&age={31 * HOUR}"
        self.expect(fetch("PUT", url, b"", authorization), 200)

    def await_metric(self, machine, overdue):
        line = f'larder_offsite_overdue{{copy="usb"}} {overdue}\n'.encode()
        wait_for(f"{machine.host} exports {line}",
                 lambda: line in machine.request("GET", "/admin/metrics").body, ignoring=OSError)

    def await_status(self, machine, text):
        """A follower makes the status from its own index, which may lag behind the leader's."""
        await_status(lambda: machine.run_larder("status", exit_status=ANY).stdout, text)

    def test_the_other_machines_warn_and_serve_the_copies(self):
        # start_cluster() and assert_serves() write objects, and record them in `self.stored`.
        machines = self.start_cluster()
        leader_address = status(machines[0])["cluster"]["writer"]
        (leader,) = [machine for machine in machines if machine.url.endswith(leader_address)]
        others = [machine for machine in machines if machine is not leader]

        # Another site makes the copy, with a token from the leader.
        site = Host(self)
        target = new_directory(self)
        old_token = self.token_from(leader)
        site.larder("offsite", "setup", target, "--nightly", "--name", "usb", data=old_token)
        self.report_missed_night(leader, old_token)

        # As after a power failure, the machine does not even refuse connections.
        self.disconnect(leader)
        leader.stop(signal.SIGKILL)
        self.assert_serves(others[0])

        with self.subTest("the missed night shows"):
            for machine in others:
                self.await_status(machine, "offsite copy usb (nightly) is overdue")
                self.await_metric(machine, overdue=1)
            self.assertIn("usb (nightly) is overdue", site.larder("offsite", "status", exit_status=1))
            with console_of(others[0]) as console:
                console.wait_for_text("usb (nightly) is overdue")

        with self.subTest("the next copy ends the warning"):
            others[0].run_larder("rm", "photos/0")
            del self.stored["/photos/0"]
            self.assertIn("1 object copied, 1 deleted", site.larder("offsite", "run", "--once"))
            self.assertEqual(current_objects(target), self.stored)
            for machine in others:
                self.await_metric(machine, overdue=0)

        with self.subTest("setup needs only two machines"):
            token = self.token_from(others[1])
            target = new_directory(self)
            output = Host(self).larder("offsite", "setup", target, "--name", "second", data=token)
            self.assertEqual(current_objects(target), self.stored)
            self.assertIn("The copy is complete", output)
            self.assertNotIn("will not show", output)
            self.await_status(others[0], "second (continuous) last succeeded")
            # The token also names the machine that is down.
            self.assertIn(leader.url, decode_token(token))
