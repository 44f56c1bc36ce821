/* Adds files to a remote, and deletes them. A small file waits in the spool until it is confirmed
 * or flushed, and a large one streams through `rclone rcat`. */
#include <inttypes.h>
#include <unistd.h>

#include "common/base/lock.h"
#include "common/base/text.h"
#include "tools/larder/offsite/medium/remote.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/offsite/medium/tree.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/output.h"

/* Runs a command that prints nothing, and frees the call. `names` may be NULL. */
static bool run(struct remote *remote, struct rclone_call *call, const struct buf *names,
                const char *action)
{
    rclone_call_start_reading(call, names);
    bool is_done = rclone_call_wait(call);
    if (!is_done)
        remote_fail(remote, call, action, "");
    rclone_call_free(call);
    return is_done;
}

static bool sync_disk(struct remote *remote)
{
    if (remote->disk && !remote->disk->backend->flush(remote->disk)) {
        remote->has_sync_failed = true;
        if (medium_is_full(remote->disk))
            remote->medium.is_full = true;
    }
    return !remote->has_sync_failed;
}

/* --- Deleting --- */

static bool delete_lines(struct remote *remote, const struct buf *lines)
{
    struct rclone_call call = {};
    remote_prepare_for_names(remote, &call, "delete");
    child_add(&call.child, "--");
    remote_add_path(remote, &call, "");
    return run(remote, &call, lines, "delete files in");
}

/* Deletes the empty folders below `folder`. A failure only leaves some of them. */
static void delete_empty_folders(const struct remote *remote, const char *folder)
{
    struct rclone_call call = {};
    remote_prepare(&call, "rmdirs");
    child_add(&call.child, "--leave-root");
    if (!*folder)
        remote_exclude_skipped(&call);
    child_add(&call.child, "--");
    remote_add_path(remote, &call, folder);

    rclone_call_start_reading(&call, NULL);
    (void)rclone_call_wait(&call);
    rclone_call_free(&call);
}

/* rclone lists a whole tree for this, so it runs only where a folder can have become empty. */
static void tidy_folders(const struct remote *remote, const struct buf *names)
{
    bool has_objects = false, has_reserved = false;
    FOR_EACH_NAME (name, names) {
        const char *reserved = text_after_prefix(name, OFFSITE_RESERVED "/");
        if (reserved)
            has_reserved |= strchr(reserved, '/') != strrchr(reserved, '/');
        else
            has_objects |= strchr(name, '/') != NULL;
    }

    if (has_objects)
        delete_empty_folders(remote, "");
    if (has_reserved)
        delete_empty_folders(remote, OFFSITE_RESERVED);
}

bool remote_remove(struct medium *medium, const struct buf *names)
{
    struct remote *remote = remote_of(medium);
    SCOPED_BUF lines = {};
    FOR_EACH_NAME (name, names) {
        (void)tree_unlink(remote->outgoing.root, name);
        (void)tree_unlink(remote->incoming.root, name);
        if (remote_is_valid_name(name))
            buf_addf(&lines, "%s\n", name);
    }
    if (!lines.len)
        return true;

    if (!remote_check_disk(remote) || !delete_lines(remote, &lines))
        return false;
    buf_clear(&remote->made_folder);
    if (remote->kind != REMOTE_BUCKET)
        tidy_folders(remote, names);
    return true;
}

/* --- Writing --- */

static bool create_in_spool(struct remote_writer *own)
{
    own->is_spooled = true;
    own->file = tree_create(remote_of(own->writer.medium)->outgoing.root, own->writer.name.data);
    return own->file < 0 ? scratch_fail() : true;
}

/* Creates the folder of an object's file. If several uploads did that at once, Google Drive would
 * create one folder for each, and rclone would later find only one of them. */
static bool create_folder(struct remote *remote, const char *name)
{
    const char *slash = strrchr(name, '/');
    if (!slash || remote->kind == REMOTE_BUCKET || text_after_prefix(name, OFFSITE_RESERVED "/"))
        return true;

    SCOPED_BUF folder = {};
    buf_add(&folder, name, (size_t)(slash - name));
    SCOPED_LOCK(&remote->folder_lock);
    bool exists = buf_equal(&folder, &remote->made_folder);
    if (!exists) {
        struct rclone_call call = {};
        remote_prepare(&call, "mkdir");
        child_add(&call.child, "--");
        remote_add_path(remote, &call, buf_text(&folder));
        exists = run(remote, &call, NULL, "create a folder in");
    }
    if (exists)
        buf_assign(&remote->made_folder, &folder);
    return exists;
}

void remote_start_upload(const struct remote *remote, struct rclone_call *call, const char *name,
                         uint64_t size)
{
    remote_prepare(call, "rcat");
    child_add(&call->child, "--size=%" PRIu64, size);
    /* A stream has a checksum only if it is sent in parts, and a bucket with locks demands one. */
    child_add(&call->child, "--s3-upload-cutoff=0");
    child_add(&call->child, "--");
    remote_add_path(remote, call, name);
    rclone_call_start_writing(call);
}

/* Counts what was sent of the writer's file for remote_probe_space(), and returns false. */
static bool note_refused(const struct medium_writer *writer)
{
    remote_of(writer->medium)->refused_size += writer->written + 1;
    return false;
}

bool remote_create(struct medium_writer *writer, enum medium_creation creation)
{
    struct remote_writer *own = (struct remote_writer *)writer;
    struct remote *remote = remote_of(writer->medium);
    const char *name = writer->name.data;
    if (!remote_is_valid_name(buf_text(&writer->name))) {
        output_error("cannot write '%s' in TARGET: it is not a valid name", name);
        return false;
    }

    (void)tree_unlink(remote->incoming.root, name);
    bool needs_rename = creation == MEDIUM_ATOMIC && remote->kind == REMOTE_FOLDERS;
    if (!needs_rename && writer->size < MEDIUM_SMALL && spool_can_hold(name))
        return create_in_spool(own);

    (void)tree_unlink(remote->outgoing.root, name);
    if (!remote_check_disk(remote) || (needs_rename && !medium_choose_temporary(writer)))
        return false;
    if (!create_folder(remote, name))
        return note_refused(writer);
    remote_start_upload(remote, &own->call, medium_present_name(writer), writer->size);
    return true;
}

static bool fail_to_upload(const struct remote_writer *own)
{
    remote_fail(remote_of(own->writer.medium), &own->call, "write", own->writer.name.data);
    return note_refused(&own->writer);
}

bool remote_write(struct medium_writer *writer, const char *data, size_t len)
{
    struct remote_writer *own = (struct remote_writer *)writer;
    if (own->is_spooled)
        return durable_write_all(own->file, data, len) ? scratch_fail() : true;

    /* rclone completes the file once it has every byte, but the caller may still discard it. */
    if (writer->written + len == writer->size)
        own->last_byte = data[--len];
    return rclone_call_write(&own->call, data, len) ? true : fail_to_upload(own);
}

static bool finish_in_spool(struct remote_writer *own)
{
    int result = close(own->file);
    own->file = -1;
    if (result)
        return scratch_fail();

    remote_of(own->writer.medium)->has_outgoing = true;
    return true;
}

static bool finish_upload(struct remote_writer *own)
{
    bool is_sent = rclone_call_write(&own->call, &own->last_byte, own->writer.size ? 1 : 0);
    if (!is_sent || !rclone_call_wait(&own->call))
        return fail_to_upload(own);

    rclone_call_free(&own->call);
    return true;
}

static bool publish_file(struct remote *remote, const struct medium_writer *writer)
{
    if (!sync_disk(remote))
        return false;

    struct rclone_call call = {};
    remote_prepare(&call, "moveto");
    child_add(&call.child, "--ignore-times");
    child_add(&call.child, "--");
    remote_add_path(remote, &call, writer->temporary.data);
    remote_add_path(remote, &call, writer->name.data);
    return run(remote, &call, NULL, "rename a file in");
}

bool remote_finish(struct medium_writer *writer)
{
    struct remote_writer *own = (struct remote_writer *)writer;
    struct remote *remote = remote_of(writer->medium);
    bool is_written = own->is_spooled ? finish_in_spool(own) : finish_upload(own);
    if (!is_written)
        return false;

    if (writer->temporary.len)
        return publish_file(remote, writer);
    if (remote->disk)
        medium_note_added(writer);
    return true;
}

void remote_discard(struct medium_writer *writer)
{
    struct remote_writer *own = (struct remote_writer *)writer;
    struct remote *remote = remote_of(writer->medium);
    if (own->is_spooled) {
        if (own->file >= 0)
            (void)close(own->file);
        (void)tree_unlink(remote->outgoing.root, writer->name.data);
        return;
    }

    /* A bucket has no part of the file, but it may still have the old one. */
    rclone_call_free(&own->call);
    if (remote->kind != REMOTE_BUCKET) {
        SCOPED_BUF line = {};
        buf_addf(&line, "%s\n", medium_present_name(writer));
        (void)delete_lines(remote, &line);
    }
}

/* --- Flushing --- */

bool remote_send_spool(struct remote *remote)
{
    if (!remote->has_outgoing)
        return true;
    remote->has_outgoing = false;
    if (!remote_check_disk(remote))
        return false;

    struct rclone_call call = {};
    remote_prepare(&call, "copy");
    remote_add_parallelism(remote, &call);
    child_add(&call.child, "--no-check-dest");
    child_add(&call.child, "--s3-no-head"); /* remote_confirm() sends that request. */
    child_add(&call.child, "--");
    child_add(&call.child, "%s", remote->outgoing.path.data);
    remote_add_path(remote, &call, "");
    return run(remote, &call, NULL, "copy files to");
}

bool remote_flush(struct medium *medium)
{
    struct remote *remote = remote_of(medium);
    bool is_flushed = remote_send_spool(remote);
    is_flushed &= spool_clear(&remote->outgoing);

    if (is_flushed && remote->has_sync_failed)
        output_error("discarding the newest files in TARGET, because its disk has failed");
    if (is_flushed)
        is_flushed = sync_disk(remote);
    remote->has_sync_failed = false;
    return is_flushed;
}
