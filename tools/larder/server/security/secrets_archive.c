/* Converts a secrets directory to the archive and back; larder-files(5) describes the format. */
#include "tools/larder/server/security/secrets_archive.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/processes/backup_files.h"
#include "tools/larder/terminal/output.h"

#define PURPOSE       "larder secrets directory 1"
#define BACKUP_CONFIG BACKUP_JOB_FOLDER "/" OFFSITE_CONFIG_FILE

enum { ARCHIVE_BYTES_MAX = 64 * 1024 * 1024 };

/* --- The content --- */

static bool pack_file(const struct disk *dir, const char *name, struct buf *content)
{
    SCOPED_BUF bytes = {};
    if (!files_read(dir, name, &bytes))
        return false;

    buf_addf(content, "%zu %s\n", bytes.len, name);
    buf_add(content, buf_text(&bytes), bytes.len);
    return true;
}

/* Leaves out the temporary files of durable_write() and of edited_file.h. */
static int is_lasting(const struct dirent *entry)
{
    const char *name = entry->d_name;
    return entry->d_type == DT_REG && *name != '.' && fnmatch("*.new", name, 0) != 0 &&
           !strchr(name, '\n');
}

bool secrets_archive_pack(const struct disk *dir, struct buf *content)
{
    struct dirent **entries;
    int count = scandirat(dir->fd, "security", &entries, is_lasting, alphasort);
    if (count < 0)
        return false;

    bool ok = true, has_token = false;
    for (int i = 0; i < count; i++) {
        SCOPED_BUF name = {};
        buf_addf(&name, "security/%s", entries[i]->d_name);
        ok = ok && pack_file(dir, buf_text(&name), content);
        has_token |= strcmp(entries[i]->d_name, "token") == 0;
        free(entries[i]);
    }
    free((void *)entries);

    if (ok && files_exist(dir, BACKUP_CONFIG))
        ok = pack_file(dir, BACKUP_CONFIG, content);
    return ok && has_token;
}

bool secrets_archive_unpack(const struct disk *dir, const struct buf *content)
{
    const char *at = buf_text(content), *end = at + content->len;
    while (at < end) {
        uint64_t size;
        const char *space = strchr(at, ' '), *newline = space ? strchr(space, '\n') : NULL;
        if (!newline || !decimal_parse_bytes(at, (size_t)(space - at), &size) ||
            size >= (size_t)(end - newline)) {
            output_error("cannot use " ARCHIVE_FILE ", because its content is invalid. Delete it "
                         "from each data directory, and start again");
            return false;
        }

        SCOPED_BUF name = {}, bytes = {};
        buf_add(&name, space + 1, (size_t)(newline - space - 1));
        buf_add(&bytes, newline + 1, size);
        if (!files_write(dir, buf_text(&name), &bytes, FILE_PRIVATE))
            return false;
        at = newline + 1 + size;
    }
    return true;
}

/* --- The disks --- */

static bool read_disk(const struct disk *disk, const struct cluster_secret *secret,
                      struct buf *content)
{
    SCOPED_BUF file = {};
    return durable_read_limited(disk->fd, ARCHIVE_FILE, ARCHIVE_BYTES_MAX, &file) == ST_OK &&
           secret_decrypt_with(secret, content, PURPOSE, buf_text(&file), file.len) == DECRYPTED;
}

bool secrets_archive_read(const struct membership *members, const struct buf *secret,
                          struct buf *content)
{
    struct cluster_secret key;
    SCOPED_BUF newest_path = {};
    if (!secret_from_content(&key, secret))
        return false;

    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF path = {}, text = {};
        buf_addf(&path, "%s/" ARCHIVE_FILE, disk->path);
        if (directories_uses(disk) && files_is_newer(buf_text(&path), buf_text(&newest_path)) &&
            read_disk(disk, &key, &text)) {
            buf_assign(content, &text);
            buf_assign(&newest_path, &path);
        }
    }
    return newest_path.len > 0;
}

bool secrets_archive_write(const struct membership *members, const struct buf *secret,
                           const struct buf *content)
{
    struct cluster_secret key;
    SCOPED_BUF file = {};
    if (!secret_from_content(&key, secret) || !secret_encrypt_with(&key, &file, PURPOSE, content)) {
        output_error("cannot save " ARCHIVE_FILE ", because OpenSSL could not encrypt it");
        return false;
    }

    bool ok = true;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF old = {};
        if (!directories_uses(disk) || (read_disk(disk, &key, &old) && buf_equal(&old, content)))
            continue;
        ok = files_write(disk, ARCHIVE_FILE, &file, FILE_PRIVATE) && ok;
    }
    return ok;
}

void secrets_archive_delete(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]))
            (void)unlinkat(members->disks[i].fd, ARCHIVE_FILE, 0);
}
