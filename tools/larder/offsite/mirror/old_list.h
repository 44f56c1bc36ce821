/*
 * Parses the *old list* with which release 1.7.0 described its mirror; see larder-files(5). It does
 * no I/O. A name is "BUCKET/KEY", as rclone spells it.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"

#define OLD_NO_MD5 "00000000000000000000000000000000"

/* rclone spells a byte of a key with at most three bytes. */
enum { OLD_LINE_MAX = 8 * 1024 };

/* Each value is the first character of its line. */
enum old_state {
    OLD_UNLISTED = 0,
    OLD_HELD = '=',       /* The file has the listed content. */
    OLD_CORRUPT = '!',    /* The file should have it, but was found corrupt. */
    OLD_UNCHECKED = '?',  /* The file has the listed size, but perhaps another content. */
    OLD_UNFINISHED = '~', /* rclone seems not to have finished the file. */
    OLD_LACKING = '-'     /* The store had the object, but it could not be copied. */
};

struct old_entry {
    enum old_state state;
    char md5[MD5_HEX + 1]; /* It is "" if it is not known. */
    uint64_t size, time_ms;
};

/* Parses the line of one file. Returns its name, which is a part of `line`, or NULL. */
[[nodiscard]] const char *old_entry_parse(struct old_entry *entry, const char *line);

/* Splits a text into lines. The caller sets the first two members, and zeroes the rest. */
struct old_lines {
    void (*each)(void *arg, const char *line);
    void *arg;

    size_t len; /* The length of the line that has not ended yet. */
    char line[OLD_LINE_MAX + 1];
};

/* Takes the next bytes. Returns false at a NUL or an overlong line, which no release has written.
 */
[[nodiscard]] bool old_lines_add(struct old_lines *lines, const char *bytes, size_t len);

/* A zeroed struct has parsed nothing. Call md5_free() on `digest` in the end. */
struct old_list {
    enum { OLD_LIST_ABSENT, OLD_LIST_PARTIAL, OLD_LIST_VALID, OLD_LIST_INVALID } text;
    uint64_t time_ms; /* When its comparison began. */
    bool is_complete; /* TARGET had all that the store had at that time. */
    struct md5 *digest;
};

/* Takes the next line, and updates `text`. Its result is that of old_entry_parse(), or NULL for the
 * first and last lines. No entry counts unless the text ends as OLD_LIST_VALID. */
const char *old_list_parse_line(struct old_list *list, const char *line, struct old_entry *entry);

/* Appends the key's bytes for a name as rclone spells it. This reverses rclone_spell(). */
void old_name_decode(struct buf *out, const char *name);
