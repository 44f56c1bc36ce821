/*
 * Implements `larder ls`, which lists the keys that start with a prefix, in byte order.
 *
 * It uses two listings. /admin/keys has each key's record, with its state and replica locations.
 * The ordinary object listing has sizes and times, and needs no admin permission. Both arrive in
 * pages, so memory use is constant.
 *
 * By default, each key is printed percent-encoded on its own line, so that spaces and newlines in
 * keys cannot confuse a script.
 */
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/format/objects/key.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/commands/objects/key_printer.h"
#include "tools/larder/commands/objects/target.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct ls {
    char *master;
    bool sizes; /* Unless this is set, it is no error if sizes are unavailable. */
    struct key_printer printer;
    struct object_list objects;  /* The ordinary listing. */
    enum status objects_st;      /* The last result of that listing in find_size(). */
    struct listed_object object; /* Its current entry. */
    bool sized;                  /* Whether `object` describes the key that is being printed. */
};

/* Advances the object listing to `key`, and sets `sized` if the key is there. This works because
 * both listings are in the same order. */
static void find_size(struct ls *ls, const struct key *key)
{
    while (!ls->objects_st && strcmp(ls->object.key.bytes, key->bytes) < 0)
        ls->objects_st = object_list_next(&ls->objects, &ls->object);
    ls->sized = !ls->objects_st && !strcmp(ls->object.key.bytes, key->bytes);
}

/* Prints the keys from /admin/keys. The listings print their own errors. */
static enum status print_records(struct ls *ls, struct client *client, const struct buf *prefix)
{
    struct keylist *list = keylist_new(client, prefix->data, prefix->len);
    SCOPED_INFO info = {};
    enum key_state wanted = ls->printer.unlinked ? KEY_UNLINKED : KEY_LIVE;
    enum status st;

    while (!(st = keylist_next(list, &info))) {
        if (info.key.len < prefix->len || memcmp(info.key.bytes, prefix->data, prefix->len) != 0)
            break; /* The listing starts at the prefix, so no later key matches. */
        if (key_is_internal(info.key.bytes, info.key.len)) {
            keylist_seek(list, "/admin/s30"); /* This is the first key after the internal ones. */
            continue;
        }
        if (info.record.state != wanted)
            continue;

        if ((ls->printer.has_size_columns || ls->printer.json) && !ls->printer.unlinked)
            find_size(ls, &info.key);
        key_printer_add_record(&ls->printer, &info, ls->sized ? &ls->object : NULL);
    }

    keylist_free(list);

    /* With --sizes, a failure of the ordinary listing fails the command too. */
    bool is_listed = !st || st == ST_NOT_FOUND;
    return is_listed && ls->sizes ? ls->objects_st : st;
}

static enum status print_objects(struct ls *ls)
{
    enum status st;
    ls->objects.quiet = false;
    ls->objects.unlinked = ls->printer.unlinked;
    while (!(st = object_list_next(&ls->objects, &ls->object)))
        key_printer_add_object(&ls->printer, &ls->object);
    return st;
}

/* Returns true, and prints the reason, if the master refuses to list keys because its index may be
 * incomplete. The test uses the ordinary listing. /admin/keys would not reveal the problem: it
 * works even with an incomplete index, because the recovery commands need it. */
static bool is_refused(struct client *client)
{
    enum status st = client_request(client, "GET", "/?list&limit=1");
    bool refused = !st && client_status(client) == 503;
    if (refused)
        client_explain(client, ST_OK, "list the keys", NULL);
    return refused;
}

/* Returns whether to list from /admin/keys, which requires the `admin` permission. That listing is
 * preferred even for a plain list of keys, because it comes from the index alone. For the ordinary
 * listing, the master may have to ask volume servers for sizes. */
static bool use_records(const struct ls *ls, struct client *client)
{
    if (ls->printer.versions)
        return false;
    if (ls->sizes && !ls->printer.json && !ls->printer.long_format && !ls->printer.unlinked)
        return false;

    /* This request only finds out whether the caller has the admin permission. */
    enum status st = client_request(client, "HEAD", ROUTE_VOLUMES);
    return st || (client_status(client) != 401 && client_status(client) != 403);
}

/* After a refused listing, suggests a final slash if the master would accept that. An access key
 * for the folder "photos/" may not list "photos", which also matches "photos2/". */
static void suggest_slash(struct client *client, const struct buf *prefix)
{
    SCOPED_BUF name = {};
    if (client_status(client) != 403 || !prefix->len || prefix->data[prefix->len - 1] == '/' ||
        object_list_find_folder(client, prefix->data, prefix->len) == OBJECT_UNKNOWN)
        return;

    key_encode(&name, prefix->data, prefix->len);
    output_error("to list only the bucket or folder, add a slash: 'larder ls %s/'",
                 buf_text(&name));
}

/* Says why a listing is empty. Scripts expect silence, so they get this note only if the prefix has
 * the complete name of a bucket that does not exist. */
static void explain_empty(const struct ls *ls, struct client *client, const struct buf *prefix)
{
    bool is_script = ls->printer.json || !ls->printer.on_terminal;
    size_t bucket_len = strcspn(prefix->data + 1, "/");
    if (is_script && (ls->printer.unlinked || !prefix->data[1 + bucket_len]))
        return;
    bool lacks_bucket = target_lacks_bucket(client, prefix);
    if (is_script && !lacks_bucket)
        return;

    SCOPED_BUF note = {};
    buf_adds(&note, ls->printer.unlinked ? "No unlinked key begins with " : "No key begins with ");
    key_encode(&note, prefix->data, prefix->len);
    if (lacks_bucket) {
        buf_adds(&note, ", and there is no bucket '");
        key_encode(&note, prefix->data + 1, bucket_len);
        buf_adds(&note, "'. 'larder bucket' lists the buckets");
    }
    buf_addc(&note, '.');
    output_note(buf_text(&note));
}

static int list_keys(void *arg, char *const *args, int count)
{
    struct ls *ls = arg;
    SCOPED_BUF prefix = {};
    SCOPED_CLIENT *client = NULL;
    int result = EXIT_TROUBLE;

    bool on_terminal = isatty(STDOUT_FILENO);
    ls->sizes |= ls->printer.human_readable && !ls->printer.unlinked && !ls->printer.json;
    ls->printer.has_size_columns =
        ls->sizes || ls->printer.versions ||
        (ls->printer.long_format && !ls->printer.unlinked && on_terminal);

    if (arguments_prefix(count ? args[0] : "", ls->printer.raw || ls->printer.null, &prefix))
        client = client_new(ls->master);
    if (client) {
        ls->objects = (struct object_list){.client = client,
                                           .prefix = &prefix,
                                           .quiet = !ls->sizes,
                                           .versions = ls->printer.versions};
        key_printer_begin(&ls->printer);

        enum status st = ST_UNAVAILABLE;
        ls->printer.has_records = use_records(ls, client);
        if (!ls->printer.has_records)
            st = print_objects(ls);
        else if (!is_refused(client))
            st = print_records(ls, client, &prefix);

        if (st == ST_PEER && !ls->printer.has_records)
            suggest_slash(client, &prefix);
        result = key_printer_end(&ls->printer, st);
        if (result == EXIT_OK && !ls->printer.count)
            explain_empty(ls, client, &prefix);
    }

    object_list_free(&ls->objects);
    return result;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct ls *ls = arg;
    const struct s3_url_plan plan = {.master = ls->master,
                                     .raw = ls->printer.raw,
                                     .unencoded = ls->printer.null,
                                     .last = S3_URL_PREFIX};
    if (ls->printer.versions && ls->printer.unlinked) {
        output_error("--versions and --unlinked cannot be combined");
        return EXIT_TROUBLE;
    }
    return s3_url_run(&plan, list_keys, arg, args, count);
}

static const char summary[] =
    "Lists the keys that start with PREFIX (default: all keys), one per line, in byte order.\n"
    "Keys are percent-encoded as in a URL, so you can pass them to other commands as they are.\n"
    "The list includes the keys in all subfolders. On a terminal, columns have headings.\n\n"
    "--long prints STATE GENERATION MD5 COPIES KEY. MD5 is '-' if it is not known. If too\n"
    "few replicas can be read, COPIES is the number of readable ones, followed by '!'.\n"
    "With the code K+M, K fragments count as one copy, and each further fragment as another.\n"
    "Without the admin permission, GENERATION and COPIES are '-'.\n"
    "--sizes prints BYTES DATE TIME KEY. On a terminal, --long includes these columns.\n"
    "--json prints {\"keys\": [{\"key\":encoded, \"state\":\"live\"|\"unlinked\", "
    "\"generation\":N,\n"
    "\"md5\":hex or \"\", \"volumes\":[...], \"few\":true|false, \"size\":N, \"time\":ms}, "
    "...]}\n"
    "An object with fragments also has \"labels\", with one for each of its volumes.\n"
    "Without the admin permission, generation and few are null, and volumes is empty.\n\n"
    "--versions prints ID STATE BYTES DATE TIME KEY for each version, newest first. STATE is\n"
    "'current' or 'old' for an object, 'deleted' for a delete marker that hides the key, and\n"
    "'marker' for an older one. --long adds the MD5 after STATE. --json prints {\"versions\":\n"
    "[...]}, with the members key, version, latest, marker, md5, size and time.\n\n"
    "Exit status: 0 success (even with no keys), 1 the listing is incomplete, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # List the keys in a bucket with their details, and with sizes such as 1.5M.\n"
    "  larder ls -lh docs/\n"
    "  # List the versions of an object.\n"
    "  larder ls --versions docs/report.pdf\n"
    "  # Delete the keys with a prefix. After -0, the next command needs --raw.\n"
    "  larder ls -0 docs/tmp- | xargs -0r larder rm --raw";

int ls_run(int argc, char **argv)
{
    struct ls ls = {};
    const struct option_spec options[] = {
        MASTER_OPTION(ls.master),
        {"unlinked", 'u', OPTION_FLAG, &ls.printer.unlinked, 0, 0, NULL, NULL,
         "list only unlinked keys"},
        {"long", 'l', OPTION_FLAG, &ls.printer.long_format, 0, 0, NULL, NULL,
         "print details of each key"},
        {"sizes", 's', OPTION_FLAG, &ls.sizes, 0, 0, NULL, NULL, "print sizes, dates and times"},
        {"human-readable", 'h', OPTION_FLAG, &ls.printer.human_readable, 0, 0, NULL, NULL,
         "like --sizes, with units such as 1.5M; 'ls -h' alone prints this help"},
        {"versions", 0, OPTION_FLAG, &ls.printer.versions, 0, 0, NULL, NULL,
         "list all versions and delete markers"},
        {"json", 'j', OPTION_FLAG, &ls.printer.json, 0, 0, NULL, NULL, "print one JSON document"},
        {"raw", 0, OPTION_FLAG, &ls.printer.raw, 0, 0, NULL, NULL, "do not percent-encode keys"},
        {"null", '0', OPTION_FLAG, &ls.printer.null, 0, 0, NULL, NULL,
         "like --raw, with a NUL after each key (for xargs -0)"},
    };

    const struct option_program program = {"larder ls", "[PREFIX] [OPTION]...", summary, options,
                                           countof(options)};

    static char help[] = "--help";
    if (argc == 2 && strcmp(argv[1], "-h") == 0) /* On its own, -h abbreviates --help. */
        argv[1] = help;

    int result = arguments_run(&program, argc, argv, 0, 1, resolve_url, &ls);
    for (int i = 1; result == EXIT_TROUBLE && i < argc; i++)
        if (strcmp(argv[i], "--recursive") == 0 || strcmp(argv[i], "-R") == 0)
            output_error("ls always includes all subfolders, so leave out %s", argv[i]);
    return result;
}
