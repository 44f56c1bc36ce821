"""A store tells its operator of problems, through the settings `alert` and `heartbeat`.

`larder server` checks the store whenever the minute of its clock changes, and a problem must last for five
minutes. The tests therefore move the clock of the store's processes back and forth. tool_alerts.c tests the
rule for when to send.
"""
import itertools
import json
import os
import signal
from functools import partial
from types import SimpleNamespace

from access import basic
from alert_targets import HANG, MailTarget, WebTarget
from certificates import Authority
from clocks import Clock
from command_runner import ANY, run_command
from console_user import User, text_of
from failover import FailoverTest, status
from harness import build_release, fetch
from namespaces import SWITCH_HOST
from supervised import LARDER, ServerTest, objects, snapshot, wipe
from timing import racing, real_timeouts
from waiting import wait_for

RELEASE_1_8 = "3ec691d9"
ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=the-long-root-password"]
SECRET = "hush-hush"  # Each URL has this text.
MINUTE = 60
CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.
TEST = "this is a test"
BEGUN = "the store has a problem"
OVER = "the problem is over, and the store is healthy again"
WORSE = "the store's condition has got worse"


def summaries(target):
    """Returns the first line of each message, without the name of the machine that has sent it."""
    return [message.splitlines()[0].partition(": ")[2].rstrip(".") for message in target.messages]


def status_text(machine):
    return machine.run_larder("status", exit_status=ANY).stdout


class Alerting:
    """The steps that the tests share. A test sets `target`."""

    def use_clock(self, *machines):
        self.clock = Clock(str(machines[0].root / "clock"))
        for machine in machines:
            machine.env += [f"{name}={value}" for name, value in self.clock.environment().items()]

    def pass_time(self, what, condition, minutes, start=0):
        """Causes checks that are this many minutes apart, until the condition holds."""
        shifts = itertools.cycle([start + minutes, start])

        def holds():
            if condition():
                return True
            self.clock.shift(next(shifts) * MINUTE)
            return False

        wait_for(what, holds, every=1.5, explain=lambda: self.target.messages)
        self.clock.shift(start * MINUTE)

    def await_message(self, text, minutes=6):
        """Waits for a new message with this text, and returns it."""
        def find():
            return next((message for message in self.target.messages[self.read:] if text in message), None)

        self.pass_time(f"a message says '{text}'", find, minutes)
        message = find()
        self.read = self.target.messages.index(message, self.read) + 1
        return message

    def await_end(self):
        """The checks are only a minute apart, so that no passing problem causes a message."""
        self.await_message(OVER, minutes=1)

    def await_heartbeat(self, target, start=0):
        before = target.heartbeats
        self.pass_time("a heartbeat arrives", lambda: target.heartbeats > before, minutes=1, start=start)

    def set_alert(self, machine, url, **options):
        machine.run_larder("config", "set", "alert", "-", data=url + "\n", **options)
        self.read = len(self.target.messages)

    def add_backup_key(self, machine):
        """Creates an access key like that of `larder offsite`."""
        added = machine.run_larder("key", "add", "usb", "--json", "--permissions", "ciphertext",
                                   "--prefix", "/,/admin/offsite").stdout
        self.backup_key = "usb:" + json.loads(added.splitlines()[0])["secret_key"]

    def report_night(self, machine, outcome):
        """Reports a night of the backup "usb", as `larder offsite` does."""
        path = f"/admin/offsite?name=usb&schedule=nightly&{outcome}"
        self.soon(lambda: fetch("PUT", machine.url + path, b"", basic(self.backup_key)), 200)


class OneMachine(Alerting, ServerTest):
    def start_store(self, *disks, program=LARDER):
        store = self.local_machine()
        store.program = program
        store.env = list(ROOT_KEY)
        self.use_clock(store)
        store.start(*disks)
        return store

    def assert_is_secret(self, store):
        shown = [store.run_larder(*command, exit_status=ANY).stdout
                 for command in (["config"], ["config", "--json"], ["status"], ["status", "--json"])]
        backup = self.expect(store.request("GET", "/admin/store-backup"), 200).body.decode()
        self.assertNotIn(SECRET, "".join(shown) + backup + store.logs())
        self.assertNotRegex(backup, '"alert"|"heartbeat"')
        for path, content in snapshot(store.top).items():
            self.assertNotIn(SECRET.encode(), content or b"", path)

    def test_a_dead_disk_is_reported_and_the_url_stays_secret(self):
        store, self.target = self.start_store("a", "b", "c"), WebTarget(self)
        self.fill(store, objects(3))

        # The advice changes no exit status, and the console has it too.
        self.assertRegex(store.run_larder("status").stdout, r"advice .*no backup.*\nadvice .*no alerts")
        console = SimpleNamespace(url=f"https://{store.host}:{store.port + CONSOLE_OFFSET}")
        self.assertRegex(text_of(User(console, *store.account()).get("/")), "no backup.*no alerts")

        # Setting the URLs tests them, and restarts nothing.
        master = store.parts()["master"]
        path = f"/{SECRET}?tpl=1&m={{{{.text}}}}"
        self.set_alert(store, self.target.url + path)
        store.run_larder("config", "set", "heartbeat", f"{self.target.url}/{SECRET}")
        sent_path, headers = self.target.requests[0]
        self.assertEqual((sent_path, headers["Content-Type"]), (path, "application/json"))
        self.assertEqual(store.parts()["master"], master)
        self.assertNotIn("no alerts", status_text(store))
        self.await_heartbeat(self.target)

        # A dead disk causes a message with advice, and stops the heartbeat.
        wipe(store / "c")
        self.assertRegex(self.await_message(BEGUN), r"(?s)disk of \S+/c .*Replace a disk")
        heartbeats = self.target.heartbeats
        wipe(store / "b")
        self.await_message(WORSE)
        self.assertEqual(self.target.heartbeats, heartbeats)

        # The store remembers the problem during the restart that ends it.
        store.restart("a", "b", "c", "--replace", "b", "--replace", "c")
        self.await_end()
        self.await_heartbeat(self.target)
        self.assertEqual(summaries(self.target)[:3], [TEST, BEGUN, WORSE])
        self.assert_is_secret(store)

    def test_the_url_and_the_reported_problem_of_release_1_8_survive_the_upgrade(self):
        store = self.start_store("a", program=build_release(RELEASE_1_8) + "/larder")
        self.target = WebTarget(self)
        self.set_alert(store, self.target.url)
        self.add_backup_key(store)
        self.report_night(store, "failing")
        self.await_message(BEGUN)
        wait_for("the state is saved", (store / "a/alerts.json").exists)

        self.upgrade_together([store], "a")
        self.report_night(store, "age=0")

        self.await_end()
        self.assertEqual(summaries(self.target), [TEST, BEGUN, OVER])

    def test_a_restart_does_not_resume_the_heartbeat(self):
        """The alert is never delivered, so each attempt shows that the store has been checked."""
        store, self.target, pulse = self.start_store("a"), WebTarget(self), WebTarget(self)
        self.set_alert(store, self.target.url)
        store.run_larder("config", "set", "heartbeat", pulse.url)
        self.target.status = 503

        def await_attempts(count):
            goal = len(self.target.requests) + count
            self.pass_time("the alert is tried", lambda: len(self.target.requests) >= goal, minutes=6)

        self.add_backup_key(store)
        self.report_night(store, "failing")
        await_attempts(2)
        heartbeats = pulse.heartbeats

        store.restart("a")
        await_attempts(1)

        self.assertEqual(pulse.heartbeats, heartbeats)

    def test_an_unreadable_object_does_not_wait(self):
        store, self.target = self.local_machine(), WebTarget(self)
        store.env = list(ROOT_KEY)
        self.use_clock(store)
        store.start("a", "b", "--replicas", "1")
        self.assertTrue(store.holds("b", self.fill(store, objects(30))))
        self.set_alert(store, self.target.url)

        wipe(store / "b")
        self.assertIn("/b ", self.await_message(BEGUN, minutes=1))

    def test_a_failing_target_is_retried_and_shown(self):
        store, self.target = self.start_store("a"), WebTarget(self)
        self.set_alert(store, f"{self.target.url}/{SECRET}")
        self.target.status = 503

        self.add_backup_key(store)
        self.report_night(store, "failing")
        self.pass_time("the message is tried", lambda: len(self.target.requests) > 1, minutes=6)
        store.until("the status shows the failure",
                    lambda: "cannot deliver an alert: the server has responded with the status 503"
                    in status_text(store))
        self.assert_is_secret(store)

        # While the target hangs, the store serves clients and stops. The message survives that restart.
        self.target.status, attempts = HANG, len(self.target.requests)
        self.pass_time("it is tried again", lambda: len(self.target.requests) > attempts, minutes=1)
        self.assert_readable(store, self.fill(store, objects(1)))
        store.restart("a")
        self.target.status = 200
        self.assertIn("the offsite copy usb", self.await_message(BEGUN))
        store.until("the failure is gone", lambda: "cannot deliver" not in status_text(store))

    def test_mail_and_a_new_cluster_secret(self):
        authority = Authority()
        store, self.target = self.local_machine(), MailTarget(self, certificate=authority.issue())
        store.env = [*ROOT_KEY, f"SSL_CERT_FILE={authority.cert}"]
        self.use_clock(store)
        store.start("a")

        url = f"smtp://me%40example.com:{SECRET}@{self.target.address}?to=ops+larder@example.com"
        self.set_alert(store, url, variables={"SSL_CERT_FILE": authority.cert})
        self.assertEqual(self.target.logins, [["me@example.com", SECRET]])
        self.assertLess(self.target.commands.index("STARTTLS"), self.target.commands.index("AUTH PLAIN"))
        self.assertIn("RCPT TO:<ops+larder@example.com>", self.target.commands)

        # The second restart proves that the URL no longer depends on the previous secret.
        (store / "secret").write_text("another-secret" * 4)
        (store / "secret").chmod(0o600)
        store.restart("a", "--secret", "secret")
        store.restart("a")

        self.add_backup_key(store)
        self.report_night(store, "failing")
        self.assertRegex(self.await_message(BEGUN), "(?s)offsite copy usb.*failed.*larder offsite status")
        self.assertIn(BEGUN, self.target.mails[-1]["Subject"])
        self.report_night(store, "age=0")
        self.await_end()
        self.assertEqual(summaries(self.target), [TEST, BEGUN, OVER])

        store.run_larder("config", "--yes", "unset", "alert")
        self.assertIn("no alerts", status_text(store))

    def test_a_target_must_accept_the_test(self):
        store, authority = self.start_store("a"), Authority()
        refusing, plain = WebTarget(self), MailTarget(self)
        refusing.status = 404
        web = WebTarget(self, certificate=authority.issue())
        mail = MailTarget(self, certificate=authority.issue(), is_smtps=True)
        untrusted = [f"{web.url}/{SECRET}", f"smtps://me:{SECRET}@{mail.address}?to=a@example.com"]

        for url, reason in ((f"{refusing.url}/{SECRET}", "status 404"),
                            (f"smtp://me:{SECRET}@{plain.address}?to=a@example.com", "offers no TLS"),
                            *((url, "certificate") for url in untrusted)):
            complaint = store.run_larder("config", "set", "alert", url, exit_status=1).stderr
            self.assertIn(reason, complaint)
            self.assertNotIn(SECRET, complaint)
        self.assertEqual(plain.logins + mail.logins, [])

        store.run_larder("config", "--dry-run", "set", "alert", refusing.url)
        self.assertEqual(len(refusing.requests), 1)
        self.assertIn("no alerts", status_text(store))

        for url in untrusted:
            store.run_larder("config", "set", "alert", url, variables={"SSL_CERT_FILE": authority.cert})
        self.assertEqual(summaries(web) + summaries(mail), [TEST, TEST])

    def test_no_url_is_stored_in_the_clear(self):
        store, url = self.local_machine(), f"http://127.0.0.1:1/{SECRET}"
        (store / "server.conf").write_text(f"alert = {url}\n")
        output = store.run("a", "--config", "server.conf", status=2)
        self.assertIn("run 'larder config set alert -'", output)
        self.assertNotIn(SECRET, output)

        # An open store has no cluster secret, and gets no advice.
        store.start("a")
        refusal = store.run_larder("config", "set", "alert", url, exit_status=1).stderr
        self.assertIn("no cluster secret", refusal)
        self.assertNotIn("advice", status_text(store))


class ThreeMachines(Alerting, FailoverTest):
    @real_timeouts
    def test_the_store_sends_one_message_for_each_event(self):
        machines = self.new_hosts(3)
        self.use_clock(*machines)
        self.start_cluster(*machines)
        self.target, pulse = MailTarget(self, SWITCH_HOST), WebTarget(self, SWITCH_HOST)
        self.set_alert(machines[1], f"smtp://{self.target.address}?to=ops@example.com")
        machines[2].run_larder("config", "set", "heartbeat", pulse.url)

        # The machines restart in turn, as in an upgrade. That takes six minutes, and causes no message.
        for number, machine in enumerate(machines):
            machine.stop()
            self.await_heartbeat(pulse, start=2 * number)
            self.await_heartbeat(pulse, start=2 * number + 2)
            machine.start("a")
            self.await_cluster(*machines)
        self.clock.shift(0)

        # The leader is lost, and only its successor reports that.
        leader = next(machine for machine in machines if status(machine)["cluster"]["role"] == "writer")
        second, last = (machine for machine in machines if machine is not leader)
        leader.stop(signal.SIGKILL)
        for machine in (second, last):
            machine.until("the store has recovered", partial(self.knows_of_loss, machine, leader))
        self.assertRegex(self.await_message(BEGUN), r"store\d has been down")
        self.assertEqual(summaries(self.target), [TEST, BEGUN])

        # The last machine reports the loss of the quorum, and also its end.
        second.stop(signal.SIGKILL)
        self.await_message("quorum")
        with racing():
            for machine in (leader, second):
                machine.launch("a")
            for machine in (leader, second):
                machine.await_banner()
        self.await_cluster(*machines)
        self.await_end()
        self.await_heartbeat(pulse)

    @staticmethod
    def knows_of_loss(machine, lost):
        found = status(machine)
        has_new_leader = found.get("ready") and found["cluster"]["writer"] not in ("", lost.host + ":3000")
        return has_new_leader and any(volume["state"] == "down" for volume in machine.volumes())

    def test_a_follower_sends_what_the_leader_cannot_deliver(self):
        machines = self.new_hosts(3)
        self.use_clock(*machines)
        self.start_cluster(*machines)
        self.target = WebTarget(self, SWITCH_HOST)
        self.set_alert(machines[0], self.target.url)
        self.target.status = 503

        leader = next(machine for machine in machines if status(machine)["cluster"]["role"] == "writer")
        next(machine for machine in machines if machine is not leader).stop()
        self.pass_time("both remaining machines have tried",
                       lambda: json.dumps(status(leader)).count("cannot deliver an alert") >= 2, minutes=6)

        self.target.status = 200
        self.pass_time("both messages arrive", lambda: summaries(self.target).count(BEGUN) >= 2, minutes=1)

    def test_a_full_disk_is_reported(self):
        first, second, third = machines = self.new_hosts(3)
        self.use_clock(*machines)
        (second / "b").mkdir()
        run_command("mount", "-t", "tmpfs", "-o", "size=64m", "none", second / "b")
        self.addCleanup(run_command, "umount", "-l", second / "b")
        second.more["volume"] = ["--reserve=4M"]
        self.found_store(first)
        self.join(second, first, "b")
        self.join(third, first)
        self.await_cluster(*machines)
        self.target = WebTarget(self, SWITCH_HOST)
        self.set_alert(first, self.target.url)

        with open(second / "b/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, 62 << 20)
        self.assertRegex(self.await_message(BEGUN), r"(?s)/b on store2 is full.*Free up space")
        os.unlink(second / "b/filler")
        self.await_end()
        self.assertEqual(summaries(self.target), [TEST, BEGUN, OVER])
        second.stop()
