/*
 * Renews the token of a copy that runs on a machine of its store. Only the administrator's client
 * has the cluster secret, so the copy itself never signs with that.
 */
#include "tools/larder/offsite/renewal.h"

#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/protocol/offsite_copies.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/token_command.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output_observer.h"

/* Returns whether the listed access key is enabled, has not expired, and can only read. */
static bool is_usable_reader(const struct json *listed)
{
    SCOPED_ACCOUNT_TEXT account = {};
    if (account_text_parse_json(&account, listed))
        return false;

    const char *status = account.details[DETAIL_STATUS];
    bool is_disabled = status && !strcmp(status, STATUS_DISABLED);
    bool has_expired = account.expires_ms && account.expires_ms <= loop_wall_ms();
    return !is_disabled && !has_expired &&
           (account.permissions | RIGHT_CIPHERTEXT) == (RIGHT_READ | RIGHT_CIPHERTEXT);
}

static bool replace_secret_key(struct client *admin, struct offsite_token *token)
{
    SCOPED_ACCOUNT_TEXT wanted = {}, stored = {};
    SCOPED_BUF why = {};
    if (durable_new_identity(token->secret_key))
        return false;

    buf_adds(&wanted.secret, token->secret_key);
    const struct account_change change = {
        .action = ACCOUNT_UPDATE, .name = token->access_key, .wanted = &wanted, .generated = true};
    return accounts_apply(admin, &change, &(struct accounts_call){.retries = true}, &stored, &why);
}

/* Gives the access key a new secret key. It keeps its name, which a bucket's policy may exempt from
 * a Deny, and its limits. Whoever has removed or disabled it wants the copy to stop. */
static bool rotate_reader(struct client *admin, struct offsite_token *token)
{
    SCOPED_BUF why = {};
    SCOPED_JSON *list = accounts_call(admin, &(struct accounts_call){.retries = true}, &why);
    const struct json *listed =
        json_find(json_member(list, "accounts"), "access_key", token->access_key);
    if (!listed || !is_usable_reader(listed))
        return false;
    return replace_secret_key(admin, token);
}

/* Saves the store's present addresses and CA, and then a new secret key if that is needed too. */
static enum renewal renew(struct offsite_config *config)
{
    struct offsite_token *token = &config->token;
    SCOPED_CLIENT *admin = offsite_own_store_client(config);
    if (!admin || !offsite_config_save(config, token))
        return RENEWAL_FAILED;

    enum token_verdict verdict = offsite_try_token(token);
    if (verdict == TOKEN_ACCEPTED)
        return RENEWAL_KEY_KEPT;
    if (verdict != TOKEN_KEY_REFUSED || interrupt_seen())
        return RENEWAL_FAILED;

    /* A token lacks an access key if its store was open to everyone. */
    bool has_new_key =
        *token->access_key ? rotate_reader(admin, token) : token_command_add_reader(admin, token);
    if (!has_new_key || !offsite_config_save(config, token))
        return RENEWAL_FAILED;
    return RENEWAL_KEY_CHANGED;
}

/* Loads the configuration under its lock, because another process may have just changed it. */
static enum renewal renew_under_lock(void)
{
    struct offsite_config config = {};
    enum renewal result = RENEWAL_FAILED;

    int lock = offsite_config_lock();
    if (offsite_config_load(&config) && config.origin == OFFSITE_SET_UP && !interrupt_seen())
        result = renew(&config);
    offsite_config_unlock(lock);

    offsite_config_free(&config);
    return result;
}

enum renewal offsite_renew_token(void)
{
    struct offsite_config config = {};
    enum renewal result = RENEWAL_FAILED;

    output_mute_errors(true);
    if (offsite_config_load(&config) && config.origin == OFFSITE_SET_UP && !interrupt_seen()) {
        bool token_works = offsite_try_token(&config.token) == TOKEN_ACCEPTED;
        result = token_works ? RENEWAL_KEY_KEPT : renew_under_lock();
    }
    output_mute_errors(false);

    offsite_config_free(&config);
    return result;
}

void offsite_advise_new_tokens(struct buf *out, const struct offsite_copies *copies)
{
    SCOPED_BUF own = {}, names = {};
    offsite_config_read_name(&own);
    for (size_t i = 0; i < copies->count; i++)
        if (strcmp(copies->list[i].name, buf_text(&own)) != 0)
            buf_addf(&names, "%s%s", names.len ? ", " : "", copies->list[i].name);

    if (names.len)
        buf_addf(
            out,
            "\nThese offsite copies are locked out, unless they run on a machine of the store: "
            "%s.\nRepeat their 'larder offsite setup' with a new 'larder offsite token'.\n",
            buf_text(&names));
}
