/*
 * Judges the forms of an object; see forms.h.
 *
 * The margin of a coded form is found by trying each set of M+1 fragments, whose loss would make
 * the object unreadable. There are at most 792 such sets. Simple counting would not work, because a
 * record may list a fragment at several locations, and the fragment is lost only if all of them
 * fail.
 */
#include "master/volumes/forms.h"

#include <assert.h>
#include <limits.h>

#include "common/format/erasure/form.h"
#include "common/format/objects/record.h"
#include "master/volumes/placement/code_fit.h"

static unsigned count_bits(uint64_t bits)
{
    return (unsigned)__builtin_popcountll(bits);
}

/* Returns the next higher number with as many bits set. */
static unsigned next_subset(unsigned subset)
{
    unsigned carried = subset + (subset & -subset);
    return carried | (subset ^ carried) >> (2 + __builtin_ctz(subset));
}

/* Returns the smallest number of domains (volumes, disks or zones) whose failure leaves fewer than
 * K fragments. Item N - 1 of `holders` is the set of domains that hold fragment N. That set is
 * empty if the fragment is already missing. */
static unsigned fewest_fatal(const uint64_t holders[FRAGMENTS_MAX], struct code code)
{
    unsigned fewest = UINT_MAX;

    /* `lost` goes through all sets of M+1 fragments, with bit N - 1 for fragment N. */
    for (unsigned lost = (2U << code.parity) - 1; lost < 1U << code_fragments(code);
         lost = next_subset(lost)) {
        uint64_t failed = 0;
        for (unsigned rest = lost; rest; rest &= rest - 1)
            failed |= holders[__builtin_ctz(rest)];
        if (count_bits(failed) < fewest)
            fewest = count_bits(failed);
    }
    return fewest;
}

/* Returns true if some placement on the store's volumes would let this code survive the loss of a
 * zone. */
static bool could_survive_zone(struct volumes *volumes, struct code code)
{
    struct zone_sizes all = code_fit_zones(volumes, FRAGMENT_MEMBERS);
    return zone_sizes_redundancy(&all, code) > 1;
}

/* Fills in the redundancy of a readable coded form, and whether it is crowded or complete. */
static void assess_fragments(struct volumes *volumes, struct file_list files,
                             struct form_state *form)
{
    struct domains domains[RECORD_REPLICAS_MAX];
    uint64_t holders[DOMAIN_KINDS][FRAGMENTS_MAX] = {{0}}, all_volumes = 0;
    struct code code = form->code;

    redundancy_find_domains(volumes, files.locations, files.count, form->files, domains);
    for (size_t i = 0; i < files.count; i++) {
        if (!(form->files >> i & 1))
            continue;
        assert(files.labels[i].number >= 1 && files.labels[i].number <= code_fragments(code));
        for (size_t kind = 0; kind < DOMAIN_KINDS; kind++)
            holders[kind][files.labels[i].number - 1] |= domains[i].bits[kind];
        all_volumes |= domains[i].bits[DOMAIN_VOLUME];
    }

    form->redundancy = (struct redundancy){fewest_fatal(holders[DOMAIN_VOLUME], code),
                                           fewest_fatal(holders[DOMAIN_DISK], code),
                                           fewest_fatal(holders[DOMAIN_ZONE], code)};

    if (form->pieces < code_fragments(code))
        return;
    form->crowded = fewest_fatal(holders[DOMAIN_PLACEMENT_ZONE], code) == 1 &&
                    could_survive_zone(volumes, code);
    form->complete = !form->crowded && form->redundancy.volumes > code.parity &&
                     count_bits(all_volumes) >= code_fragments(code);
}

struct form_state forms_assess(struct volumes *volumes, struct file_list files, uint64_t usable,
                               struct code code, unsigned replicas)
{
    struct form_state form = {.code = code,
                              .files = usable & form_files(files.labels, files.count, code),
                              .pieces = form_count(files.labels, files.count, usable, code)};
    form.readable = form.pieces && form.pieces >= code.data;
    if (!form.readable)
        return form;

    if (code.data) {
        assess_fragments(volumes, files, &form);
    } else {
        form.redundancy =
            redundancy_of_locations(volumes, files.locations, files.count, form.files);
        form.complete = form.redundancy.volumes >= replicas;
    }
    return form;
}

/* Orders two forms as forms_best() describes. Margins are compared by zones, then by disks, and
 * then by volumes. */
static bool is_better(const struct form_state *a, const struct form_state *b)
{
    if (a->complete != b->complete)
        return a->complete;
    if (a->readable != b->readable)
        return a->readable;
    if (!a->readable)
        return a->pieces > b->pieces;
    if (a->redundancy.zones != b->redundancy.zones)
        return a->redundancy.zones > b->redundancy.zones;
    if (a->redundancy.disks != b->redundancy.disks)
        return a->redundancy.disks > b->redundancy.disks;
    if (a->redundancy.volumes != b->redundancy.volumes)
        return a->redundancy.volumes > b->redundancy.volumes;
    return a->code.data < b->code.data;
}

struct form_state forms_best(struct volumes *volumes, struct file_list files, uint64_t usable,
                             unsigned replicas)
{
    struct form_state best = {};
    struct code code;
    uint64_t left = ALL_FILES;
    for (size_t seen = 0; form_next(files.labels, files.count, &left, &code); seen++) {
        struct form_state form = forms_assess(volumes, files, usable, code, replicas);
        if (!seen || is_better(&form, &best))
            best = form;
    }
    return best;
}
