"""The status, the console and the log announce that a server's certificate is about to expire.

The warning begins up to 14 days before the expiry. A certificate for 90 days that is 80 days old has 10 left.
"""
import os
import shutil
from unittest import mock

from certificates import Authority
from clocks import DAY, Clock
from command_runner import ANY
from console import Console
from harness import ClusterTest
from masters import MastersTest
from waiting import wait_for, wait_for_log

CA = Authority()
LOGGED = "event=certificate-expiring"


def new_tls_options():
    """Returns the options of a server whose certificate the test can replace."""
    return CA.options(days=90)


def replace_certificate(options, age_days):
    """Overwrites a server's files with a certificate for 90 days that was issued `age_days` ago."""
    clock = Clock(CA.dir + "/clock")
    clock.shift(-age_days * DAY)
    with mock.patch.dict(os.environ, clock.environment()):
        cert, key = CA.issue(days=90)
    shutil.copy(cert, options[options.index("--tls-cert") + 1])
    shutil.copy(key, options[options.index("--tls-key") + 1])


def expiry_warning(cluster, master=None):
    """Returns what the status of a master says about expiring certificates, or an empty string."""
    status = cluster.admin("/admin/status", master or cluster.master)
    problems = [entry["problem"] for entry in status["problems"]]
    return " ".join(problem for problem in problems if "a TLS certificate expires" in problem)


class OneMaster(ClusterTest):
    def test_a_master_warns_until_its_certificate_is_renewed(self):
        tls = new_tls_options()
        cluster = self.new_cluster(volumes=1, master_options=tls, volume_options=new_tls_options())
        self.assertEqual(expiry_warning(cluster), "")
        self.assertNotIn(LOGGED, cluster.master.log_text())

        replace_certificate(tls, age_days=80)
        ending = "needed for the master on " + cluster.master.address
        wait_for("the status warns", lambda: expiry_warning(cluster).endswith(ending))
        wait_for_log(cluster.master, LOGGED)
        status = cluster.run_larder("status", "--tls-ca", CA.cert, exit_status=ANY)
        self.assertIn("a TLS certificate expires", status.stdout)
        with Console(cluster, "--tls-ca", CA.cert) as console:
            console.wait_for_text("TLS certificate expires")
        self.assertEqual(cluster.master.log_text().count(LOGGED), 1)

        replace_certificate(tls, age_days=0)
        wait_for("the warning ends", lambda: not expiry_warning(cluster))

    def test_the_status_names_a_volume(self):
        tls = new_tls_options()
        cluster = self.new_cluster(volumes=1, master_options=new_tls_options(), volume_options=tls)
        volume = cluster.volumes[0]

        replace_certificate(tls, age_days=80)
        wait_for("the status warns",
                 lambda: expiry_warning(cluster).endswith("is needed for the volume " + volume.address))
        wait_for_log(volume, LOGGED)

        replace_certificate(tls, age_days=0)
        wait_for("the warning ends", lambda: not expiry_warning(cluster))


class SeveralMasters(MastersTest):
    def test_the_leader_names_a_follower(self):
        tls = new_tls_options()
        cluster = self.new_masters(masters=2, volumes=1, master_options=tls, volume_options=tls)
        follower = cluster.followers()[0]
        expiring_tls = new_tls_options()
        replace_certificate(expiring_tls, age_days=80)

        # Only the follower gets the paths of the expiring certificate and its TLS key.
        follower.stop()
        replacements = dict(zip(tls, expiring_tls))
        follower.argv = [replacements.get(word, word) for word in follower.argv]
        follower.start()

        ending = "is needed for the master on " + follower.address
        for master in cluster.masters:
            wait_for("each master warns",
                     lambda master=master: expiry_warning(cluster, master).endswith(ending))
