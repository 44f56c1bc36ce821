/* Reads a remote's files from the spool or through `rclone cat`, and tells a missing or corrupt
 * file from a TARGET that is unavailable. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "tools/larder/offsite/medium/remote.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/offsite/medium/tree.h"

/* A file of a crypt remote has a header, and then blocks that each have an authenticator. */
enum { CRYPT_HEADER_SIZE = 32, CRYPT_BLOCK_SIZE = 64 * 1024, CRYPT_STORED_BLOCK_SIZE = 65552 };

/* These are the ends of rclone's messages. */
static const char *const undecryptable[] = {"bad password?\n", "bad magic string\n",
                                            "too short to be encrypted\n",
                                            "truncated block header\n", NULL};
static const char *const cut_short[] = {"unexpected EOF\n", NULL};
static const char *const unreadable[] = {"input/output error\n", NULL};

/* --- Prefetching --- */

bool remote_prefetch(struct medium *medium, const struct buf *names)
{
    struct remote *remote = remote_of(medium);
    if (!spool_clear(&remote->incoming))
        return false;

    SCOPED_BUF lines = {};
    FOR_EACH_NAME (name, names)
        if (remote_is_valid_name(name) && spool_can_hold(name))
            buf_addf(&lines, "%s\n", name);
    if (!lines.len)
        return true;

    struct rclone_call call = {};
    remote_prepare_for_names(remote, &call, "copy");
    child_add(&call.child, "--no-check-dest");
    child_add(&call.child, "--");
    remote_add_path(remote, &call, "");
    child_add(&call.child, "%s", remote->incoming.path.data);
    rclone_call_start_reading(&call, &lines);

    /* rclone deletes each file that it fails to copy, unless it is killed or crashes. A later read
     * of such a file finds the cause. */
    bool is_copied = rclone_call_wait(&call);
    bool has_tidied = call.state == CALL_EXITED && !child_was_killed(&call.child) &&
                      !rclone_call_mentions(&call, (const char *const[]){"goroutine ", NULL});
    if (!has_tidied)
        remote_fail(remote, &call, "copy files from", "");
    rclone_call_free(&call);

    if (is_copied)
        return true;
    if (has_tidied)
        return remote_check_presence(remote);
    (void)spool_clear(&remote->incoming);
    return false;
}

/* --- Judging a download --- */

/* Starts a prepared command on the reader's file. The name is a filter and not a path, because
 * rclone would take a missing file for a folder, and read all files in it. */
static void start_on_file(const struct remote_reader *own, struct rclone_call *call)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s\n", own->name.data);
    child_add(&call->child, "--");
    remote_add_path(remote_of(own->reader.medium), call, "");
    rclone_call_start_reading(call, &line);
}

static enum status fail_to_read(const struct remote_reader *own, const struct rclone_call *call)
{
    remote_fail(remote_of(own->reader.medium), call, "read", own->name.data);
    return ST_IO;
}

/* Returns a verdict about the file, provided that TARGET is still there. */
static enum status confirm(const struct remote_reader *own, enum status verdict)
{
    return remote_check_presence(remote_of(own->reader.medium)) ? verdict : ST_IO;
}

/* `rclone cat` prints nothing and succeeds, both for an empty file and for a missing one. */
static enum status judge_empty_file(const struct remote_reader *own)
{
    struct rclone_call lookup = {};
    remote_prepare_for_names(remote_of(own->reader.medium), &lookup, "lsf");
    child_add(&lookup.child, "--recursive");
    child_add(&lookup.child, "--files-only");
    start_on_file(own, &lookup);

    char byte;
    enum status st = ST_OK;
    if (!rclone_call_read(&lookup, &byte, 1))
        st = rclone_call_wait(&lookup) ? confirm(own, ST_NOT_FOUND) : fail_to_read(own, &lookup);
    rclone_call_free(&lookup);
    return st;
}

/* Reads some bytes of the file again. `option` may be NULL. Returns whether that works. */
static bool reread(const struct remote_reader *own, struct rclone_call *call, uint64_t offset,
                   const char *option)
{
    remote_prepare_for_names(remote_of(own->reader.medium), call, "cat");
    child_add(&call->child, "--discard");
    child_add(&call->child, "--offset=%" PRIu64, offset);
    child_add(&call->child, "--count=%d", CRYPT_STORED_BLOCK_SIZE);
    if (option)
        child_add(&call->child, "%s", option);
    start_on_file(own, call);
    return rclone_call_wait(call);
}

/* rclone 1.60 reports a corrupt last block like a broken connection. The block is corrupt if it
 * fails again, although it can be read without decryption. */
static bool probe_last_block(const struct remote_reader *own)
{
    const uint64_t block = own->offset / CRYPT_BLOCK_SIZE;
    struct rclone_call call = {};
    bool is_read = reread(own, &call, block * CRYPT_BLOCK_SIZE, NULL);
    bool fails_again = !is_read && rclone_call_mentions(&call, cut_short);
    rclone_call_free(&call);
    if (!fails_again)
        return false;

    is_read = reread(own, &call, CRYPT_HEADER_SIZE + block * CRYPT_STORED_BLOCK_SIZE,
                     "--crypt-no-data-encryption");
    rclone_call_free(&call);
    return is_read;
}

static bool diagnose_corruption(const struct remote_reader *own)
{
    const struct remote *remote = remote_of(own->reader.medium);
    if (own->call.state != CALL_EXITED)
        return false;
    if (remote->disk && rclone_call_mentions(&own->call, unreadable))
        return true;
    if (rclone_call_mentions(&own->call, undecryptable))
        return true;
    return remote->is_encrypted && rclone_call_mentions(&own->call, cut_short) &&
           probe_last_block(own);
}

static enum status judge_download(struct remote_reader *own)
{
    if (rclone_call_wait(&own->call))
        return own->offset ? ST_OK : judge_empty_file(own);
    if (rclone_call_exited_with(&own->call, RCLONE_EXIT_NO_DIRECTORY) && !own->offset)
        return confirm(own, ST_NOT_FOUND);
    if (diagnose_corruption(own))
        return confirm(own, ST_CORRUPT);
    return fail_to_read(own, &own->call);
}

/* --- Reading --- */

/* larder cannot reach the cache of a server, and does not know the names below a crypt remote. */
void remote_read_begin(struct medium_reader *reader, const char *name, bool avoids_cache)
{
    struct remote_reader *own = (struct remote_reader *)reader;
    struct remote *remote = remote_of(reader->medium);
    (void)avoids_cache;

    own->file = spool_can_hold(name) ? tree_open(remote->incoming.root, name) : -1;
    if (own->file >= 0)
        return;

    (void)TEMP_FAILURE_RETRY(sem_wait(&remote->download_slots));
    buf_adds(&own->name, name);
    if (!remote_is_valid_name(name)) {
        reader->status = ST_NOT_FOUND;
    } else {
        remote_prepare_for_names(remote, &own->call, "cat");
        start_on_file(own, &own->call);
    }
}

static size_t read_from_spool(struct remote_reader *own, void *to, size_t max)
{
    ssize_t len = TEMP_FAILURE_RETRY(read(own->file, to, max));
    if (len >= 0)
        return (size_t)len;

    scratch_fail();
    own->reader.status = ST_IO;
    return 0;
}

size_t remote_read(struct medium_reader *reader, void *to, size_t max)
{
    struct remote_reader *own = (struct remote_reader *)reader;
    if (own->file >= 0)
        return read_from_spool(own, to, max);
    if (own->is_at_end)
        return 0;

    size_t len = rclone_call_read(&own->call, to, max);
    own->offset += len;
    if (!len) {
        own->is_at_end = true;
        reader->status = judge_download(own);
    }
    return len;
}

void remote_read_end(struct medium_reader *reader)
{
    struct remote_reader *own = (struct remote_reader *)reader;

    /* A caller that has read nothing must also learn whether the file exists. */
    char byte;
    if (!own->offset)
        (void)medium_read(reader, &byte, 1);

    rclone_call_free(&own->call);
    buf_free(&own->name);
    if (own->file >= 0)
        (void)close(own->file);
    else
        (void)sem_post(&remote_of(reader->medium)->download_slots);
}
