/*
 * Implements `larder find`, which searches a folder and its subfolders by name, size and time.
 *
 * It filters the ordinary listing, so the master checks the permissions and merges the shards. A
 * hint lets the master leave out most objects with other names.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/objects/name_filter.h"
#include "common/format/past_time.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/search/ranking.h"
#include "tools/larder/commands/objects/key_printer.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/commands/objects/target.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum { RANKED_MAX = 10000 };

struct find {
    char *master;
    /* The conditions are lists, so that a repeated option cannot silently replace a condition. */
    struct option_list glob, name, larger, smaller, newer, older;
    unsigned largest, newest;
    struct key_printer printer;

    struct name_filter glob_filter, name_filter;
    unsigned long long larger_bytes, smaller_bytes;
    uint64_t newer_ms, older_ms; /* Each is 0 without its option. */
    uint64_t scanned;            /* The number of objects listed so far, matching or not. */
    /* The numbers of objects that the pattern of --name has skipped or added, unlike a --glob. */
    uint64_t skipped, added;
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

/* Returns whether the object meets all conditions except --name. `path` is the part of its key
 * after the folder that is searched. */
static bool is_candidate(const struct find *find, const struct listed_object *object,
                         const char *path)
{
    return !object_is_folder_marker(object) && has_wanted_size(find, object) &&
           has_wanted_time(find, object) &&
           (!find->glob.count || name_filter_matches_glob(&find->glob_filter, path));
}

/* Counts the object if find(1) would judge it differently than the pattern of --name has. */
static void compare_with_glob(struct find *find, const char *path, bool is_match)
{
    const struct name_filter *filter = &find->name_filter;
    if (!filter->is_pattern || name_filter_matches_glob(filter, path) == is_match)
        return;

    if (!is_match)
        find->skipped++;
    else if (!filter->has_slash && !name_filter_contains(filter, path))
        find->added++;
}

static void warn_of_differences(const struct find *find)
{
    SCOPED_BUF effect = {};
    if (find->skipped)
        progress_counts(&effect, "skipped # object~ with such a name", &find->skipped);
    if (find->skipped && find->added)
        buf_adds(&effect, ", and ");
    if (find->added)
        progress_counts(&effect, "matched # object~ with another name", &find->added);

    if (effect.len)
        output_error("warning: --name has %s, because its pattern also covers the names of "
                     "subfolders. To search as find(1) does, use --glob instead",
                     buf_text(&effect));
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
        const char *path = match.object.key.bytes + list->prefix->len;
        if (!is_candidate(find, &match.object, path))
            continue;

        bool is_match = name_filter_matches(&find->name_filter, path);
        compare_with_glob(find, path, is_match);
        if (!is_match)
            continue;

        if (ranking->limit)
            ranking_add(ranking, &match, sizeof match);
        else
            key_printer_add_object(&find->printer, &match.object);
    }
}

/* Returns the text of --name or --glob, or NULL if the master could not use it as a hint. */
static const char *choose_hint(const struct find *find)
{
    const struct option_list *texts = find->glob.count ? &find->glob : &find->name;
    return texts->count && strlen(texts->items[0]) <= NAME_HINT_MAX ? texts->items[0] : NULL;
}

static enum status print_matches(struct find *find, struct client *client, const struct buf *folder)
{
    struct object_list list = {.client = client,
                               .prefix = folder,
                               .versions = find->printer.versions,
                               .nowait = true,
                               .hint = choose_hint(find)};
    struct ranking ranking = {
        .limit = find->largest + find->newest, .precedes = precedes, .arg = find};
    enum status st = scan(find, &list, &ranking);
    find->scanned += list.left_out;
    object_list_free(&list);

    /* A ranking of only some objects would mislead, so it is not printed after a failure. */
    ranking_sort(&ranking);
    for (size_t i = 0; !st && i < ranking.count; i++) {
        const struct match *match = ranking.items[i];
        key_printer_add_object(&find->printer, &match->object);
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
        return "The folder cannot be a pattern. Use --glob, as in: larder find docs/ --glob "
               "'*.pdf'";
    if (strstr(buf_text(folder), "/./") || strstr(buf_text(folder), "/../"))
        return "A store has no current folder. To search the whole store, leave out the folder.";
    if (!arguments_is_folder(typed) && is_object(client, folder))
        return "That is the name of an object, and not of a folder. 'larder stat' shows it.";
    if (target_lacks_bucket(client, folder))
        return "There is no such bucket. 'larder bucket' lists the buckets.";
    return NULL;
}

/* Returns advice if the pattern of --glob looks like a mistake, and otherwise NULL. */
static const char *advice_for_glob(const struct find *find, const struct buf *folder)
{
    const char *glob = find->glob.count ? find->glob.items[0] : "";
    const char *brace = strchr(glob, '{');
    if (brace && strchr(brace, ','))
        return "As in find(1), --glob has no alternatives in braces. Search for each separately.";
    if (folder->len > 1 && text_after_prefix(glob + (*glob == '/'), folder->data + 1))
        return "--glob applies below this folder, so leave the folder's name out of the pattern.";
    return NULL;
}

/* Returns what the user could try after a search without a match, or NULL. */
static const char *advice_for_name(const struct find *find, const struct buf *folder)
{
    if (!find->name.count && !find->glob.count)
        return !find->scanned && folder->len > 1 ? "To search for a name, use --name." : NULL;
    if (find->scanned && find->glob.count && !find->glob_filter.is_pattern)
        return "--glob must match an entire name. To search for a part of a name, use --name.";
    return NULL;
}

/* Says why nothing was found. Scripts expect silence, so they get this note only if the folder or
 * the pattern looks like a mistake. */
static void explain_empty(const struct find *find, struct client *client, const struct buf *folder,
                          const char *typed)
{
    const char *advice =
        find->scanned ? advice_for_glob(find, folder) : advice_for_folder(client, folder, typed);
    if (!advice && (find->printer.json || !isatty(STDOUT_FILENO)))
        return;
    if (!advice)
        advice = advice_for_name(find, folder);

    SCOPED_BUF note = {};
    buf_adds(&note, find->scanned ? "No object matches in " : "There are no objects in ");
    shown_key_add(&note, folder->data, folder->len);
    buf_addc(&note, '.');
    if (advice)
        buf_addf(&note, " %s", advice);
    output_note(buf_text(&note));
}

static int search(void *arg, char *const *args, int count)
{
    struct find *find = arg;
    struct key_printer *printer = &find->printer;
    SCOPED_BUF folder = {};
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
    if (st && !find->scanned && client_status(client) == 403)
        output_note(
            "To search a folder that you may read, name it. 'larder bucket' lists your buckets.");
    if (result == EXIT_OK && !printer->count)
        explain_empty(find, client, &folder, typed);
    warn_of_differences(find);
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

static bool parse_name(const char *option, const struct option_list *values,
                       struct name_filter *filter)
{
    const char *text = values->count ? values->items[0] : "";
    const char *fault = NULL;
    if (strlen(text) > KEY_CAPACITY)
        fault = "is longer than any key";
    else if (values->count && !*text) /* An unset shell variable must not select every object. */
        fault = "is empty. To find objects of any name, leave it out";
    if (fault) {
        output_error("%s %s", option, fault);
        return false;
    }

    name_filter_init(filter, text);
    return check_single(option, values);
}

static bool parse_conditions(struct find *find)
{
    if (find->largest && find->newest) {
        output_error("--largest and --newest cannot be combined");
        return false;
    }

    return parse_name("--glob", &find->glob, &find->glob_filter) &&
           parse_name("--name", &find->name, &find->name_filter) &&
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
        if (text_is_one_of("--name|-name|--glob|-glob", argv[i]))
            i++;
        else if (text_is_one_of("-iname|--iname", argv[i]))
            advice = "--glob PATTERN";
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
                     "use --name TEXT, or --glob with a pattern in quotes");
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
    "--glob compares a shell pattern with each object's name after its last slash, as\n"
    "'find -iname' does. A pattern such as 'may/*.jpg' also names the enclosing folder, and\n"
    "'may/**/*.jpg' includes its subfolders. A backslash makes the next character literal.\n\n"
    "--name searches for a text in the part of the key after PREFIX/. If TEXT has *, ? or [, it\n"
    "also serves as a pattern for that entire part, in which * matches a slash too. Both options\n"
    "ignore letter case, and their values are not percent-encoded.\n\n"
    "TIME is a date (2030-01-31), a local time ('2030-01-31 14:30') or an age (2h, 7d).\n\n"
    "Exit status: 0 success (even with no match), 1 the search is incomplete, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # List the pictures that have arrived in the last two hours.\n"
    "  larder find docs/ --glob '*.jpg' --newer 2h\n"
    "  # Show the ten largest objects of the store, with their sizes.\n"
    "  larder find --largest 10 -h\n"
    "  # Delete temporary files. After -0, the next command needs --raw.\n"
    "  larder find docs/ --glob '*.tmp' -0 | xargs -0r larder rm --raw";

int find_run(int argc, char **argv)
{
    struct find find = {};
    struct key_printer *printer = &find.printer;
    const struct option_spec options[] = {
        MASTER_OPTION(find.master),
        {"glob", 0, OPTION_REPEATED, &find.glob, 0, 0, NULL, "PATTERN",
         "only objects whose name matches this pattern, such as 'IMG_*'"},
        {"name", 0, OPTION_REPEATED, &find.name, 0, 0, NULL, "TEXT",
         "only keys that contain this text"},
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
                                           countof(options)};

    static char help[] = "--help";
    if (argc == 2 && strcmp(argv[1], "-h") == 0) /* On its own, -h abbreviates --help. */
        argv[1] = help;
    if (!check_foreign_options(argc, argv))
        return EXIT_TROUBLE;
    return arguments_run(&program, argc, argv, 0, INT_MAX, run, &find);
}
