/*
 * When the store sends an alert (rule.h), which URLs it accepts (delivery.h), and how it escapes
 * texts (escaping.h).
 *
 * A story is a series of checks. Each letter of a check is a problem. 'u' is urgent, and a capital
 * is the same problem with a worse effect. A '?' makes the check incomplete. The store
 * is well if it has no problem, or only the harmless warning 'w'.
 */
#include <ctype.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "tests/unit/rows.h"
#include "tools/larder/server/alerts/delivery.h"
#include "tools/larder/server/alerts/escaping.h"
#include "tools/larder/server/alerts/findings.h"
#include "tools/larder/server/alerts/history_file.h"
#include "tools/larder/server/alerts/rule.h"

enum { MINUTE_MS = 60 * 1000, DAY = 24 * 60, STEPS_MAX = 8 };

#define QUIET ALERT_NOTHING

struct step {
    uint64_t minute;
    const char *found;
    enum alert_event expected;
};

static struct alert_check make_check(const char *found)
{
    struct alert_check check = {.is_complete = !strchr(found, '?'),
                                .is_well = !isalpha(found[*found == 'w'])};
    for (const char *at = found; isalpha(*at); at++)
        check.problems[check.count++] = (struct alert_problem){
            (uint64_t)tolower(*at), isupper(*at) ? HEALTH_WRITES : HEALTH_WARNING, *at == 'u'};
    return check;
}

static enum alert_event take_step(struct alert_history *history, const struct step *step)
{
    const struct alert_check check = make_check(step->found);
    enum alert_event event = alert_rule_decide(history, &check, step->minute * MINUTE_MS);
    if (event)
        alert_rule_note_message(history, step->minute * MINUTE_MS);
    return event;
}

static void restart(struct alert_history *history)
{
    SCOPED_BUF text = {};
    alert_history_write(history, &text);
    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    alert_history_read(history, json);
}

TEST(each_event_causes_one_message)
{
    const struct {
        const char *name;
        struct step steps[STEPS_MAX]; /* "restart" stands for a restart instead of a check. */
    } rows[] = {
        {"a healthy store", {{0, "", QUIET}, {2UL * DAY, "", QUIET}}},
        {"a short problem",
         {{0, "a", QUIET}, {4, "a", QUIET}, {5, "", QUIET}, {6, "a", QUIET}, {10, "a", QUIET}}},
        {"a lasting problem",
         {{0, "a", QUIET},
          {5, "a", ALERT_BEGUN},
          {6, "a", QUIET},
          {7, "", ALERT_OVER},
          {8, "", QUIET}}},
        {"a rolling upgrade",
         {{0, "a", QUIET},
          {3, "a", QUIET},
          {4, "b", QUIET},
          {7, "b", QUIET},
          {8, "c", QUIET},
          {12, "", QUIET}}},
        {"an urgent problem", {{0, "au", ALERT_BEGUN}, {5, "au", QUIET}, {6, "", ALERT_OVER}}},
        {"a worse effect",
         {{0, "a", QUIET},
          {5, "a", ALERT_BEGUN},
          {6, "A", ALERT_WORSE},
          {7, "a", QUIET},
          {8, "A", QUIET}}},
        {"a further problem",
         {{0, "a", QUIET},
          {5, "a", ALERT_BEGUN},
          {6, "ab", QUIET},
          {11, "ab", ALERT_WORSE},
          {12, "ab", QUIET}}},
        {"a short further problem",
         {{0, "a", QUIET}, {5, "a", ALERT_BEGUN}, {6, "ab", QUIET}, {7, "a", QUIET}}},
        {"one of two problems ends",
         {{0, "ab", QUIET}, {5, "ab", ALERT_BEGUN}, {6, "a", ALERT_PARTLY_OVER}, {7, "a", QUIET}}},
        {"a short repair follows",
         {{0, "a", QUIET}, {5, "a", ALERT_BEGUN}, {6, "b", QUIET}, {7, "", ALERT_OVER}}},
        {"a long repair follows",
         {{0, "a", QUIET},
          {5, "a", ALERT_BEGUN},
          {6, "b", QUIET},
          {11, "b", ALERT_BEGUN},
          {12, "b", QUIET}}},
        {"a daily reminder",
         {{0, "u", ALERT_BEGUN},
          {DAY - 1, "u", QUIET},
          {DAY, "u", ALERT_REMINDER},
          {DAY + 1, "u", QUIET},
          {2UL * DAY, "u", ALERT_REMINDER}}},
        {"an incomplete check",
         {{0, "u", ALERT_BEGUN},
          {1, "?", QUIET},
          {2, "u", QUIET},
          {3, "?", QUIET},
          {4, "", ALERT_OVER}}},
        {"an incomplete check restarts no clock",
         {{0, "a", QUIET}, {4, "?", QUIET}, {5, "a", ALERT_BEGUN}}},
        {"only a problem that is found becomes due",
         {{0, "a", QUIET}, {5, "?", QUIET}, {6, "", QUIET}, {7, "a", QUIET}}},
        {"only a problem that is found counts as reported",
         {{0, "a", QUIET}, {1, "u?", ALERT_BEGUN}, {5, "au", ALERT_WORSE}}},
        {"a restart",
         {{0, "u", ALERT_BEGUN}, {1, "restart", QUIET}, {2, "u", QUIET}, {3, "", ALERT_OVER}}},
        {"a restart that ends the problem",
         {{0, "u", ALERT_BEGUN}, {1, "restart", QUIET}, {2, "?", QUIET}, {3, "", ALERT_OVER}}},
        {"a clock that is set back",
         {{DAY, "a", QUIET},
          {0, "a", QUIET},
          {4, "a", QUIET},
          {5, "a", ALERT_BEGUN},
          {1, "a", QUIET}}},
    };

    FOR_EACH (row, rows) {
        struct alert_history history = {};
        for (const struct step *step = row->steps; step->found; step++) {
            if (strcmp(step->found, "restart") == 0)
                restart(&history);
            else
                ck_assert_msg(take_step(&history, step) == step->expected,
                              "row '%s' fails in minute %u", row->name, (unsigned)step->minute);
        }
    }
}

TEST(the_heartbeat_stops_when_trouble_lasts)
{
    const struct {
        const char *name;
        struct {
            uint64_t minute;
            const char *found;
            bool beats;
        } steps[STEPS_MAX];
    } rows[] = {
        {"a lasting problem", {{0, "a", true}, {4, "a", true}, {5, "a", false}, {6, "", true}}},
        {"an outage during a warning",
         {{0, "w", true},
          {5, "w", true},
          {6, "wa", true},
          {7, "w", true},
          {11, "wa", true},
          {16, "wa", false}}},
        {"a rolling upgrade", {{0, "a", true}, {4, "b", true}, {8, "c", true}}},
        {"an incomplete check", {{0, "a", true}, {4, "?", true}, {5, "a", false}}},
        {"a clock that is set back", {{0, "a", true}, {5, "a", false}, {1, "a", false}}},
        {"a problem in another form", {{0, "a", true}, {5, "a", false}, {6, "b", false}}},
        {"a restart during a problem",
         {{0, "a", true},
          {5, "a", false},
          {6, "restart", false},
          {6, "?", false},
          {7, "a", false},
          {8, "", true}}},
        {"a restart during a warning",
         {{0, "w", true}, {5, "w", true}, {6, "restart", true}, {6, "wa", true}}},
    };

    FOR_EACH (row, rows) {
        struct alert_history history = {};
        for (size_t i = 0; row->steps[i].found; i++) {
            const struct step step = {row->steps[i].minute, row->steps[i].found, QUIET};
            if (strcmp(step.found, "restart") == 0)
                restart(&history);
            else
                (void)take_step(&history, &step);
            ck_row(alert_rule_allows_heartbeat(&history) == row->steps[i].beats);
        }
    }
}

/* What a master reports: one problem without a code, and a count of unreadable objects. */
struct trouble {
    const char *text;
    enum health_effect effect;
    uint64_t unreadable;
};

static enum alert_event decide_on(struct alert_history *history, const struct trouble *trouble,
                                  uint64_t now_ms)
{
    struct status_problem problem = {.problem = trouble->text,
                                     .advice = "",
                                     .refuses = trouble->effect,
                                     .refuses_text = "",
                                     .subject = "",
                                     .cause = ""};
    const struct volume_list volumes = {};
    struct store_status status = {.problems = {&problem, 1}};
    status.census.whole = true;
    status.census.unreadable = trouble->unreadable;

    struct alert_findings findings = {};
    alert_findings_collect(&findings, &status, &volumes);
    buf_free(&findings.text);
    return alert_rule_decide(history, &findings.check, now_ms);
}

TEST(a_problem_is_recognized_in_the_next_check)
{
    const struct {
        const char *name;
        struct trouble first, later;
        enum alert_event expected;
    } rows[] = {
        {"another effect", {"slow", HEALTH_WARNING, 0}, {"slow", HEALTH_WRITES, 0}, ALERT_BEGUN},
        {"another number",
         {"9 wait", HEALTH_WARNING, 0},
         {"10 wait", HEALTH_WARNING, 0},
         ALERT_BEGUN},
        {"another text", {"slow", HEALTH_WARNING, 0}, {"hot", HEALTH_WARNING, 0}, QUIET},
        {"a similar loss", {"lost", HEALTH_WARNING, 1}, {"lost", HEALTH_WARNING, 9}, QUIET},
        {"a larger loss", {"lost", HEALTH_WARNING, 1}, {"lost", HEALTH_WARNING, 10}, ALERT_WORSE},
        {"a smaller loss",
         {"lost", HEALTH_WARNING, 10},
         {"lost", HEALTH_WARNING, 1},
         ALERT_PARTLY_OVER},
    };

    FOR_EACH (row, rows) {
        struct alert_history history = {};
        if (decide_on(&history, &row->first, 0))
            alert_rule_note_message(&history, 0);
        ck_row(decide_on(&history, &row->later, ALERT_AFTER_MS) == row->expected);
    }
}

TEST(a_hanging_disk_blocks_no_caller)
{
    char dir[] = "/tmp/larder-alerts-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(dir));
    int home = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    /* Opening a FIFO blocks until its other end is opened. */
    ck_assert_int_eq(mkfifoat(home, "alerts.json", 0600), 0);
    struct history_file *file = history_file_open(home);
    ck_assert_ptr_nonnull(file);

    struct alert_history history = {.count = 1};
    history_file_load(file, &history);
    ck_assert_uint_eq(history.count, 0);
    history_file_save(file, &history);
    history_file_close(file);

    ck_assert_int_eq(unlinkat(home, "alerts.json", 0), 0);
    ck_assert_int_eq(close(home), 0);
    ck_assert_int_eq(rmdir(dir), 0);
}

TEST(only_usable_urls_are_accepted)
{
    const struct {
        const char *name, *url;
        const char *fault; /* A part of the reason, or NULL if the URL is valid. */
    } rows[] = {
        {"https", "https://chat.example/hooks/hush", NULL},
        {"a template", "https://push.example/hush?tpl=1&m={{.text}}", NULL},
        {"a password over TLS", "https://me:hush@chat.example/", NULL},
        {"a password without TLS", "http://me:hush@chat.example/", "without TLS"},
        {"no scheme", "chat.example/hush", "not a valid URL"},
        {"another scheme", "ftp://chat.example/hush", "scheme must be"},
        {"a fragment", "https://me:hush#@chat.example/", "not a valid URL"},
        {"mail", "smtp://mail.example?to=ops+hush@example.com", NULL},
        {"mail with all parts", "smtps://me%40a.example:hush@mail.example:465?from=a@b.c&to=d@e.f",
         NULL},
        {"no recipient", "smtp://me:hush@mail.example", "?to="},
        {"two recipients", "smtp://mail.example?to=a@b.c&to=d@e.f", "?to="},
        {"a list of recipients", "smtp://mail.example?to=a@b.c,d@e.f", "?to="},
        {"a misspelt sender", "smtp://mail.example?to=a@b.c&form=d@e.f", "?to="},
        {"a line break", "smtp://mail.example?to=a@b.c%0D%0Ahush", "?to="},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF why = {};
        ck_row(delivery_check_url(row->url, true, &why) == !row->fault);
        ck_row(!row->fault || strstr(buf_text(&why), row->fault));
        ck_row(!strstr(buf_text(&why), "hush"));
    }
}

TEST(a_heartbeat_cannot_go_by_mail)
{
    SCOPED_BUF why = {};
    ck_assert(!delivery_check_url("smtp://mail.example?to=a@b.c", false, &why));
    ck_assert_str_eq(buf_text(&why), "the scheme must be https or http");
}

TEST(a_chat_shows_a_path_as_text)
{
    const struct {
        const char *name, *text, *expected;
    } rows[] = {
        {"plain text", "Mount /mnt/[a] & 'b'.\n", "Mount /mnt/[a] & 'b'.\n"},
        {"a mention", "/mnt/@all", "/mnt/@\u200ball"},
        {"a mention for Slack", "/mnt/<!channel>", "/mnt/\uff1c!channel>"},
        {"a link in Markdown", "[here](https://a.example)", "[here]\u200b(https://a.example)"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF out = {};
        escape_chat_text(&out, row->text);
        ck_row(strcmp(buf_text(&out), row->expected) == 0);
    }
}

TEST(a_subject_is_encoded_if_necessary)
{
    const struct {
        const char *name, *text, *expected;
    } rows[] = {
        {"ASCII", "larder on nas: a test.\nDetails", "larder on nas: a test."},
        {"an umlaut", "b\u00fcro\nDetails", "=?utf-8?B?YsO8cm8=?="},
        {"what looks encoded", "=?a", "=?utf-8?B?PT9h?="},
        {"a character at a word's limit", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\u00fc",
         "=?utf-8?B?YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWE=?=\r\n =?utf-8?B?w7w=?="},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF out = {};
        escape_mail_subject(&out, row->text);
        ck_row(strcmp(buf_text(&out), row->expected) == 0);
    }
}

TEST(a_quoted_response_reveals_no_secret)
{
    const char *url = "https://me:pass%40word@chat.example/v1/hush-hush?token=s3cret&from=me";
    const struct {
        const char *name, *response, *expected;
    } rows[] = {
        {"two lines", "Use https from now on\r\nThanks", "Use https from now on"},
        {"the path", "Cannot POST /v1/hush-hush?token=s3cret",
         "Cannot POST /v1/*********?*****=******"},
        {"the password", "pass@word is wrong", "********* is wrong"},
        {"a colour code", "\x1b[31mNo", "?[31mNo"},
        {"HTML", "<!DOCTYPE html>", ""},
        {"nothing", "", ""},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF out = {};
        escape_response(&out, row->response, url);
        ck_row(strcmp(buf_text(&out), row->expected) == 0);
    }
}

int main(void)
{
    return run_tests();
}
