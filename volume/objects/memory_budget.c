/*
 * A counter and no more: memory is taken from malloc by whoever was given room.
 * Compare-and-exchange rather than subtract-and-look, which could let two fail where there is room
 * for one.
 */
#include "volume/objects/memory_budget.h"

#include <stdatomic.h>
#include <stdlib.h>

struct memory_budget {
    atomic_size_t left;
};

struct memory_budget *memory_budget_new(size_t bytes)
{
    struct memory_budget *room = malloc(sizeof *room);
    if (room)
        atomic_init(&room->left, bytes);
    return room;
}

void memory_budget_free(struct memory_budget *room)
{
    free(room);
}

bool memory_budget_take(struct memory_budget *room, size_t bytes)
{
    size_t left = atomic_load(&room->left);
    while (left >= bytes)
        if (atomic_compare_exchange_weak(&room->left, &left, left - bytes))
            return true;
    return false;
}

void memory_budget_give_back(struct memory_budget *room, size_t bytes)
{
    (void)atomic_fetch_add(&room->left, bytes);
}
