/* How `larder config set` reads its arguments, and which changes it asks about. */
#include <string.h>

#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/new_settings.h"

enum { WORDS_MAX = 8 };

/* Parses and checks arguments that are separated by '|'. */
static bool parse_and_check(struct new_settings *settings, const char *arguments)
{
    SCOPED_BUF copy = {};
    char *words[WORDS_MAX];
    size_t count = 0;
    buf_adds(&copy, arguments);
    for (char *rest = copy.data; rest && count < WORDS_MAX;)
        words[count++] = strsep(&rest, "|");

    return new_settings_parse(settings, words, count) && new_settings_check(settings);
}

TEST(each_spelling_gives_the_same_lines)
{
    static const struct {
        const char *name, *arguments;
        const char *lines; /* Each parsed setting as "NAME=VALUE;". */
    } rows[] = {
        {.name = "two words", .arguments = "s3|9100", .lines = "s3=9100;"},
        {.name = "seconds without their unit", .arguments = "grace|7", .lines = "grace=7;"},
        {.name = "a period", .arguments = "abandon-after|7d", .lines = "abandon-after=7d;"},
        {.name = "one word", .arguments = "s3=9100", .lines = "s3=9100;"},
        {.name = "three words", .arguments = "s3|=|9100", .lines = "s3=9100;"},
        {.name = "a quoted line", .arguments = "s3 = 9100", .lines = "s3=9100;"},
        {.name = "capitals and underscores",
         .arguments = "Access_Log|all",
         .lines = "access-log=all;"},
        {.name = "several settings",
         .arguments = "relay|on|s3=off|zone|a",
         .lines = "relay=on;s3=off;zone=a;"},
        {.name = "an empty value", .arguments = "name|", .lines = "name=;"},
        {.name = "a value with the separator",
         .arguments = "zone=a|webhooks=/a=b",
         .lines = "zone=a;webhooks=/a=b;"},
        {.name = "a value with a comment sign",
         .arguments = "webhooks|/a #b",
         .lines = "webhooks=/a #b;"},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {};
        SCOPED_BUF lines = {};
        ck_row(parse_and_check(&settings, row->arguments));

        for (size_t i = 0; i < settings.count; i++)
            buf_addf(&lines, "%s=%s;", settings.items[i].spec->name,
                     buf_text(&settings.items[i].value));
        ck_row(strcmp(buf_text(&lines), row->lines) == 0);
        new_settings_free(&settings);
    }
}

TEST(mistakes_and_settings_that_it_cannot_change_are_refused)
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
        {"days without their unit", "abandon-after|7"},
        {"a size without its unit", "reserve|5"},
        {"an empty switch", "failover|"},
        {"no replicas", "replicas|0"},
        {"an origin without its scheme", "cors|https://a.example,app.example"},
        {"a word for no origin", "cors|off"},
        {"a proxy's name", "trusted-proxy|proxy.example"},
        {"a URL with a path", "s3-url|https://s3.example/path"},
        {"a URL of another scheme", "s3-url|ftp://s3.example"},
        {"two domains", "s3-domain|a.example,b.example"},
        {"a wrong code", "erasure|4"},
        {"a wrong address", "fallback|a b"},
        {"a tiny log", "access-log-size|1KiB"},
        {"a wrong bucket", "buckets|photos:everyone"},
        {"a host with a port", "advertise|store1:3000"},
        {"the disks", "dir|/mnt/a"},
        {"the cluster secret", "secret|/a"},
        {"an action", "setup-only|on"},
        {"a setting of the volumes' own file", "volume-max-value|1G"},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {};
        ck_row(!parse_and_check(&settings, row->arguments));
        new_settings_free(&settings);
    }
}

TEST(a_harmful_change_needs_confirmation)
{
    enum { REPLICAS = 2 }; /* The store's number of replicas before the change. */
    static const struct {
        const char *name, *arguments;
        bool has_other_machines, needs_confirmation;
    } rows[] = {
        {.name = "fewer replicas", .arguments = "replicas|1", .needs_confirmation = true},
        {.name = "fewer replicas with a leading zero",
         .arguments = "replicas|01",
         .needs_confirmation = true},
        {.name = "as many replicas", .arguments = "replicas|2", .needs_confirmation = false},
        {.name = "automatic replicas", .arguments = "replicas|auto", .needs_confirmation = false},
        {.name = "failover off",
         .arguments = "failover|OFF",
         .has_other_machines = true,
         .needs_confirmation = true},
        {.name = "failover on",
         .arguments = "failover|Yes",
         .has_other_machines = true,
         .needs_confirmation = false},
        {.name = "the address of the only machine",
         .arguments = "advertise|a",
         .needs_confirmation = false},
        {.name = "the address of one of several",
         .arguments = "advertise|a",
         .has_other_machines = true,
         .needs_confirmation = true},
        {.name = "a port of one of several",
         .arguments = "port|4000",
         .has_other_machines = true,
         .needs_confirmation = true},
        {.name = "another file of access keys",
         .arguments = "credentials|/a",
         .needs_confirmation = true},
        {.name = "no TLS", .arguments = "tls|off", .needs_confirmation = true},
        {.name = "a harmless setting",
         .arguments = "scrub-days|7",
         .has_other_machines = true,
         .needs_confirmation = false},
    };
    FOR_EACH (row, rows) {
        struct new_settings settings = {};
        ck_row(parse_and_check(&settings, row->arguments));

        const char *risk = new_setting_risk(&settings.items[0], REPLICAS, row->has_other_machines);
        ck_row((risk != NULL) == row->needs_confirmation);
        new_settings_free(&settings);
    }
}

int main(void)
{
    return run_tests();
}
