"""Alerts reach their targets once, and a refusal shows the target's reason. test_alerts.py tests when they
are sent."""
import threading
import time

from alert_targets import MailTarget, WebTarget
from certificates import Authority
from command_runner import run_larder
from harness import build_release
from postfix import RECIPIENT, Postfix
from supervised import LARDER, ServerTest
from test_alerts import BEGUN, OVER, ROOT_KEY, SECRET, TEST, Alerting, status_text, summaries
from timing import real_timeouts

RELEASE_1_8 = "3ec691d9"
WEB_TIMEOUT = 20


class DeliveryTest(Alerting, ServerTest):
    def setUp(self):
        super().setUp()
        self.authority = Authority()
        self.trust = {"SSL_CERT_FILE": self.authority.cert}
        self.store = self.local_machine()
        self.store.env = [*ROOT_KEY, f"SSL_CERT_FILE={self.authority.cert}"]
        self.use_clock(self.store)
        self.store.start("a")

    def cause_problem(self):
        self.add_backup_key(self.store)
        self.report_night(self.store, "failing")

    def refusal(self, urls):
        return self.store.run_larder("config", "set", "alert", "-", data=urls, variables=self.trust,
                                     exit_status=1).stderr


class RealMailServer(DeliveryTest):
    def test_each_alert_passes_through_postfix_once(self):
        self.target = Postfix(self)

        # Postfix refuses a short name, and does not relay.
        self.assertRegex(self.refusal(f"smtp://{self.target.address}/nas?to={RECIPIENT}"),
                         '"504 .*need fully-qualified hostname"')
        self.assertIn("Relay access denied", self.refusal(f"smtp://{self.target.address}?to=a@other.test"))

        self.set_alert(self.store, f"smtp://{self.target.address}?to={RECIPIENT}")
        self.cause_problem()
        self.await_message(BEGUN)
        self.report_night(self.store, "age=0")
        self.await_end()

        self.assertEqual(summaries(self.target), [TEST, BEGUN, OVER])
        ids = {mail["Message-ID"] for mail in self.target.mails}
        self.assertEqual(len(ids), len(self.target.mails))
        for message_id in ids:
            self.assertRegex(message_id, r"^<[0-9a-f]{32}@example\.test>$")


class Setting(DeliveryTest):
    def test_a_refusal_quotes_the_server(self):
        chat, mail = WebTarget(self), MailTarget(self, certificate=self.authority.issue())
        chat.status, chat.body = 400, f"Cannot send an empty message to /{SECRET}\nDetails"
        mail.login_response = "535-5.7.8 Use an app password\r\n535 5.7.8 See the help"

        self.assertIn('status 400 and "Cannot send an empty message to /*********"',
                      self.refusal(f"{chat.url}/{SECRET}"))
        self.assertIn('responded "535-5.7.8 Use an app password". Check URL 2',
                      self.refusal(f"{WebTarget(self).url}\nsmtp://me:{SECRET}@{mail.address}?to=a@b.test"))

    def test_a_password_may_have_semicolons(self):
        self.target = MailTarget(self, certificate=self.authority.issue())

        for login in ("me:a;b;c", "me:a;b;c;AUTH=PLAIN"):
            url = f"smtp://{login}@{self.target.address}?to=a@b.test"
            self.set_alert(self.store, url, variables=self.trust)

        self.assertEqual(self.target.logins, [["me", "a;b;c"]] * 2)

    def test_a_list_on_one_line_reaches_each_url(self):
        for separator in ",", ", ", " ", ";":
            with self.subTest(separator):
                first, second = WebTarget(self), WebTarget(self)

                self.store.run_larder("config", "set", "alert", f"{first.url}/a,b{separator}{second.url}/c")

                self.assertEqual([len(first.requests), len(second.requests)], [1, 1])

    def test_no_line_of_the_input_is_dropped(self):
        chat, pulse = WebTarget(self), WebTarget(self)
        longest = f"{chat.url}/".ljust(1024, "x")
        both = "config", "set", "alert", "-", "heartbeat", "-"

        for command, lines, reason in ((both[:4], [chat.url] * 5, "the limit is 4 URLs"),
                                       (both[:4], [chat.url, "chat.example"], "cannot use URL 2 for alert"),
                                       (both, [chat.url] * 3, "more than one URL each")):
            refusal = self.store.run_larder(*command, data="\n".join(lines), exit_status=2)
            self.assertIn(reason, refusal.stderr)
        self.assertEqual(chat.requests, [])

        self.store.run_larder(*both, data=f"\n{chat.url}\r\n\r\n{pulse.url}\n\n")
        self.assertEqual((len(chat.messages), chat.heartbeats, pulse.messages), (1, 0, []))

        self.store.run_larder(*both[:4], data="\n\n".join([longest] * 4))
        self.assertEqual(len(chat.messages), 1 + 4)


class Upgrade(Alerting, ServerTest):
    def test_a_url_that_release_1_8_has_queued_gets_the_alerts(self):
        store, self.target = self.local_machine(), WebTarget(self)
        store.env, store.program = list(ROOT_KEY), build_release(RELEASE_1_8) + "/larder"
        self.use_clock(store)
        store.start("a")

        # The old server would not notice a request of the new command.
        refusal = run_larder("--store", store.home, "config", "set", "alert", self.target.url, exit_status=1)
        self.assertIn("still runs the release from before the upgrade", refusal.stderr)

        store.stop()
        self.set_alert(store, self.target.url)
        store.program = LARDER
        store.start("a")

        self.add_backup_key(store)
        self.report_night(store, "failing")
        self.await_message(BEGUN)


class Retries(DeliveryTest):
    def test_each_target_is_retried_as_its_failure_requires(self):
        self.target, busy = WebTarget(self), WebTarget(self)
        refusing, mute = MailTarget(self, certificate=self.authority.issue()), MailTarget(self)
        urls = (f"smtp://me:{SECRET}@{refusing.address}?to=a@b.test", f"smtp://{mute.address}?to=a@b.test",
                self.target.url, busy.url)
        self.set_alert(self.store, "\n".join(urls), variables=self.trust)
        refusing.login_response, mute.confirm, busy.status = "535 Wrong password", lambda: False, 503

        # Only the busy target is tried in each check.
        self.cause_problem()
        self.await_message(BEGUN)
        self.pass_time("the busy target is tried again", lambda: len(busy.requests) > 3, minutes=1)
        busy.status = 200
        self.pass_time("the busy target has the message", lambda: BEGUN in summaries(busy), minutes=1)

        self.assertEqual(len(refusing.logins), 2)
        for target in (mute, self.target, busy):
            self.assertEqual(summaries(target), [TEST, BEGUN])
        self.store.until("the status shows the refusal",
                         lambda: 'for URL 1, the mail server has responded "535' in status_text(self.store))

        # A new message does not wait.
        refusing.login_response, mute.confirm = "235 Welcome", lambda: True
        self.report_night(self.store, "age=0")
        self.await_end()
        self.assertEqual(summaries(refusing), [TEST, OVER])
        self.store.until("the failure is gone", lambda: "cannot deliver" not in status_text(self.store))

    def test_a_relay_that_hangs_does_not_delay_a_stop(self):
        self.target, ended = MailTarget(self), threading.Event()
        self.addCleanup(ended.set)
        self.set_alert(self.store, f"smtp://{self.target.address}?to=a@b.test")
        self.target.confirm = lambda: not ended.wait()
        self.cause_problem()
        self.await_message(BEGUN)

        self.store.server.process.terminate()
        self.store.await_exit(0, seconds=60)


class SlowRelay(DeliveryTest):
    @real_timeouts
    def test_mail_has_more_time_than_a_chat(self):
        self.target = MailTarget(self)
        self.target.confirm = lambda: time.sleep(WEB_TIMEOUT + 2) or True

        self.set_alert(self.store, f"smtp://{self.target.address}?to=a@b.test")

        self.assertEqual(summaries(self.target), [TEST])
