/* Fetches the backup of the store's settings and access keys for a night, and describes it. */
#include "tools/larder/offsite/saved_store.h"

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

#define EXPORT_INSTEAD "Until then, save the access keys with 'larder key export'."

struct json *saved_store_fetch(struct client *client)
{
    enum status st;
    struct json *store = client_get_json(client, ROUTE_STORE_BACKUP, &st);
    for (unsigned tries = 0; !store && client_should_retry(client, st, &tries);)
        store = client_get_json(client, ROUTE_STORE_BACKUP, &st);

    if (!store) {
        client_explain(client, st, "fetch the store's settings and access keys", NULL);
        return NULL;
    }

    if (store_backup_read(store).keys != BACKUP_KEYS_UNKNOWN)
        return store;
    output_error("could not fetch the store's settings and access keys: %s sent an invalid "
                 "response",
                 client_responder(client));
    json_free(store);
    return NULL;
}

void saved_store_describe(struct buf *out, const struct json *store)
{
    switch (store_backup_read(store).keys) {
    case BACKUP_KEYS_ENCRYPTED:
        buf_adds(out, "The copy has the access keys, encrypted with the root password. Record that "
                      "password outside the store's machines, because a restore needs it.");
        break;
    case BACKUP_KEYS_NO_PASSWORD:
        buf_addf(out,
                 "The copy has no access keys, because the store has no root password to encrypt "
                 "them with. If the store has access keys, give it a root password of at least %d "
                 "characters; see larder-security(7). " EXPORT_INSTEAD,
                 BACKUP_PASSWORD_MIN);
        break;
    case BACKUP_KEYS_SHORT_PASSWORD:
        buf_addf(out,
                 "The copy has no access keys, because the root password has fewer than %d "
                 "characters, and whoever has the copy could guess it. Choose a longer password; "
                 "see larder-security(7). " EXPORT_INSTEAD,
                 BACKUP_PASSWORD_MIN);
        break;
    case BACKUP_KEYS_UNKNOWN:
        buf_adds(out, "The copy has no access keys, because no night has saved them yet.");
        break;
    }
}
