/* Chooses the issuer that fits a workload's token best, and derives the ARN of a client's role. */
#include "master/oidc/issuer_choice.h"

#include <string.h>

#include "common/access/oidc_options.h"
#include "common/base/hashes/crypto.h"
#include "common/base/json.h"
#include "common/base/text.h"

#define ARN_START "arn:minio:iam:"

enum { SHA1_BYTES = 20 };

bool role_is_of_client(const char *role, const char *client_id, char arn[ROLE_ARN_SIZE])
{
    /* The role's ID is the SHA-1 of the client ID, in base64url without padding. */
    unsigned char digest[SHA1_BYTES];
    char *id = stpcpy(arn, ARN_START "::role/");
    if (!crypto_digest(CRYPTO_SHA1, client_id, strlen(client_id), digest))
        return false;
    id[base64_encode(id, digest, sizeof digest) - strlen("=")] = 0;
    for (; *id; id++) {
        if (*id == '+')
            *id = '-';
        else if (*id == '/')
            *id = '_';
    }

    /* Compare the two ARNs, except for the region. */
    if (!role || strncmp(role, ARN_START, strlen(ARN_START)) != 0)
        return false;
    const char *region = role + strlen(ARN_START);
    return !strcmp(region + strcspn(region, ":"), arn + strlen(ARN_START));
}

/* Rates how well an issuer fits the token. The role counts most, then the issuer's URL, and then
 * the audience. An exact match of the URL breaks a tie. */
static unsigned fitness(struct issuer *first, const struct oidc_options *options,
                        const struct token *token, const char *role)
{
    char arn[ROLE_ARN_SIZE];
    SCOPED_BUF unused = {};
    bool has_role =
        options->role_policies.count && role_is_of_client(role, options->client_id, arn);

    const char *iss = string_member(token->claims, "iss");
    struct discovery discovery;
    bool is_known = issuer_discovery(issuer_find(first, options), &discovery);
    const char *url = is_known ? discovery.issuer : options->issuer;
    bool has_url = oidc_options_name_issuer(options, url, iss);
    bool is_exact = oidc_is_same_issuer(url, iss);

    bool has_audience = token_find_audience(token, options, false, &unused);
    return 8U * has_role + 4U * (has_url || is_exact) + 2U * has_audience + is_exact;
}

const struct oidc_options *issuer_choose(struct issuer *first, const struct oidc_options *options,
                                         const struct token *token, const char *role)
{
    const struct oidc_options *best = options;
    for (const struct oidc_options *extra = options->next; extra; extra = extra->next)
        if (fitness(first, extra, token, role) > fitness(first, best, token, role))
            best = extra;
    return best;
}
