/*
 * Authenticates and authorizes requests on the native port if the master has --credentials.
 *
 * A request is allowed if its route is open to anyone, or if it is signed with the cluster secret.
 * Otherwise, a request for a key or a prefix is put to the access decision (buckets/access.h) once
 * the index is up to date, and any other request needs the admin permission. The metrics have a
 * permission of their own.
 *
 * The action must depend only on the method, path and query. A redirected request is authorized by
 * a ticket (secret.h), which signs only those three, so the client could change anything else.
 */
#include "master/api/permit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/offsite_key.h"
#include "common/access/secret.h"
#include "common/access/signature.h"
#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/format/index_keys.h"
#include "common/format/objects/key.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_trace.h"
#include "common/protocol/headers.h"
#include "common/protocol/offsite_copies.h"
#include "common/protocol/refusals.h"
#include "common/protocol/routes.h"
#include "common/protocol/store_backup.h"
#include "master/accounts/accounts.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/context.h"
#include "master/http/authorize.h"
#include "master/http/client_address.h"
#include "master/http/denial.h"
#include "master/http/input.h"
#include "master/http/key_era.h"
#include "master/http/sandbox.h"
#include "master/objects/catalog.h"
#include "master/objects/stored.h"

struct permit {
    struct worker *worker;
    struct http_request *req;
    enum permission permission;
    struct permit_next next;
    struct account *account;
    bool at_source; /* The source of a copy is being checked. Its destination is allowed. */
    bool may_wait;  /* An unknown access key may wait for the index to catch up. */
    bool explained; /* The bucket's settings explain the refusal. */
    size_t len;
    char path[KEY_CAPACITY]; /* The decoded key, or the prefix of a listing. */
};

/* Returns advice for an unsigned request, or NULL if the text of ST_UNSIGNED applies. Some requests
 * probably come from another server, which has no access key. */
static const char *advice_to_unsigned(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    if (http_head_has_path(head, ROUTE_ADD_VOLUME) && http_head_header(head, HEADER_IDENTITY))
        return "the master has --credentials: start the master and the volume with the same "
               "--secret FILE, or use 'larder add-volume'";
    if (http_head_has_path(head, ROUTE_CHECKPOINT))
        return "this store requires credentials. Start all masters with the same --secret FILE. "
               "For the larder command, set LARDER_ACCESS_KEY and LARDER_SECRET_KEY";
    if (http_request_is_private(req))
        return "this store requires credentials: set LARDER_ACCESS_KEY and LARDER_SECRET_KEY, or "
               "run curl with -u ACCESS_KEY:SECRET_KEY";
    return NULL;
}

/* Responds with an error. A denied anonymous request is asked to authenticate instead. */
static void refuse(const struct permit *permit, enum status st, const char *why)
{
    struct http_request *req = permit->req;
    if (st == ST_DENIED && account_is_anonymous(permit->account)) {
        st = ST_UNSIGNED;
        if (!permit->explained)
            why = advice_to_unsigned(req);
        /* Basic authentication is offered only if others cannot read the connection. */
        http_reply_headerf(req, "WWW-Authenticate", "%s realm=\"larder\"",
                           http_request_is_private(req) ? "Basic" : "AWS4-HMAC-SHA256");
    } else if (st == ST_DENIED && permit->explained) {
        http_reply_header(req, HEADER_ERROR, refusal_code(REFUSAL_DENIED_BY_BUCKET));
    }

    http_reply_status(req, st, why);
}

/* --- Whether a PUT would create a bucket --- */

/* A native PUT can create a bucket, which a policy may not allow. The functions in this section
 * find out whether the bucket exists. s3/names.h describes the bucket marker. */

#define BUCKET_MISSING                                                                             \
    "the bucket does not exist, and the policies of this access key do not allow creating it"

struct bucket_check {
    struct worker *worker;
    struct key marker;
    struct catalog page; /* Its limit is 0, so the first key is reported in `next`. */
    authorized *done;
    void *arg;
};

static void finish_bucket_check(struct bucket_check *check, enum status st)
{
    check->done(check->arg, st, st == ST_DENIED ? BUCKET_MISSING : NULL);
    catalog_free(&check->page);
    free(check);
}

/* The bucket exists if the listing has found a key. */
static void listed(void *arg, enum status st)
{
    struct bucket_check *check = arg;
    finish_bucket_check(check, st || check->page.next.len ? st : ST_DENIED);
}

/* A bucket without a marker may still have keys, so it is listed next. */
static void marker_checked(void *arg, enum status st)
{
    struct bucket_check *check = arg;
    if (st)
        catalog_start(&check->page, check->worker, listed, check);
    else
        finish_bucket_check(check, ST_OK);
}

/* Calls `done` once. The status is ST_DENIED if the bucket does not exist, which means that it has
 * neither a bucket marker nor any key. `bucket` has the form "/NAME/". */
static void bucket_check_eager(struct worker *worker, const char *bucket, size_t len,
                               authorized *done, void *arg)
{
    if (len > KEY_BUCKET_MAX + 2) {
        done(arg, ST_DENIED, BUCKET_MISSING);
        return;
    }

    struct bucket_check *check = xmalloc(sizeof *check);
    *check =
        (struct bucket_check){.worker = worker, .page.names_only = true, .done = done, .arg = arg};
    buf_add(&check->page.prefix, bucket, len);
    check->marker.len = (size_t)snprintf(check->marker.bytes, sizeof check->marker.bytes,
                                         KEY_INTERNAL "b%.*s", (int)len - 1, bucket);
    stored_check_eager(worker, &check->marker, marker_checked, check);
}

/* --- Requests for a key or a prefix --- */

/* A malformed version counts as none here. The handler refuses it. */
static struct version_id named_version(const struct http_request *req)
{
    struct version_id version;
    if (http_request_head(req)->query_len && input_version(req, "versionId", &version))
        return version;
    return (struct version_id){};
}

/* Returns whether the request is a PUT with a valid ?from=, and then sets `source` to that key. */
static bool is_copy(const struct permit *permit, struct key *source)
{
    return http_request_method(permit->req) == HTTP_PUT &&
           http_request_head(permit->req)->query_len && input_key(permit->req, "from", source);
}

/* Returns whether the request will be served as a listing of versions. The router prefers
 * "unlinked" to "list", and only the handler of "list" heeds "versions". */
static bool lists_versions(const struct http_request *req)
{
    return http_request_has(req, "versions") && http_request_has(req, "list") &&
           !http_request_has(req, "unlinked");
}

static enum action action_of(const struct permit *permit)
{
    const struct http_request *req = permit->req;
    if (permit->permission == PERMIT_READ)
        return lists_versions(req) ? ACTION_ListBucketVersions : ACTION_ListBucket;

    enum action action;
    if (permit->permission == PERMIT_DOWNLOAD || permit->at_source)
        action = ACTION_GetObject;
    else if (http_request_method(req) == HTTP_PUT || http_request_method(req) == HTTP_POST)
        action = ACTION_PutObject; /* With a POST, a client finds the shard for its PUT. */
    else
        action = ACTION_DeleteObject;
    return named_version(req).kind ? action_on_version(action) : action;
}

static struct access describe(const struct permit *permit, const char *key, size_t len)
{
    enum action action = action_of(permit);
    return (struct access){.account = permit->account,
                           .action = action,
                           .right = actions[action].right,
                           .key = key,
                           .len = len,
                           .head = http_request_head(permit->req),
                           .native = true,
                           .denial = &http_request_trace(permit->req)->denial,
                           .peer = client_address(permit->req)};
}

/* Returns a message that names the permission that the account lacks. */
static const char *missing_permission(const struct permit *permit)
{
    if (permit->at_source)
        return "this access key lacks the download or read permission for the source key in from=; "
               "see 'larder key list'";
    return denial_text(permit->account, actions[action_of(permit)].right, permit->path,
                       permit->len);
}

static void permit_free(struct permit *permit)
{
    account_release(permit->account);
    free(permit);
}

/* Continues after an access decision. It ends by serving or refusing the request, and freeing the
 * permit. */
static void decided(void *arg, enum status st, const char *why)
{
    struct permit *permit = arg;
    struct key source, copy;

    /* A copy needs a second decision, about its source. */
    if (!st && !permit->at_source && is_copy(permit, &source)) {
        permit->at_source = true;
        struct access access = describe(permit, source.bytes, source.len);
        /* The handler refuses an invalid key. */
        access.copy = key_from_bytes(&copy, permit->path, permit->len) ? NULL : &copy;
        authorize_eager(permit->worker, &access, named_version(permit->req), decided, permit);
        return;
    }

    permit->explained = why != NULL;
    if (st)
        refuse(permit, st, st == ST_DENIED && !why ? missing_permission(permit) : why);
    else if (permit->worker->master->cluster)
        gate_resume_eager(permit->worker, permit->req, permit->next.serve, permit->next.route);
    else
        permit->next.serve(permit->worker, permit->req, permit->next.route);
    permit_free(permit);
}

/* Returns the length of "/BUCKET/" if the request would create that bucket, were it missing, and
 * the account's policies do not allow that. Otherwise, it returns 0. */
static size_t bucket_that_must_exist(const struct permit *permit)
{
    if (!account_has_policies(permit->account) || action_of(permit) != ACTION_PutObject)
        return 0;
    const char *slash = permit->len ? memchr(permit->path + 1, '/', permit->len - 1) : NULL;
    if (!slash)
        return 0;

    struct access creation = describe(permit, permit->path, (size_t)(slash + 1 - permit->path));
    creation.action = ACTION_CreateBucket;
    return access_policies_allow(&creation) ? 0 : creation.len;
}

/* Continues after the decision about the request's own key, and checks that the bucket exists if
 * the account may not create it. */
static void key_decided(void *arg, enum status st, const char *why)
{
    struct permit *permit = arg;
    size_t len = st ? 0 : bucket_that_must_exist(permit);
    if (len)
        bucket_check_eager(permit->worker, permit->path, len, decided, permit);
    else
        decided(permit, st, why);
}

static void check_account(struct permit *permit);

/* Concludes gate_await_eager(). Returns false, and frees the permit, if the request was refused or
 * has started over because its account has changed. */
static bool confirm(struct permit *permit, bool passed)
{
    if (passed && accounts_confirm(permit->worker->master, permit->account))
        return true;

    account_release(permit->account);
    permit->account = NULL;
    if (passed)
        check_account(permit);
    free(permit);
    return false;
}

/* Asks for the access decision, now that the index is up to date. */
static void index_current(void *arg, bool passed)
{
    struct permit *permit = arg;
    if (!confirm(permit, passed))
        return;
    const struct access access = describe(permit, permit->path, permit->len);
    authorize_eager(permit->worker, &access, named_version(permit->req), key_decided, permit);
}

/* Authorizes a request for a key or a prefix, and takes over the account. The usual request on a
 * single master is served without allocating memory. */
static void authorize_key(const struct permit *start)
{
    const struct master *master = start->worker->master;
    const struct access access = describe(start, start->path, start->len);
    struct key source;
    bool is_allowed_now =
        !master->cluster && !is_copy(start, &source) && !bucket_that_must_exist(start) &&
        access_decide(master, &access) == ACCESS_ALLOWED && !access_hides_absence(master, &access);
    if (is_allowed_now) {
        start->next.serve(start->worker, start->req, start->next.route);
        account_release(start->account);
        return;
    }

    struct permit *permit = xmalloc(sizeof *permit);
    *permit = *start;
    if (master->cluster)
        gate_await_eager(permit->worker, permit->req,
                         permit->permission == PERMIT_DOWNLOAD ? GATE_OBJECT : GATE_STORE,
                         index_current, permit);
    else
        index_current(permit, true);
}

/* --- Authenticating --- */

static void check_again(void *permit)
{
    check_account(permit);
    free(permit);
}

/* Postpones a request whose signature check has failed with `st`, if this master's index may only
 * lack its account so far. Returns true if a copy of `start` will be checked once the index has
 * caught up. A request is postponed at most once. */
static bool check_later(const struct permit *start, enum status st)
{
    if (!st || !start->may_wait)
        return false;

    struct permit *permit = xmalloc(sizeof *permit);
    *permit = *start;
    permit->may_wait = false;
    if (accounts_catch_up(start->worker, st, check_again, permit))
        return true;

    free(permit);
    return false;
}

/* Records the sender's name, and whether it may write, for the access log. */
static void note_sender(struct http_request *req, const struct account *account)
{
    char *user = http_request_trace(req)->user;
    const char *name =
        account && !account_is_anonymous(account) ? account_display_name(account) : "";
    *(char *)mempcpy(user, name, strnlen(name, HTTP_USER_SIZE - 1)) = 0;
    http_request_trace(req)->may_write = *name && account_permissions(account) & RIGHT_WRITE;
}

/* Records for the access log whether the request comes from the holder of a ticket, or from a
 * server with the cluster secret. Call this once the request's signature or ticket has been
 * checked. */
static void note_ticket_holder(struct http_request *req)
{
    struct http_trace *trace = http_request_trace(req);
    const struct http_head *head = http_request_head(req);
    trace->by_secret = !secret_ticket_holder(head, trace->user, sizeof trace->user);
    trace->key_era = trace->by_secret ? 0 : key_era_of_ticket(head->query, head->query_len);
    trace->may_write = true; /* The master that issued the ticket has checked the permission. */
}

/* Sets the path. Returns false if it is invalid. */
static bool read_path(struct permit *permit)
{
    const struct http_head *head = http_request_head(permit->req);
    long len = input_is_listing(head)
                   ? input_listed_prefix(head, permit->path, sizeof permit->path)
                   : key_decode(permit->path, sizeof permit->path, head->path, head->path_len);
    permit->len = len < 0 ? 0 : (size_t)len;
    return len >= 0;
}

/* Sets the account and the path. Returns false if it has refused or postponed the request. */
static bool authenticate(struct permit *permit)
{
    const struct http_head *head = http_request_head(permit->req);
    char explanation[SIGNATURE_WHY];
    const struct signature_context context = {.now_ms = loop_wall_ms(),
                                              .basic = http_request_is_private(permit->req),
                                              .why = explanation};
    struct signer signer;
    explanation[0] = 0;
    key_era_note(permit->worker, permit->req);
    enum status st = signature_check(permit->worker->master->credentials, head, &context, &signer);

    if (st != ST_UNSIGNED) {
        bool postponed = check_later(permit, st);
        if (postponed)
            return false;
    }

    bool has_valid_path = read_path(permit);
    permit->account = st == ST_UNSIGNED ? account_nobody() : signer.account;
    note_sender(permit->req, permit->account);

    if (st && st != ST_UNSIGNED)
        refuse(permit, st, explanation[0] ? explanation : NULL);
    else if (signer.in_url)
        refuse(
            permit, ST_DENIED,
            "presigned URLs are accepted only on the S3 port (--s3). Create the URL for that port");
    else if (signer.version2)
        refuse(permit, ST_DENIED,
               "version 2 signatures are accepted only on the S3 port (--s3). Use version 4");
    else if (!has_valid_path)
        refuse(permit, st ? ST_DENIED : ST_BAD_REQUEST, INVALID_KEY);
    else
        return true;

    account_release(permit->account);
    return false;
}

/* Returns the ticket's holder if that is a console session that has also signed the request, and
 * otherwise account_nobody(). Such a session is not stored, so it cannot be looked up by its
 * name. */
static struct account *find_signing_holder(const struct permit *permit, const char *name)
{
    const struct signature_context context = {.now_ms = loop_wall_ms()};
    struct signer signer;
    enum status st = signature_check(permit->worker->master->credentials,
                                     http_request_head(permit->req), &context, &signer);
    if (!st && account_is_console_session(signer.account) &&
        !strncmp(account_display_name(signer.account), name, HTTP_USER_SIZE - 1))
        return signer.account;

    account_release(signer.account);
    return account_nobody();
}

/* Sets the account to the holder of the request's ticket. Returns false if the request names no
 * holder, because its sender has the cluster secret. */
static bool find_ticket_holder(struct permit *permit)
{
    char name[KEY_CAPACITY];
    if (!secret_ticket_holder(http_request_head(permit->req), name, sizeof name))
        return false;

    if (!credentials_find(permit->worker->master->credentials, name[0] ? name : NULL,
                          &permit->account))
        permit->account = find_signing_holder(permit, name);
    return true;
}

bool permit_find_sender(struct worker *worker, struct http_request *req, struct account **sender)
{
    struct permit permit = {.worker = worker, .req = req};
    *sender = NULL;
    if (!worker->master->credentials)
        return true;

    if (secret_is_set() && secret_is_claimed(http_request_head(req)))
        (void)find_ticket_holder(&permit);
    else if (!authenticate(&permit))
        return false;

    *sender = permit.account;
    return true;
}

bool permit_check_copy(struct worker *worker, struct http_request *req, const struct key *copy,
                       const struct stored *original)
{
    struct permit permit = {
        .worker = worker, .req = req, .permission = PERMIT_WRITE, .at_source = true};
    bool by_secret = secret_is_set() && secret_is_claimed(http_request_head(req));
    if (!worker->master->credentials)
        return true;

    if (by_secret) {
        /* The secret or the ticket suffices if there are no tags to inherit. */
        size_t len;
        if (!stored_headers_find(original->meta.headers, PROPERTY_TAGS, &len) ||
            !find_ticket_holder(&permit))
            return true;
    } else if (!authenticate(&permit)) {
        return false;
    }

    struct access access = describe(&permit, original->key.bytes, original->key.len);
    access.object = original->meta.headers;
    access.copy = copy;

    enum access_decision decision = access_decide(worker->master, &access);
    if (decision != ACCESS_ALLOWED)
        refuse(&permit, ST_DENIED, access_why(worker->master, &access, decision));
    account_release(permit.account);
    return decision == ACCESS_ALLOWED;
}

static bool has_path(const struct permit *permit, const char *path)
{
    return permit->len == strlen(path) && memcmp(permit->path, path, permit->len) == 0;
}

/* Returns whether the request lists the stored accounts or could change them. The decoded path
 * decides, because a ticket is valid for every spelling of its path. */
static bool needs_keys_permission(const struct permit *permit)
{
    enum http_method method = http_request_method(permit->req);
    return has_path(permit, ROUTE_ACCOUNTS) || has_path(permit, ROUTE_STORE_BACKUP) ||
           has_path(permit, ROUTE_SETTINGS_COPIES) || has_path(permit, ROUTE_TAKE) ||
           has_path(permit, ROUTE_SETTINGS ACCOUNTS_BUCKET) ||
           (has_path(permit, ROUTE_STORED KEY_SETTINGS ACCOUNTS_BUCKET) && method != HTTP_GET &&
            method != HTTP_HEAD);
}

/* Returns whether the request stores records as its sender wrote them, which could lift any lock.
 * Only shards and the commands that scan the volumes send these, and both have the cluster
 * secret. */
static bool writes_records(const struct permit *permit)
{
    return has_path(permit, ROUTE_RECONCILE) || has_path(permit, ROUTE_TAKE) ||
           (has_path(permit, ROUTE_FINDINGS) && http_request_has(permit->req, "revival"));
}

static bool reports_offsite_copy(const struct permit *permit)
{
    enum http_method method = http_request_method(permit->req);
    return has_path(permit, ROUTE_OFFSITE) && method != HTTP_GET && method != HTTP_HEAD &&
           !http_request_has(permit->req, "forget");
}

/* Returns whether an admin request must wait for the index, so that its account can be confirmed.
 * This master may not know yet that the account has been removed. It must find out before it shows
 * current data, or redirects the request with a ticket, which the leader does not question. */
static bool needs_confirmation(const struct permit *permit)
{
    const struct master *master = permit->worker->master;
    return master->cluster && !permit->next.stays_here && accounts_are_stored(master);
}

static void admin_current(void *arg, bool passed)
{
    struct permit *permit = arg;
    if (!confirm(permit, passed))
        return;
    gate_resume_eager(permit->worker, permit->req, permit->next.serve, permit->next.route);
    permit_free(permit);
}

/* Passes an authorized admin request to the gate. If the account must be confirmed first, this
 * function takes over the account, and sets start->account to NULL. */
static void pass_admin(struct permit *start)
{
    if (!needs_confirmation(start)) {
        start->next.to_gate(start->worker, start->req, start->next.route);
        return;
    }

    struct permit *permit = xmalloc(sizeof *permit);
    *permit = *start;
    start->account = NULL;
    gate_await_eager(permit->worker, permit->req, GATE_STORE, admin_current, permit);
}

/* Authenticates a request, and checks the permission that it needs. The caller keeps `permit`,
 * because a step that has to wait makes a copy. */
static void check_account(struct permit *permit)
{
    if (!authenticate(permit))
        return;

    if (permit->permission != PERMIT_ADMIN && permit->permission != PERMIT_VOLUME &&
        permit->permission != PERMIT_METRICS && !key_is_admin(permit->path, permit->len)) {
        authorize_key(permit);
        return;
    }

    /* The remaining requests are for admin routes. The access key of an off-site copy may use
     * two of them without the admin or the keys permission. */
    bool is_offsite_copy =
        (has_path(permit, ROUTE_OFFSITE) || has_path(permit, ROUTE_STORE_BACKUP)) &&
        account_is_offsite_key(permit->account);
    if (permit->permission == PERMIT_METRICS && !account_may_read_metrics(permit->account))
        refuse(permit, ST_DENIED,
               "this request needs an access key with the metrics permission, or with the admin "
               "permission and no prefix restriction; see larder-key(1)");
    else if (needs_keys_permission(permit) && !is_offsite_copy &&
             !account_may(permit->account, RIGHT_KEYS, "/", 1))
        refuse(permit, ST_DENIED,
               "this request needs an access key with the keys permission and no prefix "
               "restriction; see larder-key(1)");
    else if (secret_is_set() && writes_records(permit))
        refuse(
            permit, ST_DENIED,
            "this request changes the index directly, so it needs the cluster secret. Run the "
            "command without an access key on one of the store's machines, or add --secret FILE");
    else if (reports_offsite_copy(permit) && !is_offsite_copy)
        refuse(permit, ST_DENIED,
               "only the access key of 'larder offsite token' may report an offsite copy");
    else if (permit->permission == PERMIT_METRICS || is_offsite_copy ||
             account_may(permit->account, RIGHT_ADMIN, "/", 1))
        pass_admin(permit);
    else
        refuse(permit, ST_DENIED,
               "this request needs an access key with the admin permission and no prefix "
               "restriction (see --credentials)");
    account_release(permit->account);
}

void permit_start_eager(struct worker *worker, struct http_request *req, enum permission permission,
                        const struct permit_next *next)
{
    const struct http_head *head = http_request_head(req);
    if (permission == PERMIT_ANYONE || (permission == PERMIT_VOLUME && !secret_is_set())) {
        next->to_gate(worker, req, next->route);
    } else if (secret_is_set() && secret_is_claimed(head)) {
        const char *why = secret_refusal(head, TICKET_FOR_MASTER);
        if (why) {
            http_reply_status(req, ST_SIGNATURE, why);
            return;
        }

        note_ticket_holder(req);
        if (key_era_has_ended(worker, req))
            http_reply_status(req, ST_LAGGING, KEY_ERA_ENDED);
        else
            next->to_gate(worker, req, next->route);
    } else if (sandbox_is_forged(worker->master, req)) {
        http_reply_status(req, ST_DENIED,
                          "a web page of another origin may not use this password; if the page is "
                          "yours, name its origin in --cors");
    } else {
        check_account(&(struct permit){.worker = worker,
                                       .req = req,
                                       .permission = permission,
                                       .next = *next,
                                       .may_wait = true});
    }
}

/* --- Responses that continue --- */

/* Returns whether the account may list or watch the path, or read an admin route. */
static bool may_list(const struct permit *permit)
{
    if (key_is_admin(permit->path, permit->len))
        return account_may(permit->account, RIGHT_ADMIN, "/", 1);

    const struct access access = describe(permit, permit->path, permit->len);
    return access_decide(permit->worker->master, &access) == ACCESS_ALLOWED;
}

bool permit_still_holds(struct worker *worker, struct http_request *req)
{
    /* A follower may have had no request since the accounts changed. */
    accounts_refresh(worker->master);
    if (!worker->master->credentials || http_request_trace(req)->by_secret)
        return true;
    if (key_era_has_ended(worker, req))
        return false;

    /* The signature's date is judged as of the request's arrival. The account's expiry is judged as
     * of now, because the credentials have their own clock. */
    uint64_t age_ms = loop_now_ms() - http_request_started_ms(req);
    const struct signature_context context = {.now_ms = loop_wall_ms() - age_ms,
                                              .basic = http_request_is_private(req)};
    struct signer signer;
    enum status st =
        signature_check(worker->master->credentials, http_request_head(req), &context, &signer);

    struct permit permit = {.worker = worker,
                            .req = req,
                            .permission = PERMIT_READ,
                            .account = st == ST_UNSIGNED ? account_nobody() : signer.account};
    bool holds = (!st || st == ST_UNSIGNED) && read_path(&permit) && may_list(&permit);
    account_release(permit.account);
    return holds;
}
