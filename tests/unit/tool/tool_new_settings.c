/* How `larder config set` reads its arguments, and which changes it asks about. */
#include <string.h>

#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/new_settings.h"

enum { WORDS_MAX = 8 };

/* Parses and checks arguments that are separated by '|'. */
static bool parse(struct new_settings *settings, const char *arguments)
{
    SCOPED_BUF copy = BUF_INIT;
    char *words[WORDS_MAX];
    size_t count = 0;
    buf_adds(&copy, arguments);
    for (char *rest = copy.data; rest && count < WORDS_MAX;)
        words[count++] = strsep(&rest, "|");

    return new_settings_parse(settings, words, count) && new_settings_check(settings);
}

START_TEST(each_spelling_gives_the_same_lines)
{
    static const struct {
        const char *name, *arguments, *lines;
    } rows[] = {
        {"two words", "s3|9100", "s3=9100;"},
        {"one word", "s3=9100", "s3=9100;"},
        {"three words", "s3|=|9100", "s3=9100;"},
        {"a quoted line", "s3 = 9100", "s3=9100;"},
        {"capitals and underscores", "Access_Log|all", "access-log=all;"},
        {"several settings", "relay|on|s3=off|zone|a", "relay=on;s3=off;zone=a;"},
        {"an empty value", "name|", "name=;"},
        {"a value with the separator", "zone=a|webhooks=/a=b", "zone=a;webhooks=/a=b;"},
        {"a value with a comment sign", "webhooks|/a #b", "webhooks=/a #b;"},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {0};
        SCOPED_BUF lines = BUF_INIT;
        ck_row(parse(&settings, row->arguments));

        for (size_t i = 0; i < settings.count; i++)
            buf_addf(&lines, "%s=%s;", settings.items[i].spec->name,
                     buf_text(&settings.items[i].value));
        ck_row(strcmp(buf_text(&lines), row->lines) == 0);
        new_settings_free(&settings);
    }
}
END_TEST

START_TEST(mistakes_and_settings_that_it_cannot_change_are_refused)
{
    static const struct {
        const char *name, *arguments;
    } rows[] = {
        {"an unknown name", "colour|red"},
        {"an abbreviation", "replica|1"},
        {"no name", "=1"},
        {"no value", "relay"},
        {"no value after the separator", "relay|="},
        {"a repeated name", "s3|9100|S3|9200"},
        {"a list in several words", "name|a.example|b.example"},
        {"a second line", "zone|a\nallow-loss"},
        {"a quotation mark", "zone|a\""},
        {"a wrong type", "scrub-days|soon"},
        {"a number out of range", "port|65536"},
        {"an empty switch", "failover|"},
        {"no replicas", "replicas|0"},
        {"failover with another setting", "failover|on|relay|on"},
        {"the disks", "dir|/mnt/a"},
        {"the cluster secret", "secret|/a"},
        {"an action", "setup-only|on"},
        {"a setting of the volumes' own file", "volume-max-value|1G"},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {0};
        ck_row(!parse(&settings, row->arguments));
        new_settings_free(&settings);
    }
}
END_TEST

START_TEST(a_harmful_change_needs_confirmation)
{
    enum { REPLICAS = 2 }; /* The store's number of replicas before the change. */
    static const struct {
        const char *name, *arguments;
        bool has_other_machines, asks;
    } rows[] = {
        {"fewer replicas", "replicas|1", false, true},
        {"fewer replicas with a leading zero", "replicas|01", false, true},
        {"as many replicas", "replicas|2", false, false},
        {"automatic replicas", "replicas|auto", false, false},
        {"failover off", "failover|OFF", true, true},
        {"failover on", "failover|Yes", true, false},
        {"the address of the only machine", "advertise|a", false, false},
        {"the address of one of several", "advertise|a", true, true},
        {"a port of one of several", "port|4000", true, true},
        {"another file of access keys", "credentials|/a", false, true},
        {"no TLS", "tls|off", false, true},
        {"a harmless setting", "scrub-days|7", true, false},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {0};
        ck_row(parse(&settings, row->arguments));

        const char *risk = new_setting_risk(&settings.items[0], REPLICAS, row->has_other_machines);
        ck_row((risk != NULL) == row->asks);
        new_settings_free(&settings);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_spelling_gives_the_same_lines,
                                  mistakes_and_settings_that_it_cannot_change_are_refused,
                                  a_harmful_change_needs_confirmation, NULL};
    Suite *suite = suite_create("new_settings");
    (void)suite_case(suite, "new_settings", tests);
    return suite_run(suite);
}
