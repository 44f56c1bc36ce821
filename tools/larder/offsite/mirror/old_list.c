/* Splits and parses the text of release 1.7.0's list, and verifies its checksum. */
#include "tools/larder/offsite/mirror/old_list.h"

#include "common/base/text.h"

#define FIRST_WORDS "larder-list 1 "
#define LAST_WORD   "end "
#define QUOTE       "\u201B"

enum { SYMBOL_SIZE = 3 };

bool old_lines_add(struct old_lines *lines, const char *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (bytes[i] == '\n') {
            lines->line[lines->len] = '\0';
            lines->len = 0;
            lines->each(lines->arg, lines->line);
        } else if (bytes[i] && lines->len < OLD_LINE_MAX) {
            lines->line[lines->len++] = bytes[i];
        } else {
            return false;
        }
    }
    return true;
}

/* Parses a number and the space after it. */
static bool take_number(const char **at, uint64_t *number)
{
    if (!decimal_next(at, number) || **at != ' ')
        return false;
    ++*at;
    return true;
}

const char *old_entry_parse(struct old_entry *entry, const char *line)
{
    if (strlen(line) < MD5_HEX + 3 || !strchr("=!?~-", *line))
        return NULL;

    *entry = (struct old_entry){.state = (unsigned char)*line};
    if (!hex_copy(entry->md5, line + 2, MD5_HEX))
        return NULL;
    if (!strcmp(entry->md5, OLD_NO_MD5))
        *entry->md5 = '\0';

    uint64_t ctime;
    const char *at = line + MD5_HEX + 3;
    if (!take_number(&at, &entry->size) || !take_number(&at, &entry->time_ms) ||
        !take_number(&at, &ctime))
        return NULL;

    /* The new list has these numbers in JSON, whose parser is limited to signed numbers. */
    return *at && entry->size <= INT64_MAX && entry->time_ms <= INT64_MAX ? at : NULL;
}

static bool parse_first(struct old_list *list, const char *line)
{
    const char *at = text_after_prefix(line, FIRST_WORDS);
    if (!at || !take_number(&at, &list->time_ms))
        return false;

    list->is_complete = !strcmp(at, "complete");
    list->digest = md5_new();
    return list->digest != NULL;
}

const char *old_list_parse_line(struct old_list *list, const char *line, struct old_entry *entry)
{
    const char *checksum = text_after_prefix(line, LAST_WORD);
    if (list->text == OLD_LIST_PARTIAL && checksum) {
        char hex[MD5_HEX + 1];
        enum status st = md5_finish_hex(list->digest, hex);
        list->text = !st && !strcmp(hex, checksum) ? OLD_LIST_VALID : OLD_LIST_INVALID;
        return NULL;
    }

    const char *name = list->text == OLD_LIST_PARTIAL ? old_entry_parse(entry, line) : NULL;
    bool is_parsed = list->text == OLD_LIST_ABSENT ? parse_first(list, line) : name != NULL;
    list->text = is_parsed ? OLD_LIST_PARTIAL : OLD_LIST_INVALID;
    if (is_parsed) {
        md5_update(list->digest, line, strlen(line));
        md5_update(list->digest, "\n", 1);
    }
    return name;
}

/* --- Names --- */

/* Returns the control character whose symbol begins the text, or 0. */
static char control_of(const char *text)
{
    if (text_after_prefix(text, "\u2421"))
        return 0x7f;

    const unsigned char *last = (const unsigned char *)text_after_prefix(text, "\xE2\x90");
    return (char)(last && *last > 0x80 && *last < 0x80 + ' ' ? *last - 0x80 : 0);
}

void old_name_decode(struct buf *out, const char *name)
{
    while (*name) {
        const char *quoted = text_after_prefix(name, QUOTE);
        if (quoted && control_of(quoted)) {
            buf_add(out, quoted, SYMBOL_SIZE);
            name = quoted + SYMBOL_SIZE;
        } else if (text_after_prefix(quoted, QUOTE)) {
            buf_adds(out, QUOTE QUOTE);
            name = quoted + SYMBOL_SIZE;
        } else if (control_of(name)) {
            buf_addc(out, control_of(name));
            name += SYMBOL_SIZE;
        } else {
            buf_addc(out, *name++);
        }
    }
}
