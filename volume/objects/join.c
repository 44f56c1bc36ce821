/* Concatenates the parts of a multipart upload into one object (join.h). */
#include "volume/objects/join.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/format/objects/part_stub.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/early_join.h"
#include "volume/objects/in_place.h"
#include "volume/objects/local_copy.h"
#include "volume/objects/writing.h"

typedef enum status part_action(struct join *join, const struct store_op *op,
                                const struct store_object *part);

static enum status add_bytes(struct join *join, const struct store_op *op,
                             const struct store_object *part)
{
    return local_copy_append(join->copy, op, part, 0, part->size);
}

/*
 * Counts a part whose bytes are already where the object needs them, in a shared file (in_place.h).
 * Only the upload of the first such part counts, because the object can continue only one file.
 */
static void count_if_placed(struct join *join, const struct store_op *op,
                            const struct store_object *part)
{
    struct part_name name;
    if (!part->is_stub || part->base != join->size || part_name_parse(op->file, &name))
        return;

    if (!join->upload[0])
        memcpy(join->upload, name.upload, sizeof join->upload);
    if (!strcmp(join->upload, name.upload)) {
        join->placed++;
        join->placed_size += part->size;
    }
}

static enum status add_size(struct join *join, const struct store_op *op,
                            const struct store_object *part)
{
    struct early_part identity = early_part_of(part);
    buf_add(&join->identities, &identity, sizeof identity);
    count_if_placed(join, op, part);

    join->is_unaligned |= join->size % WRITING_BLOCK != 0;
    join->size += part->size;
    join->parts++;
    memcpy(join->md5, part->attributes.md5, sizeof join->md5);
    return ST_OK;
}

/* Opens the part that one line of the list names, and calls `action` on it. */
static enum status with_part(struct join *join, const char *line, size_t len, part_action *action)
{
    char text[MD5_HEX + 1] = "", md5[MD5_HEX + 1];
    struct store_op op = *join->op;
    struct store_object part;
    struct path path;

    /* A line of the list has the part's MD5, a space, and the part's path. */
    if (len <= MD5_HEX || line[MD5_HEX] != ' ' ||
        path_parse(&path, line + MD5_HEX + 1, len - MD5_HEX - 1))
        return ST_BAD_REQUEST;
    memcpy(text, line, MD5_HEX);
    if (md5_parse(text, md5))
        return ST_BAD_REQUEST;

    op.file = path.file;
    enum status st = local_copy_open(join->copy, &op, md5, &part);
    if (st)
        return st;
    st = action(join, &op, &part);
    local_copy_close(&op, &part);
    return st;
}

/* Calls `action` on each part, except for those that an early join has appended already. */
static enum status with_each_part(struct join *join, part_action *action)
{
    const char *list = join->list;
    enum status st = *list ? ST_OK : ST_BAD_REQUEST;
    for (size_t i = 0; *list && !st; i++) {
        size_t len = strcspn(list, "\n");
        if (i >= join->adopted)
            st = with_part(join, list, len, action);
        list += len + (list[len] == '\n');
    }
    return st;
}

enum status join_measure(struct join *join)
{
    join->size = join->placed_size = 0;
    join->parts = join->placed = 0;
    buf_clear(&join->identities);
    return with_each_part(join, add_size);
}

struct writing *join_adopt(struct join *join, struct early_joins *early)
{
    const struct early_part *parts = (const void *)join->identities.data;
    struct writing *writing = early_joins_take(early, join->op, parts, join->parts, &join->adopted);
    for (size_t i = 0; i < join->adopted; i++)
        join->adopted_size += parts[i].file.size;
    return writing;
}

/* --- Parts in place --- */

static enum status supersede_attempts(struct join *, const struct store_op *op,
                                      const struct store_object *part)
{
    if (!part->is_stub)
        in_place_supersede(op);
    return ST_OK;
}

/* Copies the part to its place, and replaces its file with a stub. Frees `writing`. */
static enum status replace_with_stub(const struct join *join, struct writing *writing,
                                     const struct store_op *op, const struct store_object *part)
{
    struct local_copy copy = *join->copy;
    copy.writing = writing;
    writing_bypass_cache(writing);
    writing_skip_md5(writing);

    struct stat info;
    enum status st = ST_IO;
    if (fstat(part->fd, &info) == 0)
        st = local_copy_append(&copy, op, part, 0, part->size);
    if (st) {
        writing_abort(writing);
        return st;
    }

    struct writing_end end = {.type = part->attributes.type[0] ? part->attributes.type : NULL,
                              .headers = part->headers[0] ? part->headers : NULL,
                              .time_ms = (uint64_t)info.st_mtim.tv_sec * 1000 +
                                         (uint64_t)info.st_mtim.tv_nsec / 1000000,
                              .given_md5 = part->attributes.md5};
    st = writing_finish(writing, &end);
    if (st || end.replaced)
        return st;

    /* The part was deleted during the copy, and must not come back. */
    (void)store_delete(op);
    return ST_NOT_FOUND;
}

/* Measures the free space, whose estimate still counts the files that the join has removed. */
static void measure_free_space(const struct store_op *op)
{
    subvolume_check(subvolumes_find(op->disks, op->subvolume));
}

/* Moves an ordinary part if its place is where the object needs it. join->size is the size of the
 * parts before this one. */
static enum status move_to_place(struct join *join, const struct store_op *op,
                                 const struct store_object *part)
{
    uint64_t offset = join->size;
    join->size += part->size;
    if (part->is_stub)
        return ST_OK;

    struct writing *writing;
    enum status st = writing_begin(&writing, op);
    if (st)
        return st;
    if (!writing_move_to_place(writing, part->size, offset)) {
        writing_abort(writing);
        return ST_OK;
    }

    measure_free_space(op);
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    st = subvolume_reserve_space(sub, SUBVOLUME_WRITE, part->size);
    if (st) {
        writing_abort(writing);
        return st;
    }
    st = replace_with_stub(join, writing, op, part);
    subvolume_release_space(sub, part->size);
    return st;
}

enum status join_move_to_places(struct join *join)
{
    enum status st = with_each_part(join, supersede_attempts);
    if (st)
        return st;

    join->size = 0;
    st = with_each_part(join, move_to_place);
    measure_free_space(join->op);
    return st ? st : join_measure(join);
}

/* Superseded attempts are ended first, because their place links would prevent taking the shared
 * file. The parts are then counted again under the lock. Each placed part has a place link of its
 * own, so equal numbers prove that the shared file has no other part, and no writer. */
enum status join_take_placed(struct join *join, struct writing *writing)
{
    enum status st = ST_OK;
    if (join->placed < join->parts)
        st = with_each_part(join, supersede_attempts);
    if (st)
        return st;

    int lock = writing_lock_upload(writing, join->upload);
    st = ST_NOT_FOUND;
    if (lock >= 0)
        st = join_measure(join);
    if (!st)
        st = writing_take_placed(writing, lock, join->placed, join->size);
    if (lock >= 0)
        (void)close(lock);
    if (st != ST_NOT_FOUND)
        return st;

    /* All parts must be copied. Measure again, because a missing part may have cut the count
     * short. */
    st = join_measure(join);
    join->placed = 0;
    join->placed_size = 0;
    return st;
}

enum status join_parts(struct join *join)
{
    return with_each_part(join, add_bytes);
}
