"""Tests make install, uninstall and deb, and the servers' notifications to a service manager.

run_in_clone() runs a script in a copy of the source, and fails at the first command that fails.
run_isolated() adds a private network, so that the default ports are free: 3000 for the master, 3001 for a
volume, 3080 for the console and 9000 for S3.
"""
import json
import os
import re
import shlex
import signal
import socket
from unittest import mock

import procedures
from clone import CloneTest
from harness import ROOT, ClusterTest, fetch, patience

S3 = ("curl -fsS --retry 30 --retry-connrefused --aws-sigv4 aws:amz:us-east-1:s3"
      " -H x-amz-content-sha256:UNSIGNED-PAYLOAD")
# container.sh simulates Docker. `compose_up COMMAND CHECK...` starts a container, and waits until CHECK
# succeeds in it. `publish PORT...` forwards ports into the container.
CONTAINER_SH = shlex.quote(os.path.join(ROOT, "tests/clients/support/container.sh"))


class InstallTest(CloneTest):
    def files(self, folder):
        top = self.home / folder
        return {str(path.relative_to(top)).removesuffix(".gz")
                for path in top.rglob("*") if not path.is_dir()}

    def test_uninstall_takes_away_what_install_brought(self):
        # Any new file in this folder must be installed as an example.
        self.run_in_clone("mkdir -p tools/monitoring; touch tools/monitoring/new.yml")
        self.run_in_clone("make install DESTDIR='~/a b'")

        # The pages, the examples and the units are installed.
        pages = {"share/man/man%s/%s" % (path.stem[-1], path.stem)
                 for path in self.clone.rglob("*.[1-8].md")}
        self.assertLess(pages | {"bin/larder", "share/doc/larder/examples/new.yml"},
                        self.files("a b/usr/local"))
        self.assertIn("\nExecStart=/usr/local/bin/larder-volume --config /etc/larder/volume-%i.conf\n",
                      (self.home / "a b/usr/local/lib/systemd/system/larder-volume@.service").read_text())
        unit = (self.home / "a b/usr/local/lib/systemd/system/larder-server.service").read_text()
        self.assertLess({"ExecStart=/usr/local/lib/larder/start-server /usr/local/bin/larder /etc/larder",
                         "Type=notify", "KillMode=mixed", "TimeoutStartSec=infinity", "ProtectSystem=strict",
                         "SystemCallFilter=cachestat"}, set(unit.splitlines()))
        self.assertEqual(unit.count("ExecStart="), 1)

        # Uninstalling needs no build, and leaves other files alone.
        self.run_in_clone("rm -r bin; touch ~/'a b/usr/local/bin/other'; make uninstall DESTDIR='~/a b'")
        self.assertEqual(self.files("a b"), {"usr/local/bin/other"})

    def test_the_links_of_the_installed_pages_resolve(self):
        self.run_in_clone("make install DESTDIR=~/root")
        doc = self.home / "root/usr/local/share/doc/larder"
        links = [page.parent / link for page in doc.rglob("*.md")
                 for link in re.findall(r"\]\(([^):#]+)[)#]", page.read_text())]
        self.assertIn(doc / "tools/manual/larder-production.7.md", links)
        self.assertIn(doc / "tools/manual/README.md", links)
        self.assertEqual([link for link in links if not link.is_file()], [])

        # A link to a file that is not installed has become plain text.
        self.assertIn("tests every feature (`tests/README.md` in the source tree)",
                      (doc / "README.md").read_text())
        self.run_in_clone("make uninstall DESTDIR=~/root")
        self.assertFalse(doc.exists())

    def test_the_name_of_a_former_page_leads_to_its_successor(self):
        self.run_in_clone("""
            make deb install DESTDIR=~/root PREFIX=/usr
            dpkg-deb -x larder_*.deb ~/deb; gunzip ~/deb/usr/share/man/*/*""")
        table = (self.clone / "tools/manual/moved.txt").read_text()
        moved = re.findall(r"^(larder\S+) +(\S+)$", table, re.M)
        self.assertIn(("larder-runbooks.7", "larder-disks.7"), moved)
        for name, successor in [*moved, ("larder-manual.7", "larder-manual.7")]:
            for top in "root", "deb":
                # Like man, soelim resolves .so from the top of the manual's tree.
                page = self.run_in_clone("cd ~/%s/usr/share/man; soelim man%s/%s" % (top, name[-1], name))
                self.assertRegex(page.stdout, r'(?m)^\.TH "?%s"? ' % successor[:-2].replace("-", r"\\?-"))

    def test_a_changed_configuration_stays(self):
        self.run_in_clone("""
            mkdir -p ~/root/etc/larder; echo 'db = mine' >~/root/etc/larder/master.conf
            make install DESTDIR=~/root; make uninstall DESTDIR=~/root""")
        self.assertEqual(self.files("root"), {"etc/larder/master.conf"})
        self.assertEqual((self.home / "root/etc/larder/master.conf").read_text(), "db = mine\n")

    def test_the_package_has_the_same_files(self):
        listed = self.run_in_clone("""
            umask 077; make deb install DESTDIR=~/root PREFIX=/usr >&2
            dpkg-deb -x larder_*_*.deb ~/deb; dpkg-deb -e larder_*.deb ~/control
            dpkg-deb -c larder_*.deb; cd ~/deb; md5sum --quiet -c ~/control/md5sums""")
        self.assertEqual(self.files("deb"), self.files("root") | {"usr/share/doc/larder/changelog"})
        for line in listed.stdout.splitlines():
            self.assertRegex(line, "^([d-]rwxr-xr-x|-rw-r--r--) root/root ")
        self.assertLess({"postinst", "prerm", "postrm"}, self.files("control"))
        self.assertEqual((self.home / "control/conffiles").read_text().split(),
                         ["/etc/larder/master.conf", "/etc/larder/server.conf", "/etc/larder/volume.conf"])
        self.assertRegex((self.home / "control/control").read_text(),
                         r"\nDepends: libargon2.*libc6 \(>=.*libevent.*libisal.*ssl.*libunistring"
                         r".*libzip.*, libjose0,")

    def test_a_later_commit_has_a_higher_package_version(self):
        # The script builds a package in a tree that only lies within another repository, and then makes four
        # commits in the tree itself. Its last line checks that a DEBVERSION of another release is refused.
        release, plain, *later = self.run_in_clone("""
            bin/larder --version | cut -d ' ' -f 2
            git init -q ~; git -C ~ -c user.name=a -c user.email=a commit -qm outer --allow-empty
            make -s deb >&2; dpkg-deb -f larder_*.deb Version
            git init -q
            for time in 1900000000 1900000000 1800000000 1900000001; do
                GIT_COMMITTER_DATE="$time +0000" git -c user.name=a -c user.email=a commit -qm a --allow-empty
                tools/package/version.sh --package
            done
            make -s deb >&2; dpkg-deb -f "$(ls larder_*.deb)" Version
            make -s deb DEBVERSION=0.0.1 >&2 && exit 1; true""").stdout.split()

        # A tree without its own history gets the release's version. The last package has the last commit's
        # version.
        self.assertEqual(plain, release)
        self.assertEqual(later.pop(), later[-1])

        # Every commit raises the version, even if its date is the same or earlier.
        for lower, higher in zip(["0.1.0", plain, *later], [plain, *later]):
            self.run_in_clone(f"dpkg --compare-versions {lower} lt {higher}")

        self.assertIn(f"\n## {release}\n", (self.clone / "tools/package/NEWS.md").read_text())

    def test_the_example_configuration_is_a_store_on_loopback(self):
        said = self.run_isolated("""
            bin/larder-volume --config tools/package/volume.conf --dir data 2>volume.log &
            bin/larder-master --config tools/package/master.conf --db index 2>master.log &
            curl -fs --retry 120 --retry-delay 1 --retry-all-errors localhost:3000/admin/ready
            echo hello | bin/larder put greeting; bin/larder get greeting; bin/larder status
            ss -Hltn | awk '{print $4}' | sort -u >ports""").stdout
        self.assertRegex(said,
                         "(?s)^ready\nhello\nready\n.*note: each object has only one replica.*--replicas")
        self.assertEqual((self.clone / "ports").read_text().split(),
                         ["127.0.0.1:3000", "127.0.0.1:3001", "127.0.0.1:9000"])

    def test_the_command_finds_the_services_store_before_and_after_its_first_access_key(self):
        said = self.run_isolated("""
            mount -t tmpfs none /var/lib; mount -t tmpfs none /run
            tools/package/start-server.sh bin/larder tools/package &>server.log &
            curl -fs --retry 120 --retry-delay 1 --retry-all-errors localhost:3000/admin/ready
            until grep -q 'Try it' server.log; do sleep 0.05; done
            ss -Hltn | awk '{print $4}' | sort -u >ports
            bin/larder reload $!
            export LARDER_CONFIG_DIR=tools/package
            echo hello | bin/larder put greeting; bin/larder key add app >/dev/null
            until grep -q Credentials server.log; do sleep 0.05; done
            bin/larder get greeting; curl -s -o /dev/null -w '%{http_code}' localhost:3000/greeting""").stdout

        # The command finds its credentials, anonymous requests are refused, and all ports are on loopback.
        self.assertEqual(said, "ready\nhello\n401")
        self.assertEqual((self.clone / "ports").read_text().split(),
                         ["127.0.0.1:%d" % port for port in (3000, 3001, 3080, 9000)])

    def test_the_service_refuses_to_run_next_to_the_separate_services(self):
        """The link in /run/systemd/units is how systemd marks a running unit."""
        for unit in "larder-master.service", "larder-volume@2.service":
            said = self.run_isolated("""
                mount -t tmpfs none /var/lib; mount -t tmpfs none /run
                mkdir -p /run/systemd/units; ln -s 0123 /run/systemd/units/invocation:%s
                tools/package/start-server.sh bin/larder tools/package 2>&1 || echo $?
                ls /var/lib""" % unit).stdout
            self.assertRegex(said, "^larder-server.service cannot run next to %s, .*\n2\n$" % unit)

    def test_the_container_works_through_published_ports(self):
        steps = procedures.steps("tools/manual/larder-containers.7.md", "Run the image")
        image = (self.clone / "tools/package/Containerfile").read_text()
        command = json.loads(re.search(r"^CMD (.*)", image, re.M)[1])
        self.assertIn(shlex.join(command), (self.clone / "tools/manual/larder-containers.7.md").read_text())
        said = self.run_isolated("\n".join([
            ". " + CONTAINER_SH,
            *(line for step in steps for line in step),
            'curl -fs --cacert ca.pem -u "app:$secret" https://localhost:9000/ | grep -q ListAllMyBuckets',
            "curl -fsL --cacert ca.pem https://localhost:3080/ | grep -qi '<html'",
            "docker stop larder"])).stdout
        self.assertIn((self.clone / "README.md").read_text() + "ready\n", said)

    def test_the_compose_service_that_replaces_minio(self):
        page = (self.clone / "tools/manual/larder-containers.7.md").read_text()
        text = re.search(r"(?s)## Replace MinIO in a Compose file.*?```yaml\n(.*?)```", page)[1]
        service = dict(re.findall(r"(?m)^ *(\w+): (.*?)(?: +#.*)?$", text))
        self.env.update({name: value for name, value in service.items() if name.isupper()})
        # The simulated container can write only below /var/lib, so its volume is there.
        volume, = json.loads(service["volumes"])
        command = service["command"].replace(volume.partition(":")[2], "/var/lib/data")
        ports = [re.fullmatch(r"(\d+):\1", pair)[1] for pair in json.loads(service["ports"])]

        said = self.run_isolated(f"""
            . {CONTAINER_SH}
            compose_up {shlex.join([command, *json.loads(service["test"])[1:]])}
            publish {shlex.join(ports)}
            s3() {{ {S3} -u "$MINIO_ROOT_USER:$MINIO_ROOT_PASSWORD" "$@"; }}
            s3 http://127.0.0.1:9000/reports -X PUT
            s3 http://127.0.0.1:9000/reports/file -T LICENSE
            s3 http://127.0.0.1:9000/reports/file | cmp LICENSE
            curl -sS http://127.0.0.1:9000/reports/file
            curl -fsSL --retry 30 --retry-all-errors http://127.0.0.1:9001/
            docker stop larder""").stdout

        # The bucket is private, the console is served, and no variable of the example is ignored.
        self.assertRegex(said, "(?s)AccessDenied.*<html")
        self.assertNotIn("ignored", (self.clone / "container.log").read_text())

    def test_a_compose_service_with_plain_http_and_buckets(self):
        command = ("larder server --no-tls --relay --listen 0.0.0.0 --advertise localhost"
                   " /var/lib/larder/store")
        self.env.update(LARDER_ROOT_USER="app", LARDER_ROOT_PASSWORD="change-me",
                        LARDER_BUCKETS="uploads,reports")

        said = self.run_isolated("\n".join([
            ". " + CONTAINER_SH,
            f"compose_up {shlex.quote(command)} larder status",
            "publish 9000",
            "s3() { " + S3 + ' -u "$LARDER_ROOT_USER:$LARDER_ROOT_PASSWORD" "$@"; }',
            "s3 http://127.0.0.1:9000/reports/file -T LICENSE",
            "s3 http://127.0.0.1:9000/reports/file | cmp LICENSE",
            "s3 http://127.0.0.1:9000/",
            "docker stop larder"])).stdout

        self.assertEqual(re.findall("<Name>(.*?)<", said), sorted(self.env["LARDER_BUCKETS"].split(",")))

    def test_get_works_if_only_the_master_can_resolve_the_volumes_name(self):
        self.run_isolated("""
            echo '127.0.0.1 volume1' >hosts; echo 'me for-this-test admin' >keys
            bin/larder-volume --dir data 2>volume.log &
            unshare --mount sh -ec 'mount --bind hosts /etc/hosts
                bin/larder-master --db index -r 1 -v volume1:3001 --relay --credentials keys' 2>master.log &
            curl -fs --retry 120 --retry-delay 1 --retry-all-errors localhost:3000/admin/ready
            export LARDER_CREDENTIALS=keys
            bin/larder put 'a b' bin/larder; bin/larder get 'a b' | cmp - bin/larder""")


class NotifyTest(ClusterTest):
    """The test acts as systemd, and receives the servers' messages on the socket in NOTIFY_SOCKET. A name
    that begins with @ is an abstract socket."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=1, start=False)

    def start_with_socket(self, server, name):
        with mock.patch.dict(os.environ, NOTIFY_SOCKET=name):
            server.start(wait=False)

    def listen_as_manager(self, name):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(name.replace("@", "\0"))
        manager.settimeout(60 * patience())
        return manager

    def test_ready_when_it_listens_and_stopping_at_the_end(self):
        for server, name in zip(self.cluster.servers(),
                                (self.cluster.path("notify"), "@" + self.cluster.dir)):
            manager = self.listen_as_manager(name)
            self.start_with_socket(server, name)
            self.assertEqual(manager.recv(100), b"READY=1")
            # A reload neither ends the server nor sends a message.
            server.process.send_signal(signal.SIGHUP)
            self.expect(fetch("GET", server.url + "/admin/health"), 200)
            server.stop()
            self.assertEqual(manager.recv(100), b"STOPPING=1")

    def test_a_master_waits_for_a_volume_that_starts_after_it(self):
        manager = self.listen_as_manager(self.cluster.path("notify"))
        self.start_with_socket(self.cluster.master, self.cluster.path("notify"))
        self.cluster.master.wait_ready()
        self.cluster.volumes[0].start(wait=False)
        self.assertEqual(manager.recv(100), b"READY=1")
        self.expect(self.cluster.put("/k", "x"), 201)

    def test_not_ready_where_the_start_fails(self):
        manager = self.listen_as_manager(self.cluster.path("notify"))
        manager.setblocking(False)
        for server in self.cluster.servers():
            # The server cannot start, because its port is in use.
            with socket.create_server(("127.0.0.1", server.port)):
                self.start_with_socket(server, self.cluster.path("notify"))
                self.assertEqual(server.process.wait(60 * patience()), 1)
            server.process = None
            self.assertRaises(BlockingIOError, manager.recv, 100)

    def test_a_manager_that_is_not_there_is_only_logged(self):
        # The first socket does not exist, and the second name is too long for a socket.
        for server, name in zip(self.cluster.servers(), ("missing", "long" * 50)):
            self.start_with_socket(server, self.cluster.path(name))
            server.wait_ready()
            server.stop()
            self.assertIn("unset NOTIFY_SOCKET", server.log_text())
