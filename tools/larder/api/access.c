/* Fetches the master's reports on access, and words them for `larder key` and the console. */
#include "tools/larder/api/access.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <string.h>

#include "tools/larder/api/accounts.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"

enum { GAINS_SHOWN = 20, BUCKETS_SHOWN = 10 };

static bool ask(struct client *client, struct access_question question, bool retries,
                struct access_report *report, struct buf *why)
{
    SCOPED_BUF body = {};
    struct wire wire = wire_writer(&body);
    wire_access_question(&wire, &question);
    wire_close(&wire);

    struct accounts_call call = {
        .query = ACCESS_QUERY, .body = &body, .is_repeatable = true, .retries = retries};
    report->memory.json = accounts_call(client, &call, why);
    if (!report->memory.json)
        return false;

    wire = wire_reader(report->memory.json, &report->memory);
    wire_access_report(&wire, report);
    return true;
}

/* --- One access key --- */

static bool list_buckets(struct client *client, struct access_question *question,
                         struct wire_memory *memory, struct buf *why)
{
    struct bucket_list list;
    SCOPED_BUF cause = {};
    bool ok = buckets_summarize(client, NULL, &list, &cause);
    if (!ok)
        buf_addf(why, "could not list the buckets%s", buf_text(&cause));

    question->buckets = (const char **)wire_allocate(memory, list.count + 1, sizeof(char *));
    for (size_t i = 0; i < list.count; i++) {
        SCOPED_BUF name = {};
        key_encode(&name, list.items[i].name, strlen(list.items[i].name));
        question->buckets[question->bucket_count++] = wire_copy(memory, buf_text(&name));
    }

    buckets_free(&list);
    return ok;
}

bool access_fetch(struct client *client, const char *name, bool retries,
                  struct access_report *report, struct buf *why)
{
    struct access_question question = {.access_key = name};
    if (!list_buckets(client, &question, &report->memory, why))
        return false;
    return ask(client, question, retries, report, why);
}

void access_add_state(struct buf *out, const struct access_report *report)
{
    static const char *const causes[] = {
        [STATE_UNKNOWN] = "the master refuses it",
        [STATE_DISABLED] = "it is disabled",
        [STATE_PARENT_DISABLED] = "its parent is disabled",
        [STATE_BROKEN] = "its parent, or one of its groups or policies, is missing or invalid"};

    if (strcmp(report->access_key, ANONYMOUS) == 0) {
        buf_adds(out, "Clients without an access key have the following access.");
        return;
    }

    buf_addf(out, "The access key '%s' ", report->access_key);
    if (report->state == STATE_EXPIRED)
        buf_addf(out, "does not work, because it expired at %s.", report->expires);
    else if (report->state == STATE_GROUP_DISABLED)
        buf_addf(out, "does not work, because the group '%s' is disabled.", report->disabled_group);
    else if (report->state != STATE_WORKS)
        buf_addf(out, "does not work, because %s.", causes[report->state]);
    else if (*report->expires)
        buf_addf(out, "works until %s.", report->expires);
    else
        buf_adds(out, "works, and never expires.");
}

/* Lists the report's powers. Administering the store includes the metrics. */
static void add_powers(struct buf *out, const struct access_report *report)
{
    const char *separator = "";
    for (enum power power = 0; power < POWER_COUNT; power++) {
        if (!report->powers[power] || (power == POWER_METRICS && report->powers[POWER_ADMIN]))
            continue;

        buf_addf(out, "%s%s", separator, power_names[power].words);
        separator = ", ";
    }
}

void access_add_facts(struct buf *out, const struct access_report *report,
                      void (*add)(struct buf *out, const char *label, const char *text))
{
    SCOPED_BUF powers = {};
    add_powers(&powers, report);

    const char *const facts[][2] = {{"Parent:", report->parent},
                                    {"Permissions:", report->permissions},
                                    {"Prefixes:", report->prefixes},
                                    {"Policies:", report->policies},
                                    {"Groups:", report->groups},
                                    {"Limited by:", report->has_own_policy ? "its own policy" : ""},
                                    {"Can also:", buf_text(&powers)}};
    for (size_t i = 0; i < countof(facts); i++)
        if (*facts[i][1])
            add(out, facts[i][0], facts[i][1]);
}

static bool allows_anything(const struct bucket_uses *uses)
{
    return bucket_uses_compare(uses, &(struct bucket_uses){}) != 0;
}

bool access_is_shown(const struct access_report *report, const struct bucket_uses *uses)
{
    const struct bucket_uses *others = &report->buckets[report->count - 1];
    return uses == others || allows_anything(uses) || allows_anything(others);
}

const char *access_row_name(const struct access_report *report, const struct bucket_uses *uses)
{
    if (strcmp(uses->bucket, ANY_BUCKET) != 0)
        return uses->bucket;

    for (const struct bucket_uses *other = report->buckets; other < uses; other++)
        if (access_is_shown(report, other))
            return "(other buckets)";
    return "(all buckets)";
}

/* --- Edits --- */

void preview_free(struct preview *preview)
{
    wire_memory_free(&preview->report.memory);
}

void preview_fetch(struct preview *preview, struct client *client, const char *body, bool is_group)
{
    SCOPED_BUF why = {};
    const struct access_question question = {.edit = is_group ? NULL : body,
                                             .group_edit = is_group ? body : NULL};
    preview->has_failed = !ask(client, question, false, &preview->report, &why);

    bool may_drop_limit = preview->has_failed || preview->report.drops_limit;
    preview->was_withheld = preview->withhold == WITHHOLD_ALWAYS ||
                            (preview->withhold == WITHHOLD_IF_LIMIT_DROPS && may_drop_limit);
    if (preview->was_withheld && preview->is_accepted)
        preview->was_withheld = !preview->is_accepted(preview, preview->arg);
}

/* Appends the line for `count` buckets that have the same gain. */
static void add_gain(struct buf *out, const struct bucket_uses *gain, size_t count)
{
    for (size_t i = 0; i < count && i < BUCKETS_SHOWN; i++)
        buf_addf(out, "%s%s", i ? ", " : "\n  in ",
                 strcmp(gain[i].bucket, ANY_BUCKET) == 0 ? "ALL buckets" : gain[i].bucket);
    if (count > BUCKETS_SHOWN)
        buf_addf(out, " and %zu more", count - BUCKETS_SHOWN);

    const char *separator = ": ";
    for (enum bucket_use use = 0; use < USE_COUNT; use++) {
        if (gain->extents[use] == EXTENT_NO)
            continue;

        buf_addf(out, "%s%s", separator, use_names[use].words);
        if (gain->extents[use] != EXTENT_YES && use != USE_OTHER)
            buf_adds(out, gain->extents[use] == EXTENT_PARTLY ? " (partly)"
                                                              : " (under other conditions)");
        separator = ", ";
    }
}

static void add_users(struct buf *out, uint64_t users)
{
    if (users)
        buf_addf(out, "%" PRIu64 " user%s", users, users == 1 ? "" : "s");
    else
        buf_adds(out, "future users");
}

void preview_add_gains(struct buf *out, const struct preview *preview)
{
    const struct access_report *report = &preview->report;
    if (preview->has_failed || (!report->count && !report->users))
        return;

    buf_adds(out, "New access for ");
    if (strcmp(report->access_key, ANONYMOUS) == 0)
        buf_adds(out, "everyone, even without an access key");
    else
        add_users(out, report->users);
    buf_addc(out, ':');

    SCOPED_BUF powers = {};
    add_powers(&powers, report);
    if (powers.len)
        buf_addf(out, "\n  in the STORE: %s", powers.data);

    const struct bucket_uses *gain = report->buckets, *end = gain + report->count;
    for (size_t lines = 0; gain < end && lines < GAINS_SHOWN; lines++) {
        size_t count = 1;
        while (gain + count < end && bucket_uses_compare(gain, gain + count) == 0)
            count++;

        add_gain(out, gain, count);
        if (gain->users != report->users) {
            buf_adds(out, ", for ");
            add_users(out, gain->users);
        }
        gain += count;
    }
    if (gain < end)
        buf_adds(out, "\n  and more; see 'larder key show NAME'");
}

void preview_explain_withheld(struct buf *out, const struct preview *preview, const char *who)
{
    if (preview->has_failed) {
        buf_addf(out,
                 "the master could not tell whether %s would stay limited to its buckets. Try "
                 "again, or add --force",
                 who);
        return;
    }

    buf_addf(out, "%s would no longer be limited to its buckets. If you mean that, add --force. ",
             who);
    preview_add_gains(out, preview);
}
