/* Compares two settings objects member by member. See old_settings.h. */
#include "tools/larder/recovery/old_settings.h"

#include <fcntl.h>

#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/text.h"

struct difference {
    const struct json *current;
    struct buf *why;
};

static struct json *read_old(const struct key *key, const struct scan_file *old)
{
    SCOPED_BUF name = {}, path = {}, text = {};
    if (name_path(&name, key, old->generation, old->naming, old->label))
        return NULL;
    buf_addf(&path, "%s%s", old->location, buf_text(&name));
    if (durable_read(AT_FDCWD, buf_text(&path), &text))
        return NULL;
    return json_parse(buf_text(&text), text.len, NULL);
}

/*
 * Adds the name of an old setting to `why` if the store lacks it or has another value. The mark of
 * a bucket that is being deleted is internal, and is ignored.
 */
static void compare_member(void *arg, const char *name, const struct json *value)
{
    struct difference *difference = arg;
    const char *text = json_text(value);
    if (!text || !strcmp(name, "deleting") ||
        !strcmp(text, string_member(difference->current, name)))
        return;

    buf_adds(difference->why,
             difference->why->len ? ", " : "the store has lost or changed the bucket's ");
    key_encode(difference->why, name, strlen(name));
}

/* Returns whether the store's access keys are the old ones, or were derived directly from them. The
 * access keys are encrypted, but begin with the number of the settings that they replaced. */
static bool inherits_accounts(const struct json *current, const struct json *former)
{
    const char *text = string_member(current, "accounts");
    uint64_t base;
    if (!strcmp(text, string_member(former, "accounts")))
        return true;
    return decimal_next(&text, &base) && base == json_unsigned(former, "number");
}

void old_settings_compare(struct stored_settings *settings, const struct scan_group *store,
                          const struct scan_file *old, struct buf *why)
{
    if (old->md5[0] && !strcmp(old->md5, store->record.md5))
        return;

    SCOPED_BUF text = {};
    enum status st = stored_settings_read(settings, &store->key, &store->record, &text);
    SCOPED_JSON *current = st ? NULL : json_parse(buf_text(&text), text.len, NULL);
    SCOPED_JSON *former = read_old(&store->key, old);

    if (!current)
        buf_adds(why, "the store's settings could not be read for a comparison");
    else if (!json_is_map(former))
        buf_adds(why, "the store has other settings, and this file is unreadable or in quarantine");
    else if (!json_member(former, "accounts"))
        json_each(former, compare_member, &(struct difference){current, why});
    else if (!inherits_accounts(current, former))
        buf_adds(why, "the store may lack some of these access keys, so check 'larder key list'");
}
