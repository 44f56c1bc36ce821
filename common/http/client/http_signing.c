/*
 * Applies the registered signers to an outgoing request. The request is parsed with the server's
 * parser first, so that signers see exactly what the server will see.
 */
#include "common/http/client/http_signing.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/http/http_head.h"

static struct http_signer *signers;
static thread_local struct http_signing_override override;

void http_signing_add(struct http_signer *signer)
{
    /* Append the signer, unless it is registered already. */
    struct http_signer **link = &signers;
    while (*link && *link != signer)
        link = &(*link)->next;
    *link = signer;
}

struct http_signing_override http_signing_override(http_thread_signer *sign, void *arg)
{
    struct http_signing_override replaced = override;
    override = (struct http_signing_override){sign, arg};
    return replaced;
}

/* `head` holds the request line and the headers. If a larder server would refuse them, the request
 * is left unsigned. */
bool http_signing_apply(struct buf *head)
{
    if ((!signers && !override.sign) || head->len > HTTP_HEAD_MAX)
        return true;

    char copy[HTTP_HEAD_MAX];
    struct http_head parsed;
    enum status refusal = ST_OK;
    memcpy(copy, head->data, head->len);
    if (http_head_find(copy, head->len, NULL, &refusal) != head->len ||
        http_head_parse(&parsed, copy, head->len))
        return true;

    /* The signers add their headers before the empty line that ends the head. */
    buf_truncate(head, head->len - 2);
    bool is_signed = true;
    if (override.sign)
        is_signed = override.sign(override.arg, head, &parsed);
    else
        for (const struct http_signer *signer = signers; signer && is_signed; signer = signer->next)
            is_signed = signer->sign(head, &parsed);
    buf_adds(head, "\r\n");
    return is_signed;
}
