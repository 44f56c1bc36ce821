/* Collects the ballots for a part of a file, and chooses each byte (vote.h). */
#include "common/gather/vote.h"

#include <stdlib.h>

#include "common/format/erasure/gather_plan.h"
#include "common/gather/parity.h"

/* Undecided bytes this close form one tie, so a corrupt sector is one tie even if some bytes
 * agree. */
enum { TIE_GAP = 512 };

struct ballots {
    const unsigned char *list[GATHER_SOURCES_MAX];
    size_t count;
};

static unsigned wanted_number(const struct gather_plan *plan)
{
    return plan->goal == GATHER_FRAGMENT ? plan->fragment : 1;
}

/* Collects one ballot from each source of the wanted fragment, and computes one from each group of
 * other fragments. A group is K consecutive fragments, wrapping around. If there are more than K
 * other fragments, each is therefore left out of at least one group. `space` receives the computed
 * ballots, and has inputs->len bytes for each input. Returns false if there is no ballot. */
static bool collect(struct ballots *ballots, const struct gather_plan *plan,
                    const struct vote_inputs *inputs, unsigned char *space)
{
    struct code code = plan->manifest.code;
    size_t others[GATHER_SOURCES_MAX], count = 0;
    unsigned seen = 0;

    for (size_t i = 0; i < inputs->count; i++) {
        if (inputs->numbers[i] == wanted_number(plan))
            ballots->list[ballots->count++] = inputs->bytes[i];
        else if (!(seen & 1U << inputs->numbers[i]))
            others[count++] = i;
        seen |= 1U << inputs->numbers[i];
    }

    /* Exactly K other fragments form one group, and fewer form none. */
    size_t groups = count > code.data ? count : count == code.data;
    for (size_t group = 0; group < groups; group++, space += inputs->len) {
        unsigned char *bytes[CODE_DATA_MAX];
        unsigned numbers[CODE_DATA_MAX];
        struct parity parity;
        for (size_t i = 0; i < code.data; i++) {
            bytes[i] = inputs->bytes[others[(group + i) % count]];
            numbers[i] = inputs->numbers[others[(group + i) % count]];
        }

        if (!parity_prepare(&parity, code, numbers, wanted_number(plan)))
            return false;
        parity_compute(&parity, bytes, space, inputs->len);
        ballots->list[ballots->count++] = space;
    }
    return ballots->count;
}

/* Returns a ballot that agrees with another ballot at this position, or the only ballot. Returns
 * NULL if the byte is undecided. */
static const unsigned char *find_winner(const struct ballots *ballots, size_t at)
{
    for (size_t i = 1; i < ballots->count; i++)
        for (size_t j = 0; j < i; j++)
            if (ballots->list[i][at] == ballots->list[j][at])
                return ballots->list[i];
    return ballots->count == 1 ? ballots->list[0] : NULL;
}

/* Writes the winning bytes to `out`. In tie N, bit N of `choices` selects the first or the second
 * ballot. Returns false if there are too many ties. */
static bool choose(struct vote *vote, const struct ballots *ballots, unsigned choices,
                   const struct vote_inputs *inputs, unsigned char *out)
{
    for (size_t at = 0; at < inputs->len; at++) {
        const unsigned char *winner = find_winner(ballots, at);
        uint64_t offset = inputs->offset + at;
        if (!winner) {
            if (offset >= vote->tie_end) {
                vote->ties++;
                if (1U << vote->ties > GATHER_VOTES_MAX)
                    return false;
            }
            vote->tie_end = offset + TIE_GAP;
            winner = ballots->list[choices >> (vote->ties - 1) & 1];
        }
        out[at] = winner[at];
    }
    return true;
}

enum status vote_count(struct vote *vote, const struct gather_plan *plan,
                       const struct vote_inputs *inputs, unsigned char *out)
{
    struct label label = {plan->manifest.code, (uint8_t)wanted_number(plan)};
    struct ballots ballots = {};
    unsigned choices = plan->vote - 1;

    /* This buffer can have several megabytes, so a lack of memory only fails the vote. */
    unsigned char *space = malloc(inputs->count * inputs->len);
    if (!space)
        return ST_NO_MEMORY;

    bool ok = collect(&ballots, plan, inputs, space);
    if (ok)
        ok = choose(vote, &ballots, choices, inputs, out);
    free(space);

    /*
     * An attempt whose `choices` has more bits than the file has ties would only repeat an earlier
     * one.
     */
    bool is_last = inputs->offset + inputs->len == label_file_size(label, plan->manifest.size);
    bool is_repeated = is_last && choices >> vote->ties;
    return ok && !is_repeated ? ST_OK : ST_UNAVAILABLE;
}
