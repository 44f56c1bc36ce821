"""Old objects of a real MinIO keep their times and ETags on three machines with TLS.

The test builds one shell script for simulated machines. on(HOST, ...) runs commands on a machine, `await`
repeats a command until it succeeds, and `says PATTERN` checks its output. old_objects.py fills MinIO with
backdated objects, and its `compare` fails if a client sees any difference between the two stores.
"""
import pathlib
import shutil

from jobs import AWAIT_FAILOVER, JobsTest
from real_minio import ROOT_PASSWORD, ROOT_USER, program
from simulated_machines import AWS, HOSTS, on
from timing import real_timeouts
from transcript import SECRET_KEY

DISK = "/mnt/disk1/larder"
MINIO = "http://127.0.0.1:9100"
OLD_OBJECTS = 'PYTHONPATH=$(echo "$TOP"/venv/lib/python*/site-packages) python3 $TOP/old_objects.py'


def compare_minio_with(host):
    """Returns a script that compares MinIO, which runs on store2, with a machine's S3 endpoint."""
    return on("store2", f"""
        export AWS_CA_BUNDLE={DISK}/security/ca.pem READER_SECRET=$(cat ~/reader)
        {OLD_OBJECTS} compare {MINIO} https://{host}:9000""")


def import_from_minio():
    return on("store2", f"""
        # Wait until the store can lose a machine, and add the access key for the comparisons.
        {AWAIT_FAILOVER}
        larder key add reader --permissions read | {SECRET_KEY} >~/reader

        # Start MinIO.
        export AWS_ACCESS_KEY_ID={ROOT_USER} AWS_SECRET_ACCESS_KEY={ROOT_PASSWORD}
        MINIO_ROOT_USER={ROOT_USER} MINIO_ROOT_PASSWORD={ROOT_PASSWORD} MINIO_UPDATE=off \\
            MINIO_BROWSER=off $TOP/minio server --address 127.0.0.1:9100 /mnt/minio &>~/minio.log &
        await curl -f {MINIO}/minio/health/cluster

        # Fill it, and import its objects.
        {OLD_OBJECTS} fill {MINIO}
        says 'every object has arrived' larder import {MINIO}""")


def compare_during_outage(stopped, compared):
    script = on(stopped, "systemctl stop larder-server")
    script += on(compared, "await larder ls old/")
    script += compare_minio_with(compared)
    script += on(stopped, f"""
        systemctl start larder-server
        {AWAIT_FAILOVER}""")
    return script


def convert_to_erasure_coding():
    return on("store1", """
        larder config set erasure 2+1 --yes
        await 'larder rebalance; larder stat old/parts | grep fragment'""")


def lose_and_rebuild_every_index():
    script = ""
    for host in HOSTS:
        script += on(host, f"""
            systemctl stop larder-server
            rm -r {DISK}/index""")
    for host in HOSTS:
        script += on(host, "systemctl start larder-server")
    script += on("store1", """
        await larder rebuild --yes --take-over
        await larder verify""")
    return script


class ThreeMachines(JobsTest):
    def create_store(self):
        script = self.new_store("store1", disks=1)
        script += on("store1", "larder token --listen 0.0.0.0 >/dev/null")
        for host in "store2", "store3":
            script += self.new_machine(host, disks=1)
            script += on(host, f"ssh store1 larder token | larder join {DISK}")
        return script

    @real_timeouts
    def test_times_and_etags_survive_a_failover_erasure_coding_and_a_rebuild(self):
        # A machine's own /root may hide these files.
        shutil.copy(program(self, "minio"), self.home)
        shutil.copy(pathlib.Path(__file__).with_name("old_objects.py"), self.home)

        self.run_isolated(
            AWS,
            self.create_store(),
            import_from_minio(),
            compare_minio_with("store1"),

            # One of the three machines leads, so stopping each in turn causes a failover.
            compare_during_outage(stopped="store1", compared="store2"),
            compare_during_outage(stopped="store2", compared="store3"),
            compare_during_outage(stopped="store3", compared="store1"),

            convert_to_erasure_coding(),
            compare_minio_with("store3"),

            # Without any index, the times and ETags must come from the objects' files.
            lose_and_rebuild_every_index(),
            compare_minio_with("store1"))
