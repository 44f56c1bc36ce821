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
#define BEFORE(buckets)                                                                            \
    "{\"roll\":1,\"owning\":2" buckets ",\"store\":\"" ID "\",\"id\":\"" ID "\","                  \
    "\"address\":\"b:1\",\"settings\":\"\",\"group\":true,\"writes\":true,\"astray\":false,"       \
    "\"ready\":true"
#define AFTER                                                                                      \
    ",\n\"map\":{\"format\":1,\"number\":1,\"last\":2,\"joins\":0,\"leaves\":0,\"since\":3,"       \
    "\"self\":2,\"standing\":0,\"passed\":0,\"moved\":0,\"given\":\"\",\"sent\":\"\","             \
    "\"settings\":\"\",\"shards\":[\n{\"name\":2,\"life\":4,\"id\":\"" ID "\","                    \
    "\"masters\":\"b:1\",\"taken\":\"\"}]}}"
#define REPORT(members) BEFORE(",\"buckets\":5") members AFTER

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
    {"78e279e and d0d497b", "7", BEFORE("") AFTER, 0, "", false},
    {"d51e1cb", "7 versions", REPORT(",\"versions\":true"), ABILITY_VERSIONS, "", false},
    {"86706ca", "7 versions leases", REPORT(",\"versions\":true"), IN_LOG_1_0, "", false},
    {"48906a19 (1.1.0)", "7 versions leases", REPORT(",\"versions\":true"), IN_LOG_1_0, "", false},
    {"bcd1197c (1.3.0)", POSITION_1_3, REPORT(MEMBERS_1_3), IN_LOG_1_3, "fragments ", false},
    {"7081097b (1.4.0)", POSITION_1_3 " conditions", REPORT(MEMBERS_1_3 ",\"conditions\":true"),
     IN_LOG_1_3, "fragments policies-1.4 ", false},
    {"4fd1e56f (1.5.0)", POSITION_1_5, REPORT(MEMBERS_1_5), IN_LOG_1_3, ALLOWED_1_5, false},
    {"dd3da6e7 (1.6.0)", POSITION_1_5, REPORT(MEMBERS_1_5 ",\"key_reserve\":true"), IN_LOG_1_3,
     ALLOWED_1_5, true},
    {"this release", POSITION_1_7, REPORT(MEMBERS_1_7), IN_LOG_1_3, ALLOWED_1_7, true},
    {"a later release", POSITION_1_5 " new",
     REPORT(MEMBERS_1_5 ",\"key_reserve\":true,\"new\":true"), IN_LOG_1_3, ALLOWED_1_5, true},
    {"similar names", "7 versions2 no-fragments", REPORT(",\"versions\":false,\"fragments\":1"), 0,
     "", false},
    {"if-match without conditions", "7 if-match client-keys",
     REPORT(",\"client_keys\":true,\"if_match\":true"), 0, "", false},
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
    ck_assert(old_servers_allow_policy(master, 0, why));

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

static struct shard_report parse(const char *text)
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
    struct shard_report report = parse(REPORT(""));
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
    static struct peer peer;
    static struct shards shards = {
        .active = true, .lock = PTHREAD_RWLOCK_INITIALIZER, .peers = &peer};
    static struct master master = {.config = &config, .shards = &shards};
    FOR_EACH (row, releases) {
        struct shard_report report = parse(row->report);
        peer_status_from_report(&peer.status, &report, 1);
        shards.map = report.map;
        shards.map->self = 1; /* This master is shard 1, and the report is from shard 2. */

        ck_row(!strcmp(allowed_features(&master), row->allowed));
        /* old_servers_check() succeeds if every server supports versions. The next call returns the
         * number of a shard that lacks the ability, or 0. */
        ck_row(!old_servers_check(&master, why) == !!(row->in_log & ABILITY_VERSIONS));
        ck_row(old_servers_shard_without(&master, ABILITY_KEY_RESERVE) ==
               (row->has_reserve ? 0 : 2));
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

/* The cluster has announced nothing. A row's name is the text that the refusal must contain. */
START_TEST(a_refusal_names_the_last_release_that_is_too_old)
{
    static const struct {
        const char *name;
        unsigned needed;
    } rows[] = {
        {"after 1.2.0 ", ABILITY_FRAGMENTS},
        {"after 1.3.0 ", ABILITY_POLICIES_1_4},
        {"after 1.4.0 ", ABILITY_GROUPS},
        {"after 1.4.0 ", ABILITY_POLICIES_1_4 | ABILITY_POLICIES_1_5},
    };

    static struct cluster cluster;
    static struct master master = {.cluster = &cluster};
    FOR_EACH (row, rows)
        ck_row(!old_servers_allow(&master, row->needed, "it", why) && strstr(why, row->name));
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
