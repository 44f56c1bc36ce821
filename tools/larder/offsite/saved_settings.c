/* Reads the buckets' settings from the store, and writes and reads their file in TARGET. */
#include "tools/larder/offsite/saved_settings.h"

#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/output.h"

#define SETTINGS_FILE OFFSITE_RESERVED "/settings.json"
#define NEXT_FILE     OFFSITE_RESERVED "/settings.next" /* The file is completed under this name. */

enum { FILE_BYTES_MAX = 100 * 1000 * 1000 };

bool offsite_fetch_settings(struct client *client, const char *bucket, struct json **settings)
{
    struct shown_settings shown;
    SCOPED_BUF text = BUF_INIT;
    bool good = settings_fetch(client, bucket, &shown);

    json_begin(&text);
    json_put_text(&text, "bucket", bucket);
    for (size_t i = 0; good && i < BUCKET_SETTINGS; i++) {
        good = !shown.list[i].denied;
        restore_put_setting(&text, shown.list[i].name, buf_text(&shown.list[i].document));
    }
    json_close_object(&text);

    *settings = good && buf_ok(&text) ? json_parse(text.data, text.len, NULL) : NULL;
    if (!*settings)
        output_error("could not read the settings of /%s/%s", bucket, buf_text(&shown.why));
    settings_free(&shown);
    return *settings != NULL;
}

/* Reads SETTINGS_FILE, or NEXT_FILE if a replacement was interrupted. `text` stays empty if TARGET
 * has neither. */
static bool read_file(const char *path, struct buf *text)
{
    const struct rclone_run run = {.output = text};
    if (!offsite_target_read_matching(path, SETTINGS_FILE, FILE_BYTES_MAX, run))
        return false;
    if (text->len)
        return true;
    return offsite_target_read_matching(path, NEXT_FILE, FILE_BYTES_MAX, run);
}

static bool write_file(const struct offsite_target *target, const struct buf *text)
{
    if (!offsite_target_write(target->path.data, NEXT_FILE, text))
        return false;
    return offsite_target_commit(target, NEXT_FILE, SETTINGS_FILE);
}

bool offsite_load_settings(const char *path, struct json **saved)
{
    SCOPED_BUF text = BUF_INIT;
    if (!read_file(path, &text))
        return false;

    *saved = restore_parse_settings(buf_text(&text), text.len);
    if (*saved || !text.len)
        return true;
    output_error("cannot restore the buckets' settings, because " SETTINGS_FILE " in TARGET is "
                 "corrupt, or is from a later release. Choose an earlier state with --at, or "
                 "create the buckets and their policies yourself, and add --without-settings");
    return false;
}

/* Begins a line for the next item of the array. The first item follows only the "[". */
static void begin_bucket(struct buf *out)
{
    buf_adds(out, out->len > 1 ? ",\n" : "\n");
}

/* Appends the bucket's current settings to the array. It appends the `old` settings instead, if
 * there are any, if the bucket's cannot be read or its restore is unfinished. Returns false if they
 * could not be read. */
static bool add_current(struct buf *out, struct client *client, const char *bucket,
                        const struct json *old, enum saving saving)
{
    SCOPED_JSON *current = NULL;
    bool good = offsite_fetch_settings(client, bucket, &current);
    bool is_usable = good && !restore_policy_closes(string_member(current, "policy"));
    if (!is_usable && !old)
        return good;

    begin_bucket(out);
    if (!is_usable)
        json_add_value(out, old);
    else if (old && saving == SAVE_ADDITIONS)
        restore_add_with_new_protection(out, old, current);
    else
        json_add_value(out, current);
    return good;
}

/* Adds the saved buckets that the store lacks. */
static void add_absent(struct buf *out, const struct json *saved, const struct bucket_list *list)
{
    for (size_t i = 0; i < json_count(saved); i++) {
        const char *name = string_member(json_item(saved, i), "bucket");
        bool exists = false;
        for (size_t at = 0; at < list->count && !exists; at++)
            exists = !strcmp(list->items[at].name, name);
        if (exists)
            continue;

        begin_bucket(out);
        json_add_value(out, json_item(saved, i));
    }
}

bool offsite_save_settings(struct client *client, const struct offsite_target *target,
                           enum saving saving, struct json **known)
{
    json_free(*known);
    *known = NULL;

    SCOPED_BUF before = BUF_INIT, text = BUF_INIT, why = BUF_INIT;
    struct bucket_list list;
    if (!read_file(target->path.data, &before))
        return false;
    if (!buckets_summarize(client, NULL, &list, &why)) {
        output_error("could not list the buckets%s", buf_text(&why));
        buckets_free(&list);
        return false;
    }

    SCOPED_JSON *saved = restore_parse_settings(buf_text(&before), before.len);
    bool good = true;
    buf_addc(&text, '[');
    for (size_t i = 0; i < list.count; i++) {
        const char *name = list.items[i].name;
        const struct json *old = json_find(saved, "bucket", name);
        if (restore_is_bucket_name(name))
            good &= add_current(&text, client, name, old, saving);
    }
    if (saving != SAVE_ALL)
        add_absent(&text, saved, &list);
    buf_adds(&text, "\n]\n");
    buckets_free(&list);

    if (!buf_ok(&text)) {
        output_error("cannot save the buckets' settings: out of memory");
        return false;
    }
    if (!buf_equal(&text, &before) && !write_file(target, &text))
        return false;

    *known = restore_parse_settings(text.data, text.len);
    return good;
}

bool offsite_settings_are_current(struct client *client, const struct json *known,
                                  const char *bucket)
{
    const struct json *saved = json_find(known, "bucket", bucket);
    SCOPED_JSON *current = NULL;
    if (!saved || !offsite_fetch_settings(client, bucket, &current))
        return false;

    SCOPED_BUF saved_text = BUF_INIT, current_text = BUF_INIT;
    json_add_value(&saved_text, saved);
    json_add_value(&current_text, current);
    return buf_ok(&current_text) && buf_equal(&saved_text, &current_text);
}
