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


def compare(host):
    """Returns a script that compares MinIO, which runs on store2, with a machine's S3 endpoint."""
    return on("store2", f"""
        export AWS_CA_BUNDLE={DISK}/security/ca.pem READER_SECRET=$(cat ~/reader)
        {OLD_OBJECTS} compare {MINIO} https://{host}:9000""")


class ThreeMachines(JobsTest):
    @real_timeouts
    def test_a_failover_erasure_coding_and_a_rebuild(self):
        # A machine's own /root may hide these files.
        shutil.copy(program(self, "minio"), self.home)
        shutil.copy(pathlib.Path(__file__).with_name("old_objects.py"), self.home)

        store = self.new_store("store1", disks=1) + on("store1", "larder token --listen 0.0.0.0 >/dev/null")
        for host in HOSTS[1:]:
            store += self.new_machine(host, disks=1)
            store += on(host, f"ssh store1 larder token | larder join {DISK}")

        move = on("store2", f"""
            {AWAIT_FAILOVER}
            larder key add reader --permissions read | {SECRET_KEY} >~/reader
            export AWS_ACCESS_KEY_ID={ROOT_USER} AWS_SECRET_ACCESS_KEY={ROOT_PASSWORD}
            MINIO_ROOT_USER={ROOT_USER} MINIO_ROOT_PASSWORD={ROOT_PASSWORD} MINIO_UPDATE=off \\
                MINIO_BROWSER=off $TOP/minio server --address 127.0.0.1:9100 /mnt/minio &>~/minio.log &
            await curl -f {MINIO}/minio/health/cluster
            {OLD_OBJECTS} fill {MINIO}
            says 'every object has arrived' larder import {MINIO}""")

        # One of the three machines leads, so stopping each in turn causes a failover.
        failovers = ""
        for host, other in zip(HOSTS, [*HOSTS[1:], HOSTS[0]]):
            failovers += (on(host, "systemctl stop larder-server") + on(other, "await larder ls old/")
                          + compare(other) + on(host, f"systemctl start larder-server; {AWAIT_FAILOVER}"))

        coding = on("store1", """
            larder config set erasure 2+1 --yes
            await 'larder rebalance; larder stat old/parts | grep fragment'""")

        lose_index = f"systemctl stop larder-server; rm -r {DISK}/index"
        # Every machine loses its index, so the times and ETags must come from the objects' files.
        rebuild = ("".join(on(host, lose_index) for host in HOSTS)
                   + "".join(on(host, "systemctl start larder-server") for host in HOSTS)
                   + on("store1", "await larder rebuild --yes --take-over; await larder verify"))

        self.run_isolated(
            AWS,
            store,
            move,
            compare("store1"),
            failovers,
            coding,
            compare("store3"),
            rebuild,
            compare("store1"))
