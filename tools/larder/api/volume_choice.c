/* Finds the volumes that an argument names; see volume_choice.h. */
#include "tools/larder/api/volume_choice.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "tools/larder/api/report.h"
#include "tools/larder/terminal/output.h"

/* --- The forms of an argument --- */

bool volume_choice_is_address(const char *text)
{
    char name[VOLUME_NAME_MAX + 1];
    return !address_volume_name(text, strlen(text), name);
}

/* Returns the DIR in "DIR" or "MACHINE:DIR", or NULL. */
static const char *directory_in(const char *text)
{
    const char *separator = strstr(text, ":/");
    if (*text == '/')
        return text;
    return separator ? separator + 1 : NULL;
}

bool volume_choice_is_machine(const char *text)
{
    return !volume_choice_is_address(text) && !directory_in(text);
}

/* --- Comparing --- */

static bool is_directory_of(const struct listed_volume *volume, const char *typed)
{
    const char *dir = volume->dir;
    size_t len = strlen(typed);
    while (len && typed[len - 1] == '/')
        len--;
    if (!*dir || strncmp(dir, typed, len) != 0)
        return false;
    return !dir[len] || strcmp(dir + len, "/") == 0 || strcmp(dir + len, "/volume") == 0;
}

/* --- Searching --- */

struct search {
    struct volume_choice *choice;
    const char *machine;                   /* NULL for any machine. */
    const char *dir;                       /* NULL for any directory. */
    char first_machine[ADDRESS_HOST_SIZE]; /* The machine of the first match. */
    bool is_ambiguous;
};

static bool matches(const struct search *search, const char *machine,
                    const struct listed_volume *volume)
{
    bool is_on_machine = !search->machine || strcasecmp(search->machine, machine) == 0 ||
                         address_has_host(volume->address, search->machine);
    return is_on_machine && (!search->dir || is_directory_of(volume, search->dir));
}

/* Returns whether the volume might be the one that a bare DIR means. A master does not know the
 * directory of a volume that has not responded since the master started. Another machine may have
 * the same directory, and its volume must not be chosen by mistake. */
static bool may_match(const struct search *search, const struct listed_volume *volume)
{
    return !search->machine && !*volume->dir &&
           (volume_offline(volume->now.state) || volume->now.state == VOLUME_UNKNOWN);
}

/* Adds the volume to the choice if it matches. A second match is ambiguous if a directory was
 * given, or if it is on another machine. Two machines can have the same host name, or share an
 * address, so the volumes of one machine must agree in both. */
static void collect(void *arg, const char *machine, bool, const struct listed_volume *volume)
{
    struct search *search = arg;
    struct volume_choice *choice = search->choice;
    search->is_ambiguous |= may_match(search, volume);
    if (!matches(search, machine, volume))
        return;

    if (!choice->count)
        (void)snprintf(search->first_machine, sizeof search->first_machine, "%s", machine);
    else if (search->dir || strcmp(machine, search->first_machine) != 0 ||
             !address_same_host(volume->address, choice->items[0].entry->address))
        search->is_ambiguous = true;

    struct chosen_volume *item = &choice->items[choice->count++];
    item->entry = volume;
    (void)snprintf(item->name, sizeof item->name, "%s", volume->name);
}

static void print_candidate(void *arg, const char *machine, bool,
                            const struct listed_volume *volume)
{
    const struct search *search = arg;
    const char *dir = volume->dir;
    SCOPED_BUF line = {};
    buf_addf(&line, "  %s%s%s  %s", machine, *dir ? ":" : "", dir,
             volume_shown_name(volume->name, volume->address));
    if (!search->is_ambiguous || matches(search, machine, volume) || may_match(search, volume))
        output_note(buf_text(&line));
}

static void refuse(struct search *search, const struct volume_list *volumes, const char *text)
{
    char name[VOLUME_NAME_MAX + 1];
    const char *listed = volumes->count ? "The store has these volumes:" : "It has no volumes";
    if (search->is_ambiguous)
        output_error("'%s' is ambiguous. Name a volume by its HOST:PORT, or a machine by that "
                     "HOST. It could mean these volumes:",
                     options_redact(text));
    else if (*text == '/')
        output_error("no volume has reported the directory '%s'. %s", text, listed);
    else
        output_error("'%s' is not a machine or MACHINE:DIR of this store, and is not a valid "
                     "volume address: %s. %s",
                     options_redact(text), address_volume_name(text, strlen(text), name), listed);

    report_each_volume(volumes, print_candidate, search);
}

static bool find_by_location(struct volume_choice *choice, const struct volume_list *volumes,
                             const char *text)
{
    struct search search = {.choice = choice, .dir = directory_in(text)};
    char *machine = NULL;
    if (search.dir != text) {
        machine = xstrndup(text, search.dir ? (size_t)(search.dir - 1 - text) : strlen(text));
        search.machine = machine;
    }

    report_each_volume(volumes, collect, &search);
    bool found = choice->count && !search.is_ambiguous;
    if (!found)
        refuse(&search, volumes, text);
    free(machine);
    return found;
}

/* As in the master, one volume's name takes priority over another's address. */
static const struct listed_volume *find_entry(const struct volume_list *volumes, const char *name)
{
    const struct listed_volume *volume = volume_list_by_name(volumes, name);
    return volume ? volume : volume_list_by_address(volumes, name);
}

/* If several volumes have the address that the user has typed, puts the chosen volume's name in its
 * place. The master could otherwise act on another volume than the one that the command checked. */
static void disambiguate(struct chosen_volume *item, const struct volume_list *volumes,
                         const char *address, const char *disk)
{
    size_t count = 0;
    for (size_t i = 0; i < volumes->count; i++)
        count += address_same(volumes->items[i].address, address);
    if (count > 1 && item->entry)
        (void)snprintf(item->name, sizeof item->name, "%s%s%s", item->entry->name, *disk ? "/" : "",
                       disk);
}

/* Sets `entry` and `is_disk` for an item whose `name` is the address that the user has typed. */
static void describe_address(struct chosen_volume *item, const struct volume_list *volumes)
{
    char volume[VOLUME_NAME_MAX + 1];
    memcpy(volume, item->name, sizeof volume);
    char *disk = strrchr(volume, '/');

    item->entry = find_entry(volumes, volume);
    item->is_disk = !item->entry && disk && !strncmp(disk, "/sv", strlen("/sv"));
    if (item->is_disk) {
        *disk = '\0';
        item->entry = find_entry(volumes, volume);
    }
    disambiguate(item, volumes, volume, item->is_disk ? disk + 1 : "");
}

static struct volume_choice empty_choice(const struct volume_list *volumes)
{
    struct chosen_volume *items = xcalloc(volumes->count + 1, sizeof *items);
    return (struct volume_choice){.items = items};
}

bool volume_choice_find(struct volume_choice *choice, const struct volume_list *volumes,
                        const char *text)
{
    *choice = empty_choice(volumes);
    if (address_volume_name(text, strlen(text), choice->items[0].name))
        return find_by_location(choice, volumes, text);
    describe_address(&choice->items[choice->count++], volumes);
    return true;
}

static void print_machine(void *arg, const char *machine, bool first,
                          const struct listed_volume *volume)
{
    const char **previous = (const char **)arg;
    if (!first && address_same_host(*previous, volume->address))
        return;
    *previous = volume->address;

    SCOPED_BUF line = {};
    buf_addf(&line, "  %s  %.*s", machine, (int)address_host_length(volume->address),
             volume->address);
    output_note(buf_text(&line));
}

bool volume_choice_find_machine(struct volume_choice *choice, const struct volume_list *volumes,
                                const char *text)
{
    *choice = empty_choice(volumes);

    struct search search = {.choice = choice, .machine = text};
    report_each_volume(volumes, collect, &search);
    if (choice->count && !search.is_ambiguous)
        return true;

    const char *previous = "";
    output_error("'%s' names %s with volumes in this store. Give one of these names or hosts, "
                 "without a port or a directory:",
                 options_redact(text), search.is_ambiguous ? "several machines" : "no machine");
    report_each_volume(volumes, print_machine, (void *)&previous);
    return false;
}

void volume_choice_free(struct volume_choice *choice)
{
    free(choice->items);
    *choice = (struct volume_choice){NULL, 0};
}

/* --- Lists --- */

/* Puts the first name in place of item `i`, and appends the others. */
static void replace_item(struct option_list *list, size_t i, const struct volume_choice *choice)
{
    free(list->items[i]);
    list->items[i] = xstrdup(choice->items[0].name);
    for (size_t n = 1; n < choice->count; n++) {
        list->items =
            (char **)xreallocarray((void *)list->items, list->count + 1, sizeof *list->items);
        list->items[list->count++] = xstrdup(choice->items[n].name);
    }
}

bool volume_choice_resolve(struct option_list *list, const struct volume_list *volumes)
{
    bool ok = true;
    for (size_t i = 0, typed = list->count; ok && i < typed; i++) {
        struct volume_choice choice;
        ok = volume_choice_find(&choice, volumes, list->items[i]);
        if (ok)
            replace_item(list, i, &choice);
        volume_choice_free(&choice);
    }
    return ok;
}
