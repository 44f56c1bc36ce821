/*
 * Keeps large uploads off the leader's network link. A follower streams the body to the volume
 * servers, which keep it in temporary files, called deposits. That changes no object, so it needs
 * no lock, intent or epoch. The follower then forwards the request with a receipt (receipt.h)
 * instead of the body, and the leader runs an ordinary PUT, in which the volumes adopt those files.
 *
 * If the leader might refuse the upload, the follower forwards the body instead. The client then
 * gets the refusal before it has sent the body, and the leader alone decides.
 */
#pragma once

struct buf;
struct deposit;
struct encrypting;
struct key;
struct put_operation;
struct s3;

/* Returns whether the request is a PutObject or an UploadPart with a body of its own. */
[[nodiscard]] bool s3_is_upload(const struct s3 *s3);
/* Returns whether this master is a follower that should try to deposit the request's body. */
[[nodiscard]] bool s3_may_deposit(const struct s3 *s3);
/* Continues an authorized upload to `key`, whose payload is open but unread.
 * `put` supplies the body. It and `encrypting` must outlive the deposit's body. */
void s3_deposit(struct s3 *s3, const struct key *key, const struct put_operation *put,
                const struct encrypting *encrypting);

void deposit_add_receipt(struct deposit *deposit, struct buf *out);
/* Notes the status and the body of the leader's response. */
void deposit_note_response(struct deposit *deposit, int http, const char *text);
/* Frees the deposit, and discards the files that the leader has not adopted. Accepts NULL. */
void deposit_free(struct deposit *deposit);
