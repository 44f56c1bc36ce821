/* Adds the findings about single sign-on to the health summary. They are only warnings. */
#include "common/access/web_session.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/oidc/issuer.h"

/* The time after the master's start during which a missing sign-in secret is not reported. */
enum { SECRET_GRACE_MS = 10000 };

/* Adds a finding if an issuer cannot be used. Only an extra issuer has an `id`. */
static void check_availability(const struct master *master, const struct oidc_options *options,
                               struct health *health)
{
    SCOPED_BUF why = {};
    if (issuer_add_problem(issuer_find(master->issuer, options), &why))
        health_add(
            health, HEALTH_WARNING,
            *options->id
                ? "Check the issuer, and --oidc-extra-issuer. Other issuers and existing sessions "
                  "keep working"
                : "Check the issuer, and --oidc-issuer and --oidc-ca. Access keys and existing "
                  "sessions keep working",
            "the OpenID Connect issuer cannot be used: %s", buf_text(&why));
}

/*
 * Adds a finding if the issuer or its keys are reached by plain HTTP. `strict` lacks the option
 * that permits HTTP, so that such a URL fails the check.
 */
static void check_transport(const struct master *master, const struct oidc_options *options,
                            struct health *health)
{
    const struct oidc_options strict = {.issuer = options->issuer};
    struct discovery discovery;
    if (!oidc_options_allow_url(&strict, options->issuer) ||
        (issuer_discovery(issuer_find(master->issuer, options), &discovery) &&
         !oidc_options_allow_url(&strict, discovery.keys_url)))
        health_add(health, HEALTH_WARNING,
                   "Reach the issuer by HTTPS, or keep that network private", OIDC_HTTP_RISK ": %s",
                   options->issuer);
}

/* A missing sign-in secret is reported only if no other problem explains it. */
void health_of_issuer(const struct master *master, struct health *health)
{
    if (!master->issuer)
        return;

    for (const struct oidc_options *each = &master->config->oidc; each; each = each->next)
        check_availability(master, each, health);

    if (!health->count && loop_now_ms() > master->started_ms + SECRET_GRACE_MS &&
        !web_session_has_secret(master->credentials))
        health_add(health, HEALTH_WARNING,
                   "Give every master --oidc-issuer. If the leader has it, find "
                   "'sign-in-secret-delayed' in its log",
                   "single sign-on does not work, because the store has no sign-in secret");

    for (const struct oidc_options *each = &master->config->oidc; each; each = each->next)
        check_transport(master, each, health);
}
