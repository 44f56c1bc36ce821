/* Reads a page of totals from the census, or merges the pages that the shards have sent. */
#include "master/shards/totals.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/network/url.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"

enum { SHARD_MS = 1500 }; /* The timeout for a shard's response. */

/* Fills in the page from this master's census. The page does not count as current if the index has
 * corrupt records, because the census skips such a record, whereas a listing fails. */
static void read_own(struct master *master, struct totals_page *page)
{
    if (trust_may_list(master))
        census_get_totals(master->census, page);
    page->current &= !index_corrupt_count(master->index);
}

static void add_figures(uint64_t sum[TOTAL_FIGURES], const uint64_t figures[TOTAL_FIGURES])
{
    for (size_t i = 0; i < TOTAL_FIGURES; i++)
        sum[i] += figures[i];
}

/* A shard's page, and the next of its rows that must be merged. */
struct shard_rows {
    const struct totals_report *page;
    size_t at;
    /* The prefix of that row. After the last row, it is the page's `next`. */
    char prefix[TOTALS_PREFIX_MAX + 1];
};

/* Decodes the shard's current prefix. The result is "" if it is invalid. */
static void load_prefix(struct shard_rows *shard)
{
    const struct totals_report *page = shard->page;
    const char *text =
        shard->at < page->folder_count ? page->folders[shard->at].prefix : page->next;
    long len = key_decode(shard->prefix, TOTALS_PREFIX_MAX, text, strlen(text));
    shard->prefix[len < 0 ? 0 : len] = 0;
}

/* Merges the shards' rows in key order, until the page is full or a shard's page has run out. */
static void merge_rows(struct shard_rows *shards, size_t count, struct totals_page *page)
{
    for (;;) {
        /* The next row has the lowest prefix of any shard. */
        struct totals_row row = {};
        for (size_t i = 0; i < count; i++)
            if (*shards[i].prefix && (!*row.prefix || strcmp(shards[i].prefix, row.prefix) < 0))
                memcpy(row.prefix, shards[i].prefix, sizeof row.prefix);

        /* Add up the figures of all shards for that prefix. If it is the `next` of some shard, that
         * shard has not sent its figures, so the row is left for the next page. */
        bool ends = !*row.prefix || page->count == page->limit;
        for (size_t i = 0; i < count && !ends; i++) {
            if (strcmp(shards[i].prefix, row.prefix) != 0)
                continue;
            ends = shards[i].at == shards[i].page->folder_count;
            if (!ends) {
                add_figures(row.figures, shards[i].page->folders[shards[i].at].figures);
                shards[i].at++;
            }
            load_prefix(&shards[i]);
        }

        if (ends) {
            memcpy(page->next, row.prefix, sizeof page->next);
            return;
        }
        page->rows[page->count++] = row;
    }
}

void totals_page_merge(const struct shard_responses *all, const struct totals_report *parts,
                       struct totals_page *page)
{
    struct shard_rows *shards = xcalloc(all->map->count + 1, sizeof *shards);
    page->complete = all->agree && !shard_map_is_moving(all->map);
    page->current = page->listed = true;
    for (size_t i = 0; i < all->map->count; i++) {
        uint64_t age_ms = parts[i].age_seconds * 1000;
        page->complete &= parts[i].whole;
        page->current &= parts[i].current;
        page->listed &= parts[i].listed;
        page->age_ms = age_ms > page->age_ms ? age_ms : page->age_ms;
        add_figures(page->total, parts[i].total);
        shards[i].page = &parts[i];
        load_prefix(&shards[i]);
    }

    /* A row would be too low if one of the shards had left it out. */
    if (page->complete && page->listed)
        merge_rows(shards, all->map->count, page);
    free(shards);
}

void totals_page_read(struct master *master, const struct shard_responses *all,
                      struct totals_page *page)
{
    if (!all) {
        read_own(master, page);
        return;
    }

    struct wire_memory memory = {};
    struct totals_report *parts = wire_allocate(&memory, all->map->count, sizeof *parts);
    for (size_t i = 0; i < all->map->count; i++) {
        struct wire wire = wire_reader(all->list[i].json, &memory);
        wire_totals_report(&wire, &parts[i]);
    }

    totals_page_merge(all, parts, page);
    wire_memory_free(&memory);
}

void totals_page_ask_shards(struct worker *worker, const struct totals_page *page,
                            shards_broadcast_done *done, void *arg)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_TOTALS "?own&prefix=");
    key_encode(&path, page->prefix, strlen(page->prefix));
    buf_adds(&path, "&start=");
    key_encode(&path, page->start, strlen(page->start));
    url_put_uint(&path, "figures", page->shown);

    shards_broadcast(worker, "GET", path.data, SHARD_MS, done, arg);
}
