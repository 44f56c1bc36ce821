/*
 * Writes JSON straight into a buffer, without a tree, so that a listing of a million names costs
 * only its text:
 *
 *     json_begin(out);
 *     json_put_text(out, "name", name);
 *     json_open_array(out, "sizes");
 *     json_put_uint(out, NULL, size);
 *     json_close_array(out);
 *     json_close_object(out);
 *
 * `name` is the member's name, or NULL for an element of an array. The writer has no state: it adds
 * a comma unless the buffer is empty or ends in '{' or '['. One function can therefore add members
 * to an object that another has opened.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;

/* Opens the outermost object of a document. No comma is added, whatever the buffer holds. */
void json_begin(struct buf *out);
void json_open_object(struct buf *out, const char *name);
void json_close_object(struct buf *out);
void json_open_array(struct buf *out, const char *name);
void json_close_array(struct buf *out);

/* Valid UTF-8 is preserved. Any other byte is written as \udcXX, like Python's surrogateescape, so
 * that no information is lost. If `text` is NULL, the value is null. */
void json_put_text(struct buf *out, const char *name, const char *text);
void json_put_bytes(struct buf *out, const char *name, const void *bytes, size_t len);
void json_put_uint(struct buf *out, const char *name, uint64_t number);
void json_put_int(struct buf *out, const char *name, int64_t number);
/* Writes `digits` digits after the point, or null if the number is not finite. */
void json_put_decimal(struct buf *out, const char *name, double number, int digits);
void json_put_bool(struct buf *out, const char *name, bool value);
/* Adds a value that is JSON already. */
void json_put_raw(struct buf *out, const char *name, const char *json);

/* Ends the line, for people who read the output. A comma that follows goes before the break. */
void json_break(struct buf *out);
