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

/* Moves the file from its directory into the open directory `to`. */
static enum status move_file(const struct store_op *op, struct subvolume *sub, int root, int to)
{
    struct parents from;
    enum status st = parents_open(&from, sub, root, op->file, false, op->request);
    if (st)
        return st;

    st = store_begin_change(op, root);
    if (!st) {
        const char *name = parents_name(op->file);
        int err = subvolume_disk(sub)->rename(from.fd, name, to, name) ? errno : 0;
        owners_end_change(sub);
        if (err == ENOENT)
            st = ST_NOT_FOUND;
        else if (err)
            st = subvolume_error(sub, op->request, "set aside", op->file, err);
    }

    enum status closed = parents_close(&from, true);
    return closed ? closed : st;
}

enum status set_aside_file(const struct store_op *op, uint64_t number)
{
    SCOPED_BUF path = {};
    buf_addf(&path, ".larder/" SET_ASIDE_DIRECTORY "/%" PRIu64 "/%s", number, op->file);

    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return st;

    /* Most interrupted uploads have no file, and must not leave empty directories behind. */
    struct stat file;
    if (subvolume_disk(sub)->stat_at(root, op->file, &file) && errno == ENOENT) {
        (void)subvolume_disk(sub)->close(root);
        return ST_NOT_FOUND;
    }

    struct parents to;
    st = parents_open(&to, sub, root, buf_text(&path), true, op->request);
    if (!st) {
        st = move_file(op, sub, root, to.fd);
        enum status closed = parents_close(&to, true);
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
