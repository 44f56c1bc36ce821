/* Checks and creates the file in --state-file. */
#include "tools/larder/server/disks/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/output.h"

static bool replaces_all(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (!members->disks[i].replaces)
            return false;
    return true;
}

/* A machine that has had a store may start with empty directories in two cases. With --token, it
 * creates no store, and the master knows whether it has had disks. With --machines, empty
 * directories would be refilled without that check, so each needs --replace. */
bool state_file_check(const struct machine *machine)
{
    const struct server_options *options = machine->options;
    const char *path = options->state_file;
    bool is_confirmed =
        options->peers.count ? replaces_all(machine->members) : options->token != NULL;
    if (!path || !machine->is_new || is_confirmed || access(path, F_OK))
        return true;

    output_error("this machine has had a store, but %s and any other directories are empty or "
                 "missing. Mount the store's disks, or correct the list of directories. To %s "
                 "instead, delete %s",
                 machine->members->disks[0].path,
                 options->peers.count > 1 ? "refill new disks from the other machines"
                                          : "create a new, empty store",
                 path);
    return false;
}

bool state_file_is_lost(const struct machine *machine)
{
    const char *path = machine->options->state_file;
    char copy[PATH_MAX];
    if (!path || !*path || access(path, F_OK) == 0)
        return false;

    (void)snprintf(copy, sizeof copy, "%s", path);
    return access(dirname(copy), W_OK) == 0;
}

/* Returns 0 or an errno. */
static int write_marker(const char *path)
{
    static const char text[] = "This machine has had a store. While this file exists, 'larder "
                               "server' does not create another.\n";
    char copy[PATH_MAX];
    if ((size_t)snprintf(copy, sizeof copy, "%s", path) >= sizeof copy)
        return ENAMETOOLONG;

    int dir_fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return errno;

    int error = 0;
    if (durable_write(dir_fd, tree_name(path), text, strlen(text)))
        error = errno;
    (void)close(dir_fd);
    return error;
}

void state_file_create(const struct machine *machine)
{
    const char *path = machine->options->state_file;
    if (!path || !*path || access(path, F_OK) == 0)
        return;

    /* A setup lacks the service's variables, so the next start must count as the first one too. */
    bool creates_store = machine->is_new && !machine->token.store[0];
    if (machine->options->setup_only && !creates_store)
        return;

    int error = write_marker(path);
    if (error)
        output_error("--state-file: cannot create %s: %s. Until that is corrected, a start without "
                     "any of the disks creates a new store",
                     path, strerror(error));
}
