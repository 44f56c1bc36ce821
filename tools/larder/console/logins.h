/*
 * This module remembers who has signed in to the console. Logins exist only in memory. Its
 * functions may be called on any thread.
 */
#pragma once

#include "common/base/hashes/crypto.h"
#include "tools/larder/console/store.h"

enum {
    LOGIN_SECONDS = 12 * 60 * 60,
    LOGINS_MAX = 1024,
    LOGINS_PER_KEY = 32 /* This keeps one access key or person from signing out all the others. */
};

struct logins;

struct login {
    char id[SHA256_HEX + 1];    /* The random value of the cookie. */
    char token[SHA256_HEX + 1]; /* The CSRF token of this login's pages. */
    struct user_key key;
    struct user_key tools; /* The access key for the person's own tools. Its name may be empty. */
    /* After a single sign-on, these are the person's name and the master's unique name for the
     * person. Otherwise they are empty. */
    char person[USER_KEY_SIZE], principal[USER_KEY_SIZE];
};

[[nodiscard]] struct logins *logins_new(void);
void logins_free(struct logins *logins); /* Accepts NULL. */

/* Fills in the ID and token of `login`, and stores a copy of it. At either limit, the oldest login
 * ends. `now_ms` is the wall clock. Returns false if no random bytes are available. */
[[nodiscard]] bool logins_add(struct logins *logins, struct login *login, uint64_t now_ms);
/* Copies the login with this ID to `found`. Returns false if there is none, or if it has
 * expired. */
[[nodiscard]] bool logins_find(struct logins *logins, const char id[SHA256_HEX], uint64_t now_ms,
                               struct login *found);
void logins_remove(struct logins *logins, const char id[SHA256_HEX]);

/* Keeps a copy of a form, as "PATH?FIELDS", until the login ends. The user has sent that form after
 * an earlier login had ended. If `form` is NULL, it drops the copy. */
void logins_hold_form(struct logins *logins, const char id[SHA256_HEX], const char *form);
/* Appends that form, if the login has one. */
void logins_add_held_form(struct logins *logins, const char id[SHA256_HEX], struct buf *form);

/* Generates a random token. Returns false and sets errno on failure. */
[[nodiscard]] bool login_random_token(char token[SHA256_HEX + 1]);
