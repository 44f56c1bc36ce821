/*
 * Gives the master its options for single sign-on. Each comes from the command line, or else from
 * --master-config, or else from MinIO's variables (minio_openid.h).
 *
 * These options grant rights, so neither the record nor the roster keeps them. Leaving one out
 * takes the right away, and a machine with outdated options cannot pass them on to the others.
 */
#ifndef LARDER_TOOLS_SSO_OPTIONS_H
#define LARDER_TOOLS_SSO_OPTIONS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct child;
struct machine;
struct option_program;

enum { SSO_OPTIONS_MAX = 16 };

struct sso_options {
    /* In the order of OIDC_OPTION_SPECS. A list has commas, and an option that is not set is NULL.
     */
    char *values[SSO_OPTIONS_MAX];
    bool is_passed[SSO_OPTIONS_MAX]; /* The master does not find the value in --master-config. */
    const char *client_secret;       /* The secret in MinIO's variable, if that is used. */
};

/* Copies the options that `program` has just parsed. */
bool sso_options_take(struct sso_options *sso, const struct option_program *program) MUST_CHECK;
/* Merges and checks the options, and sets `machine->sso`. Call it after security_decide(). */
bool sso_options_choose(struct machine *machine) MUST_CHECK;
/* Writes or deletes DIR/minio-client-secret. */
bool sso_options_prepare(struct machine *machine) MUST_CHECK;
void sso_options_add(const struct sso_options *sso, struct child *master);

/* Returns the value of an option such as "oidc-issuer", or NULL if it is not set. */
const char *sso_options_get(const struct sso_options *sso, const char *name);
/* Sets the option, unless it is set already or `value` is NULL. */
bool sso_options_default(struct sso_options *sso, const char *name, const char *value) MUST_CHECK;
/* Frees the values, and leaves all options unset. */
void sso_options_free(struct sso_options *sso);

#endif
