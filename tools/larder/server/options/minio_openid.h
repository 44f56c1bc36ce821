/*
 * Lets MinIO's variables (minio_providers.h) stand in for the options of single sign-on
 * (sso_options.h). If larder would grant more than MinIO does, none of them applies.
 *
 * An upgrade must not let anyone in, so the variables keep the meaning that they had when the store
 * was created, unless --minio-openid is given:
 *
 * - Without `minio_openid` in the record, they are ignored.
 * - Without `minio_openid_full`, they can set up only one provider, with HTTPS and a claim. They
 *   then accept only tokens that were issued to the client, and leave the redirect URI alone.
 */
#pragma once

#include "common/base/buf.h"
#include "tools/larder/server/options/minio_providers.h"

struct machine;

struct minio_openid {
    struct minio_providers providers;
    /* These hold the values of the options that the variables set. */
    struct buf claim, redirect_uri;
    struct option_list audiences, parties, role_policies, scopes, extra_issuers;
};

/* Takes the variables from the environment. `typed` has the --oidc options, whose lists the
 * variables extend. */
void minio_openid_take(struct minio_openid *openid, const struct oidc_options *typed);
/* Returns whether the variables apply, and if so sets their options in `machine->sso`. It warns
 * about each variable that has no effect. */
[[nodiscard]] bool minio_openid_apply(struct machine *machine);
/* Tells the operator what the variables that apply have set up. */
void minio_openid_report(const struct machine *machine);
void minio_openid_free(struct minio_openid *openid);
