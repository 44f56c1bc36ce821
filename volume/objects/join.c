/* Concatenates the parts of a multipart upload into one object (join.h). */
#include "volume/objects/join.h"

#include <errno.h>
#include <string.h>

#include "common/base/md5.h"
#include "volume/disk/disk.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/writing.h"

/* Appends the part to the joined object and adds its bytes to `md5`. */
static enum status copy_part(struct join *join, const struct store_op *op,
                             const struct store_object *part, struct md5 *md5)
{
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    for (uint64_t offset = 0; offset < part->size;) {
        ssize_t got = subvolume_disk(sub)->read(part->fd, join->chunk, join->chunk_bytes, offset);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got ? subvolume_error(sub, op->request, "read", op->file, errno) : ST_DIGEST;
        md5_update(md5, join->chunk, (size_t)got);
        enum status st = writing_copy(join->writing, part->fd, offset, join->chunk, (size_t)got);
        offset += (uint64_t)got;
        if (st || (st = join->progress(join->arg, (size_t)got)))
            return st;
    }
    return ST_OK;
}

/* Copies a part and compares it with its expected MD5. The joined object gets a new MD5, so no
 * later check could detect that a part was corrupt. */
static enum status add_bytes(struct join *join, const struct store_op *op,
                             const struct store_object *part, const char *expected)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    struct md5 *md5 = md5_new();
    enum status st = md5 ? copy_part(join, op, part, md5) : ST_NO_MEMORY;
    if (!st)
        st = md5_finish(md5, digest);
    md5_free(md5);
    if (st)
        return st;
    md5_hex(digest, hex);
    return strncmp(hex, expected, MD5_HEX) ? ST_DIGEST : ST_OK;
}

static enum status add_size(struct join *join, UNUSED const struct store_op *op,
                            const struct store_object *part, UNUSED const char *expected)
{
    join->size += part->size;
    return ST_OK;
}

typedef enum status part_action(struct join *join, const struct store_op *op,
                                const struct store_object *part, const char *expected);

static enum status with_part(struct join *join, const char *line, size_t len, part_action *action)
{
    struct store_op op = *join->op;
    struct store_object part;
    struct path path;
    if (len <= MD5_HEX || line[MD5_HEX] != ' ' ||
        path_parse(&path, line + MD5_HEX + 1, len - MD5_HEX - 1))
        return ST_BAD_REQUEST;
    op.file = path.file;
    enum status st = store_open(&op, &part);
    if (!st) {
        st = action(join, &op, &part, line);
        (void)subvolume_disk(subvolumes_find(op.disks, op.subvolume))->close(part.fd);
    }
    if (st == ST_DIGEST || part.corrupt)
        join->suspect(join->arg, op.file);
    return st;
}

static enum status with_each_part(struct join *join, const char *list, part_action *action)
{
    enum status st = *list ? ST_OK : ST_BAD_REQUEST;
    while (*list && !st) {
        size_t len = strcspn(list, "\n");
        st = with_part(join, list, len, action);
        list += len + (list[len] == '\n');
    }
    return st;
}

enum status join_measure(struct join *join, const char *list)
{
    join->size = 0;
    return with_each_part(join, list, add_size);
}

enum status join_parts(struct join *join, const char *list)
{
    return with_each_part(join, list, add_bytes);
}
