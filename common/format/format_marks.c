/* Converts marks to and from their names; see format_marks.h. */
#include "common/format/format_marks.h"

#include <stdcountof.h>
#include <string.h>

/* Item N is the name of the mark 1 << N. */
static const char *const names[] = {"versions", "fragments", "client-keys", "store-key"};
enum { NAMES = countof(names) };

const char *format_marks_text(unsigned marks, char separator, char text[FORMAT_MARKS_TEXT])
{
    char *end = text;
    *end = '\0';
    for (size_t i = 0; i < NAMES; i++)
        if (marks >> i & 1) {
            *end++ = separator;
            end = stpcpy(end, names[i]);
        }
    return text;
}

unsigned format_marks_read(const char **at, char separator)
{
    unsigned marks = 0;
    for (size_t i = 0; i < NAMES; i++)
        if (**at == separator && !strncmp(*at + 1, names[i], strlen(names[i]))) {
            *at += 1 + strlen(names[i]);
            marks |= 1U << i;
        }
    return marks;
}
