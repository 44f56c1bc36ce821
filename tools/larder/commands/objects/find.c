/*
 * Implements `larder find`, which searches a folder and its subfolders by name, size and time.
 *
 * It filters the ordinary listing, so the master checks the permissions and merges the shards.
 */
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/past_time.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/search/name_filter.h"
#include "tools/larder/api/search/ranking.h"
#include "tools/larder/commands/objects/key_printer.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum { RANKED_MAX = 10000 };

struct find {
    char *master;
    /* The conditions are lists, so that a repeated option cannot silently replace a condition. */
    struct option_list name, larger, smaller, newer, older;
    unsigned largest, newest;
    struct key_printer printer;

    struct name_filter filter;
    unsigned long long larger_bytes, smaller_bytes;
    uint64_t newer_ms, older_ms; /* Each is 0 without its option. */
    uint64_t scanned;            /* The number of objects listed so far, matching or not. */
};

struct match {
    struct listed_object object;
    uint64_t position; /* The position in the listing, which breaks ties. */
};

static bool has_wanted_size(const struct find *find, const struct listed_object *object)
{
    if (object->marker) /* A delete marker has no size. */
        return !find->larger.count && !find->smaller.count && !find->largest;
    return (!find->larger.count || object->size > find->larger_bytes) &&
           (!find->smaller.count || object->size < find->smaller_bytes);
}

static bool has_wanted_time(const struct find *find, const struct listed_object *object)
{
    return (!find->newer_ms || object->time_ms > find->newer_ms) &&
           (!find->older_ms || object->time_ms < find->older_ms);
}

/*
 * Returns whether the object meets all conditions. --name does not apply to the first `above` bytes
 * of its key, which name the folder that is searched.
 */
static bool is_wanted(const struct find *find, const struct listed_object *object, size_t above)
{
    return !object_is_folder_marker(object) && has_wanted_size(find, object) &&
           has_wanted_time(find, object) &&
           name_filter_matches(&find->filter, object->key.bytes + above);
}

static bool precedes(const void *left, const void *right, const void *arg)
{
    const struct match *a = left, *b = right;
    const struct find *find = arg;
    if (find->largest && a->object.size != b->object.size)
        return a->object.size > b->object.size;
    if (find->newest && a->object.time_ms != b->object.time_ms)
        return a->object.time_ms > b->object.time_ms;
    return a->position < b->position;
}

/* Prints each match, or adds it to the ranking if that has a limit. */
static enum status scan(struct find *find, struct object_list *list, struct ranking *ranking)
{
    struct match match;
    for (;;) {
        enum status st = object_list_next(list, &match.object);
        if (st)
            return st == ST_NOT_FOUND ? ST_OK : st;

        match.position = find->scanned++;
        if (!is_wanted(find, &match.object, list->prefix->len))
            continue;

        if (!ranking->limit)
            st = key_printer_add_object(&find->printer, &match.object);
        else if (!ranking_add(ranking, &match, sizeof match))
            st = ST_NO_MEMORY;
        if (st)
            return st;
    }
}

static enum status print_matches(struct find *find, struct client *client, const struct buf *folder)
{
    struct object_list list = {
        .client = client, .prefix = folder, .versions = find->printer.versions, .nowait = true};
    struct ranking ranking = {
        .limit = find->largest + find->newest, .precedes = precedes, .arg = find};
    enum status st = scan(find, &list, &ranking);
    object_list_free(&list);

    /* A ranking of only some objects would mislead, so it is not printed after a failure. */
    ranking_sort(&ranking);
    for (size_t i = 0; !st && i < ranking.count; i++) {
        const struct match *match = ranking.items[i];
        st = key_printer_add_object(&find->printer, &match->object);
    }
    ranking_free(&ranking);
    return st;
}

/* Returns whether the folder's name, without its final slash, is the key of an object. */
static bool is_object(struct client *client, const struct buf *folder)
{
    struct key key;
    struct listed_object object;
    enum status st;
    return !key_from_bytes(&key, folder->data, folder->len - 1) &&
           object_list_find(client, &key, &object, &st) == OBJECT_FOUND;
}

/* Returns advice if the user has probably meant something other than this empty folder, and
 * otherwise NULL. `typed` is the argument. */
static const char *advice_for_folder(struct client *client, const struct buf *folder,
                                     const char *typed)
{
    if (strpbrk(buf_text(folder), "*?["))
        return "The folder cannot be a pattern. Use --name, as in: larder find docs/ --name "
               "'*.pdf'";
    if (strstr(buf_text(folder), "/./") || strstr(buf_text(folder), "/../"))
        return "A store has no current folder. To search the whole store, leave out the folder.";
    if (!arguments_is_folder(typed) && is_object(client, folder))
        return "That is the name of an object, and not of a folder. 'larder stat' shows it.";
    return NULL;
}

/* Returns what the user could try after a search without a match, or NULL. */
static const char *advice_for_name(const struct find *find, const struct buf *folder)
{
    if (!find->name.count)
        return !find->scanned && folder->len > 1 ? "To search for a name, use --name." : NULL;
    if (!find->scanned || !find->filter.is_pattern)
        return NULL;
    if (name_filter_is_anchored(find->name.items[0]))
        return "A pattern must match the entire rest of the key, including subfolders. Try a * "
               "at its start.";
    return "A --name with *, ? or [ is a pattern for the entire rest of the key.";
}

/* Says why nothing was found. Scripts expect silence, so they get this note only if the folder
 * looks like a mistake. */
static void explain_empty(const struct find *find, struct client *client, const struct buf *folder,
                          const char *typed)
{
    const char *advice = find->scanned ? NULL : advice_for_folder(client, folder, typed);
    if (!advice && (find->printer.json || !isatty(STDOUT_FILENO)))
        return;
    if (!advice)
        advice = advice_for_name(find, folder);

    SCOPED_BUF note = BUF_INIT;
    buf_adds(&note, find->scanned ? "No object matches in " : "There are no objects in ");
    key_encode(&note, folder->data, folder->len);
    buf_addc(&note, '.');
    if (advice)
        buf_addf(&note, " %s", advice);
    output_note(buf_text(&note));
}

static int search(void *arg, char *const *args, int count)
{
    struct find *find = arg;
    struct key_printer *printer = &find->printer;
    SCOPED_BUF folder = BUF_INIT;
    const char *typed = count ? args[0] : "/";
    if (!arguments_folder(typed, printer->raw || printer->null, &folder))
        return EXIT_TROUBLE;
    SCOPED_CLIENT *client = client_new(find->master);
    if (!client)
        return EXIT_TROUBLE;

    printer->has_size_columns |= printer->human_readable || printer->versions;
    key_printer_begin(printer);
    enum status st = print_matches(find, client, &folder);
    int result = key_printer_end(printer, st);

    if (st && find->scanned)
        output_error("the search is incomplete, because it stopped after %" PRIu64
                     " objects. Run it again",
                     find->scanned);
    if (result == EXIT_OK && !printer->count)
        explain_empty(find, client, &folder, typed);
    return result;
}

static bool check_single(const char *option, const struct option_list *values)
{
    if (values->count > 1)
        output_error("%s is given more than once, but a search accepts each condition only once",
                     option);
    return values->count <= 1;
}

static bool parse_size(const char *option, const struct option_list *values,
                       unsigned long long *bytes)
{
    const char *text = values->count ? values->items[0] : NULL;
    const char *fault = text ? quantity_parse(QUANTITY_SIZE, text, strlen(text), bytes) : NULL;
    if (fault)
        output_error("%s: '%s' %s", option, text, fault);
    return !fault && check_single(option, values);
}

static bool parse_time(const char *option, const struct option_list *values, uint64_t *ms)
{
    const char *text = values->count ? values->items[0] : NULL;
    const char *fault = text ? past_time_parse(text, loop_wall_ms(), ms) : NULL;
    if (fault)
        output_error("%s: '%s' %s", option, text, fault);
    return !fault && check_single(option, values);
}

static bool parse_conditions(struct find *find)
{
    const char *name = find->name.count ? find->name.items[0] : "";
    const char *fault = NULL;
    if (find->largest && find->newest)
        fault = "--largest and --newest cannot be combined";
    else if (strlen(name) > KEY_CAPACITY)
        fault = "--name is longer than any key";
    else if (find->name.count && !*name) /* An unset shell variable must not select every object. */
        fault = "--name is empty. To find objects of any name, leave it out";
    if (fault) {
        output_error("%s", fault);
        return false;
    }

    name_filter_init(&find->filter, name);
    return check_single("--name", &find->name) &&
           parse_size("--larger", &find->larger, &find->larger_bytes) &&
           parse_size("--smaller", &find->smaller, &find->smaller_bytes) &&
           parse_time("--newer", &find->newer, &find->newer_ms) &&
           parse_time("--older", &find->older, &find->older_ms);
}

/* Refuses the options of find(1) that the parser would misread. It would take -size for --sizes,
 * and -mtime for the master "time". */
static bool check_foreign_options(int argc, char **argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        const char *advice = NULL;
        if (text_is_one_of("--name|-name", argv[i]))
            i++;
        else if (strcmp(argv[i], "-size") == 0)
            advice = "--larger SIZE or --smaller SIZE";
        else if (text_is_one_of("-mtime|-mmin", argv[i]))
            advice = "--newer TIME or --older TIME, with an age such as 2h or 7d";

        if (advice) {
            output_error("find: there is no option %s. Use %s", argv[i], advice);
            return false;
        }
    }
    return true;
}

static int run(void *arg, char *const *args, int count)
{
    struct find *find = arg;
    const struct s3_url_plan plan = {.master = find->master,
                                     .raw = find->printer.raw,
                                     .unencoded = find->printer.null,
                                     .last = S3_URL_FOLDER};
    if (count > 1) {
        output_error("find: there are too many arguments. Give one folder. To search for a name, "
                     "use --name TEXT, and put a pattern in quotes");
        return EXIT_TROUBLE;
    }
    if (!parse_conditions(find))
        return EXIT_TROUBLE;
    return s3_url_run(&plan, search, find, args, count);
}

static const char summary[] =
    "Finds the objects in the folder PREFIX/ and its subfolders (default: the whole store) that\n"
    "meet all conditions, and prints them as 'larder ls' does. It skips the empty objects that\n"
    "only mark a folder.\n\n"
    "--name searches the part of the key after PREFIX/, in any letter case. TEXT is not\n"
    "percent-encoded. If it has *, ? or [, it also serves as a shell pattern for that entire\n"
    "part, in which * matches a slash too. A backslash in a pattern makes the next character\n"
    "literal.\n\n"
    "TIME is a date (2030-01-31), a local time ('2030-01-31 14:30') or an age (2h, 7d).\n\n"
    "Exit status: 0 success (even with no match), 1 the search is incomplete, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Find a file by a part of its name.\n"
    "  larder find docs/ --name report\n"
    "  # List the pictures that have arrived in the last two hours.\n"
    "  larder find docs/ --name '*.jpg' --newer 2h\n"
    "  # Show the ten largest objects of the store, with their sizes.\n"
    "  larder find --largest 10 -h";

int find_run(int argc, char **argv)
{
    struct find find = {0};
    struct key_printer *printer = &find.printer;
    const struct option_spec options[] = {
        MASTER_OPTION(find.master),
        {"name", 0, OPTION_REPEATED, &find.name, 0, 0, NULL, "TEXT",
         "only keys that contain this text, or match this pattern"},
        {"larger", 0, OPTION_REPEATED, &find.larger, 0, 0, NULL, "SIZE",
         "only objects larger than SIZE, such as 100M"},
        {"smaller", 0, OPTION_REPEATED, &find.smaller, 0, 0, NULL, "SIZE",
         "only objects smaller than SIZE"},
        {"newer", 0, OPTION_REPEATED, &find.newer, 0, 0, NULL, "TIME",
         "only objects stored after TIME"},
        {"older", 0, OPTION_REPEATED, &find.older, 0, 0, NULL, "TIME",
         "only objects stored before TIME"},
        {"largest", 0, OPTION_UNSIGNED, &find.largest, 1, RANKED_MAX, NULL, "N",
         "print only the N largest matches, largest first"},
        {"newest", 0, OPTION_UNSIGNED, &find.newest, 1, RANKED_MAX, NULL, "N",
         "print only the N newest matches, newest first"},
        {"sizes", 's', OPTION_FLAG, &printer->has_size_columns, 0, 0, NULL, NULL,
         "print sizes, dates and times"},
        {"human-readable", 'h', OPTION_FLAG, &printer->human_readable, 0, 0, NULL, NULL,
         "like --sizes, with units such as 1.5M; 'find -h' alone prints this help"},
        {"versions", 0, OPTION_FLAG, &printer->versions, 0, 0, NULL, NULL,
         "also search old versions and deleted objects"},
        {"json", 'j', OPTION_FLAG, &printer->json, 0, 0, NULL, NULL, "print one JSON document"},
        {"raw", 0, OPTION_FLAG, &printer->raw, 0, 0, NULL, NULL, "do not percent-encode keys"},
        {"null", '0', OPTION_FLAG, &printer->null, 0, 0, NULL, NULL,
         "like --raw, with a NUL after each key (for xargs -0)"},
    };
    const struct option_program program = {"larder find", "[PREFIX/] [OPTION]...", summary, options,
                                           sizeof options / sizeof options[0]};

    static char help[] = "--help";
    if (argc == 2 && strcmp(argv[1], "-h") == 0) /* On its own, -h abbreviates --help. */
        argv[1] = help;
    if (!check_foreign_options(argc, argv))
        return EXIT_TROUBLE;
    return arguments_run(&program, argc, argv, 0, INT_MAX, run, &find);
}
