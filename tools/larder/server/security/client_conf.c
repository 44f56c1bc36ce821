/* Formats client.conf for each of the machine's directories. */
#include "tools/larder/server/security/client_conf.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/format/network/address.h"
#include "common/format/network/origin.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/processes/backup_job.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/value.h"

/* Appends the line `name` with the file's path, unless that is "". A file in DIR/security is
 * replaced by the copy on `disk`, so that the command works as long as that disk does. There are no
 * such copies with --secrets-dir. */
static void add_file(const struct machine *machine, const struct disk *disk, const char *name,
                     const char *path, struct buf *text)
{
    const struct disk *home = secrets_home(machine);
    char prefix[FILE_PATH_SIZE];
    int len = snprintf(prefix, sizeof prefix, "%s/%s/", home->path, secrets_folder(machine));
    if (disk != home && home != &machine->secrets && strncmp(path, prefix, (size_t)len) == 0)
        buf_addf(text, "%s = \"%s/security-copy/%s\"\n", name, disk->path, path + len);
    else if (*path)
        buf_addf(text, "%s = \"%s\"\n", name, path);
}

static void add_s3(const struct machine *machine, const char *scheme, struct buf *text)
{
    const struct membership *members = machine->members;
    char host[NETWORK_HOST_SIZE], address[VOLUME_NAME_MAX + 1];

    /* A machine without a master names the S3 endpoint of the master that it uses. */
    unsigned port = role_of(members) == ROLE_VOLUMES ? 0 : machine->options->s3_port;
    for (size_t i = 0; members->roster && i < members->roster->count && !port; i++)
        if (role_of(members) == ROLE_VOLUMES &&
            strcmp(members->roster->machines[i].address, machine->master) == 0)
            port = members->roster->machines[i].s3_port;

    (void)addresses_split(machine->master, host);
    (void)address_format(address, sizeof address, host, port);
    if (port)
        buf_addf(text, "s3 = %s%s\n", scheme, address);

    const char *typed = setting_shared_value(machine, SHARED_S3_URL);
    char url[ORIGIN_SIZE];
    if (typed && !strncasecmp(typed, "http", 4) && !origin_normalize(typed, url))
        buf_addf(text, "s3-url = %s\n", url);
}

/* The file names the credentials even if there are none, so that `larder key add` can create
 * them. */
static void add_accounts(const struct machine *machine, struct buf *text)
{
    const struct membership *members = machine->members;
    const char *given = members->settings[SETTING_CREDENTIALS];
    if (*given)
        buf_addf(text, "accounts = \"%s\"\n", given);
    else
        buf_addf(text, "accounts = \"%s/%s/credentials\"\n", secrets_home(machine)->path,
                 secrets_folder(machine));
}

void client_conf_write(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *scheme = members->tls ? "https://" : "http://";
    for (const struct disk *disk = members->disks; disk < members->disks + members->disk_count;
         disk++) {
        SCOPED_BUF text = {}, ca = {};
        if (!directories_uses(disk))
            continue;

        buf_adds(&text, "# 'larder server' writes this file, and 'larder --store DIR' reads it.\n"
                        "master = ");
        role_list_masters(machine, scheme, &text);
        buf_addf(&text, "\nadvertise = %s\n", machine->own);
        add_s3(machine, scheme, &text);
        security_add_public_ca(machine, disk, &ca);
        add_file(machine, disk, "tls-ca", buf_text(&ca), &text);
        add_file(machine, disk, "secret", machine->paths.secret, &text);
        add_accounts(machine, &text);
        buf_addf(&text, "offsite = \"%s/" BACKUP_JOB_FOLDER "\"\n", secrets_home(machine)->path);

        (void)files_write(disk, "client.conf", &text, FILE_PUBLIC);
    }
}
