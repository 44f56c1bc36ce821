/* Validates the CORS rules of a bucket, and matches requests against them. */
#include "master/buckets/cors_rules.h"

#include <string.h>
#include <strings.h>

#include "common/base/text.h"
#include "common/format/xml.h"
#include "common/http/http_head.h"

enum {
    RULES_MAX = 100,
    ID_MAX = 255,
    EXPOSED_MAX = 4096 /* The bytes of a rule's ExposeHeader names, which every response lists. */
};

/* --- Validation --- */

/* text_choice() ignores case, so this also checks that the method is in upper case. */
static bool is_method(const char *text)
{
    return text_choice("GET|PUT|POST|DELETE|HEAD", text, strlen(text)) >= 0 &&
           !text[strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")];
}

static bool check_item(const struct xml *item, struct setting_error *error)
{
    const char *name = item->name, *text = item->text, *star = strchr(text, '*');
    uint64_t seconds;

    if (!strcmp(name, "ID")) {
        if (strlen(text) <= ID_MAX)
            return true;
        return setting_refuse(error, "InvalidArgument", "A rule's ID can have at most %d bytes",
                              ID_MAX);
    }

    if (!strcmp(name, "MaxAgeSeconds")) {
        if (decimal_parse(text, &seconds) && seconds <= INT32_MAX && strlen(text) <= 10)
            return true;
        return setting_refuse(error, "MalformedXML", "MaxAgeSeconds must be a number of seconds");
    }

    if (!strcmp(name, "AllowedMethod")) {
        if (is_method(text))
            return true;
        return setting_refuse(error, "InvalidRequest",
                              "The method '%.64s' is not supported in CORS "
                              "rules. Use GET, PUT, POST, DELETE or HEAD",
                              text);
    }

    if (star && !strcmp(name, "ExposeHeader"))
        return setting_refuse(error, "InvalidRequest",
                              "ExposeHeader '%.64s' cannot have a wildcard. Name each header",
                              text);
    if (star && strchr(star + 1, '*'))
        return setting_refuse(error, "InvalidRequest",
                              "%s '%.64s' cannot have more than one wildcard", name, text);

    if (!strcmp(name, "AllowedOrigin")) {
        if (*text && !strpbrk(text, ", \t\r\n"))
            return true;
        return setting_refuse(error, "InvalidRequest",
                              "AllowedOrigin '%.64s' must be a single origin without spaces, such "
                              "as https://app.example",
                              text);
    }

    /* The item is an AllowedHeader or an ExposeHeader. */
    if (http_is_token(text))
        return true;
    return setting_refuse(error, "InvalidRequest", "%s '%.64s' must be a single header name", name,
                          text);
}

static bool check_rule(const struct xml *rule, struct setting_error *error)
{
    size_t exposed = 0;
    if (!xml_has_shape(rule, "ID? AllowedOrigin+ AllowedMethod+ AllowedHeader* ExposeHeader* "
                             "MaxAgeSeconds?"))
        return setting_refuse(error, "MalformedXML",
                              "A <CORSRule> needs <AllowedOrigin> and <AllowedMethod>, and may "
                              "have <ID>, <AllowedHeader>, <ExposeHeader> and <MaxAgeSeconds>");

    for (const struct xml *item = rule->first; item; item = item->next) {
        if (!check_item(item, error))
            return false;
        if (!strcmp(item->name, "ExposeHeader"))
            exposed += strlen(item->text) + strlen(", ");
    }

    if (exposed > EXPOSED_MAX)
        return setting_refuse(error, "InvalidRequest",
                              "The ExposeHeader names of a rule can have at most %d bytes",
                              EXPOSED_MAX);
    return true;
}

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    struct xml *root = setting_parse_xml("CORSConfiguration", text, len, error);
    *parsed = root;
    if (!root)
        return false;
    if (!xml_has_shape(root, "CORSRule/+") || xml_count(root, "CORSRule") > RULES_MAX)
        return setting_refuse(error, "MalformedXML",
                              "<CORSConfiguration> must contain 1 to %d <CORSRule> elements",
                              RULES_MAX);

    for (const struct xml *rule = root->first; rule; rule = rule->next)
        if (!check_rule(rule, error))
            return false;
    return true;
}

static void free_rules(void *parsed)
{
    xml_free(parsed);
}

const struct setting_kind cors_rules_kind = {.parse = parse, .free = free_rules};

/* --- Matching --- */

/* Compares without regard to case. A pattern has at most one '*'. */
static bool matches(const char *pattern, const char *text, size_t len)
{
    size_t before = strcspn(pattern, "*");
    if (!pattern[before])
        return before == len && !strncasecmp(pattern, text, len);

    size_t after = strlen(pattern + before + 1);
    return before + after <= len && !strncasecmp(pattern, text, before) &&
           !strncasecmp(pattern + before + 1, text + len - after, after);
}

/* Returns the first of the rule's elements called `name` that matches the text, or NULL. */
static const struct xml *find(const struct xml *rule, const char *name, const char *text,
                              size_t len)
{
    const struct xml *item = xml_child(rule, name);
    while (item && !matches(item->text, text, len))
        item = xml_next(item);
    return item;
}

/* Returns whether the rule allows every header in a comma-separated list. No request can have more
 * than HTTP_HEADERS_MAX headers, so a longer list is refused, which also bounds the work. */
static bool allows_headers(const struct xml *rule, const char *list)
{
    for (size_t count = 1;; count++) {
        list += strspn(list, ", \t");
        if (!*list)
            return true;

        size_t len = strcspn(list, ", \t");
        if (count > HTTP_HEADERS_MAX || !find(rule, "AllowedHeader", list, len))
            return false;
        list += len;
    }
}

const struct xml *cors_rules_match(const struct xml *rules, const char *origin, const char *method,
                                   const char *headers, bool *any_origin)
{
    for (const struct xml *rule = rules->first; rule; rule = rule->next) {
        const struct xml *allowed = find(rule, "AllowedOrigin", origin, strlen(origin));
        if (allowed && find(rule, "AllowedMethod", method, strlen(method)) &&
            allows_headers(rule, headers ? headers : "")) {
            *any_origin = !strcmp(allowed->text, "*");
            return rule;
        }
    }
    return NULL;
}
