/*
 * Changes one account in the content of a credentials file. All other lines stay the same, and a
 * new line gets the file's line ending. UTF-16 becomes UTF-8, and a byte order mark is dropped.
 * These functions do no I/O.
 */
#pragma once

struct account;
struct buf;

/* Appends to `out` a copy of `content` in which `line` replaces the line with the given number. If
 * `number` is 0, `line` is added at the end. If `line` is NULL, the old line is removed. `line` is
 * UTF-8 without a line ending. Returns false if text_decode() fails. */
[[nodiscard]] bool credentials_edit_line(struct buf *out, const struct buf *content,
                                         unsigned number, const char *line);

/* Appends the shortest list of words that grants the permissions, such as "read,write". */
void credentials_add_permissions(struct buf *out, unsigned permissions);
/* Appends each of the account's prefixes in percent-encoded form, with a space before it. */
void credentials_add_prefixes(struct buf *out, const struct account *account);
