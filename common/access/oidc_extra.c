/* Parses and checks the items of --oidc-extra-issuer, and links their options into a list. */
#include "common/access/oidc_extra.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"

#define WORDS "audience|party|subject|ca|client-id|role-policies|insecure-http|other-address"

static bool fail(struct buf *why, const char *text)
{
    buf_adds(why, text);
    return false;
}

/* Copies a word without its double quotes, and advances `*at` to the next word. */
static bool next_word(const char **at, struct buf *word, struct buf *why)
{
    bool is_quoted = false;
    buf_clear(word);
    for (; **at && (is_quoted || !strchr(" \t", **at)); ++*at)
        if (**at == '"')
            is_quoted = !is_quoted;
        else
            buf_addc(word, **at);
    *at += strspn(*at, " \t");

    if (is_quoted)
        return fail(why, "a double quote is not closed");
    return true;
}

static void set(const struct option_spec *option, const char *value)
{
    if (option->kind == OPTION_LIST) {
        options_list_add(option->target, value);
    } else if (option->kind == OPTION_FLAG) {
        *(bool *)option->target = true;
    } else {
        char **text = option->target;
        free(*text);
        *text = xstrdup(value);
    }
}

/*
 * Applies a word such as "audience=A" to the option of the same name, here --oidc-audience. A flag
 * must not have a value, and every other option must have one.
 */
static bool apply_word(struct oidc_options *extra, const char *word, struct buf *why)
{
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(*extra)};
    size_t len = strcspn(word, "=");
    const char *value = word + len + (word[len] != 0);

    bool is_known = text_choice(WORDS, word, len) >= 0;
    for (size_t i = 0; is_known && i < countof(specs); i++) {
        bool has_name = text_choice(specs[i].name + strlen("oidc-"), word, len) >= 0;
        bool is_flag = specs[i].kind == OPTION_FLAG;
        if (!has_name || is_flag != !*value)
            continue;

        set(&specs[i], value);
        return true;
    }

    buf_addf(why,
             "'%.*s' is not one of audience=AUDIENCE, party=CLIENT, subject=SUBJECT=POLICY, "
             "ca=FILE, client-id=ID, role-policies=POLICY, insecure-http and other-address",
             (int)len, word);
    return false;
}

static bool read_item(struct oidc_options *extra, const char *item, struct buf *why)
{
    SCOPED_BUF word = {};
    if (!next_word(&item, &word, why))
        return false;
    if (!oidc_is_url(buf_text(&word)) || strchr(word.data, '?'))
        return fail(why, "this is not an issuer's URL. A comma starts the next issuer, so separate "
                         "the words with spaces, and repeat a word to give several values");

    if (!extra->issuer)
        extra->issuer = xstrdup(word.data);
    oidc_normalize_issuer(extra->issuer);

    while (*item)
        if (!next_word(&item, &word, why) || !apply_word(extra, buf_text(&word), why))
            return false;
    return true;
}

/* Derives the issuer's `id` from its URL and its client ID. */
static bool set_id(struct oidc_options *extra, struct buf *why)
{
    unsigned char digest[SHA256_SIZE];
    char hex[SHA256_HEX + 1];
    SCOPED_BUF text = {};
    buf_addf(&text, "%.*s\n%s", (int)oidc_issuer_length(extra->issuer), extra->issuer,
             extra->client_id ? extra->client_id : "");
    if (!crypto_digest(CRYPTO_SHA256, text.data, text.len, digest))
        return fail(why, "OpenSSL cannot compute SHA-256");

    crypto_hex(digest, hex);
    memcpy(extra->id, hex, sizeof extra->id - 1);
    return true;
}

static bool add_item(struct oidc_options *options, const char *item, struct buf *why)
{
    struct oidc_options *last = options;
    size_t count = 0;
    for (; last->next; last = last->next)
        count++;

    struct oidc_options *added = xcalloc(1, sizeof *added);
    last->next = added;
    if (!read_item(added, item, why) || !set_id(added, why))
        return false;

    /*
     * An item with the URL and client ID of an earlier one adds to that one. The new element is
     * freed, and the item is read again into the earlier element.
     */
    for (struct oidc_options *same = options->next; same != added; same = same->next)
        if (!strcmp(same->id, added->id)) {
            oidc_extra_free(last);
            return read_item(same, item, why);
        }

    if (count >= OIDC_EXTRA_MAX)
        return fail(why, "a store can have at most 8 extra issuers");
    return true;
}

static bool check(struct oidc_options *extra, struct buf *why)
{
    if (!oidc_options_allow_url(extra, extra->issuer))
        return fail(why, OIDC_HTTP_RISK ". Use https://, or add the word insecure-http");
    if (!extra->client_id && !extra->audiences.count && !extra->parties.count)
        return fail(why, "no token would be accepted. Add audience=AUDIENCE");
    if (!extra->subjects.count && !extra->role_policies.count)
        return fail(why, "no token would get a policy. Add subject=SUBJECT=POLICY");
    if (!extra->client_id && extra->role_policies.count)
        return fail(why, "role-policies needs client-id=ID");
    return oidc_options_check(extra, why);
}

bool oidc_extra_parse(struct oidc_options *options, struct buf *why)
{
    SCOPED_BUF cause = {}, url = {};
    const char *invalid = NULL;
    for (size_t i = 0; options->issuer && !invalid && i < options->extra_issuers.count; i++)
        if (!add_item(options, options->extra_issuers.items[i], &cause))
            invalid = options->extra_issuers.items[i];

    for (struct oidc_options *extra = options->next; !invalid && extra; extra = extra->next)
        if (!check(extra, &cause))
            invalid = extra->issuer;
    if (!invalid)
        return true;

    buf_add(&url, invalid, strcspn(invalid, " \t"));
    buf_addf(why, "--oidc-extra-issuer '%s': %s", options_redact(buf_text(&url)), buf_text(&cause));
    return false;
}

void oidc_extra_free(struct oidc_options *options)
{
    while (options->next) {
        struct oidc_options *extra = options->next;
        const struct option_spec specs[] = {OIDC_OPTION_SPECS(*extra)};
        options_free(&(struct option_program){.options = specs, .count = countof(specs)});
        options->next = extra->next;
        free(extra);
    }
}
