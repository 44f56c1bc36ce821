/*
 * These functions render the console's pages, each as a complete HTML document in page->out. They
 * send no requests.
 */
#ifndef LARDER_TOOLS_PAGES_H
#define LARDER_TOOLS_PAGES_H

#include "common/base/buf.h"

struct json;
struct survey;

struct page {
    struct buf out;
    /* The kind of page. console.js refreshes a page periodically, unless its kind is PAGE_ONCE. */
    enum { PAGE_ONCE, PAGE_OVERVIEW, PAGE_KEYS } kind;
    const char *master; /* The address of the master, for the footer. */
    const char *token;  /* The CSRF token to include in forms. */
    const char *notice; /* A confirmation of the last action, or NULL. */
};

void page_overview(struct page *page, const struct survey *survey);
/* Renders one page of a folder. `list` is the response to ?list&sizes&delimiter=/. */
void page_keys(struct page *page, const char *prefix, const struct json *list);
void page_error(struct page *page, const char *title, const char *text);

#endif
