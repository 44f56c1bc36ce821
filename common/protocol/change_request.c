/* Parses a request for a change, and checks its action and its members; see change_request.h. */
#include "common/protocol/change_request.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"

struct member_check {
    const struct change_request_rules *rules;
    bool all_known;
};

struct wire change_request_open(const struct buf *body, struct wire_memory *memory)
{
    memory->json = json_parse(buf_text(body), body->len, NULL);
    return wire_reader(memory->json, memory);
}

static bool has_known_action(const struct change_request_rules *rules, const struct json *request)
{
    for (const char *const *action = rules->actions; *action; action++)
        if (!strcmp(string_member(request, "action"), *action))
            return true;
    return false;
}

/* Returns the names of the members that may have this value, or NULL. */
static const char *names_for(const struct change_request_rules *rules, const struct json *value)
{
    if (json_is_list(value))
        return rules->lists;
    if (json_text(value))
        return rules->texts;
    return json_int(value, -1) >= 0 ? rules->numbers : NULL;
}

static void check_member(void *arg, const char *name, const struct json *value)
{
    struct member_check *check = arg;
    const char *known = names_for(check->rules, value);
    bool is_lower_case = !name[strspn(name, "abcdefghijklmnopqrstuvwxyz_")];
    check->all_known &= known && is_lower_case && text_is_one_of(known, name);
}

const char *change_request_check(const struct change_request_rules *rules,
                                 const struct wire_memory *memory)
{
    if (!has_known_action(rules, memory->json))
        return rules->wrong_action;

    struct member_check check = {rules, .all_known = true};
    json_each(memory->json, check_member, &check);
    return check.all_known ? NULL : rules->wrong_member;
}
