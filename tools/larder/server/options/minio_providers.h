/*
 * Reads MinIO's MINIO_IDENTITY_OPENID_ variables. They describe *providers*, each of which is an
 * issuer and a client. A provider is identified by the suffix of its variables, such as "_WORK" or
 * "". See minio_openid.h for their effect.
 */
#pragma once

#include "common/access/oidc_extra.h"

#define MINIO_OPENID "MINIO_IDENTITY_OPENID_"

/* `name`, which lacks MINIO_OPENID, and `value` point into the allocated `entry`. */
struct openid_variable {
    char *entry, *name, *value;
};

enum { MINIO_PROVIDERS_MAX = 1 + OIDC_EXTRA_MAX };

struct minio_providers {
    struct openid_variable *variables; /* Those that are not blank. */
    size_t variable_count;
    const char *suffixes[MINIO_PROVIDERS_MAX]; /* The enabled providers. The console's is first. */
    size_t count;                              /* This may exceed MINIO_PROVIDERS_MAX. */
};

/* Moves the variables from the environment to a zeroed struct, so that no child inherits a client
 * secret. */
void minio_providers_take(struct minio_providers *providers);
void minio_providers_free(struct minio_providers *providers);

/* Returns a provider's value for a setting such as "CLIENT_ID", or NULL. */
char *minio_providers_get(const struct minio_providers *providers, const char *suffix,
                          const char *setting);
