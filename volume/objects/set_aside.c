/* Takes the effects of abandoned changes out of a disk's objects (set_aside.h). */
#include "volume/objects/set_aside.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/protocol/features.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/store.h"

/* Moves the file out of its open directory `from`. Most interrupted uploads have no file, and must
 * not leave empty directories behind. */
static enum status move_file(const struct store_op *op, const struct parents *from, uint64_t number)
{
    const struct disk *disk = subvolume_disk(from->sub);
    const char *name = parents_name(op->file);
    struct stat file;
    if (disk->stat_at(from->fd, name, &file) && errno == ENOENT)
        return ST_NOT_FOUND;

    SCOPED_BUF path = {};
    buf_addf(&path, ".larder/" SET_ASIDE_DIRECTORY "/%" PRIu64 "/%s", number, op->file);
    struct parents to;
    enum status st = parents_open(&to, from->sub, from->root, path.data, true, op->request);
    if (st)
        return st;

    st = store_begin_change(op, from->root);
    if (!st) {
        int err = disk->rename(from->fd, name, to.fd, name) ? errno : 0;
        owners_end_change(from->sub);
        if (err == ENOENT)
            st = ST_NOT_FOUND;
        else if (err)
            st = subvolume_error(from->sub, op->request, "set aside", op->file, err);
    }

    enum status closed = parents_close(&to, true);
    return closed ? closed : st;
}

enum status set_aside_file(const struct store_op *op, uint64_t number)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return st;

    /* The directory is synced even if the file is missing, so that its absence is durable too. */
    struct parents from;
    st = parents_open(&from, sub, root, op->file, false, op->request);
    if (!st) {
        st = move_file(op, &from, number);
        enum status closed = parents_close(&from, true);
        st = closed ? closed : st;
    }

    if (!st)
        checksum_file_remove(op, root);
    (void)subvolume_disk(sub)->close(root);
    return st;
}

static enum status write_mark(struct subvolume *sub, int fd, const struct store_op *op,
                              const char *value)
{
    return store_add_attribute(sub, fd, op, STORE_UNLINKED_ATTRIBUTE, value);
}

enum status set_aside_unlink(const struct store_op *op)
{
    return store_update(op, write_mark, "0");
}
