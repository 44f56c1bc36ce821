/* Says what each state of a volume or disk allows; see volume_state.h. */
#include "common/protocol/volume_state.h"

#include <string.h>

enum {
    READABLE = 1 << 0,
    WRITABLE = 1 << 1,
    ERASABLE = 1 << 2,
    REPAIRABLE = 1 << 3,
    OFFLINE = 1 << 4,
    ACCEPTED = 1 << 5,
    PENDING = 1 << 6,
    STAYING = 1 << 7,
    GONE = 1 << 8,
    RESPONDS = 1 << 9,
};

#define ROW(state, text, traits) {text, traits},
static const struct {
    const char *text;
    unsigned traits;
} states[] = {VOLUME_STATE_LIST(ROW)};

const char *volume_state_text(enum volume_state state)
{
    return states[state].text;
}

enum volume_state volume_state_parse(const char *text)
{
    enum volume_state state = VOLUME_UNKNOWN;
    while (state < VOLUME_UNRECOGNIZED && strcmp(states[state].text, text) != 0)
        state++;
    return state;
}

bool volume_readable(enum volume_state state)
{
    return states[state].traits & READABLE;
}

bool volume_writable(enum volume_state state)
{
    return states[state].traits & WRITABLE;
}

bool volume_erasable(enum volume_state state)
{
    return states[state].traits & ERASABLE;
}

bool volume_repairable(enum volume_state state)
{
    return states[state].traits & REPAIRABLE;
}

bool volume_offline(enum volume_state state)
{
    return states[state].traits & OFFLINE;
}

bool volume_responds(enum volume_state state)
{
    return states[state].traits & RESPONDS;
}

bool volume_accepted(enum volume_state state)
{
    return states[state].traits & ACCEPTED;
}

bool volume_pending(enum volume_state state)
{
    return states[state].traits & PENDING;
}

bool volume_staying(enum volume_state state)
{
    return states[state].traits & STAYING;
}

bool volume_gone(enum volume_state state)
{
    return states[state].traits & GONE;
}
