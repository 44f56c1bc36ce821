/*
 * Renews the token of a copy that runs on a machine of its store. Each step is a child process,
 * because a process can connect with only one CA and one identity. The process that copies thus
 * never has the cluster secret.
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
#include "tools/larder/terminal/output.h"

/* --- The steps, each of which gets the saved configuration --- */

static bool is_token_failing(struct offsite_config *config)
{
    return offsite_try_token(&config->token) != TOKEN_ACCEPTED;
}

static bool is_key_refused(struct offsite_config *config)
{
    return offsite_try_token(&config->token) == TOKEN_KEY_REFUSED;
}

/* Connects to the store on this machine, and puts its addresses and its CA into the token. Returns
 * NULL unless it is the token's store. */
static struct client *connect_to_own_store(struct offsite_config *config)
{
    char wanted[IDENTITY_SIZE + 1];
    memcpy(wanted, config->token.store, sizeof wanted);

    struct client *admin = offsite_local_admin_client(buf_text(&config->store_dir));
    if (admin && token_command_set_addresses(admin, &config->token) &&
        !strcmp(config->token.store, wanted))
        return admin;
    client_free(admin);
    return NULL;
}

static bool renew_addresses(struct offsite_config *config)
{
    SCOPED_CLIENT *admin = connect_to_own_store(config);
    if (!admin)
        return false;
    return offsite_config_save(config, &config->token);
}

/* Returns whether the listed access key is enabled, has not expired, and can only read. */
static bool is_usable_reader(const struct json *listed)
{
    SCOPED_ACCOUNT_TEXT account = {0};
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
    SCOPED_ACCOUNT_TEXT wanted = {0}, stored = {0};
    SCOPED_BUF why = BUF_INIT;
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
    SCOPED_BUF why = BUF_INIT;
    SCOPED_JSON *list = accounts_call(admin, &(struct accounts_call){.retries = true}, &why);
    const struct json *listed =
        json_find(json_member(list, "accounts"), "access_key", token->access_key);
    if (!listed || !is_usable_reader(listed))
        return false;
    return replace_secret_key(admin, token);
}

static bool renew_key(struct offsite_config *config)
{
    struct offsite_token *token = &config->token;
    SCOPED_CLIENT *admin = connect_to_own_store(config);
    if (!admin)
        return false;

    /* A token lacks an access key if its store was open to everyone. */
    bool is_renewed =
        *token->access_key ? rotate_reader(admin, token) : token_command_add_reader(admin, token);
    if (!is_renewed)
        return false;
    return offsite_config_save(config, token);
}

/* --- The renewal --- */

static void renew(void)
{
    if (!offsite_run_apart(renew_addresses) || !offsite_run_apart(is_key_refused))
        return;
    if (offsite_run_apart(renew_key))
        output_note("The store had refused the copy's access key, so larder has renewed it.");
}

void offsite_renew_token(void)
{
    if (!offsite_run_apart(is_token_failing))
        return;

    int lock = offsite_config_lock();
    renew();
    offsite_config_unlock(lock);
}

void offsite_advise_new_tokens(struct buf *out, const struct offsite_copies *copies)
{
    SCOPED_BUF own = BUF_INIT, names = BUF_INIT;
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
