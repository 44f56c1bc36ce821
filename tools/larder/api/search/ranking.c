/* Keeps the items in a heap, whose root is the next item to be dropped. Adding thus stays cheap if
 * each item beats all earlier items, as when keys arrive in the order of their times. */
#include "tools/larder/api/search/ranking.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"

static void push(struct ranking *ranking, void *item)
{
    void **items = ranking->items;
    size_t at = ranking->count++;
    for (; at && ranking->precedes(items[(at - 1) / 2], item, ranking->arg); at = (at - 1) / 2)
        items[at] = items[(at - 1) / 2];
    items[at] = item;
}

/* Removes the root, and returns it. */
static void *pop(struct ranking *ranking)
{
    void **items = ranking->items;
    size_t count = --ranking->count, at = 0;
    void *root = items[0], *item = items[count];

    for (size_t child = 1; child < count; child = 2 * at + 1) {
        if (child + 1 < count && ranking->precedes(items[child], items[child + 1], ranking->arg))
            child++;
        if (!ranking->precedes(item, items[child], ranking->arg))
            break;
        items[at] = items[child];
        at = child;
    }
    items[at] = item;
    return root;
}

void ranking_add(struct ranking *ranking, const void *item, size_t size)
{
    if (!ranking->items)
        ranking->items = xcalloc(ranking->limit, sizeof *ranking->items);

    if (ranking->count == ranking->limit) {
        ranking->has_dropped = true;
        if (!ranking->precedes(item, ranking->items[0], ranking->arg))
            return;
        free(pop(ranking));
    }

    void *copy = xmalloc(size);
    memcpy(copy, item, size);
    push(ranking, copy);
}

void ranking_sort(struct ranking *ranking)
{
    struct ranking heap = *ranking;
    while (heap.count) {
        void *last = pop(&heap);
        ranking->items[heap.count] = last;
    }
}

void ranking_free(struct ranking *ranking)
{
    for (size_t i = 0; i < ranking->count; i++)
        free(ranking->items[i]);
    free(ranking->items);
}
