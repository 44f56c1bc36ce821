/* Parses the versioning state, and checks how it may change. */
#include "master/buckets/versioning.h"

#include <string.h>

#include "common/format/xml.h"

/* The parsed form points to one of these. */
static enum versioning enabled = VERSIONING_ENABLED, suspended = VERSIONING_SUSPENDED;

enum versioning versioning_of(const void *parsed)
{
    return parsed ? *(const enum versioning *)parsed : VERSIONING_NEVER;
}

static bool read_state(const struct xml *root, void **parsed, struct setting_error *error)
{
    const char *status = xml_text(root, "Status");
    const char *mfa = xml_text(root, xml_child(root, "MFADelete") ? "MFADelete" : "MfaDelete");
    if (!xml_has_shape(root, "Status? MfaDelete? MFADelete?") ||
        (mfa && strcmp(mfa, "Enabled") != 0 && strcmp(mfa, "Disabled") != 0))
        return setting_refuse(error, "MalformedXML",
                              "<VersioningConfiguration> may contain only <Status>, and "
                              "<MfaDelete> with the text Disabled");
    if (mfa && !strcmp(mfa, "Enabled"))
        return setting_refuse(error, "NotImplemented", "larder does not implement MFA delete");

    if (!status)
        return setting_refuse(error, "IllegalVersioningConfigurationException",
                              "<Status> is missing; set it to Enabled or Suspended");

    if (!strcmp(status, "Enabled"))
        *parsed = &enabled;
    else if (!strcmp(status, "Suspended"))
        *parsed = &suspended;
    else
        *parsed = NULL;
    if (!*parsed)
        return setting_refuse(error, "MalformedXML", "<Status> must be Enabled or Suspended");
    return true;
}

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    SCOPED_XML *root = setting_parse_xml("VersioningConfiguration", text, len, error);
    return root && read_state(root, parsed, error);
}

static bool check(const struct bucket_settings *before, const struct bucket_settings *after,
                  struct setting_error *error)
{
    if (before->versioning != VERSIONING_NEVER && after->versioning == VERSIONING_NEVER)
        return setting_refuse(error, "InvalidBucketState",
                              "Versioning can be suspended, but not turned off");
    return true;
}

const struct setting_kind versioning_kind = {.parse = parse, .check = check};
