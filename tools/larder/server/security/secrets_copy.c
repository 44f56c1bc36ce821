/* Formats, stores and opens the encrypted copy of the secrets. */
#include "tools/larder/server/security/secrets_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/password_cipher.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/security/access_keys.h"
#include "tools/larder/terminal/output.h"

#define MARK "larder-secrets 1 "

enum { HEADING_LENGTH = sizeof MARK - 1 + FINGERPRINT_LENGTH + 1 };

/* --- The content --- */

void secrets_copy_format(const struct secrets_copy *copy, struct buf *content)
{
    SCOPED_BUF token = {}, previous = {};
    token_format(&copy->token, &token);
    base64_add(&previous, buf_text(&copy->previous_secret), copy->previous_secret.len);

    json_begin(content);
    json_put_text(content, "token", buf_text(&token));
    json_put_text(content, "previous_secret", buf_text(&previous));
    json_put_text(content, "root_user", buf_text(&copy->root_user));
    json_close_object(content);
}

bool secrets_copy_parse(struct secrets_copy *copy, const struct buf *content)
{
    SCOPED_JSON *json = json_parse(buf_text(content), content->len, NULL);
    const char *token = string_member(json, "token");
    if (token_parse(&copy->token, token, strlen(token)))
        return false;

    const char *previous = string_member(json, "previous_secret");
    size_t len = strlen(previous);
    if (len) {
        char *bytes = buf_extend(&copy->previous_secret, len);
        long decoded = base64_decode(bytes, len, previous, len);
        if (decoded < 0)
            return false;
        buf_truncate(&copy->previous_secret, (size_t)decoded);
    }

    buf_adds(&copy->root_user, string_member(json, "root_user"));
    return copy->root_user.len > 0;
}

void secrets_copy_free(struct secrets_copy *copy)
{
    token_free(&copy->token);
    buf_free(&copy->previous_secret);
    buf_free(&copy->root_user);
}

/* The token comes last, because a start takes it as the sign that the secrets are there. */
bool secrets_copy_unpack(const struct disk *dir, const struct secrets_copy *copy)
{
    SCOPED_BUF token = {};
    token_format(&copy->token, &token);
    bool has_own_ca = copy->token.ca_key.len > 0;

    const struct {
        const char *name;
        const struct buf *content;
        bool is_wanted;
        enum file_access access;
    } files[] = {
        {"security/secret", &copy->token.secret, true, FILE_PRIVATE},
        {PREVIOUS_SECRET, &copy->previous_secret, copy->previous_secret.len > 0, FILE_PRIVATE},
        {"security/ca-key.pem", &copy->token.ca_key, has_own_ca, FILE_PRIVATE},
        {"security/ca.pem", &copy->token.ca, has_own_ca, FILE_PUBLIC},
        {"security/token", &token, true, FILE_PRIVATE},
    };
    for (size_t i = 0; i < countof(files); i++)
        if (files[i].is_wanted &&
            !files_write(dir, files[i].name, files[i].content, files[i].access))
            return false;
    return true;
}

/* --- The file --- */

bool secrets_copy_is_strong_password(const struct buf *password)
{
    return store_backup_judge_password(buf_text(password)) == BACKUP_KEYS_ENCRYPTED;
}

static bool has_heading(const struct buf *file)
{
    return file->len > HEADING_LENGTH && text_after_prefix(file->data, MARK);
}

bool secrets_copy_encrypt(const struct buf *secret, const struct buf *content, const char *password,
                          struct buf *file)
{
    char fingerprint[FINGERPRINT_LENGTH + 1];
    if (!revocations_fingerprint(secret, fingerprint))
        return false;

    buf_addf(file, MARK "%s\n", fingerprint);
    return password_encrypt(password, content, file);
}

bool secrets_copy_decrypt(const struct buf *file, const char *password, struct buf *content)
{
    if (!has_heading(file))
        return false;

    const struct buf message = {.data = file->data + HEADING_LENGTH,
                                .len = file->len - HEADING_LENGTH};
    return password_decrypt(password, &message, content);
}

bool secrets_copy_is_of(const struct buf *file, const struct buf *secret)
{
    char fingerprint[FINGERPRINT_LENGTH + 1];
    return has_heading(file) && revocations_fingerprint(secret, fingerprint) &&
           memcmp(file->data + strlen(MARK), fingerprint, FINGERPRINT_LENGTH) == 0;
}

/* --- The disks --- */

bool secrets_copy_read(const struct disk *disk, const char *name, struct buf *file)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/%s", disk->path, name);
    buf_clear(file);
    return !durable_read(AT_FDCWD, buf_text(&path), file) && has_heading(file);
}

/* Overwrites an open file with zeros, if it has lost its last name. A failure is ignored, because
 * file systems and SSDs may keep the old blocks anyway. */
static void erase(int fd)
{
    static const char zeros[4096];
    struct stat info;
    if (fstat(fd, &info) || info.st_nlink)
        return;

    for (off_t at = 0; at < info.st_size; at += (off_t)sizeof zeros)
        if (durable_write_all(fd, zeros, sizeof zeros))
            return;
    (void)fsync(fd);
}

static bool replace_file(const struct disk *disk, const char *name, const struct buf *file)
{
    if (file)
        return files_write(disk, name, file, FILE_PRIVATE);
    if (!files_exist(disk, name) || (!unlinkat(disk->fd, name, 0) && !fsync(disk->fd)))
        return true;

    output_error("cannot delete %s/%s: %s", disk->path, name, strerror(errno));
    return false;
}

bool secrets_copy_write(const struct disk *disk, const char *name, const struct buf *file)
{
    struct disk opened = *disk;
    opened.fd = disk->fd >= 0 ? fcntl(disk->fd, F_DUPFD_CLOEXEC, 0)
                              : open(disk->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (opened.fd < 0) {
        files_report_directory("cannot open", disk->path, errno);
        return false;
    }

    int old = openat(opened.fd, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    bool ok = replace_file(&opened, name, file);
    if (ok && old >= 0)
        erase(old);

    if (old >= 0)
        (void)close(old);
    (void)close(opened.fd);
    return ok;
}

void secrets_copy_delete_all(const struct membership *members, const char *name)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]))
            (void)secrets_copy_write(&members->disks[i], name, NULL);
}

/* Reads the copy that was written last. A disk that was missing at that time may have an earlier
 * cluster secret, with which the access keys cannot be read. */
static bool read_latest(const struct membership *members, struct buf *latest)
{
    SCOPED_BUF latest_path = {};
    for (size_t i = 0; i < members->disk_count; i++) {
        SCOPED_BUF path = {}, file = {};
        buf_addf(&path, "%s/" COPY_FILE, members->disks[i].path);
        if (secrets_copy_read(&members->disks[i], COPY_FILE, &file) &&
            files_is_newer(buf_text(&path), buf_text(&latest_path))) {
            buf_assign(latest, &file);
            buf_assign(&latest_path, &path);
        }
    }
    return has_heading(latest);
}

static bool is_current(const struct secrets_copy *copy, const struct membership *members,
                       const struct buf *latest)
{
    return strcmp(copy->token.store, members->store) == 0 &&
           secrets_copy_is_of(latest, &copy->token.secret) &&
           !token_is_revoked(&copy->token, &members->revoked);
}

bool secrets_copy_open(const struct membership *members, const char *password,
                       struct secrets_copy *copy)
{
    static const char *const names[] = {COPY_FILE, FORMER_COPY_FILE};
    SCOPED_BUF latest = {};
    if (!read_latest(members, &latest))
        return false;

    for (size_t n = 0; n < countof(names); n++)
        for (size_t i = 0; i < members->disk_count; i++) {
            SCOPED_BUF file = {}, content = {};
            if (!secrets_copy_read(&members->disks[i], names[n], &file) ||
                !secrets_copy_decrypt(&file, password, &content))
                continue;

            if (secrets_copy_parse(copy, &content) && is_current(copy, members, &latest))
                return true;
            secrets_copy_free(copy);
        }
    return false;
}
