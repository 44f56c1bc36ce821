/*
 * Makes stored text safe to show on a terminal. Colours (SGR sequences), tabs and line ends pass.
 * Every other control character becomes visible text, such as "^[" or "<9B>", so that the terminal
 * prints the sequence that it begins instead of obeying it. The terminal is assumed to use UTF-8.
 */
#ifndef LARDER_TOOLS_CONTROL_FILTER_H
#define LARDER_TOOLS_CONTROL_FILTER_H

#include <stdbool.h>
#include <stddef.h>

struct buf;

/* A zeroed struct is ready for use. */
struct control_filter {
    unsigned char held[64]; /* the start of a sequence or a character that is not complete yet */
    size_t held_len;
    bool coloured; /* the last SGR sequence was not a reset */
};

/* Appends the filtered text to `out`. The result does not depend on how the input is split. */
void control_filter_add(struct control_filter *filter, const char *text, size_t len,
                        struct buf *out);
/* Appends what is still held back, and resets the colours if the text has left any set. */
void control_filter_end(struct control_filter *filter, struct buf *out);

#endif
