/*
 * Changes the text of a configuration file (common/base/options/options.h), and keeps its comments,
 * its order and its line endings. The text must be valid, and must have passed through
 * text_decode().
 */
#pragma once

#include "common/base/buf.h"

/* A zeroed struct is an empty text. */
struct conf_text {
    struct buf lines;
    /* An edit has met an invalid line, or a value that its line cannot hold. The text must not be
     * saved. */
    bool is_invalid;
};

/* Replaces the text, and discards the earlier edits with their errors. */
void conf_edit_assign(struct conf_text *text, const struct buf *lines);

/* Returns whether a file can hold `value` as one item of a list. */
[[nodiscard]] bool conf_edit_can_hold(const char *value);

/* Adds the line "NAME = VALUE" after the last line of that option, or at the end. */
void conf_edit_add(struct conf_text *text, const char *name, const char *value);
/* Removes one item from the option's lines, or all items if `item` is NULL. */
void conf_edit_remove(struct conf_text *text, const char *name, const char *item);
/* Replaces all lines of the option with one line. */
void conf_edit_set(struct conf_text *text, const char *name, const char *value);

/* Returns whether a line can hold `value`, which may be a whole list, or empty. */
[[nodiscard]] bool conf_edit_can_put(const char *value);
/* Works like conf_edit_set() for such a value. It also replaces the lines "NAME" and "no-NAME". */
void conf_edit_put(struct conf_text *text, const char *name, const char *value);

/* Finds the lines that start with "# " and `beginning`. Appends the rest of each, and a NUL. */
void conf_edit_list_comments(const struct buf *text, const char *beginning, struct buf *rests);
/* Removes those lines. */
void conf_edit_remove_comments(struct buf *text, const char *beginning);
