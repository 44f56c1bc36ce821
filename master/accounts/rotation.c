/* Replaces the secret keys for `larder key rotate-all`, and lists the secrets that it leaves
 * unchanged. */
#include "master/accounts/rotation.h"

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/accounts/accounts.h"
#include "master/config.h"
#include "master/context.h"
#include "master/webhooks/webhooks.h"

enum status accounts_rotate(const struct master *master, struct account_table *table,
                            const struct buf *body, struct buf *why)
{
    SCOPED_JSON *request = json_parse(buf_text(body), body->len, NULL);
    if (!json_is_map(json_member(request, ROTATION_SECRET_KEYS))) {
        buf_adds(why, "send a JSON object with '" ROTATION_SECRET_KEYS "'; see larder-protocol(7)");
        return ST_BAD_REQUEST;
    }

    struct account_table others = {};
    unsigned role = master->config->credentials_role;
    table->size_limit = 0; /* Merge the complete file, or its other lines would stay in force. */
    enum status st = accounts_merge_file(master, role == SOURCE_SEPARATE ? &others : table);

    /* Wait for an import, which would otherwise replace the new secret keys. */
    if (!st && role == SOURCE_IMPORT && table->changed) {
        buf_addf(why, "the store has not imported %s yet; make it identical on all machines",
                 master->config->credentials);
        st = ST_LAGGING;
    }

    if (!st)
        st = account_rotation_apply(request, table, &others, ACCOUNTS_TABLE_MAX, why);
    account_table_free(&others);
    return st;
}

void accounts_add_unchanged(const struct master *master, const struct account_table *table,
                            struct buf *out)
{
    const struct config *config = master->config;
    const struct account_entry *root = table->first;
    while (root && !account_line_is_root(root->line))
        root = root->next;
    if (root)
        json_put_text(out, UNCHANGED_ROOT_PASSWORD, "");

    if (config->credentials && config->credentials_role == SOURCE_IMPORT)
        json_put_text(out, UNCHANGED_CREDENTIALS, config->credentials);

    /* A target without a token counts too, because its URL may contain one. */
    SCOPED_BUF targets = {};
    webhooks_list_names(master->webhooks, ", ", &targets);
    if (targets.len)
        json_put_text(out, UNCHANGED_WEBHOOKS, targets.data);

    if (config->oidc.client_secret_file)
        json_put_text(out, UNCHANGED_CLIENT_SECRET, config->oidc.client_secret_file);
    if (config->tls.cert)
        json_put_text(out, UNCHANGED_TLS_KEY, config->tls.key ? config->tls.key : config->tls.cert);
}
