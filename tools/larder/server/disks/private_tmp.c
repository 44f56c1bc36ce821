/* Checks that a machine's directories outlast a stop of its service. */
#include "tools/larder/server/disks/private_tmp.h"

#include <string.h>

#include "common/base/files/service_tmp.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/terminal/output.h"

void private_tmp_refuse(const char *path)
{
    output_error(
        "cannot use %s, because systemd would delete it whenever the service stops "
        "(PrivateTmp=). In server.conf, give a directory below /var/lib/larder, /mnt or /srv",
        path);
}

void private_tmp_warn(const char *path)
{
    output_error(
        "warning: systemd will delete %s when the service stops or restarts (PrivateTmp=). "
        "First follow "
        "larder-by-hand(7), 'Rescue a temporary directory'",
        path);
}

static bool check_directory(const char *path, bool is_new)
{
    if (!*path || !service_tmp_contains(path))
        return true;
    if (is_new)
        private_tmp_refuse(path);
    else
        private_tmp_warn(path);
    return !is_new;
}

bool private_tmp_check(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        /* A disk that is left out may hang, so it is not examined. */
        bool is_present = directories_uses(disk) || !disk->initialized;
        if (is_present && !check_directory(disk->path, !disk->initialized))
            return false;
    }

    const char *secrets = members->settings[SETTING_SECRETS_DIR];
    return check_directory(secrets, strcmp(secrets, members->secrets_at) != 0);
}
