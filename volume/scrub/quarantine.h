/*
 * The quarantine holds replicas that were found to be corrupt. It is the directory
 * `.larder/quarantine` on each disk. Each replica gets an ID and is stored with a note. The note's
 * name shows whether the replica has been reported to a master. A replica from the path aa/bb/NAME
 * uses these file names:
 *
 *   ID.aa%bb%NAME   the replica, with its attributes; a long name is truncated
 *   ID.untold       the note (JSON with the path, reason and time), not yet reported
 *   ID.reason       the same note, after a master has received the report
 *
 * The note has this form, in which MS is the Unix time in milliseconds:
 *
 *   {"path":"aa/bb/NAME","reason":"TEXT","found":MS}
 *
 * The note is durable before the replica is moved, so a crash cannot prevent the report. If a crash
 * leaves a note without its replica, the replica is still at its original path and must be examined
 * again.
 *
 * Two more files let a file's intact blocks be salvaged (volume/requests/salvage.c). HASH is the
 * name of its checksum file (checksums.h), so they can be found from the original path:
 *
 *   .HASH.checksums  the block checksums, if the file had any
 *   .HASH.latest     the name of the file that was last moved here from that path
 *
 * A quarantined file stays after its object has been deleted, replaced or moved. A rebuild of the
 * index must be able to tell, so one more file records whether the store still counts on it:
 *
 *   .HASH.needed     the name of the last file, if no DELETE of its path has arrived since the move
 *   .HASH.deleted    the same, after such a DELETE
 *
 * All earlier files from that path are obsolete in both cases. Releases up to 1.4.0 wrote neither.
 *
 * All functions block.
 */
#pragma once

#include "common/base/status.h"
#include "volume/objects/store.h"

struct buf;
struct examine;
struct quarantine_walk;

enum { QUARANTINE_ID = 40 }; /* The size of an ID, including the NUL. */

/*
 * Moves a replica to the quarantine durably, and stores its ID in `id`. Returns ST_NOT_FOUND, and
 * changes nothing, if the file that was examined has been deleted or replaced.
 *
 * After any other error, such as ST_READ_ONLY, the replica was not moved or the move may not be
 * durable. The caller must still report the replica. Disk errors are recorded with
 * subvolume_error().
 */
[[nodiscard]] enum status quarantine_add(const struct store_op *op, const struct examine *examine,
                                         char id[QUARANTINE_ID]);

/* Opens and describes the file that was last quarantined from the operation's path. Returns
 * ST_NOT_FOUND if there is none. After ST_OK, the caller must close object->fd. */
[[nodiscard]] enum status quarantine_open(const struct store_op *op, struct store_object *object);
/* Returns whether quarantine_open() would succeed. */
[[nodiscard]] bool quarantine_can_salvage(const struct store_op *op);
/* Works like checksum_file_open(), for the checksums of that file. */
[[nodiscard]] int quarantine_open_checksums(const struct store_op *op, const char *md5,
                                            uint64_t size);

/* Records durably that the operation's path has been deleted, if a file from it is in the
 * quarantine. Call this after the deletion. See store_begin_change() for errors. */
[[nodiscard]] enum status quarantine_note_delete(const struct store_op *op);
/* Works like store_unlink(), for the file that was last quarantined from the operation's path. */
[[nodiscard]] enum status quarantine_unlink(const struct store_op *op);

/* Records durably that a master has received the report, by renaming ID.untold to ID.reason.
 * Returns ST_NOT_FOUND if the note has been removed. */
[[nodiscard]] enum status quarantine_mark_reported(const struct store_op *op, const char *id);

/* Calls `found` with the ID and original path of each replica that has not been reported. If a note
 * has no replica, `id` is "" and the note is removed. The caller should then examine the file at
 * the original path. This function must not run at the same time as quarantine_add(). */
void quarantine_scan(const struct store_op *op,
                     void (*found)(void *arg, const char *id, const char *path), void *arg);

/* Adds the .HASH files that are missing, because an earlier release has quarantined a file, or
 * because of a crash. It must not run at the same time as quarantine_add(). */
void quarantine_complete(const struct store_op *op);

/* Updates the disk's count of quarantined replicas, because an operator may have deleted some. It
 * must not run at the same time as quarantine_add(). */
void quarantine_recount(const struct store_op *op);

/* Appends the members that describe an open file to its JSON object. */
typedef void quarantine_describer(struct store_object *object, struct buf *out);

/* Starts a walk over the quarantine of a disk. `op` must outlive the walk. After an error there is
 * nothing to free. */
[[nodiscard]] enum status quarantine_walk_begin(struct quarantine_walk **walk,
                                                const struct store_op *op,
                                                quarantine_describer *describe);
/* Appends about 64 KiB of the JSON response to /admin/quarantine, and sets *more to false after the
 * last piece. After an error, the walk can only be freed. */
[[nodiscard]] enum status quarantine_walk_next(struct quarantine_walk *walk, struct buf *out,
                                               bool *more);
/* Accepts NULL. */
void quarantine_walk_free(struct quarantine_walk *walk);
