/*
 * Links, lists and removes the nights in TARGET's base directory. A night is built and removed
 * under the name UNFINISHED, so a directory with a night's name always has all its files.
 */
#include "tools/larder/offsite/nights/nights.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define UNFINISHED ".unfinished"

enum { OPEN_DIRECTORIES = 32 };

/* Prints the failure that errno describes, and returns false. */
static bool fail(const char *what, const char *path)
{
    output_file_error(what, path, strerror(errno));
    return false;
}

const char *nights_path(const struct offsite_target *target, const char *name, struct buf *path)
{
    offsite_target_join(buf_text(&target->base), OFFSITE_NIGHTS "/", path);
    buf_adds(path, name);
    return buf_ok(path) ? path->data : "";
}

/* Creates the directory of the nights. Behind a crypt remote, its parent is missing too. A failure
 * shows when the directory is used. */
static void create_directory(const struct offsite_target *target)
{
    SCOPED_BUF path = BUF_INIT;
    (void)mkdir(offsite_target_join(target->base.data, OFFSITE_RESERVED, &path), 0777);
    (void)mkdir(nights_path(target, "", &path), 0777);
}

bool nights_are_possible(const struct offsite_target *target)
{
    SCOPED_BUF first = BUF_INIT, second = BUF_INIT;
    if (!offsite_target_is_on_disk(target) || target->has_other_layer)
        return false;

    create_directory(target);
    int file = open(nights_path(target, ".probe", &first), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file >= 0)
        (void)close(file);

    /* Other errors, such as that of a full disk, are temporary. */
    int error = link(buf_text(&first), nights_path(target, ".link", &second)) ? errno : 0;
    (void)unlink(buf_text(&first));
    (void)unlink(buf_text(&second));
    return error != EPERM && error != ENOTSUP && error != ENOSYS;
}

/* --- Listing --- */

static int name_order(const void *a, const void *b)
{
    return strcmp(((const struct night *)a)->name, ((const struct night *)b)->name);
}

static bool read_names(DIR *directory, struct nights *nights)
{
    for (;;) {
        struct night night;
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (!entry)
            return errno == 0;
        if (!night_parse(entry->d_name, &night))
            continue;

        struct night *grown =
            grow_list(nights->items, nights->count, &nights->capacity, sizeof night);
        if (!grown)
            return false;
        nights->items = grown;
        nights->items[nights->count++] = night;
    }
}

bool nights_list(const struct offsite_target *target, struct nights *nights)
{
    SCOPED_BUF path = BUF_INIT;
    if (!offsite_target_is_on_disk(target))
        return true;

    DIR *directory = opendir(nights_path(target, "", &path));
    if (!directory && errno == ENOENT)
        return true;
    if (!directory)
        return fail("cannot list the nights in", buf_text(&path));

    bool is_listed = read_names(directory, nights);
    if (!is_listed)
        fail("cannot list the nights in", buf_text(&path));
    (void)closedir(directory);

    if (nights->count)
        qsort(nights->items, nights->count, sizeof *nights->items, name_order);
    return is_listed;
}

void nights_free(struct nights *nights)
{
    free(nights->items);
    *nights = (struct nights){0};
}

/* --- Removing --- */

static int remove_entry(const char *path, const struct stat *info UNUSED, int type UNUSED,
                        struct FTW *place UNUSED)
{
    errno = EINTR;
    return interrupt_seen() ? -1 : remove(path);
}

static bool remove_unfinished(const struct offsite_target *target)
{
    SCOPED_BUF path = BUF_INIT;
    if (nftw(nights_path(target, UNFINISHED, &path), remove_entry, OPEN_DIRECTORIES,
             FTW_PHYS | FTW_DEPTH) &&
        errno != ENOENT)
        return fail("cannot remove", buf_text(&path));
    return true;
}

static bool remove_night(const struct offsite_target *target, const struct night *night)
{
    SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
    if (rename(nights_path(target, night->name, &from), nights_path(target, UNFINISHED, &to)))
        return fail("cannot remove the night", buf_text(&from));
    if (swap_sync_parent(buf_text(&to)))
        return fail("cannot remove the night", buf_text(&from));
    return remove_unfinished(target);
}

bool nights_prune(const struct offsite_target *target, uint64_t keep_seconds)
{
    if (!remove_unfinished(target))
        return false;

    struct nights nights = {0};
    uint64_t now_ms = loop_wall_ms();
    bool good = nights_list(target, &nights);
    for (size_t i = 0; good && i < nights.count; i++)
        if (!night_is_kept(&nights, i, now_ms, keep_seconds))
            good = remove_night(target, &nights.items[i]);
    nights_free(&nights);
    return good;
}

/* --- Linking --- */

/* The arguments of link_entry(), which nftw() cannot pass. */
static struct {
    size_t base_len;
    int night; /* The new night's directory. */
} linking;

/* Copies the marker with its times, because old rclones overwrite it in place. */
static int copy_marker(const char *path, const struct stat *info)
{
    SCOPED_BUF text = BUF_INIT;
    const struct timespec times[] = {info->st_atim, info->st_mtim};
    if (durable_read(AT_FDCWD, path, &text))
        return -1;
    if (durable_write(linking.night, OFFSITE_MARKER, buf_text(&text), text.len))
        return -1;
    return utimensat(linking.night, OFFSITE_MARKER, times, 0);
}

static int link_entry(const char *path, const struct stat *info, int type, struct FTW *place)
{
    const char *name = path + linking.base_len;
    name += *name == '/';
    if (!place->level)
        return FTW_CONTINUE;
    if (text_is_one_of(OFFSITE_NIGHTS "|" OFFSITE_TARGET_SEAL "|" RCLONE_STAGING "|lost+found",
                       name))
        return FTW_SKIP_SUBTREE;

    /* Skip a path that would be too long in the night, where it could be neither listed nor
     * removed. Behind crypt, a key with many folders leaves such directories. */
    if (strlen(path) + sizeof OFFSITE_NIGHTS + NIGHT_NAME_SIZE >= PATH_MAX)
        return FTW_SKIP_SUBTREE;

    int result = -1;
    if (interrupt_seen())
        errno = EINTR;
    else if (type == FTW_D)
        result = mkdirat(linking.night, name, (info->st_mode & 0777) | S_IRWXU);
    else if (!strcmp(name, OFFSITE_MARKER))
        result = copy_marker(path, info);
    else
        result = linkat(AT_FDCWD, path, linking.night, name, 0);

    if (result)
        fail("cannot keep this night's state of", path);
    return result ? FTW_STOP : FTW_CONTINUE;
}

static bool link_tree(const struct buf *base, const char *to)
{
    if (mkdir(to, 0777))
        return fail("cannot create the night", to);
    linking.base_len = base->len;
    linking.night = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (linking.night < 0)
        return fail("cannot open the night", to);

    int result = nftw(base->data, link_entry, OPEN_DIRECTORIES, FTW_PHYS | FTW_ACTIONRETVAL);
    if (result < 0)
        fail("cannot keep this night's state of", base->data);
    (void)close(linking.night);
    return result == 0;
}

bool nights_add(const struct offsite_target *target, const struct night *night)
{
    SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
    create_directory(target);
    if (!remove_unfinished(target))
        return false;

    if (!link_tree(&target->base, nights_path(target, UNFINISHED, &from)))
        return false;
    if (!offsite_target_sync(target))
        return false;

    if (rename(buf_text(&from), nights_path(target, night->name, &to)))
        return fail("cannot create the night", buf_text(&to));
    if (swap_sync_parent(buf_text(&to)))
        return fail("cannot write the night", buf_text(&to));
    return true;
}
