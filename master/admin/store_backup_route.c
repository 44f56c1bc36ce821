/*
 * Handles GET ROUTE_STORE_BACKUP (common/protocol/store_backup.h). The response has no secret in
 * the clear, so the access key of an offsite copy may fetch it.
 *
 * Argon2 needs 64 MiB and a tenth of a second. So that requests cannot exhaust the master, it
 * serves one at a time, on the thread pool, and reuses its last result while nothing has changed.
 */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret_cipher.h"
#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/store_backup.h"
#include "common/store_key/key_ring.h"
#include "master/accounts/exports.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/lineage.h"
#include "master/shards/route.h"

/* A result is reused only for this long, because it contains its time. */
enum { REUSE_MS = 60 * 1000 };

struct saving {
    struct index *index;
    struct http_request *req;
    struct pool_job job;
    struct buf export, password, key_ring, key_ids;
    struct buf response;
    enum status st;
};

static atomic_flag is_saving = ATOMIC_FLAG_INIT;

/* The last encryption. It belongs to the request that has set `is_saving`. */
static struct {
    struct buf input, encrypted;
    uint64_t until_ms;
} last;

/* --- On the thread pool --- */

/* Makes `last.encrypted` the encrypted form of the content. */
static bool encrypt_content(const struct backup_content *content, const char *password)
{
    SCOPED_BUF input = {};
    buf_addf(&input, "%s\n%s\n%s\n%s", password, content->store, content->key_ring,
             content->export);
    for (size_t i = 0; i < SHARED_SETTINGS; i++)
        buf_addf(&input, "\n%s", content->settings.values[i]);
    if (loop_now_ms() < last.until_ms && buf_equal(&input, &last.input))
        return true;

    last.until_ms = 0;
    buf_free(&last.input);
    buf_free(&last.encrypted);
    if (!store_backup_encrypt(content, password, &last.encrypted))
        return false;

    buf_assign(&last.input, &input);
    last.until_ms = loop_now_ms() + REUSE_MS;
    return true;
}

static enum status write_response(struct saving *saving, const struct backup_settings *settings)
{
    struct lineage lineage;
    enum status st = lineage_read(saving->index, &lineage);
    if (st)
        return st;

    const char *password = buf_text(&saving->password);
    struct store_backup backup = {.settings = *settings,
                                  .keys = store_backup_judge_password(password),
                                  .encrypted = "",
                                  .key_ids = ""};
    if (backup.keys == BACKUP_KEYS_ENCRYPTED) {
        const struct backup_content content = {.store = lineage.store,
                                               .time_ms = loop_wall_ms(),
                                               .settings = *settings,
                                               .key_ring = buf_text(&saving->key_ring),
                                               .export = buf_text(&saving->export)};
        if (!encrypt_content(&content, password))
            return ST_INTERNAL;
        backup.encrypted = buf_text(&last.encrypted);
        backup.key_ids = buf_text(&saving->key_ids);
    }

    store_backup_write(&saving->response, &backup);
    return ST_OK;
}

/* Sets *roster to NULL if the store has none, because `larder server` does not run it, or because
 * it has no cluster secret. */
static enum status read_roster(struct index *index, struct roster **roster)
{
    SCOPED_BUF text = {};
    enum status st = index_get_roster(index, &text);
    *roster = st ? NULL : roster_parse(buf_text(&text), text.len);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;
    return *roster ? ST_OK : ST_CORRUPT;
}

/* Adds the settings that are secrets. One that cannot be decrypted is useless to this store too. */
static void add_secrets(struct backup_settings *settings, const struct roster *roster,
                        struct wire_memory *memory)
{
    for (enum roster_option i = ROSTER_OPTIONS; roster && i < ROSTER_VALUES; i++) {
        SCOPED_BUF value = {};
        const char *encrypted = roster->options[i];
        if (encrypted && secret_decrypt(&value, ROSTER_SECRET_PURPOSE, encrypted,
                                        strlen(encrypted)) != DECRYPT_FAILED)
            settings->values[i] = wire_copy(memory, buf_text(&value));
    }
}

static void save(void *arg)
{
    struct saving *saving = arg;
    struct roster *roster;
    saving->st = read_roster(saving->index, &roster);
    if (saving->st)
        return;

    struct wire_memory memory = {};
    struct backup_settings settings = store_backup_settings(roster, &memory);
    add_secrets(&settings, roster, &memory);
    saving->st = write_response(saving, &settings);
    wire_memory_free(&memory);
    roster_free(roster);
}

/* --- On the event loop --- */

static void finish(struct saving *saving, enum status st, const char *why)
{
    struct http_request *req = saving->req;
    atomic_flag_clear(&is_saving);
    if (st) {
        http_reply_status(req, st, why);
    } else {
        log_event(LOG_INFO, "master", "request=%s peer=%s event=store-backed-up",
                  http_request_id(req), http_request_peer(req));
        http_reply_header(req, "Cache-Control", "no-store");
        http_text_reply(req, 200, HTTP_TEXT_JSON, &saving->response);
    }

    buf_free(&saving->export);
    buf_free(&saving->password);
    buf_free(&saving->key_ring);
    buf_free(&saving->key_ids);
    buf_free(&saving->response);
    free(saving);
}

static void saved(void *arg)
{
    struct saving *saving = arg;
    finish(saving, saving->st, NULL);
}

void store_backup_start(struct worker *worker, struct http_request *req)
{
    /* The first shard's ID is the one by which a copy knows the store. */
    if (route_to_first(worker, req))
        return;

    if (atomic_flag_test_and_set(&is_saving)) {
        http_reply_status(req, ST_BUSY, "another backup is in progress; try again");
        return;
    }

    struct saving *saving = xmalloc(sizeof *saving);
    *saving =
        (struct saving){.index = worker->master->index,
                        .req = req,
                        .job = {.run = save, .done = saved, .arg = saving, .loop = worker->loop}};

    /* The present key is saved even before its first use, which may precede the next night. The IDs
     * are listed first, because the ring may grow meanwhile. */
    key_ring_list_ids(key_ring_of_process(), &saving->key_ids);
    key_ring_format(key_ring_of_process(), &saving->key_ring);

    const char *why = accounts_export(worker->master, &saving->export, &saving->password);
    if (why)
        finish(saving, ST_LAGGING, why);
    else if (!pool_submit(worker->master->pool, &saving->job))
        finish(saving, ST_BUSY, NULL);
}
