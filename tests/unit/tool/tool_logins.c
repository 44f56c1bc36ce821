/* Tests that the console's logins expire and are limited in number. */
#include <stdio.h>

#include "tests/unit/suite.h"
#include "tools/larder/console/logins.h"

/* Signs in with the access key that has this number. */
static struct login add(struct logins *logins, unsigned key, uint64_t now_ms)
{
    struct login login = {0};
    (void)snprintf(login.key.name, sizeof login.key.name, "key%u", key);
    ck_assert(logins_add(logins, &login, now_ms));
    return login;
}

static bool is_valid(struct logins *logins, const struct login *login, uint64_t now_ms)
{
    struct login found;
    return logins_find(logins, login->id, now_ms, &found);
}

START_TEST(a_login_expires)
{
    struct logins *logins = logins_new();
    struct login login = add(logins, 0, 0);
    uint64_t end = (uint64_t)LOGIN_SECONDS * 1000;
    ck_assert(is_valid(logins, &login, end - 1));
    ck_assert(!is_valid(logins, &login, end));
    logins_free(logins);
}
END_TEST

/* Access key 0 signs in often enough to fill the table. Its first login ends when the key exceeds
 * LOGINS_PER_KEY, but the older login of access key 1 stays. */
START_TEST(one_key_displaces_only_its_own_logins)
{
    struct logins *logins = logins_new();
    struct login other = add(logins, 1, 0), first = add(logins, 0, 1);
    for (unsigned i = 0; i < LOGINS_MAX; i++) {
        ck_assert(is_valid(logins, &first, i) == (i < LOGINS_PER_KEY));
        (void)add(logins, 0, 2 + i);
    }
    ck_assert(is_valid(logins, &other, 0));
    logins_free(logins);
}
END_TEST

START_TEST(a_full_table_drops_the_oldest_login)
{
    struct logins *logins = logins_new();
    struct login first = add(logins, 0, 0), second = add(logins, 1, 1);
    for (unsigned i = 2; i <= LOGINS_MAX; i++)
        (void)add(logins, i, i);
    ck_assert(!is_valid(logins, &first, 0));
    ck_assert(is_valid(logins, &second, 0));
    logins_free(logins);
}
END_TEST

START_TEST(a_login_ends_with_its_access_key_or_after_12_hours)
{
    enum { NOW_MS = 5000, MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS };
    static const struct {
        const char *name;
        uint64_t expires_ms, ends_ms; /* When the access key expires, and when the login ends. */
    } rows[] = {{"a permanent access key", 0, NOW_MS + 12 * HOUR_MS},
                {"a session of a minute", NOW_MS + MINUTE_MS, NOW_MS + MINUTE_MS},
                {"a session of a day", NOW_MS + 24 * HOUR_MS, NOW_MS + 12 * HOUR_MS},
                {"an expired session", 1000, NOW_MS}};

    struct logins *logins = logins_new();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct login login = {.key.expires_ms = rows[i].expires_ms};
        ck_assert(logins_add(logins, &login, NOW_MS));
        ck_assert_msg(is_valid(logins, &login, rows[i].ends_ms - 1) &&
                          !is_valid(logins, &login, rows[i].ends_ms),
                      "%s", rows[i].name);
    }
    logins_free(logins);
}
END_TEST

START_TEST(only_the_complete_id_finds_a_login)
{
    struct logins *logins = logins_new();
    struct login login = add(logins, 0, 0), other = add(logins, 0, 0), guess = login;
    guess.id[SHA256_HEX - 1] ^= 1;
    ck_assert(!is_valid(logins, &guess, 0));

    /* The CSRF token differs from the cookie's ID, and from the token of another login. */
    ck_assert(strcmp(login.token, login.id) != 0 && strcmp(login.token, other.token) != 0);

    /* Signing out ends only that login. */
    logins_remove(logins, login.id);
    ck_assert(!is_valid(logins, &login, 0) && is_valid(logins, &other, 0));
    logins_free(logins);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_login_expires,
                                  one_key_displaces_only_its_own_logins,
                                  a_full_table_drops_the_oldest_login,
                                  a_login_ends_with_its_access_key_or_after_12_hours,
                                  only_the_complete_id_finds_a_login,
                                  NULL};
    Suite *suite = suite_create("tool/logins");
    (void)suite_case(suite, "logins", tests);
    return suite_run(suite);
}
