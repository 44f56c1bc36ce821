/* Translates the machine's state into options. Each option is one argument, "--NAME=VALUE". */
#include "tools/larder/server/processes/programs.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/format/network/scheme.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/options/encrypted_disks.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/value.h"

/* Adds the option unless its value is NULL or empty. */
static void add_text(struct child *child, const char *name, const char *value)
{
    if (value && *value)
        child_add(child, "--%s=%s", name, value);
}

/* Says which users a server or the console serves. */
static void add_users(const struct machine *machine, struct child *child)
{
    child_add(child, "%s", security_refuses_strangers(machine) ? "--no-all-users" : "--all-users");
}

/* Adds the settings of a server that listens on `port`. */
static void add_settings(const struct machine *machine, enum recipient to, unsigned port,
                         struct child *child)
{
    for (const struct setting_spec *setting = settings_table(); setting->name; setting++) {
        if (!(setting->to & to))
            continue;

        SCOPED_BUF scratch = {};
        struct setting_value value = setting_resolve(machine, setting, to, &scratch);
        if (value.argument)
            child_add(child, "--%s=%s", setting_own_name(setting), value.argument);
    }
    add_users(machine, child);
    child_add(child, "--port=%u", port);
}

/* New disks would also register themselves, but the store is ready sooner if the master knows them
 * from the start. */
void programs_add_new_disks(const struct machine *machine, struct child *child)
{
    SCOPED_BUF list = {};
    char address[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        addresses_of_disk(machine, disk, address);
        if (directories_uses(disk) && !disk->name[0] && !disk->replaces)
            buf_addf(&list, "%s,", address);
    }
    add_text(child, "volumes", buf_text(&list));
}

/* The master tries the members of etcd in order, so this machine's comes first. */
static void add_cluster_options(const struct machine *machine, struct child *child)
{
    const struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    SCOPED_BUF urls = {};

    size_t first = 0;
    while (first < ROSTER_SEATS && strcmp(roster->seats[first], members->machine) != 0)
        first++;
    for (size_t i = 0; i < ROSTER_SEATS; i++) {
        const struct roster_machine *holder =
            roster_find(roster, roster->seats[(first + i) % ROSTER_SEATS]);
        if (holder)
            roster_add_etcd_url(holder, ETCD_CLIENT_PORT, &urls);
        buf_addc(&urls, ',');
    }

    child_add(child, "--cluster=%s", buf_text(&urls));
    child_add(child, "--cluster-prefix=/larder/%" PRIu64, roster->log);
    add_text(child, "cluster-cert", machine->paths.etcd_cert);
    add_text(child, "cluster-ca", machine->paths.etcd_ca);
    child_add(child, "--cluster-maintain");
    if (members->index_is_copy)
        child_add(child, "--cluster-join");
}

void programs_master(const struct machine *machine, struct child *child)
{
    child_set_program(child, "master", "larder-master");
    child_add(child, "--db=%s/index", directories_home(machine)->path);
    child_add(child, "--subvolumes=1");
    add_text(child, "advertise", machine->own);
    add_text(child, "socket-dir", machine->sockets.path);

    if (role_of(machine->members) == ROLE_MEMBER)
        add_cluster_options(machine, child);
    if (machine->members->awaits_cluster)
        child_add(child, "--founding");
    access_keys_add_options(machine, child);
    provisions_add_options(machine, child);
    add_text(child, "name", setting_shared_value(machine, SHARED_NAME));

    add_settings(machine, TO_MASTER, machine->port, child);
    add_text(child, "config", machine->options->master_config);
}

unsigned programs_sharing_count(const struct machine *machine, const struct disk *disk)
{
    struct stat own, other;
    unsigned count = 1;
    for (size_t i = 0; i < machine->members->disk_count && !fstat(disk->fd, &own); i++) {
        const struct disk *neighbour = &machine->members->disks[i];
        count += neighbour != disk && directories_uses(neighbour) &&
                 !fstat(neighbour->fd, &other) && other.st_dev == own.st_dev;
    }
    return count;
}

/* Returns the disk's size in MiB, or 0 if it is not known. Directories on one file system divide
 * its size among them. Only the top eight bits are kept, because the size that ZFS and Btrfs report
 * varies a little, and a changed weight changes where objects belong. */
static uint64_t size_in_mib(const struct machine *machine, const struct disk *disk)
{
    struct statvfs info;
    if (fstatvfs(disk->fd, &info))
        return 0;

    uint64_t size =
        ((uint64_t)info.f_blocks * info.f_frsize >> 20) / programs_sharing_count(machine, disk);

    unsigned dropped = 0;
    while (size >> dropped > 0xFF)
        dropped++;
    return size >> dropped << dropped;
}

/* A machine without a master also lists its own address, because it may get a master at any time.
 * If its volume servers had to restart for that, most replicas would be offline at once when a
 * cluster forms. */
void programs_list_volume_masters(const struct machine *machine, struct buf *out)
{
    const struct membership *members = machine->members;
    role_list_masters(machine, "", out);
    if (role_of(members) == ROLE_VOLUMES && !machine->no_master[0])
        buf_addf(out, ",%s", machine->own);
}

void programs_volume(const struct machine *machine, const struct disk *disk, struct child *child)
{
    char address[VOLUME_NAME_MAX + 1];
    addresses_of_disk(machine, disk, address);
    child_set_program(child, disk->path, "larder-volume");
    child_add(child, "--dir=%s/volume", disk->path);
    add_text(child, "base", address);
    add_text(child, "socket-dir", machine->sockets.path);

    SCOPED_BUF masters = {};
    programs_list_volume_masters(machine, &masters);
    add_text(child, "master", buf_text(&masters));

    uint64_t size = size_in_mib(machine, disk);
    if (size)
        child_add(child, "--weight=%" PRIu64 "M", size);
    if (variables_switch(machine->options->variables[MINIO_KMS_AUTO_ENCRYPTION]) == OPTION_ON &&
        !encrypted_disks_are_declared(machine))
        child_add(child, "--minio-auto-encryption=on");

    add_settings(machine, TO_VOLUMES, addresses_port(machine, disk), child);
    add_text(child, "config", machine->options->volume_config);
}

static void set_command(const struct machine *machine, struct child *child, const char *command)
{
    child_set_program(child, command, "larder");
    child_add(child, "%s", command);
    add_text(child, "secret", machine->paths.secret);
    add_text(child, "tls-ca", machine->paths.ca);
}

void programs_console(const struct machine *machine, struct child *child)
{
    set_command(machine, child, "console");
    child_add(child, "--master=%s%s", url_scheme(), machine->master);
    child_add(child, "--no-open");
    add_text(child, "name", setting_shared_value(machine, SHARED_NAME));
    if (machine->members->secured)
        child_add(child, "--login");
    add_users(machine, child);
    if (machine->is_exposed && !machine->members->tls)
        child_add(child, "--no-tls");

    add_text(child, "listen", machine->listen);
    child_add(child, "--port=%u", machine->options->console_port);
    add_text(child, "tls-cert", machine->paths.cert);
    add_text(child, "tls-key", machine->paths.key);
    child->hides_output = true; /* It prints only its address there, which the banner has too. */
}

/* A lost volume is listed and also excluded. The new index then has its name, and monitor.c treats
 * it as in a store whose index was not lost. */
void programs_rebuild(const struct machine *machine, struct child *child)
{
    const struct membership *members = machine->members;
    SCOPED_BUF volumes = {}, lost = {};
    char address[VOLUME_NAME_MAX + 1];

    for (size_t i = 0; i < members->disk_count; i++) {
        addresses_of_disk(machine, &members->disks[i], address);
        if (members->disks[i].name[0])
            buf_addf(&volumes, "%s%s,", url_scheme(), address);
    }
    for (size_t i = 0; i < members->volumes.count; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        bool is_excluded = volume->lost && !volume->still_runs;
        if (is_excluded)
            buf_addf(&lost, "%s,", volume->name);
        if (!addresses_is_local(members, volume))
            buf_addf(&volumes, "%s%s,", url_scheme(), is_excluded ? volume->name : volume->address);
    }

    set_command(machine, child, "rebuild");
    child_add(child, "--db=%s/index", directories_home(machine)->path);
    child_add(child, "--replicas=%u", members->replicas);
    child_add(child, "--subvolumes=1");
    add_text(child, "volumes", buf_text(&volumes));
    add_text(child, "without", buf_text(&lost));
}

void programs_remove_lost(const struct machine *machine, const char *volume, struct child *child)
{
    set_command(machine, child, "remove-volume");
    child_add(child, "--master=%s%s", url_scheme(), machine->master);
    child_add(child, "--lost");
    child_add(child, "--allow-loss");
    child_add(child, "%s", volume);
}

void programs_rebalance(const struct machine *machine, struct child *child)
{
    set_command(machine, child, "rebalance");
    child_add(child, "--master=%s%s", url_scheme(), machine->master);
}
