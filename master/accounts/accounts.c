/*
 * The accounts in force are computed again whenever a request finds that their inputs have changed.
 * A change is therefore in force as soon as this master's index has it.
 *
 * A *mirror* is a --credentials file that is a copy of the stored accounts, and that an operator
 * may have edited (SOURCE_MIRROR in account_merge.h).
 */
#include "master/accounts/accounts.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/account_space.h"
#include "common/access/accounts/credentials.h"
#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/store_key/key_ring.h"
#include "master/accounts/root_password.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/policy.h"
#include "master/buckets/stored_key_ring.h"
#include "master/buckets/table.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"

#define PURPOSE "accounts" /* The purpose (secret_cipher.h) under which the table is encrypted. */

#define NOT_RECEIVED "this master has not received the store's access keys yet; try again"
#define NOT_READ                                                                                   \
    "the store's access keys cannot be read from the volumes; start the volumes that are down"
#define NO_SECRET                                                                                  \
    "the store has access keys, which this master cannot read without the cluster secret; give "   \
    "it --secret FILE"
#define OTHER_SECRET                                                                               \
    "the store's access keys are encrypted with another cluster secret; restart the master with "  \
    "that one in --previous-secret FILE, or see larder-secrets(7) if it is lost"
#define RESTORED                                                                                   \
    "the index was restored or is outdated, so the access keys in it are not used; run 'larder "   \
    "verify --repair' with the cluster secret"
#define NOT_CAUGHT_UP                                                                              \
    "the cluster secret has changed, so this master accepts no access key until it has caught up " \
    "with the other masters; start them, and try again"

/* The *inputs* are one number that describes the state of the stored accounts. These are its low
 * bits, and the digest of the stored accounts follows them. */
enum {
    VALID = 1,    /* It is always set, so that the inputs are never 0. */
    EXISTS = 2,   /* The index has the settings that hold the accounts. */
    UNKNOWN = 4,  /* Those settings are `unknown`. */
    TRUSTED = 8,  /* See bucket_settings_trusted(). */
    AWAITED = 16, /* See is_awaited(). */
    BEHIND = 32,  /* See is_behind_with_new_secret(). */
    DIGEST_SHIFT = 8
};

enum { UNSTORED_MS = 10000, OVERSIZED_MS = 30000 };
enum { SLIP_NAMES_MAX = 120 }; /* The length after which no more names are listed. */

struct accounts {
    struct credentials *in_force;
    _Atomic uint64_t inputs; /* What `in_force` was made from, or 0 if it must be made again. */
    _Atomic uint64_t unstored_since_ms, oversized_until_ms; /* These are 0 if all is well. */
    _Atomic uint64_t file_number;                           /* How often `file` has been loaded. */
    _Atomic unsigned percent_full;
    _Atomic bool needs_rotation;
    /* The lock protects the remaining members, and serializes the changes of `in_force`. */
    pthread_mutex_t lock;
    struct buf file; /* The last content of the file that was valid and had accounts. */
    struct account_slips file_slips, slips; /* The slips in `file`, and all that still matter. */
    const char *logged; /* Why the stored accounts were last unavailable, so it is logged once. */
    bool may_have_missed_rotation; /* The index had the previous secret, and is still behind. */
};

/* Only a file, or a later release, can have supplied a policy that this release refuses. */
static void *parse_policy(const char *document, const char *dialect)
{
    char why[POLICY_WHY];
    struct policy *policy = policy_parse_stored(document, dialect, NULL, why);
    if (!policy)
        log_event(LOG_ERROR, "master",
                  "event=policy-invalid error=\"a policy cannot be enforced, so its access keys "
                  "may do nothing; 'larder key policy list' shows why\"");
    return policy;
}

static void free_policy(void *policy)
{
    policy_free(policy);
}

static const struct policy_reader policy_reader = {parse_policy, free_policy};

/* --- Slips --- */

static void log_slips(const struct account_slips *slips)
{
    const struct account_entry *entry;
    for (entry = slips->lines[SLIP_MISTYPED].first; entry; entry = entry->next)
        log_event(LOG_WARN, "master", "event=account-mistyped error=\"'%s' " MISTYPED_MARK "\"",
                  entry->name);
    for (entry = slips->lines[SLIP_MISLEADING].first; entry; entry = entry->next)
        log_event(LOG_WARN, "master", "event=account-misleading error=\"'%s' " MISLEADING_LINE "\"",
                  entry->name);
}

/* Collects the slips in `lines`, which are those of `table`, and in the file. A mistyped line of
 * the file no longer matters if `larder key` has replaced or removed its account. */
static void update_slips(struct accounts *accounts, const struct account_table *table,
                         const struct buf *lines)
{
    account_slips_free(&accounts->slips);
    account_slips_find(&accounts->slips, lines);
    log_slips(&accounts->slips);

    for (enum account_slip kind = 0; kind < SLIP_KINDS; kind++) {
        const struct account_entry *slip = accounts->file_slips.lines[kind].first;
        for (; slip; slip = slip->next) {
            const char *line = account_table_line(table, slip->name);
            bool is_in_force = line && slip->line && !strcmp(line, slip->line);
            if (is_in_force || kind == SLIP_MISLEADING)
                account_table_import(&accounts->slips.lines[kind], slip->name, slip->line);
        }
    }
}

void accounts_name_slips(const struct master *master, enum account_slip kind, struct buf *names)
{
    struct accounts *accounts = master->accounts;
    if (!accounts)
        return;

    SCOPED_LOCK(&accounts->lock);
    const struct account_entry *slip = accounts->slips.lines[kind].first;
    for (; slip && names->len < SLIP_NAMES_MAX; slip = slip->next)
        buf_addf(names, "%s'%.128s'", names->len ? ", " : "", slip->name);
    if (slip)
        buf_adds(names, " and others");
}

/* --- The file --- */

/*
 * Reads the --credentials file, and has the next request compute the accounts again. If the file is
 * invalid or empty, its previous content stays in force.
 */
static enum status load_file(struct master *master, bool is_reload, struct buf *why)
{
    struct accounts *accounts = master->accounts;
    struct buf text = {};
    bool is_optional = master->config->credentials_role == SOURCE_MIRROR;
    enum status st =
        credentials_read(master->config->credentials, is_reload, is_optional, &text, why);

    /* For the other roles, account_merge() refuses single lines. */
    bool needs_check = is_reload && master->config->credentials_role == SOURCE_SEPARATE;
    if (!st && needs_check && !account_slips_check_edit(&accounts->file, &text, why))
        st = ST_BAD_REQUEST;

    if (!st && text.len) {
        struct account_slips slips = {};
        account_slips_find(&slips, &text);
        log_slips(&slips);

        (void)pthread_mutex_lock(&accounts->lock);
        account_slips_free(&accounts->file_slips);
        accounts->file_slips = slips;
        struct buf old = accounts->file;
        accounts->file = text;
        accounts->file_number++;
        accounts->inputs = 0;
        (void)pthread_mutex_unlock(&accounts->lock);
        text = old;
    }

    buf_free(&text);
    return st;
}

enum status accounts_open(struct master *master, struct buf *why)
{
    struct accounts *accounts = xcalloc(1, sizeof *accounts);
    master->accounts = accounts;
    (void)pthread_mutex_init(&accounts->lock, NULL);
    accounts->in_force = credentials_new(&policy_reader);

    if (!master->config->credentials)
        return ST_OK;
    master->credentials = accounts->in_force;
    return load_file(master, false, why);
}

enum status accounts_reload(struct master *master, struct buf *why)
{
    return load_file(master, true, why);
}

uint64_t accounts_file_number(const struct master *master)
{
    return master->accounts->file_number;
}

void accounts_free(struct master *master)
{
    struct accounts *accounts = master->accounts;
    if (!accounts)
        return;
    credentials_free(accounts->in_force);
    buf_free(&accounts->file);
    account_slips_free(&accounts->file_slips);
    account_slips_free(&accounts->slips);
    (void)pthread_mutex_destroy(&accounts->lock);
    free(accounts);
}

/* Works like accounts_merge_file(), but the caller holds the lock. */
static enum status merge_file(const struct master *master, struct account_table *table)
{
    SCOPED_BUF why = {};
    return account_merge(table, &master->accounts->file, master->config->credentials_role, &why);
}

enum status accounts_merge_file(const struct master *master, struct account_table *table)
{
    SCOPED_LOCK(&master->accounts->lock);
    return merge_file(master, table);
}

/* --- The stored accounts --- */

static const struct bucket_settings *find_settings(const struct master *master)
{
    return buckets_find(master->buckets, ACCOUNTS_BUCKET, strlen(ACCOUNTS_BUCKET));
}

/* Returns true if the store may have accounts that have not reached this index. */
static bool is_awaited(const struct master *master)
{
    return bucket_settings_incomplete(master) ||
           (master->cluster && cluster_why_no_index(master->cluster));
}

bool accounts_are_stored(const struct master *master)
{
    return master->config->credentials_role != SOURCE_SEPARATE || find_settings(master);
}

bool accounts_encrypt(struct buf *out, uint64_t base, const struct buf *text)
{
    buf_addf(out, "%" PRIu64 " ", base);
    return secret_encrypt(out, PURPOSE, text);
}

/* Returns NULL on success, and otherwise the reason for the failure. */
static const char *decrypt_table(const char *document, struct stored_accounts *stored)
{
    SCOPED_BUF text = {};
    const char *encrypted = strchr(document, ' ') + 1;
    enum decrypted result = secret_decrypt(&text, PURPOSE, encrypted, strlen(encrypted));
    bool parsed = false;
    if (result)
        parsed = account_table_parse(&stored->table, buf_text(&text));
    stored->needs_reencryption = result == DECRYPTED_PREVIOUS;
    if (parsed)
        return NULL;

    account_table_free(&stored->table);
    if (result)
        return ACCOUNTS_INVALID;
    return secret_is_set() ? OTHER_SECRET : NO_SECRET;
}

const char *accounts_read_stored(const struct master *master, struct stored_accounts *stored)
{
    const struct bucket_settings *settings = find_settings(master);
    if (!settings)
        return is_awaited(master) ? NOT_RECEIVED : NULL;

    const char *document = settings->text[SETTING_ACCOUNTS];
    const char *why = NULL;
    if (document)
        why = decrypt_table(document, stored);
    stored->number = settings->number;
    stored->table.needs_strong_root = stored_key_ring_exists(master) &&
                                      root_password_judge(&stored->table) == BACKUP_KEYS_ENCRYPTED;

    if (!bucket_settings_trusted(master))
        return RESTORED;
    if (settings->unknown)
        return NOT_READ;
    return bucket_settings_incomplete(master) ? NOT_RECEIVED : why;
}

/* --- The accounts in force --- */

/*
 * Returns true if this master was started with --previous-secret, and has not caught up with its
 * cluster.
 */
static bool is_behind_with_new_secret(const struct master *master)
{
    return master->config->previous_secret && cluster_ready(master->cluster) == ST_LAGGING;
}

static uint64_t current_inputs(const struct master *master)
{
    const struct bucket_settings *settings = find_settings(master);
    uint64_t inputs = VALID | (is_awaited(master) ? AWAITED : 0) |
                      (is_behind_with_new_secret(master) ? BEHIND : 0);
    if (settings)
        inputs |= settings->digest << DIGEST_SHIFT | EXISTS | (settings->unknown ? UNKNOWN : 0) |
                  (bucket_settings_trusted(master) ? TRUSTED : 0);
    return inputs;
}

/* Adds lines that make the built-in policies deny everything, except those that the file defines
 * itself. This is for the time in which the stored accounts are unavailable. The store may have
 * replaced a built-in policy with a stricter one, which only a mirror would show. */
static void suspend_builtin_policies(const struct account_table *table, struct buf *lines)
{
    char name[POLICY_ENTRY_SIZE];
    for (const struct builtin_policy *policy = builtin_policies; policy->name; policy++) {
        (void)snprintf(name, sizeof name, POLICY_ENTRY "%s", policy->name);
        const struct account_entry *entry = account_table_find(table, name);
        if (!entry || !entry->has_file_secret)
            buf_addf(lines, "%s none download " DETAILS_MARK " document=" POLICY_DENY_ALL "\n",
                     name);
    }
}

/* Logs a warning for the first entry that relies on a missing override (account_overrides.h). */
static void report_lost_override(const struct account_table *table)
{
    SCOPED_BUF why = {};

    const struct account_entry *entry = table->first;
    while (entry && account_overrides_check(table, entry->name, NULL, &why))
        entry = entry->next;
    if (entry)
        log_event(LOG_WARN, "master", "event=policy-missing error=\"%s\"", buf_text(&why));
}

/* Replaces the accounts in force with the stored ones and those of the file. Stored accounts that
 * may be outdated grant nothing, but they still keep an old file from reviving what they know to be
 * removed. Returns false if the file cannot be merged or a line is invalid, which leaves no
 * account. */
static bool compute(struct master *master)
{
    struct accounts *accounts = master->accounts;
    struct stored_accounts stored = {};
    SCOPED_BUF lines = {};

    /* The key ring is among the inputs, because it has the same settings. */
    (void)key_ring_unwrap(key_ring_of_process(), stored_key_ring_text(master), secret_of_process());

    const char *why = accounts_read_stored(master, &stored);
    accounts->percent_full = account_space_percent(&stored.table, ACCOUNTS_TABLE_MAX);
    accounts->needs_rotation = account_rotation_is_due(&stored.table) ||
                               (stored.needs_reencryption && secret_follows_leak());
    stored.table.is_doubtful = why != NULL;

    enum status merge_error = merge_file(master, &stored.table);
    if (stored.table.refused.len && master->config->credentials_role == SOURCE_SEPARATE)
        log_event(LOG_WARN, "master", "event=accounts-refused accounts=\"%s\" error=\"%s\"",
                  buf_text(&stored.table.refused),
                  "they are in groups, so their lines in the credentials file need groups=");

    /* Note since when the mirror has had edits that are not stored. */
    if (why || !stored.table.changed || master->config->credentials_role != SOURCE_MIRROR)
        accounts->unstored_since_ms = 0;
    else if (!accounts->unstored_since_ms)
        accounts->unstored_since_ms = loop_now_ms();

    report_lost_override(&stored.table);
    if (!merge_error)
        account_table_add_lines(&stored.table, why != NULL, &lines);
    update_slips(accounts, &stored.table, &lines);
    if (why && lines.len && master->config->credentials_role != SOURCE_MIRROR)
        suspend_builtin_policies(&stored.table, &lines);

    if (why && why != accounts->logged && find_settings(master))
        log_event(LOG_ERROR, "master", "event=accounts-unavailable error=\"%s\"", why);
    accounts->logged = why;
    if (merge_error)
        why = merge_error == ST_CORRUPT ? ACCOUNTS_INVALID : status_text(merge_error);

    /* Accept no access key if this master may have missed a `larder key rotate-all`. After a leak,
     * this index and this file may both have the secret keys that were stolen. */
    accounts->may_have_missed_rotation =
        is_behind_with_new_secret(master) &&
        (stored.needs_reencryption || accounts->may_have_missed_rotation);
    if (accounts->may_have_missed_rotation) {
        buf_clear(&lines);
        why = NOT_CAUGHT_UP;
    }

    /* Without any account in the file or in the index, the store's accounts have yet to arrive. */
    if (!why && !lines.len && !stored.number)
        why = NOT_RECEIVED;

    enum backup_keys root_password = root_password_judge(&stored.table);
    master->root_password =
        why && root_password == BACKUP_KEYS_NO_PASSWORD ? BACKUP_KEYS_UNKNOWN : root_password;

    bool ok = credentials_replace(accounts->in_force, &lines, why);
    /* Set the era (account_rotation.h) last, so that no request gets the new era with an old secret
     * key. */
    master->key_era = account_rotation_era(&stored.table);
    account_table_free(&stored.table);
    return ok && !merge_error;
}

void accounts_refresh(struct master *master)
{
    struct accounts *accounts = master->accounts;
    if (!master->credentials && !find_settings(master))
        return; /* The store is open, because it has neither a file nor stored accounts. */
    credentials_set_time(accounts->in_force, clock_latest_ms(master));

    if (accounts->inputs == current_inputs(master))
        return;

    SCOPED_LOCK(&accounts->lock);
    uint64_t inputs = current_inputs(master);
    if (accounts->inputs != inputs) {
        bool ok = compute(master);
        master->credentials = accounts->in_force;

        /* After a failure, or if the inputs have changed meanwhile, the next request tries
         * again. */
        accounts->inputs = ok && inputs == current_inputs(master) ? inputs : 0;
    }
}

bool accounts_confirm(struct master *master, const struct account *account)
{
    if (!master->cluster || !account)
        return true;
    accounts_refresh(master);
    return credentials_still_have(master->credentials, account);
}

unsigned accounts_percent_full(const struct master *master)
{
    return master->accounts ? master->accounts->percent_full : 0;
}

bool accounts_need_rotation(const struct master *master)
{
    return master->accounts && master->accounts->needs_rotation;
}

/* --- Edits that cannot be stored --- */

bool accounts_have_unstored_edits(const struct master *master)
{
    uint64_t since_ms = master->accounts ? master->accounts->unstored_since_ms : 0;
    return since_ms && loop_now_ms() > since_ms + UNSTORED_MS;
}

void accounts_note_oversized_file(const struct master *master, bool is_oversized)
{
    master->accounts->oversized_until_ms = is_oversized ? loop_now_ms() + OVERSIZED_MS : 0;
}

bool accounts_have_oversized_file(const struct master *master)
{
    return master->accounts && loop_now_ms() < master->accounts->oversized_until_ms;
}

/* --- Accounts that are newer than the index --- */

struct catch_up {
    struct read_index_wait wait;
    struct master *master;
    void (*retry)(void *arg);
    void *arg;
};

/* If the index cannot catch up, the accounts that it has decide. */
static void caught_up(void *arg, enum status)
{
    struct catch_up *catch_up = arg;
    accounts_refresh(catch_up->master);
    catch_up->retry(catch_up->arg);
    free(catch_up);
}

bool accounts_catch_up(struct worker *worker, enum status st, void (*retry)(void *arg), void *arg)
{
    struct cluster *cluster = worker->master->cluster;

    /*
     * Only a member of a cluster can catch up, and only the cluster secret lets it read the stored
     * accounts.
     */
    if ((st != ST_NO_ACCOUNT && st != ST_SIGNATURE) || !cluster || !secret_is_set() ||
        cluster_why_no_index(cluster))
        return false;

    struct catch_up *catch_up = xmalloc(sizeof *catch_up);
    *catch_up = (struct catch_up){
        {.loop = worker->loop, .done = caught_up, .arg = catch_up}, worker->master, retry, arg};
    read_index_pass(cluster, &catch_up->wait, 0);
    return true;
}
