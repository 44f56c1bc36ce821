"""Follows larder-tutorial(7) in a clone, and the pages that set up one machine on a simulated one.

run_isolated() runs shell scripts, and fails at the first command that fails. commands() extracts the commands
of a page, and assert_shown() checks that the output which the page shows was printed. In the tutorial,
`start` and `stop` stand for a second terminal that runs the store. set_up_copy sets up a nightly offsite
copy, and run_night checks that it still works.
"""
import pathlib
import re
import shlex

import by_hand
import procedures
from client_store import VENV
from clone import CloneTest
from harness import ROOT
from simulated_machines import AWS, SimulatedMachinesTest, on, section
from transcript import SECRET_KEY, TERMINAL, assert_shown, commands, on_terminal

TUTORIAL = "tools/manual/larder-tutorial.7.md"
ONE_MACHINE = "tools/manual/larder-one-machine.7.md"
INSTALL = "tools/manual/larder-install.7.md"
# The store restarts when it gets its first access key, and then suggests `larder put` instead of curl.
AWAIT_RESTART = f"""
owner=$({SECRET_KEY} ~/new-key)
until grep -q ' put greeting$' store.log; do kill -0 $store; sleep 0.05; done
"""
ADD_APP = f"""
larder bucket photos --create
larder key add app --bucket photos | {SECRET_KEY} >$TOP/password
"""
# With that access key, a client stores "hello" and prints it.
USE_APP = """
scp root@store1:{ca} .
export AWS_ACCESS_KEY_ID=app AWS_SECRET_ACCESS_KEY=$(cat $TOP/password) AWS_CA_BUNDLE=$PWD/ca.pem
echo hello | aws --endpoint-url https://store1:9000 s3 cp - s3://photos/a
aws --endpoint-url https://store1:9000 s3 cp s3://photos/a -
"""
CREATE_CA = """
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=company -keyout company-key.pem -out company-ca.pem
"""
ISSUE_CERTIFICATE = """
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout key.pem -out cert.pem \\
    -CA company-ca.pem -CAkey company-key.pem \\
    -addext subjectAltName=DNS:store1 -addext basicConstraints=CA:FALSE
"""
AWAIT_RENEWAL = """
until curl -fs --cacert company-ca.pem -w '%{certs}' https://store1:9000/admin/ready | grep 'CN *= *renewed'
do sleep 0.1; done
"""
# The store runs twice without systemd, and the second run prints the object of the first.
WITHOUT_SYSTEMD = """
apt install ./larder_*.deb
rm -r /run/systemd
{prepare}

# With job control, the commands get their own process group, as they do in a terminal.
set -m
start() {{
    bash -ec {start} >>$TOP/clone/store.log 2>&1 &
    until larder status; do kill -0 $!; sleep 0.1; done
}}
press_ctrl_c() {{
    kill -INT -- -$!
    wait $!
}}

start
echo hello | larder put greeting
press_ctrl_c

start
larder get greeting
press_ctrl_c
"""


def sign_in(console, *, secret, curl_options=""):
    """Returns a script that signs in to the console as `owner`, and prints the list of buckets."""
    browse = f"curl -fsS {curl_options} -b cookies -c cookies"
    return (f'{browse} -d access-key=owner -d "secret-key={secret}" {console}/sign-in\n'
            f"{browse} {console}/buckets\n")


class TutorialTest(CloneTest):
    def test_every_step_prints_what_the_tutorial_shows(self):
        self.env.update(AWS_EC2_METADATA_DISABLED="true", PATH="%s/bin:%s" % (VENV, self.env["PATH"]))
        page = pathlib.Path(ROOT, TUTORIAL).read_text()

        # A reader types the first access key's command on a terminal, and is slower than the restart that
        # follows. AWAIT_RESTART also sets $owner to the new secret key.
        add_owner = "larder key add owner --permissions keys"
        add_app = "larder key add app"
        tutorial = commands(page)
        tutorial = tutorial.replace(add_app, AWAIT_RESTART + add_app)
        tutorial = tutorial.replace(add_owner, on_terminal(add_owner))

        output = self.run_isolated(
            TERMINAL,
            tutorial,
            sign_in("http://127.0.0.1:3080", secret="$owner"),
            """
                # After a restart, request an object without credentials, and then with them.
                stop
                start tools/start.sh
                curl -sL -o /dev/null -w '[%{http_code}]' localhost:3000/greeting
                curl -fsSL -u "owner:$owner" localhost:3000/greeting""").stdout

        assert_shown(output, page)
        # The access key owner is an administrator, and app is limited to the bucket docs.
        self.assertRegex(output,
                         r"(?s)Permissions: +admin,keys.*Permissions: +read,write\s+Prefixes: +/docs/")
        # A listing has both of the tutorial's files.
        self.assertRegex(output, r" LICENSE\n.* readme\n")
        # The console lists the bucket, and the restarted store serves only the client with credentials.
        self.assertRegex(output, r"(?s)>docs<.*\[401\]hello$")


class OneMachineTest(SimulatedMachinesTest):
    def follow(self, heading):
        """Returns a script with the commands of a section of larder-one-machine(7)."""
        return self.blocks(section(ONE_MACHINE, heading), ["store1", "client"], typed=True)

    def test_the_store_on_the_system_disk_has_one_replica(self):
        text = section(INSTALL, "Install the package")
        _build, install = commands(text).split("\n", 1)  # test_package builds the package.

        output = self.run_isolated(
            "boot 1\n",
            on("store1", install),
            on("store1", on_terminal("larder status"))).stdout

        self.assertRegex(output, r"(?m)^ready\nsurvives: no failure: there is only one replica$")

    def test_a_store_without_the_service_keeps_its_objects_across_ctrl_c(self):
        directories, configuration, start = [
            "\n".join(lines) for lines in procedures.steps(by_hand.PAGE, "Create a store")]
        script = WITHOUT_SYSTEMD.format(prepare=f"{directories}\n{configuration}", start=shlex.quote(start))

        output = self.run_isolated(self.boot(["store1"]) + on("store1", script)).stdout
        self.assertRegex(output, r"(?s)\bready\n.*\bready\n.*\bhello\n$")

    def test_the_page_sets_up_a_store_a_client_and_a_certificate(self):
        # The page names the path of the store's CA certificate in its text.
        ca = re.search(r"`(/\S+/ca\.pem)`", section(ONE_MACHINE, "Connect a client"))[1]

        # A renewal repeats only the section's first block, which installs the files. In the script, each
        # block is one ssh command.
        own_certificate = self.follow("Use your own certificate")
        start_of_second_block = own_certificate.index("\nssh ") + 1
        install_files = own_certificate[:start_of_second_block]

        output = self.run_isolated(
            AWS,
            # This starts a second simulated machine, with the name client.
            "boot 5 client\n",
            self.boot(["store1"], mounts=["/mnt/disk1", "/mnt/disk2", "/mnt/disk3"]),
            self.follow("Set up the store"),
            on("store1", on_terminal("larder status")),

            # A client uses S3 and the console.
            on("store1", ADD_APP),
            on("client", USE_APP.format(ca=ca)),
            on("client", "scp store1:/etc/larder/root-password ."),
            on("client", sign_in("https://store1:3080", secret="$(cat root-password)",
                                 curl_options="--cacert ca.pem")),
            on("store1", "set_up_copy"),

            # Install a certificate of the company's CA, and renew it.
            on("store1", CREATE_CA + ISSUE_CERTIFICATE.format(name="first")),
            on("client", "scp store1:/root/company-ca.pem ."),
            own_certificate,
            on("client", "curl --cacert company-ca.pem https://store1:9000/admin/ready"),
            on("store1", ISSUE_CERTIFICATE.format(name="renewed")),
            install_files,
            on("client", AWAIT_RENEWAL),

            # The offsite copy and the command still work with the new certificate.
            on("store1", "run_night"),
            on("store1", "larder get photos/a")).stdout

        # The store has three replicas on three disks. The volume of disk N has the port 300N.
        assert_shown(output, section(ONE_MACHINE, "Set up the store"))
        self.assertIn("with 3 replicas of each object", output)
        disks_that_are_up = re.findall(r"/mnt/disk(\d)/larder/volume +store1:300\1 +up", output)
        self.assertCountEqual(disks_that_are_up, ["1", "2", "3"])

        # The client has printed its object, the console's buckets, the store's readiness and the name in the
        # renewed certificate. Finally, store1 has printed the object.
        self.assertRegex(output, r"(?s)\nhello\n.*>photos<.*ready\n.*renewed\nhello\n$")
