/* Writes and reads the questions and reports about what access keys can do. */
#include "common/protocol/reports/access_report.h"

#include <string.h>

const struct use_name use_names[USE_COUNT] = {
    {"list", "list", "List"},
    {"read", "read", "Read"},
    {"write", "write", "Write"},
    {"delete", "delete", "Delete"},
    {"read_versions", "read versions", "Read versions"},
    {"destroy_versions", "destroy versions", "Destroy versions"},
    {"configure", "configure", "Configure"},
    {"other", "other actions", "Other actions"}};

const struct power_name power_names[POWER_COUNT] = {{"manages_keys", "manage access keys"},
                                                    {"administers", "administer the store"},
                                                    {"reads_metrics", "read the metrics"},
                                                    {"reads_ciphertext", "read ciphertext"}};

const char *const extent_names[] = {"no", "possibly", "partly", "yes", NULL};

static const char *const state_names[] = {"unknown",        "works",  "disabled", "parent-disabled",
                                          "group-disabled", "broken", "expired",  NULL};

/* Works like wire_text_if_any(), but the writer also accepts NULL. */
static void wire_text_if_set(struct wire *wire, const char *name, const char **text)
{
    if (!wire->out || *text)
        wire_text_if_any(wire, name, text);
}

void wire_access_question(struct wire *wire, struct access_question *question)
{
    wire_text_if_set(wire, "name", &question->access_key);
    wire_text_if_set(wire, "edit", &question->edit);
    wire_text_if_set(wire, "group_edit", &question->group_edit);

    question->buckets = (const char **)wire_open_list(wire, "buckets", (void *)question->buckets,
                                                      &question->bucket_count, sizeof(char *));
    for (size_t i = 0; i < question->bucket_count; i++)
        wire_text(wire, NULL, &question->buckets[i]);
    wire_close(wire);
}

static void wire_uses(struct wire *wire, struct bucket_uses *uses)
{
    wire_open(wire, NULL);
    wire_text(wire, "bucket", &uses->bucket);
    size_t count = wire->out && !uses->extents[USE_OTHER] ? USES_SHOWN : USE_COUNT;
    for (enum bucket_use use = 0; use < count; use++)
        uses->extents[use] =
            wire_choice(wire, use_names[use].member, uses->extents[use], extent_names);
    wire_uint_if_any(wire, "users", &uses->users);
    wire_close(wire);
}

void wire_access_report(struct wire *wire, struct access_report *report)
{
    wire_text_if_set(wire, "name", &report->access_key);
    report->state = wire_choice(wire, "state", report->state, state_names);
    wire_text_if_set(wire, "expires", &report->expires);
    wire_text_if_set(wire, "parent", &report->parent);
    wire_text_if_set(wire, "permissions", &report->permissions);
    wire_text_if_set(wire, "prefixes", &report->prefixes);
    wire_text_if_set(wire, "policies", &report->policies);
    wire_text_if_set(wire, "groups", &report->groups);
    wire_text_if_set(wire, "disabled_group", &report->disabled_group);
    wire_flag(wire, "own_policy", &report->has_own_policy);
    for (enum power power = 0; power < POWER_COUNT; power++)
        wire_flag(wire, power_names[power].member, &report->powers[power]);
    wire_uint_if_any(wire, "users", &report->users);
    wire_flag(wire, "drops_limit", &report->drops_limit);

    report->buckets =
        wire_open_list(wire, "buckets", report->buckets, &report->count, sizeof *report->buckets);
    for (size_t i = 0; i < report->count; i++)
        wire_uses(wire, &report->buckets[i]);
    wire_close(wire);
}

int bucket_uses_compare(const struct bucket_uses *a, const struct bucket_uses *b)
{
    if (a->users != b->users)
        return a->users > b->users ? -1 : 1;
    return memcmp(b->extents, a->extents, sizeof a->extents);
}
