/* Describes a web identity for its session token, and builds its account from that description. */
#include "common/access/web_session.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_table.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/oidc_options.h"
#include "common/access/secret.h"
#include "common/base/files/durable.h"
#include "common/base/hashes/crypto.h"
#include "common/format/objects/key.h"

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
    for (const struct oidc_options *issuer = options; issuer; issuer = issuer->next) {
        if (options_list_has(&issuer->role_policies, policy))
            return true;
        for (size_t i = 0; i < issuer->subjects.count; i++)
            if (!strcmp(strrchr(issuer->subjects.items[i], '=') + 1, policy))
                return true;
    }
    return false;
}

bool web_session_relies_on(const struct account_table *table, const char *entry)
{
    const char *policy = policy_entry_name(entry);
    if (!options || !policy_entry_has_builtin_name(entry) || !account_table_line(table, entry))
        return false;
    return web_session_grants_to_subject(policy) || web_session_may_claim(policy);
}

/* Appends at most `max` bytes of the text, percent-encoded so that the result is safe in a log. A
 * '/' is encoded too, so that ${aws:username} names a single folder. */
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
    const char *id = description->issuer_id ? description->issuer_id : "";
    buf_addf(out, "%s%s%s ", kinds[description->kind], *id ? "@" : "", id);
    add_encoded(out, description->subject, SIZE_MAX);
    buf_addc(out, ' ');
    add_encoded(out, description->name, NAME_SHOWN);
    if (description->claims)
        buf_addf(out, "?%s", description->claims);
    buf_addf(out, " %s ", description->policies);
    add_encoded(out, description->audience, SIZE_MAX);
}

/* --- Building the account --- */

static bool has_main_url(const struct oidc_options *issuer)
{
    return issuer == options || oidc_is_same_issuer(issuer->issuer, options->issuer);
}

/* Appends "@ISSUER", which has neither a colon nor a slash. */
static void add_issuer(struct buf *out, const char *url)
{
    size_t skipped = oidc_is_https_url(url) ? strlen("https://") : 0;
    buf_addc(out, '@');
    for (size_t i = skipped, len = oidc_issuer_length(url); i < len; i++)
        if (strchr(":/", url[i]))
            buf_addf(out, "%%%02X", (unsigned)url[i]);
        else
            key_encode(out, url + i, 1);
}

/* A principal is "oidc:SUBJECT", or "oidc@ISSUER:SUBJECT" for another than the main issuer. One
 * that would be too long ends with '#' and a digest instead. No access key contains ':' or '#', so
 * a web identity cannot be mistaken for one. Returns false if OpenSSL fails. */
static bool add_principal(struct buf *out, const struct oidc_options *issuer, const char *subject)
{
    unsigned char digest[SHA256_SIZE];
    char hex[SHA256_HEX + 1];
    buf_adds(out, "oidc");
    if (!has_main_url(issuer))
        add_issuer(out, issuer->issuer);
    buf_addc(out, ':');
    add_encoded(out, subject, SIZE_MAX);
    if (out->len <= PRINCIPAL_MAX)
        return true;

    const char *unique = has_main_url(issuer) ? subject : out->data;
    if (!crypto_digest(CRYPTO_SHA256, unique, strlen(unique), digest))
        return false;
    crypto_hex(digest, hex);
    buf_truncate(out, PRINCIPAL_MAX - SHA256_HEX - 1);
    buf_addf(out, "#%s", hex);
    return true;
}

bool web_session_has_role(const struct oidc_options *issuer, const char *audience)
{
    return issuer->role_policies.count && !strcmp(audience, issuer->client_id);
}

const char *web_session_missing_policy(struct credentials *credentials,
                                       const struct oidc_options *issuer, const char *subject,
                                       const char *audience)
{
    for (size_t i = 0; i < issuer->subjects.count; i++) {
        const char *name = oidc_options_policy_for(issuer->subjects.items[i], subject);
        if (name && !credentials_have_policy(credentials, name))
            return name;
    }

    for (size_t i = 0; web_session_has_role(issuer, audience) && i < issuer->role_policies.count;
         i++)
        if (!credentials_have_policy(credentials, issuer->role_policies.items[i]))
            return issuer->role_policies.items[i];
    return NULL;
}

static void add_policy(struct buf *list, const char *name)
{
    if (name && !policy_list_has(buf_text(list), name))
        buf_addf(list, "%s%s", list->len ? "," : "", name);
}

/*
 * Lists the policies that the identity gets now: those in `claimed` that the options still allow,
 * and those of its subject and its role. Only the main issuer's claim counts. Returns false if too
 * many policies are claimed.
 */
static bool add_policies(struct buf *list, const struct oidc_options *issuer, const char *subject,
                         const char *audience, char *claimed)
{
    for (size_t i = 0; claimed && i < POLICIES_ATTACHED_MAX; i++) {
        const char *name = strsep(&claimed, ",");
        add_policy(list, issuer == options && web_session_may_claim(name) ? name : NULL);
    }
    if (claimed)
        return false;

    for (size_t i = 0; i < issuer->subjects.count; i++)
        add_policy(list, oidc_options_policy_for(issuer->subjects.items[i], subject));
    for (size_t i = 0; web_session_has_role(issuer, audience) && i < issuer->role_policies.count;
         i++)
        add_policy(list, issuer->role_policies.items[i]);
    return true;
}

/* The salt depends on the cluster secret, and on the options that give a description its
 * meaning. */
static bool make_salt(char salt[SHA256_HEX + 1], const struct oidc_options *issuer, bool is_admin)
{
    unsigned char key[SECRET_DERIVED_SIZE], mac[SHA256_SIZE];
    SCOPED_BUF text = {};
    buf_add(&text, issuer->issuer, oidc_issuer_length(issuer->issuer));
    buf_addf(&text, "\n%s\n%s", oidc_options_claim(issuer), is_admin ? issuer->admin : "");

    bool ok = secret_derive("web sessions", key) &&
              crypto_hmac(CRYPTO_SHA256, key, sizeof key, text.data, text.len, mac);
    if (ok)
        crypto_hex(mac, salt);
    return ok;
}

/*
 * Returns the options of the extra issuer `id`, or of the main issuer if `id` is NULL. Returns NULL
 * if there is no such issuer.
 */
static const struct oidc_options *find_issuer(const char *id)
{
    const struct oidc_options *issuer = options && id ? options->next : options;
    while (id && issuer && strcmp(issuer->id, id) != 0)
        issuer = issuer->next;
    return issuer;
}

static bool is_accepted(const struct oidc_options *issuer, const char *audience)
{
    return (issuer->client_id && !strcmp(audience, issuer->client_id)) ||
           options_list_has(&issuer->audiences, audience) ||
           options_list_has(&issuer->parties, audience);
}

struct account *web_session_open(struct credentials *credentials, const char *description)
{
    char salt[SHA256_HEX + 1];
    SCOPED_BUF words = {}, principal = {}, display_name = {}, policies = {};
    buf_adds(&words, description);

    /*
     * Split the description (web_session.h). `audience` points to the rest, and so ends at the last
     * word.
     */
    char *audience = words.data;
    char *id = strsep(&audience, " ");
    const char *kind = strsep(&id, "@");
    const struct oidc_options *issuer = find_issuer(id);
    char *subject = strsep(&audience, " ");
    char *claims = strsep(&audience, " ");
    char *name = strsep(&claims, "?");
    char *claimed = strsep(&audience, " ");
    if (!issuer || !kind || !audience || !subject || !name || !*subject)
        return NULL;

    if (!key_decode_in_place(subject) || !key_decode_in_place(name) ||
        !key_decode_in_place(audience))
        return NULL;
    if (!is_accepted(issuer, audience))
        return NULL;

    bool is_admin = issuer->admin && !strcmp(kind, kinds[WEB_ADMIN]);
    bool is_console = is_admin || (!id && !strcmp(kind, kinds[WEB_CONSOLE]));
    if (!is_console && strcmp(kind, kinds[WEB_S3]) != 0)
        return NULL;

    if (!add_principal(&principal, issuer, subject))
        return NULL;
    buf_addf(&display_name, "%s%s", buf_text(&principal), *name ? "/" : "");
    add_encoded(&display_name, name, NAME_SHOWN);

    bool lacks_policy = web_session_missing_policy(credentials, issuer, subject, audience);
    if (!lacks_policy && !add_policies(&policies, issuer, subject, audience, claimed))
        return NULL;

    if (!make_salt(salt, issuer, is_admin))
        return NULL;

    /* Another issuer's claims could pass for those of a person from the main issuer. */
    return credentials_new_identity(
        credentials, &(struct web_identity){.principal = principal.data,
                                            .display_name = display_name.data,
                                            .claims = has_main_url(issuer) ? claims : NULL,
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
    SCOPED_ACCOUNT_TEXT entry = {};
    SCOPED_BUF line = {};
    if (durable_new_identity(random))
        return false;

    buf_adds(&entry.secret, random);
    account_text_set(&entry, DETAIL_DOCUMENT, POLICY_DENY_ALL);
    account_text_compose(&line, WEB_SECRET_ENTRY, &entry, &entry);
    account_table_set(table, WEB_SECRET_ENTRY, line.data);
    return true;
}
