/* Finds the bytes of a part that was written in place (part_stub.h). */
#include "common/format/objects/part_stub.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"

/* The key of a part is this prefix, the name of its upload, and its number. */
#define KEY_PREFIX        KEY_PARTS "/"
#define KEY_PREFIX_BASE64 "L2FkbWluL3MzL3Av"
#define LINE_PREFIX       "larder-stub 1 "

enum { READ_FLAGS = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC };

unsigned part_split_key(struct key *key)
{
    uint64_t number;
    if (key->len <= strlen(KEY_PREFIX) + PART_DIGITS ||
        memcmp(key->bytes, KEY_PREFIX, strlen(KEY_PREFIX)) != 0)
        return 0;

    key->len -= PART_DIGITS;
    return decimal_parse_bytes(key->bytes + key->len, PART_DIGITS, &number) ? (unsigned)number : 0;
}

int part_name_parse(const char *path, struct part_name *name)
{
    /* Most files are not parts, and their names need not be decoded. */
    if (!strstr(path, "/" KEY_PREFIX_BASE64) || strlen(path) >= PART_PATH_MAX)
        return ENOENT;

    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    enum status st = name_parse(path, strlen(path), &key, &generation, &naming, &label);
    if (st)
        return st == ST_NOT_FOUND ? ENOENT : ENOMEM;
    name->number = part_split_key(&key);
    if (!name->number || label_is_fragment(label))
        return ENOENT;

    unsigned char digest[MD5_SIZE];
    if (md5_pair(key.bytes, key.len, NULL, 0, digest))
        return ENOMEM;
    md5_hex(digest, name->upload);
    memcpy(name->place_link, key.bytes + key.len, PART_DIGITS);
    name->place_link[PART_DIGITS] = '\0';
    return 0;
}

void part_stub_format(uint64_t offset, const char *path, char line[PART_STUB_LINE])
{
    memset(line, 0, PART_STUB_LINE);
    (void)snprintf(line, PART_STUB_LINE, LINE_PREFIX "%" PRIu64 " %s\n", offset, path);
}

bool part_stub_parse(const char *text, struct part_stub *stub)
{
    if (strncmp(text, LINE_PREFIX, strlen(LINE_PREFIX)) != 0)
        return false;
    text += strlen(LINE_PREFIX);

    size_t len = strcspn(text, " ");
    if (!text[len] || !decimal_parse_bytes(text, len, &stub->offset) || stub->offset > INT64_MAX)
        return false;
    text += len + 1;

    len = strcspn(text, "\n");
    if (!len || !text[len] || len >= sizeof stub->path)
        return false;
    memcpy(stub->path, text, len);
    stub->path[len] = '\0';
    return true;
}

/* Opens a subdirectory, and closes `dir`. If `dir` is -1, errno stays as it is. */
static int descend(int dir, const char *name)
{
    if (dir < 0)
        return -1;

    int below = openat(dir, name, READ_FLAGS | O_DIRECTORY);
    int err = errno;
    (void)close(dir);
    errno = err;
    return below;
}

int part_open_upload(int root, const char *upload)
{
    int dir = openat(root, ".larder", READ_FLAGS | O_DIRECTORY);
    dir = descend(dir, "parts");
    return descend(dir, upload);
}

/* Works like part_stub_read() for an open file. A client's part may begin like a stub, so the
 * attributes decide. The content decides only for a file that was copied without them. */
static int read_open_stub(int fd, struct part_stub *stub)
{
    bool is_marked = fgetxattr(fd, PART_STUB_ATTRIBUTE, NULL, 0) >= 0;
    if (!is_marked && errno != ENODATA && errno != EOPNOTSUPP && errno != EPERM && errno != ENOSYS)
        return errno;
    if (!is_marked && fgetxattr(fd, "user.larder.md5", NULL, 0) >= 0)
        return ENOMSG;

    char line[PART_STUB_LINE] = "";
    if (pread(fd, line, sizeof line - 1, 0) < 0)
        return errno;
    if (part_stub_parse(line, stub))
        return 0;
    return is_marked ? ENODATA : ENOMSG;
}

int part_stub_read(int dir, const char *path, struct part_stub *stub)
{
    int fd = openat(dir, path, READ_FLAGS);
    if (fd < 0)
        return errno;

    int err = read_open_stub(fd, stub);
    (void)close(fd);
    return err;
}

/* Checks that the stub still owns its place, and that the shared file reaches its end. */
static int check_place(int upload, int shared, const struct part_name *name,
                       const struct part_stub *stub, uint64_t size)
{
    /*
     * Announce the read before checking the place link. Whoever frees the place removes the place
     * link and then looks for readers, so one side notices the other.
     */
    (void)part_announce_use(shared, name->number, PART_READING);
    struct part_stub place_link = {};
    int err = part_stub_read(upload, name->place_link, &place_link);
    if (err)
        return err;

    struct stat info;
    if (fstat(shared, &info))
        return errno;
    bool is_owner = place_link.offset == stub->offset && !strcmp(place_link.path, stub->path);
    return is_owner && (uint64_t)info.st_size >= stub->offset + size ? 0 : ENODATA;
}

/*
 * Opens the upload's shared file as *shared, if the stub's bytes are still in it. Returns 0 or an
 * errno.
 */
static int open_place(int root, const struct part_name *name, const struct part_stub *stub,
                      uint64_t size, int *shared)
{
    int upload = part_open_upload(root, name->upload);
    if (upload < 0)
        return errno;

    int fd = openat(upload, PART_SHARED_FILE, READ_FLAGS);
    int err = fd < 0 ? errno : check_place(upload, fd, name, stub, size);
    (void)close(upload);
    if (!err)
        *shared = fd;
    else if (fd >= 0)
        (void)close(fd);
    return err;
}

int part_stub_follow(int root, const char *path, int fd, uint64_t size, int *shared,
                     uint64_t *offset)
{
    *shared = -1;
    *offset = 0;

    /* A small part is never written in place. */
    if (size <= CHECKSUMS_ABOVE)
        return 0;

    struct part_name name;
    int err = part_name_parse(path, &name);
    if (err)
        return err == ENOENT ? 0 : err;

    struct part_stub stub = {};
    err = read_open_stub(fd, &stub);
    if (err)
        return err == ENOMSG ? 0 : err;

    err = open_place(root, &name, &stub, size, shared);
    if (!err)
        *offset = stub.offset;
    return err == ENOENT || err == ENOMSG ? ENODATA : err;
}

/* Each use of each part is a shared lock on a byte of its own, which is unrelated to the data. */
static struct flock lock_for(unsigned number, enum part_use use, short type)
{
    return (struct flock){
        .l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)number * 2 + use, .l_len = 1};
}

bool part_announce_use(int shared, unsigned number, enum part_use use)
{
    struct flock lock = lock_for(number, use, F_RDLCK);
    return fcntl(shared, F_OFD_SETLK, &lock) == 0;
}

bool part_is_in_use(int shared, unsigned number, enum part_use use)
{
    struct flock lock = lock_for(number, use, F_WRLCK);
    if (fcntl(shared, F_OFD_GETLK, &lock) != 0)
        return true; /* The caller must not free a place that someone may be using. */
    return lock.l_type != F_UNLCK;
}
