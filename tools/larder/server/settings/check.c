/* Lists the settings whose values have a form, with the parser for each. */
#include "tools/larder/server/settings/check.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/erasure/code_option.h"
#include "common/format/network/address.h"
#include "common/format/network/network.h"
#include "common/format/network/origin.h"
#include "common/http/server/http_proxies.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/terminal/output.h"

/* --- Each of these returns NULL, or why the text is invalid. --- */

static const char *parse_origin(const char *text)
{
    char origin[ORIGIN_SIZE];
    return strcmp(text, "*") == 0 ? NULL : origin_normalize(text, origin);
}

static const char *parse_url(const char *text)
{
    char url[ORIGIN_SIZE];
    const char *why = origin_normalize(text, url);
    if (!why && !text_after_prefix(url, "http://") && !text_after_prefix(url, "https://"))
        return "the scheme must be http or https";
    return why;
}

static const char *parse_domain(const char *text)
{
    char domain[ORIGIN_SIZE];
    return origin_domain(text, domain);
}

static const char *parse_proxy(const char *text)
{
    struct network network;
    return network_parse(text, &network) ? NULL : "it is neither an IP address nor a range";
}

static const char *parse_fallback(const char *text)
{
    struct address address;
    return address_parse(&address, text, strlen(text),
                         ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS);
}

static const char *parse_code(const char *text)
{
    struct code code;
    return code_option_parse(text, &code);
}

static const char *parse_log_size(const char *text)
{
    unsigned long long bytes;
    bool is_small = !quantity_parse(QUANTITY_SIZE, text, strlen(text), &bytes) && bytes < 128 << 10;
    return is_small ? "it must be at least 128KiB" : NULL;
}

static const struct form {
    const char *name, *noun;
    const char *(*parse)(const char *text);
    const char *advice;
    size_t items_max; /* 0 if the value is not a list. */
} forms[] = {
    {"cors", "address", parse_origin,
     "Use origins with their scheme, such as https://app.example, or '*'. To allow none, run "
     "'larder config unset cors'",
     SIZE_MAX},
    {"trusted-proxy", "address", parse_proxy,
     "Use ADDRESS or ADDRESS/BITS, such as 10.0.0.5 or fd00::/64", HTTP_PROXIES_MAX},
    {"s3-url", "address", parse_url, "Use http[s]://HOST[:PORT], such as https://s3.example", 0},
    {"s3-domain", "address", parse_domain,
     "Use one domain name, such as s3.example for the host BUCKET.s3.example", 0},
    {"fallback", "address", parse_fallback, "Use [https://]HOST[:PORT][/PATH]", 0},
    {"erasure", "code", parse_code, CODE_OPTION_ADVICE, 0},
    {"access-log-size", "size", parse_log_size, "To log nothing, set access-log to 'off'", 0},
};

static bool check_item(const struct form *form, const char *text)
{
    const char *why = form->parse(text);
    if (why)
        output_error("--%s: '%s' is not a valid %s: %s. %s", form->name, options_redact(text),
                     form->noun, why, form->advice);
    return !why;
}

static bool check_list(const struct form *form, const char *value)
{
    struct option_list list = {};
    options_list_add(&list, value);
    bool ok = list.count <= form->items_max;
    if (!ok)
        output_error("--%s: at most %zu can be listed", form->name, form->items_max);

    for (size_t i = 0; i < list.count && ok; i++)
        ok = check_item(form, list.items[i]);
    options_list_clear(&list);
    return ok;
}

bool check_values(const struct given *list)
{
    for (const struct form *form = forms; form < forms + countof(forms); form++) {
        const char *value = given_text(list, form->name);

        /* An empty value stands for none, but erasure has the word "off" for that. */
        if (!value || (!*value && form->parse != parse_code))
            continue;
        if (form->items_max ? !check_list(form, value) : !check_item(form, value))
            return false;
    }
    return true;
}

bool check_minimum(const char *minimum, unsigned replicas)
{
    uint64_t number;
    if (!decimal_parse(minimum, &number) || number <= replicas)
        return true;

    output_error("min-replicas (%s) cannot be greater than replicas (%u), because no write could "
                 "succeed. Change both together",
                 minimum, replicas);
    return false;
}

const char *check_spell_code(const char *typed, char text[CODE_TEXT])
{
    struct code code;
    return typed && !code_option_parse(typed, &code) ? code_text(code, text) : NULL;
}
