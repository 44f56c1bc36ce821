/*
 * Writes the parts of a multipart upload straight to their *places* in the future object, so that a
 * join on ext4 need not copy them. larder-files(5), 'Parts in place', defines the shared file, the
 * stubs and the place links. All state is on the disk, so an upload continues after a restart.
 *
 * 1. Only the holder of a place link writes to its place, and only before its stub has a name. It
 *    pins the link for each write, because a join may take away a link that is still empty.
 * 2. Once a stub that may have had a name loses its place link, only parts with higher numbers are
 *    placed, because that stub may still have readers. A join may move a part to any place that has
 *    no reader.
 * 3. A join takes the shared file only if the object has every linked place where it is. From then
 *    on, nobody else changes the file.
 *
 * The module syncs nothing. The writer syncs the shared file and the stub, and the file system's
 * journal keeps all other changes in order.
 *
 * The functions block, and are thread-safe. `root` is the open root directory of the disk.
 */
#pragma once

#include "common/format/objects/part_stub.h"
#include "volume/objects/store.h"

/* --- Rules --- */

/* Returns true if a part of this size may set the part size of its upload. */
[[nodiscard]] bool in_place_sets_size(uint64_t size);
/* Returns true if a part suits a shared file that takes `used` bytes on the disk. */
[[nodiscard]] bool in_place_fits(unsigned number, uint64_t size, uint64_t part_size, uint64_t used);

/* --- Writing a part --- */

struct place {
    int fd; /* The shared file, or -1 if the part is an ordinary file. */
    const struct disk *disk;
    int root;
    struct part_name name;
    /* Where the place begins in the shared file, its size, and how much of it has blocks so far. */
    uint64_t offset, size, allocated;
};

/* Takes the place of a part for the empty file `temp`, and positions the shared file there. If
 * that is impossible for any reason, the result has no file. */
struct place in_place_begin(const struct store_op *op, int root, const char *temp, uint64_t size);
/* Does the same for a part that exists as an ordinary file, which the stub will replace. */
struct place in_place_begin_move(const struct store_op *op, int root, const char *temp,
                                 uint64_t size);
/* Keeps a join from taking away the place link, whose temporary file is `fd`, until
 * in_place_unpin(). Returns 0, ECANCELED if a join has already done so, or another errno. The next
 * two functions and every write to the place need the pin. */
[[nodiscard]] int in_place_pin(const struct place *place, int fd);
void in_place_unpin(int fd);
/* Call this before writing up to byte `end` of the part. */
void in_place_allocate(struct place *place, uint64_t end);
/* Turns the empty file `fd` into the stub for `path`. Returns 0 or an errno. */
[[nodiscard]] int in_place_make_stub(const struct place *place, const char *path, int fd);
/* Closes the shared file, and frees the place unless its stub has a name. */
void in_place_end(const struct place *place);

/* --- Joining --- */

/* Frees the place of the part op->file from the attempts that this file supersedes. An attempt that
 * is still arriving will fail, and the stub of an earlier generation is deleted. */
void in_place_supersede(const struct store_op *op);
/* Keeps the place links of an upload from changing. Returns a descriptor to close, or -1. */
[[nodiscard]] int in_place_lock(const struct disk *disk, int root, const char *upload);
/* If the locked upload has exactly `count` place links, links its shared file as `temp`, and
 * returns a descriptor for writing. Otherwise returns -1. */
[[nodiscard]] int in_place_take(const struct disk *disk, int root, int lock, size_t count,
                                const char *temp);

/* --- Freeing places --- */

/* Frees the place of a file that has been deleted or replaced durably, if that was a stub. */
void in_place_release(const struct store_op *op, int root);
/* Frees the places of stubs that are gone, for example after a crash, unless `is_quarantined`. */
void in_place_sweep(const struct store_op *op, bool (*is_quarantined)(const struct store_op *op));
