/*
 * Gives the master its file of webhook targets. That is the operator's --webhooks, or else
 * DIR/minio-webhooks, which each start writes from the MINIO_NOTIFY_WEBHOOK_ variables. URLs and
 * tokens are secret, so they appear in no message, argument or child's environment.
 */
#pragma once

struct machine;
struct server_options;

/* Checks the file or the variables, and takes all MINIO_NOTIFY_ variables out of the environment.
 * It writes nothing. The caller frees `options->minio_webhooks`, even after a failure. */
[[nodiscard]] bool webhook_file_choose(struct server_options *options);
/* Only checks a file of targets. */
[[nodiscard]] bool webhook_file_check(const char *path);
/* Writes or deletes DIR/minio-webhooks, and sets `machine->webhooks`. */
[[nodiscard]] bool webhook_file_prepare(struct machine *machine);
