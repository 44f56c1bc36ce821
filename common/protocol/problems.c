/* Writes and reads the problems of a status; see problems.h. */
#include "common/protocol/problems.h"

#include <string.h>

/* These are in the order of enum health_effect. */
static const char *const effects[] = {
    "", "nothing", "some reads", "some writes", "some reads and writes", "writes", "all", NULL};

static const char *const codes[] = {
    [PROBLEM_CODE_NONE] = "",
    [PROBLEM_CODE_VOLUMES_UNAVAILABLE] = "volumes-unavailable",
    [PROBLEM_CODE_VOLUMES_SILENT] = "volumes-silent",
    [PROBLEM_CODE_NO_VOLUMES] = "no-volumes",
    [PROBLEM_CODE_REPLICAS_MISSING] = "replicas-missing",
    [PROBLEM_CODE_OBJECTS_UNAVAILABLE] = "objects-unavailable",
    [PROBLEM_CODE_REPLICAS_LOST] = "replicas-lost",
    [PROBLEM_CODE_NO_INDEX] = "no-index",
    [PROBLEM_CODE_INDEX_UNCONFIRMED] = "index-unconfirmed",
    [PROBLEM_CODE_INDEX_MISSING] = "index-missing",
    [PROBLEM_CODE_NO_ACCESS_KEYS] = "no-access-keys",
    [PROBLEM_CODE_NOT_PROVISIONED] = "not-provisioned",
    [PROBLEM_CODE_NO_QUORUM] = "no-quorum",
    [PROBLEM_CODE_ETCD_DOWN] = "etcd-down",
    [PROBLEM_CODE_MASTER_SICK] = "master-sick",
    [PROBLEM_CODE_MASTER_UNREACHABLE] = "master-unreachable",
    [PROBLEM_CODE_MASTER_LACKS_VOLUMES] = "master-lacks-volumes",
    [PROBLEM_CODE_INDEX_DISK_FULL] = "index-disk-full",
    [PROBLEM_CODE_EVENTS_HOLD_SHARD] = "events-hold-shard",
    [PROBLEM_CODE_LOSS_ACKNOWLEDGED] = "loss-acknowledged",
    [PROBLEM_CODE_ALERTS_FAIL] = "alerts-fail",
    NULL,
};

static void wire_problem(struct wire *wire, struct status_problem *problem)
{
    bool is_reading = !wire->out;
    wire_text(wire, "problem", &problem->problem);
    wire_text(wire, "advice", &problem->advice);

    problem->refuses = wire_choice(wire, "refuses", problem->refuses, effects);
    if (is_reading) {
        wire_text(wire, "refuses", &problem->refuses_text);
        problem->refuses = problem->refuses ? problem->refuses : HEALTH_ALL;
    }

    if (is_reading || problem->code)
        problem->code = wire_choice(wire, "code", problem->code, codes);
    wire_text_if_any(wire, "subject", &problem->subject);
    wire_text_if_any(wire, "cause", &problem->cause);

    if (wire_optional(wire, "suggests_lost", &problem->has_suggests_lost))
        wire_bool(wire, "suggests_lost", &problem->suggests_lost);
}

void wire_problems(struct wire *wire, struct status_problems *problems)
{
    problems->list =
        wire_open_list(wire, "problems", problems->list, &problems->count, sizeof *problems->list);
    for (size_t i = 0; i < problems->count; i++) {
        wire_break(wire);
        wire_open(wire, NULL);
        wire_problem(wire, &problems->list[i]);
        wire_close(wire);
    }
    wire_end_line(wire);
}

const struct status_problem *problems_find(const struct status_problems *problems,
                                           enum problem_code code)
{
    for (size_t i = 0; i < problems->count; i++)
        if (problems->list[i].code == code)
            return &problems->list[i];
    return NULL;
}

bool problems_quote(const struct status_problems *problems, const char *text)
{
    for (size_t i = 0; i < problems->count; i++)
        if (strstr(problems->list[i].problem, text) || strstr(problems->list[i].advice, text))
            return true;
    return !*text;
}

bool problems_is_repetition(const struct status_problems *problems, size_t i)
{
    const struct status_problems earlier = {problems->list, i};
    return !*problems->list[i].advice && problems_quote(&earlier, problems->list[i].problem);
}

bool problem_is_quoted_in(const struct status_problem *problem, const char *sentence)
{
    return strstr(sentence, problem->problem) != NULL;
}
