/*
 * These functions render the console's pages, each as a complete HTML document in page->out. They
 * send no requests.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/hashes/crypto.h"
#include "common/base/hashes/md5.h"
#include "common/format/objects/key.h"
#include "common/format/objects/tags.h"
#include "tools/larder/api/buckets/bucket_values.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/object_properties.h"
#include "tools/larder/console/objects/folder_list.h"
#include "tools/larder/console/objects/lasting_links.h"
#include "tools/larder/console/objects/preview.h"
#include "tools/larder/console/objects/seen.h"
#include "tools/larder/console/objects/selection.h"
#include "tools/larder/console/store.h"

struct access_edit;
struct restore;
struct share;

enum { FIELD_SIZE = 1024 }; /* The size of a form's text field, including the NUL. */
enum { BACK_SIZE = 4096 };

/* The entries of the navigation bar. */
enum page_tab {
    TAB_NONE,
    TAB_OVERVIEW,
    TAB_BUCKETS,
    TAB_OBJECTS,
    TAB_LINKS,
    TAB_ACCESS_KEYS,
    TAB_TRAFFIC,
    TAB_MY_KEY
};

struct console_page {
    struct buf out;
    /* A part of the page could not be rendered, so the browser gets an error page instead. */
    bool has_failed;
    /* The kind of page. console.js refreshes a page periodically, unless its kind is PAGE_ONCE. */
    enum { PAGE_ONCE, PAGE_OVERVIEW, PAGE_LIST } kind;
    enum page_tab tab;
    const char *master;  /* The address of the master, for the footer. */
    const char *token;   /* The CSRF token to include in forms. */
    const char *notice;  /* A confirmation of the last action, or NULL. */
    const char *problem; /* Why the form on this page was not accepted, or NULL. */
    const char *user;    /* The access key or the name of the user who has signed in, or NULL. */
    /* The query of the list to which a deletion returns, with its '?'. It is empty for the first
     * page of a plain folder. Links and forms pass it on in the parameter "back". */
    char back[BACK_SIZE];
    bool has_filter;                        /* The page begins with a link to its filter. */
    bool has_signed_on;                     /* The user has come through single sign-on. */
    bool hides_overview, hides_access_keys; /* The user lacks the permission for them. */
};

/* Starts a page, up to and including the start tag of <main>. */
void page_begin(struct console_page *page, const char *title);
/* Starts a page and its first section, whose heading is `title` and whose class is `tone`. */
void page_begin_health(struct console_page *page, const char *tone, const char *title);
/* Starts a page whose heading is `path`, with links to its folders. `title` may be NULL. Returns
 * the length of `path` through its last slash. */
size_t page_begin_place(struct console_page *page, const char *title, const char *path);

struct choice {
    const char *value, *label;
};

/* Appends a menu. `choices` ends with a NULL value. */
void page_add_select(struct buf *out, const char *name, const struct choice *choices,
                     const char *chosen);
/* Appends the menu that enables or disables an access key or a group. */
void page_add_status(struct buf *out, bool is_disabled);
void page_add_checkbox(struct buf *out, const char *name, const char *value, const char *label,
                       bool checked);
/* Writes the SHA-256 of `text`. Returns false if OpenSSL lacks that algorithm. */
[[nodiscard]] bool page_digest(const char *text, char hex[SHA256_HEX + 1]);
/* Appends a hidden field with the digest of `text`, for visit_differs(). */
void page_add_digest(struct console_page *page, const char *name, const char *text);
/* Appends the hidden field "was", with the digest of the stored text that the form replaces. */
void page_add_was(struct console_page *page, const char *stored);
/* This field has the digest of the consequence that a question has stated. */
#define PAGE_ASKED "asked"
/* This parameter asks for the form again, with its entries; see visit_wants_form(). */
#define PAGE_REVISE "revise"
/* This field has the digest of the ETag of the object that a page has shown. */
#define PAGE_WAS_OBJECT "was-object"
/* Appends the progress bar of work that takes several requests. forms.js shows the text
 * `unfinished` if that work is interrupted. */
void page_add_progress(struct console_page *page, const char *unfinished);
/* Appends a read-only field with a button that copies it. */
void page_add_copyable(struct buf *out, const char *label, const char *text);
/* Appends the parameter "back" to a URL that has a query, if the page has one. */
void page_add_back(struct console_page *page);
/* Appends the form for the ticked rows of a folder. It is shown only while there are any. It has a
 * button for `action` unless that is NULL. */
void page_add_selection(struct console_page *page, const char *action, const char *folder,
                        const char *label, bool offers_zip);

void page_overview(struct console_page *page, const struct survey *survey);
void page_error(struct console_page *page, const char *title, const char *text);

struct sign_in_page {
    const char *problem; /* Why the user is asked to sign in again, or NULL. */
    const char *next;    /* The page to show afterwards, or "". */
    const char *held;    /* A form to offer again afterwards, as "PATH?FIELDS", or "". */
    bool offers_sign_on;
};

void page_sign_in(struct console_page *page, const struct sign_in_page *sign_in);
/* Renders a page from which the browser continues to `url` at once, during a single sign-on. */
void page_forward(struct console_page *page, const char *url);

/* --- A folder (folder_page.c) --- */

/* Decodes a percent-encoded key from a listing into key->bytes. Returns false unless the key starts
 * with `prefix`. */
bool page_read_key(const struct json *json, const char *prefix, struct key *key);
/* Appends a link for each folder in `prefix`. Returns the length of `prefix` through its last
 * slash. */
size_t page_add_folders(struct buf *out, const char *prefix);

/* Appends the form that filters a list. `path` is the list's page. */
void page_add_filter(struct console_page *page, const char *path, const struct folder_view *view,
                     const char *label);

/* Returns whether the bucket has versions, or the access key may not find that out. */
bool page_may_have_versions(enum bucket_versioning versioning);

/* One page of a folder. */
struct folder {
    struct folder_view view;
    struct permissions may;
    struct folder_list listing; /* It is empty unless may.list is set. */
    enum bucket_versioning versioning;
    bool hides_versions, hides_settings; /* The access key's policies do not allow them. */
};

void page_folder(struct console_page *page, const struct folder *folder);
/* Asks for the name of a new folder in `parent`. `typed` is that field's content. */
void page_new_folder(struct console_page *page, const char *parent, const char *typed);

/* --- Deleting (deletion_pages.c) --- */

/* An object, a folder or a bucket that the user wants to delete. */
struct deletion {
    const char *key; /* The key, or the prefix of the folder. */
    bool folder;
    enum bucket_versioning versioning;
    char bucket[KEY_BUCKET_MAX + 1]; /* If the folder is a bucket, its name. */
    struct seen seen;                /* What the confirmation covers. */
    const struct json *examples;     /* The first objects of the folder, from a listing. */
    struct shown_links links;        /* The links to what the confirmation covers. */
    /* These members describe a deletion in progress. */
    uint64_t until_ms; /* No object that was stored later may be deleted. */
    uint64_t deleted;
    bool more; /* Some objects are left for the next round. */
};

/* Writes the prefix of the folder that contains what is to be deleted. */
void deletion_parent(const struct deletion *deletion, char parent[KEY_CAPACITY + 1]);
/* Returns the sentences that say whether the deletion can be undone. */
const char *deletion_consequence(const struct deletion *deletion);
void page_confirm_delete(struct console_page *page, const struct deletion *deletion);
/* Renders the progress of a folder's deletion, with a form that continues it. */
void page_deleting(struct console_page *page, const struct deletion *deletion);
void page_confirm_selection(struct console_page *page, struct selection selection,
                            const struct deletion *deletion);
/* Like page_deleting(), for the rows of a selection that are left. */
void page_deleting_selection(struct console_page *page, struct selection left,
                             const struct deletion *deletion);

/* --- Versions (version_pages.c) --- */

struct version_page {
    const char *key; /* The object's key, or the prefix of the folder. */
    struct permissions may;
    struct json *list; /* The response to ?list&versions. */
    struct json *live; /* A listing of current objects, from the first folder in `list`, or NULL. */
    struct shown_links links;
    /* Among deleted objects, the user can search like in a folder (struct folder_view). */
    char filter[FIELD_SIZE];
    bool subfolders;
};

/* Returns whether a listed version is the delete marker of an object that the filter matches. */
bool page_shows_deleted(const struct version_page *versions, const struct json *entry);
void page_add_versions(struct console_page *page, const struct version_page *versions);
void page_versions(struct console_page *page, const struct version_page *versions);
void page_deleted(struct console_page *page, const struct version_page *versions);
/* Asks whether to restore a folder, and to which time. `typed` is that field's content. */
void page_confirm_restore(struct console_page *page, const char *folder, const char *typed);
/* Renders the result of a restore, or its progress with a form that continues it. `first_refusal`
 * is the `why` of the first round that has refused an object. */
void page_restoring(struct console_page *page, const struct restore *restore,
                    const char *first_refusal);

/* --- One object (object_page.c) --- */

struct tag_form {
    struct {
        char name[FIELD_SIZE], value[FIELD_SIZE];
    } rows[TAGS_PER_OBJECT];
    size_t count;
};

struct object_page {
    struct version_page versions; /* Its list is NULL if the object has no history to show. */
    enum bucket_versioning versioning;
    uint64_t size, time_ms;
    char md5[MD5_HEX + 1];
    struct buf type, etag;
    struct buf headers; /* The names and values of stored headers, each followed by a NUL. */
    struct object_properties properties;
    const struct tag_form *typed; /* Tags that could not be saved, or NULL. */
    enum preview_kind preview;
    bool has_store_key; /* The object is encrypted with the store's key. */
    struct buf text;
};

/* Appends a text that changes whenever the object's tags do. */
void page_describe_tags(struct buf *out, const struct object_properties *properties);
void page_object(struct console_page *page, const struct object_page *object);
/* Says that there is no such object, below the links to its folders. */
void page_missing_object(struct console_page *page, const struct version_page *versions);
void page_share(struct console_page *page, const struct share *share);

/* --- Buckets (bucket_pages.c) --- */

struct setting_edit {
    bool changed;
    char text[FIELD_SIZE];
    bool has_was;
    char was[FIELD_SIZE]; /* The value that the form began with. */
};

struct bucket_page {
    const char *folder; /* "/BUCKET/" */
    struct permissions may;
    struct bucket_list summary;
    struct bucket_values values;
    struct shown_settings documents;
    const struct setting_edit *edits; /* For each field, what could not be saved, or NULL. */
};

/* `typed` is the name in the form that creates a bucket. */
void page_buckets(struct console_page *page, const struct bucket_list *list,
                  const struct permissions *may, const char *typed);
void page_bucket(struct console_page *page, const struct bucket_page *bucket);
/* Appends a setting's present value as its form field shows it. */
void page_setting_value(struct buf *out, const struct bucket_page *bucket, enum bucket_field field);
/* Appends a line for each rule of another client that the wanted value changes or removes. */
void page_describe_replaced(struct buf *out, const struct bucket_page *bucket,
                            enum bucket_field field, const struct bucket_values *wanted);
/* Returns the name of a setting's form field, or NULL if the form does not have it. */
const char *page_setting_name(enum bucket_field field);

/* --- Access keys (access_key_pages.c) --- */

struct access_key_form {
    char name[FIELD_SIZE], permissions[FIELD_SIZE], buckets[FIELD_SIZE], expires[FIELD_SIZE];
    char secret[FIELD_SIZE];
    struct buf policies, groups; /* The ticked names, separated by commas. */
};

/* `list` is the master's list of accounts. */
void page_access_keys(struct console_page *page, const struct json *list,
                      const struct access_key_form *form);
/* Shows the form for the policies and the status of one of that list's accounts. `edit` is
 * what could not be saved, or NULL. */
void page_edit_access_key(struct console_page *page, const struct json *list,
                          const struct json *account, const struct access_edit *edit);
/* Explains how a store without credentials gets its first access key. */
void page_open_store(struct console_page *page);
/* Asks whether to rotate, or else to remove, an access key. */
/* `settings` describes the access key. The form acts only if that text is still the same. */
void page_confirm_access_key(struct console_page *page, const char *name, const char *settings,
                             bool rotates);
/* `endpoint` is the S3 endpoint, or "" if it is not known. `missing` names the access key's
 * buckets that do not exist. */
void page_secret_key(struct console_page *page, const char *name, const char *secret,
                     const char *endpoint, const char *missing);

/* --- Policies (policy_pages.c) --- */

#define POLICY_HAS_CHANGED                                                                         \
    "Nothing was changed, because the policy has changed since you opened this page. Check the "   \
    "present policy, and then try again."

#define POLICY_OWN_TEXT "own" /* With a number, this choice returns to a text of the user. */

/* What an editor starts from. Only a policy that does not exist yet can start from a template. */
struct policy_draft {
    const char *document;   /* The stored or the refused text, or NULL to use a template. */
    const char *own_text;   /* The user's replaced texts, each ended by '\f', or NULL. */
    char template_name[16]; /* If there is no such template, the first one is used. */
    bool is_stale;          /* The stored policy differs from the one that the user has edited. */
};

struct bucket_policy {
    char bucket[KEY_BUCKET_MAX + 1];
    struct buf document;         /* It is empty if there is no policy, or if it was not read. */
    char digest[SHA256_HEX + 1]; /* The SHA-256 of `document`, or "" if that is not known. */
    bool is_hidden;              /* The access key may not read the policy. */
};

/* Shows the form for a policy of access keys. `stored` is its entry in `list`, the master's list of
 * accounts, or NULL for a new policy. */
void page_policy(struct console_page *page, const struct json *list, const struct json *stored,
                 const char *name, const struct policy_draft *draft);
/* Appends a document that the master has stored on one line, with a line for each member. */
void page_policy_indent(struct buf *out, const char *document);
/* Returns whether a stored policy replaces the built-in policy of its name with another text. */
bool page_policy_is_changed(const struct json *stored);
/* Appends the access keys and groups that have the policy, separated by commas. */
void page_policy_add_holders(struct buf *out, const struct json *list, const char *name);
/* Replaces the draft's document with the template or text that the user has chosen, and keeps an
 * edited document in `own_text`. `bucket` is NULL for the policy of access keys. The draft then
 * points into `storage`, which must be empty. */
void page_policy_switch(struct policy_draft *draft, const char *choice, const char *bucket,
                        struct buf *storage);
void page_bucket_policy(struct console_page *page, const struct bucket_policy *policy,
                        const struct policy_draft *draft);
/* Asks whether to remove a bucket's policy. */
void page_confirm_bucket_policy(struct console_page *page, const struct bucket_policy *policy);
/* Removes the slashes that the user has entered around the folder in the template "A public
 * folder", which has its own. */
void page_policy_trim_folder(struct buf *document, const char *bucket);
/* Returns false, and appends the reason to `why`, if a template's placeholder is left. */
[[nodiscard]] bool page_policy_is_complete(const char *document, struct buf *why);
