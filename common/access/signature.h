/* Who has sent a request: S3's signatures of versions 4 and 2, in the head or in the query, and
 * HTTP's Basic. Any thread; nothing blocks. */
#ifndef LARDER_COMMON_SIGNATURE_H
#define LARDER_COMMON_SIGNATURE_H

#include <stdint.h>

#include "common/access/credentials.h"
#include "common/base/crypto.h"
#include "common/http/http_head.h"

#define UNSIGNED_PAYLOAD "UNSIGNED-PAYLOAD"

/* All zero: the store is open. */
struct signer {
    struct account *account; /* the caller releases it */
    bool version2; /* which covers only S3's subresources of the query: not for other APIs */
    bool in_url;   /* nor is this: its bearer was allowed only what the URL means to S3 */
    bool has_key;  /* version 4: the rest is set */
    unsigned char key[SHA256_SIZE];
    unsigned char last[SHA256_SIZE]; /* signature: of the head, then of each chunk */
    char date[sizeof "20260102T030405Z"];
    char scope[128]; /* DAY/REGION/SERVICE/aws4_request */
};

enum { SIGNATURE_WHY = 320 };

struct signature_context {
    uint64_t now_ms;         /* since 1970 */
    const char *host_bucket; /* the bucket where the host names it, or NULL */
    bool basic;              /* Authorization: Basic is allowed on this connection */
    /* NULL, or a buffer of SIGNATURE_WHY bytes. If the check fails because a header is signed but
     * missing, or present but not signed, it receives a message that names the header. */
    char *why;
};

/* Fills the signer; with zeros where `credentials` is NULL, and after a refusal. Rights are the
 * caller's to check, the body is payload.h's. */
enum status signature_check(struct credentials *credentials, const struct http_head *head,
                            const struct signature_context *context,
                            struct signer *signer) MUST_CHECK;

/* Explains a failure `st` of signature_check() by naming a header that is signed but missing, or
 * present but not signed. Returns `why`, or NULL if no header is to blame. */
const char *signature_explain(const struct http_head *head, enum status st,
                              char why[SIGNATURE_WHY]);

/* Checks the signature `given` to the next chunk, or to the trailer, whose bytes have that digest.
 * ST_SIGNATURE, ST_NO_MEMORY. */
enum status signature_check_chunk(struct signer *signer, bool trailer,
                                  const unsigned char digest[SHA256_SIZE],
                                  const char *given) MUST_CHECK;

/* Appends the lines "Name: value\r\n" that sign a request, but not its body; Host is not among
 * them. `host` and `target` are as they will be sent. A failure is the buffer's. */
void signature_sign(struct buf *lines, const char *access_key, const char *secret,
                    const char *method, const char *host, const char *target, uint64_t now_ms);

#endif
