/* Tests who may ask a volume server to fetch copies: the hosts on its list, at any of their
 * addresses, or otherwise the first master that has sent its name. The test has its own
 * resolver. */
#include "volume/masters/access_list.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "tests/unit/suite.h"

enum { PATIENCE_MS = 20000 };

static struct access_list *masters;
static const struct option_list none;
static char dir[64];
static int dir_fd;

/* --- A resolver in which "many" has these addresses, and other names are numeric --- */

static const char *many[4];
static unsigned asked;

struct answer {
    struct addrinfo info;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
};

static void fill(struct answer *answer, const char *text)
{
    answer->in = (struct sockaddr_in){.sin_family = AF_INET};
    answer->in6 = (struct sockaddr_in6){.sin6_family = AF_INET6};
    if (inet_pton(AF_INET, text, &answer->in.sin_addr) == 1)
        answer->info = (struct addrinfo){.ai_family = AF_INET,
                                         .ai_addr = (struct sockaddr *)&answer->in,
                                         .ai_addrlen = sizeof answer->in};
    else if (inet_pton(AF_INET6, text, &answer->in6.sin6_addr) == 1)
        answer->info = (struct addrinfo){.ai_family = AF_INET6,
                                         .ai_addr = (struct sockaddr *)&answer->in6,
                                         .ai_addrlen = sizeof answer->in6};
    else
        ck_abort_msg("asked for %s", text);
}

int getaddrinfo(const char *name, const char *, const struct addrinfo *, struct addrinfo **pai)
{
    bool is_many = strcmp(name, "many") == 0;
    const char *one[] = {name, NULL};
    const char *const *texts = is_many ? many : one;
    asked += is_many;
    if (!texts[0])
        return EAI_AGAIN;
    *pai = NULL;
    for (; *texts; texts++) {
        struct answer *answer = calloc(1, sizeof *answer);
        ck_assert_ptr_nonnull(answer);
        fill(answer, *texts);
        answer->info.ai_next = *pai;
        *pai = &answer->info;
    }
    return 0;
}

void freeaddrinfo(struct addrinfo *ai)
{
    while (ai) {
        struct addrinfo *next = ai->ai_next;
        free(ai); /* This is the first member of its allocation. */
        ai = next;
    }
}

/* --- The tests --- */

static void setup(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1));
    strcpy(dir, "/tmp/larder-masters.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    masters = access_list_new(&none, dir_fd);
    ck_assert_ptr_nonnull(masters);
}

static void teardown(void)
{
    access_list_free(masters);
    (void)unlinkat(dir_fd, "master", 0);
    (void)close(dir_fd);
    ck_assert_int_eq(rmdir(dir), 0);
}

static void restart(const struct option_list *list)
{
    access_list_free(masters);
    masters = access_list_new(list, dir_fd);
    ck_assert_ptr_nonnull(masters);
}

/* Only the first sender is trusted, whatever a later sender does. */
TEST(test_the_first_that_tells_the_name)
{
    ck_assert(!access_list_contains(masters, "10.0.0.1:4000"));
    access_list_trust_first(masters, "10.0.0.1:4000");
    ck_assert(access_list_contains(masters, "10.0.0.1:4001")); /* This is another connection. */
    access_list_trust_first(masters, "10.0.0.2:4000");
    ck_assert(!access_list_contains(masters, "10.0.0.2:4000"));
    restart(&none); /* The master need not send the name again. */
    ck_assert(access_list_contains(masters, "10.0.0.1:9"));
    access_list_trust_first(masters, "10.0.0.2:4000");
    ck_assert(!access_list_contains(masters, "10.0.0.2:4000"));
}

TEST(test_only_those_of_the_list)
{
    char first[] = "127.0.0.7:3000";
    char second[] = "[::1]:3000";
    char third[] = "127.0.0.8:3000/path";
    char *items[] = {first, second, third};
    const struct option_list list = {.items = items, .count = 3};
    access_list_trust_first(masters, "10.0.0.1:4000"); /* With a list, this no longer counts. */
    restart(&list);

    /* A listed host is accepted from any port, also at an IPv4-mapped address. */
    ck_assert(access_list_contains(masters, "127.0.0.7:1"));
    ck_assert(access_list_contains(masters, "[::1]:1"));
    ck_assert(access_list_contains(masters, "[::ffff:127.0.0.8]:1"));

    /* No other host is accepted, even if it introduces itself. */
    ck_assert(!access_list_contains(masters, "10.0.0.1:4000"));
    access_list_trust_first(masters, "10.0.0.1:4000");
    ck_assert(!access_list_contains(masters, "10.0.0.1:4000"));
    ck_assert(!access_list_resolve_peer(masters, "10.0.0.1:4000"));
    ck_assert(access_list_contains(masters, "127.0.0.7:1"));
}

static void wait_until_it_may_look(void)
{
    uint64_t until = loop_now_ms() + PATIENCE_MS;
    while (!access_list_may_resolve(masters)) {
        ck_assert_uint_lt(loop_now_ms(), until);
        (void)usleep(20000);
    }
}

/* A name has several addresses, and one of them changes. */
TEST(test_names_are_resolved_again)
{
    char name[] = "many:3000";
    char *items[] = {name};
    const struct option_list list = {.items = items, .count = 1};
    many[0] = "10.0.0.1";
    many[1] = "10.0.0.2";
    many[2] = "fd00::1";
    asked = 0;
    restart(&list);
    ck_assert(access_list_contains(masters, "10.0.0.1:1"));
    ck_assert(access_list_contains(masters, "10.0.0.2:1"));
    ck_assert(access_list_contains(masters, "[fd00::1]:1"));
    ck_assert_uint_eq(asked, 1);

    many[2] = "10.0.0.3";
    ck_assert(access_list_may_resolve(masters));
    ck_assert(access_list_resolve_peer(masters, "10.0.0.3:1"));
    ck_assert_uint_eq(asked, 2);
    many[2] = "10.0.0.4";
    for (int i = 0; i < 100; i++) /* Unknown peers do not each cause a lookup. */
        ck_assert(!access_list_resolve_peer(masters, "10.0.0.4:1"));
    ck_assert(!access_list_may_resolve(masters));
    ck_assert_uint_eq(asked, 2);
    wait_until_it_may_look();
    ck_assert(access_list_resolve_peer(masters, "10.0.0.4:1"));
    ck_assert_uint_eq(asked, 3);
    ck_assert(
        access_list_contains(masters, "[fd00::1]:1")); /* A later lookup may return it again. */
}

/* The name cannot be resolved when the server starts. */
TEST(test_a_name_that_is_not_known_at_the_start)
{
    char name[] = "many:3000";
    char *items[] = {name};
    const struct option_list list = {.items = items, .count = 1};
    many[0] = NULL;
    restart(&list);
    ck_assert(!access_list_contains(masters, "10.0.0.1:1"));
    many[0] = "10.0.0.1";
    many[1] = NULL;
    access_list_trust_first(masters, "10.0.0.1:1");
    ck_assert(access_list_contains(masters, "10.0.0.1:1"));
}

/* --- Where readers are redirected --- */

static const char *living(void)
{
    static char address[ACCESS_LIST_ADDRESS];
    return access_list_live_master(masters, address) ? address : NULL;
}

/* A master's address is the source of its requests with the port that it states, unless it states a
 * host too. */
TEST(test_a_master_says_where_it_is)
{
    access_list_note_check(masters, "10.0.0.1:4000", ":3000"); /* This sender is not trusted yet. */
    ck_assert_ptr_null(living());
    access_list_trust_first(masters, "10.0.0.1:4000");
    ck_assert_ptr_null(living());
    access_list_note_check(masters, "10.0.0.1:4000", ":3000");
    ck_assert_str_eq(living(), "10.0.0.1:3000");
    access_list_note_check(masters, "10.0.0.1:4000", "store.example:3000");
    access_list_note_check(masters, "10.0.0.2:4000", ":3000");
    access_list_note_check(masters, "10.0.0.1:4000", "evil/path:1");
    access_list_note_check(masters, "10.0.0.1:4000", "no port");
    ck_assert_str_eq(living(), "store.example:3000");
}

/* Readers go to the first listed master that is active, spelled as the operator has listed it. */
TEST(test_one_that_lives)
{
    char first[] = "127.0.0.7:3000";
    char second[] = "127.0.0.7:3001";
    char third[] = "[::1]:3000";
    char *items[] = {first, second, third};
    const struct option_list list = {.items = items, .count = 3};
    restart(&list);

    ck_assert_str_eq(living(), first); /* No master has been heard from. */
    access_list_note_check(masters, "[::1]:4000", ":3000");
    ck_assert_str_eq(living(), third);
    access_list_note_check(masters, "127.0.0.7:4000", ":3001");
    ck_assert_str_eq(living(), second);

    /* When the other masters fall inactive, readers go to the third. */
    uint64_t until = loop_now_ms() + PATIENCE_MS;
    while (strcmp(living(), second) == 0 || strcmp(living(), first) == 0) {
        ck_assert_uint_lt(loop_now_ms(), until); /* Only the third master stays active. */
        access_list_note_check(masters, "[::1]:4000", ":3000");
        (void)usleep(20000);
    }
    ck_assert_str_eq(living(), third);
}

/* --- Messages for unknown peers and for operators --- */

static unsigned lines_with(FILE *captured, const char *text)
{
    char line[2048];
    unsigned count = 0;
    rewind(captured);
    while (fgets(line, sizeof line, captured))
        count += strstr(line, text) != NULL;
    return count;
}

TEST(test_strangers_are_told_what_to_do)
{
    char advice[ACCESS_LIST_ADVICE];
    char peer[32];
    char first[] = "127.0.0.7:3000";
    char *items[] = {first};
    const struct option_list list = {.items = items, .count = 1};
    FILE *captured = tmpfile();
    int kept_stderr = dup(STDERR_FILENO);
    ck_assert(captured && kept_stderr >= 0);
    access_list_refuse(masters, "10.0.0.1:4000", advice);
    ck_assert_ptr_nonnull(strstr(advice, "not part of a store yet"));
    access_list_trust_first(masters, "10.0.0.2:4000");
    access_list_refuse(masters, "10.0.0.1:4000", advice);
    ck_assert_ptr_nonnull(strstr(advice, ".larder/master"));

    restart(&list);
    ck_assert_int_ge(dup2(fileno(captured), STDERR_FILENO), 0);
    log_set_level(LOG_WARN);
    for (int i = 0; i < 3; i++)
        access_list_refuse(masters, "10.0.0.1:4000", advice);
    ck_assert_ptr_nonnull(strstr(advice, "add 10.0.0.1:PORT to the end of --master"));
    ck_assert_uint_eq(lines_with(captured, "peer=10.0.0.1 "), 1);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(peer, sizeof peer, "10.0.1.%d:4000", i);
        access_list_refuse(masters, peer, advice);
    }
    ck_assert_ptr_nonnull(strstr(advice, "10.0.1.199"));
    ck_assert_uint_eq(lines_with(captured, "peer=10.0."), 32);
    ck_assert_int_ge(dup2(kept_stderr, STDERR_FILENO), 0);
    (void)close(kept_stderr);
    (void)fclose(captured);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
