/*
 * Builds the accounts as they are before and after an edit, and compares what they can do.
 *
 * The work must not grow with the product of access keys and buckets. Access keys that have the
 * same rules therefore form a *cohort*, of which only one is examined, and only in the buckets that
 * its rules name. One invented bucket stands for all others. A bucket's policy can tell the members
 * of a cohort apart, so it counts only for the edit of a single access key. That hides no gain,
 * because a bucket's policy can only restrict the users of groups and policies.
 *
 * An access key is *dormant* if it does not work after the edit. It is compared as if nothing were
 * disabled or had expired, because whoever enables it later expects its former limits.
 */
#include "master/accounts/gains.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_groups.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/link_entry.h"
#include "common/base/alloc.h"
#include "master/buckets/policy.h"
#include "master/buckets/settings.h"

/* The name of an invented user that has only the edited group or policy. It has claims, because
 * it also stands for the users of single sign-on. */
#define FUTURE_USER   "~user~"
#define FUTURE_CLAIMS "preferred_username=" FUTURE_USER "&sub=~sub~&email=~email~"
/* This takes the place of ${aws:username} in a pattern. */
#define SOME_NAME "\3"

struct item {
    const char *text;
    struct item *next;
    const char *member;      /* One of a cohort's access keys, or NULL. */
    struct buf words;        /* For a cohort; see add_telling_words(). */
    struct bucket_uses uses; /* A gain. A cohort has only `users`. */
};

/* A set of texts, in the order of their first appearance. */
struct text_set {
    void *tree;
    struct item *first, *last;
    size_t count;
};

static void free_item(void *arg)
{
    struct item *item = arg;
    buf_free(&item->words);
    free(item);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(((const struct item *)a)->text, ((const struct item *)b)->text);
}

/* Finds or adds the text. */
static struct item *set_add(struct text_set *set, const struct buf *text)
{
    struct item *const *found =
        (struct item **)tfind(&(struct item){.text = buf_text(text)}, &set->tree, by_text);
    if (found)
        return *found;

    struct item *item = xcalloc(1, sizeof *item + text->len + 1);
    item->text = memcpy(item + 1, buf_text(text), text->len);
    (void)allocated(tsearch(item, &set->tree, by_text));

    *(set->last ? &set->last->next : &set->first) = item;
    set->last = item;
    set->count++;
    return item;
}

/* The accounts on one side of the edit. */
struct snapshot {
    struct credentials *actual;
    struct credentials
        *enabled; /* The same with everything enabled, or NULL if that is `actual`. */
};

struct comparison {
    struct reach reach;
    const char *edited; /* The name of the table's entry. */
    struct snapshot before, after;
    struct text_set cohorts, gains;
    struct access_report *report;
};

/* Returns the account, which is valid as long as the set, or NULL. */
static const struct account *find(struct credentials *set, const char *name)
{
    struct account *account;
    if (credentials_find(set, strcmp(name, ANONYMOUS) == 0 ? NULL : name, &account))
        account_release(account);
    return account;
}

static const struct account *find_enabled(const struct snapshot *snapshot, const char *name)
{
    return find(snapshot->enabled ? snapshot->enabled : snapshot->actual, name);
}

/* An access key on both sides of the edit, and the state of the store in which to compare them. */
struct subject {
    const struct account *before, *after;
    struct reach reach;
};

/* Finds the access key as it would be if nothing were disabled or had expired. */
static struct subject find_enabled_subject(const struct comparison *comparison, const char *name)
{
    struct subject subject = {find_enabled(&comparison->before, name),
                              find_enabled(&comparison->after, name), comparison->reach};
    subject.reach.now_ms = 0;
    if (strcmp(name, FUTURE_USER) == 0)
        subject.reach.claims = FUTURE_CLAIMS;
    return subject;
}

static struct subject find_subject(const struct comparison *comparison, const char *name)
{
    struct subject subject = find_enabled_subject(comparison, name);
    const struct account *after = find(comparison->after.actual, name);

    bool is_dormant = reach_state(&comparison->reach, after) != STATE_WORKS;
    if (!is_dormant) {
        subject.before = find(comparison->before.actual, name);
        subject.after = after;
        subject.reach.now_ms = comparison->reach.now_ms;
    }
    return subject;
}

/* --- Cohorts --- */

/* Appends a text that is the same for accounts with the same rules. `side` tells the two forms of
 * an edited policy apart. */
static void add_rules(struct buf *out, const char *edited, const struct reach *reach,
                      const struct account *account, const char *side)
{
    const char *edited_policy = policy_entry_name(edited);
    buf_addf(out, "%u", reach_state(reach, account));

    for (const struct account *at = account; at; at = account_parent(at)) {
        buf_addf(out, "\n%u %d", account_permissions(at), account_is_restricted(at));
        if (strcmp(account_name(at), edited) == 0)
            buf_adds(out, side);

        for (size_t i = 0; account_policy(at, i); i++) {
            const char *name = account_policy_name(at, i);
            buf_addf(out, " %d%s", policy_is_minio(account_policy(at, i)),
                     name ? name : account_detail(at, DETAIL_DOCUMENT));
            if (name && edited_policy && strcmp(name, edited_policy) == 0)
                buf_adds(out, side);
            if (policy_reads_name(account_policy(at, i)))
                buf_addf(out, ":%s", account_principal(at));
        }
    }
}

/* Returns whether ${aws:username} occurs only at the start of a folder's or an object's name. */
static bool has_plain_names(const char *pattern)
{
    for (const char *at = pattern; (at = strchr(at, *SOME_NAME)); at++)
        if (at == pattern || at[-1] != '/' || !strchr("/*", at[1]))
            return false;
    return true;
}

/* If the rules use ${aws:username}, a user who is named like a literal word of a resource may fare
 * differently from the others. This appends those words, or "" if any name may matter. */
static void add_telling_words(struct buf *out, const struct account *const accounts[2])
{
    SCOPED_BUF patterns = {}, word = {};
    for (size_t side = 0; side < 2; side++)
        for (const struct account *at = accounts[side]; at; at = account_parent(at))
            for (size_t i = 0; account_policy(at, i); i++)
                policy_add_patterns(account_policy(at, i), SOME_NAME, NULL, &patterns);
    if (!memchr(buf_text(&patterns), *SOME_NAME, patterns.len))
        return;

    struct text_set words = {};
    for (const char *pattern = NULL; (pattern = strings_next(&patterns, pattern));) {
        if (strpbrk(pattern, "?$") || !has_plain_names(pattern))
            buf_addc(out, 0);

        for (const char *at = pattern; (at = strpbrk(at, "/*")); at++) {
            buf_truncate(&word, 0);
            buf_add(&word, at + 1, strcspn(at + 1, "/*" SOME_NAME));
            if (word.len)
                (void)set_add(&words, &word);
        }
    }

    for (const struct item *item = words.first; item; item = item->next)
        buf_add(out, item->text, strlen(item->text) + 1);
    tdestroy(words.tree, free_item);
}

static bool stands_out(const struct item *cohort, const char *name)
{
    for (const char *word = NULL; (word = strings_next(&cohort->words, word));)
        if (strstr(name, word) || strstr(word, name))
            return true;
    return false;
}

/* Adds the access key to its cohort if the edit affects it. */
static void join_cohort(struct comparison *comparison, const char *name)
{
    const struct subject subject = find_subject(comparison, name);
    const struct account *const accounts[] = {subject.before, subject.after};
    SCOPED_BUF before = {}, after = {};
    add_rules(&before, comparison->edited, &subject.reach, accounts[0], "#before");
    add_rules(&after, comparison->edited, &subject.reach, accounts[1], "#after");
    if (buf_equal(&before, &after))
        return;

    buf_addf(&before, "\n\n%s", buf_text(&after));
    size_t known = comparison->cohorts.count;
    struct item *cohort = set_add(&comparison->cohorts, &before);
    if (comparison->cohorts.count > known)
        add_telling_words(&cohort->words, accounts);

    if (stands_out(cohort, account_principal(accounts[1]))) {
        buf_addf(&before, "\n\n%s", account_principal(accounts[1]));
        cohort = set_add(&comparison->cohorts, &before);
    }
    cohort->member = name;
    cohort->uses.users++;
}

/* --- Comparing one cohort --- */

static void add_bucket(struct text_set *buckets, const char *pattern, size_t len)
{
    SCOPED_BUF name = {};
    reach_add_sample(&name, pattern, len);
    if (strcmp(buf_text(&name), SAMPLE_TEXT) != 0)
        (void)set_add(buckets, &name);
}

/* Adds the buckets that the account's rules name, with samples in place of wildcards. */
static void add_named_buckets(struct text_set *buckets, const struct account *account,
                              const char *claims)
{
    SCOPED_BUF patterns = {};
    reach_add_patterns(&patterns, account, claims);
    for (const char *at = NULL; (at = strings_next(&patterns, at));)
        add_bucket(buckets, at, strcspn(at, "/"));
}

/* Adds the buckets that can give an access key more than its own rules do. */
static void add_shared_buckets(struct text_set *buckets, const struct reach *reach)
{
    add_named_buckets(buckets, reach->anonymous, NULL);
    for (size_t i = 0; i < reach->count; i++) {
        const struct bucket_settings *settings = reach->settings[i];
        if (settings->text[SETTING_POLICY] || settings->text[SETTING_ACL])
            add_bucket(buckets, settings->bucket, strlen(settings->bucket));
    }
}

static bool has_any(const enum use_extent gains[USE_COUNT])
{
    for (enum bucket_use use = 0; use < USE_COUNT; use++)
        if (gains[use] != EXTENT_NO)
            return true;
    return false;
}

/* Adds a cohort's users to those with the same gain. Returns false if the gain is empty. */
static bool record_gain(struct comparison *comparison, const char *bucket,
                        const enum use_extent gains[USE_COUNT], uint64_t users)
{
    if (!has_any(gains))
        return false;

    SCOPED_BUF text = {};
    for (enum bucket_use use = 0; use < USE_COUNT; use++)
        buf_add_number(&text, gains[use]);
    reach_add_label(&text, bucket);
    struct item *gain = set_add(&comparison->gains, &text);
    gain->uses.bucket = gain->text + USE_COUNT;
    gain->uses.users += users;
    memcpy(gain->uses.extents, gains, sizeof gain->uses.extents);
    return true;
}

/* Leaves in `named` only what the gain in all buckets does not say. If the named bucket allows less
 * than the others, the gain in all buckets is a partial one. */
static void subtract_general_gain(struct reach_result *named, struct reach_result *general)
{
    for (enum bucket_use use = 0; use < USE_COUNT; use++) {
        if (general->gains[use] > EXTENT_POSSIBLY && named->gains[use] <= general->extents[use])
            named->gains[use] = EXTENT_NO;
        if (general->gains[use] == EXTENT_YES && named->extents[use] != EXTENT_YES)
            general->gains[use] = EXTENT_PARTLY;
    }
}

/* Returns false if the access key gains no power. */
static bool record_powers(struct access_report *report, const struct subject *subject)
{
    bool has_gained = false;
    for (enum power power = 0; power < POWER_COUNT; power++) {
        bool is_new = reach_has_power(&subject->reach, subject->after, power) &&
                      !reach_has_power(&subject->reach, subject->before, power);
        report->powers[power] |= is_new;
        has_gained |= is_new;
    }
    return has_gained;
}

static enum status compare_cohort(struct comparison *comparison, const char *member, uint64_t users)
{
    const struct subject subject = find_subject(comparison, member);
    const struct account *before = subject.before, *after = subject.after;

    struct text_set buckets = {};
    add_named_buckets(&buckets, before, subject.reach.claims);
    add_named_buckets(&buckets, after, subject.reach.claims);
    if (strcmp(member, comparison->edited) == 0)
        add_shared_buckets(&buckets, &comparison->reach);

    struct reach_result general, named;
    bool has_gained = record_powers(comparison->report, &subject);
    enum status st = reach_measure(&subject.reach, SAMPLE_TEXT, before, after, &general);
    for (const struct item *bucket = buckets.first; !st && bucket; bucket = bucket->next) {
        st = reach_measure(&subject.reach, bucket->text, before, after, &named);
        subtract_general_gain(&named, &general);
        has_gained |= record_gain(comparison, bucket->text, named.gains, users);
    }
    tdestroy(buckets.tree, free_item);

    has_gained |= record_gain(comparison, SAMPLE_TEXT, general.gains, users);
    if (has_gained)
        comparison->report->users += users;
    return st;
}

static enum status drop_limit_if_gained(struct comparison *comparison,
                                        const struct subject *subject, const char *bucket)
{
    struct reach_result result;
    enum status st =
        reach_measure(&subject->reach, bucket, subject->before, subject->after, &result);
    comparison->report->drops_limit |= has_any(result.gains);
    return st;
}

/* Sets `drops_limit` if the access key's rules have named buckets, and it gains a use of all other
 * buckets, or of a bucket that they name no longer, such as that of a removed Deny. An access key
 * does not lose a limit by merely being enabled or extended. */
static enum status check_limit(struct comparison *comparison, const char *name)
{
    const struct subject subject = find_enabled_subject(comparison, name);
    struct text_set before = {}, after = {};
    add_named_buckets(&before, subject.before, subject.reach.claims);
    add_named_buckets(&after, subject.after, subject.reach.claims);

    enum status st = ST_OK;
    if (before.count)
        st = drop_limit_if_gained(comparison, &subject, SAMPLE_TEXT);
    for (const struct item *bucket = before.first; !st && bucket; bucket = bucket->next)
        if (!comparison->report->drops_limit && !tfind(bucket, &after.tree, by_text))
            st = drop_limit_if_gained(comparison, &subject, bucket->text);

    tdestroy(before.tree, free_item);
    tdestroy(after.tree, free_item);
    return st;
}

/* Compares FUTURE_USER too if no cohort has gained anything, or if only that user loses a limit. */
static enum status compare_cohorts(struct comparison *comparison)
{
    for (const struct item *cohort = comparison->cohorts.first; cohort; cohort = cohort->next) {
        if (!cohort->member)
            continue;

        enum status st = compare_cohort(comparison, cohort->member, cohort->uses.users);
        if (!st)
            st = check_limit(comparison, cohort->member);
        if (st)
            return st;
    }

    bool cohorts_lose_limit = comparison->report->drops_limit;
    enum status st = check_limit(comparison, FUTURE_USER);
    if (!st && (!comparison->gains.count || comparison->report->drops_limit != cohorts_lose_limit))
        st = compare_cohort(comparison, FUTURE_USER, 0);
    return st;
}

/* --- The report --- */

static int by_gain(const void *first, const void *second)
{
    const struct bucket_uses *a = first, *b = second;
    int order = bucket_uses_compare(a, b);
    return order ? order : strcmp(a->bucket, b->bucket);
}

static enum status compare_all(struct comparison *comparison, const struct account_table *table)
{
    struct access_report *report = comparison->report;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->line && !policy_entry_name(entry->name) && !link_entry_name(entry->name))
            join_cohort(comparison, entry->name);

    /* An empty report must mean that the edit gains no action at all. */
    enum status st = compare_cohorts(comparison);
    if (!st && !comparison->gains.count && !report->users) {
        comparison->reach.asks_other = true;
        st = compare_cohorts(comparison);
    }
    if (st)
        return st;

    report->buckets =
        wire_allocate(&report->memory, comparison->gains.count + 1, sizeof *report->buckets);
    for (struct item *gain = comparison->gains.first; gain; gain = gain->next) {
        gain->uses.bucket = wire_copy(&report->memory, gain->uses.bucket);
        report->buckets[report->count++] = gain->uses;
    }
    qsort(report->buckets, report->count, sizeof *report->buckets, by_gain);
    return ST_OK;
}

static void *parse_policy(const char *document, const char *dialect)
{
    char why[POLICY_WHY];
    return policy_parse_stored(document, dialect, NULL, why);
}

static void free_policy(void *policy)
{
    policy_free(policy);
}

/* Returns NULL if a line is invalid. */
static struct credentials *make_set(const struct buf *lines)
{
    static const struct policy_reader reader = {parse_policy, free_policy};
    struct credentials *set = credentials_new(&reader);
    if (credentials_replace(set, lines, NULL))
        return set;
    credentials_free(set);
    return NULL;
}

/* Returns false if the entry's line is invalid. */
static bool add_enabled_line(struct buf *lines, const struct account_table *table,
                             const struct account_entry *entry)
{
    if (!strstr(entry->line, " status=" STATUS_DISABLED)) {
        buf_addf(lines, "%s\n", entry->line);
        return true;
    }

    SCOPED_ACCOUNT_TEXT account = {};
    if (account_request_find(table, entry->name, &account))
        return false;

    account_text_set(&account, DETAIL_STATUS, NULL);
    account_text_compose(lines, entry->name, &account, &account);
    buf_addc(lines, '\n');
    return true;
}

/* Reads the table's accounts and one further line. Returns false if a line is invalid. */
static bool snapshot_take(struct snapshot *snapshot, const struct account_table *table,
                          const struct buf *line)
{
    SCOPED_BUF actual = {}, enabled = {};
    account_table_add_lines(table, false, &actual);
    buf_adds(&actual, buf_text(line));
    snapshot->actual = make_set(&actual);
    if (!snapshot->actual)
        return false;

    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->line && !add_enabled_line(&enabled, table, entry))
            return false;
    buf_adds(&enabled, buf_text(line));
    if (buf_equal(&enabled, &actual))
        return true;

    snapshot->enabled = make_set(&enabled);
    return snapshot->enabled != NULL;
}

static void snapshot_free(struct snapshot *snapshot)
{
    credentials_free(snapshot->actual);
    credentials_free(snapshot->enabled);
}

/* Appends the line of FUTURE_USER if the entry is an existing group or policy. */
static void add_future_user(struct buf *line, const struct account_table *table, const char *entry)
{
    const char *group = group_entry_name(entry), *name = group ? group : policy_entry_name(entry);
    if (!name || account_text_check_name(name) || !account_table_line(table, entry) ||
        account_table_line(table, FUTURE_USER))
        return;

    SCOPED_ACCOUNT_TEXT user = {};
    buf_adds(&user.secret, "secret");
    account_text_set(&user, DETAIL_POLICIES, group ? "" : name);
    account_text_set(&user, DETAIL_GROUPS, group);
    account_text_compose(line, FUTURE_USER, &user, &user);
}

/* If `group` has a name, `request` has only the name of that group's entry. */
static enum status try_edit(struct comparison *comparison, struct account_table *table,
                            const struct account_request *request, const struct group_change *group)
{
    const struct account_table none = {};
    SCOPED_BUF future_user = {}, why = {};
    add_future_user(&future_user, table, comparison->edited);
    if (!snapshot_take(&comparison->before, table, &future_user))
        return ST_CORRUPT;

    enum status st = group->name ? account_groups_apply(group, table, &none, &why)
                                 : account_request_apply(request, table, &none, &why);
    if (st)
        return st == ST_CORRUPT ? st : ST_OK;

    if (!snapshot_take(&comparison->after, table, &future_user))
        return ST_CORRUPT;
    return compare_all(comparison, table);
}

enum status gains_find(struct reach reach, struct account_table *table,
                       const struct access_question *question, struct access_report *report)
{
    static const struct bucket_settings versioned = {.versioning = VERSIONING_ENABLED};
    struct account_request request = {};
    struct group_change group = {};
    struct wire_memory memory = {};
    SCOPED_BUF body = {};

    bool is_group = *question->group_edit;
    buf_adds(&body, is_group ? question->group_edit : question->edit);
    const char *fault = is_group ? group_change_parse(&group, &body, &memory)
                                 : account_request_parse(&request, &body);
    if (is_group && !fault)
        buf_addf(&request.name, GROUP_ENTRY "%s", group.name);

    struct comparison comparison = {
        .reach = reach, .edited = buf_text(&request.name), .report = report};
    comparison.reach.fallback = &versioned;
    if (policy_entry_name(comparison.edited))
        comparison.reach.count = 0;

    if (strcmp(comparison.edited, ANONYMOUS) == 0)
        report->access_key = ANONYMOUS;

    enum status st = ST_OK;
    if (!fault)
        st = try_edit(&comparison, table, &request, &group);

    tdestroy(comparison.cohorts.tree, free_item);
    tdestroy(comparison.gains.tree, free_item);
    snapshot_free(&comparison.before);
    snapshot_free(&comparison.after);
    account_request_free(&request);
    wire_memory_free(&memory);
    return st;
}
