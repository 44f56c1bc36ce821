/* Fakes the requests that go to several volumes at once. The test sees them in the trace, and
 * supplies the responses. */
#pragma once

#include "master/replicas/fanout.h"
#include "tests/flow/fakes/fake_base.h"

enum { ASKED_MAX = 80 };

static struct {
    unsigned count; /* The number of fanouts so far. */
    bool pending;
    size_t items;
    struct label label; /* The label of the first item. */
    void (*answered)(void *arg, const struct fanout_response *answers, size_t count);
    void *arg;
} questions;

/* Traces "ask:METHOD(location@generation,…)". An item's header follows it in brackets. */
void fanout_start(struct worker *, const char *, const char *method, const struct key *,
                  const struct fanout_item *items, size_t count, unsigned timeout_ms,
                  void (*done)(void *arg, const struct fanout_response *answers, size_t count),
                  void *arg)
{
    char text[2048];
    size_t len = 0;
    ck_assert_uint_le(count, ASKED_MAX);
    ck_assert_uint_gt(timeout_ms, 0);
    ck_assert(!questions.pending);
    questions.count++;
    text[0] = 0;
    for (size_t i = 0; i < count; i++)
        len +=
            (size_t)snprintf(text + len, sizeof text - len, "%s%s@%llu%s%s%s%s", i ? "," : "",
                             items[i].location, (unsigned long long)items[i].generation,
                             items[i].naming == NAMING_MKV ? "mkv" : "", items[i].header ? "[" : "",
                             items[i].header ? items[i].header : "", items[i].header ? "]" : "");
    note("ask:%s(%s)", method, text);
    questions.pending = true;
    questions.items = count;
    questions.label = count ? items->label : REPLICA_LABEL;
    questions.answered = done;
    questions.arg = arg;
}

/* Responds to all items, as in "204 404 - 200=MD5". Each word is a status with an optional MD5, or
 * '-' for no response. "200/5" has a length, and "404q" reports a file in quarantine. */
static inline void volumes_answer(const char *said)
{
    struct fanout_response answers[ASKED_MAX];
    memset(answers, 0, sizeof answers);
    ck_assert(questions.pending);
    for (size_t i = 0; i < questions.items; i++) {
        char *end = NULL;
        ck_assert_msg(*said, "an answer is missing");
        answers[i].length = -1;
        if (*said == '-') {
            answers[i].st = ST_PEER_TIMEOUT;
            said++;
        } else {
            answers[i].http = (int)strtol(said, &end, 10);
            said = end;
        }
        if (*said == '=') {
            memcpy(answers[i].md5, said + 1, MD5_HEX);
            said += 1 + MD5_HEX;
        }
        if (*said == '/') {
            answers[i].length = strtol(said + 1, &end, 10);
            said = end;
        }
        answers[i].is_quarantined = *said == 'q';
        said += strspn(said, "q ");
    }
    ck_assert_msg(!*said, "answers are left over");
    questions.pending = false;
    questions.answered(questions.arg, answers, questions.items);
}

/* Gives all items the same response. */
static inline void volumes_all_answer(const char *word)
{
    char text[ASKED_MAX * 8] = "";
    for (size_t i = 0; i < questions.items; i++) {
        size_t len = strlen(text);
        (void)snprintf(text + len, sizeof text - len, "%s%s", i ? " " : "", word);
    }
    volumes_answer(text);
}
