/*
 * Runs a command of MinIO's admin API. A command that changes anything runs on the leader.
 *
 * 1. mc_start() makes sure that the request is not meant for a bucket named "minio". begin() checks
 *    that the sender may run the command, and reads the body.
 * 2. If the request or the response is encrypted, derive() computes the encryption key on a thread.
 * 3. perform() translates the command. A change of the accounts is translated within
 *    accounts_change(), so that concurrent commands cannot undo each other.
 * 4. respond() sends the result.
 */
#include "master/s3/mc_admin/mc_call.h"

#include <stdcountof.h>

#include "common/access/accounts/rename_warning.h"
#include "common/access/payload.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/mc_cipher.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/context.h"
#include "master/http/request_log.h"
#include "master/objects/accounts_change.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/checksums.h"
#include "master/s3/minio.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

#define NOT_ENCRYPTED "The body is not encrypted with the secret key that signed the request"

struct run {
    struct mc_call call;
    const struct mc_command *command;
    struct buf encrypted; /* The body of the request, and later that of the response. */
    struct pool_job job;  /* Derives `key` on a thread. */
    struct mc_key key;
    bool has_key;
    struct accounts_change storing; /* The change that stores the accounts. */
    enum s3_error error;            /* Why translate() has returned ST_BAD_REQUEST, or S3_OK. */
};

static void forget_result(struct mc_call *call)
{
    account_table_free(&call->table);
    call->table = (struct account_table){};
    account_text_free(&call->found);
    account_request_free(&call->change);
    wire_memory_free(&call->groups.memory);
    call->groups = (struct group_list){};
    call->group_change = (struct group_change){};
    buf_free(&call->names);
    buf_free(&call->out);
    call->is_corrupt = false;
}

static void run_clear(void *state)
{
    struct run *run = state;
    forget_result(&run->call);
    buf_free(&run->call.subject);
    buf_free(&run->call.value);
    buf_free(&run->call.text);
    mc_body_free(&run->call.body);
    buf_free(&run->encrypted);
}

/* Returns true if the command reads or changes the accounts, and not a quota or the store's
 * state. */
static bool is_on_accounts(const struct run *run)
{
    return run->command->operation.target == ON_STORE && !(run->command->flags & MC_STATUS);
}

/* --- 4. The response --- */

static void respond(struct run *run, enum status st, const char *why)
{
    struct s3 *s3 = run->call.s3;
    bool encrypts = run->command->flags & MC_ENCRYPTS;
    const struct buf *body = encrypts ? &run->encrypted : &run->call.out;

    buf_clear(&run->encrypted);
    if (!st && encrypts && !mc_encrypt(&run->key, &run->call.out, &run->encrypted))
        st = ST_INTERNAL;

    if (st == ST_BAD_REQUEST && run->error) {
        s3_refuse(s3, run->error, run->call.why);
    } else if (st == ST_BAD_REQUEST || st == ST_CONDITION) {
        s3_refuse(s3, S3_XMinioAdminInvalidArgument, why);
    } else if (s3_check(s3, st, why)) {
        http_reply_header(s3->req, "Cache-Control", "no-store");
        http_reply(s3->req, run->command->flags & MC_NO_CONTENT ? 204 : 200, body->data, body->len);
        s3_free(s3);
    }
}

/* --- 3. The command --- */

/*
 * Runs the command's translation against the current accounts. Returns ST_BAD_REQUEST, and sets
 * `error`, if the translation refuses the command.
 */
static enum status translate(struct run *run, struct buf *why)
{
    struct mc_call *call = &run->call;
    struct master *master = call->s3->worker->master;
    forget_result(call);

    const char *unavailable = is_on_accounts(run) ? accounts_read_all(master, &call->table) : NULL;

    /* Check the sender's access key again, because it may have been removed while the request
     * waited. */
    accounts_refresh(master);
    if (call->s3->signer.account &&
        !credentials_still_have(master->credentials, call->s3->signer.account))
        unavailable = ACCOUNT_CHANGED;
    if (unavailable) {
        buf_adds(why, unavailable);
        return ST_LAGGING;
    }

    run->error = run->command->translate(call);
    if (call->is_corrupt) {
        buf_adds(why, ACCOUNTS_INVALID);
        return ST_CORRUPT;
    }
    return run->error ? ST_BAD_REQUEST : ST_OK;
}

/* Translates the command, and applies its change to the table. The table is stored even if a
 * successful command changes nothing, because this shard's copy may be outdated, or an earlier
 * attempt may not have reached the other shards. */
static enum status edit(void *arg, struct account_table *table, struct buf *why)
{
    struct run *run = arg;
    enum status st = translate(run, why);
    table->changed = true;

    /* This "error" stores the table too. stored() still reports it to the client. */
    if (st == ST_BAD_REQUEST && run->error == S3_XMinioAdminPolicyChangeAlreadyApplied)
        return ST_OK;

    if (st || !run->call.change.name.len)
        return st;

    const struct master *master = run->storing.worker->master;
    if (run->call.group_change.name)
        return accounts_apply_group(master, table, &run->call.group_change, why);
    return accounts_apply_request(master, table, &run->call.change, why);
}

static void warn_of_policy(const struct account_request *change)
{
    SCOPED_BUF ignored = {}, why = {};
    const char *document = change->wanted.details[DETAIL_DOCUMENT];
    const char *dialect = change->wanted.details[DETAIL_DIALECT];
    if (document && accounts_check_policy(document, dialect, &ignored, &why) && ignored.len)
        log_event(LOG_WARN, "master",
                  "account=%s warning=\"These actions have no effect in larder: %.256s\"",
                  change->name.data, ignored.data);
    const char *warning = document ? rename_warning(document) : NULL;
    if (warning)
        log_event(LOG_WARN, "master", "account=%s warning=\"%s\"", change->name.data, warning);
}

static void stored(void *arg, enum status st, const char *why, const struct account_table *)
{
    struct run *run = arg;
    const struct s3 *s3 = run->call.s3;
    const struct account_request *change = &run->call.change;
    if (!st && change->name.len) {
        const char *event = change->action == ACCOUNT_REMOVE ? "account-removed" : "account-stored";
        log_event(LOG_INFO, "master", "request=%s peer=%s event=%s account=%s",
                  http_request_id(s3->req), s3->peer ? s3->peer : http_request_peer(s3->req), event,
                  change->name.data);
        request_log_note_change(s3->req, event, change->name.data);
        warn_of_policy(change);
    }

    respond(run, !st && run->error ? ST_BAD_REQUEST : st, why);
}

static void perform(struct run *run)
{
    struct mc_call *call = &run->call;
    struct s3 *s3 = call->s3;
    SCOPED_BUF why = {};

    if (run->command->body && !mc_body_parse(&call->body, run->command->body, &call->text, &why)) {
        respond(run, ST_BAD_REQUEST, why.data);
        return;
    }

    if (is_on_accounts(run) && !s3_reads(s3)) {
        run->storing = (struct accounts_change){.worker = s3->worker,
                                                .request_id = http_request_id(s3->req),
                                                .edit = edit,
                                                .done = stored,
                                                .arg = run};
        accounts_change(&run->storing);
        return;
    }

    enum status st = translate(run, &why);
    if (st || s3_reads(s3)) {
        respond(run, st, why.data);
        return;
    }

    /* The only other command that changes something sets a bucket's quota. */
    const struct settings_change change = {.text[SETTING_QUOTA] = buf_text(&call->out)};
    s3_change_settings(s3, &change, 200);
}

/* --- 2. The encryption key --- */

/*
 * Computes the encryption key from the sender's secret key, on a thread. An encrypted request has
 * supplied the key's parameters. Otherwise, new parameters are chosen for the response.
 */
static void derive(void *arg)
{
    struct run *run = arg;
    run->has_key = false;
    if (!(run->command->flags & MC_DECRYPTS) && !mc_key_choose(&run->key))
        return;
    run->has_key = mc_key_derive(&run->key, account_secret(run->call.s3->signer.account));
}

static void derived(void *arg)
{
    struct run *run = arg;
    if (!run->has_key) /* Argon2 needs 64 MiB, and may not get them. */
        respond(run, ST_NO_MEMORY, NULL);
    else if (run->command->flags & MC_DECRYPTS &&
             !mc_decrypt(&run->key, &run->encrypted, &run->call.text))
        respond(run, ST_BAD_REQUEST, NOT_ENCRYPTED);
    else
        perform(run);
}

/* --- 1. The request --- */

static struct buf *received(struct run *run)
{
    return run->command->flags & MC_DECRYPTS ? &run->encrypted : &run->call.text;
}

static size_t body_received(void *arg, const char *data, size_t len)
{
    struct run *run = arg;
    if (received(run)->len + len > MC_BODY_MAX)
        s3_refuse(run->call.s3, S3_MaxMessageLengthExceeded, "The body is larger than 64 KiB");
    else
        buf_add(received(run), data, len);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct run *run = arg;
    const struct worker *worker = run->call.s3->worker;
    run->job = (struct pool_job){.run = derive, .done = derived, .arg = run, .loop = worker->loop};

    if (st)
        respond(run, st, NULL);
    else if (!(run->command->flags & (MC_DECRYPTS | MC_ENCRYPTS)))
        perform(run);
    else if (run->command->flags & MC_DECRYPTS && !mc_key_read(&run->key, &run->encrypted))
        respond(run, ST_BAD_REQUEST, NOT_ENCRYPTED);
    else if (!pool_submit(worker->master->key_derivation, &run->job))
        respond(run, ST_BUSY, NULL);
}

/* Checks that the sender may run the command. If not, it responds with an error and returns false.
 * TLS is not required, because secret keys are sent only in encrypted bodies. Signature Version 2
 * is refused, because it does not sign the query parameters. */
static bool check_sender(struct s3 *s3, bool for_status)
{
    const struct signer *signer = &s3->signer;
    if (!signer->account && for_status)
        return true;
    if (!signer->account)
        return s3_check(s3, ST_NOT_IMPLEMENTED,
                        "This store has no users, because it has no access keys. Give it a root "
                        "access key; see larder-security(7)");

    if (!signer->has_key || signer->in_url)
        return s3_check(s3, ST_DENIED, "Sign this request with Signature Version 4");

    if (account_may(signer->account, for_status ? RIGHT_ADMIN : RIGHT_KEYS, "/", 1))
        return true;
    if (for_status)
        return s3_check(s3, ST_DENIED,
                        "The store's state needs the admin permission. To wait for the store with "
                        "any access key, use 'mc ready'");
    return s3_check(s3, ST_DENIED,
                    "Managing users and policies needs the keys permission, which no policy "
                    "grants. Use the root access key");
}

/* Reads call->subject and call->value from the query. Their parameters have different names in
 * different commands, but no command that uses them accepts more than one name for each. */
static bool read_query(struct mc_call *call)
{
    static const char *const subjects[] = {"accessKey", "name", "user", "group", "userOrGroup"};
    const struct s3 *s3 = call->s3;
    for (size_t i = 0; i < countof(subjects); i++)
        if (s3_has_parameter(s3, subjects[i]) && !s3_parameter(s3, subjects[i], &call->subject))
            return false;
    return s3_parameter(s3, s3_has_parameter(s3, "status") ? "status" : "policyName", &call->value);
}

static void begin(struct s3 *s3)
{
    static const struct http_body_sink sink = {body_received, body_ended};
    struct run *run = s3_state(s3, sizeof *run, run_clear);
    run->command = (const struct mc_command *)s3->operation;
    if (s3->operation->target == ON_STORE && !check_sender(s3, run->command->flags & MC_STATUS))
        return;

    if (!read_query(&run->call)) {
        s3_refuse(s3, S3_InvalidArgument, NULL);
    } else if (s3_open_payload(s3, true)) {
        struct http_source *source = payload_source(s3->payload);
        source->read(source, &sink, run);
    }
}

static void minio_bucket_found(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        begin(s3);
    else if (!st && s3_may_be_minio_object(s3)) /* The local index has caught up meanwhile. */
        s3_fail(s3, ST_LAGGING, "This master has only just learned of the bucket. Try again");
    else if (s3_check(s3, st, NULL))
        s3_refuse(s3, S3_InvalidRequest,
                  "Nothing was done, because this request could be meant for MinIO's admin API or "
                  "for the bucket 'minio'. For the admin API, add 'madmin-go' to the User-Agent. "
                  "See larder-minio-policies(7), 'mc admin'");
}

void mc_start(struct s3 *s3)
{
    struct key bucket;
    if (s3_is_from_admin_client(s3))
        begin(s3);
    else if (s3_check(s3, key_from_bytes(&bucket, MINIO_BUCKET, strlen(MINIO_BUCKET)), NULL))
        s3_find_bucket_eager(s3, &bucket, false, minio_bucket_found);
}
