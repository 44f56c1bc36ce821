/* What signs the requests that this process sends to its store. */
#ifndef LARDER_COMMON_HTTP_SIGNING_H
#define LARDER_COMMON_HTTP_SIGNING_H

struct buf;
struct http_head;

/* The field in which a volume says why it does not take a signature, or the lack of one. To the
 * HTTP client such a volume is out of reach, for a reason that begins with HTTP_REFUSED_FAULT. */
#define HTTP_REFUSED_HEADER "Larder-Refused"
#define HTTP_REFUSED_FAULT  "refused: "

struct http_signer {
    /* Appends lines "Name: value\r\n"; a failure is the buffer's. Any thread. */
    void (*sign)(struct buf *lines, const struct http_head *head);
    struct http_signer *next;
};

/* Before there are threads. The signer stays for good. */
void http_signing_add(struct http_signer *signer);
/* Puts the signers' lines into a whole head. A failure is the buffer's. */
void http_signing_apply(struct buf *head);

#endif
