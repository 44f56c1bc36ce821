/*
 * Lets MinIO's variables for one OpenID provider stand in for the options of single sign-on
 * (sso_options.h). If larder would grant more than MinIO does with them, none of them applies.
 *
 * Releases before 1.4.0 ignored these variables, and an upgrade must not let anyone in. They
 * therefore apply only if the record has had `minio_openid` since the store's creation.
 */
#ifndef LARDER_TOOLS_MINIO_OPENID_H
#define LARDER_TOOLS_MINIO_OPENID_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct machine;

#define MINIO_OPENID "MINIO_IDENTITY_OPENID_"

/* Moves the variables from the environment to `variables`. Each that is not blank becomes its name
 * without MINIO_OPENID, a NUL, its value, and another NUL. */
bool minio_openid_take(struct buf *variables) MUST_CHECK;
/* Sets those options in `machine->sso` that the operator has not set. It warns about each variable
 * that it does not apply, and fails only if memory runs out. */
bool minio_openid_apply(struct machine *machine, bool config_is_pipe) MUST_CHECK;

#endif
