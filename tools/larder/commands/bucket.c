/* Implements `larder bucket`, which lists, shows, creates, changes and removes buckets. */
#include <stdcountof.h>
#include <string.h>

#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "tools/larder/api/buckets/bucket_changes.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct bucket_options {
    char *master;
    bool json, create, remove, allow_loss;
    char *texts[BUCKET_FIELDS]; /* The value of each field's option, or NULL. */
};

static const char *const option_names[BUCKET_FIELDS] = {
    [BUCKET_QUOTA] = "quota",           [BUCKET_VERSIONING] = "versioning",
    [BUCKET_RETENTION] = "retention",   [BUCKET_EXPIRE] = "expire",
    [BUCKET_EXPIRE_OLD] = "expire-old", [BUCKET_CORS] = "cors",
    [BUCKET_PUBLIC] = "public",         [BUCKET_NOTIFY] = "notify",
    [BUCKET_ENCRYPT] = "encrypt"};

/* The state of one run. Its output is printed before its error. */
struct job {
    const struct bucket_options *options;
    struct client *client;
    char bucket[KEY_BUCKET_MAX + 1];
    struct bucket_values wanted; /* The settings that the options give. */
    bool has_changes;            /* The options give at least one setting. */
    /* The result for standard output, a remark for standard error, and the reason for a failure,
     * which begins with ": ". */
    struct buf out, note, why;
    const char *action; /* What failed, as in "could not ACTION BUCKET". */
};

/* --- The list of buckets as a table --- */

/* Appends a cell of the table: `mark` and the figure, or "?" if the figure is not known. */
static void add_figure(struct buf *out, uint64_t figure, const char *mark,
                       void (*format)(struct buf *out, uint64_t figure))
{
    SCOPED_BUF cell = {};
    buf_adds(&cell, figure == BUCKET_NO_FIGURE ? "?" : mark);
    if (figure != BUCKET_NO_FIGURE)
        format(&cell, figure);

    /* The column of counts is wider than the columns of sizes. */
    buf_addf(out, " %*s", format == progress_number ? 12 : 8, buf_text(&cell));
}

static void add_quota_cell(struct buf *out, uint64_t quota)
{
    if (quota)
        progress_bytes(out, quota);
    else
        buf_addc(out, '-');
}

static void bucket_table_add(struct buf *out, const struct bucket_list *list)
{
    size_t width = strlen("BUCKET");
    for (size_t i = 0; i < list->count; i++)
        if (width < strlen(list->items[i].name))
            width = strlen(list->items[i].name);

    buf_addf(out, "%-*s %12s %8s %8s %8s %8s  VERSIONING  PUBLIC\n", (int)width, "BUCKET",
             "OBJECTS", "SIZE", "OLD", "UPLOADS", "QUOTA");

    for (size_t i = 0; i < list->count; i++) {
        const struct bucket_summary *bucket = &list->items[i];
        const char *versioning = buckets_versioning_name(bucket->versioning);

        /* The mark "~" shows that a figure may not be exact. */
        const char *mark = list->is_current && !bucket->has_unsized ? "" : "~";

        buf_addf(out, "%-*s", (int)width, bucket->name);
        add_figure(out, bucket->objects, list->is_current ? "" : "~", progress_number);
        add_figure(out, bucket->bytes, mark, progress_bytes);
        add_figure(out, bucket->version_bytes, mark, progress_bytes);
        add_figure(out, bucket->upload_bytes, mark, progress_bytes);
        add_figure(out, bucket->quota, "", add_quota_cell);
        buf_addf(out, "  %-10s  ", versioning ? versioning : "?");
        buckets_add_public(out, bucket);
        buf_addc(out, '\n');
    }
}

/* --- The list of buckets as JSON --- */

static void put_figure(struct buf *out, const char *name, uint64_t figure)
{
    if (figure == BUCKET_NO_FIGURE)
        json_put_raw(out, name, "null");
    else
        json_put_uint(out, name, figure);
}

/* Adds the members "public" and "public_writes" to an open JSON object. */
static void bucket_table_put_public(struct buf *out, const struct bucket_summary *bucket)
{
    if (!bucket->is_public_known || bucket->has_unexamined_objects) {
        json_put_raw(out, "public", "null");
        json_put_raw(out, "public_writes", "null");
        return;
    }

    json_open_array(out, "public");
    for (size_t i = 0; i < BUCKET_PUBLIC_REASONS; i++)
        if (bucket->public_by & bucket_public_reasons[i].bit)
            json_put_text(out, NULL, bucket_public_reasons[i].name);
    json_close_array(out);
    json_put_bool(out, "public_writes", bucket->public_writes);
}

static void bucket_table_add_json(struct buf *out, const struct bucket_list *list)
{
    json_begin(out);
    json_put_bool(out, "current", list->is_current);
    put_figure(out, "age_seconds", list->is_counted ? list->age_seconds : BUCKET_NO_FIGURE);

    json_open_array(out, "buckets");
    for (size_t i = 0; i < list->count; i++) {
        const struct bucket_summary *bucket = &list->items[i];
        json_break(out);
        json_open_object(out, NULL);
        json_put_text(out, "name", bucket->name);
        put_figure(out, "objects", bucket->objects);
        put_figure(out, "bytes", bucket->bytes);
        put_figure(out, "version_bytes", bucket->version_bytes);
        put_figure(out, "upload_bytes", bucket->upload_bytes);
        json_put_bool(out, "has_unsized", bucket->has_unsized);
        put_figure(out, "quota", bucket->quota);
        json_put_text(out, "versioning", buckets_versioning_name(bucket->versioning));
        bucket_table_put_public(out, bucket);
        json_close_object(out);
    }

    json_close_array(out);
    json_close_object(out);
    json_break(out);
}

/* --- Listing and showing --- */

static bool list_buckets(struct job *job)
{
    struct bucket_list list;
    job->action = "list the buckets";

    bool listed = buckets_summarize(job->client, NULL, &list, &job->why);
    if (listed)
        buckets_examine_objects(job->client, &list);

    if (listed && job->options->json) {
        bucket_table_add_json(&job->out, &list);
    } else if (listed) {
        bucket_table_add(&job->out, &list);
        buckets_add_caveat(&job->note, &list);
        if (!list.count)
            buf_adds(&job->note, "To create a bucket, run 'larder bucket NAME --create'.");
    }

    buckets_free(&list);
    return listed;
}

/* Appends the quota and the usage. The usage comes from the master's last count, so it gets the
 * mark "~" unless that count is current. */
static void add_quota(struct buf *out, const struct bucket_summary *summary, bool is_current)
{
    buf_adds(out, "Quota: ");
    bucket_values_format(out, &(struct bucket_values){.quota = summary->quota}, BUCKET_QUOTA);

    if (summary->bytes == BUCKET_NO_FIGURE || summary->version_bytes == BUCKET_NO_FIGURE ||
        summary->upload_bytes == BUCKET_NO_FIGURE) {
        buf_adds(out, " (usage not known)\n");
        return;
    }

    uint64_t used = summary->bytes + summary->version_bytes + summary->upload_bytes;
    buf_adds(out, is_current ? " (" : " (~");
    progress_bytes(out, used);
    buf_addf(out, " used%s)\n", used > summary->quota ? ", over the quota" : "");
}

/* Appends a bucket's settings as text. `summary` is NULL if it could not be fetched. */
static void add_text(struct buf *out, const struct shown_settings *settings,
                     const struct bucket_summary *summary, bool is_current)
{
    bool has_quota = summary && summary->quota && summary->quota != BUCKET_NO_FIGURE;
    bool by_account =
        summary && summary->public_by & (PUBLIC_BY_ANONYMOUS | PUBLIC_BY_ANONYMOUS_PREFIX);

    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        const struct shown_setting *setting = &settings->list[i];
        bool configured = setting->document.len > 0;
        const char *text = buf_text(&setting->text);

        if (has_quota && !strcmp(setting->name, "quota")) {
            add_quota(out, summary, is_current);
            continue;
        }

        /* The ACL's usual text would mislead if the access key 'anonymous' opens the bucket. */
        if (by_account && !strcmp(text, "private\n"))
            text = "only the owner, but the access key 'anonymous' needs no ACL\n";

        buf_addf(out, "%s:%s", setting->title, configured ? "\n" : "");
        for (const char *line = text, *end; (end = strchr(line, '\n')); line = end + 1)
            buf_addf(out, "%s%.*s\n", configured ? "  " : " ", (int)(end - line), line);
    }

    buf_adds(out, "Public: ");
    if (summary && summary->is_public_known)
        buckets_add_public(out, summary);
    else
        buf_adds(out, "not known");
    buf_addc(out, '\n');
}

static void add_json(struct buf *out, const char *bucket, const struct shown_settings *settings,
                     const struct bucket_summary *summary)
{
    json_begin(out);
    json_put_text(out, "bucket", bucket);
    if (summary)
        bucket_table_put_public(out, summary);

    json_open_object(out, "settings");
    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        const struct shown_setting *setting = &settings->list[i];
        if (setting->denied)
            continue;
        json_break(out);
        if (setting->document.len)
            json_put_bytes(out, setting->name, setting->document.data, setting->document.len);
        else
            json_put_raw(out, setting->name, "null");
    }
    json_break(out);

    json_close_object(out);
    json_close_object(out);
    json_break(out);
}

static bool show_bucket(struct job *job)
{
    struct shown_settings settings;
    struct bucket_list list = {};

    job->action = "read the settings of ";
    bool fetched = settings_fetch(job->client, job->bucket, &settings);
    const struct bucket_summary *summary = NULL;
    if (fetched) {
        bool listed = buckets_summarize(job->client, job->bucket, &list, &job->why);
        if (listed && list.count) {
            buckets_examine_objects(job->client, &list);
            summary = list.items;
        }
    }

    if (!fetched) {
        buf_adds(&job->why, buf_text(&settings.why));
        if (client_status(job->client) == 404 && s3_url_bucket_is_missing(job->client, job->bucket))
            buf_adds(&job->why, ". 'larder bucket' lists the buckets, and 'larder bucket NAME "
                                "--create' creates one");
    } else if (job->options->json) {
        add_json(&job->out, job->bucket, &settings, summary);
    } else {
        add_text(&job->out, &settings, summary, list.is_current);
        if (summary && summary->has_unexamined_objects)
            buf_adds(&job->note,
                     BUCKETS_UNEXAMINED " To close any that are public, use '--public off'.");
    }

    buckets_free(&list);
    settings_free(&settings);
    return fetched;
}

/* --- Changing --- */

/* Creates the bucket. A name that is taken is an error, because an expiry that was meant for a new
 * bucket would destroy the objects of the existing one. */
static bool create_bucket(struct job *job)
{
    bool exists;
    job->action = "create ";
    if (!buckets_exists(job->client, job->bucket, &exists, &job->why))
        return false;

    if (exists) {
        buf_addf(&job->why, ": the bucket already exists%s",
                 job->has_changes ? ". Nothing was changed; to change it, leave out --create" : "");
        return false;
    }

    if (!buckets_make(job->client, job->bucket, &job->why))
        return false;
    buf_addf(&job->out, "created the bucket %s\n", job->bucket);
    return true;
}

static bool change_bucket(struct job *job)
{
    if (job->options->create && !create_bucket(job))
        return false;

    job->action = "change ";
    if (!job->has_changes)
        return true;

    bool changed =
        bucket_changes_apply(job->client, job->bucket, &job->wanted, &job->out, &job->why);
    if (!changed && job->options->create)
        buf_adds(&job->why, ". The bucket exists now, so try again without --create");
    return changed;
}

static bool give_up_settings(struct job *job)
{
    job->action = "give up the lost settings of ";
    if (!buckets_give_up_settings(job->client, job->bucket, &job->why))
        return false;

    buf_addf(&job->out, "gave up the lost settings of %s\n", job->bucket);
    buf_adds(&job->note, "The bucket has no policy, versioning or object lock. Set its settings "
                         "again before you start its clients.");
    return true;
}

static bool remove_bucket(struct job *job)
{
    job->action = "remove ";
    bool removed = buckets_remove(job->client, job->bucket, &job->why);
    if (removed)
        buf_addf(&job->out, "removed the bucket %s\n", job->bucket);
    else if (client_refused(job->client, REFUSAL_BUCKET_HAS_OBJECTS) ||
             client_refused(job->client, REFUSAL_BUCKET_HAS_VERSIONS))
        buf_addf(&job->why,
                 ". To destroy its objects and versions, run 'larder rm -r --versions %s/'",
                 job->bucket);
    return removed;
}

/* --- The command line --- */

/* Copies the bucket's name from NAME, /NAME/ or s3://NAME. Prints an error and returns false for
 * anything else, such as a path with more than the name between its two slashes. */
static bool read_name(const char *text, char bucket[KEY_BUCKET_MAX + 1])
{
    SCOPED_BUF folder = {};
    const char *path = s3_url_is(text) ? text + strlen("s3://") : text;
    bool good = arguments_folder(path, true, &folder) &&
                settings_bucket_of(buf_text(&folder), bucket) && folder.len == strlen(bucket) + 2;
    if (!good)
        output_error("'%s' is not the name of a bucket; an example is 'larder bucket photos'",
                     text);
    return good;
}

/* Sets `wanted` and `has_changes` from the options. Prints an error if they are invalid. */
static bool read_changes(struct job *job)
{
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        const char *text = job->options->texts[field];
        if (text && !bucket_values_parse(&job->wanted, field, text, &job->why)) {
            output_error("--%s: %s", option_names[field], buf_text(&job->why));
            return false;
        }
        job->has_changes |= text != NULL;
    }

    bool valid = bucket_changes_check(&job->wanted, &job->why);
    if (!valid)
        output_error("the options contradict each other%s", buf_text(&job->why));
    return valid;
}

/* Returns the option for a subcommand that other programs have, as in `garage bucket create NAME`,
 * or NULL. */
static const char *option_for(const char *subcommand)
{
    if (text_is_one_of("create|add|new|make", subcommand))
        return " --create";
    if (text_is_one_of("delete|remove|rm", subcommand))
        return " --remove";
    if (text_is_one_of("info|show", subcommand))
        return "";
    return NULL;
}

static bool check_options(const struct job *job, char *const *args, int count)
{
    const struct bucket_options *options = job->options;
    bool changes = options->create || job->has_changes;

    if (count == 2 && option_for(args[0]))
        output_error("there are no subcommands; run 'larder bucket %s%s'", args[1],
                     option_for(args[0]));
    else if (count > 1)
        output_error("give only one bucket, and put a value that has spaces in quotes. There are "
                     "no subcommands; an example is 'larder bucket photos --create --quota 10G'");
    else if (!count && (changes || options->remove || options->allow_loss))
        output_error("the bucket's name is missing, as in 'larder bucket photos --create'");
    else if (options->allow_loss && (changes || options->remove || options->json))
        output_error("--allow-loss cannot be combined with other options. Give up the lost "
                     "settings first, and then set them again");
    else if (options->remove && changes)
        output_error("--remove cannot be combined with --create or with a setting");
    else if (options->json && (changes || options->remove))
        output_error("--json applies only to listing or showing buckets; leave it out");
    else
        return true;
    return false;
}

/* Repeats the attempt while the store responds with 503, as it does for a moment after its start.
 * An attempt that has produced output is not repeated. */
static bool keep_trying(struct job *job, bool (*attempt)(struct job *job))
{
    for (unsigned tries = 0; !attempt(job);) {
        if (job->out.len || client_status(job->client) != 503)
            return false;
        if (!client_should_retry(job->client, ST_OK, &tries))
            return false;
    }
    return true;
}

/* Returns whether the name is meant as a subcommand: `larder bucket list` lists the buckets, unless
 * the store has a bucket of that name. Finding that out takes a request. */
static bool means_list(const struct job *job)
{
    return !job->options->create && !job->options->remove && !job->options->allow_loss &&
           !job->has_changes && text_is_one_of("list|ls", job->bucket) &&
           s3_url_bucket_is_missing(job->client, job->bucket);
}

static int run_job(struct job *job)
{
    const struct bucket_options *options = job->options;
    bool done;

    if (means_list(job))
        *job->bucket = 0;

    if (!*job->bucket)
        done = keep_trying(job, list_buckets);
    else if (options->allow_loss)
        done = keep_trying(job, give_up_settings);
    else if (options->remove)
        done = keep_trying(job, remove_bucket);
    else if (options->create || job->has_changes)
        done = keep_trying(job, change_bucket);
    else
        done = show_bucket(job);

    output_bytes(buf_text(&job->out), job->out.len);
    bool complete = output_flush();

    if (job->note.len)
        output_note(buf_text(&job->note));
    if (!done)
        output_error("could not %s%s%s", job->action, job->bucket, buf_text(&job->why));
    return done && complete ? EXIT_OK : EXIT_FAILED;
}

static int run(void *arg, char *const *args, int count)
{
    struct job job = {.options = arg};

    bool is_valid = read_changes(&job) && check_options(&job, args, count) &&
                    (!count || read_name(args[0], job.bucket));
    if (is_valid)
        job.client = client_new(job.options->master);

    int status = EXIT_TROUBLE;
    if (job.client)
        status = run_job(&job);

    client_free(job.client);
    buf_free(&job.out);
    buf_free(&job.note);
    buf_free(&job.why);
    return status;
}

/* Lets --versioning, --public and --encrypt stand for "on" if no value follows. */
static void complete_switches(int argc, char **argv)
{
    static char forms[][sizeof "--versioning=on"] = {"--versioning=on", "--public=on",
                                                     "--encrypt=on"};
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        bool has_value = i + 1 < argc && argv[i + 1][0] != '-';
        if (has_value)
            continue;

        for (size_t j = 0; j < countof(forms); j++) {
            size_t name_len = strcspn(forms[j], "=");
            if (strlen(argv[i]) == name_len && !strncmp(argv[i], forms[j], name_len))
                argv[i] = forms[j];
        }
    }
}

static const char summary[] =
    "Without NAME, lists the buckets with their sizes, and says which are public. With only\n"
    "NAME, prints that bucket's settings. The other options create, change or remove it.\n"
    "'off' turns any setting off. A setting also replaces rules of other S3 clients that\n"
    "set the same thing. Other rules stay, and the command fails if one is in the way.\n"
    "A new bucket has every setting off, and a setting that you leave out does not change.\n\n"
    "Expiry also deletes existing objects, for good unless the bucket has versioning.\n"
    "A retention keeps versioning on for good. In compliance mode, not even an admin can\n"
    "destroy a version before its time is up.\n\n"
    "With NAME, --json prints {\"bucket\":NAME, \"settings\": {\"versioning\":DOCUMENT, ...}}.\n"
    "DOCUMENT is S3's XML or JSON text as a string, or null if the setting is not configured.\n"
    "Settings that the access key may not read are left out.\n\n"
    "For what each setting does, see larder-buckets(7).\n"
    "Exit status: 0 success, 1 failure, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Create a bucket that keeps old versions, and holds at most 10 GiB.\n"
    "  larder bucket docs --create --versioning on --quota 10G\n"
    "  # Let anyone download its objects.\n"
    "  larder bucket docs --public on\n"
    "  # Show its settings.\n"
    "  larder bucket docs";

/* clang-format off */
#define FIELD_OPTION(field, argument, help) \
    {option_names[field], 0, OPTION_TEXT, &bucket.texts[field], 0, 0, NULL, argument, help}
/* clang-format on */

int bucket_run(int argc, char **argv)
{
    struct bucket_options bucket = {};
    const struct option_spec options[] = {
        MASTER_OPTION(bucket.master),
        {"json", 'j', OPTION_FLAG, &bucket.json, 0, 0, NULL, NULL, "print one JSON document"},
        {"create", 0, OPTION_FLAG, &bucket.create, 0, 0, NULL, NULL, "create the bucket"},
        {"remove", 0, OPTION_FLAG, &bucket.remove, 0, 0, NULL, NULL, "remove the empty bucket"},
        {"allow-loss", 0, OPTION_FLAG, &bucket.allow_loss, 0, 0, NULL, NULL,
         "serve a bucket whose settings are lost, without its policy, object lock and other "
         "settings"},
        FIELD_OPTION(BUCKET_VERSIONING, "on|off",
                     "keep overwritten and deleted objects; without a value, it means 'on'"),
        FIELD_OPTION(BUCKET_RETENTION, "PERIOD", "lock new versions: 30d, or compliance:30d"),
        FIELD_OPTION(BUCKET_EXPIRE, "DAYS", "delete objects of this age"),
        FIELD_OPTION(BUCKET_EXPIRE_OLD, "DAYS", "destroy old versions after this long"),
        FIELD_OPTION(BUCKET_PUBLIC, "on|off",
                     "let anyone download objects; without a value, it means 'on'"),
        FIELD_OPTION(BUCKET_ENCRYPT, "on|off",
                     "encrypt new objects; without a value, it means 'on'"),
        FIELD_OPTION(BUCKET_CORS, "ORIGIN", "allow requests from pages of this origin"),
        FIELD_OPTION(BUCKET_QUOTA, "SIZE", "limit the bucket's size, such as 10G"),
        FIELD_OPTION(BUCKET_NOTIFY, "TARGET,...", "send events to these webhook targets"),
    };

    const struct option_program program = {"larder bucket", "[NAME]", summary, options,
                                           countof(options)};

    complete_switches(argc, argv);
    return arguments_run(&program, argc, argv, 0, argc, run, &bucket);
}
