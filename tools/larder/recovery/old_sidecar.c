/* Reads a sidecar's properties from its file, to compare or print them. See old_sidecar.h. The
 * properties are header lines. "Ours" are the store's, and "theirs" are the old disk's. */
#include "tools/larder/recovery/old_sidecar.h"

#include <fcntl.h>

#include "common/base/files/durable.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/history.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/old_attributes.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/output.h"

#define INDENT "          "

static void add_object(struct buf *out, const struct key *sidecar)
{
    struct key object;
    (void)version_key_object(&object, sidecar);
    key_encode(out, object.bytes, object.len);
}

void old_sidecar_name(struct buf *out, const struct key *home)
{
    if (!key_is_sidecar(home)) {
        history_full_name(out, home);
        return;
    }
    add_object(out, home);
    buf_adds(out, " (tags, lock and ACL)");
}

/* Reads the properties of a sidecar on an old disk, and returns false if that fails. They come from
 * the stored headers if those are as long as the file, and otherwise from the file's content. */
static bool read_properties(struct buf *lines, const struct key *sidecar, struct scan_file file)
{
    SCOPED_BUF name = {}, path = {};
    if (file.is_in_old_quarantine ||
        name_path(&name, sidecar, file.generation, file.naming, file.label))
        return false;
    buf_addf(&path, "%s%s", file.location, buf_text(&name));

    old_attributes_read(buf_text(&path), &file, lines);
    if (lines->len == file.size && !file.bad_headers)
        return true;
    buf_clear(lines);
    return !durable_read(AT_FDCWD, buf_text(&path), lines);
}

/* Returns true if `theirs` has the property, and `ours` lacks it or has another value. The
 * placeholder for lost tags does not count as a value. */
static bool lacks_value(const char *ours, const char *theirs, const char *name)
{
    size_t our_len, len;
    const char *our_value = stored_headers_find(ours, name, &our_len);
    const char *value = stored_headers_find(theirs, name, &len);
    if (!value || text_equals(value, len, TAGS_LOST))
        return false;
    return !our_value || our_len != len || memcmp(our_value, value, len) != 0;
}

bool old_sidecar_lacks_access(const char *ours, const char *theirs)
{
    /* A missing ACL is a value too, which makes the object private. */
    return lacks_value(ours, theirs, PROPERTY_TAGS) || lacks_value(ours, theirs, PROPERTY_ACL) ||
           lacks_value(theirs, ours, PROPERTY_ACL);
}

/*
 * Returns true if the old lock is stronger in any respect, or if either lock is malformed. The
 * retention modes are declared from weakest to strongest.
 */
static bool has_weaker_lock(const char *our_lines, const char *their_lines)
{
    struct object_lock ours, theirs;
    if (!object_lock_read(&ours, our_lines) || !object_lock_read(&theirs, their_lines))
        return true;

    bool lacks_hold = theirs.hold != LEGAL_HOLD_UNSET && ours.hold == LEGAL_HOLD_UNSET;
    return lacks_hold || theirs.retention.until_ms > ours.retention.until_ms ||
           theirs.retention.mode > ours.retention.mode;
}

/* Reads the content of the store's sidecar, because large properties are not among its headers. */
static bool fetch_properties(struct buf *lines, struct http_fetcher *fetcher,
                             const struct inventory *inventory, const struct scan_group *store)
{
    const struct record *record = &store->record;
    char address[INVENTORY_LOCATION], why[VOLUME_WHY];
    const struct volume_file replica = {address, &store->key, record->generation, record->naming,
                                        REPLICA_LABEL};
    for (size_t i = 0; i < record->location_count; i++) {
        inventory_address(inventory, record->locations[i], address);
        if (!volume_file_get(fetcher, &replica, record->md5, lines, why))
            return true;
    }
    return false;
}

bool old_sidecar_is_needed(struct http_fetcher *fetcher, const struct inventory *inventory,
                           const struct scan_group *store, const struct scan_file *old)
{
    if (old->md5[0] && !strcmp(old->md5, store->record.md5))
        return false;

    /*
     * The content of a quarantined file is corrupt, so only its headers can be used. If either side
     * cannot be read, the old sidecar counts as needed.
     */
    SCOPED_BUF ours = {}, theirs = {};
    if (old->is_in_old_quarantine && old->headers[0])
        buf_adds(&theirs, old->headers);
    else if (!read_properties(&theirs, &store->key, *old))
        return true;
    if (!fetch_properties(&ours, fetcher, inventory, store))
        return true;

    return has_weaker_lock(buf_text(&ours), buf_text(&theirs)) ||
           old_sidecar_lacks_access(buf_text(&ours), buf_text(&theirs));
}

static void print_property(const char *lines, const char *name, const char *label)
{
    size_t len;
    const char *value = stored_headers_find(lines, name, &len);
    if (value)
        say(INDENT "%s: %.*s\n", label, (int)len, value);
}

void old_sidecar_print(const struct key *sidecar, const struct scan_file *file,
                       const struct scan_file *version)
{
    SCOPED_BUF name = {}, lines = {};
    char id[VERSION_ID_TEXT], until[ISO_TIME_TEXT];
    add_object(&name, sidecar);
    say(INDENT "key: %s\n", buf_text(&name));
    say(INDENT "version ID: %s\n",
        version ? version_id_text(version_id_of(version->generation, version->naming), id)
                : "unknown, because the version is gone");

    struct object_lock lock;
    if (!read_properties(&lines, sidecar, *file) || !object_lock_read(&lock, buf_text(&lines))) {
        say(INDENT "tags, lock and ACL: unknown, because the file is corrupt or unreadable\n");
        return;
    }
    if (lock.retention.mode != RETENTION_NONE)
        say(INDENT "retention: %s until %s\n", retention_mode_name(lock.retention.mode),
            iso_time_text(lock.retention.until_ms, until));
    print_property(buf_text(&lines), PROPERTY_LEGAL_HOLD, "legal hold");
    print_property(buf_text(&lines), PROPERTY_TAGS, "tags");
    print_property(buf_text(&lines), PROPERTY_ACL, "owner and ACL");
}
