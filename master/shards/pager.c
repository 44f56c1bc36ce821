/* Chooses between the local index and a merge of all shards for each page of a listing. */
#include "master/shards/pager.h"

#include "master/context.h"

bool pager_merge(struct pager *pager)
{
    pager->merged = !pager->local && shards_active(pager->merge.worker->master->shards);
    if (pager->merged) {
        pager->prepare_merge(pager->merge.arg, &pager->merge.path);
        merge_start(&pager->merge);
    }
    return pager->merged;
}

static void read_page(void *arg)
{
    struct pager *pager = arg;
    pager->st = pager->read(pager->merge.arg);
}

/* Delivers the local result, unless a second shard has joined during the read. The page is then
 * merged instead. */
static void page_read(void *arg)
{
    struct pager *pager = arg;
    if (!pager_merge(pager))
        pager->merge.done(pager->merge.arg, pager->st, NULL);
}

static void refused(void *arg, enum status st, const char *why)
{
    const struct pager *pager = arg;
    pager->merge.done(pager->merge.arg, st, why);
}

struct pool_job *pager_job(struct pager *pager)
{
    pager->job = (struct pool_job){
        .run = read_page, .done = page_read, .arg = pager, .loop = pager->merge.worker->loop};
    return &pager->job;
}

void pager_start(struct pager *pager)
{
    if (pager_merge(pager))
        return;
    if (pager->incomplete_ok)
        shards_submit(pager->merge.worker, pager_job(pager), refused);
    else
        shards_submit_list(pager->merge.worker, pager_job(pager), refused);
}
