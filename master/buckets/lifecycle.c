/* Parses the setting that holds a bucket's lifecycle rules. */
#include "master/buckets/lifecycle.h"

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    struct lifecycle_error refusal;
    struct xml *root = setting_parse_xml(LIFECYCLE_ROOT, text, len, error);
    if (!root)
        return false;

    *parsed = lifecycle_read(root, &refusal);
    if (!*parsed)
        return setting_refuse(error, refusal.code, "%s", refusal.why);
    return true;
}

static void free_lifecycle(void *parsed)
{
    lifecycle_free(parsed);
}

const struct setting_kind lifecycle_kind = {.parse = parse, .free = free_lifecycle};
