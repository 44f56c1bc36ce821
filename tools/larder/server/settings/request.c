/* Carries out a request, in the steps that request.h describes. */
#include "tools/larder/server/settings/request.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/security/client_conf.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/terminal/output.h"

static bool has_file(int dir, const char *name)
{
    struct stat info;
    return fstatat(dir, name, &info, AT_SYMLINK_NOFOLLOW) == 0;
}

static struct json *read_file(int dir, const char *name)
{
    SCOPED_BUF text = {};
    return job_request_read_file(dir, name, &text) ? json_parse(text.data, text.len, NULL) : NULL;
}

struct json *request_read(int dir)
{
    return read_file(dir, REQUEST_FILE);
}

void request_warn(int dir)
{
    SCOPED_JSON *waiting = request_read(dir);
    SCOPED_JSON *taken = read_file(dir, REQUEST_TAKEN);
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const char *name = roster_option_names[i];
        if (json_member(waiting, name) || json_member(taken, name))
            output_error(
                "warning: a change of '%s' is still pending. It applies once 'larder server' "
                "runs on this machine and the store accepts writes",
                name);
    }
}

/* The order follows that of the steps, so that a rename cannot hide the request. */
bool request_exists(int dir)
{
    return has_file(dir, REQUEST_FILE) || has_file(dir, REQUEST_TAKEN);
}

static void apply(struct machine *machine, int dir)
{
    SCOPED_JSON *request = request_read(dir);
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const struct json *edit = json_member(request, roster_option_names[i]);
        const char *value = json_text(json_member(edit, "value"));
        if (edit)
            shared_command(machine, i, value, json_unsigned(edit, "time_ms"));
    }

    if (request)
        shared_follow(machine);
}

void request_begin(struct machine *machine)
{
    const struct membership *members = machine->members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]))
            apply(machine, members->disks[i].fd);
}

void request_delete_strays(const struct machine *machine)
{
    const struct membership *members = machine->members;
    for (const struct disk *disk = members->disks; disk < members->disks + members->disk_count;
         disk++)
        if (directories_uses(disk) && disk != directories_home(machine))
            (void)unlinkat(disk->fd, REQUEST_FILE, 0);
}

void request_take(struct machine *machine)
{
    int home = directories_home(machine)->fd;
    if (!has_file(home, REQUEST_FILE) || machine->unsaved_ms)
        return;

    apply(machine, home);
    if (!directories_save(machine) || renameat(home, REQUEST_FILE, home, REQUEST_TAKEN))
        return;
    (void)fsync(home);

    /* In a store without a roster, nothing else would update these. */
    security_follow_names(machine);
    client_conf_write(machine);
}

void request_finish(const struct machine *machine)
{
    int home = directories_home(machine)->fd;
    if (has_file(home, REQUEST_TAKEN) && !shared_is_pending(machine->members))
        (void)unlinkat(home, REQUEST_TAKEN, 0);
}
