"""Scripts for the jobs of larder-by-hand(7), in which the package's service stands for `larder server`."""
import procedures
from simulated_machines import HOSTS, START, STOP, on, runbook

PAGE = "tools/manual/internals/larder-by-hand.7.md"
CONF = "/etc/larder/server.conf"
AS_LARDER = "runuser -u larder -- "
INSTALL = "apt install -y ~/larder_*.deb; install -d -o larder -g larder -m 750 /mnt/disk{1,2}/larder"
AWAIT_STATUS = "until larder status >/dev/null; do sleep 0.2; done"
REPAIR = "larder repair --wait"
REFILL = f"{AWAIT_STATUS}; {REPAIR}; larder verify"


def quoted_code(job, beginning):
    """Returns the command or the options that begin with these words in the job's row of the table."""
    found, = [text for text in procedures.rows(PAGE, "The jobs")[job] if text.startswith(beginning)]
    return found


def set_up(options):
    return f"{AS_LARDER}larder server --setup-only --config {CONF} {options}"


def make_directory(mount):
    return f"install -d -o larder -g larder -m 750 {mount}/larder"


def prepare(hosts):
    """Installs the package on machines with two disks, and lists all three machines in server.conf."""
    return "".join(on(host, f"""
        {INSTALL}
        sed -i '/^voltimeout /!d' {CONF} # Only the harness's generous timeout stays.
        printf '%s\\n' 'machines = store1,store2,store3' 'secret = /etc/larder/secret' \\
            'secrets-dir = /var/lib/larder/secrets' 'dir = /mnt/disk1/larder,/mnt/disk2/larder' >>{CONF}""")
                   for host in hosts)


def found_cluster():
    """Gives the three prepared machines a new cluster secret, and starts them."""
    create_secret = on("store1", """
        cd /etc/larder
        (umask 027; openssl rand -hex 32 >secret)
        for host in store2 store3; do scp -p secret $host:$PWD; done""")
    return create_secret + "".join(on(host, f"chgrp larder /etc/larder/secret; {START}") for host in HOSTS)


def scrub(host):
    return runbook(host, "Scrub before a planned replacement", page=PAGE)


def add_disk(host, mount):
    return on(host, f"""
        {make_directory(mount)}; sed -i '/^dir/s|$|,{mount}/larder|' {CONF}
        systemctl restart larder-server; {AWAIT_STATUS}""")


def remove_disk(host, mount):
    directory = mount + "/larder"
    return on(host, f"""
        {quoted_code("Remove a disk", "larder drain").replace("DIR", directory)}
        {STOP}; sed -i 's|,{directory}||' {CONF}
        {set_up(quoted_code("Remove a disk", "--forget").replace("DIR", directory))}
        {START}; {REPAIR}; larder status""")


def swap_disk(test, host, mount):
    """Stops the machine, and mounts a new disk with an empty directory."""
    return (on(host, f"{STOP}; umount --lazy {mount}; sed -i '\\| {mount} |d' /etc/fstab")
            + test.mount_disk(host, mount) + on(host, make_directory(mount)))


def replace_disk(test, host, mount):
    fill = {"larder server": AS_LARDER + "larder server", "DIR": mount + "/larder",
            "OPTIONS": "--config " + CONF}
    return (swap_disk(test, host, mount) + runbook(host, "Replace a disk", [3], PAGE, **fill)
            + on(host, START) + runbook(host, "Replace a disk", [4], PAGE) + on(host, "larder status"))


def replace_only_disk(test, host):
    return swap_disk(test, host, "/mnt/disk1") + on(host, f"rm /var/lib/larder/has-store; {START}; {REFILL}")


def join(host, other):
    """Adds or replaces a machine, with the `--machines` and the `--secret` of another machine."""
    return on(host, f"""
        {INSTALL}
        ssh {other} cat {CONF} | grep -E '^(machines|secret|dir)' >{CONF}
        scp -p {other}:/etc/larder/secret /etc/larder/; chgrp larder /etc/larder/secret
        {START}; {REFILL}""")


def copy_token(host, other):
    """The service finds the token in /etc/larder, even if only root can read it."""
    return on(host, f"""
        {INSTALL}
        printf '%s\\n' 'dir = /mnt/disk1/larder,/mnt/disk2/larder' 'listen = 0.0.0.0' >{CONF}
        (umask 077; ssh {other} larder token >/etc/larder/token)""")


def replace_with_token(host, other):
    options = quoted_code("Replace a machine with a token", "--token").replace("FILE", "/etc/larder/token")
    return copy_token(host, other) + on(host, f"""
        install -d -o larder -g larder -m 750 /var/lib/larder; chown larder /etc/larder/token
        {set_up(options.replace("DIRS", "/mnt/disk1/larder,/mnt/disk2/larder"))}
        {START}; {REFILL}""")
