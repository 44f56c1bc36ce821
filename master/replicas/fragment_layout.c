/* Chooses the locations of fragments, and matches them with existing files. See the header. */
#include "master/replicas/fragment_layout.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "master/replicas/evidence.h"
#include "master/volumes/placement/spread.h"

/* --- Choosing locations --- */

/* The state of fragment_layout_choose(). */
struct choice {
    struct volumes *volumes;
    struct code code;
    const struct record *rec;
    uint64_t may_stay; /* The record's files that may stay where they are. */
    struct spread spread;
    uint64_t taken;    /* The positions in `spread.chosen` that have been given a fragment. */
    uint64_t assigned; /* Bit N is set if fragment N has been given a location. */
};

/* Returns those of `files` that are at the location. */
static uint64_t files_at(const struct record *rec, uint64_t files, const char *location)
{
    uint64_t found = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (files & file_bit(i) && strcmp(rec->locations[i], location) == 0)
            found |= file_bit(i);
    return found;
}

static bool accepts_fragment(const struct choice *choice, const struct ranked *location)
{
    return volume_writable(location->state) &&
           volumes_support(choice->volumes, location->location, FEATURE_FRAGMENTS);
}

/* Returns true if the location is full, but could store a fragment in its reserve. The reserve may
 * be used for a missing fragment, but not for a fragment that is being moved. */
static bool accepts_missing_fragment(const struct choice *choice, const struct ranked *location)
{
    return location->state == VOLUME_FULL &&
           volumes_support(choice->volumes, location->location, FEATURE_FRAGMENTS);
}

static enum spread_fit has_or_accepts_fragment(const void *arg, const struct ranked *location)
{
    const struct choice *choice = arg;
    bool fits = files_at(choice->rec, choice->may_stay, location->location) ||
                accepts_fragment(choice, location);
    if (!location->keeps)
        return SPREAD_UNFIT;
    if (fits)
        return SPREAD_FIT;
    return accepts_missing_fragment(choice, location) ? SPREAD_LAST_RESORT : SPREAD_UNFIT;
}

/* Chooses one location for each fragment of the code, and forgets all earlier assignments. */
static void choose(struct choice *choice, const struct ranked *ranked, size_t count)
{
    choice->spread = (struct spread){
        .ranked = ranked, .ranked_count = count, .fit = has_or_accepts_fragment, .arg = choice};
    choice->taken = choice->assigned = 0;
    spread_choose(&choice->spread, code_fragments(choice->code));
}

/* --- Assigning fragments to the locations --- */

/* Gives fragment `number` the location at `position` in `spread.chosen`. Returns false if either is
 * already assigned. */
static bool assign(struct choice *choice, size_t position, unsigned number)
{
    if (choice->taken & file_bit(position) || choice->assigned & file_bit(number))
        return false;

    choice->taken |= file_bit(position);
    choice->assigned |= file_bit(number);
    return true;
}

/* Lets each chosen location keep one of the fragments that it already has, and returns the set of
 * those files. Locations with fewer fragments choose first, because they have fewer
 * alternatives. */
static uint64_t keep_in_place(struct choice *choice)
{
    const struct record *rec = choice->rec;
    uint64_t held[FRAGMENTS_MAX], staying = 0;
    size_t count = choice->spread.count;
    for (size_t at = 0; at < count; at++)
        held[at] = files_at(rec, choice->may_stay, choice->spread.chosen[at]->location);

    /* In each round, the locations that hold exactly `options` fragments choose. */
    for (int options = 1; options <= FRAGMENTS_MAX; options++)
        for (size_t at = 0; at < count; at++)
            for (size_t i = 0; i < rec->location_count; i++) {
                bool has_turn = held[at] & file_bit(i) && __builtin_popcountll(held[at]) == options;
                if (!has_turn)
                    continue;
                if (assign(choice, at, rec->labels[i].number))
                    staying |= file_bit(i);
            }
    return staying;
}

/* Finds the chosen locations that have only fragments that stay elsewhere, and that are not
 * writable. Removes their files from `may_stay`, so that those files no longer make the locations
 * eligible. Returns true if there were any, in which case the caller must choose again. */
static bool rule_out_useless(struct choice *choice)
{
    uint64_t useless = 0;
    for (size_t at = 0; at < choice->spread.count; at++) {
        const struct ranked *location = choice->spread.chosen[at];
        if (!(choice->taken & file_bit(at)) && !accepts_fragment(choice, location))
            useless |= files_at(choice->rec, choice->may_stay, location->location);
    }

    choice->may_stay &= ~useless;
    return useless;
}

/* The locations to try for a fragment, best first. OWN_FILE is a location at which the record lists
 * a bad file of that fragment. OWN_POSITION is where a conversion would put the fragment, so an
 * unlisted file may be there. In both cases the new file replaces the old file, which leaves
 * nothing to clean up. */
enum preference { OWN_FILE, OWN_POSITION, ANYWHERE };

/* Assigns unused locations that match `preference` to the fragments whose bits are set in
 * `numbers`, and adds them to the layout's targets. */
static void add_targets(struct choice *choice, uint64_t numbers, enum preference preference,
                        struct fragment_layout *layout)
{
    for (unsigned number = 1; number <= code_fragments(choice->code); number++)
        for (size_t at = 0; at < choice->spread.count && numbers & file_bit(number); at++) {
            const struct object_file file = {choice->spread.chosen[at]->location,
                                             {choice->code, (uint8_t)number}};
            bool suits = preference == OWN_FILE ? record_has_file(choice->rec, file)
                                                : preference == ANYWHERE || at + 1 == number;
            if (!suits)
                continue;
            if (!assign(choice, at, number))
                continue;

            struct fragment_target *target = &layout->targets[layout->target_count++];
            memcpy(target->location, file.location, sizeof target->location);
            target->label = file.label;
        }
}

enum status fragment_layout_choose(struct volumes *volumes, const struct key *key,
                                   const struct record *rec, struct code code, uint64_t existing,
                                   struct fragment_layout *layout)
{
    existing &= form_files(rec->labels, rec->location_count, code);
    struct choice choice = {.volumes = volumes, .code = code, .rec = rec, .may_stay = existing};
    struct ranked *ranked;
    size_t count;
    enum status st = volumes_rank(volumes, key, &ranked, &count);
    if (st)
        return st;

    do {
        choose(&choice, ranked, count);
        layout->staying = keep_in_place(&choice);
    } while (rule_out_useless(&choice));

    /* The missing fragments get their targets first. */
    uint64_t present = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (existing & file_bit(i))
            present |= file_bit(rec->labels[i].number);
    layout->target_count = 0;
    for (enum preference preference = OWN_FILE; preference <= ANYWHERE; preference++)
        add_targets(&choice, ~present, preference, layout);

    /* The existing fragments may move only to the locations that are writable. */
    for (size_t at = 0; at < choice.spread.count; at++)
        if (!accepts_fragment(&choice, choice.spread.chosen[at]))
            choice.taken |= file_bit(at);
    for (enum preference preference = OWN_FILE; preference <= ANYWHERE; preference++)
        add_targets(&choice, present, preference, layout);

    assert((size_t)__builtin_popcountll(layout->staying) + layout->target_count <=
           choice.spread.count);
    free(ranked);
    return ST_OK;
}

/* --- Judging a record --- */

uint64_t fragments_kept(struct volumes *volumes, struct file_list files)
{
    uint64_t kept = 0;
    for (size_t i = 0; i < files.count; i++)
        if (volumes_keeps(volumes, files.locations[i]))
            kept |= file_bit(i);
    return kept;
}

bool fragments_need_repair(struct volumes *volumes, struct file_list files)
{
    assert(form_has_fragments(files.labels, files.count));
    struct code code = files.labels[0].code;
    return files.count != code_fragments(code) ||
           !forms_assess(volumes, files, fragments_kept(volumes, files), code, 0).complete;
}

bool fragments_are_placed(struct volumes *volumes, const struct key *key, const struct record *rec)
{
    if (fragments_need_repair(volumes, FILES_OF(rec)))
        return false;

    struct ranked *wanted;
    size_t count, found = 0;
    if (volumes_wanted(volumes, key, rec->location_count, &wanted, &count))
        return false;

    for (size_t i = 0; i < count; i++)
        found += files_at(rec, ALL_FILES, wanted[i].location) != 0;
    free(wanted);
    return found == rec->location_count;
}
