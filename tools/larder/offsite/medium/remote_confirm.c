/* Finds out which files a remote has received, and whether it is full. Neither depends on rclone's
 * exit status or messages alone, because those differ between remotes and releases. */
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/larder/offsite/medium/remote.h"
#include "tools/larder/offsite/medium/tree.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/interrupt.h"

/* These count chunks. A probe has pieces of at least 1 MiB, and ends after 4 GiB. */
enum { PROBE_CHUNK = 64 * 1024, PIECE_MIN = 16, PROBE_MAX = 64 * 1024 };

/* --- The spool --- */

static bool unspool(void *arg, const char *name)
{
    const struct remote *remote = arg;
    (void)tree_unlink(remote->outgoing.root, name);
    return true;
}

/* Follows a failed upload, and removes each file from the spool that TARGET has with the same
 * bytes. A size would prove nothing, because the upload may have left holes, or an older, corrupt
 * file. */
static void unspool_intact_files(struct remote *remote)
{
    struct rclone_call call = {};
    remote_prepare(&call, "check");
    remote_add_parallelism(remote, &call);
    child_add(&call.child, "--one-way");
    child_add(&call.child, "--download");
    child_add(&call.child, "--match=-");
    child_add(&call.child, "--");
    child_add(&call.child, "%s", remote->outgoing.path.data);
    remote_add_path(remote, &call, "");

    (void)remote_read_lines(&call, NULL, unspool, remote);
    rclone_call_free(&call);
}

static bool is_spooled(const struct remote *remote, const char *name)
{
    int file = tree_open(remote->outgoing.root, name);
    if (file >= 0)
        (void)close(file);
    return file >= 0;
}

/* --- The lookup --- */

struct lookup {
    struct sent_file **files; /* In the order of their names. */
    size_t count;
};

static int order_files(const void *first, const void *second)
{
    const struct sent_file *const *a = first, *const *b = second;
    return strcmp((*a)->name, (*b)->name);
}

static void note_arrival(void *arg, const char *name, uint64_t size)
{
    const struct lookup *lookup = arg;
    const struct sent_file *wanted = &(struct sent_file){.name = name};
    struct sent_file **found =
        bsearch(&wanted, lookup->files, lookup->count, sizeof(struct sent_file *), order_files);
    if (found)
        (*found)->has_arrived = (*found)->size == size;
}

bool remote_confirm(struct medium *medium, struct sent_file **files, size_t count)
{
    struct remote *remote = remote_of(medium);
    bool is_sent = remote_send_spool(remote);
    if (!is_sent)
        unspool_intact_files(remote);

    /* The files that have failed are left out, because one impossible name fails all lookups. */
    SCOPED_BUF names = {};
    for (size_t i = 0; i < count; i++)
        if (is_sent || !is_spooled(remote, files[i]->name))
            buf_addf(&names, "%s\n", files[i]->name);
    if (!spool_clear(&remote->outgoing))
        return false;

    struct lookup lookup = {files, count};
    qsort(files, count, sizeof(struct sent_file *), order_files);
    if (names.len)
        remote_look_up(remote, &names, note_arrival, &lookup);

    for (size_t i = 0; i < count; i++)
        remote->refused_size += files[i]->has_arrived ? 0 : files[i]->size + 1;
    return !interrupt_seen();
}

/* --- Free space --- */

/* The bytes are random, because TARGET may compress its files. */
static bool write_piece(const struct remote *remote, uint64_t position, uint64_t chunks)
{
    SCOPED_BUF name = {};
    buf_addf(&name, UNFINISHED_FOLDER "/probe-%" PRIu64, position);
    struct rclone_call call = {};
    remote_start_upload(remote, &call, buf_text(&name), chunks * PROBE_CHUNK);

    char chunk[PROBE_CHUNK];
    bool is_written = true;
    for (uint64_t i = 0; is_written && i < chunks; i++) {
        (void)RAND_bytes((unsigned char *)chunk, sizeof chunk);
        is_written = rclone_call_write(&call, chunk, sizeof chunk);
    }
    if (is_written)
        is_written = rclone_call_wait(&call);
    rclone_call_free(&call);
    return is_written;
}

/* Returns whether TARGET accepts so many chunks. After a refusal, it tries smaller pieces, because
 * TARGET may only limit the size of a file. */
static bool write_probe(const struct remote *remote, uint64_t chunks)
{
    uint64_t piece = chunks;
    for (uint64_t written = 0; written < chunks;) {
        if (write_piece(remote, written, piece))
            written += piece;
        else if (piece <= PIECE_MIN)
            return false;
        else
            piece = piece / 4 > PIECE_MIN ? piece / 4 : PIECE_MIN;
    }
    return true;
}

/* TARGET counts as full if it responds, but also refuses as many bytes under harmless names. */
void remote_probe_space(struct medium *medium)
{
    struct remote *remote = remote_of(medium);
    uint64_t refused = atomic_exchange(&remote->refused_size, 0);
    if (!refused || medium->is_full || !remote_check_disk(remote))
        return;

    uint64_t chunks = PIECE_MIN + refused / PROBE_CHUNK;
    bool has_space = write_probe(remote, chunks < PROBE_MAX ? chunks : PROBE_MAX);
    if (medium_delete_unfinished(medium) && !has_space)
        medium->is_full = remote_check_presence(remote);
}
