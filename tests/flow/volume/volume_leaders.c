/*
 * Tests changes of leader. A request of the old leader changes nothing if it is still waiting for
 * the disk when that is claimed by a new leader.
 */
#include "common/base/release.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "tests/flow/volume/volume_fixture.h"

static const char value[] = "a value";
static char path[256]; /* The key's path, "/sv00/aa/bb/NAME". */

/* --- A disk that delays one open --- */

static atomic_bool hold_next;
static atomic_bool is_held;
static atomic_bool let_go;

/* Delays only a path with the key's "aa/bb", because the server opens other files at any time. */
static int holding_open(int dir, const char *name, int flags, mode_t mode)
{
    if (memmem(name, strlen(name), path + strlen("/sv00/"), strlen("aa/bb")) &&
        atomic_exchange(&hold_next, false)) {
        atomic_store(&is_held, true);
        wait_until_set(&let_go);
    }
    return disk_real.open(dir, name, flags, mode);
}

static void begin(void)
{
    static const char text[] = "/a key";
    static struct disk disk;
    struct key key;
    struct buf name = {};
    ck_assert_int_eq(key_from_bytes(&key, text, sizeof text - 1), ST_OK);
    ck_assert_int_eq(name_path(&name, &key, 0, NAMING_LARDER, REPLICA_LABEL), ST_OK);
    (void)snprintf(path, sizeof path, "/sv00%s", buf_text(&name));
    buf_free(&name);
    disk = disk_real;
    disk.open = holding_open;
    volume_make_dir();
    volume_start(&disk);
    atomic_store(&hold_next, false);
    atomic_store(&is_held, false);
    atomic_store(&let_go, false);
    ck_assert_int_eq(ask("PUT", path, value, sizeof value, NULL), 201);
    claim_sv00_for(OLD_EPOCH, NULL);
}

static void end(void)
{
    volume_stop();
    volume_remove_dir();
}

static void ck_untouched(void)
{
    char directory[256];
    ck_assert_int_eq(ask_plain("GET", path), 200);
    ck_assert(body_is(value, sizeof value));
    (void)snprintf(directory, sizeof directory, "%.*s/?meta", (int)(strrchr(path, '/') - path),
                   path);
    ck_assert_int_eq(ask_plain("GET", directory), 200);
    ck_assert(!body_has("unlinked"));
}

static void ck_tombstones(bool any)
{
    ck_assert_int_eq(ask_plain("GET", "/admin/tombstones?place=/sv00"), 200);
    ck_assert_int_eq(body_has("generation"), any);
}

/* Sends a request with two headers, and returns the status. Any thread may call this. */
static int ask_as(const char *method, const char *at, const char *epoch, const char *field)
{
    struct http_fetcher *own = http_fetcher_new();
    char url[512];
    const char *const fields[] = {epoch, field, NULL};
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s", server_port(volume), at);
    const struct http_call_spec spec = {
        .method = method, .url = url, .headers = fields, .timeout_ms = PATIENCE_MS};
    int status = own && !http_fetch(own, &spec) ? http_fetch_status(own) : -1;
    http_fetcher_free(own);
    return status;
}

/* --- The old leader, on a thread of its own --- */

struct sender {
    pthread_t thread;
    const char *method, *field;
    int status;
};

static void *send_one(void *arg)
{
    struct sender *sender = arg;
    sender->status = ask_as(sender->method, path, AS(OLD_EPOCH), sender->field);
    return NULL;
}

/* A request is admitted while its epoch is current, but reaches the disk only after that epoch. */
LOOP_TEST(test_what_waits_for_a_disk, 4)
{
    static const struct sender all[] = {{.method = "DELETE"},
                                        {.method = "UNLINK"},
                                        {.method = "DELETE", .field = "Larder-Tombstone: 7"},
                                        {.method = "DELETE", .field = "Larder-Tombstone: drop"}};

    struct sender sender = all[_i];
    begin();
    bool drops = sender.field && strstr(sender.field, "drop");
    if (drops) { /* The key has a tombstone, and an object again. */
        ck_assert_int_eq(ask_as("DELETE", path, AS(OLD_EPOCH), "Larder-Tombstone: 3"), 204);
        ck_assert_int_eq(ask("PUT", path, value, sizeof value, AS(OLD_EPOCH)), 201);
    }

    /* The new leader claims the disk while the request is held. */
    atomic_store(&hold_next, true);
    ck_assert_int_eq(pthread_create(&sender.thread, NULL, send_one, &sender), 0);
    wait_until_set(&is_held);
    claim_sv00_for(NEW_EPOCH, OLD_EPOCH);
    atomic_store(&let_go, true);
    ck_assert_int_eq(pthread_join(sender.thread, NULL), 0);

    /* The request is refused, and has changed nothing. */
    ck_assert_int_eq(sender.status, 503);
    ck_untouched();
    ck_tombstones(drops);
    ck_assert_uint_eq(files_in("sv00/.larder/tmp"), 0);
    end();
}

/* The first release had terms instead of epochs. The previous release may send both. */
TEST(a_leader_without_epochs_is_refused)
{
    begin();

    ck_assert_int_eq(ask("DELETE", path, NULL, 0, "Larder-Term: 5"), 403);
    ck_assert(body_has(RELEASE_UPGRADE_STEP));
    ck_untouched();

    ck_assert_int_eq(ask_as("DELETE", path, AS(OLD_EPOCH), "Larder-Term: 5"), 204);
    end();
}

int main(void)
{
    return run_tests();
}
