/* Reads the notes and marks beside a quarantined file. See old_quarantine.h. */
#include "tools/larder/recovery/old_quarantine.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/files/durable.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/json.h"

/* Appends the former path from the note that has the file's ID and this suffix, if there is one. */
static void read_note(const char *disk, const char *name, const char *suffix, struct buf *former)
{
    SCOPED_BUF path = {}, text = {};
    buf_addf(&path, "%s" OLD_QUARANTINE "/%.*s%s", disk, (int)strcspn(name, "."), name, suffix);
    if (durable_read(AT_FDCWD, buf_text(&path), &text))
        return;

    SCOPED_JSON *note = json_parse(buf_text(&text), text.len, NULL);
    buf_adds(former, string_member(note, "path"));
}

static bool is_replaced(const char *disk, const struct buf *former)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/%s", disk, buf_text(former));
    return access(buf_text(&path), F_OK) == 0;
}

/* Returns true if the file's object was deleted after the file was quarantined. A mark names the
 * last file before the deletion, and the names sort by time. */
static bool is_deleted(const char *disk, const char *name, const struct buf *former)
{
    SCOPED_BUF path = {}, last = {};
    char hash[BLOCK_DIGEST_HEX + 1];
    block_digest_hash128(buf_text(former), former->len, hash);
    buf_addf(&path, "%s" OLD_QUARANTINE "/.%s.deleted", disk, hash);
    if (durable_read(AT_FDCWD, buf_text(&path), &last))
        return false;
    return strcmp(name, buf_text(&last)) <= 0;
}

bool old_quarantine_identify(const char *disk, const char *name, struct buf *former)
{
    /* The name of a replica contains '%', whereas those of notes and marks do not. */
    if (!strchr(name, '%'))
        return false;

    /* The note ends in ".untold" until a master has been told, and then in ".reason". */
    read_note(disk, name, ".reason", former);
    if (!former->len)
        read_note(disk, name, ".untold", former);
    return !former->len || !(is_replaced(disk, former) || is_deleted(disk, name, former));
}
