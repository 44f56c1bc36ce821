/* Describes a refused request, and the rule that refused it; see refused.h. */
#include "tools/larder/api/refused.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/protocol/reports/traffic_report.h"
#include "tools/larder/terminal/output.h"

void refused_describe_request(struct buf *out, const struct traffic_refusal *refusal)
{
    const char *const *texts = refusal->texts;
    const char *bucket = texts[REFUSED_BUCKET], *object = texts[REFUSED_OBJECT];
    if (*texts[REFUSED_CLAIMED_ACCESS_KEY])
        buf_addf(out, "%s (claimed)", texts[REFUSED_CLAIMED_ACCESS_KEY]);
    else
        buf_adds(out, *texts[REFUSED_ACCESS_KEY] ? texts[REFUSED_ACCESS_KEY] : "(no access key)");
    if (*texts[REFUSED_CLIENT])
        buf_addf(out, " at %s", texts[REFUSED_CLIENT]);

    buf_addf(out, ": %s", texts[REFUSED_OPERATION]);
    if (*bucket || *object)
        buf_addf(out, " %s%s%s", bucket, *bucket ? "/" : "", object);

    if (refusal->has_other_objects)
        progress_counts(out, " and other objects (# refusals in all)", &refusal->count);
    else if (refusal->count > 1)
        progress_counts(out, " (# times)", &refusal->count);
}

static void add_policy(struct buf *out, const char *policy)
{
    if (!strcmp(policy, TRAFFIC_BUCKET_POLICY))
        buf_adds(out, "the bucket's policy");
    else if (!strcmp(policy, TRAFFIC_INLINE_POLICY))
        buf_adds(out, "the access key's own policy");
    else
        buf_addf(out, "the %s %s", strchr(policy, ',') ? "policies" : "policy", policy);
}

void refused_describe_rule(struct buf *out, const struct traffic_refusal *refusal)
{
    const char *action = refusal->texts[REFUSED_ACTION], *policy = refusal->texts[REFUSED_POLICY];
    const char *statement = refusal->texts[REFUSED_STATEMENT];
    if (*policy) {
        buf_addf(out, "%s%s of ", *statement ? "Statement " : "No statement", statement);
        add_policy(out, policy);
        buf_addf(out, " %s %s for this request.", *statement ? "denies" : "allows", action);
    } else if (*action) {
        buf_addf(out, "The refused action is %s.", action);
    }
}
