# Stands in for Docker in test_package.py. The container's command runs as process 1 and user 900, without
# capabilities, in its own network. The host reaches it only through the published ports.
# shellcheck shell=bash

in_container()
{
    nsenter --target "$container" --user --net --mount --uts --preserve-credentials \
        env PATH="$PWD/bin:$PATH" LARDER_CONFIG_DIR="$PWD/tools/package" "$@"
}

# Forwards the arguments, which are ports on the host's loopback interface, into the container's network.
publish()
{
    python3 - "$container" "$@" <<'END' &
import asyncio, ctypes, os, socket, sys

async def copy(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
    finally:
        writer.close()

async def forward(reader, writer):
    inner = await asyncio.open_connection("192.0.2.1", writer.get_extra_info("sockname")[1])
    await asyncio.gather(copy(reader, inner[1]), copy(inner[0], writer), return_exceptions=True)

async def serve():
    servers = [await asyncio.start_server(forward, sock=listener) for listener in listeners]
    await servers[0].serve_forever()

listeners = [socket.create_server(("127.0.0.1", int(port))) for port in sys.argv[2:]]
assert ctypes.CDLL(None).setns(os.open("/proc/%s/ns/net" % sys.argv[1], os.O_RDONLY), 0) == 0
asyncio.run(serve())
END
}

# Passes the command in $1 to the image's entry point.
launch()
{
    PATH=$PWD/bin:$PATH unshare --net --mount --uts --pid --fork sh -ec "
        ip link set lo up; ip address add 192.0.2.1 dev lo; hostname larder; mount -t tmpfs none /var/lib
        mount -t proc none /proc
        exec unshare --map-user=900 --map-group=900 tools/package/entrypoint.sh $1" &>container.log &
    engine=$!
}

# Like `docker compose up --wait`: launches $1, and returns once the other arguments succeed in the container.
compose_up()
{
    launch "$1"
    until container=$(pgrep --parent $engine larder-server) && in_container "${@:2}"; do
        kill -0 $engine
        sleep 0.05
    done
}

docker()
{
    case $1 in
    build) ;;
    run)
        local words="$*"
        # shellcheck disable=SC2046
        export $(grep -oP -- '-e \K\S+' <<<"$words")
        launch "$(grep -oP '^CMD \[\K[^]]*' tools/package/Containerfile | tr -d '",')"
        until grep -qs 'Try it' container.log; do
            kill -0 $engine
            sleep 0.05
        done
        container=$(pgrep --parent $engine)
        # shellcheck disable=SC2046
        publish $(grep -oP -- '-p 127.0.0.1:\K\d+' <<<"$words")
        ;;
    cp) cp "/proc/$container/root${2#*:}" "$3" ;;
    exec) in_container "${@:3}" ;;
    stop) kill "$container" && wait $engine ;;
    *) return 1 ;;
    esac
}
