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

# The purge must parse this file as the server does. The file has a byte order mark, CRLF, comments, quotes,
# and no final newline.
SERVER_CONF = ("\ufeffdir = /mnt/a, /mnt/b c\r\n"
               "# dir = /mnt/unused\r\n"
               ' DIR="/mnt/d" # new\r\n'
               "other-dir = /mnt/unused\r\n"
               "dir = /mnt/missing,/mnt/minio,/mnt/e")
STORE_DIRECTORIES = ["/mnt/a", "/mnt/b c", "/mnt/d", "/mnt/e", "/mnt/index", "/mnt/v,2", "/var/lib/larder"]


class PurgeTest(SimulatedMachinesTest):
    def test_a_purge_keeps_and_lists_only_the_directories_of_a_store(self):
        output = self.run_isolated(
            "boot 1\n",
            on("store1", f"""
                # Without a store, the purge removes the user larder and its home, and nothing is printed.
                {INSTALL}
                {PURGE}
                getent passwd larder || ls -A /var/lib

                # Install the package again, and create directories that servers have used.
                {INSTALL}
                mkdir -p {shlex.join(STORE_DIRECTORIES)}
                touch /mnt/a/members.json '/mnt/b c/members.json' /mnt/d/members.json
                mkdir -p /mnt/e/volume/.larder /mnt/v,2/.larder
                touch /mnt/index/CURRENT

                # No setting names /mnt/unused, and /mnt/minio has only MinIO's data.
                mkdir -p /mnt/unused /mnt/minio/.minio.sys
                touch /mnt/unused/members.json

                # Only server.conf separates directories with commas, so /mnt/v,2 is one directory.
                printf %s {shlex.quote(SERVER_CONF)} >/etc/larder/server.conf
                echo 'db = /mnt/index' >/etc/larder/master.conf
                echo 'dir = /mnt/v,2' >/etc/larder/volume-2.conf

                # Now the purge keeps the user and the directories.
                {PURGE}
                id larder >&2
                ls {shlex.join(STORE_DIRECTORIES)} /mnt/a/members.json >&2""")).stdout

        # All output is from the second purge, which lists the directories between two other lines.
        _first_line, *listed, _last_line = output.splitlines()
        self.assertEqual([line.strip() for line in listed], STORE_DIRECTORIES)
