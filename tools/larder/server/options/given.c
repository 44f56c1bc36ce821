/* Keeps the lists of given options, and detects changes to their files. */
#include "tools/larder/server/options/given.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/files/durable.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"

static bool is_setting(const char *line)
{
    size_t len = strcspn(line, " \t=");
    return *line && *line != '#' &&
           (len != strlen("forget") || strncasecmp(line, "forget", len) != 0);
}

uint64_t given_file_version(const char *file)
{
    SCOPED_BUF bytes = {}, text = {};
    struct stat info;
    uint64_t hash = 0;
    if (stat(file, &info) || !S_ISREG(info.st_mode))
        return 0;
    if (info.st_size && durable_read(AT_FDCWD, file, &bytes))
        return 0;
    if (!text_decode(&text, buf_text(&bytes), bytes.len))
        return 0;

    for (char *rest = text.len ? text.data : NULL; rest;) {
        const char *line = text_trim(strsep(&rest, "\r\n"));
        if (is_setting(line))
            hash = hash_bytes(hash, line, strlen(line));
    }

    /* The result is never 0, which stands for a file that cannot be read. */
    return 1 + hash % UINT32_MAX;
}

static void add_items(struct buf *list, const char *value)
{
    struct option_list items = {};
    options_list_add(&items, value);
    for (size_t i = 0; i < items.count; i++)
        buf_addf(list, "%s%s", list->len ? "," : "", items.items[i]);
    options_list_clear(&items);
}

/* Applies one more value to the entry. It replaces an earlier value, unless the option is a list. A
 * list grows, except that the command line replaces the items from files. `file` is "" for the
 * command line. */
static void update(struct given *entry, bool is_list, const char *value, const char *file,
                   unsigned line)
{
    bool is_same_place = strcmp(buf_text(&entry->file), file) == 0;
    if (!is_list || (!*file && !is_same_place))
        buf_clear(&entry->value);
    if (!is_list || !is_same_place)
        buf_clear(&entry->lines);

    buf_clear(&entry->file);
    buf_adds(&entry->file, file);
    if (is_list)
        add_items(&entry->value, value);
    else
        buf_adds(&entry->value, value);
    buf_addf(&entry->lines, "%s%u", entry->lines.len ? "," : "", line);
    entry->file_version = given_file_version(file);
}

void given_add(struct given **list, const struct option_spec *option, const char *value,
               const char *file, unsigned line)
{
    char path[DISK_PATH_SIZE] = "";
    if (!file || !files_make_absolute(file, false, path))
        file = path;

    while (*list && strcmp(buf_text(&(*list)->name), option->name) != 0)
        list = &(*list)->next;
    if (!*list) {
        *list = xcalloc(1, sizeof **list);
        buf_adds(&(*list)->name, option->name);
    }

    update(*list, option->kind == OPTION_LIST, value, file, line);
}

bool given_note(void *list, const struct option_spec *option, const char *value, const char *file,
                unsigned line)
{
    given_add((struct given **)list, option, value, file, line);
    return true;
}

void given_set(struct given **list, const char *name, const char *value)
{
    given_add(list, &(struct option_spec){name, .kind = OPTION_TEXT}, value, NULL, 0);
}

const struct given *given_find(const struct given *list, const char *name)
{
    while (list && strcmp(buf_text(&list->name), name) != 0)
        list = list->next;
    return list;
}

const char *given_text(const struct given *list, const char *name)
{
    const struct given *entry = given_find(list, name);
    return entry ? buf_text(&entry->value) : NULL;
}

/* The value is left out, because it may be a secret. */
void given_warn_ignored(const struct given *entry, const char *why)
{
    if (entry && entry->file.len)
        output_error("warning: %s:%s: '%s' has no effect, because %s", buf_text(&entry->file),
                     buf_text(&entry->lines), buf_text(&entry->name), why);
    else if (entry)
        output_error("warning: '%s' on the command line has no effect, because %s",
                     buf_text(&entry->name), why);
}

void given_free(struct given *list)
{
    for (struct given *next; list; list = next) {
        next = list->next;
        buf_free(&list->name);
        buf_free(&list->value);
        buf_free(&list->file);
        buf_free(&list->lines);
        free(list);
    }
}
