/* Adds the CORS headers that a bucket's rules call for, and responds to preflight requests. A
 * bucket without rules follows --cors. */
#include <string.h>

#include "common/format/xml.h"
#include "master/buckets/cors_rules.h"
#include "master/context.h"
#include "master/http/cors.h"
#include "master/http/sandbox.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

#define REQUEST_METHOD  "Access-Control-Request-Method"
#define REQUEST_HEADERS "Access-Control-Request-Headers"

/* Adds a header that lists the texts of the rule's elements called `element`, if there are any. */
static void add_list(struct s3 *s3, const char *header, const struct xml *rule, const char *element)
{
    SCOPED_BUF list = {};
    for (const struct xml *item = xml_child(rule, element); item; item = xml_next(item))
        buf_addf(&list, "%s%s", list.len ? ", " : "", item->text);
    if (list.len)
        http_reply_header(s3->req, header, list.data);
}

/*
 * Adds the headers of the first rule that allows the request, and returns whether there is such a
 * rule. As in S3, Access-Control-Request-Method takes the place of the method even if the request
 * is not a preflight.
 */
static bool apply_rules(struct s3 *s3, const struct xml *rules, const char *origin)
{
    const char *method = s3_header(s3, REQUEST_METHOD);
    const char *headers = s3->head->method == HTTP_OPTIONS ? s3_header(s3, REQUEST_HEADERS) : NULL;
    bool any_origin = false;
    const struct xml *rule = cors_rules_match(
        rules, origin, method ? method : s3->head->method_name, headers, &any_origin);
    if (!rule)
        return false;

    http_reply_header(s3->req, "Access-Control-Allow-Origin", any_origin ? "*" : origin);
    /* Every sandboxed page has the origin "null", so that origin identifies nobody. */
    if (!any_origin && strcmp(origin, "null") != 0)
        http_reply_header(s3->req, "Access-Control-Allow-Credentials", "true");

    if (headers && *headers)
        http_reply_header(s3->req, "Access-Control-Allow-Headers", headers);
    add_list(s3, "Access-Control-Allow-Methods", rule, "AllowedMethod");
    add_list(s3, "Access-Control-Expose-Headers", rule, "ExposeHeader");
    add_list(s3, "Access-Control-Max-Age", rule, "MaxAgeSeconds");
    return true;
}

static void respond_to_preflight(struct s3 *s3, const struct bucket_settings *settings)
{
    const struct xml *rules = settings->parsed[SETTING_CORS];
    const char *origin = s3_header(s3, "Origin");

    if (!origin || !s3_header(s3, REQUEST_METHOD))
        s3_refuse(s3, S3_BadRequest,
                  "A preflight request needs the headers Origin and " REQUEST_METHOD);
    else if (settings->unknown)
        s3_fail(s3, ST_LAGGING, SETTINGS_UNKNOWN);
    else if (!rules)
        s3_refuse(s3, S3_AccessForbidden,
                  "CORS is not enabled for this bucket. Add rules with PutBucketCors");
    else if (!apply_rules(s3, rules, origin))
        s3_refuse(s3, S3_AccessForbidden,
                  "None of the bucket's CORS rules allows this origin, method and set of headers");
    else
        s3_respond(s3, 200);
}

/*
 * Returns whether the bucket's rules allow the request's origin. If `rules` is NULL, --cors
 * decides.
 */
static bool allows_origin(const struct s3 *s3, const struct xml *rules)
{
    bool any_origin;
    if (!rules)
        return cors_origin(s3->worker->master->config, s3->req) != NULL;
    return cors_rules_match(rules, s3_header(s3, "Origin"), s3->head->method_name, NULL,
                            &any_origin) != NULL;
}

bool s3_cors_respond(struct s3 *s3)
{
    const struct master *master = s3->worker->master;
    const struct bucket_settings *settings = s3_settings(s3);
    const struct xml *rules = settings->parsed[SETTING_CORS];
    s3->has_cors_rules = rules != NULL;

    if (rules) {
        http_reply_header(s3->req, "Vary", "Origin, " REQUEST_HEADERS ", " REQUEST_METHOD);
    } else if (!settings->unknown && cors_respond(master->config, s3->req)) {
        s3_free(s3);
        return true;
    }

    if (s3->head->method == HTTP_OPTIONS) {
        respond_to_preflight(s3, settings);
        return true;
    }

    /*
     * A store without access keys must itself refuse changes from other sites, and requests that
     * may result from DNS rebinding.
     */
    if (!master->credentials && cors_is_foreign_change(s3->req) && !allows_origin(s3, rules)) {
        s3_refuse(s3, S3_AccessDenied, CORS_FOREIGN_CHANGE);
        return true;
    }
    if (!master->credentials && cors_is_unknown_host(master->config, s3->req) &&
        !(s3_header(s3, "Origin") && allows_origin(s3, rules))) {
        s3_refuse(s3, S3_AccessDenied, CORS_UNKNOWN_HOST);
        return true;
    }

    const char *origin = rules ? s3_header(s3, "Origin") : NULL;
    if (!origin)
        return false;

    /* Whoever sets a bucket's rules must not gain the use of passwords that browsers remember. Only
     * the operator can allow that. */
    if (master->credentials && sandbox_has_foreign_password(master, s3->req)) {
        s3_refuse(s3, S3_AccessDenied,
                  "A bucket's CORS rules do not allow Basic authentication. Sign the request, or "
                  "list the page's origin in the master's --cors");
        return true;
    }
    (void)apply_rules(s3, rules, origin);
    return false;
}
