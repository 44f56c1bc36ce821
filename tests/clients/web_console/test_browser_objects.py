"""Interrupted transfers, players, renames and the keyboard, in Chromium with TLS and a limited access key.

element(), click() and type() wait for the element with a CSS selector. browser.value() evaluates JavaScript,
in which an element's ID is also a variable. When the page's scripts are ready, they give its body the classes
"uploads" and "scripted".

The page uploads a file with one POST that begins the upload, and one PUT for each piece of 1 MiB.
"""
import base64
import os
import pathlib
import tempfile
import time

import sample_media
from access import basic, file_with
from browser import ENTER, TAB, BrowserCase
from certificates import Authority
from console import Console
from harness import SLOW, fetch
from tcp_relay import Disconnect, TcpRelay
from waiting import wait_for

MIB = 1 << 20
ACCOUNTS = file_with("team team-secret read,write /team/\n")
TEAM = basic("team:team-secret")


class CuttingRelay(TcpRelay):
    """Counts the bytes that the browser receives. Once a connection has received 3 MiB, the relay calls
    before_cut() and closes that connection. This happens only once."""

    def __init__(self, target_port, before_cut):
        self.before_cut = before_cut
        self.has_cut = False
        self.received = 0
        super().__init__(target_port)

    def on_response(self, connection, data):
        if connection.bytes_to_client >= 3 * MIB and not self.has_cut:
            self.before_cut()
            self.has_cut = True
            raise Disconnect
        self.received += len(data)
        return data


class ObjectsTest(BrowserCase):
    OPTIONS = {"master_options": ["--overwrite", "--credentials", ACCOUNTS], "volumes": 1, "subvolumes": 1}
    BROWSER_FLAGS = ("--ignore-certificate-errors",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        created = fetch("PUT", cls.cluster.url + "/admin/buckets/team", b"", basic("team:team-secret"))
        assert created.status == 200, created  # An upload would ask before it creates the bucket.

        cert, key = Authority().issue()
        cls.console = cls.enterClassContext(
            Console(cls.cluster, "--login", "--tls-cert", cert, "--tls-key", key))

    def open(self, path, url=None):
        """Signs in if necessary, which must lead to the same page."""
        self.browser.do("url", url=(url or self.console.url) + path)
        if self.browser.value("Boolean(document.getElementById('sign-in'))"):
            self.type("[name=access-key]", "team")
            self.type("[name=secret-key]", "team-secret" + ENTER)
        self.element("body.uploads #user")

    def put(self, key, body, **headers):
        self.expect(self.cluster.put(key, body, **TEAM, **headers), 201)

    def stored(self, key):
        return self.expect(self.cluster.get(key, **TEAM), 200).body

    def await_javascript(self, expression):
        """Waits until the expression is true in the page."""
        self.browser.until(expression, lambda: self.browser.value(expression))

    def devtools(self, command, **parameters):
        return self.browser.do("goog/cdp/execute", cmd=command, params=parameters)

    def expect_to_fit(self):
        """Checks that the page needs no horizontal scrolling, on a phone and in a window."""
        for width in 340, 1000:
            self.browser.emulate("setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1,
                                 mobile=True)
            self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), width)
        self.browser.emulate("clearDeviceMetricsOverride")

    # --- Uploads ---

    def pick(self, files):
        """Chooses files with these names and contents for an upload."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.home))
        for name, body in files.items():
            (folder / name).write_bytes(body)
        self.type("#picker", "\n".join(str(folder / name) for name in files))

    def expect_uploaded(self, folder, files):
        button_label = "uploads.querySelector('#stop').innerText"
        # The browser can take minutes for 200 uploads.
        wait_for("the uploads end", lambda: self.browser.value(button_label) == "Close",
                 within=300 * SLOW, every=0.5)
        self.assertEqual(self.browser.value("uploads.querySelector('p').innerText"), f"{len(files)} uploaded")
        for name, body in files.items():
            self.assertTrue(self.stored(folder + name) == body, name)

    def intercept(self, script):
        """Runs `script` instead of each request of an upload. It can use `url`, `count` and `send()`.

        `count` numbers the requests from 1, and send() sends the real request. A TypeError is how fetch()
        reports a lost connection.
        """
        self.browser.do("execute/sync", args=[], script="""
            const real = fetch;
            let count = 0;
            window.fetch = async (url, options) => {
              const send = () => real(url, options);
              if (!url.startsWith('/upload')) return send();
              count++;
              %s
            };""" % script)

    def set_offline(self, offline):
        self.devtools("Network.enable")
        self.devtools("Network.emulateNetworkConditions", offline=offline, latency=0, downloadThroughput=-1,
                      uploadThroughput=-1)

    def test_200_uploads_survive_ten_seconds_offline(self):
        # Each file has another size. Only the fourth file is large enough for a second piece.
        files = {f"{number:03}.bin": os.urandom(number) for number in range(200)}
        files["003.bin"] = os.urandom(3 * MIB)
        self.open("/keys?prefix=/team/many/")

        # That second piece waits until release() is called.
        self.intercept(f"""
            if (url.endsWith('offset={MIB}') && !window.release) await new Promise(go => window.release = go);
            return send();""")
        self.pick(files)
        self.await_javascript("Boolean(window.release)")

        # The browser goes offline after three files are complete.
        self.addCleanup(self.set_offline, False)
        self.set_offline(True)
        self.browser.value("release()")
        self.browser.wait_for_text(f"Trying again, {len(files) - 3} to go")
        self.expect_to_fit()
        time.sleep(10)

        self.set_offline(False)
        self.expect_uploaded("/team/many/", files)
        # The list has scrolled along with the uploads.
        self.assertGreater(self.browser.value("uploads.scrollTop"), 0)

    def test_every_response_of_an_upload_is_lost_once(self):
        files = {"empty": b"", "large": os.urandom(2 * MIB + 1)}
        self.open("/keys?prefix=/team/lost/")
        self.intercept("""
            const response = await send();
            if (count % 2) throw new TypeError();
            return response;""")

        self.pick(files)
        self.expect_uploaded("/team/lost/", files)

    def test_an_abandoned_upload_begins_again(self):
        files = {"large": os.urandom(2 * MIB)}
        self.open("/keys?prefix=/team/again/")
        # Before the second piece, the script cancels the upload at the console, without the page knowing.
        self.intercept("""
            if (count === 3)
              await real(url.replace('/', '/cancel-'), {method: 'POST', headers: options.headers});
            return send();""")

        self.pick(files)
        self.expect_uploaded("/team/again/", files)

    def test_an_upload_waits_for_the_master(self):
        self.open("/keys?prefix=/team/restart/")
        self.browser.value("void (performance.now = () => 0)")  # This stops the page's refresh.
        # The second request, which has the file's only piece, waits until release() is called.
        self.intercept("""
            if (count === 2) await new Promise(go => window.release = go);
            return send();""")
        self.pick({"a": b"a"})
        self.await_javascript("Boolean(window.release)")

        self.cluster.master.kill()
        self.browser.value("release()")
        self.browser.wait_for_text("Trying again")
        self.cluster.master.start()
        self.expect_uploaded("/team/restart/", {"a": b"a"})

    def test_an_unconfirmed_upload_is_not_called_canceled_and_can_be_retried(self):
        self.open("/keys?prefix=/team/retry/")
        # The upload begins, but then loses every connection until `isBack` is set.
        self.intercept("""
            if (count > 1 && !window.isBack) throw new TypeError();
            return send();""")
        self.pick({"a": b"a"})
        self.browser.wait_for_text("Trying again")

        # The user cancels, but the page cannot know whether the piece has arrived.
        self.click("#stop")
        self.browser.wait_for_text("may have been stored")
        self.expect_to_fit()

        self.browser.value("window.isBack = true")
        self.click("#retry")
        self.expect_uploaded("/team/retry/", {"a": b"a"})

    # --- Downloads ---

    def download_with_a_cut(self, name, meanwhile):
        """Returns the saved content, and the number of bytes that were transferred."""
        relay = self.enterContext(CuttingRelay(self.console.port, before_cut=meanwhile))
        self.open("/object?key=/team/" + name, "https://" + relay.address)
        self.click("#actions .primary")

        file = self.browser.downloads / name
        self.browser.until("the download ends", lambda: file.exists() and file.stat().st_size)
        self.assertTrue(relay.has_cut)
        return file.read_bytes(), relay.received

    def test_a_download_resumes(self):
        body = os.urandom(6 * MIB)
        self.put("/team/resumed.dat", body)

        saved, transferred = self.download_with_a_cut("resumed.dat", meanwhile=lambda: None)

        self.assertTrue(saved == body)
        # Starting again would have transferred the first 3 MiB and then all 6 MiB.
        self.assertLess(transferred, 9 * MIB)

    def test_a_download_never_joins_two_versions(self):
        new = os.urandom(6 * MIB)
        self.put("/team/replaced.dat", bytes(6 * MIB))

        saved, _ = self.download_with_a_cut("replaced.dat",
                                            meanwhile=lambda: self.put("/team/replaced.dat", new))

        self.assertTrue(saved == new)

    # --- Previews ---

    def picture(self, color):
        url = self.browser.do("execute/sync", args=[color], script="""
            const pen = document.createElement('canvas').getContext('2d');
            pen.fillStyle = arguments[0];
            pen.fillRect(0, 0, 300, 150);
            return pen.canvas.toDataURL('image/webp', 0.8);""")
        return base64.b64decode(url.partition(",")[2])

    def test_a_video_plays_from_its_middle(self):
        # The video shows each picture for one second, so it turns blue after 100 seconds.
        pictures = [self.picture("red")] * 100 + [self.picture("blue")] * 100
        self.put("/team/film.webm", sample_media.video(pictures, bytes_per_second=100_000))
        self.open("/object?key=/team/film.webm")
        self.await_javascript("(window.player = document.querySelector('video')).duration === 200")

        self.browser.value("(player.muted = true, player.currentTime = 100, player.play())")
        self.await_javascript("player.currentTime > 100.2")
        self.assertEqual(self.browser.value("player.played.start(0)"), 100)

        # A pixel of the current frame is blue.
        red, _green, blue, _alpha = self.browser.do("execute/sync", args=[], script="""
            const pen = document.createElement('canvas').getContext('2d');
            pen.drawImage(player, 0, 0);
            return [...pen.getImageData(9, 9, 1, 1).data];""")
        self.assertGreater(blue, red + 200)
        self.expect_to_fit()

    def test_sound_has_a_player(self):
        self.put("/team/quiet.wav", sample_media.silence(seconds=3))
        self.open("/object?key=/team/quiet.wav")
        self.await_javascript("document.querySelector('audio').duration === 3")
        self.expect_to_fit()

    def test_an_unplayable_video_is_explained(self):
        self.put("/team/broken.mp4", b"no video")
        self.open("/object?key=/team/broken.mp4")
        self.browser.wait_for_text("could not play")

    def test_a_pdf_file_opens_in_the_viewer(self):
        self.put("/team/report.pdf", sample_media.document("Annual report", padding=5 * MIB))
        self.open("/object?key=/team/report.pdf")

        def has_viewer():
            targets = self.devtools("Target.getTargets")["targetInfos"]
            return any(each["type"] == "iframe" and "report.pdf" in each["url"] for each in targets)
        self.browser.until("the viewer has the file", has_viewer)
        self.expect_to_fit()

    def open_page_and_preview(self, name, body, content_type, preview_status):
        """Stores an object, opens its page, and then opens the URL of its preview directly."""
        self.put("/team/" + name, body, Content_Type=content_type)
        self.open("/object?key=/team/" + name)

        # This proves that the browser's session gets the script, unless the type has no preview.
        preview = "/preview?key=/team/" + name
        status, received = self.browser.value(
            f"fetch('{preview}').then(async response => [response.status, await response.text()])")
        self.assertEqual(status, preview_status, name)
        if status == 200:
            self.assertEqual(received, body)

        self.browser.do("url", url=self.console.url + preview)

    def test_no_object_runs_a_script(self):
        script = "<script>localStorage.ran = 1</script>"
        page = "<!doctype html>" + script
        drawing = f"<svg xmlns='http://www.w3.org/2000/svg'>{script}</svg>"

        self.open_page_and_preview("a.html", page, "text/html", preview_status=415)
        self.open_page_and_preview("a.svg", drawing, "image/svg+xml", preview_status=200)
        # In these objects, the name and the type contradict each other.
        self.open_page_and_preview("a.pdf", page, "text/html", preview_status=200)
        self.open_page_and_preview("b.svg", drawing, "application/pdf", preview_status=200)
        self.open_page_and_preview("a.mp4", page, "text/html", preview_status=200)

        self.open("/keys")
        self.assertIsNone(self.browser.value("localStorage.ran"))

    # --- Renames and the keyboard ---

    def test_a_rename_asks_before_it_replaces(self):
        self.put("/team/drafts/draft.txt", b"new")
        self.put("/team/drafts/<b> 'é' 100%.txt", b"old")
        self.open("/object?key=/team/drafts/draft.txt")
        self.click("[href^='/rename']")
        self.element(".scripted #rename :focus")
        self.expect_to_fit()

        # The form has selected the name without its extension, so typing replaces only that part.
        self.browser.press("<b> 'é' 100%" + ENTER)
        self.browser.wait_for_text("<b> 'é' 100%.txt already exists")
        self.assertEqual(self.stored("/team/drafts/<b> 'é' 100%.txt"), b"old")
        self.expect_to_fit()

        self.click("#rename button")
        self.element("#preview")
        self.assertEqual(self.stored("/team/drafts/<b> 'é' 100%.txt"), b"new")

    def test_the_filter_is_near_and_keeps_the_focus(self):
        self.put("/team/photos/2030/IMG_1.jpg", b"x")
        self.open("/keys?prefix=/team/photos/&subfolders=1")
        # The first link of the page leads to the filter.
        self.browser.press(TAB + ENTER)
        self.element("#search:focus")

        # After each search, the filter has the focus again, so further typing extends it.
        self.browser.press("img" + ENTER)
        self.element(".scripted #search[value='img']:focus")
        self.browser.press("_*" + ENTER)
        self.element(".scripted #search[value='img_*']:focus")
        self.browser.wait_for_text("2030/IMG_1.jpg")

        # After Tab has left the filter, the key "/" returns to it without being typed.
        self.browser.press(TAB + "/")
        self.assertEqual(self.browser.value("document.activeElement.value"), "img_*")
        self.expect_to_fit()
