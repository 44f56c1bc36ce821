/* Reads a JSON request whose member "action" says what to change. Unlike other messages (wire.h),
 * it is refused unless all of it is understood, so that a mistyped member cannot look like a
 * success. */
#pragma once

#include "common/protocol/wire.h"

struct change_request_rules {
    const char *const *actions; /* The list ends with NULL. */
    /* The names of the members of each type, separated by '|'. */
    const char *texts, *lists, *numbers;
    const char *wrong_action, *wrong_member; /* The reasons for a refusal. */
};

/* Parses the body into `memory`, which the caller frees, and begins to read it. */
struct wire change_request_open(const struct buf *body, struct wire_memory *memory);
/* Returns NULL, or what is wrong with the request. Call it after the request has been read. */
[[nodiscard]] const char *change_request_check(const struct change_request_rules *rules,
                                               const struct wire_memory *memory);
