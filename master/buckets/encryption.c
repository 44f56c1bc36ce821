/* Validates the default encryption of a bucket. */
#include "master/buckets/encryption.h"

#include <string.h>

#include "common/format/xml.h"

static bool is_either(const char *text, const char *one, const char *other)
{
    return !strcmp(text, one) || !strcmp(text, other);
}

static bool has_valid_options(const struct xml *rule)
{
    const char *bucket_key = xml_text(rule, "BucketKeyEnabled");
    const struct xml *blocked = xml_child(rule, "BlockedEncryptionTypes");
    for (const struct xml *type = xml_child(blocked, "EncryptionType"); type; type = xml_next(type))
        if (!is_either(type->text, "NONE", "SSE-C"))
            return false;
    return xml_has_shape(blocked, "EncryptionType*") &&
           (!bucket_key || is_either(bucket_key, "true", "false"));
}

static bool check_rule(const struct xml *root, struct setting_error *error)
{
    const struct xml *rule = xml_child(root, "Rule");
    const struct xml *method = xml_child(rule, "ApplyServerSideEncryptionByDefault");
    if (!xml_has_shape(root, "Rule/") ||
        !xml_has_shape(rule, "ApplyServerSideEncryptionByDefault/? BucketKeyEnabled? "
                             "BlockedEncryptionTypes/?") ||
        (method && !xml_has_shape(method, "SSEAlgorithm KMSMasterKeyID?")) ||
        !has_valid_options(rule))
        return setting_refuse(error, "MalformedXML",
                              "The configuration needs one <Rule>, which may contain "
                              "<ApplyServerSideEncryptionByDefault> with an <SSEAlgorithm>, "
                              "<BucketKeyEnabled> with true or false, and "
                              "<BlockedEncryptionTypes> with NONE or SSE-C");

    const char *kms_key = xml_text(method, "KMSMasterKeyID");
    bool needs_kms =
        method && (strcmp(xml_text(method, "SSEAlgorithm"), ENCRYPTION_ALGORITHM) != 0 ||
                   (kms_key && *kms_key));
    if (needs_kms)
        return setting_refuse(error, "NotImplemented",
                              "larder has no KMS. Set <SSEAlgorithm> to " ENCRYPTION_ALGORITHM
                              ", and leave out <KMSMasterKeyID>");
    return true;
}

static bool parse(const char *, const char *text, size_t len, void **, struct setting_error *error)
{
    SCOPED_XML *root = setting_parse_xml("ServerSideEncryptionConfiguration", text, len, error);
    return root && check_rule(root, error);
}

/* A stored document is valid and normalized, so a search finds only elements and their values. */
bool encryption_has_default(const char *text)
{
    return text && (strstr(text, "SSEAlgorithm") || !strstr(text, "BlockedEncryptionTypes"));
}

bool encryption_blocks_client_keys(const struct bucket_settings *settings)
{
    const char *text = settings->text[SETTING_ENCRYPTION];
    return text && strstr(text, ">SSE-C<");
}

const struct setting_kind encryption_kind = {.parse = parse};
