/* Tests that the console's logins expire and are limited in number. */
#include <stdio.h>

#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/console/logins.h"

enum { START_MS = 0 };
enum { ALICE, BOB }; /* The numbers of two access keys. */

/* Signs in with the access key that has this number. */
static struct login sign_in(struct logins *logins, unsigned key, uint64_t now_ms)
{
    struct login login = {};
    (void)snprintf(login.key.name, sizeof login.key.name, "key%u", key);
    ck_assert(logins_add(logins, &login, now_ms));
    return login;
}

static bool is_valid(struct logins *logins, const struct login *login, uint64_t now_ms)
{
    struct login found;
    return logins_find(logins, login->id, now_ms, &found);
}

TEST(a_login_expires)
{
    struct logins *logins = logins_new();
    struct login login = sign_in(logins, ALICE, START_MS);
    uint64_t end = START_MS + (uint64_t)LOGIN_SECONDS * 1000;

    ck_assert(is_valid(logins, &login, end - 1));
    ck_assert(!is_valid(logins, &login, end));
    logins_free(logins);
}

/* Alice signs in often enough to fill the table. Her first login ends when she exceeds
 * LOGINS_PER_KEY, but Bob's older login stays. */
TEST(one_key_displaces_only_its_own_logins)
{
    struct logins *logins = logins_new();
    struct login bobs = sign_in(logins, BOB, START_MS);
    struct login alices_first = sign_in(logins, ALICE, START_MS + 1);

    for (unsigned count = 1; count <= LOGINS_MAX; count++) {
        /* Alice has signed in `count` times so far. */
        uint64_t now_ms = START_MS + count;
        ck_assert(is_valid(logins, &alices_first, now_ms) == (count <= LOGINS_PER_KEY));
        (void)sign_in(logins, ALICE, now_ms + 1);
    }

    ck_assert(is_valid(logins, &bobs, START_MS));
    logins_free(logins);
}

TEST(a_full_table_drops_the_oldest_login)
{
    struct logins *logins = logins_new();
    struct login oldest = sign_in(logins, ALICE, START_MS);
    struct login second = sign_in(logins, BOB, START_MS + 1);

    /* Further access keys sign in, until there is one login too many. */
    for (unsigned key = BOB + 1; key <= LOGINS_MAX; key++)
        (void)sign_in(logins, key, START_MS + key);

    ck_assert(!is_valid(logins, &oldest, START_MS));
    ck_assert(is_valid(logins, &second, START_MS));
    logins_free(logins);
}

TEST(a_login_ends_with_its_access_key_or_after_12_hours)
{
    enum { NOW_MS = 5000, MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS };
    static const struct {
        const char *name;
        uint64_t expires_ms, ends_ms; /* When the access key expires, and when the login ends. */
    } rows[] = {
        {.name = "a permanent access key", .expires_ms = 0, .ends_ms = NOW_MS + 12 * HOUR_MS},
        {.name = "a session of a minute",
         .expires_ms = NOW_MS + MINUTE_MS,
         .ends_ms = NOW_MS + MINUTE_MS},
        {.name = "a session of a day",
         .expires_ms = NOW_MS + 24 * HOUR_MS,
         .ends_ms = NOW_MS + 12 * HOUR_MS},
        {.name = "an expired session", .expires_ms = 1000, .ends_ms = NOW_MS},
    };

    struct logins *logins = logins_new();
    FOR_EACH (row, rows) {
        struct login login = {.key.expires_ms = row->expires_ms};
        ck_assert(logins_add(logins, &login, NOW_MS));
        ck_row(is_valid(logins, &login, row->ends_ms - 1));
        ck_row(!is_valid(logins, &login, row->ends_ms));
    }
    logins_free(logins);
}

TEST(only_the_complete_id_finds_a_login)
{
    struct logins *logins = logins_new();
    struct login login = sign_in(logins, ALICE, START_MS);

    struct login guess = login;
    guess.id[SHA256_HEX - 1] ^= 1;

    ck_assert(is_valid(logins, &login, START_MS));
    ck_assert(!is_valid(logins, &guess, START_MS));
    logins_free(logins);
}

TEST(the_csrf_token_differs_from_the_id_and_from_other_tokens)
{
    struct logins *logins = logins_new();
    struct login login = sign_in(logins, ALICE, START_MS);
    struct login other = sign_in(logins, ALICE, START_MS);

    ck_assert_str_ne(login.token, login.id);
    ck_assert_str_ne(login.token, other.token);
    logins_free(logins);
}

TEST(signing_out_ends_only_that_login)
{
    struct logins *logins = logins_new();
    struct login login = sign_in(logins, ALICE, START_MS);
    struct login other = sign_in(logins, ALICE, START_MS);

    logins_remove(logins, login.id);

    ck_assert(!is_valid(logins, &login, START_MS));
    ck_assert(is_valid(logins, &other, START_MS));
    logins_free(logins);
}

int main(void)
{
    return run_tests();
}
