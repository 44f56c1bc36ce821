/* The console's pages, each a whole document. Nothing is asked here. */
#ifndef LARDER_TOOLS_PAGES_H
#define LARDER_TOOLS_PAGES_H

#include "common/base/buf.h"

struct json;
struct survey;

struct page {
    struct buf out;
    enum { PAGE_ONCE, PAGE_OVERVIEW, PAGE_KEYS } kind; /* the script keeps all but the first live */
    const char *master;                                /* who was asked */
    const char *token;                                 /* for forms */
    const char *notice;                                /* what was just done; may be NULL */
};

void page_overview(struct page *page, const struct survey *survey);
/* `list` is an answer to ?list&sizes&delimiter=/. */
void page_keys(struct page *page, const char *prefix, const struct json *list);
void page_trouble(struct page *page, const char *title, const char *text);

#endif
