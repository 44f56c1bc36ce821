/* Chooses the volume server that gathers the fragments of an erasure-coded object for a read, and
 * builds the plan that tells it where the fragments are. */
#include "master/volumes/gatherers.h"

#include <assert.h>

#include "common/base/buf.h"
#include "master/context.h"
#include "master/volumes/volumes.h"

/* What a reader can expect of a file, from best to worst. */
enum prospect { PROMPT, IN_DOUBT, LAGGING, DOWN, PROSPECTS };

/* Sorts `files` into one set for each prospect. A file in doubt, which may be missing or corrupt,
 * ranks above a file on a lagging volume. Trying it costs little: a missing file is noticed at
 * once, and a wrong file is recognized by its MD5. */
static void sort_files(struct volumes *volumes, const struct record *rec, uint64_t files,
                       uint64_t sets[PROSPECTS])
{
    for (size_t i = 0; i < rec->location_count; i++) {
        const char *location = rec->locations[i];
        uint64_t bit = files & UINT64_C(1) << i;
        if (!bit)
            continue;

        enum volume_state state = volumes_state(volumes, location);
        if (!volume_readable(state))
            sets[DOWN] |= bit;
        else if (state == VOLUME_SLOW || volumes_lagging(volumes, location))
            sets[LAGGING] |= bit;
        else if ((record_bad_bits(rec) & bit) ||
                 volumes_in_doubt(volumes, location, record_suspect_since(rec)))
            sets[IN_DOUBT] |= bit;
        else
            sets[PROMPT] |= bit;
    }
}

/* Returns the position of the fragment with the lowest number. Data thus precedes parity. */
static size_t lowest_fragment(const struct record *rec, uint64_t files)
{
    assert(files);
    size_t lowest = (size_t)__builtin_ctzll(files);
    for (size_t i = lowest; i < rec->location_count; i++)
        if (files >> i & 1 && rec->labels[i].number < rec->labels[lowest].number)
            lowest = i;
    return lowest;
}

/* Lists the files of the manifest's form as the plan's sources, best first. Replicas are treated as
 * a code with one data fragment, so each of them has the number 1. */
static void make_plan(struct volumes *volumes, const struct record *rec,
                      const struct manifest *manifest, struct gather_plan *plan)
{
    struct code code = code_equal(manifest->code, REPLICAS_AS_CODE) ? NO_CODE : manifest->code;
    *plan = (struct gather_plan){.manifest = *manifest, .goal = GATHER_OBJECT};
    uint64_t sets[PROSPECTS] = {};
    sort_files(volumes, rec, form_files(rec->labels, rec->location_count, code), sets);

    SCOPED_BUF address = {};
    for (uint64_t *set = sets; set < sets + PROSPECTS; set++)
        while (*set) {
            size_t i = lowest_fragment(rec, *set);
            *set &= ~(UINT64_C(1) << i);
            buf_clear(&address);
            volumes_add_address(volumes, rec->locations[i], &address);
            unsigned number = label_is_fragment(rec->labels[i]) ? rec->labels[i].number : 1;
            gather_plan_add(plan, number, buf_text(&address), address.len);
        }
}

enum status gatherers_add_path(struct buf *url, struct volumes *volumes, const struct key *key,
                               const struct record *rec, const struct manifest *manifest)
{
    if (!manifest)
        return ST_UNAVAILABLE;

    enum status st = name_path(url, key, rec->generation, rec->naming, REPLICA_LABEL);
    if (st)
        return st;

    struct gather_plan plan;
    make_plan(volumes, rec, manifest, &plan);
    gather_plan_put(url, &plan);
    return ST_OK;
}

uint64_t gatherers_find(struct volumes *volumes, const struct record *rec, uint64_t failed)
{
    uint64_t sets[PROSPECTS] = {};
    uint64_t rest = ~form_files(rec->labels, rec->location_count, NO_CODE);
    uint64_t usable = 0;
    struct code code;
    sort_files(volumes, rec, rest, sets);

    /* A form is worth trying if it has a manifest, at most M of its servers have failed, and it can
     * be read without those that are down. */
    for (uint64_t form; (form = form_next(rec->labels, rec->location_count, &rest, &code));)
        if (record_manifest(rec, code) && __builtin_popcountll(form & failed) <= code.parity &&
            form_is_readable(rec->labels, rec->location_count, form & ~sets[DOWN]))
            usable |= form & ~failed;

    for (int prospect = PROMPT; prospect < DOWN; prospect++)
        if (usable & sets[prospect])
            return usable & sets[prospect];
    return 0;
}

size_t gatherers_choose(struct worker *worker, const struct record *rec, uint64_t gatherers,
                        uint64_t offset, uint64_t length)
{
    /* Prefer the fragment that holds a random point of the range, so that the reads of a popular
     * object are spread over several servers. */
    enum { POINTS = 1024 };
    offset += length / POINTS * worker_random(worker, POINTS);

    for (size_t i = 0; i < rec->location_count; i++) {
        struct label label = rec->labels[i];
        const struct manifest *manifest = record_manifest(rec, label.code);
        if (gatherers >> i & 1 && manifest && offset < manifest->size &&
            offset / fragment_width(label.code, manifest->size) + 1 == label.number)
            return i;
    }
    return lowest_fragment(rec, gatherers);
}
