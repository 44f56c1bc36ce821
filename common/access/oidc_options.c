/* Checks the options for OpenID Connect, compares the URLs of issuers, and reads the client
 * secret. */
#include "common/access/oidc_options.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/access/accounts/account_text.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/http/http_tls.h"

const char *oidc_options_claim(const struct oidc_options *options)
{
    return options->claim ? options->claim : "groups";
}

/* Returns the next character of a subject in an item, and advances `*at`. Only the characters of
 * OIDC_ESCAPED are decoded, because subjects contain other percent signs. */
static char next_character(const char **at)
{
    unsigned char byte = 0;
    bool is_escape = **at == '%' && strnlen(*at, 3) == 3 && hex_decode(&byte, *at + 1, 1) && byte &&
                     strchr(OIDC_ESCAPED, byte);
    *at += is_escape ? 3 : 1;
    return (char)(is_escape ? byte : (*at)[-1]);
}

const char *oidc_options_policy_for(const char *item, const char *subject)
{
    const char *end = strrchr(item, '=');
    while (end && item < end && *subject)
        if (*subject++ != next_character(&item))
            return NULL;
    return item == end && !*subject ? end + 1 : NULL;
}

/* --- URLs --- */

static bool has_scheme(const char *url, const char *scheme)
{
    return !strncasecmp(url, scheme, strlen(scheme));
}

static const char *after_scheme(const char *url)
{
    return url + strcspn(url, ":") + strlen("://");
}

bool oidc_is_url(const char *text)
{
    size_t len = 0;
    while (text[len] > ' ' && text[len] <= '~' && !strchr("\"<>\\#", text[len]))
        len++;
    if (text[len] || len >= OIDC_URL_SIZE ||
        !(has_scheme(text, "https://") || has_scheme(text, "http://")))
        return false;

    const char *host = after_scheme(text);
    return strcspn(host, "/?:") && !memchr(host, '@', strcspn(host, "/?"));
}

const char *oidc_url_path(const char *url)
{
    return strchrnul(after_scheme(url), '/');
}

bool oidc_is_https_url(const char *text)
{
    return oidc_is_url(text) && has_scheme(text, "https://");
}

static bool is_http_on_loopback(const char *url)
{
    struct address address;
    return has_scheme(url, "http://") &&
           !address_parse(&address, url, strlen(url),
                          ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS) &&
           address_is_loopback(address.host);
}

bool oidc_options_allow_url(const struct oidc_options *options, const char *url)
{
    return oidc_is_url(url) && (has_scheme(url, "https://") || options->insecure_http ||
                                (is_http_on_loopback(options->issuer) && is_http_on_loopback(url)));
}

/* With --oidc-other-address, the same path on any host is enough. Keycloak names itself by the host
 * that each client has called, and its path tells realms apart. */
bool oidc_options_name_issuer(const struct oidc_options *options, const char *announced,
                              const char *iss)
{
    if (!strcmp(iss, announced))
        return true;
    if (!options->other_address || !oidc_is_url(iss))
        return false;

    const char *path = oidc_url_path(announced);
    return strlen(path) > 1 && !strcmp(path, oidc_url_path(iss));
}

size_t oidc_issuer_length(const char *url)
{
    size_t len = strlen(url);
    return len - (len && url[len - 1] == '/');
}

bool oidc_is_same_issuer(const char *a, const char *b)
{
    size_t len = oidc_issuer_length(a);
    return len == oidc_issuer_length(b) && !strncmp(a, b, len);
}

void oidc_normalize_issuer(char *url)
{
    const char *discovery = strstr(after_scheme(url), OIDC_DISCOVERY);
    if (discovery)
        url[discovery - url] = 0;
    for (; *url != ':'; url++)
        *url = (char)tolower((unsigned char)*url);
}

/* --- Checks --- */

/* Removes the white space around a text option. If nothing is left, the option becomes NULL. */
static void trim(char **option)
{
    const char *text = *option ? text_trim(*option) : "";
    if (*text) {
        memmove(*option, text, strlen(text) + 1);
    } else {
        free(*option);
        *option = NULL;
    }
}

static bool check_urls(const struct oidc_options *options, struct buf *why)
{
    const char *url = options->issuer, *redirect = options->redirect_uri;
    if (!oidc_is_url(url) || strchr(url, '?')) {
        buf_addf(why,
                 "--oidc-issuer: '%s' is not an https:// URL without a user name or a query. Give "
                 "the URL that the tokens have in their 'iss' claim",
                 options_redact(url));
        return false;
    }
    if (!oidc_options_allow_url(options, url)) {
        buf_adds(why, "--oidc-issuer: " OIDC_HTTP_RISK
                      ". Use https://, or accept that risk with --oidc-insecure-http");
        return false;
    }

    if (redirect && !oidc_is_url(redirect) && strcmp(redirect, OIDC_CALLBACK) != 0 &&
        strcmp(redirect, OIDC_MINIO_CALLBACK) != 0) {
        buf_addf(why,
                 "--oidc-redirect-uri: '%s' is neither a URL, nor " OIDC_CALLBACK
                 " or " OIDC_MINIO_CALLBACK ". Give the URI that is registered with the issuer",
                 options_redact(redirect));
        return false;
    }
    return true;
}

/* Checks the options that name policies. A subject cannot have a plain '=', because the list's
 * commas would then split a name such as "CN=a,OU=b" into two valid items. */
static bool check_grants(const struct oidc_options *options, struct buf *why)
{
    for (size_t i = 0; i < options->policies.count; i++) {
        const char *name = options->policies.items[i], *fault = account_text_check_name(name);
        if (!fault && strchr(name, '*') && strcmp(name, OIDC_ANY_POLICY) != 0)
            fault = "'*' works only alone, and not as a part of a name";
        if (fault && strcmp(name, OIDC_GROUP_PATHS) != 0) {
            buf_addf(why,
                     "--oidc-policies: '%s' cannot be a policy: %s. The claim must have the exact "
                     "name of a policy",
                     name, fault);
            return false;
        }
    }

    for (size_t i = 0; i < options->role_policies.count; i++) {
        const char *name = options->role_policies.items[i], *fault = account_text_check_name(name);
        if (fault) {
            buf_addf(why, "--oidc-role-policies: '%s' cannot be a policy: %s", name, fault);
            return false;
        }
    }

    for (size_t i = 0; i < options->subjects.count; i++) {
        const char *item = options->subjects.items[i], *end = item + strcspn(item, OIDC_ESCAPED);
        if (*end != '=' || end == item || strchr(end + 1, '=') || !end[1]) {
            buf_addf(why,
                     "--oidc-subject: '%s' is not SUBJECT=POLICY. For several policies, repeat the "
                     "subject. A subject must be exact, without wildcards; in it, write ',' as "
                     "%%2C, '=' as %%3D and '*' as %%2A",
                     item);
            return false;
        }

        const char *fault = account_text_check_name(end + 1);
        if (fault) {
            buf_addf(why,
                     "--oidc-subject: '%s' cannot be a policy: %s. Give the name that 'larder key "
                     "policy list' shows",
                     end + 1, fault);
            return false;
        }
    }
    return true;
}

/* The other options may remain without an issuer, so that one edit turns single sign-on off. */
bool oidc_options_check(struct oidc_options *options, struct buf *why)
{
    char **texts[] = {&options->issuer,      &options->client_id, &options->client_secret_file,
                      &options->ca,          &options->claim,     &options->admin,
                      &options->redirect_uri};
    for (size_t i = 0; i < countof(texts); i++)
        trim(texts[i]);
    if (!options->issuer)
        return true;

    if (!check_urls(options, why) || !check_grants(options, why))
        return false;
    oidc_normalize_issuer(options->issuer);

    if (!options->client_id && !options->audiences.count && !options->parties.count)
        buf_adds(why, "--oidc-issuer needs --oidc-client-id for the console, or --oidc-audience "
                      "or --oidc-party for workloads");
    else if (!options->client_id &&
             (options->client_secret_file || options->admin || options->role_policies.count))
        buf_adds(why, "--oidc-client-secret-file, --oidc-admin and --oidc-role-policies need "
                      "--oidc-client-id");
    else if (!options->policies.count && !options->subjects.count && !options->admin &&
             !options->role_policies.count)
        buf_adds(why, "--oidc-issuer needs --oidc-policies, --oidc-subject or --oidc-admin, "
                      "because nobody could sign in otherwise");
    else
        return true;
    return false;
}

/* --- Files --- */

bool oidc_options_read_secret(const struct oidc_options *options, struct buf *secret,
                              struct buf *why)
{
    const char *path = options->client_secret_file;
    SCOPED_BUF content = {}, text = {};
    if (!path)
        return true;

    enum status st = durable_read_limited(AT_FDCWD, path, OIDC_CLIENT_SECRET_MAX, &content);
    int error = errno;
    /* A path that does not exist is not shown, because it may be the secret itself. */
    if (st && access(path, F_OK) && errno != EACCES) {
        buf_adds(why, "--oidc-client-secret-file: there is no such file. Give the path of a file "
                      "that contains the client secret");
        return false;
    }
    if (st && st != ST_CORRUPT) {
        buf_addf(why, "--oidc-client-secret-file: cannot read %s: %s",
                 file_advice_secret_name(path), file_advice_unreadable(path, error));
        return false;
    }

    const char *line = "";
    bool is_decoded = !st && text_decode(&text, buf_text(&content), content.len);
    if (is_decoded && text.len)
        line = text_trim(text.data);
    if (!*line || strpbrk(line, "\r\n")) {
        buf_addf(why,
                 "--oidc-client-secret-file: %s must contain only the client secret, on one line "
                 "of at most 4 KiB",
                 path);
        return false;
    }

    buf_adds(secret, line);
    return true;
}

bool oidc_options_check_files(const struct oidc_options *options, struct buf *why)
{
    char fault[HTTP_TLS_WHY_SIZE];
    SCOPED_BUF secret = {};
    if (!options->issuer)
        return true;

    for (const struct oidc_options *each = options; each; each = each->next) {
        if (!each->ca)
            continue;

        const char *option = each == options ? "--oidc-ca" : "--oidc-extra-issuer";
        if (!http_tls_check_files(&(struct http_tls_files){.ca = each->ca}, "", option, fault)) {
            buf_adds(why, fault);
            return false;
        }
    }

    return oidc_options_read_secret(options, &secret, why);
}
