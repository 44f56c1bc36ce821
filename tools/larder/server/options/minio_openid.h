/*
 * Lets MinIO's variables for one issuer, which MinIO calls a provider, stand in for the options of
 * single sign-on (sso_options.h). If larder would grant more than MinIO does, none of them applies.
 *
 * The variables apply only if the record has had `minio_openid` since the store's creation, because
 * releases before 1.4.0 ignored them, and an upgrade must not let anyone in.
 */
#ifndef LARDER_TOOLS_MINIO_OPENID_H
#define LARDER_TOOLS_MINIO_OPENID_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct machine;

#define MINIO_OPENID "MINIO_IDENTITY_OPENID_"

struct minio_openid {
    struct openid_variable *variables; /* Those that are not blank. */
    size_t count;
    const char *suffix;  /* The "_NAME" that the enabled provider's variables end with, or "". */
    char *claim;         /* CLAIM_PREFIX and CLAIM_NAME, joined. */
    const char *refusal; /* Why larder cannot follow the variables, or NULL. */
};

/* Moves the variables from the environment to a zeroed struct, so that no child inherits the client
 * secret. Call minio_openid_free() even after a failure. */
bool minio_openid_take(struct minio_openid *openid) MUST_CHECK;
/* Returns whether the variables apply, and if so sets their options in `machine->sso`. It warns
 * about each variable that has no effect. */
bool minio_openid_apply(struct machine *machine) MUST_CHECK;
void minio_openid_free(struct minio_openid *openid);

#endif
