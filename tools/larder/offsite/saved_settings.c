/* Fetches, joins and compares the buckets' settings. */
#include "tools/larder/offsite/saved_settings.h"

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/terminal/output.h"

bool offsite_fetch_settings(struct client *client, const char *bucket, struct json **settings)
{
    struct shown_settings shown;
    SCOPED_BUF text = {};
    bool good = settings_fetch(client, bucket, &shown);

    json_begin(&text);
    json_put_text(&text, "bucket", bucket);
    for (size_t i = 0; good && i < BUCKET_SETTINGS; i++) {
        good = !shown.list[i].denied;
        restore_put_setting(&text, shown.list[i].name, buf_text(&shown.list[i].document));
    }
    json_close_object(&text);

    *settings = good ? json_parse(text.data, text.len, NULL) : NULL;
    if (!*settings)
        output_error("could not read the settings of /%s/%s", bucket, buf_text(&shown.why));
    settings_free(&shown);
    return *settings != NULL;
}

static void add_item(struct buf *array, const struct json *item)
{
    json_put_raw(array, NULL, "");
    json_add_value(array, item);
}

/* Closes and parses an array. */
static struct json *end_array(struct buf *array)
{
    json_close_array(array);
    return json_parse(array->data, array->len, NULL);
}

static bool add_bucket(struct buf *array, struct client *client, const char *bucket,
                       const struct json *known, bool *is_complete)
{
    SCOPED_JSON *current = NULL;
    *is_complete &= offsite_fetch_settings(client, bucket, &current);
    if (restore_policy_closes(string_member(current, "policy"))) {
        output_error("cannot copy the store, because a restore of /%s/ has not finished. If that "
                     "restore has ended, run it again, or give it up with 'larder offsite restore "
                     "%s --settings-only'",
                     bucket, bucket);
        return false;
    }

    const struct json *settings = current ? current : json_find(known, "bucket", bucket);
    if (settings)
        add_item(array, settings);
    return true;
}

struct json *offsite_collect_settings(struct client *client, const struct json *known,
                                      bool *is_complete)
{
    SCOPED_BUF array = {}, why = {};
    struct bucket_list list;
    bool good = buckets_summarize(client, NULL, &list, &why);
    if (!good)
        output_error("could not list the buckets%s", buf_text(&why));

    *is_complete = true;
    json_open_array(&array, NULL);
    for (size_t i = 0; good && i < list.count; i++)
        if (restore_is_bucket_name(list.items[i].name))
            good = add_bucket(&array, client, list.items[i].name, known, is_complete);

    buckets_free(&list);
    return good ? end_array(&array) : NULL;
}

struct json *offsite_join_settings(const struct json *present, const struct json *earlier)
{
    SCOPED_BUF array = {};
    json_open_array(&array, NULL);
    for (size_t i = 0; i < json_count(present); i++)
        add_item(&array, json_item(present, i));

    for (size_t i = 0; i < json_count(earlier); i++) {
        const struct json *bucket = json_item(earlier, i);
        if (!json_find(present, "bucket", string_member(bucket, "bucket")))
            add_item(&array, bucket);
    }
    return end_array(&array);
}

bool offsite_settings_equal(const struct json *a, const struct json *b)
{
    if (!a || !b)
        return a == b;

    SCOPED_BUF a_text = {}, b_text = {};
    json_add_value(&a_text, a);
    json_add_value(&b_text, b);
    return buf_equal(&a_text, &b_text);
}

bool offsite_settings_are_current(struct client *client, const struct json *known,
                                  const char *bucket)
{
    const struct json *saved = json_find(known, "bucket", bucket);
    SCOPED_JSON *current = NULL;
    if (!saved || !offsite_fetch_settings(client, bucket, &current))
        return false;
    return offsite_settings_equal(saved, current);
}
