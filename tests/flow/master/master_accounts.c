/*
 * Which accounts are in force on a master, and how it stores revocations and the sign-in secret.
 *
 * The accounts come from a table that is stored encrypted in the index, and from the master's
 * credentials file. The file's role says how they relate: its accounts are additional
 * (SOURCE_SEPARATE, the default), it is a copy of the table (SOURCE_MIRROR), or its changes are
 * imported into the table (SOURCE_IMPORT).
 *
 * A line of a file is "ACCESS_KEY SECRET_KEY PERMISSIONS". A table begins with "REVISION HORIZON".
 * Each further line has the revision of the account's last change, two numbers about imports, and
 * then a line of a file, or only the name of a removed account.
 */
#include "common/access/web_session.h"
#include "master/accounts/accounts.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/policy.h"
#include "master/buckets/table.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/clock.h"
#include "master/index/trust.h"
#include "master/objects/settings_change.h"
#include "master/objects/sign_in_secret.h"
#include "master/shards/old_servers.h"
#include "master/shards/settings_copies.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/common/access/token_fixture.h"
#include "tests/unit/fake.h"

/* This table has the accounts "a" and "b". The account "gone" was removed at revision 100. */
#define TABLE    "100 0\n50 0 0 a 1 read\n50 0 0 b 2 read\n100 0 0 gone\n"
#define OWN_FILE "own 3 read\n"

/* What is wrong with the master's index. */
enum flaw {
    INTACT,
    RESTORED,       /* It was restored, so its table may be outdated. */
    INCOMPLETE,     /* It may lack some buckets' settings, among which the table is stored. */
    UNREAD,         /* The table cannot be read. */
    OTHER_SECRET,   /* The table was encrypted with an unknown cluster secret. */
    PREVIOUS_SECRET /* It was encrypted with the previous cluster secret, which the master has. */
};

static enum flaw flaw;
static struct config config;
static struct master fake_master;
static struct worker fake_worker = {.master = &fake_master, .random = 1};
static struct bucket_settings settings;
static struct {
    settings_changed *done;
    void *arg;
    struct bucket_settings after;
} pending;

/* --- The fakes --- */

const struct bucket_settings *buckets_find(const struct buckets *buckets UNUSED,
                                           const char *name UNUSED, size_t len UNUSED)
{
    settings.unknown = flaw == UNREAD;
    return settings.number ? &settings : NULL;
}

bool bucket_settings_incomplete(const struct master *master UNUSED)
{
    return flaw == INCOMPLETE;
}

bool bucket_settings_trusted(const struct master *master UNUSED)
{
    return flaw != RESTORED;
}

enum status trust_miss(const struct master *master UNUSED)
{
    return flaw == RESTORED ? ST_LAGGING : ST_NOT_FOUND;
}

const char *trust_why(const struct master *master UNUSED, char text[TRUST_WHY] UNUSED)
{
    return NULL;
}

const char *health_explain(struct master *master UNUSED, enum status st UNUSED,
                           char text[HEALTH_TEXT] UNUSED)
{
    return NULL;
}

uint64_t clock_latest_ms(const struct master *master UNUSED)
{
    return WALL_MS;
}

uint64_t clock_earliest_ms(const struct master *master UNUSED)
{
    return 0;
}

const char *cluster_why_no_index(struct cluster *cluster UNUSED)
{
    return NULL;
}

static enum status readiness;

enum status cluster_ready(struct cluster *cluster)
{
    return cluster ? readiness : ST_OK;
}

void read_index_pass(struct cluster *cluster UNUSED, struct read_index_wait *wait,
                     uint64_t sequence UNUSED)
{
    wait->done(wait->arg, ST_OK);
}

enum status settings_change(struct worker *worker UNUSED, const char *request_id UNUSED,
                            const char *bucket UNUSED, const struct settings_change *change,
                            settings_changed *done, void *arg)
{
    pending.done = done;
    pending.arg = arg;
    pending.after.text[SETTING_ACCOUNTS] = strdup(change->text[SETTING_ACCOUNTS]);
    return ST_OK;
}

/* Another shard refuses every copy. */
enum status settings_spread(struct worker *worker UNUSED, const char *bucket UNUSED,
                            settings_copied *done, void *arg)
{
    done(arg, ST_SHARD_UNAVAILABLE);
    return ST_OK;
}

/* A parsed policy is only its text. */
FAKE(struct policy *, policy_parse_stored, const char *text, const char *dialect UNUSED,
     struct buf *ignored UNUSED, char why[POLICY_WHY] UNUSED)
{
    return (struct policy *)strdup(text);
}

FAKE(void, policy_free, struct policy *policy)
{
    free(policy);
}

/* --- The store --- */

static void set_document(const char *document)
{
    free(settings.text[SETTING_ACCOUNTS]);
    settings.text[SETTING_ACCOUNTS] = strdup(document);
    settings.digest = ++settings.number;
}

static void set_table(const char *table)
{
    SCOPED_BUF text = BUF_INIT, document = BUF_INIT;
    buf_adds(&text, table);
    ck_assert(accounts_encrypt(&document, settings.number, &text));
    set_document(document.data);
}

/* Stores the pending change, if there is one, unless it is outdated or `st` is an error. */
static void complete_change(enum status st)
{
    struct setting_error error = {0};
    char **document = &pending.after.text[SETTING_ACCOUNTS];
    if (!*document)
        return;
    if (!encrypted_accounts_kind.check(&settings, &pending.after, &error))
        st = ST_BAD_REQUEST;
    if (!st)
        set_document(*document);
    free(*document);
    *document = NULL;
    pending.done(pending.arg, st, &error);
}

static void stop(void)
{
    accounts_free(&fake_master);
    free(settings.text[SETTING_ACCOUNTS]);
    settings = (struct bucket_settings){0};
    fake_master = (struct master){.config = &config};
}

/* Restarts the master with this table and this credentials file. Either may be NULL. */
static void start(const char *table, enum flaw with, const char *file, enum account_source role)
{
    SCOPED_BUF why = BUF_INIT;
    char problem[SECRET_WHY];
    stop();
    use_secret(with == OTHER_SECRET || with == PREVIOUS_SECRET ? ANOTHER_SECRET : CLUSTER_SECRET);
    if (table)
        set_table(table);
    use_secret(CLUSTER_SECRET);
    ck_assert(
        secret_setup_previous(with == PREVIOUS_SECRET ? file_with(ANOTHER_SECRET) : NULL, problem));
    config =
        (struct config){.credentials = file ? file_with(file) : NULL, .credentials_role = role};
    ck_assert(!accounts_open(&fake_master, &why));
    flaw = INTACT;
    accounts_refresh(&fake_master);
    flaw = with;
}

/* `expected` lists the access keys that exist and have not expired. */
static void assert_in_force(const char *name, const char *expected)
{
    static const char *const access_keys[] = {"a", "b", "gone", "own"};
    SCOPED_BUF found = BUF_INIT;
    accounts_refresh(&fake_master);
    FOR_EACH (row, access_keys) {
        struct account *account;
        if (credentials_find(fake_master.credentials, *row, &account) &&
            !credentials_have_expired(fake_master.credentials, account, 0))
            buf_addf(&found, "%s%s", found.len ? " " : "", *row);
        account_release(account);
    }
    assert_text(name, buf_text(&found), expected);
}

/* --- The tests --- */

START_TEST(accounts_that_may_be_outdated_grant_nothing)
{
    static const struct {
        const char *name, *table, *file, *in_force;
        const char *cause; /* A part of the reason why some accounts may be missing. */
        enum flaw flaw;
        enum account_source role;
    } rows[] = {
        {"an intact index", TABLE, OWN_FILE, .in_force = "a b own"},
        {"no file", TABLE, .in_force = "a b"},
        {"expired by the later clock", TABLE, "own 3 read,expires=1970-01-02", .in_force = "a b"},
        {"a restored index", TABLE, OWN_FILE, "own", "restored", .flaw = RESTORED},
        {"an incomplete index", TABLE, OWN_FILE, "own", "not received", .flaw = INCOMPLETE},
        {"no table so far", NULL, OWN_FILE, "own", "not received", .flaw = INCOMPLETE},
        {"an unread table", TABLE, OWN_FILE, "own", "cannot be read", .flaw = UNREAD},
        {"another secret", TABLE, NULL, "", "another cluster secret", .flaw = OTHER_SECRET},
        {"the previous secret", TABLE, NULL, "a b", .flaw = PREVIOUS_SECRET},
        {"an invalid table", TABLE "101 0 0 c\n", NULL, "", .cause = "cannot parse"},
        {"an empty mirror", NULL, "", "", "not received", .role = SOURCE_MIRROR},
        {"an old mirror confirms only equal secret keys", TABLE,
         "a 1 write\nb 9 read\ngone 4 read\n#revision=40\n", "a", "restored", RESTORED,
         SOURCE_MIRROR},
        {"a newer mirror stands in", TABLE, OWN_FILE "#revision=200\n", "own", "restored", RESTORED,
         SOURCE_MIRROR},
    };

    FOR_EACH (row, rows) {
        start(row->table, row->flaw, row->file, row->role);
        assert_in_force(row->name, row->in_force);
        assert_cause(row->name, credentials_why_incomplete(fake_master.credentials), row->cause);
    }
}
END_TEST

START_TEST(a_built_in_policy_is_suspended_while_a_stricter_one_may_exist)
{
#define USER     "own 3 download #+iam policies=readwrite\n"
#define STRICTER "policy#readwrite none download #+iam document={}\n"
    const struct {
        const char *name, *table, *file, *document;
        enum flaw flaw;
        enum account_source role;
    } rows[] = {
        {"an intact index", TABLE, USER, builtin_policy("readwrite"), INTACT, SOURCE_SEPARATE},
        {"a restored index", TABLE, USER, POLICY_DENY_ALL, RESTORED, SOURCE_SEPARATE},
        {"a restored policy", TABLE "50 0 0 " STRICTER, USER, POLICY_DENY_ALL, RESTORED,
         SOURCE_IMPORT},
        {"the file has the policy", TABLE, USER STRICTER, "{}", RESTORED, SOURCE_SEPARATE},
        {"a mirror would have it", TABLE, USER, builtin_policy("readwrite"), RESTORED,
         SOURCE_MIRROR},
    };
    FOR_EACH (row, rows) {
        struct account *user;
        start(row->table, row->flaw, row->file, row->role);
        accounts_refresh(&fake_master);

        ck_assert(credentials_find(fake_master.credentials, "own", &user));
        assert_text(row->name, account_policy(user, 0), row->document);
        account_release(user);
    }
}
END_TEST

START_TEST(a_reload_revokes_at_once)
{
    SCOPED_BUF why = BUF_INIT;
    start(NULL, INTACT, "a 1 read\n" OWN_FILE, SOURCE_SEPARATE);
    config.credentials = file_with(OWN_FILE);
    ck_assert(!accounts_reload(&fake_master, &why));
    assert_in_force("after the reload", "own");
}
END_TEST

static void find_own(void *account)
{
    ck_assert(credentials_find(fake_master.credentials, "own", account));
}

START_TEST(a_follower_notices_new_and_revoked_accounts)
{
    struct account *account = NULL;
    start(TABLE, INTACT, NULL, SOURCE_SEPARATE);
    fake_master.cluster = (struct cluster *)&config; /* Only the fakes get it. */

    /* Only an unknown access key or a wrong signature makes the follower catch up. */
    set_table(TABLE "100 0 0 " OWN_FILE);
    ck_assert(!accounts_catch_up(&fake_worker, ST_EXPIRED, find_own, &account));
    ck_assert(accounts_catch_up(&fake_worker, ST_NO_ACCOUNT, find_own, &account));
    account_release(account);
    ck_assert(accounts_catch_up(&fake_worker, ST_SIGNATURE, find_own, &account));

    /* An account is confirmed only until it is revoked. */
    ck_assert(accounts_confirm(&fake_master, account));
    set_table(TABLE);
    ck_assert(!accounts_confirm(&fake_master, account));
    account_release(account);
}
END_TEST

START_TEST(after_a_new_cluster_secret_a_master_catches_up_first)
{
    static const struct {
        const char *name, *in_force;
        enum flaw flaw;
        enum status readiness;
    } rows[] = {
        {"it was down throughout", "", PREVIOUS_SECRET, ST_LAGGING},
        {"it has caught up", "a b own", PREVIOUS_SECRET, ST_OK},
        {"only the leader is missing", "a b own", PREVIOUS_SECRET, ST_NOT_LEADER},
        {"a later outage", "a b own", INTACT, ST_LAGGING},
    };

    FOR_EACH (row, rows) {
        start(TABLE, row->flaw, OWN_FILE, SOURCE_SEPARATE);
        fake_master.cluster = (struct cluster *)&config;
        config.previous_secret = config.credentials; /* It is not read. */
        readiness = row->readiness;

        assert_in_force(row->name, row->in_force);
        set_table(TABLE); /* The log encrypts the old secret keys again before it replaces them. */
        assert_in_force(row->name, row->in_force);

        /* All accounts are in force once the master is ready. */
        readiness = ST_OK;
        assert_in_force(row->name, "a b own");
    }
}
END_TEST

static enum status remove_a(void *arg UNUSED, struct account_table *table, struct buf *why UNUSED)
{
    account_table_set(table, "a", NULL);
    return ST_OK;
}

static void changed(void *arg, enum status st, const char *why UNUSED,
                    const struct account_table *table UNUSED)
{
    *(enum status *)arg = st;
    note("done");
}

START_TEST(a_revocation_succeeds_only_if_it_is_stored)
{
    static const struct {
        const char *name, *table, *in_force;
        const char *rival; /* Another change stores this table first. */
        enum flaw flaw;
        bool discards;      /* The change asks to replace a table that cannot be read. */
        enum status stored; /* The result of each attempt to store the table. */
        enum status st;     /* The expected result of the revocation. */
    } rows[] = {
        {"the usual case", TABLE, .in_force = "b own"},
        {"another revocation comes first", TABLE, "own", .rival = "200 0\n50 0 0 a 1 read\n"},
        {"endless conflicts", TABLE, "a b own", .stored = ST_CONFLICT, .st = ST_BUSY},
        {"a failed write", TABLE, "a b own", .stored = ST_NO_MEMORY, .st = ST_NO_MEMORY},
        {"a restored table", TABLE, "own", .flaw = RESTORED, .st = ST_LAGGING},
        {"a table that may exist", NULL, "own", .flaw = RESTORED, .st = ST_LAGGING},
        {"an unreadable table", TABLE, "own", .flaw = OTHER_SECRET, .st = ST_LAGGING},
        {"discarding that table", TABLE, "own", .flaw = OTHER_SECRET, .discards = true},
        {"discarding a readable table", TABLE, "a b own", .discards = true, .st = ST_CONDITION},
        {"only encrypting again", "100 0\n50 0 0 b 2 read\n", "b own", .flaw = PREVIOUS_SECRET},
    };

    FOR_EACH (row, rows) {
        enum status st = ST_OK;
        struct accounts_change change = {.worker = &fake_worker,
                                         .edit = remove_a,
                                         .discards = row->discards,
                                         .done = changed,
                                         .arg = &st};
        start(row->table, row->flaw, OWN_FILE, SOURCE_SEPARATE);

        ck_assert(!accounts_change(&change));
        loop_turns();
        if (row->rival)
            set_table(row->rival);
        uint64_t before = settings.number;

        /* After any retries, the callback has run once, and only a success has changed the
         * table. */
        for (int second = 0; second < 30; second++) {
            complete_change(row->stored);
            time_passes(1000);
        }
        ck_trace("done ");
        ck_assert_msg(st == row->st && settings.number == before + !st, "%s", row->name);
        assert_in_force(row->name, row->in_force);
    }
}
END_TEST

/* The reserve is space for a table beyond ACCOUNTS_TABLE_MAX. This table is that large, and "a" is
 * removed already. The request changes nothing, but must fail until the other shard has accepted
 * the table. */
START_TEST(a_repeated_revocation_fails_while_a_shard_refuses_the_reserve)
{
    SCOPED_BUF table = BUF_INIT;
    buf_adds(&table, "100 0\n100 0 0 a\n");
    for (int i = 0; i < ACCOUNTS_TABLE_MAX / 200; i++)
        buf_addf(&table, "50 0 0 user%d %0200d read\n", i, i);
    start(buf_text(&table), INTACT, OWN_FILE, SOURCE_SEPARATE);

    enum status st = ST_OK;
    struct accounts_change change = {
        .worker = &fake_worker, .edit = remove_a, .done = changed, .arg = &st};
    ck_assert(!accounts_change(&change));
    loop_turns();
    ck_trace("done ");
    ck_assert_int_eq(st, ST_SHARD_UNAVAILABLE);
}
END_TEST

static unsigned old_shard; /* A shard whose release has no reserve, or 0 if there is none. */

FAKE(unsigned, old_servers_shard_without, const struct master *master UNUSED, unsigned needed)
{
    ck_assert_uint_eq(needed, ABILITY_KEY_RESERVE);
    return old_shard;
}

/* Gives every account a secret key of 32 characters, which makes the table grow. */
static enum status rotate_all(void *arg UNUSED, struct account_table *table, struct buf *why UNUSED)
{
    for (struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_BUF line = BUF_INIT;
        buf_addf(&line, "%s %032d%s", entry->name, 2,
                 entry->line + account_line_length(entry->line, ACCOUNT_SECRET));
        account_table_import(table, entry->name, buf_text(&line));
    }
    return ST_OK;
}

START_TEST(the_table_stays_within_the_limit_of_an_old_shard)
{
    static const struct {
        const char *name;
        size_t percent; /* The table's size, relative to ACCOUNTS_TABLE_MAX. */
        unsigned old_shard;
        bool rotates;
        enum status st;
    } rows[] = {
        {"a rotation that needs the reserve", 95, 2, true, ST_TOO_LARGE},
        {"the same after the upgrade", 95, 0, true, ST_OK},
        {"a rotation that fits", 10, 2, true, ST_OK},
        {"a removal", 95, 2, false, ST_OK},
        {"a removal from a table that is too large already", 110, 2, false, ST_OK},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF table = BUF_INIT;
        buf_adds(&table, "1800000000000 0\n50 0 0 a 1 read\n");
        for (int i = 0; table.len < ACCOUNTS_TABLE_MAX * row->percent / 100; i++)
            buf_addf(&table, "1800000000000 0 0 user%d 1 read /%0300d\n", i, i);
        start(buf_text(&table), INTACT, OWN_FILE, SOURCE_SEPARATE);
        old_shard = row->old_shard;

        enum status st = ST_OK;
        uint64_t before = settings.number;
        struct accounts_change change = {.worker = &fake_worker,
                                         .edit = row->rotates ? rotate_all : remove_a,
                                         .done = changed,
                                         .arg = &st};
        ck_assert(!accounts_change(&change));
        for (int turn = 0; turn < 3; turn++) {
            time_passes(1);
            complete_change(ST_OK);
        }
        ck_trace("done ");
        ck_assert_msg(st == row->st && settings.number == before + !st, "%s", row->name);
    }
}
END_TEST

/* Replacing the sign-in secret ends all OpenID Connect sessions. The table "0 0" is empty. A table
 * whose revision is its horizon plus one is provisional: it was restored from a mirror, and a newer
 * mirror may still replace it. */
START_TEST(when_the_sign_in_secret_is_replaced)
{
#define OLD_SECRET WEB_SECRET_ENTRY " old download"
    static const struct {
        const char *name, *table;
        enum account_source role;
        bool has_no_issuer, stays_provisional;
        enum status st;
    } rows[] = {
        {"a new store", .table = "0 0\n"},
        {"before the first import", "0 0\n", SOURCE_IMPORT, .st = ST_CONDITION},
        {"before the first mirror", "0 0\n", SOURCE_MIRROR, .st = ST_CONDITION},
        {"after the first mirror", TABLE, .role = SOURCE_MIRROR},
        {"a provisional table", "100 99\n", SOURCE_MIRROR, .stays_provisional = true},
        {"no issuer", TABLE, .has_no_issuer = true, .st = ST_CONDITION},
        {"no issuer any more", TABLE "50 0 0 " OLD_SECRET "\n", .has_no_issuer = true},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT;
        struct account_table table = {0};
        start(NULL, INTACT, NULL, row->role);
        fake_master.issuer =
            row->has_no_issuer ? NULL : (struct issuer *)&config; /* It is not used. */
        ck_assert(account_table_parse(&table, row->table));

        enum status st = sign_in_secret_replace(&(struct accounts_change){.worker = &fake_worker},
                                                &table, &text);
        ck_assert_msg(st == row->st && table.changed == !st, "%s", row->name);

        account_table_commit(&table, WALL_MS, &text);
        ck_assert_msg(st || account_table_is_provisional(&table) == row->stays_provisional, "%s",
                      row->name);
        ck_assert_msg(!strstr(text.data, OLD_SECRET), "%s", row->name);
        account_table_free(&table);
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {
        {accounts_that_may_be_outdated_grant_nothing, 1},
        {a_built_in_policy_is_suspended_while_a_stricter_one_may_exist, 1},
        {a_reload_revokes_at_once, 1},
        {a_follower_notices_new_and_revoked_accounts, 1},
        {after_a_new_cluster_secret_a_master_catches_up_first, 1},
        {a_revocation_succeeds_only_if_it_is_stored, 1},
        {a_repeated_revocation_fails_while_a_shard_refuses_the_reserve, 1},
        {the_table_stays_within_the_limit_of_an_old_shard, 1},
        {when_the_sign_in_secret_is_replaced, 1},
        {NULL, 0}};
    return play_all("accounts", tests, be_quiet, stop);
}
