/*
 * What each release has announced to other masters, and what a store may do while it runs.
 *
 * An *ability* is something that the masters of a release can do, and that earlier ones cannot. A
 * master uses it only after all others have announced it. In a cluster, a master announces its
 * abilities as words in its *position* in etcd, after a number (here 7). A shard announces them as
 * members of its JSON *report*. The suffixes 1_3, 1_5 and so on name releases.
 */
#include "common/format/abilities.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/cluster/member.h"
#include "master/shards/map/state.h"
#include "master/shards/old_servers.h"
#include "master/volumes/volumes.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

#define ID "0123456789abcdef0123456789abcdef"
/* A report has its abilities between these two texts. The first shards sent no `buckets`. */
#define REPORT_HEAD(buckets)                                                                       \
    "{\"roll\":1,\"owning\":2" buckets ",\"store\":\"" ID "\",\"id\":\"" ID "\","                  \
    "\"address\":\"b:1\",\"settings\":\"\",\"group\":true,\"writes\":true,\"astray\":false,"       \
    "\"ready\":true"
#define REPORT_TAIL                                                                                \
    ",\n\"map\":{\"format\":1,\"number\":1,\"last\":2,\"joins\":0,\"leaves\":0,\"since\":3,"       \
    "\"self\":2,\"standing\":0,\"passed\":0,\"moved\":0,\"given\":\"\",\"sent\":\"\","             \
    "\"settings\":\"\",\"shards\":[\n{\"name\":2,\"life\":4,\"id\":\"" ID "\","                    \
    "\"masters\":\"b:1\",\"taken\":\"\"}]}}"
#define REPORT(members) REPORT_HEAD(",\"buckets\":5") members REPORT_TAIL

#define POSITION_1_3 "7 versions leases skips deposits fragments"
#define POSITION_1_5 POSITION_1_3 " conditions if-match client-keys"
#define MEMBERS_1_3  ",\"versions\":true,\"fragments\":true"
#define MEMBERS_1_5  MEMBERS_1_3 ",\"client_keys\":true,\"conditions\":true,\"if_match\":true"
#define ALLOWED_1_5  "fragments policies-1.4 policies-1.5 groups encryption "
#define POSITION_1_7 POSITION_1_5 " caller-arns"
#define MEMBERS_1_7  MEMBERS_1_5 ",\"key_reserve\":true,\"caller_arns\":true"
#define ALLOWED_1_7  ALLOWED_1_5 "caller-arns "

enum {
    IN_LOG_1_0 = ABILITY_VERSIONS | ABILITY_READ_LEASES,
    IN_LOG_1_3 = IN_LOG_1_0 | ABILITY_LONG_SKIPS | ABILITY_DEPOSITS
};

/* What each release sends, named by its commit. 78e279e has no shards, so it sends only a position.
 * The last three rows are invented. */
static const struct release {
    const char *name, *position, *report;
    unsigned in_log;     /* Those of the abilities in IN_LOG_1_3 that the position has. */
    const char *allowed; /* The result of allowed_features(), both for a cluster and for a shard. */
    bool has_reserve;    /* The report announces ABILITY_KEY_RESERVE. */
} releases[] = {
    {.name = "78e279e and d0d497b",
     .position = "7",
     .report = REPORT_HEAD("") REPORT_TAIL,
     .in_log = 0,
     .allowed = ""},
    {.name = "d51e1cb",
     .position = "7 versions",
     .report = REPORT(",\"versions\":true"),
     .in_log = ABILITY_VERSIONS,
     .allowed = ""},
    {.name = "86706ca",
     .position = "7 versions leases",
     .report = REPORT(",\"versions\":true"),
     .in_log = IN_LOG_1_0,
     .allowed = ""},
    {.name = "48906a19 (1.1.0)",
     .position = "7 versions leases",
     .report = REPORT(",\"versions\":true"),
     .in_log = IN_LOG_1_0,
     .allowed = ""},
    {.name = "bcd1197c (1.3.0)",
     .position = POSITION_1_3,
     .report = REPORT(MEMBERS_1_3),
     .in_log = IN_LOG_1_3,
     .allowed = "fragments "},
    {.name = "7081097b (1.4.0)",
     .position = POSITION_1_3 " conditions",
     .report = REPORT(MEMBERS_1_3 ",\"conditions\":true"),
     .in_log = IN_LOG_1_3,
     .allowed = "fragments policies-1.4 "},
    {.name = "4fd1e56f (1.5.0)",
     .position = POSITION_1_5,
     .report = REPORT(MEMBERS_1_5),
     .in_log = IN_LOG_1_3,
     .allowed = ALLOWED_1_5},
    {.name = "dd3da6e7 (1.6.0)",
     .position = POSITION_1_5,
     .report = REPORT(MEMBERS_1_5 ",\"key_reserve\":true"),
     .in_log = IN_LOG_1_3,
     .allowed = ALLOWED_1_5,
     .has_reserve = true},
    {.name = "this release",
     .position = POSITION_1_7,
     .report = REPORT(MEMBERS_1_7),
     .in_log = IN_LOG_1_3,
     .allowed = ALLOWED_1_7,
     .has_reserve = true},
    {.name = "a later release",
     .position = POSITION_1_5 " new",
     .report = REPORT(MEMBERS_1_5 ",\"key_reserve\":true,\"new\":true"),
     .in_log = IN_LOG_1_3,
     .allowed = ALLOWED_1_5,
     .has_reserve = true},
    {.name = "similar names",
     .position = "7 versions2 no-fragments",
     .report = REPORT(",\"versions\":false,\"fragments\":1"),
     .in_log = 0,
     .allowed = ""},
    {.name = "if-match without conditions",
     .position = "7 if-match client-keys",
     .report = REPORT(",\"client_keys\":true,\"if_match\":true"),
     .in_log = 0,
     .allowed = ""},
};

static struct config config = {.client_keys = true};
static char why[OLD_SERVERS_WHY];

FAKE(size_t, volumes_count, struct volumes *volumes UNUSED)
{
    return 0;
}

FAKE(bool, index_has_encrypted, const struct index *index UNUSED)
{
    return false;
}

/* Returns the names of the features that the master may use. */
static const char *allowed_features(struct master *master)
{
    static struct buf names;
    buf_clear(&names);
    const unsigned no_abilities = 0; /* A policy that needs none is always allowed. */
    ck_assert(old_servers_allow_policy(master, no_abilities, why));

    if (old_servers_allow_fragments(master, why))
        buf_adds(&names, "fragments ");
    if (old_servers_allow_policy(master, ABILITY_POLICIES_1_4, why))
        buf_adds(&names, "policies-1.4 ");
    if (old_servers_allow_policy(master, ABILITY_POLICIES_1_5, why))
        buf_adds(&names, "policies-1.5 ");
    if (old_servers_allow(master, ABILITY_GROUPS, "groups", why))
        buf_adds(&names, "groups ");
    if (old_servers_allow_client_keys(master, why))
        buf_adds(&names, "encryption ");
    if (old_servers_allow_policy(master, ABILITY_CALLER_ARNS, why))
        buf_adds(&names, "caller-arns ");
    return buf_text(&names);
}

static struct shard_report parse_report(const char *text)
{
    struct shard_report report;
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
    ck_assert_msg(shard_report_read(&report, json), "%s", text);
    return report;
}

/* Checks the text of the report that a shard with these abilities writes. */
static void expect_report(unsigned abilities, const char *expected)
{
    SCOPED_BUF text = BUF_INIT;
    struct shard_report report = parse_report(REPORT(""));
    report.abilities = abilities;

    json_begin(&text);
    shard_report_write(&report, &text);
    json_close_object(&text);
    ck_assert_str_eq(buf_text(&text), expected);
    free(report.map);
}

START_TEST(a_cluster_uses_what_its_oldest_master_announces)
{
    static struct cluster cluster;
    static struct master master = {.config = &config, .cluster = &cluster};

    FOR_EACH (row, releases) {
        cluster.abilities = abilities_read_words(row->position);
        ck_row((cluster.abilities & IN_LOG_1_3) == row->in_log);
        ck_row(!strcmp(allowed_features(&master), row->allowed));
    }
}
END_TEST

START_TEST(a_store_uses_what_its_oldest_shard_announces)
{
    enum { NO_SHARD = 0, THIS_SHARD = 1, REPORTING_SHARD = 2 };
    static struct peer peer;
    static struct shards shards = {
        .active = true, .lock = PTHREAD_RWLOCK_INITIALIZER, .peers = &peer};
    static struct master master = {.config = &config, .shards = &shards};

    FOR_EACH (row, releases) {
        struct shard_report report = parse_report(row->report);
        peer_status_from_report(&peer.status, &report, THIS_SHARD);
        shards.map = report.map;
        shards.map->self = THIS_SHARD;

        ck_row(!strcmp(allowed_features(&master), row->allowed));

        bool announces_versions = (row->in_log & ABILITY_VERSIONS) != 0;
        bool allows_versions = old_servers_check(&master, why) == ST_OK;
        ck_row(allows_versions == announces_versions);

        unsigned shard_without_reserve = old_servers_shard_without(&master, ABILITY_KEY_RESERVE);
        if (row->has_reserve)
            ck_row(shard_without_reserve == NO_SHARD);
        else
            ck_row(shard_without_reserve == REPORTING_SHARD);
        free(report.map);
    }
}
END_TEST

START_TEST(a_sole_master_uses_everything)
{
    static struct master master = {.config = &config};
    ck_assert_str_eq(allowed_features(&master), ALLOWED_1_7);
}
END_TEST

START_TEST(this_release_sends_the_same_bytes_as_earlier_ones)
{
    SCOPED_BUF position = BUF_INIT;
    buf_adds(&position, "7");
    abilities_write_words(&position);
    ck_assert_str_eq(buf_text(&position), POSITION_1_7);

    expect_report(ABILITIES_ALL, REPORT(MEMBERS_1_7));
    expect_report(abilities_read_words(POSITION_1_5), REPORT(MEMBERS_1_5));
    expect_report(abilities_read_words(POSITION_1_3), REPORT(MEMBERS_1_3));
    expect_report(ABILITIES_OF_SENDER, REPORT(",\"versions\":true,\"key_reserve\":true"));
    expect_report(0, REPORT(",\"versions\":false")); /* `larder rebuild` sends this. */
}
END_TEST

START_TEST(a_refusal_names_the_last_release_that_is_too_old)
{
    static const struct {
        unsigned needed;
        const char *part_of_message;
    } rows[] = {
        {ABILITY_FRAGMENTS, "after 1.2.0 "},
        {ABILITY_POLICIES_1_4, "after 1.3.0 "},
        {ABILITY_GROUPS, "after 1.4.0 "},
        {ABILITY_POLICIES_1_4 | ABILITY_POLICIES_1_5, "after 1.4.0 "},
    };
    static struct cluster cluster = {.abilities = 0};
    static struct master master = {.cluster = &cluster};

    FOR_EACH (row, rows) {
        bool allowed = old_servers_allow(&master, row->needed, "it", why);

        ck_assert_msg(!allowed, "%s", row->part_of_message);
        ck_assert_msg(strstr(why, row->part_of_message), "%s", why);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_cluster_uses_what_its_oldest_master_announces,
                                  a_store_uses_what_its_oldest_shard_announces,
                                  a_sole_master_uses_everything,
                                  this_release_sends_the_same_bytes_as_earlier_ones,
                                  a_refusal_names_the_last_release_that_is_too_old,
                                  NULL};
    Suite *suite = suite_create("master_abilities");
    suite_case(suite, "releases", tests);
    return suite_run(suite);
}
