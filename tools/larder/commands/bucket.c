/* Implements `larder bucket`, which prints a bucket's settings. */
#include <string.h>

#include "common/base/json_writer.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/settings.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct bucket_options {
    char *master;
    bool json;
};

static void add_text(struct buf *out, const struct shown_settings *settings)
{
    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        const struct shown_setting *setting = &settings->list[i];
        bool configured = setting->document.len > 0;
        buf_addf(out, "%s:%s", setting->title, configured ? "\n" : "");
        for (const char *line = buf_text(&setting->text), *end; (end = strchr(line, '\n'));
             line = end + 1)
            buf_addf(out, "%s%.*s\n", configured ? "  " : " ", (int)(end - line), line);
    }
}

static void add_json(struct buf *out, const char *bucket, const struct shown_settings *settings)
{
    json_begin(out);
    json_put_text(out, "bucket", bucket);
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

/* Accepts NAME, /NAME/ and s3://NAME. */
static bool read_name(const char *text, char bucket[KEY_BUCKET_MAX + 1])
{
    struct buf folder = BUF_INIT;
    bool good = arguments_folder(s3_url_is(text) ? text + strlen("s3://") : text, true, &folder) &&
                settings_bucket_of(buf_text(&folder), bucket) && folder.len == strlen(bucket) + 2;
    if (!good)
        output_error("'%s' is not the name of a bucket; an example is 'larder bucket photos'",
                     text);
    buf_free(&folder);
    return good;
}

static int show_bucket(void *arg, char *const *args, int count UNUSED)
{
    const struct bucket_options *options = arg;
    char bucket[KEY_BUCKET_MAX + 1];
    struct client *client = read_name(args[0], bucket) ? client_new(options->master) : NULL;
    if (!client)
        return EXIT_TROUBLE;
    struct shown_settings settings;
    struct buf out = BUF_INIT;
    bool fetched = settings_fetch(client, bucket, &settings);
    if (!fetched)
        output_error("could not read the settings of %s%s", bucket, buf_text(&settings.why));
    else if (options->json)
        add_json(&out, bucket, &settings);
    else
        add_text(&out, &settings);
    bool complete = buf_ok(&out);
    if (complete)
        output_bytes(buf_text(&out), out.len);
    else
        output_error("%s", status_text(ST_NO_MEMORY));
    buf_free(&out);
    settings_free(&settings);
    client_free(client);
    return output_flush() && fetched && complete ? EXIT_OK : EXIT_FAILED;
}

static const char summary[] =
    "Prints a bucket's versioning state, object lock, lifecycle rules, policy, ACL, ownership\n"
    "controls, public access block, CORS rules and tags. Use an S3 client to change them.\n\n"
    "--json prints {\"bucket\":NAME, \"settings\": {\"versioning\":DOCUMENT, ...}}. DOCUMENT is\n"
    "S3's XML or JSON text as a string, or null if the setting is not configured. Settings\n"
    "that the access key may not read are left out.\n\n"
    "Exit status: 0 success, 1 the settings could not be read, 2 usage error.";

int bucket_run(int argc, char **argv)
{
    struct bucket_options bucket = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &bucket.master, 0, 0, NULL, "URL", "address of the master"},
        {"json", 'j', OPTION_FLAG, &bucket.json, 0, 0, NULL, NULL, "print one JSON document"},
    };
    const struct option_program program = {"larder bucket", "NAME", summary, options,
                                           sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, show_bucket, &bucket);
}
