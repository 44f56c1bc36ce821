"""Scripts for the jobs of larder-by-hand(7), in which the package's service stands for `larder server`.

That page describes the steps that commands such as `larder disk` and `larder join` take automatically. Each
function with a `host` returns a script for that simulated machine.
"""
import procedures
from simulated_machines import HOSTS, START, STOP, on, runbook

PAGE = "tools/manual/internals/larder-by-hand.7.md"
CONF = "/etc/larder/server.conf"
DIRS = "/mnt/disk1/larder,/mnt/disk2/larder"

# These are pieces of scripts.
AS_LARDER = "runuser -u larder -- "
INSTALL = "apt install -y ~/larder_*.deb; install -d -o larder -g larder -m 750 /mnt/disk{1,2}/larder"
AWAIT_STATUS = "until larder status >/dev/null; do sleep 0.2; done"
REPAIR = "larder repair --wait"
REFILL = f"{AWAIT_STATUS}; {REPAIR}; larder verify"


def quoted_code(job, beginning):
    """Returns the command or the options that begin with these words in the job's row of the page's table."""
    [found] = [text for text in procedures.rows(PAGE, "The jobs")[job] if text.startswith(beginning)]
    return found


def set_up(options):
    """Returns a command that applies these options to the stopped store, and starts no server."""
    return f"{AS_LARDER}larder server --setup-only --config {CONF} {options}"


def make_directory(mount):
    return f"install -d -o larder -g larder -m 750 {mount}/larder"


def prepare(hosts):
    """Installs the package on machines with two disks, and lists all three machines in server.conf."""
    commands = f"""
        {INSTALL}

        # Of the existing settings, only the generous timeout of JobsTest.new_machine() stays.
        sed -i '/^voltimeout /!d' {CONF}
        echo 'machines = store1,store2,store3' >>{CONF}
        echo 'secret = /etc/larder/secret' >>{CONF}
        echo 'secrets-dir = /var/lib/larder/secrets' >>{CONF}
        echo 'dir = {DIRS}' >>{CONF}"""
    return "".join(on(host, commands) for host in hosts)


def found_cluster():
    """Gives the three prepared machines a new cluster secret, and starts them."""
    script = on("store1", """
        cd /etc/larder
        (umask 027; openssl rand -hex 32 >secret)
        scp -p secret store2:/etc/larder
        scp -p secret store3:/etc/larder""")
    for host in HOSTS:
        script += on(host, f"""
            chgrp larder /etc/larder/secret
            {START}""")
    return script


def scrub(host):
    return runbook(host, "Scrub before a planned replacement", page=PAGE)


def add_disk(host, mount):
    return on(host, f"""
        {make_directory(mount)}

        # Append the directory to the line `dir`.
        sed -i '/^dir/s|$|,{mount}/larder|' {CONF}
        systemctl restart larder-server
        {AWAIT_STATUS}""")


def remove_disk(host, mount):
    directory = mount + "/larder"
    drain = quoted_code("Remove a disk", "larder drain").replace("DIR", directory)
    forget_option = quoted_code("Remove a disk", "--forget").replace("DIR", directory)
    return on(host, f"""
        {drain}

        # Remove the directory from the line `dir`, and from the store.
        {STOP}
        sed -i 's|,{directory}||' {CONF}
        {set_up(forget_option)}

        {START}
        {REPAIR}
        larder status""")


def swap_disk(test, host, mount):
    """Stops the machine, and mounts a new disk with an empty directory."""
    remove_old_disk = on(host, f"""
        {STOP}
        umount --lazy {mount}
        sed -i '\\| {mount} |d' /etc/fstab""")
    return remove_old_disk + test.mount_disk(host, mount) + on(host, make_directory(mount))


def replace_disk(test, host, mount):
    option = quoted_code("Replace a disk without the command", "--replace").replace("DIR", mount + "/larder")
    return swap_disk(test, host, mount) + on(host, f"""
        {set_up(option)}
        {START}
        {REPAIR}
        larder status""")


def replace_only_disk(test, host):
    return swap_disk(test, host, "/mnt/disk1") + on(host, f"""
        # This file records that the machine has had a store, and prevents a start with empty disks.
        rm /var/lib/larder/has-store
        {START}
        {REFILL}""")


def join(host, other):
    """Adds or replaces a machine, with the `--machines` and the `--secret` of another machine."""
    return on(host, f"""
        {INSTALL}
        ssh {other} cat {CONF} | grep -E '^(machines|secret|dir)' >{CONF}
        scp -p {other}:/etc/larder/secret /etc/larder/
        chgrp larder /etc/larder/secret

        {START}
        {REFILL}""")


def copy_token(host, other):
    """Installs the package, and fetches a token. The service finds it, although only root can read it."""
    return on(host, f"""
        {INSTALL}
        echo 'dir = {DIRS}' >{CONF}
        echo 'listen = 0.0.0.0' >>{CONF}
        (umask 077; ssh {other} larder token >/etc/larder/token)""")


def replace_with_token(host, other):
    """Lets a new machine take the place of the lost machine with its name."""
    options = quoted_code("Replace a machine with a token", "--token")
    options = options.replace("FILE", "/etc/larder/token").replace("DIRS", DIRS)
    return copy_token(host, other) + on(host, f"""
        # The setup runs as the user larder, who needs a home directory and the token.
        install -d -o larder -g larder -m 750 /var/lib/larder
        chown larder /etc/larder/token
        {set_up(options)}

        {START}
        {REFILL}""")
