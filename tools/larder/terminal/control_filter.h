/*
 * Makes stored text safe to show on a terminal. Colours (SGR sequences), tabs and line ends are
 * left unchanged, and "erase to the end of the line" (ESC [ K) is dropped. Every other control
 * character is replaced by visible text, such as "^[" or "<9B>", so that the terminal displays
 * escape sequences instead of executing them. So are the characters that override the direction of
 * text, which appear as "<U+202E>", for example. The terminal is assumed to use UTF-8.
 */
#pragma once

#include <stddef.h>

struct buf;

/* A zeroed struct is ready for use. */
struct control_filter {
    unsigned char held[64]; /* The start of an incomplete sequence or character. */
    size_t held_len;
    bool coloured; /* Set if the last SGR sequence was not a reset. */
};

/* Appends the filtered text to `out`. The result does not depend on how the input is split. */
void control_filter_add(struct control_filter *filter, const char *text, size_t len,
                        struct buf *out);
/* Appends what is still held back, and resets the colours if the text has left any set. */
void control_filter_end(struct control_filter *filter, struct buf *out);
