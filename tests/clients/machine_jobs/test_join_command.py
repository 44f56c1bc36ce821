"""`larder token`, `larder join` and `larder disk` on the services of several machines."""
import by_hand
from jobs import CONF, FAILOVER, KEEP, VERIFY, JobsTest
from simulated_machines import HOSTS, START, STOP, on
from timing import real_timeouts

ONE, TWO = "/mnt/disk1/larder", "/mnt/disk1/larder /mnt/disk2/larder"
TAKE_OVER = on("store1", f"""
    {STOP}; {by_hand.set_up("--sole-master")}; {START}
    await larder verify --repair --without store2,store3""")


class Grown(JobsTest):
    """The store begins on one machine, and keeps replicas."""

    def first(self, *lines):
        return self.alone("store1", 1, *lines) + on("store1", "fill; larder token --listen 0.0.0.0 >token")

    def joined(self, host):
        return self.installed(host, 1) + on(host, f"ssh store1 larder token | says Done larder join {ONE}")

    @real_timeouts
    def test_growing_and_replacing_with_kills(self):
        join = f"larder join --yes --token token {ONE}"
        self.check(self.alone("store1", 1), on("store1", """
            fill
            killed 'before restart' larder token --listen 0.0.0.0
            killed 'after restart' larder token --listen 0.0.0.0
            larder token --listen 0.0.0.0 >/dev/null
            """), self.installed("store2", 1), on("store2", f"""
            ssh store1 larder token >token
            for point in {{before,after}}' stop' {{before,after}}' enable' {{before,after}}' start'; do
                killed "$point" {join}
            done
            says 'store2:3001.*third machine' {join}
            """), self.installed("store3", 1), on("store3", f"""
            ssh store2 larder token | says {FAILOVER} larder join {ONE}; larder repair --wait
            plug only /mnt/disk1
            killed 'before start' larder disk replace {ONE}
            says {FAILOVER} larder disk replace {ONE}
            """), self.unplug("store1"), self.installed("store1", 1), on("store1", f"""
            ssh store2 larder token >token
            refuses 'old disks will be given up.*--yes' larder join {ONE} <token
            for point in 'after stop' 'before enable' 'after start' 'Waiting until every'; do
                killed "$point" {join}
                [ "$point" = 'after stop' ] || systemctl restart larder-server
            done
            says {FAILOVER}'.*{KEEP}' {join}; {VERIFY}"""))

    @real_timeouts
    def test_another_address_and_a_return(self):
        """No machine can resolve the name store6. The new store1 has another address than the old one."""
        self.check(self.first(), self.joined("store2"), self.installed("store6", 1), on("store6", f"""
            echo 127.0.1.1 store6 >>/etc/hosts
            ssh store1 larder token | says 'volume 192.0.2.6:3001' larder join {ONE}; larder repair --wait
            """), self.unplug("store1"), self.installed("store1", 1, number=7), on("store1", f"""
            KILL_AT='after start' expect 137 'knows this machine as 192.0.2.1' \\
                answers y 'ssh store2 larder token | larder join {ONE}'
            ssh store2 larder token | says 'volume 192.0.2.7:3001.*'{FAILOVER} larder join {ONE}
            expect 1 '' grep Unfinished {CONF}
            """), self.joined("store3"), on("store3", f"""
            larder retire store3; systemctl stop larder-server; plug again /mnt/disk1
            ssh store1 larder token | says 'volume store3:3001' larder join --yes {ONE}
            systemctl stop larder-server; rm /etc/larder/*; apt install larder_.deb
            ssh store1 larder token | says 'already belong.*volume store3:3001' larder join {ONE}
            {VERIFY}"""))

    def test_a_restart_that_stops_the_store_is_announced(self):
        add = "larder disk add /mnt/disk2/larder"
        self.check(self.first(), self.joined("store2"), self.joined("store3"), on("store2", f"""
            plug new /mnt/disk2; await 'larder status | grep "any one machine fails"'
            harmless 0 'and this machine will be unavailable' {add} --dry-run
            ssh store3 systemctl stop larder-server; await 'grep "stops if.*store2" <(larder status)'
            refuses 'and the whole store will be unavailable.*Continue.*--yes' answers n '{add}'
            refuses 'Continue.*--yes' answers n "$(like_sudo '{add}')"
            says 'and the whole store will be unavailable.*Done' {add}; intact"""))

    def test_a_machine_returns_with_its_disks(self):
        self.check(self.first("replicas=1"), self.joined("store2"), on("store2", f"""
            larder rebalance; ssh store1 larder token >token
            systemctl stop larder-server; rm /etc/larder/*; apt install larder_.deb; chown -R nobody {ONE}
            chgrp nogroup {ONE}; refuses '{ONE} has the files of a store' larder join /mnt/disk1 <token
            chown -R larder: {ONE}
            refuses 'is still in {ONE}' larder join /mnt/disk1/new <token
            says 'already belong.*Done' larder join /mnt/disk1 <token
            grep -x 'advertise = store2' {CONF}; intact
            says 'needs no file from store2:3001' larder retire store2; {STOP}
            expect 1 'refuses the volume.*larder add-volume store2:3001.*--yes' larder join {ONE} <token
            larder add-volume store2:3001; says Done larder join {ONE} <token; {VERIFY}"""))

    @real_timeouts
    def test_machines_join_a_survivor_one_by_one(self):
        """store2 returns with its disk, and store5 is new. store3 stays away."""
        self.check(self.first(), self.joined("store2"), self.joined("store3"),
                   on("store3", f"larder repair --wait; ssh store2 {STOP}; {STOP}"), TAKE_OVER,
                   on("store2", "ssh store1 larder token | says 'Done.*store2:3001' larder join; intact"),
                   self.joined("store5"), on("store5", "intact"))

    def test_a_member_needs_no_directories(self):
        self.check(self.first(), self.installed("store2", 2), on("store2", f"""
            ssh store1 larder token >token
            refuses 'one directory for each disk' larder join <token
            says Done larder join {TWO} <token
            harmless 0 'already belong.*Done: {ONE}.*Done: /mnt/disk2/larder' larder join <token

            {STOP}; umount /mnt/disk2; cp {CONF} before
            says 'Done: {ONE}' larder join <token; cmp before {CONF}"""))

    def test_a_missing_etcd_is_announced(self):
        self.check(self.first(), self.installed("store2", 1), on("store2", f"""
            ssh store1 larder token >token
            larder join --dry-run {ONE} <token 2>&1 | expect 1 '' grep etcd-server

            for program in $(type -Pa etcd); do mount --bind /dev/null $program; done
            harmless 0 'no.* failover.*apt install etcd-server' larder join --dry-run {ONE} <token"""))

    def test_a_retired_machine_with_a_file_that_the_index_lacks_must_be_kept(self):
        self.check(self.first("replicas=1"), self.joined("store2"), on("store2", f"""
            larder rebalance; cd {ONE}
            file=$(find volume -name "$(printf /objec | base64)*" | sed -n 1p); cp -a $file ~/file
            key=$(basename $file | cut -d. -f1 | base64 -d); larder rm $key; await "test ! -e $file"
            larder repair --wait; install -d -o larder $(dirname $file); cp -a ~/file $file; cd

            says 'Do not erase the disks of store2.*larder recover.*is retired' larder retire store2
            {STOP}; says 'You may erase {ONE}/volume' larder recover {ONE}"""))

    def test_a_moved_index_founds_the_cluster(self):
        self.check(self.alone("store1", 2, "replicas=2"), on("store1", f"""
            fill; echo 'ann a-long-secret-key read' | install -o larder -m 600 /dev/stdin {ONE}/users
            echo 'credentials = {ONE}/users' >>{CONF}; larder token --listen 0.0.0.0 >token
            """), self.joined("store2"), on("store1", f"""
            larder rebalance; larder repair --wait
            install -o larder -m 600 /dev/null {ONE}/more; echo 'volume-config = {ONE}/more' >>{CONF}
            says 'moves its index.*Keep {ONE}.*credentials' larder disk remove {ONE} | tee said
            grep 'Keep {ONE}.*volume-config' said; sed -i /^volume-config/d {CONF}
            expect 1 '' grep -E 'You may erase|Rebuilding' said $TOP/clone/*.log
            mv {ONE}/users /var/lib/larder; sed -i 's|{ONE}/users|/var/lib/larder/users|' {CONF}
            systemctl restart larder-server; rm -r {ONE}
            """), self.joined("store3"), on("store3", f"test -e {ONE}/index/CURRENT; {VERIFY}"))

    @real_timeouts
    def test_no_new_disk_has_the_port_of_an_old_disk(self):
        self.check(self.alone("store1", 2), on("store1", """
            fill; larder disk remove --replicas 1 /mnt/disk1
            sed -i 's/^replicas.*/replicas = auto/' /etc/larder/server.conf
            larder token --listen 0.0.0.0 >token
            """), self.joined("store2"), self.joined("store3"), on("store3", "larder repair --wait"),
                   self.unplug("store1"), self.installed("store1", 1), on("store1", f"""
            ssh store2 larder token | says 'old volume.*'{FAILOVER} larder join --yes {ONE} | tee said
            expect 1 '' grep -E '(ends|has no) failover' said $TOP/clone/*.log; {VERIFY}"""))

    def test_the_machine_with_the_only_index_is_replaced(self):
        self.check(self.first(), self.joined("store2"), on("store1", f"""
            larder repair --wait; systemctl stop larder-server; plug new /mnt/disk1
            refuses 'larder token . larder join' larder disk replace {ONE}
            ssh store2 larder token | refuses 'only index.*--allow-loss' larder join --yes {ONE}
            ssh store2 larder token | says Done larder join --yes --allow-loss {ONE}; {VERIFY}"""))

    def test_wrong_tokens_and_names_change_nothing(self):
        self.check(self.first("replicas=1"), self.alone("store5", 1, "listen=0.0.0.0"),
                   self.joined("store2"), on("store2", f"""
            larder rebalance
            ssh store5 larder token | refuses 'different store' larder join --yes {ONE}
            ssh store1 larder token | refuses 'larder disk add' larder join {TWO}
            ssh store1 larder token | harmless 0 Done larder join {ONE}
            harmless 2 'no token' larder join {ONE}
            echo 'Permission denied' | refuses 'not a complete token' larder join {ONE}
            systemctl stop larder-server; umount /mnt/disk1
            ssh store1 larder token | refuses 'root file system' larder join --yes {ONE}
            plug new /mnt/disk1
            ssh store5 larder token | refuses 'wrong token' larder join {ONE}
            refuses 'would be lost' larder disk replace {ONE}
            ssh store1 larder token | refuses 'would be lost' larder join --yes {ONE}
            plug boot3-1 /mnt/disk1; systemctl start larder-server
            """), self.installed("store3", 1), on("store3", f"""
            ssh store1 larder token | harmless 0 'as store3.*--dry-run' larder join --dry-run {ONE}
            hostname store2
            ssh store1 larder token | refuses 'another host name' larder join --yes --allow-loss {ONE}
            """), on("store1", VERIFY))


class Founded(JobsTest):
    """The store is founded with the line `machines`, and has an erasure code."""

    def founded(self, line):
        return ("".join(self.installed(host, 2) for host in HOSTS) + by_hand.prepare(HOSTS)
                + "".join(on(host, f"echo {line} >>{CONF}") for host in HOSTS) + by_hand.found()
                + on("store1", "await 'larder status | grep \"any one machine fails\"'; fill"))

    @real_timeouts
    def test_every_job_with_a_code(self):
        self.check(self.founded("erasure=4+2"), on("store2", f"""
            for i in 28 29 30; do await "larder stat objects/$i | grep of4+2"; done
            refuses 'fragments cannot be recreated' larder disk remove /mnt/disk2/larder
            plug third /mnt/disk3; says 'volume store2:3003' larder disk add /mnt/disk3/larder
            says 'You may erase' larder disk remove /mnt/disk1/larder
            plug second /mnt/disk2; says {FAILOVER} larder disk replace /mnt/disk2/larder
            """), on("store3", f"""
            systemctl stop larder-server; plug a /mnt/disk1; plug b /mnt/disk2
            refuses 'add its directory' larder disk replace {ONE}
            ssh store1 'umount --lazy /mnt/disk2; await "larder lost | grep objects"'
            refuses '3 objects would be lost' larder disk replace {TWO}
            ssh store1 'plug boot1-2 /mnt/disk2; await intact'
            says {FAILOVER} larder disk replace {TWO}; grep ^machines {CONF}
            plug boot3-2 /mnt/old; larder recover /mnt/old
            """), self.unplug("store2"), self.installed("store2", 2), on("store2", f"""
            ssh store3 larder token | says {FAILOVER} larder join --yes {TWO}
            """), self.installed("store5", 1), on("store5", f"""
            ssh store2 larder token | says 'volume store5:3001' larder join {ONE}; {VERIFY}"""))

    @real_timeouts
    def test_two_wiped_machines_are_refilled(self):
        join = f"larder join --yes {TWO} < <(ssh store1 larder token)"
        self.check(self.founded(""), *(self.unplug(host) + self.installed(host, 2) for host in HOSTS[1:]),
                   TAKE_OVER, on("store2", f"""
                       says 'Done.*still lack replicas, because store3:300. is down' {join}
                       expect 1 '' grep Unfinished {CONF}
                       find /mnt/disk?/larder/volume -name .larder -prune -o -type f -print | wc -l >count
                       [ $(cat count) -ge 30 ]"""),
                   on("store3", f"says {FAILOVER} {join}; {VERIFY}"))

    @real_timeouts
    def test_two_machines_need_not_name_a_third(self):
        self.check(self.founded(""), on("store3", "larder retire store3"), self.unplug("store3"),
                   *(on(host, f"sed -i s/,store3// {CONF}; systemctl restart larder-server")
                     for host in HOSTS[:2]), on("store2", "await larder status; " + VERIFY))
