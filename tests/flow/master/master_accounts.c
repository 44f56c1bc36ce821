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
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/objects/settings_change.h"
#include "master/objects/sign_in_secret.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/common/access/token_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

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

/* The change that the master has asked to store. complete_change() ends it. */
static struct {
    settings_changed *done;
    void *arg;
    struct bucket_settings after;
} pending;

/* --- The fakes --- */

unsigned index_format_marks(const struct index *)
{
    return 0;
}

const struct bucket_settings *buckets_find(const struct buckets *, const char *, size_t)
{
    settings.unknown = flaw == UNREAD;
    return settings.number ? &settings : NULL;
}

bool bucket_settings_incomplete(const struct master *)
{
    return flaw == INCOMPLETE;
}

bool bucket_settings_trusted(const struct master *)
{
    return flaw != RESTORED;
}

enum status trust_miss(const struct master *)
{
    return flaw == RESTORED ? ST_LAGGING : ST_NOT_FOUND;
}

const char *trust_why(const struct master *, char[TRUST_WHY])
{
    return NULL;
}

const char *health_explain(struct master *, enum status, char[HEALTH_TEXT])
{
    return NULL;
}

uint64_t clock_latest_ms(const struct master *)
{
    return WALL_MS;
}

uint64_t clock_earliest_ms(const struct master *)
{
    return 0;
}

const char *cluster_why_no_index(struct cluster *)
{
    return NULL;
}

static enum status readiness;

enum status cluster_ready(struct cluster *cluster)
{
    return cluster ? readiness : ST_OK;
}

void read_index_pass(struct cluster *, struct read_index_wait *wait, uint64_t)
{
    wait->done(wait->arg, ST_OK);
}

void settings_change(struct worker *, const char *, const char *,
                     const struct settings_change *change, settings_changed *done, void *arg)
{
    pending.done = done;
    pending.arg = arg;
    pending.after.text[SETTING_ACCOUNTS] = strdup(change->text[SETTING_ACCOUNTS]);
}

/* A parsed policy is only its text. */
FAKE(struct policy *, policy_parse_stored, const char *text, const char *, struct buf *,
     char[POLICY_WHY])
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
    settings.number++;
    settings.digest = settings.number;
}

static void set_table(const char *table)
{
    SCOPED_BUF text = {}, document = {};
    buf_adds(&text, table);
    ck_assert(accounts_encrypt(&document, settings.number, &text));
    set_document(document.data);
}

/* Stores the pending change, if there is one, unless it is outdated or `st` is an error. */
static void complete_change(enum status st)
{
    struct setting_error error = {};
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
    settings = (struct bucket_settings){};
    fake_master = (struct master){.config = &config};
}

#define NO_TABLE NULL
#define NO_FILE  NULL

/* Restarts the master with this table and this credentials file. The master first loads the table
 * from an intact index. RESTORED, INCOMPLETE and UNREAD apply from the next refresh on. */
static void restart_master(const char *table, enum flaw new_flaw, const char *file,
                           enum account_source role)
{
    SCOPED_BUF why = {};
    char problem[SECRET_WHY];
    stop();

    bool has_another_secret = new_flaw == OTHER_SECRET || new_flaw == PREVIOUS_SECRET;
    use_secret(has_another_secret ? ANOTHER_SECRET : CLUSTER_SECRET);
    if (table)
        set_table(table);
    use_secret(CLUSTER_SECRET);
    ck_assert(secret_setup_previous(new_flaw == PREVIOUS_SECRET ? file_with(ANOTHER_SECRET) : NULL,
                                    problem));
    config =
        (struct config){.credentials = file ? file_with(file) : NULL, .credentials_role = role};
    ck_assert(!accounts_open(&fake_master, &why));
    flaw = INTACT;
    accounts_refresh(&fake_master);
    flaw = new_flaw;
}

/* `expected` lists the access keys that exist and have not expired. */
static void assert_in_force(const char *name, const char *expected)
{
    static const char *const access_keys[] = {"a", "b", "gone", "own"};
    SCOPED_BUF found = {};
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

TEST(accounts_that_may_be_outdated_grant_nothing)
{
    static const struct {
        const char *name, *table, *file;
        const char *in_force; /* The access keys that are expected to work. */
        const char *cause;    /* A part of the reason why some accounts may be missing. */
        enum flaw flaw;
        enum account_source role;
    } rows[] = {
        {.name = "an intact index", .table = TABLE, .file = OWN_FILE, .in_force = "a b own"},
        {.name = "no file", .table = TABLE, .in_force = "a b"},
        {.name = "expired by the later clock",
         .table = TABLE,
         .file = "own 3 read,expires=1970-01-02",
         .in_force = "a b"},
        {.name = "a restored index",
         .table = TABLE,
         .file = OWN_FILE,
         .in_force = "own",
         .cause = "restored",
         .flaw = RESTORED},
        {.name = "an incomplete index",
         .table = TABLE,
         .file = OWN_FILE,
         .in_force = "own",
         .cause = "not received",
         .flaw = INCOMPLETE},
        {.name = "no table so far",
         .table = NO_TABLE,
         .file = OWN_FILE,
         .in_force = "own",
         .cause = "not received",
         .flaw = INCOMPLETE},
        {.name = "an unread table",
         .table = TABLE,
         .file = OWN_FILE,
         .in_force = "own",
         .cause = "cannot be read",
         .flaw = UNREAD},
        {.name = "another secret",
         .table = TABLE,
         .file = NO_FILE,
         .in_force = "",
         .cause = "another cluster secret",
         .flaw = OTHER_SECRET},
        {.name = "the previous secret",
         .table = TABLE,
         .file = NO_FILE,
         .in_force = "a b",
         .flaw = PREVIOUS_SECRET},
        {.name = "an invalid table",
         .table = TABLE "101 0 0 c\n",
         .file = NO_FILE,
         .in_force = "",
         .cause = "cannot parse"},
        {.name = "an empty mirror",
         .table = NO_TABLE,
         .file = "",
         .in_force = "",
         .cause = "not received",
         .role = SOURCE_MIRROR},
        {.name = "an old mirror confirms only equal secret keys",
         .table = TABLE,
         .file = "a 1 write\nb 9 read\ngone 4 read\n#revision=40\n",
         .in_force = "a",
         .cause = "restored",
         .flaw = RESTORED,
         .role = SOURCE_MIRROR},
        {.name = "a newer mirror stands in",
         .table = TABLE,
         .file = OWN_FILE "#revision=200\n",
         .in_force = "own",
         .cause = "restored",
         .flaw = RESTORED,
         .role = SOURCE_MIRROR},
    };

    FOR_EACH (row, rows) {
        restart_master(row->table, row->flaw, row->file, row->role);
        assert_in_force(row->name, row->in_force);
        assert_cause(row->name, credentials_why_incomplete(fake_master.credentials), row->cause);
    }
}

/* The user has the built-in policy "readwrite". A stored policy of that name takes precedence. */
TEST(a_built_in_policy_is_suspended_while_a_stricter_one_may_exist)
{
#define USER     "own 3 download #+iam policies=readwrite\n"
#define STRICTER "policy#readwrite none download #+iam document={}\n"
    const struct {
        const char *name, *table, *file;
        const char *document; /* The policy that is expected to apply to the user. */
        enum flaw flaw;
        enum account_source role;
    } rows[] = {
        {.name = "an intact index",
         .table = TABLE,
         .file = USER,
         .document = builtin_policy("readwrite"),
         .flaw = INTACT,
         .role = SOURCE_SEPARATE},
        {.name = "a restored index",
         .table = TABLE,
         .file = USER,
         .document = POLICY_DENY_ALL,
         .flaw = RESTORED,
         .role = SOURCE_SEPARATE},
        {.name = "a restored policy",
         .table = TABLE "50 0 0 " STRICTER,
         .file = USER,
         .document = POLICY_DENY_ALL,
         .flaw = RESTORED,
         .role = SOURCE_IMPORT},
        {.name = "the file has the policy",
         .table = TABLE,
         .file = USER STRICTER,
         .document = "{}",
         .flaw = RESTORED,
         .role = SOURCE_SEPARATE},
        {.name = "a mirror would have it",
         .table = TABLE,
         .file = USER,
         .document = builtin_policy("readwrite"),
         .flaw = RESTORED,
         .role = SOURCE_MIRROR},
    };
    FOR_EACH (row, rows) {
        struct account *user;
        restart_master(row->table, row->flaw, row->file, row->role);
        accounts_refresh(&fake_master);

        ck_assert(credentials_find(fake_master.credentials, "own", &user));
        assert_text(row->name, account_policy(user, 0), row->document);
        account_release(user);
    }
}

TEST(a_reload_revokes_at_once)
{
    SCOPED_BUF why = {};
    restart_master(NO_TABLE, INTACT, "a 1 read\n" OWN_FILE, SOURCE_SEPARATE);

    config.credentials = file_with(OWN_FILE);
    ck_assert(!accounts_reload(&fake_master, &why));

    assert_in_force("after the reload", "own");
}

/* accounts_catch_up() calls this to retry the lookup. It returns false if it does not catch up. */
static void find_own(void *account)
{
    ck_assert(credentials_find(fake_master.credentials, "own", account));
}

TEST(a_follower_notices_new_and_revoked_accounts)
{
    struct account *account = NULL;
    restart_master(TABLE, INTACT, NO_FILE, SOURCE_SEPARATE);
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

TEST(after_a_new_cluster_secret_a_master_catches_up_first)
{
    static const struct {
        const char *name, *in_force;
        enum flaw flaw;
        enum status readiness; /* The result of cluster_ready(). */
    } rows[] = {
        {.name = "it was down throughout",
         .in_force = "",
         .flaw = PREVIOUS_SECRET,
         .readiness = ST_LAGGING},
        {.name = "it has caught up",
         .in_force = "a b own",
         .flaw = PREVIOUS_SECRET,
         .readiness = ST_OK},
        {.name = "only the leader is missing",
         .in_force = "a b own",
         .flaw = PREVIOUS_SECRET,
         .readiness = ST_NOT_LEADER},
        {.name = "a later outage", .in_force = "a b own", .flaw = INTACT, .readiness = ST_LAGGING},
    };

    FOR_EACH (row, rows) {
        restart_master(TABLE, row->flaw, OWN_FILE, SOURCE_SEPARATE);
        fake_master.cluster = (struct cluster *)&config; /* Only the fakes get it. */
        config.previous_secret = config.credentials;     /* It is not read. */
        readiness = row->readiness;

        assert_in_force(row->name, row->in_force);
        set_table(TABLE); /* The log encrypts the old secret keys again before it replaces them. */
        assert_in_force(row->name, row->in_force);

        /* All accounts are in force once the master is ready. */
        readiness = ST_OK;
        assert_in_force(row->name, "a b own");
    }
}

/* This edit revokes the account "a". */
static enum status revoke_account_a(void *, struct account_table *table, struct buf *)
{
    account_table_set(table, "a", NULL);
    return ST_OK;
}

static void record_result(void *arg, enum status st, const char *, const struct account_table *)
{
    *(enum status *)arg = st;
    note("done");
}

TEST(a_revocation_succeeds_only_if_it_is_stored)
{
    static const struct {
        const char *name, *table, *in_force;
        const char *rival; /* Another change stores this table first. */
        enum flaw flaw;
        bool discards;            /* The change asks to replace a table that cannot be read. */
        enum status store_result; /* The result of each attempt to store the table. */
        enum status st;           /* The expected result of the revocation. */
    } rows[] = {
        {.name = "the usual case", .table = TABLE, .in_force = "b own"},
        {.name = "another revocation comes first",
         .table = TABLE,
         .in_force = "own",
         .rival = "200 0\n50 0 0 a 1 read\n"},
        {.name = "endless conflicts",
         .table = TABLE,
         .in_force = "a b own",
         .store_result = ST_CONFLICT,
         .st = ST_BUSY},
        {.name = "a failed write",
         .table = TABLE,
         .in_force = "a b own",
         .store_result = ST_IO,
         .st = ST_IO},
        {.name = "a restored table",
         .table = TABLE,
         .in_force = "own",
         .flaw = RESTORED,
         .st = ST_LAGGING},
        {.name = "a table that may exist",
         .table = NO_TABLE,
         .in_force = "own",
         .flaw = RESTORED,
         .st = ST_LAGGING},
        {.name = "an unreadable table",
         .table = TABLE,
         .in_force = "own",
         .flaw = OTHER_SECRET,
         .st = ST_LAGGING},
        {.name = "discarding that table",
         .table = TABLE,
         .in_force = "own",
         .flaw = OTHER_SECRET,
         .discards = true},
        {.name = "discarding a readable table",
         .table = TABLE,
         .in_force = "a b own",
         .discards = true,
         .st = ST_CONDITION},
        {.name = "only encrypting again",
         .table = "100 0\n50 0 0 b 2 read\n",
         .in_force = "b own",
         .flaw = PREVIOUS_SECRET},
    };

    FOR_EACH (row, rows) {
        enum status st = ST_OK;
        struct accounts_change change = {.worker = &fake_worker,
                                         .edit = revoke_account_a,
                                         .discards = row->discards,
                                         .done = record_result,
                                         .arg = &st};
        restart_master(row->table, row->flaw, OWN_FILE, SOURCE_SEPARATE);

        accounts_change(&change);
        loop_turns();
        if (row->rival)
            set_table(row->rival);
        uint64_t number_before = settings.number;

        /* After any retries, the callback has run once, and only a success has changed the
         * table. */
        for (int second = 0; second < 30; second++) {
            complete_change(row->store_result);
            time_passes(1000);
        }
        ck_trace("done ");
        ck_row(st == row->st);
        uint64_t tables_stored = settings.number - number_before;
        ck_row(tables_stored == (row->st == ST_OK ? 1 : 0));
        assert_in_force(row->name, row->in_force);
    }
}

/* Gives every account a secret key of 32 characters, which makes the table grow. */
static enum status rotate_all(void *, struct account_table *table, struct buf *)
{
    for (struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_BUF line = {};
        buf_addf(&line, "%s %032d%s", entry->name, 2,
                 entry->line + account_line_length(entry->line, ACCOUNT_SECRET));
        account_table_import(table, entry->name, buf_text(&line));
    }
    return ST_OK;
}

/* The master would otherwise use the file's accounts while its index is restored. */
TEST(no_account_is_in_force_if_the_file_cannot_be_merged)
{
    const char *table = TABLE "50 0 0 c 4 download /admin/policy #+iam later=1 parent=a\n";

    restart_master(table, RESTORED, OWN_FILE, SOURCE_IMPORT);

    assert_in_force("a line of a later release", "");
}

/* The reserve is space for a table beyond ACCOUNTS_TABLE_MAX. */
TEST(a_rotation_or_a_removal_may_use_the_reserve)
{
    static const struct {
        const char *name;
        size_t size_percent; /* The table's size, relative to ACCOUNTS_TABLE_MAX. */
        enum status (*edit)(void *arg, struct account_table *table, struct buf *why);
    } rows[] = {
        {.name = "a rotation that needs the reserve", .size_percent = 95, .edit = rotate_all},
        {.name = "a rotation that fits", .size_percent = 10, .edit = rotate_all},
        {.name = "a removal", .size_percent = 95, .edit = revoke_account_a},
        {.name = "a removal from a table that is too large already",
         .size_percent = 110,
         .edit = revoke_account_a},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF table = {};
        buf_adds(&table, "1800000000000 0\n50 0 0 a 1 read\n");
        for (int i = 0; table.len < ACCOUNTS_TABLE_MAX * row->size_percent / 100; i++)
            buf_addf(&table, "1800000000000 0 0 user%d 1 read /%0300d\n", i, i);
        restart_master(buf_text(&table), INTACT, OWN_FILE, SOURCE_SEPARATE);

        enum status st = ST_BUSY;
        uint64_t number_before = settings.number;
        struct accounts_change change = {
            .worker = &fake_worker, .edit = row->edit, .done = record_result, .arg = &st};
        accounts_change(&change);
        for (int turn = 0; turn < 3; turn++) {
            time_passes(1);
            complete_change(ST_OK);
        }
        ck_trace("done ");
        ck_row(st == ST_OK);
        ck_row(settings.number == number_before + 1);
    }
}

/* Replacing the sign-in secret ends all OpenID Connect sessions. The table "0 0" is empty. A table
 * whose revision is its horizon plus one is provisional: it was restored from a mirror, and a newer
 * mirror may still replace it. */
TEST(the_sign_in_secret_is_replaced_only_if_the_store_is_ready_and_uses_one)
{
#define OLD_SECRET WEB_SECRET_ENTRY " old download"
    static const struct {
        const char *name, *table;
        enum account_source role;
        bool has_no_issuer, stays_provisional;
        enum status st;
    } rows[] = {
        {.name = "a new store", .table = "0 0\n"},
        {.name = "before the first import",
         .table = "0 0\n",
         .role = SOURCE_IMPORT,
         .st = ST_CONDITION},
        {.name = "before the first mirror",
         .table = "0 0\n",
         .role = SOURCE_MIRROR,
         .st = ST_CONDITION},
        {.name = "after the first mirror", .table = TABLE, .role = SOURCE_MIRROR},
        {.name = "a provisional table",
         .table = "100 99\n",
         .role = SOURCE_MIRROR,
         .stays_provisional = true},
        {.name = "no issuer", .table = TABLE, .has_no_issuer = true, .st = ST_CONDITION},
        {.name = "no issuer any more",
         .table = TABLE "50 0 0 " OLD_SECRET "\n",
         .has_no_issuer = true},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        struct account_table table = {};
        restart_master(NO_TABLE, INTACT, NO_FILE, row->role);
        fake_master.issuer =
            row->has_no_issuer ? NULL : (struct issuer *)&config; /* It is not used. */
        ck_assert(account_table_parse(&table, row->table));

        enum status st = sign_in_secret_replace(&(struct accounts_change){.worker = &fake_worker},
                                                &table, &text);
        ck_row(st == row->st);
        ck_row(table.changed == (row->st == ST_OK));

        account_table_commit(&table, WALL_MS, &text);
        if (st == ST_OK)
            ck_row(account_table_is_provisional(&table) == row->stays_provisional);
        ck_row(!strstr(text.data, OLD_SECRET));
        account_table_free(&table);
    }
}

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
