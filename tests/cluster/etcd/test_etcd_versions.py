"""Tests master clusters with other versions of etcd, and with an etcd that reads a config file.

The masters talk to etcd through its JSON gateway. tools/internal/etcds.sh builds the other versions into
CACHE. Each version there gets a class with the tests of QuotaCases (support/etcd_quota.py), which fill etcd
up to its quota, because each release series of etcd words its refusals differently.
"""
import glob
import os
import unittest

import masters
from etcd_quota import QuotaCases
from harness import fetch
from timing import racing
from waiting import wait_for, wait_for_log

CACHE = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"),
                     "larder-tests")


def add_quota_tests(program):
    """Adds a test class to this module, such as Etcd3_5_0Test for the program etcd-3.5.0."""
    class MastersWithThisEtcd(masters.Masters):
        ETCD = program

    version = os.path.basename(program).removeprefix("etcd-")
    class_name = f"Etcd{version.replace('.', '_')}Test"
    bases = (QuotaCases, masters.MastersTest)
    globals()[class_name] = type(class_name, bases, {"cluster_class": MastersWithThisEtcd})


for etcd_program in sorted(glob.glob(os.path.join(CACHE, "etcd-*[0-9]"))):
    add_quota_tests(etcd_program)


class EtcdWithConfigFile(masters.Masters):
    """etcd reads a config file, in which case 3.4 turns its JSON gateway off by default. The masters get
    etcd's address with a trailing slash."""

    def command(self, name, argv):
        """The harness passes the command lines of etcd and of the masters through this method."""
        is_master = not name.startswith("etcd")
        if is_master:
            etcd_url = self.etcds[0].url
            return [etcd_url + "/" if word == etcd_url else word for word in argv]

        # etcd's options, each of which has a value, move into the config file.
        program, *options = argv
        self.etcd_settings = dict(zip(options[0::2], options[1::2]))
        self.write_etcd_config(gateway="true")
        return [program, "--config-file", self.path("etcd.conf")]

    def write_etcd_config(self, gateway):
        with open(self.path("etcd.conf"), "w", encoding="utf-8") as config:
            for option, value in self.etcd_settings.items():
                config.write(f"{option.removeprefix('--')}: {value}\n")
            config.write(f"enable-grpc-gateway: {gateway}\n")


class ConfigFileTest(masters.MastersTest):
    cluster_class = EtcdWithConfigFile

    def test_a_disabled_gateway_is_reported_until_it_is_enabled(self):
        cluster = self.new_masters(masters=1)
        master = cluster.master
        (etcd,) = cluster.etcds
        self.expect(cluster.put_at(master, "/before", "value"), 201)

        # Without etcd's gateway, both the responses and the log name the setting.
        advice = "enable-grpc-gateway: true"
        etcd.kill()
        cluster.write_etcd_config(gateway="false")
        with racing():  # The harness must not wait for the master, which cannot use this etcd.
            etcd.start()
        wait_for("a refusal says what to do",
                 lambda: advice in fetch("GET", master.url + "/before").body.decode())
        wait_for_log(master, advice)

        # The master recovers without a restart once the gateway is enabled.
        etcd.kill()
        cluster.write_etcd_config(gateway="true")
        etcd.start()
        cluster.put_soon(master, "/after", "value", seconds=30)


if __name__ == "__main__":
    unittest.main()
