"""The rsyslog configuration in larder-access-log(7), run with a real rsyslog in a network of its own."""
import json
import pathlib
import re
import socket

from access_logs import await_line, lines
from harness import ROOT, SLOW, Server
from namespaces import NetworkTest
from postfix import CACHE
from waiting import wait_for

PAGE = pathlib.Path(ROOT, "tools/manual/larder-access-log.7.md")
RSYSLOG = CACHE / "rsyslog"
SYSLOG_PORT = 514


class Page(NetworkTest):
    def start_rsyslog(self, store):
        """Starts rsyslog with the page's lines, and with 127.0.0.1 as the syslog server."""
        snippet = re.search(r"```conf\n(.*?)```", PAGE.read_text(), re.S)[1]
        snippet = snippet.replace("DIR", str(store.home)).replace("logs.example", "127.0.0.1")
        # Without this, rsyslog would try the server again only after 30 seconds.
        snippet = snippet.replace("action(", 'action(action.resumeInterval="1" ')

        # Debian's own configuration also names a working directory.
        work = store.root / "rsyslog"
        work.mkdir()
        (work / "conf").write_text(f'global(workDirectory="{work}")\n{snippet}')

        libraries = [*RSYSLOG.glob("**/*-linux-gnu*")]
        [modules] = RSYSLOG.glob("usr/lib/*/rsyslog")
        argv = [RSYSLOG / "usr/sbin/rsyslogd", "-n", "-f", work / "conf", "-i", work / "pid", "-M", modules]
        rsyslog = Server("rsyslog", list(map(str, argv)), 0, None, work / "log")
        rsyslog.environment = {"LD_LIBRARY_PATH": ":".join(map(str, libraries))}
        rsyslog.start(wait=False)
        self.addCleanup(rsyslog.kill)
        return rsyslog

    def test_every_line_arrives_despite_an_outage_and_a_rotation(self):
        if not RSYSLOG.exists():
            self.skipTest("needs rsyslog, which 'tools/deps.sh ci' unpacks")
        store = self.machine()
        store.start("data")
        log = store.home / "access-log"

        # The syslog server is down while the first change is logged.
        self.expect(store.request("PUT", "/photos/before", b"x"), 201)
        rsyslog = self.start_rsyslog(store)
        wait_for("rsyslog has missed the server", lambda: "cannot connect" in rsyslog.log_text(),
                 explain=rsyslog.log_text)

        server = self.enterContext(socket.create_server(("127.0.0.1", SYSLOG_PORT)))
        server.settimeout(60 * SLOW)
        connection = self.enterContext(server.accept()[0])
        connection.settimeout(60 * SLOW)
        messages = self.enterContext(connection.makefile())

        def await_forwarded(name):
            """The line about this object arrives, and equals that in the log."""
            entries = (json.loads(message.partition(" larder: ")[2]) for message in messages)
            arrived = next(entry for entry in entries if entry["object"] == name)
            self.assertEqual(arrived, await_line(log, "", object=name))

        await_forwarded("before")

        # The master rotates a file by renaming it like this.
        (log / "changes.jsonl").rename(log / "changes.jsonl.1")
        self.expect(store.request("PUT", "/photos/after", b"x"), 201)
        await_forwarded("after")

        # A failed change goes to the other file, which is forwarded too.
        self.expect(store.request("PUT", "/photos/empty", b""), 411)
        await_forwarded("empty")
        self.assertIn("empty", [line["object"] for line in lines(log, "other")])
