/*
 * Starts and stops the backup's job, and makes its configuration follow the store's secrets. Every
 * data disk has a spare, so that the backups do not end with the home disk. With --secrets-dir, no
 * data disk has one, because the file has a token and perhaps a passphrase.
 */
#include "tools/larder/server/processes/backup_job.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

#define CONFIG BACKUP_JOB_FOLDER "/" OFFSITE_CONFIG_FILE
/* `larder offsite remove` leaves this file, so it distinguishes a removal from a new directory. */
#define CONFIG_LOCK BACKUP_JOB_FOLDER "/" OFFSITE_CONFIG_LOCK

enum presence { CONFIG_PRESENT, CONFIG_ABSENT, CONFIG_UNKNOWN };

/* Returns each open directory other than secrets_home() in turn, and then NULL. `*at` starts at 0.
 */
static const struct disk *next_other(const struct machine *machine, size_t *at)
{
    const struct membership *members = machine->members;
    while (*at <= members->disk_count) {
        const struct disk *dir = *at ? &members->disks[*at - 1] : &machine->former_secrets;
        ++*at;
        if (dir->path[0] && dir->fd >= 0 && dir != secrets_home(machine))
            return dir;
    }
    return NULL;
}

static void copy_config(const struct disk *from, const struct disk *to)
{
    SCOPED_BUF text = {};
    if (files_read(from, CONFIG, &text))
        (void)files_write(to, CONFIG, &text, FILE_PRIVATE);
}

/* Fetches the configuration after the home disk or --secrets-dir has changed. */
static void adopt_config(const struct machine *machine)
{
    const struct disk *home = secrets_home(machine), *other;
    if (files_exist(home, CONFIG_LOCK))
        return;

    for (size_t at = 0; !files_exist(home, CONFIG) && (other = next_other(machine, &at));)
        copy_config(other, home);

    /* If the secrets ever return there, an old lock would look like a later removal. */
    (void)unlinkat(machine->former_secrets.fd, CONFIG_LOCK, 0);
}

/* Returns whether a command has changed or removed the disk's configuration while that disk stood
 * in for the home disk. A spare has no lock, and the times tell which disk was the home last. */
static bool has_later_change(const struct disk *disk, const struct disk *home)
{
    SCOPED_BUF folder = {}, home_folder = {};
    buf_addf(&folder, "%s/" BACKUP_JOB_FOLDER, disk->path);
    buf_addf(&home_folder, "%s/" BACKUP_JOB_FOLDER, home->path);
    return files_exist(disk, CONFIG_LOCK) &&
           files_is_newer(buf_text(&folder), buf_text(&home_folder));
}

/* Repeats on a home disk that has returned what was changed or removed in its absence. */
static void catch_up(const struct machine *machine)
{
    const struct disk *home = secrets_home(machine), *other;
    if (home == &machine->secrets)
        return;

    for (size_t at = 0; (other = next_other(machine, &at));) {
        if (other == &machine->former_secrets || !has_later_change(other, home))
            continue;

        if (files_exist(other, CONFIG))
            copy_config(other, home);
        else
            (void)unlinkat(home->fd, CONFIG, 0);
        (void)files_write(home, CONFIG_LOCK, &(struct buf){}, FILE_PRIVATE);
    }
}

static void update_spares(const struct machine *machine, bool has_config)
{
    const struct disk *home = secrets_home(machine), *other;
    for (size_t at = 0; (other = next_other(machine, &at));) {
        (void)unlinkat(other->fd, CONFIG_LOCK, 0);
        if (has_config && home != &machine->secrets && other != &machine->former_secrets)
            copy_config(home, other);
        else
            (void)unlinkat(other->fd, CONFIG, 0);
    }
}

static void start(const struct machine *machine, struct process *process)
{
    child_set_program(&process->child, "offsite", "larder");
    child_add(&process->child, "--store=%s", directories_home(machine)->path);
    child_add(&process->child, "offsite");
    child_add(&process->child, "run");
    child_add(&process->child, "--supervised=%s/" BACKUP_JOB_FOLDER, secrets_home(machine)->path);
    (void)processes_start(process);
}

/* Puts the configuration where it belongs, and says whether there is one. A disk that fails says
 * nothing about the copy. */
static enum presence place_config(struct backup_job *job, const struct machine *machine)
{
    const struct disk *home = secrets_home(machine);
    bool is_first_call = !job->has_searched;
    job->has_searched = true;
    if (is_first_call) {
        catch_up(machine);
        adopt_config(machine);
    }

    struct stat info = {};
    bool has_config = fstatat(home->fd, CONFIG, &info, 0) == 0;
    if (!has_config && errno != ENOENT)
        return CONFIG_UNKNOWN;

    bool has_changed =
        is_first_call || memcmp(&info.st_ctim, &job->changed, sizeof job->changed) != 0;
    job->changed = info.st_ctim;
    if (has_changed && (has_config || files_exist(home, CONFIG_LOCK)))
        update_spares(machine, has_config);
    return has_config ? CONFIG_PRESENT : CONFIG_ABSENT;
}

/* The job's records have no secrets, and may be large, so they stay on the home disk. */
static void link_records(const struct machine *machine)
{
    const struct disk *home = directories_home(machine);
    SCOPED_BUF folder = {};
    buf_addf(&folder, "%s/" BACKUP_JOB_FOLDER, home->path);

    int memory = machine->secrets.fd;
    if (durable_mkdir(home->fd, BACKUP_JOB_FOLDER) || durable_mkdir(memory, BACKUP_JOB_FOLDER) ||
        symlinkat(buf_text(&folder), memory, BACKUP_JOB_FOLDER "/" OFFSITE_RECORDS_LINK))
        output_error("warning: cannot use %s: %s. A restart will lose what 'larder offsite status' "
                     "shows",
                     buf_text(&folder), strerror(errno));
}

void backup_job_follow_secrets(const struct machine *machine)
{
    if (machine->memory.is_on)
        link_records(machine);
    (void)place_config(&(struct backup_job){}, machine);
}

void backup_job_keep(struct backup_job *job, const struct machine *machine,
                     struct processes *processes)
{
    enum presence config = place_config(job, machine);
    struct process *process = &processes->list[PROCESS_BACKUP];
    if (config == CONFIG_PRESENT && !process->wanted)
        start(machine, process);
    if (config == CONFIG_ABSENT && process->wanted) {
        process->wanted = false;
        child_signal(&process->child, SIGTERM);
    }
}
