"""Tests `larder console` over HTTP, as a browser without JavaScript sees it.

The console is a client of the master, and responds with 502 if a request to the master fails or it is
unavailable. A form that succeeds gets the redirect 303. console.post() adds the token that the console's
forms carry against forged requests. console.wait_for_text() watches the overview page.
console.links(page, beginning) returns those links of a page that have the given beginning.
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

    def test_the_pages_of_a_folder_have_every_key_once(self):
        keys = [f"/many/{number:03}" for number in range(205)]  # A page has 200 rows.
        for key in keys:
            self.expect(self.cluster.put(key, "x"), 201)

        first_page = "/keys?prefix=many/"
        (second_page,) = self.console.links(first_page, "/keys?prefix=/many/&start")

        downloads = self.console.links(first_page, "/download") + self.console.links(second_page, "/download")
        self.assertEqual(downloads, ["/download?key=" + key for key in keys])

    def test_reserved_and_invalid_keys_are_refused(self):
        keys = {"reserved": "/admin/checkpoint",
                "reserved, with an escaped letter": "%61dmin/status",
                "with a NUL": "a%00b",
                "one byte too long": "x" * KEY_CAPACITY,
                "far too long": "x" * 5000}
        for case, key in keys.items():
            with self.subTest(case):
                self.expect(self.console.get("/download?key=" + key), 400)
                self.expect(self.console.get("/keys?prefix=" + key), 400)

    def test_a_missing_object_is_not_found(self):
        self.expect(self.console.get("/download?key=absent"), 404)

    def test_only_a_local_host_header_is_served(self):
        self.expect(raw(self.console.port, get_request("/", host="localhost:8")), 200)
        for host in ("other.test", "localhost.other.test", ""):
            self.expect(raw(self.console.port, get_request("/", host=host)), 403)

    def test_an_action_needs_a_post_with_the_consoles_origin_and_token(self):
        volume = self.cluster.volumes[0].address

        for origin in ("null", "http://other.test", self.cluster.url):
            self.expect(self.console.post("/drain", {"Origin": origin}, volume=volume), 403)
        for token in ("", "0" * 64, "0" * 65):  # A token has 64 digits.
            self.expect(self.console.post("/drain", token=token, volume=volume), 403)
        self.expect(self.console.get("/drain?volume=" + volume), 404)
        self.assertNotEqual(self.cluster.admin("/admin/volumes")["volumes"][0]["state"], "draining")

        self.expect(self.console.post("/repair", {"Origin": self.console.url}), 303)

    def test_another_site_may_link_to_a_page_but_not_to_a_download(self):
        from_another_site = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}

        self.expect(self.console.get("/download?key=a", from_another_site), 403)

        page = self.expect(self.console.get("/", from_another_site), 200)
        self.assertIn("default-src 'none'", page.headers["content-security-policy"])

    def test_event_streams_are_limited_so_that_pages_are_still_served(self):
        streams = [self.enterContext(Raw(self.console.port, timeout=60)) for _ in range(STREAMS_MAX + 1)]
        statuses = []
        for stream in streams:
            stream.send(get_request("/events?prefix=/new/"))
            status, _ = stream.head()
            statuses.append(status)
        self.assertEqual(statuses, [200] * STREAMS_MAX + [503])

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

    def test_a_second_console_on_the_same_port_advises_another_port(self):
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

        def start_and_stop_console(open_channel, display, options=()):
            """Runs a console whose output is a pipe or a terminal, and returns the URL that it prints."""
            ours, theirs = open_channel()
            argv = [BIN + "/larder", "console", "-m", self.cluster.url, "--port", "0", *options]
            env = {"PATH": self.cluster.dir + ":" + os.defpath, "DISPLAY": display}
            with (open(ours) as lines,
                  subprocess.Popen(argv, stdout=theirs, stderr=theirs, env=env) as process):
                os.close(theirs)
                url = lines.readline()
                process.terminate()
            return url

        start_and_stop_console(os.pipe, display="x")
        start_and_stop_console(os.openpty, display="")
        start_and_stop_console(os.openpty, display="x", options=["--no-open"])
        url = start_and_stop_console(os.openpty, display="x")

        # The fake xdg-open has recorded only the URL of the last console.
        self.assertEqual(wait_for("a browser is opened", opened.read_text), url)


def sizes_in(text):
    """Returns the bytes of each size in a text, such as "1.5 GiB"."""
    units = {"K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40, "P": 1 << 50}
    return [float(number) * units[unit] for number, unit in re.findall(r"([\d.]+)\s([KMGTP])iB", text)]


class CodedSpaceTest(ClusterTest):
    def free_space_text(self, erasure_code):
        """Starts a store of three volumes, and returns what its overview says about free space."""
        cluster = self.new_cluster(volumes=3, subvolumes=1, master_options=["--erasure", erasure_code])
        with Console(cluster) as console:
            console.wait_for_text("with 3 replicas")
            return re.search("Room for more data(.*)", console.text())[1]

    def test_the_space_for_large_objects_comes_first(self):
        text = self.free_space_text(erasure_code="2+1")

        self.assertRegex(text, r"^[\d.]+\s.iBof large objects.* of small objects, with 3 replicas each")
        # With 2+1, an object takes 1.5 times its size, which is half of what three replicas take.
        for_large_objects, for_small_objects, *_ = sizes_in(text)
        self.assertAlmostEqual(for_large_objects / for_small_objects, 2, delta=0.25)

    def test_a_code_with_too_few_volumes_promises_nothing(self):
        text = self.free_space_text(erasure_code="4+2")

        self.assertNotIn("large objects", text)
        headline, with_replicas, *_ = sizes_in(text)
        self.assertEqual(headline, with_replicas)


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
        self.expect(console.post("/drain?confirmed", volume="127.0.0.1:%d" % free_port()), 404)
        self.expect(console.post("/drain?confirmed", volume=name), 303)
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
        cluster.volumes[0].argv = [*own_disk, cluster.volumes[0].dir, *cluster.volumes[0].argv]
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

        with Raw(console.port, timeout=60) as waiting:
            waiting.send(get_request("/"))  # The overview needs the master, but the script does not.
            self.expect(console.get("/console.js"), 200)

            overview = self.expect(waiting.answer(), 502)
            self.assertIn(b"in time", overview.body)

    def test_an_empty_object_is_downloaded(self):
        s3_port = free_port()
        cluster = self.new_cluster(volumes=1, master_options=["--s3", str(s3_port)])
        console = self.enterContext(Console(cluster))
        self.expect(fetch("PUT", f"http://127.0.0.1:{s3_port}/bucket", b""), 200)
        self.expect(fetch("PUT", f"http://127.0.0.1:{s3_port}/bucket/empty", b""), 200)

        download = self.expect(console.get("/download?key=bucket/empty"), 200)

        self.assertEqual(download.body, b"")

    def test_downloads_go_at_the_pace_of_their_readers(self):
        cluster = self.new_cluster(volumes=1, master_options=["--s3", str(free_port())])
        console = self.enterContext(Console(cluster))
        value = os.urandom(MIB) * 64
        self.expect(cluster.put("/large", value), 201)

        # Four downloads of 64 MiB stall after their headers.
        readers = [self.enterContext(Raw(console.port, timeout=60, rcvbuf=65536)) for _ in range(4)]
        for reader in readers:
            _, headers = reader.send(get_request("/download?key=large")).head()
            self.assertEqual(headers["content-length"], str(len(value)))

        def rest(reader):
            with reader.sock.makefile("rb") as stream:
                return reader.buffer + stream.read()

        # One reader leaves, and another gets everything, without the console holding it in memory.
        leaving, finishing, interrupted, _ = readers
        leaving.close()
        self.assertTrue(rest(finishing) == value)
        if not SANITIZED:
            self.assertLess(console.peak_memory(), 40 * MIB)

        # A download breaks off if the master fails.
        cluster.master.kill()
        self.assertLess(len(rest(interrupted)), len(value))
        console.stop()

    def test_the_console_needs_the_ca_an_access_key_and_for_a_scrub_the_cluster_secret(self):
        ca = Authority()
        secret = Secret()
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
        leader = cluster.writer()
        follower = cluster.followers()[0]
        console = self.enterContext(Console(cluster, "-m", follower.url))
        console.wait_for_text(" at " + leader.url)

        leader.stop()

        console.wait_for_text(" at " + follower.url)
