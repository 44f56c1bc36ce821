/* Converts the features of a volume server to and from their names. */
#include "common/protocol/features.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"

static const struct {
    enum feature feature;
    const char *name;
} names[] = {
    {FEATURE_TRAILERS, "trailers"},       {FEATURE_COPIES, "copies"},
    {FEATURE_LATE_MD5, "late-md5"},       {FEATURE_BATCHED_HEAD, "batched-head"},
    {FEATURE_VERSIONS, "versions"},       {FEATURE_LATE_CHECKSUM, "late-checksum"},
    {FEATURE_DEPOSITS, "deposits"},       {FEATURE_FRAGMENTS, "fragments"},
    {FEATURE_CLIENT_KEYS, "client-keys"}, {FEATURE_KEPT_TIMES, "kept-times"},
    {FEATURE_SET_ASIDE, "set-aside"},
};
enum { NAMES = countof(names) };

void features_describe(struct buf *out, unsigned features)
{
    json_open_array(out, "features");
    for (size_t i = 0; i < NAMES; i++)
        if (features & names[i].feature)
            json_put_text(out, NULL, names[i].name);
    json_close_array(out);
}

unsigned features_read(const struct json *report)
{
    const struct json *list = json_member(report, "features");
    unsigned features = 0;
    for (size_t i = 0; i < json_count(list); i++) {
        const char *name = json_text(json_item(list, i));
        for (size_t k = 0; name && k < NAMES; k++)
            if (strcmp(name, names[k].name) == 0)
                features |= names[k].feature;
    }
    return features;
}

bool deposit_id_is_valid(const char *id)
{
    return strspn(id, "0123456789abcdef") == DEPOSIT_ID && !id[DEPOSIT_ID];
}
