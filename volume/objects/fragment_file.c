/* Reads and writes the seals of fragments, and prepares disks for them (fragment_file.h). */
#include "volume/objects/fragment_file.h"

#include <string.h>

#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

bool fragment_file_matches(const char *manifest, struct label label, const char *md5, uint64_t size)
{
    struct manifest parsed;
    return label_is_fragment(label) && manifest_parse(manifest, strlen(manifest), &parsed) &&
           code_equal(parsed.code, label.code) && label_file_size(label, parsed.size) == size &&
           !strcmp(parsed.fragments[label.number - 1], md5);
}

enum status fragment_file_read_seal(struct subvolume *sub, int fd, const struct store_op *op,
                                    struct label label, struct store_attributes *attributes)
{
    char *manifest = attributes->manifest;
    if (!label_is_fragment(label))
        return ST_OK;

    enum status st = store_read_attribute(sub, fd, op, MANIFEST_ATTRIBUTE, manifest, MANIFEST_TEXT);
    attributes->is_draft = !strcmp(manifest, MANIFEST_OF_DRAFT);
    if (!attributes->has_size ||
        !fragment_file_matches(manifest, label, attributes->md5, attributes->size))
        manifest[0] = '\0';
    return st;
}

/* Seals the fragment, unless it is already sealed. A seal is never replaced, because two objects
 * can have a fragment with the same name and bytes. A late request for the earlier object could
 * otherwise take the fragment from the later object. */
static enum status add_seal(struct subvolume *sub, const struct store_op *op,
                            const struct store_object *object, const char *manifest)
{
    const struct store_attributes *attributes = &object->attributes;
    if (!attributes->has_size || attributes->size != object->size ||
        !fragment_file_matches(manifest, path_label(op->file), attributes->md5, object->size))
        return ST_DIGEST;

    if (attributes->manifest[0])
        return strcmp(attributes->manifest, manifest) ? ST_CONFLICT : ST_OK;
    return store_add_attribute(sub, object->fd, op, MANIFEST_ATTRIBUTE, manifest);
}

static enum status seal(struct subvolume *sub, int fd, const struct store_op *op,
                        const char *manifest)
{
    struct store_object object;
    enum status st = store_describe(sub, fd, op, &object);
    if (st)
        return st;
    return add_seal(sub, op, &object, manifest);
}

enum status fragment_file_seal(const struct store_op *op, const char *manifest)
{
    return store_update(op, seal, manifest);
}

enum status fragment_file_prepare(struct subvolume *sub, const struct store_op *op)
{
    struct subvolume_report disk;
    subvolume_report(sub, &disk);
    if (disk.no_attributes)
        return ST_NOT_IMPLEMENTED;
    return store_mark_volume(op, FORMAT_FRAGMENTS);
}
