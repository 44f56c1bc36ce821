/* Puts the GET that a new link stands for to the access decision. The link's own account is not in
 * force yet, so its creator takes its place. Policies know both by the creator's name. */
#include "master/admin/link_check.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/access/signature.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/http/http_head.h"
#include "common/protocol/links.h"
#include "master/accounts/accounts.h"
#include "master/context.h"
#include "master/http/client_address.h"

struct link_check {
    struct http_head head;
    struct signer signer;
    authorized *done;
    void *arg;
};

static void finish(struct link_check *check, enum status st, const char *why)
{
    check->done(check->arg, st, why);
    account_release(check->signer.account);
    free(check);
}

static void decided(void *arg, enum status st, const char *why)
{
    struct link_check *check = arg;
    if (st != ST_DENIED) {
        finish(check, st == ST_NOT_FOUND ? ST_OK : st, why);
        return;
    }

    SCOPED_BUF refusal = {};
    buf_addf(&refusal,
             "the link would not work, because a policy refuses the access key '%s', limits "
             "s3:signatureAge, or refuses Signature Version 2, which lasting links use. Change the "
             "policy, use another access key, or share for up to 7 days without a name",
             account_name(check->signer.account));
    finish(check, ST_CONDITION, buf_text(&refusal));
}

void link_check_eager(struct worker *worker, const struct http_request *req,
                      const struct link *link, authorized *done, void *arg)
{
    struct link_check *check = xmalloc(sizeof *check);

    size_t path_len = strcspn(link->target, "?");
    const char *query = link->target + path_len + 1;
    *check = (struct link_check){.head = {.method = HTTP_GET,
                                          .method_name = "GET",
                                          .path = link->target,
                                          .path_len = path_len,
                                          .query = query,
                                          .query_len = strlen(query)},
                                 .signer = {.version2 = true, .in_url = true, .is_link = true},
                                 .done = done,
                                 .arg = arg};
    if (!credentials_find(worker->master->credentials, link->creator, &check->signer.account)) {
        finish(check, ST_LAGGING, ACCOUNT_CHANGED);
        return;
    }

    char key[KEY_CAPACITY];
    struct version_id version = {};
    long len = key_decode(key, sizeof key, link->target, path_len);
    if (len < 0 || (*link->version && !version_id_parse(&version, link->version))) {
        finish(check, ST_BAD_REQUEST, NULL);
        return;
    }

    enum action action = version.kind ? ACTION_GetObjectVersion : ACTION_GetObject;
    const struct access access = {.account = check->signer.account,
                                  .action = action,
                                  .right = actions[action].right,
                                  .key = key,
                                  .len = (size_t)len,
                                  .head = &check->head,
                                  .peer = client_address(req),
                                  .signer = &check->signer};
    authorize_eager(worker, &access, version, decided, check);
}
