"""Takes the manual's screenshots of the console again, from a store on three simulated machines.

Usage, as root and after `make programs`: python3 tests/clients/screenshots.py
It needs the Debian packages in PACKAGES, and names those that are missing. Each disk is a tmpfs of a
nominal size.
"""
import base64
import os
import pathlib
import random
import shutil
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster/support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "clients/support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))

from browser import ENTER, Browser, BrowserCase
from command_runner import run_command
from failover import is_redundant
from harness import ROOT, Server
from namespaces import NetworkTest
from supervised import LARDER
from waiting import wait_for

# The programs that the script needs, and their packages. No test needs pngquant, so tools/deps.sh lacks it.
PACKAGES = {"etcd": "etcd-server", "chromium": "chromium", "chromedriver": "chromium-driver",
            "pngquant": "pngquant", "ip": "iproute2"}
HOSTS = ["store1", "store2", "store3"]
DISKS = ["/mnt/disk1", "/mnt/disk2"]
WIDTH = 980
PHOTOS = ["2026/beach.jpg", "2026/garden.jpg", "2027/snow.jpg", "cat.jpg", "dog.jpg", "harbour.jpg"]
BUCKETS = {
    "backups": (["--retention", "30d"], ["monday.tar", "tuesday.tar"]),
    "photos": (["--versioning", "on", "--quota", "10G"], PHOTOS),
    "www": (["--public", "on"], ["logo.png"]),
}


class Screenshots(NetworkTest):
    element, click, type = BrowserCase.element, BrowserCase.click, BrowserCase.type

    def start_store(self):
        """Returns the first machine, once all three serve."""
        machines = [self.host(name) for name in HOSTS]
        hosts, secret = self.home / "hosts", self.home / "secret"
        hosts.write_text("127.0.0.1 localhost\n" + "".join(
            f"{machine.host} {name}\n" for machine, name in zip(machines, HOSTS)))
        secret.touch(0o600)
        secret.write_text(os.urandom(32).hex())
        run_command("mount", "--bind", hosts, "/etc/hosts")
        for machine in machines:
            self.inside(machine, "mount", "--bind", hosts, "/etc/hosts")
            self.inside(machine, "mount", "-t", "tmpfs", "none", "/mnt")
            for disk in DISKS:
                self.inside(machine, "mount", "--mkdir", "-t", "tmpfs", "-o", "size=100G", "none", disk)
            machine.launch("--machines", ",".join(HOSTS), "--secret", secret,
                           *(disk + "/larder" for disk in DISKS))
        for machine in machines:
            machine.await_banner()
        wait_for("all machines serve", lambda: is_redundant(machines[0], len(HOSTS)), ignoring=OSError)
        return machines[0]

    def fill_store(self, store):
        sizes = random.Random(1)
        for bucket, (settings, names) in BUCKETS.items():
            store.run_larder("bucket", bucket, "--create", *settings)
            for name in names:
                store.run_larder("put", f"{bucket}/{name}", data=bytes(sizes.randrange(200_000, 3_000_000)))
        store.run_larder("key", "add", "gallery", "--bucket", "photos")
        store.run_larder("key", "add", "auditor", "--permissions", "read", "--expires", "90d")
        store.run_larder("key", "group", "add", "staff", "--policy", "readonly")
        store.run_larder("key", "add", "ann", "--group", "staff")
        store.run_larder("scrub", "--wait")
        store.run_larder("repair", "--wait")
        wait_for("the buckets are counted",
                 lambda: '"current":true' in store.run_larder("bucket", "--json").stdout)

    def sign_in(self, store):
        """The browser may reach only 127.0.0.1, so it gets a console of its own there."""
        argv = [LARDER, "console", "--login", "--no-open", "--master", store.url,
                "--tls-ca", str(store.seen(store.settings["tls-ca"])), "--secret", str(self.home / "secret")]
        self.console = Server("console", argv, 3080, "/", str(self.home / "console.log"))
        self.console.url = "http://127.0.0.1:3080"
        self.addCleanup(self.console.start().kill)
        self.browser = self.enterContext(Browser(str(self.home)))
        name, secret_key = store.account()
        self.browser.do("url", url=self.console.url)
        self.type("[name=access-key]", name)
        self.type("[name=secret-key]", secret_key + ENTER)
        self.browser.wait_for_text("Sign out")

    def resize(self, height):
        self.browser.emulate("setDeviceMetricsOverride", width=WIDTH, height=height, deviceScaleFactor=1,
                             mobile=False)

    def take(self, picture, path, words):
        """Saves the whole page at the path, once it shows the words."""
        self.resize(100)
        self.browser.do("url", url=self.console.url + path)
        self.browser.wait_for_text(words)
        self.browser.value("document.documentElement.style.overflow = 'hidden'")
        self.resize(self.browser.value("document.documentElement.scrollHeight"))
        shot = self.browser.do("goog/cdp/execute", cmd="Page.captureScreenshot", params={})
        png = base64.b64decode(shot["data"])
        small = run_command("pngquant", "--strip", "--nofs", "64", "-", data=png).stdout_bytes
        target = pathlib.Path(ROOT, "tools/manual", picture)
        target.parent.mkdir(exist_ok=True)
        target.write_bytes(small)

    def runTest(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        store = self.start_store()
        self.fill_store(store)
        self.sign_in(store)
        self.take("pictures/console.png", "/", "Your data is safe")
        self.take("pictures/console-buckets.png", "/buckets", "photos")
        self.take("pictures/console-objects.png", "/keys?prefix=/photos/", "cat.jpg")
        self.take("pictures/console-keys.png", "/access-keys", "gallery")
        self.take("pictures/console-policy.png", "/bucket-policy?prefix=/photos/&template=public", "template")


if __name__ == "__main__":
    if missing := [package for program, package in PACKAGES.items() if not shutil.which(program)]:
        sys.exit("screenshots.py: some programs are missing. To install them, run: "
                 "apt-get install --no-install-recommends " + " ".join(missing))
    if sys.argv[1:] != ["--in-namespace"]:  # The script needs its own /etc/hosts.
        os.execvp("unshare", ["unshare", "--mount", sys.executable, __file__, "--in-namespace"])
    sys.exit(not unittest.TextTestRunner().run(Screenshots()).wasSuccessful())
