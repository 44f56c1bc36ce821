"""Without --login, a console that has credentials admits only those who know the URL that it prints."""
import os
import pathlib
import subprocess

from access import Secret, basic, file_with
from certificates import Authority
from console import Console
from console_user import User, text_of
from harness import BIN, ClusterTest, fetch
from waiting import wait_for

CA = Authority()
SECRET = Secret().options
ACCESS_KEY = ["--credentials", file_with("owner owner-secret admin\n")]
OWNER = basic("owner:owner-secret")
WRONG_TOKEN = "0" * 64


class TokenTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "master_options": CA.options() + SECRET + ACCESS_KEY,
               "volume_options": CA.options() + SECRET}

    def setUp(self):
        self.object = self.key()
        self.expect(self.cluster.put(self.object, "private", **OWNER), 201)

    def console_with(self, credentials):
        return Console(self.cluster, "--tls-ca", CA.cert, *credentials)

    def test_another_user_can_neither_read_nor_change_anything(self):
        for credentials in (ACCESS_KEY, SECRET):
            with self.subTest(credentials[0]), self.console_with(credentials) as console:
                download = f"/download?key={self.object}"
                wrong_cookie = {"Cookie": f"larder-console-{console.port}={WRONG_TOKEN}"}

                for path in ("/", "/?token=", "/?token=" + WRONG_TOKEN, "/keys", "/events", download):
                    for headers in ({}, wrong_cookie):
                        refusal = self.expect(fetch("GET", console.url + path, headers=headers), 401)
                        self.assertIn("address that larder console printed", text_of(refusal))
                        self.assertNotIn("set-cookie", refusal.headers)
                        self.assertNotRegex(refusal.body, b"[0-9a-f]{64}")

                # A form's token does not replace the cookie.
                form = f"token={User(console).token}&key={self.object}".encode()
                self.expect(fetch("POST", console.url + "/delete", form), 401)

                self.assertEqual(console.get(download).body, b"private")

    def test_the_printed_url_sets_a_cookie_and_leaves_the_address_bar(self):
        with self.console_with(ACCESS_KEY) as console:
            response = self.expect(fetch("GET", console.printed_url, follow=False), 303)

            self.assertEqual(response.headers["location"], "/")
            self.assertIn("HttpOnly; SameSite=Strict", response.headers["set-cookie"])
            self.expect(User(console).post("/delete", key=self.object), 303)

    def test_a_restart_ends_the_token(self):
        with self.console_with(ACCESS_KEY) as console:
            old_url, old_cookie = console.printed_url, console.cookie

            console.stop()
            console.start()

            self.expect(fetch("GET", old_url, headers=old_cookie), 401)
            self.expect(console.get(), 200)

    def test_the_token_is_on_no_command_line(self):
        opener = pathlib.Path(self.cluster.path("xdg-open"))
        opened = pathlib.Path(self.cluster.path("opened"))
        opener.write_text(f"#!/bin/sh\necho \"$1\" >>'{opened}'\n")
        opener.chmod(0o700)
        opened.touch()

        def url_on_a_terminal(*options):
            ours, theirs = os.openpty()
            argv = [BIN + "/larder", "console", "-m", self.cluster.url, "--tls-ca", CA.cert, "--port", "0"]
            env = {"PATH": self.cluster.dir + ":" + os.defpath, "DISPLAY": "x"}
            with (open(ours) as lines,
                  subprocess.Popen([*argv, *options], stdout=theirs, stderr=theirs, env=env) as process):
                os.close(theirs)
                url = lines.readline()
                process.terminate()
            return url

        self.assertRegex(url_on_a_terminal(*ACCESS_KEY), r"/\?token=[0-9a-f]{64}$")
        url_without_token = url_on_a_terminal("--login")

        # The fake xdg-open has recorded only the second URL.
        self.assertEqual(wait_for("a browser is opened", opened.read_text), url_without_token)
