"""`larder disk` and `larder join` change nothing if the store would refuse the disks as unencrypted.

A bucket with default encryption needs encrypted disks. The administrator *declares* that a machine's disks
are encrypted with the line encrypted-disks in server.conf.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. The
scripts use these functions (see support/jobs.py):

    says PATTERN COMMAND             expects the status 0 and this output
    refuses PATTERN COMMAND          expects the status 1, this output, and an unchanged machine
"""
from jobs import CONF, JobsTest
from s3_stores import DEFAULT_ENCRYPTION
from simulated_machines import on

# This is a quoted pattern for the refusal, which advises adding the line.
REFUSAL = f"\"default encryption.*'encrypted-disks' to {CONF}\""


class Undeclared(JobsTest):
    def test_a_disk_is_refused_until_it_is_declared_as_encrypted(self):
        self.run_isolated(
            self.new_machine("store1", disks=0),
            on("store1", f"""
                # The disks are declared, and the bucket `safe` gets default encryption. A new disk is fine.
                echo 'buckets = safe' >>{CONF}
                echo encrypted-disks >>{CONF}
                systemctl start larder-server
                curl -fsS -X PUT -H Content-Type: -d '{DEFAULT_ENCRYPTION.decode()}' \\
                    '127.0.0.1:9000/safe?encryption'
                says Done larder disk add --allow-shared /mnt/a
                larder repair --wait

                # Without the line encrypted-disks, no disk is accepted.
                sed -i '/^encrypted-disks$/d' {CONF}
                refuses {REFUSAL} larder disk add --allow-shared /mnt/b
                mv /mnt/a /mnt/old
                refuses {REFUSAL} larder disk replace --allow-shared /mnt/a

                # The line also counts in the volumes' own file.
                echo encrypted-disks >/etc/larder/more.conf
                echo 'volume-config = /etc/larder/more.conf' >>{CONF}
                says Done larder disk replace --allow-shared /mnt/a
                larder token --listen 0.0.0.0 >$TOP/token"""),

            # A machine that joins needs the line too.
            self.new_machine("store2", disks=0),
            on("store2", f"""
                refuses {REFUSAL} larder join --token $TOP/token /var/lib/larder/store
                echo encrypted-disks >>{CONF}
                says Done larder join --token $TOP/token /var/lib/larder/store"""))
