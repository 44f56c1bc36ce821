"""The status, the console and the log announce that a server's certificate is about to expire."""
import os
import shutil
from unittest import mock

from certificates import Authority
from clocks import DAY, Clock
from console import Console
from harness import ClusterTest
from masters import MastersTest
from waiting import wait_for

CA = Authority()
LOGGED = "event=certificate-expiring"


def own_files():
    """Returns the options of a server whose certificate the test can replace."""
    return CA.options(days=90)


def replace(options, age_days):
    clock = Clock(CA.dir + "/clock")
    clock.shift(-age_days * DAY)
    with mock.patch.dict(os.environ, clock.environment()):
        cert, key = CA.issue(days=90)
    shutil.copy(cert, options[1])
    shutil.copy(key, options[3])


def warning(c, *master):
    return " ".join(problem["problem"] for problem in c.admin("/admin/status", *master)["problems"]
                    if "a TLS certificate expires" in problem["problem"])


def wait(what, condition):
    wait_for(what, condition, every=0.1)


class OneMaster(ClusterTest):
    def test_a_master_warns_until_its_certificate_is_renewed(self):
        tls = own_files()
        c = self.new_cluster(volumes=1, master_options=tls, volume_options=own_files())
        self.assertEqual(warning(c), "")
        self.assertNotIn(LOGGED, c.master.log_text())
        replace(tls, 80)
        wait("the status warns", lambda: warning(c).endswith("needed for the master on " + c.master.address))
        wait("the log warns", lambda: LOGGED in c.master.log_text())
        self.assertIn(b"a TLS certificate expires", c.larder("status", "--tls-ca", CA.cert).stdout)
        with Console(c, "--tls-ca", CA.cert) as console:
            console.shows("TLS certificate expires")
        self.assertEqual(c.master.log_text().count(LOGGED), 1)
        replace(tls, 0)
        wait("the warning ends", lambda: not warning(c))

    def test_the_status_names_a_volume(self):
        tls = own_files()
        c = self.new_cluster(volumes=1, master_options=own_files(), volume_options=tls)
        volume = c.volumes[0]
        replace(tls, 80)
        wait("the status warns", lambda: warning(c).endswith("is needed for the volume " + volume.address))
        wait("the log warns", lambda: LOGGED in volume.log_text())
        replace(tls, 0)
        wait("the warning ends", lambda: not warning(c))


class SeveralMasters(MastersTest):
    def test_the_leader_names_a_follower(self):
        tls = own_files()
        c = self.new_masters(masters=2, volumes=1, master_options=tls, volume_options=tls)
        follower, old = c.followers()[0], own_files()
        replace(old, 80)
        follower.stop()
        follower.argv = [dict(zip(tls, old)).get(word, word) for word in follower.argv]
        follower.start()
        for master in c.masters:
            wait("each master warns", lambda master=master: warning(c, master).endswith(
                "is needed for the master on " + follower.address))
