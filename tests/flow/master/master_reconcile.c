/* Only one client at a time may reconcile a restored index with the volumes. */
#include "common/format/entry.h"
#include "common/format/objects/stored_headers.h"
#include "master/admin/admin.h"
#include "master/repair/janitor.h"
#include "master/shards/restored.h"
#include "master/shards/shard_requests.h"
#include "master/volumes/disks.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"

enum { MINUTE = 60000 };

void index_change_owning(struct index_change *)
{
    ck_assert_msg(!fake_index.restored, "only the end of a repair protects the older files");
}

void index_change_restored(struct index_change *, bool restored)
{
    fake_index.restored = restored;
}

void index_change_reconciling(struct index_change *)
{
    fake_index.restored = true;
}

void index_change_known_epoch(struct index *, struct index_change *, const struct epoch *)
{
}

void volumes_each_owner(struct volumes *,
                        void (*)(void *arg, const char *volume, const struct epoch *owner,
                                 bool heard),
                        void *)
{
}

void volumes_will_be_claimed(struct volumes *)
{
}

/* No disk is given up. */
void disks_read(struct volume_facts *, const struct json *)
{
}

bool volumes_find(struct volumes *, const char *, char[VOLUME_NAME_MAX + 1])
{
    return false;
}

bool volumes_facts(struct volumes *, const char *, struct volume_facts *)
{
    return false;
}

void registry_submit(struct registry *, struct registry_change *)
{
    ck_abort_msg("no volume changes");
}

void registry_change_free(struct registry_change *)
{
}

/* The store has no shards. */
bool shards_is_placed(struct shards *, const struct key *)
{
    return true;
}

void shards_seek(struct worker *, void (*done)(void *arg, enum status st), void *arg)
{
    done(arg, ST_INTERNAL);
}

void shards_purge(struct worker *, void (*done)(void *arg, enum status st), void *arg)
{
    done(arg, ST_INTERNAL);
}

void volumes_count_states(struct volumes *, size_t *writable, size_t *checked, size_t *full)
{
    *writable = *checked = *full = 0;
}

static size_t unchecked_volumes;

size_t volumes_members(struct volumes *)
{
    return unchecked_volumes;
}

void janitor_request_sweep(struct janitor *)
{
    note("sweep");
}

/* Sends the query `what` as the client `name`, and returns the response's status. */
static int says(const char *name, const char *what)
{
    client.repair = name;
    client.query = what;
    reconcile_start(&fake_worker, client_asks());
    if (fake_index.pending)
        index_commits();
    ck_assert_uint_eq(client.answers, 1);
    return client.status;
}

/* No client is reconciling at first. */
static void setup(void)
{
    master_is_new();
    index_holds("", "");
    fake_index.restored = true;
    client.path = "/admin/reconcile";
    time_passes(MINUTE);
    ck_assert_int_eq(says(NULL, "renew"), 204);
}

TEST(one_at_a_time)
{
    /* Nobody else can begin or renew while "a" holds the reconciliation. */
    ck_assert_int_eq(says("a", "begin"), 204);
    ck_assert_int_eq(says("b", "begin"), 409);
    ck_assert_int_eq(says(NULL, "renew"), 409);
    ck_assert_int_eq(says("b", "leave"), 204); /* This has no effect, because "a" holds it. */
    ck_assert_int_eq(says("b", "renew"), 409);

    /* Another client can continue once "a" has left. */
    ck_assert_int_eq(says("a", "leave"), 204);
    ck_assert_int_eq(says("b", "renew"), 204);

    /* The end is committed, and starts a sweep. */
    trace[0] = 0;
    ck_assert_int_eq(says("b", "end"), 204);
    ck_trace("commit sweep reply:204 ");
    ck_assert_int_eq(says("b", "renew"), 409); /* The index no longer counts as restored. */

    /* A new reconciliation can then begin. */
    ck_assert_int_eq(says("a", "begin"), 204);
}

TEST(one_that_says_nothing_is_forgotten)
{
    ck_assert_int_eq(says("a", "renew"), 204);
    time_passes(MINUTE - 1);
    ck_assert_int_eq(says("a", "renew"), 204);
    time_passes(MINUTE - 1);
    ck_assert_int_eq(says("b", "renew"), 409);
    time_passes(1);
    ck_assert_int_eq(says("b", "renew"), 204);
    ck_assert_int_eq(says("a", "renew"), 409);
}

/* A named client keeps an unnamed client out, but an unnamed client keeps nobody out. */
TEST(without_a_name)
{
    char name[66];
    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    ck_assert_int_eq(says(NULL, "renew"), 204);
    ck_assert_int_eq(says(name, "renew"), 409); /* This name is too long. */
    ck_assert_int_eq(says(name + 1, "renew"), 204);
    ck_assert_int_eq(says("", "renew"), 409);
}

/* The index must record who owns each disk, or the master could not claim it afterwards. */
TEST(begin_waits_for_unchecked_volumes)
{
    unchecked_volumes = 1;
    client.repair = "a";
    client.query = "begin";
    reconcile_start(&fake_worker, client_asks());
    time_passes(1000);
    ck_assert(!fake_index.pending);
    unchecked_volumes = 0;
    time_passes(1000);
    index_commits();
    ck_assert_int_eq(client.status, 204);
}

TEST(long_labels_fit_into_a_log_entry)
{
    SCOPED_BUF headers = {}, body = {};
    buf_addf(&headers, STORED_ENCRYPTED ": 1\n" INDEXED_LABEL ": %0130000d\nExpires: 0\n", 1);
    const struct meta meta = {.headers = headers.data};
    fake_index.meta = &meta;
    fake_index.meta_is_of_version = true;

    /* Twenty records with a label of 130,000 bytes each arrive in one request. */
    for (int i = 0; i < 20; i++)
        buf_addf(&body,
                 "%s{\"key\":\"/b/%d\",\"value\":\"L1 live 9 larder - v1:1\",\"known\":true}",
                 i ? "," : "{\"records\":[", i);
    buf_adds(&body, "]}");
    client.query = "";
    client.length = (int64_t)body.len;
    reconcile_start(&fake_worker, client_asks());
    (void)client_sends(body.data, body.len);
    client_ends(ST_OK);

    /* The change still fits, because the later records are stored without their labels. */
    const struct buf *ops = &fake_index.pending->ops;
    const char *last = STORED_ENCRYPTED ": 1\nExpires: 0\n";
    ck_assert(ops->len > headers.len && ops->len <= ENTRY_OPS_MAX);
    ck_assert_str_eq(ops->data + ops->len - strlen(last), last);

    index_commits();
    ck_assert_int_eq(client.status, 204);
}

int main(void)
{
    return run_tests_with_fixture(setup, client_free);
}
