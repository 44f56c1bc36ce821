/*
 * Names and reads the parts of a multipart upload that were written in place. The file of such a
 * part is a *stub*, and its bytes are in the upload's *shared file*; see larder-files(5), 'Parts in
 * place'. volume/objects/in_place.h writes them. A part's *place* is its range in the shared file.
 * A *place link* is a file in the upload's directory that says which stub has that place.
 */
#pragma once

#include <stdint.h>

#include "common/base/hashes/md5.h"

#define PART_UPLOADS        ".larder/parts"
#define PART_SHARED_FILE    "data"
#define PART_STUB_ATTRIBUTE "user.larder.stub"

enum { PART_DIGITS = 5, PART_PATH_MAX = 4000, PART_STUB_LINE = 4096 };

struct key;

/* Shortens the key of a part to what all parts of its upload share, and returns the part's number.
 * Returns 0 for any other key. */
[[nodiscard]] unsigned part_split_key(struct key *key);

struct part_name {
    char upload[MD5_HEX + 1];         /* The upload's directory in PART_UPLOADS. */
    char place_link[PART_DIGITS + 1]; /* The part's place link in that directory. */
    unsigned number;
};

/* Returns 0, ENOENT if `path`, of the form aa/bb/NAME, is not that of a part, or ENOMEM. */
[[nodiscard]] int part_name_parse(const char *path, struct part_name *name);

/* The line at the start of a stub. */
struct part_stub {
    uint64_t offset;
    char path[PART_PATH_MAX];
};

/* Fills the rest of `line` with NULs. */
void part_stub_format(uint64_t offset, const char *path, char line[PART_STUB_LINE]);
[[nodiscard]] bool part_stub_parse(const char *text, struct part_stub *stub);

/* --- The following functions block --- */

/* Opens the directory of an upload without following links, or returns -1 and sets errno. */
[[nodiscard]] int part_open_upload(int root, const char *upload);

/* Reads the stub or place link at `path`. Returns 0, ENOMSG if the file is not a stub, ENODATA if
 * it is a corrupt stub, or the errno of a system call. */
[[nodiscard]] int part_stub_read(int dir, const char *path, struct part_stub *stub);

/* Finds the `size` bytes of the file `fd`, which has or had `path` on the disk `root`. If the file
 * is a stub, this opens *shared, in which they begin at *offset. Otherwise it sets those to -1 and
 * 0. Returns 0, ENODATA if a stub has lost its bytes, or the errno of a system call. */
[[nodiscard]] int part_stub_follow(int root, const char *path, int fd, uint64_t size, int *shared,
                                   uint64_t *offset);

/* A descriptor of a shared file announces that it uses a part's place, until it is closed. */
enum part_use { PART_READING, PART_WRITING };
bool part_announce_use(int shared, unsigned number, enum part_use use);
[[nodiscard]] bool part_is_in_use(int shared, unsigned number, enum part_use use);
