/* Encodes, parses and frees the settings of one bucket. */
#include "master/buckets/value.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/buckets/versioning.h"

const struct bucket_settings *bucket_settings_hold(const struct bucket_settings *settings)
{
    if (settings->references)
        ((struct bucket_settings *)settings)->references++;
    return settings;
}

/*
 * CreateBucket stores the first four of these settings before the bucket's marker, so they do not
 * show that the bucket exists. The stored accounts and the key ring belong to no bucket.
 */
bool setting_keeps_bucket(enum setting setting)
{
    return setting != SETTING_VERSIONING && setting != SETTING_OBJECT_LOCK &&
           setting != SETTING_TAGS && setting != SETTING_OWNERSHIP && setting != SETTING_ACCOUNTS &&
           setting != SETTING_KEY_RING;
}

bool bucket_settings_keep_bucket(const struct bucket_settings *settings)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (settings->text[i] && setting_keeps_bucket(i))
            return true;
    return false;
}

void bucket_settings_release(const struct bucket_settings *settings)
{
    struct bucket_settings *owned = (struct bucket_settings *)settings;
    if (!owned || !owned->references)
        return;
    if (--owned->references)
        return;

    for (enum setting i = 0; i < SETTING_COUNT; i++) {
        if (owned->parsed[i] && setting_kind(i)->free)
            setting_kind(i)->free(owned->parsed[i]);
        free(owned->text[i]);
    }
    free(owned->copy);
    free(owned);
}

void settings_put_members(struct buf *out, uint64_t number, const char *const text[SETTING_COUNT])
{
    json_put_uint(out, "number", number);
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (text[i])
            json_put_text(out, setting_name(i), text[i]);
}

void settings_encode(struct buf *out, uint64_t number, const char *const text[SETTING_COUNT])
{
    json_begin(out);
    settings_put_members(out, number, text);
    json_close_object(out);
}

static uint64_t number_of(const struct json *json)
{
    int64_t number = json_int(json_member(json, "number"), 0);
    return number > 0 ? (uint64_t)number : 0;
}

uint64_t settings_number(const char *json, size_t len)
{
    SCOPED_JSON *value = json_parse(json, len, NULL);
    return number_of(value);
}

const char *settings_in_copy(const char *copy, uint64_t *generation)
{
    char *end;
    *generation = strtoull(copy, &end, 10);
    return end + (*end == ' ');
}

struct decoding {
    struct bucket_settings *settings;
    struct setting_error *error;
};

static bool decode_setting(struct decoding *decoding, const char *name, const char *text)
{
    struct bucket_settings *settings = decoding->settings;
    enum setting i = 0;
    while (i < SETTING_COUNT && strcmp(setting_name(i), name) != 0)
        i++;
    if (i == SETTING_COUNT || !text || !setting_kind(i))
        return setting_refuse(decoding->error, "NotImplemented",
                              "This master does not implement the setting '%.40s'", name);

    settings->text[i] = xstrdup(text);
    if (setting_kind(i)->parse(settings->bucket, text, strlen(text), &settings->parsed[i],
                               decoding->error))
        return true;

    if (settings->parsed[i] && setting_kind(i)->free)
        setting_kind(i)->free(settings->parsed[i]);
    settings->parsed[i] = NULL;
    return false;
}

static void decode_member(void *arg, const char *name, const struct json *value)
{
    struct decoding *decoding = arg;
    if (strcmp(name, "number") == 0)
        return;
    if (!decode_setting(decoding, name, json_text(value)))
        decoding->settings->unknown = true;
}

struct bucket_settings *settings_decode(const char *bucket, const char *json, size_t len,
                                        struct setting_error *error)
{
    struct bucket_settings *settings = xcalloc(1, sizeof *settings);

    struct decoding decoding = {.settings = settings, .error = error};
    SCOPED_JSON *value = json_parse(json, len, NULL);
    settings->references = 1;
    (void)snprintf(settings->bucket, sizeof settings->bucket, "%s", bucket);

    settings->number = number_of(value);
    if (settings->number) {
        json_each(value, decode_member, &decoding);
    } else {
        (void)setting_refuse(error, "InternalError", "The settings are corrupt");
        settings->unknown = true;
    }
    settings->versioning = versioning_of(settings->parsed[SETTING_VERSIONING]);

    return settings;
}
