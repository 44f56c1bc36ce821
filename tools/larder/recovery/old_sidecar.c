/* Reads a sidecar's properties from its file, and prints them. See old_sidecar.h. */
#include "tools/larder/recovery/old_sidecar.h"

#include <fcntl.h>

#include "common/base/durable.h"
#include "common/format/iso_time.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/properties.h"
#include "tools/larder/recovery/history.h"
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

/* Reads the stored headers, or the content if the properties did not fit among those. */
static bool read_properties(struct buf *lines, const struct key *sidecar, struct scan_file file)
{
    SCOPED_BUF name = BUF_INIT, path = BUF_INIT;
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
    SCOPED_BUF name = BUF_INIT, lines = BUF_INIT;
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
