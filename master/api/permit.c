/*
 * Authenticates and authorizes requests on the native port if the master has --credentials.
 *
 * A request is allowed if its route is open to anyone, if it is signed with the cluster secret, or
 * if its account has the necessary permission.
 *
 * The necessary permission must depend only on the method, path and query. A redirected request is
 * authorized by a ticket (secret.h), which signs only those three, so the client could change
 * anything else.
 */
#include <string.h>

#include "common/access/secret.h"
#include "common/access/signature.h"
#include "common/base/loop.h"
#include "common/format/key.h"
#include "common/http/http_request.h"
#include "master/api/api.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/http/sandbox.h"

static bool is_path(const struct http_head *head, const char *path)
{
    return head->path_len == strlen(path) && memcmp(head->path, path, head->path_len) == 0;
}

/* Returns a message that names the permission that the account lacks, or NULL if the request is
 * allowed. `path` is the decoded key, or the prefix of a listing. */
static const char *missing_permission(const struct account *account, const struct http_request *req,
                                      enum permission permission, const char *path, size_t len)
{
    struct key from;
    if (permission == PERMIT_ADMIN || permission == PERMIT_VOLUME || key_is_admin(path, len))
        return account_may(account, RIGHT_ADMIN, "/", 1)
                   ? NULL
                   : "this request needs an access key with the admin permission and no prefix "
                     "restriction (see --credentials)";
    if (permission == PERMIT_DOWNLOAD || permission == PERMIT_READ) {
        if (!account_may(account, RIGHT_DOWNLOAD, path, len))
            return "this access key may not read that key or that entire prefix (see "
                   "--credentials)";
        return permission == PERMIT_DOWNLOAD || account_may(account, RIGHT_LIST, path, len)
                   ? NULL
                   : "this access key may only download objects there; this request needs the "
                     "read permission (see 'larder key list')";
    }
    if (!account_may(account, RIGHT_WRITE, path, len))
        return "this access key may not write that key; see the master's credentials file";
    if (http_request_method(req) == HTTP_PUT && input_key(req, "from", &from) &&
        !account_may(account, RIGHT_DOWNLOAD, from.bytes, from.len))
        return "this access key may not read the source key in from= (see --credentials)";
    return NULL;
}

static enum status check_account(struct credentials *credentials, const struct http_request *req,
                                 enum permission permission, char explanation[SIGNATURE_WHY],
                                 const char **why)
{
    const struct http_head *head = http_request_head(req);
    const struct signature_context context = {
        .now_ms = loop_wall_ms(), .basic = http_request_is_private(req), .why = explanation};
    struct signer signer;
    enum status st = signature_check(credentials, head, &context, &signer);
    if (st)
        return st;
    char path[KEY_CAPACITY];
    long len = key_decode(path, sizeof path, head->path, head->path_len);
    if (signer.in_url) {
        st = ST_DENIED;
        *why =
            "presigned URLs are accepted only on the S3 port (--s3). Create the URL for that port";
    } else if (signer.version2) {
        st = ST_DENIED;
        *why = "version 2 signatures are accepted only on the S3 port (--s3). Use version 4";
    } else if (len < 0) {
        st = ST_BAD_REQUEST;
        *why = INVALID_KEY;
    } else if ((*why = missing_permission(signer.account, req, permission, path, (size_t)len))) {
        st = account_is_anonymous(signer.account) ? ST_UNSIGNED : ST_DENIED;
    }
    account_release(signer.account);
    return st;
}

/* Returns advice for an unsigned request that probably comes from another server, which has no
 * access key. Returns NULL for other requests. */
static const char *advice_to_unsigned(const struct http_head *head)
{
    if (is_path(head, "/admin/add-volume") && http_head_header(head, "Larder-Identity"))
        return "the master has --credentials: start the master and the volume with the same "
               "--secret FILE, or use 'larder add-volume'";
    if (is_path(head, "/admin/checkpoint"))
        return "this store requires credentials. Start all masters with the same --secret FILE. "
               "For the larder command, set LARDER_ACCESS_KEY and LARDER_SECRET_KEY";
    return NULL;
}

bool permit_request(const struct master *master, struct http_request *req,
                    enum permission permission)
{
    const struct http_head *head = http_request_head(req);
    const char *why = NULL;
    char explanation[SIGNATURE_WHY];
    explanation[0] = 0;
    enum status st;
    if (permission == PERMIT_ANYONE || (permission == PERMIT_VOLUME && !secret_is_set()))
        return true;
    if (secret_is_set() && secret_is_claimed(head)) {
        why = secret_refusal(head, TICKET_FOR_MASTER);
        st = why ? ST_SIGNATURE : ST_OK;
    } else if (sandbox_is_forged(master, req)) {
        st = ST_DENIED;
        why = "a web page of another origin may not use this password; if the page is yours, name "
              "its origin in --cors";
    } else {
        st = check_account(master->credentials, req, permission, explanation, &why);
        if (explanation[0])
            why = explanation;
    }
    if (st == ST_UNSIGNED) {
        why = advice_to_unsigned(head);
        /* Basic authentication is offered only if others cannot read the connection. */
        http_reply_headerf(req, "WWW-Authenticate", "%s realm=\"larder\"",
                           http_request_is_private(req) ? "Basic" : "AWS4-HMAC-SHA256");
    }
    if (st)
        http_reply_status(req, st, why);
    return !st;
}
