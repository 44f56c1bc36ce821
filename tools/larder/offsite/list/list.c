/* Finds the list's entries by name, and converts them to and from lines. */
#include "tools/larder/offsite/list/list.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/files/durable.h"
#include "common/base/table.h"
#include "common/base/text.h"

#define FIRST_WORDS "larder-list 1 "
#define LAST_WORD   "end "

enum { FIRST_SLOTS = 64, WRITE_BYTES = 64 * 1024 };

/* --- The table --- */

const char *list_name(const struct copy_list *list, const struct list_entry *entry)
{
    return list->names.data + entry->name;
}

/* Returns the slot that has this name, or the empty slot where it belongs. */
static uint32_t *find_slot(const struct copy_list *list, const char *name)
{
    for (size_t at = hash_bytes(list->seed, name, strlen(name));; at++) {
        uint32_t *slot = &list->slots[at & (list->slot_count - 1)];
        if (!*slot || !strcmp(name, list_name(list, &list->entries[*slot - 1])))
            return slot;
    }
}

struct list_entry *list_find(const struct copy_list *list, const char *name)
{
    uint32_t number = list->slots ? *find_slot(list, name) : 0;
    return number ? &list->entries[number - 1] : NULL;
}

/* Makes space for another entry, and keeps half of the slots empty. */
static bool grow(struct copy_list *list)
{
    struct list_entry *grown =
        grow_list(list->entries, list->count, &list->capacity, sizeof *grown);
    if (!grown)
        return false;
    list->entries = grown;
    if (2 * list->count < list->slot_count)
        return true;

    size_t count = list->slot_count ? 2 * list->slot_count : FIRST_SLOTS;
    uint32_t *slots = list->count < INT32_MAX ? calloc(count, sizeof *slots) : NULL;
    if (!slots)
        return false;

    free(list->slots);
    list->slots = slots;
    list->slot_count = count;
    list->seed = hash_seed();
    for (size_t i = 0; i < list->count; i++)
        *find_slot(list, list_name(list, &list->entries[i])) = (uint32_t)i + 1;
    return true;
}

struct list_entry *list_add(struct copy_list *list, const char *name)
{
    struct list_entry *entry = list_find(list, name);
    if (entry)
        return entry;

    size_t offset = list->names.len;
    buf_add(&list->names, name, strlen(name) + 1);
    if (!buf_ok(&list->names) || !grow(list)) {
        list->lacks_memory = true;
        return NULL;
    }

    entry = &list->entries[list->count++];
    *entry = (struct list_entry){.name = offset};
    *find_slot(list, name) = (uint32_t)list->count;
    return entry;
}

void list_free(struct copy_list *list)
{
    free(list->entries);
    free(list->slots);
    buf_free(&list->names);
    md5_free(list->digest);
    *list = (struct copy_list){0};
}

/* --- Parsing --- */

/* Parses a number and the space after it. */
static bool take_number(const char **at, uint64_t *number)
{
    if (!decimal_next(at, number) || **at != ' ')
        return false;
    ++*at;
    return true;
}

static bool parse_first(struct copy_list *list, const char *line)
{
    const char *at = text_after_prefix(line, FIRST_WORDS);
    if (!at || !take_number(&at, &list->time_ms))
        return false;

    list->is_complete = !strcmp(at, "complete");
    list->digest = md5_new();
    list->lacks_memory |= !list->digest;
    return list->digest != NULL;
}

static bool parse_entry(struct copy_list *list, const char *line)
{
    struct list_content content;
    uint64_t stored;
    if (strlen(line) < MD5_HEX + 3 || !strchr("=!?~-", *line) ||
        !hex_decode(content.md5, line + 2, MD5_SIZE))
        return false;

    const char *at = line + MD5_HEX + 3;
    if (!take_number(&at, &content.size) || !take_number(&at, &content.time_ms) ||
        !take_number(&at, &stored) || !*at)
        return false;

    struct list_entry *entry = list_add(list, at);
    if (!entry)
        return false;
    entry->state = (unsigned char)*line;
    entry->listed = content;
    entry->stored = stored;
    return true;
}

void list_parse_line(struct copy_list *list, const char *line)
{
    const char *checksum = text_after_prefix(line, LAST_WORD);
    if (list->text == LIST_PARTIAL && checksum) {
        char hex[MD5_HEX + 1];
        enum status st = md5_finish_hex(list->digest, hex);
        list->text = !st && !strcmp(hex, checksum) ? LIST_VALID : LIST_INVALID;
        return;
    }

    bool is_parsed = false;
    if (list->text == LIST_ABSENT)
        is_parsed = parse_first(list, line);
    else if (list->text == LIST_PARTIAL)
        is_parsed = parse_entry(list, line);

    list->text = is_parsed ? LIST_PARTIAL : LIST_INVALID;
    if (is_parsed) {
        md5_update(list->digest, line, strlen(line));
        md5_update(list->digest, "\n", 1);
    }
}

/* --- Writing --- */

static bool write_lines(const struct copy_list *list, size_t first, int file, struct md5 *digest)
{
    SCOPED_BUF text = BUF_INIT;
    char hex[MD5_HEX + 1];
    buf_addf(&text, FIRST_WORDS "%" PRIu64 " %s\n", list->time_ms,
             list->is_complete ? "complete" : "incomplete");

    for (size_t i = 0; i < list->count && buf_ok(&text); i++) {
        if (text.len >= WRITE_BYTES) {
            md5_update(digest, text.data, text.len);
            if (durable_write_all(file, text.data, text.len))
                return false;
            buf_clear(&text);
        }

        const struct list_entry *entry = &list->entries[(first + i) % list->count];
        md5_hex(entry->listed.md5, hex);
        if (entry->state != LIST_UNLISTED)
            buf_addf(&text, "%c %s %" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n", entry->state, hex,
                     entry->listed.size, entry->listed.time_ms, entry->stored,
                     list_name(list, entry));
    }

    md5_update(digest, buf_text(&text), text.len);
    if (md5_finish_hex(digest, hex))
        return false;
    buf_addf(&text, LAST_WORD "%s\n", hex);
    return buf_ok(&text) && !durable_write_all(file, text.data, text.len);
}

bool list_write(const struct copy_list *list, size_t first, int file)
{
    struct md5 *digest = md5_new();
    if (!digest)
        return false;

    bool is_written = write_lines(list, first, file, digest);
    md5_free(digest);
    return is_written;
}
