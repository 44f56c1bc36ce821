/* Adds the findings about single sign-on to the health summary. They are only warnings. */
#include "common/access/web_session.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/oidc/issuer.h"

enum { SECRET_GRACE_MS = 10000 };

/* A missing sign-in secret is reported only if no other problem explains it. */
void health_of_issuer(const struct master *master, struct health *health)
{
    SCOPED_BUF why = BUF_INIT;
    if (!master->issuer)
        return;
    if (issuer_add_problem(master->issuer, &why))
        health_add(health, HEALTH_WARNING,
                   "Check the issuer, and --oidc-issuer and --oidc-ca. Access keys and existing "
                   "sessions keep working",
                   "the OpenID Connect issuer cannot be used: %s", buf_text(&why));
    if (!health->count && loop_now_ms() > master->started_ms + SECRET_GRACE_MS &&
        !web_session_has_secret(master->credentials))
        health_add(health, HEALTH_WARNING,
                   "Give every master --oidc-issuer. If the leader has it, find "
                   "'sign-in-secret-delayed' in its log",
                   "single sign-on does not work, because the store has no sign-in secret");
}
