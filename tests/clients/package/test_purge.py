"""The package's purge names the directories that hold the store, and deletes none of them.

The purge lists a configured directory only if a server has used it, which the files members.json, .larder and
CURRENT show. The script runs on a simulated machine, and fails at the first command that fails.
"""
import shlex

from simulated_machines import SimulatedMachinesTest, on

# dpkg deletes the configuration between the two calls.
PURGE = """
sh $TOP/clone/tools/package/debian/postrm remove
rm /etc/larder/{server,master,volume}.conf
sh $TOP/clone/tools/package/debian/postrm purge
"""
INSTALL = "apt install larder_1.deb >/dev/null\n"

# It has a byte order mark, CRLF, comments, quotes, and directories that are not the store's.
SERVER_CONF = ('\ufeffdir = /mnt/a, /mnt/b c\r\n# dir = /mnt/unused\r\n DIR="/mnt/d" # new\r\n'
          "other-dir = /mnt/unused\r\ndir = /mnt/missing,/mnt/minio,/mnt/e")
# Only server.conf separates directories with commas, so "/mnt/v,2" is one directory.
KEPT = ["/mnt/a", "/mnt/b c", "/mnt/d", "/mnt/e", "/mnt/index", "/mnt/v,2", "/var/lib/larder"]


class PurgeTest(SimulatedMachinesTest):
    def test_without_and_with_a_store(self):
        said = self.run_isolated(
            "boot 1\n",
            on("store1", f"""
                {INSTALL} {PURGE}
                getent passwd larder || ls -A /var/lib
                {INSTALL}
                mkdir -p /mnt/unused /mnt/minio/.minio.sys {shlex.join(KEPT)} /mnt/{{e/volume,v\\,2}}/.larder
                touch /mnt/{{a,'b c',d,unused}}/members.json /mnt/index/CURRENT
                printf %s {shlex.quote(SERVER_CONF)} >/etc/larder/server.conf
                echo 'db = /mnt/index' >/etc/larder/master.conf
                echo 'dir = /mnt/v,2' >/etc/larder/volume-2.conf
                {PURGE}
                id larder >&2
                ls {shlex.join(KEPT)} /mnt/a/members.json >&2""")).stdout

        # The first purge has removed the user larder, and has printed nothing. The second purge lists the
        # directories between its first and its last line.
        self.assertEqual([line.strip() for line in said.splitlines()[1:-1]], KEPT)
