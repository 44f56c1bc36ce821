/*
 * This file implements string interning (intern.h) with an open-addressing hash table of fixed
 * size. Nothing is ever deleted or rehashed. The table takes 768 KiB, but the kernel allocates its
 * pages only when they are written.
 */
#include "master/index/cache/intern.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/table.h"

enum { SLOTS = 2 * (INTERN_MAX + 1) }; /* The table is at most half full. */

struct intern {
    pthread_mutex_t lock; /* Protects `count` and `slots`. */
    unsigned count;       /* texts[1] to texts[count] are set, and never change. */
    char *texts[INTERN_MAX + 1];
    uint16_t slots[SLOTS]; /* The number of a string, or 0 for an empty slot. */
};

struct intern *intern_new(void)
{
    struct intern *intern = xcalloc(1, sizeof *intern);
    (void)pthread_mutex_init(&intern->lock, NULL);
    return intern;
}

void intern_free(struct intern *intern)
{

    for (unsigned i = 1; i <= intern->count; i++)
        free(intern->texts[i]);
    (void)pthread_mutex_destroy(&intern->lock);
    free(intern);
}

/* Adds a string in the empty slot at which the search ended. Returns its number, or 0 if the
 * table is full. The caller must hold the lock. */
static uint16_t add(struct intern *intern, size_t slot, const char *text)
{
    if (intern->count >= INTERN_MAX)
        return 0;

    intern->texts[++intern->count] = xstrdup(text);
    intern->slots[slot] = (uint16_t)intern->count;
    return intern->slots[slot];
}

uint16_t intern_number(struct intern *intern, const char *text)
{
    size_t slot = hash_bytes(0, text, strlen(text)) % SLOTS;
    SCOPED_LOCK(&intern->lock);
    uint16_t number;
    while ((number = intern->slots[slot]) && strcmp(intern->texts[number], text) != 0)
        slot = (slot + 1) % SLOTS;
    if (!number)
        number = add(intern, slot, text);
    return number;
}

const char *intern_text(const struct intern *intern, uint16_t number)
{
    return intern->texts[number];
}
