/* This file keeps the console's logins in a table of a fixed size. */
#include "tools/larder/console/logins.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"

struct slot {
    uint64_t expires_ms; /* The slot is free from this time on. */
    struct login login;
    struct buf held_form;
};

struct logins {
    pthread_mutex_t lock;
    struct slot slots[LOGINS_MAX];
};

struct logins *logins_new(void)
{
    struct logins *logins = xcalloc(1, sizeof *logins);
    (void)pthread_mutex_init(&logins->lock, NULL);
    return logins;
}

void logins_free(struct logins *logins)
{
    if (!logins)
        return;

    for (size_t i = 0; i < LOGINS_MAX; i++)
        buf_free(&logins->slots[i].held_form);
    (void)pthread_mutex_destroy(&logins->lock);
    free(logins);
}

bool login_random_token(char token[SHA256_HEX + 1])
{
    unsigned char bytes[SHA256_SIZE];
    if (getentropy(bytes, sizeof bytes))
        return false;
    crypto_hex(bytes, token);
    return true;
}

/* Returns the name for which LOGINS_PER_KEY applies. Each single sign-on has a new access key, so
 * such logins are counted by person. */
static const char *owner_of(const struct login *login)
{
    return *login->principal ? login->principal : login->key.name;
}

/* Returns the slot for a new login whose owner is `name`. That is the slot that expires first,
 * which is a free one if there is any. An owner at the limit reuses one of its own slots
 * instead. */
static struct slot *choose_slot(struct logins *logins, const char *name, uint64_t now_ms)
{
    struct slot *oldest = logins->slots, *own_oldest = NULL;
    unsigned own = 0;
    for (struct slot *slot = logins->slots; slot < logins->slots + LOGINS_MAX; slot++) {
        if (slot->expires_ms < oldest->expires_ms)
            oldest = slot;

        if (slot->expires_ms <= now_ms || strcmp(owner_of(&slot->login), name) != 0)
            continue;
        own++;
        if (!own_oldest || slot->expires_ms < own_oldest->expires_ms)
            own_oldest = slot;
    }
    return own < LOGINS_PER_KEY ? oldest : own_oldest;
}

bool logins_add(struct logins *logins, struct login *login, uint64_t now_ms)
{
    if (!login_random_token(login->id) || !login_random_token(login->token))
        return false;

    uint64_t expires_ms = now_ms + (uint64_t)LOGIN_SECONDS * 1000;
    if (login->key.expires_ms && login->key.expires_ms < expires_ms)
        expires_ms = login->key.expires_ms > now_ms ? login->key.expires_ms : now_ms;

    SCOPED_LOCK(&logins->lock);
    struct slot *slot = choose_slot(logins, owner_of(login), now_ms);
    buf_free(&slot->held_form);
    *slot = (struct slot){.expires_ms = expires_ms, .login = *login};
    return true;
}

static struct slot *find_slot(struct logins *logins, const char id[SHA256_HEX])
{
    for (struct slot *slot = logins->slots; slot < logins->slots + LOGINS_MAX; slot++)
        if (slot->expires_ms && crypto_equal(slot->login.id, id, SHA256_HEX))
            return slot;
    return NULL;
}

bool logins_find(struct logins *logins, const char id[SHA256_HEX], uint64_t now_ms,
                 struct login *found)
{
    SCOPED_LOCK(&logins->lock);
    const struct slot *slot = find_slot(logins, id);
    bool valid = slot && now_ms < slot->expires_ms;
    if (valid)
        *found = slot->login;
    return valid;
}

void logins_remove(struct logins *logins, const char id[SHA256_HEX])
{
    SCOPED_LOCK(&logins->lock);
    struct slot *slot = find_slot(logins, id);
    if (!slot)
        return;

    buf_free(&slot->held_form);
    explicit_bzero(slot, sizeof *slot);
}

void logins_hold_form(struct logins *logins, const char id[SHA256_HEX], const char *form)
{
    SCOPED_LOCK(&logins->lock);
    struct slot *slot = find_slot(logins, id);
    if (!slot)
        return;

    buf_free(&slot->held_form);
    if (form)
        buf_adds(&slot->held_form, form);
}

void logins_add_held_form(struct logins *logins, const char id[SHA256_HEX], struct buf *form)
{
    SCOPED_LOCK(&logins->lock);
    const struct slot *slot = find_slot(logins, id);
    if (slot)
        buf_adds(form, buf_text(&slot->held_form));
}
