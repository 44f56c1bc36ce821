/* The messages about lasting links; see larder-api-details(7), 'Lasting links'. */
#pragma once

#include "common/protocol/wire.h"

/* With this parameter, a GET of ROUTE_ACCOUNTS responds with a struct link_list. A POST has a
 * struct link_change, and responds with a list that has only the new link, or no link. */
#define LINKS_QUERY "links"

enum { LINK_SECONDS_MAX = 3653 * 24 * 3600 }; /* Ten years. */

struct link {
    const char *name, *creator;
    const char *key;     /* It is percent-encoded, and begins with '/'. */
    const char *version; /* A version ID, or "" for whichever version is current. */
    uint64_t expires_ms;
    uint64_t creator_expires_ms; /* 0 if the creator never expires. Only a listed link has it. */
    const char *target; /* The signed path and query for the S3 endpoint. Only a new link has it. */
};

/* Returns when the link stops working. Its creator may have been given an earlier expiry time. */
static inline uint64_t link_end_ms(const struct link *link)
{
    bool ends_early = link->creator_expires_ms && link->creator_expires_ms < link->expires_ms;
    return ends_early ? link->creator_expires_ms : link->expires_ms;
}

struct link_list {
    struct link *links; /* The oldest link comes first. */
    size_t count;
    struct wire_memory memory;
};

void link_list_write(struct buf *out, struct link_list *list);
/* Reads `json`, which the list takes over. Returns false if it is NULL. In any case, the caller
 * frees `list->memory`. */
[[nodiscard]] bool link_list_read(struct link_list *list, struct json *json);

enum link_action { LINK_ADD, LINK_REVOKE };

/* An absent text is "". */
struct link_change {
    enum link_action action;
    const char *name; /* If a new link has none, the master chooses one. */
    const char *path; /* The object's key, spelt as the URL will spell it. */
    const char *version;
    uint64_t seconds; /* The lifetime of a new link. */
    /* Unless this is 0, only a link with this expiry time is revoked, and not a later one with the
     * same name. */
    uint64_t expires_ms;
};

void link_change_write(struct buf *out, const struct link_change *change);
/* Returns NULL, or what is wrong with the body. The caller frees `memory` in both cases. */
[[nodiscard]] const char *link_change_parse(struct link_change *change, const struct buf *body,
                                            struct wire_memory *memory);
