/*
 * This file parses and formats the owner lines and shard lists that owner.h describes. The next_*()
 * functions each parse one field and advance *text past it.
 */
#include "common/format/owner.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"

/* Copies the next word to `to`, and skips one space after it. Returns false if the word is empty or
 * does not fit in `size` bytes with its NUL. */
static bool next_word(const char **text, char *to, size_t size)
{
    size_t len = strcspn(*text, " \r\n");
    if (len == 0 || len >= size)
        return false;

    memcpy(to, *text, len);
    to[len] = '\0';
    *text += len;
    if (**text == ' ')
        ++*text;
    return true;
}

static bool next_identity(const char **text, char to[IDENTITY_SIZE + 1])
{
    return next_word(text, to, IDENTITY_SIZE + 1) &&
           strspn(to, "0123456789abcdef") == IDENTITY_SIZE;
}

static bool next_number(const char **text, uint64_t *to)
{
    char number[24];
    return next_word(text, number, sizeof number) && decimal_parse(number, to);
}

static bool next_epoch(const char **text, struct epoch *to)
{
    return next_identity(text, to->id) && next_number(text, &to->number);
}

static bool at_end(const char *text)
{
    return text[strspn(text, " \r\n")] == '\0';
}

bool owner_parse_epoch(struct epoch *to, const char *text)
{
    if (next_epoch(&text, to) && at_end(text))
        return true;
    memset(to, 0, sizeof *to);
    return false;
}

bool owner_parse(struct owner *to, const char *text)
{
    if (next_identity(&text, to->store) && next_epoch(&text, &to->epoch) &&
        next_word(&text, to->location, sizeof to->location) &&
        next_word(&text, to->master, sizeof to->master) && at_end(text))
        return true;
    memset(to, 0, sizeof *to);
    return false;
}

void owner_write_epoch(const struct epoch *epoch, struct buf *out)
{
    buf_addf(out, "%s %" PRIu64, epoch->id, epoch->number);
}

void owner_write(const struct owner *owner, struct buf *out)
{
    buf_addf(out, "%s ", owner->store);
    owner_write_epoch(&owner->epoch, out);
    buf_addf(out, " %s %s", owner->location, owner->master);
}

/* --- Shards --- */

/* Parses a shard's name, which is a positive number followed by `terminator`, and skips both.
 * Returns the name, or 0 if the text does not have that form. */
static unsigned next_shard(const char **text, char terminator)
{
    const char *end = *text;
    uint64_t name;
    if (*end == '0' || !decimal_next(&end, &name) || *end != terminator || name > UINT_MAX)
        return 0;
    *text = end + 1;
    return (unsigned)name;
}

unsigned owner_parse_shard(const char *text)
{
    return text ? next_shard(&text, '\0') : 0;
}

void owner_file(unsigned shard, char name[OWNER_FILE_SIZE])
{
    if (shard > 1)
        (void)snprintf(name, OWNER_FILE_SIZE, OWNER_FILE ".%u", shard);
    else
        (void)snprintf(name, OWNER_FILE_SIZE, OWNER_FILE);
}

unsigned owner_shard_of_file(const char *name)
{
    char expected[OWNER_FILE_SIZE];
    const char *dot = strchr(name, '.');
    unsigned shard = dot ? owner_parse_shard(dot + 1) : 1;
    owner_file(shard, expected);
    return strcmp(name, expected) == 0 ? shard : 0;
}

static bool parse_list(const char *text, struct owner_list *to)
{
    if (!next_identity(&text, to->store) || !next_number(&text, &to->number))
        return false;

    to->last_name = next_shard(&text, ' ');
    to->count = 0;
    do {
        unsigned name = next_shard(&text, '='), len = 0;
        if (!name || name > to->last_name || to->count == OWNER_SHARDS_MAX ||
            owner_find_shard(to, name))
            return false;

        while (text[len] > ' ' && text[len] <= '~')
            len++;
        to->shards[to->count++] =
            (struct owner_shard){.name = name, .masters_len = len, .masters = text};
        text += len;
        if (*text == ' ')
            text++;
    } while (!at_end(text));
    return true;
}

bool owner_parse_list(struct owner_list *to, const char *text)
{
    if (parse_list(text, to))
        return true;
    memset(to, 0, sizeof *to);
    return false;
}

void owner_write_list(const struct owner_list *list, struct buf *out)
{
    buf_addf(out, "%s %" PRIu64 " %u", list->store, list->number, list->last_name);
    for (const struct owner_shard *at = list->shards; at < list->shards + list->count; at++)
        buf_addf(out, " %u=%.*s", at->name, (int)at->masters_len, at->masters);
}

const struct owner_shard *owner_find_shard(const struct owner_list *list, unsigned shard)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->shards[i].name == shard)
            return &list->shards[i];
    return NULL;
}
