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
from command_runner import FAILURE
from harness import ROOT, ClusterTest, fetch, patience

SIGNED_CURL = ("curl -fsS --retry 30 --retry-connrefused --aws-sigv4 aws:amz:us-east-1:s3"
               " -H x-amz-content-sha256:UNSIGNED-PAYLOAD")
# container.sh simulates Docker. `compose_up COMMAND CHECK...` starts a container, and waits until CHECK
# succeeds in it. `publish PORT...` forwards ports into the container.
CONTAINER_SH = shlex.quote(os.path.join(ROOT, "tests/clients/support/container.sh"))
CONTAINERS_PAGE = "tools/manual/larder-containers.7.md"
MESSAGE_MAX = 100  # No message to the service manager has more bytes.

# These are pieces of scripts.
AWAIT_READY = "curl -fs --retry 120 --retry-delay 1 --retry-all-errors localhost:3000/admin/ready"
SAVE_LISTENING_PORTS = "ss -Hltn | awk '{print $4}' | sort -u >ports"
# The service writes to these directories, which are otherwise read-only in run_isolated().
MOUNT_EMPTY_SYSTEM_DIRECTORIES = "mount -t tmpfs none /var/lib; mount -t tmpfs none /run"


class InstallTest(CloneTest):
    def files(self, folder):
        """Returns the relative paths of all files below ~/folder, without any suffix .gz."""
        top = self.home / folder
        return {str(path.relative_to(top)).removesuffix(".gz")
                for path in top.rglob("*") if not path.is_dir()}

    def assert_includes(self, actual, expected):
        """Checks that `actual` has all the expected items, and others too."""
        missing = set(expected) - set(actual)
        self.assertEqual(missing, set())
        others = set(actual) - set(expected)
        self.assertNotEqual(others, set())

    def test_uninstall_removes_exactly_what_install_has_added(self):
        # Any new file in this folder must be installed as an example.
        self.run_in_clone("mkdir -p tools/monitoring; touch tools/monitoring/new.yml")
        self.run_in_clone("make install DESTDIR='~/a b'")

        # The program, the example and every page are installed. A page's name ends with its section.
        installed = self.files("a b/usr/local")
        pages = [source.stem for source in self.clone.rglob("*.[1-8].md")]
        page_paths = [f"share/man/man{page[-1]}/{page}" for page in pages]
        self.assert_includes(installed, ["bin/larder", "share/doc/larder/examples/new.yml", *page_paths])

        # The units name the installed programs.
        units = self.home / "a b/usr/local/lib/systemd/system"
        self.assertIn("\nExecStart=/usr/local/bin/larder-volume --config /etc/larder/volume-%i.conf\n",
                      (units / "larder-volume@.service").read_text())
        server_unit = (units / "larder-server.service").read_text()
        self.assert_includes(server_unit.splitlines(), [
            "ExecStart=/usr/local/lib/larder/start-server /usr/local/bin/larder /etc/larder",
            "Type=notify",
            "KillMode=mixed",
            "TimeoutStartSec=infinity",
            "ProtectSystem=strict",
            "SystemCallFilter=cachestat"])
        self.assertEqual(server_unit.count("ExecStart="), 1)

        # Uninstalling needs no build, and leaves other files alone.
        self.run_in_clone("""
            rm -r bin
            touch ~/'a b/usr/local/bin/other'
            make uninstall DESTDIR='~/a b'""")
        self.assertEqual(self.files("a b"), {"usr/local/bin/other"})

    def test_the_links_of_the_installed_pages_resolve(self):
        self.run_in_clone("make install DESTDIR=~/root")
        doc = self.home / "root/usr/local/share/doc/larder"

        # The pattern finds the targets of Markdown links, without their anchors. It skips URLs.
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

    def test_the_index_of_the_manual_is_installed_as_a_page(self):
        self.run_in_clone("""
            make deb install DESTDIR=~/root PREFIX=/usr
            dpkg-deb -x larder_*.deb ~/deb
            gunzip ~/deb/usr/share/man/*/*""")

        for tree in "root", "deb":
            source = self.run_in_clone(f"cat ~/{tree}/usr/share/man/man7/larder-manual.7").stdout
            self.assertRegex(source, r'(?m)^\.TH "?larder\\?-manual"? ')  # In roff, a hyphen may be escaped.

    def test_install_and_uninstall_keep_a_changed_configuration(self):
        self.run_in_clone("""
            mkdir -p ~/root/etc/larder
            echo 'db = mine' >~/root/etc/larder/master.conf
            make install DESTDIR=~/root
            make uninstall DESTDIR=~/root""")

        self.assertEqual(self.files("root"), {"etc/larder/master.conf"})
        self.assertEqual((self.home / "root/etc/larder/master.conf").read_text(), "db = mine\n")

    def test_the_package_has_the_same_files_as_an_installation(self):
        self.run_in_clone("""
            umask 077
            make deb install DESTDIR=~/root PREFIX=/usr
            dpkg-deb --extract larder_*_*.deb ~/deb
            dpkg-deb --control larder_*.deb ~/control""")

        # The package adds only a changelog, and its checksums are right.
        self.assertEqual(self.files("deb"), self.files("root") | {"usr/share/doc/larder/changelog"})
        self.run_in_clone("cd ~/deb; md5sum --quiet -c ~/control/md5sums")

        # Neither the umask nor the user of the build affects the files.
        listing = self.run_in_clone("dpkg-deb --contents larder_*.deb").stdout
        for line in listing.splitlines():
            self.assertRegex(line, "^([d-]rwxr-xr-x|-rw-r--r--) root/root ")

        # The package has its scripts, and declares its configuration files and its libraries.
        self.assert_includes(self.files("control"), ["postinst", "prerm", "postrm"])
        self.assertEqual((self.home / "control/conffiles").read_text().split(),
                         ["/etc/larder/master.conf", "/etc/larder/server.conf", "/etc/larder/volume.conf"])
        self.assertRegex((self.home / "control/control").read_text(),
                         r"\nDepends: libargon2.*libc6 \(>=.*libevent.*libisal.*ssl.*libunistring"
                         r".*libzip.*, libjose0,")

    def release_version(self):
        """Returns the number in the output of `larder --version`."""
        return self.run_in_clone("bin/larder --version").stdout.split()[1]

    def build_package_and_read_its_version(self):
        self.run_in_clone("make -s deb")
        # The quotes make this fail if an earlier package was left behind.
        return self.run_in_clone('dpkg-deb -f "$(ls larder_*.deb)" Version').stdout.strip()

    def assert_lower_version(self, lower, higher):
        self.run_in_clone(f"dpkg --compare-versions {lower} lt {higher}")

    def test_a_later_commit_has_a_higher_package_version(self):
        commit = "git -c user.name=a -c user.email=a commit --quiet --allow-empty"

        # A tree that only lies within another repository gets the release's version.
        self.run_in_clone(f"cd ~; git init -q; {commit} -m outer")
        version = self.build_package_and_read_its_version()
        self.assertEqual(version, self.release_version())
        self.assert_lower_version("0.1.0", version)

        # In the tree's own repository, every commit raises the version, whatever its date is.
        self.run_in_clone("git init -q")
        commit_times = {"the first commit": 1900000000, "the same time": 1900000000,
                        "an earlier time": 1800000000, "a later time": 1900000001}
        for case, seconds in commit_times.items():
            with self.subTest(case):
                previous_version = version
                self.run_in_clone(f"GIT_COMMITTER_DATE='{seconds} +0000' {commit} -m a")
                version = self.run_in_clone("tools/package/version.sh --package").stdout.strip()
                self.assert_lower_version(previous_version, version)

        # A new package has the last commit's version.
        self.assertEqual(self.build_package_and_read_its_version(), version)

        # A version that belongs to another release is refused.
        self.run_in_clone("make -s deb DEBVERSION=0.0.1", exit_status=FAILURE)

    def test_the_news_has_a_section_for_this_release(self):
        news = (self.clone / "tools/package/NEWS.md").read_text()

        self.assertIn(f"\n## {self.release_version()}\n", news)

    def test_the_example_configuration_is_a_store_on_loopback(self):
        output = self.run_isolated(f"""
            bin/larder-volume --config tools/package/volume.conf --dir data 2>volume.log &
            bin/larder-master --config tools/package/master.conf --db index 2>master.log &
            {AWAIT_READY}

            echo hello | bin/larder put greeting
            bin/larder get greeting
            bin/larder status
            {SAVE_LISTENING_PORTS}""").stdout

        # The output comes from the readiness check, the download and the status.
        self.assertRegex(output,
                         "(?s)^ready\nhello\nready\n.*note: each object has only one replica.*--replicas")
        self.assertEqual((self.clone / "ports").read_text().split(),
                         ["127.0.0.1:3000", "127.0.0.1:3001", "127.0.0.1:9000"])

    def test_the_command_finds_the_services_store_before_and_after_its_first_access_key(self):
        output = self.run_isolated(f"""
            # Start the store as the service does. The script's process must accept a reload.
            {MOUNT_EMPTY_SYSTEM_DIRECTORIES}
            cp -r tools/package edited
            echo 'log-level = info' >>edited/server.conf
            tools/package/start-server.sh bin/larder edited &>server.log &
            server=$!
            {AWAIT_READY}
            until grep -q 'Try it' server.log; do sleep 0.05; done
            {SAVE_LISTENING_PORTS}
            bin/larder reload $server

            # The command finds the store through the service's configuration.
            export LARDER_CONFIG_DIR=edited
            echo hello | bin/larder put greeting

            # After the first access key, the command finds its credentials, and curl has none.
            bin/larder key add app >/dev/null
            until grep -q Credentials server.log; do sleep 0.05; done
            bin/larder get greeting
            curl -s -o /dev/null -w '%{{http_code}}' localhost:3000/greeting""").stdout

        self.assertEqual(output, "ready\nhello\n401")
        self.assertEqual((self.clone / "ports").read_text().split(),
                         ["127.0.0.1:3000", "127.0.0.1:3001", "127.0.0.1:3080", "127.0.0.1:9000"])

    def test_the_untouched_service_names_init_but_starts_an_existing_store(self):
        output = self.run_isolated(f"""
            {MOUNT_EMPTY_SYSTEM_DIRECTORIES}
            tools/package/start-server.sh bin/larder tools/package 2>&1 || echo "exit status $?"

            # This prints nothing, unless a store was created.
            ls /var/lib

            bin/larder server --setup-only /var/lib/larder/store >/dev/null
            tools/package/start-server.sh bin/larder tools/package &>server.log &
            {AWAIT_READY}""").stdout

        self.assertRegex(output, "^.* has no store yet.*'larder init DIR...'.*\nexit status 2\nready\n$")

    def test_the_service_refuses_to_run_next_to_the_separate_services(self):
        for unit in "larder-master.service", "larder-volume@2.service":
            with self.subTest(unit):
                output = self.run_isolated(f"""
                    # systemd marks a running unit with this link.
                    {MOUNT_EMPTY_SYSTEM_DIRECTORIES}
                    mkdir -p /run/systemd/units
                    ln -s 0123 /run/systemd/units/invocation:{unit}

                    tools/package/start-server.sh bin/larder tools/package 2>&1 || echo "exit status $?"

                    # This prints nothing, unless a store was created.
                    ls /var/lib""").stdout

                self.assertRegex(output,
                                 f"^larder-server.service cannot run next to {unit}, .*\nexit status 2\n$")

    def test_the_manual_quotes_the_command_of_the_image(self):
        image = (self.clone / "tools/package/Containerfile").read_text()
        command = json.loads(re.search(r"^CMD (.*)", image, re.M)[1])

        self.assertIn(shlex.join(command), (self.clone / CONTAINERS_PAGE).read_text())

    def test_the_container_works_through_published_ports(self):
        steps = procedures.steps(CONTAINERS_PAGE, "Run the image")
        commands_of_the_page = "\n".join(line for step in steps for line in step)

        output = self.run_isolated(f". {CONTAINER_SH}\n", commands_of_the_page, """
            # The page's commands have fetched ca.pem, and have set $secret for the access key app.
            curl -fs --cacert ca.pem -u "app:$secret" https://localhost:9000/ | grep -q ListAllMyBuckets
            curl -fsL --cacert ca.pem https://localhost:3080/ | grep -qi '<html'
            docker stop larder""").stdout

        # The page's commands download the README that they have uploaded, and then print the status.
        self.assertIn((self.clone / "README.md").read_text() + "ready\n", output)

    def compose_example(self):
        """Returns the lines `name: value` of the manual's Compose file as a flat dictionary of texts."""
        page = (self.clone / CONTAINERS_PAGE).read_text()
        yaml = re.search(r"(?s)## Replace MinIO in a Compose file.*?```yaml\n(.*?)```", page)[1]
        return dict(re.findall(r"(?m)^ *(\w+): (.*?)(?: +#.*)?$", yaml))

    def test_the_compose_service_that_replaces_minio_serves_s3_and_the_console(self):
        service = self.compose_example()
        variables = {name: value for name, value in service.items() if name.isupper()}
        self.env.update(variables)

        # The simulated container can write only below /var/lib, so its volume is there.
        [volume] = json.loads(service["volumes"])
        mount_point = volume.partition(":")[2]
        command = service["command"].replace(mount_point, "/var/lib/data")

        # Each port is published under its own number, as in 9000:9000.
        ports = [re.fullmatch(r"(\d+):\1", pair)[1] for pair in json.loads(service["ports"])]
        _cmd_keyword, *health_check = json.loads(service["test"])

        output = self.run_isolated(f"""
            . {CONTAINER_SH}
            compose_up {shlex.quote(command)} {shlex.join(health_check)}
            publish {shlex.join(ports)}

            # MinIO's root user creates a bucket, and stores and reads an object.
            s3() {{ {SIGNED_CURL} -u "$MINIO_ROOT_USER:$MINIO_ROOT_PASSWORD" "$@"; }}
            s3 http://127.0.0.1:9000/reports -X PUT
            s3 http://127.0.0.1:9000/reports/file -T LICENSE
            s3 http://127.0.0.1:9000/reports/file | cmp LICENSE

            # An anonymous client requests that object, and the console.
            curl -sS http://127.0.0.1:9000/reports/file
            curl -fsSL --retry 30 --retry-all-errors http://127.0.0.1:9001/
            docker stop larder""").stdout

        # The bucket is private, the console is served, and no variable of the example is ignored.
        self.assertRegex(output, "(?s)AccessDenied.*<html")
        self.assertNotIn("ignored", (self.clone / "container.log").read_text())

    def test_a_compose_service_with_plain_http_creates_the_buckets_in_its_variable(self):
        self.env.update(LARDER_ROOT_USER="app", LARDER_ROOT_PASSWORD="change-me",
                        LARDER_BUCKETS="uploads,reports")

        output = self.run_isolated(f"""
            . {CONTAINER_SH}
            server='larder server --no-tls --relay --listen 0.0.0.0 --advertise localhost'
            compose_up "$server /var/lib/larder/store" larder status
            publish 9000

            # Store and read an object without creating its bucket, and then list the buckets.
            s3() {{ {SIGNED_CURL} -u "$LARDER_ROOT_USER:$LARDER_ROOT_PASSWORD" "$@"; }}
            s3 http://127.0.0.1:9000/reports/file -T LICENSE
            s3 http://127.0.0.1:9000/reports/file | cmp LICENSE
            s3 http://127.0.0.1:9000/
            docker stop larder""").stdout

        self.assertEqual(re.findall("<Name>(.*?)<", output), ["reports", "uploads"])

    def test_get_works_if_only_the_master_can_resolve_the_volumes_name(self):
        self.run_isolated(f"""
            echo 'me for-this-test admin' >keys
            bin/larder-volume --dir data 2>volume.log &

            # Only the master's /etc/hosts has the name volume1.
            echo '127.0.0.1 volume1' >hosts
            unshare --mount sh -ec 'mount --bind hosts /etc/hosts
                bin/larder-master --db index -r 1 -v volume1:3001 --relay --credentials keys \\
                    --protected-volumes' 2>master.log &
            {AWAIT_READY}

            # The program itself serves as a large file.
            export LARDER_CREDENTIALS=keys
            bin/larder put 'a b' bin/larder
            bin/larder get 'a b' | cmp - bin/larder""")


class NotifyTest(ClusterTest):
    """The test acts as systemd, and receives the servers' messages on the socket in NOTIFY_SOCKET. A name
    that begins with @ is an abstract socket."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=1, start=False)
        self.master = self.cluster.master
        [self.volume] = self.cluster.volumes

    def start_with_socket(self, server, name):
        with mock.patch.dict(os.environ, NOTIFY_SOCKET=name):
            server.start(wait=False)

    def listen_as_manager(self, name):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(name.replace("@", "\0"))
        manager.settimeout(60 * patience())
        return manager

    def assert_reports_ready_and_stopping(self, server, socket_name):
        manager = self.listen_as_manager(socket_name)

        self.start_with_socket(server, socket_name)
        self.assertEqual(manager.recv(MESSAGE_MAX), b"READY=1")

        # A reload neither ends the server nor sends a message.
        server.process.send_signal(signal.SIGHUP)
        self.expect(fetch("GET", server.url + "/admin/health"), 200)

        server.stop()
        self.assertEqual(manager.recv(MESSAGE_MAX), b"STOPPING=1")

    def test_a_master_reports_ready_and_stopping_to_a_socket_file(self):
        self.assert_reports_ready_and_stopping(self.master, socket_name=self.cluster.path("notify"))

    def test_a_volume_reports_ready_and_stopping_to_an_abstract_socket(self):
        self.assert_reports_ready_and_stopping(self.volume, socket_name="@" + self.cluster.dir)

    def test_a_master_waits_for_a_volume_that_starts_after_it(self):
        socket_name = self.cluster.path("notify")
        manager = self.listen_as_manager(socket_name)
        self.start_with_socket(self.master, socket_name)
        self.master.wait_ready()  # This waits only until the master responds to requests.

        self.volume.start(wait=False)

        # As soon as the master reports that it is ready, a PUT succeeds.
        self.assertEqual(manager.recv(MESSAGE_MAX), b"READY=1")
        self.expect(self.cluster.put("/k", "x"), 201)

    def test_a_server_that_cannot_start_sends_no_message(self):
        socket_name = self.cluster.path("notify")
        manager = self.listen_as_manager(socket_name)
        manager.setblocking(False)

        for server in self.master, self.volume:
            # The server cannot start, because its port is in use.
            with socket.create_server(("127.0.0.1", server.port)):
                self.start_with_socket(server, socket_name)
                exit_status = server.process.wait(60 * patience())
            server.process = None  # Otherwise the harness would report this exit as a crash.

            self.assertEqual(exit_status, 1)
            with self.assertRaises(BlockingIOError):
                manager.recv(MESSAGE_MAX)

    def assert_starts_and_logs_advice(self, server, socket_name):
        self.start_with_socket(server, socket_name)
        server.wait_ready()
        server.stop()

        self.assertIn("unset NOTIFY_SOCKET", server.log_text())

    def test_a_missing_socket_is_only_logged(self):
        self.assert_starts_and_logs_advice(self.master, socket_name=self.cluster.path("missing"))

    def test_a_name_that_is_too_long_for_a_socket_is_only_logged(self):
        self.assert_starts_and_logs_advice(self.volume, socket_name=self.cluster.path("long" * 50))
