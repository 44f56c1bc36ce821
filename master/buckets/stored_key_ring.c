/* Checks changes of the stored key ring, and compares it with the keys of this process. */
#include "master/buckets/stored_key_ring.h"

#include <string.h>

#include "common/access/secret.h"
#include "common/base/text.h"
#include "common/format/format_marks.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/index/index.h"

static bool parse(const char *bucket, const char *, size_t len, void **,
                  struct setting_error *error)
{
    if (strcmp(bucket, ACCOUNTS_BUCKET) == 0 && len <= KEY_RING_WRAPPED_MAX)
        return true;
    return setting_refuse(error, "InvalidArgument", "This is not the store's key ring");
}

static const char *text_of(const struct bucket_settings *settings)
{
    return settings && settings->text[SETTING_KEY_RING] ? settings->text[SETTING_KEY_RING] : "";
}

static bool check(const struct bucket_settings *before, const struct bucket_settings *after,
                  struct setting_error *error)
{
    if (key_ring_includes(text_of(after), text_of(before)))
        return true;
    return setting_refuse(error, ACCOUNTS_CONFLICT, "The key ring has changed meanwhile");
}

const struct setting_kind stored_key_ring_kind = {.parse = parse, .check = check};

const char *stored_key_ring_text(const struct master *master)
{
    return text_of(buckets_find(master->buckets, ACCOUNTS_BUCKET, strlen(ACCOUNTS_BUCKET)));
}

bool stored_key_ring_exists(const struct master *master)
{
    return index_format_marks(master->index) & FORMAT_STORE_KEY || *stored_key_ring_text(master);
}

bool stored_key_ring_has(const struct master *master, const struct client_key *key)
{
    char id[STORE_KEY_ID_TEXT];
    hex_encode(id, key->id, sizeof key->id);
    return strstr(stored_key_ring_text(master), id) != NULL;
}

bool stored_key_ring_is_outdated(const struct master *master)
{
    const char *stored = stored_key_ring_text(master);
    return stored_key_ring_exists(master) &&
           key_ring_needs_saving(key_ring_of_process(), stored, secret_of_process());
}
