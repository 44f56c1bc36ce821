/* Probes directories, and reads their membership records; see disk_survey.h. */
#include "tools/larder/service/disk_survey.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/probe.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"

static const struct surveyed *find_by_id(const struct disk_survey *survey, const char *id)
{
    for (size_t i = 0; i < survey->count; i++)
        if (strcmp(survey->dirs[i].id, id) == 0)
            return &survey->dirs[i];
    return NULL;
}

/* Keeps the directory's record if it is the newest so far. Returns NULL, or why it is unusable. A
 * record that cannot be read counts as absent. */
static const char *read_record(struct disk_survey *survey, struct surveyed *dir)
{
    SCOPED_BUF path = {}, text = {};
    const char *why = NULL;
    buf_addf(&path, "%s/" RECORD_FILE, dir->path);
    if (durable_read(AT_FDCWD, buf_text(&path), &text))
        return NULL;

    struct membership *record = membership_parse(buf_text(&text), text.len, dir->id, &why);
    struct membership *newest = survey->members;
    if (!record)
        return why;

    bool fits = !newest || strcmp(newest->machine, record->machine) == 0;
    if (fits && (!newest || record->revision > newest->revision)) {
        survey->members = record;
        record = newest;
    }
    membership_free(record);

    /* Disks may have changed their mount points since the last start. */
    for (size_t i = 0; i < survey->members->disk_count; i++) {
        struct disk *disk = &survey->members->disks[i];
        const struct surveyed *found = find_by_id(survey, disk->id);
        if (found)
            memcpy(disk->path, found->path, sizeof disk->path);
    }
    return fits ? NULL : "it belongs to another store or machine than the other directories";
}

bool disk_survey_add(struct disk_survey *survey, const char *listed)
{
    struct probe probe = {};
    char path[DISK_PATH_SIZE];
    probe_start(&probe, listed);
    probe_await(&probe);
    if (!files_absolute(listed, probe.error != ETIMEDOUT, path))
        return false;

    if (disk_survey_find_dir(survey, path))
        return true;
    if (survey->count == DISKS_MAX) {
        output_error("there are too many directories; the limit is %d per machine", DISKS_MAX);
        return false;
    }

    struct surveyed *dir = &survey->dirs[survey->count++];
    *dir = (struct surveyed){.error = probe.error};
    memcpy(dir->path, path, sizeof path);
    (void)snprintf(dir->listed, sizeof dir->listed, "%s", listed);

    const char *why = NULL;
    if (!dir->error || dir->error == EROFS)
        why = read_record(survey, dir);
    if (why)
        output_error("cannot use %s/" RECORD_FILE ": %s. If that is the wrong disk, or a disk "
                     "that has failed, unmount it",
                     path, why);
    return !why;
}

bool disk_survey_add_machine(struct disk_survey *survey, const char *dir)
{
    if (!disk_survey_add(survey, dir))
        return false;
    if (!survey->members) {
        output_error("%s has no usable membership record. Name another disk of the store", dir);
        return false;
    }

    for (size_t i = 0; i < survey->members->disk_count; i++) {
        const struct disk disk = survey->members->disks[i]; /* A newer record may replace it. */
        if (!disk_survey_add(survey, disk.path))
            return false;
    }
    return true;
}

void disk_survey_refresh(struct disk_survey *survey)
{
    for (size_t i = 0; i < survey->count; i++)
        if (!survey->dirs[i].error)
            (void)read_record(survey, &survey->dirs[i]);
}

void disk_survey_free(struct disk_survey *survey)
{
    membership_free(survey->members);
    survey->members = NULL;
    survey->count = 0;
}

const struct surveyed *disk_survey_find_dir(const struct disk_survey *survey, const char *path)
{
    for (size_t i = 0; i < survey->count; i++)
        if (!strcmp(survey->dirs[i].path, path) || !strcmp(survey->dirs[i].listed, path))
            return &survey->dirs[i];
    return NULL;
}

/* If a disk has moved to the path of a missing disk, the disk that is there counts. */
const struct disk *disk_survey_find_disk(const struct disk_survey *survey, const char *path)
{
    const struct disk *found = NULL;
    for (size_t i = 0; survey->members && i < survey->members->disk_count; i++) {
        const struct disk *disk = &survey->members->disks[i];
        if (strcmp(disk->path, path) == 0 && (!found || find_by_id(survey, disk->id)))
            found = disk;
    }
    return found;
}

enum disk_condition disk_survey_condition(const struct disk_survey *survey, const struct disk *disk)
{
    const struct surveyed *dir = find_by_id(survey, disk->id);
    if (!dir)
        return DISK_GONE;

    /* A directory whose probe has failed has an ID only if the error was EROFS. */
    if (dir->error)
        return DISK_READ_ONLY;
    return disk->name[0] && !files_exist_at_path(disk, VOLUME_EVIDENCE) ? DISK_WIPED : DISK_WORKS;
}

bool disk_survey_lacks_index(const struct disk_survey *survey, const struct disk *disk)
{
    const struct surveyed *dir = find_by_id(survey, disk->id);
    return !dir || dir->error || !files_exist_at_path(disk, INDEX_EVIDENCE);
}

const char *disk_survey_find_file(const struct disk_survey *survey, const char *name)
{
    for (size_t i = 0; survey->members && i < survey->members->disk_count; i++) {
        const struct disk *disk = &survey->members->disks[i];
        const struct surveyed *dir = find_by_id(survey, disk->id);
        if (dir && !dir->error && files_exist_at_path(disk, name))
            return dir->path;
    }
    return NULL;
}

bool disk_survey_is_in_use(const struct disk_survey *survey)
{
    const char *path = disk_survey_find_file(survey, RECORD_FILE);
    int fd = path ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0)
        return false;

    bool is_locked = flock(fd, LOCK_SH | LOCK_NB) && errno == EWOULDBLOCK;
    (void)close(fd);
    return is_locked;
}
