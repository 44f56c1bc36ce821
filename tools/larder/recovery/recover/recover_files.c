/*
 * Recovers one form of a version at a time, which is a replica or the fragments of one code:
 *
 * 1. find_file() reads a file on an old disk, and compares it with the record.
 * 2. choose_disk() picks a disk of this machine, and deliver() makes copies without names there.
 * 3. announce() has the master check the files again, record them and lock the key.
 * 4. deliver() gives the copies their names while that lock lasts, and checks the record again.
 *
 * The index therefore knows every file before it appears, and a DELETE removes it like any other.
 */
#include "tools/larder/recovery/recover/recover_files.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_call.h"
#include "common/protocol/arrival.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/files/trusted_path.h"
#include "tools/larder/recovery/old_attributes.h"
#include "tools/larder/recovery/old_sidecar.h"
#include "tools/larder/recovery/recover/recovered_file.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    TRIES = 5,
    MARGIN_MS = 500, /* The files must have their names this long before the master's lock ends. */
    REQUEST_MS = 60000
};

struct job {
    struct file_recovery *recovery;
    struct client *client;
    struct info info;
    struct buf name;   /* The version's name for messages. */
    struct buf flaws;  /* A line for each file that is of no use. */
    bool is_recovered; /* Whether the other files were enough, so that the flaws do not matter. */
    /* The remaining members describe the files of the current form that have been found. */
    struct arrival arrival;
    struct recovered_file files[FRAGMENTS_MAX];
    struct label labels[FRAGMENTS_MAX];
    size_t count;
    uint64_t bytes;
};

/* --- Step 1 --- */

/* Describes the file's object in `seen`. Returns why the file is of no use, or NULL. */
static const char *judge(const struct record *rec, const struct recovered_file *file,
                         struct label label, struct arrival *seen)
{
    /* A replica is its own object. A fragment's manifest replaces this size and MD5. */
    struct manifest manifest = {.size = (uint64_t)file->stat.st_size};
    memcpy(manifest.md5, file->md5, sizeof manifest.md5);
    if (label_is_fragment(label)) {
        char text[MANIFEST_TEXT];
        ssize_t len = fgetxattr(file->source, "user.larder.manifest", text, sizeof text);
        if (len < 0 || !manifest_parse(text, (size_t)len, &manifest) ||
            !code_equal(manifest.code, label.code))
            return "the fragment has no manifest. If you have copied the disk, use 'rsync -aX'";
        if (strcmp(manifest.fragments[label.number - 1], file->md5) != 0)
            return "the fragment is corrupt";
    } else if (!rec->md5[0] && old_attributes_check(file->source, file->md5) == OLD_CORRUPT) {
        return "the file is corrupt";
    }

    /* If the record has no MD5, the file must agree with those that were found before it. */
    const char *expected = rec->md5[0] ? rec->md5 : seen->md5;
    if (*expected && strcmp(expected, manifest.md5) != 0)
        return "the file is corrupt, or holds an earlier object with this key";

    memcpy(seen->md5, manifest.md5, sizeof seen->md5);
    seen->generation = rec->generation;
    seen->code = label.code;
    seen->files |= 1U << label.number;
    seen->size = manifest.size;
    seen->time_ms =
        (uint64_t)file->stat.st_mtim.tv_sec * 1000 + (uint64_t)file->stat.st_mtim.tv_nsec / 1000000;
    return NULL;
}

/* Adds the file with this label to the job, and returns true, if the old volume has it intact. */
static bool find_file(struct job *job, const char *volume, struct label label)
{
    const struct record *rec = &job->info.record;
    struct recovered_file file = RECOVERED_FILE_INIT;
    int dir, error = trusted_path_open(volume, &dir);
    if (!error) {
        if (name_path(&file.path, &job->info.key, rec->generation, rec->naming, label))
            error = ENOTSUP; /* OpenSSL lacks MD5. */
        else
            error = recovered_file_read(&file, dir);
        (void)close(dir);
    }

    const char *why = error ? strerror(error) : judge(rec, &file, label, &job->arrival);
    if (why) {
        if (error != ENOENT && error != EINTR)
            buf_addf(&job->flaws, "skipped   %s in %s%s: %s\n", buf_text(&job->name), volume,
                     buf_text(&file.path), why);
        recovered_file_close(&file);
        return false;
    }

    job->bytes += (uint64_t)file.stat.st_size;
    job->labels[job->count] = label;
    job->files[job->count++] = file;
    return true;
}

/* --- Step 2 --- */

/* Returns false if the disk has another file at the path of file `i`, unless the record shows that
 * file to be a corrupt one of this version. Any other file may be an object's only copy. This also
 * sets the file's `replaces` for this disk. */
static bool may_use_path(struct job *job, const struct live_disk *disk, size_t i)
{
    const struct record *rec = &job->info.record;
    struct recovered_file *file = &job->files[i], present = RECOVERED_FILE_INIT;
    buf_adds(&present.path, buf_text(&file->path));
    int error = recovered_file_read(&present, disk->fd);
    bool is_same = !error && !strcmp(present.md5, file->md5);
    recovered_file_close(&present);

    file->replaces = error != ENOENT;
    return !file->replaces || is_same ||
           (rec->md5[0] &&
            record_has_file(rec, (struct object_file){disk->location, job->labels[i]}));
}

/* Returns the position at which choose_disk() starts. It prefers a disk on which the object
 * belongs, so that the repair need not move it. */
static size_t preferred_disk(const struct job *job)
{
    const struct live_disks *live = &job->recovery->live;
    for (size_t i = 0; i < job->info.wanted_count; i++)
        for (size_t n = 0; n < live->count; n++)
            if (!strcmp(job->info.wanted[i], live->local[n].location))
                return n;
    return job->recovery->files; /* This growing count spreads the other objects over the disks. */
}

/* Returns a disk that can accept the files, or NULL. */
static const struct live_disk *choose_disk(struct job *job)
{
    const struct live_disks *live = &job->recovery->live;
    for (size_t start = preferred_disk(job), n = 0; n < live->count; n++) {
        const struct live_disk *disk = &live->local[(start + n) % live->count];
        bool fits = live_disk_space(disk) > job->bytes;
        for (size_t i = 0; i < job->count && fits; i++)
            fits = may_use_path(job, disk, i);
        if (fits)
            return disk;
    }
    return NULL;
}

/* --- Steps 3 and 4 --- */

/* Returns the time until which the files may be added, or prints the reason and returns 0. */
static uint64_t announce(struct job *job)
{
    const struct http_call_spec spec = {
        .method = "POST", .repeatable = true, .timeout_ms = REQUEST_MS};
    SCOPED_BUF path = {};
    unsigned tries = 0;
    enum status st;
    int http;

    buf_adds(&path, ROUTE_FINDINGS);
    url_put_bytes(&path, "key", job->info.key.bytes, job->info.key.len);
    arrival_write(&path, &job->arrival);

    do {
        uint64_t sent_ms = loop_now_ms();
        st = client_send(job->client, &spec, buf_text(&path));
        http = st ? 0 : client_status(job->client);
        if (http == 204)
            return sent_ms + ARRIVAL_MS - MARGIN_MS;
    } while (client_should_retry(job->client, st, &tries));

    if (http == 412) {
        say("skipped   %s: the index does not confirm that %s holds the current object\n",
            buf_text(&job->name), buf_text(&job->files[0].path) + 1);
        return 0;
    }

    /* Any other failure ends the recovery, and only the first thread to meet one reports it. */
    bool was_refused = atomic_exchange(&job->recovery->is_refused, true);
    if (!was_refused)
        (void)client_explain(job->client, st, "announce the files of", &job->info.key);
    return 0;
}

/* Returns whether the index still has the version that was announced. A master that crashes loses
 * the lock, so a DELETE may have come before the files. */
static bool is_still_wanted(const struct job *job)
{
    struct info now = {};
    enum status st = info_fetch(job->client, &job->info.key, &now);
    bool is_wanted = !st && info_is_visible(&now.record) &&
                     now.record.generation == job->arrival.generation &&
                     (!now.record.md5[0] || !strcmp(now.record.md5, job->arrival.md5));
    info_free(&now);
    return is_wanted;
}

/* Copies the files to the disk, announces them, and gives them their names. Returns 0 or an errno.
 * ECANCELED means that the reason has been printed. */
static int deliver(struct job *job, const struct live_disk *disk)
{
    int error = 0;
    memcpy(job->arrival.location, disk->location, sizeof job->arrival.location);
    for (size_t i = 0; i < job->count && !error; i++)
        error = recovered_file_copy(&job->files[i], disk, job->info.record.state == KEY_UNLINKED);
    if (error)
        return error;

    uint64_t deadline_ms = announce(job);
    if (!deadline_ms)
        return ECANCELED;

    /* Give the copies their names while the master's lock lasts. */
    for (size_t i = 0; i < job->count && !error; i++) {
        if (loop_now_ms() < deadline_ms)
            error = recovered_file_link(&job->files[i]);
        else
            error = ETIMEDOUT;
    }
    if (!error && (loop_now_ms() >= deadline_ms || !is_still_wanted(job)))
        error = ETIMEDOUT;

    /* After a failure, remove the names again. Otherwise, make them durable. */
    for (size_t i = 0; i < job->count && error; i++) {
        int failure = recovered_file_withdraw(&job->files[i]);
        error = failure ? failure : error;
    }
    for (size_t i = 0; i < job->count && !error; i++)
        if (fsync(job->files[i].copy) || fsync(job->files[i].parent))
            error = errno;
    return error;
}

/* Delivers the files, and tries again if the lock has run out, or if the volume server has removed
 * their directory because it was empty. */
static bool deliver_patiently(struct job *job)
{
    for (int tries = 1;; tries++) {
        const struct live_disk *disk = choose_disk(job);
        if (!disk) {
            output_error(
                "cannot copy %s, because no disk of this machine can accept it. Run this "
                "command as root, on a machine with a volume that is up and has free space",
                buf_text(&job->name));
            return false;
        }

        int error = 0;
        if (!job->recovery->dry_run)
            error = deliver(job, disk);
        if ((error == ETIMEDOUT || error == ENOENT) && tries < TRIES) {
            /* Let the previous lock end first. A deadline counts from the start of its request, so
             * a request that had to wait for the lock would leave no time for the files. */
            interrupt_sleep(ARRIVAL_MS);
            continue;
        }

        if (error && error != ECANCELED && error != EINTR)
            output_error(
                "could not copy %s to %s: %s. Check both disks, and run this command again",
                buf_text(&job->name), disk->location, strerror(error));
        return !error;
    }
}

/* Delivers any files that have been found, and empties the job for the next form. Returns whether
 * files were delivered. */
static bool finish_form(struct job *job)
{
    bool is_delivered = false;
    if (job->count)
        is_delivered = deliver_patiently(job);
    if (is_delivered) {
        say("%-9s %s\n", job->recovery->dry_run ? "found" : "copied", buf_text(&job->name));
        job->recovery->files += job->count;
        job->recovery->bytes += job->bytes;
        job->is_recovered |= form_is_readable(job->labels, job->count, ALL_FILES);
    }

    while (job->count)
        recovered_file_close(&job->files[--job->count]);
    job->arrival = (struct arrival){};
    job->bytes = 0;
    return is_delivered;
}

/* Fragments are copied even if they are too few, because a later run may bring the others. */
static void recover_forms(struct job *job, struct label_set lacking)
{
    const char *first = buf_text(&job->recovery->old.paths), *volume;
    const char *end = first + job->recovery->old.paths.len;

    /* One intact replica is enough. */
    for (volume = first; volume < end; volume += strlen(volume) + 1)
        if (find_file(job, volume, REPLICA_LABEL) && finish_form(job))
            return;

    /* Otherwise, take each lacking fragment from the first volume that has it. */
    for (struct label label; label_set_take(&lacking, &label);) {
        if (!code_equal(label.code, job->arrival.code))
            (void)finish_form(job);
        for (volume = first; volume < end; volume += strlen(volume) + 1)
            if (find_file(job, volume, label))
                break;
    }
    (void)finish_form(job);
}

void recover_files_of_version(void *arg, struct client *client, const struct key *home,
                              const struct findings *findings)
{
    struct job job = {.recovery = arg, .client = client};
    struct key alternate;
    bool is_moved = findings->at_alternate && history_alternate_key(&alternate, home);
    old_sidecar_name(&job.name, home);

    if (!job.recovery->is_refused) {
        enum status st = info_fetch(client, is_moved ? &alternate : home, &job.info);
        if (!st && info_is_visible(&job.info.record) &&
            job.info.record.generation == findings->generation)
            recover_forms(&job, findings->lacking);
    }
    if (!job.is_recovered)
        say("%s", buf_text(&job.flaws));

    info_free(&job.info);
    buf_free(&job.flaws);
    buf_free(&job.name);
}
