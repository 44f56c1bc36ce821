/*
 * These functions render the console's pages, each as a complete HTML document in page->out. They
 * send no requests.
 */
#ifndef LARDER_TOOLS_PAGES_H
#define LARDER_TOOLS_PAGES_H

#include "common/base/buf.h"
#include "common/format/key.h"
#include "tools/larder/api/settings.h"
#include "tools/larder/console/store.h"

struct page {
    struct buf out;
    /* The kind of page. console.js refreshes a page periodically, unless its kind is PAGE_ONCE. */
    enum { PAGE_ONCE, PAGE_OVERVIEW, PAGE_KEYS } kind;
    const char *master; /* The address of the master, for the footer. */
    const char *token;  /* The CSRF token to include in forms. */
    const char *notice; /* A confirmation of the last action, or NULL. */
    const char *user;   /* The access key of the user who has signed in, or NULL. */
    bool keys_only;     /* The user is not an admin, and cannot see the overview. */
};

/* Starts a page, up to and including the start tag of <main>. */
void page_begin(struct page *page, const char *title);
/* Starts a page and its first section, whose heading is `title` and whose class is `tone`. */
void page_begin_health(struct page *page, const char *tone, const char *title);

void page_overview(struct page *page, const struct survey *survey);
void page_error(struct page *page, const char *title, const char *text);
/* Like page_error(), with a link back to the form that creates a bucket. */
void page_bucket_error(struct page *page, const char *title, const char *text);
/* `problem` says why the user is asked to sign in again, and may be NULL. */
void page_sign_in(struct page *page, const char *problem);

/* --- The pages about keys (key_pages.c) --- */

/* Decodes a percent-encoded key from a listing into key->bytes. Returns false unless the key starts
 * with `prefix`. */
bool page_read_key(const struct json *json, const char *prefix, struct key *key);
/* Appends a link for each folder in `prefix`. Returns the length of `prefix` through its last
 * slash. */
size_t page_add_folders(struct buf *out, const char *prefix);

/* One page of a folder. */
struct folder {
    const char *prefix, *start;
    struct permissions may;
    struct json *list;  /* The response to ?list&sizes&delimiter=/, or NULL if it is not allowed. */
    struct buf buckets; /* The result of buckets_list(). */
    enum bucket_versioning versioning;
};

void page_keys(struct page *page, const struct folder *folder);

/* An object, a folder or a bucket that the user wants to delete. */
struct deletion {
    const char *key; /* The key, or the prefix of the folder. */
    bool folder;
    enum bucket_versioning versioning; /* It is set only for the confirmation. */
    char bucket[KEY_BUCKET_MAX + 1];   /* If the folder is a bucket, its name. */
    /* The objects that are in the folder or, during the deletion, that have been deleted. */
    uint64_t objects, bytes;
    bool more;                   /* The folder has more objects than that. */
    const struct json *examples; /* The first objects of the folder, from a listing. */
};

/* Returns the length of the prefix of the folder that contains what is to be deleted. */
size_t deletion_parent_length(const struct deletion *deletion);
void page_confirm_delete(struct page *page, const struct deletion *deletion);
/* Renders the progress of a folder's deletion, with a form that continues it. */
void page_deleting(struct page *page, const struct deletion *deletion);

/* --- The pages about versions and settings (version_pages.c) --- */

struct version_page {
    const char *key; /* The object's key, or the prefix of the folder. */
    struct permissions may;
    struct json *list; /* The response to ?list&versions. */
};

void page_versions(struct page *page, const struct version_page *versions);
void page_deleted(struct page *page, const struct version_page *versions);
void page_bucket(struct page *page, const char *bucket, const struct shown_settings *settings);

#endif
