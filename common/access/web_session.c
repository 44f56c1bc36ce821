/* Implements web_session.h. */
#include "common/access/web_session.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/account_table.h"
#include "common/access/account_text.h"
#include "common/access/credentials.h"
#include "common/access/oidc_options.h"
#include "common/access/secret.h"
#include "common/base/durable.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

/* No access key contains a colon, so a web identity cannot be mistaken for one. */
#define PRINCIPAL_PREFIX "oidc:"

enum { PRINCIPAL_MAX = 255, NAME_SHOWN = 64 }; /* An ACL cannot have a longer owner. */

static const char *const kinds[] = {
    [WEB_S3] = "s3", [WEB_CONSOLE] = "console", [WEB_ADMIN] = "admin"};
static const struct oidc_options *options;

void web_session_setup(const struct oidc_options *given)
{
    options = given;
}

const char *web_session_policy_name(const char *name, char alias[POLICY_ALIAS_SIZE])
{
    if (!account_text_check_name(name))
        return name;
    (void)snprintf(alias, POLICY_ALIAS_SIZE, "policy-%016" PRIx64,
                   account_line_digest(name, ACCOUNT_LINE));
    return alias;
}

bool web_session_may_claim(const char *policy)
{
    return !account_text_check_name(policy) &&
           (options_list_has(&options->policies, policy) ||
            options_list_has(&options->policies, OIDC_ANY_POLICY));
}

bool web_session_grants_to_subject(const char *policy)
{
    for (size_t i = 0; options && i < options->subjects.count; i++)
        if (!strcmp(strrchr(options->subjects.items[i], '=') + 1, policy))
            return true;
    return false;
}

bool web_session_relies_on(const struct account_table *table, const char *entry)
{
    const char *policy = policy_entry_name(entry);
    if (!options || !policy || !builtin_policy(policy) || !account_table_line(table, entry))
        return false;
    return web_session_grants_to_subject(policy) || web_session_may_claim(policy);
}

/* The result is safe in a log. A '/' is encoded, so that ${aws:username} names a single folder. */
static void add_encoded(struct buf *out, const char *text, size_t max)
{
    for (size_t i = 0; i < max && text[i]; i++)
        if (text[i] == '/')
            buf_adds(out, "%2F");
        else if (strchr(":@|+=", text[i]))
            buf_addc(out, text[i]);
        else
            key_encode(out, text + i, 1);
}

void web_session_describe(struct buf *out, const struct web_description *description)
{
    buf_addf(out, "%s ", kinds[description->kind]);
    add_encoded(out, description->subject, SIZE_MAX);
    buf_addc(out, ' ');
    add_encoded(out, description->name, NAME_SHOWN);
    if (description->claims)
        buf_addf(out, "?%s", description->claims);
    buf_addf(out, " %s ", description->policies);
    add_encoded(out, description->audience, SIZE_MAX);
}

/* --- Building the account --- */

/* A principal that would be too long ends with '#' and a digest of the subject instead. */
static void add_principal(struct buf *out, const char *subject)
{
    unsigned char digest[SHA256_SIZE] = {0};
    char hex[SHA256_HEX + 1];
    buf_adds(out, PRINCIPAL_PREFIX);
    add_encoded(out, subject, SIZE_MAX);
    if (out->len <= PRINCIPAL_MAX)
        return;
    out->failed |= !crypto_digest(CRYPTO_SHA256, subject, strlen(subject), digest);
    crypto_hex(digest, hex);
    buf_truncate(out, PRINCIPAL_MAX - SHA256_HEX - 1);
    buf_addf(out, "#%s", hex);
}

const char *web_session_missing_policy(struct credentials *credentials, const char *subject)
{
    for (size_t i = 0; i < options->subjects.count; i++) {
        const char *name = oidc_options_policy_for(options->subjects.items[i], subject);
        if (name && !credentials_have_policy(credentials, name))
            return name;
    }
    return NULL;
}

static void add_policy(struct buf *list, const char *name)
{
    if (name && !policy_list_has(buf_text(list), name))
        buf_addf(list, "%s%s", list->len ? "," : "", name);
}

static void add_policies(struct buf *list, const char *subject, char *claimed)
{
    for (size_t i = 0; claimed && i < POLICIES_ATTACHED_MAX; i++) {
        const char *name = strsep(&claimed, ",");
        add_policy(list, web_session_may_claim(name) ? name : NULL);
    }
    list->failed |= claimed != NULL;
    for (size_t i = 0; i < options->subjects.count; i++)
        add_policy(list, oidc_options_policy_for(options->subjects.items[i], subject));
}

/* The salt depends on the cluster secret, and on the options that give a description its meaning.
 */
static bool make_salt(char salt[SHA256_HEX + 1], bool is_admin)
{
    unsigned char key[SECRET_DERIVED_SIZE], mac[SHA256_SIZE];
    SCOPED_BUF text = BUF_INIT;
    buf_add(&text, options->issuer, oidc_issuer_length(options->issuer));
    buf_addf(&text, "\n%s\n%s", oidc_options_claim(options), is_admin ? options->admin : "");
    bool ok = buf_ok(&text) && secret_derive("web sessions", key) &&
              crypto_hmac(CRYPTO_SHA256, key, sizeof key, text.data, text.len, mac);
    if (ok)
        crypto_hex(mac, salt);
    return ok;
}

static bool is_accepted(const char *audience)
{
    return (options->client_id && !strcmp(audience, options->client_id)) ||
           options_list_has(&options->audiences, audience);
}

struct account *web_session_open(struct credentials *credentials, const char *description)
{
    char salt[SHA256_HEX + 1];
    SCOPED_BUF words = BUF_INIT, principal = BUF_INIT, label = BUF_INIT, policies = BUF_INIT;
    buf_adds(&words, description);
    char *audience = buf_ok(&words) ? words.data : NULL;
    const char *kind = strsep(&audience, " ");
    char *subject = strsep(&audience, " "), *claims = strsep(&audience, " "),
         *name = strsep(&claims, "?"), *claimed = strsep(&audience, " ");
    if (!options || !kind || !audience || !subject || !name || !*subject ||
        !key_decode_in_place(subject) || !key_decode_in_place(name) ||
        !key_decode_in_place(audience) || !is_accepted(audience))
        return NULL;
    bool is_admin = options->admin && !strcmp(kind, kinds[WEB_ADMIN]);
    bool is_console = is_admin || !strcmp(kind, kinds[WEB_CONSOLE]);
    if (!is_console && strcmp(kind, kinds[WEB_S3]) != 0)
        return NULL;
    add_principal(&principal, subject);
    buf_addf(&label, "%s%s", buf_text(&principal), *name ? "/" : "");
    add_encoded(&label, name, NAME_SHOWN);
    if (!web_session_missing_policy(credentials, subject))
        add_policies(&policies, subject, claimed);
    if (!buf_ok(&principal) || !buf_ok(&label) || !buf_ok(&policies) || !make_salt(salt, is_admin))
        return NULL;
    return credentials_new_identity(
        credentials, &(struct web_identity){.principal = principal.data,
                                            .label = label.data,
                                            .claims = claims,
                                            .policies = is_admin ? NULL : buf_text(&policies),
                                            .secret_entry = WEB_SECRET_ENTRY,
                                            .salt = salt,
                                            .is_console = is_console});
}

/* --- The sign-in secret --- */

bool web_session_has_secret(struct credentials *credentials)
{
    return credentials_have_policy(credentials, policy_entry_name(WEB_SECRET_ENTRY));
}

bool web_session_replace_secret(struct account_table *table)
{
    char random[IDENTITY_SIZE + 1];
    SCOPED_ACCOUNT_TEXT entry = {0};
    SCOPED_BUF line = BUF_INIT;
    if (durable_new_identity(random))
        return false;
    buf_adds(&entry.secret, random);
    account_text_set(&entry, DETAIL_DOCUMENT, POLICY_DENY_ALL);
    account_text_compose(&line, WEB_SECRET_ENTRY, &entry, &entry);
    if (buf_ok(&line))
        account_table_set(table, WEB_SECRET_ENTRY, line.data);
    return buf_ok(&line);
}
