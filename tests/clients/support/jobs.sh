# Functions for the tests of `larder disk`, `larder token` and `larder join`, on simulated machines.
# shellcheck shell=bash

# plug IMAGE MOUNT: mounts a disk in place of any disk at MOUNT. A new IMAGE is an empty disk.
plug()
{
    [ -e "$TOP/$1.img" ] || mkfs.ext4 -q "$TOP/$1.img" 512M >/dev/null
    ! mountpoint -q "$2" || umount --lazy "$2"
    mkdir -p "$2"
    mount -o loop "$TOP/$1.img" "$2"
}

# Stores small and large objects, which `intact` compares.
fill()
{
    mkdir "$TOP/objects"
    for i in {1..30}; do head -c $((i > 27 ? 1500000 : i)) /dev/urandom >"$TOP/objects/$i"; done
    larder put -r "$TOP/objects" objects/
}

intact()
{
    rm -rf ~/objects
    larder get -r objects/ ~/objects
    diff -r ~/objects "$TOP/objects"
}

# expect STATUS PATTERN COMMAND...: checks the command's exit status, and matches all its output.
expect()
{
    local said status=0
    said=$("${@:3}" 2>&1) || status=$?
    printf '%s# %s\n%s\n' "$HOSTNAME" "${*:3}" "$said"
    [[ $status = "$1" && $said =~ $2 ]] || { echo "expected $1 and '$2', but the status is $status" && false; }
}

says()
{
    expect 0 "$@"
}

# The service saves its membership record through a temporary file whenever a rebalance ends.
describe_machine()
{
    cat /etc/larder/* /run/larder-server.pid 2>&1 | md5sum || true
    find /mnt /srv -maxdepth 2 -ignore_readdir_race ! -name members.json.new -printf '%p %u %m\n' | sort
}

# Works like `expect`, and checks that the command has neither changed nor restarted anything.
harmless()
{
    local before
    before=$(describe_machine)
    expect "$@"
    diff <(echo "$before") <(describe_machine)
}

refuses()
{
    harmless 1 "$@"
}

# killed POINT COMMAND...: kills the command before or after a verb of systemctl, as in "before stop".
# Any other POINT is the beginning of a line of output. After that line, the command cannot get past its
# next call of systemctl, which waits for the lock on KILL_LOG (see PROGRAM in simulated_machines.py).
killed()
{
    KILL_AT=$1 KILL_LOG=$(mktemp "$TOP/killed.XXXX") python3 - "$@" <<'END'
import fcntl, os, signal, subprocess, sys, time
log, said = open(os.environ["KILL_LOG"]), "\n"
fcntl.flock(log, fcntl.LOCK_EX)
command = subprocess.Popen(sys.argv[2:], stderr=open(log.name, "a"))
while command.poll() is None:
    time.sleep(0.01)
    news = log.read()
    print(news, end="", flush=True)
    said += news
    if "\n" + sys.argv[1] in said:
        command.kill()
print(log.read(), end="")
assert command.wait() == -signal.SIGKILL, f"the command did not reach '{sys.argv[1]}'"
END
}

# signalled POINT COMMAND...: sends a hangup and Ctrl-C to the command's process group, as a terminal does,
# before or after a verb of systemctl. The command must say that it was interrupted.
signalled()
{
    local dir
    dir=$(mktemp -d "$TOP/signal.XXXX")
    install /dev/stdin "$dir/systemctl" <<END
#!/bin/sh
[ "$1" != "before \$1" ] || { kill -HUP -\$PPID; kill -INT -\$PPID; true; }
$(type -P systemctl) "\$@" || exit
[ "$1" != "after \$1" ] || { kill -HUP -\$PPID; kill -INT -\$PPID; true; }
END
    PATH=$dir:$PATH expect 1 'larder: interrupted' setsid --wait env --default-signal "${@:2}"
}

# raced SCRIPT COMMAND...: runs the script after the command's checks, just before each restart of the service.
raced()
{
    local dir
    dir=$(mktemp -d "$TOP/raced.XXXX")
    install /dev/stdin "$dir/systemctl" <<END
#!/bin/sh
[ "\$1" != restart ] || { $1; }
exec $(type -P systemctl) "\$@"
END
    PATH=$dir:$PATH "${@:2}"
}

# unread COMMAND...: runs the command with its output in a pipe that has no reader. It must exit with 1.
unread()
{
    local pipe status=0
    exec {pipe}> >(true)
    wait $!
    env --default-signal "$@" 1>&$pipe 2>&1 || status=$?
    exec {pipe}>&-
    [ $status = 1 ]
}

# answers TEXT COMMAND: runs a shell command on a terminal, on which TEXT is typed.
answers()
{
    printf '%b\n' "$1" | SHELL=/bin/bash script -qec "$2" /dev/null
}

# Prints a shell command that runs COMMAND as sudo does in a pipeline: in the background, until it reads
# from the terminal.
like_sudo()
{
    echo "set -m; SUDO_USER=ann $1 & wait \$!; fg"
}

# Waits until a command succeeds.
await()
{
    until eval "$*" &>/dev/null; do sleep 0.2; done
}
