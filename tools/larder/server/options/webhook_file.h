/*
 * Gives the master its file of webhook targets. That is the operator's --webhooks, or else
 * DIR/minio-webhooks, which each start writes from the MINIO_NOTIFY_WEBHOOK_ variables. URLs and
 * tokens are secret, so they appear in no message, argument or child's environment.
 */
#pragma once

#include "common/base/attr.h"

struct machine;
struct server_options;

/* Checks the file or the variables, and takes all MINIO_NOTIFY_ variables out of the environment.
 * It writes nothing. The caller frees `options->minio_webhooks`, even after a failure. */
bool webhook_file_choose(struct server_options *options) MUST_CHECK;
/* Only checks a file of targets. */
bool webhook_file_check(const char *path) MUST_CHECK;
/* Writes or deletes DIR/minio-webhooks, and sets `machine->webhooks`. */
bool webhook_file_prepare(struct machine *machine) MUST_CHECK;
