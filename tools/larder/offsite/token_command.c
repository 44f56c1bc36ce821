/* Implements `larder offsite token`. Standard output gets only the token. */
#include "tools/larder/offsite/token_command.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/offsite_key.h"
#include "common/access/accounts/restore_key.h"
#include "common/access/secret.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define CERTIFICATE_BEGIN "-----BEGIN CERTIFICATE-----"
#define CERTIFICATE_END   "-----END CERTIFICATE-----"

enum { RESTORE_KEY_MS = 24 * 60 * 60 * 1000 };

/* Copies only the certificates, because a PEM file may also hold a TLS key. */
bool token_command_set_ca(struct offsite_token *token, const char *masters, const char *path)
{
    buf_clear(&token->ca);
    if (!path || !strcasestr(masters, "https://"))
        return true;

    SCOPED_BUF text = {};
    if (durable_read(AT_FDCWD, path, &text)) {
        output_file_error("cannot read the CA certificate", path, strerror(errno));
        return false;
    }

    const char *at = buf_text(&text);
    while ((at = strstr(at, CERTIFICATE_BEGIN))) {
        const char *end = strstr(at, CERTIFICATE_END);
        if (!end)
            break;
        buf_addf(&token->ca, "%.*s" CERTIFICATE_END "\n", (int)(end - at), at);
        at = end;
    }
    return true;
}

/* Appends the names of the policies or access keys in a list whose document depends on tags. */
static void add_tag_readers(void *arg, const char *, const struct json *list)
{
    struct buf *names = arg;
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *item = json_item(list, i);
        const char *name = json_text(json_member(item, "access_key"));
        if (restore_policy_reads_tags(string_member(item, "document")))
            buf_addf(names, "%s%s", names->len ? ", " : "",
                     name ? name : string_member(item, "policy"));
    }
}

/* Appends the names of the users' policies that depend on objects' tags, which only `admin` can
 * see. Prints an error and returns false on failure. */
static bool find_tag_readers(struct client *admin, struct buf *names)
{
    SCOPED_BUF why = {};
    SCOPED_JSON *lists = accounts_call(admin, &(struct accounts_call){.retries = true}, &why);
    if (!lists) {
        output_error("could not check the users' policies: %s", buf_text(&why));
        return false;
    }

    json_each(lists, add_tag_readers, names);
    return true;
}

/* Each token gets a new access key, so that it can be revoked without the others. */
static bool add_access_key(struct client *admin, const struct offsite_options *options,
                           struct offsite_token *token)
{
    SCOPED_ACCOUNT_TEXT wanted = {}, stored = {};
    if (options->restore) {
        if (!options->without_tags && !find_tag_readers(admin, &token->tag_readers))
            return false;
        wanted.permissions = RESTORE_KEY_PERMISSIONS;
        buf_adds(&wanted.prefixes, RESTORE_KEY_PREFIXES);
        wanted.expires_ms = loop_wall_ms() + RESTORE_KEY_MS;
    } else {
        wanted.permissions = RIGHT_READ | RIGHT_CIPHERTEXT;
        buf_adds(&wanted.prefixes, OFFSITE_KEY_PREFIXES);
    }

    char suffix[IDENTITY_SIZE + 1];
    if (durable_new_identity(suffix) || durable_new_identity(token->secret_key)) {
        output_error("cannot generate an access key: the kernel provides no random bytes");
        return false;
    }
    (void)snprintf(token->access_key, sizeof token->access_key, "%s-%.8s",
                   options->restore ? "restore" : "offsite", suffix);
    buf_adds(&wanted.secret, token->secret_key);

    SCOPED_BUF why = {};
    const struct account_change change = {
        .action = ACCOUNT_ADD, .name = token->access_key, .wanted = &wanted, .generated = true};
    if (accounts_apply(admin, &change, &(struct accounts_call){.retries = true}, &stored, &why))
        return true;
    output_error("cannot create the token's access key: %s", buf_text(&why));
    return false;
}

bool token_command_add_reader(struct client *admin, struct offsite_token *token)
{
    return add_access_key(admin, &(struct offsite_options){}, token);
}

void token_command_set_masters(struct offsite_token *token, struct client *client)
{
    buf_clear(&token->masters);
    for (const char *const *master = client_masters(client); *master; master++)
        buf_addf(&token->masters, "%s%s", token->masters.len ? "," : "", *master);
}

/* If the request fails, the store still refuses a bucket that needs encryption, only later. */
static bool has_plain_disks(struct client *admin)
{
    enum status st;
    struct account_report report;
    SCOPED_JSON *json = client_get_json(admin, ROUTE_ACCOUNT, &st);
    account_report_read(&report, json);
    wire_memory_free(&report.memory);
    return report.encryption == ENCRYPTION_IGNORED || report.encryption == ENCRYPTION_REFUSED;
}

static bool fill(struct offsite_token *token, const struct offsite_options *options)
{
    SCOPED_CLIENT *admin = offsite_admin_client();
    if (!admin || !offsite_fetch_store_id(admin, token->store))
        return false;

    const char *ca = getenv("LARDER_TLS_CA");
    token_command_set_masters(token, admin);
    if (!token_command_set_ca(token, buf_text(&token->masters), ca && *ca ? ca : local_config_ca()))
        return false;

    if (options->restore)
        token->has_plain_disks = has_plain_disks(admin);

    /* A store that has accepted an unsigned listing needs no access key. */
    if (!secret_is_set() && !access_key_is_set())
        return true;
    return add_access_key(admin, options, token);
}

int offsite_token_command(const struct offsite_options *options)
{
    struct offsite_token token = {.restores = options->restore};
    SCOPED_BUF text = {};
    if (fill(&token, options))
        offsite_token_format(&token, &text);
    offsite_token_free(&token);
    if (!text.len)
        return EXIT_FAILED;

    say("%s\n", text.data);
    return EXIT_OK;
}
