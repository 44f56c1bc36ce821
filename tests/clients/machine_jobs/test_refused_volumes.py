"""`larder disk replace` and `larder join` on a machine whose volumes the store refuses.

Each test types the command that the journal or the status advises.
"""
from jobs import CONF, FAILOVER, VERIFY, JobsTest
from simulated_machines import START, STOP, on
from timing import real_timeouts

ONE, TWO = "/mnt/disk1/larder", "/mnt/disk2/larder"
JOURNAL = "cat $TOP/clone/$HOSTNAME-larder-server.log"
# Prints the MD5s of the objects in the volumes with this name.
FILES = """files() {
    find /mnt/disk?/larder/$1 -name .larder -prune -o -type f -exec md5sum {} + | cut -c-32 | sort
}"""


def read_advice(source):
    """Returns a script that waits for the advice in a command's output, and sets `advice` to it."""
    words = f"{{ {source} || true; }} | tr -s '\\n ' ' '"
    search = f"{words} | grep -o 'larder disk replace /[a-z0-9/]*' | sed -n 1p"
    return f"until advice=$({search}); do sleep 0.2; done"


class Refused(JobsTest):
    def first(self, *lines):
        return self.alone("store1", 1, *lines) + on("store1", "fill; larder token --listen 0.0.0.0 >token")

    def joined(self, host, *dirs):
        return (self.installed(host, len(dirs))
                + on(host, f"ssh store1 larder token | says Done larder join {' '.join(dirs)}"))

    def given_up(self):
        """Returns a script in which store2 returns with the only replicas of some objects."""
        return (self.alone("store1", 1, "replicas=1", "listen=0.0.0.0") + self.joined("store2", ONE, TWO)
                + on("store2", f"fill; {STOP}")
                + on("store1", """
                    larder remove-volume --lost --yes store2
                    await 'echo short-lived | larder put later'; larder rm later""")
                + on("store2", START))

    def test_a_machine_that_was_given_up_returns(self):
        self.check(self.given_up(), on("store2", f"""
            {FILES}; files volume >before
            {read_advice(JOURNAL)}
            grep "does not use.*'$advice'" <(larder status 2>&1)
            refuses 'refuses the volumes.*{ONE}.*{TWO}.*Nothing will be deleted.*--yes' $advice
            harmless 0 'will be renamed.*--dry-run' $advice --dry-run
            ssh store1 larder token | harmless 0 'will be renamed.*--dry-run' larder join --dry-run

            fallocate -l 512M /mnt/disk2/ballast || true
            refuses 'new volume in {TWO} needs up to.*larder recover' $advice --yes
            rm /mnt/disk2/ballast

            says 'Recovered [0-9]+ objects.*You may erase.*Done: {ONE} is up.*Done: {TWO} is up' \\
                answers y "$advice"
            files 'volume.old-*' | diff - before
            expect 1 '' grep Unfinished {CONF}; {VERIFY}

            refuses 'working disk.*larder recover {ONE}' $advice
            says 'larder recover {TWO}.*Do not erase' larder disk remove --yes {TWO}"""))

    def kill_and_finish(self, command):
        """The second run finds the volumes renamed, as after a kill just before the setup.

        A later run cannot read an old volume, and must leave the job unfinished.
        """
        self.check(self.given_up(), on("store2", f"""
            {FILES}; files volume >before; ssh store1 larder token >token
            killed 'after stop' {command}
            for disk in {ONE} {TWO}; do mv $disk/volume $disk/volume.old-1; done
            for point in 'before start' 'Searching the old disk'; do killed "$point" {command}; done

            chmod 0 {TWO}/volume.old-1
            expect 1 "Permission denied.*'larder recover' did not finish.*Keep the dir" {command}
            chmod 750 {TWO}/volume.old-1

            says 'You may erase.*Done: {ONE} is up.*Done: {TWO} is up' {command}
            files 'volume.old-*' | diff - before
            expect 1 '' grep Unfinished {CONF}; {VERIFY}"""))

    def test_a_killed_replacement_is_finished(self):
        self.kill_and_finish(f"larder disk replace --yes {ONE}")

    def test_a_killed_join_is_finished(self):
        self.kill_and_finish("larder join --yes --token token")

    def test_the_only_disk_is_put_back_after_its_replacement(self):
        self.check(self.first(), self.joined("store2", ONE), on("store2", f"""
            larder repair --wait; {STOP}; plug new /mnt/disk1
            says "old disk also has the store's secrets.*larder secrets replace" larder disk replace {ONE}
            {STOP}; plug boot2-1 /mnt/disk1; {START}
            {read_advice(JOURNAL)}
            ssh store1 larder token | refuses 'has replaced this disk.*--yes' larder join
            says 'has replaced it will be given up.*You may erase.*Done' answers y "$advice"
            {VERIFY}"""))

    @real_timeouts
    def test_writes_that_the_others_have_lost_to_a_snapshot_are_recovered(self):
        self.check(self.first(), self.joined("store2", ONE), self.joined("store3", ONE),
                   on("store3", f"larder repair --wait; {STOP}"),
                   on("store2", f"{STOP}; cp -a {ONE} /mnt/disk1/snapshot; {START}"),
                   on("store1", f"await 'echo abandoned | larder put abandoned'; {STOP}"),
                   on("store2", f"""
                       {STOP}; rm -r {ONE}; mv /mnt/disk1/snapshot {ONE}
                       ssh store3 {START} & {START}; wait $!
                       for i in {{1..20}}; do await "echo $i | larder put later/$i"; done"""),
                   on("store1", f"""
                       {START}; {read_advice("larder status 2>&1")}
                       says 'never received.*unknown +/abandoned.*'{FAILOVER} answers y "$advice" | tee said
                       grep "use 'larder recover {ONE}'" said
                       says 'You may erase' larder recover --unknown abandoned {ONE}
                       says '^abandoned$' larder get abandoned -; {VERIFY}"""))
