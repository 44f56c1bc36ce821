"""Tests `larder console` over HTTP, as a browser without JavaScript sees it.

The console is a client of the master, and responds with 502 if the master refuses a request or is
unavailable. A form that succeeds gets the redirect 303. console.post() adds the token that the console's
forms carry against forged requests. console.shows() waits until the overview page has the given words.
"""
import os
import pathlib
import re
import subprocess
import unittest

from access import Secret, basic, file_with
from certificates import Authority
from command_runner import ANY, run_command
from console import Console
from harness import BIN, SANITIZED, UNSHARE, ClusterTest, Raw, fetch, free_port, raw
from masters import MastersTest, have_etcd
from waiting import wait_for

MIB = 1 << 20
KEY_CAPACITY = 1152  # No key has more bytes than this, including its leading slash.
STREAMS_MAX = 24  # The console serves this many event streams at once.


def get_request(path, host="localhost"):
    return f"GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode()


class PagesTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster))

    def test_one_replica_is_not_called_safe(self):
        self.console.wait_for_text(self.cluster.volumes[0].address + " up")
        self.assertNotIn("is safe", self.console.text())
        self.assertRegex(self.console.text(), "larder server with another directory.*--replicas 3")
        self.console.wait_for_text("Survives: no failure: there is only one replica.")
        self.expect(fetch("HEAD", self.console.url + "/"), 200)

    def test_any_key_is_listed_and_downloaded(self):
        names = sorted([b"", b"..", b"<i>&'\"", b"a b+c%41?#", b"cr\r\nX: y", b"\xff\xfe", b"\x01" * 1000,
                        "日本\u202e".encode()])
        for name in names:
            self.expect(self.cluster.put(b"/odd/" + name, b"<p>" + name, Content_Type="text/html"), 201)

        folder, = self.console.links("/keys", "/keys?prefix=/odd")
        for shown in ("<i>&'\"", "%FF%FE", "cr%0D%0AX", "日本%E2%80%AE"):
            self.assertIn(shown, self.console.text(folder))

        # The objects were stored as HTML, but a download must not let the browser render them.
        for name, link in zip(names, self.console.links(folder, "/download"), strict=True):
            response = self.expect(self.console.get(link), 200)
            self.assertEqual(response.body, b"<p>" + name)
            self.assertEqual(response.headers["content-type"], "application/octet-stream")
            self.assertRegex(response.headers["content-disposition"],
                             r"^attachment(; filename\*=UTF-8''[\w%.]+)?$")

    def test_pages_of_a_folder(self):
        keys = [f"/many/{number:03}" for number in range(205)]  # A page has 200 rows.
        for key in keys:
            self.expect(self.cluster.put(key, "x"), 201)

        first = "/keys?prefix=many/"
        second, = self.console.links(first, "/keys?prefix=/many/&start")
        self.assertEqual(self.console.links(first, "/download") + self.console.links(second, "/download"),
                         ["/download?key=" + key for key in keys])

    def test_reserved_and_invalid_keys_are_refused(self):
        # Keys below /admin/ are reserved, and %61 is "a". The other keys have a NUL or are too long.
        for key in ("/admin/checkpoint", "%61dmin/status", "a%00b", "x" * KEY_CAPACITY, "x" * 5000):
            self.expect(self.console.get("/download?key=" + key), 400)
            self.expect(self.console.get("/keys?prefix=" + key), 400)
        self.expect(self.console.get("/download?key=absent"), 404)

    def test_other_sites_are_refused(self):
        console, volume = self.console, self.cluster.volumes[0].address

        # Only a local Host is served.
        self.expect(raw(console.port, get_request("/", "localhost:8")), 200)
        for host in ("other.test", "localhost.other.test", ""):
            self.expect(raw(console.port, get_request("/", host)), 403)

        # An action needs a POST with the console's own origin and token.
        for origin in ("null", "http://other.test", self.cluster.url):
            self.expect(console.post("/drain", {"Origin": origin}, volume=volume), 403)
        for token in ("", "0" * 64, "0" * 65):
            self.expect(console.post("/drain", token=token, volume=volume), 403)
        self.expect(console.get("/drain?volume=" + volume), 404)
        self.assertNotEqual(self.cluster.admin("/admin/volumes")["volumes"][0]["state"], "draining")

        # Another site may link to a page, but not to a download.
        link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}
        self.expect(console.get("/download?key=a", link), 403)
        self.assertIn("default-src 'none'",
                      self.expect(console.get("/", link), 200).headers["content-security-policy"])

        self.expect(console.post("/repair", {"Origin": console.url}), 303)

    def test_event_streams_are_limited_so_that_pages_are_still_served(self):
        # This is one stream more than the limit.
        streams = [self.enterContext(Raw(self.console.port, 60)) for _ in range(25)]
        self.assertEqual([stream.send(get_request("/events?prefix=/new/")).head()[0] for stream in streams],
                         [200] * STREAMS_MAX + [503])

        # Pages are still served, and the streams get their events.
        self.expect(self.console.get(), 200)
        self.expect(self.cluster.put("/new/a", "x"), 201)
        with streams[0].sock.makefile("rb") as lines:
            self.assertIn(b"event: put\n", lines)

        # The console notices that a stream is closed when it has an event to send.
        for stream in streams[:10]:
            stream.close()

        def accepts_a_stream():
            self.cluster.put("/new" + self.key(), "x")
            return fetch("HEAD", self.console.url + "/events").status == 200
        wait_for("streams without a reader end", accepts_a_stream)
        self.console.stop()

    def test_a_port_that_is_taken(self):
        self.assertIn(self.console.url + "/\n", self.console.log_text())

        refusal = self.cluster.run_larder("console", "--port", self.console.port, exit_status=1)
        self.assertIn("in use; choose another port with --port", refusal.stderr)
        self.assertEqual(len(refusal.stderr.splitlines()), 1)

    def test_a_browser_is_opened_on_a_terminal_with_a_display(self):
        opener = pathlib.Path(self.cluster.path("xdg-open"))
        opened = pathlib.Path(self.cluster.path("opened"))
        opener.write_text(f"#!/bin/sh\necho \"$1\" >>'{opened}'\n")
        opener.chmod(0o700)
        opened.touch()

        # The cases are: no terminal, no display, --no-open, and finally a terminal with a display.
        for open_channel, display, options in ((os.pipe, "x", []), (os.openpty, "", []),
                                               (os.openpty, "x", ["--no-open"]), (os.openpty, "x", [])):
            ours, theirs = open_channel()
            argv = [BIN + "/larder", "console", "-m", self.cluster.url, "--port", "0", *options]
            env = {"PATH": self.cluster.dir + ":" + os.defpath, "DISPLAY": display}
            with (open(ours) as lines,
                  subprocess.Popen(argv, stdout=theirs, stderr=theirs, env=env) as process):
                os.close(theirs)
                url = lines.readline()
                process.terminate()

        # Only the last case has opened a browser.
        self.assertEqual(wait_for("it is opened", opened.read_text), url)


class CodedSpaceTest(ClusterTest):
    def free_space(self, code):
        """Returns what the overview of three volumes says about free space, and the sizes in that text."""
        cluster = self.new_cluster(volumes=3, subvolumes=1, master_options=["--erasure", code])
        with Console(cluster) as console:
            console.wait_for_text("with 3 replicas")
            text = re.search("Room for more data(.*)", console.text())[1]
        return text, [float(number) * 1024 ** "KMGTP".index(unit)
                      for number, unit in re.findall(r"([\d.]+)\s([KMGTP])iB", text)]

    def test_large_objects_come_first(self):
        text, sizes = self.free_space("2+1")
        self.assertRegex(text, r"^[\d.]+\s.iBof large objects.* of small objects, with 3 replicas each")
        # With 2+1, an object takes 1.5 times its size, which is half of what three replicas take.
        self.assertAlmostEqual(sizes[0] / sizes[1], 2, delta=0.25)

    def test_a_code_with_too_few_volumes_promises_nothing(self):
        text, sizes = self.free_space("4+2")
        self.assertNotIn("large objects", text)
        self.assertEqual(sizes[0], sizes[1])


class StoreTest(ClusterTest):

    def test_the_overview_follows_scrubs_drains_and_failures(self):
        cluster = self.new_cluster(volumes=2, subvolumes=1)
        console = self.enterContext(Console(cluster))

        # A scrub of an empty store does not count as a check, and two replicas do not count as safe.
        console.wait_for_text("Store your first object")
        self.expect(console.post("/scrub"), 303)
        console.wait_for_text("and read no objects")
        for number in range(5):
            self.expect(cluster.put(f"/k{number}", "x"), 201)
        console.wait_for_text("a failed disk can lose data")
        self.assertNotIn("is safe", console.text())
        self.assertNotRegex(console.text(), "Objects last checked|0 corrupt")

        # A scrub that has read the objects does count.
        self.expect(console.post("/scrub"), 303)
        wait_for("a volume has read all",
                 lambda: cluster.admin("/admin/scrub", cluster.volumes[1])["values"] == 5)
        console.wait_for_text("Objects last checked")

        # A drain shows its progress and the next command, and can be stopped.
        name = cluster.volumes[0].address
        self.expect(console.post("/drain", volume="127.0.0.1:%d" % free_port()), 404)
        self.expect(console.post("/drain", volume=name), 303)
        console.wait_for_text("5 objects left on " + name)
        cluster.run_larder("add-volume", cluster.new_volume().address)
        console.wait_for_text("larder remove-volume " + name)
        zoned = cluster.new_volume(options=["--zone", "attic"])
        cluster.run_larder("add-volume", zoned.address)
        console.wait_for_text(" zone attic up")
        self.expect(console.post("/stop-drain", volume=name), 303)
        console.wait_for_text(name + " up")

        # The page reports a stopped volume and a stopped master, and recovers with the master.
        cluster.volumes[0].kill()
        console.wait_for_text(name + " down")
        console.wait_for_text("Start the volume server")
        cluster.master.stop()
        console.wait_for_text("The master does not respond")
        cluster.start_master()
        console.wait_for_text("needs attention")

    def test_replicas_on_separate_disks_are_called_safe(self):
        # This prefix mounts a tmpfs on the first volume's directory, which then counts as another disk.
        own_disk = [*UNSHARE, "-m", "sh", "-c", 'mkdir -p "$0" && mount -t tmpfs none "$0" && exec "$@"']
        cluster = self.new_cluster(volumes=2, subvolumes=1, start=False)
        if run_command(*own_disk, cluster.volumes[0].dir, "true", exit_status=ANY).exit_status:
            self.skipTest("this user cannot mount a file system")
        cluster.volumes[0].argv[:0] = [*own_disk, cluster.volumes[0].dir]
        for volume in cluster.volumes:
            volume.start()
        cluster.start_master()
        self.expect(cluster.put("/k", "x"), 201)
        console = self.enterContext(Console(cluster))

        console.wait_for_text("Your data is safe")

        # This reports a nightly offsite copy that last succeeded 200,000 seconds ago.
        self.expect(fetch("POST", cluster.url + "/admin/offsite?name=usb&schedule=nightly&age=200000"), 200)
        console.wait_for_text("The store works, but its offsite copy is overdue")
        console.wait_for_text("usb (nightly) is overdue: it last succeeded 2 days ago")

    def test_a_frozen_master_holds_up_nothing_else(self):
        cluster = self.new_cluster(volumes=1)
        console = self.enterContext(Console(cluster))
        cluster.master.pause()
        with Raw(console.port, 60) as waiting:
            waiting.send(get_request("/"))
            self.expect(console.get("/console.js"), 200)
            self.assertIn(b"in time", self.expect(waiting.answer(), 502).body)

    def test_downloads_go_at_the_pace_of_their_readers(self):
        port = free_port()
        cluster = self.new_cluster(volumes=1, master_options=["--s3", str(port)])
        console = self.enterContext(Console(cluster))
        for path in ("bucket", "bucket/empty"):
            self.expect(fetch("PUT", f"http://127.0.0.1:{port}/{path}", b""), 200)
        self.assertEqual(self.expect(console.get("/download?key=bucket/empty"), 200).body, b"")

        value = os.urandom(MIB) * 64
        self.expect(cluster.put("/large", value), 201)

        # Four downloads of 64 MiB stall after their headers.
        readers = [self.enterContext(Raw(console.port, 60, rcvbuf=65536)) for _ in range(4)]
        for reader in readers:
            _, headers = reader.send(get_request("/download?key=large")).head()
            self.assertEqual(headers["content-length"], str(len(value)))

        def rest(reader):
            with reader.sock.makefile("rb") as stream:
                return reader.buffer + stream.read()

        # One reader leaves, and another gets everything, without the console holding it in memory.
        readers[0].close()
        self.assertTrue(rest(readers[1]) == value)
        if not SANITIZED:
            self.assertLess(console.peak_memory(), 40 * MIB)

        # A download breaks off if the master fails.
        cluster.master.kill()
        self.assertLess(len(rest(readers[2])), len(value))
        console.stop()

    def test_credentials_and_tls(self):
        ca, secret = Authority(), Secret()
        keys = ["--credentials", file_with("me only-for-this-test admin\n")]
        both = ca.options() + secret.options
        cluster = self.new_cluster(volumes=1, master_options=both + keys, volume_options=both)
        self.expect(cluster.put("/a b/c", "value", **basic("me:only-for-this-test")), 201)

        # The console says which of the CA and the credentials it lacks.
        with Console(cluster) as console:
            console.wait_for_text("certificate")
        with Console(cluster, "--tls-ca", ca.cert) as console:
            console.wait_for_text("The master denied access")

        # With both, it can download, but a scrub also needs the cluster secret.
        with Console(cluster, "--tls-ca", ca.cert, *keys) as console:
            link, = console.links("/keys?prefix=a+b/", "/download")
            self.assertEqual(console.get(link).body, b"value")
            self.assertIn(b"secret", self.expect(console.post("/scrub"), 502).body)
        with Console(cluster, "--tls-ca", ca.cert, *keys, *secret.options) as console:
            self.expect(console.post("/scrub"), 303)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class SeveralMastersTest(MastersTest):

    def test_the_leader_is_shown(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1)
        writer = cluster.writer()
        follower = cluster.followers()[0]
        console = self.enterContext(Console(cluster, "-m", follower.url))
        console.wait_for_text(" at " + writer.url)
        writer.stop()
        console.wait_for_text(" at " + follower.url)
