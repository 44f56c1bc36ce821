/*
 * Gives the master its options for single sign-on. They come either from the --oidc options, which
 * override those in --master-config, or from MinIO's variables (minio_openid.h).
 *
 * Neither the record nor the roster keeps the options, so a machine cannot pass an outdated
 * permission on to the others. Leaving an option out withdraws what it granted, but leaving all of
 * them out lets MinIO's variables apply. An empty --oidc-issuer always turns single sign-on off.
 */
#pragma once

#include "common/access/oidc_options.h"

struct machine;

/* The strings belong to the command line's option table, or to `struct minio_openid`. */
struct sso_options {
    struct oidc_options oidc;
    const char *overriding;    /* A given option that replaces MinIO's variables, or NULL. */
    bool has_options;          /* The command line or --config has options that the master gets. */
    bool in_config;            /* --master-config has such options too, or is a pipe. */
    const char *client_secret; /* The secret in MinIO's variable, if that is used. */
};

/* Returns the row of OIDC_OPTION_SPECS that has this name, with its target in `oidc`. */
struct option_spec sso_options_find(struct oidc_options *oidc, const char *name);
/* Chooses and checks the options, and sets `machine->sso`. Call it after security_decide(). */
[[nodiscard]] bool sso_options_choose(struct machine *machine);
/* Only checks the options in the text of a configuration file, and prints any error. */
[[nodiscard]] bool sso_options_check_lines(const struct buf *text, const char *path);
/* Writes or deletes DIR/minio-client-secret. */
[[nodiscard]] bool sso_options_prepare(const struct machine *machine);
/* Appends the value that `machine->sso` has for an option, if that is neither empty nor off. */
void sso_options_format(const struct machine *machine, const char *name, struct buf *value);
